#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# Q3: all machines lose their caches, and the server is started again only when reconnect-window= has
# passed.  A program that may have been its client all that time is still told.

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
dmioctl create vol --size 4M "$(at n)" "$(at s)" "$(at w)"
dmioctl set reconnect-window=8
dmioctl restart vol
mkfifo go
bounded /usr/bin/python3 -c 'import os, sys
open("waiting", "w").close()
os.execv(sys.executable, [sys.executable, sys.argv[1], open("go").read().strip()] + sys.argv[2:])' \
  "$srcdir/lib/client.py" "flush EIO" flush &
older=$!
wait_for test -e waiting
ask vol "write 0 4096 1" flush "write 0 4096 2"
signal_server KILL vol
for m in n s w; do
  kill_named $m
  boot $m
done
sleep 24 # the log has the last write up to 15 s later than it was
dmioctl start vol --takeover
dmioctl uri vol > go
wait $older
ask vol flush
dmioctl events --since 0 --timeout 0 | grep 'writes-lost.*older than the loss'
dmioctl stop vol
stop_named n s w
