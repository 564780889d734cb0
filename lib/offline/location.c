/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* A location is inspected, then made or emptied, and given back if the command fails. */

#include <config.h>

#include <errno.h>
#include <inttypes.h>
#include <string.h>
#include <unistd.h>

#include "base/memory.h"
#include "block-device/file/open-file.h"
#include "cluster/machine.h"
#include "devices/overwrite.h"
#include "inspect/contents.h"
#include "inspect/foreign.h"
#include "inspect/sidecar.h"
#include "inspect/stack.h"
#include "offline/offline.h"

#define MIB ((sector_t)2048)

/* So much of a disk or an export is read to know that it is zero; holes do not count. */
#define READ_SECTORS (64 * MIB)

/* Disk labels, logs and foreign signatures are this near to the start or the end. */
#define END_SECTORS (128 * MIB)

static const char *const sidecars[] = { SIDECAR_LOG, SIDECAR_SUMS, SIDECAR_SCRUB };

struct location *
location_new (struct task *task, const char *text, bool is_log)
{
  struct spec *spec = (is_log ? spec_parse_log : spec_parse_region) (text, &task->error);
  struct stat st;

  if (spec == NULL)
    return NULL;

  struct location *l = g_new (struct location, 1);

  *l = (struct location){ task, { .spec = spec, .direct = spec->direct }, .type = FIXED_REGION };
  if (spec->is_uri || spec->has_sector || spec->has_count)
    return l;
  l->is_missing = stat (spec->absolute, &st) == -1;
  if (l->is_missing && (errno != ENOENT || path_is_among_devices (spec->absolute))) {
    location_fail (l, "%m");
    g_clear_pointer (&l, location_free);
  }
  else if (l->is_missing || S_ISREG (st.st_mode))
    l->type = WHOLE_FILE;
  else if (S_ISBLK (st.st_mode))
    l->type = WHOLE_DISK;
  return l;
}

void
location_free (struct location *l)
{
  spec_unref (l->dev.spec);
  g_free (l->holds);
  g_free (l);
}

static char *
sidecar_of (const struct location *l, size_t i)
{
  g_autofree char *path = spec_canonical_path (l->dev.spec);
  g_autofree char *log =
    l->dev.spec->is_log ? g_strdup (path) : sidecar_name (l->dev.spec, SIDECAR_LOG);

  /* Those of a log called x.dmlog are x.dmsum and x.dmscrub. */
  if (i == 0)
    return l->dev.spec->is_log ? NULL : g_steal_pointer (&log);
  if (g_str_has_suffix (log, SIDECAR_LOG))
    log[strlen (log) - strlen (SIDECAR_LOG)] = '\0';
  return g_strconcat (log, sidecars[i], NULL);
}

/*----------------------------------------------------------------------
 * Inspection
 */

/* A file need not have a size that a leg could have. */
static bool
open_device (struct location *l, struct devices *all, char **error)
{
  const struct dm_bdev_options options = { .flags = DM_BDEV_BUFFERED };
  const struct permit permit = permit_of_user (NULL);
  g_autofree char *why = NULL;

  if (l->type != WHOLE_FILE) {
    l->trial = devices_try (all, l->dev.spec, permit, error);
    if (l->trial != NULL)
      l->dev.region = l->trial->region;
    return l->trial != NULL;
  }

  struct block_device *bdev = write_gate_open (l->dev.spec, &permit, &options, &why);

  if (bdev == NULL)
    return spec_refuse (error, l->dev.spec, "%s", why != NULL ? why : strerror (errno));
  l->dev.region = contents_whole (bdev);
  return true;
}

void
location_close (struct location *l, struct devices *all)
{
  if (l->trial != NULL)
    devices_drop (all, g_steal_pointer (&l->trial));
  else
    dm_bdev_close (l->dev.region.bdev);
  l->dev.region = (struct io_region){ .bdev = NULL };
}

static sector_t
hole_at (const struct io_region *region, sector_t at)
{
  struct bdev_extent extent;

  if (bdev_extents (region->bdev, (region->sector + at) * DM_IO_SECTOR_SIZE,
                    (region->count - at) * DM_IO_SECTOR_SIZE, &extent, 1) < 1 ||
      !extent.zero)
    return 0;
  return MIN (extent.length / DM_IO_SECTOR_SIZE, region->count - at) / MIB * MIB;
}

