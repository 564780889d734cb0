#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# Mirrors by name: start, stop, import and examine; status, --check and metrics of all; completion.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=names/named.sh
. "$srcdir/names/named.sh"
requires python3 python3
set -x

exits 0 'no mirror' list
[ "$(dmioctl list --json)" = '[]' ]
exits 1 'no mirror.*create.*-s SOCKET' status
exits 3 '^DMIO UNKNOWN' status --check
exits 1 "no mirror 'x'" -m x status
exits 1 'no name for a mirror' start ../x
exits 1 'either' -m x -s y status

# One mirror needs no name.
random_file image 1048576
mkdir legs/one
dmioctl create one --from image legs/one/a legs/one/b
exits 0 'running already' start
truncate -s 1M legs/one/c legs/spare
dmioctl replace 1 legs/one/c
dmioctl wait --timeout 120
exits 0 "^spares: $tmp/legs/spare$" spare add legs/spare
exits 0 'spare-after=1h' set spare-after=1h
exits 0 "^spares: $tmp/legs/spare$" status
exits 0 '^DMIO OK - 1 of 1 mirrors ok$' status --check
exits 1 'say which' destroy

dmioctl create two --size 1M legs/x legs/y
exits 1 'which of the 2 mirrors' fail 1

# offers "WORD..." WORD...: see test-completion.sh.
offers ()
{
  local -a COMPREPLY
  read -r -a COMP_WORDS <<< "$1"
  [[ $1 != *' ' ]] || COMP_WORDS+=('')
  COMP_CWORD=$(( ${#COMP_WORDS[@]} - 1 ))
  _dmioctl
  [ "$(printf '%s\n' "${COMPREPLY[@]}" | sort -u)" = "$(printf '%s\n' "${@:2}" | sort -u)" ]
}
# shellcheck source=../plugin/completions/dmioctl
. "$srcdir/../plugin/completions/dmioctl"
offers 'dmioctl -m ' one two
offers 'dmioctl stop t' two
offers 'dmioctl fail ' ''
offers 'dmioctl -m two fail ' "$tmp/legs/x" "$tmp/legs/y"
offers 'dmioctl -m one spare remove ' "$tmp/legs/spare"
exits 0 '^spares: none' -m one spare remove legs/spare

# A leg that has dropped out does not know it, but examine does.  It writes nothing.
dmioctl -m two fail 1
bounded nbdcopy image "$(dmioctl uri two)"
exits 1 '^DMIO WARNING - two: volume 1 MiB, 1 of 2 legs.*1 of 2 mirrors ok$' status --check
dmioctl stop two
before=$(stat -c '%n %y' legs/[xy]*)
[ "$(dmioctl examine --json legs/y | jq -r '[.name, .known_as, .leg.number, .leg.state, .legs[0].spec] | @csv')" = \
  "\"two\",\"two\",1,\"failed\",\"$tmp/legs/x\"" ]
exits 0 '^leg: +0, in sync$' examine legs/x
grep -E '^data: +begins at byte 0' said.text
! grep ' but ' said.text || die "a leg that is whole is doubted"
exits 0 'x\.dmlog' log legs/x
exits 1 'image: has no label' examine image
[ "$(stat -c '%n %y' legs/[xy]*)" = "$before" ]

# One that does not run is seen everywhere.
exits 0 '^two +stopped' list
grep -E '^one +running +ok +1 MiB +2/2 +nbd\+unix:' said.text
exits 1 '^mirror two is not running' status
grep -x 'mirror one' said.text
[ "$( (dmioctl status --json || true) | jq -rs 'map(.name, has("error")) | @csv')" = '"one",false,"two",true' ]
exits 2 '^DMIO CRITICAL - two is not running' status --check
exits 1 'not running.*dmioctl start two' -m two wait
dmioctl metrics > metrics.text
grep -x 'dmio_up{mirror="two"} 0' metrics.text
grep -E '^dmio_leg_state\{mirror="one",leg="0",.*in sync"\} 1' metrics.text

# A start that is refused says why.
mkdir away
mv legs/[xy]* away
exits 1 "legs/x" start two
grep 'has not started' said.text
mv away/* legs
dmioctl start two
dmioctl metrics > metrics.text
[ "$(grep -c '^dmio_volume_size_bytes{mirror="[a-z]*"} 1048576$' metrics.text)" -eq 2 ]
[ -z "$(sed -n 's/^# TYPE //p' metrics.text | sort | uniq -d)" ]
[ "$(grep -n '^# EOF' metrics.text)" = "$(wc -l < metrics.text):# EOF" ]

# One that hangs does not hold up the list; one that was killed starts again, with the leg of 'replace'.
signal_server STOP one
exits 0 '^one +silent' list
signal_server KILL one
wait_for eval 'dmioctl list --timeout 60 | grep "^one *stopped"'
wait_for dmioctl start one
[ "$(status one '[.in_sync, .legs[1].spec] | @csv')" = "2,\"$tmp/legs/one/c\"" ]

# Its sockets are removed, as at a logout.
cp "$DMIO_ROOT/run/dmio/two/pid" pid
rm -r "$DMIO_ROOT"/run/dmio/two*
exits 1 'runs as process' start two
exits 0 'is stopped' stop two
exits 0 'was not running' stop two
dmioctl destroy two

# import: the name is in the log; a copy of the directory leaves the original alone.
exits 1 'known here already' import legs/one/c
dmioctl destroy -m one
[ -z "$(find -L "$DMIO_ROOT" ! -type d)" ]
cp -a legs/one legs/copy
exits 0 'a copy of it' examine legs/copy/a
dmioctl import legs/one/c
serves one image
exits 1 "a mirror 'one' already" import legs/copy/a
dmioctl import legs/copy/a.dmlog copy
[ "$(status copy '[.name, .legs[].spec] | @csv')" = "\"copy\",\"$tmp/legs/copy/a\",\"$tmp/legs/copy/c\"" ]
serves copy image
! grep legs/one "$DMIO_ROOT/etc/dmio/copy.conf" || die "the copy names the original"
dmioctl destroy copy
dmioctl destroy one
