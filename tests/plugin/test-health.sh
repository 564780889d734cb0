#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# One health (H1, H2): each cause is brought about, and status, --check, wait, events, metrics and
# the shipped alerts all have to say of it what the table says; and again after a restart.
# promtool judges the alerts in the long run, as its package starts a service.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=lib/mirror.sh
. "$srcdir/lib/mirror.sh"
# shellcheck source=lib/remotes.sh
. "$srcdir/lib/remotes.sh"
# shellcheck source=lib/scrub.sh
. "$srcdir/lib/scrub.sh"
requires nbdfuse libnbd-bin
requires fusermount3 fuse3
requires promtool prometheus
[ -w /dev/fuse ] || skip "no access to /dev/fuse"
$python -c 'import prometheus_client' || skip "install python3-prometheus-client"
rules=$srcdir/../examples/monitoring/dmio.rules.yml

declare -A level_of holds_wait event_of seen
while read -r cause level holds event; do
  level_of[$cause]=$level holds_wait[$cause]=$holds event_of[$cause]=$event
done <<'TABLE'
writes-refused        critical  no   writes-refused
leg-stuck             critical  yes  leg-stuck
leg-not-in-sync       warning   yes  health-changed
leg-unreachable       warning   yes  leg-unreachable
leg-unflushed         warning   yes  writes-lost
leg-hanging           warning   no   leg-hanging
leg-slow              warning   no   leg-slow
leg-unreliable        warning   no   leg-unreliable
no-flush              warning   no   no-flush
space-low             warning   no   space-low
reconciling           warning   yes  health-changed
replacing             ok        yes  health-changed
replace-stuck         warning   yes  replace-stuck
log-copy-unused       warning   yes  health-changed
log-copy-unreachable  warning   yes  log-copy-unreachable
checksum-copy-unused  warning   yes  checksum-copy-failed
checksums-filling     ok        yes  health-changed
damage-repairable     warning   no   damage-listed
damage-undecided      critical  no   damage-listed
damage-unreadable     critical  no   damage-listed
damage-lost           critical  no   damage-listed
spare-unusable        warning   no   spare-unusable
TABLE
levels=(ok warning critical)
moments=()
set -x

has_causes ()
{
  dmioctl status --json > status.json
  [ "$(sed -n 's/.*"cause" *: "\(.*\)".*/\1/p' status.json | sort -u | xargs)" = "$*" ]
}

# has_told_of LEVEL CAUSE...: the last event about health has this level, and each cause has had its
# event.  A mirror that was always healthy has none.
has_told_of ()
{
  local cause
  dmioctl events --since 0 --timeout 0 > events.json
  { echo '"health is ok'; cat events.json; } | grep -o '"health is [a-z]*' | tail -n 1 |
    grep -qx "\"health is $1" || return 1
  for cause in "${@:2}"; do
    grep -Eq "\"event\" *: *\"${event_of[$cause]}\"" events.json || return 1
  done
}

