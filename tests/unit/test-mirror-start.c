/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The start of a mirror with a log: which legs are believed (S2), which are refused (R12), and
 * which were changed while they were not served (S4).
 */

#include <config.h>

#include "dm-log/log-duplicates.h"
#include "base/clock.h"
#include "dm-log/log-format.h"
#include "dm-mirror/io/leg-io.h"
#include "dm-mirror/monitor/monitor-private.h"
#include "volume.h"

/* The leg misses a write to this chunk, and the mirror is stopped. */
static void
make_stale (struct volume *v, unsigned int leg, uint64_t chunk)
{
  volume_start_quiet (v);
  g_assert_true (volume_write (v, 1, chunk * CHUNK, 1));
  volume_fail (v, leg, MOCK_WRITE, EIO, 0, 0);
  g_assert_true (volume_write (v, 2, chunk * CHUNK, 1));
  volume_heal (v);
  volume_stop (v);
}

/* All legs are in sync but this one. */
static void
assert_dropped (struct volume *v, unsigned int leg)
{
  unsigned int i;

  for (i = 0; i < LEGS; i++)
    g_assert_cmpint (leg_state (v, i) == DM_MIRROR_IN_SYNC, ==, i != leg);
}

/* Only leg 0 is in sync, and all chunks are out of sync on the others. */
static void
assert_only_first (struct volume *v)
{
  unsigned int i;

  g_assert_cmpint (leg_state (v, 0), ==, DM_MIRROR_IN_SYNC);
  for (i = 1; i < LEGS; i++)
    g_assert_cmpuint (leg_out_of_sync (v, i), ==, SECTORS * SECTOR);
  g_assert_cmpuint (volume_in_sync (v), ==, 1);
}

/* The legs become alike, with this byte in the sector. */
static void
assert_recovers (struct volume *v, int byte, sector_t sector)
{
  unsigned int i;

  g_assert_cmpint (dm_mirror_start (v->mirror), ==, 0);
  volume_await_in_sync (v);
  for (i = 0; i < LEGS; i++)
    g_assert_cmpint (leg_byte (v, i, sector), ==, byte);
  volume_assert_alike (v, ALL_LEGS);
}

/*----------------------------------------------------------------------
 * Legs that missed something
 */

/* R5: a leg that has missed a write comes back, and is named first.  It is not read, and gets what
 * it has missed, no more.
 */
static void
test_r5_stale (struct volume *v, unsigned int leg)
{
  make_stale (v, leg, 3);
  v->backwards = leg == LEGS - 1;
  volume_clear_traces (v);
  volume_start_quiet (v);
  assert_dropped (v, leg);
  g_assert_cmpint (volume_read (v, 3 * CHUNK), ==, 2);
  g_assert_cmpint (volume_read (v, 0), ==, 0);
  g_assert_cmpuint (mock_count (v->legs[leg], MOCK_READ), ==, 0);
  assert_recovers (v, 2, 3 * CHUNK);
  g_assert_cmpuint (volume_compared (v), ==, CHUNK);
  g_assert_cmpuint (mock_changed (v->legs[leg]), ==, DM_SUM_BYTES);
  volume_stop (v);
  volume_start_quiet (v);
  g_assert_cmpuint (volume_in_sync (v), ==, LEGS);
}

/* That leg is all there is: the start is refused, whatever the user says. */
static void
test_r5_stale_alone (struct volume *v, unsigned int unused)
{
  make_stale (v, 0, 0);
  v->options.degraded = true;
  v->given = BIT (0);
  volume_refused (v, "no region that is in sync is there");
  volume_refused (v, "leg1, leg2");
  v->given = ALL_LEGS;
  v->closed = BIT (1) | BIT (2);
  volume_refused (v, "leg1, leg2");
}

/* S2: a leg is missing that is in sync, as far as the log has recorded: the user has to allow a
 * start without it.  The log then records that it is out of sync.
 */
