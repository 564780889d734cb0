/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The checksums across crashes (E3, E4): what a flush or FUA has covered is known after a power cut
 * at any step, and is sure after a crash of the process alone; nothing else is sure.  The journal
 * wraps around and overflows; checksums are turned on and off; the volume grows.
 */

#include <config.h>

#include "sums-fixture.h"

/*----------------------------------------------------------------------
 * A crash at each step
 */

static void
write_fua (struct sums *f, uint64_t first, uint64_t n)
{
  struct write w;

  if (sums_begin (f, &w, first, n, false))
    sums_end (f, &w, DM_SUM_DURABLE);
}

static void
mixed_requests (struct sums *f)
{
  struct write slow;

  sums_write (f, SPAN - 5, 10);
  sums_flush (f);
  sums_write (f, SPAN, 70);
  write_fua (f, 3 * SPAN, 2);
  const bool began = sums_begin (f, &slow, 5 * SPAN, 3, false);
  sums_zero (f, SPAN + 2, 5);
  sums_clean (f);
  if (began)
    sums_end (f, &slow, DM_SUM_DONE);
  sums_zero (f, 3 * SPAN, 2 * SPAN);
  dm_sum_sync (f->sums);
  sums_flush (f);
  sums_write (f, SPAN, 1);
}

/* Each write takes eight of 32 records. */
static void
wrap_journal (struct sums *f)
{
  for (uint64_t i = 0; i < 6; i++) {
    sums_write (f, i % 3 * 100, 200);
    sums_flush (f);
    dm_sum_maintain (f->sums);
  }
}

/* One write is larger than the journal, and others are too many for it. */
static void
overflow_journal (struct sums *f)
{
  sums_write (f, 0, 10);
  sums_flush (f);
  sums_write (f, 5, 5 * SPAN);
  sums_flush (f);
  for (uint64_t i = 0; i < 3; i++)
    sums_write (f, i * 300, 400);
  sums_flush (f);
}

static void
start_again (struct sums *f)
{
  g_clear_pointer (&f->sums, dm_sum_free);
  g_clear_pointer (&f->log, dm_log_free);
  if (sums_try_start (f, DM_SUM_SURE))
    sums_write (f, SPAN + 1, 2);
}

/* A kill leaves the doubt of a power cut at some steps: between the two writes that take the
 * journal around its end, while it lacks writes that are not flushed, and during a start.
 */
static const struct story {
  const char *name;
  void (*before) (struct sums *f), (*act) (struct sums *f);
  uint64_t cache;
  unsigned int doubts; /* at so many steps, at most */
} stories[] = {
  { "mixed", NULL, mixed_requests, DM_SUM_CACHE, 0 },
  { "wrap", NULL, wrap_journal, SMALL_CACHE, 1 },
  { "overflow", NULL, overflow_journal, SMALL_CACHE, UINT_MAX },
  { "start", mixed_requests, start_again, SMALL_CACHE, UINT_MAX },
};

static void
crash_at_each_step (const struct story *story, unsigned int copies, bool kill)
{
  for (unsigned int steps = 0, doubts = 0, ended = false; !ended; steps++) {
    struct sums *f = sums_make (copies, story->cache);

    g_assert_cmpuint (steps, <, 1000);
    if (story->before != NULL)
      story->before (f);
    mock_power_off_after (steps);
    story->act (f);
    ended = !mock_power_is_off ();
    sums_restart (f, kill ? KILL : g_test_rand_int_range (1, G_MAXINT32));
    const bool exact = dm_sum_is_exact (f->sums);
    sums_check (f, exact ? DM_SUM_SURE : DM_SUM_EARLIER);
    g_assert_true (exact || !kill || (!ended && ++doubts <= story->doubts));
    g_assert_cmpuint (log_lines_count ("*checksums*"), ==, 0);
    g_assert_cmpuint (sums_status (f).copies, ==, copies);
    sums_close (f);
  }
}

static void
test_power_cuts (const void *story)
{
  crash_at_each_step (story, 1, false);
  if (story == &stories[0] || g_test_thorough ())
    crash_at_each_step (story, 2, false);
}

static void
test_kills (const void *story)
{
  crash_at_each_step (story, 1, true);
  if (story == &stories[0] || g_test_thorough ())
    crash_at_each_step (story, 2, true);
}

