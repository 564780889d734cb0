#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# 'machine check' and the health on other hosts see a quorum that is not yet in force, damage, a
# full machine and a dead server.  A new key also reaches spares and the machines of backups.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=names/named.sh
. "$srcdir/names/named.sh"
# shellcheck source=lib/leg-servers.sh
. "$srcdir/lib/leg-servers.sh"
# shellcheck source=names/cluster.sh
. "$srcdir/names/cluster.sh"
set -x

# objects MACHINE REASONS: each is a volume and a cause.
objects ()
{
  local status=0
  dmioctl machine check --json "$(at "$1")" > answer.json || status=$?
  [ "$status $(jq -r '.reasons | map("\(.volume) \(.cause)") | join(", ")' answer.json)" = "2 $2" ]
}

if [ "$(id -u)" -ne 0 ] || ! mkdir w || ! mount -t tmpfs -o size=32M dmio w; then
  skip "cannot mount a tmpfs"
fi
at_exit "umount -l $tmp/w"
for m in n s w e b; do
  boot $m "key-file=$tmp/key.psk"
done
on one
dmioctl create vol --size 8M "$(at n)" "$(at s)" "$(at w)"
ask vol "write 0 65536 1" flush
dmioctl machine check --wait "$(at n)"

dmioctl fail "$(at s)"
dmioctl set quorum=1
objects n 'vol needed'
dmioctl set quorum=
dmioctl add "$(at s)"
dmioctl machine check --wait "$(at n)"

! cat /dev/zero > w/.filler || die "the tmpfs has no limit"
objects n 'vol needed'
rm w/.filler
dmioctl machine check --wait "$(at n)"

dmioctl stop vol
dmioctl start vol
printf XXXX | dd of=s/vol/leg.img bs=1 seek=8192 conv=notrunc status=none
exits 2 . scrub start --wait
# shellcheck disable=SC2016
wait_for eval '! dmioctl machine check "$(at n)"'
objects n 'vol needed'
(on two && dmioctl import "$(at n)" && exits 1 'legs that differ' status --check)
dmioctl scrub vol --wait
dmioctl machine check --wait "$(at n)"

dmioctl spare add "$(at e)"
dmioctl backup "$(at b)"
echo "region=nbds+unix:///disk?socket=$tmp/plain.sock" > "$DMIO_ROOT/etc/dmio/plain.conf"
exits 1 'is no machine' key rotate
rm "$DMIO_ROOT/etc/dmio/plain.conf"
[ "$(dmioctl key rotate --json | jq '.machines | length')" -eq 5 ]

dmioctl set dead-after=3
signal_server STOP vol
on two
wait_for listed vol .served nowhere
exits 2 . status --check
on one
signal_server KILL vol
on monitor
dmioctl machine add "$(at n)"
exits 2 'dead server' status --check
stop_named n s w e b
