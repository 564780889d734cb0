/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Where the legs that a log records are now, given the named members.  A leg may be at its recorded
 * location, may have moved with its directory, or may be a copy.  For a copy, nothing of the
 * original is opened (M3).
 */

#include <config.h>

#include <string.h>

#include "assemble/judge.h"
#include "assemble/plan-private.h"

static bool
is_same_file (const struct planner *p, const struct spec *a, const struct spec *b)
{
  return inspections_share_medium (plan_see (p, a), plan_see (p, b));
}

/*----------------------------------------------------------------------
 * Directories that have moved
 */

/* A member has moved from WAS to IS.  The directories that both paths have in common at their ends
 * have moved with it.
 */
static void
relocate (struct planner *p, const struct spec *was, const struct spec *is)
{
  g_autofree char *from = g_path_get_dirname (was->absolute);
  g_autofree char *to = g_path_get_dirname (is->absolute);
  char *a, *b;

  if (p->from != NULL || was->is_uri || is->is_uri)
    return;
  while ((a = strrchr (from, '/')) > from && (b = strrchr (to, '/')) > to && strcmp (a, b) == 0)
    *a = *b = '\0';
  p->from = g_strconcat (from, from[1] != '\0' ? "/" : "", NULL);
  p->to = g_strconcat (to, to[1] != '\0' ? "/" : "", NULL);
}

/* The new location of RECORDED; NULL if it was outside the moved directory, or if a link leads back
 * to it.
 */
static struct spec *
follow (const struct planner *p, const struct spec *recorded)
{
  if (recorded == NULL || recorded->is_uri || p->from == NULL ||
      !g_str_has_prefix (recorded->absolute, p->from))
    return NULL;

  g_autofree char *path = g_strconcat (p->to, recorded->absolute + strlen (p->from), NULL);
  struct spec *moved = plan_keep (p, spec_moved_to (recorded, path));

  return plan_meet (p, moved, recorded) || is_same_file (p, moved, recorded) ? NULL : moved;
}

struct spec *
locate_log (struct planner *p, struct spec *recorded)
{
  struct spec *moved = follow (p, recorded);

  if (p->are_clones)
    return NULL;
  return p->is_copied || (moved != NULL && !plan_exists (p, recorded) && plan_exists (p, moved)) ?
           moved :
           recorded;
}

/*----------------------------------------------------------------------
 * What a region is
 */

/* Its own copy of the log, if that is of this mirror. */
static const struct membership *
own_log_of (struct planner *p, const struct spec *region)
{
  const struct membership *own = history_own_log (p, region);

  return own != NULL && strcmp (own->log.uuid, p->uuid) == 0 ? own : NULL;
}

static bool
has_identity (const struct planner *p, const struct membership *log, unsigned int slot,
              const struct spec *region)
{
  return identity_is_same (&plan_see (p, region)->identity, &log->legs[slot].identity);
}

static bool
is_other_side (struct planner *p, const struct spec *region)
{
  const struct membership *own = own_log_of (p, region);

  return history_is_wrong_disk (p, region) ||
         (own != NULL && !p->has_both_sides && history_is_other_side (p, own));
}

static bool
is_current (struct planner *p, int slot, const struct spec *region)
{
  const struct membership *own = own_log_of (p, region);

  return own != NULL && has_identity (p, p->plan->log, slot, region) && own->log.leg == slot &&
         own->log.sequence >= p->plan->log->log.legs[slot].label && !is_other_side (p, region);
}

/* The other disks are read only if REGION is an outdated labelled disk.  For a file, a clone is a
 * snapshot.
 */
const struct spec *
locate_cloned (struct planner *p, const struct spec *region)
{
  const struct membership *own = p->is_copied ? NULL : own_log_of (p, region);

  if (own == NULL || own->log.leg < 0 || !has_identity (p, p->plan->log, own->log.leg, region))
    return NULL;

  const bool current = is_current (p, own->log.leg, region);
  const GPtrArray *others = !current && plan_see (p, region)->identity.kind == IDENTITY_LABEL ?
                              history_disks (p) :
                              p->named;

  for (guint i = 0; i < others->len; i++)
    if (is_current (p, own->log.leg, others->pdata[i]) &&
        (!current || own_log_of (p, others->pdata[i])->log.sequence > own->log.sequence))
      return others->pdata[i];
  return NULL;
}

