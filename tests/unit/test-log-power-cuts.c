/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The power goes at any instant while the log is written: nothing that may differ between legs is
 * ever taken for clean (S3), whichever copies are left (S2).
 */

#include <config.h>

#include "log-changes.h"
#include "log-fixture.h"

/*----------------------------------------------------------------------
 * A history of random steps, and what must not be forgotten
 */

/* What must be found in the log after a power cut. */
struct model {
  unsigned int legs;
  bool dirty[CHUNKS];
  bool out[LEGS];               /* not in sync */
  bool lacks[LEGS][CHUNKS];
  unsigned int in_flight[CHUNKS];
};

static void
assert_remembered (struct dm_log *log, const struct model *m)
{
  unsigned int i, leg;

  for (i = 0; i < CHUNKS; i++)
    if (m->dirty[i])
      g_assert_true (chunk_is_dirty (log, i));
  for (leg = 0; leg < LEGS; leg++) {
    if (!m->out[leg])
      continue;
    g_assert_cmpint (recorded_state (log, leg), !=, DM_LOG_IN_SYNC);
    for (i = 0; i < CHUNKS; i++)
      if (m->lacks[leg][i])
        g_assert_true (chunk_is_out_of_sync (log, leg, i));
  }
}

/* Steps of a history.  Each returns false if the power has gone.  What a step takes back may be
 * forgotten from its beginning on; what it records must not be forgotten once it has returned.
 */
static bool
step_write (struct logs *f, struct model *m, struct rng *rng)
{
  uint64_t first = rng_below (rng, CHUNKS);
  uint64_t n = 1 + rng_below (rng, MIN (CHUNKS - first, 3)), i;
  sector_t count = MIN (n * CHUNK, VOLUME - first * CHUNK);
  unsigned long absent;
  unsigned int leg;

  if (dm_log_begin (f->log, first * CHUNK, count, &absent) < 0)
    return false;
  for (i = first; i < first + n; i++) {
    m->dirty[i] = true;
    for (leg = 0; leg < LEGS; leg++)
      if (absent & 1UL << leg)
        m->out[leg] = m->lacks[leg][i] = true;
  }
  if (rng_below (rng, 8) == 0)  /* the write never ends */
    for (i = first; i < first + n; i++)
      m->in_flight[i]++;
  else
    dm_log_end (f->log, first * CHUNK, count);
  return true;
}

static bool
step_drop (struct logs *f, struct model *m, struct rng *rng)
{
  unsigned int leg = 1 + rng_below (rng, LEGS - 1), i;

  if (commit_drop (f->log, 1UL << leg) < 0)
    return false;
  m->out[leg] = true;
  for (i = 0; i < CHUNKS; i++)
    if (m->dirty[i])
      m->lacks[leg][i] = true;
  return true;
}

static bool
step_clean (struct logs *f, struct model *m, struct rng *rng)
{
  unsigned int i;

  for (i = 0; i < CHUNKS; i++)
    if (m->in_flight[i] == 0)
      m->dirty[i] = false;
  dm_log_clean_begin (f->log);
  dm_log_clean_begin (f->log);
  return dm_log_clean_end (f->log) == 0;
}

static bool
step_recover (struct logs *f, struct model *m, struct rng *rng)
{
  unsigned int leg = 1 + rng_below (rng, LEGS - 1), i, end;

  if (recorded_state (f->log, leg) == DM_LOG_IN_SYNC)
    return true;
  commit_recover (f->log, leg, NULL);
  end = rng_below (rng, 3) == 0 ? rng_below (rng, CHUNKS) : CHUNKS;
  for (i = 0; i < end; i++)
    m->lacks[leg][i] = false;
  dm_log_copied (f->log, leg, 0, end);
  if (rng_below (rng, 2) == 0)
    return dm_log_sync (f->log) == 0;
  if (dm_log_out_of_sync (f->log, leg) > 0)
    return true;
  m->out[leg] = false;
  return commit_join (f->log, leg, NULL) == 0;
}

