/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Copies of the log that are damaged, cannot be read or belong to something else, at a start: they
 * are refused with a clear error (R12), or what they cannot tell counts as dirty and out of sync
 * (S3).
 */

#include <config.h>

#include "log-changes.h"
#include "dm-log/log-duplicates.h"
#include "log-fixture.h"

/*----------------------------------------------------------------------
 * Copies that are no copies of this log
 */

/* A copy has data that is no log.  If it is the only copy it is refused; beside a valid one it is
 * written anew.
 */
static void
test_r12_something_else (void)
{
  struct logs f;

  logs_make (&f, 2);
  fill (mock_data (f.where[0].bdev), 4 * LOG_BLOCK, 1);
  logs_refused (&f, 1, "log copy copy-a: it has no valid superblock and is not "
                "empty; *move this one away*");
  logs_load (&f, 3);
  log_lines_await_one ("log copy copy-a: it has no valid superblock; it will be "
                    "written anew", 1);
  log_lines_clear ();
  g_assert_cmpint (dm_log_start (f.log, 0, 0), ==, 0);
  logs_load (&f, 1);

  /* The same if the data begins far behind an empty beginning. */
  memset (mock_data (f.where[0].bdev), 0, f.where[0].count * SECTOR);
  mock_data (f.where[0].bdev)[1000000 / 2] = 1;
  logs_refused (&f, 1, "log copy copy-a: it has no valid superblock and is not "
                "empty; *");
  logs_close (&f);
}

/* Neither superblock begins with the magic number. */
static void
test_r12_bad_magic (void)
{
  struct logs f;
  unsigned int i;

  logs_make (&f, 1);
  for (i = 0; i < 2; i++)
    copy_block (&f, 0, i)[0] ^= 1;
  copy_block (&f, 0, LEG_BLOCK (LOG_SUPER_DUPLICATE))[0] ^= 1;
  logs_refused (&f, 1, "log copy copy-a: it has no valid superblock and *");
  logs_close (&f);
}

/* A newer version of the format. */
static void
test_r12_unknown_version (void)
{
  struct logs f;
  unsigned int i;

  logs_make (&f, 2);
  for (i = 0; i < 2; i++)
    copy_block (&f, 0, i)[8] = 6;
  logs_refused (&f, 3, "log copy copy-a: it has format version 6, but this "
                "program knows only versions up to 5; use a newer program");
  logs_refused (&f, 1, "*version 6*");
  logs_load (&f, 2);
  logs_close (&f);
}

/* Copies of two mirrors. */
static void
test_r12_other_mirror (void)
{
  struct dm_log *other;
  char *error = NULL;
  struct logs f;

  logs_make (&f, 2);
  other = logs_new (1, &f.copies[1], LEGS, all_in_sync, &error);
  logs_refused (&f, 3, "log copies copy-? and copy-? are of different mirrors, "
                "*-*-4*-*-* and *-*-4*-*-*; leave out or "
                "move away the one that does not belong here");
  dm_log_free (other);
  logs_close (&f);
}

/* Copies of one mirror that disagree about its chunks, and superblocks with impossible values. */
static void
test_r12_other_geometry (void)
{
  g_autoptr (GChecksum) checksum = g_checksum_new (G_CHECKSUM_SHA256);
  struct log_super super;
  struct logs f;

  logs_make (&f, 2);
  super = copy_super (&f, 1);
  super.chunk *= 2;
  log_encode_super (copy_block (&f, 1, 0), &super, checksum);
  logs_refused (&f, 3, "log copies copy-* are of one mirror, but say different "
                "things of the volume: *; leave out or move away the wrong one");

  /* Values that no log can have. */
  memset (copy_block (&f, 1, LEG_BLOCK (LOG_SUPER_DUPLICATE)), 0, LOG_BLOCK);
  super.chunk = 100;
  log_encode_super (copy_block (&f, 1, 0), &super, checksum);
  logs_refused (&f, 2, "*no valid superblock*");
  super.chunk = CHUNK;
  super.legs[1].state = 9;
  log_encode_super (copy_block (&f, 1, 0), &super, checksum);
  logs_refused (&f, 2, "*no valid superblock*");
  logs_close (&f);
}

