#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# A leg server has metrics for its room, if it is told to, and they are those that hosts show for it.
# A replica that hangs is counted, and does not hold them up (Q9).

# shellcheck source=lib/own-mounts.sh
. "$(dirname "$0")/../lib/own-mounts.sh"
# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=lib/hangs.sh
. "$srcdir/lib/hangs.sh"
# shellcheck source=names/named.sh
. "$srcdir/names/named.sh"
# shellcheck source=names/cluster.sh
. "$srcdir/names/cluster.sh"
requires promtool prometheus
requires curl curl
set -x

port=$($python -c 'import socket; s = socket.socket(); s.bind(("127.0.0.1", 0)); print(s.getsockname()[1])')

# scrape [OPTION...]
scrape ()
{
  bounded curl -sf --noproxy '*' "$@" "http://127.0.0.1:$port/metrics"
}

# shows NAME VALUE
shows ()
{
  scrape > metrics.text && grep -x "dmio_machine_$1 $2" metrics.text
}

make_fuse_leg 4K
rm "$leg"
rmdir fuse/lost+found
mkdir -p n/bad other
mount --bind fuse n/bad
at_exit "umount -l $tmp/n/bad 2> /dev/null"
boot n "metrics=$port"
boot s
boot w
for wrong in x 99999 "127.0.0.1:$port"; do
  launch_named other -U "$tmp/other.sock" "$leg_plugin" dir=other "metrics=$wrong"
  ! await_named other || die "it listens at '$wrong'"
  grep "metrics=$wrong: " other.log
done

shows replicas 0
on one
for name in bad good; do
  dmioctl create $name --size 4M "$(at n)" "$(at s)" "$(at w)"
  ask $name "write 0 1048576 1" flush
  dmioctl stop $name
done
shows replicas 2
shows hanging 0
for figure in used promised; do
  shows ${figure}_bytes "$(dmioctl machine list --json --timeout 60 |
                             jq --arg at "$(at n)" ".[] | select(.address == \$at) | .$figure")"
done
shows free_bytes '[1-9][0-9]*'
shows capacity_bytes '[1-9][0-9]*'
tail -n 1 metrics.text | grep -x '# EOF'
scrape -H 'Accept: text/plain' > classic.text
bounded promtool check metrics < classic.text

hang
wait_for shows hanging 1
shows replicas 2
go_on
wait_for shows hanging 0
stop_named n s w
