/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Searches for logs of other mirrors.  A log can be at any sector of a device, and a search of all
 * would take hours: so it covers the locations that people choose.
 */

#include <config.h>

#include <inttypes.h>
#include <string.h>
#include <sys/stat.h>

#include "dm-log/log-describe.h"
#include "inspect/backup-header.h"
#include "inspect/contents.h"
#include "inspect/foreign.h"
#include "inspect/inspect-private.h"
#include "inspect/inspect.h"
#include "inspect/mounted.h"
#include "inspect/sidecar.h"

/* Every sector is searched within these distances of the start and the end of a device, */
#define HEAD_SECTORS (2 * MIB)
#define TAIL_SECTORS (10 * MIB)
/* and the first sectors of each MiB within this distance of its end. */
#define SPARSE_SECTORS (128 * MIB)

struct search {
  const struct spec *spec;
  const struct io_region *region;
  const char *own;
  struct io_region device;
  bool unreadable; /* then a server may take its timeout for each further read */
  struct foreign found;
};

void
foreign_clear (struct foreign *foreign)
{
  g_clear_pointer (&foreign->uuid, g_free);
  g_clear_pointer (&foreign->evidence, g_free);
}

static void
found_backup (struct search *s, const struct backup_header *h)
{
  s->found.uuid = g_strdup (h->uuid);
  s->found.evidence = g_strdup_printf ("holds a backup of mirror %s", h->uuid);
}

/* True if a valid copy of another log is in WHERE; then *D is to be cleared. */
static bool
read_log (const struct search *s, const struct io_region *where, struct log_description *d)
{
  g_autofree char *error = NULL;

  if (!log_describe (where, d, &error))
    return false;
  if (g_strcmp0 (d->uuid, s->own) != 0)
    return true;
  log_description_clear (d);
  return false;
}

/*----------------------------------------------------------------------
 * On the device
 */

static bool
overlaps (const struct io_region *region, sector_t sector, sector_t count)
{
  return sector < region->sector + region->count && region->sector < sector + count;
}

/* Does the log have a leg in the region?  LOCATION is what the log records for itself, or NULL. */
static bool
has_leg_there (const struct search *s, const struct log_description *d, const struct spec *location)
{
  bool has = false;

  for (unsigned int i = 0; i < d->num_legs && !has; i++) {
    const char *id = d->legs[i].names.id;
    AUTO_SPEC *leg = id != NULL ? spec_parse_region (id, NULL) : NULL;

    has = leg != NULL && overlaps (s->region, leg->sector, d->legs[i].sectors) &&
          (location == NULL || strcmp (leg->absolute, location->absolute) == 0 ||
           spec_is_same_path (leg, location));
  }
  return has;
}

/* A log that says that it is at another sector is only a file in a file system on the device. */
static char *
judge (const struct search *s, const struct log_description *d, sector_t at)
{
  const char *text = d->places[d->copy];
  AUTO_SPEC *location = text != NULL ? spec_parse_log (text, NULL) : NULL;

  if (at == s->region->sector)
    return g_strdup_printf ("is the log of mirror %s", d->uuid);
  if ((location == NULL || location->sector == at) &&
      (overlaps (s->region, at, dm_log_least_sectors (d->volume, d->chunk)) ||
       has_leg_there (s, d, location)))
    return g_strdup_printf ("is a part of mirror %s, whose log is at sector %" PRIu64 " of %s",
                            d->uuid, at, s->spec->is_uri ? "the export" : s->spec->device);
  return NULL;
}

static void
try_sector (struct search *s, sector_t at)
{
  const struct io_region where = { s->device.bdev, at, s->device.count - at };
  struct log_description d;

  if (s->found.uuid != NULL || !read_log (s, &where, &d))
    return;
  if (d.copy >= 0) /* else this is the second superblock, or the block before the first */
    s->found.evidence = judge (s, &d, at);
  if (s->found.evidence != NULL) {
    s->found.uuid = g_strdup (d.uuid);
    s->found.is_sure = true;
  }
  log_description_clear (&d);
}

/* All blocks of a log have the magic.  The first of a run is a superblock, the other of which may
 * be blank.
 */
