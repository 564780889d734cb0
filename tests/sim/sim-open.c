/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Opens and closes simulated devices, instead of the backends for files and NBD.  Each keeps its
 * path; operator-open.c is for those that do not.
 *
 * Who opens a device with its lock gets the struct block_device inside it, whose flags show the
 * faults.  Others get a reader.  Use of a device that is closed is a finding.
 */

#include <config.h>

#include <errno.h>

#include <glib.h>

#include "block-device/file/block-device-file.h"
#include "block-device/nbd/block-device-nbd.h"
#include "dm-io/overlay.h"
#include "sim-names.h"

struct reader {
  struct block_device bdev;
  struct sim_device *dev;
};

static const struct bdev_ops reader_ops;

struct sim_device *
sim_device_of (const struct block_device *bdev)
{
  if (bdev->ops == &reader_ops)
    return ((const struct reader *)bdev)->dev;
  struct sim_device *dev = (struct sim_device *)bdev;

  if (!dev->is_open)
    sim_fail ("%s is used although it is closed", dev->name);
  return dev;
}

struct block_device *
sim_open_to_read (struct sim_device *dev)
{
  struct reader *reader = g_new0 (struct reader, 1);

  reader->dev = dev;
  reader->bdev.ops = &reader_ops;
  reader->bdev.name = dev->name;
  reader->bdev.size = sim_device_size (dev);
  reader->bdev.block_size = dev->bdev.block_size;
  reader->bdev.mem_align = 1;
  reader->bdev.late = dev->bdev.late;
  reader->bdev.read_only = true;
  return &reader->bdev;
}

static struct block_device *
refuse_open (const char *name, int err, char **error)
{
  sim_trace ("%s: cannot be opened: %s", name, g_strerror (err));
  bdev_open_failed (err, error, "%s: %s", name, g_strerror (err));
  return NULL;
}

/* A leg or a copy that is faulty at the start can be opened, and fails right after that. */
static bool
answers (struct sim_device *dev)
{
  return (sim_is_assembling () && dev->kind != SIM_SUMS) ||
         (sim_revive (dev) == 0 && !dev->bdev.offline);
}

static void
take (struct sim_device *dev)
{
  dev->is_open = true;
  dev->bdev.size = sim_device_size (dev);
  dev->bdev.needed_size = dev->bdev.late_until = 0;
  dev->bdev.released = dev->bdev.check_return = false;
  dev->bdev.file = dev->remote ? NULL : &dev->file;
  dev->file = (struct open_file){
    .fd = sim_names_descriptor (dev), .name = dev->name, .st.st_mode = S_IFREG, .users = 1
  };
  sim_note_open (dev);
}

static struct block_device *
open_device (const char *name, unsigned int flags, int if_absent, char **error)
{
  sim_yield ();
  struct sim_device *dev = sim_names_resolve (name);

  if (dev == NULL)
    return refuse_open (name, if_absent, error);
  if ((dev->bdev.given_up || !dev->is_open) && sim_io_oldest (dev) != SIM_NEVER)
    return refuse_open (name, ETIMEDOUT, error);
  if (flags & BDEV_NO_LOCK || (dev->is_open && dev->bdev.released && dev->kind != SIM_SUMS))
    return sim_open_to_read (dev);
  if (dev->is_open)
    return refuse_open (name, EBUSY, error);
  if (!answers (dev) || (dev->before_open != NULL && !dev->before_open (dev)))
    return refuse_open (name, EIO, error);
  sim_trace ("%s: opened", dev->name);
  take (dev);
  return &dev->bdev;
}

struct block_device *
file_bdev_open (const char *path, const struct dm_bdev_options *options, char **error)
{
  return open_device (path, options->flags, ENOENT, error);
}

struct block_device *
nbdev_begin (const char *uri, const struct dm_bdev_options *options, char **error)
{
  return open_device (uri, options->flags, ECONNREFUSED, error);
}

struct block_device *
nbdev_end (struct block_device *bdev, const char *uri, const struct dm_bdev_options *options,
           char **error)
{
  return bdev;
}

void
nbdev_cancel (struct block_device *bdev)
{
  dm_bdev_close (bdev);
}

void
dm_bdev_close (struct block_device *bdev)
{
  if (bdev == NULL)
    return;
  struct sim_device *dev = sim_device_of (bdev);

  if (sim_io_uses (bdev))
    sim_fail ("%s is closed while a request is in flight", dev->name);
  if (bdev != &dev->bdev) {
    g_free (bdev);
    return;
  }
  sim_trace ("%s: closed for good", dev->name);
  dev->is_open = dev->bdev.released = dev->bdev.given_up = false;
  sim_note_open (dev);
  sim_yield ();
}

int
bdev_release (struct block_device *bdev)
{
  struct sim_device *dev = sim_device_of (bdev);

  sim_yield ();
  if (bdev->given_up)
    return -ETIMEDOUT;
  sim_trace ("%s: closed", dev->name);
  dev->closed = true;
  __atomic_store_n (&bdev->released, true, __ATOMIC_RELEASE);
  sim_yield ();
  return 0;
}

int
bdev_reopen (struct block_device *bdev, char **error)
{
  sim_yield ();
  sim_trace ("%s: opened again", sim_device_of (bdev)->name);
  __atomic_store_n (&bdev->released, false, __ATOMIC_RELEASE);
  sim_yield ();
  return 0;
}

int
bdev_revive (struct block_device *bdev)
{
  sim_yield ();
  return sim_revive (sim_device_of (bdev));
}

enum bdev_place
bdev_place (struct block_device *bdev)
{
  return sim_device_of (bdev)->exists ? BDEV_IN_PLACE : BDEV_DELETED;
}

void
sim_close_all (void)
{
  for (unsigned int i = 0; i < sim_num_devices; i++) {
    sim_devices[i]->is_open = sim_devices[i]->bdev.released = sim_devices[i]->bdev.given_up = false;
    sim_devices[i]->before_open = NULL;
  }
}

/* Only test-operator says readonly=yes. */
struct block_device *
overlay_open (struct block_device *parent, uint64_t limit)
{
  sim_fail ("%s gets an overlay", parent->name);
}

void
overlay_enlarge (struct block_device *overlay, sector_t sectors)
{
  sim_fail ("%s is taken for an overlay", overlay->name);
}
