#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# The threads of a clean mirror sleep while nobody uses it.  It still notices a file that is truncated, and a request
# wakes all of it.  Threads that it has no work for end.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=lib/mirror.sh
. "$srcdir/lib/mirror.sh"
requires_python_nbd
set -x

switches ()
{
  grep ^voluntary_ctxt_switches /proc/"$server_pid"/task/*/status
}

# For longer than any timer of a mirror that is in use.  ThreadSanitizer has a thread of its own.
is_asleep ()
{
  local awake=1
  ! grep -q libtsan /proc/"$server_pid"/maps || awake=2
  switches > before
  sleep 5.5
  [ "$(switches | grep -cvxFf before)" -le "$awake" ]
}

is ()
{
  [ "$(status "$1")" = "$2" ]
}

make_regions 4M a.img b.img c.img
start_mirror init=clean integrity=on a.img b.img c.img
wait_for is_asleep
truncate -s 1M c.img
wait_for is '.legs[2].state == "in sync"' false
dmioctl remove c.img
client "write 0 4096 1"
is '.legs[0].writes.rate > 0' true
wait_for is '.legs[0].writes.rate == 0' true
wait_for is_asleep
threads=(/proc/"$server_pid"/task/*)
[ ${#threads[@]} -le 6 ] || die "an idle mirror has ${#threads[@]} threads"
stop_server
same a.img b.img
