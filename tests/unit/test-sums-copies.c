/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Copies of the checksums that fail, hang, are deleted or are damaged (E5).  The last one loses
 * nothing by a passing error; one that has missed something is never believed; zeroes in a copy are
 * damage, and no statement about the volume; a scrub repairs.
 */

#include <config.h>

#include "sums-fixture.h"

#define DUPLICATE_AT (JOURNAL_AT + SUM_DUPLICATE_AT * SUM_PAGE)

/* With data in each page of the table, of which few are in the cache. */
static struct sums *
make_full (unsigned int copies)
{
  struct sums *f = sums_make (copies, SMALL_CACHE);

  for (uint64_t at = 0; at < BLOCKS; at += SPAN)
    g_assert_true (sums_write (f, at, 100));
  sums_clean (f);
  sums_restart (f, KILL);
  return f;
}

static void
fail (struct block_device *bdev, unsigned int ops, uint64_t offset, uint64_t length)
{
  mock_fault (bdev, &(struct mock_fault){ ops, offset, length, .error = EIO });
}

static void
await_copies (struct sums *f, unsigned int copies)
{
  for (unsigned int tries = 0; sums_tend (f), sums_status (f).copies < copies; tries++) {
    g_assert_cmpuint (tries, <, 150);
    g_usleep (G_USEC_PER_SEC / 10);
  }
}

/* That copy alone has all checksums. */
static void
check_alone (struct sums *f, unsigned int copy, enum dm_sum_trust least)
{
  sums_crash (f, KILL);
  sums_erase (f, 1 - copy, 0, SUM_PAGE);
  sums_erase (f, 1 - copy, DUPLICATE_AT, SUM_PAGE);
  sums_restart (f, KILL);
  sums_check (f, least);
}

/*----------------------------------------------------------------------
 * Errors
 */

/* OPS fail while a write is in flight, whose page is not in the cache. */
static void
test_last_fails (const void *ops)
{
  struct sums *f = make_full (1);
  struct write w;

  g_assert_true (sums_begin (f, &w, 4 * SPAN + 1, 2, false));
  fail (f->devices[0], GPOINTER_TO_UINT (ops), 0, 0);
  sums_end (f, &w, DM_SUM_DONE);
  g_assert_false (dm_sum_sync (f->sums));
  g_assert_false (sums_write (f, 0, 1));
  g_assert_false (sums_flush (f));
  g_assert_true (sums_status (f).refusing);
  g_assert_cmpuint (log_lines_count ("*writes fail until*"), ==, 1);

  mock_clear_faults (f->devices[0]);
  await_copies (f, 1);
  g_assert_true (sums_write (f, 0, 1) && sums_flush (f));
  sums_check (f, DM_SUM_SURE);
  g_assert_cmpuint (log_lines_count ("*damaged in all*"), ==, 0);
  sums_clean (f);
  sums_restart (f, 1);
  sums_check (f, DM_SUM_SURE);
  sums_close (f);
}

/* The lead has every write, whatever becomes of the other copy.  So a kill leaves no doubt. */
static void
test_kill_while_other_fails (void)
{
  for (unsigned int steps = 0, ended = false; !ended; steps++) {
    struct sums *f = sums_make (2, DM_SUM_CACHE);

    g_assert_cmpuint (steps, <, 100);
    g_assert_true (sums_write (f, 0, 1));
    fail (f->devices[1], MOCK_WRITE, 0, 0);
    mock_power_off_after (steps);
    sums_flush (f);
    ended = !mock_power_is_off ();
    sums_restart (f, KILL);
    g_assert_true (dm_sum_is_exact (f->sums));
    sums_check (f, DM_SUM_SURE);
    sums_close (f);
  }
}

/* Neither a scrub nor a doubt gives up checksums that cannot be read for a while. */
static void
test_last_unreadable (void)
{
  struct sums *f = make_full (1);

  g_assert_true (sums_write (f, 4 * SPAN, 1) && dm_sum_sync (f->sums));
  g_assert_cmpuint (dm_sum_count_trusted (f->sums, 0, BLOCKS, DM_SUM_SURE), ==, BLOCKS);
  fail (f->devices[0], MOCK_READ, 0, 0);
  g_assert_true (sums_entry (f, 0).unread && sums_entry (f, 4 * SPAN).unread);
  dm_sum_doubt (f->sums);
  sums_tend (f);
  dm_sum_verify (f->sums, 0, BLOCKS);
  mock_clear_faults (f->devices[0]);
  await_copies (f, 1);
  sums_clean (f);
  sums_restart (f, 1);
  sums_check (f, DM_SUM_EARLIER);
  g_assert_cmpint (sums_entry (f, 4 * SPAN).trust, ==, DM_SUM_EARLIER);
  g_assert_cmpint (sums_entry (f, 0).trust, ==, DM_SUM_SURE);
  sums_close (f);
}

