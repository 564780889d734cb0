#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# A test can signal its children and its daemons, and no process of another test.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
set -x

# other_test COMMANDS: a test of its own, to which the processes of this one are foreign.
other_test ()
{
  (cd "$builddir" && bounded bash -c ". '$srcdir/lib/functions.sh'; $1")
}

sleep 600 &
child=$!
servers+=("$child")
bounded nbdkit -U "$tmp/daemon.sock" -P "$tmp/daemon.pid" null
wait_for test -s daemon.pid
daemon=$(cat daemon.pid)
at_exit "kill -KILL $daemon 2> /dev/null"

for pid in "$child" "$daemon"; do
  # As if the id had been that of its server, and had then been given to us.
  other_test "! kill -KILL $pid"
  other_test "has_ended $pid"
  other_test "server_pid=$pid kill_server"
  other_test "servers=($pid); exit 77" || [ $? -eq 77 ]
  ! has_ended "$pid" || die "another test has ended $pid"
done
bounded nbdinfo --can connect "nbd+unix:///?socket=$tmp/daemon.sock"

kill "$child"
status=0
wait "$child" || status=$?
forget_server "$child"
[ $status -eq 143 ] || die "the child has ended with status $status, and not by our SIGTERM"
kill "$daemon"
wait_for has_ended "$daemon"
! kill "$child" || die "a child that has been reaped was signalled"

# A process is stopped when kill returns, although the thread that gets the signal is slow to take it.
mkfifo slow
python3 - <<'END' &
import os, threading, time
threading.Thread(target=time.sleep, args=(600,)).start()
open("has-thread", "w").close()
os.posix_spawn("/bin/true", ["true"], {}, file_actions=[(os.POSIX_SPAWN_OPEN, 0, "slow", os.O_RDONLY, 0)])
END
threaded=$!
servers+=("$threaded")
wait_for test -e has-thread
wait_for pgrep --parent "$threaded"
{ sleep 1; bounded tee slow < /dev/null; } &
kill -STOP "$threaded"
states=$(ps -L -o state= -p "$threaded" | sort -u)
wait $!
[ "$states" = T ] || die "threads go on after SIGSTOP: $states"
kill -KILL "$threaded"
wait "$threaded" || true
forget_server "$threaded"

# The exit status of a server is kept although its id is the next that the kernel gives out.
if unshare -pf --mount-proc sh -c 'echo 9 > /proc/sys/kernel/ns_last_pid'; then
  cd "$builddir"
  # shellcheck disable=SC2016
  bounded unshare -pf --mount-proc bash -c '. "$1/lib/functions.sh"
    true &
    wait_for has_ended $!
    echo $(( $! - 1 )) > /proc/sys/kernel/ns_last_pid
    has_ended $!
    wait $!' test "$srcdir"
fi
