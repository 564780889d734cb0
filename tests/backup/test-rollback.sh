#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# B13: a rollback reads only what differs, shows its progress, and can be interrupted.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=backup/backup.sh
. "$srcdir/backup/backup.sh"
# shellcheck source=backup/gated-leg.sh
. "$srcdir/backup/gated-leg.sh"
# shellcheck source=lib/leg-servers.sh
. "$srcdir/lib/leg-servers.sh"
# shellcheck source=names/cluster.sh
. "$srcdir/names/cluster.sh"
requires script bsdutils
set -x

# moved: the bytes of all reads and writes on the machines so far.
moved ()
{
  local - terms
  set +x
  terms=$(sed -En 's/.* (Read|Write) id=.* count=(0x[0-9a-f]*).*/\2 +/p' ./*.requests)0
  echo $((terms))
}

for machine in x y z; do
  boot $machine --filter=log "logfile=$tmp/$machine.requests"
done
on here
random_file instant $((64 * 1048576))
dmioctl create m --from instant "$(at x)" "$(at y)" "$(at z)"
dmioctl wait
dmioctl snapshot create s
change 'write -P 1 10M 8M' flush
before=$(moved)
dmioctl snapshot rollback --yes s
[ $(($(moved) - before)) -lt $((5 * 8 * 1048576)) ]
serves m instant
dmioctl destroy --data --yes m
for machine in x y z; do
  stop_named $machine
done

# Rot does not matter where the volume is unchanged, even next to a change.
random_file instant 1048576
for integrity in '' --no-integrity; do
  dmioctl create m $integrity --from instant legs/a
  dmioctl snapshot create s
  change 'write -P 1 68k 4k' 'write -P 1 132k 60k'
  for offset in 0 65536 131072; do
    scribble legs/a.dmpoints/s.*.img $offset
  done
  dmioctl snapshot rollback --yes s
  serves m instant
  wait_for cmp instant legs/a.dmpoints/s.*.img
  dmioctl destroy --data --yes m
done

# Rot in the unchanged part of the volume is cured once it is known, and the status says so.
dmioctl create m --from instant legs/a
dmioctl snapshot create s
dmioctl stop
decay legs/a 8192
dmioctl start
! change 'read 8k 4k' || die "rot is served"
exits 0 'snapshot, or roll back' status
dmioctl snapshot rollback --yes s
serves m instant
dmioctl destroy --data --yes m

roll_back ()
{
  exec env --default-signal=INT "${no_aslr[@]}" "$DMIOCTL" snapshot rollback --yes s 2> said
}

has_failure ()
{
  status m .snapshots.failure | grep 'no copy'
}

# interrupt GATE TEXT
interrupt ()
{
  hold_at "$1" roll_back
  kill -INT "$held"
  wait_for has_ended "$held"
  ! wait "$held" || die "it has succeeded"
  grep "$2" said
  rm "$1.gate"
  dmioctl wait
}

start_gated_leg 256K
mkdir kept
dmioctl create m --no-integrity "$uri,timeout=$patience"
change 'write -P 1 0 256k'
dmioctl snapshot create --dir kept s
change 'write -P 2 0 4k'
scribble kept/*/s.*.img 8192 # so the verification has to read the volume
interrupt read 'is cancelled, and nothing was changed'
change 'read -P 2 0 4k'
interrupt write 'is recorded, and goes on'
change 'read -P 1 0 256k' 'write -P 3 0 4k'

wait_for cmp -i 4096 far.img kept/*/s.*.img
scribble kept/*/s.*.img 8192
touch write.gate
hold_at read bounded script -qfec "$(printf '%q ' "${no_aslr[@]}" "$DMIOCTL" snapshot rollback --yes s)" screen
wait_for grep 'verify \[' screen
rm read.gate
wait_for grep 'rollback \[' screen
rm write.gate
wait "$held"
dmioctl stop
stop_server

# A rollback that waits for its directory can be told where that is.
on there
make_regions 256K failing.img
start_nbdkit --filter=error -t 1 file failing.img error-pwrite-rate=1 "error-pwrite-file=$tmp/failing"
dmioctl create m "$uri,timeout=2"
change 'write -P 1 0 256k'
dmioctl snapshot create --dir kept s
for command in use 'create new --dir'; do
  change 'write -P 4 0 4k'
  touch failing
  exits 1 'rollback has not ended' snapshot rollback --yes s
  mv kept away
  crash_server
  rm failing
  dmioctl start
  wait_for has_failure
  exits 1 'rollback.*--force' snapshot forget kept
  exits 0 'rollback' snapshot forget --force kept
  mv away kept
  # shellcheck disable=SC2086  # several words
  dmioctl snapshot $command kept || [ "$command" != use ]
  wait_for change 'read -P 1 0 256k'
done

# A block that the snapshot lacks is not served after a crash in the rollback, and costs no other.
dmioctl restart
scribble failing.img 8192
exits 2 damaged snapshot create lacking
change 'write -P 5 0 8k' 'write -P 5 12k 4k'
touch failing
exits 1 'rollback has not ended' snapshot rollback --yes lacking
crash_server
rm failing
dmioctl start
wait_for change 'read -P 1 0 8k' 'read -P 1 12k 244k'
! change 'read 8k 4k' || die "rot is served"
dmioctl stop
stop_server
