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
#include "sim-names.h"
#include "sim-plan.h"
#include "volume/scrub.h"
#include "volume/volume-private.h"

#define SECTOR DM_IO_SECTOR_SIZE
#define LIE (SIM_FOREIGN | SIM_FOREIGN >> 1)

static struct sim_rng rng;
static struct sim_device *devices[SIM_MAX_COPIES];
static struct sim_device *honest;       /* the leg that is spared; NULL: no leg lies */
static int honest_number;
static unsigned int misreads, lost_writes; /* of a thousand sectors */
static bool turned_off;                 /* by the user */
static struct dm_sum *sums;
static unsigned long at_start;          /* copies that were in use then */
static bool all_at_start;               /* and none was failing */
static bool exempt[SIM_MAX_SECTORS / DM_SUM_SECTORS]; /* for each block: it need not have a checksum */

bool
sim_has_liars (void)
{
  return honest != NULL;
}

/*----------------------------------------------------------------------
 * What the mirror says
 */

void
sim_judge_notice (const struct notice *notice)
{
  if (notice->kind == NOTICE_SUMS_LOST)
    sim_count (SIM_SUMS_LOST);
  if (notice->kind == NOTICE_LEG_WRONG)
    sim_count (SIM_LIAR_MENDED);
  if (notice->kind == NOTICE_DATA_LOST ||
      (notice->kind == NOTICE_LEG_WRONG && (honest == NULL || strcmp (notice->name, honest->spec) == 0)))
    sim_fail ("a false alarm: %s", notice->message);
  /* If no single leg is named, judge_scrub can tell why. */
  if (notice->kind == NOTICE_SCRUB_DIFFERENCE &&
      (honest == NULL || notice->leg == honest_number || (notice->leg < 0 && plan.num_legs == 2)))
    sim_fail ("a false alarm: %s", notice->message);
}

/*----------------------------------------------------------------------
 * The copies
 */

void
sim_make_sums (const struct sim_device *copy, bool beside)
{
  if (!sim_with_sums)
    return;
  devices[copy->number] = sim_device_new (SIM_SUMS, copy->number,
                                          dm_sum_sectors (plan.larger), 0);
  sim_names_add (devices[copy->number], beside, false);
}

/* Without it they stay as they were. */
const char *
sim_integrity_param (bool possible)
{
  if (!sim_with_sums || !possible || (phase.created && !phase.last && sim_chance (&rng, 30)))
    return NULL;
  return !turned_off || phase.last ? "on" : "off";
}

/* The smallest cache that integrity-cache= allows would hold all pages of these volumes. */
void
sim_follow_sums (void)
{
  unsigned int pages;

  sums = sim_with_sums && volume != NULL ? volume->sums : NULL;
  if (sums == NULL)
    return;
  turned_off = !dm_sum_is_on (sums);
  if (honest != NULL)
    honest_number = dm_mirror_leg_number (mirror, dm_mirror_find_leg (mirror, honest->spec));
  pages = sim_chance (&rng, 70) ? 1 : 2;
  sums->max_pages = pages;
  at_start = 0;
  FOR_EACH_COPY (i, sum_usable (sums))
    at_start |= 1UL << sim_device_of (sums->copies[i].region.bdev)->number;
  all_at_start = sums->failing == 0;
}

bool
sim_sums_are_faulty (void)
{
  unsigned int i;

  for (i = 0; i < sim_num_devices; i++)
    if (sim_devices[i]->kind == SIM_SUMS && sim_devices[i]->faulty)
      return true;
  return false;
}

