/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* S2: copies of a log that were used without each other.  They are refused as split brain if each
 * has recorded changes of the legs that the other has not.  An epoch is "quiet" as long as no leg
 * has been changed in it; a copy that has seen only quiet epochs since they parted may be
 * overruled.  And S5: writes of an old connection that reach a copy late.
 */

#include <config.h>

#include <errno.h>
#include <string.h>

#include "dm-log/log-describe.h"
#include "log-changes.h"
#include "log-fixture.h"

static unsigned int
quiet_on (struct logs *f, unsigned int copy)
{
  return copy_super (f, copy).quiet;
}

/* A write to a leg ends the quiet of the epoch, and that is durable before the leg is written. */
static void
test_quiet_until_written (void)
{
  struct logs f;

  logs_make (&f, 2);
  g_assert_cmpuint (quiet_on (&f, 0), ==, 0);
  logs_restart (&f, 1);
  g_assert_cmpuint (quiet_on (&f, 0), ==, 1);
  chunk_begin (f.log, 7);
  g_assert_cmpuint (quiet_on (&f, 0), ==, 0);
  dm_log_end (f.log, 7 * CHUNK, 1);
  chunks_clean (f.log);
  logs_restart (&f, 1);
  g_assert_cmpuint (quiet_on (&f, 0), ==, 0);
  logs_close (&f);
}

/* So does a leg that begins to recover. */
static void
test_quiet_until_recovery (void)
{
  struct logs f;

  logs_make (&f, 2);
  g_assert_cmpint (commit_drop (f.log, 1 << 1), ==, 0);
  logs_restart (&f, 1);
  g_assert_cmpuint (quiet_on (&f, 0), ==, 1);
  g_assert_cmpint (commit_recover (f.log, 1, NULL), ==, 0);
  g_assert_cmpuint (quiet_on (&f, 0), ==, 0);
  logs_close (&f);
}

/* Chunks that are dirty at the start end the quiet only when they are written, reconciled or read.
 */
static void
test_quiet_until_dirty_is_used (void)
{
  struct logs f;

  for (unsigned int use = 0; use < 3; use++) {
    logs_make (&f, 2);
    chunk_write (f.log, 7);
    logs_restart (&f, 1);
    g_assert_cmpuint (quiet_on (&f, 0), ==, 1);
    g_assert_true (copy_super (&f, 0).inherited);
    if (use == 0)
      chunk_write (f.log, 7);
    else
      g_assert_cmpint ((use == 1 ? dm_log_keep_lease : dm_log_await_drops) (f.log), ==, 0);
    g_assert_cmpuint (quiet_on (&f, 0), ==, 0);
    logs_close (&f);
  }
}

/* A copy fails, so an epoch begins: it is not quiet while a write is in flight, and is if none is.
 */
static void
test_copy_fails (void)
{
  struct logs f;

  logs_make (&f, 3);
  chunk_begin (f.log, 7);
  copy_fail (&f, 2, MOCK_WRITE);
  chunk_begin (f.log, 8);
  g_assert_cmpuint (copies_in_use (f.log), ==, 2);
  g_assert_cmpuint (quiet_on (&f, 0), ==, 0);
  dm_log_end (f.log, 7 * CHUNK, 1);
  dm_log_end (f.log, 8 * CHUNK, 1);
  chunks_clean (f.log);
  copy_fail (&f, 1, MOCK_WRITE);
  g_assert_cmpint (commit_drop (f.log, 1 << 1), ==, 0);
  g_assert_cmpuint (copies_in_use (f.log), ==, 1);
  g_assert_cmpuint (quiet_on (&f, 0), ==, 1);
  log_lines_clear ();
  copy_mend (&f, 1);
  copy_mend (&f, 2);
  logs_close (&f);
}

/* What the user changed counts only for the copies that did not record it: if one fails in that
 * commit, the new epoch is not quiet; if one fails later, it is.
 */