bool
locate_is_unusable (struct planner *p, const struct spec *region)
{
  const struct inspection *seen = plan_see (p, region);

  return history_is_wrong_disk (p, region) ||
         judge_disk (p->plan->log, seen, own_log_of (p, region)) != DISK_IS_LEG;
}

/* Does REGION have the identity of the leg in this SLOT of LOG, without being a clone or another
 * leg with a duplicate id?
 */
static bool
is_leg (struct planner *p, const struct membership *log, unsigned int slot,
        const struct spec *region)
{
  if (!has_identity (p, log, slot, region) || locate_cloned (p, region) != NULL)
    return false;

  const struct membership *own =
    membership_has_duplicate_id (log, slot) ? own_log_of (p, region) : NULL;

  return own == NULL || own->log.leg < 0 || own->log.leg == (int)slot;
}

/* Is the leg still at its recorded location, and is that not REGION?  A bare disk can have several
 * paths.
 */
static bool
has_stayed (struct planner *p, const struct membership *log, unsigned int slot,
            const struct spec *region)
{
  const struct membership_leg *leg = &log->legs[slot];

  if (!plan_exists (p, leg->place) || is_same_file (p, leg->place, region))
    return false;
  if (leg->identity.kind == IDENTITY_NONE)
    return inspection_is (plan_see (p, leg->place), LOCATION_FILE);
  return (leg->identity.kind == IDENTITY_FILE || leg->identity.kind == IDENTITY_LABEL) &&
         is_leg (p, log, slot, leg->place);
}

enum standing {
  FOREIGN,
  AT_HOME,   /* at the location of a leg, or said to be one with name= */
  MOVED,     /* the leg itself, at another location */
  DISPLACED, /* not the leg itself, but it has the leg's own log copy or identity */
};

/* Also true if neither log has an identity for the leg. */
static bool
has_same_leg (const struct membership *a, const struct membership *b, int slot)
{
  const struct identity *x = &a->legs[slot].identity, *y = &b->legs[slot].identity;

  return (x->kind == IDENTITY_NONE && y->kind == IDENTITY_NONE) || identity_is_same (x, y);
}

/* By what LOG records.  Sets *SLOT for MOVED and DISPLACED. */
static enum standing
standing_of (struct planner *p, const struct membership *log, const struct spec *region, int *slot)
{
  const struct membership *own = own_log_of (p, region);

  *slot = -1;
  if (!region->is_uri && !plan_exists (p, region))
    return FOREIGN;
  FOR_EACH_SLOT (i, log)
    if (plan_meet (p, log->legs[i].place, region))
      return AT_HOME;
  FOR_EACH_SLOT (i, log)
    if (is_leg (p, log, i, region)) {
      *slot = (int)i;
      if (!has_stayed (p, log, i, region))
        return MOVED;
    }
  if (*slot < 0 && own != NULL && (*slot = inspection_own_slot (inspected, p->seen, own)) >= 0 &&
      !has_same_leg (own, log, *slot))
    *slot = -1; /* the slot has another leg now */
  if (*slot >= 0 && log->log.legs[*slot].names.id != NULL &&
      (log->legs[*slot].place == NULL || log->legs[*slot].place->sector == region->sector))
    return DISPLACED;
  return region->name != NULL && own == NULL ? AT_HOME : FOREIGN;
}

/*----------------------------------------------------------------------
 * The named members
 */

/* The location that the copy LOG records for itself, or NULL. */
static const struct spec *
home_of (const struct membership *log)
{
  return log != NULL && log->log.copy >= 0 ? log->copies[log->log.copy] : NULL;
}

/* Returns true if the log at LOCATION is a copy of one that is still at its own location. */
static bool
anchor_log (struct planner *p, const struct spec *location)
{
  const struct spec *home = location->is_uri ? NULL : home_of (plan_see (p, location)->log);

  if (home == NULL || is_same_file (p, home, location))
    return false;
  relocate (p, home, location);
  return inspection_is (plan_see (p, location), LOCATION_FILE) &&
         strcmp (plan_see (p, home)->uuid, plan_see (p, location)->uuid) == 0;
}

