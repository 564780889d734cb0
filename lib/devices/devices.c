/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <errno.h>
#include <inttypes.h>
#include <linux/fs.h>
#include <pthread.h>
#include <string.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include "base/memory.h"
#include "block-device/fan-out.h"
#include "block-device/file/open-file.h"
#include "block-device/nbd/nbd-connect.h"
#include "devices/devices.h"
#include "dm-io/overlay.h"
#include "dm-log/log-format.h"
#include "inspect/contents.h"

/* A larger sidecar is something else: no log needs more than 70 MB. */
#define MAX_SIDECAR_BYTES (UINT64_C (1) << 30)

/* A read-only volume drops a leg that needs more corrections than this in memory. */
#define MAX_CORRECTED_BYTES (UINT64_C (256) << 20)

struct devices {
  unsigned int timeout;
  bool read_only, have_timeouts, is_dry_run;
  bool (*on_machine) (const struct spec *spec); /* or NULL */
  pthread_mutex_t lock; /* owns the list, and what its devices have of sectors; a leaf */
  pthread_cond_t let_go;
  GPtrArray *list;
};

#define EACH(d, all)                                                                               \
  for (struct device **at = (struct device **)(all)->list->pdata, *(d);                            \
       at < (struct device **)(all)->list->pdata + (all)->list->len && ((d) = *at) != NULL; at++)

static void
unref (void *device)
{
  struct device *d = device;

  if (!g_atomic_int_dec_and_test (&d->refs))
    return;
  if (d->clear != NULL)
    d->clear (d);
  g_ptr_array_unref (d->old_specs);
  g_ptr_array_unref (d->old_ids);
  g_free (d);
}

struct devices *
devices_new (unsigned int timeout, bool read_only)
{
  struct devices *all = g_new0 (struct devices, 1);

  all->timeout = timeout;
  all->read_only = read_only;
  all->list = g_ptr_array_sized_new (DM_IO_MAX_REGIONS);
  pthread_mutex_init (&all->lock, NULL);
  pthread_cond_init (&all->let_go, NULL);
  return all;
}

void
devices_free (struct devices *all)
{
  while (all->list->len > 0) {
    struct device *d = all->list->pdata[all->list->len - 1];

    d->holds = 0;
    devices_drop (all, d);
  }
  g_ptr_array_unref (all->list);
  pthread_cond_destroy (&all->let_go);
  pthread_mutex_destroy (&all->lock);
  g_free (all);
}

void
devices_configure (struct devices *all, bool have_timeouts, bool is_dry_run)
{
  all->have_timeouts = have_timeouts;
  all->is_dry_run = is_dry_run;
}

void
devices_restrict (struct devices *all, bool (*on_machine) (const struct spec *spec))
{
  all->on_machine = on_machine;
}

bool
devices_are_read_only (const struct devices *all)
{
  return all->read_only;
}

void
devices_quiesce (struct devices *all)
{
  EACH (d, all)
    if (d->region.bdev != NULL)
      bdev_quiesce (d->region.bdev);
}

/*----------------------------------------------------------------------
 * The table
 */

/* With the lock. */
static unsigned int
count (const struct devices *all, enum device_role role)
{
  unsigned int n = 0;

  EACH (d, all)
    n += d->role == role && !d->is_dropped;
  return n;
}

unsigned int
devices_count (struct devices *all, enum device_role role)
{
  pthread_mutex_lock (&all->lock);
  const unsigned int n = count (all, role);
  pthread_mutex_unlock (&all->lock);
  return n;
}

void
device_relocate (struct devices *all, struct device *d, struct spec *spec, const char *id)
{
  pthread_mutex_lock (&all->lock);
  if (spec != NULL) {
    g_ptr_array_add (d->old_specs, spec_ref (spec));
    __atomic_store_n (&d->spec, spec, __ATOMIC_RELEASE);
  }
  if (id != NULL) {
    g_ptr_array_add (d->old_ids, g_strdup (id));
    __atomic_store_n (&d->id, d->old_ids->pdata[d->old_ids->len - 1], __ATOMIC_RELEASE);
  }
  pthread_mutex_unlock (&all->lock);
}