static void
test_copy_fails_after_change (void)
{
  struct logs f;

  logs_make (&f, 3);
  g_assert_cmpint (commit_drop (f.log, 1 << 1), ==, 0);
  copy_fail (&f, 2, MOCK_WRITE);
  g_assert_cmpint (commit_set_failed (f.log, 1, true), ==, 0);
  g_assert_cmpuint (copies_in_use (f.log), ==, 2);
  g_assert_cmpuint (quiet_on (&f, 0), ==, 0);
  copy_fail (&f, 1, MOCK_WRITE);
  g_assert_cmpint (commit_drop (f.log, 1 << 2), ==, 0);
  g_assert_cmpuint (copies_in_use (f.log), ==, 1);
  g_assert_cmpuint (quiet_on (&f, 0), ==, 1);
  log_lines_clear ();
  copy_mend (&f, 1);
  copy_mend (&f, 2);
  logs_close (&f);
}

/* Nor is the epoch quiet in which the log can be written again, if the commit that should have
 * recorded the change failed on all copies.
 */
static void
test_log_fails_with_change (void)
{
  struct logs f;

  logs_make (&f, 1);
  g_assert_cmpint (commit_drop (f.log, 1 << 1), ==, 0);
  copy_fail (&f, 0, MOCK_WRITE);
  g_assert_cmpint (commit_set_failed (f.log, 1, true), ==, -EIO);
  log_lines_clear ();
  copy_mend (&f, 0);
  g_assert_true (dm_log_restore (f.log));
  g_assert_cmpuint (quiet_on (&f, 0), ==, 0);
  logs_close (&f);
}

static bool
has_left_quietly (struct logs *f, unsigned int copy, unsigned int other, uint64_t *sequence)
{
  struct log_description a = { .super = copy_super (f, copy) };
  struct log_description b = { .super = copy_super (f, other) };

  a.sequence = a.super.sequence;
  return log_description_left_quietly (&a, &b, sequence);
}

/* Starts that change no leg make a copy seem no newer (L2), however many there are. */
static void
test_sequence_before_quiet (void)
{
  struct logs f;
  uint64_t sequence;

  logs_make (&f, 3);
  const uint64_t shared = copy_super (&f, 0).sequence;
  logs_restart (&f, 3);
  g_assert_false (has_left_quietly (&f, 0, 1, &sequence));
  for (unsigned int i = 0; i < 4; i++) {
    logs_restart (&f, 1);
    g_assert_true (has_left_quietly (&f, 0, 2, &sequence));
    g_assert_cmpuint (sequence, ==, shared);
    g_assert_true (has_left_quietly (&f, 0, 1, &sequence));
    g_assert_cmpuint (sequence, ==, copy_super (&f, 1).sequence);
  }
  chunk_write (f.log, 7);
  g_assert_false (has_left_quietly (&f, 0, 2, &sequence));
  g_assert_cmpuint (sequence, ==, copy_super (&f, 0).sequence);
  logs_close (&f);
}

/*----------------------------------------------------------------------
 * Sessions with some of the copies, at random
 */

struct knowledge {
  uint64_t seen[COPIES];        /* changes, as bits */
  unsigned int changes;
};

/* True if one copy of the set has seen all changes that any of them has.  SEEN is all of these. */
static bool
all_known (const struct knowledge *k, unsigned int set, uint64_t *seen)
{
  unsigned int i;

  *seen = 0;
  for (i = 0; i < COPIES; i++)
    if (set & 1U << i)
      *seen |= k->seen[i];
  for (i = 0; i < COPIES; i++)
    if (set & 1U << i && k->seen[i] == *seen)
      return true;
  return false;
}

/* A chunk is written, which all copies of the set see. */
static void
change (struct logs *f, struct knowledge *k, unsigned int set)
{
  unsigned int i;

  chunk_write (f->log, k->changes % CHUNKS);
  chunks_clean (f->log);
  for (i = 0; i < COPIES; i++)
    if (set & 1U << i)
      k->seen[i] |= UINT64_C (1) << k->changes;
  k->changes++;
}

