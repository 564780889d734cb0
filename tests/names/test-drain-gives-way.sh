#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# A start takes its volume from the server of 'machine drain', which goes on with the new server.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=names/named.sh
. "$srcdir/names/named.sh"
# shellcheck source=lib/leg-servers.sh
. "$srcdir/lib/leg-servers.sh"
# shellcheck source=names/cluster.sh
. "$srcdir/names/cluster.sh"
set -x

for m in n s w e; do
  boot $m
done
on one
dmioctl create vol --size 4M "$(at n)" "$(at s)" "$(at w)"
ask vol "write 0 4194304 3" flush
run=$(status vol .run_id)
dmioctl set resync-rate=1K
dmioctl stop vol

on two
dmioctl machine add "$(at n)" "$(at e)"
dmioctl machine drain "$(at w)" > drain.text 2>&1 &
drain=$!
wait_for cmp -n 512 n/vol/leg.img e/vol/leg.img
on one
# The first try is refused as if both servers had chosen their terms at the same moment.
before_nbdkit <<EOF
if mkdir "$tmp/refused" 2> /dev/null; then
  echo "nbdkit: error: a server on host two--maintenance has taken it, with term 2" >&2
  exit 1
fi
EOF
dmioctl start vol
[ -d refused ]
[ "$(status vol .run_id)" = "$run" ]
ask vol "write 0 4096 4" flush
dmioctl rate none
wait $drain
grep 'vol has moved' drain.text
wait_for has vol 3 3
dmioctl stop vol
cmp n/vol/leg.img e/vol/leg.img
stop_named n s w e