static void
check_own_log (struct planner *p, const struct spec *location)
{
  if (p->plan->refusal == NULL &&
      (location->is_uri || plan_meet (p, home_of (plan_see (p, location)->log), location)))
    spec_refuse (&p->plan->refusal, location,
                 "is the log of the mirror of which the regions are copies, and that must not be "
                 "changed; copy the log, too, and put that in its place");
}

/* A region is judged by its own log copy first: a newer copy may belong to the original. */
void
locate_anchor (struct planner *p)
{
  bool any_itself = false, any_copy = false;

  for (guint i = 0; i < p->named->len; i++) {
    const struct spec *region = p->named->pdata[i];
    const struct membership *own = own_log_of (p, region), *log = own != NULL ? own : p->plan->log;
    int slot;
    const enum standing standing = standing_of (p, log, region, &slot);
    const bool is_disk = plan_see (p, region)->identity.kind == IDENTITY_LABEL;

    any_itself |= standing == AT_HOME || standing == MOVED || (is_disk && standing == DISPLACED);
    any_copy |= standing == DISPLACED;
    if (standing >= MOVED && !is_disk && log->legs[slot].place != NULL)
      relocate (p, log->legs[slot].place, region);
  }
  for (guint i = 0; i < p->logs->len; i++)
    any_copy |= anchor_log (p, p->logs->pdata[i]);
  p->is_copied = any_copy && !any_itself;
  for (guint i = 0; p->is_copied && i < p->named->len; i++)
    if (own_log_of (p, p->named->pdata[i]) != NULL)
      check_own_log (p, plan_see (p, p->named->pdata[i])->own_log);
  for (guint i = 0; p->is_copied && i < p->logs->len; i++)
    check_own_log (p, p->logs->pdata[i]);
}

int
locate_original (struct planner *p, const struct spec *region)
{
  int slot;

  return !p->is_copied && !p->are_clones && plan_see (p, region)->identity.kind != IDENTITY_LABEL &&
             standing_of (p, p->plan->log, region, &slot) == DISPLACED &&
             has_stayed (p, p->plan->log, slot, region) ?
           slot :
           -1;
}

/* A leg that has left may have had the identity of one that has stayed. */
bool
locate_has_returned (struct planner *p, const struct spec *region)
{
  const struct membership *log = p->plan->log, *own = own_log_of (p, region);
  g_autofree char *id = spec_id (region),
                  *duplicate = record_location_with (id, RECORD_DUPLICATE_ID);

  if (own == NULL && record_has_location (log->log.record, duplicate))
    return false;
  FOR_EACH_SLOT (i, log)
    if (is_leg (p, log, i, region) && !has_stayed (p, log, i, region) &&
        (!p->plan->in_sidecars || !inspection_is (plan_see (p, region), LOCATION_FILE) ||
         !plan_exists (p, log->legs[i].place) ||
         (own != NULL && inspection_own_slot (inspected, p->seen, own) == (int)i)))
      return true;
  return false;
}

int
locate_moved_slot (struct planner *p, const struct spec *region)
{
  const struct membership *log = p->plan->log;

  FOR_EACH_SLOT (i, log)
    if (plan_meet (p, follow (p, log->legs[i].place), region) &&
        (p->is_copied || !plan_exists (p, log->legs[i].place)))
      return (int)i;
  return -1;
}

/*----------------------------------------------------------------------
 * The other legs
 */

/* Returns REGION; but with IF_FREE, NULL if it is in the plan already. */
static struct spec *
take (const struct planner *p, struct spec *region, bool if_free)
{
  FOR_EACH_PLANNED (leg, p->plan->legs)
    if (if_free && region != NULL &&
        (plan_meet (p, region, leg->spec) || is_same_file (p, region, leg->spec)))
      return NULL;
  return region;
}

