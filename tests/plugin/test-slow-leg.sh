#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# A leg that is much slower than the others is taken out, and comes back when it is quick or needed;
# one that is a little slower, or as slow as all, stays (P3).

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=lib/mirror.sh
. "$srcdir/lib/mirror.sh"
# shellcheck source=lib/leg-servers.sh
. "$srcdir/lib/leg-servers.sh"
requires_python_nbd
set -x

cat > writer.py << 'END'
import os
import sys
import time

import nbd

h = nbd.NBD()
h.connect_uri(sys.argv[1])
data = nbd.Buffer.from_bytearray(bytearray(os.urandom(int(sys.argv[3]))))
cookies, n = [], 0
print("running", flush=True)
while (goes_on := not os.path.exists("enough")) or cookies:
    if len(cookies) < int(sys.argv[2]) and goes_on:
        cookies.append(h.aio_pwrite(data, n % 256 * 4096))
        n += 1
        time.sleep(0.005)
    else:
        h.poll(-1)
        cookies = [c for c in cookies if not h.aio_command_completed(c)]
h.shutdown()
END

# serve NAME MILLISECONDS: a disk that does one write at a time.
serve ()
{
  [ -z "${named_pid[$1]-}" ] || has_ended "${named_pid[$1]}" || kill_named "$1"
  rm -f "$1.sock"
  start_leg "$1" --filter=noparallel --filter=delay serialize=all-requests "wdelay=$2ms" \
            "rdelay=$(( $2 * ${reads:-0} ))ms"
}

# begin "MILLISECONDS..." PARAMETER...
begin ()
{
  local ms n=0 legs=()
  for ms in $1; do
    rm -f $n.img*
    make_regions 4M $n.img
    serve $n "$ms"
    legs+=("$(uri_of $n)")
    n=$(( n + 1 ))
  done
  rm -f log* enough
  start_mirror "${legs[@]}" log=log.img init=clean "${@:2}"
  start_in_background "$python" writer.py "$uri" "${depth:-16}" "${bytes:-4096}"
}

end ()
{
  local n
  touch enough
  end_load
  stop_server
  for n in "${!named_pid[@]}"; do
    has_ended "${named_pid[$n]}" || kill_named "$n"
  done
  named_pid=()
}

count ()
{
  dmioctl events --since 0 --timeout 0 | jq -s --arg event "$1" 'map(select(.event == $event)) | length'
}

is_out ()
{
  [[ $(status ".legs[$1].reason") == *"much slower"* ]]
}

# Its proofs fail meanwhile.
comes_back ()
{
  depth=2 begin "10 10 300"
  told leg-slow
  wait_for is_out 2
  sleep 8
  [ "$(count leg-recovering)" -eq 0 ]
  serve 2 0
  wait_in_sync 120
  [ "$(count leg-failed)" -eq 1 ]
  end
  same {0,1,2}.img
}

is_needed ()
{
  begin "0 0 100"
  wait_for is_out 2
  kill_named 1
  wait_for has_state 2 "in sync"
  end
  same {0,2}.img
}

stays_with_warning ()
{
  begin "$@"
  told leg-slow
  sleep 2
  [ "$(status '[.health.problems[].cause] | join(" ")')" = leg-slow ]
  end
}

nothing_happens ()
{
  begin "$@"
  sleep 9
  [ "$(count leg-slow)" -eq 0 ]
  [ "$(count leg-failed)" -eq 0 ]
  end
}

# Each stall is far shorter than timeout=, and most requests are quick.
stalls ()
{
  depth=2 begin "0 0 0"
  thaw_commands+=("kill -CONT ${named_pid[2]} 2> /dev/null")
  for n in {1..6}; do
    kill -STOP "${named_pid[2]}"
    sleep 1.5
    kill -CONT "${named_pid[2]}"
    sleep 0.5
    [ "$n" -gt 2 ] || [ "$(count leg-slow)" -eq 0 ]
  done
  told leg-slow
  told leg-failed
  wait_in_sync 120
  end
  same {0,1,2}.img
}

# As on a cable that loses a few packets.
short_stalls ()
{
  depth=1 begin "0 0 0"
  thaw_commands+=("kill -CONT ${named_pid[2]} 2> /dev/null")
  until [ -e mended ] || [ $SECONDS -gt 1200 ]; do
    command kill -STOP "${named_pid[2]}"
    sleep 0.25
    command kill -CONT "${named_pid[2]}"
    sleep 0.1
  done &
  local cable=$!
  wait_for is_out 2
  touch mended
  wait $cable
  wait_in_sync 120
  end
  same {0,1,2}.img
}

# As when that is the cable of this host.
all_stall_in_turn ()
{
  depth=1 begin "0 0" slow=drop
  thaw_commands+=("kill -CONT ${named_pid[*]} 2> /dev/null")
  for n in {1..50}; do
    kill -STOP "${named_pid[$(( n % 2 ))]}"
    sleep 0.25
    kill -CONT "${named_pid[$(( n % 2 ))]}"
    sleep 0.05
  done
  [ "$(count leg-failed)" -eq 0 ]
  end
}

comes_back
nothing_happens "15 15 30"
stays_with_warning "0 200"
[ -z "${DMIO_SHORT:-}" ] || exit 0

stalls
short_stalls
all_stall_in_turn
is_needed
# Writes to parts of blocks lose most of their time in reading the rest.
depth=1 bytes=512 reads=5 begin "40 0 0" integrity=on
wait_for is_out 0
end
nothing_happens "30 30 30"
stays_with_warning "0 0 200" slow=keep
begin "0 200" slow=drop
wait_for is_out 1
end
refused_mirror 'slow=sometimes.*auto.*drop.*keep' 0.img slow=sometimes
refused_mirror 'timeout=0.*out of range' 0.img,timeout=0
