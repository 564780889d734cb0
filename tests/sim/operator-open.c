/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Opens and closes files, instead of lib/block-device/file and like it: a handle keeps its inode
 * whatever happens to the path, until it is revived or opened again.
 */

#include <config.h>

#include <errno.h>
#include <string.h>
#include <unistd.h>

#include <glib.h>

#include "block-device/file/block-device-file.h"
#include "block-device/nbd/block-device-nbd.h"
#include "dm-io/overlay.h"
#include "operator.h"

struct handle {
  struct block_device bdev;
  struct handle *next;
  struct sim_device *dev;
  struct sim_device *overlay; /* NULL, or what gets the requests instead */
  struct open_file *file;
  unsigned int flags;
  bool closed;
  uint64_t left_mtime, left_ctime; /* when it was released */
};

/* All of this server, also those that are closed. */
static struct handle *handles;

struct sim_device *
sim_device_of (const struct block_device *bdev)
{
  const struct handle *h = (const struct handle *)bdev;

  if (h->closed)
    sim_fail ("%s is used although it is closed", bdev->name);
  return h->overlay != NULL ? h->overlay : h->dev;
}

static struct handle *
find_lock (const struct sim_device *dev)
{
  for (struct handle *h = handles; h != NULL; h = h->next)
    if (h->dev == dev && !h->closed && !h->bdev.released && !(h->flags & BDEV_NO_LOCK))
      return h;
  return NULL;
}

static void
update (struct sim_device *dev)
{
  dev->is_open = find_lock (dev) != NULL;
}

bool
is_served (const struct file *f)
{
  const struct handle *h = f != NULL ? find_lock (f->dev) : NULL;

  return h != NULL && f->dev->exists && strcmp (h->bdev.name, f->dev->name) == 0;
}

/* As without inotify.  touch(1) sets both times alike. */
static bool
look_at (struct block_device *bdev, struct bdev_look *look)
{
  const struct handle *h = (const struct handle *)bdev;

  *look = (struct bdev_look){
    .size = sim_device_size (h->dev),
    .atime = files[h->dev->index].touched ? h->dev->mtime : 0,
    .mtime = h->dev->mtime,
    .ctime = MAX (h->dev->mtime, h->dev->ctime),
    .is_local = true,
  };
  return !bdev->released && h->file->users == 1 && h->overlay == NULL;
}

static const struct bdev_ops handle_ops = { .look = look_at };

static struct block_device *
refuse_open (const char *name, int err, char **error)
{
  sim_trace ("%s: cannot be opened: %s", name, g_strerror (err));
  bdev_open_failed (err, error, "%s: %s", name, g_strerror (err));
  return NULL;
}

struct block_device *
file_bdev_open (const char *path, const struct dm_bdev_options *options, char **error)
{
  sim_yield ();
  struct sim_device *dev = sim_names_resolve (path);

  if (dev == NULL)
    return refuse_open (path, ENOENT, error);
  const struct handle *other = options->flags & BDEV_NO_LOCK ? NULL : find_lock (dev);

  if (other != NULL && !(other->flags & options->flags & BDEV_IN_PARTS))
    return refuse_open (path, EBUSY, error);
  struct handle *h = g_new0 (struct handle, 1);

  *h = (struct handle){ .next = handles, .dev = dev, .flags = options->flags };
  h->file = other != NULL ? other->file : g_new0 (struct open_file, 1);
  h->file->fd = sim_names_descriptor (dev);
  h->file->name = g_strdup (path);
  h->file->users++;
  fstat (h->file->fd, &h->file->st);
  h->bdev = dev->bdev;
  h->bdev.ops = &handle_ops;
  h->bdev.name = g_strdup (path);
  h->bdev.file = h->file;
  h->bdev.size = sim_device_size (dev);
  h->bdev.read_only = options->flags & DM_BDEV_READ_ONLY;
  handles = h;
  update (dev);
  sim_trace ("%s: opened", path);
  return &h->bdev;
}

void
dm_bdev_close (struct block_device *bdev)
{
  struct handle *h = (struct handle *)bdev;

  if (h == NULL)
    return;
  if (sim_io_uses (bdev) || h->closed)
    sim_fail ("%s is closed twice, or while a request is in flight", bdev->name);
  h->file->users -= !bdev->released;
  h->closed = true;
  update (h->dev);
  sim_yield ();
}

void
sim_close_all (void)
{
  handles = NULL;
  for (unsigned int i = 0; i < sim_num_devices; i++)
    sim_devices[i]->is_open = sim_devices[i]->renewed = false;
}

/*----------------------------------------------------------------------
 * The path may lead to another file
 */

