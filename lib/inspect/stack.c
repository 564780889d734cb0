/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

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

void
stack_append (GString *uuids, const struct spec *spec, struct block_device *bdev,
              unsigned int depth)
{
  g_autofree char *question = g_strdup_printf (STACK_QUESTION "%u", depth);
  g_autoptr (GPtrArray) sockets = g_ptr_array_new_with_free_func (g_free);

  if (bdev_whole (bdev)->mirror != NULL)
    append_answer (uuids, bdev_open_beside (bdev, question));
  if (!spec->is_uri)
    mounted_find_mirrors (spec->absolute, sockets);
  for (guint i = 0; i < sockets->len; i++) {
    g_autofree char *socket = g_uri_escape_string (sockets->pdata[i], "/", FALSE);
    g_autofree char *uri = g_strdup_printf ("nbd+unix:///%s?socket=%s", question, socket);

    append_answer (uuids,
                   inspect_open_with (uri, (struct dm_bdev_options){ .timeout = TIMEOUT }, NULL));
  }
}
