/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Histories with checksums.  All that other histories have happens in them, too, and the copies of the checksums
 * fail, are damaged and are replaced.  None of that may ever make the mirror say that data is lost, or blame a leg.
 *
 * In half of them legs lie: they return wrong data once, or until the sector is written again, or go on showing what
 * they had before a write.  Then one leg, one copy of the log and its checksums are spared from all trouble but power
 * cuts, so the oracle's rules hold as they are: no wrong value is read or copied, and no read fails.  A lie only
 * covers what the leg has, and is told only where the design promises to find it: while the leg that is spared is in
 * sync, in blocks that have been filled in and had no bad sector when their checksums were to be taken, and not in
 * chunks that have yet to be made equal after a crash (I2), or to get back checksums that they have lost.
 */

#include <config.h>

#include <errno.h>
#include <string.h>

#include <glib.h>

#include "base/clock.h"
#include "base/notice.h"
#include "dm-log/log-private.h"
#include "dm-sum/sum-private.h"
#include "sim-plan.h"

#define SECTOR DM_IO_SECTOR_SIZE
#define LIE (SIM_FOREIGN | SIM_FOREIGN >> 1)

static struct sim_rng rng;
static struct sim_device *devices[SIM_MAX_COPIES];
static struct sim_device *honest;       /* the leg that is spared; NULL: no leg lies */
static unsigned int misreads, lost_writes; /* of a thousand sectors */
static bool turned_off;                 /* by the user */
static struct dm_sum *sums;
static bool exempt[SIM_MAX_SECTORS / DM_SUM_SECTORS]; /* for each block: it need not have a checksum */

bool
sim_has_liars (void)
{
  return honest != NULL;
}

/*----------------------------------------------------------------------
 * What the mirror says
 */

static void
on_notice (void *unused, const struct notice *notice)
{
  if (!notice->unlogged)
    sim_trace ("log: %s", notice->message);
  if (notice->kind == NOTICE_SUMS_LOST)
    sim_count (SIM_SUMS_LOST);
  if (notice->kind == NOTICE_LEG_WRONG)
    sim_count (SIM_LIAR_MENDED);
  if (notice->kind == NOTICE_DATA_LOST ||
      (notice->kind == NOTICE_LEG_WRONG && (honest == NULL || strcmp (notice->name, honest->name) == 0)))
    sim_fail ("a false alarm: %s", notice->message);
}

/*----------------------------------------------------------------------
 * The copies
 */

static int
open_copy (const char *place, sector_t sectors, struct io_region *region, char **error)
{
  struct sim_device *dev = devices[place[strlen (place) - 1] - '0'];

  if (sectors > dev->sectors)
    sim_fail ("the checksums want %u sectors", (unsigned) sectors);
  if (region->bdev == NULL && (bdev_revive (&dev->bdev) < 0 || dev->bdev.offline)) {
    *error = g_strdup ("it cannot be opened");
    return -EIO;
  }
  *region = sim_region_of (dev);
  return 0;
}

static void
close_copy (struct io_region *region, bool remove)
{
  sim_yield ();
}

void
sim_open_sums (struct dm_log *log, struct dm_mirror_options *options)
{
  static const struct dm_sum_store store = { open_copy, close_copy };

  if (!sim_with_sums)
    return;
  options->sink = (struct notice_sink) { .fn = on_notice };
  dm_log_set_sink (log, options->sink);
  options->sums = sums = dm_sum_new (log, &store, sim_below (&rng, 3) * sizeof (struct sum_page));
  options->integrity = !turned_off || phase.last;
}

void
sim_close_sums (void)
{
  dm_sum_free (g_steal_pointer (&sums));
}

/* Durably. */
static void
overwrite (struct sim_device *dev, uint32_t sector, const void *data)
{
  sim_write_sector (dev, sector, data, sim_now);
  sim_complete (dev, sector, 1, true);
}

