#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# A clean start looks at each member once, and then opens it for use (L6).  A disk needs two descriptors for that, since
# io_uring would keep its claim after a close.  The probe for hangs (P2) is not counted: time decides how often that runs.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=disks/disks.sh
. "$srcdir/disks/disks.sh"
requires strace strace
export ASAN_OPTIONS=${ASAN_OPTIONS:-}:detect_leaks=0 # that check does not work under strace
set -x

trace_start ()
{
  bounded strace -f -o calls -e trace=open,openat "${nbdkit[@]}" -U - "$DMIO_PLUGIN" "config=$DMIO_ROOT/etc/dmio/m.conf" \
    --run true
}

# is_opened PATH TIMES
is_opened ()
{
  [ "$(grep -F "\"$1\"" calls | grep -c O_NOCTTY)" -eq "$2" ]
}

new_disks a b
create_on a b
dmioctl stop
trace_start
is_opened "${dev[a]}" 3
is_opened "${dev[b]}" 3

start_over
dmioctl create m --size 4M legs/a legs/b
is_whole
dmioctl stop
trace_start
for file in "$tmp"/legs/{a,b}{,.dmlog,.dmsum}; do
  is_opened "$file" 2
done