static void
test_degraded (struct volume *v, unsigned int closed)
{
  if (closed)
    v->closed = BIT (0);
  else
    v->given = ALL_LEGS & ~BIT (0);
  volume_refused (v, "degraded=yes");
  volume_refused (v, "leg0");
  v->options.degraded = true;
  volume_start_quiet (v);
  assert_dropped (v, 0);
  g_assert_cmpint (leg_state (v, 0), ==, DM_MIRROR_MISSING);
  log_lines_await_count ("*leg0*is missing*2 of 3 legs*", 1);
  volume_crash (v, 1);

  v->options.degraded = false;
  volume_start_quiet (v);
  g_assert_cmpint (log_state (v, 0), ==, DM_LOG_OUT_OF_SYNC);
  g_assert_true (volume_write (v, 5, 6 * CHUNK, 1));
  volume_stop (v);

  /* The leg is back, and gets what it has missed. */
  v->given = ALL_LEGS;
  v->closed = 0;
  volume_clear_traces (v);
  volume_start_quiet (v);
  assert_dropped (v, 0);
  g_assert_cmpuint (leg_out_of_sync (v, 0), ==, CHUNK * SECTOR);
  assert_recovers (v, 5, 6 * CHUNK);
  g_assert_cmpuint (volume_compared (v), ==, CHUNK);
  g_assert_cmpuint (mock_changed (v->legs[0]), ==, DM_SUM_BYTES);
}

/* A leg is missing after a crash: what was dirty is out of sync there. */
static void
test_degraded_dirty (struct volume *v, unsigned int unused)
{
  volume_start_quiet (v);
  g_assert_true (volume_write (v, 1, 2 * CHUNK, 1));
  volume_crash (v, 1);
  v->closed = BIT (2);
  v->options.degraded = true;
  volume_start_quiet (v);
  g_assert_true (log_is_out_of_sync (v, 2, 2));
  g_assert_false (log_is_out_of_sync (v, 2, 3));
}

/* R9: the only leg in sync is missing. */
static void
test_r9_source_gone (struct volume *v, unsigned int unused)
{
  make_stale (v, 1, 0);
  make_stale (v, 2, 1);
  v->options.degraded = true;
  v->closed = BIT (0);
  volume_refused (v, "in sync is leg0, but these are there: leg1, leg2");
}

/* Two legs have failed at different times: each gets what it has missed. */
static void
test_two_stale (struct volume *v, unsigned int unused)
{
  make_stale (v, 1, 0);
  make_stale (v, 2, 1);
  volume_start_quiet (v);
  g_assert_true (log_is_out_of_sync (v, 1, 0));
  g_assert_true (log_is_out_of_sync (v, 1, 1));
  g_assert_false (log_is_out_of_sync (v, 2, 0));
  volume_clear_traces (v);
  assert_recovers (v, 2, 0);
  g_assert_cmpint (leg_byte (v, 1, CHUNK), ==, 2);
  g_assert_cmpuint (volume_compared (v), >=, 2 * CHUNK);
  g_assert_cmpuint (volume_compared (v), <=, 3 * CHUNK);
  g_assert_cmpuint (mock_changed (v->legs[1]), ==, 2 * DM_SUM_BYTES);
  g_assert_cmpuint (mock_changed (v->legs[2]), ==, DM_SUM_BYTES);
}

/*----------------------------------------------------------------------
 * What is refused
 */

/* R12: a leg has shrunk or grown. */
static void
test_r12_sizes (struct volume *v, unsigned int unused)
{
  v->odd_count = SECTORS - 1;
  volume_refused (v, "less than the volume");
  v->odd_count = SECTORS + 8;
  volume_start_quiet (v);
  g_assert_cmpuint (dm_mirror_sectors (v->mirror), ==, SECTORS);
  g_assert_cmpuint (volume_in_sync (v), ==, LEGS);
}

static void
test_r12_stranger (struct volume *v, unsigned int unused)
{
  unsigned int leg = volume_add_device (v, &volume_plain);

  v->given |= BIT (leg);
  volume_refused (v, "'leg3' is not a leg of this mirror, whose legs are "
                  "leg0, leg1, leg2");
}

static void
test_r12_twice (struct volume *v, unsigned int unused)
{
  const struct dm_mirror_leg legs[2] = {
    { .region = volume_region (v, 0), .name = "leg0" },
    { .region = volume_region (v, 1), .name = "other", .id = "leg0" },
  };
  g_autofree char *error = NULL;

  v->options.degraded = true;
  v->options.log = v->log;
  g_assert_null (dm_mirror_new (2, legs, &v->options, &error));
  g_assert_cmpstr (error, ==, "region 'other' is given twice");
}

static void
test_r12_read_only (struct volume *v, unsigned int unused)
{
  v->legs[2]->read_only = true;
  volume_refused (v, "'leg2' is read-only");
  v->legs[2]->read_only = false;
}