void *
devices_add (struct devices *all, enum device_role role, struct spec *spec, size_t size,
             void (*clear) (struct device *d))
{
  if (devices_count (all, role) >= DM_IO_MAX_REGIONS)
    return NULL;

  g_autofree char *id = spec->is_log ? spec_absolute_text (spec) : spec_id (spec);
  struct device *d = g_malloc0 (size);

  *d = (struct device){ .direct = spec->direct,
                        .role = role,
                        .table = all,
                        .refs = 1,
                        .old_specs = spec_array_new (),
                        .old_ids = g_ptr_array_new_with_free_func (g_free),
                        .clear = clear };
  device_relocate (all, d, spec, id);
  pthread_mutex_lock (&all->lock);
  g_ptr_array_add (all->list, d);
  pthread_mutex_unlock (&all->lock);
  return d;
}

/* With the lock, which it releases. */
static void
close_if_unused (struct devices *all, struct device *d)
{
  const bool is_unused = d->is_dropped && d->holds == 0 && g_ptr_array_remove (all->list, d);

  pthread_mutex_unlock (&all->lock);
  if (is_unused) {
    device_close (all, d);
    unref (d);
  }
}

void
devices_drop (struct devices *all, struct device *d)
{
  pthread_mutex_lock (&all->lock);
  __atomic_store_n (&d->is_dropped, true, __ATOMIC_RELAXED);
  d->is_taken = false;
  close_if_unused (all, d);
}

void
devices_put_last (struct devices *all, struct device *d)
{
  pthread_mutex_lock (&all->lock);
  g_ptr_array_remove (all->list, d);
  g_ptr_array_add (all->list, d);
  pthread_mutex_unlock (&all->lock);
}

GPtrArray *
devices_list (struct devices *all, enum device_role role)
{
  GPtrArray *list = g_ptr_array_new_with_free_func (unref);

  pthread_mutex_lock (&all->lock);
  EACH (d, all)
    if (d->role == role && !d->is_dropped) {
      g_atomic_int_inc (&d->refs);
      g_ptr_array_add (list, d);
    }
  pthread_mutex_unlock (&all->lock);
  return list;
}

void *
device_walk_next (struct device_walk *walk)
{
  while (walk->next < walk->list->len) {
    struct device *d = walk->list->pdata[walk->next++];

    if (!__atomic_load_n (&d->is_dropped, __ATOMIC_RELAXED))
      return d;
  }
  return NULL;
}

void
device_walk_end (struct device_walk *walk)
{
  g_ptr_array_unref (walk->list);
}

static struct device *
hold (struct devices *all, const struct block_device *bdev, enum device_role role, const char *id)
{
  struct device *found = NULL;

  pthread_mutex_lock (&all->lock);
  EACH (d, all)
    if (bdev != NULL ? (d->is_taken || d->holds > 0) && d->region.bdev == bdev :
                       d->is_taken && d->role == role && g_strcmp0 (d->id, id) == 0)
      found = d;
  if (found != NULL)
    found->holds++;
  pthread_mutex_unlock (&all->lock);
  return found;
}

struct device *
devices_hold (struct devices *all, const struct block_device *bdev)
{
  return bdev != NULL ? hold (all, bdev, DEVICE_LEG, NULL) : NULL;
}

struct device *
devices_hold_id (struct devices *all, enum device_role role, const char *id)
{
  return hold (all, NULL, role, id);
}

GPtrArray *
devices_hold_disks (struct devices *all)
{
  GPtrArray *disks = g_ptr_array_new_with_free_func ((GDestroyNotify)device_let_go);

  pthread_mutex_lock (&all->lock);
  EACH (d, all)
    if (d->is_taken && d->is_in_use && bdev_whole (d->region.bdev)->gate != NULL) {
      d->holds++;
      g_ptr_array_add (disks, d);
    }
  pthread_mutex_unlock (&all->lock);
  return disks;
}

