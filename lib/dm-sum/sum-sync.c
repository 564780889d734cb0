/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* A sync makes the tables of the copies durable, so that the journal can begin later: the pages are
 * written and flushed, then the directory, then the headers.
 *
 * The headers get a new, random token before chunks become clean (I1), at each start, and when a
 * copy has missed something; the log records it afterwards.  Until then a header also has the token
 * that the log had before, for a crash in between.  So a copy that has missed a write, is an old
 * one, or was used with another history of the log, has a token that the log has not.
 */

#include <config.h>

#include "base/clock.h"
#include "base/notice.h"
#include "dm-sum/sum-private.h"

/* A takeover has to write the pages that were dirty (E9), so on servers few are left dirty.  But a
 * busy mirror would write the same pages again and again if it did not wait a while.
 */
#define FEW_PAGES 2048
#define WAIT_NSEC NSEC_PER_SEC

static bool
is_far_behind (const struct dm_sum *s)
{
  return s->num_dirty > FEW_PAGES && sum_is_lead_remote (s) &&
         clock_now () >= s->synced_at + WAIT_NSEC;
}

bool
sum_is_crowded (const struct dm_sum *s)
{
  return s->current != 0 && (2 * sum_journal_used (s, s->journal.tail) > sum_journal_size (s) ||
                             2 * (uint64_t)s->num_dirty > s->max_pages || is_far_behind (s));
}

static void
write_tables (struct dm_sum *s)
{
  sum_follow_log (s);
  sum_end_pending (s);
  s->synced_at = clock_now ();
  s->sequence = MAX (s->sequence + 1, s->run << SUM_RUN_SHIFT);
  s->repairs = g_hash_table_size (s->pending) > 0;
  sum_relist_unstored (s, NULL);
  GArray *directory = sum_directory_snapshot (s);

  sum_write_dirty (s);
  sum_relist_unstored (s, directory);
  sum_journal_write (s, s->current, false);
  sum_transfer_end (s, sum_start_flush (s, sum_usable (s)));
  sum_directory_write (s, directory);
}

/* Copies that have missed something are of no use once the pages may leave the cache. */
static bool
conclude (struct dm_sum *s)
{
  const bool ok = sum_usable (s) != 0;

  sum_end_writing (s, ok);
  if (ok)
    sum_drop_copies (s, s->failing);
  else
    sum_directory_renew (s, false);
  return ok;
}

bool
sum_sync_tables (struct dm_sum *s)
{
  write_tables (s);
  return conclude (s);
}

struct sum_transfer *
sum_new_headers (void)
{
  return sum_transfer_new (DM_IO_WRITE, DM_IO_FUA, (size_t)2 * SUM_MAX_COPIES);
}

/* After a crash either the old or the new header will do, so the duplicate needs no order. */
void
sum_send_headers (struct dm_sum *s, struct sum_transfer *t, unsigned long copies)
{
  FOR_EACH_COPY (i, copies) {
    s->copies[i].sent_header = sum_hash (sum_transfer_page (t, i), SUM_RECORD, 0);
    sum_transfer_add (s, t, 1UL << i, SUM_HEADER, i, 1);
    if (!s->copies[i].has_duplicate || s->copies[i].has_long_journal)
      continue;
    sum_encode_duplicate (sum_transfer_page (t, SUM_MAX_COPIES + i), sum_transfer_page (t, i));
    sum_transfer_add (s, t, 1UL << i, SUM_DUPLICATE_AT, SUM_MAX_COPIES + i, 1);
  }
  sum_transfer_run (s, t);
  FOR_EACH_COPY (i, copies & ~s->failing)
    s->copies[i].known_header = s->copies[i].sent_header;
  FOR_EACH_COPY (i, copies & s->written & ~s->failing)
    s->copies[i].has_long_journal = false;
}

/* A new header would hide that a copy was restored from an image while it was in use (E5).  A copy
 * on a server is not read back: it shares its export with a copy of the log, and fails with that.
 */
static void
check_headers (struct dm_sum *s)
{
  unsigned long local = 0;

  sum_follow_log (s);
  FOR_EACH_COPY (i, s->has_headers ? sum_usable (s) : 0)
    local |= bdev_is_on_server (s->copies[i].region.bdev) ? 0 : 1UL << i;
  const unsigned long rolled_back = local != 0 ? sum_find_rolled_back (s, local) : 0;

  FOR_EACH_COPY (i, rolled_back & sum_usable (s))
    sum_fail_copy (s, i, "they were set back to an older state while they were in use");
}

