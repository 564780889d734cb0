#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# A stale leg is imported.  The backup that has the later writes is not overwritten, however many servers
# have made backups since, and even if the clock was once ahead (B8).

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=backup/backup.sh
. "$srcdir/backup/backup.sh"
requires faketime faketime
[ -z "$DMIO_PRELOAD" ] || skip "libfaketime does not go with a sanitizer"
set -x

# lose_newer_leg: only the backup 'usb/image' has the last write.
lose_newer_leg ()
{
  dmioctl fail 1
  change 'write -P 2 0 4k'
  dmioctl backup usb/image
  dmioctl destroy m
  rm a a.*
  dmioctl import b
}

# Two disks are used in turn.  The stale leg knows of one backup, or of none.
for known in one none; do
  mkdir usb
  dmioctl create m --size 1M a b
  [ $known = none ] || dmioctl backup usb/image
  mv usb daily
  mkdir usb
  lose_newer_leg
  mv usb safe
  mv daily usb
  for _ in {1..9}; do
    dmioctl restart m
    dmioctl backup usb/image
  done
  rm -r usb
  mv safe usb
  exits 1 'does not continue' backup usb/image
  dmioctl destroy --data --yes m
  rm -r usb
done

mkdir usb
dmioctl create m --size 1M a b
dmioctl stop m
echo +0 > clock
LD_PRELOAD=$(faketime -m now printenv LD_PRELOAD) FAKETIME_TIMESTAMP_FILE=$tmp/clock FAKETIME_NO_CACHE=1 \
  FAKETIME_DONT_FAKE_MONOTONIC=1 FAKETIME_FORCE_MONOTONIC_FIX=0 NO_FAKE_STAT=1 dmioctl start m
for offset in +0 +1d +0; do
  echo $offset > clock.new
  mv clock.new clock
  dmioctl backup usb/image
done
lose_newer_leg
exits 1 'does not continue' backup usb/image
dmioctl stop m

# A copy is served beside its original.  The backup of the one falls between two of the other.
dmioctl create v --size 1M c d
dmioctl backup -m v vault
dmioctl stop v
mkdir standby away
cp -a c c.* d d.* standby
mv c c.* d d.* away
standby () { DMIO_ROOT=$tmp/standby/root "$@"; }
standby dmioctl import standby/c
at_exit "standby dmioctl stop v &> /dev/null"
mv away/* .
dmioctl start v
standby dmioctl backup standby/image
dmioctl backup -m v vault
sleep 1 # times in the status have whole seconds
standby dmioctl backup standby/image
standby exits 1 'does not continue' backup vault
standby dmioctl stop v
dmioctl stop v

# Nor is a point chosen by a time that has come twice.
export TZ=CET-1CEST,M3.5.0,M10.5.0/3
exits 1 'has come twice' create new --from usb/image@2100-10-31T02:30 new
dmioctl create new --from usb/image@2100-10-31T02:30+01:00 new
dmioctl stop new
# A date names the end of its day, even where the last hour comes twice.
TZ='<-04>4<-03>,M9.1.6/24,M4.1.6/24' dmioctl create dated --from usb/image@2100-04-03 dated
dmioctl stop dated
