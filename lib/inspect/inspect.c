/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/path.h"
#include "block-device/fan-out.h"
#include "block-device/file/open-file.h"
#include "block-device/file/timeout/probe.h"
#include "block-device/file/timeout/timeout.h"
#include "config/disk-list.h"
#include "dm-log/record.h"
#include "inspect/contents.h"
#include "inspect/inspect-private.h"
#include "inspect/inspect.h"
#include "inspect/sidecar.h"

/* A medium, and the copies of logs that have been read on it. */
struct known_medium {
  struct medium medium; /* first */
  GSList *logs;         /* struct known_log */
  struct identity assumed;
  sector_t log_sector; /* for read_wanted_log */
};

struct known_log {
  sector_t sector;
  struct membership *membership;
  char uuid[37];
  uint32_t later_version;
  bool is_unreadable;
};

struct inspections {
  GHashTable *media;     /* by their paths, as they were given and resolved */
  GHashTable *locations; /* by key_of */
  GPtrArray *disks;      /* NULL until they are needed */
  GPtrArray *all_media, *all_locations, *all_disks; /* own those */
  struct spec *wanted;
  bool wants_disks, is_assumed;
};

static const struct medium no_medium = { LOCATION_ABSENT, .path = (char *)"" };
static const struct inspection nothing = { .medium = &no_medium };

static void
free_log (void *data)
{
  membership_free (((struct known_log *)data)->membership);
  g_free (data);
}

static void
free_medium (void *data)
{
  struct known_medium *m = data;

  g_slist_free_full (m->logs, free_log);
  g_free (m->medium.path);
  g_free (m->medium.overlay);
  g_free (m);
}

static void
free_location (void *data)
{
  struct inspection *seen = data;

  spec_unref (seen->own_log);
  spec_unref (seen->link);
  g_free (seen);
}

struct inspections *
inspections_new (void)
{
  struct inspections *all = g_new0 (struct inspections, 1);

  all->media = g_hash_table_new_full (g_str_hash, g_str_equal, g_free, NULL);
  all->locations = g_hash_table_new_full (g_str_hash, g_str_equal, g_free, NULL);
  all->all_media = g_ptr_array_new_with_free_func (free_medium);
  all->all_locations = g_ptr_array_new_with_free_func (free_location);
  all->all_disks = g_ptr_array_new_with_free_func ((GDestroyNotify)g_ptr_array_unref);
  return all;
}

void
inspections_free (struct inspections *all)
{
  if (all == NULL)
    return;
  g_hash_table_destroy (all->media);
  g_hash_table_destroy (all->locations);
  g_ptr_array_unref (all->all_media);
  g_ptr_array_unref (all->all_locations);
  g_ptr_array_unref (all->all_disks);
  spec_unref (all->wanted);
  g_free (all);
}

static gboolean
is_local (void *key, void *seen, void *unused)
{
  return !inspection_is (seen, LOCATION_EXPORT);
}

void
inspections_renew (struct inspections *all)
{
  g_hash_table_remove_all (all->media);
  g_hash_table_foreach_remove (all->locations, is_local, NULL);
  all->disks = NULL;
}

/*----------------------------------------------------------------------
 * Copies of the log, and disk labels
 */

static bool
read_block (struct block_device *bdev, sector_t sector, void *block)
{
  struct io_region where = { bdev, sector, DISK_LABEL_BYTES / DM_IO_SECTOR_SIZE };

  return sector + where.count <= dm_bdev_sectors (bdev) &&
         dm_io_sync_vm (1, &where, READ, block, NULL) == 0;
}

/* Only partitions are read for this check. */
struct block_device *
inspect_refuse_partition (struct block_device *bdev, const char *name, char **error)
{
  struct stat st = { .st_mode = 0 };

  if (bdev != NULL && bdev->file != NULL)
    st = bdev->file->st;
  else if (bdev == NULL || stat (name, &st) == -1)
    return bdev;
  if (!S_ISBLK (st.st_mode))
    return bdev;

  g_autofree char *path =
    g_strdup_printf ("/sys/dev/block/%u:%u/partition", major (st.st_rdev), minor (st.st_rdev));
  unsigned char block[DISK_LABEL_BYTES];
  struct disk_label label;

  if (access (path, F_OK) == -1 || !read_block (bdev, 0, block) ||
      !disk_label_decode (block, true, &label))
    return bdev;

  g_autofree char *real = realpath (path, NULL);
  g_autofree char *above = g_canonicalize_filename ("../..", real != NULL ? real : path);
  g_autofree char *disk = g_path_get_basename (above);

  dm_bdev_close (bdev);
  bdev_open_failed (EINVAL, error,
                    "%s: is the partition that shows a disk of a mirror as in use; name the whole "
                    "disk, /dev/%s",
                    name, disk);
  return NULL;
}

