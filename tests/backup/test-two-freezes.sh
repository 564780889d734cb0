#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# A snapshot and a backup with --exec meet.  The second waits until the first has thawed.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=backup/backup.sh
. "$srcdir/backup/backup.sh"
set -x

# As with fsfreeze, a second freeze fails.
cat > agent <<'END'
#!/bin/sh
echo "$1" >> calls
if [ "$1" = thaw ]; then exec rmdir frozen; fi
mkdir frozen && until [ -e go ]; do sleep 0.1; done
END
chmod +x agent

dmioctl create m --size 1M a b
dmioctl snapshot create --exec ./agent m@s &
snapshot=$!
wait_for test -d frozen
exits 1 'has not thawed' backup --exec ./agent --exec-timeout 1s image
dmioctl backup --exec ./agent image &
backup=$!
touch go
wait $snapshot
wait $backup
[ "$(xargs < calls)" = 'freeze thaw freeze thaw' ]
dmioctl stop m
