/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* A mirror with checksums (I1 to I5), and scrub with repair.  The mirror runs without its threads: the tests do what
 * these would.  Leg 0 is read first.
 */

#include <config.h>

#include "dm-mirror/monitor/monitor-private.h"
#include "dm-mirror/jobs.h"
#include "dm-mirror/repair/scrub.h"
#include "dm-sum/sum-format.h"
#include "volume.h"

#define BLOCK DM_SUM_SECTORS
#define COVERED (SUM_PER_PAGE * BLOCK)     /* sectors for which a page has checksums */
#define WRONG 0x66

/* What the job does. */
static void
fill_in (struct volume *v)
{
  while (fill_job (v->mirror) == JOB_NOW)
    ;
}

static void
clean (struct volume *v)
{
  checkpoint_clean (v->mirror, true);
  checkpoint_clean (v->mirror, true);
}

/* A mirror of so many legs that runs, has 1 everywhere, all checksums, and nothing dirty. */
static void
begin_with (struct volume *v, unsigned int num_legs, sector_t sectors, const struct mock_options *options)
{
  volume_again (v, num_legs, sectors, CHUNK, BIT (num_legs) - 1, options);
  volume_fill (v, 1);
  volume_with_sums (v, 1);
  volume_start_quiet (v);
  fill_in (v);
  volume_stop (v);
  volume_start_quiet (v);
}

static void
begin (struct volume *v)
{
  begin_with (v, 2, SECTORS, &volume_thin);
}

static void
restart (struct volume *v)
{
  volume_stop (v);
  volume_start_quiet (v);
}

/* Leg 0 is wrong in this sector.  That has to be found: BYTE is read, and is on the leg again. */
static void
assert_proved (struct volume *v, sector_t sector, int byte)
{
  leg_set (v, 0, WRONG, sector, 1);
  g_assert_cmpint (volume_read (v, sector), ==, byte);
  g_assert_cmpint (leg_byte (v, 0, sector), ==, byte);
}

static void
assert_no_alarm (void)
{
  g_assert_cmpuint (log_lines_count ("*not have their checksums*"), ==, 0);
}

static unsigned int
count_sum_copies (struct volume *v)
{
  struct dm_sum_status status;

  dm_sum_get_status (v->options.sums, &status);
  return status.copies;
}

/*----------------------------------------------------------------------
 * Reading and writing
 */

static void
test_format (struct volume *v, unsigned int unused)
{
  unsigned char block[DM_SUM_BYTES] = { 0 };

  g_assert_cmpuint (dm_sum_of (block, BLOCK), ==, dm_sum_of (NULL, 0));
  block[0] = 1;
  g_assert_cmpuint (dm_sum_of (block, BLOCK), !=, dm_sum_of (NULL, 0));
  block[SECTOR] = 1;            /* behind the end of a short block */
  g_assert_cmpuint (dm_sum_of (block, 1), !=, dm_sum_of (block, BLOCK));
}

/* The sector that is read is right, but another of its block is not. */
static void
test_read (struct volume *v, unsigned int unused)
{
  begin (v);
  assert_proved (v, CHUNK, 1);
  leg_set (v, 0, WRONG, 7, 1);
  g_assert_cmpint (volume_read (v, 0), ==, 1);
  volume_assert_alike (v, 3);
  g_assert_cmpuint (log_lines_count ("region 0 (leg0): 4096 bytes at offset 0 did not have their checksums*"), ==, 1);
  g_assert_cmpuint (volume_in_sync (v), ==, 2);
}

static void
test_lost (struct volume *v, unsigned int unused)
{
  begin (v);
  leg_set (v, 0, WRONG, BLOCK, 1);
  leg_set (v, 1, WRONG, BLOCK + 1, 1);
  g_assert_cmpint (volume_read (v, BLOCK + 5), ==, -1);
  g_assert_cmpint (volume_read (v, BLOCK - 1), ==, 1);
  g_assert_cmpint (volume_read (v, 2 * BLOCK), ==, 1);
  g_assert_cmpuint (log_lines_count ("*4096 bytes at offset 4096 do not have their checksums*--repair-from*"), ==, 1);
  g_assert_false (volume_write (v, 2, BLOCK, 2)); /* the rest would seem right */
  g_assert_cmpint (leg_byte (v, 1, BLOCK), ==, 1);
  g_assert_true (volume_write (v, 2, BLOCK, BLOCK));
  assert_proved (v, BLOCK, 2);
}