/* Write a superblock that records no change of a leg. */
static void
new_superblock (struct logs *f, struct rng *rng)
{
  struct bdev_stamp stamps[LEGS] = { { 0 } };

  stamps[0] = (struct bdev_stamp) { .valid = true, .mtime = rng_next (rng) };
  g_assert_cmpint (commit_stamp (f->log, stamps), ==, 0);
}

/* A copy fails while the others go on, and may come back.  Returns the set of copies that are
 * left.
 */
static unsigned int
lose_one (struct logs *f, struct knowledge *k, unsigned int set,
          struct rng *rng)
{
  unsigned int one = rng_below (rng, COPIES);

  if (!(set & 1U << one) || (set & (set - 1)) == 0)
    return set;
  copy_fail (f, one, MOCK_WRITE);
  new_superblock (f, rng);
  log_lines_clear ();
  copy_mend (f, one);
  if (rng_below (rng, 2) == 0)
    return set & ~(1U << one);
  while (!dm_log_restore (f->log))      /* until the whole set is in use */
    g_assert_cmpuint (copies_in_use (f->log), <,
                      (unsigned int) __builtin_popcount (set));
  k->seen[one] = k->seen[__builtin_ctz (set & ~(1U << one))];
  return set;
}

/* A start with a random set of copies, which must be refused if none of them has seen all. */
static void
session (struct logs *f, struct knowledge *k, struct rng *rng)
{
  unsigned int set = 1 + rng_below (rng, (1 << COPIES) - 1), i;
  uint64_t seen;

  if (!all_known (k, set, &seen)) {
    logs_refused (f, set, "*split brain*");
    return;
  }
  logs_restart (f, set);
  for (i = 0; i < COPIES; i++)
    if (set & 1U << i)
      k->seen[i] = seen;
  if (rng_below (rng, 4) == 0)
    change (f, k, set);
  while (rng_below (rng, 3) == 0)
    set = lose_one (f, k, set, rng);
  if (rng_below (rng, 4) == 0)
    change (f, k, set);
}

static void
test_sessions (void)
{
  struct rng rng;
  struct logs f;
  unsigned int i, n;

  for (i = 0; i < 300; i++) {
    struct knowledge k = { .changes = 0 };

    rng.state = i;
    logs_make (&f, COPIES);
    for (n = 0; n < 25; n++)
      session (&f, &k, &rng);
    logs_close (&f);
  }
}

/*----------------------------------------------------------------------
 * A copy turns up while the log is used
 */

/* Copies a and b were used without each other; B_WRITES: b has recorded a write.  Then a is used,
 * leg 1 is dropped, and b is found beside it.
 */
static void
turn_up (struct logs *f, bool b_writes)
{
  logs_make (f, 2);
  logs_restart (f, 2);
  if (b_writes)
    chunk_write (f->log, 3);
  logs_restart (f, 1);
  chunk_write (f->log, 2);
  g_assert_cmpint (commit_drop (f->log, 1 << 1), ==, 0);
  dm_log_add_copy (f->log, &f->copies[1]);
}

/* Ask whether a copy beside leg 1 contradicts the log; OVERWRITE: the user gives that copy up.
 * Returns its name, or NULL.
 */
static char *
split_brain (struct logs *f, bool overwrite)
{
  char *copy;

  g_assert_cmpint (dm_log_split_brain (f->log, 1, f->where[0].bdev, overwrite,
                                       &copy), ==, 0);
  return copy;
}

/* A copy with changes of its own turns up while the log is used: it is not written before the user
 * gives it up.
 */
static void
test_turns_up (void)
{
  g_autofree char *first = NULL, *second = NULL;
  struct logs f;

  turn_up (&f, true);
  first = split_brain (&f, false);
  g_assert_cmpstr (first, ==, "copy-b");
  g_assert_false (dm_log_restore (f.log));
  log_lines_await_one ("log copy copy-b: something else is there now*", 1);
  log_lines_clear ();
  g_assert_cmpuint (copies_in_use (f.log), ==, 1);
  logs_refused (&f, 3, "*split brain*");

  /* The user gives it up. */
  second = split_brain (&f, true);
  g_assert_cmpstr (second, ==, "copy-b");
  g_assert_null (split_brain (&f, false));
  logs_load (&f, 3);
  logs_restart (&f, 3);
  g_assert_cmpuint (copies_in_use (f.log), ==, 2);
  logs_close (&f);
}