/* A copy that has shrunk is read, but not used. */
static void
test_r12_too_small (void)
{
  struct logs f;

  logs_make (&f, 2);
  chunk_write (f.log, 1);
  f.copies[0].region.count -= 8;
  logs_load (&f, 3);
  log_lines_await_one ("log copy copy-a: it is not used: it has 1048 sectors, but "
                    "1056 are needed", 1);
  log_lines_clear ();
  g_assert_true (chunk_is_dirty (f.log, 1));
  g_assert_cmpint (dm_log_start (f.log, 0, 0), ==, 0);
  g_assert_cmphex (copy_super (&f, 1).copies, ==, 2);
  g_assert_cmpuint (copy_super (&f, 1).generation, ==, 2);
  g_assert_false (dm_log_restore (f.log));
  logs_refused (&f, 1, "log copy copy-a: it is smaller than it was: *");
  log_lines_clear ();
  f.copies[0].region.count = 16;
  logs_refused (&f, 1, "log copy copy-a: it cannot be read: *");
  logs_close (&f);
}

/*----------------------------------------------------------------------
 * Copies that cannot be read, or are torn
 */

/* R11: a copy that cannot be read counts as missing. */
static void
test_r11_read_fails (void)
{
  struct logs f;

  logs_make (&f, 2);
  chunk_write (f.log, 1);
  copy_fail (&f, 1, MOCK_READ);
  logs_refused (&f, 2, "log copy copy-b: it cannot be read: Input/output "
                "error; name a copy of the log that can");
  logs_load (&f, 3);
  log_lines_await_one ("log copy copy-b: it cannot be read: *", 1);
  log_lines_clear ();
  g_assert_true (chunk_is_dirty (f.log, 1));
  copy_fail (&f, 1, MOCK_WRITE);
  g_assert_cmpint (dm_log_start (f.log, 0, 0), ==, 0);
  log_lines_clear ();
  g_assert_cmpuint (copies_in_use (f.log), ==, 1);
  g_assert_cmpuint (copy_super (&f, 0).generation, ==, 2);
  logs_close (&f);
}

/* S3: a block that cannot be read is taken from another copy.  Without one, all its bits count as
 * set.  The start writes it again.
 */
static void
test_s3_block_cannot_be_read (void)
{
  const struct mock_fault fault = {
    .ops = MOCK_READ, .offset = OUT_OF_SYNC_BLOCK (1) * LOG_BLOCK, .length = 512,
    .error = EIO,
  };
  struct logs f;

  logs_make (&f, 2);
  chunk_write (f.log, 1);
  g_assert_cmpint (commit_drop (f.log, 1 << 1), ==, 0);
  mock_fault (f.where[0].bdev, &fault);
  logs_load (&f, 3);
  g_assert_cmpuint (dm_log_out_of_sync (f.log, 1), ==, 1);
  logs_load (&f, 1);
  g_assert_cmpuint (dm_log_out_of_sync (f.log, 1), ==, CHUNKS);
  g_assert_true (chunk_is_dirty (f.log, 1));
  g_assert_false (chunk_is_dirty (f.log, 2));
  mock_clear_trace (f.where[0].bdev);
  copy_mend (&f, 0);
  g_assert_cmpint (dm_log_start (f.log, 1 << 1, 0), ==, 0);
  logs_load (&f, 1);
  g_assert_cmpuint (dm_log_out_of_sync (f.log, 1), ==, CHUNKS);
  logs_close (&f);
}

/* S3: the same with each block in turn, corrupt.  Without the block that names a leg and its
 * duplicate, a copy is refused.
 */
