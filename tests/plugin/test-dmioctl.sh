#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# Each command of dmioctl: what it does, prints and returns.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=lib/mirror.sh
. "$srcdir/lib/mirror.sh"
requires_python_nbd
requires script bsdutils
set -x

# fails CAUSE ARGUMENT...: status 1, and a line on stderr, nothing on stdout.
fails ()
{
  local status=0
  bounded "${no_aslr[@]}" "$DMIOCTL" "${@:2}" > out.text 2> error.text ||
    status=$?
  cat out.text error.text
  [ $status -eq 1 ]
  [ ! -s out.text ]
  grep -E "^dmioctl: .*$1" error.text
}

# Not understood, or nobody there.
export DMIO_ROOT=$tmp/root
all='create, keygen, key rotate, key fetch, key retire, list, start, stop, restart, uri, attach, detach, libvirt-hook, destroy, import, '
all+='machine add, machine drain, heal, machine list, machine prune, machine check, '
all+='machine away, machine back, machine remove, '
all+='examine, label repair, label clear, '
all+='status, events, metrics, wait, fail, add, remove, replace, move, spare add, spare remove, set, '
all+='rename, grow, upgrade, rate, pause, resume, '
all+='log, log list, log add, log remove, log move, '
all+='integrity on, integrity off, scrub, scrub start, scrub pause, scrub resume, scrub stop, scrub status, '
all+='snapshot create, snapshot scheduled, snapshot list, snapshot delete, '
all+='snapshot use, snapshot forget, snapshot rollback, '
all+='backup, backup list, backup verify, backup prune, backup serve, backup scheduled, backup forget, '
all+='backup delete, backup probe, help'
fails "what to do: $all"
fails "unknown command .x.; there are $all" x
fails 'unknown command .x.' -s "$control" x status
fails 'unknown command .x.' help x
fails 'fail: use it with LEG;.*help fail' -s "$control" fail
fails 'add: use it with LEG.SPEC;' -s "$control" add a.img b.img
fails 'status: use it with no argument' -s "$control" status 1
fails '-s SOCKET.*control=' status
fails 'nosuch\.sock.*No such file.*control=' -s nosuch.sock status
fails 'nosuch\.sock.*No such file.*control=' -s nosuch.sock wait --timeout 1
fails '--timeout=-1' -s "$control" wait --timeout=-1
fails 'help' -s "$control" wait --timeout=x
fails 'help' -s "$control" --nonsense status
fails "nknown option --full; see 'dmioctl fail --help'" -s "$control" fail --full 1
bounded "${no_aslr[@]}" "$DMIOCTL" --version | grep -Ex 'dmioctl [0-9.]+'

# The help, of all and of each command, which is the same in both ways to ask for it.  dmioctl(1)
# lists each command, and one of the man pages describes it, with its options.
pages=("$srcdir"/../plugin/{dmioctl,man/dmioctl-*}.pod)
bounded "${no_aslr[@]}" "$DMIOCTL" --help > help.text
bounded "${no_aslr[@]}" "$DMIOCTL" help > other.text
same help.text other.text
mapfile -t commands <<< "${all//, /$'\n'}"
for command in "${commands[@]}"; do
  read -ra words <<< "$command"
  grep -E "^  $command .*[a-z]" help.text
  bounded "${no_aslr[@]}" "$DMIOCTL" help "${words[@]}" > "help-$command.text"
  bounded "${no_aslr[@]}" "$DMIOCTL" "${words[@]}" --help > other.text
  same "help-$command.text" other.text
  grep -E "^  dmioctl $command( |$)" "help-$command.text"
  grep -E "^( $command  |=item B<$command>)" "${pages[0]}"
  grep -F "=item B<$command>" "${pages[@]}"
  sed -n 's/^  \(-., \)\?\(--[a-z-]*\).*/\2/p' "help-$command.text" |
    while read -r option; do
      grep -E "^=item B<$option=?>" "${pages[@]}"
    done
done
grep -e '--timeout=SECONDS' help-wait.text
! grep -e --timeout help-add.text || die "add has an option of wait"

# status, for people.
make_regions 64M a.img 'b b.img' c.img
start_mirror a.img 'b b.img' init=clean
dmioctl status | sed -E 's/since [0-2][0-9]:[0-5][0-9]$/since TIME/' > status.text
cat > expected.text <<TEXT
volume 64 MiB, 2 of 2 legs in sync
region 0   a.img    in sync  since TIME
region 1   b b.img  in sync  since TIME
log $(status .uuid), 2 of 2 copies in use: $tmp/a.img.dmlog, $tmp/b b.img.dmlog
health: ok
TEXT
diff expected.text status.text

