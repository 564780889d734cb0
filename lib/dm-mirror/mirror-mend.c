/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* What follows from a survey: legs that have wrong data, or cannot be read, are written again (I3); blocks that no leg
 * has are told; checksums that were not sure are taken.  All of it with the range locked.
 */

#include <config.h>

#include <errno.h>
#include <inttypes.h>
#include <string.h>

#include <glib.h>

#include "dm-mirror/mirror-damage.h"
#include "dm-mirror/mirror-integrity.h"
#include "dm-mirror/mirror.h"

void
mirror_learn (const struct mirror_survey *s, const struct mirror_finding *f)
{
  if (s->ticket != DM_SUM_NO_TICKET &&
      (f->verdict == MIRROR_AGREED || f->verdict == MIRROR_MAJORITY || f->verdict == MIRROR_UNDECIDED))
    mirror_set_sums (s->mirror, s->ticket, f->data, f->sector, f->count);
}

static void
tell_mended (struct dm_mirror *m, const struct mirror_finding *f, unsigned int leg)
{
  if (!(f->wrong & 1UL << leg)) {
    mirror_tell_rewritten (m, leg, f->sector, f->count);
    return;
  }
  __atomic_add_fetch (&m->legs[leg].wrong, f->count * DM_IO_SECTOR_SIZE, __ATOMIC_RELAXED);
  mirror_count_faults (m, leg, dm_sum_blocks (f->count));
  mirror_tell (m, leg, NOTICE_LEG_WRONG, ": %" PRIu64 " bytes at offset %" PRIu64 " %s, and have been written again",
               f->count * DM_IO_SECTOR_SIZE, f->sector * DM_IO_SECTOR_SIZE,
               f->verdict == MIRROR_PROVED ? "did not have their checksums" : "were not those of the other regions");
}

/* Read from the disk what has been written to LEGS.  One that is still wrong has failed (I4).  Returns true if none
 * that is wrong stays in use.
 */
static bool
check_mended (struct dm_mirror *m, const struct mirror_finding *f, unsigned long legs, void *buffer)
{
  struct dm_io_result results[DM_IO_MAX_REGIONS] = { 0 };
  struct mirror_failure failure = {
    .op = DM_IO_READ, .sector = f->sector, .count = f->count, .shown = 1UL << f->source, .results = results,
  };

  mirror_flush_legs (m, legs & mirror_used (m) & ~mirror_unflushed (m));
  mirror_uncache (m, legs & mirror_used (m), f->sector, f->count);
  FOR_EACH_LEG (i, legs & mirror_used (m)) {
    if (mirror_read_leg (m, i, buffer, f->sector, f->count, &results[i]) == 0 &&
        memcmp (buffer, f->data, f->count * DM_IO_SECTOR_SIZE) != 0)
      results[i].error = EBADMSG;
    if (results[i].error != 0)
      failure.legs |= 1UL << i;
    else
      tell_mended (m, f, i);
  }
  if (failure.legs != 0)
    mirror_failed (m, &failure);
  return (failure.legs & mirror_used (m)) == 0;
}

/* The other legs get a new time first.  Else a start after a crash would take them for old copies, and make all of
 * the chunk equal to the leg that was wrong.
 */
bool
mirror_mend (const struct mirror_survey *s, const struct mirror_finding *f, unsigned long legs)
{
  struct dm_mirror *m = s->mirror;
  g_autofree void *buffer = g_try_malloc (f->count * DM_IO_SECTOR_SIZE);
  unsigned long absent;
  bool ok;

  if (buffer == NULL || dm_log_begin (m->log, f->sector, f->count, &absent) < 0)
    return false;
  mirror_touch_legs (m, mirror_in_sync (m) & ~legs & ~mirror_offline (m) & ~mirror_unflushed (m),
                     "after a crash it may be taken for an old copy");
  ok = mirror_write_copy (m, legs, 1UL << f->source, 0, f->data, f->sector, f->count) == 0;
  ok = check_mended (m, f, legs, buffer) && ok;
  if (ok && s->purpose == MIRROR_TO_LEARN)
    mirror_learn (s, f);
  dm_log_end (m->log, f->sector, f->count);
  return ok;
}

static void
tell_lost (const struct mirror_survey *s, const struct mirror_finding *f)
{
  struct dm_mirror *m = s->mirror;

  __atomic_add_fetch (&m->lost, 1, __ATOMIC_RELAXED);
  mirror_tell (m, f->source, NOTICE_DATA_LOST, ": %" PRIu64 " bytes at offset %" PRIu64 " do not have their checksums, "
               "%s, so reads of them fail; write them again, in whole blocks of %d bytes, from a backup; or take what "
               "one region has with 'dmioctl scrub start --repair-from LEG'", f->count * DM_IO_SECTOR_SIZE,
               f->sector * DM_IO_SECTOR_SIZE, f->verdict == MIRROR_LOST ? "nor have they on any other region in sync" :
               "and other regions in sync cannot be read now", DM_SUM_BYTES);
}

bool
mirror_settle (const struct mirror_survey *s, const struct mirror_finding *f)
{
  unsigned long legs = s->bad | (f->verdict == MIRROR_PROVED ? f->wrong : 0);
  bool repaired;

  if (f->verdict == MIRROR_LOST || f->verdict == MIRROR_UNPROVED || f->verdict == MIRROR_UNREAD) {
    if (f->wrong != 0)
      tell_lost (s, f);
    mirror_damage_note (s, f, false);
    return false;
  }
  repaired = legs != 0 && mirror_mend (s, f, legs);
  if (f->verdict == MIRROR_PROVED) /* without a checksum, legs may differ here since a crash */
    mirror_damage_note (s, f, repaired);
  return true;
}