/* True if all of the region is zero, and no more than MOST sectors have to be read for that. */
static bool
reads_as_zero (const struct location *l, sector_t most)
{
  const struct io_region *region = &l->dev.region;
  char *buffer = g_malloc (MIB * DM_IO_SECTOR_SIZE);
  sector_t at = 0;

  for (sector_t seen = 0; at < region->count && seen < most && task_may_continue (l->task);) {
    const sector_t hole = hole_at (region, at), count = MIN (region->count - at, MIB);

    if (hole == 0 && contents_read (region, at, count, buffer) != CONTENTS_ZERO)
      break;
    seen += hole > 0 ? 0 : count;
    at += hole > 0 ? hole : count;
  }
  g_free (buffer);
  return task_may_continue (l->task) && at >= region->count;
}

static bool
file_is_zero (const struct location *l)
{
  const struct io_region *region = &l->dev.region;
  char tail[4096];
  const ssize_t n =
    pread (region->bdev->file->fd, tail, sizeof tail, (off_t)(region->count * DM_IO_SECTOR_SIZE));

  return (n == 0 || (n > 0 && memory_is_zero (tail, n))) && reads_as_zero (l, UINT64_MAX);
}

/* Sets is_zero.  Returns what the location holds, as a clause for a message; NULL if it is empty.
 */
static char *
describe (struct location *l)
{
  const struct io_region *region = &l->dev.region;
  const struct io_region device = contents_whole (region->bdev);
  struct foreign foreign = foreign_find (l->dev.spec, region, NULL);
  g_autofree char *evidence = g_steal_pointer (&foreign.evidence);
  g_autofree char *known = contents_describe (region);
  struct disk_label label;

  foreign_clear (&foreign);
  l->is_zero =
    known == NULL && (l->type == WHOLE_FILE ? file_is_zero (l) : reads_as_zero (l, READ_SECTORS));
  if (!task_is_ok (l->task))
    return NULL;
  if (l->type == WHOLE_DISK && inspect_label (region->bdev, &label))
    return g_strdup ("has the label of a mirror (see 'dmioctl examine')");
  if (evidence != NULL)
    return g_steal_pointer (&evidence);
  if (known != NULL)
    return g_strdup_printf ("holds %s", known);
  if (!l->is_zero && (l->type == WHOLE_FILE || !contents_are_blank (region)))
    return g_strdup ("is not empty");
  /* Blank sectors may be the free blocks of a file system. */
  known = region->count < device.count ? contents_describe (&device) : NULL;
  return known != NULL ? g_strdup_printf ("is a part of a device that holds %s", known) : NULL;
}

static char *
describe_sidecars (const struct location *l)
{
  struct stat st;

  for (size_t i = 0; i < G_N_ELEMENTS (sidecars); i++) {
    g_autofree char *path = sidecar_of (l, i);

    if (path != NULL && lstat (path, &st) == 0)
      return g_strdup_printf ("%s is left of another mirror", path);
  }
  return NULL;
}

/* A server goes on using the log of a file that was moved or removed. */
static bool
check_sidecar_unused (const struct location *l)
{
  g_autofree char *path = sidecar_of (l, 0);
  const bool is_there =
    path != NULL && sidecar_file_mode (path) != 0 && !g_file_test (path, G_FILE_TEST_IS_SYMLINK);
  struct block_device *bdev = is_there ? inspect_open (path, NULL).bdev : NULL;
  const bool in_use = bdev != NULL && bdev->in_use;

  dm_bdev_close (bdev);
  return !in_use ||
         location_fail (l, "a server has %s open; stop that, or name another place", path);
}

/* The export of a mirror of this host is in use while that mirror is attached as a device. */
static bool
check_not_attached (const struct location *l)
{
  g_autoptr (GString) uuids = g_string_new (NULL);
  g_autofree char *name = NULL, *device = NULL;

  if (l->dev.spec->is_uri)
    stack_append (uuids, l->dev.spec, l->dev.region.bdev, 0);
  if (uuids->len > 0)
    device = l->task->find_attached (g_strchug (uuids->str), &name);
  return device == NULL ||
         location_fail (
           l, "is mirror '%s', which is attached as %s; detach that first, or name another", name,
           device);
}

/* A backup that was imported keeps its name, but is a replica. */
static bool
refuse_used_export (const struct location *l, const struct term_report *server)
{
  const char *host = term_host (&server->term);

  if (machine_is_backup (l->dev.spec) && server->replica.id == 0)
    return location_fail (
      l, "a backup or prune on host %s is using it; try again when that has ended", host);
  return location_fail (l, "a server on host %s is using it; stop that, or name another", host);
}

