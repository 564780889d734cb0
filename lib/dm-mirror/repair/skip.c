/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* A resync leaves out a block that no leg in sync can read (S7).  It writes nothing there, since a
 * target may still have the block.  So the target joins with data that must not be served.
 *
 * The block is listed as skipped, which fails its reads whatever becomes of its checksum.  The
 * checksum alone would not do: a crash makes it unsure, and the user can turn it off.
 */

#include <config.h>

#include <inttypes.h>

#include "base/memory.h"
#include "dm-mirror/io/leg-io.h"
#include "dm-mirror/io/verify.h"
#include "dm-mirror/jobs.h"
#include "dm-mirror/repair/mirror-damage.h"
#include "dm-mirror/repair/remote-compare.h"
#include "dm-mirror/repair/repair-io.h"
#include "dm-mirror/repair/repair-private.h"

/* So often in a row a leg has to read a sound block, before another counts as a bad sector. */
#define STEADY_READS 24

/* True if the next read of these sectors comes from the medium, or nothing can make it do so. */
static bool
uncache (struct dm_mirror *m, unsigned int leg, sector_t sector, sector_t count)
{
  if (remote_compare_legs (m, 1UL << leg) != 0)
    return remote_compare_uncache (m, 1UL << leg, sector, count) != 0;
  return bdev_is_on_server (members_bdev (m, leg)) ||
         leg_io_uncache (m, 1UL << leg, sector, count) != 0;
}

/* A bad cable fails some of the reads of any block. */
static bool
reads_steadily (struct dm_mirror *m, unsigned int leg, sector_t sector, sector_t count)
{
  unsigned char data[DM_SUM_BYTES];

  for (unsigned int i = 0; i < STEADY_READS; i++) {
    uncache (m, leg, sector, count);
    if (leg_io_read (m, leg, data, sector, count, NULL) != 0)
      return false;
  }
  return true;
}

/* For a leg that has no data but the block at BAD.  A hole fails only if the whole leg does. */
static bool
reads_hole (struct dm_mirror *m, unsigned int leg, sector_t bad)
{
  sector_t at = bad < DM_SUM_SECTORS ? DM_SUM_SECTORS : 0, count = 1;

  if (at >= mirror_sectors (m))
    return true;
  verify_whole_blocks (m, &at, &count);
  return reads_steadily (m, leg, at, count);
}

static bool
is_among (sector_t block, const sector_t *blocks, size_t n)
{
  while (n > 0 && blocks[n - 1] != block)
    n--;
  return n > 0;
}

/* True if the leg can read other data than the block at BAD.  Holes and caches answer through a bad
 * cable, too; so unless the medium has answered, most tries have to succeed.  Several places
 * can lead to one block, which is tried once.
 */
static bool
answers_elsewhere (struct dm_mirror *m, unsigned int leg, sector_t bad)
{
  const sector_t end = mirror_sectors (m);
  const sector_t places[] = {
    0, end / 4, end / 2, end - end / 4, end - 1, bad + COMPARE_SECTORS, bad + DM_SUM_SECTORS
  };
  sector_t tried[G_N_ELEMENTS (places) + 1] = { bad / DM_SUM_SECTORS };
  unsigned char data[DM_SUM_BYTES];
  unsigned int good = 0, failed = 0;

  for (size_t i = 0; i < G_N_ELEMENTS (places); i++) {
    sector_t at = MIN (places[i], end - 1) / DM_SUM_SECTORS * DM_SUM_SECTORS, count = 1;

    at += leg_io_count_zero (m, 1UL << leg, at, end - at);
    if (at == end || is_among (at / DM_SUM_SECTORS, tried, good + failed + 1))
      continue;
    tried[good + failed + 1] = at / DM_SUM_SECTORS;
    verify_whole_blocks (m, &at, &count);
    const bool is_of_medium = uncache (m, leg, at, count);

    if (leg_io_read (m, leg, data, at, count, NULL) != 0)
      failed++;
    else if (good == 0 && !reads_steadily (m, leg, at, count))
      return false;
    else if (is_of_medium)
      return true;
    else
      good++;
  }
  return good + failed > 0 ? good > failed : reads_hole (m, leg, bad);
}

