#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# A volume on machines grows under load, and while a machine is down, which then comes back.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=names/named.sh
. "$srcdir/names/named.sh"
# shellcheck source=lib/leg-servers.sh
. "$srcdir/lib/leg-servers.sh"
# shellcheck source=names/cluster.sh
. "$srcdir/names/cluster.sh"
set -x

# is_whole MIB: all legs are in sync and alike, with that size.
is_whole ()
{
  wait_for has vol 3 3
  ask vol "read 0 4096 1" "write $(( ($1 << 20) - 4096 )) 4096 $1" flush
  [ "$(stat -c %s w/vol/leg.img)" -eq $(( $1 << 20 )) ]
  same {n,s,w}/vol/leg.img
}

for m in n s w; do
  boot $m max-size=100G
done
on one
dmioctl create vol --size 4M "$(at n)" "$(at s)" "$(at w)"
ask vol "write 0 4096 1" flush

requests=()
for i in {1..50}; do
  requests+=("write $(( i * 4096 )) 4096 $i" "read $(( i * 4096 )) 4096 $i" flush)
done
(while [ ! -e enough ]; do ask vol "${requests[@]}"; touch busy; done) &
load=$!
at_exit "touch $tmp/enough"
wait_for test -e busy
for size in 5 6 7 8; do
  dmioctl grow vol --size ${size}M
done
touch enough
wait $load
[ "$(dmioctl -m vol events --since 0 --timeout 0 | grep -c leg-failed)" -eq 0 ]
is_whole 8
exits 1 'max-size=' grow vol --size 200G

# It returns to the same server, with and without writes meanwhile.
kill_named w
dmioctl grow vol --size 9M
boot w
is_whole 9
kill_named w
dmioctl grow vol --size 10M
ask vol "write $(( 9 << 20 )) 4096 7" flush
dmioctl grow vol --size 11M
boot w
is_whole 11

# The user has failed it.
dmioctl -m vol fail "$(at w)"
dmioctl grow vol --size 12M
dmioctl -m vol add "$(at w)"
is_whole 12

# The volume is stopped, and the machine is back before the next start.
dmioctl stop vol
kill_named w
dmioctl grow vol --size 13M
boot w
dmioctl start vol
is_whole 13

# The copies of the log grow when the checksums need that.
dmioctl create large --size 4M "$(at n)" "$(at s)" "$(at w)"
before=$(stat -c %s n/large/log.img)
dmioctl grow large --size 80G
[ "$(stat -c %s n/large/log.img)" -gt "$before" ]
ask large "write $(( 79 << 30 )) 4096 1" flush
[ "$(status large .integrity.copies)" -eq 3 ]
dmioctl stop large

# So do those of a machine that is away meanwhile, and of one that is yet to get its vote.
has_all_checksums ()
{
  [ "$(status late .integrity.copies)" -eq 3 ]
}
boot e
dmioctl create late --size 4M "$(at n)" "$(at s)" "$(at w)"
dmioctl pause late
dmioctl -m late replace "$(at s)" "$(at e)"
kill_named w
dmioctl grow late --size 80G
boot w
dmioctl resume late
dmioctl -m late wait
wait_for has_all_checksums
kill_named n
ask late "write $(( 79 << 30 )) 4096 1" flush
dmioctl stop late
dmioctl stop vol
stop_named s w e
