/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include "tool/dmioctl-text.h"
#include "tool/dmioctl-value.h"
#include "tool/status/snapshots.h"

static void
append_age (GString *line, const char *before, GVariant *snapshot)
{
  const uint64_t now = g_get_real_time () / 1000, then = value_get_number (snapshot, "id");
  g_autofree char *age = text_age ((now - MIN (then, now)) / 1000);

  g_string_append_printf (line, "%s%s", before, age);
}

/* Blocks that only snapshots share with each other count for none of them. */
char *
status_describe_snapshots (GVariant *status)
{
  g_autoptr (GVariant) all = value_get_object (status, "snapshots");
  g_autoptr (GPtrArray) list = value_get_list (all, "list");
  g_autoptr (GPtrArray) whole = g_ptr_array_new ();
  GString *line = g_string_new (NULL);
  uint64_t room = 0;

  for (guint i = 0; i < list->len; i++) {
    room += value_get_number (list->pdata[i], "room");
    if (g_strcmp0 (value_get_string (list->pdata[i], "state"), "whole") == 0)
      g_ptr_array_add (whole, list->pdata[i]);
  }
  g_string_printf (line, "%u snapshot%s", list->len, list->len == 1 ? "" : "s");
  if (whole->len < list->len)
    g_string_append_printf (line, " (%u not whole)", list->len - whole->len);
  if (whole->len > 0)
    append_age (line, ", ", whole->pdata[whole->len - 1]);
  if (whole->len > 1)
    append_age (line, " to ", whole->pdata[0]);

  g_autofree char *size = text_size (room);
  g_string_append_printf (line, "%s, in at least %s per copy", whole->len > 0 ? " old" : "", size);

  g_autofree char *left = text_size (value_get_number (all, "to_verify"));
  if (value_get_number (all, "to_verify") > 0)
    g_string_append_printf (line, "; %s left to verify", left);
  return g_string_free (line, list->len == 0);
}
