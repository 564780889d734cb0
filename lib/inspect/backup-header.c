/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <string.h>

#include <xxhash.h>

#include "base/memory.h"
#include "inspect/backup-header.h"
#include "inspect/contents.h"
#include "inspect/inspect.h"
#include "inspect/sidecar.h"

#define MAGIC "DMIO BAK"
#define OFFSET_BIAS 86400U
/* Earlier releases know only the first.  A header gets the second if they would do harm (B8). */
enum { FORMAT_PLAIN = 1, FORMAT_POINTS };

/* All but the damaged ranges is in the first sector, so it is not torn. */
struct stored_header {
  char magic[8];
  uint64_t format, state, volume, extent, instant, mtime, writer, table_hash;
  char uuid[40], name[184];
  uint64_t hash;
  uint64_t rest_hash, number, flags, verified, undo_at;
  struct backup_keep keep;
  uint32_t utc_offset; /* plus OFFSET_BIAS; 0: it is not known */
  struct backup_signature signatures[BACKUP_SIGNATURES];
  char unused[48];
  struct backup_damage damage;
};
static_assert (sizeof (struct stored_header) == BACKUP_BLOCK);

static uint64_t
hash_header (const struct stored_header *s)
{
  return XXH3_64bits (s, offsetof (struct stored_header, hash));
}

static uint64_t
hash_rest (const struct stored_header *s)
{
  const size_t at = offsetof (struct stored_header, number);

  return XXH3_64bits ((const char *)s + at, sizeof *s - at);
}

/* Between little endian and the order of this machine. */
static void
swap_lists (struct backup_keep *keep, struct backup_damage *d)
{
  for (size_t i = 0; i < BACKUP_PERIODS; i++)
    keep->counts[i] = GUINT16_TO_LE (keep->counts[i]);
  d->n = GUINT64_TO_LE (d->n);
  for (struct backup_range *r = d->ranges; r < d->ranges + BACKUP_DAMAGED_RANGES; r++)
    *r = (struct backup_range){ GUINT64_TO_LE (r->sector), GUINT64_TO_LE (r->count) };
}

static void
swap_signatures (struct backup_signature *to, const struct backup_signature *from)
{
  for (size_t i = 0; i < BACKUP_SIGNATURES; i++)
    to[i] =
      (struct backup_signature){ GUINT32_TO_LE (from[i].before), GUINT32_TO_LE (from[i].after) };
}

static bool
decode_rest (const struct stored_header *s, struct backup_header *h)
{
  if (GUINT64_FROM_LE (s->rest_hash) != hash_rest (s))
    return GUINT64_FROM_LE (s->format) == FORMAT_PLAIN;
  h->number = GUINT64_FROM_LE (s->number);
  h->flags = GUINT64_FROM_LE (s->flags);
  h->verified = GUINT64_FROM_LE (s->verified);
  h->undo_at = GUINT64_FROM_LE (s->undo_at);
  h->keep = s->keep;
  h->has_utc_offset = s->utc_offset != 0;
  h->utc_offset = h->has_utc_offset ? (int32_t)(GUINT32_FROM_LE (s->utc_offset) - OFFSET_BIAS) : 0;
  h->damage = s->damage;
  swap_lists (&h->keep, &h->damage);
  swap_signatures (h->signatures, s->signatures);
  return h->damage.n <= BACKUP_DAMAGED_RANGES;
}

sector_t
backup_header_at (const struct io_region *region, bool is_sidecar)
{
  return is_sidecar ? 0 : (region->count / BACKUP_SECTORS - 1) * BACKUP_SECTORS;
}

enum backup_found
backup_header_read (const struct io_region *region, bool is_sidecar, struct backup_header *h)
{
  char block[BACKUP_BLOCK];

  if (region->count < BACKUP_SECTORS ||
      contents_read (region, backup_header_at (region, is_sidecar), BACKUP_SECTORS, block) !=
        CONTENTS_DATA)
    return BACKUP_NOT_FOUND;
  return backup_header_decode (block, h);
}

enum backup_found
backup_header_decode (const char block[BACKUP_BLOCK], struct backup_header *h)
{
  struct stored_header s;

  memcpy (&s, block, sizeof s);
  memcpy (s.magic, MAGIC, sizeof s.magic); /* so that the hash also shows rot in that */

  const bool has_magic = memcmp (block, MAGIC, sizeof s.magic) == 0;
  const bool has_hash = GUINT64_FROM_LE (s.hash) == hash_header (&s);
  if (!has_magic || !has_hash)
    return has_magic || has_hash ? BACKUP_DAMAGED : BACKUP_NOT_FOUND;

  const uint64_t state = GUINT64_FROM_LE (s.state);
  if (GUINT64_FROM_LE (s.format) > FORMAT_POINTS || state < BACKUP_NEW || state > BACKUP_CHANGED)
    return BACKUP_OF_LATER_RELEASE;
  *h = (struct backup_header){
    .state = state,
    .extents = { GUINT64_FROM_LE (s.volume), GUINT64_FROM_LE (s.extent) },
    .instant = GUINT64_FROM_LE (s.instant),
    .mtime = GUINT64_FROM_LE (s.mtime),
    .writer = GUINT64_FROM_LE (s.writer),
    .table_hash = GUINT64_FROM_LE (s.table_hash),
  };
  memcpy (h->uuid, s.uuid, sizeof h->uuid - 1);
  memcpy (h->name, s.name, sizeof h->name - 1);

  const bool is_valid = extents_are_valid (h->extents) && g_uuid_string_is_valid (h->uuid) &&
                        g_utf8_validate (h->name, -1, NULL) && decode_rest (&s, h);
  return is_valid ? BACKUP_FOUND : BACKUP_DAMAGED;
}

