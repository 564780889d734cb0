/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <inttypes.h>

#include "leg/metrics.h"
#include "text/log.h"

static struct room
measure (struct surveyor *s)
{
  g_autoptr (GKeyFile) keys = surveyor_survey (s);
  struct room room = {
    .capacity = g_key_file_get_uint64 (keys, SURVEY_MACHINE, SURVEY_CAPACITY, NULL),
    .free = g_key_file_get_uint64 (keys, SURVEY_MACHINE, SURVEY_FREE, NULL),
  };

  room.has_sizes = room.capacity > 0;
  g_key_file_remove_group (keys, SURVEY_MACHINE, NULL);

  g_auto (GStrv) names = g_key_file_get_groups (keys, NULL);
  for (char **name = names; *name != NULL; name++) {
    const struct survey_export leg = survey_parse_export (keys, *name, SURVEY_LEG),
                               log = survey_parse_export (keys, *name, SURVEY_LOG);

    room_add_replica (&room, &leg, &log, g_key_file_get_boolean (keys, *name, SURVEY_HANGS, NULL));
  }
  return room;
}

static char *
collect (void *surveyor, char **error)
{
  const struct room room = measure (surveyor);
  GString *text = g_string_new (NULL);
  struct gauge gauges[ROOM_GAUGES];

  for (unsigned int i = 0, n = exporter_room_gauges (&room, gauges); i < n; i++) {
    exporter_begin_gauge (text, gauges[i].name, gauges[i].help);
    g_string_append_printf (text, "%s %" PRIu64 "\n", gauges[i].name, gauges[i].value);
  }
  return g_string_free (g_string_append (text, "# EOF\n"), FALSE);
}

struct exporter *
metrics_listen (const char *address)
{
  g_autofree char *why = NULL;
  struct exporter *e = exporter_new (address, &why);

  if (e == NULL)
    report_error ("metrics=%s: %s", address, why);
  return e;
}

bool
metrics_serve (struct exporter *e, struct surveyor *s)
{
  g_autofree char *why = NULL;

  if (exporter_start (e, collect, s, &why))
    return true;
  report_error ("metrics=: %s", why);
  return false;
}
