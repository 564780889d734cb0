#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# Both plugins and dmioctl take values as people type them (unit/test-value has all spellings).  A
# word that looks like a setting makes no file.  With --check, every wrong argument is UNKNOWN.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=lib/mirror.sh
. "$srcdir/lib/mirror.sh"

leg_plugin=${DMIO_PLUGIN%/*}/nbdkit-dmio-leg-plugin.so

# exits STATUS REGEXP ARGUMENT...: dmioctl, with one line on stdout if STATUS is 3, else on stderr.
exits ()
{
  local status=0 said=err quiet=out
  dmioctl "${@:3}" > out 2> err || status=$?
  [ "$1" -ne 3 ] || said=out quiet=err
  cat out err
  [ "$status" -eq "$1" ] || die "${*:3}: status $status"
  [ ! -s $quiet ] || die "${*:3}: writes to std$quiet"
  [ "$(wc -l < $said)" -eq 1 ]
  grep -Eq -- "$2" $said
}

make_regions 4M a.img b.img c.img
start_nbdkit "$leg_plugin" FILE=c.img Direct=No
leg_server=$server_pid
start_mirror a.img,Direct=false,write-mostly=no b.img,NAME=right,Write-Mostly=1 \
  "NBD+UNIX:///?socket=$server_socket" Init=Clean chunk=128KiB degraded=0 integrity=TRUE \
  integrity-cache='1.5 MiB' resync-rate=50MB/s timeout=1m30s read=First log-quorum=ANY
[ "$(status '[.rate_limit, .legs[1].name, .integrity != null] | @tsv')" = $'50000000\tright\ttrue' ]

printed=$(dmioctl rate 1536M | grep -o '1.5 GiB/s')
dmioctl RATE 0
[ "$(status '.rate_limit // 0')" = 0 ]
dmioctl rate "$printed"
[ "$(status .rate_limit)" = $((1536 << 20)) ]
for time in 5m '2 minutes' 1e2 inf; do dmioctl wait --timeout "$time"; done
dmioctl events --timeout 50ms
dmioctl Scrub Start --rate '50 MiB/s'
dmioctl integrity no
[ "$(status .integrity)" = null ]
exits 1 '^dmioctl: rate 50Mb/s: .*bits.*50MB/s' rate 50Mb/s
exits 1 '^dmioctl: --rate x: ' scrub start --rate x
exits 1 '^dmioctl: --timeout=1m30: .*unit.*30s' wait --timeout 1m30
exits 1 "'internal'.*setting.*\./internal" log add internal

unknown='^DMIO UNKNOWN - [^|]*$'
exits 3 "$unknown" status --check --no-such-option
exits 3 "$unknown" status '--a|b' --check
exits 3 "$unknown" --no-such-option status --check
exits 3 "$unknown" status --check surplus
exits 3 "$unknown" status --check -s
exits 3 "$unknown" $'sta\ntus' --check
exits 3 "$unknown" wait --timeout x --check
exits 3 "$unknown" --check
exits 1 '^dmioctl: ' fail --check # the name of a leg
stop_server
stop_servers "$leg_server"

make_regions 1M d.img e.img
for word in off No false 0 internal core off,count=64; do
  refused_mirror "'$word'.*setting.*log=none" d.img e.img init=clean "log=$word"
  [ ! -e "${word%,*}" ] || die "log=$word has made a file"
done
if bounded "${nbdkit[@]}" -U - "$leg_plugin" d.img terms=none --run true 2> err; then
  die "terms=none is accepted"
fi
grep 'terms=none: .*setting.*leave out terms=' err
start_mirror d.img e.img log=None
[ "$(status .uuid)" = null ]
stop_server
[ ! -e None ]

# A log that has such a name is still found by it.
start_mirror d.img e.img init=clean log=./None log=./off
stop_server
start_mirror d.img e.img log=None log=off
[ "$(status .log.copies)" = 2 ]
stop_server
