/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Looks at the log beside a region before the region is overwritten: see beside.h. */

#include <config.h>

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <glib.h>

#include "base/path.h"
#include "block-device/block-device.h"
#include "block-device/file/open-file.h"
#include "volume/remarks.h"
#include "volume/beside.h"
#include "volume/identity.h"

mode_t
beside_file_mode (const char *path)
{
  struct stat st;

  return stat (path, &st) == 0 && S_ISREG (st.st_mode) ? st.st_mode & 0666 : 0;
}

char *
beside_path (const struct spec *region)
{
  g_autofree char *path = spec_canonical_path (region);
  g_autofree char *beside = g_strconcat (path, BESIDE_SUFFIX, NULL);

  if (region->is_uri || beside_file_mode (path) == 0 || beside_file_mode (beside) == 0)
    return NULL;
  return g_steal_pointer (&beside);
}

char *
beside_link (const struct spec *region)
{
  g_autofree char *path = spec_canonical_path (region);
  g_autofree char *beside = g_strconcat (path, BESIDE_SUFFIX, NULL);
  g_autofree char *directory = g_path_get_dirname (path);
  g_autofree char *target = region->is_uri ? NULL : g_file_read_link (beside, NULL);
  char *real;

  if (target == NULL)
    return NULL;
  real = realpath (beside, NULL);
  return real != NULL ? real : path_absolute (target, directory);
}

int
beside_make_link (const char *path, const char *target)
{
  g_autofree char *new = g_strconcat (path, ".new", NULL);
  int err;

  if (unlink (new) == -1 && errno != ENOENT)
    return errno;
  if (symlink (target, new) == -1)
    return errno;
  err = rename (new, path) == -1 ? errno : -open_file_sync_directory (path);
  if (err != 0)
    unlink (new);
  return err;
}

bool
beside_is_place (const char *place, const char *id)
{
  g_autofree char *message = NULL;
  struct spec *region = spec_parse_region (id, &message);
  g_autofree char *path = region != NULL ? spec_canonical_path (region) : NULL;
  GString *beside;
  bool is;

  if (region == NULL)
    return false;
  beside = g_string_new (path);
  g_string_append (beside, BESIDE_SUFFIX);
  g_string_replace (beside, ",", ",,", 0);
  is = !region->is_uri && strcmp (beside->str, place) == 0;
  g_string_free (beside, TRUE);
  spec_unref (region);
  return is;
}

struct block_device *
beside_open (const char *path, char **error)
{
  const struct dm_bdev_options options = {
    .flags = DM_BDEV_READ_ONLY | DM_BDEV_BUFFERED | BDEV_NO_LOCK,
  };

  return dm_bdev_open (path, &options, error);
}

static enum dm_log_content
look_at (struct dm_log *log, struct block_device *bdev, char **whose)
{
  const struct io_region region = {
    .bdev = bdev,
    .count = dm_bdev_sectors (bdev),
  };

  return dm_log_look_at (log, &region, whose);
}

static bool
allows (const struct spec *region, struct dm_log *log, bool known, const char *command,
        char **error)
{
  g_autofree char *path = beside_path (region), *whose = NULL;
  struct block_device *bdev;
  enum dm_log_content content;

  bdev = path != NULL ? beside_open (path, NULL) : NULL;
  if (bdev == NULL)
    return true;
  content = look_at (log, bdev, &whose);
  dm_bdev_close (bdev);
  if (content == DM_LOG_OF_OTHER)
    *error = g_strdup_printf ("region '%s': %s is the log of %s, so this may be "
                              "a leg of that; use 'dmioctl %s --overwrite' if "
                              "what it holds may be lost",
                              region->text, path, whose, command);
  else if (content == DM_LOG_SPLIT && !known) /* for known legs, the mirror finds out more */
    *error = g_strdup_printf ("region '%s': %s has seen changes that this mirror "
                              "has not (split brain); give up what the region "
                              "has with 'dmioctl %s --overwrite', or start a "
                              "server with it and that copy alone",
                              region->text, path, command);
  return *error == NULL;
}

