/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Bringing copies of the log into use.  First a copy gets everything but the superblock, while
 * other threads go on committing.  Then, with leading set, it gets the blocks that these commits
 * have written.  Then a commit records in all superblocks that it is in use (log-commit.c).
 */

#include <config.h>

#include <string.h>

#include <glib.h>

#include "base/clock.h"
#include "dm-io/window.h"
#include "dm-log/log-duplicates.h"
#include "dm-log/log-private.h"

static void
encode_label (struct dm_log *log, struct log_writer *writer, unsigned int at, unsigned int copy,
              enum log_label_state label)
{
  struct log_position known = { 0 };
  int leg;

  pthread_mutex_lock (&log->lock);
  if (log->voters != 0 && (log_seated (log, 1UL << copy) != 0 || log_is_candidate (log, &log->copies[copy])))
    known = log->starting && log->copies[copy].known.era == log->known.era ? log->copies[copy].known : log->known;
  leg = log_leg_of (log, &log->copies[copy]);
  pthread_mutex_unlock (&log->lock);
  log_encode_label (writer->buffer + at * LOG_BLOCK, log->uuid, log->copies[copy].number, leg, label, known,
                    writer->checksum);
}

static bool
put_label (struct dm_log *log, struct log_writer *writer, unsigned int copy, enum log_label_state label)
{
  encode_label (log, writer, 0, copy, label);
  return log_copies_io (log, writer, 1UL << copy, DM_IO_WRITE, DM_IO_FUA, LOG_LABEL_AT, 1) == 0;
}

/* Erase both superblocks of a copy, and write its label.  False if that fails.  With a majority the label is what
 * counts from then on (log_count_votes), so it has to be there first.
 */
static bool
erase_copy (struct dm_log *log, struct log_writer *writer,
            unsigned int copy, enum log_label_state label)
{
  if (!log_erase_stale_duplicates (log, writer, copy))
    return false;
  if (log->voters != 0 && !put_label (log, writer, copy, label))
    return false;
  memset (writer->buffer, 0, LOG_LABEL_AT * LOG_BLOCK);
  encode_label (log, writer, LOG_LABEL_AT, copy, label);
  return log_copies_io (log, writer, 1UL << copy, DM_IO_WRITE, DM_IO_FUA,
                        LOG_SUPER_AT, LOG_DIRTY_AT) == 0;
}

bool
log_erase (struct dm_log *log, struct log_writer *writer,
           unsigned long copies, enum log_label_state label)
{
  bool ok = true;

  for (; copies != 0; copies &= copies - 1)
    ok = erase_copy (log, writer, __builtin_ctzl (copies), label) && ok;
  return ok;
}

/* Erase copies before new blocks are written to them: an outdated superblock must not be taken for
 * that of the new blocks.  A copy is left as it is unless the copies in use have recorded that it
 * is out of use (superseded): it may be the only one with what it says.  Returns the copies that
 * failed.
 */
static unsigned long
erase_copies (struct dm_log *log, struct log_writer *writer,
              unsigned long copies, enum log_label_state label)
{
  unsigned long left = copies, failed = 0;
  unsigned int i;

  for (; left != 0; left &= left - 1) {
    i = __builtin_ctzl (left);
    if (log->copies[i].superseded && !erase_copy (log, writer, i, label))
      failed |= 1UL << i;
  }
  return failed;
}

void
log_put_labels (struct dm_log *log, unsigned long copies)
{
  for (; copies != 0; copies &= copies - 1)
    put_label (log, &log->writer, __builtin_ctzl (copies), LOG_LABEL_USED);
}

/* A copy can do without the places.  But a write of them that has failed may make its next flush fail, at a time when
 * the copy is counted on.  Returns those of COPIES where it does.
 */
static unsigned long
flush_unplaced (struct dm_log *log, struct log_writer *writer, unsigned long copies)
{
  for (unsigned long left = copies; left != 0; left &= left - 1)
    if (!log_records_places (&log->copies[__builtin_ctzl (left)]))
      copies &= ~(left & -left);
  return copies != 0 ? log_copies_io (log, writer, copies, DM_IO_FLUSH, 0, 0, 0) : 0;
}

/* Locked, but for the I/O.  Write everything but the superblock.  This thread is not leading, so
 * commits go on; log->missed collects the blocks that they write.  Returns the copies that failed.
 * *PLACED: see log_write_where.
 */
