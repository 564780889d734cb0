/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "block-device/block-device.h"
#include "block-device/nbd/key-file.h"
#include "block-device/nbd/nbd-uri.h"
#include "cluster/machine-keys.h"
#include "config/owner.h"
#include "config/spec.h"

#define NO_KEYS "its leg server is of an earlier release, or has no dir=; upgrade and restart that"

/* TEXT has room for the export and a NUL. */
static bool
read_answer (struct block_device *bdev, char *text, char **error)
{
  struct io_region all = { bdev, 0, KEYS_BYTES / DM_IO_SECTOR_SIZE };

  if (bdev->leg_server != NULL || bdev_size (bdev) != KEYS_BYTES)
    return refuse (error, NO_KEYS);
  if (dm_io_sync_vm (1, &all, READ, text, NULL) != 0)
    return refuse (error, "it does not answer; try again");
  if (g_str_has_prefix (text, REPLICA_ANSWER REPLICA_REFUSED))
    return refuse (error, "%s", g_strchomp (text + strlen (REPLICA_ANSWER REPLICA_REFUSED)));
  return g_str_has_prefix (text, REPLICA_ANSWER) || refuse (error, NO_KEYS);
}

static bool
give_order (struct block_device *bdev, const char *order, const char *key, char **error)
{
  struct io_region first = { bdev, 0, 1 };
  char sector[DM_IO_SECTOR_SIZE] = "";

  if (g_snprintf (sector, sizeof sector, "%s%s", order, key) >= (int)sizeof sector)
    return refuse (error, "the key is too long");
  return dm_io_sync_vm (1, &first, WRITE, sector, NULL) == 0 ||
         refuse (error, "it does not answer; try again");
}

static GPtrArray *
parse_keys (const char *text, uint32_t *token)
{
  g_auto (GStrv) lines = g_strsplit (text, "\n", -1);
  GPtrArray *keys = g_ptr_array_new_with_free_func (g_free);

  *token = 0;
  for (char **line = lines; *line != NULL; line++)
    if (g_str_has_prefix (*line, KEYS_TOKEN))
      *token = (uint32_t)g_ascii_strtoull (*line + strlen (KEYS_TOKEN), NULL, 10);
    else if (g_str_has_prefix (*line, REPLICA_DONE) &&
             key_generation (*line + strlen (REPLICA_DONE)) != 0)
      g_ptr_array_add (keys, g_strdup (*line + strlen (REPLICA_DONE)));
  return keys;
}

/* The answer is read first, so that a key is sent only to a leg server that expects it. */
GPtrArray *
machine_keys (const char *address, const char *order, const char *key, unsigned int timeout,
              uint32_t *token, char **error)
{
  g_autofree char *export = nbdev_uri_with_suffix (address, KEYS_EXPORT);
  char text[KEYS_BYTES + 1] = "";
  char *why = NULL;
  struct block_device *bdev =
    dm_bdev_open (export, &(struct dm_bdev_options){ .timeout = timeout }, &why);

  if (bdev == NULL) {
    refuse (error, "%s: %s", address, errno == ENOENT || why == NULL ? NO_KEYS : why);
    free (why);
    return NULL;
  }

  const bool ok =
    read_answer (bdev, text, error) &&
    (order == NULL || (give_order (bdev, order, key, error) && read_answer (bdev, text, error)));

  dm_bdev_close (bdev);
  if (!ok)
    refuse (error, "%s: %s", address, *error);
  return ok ? parse_keys (text, token) : NULL;
}

char *
machine_key_user (const char *text)
{
  AUTO_SPEC *spec = nbdev_is_uri (text) ? spec_parse_region (text, NULL) : NULL;
  g_autofree char *path = spec != NULL ? nbdev_key_file (spec->absolute) : NULL;
  g_autofree char *user = NULL, *why = NULL;
  g_autoptr (GPtrArray) lines = path != NULL ? key_file_read (path, &why) : NULL;

  if (lines == NULL)
    return NULL;
  g_free (nbdev_uri_without_key (spec->absolute, &user));

  const char *key = key_file_choose (lines, user ?: KEY_USER);
  return key != NULL && key_generation (key) != 0 ? key_user (key) : NULL;
}
