/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <sys/syscall.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include <glib.h>

#include "block-device/file/timeout/timeout-private.h"

#if !defined SYS_cachestat && (defined __x86_64__ || defined __aarch64__)
#define SYS_cachestat 451 /* Linux 6.5 */
#endif

/* Fields of the file "stat" of a disk in sysfs, counted from 0. */
enum { FIELD_WRITTEN = 6, FIELD_DISCARDED = 13 };

/* False if MEDIUM is no disk, or one that keeps no statistics. */
static bool
count_sectors (dev_t medium, uint64_t *sectors)
{
  g_autofree char *path =
    g_strdup_printf ("/sys/dev/block/%u:%u/stat", major (medium), minor (medium));
  g_autofree char *text = NULL;

  if (!g_file_get_contents (path, &text, NULL, NULL))
    return false;
  char *rest = text;
  *sectors = 0;
  for (unsigned int i = 0; i <= FIELD_DISCARDED; i++) {
    const uint64_t n = g_ascii_strtoull (rest, &rest, 10);

    *sectors += i == FIELD_WRITTEN || i == FIELD_DISCARDED ? n : 0;
  }
  return *sectors != 0;
}

static void
count_pages (int fd, struct medium_work *now)
{
#ifdef SYS_cachestat
  const uint64_t whole_file[2] = { 0 };
  struct {
    uint64_t cached, dirty, writeback, evicted, recently_evicted;
  } pages = { 0 };

  if (syscall (SYS_cachestat, fd, whole_file, &pages, 0) == 0) {
    now->dirty = pages.dirty;
    now->writeback = pages.writeback;
  }
#endif
}

bool
medium_has_worked (int fd, dev_t medium, struct medium_work *last)
{
  const struct medium_work then = *last;

  if (count_sectors (medium, &last->sectors))
    return last->sectors != then.sectors;
  count_pages (fd, last);
  return last->writeback < then.writeback ||
         last->dirty + last->writeback < then.dirty + then.writeback;
}
