/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <glib.h>
#include <string.h>

#include "base/value.h"
#include "config/rebuild-after.h"
#include "config/refuse.h"
#include "dm-log/record.h"

/* 0 is refused, since it could mean "at once" or "never". */
bool
rebuild_after_parse (const char *text, uint64_t *nsec, char **error)
{
  uint64_t usec = 0;
  const char *why = value_parse_duration (text, &usec);

  *nsec = 0;
  if (value_is (text, "off") || value_is (text, "never"))
    return true;
  if (why == NULL && (usec < G_USEC_PER_SEC || usec > G_MAXINT64 / 1000))
    why = "it is out of range";
  if (why != NULL)
    return refuse (error, "%s; give a time of at least 1s, such as 30m or 2h, or say off", why);
  *nsec = usec * 1000;
  return true;
}

/* A start reports a wrong value. */
uint64_t
rebuild_after_recorded (const struct record *record)
{
  const char *text = record_get (record, RECORD_REBUILD_AFTER);
  g_autofree char *why = NULL;
  uint64_t nsec;

  return text != NULL && rebuild_after_parse (text, &nsec, &why) ? nsec : 0;
}

bool
rebuild_after_is_key_of (const char *setting)
{
  return g_ascii_strncasecmp (setting, REBUILD_AFTER "=", strlen (REBUILD_AFTER "=")) == 0;
}
