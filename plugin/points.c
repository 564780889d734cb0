/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The requests of a client that reads a restore point. */

#include <config.h>

#include <errno.h>
#include <inttypes.h>

#define NBDKIT_API_VERSION 2
#include <nbdkit-plugin.h>

#include "backup/target/archive.h"
#include "plugin-private.h"
#include "request/request.h"
#include "text/log.h"

static bool
never (void)
{
  return false;
}

struct point *
points_open_backup (const char *text)
{
  static struct task task = { report_error, .is_interrupted = never };
  struct point *p = archive_open_quietly (&task, text);

  if (p == NULL)
    report_error ("%s", task.error);
  g_clear_pointer (&task.error, g_free);
  return p;
}

int
points_pread (struct point *p, void *data, uint32_t count, uint64_t offset)
{
  const int err = point_read (p, data, count, offset);

  if (err == 0)
    return 0;
  report_error ("a restore point cannot be read in the %" PRIu32 " bytes at offset %" PRIu64 ": %s",
                count, offset, folder_strerror (err));
  nbdkit_set_error (EIO);
  return -1;
}

int
points_extents (const struct point *p, uint32_t count, uint64_t offset,
                struct nbdkit_extents *extents)
{
  const struct bdev_extent extent = point_extent (p, count, offset);

  return request_add_extents (extents, offset, &extent, 1);
}