static bool
step_other (struct logs *f, struct model *m, struct rng *rng)
{
  struct bdev_stamp stamps[LEGS] = { { true, 1, rng_next (rng) } };

  switch (rng_below (rng, 3)) {
  case 0:
    return dm_log_keep_lease (f->log) == 0;
  case 1:
    return commit_stamp (f->log, stamps) == 0;
  default:
    return dm_log_sync (f->log) == 0;
  }
}

/* A copy fails, or comes back. */
static bool
step_copy (struct logs *f, struct model *m, struct rng *rng)
{
  const struct mock_fault once = { .ops = MOCK_WRITE | MOCK_FLUSH,
                                   .times = 1, .error = EIO };

  if (f->n < 2)
    return true;
  if (copies_in_use (f->log) < f->n)
    dm_log_restore (f->log);
  else {
    mock_clear_faults (f->where[1].bdev);
    mock_fault (f->where[1].bdev, &once);
  }
  return copies_in_use (f->log) > 0;
}

static bool
run_step (struct logs *f, struct model *m, struct rng *rng)
{
  static bool (*const steps[]) (struct logs *, struct model *,
                                struct rng *) = {
    step_write, step_write, step_write, step_write, step_write, step_drop,
    step_clean, step_recover, step_recover, step_other, step_copy,
  };

  return steps[rng_below (rng, G_N_ELEMENTS (steps))] (f, m, rng);
}

#define STEPS 40

/* A random set of copies that has one in use, if there is any; else all. */
static unsigned int
copies_to_load (struct logs *f, struct rng *rng)
{
  unsigned long in_use = f->log->current, all = (1UL << f->n) - 1, set;

  do
    set = 1 + rng_below (rng, all);
  while (in_use != 0 ? (set & in_use) == 0 : set != all);
  return set;
}

static void
lose_power (struct logs *f, struct rng *rng)
{
  unsigned int i;

  for (i = 0; i < f->n; i++) {
    copy_mend (f, i);
    mock_power_cut (f->where[i].bdev, rng_next (rng));
  }
  log_lines_clear ();
}

/* Load the log, start it while the power goes again, and load it once more.  If no copy is in use
 * any more, all are needed: they have failed together at the end.
 */
static void
check_after_power_cut (struct logs *f, const struct model *m,
                       struct rng *rng)
{
  unsigned int i;

  logs_load (f, f->log->current == 0 || f->n == 1 ? (1U << f->n) - 1 :
             copies_to_load (f, rng));
  assert_remembered (f->log, m);
  for (i = 0; i < 2; i++) {
    mock_power_off_after (rng_below (rng, 12));
    dm_log_start (f->log, legs_out_of_sync (f->log), 0);
    mock_power_on ();
    lose_power (f, rng);
    logs_load (f, (1U << f->n) - 1);
    assert_remembered (f->log, m);
  }
  g_assert_cmpint (dm_log_start (f->log, legs_out_of_sync (f->log), 0), ==, 0);
  assert_remembered (f->log, m);
}

/* The power goes after N operations.  Returns false if there were not so many. */
static bool
cut_after (unsigned int n, unsigned int copies, uint64_t seed)
{
  struct model m = { .legs = LEGS };
  struct rng rng = { seed };
  unsigned int i;
  struct logs f;
  bool gone;

  logs_make (&f, copies);
  mock_power_off_after (n);
  for (i = 0; i < STEPS; i++)
    if (!run_step (&f, &m, &rng))
      break;
  gone = mock_power_is_off ();
  mock_power_on ();
  lose_power (&f, &rng);
  check_after_power_cut (&f, &m, &rng);
  logs_close (&f);
  log_lines_clear ();
  return gone;
}

static void
check_power_cuts (unsigned int copies)
{
  uint64_t seed = rng_random ().state;
  unsigned int i, n;

  for (i = 0; i < REPEATS (5); i++)
    for (n = 0; cut_after (n, copies, seed + i); n++)
      ;
}

static void
test_s3_power_cuts_one_copy (void)
{
  check_power_cuts (1);
}

