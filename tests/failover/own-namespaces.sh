# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
# shellcheck shell=bash
#
# Sourced before functions.sh, it starts the script again as the first process of new namespaces, for nodes.sh.

own_namespaces=(unshare --net --mount --pid --fork --kill-child --mount-proc)
if [ -z "${DMIO_OWN_NAMESPACES:-}" ] && "${own_namespaces[@]}" true 2> /dev/null; then
  DMIO_OWN_NAMESPACES=1 exec "${own_namespaces[@]}" bash "$0" "$@"
fi
