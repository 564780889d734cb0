#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# 'create --copies', '--thick', 'grow --size' and 'destroy --data', for machines and for files.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=names/named.sh
. "$srcdir/names/named.sh"
# shellcheck source=lib/leg-servers.sh
. "$srcdir/lib/leg-servers.sh"
# shellcheck source=names/cluster.sh
. "$srcdir/names/cluster.sh"
set -x

is_allocated ()
{
  [ $(( $(stat -c %b "$1") * 512 )) -ge "$(stat -c %s "$1")" ]
}

boot n
boot s
boot w max-size=4M
on one
dmioctl machine add "$(at n)" "$(at s)" "$(at w)"
exits 1 'too small a max-size=' create vol --size 8M --copies 3
exits 1 'or with NAME --copies N' create vol --size 8M --copies 3 "$(at n)"
dmioctl create vol --size 8M --copies 2 --thick
[ "$(echo ?/vol/leg.img ?/vol/log.img)" = "$(echo {n,s}/vol/leg.img {n,s,w}/vol/log.img)" ]
is_allocated n/vol/leg.img
ask vol "write 0 4096 1" flush

on two
dmioctl machine add "$(at n)" "$(at s)" "$(at w)"
exits 1 "have a volume 'vol' already" create vol --size 8M --copies 2
exits 1 'is serving' destroy --data --yes vol
exits 1 'cannot shrink' grow vol --size 4M
exits 0 '16 MiB' grow vol --size 16M

on one
ask vol "read 0 4096 1" "write $(( 15 << 20 )) 4096 2" flush
holds s/vol/leg.img $(( 15 << 20 )) 4096 2
[ "$(dmioctl -m vol events --since 0 --timeout 0 | grep -c leg-failed)" -eq 0 ]
exits 1 'say --yes' destroy --data vol < /dev/null
exits 0 'its data is deleted' destroy --data --yes vol
[ -z "$(find n s w -name 'vol*')" ]

dmioctl create files --size 4M --thick legs/{a,b,c}.img
is_allocated legs/a.img
dmioctl grow files --size 6M
dmioctl grow files --size 6M
ask files "write $(( 5 << 20 )) 4096 3" flush
holds legs/c.img $(( 5 << 20 )) 4096 3
dmioctl stop files
echo precious > other
mv other legs/b.img
exits 0 'b.img stays' destroy --data --yes files
[ "$(cat legs/b.img)" = precious ]
[ -z "$(find legs -name '[ac]*')" ]
stop_named n s w
