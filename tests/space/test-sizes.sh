#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# Sizes that a file system could never hold, and backups that would fill it (Q17).

# shellcheck source=space/space.sh
. "$(dirname "$0")/space.sh"
# shellcheck source=lib/leg-servers.sh
. "$srcdir/lib/leg-servers.sh"
# shellcheck source=names/cluster.sh
. "$srcdir/names/cluster.sh"
requires script bsdutils
set -x

# on_terminal ANSWER ARGUMENT...
on_terminal ()
{
  echo "$1" |
    bounded script -qec "$(printf '%q ' "${with_nbdkit[@]}" "${no_aslr[@]}" "$DMIOCTL" "${@:2}")" \
      /dev/null > screen
}

# The same, and dmioctl must ask.
typed ()
{
  local status=0
  on_terminal "$@" || status=$?
  grep 'Use this size' screen || die "no question"
  return $status
}

small disk 40
on one

# Two legs share the file system.
! typed n create files --size 32M disk/{a,b} || die "it was made"
[ ! -e disk/a ]
dmioctl create files --size 8M disk/{a,b} 2> said.text
! grep 'too little' said.text || die "a false warning"
! typed n grow files --size 64M || die "it has grown"
[ "$(stat -c %s disk/a)" -eq $(( 8 << 20 )) ]
typed y grow files --size 32M
exits 0 'too little for 1 leg' grow files --size 64M
[ "$(status files .size)" -eq $(( 64 << 20 )) ]
dmioctl destroy --data --yes files

# The checksums count too.  With --yes nobody is asked.
for command in 'create files --size 40M disk/a' 'grow files --size 41M'; do
  # shellcheck disable=SC2086
  on_terminal n $command --yes
  grep 'too little' screen
done
dmioctl destroy --data --yes files

# Each of two volumes fits, but not both.  A leg behind a link counts once, and a stopped one too.
ln -s disk link
dmioctl create first --size 24M link/a legs/a
dmioctl metrics > metrics.text
! grep 'overcommitted{.* 1$' metrics.text || die "a false warning"
dmioctl create second --size 24M disk/b legs/b
exits 0 'OK.*file system of .*/a has promised 48' status --check
dmioctl stop second
dmioctl metrics | grep '^dmio_file_system_overcommitted{.* 1$'
dmioctl destroy --data --yes first
dmioctl destroy --data --yes second

for machine in n s disk; do
  boot $machine
done
exits 0 'disk.sock.*too little' create vol --size 48M "$(at n)" "$(at s)" "$(at disk)"
dmioctl stop vol
! typed n grow vol --size 64M || die "it has grown"
[ "$(stat -c %s disk/vol/leg.img)" -eq $(( 48 << 20 )) ]
dmioctl start vol
machine_has disk .overcommitted true
exits 0 'disk.sock has promised' status --check
dmioctl metrics | grep '^dmio_machine_overcommitted{.*disk.sock.* 1$'
dmioctl destroy --data --yes vol

# The image fits only with the last room, which it gets where no legs are.
dmioctl create big --size 39M legs/{a,b}
ask big "write 0 $(( 20 << 20 )) 1" "write $(( 20 << 20 )) $(( 19 << 20 )) 2" flush
for target in "$(at disk)" disk/image; do
  dmioctl -m big backup "$target"
  stop_named disk
  rm -rf disk/{big,image}*
  boot disk
done

# There, too, --overwrite gives up the last image only for one that fits.
dmioctl create grown --size 48M legs/g
ask grown "write 0 $(( 30 << 20 )) 1" flush
dmioctl -m grown backup disk/image
cp legs/g last
ask grown "write 0 $(( 24 << 20 )) 2" "write $(( 24 << 20 )) $(( 24 << 20 )) 3" flush
exits 1 'last one stays' -m grown backup --overwrite disk/image
dmioctl create restored --from disk/image legs/r
cmp legs/r last
dmioctl destroy --data --yes restored
dmioctl destroy --data --yes grown
rm -r disk/image*

# Beside the legs of other volumes its first batch is taken back.
dmioctl create near --size 64K "$(at n)" "$(at s)" "$(at disk)"
exits 1 'reserve for legs' -m big backup --overwrite disk/image
dmioctl create local --size 64K disk/a legs/c
dmioctl stop near
dmioctl stop local
for target in "$(at disk)" disk/image; do
  exits 1 'reserve for legs' -m big backup --overwrite "$target"
  [ "$(df --output=avail -m disk | tail -n 1)" -gt 38 ]
done
ask big "trim 0 $(( 4 << 20 ))" flush
dmioctl -m big backup disk/image
cmp disk/image legs/a

# Nor does an older point take it.  An update in place needs no room.
ask big "write $(( 8 << 20 )) $(( 4 << 20 )) 3" flush
exits 1 'cannot be kept' -m big backup disk/image
dmioctl -m big backup --overwrite disk/image
cmp disk/image legs/a

# A refusal leaves the last image, also with --overwrite.
cp legs/a last
ask big "write 0 $(( 12 << 20 )) 4" flush
exits 1 'reserve for legs' -m big backup --overwrite disk/image
dmioctl create restored --from disk/image legs/r
cmp legs/r last
dmioctl destroy --data --yes restored

# Also if only its second batch is too much.  It ends once it fits.
ask big "trim $(( 35 << 20 )) $(( 4 << 20 ))" flush
rm -r disk/image*
dmioctl -m big backup --overwrite disk/image
cp legs/a last
ask big "write 0 $(( 20 << 20 )) 5" "write $(( 20 << 20 )) $(( 19 << 20 )) 6" flush
exits 1 'reserve for legs' -m big backup --overwrite disk/image
dmioctl create restored --from disk/image legs/r
cmp legs/r last
dmioctl destroy --data --yes restored
ask big "trim $(( 35 << 20 )) $(( 4 << 20 ))" flush
dmioctl -m big backup --overwrite disk/image
cmp disk/image legs/a
fallocate -p -l 4M disk/image

exits 0 'too little room' -m big add --create disk/c
dmioctl stop big
stop_named n s disk