/* The write is held on leg 1 when leg 0 has it and the checksum is still the old one. */
static void
test_read_meets_write (struct volume *v, unsigned int unused)
{
  struct client reader = { .v = v, .what = CLIENT_READ, .sector = 0, .count = BLOCK };
  struct client writer = { .v = v, .what = CLIENT_WRITE, .byte = 2, .sector = 0, .count = BLOCK };

  begin (v);
  mock_fault (v->legs[0], &(struct mock_fault) { .ops = MOCK_READ, .times = 1, .gate = &v->log_gate });
  client_start (&reader);
  mock_gate_await (&v->log_gate, 1);
  volume_hold (v->legs[1], MOCK_WRITE, &v->gate);
  client_start (&writer);
  mock_gate_await (&v->gate, 1);
  AWAIT (leg_byte (v, 0, 0) == 2);
  mock_gate_open (&v->log_gate);
  g_assert_false (client_ends_soon (&reader));
  mock_gate_open (&v->gate);
  g_assert_true (client_finish (&writer));
  g_assert_true (client_finish (&reader));
  g_assert_cmpint (reader.byte, ==, 2);
  assert_no_alarm ();
}

/* The rest of the block is wrong on the leg that it is read from. */
static void
test_merge (struct volume *v, unsigned int unused)
{
  begin_with (v, 2, SECTORS - 3, &volume_thin);
  leg_set (v, 0, WRONG, 0, 1);
  leg_set (v, 0, WRONG, 3 * BLOCK - 1, 1);
  g_assert_true (volume_write (v, 2, 3, 2 * BLOCK));
  g_assert_true (volume_write (v, 3, SECTORS - 4, 1)); /* in the last block, which is short */
  restart (v);
  assert_proved (v, 0, 1);
  assert_proved (v, 3, 2);
  assert_proved (v, 3 * BLOCK - 1, 1);
  assert_proved (v, SECTORS - 4, 3);
  volume_assert_alike (v, 3);
}

static void
test_zero (struct volume *v, unsigned int op)
{
  begin (v);
  g_assert_true (dm_mirror_write (v->mirror, op, 0, NULL, 3, CHUNK, v->results));
  restart (v);
  assert_proved (v, 2, 1);
  assert_proved (v, 3, 0);
  assert_proved (v, CHUNK / 2, 0);
  assert_proved (v, CHUNK + 3, 1);
}

static void
test_discard_does_nothing (struct volume *v, unsigned int unused)
{
  begin_with (v, 2, SECTORS, &volume_plain);
  g_assert_true (dm_mirror_write (v->mirror, DM_IO_DISCARD, 0, NULL, 0, CHUNK, v->results));
  assert_proved (v, 0, 1);
}

/* Leg 0 has a hole where it has lost a write. */
static void
test_extents (struct volume *v, unsigned int unused)
{
  struct bdev_extent extent;
  struct io_region hole;

  begin (v);
  g_assert_true (dm_mirror_write (v->mirror, DM_IO_DISCARD, 0, NULL, 0, 2 * BLOCK, v->results));
  hole = (struct io_region) { v->legs[0], LEG_START (0) + 2 * BLOCK, BLOCK };
  g_assert_cmpint (dm_io (&(struct dm_io_request) { .op = DM_IO_DISCARD }, 1, &hole, NULL), ==, 0);
  g_assert_cmpint (dm_mirror_extents (v->mirror, 0, CHUNK, &extent, 1), ==, 1);
  g_assert_true (extent.zero);
  g_assert_cmpuint (extent.length, ==, 2 * DM_SUM_BYTES);
  g_assert_cmpint (dm_mirror_extents (v->mirror, 2 * BLOCK, CHUNK, &extent, 1), ==, 1);
  g_assert_false (extent.zero);
}

static void
test_bad_sectors (struct volume *v, unsigned int unused)
{
  begin (v);
  volume_spoil_sector (v, 0, 1);
  volume_spoil_sector (v, 1, 5);
  g_assert_cmpint (volume_read (v, 1), ==, 1);
  g_assert_cmpint (volume_read (v, 5), ==, 1);
  g_assert_cmpuint (volume_in_sync (v), ==, 2);
}

/* Each leg has a bad sector, so the read is split inside a block; in which leg 1, from which that half comes, is
 * wrong.
 */
static void
test_split_read (struct volume *v, unsigned int unused)
{
  unsigned char data[3 * DM_SUM_BYTES];

  begin (v);
  volume_spoil_sector (v, 0, 2);
  volume_spoil_sector (v, 1, 20);
  leg_set (v, 1, WRONG, 9, 1);
  g_assert_true (dm_mirror_read (v->mirror, data, 0, 3 * BLOCK, v->results));
  g_assert_cmpint (data[9 * SECTOR], ==, 1);
  g_assert_cmpint (leg_byte (v, 0, 9), ==, 1);
}