/* A bad sector in the only copy costs its page, and stops no write. */
static void
test_bad_sector (void)
{
  const struct mock_fault bad = { MOCK_READ, PAGE_AT (4), SECTOR, .until_written = true,
                                  .error = EIO };
  struct sums *f = make_full (1);

  mock_fault (f->devices[0], &bad);
  g_assert_true (sums_write (f, 4 * SPAN, 1));
  sums_clean (f);
  g_assert_false (dm_log_is_dirty (f->log));
  g_assert_cmpuint (log_lines_count ("*damaged in all*"), ==, 1);
  sums_restart (f, 1);
  g_assert_cmphex (sums_entry (f, 4 * SPAN).sum, ==, f->model[4 * SPAN].sum);
  g_assert_cmpint (sums_entry (f, 4 * SPAN + 1).trust, ==, DM_SUM_UNKNOWN);
  g_assert_cmpuint (sums_status (f).filled, ==, 4 * SPAN);
  sums_close (f);
}

/* So does an error that names no sector and does not pass, but only after a minute of tries. */
static void
test_lasting_error (void)
{
  struct sums *f = make_full (1);
  unsigned int seconds = 0;

  fail (f->devices[0], MOCK_READ, 0, 0);
  for (; seconds < 100 && sums_entry (f, 4 * SPAN).unread; seconds += 10)
    g_usleep (10UL * G_USEC_PER_SEC);
  g_assert_cmpuint (seconds, >=, 50);
  g_assert_cmpuint (seconds, <=, 60);
  g_assert_cmpuint (log_lines_count ("*damaged in all*"), ==, 1);
  mock_clear_faults (f->devices[0]);
  g_assert_cmpint (sums_entry (f, 4 * SPAN).trust, ==, DM_SUM_UNKNOWN);
  g_assert_cmpint (sums_entry (f, 5 * SPAN).trust, ==, DM_SUM_SURE);
  sums_close (f);
}

/* Errors that pass do not add up to a permanent one. */
static void
test_passing_errors (void)
{
  struct sums *f = make_full (1);

  for (uint64_t i = 0; i < 10; i++) {
    fail (f->devices[0], MOCK_READ, 0, 0);
    g_assert_true (sums_entry (f, i % 5 * SPAN).unread);
    mock_clear_faults (f->devices[0]);
    for (uint64_t page = 0; page < BLOCKS / SPAN; page++)
      g_assert_cmpint (sums_entry (f, page * SPAN).trust, ==, DM_SUM_SURE);
    g_usleep (10UL * G_USEC_PER_SEC);
  }
  sums_close (f);
}

static void *
tend (void *f)
{
  sums_tend (f);
  return NULL;
}

static void *
open_later (void *gate)
{
  g_usleep (G_USEC_PER_SEC / 10);
  mock_gate_open (gate);
  return NULL;
}

/* A read stays verified while the last copy, which cannot be written, is asked for its header. */
static void
test_read_during_retry (void)
{
  struct mock_gate gate = MOCK_GATE_INIT (0);
  struct sums *f = make_full (1);

  fail (f->devices[0], MOCK_WRITE, 0, 0);
  g_assert_false (sums_write (f, 0, 1));
  g_usleep (2UL * G_USEC_PER_SEC);
  mock_fault (f->devices[0], &(struct mock_fault){ MOCK_READ, 0, SECTOR, .gate = &gate });
  GThread *retry = g_thread_new ("retry", tend, f);
  mock_gate_await (&gate, 1);
  GThread *opener = g_thread_new ("opener", open_later, &gate);
  g_assert_false (sums_entry (f, 4 * SPAN).unread);
  g_thread_join (opener);
  g_thread_join (retry);
  sums_close (f);
}

static void
test_away_is_not_damaged (void)
{
  struct sums *f = make_full (2);

  fail (f->devices[1], MOCK_READ, 0, 0);
  f->devices[1]->offline = true;
  g_assert_cmpint (sums_entry (f, 4 * SPAN).trust, ==, DM_SUM_SURE);
  g_assert_cmpuint (log_lines_count ("*check that disk*"), ==, 0);
  f->devices[1]->offline = false;
  g_assert_cmpint (sums_entry (f, 5 * SPAN).trust, ==, DM_SUM_SURE);
  g_assert_cmpuint (log_lines_count ("*check that disk*"), ==, 1);
  sums_close (f);
}