static void
test_r12_block_size (struct volume *v, unsigned int unused)
{
  volume_again (v, LEGS, SECTORS - 1, CHUNK, ALL_LEGS, &volume_plain);
  v->legs[1]->block_size = 4096;
  volume_refused (v, "'leg1' has a block size of 4096 bytes");
  v->legs[1]->block_size = SECTOR;
}

/* The log cannot be written: the mirror does not start. */
static void
test_r11_no_copy (struct volume *v, unsigned int unused)
{
  make_stale (v, 0, 0);
  volume_fail_log (v, CHANGES);
  v->closed = BIT (1);
  v->options.degraded = true;
  volume_load (v);
  volume_refused (v, "the log cannot be written");
}

/*----------------------------------------------------------------------
 * Copies of the log
 */

/* A byte of a block changes on one copy. */
static void
spoil_block (struct volume *v, unsigned int copy, unsigned int block)
{
  unsigned char *data = mock_data (v->copies[copy]) + block * LOG_BLOCK;
  unsigned char byte = data[100] ^ 0x55;

  mock_set (v->copies[copy], block * LOG_BLOCK + 100, &byte, 1);
}

/* R12, S3: if the dirty bitmap is torn on all copies, every chunk may differ.  If one copy has it,
 * that counts.
 */
static void
test_r12_torn_map (struct volume *v, unsigned int copies)
{
  unsigned int i;

  volume_start_quiet (v);
  g_assert_true (volume_write (v, 1, 0, 1));
  volume_stop (v);
  if (copies == v->num_copies)  /* otherwise the start finds that they differ */
    leg_set (v, 1, 7, 5 * CHUNK, 1);
  for (i = 0; i < copies; i++)
    spoil_block (v, i, LOG_DIRTY_AT);
  volume_start_quiet (v);
  g_assert_cmpint (log_is_dirty (v, 5), ==, copies == v->num_copies);
  if (copies == v->num_copies)
    assert_recovers (v, 0, 5 * CHUNK);
}

/* Legs without times are in sync, and one was replaced by an old copy while it was not served.
 * Nobody can tell which is right, so the start is refused.
 */
static void
test_s4_old_disk (struct volume *v, unsigned int leg)
{
  volume_fill (v, 1);
  leg_set (v, leg, 0, 5 * CHUNK, 1);
  volume_refused (v, "differ in the block at offset");
  v->options.degraded = true;
  volume_refused (v, "differ in the block at offset");
  v->closed = BIT (leg);
  volume_start_quiet (v);
  assert_dropped (v, leg);
}

/* Only a chunk that was dirty in a crash differs, which it may. */
static void
test_s4_old_disk_dirty (struct volume *v, unsigned int unused)
{
  volume_start_quiet (v);
  g_assert_true (volume_write (v, 1, 5 * CHUNK, CHUNK));
  volume_crash (v, 1);
  leg_set (v, 1, 0, 5 * CHUNK, 1);
  volume_start (v);
  volume_await_in_sync (v);
  volume_assert_alike (v, ALL_LEGS);
}

/* R12, S3: the bitmap of what is out of sync on a leg is torn on all copies, so every chunk counts
 * as out of sync there.  If one copy has the bitmap, that counts.
 */
static void
test_r12_torn_leg (struct volume *v, unsigned int copies)
{
  struct log_geometry g;
  unsigned int i;

  g_assert_true (log_geometry_init (&g, SECTORS, CHUNK, 0));
  make_stale (v, 1, 0);
  leg_set (v, 1, 7, 5 * CHUNK, 1);
  for (i = 0; i < copies; i++)
    spoil_block (v, i, log_leg_at (&g, 1) + 1);
  volume_start_quiet (v);
  g_assert_true (log_is_out_of_sync (v, 1, 0));
  g_assert_true (log_is_out_of_sync (v, 1, 5) == (copies == v->num_copies));
  assert_dropped (v, 1);
}

