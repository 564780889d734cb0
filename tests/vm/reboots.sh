# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
# shellcheck shell=bash
#
# The life of a mirror on two disks, which fstab mounts: the part of test-packages.sh that plugs disks into the
# virtual machine and boots it.  What happens there is in reboots-guest.sh.  Then that of a volume on leg servers, with
# machines-guest.sh and guests-guest.sh.

more_devices=()

# power_on STEP DISK...: with these disks in this order.
power_on ()
{
  local disk drives=(-drive "file=disk.img,format=raw,if=none,id=root,cache=unsafe" -device "virtio-blk-pci,drive=root")

  for disk in "${@:2}"; do
    drives+=(-drive "file=$disk.disk,format=raw,if=none,id=$disk,cache=unsafe"
             -device "virtio-blk-pci,drive=$disk,serial=$disk")
  done
  start_vm user,id=net,restrict=on "dmio.scenario=system dmio.step=$1 systemd.show_status=no ${more_parameters:-}" \
           -m "${memory:-512}" -smp "${cores:-2}" "${drives[@]}" "${more_devices[@]}"
}

boot ()
{
  power_on "$@"
  end_vm
}

# prepare_reboots SYSTEM: makes fresh.img of that directory, where the packages and a mail server are installed.
prepare_reboots ()
{
  local unit

  mkdir -p "$1/usr/lib/modules"
  # shellcheck disable=SC2154
  cp -r "$kernel_root/lib/modules/$version" "$1/usr/lib/modules"
  # shellcheck disable=SC2154
  cp "$srcdir"/vm/{reboots,machines,guests,hotplug,stack,database}-guest.sh "$1/root"
  # It also runs if the boot fails.
  cat > "$1/etc/systemd/system/reboots.service" <<'UNIT'
[Unit]
DefaultDependencies=no
After=basic.target local-fs.target
[Service]
ExecStart=/bin/bash /root/reboots-guest.sh
UNIT
  ln -sf ../reboots.service "$1/etc/systemd/system/multi-user.target.wants"
  # These would take the serial line, or only time.
  for unit in getty.target emergency.service e2scrub_reap.service ldconfig.service apt-daily{,-upgrade}.timer; do
    ln -sf /dev/null "$1/etc/systemd/system/$unit"
  done
  make_regions 2G disk.img
  bounded mkfs.ext4 -q -d "$1" disk.img
  mv disk.img fresh.img
}

run_two_reboots ()
{
  local cores=${cores:-1}         # see run_machines

  cp --sparse=always fresh.img disk.img
  make_regions 256M one.disk two.disk three.disk
  make_regions 320M backup.disk
  boot create one two
  boot use one two backup
  more_parameters=modprobe.blacklist=nbd boot swapped two one
}

run_reboots ()
{
  local cores=2

  run_two_reboots
  boot pulled two
  boot replace three two
  boot replacing two three
  boot replaced three two
  boot without_disks
  boot destroy three
}

run_machines ()
{
  local memory=1024 cores=1       # on a busy host two emulated cores wait for each other

  cp --sparse=always fresh.img disk.img
  power_on machines
  wait_vm serving
  wait_vm moved
  wait_vm upgraded
  wait_vm 'cut the power'
  kill_vm
  power_on machines_late
  wait_vm waiting
  end_vm
}

# With the kernel's client, and then with FUSE.
run_guests ()
{
  local memory=1024 cores=1 more_parameters

  for more_parameters in '' modprobe.blacklist=nbd; do
    cp --sparse=always fresh.img disk.img
    power_on guests
    wait_vm started
    wait_vm left
    wait_vm moved
    end_vm
    boot guests_later
  done
}
