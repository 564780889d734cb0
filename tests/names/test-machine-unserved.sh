#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# Q16: 'start --all --takeover-if-dead' names what it leaves out, and --import takes that too.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=names/named.sh
. "$srcdir/names/named.sh"
# shellcheck source=lib/leg-servers.sh
. "$srcdir/lib/leg-servers.sh"
# shellcheck source=names/cluster.sh
. "$srcdir/names/cluster.sh"
set -x

for m in n s w; do
  boot $m
done
on one
for name in busy later; do
  dmioctl create $name --size 4M "$(at n)" "$(at s)" "$(at w)"
done
ask later "write 0 4096 7" flush
dmioctl stop later

on two
dmioctl machine add "$(at n)" "$(at s)" "$(at w)"
kill_named w
exits 1 'needs --all and --takeover-if-dead' start --all --takeover --import
exits 0 "volume 'later' has no server" start --all --takeover-if-dead
grep w.sock said.text
[ ! -e two/etc/dmio/later.conf ]

code=0
dmioctl start --all --takeover-if-dead --import --json > all.json || code=$?
[ $code -eq 2 ]
[ "$(jq -r 'map("\(.name) \(.outcome)") | join(", ")' all.json)" = 'busy left, later started' ]
ask later "read 0 4096 7"

# A host that sees no machine does not say that all is done.
on three
dmioctl machine add "$(at n)"
kill_named n
exits 1 n.sock start --all --takeover-if-dead --import
kill_named s
