# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
# shellcheck shell=bash disable=SC2154  # the variables of functions.sh
#
# Three nodes on a bridge, and a qemu that stays connected to their volume.  Sourced after functions.sh, by a
# script that is the first process of its own namespaces: they have no route out, and all in them ends with it.

[ -n "${DMIO_OWN_NAMESPACES:-}" ] || skip "this needs root, and namespaces"
requires ip iproute2
requires jq jq
requires qemu-storage-daemon qemu-system-common
requires_python_nbd
DMIOCTL=$(realpath -m "${DMIOCTL:-$builddir/../plugin/dmioctl}")
[ -e "$DMIOCTL" ] || die "no dmioctl at $DMIOCTL, build it first"

manual=$srcdir/../docs/cluster-managers.md
# shellcheck disable=SC2034
nodes=(north south west)
declare -A number=([north]=1 [south]=2 [west]=3)
declare -A init                 # of each node, its first process

# Each node's /var/lib/dmio-leg is in memory: on one disk that others use, too, all legs would stall at once.
disks=/run/disks

mount -t tmpfs tmpfs /run
ip link set lo up
ip link add bridge0 type bridge
ip address add 192.0.2.100/24 dev bridge0
ip link set bridge0 up

# What the packages would install, seen only in these namespaces.
install_privately ()
{
  local directory
  for directory in /etc /usr; do
    mkdir -p /run/{upper,work}$directory
    mount -t overlay overlay $directory \
      -o lowerdir=$directory,upperdir=/run/upper$directory,workdir=/run/work$directory ||
      skip "this machine has no overlay file system"
  done
  ln -sf "$DMIO_PLUGIN" "${DMIO_PLUGIN%/*}/nbdkit-dmio-leg-plugin.so" \
    "$(nbdkit --dump-config | sed -n 's/^plugindir=//p')"
  rm -f /usr/sbin/dmioctl
  printf '#!/bin/sh\nexec "%s" "$@"\n' "$DMIOCTL" | install /dev/stdin /usr/sbin/dmioctl
  PATH=/usr/sbin:/usr/bin:/sbin:/bin
  unset DMIO_ROOT
  mkdir -p /etc/dmio
  echo "127.0.0.1 localhost" > /etc/hosts
}

# from_manual SECTION REGEXP: its lines that begin so, joined with their continuations, without a prompt.
from_manual ()
{
  sed -n "/^## $1/,/^## /p" "$manual" | sed -E ':a; /\\$/ { N; s/\\\n */ /; ba }; s/^[a-z]+[#$] //' |
    grep -E -- "^($2)" || die "the section $1 of the manual has no line with '$2'"
}

# follow SECTION REGEXP [COMMAND...]: runs those lines, by way of the command.  The volume is smaller than there.
follow ()
{
  local lines
  lines=$(from_manual "$1" "$2")
  "${@:3}" sh -ec "${lines//--size 100G/--size 16M}"
}

#-----------------------------------------------------------------------
# Nodes

has_begun ()
{
  [ -n "$(< "/proc/$1/task/$1/children")" ]
}

# power_on NODE COMMAND...: the command is its first process, and has no way to change the kernel's settings other
# than those of its network.
power_on ()
{
  local node=$1 n=${number[$1]}
  ip netns add "$node"
  ip link add "$node" type veth peer name eth0 address "02:00:00:00:00:0$n" netns "$node"
  ip -n "$node" address add "192.0.2.$n/24" dev eth0
  ip -n "$node" link set eth0 up
  ip -n "$node" link set lo up
  ip link set "$node" master bridge0 up
  mkdir -p "$node"/{lib/dmio-leg,log} "$disks/$node"
  # shellcheck disable=SC2016
  nsenter "--net=/run/netns/$node" unshare --mount --uts --ipc --pid --fork --kill-child --mount-proc sh -ec '
    hostname "$0"
    [ ! -e /proc/sysrq-trigger ] || mount --bind /dev/null /proc/sysrq-trigger
    mount --bind /proc/sys /proc/sys
    mount --bind /proc/sys/net /proc/sys/net
    mount -o remount,bind,ro /proc/sys
    mount --bind "$0/lib" /var/lib
    mount --bind "$0/log" /var/log
    mount --bind "/run/disks/$0" /var/lib/dmio-leg
    mount -t tmpfs tmpfs /run
    mount -t tmpfs tmpfs /dev/shm
    exec "$@"' "$@" < /dev/null >> "$node.log" 2>&1 &
  wait_for has_begun $!
  init[$node]=$(tr -d ' ' < "/proc/$!/task/$!/children")
  disown
}

unplug ()
{
  ip link set "$1" nomaster
}

plug ()
{
  ip link set "$1" master bridge0
}

# Nobody hears that its connections are closed.  Its files keep what was not flushed.
power_off ()
{
  unplug "$1"
  kill -KILL "${init[$1]}"
  wait_for has_ended "${init[$1]}"
  unset "init[$1]"
  ip link delete "$1"
  ip netns delete "$1"
}

power_off_all ()
{
  local node
  for node in "${!init[@]}"; do
    power_off "$node"
  done
}
at_exit power_off_all

# on NODE COMMAND...
on ()
{
  bounded nsenter --target "${init[$1]}" --all "${@:2}"
}

#-----------------------------------------------------------------------
# The client

# phase TEXT: what happens from now on.
phase ()
{
  echo "$1" > phase.new
  mv phase.new phase
}

# A command that runs a program on the client's host, if that is not beside the bridge.
client_launcher=()

# start_client ADDRESS KEYS SECTION: with the settings of the manual, and the sysctls of that section of it.  KEYS is a
# directory with keys.psk.
start_client ()
{
  local options
  options=$(from_manual Clients '-object |-blockdev ' | sed "s/^/-/; s/192\.0\.2\.10/$1/; s|/etc/qemu/dmio|$2|")
  follow "$3" 'sysctl ' "${client_launcher[@]}"
  # shellcheck disable=SC2086
  "${client_launcher[@]}" qemu-storage-daemon $options --nbd-server "addr.type=unix,addr.path=$tmp/qemu.sock" \
    --export type=nbd,id=disk,node-name=disk,writable=on --pidfile qemu.pid > qemu.log 2>&1 &
  qemu_pid=$!
  servers+=("$qemu_pid")
  wait_for eval "[ -s qemu.pid ] || has_ended $qemu_pid"
  phase "nothing happens"
  echo 0 > rounds
  start_in_background "$python" "$srcdir/failover/writer.py" "nbd+unix:///disk?socket=$tmp/qemu.sock"
  goes_on
}

has_done ()
{
  ! has_ended "$load_pid" || die "the client has ended"
  [ "$(< rounds)" -ge "$1" ]
}

goes_on ()
{
  wait_for has_done $(( $(< rounds) + 50 )) || die "the client does not go on"
}

end_client ()
{
  phase end
  wait_for has_ended "$load_pid" || die "the client does not end"
  end_load
  end_by_signal "$qemu_pid"
  echo "The longest pause of the client:"
  cat pauses
}
