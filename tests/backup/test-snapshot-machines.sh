#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# Snapshots on machines: from any host, without a machine, and through a drain and a takeover.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=backup/backup.sh
. "$srcdir/backup/backup.sh"
# shellcheck source=lib/leg-servers.sh
. "$srcdir/lib/leg-servers.sh"
# shellcheck source=names/cluster.sh
. "$srcdir/names/cluster.sh"
set -x

for machine in x y z spare; do
  boot $machine
done
on here
random_file first $((8 * 1048576))
dmioctl create m --from first "$(at x)" "$(at y)" "$(at z)"
dmioctl wait
dmioctl snapshot create one
same first {x,y,z}/m/leg.img.dmpoints/one.*.img
change 'write -P 1 1M 100k'
cp x/m/leg.img second

on there
dmioctl machine add "$(at x)" "$(at y)" "$(at z)" "$(at spare)"
dmioctl snapshot create m@brief
dmioctl snapshot delete m@brief
restores m@one first
exits 1 'attach its snapshot there' attach m@one

on here
kill_named x
change 'write -P 1 1M 4k'
snapshot_is one first
dmioctl snapshot create two
snapshots_are 'one whole 2 two whole 2'
rm -r x/m
boot x
dmioctl wait
dmioctl status --check
same second x/m/leg.img.dmpoints/two.*.img
scribble y/m/leg.img.dmpoints/one.*.img 5000000
dmioctl scrub start --wait
same first {x,y}/m/leg.img.dmpoints/one.*.img
dmioctl stop m

on there
rm -r {y,z}/m/leg.img.dmpoints
exits 2 'only copy of snapshot' machine check "$(at x)"
dmioctl heal
same first {y,z}/m/leg.img.dmpoints/one.*.img
dmioctl machine drain "$(at y)"
same first spare/m/leg.img.dmpoints/one.*.img
rm {x,z,spare}/m/leg.img.dmpoints/two.*
exits 0 "no leg has its snapshot 'two'" machine prune --yes
dmioctl snapshot delete m@two
cp y/m/leg.img.dmpoints/two.* x/m/leg.img.dmpoints      # as if that was killed after its commit
dmioctl heal
[ -z "$(find x -name 'two.*')" ]
for machine in x z spare; do
  scribble $machine/m/leg.img.dmpoints/one.*.img 1048576
done
exits 0 "damaged snapshot 'one'" machine prune --yes

# A retired replica that returns mends it.
stop_named y
on here
dmioctl start m
dmioctl scrub start --wait || snapshots_are 'one damaged 3'
dmioctl stop m
boot y
exits 0 "damaged snapshot 'one'" machine prune --yes
exits 1 "damaged snapshot 'one'" machine drain "$(at y)"
dmioctl heal
same first {x,z,spare}/m/leg.img.dmpoints/one.*.img
on there
dmioctl machine prune --yes
[ ! -e y/m ]
dmioctl snapshot create m@stopped
dmioctl import "$(at x)"
dmioctl start m
dmioctl snapshot rollback --yes one
serves m first
snapshot_is stopped second

# The machine of a failed leg still supplies what the others lack.
change 'write -P 7 0 4k'
for machine in z spare; do
  scribble $machine/m/leg.img.dmpoints/one.*.img 0
done
dmioctl fail "$(at x)"
dmioctl remove "$(at x)"
dmioctl machine prune --yes
snapshot_is one first
dmioctl destroy --data --yes m
[ -z "$(find x z spare -name '*.img*')" ]

# After a restart the damage is listed only roughly.  That costs no block on which the legs agree.
dmioctl create m --no-integrity --from first "$(at x)" "$(at y)" "$(at z),witness"
for n in {0..19}; do
  scribble x/m/leg.img $((n * 8192))
done
exits 2 . scrub start --wait
dmioctl restart m
exits 2 damaged snapshot create rough
for n in {0..19}; do
  bounded qemu-io -r -f raw -c "read $((n * 8 + 4))k 4k" "$(dmioctl uri m@rough)"
done
exits 2 'still damaged' snapshot rollback --yes rough
dmioctl snapshot delete rough
dmioctl scrub start --repair-from 1 --wait
serves m first
dmioctl destroy --data --yes m

# S8: only a machine that is away may have the record.
dmioctl create m --size 4M "$(at x)" "$(at y)" "$(at z)"
dmioctl snapshot create precious
dmioctl stop m
kill_named z
spoil_record x/m/log.img
spoil_record y/m/log.img
exits 0 ' no$' list
exits 1 'snapshots, settings.*degraded=yes' start m
echo degraded=yes >> "$DMIO_ROOT/etc/dmio/m.conf"
exits 0 'give the settings again' start m
dmioctl destroy --yes m
boot z

# The labels of a large volume do not fit one request of NBD.
dmioctl create large --size 12G "$(at x)" "$(at y)" "$(at z)"
for byte in 1 2; do
  bounded qemu-io -f raw -c "write -P $byte 11G 3M" "$(dmioctl uri large)"
  dmioctl snapshot create "large@$byte"
  dmioctl -m large backup --keep 2 "$(at spare)"
done
dmioctl snapshot rollback --yes large@1
dmioctl create copy --from "$(at spare)@1" copy
for name in large copy; do
  bounded qemu-io -f raw -c 'read -P 1 11G 3M' "$(dmioctl uri $name)"
  dmioctl stop $name
done
for machine in x y z spare; do
  stop_named $machine
done