static void
test_s3_corrupt_blocks (void)
{
  unsigned int block, i;
  struct logs f;

  for (block = DIRTY_BLOCK; block < USED_BLOCKS (LEGS); block++) {
    logs_make (&f, 2);
    chunk_write (f.log, 1);
    g_assert_cmpint (commit_drop (f.log, 1 << 1), ==, 0);
    copy_block (&f, 0, block)[100 + block] ^= 4;
    logs_load (&f, 3);
    g_assert_cmpuint (dm_log_out_of_sync (f.log, 1), ==, 1);
    g_assert_true (chunk_is_dirty (f.log, 1));
    g_assert_false (chunk_is_dirty (f.log, 2));
    if (block == LEG_BLOCK (0) || block == LEG_BLOCK (1) ||
        block == LEG_BLOCK (2)) {
      logs_load (&f, 1);
      copy_block (&f, 0, log_duplicate_at (&f.log->g, block))[100] ^= 4;
      logs_load (&f, 3);
      logs_refused (&f, 1, "log copy copy-a: the block with the name of region "
                    "? is damaged; *");
      g_assert_cmpint (dm_log_start (f.log, 1 << 1, 0), ==, 0);
      logs_load (&f, 1);
      logs_close (&f);
      continue;
    }
    logs_load (&f, 1);
    for (i = 0; i < CHUNKS; i++) {
      g_assert_cmpint (chunk_is_dirty (f.log, i), ==,
                       i == 1 || block == DIRTY_BLOCK);
      g_assert_cmpint (chunk_is_out_of_sync (f.log, 1, i), ==,
                       i == 1 || block == DIRTY_BLOCK ||
                       block == OUT_OF_SYNC_BLOCK (1));
    }
    g_assert_cmpint (dm_log_start (f.log, 1 << 1, 0), ==, 0);
    logs_load (&f, 1);
    g_assert_cmpint (chunk_is_dirty (f.log, 2), ==, block == DIRTY_BLOCK);
    logs_close (&f);
  }
}

/* A label only tells which of the copies this is, so the log does not need it. */
static void
test_s3_corrupt_label (void)
{
  struct log_description d;
  char *error;
  struct logs f;

  logs_make (&f, 2);
  chunk_write (f.log, 1);
  copy_block (&f, 0, LOG_LABEL_AT)[20] ^= 1;
  logs_load (&f, 1);
  g_assert_true (chunk_is_dirty (f.log, 1));
  logs_restart (&f, 3);
  g_assert_cmpuint (copies_in_use (f.log), ==, 2);
  g_assert_cmphex (copy_super (&f, 1).copies, ==, 3);
  g_assert_true (log_describe (&f.where[0], &d, &error));
  g_assert_cmpint (d.copy, ==, 0);
  g_assert_cmpuint (g_strv_length (d.invalid), ==, 0);
  log_description_clear (&d);
  logs_close (&f);
}

/* A valid block in the place of another is not valid there. */
static void
test_s3_misplaced_block (void)
{
  struct logs f;

  logs_make (&f, 1);
  g_assert_cmpint (commit_drop (f.log, 1 << 1), ==, 0);
  chunk_write (f.log, 1);
  memcpy (copy_block (&f, 0, OUT_OF_SYNC_BLOCK (1)),
          copy_block (&f, 0, OUT_OF_SYNC_BLOCK (2)), LOG_BLOCK);
  logs_load (&f, 1);
  g_assert_cmpuint (dm_log_out_of_sync (f.log, 1), ==, CHUNKS);
  memcpy (copy_block (&f, 0, DIRTY_BLOCK),
          copy_block (&f, 0, OUT_OF_SYNC_BLOCK (2)), LOG_BLOCK);
  logs_load (&f, 1);
  g_assert_true (chunk_is_dirty (f.log, 99));
  logs_close (&f);
}

/* The newest superblock and its duplicate are lost, and with them the states of the legs: the copy is
 * refused if it is the only one.
 */
