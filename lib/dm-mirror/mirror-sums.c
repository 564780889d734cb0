/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The checksums, as the mirror sees them: by sectors, and compared with data.  Nothing here reads or writes a leg. */

#include <config.h>

#include <glib.h>

#include "dm-mirror/mirror-damage.h"
#include "dm-mirror/mirror-integrity.h"
#include "dm-mirror/mirror.h"

/* So many checksums are got or set at once. */
#define BATCH 256

static unsigned int
batch_of (sector_t count)
{
  return MIN (dm_sum_blocks (count), BATCH);
}

void
mirror_whole_blocks (const struct dm_mirror *m, sector_t *sector, sector_t *count)
{
  sector_t end = MIN (dm_sum_blocks (*sector + *count) * DM_SUM_SECTORS, mirror_sectors (m));

  *sector -= *sector % DM_SUM_SECTORS;
  *count = end - *sector;
}

bool
mirror_can_verify (const struct dm_mirror *m, sector_t sector, sector_t count)
{
  return dm_sum_is_on (m->sums) && sector % DM_SUM_SECTORS == 0 &&
    (count % DM_SUM_SECTORS == 0 || sector + count == mirror_sectors (m));
}

uint64_t
mirror_ticket (struct dm_mirror *m, sector_t sector, sector_t count)
{
  uint64_t ticket = dm_sum_ticket (m->sums);

  FOR_EACH_LEG (i, __atomic_load_n (&m->in_doubt, __ATOMIC_ACQUIRE) & mirror_in_sync (m))
    if (dm_log_in_doubt (m->log, 1UL << i, sector, count))
      return DM_SUM_NO_TICKET;
  return ticket;
}

/* How many of COUNT sectors are in blocks that have their checksums in DATA, or have none that is sure.  With DATA
 * NULL, in blocks that have one that is sure.
 */
static sector_t
count_good (struct dm_mirror *m, const unsigned char *data, sector_t sector, sector_t count)
{
  struct dm_sum_entry entries[BATCH], *entry;
  sector_t done;

  for (done = 0; done < count; done += DM_SUM_SECTORS) {
    entry = &entries[done / DM_SUM_SECTORS % BATCH];
    if (entry == entries)
      dm_sum_get (m->sums, (sector + done) / DM_SUM_SECTORS, batch_of (count - done), entries);
    if (data == NULL ? !entry->sure :
        entry->sure && entry->sum != dm_sum_of (data + done * DM_IO_SECTOR_SIZE, count - done))
      return done;
  }
  return count;
}

sector_t
mirror_count_right (struct dm_mirror *m, const void *data, sector_t sector, sector_t count)
{
  return count_good (m, data, sector, mirror_damage_count_sound (m, sector, count));
}

bool
mirror_sums_are_sure (struct dm_mirror *m, sector_t sector, sector_t count)
{
  return count_good (m, NULL, sector, count) == count;
}

sector_t
mirror_count_zero (struct dm_mirror *m, sector_t sector, sector_t count)
{
  uint64_t first = sector / DM_SUM_SECTORS, end;
  struct damage_range damage;

  if (mirror_damage_find (m, sector, count, DAMAGE_ANY, &damage))
    count = MAX (damage.sector - damage.sector % DM_SUM_SECTORS, sector) - sector;
  if (count == 0 || !dm_sum_is_on (m->sums))
    return count;
  end = first + dm_sum_may_be_zero (m->sums, first, dm_sum_blocks (sector + count) - first);
  return end == first ? 0 : MIN (end * DM_SUM_SECTORS - sector, count);
}

void
mirror_set_sums (struct dm_mirror *m, uint64_t ticket, const void *data, sector_t sector, sector_t count)
{
  uint64_t sums[BATCH];
  unsigned int i, n;
  sector_t done;

  if (data == NULL) {
    dm_sum_set_zero (m->sums, ticket, sector / DM_SUM_SECTORS, dm_sum_blocks (count));
    return;
  }
  for (done = 0; done < count; done += n * DM_SUM_SECTORS) {
    n = batch_of (count - done);
    for (i = 0; i < n; i++)
      sums[i] = dm_sum_of ((const unsigned char *) data + done * DM_IO_SECTOR_SIZE + i * DM_SUM_BYTES,
                           count - done - i * DM_SUM_SECTORS);
    dm_sum_set (m->sums, ticket, (sector + done) / DM_SUM_SECTORS, n, sums);
  }
}

bool
mirror_sums_are_complete (struct dm_mirror *m)
{
  return dm_sum_filled (m->sums) * DM_SUM_SECTORS >= mirror_sectors (m);
}
