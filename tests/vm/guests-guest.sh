# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
# shellcheck shell=bash disable=SC2154  # the variables of machines-guest.sh
#
# More steps of reboots-guest.sh: the package's hook for libvirt attaches the disk of a guest, under systemd and udev.
# The guest moves to a host without systemd, and back.  dd stands for qemu.

# hook OPERATION
hook ()
{
  timeout 300 /etc/libvirt/hooks/qemu.d/dmio web "$1" begin - << 'END'
<domain><devices><disk><driver cache='none'/><source dev='/dev/dmio/vol'/></disk></devices></domain>
END
}

# there ARGUMENT...: dmioctl on the other host.
there ()
{
  DMIO_ROOT=/run/there timeout 300 unshare --uts sh -c 'hostname there; exec dmioctl "$@"' - "$@"
}

# guest_writes DEVICE
guest_writes ()
{
  head -c 4096 /dev/urandom > /root/written
  timeout 300 dd if=/root/written "of=$1" bs=4096 seek=3000 oflag=direct conv=fsync,notrunc status=none
}

guest_reads ()
{
  timeout 300 dd "if=$1" bs=4096 skip=3000 count=1 iflag=direct status=none | cmp - /root/written
}

# The volume has a file system, so udev would link it if it read the device.
is_left_unread ()
{
  udevadm trigger --subsystem-match=block
  udevadm settle
  [ ! -e /dev/disk/by-label/inside ]
}

has_no_guest_units ()
{
  [ -z "$(systemctl list-units --no-legend --state=active,failed 'dmio@vol.*' 'dmio-attach*.service' 'dmio-monitor@*')" ]
}

moves_away ()
{
  there attach --incoming vol
  guest_writes /dev/dmio/vol
  guest_reads /run/there/dev/dmio/vol
  guest_writes /run/there/dev/dmio/vol
  hook release
  [ ! -e /dev/dmio/vol ]
  wait_for has_no_guest_units
}

# The server goes to and fro until the first write here.
moves_here ()
{
  local term
  term=$(there -m vol status --json | grep '"term"')
  hook migrate
  hook prepare
  is_left_unread
  timeout 300 dd if=/dev/dmio/vol of=/dev/null bs=512 count=1 iflag=direct
  [ "$(there -m vol status --json | grep '"term"')" = "$term" ]
  for _ in 1 2 3; do
    guest_reads /dev/dmio/vol
    guest_writes /run/there/dev/dmio/vol
  done
  guest_writes /dev/dmio/vol
  there stop vol
  guest_reads /dev/dmio/vol
  ctl list | grep "on $(hostname)"
}

step_guests ()
{
  ctl keygen
  add_machine south 10810
  add_machine west 10811
  systemctl enable --now dmio-leg south west
  mkfs.ext4 -q -L inside /root/image 16M
  ctl create vol --from /root/image "${addresses[@]}"
  ctl -m vol set timeout=60     # one emulated machine does the work of five
  ctl -m vol set dead-after=600
  ctl stop vol
  mkdir -p /run/there/etc/dmio
  cp /etc/dmio/key.psk /run/there/etc/dmio
  there machine add "${addresses[@]}"

  hook prepare
  [[ $(realpath /dev/dmio/vol) == /dev/$(grep -q blacklist=nbd /proc/cmdline && echo loop || echo nbd)* ]]
  is_left_unread
  guest_writes /dev/dmio/vol
  refused 'in use by a guest' there attach --guest vol
  echo "GUEST: started"
  moves_away
  echo "GUEST: left"
  refused 'in use by a guest on host there' hook prepare
  hook release
  moves_here
  ! grep -rh . /var/mail || return 1
  echo "GUEST: moved"

  systemctl kill --kill-whom=main --signal=KILL dmio@vol
  guest_reads /dev/dmio/vol
  wait_for ctl status --check
  [ -z "$(systemctl list-units --no-legend --state=failed 'dmio*')" ]
  ctl -m vol set dead-after=30
}

# G5.  The host was shut down without the hook, so the guest starts when its last server counts as dead.
step_guests_later ()
{
  wait_for systemctl is-active multi-user.target
  has_no_guest_units
  wait_for eval "ctl list | grep 'vol .* yes'"
  hook prepare
  guest_reads /dev/dmio/vol
  hook release
  wait_for has_no_guest_units
}
