/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <inttypes.h>

#include "leg/metrics.h"
#include "text/log.h"

static char *
collect (void *surveyor, char **error)
{
  g_autoptr (GKeyFile) keys = surveyor_survey (surveyor);
  const struct room room = accounting_room (surveyor_accounting (surveyor), keys);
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