struct block_device *
inspect_open_with (const char *name, struct dm_bdev_options options, char **error)
{
  options.flags |= DM_BDEV_READ_ONLY;
  return inspect_refuse_partition (dm_bdev_open (name, &options, error), name, error);
}

struct io_region
inspect_open (const char *path, char **error)
{
  struct block_device *bdev = inspect_open_with (
    path, (struct dm_bdev_options){ .flags = DM_BDEV_BUFFERED | BDEV_NO_LOCK }, error);

  return (struct io_region){ .bdev = bdev, .count = bdev != NULL ? dm_bdev_sectors (bdev) : 0 };
}

static struct known_log *
new_log (sector_t sector, struct membership *membership)
{
  struct known_log *log = g_new (struct known_log, 1);

  *log = (struct known_log){ sector, .membership = membership };
  if (membership != NULL)
    g_strlcpy (log->uuid, membership->log.uuid, sizeof log->uuid);
  return log;
}

static struct known_log *
add_log (struct known_medium *m, struct known_log *log)
{
  m->logs = g_slist_prepend (m->logs, log);
  return log;
}

/* BDEV may be NULL. */
static struct known_log *
read_log (struct block_device *bdev, sector_t sector)
{
  const sector_t size = bdev != NULL ? dm_bdev_sectors (bdev) : 0;
  const struct io_region region = { bdev, MIN (sector, size), size - MIN (sector, size) };
  struct log_description d = { .is_unreadable = false };
  g_autofree char *why = NULL;
  struct known_log *log = new_log (
    sector, bdev != NULL && log_describe_members (&region, &d, &why) ? membership_new (&d) : NULL);

  log->is_unreadable = d.is_unreadable;
  if (bdev != NULL && log->membership == NULL)
    log->later_version = dm_log_identify (&region, log->uuid);
  return log;
}

bool
inspect_has_text (struct block_device *bdev, const char *text)
{
  char block[DISK_LABEL_BYTES];

  return read_block (bdev, DISK_LABEL_SCRUB_SECTOR, block) &&
         memcmp (block, text, strlen (text) + 1) == 0;
}

/* The log on a disk records the id and the first sector of its leg. */
static bool
find_label_in_log (struct block_device *bdev, struct medium *m)
{
  const sector_t size = dm_bdev_sectors (bdev), at = MIN (DISK_LABEL_LOG_SECTOR, size);
  struct log_description d = { .is_unreadable = false };
  g_autofree char *why = NULL;
  g_autoptr (Membership) log =
    log_describe_members (&(struct io_region){ bdev, at, size - at }, &d, &why) ?
      membership_new (&d) :
      NULL;
  const char *id = log != NULL ? identity_label (membership_own_identity (log)) : NULL;
  const struct spec *leg = id != NULL ? log->legs[log->log.leg].place : NULL;

  m->is_unreadable = log == NULL && d.is_unreadable;
  if (leg == NULL || leg->sector <= DISK_LABEL_LOG_SECTOR || !g_uuid_string_is_valid (id))
    return false;
  m->label = (struct disk_label){ .data_sector = leg->sector };
  g_strlcpy (m->label.id, id, sizeof m->label.id);
  return true;
}

/* One bad sector does not hide a disk label: its second copy and the log show it, too. */
static bool
read_label (struct block_device *bdev, struct medium *m)
{
  unsigned char block[DISK_LABEL_BYTES];
  const bool has_first = read_block (bdev, 0, block);

  if (has_first && disk_label_decode (block, false, &m->label))
    return true;

  const bool has_second = read_block (bdev, DISK_LABEL_SECOND_SECTOR, block);
  const bool has_room = dm_bdev_sectors (bdev) > DISK_LABEL_LOG_SECTOR;

  m->is_label_damaged =
    (has_second && disk_label_decode (block, true, &m->label)) || find_label_in_log (bdev, m);
  m->is_unreadable =
    has_room && !has_first && !m->is_label_damaged && (!has_second || m->is_unreadable);
  return m->is_label_damaged;
}