/* The write has changed nothing, or a part of the block, on the only leg. */
static void
test_failed_write (struct volume *v, unsigned int unused)
{
  begin_with (v, 1, SECTORS, &volume_thin);
  volume_fail (v, 0, MOCK_WRITE, ENOSPC, 4, 1);
  g_assert_false (volume_write (v, 2, 0, BLOCK));
  volume_heal (v);
  restart (v);
  g_assert_cmpint (volume_read (v, 0), ==, 2);
  g_assert_cmpint (volume_read (v, 4), ==, 1);
  assert_no_alarm ();
}

/* F1: the only leg loses a write, and its flush says so. */
static void
test_loss (struct volume *v, unsigned int unused)
{
  begin_with (v, 1, SECTORS, &volume_thin);
  g_assert_true (volume_write (v, 2, 0, BLOCK));
  leg_set (v, 0, 1, 0, BLOCK);
  volume_fail_once (v, 1, MOCK_FLUSH, EIO);
  g_assert_cmpint (volume_read (v, 0), ==, 1);
  g_assert_false (volume_flush (v));
  assert_no_alarm ();
}

/* E4: that excuses no other block of the chunk. */
static void
test_loss_beside (struct volume *v, unsigned int unused)
{
  begin_with (v, 1, SECTORS, &volume_thin);
  g_assert_true (volume_write (v, 2, 0, BLOCK));
  leg_set (v, 0, WRONG, BLOCK, 1);
  volume_fail_once (v, 1, MOCK_FLUSH, EIO);
  g_assert_false (volume_flush (v));
  g_assert_cmpint (volume_read (v, BLOCK), ==, -1);
}

/* Nor does the loss of a write of the last server excuse those of this one. */
static void
test_loss_earlier (struct volume *v, unsigned int unused)
{
  begin (v);
  mock_set_cache_id (v->legs[0], 1);
  restart (v);
  g_assert_true (volume_write (v, 2, 0, BLOCK) && volume_flush (v));
  volume_crash (v, 1);
  mock_set_cache_id (v->legs[0], 1);
  leg_set (v, 0, WRONG, 0, 1);
  volume_start_quiet (v);
  g_assert_true (volume_write (v, 3, BLOCK, BLOCK));
  g_assert_cmpint (volume_read (v, 0), ==, 2);
  g_assert_cmpuint (log_lines_count ("*was overruled after the crash*"), ==, 1);
  leg_set (v, 0, 1, BLOCK, BLOCK);
  leg_set (v, 1, 1, BLOCK, BLOCK);
  g_assert_cmpint (volume_read (v, BLOCK), ==, -1);
}

/* E3: in a clean chunk, data that replaces a checksum from before a crash is reported. */
static void
test_taken_as_it_is (struct volume *v, unsigned int unused)
{
  begin (v);
  dm_sum_distrust (v->options.sums, 1, 1, DM_SUM_EARLIER);
  leg_set (v, 0, WRONG, BLOCK, 1);
  leg_set (v, 1, WRONG, BLOCK, 1);
  g_assert_cmpint (volume_read (v, BLOCK), ==, WRONG);
  g_assert_cmpuint (log_lines_count ("*4096 bytes at offset 4096 do not match*taken as they are*"), ==, 1);
}

/*----------------------------------------------------------------------
 * Crashes and copying
 */

/* The power goes after each step of writing and cleaning, with a cache of one page. */
static void
test_power_cuts (struct volume *v, unsigned int unused)
{
  unsigned int n;
  bool cut = true;

  for (n = 0; cut; n++) {
    begin_with (v, 2, COVERED + CHUNK, &volume_thin);
    mock_power_off_after (n);
    volume_write (v, 2, 0, BLOCK);
    volume_write (v, 2, COVERED, BLOCK);
    clean (v);
    cut = mock_power_is_off ();
    volume_crash (v, n);
    log_lines_clear ();
    volume_start_quiet (v);
    g_assert_cmpuint (count_sum_copies (v), ==, 2);
    assert_proved (v, CHUNK, 1); /* clean all the time, in a page that was written */
    log_lines_clear ();
    g_assert_cmpint (volume_read (v, 0), >, 0);
    g_assert_cmpint (volume_read (v, COVERED), >, 0);
    assert_no_alarm ();
    assert_proved (v, 0, volume_read (v, 0));
    assert_proved (v, COVERED, volume_read (v, COVERED));
  }
  g_assert_cmpuint (n, >, 15);
}

/* In a chunk that is dirty at a crash, a block that nobody has written is wrong on the leg that would be the source. */
static void
test_reconcile (struct volume *v, unsigned int num_legs)
{
  begin_with (v, num_legs, SECTORS, &volume_thin);
  g_assert_true (volume_write_fua (v, 2, 0, BLOCK));
  volume_crash (v, 1);
  leg_set (v, 0, WRONG, CHUNK / 2, 1);
  if (num_legs > 2)             /* it has also lost the write: the old checksum is not the last word */
    leg_set (v, 0, 1, 0, BLOCK);
  volume_start_quiet (v);
  g_assert_cmpint (volume_read (v, CHUNK / 2), ==, 1);
  g_assert_cmpint (volume_read (v, 0), ==, 2);
  volume_assert_alike (v, BIT (num_legs) - 1);
}