/* While none can, writes fail (E5). */
bool
sim_sums_can_be_written (void)
{
  bool all = all_at_start;
  unsigned int i;

  for (i = 0; sim_with_sums && i < SIM_MAX_COPIES; i++)
    if (copies[i] != NULL && devices[i] != NULL && !copies[i]->remote) {
      const struct sim_device *leg = sim_beside (copies[i]);
      const bool good = !copies[i]->faulty && !copies[i]->closed && !devices[i]->faulty &&
        (leg == NULL || !leg->leaving);

      if (good && at_start & 1UL << i && devices[i]->is_open)
        return true;
      all = all && good;
    }
  return all || !sim_with_sums;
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
  struct sim_device *copy, *dev;
  struct sum_header header;

  if (!sim_with_sums || sim_chance (&rng, 70))
    return;
  copy = sim_pick_copy (&rng);
  dev = devices[copy->number];
  if (copy->remote || !dev->exists || dev->spared)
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
    overwrite (dev, sim_chance (&rng, 20) ? 0 :
               (1 + sum_directory_at (0)) * SUM_PAGE_SECTORS + sim_below (&rng, SUM_PAGE_SECTORS + 3), page);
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

/* A block that is listed as damaged and then torn by a crash has no checksum, and is left for the user to decide. */
static bool
may_cut (void)
{
  struct sim_record record;

  sim_record_read (&record, true, SIM_ALL_COPIES);
  return !record.damaged || !record.dirty;
}

void
sim_plan_sums (uint64_t seed)
{
  static const unsigned char rates[] = { 0, 0, 5, 50 };
  unsigned int i;

  honest = NULL;
  sums = NULL;
  sim_may_cut = NULL;
  if (!sim_with_sums)
    return;
  memset (exempt, 0, sizeof exempt);
  rng.state = seed * 3 + UINT64_C (0x300000003);
  turned_off = false;
  if (true) {
    turned_off = sim_chance (&rng, 10);
    return;
  }
  honest = legs[sim_below (&rng, plan.num_legs)];
  honest->spared = copies[0]->spared = devices[0]->spared = true;
  honest->bdev.late = 0;
  sim_may_cut = may_cut;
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

/* Returns its state. */
static enum scrub_state
judge_scrub (void)
{
  bool waiting;
  g_autofree struct scrub_record *record = scrub_get_record (volume_scrub (volume), &waiting);
  const struct scrub_difference *d;

  for (d = record->list; d < record->list + record->n; d++)
    if (honest == NULL || d->wrong & 1UL << honest_number || d->wrong == 0)
      sim_fail ("a scrub finds that legs %lx of %lx are wrong in %u+%u", (unsigned long) d->wrong,
                (unsigned long) d->legs, (unsigned) (d->offset / SECTOR), (unsigned) (d->length / SECTOR));
  return record->state;
}

static void
command_scrub (void)
{
  enum scrub_state state = judge_scrub ();
  uint64_t rate = sim_chance (&rng, 70) ? 0 : (uint64_t) plan.sectors * SECTOR / 5;

  if (state == SCRUB_NONE || sim_chance (&rng, 10))
    SIM_COMMAND (volume_scrub_start, "scrub start", .repair = sim_chance (&rng, 50), .rate = rate);
  else if (sim_chance (&rng, 30))
    SIM_COMMAND (volume_scrub_stop, "scrub stop");
  else if (state == SCRUB_RUNNING)
    SIM_COMMAND (volume_scrub_pause, "scrub pause");
  else
    SIM_COMMAND (volume_scrub_resume, "scrub resume");
}

static void
turn (void)
{
  sim_count (SIM_SUMS_TURNED);
  if (turned_off)
    SIM_COMMAND (volume_integrity_on, "integrity on");
  else
    SIM_COMMAND (volume_integrity_off, "integrity off");
  turned_off = !dm_sum_is_on (sums);
}

void *
sim_sums_fiber (void *unused)
{
  unsigned int i, n = sim_below (&rng, 6);

  if (judge_scrub () != SCRUB_NONE)
    sim_count (SIM_SCRUB_KEPT);
  for (i = 0; i < n; i++) {
    sim_pause ();
    if (sim_chance (&rng, 15))
      command_scrub ();
    else if (honest != NULL)
      begin_to_lie ();
    else if (sim_chance (&rng, 15))
      turn ();
  }
  return NULL;
}

static unsigned int
count_file_copies (void)
{
  unsigned int i, n = 0;

  for (i = 0; i < SIM_MAX_COPIES; i++)
    n += copies[i] != NULL && copies[i]->is_open && !copies[i]->remote;
  return n;
}

static bool
is_filled (void)
{
  struct dm_sum_status status;

  dm_sum_get_status (sums, &status);
  return status.copies == count_file_copies () &&
    status.filled == dm_sum_blocks (plan.sectors) && sums->num_lacking == 0;
}

static bool
is_scrubbed (void)
{
  return judge_scrub () == SCRUB_NONE;
}

static void
await (bool (*is_done) (void), const char *otherwise)
{
  unsigned int tries;

  for (tries = 0; !is_done (); tries++) {
    if (tries == 300)
      sim_fail ("%s", otherwise);
    sim_sleep (NSEC_PER_SEC);
  }
}

void
sim_check_sums (void)
{
  unsigned int i;
  uint32_t s;

  if (!sim_with_sums)
    return;
  await (is_filled, "the checksums do not become complete");
  if (!is_scrubbed ())
    SIM_COMMAND (volume_scrub_stop, "scrub stop");
  if (!SIM_COMMAND (volume_scrub_start, "scrub start", .repair = true))
    sim_fail ("a scrub cannot be started");
  await (is_scrubbed, "a scrub does not end");
  for (i = 0; i < plan.num_legs; i++)
    for (s = 0; legs[i]->lies != NULL && sim_has_state (legs[i], DM_MIRROR_IN_SYNC) && s < legs[i]->sectors; s++)
      if (sim_shown (legs[i], s) != legs[i]->cached[s])
        sim_fail ("after a scrub, leg %u is still wrong in sector %u", i, s - legs[i]->start);
  if (!inspect_sums_known (mirror, 0, plan.sectors))
    sim_fail ("after a scrub, not all checksums are known");
}