# ... and for programs: all that there is, with its type.
dmioctl status --json > status.json
idle='{"rate": 0, "per_second": 0, "mean": 0, "most": 0, "errors": 0}'
jq -e --arg tmp "$tmp" --argjson idle "$idle" '
  (.uuid | test("^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$")) and
  .size == 67108864 and .chunk_size == 1048576 and .quorum == 1 and
  .in_sync == 2 and .degraded == false and .mirrored and .writes_refused == null and .to_reconcile == 0 and
  .compared == 0 and .written == 0 and
  .rate == 0 and .rate_limit == 0 and .paused == false and .term == 1 and
  .log == {"copies": 2, "all": 2, "majority": false, "places": [
    {"number": 0, "place": "\($tmp)/a.img.dmlog", "leg": 0, "in_use": true, "reachable": true},
    {"number": 1, "place": "\($tmp)/b b.img.dmlog", "leg": 1, "in_use": true, "reachable": true}]} and
  (.legs | length) == 2 and .legs[1].room.free > 0 and
  (.legs[1].since | test("^20[0-9]{2}-[0-9]{2}-[0-9]{2}T[0-9:]{8}[.][0-9]{3}Z$")) and
  (.legs[1] | del(.since, .room)) == {"number": 1, "spec": "b b.img", "state": "in sync", "labelled": true,
    "out_of_sync": 0, "progress": 100, "reason": null, "by_user": false, "stuck": false,
    "name": null, "replaces": null, "repaired": 0, "wrong": 0, "reads": $idle, "writes": $idle,
    "flushes": $idle, "reachable": true, "oldest_request": 0, "faults": 0} and
  .health == {"level": "ok", "complete": true, "problems": []} and .damage == []' status.json
dmioctl wait
dmioctl wait --timeout 0

# fail: by number and by name; not the last one.
client "write 0 8388608 0x61" flush
dmioctl fail 1 > fail.text
grep -E '^region 1   b b.img  failed  since [0-9:]{5}: failed by the user' fail.text
[ "$(wc -l < fail.text)" -eq 1 ]
dmioctl status | grep -x 'volume 64 MiB, 1 of 2 legs in sync, degraded'
[ "$(status '.legs[1].by_user')" = true ]
[ "$(status '.legs[1].reason')" != null ]
[ "$(status '.legs[0].by_user')" = false ]
client "write 0 4096 0x62" flush
[ "$(status '.legs[1].out_of_sync')" -ge 1048576 ]
dmioctl status | grep -E '^region 1 .* MiB out of sync$'
fails 'last in sync.*add another' -s "$control" fail 0
fails 'last in sync' -s "$control" fail a.img
fails 'no leg .*/c\.img.*status' -s "$control" fail c.img
fails 'no leg .2.' -s "$control" fail 2
fails 'not in sync yet: 1 of 2' -s "$control" wait --timeout 0.2

# Failed by the user, it stays so over a restart.
stop_server
start_mirror a.img 'b b.img'
[ "$(state 1)" = failed ]
holds 'b b.img' 0 4096 0x61

# add: by number, by name, by another name of the same file.
missed=$(status '.legs[1].out_of_sync')
dmioctl add 1
wait_in_sync
[ "$(state 1)" = 'in sync' ]
holds 'b b.img' 0 4096 0x62

# The chunks that it has missed are compared, and the one block that differs is written.
[ "$(status .compared)" -eq "$missed" ]
[ "$(status .written)" -eq 4096 ]
dmioctl status | grep -x "since the start: $(( missed >> 20 )) MiB compared, 4 KiB written from leg to leg"
dmioctl metrics | grep -x "dmio_compared_bytes_total $missed"
dmioctl metrics | grep -x 'dmio_copied_bytes_total 4096'
dmioctl fail "$PWD/b b.img"
dmioctl add './b b.img'
wait_in_sync
dmioctl fail 'b b.img'
dmioctl add "$PWD/../${PWD##*/}/b b.img"
wait_in_sync
fails 'is a leg already' -s "$control" add 1
fails 'absolute path|No such|leg' -s "$control" add 7
fails 'unknown option' -s "$control" add c.img,nonsense=1
fails 'No such file' -s "$control" add missing.img
fails 'empty' -s "$control" add ''
[ "$(status '.legs | length')" -eq 2 ]
stop_server

# rate, pause and resume.  What is paused ends no wait by itself, so that says why: one that begins
# then, one that is under way, and one with a bar.
start_mirror a.img 'b b.img' resync-rate=1K
dmioctl status | grep -x 'recovery is limited to 1 KiB/s'
for rate in off -1 '' 1x 1MM 8E 99999999999999999999 0x10 none1; do
  fails 'give a number of bytes per second.*none' -s "$control" rate -- "$rate"