/* A copy without changes of its own is written again. */
static void
test_turns_up_quiet (void)
{
  struct logs f;

  turn_up (&f, false);
  g_assert_null (split_brain (&f, false));
  g_assert_true (dm_log_restore (f.log));
  g_assert_cmpuint (copies_in_use (f.log), ==, 2);
  logs_restart (&f, 2);
  g_assert_true (chunk_is_dirty (f.log, 2));
  logs_close (&f);
}

/* A copy with changes of its own says nothing of a leg that was in use when the copy turned up.
 * If the copy cannot be read, the answer may be known later.
 */
static void
test_innocent (void)
{
  char *copy;
  struct logs f;

  turn_up (&f, true);
  g_free (split_brain (&f, false));
  g_assert_cmpint (commit_drop (f.log, 1 << 2), ==, 0);
  g_assert_cmpint (dm_log_split_brain (f.log, 2, f.where[0].bdev, false,
                                       &copy), ==, 0);
  g_assert_null (copy);
  f.where[1].bdev->late = 1;
  copy_fail (&f, 1, MOCK_READ);
  g_assert_cmpint (dm_log_split_brain (f.log, 1, f.where[0].bdev, true,
                                       &copy), ==, -EAGAIN);
  g_assert_null (copy);
  copy_mend (&f, 1);
  g_free (split_brain (&f, false));
  logs_close (&f);
}

/* Copy 1 comes and goes while nothing is written, so epochs are forgotten.  That something was
 * written in one of them is not: copy 2 has missed it.
 */
static void
test_forgotten_epoch (void)
{
  struct rng rng = { 1 };
  struct logs f;
  unsigned int i;

  logs_make (&f, 3);
  copy_fail (&f, 2, MOCK_WRITE);
  chunk_write (f.log, 1);
  chunks_clean (f.log);
  g_assert_cmpuint (copies_in_use (f.log), ==, 2);
  mock_clear_faults (f.where[2].bdev);
  for (i = 0; i < 3; i++) {
    copy_fail (&f, 1, MOCK_WRITE);
    new_superblock (&f, &rng);
    g_assert_cmpuint (copies_in_use (f.log), ==, 1);
    f.copies[2].region.bdev->read_only = true;  /* copy 2 stays away */
    copy_mend (&f, 1);
    g_assert_true (dm_log_restore (f.log));
    f.copies[2].region.bdev->read_only = false;
  }
  log_lines_clear ();
  logs_restart (&f, 4);
  chunk_write (f.log, 2);
  logs_refused (&f, 5, "*split brain*");
  logs_close (&f);
}

/* All copies fail when CHUNK is to be written, and those of a set come back. */
static void
lose_all (struct logs *f, uint64_t chunk, unsigned int set)
{
  unsigned long absent;
  unsigned int i;

  for (i = 0; i < f->n; i++)
    copy_fail (f, i, MOCK_WRITE);
  g_assert_cmpint (dm_log_begin (f->log, chunk * CHUNK, 1, &absent), ==, -EIO);
  for (i = 0; i < f->n; i++)
    if (set & 1U << i)
      copy_mend (f, i);
}

/* A copy keeps the superblock before its newest.  If the newest is lost, as when the power goes
 * while the copy is erased, the copy shows the epoch before.  That epoch must still be in the
 * history, even if the copy could be given only one superblock of the present epoch.
 */
