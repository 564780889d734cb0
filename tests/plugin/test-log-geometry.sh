#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# What belongs to the mirror for ever: the size of the volume and of its legs, and
# of the chunks.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=lib/mirror.sh
. "$srcdir/lib/mirror.sh"
requires_python_nbd
set -x

make_regions 4M a.img
make_regions 5M b.img
start_mirror a.img b.img init=clean
logged 'region 1 \(b\.img\) is larger than the volume'
[ "$(status .size)" -eq 4194304 ]
client "write 0 4096 0x61" flush
stop_server

# The size of the chunks.
refused_mirror 'chunk=65536.*1048576.*leave out' a.img b.img chunk=64K
refused_mirror 'chunk=2097152.*1048576.*leave out' a.img b.img chunk=2M
start_mirror a.img b.img chunk=1024K
stop_server

# A leg that has grown, or shrunk, back to the volume or below.
truncate -s 6M b.img
start_mirror a.img b.img
wait_in_sync
stop_server
start_mirror a.img b.img,count=10240
wait_in_sync
stop_server
truncate -s 4M b.img
refused_mirror "'b\.img' had 5242880 bytes.*4194304" a.img b.img
truncate -s 3M b.img
refused_mirror "'b\.img'.* 3145728 bytes, less than the volume" a.img b.img
truncate -s 0 b.img
refused_mirror "'b\.img'.*size" a.img b.img
truncate -s 5M b.img
start_mirror a.img b.img
wait_in_sync
client "read 0 4096 0x61"
stop_server
cmp -n 4194304 a.img b.img

# Read-only.
if ! is_root; then
  chmod 444 b.img
  refused_mirror "'b\.img'.*writable.*log=none" a.img b.img
  chmod 644 b.img
fi

