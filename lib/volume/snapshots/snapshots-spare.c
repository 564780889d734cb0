/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Whether the snapshots can do without a leg or a directory (B12).  Each needs a copy in another
 * folder that stays, and that has been read in full since the command began.
 */

#include <config.h>

#include <errno.h>
#include <string.h>

#include "block-device/nbd/nbd-uri.h"
#include "volume/snapshots/snapshots-private.h"

/* The end of a replace is tried again and again.  It relies on a verification for so long. */
#define VERIFIED_NSEC (3600 * NSEC_PER_SEC)

/* False if no copy of E is lost with OLD. */
static bool
may_take_copy (const struct place *old, const struct catalog_entry *e)
{
  return catalog_is_readable (e) && !old->has_alias && (!old->is_listed || place_has (old, e));
}

bool
places_can_spare (struct snapshots *s, const GArray *places, const struct place *old,
                  const struct catalog_entry *e)
{
  if (!may_take_copy (old, e))
    return true;
  FOR_EACH_PLACE (p, places)
    if (p != old && place_covers (s, p, old->location, e))
      return true;
  return false;
}

/*----------------------------------------------------------------------
 * Verified copies
 */

static bool
keeps_copy (const struct place *p, const struct place *old, const struct catalog_entry *e)
{
  return p != old && p->is_ready && place_has (p, e);
}

static bool
is_verified (struct snapshots *s, const GArray *places, const struct place *old,
             const struct catalog_entry *e, uint64_t since)
{
  bool is = false;

  pthread_mutex_lock (&s->lock);
  FOR_EACH_PLACE (p, places) {
    g_autofree char *key = place_key (p, e);
    const uint64_t *when = g_hash_table_lookup (s->verified, key);

    is |= keeps_copy (p, old, e) && when != NULL && *when >= since;
  }
  pthread_mutex_unlock (&s->lock);
  return is;
}

/* Returns 0 or an errno. */
static int
verify_another (struct snapshots *s, const GArray *places, const struct place *old,
                const struct catalog_entry *e, const struct volume_change *change)
{
  int err = ENOENT;

  FOR_EACH_PLACE (p, places)
    if (keeps_copy (p, old, e) && (err = copies_verify (s, p, e, change)) == 0) {
      const uint64_t now = clock_now ();

      pthread_mutex_lock (&s->lock);
      g_hash_table_insert (s->verified, place_key (p, e), g_memdup2 (&now, sizeof now));
      pthread_mutex_unlock (&s->lock);
      return 0;
    }

  const struct catalog_entry now = snapshots_find (s, NULL, e->id);
  return catalog_is_readable (&now) ? err : 0;
}

static const struct place *
find_place (const GArray *places, const char *location)
{
  FOR_EACH_PLACE (p, places)
    if (strcmp (p->location, location) == 0)
      return p;
  return NULL;
}

static bool
verify_snapshot (struct snapshots *s, const GArray *places, const struct place *old,
                 const struct catalog_entry *e, const struct spare_check *check, char **error)
{
  if (check->is_repeated)
    return refuse (error, "the other copies of snapshot '%s' have changed meanwhile; try again",
                   e->name);

  const int err = verify_another (s, places, old, e, check->change);
  if (!snapshots_may_go_on (s, error))
    return false;
  if (snapshots_is_abandoned (check->change))
    return refuse (error, "the command has ended, so %s stays", old->location);
  return err == 0 ||
         refuse (error,
                 "the other copies of snapshot '%s' may lack blocks that %s has (%s); mend "
                 "that and try again, or delete that snapshot",
                 e->name, old->location, folder_strerror (err));
}

/* A snapshot is counted here until its turn, and then by copies_verify. */
static bool
verify_listed (struct snapshots *s, const char *location, const struct spare_check *check,
               char **error)
{
  g_autoptr (GArray) catalog = snapshots_catalog (s), places = places_get (s);
  g_autoptr (GArray) due = g_array_new (TRUE, TRUE, sizeof (struct catalog_entry));
  const struct place *old = find_place (places, location);
  bool ok = true;

  if (old == NULL)
    return true;
  FOR_EACH_SNAPSHOT (e, catalog)
    if (may_take_copy (old, e) && !is_verified (s, places, old, e, check->since)) {
      g_array_append_vals (due, e, 1);
      __atomic_add_fetch (&s->to_verify, e->sectors * DM_IO_SECTOR_SIZE, __ATOMIC_RELAXED);
    }
  FOR_EACH_SNAPSHOT (e, due) {
    __atomic_sub_fetch (&s->to_verify, e->sectors * DM_IO_SECTOR_SIZE, __ATOMIC_RELAXED);
    ok = ok && verify_snapshot (s, places, old, e, check, error);
  }
  return ok;
}

/* A schedule may have taken more snapshots during the first pass. */
bool
places_verify_others (struct snapshots *s, const char *old, const struct spare_check *check,
                      char **error)
{
  return verify_listed (s, old, check, error) &&
         (check->is_repeated || verify_listed (s, old, check, error));
}

/*----------------------------------------------------------------------
 * Legs
 */