static void
test_erased_in_part (gconstpointer superblocks)
{
  const struct mock_fault fault = {
    .ops = MOCK_WRITE, .length = LOG_LABEL_AT * LOG_BLOCK, .error = EIO,
    .after = GPOINTER_TO_UINT (superblocks),
  };
  struct logs f;

  logs_make (&f, 2);
  lose_all (&f, 1, 3);
  mock_fault (f.where[1].bdev, &fault);
  g_assert_true (dm_log_restore (f.log));
  copy_fail (&f, 1, MOCK_WRITE);
  chunk_write (f.log, 2);
  g_assert_cmpuint (copies_in_use (f.log), ==, 1);
  mock_clear_faults (f.where[1].bdev);
  memset (copy_block (&f, 1, f.log->copies[1].newest), 0, LOG_BLOCK);
  log_lines_clear ();
  logs_load (&f, 3);
  logs_close (&f);
}

/* Copy 2 is away, and the others fail again and again: both at once, after which one of them or
 * both come back first.  The history of epochs does not grow without end.
 */
static void
test_lost_for_ever (gconstpointer first_back)
{
  unsigned int set = GPOINTER_TO_UINT (first_back), i;
  struct logs f;

  logs_make (&f, 3);
  copy_fail (&f, 2, MOCK_WRITE);
  chunk_write (f.log, 1);
  while (f.log->super.num_history < LOG_HISTORY / 2) { /* until then no epoch is dropped */
    i = f.log->super.num_history++;
    f.log->super.history[i] = i + 1;
  }
  for (i = 0; i < 10; i++) {
    lose_all (&f, 2 + i, set);
    g_assert_true (dm_log_restore (f.log));
    copy_mend (&f, 0);
    copy_mend (&f, 1);
    g_assert_true (dm_log_restore (f.log) == (set != 3));
  }
  g_assert_cmpuint (f.log->super.num_history, <=, LOG_HISTORY / 2 + 3);
  copy_mend (&f, 2);
  log_lines_clear ();
  logs_load (&f, 7);
  logs_close (&f);
}

/* A copy beside another leg says nothing of this leg. */
static void
test_of_another_leg (void)
{
  struct logs f;

  logs_make (&f, 2);
  logs_restart (&f, 2);
  chunk_write (f.log, 3);
  logs_restart (&f, 1);
  chunk_write (f.log, 2);
  g_assert_cmpint (commit_drop (f.log, 1 << 1), ==, 0);
  f.copies[1].leg = "/c.img";
  dm_log_add_copy (f.log, &f.copies[1]);
  g_assert_null (split_brain (&f, false));
  logs_close (&f);
}

/*----------------------------------------------------------------------
 * S5: what was sent to a copy before may still be written there
 */

#define LATE (NSEC_PER_SEC * 3)

/* Old writes may still reach these copies for a time. */
static void
set_late (struct logs *f, unsigned int copies)
{
  unsigned int i;

  for (i = 0; i < COPIES; i++)
    if (copies & 1U << i)
      f->where[i].bdev->late = LATE;
}

static void
end_in_order (struct logs *f)
{
  dm_log_quiesce (f->log);
  g_assert_cmpint (dm_log_sync (f->log), ==, 0);
}

/* The log was loaded after BEGUN.  The second copy is used when no old write can reach it any more. */
static void
await_second_copy (struct logs *f, uint64_t begun)
{
  while (!dm_log_restore (f->log)) {
    g_assert_cmpuint (clock_now (), <, begun + 100 * LATE);
    g_usleep (10000);
  }
  g_assert_cmpuint (clock_now (), >=, begun + LATE);
  g_assert_cmpuint (copies_in_use (f->log), ==, 2);
}

/* A copy that no old write can reach is enough for the start.  The other is used later. */
static void
test_late_copy (void)
{
  uint64_t begun = clock_now ();
  struct logs f;

  logs_make (&f, 2);
  set_late (&f, 2);
  chunk_write (f.log, 1);
  logs_restart (&f, 3);
  log_lines_await_one ("log copy copy-b: writes from before the crash may still "
                    "reach it*", 1);
  log_lines_clear ();
  g_assert_true (chunk_is_dirty (f.log, 1));
  g_assert_cmpuint (copies_in_use (f.log), ==, 1);
  if (clock_now () < begun + LATE)
    g_assert_false (dm_log_restore (f.log));
  await_second_copy (&f, begun);
  logs_close (&f);
}

