/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The header of a backup and its table of digests (B2). */

#include <config.h>

#include <errno.h>
#include <inttypes.h>
#include <string.h>
#include <unistd.h>

#include "backup/target/target-private.h"
#include "base/clock.h"
#include "base/memory.h"
#include "block-device/file/open-file.h"
#include "inspect/contents.h"
#include "inspect/sidecar.h"

#define PER_BLOCK (BACKUP_BLOCK / sizeof (uint64_t))

/* So many round sizes are tried for a disk whose former size is not recorded. */
#define ROUND_SIZES 1024

sector_t
backup_metadata_sectors (struct extents extents)
{
  return label_bytes (extents) / DM_IO_SECTOR_SIZE;
}

uint64_t
backup_least_bytes (struct extents extents)
{
  return (extents.volume + backup_metadata_sectors (extents) + BACKUP_SECTORS - 1) /
         BACKUP_SECTORS * BACKUP_BLOCK;
}

const char *
backup_flaw (const struct backup_header *h)
{
  return h->state == BACKUP_CHANGED ? "it was changed by somebody else, or is damaged" :
                                      "the last backup to it has not ended";
}

static sector_t
header_at (const struct backup_metadata *m)
{
  return backup_header_at (&m->region, m->is_sidecar);
}

static sector_t
table_at (const struct backup_metadata *m)
{
  return m->is_sidecar ? BACKUP_SECTORS :
                         header_at (m) - label_table_blocks (m->header.extents) * BACKUP_SECTORS;
}

/*----------------------------------------------------------------------
 * Reading
 */

static bool
read_header (const struct backup_metadata *m, struct backup_header *h)
{
  const struct io_region region = m->region; /* or the analyser takes *H, inside *M, for const */
  const enum backup_found found = backup_header_read (&region, m->is_sidecar, h);

  if (found == BACKUP_OF_LATER_RELEASE)
    return task_fail (m->task, "%s: is a backup of a later release of dmio; use that",
                      m->region.bdev->name);
  return found == BACKUP_FOUND &&
         backup_metadata_sectors (h->extents) + (m->is_sidecar ? 0 : h->extents.volume) <=
           m->region.count;
}

bool
backup_sidecar_lags (struct task *task, const char *path)
{
  g_autofree char *clone = g_strconcat (path, BACKUP_CLONE, NULL);
  g_autofree char *sidecar = g_strconcat (clone, BACKUP_SIDECAR, NULL);
  struct backup_metadata m = { task, .is_sidecar = true };
  struct stat st;

  if (access (clone, F_OK) == 0 || sidecar_file_mode (sidecar) == 0 || stat (path, &st) == -1)
    return false;
  m.region = inspect_open (sidecar, NULL);

  const bool lags = m.region.bdev != NULL && read_header (&m, &m.header) &&
                    m.header.state == BACKUP_CONSISTENT &&
                    m.header.mtime == clock_nsec (st.st_mtim);
  backup_close (&m);
  return lags;
}

enum backup_sidecar
backup_sidecar_at (const char *path)
{
  struct backup_header h;
  struct stat st;

  if (lstat (path, &st) == -1)
    return SIDECAR_IS_ABSENT;
  if (!S_ISREG (st.st_mode) || st.st_size % BACKUP_BLOCK != 0)
    return SIDECAR_IS_OTHER;

  const struct io_region region = inspect_open (path, NULL);
  const bool is_ours =
    region.bdev != NULL &&
    (backup_header_read (&region, true, &h) == BACKUP_FOUND || contents_are_blank (&region));
  dm_bdev_close (region.bdev);
  return is_ours ? SIDECAR_IS_OURS : SIDECAR_IS_OTHER;
}

static char *
find_sidecar (struct task *task, const struct spec *spec)
{
  if (spec->is_uri || spec->has_sector || spec->has_count)
    return NULL;

  g_autofree char *path = spec_canonical_path (spec);
  g_autofree char *sidecar =
    g_strconcat (path, backup_sidecar_lags (task, path) ? BACKUP_CLONE : "", BACKUP_SIDECAR, NULL);
  return sidecar_file_mode (sidecar) != 0 ? g_steal_pointer (&sidecar) : NULL;
}

bool
backup_is_replica (const struct io_region *image)
{
  const struct block_device *bdev = image->bdev;

  return bdev != NULL && bdev->leg_server != NULL && bdev->leg_server->replica.id != 0;
}

/* The volume in a backup may be a guest's disk, and begin with the disk label of the guest's
 * mirror.  The header then lies behind all of that LEG.  Any other header is only data in the leg.
 */
static sector_t
find_leg_end (struct inspections *all, const struct spec *given, const struct spec *leg,
              const struct spec *log)
{
  if (log == NULL || !leg->has_sector || given->has_sector)
    return 0;

  const struct membership *inner = inspect (all, log)->log;

  if (inner != NULL)
    return leg->sector + inner->log.volume;
  return disk_label_tail (&inspect (all, leg)->medium->label) > 0 ? leg->sector : 0;
}

