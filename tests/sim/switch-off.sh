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
# before, and then to find wrong data, a lost copy, too many bytes or a broken promise.  A hang
# does not count.

set -e -u -o pipefail

# RULE FILE FUNCTION CASE, and what that function does instead.
switches='
E6 dm-mirror/start.c has_own_sums late_disk_serves_no_rot return false;
E7 dm-mirror/repair/recent-set.c recent_blocks dead_machine_costs_little return NULL;
E7 dm-mirror/repair/remote-compare.c remote_compare_written rot_after_trim_is_known return false;
E8 dm-mirror/repair/unverified.c unverified_add power_cut_blesses_no_rot return;
E8 dm-mirror/repair/compare.c must_dispute stale_leg_overrules_none return false;
E9 dm-mirror/repair/recent-set.c recent_skip takeover_costs_little return 0;
E9 dm-mirror/repair/remote-compare.c remote_compare_run dead_machine_costs_little return false;
E10 dm-mirror/io/undo.c undo_write full_files_keep_their_data return true;
E10 dm-mirror/io/write.c find_needed_full full_machines_keep_their_data return 0;
H4 cluster/inventory.c inventory_can_serve takeover_is_promised_truly return true;
H4 cluster/inventory.c inventory_can_serve dead_server_is_taken_over return false;
H4 cluster/inventory.c inventory_goes_on needed_machine_stays_on return true;
H4 cluster/inventory.c inventory_goes_on dead_server_is_taken_over return false;
H4 cluster/switch-off.c check_server serving_machine_stays_on return;
L7 devices/write-gate.c permit_of_log stranger_comes_during_a_start return permit_of_user (NULL);
L7 assemble/judge.c judge_copy stranger_for_log_disk_is_left_alone return NULL;
L8 assemble/plan-history.c is_wrong_disk start_leaves_a_clone_alone return false;
L8 assemble/judge.c judge_is_clone search_leaves_a_clone_alone return false;
L8 assemble/judge.c judge_is_clone clone_of_spare_is_left_alone return false;
L9 devices/devices.c devices_are_read_only source_is_read_as_a_volume return false;
L9 devices/sum-files.c open_sums_to_read source_is_read_as_a_volume return -ENOTSUP;
L10 volume/members/labels.c labels_verify damaged_label_is_mended return;
P1 block-device/file/timeout/timeout-calls.c locate_again returned_disk_may_flush_for_long return result;
P2 block-device/file/timeout/timeout-inline.c timeout_call_handlers inline_writes_pass_a_hung_file return;
P2 block-device/file/timeout/timeout-watchdog.c check start_passes_a_hung_disk return;
P2 block-device/file/timeout/probe.c is_overdue start_passes_a_hung_disk return false;
Q11 cluster/claim.c may_wait killed_claimant_costs_only_time return false;
Q14 cluster/predecessor.c gives_way maintenance_loses_each_race return false;
Q7 dm-log/log-epochs.c has_lost_commit newest_copy_is_left_alone return false;
'

top=$(cd "$(dirname "$0")/../.." && pwd)
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT

# quietly COMMAND...: its output is shown only if it fails.
quietly ()
{
  "$@" > "$scratch/log" 2>&1 || { cat "$scratch/log" >&2; exit 1; }
}

build ()
{
  quietly make -j"$(nproc)" -C lib
  quietly make -j"$(nproc)" -C tests sim/test-histories
}

# run PROGRAM CASE: prints the first finding, if any.
run ()
{
  { "$1" --case "$2" || true; } | sed -n 's/^# --case [^:]*: //p'
}

mkdir "$scratch/source"
(cd "$top" && git ls-files -z | xargs -0 cp --parents -t "$scratch/source")
cd "$scratch/source"
quietly autoreconf -i
quietly ./configure CFLAGS=-O0
build
cp tests/sim/test-histories "$scratch/intact"

status=0
while read -r rule file function case instead; do
  if [ -z "$rule" ] || { [ $# -gt 0 ] && [[ " $* " != *" $rule "* ]]; }; then
    continue
  fi
  before=$(run "$scratch/intact" "$case")
  cp "lib/$file" "$scratch/saved"
  sed -i "/^$function (/,/^{/s/^{/{ $instead/" "lib/$file"
  build
  found=$(run tests/sim/test-histories "$case")
  if [ -n "$before" ]; then
    found="FAILED, as $case finds this anyway: $before"
  elif cmp -s "lib/$file" "$scratch/saved"; then
    found="FAILED, as lib/$file has no such function"
  elif ! [[ $found =~ ^(wrong data|lost copy|bytes|promise) ]]; then
    found="FAILED, as $case finds ${found:-nothing}"
  fi
  [[ $found != FAILED* ]] || status=1
  echo "$rule without $function: $found"
  cp "$scratch/saved" "lib/$file"
done <<< "$switches"
exit $status
