#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# NAME.backup in the syntax of each release, and NAME.snapshot.  No trouble stays silent.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=backup/backup.sh
. "$srcdir/backup/backup.sh"
# shellcheck source=lib/leg-servers.sh
. "$srcdir/lib/leg-servers.sh"
requires script bsdutils
set -x

settings=$DMIO_ROOT/etc/dmio/m
dmioctl create m --size 1M legs/a legs/b

cat > "$settings.backup" << 'END'
; as systemd has read it
TARGET=/nowhere/image
TARGET=my\ im\
age
_WORD='one' "two"
OPTIONS="--exec 'echo \$1 \$_WORD >> calls'
  --keep 2"
END
dmioctl backup scheduled m
[ "$(xargs < calls)" = 'freeze onetwo thaw onetwo' ]
exits 0 'keep: 2' backup list 'my image'
for end in '' " # it's a comment" $' \\\n --full'; do
  printf '%s\n' "TARGET=$tmp/image" "OPTIONS=--exec \"echo 'job #1' > calls\"$end" > "$settings.backup"
  rm calls
  dmioctl backup scheduled m
  grep 'job #1' calls
done
[ "$(count_events schedule-warning)" -eq 1 ]
[ "$(count_events 'schedule-warning.*my image.*absolute path')" -eq 1 ]
printf '%s\n' "target=$tmp/image keep=7d" kepp=7d 'keep 7d' > "$settings.backup"
for _ in 1 2; do
  exits 0 'backup:2: kepp is no setting' backup scheduled m
  [ "$(count_events schedule-warning)" -eq 4 ]
done
printf '%s\n' "target=$tmp/image" keep=9 'options=--keep 1' > "$settings.backup"
exits 0 "keep is given twice, and '1' overrides '9'" backup scheduled m

exits 1 'named by its time' snapshot create --keep 2 name
exits 1 m.snapshot snapshot scheduled m
echo keep=2x > "$settings.snapshot"
exits 1 'say such as' snapshot scheduled m
[ "$(count_events snapshot-failed)" -eq 2 ]

# A snapshot that has lost its copies takes the place of none that is whole.
echo keep=2 > "$settings.snapshot"
dmioctl snapshot scheduled m
dmioctl snapshot scheduled m
! echo n | bounded script -qec "${no_aslr[*]} $DMIOCTL snapshot create --keep 1w" asked || die "it has gone on"
grep 'removes 2 of' asked
[ "$(status m '.snapshots.list | length')" -eq 2 ]
[ "$(count_events snapshot-failed)" -eq 2 ]
rm legs/?.dmpoints/"$(status m '.snapshots.list[1].name')".*
exits 0 missing snapshot list
dmioctl snapshot scheduled m
[ "$(status m '.snapshots.list[].state' | xargs)" = 'whole missing whole' ]

# With a full log the schedule fails aloud, and goes on under a narrower rule.
for ((n = 0; n < 99; n++)); do
  dmioctl snapshot create "$(printf %063d $n)" || break
done
echo keep=100 > "$settings.snapshot"
for _ in 1 2 3; do
  dmioctl snapshot scheduled m || break
done
[ "$(count_events 'schedule-warning.*room for about')" -eq 1 ]
[ "$(count_events 'snapshot-failed.*scheduled.*no room')" -eq 1 ]
echo keep=1 > "$settings.snapshot"
dmioctl snapshot scheduled m
[ "$(status m '.snapshots.list | length')" -eq $((n + 1)) ]

# It also goes on if others have taken the last room.
while dmioctl snapshot create "named-$n"; do
  ((++n < 99))
done
exits 0 'removed snapshot' snapshot scheduled m
[ "$(status m '.snapshots.list | length')" -eq $((n + 1)) ]
dmioctl destroy m

# So it does after a crash.  The copy cannot end before that, since the leg's server is stopped.
make_regions 1M far.img
launch_named far -U "$tmp/far.sock" -t 1 file far.img
await_named far
mkdir kept
dmioctl create m "$(uri_of far),timeout=20"
change 'write -P 1 0 1M' flush
exits 1 . snapshot create --keep 5 --dir kept --exec \
  "if [ \$1 = freeze ]; then $srcdir/lib/stop.sh ${named_pid[far]}; else kill -KILL $(< "$DMIO_ROOT/run/dmio/m/pid"); fi"
kill_named far
launch_named far -U "$tmp/far.sock" -t 1 file far.img
await_named far
dmioctl start
exits 0 'removed snapshot .*incomplete' snapshot create --keep 5
[ "$(status m '.snapshots.list[].state')" = whole ]

# A snapshot stays while it is read.
mkfifo commands
bounded qemu-io -r -f raw "$(dmioctl uri "m@$(status m '.snapshots.list[0].name')")" < commands > prompt &
{
  wait_for test -s prompt
  exits 0 'stays while it is read' snapshot create --keep 1
} 7> commands
wait $!
dmioctl stop
stop_named far
