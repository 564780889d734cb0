/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include "dm-mirror/io/verify.h"
#include "dm-mirror/members/members.h"
#include "dm-mirror/repair/mirror-damage.h"

/* This many checksums are fetched at once. */
#define BATCH 256

void
verify_whole_blocks (const struct dm_mirror *m, sector_t *sector, sector_t *count)
{
  const sector_t end = MIN (dm_sum_blocks (*sector + *count) * DM_SUM_SECTORS, mirror_sectors (m));

  *sector -= *sector % DM_SUM_SECTORS;
  *count = end - *sector;
}

bool
verify_has_sums (const struct dm_mirror *m, sector_t sector, sector_t count)
{
  return dm_sum_is_on (m->sums) && sector % DM_SUM_SECTORS == 0 &&
         (count % DM_SUM_SECTORS == 0 || sector + count == mirror_sectors (m));
}

sector_t
verify_count_zero (struct dm_mirror *m, sector_t sector, sector_t count)
{
  const uint64_t first = sector / DM_SUM_SECTORS;
  struct damage_range damage;

  if (mirror_damage_find (m, sector, count, DAMAGE_ANY, &damage))
    count = MAX (damage.sector - damage.sector % DM_SUM_SECTORS, sector) - sector;
  if (count == 0 || !dm_sum_is_on (m->sums))
    return count;
  const uint64_t n = dm_sum_may_be_zero (m->sums, first, dm_sum_blocks (sector + count) - first);
  return n == 0 ? 0 : MIN ((first + n) * DM_SUM_SECTORS - sector, count);
}

sector_t
verify_count_right (struct dm_mirror *m, const void *data, sector_t sector, sector_t count)
{
  struct dm_sum_entry entries[BATCH];

  count = mirror_damage_count_sound (m, sector, count);
  if (!dm_sum_is_on (m->sums))
    return count;
  for (sector_t done = 0; done < count; done += DM_SUM_SECTORS) {
    const struct dm_sum_entry *entry = &entries[done / DM_SUM_SECTORS % BATCH];

    if (entry == entries)
      dm_sum_get (m->sums, (sector + done) / DM_SUM_SECTORS,
                  MIN (dm_sum_blocks (count - done), BATCH), entries);
    if (entry->trust == DM_SUM_EARLIER) /* a comparison makes it sure */
      return done;
    if (entry->trust == DM_SUM_UNKNOWN ?
          entry->unread :
          entry->sum != dm_sum_of ((const unsigned char *)data + BYTES (done), count - done))
      return done;
  }
  return count;
}

sector_t
verify_count_trusted (struct dm_mirror *m, sector_t sector, sector_t count, enum dm_sum_trust least)
{
  const uint64_t n =
    dm_sum_count_trusted (m->sums, sector / DM_SUM_SECTORS, dm_sum_blocks (count), least);

  return MIN (n * DM_SUM_SECTORS, count);
}

sector_t
verify_count_unsure (struct dm_mirror *m, sector_t sector, sector_t count)
{
  bool sure;
  const uint64_t n =
    dm_sum_count_alike (m->sums, sector / DM_SUM_SECTORS, dm_sum_blocks (count), &sure);

  return MIN ((sure ? 1 : n) * DM_SUM_SECTORS, count);
}

uint64_t
verify_ticket (struct dm_mirror *m, sector_t sector, sector_t count)
{
  const uint64_t ticket =
    verify_has_sums (m, sector, count) ? dm_sum_ticket (m->sums) : DM_SUM_NO_TICKET;

  FOR_EACH_LEG (i, members_in_doubt (m) & members_in_sync (m))
    if (dm_log_in_doubt (m->log, 1UL << i, sector, count))
      return DM_SUM_NO_TICKET;
  return ticket;
}

bool
verify_get_sure_sums (struct dm_mirror *m, sector_t sector, sector_t count, uint64_t *sums)
{
  const uint64_t n = dm_sum_blocks (count);
  struct dm_sum_entry entries[COMPARE_BLOCKS];

  g_assert (n <= COMPARE_BLOCKS);
  if (!verify_has_sums (m, sector, count) || members_unflushed (m) != 0 ||
      members_count_equal (m, sector, count) != count)
    return false;
  dm_sum_get (m->sums, sector / DM_SUM_SECTORS, n, entries);
  for (uint64_t i = 0; i < n; i++) {
    if (entries[i].trust != DM_SUM_SURE)
      return false;
    sums[i] = entries[i].sum;
  }
  return true;
}

void
verify_sum_blocks (const void *data, sector_t count, uint64_t *sums)
{
  for (sector_t done = 0; done < count; done += DM_SUM_SECTORS)
    *sums++ = dm_sum_of ((const unsigned char *)data + BYTES (done), count - done);
}

bool
verify_decides_all (const struct dm_mirror *m)
{
  struct dm_sum_status status = { .on = false };

  if (dm_sum_is_on (m->sums))
    dm_sum_get_status (m->sums, &status);
  return status.on && status.filled * DM_SUM_SECTORS >= mirror_sectors (m) && !status.alone;
}
