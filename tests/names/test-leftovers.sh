#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# What machines remember of volumes that have left them, or were destroyed or rescued (Q8, Q13).

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=names/named.sh
. "$srcdir/names/named.sh"
# shellcheck source=lib/leg-servers.sh
. "$srcdir/lib/leg-servers.sh"
# shellcheck source=names/cluster.sh
. "$srcdir/names/cluster.sh"
set -x

# prunes LINE...: exactly these replicas are deleted.
prunes ()
{
  local deleted
  deleted=$(dmioctl machine prune --yes --json |
              jq -r '.[] | "\(.kind) \(.name) \(.machine[-6:-5])"' | sort)
  [ "$deleted" = "$(printf '%s\n' "$@")" ]
}

# question MACHINE EXPORT: the answer of its leg server.
question ()
{
  nbdcopy "nbds+unix://dmio@/$2?socket=$tmp/$1.sock&tls-psk-file=$tmp/key.psk" - | tr -d '\0'
}

# replace OLD NEW
replace ()
{
  dmioctl -m vol replace "$(at "$1")" "$(at "$2")"
  wait_for has vol 3 3
  wait_for grep -q voters "$1/vol/notes"
}

requires nbdcopy libnbd-bin
for m in n s w e f; do
  boot $m
done
on one
dmioctl machine add "$(at n)" "$(at s)" "$(at w)" "$(at e)" "$(at f)"

# A create that was killed has left these, so the next one takes their machines.
question f again/leg@create=4194304
question w again/leg@create=4194304
prunes
dmioctl create again --size 4M --copies 2
[ "$(echo ?/again/leg.img)" = "f/again/leg.img w/again/leg.img" ]
dmioctl destroy --data --yes again

dmioctl create vol --size 4M "$(at n)" "$(at s)" "$(at w)"
ask vol "write 0 4096 1" flush
dmioctl -m vol backup "$(at e)"
for host in two three; do
  on $host
  dmioctl import "$(at n)" vol
done
on one
uuid=$(status vol .uuid)
question n "vol/leg@delete=$uuid.1.1." | grep refused
replace s e
replace w f
dmioctl stop vol
kill_named n

# Hosts that know only retired machines, before and after those are pruned.
on four
dmioctl import "$(at s)" vol
grep -F f.sock "$DMIO_ROOT/etc/dmio/vol.conf"
on two
dmioctl start vol
ask vol "read 0 4096 1"
dmioctl stop vol
on one
kill_named e
prunes
boot e
exits 0 "'vol' stays on .*s.sock.*not whole" machine prune --yes
boot n
dmioctl start vol
wait_for has vol 3 3
dmioctl stop vol
exits 1 'say --yes' machine prune < /dev/null
prunes 'retired vol s' 'retired vol w'
[ ! -e s/vol ]
kill_named n
on three
dmioctl start vol
ask vol "read 0 4096 1"
dmioctl stop vol

# The vote of a witness, a backup, a copy under another name and a blank replica stay.
boot n
on one
dmioctl create kept --size 4M "$(at n)" "$(at s)" "$(at w)"
dmioctl -m kept remove "$(at w)"
dmioctl stop kept
cp -a --sparse=always n/vol n/copy
question s vol/leg@create=4194304
prunes 'retired kept w'
[ "$(echo w/kept/*.img)" = w/kept/log.img ]
rm -r s/vol

# A destruction needs a majority, and no more.
kill_named n
kill_named e
exits 1 'no majority' destroy --data --yes vol
boot e
exits 0 'data may be left' destroy --data --yes vol
[ "$(echo ?/vol*)" = "e/vol.dmbackup n/vol" ]
boot n
on four
exits 1 'was destroyed' start vol
on five
exits 1 'was destroyed' import "$(at n)" vol
on one
prunes 'destroyed vol n'
[ "$(echo ?/vol* ?/copy)" = "e/vol.dmbackup n/copy" ]

# One that has ended after the first vote leaves a volume that works, and can be repeated.
dmioctl create half --size 4M "$(at n)" "$(at s)" "$(at w)"
ask half "write 0 4096 1" flush
dmioctl stop half
for m in n w; do
  mkdir -p $m/.tombstones
  mv $m/.tombstones $m/.away
  touch $m/.tombstones
done
exits 1 'give this command again' destroy --data --yes half
for m in n w; do
  rm $m/.tombstones
  mv $m/.away $m/.tombstones
done
[ ! -e s/half/log.img ]
prunes
[ "$(echo ?/half/leg.img)" = "$(echo {n,s,w}/half/leg.img)" ]
dmioctl start half
wait_for has half 3 3
ask half "read 0 4096 1"
dmioctl stop half

# A rescue.
kill_named n
kill_named s
on two
dmioctl create rescued --from "nbds+unix:///half/leg?socket=$tmp/w.sock" "$(at w)" "$(at e)" "$(at f)"
boot n
boot s
on one
exits 1 "was rescued as 'rescued'" start half
dmioctl start half --ignore-rescue
dmioctl destroy --data --yes half
[ -z "$(find n s w -name half)" ]
on two
dmioctl stop rescued
stop_named n s w e f