/* I4.  A block that is lost does not keep the new leg from being in sync, and stays lost. */
static void
test_recovery (struct volume *v, unsigned int unused)
{
  begin (v);
  leg_set (v, 0, WRONG, CHUNK, 1);
  leg_set (v, 0, WRONG, 2 * CHUNK, 1);
  leg_set (v, 1, WRONG, 2 * CHUNK, 1);
  g_assert_cmpint (dm_mirror_start (v->mirror), ==, 0);
  volume_add_leg (v, volume_add_device (v, &volume_thin));
  volume_await_in_sync (v);
  g_assert_cmpint (leg_byte (v, 2, CHUNK), ==, 1);
  g_assert_cmpint (leg_byte (v, 0, CHUNK), ==, 1);
  g_assert_cmpint (volume_read (v, 2 * CHUNK), ==, -1);
}

/* The only leg in sync is wrong where the one that is recovered is right, though the log says that it lacks
 * everything.
 */
static void
test_rescue (struct volume *v, unsigned int unused)
{
  begin (v);
  g_assert_cmpint (dm_mirror_fail (v->mirror, 1), ==, 0);
  g_assert_true (volume_write (v, 2, 0, BLOCK));
  leg_set (v, 0, WRONG, BLOCK, 1);
  g_assert_cmpint (dm_mirror_start (v->mirror), ==, 0);
  volume_add_leg (v, 1);
  volume_await_in_sync (v);
  volume_assert_alike (v, 3);
  g_assert_cmpint (leg_byte (v, 0, BLOCK), ==, 1);
}

/* After a crash, a leg whose file is as old as its stamp is no source if another was written. */
static void
test_crash_after_repair (struct volume *v, unsigned int unused)
{
  begin_with (v, 2, SECTORS, &volume_stamped);
  assert_proved (v, 0, 1);
  volume_crash (v, 1);
  volume_start_quiet (v);
  g_assert_cmpuint (volume_in_sync (v), ==, 2);
}

/*----------------------------------------------------------------------
 * The copies of the checksums
 */

/* Copy 0, which is read first, has lost a write of a page, or is an old one as a whole, or is damaged. */
static void
test_copy_is_old (struct volume *v, unsigned int how)
{
  const size_t page = (1 + sum_page_at (0)) * SUM_PAGE;
  unsigned char old[2 * SUM_PAGE];

  begin (v);
  memcpy (old, mock_data (v->sum_copies[0]), SUM_PAGE);
  memcpy (old + SUM_PAGE, mock_data (v->sum_copies[0]) + page, SUM_PAGE);
  g_assert_true (volume_write (v, 2, 0, BLOCK));
  volume_stop (v);
  if (how == 2)
    old[SUM_PAGE + 9] ^= 1;
  if (how == 1)
    mock_set (v->sum_copies[0], 0, old, SUM_PAGE);
  mock_set (v->sum_copies[0], page, old + SUM_PAGE, SUM_PAGE);
  volume_start_quiet (v);
  g_assert_cmpuint (count_sum_copies (v), ==, how == 1 ? 1 : 2);
  assert_proved (v, 0, 2);
  fill_in (v);
  volume_stop (v);
  g_assert_cmpmem (mock_data (v->sum_copies[0]) + page, SUM_PAGE, mock_data (v->sum_copies[1]) + page, SUM_PAGE);
}

static void
test_copies_fail (struct volume *v, unsigned int copies)
{
  unsigned int i;

  begin (v);
  for (i = 0; i < copies; i++)
    mock_fault (v->sum_copies[i], &(struct mock_fault) { .ops = MOCK_FLUSH, .error = ENOSPC });
  g_assert_true (volume_write (v, 2, 0, BLOCK));
  clean (v);
  g_assert_true (dm_log_is_dirty (v->log) == (copies == 2));
  g_assert_true (volume_flush (v) == (copies == 1));
  g_assert_true (volume_write (v, 3, BLOCK, BLOCK) == (copies == 1));
  assert_proved (v, CHUNK, 1);  /* E5 */
  g_assert_cmpuint (log_lines_count ("the checksums beside log copy*No space*"), ==, copies);
  g_assert_cmpuint (log_lines_count ("*writes fail until they can be written*"), ==, copies == 2);
  log_lines_clear ();
  volume_crash (v, 1);
  for (i = 0; i < copies; i++)
    mock_clear_faults (v->sum_copies[i]);
  volume_start_quiet (v);
  g_assert_cmpint (volume_read (v, 0), ==, 2);
  assert_no_alarm ();
  fill_in (v);
  g_assert_cmpuint (count_sum_copies (v), ==, 2);
  assert_proved (v, 0, 2);
}