/* Both superblocks of one copy and their duplicate are torn.  Leg 2 stays in sync if it and leg 0 have their own (E6). */
static void
test_r12_torn_super (struct volume *v, unsigned int copy)
{
  struct log_geometry g;

  g_assert_true (log_geometry_init (&g, SECTORS, CHUNK, 0));
  make_stale (v, 1, 0);
  spoil_block (v, copy, log_duplicate_at (&g, LOG_SUPER_AT));
  spoil_block (v, copy, LOG_SUPER_AT);
  spoil_block (v, copy, LOG_SUPER_AT + 1);
  volume_refused (v, "a copy of the log that was in use is missing or not");
  v->options.degraded = true;
  volume_start_quiet (v);
  if (copy == 1)
    assert_dropped (v, 1);
  else
    assert_only_first (v);
  g_assert_true (volume_write (v, 3, 0, 1));
  volume_stop (v);

  /* It has been written again. */
  v->copies_given = BIT (copy);
  volume_start_quiet (v);
  assert_only_first (v);
}

/* Two copies are not named.  The user has to allow that, since they may have recorded more than the
 * other.  Later only one of them is named: it has recorded nothing of what happened without it, but
 * was brought up to date when all were named.
 */
static void
test_r11_old_copy (struct volume *v, unsigned int unused)
{
  v->copies_given = BIT (0);
  volume_load (v);
  volume_refused (v, "a copy of the log that was in use is missing");
  v->options.degraded = true;
  volume_start_quiet (v);
  assert_only_first (v);
  g_assert_true (volume_write (v, 2, 0, 1));
  volume_stop (v);
  v->options.degraded = false;
  v->copies_given = ALL_LEGS;
  volume_start_quiet (v);
  assert_only_first (v);
  volume_stop (v);
  v->copies_given = BIT (1);
  volume_refused (v, "a copy of the log that was in use is missing");
  v->options.degraded = true;
  volume_start_quiet (v);
  assert_only_first (v);
}

/* S2: leg 1 was out of sync, has recovered and goes on alone, while copy 0 of the log records
 * nothing.  By that copy the other legs are in sync, and nobody has written them since; but they
 * have missed acknowledged writes.
 */
static void
test_s2_took_over (struct volume *v, unsigned int there)
{
  make_stale (v, 1, 0);
  volume_start_quiet (v);
  volume_fail_copy (v, 0, CHANGES);
  g_assert_cmpint (dm_mirror_start (v->mirror), ==, 0);
  volume_await_in_sync (v);
  volume_kill (v, 0, CHANGES, EIO);
  volume_kill (v, 2, CHANGES, EIO);
  g_assert_true (volume_write (v, 7, 0, 1));
  g_assert_true (volume_flush (v));
  volume_stop (v);
  volume_heal (v);              /* not before: the mirror would use copy 0 again */

  v->copies_given = BIT (0);
  v->closed = there ? 0 : BIT (1);
  volume_refused (v, "a copy of the log that was in use is missing");

  /* The user allows a start without the other copies. */
  v->options.degraded = true;
  volume_start_quiet (v);
  g_assert_cmpint (volume_read (v, 0), ==, 2);
  if (!there) {
    volume_stop (v);
    v->closed = 0;
    volume_start_quiet (v);
  }
  g_assert_cmpuint (leg_out_of_sync (v, 1), ==, SECTORS * SECTOR);
  if (there) {                  /* it shows writes that the missing copies may know of (L3) */
    struct dm_log_leg leg;

    dm_log_get_leg (v->log, 1, &leg);
    g_assert_true (leg.foreign);
    g_assert_cmpint (leg_byte (v, 1, 0), ==, 7);
    volume_add_leg (v, 1);
  }
  assert_recovers (v, 2, 0);
}

/* The source, which the user has named first, has no times any more, so it may have been used with
 * the missing copy of the log.  The others may differ from it, whatever they show.
 */
static void
test_s2_source_unknown (struct volume *v, unsigned int unused)
{
  volume_again (v, LEGS, SECTORS, CHUNK, ALL_LEGS, &volume_stamped);
  volume_start_quiet (v);
  g_assert_true (volume_write (v, 1, 0, 1));
  volume_stop (v);
  mock_hide_times (v->legs[0]);
  volume_start_quiet (v);
  g_assert_true (volume_write (v, 1, 0, 1));
  volume_stop (v);
  leg_set (v, 0, 9, 3 * CHUNK, 1);
  v->copies_given = BIT (0);
  v->options.degraded = true;
  volume_start_quiet (v);
  assert_only_first (v);
  assert_recovers (v, 9, 3 * CHUNK);
}

