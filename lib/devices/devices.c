/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <errno.h>
#include <inttypes.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/memory.h"
#include "block-device/file/open-file.h"
#include "block-device/nbd/nbd-uri.h"
#include "dm-io/open-bdev.h"
#include "dm-io/overlay.h"
#include "dm-log/log-format.h"
#include "inspect/contents.h"
#include "devices/devices.h"

/* A larger sidecar is something else: no log needs more than 70 MB. */
#define MAX_SIDECAR_BYTES (UINT64_C (1) << 30)

/* A read-only volume gives up a leg of which more has to be corrected. */
#define MAX_CORRECTED_BYTES (UINT64_C (256) << 20)

struct devices {
  unsigned int timeout;
  bool read_only, are_guarded;
  pthread_mutex_t lock; /* owns the rest; a leaf, never held over I/O */
  GArray *open;         /* a copy of each struct device that is open */
  GSList *retired;      /* devices of removed legs: the mirror may still refer to them */
};

#define OPEN(all, i) (&g_array_index ((all)->open, struct device, (i)))

struct devices *
devices_new (unsigned int timeout, bool read_only)
{
  struct devices *all = g_new0 (struct devices, 1);

  all->timeout = timeout;
  all->read_only = read_only;
  all->open = g_array_new (FALSE, FALSE, sizeof (struct device));
  pthread_mutex_init (&all->lock, NULL);
  return all;
}

void
devices_free (struct devices *all)
{
  g_slist_free_full (all->retired, (GDestroyNotify)dm_bdev_close);
  g_array_unref (all->open);
  pthread_mutex_destroy (&all->lock);
  g_free (all);
}

void
devices_guard (struct devices *all)
{
  all->are_guarded = true;
}

bool
devices_are_read_only (const struct devices *all)
{
  return all->read_only;
}

void
devices_quiesce (struct devices *all)
{
  for (unsigned int i = 0; i < all->open->len; i++)
    bdev_quiesce (OPEN (all, i)->region.bdev);
}

/*----------------------------------------------------------------------
 * Is a device fit for its purpose?
 */

/* The file is smaller than a log, and may end within a sector. */
static bool
is_blank_file (int fd)
{
  char buffer[4096];
  off_t at = 0;
  ssize_t n;

  while ((n = pread (fd, buffer, sizeof buffer, at)) > 0 && memory_is_zero (buffer, n))
    at += n;
  return n == 0;
}

/* Only such a copy can be removed or made larger without losing something else. */
static bool
has_own_file (const struct device *d)
{
  const struct open_file *file = d->region.bdev->file;

  return !d->spec->has_count && !d->spec->has_sector && file != NULL &&
         S_ISREG (file->st.st_mode) && __atomic_load_n (&file->users, __ATOMIC_RELAXED) == 1;
}

enum device_remains
device_remains (const struct device *d)
{
  char head[LOG_DIRTY_AT * LOG_BLOCK] = { 0 };
  const ssize_t n = has_own_file (d) ? pread (d->region.bdev->file->fd, head, sizeof head, 0) : -1;

  if (n == -1)
    return REMAINS_NONE;
  for (size_t at = 0; at < sizeof head; at += LOG_BLOCK)
    if (log_has_magic (head + at))
      return REMAINS_OF_LOG;
  if (is_blank_file (d->region.bdev->file->fd))
    return REMAINS_BLANK;
  return (size_t)n < strlen (LOG_MAGIC) && memcmp (head, LOG_MAGIC, n) == 0 ? REMAINS_OF_LOG :
                                                                              REMAINS_NONE;
}

static const char *
remedy_for_size (const struct device *d)
{
  if (d->spec->has_count)
    return "give it more room with count=, or name another place";
  if (!has_own_file (d))
    return "give it more room, or name another place";
  if (is_blank_file (d->region.bdev->file->fd))
    return "the file is blank: remove it to have it made, or give it more room";
  return "the file is not blank: move it away to have another made, or name another place";
}

