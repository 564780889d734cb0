/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include "cluster/machines/away.h"
#include "cluster/machines/zones.h"
#include "volume/members/cluster.h"
#include "volume/machines/voter-surveys.h"
#include "volume/volume-private.h"

/* Seconds. */
#define SURVEY_TIMEOUT 3

bool
voter_is_reached (const struct dm_mirror_status *status, const char *location)
{
  for (unsigned int i = 0; i < status->log_copies_all; i++)
    if (g_strcmp0 (status->copies[i].place, location) == 0)
      return status->copies[i].in_use && status->copies[i].reachable;
  return false;
}

static void
add_survey (GPtrArray *surveys, const char *location)
{
  g_autofree char *address = machine_address_of (location, REPLICA_LOG);
  AUTO_MACHINE_ERROR why = { MACHINE_OK };
  struct survey *s = address != NULL ? survey_take (address, SURVEY_TIMEOUT, &why) : NULL;

  if (s != NULL)
    g_ptr_array_add (surveys, s);
}

/* The surveys of the voters that work, apart from that at WITHOUT, which may be NULL. */
static GPtrArray *
survey_voters (const struct volume *v, const char *without)
{
  g_autofree struct dm_mirror_status *status = g_new (struct dm_mirror_status, 1);
  g_auto (GStrv) locations = dm_log_voter_places (v->log);
  GPtrArray *surveys = g_ptr_array_new_with_free_func ((GDestroyNotify)survey_free);

  dm_mirror_get_status (v->mirror, status);
  for (char **location = locations; *location != NULL; location++)
    if (voter_is_reached (status, *location) && g_strcmp0 (*location, without) != 0)
      add_survey (surveys, *location);
  dm_mirror_status_clear (status);
  return surveys;
}

bool
voters_say_away (const struct volume *v, const char *address)
{
  g_autoptr (GPtrArray) surveys = address != NULL ? survey_voters (v, NULL) : NULL;

  return surveys != NULL && away_is_announced (surveys, address);
}

char *
voters_zone_warning (const struct volume *v, const char *location, const char *instead)
{
  if (cluster_has_vote (v->cluster, location))
    return NULL;

  g_autoptr (GPtrArray) surveys = survey_voters (v, instead);
  g_autofree char *name = machine_volume_of (location, REPLICA_LOG);
  add_survey (surveys, location);
  return zones_warning (name, surveys);
}