/* A copy of the log is missing, and so is leg 2: they may have been used together. */
static void
test_s2_distrusted (struct volume *v, unsigned int changed)
{
  volume_start_quiet (v);
  g_assert_true (volume_write (v, 1, 0, 1));
  volume_stop (v);
  v->copies_given = BIT (0);
  v->closed = BIT (2);
  v->options.degraded = true;
  volume_start_quiet (v);
  g_assert_true (volume_write (v, 2, 5 * CHUNK, 1));
  volume_stop (v);
  if (changed)
    mock_touch (v->legs[2], clock_date ()); /* in the time of the lease */
  v->closed = 0;
  v->copies_given = ALL_LEGS;
  volume_start_quiet (v);
  assert_dropped (v, 2);
  g_assert_cmpuint (leg_out_of_sync (v, 2), ==,
                    (changed ? SECTORS : CHUNK) * SECTOR);
  assert_recovers (v, 2, 5 * CHUNK);
}

/* The times of the legs show that none has been written since, so no other copy can have recorded
 * more.
 */
static void
test_r11_vouched (struct volume *v, unsigned int unused)
{
  volume_start_quiet (v);
  g_assert_true (volume_write (v, 1, 0, 1));
  volume_stop (v);
  v->copies_given = BIT (0);
  volume_start_quiet (v);
  g_assert_cmpuint (volume_in_sync (v), ==, LEGS);
  g_assert_true (volume_write (v, 1, 0, 1));
}

/*----------------------------------------------------------------------
 * Legs that were changed while they were not served (R16)
 */

static uint64_t
mtime_of (struct volume *v, unsigned int leg)
{
  struct bdev_stamp stamp;

  g_assert_cmpint (bdev_stamp (v->legs[leg], &stamp), ==, 0);
  g_assert_true (stamp.valid);
  return stamp.mtime;
}

/* Another program writes to the leg, whose time is then AFTER nsec later than before. */
static void
change_leg (struct volume *v, unsigned int leg, int64_t after)
{
  uint64_t mtime = mtime_of (v, leg);

  leg_set (v, leg, 0x77, 7 * CHUNK, 2);
  mock_touch (v->legs[leg], mtime + after);
}

/* The leg was changed, so all of it is copied. */
static void
assert_lost (struct volume *v, unsigned int leg)
{
  volume_start_quiet (v);
  assert_dropped (v, leg);
  g_assert_cmpuint (leg_out_of_sync (v, leg), ==, SECTORS * SECTOR);
  log_lines_await_count ("*changed while it was not served*", 1);
  assert_recovers (v, 0, 7 * CHUNK);
}

/* No leg was changed: nothing is copied. */
static void
test_r16_unchanged (struct volume *v, unsigned int unused)
{
  unsigned int i;

  volume_fill (v, 1);
  volume_clear_traces (v);
  volume_start (v);
  volume_await_in_sync (v);
  for (i = 0; i < LEGS; i++)
    g_assert_cmpuint (mock_count (v->legs[i], CHANGES), ==, 0);
}

static void
test_r16_changed (struct volume *v, unsigned int leg)
{
  volume_start_quiet (v);
  g_assert_true (volume_write (v, 1, 0, 1));
  volume_stop (v);
  change_leg (v, leg, leg == 1 ? -1 : 1);
  assert_lost (v, leg);
  volume_stop (v);
  volume_start_quiet (v);
  g_assert_cmpuint (volume_in_sync (v), ==, LEGS);
}

/* The mirror was stopped without a write. */
static void
test_r16_idle (struct volume *v, unsigned int unused)
{
  volume_start_quiet (v);
  volume_stop (v);
  change_leg (v, 1, 1000);
  assert_lost (v, 1);
}

static void
test_r16_all_changed (struct volume *v, unsigned int unused)
{
  unsigned int i;

  volume_start_quiet (v);
  g_assert_true (volume_write (v, 1, 0, 1));
  volume_stop (v);
  for (i = 0; i < LEGS; i++)
    change_leg (v, i, -1);
  volume_refused (v, "leg0, leg1, leg2: changed while the mirror was not "
                  "served");

  /* Later times may be those of touch(1): all is compared before it is read (L4). */
  for (i = 0; i < LEGS; i++)
    change_leg (v, i, 2);
  volume_start_quiet (v);
  g_assert_cmpuint (volume_in_sync (v), ==, LEGS);
  g_assert_true (dm_log_is_unproven (v->log, 0, SECTORS));
  g_assert_cmpuint (dm_log_count_dirty (v->log), ==, SECTORS / CHUNK);
  g_assert_cmpint (volume_read (v, 0), ==, 1);
}

