# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# shellcheck shell=bash disable=SC2154  # the variables of functions.sh
#
# Leg servers for the tests of dmio-csi, which are in Python.  Sourced after functions.sh.

# shellcheck source=names/named.sh
. "$srcdir/names/named.sh"
# shellcheck source=lib/leg-servers.sh
. "$srcdir/lib/leg-servers.sh"
# shellcheck source=names/cluster.sh
. "$srcdir/names/cluster.sh"
[ -e "${DMIOCTL%/*}/dmio-csi" ] || skip "dmio-csi is not built, see HACKING.md"
requires protoc protobuf-compiler
requires_python_nbd
/usr/bin/python3 -c 'import grpc, google.protobuf' || skip "install python3-grpcio and python3-protobuf"

# Relays come first: nothing that waits for a device can end before them.  kill leaves alone
# what is not this test's.
end_drivers ()
{
  local program
  for program in dmioctl dmio-csi nbdkit; do
    # shellcheck disable=SC2046
    kill -KILL $(grep -sxl "$program" /proc/[0-9]*/comm | cut -d/ -f3) 2> /dev/null
  done
}

# drive SCRIPT MACHINE...
drive ()
{
  local machine
  at_exit end_drivers
  protoc "--proto_path=$srcdir/../plugin/csi" --python_out=. csi.proto registration.proto
  for machine in "${@:2}"; do
    boot "$machine"
  done
  DMIO_TIMEOUT=900 bounded "${with_nbdkit[@]}" env "PYTHONPATH=$tmp" "DMIOCTL=$DMIOCTL" \
    "${no_aslr[@]}" /usr/bin/python3 -B "$srcdir/csi/$1" "${@:2}"
  for machine in "${@:2}"; do
    kill_named "$machine"
  done
}
