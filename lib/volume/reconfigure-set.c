/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The command that records a setting in the log. */

#include <config.h>

#include <string.h>

#include "config/rebuild-after.h"
#include "dm-log/record.h"
#include "volume/machines/rebuilder.h"
#include "volume/registry.h"
#include "volume/volume-private.h"
#include "volume/volume.h"

/* RECORD has a new value for KEY. */
static bool
may_record (struct volume *v, const char *key, const struct record *record, char **error)
{
  if (strcmp (key, REBUILD_AFTER) == 0 && v->cluster == NULL &&
      rebuild_after_recorded (record) != 0)
    return refuse (error, "rebuild-after= is for a volume on machines; give this one a spare with "
                          "'dmioctl spare add'");
  return strcmp (key, "quorum") != 0 || quorum_may_record (v, record, error);
}

static void
remark_on_effect (const struct volume *v, const char *key, struct volume_change *c)
{
  const char *given = record_get (v->params.settings, record_key_of (key));
  const bool applies_at_once = strcmp (key, "owner") == 0 || strcmp (key, REBUILD_AFTER) == 0;

  if (given != NULL)
    remark (&v->owner, &c->cmd, G_LOG_LEVEL_MESSAGE,
            "%s is recorded, but %s=%s in this server's configuration or command line overrides "
            "it: remove that before the next start",
            c->what, key, given);
  else if (!applies_at_once)
    remark (&v->owner, &c->cmd, G_LOG_LEVEL_MESSAGE, "%s holds from the next start on", c->what);
}

bool
volume_set (struct volume *v, struct volume_change *c, char **error)
{
  if (!volume_may_change (v, true, error))
    return false;

  g_autofree char *key = g_ascii_strdown (c->what, (gssize)strcspn (c->what, "="));
  struct record *record = registry_begin (v->registry);

  if (!params_change_record (record, c->what, error) || !may_record (v, key, record, error))
    g_clear_pointer (&record, record_free);
  if (!registry_end (v->registry, record, error) || *error != NULL)
    return false;
  rebuilder_wake (v->rebuilder);
  remark_on_effect (v, key, c);
  return true;
}
