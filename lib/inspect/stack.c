/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <string.h>

#include "block-device/block-device.h"
#include "inspect/inspect.h"
#include "inspect/mounted.h"
#include "inspect/stack.h"

/* Seconds for a server on this machine. */
#define TIMEOUT 5

/* Closes BDEV, which may be NULL. */
static void
append_answer (GString *uuids, struct block_device *bdev)
{
  if (bdev != NULL && bdev->mirror != NULL)
    g_string_append_printf (uuids, " %s", bdev->mirror);
  dm_bdev_close (bdev);
}

/* Ask the SOCKETS of mirrors on this machine. */
static void
append_answers (GString *uuids, const GPtrArray *sockets, unsigned int depth)
{
  for (guint i = 0; i < sockets->len; i++) {
    g_autofree char *socket = g_uri_escape_string (sockets->pdata[i], "/", FALSE);
    g_autofree char *uri =
      g_strdup_printf ("nbd+unix:///" STACK_QUESTION "%u?socket=%s", depth, socket);

    append_answer (uuids,
                   inspect_open_with (uri, (struct dm_bdev_options){ .timeout = TIMEOUT }, NULL));
  }
}

bool
stack_lies_on (const char *path, const char *socket, const char *uuid)
{
  g_autoptr (GPtrArray) sockets = g_ptr_array_new_with_free_func (g_free);
  g_autoptr (GString) uuids = g_string_new (NULL);

  mounted_find_mirrors (path, sockets);
  if (g_ptr_array_find_with_equal_func (sockets, socket, g_str_equal, NULL))
    return true;
  append_answers (uuids, sockets, STACK_MOST_DEPTH);
  return uuid != NULL && strstr (uuids->str, uuid) != NULL;
}

void
stack_append (GString *uuids, const struct spec *spec, struct block_device *bdev,
              unsigned int depth)
{
  g_autofree char *question = g_strdup_printf (STACK_QUESTION "%u", depth);
  g_autoptr (GPtrArray) sockets = g_ptr_array_new_with_free_func (g_free);

  if (bdev != NULL && bdev_whole (bdev)->mirror != NULL)
    append_answer (uuids, bdev_open_beside (bdev, question));
  if (!spec->is_uri)
    mounted_find_mirrors (spec->absolute, sockets);
  append_answers (uuids, sockets, depth);
}
