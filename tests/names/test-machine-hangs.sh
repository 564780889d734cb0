#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# A replica that hangs holds up no other on its machine (Q9), and counts for nothing.  A machine that
# also serves a volume cannot be switched off.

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
set -x

make_fuse_leg 4K
rm "$leg"
rmdir fuse/lost+found
mkdir -p n/bad
mount --bind fuse n/bad
at_exit "umount -l $tmp/n/bad 2> /dev/null"
boot n
for m in s w; do
  # shellcheck disable=SC2016
  launcher=(unshare --uts sh -c 'hostname "$0" && exec "$@"' "other-$m")
  boot $m
done
launcher=()
on one
for name in bad good; do
  dmioctl create $name --size 4M "$(at n)" "$(at s)" "$(at w)"
  ask $name "write 0 4096 1" flush
done
dmioctl stop bad
exits 2 "'good' is served there" machine check "$(at n)"
dmioctl machine check --wait "$(at s)"

hang
wait_for machine_has n .hanging 1
exits 0 '^bad +hangs' list "$(at n)"
listed bad '.whole, .takeover' 'false true'
exits 2 "'bad' needs it, as its leg at .* hangs" machine check "$(at s)"

on two
exits 1 "'bad' hangs" import "$(at n)"
(on one && signal_server KILL good)
kill_named w
dmioctl start good --takeover
ask good "read 0 4096 1" "write 0 4096 2" flush
dmioctl stop good

go_on
wait_for machine_has n .hanging 0
stop_named n s
