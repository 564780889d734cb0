# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
# shellcheck shell=bash disable=SC2154  # the variables of functions.sh
#
# Clients of the volumes v001, v002 and so on, which know what each block may hold (crash-model.h).

crash_load=$builddir/crash/crash-load
declare -A client_pid

start_client ()
{
  "$crash_load" -a -c 1 -d 4 -u enough -s "$DMIO_SEED${1#v}" "$1.blocks" "$(dmioctl uri "$1")" \
    > "client-$1.log" 2>&1 &
  client_pid[$1]=$!
  servers+=("$!")
}

check_clients ()
{
  local name
  for name in "${!client_pid[@]}"; do
    ! has_ended "${client_pid[$name]}" || die "the client of $name has ended"
  done
}

progress_of ()
{
  grep -sc running "client-$1.log" || :
}

is_beyond ()
{
  check_clients
  [[ $(progress_of "$1") -gt $2 ]]
}

# Each gets at least 200 more answers.
clients_go_on ()
{
  local name
  local -A before
  for name in "${!client_pid[@]}"; do
    before[$name]=$(progress_of "$name")
  done
  for name in "${!client_pid[@]}"; do
    wait_for is_beyond "$name" $(( before[$name] + 1 )) || die "the client of $name does not go on"
  done
}

end_clients ()
{
  local name
  touch enough
  for name in "${!client_pid[@]}"; do
    wait_for has_ended "${client_pid[$name]}" || die "the client of $name does not end"
    forget_server "${client_pid[$name]}"
    wait "${client_pid[$name]}" || die "the client of $name has found a mistake"
    tail -n 1 "client-$name.log"
  done
}
