#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# Snapshots of a mirror of files (B6, B10): their copies, damage, changes of legs, and rollbacks.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=backup/backup.sh
. "$srcdir/backup/backup.sh"
set -x

random_file first $((3 * 1048576 + 512))
dmioctl create m --from first legs/a legs/b
dmioctl set reconnect-window=1h
exits 0 'is a full copy' snapshot create one
change 'write -P 1 60k 8k' 'write -z -u 1M 1M'
dmioctl grow --size 5M
change 'write -P 2 4M 4k'
cp legs/a second
dmioctl snapshot create m@two
snapshots_are 'one whole 2 two whole 2'
same first legs/{a,b}.dmpoints/one.*.img
snapshot_is two second
restores m@one first
! bounded qemu-io -f raw -c 'write 0 4k' "$(dmioctl uri m@one)" || die "it can be written"
! bounded qemu-img info "$(dmioctl uri m@one | sed s/one/two/)" || die "a wrong name is served"
exits 1 already snapshot create one
exits 1 'choose another' snapshot create ../x
exits 1 'no snapshot' snapshot delete three
exits 1 'copy of a snapshot' import legs/a.dmpoints/one.*.img new

# Each copy has rotted somewhere else.
rot_both ()
{
  scribble legs/a.dmpoints/one.*.img 100
  scribble legs/b.dmpoints/one.*.img 9000
  scribble legs/b.dmpoints/one.*.img 3000000
  scribble legs/a.dmpoints/one.*.dmbackup 4100
}
rot_both
dmioctl scrub start --wait
same first legs/{a,b}.dmpoints/one.*.img
same legs/{a,b}.dmpoints/one.*.dmbackup
rot_both
snapshot_is one first
wait_for cmp first legs/b.dmpoints/one.*.img

# A leg that was away catches up, and so does one that replaces another.
dmioctl snapshot create brief
dmioctl fail 1
dmioctl snapshot delete brief
dmioctl snapshot create three
has_problem snapshot-copying
dmioctl add 1
dmioctl wait
diff <(ls legs/a.dmpoints) <(ls legs/b.dmpoints)
dmioctl replace --create 0 legs/c
dmioctl wait
same first legs/c.dmpoints/one.*.img
same second legs/{b,c}.dmpoints/three.*.img

# Damage in all copies is never served.
change 'write -P 5 0 4k'
for leg in b c; do
  scribble legs/$leg.dmpoints/three.*.img 100
done
! bounded qemu-io -r -f raw -c 'read 0 4k' "$(dmioctl uri m@three)" || die "damage is served"
exits 1 'nothing was changed' snapshot rollback --yes three
exits 2 "snapshot 'three'" scrub start --wait
has_problem snapshot-degraded
dmioctl snapshot delete three
dmioctl status --check

exits 1 'say --yes' snapshot rollback one
qemu-io -f raw -c 'sleep 90000' "$(dmioctl uri m)" &
reader=$!
is_connected () { [ "$(status m '.clients | length')" -eq 1 ]; }
wait_for is_connected
exits 1 'client is connected' snapshot rollback --yes one
kill "$reader"
run=$(status m .run_id)
dmioctl snapshot rollback --yes one
[ "$(status m .run_id)" != "$run" ]
truncate -s 5M first
serves m first
dmioctl restart
dmioctl snapshot rollback --yes two
same second legs/b legs/c
change 'read 0 4k'
exits 1 'may have cut off a client' snapshot rollback --yes one
crash_server
dmioctl start
exits 1 'may have cut off a client' snapshot rollback --yes one
dmioctl destroy --data --yes m
[ "$(echo legs/*.dmpoints)" = legs/a.dmpoints ]

# Those of another mirror stay.
rm legs/a
dmioctl create new --overwrite --size 1M legs/a
dmioctl destroy --data --yes new
same second legs/a.dmpoints/two.*.img

# A leg that is no file needs a directory.  This one can be made to fail, and is slow.
make_regions 4M far.img
start_nbdkit --filter=error --filter=delay -t 1 file far.img delay-read=20ms \
  error-pwrite-rate=1 "error-pwrite-file=$tmp/failing"
dmioctl create m "$uri,timeout=2"
dmioctl set reconnect-window=0
change 'write -P 3 0 256k'
exits 1 'name a directory with --dir' snapshot create one
mkdir kept
dmioctl snapshot create --dir kept one
cp far.img first
change 'write -P 4 0 4M'

# A crash leaves a snapshot incomplete, and a rollback to be finished.
exits 1 . snapshot create --exec "[ \$1 = freeze ] || kill -KILL $(< "$DMIO_ROOT/run/dmio/m/pid")" two
dmioctl start
snapshots_are 'one whole 1 two incomplete 0'
exits 1 incomplete uri m@two
exits 1 incomplete create new --from m@two new
dmioctl wait
touch failing
exits 1 'rollback has not ended' snapshot rollback --yes one
crash_server
dmioctl start
has_problem rolling-back
exits 0 "HALF ROLLED BACK to snapshot 'one'" examine "$(find "$DMIO_ROOT" -name '*.dmlog')"
! change 'read 0 4k' || die "a half of a rollback is served"
exits 1 'being rolled back' backup image
exits 1 'being rolled back to it' snapshot delete one
rm failing
dmioctl wait
serves m first
dmioctl stop
stop_server
