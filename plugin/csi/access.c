/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <string.h>

#include "csi/access.h"
#include "tool/dmioctl-value.h"

enum { ONE_NODE_WRITES = 1, ONE_NODE_READS = 2, ONE_POD_WRITES = 6, PODS_OF_ONE_NODE_WRITE = 7 };

/* Below these, ext4 gets no journal, and mkfs.xfs refuses. */
#define LEAST_EXT4 (INT64_C (16) << 20)
#define LEAST_XFS (INT64_C (300) << 20)

/* These would have mount(8) do something else, or use other files. */
#define FORBIDDEN_OPTIONS                                                                          \
  ",(r?bind|move|remount|loop|offset|sizelimit|u?helper|[Xx]-[^,]*|verity[^,]*|(log|rt)dev|"       \
  "journal_(dev|path))([,=]|$)"

void
access_clear (struct access *a)
{
  g_clear_pointer (&a->options, g_free);
}

bool
access_parse (struct call *c, GVariant *object, struct access *a)
{
  g_autoptr (GVariant) block = value_get_object (object, "block"),
                       mount = value_get_object (object, "mount"),
                       kind = value_get_object (object, "mode");
  g_autoptr (GPtrArray) flags = value_get_list (mount, "mount_flags");
  const char *type = value_get_string (mount, "fs_type") ?: "";
  const uint64_t mode = value_get_number (kind, "type");
  GString *options = g_string_new (NULL);

  for (guint i = 0; i < flags->len; i++)
    g_string_append_printf (options, ",%s", g_variant_get_string (flags->pdata[i], NULL));
  *a = (struct access){ block != NULL, mode == ONE_NODE_READS, mode == ONE_POD_WRITES,
                        g_ascii_strcasecmp (type, "ext4") == 0 ? "ext4" :
                        g_ascii_strcasecmp (type, "xfs") == 0  ? "xfs" :
                                                                 NULL,
                        g_string_free (options, FALSE) };
  a->is_read_only |= g_regex_match_simple (",ro(,|$)", a->options, G_REGEX_RAW, 0);
  if ((block == NULL) == (mount == NULL) || kind == NULL)
    return call_fail (c, CALL_INVALID_ARGUMENT,
                      "a volume capability has an access mode, and either block or mount");
  if (mode != ONE_NODE_WRITES && mode != ONE_NODE_READS && mode != ONE_POD_WRITES &&
      mode != PODS_OF_ONE_NODE_WRITE)
    return call_fail (
      c, CALL_INVALID_ARGUMENT,
      "one node at a time can use a volume; ask for ReadWriteOnce or ReadWriteOncePod");
  if (*type != '\0' && a->fs_type == NULL)
    return call_fail (c, CALL_INVALID_ARGUMENT,
                      "there is no file system '%s' here; ask for ext4 or xfs", type);
  return !g_regex_match_simple (FORBIDDEN_OPTIONS, a->options, G_REGEX_RAW, 0) ||
         call_fail (c, CALL_INVALID_ARGUMENT,
                    "give only mount options for the file system on the volume");
}

bool
access_check_all (struct call *c, int64_t *least)
{
  g_autoptr (GPtrArray) all = value_get_list (c->request, "accesses");

  *least = 1;
  for (guint i = 0; i < all->len; i++) {
    AUTO_ACCESS a;

    if (!access_parse (c, all->pdata[i], &a))
      return false;
    if (!a.is_block)
      *least = MAX (*least, g_strcmp0 (a.fs_type, "xfs") == 0 ? LEAST_XFS : LEAST_EXT4);
  }
  return true;
}
