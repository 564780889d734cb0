# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
# shellcheck shell=bash disable=SC2154
#
# More steps of reboots-guest.sh.  The mirror plain has ext4, which fstab names by its UUID.  The mirror stack has LUKS,
# LVM and ext4, and a second logical volume that is mounted by hand.  A service writes to all, also while it stops.

places=(/plain /stack /by-hand)

# It has no file open most of the time.  The root file system has what it has written last, and each failure.
add_writer ()
{
  cat > /root/writer <<'SCRIPT'
trap 'stops=yes' TERM
put ()
{
  for place in /plain /stack /by-hand; do
    { mountpoint -q $place && echo "$1" >> $place/lines; } || echo "$1 $place" >> /root/failures
  done
  echo "$1" >> /root/lines
}
until [ -n "$stops" ]; do
  put "$(date +%s%N)"
  sync /plain/lines /stack/lines || echo sync >> /root/failures
  sleep 0.5
done
for word in one two three last; do
  sleep 2
  put $word
done
SCRIPT
  # That unit of LVM unmounts all idle logical volumes as soon as a shutdown begins, on any disk.
  cat > /etc/systemd/system/writer.service <<'UNIT'
[Unit]
After=blk-availability.service
[Service]
ExecStart=/bin/bash /root/writer
KillMode=mixed
UNIT
}

start_writer ()
{
  mount /dev/vg/by-hand /by-hand
  systemctl start writer
}

has_no_errors ()
{
  [ ! -e /root/failures ] || { cat /root/failures; return 1; }
  journalctl -b "$1" -o cat > /run/journal
  ! grep -Ei 'ordering cycle|I/O error|recovering journal|recovery complete|blocked for more|by force|oom-kill' /run/journal ||
    return 1
  ! grep -Ei '(dmio|plain|stack|by.*hand|writer).*(timed out|killing|failed with)' /run/journal | grep -v cryptsetup ||
    return 1
}

has_all_lines ()
{
  local place
  mount /dev/vg/by-hand /by-hand
  [ "$(tail -n 1 /root/lines)" = last ]
  for place in "${places[@]}"; do
    cmp /root/lines "$place/lines"
  done
  umount /by-hand
  has_no_errors -1
  grep -c '^Stopped dmio-attach@' /run/journal | grep -x 2
  has_no_errors 0
}

pids ()
{
  systemctl show -p ActiveState,MainPID dmio-leg dmio{,-attach}@{plain,stack}
}

step_stack_upgrade ()
{
  local before

  rm -f /var/lib/man-db/auto-update
  timeout 300 dpkg --install /old-packages/*.deb
  udevadm settle
  ctl keygen
  systemctl enable --now dmio-leg
  ctl create plain "$(disk one)" "$(disk two)"
  ctl create stack "$(disk three)" "$(disk four)"
  ctl attach plain
  ctl attach stack
  mkfs.ext4 -q -E lazy_itable_init=0 -i 1048576 /dev/dmio/plain
  (umask 077; head -c 32 /dev/urandom > /root/key)
  cryptsetup -q luksFormat --pbkdf pbkdf2 --pbkdf-force-iterations 1000 /dev/dmio/stack /root/key
  cryptsetup open --key-file /root/key /dev/dmio/stack secret
  vgcreate vg /dev/mapper/secret
  for volume in data by-hand; do
    lvcreate -L 32M -n $volume vg
    mkfs.ext4 -q /dev/vg/$volume
  done
  echo "secret UUID=$(cryptsetup luksUUID /dev/dmio/stack) /root/key luks" > /etc/crypttab
  printf '%s ext4 defaults 0 2\n' "UUID=$(blkid -p -s UUID -o value /dev/dmio/plain) /plain" '/dev/vg/data /stack' > /etc/fstab
  mkdir "${places[@]}"
  mount /dev/dmio/plain /plain
  mount /stack
  add_writer
  start_writer
  wait_for test -s /root/lines

  before=$(pids)
  timeout 300 dpkg --install /packages/{nbdkit-plugin-dmio,dmioctl}_*.deb
  [ "$(pids)" = "$before" ]
  refused 'Operation refused' systemctl restart dmio-attach@plain
  ctl status

  # The old devices go on with the new servers.
  systemctl restart dmio@plain dmio@stack
  before=$(wc -l < /root/lines)
  wait_for sh -c "[ \$(wc -l < /root/lines) -gt $(( before + 2 )) ]"
  has_no_errors 0
}

# Four times as much as there is memory, through the page cache.
outlives_memory_pressure ()
{
  local mib=$(( $(sed -n 's/^MemTotal: *\([0-9]*\).*/\1/p' /proc/meminfo) * 4 / 1024 + 1 )) before
  wait_for systemctl is-active dmio-leg     # the boot may not have ended
  before=$(pids)
  yes | dd of=/plain/large bs=1M count=$mib iflag=fullblock conv=fsync || [ "${PIPESTATUS[1]}" -eq 0 ]
  [ "$(tail -c 2 /plain/large)" = y ]
  [ "$(stat -c %s /plain/large)" -eq $(( mib << 20 )) ]
  rm /plain/large
  [ "$(pids)" = "$before" ]
  has_no_errors 0
}