static void
change_all_legs (struct volume *v)
{
  volume_fill (v, 1);
  for (unsigned int i = 0; i < LEGS; i++)
    change_leg (v, i, 2);
}

/* The read that finds an undecided block gets what all later ones get. */
static void
test_l4_first_read (struct volume *v, unsigned int unused)
{
  change_all_legs (v);
  volume_start_quiet (v);
  leg_set_offline (v, 0, true);         /* it answers, but others are preferred */
  for (unsigned int i = 0; i < LEGS; i++)
    leg_set (v, i, 2 + i, 0, SECTORS);
  for (sector_t sector = 0; sector < SECTORS; sector += CHUNK) {
    const int first = volume_read (v, sector);

    g_assert_cmpint (first, >=, 2);
    g_assert_cmpint (volume_read (v, sector), ==, first);
  }
}

/* Once all is compared, a crash is an ordinary one, also before any chunk is clean. */
static void
test_l4_ends (struct volume *v, unsigned int unused)
{
  change_all_legs (v);
  volume_start (v);
  volume_await_in_sync (v);
  volume_crash (v, 1);
  volume_load (v);
  g_assert_true (log_is_dirty (v, 1));
  g_assert_false (dm_log_is_unproven (v->log, 0, SECTORS));
}

/* After a crash the time of a leg may be any in the lease, since the server may have written until
 * then; but no other.
 */
static void
test_r16_crash (struct volume *v, unsigned int when)
{
  struct dm_log_leg info;
  unsigned int i;
  uint64_t now;

  volume_start_quiet (v);
  g_assert_true (volume_write (v, 1, 0, 1));
  now = clock_date ();
  volume_crash (v, 1);
  volume_load (v);
  dm_log_get_leg (v->log, 2, &info);
  g_assert_cmpuint (info.until, >=, now);
  g_assert_cmpuint (info.until, <, now + 600 * NSEC_PER_SEC);
  g_assert_cmpuint (info.stamp.mtime, <=, now);
  switch (when) {
  case 0:
    for (i = 0; i < LEGS; i++)
      mock_touch (v->legs[i], now + i * NSEC_PER_SEC);
    volume_start_quiet (v);
    g_assert_cmpuint (volume_in_sync (v), ==, LEGS);
    break;
  case 1:
    change_leg (v, 2, info.until + 1 - mtime_of (v, 2));
    assert_lost (v, 2);
    break;
  case 2:
    change_leg (v, 2, info.stamp.mtime - 1 - mtime_of (v, 2));
    assert_lost (v, 2);
    break;
  }
}

/* A crash, after which a leg is as it was when the mirror was quiet last, times and all,
 * or as it was some time before the others: it may be an old copy, so it is no source.
 * Before the last cleaning of any chunk: it lacks everything.
 */
enum behind { AS_WHEN_QUIET, SOME_TIME, BEFORE_CLEANING };

/* After a crash leg 0 has the time of when the mirror was last quiet, or is some time older than
 * the others: it may be an old copy, so it is no source.  If it is older than the last time at
 * which chunks became clean, all of it is copied.
 */
static void
test_s4_behind (struct volume *v, unsigned int behind)
{
  struct dm_log_leg info;
  unsigned int i;
  uint64_t mtime;

  volume_start_quiet (v);
  g_assert_true (volume_write (v, 1, 0, SECTORS));
  mtime = mtime_of (v, 1) - 200 * NSEC_PER_SEC;
  for (i = 0; i < LEGS; i++)
    mock_touch (v->legs[i], mtime);
  volume_stop (v);
  volume_start_quiet (v);
  g_assert_true (volume_write (v, 2, 3 * CHUNK, 1));
  g_assert_true (volume_flush (v));
  volume_crash (v, 1);
  volume_load (v);
  dm_log_get_leg (v->log, 0, &info);
  leg_set (v, 0, 1, 3 * CHUNK, 1);
  mock_touch (v->legs[0], behind == AS_WHEN_QUIET ? info.stamp.mtime :
              behind == SOME_TIME ? mtime + 100 * NSEC_PER_SEC :
              info.stamp.mtime - 1);
  volume_start (v);
  g_assert_cmpint (volume_read (v, 3 * CHUNK), ==, 2);
  volume_await_in_sync (v);
  g_assert_cmpint (volume_read (v, 3 * CHUNK), ==, 2);
  volume_assert_alike (v, ALL_LEGS);
  log_lines_await_count ("*leg0*is out of sync*", 1);
  log_lines_await_count (behind == BEFORE_CLEANING ? "*leg0*changed while*" :
                         "*leg0*may be an old copy*", 1);
}

