#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# A volume of d8e7ba04 gets the duplicates in its log only by 'dmioctl upgrade' (U1, S8).  That
# release, which would let them go stale, then refuses it and changes nothing.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=lib/mirror.sh
. "$srcdir/lib/mirror.sh"
# shellcheck source=compat/releases.sh
. "$srcdir/compat/releases.sh"
set -x

earlier=d8e7ba04

serve_with ()
{
  use_release "$1"
  start_mirror a.img b.img
  bounded nbdcopy "$uri" volume.copy
  cmp data volume.copy
}

build_release $earlier
random_file data $(( 4 << 20 ))
cp data a.img
truncate -r data b.img
use_release $earlier
start_mirror a.img b.img init=sync
wait_in_sync 120
stop_server

serve_with today
dmioctl upgrade --dry-run | grep log-duplicates
dmioctl upgrade --dry-run | grep lost-blocks
kill_server
serve_with $earlier
stop_server

serve_with today
dmioctl upgrade --yes
kill_server
cksum ./?.img* > before.text
use_release $earlier
! bounded nbdkit -U - "$DMIO_PLUGIN" a.img b.img --run true 2> said.text || die "$earlier starts it"
grep 'newer program' said.text
cksum ./?.img* | diff before.text -

# Both copies lose the label block and all descriptions.
for log in a.img.dmlog b.img.dmlog; do
  for block in 2 4 6 8 10 12 14; do
    dd if=/dev/urandom of=$log bs=4096 seek=$block count=1 conv=notrunc status=none
  done
done
serve_with today
stop_server
dmioctl log a.img.dmlog
