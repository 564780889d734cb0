#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# No release serves the volume at the URI of a snapshot, and 0.6.0 shares the directories of today.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=backup/backup.sh
. "$srcdir/backup/backup.sh"
# shellcheck source=lib/leg-servers.sh
. "$srcdir/lib/leg-servers.sh"
# shellcheck source=names/cluster.sh
. "$srcdir/names/cluster.sh"
# shellcheck source=compat/releases.sh
. "$srcdir/compat/releases.sh"
build_release 43df8f5
build_release d8e7ba04
set -x

# restart_as RELEASE
restart_as ()
{
  dmioctl stop m
  use_release "$1"
  dmioctl start m
}

random_file instant 1048576
mkdir kept
use_release 43df8f5
dmioctl create m --from instant legs/a legs/b
restart_as d8e7ba04
dmioctl snapshot create --dir kept old
restart_as today
exits 0 'would serve the volume itself' uri m@old

# That release has not recorded where the directory was mounted.
mv kept away
mkdir kept
exits 1 'not mounted' snapshot create --dir kept new
mv away/* kept
restart_as 43df8f5
restart_as today
exits 0 'cannot start this volume' snapshot create --dir kept new
change 'write -P 1 0 1M'

# It ignores the lease of a reader.
qemu-io -r -f raw -c 'sleep 900000' "$(dmioctl uri m@old)" &
reader=$!
wait_for grep -qaE 'snapshot-[0-9a-f]{12}=0' legs/a.dmlog
dmioctl restart m
kill "$reader"
dmioctl stop m
use_release 43df8f5
exits 1 'has not started' start m

use_release d8e7ba04
dmioctl start m
snapshots_are 'old whole 3 new whole 3'
snapshot_is new instant
dmioctl snapshot delete old

# Its server does not look for the device of a snapshot.
if is_root && [ -c /dev/fuse ] && losetup -f; then
  use_release today
  timed=$(dmioctl snapshot create --keep 1 --json | jq -r .name)
  dmioctl attach "m@$timed"
  exits 0 'stays while it is read' snapshot create --keep 1
  exits 1 'is being read' snapshot delete "$timed"
  dmioctl detach "m@$timed"
  use_release d8e7ba04
fi
dmioctl stop m

# It has also let a copy of the mirror into the folder of the original.
cp -a legs copied
dmioctl import copied/a test
dmioctl snapshot create --dir kept test@mine
dmioctl stop test
use_release today
dmioctl start test
dmioctl snapshot delete test@new
dmioctl destroy --data --yes test
same instant kept/*/new.*.img

# Its leg servers take the saved blocks one by one.  Slow ones let writes overtake the snapshot.
boot x
use_release d8e7ba04
for machine in y z; do
  boot $machine --filter=delay rdelay=30ms
done
use_release today
on here
random_file instant $((32 * 1048576))
dmioctl create m --from instant "$(at x)" "$(at y)" "$(at z)"
dmioctl wait
printf 'aio_write %dk 4k\n' {32000..32056..8} > writes
exits 0 'in 3 copies' snapshot create --exec "[ \$1 = freeze ] || qemu-io -f raw '$(dmioctl uri m)' < writes" s
same instant {x,y,z}/m/leg.img.dmpoints/s.*.img
dmioctl snapshot rollback --yes s
same instant {x,y,z}/m/leg.img
dmioctl stop
for machine in x y z; do
  stop_named $machine
done
