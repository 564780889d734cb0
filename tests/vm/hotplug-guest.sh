# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
# shellcheck shell=bash
#
# The step of reboots-guest.sh for hotplug.sh.  A mirror is made with the defaults on two disks, and a file system on it
# is written all the time.  Each disk is pulled and plugged in again ten times; every other time a stranger comes first,
# and may take its name.  No request fails, root gets one mail for each change, and the mirror becomes whole without a command.
# Other programs see that the disks are in use, and dmioctl copes with their partitions, which udev reads again whenever
# a disk is closed.

requests=0

# ask_host ACTION [DISK]
ask_host ()
{
  echo "GUEST: request $(( ++requests )) $*"
}

link_of ()
{
  echo "/dev/disk/by-id/scsi-0QEMU_QEMU_HARDDISK_$1"
}

node_of ()
{
  realpath -e "$(link_of "$1")"
}

plug ()
{
  ask_host plug "$1"
  wait_for test -e "$(link_of "$1")"
}

pull ()
{
  ask_host pull "$1"
  wait_for test ! -L "$(link_of "$1")"
}

subjects ()
{
  { grep -rhs '^Subject: mirror tank' /var/mail || :; } | sed 's/.*: //'
}

has_mails ()
{
  [ "$(subjects | wc -l)" -ge "$1" ]
}

# is_mailed EVENT: it is the only mail since the last call.
mails=0
is_mailed ()
{
  wait_for has_mails $(( ++mails ))
  [ "$(subjects | tail -n +$mails)" = "$1" ] || { grep -rh -A 6 ^Subject /var/mail | tail -n 60; return 1; }
}

