#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# A resync between leg servers sends at most 3 % of a volume that differs in 1 % of its blocks.  All
# that crosses the loopback device of a network namespace is counted, but for the headers of IP and TCP.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=names/named.sh
. "$srcdir/names/named.sh"
# shellcheck source=lib/leg-servers.sh
. "$srcdir/lib/leg-servers.sh"
# shellcheck source=lib/remotes.sh
. "$srcdir/lib/remotes.sh"
requires_namespaces
set -x

size=$(( 1 << 30 ))
new_namespace net
inside net
launcher=("${inside[@]}") runner=("${inside[@]}")
# Nothing is lost here, but on a busy host TCP would probe for losses by sending data again.
echo 0 | "${inside[@]}" tee /proc/sys/net/ipv4/tcp_early_retrans
for n in 1 2 3; do
  mkdir $n
  launch_named $n -i 127.0.0.$n "$leg_plugin" dir=$n trusted-network=yes
  await_named $n
done

sent ()
{
  awk '$1 == "lo:" { printf "%.0f\n", $2 - 52 * $3 }' "/proc/${namespace_pid[net]}/net/dev"
}

random_file data $size
dmioctl create vol --from data nbd://127.0.0.{1,2,3}
dmioctl -m vol wait
dmioctl -m vol fail 2
"$python" - 3/vol/leg.img $(( size / 4096 )) << 'END'
import random
import sys

random.seed(1)
blocks = int(sys.argv[2])
with open(sys.argv[1], "r+b") as leg:
    for block in random.sample(range(blocks), blocks // 100):
        leg.seek(block * 4096)
        leg.write(random.randbytes(4096))
END
sync 3/vol/leg.img
dmioctl stop vol
dmioctl start vol

before=$(sent)
dmioctl -m vol add --full 2
dmioctl -m vol wait
share=$(( ($(sent) - before) * 10000 / size ))
echo "sent: $share of 10000"
same data {1,2,3}/vol/leg.img
[ $share -le 300 ]
dmioctl stop vol
stop_named 1 2 3
