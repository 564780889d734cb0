#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# Three to five machines (machines.sh) have two volumes, with checksums.  One of the machines serves
# "vol" to a client that knows what each block may hold (crash-model.h).  In each round one or two
# things happen.  The client sees no old data, and loses nothing, unless as many caches are lost as
# the quorum: then it loses what was not flushed, and for each of them a flush fails, with the writes
# in flight (F1).  It gets no other error.  A healthy majority serves, all comes back into sync
# without a command, and the volume "other" stays as it is.
#
# DMIO_ROUNDS: how many.  DMIO_SEED; it also chooses the number of machines.  DMIO_PLANS: rounds that
# come before those, such as "cut_off 1;power_loss 2,wrong_takeover 3".  Machine 1 serves at first.

# shellcheck source=lib/own-mounts.sh
. "$(dirname "$0")/../lib/own-mounts.sh"
# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=names/named.sh
. "$srcdir/names/named.sh"
# shellcheck source=lib/leg-servers.sh
. "$srcdir/lib/leg-servers.sh"
# shellcheck source=crash/machines.sh
. "$srcdir/crash/machines.sh"

if [ -n "$DMIO_SHORT" ]; then
  : "${DMIO_ROUNDS:=3}"
fi
: "${DMIO_ROUNDS:=20}" "${DMIO_SEED:=$$}"
# Only a server that is cut off together with a leg has old data to serve.
IFS=';' read -r -a plans <<< "${DMIO_PLANS-cut_off 1}"
RANDOM=$DMIO_SEED
echo "DMIO_SEED=$DMIO_SEED"
size=$(( 3 + DMIO_SEED % 3 ))
most=$(( size / 2 + 1 ))
mapfile -t members < <(seq $size)
spare=$(( size + 1 ))
# The second half stays clean: a server without its majority could read nothing else.
crash_load=(timeout 300 "${no_aslr[@]}" "$builddir/crash/crash-load" -H)

#-----------------------------------------------------------------------
# Servers.  That of "vol" is on machine $here, and that of "other" on the hub.