/*----------------------------------------------------------------------
 * Trust
 */

static void
test_clean_is_sure (void)
{
  struct sums *f = sums_make (2, DM_SUM_CACHE);

  sums_write (f, 0, 2 * SPAN);
  sums_clean (f);
  sums_restart (f, 1);
  sums_check (f, DM_SUM_SURE);
  g_assert_true (dm_sum_is_exact (f->sums));
  sums_close (f);
}

/* A loss of writes costs only those that were not flushed their sure checksums; also a second. */
static void
test_doubt_spares (void)
{
  struct sums *f = sums_make (1, DM_SUM_CACHE);

  sums_write (f, 0, 10);
  sums_flush (f);
  sums_write (f, 7, 1);
  dm_sum_doubt (f->sums);
  sums_write (f, CHUNK_BLOCKS + 3, 2);
  dm_sum_doubt (f->sums);
  for (unsigned int i = 0; i < 2; i++) {
    for (uint64_t b = 0; b < 2 * CHUNK_BLOCKS; b++) {
      const bool unflushed = b == 7 || b == CHUNK_BLOCKS + 3 || b == CHUNK_BLOCKS + 4;

      g_assert_cmpint (sums_entry (f, b).trust, ==, unflushed ? DM_SUM_EARLIER : DM_SUM_SURE);
    }
    sums_clean (f);
    sums_restart (f, KILL);
  }
  sums_close (f);
}

/* Nor does a doubt spread over a page of zeroes that finds no room in the first copy. */
static void
test_doubt_without_room (const void *copies)
{
  struct sums *f = sums_make (GPOINTER_TO_UINT (copies), DM_SUM_CACHE);

  f->devices[0]->may_fill = true;
  mock_fault (f->devices[0],
              &(struct mock_fault){ MOCK_WRITE, PAGE_AT (0), SUM_PAGE, .error = ENOSPC });
  sums_zero (f, 7, 1);
  dm_sum_doubt (f->sums);
  g_assert_true (dm_sum_sync (f->sums));
  if (f->n > 1)
    sums_restart (f, KILL);
  for (uint64_t b = 0; b < SPAN; b++)
    g_assert_cmpint (sums_entry (f, b).trust, ==, b == 7 ? DM_SUM_EARLIER : DM_SUM_SURE);
  sums_close (f);
}

/* A later flush, checkpoint or start does not make sure what a loss of writes has put in doubt. */
static void
test_doubt_lasts (void)
{
  struct sums *f = sums_make (1, DM_SUM_CACHE);
  uint64_t since;

  sums_write (f, CHUNK_BLOCKS, 1);
  dm_sum_doubt (f->sums);
  g_assert_cmpuint (dm_sum_next_lacking (f->sums, 0, &since), ==, 1);
  for (unsigned int i = 0; i < 3; i++) {
    g_assert_cmpint (sums_entry (f, CHUNK_BLOCKS).trust, ==, DM_SUM_EARLIER);
    g_assert_cmpuint (dm_sum_count_trusted (f->sums, 0, BLOCKS, DM_SUM_SURE), ==, CHUNK_BLOCKS);
    if (i == 0)
      sums_flush (f);
    else
      sums_clean (f);
    sums_restart (f, KILL);
  }
  sums_check (f, DM_SUM_EARLIER);
  sums_close (f);
}

static void
test_limit_lasts (void)
{
  struct sums *f = sums_make (1, SMALL_CACHE);

  sums_write (f, 0, 5);
  sums_clean (f);
  sums_crash (f, KILL);
  g_assert_true (sums_try_start (f, DM_SUM_WEAK));
  sums_write (f, SPAN, 1);
  sums_clean (f);
  sums_restart (f, 1);
  for (uint64_t i = 0; i < BLOCKS; i++)
    if (i == SPAN || i < 5)
      g_assert_cmpint (sums_entry (f, i).trust, ==, i == SPAN ? DM_SUM_SURE : DM_SUM_WEAK);
    else /* a page of zeroes has no room for that */
      g_assert_cmpint (sums_entry (f, i).trust, <=, DM_SUM_WEAK);
  sums_close (f);
}

