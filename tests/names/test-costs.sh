#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# The system calls, hops, bytes and flushes of one request to a dirty chunk, on what 'create' and 'attach' make.
# costs.py says how they are counted, and sim/series.c counts the steps in series.

# shellcheck source=lib/own-mounts.sh
. "$(dirname "$0")/../lib/own-mounts.sh"
# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=disks/disks.sh
. "$srcdir/disks/disks.sh"
# shellcheck source=names/device.sh
. "$srcdir/names/device.sh"
# shellcheck source=lib/leg-servers.sh
. "$srcdir/lib/leg-servers.sh"
# shellcheck source=names/cluster.sh
. "$srcdir/names/cluster.sh"
requires strace strace

# costs ARGUMENT...: of costs.py, but for the request.  Each line of the input has a request and those of its figures
# that are fixed, as patterns.  The parts of a large request depend on the kernel and on the number of connections.
costs ()
{
  local request figures counted figure
  while read -r request figures; do
    counted=$(bounded "$python" "$srcdir/names/costs.py" "$@" "$request" < /dev/null)
    echo "$request $counted"
    for figure in $figures; do
      [[ " $counted " == *\ $figure\ * ]] || die "$request costs $counted, and not $figure"
    done
  done
}

server_of ()
{
  cat "$DMIO_ROOT/run/dmio/$1/pid"
}

# Other file systems need other calls: tmpfs, for one, cannot read without the right to wait.
make_regions 2G ext4.img
bounded mkfs.ext4 -q -b 4096 ext4.img
mount -o loop ext4.img mnt
mkdir mnt/{a,b}

echo "Two sparse files"
dmioctl create m --size 256M mnt/{a,b}/leg
is_whole
costs "--pid=$(server_of m)" --disk=mnt/{a,b} "$(dmioctl uri m)" <<END
read        calls=1  hops=1  bytes=0,0             flushes=0,0
write       calls=3  hops=1  bytes=4096,4096       flushes=0,0
write-flush calls=11 hops=1  bytes=8192,8192       flushes=2,2
write-fua   calls=11 hops=1  bytes=8192,8192       flushes=2,2
read-1m     calls=1  hops=1  bytes=0,0             flushes=0,0
write-1m    calls=4  hops=1  bytes=1048576,1048576 flushes=0,0
END

echo "The same, attached by FUSE"
device=$(dmioctl attach m)
pids=("$(server_of m)" "$(relay m)")
costs "${pids[@]/#/--pid=}" --disk=mnt/{a,b} "$device" <<END
read        calls=1  hops=3  bytes=0,0             flushes=0,0
write       calls=3  hops=3  bytes=4096,4096       flushes=0,0
write-flush calls=11 hops=3  bytes=8192,8192       flushes=2,2
write-1m             hops=3  bytes=1048576,1048576 flushes=0,0
END
dmioctl detach m
dmioctl stop m
start_over

echo "Two disks"
new_disks a b
create_on a b
costs "--pid=$(server_of m)" "--disk=${dev[a]}" "--disk=${dev[b]}" "$(dmioctl uri m)" <<END
read        calls=1  hops=1  bytes=0,0             flushes=0,0
write       calls=2  hops=1  bytes=4096,4096       flushes=0,0
write-flush calls=7  hops=1  bytes=8192,8192       flushes=1,1
write-fua   calls=7  hops=1  bytes=8192,8192       flushes=1,1
read-1m              hops=1  bytes=0,0             flushes=0,0
write-1m             hops=1  bytes=1048576,1048576 flushes=0,0
END
dmioctl stop m

echo "Three machines with TLS"
on host
for machine in n s w; do
  mkdir mnt/$machine
  ln -s mnt/$machine $machine
  boot $machine
done
dmioctl create m --size 256M "$(at n)" "$(at s)" "$(at w)"
is_whole
pids=("$(server_of m)" "${named_pid[@]}")
costs "${pids[@]/#/--pid=}" --disk={n,s,w} "$(dmioctl uri m)" <<END
read        calls=1  hops=3  bytes=0,0,0                   flushes=0,0,0
write       calls=13 hops=7  bytes=4608,4608,4608          flushes=0,0,0
write-flush calls=39 hops=7  bytes=5120,5120,5120          flushes=2,2,2
write-fua   calls=39 hops=7  bytes=5120,5120,5120          flushes=2,2,2
read-1m                      bytes=0,0,0                   flushes=0,0,0
write-1m                     bytes=105????,105????,105???? flushes=0,0,0
END
dmioctl stop m
stop_named n s w