static bool
read_header_behind_leg (struct backup_metadata *m)
{
  return m->leg_end != 0 && m->region.bdev != NULL && read_header (m, &m->header) &&
         m->leg_end <= m->header.extents.volume;
}

/* A leg may also have been copied over an earlier backup, and have left its header.  Then the
 * backup has another first extent than that with the label, as it has if that extent has rotted.
 */
static bool
is_leg_in_backup (struct backup_metadata m)
{
  if (!read_header_behind_leg (&m))
    return false;

  const bool is = backup_load_table (&m) &&
                  (!m.has_point || m.digests[0] == DIGEST_UNKNOWN ||
                   m.digests[0] == backup_io_digest (m.task, &m.region, m.header.extents, 0));

  backup_close (&m);
  return is;
}

bool
backup_find (struct backup_metadata *m, struct task *task, struct spec *spec,
             const struct io_region *image)
{
  g_autoptr (Inspections) all = inspections_new ();
  AUTO_SPEC *leg = NULL;
  AUTO_SPEC *log = member_find_log (all, spec, &leg);
  g_autofree char *sidecar = log == NULL ? find_sidecar (task, spec) : NULL, *why = NULL;

  *m = (struct backup_metadata){ task, *image, .is_sidecar = sidecar != NULL, .spec = spec };
  if (sidecar != NULL && (m->region = inspect_open (sidecar, &why)).bdev == NULL)
    return task_fail (task, "%s: %s", sidecar, why != NULL ? why : g_strerror (errno));
  m->leg_end = find_leg_end (all, spec, leg, log);
  m->is_leg = (log != NULL && !is_leg_in_backup (*m)) || backup_is_replica (image);

  struct backup_metadata behind = *m;

  if (m->is_leg && leg != NULL && read_header_behind_leg (&behind))
    m->ambiguous_leg = leg->sector;
  return task_is_ok (task) && !m->is_leg && m->region.bdev != NULL && read_header (m, &m->header);
}

bool
backup_check_unambiguous (const struct backup_metadata *m)
{
  return m->ambiguous_leg == 0 ||
         task_fail (
           m->task,
           "%s: is either a backup that is damaged at its start, or a leg that was copied "
           "over a backup; add ,sector=0 for the backup, or give it to 'dmioctl import' or "
           "'dmioctl create --from' with ,sector=%" PRIu64 " for the leg",
           m->spec->text, m->ambiguous_leg);
}

static bool
find_at_size (struct backup_metadata *m, const char *uuid, uint64_t blocks)
{
  struct backup_metadata smaller = *m;

  smaller.region.count = blocks * BACKUP_SECTORS;
  if (!task_may_continue (m->task) || !read_header (&smaller, &smaller.header) ||
      (uuid != NULL && strcmp (smaller.header.uuid, uuid) != 0) ||
      (m->is_leg && !is_leg_in_backup (smaller)))
    return false;
  *m = smaller;
  m->is_leg = false;
  return true;
}

bool
backup_find_in_enlarged (struct backup_metadata *m, const char *uuid, uint32_t blocks)
{
  const uint64_t all = m->region.count / BACKUP_SECTORS;
  const uint64_t step =
    MAX (UINT64_C (1) << g_bit_storage (all / ROUND_SIZES), (1U << 20) / BACKUP_BLOCK);

  for (uint64_t size = blocks; size < all; size += UINT64_C (1) << 32)
    if (find_at_size (m, uuid, size))
      return true;
  for (uint64_t size = all / step * step; size > 0; size -= step)
    if (find_at_size (m, uuid, size))
      return true;
  return false;
}

bool
backup_load_table (struct backup_metadata *m)
{
  const uint64_t blocks = label_table_blocks (m->header.extents);

  if (!backup_resize_table (m, m->header.extents))
    return false;

  const int err = label_read_table (&m->header, m->digests, backup_io_reader (&m->region),
                                    table_at (m) * DM_IO_SECTOR_SIZE);
  if (err != 0 && err != EBADMSG &&
      (err != EIO || !read_header (m, &(struct backup_header){ .number = 0 })))
    return task_fail (m->task, "%s: cannot be read: %s; mend that, and try again",
                      m->region.bdev->name, g_strerror (err));
  if (err == EIO || (err != 0 && m->header.state == BACKUP_CONSISTENT)) {
    m->task->report ("%s: the digests in the label are damaged", m->region.bdev->name);
    m->header.state = BACKUP_NEW;
  }
  m->has_point =
    m->header.state == BACKUP_CONSISTENT || (m->header.state == BACKUP_CHANGED && err == 0);
  if (m->header.state == BACKUP_NEW)
    memset (m->digests, 0, blocks * BACKUP_BLOCK);
  return true;
}

bool
backup_is_ours (const struct backup_metadata *m)
{
  struct backup_header now;

  return read_header (m, &now) && now.writer == m->header.writer;
}

static void
detach (struct backup_metadata *m)
{
  if (m->is_sidecar)
    dm_bdev_close (m->region.bdev);
  m->region.bdev = NULL;
}

void
backup_close (struct backup_metadata *m)
{
  detach (m);
  g_clear_pointer (&m->digests, g_free);
  g_clear_pointer (&m->unsaved, g_free);
}