static void
test_s3_lost_superblock (void)
{
  struct logs f;

  logs_make (&f, 2);
  g_assert_cmpint (commit_drop (f.log, 1 << 1), ==, 0);
  chunk_write (f.log, 1);
  copy_block (&f, 0, 1)[70] ^= 1;
  logs_load (&f, 1);
  g_assert_cmpint (recorded_state (f.log, 1), ==, DM_LOG_OUT_OF_SYNC);
  copy_block (&f, 0, LEG_BLOCK (LOG_SUPER_DUPLICATE))[70] ^= 1;
  logs_refused (&f, 1, "log copy copy-a: its newest superblock is damaged: "
                "number 2 has been there, but 1 is the newest that is valid; "
                "*");
  logs_load (&f, 3);
  g_assert_cmpint (recorded_state (f.log, 1), ==, DM_LOG_OUT_OF_SYNC);
  logs_close (&f);
}

/* A superblock was torn, and the next one in its place may be torn, too: the old half and the new
 * half must not make a valid superblock together.
 */
static void
test_s2_two_halves (void)
{
  struct mock_fault fault = {
    .ops = MOCK_WRITE, .after = 1, .error = EIO, .length = LOG_BLOCK,
  };
  unsigned char torn[LOG_BLOCK];
  struct logs f;
  unsigned int older, i;

  logs_make (&f, 2);
  chunk_write (f.log, 1);
  older = !f.log->copies[0].newest;
  memcpy (torn, copy_block (&f, 0, older), LOG_BLOCK);
  memset (torn, 0, DM_IO_SECTOR_SIZE);
  torn[LOG_BLOCK / 2] = 1;
  memcpy (copy_block (&f, 0, older), torn, LOG_BLOCK);
  fault.offset = older * LOG_BLOCK;
  mock_fault (f.where[0].bdev, &fault);
  logs_restart (&f, 3);
  g_assert_cmpuint (copies_in_use (f.log), ==, 1);
  for (i = 0; i < LOG_BLOCK; i += DM_IO_SECTOR_SIZE)
    g_assert_true (memcmp (copy_block (&f, 0, older) + i, torn + i,
                           DM_IO_SECTOR_SIZE) != 0);
  log_lines_clear ();
  logs_close (&f);
}

static void
make_bad_sector (struct logs *f, uint64_t block)
{
  const struct mock_fault fault = {
    .ops = MOCK_READ, .offset = block * LOG_BLOCK, .length = 512, .until_written = true, .error = EIO,
  };

  mock_fault (f->where[0].bdev, &fault);
}

static struct log_find
find_first (struct logs *f)
{
  struct log_find find;

  log_find_copy (&f->where[0], f->log->writer.buffer, f->log->writer.checksum, &find);
  return find;
}

static void
make_without_duplicates (struct logs *f)
{
  logs_make (f, 1);
  f->log->features &= ~DM_LOG_DUPLICATES;
  for (unsigned int i = LOG_FIRST_DUPLICATE; i < LOG_MAX_LEGS; i++)
    memset (copy_block (f, 0, LEG_BLOCK (i)), 0, LOG_BLOCK);
  g_assert_cmpint (commit_drop (f->log, 1 << 1), ==, 0);
  g_assert_cmpint (commit_drop (f->log, 1 << 2), ==, 0);
}

/* After an upgrade, the only copy can lose any block. */
static void
test_s8_upgrade (void)
{
  struct logs f;

  for (unsigned int block = 0; block < USED_BLOCKS (LEGS); block++) {
    make_without_duplicates (&f);
    g_assert_cmpint (dm_log_upgrade (f.log), ==, 0);
    g_assert_cmpuint (dm_log_verify (f.log), ==, 0);

    const uint64_t sequence = f.log->super.sequence;

    make_bad_sector (&f, block);
    g_assert_true (find_first (&f).labelled);
    logs_load (&f, 1);
    g_assert_cmpuint (f.log->super.sequence, ==, sequence);
    logs_close (&f);
  }
}

