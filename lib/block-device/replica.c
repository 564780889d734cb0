/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include <glib.h>

#include "block-device/replica.h"

#define ID "replica="
#define ID_DIGITS 16
#define ROLE_LENGTH 4 /* of "leg=" and "log=" */

static const char *const takes[] = {
  [REPLICA_TAKE_NONE] = "",
  [REPLICA_TAKE_UNLABELLED] = ",new",
  [REPLICA_TAKE_ANY] = ",overwrite",
};

size_t
replica_name_length (const char *text)
{
  const size_t n = strspn (text, G_CSET_a_2_z G_CSET_A_2_Z G_CSET_DIGITS "._-");

  return g_ascii_isalnum (text[0]) && n <= REPLICA_MAX_NAME ? n : 0;
}

void
replica_set_use (char use[REPLICA_USE], bool is_log, const char *uuid)
{
  g_snprintf (use, REPLICA_USE, "%s=%s", is_log ? "log" : "leg", uuid);
}

char *
replica_describe (const struct replica *replica)
{
  return g_strdup_printf ("%s of mirror %s",
                          g_str_has_prefix (replica->use, "leg=") ? "a leg" : "a copy of the log",
                          replica->use + ROLE_LENGTH);
}

bool
replica_is_log (const struct replica *replica)
{
  return g_str_has_prefix (replica->use, "log=");
}

bool
replica_equal (const struct replica *a, const struct replica *b)
{
  return a->id == b->id && strcmp (a->use, b->use) == 0;
}

bool
replica_is_foreign (const struct replica *replica, const char *use)
{
  return replica->id != 0 && *use != '\0' && strcmp (replica->use, use) != 0;
}

char *
replica_format (const struct replica_wish *wish)
{
  return g_strdup_printf (ID "%0*" PRIx64 ",%s%s", ID_DIGITS, wish->replica.id, wish->replica.use,
                          takes[wish->take]);
}

bool
replica_parse (const char *text, struct replica_wish *wish)
{
  struct replica_wish found = { .take = REPLICA_TAKE_NONE };

  /* From the macro g_str_has_prefix of newer GLib, the analyser concludes that TEXT may be NULL. */
  if (strncmp (text, ID, strlen (ID)) != 0)
    return false;
  text += strlen (ID);
  if (strspn (text, "0123456789abcdef") != ID_DIGITS || text[ID_DIGITS] != ',')
    return false;
  found.replica.id = strtoull (text, NULL, 16);
  text += ID_DIGITS + 1;
  g_strlcpy (found.replica.use, text, REPLICA_USE);
  if (found.replica.id == 0 ||
      (!g_str_has_prefix (text, "leg=") && !g_str_has_prefix (text, "log=")) ||
      !g_uuid_string_is_valid (found.replica.use + ROLE_LENGTH))
    return false;
  for (; found.take < G_N_ELEMENTS (takes); found.take++)
    if (strcmp (text + REPLICA_USE - 1, takes[found.take]) == 0) {
      *wish = found;
      return true;
    }
  return false;
}

char *
replica_format_mark (const struct replica_mark *mark)
{
  if (mark->checkpoint == 0)
    return g_strdup_printf ("%" PRIu64 ".%" PRIu32, mark->number, mark->cache);
  return g_strdup_printf ("%" PRIu64 ".%" PRIu32 ".%" PRIu64 ".%" PRIu64, mark->number, mark->cache,
                          mark->checkpoint, mark->sectors);
}

bool
replica_parse_mark (const char *text, struct replica_mark *mark)
{
  uint64_t fields[4] = { 0 };
  unsigned int n = 0;

  for (char *end; n < G_N_ELEMENTS (fields) && g_ascii_isdigit (*text); text = end + (*end == '.'))
    fields[n++] = g_ascii_strtoull (text, &end, 10);
  *mark = (struct replica_mark){ fields[0], (uint32_t)fields[1], fields[2], fields[3] };
  return (n == 2 || n == 4) && fields[0] < INT64_MAX && fields[1] <= UINT32_MAX;
}

enum replica_verdict
replica_judge (const struct replica_wish *wish, const struct replica *there, bool in_use)
{
  if (replica_equal (&wish->replica, there))
    return REPLICA_SERVE;
  /* A client that names no label may write anything, so it takes the label away. */
  if (wish->replica.id == 0 || (there->id == 0 && wish->take != REPLICA_TAKE_NONE))
    return REPLICA_LABEL;
  return wish->take == REPLICA_TAKE_ANY && !in_use &&
             replica_is_foreign (there, wish->replica.use) ?
           REPLICA_HAND_OVER :
           REPLICA_REFUSE;
}