static bool
is_redundant (struct snapshots *s, const GArray *places, const struct place *old,
              const struct catalog_entry *e, char **error)
{
  if (places_can_spare (s, places, old, e))
    return true;
  if (places_count (places, e) > (place_has (old, e) ? 1 : 0))
    return refuse (error,
                   "the other copies of snapshot '%s' may lack blocks that this leg has; %s, or "
                   "delete that snapshot; 'dmioctl create --salvage --from' saves the rest",
                   e->name, old->is_listed ? "wait until they are copied" : "bring the leg back");
  return refuse (
    error, "no other place has a copy of snapshot '%s'; delete that, or first %s", e->name,
    old->is_listed ? "give it a place with 'dmioctl snapshot use'" : "bring the leg back");
}

/* A leg that has failed may still have a folder that can be read. */
static bool
can_supply (const struct snapshots *s, const struct place *old)
{
  const unsigned int seconds = nbdev_is_uri (old->location) ? SEARCH_TIMEOUT : s->timeout;
  g_auto (GStrv) files = old->is_listed ? NULL : places_list (old->location, seconds);

  return old->is_listed || files != NULL;
}

static bool
have_followed (struct snapshots *s, const GArray *places, const struct place *successor,
               char **error)
{
  g_autoptr (GArray) catalog = snapshots_catalog (s);

  pthread_mutex_lock (&s->lock);
  g_autofree char *failure = g_strdup (s->copy_failure);
  pthread_mutex_unlock (&s->lock);
  FOR_EACH_SNAPSHOT (e, catalog)
    if (place_lacks (successor, e) && places_count (places, e) > 0)
      return (successor->error != 0 || failure != NULL) &&
             refuse (error, "its snapshots have to follow first: %s",
                     failure ?: folder_strerror (successor->error));
  return true;
}

/* Unless it WAITS for the leg, damage does not hold up a replace. */
static bool
are_elsewhere (struct snapshots *s, const GArray *places, const struct place *old, bool waits,
               const struct spare_check *check, char **error)
{
  g_autoptr (GArray) catalog = snapshots_catalog (s);

  FOR_EACH_SNAPSHOT (e, catalog) {
    const bool is_excused = !waits && e->state == CATALOG_DAMAGED &&
                            places_count (places, e) > (place_has (old, e) ? 1 : 0);

    if (!is_excused && !is_redundant (s, places, old, e, error))
      return false;
    if (is_excused && check->is_repeated)
      owner_error (&s->v->owner,
                   "snapshot '%s' is damaged, and %s may have what it lacks; keep that disk",
                   e->name, old->location);
  }
  return true;
}

static uint64_t
earliest_for_replace (struct snapshots *s)
{
  const uint64_t now = clock_now ();

  pthread_mutex_lock (&s->lock);
  const uint64_t since = MAX (s->followed_at, now - MIN (now, VERIFIED_NSEC));
  pthread_mutex_unlock (&s->lock);
  return since;
}

/* One pass is enough, since later copies come from the places that stay.  A drain or rebuild waits
 * only briefly for the answer; it leaves a retired replica, which is still searched and spared.
 */
static bool
verify_for_cancel (struct snapshots *s, const struct place *successor, struct spare_check *check,
                   char **error)
{
  const bool is_attended = check->change != NULL && check->change->is_abandoned != NULL;

  if (check->is_repeated || !successor->is_listed ||
      (!is_attended && nbdev_is_uri (successor->location)))
    return true;
  check->since = clock_now ();
  __atomic_add_fetch (&s->cancels, 1, __ATOMIC_RELAXED);
  const bool ok = verify_listed (s, successor->location, check, error);
  __atomic_sub_fetch (&s->cancels, 1, __ATOMIC_RELAXED);
  return ok;
}

static bool
can_spare_leg (struct snapshots *s, unsigned int slot, struct spare_check *check, char **error)
{
  g_autoptr (GArray) places = places_survey (s);
  const int next = dm_mirror_find_replacement (s->v->mirror, slot);
  const struct place *old = NULL, *successor = NULL;

  FOR_EACH_PLACE (p, places) {
    old = p->slot == (int)slot ? p : old;
    successor = next >= 0 && p->slot == next ? p : successor;
  }
  if (next >= 0 && __atomic_load_n (&s->cancels, __ATOMIC_RELAXED) > 0)
    return false;
  /* A dead machine must not hold up a replace.  'machine prune' spares what only it has. */
  if (old == NULL ||
      (!old->is_listed && nbdev_is_uri (old->location) && (next >= 0 || old->is_successor)))
    return true;

  const bool waits = next < 0 || old->is_listed;
  if ((waits && successor != NULL && !have_followed (s, places, successor, error)) ||
      !are_elsewhere (s, places, old, waits, check, error) || (waits && snapshots_is_making (s)))
    return false;
  if (old->is_successor)
    return verify_for_cancel (s, old, check, error);
  if (!check->is_repeated) {
    check->since = next >= 0 ? earliest_for_replace (s) : clock_now ();
    check->needs_copies = can_supply (s, old);
  }
  return !check->needs_copies || places_verify_others (s, old->location, check, error);
}

bool
snapshots_can_spare (struct snapshots *s, unsigned int slot, struct spare_check *check,
                     char **error)
{
  if (snapshots_exist (s) && !check->is_repeated)
    readers_repair (s);

  const bool ok = !snapshots_exist (s) || can_spare_leg (s, slot, check, error);
  check->is_repeated = true;
  return ok;
}
