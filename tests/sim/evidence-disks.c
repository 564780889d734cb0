/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The disks of a history, and what goes wrong with them: at any time, and in any block. */

#include <config.h>

#include <errno.h>
#include <string.h>

#include <glib.h>

#include "base/memory.h"
#include "evidence.h"
#include "sim-names.h"

/* NOLINTBEGIN(bugprone-macro-parentheses) */
#define FOR_EACH_DEVICE(dev, d)                                                                    \
  for (struct sim_device **dev = sim_devices; dev < sim_devices + sim_num_devices; dev++)          \
    if (disk_of (*dev) == (d))
/* NOLINTEND(bugprone-macro-parentheses) */

static struct disk *
disk_of (const struct sim_device *dev)
{
  return &history.disks[dev->number];
}

static sim_value
garbage (void)
{
  return SIM_FOREIGN + tick ();
}

/*----------------------------------------------------------------------
 * What the devices tell
 */

static void
store (struct sim_device *dev, uint32_t sector, sim_value value)
{
  struct disk *d = disk_of (dev);

  oracle_leg_write (d, sector, value);
  if (value == dev->cached[sector])
    return;
  if (d->loses_write[sector]) {
    sim_trace ("%s: loses the write of sector %u", dev->name, sector);
    sim_count (EV_LOST_WRITE);
    d->loses_write[sector] = false;
    oracle_lie (d, sector / BLOCK_SECTORS);
    return;
  }
  dev->cached[sector] = value;
  oracle_leg_changed (d, sector / BLOCK_SECTORS);
}

static void
after_read (struct sim_device *dev, uint32_t sector, uint32_t count, unsigned char *data)
{
  struct disk *d = disk_of (dev);

  for (uint32_t b = sector / BLOCK_SECTORS; b * BLOCK_SECTORS < sector + count; b++)
    oracle_leg_read (d, b);
  for (uint32_t s = sector; s < sector + count; s++)
    if (d->misread[s / BLOCK_SECTORS]) {
      sim_trace ("%s: misreads sector %u", dev->name, s);
      sim_count (EV_MISREAD);
      d->misread[s / BLOCK_SECTORS] = false;
      sim_encode (data + (s - sector) * SECTOR, garbage (), s);
      oracle_misread (d, s / BLOCK_SECTORS);
    }
}

void
sim_check_leg_write (struct sim_device *dev, uint32_t sector, uint32_t count)
{
  oracle_leg_request (disk_of (dev), sector, count);
}

void
sim_cache_lost (struct sim_device *dev)
{
  for (uint32_t b = 0; dev->kind == SIM_LEG && b < history.blocks; b++)
    oracle_leg_changed (disk_of (dev), b);
}

/* The rest of what the devices tell or ask is of no interest here. */

void
sim_update_losses (void)
{
}

void
sim_note_change (void)
{
}

void
sim_note_open (struct sim_device *dev)
{
}

void
sim_note_bad (struct sim_fiber *fiber, struct sim_device *dev, uint32_t sector)
{
}

bool
sim_is_alone (const struct sim_device *dev)
{
  return false;
}

bool
sim_is_assembling (void)
{
  return false;
}

/*----------------------------------------------------------------------
 * Disks
 */

static struct sim_device *
new_device (enum sim_kind kind, uint32_t sectors, bool remote)
{
  static const unsigned char write_back[] = { 0, 10, 90 };
  struct sim_device *dev = sim_device_new (kind, history.n_disks, sectors, 0);

  dev->remote = remote;
  dev->write_back = write_back[pick (0, 2)];
  sim_names_add (dev, history.beside, kind == SIM_LEG);
  return dev;
}

struct disk *
disk_new (bool with_leg, bool with_log, bool remote)
{
  const uint32_t sectors = history.blocks * BLOCK_SECTORS;
  struct disk *d = &history.disks[history.n_disks];

  if (history.n_disks == MAX_DISKS)
    return NULL;
  if (with_leg) {
    d->leg = new_device (SIM_LEG, sectors, remote);
    d->leg->store = store;
    d->leg->after_read = after_read;
    d->missed = ALL_CHUNKS;
  }
  if (with_log) {
    d->log = new_device (SIM_COPY, dm_log_new_copy_sectors (sectors, DM_LOG_MIN_CHUNK), false);
    d->sums = new_device (SIM_SUMS, dm_sum_sectors (sectors), false);
  }
  history.n_disks++;
  return d;
}

static struct disk *
pick_disk (void)
{
  return &history.disks[pick (0, history.n_disks - 1)];
}