/* The other superblock is still blank, so it does not say where the duplicates are. */
static void
test_s8_only_superblock (void)
{
  struct logs f;

  logs_make (&f, 1);
  memset (copy_block (&f, 0, !f.log->copies[0].newest), 0, LOG_BLOCK);
  make_bad_sector (&f, f.log->copies[0].newest);
  g_assert_cmpuint (copy_super (&f, 0).sequence, ==, f.log->super.sequence);
  logs_close (&f);
}

/* Without duplicates a bad sector counts as garbled, but a passing error does not.  Nor does a superblock,
 * which may alone have shown a leg to be stale.
 */
static void
test_s8_no_duplicates (void)
{
  const struct mock_fault passing = { .ops = MOCK_READ, .offset = LOG_LABEL_AT * LOG_BLOCK, .length = 512, .times = 4, .error = EIO };
  struct logs f;

  make_without_duplicates (&f);
  mock_fault (f.where[0].bdev, &passing);
  g_assert_cmpint (find_first (&f).what, ==, LOG_FIND_UNREADABLE);
  chunk_write (f.log, 1);
  make_bad_sector (&f, f.log->copies[0].newest);
  g_assert_cmpint (find_first (&f).what, ==, LOG_FIND_UNREADABLE);
  copy_mend (&f, 0);
  make_bad_sector (&f, LOG_LABEL_AT);
  g_assert_cmpint (find_first (&f).what, ==, LOG_FIND_VALID);
  logs_close (&f);
}

/* Without duplicates, a voter may have forgotten a commit with its superblock. */
static void
test_s8_forgetful_voter (void)
{
  struct log_super super;
  struct log_find find;
  struct logs f;

  make_without_duplicates (&f);
  super = copy_super (&f, 0);
  super.voters = 3;
  super.seats = 7;
  log_encode_super (copy_block (&f, 0, 0), &super, f.log->writer.checksum);
  find = find_first (&f);
  g_assert_cmpuint (log_count_votes (&find, 1, &super), ==, 1);
  make_bad_sector (&f, 1);
  find = find_first (&f);
  g_assert_cmpint (find.what, ==, LOG_FIND_VALID);
  g_assert_cmpuint (log_count_votes (&find, 1, &super), ==, 0);
  logs_close (&f);
}

enum damage { INTACT, ZEROED, GARBLED, UNREADABLE, DAMAGES };

static void
damage_block (struct logs *f, unsigned int block, enum damage damage)
{
  if (damage == ZEROED)
    memset (copy_block (f, 0, block), 0, LOG_BLOCK);
  else if (damage == GARBLED)
    copy_block (f, 0, block)[100] ^= 1;
  else if (damage == UNREADABLE)
    make_bad_sector (f, block);
}

/* Any one or two of the first three blocks are damaged in any way, before each of two starts. */
static void
test_s8_head (void)
{
  struct logs f;

  for (unsigned int i = 0; i < LOG_DIRTY_AT * DAMAGES * DAMAGES; i++) {
    logs_make (&f, 1);
    g_assert_cmpint (commit_drop (f.log, 1 << 1), ==, 0);
    for (unsigned int start = 0; start < 2; start++) {
      const uint64_t sequence = f.log->super.sequence;

      damage_block (&f, i % LOG_DIRTY_AT, i / LOG_DIRTY_AT % DAMAGES);
      damage_block (&f, (i + 1) % LOG_DIRTY_AT, i / LOG_DIRTY_AT / DAMAGES);
      g_assert_true (find_first (&f).labelled);
      logs_load (&f, 1);
      g_assert_cmpuint (f.log->super.sequence, ==, sequence);
      g_assert_cmpint (dm_log_start (f.log, 1 << 1, 0), ==, 0);
    }
    logs_close (&f);
  }
}