static void
write_headers (struct dm_sum *s, struct sum_header header)
{
  struct sum_transfer *t = sum_new_headers ();

  sum_follow_log (s);
  header.token = s->token;
  header.before = s->token_before;
  header.lapsed = s->token_is_stale;
  FOR_EACH_COPY (i, sum_usable (s)) {
    header.base = s->copies[i].base;
    sum_leads_name (s, i, &header);
    sum_encode_header (sum_transfer_page (t, i), dm_log_uuid (s->log), &header);
  }
  sum_send_headers (s, t, sum_usable (s));
  s->has_headers = true;
  if (sum_usable (s) != 0)
    sum_leads_were_named (s);
}

/* Writes that the legs have not flushed stay in the journal, so that a replay knows them, unless
 * room is short.  Then the journal is not certain until they are flushed.
 */
static uint64_t
choose_tail (struct dm_sum *s)
{
  struct sum_journal *j = &s->journal;
  const uint64_t tail = MAX (j->tail, sum_journal_settled (s));

  if (!j->overflowed && 4 * (sum_journal_used (s, tail) - 1) <= sum_journal_size (s))
    return tail;
  j->forced_at = j->head;
  j->forced++;
  j->overflowed = false;
  j->version++;
  return j->head;
}

static void
report_in_use (struct dm_sum *s)
{
  FOR_EACH_COPY (i, sum_usable (s)) {
    struct sum_copy *c = &s->copies[i];

    if (c->reported)
      notice (dm_log_sink (s->log), NOTICE_SUMS_COPY_USED, -1, sum_location (s, c),
              "the checksums beside log copy %s: they are in use again", sum_location (s, c));
    c->reported = false;
  }
}

/* Changes are not durable while a copy that lacks them has the log's token: a start might find only
 * that copy.
 */
static void
note_durable (struct dm_sum *s, uint64_t changes)
{
  if (sum_is_ready (s))
    s->journal.durable_changes = MAX (s->journal.durable_changes, changes);
}

/* The journal stands for a part of the log's exact record, until its tail passes the entries (P4).
 */
static bool
may_move_tail (struct dm_sum *s, uint64_t tail)
{
  if (tail == s->journal.tail && tail == s->header.tail)
    return true;
  pthread_mutex_unlock (&s->lock);
  const int r = dm_log_complete_record (s->log);
  pthread_mutex_lock (&s->lock);
  return r == 0;
}

/* While a copy that has failed has the log's token, a start tells it from the others by its tail.
 * If that moved now, a crash between two headers would cost a good copy.
 */
static bool
should_keep_tail (const struct dm_sum *s)
{
  return s->token_is_stale && s->journal.live && __builtin_popcountl (sum_usable (s)) > 1;
}

/* Unless IS_KEPT is NULL, the tail may stay where it is, which sets that. */
static bool
sync_headers (struct dm_sum *s, bool new_token, bool *is_kept)
{
  check_headers (s);

  struct sum_journal *j = &s->journal;
  const uint64_t head = j->head, changes = j->changes, token = s->token;
  const bool overflowed = j->overflowed;
  struct sum_header header = { .version = SUM_VERSION,
                               .id = s->id,
                               .filled = s->filled,
                               .blocks = s->blocks,
                               .run = s->run,
                               .weak_below = s->weak_below,
                               .earlier_below = s->earlier_below,
                               .journal_pages = j->pages,
                               .journal_seed = j->seed,
                               .tail = choose_tail (s),
                               .head = j->live ? head : 0,
                               .synced = j->live ? sum_journal_ended (s) : 0,
                               .alone = s->alone,
                               .none_stale = s->none_stale };

  sum_leads_choose (s);
  write_tables (s);
  if (s->num_unstored == 0)
    sum_limit_unstored (s);
  header.filled = MIN (MIN (header.filled, s->filled), s->unstored_from);
  if (is_kept != NULL && !overflowed && header.tail != j->tail && should_keep_tail (s)) {
    header.tail = j->tail;
    *is_kept = true;
  }

  const bool may_move = may_move_tail (s, header.tail);

  if (may_move && new_token) {
    s->token_before = dm_log_sums (s->log);
    s->token = sum_random ();
  }
  if (may_move)
    write_headers (s, header);
  if (!conclude (s) || !may_move) {
    s->token = token;
    j->overflowed = j->overflowed || overflowed;
    return false;
  }
  s->header = header;
  s->idle_head = head;
  j->tail = header.tail;
  j->durable = MAX (j->durable, j->live ? head : 0);
  note_durable (s, changes);
  j->live = true;
  dm_log_use_journal (s->log, j->seed);
  sum_journal_store (s); /* the memory gives back what is before the tail */
  s->headless = 0;
  sum_limit_unstored (s);
  report_in_use (s);
  return true;
}