/* The block is read once more at the end, since an error of the whole leg may just have ended. */
static bool
have_bad_sectors (struct dm_mirror *m, const struct finding *f, unsigned long legs)
{
  unsigned char data[DM_SUM_BYTES];

  FOR_EACH_LEG (i, legs)
    if (!answers_elsewhere (m, i, f->sector) ||
        leg_io_read (m, i, data, f->sector, f->count, NULL) != EIO)
      return false;
  return (legs & members_offline (m)) == 0 && (legs | f->wrong) == members_in_sync (m);
}

bool
skip_block (struct dm_mirror *m, const struct finding *f, unsigned long bad, unsigned long targets)
{
  const bool is_new = f->listed != DAMAGE_SKIPPED;
  const bool was_wrong = is_new && f->listed != DAMAGE_NONE && f->listed != DAMAGE_UNREADABLE;
  const unsigned long lacking = was_wrong ? ~0UL : targets | f->wrong;

  if (is_new && (dm_log_room_for_skipped (m->log) == 0 || !have_bad_sectors (m, f, bad) ||
                 !mirror_damage_skip (m, f->sector, f->count, lacking)))
    return false;
  mirror_damage_add_lacking (m, lacking);
  if (is_new)
    members_notify (
      m, f->source, NOTICE_DATA_LOST,
      ": %" PRIu64 " bytes at offset %" PRIu64 " cannot be read from any region in sync, "
      "so the resync leaves them out, and reads of them fail; write them again from a backup",
      BYTES (f->count), BYTES (f->sector));
  return mirror_damage_commit (m);
}

/* Sector by sector, since the resync may have copied those that could be read. */
static bool
would_zero (const struct finding *f, const unsigned char *data)
{
  for (uint64_t at = 0; at < BYTES (f->count); at += DM_IO_SECTOR_SIZE)
    if ((f->data == NULL || memory_is_zero (f->data + at, DM_IO_SECTOR_SIZE)) &&
        !memory_is_zero (data + at, DM_IO_SECTOR_SIZE))
      return true;
  return false;
}

/* The named leg may never have got the block.  So a leg that is known to have it goes first, and
 * zeroes, as on a new disk, overwrite no data.
 */
bool
skip_take_named (const struct comparison *s, struct finding *f)
{
  struct dm_mirror *m = s->mirror;
  const unsigned long holders = s->read & s->legs & ~mirror_damage_lacking (m);
  unsigned char data[DM_SUM_BYTES];

  compare_overrule (s, f, FIRST (holders == 0 || holders & s->named ? s->named : holders));
  FOR_EACH_LEG (i, holders == 0 ? s->lacking : 0)
    if (leg_io_read (m, i, data, f->sector, f->count, NULL) == 0 && would_zero (f, data)) {
      members_notify (m, i, NOTICE_DATA_LOST,
                      ": it has data in the lost block at offset %" PRIu64
                      " where the region of --repair-from has zeroes; name this region instead, or "
                      "write the block",
                      BYTES (f->sector));
      return false;
    }
  return true;
}

/* The write also marks the chunk out of sync on the legs that are away. */
bool
skip_restore (const struct comparison *s, const struct finding *f, bool served)
{
  struct dm_mirror *m = s->mirror;
  const unsigned int losses = members_losses (m);

  mirror_damage_add_lacking (m, f->verdict == VERDICT_UNDECIDED ? s->legs : f->wrong);
  if (!findings_is_conclusive (f) || f->unverified || f->keeps_sum)
    return false;
  findings_report_unverified (s, f, true);
  return repair_io_write_durably (s, f, members_all (m), s->bad & s->legs & ~s->lacking) &&
         findings_learn (s, f, served) && mirror_damage_cure (m, f->sector, f->count, losses) &&
         mirror_damage_record (m);
}

bool
dm_mirror_give_up (struct dm_mirror *m, sector_t sector, sector_t count)
{
  JOBS_VISIT (m);
  struct range_lock range;

  range_lock (m->ranges, &range, sector, count);
  const bool is_listed = mirror_damage_skip (m, sector, count, ~0UL);
  range_unlock (m->ranges, &range);
  return is_listed && mirror_damage_commit (m);
}