done
fails 'SIZE.none' -s "$control" rate
[ "$(status .rate_limit)" = 1024 ]
random_file random 8M
dmioctl fail 1
bounded nbdcopy random "$uri"
dmioctl add 1
wait_for has_state 1 recovering
"${no_aslr[@]}" "$DMIOCTL" -s "$control" wait 2> waited.text &
pid=$!
! dmioctl wait --timeout 0.5 2> error.text || die "in sync at 1 KiB/s"
! grep pause error.text || die "not paused"
dmioctl pause > pause.text
grep -x "recovery is paused until 'dmioctl resume', and then limited to 1 KiB/s" pause.text
! wait $pid || die "in sync, though paused"
grep 'not in sync yet, and recovery is paused' waited.text
fails 'not in sync yet, and recovery is paused until .dmioctl resume.: 1 of 2' -s "$control" wait
! bounded script -qec "${no_aslr[*]} $DMIOCTL -s $control wait" bar.text < /dev/null ||
  die "in sync, though paused"
grep 'recovery is paused until' bar.text

# status --watch: on a terminal only, in 80 columns, with a line and speeds for each leg, and a bar for leg 1.
fails 'this is no terminal' -s "$control" status --watch
status=0
bounded script -qec "timeout --foreground 10 ${no_aslr[*]} $DMIOCTL -s $control status --watch" watch.text \
  < /dev/null || status=$?
[ $status -eq 124 ]
tr -d '\r' < watch.text | sed 's/\x1b\[[?0-9]*[A-Za-z]//g' > drawn.text
cat drawn.text
[ "$(grep -c '^volume 64 MiB, 1 of 2 legs in sync, degraded$' drawn.text)" -ge 2 ]
grep -E '^leg 1   b b.img  recovering +[0-9]+ %' drawn.text
! grep -E 'about|copying' drawn.text || die "copying, though paused"
grep -E '^leg +0 +[0-9.]+ [a-zA-Z]+/s .* 0$' drawn.text
grep -E '^leg +1   \[#* *\] +[0-9]+ %$' drawn.text
[ "$(awk '/^Script/ { next } length > n { n = length } END { print n }' drawn.text)" -le 80 ]

dmioctl rate 3m | grep 'limited to 3 MiB/s'
[ "$(status '[.rate_limit, .paused] | tostring')" = '[3145728,true]' ]
dmioctl rate none > rate.text
grep 'and then not limited' rate.text
left=$(status '.legs[1].out_of_sync')
sleep 1
[ "$left" -gt 0 ]
[ "$(status '.legs[1].out_of_sync')" = "$left" ]
dmioctl resume > resume.text
grep -x 'recovery is not limited' resume.text
wait_in_sync
dmioctl pause
dmioctl wait
stop_server
same a.img 'b b.img'

# A bar on a terminal: it never goes back, and ends with 100 %.
start_mirror a.img 'b b.img' resync-rate=1K
random_file random 8M
dmioctl fail 1
bounded nbdcopy random "$uri"
dmioctl add 1
rm bar.text
bounded script -qefc "${no_aslr[*]} $DMIOCTL -s $control wait" bar.text < /dev/null &
pid=$!
wait_for grep -sq ' %' bar.text
dmioctl rate 1M
wait $pid
wait_in_sync 0
tr '\r' '\n' < bar.text | sed -n 's/.*\] *\([0-9]*\) %.*/\1/p' > percent.text
cat percent.text
sort -n -c percent.text
[ "$(tail -n 1 percent.text)" -eq 100 ]
[ "$(sort -un percent.text | wc -l)" -ge 3 ]
stop_server
cmp a.img 'b b.img'

# Without a log there is nothing to fail or to add.
start_mirror a.img 'b b.img' log=none
dmioctl status | grep -x 'no log: nothing that fails is remembered'
[ "$(status .uuid)" = null ]
dmioctl wait
fails 'log=none' -s "$control" fail 1
fails 'log=none' -s "$control" add c.img
fails 'log=none' -s "$control" rate 1M
fails 'log=none' -s "$control" pause
fails 'log=none' -s "$control" resume
stop_server

# A server that ends the connection, before or after it has read what is asked of it.
for reads in 0 1; do
  bounded "$python" - "$reads" <<'SERVER' &
import os
import socket
import sys

with socket.socket(socket.AF_UNIX) as listener:
    listener.bind("begins.sock")
    listener.listen()
    os.rename("begins.sock", "ends.sock")
    connection, _ = listener.accept()
    if sys.argv[1] == "1":
        connection.recv(1)
    connection.close()
SERVER
  pid=$!
  wait_for [ -S ends.sock ]
  fails 'the server has ended the connection' -s ends.sock status
  wait "$pid"
  rm ends.sock
done