void
sim_damage_sums (void)
{
  unsigned char page[SUM_PAGE];
  struct sim_device *dev;
  struct sum_header header;

  sums = NULL;                  /* that of a server that has crashed */
  if (!sim_with_sums || sim_chance (&rng, 70))
    return;
  dev = devices[sim_below (&rng, plan.num_copies)];
  if (dev->spared)
    return;
  sim_read_sectors (dev, 0, 1, page);
  if (dev->saved && sim_chance (&rng, 70)) {
    sim_count (SIM_SUMS_OLD);
    sim_set_back (dev);
  }
  else if (sim_chance (&rng, 70)) {
    sim_count (SIM_SUMS_TORN);
    sim_trace ("%s is damaged", dev->name);
    memset (page, 1 + sim_below (&rng, 255), SECTOR);
    overwrite (dev, sim_below (&rng, MIN (dev->sectors, SUM_PAGE_SECTORS + 3)), page);
  }
  else {                        /* even its tokens are right */
    sim_count (SIM_SUMS_FOREIGN);
    sim_trace ("%s is another mirror's", dev->name);
    sum_decode_header (page, "00000000-0000-4000-8000-000000000000", &header);
    sim_device_blank (dev);
    sum_encode_header (page, "00000000-0000-4000-8000-000000000000", &header);
    overwrite (dev, 0, page);
  }
}

void
sim_plan_sums (uint64_t seed)
{
  static const unsigned char rates[] = { 0, 0, 5, 50 };
  unsigned int i;

  honest = NULL;
  sums = NULL;
  if (!sim_with_sums)
    return;
  memset (exempt, 0, sizeof exempt);
  rng.state = seed * 3 + UINT64_C (0x300000003);
  for (i = 0; i < plan.num_copies; i++)
    devices[i] = sim_device_new (SIM_SUMS, i, sum_page_at (sum_pages (dm_sum_blocks (plan.larger))), 0);
  turned_off = false;
  if (plan.num_legs == 1 || sim_chance (&rng, 50)) {
    turned_off = sim_chance (&rng, 10);
    return;
  }
  honest = legs[sim_below (&rng, plan.num_legs)];
  honest->spared = copies[0]->spared = devices[0]->spared = true;
  honest->bdev.late = copies[0]->bdev.late = 0;
  misreads = rates[sim_below (&rng, 4)];
  lost_writes = 4 * rates[sim_below (&rng, 4)];
  for (i = 0; i < plan.num_legs; i++)
    if (legs[i] != honest)
      legs[i]->lies = g_new0 (sim_value, legs[i]->sectors);
}

/*----------------------------------------------------------------------
 * Lies
 */

static bool
are_sums_safe (void)
{
  FOR_EACH_COPY (i, sums->current)
    if (sums->copies[i].region.bdev == &devices[0]->bdev)
      return true;
  return false;
}

static bool
is_lacking (uint32_t at)
{
  return sums->lacking != NULL && log_test_bit (sums->lacking, at / plan.chunk);
}

/* Would the mirror have to find a lie about this sector of a leg? */
static bool
may_lie (const struct sim_device *dev, uint32_t sector)
{
  uint32_t at = sector - dev->start;

  return mirror != NULL && sim_has_state (honest, DM_MIRROR_IN_SYNC) && are_sums_safe () && !phase.growing &&
    (inspect_mirror (mirror).in_doubt & inspect_mirror (mirror).in_sync) == 0 && at < plan.sectors && at / DM_SUM_SECTORS < sums->filled &&
    !exempt[at / DM_SUM_SECTORS] && !is_lacking (at) && !log_test_bit (inspect_mirror (mirror).log->unreconciled, at / plan.chunk);
}

void
sim_sums_bad_sector (const struct sim_device *dev, uint32_t sector)
{
  uint32_t at = sector - dev->start;

  if (sums != NULL && dev->kind == SIM_LEG && at < plan.larger &&
      (at / DM_SUM_SECTORS >= sums->filled || is_lacking (at)))
    exempt[at / DM_SUM_SECTORS] = true;
}

/* Not a lie that is the truth, over something wrong: nobody would copy there, and the oracle looks below it. */
sim_value
sim_shown (struct sim_device *dev, uint32_t sector)
{
  return dev->flags[sector] & SIM_LYING && may_lie (dev, sector) &&
    dev->lies[sector] != honest->cached[honest->start + sector - dev->start] ? dev->lies[sector] : dev->cached[sector];
}

