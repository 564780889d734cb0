#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# The simulator notices it if a rule of docs/design.md is taken out, or a mended fault put back.
#
#   bash tests/sim/test-switch-off.sh [RULE... | histories]
#
# In a copy of the source, one function at a time is spoilt.  A scripted case or stored history has
# to pass before.  Then a case has to find wrong data, a lost copy, a false alarm, too many bytes or
# a broken promise; a hang does not count.  A history has to show its own finding, and to do so again
# after an unrelated lock has been added to the write path.

set -e -u -o pipefail

# RULE FILE FUNCTION TEST, and what that function does instead; or a substitution within it.
switches='
E6 dm-mirror/start.c has_own_sums late_disk_serves_no_rot return false;
E7 dm-mirror/repair/recent-set.c recent_blocks killed-start-on-a-full-machine-widens-doubt.history return NULL;
E7 dm-mirror/repair/remote-compare.c remote_compare_written rot_beside_a_lost_journal_is_known return false;
E8 dm-mirror/repair/unverified.c unverified_add power_cut_blesses_no_rot return;
E8 dm-mirror/repair/compare.c must_dispute stale_leg_overrules_none return false;
E9 dm-mirror/repair/recent-set.c recent_skip takeover_costs_little return 0;
E9 dm-mirror/repair/remote-compare.c remote_compare_run dead_machine_costs_little return false;
E9 dm-mirror/repair/scan.c goes_by_digests fragmented_leg_takes_few_round_trips return false;
S7 dm-mirror/repair/skip.c skip_block bad-sector-holds-up-the-quorum.history return false;
E9 dm-mirror/repair/scan.c scan_is_scattered scattered_resync_shares_its_third return false;
E9 dm-mirror/repair/remote-compare.c reject_matches writes_cost_a_resync_no_flushes return 256;
E10 dm-mirror/io/undo.c undo_write full_files_keep_their_data return true;
E10 dm-mirror/io/write.c find_needed_full full_machines_keep_their_data return 0;
E11 ../plugin/leg/connections/connection-batches.c store_beside entry_comes_before_its_data return 0;
E11 ../plugin/leg/fence.c fence_enter_as fence_of_log_covers_a_batch s/if (.*/if (true)/
E11 ../plugin/leg/writes/journal.c has_newer overtaken_batch_replaces_no_record return false;
E11 ../plugin/leg/writes/journal.c journal_set_flushed servers_remember_a_flush return;
E11 ../plugin/leg/connections/connection-batches.c begin_log_flush flush_covers_the_journal sem_post (\&f->ended); return;
E11 ../plugin/leg/connections/connection-batches.c is_log_flushed lost_flush_of_log_is_reported bdev_flush_again (export_bdev (log)); return true;
E11 block-device/nbd/nbd-commands.c has_to_repeat failing_log_costs_no_leg return false;
E11 dm-sum/sum-load.c take_copies takeover_merges_the_journals s/kept |= /kept = /
E11 dm-sum/sum-load.c lead_legs_in_sync lost_journal_leaves_a_doubt return true;
E11 dm-sum/sum-leads.c sum_leads_write earlier_server_takes_its_writes s/s->lead); /s->has_pairs \&\& legs ? 0 : s->lead); /
E11 dm-mirror/start-answers.c tell_legs half_a_flush_is_none s/MIN (/MAX (/
P1 ../plugin/leg/connections/connection-batches.c write_parts slow_writes_share_no_batch s/return REPEAT;/continue;/
P4 dm-log/log-exact.c add_chunks journal_is_the_exact_record return;
P4 dm-log/log-exact.c log_exact_complete record_takes_over_from_the_journal return false;
P4 dm-log/log-exact.c dm_log_take_journal journal_is_the_exact_record return;
G1 volume/start.c check_guest_before_claim first-write-ends-the-source.history return true;
G1 volume/start.c check_guest_after_claim first-write-overtakes-a-fetch.history return true;
G1 volume/machines/guest.c guest_may_use first-write-ends-the-source.history return guest_is_id (recorded);
G2 volume/volume.c use_run first-write-ends-the-source.history return true;
G2 volume/run.c run_serve_guest failed-migration-needs-no-repair.history s/if (is_owner)/if (true)/
G4 volume/run.c is_borrowed failed-migration-needs-no-repair.history return false;
G4 volume/run.c run_incoming_guest idle-disk-follows-its-guest.history return NULL;
H4 cluster/inventory-volume.c inventory_can_serve takeover_is_promised_truly return true;
H4 cluster/inventory-volume.c inventory_can_serve dead_server_is_taken_over return false;
H4 cluster/inventory-volume.c inventory_goes_on needed_machine_stays_on return true;
H4 cluster/inventory-volume.c inventory_goes_on dead_server_is_taken_over return false;
H4 cluster/machines/switch-off.c check_server serving_machine_stays_on return;
L7 devices/write-gate.c permit_of_log stranger_comes_during_a_start return permit_of_user (NULL);
L7 assemble/judge.c judge_copy stranger_for_log_disk_is_left_alone return NULL;
L8 assemble/plan-history.c is_wrong_disk start_leaves_a_clone_alone return false;
L8 volume/members/returns.c is_clone_of search_leaves_a_clone_alone return false;
L8 assemble/judge.c judge_is_clone clone_of_spare_is_left_alone return false;
L9 devices/devices.c devices_are_read_only source_is_read_as_a_volume return false;
L9 devices/sum-files.c open_sums_to_read source_is_read_as_a_volume return -ENOTSUP;
L10 volume/members/labels.c labels_verify damaged_label_is_mended return true;
P1 block-device/file/timeout/timeout-calls.c locate_again returned_disk_may_flush_for_long return result;
P2 block-device/file/timeout/timeout-inline.c timeout_call_handlers inline_writes_pass_a_hung_file s/i < INLINE_SLOTS/false/
P2 block-device/file/timeout/timeout-watchdog.c check start_passes_a_hung_disk return;
P2 block-device/file/timeout/probe.c get_settings start_passes_a_hung_disk return (struct settings){ 0 };
Q11 cluster/claim.c may_wait killed_claimant_costs_only_time return false;
Q14 cluster/predecessor.c gives_way maintenance_loses_each_race return false;
Q4 dm-log/log-voters.c log_seat new-voter-dies-while-a-gone-one-is-replaced.history s/if (leaving != 0)/if (false)/
Q4 dm-log/log-term.c log_voters_suffice new-voter-dies-with-its-server.history s/staying > 0/false/
Q7 dm-log/log-epochs.c has_lost_commit newest_copy_is_left_alone return false;
E6 dm-mirror/start.c has_own_sums late-disk-serves-no-rot.history return false;
E10 dm-mirror/io/undo.c undo_write full-file-undoes-a-write.history return true;
E11 dm-sum/sum-write.c dm_sum_before_copy copy-reaches-a-leg-before-its-journal.history return 0;
Q11 cluster/claim.c may_wait killed-claimant-costs-only-time.history return false;
W1 dm-log/log-where.c dm_log_get_copy failed-log-copy-is-not-in-use.history s/&& working/\&\& log->current/
S9 dm-log/log-handover.c log_hand_over only-newest-log-cannot-be-flushed.history return false;
W6 dm-mirror/monitor/monitor.c revive returned-disk-stays-for-the-scrub.history s/bdev_shares_failure (bdev)/false/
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

# notices TEST: prints the finding, and succeeds if that is the right one.
notices ()
{
  local right='^# --case [^:]*: (wrong data|lost copy|false alarm|bytes|promise)'

  if [[ $1 == *.history ]]; then
    right='# TODO open'
    { echo 'cause: unknown'; cat "tests/sim/histories/$1"; } > "$1"
    tests/sim/test-histories "$1"
  else
    tests/sim/test-histories --case "$1"
  fi > "$scratch/log" || true
  sed -n 's/^# [^:]*--schedule /schedule /p' "$scratch/log"
  grep -qE -- "$right" "$scratch/log"
}

passes ()
{
  case $1 in
    *.history) "$scratch/intact" "tests/sim/histories/$1" ;;
    *) "$scratch/intact" --case "$1" ;;
  esac > /dev/null
}