bool
device_has_room (const struct device *d, sector_t sectors, char **error)
{
  return d->region.bdev == NULL || d->region.count >= sectors ||
         spec_refuse (error, d->spec,
                      "is too small: it has %" PRIu64 " sectors of %d bytes, and the log needs at "
                      "least %" PRIu64 "; %s",
                      d->region.count, DM_IO_SECTOR_SIZE, sectors, remedy_for_size (d));
}

bool
device_is_raw (const struct device *d, char **error)
{
  const char *format = contents_image_format (d->region.bdev, d->spec->sector);

  return format == NULL ||
         spec_refuse (error, d->spec,
                      "is a %s image, not a raw one, so dmio sees the container and not the disk "
                      "in it; serve it with 'qemu-nbd -f %s' and name that NBD URI, or make a raw "
                      "copy with 'qemu-img convert -O raw'",
                      format, format);
}

/* The region of D is its whole device.  Returns 0 or an errno. */
static int
check (struct device *d, unsigned int flags, char **error)
{
  const uint64_t size = bdev_size (d->region.bdev);

  if (d->is_sidecar && size > MAX_SIDECAR_BYTES) {
    spec_refuse (error, d->spec,
                 "is too large: it has %" PRIu64 " bytes, and a log beside a region at most 1 GiB; "
                 "move it away, or name another place with log=",
                 size);
    return EFBIG;
  }
  if (d->spec->is_log &&
      !device_has_room (d, dm_log_least_sectors (DM_LOG_MIN_CHUNK, DM_LOG_MIN_CHUNK), error)) {
    d->remains = device_remains (d);
    return d->remains != REMAINS_NONE ? ENOENT : EINVAL;
  }
  if (flags & OPEN_READ_ONLY || bdev_can_be_written (d->region.bdev))
    return 0;
  spec_refuse (error, d->spec,
               "cannot be written; make it%s writable for the user of this process%s",
               d->spec->is_log ? "" : ", or its file system or server,",
               flags & OPEN_AT_START ? ", or say readonly=yes" : "");
  return d->spec->is_log ? EINVAL : EROFS;
}

/* A file is locked once for the whole process, so its lock does not keep other volumes away. */
static bool
hold_file (struct devices *all, const struct device *d, char **error)
{
  struct open_file *file = (struct open_file *)d->region.bdev->file;
  void *holder = NULL;

  return file == NULL ||
         __atomic_compare_exchange_n (&file->holder, &holder, all, false, __ATOMIC_RELAXED,
                                      __ATOMIC_RELAXED) ||
         holder == all || spec_refuse (error, d->spec, "another volume of this process uses it");
}

/*----------------------------------------------------------------------
 * The sectors in use
 */

static bool
is_same_file (const struct device *a, const struct device *b)
{
  return a->region.bdev->file != NULL && a->region.bdev->file == b->region.bdev->file;
}

/* A leg server gives each export that it opens a random id.  As two members it would count twice,
 * and each would shut out the other (T2). */
static bool
is_only_way (struct devices *all, const struct device *d, const struct block_device *instead,
             char **error)
{
  const uint64_t id = d->region.bdev->leg_server != NULL ? bdev_cache_id (d->region.bdev) : 0;
  bool ok = true;

  pthread_mutex_lock (&all->lock);
  for (unsigned int i = 0; id != 0 && ok && i < all->open->len; i++) {
    struct block_device *other = OPEN (all, i)->region.bdev;

    ok = other == instead || other->leg_server == NULL || bdev_cache_id (other) != id ||
         spec_refuse (error, d->spec, "is %s '%s' under another address; name each machine once",
                      OPEN (all, i)->spec->what, OPEN (all, i)->spec->text);
  }
  pthread_mutex_unlock (&all->lock);
  return ok;
}

/* An export can have several URIs, and can be a disk of this machine.  So unless count= says where
 * the copy ends, a leg counts as being on its device if one of them is on a server, and it would
 * fit. Another copy does if both are.
 */
sector_t
device_room_before (const struct device *d, const struct spec *other, sector_t count)
{
  const sector_t end = d->region.sector + d->region.count;
  const bool are_served =
    other->is_log ? d->spec->is_uri && other->is_uri : d->spec->is_uri || other->is_uri;

  if (!are_served || other->sector <= d->region.sector || other->sector >= end)
    return d->region.count;
  if (strcmp (d->spec->absolute, other->absolute) != 0 &&
      (d->spec->has_count || count > end - other->sector))
    return d->region.count;
  return other->sector - d->region.sector;
}

