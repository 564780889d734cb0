# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
# shellcheck shell=bash disable=SC2154  # the variables of functions.sh and nodes.sh
#
# Three machines, two hosts with libvirtd, and a guest that runs blocks.c, all as docs/guests.md says.
# Sourced after functions.sh and nodes.sh.

requires libvirtd libvirt-daemon
requires virsh libvirt-clients
[[ -w /dev/loop-control && -w /dev/fuse ]] || skip "it needs FUSE and loop devices"
own_patience=$patience
# shellcheck source=vm/functions.sh
. "$srcdir/vm/functions.sh"
patience=$own_patience

# shellcheck disable=SC2034
manual=$srcdir/../docs/guests.md
hosts=(left right)
number+=([left]=4 [right]=5)
# Loop devices are shared with the whole machine, so the volumes have names that no other test has.
volumes=("a${tmp##*.}" "b${tmp##*.}")

# A bridge would change its address when a host is switched off, and lines of the console would be lost.
ip link set bridge0 address 02:00:00:00:00:64

install_privately
printf '#!/bin/sh\nexit 1\n' | install /dev/stdin /usr/local/sbin/no-modprobe
mkdir -p /etc/libvirt
for node in "${nodes[@]}" "${hosts[@]}"; do
  echo "192.0.2.${number[$node]} $node" >> /etc/hosts
done
grep -q '^libvirt-qemu:' /etc/passwd || echo 'libvirt-qemu:x:64055:64055::/:/bin/false' >> /etc/passwd
grep -q '^libvirt-qemu:' /etc/group || echo 'libvirt-qemu:x:64055:' >> /etc/group

# A host that was switched off leaves its loop devices.
end_loops ()
{
  local device file
  losetup -nO NAME,BACK-FILE | while read -r device file; do
    [[ $file != *"${tmp##*.}.dmio-device"* ]] || losetup -d "$device"
  done
}
at_exit 'power_off_all; end_loops'

#-----------------------------------------------------------------------
# Machines and hosts

# The administrator's own hook.  It holds libvirt up while the file hold.HOST.OPERATION exists, and
# fails while fail.OPERATION does.
write_own_hook ()
{
  install -D /dev/stdin "$1" << END
#!/bin/sh
cat > /dev/null
hold=$tmp/hold.\$(hostname).\$2
[ ! -e "\$hold" ] || touch $tmp/held
while [ -e "\$hold" ]; do sleep 0.05; done
[ ! -e $tmp/fail.\$2 ]
END
}

configure_host ()
{
  mkdir -p "$1"/{etc,libvirt}
  cp key.psk "$1/etc"
  write_own_hook "$1/libvirt/hooks/qemu"
  install -D "$srcdir/../examples/systemd/libvirt-hook" "$1/libvirt/hooks/qemu.d/dmio"
  printf '%s\n' listen_tls=0 listen_tcp=1 'auth_tcp="none"' 'auth_unix_rw="none"' \
    "host_uuid=\"$(< /proc/sys/kernel/random/uuid)\"" > "$1/libvirt/libvirtd.conf"
  printf '%s\n' 'user="root"' 'group="root"' 'security_driver="none"' 'cgroup_controllers=[]' \
    'stdio_handler="file"' > "$1/libvirt/qemu.conf"
}

# Each host has its own /dev, since /dev/dmio is there.  It loads no module, and sees no cgroup.
boot_host ()
{
  # shellcheck disable=SC2016
  power_on "$1" sh -ec '
    mount --bind "$0/etc" /etc/dmio
    mount --bind "$0/libvirt" /etc/libvirt
    mount -t tmpfs tmpfs /var/cache
    mount -t tmpfs tmpfs /sys/fs/cgroup
    mount --bind /usr/local/sbin/no-modprobe "$(realpath "$(command -v modprobe)")"
    mkdir -p /run/dev /var/cache/libvirt
    mount -t tmpfs -o mode=755 tmpfs /run/dev
    cp -a /dev/null /dev/zero /dev/full /dev/random /dev/urandom /dev/fuse /dev/loop-control /run/dev
    for n in $(seq 0 255); do
      if [ -b /dev/loop$n ]; then cp -a /dev/loop$n /run/dev; fi
    done
    mkdir /run/dev/shm /run/dev/pts
    mount -t devpts -o newinstance devpts /run/dev/pts
    ln -s pts/ptmx /proc/self/fd /run/dev
    umount --lazy /dev
    mount --move /run/dev /dev
    libvirtd --listen &
    while :; do wait; sleep 60; done' "$1"
  wait_for virsh_on "$1" version > /dev/null 2>&1
}

# virsh_on HOST ARGUMENT...
virsh_on ()
{
  on "$1" virsh --quiet --connect qemu:///system "${@:2}"
}

# Loop devices have to exist before a host copies their nodes.
make_spare_loops ()
{
  "$python" - << 'END'
import contextlib, fcntl, os
LOOP_CTL_ADD = 0x4C80
control = os.open("/dev/loop-control", os.O_RDWR)
for number in range(64):
    with contextlib.suppress(FileExistsError):
        fcntl.ioctl(control, LOOP_CTL_ADD, number)
END
}