# Sixteen files are rewritten in turn; each is first read back from the device.  It is one process, as the emulator is slow
# to start them.
keep_writing ()
{
  mkdir /run/expected
  # shellcheck disable=SC2016
  perl -MIO::Handle -e '
    my ($fadvise64, $dontneed, $n, @data) = (221, 4, 0);
    open my $random, "<", "/dev/urandom" or die;
    for (; !-e "/run/enough"; $n++) {
      my $i = $n % 16;
      open my $file, $n < 16 ? "+>" : "+<", "/data/$i" or die "open: $!";
      syscall ($fadvise64, fileno $file, 0, 0, $dontneed) == 0 or die "fadvise: $!";
      defined sysread $file, my $found, 65536 or die "read: $!";
      $found eq ($data[$i] // "") or die "file $i has other data";
      sysread $random, $data[$i], 65536;
      sysseek $file, 0, 0;
      syswrite ($file, $data[$i]) == 65536 && $file->sync or die "write: $!";
      open my $sign, ">", "/run/written" or die;
      select undef, undef, undef, 0.3;
    }
    for my $i (0 .. $#data) {
      open my $file, ">", "/run/expected/$i" or die;
      print $file $data[$i];
    }
    print "GUEST: saw $n files written\n"'
}

is_written ()
{
  rm -f /run/written
  wait_for rm /run/written
  wait_for rm /run/written
}

# pull_and_plug DISK ROUND
declare -i taken=0 renamed=0
pull_and_plug ()
{
  local before began

  before=$(node_of "$1")
  pull "$1"
  is_mailed leg-failed
  is_written
  ctl status | grep '1 of 2 legs in sync'
  wait_for sh -c "! ls -l /proc/$(server)/fd | grep -F $before"
  if (( $2 % 2 )); then
    plug stranger
    [ "$(node_of stranger)" != "$before" ] || taken+=1
  fi
  plug "$1"
  began=$SECONDS
  [ "$(node_of "$1")" = "$before" ] || renamed+=1
  ctl wait --timeout 240 2>&1 | cat
  echo "GUEST: saw $1 leave as $before, return as $(node_of "$1"), and in sync after $(( SECONDS - began )) s"
  is_mailed leg-in-sync
  is_written
  (( $2 % 2 == 0 )) || pull stranger
}

has_type ()
{
  [ "$(lsblk -dno FSTYPE "$1")" = "$2" ]
}

# is_seen_in_use MESSAGE: mkfs.xfs refuses both disks and their partitions with that.
is_seen_in_use ()
{
  local node

  udevadm settle
  for node in "$(link_of one)"{,-part1} "$(link_of two)"{,-part1}; do
    wait_for has_type "$node" dmio_member
    refused "$1" mkfs.xfs "$node"
  done
  lsblk -f /dev/sd? | sed 's/^/GUEST: saw /'
}

# A volume may show through on a disk of an earlier release, which it fills to the end.
hides_what_is_inside ()
{
  local uuid=6f1c0a52-7d3e-4b19-8c44-0e5a9d2b7f61 loop

  truncate -s 8M /run/inside
  mkfs.ext4 -q -U $uuid -L inside /run/inside
  loop=$(losetup --find --show /run/inside)
  wait_for test -e /dev/disk/by-uuid/$uuid
  udevadm settle                # udev makes the link before it watches for writes
  printf 'DMIO LEG' | dd of="$loop" conv=fsync status=none
  wait_for has_type "$loop" dmio_member
  udevadm settle
  blkid -p "$loop" | grep ext4
  [ ! -L /dev/disk/by-uuid/$uuid ]
  [ ! -L /dev/disk/by-label/inside ]
  losetup -d "$loop"
}

has_all_files ()
{
  mount -o ro /dev/dmio/tank /data
  diff -r -x lost+found /run/expected /data
  umount /data
}

# No command waits for udev here.
copes_with_partitions ()
{
  local _

  for _ in 1 2 3; do
    ctl start tank
    ctl status | grep '2 of 2 legs in sync'
    ctl stop tank
  done
  ctl examine "$(node_of one)" | grep 'in sync'
  wait_for test -e "$(link_of one)-part1"
  refused "is the partition" ctl examine "$(node_of one)1"
  refused "is the partition" ctl create other --overwrite "$(node_of one)1" "$(node_of two)1"
  ctl destroy tank
  ctl import "$(node_of two)"
  ctl attach tank
  has_all_files

  plug three
  ctl add "$(node_of three)"
  ctl wait --timeout 240
  ctl fail "$(node_of three)"
  wait_for has_type "$(link_of three)-part1" dmio_member
  refused "is the partition" ctl add --overwrite "$(node_of three)1"
  ctl add "$(node_of three)"
  ctl wait --timeout 240
  ctl destroy tank
  ctl create other --overwrite "$(node_of one)" "$(node_of two)"
  is_whole
  ctl destroy other
}

step_hotplug ()
{
  local rounds round writer disk

  rounds=$(sed 's/.*dmio\.rounds=\([0-9]*\).*/\1/' /proc/cmdline)
  hides_what_is_inside
  plug one
  plug two
  ctl create tank "$(node_of one)" "$(node_of two)"
  ctl attach tank
  mkfs.ext4 -q /dev/dmio/tank
  mkdir /data
  mount /dev/dmio/tank /data
  is_whole
  for disk in one two; do
    wait_for has_type "$(link_of $disk)" dmio_member
    refused 'busy' mkfs.xfs -f "$(link_of $disk)"
  done
  lsblk -f /dev/sd? | sed 's/^/GUEST: saw /'

  keep_writing &
  writer=$!
  for (( round = 1; round <= rounds; round++ )); do
    pull_and_plug one $round
    pull_and_plug two $round
  done
  touch /run/enough
  wait $writer
  echo "GUEST: saw $renamed returns under another name, $taken of them with a stranger under the old one"
  (( 2 * renamed >= rounds && 2 * taken >= rounds ))
  is_seen_in_use 'mkfs.xfs:'

  umount /data
  e2fsck -fn /dev/dmio/tank
  has_all_files
  ctl scrub start --wait | grep 'no difference'
  ! journalctl -k -b -o cat | grep -E 'error.*(nbd|EXT4)|(nbd|EXT4).*error' || return 1
  ctl events --since 0 --timeout 0 | cut -d'"' -f10 | sort | uniq -c | sed 's/^ */GUEST: saw events: /'
  subjects | sort | uniq -c | sed 's/^ */GUEST: saw mails: /'
  [ "$(subjects | wc -l)" -eq $(( 4 * rounds )) ]
  # A disk that has failed ten times in a day is rightly called unreliable.
  ctl -m tank metrics > /run/metrics
  grep '^dmio_health' /run/metrics | sed 's/^/GUEST: saw /'
  ! grep '^dmio_problem{' /run/metrics | grep -v 'cause="leg-unreliable"' || return 1

  ctl stop tank
  is_seen_in_use 'appears to contain a partition table'
  copes_with_partitions
  ask_host end
}