bool
location_lock (struct location *l, struct devices *all)
{
  if (l->is_missing)
    return true;
  if (!open_device (l, all, &l->task->error))
    return false;

  struct block_device *bdev = l->dev.region.bdev;

  if (bdev->endless)
    return location_fail (l, "is a character device; name a file, a disk or an NBD export");
  if (!bdev_can_be_written (bdev))
    return location_fail (l, "cannot be written; make it writable for this user");
  if (bdev->leg_server != NULL && bdev->leg_server->in_use)
    return refuse_used_export (l, bdev->leg_server);
  if (!overwrite_is_unused (&l->dev, NULL, &l->task->error) || !check_not_attached (l))
    return false;
  l->size = l->type == WHOLE_FILE ? bdev_size (bdev) : l->dev.region.count * DM_IO_SECTOR_SIZE;
  l->block_size = dm_bdev_block_size (bdev);
  return true;
}

bool
location_inspect (struct location *l)
{
  l->is_zero = l->is_missing;
  if (!l->is_missing)
    l->holds = describe (l);
  if (!task_is_ok (l->task) || (l->type == WHOLE_FILE && !check_sidecar_unused (l)))
    return false;
  if (l->holds == NULL && l->type == WHOLE_FILE)
    l->holds = describe_sidecars (l);
  return true;
}

/*----------------------------------------------------------------------
 * Files
 */

/* With CLEAR, what the file holds is dropped.  False with errno. */
static bool
set_size (int fd, uint64_t size, bool clear)
{
  return (!clear || ftruncate (fd, 0) == 0) && ftruncate (fd, (off_t)size) == 0 && fsync (fd) == 0;
}

static bool
make_file (struct location *l, uint64_t size)
{
  const struct stat like = { .st_uid = (uid_t)-1,
                             .st_gid = (gid_t)-1,
                             .st_mode = S_IRUSR | S_IWUSR };

  errno = write_gate_create (l->dev.spec->absolute, size, &like);
  return l->is_made = errno == 0;
}

bool
location_make (struct location *l, uint64_t size)
{
  /* The volume would make the file of a log itself, but only after the legs have been emptied. */
  if (l->dev.spec->is_log)
    return !l->is_missing || make_file (l, 0) || location_fail (l, "cannot be made: %m");
  if (l->type != WHOLE_FILE || l->size >= size)
    return true;
  l->is_resized = !l->is_missing;
  return (l->is_missing ? make_file (l, size) :
                          set_size (l->dev.region.bdev->file->fd, size, false)) ||
         location_fail (l, "cannot be made with %" PRIu64 " bytes: %m", size);
}

/* False with errno. */
static bool
remove_file (const char *path)
{
  struct stat st;

  if (path == NULL || lstat (path, &st) == -1)
    return path == NULL || errno == ENOENT;
  return (errno = write_gate_remove (path, &st)) == 0;
}

bool
location_remove_sidecars (const struct location *l)
{
  bool ok = true;

  for (size_t i = 0; i < G_N_ELEMENTS (sidecars); i++) {
    g_autofree char *path = sidecar_of (l, i);

    if (!remove_file (path)) {
      l->task->report ("%s: cannot be removed: %m", path);
      ok = false;
    }
  }
  return ok;
}

/* The file of a log is removed: the volume makes it again, with the size that it needs. */
static bool
take_file (struct location *l, uint64_t size)
{
  const struct block_device *bdev = l->dev.region.bdev;
  g_autofree char *path = spec_canonical_path (l->dev.spec), *left = NULL;
  struct stat st;

  if (!location_remove_sidecars (l))
    return location_fail (l, "the files of another mirror are still beside it");
  if (!overwrite_discard_rest (l->dev.spec, &l->dev.region, l->dev.region.count, false, &left))
    l->task->report ("%s", left);
  if (l->dev.spec->is_log) {
    l->is_made = l->is_missing || !l->is_zero || l->size == 0;
    if (l->is_made && !remove_file (path))
      return location_fail (l, "cannot be removed: %m");
  }
  else if (bdev != NULL &&
           (fstat (bdev->file->fd, &st) == -1 ||
            !set_size (bdev->file->fd,
                       size != 0 ? size :
                                   (uint64_t)st.st_size / DM_IO_SECTOR_SIZE * DM_IO_SECTOR_SIZE,
                       !l->is_zero)))
    return location_fail (l, "cannot be emptied or given its size: %m; for a file of a fixed size, "
                             "add ,count=SECTORS to its name");
  l->is_zero = true;
  return true;
}

