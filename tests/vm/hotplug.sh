# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
# shellcheck shell=bash
#
# The part of test-packages.sh that pulls SCSI disks out of the running machine, and plugs them in, whenever
# hotplug-guest.sh asks for that.  The machine gets no warning.  Sourced after reboots.sh.
#
# DMIO_ROUNDS: how often each disk is pulled.

requires socat socat

# tell_qemu COMMAND: to its monitor.
tell_qemu ()
{
  bounded socat -t 60 - UNIX-CONNECT:monitor.sock <<< "$1" > monitor.text
  ! grep Error monitor.text || die "qemu refuses '$1'"
}

# Each disk returns at another address.
serve_requests ()
{
  local n action disk

  for (( n = 1; ; n++ )); do
    read -r _ _ _ action disk < <(wait_vm "request $n " | tr -d '\r') || die "the machine asks for no more"
    case $action in
      plug) tell_qemu "device_add scsi-hd,bus=scsi.0,scsi-id=$(( n % 250 )),drive=$disk,id=$disk,serial=$disk" ;;
      pull) tell_qemu "device_del $disk" ;;
      end) return ;;
    esac
  done
}

# shellcheck disable=SC2034  # for power_on
run_hotplug ()
{
  local cores=1 more_parameters=dmio.rounds=${DMIO_ROUNDS:-10} disk
  local more_devices=(-monitor "unix:monitor.sock,server=on,wait=off" -device "virtio-scsi-pci,id=scsi")

  cp --sparse=always fresh.img disk.img
  make_regions 320M {one,two,three}.disk        # mkfs.xfs takes nothing smaller
  random_file stranger.disk $(( 8 << 20 ))
  truncate -s 320M stranger.disk
  cp --sparse=always stranger.disk stranger.before
  for disk in one two three stranger; do
    more_devices+=(-blockdev "driver=file,node-name=$disk,filename=$disk.disk,cache.no-flush=on,discard=unmap")
  done
  power_on hotplug
  serve_requests
  end_vm
  grep '^GUEST: saw' guest.log
  same stranger.before stranger.disk
}