/* H4: a sync repairs what was found, but does not end the cause. */
static void
test_damage_is_told_once (void)
{
  struct sums *f = make_full (2);

  fail (f->devices[1], MOCK_READ, PAGE_AT (3), 4UL * SUM_PAGE);
  for (uint64_t page = 3; page < 7; page++) {
    g_assert_cmpint (sums_entry (f, page * SPAN).trust, ==, DM_SUM_SURE);
    g_assert_true (dm_sum_sync (f->sums));
  }
  g_assert_cmpuint (log_lines_count ("*check that disk*"), ==, 1);
  dm_sum_verify (f->sums, 0, BLOCKS);
  g_assert_cmpuint (log_lines_count ("*check that disk*"), ==, 2);
  sums_close (f);
}

/* A takeover is no fault of the copy.  A fault that follows is still reported. */
static void
test_fenced (void)
{
  struct sums *f = make_full (2);

  f->devices[1]->outbid = true;
  fail (f->devices[1], MOCK_WRITE, 0, 0);
  g_assert_true (sums_write (f, 0, 1) && sums_flush (f));
  g_assert_cmpuint (sums_status (f).copies, ==, 1);
  g_assert_cmpuint (log_lines_count ("*another server has fenced*"), ==, 1);
  g_assert_cmpuint (log_lines_count ("*Input/output error*"), ==, 0);

  f->devices[1]->outbid = false;
  g_assert_cmpint (dm_sum_turn (f->sums, true), ==, 0); /* tries the copy again */
  sums_tend (f);
  g_assert_cmpuint (log_lines_count ("*Input/output error*"), ==, 1);
  sums_close (f);
}

static void
test_last_deleted (void)
{
  struct sums *f = make_full (1);

  g_assert_true (sums_write (f, 5, 1));
  struct block_device *old = sums_delete (f, 0);
  sums_tend (f);
  g_assert_cmpuint (log_lines_count ("*deleted or replaced*"), ==, 1);
  g_assert_true (sums_write (f, 6, 1) && sums_flush (f));
  sums_restart (f, 1);
  sums_check (f, DM_SUM_EARLIER);
  mock_close (old);
  sums_close (f);
}

/* What is in memory is kept.  The rest is given up at once, and said to be missing. */
static void
test_last_truncated (void)
{
  struct sums *f = make_full (1);

  g_assert_true (sums_write (f, 5, 1));
  struct block_device *old = sums_truncate (f, 0);
  g_assert_true (sums_write (f, 6, 1) && sums_flush (f));
  g_assert_true (bdev_is_released (old));
  g_assert_cmpuint (log_lines_count ("*damaged in all*"), ==, 1);
  sums_restart (f, 1);
  g_assert_cmpuint (sums_status (f).filled, ==, SPAN);
  for (uint64_t i = 0; i < SPAN; i++)
    g_assert_cmphex (sums_entry (f, i).sum, ==, f->model[i].sum);
  g_assert_cmpint (sums_entry (f, 4 * SPAN).trust, ==, DM_SUM_UNKNOWN);
  mock_close (old);
  sums_close (f);
}

/* Nothing is given up while another copy fails only for a while. */
static void
test_one_truncated (void)
{
  struct sums *f = make_full (2);
  struct block_device *old = sums_truncate (f, 0);

  fail (f->devices[1], MOCK_ANY, 0, 0);
  g_assert_false (sums_write (f, 0, 1));
  sums_tend (f);
  mock_clear_faults (f->devices[1]);
  await_copies (f, 2);
  g_assert_cmpuint (log_lines_count ("*damaged in all*"), ==, 0);
  sums_clean (f);
  check_alone (f, 0, DM_SUM_EARLIER);
  mock_close (old);
  sums_close (f);
}

/* Write to each page of the table.  Then all copies fail, and the first returns as it was before.
 */
static void
restore_first (struct sums *f)
{
  const size_t size = PAGE_AT (BLOCKS / SPAN);
  g_autofree void *image = g_memdup2 (mock_data (f->devices[0]), size);

  for (uint64_t at = 0; at < BLOCKS; at += SPAN)
    g_assert_true (sums_write (f, at, 1));
  sums_clean (f);
  g_assert_true (sums_write (f, 1, 1));
  for (unsigned int i = 0; i < f->n; i++)
    fail (f->devices[i], MOCK_ANY, 0, 0);
  g_assert_false (sums_flush (f));
  mock_set (f->devices[0], 0, image, size);
  mock_clear_faults (f->devices[0]);
}