static void
scan (struct search *s, sector_t from, sector_t count)
{
  g_autofree char *buffer = NULL;
  enum contents_read read;

  if (s->found.uuid != NULL || s->unreadable || from >= s->device.count || count == 0)
    return;
  count = MIN (count, s->device.count - from);
  buffer = g_malloc (count * DM_IO_SECTOR_SIZE);
  read = contents_read (&s->device, from, count, buffer);
  s->unreadable = read == CONTENTS_UNREADABLE;
  for (sector_t i = 0; i < count && read == CONTENTS_DATA; i++) {
    const char *sector = buffer + i * DM_IO_SECTOR_SIZE;

    if (!log_has_magic (sector) || (i >= LOG_BLOCK_SECTORS && log_has_magic (sector - LOG_BLOCK)))
      continue;
    try_sector (s, from + i);
    if (from + i >= LOG_BLOCK_SECTORS)
      try_sector (s, from + i - LOG_BLOCK_SECTORS);
  }
}

static void
search_device (struct search *s)
{
  const sector_t size = s->device.count, tail = size - MIN (size, TAIL_SECTORS);
  const sector_t spot =
    MAX (2 * LOG_BLOCK, dm_bdev_block_size (s->device.bdev)) / DM_IO_SECTOR_SIZE;
  struct backup_header backup;

  scan (s, s->region->sector, spot);
  scan (s, s->region->sector + s->region->count, spot);
  scan (s, 0, MIN (HEAD_SECTORS, tail));
  scan (s, tail, TAIL_SECTORS);
  for (sector_t at = (size - MIN (size, SPARSE_SECTORS)) / MIB * MIB; at < tail; at += MIB)
    scan (s, at, spot);
  if (s->found.uuid == NULL && !s->unreadable && backup_header_behind (s->region, &backup))
    found_backup (s, &backup);
}

/*----------------------------------------------------------------------
 * In sidecars
 */

static void
try_sidecar (struct search *s, const char *file)
{
  g_autofree char *path = g_strconcat (file, SIDECAR_LOG, NULL);
  AUTO_SPEC *sidecar = spec_of_path (path, true);
  g_autoptr (Inspections) all = inspections_new ();
  struct backup_header backup;

  if (s->found.uuid == NULL && s->region->count > 0 && backup_header_in_sidecar (file, &backup))
    found_backup (s, &backup);

  const struct membership *log = s->found.uuid == NULL ? inspect (all, sidecar)->log : NULL;

  if (log != NULL && g_strcmp0 (log->log.uuid, s->own) != 0)
    s->found = (struct foreign){
      .uuid = g_strdup (log->log.uuid),
      .evidence = g_strdup_printf ("%s is the log of mirror %s, so this may be a leg of that", path,
                                   log->log.uuid),
      .is_sure = membership_slots_of (log, &inspect (all, s->spec)->identity) != 0,
    };
}

/* Hard links can be found only in the same directory. */
static void
search_links (struct search *s, const char *file, const struct stat *st)
{
  g_autofree char *directory = g_path_get_dirname (file);
  g_autoptr (GDir) entries = g_dir_open (directory, 0, NULL);
  const char *name;

  while (entries != NULL && (name = g_dir_read_name (entries)) != NULL) {
    g_autofree char *path = g_build_filename (directory, name, NULL);
    struct stat other;

    if (lstat (path, &other) == 0 && other.st_dev == st->st_dev && other.st_ino == st->st_ino)
      try_sidecar (s, path);
  }
}

static void
search_sidecars (struct search *s)
{
  g_autofree char *file = mounted_backing_file (s->spec);
  struct stat st;

  if (file == NULL)
    file = spec_canonical_path (s->spec);
  if (stat (file, &st) == -1 || !S_ISREG (st.st_mode))
    return;
  try_sidecar (s, file);
  if (st.st_nlink > 1)
    search_links (s, file, &st);
}

struct foreign
foreign_find (const struct spec *spec, const struct io_region *region, const char *own)
{
  struct search s = {
    .spec = spec, .region = region, .own = own, .device = contents_whole (region->bdev)
  };

  if (!region->bdev->endless)
    search_device (&s);
  if (!spec->is_uri)
    search_sidecars (&s);
  return s.found;
}
