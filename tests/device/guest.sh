# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
# shellcheck shell=bash disable=SC2154
#
# What vm/test-device.sh runs in its virtual machine: guest.sh ROUNDS PART...

set -e -u -o pipefail
# shellcheck disable=SC2034
DMIOCTL=/bin/dmioctl no_aslr=()
rounds=$1

wait_for ()
{
  local - end=$(( SECONDS + 120 ))
  set +x
  until "$@"; do
    [ $SECONDS -lt $end ] || return
    sleep 0.1
  done
}

has_ended ()
{
  ! grep -qs '^State:.[^Z]' "/proc/$1/status"
}

has_scheduler ()
{
  grep -F "[$1]" /sys/block/nbd0/queue/scheduler
}

start_udev ()
{
  mkdir -p /etc/udev/rules.d
  cp /bin/*.rules /etc/udev/rules.d
  ln -s udevadm /bin/systemd-udevd
  systemd-udevd --daemon --resolve-names=never
  udevadm trigger --settle --subsystem-match=block
}

# The device has no scheduler without udev, nor with a rule that gives all disks one.
part_scheduler ()
{
  echo mq-deadline > /sys/block/nbd0/queue/scheduler
  dmioctl create first --size 8M legs/a legs/b
  dmioctl attach --foreground first &
  wait_for [ /dev/dmio/first -ef /dev/nbd0 ]
  if echo mq-deadline > /sys/block/nbd0/queue/scheduler; then false; fi
  has_scheduler none
  chmod u+w /sys/block/nbd0/queue/scheduler      # as with an earlier release
  echo mq-deadline > /sys/block/nbd0/queue/scheduler
  dmioctl attach first
  has_scheduler none
  blockdev --setro /dev/nbd0
  dmioctl detach first

  echo 'KERNEL=="nbd*", ENV{DEVTYPE}=="disk", ATTR{queue/scheduler}="mq-deadline"' > /bin/60-scheduler.rules
  start_udev
  has_scheduler mq-deadline
  dmioctl attach first
  udevadm trigger --settle /dev/nbd0
  has_scheduler none
  [ "$(blockdev --getro /dev/nbd0)" -eq 0 ]      # nor does it inherit that
  dmioctl detach first

  exec 8> /sys/block/nbd0/queue/scheduler        # as a rule that runs during the attach
  dmioctl attach first 8>&-
  echo mq-deadline >&8
  exec 8>&-
  udevadm trigger --settle /dev/nbd0
  has_scheduler none
  if echo mq-deadline > /sys/block/nbd0/queue/scheduler; then false; fi
  dmioctl stop first
}

# udev gives the link to the present device, and not to one that has failed.
part_link ()
{
  local old new

  old=$(realpath "$(dmioctl attach first)")
  exec 7< "$old"
  settle
  dmioctl detach --force --yes first 7<&-
  udevadm trigger --settle "$old"
  [ ! -L /dev/dmio/first ]
  new=$(realpath "$(dmioctl attach first 7<&-)")
  udevadm trigger --settle "$new"
  udevadm trigger --settle "$old"
  udevadm info --query=symlink "$new" | grep -w dmio/first
  [ /dev/dmio/first -ef "$new" ]
  exec 7<&-
  dmioctl stop first
}

# The next parts get a loop device on FUSE.
part_without_nbd ()
{
  settle
  rmmod nbd
}

# map NAME DEVICE MIB [DIRECTORY]: 4 MiB from there on, with a file system on that directory.
map ()
{
  dmsetup create --noudevsync "$1" --table "0 8192 linear $2 $(( $3 * 2048 ))"
  ln -sf "../$(dmsetup info --columns --noheadings -o blkdevname "$1")" "/dev/mapper/$1"
  [ $# -gt 3 ] || return 0
  mkdir "$4"
  mkfs.ext4 -q "/dev/mapper/$1"
  mount -t ext4 "/dev/mapper/$1" "$4"
}

# A backup has the caches of mapped devices, also beside one that was renamed or is suspended.
part_mapper ()
{
  dmioctl create mapped --size 8M legs/c legs/d
  dmioctl attach mapped
  map one /dev/dmio/mapped 0 renamed
  dmsetup rename --noudevsync one renamed
  map lower /dev/dmio/mapped 4
  map one /dev/mapper/lower 0 upper
  settle
  dmsetup suspend renamed
  echo 'cached on top' > upper/file
  dmioctl -m mapped backup saved
  grep -c 'cached on top' saved
  dmsetup suspend lower
  fails dmioctl -m mapped backup saved 2> error
  grep 'may lack writes.*suspended' error
  dmsetup resume --noudevsync lower renamed
  umount upper renamed
  settle
  dmsetup remove --noudevsync --retry one lower renamed
  dmioctl stop mapped
}

part_table ()
{
  run_table
}

part_ends ()
{
  run_ends
}

part_loads ()
{
  dmesg -c > /dev/null
  dmioctl create load /dev/vda /dev/vdb
  run_load load ext4 "$rounds"
  run_load load xfs "$rounds"
  dmioctl -m load scrub start --wait
  dmesg > messages
  fails grep -E 'I/O error|nbd.*repl' messages
}

# shellcheck source=device/table.sh
. /bin/table.sh
# shellcheck source=device/ends.sh
. /bin/ends.sh
# shellcheck source=device/loads.sh
. /bin/loads.sh

mkdir -p /run /usr/bin /var/tmp /tmp/legs /tmp/mnt
mount -t tmpfs run /run
ln -s /proc/self/fd /dev/fd
ln -s /applets/basename /usr/bin
ln -s /proc/self/mounts /etc/mtab
ln -s dash /bin/sh
cd /tmp
PS4='+ $SECONDS '
set -x
for part in "${@:2}"; do
  "part_$part"
done
