/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Opens the checksums behind a copy of the log, as a window on its device, and leaves those in
 * files to sidecar.c.  With one device for both, an NBD server needs no second connection, and its
 * term (T1) and its doubts (S5) hold for the checksums as for the log.
 *
 * The lock is a leaf, never held over I/O.  dm-sum calls the store while the lock of the log files
 * may be held, so the store has a list of its own.
 */

#include <config.h>

#include <errno.h>
#include <pthread.h>

#include "base/clock.h"
#include "dm-io/digests.h"
#include "dm-io/window.h"
#include "dm-sum/sum-format.h"
#include "inspect/sidecar.h"
#include "devices/sum-store.h"

/* The region of a copy of the log that is no file. */
struct area {
  char *place;                 /* NULL: it was withdrawn */
  struct io_region region;     /* only its count changes */
  struct block_device *window; /* on its checksums, while they are open */
  unsigned int users;          /* threads that use it now, and the window */
};

struct sum_store {
  struct devices *devices;
  struct dm_log *log;
  pthread_mutex_t lock; /* owns the areas */
  GPtrArray *areas;
};

static void
free_area (void *data)
{
  g_free (((struct area *)data)->place);
  g_free (data);
}

struct sum_store *
sum_store_new (struct devices *devices, struct dm_log *log)
{
  struct sum_store *s = g_new (struct sum_store, 1);

  *s = (struct sum_store){ devices, log, .areas = g_ptr_array_new_with_free_func (free_area) };
  pthread_mutex_init (&s->lock, NULL);
  return s;
}

void
sum_store_free (struct sum_store *s)
{
  if (s == NULL)
    return;
  g_ptr_array_unref (s->areas);
  pthread_mutex_destroy (&s->lock);
  g_free (s);
}

/*----------------------------------------------------------------------
 * The list
 */

/* Called with the lock.  The area with this WINDOW or, if that is NULL, at PLACE; or NULL. */
static struct area *
find (const struct sum_store *s, const char *place, const struct block_device *window)
{
  for (unsigned int i = 0; i < s->areas->len; i++) {
    struct area *a = s->areas->pdata[i];

    if (window != NULL ? a->window == window : place != NULL && g_strcmp0 (a->place, place) == 0)
      return a;
  }
  return NULL;
}

/* The same without the lock.  The area stays until put; *NOW is set to what it is now. */
static struct area *
get (struct sum_store *s, const char *place, const struct block_device *window, struct area *now)
{
  struct area *a;

  pthread_mutex_lock (&s->lock);
  a = find (s, place, window);
  if (a != NULL) {
    *now = *a;
    a->users++;
  }
  pthread_mutex_unlock (&s->lock);
  return a;
}

static void
put (struct sum_store *s, struct area *a)
{
  pthread_mutex_lock (&s->lock);
  a->users--;
  pthread_mutex_unlock (&s->lock);
}

static void
set_window (struct sum_store *s, struct area *a, struct block_device *window)
{
  pthread_mutex_lock (&s->lock);
  a->window = window;
  a->users = window != NULL ? a->users + 1 : a->users - 1;
  pthread_mutex_unlock (&s->lock);
}

void
sum_store_offer (struct sum_store *s, const char *place, const struct io_region *region)
{
  struct area *a;

  pthread_mutex_lock (&s->lock);
  a = find (s, place, NULL);
  if (a == NULL) {
    a = g_new (struct area, 1);
    *a = (struct area){ .place = g_strdup (place), .region = *region };
    g_ptr_array_add (s->areas, a);
  }
  a->region.count = region->count;
  pthread_mutex_unlock (&s->lock);
}

bool
sum_store_withdraw (struct sum_store *s, const char *place)
{
  struct area *a;
  bool unused;

  pthread_mutex_lock (&s->lock);
  a = find (s, place, NULL);
  unused = a == NULL || a->users == 0;
  if (!unused)
    g_clear_pointer (&a->place, g_free);
  else if (a != NULL)
    g_ptr_array_remove (s->areas, a);
  pthread_mutex_unlock (&s->lock);
  return unused;
}

/*----------------------------------------------------------------------
 * Opening and closing
 */

/* True if the checksums may have so many SECTORS behind the log in REGION, now and from now on. */
static bool
reserve (const struct sum_store *s, const struct io_region *region, sector_t sectors)
{
  return SUM_STORE_OFFSET + sectors <= region->count &&
         device_reserve (s->devices, region->bdev, SUM_STORE_OFFSET + sectors);
}

static bool
is_ready (const struct sum_store *s, struct block_device *bdev, char **error)
{
  dm_log_mend_copy (s->log, bdev);
  if (bdev_is_away (bdev))
    return refuse (error, "it cannot be reached");
  return clock_now () >= __atomic_load_n (&bdev->late_until, __ATOMIC_ACQUIRE) ||
         refuse (error, "old writes may still land there");
}

