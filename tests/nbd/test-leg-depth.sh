#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# A leg server has one thread for each connection.  It works on 16 requests at once if its disk is
# slow, and loses those threads when it is idle.  It outlives a mirror that dies with all of them in
# use.  Reads do not wait behind flushes.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=lib/mirror.sh
. "$srcdir/lib/mirror.sh"
# shellcheck source=lib/leg-servers.sh
. "$srcdir/lib/leg-servers.sh"
set -x

# Writes at depth 16 until there is a file "enough".
cat > writer.py <<'PYTHON'
import nbd, os, sys
h = nbd.NBD()
h.connect_uri(sys.argv[1])
print("running", flush=True)
n = 0
while not os.path.exists("enough"):
    n += 1
    block = nbd.Buffer.from_bytearray(bytearray([n % 255 + 1]) * 4096)
    for cookie in [h.aio_pwrite(block, i * 4096) for i in range(16)]:
        while not h.aio_command_completed(cookie):
            h.poll(-1)
h.flush()
h.shutdown()
PYTHON

has_had_16 ()
{
  awk '/ Write id=/ { begun[$3 $5]; if (++n == 16) found = 1 }
       /\.\.\.Write id=/ && ($3 $5) in begun { n-- }
       END { exit !found }' requests
}

has_few_threads ()
{
  [ "$(awk '$1 == "Threads:" { print $2 }' "/proc/${named_pid[a]}/status")" -le 8 ]
}

begin_writes ()
{
  rm -f enough
  : > requests
  start_in_background "$python" writer.py "$uri"
  wait_for has_had_16
}

make_regions 1M a.img b.img
launch_named a -U "$tmp/a.sock" --filter=log --filter=delay "$leg_plugin" a.img \
  logfile=requests logappend=true wdelay=50ms
await_named a
start_mirror "$(uri_of a)" b.img init=clean

begin_writes
touch enough
wait_for has_ended "$load_pid"
end_load
same a.img b.img
wait_for has_few_threads
not_logged 'lost|failed'

begin_writes
kill_server
wait_for has_ended "$load_pid"
forget_server "$load_pid"
wait_for has_few_threads
start_mirror "$(uri_of a)" b.img
wait_in_sync 60
stop_server
same a.img b.img
stop_named a

launch_named a -U "$tmp/a.sock" --filter=delay "$leg_plugin" a.img wdelay=1000
await_named a
start_mirror "$(uri_of a)" b.img,write-mostly timeout=1000
bounded "$python" -c 'import nbd, os, sys, time
h = nbd.NBD()
h.connect_uri(sys.argv[1])
block = nbd.Buffer.from_bytearray(bytearray(4096))
for i in range(2):
    h.aio_pwrite(block, i * 4096, flags=nbd.CMD_FLAG_FUA)
time.sleep(0.5)
h.pread(4096, 65536)
os._exit(h.aio_in_flight() != 2)' "$uri"
kill_server
kill_named a