bool
sum_sync_headers (struct dm_sum *s, bool new_token)
{
  return sync_headers (s, new_token, NULL);
}

/* While the log cannot be written nobody knows which token it has, so the headers keep theirs. */
static bool
is_log_alive (struct dm_sum *s)
{
  unsigned int all;

  return dm_log_copies (s->log, &all) > 0;
}

/* If the log has the token, the headers lose the token before it.  After a start, this also names
 * the leads for the first time: by then they have a journal.
 */
static void
confirm (struct dm_sum *s)
{
  if (sum_usable (s) == 0 || s->token == s->token_before || dm_log_sums (s->log) != s->token ||
      !is_log_alive (s))
    return;
  check_headers (s);
  s->token_before = s->token;
  s->journal.version++;
  sum_leads_write (s, NULL, false);
  write_headers (s, s->header);
}

static bool
sync_once (struct dm_sum *s, bool *is_kept)
{
  sum_follow_log (s);
  const uint64_t lapses = s->lapses, changes = s->journal.changes;
  const bool new_token = s->token_is_stale;

  if (s->current == 0)
    return true;
  if (sum_usable (s) == 0 || (new_token && !is_log_alive (s)) ||
      !sync_headers (s, new_token, is_kept))
    return false;
  if (new_token) {
    pthread_mutex_unlock (&s->lock);
    const int r = dm_log_set_sums (s->log, s->token);
    pthread_mutex_lock (&s->lock);
    if (r < 0)
      return false;
  }
  s->lapses_repaired = lapses;
  note_durable (s, changes);
  s->token_is_stale = s->token_is_stale && !sum_is_ready (s);
  confirm (s);
  return true;
}

/* The first round may find that a copy fails, and the second changes the token. */
bool
sum_sync (struct dm_sum *s)
{
  for (unsigned int round = 0; round < 2; round++) {
    bool is_kept = false;

    if (!sync_once (s, &is_kept))
      return false;
    if (!is_kept)
      return true;
  }
  return sync_once (s, NULL);
}

void
dm_sum_confirm (struct dm_sum *s)
{
  sum_lock_both (s);
  confirm (s);
  sum_unlock_both (s);
}

static bool
settle_all (struct dm_sum *s)
{
  while (sum_usable (s) != 0 && sum_settle_some (s))
    if (s->num_dirty > s->max_pages && !sum_sync (s))
      return false;
  return true;
}

bool
dm_sum_sync (struct dm_sum *s)
{
  sum_lock_both (s);
  const bool ok = settle_all (s) && sum_sync (s);
  sum_unlock_both (s);
  return ok;
}

static bool
sync_last_headers (struct dm_sum *s)
{
  bool is_kept = false;

  return sync_headers (s, true, &is_kept) &&
         (!is_kept || (sum_sync (s) && sum_sync_headers (s, true)));
}

/* No other sync comes between the headers and the commit of the log.  If there is no copy, the log
 * gets a token that no copy has.
 */
void
dm_sum_clean_end (struct dm_sum *s)
{
  sum_lock_both (s);
  bool ok = !s->on || (is_log_alive (s) && settle_all (s) && (sum_is_ready (s) || sum_sync (s)));
  if (ok && s->current != 0)
    ok = sync_last_headers (s);
  else if (ok && s->on)
    s->token = sum_random ();
  pthread_mutex_unlock (&s->lock);
  if (ok && s->on)
    dm_log_clean_sums (s->log, s->token);
  ok = ok && dm_log_clean_end (s->log) == 0;
  pthread_mutex_lock (&s->lock);
  if (ok)
    confirm (s);
  if (ok && s->num_doubtful == 0 && !dm_log_is_dirty (s->log))
    sum_suspects_reset (s);
  sum_unlock_both (s);
}