bool
beside_allows (const struct spec *region, struct dm_log *log, bool known, char **error)
{
  return allows (region, log, known, "add", error);
}

bool
beside_allows_replacing (const struct spec *region, struct dm_log *log, bool known, char **error)
{
  return allows (region, log, known, "replace", error);
}

static bool
knows (struct dm_log *log, const char *identity)
{
  struct dm_log_leg leg;
  unsigned int i;

  for (i = 0; i < dm_log_num_legs (log); i++) {
    dm_log_get_leg (log, i, &leg);
    if (leg.state != DM_LOG_VACANT && g_strcmp0 (leg.identity, identity) == 0)
      return true;
  }
  return false;
}

static bool
is_known_beside (const struct spec *region, const char *identity)
{
  g_autofree char *path = beside_path (region), *error = NULL;
  struct dm_log_copy copy = { .region.bdev = path != NULL ? beside_open (path, NULL) : NULL,
                              .name = path };
  struct dm_log *log;
  bool known;

  if (copy.region.bdev == NULL)
    return false;
  copy.region.count = dm_bdev_sectors (copy.region.bdev);
  log = dm_log_load (1, &copy, &error);
  known = log != NULL && knows (log, identity);
  dm_log_free (log);
  dm_bdev_close (copy.region.bdev);
  return known;
}

bool
beside_allows_return (const struct spec *region, struct dm_log *log, char **error)
{
  g_autofree char *identity = identity_of (region), *message = NULL;

  if (identity == NULL || knows (log, identity) || beside_allows (region, log, true, &message) ||
      !is_known_beside (region, identity))
    return true;
  *error = g_steal_pointer (&message);
  return false;
}

void
beside_give_up (const struct spec *region, struct dm_log *log)
{
  const struct dm_bdev_options options = { .flags = DM_BDEV_BUFFERED };
  g_autofree char *path = beside_path (region), *whose = NULL;
  enum dm_log_content content;
  struct block_device *bdev;

  bdev = path != NULL ? dm_bdev_open (path, &options, NULL) : NULL;
  if (bdev == NULL)
    return;
  content = look_at (log, bdev, &whose);
  if ((content == DM_LOG_OF_OTHER || content == DM_LOG_SPLIT) && unlink (path) == 0)
    g_message ("region '%s': %s, the log of %s, is removed, as the user "
               "wishes",
               region->text, path, whose != NULL ? whose : "this mirror without it");
  dm_bdev_close (bdev);
}

static char *
sidecar_of_copy (const struct spec *copy, const char *suffix)
{
  const char *path = copy->absolute;
  const int length =
    strlen (path) - (g_str_has_suffix (path, BESIDE_SUFFIX) ? strlen (BESIDE_SUFFIX) : 0);

  return copy->sector == 0 ?
           g_strdup_printf ("%.*s%s", length, path, suffix) :
           g_strdup_printf ("%.*s.%" PRIu64 "%s", length, path, (uint64_t)copy->sector, suffix);
}

char *
beside_copy_path (const char *place, const char *suffix)
{
  g_autofree char *error = NULL;
  struct spec *spec = place != NULL ? spec_parse_log (place, &error) : NULL;
  char *path = NULL;

  if (spec != NULL && !spec->is_uri && g_file_test (spec->device, G_FILE_TEST_IS_REGULAR))
    path = sidecar_of_copy (spec, suffix);
  spec_unref (spec);
  return path;
}

bool
beside_is_sidecar (const struct spec *file, const struct spec *owner)
{
  static const char *const suffixes[] = { ".dmsum", ".dmscrub", ".dmterm" };
  bool is = false;
  size_t i;

  for (i = 0; i < G_N_ELEMENTS (suffixes) && !is && !owner->is_uri; i++) {
    g_autofree char *real = spec_canonical_path (owner);
    g_autofree char *path =
      owner->is_log ? sidecar_of_copy (owner, suffixes[i]) : g_strconcat (real, suffixes[i], NULL);

    is = spec_is_same_path (file, &(struct spec){ .absolute = path });
  }
  return is;
}
