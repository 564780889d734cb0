/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* An nbdkit plugin that serves file= as a disk with bad sectors.  The file map= has a byte for each
 * sector.  While that is not zero the sector cannot be read, and a write makes it zero.  While it
 * is HANGS, a read waits.
 */

#define NBDKIT_API_VERSION 2
#define THREAD_MODEL NBDKIT_THREAD_MODEL_PARALLEL

#include <fcntl.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include <nbdkit-plugin.h>

#define SECTOR 512
#define HANGS 2

static int file;
static char *map;

static int
config (const char *key, const char *value)
{
  const int fd = open (value, O_RDWR);

  if (strcmp (key, "map") == 0)
    map = mmap (NULL, lseek (fd, 0, SEEK_END), PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
  else
    file = fd;
  if (fd >= 0 && map != MAP_FAILED)
    return 0;
  nbdkit_error ("%s: %m", value);
  return -1;
}

static void *
open_disk (int readonly)
{
  return NBDKIT_HANDLE_NOT_NEEDED;
}

static int64_t
get_size (void *handle)
{
  return lseek (file, 0, SEEK_END);
}

static int
read_disk (void *handle, void *data, uint32_t count, uint64_t offset, uint32_t flags)
{
  for (uint64_t at = offset; at < offset + count; at += SECTOR) {
    while (map[at / SECTOR] == HANGS)
      usleep (10000);
    if (map[at / SECTOR] != 0)
      return -1;
  }
  return pread (file, data, count, (off_t)offset) == count ? 0 : -1;
}

static int
write_disk (void *handle, const void *data, uint32_t count, uint64_t offset, uint32_t flags)
{
  memset (map + offset / SECTOR, 0, count / SECTOR);
  return pwrite (file, data, count, (off_t)offset) == count ? 0 : -1;
}

static struct nbdkit_plugin plugin = {
  .name = "badsectors",
  .config = config,
  .open = open_disk,
  .get_size = get_size,
  .pread = read_disk,
  .pwrite = write_disk,
};

NBDKIT_REGISTER_PLUGIN (plugin)
