# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
# shellcheck shell=bash
#
# What reboots.sh runs at each boot: the step that the kernel's command line names, and then an orderly reboot.  After
# the first step no file is edited.  As in init, "GUEST: success" is the last line for the host.

exec > /dev/ttyS0 2>&1
set -e -u -x -o pipefail

finish ()
{
  status=$?
  set +e +x
  if [ $status -eq 0 ]; then
    echo "GUEST: success"
    systemctl reboot
    return
  fi
  journalctl --no-pager -b -o short-monotonic | grep -Ei 'dmio[@:cf-]|nbd|/data|cycle' | tail -n 40
  dmesg | grep -E -m 3 -A 45 'soft lockup|blocked for more'
  timeout 20 dmioctl status
  echo "GUEST: FAILED with status $status"
  sync /
  sleep 1                       # let the serial line drain
  systemctl poweroff -f -f
}
trap finish EXIT

ctl ()
{
  timeout 300 dmioctl "$@"
}

# wait_for COMMAND...: until it succeeds.
wait_for ()
{
  local -
  set +x
  for _ in $(seq 240); do
    ! "$@" 2> /dev/null || return 0
    sleep 0.5
  done
  return 1
}

# refused MESSAGE COMMAND...
refused ()
{
  ! "${@:2}" 2> /run/refusal || return 1
  grep -F "$1" /run/refusal
}

# disk SERIAL: its name at this boot, as lsblk shows it.
disk ()
{
  realpath -e "/dev/disk/by-id/virtio-$1"
}

has_mail ()
{
  grep -r "^Subject: mirror tank on .*: $1" /var/mail
}

#-----------------------------------------------------------------------
# What holds at each boot

# The last shutdown took file system, device and server away in this order, and had to kill nothing.
has_ended_in_order ()
{
  journalctl -b -1 -o cat > /run/last
  ! grep -Ei 'ordering cycle|Failed unmounting|(dmio|data).*(timed out|killing|failed with)' /run/last || return 1
  grep -Eo '^(Unmounted data.mount|Stopped dmio-attach@tank.service|Stopping dmio@tank.service)' /run/last |
    tail -n 3 | cut -d' ' -f1 | paste -sd' ' | grep -x 'Unmounted Stopped Stopping'
}

# Each boot adds a file.
has_its_data ()
{
  [ "$(findmnt -n -o SOURCE /data)" = "$(realpath -e /dev/dmio/tank)" ]
  journalctl -b -o cat > /run/this
  ! grep -Ei 'ordering cycle|recovering journal|recovery complete|I/O error' /run/this || return 1
  if [ -e /root/sums ]; then
    has_ended_in_order
    sha256sum -c /root/sums
  fi
  head -c 2M /dev/urandom > "/data/$step"
  sha256sum "/data/$step" >> /root/sums
}

is_whole ()
{
  ctl wait --timeout 240
  ctl status --check
}

server ()
{
  systemctl show -P MainPID dmio@tank
}

# A file is written and read back all the time, while the server is restarted, and killed.
outlives_its_server ()
{
  local writer pid

  head -c 1M /dev/urandom > /run/data
  (set +x
   until [ -e /run/enough ]; do
     dd if=/run/data of=/data/load bs=64k oflag=direct conv=fsync status=none
     dd if=/data/load bs=64k iflag=direct status=none | cmp - /run/data
     touch /run/written
   done) &
  writer=$!
  for end in 'systemctl restart' 'systemctl kill --kill-whom=main --signal=KILL'; do
    wait_for rm /run/written
    pid=$(server)
    $end dmio@tank.service
    wait_for test ! -e "/proc/$pid"
    rm -f /run/written
    wait_for rm /run/written
  done
  touch /run/enough
  wait $writer
  ! journalctl -k -b -o cat | grep 'I/O error' || return 1
}

# The snapshot stays mounted until the shutdown.
has_file_in_snapshot ()
{
  mkdir -p /srv/points
  ctl snapshot create --dir /srv/points "tank@$step" \
      --exec "fsfreeze \$([ \$1 = freeze ] && echo -f || echo -u) /data"
  ctl attach "tank@$step"
  udevadm settle
  ! udevadm info "/dev/dmio/tank@$step" | grep by-uuid || return 1
  udevadm info /dev/dmio/tank | grep by-uuid
  mount -o ro,norecovery "/dev/dmio/tank@$step" /mnt
  cmp "/data/$step" "/mnt/$step"
}

