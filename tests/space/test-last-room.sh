#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# The last room of a file system goes to data, and not to checksums of blocks that nobody has
# written (E10).

# shellcheck source=space/space.sh
. "$(dirname "$0")/space.sh"
set -x

# A page of the table has the checksums of so many bytes.
span=$((480 * 4096))

small a 24
small b 24
dmioctl create vol --size 2G a/leg.img b/leg.img
dmioctl -m vol wait
for directory in a b; do
  fallocate -l "$(($(df --output=avail -k $directory | tail -n 1) - 800))K" $directory/other
done
wait_for warns vol
for ((page = 0; page < 20; page++)); do
  bounded "$python" -m nbd -u "$(dmioctl uri vol)" -c "h.pwrite(b'x' * 4096, $((page * span))); h.flush()"
done
has_lost_nothing vol
[ "$(df --output=avail -k a | tail -n 1)" -gt 400 ]
dmioctl stop vol
