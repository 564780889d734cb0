#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# Look before overwriting: what init=sync, log=, add, replace and log add do about a region that
# holds something known, or belongs to another mirror.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=lib/mirror.sh
. "$srcdir/lib/mirror.sh"
# shellcheck source=lib/leg-servers.sh
. "$srcdir/lib/leg-servers.sh"
requires_python_nbd
requires mkfs.ext4 e2fsprogs
requires mkswap util-linux
requires script bsdutils
requires qemu-img qemu-utils
set -x

# put FILE OFFSET BYTES: as printf takes them.
put ()
{
  printf '%b' "$3" | dd of="$1" bs=1 seek="$2" conv=notrunc status=none
}

# fill KIND: x.img holds that, and so does x.saved.
fill ()
{
  make_regions 8M x.img
  rm -f x.img.dmlog
  case $1 in
    ext4) mkfs.ext4 -q -L precious x.img ;;
    swap) mkswap -q x.img 2> /dev/null ;;
    dos) put x.img 450 '\x83\0\0\0\0\x08\0\0\0\x08'; put x.img 510 '\x55\xaa' ;;
    ntfs) put x.img 3 'NTFS    ' ;;
    linux_raid_member) put x.img $(( (8 << 20) - 65536 )) '\xfc\x4e\x2b\xa9' ;; # at the end
    *) qemu-img create -q -f "$1" x.img 1M; truncate -s '>8M' x.img ;;
  esac
  cp x.img x.saved
}

fresh ()
{
  rm -f [ab].img.dmlog log
  make_regions 4M a.img b.img
}

# refuses CAUSE ARGUMENT...: dmioctl does.
refuses ()
{
  if dmioctl "${@:2}" 2> error; then die "it was not refused"; fi
  grep -E -- "$1" error
}

# answer TEXT ARGUMENT...: dmioctl on a terminal, at which that is typed.  It is shown in "screen".
answer ()
{
  printf '%b' "$1" |
    bounded script -qec "${no_aslr[*]} $DMIOCTL -s $control ${*:2}" /dev/null > screen
}

#-----------------------------------------------------------------------
# A first start

fresh
for kind in ext4 swap dos ntfs linux_raid_member qcow2 vmdk vhdx vdi; do
  fill $kind
  refused_mirror "'x.img': holds .*\($kind.*'a.img', which is blank" a.img b.img x.img init=sync
  same x.img x.saved
done
[ ! -e a.img.dmlog ]

# A VHD of fixed size has only a footer.
fresh
qemu-img create -q -f vpc -o subformat=fixed fixed.vhd 8M
refused_mirror "holds a disk image \(vpc\).*which is blank" a.img fixed.vhd init=sync

# In a part of a file, in the midst of a file system, and on a server.
fill ext4
refused_mirror 'data of a device with a file system' a.img x.img,sector=8 init=sync
make_regions 12M part.img
dd if=x.img of=part.img bs=1M seek=1 conv=notrunc,sparse status=none
refused_mirror "ext4, label 'precious'" a.img part.img,sector=2048,count=16384 init=sync
start_nbdkit -t 1 file x.img
refused_mirror "ext4, label 'precious'" a.img "$uri" init=sync
stop_server

# No place for a log, at the first start or a later one.
refused_mirror "log copy 'x.img': holds a file system.*log=" a.img b.img log=x.img init=clean
start_mirror a.img b.img log=log init=clean
stop_server
refused_mirror "log copy 'x.img': holds a file system.*log=" a.img b.img log=log log=x.img
same x.img x.saved

# A source with any data is copied, and what is lost is named.
fresh
put a.img 3000000 x
start_mirror a.img x.img init=sync
logged "'x.img': overwriting a file system \(ext4"
stop_server

# An image that is not raw is served with a warning, if its size allows.
for format in qcow2 vmdk vhdx vdi; do
  fresh
  fill $format
  start_mirror x.img init=clean
  logged "is a $format image.*qemu-nbd -f $format.*qemu-img convert"
  stop_server
done
qemu-img create -q -f qcow2 odd.img 1G
truncate -s 200000 odd.img
refused_mirror 'is a qcow2 image.*qemu-nbd' odd.img b.img init=sync
echo '# Disk DescriptorFile' > odd.img
refused_mirror 'is a vmdk image.*qemu-nbd' odd.img b.img init=sync

#-----------------------------------------------------------------------
# Other mirrors: with the log beside the leg, before it, and behind it

make_regions 4M o.img
make_regions 40M before.img behind.img
for other in o.img 'before.img,sector=16384 log=before.img,count=16384' \
             'behind.img,count=16384 log=behind.img,sector=16384'; do
  read -r -a arguments <<< "$other"
  start_mirror "${arguments[@]}" init=clean
  stop_server
done
ln o.img link.img
cp o.img.dmlog other.log
truncate -s 8M other.log
foreign=(o.img link.img other.log before.img 'before.img,sector=16384' behind.img
         'behind.img,count=16384')
fresh
put a.img 0 x
for region in "${foreign[@]}"; do
  refused_mirror 'mirror [0-9a-f-]{36}.*add --overwrite' a.img "$region" log=log init=sync
done
refused_mirror 'o\.img\.dmlog is the log of mirror' a.img log=o.img init=clean
start_mirror a.img b.img init=sync
for region in "${foreign[@]}"; do
  refuses 'mirror [0-9a-f-]{36}.*--overwrite' add "$region"
  refuses 'mirror [0-9a-f-]{36}.*--overwrite' log add "$region"
