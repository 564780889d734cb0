/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <string.h>

#include <glib.h>

#include "config/tag-private.h"
#include "config/tag.h"

static const struct tag_kind kinds[] = {
  { "UUID=", "UUID", "ID_FS_UUID_ENC", "by-uuid", true, false },
  { "LABEL=", "LABEL", "ID_FS_LABEL_ENC", "by-label", false, false },
  { "PARTUUID=", "PART_ENTRY_UUID", "ID_PART_ENTRY_UUID", "by-partuuid", true, true },
  { "PARTLABEL=", "PART_ENTRY_NAME", "ID_PART_ENTRY_NAME", "by-partlabel", false, true },
};

const struct tag_kind *
tag_kind_of (const char *text)
{
  for (size_t i = 0; i < G_N_ELEMENTS (kinds); i++)
    if (g_ascii_strncasecmp (text, kinds[i].prefix, strlen (kinds[i].prefix)) == 0)
      return &kinds[i];
  return NULL;
}

bool
tag_is_tag (const char *text)
{
  return tag_kind_of (text) != NULL;
}
