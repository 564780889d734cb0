#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# Whoever looks after a mirror is told what happens to it: in the log, by 'dmioctl events', in the metrics,
# and by the exit status of 'dmioctl status --check'.  Other tests use told for the events that they cause.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=lib/mirror.sh
. "$srcdir/lib/mirror.sh"
# shellcheck source=lib/remotes.sh
. "$srcdir/lib/remotes.sh"
# shellcheck source=lib/scrub.sh
. "$srcdir/lib/scrub.sh"
requires_python_nbd
set -x

# check STATUS REGEXP
check ()
{
  local status=0
  dmioctl status --check > check.text || status=$?
  cat check.text
  [ $status -eq "$1" ]
  [ "$(wc -l < check.text)" -eq 1 ]
  grep -E "$2" check.text
}

# follow FILE [OPTION...]: 'dmioctl events' in the background.
follow ()
{
  "${no_aslr[@]}" "$DMIOCTL" -s "$control" events "${@:2}" > "$1" 2>> follow.log < /dev/null 9>&- &
  servers+=("$!")
  followers+=("$!")
}

has_event ()
{
  jq -es --arg event "$2" 'any(.event == $event)' "$1"
}

make_regions 32M a.img b.img c.img
start_mirror a.img b.img init=clean chunk=64K quorum=2
follow events.json
follow all.json --since 0
cat > program <<'PROGRAM'
#!/bin/sh
echo "$DMIO_NUMBER $DMIO_EVENT ${DMIO_LEG-none} ${DMIO_NAME-none} $DMIO_WARNING" >> told.text
[ "$DMIO_EVENT" != recovery-paused ] || exit 1
PROGRAM
chmod +x program
follow nothing.text --exec "$tmp/program" --since 0
client "write 0 33554432 0x61" flush
check 0 'DMIO OK - volume 32 MiB, 2 of 2 legs in sync$'

# A leg, the quorum, and recovery that takes a while.
dmioctl fail b.img
told leg-failed-by-user writes-refused
check 2 'CRITICAL.*writes are refused: fewer.*quorum.*b\.img\) is failed'
[ "$(status .writes_refused)" != null ]
dmioctl status | grep -E '^writes are refused: fewer'
client "write 0 4096 0x62 EIO"
dmioctl rate 2M
dmioctl add --full b.img
told leg-progress
dmioctl status | grep -E '^region 1 .*recovering .* %  .* MiB to compare, about [0-9]+ (seconds|minutes)'
dmioctl pause
told recovery-paused leg-recovering
dmioctl resume
dmioctl rate none
wait_in_sync
told recovery-resumed leg-in-sync writes-resumed
[ "$(status .writes_refused)" = null ]
check 0 OK
logged 'notice: region 1 \(b\.img\) is in sync: 2 of 2 legs in sync; volume is fully mirrored'
not_logged 'error: .*(in sync|recover|goes on)'

# Somebody else changes a leg while it is not used.
dmioctl add c.img
wait_in_sync
dmioctl fail c.img
check 1 'WARNING.*2 of 3.*c\.img'
sleep 0.1
printf x | dd of=c.img bs=1 seek=4096 conv=notrunc status=none
dmioctl add c.img
wait_in_sync
told leg-changed
dmioctl remove c.img
told leg-removed

# A copy of the log, and the size.
rm a.img.dmlog
told log-copy-failed log-copy-used
printf x | dd of=b.img.dmlog bs=1 seek=$(( 2 * 4096 + 100 )) conv=notrunc status=none
dmioctl scrub start --wait
told log-copy-damaged
holds b.img.dmlog $(( 2 * 4096 + 100 )) 1 0
truncate -s 48M a.img b.img
dmioctl grow
told volume-grown
wait_in_sync

# The program got all, in order, and went on when it failed; so did the others.
wait_for grep volume-grown told.text
cat told.text
cut -d' ' -f1 told.text > numbers.text
seq "$(wc -l < numbers.text)" > expected.text
same numbers.text expected.text
grep -xE '[0-9]+ leg-failed-by-user 1 b\.img 0' told.text
grep -xE '[0-9]+ writes-refused none none 1' told.text
grep "program: failed for recovery-paused" follow.log
wait_for has_event events.json volume-grown
wait_for has_event all.json volume-grown
has_all ()
{
  dmioctl events --since 0 --timeout 0 > now.json
  same now.json all.json
}
wait_for has_all

# The server ends, is gone for a while, and another one begins with a leg that has moved.  All that
# follow go on with that.
stop_server
check 3 'UNKNOWN - .*no server answers'
wait_for has_event events.json server-gone
mv a.img moved.img
mv a.img.dmlog moved.img.dmlog
start_mirror moved.img b.img
wait_for has_event events.json server-back
wait_for has_event events.json leg-moved
wait_for grep -E 'leg-moved 0' told.text
told leg-moved

# Those who ask for what is not kept are told so: 1024 events are.
bounded "$python" - "$control" <<'PYTHON'
import json
import socket
import sys

server = socket.socket(socket.AF_UNIX)
server.connect(sys.argv[1])
answers = server.makefile("rb")
for i in range(1040):
    request = json.dumps({"jsonrpc": "2.0", "id": i, "method": "resume" if i % 2 else "pause"})
    server.sendall(f"Content-Length: {len(request)}\r\n\r\n{request}".encode())
    length = int(answers.readline().split(b":")[1])
    answers.read(len(b"\r\n") + length)
PYTHON
dmioctl events --since 0 --timeout 0 > late.json
head -n 1 late.json | jq -e '.event == "events-gone"'
[ "$(wc -l < late.json)" -eq 1025 ]
stop_server

# A region that comes and goes all the time does not fill the log; programs are told everything.
make_regions 1M f.img g.img
start_mirror f.img g.img init=clean
begun=$SECONDS
for _ in {1..5}; do
  dmioctl fail g.img
  dmioctl add g.img
  wait_in_sync
done
was_in_sync ()
{
  dmioctl events --since 0 --timeout 0 |
    jq -es --argjson times "$1" 'map(select(.event == "leg-in-sync")) | length == $times'
}
wait_for was_in_sync 5
stop_server
if [ $(( SECONDS - begun )) -lt 50 ]; then # after a minute there are more lines
  logged 'g\.img\) is in sync.*and 1 lines before that, which were left out'
  [ "$(grep -c 'g\.img) is in sync' "$server_log")" -eq 5 ]
fi

# After a crash two legs differ in one block of a dirty chunk, and nothing says which is right.
make_regions 1M h.img i.img
start_mirror h.img i.img init=clean
client "write 0 1048576 0x61" "kill $server_pid"
kill_server
block=$(flip i.img 1 1)
start_mirror h.img i.img
wait_in_sync
told data-chosen
logged "notice: 4096 bytes, the first at offset $(( block * 4096 )), differed"
[ "$(status '"\(.compared) \(.written)"')" = '1048576 4096' ]
stop_server
same h.img i.img

# Without a log.
make_regions 1M d.img
start_mirror d.img /dev/full log=none
client "write 0 4096 0x61 ENOSPC"
told leg-out-of-sync
check 2 'CRITICAL.*1 of 2 legs.*/dev/full\) is out of sync'
stop_server

# The only leg is lost with a write that was not flushed.
make_regions 1M e.img
start_remote e nbdkit file "$tmp/e.img"
start_mirror "${remote_uri[e]}" init=clean log=e.log timeout=2
client "write 0 4096 0x61" "kill ${remote_pid[e]}"
kill_remote e
restart_remote e
told leg-used writes-lost
stop_server
end_remote e

end_by_signal "${followers[@]}"
