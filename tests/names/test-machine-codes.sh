#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# dmioctl goes by the error codes and the exit status of a server, however that words its messages.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=names/named.sh
. "$srcdir/names/named.sh"
# shellcheck source=lib/leg-servers.sh
. "$srcdir/lib/leg-servers.sh"
# shellcheck source=names/cluster.sh
. "$srcdir/names/cluster.sh"
set -x

on one
bounded "$python" -c '
import json, os, socket
s = socket.socket(socket.AF_UNIX)
s.bind("new.sock")
s.listen()
os.rename("new.sock", "old.sock")
c = s.accept()[0]
c.recv(4096)
text = json.dumps({"jsonrpc": "2.0", "id": 1, "error": {"code": -32601, "message": "unheard of"}})
c.sendall(f"Content-Length: {len(text)}\r\n\r\n{text}".encode())
' &
wait_for test -S old.sock
exits 1 'dmioctl restart' -s old.sock grow --size 8M
wait $!

for m in n s w; do
  boot $m
done
dmioctl create vol --size 4M "$(at n)" "$(at s)" "$(at w)"
dmioctl stop vol

# The first server that dmioctl starts exits with the status in the file 'status'.
before_nbdkit <<END
if [ -e $tmp/status ]; then
  status=\$(cat $tmp/status)
  rm $tmp/status
  echo 'nbdkit: error: other words' >&2
  exit \$status
fi
END
echo 1 > status
exits 1 'other words' grow vol --size 8M
echo 75 > status
exits 0 '8 MiB' grow vol --size 8M
[ ! -e status ]

# A real one says so while the last server may be alive.
dmioctl start vol
signal_server KILL vol
members=()
for m in n s w; do
  for role in region=leg log=log; do
    members+=("${role%=*}=nbds+unix:///vol/${role#*=}?socket=$tmp/$m.sock")
  done
done
status=0
bounded "${nbdkit[@]}" -U - --run true "$DMIO_PLUGIN" "${members[@]}" log-quorum=majority maintenance=yes \
  takeover=if-dead dead-after=1h retry=yes || status=$?
[ $status -eq 75 ]
stop_named n s w