/*----------------------------------------------------------------------
 * Disks and exports
 */

static void
superseded (void *context, const char *name, const struct term_report *other)
{
  const struct task *task = context;

  task->report ("%s: a server on host %s has taken it", name, term_host (&other->term));
}

/* A leg server accepts writes only from the client with the highest term. */
static bool
claim (struct location *l, char **error)
{
  struct block_device *bdev = l->dev.region.bdev;
  struct term_claim *own = &l->claim;

  if (!bdev_is_unclaimed (bdev))
    return true;
  if (bdev->leg_server->in_use || bdev->leg_server->term.number >= TERM_MAX)
    return refuse (error, "its server does not let it be written");
  own->superseded = superseded;
  own->context = l->task;
  term_init (&own->term, bdev->leg_server->term.number,
             (uint64_t)g_random_int () << 32 | g_random_int (), g_get_host_name ());
  return bdev_claim (bdev, own, error) == 0;
}

bool
location_claim (struct location *l)
{
  g_autofree char *error = NULL;

  return claim (l, &error) || location_fail (l, "%s", error);
}

static bool
submit (const struct io_region *region, enum dm_io_op op, unsigned int flags, sector_t at,
        sector_t count)
{
  const struct io_region where = { region->bdev, region->sector + at, count };
  struct dm_io_result result = { .error = EIO };
  const struct dm_io_request request = { .op = op, .flags = flags, .results = &result };

  dm_io (&request, 1, &where, NULL);
  return result.error == 0 || result.error == BDEV_DONE_SLOWLY;
}

/* Zero the whole location if that is quick, else both ends.  Sets is_zero. */
static bool
erase (struct location *l, char **error)
{
  const struct io_region *region = &l->dev.region;
  const sector_t head = MIN (region->count, END_SECTORS);
  const sector_t tail = MIN (region->count - head, END_SECTORS);
  bool ok;

  if (!claim (l, error))
    return false;
  l->is_zero = submit (region, DM_IO_WRITE_ZEROES, BDEV_FAST_ZERO, 0, region->count);
  ok = l->is_zero ||
       (submit (region, DM_IO_WRITE_ZEROES, 0, 0, head) &&
        (tail == 0 || submit (region, DM_IO_WRITE_ZEROES, 0, region->count - tail, tail)));
  l->is_zero |= head + tail == region->count;
  return (ok && submit (region, DM_IO_FLUSH, 0, 0, 0)) || refuse (error, "it cannot be written");
}

/*----------------------------------------------------------------------
 * Taking and giving back
 */

bool
location_take (struct location *l, uint64_t size)
{
  g_autofree char *error = NULL;

  if (l->holds != NULL)
    l->task->report ("overwriting %s '%s': %s", l->dev.spec->what, l->dev.spec->text, l->holds);
  l->is_taken = l->type == WHOLE_FILE ? take_file (l, size) :
                                        l->is_zero || erase (l, &error) ||
                                          location_fail (l, "cannot be emptied: %s", error);
  return l->is_taken;
}

static bool
undo_file (struct location *l, struct devices *all, char **error)
{
  g_autofree char *path = spec_canonical_path (l->dev.spec);

  if (l->is_taken)
    location_remove_sidecars (l);
  if (l->is_made)
    return remove_file (path) || refuse (error, "%s", g_strerror (errno));
  if (!l->is_taken && !l->is_resized)
    return true;
  return open_device (l, all, error) &&
         (set_size (l->dev.region.bdev->file->fd, l->size, l->is_taken) ||
          refuse (error, "%s", g_strerror (errno)));
}

void
location_undo (struct location *l)
{
  struct devices *all = devices_new (0, false);
  g_autofree char *error = NULL;
  const bool ok = l->type == WHOLE_FILE ?
                    undo_file (l, all, &error) :
                    !l->is_taken || (open_device (l, all, &error) && erase (l, &error));

  if (!ok)
    l->task->report (
      "%s '%s' may have a part of the new mirror, so that it needs --overwrite next time: %s",
      l->dev.spec->what, l->dev.spec->text, error);
  location_close (l, all);
  devices_free (all);
}
