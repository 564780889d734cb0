# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
# shellcheck shell=bash disable=SC2154,SC2034  # the variables of the files below
#
# Machines that can lose power.  Each has a number, a network namespace on the bridge of "hub", a
# disk with ext4, a leg server, and a root for dmioctl.  Sourced after own-mounts.sh, named.sh and
# leg-servers.sh.

# shellcheck source=lib/remotes.sh
. "$srcdir/lib/remotes.sh"
requires_namespaces
requires mkfs.ext4 e2fsprogs

# A directory with key.psk, of which each new disk gets a copy.  Without one there is no TLS.
keys=''
# By the number of a machine, where they are not 512M and none.
disk_sizes=() zones=()

at ()
{
  echo "nbd${keys:+s}://10.2.0.$1"
}

socket_of ()
{
  echo "$tmp/host$1/run/dmio/vol.sock"
}

# on MACHINE: dmioctl runs there from now on.  It can also be the hub.
on ()
{
  DMIO_ROOT=$tmp/host$1
  make_root
  inside "$1"
  runner=("${inside[@]}" "--uts=/proc/${namespace_pid[$1]}/ns/uts")
}

# new_host NAME
new_host ()
{
  setpriv --pdeathsig KILL unshare -n -u sleep infinity < /dev/null &
  namespace_pid[$1]=$!
  wait_for has_own_network "${namespace_pid[$1]}"
  in_namespace "$1" ip link set lo up
  nsenter "--uts=/proc/${namespace_pid[$1]}/ns/uts" hostname "host$1"
}

new_disk ()
{
  make_regions "${disk_sizes[$1]:-512M}" "$1.disk"
  mkfs.ext4 -q -b 4096 -J size=4 -E lazy_itable_init=0,lazy_journal_init=1 ${keys:+-d "$keys"} "$1.disk"
}

keep_image ()
{
  fsfreeze -f "$1"
  cp --sparse=always "$1.disk" "$1.old"
  fsfreeze -u "$1"
}

start_leg_server ()
{
  local inside launcher access=(trusted-network=yes)
  [ -z "$keys" ] || access=(--tls=require "--tls-psk=$tmp/$1/key.psk" "key-file=$1/key.psk")
  inside "$1"
  launcher=("${inside[@]}")
  launch_named "$1" -i "10.2.0.$1" "$leg_plugin" "dir=$1/legs" "${access[@]}" ${zones[$1]:+"zone=${zones[$1]}"}
  await_named "$1" || die "the leg server of machine $1 does not start"
}

boot ()
{
  mount -o loop "$1.disk" "$1" || skip "this machine has no loop devices"
  mkdir -p "$1/legs"
  start_leg_server "$1"
  in_namespace "$1" ip link set eth0 up
  in_namespace hub ip neighbour flush dev bridge
}

# The file system drops what it has not written: FS_IOC_SHUTDOWN with NOLOGFLUSH.
lose_cache ()
{
  "$python" -c 'import fcntl, os, struct, sys
fcntl.ioctl(os.open(sys.argv[1], os.O_RDONLY), 0x8004587D, struct.pack("I", 2))' "$1"
  umount "$1"
}

# Nothing more is sent or written.
power_off ()
{
  local m pid
  for m; do
    in_namespace "$m" ip link set eth0 down
  done
  for m; do
    pid=$(cat "$tmp/host$m/run/dmio/vol/pid" 2> /dev/null) || pid=''
    # The file outlives its server, whose number may by now be that of another's thread.
    grep -sqzF "$tmp/host$m/" "/proc/$pid/cmdline" || pid=''
    [ -z "$pid" ] || ! kill -KILL "$pid" 2> /dev/null || wait_for has_ended "$pid"
    kill_named "$m" 2> /dev/null
    lose_cache "$m"
  done
}

# block A B, unblock A B: nothing gets from the first to the second.
block ()
{
  [ "$1" = "$2" ] ||
    in_namespace "$1" ip neighbour replace "10.2.0.$2" dev eth0 lladdr 02:00:00:00:00:99 nud permanent
}

unblock ()
{
  in_namespace "$1" ip neighbour flush to "10.2.0.$2" nud all
}

new_machine ()
{
  new_host "$1"
  in_namespace hub ip link add "to$1" type veth peer name eth0 netns "${namespace_pid[$1]}"
  in_namespace hub ip link set "to$1" master bridge up
  in_namespace "$1" ip address add "10.2.0.$1/24" dev eth0
  mkdir "$1"
  ln -s "host$1/var/lib/dmio/vol.messages" "host$1.log" # shown if the test fails
  thaw_at_exit "$tmp/$1"
  at_exit "umount -l $tmp/$1 2> /dev/null"
  new_disk "$1"
  boot "$1"
}

new_machines ()
{
  local m
  new_host hub
  in_namespace hub ip link add bridge address 02:00:00:00:00:01 type bridge
  in_namespace hub ip address add 10.2.0.100/24 dev bridge
  in_namespace hub ip link set bridge up
  for m; do
    new_machine "$m"
  done
}
