#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# Does the simulator notice it if a rule of docs/design.md is taken out?  By hand, in a few minutes:
#
#   bash tests/sim/switch-off.sh [RULE...]
#
# In a copy of the source, one function at a time returns at once.  A scripted case has to pass
# before, and then to find wrong data, a lost copy or too many bytes.  A hang does not count.

set -e -u -o pipefail

# RULE FILE FUNCTION CASE, and what that function does instead.
switches='
E6 dm-mirror/assemble.c has_own_sums late_disk_serves_no_rot return false;
E6 dm-mirror/lapse.c lapse_before_write lapsed_log_is_not_believed return LAPSE_NONE;
E7 dm-mirror/recent.c recent_blocks takeover_keeps_checksums return NULL;
E8 dm-mirror/unverified.c unverified_add power_cut_blesses_no_rot return;
E8 dm-mirror/compare.c must_dispute stale_leg_overrules_none return false;
E9 dm-mirror/recent.c recent_skip takeover_costs_little return 0;
E9 dm-mirror/sieve.c sieve_uncache dead_machine_costs_little return 0;
E10 dm-mirror/undo.c undo_write full_files_keep_their_data return true;
E10 block-device/block-device.h bdev_lacks_room full_machines_keep_their_data return false;
Q6 base/clock.h clock_since_boot suspended_host_serves_nothing_stale return clock_now ();
Q7 dm-log/log-forks.c log_have_forked newest_copy_is_left_alone return false;
'

top=$(cd "$(dirname "$0")/../.." && pwd)
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT

# quietly COMMAND...: its output is shown only if it fails.
quietly ()
{
  "$@" > "$scratch/log" 2>&1 || { cat "$scratch/log" >&2; exit 1; }
}

# run CASE: builds the simulator, and prints its first finding, if any.
run ()
{
  quietly make -j"$(nproc)" -C lib
  quietly make -j"$(nproc)" -C tests sim/test-histories
  { tests/sim/test-histories --case "$1" --histories 10 --enough 1 || true; } |
    sed -n 's/^# --seed [^:]*: //p'
}

mkdir "$scratch/source"
(cd "$top" && git ls-files -z | xargs -0 cp --parents -t "$scratch/source")
cd "$scratch/source"
quietly autoreconf -i
quietly ./configure CFLAGS=-O1

status=0
while read -r rule file function case instead; do
  if [ -z "$rule" ] || { [ $# -gt 0 ] && [[ " $* " != *" $rule "* ]]; }; then
    continue
  fi
  before=$(run "$case")
  sed -i "/^$function (/,/^{/s/^{/{ $instead/" "lib/$file"
  found=$(run "$case")
  if [ -n "$before" ]; then
    found="FAILED, as $case finds this anyway: $before"
  elif cmp -s "lib/$file" "$top/lib/$file"; then
    found="FAILED, as lib/$file has no such function"
  elif ! [[ $found =~ ^(wrong data|lost copy|bytes) ]]; then
    found="FAILED, as $case finds ${found:-nothing}"
  fi
  [[ $found != FAILED* ]] || status=1
  echo "$rule without $function: $found"
  cp "$top/lib/$file" "lib/$file"
done <<< "$switches"
exit $status