void
sim_lie_in_read (struct sim_device *dev, uint32_t sector, uint32_t count, unsigned char *data)
{
  sim_value value;

  for (; count > 0; count--, sector++, data += SECTOR) {
    value = sim_shown (dev, sector);
    if (!phase.last && misreads > 0 && sim_below (&rng, 1000) < misreads && may_lie (dev, sector)) {
      sim_count (SIM_LIE_ONCE);
      value = LIE;
    }
    if (value == dev->cached[sector])
      continue;
    sim_trace ("%s: shows %u for sector %u", dev->name, value, sector - dev->start);
    sim_encode (data, value, sector - dev->start);
    dev->faulty = true;         /* it may be failed for that */
  }
}

void
sim_lie_in_write (struct sim_device *dev, uint32_t sector)
{
  dev->lies[sector] = sim_shown (dev, sector);
  dev->flags[sector] &= ~SIM_LYING;
  if (!phase.last && lost_writes > 0 && sim_below (&rng, 1000) < lost_writes) {
    sim_count (SIM_LIE_LOST_WRITE);
    dev->flags[sector] |= SIM_LYING;
  }
}

static void
begin_to_lie (void)
{
  struct sim_device *dev = legs[sim_below (&rng, plan.num_legs)];
  uint32_t at = sim_chance (&rng, 60) ? plan.hot + sim_below (&rng, 20) : sim_below (&rng, plan.sectors);

  if (dev->lies == NULL || at >= plan.sectors)
    return;
  sim_count (SIM_LIE_LASTING);
  dev->lies[dev->start + at] = sim_chance (&rng, 80) ? LIE : 0;
  dev->flags[dev->start + at] |= SIM_LYING;
}

/*----------------------------------------------------------------------
 * The user
 */

static void
on_difference (void *context, const struct dm_mirror_difference *d)
{
  if (honest == NULL || sim_legs_of (d->wrong) & 1UL << honest->number || d->wrong == 0)
    sim_fail ("a scrub finds that legs %lx of %lx are wrong in %u+%u", d->wrong, d->legs, (unsigned) d->sector,
              (unsigned) d->count);
}

/* Returns false if it has not come to the end. */
static bool
scrub (bool repair)
{
  const struct dm_mirror_scrub how = { .repair = repair, .from = -1, .found = on_difference };
  sector_t at, count;

  sim_trace ("user: scrub%s", repair ? " and repair" : "");
  for (at = 0; at < dm_mirror_sectors (mirror); at += count)
    if (dm_mirror_scrub (mirror, &how, at, &count) == -EAGAIN)
      return false;
  return true;
}

static void
turn (void)
{
  turned_off = !turned_off;
  sim_count (SIM_SUMS_TURNED);
  sim_trace ("user: integrity %s", turned_off ? "off" : "on");
  dm_mirror_set_integrity (mirror, !turned_off);
}

void *
sim_sums_fiber (void *unused)
{
  unsigned int i, n = sim_below (&rng, 6);

  for (i = 0; i < n; i++) {
    sim_pause ();
    if (sim_chance (&rng, 10))
      scrub (sim_chance (&rng, 50));
    else if (honest != NULL)
      begin_to_lie ();
    else if (sim_chance (&rng, 15))
      turn ();
  }
  return NULL;
}

static bool
is_filled (void)
{
  struct dm_sum_status status;

  dm_sum_get_status (sums, &status);
  return status.copies == plan.num_copies && status.filled == dm_sum_blocks (plan.sectors) && sums->num_lacking == 0;
}

void
sim_check_sums (void)
{
  unsigned int i, tries;
  uint32_t s;

  if (!sim_with_sums)
    return;
  for (tries = 0; !is_filled () || !scrub (true); tries++) {
    if (tries == 300)
      sim_fail ("the checksums do not become complete, or a scrub does not end");
    sim_sleep (NSEC_PER_SEC);
  }
  for (i = 0; i < plan.num_legs; i++)
    for (s = 0; legs[i]->lies != NULL && sim_has_state (legs[i], DM_MIRROR_IN_SYNC) && s < legs[i]->sectors; s++)
      if (sim_shown (legs[i], s) != legs[i]->cached[s])
        sim_fail ("after a scrub, leg %u is still wrong in sector %u", i, s - legs[i]->start);
  if (!inspect_sums_known (mirror, 0, plan.sectors))
    sim_fail ("after a scrub, not all checksums are known");
}
