#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# Q18: replicas are spread over zones and computers, and several machines are checked together.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=names/named.sh
. "$srcdir/names/named.sh"
# shellcheck source=lib/leg-servers.sh
. "$srcdir/lib/leg-servers.sh"
# shellcheck source=names/cluster.sh
. "$srcdir/names/cluster.sh"
set -x

unshare --uts true || skip "this needs namespaces"

# boot_on COMPUTER MACHINE [PARAMETER...]
boot_on ()
{
  # shellcheck disable=SC2016
  launcher=(unshare --uts sh -c 'hostname "$0" && exec "$@"' "$1")
  boot "${@:2}"
}

# count FILE...: how many exist.
count ()
{
  { find "$@" -maxdepth 0 2> /dev/null || :; } | wc -l
}

mkdir bad
launch_named bad -U "$tmp/bad.sock" "$leg_plugin" dir=bad 'zone=two words'
if await_named bad; then
  die "a zone with a blank was accepted"
fi
grep 'zone=two words: give a name' bad.log

boot_on north a1
boot_on north a2
boot_on south b1 zone=rack_b
boot_on east b2 zone=rack_b
boot_on west c
on one
dmioctl machine add "$(at a1)" "$(at a2)" "$(at b1)" "$(at b2)" "$(at c)"
machine_has a2 .zone north
exits 0 'b2.sock .* rack_b$' machine list

# The second volume would find more room on the two machines that the first has left out.
for copies in 3 2; do
  dmioctl create v$copies --size 4M --copies $copies 2> said
  [ "$(grep -c 'fail together' said)" = 0 ]
  [ "$(count a?/v$copies) $(count b?/v$copies) $(count c/v$copies)" = '1 1 1' ]
done
dmioctl machine check --wait "$(at a1)" "$(at a2)"
exits 2 "volume 'v3'" machine check "$(at a1)" "$(at a2)" "$(at c)"
dmioctl destroy --data --yes v2

# A drain stays in the zone that it leaves, and warns if it cannot.
dmioctl machine drain "$(at "$(dirname b?/v3)")"
[ "$(count a?/v3) $(count b?/v3)" = '1 2' ]
exits 0 "'v3' has 2 replicas on computer north" machine drain "$(at c)"
exits 0 "'tight' has 2 replicas on computer north" create tight --size 4M --copies 3

exits 0 'same computer also has .*a2.sock' machine check --wait "$(at a1)"
[ "$(dmioctl machine check --wait --json "$(at a1)" | jq -r '.same_computer[]')" = "$(at a2)" ]
exits 2 "volume 'tight'" machine check "$(at a1)" "$(at a2)"
dmioctl stop v3
dmioctl stop tight
stop_named a1 a2 b1 b2 c