# edit FILE SCRIPT
edit ()
{
  cp "$1" "$scratch/saved"
  sed -i "$2" "$1"
  if cmp -s "$1" "$scratch/saved"; then
    echo "'$2' no longer changes $1; correct it in $0"
    exit 1
  fi
}

# try_switches: reads their lines.
try_switches ()
{
  local rule file function test instead found

  build
  cp tests/sim/test-histories "$scratch/intact"
  while read -r rule file function test instead; do
    case $instead in
      s/*) edit "lib/$file" "/^$function (/,/^}/$instead" ;;
      *) edit "lib/$file" "/^$function (/,/^{/s/^{/{ $instead/" ;;
    esac
    build
    if ! passes "$test"; then
      found="FAILED, as it fails anyway"
    elif ! found=$(notices "$test"); then
      found="FAILED, as it finds ${found:-nothing}"
    fi
    [[ $found != FAILED* ]] || status=1
    echo "$rule without $function, $test: $found"
    cp "$scratch/saved" "lib/$file"
  done
}

case $* in
  '') chosen=. ;;
  histories) chosen='\.history ' ;;
  *) chosen="^($(IFS='|'; echo "$*")) " ;;
esac
switches=$(grep -E "$chosen" <<< "$switches") || { echo "no switch is for '$*'"; exit 2; }

# shellcheck source=../lib/source.sh
. "$top/tests/lib/source.sh"
mkdir "$scratch/source"
(cd "$top" && copy_source "$scratch/source")
cd "$scratch/source"
quietly autoreconf -i
quietly ./configure --disable-csi CFLAGS=-O0

status=0
edit lib/dm-mirror/mirror-private.h '/^struct dm_mirror {/,/^}/s/^}/pthread_mutex_t unrelated; }/'
try_switches <<< "$switches"
if switches=$(grep '\.history ' <<< "$switches"); then
  echo "With one more lock in the write path:"
  edit lib/dm-mirror/io/write.c '/^dm_mirror_write (/,/^{/s/^{/{ \
    pthread_mutex_lock (\&m->unrelated); pthread_mutex_unlock (\&m->unrelated);/'
  try_switches <<< "$switches"
fi
exit $status