/* If nothing distinguishes a disk from its clone, neither is taken. */
static struct spec *
find_disk (struct planner *p, unsigned int slot)
{
  struct spec *found = NULL;

  if (p->plan->log->legs[slot].identity.kind != IDENTITY_LABEL)
    return NULL;

  const GPtrArray *disks = history_disks (p);

  for (guint i = 0; i < disks->len; i++)
    if (is_leg (p, p->plan->log, slot, disks->pdata[i]) && !is_other_side (p, disks->pdata[i]) &&
        !locate_is_unusable (p, disks->pdata[i])) {
      if (found != NULL)
        return NULL;
      found = disks->pdata[i];
    }
  return found;
}

static bool
is_any_original (const struct planner *p, const struct spec *region)
{
  FOR_EACH_SLOT (i, p->plan->log)
    if (is_same_file (p, p->plan->log->legs[i].place, region))
      return true;
  return false;
}

/* Is REGION, at the location of leg OWNER, the leg in SLOT?  If both legs have one identity, it
 * stays OWNER.  In a copied mirror only a region's own log copy says which leg it is.
 */
static bool
is_leg_at (struct planner *p, unsigned int slot, unsigned int owner, const struct spec *region)
{
  const struct membership *log = p->plan->log;

  if (region == NULL)
    return false;
  if (p->is_copied)
    return !is_any_original (p, region) && own_log_of (p, region) != NULL &&
           own_log_of (p, region)->log.leg == (int)slot;
  return is_leg (p, log, slot, region) && (owner == slot || !is_leg (p, log, owner, region)) &&
         !locate_is_unusable (p, region);
}

/* The leg's own location is tried first.  It may have swapped locations with another leg. */
static struct spec *
find_leg (struct planner *p, unsigned int slot, bool if_free)
{
  const struct membership *log = p->plan->log;

  for (unsigned int n = 0; n < log->log.num_legs && !p->are_clones; n++) {
    const unsigned int other = (slot + n) % log->log.num_legs;
    struct spec *location = log->legs[other].place, *moved = follow (p, location);

    if (is_leg_at (p, slot, other, moved) && take (p, moved, if_free) != NULL)
      return moved;
    if (!p->is_copied && is_leg_at (p, slot, other, location) &&
        take (p, location, if_free) != NULL)
      return location;
  }
  return p->is_copied ? NULL : take (p, find_disk (p, slot), if_free);
}

struct spec *
locate_leg (struct planner *p, unsigned int slot)
{
  return find_leg (p, slot, true);
}

struct spec *
locate_expected (struct planner *p, unsigned int slot)
{
  struct spec *location = p->plan->log->legs[slot].place, *moved = follow (p, location);

  if (p->are_clones || (p->is_copied && moved != NULL && is_any_original (p, moved)))
    return NULL;
  if (p->is_copied ||
      (moved != NULL && !plan_exists (p, location) && own_log_of (p, moved) != NULL))
    location = moved;
  return take (p, location, true);
}

/* Is the leg itself among the named regions, or at a location where it is looked for? */
static bool
is_around (struct planner *p, unsigned int slot)
{
  for (guint i = 0; i < p->named->len; i++)
    if (is_leg (p, p->plan->log, slot, p->named->pdata[i]))
      return true;
  return find_leg (p, slot, false) != NULL;
}

/* A region that is not the leg itself may stand in for the leg only if that cannot be found. */
int
locate_claim (struct planner *p, const struct spec *region)
{
  const struct membership *log = p->plan->log, *own = own_log_of (p, region);
  int slot = own != NULL ? own->log.leg : -1;

  if (slot >= 0 && log->log.legs[slot].names.id != NULL &&
      membership_has_duplicate_id (log, slot) && is_leg (p, log, slot, region))
    return slot;

  const enum standing standing = standing_of (p, log, region, &slot);

  if (standing == DISPLACED &&
      (p->is_copied || !(has_stayed (p, log, slot, region) || is_around (p, slot))))
    return slot;
  slot = standing != AT_HOME ? locate_moved_slot (p, region) : -1;
  if (standing == MOVED) /* with a duplicate id, the location decides */
    return slot >= 0 && is_leg (p, log, slot, region) ? slot : -1;
  return slot >= 0 && (p->is_copied || !is_around (p, slot)) ? slot : -1;
}
