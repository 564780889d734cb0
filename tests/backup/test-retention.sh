#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# B11 over three years, with changes of zone and wrong clocks: each backup point or snapshot that goes
# was shown by --dry-run, is printed, and is an event.  unit/test-retention.c judges the choice.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=backup/backup.sh
. "$srcdir/backup/backup.sh"
requires faketime faketime
[ -z "$DMIO_PRELOAD" ] || skip "libfaketime does not go with a sanitizer"
set -x

RANDOM=${DMIO_SEED:-1}
runner=(env "LD_PRELOAD=$(faketime -m now printenv LD_PRELOAD)" "FAKETIME_TIMESTAMP_FILE=$tmp/clock"
        FAKETIME_NO_CACHE=1 FAKETIME_DONT_FAKE_MONOTONIC=1 NO_FAKE_STAT=1)
export TZ=UTC0

set_clock ()
{
  printf '%+d\n' $(($(date -ud "$1" +%s) - $(date +%s))) > clock.new
  mv clock.new clock
}

list_points ()
{
  points_of image | xargs -n 1 | sort
}

list_snapshots ()
{
  status m '.snapshots.list[].name' | sort
}

# is_told point|snapshot ARGUMENT...
is_told ()
{
  "list_$1s" > before
  dmioctl "${@:2}" --dry-run > shown
  exits 0 whole "${@:2}"
  "list_$1s" | comm -23 before - | tee -a "all.$1" > gone
  awk '/^would remove/ { print $4 }' shown | sort | diff gone -
  awk '/: remov(ing|ed)/ { print $4 }' said.text | sort | diff gone -
}

set_clock '2027-06-01 10:05'
dmioctl create m --size 1M legs/a legs/b
exits 0 'no point' backup --dry-run image
dmioctl snapshot create 20270601-100500-600000
dmioctl backup --keep 2d,4y image
set_clock '2027-12-31 23:35'
is_told point backup image
is_told snapshot snapshot create --keep 2d,4y
year_end=$(list_snapshots | tail -n 1)
zones=(EAST-9 WEST8 HALF-5:30)
for ((step = 0, day = 0; step < 16; step++, day += RANDOM % 2 * (RANDOM % 250))); do
  TZ=${zones[step % 3]}
  set_clock "$((step == 14 ? 2001 : 2028))-01-05 12:05 UTC $((day < 1000 ? day : 1000)) days $step minutes"
  change "write -P $((step + 1)) $((RANDOM % 16 * 64))k 4k"
  is_told point backup image
  is_told snapshot snapshot create --keep 2d,4y
done
dmioctl backup verify image
list_points | grep -x 2
list_snapshots | grep -x "$year_end"
exits 1 'out of order' create new --from image@2028-01-02 new
exits 0 'using point 2 of' create new --from image@2 new
dmioctl destroy new

is_told point backup --keep 1w image
is_told snapshot snapshot create --keep 1
[ "$(list_snapshots | wc -l)" -eq 2 ]
list_snapshots | grep -x 20270601-100500-600000
exits 1 'would prune' snapshot create "$year_end"
[ "$(count_events backup-pruned)" -eq "$(wc -l < all.point)" ]
[ "$(count_events snapshot-deleted)" -eq "$(wc -l < all.snapshot)" ]
[ "$(count_events 'schedule-warning.*future')" -eq 1 ]

# The last ones are those that were taken last, whatever the clock has said.
for day in 10 11 05 12 04; do
  set_clock "2032-01-$day 12:05"
  TZ=UTC0 is_told snapshot snapshot create --keep 3
done
[ "$(list_snapshots | grep -o '^2032....' | xargs)" = '20320104 20320105 20320112' ]

has_client ()
{
  [ "$(status m '.clients | length')" -eq 1 ]
}

# The lease of a reader that was cut off ends after five minutes, and a restart does not renew it.
dmioctl snapshot create leased
qemu-io -r -f raw -c 'sleep 900000' "$(dmioctl uri m@leased)" &
reader=$!
wait_for has_client
set_clock '2032-02-01 12:00'
dmioctl restart
kill "$reader"
exits 1 'earlier server' snapshot delete leased
dmioctl stop
set_clock '2032-02-01 12:04:55'
dmioctl start
wait_for dmioctl snapshot delete leased
dmioctl stop