static void
check_none_is_old (struct sums *f)
{
  for (uint64_t i = 0; i < BLOCKS; i++) {
    const struct dm_sum_entry entry = sums_entry (f, i);

    if (i < SPAN || entry.trust != DM_SUM_UNKNOWN)
      g_assert_cmphex (entry.sum, ==, f->model[i].sum);
  }
}

/* What is in memory is kept, and the rest is said to be missing. */
static void
test_last_restored (void)
{
  struct sums *f = make_full (1);

  restore_first (f);
  await_copies (f, 1);
  g_assert_true (sums_flush (f));
  check_none_is_old (f);
  g_assert_cmpuint (log_lines_count ("*damaged in all*"), ==, 1);
  g_assert_cmpuint (sums_status (f).filled, <, BLOCKS);
  sums_restart (f, 1);
  check_none_is_old (f);
  sums_close (f);
}

/* The directory of the image says that all blocks are zero, and memory has the whole table. */
static void
test_directory_restored (void)
{
  struct sums *f = sums_make (1, DM_SUM_CACHE);

  restore_first (f);
  await_copies (f, 1);
  sums_clean (f);
  sums_restart (f, 1);
  sums_check (f, DM_SUM_SURE);
  sums_close (f);
}

/* Nothing is lost, although the restored copy is the first to work again. */
static void
test_one_restored (void)
{
  struct sums *f = make_full (2);

  restore_first (f);
  g_usleep (2UL * G_USEC_PER_SEC);
  sums_tend (f);
  mock_clear_faults (f->devices[1]);
  await_copies (f, 2);
  sums_clean (f);
  check_alone (f, 0, DM_SUM_SURE);
  sums_close (f);
}

/* The first of so many COPIES is restored while the mirror is idle, and no request to it fails. */
static void
test_restored_in_use (const void *copies)
{
  struct sums *f = make_full (GPOINTER_TO_UINT (copies));
  const size_t size = PAGE_AT (BLOCKS / SPAN);
  g_autofree void *image = g_memdup2 (mock_data (f->devices[0]), size);

  for (uint64_t at = 0; at < BLOCKS; at += SPAN)
    g_assert_true (sums_write (f, at, 1));
  sums_clean (f);
  g_assert_true (sums_write (f, 1, 1));
  mock_set (f->devices[0], 0, image, size);
  dm_sum_sync (f->sums);
  g_assert_cmpuint (log_lines_count ("*set back to an older state*"), ==, 1);
  await_copies (f, f->n);
  sums_clean (f);
  if (f->n > 1)
    check_alone (f, 0, DM_SUM_SURE);
  check_none_is_old (f);
  sums_close (f);
}

static const struct mock_fault bad_header = { MOCK_READ, 0, SECTOR, .until_written = true,
                                              .error = EIO };

/* A header that cannot be read proves nothing, but does not stop writes for ever. */
static void
test_last_has_bad_header (void)
{
  struct sums *f = make_full (1);

  restore_first (f);
  mock_fault (f->devices[0], &bad_header);
  await_copies (f, 1);
  g_assert_true (sums_write (f, 0, 1) && sums_flush (f));
  check_none_is_old (f);
  sums_close (f);
}

/* The only header is unreadable or zeroed, after a power cut at each step of a checkpoint (S8). */
static void
test_header_is_lost (const void *is_zeroed)
{
  for (unsigned int steps = 0, ended = false; !ended; steps++) {
    struct sums *f = make_full (1);

    g_assert_cmpuint (steps, <, 200);
    g_assert_true (sums_write (f, 0, 3) && sums_flush (f));
    mock_power_off_after (steps);
    sums_clean (f);
    ended = !mock_power_is_off ();
    sums_crash (f, 1 + steps);
    if (is_zeroed != NULL)
      sums_erase (f, 0, 0, SUM_PAGE);
    else
      mock_fault (f->devices[0], &bad_header);
    g_assert_true (sums_try_start (f, DM_SUM_SURE));
    sums_check (f, DM_SUM_EARLIER);
    g_assert_cmpint (sums_entry (f, SPAN).trust, ==, DM_SUM_SURE);
    g_assert_cmpuint (log_lines_count ("*a part of them is damaged*"), >, 0);
    g_assert_false (sum_is_garbled_header (mock_data (f->devices[0])));
    sums_close (f);
  }
}

