#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# A volume on machines: made, served by one host after another, and moved to other machines while it
# is served, without an edit on any host (Q4).

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=names/named.sh
. "$srcdir/names/named.sh"
# shellcheck source=lib/leg-servers.sh
. "$srcdir/lib/leg-servers.sh"
# shellcheck source=names/cluster.sh
. "$srcdir/names/cluster.sh"
set -x

for m in n s w e f; do
  boot $m
done
on one

# What is refused leaves nothing behind.
exits 1 'exists, and machines may depend on it' keygen
exits 1 'fewer than 3 machines' create vol --size 8M "$(at n)" "$(at s)"
exits 1 'named twice' create vol --size 8M "$(at n)" "$(at s)" "$(at n)"
exits 1 'nowhere.*needs all of them' create vol --size 8M "$(at n)" "$(at s)" "$(at nowhere)"
exits 1 'say how large' create vol "$(at n)" "$(at s)" "$(at w)"
mkdir broken
printf '#!/bin/sh\nexit 1\n' > broken/nbdkit
chmod +x broken/nbdkit
(with_nbdkit=(env "PATH=$tmp/broken:$PATH")
 exits 1 'has not started' create vol --size 8M "$(at n)" "$(at s)" "$(at w)")
[ -z "$(find n s w -mindepth 2)" ]

dmioctl create vol --size 8M "$(at n)" "$(at s)" "$(at w)"
dmioctl create two --size 4M "$(at n)" "$(at s)" "$(at w),witness"
ask vol "write 0 65536 1" flush
ask two "write 0 65536 2" flush
has vol 3 3
has two 2 3
[ "$(status vol .old_servers)" -eq 0 ]
[ ! -e w/two/leg.img ]
dmioctl list "$(at w)" | grep -E '^two +witness'
[ "$(dmioctl list --json "$(at n)" | jq -c 'map(.size)')" = '[4194304,8388608]' ]

# Another host.  Checksums outlive the takeover.
on two
exits 1 "has a replica 'vol' already" create vol --size 8M "$(at n)" "$(at s)" "$(at w)"
exits 1 'has no volume nope' import "$(at w)" nope
cp -a w/vol w/vol.bak
exits 0 "'vol.bak' as a copy" import "$(at w)"
[ ! -e "$DMIO_ROOT/etc/dmio/vol.bak.conf" ]
exits 1 'is using it' start vol
dmioctl start vol --takeover
for m in n s; do
  printf rot | dd of=$m/vol/leg.img bs=1 seek=8192 conv=notrunc
done
ask vol "read 0 65536 1" "read 0 65536 1" "read 0 65536 1" "write 0 4096 3" flush
dmioctl -m vol scrub start --repair --wait --timeout 120
same {n,s,w}/vol/leg.img

# A machine is back with an empty directory.
kill_named n
ask vol "write 4096 4096 4" flush
rm -r n
boot n
wait_for has vol 3 3
on one
wait_for has two 2 3
on two
same {n,s,w}/vol/leg.img

# Its file is cut to nothing; then the volume grows, as the manual says.
kill_named n
truncate -s 0 n/vol/leg.img
boot n
wait_for same {n,s,w}/vol/leg.img
for m in n s w; do
  dmioctl -m vol wait
  (on one && dmioctl -m two wait)
  kill_named $m
  truncate -s 100M $m/vol/leg.img
  boot $m
done
dmioctl -m vol wait
(on one && dmioctl -m two wait)
dmioctl -m vol grow
[ "$(status vol .size)" -eq $(( 100 << 20 )) ]

# Machines come and go.
exits 1 'other hosts could not reach it' -m vol log add local.dmlog
dmioctl -m vol add "$(at e)"
wait_for has vol 4 4
dmioctl -m vol remove "$(at n)"
has vol 3 3
kill_named s
dmioctl -m vol replace "$(at s)" "$(at f)"
wait_for has vol 3 3
same {w,e,f}/vol/leg.img
exits 0 'keeps its vote, as a witness' -m vol remove "$(at w)"
has vol 2 3
dmioctl -m vol replace "$(at w)" "$(at n),witness"
wait_for has vol 2 3
exits 1 'has a vote already' -m vol add "$(at e),witness"
dmioctl stop vol

# A machine that was replaced while it was away leads to the present ones.
boot s
on three
dmioctl import "$(at s)" vol
[ "$(grep -c "/[nef].sock" "$DMIO_ROOT/etc/dmio/vol.conf")" -eq 5 ]
kill_named s

# The first host has heard of none of that, and one of its addresses leads to a voter.
on one
dmioctl start vol
wait_for has vol 2 3
ask vol "read 0 4096 3" "read 4096 4096 4" "read 8192 4096 1"
dmioctl stop vol

# Meanwhile the other volume has lost a leg, and gone on.  All else is lost, too.
ask two "read 0 65536 2" "write 0 4096 5" flush
dmioctl stop two
kill_named n w
boot s
exits 1 'no majority' start two
exits 0 'all that was written later is given up' create rescued \
      --from "nbds+unix:///two/leg?socket=$tmp/s.sock" legs/a.img legs/b.img
boot w
exits 1 'may be old or missing' create old --from "nbds+unix:///vol/leg?socket=$tmp/w.sock" legs/c.img
ask rescued "read 0 65536 2"
dmioctl stop rescued
stop_named s w e f
