#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# Q1 and Q5 at a start: one machine of three that has something else than it had is no reason to
# refuse, is never read, and is overwritten only if it is not another's.  A takeover that is refused
# leaves the old server alone.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=lib/mirror.sh
. "$srcdir/lib/mirror.sh"
# shellcheck source=lib/leg-servers.sh
. "$srcdir/lib/leg-servers.sh"
# shellcheck source=lib/machines.sh
. "$srcdir/lib/machines.sh"
set -x

take_over ()
{
  start_mirror "${line[@]}" takeover=yes read=first
}

new_cluster p q r
stop_server
new_cluster n s w
[ "$(status '[.legs[].labelled] | all')" = true ]

# Refused.  None of these has raised a term.
old=$server_pid term=$(status .term)
refused_mirror 'is not a leg of this mirror' "${line[@]}" "$(uri_of nowhere)" takeover=yes
refused_mirror 'is not a leg of this mirror' "${line[@]}" "$(uri_of p)" takeover=yes
refused_mirror 'has a log already' "${line[@]}" takeover=yes init=clean
refused_mirror 'cannot be changed' "${line[@]}" takeover=yes chunk=2M
touch refused.sock
refused_mirror 'cannot listen at .*refused.sock' "${line[@]}" takeover=yes
rm refused.sock
for m in n s w; do
  mv $m.sock $m.away
done
refused_mirror 'no region that is in sync is there' "${line[@]}" takeover=yes
for m in n s w; do
  mv $m.away $m.sock
  [[ $(description $m) = "dmio-leg term $term."*"in use" ]]
  [[ $(description ${m}log) = "dmio-leg term $term."*"in use" ]]
done
client "write $block 4096 0x11" flush
server_pid=$old kill_server

# A new disk, in the machine that is read first.
power_off n
new_disk n
boot n
take_over
serves 0x11
wait_in_sync 60
has 0x11 n.img s.img w.img
fill
stop_server

# A disk that fails.
stop_named n
launch_named n -U "$tmp/n.sock" --filter=error "$leg_plugin" n.img error=EIO error-rate=100%
await_named n
take_over
serves 0x11
has_state 0 failed 'out of sync'
stop_server

# Another file under the old label; and the old file, changed.
stop_named n s
cp n.img new.img
mv new.img n.img
printf x | dd of=n.img bs=1 seek=$block conv=notrunc
printf x | dd of=s.img bs=1 seek=$block conv=notrunc
start_leg n
start_leg s
grep 'no longer passes for a leg .* another file' n.log
grep 'no longer passes for a leg .* changed' s.log
take_over
serves 0x11
wait_in_sync 60
has 0x11 n.img s.img w.img

# A leg that has missed a write has the address of one that has not.
kill_named s
client "write $block 4096 0x22" flush
stop_server
kill_named n
serve_at n s.img
serve_at s n.img
take_over
serves 0x22
logged 'is leg 0 of the mirror, which has moved'
not_logged 'unverified'
wait_in_sync 60
has 0x22 n.img s.img w.img
stop_server

# The two ports of a machine are swapped; then it has the members of another mirror.
for files in "wlog.img w.img" "r.img rlog.img"; do
  read -r leg log <<< "$files"
  power_off w
  [ "$leg" != r.img ] || power_off r
  before=$(cat "$leg" "$log" "$leg.dmterm" "$log.dmterm" | cksum)
  serve_at w "$leg"
  serve_at wlog "$log"
  take_over
  serves 0x22
  client "write $block 4096 0x22" flush
  logged 'is not used: it is a .* of mirror'
  stop_server
  [ "$(cat "$leg" "$log" "$leg.dmterm" "$log.dmterm" | cksum)" = "$before" ]
done

# The user gives those up.
take_over
if dmioctl add 2 2> error; then
  die "the leg of another mirror is taken"
fi
grep 'is a leg of mirror .*--overwrite' error
dmioctl add --overwrite 2
wait_for has_state 2 'in sync'
has 0x22 r.img
stop_server
stop_named n nlog s slog w wlog p plog q qlog
