# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
# shellcheck shell=bash disable=SC2154  # the variables of functions.sh
#
# What the tests of backups share.  Sourced after functions.sh.  The mirror is called m.

# shellcheck source=names/named.sh
. "$srcdir/names/named.sh"
requires qemu-io qemu-utils
export TMPDIR=$tmp

# change COMMAND...: of qemu-io.
change ()
{
  bounded qemu-io -f raw -t writeback "${@/#/-c}" "$(dmioctl uri m)" > /dev/null
}

# sends KIB ARGUMENT...: a backup succeeds, and has sent so much.
sends ()
{
  dmioctl -m m backup --json "${@:2}" > result.json
  [ "$(jq '.sent / 1024' result.json)" -eq "$1" ]
}

# is_current FILE: it begins with all of the volume.
is_current ()
{
  bounded nbdcopy "$(dmioctl uri m)" volume.copy
  cmp -n "$(stat -c %s volume.copy)" volume.copy "$1"
}

crash_server ()
{
  local pid
  pid=$(< "$DMIO_ROOT/run/dmio/m/pid")
  kill -KILL "$pid"
  wait_for has_ended "$pid"
}

# scribble FILE OFFSET
scribble ()
{
  printf scribble | dd "of=$1" bs=1 "seek=$2" conv=notrunc,fsync status=none
}