step_stack_reboot ()
{
  local round
  round=$(sed 's/.*dmio\.round=\([0-9]*\).*/\1/' /proc/cmdline)
  has_all_lines
  [[ $(realpath /dev/dmio/plain) == /dev/$( (( round % 2 )) && echo nbd || echo loop)* ]]
  [ "$round" -ne 1 ] || systemctl mask blk-availability   # from the next boot on, dmio-release takes LVM down
  start_writer
  [ "$round" -gt 2 ] || outlives_memory_pressure
  sleep 1
}

is_flusher ()
{
  local fields
  read -r -a fields < "/proc/$(systemctl show -P MainPID "$1")/stat"
  (( fields[8] & 0x80000 ))     # PF_MEMALLOC_NOIO
}

# What only the kernel's client and systemd show.
step_stack_kernel ()
{
  local writer

  has_all_lines
  is_flusher dmio@plain
  wait_for systemctl is-active dmio-leg
  is_flusher dmio-leg
  ctl status --check
  runuser -u nobody dmioctl list | grep '^plain .* ok'

  refused 'sandbox' ctl -m plain add --create /usr/local/c.img
  refused 'sandbox' ctl create under-usr --size 8M /usr/local/a.img /usr/local/b.img
  ctl create small --owner nobody --size 32M /srv/a.img /srv/b.img
  ctl stop small
  ctl start small
  runuser -u nobody -- nbdinfo --size "$(ctl uri small)"

  ctl attach small
  mkfs.ext4 -q /dev/dmio/small
  mount /dev/dmio/small /mnt
  truncate -s 64M /srv/[ab].img
  ctl grow small
  resize2fs /dev/dmio/small
  dd if=/dev/urandom of=/mnt/file bs=1M count=40 conv=fsync
  dd if=/dev/zero of=/mnt/swap bs=1M count=4
  mkswap /mnt/swap
  swapon /mnt/swap
  ! ctl status small --check > /run/health || return 1
  grep 'holds swap' /run/health
  swapoff /mnt/swap

  # Its server does not return.
  systemctl kill --kill-whom=main --signal=STOP dmio@small
  dd if=/dev/zero of=/mnt/waits bs=4k count=1 conv=fsync &
  writer=$!
  sleep 2
  ctl detach --force small
  ! wait $writer || return 1
  timeout 60 umount /mnt
  systemctl kill --kill-whom=main --signal=CONT dmio@small

  # Another server has the volume, while a request waits (D1).
  ctl attach small
  mount /dev/dmio/small /mnt
  systemctl stop dmio@small.{socket,service}
  dd if=/dev/zero of=/mnt/waits bs=4k count=1 conv=fsync &
  writer=$!
  head -c 512 /dev/zero > /run/data
  # shellcheck disable=SC2016
  nbdkit -U - dmio config=/etc/dmio/small.conf --run 'nbdcopy /run/data "$uri"'
  rm -f /var/mail/*
  ctl start small
  ! wait $writer || return 1
  wait_for grep -r 'another server has had' /var/mail
  refused 'still in use' ctl attach small
  timeout 60 umount /mnt
  ctl attach small
  ctl status small --check
  sleep 5
  [ "$(grep -r '^Subject: .*device-failed' /var/mail | wc -l)" -eq 1 ]
}
