#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# A disk that is set back while it is served leaves no legs that differ in a healthy mirror (L2).
# One that hangs is given up if a leg without a log copy of its own can go on (P2).

# shellcheck source=lib/own-mounts.sh
. "$(dirname "$0")/../lib/own-mounts.sh"
# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=lib/hangs.sh
. "$srcdir/lib/hangs.sh"
# shellcheck source=names/named.sh
. "$srcdir/names/named.sh"
requires_python_nbd
set -x

# begin NAME: on the disks NAME.a and NAME.b, whose devices are $a and $b.
begin ()
{
  truncate -s 96M "$1".{a,b}
  attach "$1.a"; a=$loop
  attach "$1.b"; b=$loop
  dmioctl create "$1" --size 8M "$a" "$b"
  uri=$(dmioctl uri "$1")
}

has_said ()
{
  grep -q "$2" "$DMIO_ROOT/var/lib/dmio/$1.messages"
}

first_sector ()
{
  dmioctl -m "$1" status | sed -n 's/^region 0 .*sector=\([0-9]*\).*/\1/p'
}

ends_equal ()
{
  local sector
  sector=$(first_sector "$1")
  dmioctl -m "$1" wait --timeout 100
  dmioctl stop "$1"
  cmp -i $(( sector * 512 )) -n 8M "$1".{a,b}
}

# To its state before the mirror was made.
begin blank
client "write 1265664 4096 2" flush
dmioctl restart blank
fallocate -p -l 96M blank.b
blockdev --flushbufs "$b"
client "write 4194304 4096 3" flush
wait_for has_said blank 'region 1 .*set back'
ends_equal blank

# The only leg in sync.
begin last
dmioctl stop last
cp last.b old
dmioctl start last
client "write 1265664 4096 2" flush
dmioctl restart last
dmioctl -m last fail 0
dd if=old of=last.b bs=1M conv=notrunc status=none
client "write 4194304 4096 3" flush || true # the rollback is a loss, of which a flush may tell
wait_for has_said last 'no other is in sync'
dmioctl -m last add 0
ends_equal last

# A leg that would return by itself has the only copy of the data.
make_frozen_leg 4M
truncate -s 96M frozen/good wiped
attach frozen/good; a=$loop
attach wiped; b=$loop
dmioctl create kept --size 8M "$a" "$b"
restart_with kept timeout=2
uri=$(dmioctl uri kept)
client "write 1265664 4096 2" flush
dmioctl restart kept
hang
client "write 4194304 4096 3" flush
fallocate -p -l 96M wiped
blockdev --flushbufs "$b"
client "write 6291456 4096 4" flush || true
wait_for eval 'dmioctl -m kept status | grep "may have data that the leg in sync has lost"'
go_on
! dmioctl -m kept wait --timeout 5 || die "the leg was taken back"
sector=$(first_sector kept)
dmioctl stop kept
holds frozen/good $(( sector * 512 + 1265664 )) 4096 2

truncate -s 96M frozen/disk
attach frozen/disk
dmioctl create mixed --size 4M "$loop" mixed.img --log mixed.log
restart_with mixed timeout=2
dmioctl -m mixed wait
uri=$(dmioctl uri mixed)
hang
client "write 0 4096 1" flush
go_on
dmioctl -m mixed wait --timeout 100
dmioctl stop mixed