void
device_set_in_use (struct devices *all, struct device *d)
{
  pthread_mutex_lock (&all->lock);
  d->is_in_use = true;
  pthread_mutex_unlock (&all->lock);
}

bool
device_is_in_use (struct devices *all, const struct device *d)
{
  pthread_mutex_lock (&all->lock);

  const bool is = d->is_in_use;

  pthread_mutex_unlock (&all->lock);
  return is;
}

bool
devices_release_pulled (struct devices *all)
{
  g_autoptr (GPtrArray) disks = devices_hold_disks (all);
  bool any = false;

  for (guint i = 0; i < disks->len; i++) {
    struct block_device *bdev = ((struct device *)disks->pdata[i])->region.bdev;

    if (bdev_place (bdev) == BDEV_PULLED) {
      bdev_release (bdev);
      any = true;
    }
  }
  return any;
}

void
device_let_go (struct device *d)
{
  if (d == NULL)
    return;
  pthread_mutex_lock (&d->table->lock);
  d->holds--;
  pthread_cond_broadcast (&d->table->let_go);
  close_if_unused (d->table, d);
}

struct admitted
devices_admitted_leg (struct devices *all, const char *id)
{
  AUTO_HELD *leg = id != NULL ? devices_hold_id (all, DEVICE_LEG, id) : NULL;

  return write_gate_admitted (leg != NULL ? leg->region.bdev : NULL);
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

bool
device_is_file (const struct device *d)
{
  return d->region.bdev->file != NULL && S_ISREG (d->region.bdev->file->st.st_mode);
}

/* Only a copy in a file of its own can be removed or enlarged without losing something else. */
static bool
has_own_file (const struct device *d)
{
  return !d->spec->has_count && !d->spec->has_sector && device_is_file (d) &&
         __atomic_load_n (&d->region.bdev->file->users, __ATOMIC_RELAXED) == 1;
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

bool
device_could_be_written (const struct device *d)
{
  const struct open_file *file = d->region.bdev->file;
  int is_read_only = 0;

  if (file != NULL && S_ISBLK (file->st.st_mode))
    ioctl (file->fd, BLKROGET, &is_read_only);
  return file == NULL || (!is_read_only && access (d->spec->absolute, W_OK) == 0);
}

/* The region of D is still its whole device.  Returns 0 or an errno. */
static int
check (const struct devices *all, struct device *d, unsigned int flags, char **error)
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
  if (flags & OPEN_READ_ONLY ||
      (all->is_dry_run ? device_could_be_written (d) : bdev_can_be_written (d->region.bdev)))
    return 0;
  d->fault = "it is read-only";
  spec_refuse (error, d->spec,
               "cannot be written; make it%s writable for the user of this process%s",
               d->spec->is_log ? "" : ", or its file system or server,",
               flags & OPEN_AT_START ? ", or say readonly=yes" : "");
  return d->spec->is_log && flags & OPEN_AS_GIVEN ? EINVAL : EROFS; /* a start may not omit it */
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
  return a->region.bdev != NULL && b->region.bdev != NULL && a->region.bdev->file != NULL &&
         a->region.bdev->file == b->region.bdev->file;
}

/* Returns another open device that is the same export as D, or NULL.  A leg server gives each open
 * export a random id.  As two members the export would count twice, and each would shut out the
 * other (T2).
 */
static struct block_device *
find_alias (struct devices *all, const struct device *d, const struct block_device *instead,
            char **error)
{
  const uint64_t id = d->region.bdev->leg_server != NULL ? bdev_cache_id (d->region.bdev) : 0;
  struct block_device *alias = NULL;

  pthread_mutex_lock (&all->lock);
  EACH (other, all)
    if (id != 0 && alias == NULL && other->is_taken && other->region.bdev != instead &&
        other->region.bdev->leg_server != NULL && bdev_cache_id (other->region.bdev) == id) {
      alias = other->region.bdev;
      spec_refuse (error, d->spec, "is %s '%s' under another address; name each machine once",
                   other->spec->what, other->spec->text);
    }
  pthread_mutex_unlock (&all->lock);
  return alias;
}

/* An export can have several URIs, and can be a disk of this machine.  So unless count= says where
 * the copy ends, a leg is assumed to share the copy's device if either is on a server and the leg
 * would fit there.  Another copy is assumed to share it if both are on servers.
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

void
device_offer (struct devices *all, struct device *d, sector_t sectors)
{
  pthread_mutex_lock (&all->lock);
  d->for_sums = sectors;
  pthread_mutex_unlock (&all->lock);
}

bool
device_reserve (struct devices *all, struct device *d, sector_t sectors)
{
  pthread_mutex_lock (&all->lock);
  bool ok = d->is_taken && sectors <= d->for_sums;

  EACH (other, all)
    ok = ok &&
         (!other->is_taken || device_room_before (d, other->spec, other->region.count) >= sectors);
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

/* NEW is D with its device open.  Take the sectors that its spec means, instead of any that D has.
 */
static bool
take (struct devices *all, struct device *d, struct device *new, const struct block_device *instead,
      char **error)
{
  const struct admitted disk = write_gate_admitted (new->region.bdev);
  bool ok = spec_resolve (new->spec, new->region.bdev, &new->region, error);

  if (ok && !new->spec->has_count)
    new->region.count -= MIN (new->region.count, disk_label_tail (&disk.label));
  pthread_mutex_lock (&all->lock);
  for (unsigned int i = all->list->len; ok && i-- > 0;) {
    const struct device *other = all->list->pdata[i];

    if (other->is_taken) {
      ok = other == d || other->region.bdev == instead || can_share (new, other, error);
      new->behind_leg |= is_behind (new, other);
    }
  }
  if (ok && !d->is_taken) {
    d->region = new->region;
    d->behind_leg = new->behind_leg;
    d->is_taken = true;
  }
  if (ok)
    d->region.count = new->region.count;
  pthread_mutex_unlock (&all->lock);
  return ok;
}

bool
device_resize (struct devices *all, struct device *d, char **error)
{
  bdev_grown (d->region.bdev);
  return take (all, d, &(struct device){ .spec = d->spec, .region = d->region }, NULL, error);
}

/*----------------------------------------------------------------------
 * Opening and closing
 */

static bool
is_shunned (const struct devices *all, const struct device *d)
{
  return all->on_machine != NULL && !all->on_machine (d->spec);
}

void
device_begin (struct devices *all, struct device *d, unsigned int flags)
{
  const unsigned int to_write = d->spec->is_log ? BDEV_REMAKE : 0;
  const struct dm_bdev_options options = {
    .flags = d->direct | BDEV_IN_PARTS | (all->read_only ? DM_BDEV_READ_ONLY : to_write) |
             (d->is_sidecar ? BDEV_SIDECAR : 0) | (all->have_timeouts ? BDEV_GUARDED : 0) |
             (d->spec->timeout != 0 ? BDEV_OWN_TIMEOUT : 0),
    .timeout = d->spec->timeout != 0 ? d->spec->timeout : all->timeout,
  };

  if (is_shunned (all, d))
    return;
  d->opening =
    write_gate_begin (flags & OPEN_AS_GIVEN ? d->spec->device : d->spec->absolute, &options);
}

static void
await_server (void *openings, unsigned int i)
{
  bdev_open_wait (((struct bdev_opening **)openings)[i]);
}

void
devices_await_servers (struct devices *all)
{
  struct bdev_opening *openings[DM_IO_MAX_REGIONS];
  unsigned int n = 0;

  EACH (d, all)
    if (d->opening != NULL && d->spec->is_uri && n < G_N_ELEMENTS (openings))
      openings[n++] = d->opening;
  fan_out (fan_out_first (n), ULONG_MAX, await_server, (void *)openings);
}

/* The write gate has failed with ERR and the message WHY, which may be NULL. */
static const char *
name_fault (int err, const char *why)
{
  if (why != NULL && strstr (why, NBDEV_KEY_REFUSED) != NULL)
    return "its machine does not accept the key of this host, so give both the same key";
  switch (err) {
  case EBUSY:
    return "another program has it open";
  case EXDEV:
    return "something else is in its place, or it cannot be read";
  case EACCES:
  case EPERM:
    return "the server has no permission to open it";
  case EUCLEAN:
  case EBADMSG:
    return "its file system is damaged";
  case ETIMEDOUT:
    return "it does not answer";
  default:
    return NULL;
  }
}

int
device_end (struct devices *all, struct device *d, unsigned int flags,
            const struct block_device *instead, char **error)
{
  if (is_shunned (all, d)) {
    spec_refuse (error, d->spec, "is not on a machine, so maintenance=yes leaves it alone");
    return ENXIO;
  }

  struct device new = { .spec = d->spec, .is_sidecar = d->is_sidecar };
  g_autofree char *why = NULL;
  struct block_device *bdev =
    write_gate_end (g_steal_pointer (&d->opening), d->spec, &d->permit, &why);
  int err = bdev == NULL ? errno : ENOMEM;

  d->remains = REMAINS_NONE;
  d->alias = NULL;
  d->has_changed = bdev == NULL && err == EXDEV;
  d->is_absent = bdev == NULL && err == ENOENT;
  if (bdev != NULL && all->read_only)
    bdev = overlay_open (bdev, d->spec->is_log ? UINT64_MAX : MAX_CORRECTED_BYTES);
  if (bdev == NULL) {
    d->fault = name_fault (err, why);
    spec_refuse (error, d->spec, "%s", why != NULL ? why : strerror (err));
    return err;
  }

  new.region = (struct io_region){ .bdev = bdev, .count = dm_bdev_sectors (bdev) };
  err = hold_file (all, &new, error) ? check (all, &new, flags, error) : EBUSY;
  d->remains = new.remains;
  d->fault = new.fault;
  if (err == 0 && (d->alias = find_alias (all, &new, instead, error)) != NULL)
    err = EADDRINUSE;
  if (err == 0 && take (all, d, &new, instead, error))
    return 0;

  /* The size of a disk image is often no multiple of a sector, and truncate(1) is no remedy. */
  if (err == 0 && !d->spec->is_log && !d->spec->has_count &&
      bdev_size (bdev) % DM_IO_SECTOR_SIZE != 0)
    device_is_raw (&new, error);
  dm_bdev_close (bdev);
  return err != 0 ? err : EINVAL;
}

void
device_close (struct devices *all, struct device *d)
{
  struct block_device *bdev = d->region.bdev;

  g_clear_pointer (&d->opening, bdev_open_cancel);
  pthread_mutex_lock (&all->lock);
  d->is_taken = d->is_in_use = false;
  while (d->role == DEVICE_LEG && d->holds > 0)
    pthread_cond_wait (&all->let_go, &all->lock);
  d->reserved = d->for_sums = 0;
  d->region = (struct io_region){ .bdev = NULL };
  pthread_mutex_unlock (&all->lock);
  dm_bdev_close (bdev);
}

struct device *
devices_try (struct devices *all, struct spec *spec, struct permit permit, char **error)
{
  struct device *d = devices_add (all, DEVICE_TRIAL, spec, sizeof *d, NULL);

  if (d == NULL) {
    spec_refuse (error, spec, "too many places are being tried; try again");
    return NULL;
  }
  d->permit = permit;
  device_begin (all, d, 0);
  if (device_end (all, d, 0, NULL, error) == 0)
    return d;
  devices_drop (all, d);
  return NULL;
}

bool
device_may_return (const struct device *d, int err)
{
  static const int passing[] = { ENOENT,    ENOTDIR,   ENXIO,     ENODEV,       EIO,
                                 ESTALE,    ENOTCONN,  ETIMEDOUT, EHOSTDOWN,    EROFS,
                                 EACCES,    EPERM,     EXDEV,     EUCLEAN,      EBADMSG,
                                 ENOMEDIUM, EREMOTEIO, ENODATA,   ECONNABORTED, EHOSTUNREACH };

  for (size_t i = 0; i < G_N_ELEMENTS (passing); i++)
    if (err == passing[i])
      return true;
  return d->spec->is_uri && err != EINVAL && err != EBUSY;
}
