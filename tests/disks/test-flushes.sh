#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# A client's flush costs each disk one flush, for its leg and its checksums together.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=disks/disks.sh
. "$srcdir/disks/disks.sh"
set -x

flushes_of ()
{
  awk '{ print $16 }' "/sys/block/${dev[$1]#/dev/}/stat"
}

new_disks a b
create_on a b
uri=$(dmioctl uri m)
requests=()
for i in {1..200}; do
  requests+=("write 0 4096 $i" flush)
done
before_a=$(flushes_of a) before_b=$(flushes_of b)
client "${requests[@]}"
for n in $(( $(flushes_of a) - before_a )) $(( $(flushes_of b) - before_b )); do
  [ "$n" -ge 200 ]
  [ "$n" -lt 300 ]
done