/* If old writes may reach every copy, the start waits, and believes what is there then. */
static void
test_late_copies (void)
{
  uint64_t begun;
  struct logs f;

  logs_make (&f, 2);
  set_late (&f, 3);
  chunk_write (f.log, 1);
  begun = clock_now ();
  logs_restart (&f, 3);
  g_assert_cmpuint (clock_now (), >=, begun + LATE);
  log_lines_await_one ("log copy copy-?: writes from before the crash may still "
                    "reach it, and there is no other copy*", 1);
  log_lines_clear ();
  g_assert_true (chunk_is_dirty (f.log, 1));
  g_assert_cmpuint (copies_in_use (f.log), ==, 2);
  logs_close (&f);
}

/* The start records durably that a server runs before it writes anything else. */
static void
assert_superblock_first (struct logs *f)
{
  const struct mock_event *events;
  size_t n, i;

  mock_clear_trace (f->where[0].bdev);
  logs_load (f, 3);
  g_assert_cmpint (dm_log_start (f->log, 1 << 1, 1 << 1), ==, 0);
  events = mock_trace (f->where[0].bdev, &n);
  for (i = 0; i < n && events[i].op != MOCK_WRITE; i++)
    ;
  g_assert_cmpuint (i, <, n);
  g_assert_cmpuint (events[i].offset, <, 2 * LOG_BLOCK);
}

/* After an orderly end no write is under way, unless a connection was lost just before. */
static void
test_late_orderly (void)
{
  struct logs f;

  logs_make (&f, 2);
  set_late (&f, 3);
  chunk_write (f.log, 1);
  end_in_order (&f);
  logs_restart (&f, 3);
  g_assert_cmpuint (log_lines_count ("*"), ==, 0);
  g_assert_false (copy_super (&f, 0).orderly);
  g_assert_cmpuint (copies_in_use (f.log), ==, 2);
  end_in_order (&f);
  assert_superblock_first (&f);
  dm_log_quiesce (f.log);
  f.where[1].bdev->late_until = clock_now () + 3600 * NSEC_PER_SEC;
  g_assert_cmpint (dm_log_sync (f.log), ==, 0);
  g_assert_false (copy_super (&f, 0).orderly);
  logs_close (&f);
}

/* The same, but another server has begun since, and its first superblock was torn. */
static void
test_late_torn (void)
{
  struct logs f;

  logs_make (&f, 1);
  set_late (&f, 1);
  chunk_write (f.log, 1);
  end_in_order (&f);
  copy_block (&f, 0, !f.log->copies[0].newest)[LOG_BLOCK - 1] ^= 1;
  g_assert_true (copy_super (&f, 0).orderly);
  logs_restart (&f, 1);
  log_lines_await_one ("log copy copy-?: writes from before the crash may still "
                    "reach it, and there is no other copy*", 1);
  log_lines_clear ();
  logs_close (&f);
}

/* A server crashes, and the next one runs without copy 2.  It cannot tell whether a write is still
 * under way to that copy, so its end does not count as orderly.  The end of a later server does,
 * once no old write can reach the copy.
 */
static void
test_late_unseen (void)
{
  struct logs f;

  logs_make (&f, 3);
  set_late (&f, 1 << 2);
  chunk_write (f.log, 1);
  logs_restart (&f, 3);
  end_in_order (&f);
  g_assert_false (copy_super (&f, 0).orderly);
  logs_restart (&f, 7);
  g_assert_cmpuint (copies_in_use (f.log), ==, 2);
  log_lines_clear ();
  end_in_order (&f);
  g_assert_false (copy_super (&f, 0).orderly); /* copy 2 may still get old writes */
  f.where[2].bdev->late = 0;
  logs_restart (&f, 7);
  end_in_order (&f);
  g_assert_true (copy_super (&f, 0).orderly);
  log_lines_clear ();
  logs_close (&f);
}

/* A copy is lost with a write under way, and the server crashes.  The next one runs without the copy, and ends in order: that
 * does not vouch for what may still land there.
 */
