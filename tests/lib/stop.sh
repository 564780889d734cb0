#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# stop.sh PID: sends SIGSTOP, and waits until it has taken effect.  The kernel gives the signal to one
# thread, and the others go on serving until that one has had a processor.

goes_on ()
{
  local file stat
  for file in "/proc/$1"/task/*/stat; do
    { read -r stat < "$file"; } 2> /dev/null || continue
    [[ ${stat##*) } != [RS]* ]] || return 0
  done
  return 1
}

kill -STOP "$1" || exit
while goes_on "$1"; do
  if [ $SECONDS -gt 30 ]; then
    echo "$0: process $1 does not stop" >&2
    exit 1
  fi
  sleep 0.01
done