/* The only copy that is up to date cannot be written at a start.  The other has been filled by the
 * end of the start, so that no status says that writes are refused.
 */
static void
test_start_hands_over (struct volume *v, unsigned int unused)
{
  const unsigned char no_header[SUM_PAGE] = { 0 };

  begin (v);
  volume_stop (v);
  mock_set (v->sum_copies[1], 0, no_header, SUM_PAGE);
  mock_set (v->sum_copies[1], (1 + SUM_DUPLICATE_AT) * SUM_PAGE, no_header, SUM_PAGE);
  mock_fault (v->sum_copies[0], &(struct mock_fault) { .ops = MOCK_WRITE, .error = EROFS });
  volume_start_quiet (v);
  g_assert_cmpuint (count_sum_copies (v), ==, 1);
  assert_proved (v, 0, 1);
  g_assert_true (volume_write (v, 2, 0, BLOCK));
  g_assert_true (volume_flush (v));
  log_lines_clear ();
}

/* No copy can be read for a moment, and a part of a block is written meanwhile. */
static void
test_copies_unread (struct volume *v, unsigned int unused)
{
  begin (v);
  mock_fault (v->sum_copies[0], &(struct mock_fault) { .ops = MOCK_READ, .error = EIO, .times = 1 });
  mock_fault (v->sum_copies[1], &(struct mock_fault) { .ops = MOCK_READ, .error = EIO, .times = 1 });
  g_assert_true (volume_write (v, 2, 0, 1));
  restart (v);
  g_assert_cmpint (volume_read (v, 0), ==, 2);
  assert_no_alarm ();
}

/* A reader waits for a copy that hangs.  When that is not used any more, others do not wait for the same page. */
static void
test_copy_hangs (struct volume *v, unsigned int unused)
{
  struct client reader = { .v = v, .what = CLIENT_READ, .sector = 0, .count = 1 };

  begin_with (v, 2, 2 * COVERED, &volume_thin);
  v->sum_cache = DM_SUM_CACHE;
  restart (v);
  volume_hold (v->sum_copies[1], MOCK_READ, &v->gate);
  client_start (&reader);
  mock_gate_await (&v->gate, 1);
  g_assert_cmpint (dm_log_remove_copy (v->log, v->copies[1], NULL, NULL), ==, 0);
  g_assert_false (dm_sum_close_unused (v->options.sums));
  assert_proved (v, BLOCK, 1);
  mock_gate_open (&v->gate);
  g_assert_true (client_finish (&reader));
  g_assert_true (dm_sum_close_unused (v->options.sums));
}

/* Legs and log are restored from a backup, and the checksums are not.  A page has been written since, to make room. */
static void
test_restored (struct volume *v, unsigned int unused)
{
  size_t size, i;
  g_autofree unsigned char *backup = NULL;

  begin_with (v, 2, COVERED + CHUNK, &volume_thin);
  volume_stop (v);
  size = dm_bdev_sectors (v->copies[0]) * SECTOR;
  backup = g_malloc (v->num_copies * size);
  for (i = 0; i < v->num_copies; i++)
    memcpy (backup + i * size, mock_data (v->copies[i]), size);
  volume_start_quiet (v);
  g_assert_true (volume_write (v, 2, 0, BLOCK));
  g_assert_cmpint (volume_read (v, COVERED), ==, 1);
  mock_power_off ();
  volume_stop (v);
  mock_power_on ();
  for (i = 0; i < v->num_copies; i++) {
    mock_set (v->copies[i], 0, backup + i * size, size);
    leg_set (v, i, 1, 0, BLOCK);
  }
  volume_start_quiet (v);
  g_assert_cmpint (volume_read (v, 0), ==, 1);
}

/* A server that had only copy 0 of the log has written; the next has only copy 1, and the user's word. */
static void
test_other_history (struct volume *v, unsigned int unused)
{
  begin (v);
  volume_stop (v);
  v->options.degraded = true;
  v->copies_given = BIT (0);
  volume_start_quiet (v);
  g_assert_true (volume_write (v, 2, 0, BLOCK));
  volume_stop (v);
  v->copies_given = BIT (1);
  volume_start_quiet (v);
  g_assert_cmpint (volume_read (v, 0), ==, 2);
  assert_no_alarm ();
}

static void
test_off_and_on (struct volume *v, unsigned int unused)
{
  begin (v);
  g_assert_cmpint (dm_sum_turn (v->options.sums, false), ==, 0);
  g_assert_true (volume_write (v, 2, 0, BLOCK));
  restart (v);                  /* with integrity again; the old copies are still there */
  g_assert_cmpint (volume_read (v, 0), ==, 2);
  assert_no_alarm ();
  fill_in (v);
  assert_proved (v, 0, 2);
}