done
refuses "use 'dmioctl replace --overwrite'" replace 1 o.img
dmioctl add --overwrite before.img 2> said
grep 'overwriting data of mirror' said
dmioctl log add --overwrite other.log
dmioctl log list | grep 'other\.log  in use'

# A log that is only a file in what the region holds.
make_regions 4M nested.img
dd if=o.img.dmlog of=nested.img bs=1M seek=1 conv=notrunc,sparse status=none
dmioctl add nested.img
stop_server

# A new mirror of the legs of an old one.
fresh
start_mirror a.img b.img init=clean
stop_server
start_mirror a.img b.img log=log init=sync
stop_server

#-----------------------------------------------------------------------
# While the mirror runs

fresh
mkfs.ext4 -q -L volume a.img
start_mirror a.img b.img init=sync
wait_in_sync 120

# On a terminal, only yes is yes.
fill ext4
for command in add 'replace 1' 'log add' 'log move 0'; do
  for text in 'n\n' ''; do
    if answer "$text" "$command" x.img; then die "$command has not asked"; fi
    grep "holds a file system (ext4, label 'precious'" screen
  done
done
same x.img x.saved
[ "$(status '.legs | length')" -eq 2 ]
answer 'y\n' add x.img
wait_in_sync 120
cmp -n 4194304 a.img x.img

# A leg that returns is no matter for a question, unless it holds something else now.
dmioctl fail x.img
answer '' add x.img
wait_in_sync 120
dmioctl fail x.img
mkfs.ext4 -q -F -L precious x.img
if answer 'n\n' add x.img; then die "it has not asked"; fi
dmioctl remove x.img

# A script goes on, and is told.
fill swap
dmioctl --json add x.img > answer.json 2> said
grep 'overwriting .*(swap' said
jq -e '.remarks | length == 1' answer.json
dmioctl remove x.img

# But data has never been taken for a log without a word.
fill ext4
refuses 'holds a file system.*--overwrite' log add x.img
same x.img x.saved
answer 'yes\n' log add x.img
dmioctl log list | grep 'x\.img  in use'
dmioctl log remove x.img

# A leg server hears no term before the answer.
mirror_pid=$server_pid
fill ext4
mv x.img far.img
start_leg far
before=$(description far)
if answer 'n\n' add "'$(uri_of far)'"; then die "it has not asked"; fi
[ "$(description far)" = "$before" ]
answer 'y\n' add "'$(uri_of far)'"
wait_in_sync 120
stop_servers "$mirror_pid"
stop_named far

#-----------------------------------------------------------------------
# A copy of the log whose directory is gone is missing, until it is back or can be made

fresh
mkdir p q
logs=(log=p/log log=q/log)
refused_mirror "'r/log'.*cannot be created" a.img b.img log=p/log log=r/log init=clean degraded=yes
start_mirror a.img b.img "${logs[@]}" init=clean
stop_server
for remedy in 'mv gone q' 'mkdir q'; do
  mv q gone
  refused_mirror "'q/log'.*cannot be created.*degraded=yes" a.img b.img "${logs[@]}"
  start_mirror a.img b.img "${logs[@]}" degraded=yes
  logged "'q/log'.*cannot be created"
  if dmioctl status --check; then die "a copy is missing"; fi
  $remedy
  wait_for dmioctl status --check
  dmioctl log list | grep 'q/log  *in use'
  stop_server
done
start_mirror a.img b.img "${logs[@]}"
stop_server

#-----------------------------------------------------------------------
# A copy of the log in the free blocks of a file system

fresh
fill ext4
place=x.img,sector=12288,count=2048
cmp -i 6M:0 -n 1M x.img /dev/zero
start_mirror a.img b.img init=clean
if answer 'n\n' log add $place; then die "it has not asked"; fi
grep "with a file system (ext4, label 'precious'" screen
same x.img x.saved
dmioctl log add $place 2> said
grep "overwriting .* with a file system (ext4" said
stop_server
fresh
fill ext4
start_mirror a.img b.img log=$place init=clean
logged "overwriting .* with a file system \(ext4"
stop_server

# Behind a region, the file system at the start of the device is the volume's.
fresh
make_regions 12M disk.img
mkfs.ext4 -q disk.img 4M
start_mirror disk.img,count=8192 log=disk.img,sector=8192,count=8192 init=clean
answer '' log add disk.img,sector=16384
not_logged overwriting
stop_server

#-----------------------------------------------------------------------
# The names of sidecars are taken, also before the files are made

fresh
ln -s . here
for name in b.img.dmsum here/b.img.dmscrub b.img.dmterm log.dmsum; do
  refused_mirror "$name'.* sidecar" a.img b.img log=log log=$name init=clean
done
start_mirror a.img b.img init=clean
for name in b.img.dmsum here/b.img.dmscrub b.img.dmterm; do
  refuses "$name'.* sidecar of " log add --overwrite $name
  [ ! -e $name ]
done
dmioctl log add free.dmsum
refuses "free.dmsum'.* sidecar of " log add free.dmlog
stop_server

# A log that has such a name already opens.
fresh
start_mirror a.img b.img log=log init=clean
stop_server
mv log b.img.dmscrub
start_mirror a.img b.img log=b.img.dmscrub
stop_server
