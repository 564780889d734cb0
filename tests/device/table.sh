# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
# shellcheck shell=bash disable=SC2154
#
# What a block device does (D3).  Each row runs on a plain loop device, as the control, and on an
# attached mirror.  A row has the device in $dev, and a file with its bytes in $backing.
#
# This file, ends.sh and loads.sh are sourced by test-fuse.sh, and in a virtual machine by guest.sh.

has_udev ()
{
  [ -S /run/udev/control ]
}

# udev opens a device after each change.  udevadm 252 sometimes loses its connection.
settle ()
{
  ! has_udev || wait_for udevadm settle
}

fails ()
{
  ! "$@"
}

# soon COMMAND...: whoever looks at all disks may have the last close.  This is far less than the
# 30 s after which the kernel writes back anyway.
soon ()
{
  local i
  for (( i = 0; i < 20; i++ )); do
    ! "$@" || return 0
    sleep 0.1
  done
  false
}

# fill DEVICE [OPERAND...]: new bytes in its first MiB, and in the file "bytes".
fill ()
{
  head -c 1048576 /dev/urandom > bytes
  dd if=bytes "of=$1" bs=1M conv=notrunc status=none "${@:2}"
}

# has FILE DEVICE [MIB]: the first MiB of that file is there.
has ()
{
  cmp -n 1048576 "$1" "$2" 0 $(( ${3:-0} << 20 ))
}

# write_table SECTORS: one partition, from the second MiB on.  The kernel is not told.
write_table ()
{
  { head -c 446 /dev/zero
    printf '\0\0\0\0\203\0\0\0\0\10\0\0\0%b\0\0' "\\x$(printf %x $(( $1 >> 8 )))"
    head -c 48 /dev/zero
    printf '\125\252'; } > sector
  dd if=sector "of=$dev" conv=fsync status=none
  settle
}

# A kernel need not know any kind of partition table.
reads_partitions ()
{
  grep -q ' msdos_partition$' /proc/kallsyms
}

add_partition ()
{
  write_table 16384
  [ -b "${dev}p1" ] || partx --add "$dev"
  settle
}

mount_new ()
{
  mkfs.ext4 -q -F -b 4096 -L "table-$$" "$1"
  settle
  mount -t ext4 "$1" mnt
}

#-----------------------------------------------------------------------
# The rows

row_last_close_writes_back ()
{
  fill "$dev"
  soon has bytes "$backing"
}

row_last_close_drops_the_cache ()
{
  add_partition
  fill "${dev}p1" oflag=direct
  settle
  soon has bytes "$dev" 1
  fill "${dev}p1" oflag=direct
  settle
  soon has bytes "$dev" 1
}

row_last_close_of_a_partition_writes_back ()
{
  add_partition
  fill "${dev}p1"
  soon has bytes "$backing" 1
}

row_fsync_writes_back_an_open_device ()
{
  exec 7< "$dev"
  fill "$dev" conv=fsync
  has bytes "$backing"
}

row_direct_write_replaces_cached_bytes ()
{
  exec 7< "$dev"
  fill "$dev" conv=fsync
  fill "$dev" oflag=direct
  has bytes "$dev"
}

row_has_a_write_cache_to_flush ()
{
  grep -x 'write back' "/sys/block/${dev##*/}/queue/write_cache"
}

row_partitions_are_read_again ()
{
  reads_partitions || return 77
  add_partition
  write_table 8192
  soon blockdev --rereadpt "$dev"
  [ "$(blockdev --getsz "${dev}p1")" -eq 8192 ]
}

row_partitions_are_there_from_the_start ()
{
  reads_partitions || return 77
  add_partition
  "${kind}_end"
  settle
  soon [ ! -e "/sys/class/block/${dev##*/}p1" ]
  "${kind}_begin"
  [ -b "${dev}p1" ]
}

row_mounted_partition_is_kept ()
{
  add_partition
  mount_new "${dev}p1"
  fails blockdev --rereadpt "$dev"
  fails partx --delete "$dev"
  fails device-user claim "$dev" true
}

row_exclusive_open_excludes_only_its_like ()
{
  soon device-user claim "$dev" blockdev --getsz "$dev"
  fails device-user claim "$dev" device-user claim "$dev" true
  mount_new "$dev"
  fails device-user claim "$dev" true
}

row_discard_frees_room ()
{
  fill "$dev" conv=fsync
  before=$(stat -c %b "$backing")
  blkdiscard --force --length 4M "$dev"
  has /dev/zero "$dev"
  [ "$(stat -c %b "$backing")" -lt "$before" ]
}

row_write_zeroes_keeps_to_its_range ()
{
  fill "$dev" conv=fsync
  blkdiscard --force --zeroout --offset 512 --length 8192 "$dev"
  dd if=/dev/zero of=bytes seek=1 count=16 conv=notrunc status=none
  has bytes "$dev"
  has bytes "$backing"
}

row_punched_hole_reads_as_zeroes ()
{
  fill "$dev" conv=fsync
  fallocate --punch-hole --length 1M "$dev"
  has /dev/zero "$dev"
}

row_ends_at_its_size ()
{
  [ "$(blockdev --getsize64 --getss "$dev" | xargs)" = "$(( 32 << 20 )) 512" ]
  fill "$dev" seek=31 oflag=direct
  has bytes "$backing" 31
  fails fill "$dev" seek=32 2> error
  grep 'No space left' error
  [ "$(dd "if=$dev" bs=1M skip=31 status=none | wc -c)" -eq 1048576 ]
}

