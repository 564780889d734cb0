/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Histories with checksums.  All that other histories have happens in them, too, and the copies of the checksums
 * fail, are damaged and are replaced.  None of that may ever make the mirror say that data is lost, or blame a leg.
 * Legs that lie are in the histories of evidence.h.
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

static struct sim_rng rng;
static struct sim_device *devices[SIM_MAX_COPIES];
static bool turned_off;                 /* by the user */
static struct dm_sum *sums;
static unsigned long at_start;          /* copies that were in use then */
static unsigned long torn;              /* copies whose tables were damaged in this history */
static bool overruled;                  /* in this phase: writes under way have failed */
static bool journal_failed;             /* in this history */
static bool all_at_start;               /* and none was failing */

/*----------------------------------------------------------------------
 * What the mirror says
 */

void
sim_note_journal_lost (void)
{
  journal_failed = true;
}

void
sim_judge_notice (const struct notice *notice)
{
  journal_failed |= notice->kind == NOTICE_SUMS_COPY_FAILED;
  if (notice->kind == NOTICE_SUMS_LOST)
    sim_count (SIM_SUMS_LOST);
  if (notice->kind == NOTICE_WRITES_LOST && strstr (notice->message, "was overruled after the crash") != NULL) {
    sim_news++;                 /* E2: clients are told */
    overruled = true;
    /* Only a journal that could not be written, or was destroyed, may lack a write whose leg has kept it (E4). */
    if (journal_failed)
      sim_oracle_overruled ();
  }
  if (notice->kind == NOTICE_DATA_LOST && phase.overwritten)
    return;
  if (notice->kind == NOTICE_DATA_LOST || notice->kind == NOTICE_LEG_WRONG || notice->kind == NOTICE_SCRUB_DIFFERENCE)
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

  overruled = false;
  sums = sim_with_sums && volume != NULL ? volume->sums : NULL;
  if (sums == NULL)
    return;
  turned_off = !dm_sum_is_on (sums);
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

/* While none can, writes fail (E5).  One to a part of a block also has to read its checksum from some copy (I5). */
bool
sim_sums_can_be_written (void)
{
  bool all = all_at_start;
  unsigned int i;

  if (overruled)
    return false;
  for (i = 0; sim_with_sums && i < SIM_MAX_COPIES; i++)
    if (copies[i] != NULL && devices[i] != NULL && !copies[i]->remote) {
      const struct sim_device *leg = sim_beside (copies[i]);
      const bool good = !copies[i]->faulty && !copies[i]->closed && !devices[i]->faulty &&
        (leg == NULL || !leg->leaving);

      if (good && at_start & ~torn & 1UL << i && devices[i]->is_open)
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
  if (copy->remote || !dev->exists)
    return;
  sim_read_sectors (dev, 0, 1, page);
  if (dev->saved && sim_chance (&rng, 70)) {
    sim_count (SIM_SUMS_OLD);
    journal_failed = true;
    sim_set_back (dev);
  }
  else if (sim_chance (&rng, 70)) {
    sim_count (SIM_SUMS_TORN);
    sim_trace ("%s is damaged", dev->name);
    memset (page, 1 + sim_below (&rng, 255), SECTOR);
    const bool in_header = sim_chance (&rng, 20);

    journal_failed |= in_header;
    torn |= in_header ? 0 : 1UL << copy->number;
    overwrite (dev, in_header ? 0 :
               (1 + sum_directory_at (0)) * SUM_PAGE_SECTORS + sim_below (&rng, SUM_PAGE_SECTORS + 3), page);
  }
  else {                        /* even its tokens are right */
    sim_count (SIM_SUMS_FOREIGN);
    journal_failed = true;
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
  sums = NULL;
  journal_failed = false;
  torn = 0;
  if (!sim_with_sums)
    return;
  rng.state = seed * 3 + UINT64_C (0x300000003);
  turned_off = sim_chance (&rng, 10);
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
  const struct scrub_difference *d = record->list;

  if (record->n > 0)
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
  if (!sim_with_sums)
    return;
  await (is_filled, "the checksums do not become complete");
  if (!is_scrubbed ())
    SIM_COMMAND (volume_scrub_stop, "scrub stop");
  if (!SIM_COMMAND (volume_scrub_start, "scrub start", .repair = true))
    sim_fail ("a scrub cannot be started");
  await (is_scrubbed, "a scrub does not end");
  if (!inspect_sums_known (mirror, 0, plan.sectors))
    sim_fail ("after a scrub, not all checksums are known");
}
