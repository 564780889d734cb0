#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# Backups to an NBD export and to a machine: how much is sent, a target that hangs (B1), and a
# takeover of the volume.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=backup/backup.sh
. "$srcdir/backup/backup.sh"
# shellcheck source=lib/leg-servers.sh
. "$srcdir/lib/leg-servers.sh"
# shellcheck source=names/cluster.sh
. "$srcdir/names/cluster.sh"
set -x

# written: the bytes that the export has been sent, with those of the label.
written ()
{
  local terms
  terms=$(sed -n 's/.* Write .*count=\(0x[0-9a-f]*\).*/\1 +/p' far.ops)0
  echo $((terms))
}

mib=${DMIO_SHORT:+100}
[ -z "$DMIO_PRELOAD" ] || mib=100 # under a sanitizer, one pass over more takes minutes
mib=${mib:-1000}
on here
dmioctl create m --size "${mib}M" legs/a
change "write -P 1 0 ${mib}M"
make_regions "${mib}M" far.img
launch_named far -U "$tmp/far.sock" -t 1 --filter=log file far.img logfile=far.ops
await_named far
far=$(uri_of far)
exits 1 'too small.* needs [0-9]+' backup "$far"
truncate -s "$(sed -nE 's/.* needs ([0-9]+).*/\1/p' said.text)" far.img
sends $((mib * 1024)) "$far"

# With 1 % of the chunks changed, at most 2 % are sent.
[ "$(status m .chunk_size)" -eq 1048576 ]
for crash in 0 1; do
  for (( at = 37; at < mib; at += 100 )); do
    change "write -P $((2 + crash)) ${at}M 1M"
  done
  [ $crash -eq 0 ] || { crash_server; dmioctl start; }
  before=$(written)
  sends $((mib * 1024 / 100)) "$far"
  bytes=$(( $(written) - before ))
  (( bytes >= mib * 1048576 / 100 && bytes <= mib * 1048576 / 50 ))
  cmp -n "${mib}M" legs/a far.img
done

# While the target hangs, clients go on.
change 'write -P 4 0 8M'
dmioctl backup --timeout 1h --exec "[ \$1 = thaw ] || $srcdir/lib/stop.sh ${named_pid[far]}; touch \$1" "$far" &
backup=$!
wait_for test -e thaw
change 'write -P 5 0 8M' flush
[ "$(status m '.backups[0].running')" = true ]
kill -CONT "${named_pid[far]}"
wait "$backup"
holds far.img 0 8388608 4

# One that fails in the middle is not whole, and the next goes on from there.
stop_named far
launch_named far -U "$tmp/far.sock" -t 1 --filter=protect file far.img protect=7340032-7340033
await_named far
exits 1 'cannot be written' backup "$far"
[ "$(status m '.backups[0].whole')" = false ]
exits 1 'not whole' import "$far" new
stop_named far
launch_named far -U "$tmp/far.sock" -t 1 file far.img
await_named far
change 'write -P 4 0 1M'
exits 0 'may still land' backup --timeout 5 "$far"
grep ' 8.* MiB of ' said.text
cmp -n "${mib}M" legs/a far.img

scribble far.img 1024
exits 1 'changed by somebody else' backup "$far"
sends 64 --overwrite "$far"
dmioctl import "$far" new
[ "$(status new .size)" -eq $((mib * 1048576)) ]
cmp -n "${mib}M" legs/a far.img
exits 1 'not empty' -m m backup "$far"
exits 1 'part of this mirror' -m new backup --overwrite "$far"
dmioctl destroy new
dmioctl destroy m
stop_named far

# Another host goes on where this one has stopped.
for machine in x y z vault; do
  boot $machine
done
dmioctl create m --size 8M "$(at x)" "$(at y)" "$(at z)"
change 'write -P 1 0 4M'
sends 4096 "$(at vault)"
exits 0 'm.dmbackup +backup' list "$(at vault)"
change 'write -P 2 1M 4k'
crash_server
on there
dmioctl import "$(at x)"
dmioctl start --takeover m
[ "$(status m '.backups[0].whole')" = true ]
sends 64 "$(at vault)"
is_current vault/m.dmbackup/leg.img

exits 1 'is a backup' import "$(at vault)"
export=$(sed -n "s/.*'dmioctl import \([^']*\)' makes.*/\1/p" said.text)
dmioctl create copy --from "$export" legs/c
cmp legs/c volume.copy
ln -s nowhere/file "$DMIO_ROOT/var/lib/dmio/bad.messages"
exits 1 bad.messages import "$export" bad
sends 0 "$(at vault)"
dmioctl import "$export" new
serves new legs/c
exits 1 'a server .* is using it' -m m backup --overwrite "$(at vault)"
dmioctl stop new
exits 1 'member of a mirror' -m m backup "$(at vault)"
sends 4096 --overwrite "$(at vault)"
sends 0 "$(at vault)"
dmioctl stop copy
dmioctl stop m
for machine in x y z vault; do
  stop_named $machine
done
