# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
# shellcheck shell=bash disable=SC2154,SC2034  # the variables of the files below
#
# The mirrors that 'dmioctl create' makes, for tests that change the release.  Sourced after
# functions.sh.  A setup is the directory $dir, with the mirror "vol" on members of one kind:
#
#   files     a and b
#   disks     a and b: loop devices, with nodes of their own, which keep their names
#   machines  a, b and c: leg servers with TLS
#   witness   the same, but c has no leg
#
# dmioctl, status and client are those of mirror.sh, and mean the server of the present host.

# shellcheck source=names/named.sh
. "$srcdir/names/named.sh"
# shellcheck source=lib/mirror.sh
. "$srcdir/lib/mirror.sh"
# shellcheck source=lib/leg-servers.sh
. "$srcdir/lib/leg-servers.sh"
# shellcheck source=lib/loops.sh
. "$srcdir/lib/loops.sh"

# named ARGUMENT...: dmioctl, without a socket.
named ()
{
  bounded "${with_nbdkit[@]}" "${no_aslr[@]}" "$DMIOCTL" "$@"
}

on_host ()
{
  DMIO_ROOT=$dir/$1
  control=$DMIO_ROOT/run/dmio/vol/control server_log=$DMIO_ROOT/var/lib/dmio/vol.messages
  uri="nbd+unix:///?socket=$DMIO_ROOT/run/dmio/vol.sock"
  ln -sf "$server_log" "$tmp/$1.log" # shown if the test fails
}

host_pid ()
{
  cat "$DMIO_ROOT/run/dmio/vol/pid"
}

crash_host ()
{
  local pid
  pid=$(host_pid)
  kill -KILL "$pid" 2> /dev/null || true   # a client may have done that
  wait_for eval "! grep -qs '^State:.[^Z]' /proc/$pid/task/*/status"
}

address_of ()
{
  echo "nbds+unix:///?socket=$dir/$1.sock"
}

# use_setup KIND: sets members, legs and specs.
use_setup ()
{
  kind=$1 members=(a b) legs=(a b)
  case $kind in
    files) specs=("$dir/a.img" "$dir/b.img") ;;
    disks) specs=("$dir/a" "$dir/b") ;;
    *) members=(a b c) specs=("$(address_of a)" "$(address_of b)" "$(address_of c)") ;;&
    machines) legs=(a b c) ;;
    witness) specs[2]+=,witness ;;
  esac
  on_host one
}

has_machines ()
{
  [ ${#members[@]} -eq 3 ]
}

# plug NAME: the file NAME.disk becomes the disk $dir/NAME.
plug ()
{
  attach "$dir/$1.disk"
  rm -f "$dir/$1"
  cp -a "$loop" "$dir/$1"
}

# boot_machine NAME: if it has a key file of its own, NAME.keys/key.psk, it may change that.
boot_machine ()
{
  local key=$dir/$1.keys/key.psk parameters=("dir=$dir/$1")
  if [ -e "$key" ]; then parameters+=("key-file=$key"); else key=$dir/key.psk; fi
  mkdir -p "$dir/$1"
  rm -f "$dir/$1.sock"
  launch_named "$1" -U "$dir/$1.sock" --tls=require "--tls-psk=$key" "$leg_plugin" "${parameters[@]}"
  await_named "$1" || die "the leg server $1 did not start"
}

# switch_on MEMBER...
switch_on ()
{
  local member
  for member; do
    case $kind in
      files) ;;
      disks) plug "$member" ;;
      *) boot_machine "$member" ;;
    esac
  done
}

# switch_off MEMBER...: all that are on.  No server may use them.
switch_off ()
{
  case $kind in
    files) ;;
    disks) detach; find "$dir" -type b -delete ;;
    *) stop_named "$@" ;;
  esac
}

# No server may be running.
take_b_away ()
{
  case $kind in
    files) mkdir -p "$dir/away"; mv "$dir"/b.img* "$dir/away" ;;
    disks) switch_off; switch_on a ;;
    *) switch_off b ;;
  esac
}

bring_b_back ()
{
  [ "$kind" != files ] || mv "$dir"/away/b.img.* "$dir/away/b.img" "$dir"
  switch_on b
}

# create_setup KIND BYTES [OPTION...]: it is served on host "one", and has all its checksums.
create_setup ()
{
  local host
  mkdir -p "$dir"
  use_setup "$1"
  [ "$kind" != disks ] || make_regions $(( $2 + (80 << 20) )) "$dir"/{a,b}.disk
  if has_machines; then
    named keygen "$dir/key.psk"
    for host in one two; do
      install -D -m 600 "$dir/key.psk" "$dir/$host/etc/dmio/key.psk"
    done
  fi
  switch_on "${members[@]}"
  named create vol --size "$2" "${@:3}" "${specs[@]}"
  wait_in_sync 120
  ! has_machines || DMIO_ROOT=$dir/two named import "${specs[0]}" vol
}

# find_leg LEG: sets leg_file, and leg_at to the byte at which the volume begins in it.
find_leg ()
{
  leg_at=0
  case $kind in
    files) leg_file=$dir/$1.img ;;
    disks)
      leg_file=$dir/$1.disk
      leg_at=$(named examine "$dir/$1" | grep -oP 'begins at byte \K[0-9]+') ;;
    *) leg_file=$dir/$1/vol/leg.img ;;
  esac
}

# legs_hold FILE
legs_hold ()
{
  local leg
  for leg in "${legs[@]}"; do
    find_leg "$leg"
    cmp -n "$(stat -c %s "$1")" -i "0:$leg_at" "$1" "$leg_file"
  done
}