/* Somebody has wiped the first three or four blocks. */
static void
test_s8_wiped (void)
{
  struct logs f;

  for (unsigned int block = 0; block < 2 * LOG_DIRTY_AT; block++) {
    logs_make (&f, 1);
    memset (copy_block (&f, 0, 0), 0, (LOG_DIRTY_AT + block % 2) * LOG_BLOCK);
    g_assert_cmpint (find_first (&f).what, ==, LOG_FIND_CORRUPT);
    make_bad_sector (&f, block / 2);
    g_assert_cmpint (find_first (&f).what, ==, LOG_FIND_CORRUPT);
    g_assert_false (find_first (&f).labelled);
    logs_close (&f);
  }
}

/* An erasure ends after each of its writes.  A bad sector then does not bring the copy back. */
static void
test_s8_torn_erasure (void)
{
  bool is_done = false;
  struct logs f;

  for (unsigned int writes = 0; !is_done; writes++) {
    logs_make (&f, 1);
    mock_fault (f.where[0].bdev, &(struct mock_fault) { .ops = MOCK_WRITE, .after = writes, .error = EIO });
    is_done = log_erase (f.log, &f.log->writer, 1, LOG_LABEL_REMOVED);

    const bool is_erased = !log_has_magic (copy_block (&f, 0, 0));

    for (unsigned int block = 0; is_erased && block < LOG_DIRTY_AT; block++) {
      copy_mend (&f, 0);
      make_bad_sector (&f, block);
      g_assert_cmpint (find_first (&f).what, !=, LOG_FIND_VALID);
      g_assert_true (find_first (&f).removed || !is_done);
    }
    g_assert_true (is_erased || !is_done);
    log_lines_clear ();
    logs_close (&f);
  }
}

/* A blank duplicate does not show that the superblock which is left is the newest. */
static void
test_s8_blank_duplicate (void)
{
  struct logs f;

  logs_make (&f, 1);

  struct log_super super = copy_super (&f, 0);

  super.voters = 3;
  super.seats = 7;
  log_encode_super (copy_block (&f, 0, 0), &super, f.log->writer.checksum);
  damage_block (&f, LEG_BLOCK (LOG_SUPER_DUPLICATE), ZEROED);
  make_bad_sector (&f, 1);

  const struct log_find find = find_first (&f);

  g_assert_cmpuint (log_count_votes (&find, 1, &super), ==, 0);
  logs_close (&f);
}

/* The log gets too many slots for duplicates.  The last one must not set it back. */
static void
test_s8_many_slots (void)
{
  struct logs f;

  logs_make (&f, 1);
  for (unsigned int i = LEGS; i < LOG_DUPLICATES_MOST_SLOTS + 3; i++) {
    g_autofree char *id = g_strdup_printf ("/%u.img", i);

    g_assert_cmpint (leg_add (f.log, id, VOLUME), ==, i);
    if (i > LOG_DUPLICATES_MOST_SLOTS)
      make_bad_sector (&f, !f.log->copies[0].newest);
    make_bad_sector (&f, f.log->copies[0].newest);
    g_assert_cmpuint (copy_super (&f, 0).sequence, ==, f.log->super.sequence);
    copy_mend (&f, 0);
  }
  logs_close (&f);
}

/* Make a log of so many CHUNKS on the first copy, over whatever is there. */
static void
make_sized (struct logs *f, unsigned char id, sector_t chunks)
{
  const unsigned char uuid[LOG_UUID] = { id };
  const struct dm_log_leg leg = { .id = (char *) "/a.img", .state = DM_LOG_IN_SYNC, .sectors = chunks * CHUNK };
  char *error = NULL;

  g_clear_pointer (&f->log, dm_log_free);
  f->log = dm_log_new (uuid, NULL, 1, f->copies, leg.sectors, CHUNK, 1, &leg, &error);
  g_assert_cmpstr (error, ==, NULL);
}