static void
test_late_missing (void)
{
  uint64_t begun;
  struct logs f;

  logs_make (&f, 2);
  set_late (&f, 1 << 1);
  copy_miss_write (&f, 1);
  logs_restart (&f, 1 << 0);
  chunk_write (f.log, 2);
  end_in_order (&f);
  g_assert_true (copy_super (&f, 0).orderly);
  begun = clock_now ();
  logs_restart (&f, 3);
  g_assert_cmpuint (copies_in_use (f.log), ==, 1);
  await_second_copy (&f, begun);
  log_lines_clear ();
  logs_close (&f);
}

/* A connection was lost in the middle of a write: the copy does not come back through another
 * connection before that write can no longer be done.
 */
static void
test_late_connection (void)
{
  struct logs f;

  logs_make (&f, 2);
  copy_miss_write (&f, 1);
  f.where[1].bdev->late_until = clock_now () + 3600 * NSEC_PER_SEC;
  g_assert_false (dm_log_restore (f.log));
  f.where[1].bdev->late_until = clock_now ();
  g_assert_true (dm_log_restore (f.log));
  g_assert_cmpuint (copies_in_use (f.log), ==, 2);
  logs_close (&f);
}

int
main (int argc, char *argv[])
{
  test_init (&argc, &argv);
  log_lines_keep ();
  g_test_add_func ("/log-epochs/s2-quiet-until-written",
                   test_quiet_until_written);
  g_test_add_func ("/log-epochs/s2-quiet-until-recovery",
                   test_quiet_until_recovery);
  g_test_add_func ("/log-epochs/s2-quiet-until-dirty-is-used",
                   test_quiet_until_dirty_is_used);
  g_test_add_func ("/log-epochs/s2-copy-fails", test_copy_fails);
  g_test_add_func ("/log-epochs/s2-copy-fails-after-change", test_copy_fails_after_change);
  g_test_add_func ("/log-epochs/s2-log-fails-with-change", test_log_fails_with_change);
  g_test_add_func ("/log-epochs/l2-sequence-before-quiet", test_sequence_before_quiet);
  g_test_add_func ("/log-epochs/s2-sessions", test_sessions);
  g_test_add_func ("/log-epochs/s2-turns-up", test_turns_up);
  g_test_add_func ("/log-epochs/s2-turns-up-quiet", test_turns_up_quiet);
  g_test_add_func ("/log-epochs/s2-of-another-leg", test_of_another_leg);
  g_test_add_func ("/log-epochs/s2-innocent", test_innocent);
  g_test_add_func ("/log-epochs/s2-forgotten-epoch", test_forgotten_epoch);
  g_test_add_data_func ("/log-epochs/s2-erased-in-part/1", GUINT_TO_POINTER (1),
                        test_erased_in_part);
  g_test_add_data_func ("/log-epochs/s2-erased-in-part/2", GUINT_TO_POINTER (2),
                        test_erased_in_part);
  g_test_add_data_func ("/log-epochs/s2-lost-for-ever/first", GUINT_TO_POINTER (1),
                        test_lost_for_ever);
  g_test_add_data_func ("/log-epochs/s2-lost-for-ever/second", GUINT_TO_POINTER (2),
                        test_lost_for_ever);
  g_test_add_data_func ("/log-epochs/s2-lost-for-ever/both", GUINT_TO_POINTER (3),
                        test_lost_for_ever);
  g_test_add_func ("/log-epochs/s5-late-copy", test_late_copy);
  g_test_add_func ("/log-epochs/s5-late-copies", test_late_copies);
  g_test_add_func ("/log-epochs/s5-late-orderly", test_late_orderly);
  g_test_add_func ("/log-epochs/s5-late-torn", test_late_torn);
  g_test_add_func ("/log-epochs/s5-late-unseen", test_late_unseen);
  g_test_add_func ("/log-epochs/s5-late-missing", test_late_missing);
  g_test_add_func ("/log-epochs/s5-late-connection", test_late_connection);
  return g_test_run ();
}
