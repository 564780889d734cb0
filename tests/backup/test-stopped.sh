#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# The backup of a stopped volume puts no leg out of sync.  The timer tries that of a volume on machines
# until it succeeds, and tells of its failure.

# shellcheck source=lib/own-mounts.sh
. "$(dirname "$0")/../lib/own-mounts.sh"
# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=backup/backup.sh
. "$srcdir/backup/backup.sh"
# shellcheck source=lib/leg-servers.sh
. "$srcdir/lib/leg-servers.sh"
# shellcheck source=names/cluster.sh
. "$srcdir/names/cluster.sh"
is_root || skip "mounts need root"
set -x

on here
mkdir second
dmioctl create m --size 1M legs/a second/b
change 'write -P 1 0 1M'
dmioctl stop m
for locked in second/b.dmlog second/b.dmsum second/b second; do
  mount --bind -o ro $locked $locked
  dmioctl backup local 2> said || grep 'second/b' said
  umount $locked
  dmioctl examine legs/a > examined
  ! grep 'out of sync' examined || die "a leg is dropped"
done
dmioctl backup local
scribble second/b 0
exits 1 'second/b would be put out of sync' backup local
dmioctl destroy m

units=$srcdir/../examples/systemd

# run_lines UNIT PATTERN
run_lines ()
{
  eval "$(grep "^$2" "$units/$1" |
            sed -E "s/^[^=]*=-?//; s/%i/m/g; s,/(run|etc|var/lib)/dmio,$DMIO_ROOT&,g")"
}

tick_is ()
{
  local result=skipped
  if run_lines dmio-backup@.service ExecCondition=; then
    if run_lines dmio-backup@.service ExecStart=; then
      result=made
      run_lines dmio-backup@.service ExecStartPost=
    else
      result=failed
      PATH=$tmp/bin:$PATH "$units/dmio-notify" dmio-backup@m.service
    fi
  fi
  [ $result = "$1" ]
}

for machine in x y z; do
  boot $machine
done
dmioctl create m --size 1M "$(at x)" "$(at y)" "$(at z)"
mkdir bin usb
ln -s /bin/true bin/journalctl
echo "target=$tmp/usb/image" > "$DMIO_ROOT/etc/dmio/m.backup"
printf '#!/bin/sh\nprintenv DMIO_EVENT >> %q/told\n' "$tmp" > "$DMIO_ROOT/etc/dmio/event"
chmod +x "$DMIO_ROOT/etc/dmio/event"
tick_is made
change 'write -P 2 0 4k'
dmioctl stop m
mv usb away
tick_is failed
tick_is failed
mv away usb
tick_is made
tick_is skipped
holds usb/image 0 4096 2

dmioctl start m
change 'write -P 3 0 4k'
dmioctl stop m
tick_is made
holds usb/image 0 4096 3

# The host that serves it now makes the backups.
run_lines dmio@.service 'ExecStartPost=.*@served'
on there
dmioctl import "$(at x)" m
dmioctl start m
on here
tick_is failed
tick_is skipped
[ "$(< told)" = backup-failed ]
run_lines dmio@.service 'ExecStartPost=.*@served'
dmioctl destroy m
[ -z "$(find "$DMIO_ROOT/var" -name 'm@*')" ]
on there
dmioctl stop m
for machine in x y z; do
  stop_named $machine
done
