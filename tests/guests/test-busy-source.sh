#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# The target fetches the server while the source writes, and fences one leg well before the others.
# The source does not take that leg for failed, so nobody gets a mail.

# shellcheck source=lib/own-mounts.sh
. "$(dirname "$0")/../lib/own-mounts.sh"
# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=guests/guests.sh
. "$srcdir/guests/guests.sh"
set -x

keep_writing ()
{
  set +x
  while [ ! -e enough ]; do
    writes one 9 1
  done
}

begin two one
new_volume vol 4M
for name in s w; do
  stop_named $name
  boot $name --filter=delay delay-open=100ms
done
dmioctl attach --guest vol
writes one 9 1
host two
dmioctl attach --incoming vol
keep_writing &
writer=$!
for _ in 1 2 3; do
  reads two 9 1
  wait_for has_server one
done
touch enough
wait $writer
! grep 'legs in sync; volume is degraded' {one,two}/var/lib/dmio/vol.messages || die "a move fails a leg"
dmioctl stop vol
host one
dmioctl stop vol
stop_named n s w
