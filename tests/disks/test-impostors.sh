#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# No byte of a disk that is no member changes without the user's word (L7, L8).  In each round a leg, a disk of the log or
# a spare leaves, and at a random moment among random commands an impostor takes its name: a stranger, a clone of it, an
# old image of a member, or a disk of another mirror.  Then the member returns or is replaced, and the mirror has to be
# whole, with its data.
#
# DMIO_ROUNDS: so many.  DMIO_SEED repeats the choices.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=disks/disks.sh
. "$srcdir/disks/disks.sh"

seed=${DMIO_SEED:-1}
RANDOM=$seed
echo "DMIO_SEED=$seed"
mebibytes=96 made=0

# Twelve rounds have each pair of these.
roles=(leg log spare) kinds=(stranger clone old-image foreign)

# pick VARIABLE WORD...
pick ()
{
  local words=("${@:2}")
  printf -v "$1" %s "${words[RANDOM % ${#words[@]}]}"
}

say ()
{
  echo "round $round: $*"
}

# Sets fresh.
new_fresh ()
{
  fresh=disk$(( ++made ))
  disk_size=${mebibytes}M new_disks $fresh
}

# number_of LIST FIELD DISK: in that list of the status.
number_of ()
{
  status m "$1[] | select(.$2 | startswith(\"${dev[$3]},\")).number"
}

#-----------------------------------------------------------------------
# Commands

is_running ()
{
  [ -e "$DMIO_ROOT/run/dmio/m/pid" ]
}

do_write ()
{
  write_new data
}

do_stop ()
{
  dmioctl stop m
}

do_crash ()
{
  local pid
  pid=$(< "$DMIO_ROOT/run/dmio/m/pid")
  kill -KILL "$pid"
  wait_for eval "! grep -qs '^State:.[^Z]' /proc/$pid/task/*/status"
  dmioctl start m
}

# It waits for a leg that is missing.
do_scrub ()
{
  dmioctl scrub start --repair --wait --timeout 2 || [ $? -eq 1 ]
  [ "$(status m .scrub.state)" = none ] || dmioctl scrub stop || [ $? -eq 1 ]
}

# That may be refused while a member is away.
do_grow ()
{
  local name
  mebibytes=$(( mebibytes + 2 ))
  for name in "${legs[@]}" ${spare:+"$spare"}; do
    truncate -s ${mebibytes}M "$name.disk"
    [ -z "${dev[$name]:-}" ] || losetup --set-capacity "${dev[$name]}"
  done
  dmioctl grow || [ $? -eq 1 ]
}

do_fail ()
{
  [ "$role" = leg ] && [ -z "$is_removed" ] || return 0
  ! shows ".legs[] | select(.number == $number).state" missing || return 0
  dmioctl fail "$number"
  is_failed=yes
}

do_remove ()
{
  [ -z "$is_removed" ] || return 0
  case $role in
    leg) dmioctl remove "$number" ;;
    log) # After a start without it, it has no number.
      shows "[.log.places[].number] | index($number) != null" true || number=$name
      dmioctl log remove "$number" ;;
    spare) return 0 ;;
  esac
  is_removed=yes
}

#-----------------------------------------------------------------------
# A round

member_leaves ()
{
  role=${roles[round % 3]}
  case $role in
    leg) pick member "${legs[@]}"; number=$(number_of .legs spec "$member") ;;
    log) member=$log; number=$(number_of .log.places place "$member") ;;
    spare) new_fresh; member=$fresh spare=$fresh; dmioctl spare add "${dev[$member]}" ;;
  esac
  name=${dev[$member]}
  pick how pulled pulled stopped failed
  say "the $role $member at $name is $how"
  [ "$how" != stopped ] || do_stop
  [ "$how" != failed ] || do_fail
  pull "$member"
}

make_impostor ()
{
  kind=${kinds[round % 4]}
  case $kind in
    stranger) new_stranger impostor ;;
    clone) copy_disk "$member" impostor ;;
    old-image) if [ -e "old-$member.disk" ]; then copy_disk "old-$member" impostor; else copy_disk first impostor; fi ;;
    foreign) pick foreign other1 other2; copy_disk "$foreign" impostor ;;
  esac
  seal impostor
}

# The impostor arrives during one of them.
run_commands ()
{
  local i moment=$(( RANDOM % 3 )) delay=0.0$(( RANDOM % 10 )) command arrival=''
  for i in 0 1 2 3; do
    if [ $i -eq $moment ]; then
      say "a $kind arrives"
      dev[impostor]=$name
      (sleep $delay; plug impostor "$name") &
      arrival=$!
    fi
    pick command write write stop crash scrub grow fail remove
    is_running || command=start
    say "$command"
    if [ "$command" = start ]; then dmioctl start m; else "do_$command"; fi
  done
  wait "$arrival"
  is_running || dmioctl start m
  sleep 3                       # for a search, or an attempt to use a spare
}

# replace_leg OLD NEW
replace_leg ()
{
  local i
  for i in "${!legs[@]}"; do
    [ "${legs[i]}" != "$1" ] || legs[i]=$2
  done
}

has_no_spare ()
{
  shows '.spares | length' 0
}

# A spare is needed while only the impostor is there.
end_for_spare ()
{
  pick victim "${legs[@]}"
  say "$victim is pulled"
  pull "$victim"
  sleep 4
  are_untouched impostor
  [ "$kind" != clone ] || unplug impostor
  plug "$member"
  wait_for has_no_spare
  replace_leg "$victim" "$member"
}

# Which of a disk and its clone is meant may be for the user to say.
member_returns ()
{
  [ "$kind" != clone ] || unplug impostor
  plug "$member"
  [ -z "$is_failed" ] || dmioctl add "${dev[$member]}"
}

member_is_replaced ()
{
  new_fresh
  if [ "$role" = log ]; then
    do_remove
    dmioctl log add "${dev[$fresh]}"
    log=$fresh
    return
  fi
  if [ -z "$is_removed$is_failed" ]; then
    dmioctl spare add "${dev[$fresh]}"
    wait_for has_no_spare
  else
    do_remove
    dmioctl add "${dev[$fresh]}"
  fi
  replace_leg "$member" "$fresh"
}

play_round ()
{
  local role member name number how kind ending foreign victim each spare='' is_failed='' is_removed=''

  member_leaves
  make_impostor
  run_commands
  pick ending member_returns member_is_replaced
  [ -z "$is_removed" ] || ending=member_is_replaced
  [ "$role" != spare ] || ending=end_for_spare
  say "$ending"
  "$ending"
  is_whole
  shows '[.in_sync, .log.copies, .log.all] | @csv' 3,4,4
  serves m data
  disks_hold data "${legs[@]}"
  are_untouched impostor
  [ -z "${dev[impostor]:-}" ] || unplug impostor

  # What is an old image in later rounds.
  for each in "${legs[@]}" "$log"; do
    [ -e "old-$each.disk" ] || copy_disk "$each" "old-$each"
  done
  do_stop
  dmioctl start m
  do_write
}

new_disks other1 other2
create_on other1 other2
dmioctl destroy m
unplug other1 other2

legs=(a b c) log=log
new_disks "${legs[@]}" $log
create_on "${legs[@]}"
dmioctl log add "${dev[log]}"
dmioctl set spare-after=1s
is_whole
do_stop
copy_disk a first
dmioctl start m
ln -s root/var/lib/dmio/m.messages m.log        # shown if the test fails
at_exit '! is_running || dmioctl status'

for (( round = 1; round <= ${DMIO_ROUNDS:-12}; round++ )); do
  play_round
done
dmioctl scrub start --wait | grep 'no difference'
do_stop