/* The chunk of the write lies in two pages.  The pages of clean chunks still take no room. */
static void
test_lapse_keeps_dirty_zeroes (void)
{
  for (uint64_t seed = 1; seed <= 8; seed++) {
    struct sums *f = sums_make (1, SMALL_CACHE);

    sums_clean (f);
    sums_write (f, SPAN, 1);
    sums_crash (f, seed);
    g_assert_true (sums_try_start (f, DM_SUM_WEAK));
    for (int starts = 0; starts < 2; starts++) {
      for (uint64_t i = 0; i < BLOCKS; i++)
        g_assert_cmpint (sums_entry (f, i).trust, ==, i < 2 * SPAN ? DM_SUM_WEAK : DM_SUM_UNKNOWN);
      sums_restart (f, seed);
    }
    sums_close (f);
  }
}

/* The checksum from before a write at a crash is known, until the block has a sure one again. */
static void
test_before (void)
{
  struct sums *f = sums_make (1, DM_SUM_CACHE);

  sums_write (f, 7, 1);
  sums_flush (f);
  sums_write (f, 7, 1);
  sums_restart (f, KILL);
  g_assert_cmphex (sums_entry (f, 7).sum, ==, f->model[7].sum);
  g_assert_cmphex (sums_entry (f, 7).before, ==, f->model[7].promised);
  sums_write (f, 7, 1);
  sums_flush (f);
  dm_sum_doubt (f->sums);
  g_assert_cmphex (sums_entry (f, 7).before, ==, 0);
  sums_close (f);
}

/*----------------------------------------------------------------------
 * On and off, and sizes
 */

/* Nothing from before counts, and writes across the change are not sure. */
static void
test_off_and_on (void)
{
  struct sums *f = sums_make (2, DM_SUM_CACHE);
  struct write across_both, across_on;

  sums_write (f, 0, 10);
  sums_flush (f);
  g_assert_true (sums_begin (f, &across_both, 20, 1, false));
  g_assert_cmpint (dm_sum_turn (f->sums, false), ==, 0);
  g_assert_cmpuint (dm_log_sums (f->log), ==, 0);
  g_assert_true (sums_begin (f, &across_on, 21, 1, false));
  g_assert_cmpint (dm_sum_turn (f->sums, true), ==, 0);
  sums_tend (f);
  g_assert_true (sums_end (f, &across_both, DM_SUM_DONE) && sums_end (f, &across_on, DM_SUM_DONE));
  g_assert_true (sums_write (f, 22, 1) && sums_flush (f));
  sums_restart (f, KILL);
  for (uint64_t i = 0; i < BLOCKS; i++) {
    const struct dm_sum_entry e = sums_entry (f, i);

    g_assert_cmphex (e.sum, ==, i >= 20 && i <= 22 ? f->model[i].sum : 0);
    g_assert_true ((e.trust == DM_SUM_SURE) == (i == 22));
  }
  sums_close (f);
}

/* The old volume ends within a page that is listed as zero. */
static void
test_grow (void)
{
  const uint64_t small = BLOCKS - SPAN - 100;
  const struct dm_sum_run all = { 0, small, NULL, DM_SUM_SURE };
  const sector_t sectors[DM_IO_MAX_REGIONS] = { BLOCKS * DM_SUM_SECTORS };
  const struct bdev_stamp stamps[DM_IO_MAX_REGIONS] = { 0 };
  struct sums *f = sums_open (2, small, DM_SUM_CACHE);

  g_assert_true (sums_try_start (f, DM_SUM_SURE));
  sums_tend (f);
  g_assert_true (dm_sum_learn (f->sums, dm_sum_ticket (f->sums), &all, true));
  g_assert_cmpint (dm_sum_grow (f->sums, 3 * sectors[0]), ==, -ENOSPC);
  g_assert_cmpuint (sums_status (f).copies, ==, 2);
  g_assert_cmpint (dm_sum_grow (f->sums, sectors[0]), ==, 0);
  g_assert_cmpint (dm_log_grow (f->log, sectors[0], sectors, stamps), ==, 0);
  g_assert_true (sums_write (f, BLOCKS - 1, 1) && sums_flush (f));
  sums_restart (f, 1);
  for (uint64_t i = 0; i < BLOCKS; i++)
    g_assert_cmphex (sums_entry (f, i).sum, ==, i < small ? dm_sum_of (NULL, 0) : f->model[i].sum);
  sums_close (f);
}

