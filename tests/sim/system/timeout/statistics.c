/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The product's test whether a medium takes data, and the statistics that it reads from sysfs. */

#include <config.h>

#include <string.h>
#include <sys/sysmacros.h>

#include "../storage.h"

static bool
has_statistics_at (struct sim_drive *drive, const char *path)
{
  struct stat st;

  if (!drive_is_visible (drive) || drive->cache == CACHE_REMOTE)
    return false;
  names_describe ((struct sim_node){ .medium = drive->disk, .drive = drive }, &st);

  const dev_t number = drive->disk != NULL ? st.st_rdev : st.st_dev;
  g_autofree char *own =
    g_strdup_printf ("/sys/dev/block/%u:%u/stat", major (number), minor (number));

  return strcmp (own, path) == 0;
}

static uint64_t
sectors_written (const struct sim_drive *drive)
{
  uint64_t n = MIN (sim_now, drive->fault.flushes_until) / MSEC;

  for (const struct sim_medium *m = drive->media; m != NULL; m = m->next)
    n += m->bytes_written / SECTOR;
  return n;
}

static bool
read_statistics (const char *path, char **text)
{
  for (unsigned int i = 0; i < sim_num_drives; i++)
    if (has_statistics_at (sim_drives[i], path)) {
      *text = g_strdup_printf ("0 0 0 0 0 0 %" G_GUINT64_FORMAT " 0 0 0 0\n",
                               sectors_written (sim_drives[i]));
      return true;
    }
  return false;
}

#define g_file_get_contents(path, text, length, error) read_statistics (path, text)
#include "block-device/file/timeout/medium-work.c" /* NOLINT(bugprone-suspicious-include) */