# Chunks of every size, and volumes that are no multiple of them.
for size in 1 127 128 129 20001; do
  for chunk in 64K 1M 1T; do
    rm -f ./*.dmlog
    make_regions $(( size * 512 )) c.img d.img
    random_file c.img $(( size * 512 ))
    start_mirror c.img d.img init=sync chunk=$chunk
    wait_in_sync
    client "write $(( size * 512 - 512 )) 512 0x63" flush
    stop_server
    same c.img d.img
    start_mirror c.img d.img
    [ "$(status .size)" -eq $(( size * 512 )) ]
    stop_server
  done
done

# A large one: the chunks grow.
rm -f ./*.dmlog
make_regions 4T c.img d.img
start_mirror c.img d.img init=clean
[ "$(status .chunk_size)" -eq $(( 8 << 20 )) ]
[ "$(stat -c %s c.img.dmlog)" -lt 18000000 ]      # with room for 16T, and holes there
[ "$(allocated c.img.dmlog)" -lt 1000000 ]
client "write $(( (4 << 40) - 4096 )) 4096 0x64" flush
stop_server
holds d.img $(( (4 << 40) - 4096 )) 4096 0x64

# A place of 5 MB is enough for the log of any volume, whatever kind of place it is.
# recorded_in ARGUMENT...: a mirror with these has leg 1 out of sync in its last chunk, and only there.
recorded_in ()
{
  start_mirror "$@"
  [ "$(status '.legs[1].out_of_sync')" -eq "$(status .chunk_size)" ]
  [ "$(status '.log.copies == .log.all')" = true ]
  client "read $(( $(status .size) - 4096 )) 4096 0x65"
  stop_server
}

miss_last_chunk ()
{
  dmioctl fail 1
  client "write $(( $(status .size) - 4096 )) 4096 0x65" flush
}

rm -f ./*.dmlog
make_regions 5000192 small.log export.log
start_nbdkit -t 1 file export.log
export_pid=$server_pid export_uri=$uri
for places in log=small.log "log=$export_uri" "log=new.log,count=9766 log=roomy.log"; do
  read -r -a logs <<< "$places"
  make_regions 1T c.img d.img
  start_mirror c.img d.img "${logs[@]}" init=clean
  miss_last_chunk
  stop_server
  recorded_in c.img d.img "${logs[@]}"
done
stop_servers "$export_pid"

make_regions 1T c.img d.img
parts=("c.img,sector=16384" "log=c.img,count=16384" "d.img,sector=16384" "log=d.img,count=16384")
start_mirror "${parts[@]}" init=clean
miss_last_chunk
stop_server
recorded_in "${parts[@]}"

# Nobody is told to remove a file that holds a region.
make_regions 1T c.img
refused_mirror 'too small.* 8000 sectors.*at least 9376; give it more room' \
               c.img,sector=8000 log=c.img,count=8000 init=clean chunk=2M
! grep remove refused.log || die "the region would be removed with it"

# The files of the log grow with the volume, also one that was not there meanwhile.
make_regions 1T c.img d.img
make_regions 5000192 small.log
rm roomy.log
start_mirror c.img d.img log=small.log log=roomy.log log=away.log init=clean
stop_server
start_mirror c.img d.img log=small.log log=roomy.log degraded=yes
dmioctl pause
truncate -s 5T c.img d.img
dmioctl grow
[ "$(status .size)" -eq $(( 5 << 40 )) ]
miss_last_chunk
kill_server
dmioctl log small.log | grep '^log: .*, version 5$'
start_mirror c.img d.img log=away.log log=small.log log=roomy.log
[ "$(status '.log.copies')" -eq 3 ]
stop_server
start_mirror c.img d.img log=away.log degraded=yes
client "read $(( (5 << 40) - 4096 )) 4096 0x65"
stop_server

# Else the volume grows as far as there is room, and the user is told how to go on.
make_regions 1T c.img d.img
make_regions 5000192 small.log
start_mirror c.img d.img log=small.log,count=9766 init=clean
truncate -s 2T c.img d.img
dmioctl grow 2> error.text
grep "stays smaller than its regions: log copy 'small\.log,count=9766' has room .* 18208 sectors" error.text
[ "$(status .size)" -eq $(( 17 * 32000 << 21 )) ]
! dmioctl grow 2> error.text || die "it grows beyond its log"
grep "cannot grow: log copy 'small\.log,count=9766' has room" error.text
stop_server
[ "$(stat -c %s small.log)" -eq 5000192 ]
truncate -s $(( 18208 * 512 )) small.log
start_mirror c.img d.img log=small.log,count=18208 grow=yes
[ "$(status .size)" -eq $(( 2 << 40 )) ]
stop_server

# The number of chunks has a limit.
make_regions 1M c.img d.img
start_mirror c.img d.img log=fine.log init=clean chunk=64K
truncate -s 1T c.img d.img
dmioctl grow 2> error.text
grep 'stays smaller than its regions: its log has room for .*init=sync.* 9376 sectors' error.text
[ "$(status .size)" -eq $(( 512 << 30 )) ]
stop_server

# Small places for a log that was made with room: at a start, and while the mirror runs.
make_regions 1T c.img d.img
make_regions 5000192 small.log added.log
rm roomy.log
start_mirror c.img d.img log=roomy.log init=clean
stop_server
start_mirror c.img d.img log=roomy.log log=small.log
dmioctl log add added.log
miss_last_chunk
dmioctl log remove roomy.log
stop_server
recorded_in c.img d.img log=small.log log=added.log
[ "$(stat -c %s small.log added.log | sort -u)" -eq 5000192 ]

# Such a copy limits growth only until it is moved.
make_regions 1T c.img d.img
make_regions 4800512 small.log
start_mirror c.img d.img log=roomy.log init=clean
dmioctl log add small.log,count=9376
truncate -s 2T c.img d.img
dmioctl grow
! dmioctl grow 2> error.text || die "it grows beyond a copy of its log"
grep -E "cannot grow: log copy '.*small\.log,count=9376' has room .*log move" error.text
dmioctl log move small.log moved.log
dmioctl grow
[ "$(status .size)" -eq $(( 2 << 40 )) ]
stop_server
