#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# Machines count logs with their checksums, and the image of a new volume (Q17).

# shellcheck source=space/space.sh
. "$(dirname "$0")/space.sh"
# shellcheck source=lib/leg-servers.sh
. "$srcdir/lib/leg-servers.sh"
# shellcheck source=names/cluster.sh
. "$srcdir/names/cluster.sh"
set -x

small e 6
for machine in n s w; do
  boot $machine
done
boot e --filter=log "logfile=$tmp/requests"
on one

# The journal of the checksums takes 4 MiB, also on a witness.
dmioctl create a --size 2G "$(at n)" "$(at s)" "$(at w),witness"
ask a "write 0 $(( 4 << 20 )) 1" flush
exits 1 'too little free space' machine drain "$(at s)" --to "$(at e)"
fallocate -l 3M e/.other
exits 1 'too little free space' machine drain "$(at w)" --to "$(at e)"
[ ! -e e/a ]
dmioctl machine add "$(at n)" "$(at s)" "$(at w)" "$(at e)"
exits 1 'too little free space' create b --size 2G --copies 4
rm e/.other
dmioctl machine drain "$(at w)" --to "$(at e)"
grep -E '@reserve=4[0-9]{6}\.0\.0\.0\.a' requests
dmioctl destroy --data --yes a
stop_named e
boot e --filter=log "logfile=$tmp/requests"

head -c 2M /dev/urandom > image
dmioctl create c --from image "$(at n)" "$(at s)" "$(at e)"
grep -E '@reserve=2[0-9]{6}\.0\.0\.1\.c' requests
machine_has e .reserved 0
dmioctl stop c

# The only machine in another zone is too small for the image.
stop_named e
boot e zone=other
dmioctl machine add "$(at s)" "$(at w)"
head -c 16M /dev/urandom > image
dmioctl create d --from image --copies 2
[ ! -e e/d/leg.img ]
dmioctl stop d
stop_named n s w e
