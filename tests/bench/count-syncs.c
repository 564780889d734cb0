/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* For LD_PRELOAD: counts the calls of fsync and fdatasync, in the first 8 bytes of the file DMIO_BENCH_COUNT. */

#define _GNU_SOURCE

#include <fcntl.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <unistd.h>

static uint64_t *count;

__attribute__ ((__constructor__)) static void
start (void)
{
  int fd = open (getenv ("DMIO_BENCH_COUNT"), O_RDWR);

  count = mmap (NULL, sizeof *count, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
  if (count == MAP_FAILED)
    abort ();
  close (fd);
}

int
fsync (int fd)
{
  __atomic_add_fetch (count, 1, __ATOMIC_RELAXED);
  return syscall (SYS_fsync, fd);
}

int
fdatasync (int fd)
{
  __atomic_add_fetch (count, 1, __ATOMIC_RELAXED);
  return syscall (SYS_fdatasync, fd);
}
