/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The floor for disks: an nbdkit plugin that writes to all of its devices at once, past the page
 * cache, and reads the first.  A flush goes to all of them at once, too.
 */

#define _GNU_SOURCE
#define NBDKIT_API_VERSION 2
#define THREAD_MODEL NBDKIT_THREAD_MODEL_PARALLEL

#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <linux/aio_abi.h>
#include <nbdkit-plugin.h>

#define MAX_DISKS 8
#define ALIGNMENT 4096
/* A context takes long to end, so they outlive the threads of nbdkit. */
#define CONTEXTS 64

static int fds[MAX_DISKS], num_disks;
static aio_context_t contexts[CONTEXTS];
static bool is_taken[CONTEXTS];

static int
floor_config (const char *key, const char *value)
{
  const int fd = num_disks < MAX_DISKS ? open (value, O_RDWR | O_DIRECT | O_CLOEXEC) : -1;

  if (fd == -1) {
    nbdkit_error ("%s: cannot be opened, or is one disk too many", value);
    return -1;
  }
  fds[num_disks++] = fd;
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

/* Carry out REQUEST on the first N disks. */
static int
run (struct iocb request, int n)
{
  struct iocb each[MAX_DISKS], *list[MAX_DISKS];
  struct io_event events[MAX_DISKS];
  size_t c = 0;

  for (int i = 0; i < n; i++) {
    each[i] = request;
    each[i].aio_fildes = fds[i];
    list[i] = &each[i];
  }
  while (__atomic_test_and_set (&is_taken[c], __ATOMIC_ACQUIRE))
    c = (c + 1) % CONTEXTS;
  bool ok = (contexts[c] != 0 || syscall (SYS_io_setup, MAX_DISKS, &contexts[c]) == 0) &&
            syscall (SYS_io_submit, contexts[c], n, list) == n &&
            syscall (SYS_io_getevents, contexts[c], n, n, events, NULL) == n;
  __atomic_clear (&is_taken[c], __ATOMIC_RELEASE);
  for (int i = 0; ok && i < n; i++)
    ok = (uint64_t)events[i].res == request.aio_nbytes;
  return ok ? 0 : -1;
}

static int
transfer (uint16_t opcode, const void *data, uint32_t count, uint64_t offset)
{
  const struct iocb request = { .aio_lio_opcode = opcode,
                                .aio_buf = (uintptr_t)data,
                                .aio_nbytes = count,
                                .aio_offset = (int64_t)offset };

  return run (request, opcode == IOCB_CMD_PREAD ? 1 : num_disks);
}

/* The buffers of nbdkit are not aligned. */
static int
floor_pread (void *handle, void *buf, uint32_t count, uint64_t offset, uint32_t flags)
{
  void *aligned = aligned_alloc (ALIGNMENT, count);
  const int r = aligned != NULL ? transfer (IOCB_CMD_PREAD, aligned, count, offset) : -1;

  if (r == 0)
    memcpy (buf, aligned, count);
  free (aligned);
  return r;
}

static int
floor_pwrite (void *handle, const void *buf, uint32_t count, uint64_t offset, uint32_t flags)
{
  void *aligned = aligned_alloc (ALIGNMENT, count);
  const int r =
    aligned != NULL ? transfer (IOCB_CMD_PWRITE, memcpy (aligned, buf, count), count, offset) : -1;

  free (aligned);
  return r;
}

static int
floor_flush (void *handle, uint32_t flags)
{
  return run ((struct iocb){ .aio_lio_opcode = IOCB_CMD_FDSYNC }, num_disks);
}

static struct nbdkit_plugin plugin = {
  .name = "floor-direct",
  .magic_config_key = "file",
  .config = floor_config,
  .open = floor_open,
  .get_size = floor_get_size,
  .pread = floor_pread,
  .pwrite = floor_pwrite,
  .flush = floor_flush,
};

NBDKIT_REGISTER_PLUGIN (plugin)