bool
inspect_label (struct block_device *bdev, struct disk_label *label)
{
  struct medium m = { .kind = LOCATION_DISK };
  const bool found = read_label (bdev, &m);

  *label = m.label;
  return found;
}

bool
inspect_is_as_labelled (struct block_device *bdev, const struct disk_label *label, bool is_complete)
{
  struct disk_label_part *parts =
    disk_label_encode (label, is_complete, dm_bdev_sectors (bdev), dm_bdev_block_size (bdev));
  unsigned char *found = g_malloc (DISK_LABEL_PART_BYTES);
  bool is = true;

  for (unsigned int i = 0; i < DISK_LABEL_PARTS && is; i++) {
    struct io_region where = { bdev, parts[i].sector, parts[i].count };

    is = where.count == 0 || (dm_io_sync_vm (1, &where, READ, found, NULL) == 0 &&
                              memcmp (found, parts[i].data, where.count * DM_IO_SECTOR_SIZE) == 0);
  }
  g_free (found);
  g_free (parts);
  return is;
}

/* Partitioning tools keep the first copy of the disk label, as they keep boot code, and mkfs on a
 * partition does not reach it.  So a labelled disk may hold something else by now.
 */
static char *
find_overlay (const struct io_region *disk, const struct medium *m, bool has_log)
{
  const sector_t at = MIN (DISK_LABEL_SECOND_SECTOR, disk->count);

  if (has_log && !m->is_label_damaged &&
      (inspect_is_as_labelled (disk->bdev, &m->label, true) ||
       inspect_is_as_labelled (disk->bdev, &m->label, false)))
    return NULL;
  return contents_besides_label (disk, true) ?:
           contents_besides_label (&(struct io_region){ disk->bdev, at, disk->count - at }, true);
}

/* A disk that has been reused for something else may still have parts of its disk label. */
static void
read_disk (void *medium)
{
  struct known_medium *m = medium;
  const struct io_region disk = inspect_open (m->medium.path, NULL);

  m->medium.hardware = identity_of_path (m->medium.path, &m->medium.st, 0);
  if (disk.bdev != NULL && read_label (disk.bdev, &m->medium)) {
    const struct membership *log =
      add_log (m, read_log (disk.bdev, DISK_LABEL_LOG_SECTOR))->membership;

    m->medium.sectors = dm_bdev_sectors (disk.bdev);
    m->medium.overlay = find_overlay (&disk, &m->medium, log != NULL && !log->log.has_one_super);
    m->medium.is_suspect = inspect_has_text (disk.bdev, DISK_LABEL_SUSPECT);
  }
  dm_bdev_close (disk.bdev);
}

static void
read_wanted_log (void *medium)
{
  struct known_medium *m = medium;
  struct block_device *bdev = inspect_open (m->medium.path, NULL).bdev;

  add_log (m, read_log (bdev, m->log_sector));
  dm_bdev_close (bdev);
}

/* READER works on a copy of M, which is left to it if the medium hangs (P2). */
static bool
read_in_time (struct known_medium *m, void (*reader) (void *medium))
{
  struct known_medium *copy = g_memdup2 (m, sizeof *m);
  char *const path = m->medium.path, *const overlay = m->medium.overlay;

  copy->medium.path = g_strdup (path);
  copy->medium.overlay = NULL;
  copy->logs = NULL;
  if (!probe_read (path, &(struct probe_reader){ reader, free_medium, copy }))
    return false;
  m->medium = copy->medium;
  m->medium.path = path;
  m->medium.overlay = overlay ?: g_steal_pointer (&copy->medium.overlay);
  m->logs = g_slist_concat (g_steal_pointer (&copy->logs), m->logs);
  free_medium (copy);
  return true;
}

/*----------------------------------------------------------------------
 * Media and locations
 */

