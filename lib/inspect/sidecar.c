/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The names of sidecars, and links in their place. */

#include <config.h>

#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/path.h"
#include "block-device/file/guard.h"
#include "inspect/disk-label.h"
#include "inspect/sidecar.h"

mode_t
sidecar_file_mode (const char *path)
{
  struct stat st;

  return !guard_path_hangs (path, NULL) && stat (path, &st) == 0 && S_ISREG (st.st_mode) ?
           st.st_mode & 0666 :
           0;
}

static char *
sidecar_of_region (const struct spec *region, const char *suffix)
{
  g_autofree char *path = region->is_uri ? NULL : spec_canonical_path (region);

  return path != NULL ? g_strconcat (path, suffix, NULL) : NULL;
}

static char *
sidecar_of_copy (const struct spec *copy, const char *suffix)
{
  const char *path = copy->absolute;
  const int n = strlen (path) - (g_str_has_suffix (path, SIDECAR_LOG) ? strlen (SIDECAR_LOG) : 0);

  return copy->sector == 0 ? g_strdup_printf ("%.*s%s", n, path, suffix) :
                             g_strdup_printf ("%.*s.%" PRIu64 "%s", n, path, copy->sector, suffix);
}

char *
sidecar_log_path (const struct spec *region)
{
  return sidecar_of_region (region, SIDECAR_LOG);
}

bool
sidecar_is_log_of (const char *place, const char *id)
{
  AUTO_SPEC *region = spec_parse_region (id, NULL);
  g_autofree char *path = region != NULL ? sidecar_log_path (region) : NULL;
  g_autofree char *text = path != NULL ? spec_quote (path, "") : NULL;
  AUTO_SPEC *copy = region != NULL && region->sector != 0 ? spec_parse_log (place, NULL) : NULL;

  return g_strcmp0 (text, place) == 0 ||
         (copy != NULL && copy->sector == DISK_LABEL_LOG_SECTOR &&
          copy->sector + copy->count == region->sector && spec_is_same_path (copy, region));
}

char *
sidecar_path (const char *place, const char *suffix)
{
  AUTO_SPEC *spec = place != NULL ? spec_parse_log (place, NULL) : NULL;

  if (spec == NULL || spec->is_uri || guard_path_hangs (spec->absolute, NULL) ||
      !g_file_test (spec->device, G_FILE_TEST_IS_REGULAR))
    return NULL;
  return sidecar_of_copy (spec, suffix);
}

bool
sidecar_hangs (const char *place)
{
  AUTO_SPEC *spec = spec_parse_log (place, NULL);

  return spec != NULL && guard_path_hangs (spec->absolute, NULL);
}

bool
sidecar_has_name (const struct spec *file, const struct spec *owner)
{
  static const char suffixes[][9] = { SIDECAR_SUMS, ".dmscrub", ".dmterm" };

  for (size_t i = 0; i < G_N_ELEMENTS (suffixes) && !owner->is_uri; i++) {
    g_autofree char *path =
      (owner->is_log ? sidecar_of_copy : sidecar_of_region) (owner, suffixes[i]);

    if (spec_is_same_path (file, &(struct spec){ .absolute = path }))
      return true;
  }
  return false;
}

char *
sidecar_read_link (const struct spec *region)
{
  g_autofree char *link = sidecar_log_path (region), *directory = NULL;
  g_autofree char *target =
    link != NULL && !guard_path_hangs (link, NULL) ? g_file_read_link (link, NULL) : NULL;
  char *real;

  if (target == NULL)
    return NULL;
  real = realpath (link, NULL);
  directory = g_path_get_dirname (link);
  return real != NULL ? real : path_absolute (target, directory);
}

/* A change of a name.  It may outlive its caller. */
struct change {
  char path[PATH_MAX], target[PATH_MAX];
  int error;
};

static int
run_change (void (*run) (void *change), const char *path, const char *target)
{
  struct change c = { .error = ETIMEDOUT };

  if (g_strlcpy (c.path, path, PATH_MAX) >= PATH_MAX ||
      g_strlcpy (c.target, target, PATH_MAX) >= PATH_MAX)
    return ENAMETOOLONG;
  guard_use_path (path, &(struct guard_task){ run, &c, .size = sizeof c });
  return c.error;
}

static void
make_link (void *change)
{
  struct change *c = change;
  g_autofree char *new = g_strconcat (c->path, ".new", NULL);

  if ((unlink (new) == -1 && errno != ENOENT) || symlink (c->target, new) == -1) {
    c->error = errno;
    return;
  }
  c->error = rename (new, c->path) == -1 ? errno : 0;
  if (c->error != 0)
    unlink (new);
}

int
sidecar_make_link (const char *path, const char *target)
{
  return run_change (make_link, path, target);
}

static void
remove_name (void *change)
{
  struct change *c = change;

  c->error = unlink (c->path) == -1 ? errno : 0;
}

int
sidecar_unlink (const char *path)
{
  return run_change (remove_name, path, "");
}

struct io_region
sidecar_open_to_read (const char *path, char **error)
{
  const struct dm_bdev_options options = {
    .flags = DM_BDEV_READ_ONLY | DM_BDEV_BUFFERED | BDEV_NO_LOCK,
  };
  struct block_device *bdev = path != NULL ? dm_bdev_open (path, &options, error) : NULL;

  return (struct io_region){ .bdev = bdev, .count = bdev != NULL ? dm_bdev_sectors (bdev) : 0 };
}
