#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# A snapshot stays while it is read (B11), and its volume hears of the rot that is met (B12).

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
requires strace strace
set -x

random_file instant 1048576
on here
dmioctl create m --from instant legs/a legs/b
dmioctl snapshot create s
change 'write -P 1 0 1M'

scribble legs/a.dmpoints/s.*.img 8192
snapshot_is s instant
wait_for cmp instant legs/a.dmpoints/s.*.img
wait_for grep "reader has met damage.*legs/a" "$DMIO_ROOT/var/lib/dmio/m.messages"
scribble legs/a.dmpoints/s.*.dmbackup 100
snapshot_is s instant
wait_for cmp legs/{a,b}.dmpoints/s.*.dmbackup
scribble legs/a.dmpoints/s.*.img 300000
restores m@s instant
same instant legs/a.dmpoints/s.*.img

# Each block of an extent is right in only one copy.
for offset in {0..57344..8192}; do
  scribble legs/a.dmpoints/s.*.img "$offset"
  scribble legs/b.dmpoints/s.*.img $((offset + 4096))
done
restores m@s instant
same instant legs/{a,b}.dmpoints/s.*.img

# The leg with the right copy does not leave before the repair, even of rot that nobody has met.
scribble legs/a.dmpoints/s.*.img 500000
dmioctl snapshot rollback --yes s
wait_for cmp instant legs/a.dmpoints/s.*.img
change 'write -P 1 512k 4k'
scribble legs/a.dmpoints/s.*.img 524288
dmioctl remove 1
same instant legs/a.dmpoints/s.*.img
dmioctl status --check

# The volume mends the only copy, unless it has changed there.
scribble legs/a.dmpoints/s.*.img 0
restores m@s instant
scribble legs/a.dmpoints/s.*.img 0
snapshot_is s instant
change 'write -P 1 0 4k'
scribble legs/a.dmpoints/s.*.img 0
exits 1 'it is damaged' create new --from m@s new
dmioctl restart m
snapshots_are 's damaged 1'
has_problem snapshot-degraded

has_client ()
{
  [ "$(status m '.clients | length')" -eq 1 ]
}

qemu-io -r -f raw -c 'sleep 900000' "$(dmioctl uri m@s)" &
reader=$!
wait_for has_client
exits 1 'is being read' snapshot delete s
dmioctl snapshot create other
dmioctl snapshot delete other

# The log keeps a lease for it, but none for a reader that has ended.
dmioctl snapshot create other
bounded qemu-img info "$(dmioctl uri m@other)"
dmioctl restart m
dmioctl snapshot delete other
exits 1 'earlier server.* seconds' snapshot delete s
crash_server
dmioctl start m
exits 1 'earlier server' snapshot delete s
dmioctl snapshot delete --force s
kill "$reader"

# A reader goes on after its folder was late.
reads_again ()
{
  echo 'read -P 1 512k 4k' >&7
  grep 'at offset 524288' answers
}

dmioctl snapshot create s
dmioctl set timeout=3
dmioctl restart m
mkfifo commands
bounded qemu-io -r -f raw "$(dmioctl uri m@s)" < commands > answers &
reader=$!
exec 7> commands
wait_for has_client
strace -f -p "$(< "$DMIO_ROOT/run/dmio/m/pid")" -P "$tmp"/legs/a.dmpoints/s.*.img -e trace=openat \
  -e inject=openat:delay_enter=5s 2> traced &
tracer=$!
wait_for grep attached traced
echo 'read 0 4k' >&7
wait_for grep failed answers
kill "$tracer"
wait_for reads_again
exec 7>&-
! wait "$reader" || die "no read has failed"
dmioctl destroy --data --yes m

# On machines the server can be on another host, or be stopped.
for machine in x y z; do
  boot $machine
done
dmioctl create m --from instant "$(at x)" "$(at y)" "$(at z)"
dmioctl snapshot create s
on there
dmioctl machine add "$(at x)" "$(at y)" "$(at z)"
for command in status stop; do
  on here
  dmioctl $command m
  on there
  scribble x/m/leg.img.dmpoints/s.*.img 8192
  restores m@s instant
  same instant x/m/leg.img.dmpoints/s.*.img
done

start_gated_leg 1M
hold_at write dmioctl create new --overwrite --from m@s "$uri,timeout=$patience"
on here
exits 1 'is being read' snapshot delete m@s
rm write.gate
wait "$held"
dmioctl snapshot delete m@s
on there
serves new instant
dmioctl stop new
stop_server
for machine in x y z; do
  stop_named $machine
done