bool
device_reserve (struct devices *all, const struct block_device *bdev, sector_t sectors)
{
  struct device *d = NULL;
  bool ok;

  pthread_mutex_lock (&all->lock);
  for (unsigned int i = 0; i < all->open->len; i++)
    if (OPEN (all, i)->region.bdev == bdev)
      d = OPEN (all, i);
  ok = d != NULL;
  for (unsigned int i = 0; ok && i < all->open->len; i++)
    ok = device_room_before (d, OPEN (all, i)->spec, OPEN (all, i)->region.count) >= sectors;
  if (ok)
    d->reserved = MAX (d->reserved, sectors);
  pthread_mutex_unlock (&all->lock);
  return ok;
}

static bool
can_share (const struct device *d, const struct device *other, char **error)
{
  const struct io_region *a = &d->region, *b = &other->region;

  if (device_room_before (other, d->spec, a->count) < other->reserved)
    return spec_refuse (error, d->spec,
                        "may lie over the checksums of log copy '%s', which reach to sector "
                        "%" PRIu64
                        "; name another place, or give that copy sectors of its own with count=",
                        other->spec->text, b->sector + other->reserved - 1);
  if (!is_same_file (d, other))
    return true;
  if (!d->spec->is_log && !other->spec->is_log)
    return spec_refuse (error, d->spec,
                        "is the same file as region '%s'; name each file once: two regions in one "
                        "file protect nothing",
                        other->spec->text);
  return a->sector >= b->sector + b->count || b->sector >= a->sector + a->count ||
         spec_refuse (error, d->spec,
                      "has sectors %" PRIu64 " to %" PRIu64 ", and %s '%s' has %" PRIu64 " to "
                      "%" PRIu64 " of the same device; give each its own with sector= and count=",
                      a->sector, a->sector + a->count - 1, other->spec->what, other->spec->text,
                      b->sector, b->sector + b->count - 1);
}

static bool
is_behind (const struct device *d, const struct device *leg)
{
  return !leg->spec->is_log && leg->region.sector == 0 &&
         (d->spec->is_uri ? strcmp (leg->spec->absolute, d->spec->absolute) == 0 :
                            is_same_file (d, leg));
}

/* Called with the lock. */
static void
give_back (struct devices *all, const struct block_device *bdev)
{
  for (unsigned int i = 0; i < all->open->len; i++)
    if (OPEN (all, i)->region.bdev == bdev)
      g_array_remove_index (all->open, i);
}

/* Take the sectors that the spec of D means, instead of any that it has. */
static bool
take (struct devices *all, struct device *d, const struct block_device *instead, char **error)
{
  bool ok = spec_resolve (d->spec, d->region.bdev, &d->region, error);

  pthread_mutex_lock (&all->lock);
  for (unsigned int i = all->open->len; ok && i-- > 0;) {
    const struct device *other = OPEN (all, i);

    ok = other->region.bdev == instead || can_share (d, other, error);
    d->behind_leg |= is_behind (d, other);
    if (other->region.bdev == d->region.bdev)
      d->reserved = other->reserved;
  }
  if (ok) {
    give_back (all, d->region.bdev);
    g_array_append_vals (all->open, d, 1);
  }
  pthread_mutex_unlock (&all->lock);
  return ok;
}

bool
device_resize (struct devices *all, struct device *d, char **error)
{
  struct device new = *d;

  bdev_grown (d->region.bdev);
  if (!take (all, &new, d->region.bdev, error))
    return false;
  d->region.count = new.region.count;
  return true;
}

/*----------------------------------------------------------------------
 * Opening and closing
 */