# begin_cluster SETTING: of the volumes.
begin_cluster ()
{
  local node volume
  dmioctl keygen key.psk
  make_spare_loops
  for node in "${nodes[@]}"; do
    power_on "$node" nbdkit -f --tls=require "--tls-psk=$tmp/key.psk" dmio-leg dir=/var/lib/dmio-leg
  done
  for node in "${hosts[@]}"; do
    configure_host "$node"
    boot_host "$node"
    wait_for follow Hosts 'dmioctl machine add' on "$node"
  done
  for volume in "${volumes[@]}"; do
    from_manual 'A guest' 'dmioctl (create|stop)' | sed "s/web/$volume/; s/--size [0-9]*G/--size 16M/" > create.sh
    on left sh -e "$tmp/create.sh"
    on left sh -ec "dmioctl start $volume; dmioctl -m $volume set $1; dmioctl stop $volume"
  done
  "$python" "$srcdir/guests/console.py" 192.0.2.100 4444 > console 2> console.log &
  at_exit "kill $!"
  build_vm "$builddir/guests/blocks"
}

#-----------------------------------------------------------------------
# The guest

# define NAME PATH...: on both hosts.  Its disks are as in the manual.
define ()
{
  local path letter=a node
  {
    echo "<domain type='qemu'><name>$1</name><uuid>$(< /proc/sys/kernel/random/uuid)</uuid>"
    echo "<memory unit='MiB'>160</memory><os><type machine='pc'>hvm</type><kernel>$kernel</kernel>"
    echo "<initrd>$tmp/initramfs.cpio.gz</initrd><cmdline>console=ttyS0 loglevel=1 mitigations=off"
    echo "nokaslr no_timer_check dmio.scenario=blocks</cmdline></os><features><acpi/></features><devices>"
    for path in "${@:2}"; do
      from_manual 'A guest' ' *<' | sed "s,/dev/dmio/web,$path,; s/vda/vd$letter/"
      letter=b
    done
    echo "<serial type='udp'><source mode='connect' host='192.0.2.100' service='4444'/></serial>"
    echo "<controller type='usb' model='none'/><memballoon model='none'/></devices></domain>"
  } > "$1.xml"
  for node in "${hosts[@]}"; do
    virsh_on "$node" define "$tmp/$1.xml"
  done
}

# last WORD: the number in the last such line of the present run.
last ()
{
  tac console | awk -v run="$run" -v word="$1" '$2 == run && $3 == word { print $4; exit }' || true
}

is_sound ()
{
  ! grep -E " wrong | $run error " console
}

has_flushed ()
{
  is_sound || die "the guest has met an error or a wrong block"
  [ "$(last flushed)" -ge "$1" ] 2> /dev/null
}

writes_on ()
{
  local before
  before=$(last flushed)
  wait_for has_flushed $(( ${before:-0} + 20 )) || die "the guest does not go on"
}

has_found_more ()
{
  ! grep ' wrong ' console || die "the guest has found a wrong block"
  [ "$(grep -c ' found ' console)" -gt "$1" ]
}

# start_guest HOST NAME: sets run.
start_guest ()
{
  local before
  before=$(grep -c ' found ' console || true)
  virsh_on "$1" start "$2"
  wait_for has_found_more "$before" || die "the guest does not start"
  run=$(grep ' found ' console | tail -n 1 | cut -d' ' -f2)
  writes_on
}

# restart_guest HOST NAME: likewise, and it has all that the last run has flushed.
restart_guest ()
{
  local former=$run flushed
  start_guest "$@"
  flushed=$(run=$former last flushed)
  [ "$(last found)" -ge "$flushed" ] || die "a flushed write is lost"
}

# migrate FROM TO NAME [OPTION...]
migrate ()
{
  # shellcheck disable=SC2016
  on "$1" sh -c 'echo $$ > /run/migrate.pid && exec "$@"' - \
    virsh --quiet --connect qemu:///system migrate --live "$3" "qemu+tcp://$2/system" "${@:4}"
}

# end_virsh HOST: the user no longer waits for the migration.
end_virsh ()
{
  # shellcheck disable=SC2016
  on "$1" sh -c 'kill "$(cat /run/migrate.pid)"'
}

# hold HOST OPERATION, await_hold, let_go
hold ()
{
  rm -f held
  touch "hold.$1.$2"
}

await_hold ()
{
  wait_for test -e held
}

let_go ()
{
  rm -f hold.*
}

is_copying ()
{
  virsh_on "$1" domjobinfo "$2" | grep -E '^Memory processed: +[1-9]'
}

# has_nothing HOST: no server, and no device.
has_nothing ()
{
  on "$1" sh -c '! ls /dev/dmio/* 2> /dev/null && ! grep -sxE "nbdkit|.*dmioctl" /proc/[0-9]*/comm | grep .'
}

other_than ()
{
  if [ "$1" = left ]; then echo right; else echo left; fi
}
