#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# What a person sees on a terminal of 80 columns: the status as the README shows it, the bars, and the questions.

# shellcheck source=lib/own-mounts.sh
. "$(dirname "$0")/../lib/own-mounts.sh"
# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=names/named.sh
. "$srcdir/names/named.sh"
# shellcheck source=names/device.sh
. "$srcdir/names/device.sh"
requires script bsdutils
requires_python_nbd
set -x

# typed INPUT ARGUMENT...: what the terminal shows is in the file screen.
typed ()
{
  local status=0
  printf %b "$1" | bounded script -qec "stty cols 80; $(printf '%q ' "${with_nbdkit[@]}" "${no_aslr[@]}" "$DMIOCTL" "${@:2}")" \
    /dev/null > raw || status=$?
  tr -d '\r' < raw | sed "s,$DMIO_ROOT,,g; s,$tmp/mnt,/data," | tee screen >&2
  return $status
}

vary ()
{
  sed -E 's/[0-9.]+ [KM]iB/SIZE/g; s/[0-9]+:[0-9]+/TIME/; s/\((loop|nbd)[0-9]+\)/(DEVICE)/; /failed  /s/ +[0-9]+/ N/g'
}

# is_in_readme N: the screen is its Nth status, up to "..." there.
is_in_readme ()
{
  awk -v n="$1" '/^ mirror:/ { i++ } /^(```|\.\.\.)/ && i == n { exit } i == n' "$srcdir/../README.md" | vary > shown
  [ "$(wc -l < shown)" -gt 9 ]
  vary < screen | head -n "$(wc -l < shown)" | diff shown -
}

export TERM=xterm NO_COLOR=1
truncate -s 256M legs/one legs/two
new_disk one legs/one
new_disk two legs/two
# shellcheck disable=SC2154
dmioctl create data mirror "$one,name=sdb" "$two,name=sdc"
[ ! -e mirror ]
exits 1 "'spare' is a word of zpool" create other "$one" spare "$two"
device=$(dmioctl attach data)
bounded mkfs.ext4 -q "$device"
mount "$device" mnt
dmioctl wait data
typed '' scrub data --wait --rate 200M
grep -E 'scrub \[#* *\] +[0-9]+ %  .*/s, about .* left' screen

typed '' status
is_in_readme 1
! grep -F $'\033' screen || die "colour despite NO_COLOR"
NO_COLOR='' typed '' status data
grep -F $'health: \033[32mok' screen
typed '' status -v
grep '^log .*2 of 2 copies in use' screen

pull_disk "$two"
put mnt/file 0 1
wait_for told data leg-failed 1
wait_for sh -c "'$DMIOCTL' status | grep 'has been removed'"
typed '' status
is_in_readme 2
typed '' events --since 0 --timeout 0
grep -E '^[0-9-]+ [0-9:]+  leg-failed  ' screen
[ "$(wc -L < screen)" -le 80 ]
bounded umount mnt
dmioctl stop data
! typed '' status || die "a stopped mirror has a status"
grep -x ' *dmioctl -m data start' screen
! typed '' || die "no command is a success"
grep '^  snapshot create ' screen
[ "$(wc -L < screen)" -le 80 ]

# A planned replace.
dmioctl create m --size 16M legs/a legs/a-name-that-is-far-too-long-for-a-table-of-eighty-columns.img
uri=$(dmioctl uri m)
client "write 0 16777216 1" flush
dmioctl wait m
dmioctl -m m rate 4M
refused 'less than the volume' -m m replace 0 legs/c --size 1M
refused 'no leg' -m m replace 7 legs/c --create
dmioctl -m m replace 0 legs/c --create
dmioctl status m --check
typed '' status m
! grep -i 'degraded\|problem' screen || die "a planned replace is a problem"
grep -E '^ +1  a-nam.*\.\.\..*columns.img  in sync' screen
[ "$(wc -L < screen)" -le 80 ]
dmioctl -m m pause
typed '' status m
grep -x ' *dmioctl -m m resume' screen
dmioctl -m m resume
typed '' wait m
grep -F 'waiting, as leg 2 (c) is to replace leg 0' screen
grep -E 'resync \[#* *\] +[0-9]+ %  .*/s, about .* left' screen
dmioctl wait m --legs --timeout 0

# A relative size is not to be repeated blindly.
exits 1 'only with --size [0-9]+' -m m grow --yes --size +8191P

# The names of the table.
dmioctl -m m fail c
grep -Fx "region $tmp/legs/c" "$DMIO_ROOT/etc/dmio/m.places"
typed '' status m
[ "$(grep -c problem: screen)" -eq 1 ]
! typed '' -m m add --create c || die "a name that means two things is taken"
grep -F 'say 0 or ./c' screen
refused 'is a setting' -m m add --create timeout=2
rm legs/c legs/c.*
exits 1 "taken by .dmioctl add" -m m replace --create 0 legs/c
refused 'only whole files' -m m add --create /dev/dmio-test-mistyped
dmioctl -m m add --create "$memory/d"
dmioctl -m m remove "$memory/d"
dmioctl -m m add --create "$tmp/legs/c"
dmioctl wait m
typed '' -m m backup legs/backup
grep -F 'backup [' screen
typed '' create copy --from legs/backup legs/e legs/f
grep -F 'copy [' screen
mkdir legs/gone
dmioctl -m copy log add legs/gone/own.log
dmioctl -m copy fail 1
rm -r legs/gone
wait_for sh -c "'$DMIOCTL' status copy | grep 'own.log) is not in use'"
typed '' status copy
grep -F own.log screen
dmioctl stop copy

# Clients are named, and a person is asked.
"$python" -c 'import nbd, os, sys, time
h = nbd.NBD()
h.connect_uri(sys.argv[1])
while os.path.exists("legs") and not os.path.exists("enough"):
    time.sleep(0.05)' "$uri" &
guest=$!
wait_for sh -c "'$DMIOCTL' status m | grep '^clients: python3 (process $guest of root)'"
for command in stop destroy; do
  ! typed 'n\n' $command m || die "$command does not wait for a yes"
  grep -F "has clients, which are cut off: python3 (process $guest" screen
done
dmioctl status m --check
rm raw
typed '' --json stop m 2> /dev/null &
wait_for grep -F "cut off: python3 (process $guest" raw
touch enough
wait $!
wait $guest