static enum location_kind
kind_of (const struct spec *spec, struct stat *st)
{
  if (spec->is_uri)
    return LOCATION_EXPORT;
  if (timeout_path_hangs (spec->absolute, NULL))
    return LOCATION_SILENT;
  if (stat (spec->absolute, st) == -1)
    return LOCATION_ABSENT;
  return S_ISREG (st->st_mode) ? LOCATION_FILE :
         S_ISBLK (st->st_mode) ? LOCATION_DISK :
                                 LOCATION_OTHER;
}

static struct known_medium *
add_medium (struct inspections *all, const char *path)
{
  struct known_medium *m = g_new0 (struct known_medium, 1);

  m->medium.path = g_strdup (path);
  g_ptr_array_add (all->all_media, m);
  g_hash_table_insert (all->media, g_strdup (path), m);
  return m;
}

static struct known_medium *
find_medium (struct inspections *all, const struct spec *spec)
{
  struct known_medium *m = g_hash_table_lookup (all->media, spec->absolute);

  if (m != NULL)
    return m;

  g_autofree char *path =
    spec->is_uri || all->is_assumed ? g_strdup (spec->absolute) : spec_canonical_path (spec);

  m = g_hash_table_lookup (all->media, path);
  if (m == NULL) {
    m = add_medium (all, path);
    if (spec->is_uri || !all->is_assumed)
      m->medium.kind = kind_of (spec, &m->medium.st);
    if (m->medium.kind == LOCATION_DISK && !read_in_time (m, read_disk))
      m->medium.kind = LOCATION_SILENT;
  }
  g_hash_table_insert (all->media, g_strdup (spec->absolute), m);
  return m;
}

static void
take_log (struct inspection *seen, const struct known_log *log)
{
  seen->log = log->membership;
  seen->later_version = log->later_version;
  seen->is_unreadable = log->is_unreadable;
  memcpy (seen->uuid, log->uuid, sizeof seen->uuid);
}

static void
look_at_log (struct known_medium *m, struct inspection *seen)
{
  for (const GSList *l = m->logs; l != NULL; l = l->next)
    if (((const struct known_log *)l->data)->sector == seen->sector) {
      take_log (seen, l->data);
      return;
    }
  m->log_sector = seen->sector;
  if (!read_in_time (m, read_wanted_log))
    add_log (m, new_log (seen->sector, NULL))->is_unreadable = true;
  take_log (seen, m->logs->data);
}

static struct spec *
read_link (const char *link)
{
  g_autofree char *target = timeout_path_hangs (link, NULL) ? NULL : g_file_read_link (link, NULL);
  g_autofree char *directory = g_path_get_dirname (link);
  g_autofree char *path = target != NULL ? realpath (link, NULL) : NULL;

  if (target != NULL && path == NULL)
    path = path_absolute (target, directory);
  return path != NULL ? spec_of_path (path, true) : NULL;
}

struct spec *
inspect_log_on_disk (const struct spec *spec, const struct disk_label *label)
{
  return spec_log_on (spec, DISK_LABEL_LOG_SECTOR, label->data_sector - DISK_LABEL_LOG_SECTOR);
}

static void
look_at_location (const struct inspections *all, struct known_medium *known,
                  const struct spec *spec, struct inspection *seen)
{
  const struct medium *m = &known->medium;
  const bool is_local = m->kind == LOCATION_FILE || m->kind == LOCATION_DISK;
  const bool is_labelled =
    m->label.id[0] != '\0' &&
    spec->sector == (spec->is_log ? DISK_LABEL_LOG_SECTOR : m->label.data_sector);

  if (is_labelled)
    seen->identity = identity_of_label (m->label.id);
  else if (spec->is_uri)
    seen->identity = identity_of_export (spec->absolute, spec->sector, 0);
  else if (is_local && !m->is_unreadable)
    seen->identity =
      all->is_assumed ? known->assumed : identity_of_path (m->path, &m->st, spec->sector);

  if (spec->is_log && is_local)
    look_at_log (known, seen);
  else if (!spec->is_log && is_labelled)
    seen->own_log = inspect_log_on_disk (spec, &m->label);
  else if (!spec->is_log && !spec->is_uri && m->kind != LOCATION_DISK) {
    g_autofree char *sidecar = g_strconcat (m->path, SIDECAR_LOG, NULL);

    seen->own_log = spec_of_path (sidecar, true);
    seen->link = all->is_assumed ? NULL : read_link (sidecar);
  }
}

