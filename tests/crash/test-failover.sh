#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# Three machines, which are network namespaces with a cable between each two.  Each has a leg and a copy of the log, on
# leg servers.  The mirror is served on the first or the second.  In each round something happens to it under load.
# After that at most one server has success to give, nothing is lost that was acknowledged and flushed, and the legs
# become alike.  Prints how long it took from each kind of fault to the first write on the new server.
#
# DMIO_ROUNDS: how many; the first ones have each kind once.  DMIO_TIMEOUT: the timeout= of the mirror.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=lib/mirror.sh
. "$srcdir/lib/mirror.sh"
# shellcheck source=lib/leg-servers.sh
. "$srcdir/lib/leg-servers.sh"
# shellcheck source=lib/remotes.sh
. "$srcdir/lib/remotes.sh"
requires_namespaces
set -x

faults=(killed stopped one_cable_cut both_cables_cut leg_server_killed both_started taken_over)
rounds=${DMIO_ROUNDS:-${#faults[@]}}
RANDOM=${DMIO_SEED:=$$}
echo "DMIO_SEED=$DMIO_SEED"

#-----------------------------------------------------------------------
# Machines: number N has the address 10.1.0.N

plug ()
{
  in_namespace "$1" ip link set "to$2" up
  in_namespace "$2" ip link set "to$1" up
  in_namespace "$1" ip route replace "10.1.0.$2" dev "to$2" src "10.1.0.$1"
  in_namespace "$2" ip route replace "10.1.0.$1" dev "to$1" src "10.1.0.$2"
}

cut ()
{
  in_namespace "$1" ip link set "to$2" down
}

# launch_on MACHINE NAME ARGUMENT...
launch_on ()
{
  local inside launcher
  inside "$1"
  launcher=("${inside[@]}")
  launch_named "${@:2}"
}

mirror=(log-quorum=majority "timeout=${DMIO_TIMEOUT:-6}")
for n in 1 2 3; do
  new_namespace $n
  in_namespace $n ip addr add 10.1.0.$n/32 dev lo
  make_regions 8M leg$n.img log$n.img
  launch_on $n leg$n -i 10.1.0.$n -p 10810 "$leg_plugin" leg$n.img
  launch_on $n log$n -i 10.1.0.$n -p 10811 "$leg_plugin" log$n.img
  await_named leg$n
  await_named log$n
  mirror+=("nbd://10.1.0.$n:10810" "log=nbd://10.1.0.$n:10811")
done
for pair in "1 2" "1 3" "2 3"; do
  read -r n m <<< "$pair"
  in_namespace "$n" ip link add "to$m" type veth peer name "to$n" netns "${namespace_pid[$m]}"
  plug "$n" "$m"
done

#-----------------------------------------------------------------------
# Servers: the one that serves is on machine $here

launch_mirror ()
{
  : > "mirror$1.log"
  launch_on "$1" "mirror$1" -U "$tmp/mirror$1.sock" "$DMIO_PLUGIN" "control=$tmp/control$1" "${mirror[@]}" "${@:2}"
}

# use MACHINE: clients and dmioctl go there from now on.
use ()
{
  here=$1 there=$(( 3 - $1 ))
  uri=$(uri_of "mirror$here") control=$tmp/control$here
}

# A write that changes nothing, so that the model of the load stays right.
can_write ()
{
  bounded "$python" -m nbd -u "$(uri_of "mirror$1")" -c 'h.pwrite(h.pread(4096, 0), 0); h.flush(); h.shutdown()'
}

# take_over: on the other machine.  The old server, if it runs, must not succeed with a write from then on.
take_over ()
{
  launch_mirror $there takeover=yes
  await_named mirror$there || die "the takeover is refused"
  use $there
  can_write $here
  echo "$fault $(( (${EPOCHREALTIME/./} - began) / 1000 ))" >> durations
}

# It hangs up, or lets the write wait.  If such a write lands on a leg after all, check_volume or same finds it.
old_one_fails ()
{
  ! uri=$(uri_of mirror$there) DMIO_TIMEOUT=5 client "write $(( $(random_below 2048) * 4096 )) 4096 0xee" ||
    die "two servers have success"
}

old_one_ends ()
{
  reap_named mirror$there
  grep -E '(has|may have) taken over the volume' mirror$there.log
}

#-----------------------------------------------------------------------
# Faults

killed ()
{
  kill_named mirror$here
  take_over
}

stopped ()
{
  kill -STOP "${named_pid[mirror$here]}"
  take_over
  nap 2000
  kill -CONT "${named_pid[mirror$there]}"
  old_one_fails
  old_one_ends
}

# cables_cut MACHINE...
cables_cut ()
{
  local old=$here n
  for n; do
    cut $old "$n"
  done
  nap 3000
  began=${EPOCHREALTIME/./}
  take_over
  old_one_fails
  for n; do
    plug $old "$n"
  done
  old_one_ends
}

one_cable_cut ()
{
  cables_cut $(( RANDOM % 2 ? there : 3 ))
}

both_cables_cut ()
{
  cables_cut $there 3
}

leg_server_killed ()
{
  local n=$(( 1 + RANDOM % 3 ))
  kill_named leg$n log$n
  nap 1000
  restart_named leg$n
  restart_named log$n
}

is_one_gone ()
{
  has_ended "${named_pid[mirror1]}" || has_ended "${named_pid[mirror2]}"
}

both_started ()
{
  local n winner=
  kill_named mirror$here
  launch_mirror 1 takeover=yes
  launch_mirror 2 takeover=yes
  wait_for is_one_gone || die "two servers run"
  for n in 1 2; do
    await_named mirror$n || continue
    if can_write $n; then winner+=$n; else reap_named mirror$n; fi
  done
  case $winner in
    '') take_over ;;            # each has stopped the other
    ?) use "$winner" ;;
    *) die "two servers have success" ;;
  esac
}

taken_over ()
{
  take_over
  old_one_fails
  old_one_ends
}

#-----------------------------------------------------------------------
# Rounds

has_all_copies ()
{
  [ "$(status .log.copies)" -eq 3 ]
}

launch_mirror 1 init=clean chunk=64K
await_named mirror1
use 1
for (( round = 0; round < rounds; round++ )); do
  fault=${faults[round < ${#faults[@]} ? round : RANDOM % ${#faults[@]}]}
  start_crash_load -k -e -c 2 -d 4 -t 2
  nap 1000
  began=${EPOCHREALTIME/./}
  "$fault"
  end_crash_load
  check_volume -c 2
  wait_in_sync
  wait_for has_all_copies
  same leg1.img leg2.img leg3.img
done
stop_named mirror$here
kill_named leg1 leg2 leg3 log1 log2 log3 # they would wait for the connections of servers that were cut off

set +x
echo "from the fault, or with cables from the start of the new server, to its first write:"
for fault in "${faults[@]}"; do
  sed -n "s/^$fault //p" durations | sort -n |
    awk -v fault="$fault" '{ t[NR] = $1 }
      END { if (NR) printf "%-18s %3d times: median %d ms, at most %d ms\n", fault, NR, t[int((NR + 1) / 2)], t[NR] }'
done