struct disk *
disk_pick_leg (void)
{
  struct disk *d = pick_disk ();

  while (!d->named)
    d = d == history.disks ? &history.disks[history.n_disks - 1] : d - 1;
  return d;
}

uint32_t
disk_pick_block (void)
{
  return chance (85) ? history.hot[pick (0, G_N_ELEMENTS (history.hot) - 1)] :
                       pick (0, history.blocks - 1);
}

bool
disks_suffice (const struct disk *without)
{
  bool leg = false, log = false;

  FOR_EACH_DISK (d)
    if (d != without && !d->dead) {
      leg |= d->in_sync && !d->retiring;
      log |= d->current;
    }
  return leg && log && !history.starting;
}

/*----------------------------------------------------------------------
 * Lies
 */

/* A block that should not be zero becomes so, or one of its sectors gets VALUE.  The time of the
 * file stays. */
static void
rot (struct disk *d, uint32_t sector, sim_value value)
{
  static const sim_value zeroes[BLOCK_SECTORS];
  const uint32_t b = sector / BLOCK_SECTORS;

  if (value == 0 && contents_match (b, zeroes))
    return;
  sim_trace ("%s: block %u rots: sector %u is %u", d->leg->name, b, sector, value);
  for (uint32_t s = b * BLOCK_SECTORS; s < (b + 1) * BLOCK_SECTORS; s++)
    if (s == sector || value == 0) {
      d->leg->cached[s] = d->leg->stable[s] = value;
      d->leg->flags[s] &= ~SIM_ALLOCATED;
    }
  oracle_lie (d, b);
}

void
disk_rot (void)
{
  const uint32_t b = disk_pick_block (), sector = b * BLOCK_SECTORS + pick (0, BLOCK_SECTORS - 1);
  const sim_value value = chance (20) ? 0 : garbage ();
  const bool all = chance (15), alike = chance (50);
  const struct disk *one = disk_pick_leg ();

  sim_count (all ? EV_ROT_ALL : EV_ROT);
  if (oracle_is_recent (b))
    sim_count (EV_ROT_RECENT);
  FOR_EACH_DISK (d) {
    if (d->named && d->dead)
      sim_count (EV_ROT_DEGRADED);
    if (d->named && (all || d == one))
      rot (d, sector, alike ? value : garbage ());
  }
}

/* The next write of a block, or of one sector of it. */
static void
lose_write (void)
{
  const uint32_t first = disk_pick_block () * BLOCK_SECTORS, part = pick (0, BLOCK_SECTORS - 1);
  const bool all = chance (15), whole = chance (80);
  const struct disk *one = disk_pick_leg ();

  FOR_EACH_DISK (d)
    for (uint32_t i = 0; (all || d == one) && i < BLOCK_SECTORS; i++)
      d->loses_write[first + i] |= whole || i == part;
}

static void
misread (void)
{
  disk_pick_leg ()->misread[disk_pick_block ()] = true;
}

/* One that is not zero, if there is any. */
static uint32_t
pick_used_sector (struct sim_device *dev)
{
  unsigned char data[SECTOR];
  uint32_t chosen = 0, n = 0;

  for (uint32_t s = 0; s < dev->sectors - dev->room; s++) {
    if (dev->cached_block[s / (SIM_BLOCK / SECTOR)] == NULL)
      continue;
    sim_read_sectors (dev, s, 1, data);
    if (!memory_is_zero (data, SECTOR) && pick (0, n++) == 0)
      chosen = s;
  }
  return chosen;
}

static void
garble (struct disk *d, uint32_t sector, uint32_t count, unsigned char byte)
{
  unsigned char data[SECTOR];

  sim_trace ("%s: sectors %u+%u become %#x", d->sums->name, sector, count, byte);
  sim_count (EV_SUMS_GARBLED);
  memset (data, byte, sizeof data);
  for (uint32_t s = sector; s < MIN (sector + count, d->sums->sectors - d->sums->room); s++) {
    sim_write_sector (d->sums, s, data, sim_now);
    sim_complete (d->sums, s, 1, true);
  }
  d->garbled = true;
  history.garblings++;
  oracle_sums_shaken ();
}

void
disk_garble_sums (void)
{
  struct disk *one = pick_disk ();

  if (one->sums == NULL || !one->sums->exists)
    return;
  const uint32_t sector = pick_used_sector (one->sums), count = chance (70) ? 1 : pick (2, 32);
  const unsigned char byte = chance (60) ? 0 : pick (1, 255);
  const bool all = chance (20);

  FOR_EACH_DISK (d)
    if (d == one || (all && d->sums != NULL && d->sums->exists))
      garble (d, sector, count, byte);
  oracle_review ();
}