/* A place that is too small is no fault: the log may have been given it for itself alone. */
static int
open_behind (struct sum_store *s, struct area *a, const struct io_region *log, sector_t sectors,
             struct io_region *region, char **error)
{
  const struct io_region behind = { log->bdev, log->sector + SUM_STORE_OFFSET,
                                    MAX (sectors, dm_sum_sectors (dm_log_volume (s->log))) };

  if (!reserve (s, log, behind.count))
    return -ENOTSUP;
  if (region->bdev != NULL) { /* it keeps step with the volume also while it is away */
    window_enlarge (region->bdev, behind.count);
    region->count = dm_bdev_sectors (region->bdev);
  }
  if (!is_ready (s, log->bdev, error))
    return -EIO;
  if (region->bdev != NULL) {
    bdev_flush_again (region->bdev);
    return 0;
  }
  *region = (struct io_region){ .bdev = window_open (&behind), .count = behind.count };
  if (region->bdev == NULL) {
    refuse (error, "%s", g_strerror (ENOMEM));
    return -ENOMEM;
  }
  set_window (s, a, region->bdev);
  return 0;
}

static const struct dm_sum_store *
files_of (const struct sum_store *s)
{
  return devices_are_read_only (s->devices) ? &sidecar_sums_to_read : &sidecar_sums;
}

static int
open_sums (void *context, const char *place, sector_t sectors, struct io_region *region,
           char **error)
{
  struct area now, *a = get (context, place, region->bdev, &now);
  int r;

  if (a == NULL)
    return files_of (context)->open (NULL, place, sectors, region, error);
  r = open_behind (context, a, &now.region, sectors, region, error);
  put (context, a);
  return r;
}

/* Without their first page they are no checksums any more.  If that fails, the log has still not
 * their token.
 */
static void
erase (struct block_device *bdev, sector_t sector)
{
  struct io_region first = { bdev, sector, DM_SUM_SECTORS };
  unsigned char page[DM_SUM_BYTES];
  const struct dm_io_request zero = { .op = DM_IO_WRITE_ZEROES, .flags = DM_IO_FUA };

  if (dm_io_sync_vm (1, &first, READ, page, NULL) == 0 && sum_has_magic (page))
    dm_io (&zero, 1, &first, NULL);
}

static void
close_sums (void *context, struct io_region *region, bool remove)
{
  struct area now, *a = get (context, NULL, region->bdev, &now);

  if (a == NULL) {
    files_of (context)->close (NULL, region, remove);
    return;
  }
  if (remove)
    erase (region->bdev, 0);
  set_window (context, a, NULL);
  dm_bdev_close (region->bdev);
  put (context, a);
}

/* NULL unless they are those of the very replica that has the area. */
static struct block_device *
open_digests (struct sum_store *s, const struct area *a)
{
  pthread_mutex_lock (&s->lock);
  g_autofree char *place = g_strdup (a->place), *why = NULL;
  pthread_mutex_unlock (&s->lock);

  AUTO_SPEC *spec = place != NULL ? spec_parse_log (place, NULL) : NULL;
  struct block_device *log = a->region.bdev;
  struct block_device *bdev = spec != NULL && bdev_replica (log) != 0 ?
                                devices_open_export (s->devices, spec, REPLICA_DIGESTS, &why) :
                                NULL;

  if (bdev != NULL &&
      (bdev_replica (bdev) != bdev_replica (log) || bdev_cache_id (bdev) != bdev_cache_id (log)))
    g_clear_pointer (&bdev, dm_bdev_close);
  return bdev;
}

static bool
digest_sums (void *context, const struct io_region *where, uint64_t *digests)
{
  struct area now, *a = get (context, NULL, where->bdev, &now);

  if (a == NULL)
    return false;

  const sector_t sector = now.region.sector + SUM_STORE_OFFSET + where->sector;
  struct block_device *bdev = sector % DM_SUM_SECTORS == 0 ? open_digests (context, a) : NULL;
  const bool ok = bdev != NULL && digests_fetch (bdev, true, sector / DM_SUM_SECTORS,
                                                 where->count / DM_SUM_SECTORS, digests);

  dm_bdev_close (bdev);
  put (context, a);
  return ok;
}

struct dm_sum_store
sum_store_interface (struct sum_store *s)
{
  return (struct dm_sum_store){
    .open = open_sums, .close = close_sums, .context = s, .digest = digest_sums
  };
}

void
sum_store_remove (struct sum_store *s, const char *place)
{
  struct area now, *a = get (s, place, NULL, &now);

  if (a == NULL) {
    sidecar_remove_sums (place);
    return;
  }
  if (now.users == 0 && now.region.count >= SUM_STORE_OFFSET + DM_SUM_SECTORS)
    erase (now.region.bdev, now.region.sector + SUM_STORE_OFFSET);
  put (s, a);
}
