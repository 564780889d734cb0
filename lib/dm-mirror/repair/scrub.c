/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <inttypes.h>

#include "dm-mirror/io/leg-io.h"
#include "dm-mirror/io/verify.h"
#include "dm-mirror/jobs.h"
#include "dm-mirror/members/members.h"
#include "dm-mirror/repair/mirror-damage.h"
#include "dm-mirror/repair/reconcile.h"
#include "dm-mirror/repair/resync.h"
#include "dm-mirror/repair/scan.h"
#include "dm-mirror/repair/scrub.h"

/* The delay of the job if it can do nothing; how long its progress may wait until it is durable;
 * and how long a checkpoint may spend on computing checksums again.
 */
#define FILL_NSEC (2 * NSEC_PER_SEC)
#define KEEP_NSEC (10 * NSEC_PER_SEC)
#define RETAKE_NSEC NSEC_PER_SEC
/* This many sectors that have sure checksums are skipped at once. */
#define SURE_SECTORS (UINT64_C (1) << 21)

/* Set *COUNT to how many of the sectors from SECTOR on can be compared.  If their chunk may differ
 * since a crash, returns -EAGAIN until it is reconciled.  If it cannot be, because no leg can read
 * all of it, returns -EIO, and *COUNT reaches to the end of the chunk.
 */
static int
find_alike (struct dm_mirror *m, sector_t sector, sector_t *count)
{
  const sector_t chunk = dm_log_chunk (m->log), left = mirror_sectors (m) - sector;

  *count = members_count_equal (m, sector, left);
  if (*count > 0)
    return 0;
  *count = MIN (left, chunk - sector % chunk);
  return resync_is_stuck (m) && reconcile_chunks (m, sector, 1) == -ENODATA ? -EIO : -EAGAIN;
}

/* RESULT is that of the *COUNT sectors from SECTOR on.  If some were done before one failed, only
 * these count: the next step reports the rest.
 */
static int
cut_at_failure (const struct repair *r, int result, sector_t sector, sector_t *count)
{
  if (result >= 0)
    return result;
  if (r->failed_at > sector) {
    *count = r->failed_at - sector;
    return 0;
  }
  *count = MIN (*count, result == -ENODATA ? DM_SUM_SECTORS : *count);
  return result == -EAGAIN ? result : -EIO;
}

/* Returns what dm_mirror_scrub does. */
static int
step (struct repair *r, sector_t sector, sector_t *count)
{
  const int result =
    repair_comparable (r->mirror, r->kind) == 0 ? -EAGAIN : find_alike (r->mirror, sector, count);

  return result < 0 ? result : cut_at_failure (r, scan_step (r, sector, count), sector, count);
}

/* SECTOR is inside a block if the volume ended there and has grown.  That block is compared again.
 */
int
dm_mirror_scrub (struct dm_mirror *m, const struct dm_mirror_scrub *scrub, sector_t sector,
                 sector_t *count)
{
  JOBS_VISIT (m);
  struct repair r = { m, REPAIR_SCRUB, .scrub = scrub };
  const sector_t before = sector % DM_SUM_SECTORS;
  const int result = step (&r, sector - before, count);

  for (unsigned int i = 0; r.differences != NULL && i < r.differences->len; i++)
    scrub->found (scrub->context, &g_array_index (r.differences, struct dm_mirror_difference, i));
  repair_clear (&r);
  mirror_damage_record (m);
  if (result == -EAGAIN)
    return result;
  if (dm_sum_is_on (m->sums))
    dm_sum_verify (m->sums, sector / DM_SUM_SECTORS, dm_sum_blocks (*count));
  *count -= before;
  members_note_scrubbed (m, sector, *count);
  return result;
}

/*----------------------------------------------------------------------
 * Filling in checksums
 */

/* It belongs to the job. */
struct sum_fill {
  uint64_t keep_at;
  sector_t without; /* sectors that have got no checksum, since all were last filled in */
  bool resumed;     /* another server has filled in the first of them */
};

struct sum_fill *
fill_new (struct dm_sum *sums, sector_t sectors)
{
  struct sum_fill *fill = g_new0 (struct sum_fill, 1);
  const sector_t filled = dm_sum_is_on (sums) ? dm_sum_filled (sums) * DM_SUM_SECTORS : 0;

  fill->keep_at = clock_now () + KEEP_NSEC;
  fill->resumed = filled > 0 && filled < sectors;
  return fill;
}

/* True if checksums that were taken from one leg alone can be made sure now (E3). */
static bool
has_witness (const struct dm_mirror *m)
{
  return COUNT (members_in_sync (m)) > 1 || members_in_sync (m) == members_all (m);
}

sector_t
fill_sectors_left (const struct dm_mirror *m)
{
  struct dm_sum_status status = { 0 };

  if (dm_sum_is_on (m->sums))
    dm_sum_get_status (m->sums, &status);
  const sector_t filled = status.alone && has_witness (m) ? 0 : status.filled * DM_SUM_SECTORS;
  return status.on ? mirror_sectors (m) - MIN (filled, mirror_sectors (m)) : 0;
}

/* While nothing is filled in, new copies have little to get. */
void
fill_make_sum_copies (struct dm_mirror *m)
{
  while (dm_sum_filled (m->sums) == 0 && dm_sum_maintain (m->sums))
    continue;
}