# shows CAUSE...: in the order of the alphabet.  The mirror has these problems and no others.
shows ()
{
  local cause code=0 complete=1 got=0 moment=moment${#moments[@]}

  for cause; do
    seen[$cause]=yes
    [ "${level_of[$cause]}" != warning ] || code=$(( code > 1 ? code : 1 ))
    [ "${level_of[$cause]}" != critical ] || code=2
    [ "${holds_wait[$cause]}" = no ] || complete=0
  done
  wait_for has_causes "$@" || die "not '$*': $(jq -c .health status.json)"
  jq -e --arg level "${levels[code]}" --argjson complete $complete \
    '.health | select(.level == $level and .complete == ($complete == 1))
     | [.problems[] | [.cause, .level]]' status.json > "$moment.expected"

  dmioctl status | grep -x "health: ${levels[code]}"
  dmioctl status --check > check.text || got=$?
  [ $got -eq $code ]
  grep "^DMIO ${levels[code]^^} - " check.text
  got=1
  dmioctl wait --timeout 0 || got=0
  [ $got -eq $complete ]

  dmioctl metrics > "$moment"
  moments+=("$moment")
  grep -x "dmio_health $code" "$moment"
  grep -x "dmio_complete $complete" "$moment"
  wait_for has_told_of "${levels[code]}" "$@" || die "events are missing: $(cat events.json)"
  for cause; do
    grep "^dmio_problem{cause=\"$cause\",severity=\"${level_of[$cause]}\"" "$moment"
    [ "${level_of[$cause]}" = ok ] || grep -F "cause=\"$cause\"" "$rules"
  done
}

# new_mirror PARAMETER...: the legs and all that is beside them are new.
new_mirror ()
{
  rm -rf -- ?.img.*
  line=("$@")
  start_mirror "$@" init=clean
}

restart ()
{
  stop_server
  start_mirror "${line[@]}" "$@"
}

crash_and_restart ()
{
  kill_server
  start_mirror "${line[@]}" "$@"
}

fill ()
{
  random_file a.img 1048576
  cp a.img b.img
  cp a.img c.img
}

# scrub_gives STATUS OPTION...
scrub_gives ()
{
  local got=0
  dmioctl scrub start --wait "${@:2}" || got=$?
  [ $got -eq "$1" ]
}

# A healthy mirror; and the formats of the metrics, with a name that needs escapes.
fill
new_mirror a.img 'b.img,name=rack|"2\"'
shows
port=$($python -c 'import socket; s = socket.socket(); s.bind(("127.0.0.1", 0))
print(s.getsockname()[1])')
"${no_aslr[@]}" "$DMIOCTL" -s "$control" metrics --listen "$port" < /dev/null &
listener=$!
servers+=("$listener")
wait_for eval "(: < /dev/tcp/127.0.0.1/$port) 2> /dev/null"
dmioctl fail 1
# shellcheck disable=SC2016
wait_for eval '[ "$(status ".legs[1].room")" = null ]' # it is closed, so its series end
shows leg-not-in-sync log-copy-unused
bounded "$python" "$srcdir/plugin/check-metrics.py" formats "${moments[-1]}" "$port"
end_by_signal "$listener"
dmioctl metrics --classic > classic.text
bounded promtool check metrics < classic.text

# States of legs.
restart quorum=2
shows leg-not-in-sync log-copy-unused writes-refused
restart quorum=2
shows leg-not-in-sync log-copy-unused writes-refused
line=(a.img degraded=yes)
restart
shows leg-stuck
restart
shows leg-stuck
stop_server

# After a crash.  Each start compares its first MiB before the limit holds it back.
make_regions 16M a.img b.img
new_mirror a.img b.img chunk=64K
client "write 0 16777216 1" "kill $server_pid"
crash_and_restart resync-rate=1
shows reconciling
restart resync-rate=1
shows reconciling
dmioctl rate none
shows
stop_server

# A replace, whose end is part of 'wait'; and one that cannot end.
random_file a.img 16777216
cp a.img b.img
make_regions 16M 'c|.img'
new_mirror a.img b.img chunk=64K resync-rate=1
dmioctl replace 1 'c|.img'
shows replacing
line=(a.img b.img 'c|.img' resync-rate=1)
restart
shows replacing
dmioctl rate none
wait_in_sync 120
[ "$(status '.legs | length')" -eq 2 ]
dmioctl fail 'c|.img'
shows leg-not-in-sync log-copy-unused
grep -F 'c\x7c.img' check.text # '|' would begin performance data
stop_server

fill
start_remote c nbdkit -t 1 file "$tmp/c.img"
new_mirror a.img
dmioctl replace 0 "${remote_uri[c]}" # the only copy of the log would go with the old leg
shows replace-stuck
restart "${remote_uri[c]}"
shows replace-stuck
stop_server

# Servers die while nothing is written.
fill
new_mirror a.img "${remote_uri[c]}"
kill_remote c
shows leg-unreachable
grep -E '^dmio_leg_reachable\{leg="1".*\} 0$' "${moments[-1]}"
restart_remote c
shows
told leg-reachable
kill_remote c
restart degraded=yes
shows leg-not-in-sync
stop_server

restart_remote c
rm a.img.*
start_dmio a.img "${remote_uri[c]}" "control=$control"
kill_remote c
shows leg-unreachable writes-refused
stop_server

make_regions 4M x.img
start_remote x nbdkit -t 1 file "$tmp/x.img"
new_mirror a.img b.img log=a.img.log "log=${remote_uri[x]}"
kill_remote x
shows log-copy-unreachable
restart_remote x
shows
told log-copy-reachable
kill_remote x
client "write 0 4096 1" flush
shows log-copy-unused
told log-copy-failed
restart degraded=yes
shows log-copy-unused
told log-copy-failed
restart_remote x
shows
kill_remote x
restart degraded=yes
dmioctl log remove "${remote_uri[x]}" # it is not going to come back
shows
stop_server
restart_remote x

# Servers that flush badly, and not at all.
serve_c=(nbdkit -t 1 eval get_size='echo 1048576'
  pread="dd if=$tmp/c.img skip=\$4 count=\$3 iflag=skip_bytes,count_bytes status=none"
  pwrite="dd of=$tmp/c.img seek=\$4 conv=notrunc oflag=seek_bytes status=none")
start_remote c "${serve_c[@]}" flush="[ ! -e $tmp/no-flush ]"
new_mirror "${remote_uri[c]}" log=c.img.log chunk=64K timeout=5
touch no-flush
client "write 0 4096 1" "flush EIO"
shows leg-unflushed writes-refused
rm no-flush
restart
shows
stop_server
end_remote c

start_remote c "${serve_c[@]}"
fill
new_mirror a.img "${remote_uri[c]}"
shows no-flush
restart
shows no-flush
stop_server
end_remote c

# The only leg has no room.
start_remote c nbdkit --filter=error file "$tmp/c.img" error-pwrite=ENOSPC error-pwrite-rate=100%
new_mirror "${remote_uri[c]}" log=c.img.log
client "write 0 4096 1 ENOSPC"
shows space-low
stop_server
end_remote c

# A leg is slow.
start_remote c nbdkit --filter=delay file "$tmp/c.img" wdelay=200ms
new_mirror a.img "nbd+unix:///?socket=$tmp/c.sock"
writes=()
for _ in {1..10}; do writes+=("write 0 512 0"); done
is_found_slow ()
{
  client "${writes[@]}" && has_causes leg-slow
}
wait_for is_found_slow
shows leg-slow
stop_server
end_remote c

# A disk hangs: a file of a FUSE file system whose server is stopped.
mkdir mnt
start_remote c nbdkit -t 1 file "$tmp/c.img"
at_exit "fusermount3 -uz $tmp/mnt 2> /dev/null"
nbdfuse mnt/c.img --unix "$tmp/c.sock" > fuse.log 2>&1 &
fuse=$!
servers+=("$fuse")
wait_for test -s mnt/c.img
new_mirror mnt/c.img,direct=on a.img log=a.img.log read=first timeout=1
stop_remote c
client "cache 0 512" "read 524288 512 0" > hanging.log 2>&1 &
reader=$!
shows leg-hanging leg-not-in-sync
jq -e '.legs[0].oldest_request >= 5 and .legs[1].oldest_request == 0' status.json
continue_remote c
wait $reader || true # it expects other data
shows
restart
shows
stop_server
fusermount3 -u mnt
wait $fuse
forget_server $fuse
end_remote c

# Checksums: they are being taken, and one copy cannot be made.
fill
start_remote c nbdkit --filter=error file "$tmp/c.img" error-pread=ENOMEM error-pread-rate=100% \
  "error-pread-file=$tmp/busy"
new_mirror "${remote_uri[c]}" log=c.img.log
touch busy
dmioctl integrity on
shows checksums-filling
restart
shows checksums-filling
rm busy
shows
stop_server
end_remote c

new_mirror a.img b.img
mkdir b.img.dmsum
dmioctl integrity on
shows checksum-copy-unused
restart
shows checksum-copy-unused
rmdir b.img.dmsum
shows

# Damage, of more places than the log can list; and a leg that is wrong again and again.
flip b.img 1 40 2 0 > b.blocks
scrub_gives 2
shows damage-repairable
restart
shows damage-repairable
status '.damage[] | select(.exact and .length == 4096) | .offset / 4096' | diff b.blocks -
scrub_gives 0 --repair
shows leg-unreliable
restart
shows

flip a.img 2 1 > lost.blocks
flip b.img 2 1
lost=$(( $(cat lost.blocks) * 4096 ))
client "read $lost 4096 0 EIO"
shows damage-lost
dmioctl status | grep -x "damage: offset $lost, 4096 bytes: lost"
crash_and_restart
shows damage-lost
stop_server
rm a.img.dmsum b.img.dmsum
start_mirror "${line[@]}"
shows damage-lost
client "read $lost 4096 0 EIO" "write $lost 4096 1"
shows
stop_server

# Without a file beside the log.
fill
make_regions 4M x.img
new_mirror a.img b.img "log=${remote_uri[x]}"
flip b.img 3 1
scrub_gives 2 --repair
shows damage-undecided
restart
shows damage-undecided
scrub_gives 0 --repair-from 0
shows
stop_server

start_remote c nbdkit --filter=error file "$tmp/c.img" error-pread=EIO error-pread-rate=100% \
  "error-pread-file=$tmp/bad"
new_mirror "${remote_uri[c]}" log=c.img.log
touch bad
client "read 0 512 0 EIO"
shows damage-unreadable
restart
shows damage-unreadable
rm bad
bounded nbdcopy "$uri" null:
shows
stop_server

# A scrub that cannot end; and files that are in the place of its own.
fill
new_mirror a.img b.img log=c.img.log
dmioctl fail 1
fails 'has not ended in that time' scrub start --wait --timeout 0.3
fails '--timeout is for --wait' scrub start --timeout 1
dmioctl scrub stop
stop_server
for make in 'truncate -s 3G' mkfifo mkdir; do
  rm -rf c.img.log.dmscrub
  $make c.img.log.dmscrub
  before=$(stat -c '%F %s' c.img.log.dmscrub)
  start_mirror "${line[@]}"
  logged 'scrub file .*c.img.log.dmscrub is ignored: it (has more than 1 MiB|is not a regular file)'
  dmioctl scrub start
  dmioctl scrub stop
  stop_server
  [ "$(stat -c '%F %s' c.img.log.dmscrub)" = "$before" ]
done

truncate -s 1M spare.img
new_mirror a.img b.img
dmioctl spare add "$tmp/spare.img"
rm spare.img
restart
shows spare-unusable
stop_server

# The table has every cause, and each was seen; disks/test-labels.sh has the one that needs a disk,
# names/test-device.sh those that need a mirror with a name, and names/test-cluster-quorum.sh that of machines.
# backup/test-snapshots.sh has those of snapshots.
for cause in no-takeover label-damaged device-failed device-misused state-unwritable \
  snapshot-copying snapshot-degraded rolling-back; do
  seen[$cause]=yes
  grep -F "cause=\"$cause\"" "$rules"
done
sed -n 's/^  \[HEALTH_[A-Z_]*\] = { "\([a-z-]*\)",.*/\1/p' "$srcdir/../lib/dm-mirror/monitor/health.c" |
  sort | diff - <(printf '%s\n' "${!seen[@]}" | sort)

bounded "$python" "$srcdir/plugin/check-metrics.py" alerts "$rules" "${moments[@]}" > alerts.yml
bounded promtool test rules alerts.yml