# has VOLUME DEAD: all is in sync and in use, but for so many machines.
has ()
{
  local alive=$(( size - $2 ))
  [ "$(status "$1" '[(.legs | map(select(.state == "in sync")), . | length), .log.copies, .log.all]
                    | join(" ")')" = "$alive $size $alive $size" ]
}

# But for the machines that are still to be replaced.
is_whole ()
{
  on "$here"
  has vol ${#replacements[@]} && on hub && has other ${#replacements[@]}
}

is_served ()
{
  on "$here"
  dmioctl -m vol status > /dev/null 2>&1
}

take_over ()
{
  on "$1"
  dmioctl start vol --takeover > /dev/null && here=$1
}

# The server of machine $here is about to be taken over: see old_reader.py.
begin_probe ()
{
  rm -f connected overwritten asked
  "$python" -B "$srcdir/crash/old_reader.py" "$(socket_of "$here")" 300 &
  reader=$!
  servers+=("$reader")
  wait_for test -e connected
}

# probe ROUND: the next server acknowledges a write, and the first flush of a new client (Q3).
probe ()
{
  uri="nbd+unix:///?socket=$(socket_of "$here")" client "write $(( 8 << 20 )) 4096 $(( 1 + $1 % 255 ))" flush
  touch overwritten
  wait_for test -e asked
  sleep 0.5 # before it hears of the takeover; later answers count, too
}

end_probe ()
{
  forget_server "$reader"
  wait "$reader" || die "the old server has not kept silent"
}

#-----------------------------------------------------------------------
# Faults.  Each has a machine, and adds to mends what undoes it.

faults=(power_loss power_loss power_loss_of_all blank_disk rolled_back_disk swapped_volumes cut_off
        one_cable_cut stopped_leg_server stopped_server wrong_takeover killed_takeover replaced)

power_loss ()
{
  power_off "$1"
  mends+=("boot $1")
}

power_loss_of_all ()
{
  local m
  power_off "${members[@]}"
  for m in "${members[@]}"; do
    (( RANDOM % 2 )) && mends+=("boot $m") || mends=("boot $m" "${mends[@]}")
  done
}

blank_disk ()
{
  power_off "$1"
  new_disk "$1"
  boot "$1"
}

rolled_back_disk ()
{
  power_off "$1"
  mv "$1.old" "$1.disk"
  boot "$1"
}

swap ()
{
  kill_named "$1"
  mv "$1/legs/vol" "$1/legs/was"
  mv "$1/legs/other" "$1/legs/vol"
  mv "$1/legs/was" "$1/legs/other"
  start_leg_server "$1"
}

swapped_volumes ()
{
  swap "$1"
  mends+=("swap $1")
}

cut_off ()
{
  in_namespace hub ip link set "to$1" nomaster
  mends+=("in_namespace hub ip link set to$1 master bridge")
}

one_cable_cut ()
{
  block "$here" "$1"
  mends+=("unblock $here $1")
}

stopped_leg_server ()
{
  kill -STOP "${named_pid[$1]}"
  mends+=("kill -CONT ${named_pid[$1]}")
}

stopped_server ()
{
  local pid
  pid=$(server_of "$here")
  kill -STOP "$pid" || return 0
  mends+=("kill -CONT $pid || :")
}

# It has the address of the other volume among its legs.
wrong_takeover ()
{
  local status=0
  in_namespace hub timeout 60 "${nbdkit[@]}" -f -U "$tmp/wrong.sock" "$DMIO_PLUGIN" takeover=yes \
    "config=$tmp/host$1/etc/dmio/vol.conf" "$(at "$1")/other/leg" --run true 2> wrong.log || status=$?
  [ $status -eq 1 ] || die "a wrong takeover ends with status $status"
  grep -q "$(at "$1")/other/leg.*is not a leg of this mirror" wrong.log || die "$(< wrong.log)"
  rm -f wrong.sock
}

# It has claimed one machine.
killed_takeover ()
{
  local part term label
  for part in "$(at "$1")"/vol/{log,leg}; do
    read -r term label _ < <(in_namespace hub timeout 60 nbdinfo --no-content "$part@replica" |
                               sed -n 's/.*dmio-leg term //p')
    rival=$(( ${term%%.*} + 1 ))
    in_namespace hub timeout 60 nbdinfo --size "$part@$label@$rival.0-rival.1" > /dev/null
  done
}

# A server that needs the voter which that has claimed ends, to be started again (Q5).
is_decided ()
{
  ! is_served || [[ $(status vol .term) -gt $rival ]]
}

# Without the votes of dead machines, which are in use until they time out.
has_majority ()
{
  local alive=".log.places[] | select(.in_use and (.place | test(\"[.][${replacements[*]}]/\") | not))"
  [ "$(status "$1" ".writes_refused == null and ([$alive] | length) >= $most")" = true ]
}

replace ()
{
  on "$here"
  wait_for has_majority vol
  dmioctl -m vol replace "$(at "$1")" "$(at "$spare")"
  on hub
  wait_for has_majority other
  dmioctl -m other replace "$(at "$1")" "$(at "$spare")"
  replacements=("${replacements[@]:1}")
  wait_for is_whole || die "machine $1 is not replaced"
  members=("${members[@]/$1/$spare}")
  spare=$1
  new_disk "$1"
  boot "$1"
}

replaced ()
{
  power_off "$1"
  replacements+=("$1")
}

#-----------------------------------------------------------------------
# Rounds

# Sets plan to pairs of a fault and a machine.  Most disks stay intact, and one is set back only
# while the others can be reached.
choose ()
{
  local first=$(( RANDOM % size )) a=${faults[RANDOM % ${#faults[@]}]} b=${faults[RANDOM % ${#faults[@]}]}
  local second=$(( (first + 1 + RANDOM % (size - 1)) % size )) disks='blank_disk|replaced'
  plan=("$a ${members[first]}")
  if (( RANDOM % 2 )) || [[ $a$b =~ rolled_back ]]; then
    return
  elif [[ $a =~ $disks && $b =~ $disks && $size -lt 5 ]]; then
    return
  elif [ "$a" = power_loss_of_all ] || [ "$b" = power_loss_of_all ]; then
    [[ $a$b =~ ^(blank_disk|cut_off|one_cable_cut|wrong_takeover) ]] || return 0
  fi
  plan+=("$b ${members[second]}")
}

# Sets losses, of caches; is_lossy; healthy, the machines that are left; and must_move.
judge ()
{
  local step m ill=''
  must_move=0 losses=0
  for step in "${plan[@]}"; do
    m=${step#* }
    case $step in
      wrong_takeover*) ;;
      stopped_server*) must_move=1 ;;
      one_cable_cut*) [ "$m" = "$here" ] || ill+=$m ;;
      stopped_leg_server* | killed_takeover*) ill+=$m ;;
      swapped*) ill+=$m losses=$(( losses + 1 )) ;;
      cut_off*) ill+=$m must_move=$(( must_move || m == here )) ;;
      power_loss_of_all*) ill=${members[*]} losses=$size ;;
      *) ill+=$m losses=$(( losses + 1 )) must_move=$(( must_move || m == here )) ;;
    esac
  done
  is_lossy=$(( losses >= most ))
  healthy=()
  for m in "${members[@]}"; do
    [[ $ill = *$m* ]] || healthy+=("$m")
  done
}

