/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include "config/dictionary.h"
#include "csi/host.h"
#include "csi/pods/scrubs.h"
#include "csi/process.h"

#define INTERVAL (30 * G_TIME_SPAN_DAY)
#define ROUND_SECONDS 10
/* A volume is asked in its second round on this node, and then every hour. */
#define ASK_ROUNDS 360

/* A scrub that the user has stopped counts, and one from a wrong clock does not. */
static bool
is_due (GVariant *status)
{
  g_autoptr (GVariant) scrub = value_get_object (status, "scrub"),
                       current = value_get_object (scrub, "now"),
                       last = value_get_object (scrub, "last");
  g_autoptr (GDateTime)
    now = g_date_time_new_now_utc (),
    ended = g_date_time_new_from_iso8601 (value_get_string (last, "ended") ?: "", NULL);

  return current == NULL && (ended == NULL || ABS (g_date_time_difference (now, ended)) > INTERVAL);
}

static void
start_if_due (const char *name)
{
  AUTO_RESULT r = process_run (ARGV ("dmioctl", "-m", name, "status", "--json"));
  AUTO_CALL c = { .code = CALL_OK };
  g_autoptr (GVariant) status =
    process_check_dmioctl (&c, &r) ? process_parse_object (&c, &r) : NULL;

  if ((status == NULL || (is_due (status) && !DMIOCTL (&c, "scrub", name))) &&
      host_has_volume (name))
    g_printerr ("dmio-csi: volume '%s' cannot be scrubbed: %s\n", name, c.message);
}

/* BEFORE and the result have the number of rounds for which each volume has had its device. */
static GHashTable *
do_round (GHashTable *before)
{
  GHashTable *after = g_hash_table_new_full (g_str_hash, g_str_equal, g_free, NULL);
  g_auto (GStrv) names = host_volumes ();

  for (char **name = names; *name != NULL; name++) {
    const unsigned int rounds = GPOINTER_TO_UINT (g_hash_table_lookup (before, *name));
    AUTO_ATTACHMENT a;

    host_read_attachment (*name, &a);
    if (a.device == NULL || a.failure != NULL)
      continue;
    if (rounds % ASK_ROUNDS == 1)
      start_if_due (*name);
    g_hash_table_insert (after, g_strdup (*name), GUINT_TO_POINTER (rounds + 1));
  }
  return after;
}

void *
scrubs_run (void *unused)
{
  for (GHashTable *rounds = g_hash_table_new (g_str_hash, g_str_equal);;) {
    g_autoptr (GHashTable) before = rounds;

    g_usleep (ROUND_SECONDS * G_USEC_PER_SEC);
    rounds = do_round (before);
  }
  return NULL;
}
