#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# A server that can start no further thread still stops in order while a client is connected.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=names/named.sh
. "$srcdir/names/named.sh"
# shellcheck source=lib/leg-servers.sh
. "$srcdir/lib/leg-servers.sh"
# shellcheck source=names/cluster.sh
. "$srcdir/names/cluster.sh"
requires prlimit util-linux
set -x

for m in n s w; do
  boot $m
done
on one
# The limit does not bind root, and the build tree may be closed to others.
if is_root; then
  mkdir -p copy/.libs
  cp "$DMIO_PLUGIN" copy/.libs
  cp "$DMIOCTL" copy
  DMIOCTL=$tmp/copy/dmioctl
  chown -R 64735 "$tmp" "$memory"
  runner=(setpriv --reuid 64735 --regid 64735 --clear-groups)
fi
dmioctl create vol --size 8M "$(at n)" "$(at s)" "$(at w)"
pid=$(< "$DMIO_ROOT/run/dmio/vol/pid")
start_in_background timeout 120 "$python" -m nbd -u "$(dmioctl uri vol)" -c '
h.pwrite(b"\1" * 4096, 0)
print("running", flush=True)
while not h.aio_is_dead() and not h.aio_is_closed():
    try:
        h.poll(-1)
    except nbd.Error:
        pass'

"${runner[@]}" prlimit --pid "$pid" --nproc=1:
dmioctl stop vol
end_load
dmioctl start vol 2> said.text
! grep 'did not end in order' said.text one/var/lib/dmio/vol.messages || die "it has crashed"
ask vol "read 0 4096 1"
dmioctl stop vol
stop_named n s w