static void
test_header_is_lost_in_use (void)
{
  struct sums *f = make_full (1);

  fail (f->devices[0], MOCK_ANY, 0, 0);
  g_assert_false (dm_sum_sync (f->sums));
  mock_clear_faults (f->devices[0]);
  mock_fault (f->devices[0], &bad_header);
  await_copies (f, 1);
  sums_check (f, DM_SUM_SURE);
  sums_close (f);
}

/* A release that keeps no duplicate sees an old record of the journal there, and leaves it behind.
 */
static void
test_old_duplicate (void)
{
  struct sums *f = make_full (1);
  g_autofree void *old = g_memdup2 (mock_data (f->devices[0]) + DUPLICATE_AT, SUM_PAGE);

  g_assert_cmpuint (sum_decode_record (old, SUM_DUPLICATE_AT * SUM_RECORDS, NULL), ==, INT64_MAX);
  sums_restart (f, KILL);
  g_assert_true (sums_write (f, 0, 1) && sums_flush (f));
  sums_crash (f, KILL);
  mock_set (f->devices[0], DUPLICATE_AT, old, SUM_PAGE);
  sums_erase (f, 0, 0, SUM_PAGE);
  sums_restart (f, KILL);
  g_assert_cmpuint (log_lines_count ("*no copy of the checksums is up to date*"), ==, 1);
  g_assert_cmpint (sums_entry (f, 0).trust, ==, DM_SUM_UNKNOWN);
  sums_close (f);
}

/* The journal of such a release can have that page, which stays as long as its header does. */
static void
test_long_journal (void)
{
  for (unsigned int steps = 0, ended = false; !ended; steps++) {
    struct sums *f = make_full (1);
    unsigned char page[SUM_PAGE];
    struct sum_header header;

    g_assert_cmpuint (steps, <, 200);
    g_assert_true (sum_decode_header (mock_data (f->devices[0]), dm_log_uuid (f->log), &header));
    header.journal_pages = SUM_JOURNAL_PAGES;
    sum_encode_header (page, dm_log_uuid (f->log), &header);
    sums_crash (f, KILL);
    mock_set (f->devices[0], 0, page, SUM_PAGE);
    sums_erase (f, 0, DUPLICATE_AT, SUM_PAGE);
    mock_power_off_after (steps);
    ended = sums_try_start (f, DM_SUM_SURE) && !mock_power_is_off ();
    sums_crash (f, 1 + steps);
    if (ended || memcmp (mock_data (f->devices[0]), page, SUM_RECORD) == 0)
      g_assert_cmpint (sum_has_magic (mock_data (f->devices[0]) + DUPLICATE_AT), ==, ended);
    sums_close (f);
  }
}

static bool
is_flushed (struct block_device *bdev)
{
  size_t n;
  const struct mock_event *events = mock_trace (bdev, &n);
  bool flushed = true;

  for (size_t i = 0; i < n; i++)
    if (events[i].op == MOCK_FLUSH)
      flushed = true;
    else if (events[i].op == MOCK_WRITE && !events[i].fua)
      flushed = false;
  return flushed;
}

/* A server can be restarted without a loss once the volume is idle. */
static void
test_idle_is_flushed (void)
{
  struct sums *f = make_full (1);
  struct block_device *server = f->devices[0];

  mock_set_cache_id (server, 0);
  mock_clear_trace (server);
  sums_restart (f, KILL);
  g_assert_true (is_flushed (server));

  g_assert_true (sums_write (f, 0, 1));
  sums_tend (f);
  g_assert_false (is_flushed (server)); /* more writes may follow */
  sums_tend (f);
  g_assert_true (is_flushed (server));

  sums_clean (f);
  sums_tend (f);
  g_assert_true (is_flushed (server));
  mock_clear_trace (server);
  sums_tend (f);
  g_assert_cmpuint (mock_count (server, MOCK_ANY), ==, 0);
  sums_close (f);
}

/* Writes go on, and the copy is filled again. */
static void
test_one_fails (const void *data)
{
  const unsigned int copy = GPOINTER_TO_UINT (data);
  struct sums *f = make_full (2);

  fail (f->devices[copy], MOCK_ANY, 0, 0);
  g_assert_true (sums_write (f, SPAN - 1, 2) && sums_flush (f));
  g_assert_cmpuint (sums_status (f).copies, ==, 1);
  sums_restart (f, KILL);
  sums_check (f, DM_SUM_SURE);
  sums_clean (f);
  check_alone (f, copy, DM_SUM_SURE);
  sums_close (f);
}

