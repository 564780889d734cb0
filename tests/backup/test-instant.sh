#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# B4: under load each backup is the volume at one instant, also after kill -9 of dmioctl or of the
# server during the one before.  A backup that stalls is given up, and clients go on.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=backup/backup.sh
. "$srcdir/backup/backup.sh"
requires_python_nbd
set -x

rounds=${DMIO_SHORT:+3}
rounds=${DMIO_ROUNDS:-${rounds:-50}}
sequence=(/usr/bin/python3 "$srcdir/backup/sequence.py")

start_load ()
{
  rm -f state.*
  "${sequence[@]}" write "$(dmioctl uri m)" state &
  writer=$!
  wait_for test -e state.0 -a -e state.1 -a -e state.2
}
at_exit "touch $(printf %q "$tmp/state.stop")"

# interrupt dmioctl|server: at some time after the instant.
interrupt ()
{
  local backup
  rm -f thaw
  # shellcheck disable=SC2016
  "${no_aslr[@]}" "$DMIOCTL" backup --exec 'touch $1' image &
  backup=$!
  wait_for test -e thaw
  sleep "0.0$((RANDOM % 5))"
  if [ "$1" = server ]; then
    crash_server
    wait_for has_ended "$writer"
    dmioctl start
    start_load
  else
    kill -KILL "$backup" || echo "it had ended"
  fi
  wait_for has_ended "$backup"
  wait "$backup" || echo "interrupted: $1"
}

for integrity in '' --no-integrity; do
  dmioctl create m $integrity --size 18M legs/a legs/b
  head -c 24 /dev/zero > state
  start_load
  for (( round = 0; round < rounds; round++ )); do
    case $((round % 5)) in
      1) interrupt dmioctl ;;
      2) interrupt server ;;
    esac
    # shellcheck disable=SC2016
    dmioctl backup --exec 'cp state $1' image
    "${sequence[@]}" check image freeze thaw
  done
  touch state.stop
  wait_for has_ended "$writer"
  wait "$writer"
  dmioctl backup image
  is_current image
  "${sequence[@]}" check image state state
  scribble image 100
  ! "${sequence[@]}" check image state state || die "the check notices nothing"
  dmioctl destroy m
  rm legs/* image*
done

dmioctl create m --size 80M legs/a
change 'write -P 0x11 0 80M'
bounded /usr/bin/python3 "$srcdir/backup/stalled.py" "$DMIO_ROOT/run/dmio/m/control" "$(dmioctl uri m)"
change 'read -P 0x33 20M 60M'
dmioctl stop