enum bdev_place
bdev_place (struct block_device *bdev)
{
  const struct sim_device *dev = ((struct handle *)bdev)->dev,
                          *there = sim_names_resolve (bdev->name);

  if (there == dev || bdev->released)
    return BDEV_IN_PLACE;
  return there != NULL ? BDEV_REPLACED : dev->exists ? BDEV_MOVED : BDEV_DELETED;
}

/* Returns 0 or a negative errno. */
static int
open_anew (struct handle *h)
{
  struct sim_device *old = h->dev;

  if (sim_names_resolve (h->bdev.name) == NULL && h->flags & BDEV_REMAKE)
    open_file_create (h->bdev.name, h->bdev.size, &h->file->st);
  struct sim_device *dev = sim_names_resolve (h->bdev.name);

  if (dev == NULL || dev->is_open)
    return dev == NULL ? -ENOENT : -EBUSY;
  if (sim_device_size (dev) < h->bdev.size &&
      !(h->flags & BDEV_REMAKE && dev == old && truncate (dev->name, (off_t)h->bdev.size) == 0))
    return -EINVAL;
  sim_trace ("%s: opened again", h->bdev.name);
  dev->renewed = !h->bdev.released || old->renewed || dev->inode != old->inode ||
                 dev->mtime != h->left_mtime || dev->ctime != h->left_ctime;
  h->dev = dev;
  h->file->fd = sim_names_descriptor (dev);
  h->file->users += h->bdev.released;
  fstat (h->file->fd, &h->file->st);
  h->bdev.released = h->bdev.failed = false;
  update (old);
  update (dev);
  return 0;
}

int
bdev_revive (struct block_device *bdev)
{
  sim_yield ();
  const enum bdev_place place = bdev_place (bdev);

  if (bdev->released)
    return -EAGAIN;
  const int r = place == BDEV_IN_PLACE ? 0 : open_anew ((struct handle *)bdev);

  return r == 0 || r == -EINVAL ? r : -EAGAIN;
}

int
bdev_release (struct block_device *bdev)
{
  struct handle *h = (struct handle *)bdev;

  sim_yield ();
  if (bdev->released)
    return 0;
  sim_trace ("%s: closed for a while", bdev->name);
  h->left_mtime = h->dev->mtime;
  h->left_ctime = h->dev->ctime;
  bdev->released = bdev->failed = true;
  update (h->dev);
  return --h->file->users > 0;
}

int
bdev_reopen (struct block_device *bdev, char **error)
{
  sim_yield ();
  const int r = bdev->released ? open_anew ((struct handle *)bdev) : 0;

  if (r < 0)
    refuse_open (bdev->name, -r, error);
  return r;
}

/*----------------------------------------------------------------------
 * readonly=yes: an overlay is a copy of the whole file
 */

struct block_device *
overlay_open (struct block_device *parent, uint64_t limit)
{
  struct handle *h = (struct handle *)parent;

  h->overlay = file_new (h->dev->kind)->dev;
  sim_device_copy (h->overlay, h->dev);
  h->overlay->is_overlay = true;
  h->overlay->mtime = h->dev->mtime;
  h->overlay->ctime = h->dev->ctime;
  parent->read_only = false;
  return parent;
}

void
overlay_enlarge (struct block_device *overlay, sector_t sectors)
{
  struct sim_device *dev = sim_device_of (overlay);

  g_assert (dev->is_overlay && sectors <= dev->sectors);
  dev->room = MIN (dev->room, dev->sectors - sectors);
  overlay->size = sim_device_size (dev);
}

/*----------------------------------------------------------------------
 * There are no servers
 */

struct block_device *
nbdev_begin (const char *uri, const struct dm_bdev_options *options, char **error)
{
  sim_fail ("%s is taken for a URI", uri);
}

struct block_device *
nbdev_end (struct block_device *bdev, const char *uri, const struct dm_bdev_options *options,
           char **error)
{
  g_assert_not_reached ();
}

void
nbdev_cancel (struct block_device *bdev)
{
  g_assert_not_reached ();
}

/*----------------------------------------------------------------------
 * What devices tell or ask is of no interest here: the oracle does not see it
 */

void
sim_cache_lost (struct sim_device *dev)
{
}

void
sim_update_losses (void)
{
}

void
sim_note_change (void)
{
}

void
sim_note_bad (struct sim_fiber *fiber, struct sim_device *dev, uint32_t sector)
{
}

void
sim_check_leg_write (struct sim_device *dev, uint32_t sector, uint32_t count)
{
}

bool
sim_is_alone (const struct sim_device *dev)
{
  return false;
}