/* A copy misses pages in a sync, and the server is killed before the log knows.  Whichever copy is
 * the only one later has all checksums.
 */
static void
test_missed_pages (const void *data)
{
  const unsigned int copy = GPOINTER_TO_UINT (data);

  for (unsigned int steps = 0, ended = false; !ended; steps++) {
    struct sums *f = sums_make (2, DM_SUM_CACHE);

    g_assert_true (sums_write (f, 0, 1) && dm_sum_sync (f->sums));
    g_assert_true (sums_write (f, 0, 1) && sums_flush (f));
    fail (f->devices[copy], MOCK_WRITE, PAGE_AT (0), SUM_PAGE);
    mock_power_off_after (steps);
    dm_sum_sync (f->sums);
    dm_sum_maintain (f->sums);
    ended = !mock_power_is_off ();
    sums_restart (f, KILL);
    check_alone (f, copy, DM_SUM_EARLIER);
    sums_close (f);
  }
}

/* The same for a page that is stored for the first time, as when a takeover fences one copy during
 * a sync.  That copy never had the page, so it is not damaged, and the next start completes it.
 */
static void
test_missed_new_page (const void *data)
{
  const unsigned int copy = GPOINTER_TO_UINT (data);

  for (unsigned int steps = 0, ended = false; !ended; steps++) {
    struct sums *f = sums_make (2, DM_SUM_CACHE);

    g_assert_true (sums_write (f, 3 * SPAN, 1) && sums_flush (f));
    fail (f->devices[copy], MOCK_WRITE, PAGE_AT (3), SUM_PAGE);
    mock_power_off_after (steps);
    dm_sum_sync (f->sums);
    ended = !mock_power_is_off ();
    sums_restart (f, KILL);
    sums_check (f, DM_SUM_EARLIER);
    g_assert_cmpuint (log_lines_count ("*damaged*"), ==, 0);
    check_alone (f, copy, DM_SUM_EARLIER);
    g_assert_cmpuint (log_lines_count ("*damaged*"), ==, 0);
    sums_close (f);
  }
}

/* The log fails as it is to record a new token: the copies must keep the one that it has. */
static void
test_log_fails (void)
{
  struct sums *f = make_full (1);

  g_assert_true (sums_write (f, 0, 1));
  fail (f->log_copies[0].region.bdev, MOCK_WRITE, 0, 0);
  sums_clean (f);
  dm_sum_sync (f->sums);
  sums_restart (f, KILL);
  sums_check (f, DM_SUM_SURE);
  sums_close (f);
}

static void *
sync_in_thread (void *f)
{
  g_assert_true (dm_sum_sync (((struct sums *)f)->sums));
  return NULL;
}

/* A flush begins while a sync makes up for a copy that has failed.  That sync has passed the pages
 * and the journal, so it does not cover what has changed since.
 */
static void
test_flush_during_sync (void)
{
  const uint64_t value = 12345;
  const struct dm_sum_run run = { 9, 1, &value, DM_SUM_SURE };

  for (uint64_t seed = 1; seed <= 8; seed++) {
    struct mock_gate gate = MOCK_GATE_INIT (0);
    struct sums *f = sums_make (2, DM_SUM_CACHE);
    struct dm_sum_flush flush;

    fail (f->devices[1], MOCK_ANY, 0, 0);
    g_assert_true (sums_write (f, 0, 1) && dm_sum_sync (f->sums));
    mock_fault (f->devices[0], &(struct mock_fault){ MOCK_WRITE, 0, SUM_PAGE, .gate = &gate });
    GThread *thread = g_thread_new ("sync", sync_in_thread, f);
    mock_gate_await (&gate, 1);
    g_assert_true (dm_sum_learn (f->sums, dm_sum_ticket (f->sums), &run, true));
    dm_sum_begin_flush (f->sums, &flush, NULL);
    mock_gate_open (&gate);
    g_assert_cmpint (dm_sum_end_flush (f->sums, &flush, true), ==, 0);
    g_thread_join (thread);
    sums_restart (f, seed);
    g_assert_cmphex (sums_entry (f, run.first).sum, ==, value);
    sums_close (f);
  }
}

