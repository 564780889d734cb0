#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# A leg server takes batches as its manual says, and one that it refuses changes nothing.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=lib/mirror.sh
. "$srcdir/lib/mirror.sh"
# shellcheck source=lib/leg-servers.sh
. "$srcdir/lib/leg-servers.sh"
set -x

mkdir d
launch_named plain -U "$tmp/plain.sock" "$leg_plugin" dir=d
await_named plain
for export in v/leg v/log; do
  bounded nbdcopy "$(uri_of plain "$export@create=$(( 1 << 20 ))")" - | grep -a '^done '
done
bounded "$python" "$srcdir/nbd/batches.py" "$tmp/plain.sock" d
grep 'a batch is not valid' plain.log
stop_named plain
