#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# With a majority, a client is given no error and no lesser promise: its requests wait (Q2, Q6), it
# is told when writes were lost (Q3), and a server that ends hangs up.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=names/named.sh
. "$srcdir/names/named.sh"
# shellcheck source=lib/leg-servers.sh
. "$srcdir/lib/leg-servers.sh"
# shellcheck source=names/cluster.sh
. "$srcdir/names/cluster.sh"
set -x

for m in n s w; do
  boot $m
done
on one
dmioctl create vol --size 8M "$(at n)" "$(at s)" "$(at w)"
uri=$(dmioctl uri vol)
client "write 0 4096 1" flush

# in_background CODE: for nbdsh.  end_load waits for it.
in_background ()
{
  start_in_background timeout 120 "$python" -m nbd -u "$uri" -c 'print("running", flush=True)' -c "$1"
}

# The user cannot take the quorum away by a slip.
dmioctl -m vol fail 0
exits 1 'quorum' -m vol fail 1
dmioctl -m vol add 0
wait_for has vol 3 3
dmioctl -m vol set quorum=3
dmioctl stop vol
dmioctl start vol
exits 1 'is needed for quorum=3' -m vol remove 1
dmioctl -m vol set quorum=
dmioctl stop vol
dmioctl start vol

# Connections work, but no new one can be made, as while DNS is down.
for m in n s w; do
  mv $m.sock $m.away
done
client "write 0 4096 1"
wait_for eval "dmioctl log n/vol/log.img | grep '^0 bytes dirty:'"
wait_for grep 'no new connection can be made' one/var/lib/dmio/vol.messages
client "write 0 4096 1" flush
has vol 3 3
for m in n s w; do
  mv $m.away $m.sock
done

# No write is acknowledged on one machine alone, and none fails.
kill_named n s
waits "write 4096 4096 2"
in_background 'h.pwrite(b"\3" * 4096, 8192); h.flush()'
boot n
end_load
holds n/vol/leg.img 8192 4096 3
boot s
wait_for has vol 3 3

# A machine is back with an old image of its whole disk, labels and all.
cp -a n n.old
client "write 0 4096 4" flush
kill_named n
for file in n.old/vol/*; do
  dd "if=$file" "of=n/vol/${file##*/}" conv=sparse bs=1M
  touch -r "$file" "n/vol/${file##*/}"
done
boot n
for _ in {1..6}; do
  client "read 0 4096 4"
done
wait_for eval 'has vol 3 3 && holds n/vol/leg.img 0 4096 4'

# A server that is told to end while a request waits.
kill_named n s
in_background '
try:
    h.pwrite(b"\5" * 4096, 0)
except nbd.Error:
    pass
assert h.aio_is_dead() or h.aio_is_closed()'
dmioctl stop vol
end_load
boot n
boot s

# All caches are lost with a write that was not flushed, and the server dies.
dmioctl start vol
wait_for has vol 3 3
client "write 65536 4096 6" "kill $(< "$DMIO_ROOT/run/dmio/vol/pid")"
kill_named n s w
for m in n s w; do
  boot $m
done
on two
dmioctl import "$(at s)" vol
# Only a client that is older than the new server can have lost it (Q3).
mkfifo go
bounded /usr/bin/python3 -c 'import os, sys
open("waiting", "w").close()
os.execv(sys.executable, [sys.executable, sys.argv[1], open("go").read().strip()] + sys.argv[2:])' \
  "$srcdir/lib/client.py" "flush EIO" flush &
older=$!
wait_for test -e waiting
dmioctl start vol
ask vol flush
dmioctl uri vol > go
wait $older
# A window that the user has given is for all, as a proxy may hide their age.
restart_with vol reconnect-window=120
ask vol "flush EIO" flush
dmioctl stop vol
stop_named n s w