row_grows_while_mounted_with_an_event ()
{
  add_partition
  mount_new "${dev}p1"
  "${kind}_grow" 48M > seen
  grep "^change@.*/${dev##*/}\$" seen
  [ "$(blockdev --getsize64 "$dev")" -eq $(( 48 << 20 )) ]
  fill "$dev" seek=47 oflag=direct
  has bytes "$backing" 47
  fill mnt/file conv=fsync
}

row_can_be_set_read_only ()
{
  blockdev --setro "$dev"
  refused=$(fill "$dev" || echo yes)
  blockdev --setrw "$dev"
  [ "$refused" = yes ]
  fill "$dev"
}

row_read_only_medium_refuses_writes ()
{
  fill "$dev" conv=fsync
  cp bytes kept
  "${kind}_end"
  "${kind}_begin" read-only
  [ "$(blockdev --getro "$dev")" -eq 1 ]
  fails fill "$dev" conv=fsync
  fails blkdiscard --force "$dev"
  has kept "$dev"
  "${kind}_end"
  "${kind}_begin"
}

row_partitions_have_events ()
{
  add_partition
  soon device-user events partx --delete "$dev" > seen
  grep "^remove@.*/${dev##*/}p1\$" seen
  device-user events partx --add "$dev" | grep "^add@.*/${dev##*/}p1\$"
}

row_udev_sees_a_new_file_system ()
{
  has_udev || return 77
  mount_new "$dev"
  wait_for [ "/dev/disk/by-label/table-$$" -ef "$dev" ]
}

row_udev_sees_a_new_partition_table ()
{
  has_udev || return 77
  write_table 16384
  wait_for [ -b "${dev}p1" ]
}

row_freeze_leaves_a_clean_file_system ()
{
  mount_new "$dev"
  fill mnt/file
  fsfreeze --freeze mnt
  cp "$backing" frozen || true
  fsfreeze --unfreeze mnt
  e2fsck -f -n frozen
  debugfs -R 'cat file' frozen | cmp - bytes
}

row_signals_do_no_harm ()
{
  rm -f note
  device-user write "$dev" note 6
}

#-----------------------------------------------------------------------
# The two kinds of device.  A row may get a new one, so the file "device" names it.

control_begin ()
{
  dev=$(losetup --find --show --partscan ${1:+--read-only} "$backing" | tee device)
}

control_end ()
{
  losetup --detach "$dev"
  : > device
}

control_grow ()
{
  truncate -s "$1" "$backing"
  device-user events losetup --set-capacity "$dev"
}

mirror_begin ()
{
  local conf=${DMIO_ROOT:-}/etc/dmio/table.conf

  if [ $# -gt 0 ] || grep -q ^readonly= "$conf"; then
    dmioctl stop table
    sed -i /^readonly=/d "$conf"
    [ $# -eq 0 ] || echo readonly=yes >> "$conf"
  fi
  dev=$(realpath "$(dmioctl attach table)" | tee device)
}

mirror_end ()
{
  settle
  dmioctl detach table
}

mirror_grow ()
{
  device-user events "${no_aslr[@]}" "$DMIOCTL" grow table --size "$1"
}

#-----------------------------------------------------------------------
# The table

# Why the attached device does not do what this row says.
known_difference ()
{
  case $1:$dev:$(uname -r) in
    punched_hole_reads_as_zeroes:/dev/nbd*:6.1.*)
      echo "before Linux 6.12, the NBD driver cannot write zeroes without sending them" ;;
  esac
}

run_rows ()
{
  local row

  "${kind}_begin"
  for row in "${rows[@]}"; do
    settle
    set +e
    (set -e -x; "row_$row") > "$kind-$row.text" 2>&1
    case $? in 0) results[$kind$row]=yes ;; 77) results[$kind$row]=- ;; *) results[$kind$row]=no ;; esac
    set -e
    dev=$(< device)
    ! mountpoint -q mnt || umount mnt
    dd if=/dev/zero "of=$dev" bs=4096 count=1 conv=fsync status=none
    settle
    [ ! -b "${dev}p1" ] || soon partx --delete "$dev"
  done
  "${kind}_end"
}

run_table ()
{
  local - row reason rows wrong=0
  local -A results

  set +x
  mapfile -t rows < <(compgen -A function row_ | cut -c5-)
  truncate -s 32M legs/control
  kind=control backing=legs/control run_rows
  dmioctl create table --size 32M legs/table-a legs/table-b
  kind=mirror backing=legs/table-a run_rows
  dmioctl stop table
  cmp legs/table-[ab]

  printf 'TABLE: %-45s %-7s %s\n' "Linux $(uname -r)" control "${dev//[0-9]/}"
  for row in "${rows[@]}"; do
    reason=$(known_difference "$row")
    printf 'TABLE: %-45s %-7s %s\n' "${row//_/ }" "${results[control$row]}" "${results[mirror$row]}${reason:+: $reason}"
    case ${results[control$row]}:${results[mirror$row]}:$reason in
      yes:yes: | -:-: | yes:no:?*) ;;
      *) tail -n 8 {control,mirror}"-$row.text"; wrong=1 ;;
    esac
  done
  [ $wrong -eq 0 ]
}
