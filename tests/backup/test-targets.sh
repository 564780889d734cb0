#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# Backups with a name on a machine, their readers, rot that those meet, deletion, and stopped volumes.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=backup/backup.sh
. "$srcdir/backup/backup.sh"
# shellcheck source=lib/leg-servers.sh
. "$srcdir/lib/leg-servers.sh"
# shellcheck source=names/cluster.sh
. "$srcdir/names/cluster.sh"
set -x

on there
boot vault
dmioctl create m --size 1M other.a other.b
make_regions 4M blank
touch empty
for target in "$(at vault)" blank,sector=0 empty; do
  exits 0 'no point would' backup --dry-run "$target"
done
dmioctl backup --keep 9 "$(at vault)"
dmioctl backup "$(at vault | sed 's/?/m?/')"
[ "$(status m '.backups | length')" -eq 1 ]
dmioctl stop
on here
dmioctl create m --size 4M legs/a legs/b
named=$(at vault | sed 's/?/second?/')
change 'write -P 1 0 4M'
cp legs/a first
exits 1 'another mirror.*own name' backup "$(at vault)"
exits 1 'no mirror of this host' -m m backup delete --yes "$(at vault)"
exits 1 'no mirror of this host' backup prune --keep 1 "$(at vault)"
exits 0 'no mirror of this host' backup list "$(at vault)"
exits 1 'another mirror' backup --dry-run "$(at vault)"
exits 0 'no point would' backup --dry-run "$named"
dmioctl backup --keep 1 "$named"
exits 1 'no mirror of this host' -m m backup prune --keep 1 "$(at vault)"
[ "$(points_of "${named/second\?/m?}")" = '1 2' ]
exits 0 'keep: 1' -m m backup list "$(at vault)"
exits 0 whole examine "$named"
exits 0 'nothing was changed' import --dry-run "$named" new
restores "$named" first

# A point has its lease when its address is printed, even if the server is slow to connect.
strace -D -f -o /dev/null -e trace=connect -e inject=connect:delay_enter=300ms \
  env ASAN_OPTIONS=detect_leaks=0 "${with_nbdkit[@]}" "${no_aslr[@]}" "$DMIOCTL" backup serve "$named@1" > served &
serving=$!
wait_for test -s served
[ -e "$(echo vault/.lease.*)" ]
end_serving

# A lease outlasts the leg server, even if the reader cannot renew it meanwhile.
serve_point "$named@1"
reader=$(pgrep -P "$serving")
kill -STOP "$reader"
kill_named vault
exits 1 . backup --timeout 2 "$named"
[ "$(status m '.backups[0].failure')" != null ]
boot vault
change 'write -P 2 0 64k'
dmioctl backup "$named"
exits 1 'being read' backup delete --yes "$named"
kill -CONT "$reader"
bounded qemu-img compare -f raw -F raw "$(< served)" first
lease=$(echo vault/.lease.*)
end_serving
[ ! -e "$lease" ]
touch -d tomorrow "$lease"
exits 0 'removing point 1' backup prune "$named"
[ ! -e "$lease" ]
restores "$named@2" legs/a
exits 1 'cannot be made' create new --from "$named@2" nowhere/new
[ "$(echo vault/.lease*)" = 'vault/.lease*' ]

# The volume hears of rot from each kind of reader, and the next backup mends it.
dmioctl backup --keep 3 image
decay image 3000000
exits 2 damaged backup verify image
exits 1 damaged create new --from image@1 new
serve_point image
! bounded nbdcopy --synchronous "$(< served)" null: || die "rot is served"
end_serving
[ "$(count_events backup-damaged)" -eq 3 ]
dmioctl restart m
exits 0 'reader has found' status
exits 2 'had rotted' backup image
dmioctl backup verify image

# Samples would hardly find it in so large an image.
dmioctl create large --size 64M large.a
dmioctl -m large backup sparse
ln -s . alias
for case in stopped other_host; do
  decay sparse 50000000
  if [ $case = stopped ]; then
    dmioctl stop large
    exits 2 damaged backup verify alias/sparse
    dmioctl start large
  else
    exits 2 damaged backup verify sparse
    find "$DMIO_ROOT" -name '*.damaged' -delete
    dmioctl restart large
  fi
  TMPDIR=$tmp/nowhere exits 1 nowhere -m large backup sparse
  exits 2 'had rotted' -m large backup sparse
  [ -z "$(find "$DMIO_ROOT" -name '*.damaged')" ]
done
dmioctl restart large
[ "$(status large '.backups[0].failure')" = null ]
dmioctl destroy large

make_regions 6M far.img
launch_named far -U "$tmp/far.sock" -t 1 file far.img
await_named far
dmioctl backup "$(uri_of far)"
cp first legs/plain
refused 'is no backup' backup delete --yes --force legs/plain
exits 1 'is no backup' backup delete --yes --force other.a
exits 1 'deletes all points' backup delete --yes image@1
for target in image "$named" "$(uri_of far)"; do
  exits 1 'say --yes' backup delete "$target"
  exits 0 'would remove point' backup delete --yes --dry-run "$target"
  exits 0 'removing point' backup delete --yes "$target"
done
[ "$(status m '.backups | length')" -eq 0 ]
[ "$(echo image* vault/*.dmbackup)" = 'image* vault/m.dmbackup' ]
cmp -n 6M far.img /dev/zero
stop_named far
dmioctl backup image
scribble image 0
exits 1 'changed by somebody else.*--force' backup delete --yes image
dmioctl backup delete --yes --force image

backs_up_stopped ()
{
  change 'write -P 3 0 64k'
  dmioctl stop m
  exits 1 'cannot be made' backup nowhere/image
  sends "$2" --exec false "$1"
  dmioctl start m
  is_current "$1"
  [ "$(status m '.backups[0].whole')" = true ]
  crash_server
  exits 1 'is not running' backup "$1"
  dmioctl start m
}

dmioctl set owner="$(id -un)"
backs_up_stopped local 4096

# A backup makes no absent leg stale, but does without one that is.
dmioctl stop m
mkdir away
mv legs/b* away
exits 1 'legs/b.*out of sync' backup local
mv away/* legs
mv legs/a* away
dmioctl start m
dmioctl stop m
exits 0 legs/a backup local
dmioctl destroy m
boot x
boot y
dmioctl create m --size 1M "$(at x)" "$(at y)" "$(at vault)"
backs_up_stopped shared 64
on third
dmioctl import "$(at x)" m
exits 1 'has another server' backup shared
on here
dmioctl stop
stop_named y
exits 1 'y.sock.*out of sync' backup shared
for machine in x vault; do
  stop_named $machine
done
