#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# One leg hangs under a verified load, and goes on when that has ended (P2, P3).  No request fails,
# or takes longer than timeout= and 2 s; the leg comes back by itself, with only what it has missed;
# and nothing that was left behind lands on newer data.
#
# DMIO_KINDS: which ways to hang.  DMIO_ROUNDS: how often each.  Only with DMIO_QUIET=yes, for a
# machine that has no other work, is the time of a request held to that limit; else it is printed.

# shellcheck source=lib/own-mounts.sh
. "$(dirname "$0")/../lib/own-mounts.sh"
# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=lib/hangs.sh
. "$srcdir/lib/hangs.sh"
set -x

timeout=2
rounds=${DMIO_ROUNDS:-$([ -n "${DMIO_SHORT:-}" ] && echo 1 || echo 3)}
RANDOM=${DMIO_SEED:=$$}
echo "DMIO_SEED=$DMIO_SEED"

one_round ()
{
  local longest
  start_mirror "$@" "timeout=$timeout" slow=keep
  wait_in_sync 120
  start_crash_load -a -c 2 -d 8 -t $(( timeout + 2 ))
  nap 800
  hang
  end_crash_load
  longest=$(sed -n 's/.*; slowest \([0-9]*\) ms.*/\1/p' load.log)
  echo "$kind: the longest request took $longest ms"
  [ -z "${DMIO_QUIET:-}" ] || [ "$longest" -le $(( (timeout + 2) * 1000 )) ]
  has_state 0 failed

  start_crash_load -a -c 2 -d 8 -t 2
  nap 500
  go_on
  end_crash_load
  wait_in_sync 120
  check_volume -c 2
  not_logged 'somebody else|another program|all of it is compared|did not have their checksums'
  stop_server
  same "$leg_file" a.img
}

for kind in ${DMIO_KINDS:-fuse server loop frozen}; do
  rm -f a.img* blocks
  make_regions 8M a.img
  "make_${kind}_leg" 8M
  [ "$kind" != frozen ] || leg+=,timeout=$timeout
  one_round "$leg" a.img init=clean chunk=64K integrity=on
  for (( round = 1; round < rounds; round++ )); do
    one_round "$leg" a.img "integrity=$( (( round % 2 )) && echo off || echo on)"
  done
  [ "$kind" != server ] || stop_named server
done
