#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# The servers with the log and the checksums lose power under load, one or both, and with it what was
# not flushed.  The legs are never wrong, so no checksum may ever say that one is.  At last the volume
# outgrows its bitmaps under load.
#
# DMIO_ROUNDS: how often.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=lib/mirror.sh
. "$srcdir/lib/mirror.sh"
# shellcheck source=lib/scrub.sh
. "$srcdir/lib/scrub.sh"
# shellcheck source=lib/remotes.sh
. "$srcdir/lib/remotes.sh"
set -x

RANDOM=${DMIO_SEED:=$$}
echo "DMIO_SEED=$DMIO_SEED"

make_regions 32M a.img b.img
mirror=(a.img b.img timeout=1 integrity-cache=16K)
for name in l m; do
  make_regions 100M $name.img
  start_remote $name nbdkit -t 1 --filter=noextents --filter=cache file "$tmp/$name.img" cache=writeback
  mirror+=("log=${remote_uri[$name]}")
done
start_mirror "${mirror[@]}" init=clean chunk=64K integrity=on

# power_cut OPTIONS NAME...: OPTIONS are those of the load.
power_cut ()
{
  local name
  # shellcheck disable=SC2086  # several words
  start_crash_load $1
  nap 800
  [[ $1 != -k* ]] || kill_server
  kill_remote "${@:2}"
  nap 900
  for name in "${@:2}"; do
    restart_remote "$name"
  done
  end_crash_load
  [[ $1 != -k* ]] || start_mirror "${mirror[@]}"
}

# Each copy of the checksums agrees with the legs.
check ()
{
  wait_in_sync 120
  check_volume -c 2
  dmioctl scrub start --wait
  is_healthy_with 2
  [ "$(status '[.legs[].wrong] | add')" -eq 0 ]
}

for (( round = 0; round < ${DMIO_ROUNDS:-4}; round++ )); do
  case $(( round % 4 )) in
    0) power_cut '-t 3' l ;;
    1) power_cut '-t 3' m ;;
    2) power_cut '-t 3 -l -e' l m ;;
    3) power_cut '-k -t 60' l m ;;
  esac
  check
done

start_crash_load -t 3
for size in 3G 9G 11G; do
  truncate -s $size a.img b.img
  dmioctl grow
done
end_crash_load
is_healthy_with 2
stop_server
start_mirror "${mirror[@]}"
[ "$(status .size)" -eq $(( 11 << 30 )) ]
is_healthy_with 2
stop_server
cmp -n $(( 32 << 20 )) a.img b.img