static char *
key_of (const struct spec *spec)
{
  return g_strdup_printf ("%c%" G_GUINT64_FORMAT " %s", spec->is_log ? 'l' : 'r', spec->sector,
                          spec->absolute);
}

static const struct inspection *
look_up (const struct inspections *all, const struct spec *spec)
{
  g_autofree char *key = spec != NULL ? key_of (spec) : NULL;

  return key != NULL ? g_hash_table_lookup (all->locations, key) : &nothing;
}

static struct inspection *
add_location (struct inspections *all, const struct spec *spec)
{
  struct known_medium *m = find_medium (all, spec);
  struct inspection *seen = g_new (struct inspection, 1);

  *seen = (struct inspection){ &m->medium, .sector = spec->sector };
  g_ptr_array_add (all->all_locations, seen);
  g_hash_table_insert (all->locations, key_of (spec), seen);
  look_at_location (all, m, spec, seen);
  return seen;
}

const struct inspection *
inspect (struct inspections *all, const struct spec *spec)
{
  const struct inspection *seen = look_up (all, spec);

  return seen != NULL ? seen : add_location (all, spec);
}

static struct inspection *
add_export (struct inspections *all, const struct open_export *export)
{
  const struct spec *spec = export->spec;
  struct inspection *seen = add_location (all, spec);
  struct block_device *bdev = export->bdev;

  seen->export = (struct export_report){ .is_tried = true, .is_connected = bdev != NULL };
  if (bdev == NULL)
    return seen;
  seen->identity = identity_of_export (spec->absolute, spec->sector, bdev_replica (bdev));
  seen->export.mark = bdev_mark (bdev);
  if (bdev->leg_server != NULL) {
    seen->export.is_leg_server = true;
    seen->export.replica = bdev->leg_server->replica;
  }
  return seen;
}

struct served_log {
  struct inspection *seen;
  struct block_device *bdev;
  struct known_log *log;
};

static void
read_served_log (void *logs, unsigned int i)
{
  struct served_log *l = (struct served_log *)logs + i;

  l->log = read_log (l->bdev, l->seen->sector);
}

void
inspect_exports (struct inspections *all, unsigned int n, const struct open_export *exports)
{
  struct served_log logs[DM_IO_MAX_REGIONS];
  unsigned int num_logs = 0;

  for (const struct open_export *e = exports; e < exports + n; e++) {
    struct inspection *seen = add_export (all, e);

    if (e->bdev != NULL && e->spec->is_log)
      logs[num_logs++] = (struct served_log){ seen, .bdev = e->bdev };
  }
  fan_out (fan_out_first (num_logs), ULONG_MAX, read_served_log, logs);
  for (const struct served_log *l = logs; l < logs + num_logs; l++)
    take_log (l->seen, add_log ((struct known_medium *)l->seen->medium, l->log));
}

void
inspect_export (struct inspections *all, const struct spec *spec, const struct io_region *region)
{
  inspect_exports (all, 1, &(struct open_export){ spec, region->bdev });
}

static GPtrArray *
begin_disks (struct inspections *all)
{
  if (all->disks == NULL) {
    all->disks = spec_array_new ();
    g_ptr_array_add (all->all_disks, all->disks);
  }
  return all->disks;
}

const GPtrArray *
inspect_disks (struct inspections *all)
{
  g_auto (GStrv) paths = all->disks == NULL ? disk_list_readable () : NULL;

  for (char **path = paths; path != NULL && *path != NULL; path++) {
    struct spec *disk = spec_of_path (*path, false);

    if (disk != NULL)
      g_ptr_array_add (begin_disks (all), disk);
  }
  return begin_disks (all);
}

const struct inspection *
inspected (struct inspections *all, const struct spec *spec)
{
  const struct inspection *seen = look_up (all, spec);

  if (seen == NULL && all->wanted == NULL && !all->wants_disks)
    all->wanted = spec_ref ((struct spec *)spec);
  return seen != NULL ? seen : &nothing;
}

const GPtrArray *
inspected_disks (struct inspections *all)
{
  static const GPtrArray none = { .len = 0 };

  all->wants_disks |= all->disks == NULL && all->wanted == NULL;
  return all->disks != NULL ? all->disks : &none;
}

void
inspect_with_log (struct inspections *all, const struct spec *spec)
{
  AUTO_SPEC *part = inspection_expand (inspect (all, spec), spec);

  inspect (all, inspect (all, part != NULL ? part : spec)->own_log);
}