static void
test_thin (struct volume *v, unsigned int unused)
{
  volume_again (v, 2, 4 * COVERED, CHUNK, 3, &volume_thin);
  volume_with_sums (v, 1);
  volume_start_quiet (v);
  fill_in (v);
  g_assert_true (volume_write (v, 2, COVERED, BLOCK));
  g_assert_true (dm_mirror_write (v->mirror, DM_IO_DISCARD, 0, NULL, 2 * COVERED - 8, 2 * COVERED, v->results));
  restart (v);
  /* The header twice; and one page each of the journal, the directory and the table. */
  g_assert_cmpuint (mock_allocated (v->sum_copies[0]), ==, 5 * SUM_PAGE);
  assert_proved (v, 0, 0);
  assert_proved (v, 3 * COVERED, 0);
}

static void
test_grow (struct volume *v, unsigned int unused)
{
  const sector_t sizes[DM_IO_MAX_REGIONS] = { SECTORS + CHUNK, SECTORS + CHUNK };

  begin_with (v, 2, SECTORS - 3, &volume_thin);
  leg_set (v, 0, 7, SECTORS - 3, CHUNK + 3);
  leg_set (v, 1, 7, SECTORS - 3, CHUNK + 3);
  g_assert_cmpint (dm_mirror_grow (v->mirror, SECTORS + CHUNK, sizes), ==, 0);
  g_assert_cmpint (volume_read (v, SECTORS - 1), ==, 7);
  g_assert_cmpint (volume_read (v, SECTORS), ==, 7);
  assert_no_alarm ();
  assert_proved (v, SECTORS - 4, 1);
  assert_proved (v, SECTORS, 7);
}

/* A write, and cleaning after it, write to the copies of the log as often as without checksums. */
static void
test_no_more_commits (struct volume *v, unsigned int unused)
{
  unsigned int without = 0, with;

  for (with = 0; with < 2; with++) {
    begin_with (v, 2, SECTORS, &volume_stamped);
    g_assert_cmpint (dm_sum_turn (v->options.sums, with), ==, 0);
    volume_clear_traces (v);
    g_assert_true (volume_write (v, 2, 0, BLOCK));
    clean (v);
    if (with)
      g_assert_cmpuint (volume_count_copies (v, MOCK_WRITE | MOCK_FLUSH), ==, without);
    without = volume_count_copies (v, MOCK_WRITE | MOCK_FLUSH);
  }
}

/*----------------------------------------------------------------------
 * Scrub
 */

static void
keep_last (void *context, const struct dm_mirror_difference *difference)
{
  *(struct dm_mirror_difference *) context = *difference;
}

/* Returns the last difference; its count is 0 if there is none. */
static struct dm_mirror_difference
scrub (struct volume *v, bool repair, int from)
{
  struct dm_mirror_difference last = { 0 };
  const struct dm_mirror_scrub how = { .repair = repair, .from = from, .found = keep_last, .context = &last };
  sector_t at, count;

  for (at = 0; at < v->sectors; at += count)
    g_assert_cmpint (dm_mirror_scrub (v->mirror, &how, at, &count), >=, 0);
  return last;
}

/* The checksum counts more than the majority, and than the user's word. */
static void
test_scrub (struct volume *v, unsigned int unused)
{
  struct dm_mirror_difference d;

  begin_with (v, 3, SECTORS, &volume_thin);
  leg_set (v, 0, WRONG, CHUNK, 1);
  leg_set (v, 1, WRONG, CHUNK, 1);
  d = scrub (v, false, -1);
  g_assert_true (d.sector == CHUNK && d.count == BLOCK && d.wrong == 3 && d.by_sum && !d.repaired);
  g_assert_cmpint (leg_byte (v, 0, CHUNK), ==, WRONG);
  g_assert_true (scrub (v, true, 0).repaired);
  g_assert_cmpint (leg_byte (v, 0, CHUNK), ==, 1);
  g_assert_cmpuint (scrub (v, false, -1).count, ==, 0);
}

static void
test_scrub_lost (struct volume *v, unsigned int unused)
{
  struct dm_mirror_difference d;

  begin (v);
  leg_set (v, 0, WRONG, 0, 1);
  leg_set (v, 1, 5, 0, 1);
  d = scrub (v, true, -1);
  g_assert_true (d.wrong == 3 && d.by_sum && !d.repaired);
  g_assert_true (scrub (v, true, 1).repaired);
  restart (v);
  assert_proved (v, 0, 5);
}