# The rule leaves the snapshot with a name alone.
takes_scheduled_snapshots ()
{
  echo keep=1 > /etc/dmio/tank.snapshot
  systemctl start dmio-snapshot@tank.service
  systemctl start dmio-snapshot@tank.service
  [ "$(ctl --json snapshot list tank | grep -c '"name"')" -eq 2 ]
  rm /etc/dmio/tank.snapshot
}

# The backup disk does not pass for the file system of the volume.
makes_scheduled_backup ()
{
  echo "target=$(disk backup)" > /etc/dmio/tank.backup
  systemctl start dmio-backup@tank.service
  wait_for sh -c "udevadm info $(disk backup) | grep ID_FS_TYPE=dmio_backup"
  ! udevadm info "$(disk backup)" | grep by-uuid || return 1
  ctl backup verify "$(disk backup)"
  rm /etc/dmio/tank.backup
}

#-----------------------------------------------------------------------
# The steps

step_create ()
{
  udevadm settle
  ctl create tank "$(disk one)" "$(disk two)"
  ctl attach tank
  mkfs.ext4 -q /dev/dmio/tank
  echo '/dev/dmio/tank /data ext4 defaults 0 2' >> /etc/fstab
}

step_use ()
{
  has_its_data
  [[ $(realpath /dev/dmio/tank) == /dev/nbd* ]]
  is_whole
  refused 'is in use' ctl detach tank
  refused 'is in use' ctl stop tank
  refused 'needs its server' dpkg --remove nbdkit-plugin-dmio
  wait_for systemctl is-active dmio-scrub@tank.timer dmio-monitor@tank.service
  systemctl start dmio-scrub@tank.service
  wait_for sh -c 'dmioctl scrub status | grep "last scrub ended.*no difference"'
  ! has_mail '' || return 1
  suspend_under_load /data
  outlives_its_server
  has_file_in_snapshot
  takes_scheduled_snapshots
  makes_scheduled_backup
}

# The kernel has no NBD this time.
step_swapped ()
{
  has_its_data
  [[ $(realpath /dev/dmio/tank) == /dev/loop* ]]
  [ "$(disk two)" = /dev/vdb ]
  is_whole
  suspend_under_load /data
  outlives_its_server
  has_file_in_snapshot
  ! has_mail leg-failed || return 1
}

step_pulled ()
{
  has_its_data
  ! ctl status --check || return 1
  wait_for has_mail leg-failed
}

# The new disk has the name that the pulled one had at first.
step_replace ()
{
  has_its_data
  ctl rate 100K
  ctl replace 0 "$(disk three)"
  sleep 5
  ! ctl wait --timeout 0 || return 1
}

step_replacing ()
{
  has_its_data
  is_whole
}

# Then the last of the first disks is pulled, while it is in use.
step_replaced ()
{
  has_its_data
  is_whole
  ctl status | grep '2 of 2 legs in sync'
  rm /var/mail/*
  echo 1 > "/sys/block/$(basename "$(disk two)")/device/../remove"
  dd if=/dev/urandom of=/data/load bs=64k count=4 conv=fsync
  wait_for has_mail leg-failed
}

step_without_disks ()
{
  wait_for has_mail start-refused
  ! mountpoint /data || return 1
  [ "$(has_mail start-refused | wc -l)" -eq 1 ]
}

step_destroy ()
{
  sha256sum -c /root/sums
  umount /data
  ctl stop tank
  [ ! -e /dev/dmio/tank ]
  ctl start tank
  wait_for test -e /dev/dmio/tank
  ctl detach tank 2>&1 | tee /dev/ttyS0 | grep 'remove /dev/dmio/tank from /etc/fstab'
  [ ! -e /dev/dmio/tank ]
  ! systemctl is-enabled dmio-attach@tank || return 1
  ctl attach tank
  systemctl enable dmio-backup@tank.timer
  ctl destroy tank
  [ ! -e /dev/dmio/tank ]
  [ -z "$(find /etc/systemd/system /etc/dmio ! -type d -name '*tank*')" ]
}

# shellcheck source=vm/machines-guest.sh
. /root/machines-guest.sh
# shellcheck source=vm/guests-guest.sh
. /root/guests-guest.sh
# shellcheck source=vm/hotplug-guest.sh
. /root/hotplug-guest.sh
# shellcheck source=vm/stack-guest.sh
. /root/stack-guest.sh
# shellcheck source=vm/database-guest.sh
. /root/database-guest.sh

step=$(sed 's/.*dmio\.step=\([a-z_]*\).*/\1/' /proc/cmdline)
"step_$step"
