/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <inttypes.h>
#include <string.h>

#include "base/memory.h"
#include "dm-mirror/extents.h"
#include "dm-mirror/jobs.h"
#include "dm-mirror/members/members.h"
#include "dm-mirror/repair/compare.h"
#include "dm-mirror/repair/mirror-damage.h"

/* Each backup reads all digests from its target.  This many take 2 MiB. */
#define FEW_EXTENTS (UINT64_C (1) << 18)

struct extents
extents_choose (sector_t volume, sector_t chunk)
{
  struct extents p = { volume, EXTENT_MIN_SECTORS };

  while (p.each < MIN (chunk, EXTENT_MAX_SECTORS) && extents_count (p) > FEW_EXTENTS)
    p.each *= 2;
  return p;
}

bool
extents_are_valid (struct extents p)
{
  return p.volume > 0 && p.volume <= INT64_MAX / DM_IO_SECTOR_SIZE &&
         p.each >= EXTENT_MIN_SECTORS && p.each <= EXTENT_MAX_SECTORS &&
         (p.each & (p.each - 1)) == 0;
}

struct extent *
extent_new (uint64_t index, uint64_t digest, size_t bytes)
{
  struct extent *extent = g_malloc (sizeof *extent + bytes);

  *extent = (struct extent){ index, digest, .bytes = bytes };
  return extent;
}

struct extent *
extent_of_zeroes (struct extents p, uint64_t index)
{
  return extent_new (index, digest_of (NULL, extents_sectors (p, index)), 0);
}

bool
extent_is_damaged (const struct extent *extent)
{
  return !memory_is_zero (extent->damaged, sizeof extent->damaged);
}

unsigned long
extents_sources (struct dm_mirror *m, sector_t sector, sector_t count)
{
  if (members_count_equal (m, sector, count) != count)
    return 0;
  return members_begin_read (m, sector, count).legs & ~members_offline (m) & ~members_unflushed (m);
}

bool
extents_have_damage (struct dm_mirror *m, sector_t sector, sector_t count)
{
  struct damage_range found;

  return mirror_damage_find (m, sector, count, DAMAGE_FAILS_READS | 1U << DAMAGE_UNDECIDED, &found);
}

bool
extents_can_give_up (struct dm_mirror *m, uint64_t ranges)
{
  return mirror_damage_can_skip (m, ranges);
}

/* Without a checksum, a leg that is away may be the one that differs. */
static bool
confirms (const struct comparison *s, const struct finding *f, const unsigned char *data)
{
  const bool is_agreed =
    f->verdict == VERDICT_AGREED && !f->unverified && f->right == members_all (s->mirror);

  return (f->verdict == VERDICT_PROVED || is_agreed) &&
         (f->data != NULL ? memcmp (data, f->data, BYTES (f->count)) == 0 :
                            memory_is_zero (data, BYTES (f->count)));
}

/* True if DATA, which a read has returned, is right although it lies in a listed range.  An inexact
 * range has sound blocks, too.
 */
static bool
is_sound (struct dm_mirror *m, const unsigned char *data, sector_t sector, sector_t count)
{
  JOBS_VISIT (m);
  struct comparison s = { .mirror = m };
  struct range_lock range;

  range_lock (m->ranges, &range, sector, count);
  bool is = mirror_damage_at (m, sector, count) < DAMAGE_UNDECIDED &&
            compare_run (&s, sector, count) == 0 && s.n > 0;
  range_unlock (m->ranges, &range);
  for (unsigned int i = 0; is && i < s.n; i++)
    is = confirms (&s, &s.findings[i], data + BYTES (s.findings[i].sector - sector));
  compare_clear (&s);
  return is;
}

/* False if a block cannot be read for another reason than damage. */
static bool
read_blocks (struct dm_mirror *m, struct extent *extent, sector_t sector, sector_t count)
{
  struct dm_io_result results[DM_IO_MAX_REGIONS];

  for (sector_t at = 0, block = 0; at < count; at += DM_SUM_SECTORS, block++) {
    const sector_t n = MIN (DM_SUM_SECTORS, count - at);
    unsigned char *data = extent->data + at * DM_IO_SECTOR_SIZE;
    const bool ok = dm_mirror_read (m, data, sector + at, n, results);

    if (extents_have_damage (m, sector + at, n) && !(ok && is_sound (m, data, sector + at, n)))
      extent->damaged[block / 8] |= 1U << (block % 8);
    else if (!ok)
      return false;
    if (!ok)
      memset (data, 0, n * DM_IO_SECTOR_SIZE);
  }
  return true;
}

struct extent *
extent_read (struct dm_mirror *m, struct extents p, uint64_t index, char **error)
{
  const sector_t sector = index * p.each, count = extents_sectors (p, index);
  g_autofree struct extent *extent = extent_new (index, DIGEST_UNKNOWN, count * DM_IO_SECTOR_SIZE);
  struct dm_io_result results[DM_IO_MAX_REGIONS];
  const bool ok = dm_mirror_read (m, extent->data, sector, count, results);
  const bool has_damage =
    extents_have_damage (m, sector, count) && !(ok && is_sound (m, extent->data, sector, count));

  if (!(has_damage ? read_blocks (m, extent, sector, count) : ok)) {
    *error = g_strdup_printf ("the volume cannot be read in the %zu bytes from offset %" PRIu64
                              "; 'dmioctl status' shows why",
                              extent->bytes, sector * DM_IO_SECTOR_SIZE);
    return NULL;
  }
  if (extent_is_damaged (extent))
    extent->right_digest = digest_by_sums (m, sector, count);
  else if (memory_is_zero (extent->data, extent->bytes))
    return extent_of_zeroes (p, index);
  extent->digest = digest_of (extent->data, count);
  return g_steal_pointer (&extent);
}

bool
extents_are_hole (struct dm_mirror *m, sector_t sector, sector_t count)
{
  struct bdev_extent status;

  return dm_mirror_extents (m, sector, count, &status, 1) == 1 && status.zero &&
         status.length >= count * DM_IO_SECTOR_SIZE;
}