static void
test_s3_power_cuts_three_copies (void)
{
  check_power_cuts (3);
}

/* Only so many sectors of write N reach the copy, and then the power is gone.  Returns false if
 * there is no such write.
 */
static bool
tear (unsigned int n, unsigned int sectors, uint64_t seed)
{
  const struct mock_fault shorten = {
    .ops = MOCK_WRITE, .after = n, .times = 1, .shorten = true,
    .transfer = sectors * SECTOR,
  };
  const struct mock_fault off = {
    .ops = MOCK_WRITE, .after = n + 1, .error = EIO,
  };
  struct model m = { .legs = LEGS };
  struct rng rng = { seed };
  unsigned int i;
  struct logs f;
  bool ok = true;

  logs_make (&f, 1);
  mock_fault (f.where[0].bdev, &shorten);
  mock_fault (f.where[0].bdev, &off);
  for (i = 0; i < STEPS && ok; i++)
    ok = run_step (&f, &m, &rng);
  lose_power (&f, &rng);
  logs_load (&f, 1);
  assert_remembered (f.log, &m);
  logs_close (&f);
  log_lines_clear ();
  return !ok;
}

static void
test_s3_torn_writes (void)
{
  uint64_t seed = rng_random ().state;
  unsigned int n, sectors;

  for (n = 0; tear (n, 1, seed); n++)
    for (sectors = 2; sectors <= 8; sectors++)
      tear (n, sectors, seed);
}

/*----------------------------------------------------------------------
 * The power goes while the log is started
 */

/* Two copies cannot be read while the log is loaded, so each gets the other's number.  The start
 * writes them again, and the power goes at each moment of that.  Afterwards none of the three
 * copies counts as missing.
 */
static void
test_s2_power_cuts_unreadable_copies (void)
{
  struct rng rng = rng_random ();
  struct dm_log_copy first;
  bool gone = true;
  unsigned int n;
  struct logs f;

  for (n = 0; gone; n++) {
    logs_make (&f, 3);
    copy_fail (&f, 0, MOCK_READ);
    copy_fail (&f, 1, MOCK_READ);
    first = f.copies[0];
    f.copies[0] = f.copies[1];
    f.copies[1] = first;
    logs_load (&f, 7);
    copy_mend (&f, 0);
    copy_mend (&f, 1);
    mock_power_off_after (n);
    dm_log_start (f.log, 0, 0);
    gone = mock_power_is_off ();
    mock_power_on ();
    lose_power (&f, &rng);
    logs_load (&f, 7);
    g_assert_cmpstr (dm_log_missing_copies (f.log), ==, NULL);
    logs_close (&f);
    log_lines_clear ();
  }
  g_assert_cmpuint (n, >, 5);
}

/* The power goes while leg 1 is dropped, and again while the log is started.  Then only one copy
 * is left.
 */
static bool
check_survivor (unsigned int first, unsigned int second,
                unsigned int survivor, struct rng *rng)
{
  struct logs f;
  bool gone, dropped;

  logs_make (&f, 2);
  chunk_write (f.log, 1);
  mock_power_off_after (first);
  dropped = commit_drop (f.log, 1 << 1) == 0;
  gone = mock_power_is_off ();
  mock_power_on ();
  lose_power (&f, rng);
  logs_load (&f, 3);
  mock_power_off_after (second);
  dm_log_start (f.log, legs_out_of_sync (f.log) | 1 << 2, 0);
  gone = gone && mock_power_is_off ();
  mock_power_on ();
  lose_power (&f, rng);
  logs_load (&f, 1U << survivor);
  g_assert_true (chunk_is_dirty (f.log, 1));
  g_assert_true (!dropped || recorded_state (f.log, 1) == DM_LOG_OUT_OF_SYNC);
  logs_close (&f);
  log_lines_clear ();
  return gone;
}

