# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
# shellcheck shell=bash
#
# What the tests with 'nbdkit dmio-leg' share.  Sourced after mirror.sh.  Each server has a name; unlike remotes they
# run under the sanitizer, too.

requires_python_nbd
leg_plugin=${DMIO_PLUGIN%/*}/nbdkit-dmio-leg-plugin.so

# Of each server by its name: its process; and what it was started with, for restart_named.
declare -A named_pid named_command

is_up ()
{
  [ -s "$1.pid" ] || has_ended "${named_pid[$1]}"
}

# launch_named NAME ARGUMENT...: nbdkit, by the launcher.  What it says is in NAME.log.  await_named NAME: false if it
# has refused to start.
launch_named ()
{
  named_command[$1]=$(printf '%q ' "${launcher[@]}" "${nbdkit[@]}" -f --exit-with-parent -P "$tmp/$1.pid" "${@:2}")
  relaunch_named "$1"
}

relaunch_named ()
{
  rm -f "$1.pid" "$1.sock"
  eval "exec ${named_command[$1]}" < /dev/null >> "$1.log" 2>&1 &
  named_pid[$1]=$!
  servers+=("$!")
}

await_named ()
{
  wait_for is_up "$1" || die "$1 neither starts nor ends"
  ! has_ended "${named_pid[$1]}" || { reap_named "$1"; return 1; }
}

restart_named ()
{
  relaunch_named "$1"
  await_named "$1" || die "$1 does not start again"
}

# reap_named NAME [STATUS]: it has ended by itself, or is about to, with that or 1.
reap_named ()
{
  local status=0
  wait_for has_ended "${named_pid[$1]}" || die "$1 does not end"
  forget_server "${named_pid[$1]}"
  wait "${named_pid[$1]}" || status=$?
  [ $status -eq "${2:-1}" ] || die "$1 has ended with status $status"
}

kill_named ()
{
  local name
  for name; do
    server_pid=${named_pid[$name]} kill_server
  done
}

stop_named ()
{
  local name
  for name; do
    stop_servers "${named_pid[$name]}"
  done
}

uri_of ()
{
  echo "nbd+unix:///${2:-}?socket=$tmp/$1.sock"
}

# start_leg NAME [PARAMETER...]: serves NAME.img at "uri_of NAME".
start_leg ()
{
  launch_named "$1" -U "$tmp/$1.sock" "$leg_plugin" "$1.img" "${@:2}"
  await_named "$1" || die "the leg server $1 did not start"
}

# description NAME: of its export.
description ()
{
  bounded nbdinfo --json "$(uri_of "$1")" | jq -r '.exports[0].description'
}

# are_free NAME...: they have seen that the mirror has gone.
are_free ()
{
  local name
  for name; do
    [[ $(description "$name") != *"in use" ]] || return 1
  done
}

# new_majority SIZE: a mirror of that size on the leg servers a and b, with its log on x, y and z.  It is not served.
# Sets majority to its regions and copies of the log.
new_majority ()
{
  local name
  make_regions "$1" a.img b.img
  make_regions 4M x.img y.img z.img
  for name in a b x y z; do
    start_leg $name
  done
  majority=("$(uri_of a)" "$(uri_of b)" "log=$(uri_of x)" "log=$(uri_of y)" "log=$(uri_of z)")
  start_mirror "${majority[@]}" log-quorum=majority init=clean
  stop_server
}

# waits REQUEST...: as for client; none has an answer after a second.
waits ()
{
  local request status
  for request; do
    status=0
    timeout 1.5 "$python" "$srcdir/lib/client.py" "$uri" "$request" || status=$?
    [ $status -eq 124 ] || die "'$request' does not wait"
  done
}
