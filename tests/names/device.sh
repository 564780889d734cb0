# shellcheck shell=bash disable=SC2154
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# For tests with attached devices, by FUSE and loop devices.  Sourced after named.sh.

[[ -n ${DMIO_OWN_MOUNTS:-} && -w /dev/loop-control && -w /dev/fuse ]] ||
  skip "it needs root, a mount namespace, FUSE and loop devices"
requires mkfs.ext4 e2fsprogs

# No module is loaded for a test.
mkdir no-modules mnt
ln -s /bin/false no-modules/modprobe
PATH=$tmp/no-modules:$PATH

# holders PATTERN: the processes that have such a file open.
holders ()
{
  local -
  set +x
  { find /proc/[0-9]*/fd -lname "$(realpath -m "$1")" 2> /dev/null || true; } | cut -d/ -f3 | sort -u
}

# relay NAME
relay ()
{
  holders "$DMIO_ROOT/run/dmio/$1@attach/state"
}

# The guard of a device may not have the time to take it away.
end_devices ()
{
  local state name
  for state in "$tmp"/*/run/dmio/*@attach/state; do
    name=$(basename "${state%@attach/*}")
    [ ! -e "${state%/run/dmio/*}/etc/dmio/${name%@*}.conf" ] || DMIO_ROOT=${state%/run/dmio/*} dmioctl detach --if-dead "$name"
  done
}
# shellcheck disable=SC2016
at_exit 'kill -KILL $(holders "$tmp/*@attach/lock") $(holders "$memory/*@attach/lock"); end_devices; umount -l "$tmp/mnt"'

# causes NAME "CAUSE...": its health has these.
causes ()
{
  [ "$(status "$1" '[.health.problems[].cause] | join(" ")')" = "$2" ]
}

# told NAME EVENT COUNT
told ()
{
  [ "$(dmioctl events "$1" --since 0 --timeout 0 | grep -c "\"event\":\"$2\"")" -eq "$3" ]
}

# put DEVICE BLOCK BYTE: acknowledged, but not flushed.
put ()
{
  head -c 4096 /dev/zero | tr '\0' "\\$(printf %o "$3")" |
    bounded dd "of=$1" bs=4096 "seek=$2" iflag=fullblock oflag=direct conv=notrunc status=none
}