static unsigned long
write_all (struct dm_log *log, struct log_writer *writer,
           unsigned long copies, enum log_label_state label,
           uint64_t *blocks, unsigned long *placed)
{
  const unsigned long told = log_seated (log, copies) != copies ? log->current : 0; /* of a new voter's place */
  unsigned long failed;

  memset (log->missed, 0, log->block_words * sizeof *log->missed);
  log_flag_all (log, blocks);
  pthread_mutex_unlock (&log->lock);
  failed = erase_copies (log, writer, copies, label);
  *placed = log_write_where (log, writer, told | (copies & ~failed));
  failed |= flush_unplaced (log, writer, copies & ~failed & ~*placed);
  failed |= log_write_blocks (log, writer, copies & ~failed, blocks, LOG_AS_ON_DISK);
  pthread_mutex_lock (&log->lock);
  log_reserve (log, copies & ~failed);
  return failed;
}

/* Locked, but for the I/O.  The caller is leading.  Write the blocks that commits have written
 * since write_all began, and commit.  Returns those of COPIES that are in use now.
 */
static unsigned long
join_copies (struct dm_log *log, struct log_writer *writer,
             unsigned long copies, uint64_t *blocks)
{
  memcpy (blocks, log->missed, log->block_words * sizeof *blocks);
  pthread_mutex_unlock (&log->lock);
  copies &= ~log_write_blocks (log, writer, copies, blocks, LOG_AS_ON_DISK);
  pthread_mutex_lock (&log->lock);
  copies &= ~log_released (log);
  if (log->dead)                /* it may have died since write_all began */
    copies = log_revivers (log, copies);
  if (log->dead && log->seats != 0)
    log->last |= log_seated (log, copies);
  copies = log_seat (log, copies);
  if (copies == 0)
    return 0;
  if (log->current == 0)        /* a new log, or one that was dead */
    log->current = log->dead ? copies & log->last : copies;
  log->joining = copies & ~log->current;
  log_run_commit (log);
  return log->current & copies;
}

unsigned long
log_bring_in (struct dm_log *log, unsigned long copies,
              enum log_label_state label)
{
  g_autofree uint64_t *blocks = g_try_new0 (uint64_t, log->block_words);
  struct log_writer writer = { 0 };
  const uint64_t seats = log->seats;
  unsigned long placed = 0;

  if (blocks == NULL || !log_writer_init (&writer)) {
    log_writer_fini (&writer);
    return 0;
  }
  if (log_seated (log, copies) != copies) {
    log_wait_to_lead (log);
    copies = log_nominate (log, copies);
    log_end_to_lead (log);
  }
  if (copies != 0)
    copies &= ~write_all (log, &writer, copies, label, blocks, &placed);
  if (copies != 0) {
    log_wait_to_lead (log);
    copies = join_copies (log, &writer, log_findable (log, copies, placed), blocks);
    for (unsigned long left = copies; left != 0; left &= left - 1)
      log_note_use (&log->copies[__builtin_ctzl (left)]);
    if (seats != 0 && log->seats != seats)
      log_reserve_locations (log);
    log_end_to_lead (log);
  }
  log_writer_fini (&writer);
  return copies;
}

/* Write everything that is durable to the new file of a copy.  False if that fails. */
static bool
write_anew (struct dm_log *log, unsigned int copy, uint64_t *blocks)
{
  log_flag_all (log, blocks);
  log_write_where (log, &log->writer, 1UL << copy);
  log_put_labels (log, 1UL << copy);
  return log_write_blocks (log, &log->writer, 1UL << copy, blocks,
                           LOG_AS_ON_DISK) == 0;
}

bool
log_remake (struct dm_log *log, unsigned int copy)
{
  g_autofree uint64_t *blocks = g_try_new0 (uint64_t, log->block_words);
  bool revived, written = false;

  if (blocks == NULL)
    return false;
  log_wait_to_lead (log);
  pthread_mutex_unlock (&log->lock);
  if (bdev_place (log->copies[copy].region.bdev) == BDEV_IN_PLACE)
    window_tell_loss (log->copies[copy].region.bdev); /* the checksums may be there, too */
  revived = bdev_revive (log->copies[copy].region.bdev) == 0;
  if (revived)
    written = write_anew (log, copy, blocks);
  pthread_mutex_lock (&log->lock);
  log->super_wanted++;
  log->is_remade = true;
  if (written)
    log_run_commit (log);
  else if (revived) {           /* the old file is closed: no copy is left */
    log->last = 1UL << copy;
    log_died (log);
  }
  log->is_remade = false;
  log_end_to_lead (log);
  return written && !log->dead;
}