static void
report_complete (struct dm_mirror *m, struct sum_fill *fill, bool alone)
{
  if (fill->without > 0)
    notice (&m->options.sink, NOTICE_SUMS_COMPLETE, -1, NULL,
            "all blocks of the volume have checksums, but for %" PRIu64 " bytes that differ "
            "between the regions or cannot be read: 'dmioctl scrub start' shows where",
            BYTES (fill->without));
  else
    notice (&m->options.sink, NOTICE_SUMS_COMPLETE, -1, NULL, "%s",
            alone         ? "the checksums have been taken from one region alone; they prove "
                            "nothing until another is in sync and has been compared" :
            fill->resumed ? "the rest of the checksums has been taken; 'dmioctl scrub start' "
                            "shows if the last server has left blocks without one" :
                            "all blocks of the volume have checksums");
  fill->without = 0;
  fill->resumed = false;
}

/* Checksums of dirty chunks are sure after a crash only if the legs were flushed. */
static bool
make_durable (struct dm_mirror *m)
{
  if (dm_log_is_dirty (m->log))
    leg_io_flush_with_sums (m, members_written (m));
  return dm_sum_sync (m->sums);
}

/* Returns true if there may be more to do now.  A resync from the only leg computes checksums
 * itself.
 */
static bool
fill_next (struct dm_mirror *m, struct sum_fill *fill)
{
  struct repair r = { m, .kind = REPAIR_FILL };
  struct dm_sum_status status;

  if (has_witness (m))
    dm_sum_fill_again (m->sums);
  const uint64_t ticket = dm_sum_ticket (m->sums);
  dm_sum_get_status (m->sums, &status);
  const sector_t sector = status.filled * DM_SUM_SECTORS;
  if (status.copies == 0 || sector >= mirror_sectors (m) ||
      (!has_witness (m) && members_recovering (m) != 0))
    return false;
  sector_t count =
    verify_count_trusted (m, sector, MIN (SURE_SECTORS, mirror_sectors (m) - sector), DM_SUM_SURE);
  const int result = count > 0 ? 0 : step (&r, sector, &count);

  repair_clear (&r);
  /* The status does not call the checksums complete before they are durable. */
  if (result == -EAGAIN || (sector + count >= mirror_sectors (m) && !make_durable (m)))
    return false;
  dm_sum_fill (m->sums, ticket, status.filled, dm_sum_blocks (sector + count));
  fill->without += r.undecided + (result == -EIO ? count : 0);
  const bool complete = fill_sectors_left (m) == 0;
  if (complete || clock_now () >= fill->keep_at) {
    dm_sum_sync (m->sums);
    mirror_damage_record (m);
    fill->keep_at = clock_now () + KEEP_NSEC;
  }
  dm_sum_get_status (m->sums, &status);
  if (complete)
    report_complete (m, fill, status.alone);
  return true;
}

/* Writes to a leg without holes need no room, so their checksums must not either (E10). */
static bool
reserve_next (struct dm_mirror *m)
{
  bool is_thick = false;

  if (!dm_sum_may_reserve (m->sums))
    return false;
  FOR_EACH_LEG (i, members_reachable (m))
    is_thick = is_thick || bdev_is_thick (members_bdev (m, i));
  dm_sum_reserve_some (m->sums, is_thick);
  return is_thick;
}

uint64_t
fill_job (struct dm_mirror *m)
{
  if (m->sums == NULL)
    return JOB_NEVER;
  if (!dm_sum_maintain (m->sums) && !reserve_next (m) && !fill_next (m, m->sum_fill))
    return clock_now () + FILL_NSEC;
  dm_mirror_rouse (m);
  return JOB_NOW;
}

/* False if it has to wait. */
static bool
retake (struct dm_mirror *m, sector_t sector, sector_t end)
{
  struct repair r = { m, .kind = REPAIR_FILL };
  int result = 0;

  for (sector_t count; result != -EAGAIN && sector < end; sector += count) {
    count = verify_count_trusted (m, sector, end - sector, DM_SUM_SURE);
    if (count > 0)
      continue;
    count = repair_skip_holes (&r, sector, end - sector);
    if (count > 0)
      continue;
    count = verify_count_unsure (m, sector, MIN (COMPARE_SECTORS, end - sector));
    result = cut_at_failure (&r, repair_range (&r, sector, count), sector, &count);
  }
  repair_clear (&r);
  return result != -EAGAIN;
}

/* Unreconciled chunks stay dirty anyway.  An empty write keeps the other chunks dirty. */
void
fill_retake_sums (struct dm_mirror *m)
{
  const sector_t chunk = dm_log_chunk (m->log);
  const uint64_t until = clock_now () + RETAKE_NSEC;
  unsigned long absent;

  for (uint64_t i = 0, since; (i = dm_sum_next_lacking (m->sums, i, &since)) < mirror_chunks (m);
       i++) {
    const sector_t end = MIN ((i + 1) * chunk, mirror_sectors (m));

    if (dm_log_next_unreconciled (m->log, i, i + 1) == i)
      continue;
    if (verify_count_trusted (m, i * chunk, end - i * chunk, DM_SUM_SURE) == end - i * chunk ||
        (clock_now () < until && retake (m, i * chunk, end)))
      dm_sum_retaken (m->sums, i, since);
    else if (dm_log_begin (m->log, i * chunk, 1, &absent) == 0)
      dm_log_end (m->log, i * chunk, 1);
  }
}
