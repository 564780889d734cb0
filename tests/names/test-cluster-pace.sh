#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# No machine sets the pace by its vote, and one that is slow gets scattered blocks many at a time (P3).

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=names/named.sh
. "$srcdir/names/named.sh"
# shellcheck source=lib/leg-servers.sh
. "$srcdir/lib/leg-servers.sh"
# shellcheck source=names/cluster.sh
. "$srcdir/names/cluster.sh"
requires_python_nbd
set -x

# 'python -c "$flusher" URI' goes on until the file "enough" exists.
flusher='
import nbd, os, sys, time
h = nbd.NBD()
h.connect_uri(sys.argv[1])
while not os.path.exists("enough"):
    h.pwrite(os.urandom(4096), 0)
    h.flush()
    time.sleep(0.02)
h.shutdown()'

has_votes ()
{
  [ "$(status "$1" .log.copies)" -eq "$2" ]
}

# It rests while it is slow, unless it is needed.
slow_witness ()
{
  dmioctl create two --size 4M "$(at n)" "$(at s)" "$(at far),witness"
  timeout 600 "$python" -c "$flusher" "$(dmioctl uri two)" &
  local load=$!
  touch slow
  wait_for has_votes two 2
  dmioctl -m two status | grep 'log copy.*far.*much slower'
  if [ -z "${DMIO_SHORT:-}" ]; then
    sleep 12
    [ "$(grep -c 'far.*it is in use' "$DMIO_ROOT/var/lib/dmio/two.messages")" -eq 0 ]
    kill_named s
    ask two "write 4096 4096 1" flush
    boot s
    wait_for has_rested_twice
  fi
  rm slow
  wait_for has two 2 3
  touch enough
  wait $load
  dmioctl stop two
  same {n,s}/two/leg.img
}

has_rested_twice ()
{
  [ "$(grep -c 'far.*much slower' "$DMIO_ROOT/var/lib/dmio/two.messages")" -eq 2 ]
}

fail_of_stopped_machine ()
{
  dmioctl create vol --size 4M "$(at n)" "$(at s)" "$(at w)"
  exits 0 'timeout=5 .*overrides it' -m vol set timeout=1h
  sed -i /^timeout=/d "$DMIO_ROOT/etc/dmio/vol.conf"
  restart_with vol
  thaw_commands+=("kill -CONT ${named_pid[w]} 2> /dev/null")
  kill -STOP "${named_pid[w]}"
  dmioctl -m vol fail 2
  ask vol "write 0 4096 1" flush
  kill -CONT "${named_pid[w]}"
  wait_for has_votes vol 3
  dmioctl stop vol
}

backup_without_majority ()
{
  dmioctl create cut --size 4M "$(at n)" "$(at s)" "$(at w)"
  thaw_commands+=("kill -CONT ${named_pid[s]} ${named_pid[w]} 2> /dev/null")
  dmioctl -m cut backup image
  ask cut "write 0 4096 1" flush
  exits 1 'no majority.*bring a machine back' -m cut backup --timeout 3 image \
        --exec "touch frozen; timeout 120 sh -c 'until [ -e lost ]; do sleep 0.1; done'" &
  local backup=$!
  wait_for test -e frozen
  kill -STOP "${named_pid[s]}" "${named_pid[w]}"
  wait_for has_votes cut 0
  touch lost
  wait $backup
  exits 1 'no majority' -m cut backup image
  kill -CONT "${named_pid[s]}" "${named_pid[w]}"
  dmioctl -m cut wait
  dmioctl -m cut backup image
  dmioctl stop cut
}

scattered_blocks ()
{
  local block writes=()
  boot e --filter=log --filter=delay "logfile=$tmp/requests" wdelay=10ms
  random_file data $(( 2 << 20 ))
  dmioctl create few --from data "$(at n)" "$(at s)" "$(at e)"
  dmioctl -m few wait
  dmioctl -m few fail 2
  for block in {0..510..2}; do
    writes+=("write $(( block * 4096 )) 4096 7")
  done
  ask few "${writes[@]}" flush
  local before
  before=$(wc -l < requests)
  dmioctl -m few add 2
  dmioctl -m few wait
  dmioctl stop few
  same {n,s,e}/few/leg.img
  awk -v "from=$before" '/ Write id/ { if (++n > most && NR > from) most = n } /\.\.\.Write id/ { n-- }
                         END { print most; exit most < 4 }' requests
  stop_named e
}

# A create needs all its legs, so it waits for a slow one.
slow_restore ()
{
  random_file large 24M
  boot r --filter=rate rate=24M burstiness=0.1
  dmioctl create restored --from large "$(at n)" "$(at s)" "$(at r)"
  cmp large r/restored/leg.img
  dmioctl stop restored
  stop_named r
}

for m in n s w; do
  boot $m
done
"$python" "$srcdir/names/distant.py" far.sock w.sock slow 9>&- &
at_exit "kill $!"
wait_for test -S far.sock
on one
cases='scattered_blocks slow_witness fail_of_stopped_machine backup_without_majority slow_restore'
for case in ${DMIO_CASES:-$cases}; do
  $case
done
stop_named n s w