static void
test_s2_power_cuts_and_one_copy_left (void)
{
  struct rng rng = rng_random ();
  unsigned int first, second, survivor, n = 0;

  for (first = 0; first < 8; first++)
    for (second = 0; second < 16; second++)
      for (survivor = 0; survivor < 2; survivor++)
        n += check_survivor (first, second, survivor, &rng);
  g_assert_cmpuint (n, >, 30);
}

/* One operation of a copy fails. */
static void
fail_once (struct logs *f, struct rng *rng)
{
  const struct mock_fault once = {
    .ops = rng_below (rng, 2) ? MOCK_WRITE : MOCK_FLUSH, .times = 1,
    .after = rng_below (rng, 3), .error = EIO,
  };

  mock_fault (f->where[rng_below (rng, 2)].bdev, &once);
}

/* The power goes in one start after another, and with FAIL copies fail as well.  No copy may look
 * as if it had been set back to an older state, as test-other-disk.sh does to one.
 */
static void
test_s2_set_back (const void *fail)
{
  struct rng rng = rng_random ();
  unsigned int n, i;
  struct logs f;

  for (n = 0; n < REPEATS (300); n++) {
    logs_make (&f, 2);
    chunk_write (f.log, 1);
    for (i = 0; i < 8; i++) {
      if (fail != NULL)
        fail_once (&f, &rng);
      mock_power_off_after (rng_below (&rng, 12));
      dm_log_start (f.log, legs_out_of_sync (f.log), 0);
      mock_power_on ();
      copy_mend (&f, 0);
      copy_mend (&f, 1);
      lose_power (&f, &rng);
      logs_load (&f, 3);
      g_assert_false (f.log->copies[0].set_back);
      g_assert_false (f.log->copies[1].set_back);
    }
    logs_close (&f);
    log_lines_clear ();
  }
}

/* The power goes while a new log is made: afterwards there is a whole log, or none. */
static void
test_s3_power_cut_while_new (void)
{
  unsigned int n, loaded = 0, none = 0;
  struct dm_log *log;
  bool gone = true;
  struct logs f;
  char *error;

  for (n = 0; gone; n++) {
    logs_open (&f, 2, dm_log_copy_sectors (VOLUME, CHUNK));
    mock_power_off_after (n);
    log = logs_new (2, f.copies, LEGS, all_in_sync, &error);
    g_assert_cmpint (log == NULL, ==, error != NULL);
    g_free (error);
    dm_log_free (log);
    gone = mock_power_is_off ();
    mock_power_on ();
    mock_power_cut (f.where[0].bdev, n);
    mock_power_cut (f.where[1].bdev, n);
    log_lines_clear ();
    f.log = dm_log_load (2, f.copies, &error);
    g_assert_null (error);
    log_lines_clear ();
    loaded += f.log != NULL;
    none += f.log == NULL;
    if (f.log != NULL)
      g_assert_cmpint (dm_log_start (f.log, 0, 0), ==, 0);
    logs_close (&f);
  }
  g_assert_cmpuint (none, >, 2);
  g_assert_cmpuint (loaded, >, 1);
}

int
main (int argc, char *argv[])
{
  test_init (&argc, &argv);
  log_lines_keep ();
  g_test_add_func ("/log-power-cuts/s3-power-cuts-one-copy", test_s3_power_cuts_one_copy);
  g_test_add_func ("/log-power-cuts/s3-power-cuts-three-copies", test_s3_power_cuts_three_copies);
  g_test_add_func ("/log-power-cuts/s2-power-cuts-unreadable-copies",
                   test_s2_power_cuts_unreadable_copies);
  g_test_add_data_func ("/log-power-cuts/s2-set-back", NULL, test_s2_set_back);
  g_test_add_data_func ("/log-power-cuts/s2-set-back/fails", "", test_s2_set_back);
  g_test_add_func ("/log-power-cuts/s2-power-cuts-and-one-copy-left",
                   test_s2_power_cuts_and_one_copy_left);
  g_test_add_func ("/log-power-cuts/s3-torn-writes", test_s3_torn_writes);
  g_test_add_func ("/log-power-cuts/s3-power-cut-while-new", test_s3_power_cut_while_new);
  return g_test_run ();
}
