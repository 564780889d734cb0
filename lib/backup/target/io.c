/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* I/O to a backup and its metadata. */

#include <config.h>

#include <errno.h>
#include <inttypes.h>
#include <semaphore.h>
#include <unistd.h>

#include "backup/target/target-private.h"
#include "block-device/file/open-file.h"

#define DEPTH 16

struct window {
  sem_t free;      /* of DEPTH requests */
  bool has_failed; /* atomic */
};

static bool
check (struct task *task, const struct io_region *region, enum dm_io_op op, int err)
{
  return err == 0 ||
         task_fail (task, "%s: cannot be %s: %s; mend that, and try again", region->bdev->name,
                    op == DM_IO_READ ? "read" : "written", g_strerror (err));
}

static int
submit (const struct io_region *region, struct dm_io_request request, sector_t at, sector_t count,
        void *data)
{
  const struct io_region where = { region->bdev, region->sector + at, count };

  if (request.op == DM_IO_READ || request.op == DM_IO_WRITE)
    request.mem =
      (struct dm_io_memory){ DM_IO_VM, .length = count * DM_IO_SECTOR_SIZE, .ptr.vm = data };
  return -dm_io (&request, 1, &where, NULL);
}

int
backup_io_run (const struct io_region *region, enum dm_io_op op, sector_t at, sector_t count,
               void *data)
{
  struct dm_io_result result = { .error = 0 };
  const int err =
    submit (region, (struct dm_io_request){ op, .results = &result }, at, count, data);

  return result.error != 0 ? result.error : err;
}

bool
backup_io (struct task *task, const struct io_region *region, enum dm_io_op op, sector_t at,
           sector_t count, void *data)
{
  return check (task, region, op, backup_io_run (region, op, at, count, data));
}

static void
on_done (unsigned long error, void *context)
{
  struct window *w = context;

  if (error != 0)
    __atomic_store_n (&w->has_failed, true, __ATOMIC_RELAXED);
  sem_post (&w->free);
}

static void
take_slot (struct window *w)
{
  while (sem_wait (&w->free) == -1 && errno == EINTR)
    continue;
}

bool
backup_io_write (struct task *task, const struct io_region *image, struct extents extents,
                 const GPtrArray *batch)
{
  struct dm_io_result *results = g_new0 (struct dm_io_result, batch->len);
  struct window w = { .has_failed = false };

  sem_init (&w.free, 0, DEPTH);
  for (unsigned int i = 0; i < batch->len && !__atomic_load_n (&w.has_failed, __ATOMIC_RELAXED);
       i++) {
    struct extent *extent = batch->pdata[i];
    const struct dm_io_request request = {
      .op = extent->bytes > 0 ? DM_IO_WRITE : DM_IO_WRITE_ZEROES,
      .fn = on_done,
      .context = &w,
      .results = &results[i],
    };

    take_slot (&w);
    if (!task_may_continue (task) ||
        !check (task, image, DM_IO_WRITE,
                submit (image, request, extent->index * extents.each,
                        extents_sectors (extents, extent->index), extent->data)))
      on_done (1, &w);
  }
  for (unsigned int i = 0; i < DEPTH; i++)
    take_slot (&w);
  sem_destroy (&w.free);
  for (unsigned int i = 0; i < batch->len; i++)
    check (task, image, DM_IO_WRITE, results[i].error);
  g_free (results);
  return task_is_ok (task) && backup_io (task, image, DM_IO_FLUSH, 0, 0, NULL);
}

static int
read_region (const void *region, void *data, uint64_t length, uint64_t offset)
{
  return backup_io_run (region, DM_IO_READ, offset / DM_IO_SECTOR_SIZE, length / DM_IO_SECTOR_SIZE,
                        data);
}

static bool
is_hole_in_region (const void *context, uint64_t length, uint64_t offset)
{
  const struct io_region *region = context;
  struct bdev_extent status;

  return bdev_extents (region->bdev, region->sector * DM_IO_SECTOR_SIZE + offset, length, &status,
                       1) == 1 &&
         status.zero && status.length >= length;
}

struct byte_reader
backup_io_reader (const struct io_region *region)
{
  return (struct byte_reader){ region, read_region, is_hole_in_region };
}

uint64_t
backup_io_digest (struct task *task, const struct io_region *image, struct extents extents,
                  uint64_t index)
{
  uint64_t digest;

  if (index * extents.each + extents_sectors (extents, index) > image->count)
    return DIGEST_UNKNOWN;

  const int err = byte_reader_digest (backup_io_reader (image), extents_bytes (extents, index),
                                      extents_offset (extents, index), &digest);
  if (err != EIO || bdev_is_away (image->bdev))
    check (task, image, DM_IO_READ, err);
  return digest;
}

bool
backup_io_resize (struct task *task, struct io_region *region, sector_t sectors)
{
  const uint64_t bytes = sectors * DM_IO_SECTOR_SIZE;

  if (bdev_size (region->bdev) < bytes && ftruncate (region->bdev->file->fd, (off_t)bytes) == -1)
    return task_fail (task, "%s: cannot get %" PRIu64 " bytes: %m; name another place",
                      region->bdev->name, bytes);
  bdev_grown (region->bdev);
  region->count = dm_bdev_sectors (region->bdev);
  return true;
}

struct block_device *
backup_io_open (const char *path, char **why)
{
  AUTO_SPEC *spec = spec_of_path (path, false);
  const struct permit permit = permit_of_user (NULL);

  return write_gate_open (spec, &permit, &(struct dm_bdev_options){ .flags = DM_BDEV_BUFFERED },
                          why);
}