/* Without checksums: the majority; and of two legs, only the user. */
static void
test_scrub_without (struct volume *v, unsigned int num_legs)
{
  volume_again (v, num_legs, SECTORS, CHUNK, BIT (num_legs) - 1, &volume_plain);
  volume_fill (v, 1);
  volume_start_quiet (v);
  leg_set (v, 0, WRONG, CHUNK, 1);
  g_assert_cmpint (scrub (v, true, -1).repaired, ==, num_legs == 3);
  g_assert_cmpint (leg_byte (v, 0, CHUNK), ==, num_legs == 3 ? 1 : WRONG);
  leg_set (v, 1, 5, 0, 1);
  g_assert_true (scrub (v, true, 1).repaired);
  volume_assert_alike (v, BIT (num_legs) - 1);
  g_assert_cmpint (leg_byte (v, 0, 0), ==, 5);
}

/* Nobody knows which leg is right: so no checksum is taken that would say so. */
static void
test_fill_differs (struct volume *v, unsigned int unused)
{
  struct dm_mirror_difference d;

  volume_again (v, 2, SECTORS, CHUNK, 3, &volume_stamped);
  volume_with_sums (v, 1);
  volume_start_quiet (v);
  leg_set (v, 1, 5, 0, 1);
  fill_in (v);
  restart (v);
  d = scrub (v, true, -1);
  g_assert_true (d.count == BLOCK && d.wrong == 0 && !d.repaired);
}

/* Leg 1 loses a write, and the log cannot record that: it is in sync again at the next start.  A weak checksum from
 * leg 0 would say that no write explains the difference.
 */
static void
test_fill_unrecorded_drop (struct volume *v, unsigned int unused)
{
  volume_again (v, 2, SECTORS, CHUNK, 3, &volume_plain);
  volume_fill (v, 1);
  volume_with_sums (v, 1);
  for (unsigned int i = 0; i < 2; i++)
    mock_set_cache_id (v->sum_copies[i], 1);
  volume_start_quiet (v);
  g_assert_cmpint (dm_sum_turn (v->options.sums, false), ==, 0);
  g_assert_true (volume_write (v, 2, BLOCK, BLOCK));
  g_assert_cmpint (dm_sum_turn (v->options.sums, true), ==, 0);
  fill_make_sum_copies (v->mirror);
  for (unsigned int i = 0; i < 2; i++)
    mock_fault (v->copies[i], &(struct mock_fault) { .ops = MOCK_WRITE, .error = EIO });
  leg_set (v, 1, 1, BLOCK, BLOCK);
  volume_fail_once (v, BIT (1), MOCK_FLUSH, EIO);
  g_assert_false (volume_flush (v));
  fill_in (v);
  volume_stop (v);
  volume_heal (v);
  for (unsigned int i = 0; i < 2; i++)
    mock_clear_faults (v->copies[i]);
  volume_start_quiet (v);
  g_assert_cmpuint (volume_in_sync (v), ==, 2);
  g_assert_cmpint (volume_read (v, BLOCK), >=, 0);
  volume_assert_alike (v, 3);
}

/* The legs cannot be read for a while.  Their blocks are not passed over. */
static void
test_fill_waits (struct volume *v, unsigned int unused)
{
  volume_again (v, 2, SECTORS, CHUNK, 3, &volume_stamped);
  volume_fill (v, 1);
  volume_with_sums (v, 1);
  volume_start_quiet (v);
  volume_fail (v, 0, MOCK_READ, ETIMEDOUT, 0, 0);
  volume_fail (v, 1, MOCK_READ, ETIMEDOUT, 0, 0);
  fill_in (v);
  g_assert_cmpuint (dm_sum_filled (v->options.sums), ==, 0);
  volume_heal (v);
  fill_in (v);
  assert_proved (v, 0, 1);
}

/* A loss of writes comes while a scrub passes over holes.  Those of clean chunks keep their checksums. */
static void
test_doubt_among_zeroes (struct volume *v, unsigned int unused)
{
  uint64_t ticket;

  begin (v);
  g_assert_true (volume_write (v, 0, 0, BLOCK));
  clean (v);
  ticket = dm_sum_ticket (v->options.sums);
  dm_sum_doubt (v->options.sums);
  g_assert_false (dm_sum_learn (v->options.sums, ticket, &(struct dm_sum_run) { 0, 1, NULL, DM_SUM_SURE }, false));
  assert_proved (v, 0, 0);
}

static void
fail_reads (struct volume *v, int error)
{
  volume_heal (v);
  volume_fail (v, 0, MOCK_READ, error, 0, 0);
  volume_fail (v, 1, MOCK_READ, error, 0, 0);
}

/* The rest of a block cannot be read when a part is written, nor when its chunk is to become clean.  Only a bad
 * sector lets that write succeed: a passing error costs no checksum (E3).
 */
