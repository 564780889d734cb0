#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# Machines with TLS that are named by an IPv6 address.

if [ -z "${DMIO_OWN_NETWORK:-}" ] && unshare --net true 2> /dev/null; then
  DMIO_OWN_NETWORK=1 exec unshare --net bash "$0" "$@"
fi
# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=names/named.sh
. "$srcdir/names/named.sh"
# shellcheck source=lib/leg-servers.sh
. "$srcdir/lib/leg-servers.sh"
# shellcheck source=names/cluster.sh
. "$srcdir/names/cluster.sh"
[ -n "${DMIO_OWN_NETWORK:-}" ] || skip "it needs a network namespace"
ip link set lo up
ip -6 address show lo | grep ::1 || skip "the kernel has no IPv6"
set -x

machines=()
for port in 10809 10810 10811; do
  mkdir $port
  launch_named $port -i ::1 -p $port --tls=require "--tls-psk=$tmp/key.psk" "$leg_plugin" dir=$port
  await_named $port
  machines+=("nbds://[::1]:$port")
done
on one
dmioctl create vol --size 1M 'nbds://[::1]' "${machines[@]:1}"
ask vol "write 0 4096 7" flush
dmioctl restart vol
wait_for has vol 3 3
ask vol "read 0 4096 7"
dmioctl stop vol
stop_named 10809 10810 10811