/* A copy that does not answer holds up a sync only until its copy of the log is out of use. */
static void
test_hangs (void)
{
  struct mock_gate gate = MOCK_GATE_INIT (0);
  struct sums *f = make_full (2);
  unsigned long absent;

  g_assert_true (sums_write (f, 0, 1));
  mock_fault (f->devices[1], &(struct mock_fault){ MOCK_WRITE, .gate = &gate });
  GThread *thread = g_thread_new ("sync", sync_in_thread, f);
  mock_gate_await (&gate, 1);
  fail (f->log_copies[1].region.bdev, MOCK_ANY, 0, 0);
  g_assert_cmpint (dm_log_begin (f->log, SPAN * DM_SUM_SECTORS, 1, &absent), ==, 0);
  dm_log_end (f->log, SPAN * DM_SUM_SECTORS, 1);
  g_thread_join (thread);
  g_assert_true (sums_write (f, 0, 2) && sums_flush (f));
  g_assert_false (dm_sum_close_unused (f->sums));
  mock_gate_open (&gate);
  sums_restart (f, KILL);
  sums_check (f, DM_SUM_SURE);
  sums_close (f);
}

/*----------------------------------------------------------------------
 * Damage
 */

static void
test_zeroed_page (void)
{
  struct sums *f = make_full (1);

  sums_erase (f, 0, PAGE_AT (4), SUM_PAGE);
  for (uint64_t i = 4 * SPAN; i < 5 * SPAN; i++)
    g_assert_cmpint (sums_entry (f, i).trust, ==, DM_SUM_UNKNOWN);
  g_assert_cmpuint (log_lines_count ("*damaged in all*"), ==, 1);
  g_assert_cmpuint (sums_status (f).filled, ==, 4 * SPAN);
  sums_close (f);
}

/* Pages that are stored are found without it.  Of those that were zero nothing is known. */
static void
test_zeroed_directory (void)
{
  struct sums *f = sums_make (1, DM_SUM_CACHE);

  g_assert_true (sums_write (f, SPAN, 5));
  sums_clean (f);
  sums_erase (f, 0, DIRECTORY_AT, SUM_RECORD);
  sums_restart (f, KILL);
  g_assert_cmpuint (log_lines_count ("*damaged in all*"), ==, 1);
  for (uint64_t i = 0; i < BLOCKS; i++)
    g_assert_cmphex (sums_entry (f, i).sum, ==, i / SPAN == 1 ? f->model[i].sum : 0);
  g_assert_cmpuint (sums_status (f).filled, ==, 0);
  sums_close (f);
}

/* A slow write keeps two of another block in the journal after its chunk is clean.  If the second
 * is lost there, the first must not become the truth again.
 */
static void
test_journal_loses_end (void)
{
  struct sums *f = sums_make (1, DM_SUM_CACHE);
  struct write slow;

  g_assert_true (sums_begin (f, &slow, 0, 1, false));
  g_assert_true (sums_write (f, SPAN, 1) && sums_flush (f));
  g_assert_true (sums_write (f, 2 * SPAN, 60) && sums_write (f, SPAN, 1));
  sums_clean (f);
  sums_end (f, &slow, DM_SUM_DONE);
  sums_erase (f, 0, JOURNAL_AT + 2 * SUM_RECORD, SUM_RECORD);
  sums_restart (f, KILL);
  g_assert_cmpint (sums_entry (f, SPAN).trust, ==, DM_SUM_WEAK);
  g_assert_cmpuint (log_lines_count ("*journal*damaged*"), ==, 1);
  sums_close (f);
}

static void
test_bad_sector_in_journal (void)
{
  struct sums *f = sums_make (1, DM_SUM_CACHE);

  g_assert_true (sums_write (f, 0, 1) && sums_flush (f));
  sums_crash (f, KILL);
  fail (f->devices[0], MOCK_READ, JOURNAL_AT + 9 * SUM_PAGE, SECTOR); /* where it is not used */
  g_assert_true (sums_try_start (f, DM_SUM_SURE));
  sums_check (f, DM_SUM_SURE);
  sums_close (f);
}

static void
test_verify (void)
{
  const struct mock_fault bad = { MOCK_READ, PAGE_AT (7), SECTOR, .until_written = true,
                                  .error = EIO };
  struct sums *f = make_full (2);
  g_autofree void *old = g_memdup2 (mock_data (f->devices[1]) + PAGE_AT (2), SUM_PAGE);

  g_assert_true (sums_write (f, 2 * SPAN, 1));
  sums_clean (f);
  dm_sum_verify (f->sums, 0, BLOCKS);
  g_assert_cmpuint (log_lines_count ("*damaged*"), ==, 0);

  mock_set (f->devices[1], PAGE_AT (2), old, SUM_PAGE); /* a lost write */
  sums_erase (f, 1, 0, SUM_PAGE);
  sums_erase (f, 1, DIRECTORY_AT, SUM_RECORD);
  sums_erase (f, 1, PAGE_AT (5) + SUM_RECORD, SUM_RECORD);
  sums_erase (f, 0, PAGE_AT (5), SUM_RECORD);
  mock_fault (f->devices[1], &bad);
  dm_sum_verify (f->sums, 0, BLOCKS);
  g_assert_cmpuint (log_lines_count ("*a part of them is damaged*"), ==, 2);
  check_alone (f, 1, DM_SUM_SURE);
  g_assert_cmpuint (log_lines_count ("*damaged*"), ==, 0);
  sums_close (f);
}