bool
inspections_catch_up (struct inspections *all)
{
  AUTO_SPEC *wanted = g_steal_pointer (&all->wanted);
  const GPtrArray *disks = all->wants_disks ? inspect_disks (all) : NULL;

  all->wants_disks = false;
  if (wanted != NULL)
    inspect (all, wanted);
  for (unsigned int i = 0; disks != NULL && i < disks->len; i++)
    inspect_with_log (all, disks->pdata[i]);
  return wanted != NULL || disks != NULL;
}

void
inspections_assume (struct inspections *all, const struct medium *medium,
                    const struct identity *identity, sector_t sector, struct membership *log)
{
  struct known_medium *m = add_medium (all, medium->path);
  char *path = m->medium.path;

  all->is_assumed = true;
  m->medium = *medium;
  m->medium.path = path;
  m->medium.overlay = g_strdup (medium->overlay);
  m->assumed = *identity;
  add_log (m, new_log (sector, log));
  begin_disks (all);
  if (medium->kind == LOCATION_DISK)
    g_ptr_array_add (all->disks, spec_of_path (path, false));
}

/*----------------------------------------------------------------------
 * Questions
 */

uint64_t
inspection_mtime (const struct inspection *seen)
{
  return inspection_exists (seen) ? clock_nsec (seen->medium->st.st_mtim) : 0;
}

bool
inspections_meet (const struct inspection *a, const struct inspection *b)
{
  return a != &nothing && a->sector == b->sector && strcmp (a->medium->path, b->medium->path) == 0;
}

bool
inspections_share_medium (const struct inspection *a, const struct inspection *b)
{
  const struct stat *x = &a->medium->st, *y = &b->medium->st;

  if (!inspection_exists (a) || a->medium->kind != b->medium->kind)
    return false;
  return S_ISBLK (x->st_mode) ? x->st_rdev == y->st_rdev :
                                x->st_dev == y->st_dev && x->st_ino == y->st_ino;
}

struct spec *
inspection_expand (const struct inspection *seen, const struct spec *spec)
{
  const struct disk_label *label = &seen->medium->label;

  if (label->id[0] == '\0' || spec->has_sector)
    return NULL;
  if (spec->is_log)
    return spec->has_count ? NULL : inspect_log_on_disk (spec, label);
  return label->flags & DISK_LABEL_NO_LEG ? NULL : spec_region_from (spec, label->data_sector);
}

bool
inspection_is_of_copy (const struct inspection *seen, const struct membership *own,
                       const struct membership *log)
{
  const char *hardware = identity_text (&seen->medium->hardware);

  if (own != NULL && strcmp (own->log.uuid, log->log.uuid) == 0 &&
      record_is_of_other_copy (own->log.record, log->log.record))
    return true;
  return own != NULL && seen->identity.kind == IDENTITY_LABEL &&
         record_hardware (own->log.record, seen->identity.text, hardware) == HARDWARE_SAME &&
         (record_hardware (log->log.record, seen->identity.text, hardware) != HARDWARE_SAME ||
          membership_slots_of (log, &seen->identity) == 0) &&
         record_hardware_differs (own->log.record, log->log.record);
}

bool
inspection_is_log_of (inspector *look, struct inspections *all, const struct spec *copy,
                      const struct spec *leg)
{
  if (copy == NULL || leg == NULL)
    return false;

  const struct inspection *seen = look (all, leg);

  if (copy->sector == DISK_LABEL_LOG_SECTOR && copy->sector + copy->count == leg->sector)
    return strcmp (look (all, copy)->medium->path, seen->medium->path) == 0;
  return seen->own_log != NULL && !copy->has_sector && !seen->own_log->has_sector &&
         strcmp (seen->own_log->absolute, copy->absolute) == 0;
}

int
inspection_own_slot (inspector *look, struct inspections *all, const struct membership *own)
{
  const struct log_description *d = &own->log;

  if (d->leg >= 0)
    return d->legs[d->leg].names.id != NULL ? d->leg : -1;
  FOR_EACH_SLOT (i, own)
    if (d->copy >= 0 && inspection_is_log_of (look, all, own->copies[d->copy], own->legs[i].place))
      return (int)i;
  return -1;
}
