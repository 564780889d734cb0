#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# Another program writes to the file of a leg while it is served: that is noticed before the leg is
# read or stamped again, and all of it is compared.  A false alarm costs no leg.  (S6)

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=lib/mirror.sh
. "$srcdir/lib/mirror.sh"
requires_python_nbd
set -x

at=$((700 << 10)) # no sample is taken there

start ()
{
  start_mirror a.img b.img read=first "$@"
}

# scribble FILE
scribble ()
{
  printf x | dd of="$1" bs=1 seek=$((at + 5)) conv=notrunc status=none
}

scribble_and_set_back ()
{
  touch -r "$1" old-time
  scribble "$1"
  touch -m -r old-time "$1"
}

copy_over ()
{
  cp backup "$1"
}

empty_and_refill ()
{
  truncate -s 0 "$1"
  truncate -s 8M "$1"
}

# is_mended: the next read is right, and soon so are both legs.
is_mended ()
{
  client "read $at 4096 0x11"
  wait_in_sync 60
  holds a.img 0 1048576 0x11
  holds b.img 0 1048576 0x11
}

# events NAME: how many there were.
events ()
{
  dmioctl metrics | sed -n "s/^dmio_events_total{event=\"$1\"} //p"
}

# A client writes elsewhere without a pause, until end_writing.  No write may fail.
begin_writing ()
{
  rm -f enough
  start_in_background "$python" -c '
import nbd, os, sys, time
h = nbd.NBD()
h.connect_uri(sys.argv[1])
print("running", flush=True)
while not os.path.exists("enough"):
    h.pwrite(b"w" * 512, 4 << 20)
    time.sleep(0.001)' "$uri"
}

end_writing ()
{
  touch enough
  end_load
}

make_regions 8M a.img b.img backup
start init=clean
client "write 0 1048576 0x11" flush
stop_server

# While it is clean; just before a first write; just after one; and just before the stop.
for edit in scribble scribble_and_set_back copy_over empty_and_refill; do
  start
  $edit a.img
  is_mended
  stop_server
done
start
scribble a.img
client "write 2097152 4096 0x12" flush
is_mended
stop_server
start
client "write 2097152 4096 0x13" flush
scribble a.img
stop_server
start
is_mended
stop_server

# While it is written all the time.
for edit in scribble copy_over; do
  start
  begin_writing
  $edit a.img
  is_mended
  end_writing
  stop_server
done

# Until it has been compared it is not read, the other leg cannot be given up, and a crash does not
# make it forgotten.
start
dmioctl pause
client "write 2097152 4096 0x14" flush
scribble a.img
client "read $at 4096 0x11"
status '.legs[0].reason' | grep 'another program'
dmioctl remove 1 && die "the only leg that is right was removed"
# WRITTEN_SIZE; or SUSPECT_SIZE, if both writes have come in one tick of the clock.
LC_ALL=C wait_for grep -qaP '[\xff\xfe]\xff{6}\x7f' a.img.dmlog
kill_server
start
is_mended
stop_server

# False alarms, with no leg to spare: our own writes, a second server, a mode, a name; then a program
# that opens both files for writing, and touch.
start quorum=2
begin_writing
refused_mirror 'is locked' a.img b.img
chmod g+r a.img
ln b.img link
cat a.img > /dev/null
wait_in_sync 60
[ "$(events leg-changed)" -eq 0 ]
: >> a.img
: >> b.img
logged 'region 1 .* may have been written by another program'
wait_in_sync 60
end_writing
touch a.img b.img
is_mended
[ "$(events leg-failed)" -eq 0 ]
touch a.img b.img
stop_server
start
is_mended

# Touching one leg does not make it worse than the one that was overwritten.
dmioctl pause
sleep 0.05 # out of the shadow of the last own write
touch b.img
scribble a.img
dmioctl resume
is_mended

# The last leg in sync: touch does no harm.  A write is told, and not stamped as ours.
dmioctl fail 1
touch a.img
stop_server
start
sleep 0.05 # the first client has just made the server try if the file can have holes
scribble a.img
client "write 2097152 4096 0x15" flush
logged 'region 0 \(a\.img\) WAS WRITTEN BY ANOTHER PROGRAM'
stop_server
refused_mirror 'a\.img.*changed' a.img b.img