/* A copy is written again with longer or shorter bitmaps, by the same mirror or by another. */
static void
test_s8_other_layout (void)
{
  const sector_t chunks[] = { CHUNKS, LOG_BLOCK_BITS };
  struct logs f;

  for (unsigned int i = 0; i < 4; i++) {
    logs_open (&f, 1, dm_log_new_copy_sectors (chunks[1] * CHUNK, CHUNK));
    make_sized (&f, 0, chunks[i % 2]);

    const unsigned int old = log_duplicate_at (&f.log->g, LOG_LABEL_AT);

    make_sized (&f, i / 2, chunks[1 - i % 2]);
    make_bad_sector (&f, 0);
    make_bad_sector (&f, LOG_LABEL_AT);
    g_assert_cmpuint (copy_super (&f, 0).epoch, ==, f.log->super.epoch);
    make_bad_sector (&f, old);
    g_assert_cmpuint (copy_super (&f, 0).epoch, ==, f.log->super.epoch);
    copy_mend (&f, 0);
    make_bad_sector (&f, 0);
    make_bad_sector (&f, 1);
    make_bad_sector (&f, log_duplicate_at (&f.log->g, LOG_LABEL_AT));
    g_assert_cmpint (find_first (&f).what, ==, LOG_FIND_UNREADABLE);
    logs_close (&f);
  }
}

/* Only this copy has seen an upgrade, and the log without the feature erases it. */
static void
test_s8_erased_without_feature (void)
{
  struct logs f;

  logs_make (&f, 1);
  f.log->features &= ~DM_LOG_DUPLICATES;
  g_assert_true (log_erase (f.log, &f.log->writer, 1, LOG_LABEL_USED));
  make_bad_sector (&f, 0);
  g_assert_cmpint (find_first (&f).what, ==, LOG_FIND_CORRUPT);
  logs_close (&f);
}

int
main (int argc, char *argv[])
{
  test_init (&argc, &argv);
  log_lines_keep ();
  g_test_add_func ("/log-damage/r12-something-else", test_r12_something_else);
  g_test_add_func ("/log-damage/r12-bad-magic", test_r12_bad_magic);
  g_test_add_func ("/log-damage/r12-unknown-version", test_r12_unknown_version);
  g_test_add_func ("/log-damage/r12-other-mirror", test_r12_other_mirror);
  g_test_add_func ("/log-damage/r12-other-geometry", test_r12_other_geometry);
  g_test_add_func ("/log-damage/r12-too-small", test_r12_too_small);
  g_test_add_func ("/log-damage/r11-read-fails", test_r11_read_fails);
  g_test_add_func ("/log-damage/s3-block-cannot-be-read", test_s3_block_cannot_be_read);
  g_test_add_func ("/log-damage/s3-corrupt-blocks", test_s3_corrupt_blocks);
  g_test_add_func ("/log-damage/s3-corrupt-label", test_s3_corrupt_label);
  g_test_add_func ("/log-damage/s2-two-halves", test_s2_two_halves);
  g_test_add_func ("/log-damage/s3-misplaced-block", test_s3_misplaced_block);
  g_test_add_func ("/log-damage/s3-lost-superblock", test_s3_lost_superblock);
  g_test_add_func ("/log-damage/s8-upgrade", test_s8_upgrade);
  g_test_add_func ("/log-damage/s8-only-superblock", test_s8_only_superblock);
  g_test_add_func ("/log-damage/s8-no-duplicates", test_s8_no_duplicates);
  g_test_add_func ("/log-damage/s8-forgetful-voter", test_s8_forgetful_voter);
  g_test_add_func ("/log-damage/s8-head", test_s8_head);
  g_test_add_func ("/log-damage/s8-wiped", test_s8_wiped);
  g_test_add_func ("/log-damage/s8-torn-erasure", test_s8_torn_erasure);
  g_test_add_func ("/log-damage/s8-blank-duplicate", test_s8_blank_duplicate);
  g_test_add_func ("/log-damage/s8-many-slots", test_s8_many_slots);
  g_test_add_func ("/log-damage/s8-other-layout", test_s8_other_layout);
  g_test_add_func ("/log-damage/s8-erased-without-feature", test_s8_erased_without_feature);
  return g_test_run ();
}
