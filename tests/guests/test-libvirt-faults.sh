#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# At each step of a migration, the source or the target dies, or is cut off from the machines.  A
# guest on the other host goes on, and can be started there again with all that it has flushed.  If
# the lost host returns with its guest, that gets errors and writes nothing.
#
# DMIO_ROUNDS: how many of the 24 cases are run.  DMIO_CASES: these, such as "copy:source:cut".

# shellcheck source=failover/own-namespaces.sh
. "$(dirname "$0")/../failover/own-namespaces.sh"
# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=failover/nodes.sh
. "$srcdir/failover/nodes.sh"
# shellcheck source=guests/libvirt.sh
. "$srcdir/guests/libvirt.sh"
set -x

# The first three are the target's hooks: before it has devices, before it has a qemu, and after that
# has looked at them.  Then the memory is copied.  Then the guest has moved but is paused, so it has
# not written yet.  At last it has written, and the source still has its devices.
steps=(prepare start started copy paused written)
faults=(source:cut target:dies target:cut source:dies)

# Any four cases in a row have all faults, at different steps.
all_cases ()
{
  local i
  for i in $(seq 0 23); do
    echo "${steps[(i + 3 + i / 12) % 6]}:${faults[i % 4]}"
  done
}

# reach STEP: sets migration.
reach ()
{
  local options=()
  case $1 in
    copy) options=(--bandwidth 1) ;;
    paused) options=(--suspend) ;;
    written) hold "$source" stopped ;;
    *) hold "$target" "$1" ;;
  esac
  migrate "$source" "$target" web "${options[@]}" &
  migration=$!
  case $1 in
    copy) wait_for is_copying "$source" web
      virsh_on "$source" migrate-setspeed web 2 ;;
    paused) wait $migration ;;
    written) await_hold
      writes_on ;;
    *) await_hold ;;
  esac
}

# Its packets to the machines get lost, and it still reaches the other host.
cut_off ()
{
  local node
  for node in "${nodes[@]}"; do
    ip -n "$1" neighbour replace "192.0.2.${number[$node]}" lladdr 02:00:00:00:00:ff dev eth0
  done
}

reconnect ()
{
  ip -n "$1" neighbour flush dev eth0 nud permanent
}

# has_guest HOST [OPTION]
has_guest ()
{
  virsh_on "$1" list --name "${@:2}" | grep -x web
}

end_guest ()
{
  ! has_guest "$1" || virsh_on "$1" destroy web || ! has_guest "$1"
}

# try STEP VICTIM FAULT
try ()
{
  local source=$here target victim survivor owner former=$run flushed
  target=$(other_than "$source")
  victim=${!2}
  survivor=$(other_than "$victim")
  case $1 in paused | written) owner=$target ;; *) owner=$source ;; esac

  reach "$1"
  if [ "$3" = dies ]; then power_off "$victim"; else cut_off "$victim"; fi
  let_go
  if [[ $1 = paused && $2:$3 != target:dies ]]; then
    virsh_on "$target" resume web &     # this waits for the disks
    migration=$!
  fi
  case $1:$2:$3 in
    started:target:cut | copy:target:cut) # the switchover waits for the target's disks
      virsh_on "$source" migrate-setspeed web 10000
      wait_for has_guest "$source" --state-paused
      end_virsh "$source" ;;
    *) [ "$owner" = "$victim" ] || writes_on ;;
  esac
  [ "$1:$2:$3" != start:target:cut ] || end_virsh "$source"

  end_guest "$survivor"
  restart_guest "$survivor" web
  flushed=$(run=$former last flushed)
  if [ "$3" = dies ]; then
    boot_host "$victim"
  else
    reconnect "$victim"
    [ "$owner" != "$victim" ] || wait_for grep -q " $former error " console
    end_guest "$victim"
  fi
  wait_for has_nothing "$victim"
  wait $migration || true
  writes_on
  [ "$(run=$former last flushed)" = "$flushed" ] || die "two guests have written"
  virsh_on "$survivor" migrate-setspeed web 10000
  here=$survivor
}

begin_cluster dead-after=5s
define web "${volumes[@]/#//dev/dmio/}"
here=left
start_guest left web
for case in ${DMIO_CASES:-$(all_cases | sed -n "1,${DMIO_ROUNDS:-4}p")}; do
  IFS=: read -r step who fault <<< "$case"
  try "$step" "$who" "$fault"
done

# The last run checks what the one before it has left.
virsh_on "$here" destroy web
restart_guest "$here" web
virsh_on "$here" destroy web