/*----------------------------------------------------------------------
 * Errors
 */

static uint64_t
some_time (void)
{
  static const uint64_t longest[] = { NSEC_PER_SEC / 1000, NSEC_PER_SEC, 15 * NSEC_PER_SEC };

  return sim_now + sim_next (&sim_plan) % longest[pick (0, 2)];
}

static void
begin_trouble (struct disk *d, uint64_t until)
{
  history.troubled = true;
  d->trouble_until = MAX (d->trouble_until, until);
  FOR_EACH_DISK (other)
    other->must_compare = false;
  status_doubt_copies (d);
  status_doubt_leg (d);
}

static void
disconnect (struct disk *d, uint64_t until)
{
  d->unreadable_until = MAX (d->unreadable_until, until);
  begin_trouble (d, until);
  FOR_EACH_DEVICE (dev, d) {
    (*dev)->dead = d->dead;
    sim_disconnect (*dev, until);
  }
}

static void
go_away (void)
{
  struct disk *d = pick_disk ();

  sim_count (EV_AWAY);
  disconnect (d, MAX (some_time (), d->trouble_until));
}

void
disk_die (void)
{
  struct disk *d = pick_disk ();

  if (d->dead || !disks_suffice (d))
    return;
  sim_trace ("disk %u dies", (unsigned int)(d - history.disks));
  sim_count (EV_DEAD);
  d->dead = true;
  disconnect (d, sim_now);
}

void
disk_return (struct disk *d)
{
  if (!d->dead)
    return;
  sim_trace ("disk %u is back", (unsigned int)(d - history.disks));
  sim_count (EV_RETURN);
  d->dead = false;
  d->log_in_use = d->log != NULL;
  FOR_EACH_DEVICE (dev, d) {
    (*dev)->dead = false;
    (*dev)->present = true;
  }
}

void
disk_restart (struct disk *d)
{
  d->trouble_until = d->unreadable_until = 0;
  FOR_EACH_DEVICE (dev, d) {
    if (d->dead)
      (*dev)->present = false;
    else
      sim_device_heal (*dev);
  }
}

void
disk_touch (struct disk *d)
{
  if (d->leg->remote || !disks_suffice (d))
    return;
  sim_trace ("%s: touched", d->leg->name);
  sim_count (EV_TOUCH);
  sim_edited_now (d->leg);
  d->touched = true;
  d->missed = ALL_CHUNKS;
  status_doubt_leg (d);
}

static void
refuse_changes (struct sim_device *dev, unsigned int kinds, uint64_t until)
{
  sim_trace ("%s: fails (%u) until %f", dev->name, kinds, until / 1e9);
  dev->failing = kinds;
  dev->fail_chance = 100;
  dev->fail_errno = kinds == SIM_FAIL_WRITE ? ENOSPC : EIO;
  dev->fail_until = until;
}

/* Mostly the disk is full: checksums need more room, and the legs and the log have theirs. */
static void
fail_sums (void)
{
  const unsigned int kinds = chance (70) ? SIM_FAIL_WRITE : pick (1, 7);
  const struct disk *one = pick_disk ();
  const uint64_t until = some_time ();
  const bool all = chance (50);

  sim_count (all ? EV_ALL_SUMS_FULL : EV_SUMS_FULL);
  FOR_EACH_DISK (d)
    if (d->sums != NULL && (all || d == one)) {
      if (kinds & SIM_FAIL_READ)
        d->unreadable_until = MAX (d->unreadable_until, until);
      begin_trouble (d, until);
      refuse_changes (d->sums, kinds, until);
    }
}

static void
fail_leg (void)
{
  struct disk *d = disk_pick_leg ();
  const uint64_t until = some_time ();

  sim_count (EV_LEG_ERRORS);
  begin_trouble (d, until);
  refuse_changes (d->leg, chance (50) ? SIM_FAIL_WRITE : SIM_FAIL_FLUSH, until);
}

void
disk_strike (void)
{
  static void (*const faults[]) (void) = {
    disk_rot,   disk_rot, disk_rot, disk_rot, disk_rot, disk_rot,  lose_write,       lose_write,
    lose_write, misread,  misread,  go_away,  disk_die, fail_sums, disk_garble_sums, fail_leg,
  };

  faults[pick (0, G_N_ELEMENTS (faults) - 1)]();
}
