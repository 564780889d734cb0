#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# Nothing is written by its name alone (L7): another disk has the name that a leg or a copy of the log had.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=disks/disks.sh
. "$srcdir/disks/disks.sh"
set -x

new_disks a b c
create_on a b c
new_stranger stranger
seal stranger
name=${dev[c]}
dmioctl fail 2
unplug c
plug stranger "$name"
exits 1 . add 2
dmioctl remove 2
is_whole
shows '[.in_sync, .log.all, (.legs | length)] | @csv' 2,2,2
are_untouched stranger

# At a start.
dmioctl stop
name=${dev[b]}
unplug b stranger
plug stranger "$name"
dmioctl start
write_new data
shows '[.in_sync, .health.level != "ok"] | @csv' 1,true
dmioctl scrub start --repair
plug b
is_whole
dmioctl stop
disks_hold data a b
are_untouched stranger

# A disk that has only a copy of the log is away, and then it is back under another name.
unplug stranger a b
dmioctl destroy m
new_disks log
dmioctl create m --size 16M --log legs/log --log "${dev[log]}" legs/1 legs/2
write_new data
is_whole
dmioctl stop
name=${dev[log]}
unplug log
plug stranger "$name"
dmioctl start
write_new data
has_causes log-copy-unused
plug log
is_whole
shows '[.log.copies, .integrity.copies] | @csv' 2,2
status m '.log.places[].place' | grep "^${dev[log]},"
dmioctl stop
dmioctl start
is_whole
serves m data

name=${dev[log]}
pull log
unplug stranger
plug stranger "$name"
wait_for has_causes log-copy-unused
dmioctl log remove "$(status m '.log.places[] | select(.in_use | not).number')"
is_whole
dmioctl stop
are_untouched stranger
