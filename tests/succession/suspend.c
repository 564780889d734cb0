/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Preloaded: to a process, a suspend is a jump of CLOCK_BOOTTIME that CLOCK_MONOTONIC does not
 * make.  The jump has as many seconds as the file $DMIO_SLEPT has bytes.
 */

#define _GNU_SOURCE
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

int
clock_gettime (clockid_t clock_id, struct timespec *tp)
{
  const int r = (int)syscall (SYS_clock_gettime, clock_id, tp);
  const char *const path = clock_id == CLOCK_BOOTTIME ? getenv ("DMIO_SLEPT") : NULL;
  struct stat st;

  if (path != NULL && stat (path, &st) == 0)
    tp->tv_sec += st.st_size;
  return r;
}
