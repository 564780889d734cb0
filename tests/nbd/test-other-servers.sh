#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# Mirrors of a file and an export of nbd-server, qemu-nbd, qemu-storage-daemon, or a server that
# refuses every fast zero; a copy of the log is on the same kind of server.  Neither a trim nor a
# resync fills the export, except for the partial resync of limit 17.  No request fails a leg, the
# legs are equal after the server was restarted (W7), and the checksums are right.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=lib/mirror.sh
. "$srcdir/lib/mirror.sh"
requires_python_nbd
requires nbd-server nbd-server
requires qemu-nbd qemu-utils
requires qemu-storage-daemon qemu-system-common
requires socat socat
set -x

MiB=1048576
declare -A pid_of

# The functions by_* serve NAME.img as the export "e" on NAME.sock: by_KIND NAME ARGUMENT...

by_nbd_server ()
{
  printf '%s\n' '[generic]' "unixsock = $tmp/$1.sock" '[e]' "exportname = $tmp/$1.img" "${@:2}" \
    > "$1.conf"
  exec nbd-server -C "$tmp/$1.conf" -p "$tmp/$1.pid"
}

by_qemu_nbd ()
{
  exec qemu-nbd --persistent --export-name=e --socket="$tmp/$1.sock" "${@:2}" "$1.img"
}

by_storage_daemon ()
{
  exec qemu-storage-daemon --blockdev "file,node-name=e,filename=$1.img,discard=unmap" \
    --nbd-server "addr.type=unix,addr.path=$tmp/$1.sock" --export nbd,id=e,node-name=e,writable=on
}

by_nbdkit ()
{
  exec nbdkit -f -U "$tmp/$1.sock" "${@:2}" "file=$1.img"
}

by_proxy ()
{
  exec socat -T 5 "UNIX-LISTEN:$1.sock,fork" "UNIX-CONNECT:$2.sock"
}

uri_of ()
{
  echo "nbd+unix:///e?socket=$tmp/$1.sock"
}

# launch NAME KIND ARGUMENT...: nbd-server goes into the background.
launch ()
{
  rm -f "$1.sock" "$1.pid"
  "by_$2" "$1" "${@:3}" < /dev/null >> "$1.log" 2>&1 &
  pid_of[$1]=$!
  if [ "$2" = nbd_server ]; then
    wait_for test -s "$1.pid"
    pid_of[$1]=$(cat "$1.pid")
  fi
}

# serve NAME KIND ARGUMENT...: returns when it answers.  Not while the mirror runs: qemu-nbd takes
# one client at a time, and the mirror may come first.
serve ()
{
  launch "$@"
  wait_for bounded nbdinfo --can connect "$(uri_of "$1")" 2> /dev/null
}

# crash NAME...: nbd-server and socat have a child for each connection.
crash ()
{
  local name family
  for name; do
    kill -STOP "${pid_of[$name]}"
    mapfile -t family < <(grep -slx "PPid:.${pid_of[$name]}" /proc/*/status | cut -d/ -f3)
    kill -KILL "${family[@]}" "${pid_of[$name]}"
    wait "${pid_of[$name]}" 2> /dev/null || true
    unset "pid_of[$name]"
  done
}
# shellcheck disable=SC2016
at_exit 'crash "${!pid_of[@]}"'

is_thin ()
{
  [ "$(allocated r.img)" -lt $(( 12 * MiB )) ]
}

# try_fast_zero OFFSET LENGTH: there are 0x13 before.  It is done, or refused and changes nothing.
try_fast_zero ()
{
  nbdinfo --can fast-zero "$uri" || return 0
  client "zero,fast $1 $2" "read $1 $2 0" > fast.out && return
  grep -x "zero,fast $1 $2: ENOTSUP" fast.out
  client "read $1 $2 0x13"
}

# mirrors KIND ARGUMENT...: r.img and l.img exist.  If $again is set, it has the arguments with
# which the server of the leg comes back.
mirrors ()
{
  make_regions 32M a.img
  rm -f a.log.*
  echo data | dd of=a.img conv=notrunc status=none
  serve r "$@"
  serve l "$@"
  has_block_status=$(bounded nbdinfo --json --no-content "$(uri_of r)" |
                       jq '.exports[0].contexts // [] | any(. == "base:allocation")')
  start_mirror a.img "$(uri_of r)" log=a.log.1 "log=$(uri_of l)" integrity=on init=sync
  wait_in_sync 120
  client "write $MiB $(( 7 * MiB )) 0x13" "write,fua 4096 4096 0x14" "zero $MiB 65536" \
    "zero,fua,no-hole 8192 4096" flush
  try_fast_zero $(( 7 * MiB )) $(( 65536 + 4096 ))
  try_fast_zero $(( 2 * MiB - 4096 )) $(( 2 * MiB + 8192 ))
  client "trim $(( 8 * MiB )) $(( 24 * MiB ))" "trim,fua $(( 5 * MiB + 512 )) $MiB" flush
  is_thin
  not_logged 'fail|lost'

  crash r
  # An export without block status stays thin only if all chunks are resynced (limit 17), and the
  # first ones may be clean by now.
  [ "$has_block_status" = true ] || client "write 0 $(( 6 * MiB )) 0x13"
  client "write $(( 9 * MiB )) 4096 0x15" "trim $(( 6 * MiB )) $(( 26 * MiB ))" \
    "write $(( 20 * MiB )) 4096 0x16" flush
  has_state 1 failed out-of-sync
  read -r -a arguments <<< "${again:-${*:2}}"
  launch r "$1" "${arguments[@]}"
  wait_in_sync 120
  is_thin
  bounded nbdcopy "$uri" - | cmp a.img -
  not_logged 'checksum.*wrong|wrong.*checksum'
  stop_server
  bounded nbdcopy "$(uri_of r)" - | cmp a.img -
  crash r l
}

raw ()
{
  make_regions 32M r.img
  make_regions 4M l.img
  mirrors "$@"
}

again='flush=true' raw nbd_server
logged 'r.sock.*no flush'
logged 'l.sock.*no flush'
raw nbd_server fua=true trim=true
not_logged 'no flush'
raw nbd_server flush=true fua=true trim=true
raw qemu_nbd --format=raw
raw storage_daemon
raw nbdkit --no-sr --filter=nozero file zeromode=emulate
bounded qemu-img create -q -f qcow2 r.img 32M
bounded qemu-img create -q -f qcow2 l.img 4M
mirrors qemu_nbd --format=qcow2 --discard=unmap

# An idle mirror behind proxies that end a connection after five seconds without traffic.
make_regions 4M a.img r.img l.img
rm a.log.*
for name in r l; do
  serve $name nbd_server flush=true
  serve to-$name proxy $name
done
start_mirror a.img "$(uri_of to-r)" log=a.log.1 "log=$(uri_of to-l)" init=clean
client "write 0 4096 0x17"
sleep 8
client "write 4096 4096 0x17" flush
not_logged 'fail|lost'
stop_server
same a.img r.img
