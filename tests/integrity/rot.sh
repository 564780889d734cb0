# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
# shellcheck shell=bash
#
# What the tests of checksums on named mirrors share.  Sourced after named.sh.

requires_python_nbd

# use REQUEST...: of the mirror "vol"; see client.py.
use ()
{
  uri=$(dmioctl uri vol) client "$@"
}

# rot FILE OFFSET: the block there changes by itself, so the times of the file stay.
rot ()
{
  /usr/bin/python3 -c 'import os, sys
before, fd = os.stat(sys.argv[1]), os.open(sys.argv[1], os.O_WRONLY)
os.pwrite(fd, b"\xee" * 4096, int(sys.argv[2]))
os.fsync(fd)
os.utime(sys.argv[1], ns=(before.st_atime_ns, before.st_mtime_ns))' "$@"
}

# block_is FILE OFFSET BYTE: the byte is in hexadecimal.
block_is ()
{
  [ "$(od -An -v -tx1 -j "$2" -N 4096 "$1" | tr -s ' \n' '\n' | sort -u | xargs)" = "$3" ]
}

# has_event EVENT REGEXP
has_event ()
{
  dmioctl -m vol events --since 0 --timeout 0 |
    jq -r --arg event "$1" 'select(.event == $event).message' | grep -E -- "$2"
}

# crash_server: of the mirror "vol".
crash_server ()
{
  local pid
  pid=$(< "$DMIO_ROOT/run/dmio/vol/pid")
  kill -KILL "$pid"
  wait_for has_ended "$pid"
}