static void
test_retake (struct volume *v, unsigned int unused)
{
  begin (v);
  fail_reads (v, ETIMEDOUT);
  g_assert_false (volume_write (v, 2, 1, 1));
  fail_reads (v, EIO);
  g_assert_true (volume_write (v, 2, 1, 1));
  fail_reads (v, ETIMEDOUT);
  clean (v);
  g_assert_true (dm_log_is_dirty (v->log));
  volume_heal (v);
  clean (v);
  g_assert_false (dm_log_is_dirty (v->log));
  restart (v);
  assert_proved (v, 1, 2);
}

/* E4: a copy beside a leg that the user has failed would be taken out again at once, and a crash
 * at that moment would leave the checksums of dirty chunks not sure.
 */
static void
test_beside_failed_leg (struct volume *v, unsigned int unused)
{
  volume_with_sums (v, DM_SUM_CACHE);
  volume_start_quiet (v);
  g_assert_cmpint (dm_mirror_fail (v->mirror, 0), ==, 0);
  g_assert_true (volume_write_fua (v, 1, 0, 8));
  volume_stop (v);
  const uint64_t before = mock_changed (v->sum_copies[0]);
  volume_start_quiet (v);
  while (dm_sum_maintain (v->options.sums))
    continue;
  g_assert_cmpuint (mock_changed (v->sum_copies[0]), ==, before);
}

static const struct volume_test tests[] = {
  { "beside-failed-leg", test_beside_failed_leg, 0, &volume_plain },
  { "format", test_format, 0, &volume_plain },
  { "i3-read", test_read, 0, &volume_plain },
  { "i3-lost", test_lost, 0, &volume_plain },
  { "i3-read-meets-write", test_read_meets_write, 0, &volume_plain },
  { "i3-extents", test_extents, 0, &volume_plain },
  { "i3-bad-sectors", test_bad_sectors, 0, &volume_plain },
  { "i4-split-read", test_split_read, 0, &volume_plain },
  { "i5-merge", test_merge, 0, &volume_plain },
  { "zero", test_zero, DM_IO_WRITE_ZEROES, &volume_plain },
  { "discard", test_zero, DM_IO_DISCARD, &volume_plain },
  { "discard-does-nothing", test_discard_does_nothing, 0, &volume_plain },
  { "failed-write", test_failed_write, 0, &volume_plain },
  { "loss", test_loss, 0, &volume_plain },
  { "loss-beside", test_loss_beside, 0, &volume_plain },
  { "loss-earlier", test_loss_earlier, 0, &volume_plain },
  { "taken-as-it-is", test_taken_as_it_is, 0, &volume_plain },
  { "i1-i2-power-cuts", test_power_cuts, 0, &volume_plain },
  { "i2-reconcile/2", test_reconcile, 2, &volume_plain },
  { "i2-reconcile/3", test_reconcile, 3, &volume_plain },
  { "i4-recovery", test_recovery, 0, &volume_plain },
  { "i4-rescue", test_rescue, 0, &volume_plain },
  { "crash-after-repair", test_crash_after_repair, 0, &volume_plain },
  { "copy/lost-write", test_copy_is_old, 0, &volume_plain },
  { "copy/old", test_copy_is_old, 1, &volume_plain },
  { "copy/damaged", test_copy_is_old, 2, &volume_plain },
  { "copy/one-fails", test_copies_fail, 1, &volume_plain },
  { "copy/all-fail", test_copies_fail, 2, &volume_plain },
  { "copy/start-hands-over", test_start_hands_over, 0, &volume_plain },
  { "copy/unread", test_copies_unread, 0, &volume_plain },
  { "copy/hangs", test_copy_hangs, 0, &volume_plain },
  { "restored", test_restored, 0, &volume_plain },
  { "other-history", test_other_history, 0, &volume_plain },
  { "off-and-on", test_off_and_on, 0, &volume_plain },
  { "thin", test_thin, 0, &volume_plain },
  { "grow", test_grow, 0, &volume_plain },
  { "no-more-commits", test_no_more_commits, 0, &volume_plain },
  { "scrub/checksum", test_scrub, 0, &volume_plain },
  { "scrub/lost", test_scrub_lost, 0, &volume_plain },
  { "scrub/without/2", test_scrub_without, 2, &volume_plain },
  { "scrub/without/3", test_scrub_without, 3, &volume_plain },
  { "fill-differs", test_fill_differs, 0, &volume_plain },
  { "fill-unrecorded-drop", test_fill_unrecorded_drop, 0, &volume_plain },
  { "fill-waits", test_fill_waits, 0, &volume_plain },
  { "retake", test_retake, 0, &volume_plain },
  { "doubt-among-zeroes", test_doubt_among_zeroes, 0, &volume_plain },
};

int
main (int argc, char *argv[])
{
  test_init (&argc, &argv);
  VOLUME_ADD_TESTS ("/mirror-sums/", tests);
  return g_test_run ();
}
