/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* What the library has of the backends and the system, and no history makes use of. */

#include <config.h>

#include <errno.h>
#include <sys/mman.h>

#include <glib.h>

#include "base/worker.h"
#include "dm-io/window.h"
#include "volume/mounted.h"

void
workers_quiesce (void)
{
}

/*----------------------------------------------------------------------
 * No simulated server has room for checksums behind its log
 */

struct block_device *
window_open (const struct io_region *region)
{
  g_error ("%s: a window is opened there", region->bdev->name);
}

void
window_enlarge (struct block_device *window, sector_t sectors)
{
  g_error ("%s: is taken for a window", window->name);
}

/*----------------------------------------------------------------------
 * Nothing is mounted, and libblkid, which needs a file in memory, is not asked
 */

char *
mounted_how (const struct spec *spec, sector_t count, char **idle)
{
  *idle = NULL;
  return NULL;
}

char *
mounted_backing_file (const struct spec *spec)
{
  return NULL;
}

extern __typeof__ (memfd_create) __wrap_memfd_create;

int
__wrap_memfd_create (const char *name, unsigned int flags)
{
  errno = ENOSYS;
  return -1;
}