void
device_begin (struct devices *all, struct device *d, unsigned int flags)
{
  const unsigned int to_write = d->spec->is_log ? BDEV_REMAKE : 0;
  const struct dm_bdev_options options = {
    .flags = d->direct | BDEV_IN_PARTS | (all->read_only ? DM_BDEV_READ_ONLY : to_write) |
             (all->are_guarded ? BDEV_GUARDED : 0) | (d->spec->timeout != 0 ? BDEV_OWN_TIMEOUT : 0),
    .timeout = d->spec->timeout != 0 ? d->spec->timeout : all->timeout,
  };

  d->opening =
    bdev_open_begin (flags & OPEN_AS_GIVEN ? d->spec->device : d->spec->absolute, &options);
}

int
device_end (struct devices *all, struct device *d, unsigned int flags,
            const struct block_device *instead, char **error)
{
  struct device new = { .spec = d->spec, .is_sidecar = d->is_sidecar };
  char *why = NULL;
  struct block_device *bdev = bdev_open_end (g_steal_pointer (&d->opening), &why);
  int err = bdev == NULL ? errno : ENOMEM;

  d->remains = REMAINS_NONE;
  if (bdev != NULL && all->read_only)
    bdev = overlay_open (bdev, d->spec->is_log ? UINT64_MAX : MAX_CORRECTED_BYTES);
  if (bdev == NULL) {
    spec_refuse (error, d->spec, "%s", why != NULL ? why : strerror (err));
    free (why);
    return err;
  }
  new.region = (struct io_region){ .bdev = bdev, .count = dm_bdev_sectors (bdev) };
  err = hold_file (all, &new, error) ? check (&new, flags, error) : EBUSY;
  d->remains = new.remains;
  d->is_alias = err == 0 && !is_only_way (all, &new, instead, error);
  if (d->is_alias)
    err = EADDRINUSE;
  if (err == 0 && take (all, &new, instead, error)) {
    d->region = new.region;
    d->behind_leg = new.behind_leg;
    return 0;
  }
  /* The size of a disk image is often no multiple of a sector, and truncate(1) is no remedy. */
  if (err == 0 && !d->spec->is_log && !d->spec->has_count &&
      bdev_size (bdev) % DM_IO_SECTOR_SIZE != 0)
    device_is_raw (&new, error);
  dm_bdev_close (bdev);
  return err != 0 ? err : EINVAL;
}

/* Returns the device that D had open, or NULL. */
static struct block_device *
detach (struct devices *all, struct device *d, bool retire)
{
  struct block_device *bdev = d->region.bdev;

  pthread_mutex_lock (&all->lock);
  give_back (all, bdev);
  if (retire)
    all->retired = g_slist_prepend (all->retired, bdev);
  pthread_mutex_unlock (&all->lock);
  d->region = (struct io_region){ .bdev = NULL };
  return bdev;
}

void
device_close (struct devices *all, struct device *d)
{
  g_clear_pointer (&d->opening, bdev_open_cancel);
  dm_bdev_close (detach (all, d, false));
}

void
device_retire (struct devices *all, struct device *d)
{
  detach (all, d, true);
}

void
device_close_retired (struct devices *all, struct block_device *bdev)
{
  pthread_mutex_lock (&all->lock);
  all->retired = g_slist_remove (all->retired, bdev);
  pthread_mutex_unlock (&all->lock);
  dm_bdev_close (bdev);
}

bool
device_may_return (const struct device *d, int err)
{
  static const int passing[] = { ENOENT,   ENOTDIR,   ENXIO,     ENODEV, EIO,    ESTALE,
                                 ENOTCONN, ETIMEDOUT, EHOSTDOWN, EROFS,  EACCES, EPERM };

  for (size_t i = 0; i < G_N_ELEMENTS (passing); i++)
    if (err == passing[i])
      return true;
  return d->spec->is_uri && err != EINVAL && err != EBUSY;
}

struct block_device *
devices_open_export (const struct devices *all, const struct spec *spec, const char *suffix,
                     char **error)
{
  const struct dm_bdev_options options = { DM_BDEV_READ_ONLY, .timeout = all->timeout };
  g_autofree char *uri = nbdev_uri_with_suffix (spec->absolute, suffix);
  char *why = NULL;
  struct block_device *bdev = uri != NULL ? dm_bdev_open (uri, &options, &why) : NULL;

  if (bdev == NULL)
    *error = g_strdup (why);
  free (why);
  return bdev;
}
