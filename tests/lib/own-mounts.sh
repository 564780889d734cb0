# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
# shellcheck shell=bash
#
# For a test that unmounts a device and needs it free.  Sourced before functions.sh, it starts the
# test again in a mount namespace of its own.  A namespace that another test makes meanwhile would
# otherwise get a copy of the mount, and keep the device in use.

if [ -z "${DMIO_OWN_MOUNTS:-}" ] && unshare --mount true 2> /dev/null; then
  DMIO_OWN_MOUNTS=1 exec unshare --mount bash "$0" "$@"
fi
