/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The floor: an nbdkit plugin that does only what no mirror can do without.  It writes to each of its files and reads
 * the first.  It has no lock and no log, and knows of no failure but that of the request.  A flush is an
 * fdatasync of each file in turn; zeroing and trimming are an fallocate of each.
 */

#define _GNU_SOURCE
#define NBDKIT_API_VERSION 2
#define THREAD_MODEL NBDKIT_THREAD_MODEL_PARALLEL

#include <fcntl.h>
#include <unistd.h>

#include <nbdkit-plugin.h>

#define MAX_FILES 64

static int fds[MAX_FILES], num_files;

static int
floor_config (const char *key, const char *value)
{
  if (num_files == MAX_FILES || (fds[num_files++] = open (value, O_RDWR | O_CLOEXEC)) == -1) {
    nbdkit_error ("%s: cannot be opened, or is one file too many", value);
    return -1;
  }
  return 0;
}

static void *
floor_open (int readonly)
{
  return NBDKIT_HANDLE_NOT_NEEDED;
}

static int64_t
floor_get_size (void *handle)
{
  return lseek (fds[0], 0, SEEK_END);
}

static int
floor_pread (void *handle, void *buf, uint32_t count, uint64_t offset, uint32_t flags)
{
  return pread (fds[0], buf, count, offset) == count ? 0 : -1;
}

static int
floor_pwrite (void *handle, const void *buf, uint32_t count, uint64_t offset, uint32_t flags)
{
  int i;

  for (i = 0; i < num_files; i++)
    if (pwrite (fds[i], buf, count, offset) != count)
      return -1;
  return 0;
}

static int
floor_flush (void *handle, uint32_t flags)
{
  for (int i = 0; i < num_files; i++)
    if (fdatasync (fds[i]) == -1)
      return -1;
  return 0;
}

static int
floor_zero (void *handle, uint32_t count, uint64_t offset, uint32_t flags)
{
  const int mode = flags & NBDKIT_FLAG_MAY_TRIM ? FALLOC_FL_PUNCH_HOLE : FALLOC_FL_ZERO_RANGE;

  for (int i = 0; i < num_files; i++)
    if (fallocate (fds[i], mode | FALLOC_FL_KEEP_SIZE, offset, count) == -1)
      return -1;
  return 0;
}

static int
floor_trim (void *handle, uint32_t count, uint64_t offset, uint32_t flags)
{
  return floor_zero (handle, count, offset, NBDKIT_FLAG_MAY_TRIM);
}

static struct nbdkit_plugin plugin = {
  .name = "floor",
  .magic_config_key = "file",
  .config = floor_config,
  .open = floor_open,
  .get_size = floor_get_size,
  .pread = floor_pread,
  .pwrite = floor_pwrite,
  .flush = floor_flush,
  .zero = floor_zero,
  .trim = floor_trim,
};

NBDKIT_REGISTER_PLUGIN (plugin)