/* After a crash leg 0 has the time of its stamp, and the others have no times.  It stays in sync
 * unless it LACKS a write, which is at the end of the last dirty chunk.
 */
static void
test_s4_unwritten (struct volume *v, unsigned int lacks)
{
  const sector_t last = 6 * CHUNK - 1;
  struct dm_log_leg info;

  for (unsigned int i = 1; i < LEGS; i++)
    mock_hide_times (v->legs[i]);
  volume_start_quiet (v);
  g_assert_true (volume_write (v, 1, 0, SECTORS));
  volume_stop (v);
  volume_start_quiet (v);
  g_assert_true (volume_write (v, 2, CHUNK, 1));
  g_assert_true (volume_write (v, 2, last, 1));
  g_assert_true (volume_flush (v));
  volume_crash (v, 1);
  volume_load (v);
  dm_log_get_leg (v->log, 0, &info);
  if (lacks)
    leg_set (v, 0, 1, last, 1);
  mock_touch (v->legs[0], info.stamp.mtime);
  log_lines_clear ();
  volume_start (v);
  g_assert_cmpint (volume_read (v, last), ==, 2);
  volume_await_in_sync (v);
  volume_assert_alike (v, ALL_LEGS);
  log_lines_await_count ("*leg0*may be an old copy*", lacks);
}

static struct volume *touched_volume;

static int
stamp_and_touch (struct block_device *bdev)
{
  checkpoint_stamp (touched_volume->mirror);
  mock_touch (bdev, clock_date () + 1);
  return 0;
}

/* A checkpoint comes after one leg was touched and before the next is.  After a crash, the first
 * does not look like an old copy.
 */
static void
test_s4_stamp_during_touch (struct volume *v, unsigned int unused)
{
  unsigned long absent;

  volume_start_quiet (v);
  touched_volume = v;
  ((struct bdev_ops *) v->legs[1]->ops)->touch = stamp_and_touch;
  g_assert_cmpint (dm_log_begin (v->log, 0, 1, &absent), ==, 0);
  leg_io_touch (v->mirror, ALL_LEGS, "");
  dm_log_end (v->log, 0, 1);
  g_assert_cmpint (dm_log_sync (v->log), ==, 0);
  volume_crash (v, 1);
  log_lines_clear ();
  volume_start (v);
  volume_await_in_sync (v);
  g_assert_cmpuint (log_lines_count ("*is out of sync*"), ==, 0);
}

/* Stamps are taken whenever chunks become clean, also while others stay dirty. */
static void
test_s4_stamps (struct volume *v, unsigned int unused)
{
  struct dm_log_leg info;
  uint64_t mtime;
  int byte = 2;

  volume_start (v);
  g_assert_true (volume_write (v, 1, 0, 1));
  mtime = mtime_of (v, 0);
  do {
    g_assert_true (volume_write (v, byte++ % 100, 5 * CHUNK, 1));
    g_usleep (20000);
    dm_log_get_leg (v->log, 0, &info);
  } while (info.stamp.mtime <= mtime && byte < 3000);
  g_assert_cmpuint (info.stamp.mtime, >, mtime);
  g_assert_true (dm_log_is_dirty (v->log));
}

/* A leg that is out of sync was changed: all of it is copied.  If it was not, only what it has
 * missed.
 */
static void
test_r16_stale (struct volume *v, unsigned int changed)
{
  struct dm_log_leg info;

  make_stale (v, 1, 0);
  volume_load (v);
  dm_log_get_leg (v->log, 1, &info);
  if (changed) {
    change_leg (v, 1, info.until + 1 - mtime_of (v, 1));
    assert_lost (v, 1);
    return;
  }
  volume_start_quiet (v);
  assert_dropped (v, 1);
  g_assert_cmpuint (leg_out_of_sync (v, 1), ==, CHUNK * SECTOR);
  assert_recovers (v, 2, 0);
}

