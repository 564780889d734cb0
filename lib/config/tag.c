/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Finds a block device by a tag: see tag.h.
 *
 * The links in /dev/disk and blkid_evaluate_tag give any one of the devices that have a tag.  The
 * legs of a mirror all have that of the file system on the volume, and taking the wrong one can
 * overwrite it.  So every device is inspected.
 */

#include <config.h>

#include <stdlib.h>
#include <string.h>

#include <blkid.h>
#include <glib.h>
#include <libudev.h>

#include "base/value.h"
#include "block-device/file/timeout/timeout.h"
#include "config/disk-list.h"
#include "config/tag-private.h"
#include "config/tag.h"

/* Returns VALUE as udev writes it in properties and links, in which form values are compared. */
static char *
encode (const char *value)
{
  size_t size = 4 * strlen (value) + 8;
  char *encoded = g_malloc0 (size);

  blkid_encode_string (value, encoded, size);
  return encoded;
}

/* Returns the encoded value in TEXT, without the quotes that blkid(8) prints. */
static char *
wanted_value (const struct tag_kind *kind, const char *text)
{
  const char *value = text + strlen (kind->prefix);
  size_t n = strlen (value);
  bool quoted = n >= 2 && (value[0] == '"' || value[0] == '\'') && value[n - 1] == value[0];
  g_autofree char *plain = quoted ? g_strndup (value + 1, n - 2) : g_strdup (value);

  if (kind->is_uuid && kind->of_partition) /* as in its link */
    for (char *p = plain; *p != '\0'; p++)
      *p = g_ascii_tolower (*p);
  return encode (plain);
}

/* Returns the encoded value that DEVICE has, or NULL.  What udev has recorded may be out of date,
 * so it serves only for devices that cannot or must not be read.
 */
static char *
value_of (const struct tag_kind *kind, struct udev_device *device, bool may_read)
{
  const char *node = udev_device_get_devnode (device), *value = NULL;
  blkid_probe probe =
    !may_read || timeout_path_hangs (node, NULL) ? NULL : blkid_new_probe_from_filename (node);
  char *encoded = NULL;

  if (probe == NULL)
    return g_strdup (udev_device_get_property_value (device, kind->recorded));
  blkid_probe_enable_superblocks (probe, !kind->of_partition);
  blkid_probe_enable_partitions (probe, kind->of_partition);
  blkid_probe_set_partitions_flags (probe, BLKID_PARTS_ENTRY_DETAILS);
  if (blkid_do_safeprobe (probe) == 0 &&
      blkid_probe_lookup_value (probe, kind->probed, &value, NULL) == 0)
    encoded = encode (value);
  blkid_free_probe (probe);
  return encoded;
}

struct tag {
  const struct tag_kind *kind;
  const char *value;
};

static bool
has_tag (struct udev_device *device, bool may_read, const void *context)
{
  const struct tag *tag = context;
  char *value = value_of (tag->kind, device, may_read);
  const bool has = value != NULL && (tag->kind->is_uuid ? value_is (value, tag->value) :
                                                          strcmp (value, tag->value) == 0);

  g_free (value);
  return has;
}

/* The link of a partition outlasts a reboot.  The link of a file system may then lead to another
 * leg. */
static char *
best_path (const struct tag_kind *kind, const char *node, const char *link)
{
  g_autofree char *target = kind->of_partition ? realpath (link, NULL) : NULL;

  return g_strdup (g_strcmp0 (target, node) == 0 ? link : node);
}

char *
tag_find (const char *text, bool *absent, char **error)
{
  const struct tag_kind *kind = tag_kind_of (text);
  g_autofree char *wanted = wanted_value (kind, text), *list = NULL;
  g_autofree char *link = g_strdup_printf ("/dev/disk/%s/%s", kind->links, wanted);
  g_auto (GStrv) nodes = NULL;

  if (*wanted == '\0') {
    *error = g_strdup_printf ("%s is empty; give the value that blkid(8) shows", kind->prefix);
    return NULL;
  }
  nodes = disk_list (has_tag, &(struct tag){ kind, wanted });
  if (nodes[0] == NULL) {
    bool is_name = strcmp (wanted, ".") != 0 && strcmp (wanted, "..") != 0;

    if (absent != NULL && is_name && !g_file_test (link, G_FILE_TEST_EXISTS)) {
      *absent = true;
      return g_steal_pointer (&link);
    }
    *error = g_strdup (TAG_NOT_FOUND);
    return NULL;
  }
  if (nodes[1] == NULL)
    return best_path (kind, nodes[0], link);
  list = g_strjoinv (", ", nodes);
  *error = g_strdup_printf ("more than one device has this tag (%s)%s; name one by %sits path in "
                            "/dev/disk/by-id",
                            list, kind->of_partition ? "" : ", as the legs of a mirror do",
                            kind->of_partition ? "" : "PARTUUID= or by ");
  return NULL;
}