/*----------------------------------------------------------------------
 * Changing
 */

bool
backup_resize_table (struct backup_metadata *m, struct extents extents)
{
  uint64_t *digests = g_try_malloc0_n (label_table_blocks (extents), BACKUP_BLOCK);

  if (digests == NULL)
    return task_fail (m->task, "there is no memory for the digests of the backup");
  if (m->digests != NULL && m->header.extents.each == extents.each)
    memcpy (digests, m->digests,
            MIN (m->header.extents.volume, extents.volume) / extents.each * sizeof *digests);
  g_free (m->digests);
  g_free (m->unsaved);
  m->digests = digests;
  m->unsaved = g_new0 (bool, label_table_blocks (extents));
  m->header.extents = extents;
  return true;
}

void
backup_set_digest (struct backup_metadata *m, uint64_t index, uint64_t digest)
{
  m->unsaved[index / PER_BLOCK] |= m->digests[index] != digest;
  m->digests[index] = digest;
}

bool
backup_attach (struct backup_metadata *m, const char *path, const struct io_region *image)
{
  detach (m);
  m->is_sidecar = path != NULL;
  m->region = *image;
  if (path == NULL)
    return true;

  g_autofree char *sidecar = g_strconcat (path, BACKUP_SIDECAR, NULL);
  const int err = access (sidecar, F_OK) == 0 ?
                    0 :
                    write_gate_create (sidecar, BACKUP_BLOCK, &image->bdev->file->st);
  g_autofree char *why = NULL;

  if (err != 0)
    return task_fail (m->task, "%s: cannot be made: %s; name a place in another directory", sidecar,
                      g_strerror (err));
  m->region.bdev = backup_io_open (sidecar, &why);
  if (m->region.bdev == NULL)
    return task_fail (m->task, "%s: %s", sidecar, why != NULL ? why : g_strerror (errno));
  return backup_io_resize (m->task, &m->region, backup_metadata_sectors (m->header.extents));
}

static bool
store_header (const struct backup_metadata *m, char block[BACKUP_BLOCK])
{
  return backup_io (m->task, &m->region, DM_IO_WRITE, header_at (m), BACKUP_SECTORS, block) &&
         backup_io (m->task, &m->region, DM_IO_FLUSH, 0, 0, NULL);
}

bool
backup_store_header (const struct backup_metadata *m)
{
  char block[BACKUP_BLOCK];

  backup_header_encode (&m->header, block);
  return store_header (m, block);
}

bool
backup_write_header (struct backup_metadata *m, enum backup_state state)
{
  m->header.state = state;
  label_hash_table (&m->header, m->digests);
  return backup_store_header (m);
}

/* Scattered changes touch many blocks of the table, so a distant server gets them in one batch. */
bool
backup_write_table (struct backup_metadata *m)
{
  const uint64_t blocks = label_table_blocks (m->header.extents);
  const struct io_region table = { m->region.bdev, m->region.sector + table_at (m),
                                   blocks * BACKUP_SECTORS };
  g_autoptr (GPtrArray) batch = g_ptr_array_new_with_free_func (g_free);

  for (uint64_t i = 0; i < blocks; i++)
    if (m->unsaved[i]) {
      struct extent *block = extent_new (i, DIGEST_UNKNOWN, BACKUP_BLOCK);

      memcpy (block->data, m->digests + i * PER_BLOCK, BACKUP_BLOCK);
      g_ptr_array_add (batch, block);
      m->unsaved[i] = false;
    }
  return batch->len == 0 ||
         backup_io_write (m->task, &table, (struct extents){ table.count, BACKUP_SECTORS }, batch);
}

bool
backup_rewrite (struct backup_metadata *m, enum backup_state state)
{
  memset (m->unsaved, true, label_table_blocks (m->header.extents));
  return backup_write_header (m, BACKUP_NEW) && backup_write_table (m) &&
         backup_write_header (m, state);
}

bool
backup_move_to_end (struct backup_metadata *m, const struct io_region *image)
{
  const struct backup_metadata old = *m;
  const sector_t count = header_at (m) - table_at (m);
  g_autofree char *table = memory_new (count * DM_IO_SECTOR_SIZE);

  m->region = *image;
  return backup_io (m->task, image, DM_IO_READ, table_at (&old), count, table) &&
         backup_io (m->task, image, DM_IO_WRITE, table_at (m), count, table) &&
         backup_io (m->task, image, DM_IO_FLUSH, 0, 0, NULL) && backup_store_header (m) &&
         (header_at (&old) >= table_at (m) || store_header (&old, (char[BACKUP_BLOCK]){ 0 }));
}

bool
backup_erase (struct backup_metadata *m)
{
  if (!store_header (m, (char[BACKUP_BLOCK]){ 0 }))
    return false;

  const int err =
    m->is_sidecar ? write_gate_remove (m->region.bdev->name, &m->region.bdev->file->st) : 0;

  if (err != 0)
    m->task->report ("%s: is not needed any more, but cannot be removed: %s", m->region.bdev->name,
                     g_strerror (err));
  detach (m);
  return true;
}