static const struct volume_test tests[] = {
  { "r5-stale-leg/named-first", test_r5_stale, 0, &volume_plain },
  { "r5-stale-leg/second", test_r5_stale, 1, &volume_plain },
  { "r5-stale-leg/backwards", test_r5_stale, 2, &volume_plain },
  { "r5-stale-leg-alone", test_r5_stale_alone, 0, &volume_plain },
  { "degraded/not-given", test_degraded, false, &volume_plain },
  { "degraded/closed", test_degraded, true, &volume_plain },
  { "degraded/dirty", test_degraded_dirty, 0, &volume_plain },
  { "r9-source-gone", test_r9_source_gone, 0, &volume_plain },
  { "two-stale-legs", test_two_stale, 0, &volume_plain },
  { "r12-sizes", test_r12_sizes, 0, &volume_plain },
  { "r12-stranger", test_r12_stranger, 0, &volume_plain },
  { "r12-twice", test_r12_twice, 0, &volume_plain },
  { "r12-read-only", test_r12_read_only, 0, &volume_plain },
  { "r12-block-size", test_r12_block_size, 0, &volume_plain },
  { "s4-old-disk/0", test_s4_old_disk, 0, &volume_plain },
  { "s4-old-disk/1", test_s4_old_disk, 1, &volume_plain },
  { "s4-old-disk/dirty", test_s4_old_disk_dirty, 0, &volume_plain },
  { "r12-torn-map/1", test_r12_torn_map, 1, &volume_plain },
  { "r12-torn-map/2", test_r12_torn_map, 2, &volume_plain },
  { "r12-torn-map/all", test_r12_torn_map, LEGS, &volume_plain },
  { "r12-torn-leg-map/1", test_r12_torn_leg, 1, &volume_plain },
  { "r12-torn-leg-map/2", test_r12_torn_leg, 2, &volume_plain },
  { "r12-torn-leg-map/all", test_r12_torn_leg, LEGS, &volume_plain },
  { "r12-torn-superblock/0", test_r12_torn_super, 0, &volume_plain },
  { "r12-torn-superblock/1", test_r12_torn_super, 1, &volume_plain },
  { "r11-no-copy", test_r11_no_copy, 0, &volume_plain },
  { "r11-old-copy", test_r11_old_copy, 0, &volume_plain },
  { "r11-copy-missing", test_r11_vouched, 0, &volume_stamped },
  { "s2-took-over/away", test_s2_took_over, false, &volume_stamped },
  { "s2-took-over/there", test_s2_took_over, true, &volume_stamped },
  { "s2-source-unknown", test_s2_source_unknown, 0, &volume_stamped },
  { "s2-distrusted/unchanged", test_s2_distrusted, false, &volume_stamped },
  { "s2-distrusted/changed", test_s2_distrusted, true, &volume_stamped },
  { "r16-unchanged", test_r16_unchanged, 0, &volume_stamped },
  { "r16-changed/0", test_r16_changed, 0, &volume_stamped },
  { "r16-changed/1", test_r16_changed, 1, &volume_stamped },
  { "r16-changed/idle", test_r16_idle, 0, &volume_stamped },
  { "r16-changed/all", test_r16_all_changed, 0, &volume_stamped },
  { "l4-first-read", test_l4_first_read, 0, &volume_stamped },
  { "l4-ends", test_l4_ends, 0, &volume_stamped },
  { "s4-behind/as-when-quiet", test_s4_behind, AS_WHEN_QUIET,
    &volume_stamped },
  { "s4-behind/some-time", test_s4_behind, SOME_TIME, &volume_stamped },
  { "s4-behind/before-cleaning", test_s4_behind, BEFORE_CLEANING,
    &volume_stamped },
  { "s4-unwritten/level", test_s4_unwritten, false, &volume_stamped },
  { "s4-unwritten/lacks-a-write", test_s4_unwritten, true, &volume_stamped },
  { "s4-stamp-during-touch", test_s4_stamp_during_touch, 0, &volume_stamped },
  { "s4-stamps", test_s4_stamps, 0, &volume_stamped },
  { "r16-crash/in-time", test_r16_crash, 0, &volume_stamped },
  { "r16-crash/later", test_r16_crash, 1, &volume_stamped },
  { "r16-crash/earlier", test_r16_crash, 2, &volume_stamped },
  { "r16-stale-leg/unchanged", test_r16_stale, false, &volume_stamped },
  { "r16-stale-leg/changed", test_r16_stale, true, &volume_stamped },
};

int
main (int argc, char *argv[])
{
  test_init (&argc, &argv);
  VOLUME_ADD_TESTS ("/mirror-start/", tests);
  return g_test_run ();
}
