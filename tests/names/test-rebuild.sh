#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# The server of a volume with rebuild-after= replaces a machine that stays away (Q19).

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=names/named.sh
. "$srcdir/names/named.sh"
# shellcheck source=lib/leg-servers.sh
. "$srcdir/lib/leg-servers.sh"
# shellcheck source=names/cluster.sh
. "$srcdir/names/cluster.sh"
set -x

# says NAME REGEXP: the state of its rebuild, and the text.
says ()
{
  status "$1" '.rebuild | "\(.state): \(.text)"' | grep -E "$2"
}

# events NAME EVENT: how many there were.
events ()
{
  dmioctl -m "$1" events --since 0 --timeout 0 | jq -s --arg event "$2" 'map(select(.event == $event)) | length'
}

for m in n s w; do
  boot $m
done
on one
dmioctl machine add "$(at n)" "$(at s)" "$(at w)"
exits 1 'or say off' create a --size 4M --copies 3 --rebuild-after 0
exits 1 'for a volume on machines' create a --size 4M --rebuild-after 1h x.img y.img
dmioctl create a --size 4M --copies 3
dmioctl create b --size 4M --rebuild-after 1h "$(at n)" "$(at s)" "$(at w),witness"
dmioctl create plain --size 4M "$(at n)" "$(at s)" "$(at w)"
[ "$(status a '.settings["rebuild-after"], .rebuild' | xargs)" = '30m null' ]
grep -r rebuild-after "$DMIO_ROOT/etc/dmio" && die "earlier releases refuse that parameter"
exits 1 'or say off' -m a set rebuild-after=soon
random_file data 4M
bounded nbdcopy --flush data "$(dmioctl uri a)"

# There is no machine to go to, and then there is one.
kill_named w
wait_for says a '^blocked: .*machine add'
[ "$(events a rebuild-blocked)" -eq 0 ]
dmioctl -m a set rebuild-after=1s
wait_for eval 'events a rebuild-blocked | grep -x 1'
dmioctl -m a set rebuild-after=off
wait_for says a '^null'
boot e
dmioctl machine add "$(at e)"
wait_for says b '^waiting'
[ "$(status b '.rebuild | .due_in > 3000 and .due_in <= 3600')" = true ]
exits 0 'rebuild: .*w.sock will be replaced in [0-9]+ min' -m b status

# A machine takes one volume at a time.
dmioctl -m a pause
dmioctl -m a set rebuild-after=1s
wait_for says a '^running: .*e.sock'
dmioctl -m b set rebuild-after=1s
wait_for says b "^queued: .*volume 'a'"

# That machine dies half way.
kill_named e
boot f
dmioctl machine add "$(at f)"
dmioctl -m a resume
wait_for is_on a 3 f
wait_for is_on b 2 f
wait_for says a '^null'
[ "$(events a rebuild-started) $(events b rebuild-started)" = '2 1' ]
same data f/a/leg.img
[ ! -e f/b/leg.img ]
[ ! -e f/plain ]
says plain '^null'
dmioctl stop plain
dmioctl stop b

# Another host announces a machine as away.
boot g
dmioctl machine add "$(at g)"
(on two && dmioctl machine add "$(at n)" "$(at s)" "$(at f)" && dmioctl machine away "$(at s)" --for 1h)
kill_named s
wait_for says a '^waiting: .*announced'
[ "$(status a '.rebuild.due_in > 3000')" = true ]
boot s
wait_for is_on a 3 s

# Nothing was deleted, and the volume starts although its configuration is out of date.
kill_named n
wait_for is_on a 3 g
boot w
dmioctl restart a
wait_for is_on a 3 g
serves a data
same data w/a/leg.img
dmioctl stop a
stop_named s w f g
