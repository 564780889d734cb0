/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The room for new copies of snapshots (Q17).  A replace ends only when the new leg has them all,
 * so such a leg gets all or none.
 */

#include <config.h>

#include "volume/snapshots/snapshots-private.h"

/* At least so much is needed without clones: what a copy elsewhere has to itself. */
static uint64_t
least_bytes (const struct snapshots *s, const GArray *places, const struct catalog_entry *e)
{
  FOR_EACH_PLACE (p, places) {
    g_autoptr (Folder) f = p->is_ready && place_has (p, e) ? place_open (s, p, false) : NULL;
    uint64_t bytes;

    if (f != NULL && folder_room (f, catalog_files (e).image, 0, 0, &bytes) == 0)
      return bytes;
  }
  return 0;
}

/* The place whose replace waits for the copies of SUCCESSOR; or NULL. */
static const struct place *
find_predecessor (const struct snapshots *s, const GArray *places, const struct place *successor)
{
  FOR_EACH_PLACE (p, places)
    if (successor->is_successor && p->is_ready && p->slot >= 0 &&
        dm_mirror_find_replacement (s->v->mirror, p->slot) == successor->slot)
      return p;
  return NULL;
}

static bool
lacks_image (const struct place *p, const struct catalog_entry *e)
{
  return place_lacks (p, e) &&
         !g_strv_contains ((const char *const *)p->files, catalog_files (e).image);
}

bool
copy_may_fit (struct snapshots *s, const struct place *place, const struct catalog_entry *e)
{
  g_autoptr (GArray) places = places_get (s), catalog = snapshots_catalog (s);
  g_autoptr (Folder) f = place_open (s, place, false);
  const bool needs_all = find_predecessor (s, places, place) != NULL;
  struct folder_space space;
  uint64_t needed = 0;

  if (folder_space (f, &space) != 0 || space.can_clone ||
      space.free / MAX (catalog->len, 1) / DM_IO_SECTOR_SIZE >= e->sectors)
    return true;
  FOR_EACH_SNAPSHOT (other, catalog)
    if ((other->id == e->id || (needs_all && other->id < e->id)) && lacks_image (place, other))
      needed += least_bytes (s, places, other);
  return needed <= space.free;
}

/* The replace cannot end meanwhile: that takes a survey which finds LACKING copied or deleted. */
bool
copy_take_back (struct snapshots *s, const struct place *place, const struct catalog_entry *lacking)
{
  g_autoptr (GArray) places = places_survey (s);
  g_autoptr (Folder) f = place_open (s, place, false);
  const struct place *old = find_predecessor (s, places, place);
  int err = 0;

  if (old == NULL)
    return false;
  pthread_mutex_lock (&s->survey_lock);
  g_autoptr (GArray) catalog = snapshots_catalog (s);
  const struct catalog_entry now = snapshots_find (s, NULL, lacking->id);
  FOR_EACH_SNAPSHOT (e, catalog)
    if (err == 0 && catalog_is_readable (&now) && e->state == CATALOG_WHOLE &&
        lacks_image (place, e) && place_has (old, e))
      err =
        folder_remove (f, catalog_files (e).label) ?: folder_remove (f, catalog_files (e).image);
  pthread_mutex_unlock (&s->survey_lock);
  if (err != 0)
    owner_error (&s->v->owner, "the copies of snapshots at %s cannot be removed: %s",
                 place->location, folder_strerror (err));
  g_array_unref (places_survey (s));
  return true;
}
