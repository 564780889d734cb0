/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* See create/location.h. */

#include <config.h>

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/memory.h"
#include "block-device/block-device.h"
#include "block-device/file/open-file.h"
#include "tool/attach/attach.h"
#include "tool/die.h"
#include "tool/create/location.h"
#include "tool/service/register.h"
#include "inspect/backup-header.h"
#include "inspect/contents.h"
#include "inspect/disk-label.h"
#include "inspect/foreign.h"
#include "devices/overwrite.h"
#include "inspect/sidecar.h"
#include "inspect/stack.h"

#define MIB ((sector_t)2048)

/* So much of a disk or an export is read to know that it is zero; holes do not count. */
#define READ_SECTORS (64 * MIB)

/* Labels, logs and the signatures of others are so near to the start or the end. */
#define END_SECTORS (128 * MIB)

#define die_of(place, fmt, ...)                                                                    \
  die ("%s '%s': " fmt, (place)->dev.spec->what, (place)->dev.spec->text, ##__VA_ARGS__)

static const char *const sidecars[] = { SIDECAR_LOG, SIDECAR_SUMS, ".dmscrub" };

/* A name that is wrong there would make a file in memory. */
static bool
is_among_devices (const char *path)
{
  return g_str_has_prefix (path, "/dev/") && !g_str_has_prefix (path, "/dev/shm/");
}

struct place *
place_new (const char *text, bool is_log)
{
  g_autofree char *error = NULL;
  struct spec *spec = (is_log ? spec_parse_log : spec_parse_region) (text, &error);
  struct place *place;
  struct stat st;

  if (spec == NULL)
    die ("%s", error);
  place = g_new (struct place, 1);
  *place = (struct place){ .dev = { .spec = spec, .direct = spec->direct }, .kind = PLACE_REGION };
  if (spec->is_uri || spec->has_sector || spec->has_count)
    return place;
  place->is_missing = stat (spec->absolute, &st) == -1;
  if (place->is_missing && (errno != ENOENT || is_among_devices (spec->absolute)))
    die_of (place, "%m");
  if (place->is_missing || S_ISREG (st.st_mode))
    place->kind = PLACE_FILE;
  else if (S_ISBLK (st.st_mode))
    place->kind = PLACE_DISK;
  return place;
}

void
place_free (struct place *place)
{
  spec_unref (place->dev.spec);
  g_free (place->holds);
  g_free (place);
}

static char *
sidecar_of (const struct place *place, size_t i)
{
  g_autofree char *path = spec_canonical_path (place->dev.spec);
  g_autofree char *log =
    place->dev.spec->is_log ? g_strdup (path) : sidecar_name (place->dev.spec, SIDECAR_LOG);

  /* Those of a log called x.dmlog are x.dmsum and x.dmscrub. */
  if (i == 0)
    return place->dev.spec->is_log ? NULL : g_steal_pointer (&log);
  if (g_str_has_suffix (log, SIDECAR_LOG))
    log[strlen (log) - strlen (SIDECAR_LOG)] = '\0';
  return g_strconcat (log, sidecars[i], NULL);
}

/*----------------------------------------------------------------------
 * Looking
 */

/* A file need not have a size that a leg could have. */
static bool
open_device (struct place *place, struct devices *all, char **error)
{
  const struct dm_bdev_options options = { .flags = DM_BDEV_BUFFERED };
  const struct permit permit = permit_of_user (NULL);
  g_autofree char *why = NULL;

  if (place->kind != PLACE_FILE) {
    place->trial = devices_try (all, place->dev.spec, permit, error);
    if (place->trial != NULL)
      place->dev.region = place->trial->region;
    return place->trial != NULL;
  }

  struct block_device *bdev = write_gate_open (place->dev.spec, &permit, &options, &why);

  if (bdev == NULL)
    return spec_refuse (error, place->dev.spec, "%s", why != NULL ? why : strerror (errno));
  place->dev.region = contents_whole (bdev);
  return true;
}

void
place_close (struct place *place, struct devices *all)
{
  if (place->trial != NULL)
    devices_drop (all, g_steal_pointer (&place->trial));
  else
    dm_bdev_close (place->dev.region.bdev);
  place->dev.region = (struct io_region){ .bdev = NULL };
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
reads_as_zero (const struct io_region *region, sector_t most)
{
  char *buffer = g_malloc (MIB * DM_IO_SECTOR_SIZE);
  sector_t at = 0;

  for (sector_t seen = 0; at < region->count && seen < most && !die_is_interrupted ();) {
    const sector_t hole = hole_at (region, at), count = MIN (region->count - at, MIB);

    if (hole == 0 && contents_read (region, at, count, buffer) != CONTENTS_ZERO)
      break;
    seen += hole > 0 ? 0 : count;
    at += hole > 0 ? hole : count;
  }
  g_free (buffer);
  die_if_interrupted ();
  return at >= region->count;
}

static bool
file_is_zero (const struct io_region *region)
{
  char tail[4096];
  const ssize_t n =
    pread (region->bdev->file->fd, tail, sizeof tail, (off_t)(region->count * DM_IO_SECTOR_SIZE));

  return (n == 0 || (n > 0 && memory_is_zero (tail, n))) && reads_as_zero (region, UINT64_MAX);
}

/* Sets is_zero.  Returns what follows the name of the place in a message, or NULL if it is empty.
 */
static char *
describe (struct place *place)
{
  const struct io_region *region = &place->dev.region;
  const struct io_region device = contents_whole (region->bdev);
  struct foreign foreign = foreign_find (place->dev.spec, region, NULL);
  g_autofree char *evidence = g_steal_pointer (&foreign.evidence);
  g_autofree char *known = contents_describe (region);
  struct disk_label label;

  foreign_clear (&foreign);
  place->is_zero =
    known == NULL &&
    (place->kind == PLACE_FILE ? file_is_zero (region) : reads_as_zero (region, READ_SECTORS));
  if (place->kind == PLACE_DISK && inspect_label (region->bdev, &label))
    return g_strdup ("has the label of a mirror (see 'dmioctl examine')");
  if (evidence != NULL)
    return g_steal_pointer (&evidence);
  if (known != NULL)
    return g_strdup_printf ("holds %s", known);
  if (!place->is_zero && (place->kind == PLACE_FILE || !contents_are_blank (region)))
    return g_strdup ("is not empty");
  /* Blank sectors may be the free blocks of a file system. */
  known = region->count < device.count ? contents_describe (&device) : NULL;
  return known != NULL ? g_strdup_printf ("is a part of a device that holds %s", known) : NULL;
}

static char *
describe_sidecars (const struct place *place)
{
  struct stat st;

  for (size_t i = 0; i < G_N_ELEMENTS (sidecars); i++) {
    g_autofree char *path = sidecar_of (place, i);

    if (path != NULL && lstat (path, &st) == 0)
      return g_strdup_printf ("%s is left of another mirror", path);
  }
  return NULL;
}

/* A server goes on with the log of a file that was moved or removed. */
static void
check_sidecar_unused (const struct place *place)
{
  g_autofree char *path = sidecar_of (place, 0);
  const bool is_there =
    path != NULL && sidecar_file_mode (path) != 0 && !g_file_test (path, G_FILE_TEST_IS_SYMLINK);
  struct block_device *bdev = is_there ? inspect_open (path, NULL).bdev : NULL;

  if (bdev != NULL && bdev->in_use)
    die_of (place, "a server has %s open; stop that, or name another place", path);
  dm_bdev_close (bdev);
}

/* The export of a mirror of this host is in use while its device is. */
static void
check_device_unused (const struct place *place)
{
  g_autoptr (GString) uuids = g_string_new (NULL);

  if (place->dev.spec->is_uri)
    stack_append (uuids, place->dev.spec, place->dev.region.bdev, 0);

  const char *uuid = uuids->len > 0 ? g_strchug (uuids->str) : NULL;
  g_autoptr (Mirror) mirror = uuid != NULL ? register_find (uuid, NULL, NULL) : NULL;
  g_autofree char *device = mirror != NULL ? attach_find_device (mirror) : NULL;

  if (device != NULL)
    die_of (place, "is mirror '%s', which is attached as %s; detach that first, or name another",
            mirror->name, device);
}

static void
check_usable (const struct place *place)
{
  const struct block_device *bdev = place->dev.region.bdev;
  g_autofree char *error = NULL;

  if (bdev->endless)
    die_of (place, "is a character device; name a file, a disk or an NBD export");
  if (!bdev_can_be_written (bdev))
    die_of (place, "cannot be written; make it writable for this user");
  if (bdev->leg_server != NULL && bdev->leg_server->in_use)
    die_of (place, "a server on host %s is using it; stop that, or name another",
            term_host (&bdev->leg_server->term));
  if (!overwrite_is_unused (&place->dev, NULL, &error))
    die ("%s", error);
  check_device_unused (place);
}

void
place_lock (struct place *place, struct devices *all)
{
  const struct io_region *region = &place->dev.region;
  g_autofree char *error = NULL;

  if (place->is_missing)
    return;
  if (!open_device (place, all, &error))
    die ("%s", error);
  check_usable (place);
  place->size =
    place->kind == PLACE_FILE ? bdev_size (region->bdev) : region->count * DM_IO_SECTOR_SIZE;
  place->block_size = dm_bdev_block_size (region->bdev);
}

void
place_survey (struct place *place)
{
  place->is_zero = place->is_missing;
  if (!place->is_missing)
    place->holds = describe (place);
  if (place->kind == PLACE_FILE)
    check_sidecar_unused (place);
  if (place->holds == NULL && place->kind == PLACE_FILE)
    place->holds = describe_sidecars (place);
}

void
place_check_empty (const struct place *place)
{
  if (place->holds != NULL)
    die_of (place,
            "%s; name another place, or say --overwrite if that may be lost ('dmioctl import' "
            "takes a mirror that exists, and --from IMAGE copies an image)",
            place->holds);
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
make_file (struct place *place, uint64_t size)
{
  const struct stat like = { .st_uid = (uid_t)-1,
                             .st_gid = (gid_t)-1,
                             .st_mode = S_IRUSR | S_IWUSR };

  errno = write_gate_create (place->dev.spec->absolute, size, &like);
  return place->is_made = errno == 0;
}

void
place_make (struct place *place, uint64_t size)
{
  const bool is_log = place->dev.spec->is_log;

  /* The volume makes the file of a log, but only after the legs have been emptied. */
  if (is_log && place->is_missing && !make_file (place, 0))
    die_of (place, "cannot be made: %m");
  if (place->kind != PLACE_FILE || is_log || place->size >= size)
    return;
  place->is_resized = !place->is_missing;
  if (place->is_missing ? !make_file (place, size) :
                          !set_size (place->dev.region.bdev->file->fd, size, false))
    die_of (place, "cannot be made with %" PRIu64 " bytes: %m", size);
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
place_remove_sidecars (const struct place *place)
{
  bool ok = true;

  for (size_t i = 0; i < G_N_ELEMENTS (sidecars); i++) {
    g_autofree char *path = sidecar_of (place, i);

    if (!remove_file (path)) {
      note ("%s: cannot be removed: %m", path);
      ok = false;
    }
  }
  return ok;
}

/* The file of a log is made anew by the volume, with the size that it needs. */
static void
take_file (struct place *place, uint64_t size)
{
  const struct block_device *bdev = place->dev.region.bdev;
  g_autofree char *path = spec_canonical_path (place->dev.spec), *left = NULL;
  struct stat st;

  if (!place_remove_sidecars (place))
    die_of (place, "the files of another mirror are still beside it");
  if (!overwrite_discard_rest (place->dev.spec, &place->dev.region, place->dev.region.count, false,
                               &left))
    note ("%s", left);
  if (place->dev.spec->is_log) {
    place->is_made = place->is_missing || !place->is_zero || place->size == 0;
    if (place->is_made && !remove_file (path))
      die_of (place, "cannot be removed: %m");
  }
  else if (bdev != NULL &&
           (fstat (bdev->file->fd, &st) == -1 ||
            !set_size (bdev->file->fd,
                       size != 0 ? size :
                                   (uint64_t)st.st_size / DM_IO_SECTOR_SIZE * DM_IO_SECTOR_SIZE,
                       !place->is_zero)))
    die_of (place, "cannot be emptied or given its size: %m; for a file of a fixed size, add "
                   ",count=SECTORS to its name");
  place->is_zero = true;
}

/*----------------------------------------------------------------------
 * Disks and exports
 */

static void
superseded (void *context, const char *name, const struct term_report *other)
{
  note ("%s: a server on host %s has taken it", name, term_host (&other->term));
}

/* A leg server lets only the one with the highest term write. */
static bool
claim (struct block_device *bdev, struct term_claim *own, char **error)
{
  if (!bdev_is_unclaimed (bdev))
    return true;
  if (bdev->leg_server->in_use || bdev->leg_server->term.number >= TERM_MAX)
    return refuse (error, "its server does not let it be written");
  own->superseded = superseded;
  term_init (&own->term, bdev->leg_server->term.number,
             (uint64_t)g_random_int () << 32 | g_random_int (), g_get_host_name ());
  return bdev_claim (bdev, own, error) == 0;
}

void
place_claim (struct place *place)
{
  g_autofree char *error = NULL;

  if (!claim (place->dev.region.bdev, &place->claim, &error))
    die_of (place, "%s", error);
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

/* All of it if that is quick, else both ends.  Sets is_zero. */
static bool
erase (struct place *place, char **error)
{
  const struct io_region *region = &place->dev.region;
  const sector_t head = MIN (region->count, END_SECTORS);
  const sector_t tail = MIN (region->count - head, END_SECTORS);
  bool ok;

  if (!claim (region->bdev, &place->claim, error))
    return false;
  place->is_zero = submit (region, DM_IO_WRITE_ZEROES, BDEV_FAST_ZERO, 0, region->count);
  ok = place->is_zero ||
       (submit (region, DM_IO_WRITE_ZEROES, 0, 0, head) &&
        (tail == 0 || submit (region, DM_IO_WRITE_ZEROES, 0, region->count - tail, tail)));
  place->is_zero |= head + tail == region->count;
  return (ok && submit (region, DM_IO_FLUSH, 0, 0, 0)) || refuse (error, "it cannot be written");
}

/*----------------------------------------------------------------------
 * Both
 */

void
place_take (struct place *place, uint64_t size)
{
  g_autofree char *error = NULL;

  if (place->holds != NULL)
    note ("overwriting %s '%s': %s", place->dev.spec->what, place->dev.spec->text, place->holds);
  if (place->kind == PLACE_FILE)
    take_file (place, size);
  else if (!place->is_zero && !erase (place, &error))
    die_of (place, "cannot be emptied: %s", error);
  place->is_taken = true;
}

static bool
undo_file (struct place *place, struct devices *all, char **error)
{
  g_autofree char *path = spec_canonical_path (place->dev.spec);

  if (place->is_taken)
    place_remove_sidecars (place);
  if (place->is_made)
    return remove_file (path) || refuse (error, "%s", g_strerror (errno));
  if (!place->is_taken && !place->is_resized)
    return true;
  return open_device (place, all, error) &&
         (set_size (place->dev.region.bdev->file->fd, place->size, place->is_taken) ||
          refuse (error, "%s", g_strerror (errno)));
}

void
place_undo (struct place *place)
{
  struct devices *all = devices_new (0, false);
  g_autofree char *error = NULL;
  const bool ok = place->kind == PLACE_FILE ?
                    undo_file (place, all, &error) :
                    !place->is_taken || (open_device (place, all, &error) && erase (place, &error));

  if (!ok)
    note ("%s '%s' may have a part of the new mirror, so that it needs --overwrite next time: %s",
          place->dev.spec->what, place->dev.spec->text, error);
  place_close (place, all);
  devices_free (all);
}
