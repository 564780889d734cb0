/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <glib.h>
#include <inttypes.h>
#include <string.h>

#include "config/retired.h"

char **
retired_entries (const struct record *record)
{
  return record_values (record, RECORD_RETIRED);
}

uint64_t
retired_id (const char *entry)
{
  return g_ascii_strtoull (entry, NULL, 16);
}

const char *
retired_address (const char *entry)
{
  const char *blank = strchr (entry, ' ');

  return blank != NULL ? blank + 1 : "";
}

void
retired_add (struct record *record, const char *address, uint64_t least)
{
  g_auto (GStrv) entries = retired_entries (record);
  uint64_t id = least;

  for (char **entry = entries; *entry != NULL; entry++) {
    id = MAX (id, retired_id (*entry) + 1);
    if (strcmp (retired_address (*entry), address) == 0)
      record_remove (record, RECORD_RETIRED, *entry);
  }

  g_autofree char *added = g_strdup_printf ("%" PRIx64 " %s", id, address);
  record_add (record, RECORD_RETIRED, added);
}

char *
retired_note (const char *entry)
{
  return g_strdup_printf (",%" PRIx64 ",", retired_id (entry));
}

bool
retired_is_forgotten (const char *entry, const char *note)
{
  g_autofree char *part = retired_note (entry);

  return note != NULL && strstr (note, part) != NULL;
}

void
retired_forget (struct record *record, const char *note)
{
  g_auto (GStrv) entries = retired_entries (record);

  for (char **entry = entries; *entry != NULL; entry++)
    if (retired_is_forgotten (*entry, note))
      record_remove (record, RECORD_RETIRED, *entry);
}

bool
retired_owes_vote (const struct record *record, unsigned int number)
{
  g_auto (GStrv) owed = record_values (record, RECORD_OWED);
  g_autofree char *start = g_strdup_printf ("%u ", number);

  for (char **line = owed; *line != NULL; line++)
    if (g_str_has_prefix (*line, start))
      return true;
  return false;
}