void
backup_header_encode (const struct backup_header *h, char block[BACKUP_BLOCK])
{
  const bool is_plain = !backup_keeps_points (h) && h->damage.n == 0 &&
                        !(h->flags & (BACKUP_HAS_UNDO | BACKUP_IS_SNAPSHOT | BACKUP_HAS_POINTS));
  struct stored_header s = {
    .format = GUINT64_TO_LE (is_plain ? FORMAT_PLAIN : FORMAT_POINTS),
    .state = GUINT64_TO_LE (h->state),
    .volume = GUINT64_TO_LE (h->extents.volume),
    .extent = GUINT64_TO_LE (h->extents.each),
    .instant = GUINT64_TO_LE (h->instant),
    .mtime = GUINT64_TO_LE (h->mtime),
    .writer = GUINT64_TO_LE (h->writer),
    .table_hash = GUINT64_TO_LE (h->table_hash),
    .number = GUINT64_TO_LE (h->number),
    .flags = GUINT64_TO_LE (h->flags),
    .verified = GUINT64_TO_LE (h->verified),
    .undo_at = GUINT64_TO_LE (h->undo_at),
    .keep = h->keep,
    .utc_offset = GUINT32_TO_LE (h->has_utc_offset ? (uint32_t)h->utc_offset + OFFSET_BIAS : 0),
    .damage = h->damage,
  };
  memcpy (s.magic, MAGIC, sizeof s.magic);
  g_strlcpy (s.uuid, h->uuid, sizeof s.uuid);
  g_strlcpy (s.name, h->name, sizeof s.name);
  s.hash = GUINT64_TO_LE (hash_header (&s));
  swap_lists (&s.keep, &s.damage);
  swap_signatures (s.signatures, h->signatures);
  s.rest_hash = GUINT64_TO_LE (hash_rest (&s));
  memcpy (block, &s, sizeof s);
}

bool
backup_keeps_points (const struct backup_header *h)
{
  return !memory_is_zero (&h->keep, sizeof h->keep);
}

static int64_t
gap_after (const struct backup_range *r)
{
  return (int64_t)(r[1].sector - r->sector - r->count);
}

static void
add_range (struct backup_damage *d, struct backup_range range)
{
  struct backup_range all[BACKUP_DAMAGED_RANGES + 1];
  uint64_t at = d->n++, closest = 0;

  memcpy (all, d->ranges, sizeof d->ranges);
  for (; at > 0 && all[at - 1].sector > range.sector; at--)
    all[at] = all[at - 1];
  all[at] = range;
  for (uint64_t i = 1; i + 1 < d->n; i++)
    if (gap_after (&all[i]) < gap_after (&all[closest]))
      closest = i;

  struct backup_range *r = &all[closest];
  if (d->n > BACKUP_DAMAGED_RANGES || (d->n > 1 && gap_after (r) <= 0)) {
    r->count = MAX (r->count, r[1].sector + r[1].count - r->sector);
    memmove (r + 1, r + 2, (--d->n - closest - 1) * sizeof *r);
  }
  memcpy (d->ranges, all, d->n * sizeof *all);
}

void
backup_damage_add (struct backup_damage *d, struct extents extents, const struct extent *extent)
{
  const sector_t count = extents_sectors (extents, extent->index);

  for (sector_t at = 0; at < count; at += DM_SUM_SECTORS)
    if (extent_is_damaged_at (extent, at))
      add_range (d, (struct backup_range){ extent->index * extents.each + at,
                                           MIN (DM_SUM_SECTORS, count - at) });
}

sector_t
backup_damage_count (const struct backup_damage *d, sector_t sector, sector_t count)
{
  sector_t listed = 0;

  for (const struct backup_range *r = d->ranges; r < d->ranges + d->n; r++)
    if (r->sector < sector + count && sector < r->sector + r->count)
      listed += MIN (r->sector + r->count, sector + count) - MAX (r->sector, sector);
  return listed;
}

bool
backup_header_in_file (const char *sidecar, struct backup_header *h)
{
  if (sidecar_file_mode (sidecar) == 0)
    return false;

  const struct io_region region = inspect_open (sidecar, NULL);
  const bool found = region.bdev != NULL && backup_header_read (&region, true, h) == BACKUP_FOUND;
  dm_bdev_close (region.bdev);
  return found;
}

bool
backup_header_in_sidecar (const char *path, struct backup_header *h)
{
  g_autofree char *sidecar = g_strconcat (path, BACKUP_SIDECAR, NULL);
  g_autofree char *log = g_strconcat (path, SIDECAR_LOG, NULL);

  return sidecar_file_mode (log) == 0 && backup_header_in_file (sidecar, h);
}

bool
backup_header_behind (const struct io_region *region, struct backup_header *h)
{
  const struct io_region device = contents_whole (region->bdev);

  return backup_header_read (region, false, h) == BACKUP_FOUND ||
         (region->count < device.count && backup_header_read (&device, false, h) == BACKUP_FOUND &&
          region->sector < h->extents.volume && !contents_are_blank (region));
}