server_of ()
{
  cat "$tmp/host$1/run/dmio/vol/pid"
}

# round NUMBER, of plan.
round ()
{
  local step m old=$here old_server reader='' rival=0 lossy=() mends=() replacements=()
  old_server=$(server_of "$here")
  judge
  echo "round $1, served on $here: ${plan[*]}"
  (( ! is_lossy )) || lossy=(-l -f "$losses" -m)
  [[ ${plan[0]} != rolled_back* ]] || keep_image "${plan[0]#* }"
  (( ${#healthy[@]} < most || ! must_move )) || begin_probe

  start_in_background "${crash_load[@]}" -k -c 2 -d 4 -t 2 -s "$RANDOM" "${lossy[@]:--a}" blocks \
                      "nbd+unix:///?socket=$(socket_of "$here")"
  for step in "${plan[@]}"; do
    sleep 0.$(( RANDOM % 6 ))
    $step
  done
  if [ ${#healthy[@]} -ge $most ] && (( must_move )); then
    for m in "${healthy[@]}"; do
      [ "$m" = "$old" ] || take_over "$m" || die "a healthy majority does not serve"
      [ "$here" = "$old" ] || break
    done
    probe "$1"
  elif [ ${#healthy[@]} -ge $most ]; then
    wait_for has_ended "$load_pid" || die "a healthy majority does not serve"
    is_served || die "the server has ended"
  else
    sleep $(( RANDOM % 4 ))
  fi

  for step in "${mends[@]}"; do
    eval "$step"
  done
  [ ${#healthy[@]} -ge $most ] || (( ! rival )) || wait_for is_decided
  is_served || take_over "${members[RANDOM % size]/${replacements[0]:-none}/${healthy[0]:-}}" ||
    die "the volume cannot be started"
  end_load
  for m in "${replacements[@]}"; do
    replace "$m"
  done
  wait_for is_whole || die "the volumes do not heal"
  [ "$old" = "$here" ] || wait_for eval "! here=$old is_served" || die "the old server does not end"
  [ -z "$reader" ] || end_probe

  # A server tells a new client of its own loss if it has told nobody else, but of no earlier one (Q3).
  (( ! is_lossy )) || [ "$(server_of "$here")" = "$old_server" ] || lossy=(-m)
  "${crash_load[@]}" --check "${lossy[@]}" -c 2 blocks "nbd+unix:///?socket=$(socket_of "$here")"
  wait_for is_whole || die "the volumes do not heal" # a dead connection may have been idle until now
  on hub
  serves other other.data
  for m in "${members[@]}"; do
    same "$m/legs/vol/leg.img" "${members[0]}/legs/vol/leg.img"
    same "$m/legs/other/leg.img" other.data
  done
}

new_machines "${members[@]}" "$spare"
addresses=()
for m in "${members[@]}"; do
  addresses+=("$(at "$m")")
done
random_file other.data 1M
on hub
dmioctl create other --from other.data "${addresses[@]}"
dmioctl create vol --size 16M "${addresses[@]}"
dmioctl stop vol
for m in "${members[@]}" $spare; do
  on "$m"
  dmioctl import "${addresses[0]}" vol
  sed -i 's/^timeout=.*/timeout=3/' "$DMIO_ROOT/etc/dmio/vol.conf"
done
take_over 1

for (( n = 0; n < ${#plans[@]} + DMIO_ROUNDS; n++ )); do
  if [ $n -lt ${#plans[@]} ]; then IFS=, read -r -a plan <<< "${plans[n]}"; else choose; fi
  round $n
done
on "$here"
dmioctl stop vol
on hub
dmioctl stop other
kill_named "${members[@]}" "$spare"