int
main (int argc, char *argv[])
{
  test_init (&argc, &argv);
  log_lines_keep ();
  g_test_add_data_func ("/sums/last-fails/all", GUINT_TO_POINTER (MOCK_ANY), test_last_fails);
  g_test_add_data_func ("/sums/last-fails/writes", GUINT_TO_POINTER (MOCK_WRITE), test_last_fails);
  g_test_add_data_func ("/sums/last-fails/flushes", GUINT_TO_POINTER (MOCK_FLUSH), test_last_fails);
  g_test_add_func ("/sums/kill-while-other-fails", test_kill_while_other_fails);
  g_test_add_func ("/sums/last-unreadable", test_last_unreadable);
  g_test_add_func ("/sums/bad-sector", test_bad_sector);
  g_test_add_func ("/sums/lasting-error", test_lasting_error);
  g_test_add_func ("/sums/passing-errors", test_passing_errors);
  g_test_add_func ("/sums/read-during-retry", test_read_during_retry);
  g_test_add_func ("/sums/away-is-not-damaged", test_away_is_not_damaged);
  g_test_add_func ("/sums/damage-is-told-once", test_damage_is_told_once);
  g_test_add_func ("/sums/fenced", test_fenced);
  g_test_add_func ("/sums/last-deleted", test_last_deleted);
  g_test_add_func ("/sums/last-truncated", test_last_truncated);
  g_test_add_func ("/sums/one-truncated", test_one_truncated);
  g_test_add_func ("/sums/last-restored", test_last_restored);
  g_test_add_func ("/sums/directory-restored", test_directory_restored);
  g_test_add_func ("/sums/one-restored", test_one_restored);
  g_test_add_data_func ("/sums/restored-in-use/last", GUINT_TO_POINTER (1), test_restored_in_use);
  g_test_add_data_func ("/sums/restored-in-use/one", GUINT_TO_POINTER (2), test_restored_in_use);
  g_test_add_func ("/sums/last-has-bad-header", test_last_has_bad_header);
  g_test_add_data_func ("/sums/header-is-lost/unreadable", NULL, test_header_is_lost);
  g_test_add_data_func ("/sums/header-is-lost/zeroed", "", test_header_is_lost);
  g_test_add_func ("/sums/header-is-lost/in-use", test_header_is_lost_in_use);
  g_test_add_func ("/sums/old-duplicate", test_old_duplicate);
  g_test_add_func ("/sums/long-journal", test_long_journal);
  g_test_add_func ("/sums/idle-is-flushed", test_idle_is_flushed);
  g_test_add_data_func ("/sums/one-fails/lead", GUINT_TO_POINTER (0), test_one_fails);
  g_test_add_data_func ("/sums/one-fails/other", GUINT_TO_POINTER (1), test_one_fails);
  g_test_add_data_func ("/sums/missed-pages/lead", GUINT_TO_POINTER (0), test_missed_pages);
  g_test_add_data_func ("/sums/missed-pages/other", GUINT_TO_POINTER (1), test_missed_pages);
  g_test_add_data_func ("/sums/missed-new-page/lead", GUINT_TO_POINTER (0), test_missed_new_page);
  g_test_add_data_func ("/sums/missed-new-page/other", GUINT_TO_POINTER (1), test_missed_new_page);
  g_test_add_func ("/sums/log-fails", test_log_fails);
  g_test_add_func ("/sums/flush-during-sync", test_flush_during_sync);
  g_test_add_func ("/sums/hangs", test_hangs);
  g_test_add_func ("/sums/zeroed-page", test_zeroed_page);
  g_test_add_func ("/sums/zeroed-directory", test_zeroed_directory);
  g_test_add_func ("/sums/journal-loses-end", test_journal_loses_end);
  g_test_add_func ("/sums/bad-sector-in-journal", test_bad_sector_in_journal);
  g_test_add_func ("/sums/verify", test_verify);
  return g_test_run ();
}