/* Of 64 GiB, with three pages of the directory. */
static void
test_thin (void)
{
  const uint64_t blocks = UINT64_C (1) << 24;
  const struct dm_sum_run all = { 0, blocks, NULL, DM_SUM_SURE };
  struct sums *f = sums_open (1, blocks, DM_SUM_CACHE);

  g_assert_true (sums_try_start (f, DM_SUM_SURE));
  sums_tend (f);
  g_assert_true (dm_sum_learn (f->sums, dm_sum_ticket (f->sums), &all, false));
  g_assert_true (sums_zero (f, SPAN, 5 * SPAN + 7) && sums_write (f, 3, 1));
  sums_clean (f);
  sums_restart (f, 1);
  g_assert_cmpuint (dm_sum_count_trusted (f->sums, 0, blocks, DM_SUM_SURE), ==, blocks);
  g_assert_cmpuint (dm_sum_may_be_zero (f->sums, 0, blocks), ==, 3);
  g_assert_cmpuint (dm_sum_may_be_zero (f->sums, 4, blocks - 4), ==, blocks - 4);
  /* The header twice, and a page of the journal and of the table. */
  g_assert_cmpuint (mock_allocated (f->devices[0]), <=, (4 + sum_groups (blocks)) * SUM_PAGE);
  sums_close (f);
}

/* Each page gets its room before its blocks are written, but not by a request of its own (E10). */
static void
test_scattered (void)
{
  const uint64_t pages = 2048, value = dm_sum_of ("", 0);
  struct sums *f = sums_open (1, pages * SPAN, DM_SUM_CACHE);

  f->devices[0]->may_fill = true;
  g_assert_true (sums_try_start (f, DM_SUM_SURE));
  sums_tend (f);
  mock_clear_trace (f->devices[0]);
  const uint64_t before = mock_allocated (f->devices[0]);

  for (uint64_t i = 0; i < pages; i++) {
    struct dm_sum_write w = { .runs[1] = { i * 37 % pages * SPAN, 1, &value, DM_SUM_SURE } };

    g_assert_cmpint (dm_sum_begin_write (f->sums, &w), ==, 0);
    g_assert_cmpint (dm_sum_end_write (f->sums, &w, DM_SUM_DONE), ==, 0);
    if (i < 7)
      g_assert_cmpuint (mock_allocated (f->devices[0]) - before, ==, (i + 1) * SUM_PAGE);
  }
  g_assert_cmpuint (mock_allocated (f->devices[0]) - before, ==, pages * SUM_PAGE);
  /* One write of each is for the journal. */
  g_assert_cmpuint (mock_count (f->devices[0], MOCK_WRITE | MOCK_ZERO), <, pages + pages / 6);
  sums_close (f);
}

int
main (int argc, char *argv[])
{
  test_init (&argc, &argv);
  log_lines_keep ();
  for (size_t i = 0; i < G_N_ELEMENTS (stories); i++) {
    g_autofree char *cuts = g_strconcat ("/sums/power-cuts/", stories[i].name, NULL);
    g_autofree char *kills = g_strconcat ("/sums/kills/", stories[i].name, NULL);

    g_test_add_data_func (cuts, &stories[i], test_power_cuts);
    g_test_add_data_func (kills, &stories[i], test_kills);
  }
  g_test_add_func ("/sums/clean-is-sure", test_clean_is_sure);
  g_test_add_func ("/sums/doubt-lasts", test_doubt_lasts);
  g_test_add_func ("/sums/doubt-spares", test_doubt_spares);
  g_test_add_data_func ("/sums/doubt-without-room/one-copy", GUINT_TO_POINTER (1),
                        test_doubt_without_room);
  g_test_add_data_func ("/sums/doubt-without-room/two-copies", GUINT_TO_POINTER (2),
                        test_doubt_without_room);
  g_test_add_func ("/sums/limit-lasts", test_limit_lasts);
  g_test_add_func ("/sums/lapse-keeps-dirty-zeroes", test_lapse_keeps_dirty_zeroes);
  g_test_add_func ("/sums/before", test_before);
  g_test_add_func ("/sums/off-and-on", test_off_and_on);
  g_test_add_func ("/sums/grow", test_grow);
  g_test_add_func ("/sums/thin", test_thin);
  g_test_add_func ("/sums/scattered", test_scattered);
  return g_test_run ();
}
