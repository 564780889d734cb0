/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <string.h>
#include <sys/stat.h>

#include "inspect/identity.h"
#include "inspect/sidecar.h"
#include "volume/whereabouts.h"

#define FOR_EACH_SLOT(i, d)                                                                        \
  for (unsigned int (i) = 0; (i) < (d)->num_legs; (i)++)                                           \
    if ((d)->legs[i].names.id != NULL)

static bool
is_same_file (const struct spec *a, const struct spec *b)
{
  struct stat x, y;

  if (a == NULL || b == NULL || !spec_stat (a, &x) || !spec_stat (b, &y))
    return false;
  return S_ISBLK (x.st_mode) ? x.st_rdev == y.st_rdev :
                               x.st_dev == y.st_dev && x.st_ino == y.st_ino;
}

/*----------------------------------------------------------------------
 * Directories that have moved
 */

void
relocation_clear (struct relocation *r)
{
  g_clear_pointer (&r->from, g_free);
  g_clear_pointer (&r->to, g_free);
}

/* What was at WAS is at IS.  As much as both have in common at their ends has moved as a whole. */
static void
relocate (struct relocation *r, const struct spec *was, const struct spec *is)
{
  g_autofree char *from = g_path_get_dirname (was->absolute);
  g_autofree char *to = g_path_get_dirname (is->absolute);
  char *a, *b;

  if (r->from != NULL || was->is_uri || is->is_uri)
    return;
  while ((a = strrchr (from, '/')) > from && (b = strrchr (to, '/')) > to && strcmp (a, b) == 0)
    *a = *b = '\0';
  r->from = g_strconcat (from, from[1] != '\0' ? "/" : "", NULL);
  r->to = g_strconcat (to, to[1] != '\0' ? "/" : "", NULL);
}

/* Where RECORDED has got to; NULL if it was elsewhere, or a link leads from there back to it. */
static struct spec *
follow (const struct relocation *r, const struct spec *recorded)
{
  g_autofree char *path = NULL, *text = NULL;
  AUTO_SPEC *moved = NULL;

  if (recorded == NULL || recorded->is_uri || r->from == NULL ||
      !g_str_has_prefix (recorded->absolute, r->from))
    return NULL;
  path = g_strconcat (r->to, recorded->absolute + strlen (r->from), NULL);
  text = spec_quote (path, recorded->options);
  moved = (recorded->is_log ? spec_parse_log : spec_parse_region) (text, NULL);
  if (moved == NULL || spec_is_same_path (moved, recorded) || is_same_file (moved, recorded))
    return NULL;
  return g_steal_pointer (&moved);
}

struct spec *
relocation_find_log (const struct relocation *r, const char *place)
{
  AUTO_SPEC *recorded = spec_parse_log (place, NULL);
  AUTO_SPEC *moved = follow (r, recorded);

  if (r->is_copy || (!spec_exists (recorded) && spec_exists (moved)))
    return g_steal_pointer (&moved);
  return g_steal_pointer (&recorded);
}

/*----------------------------------------------------------------------
 * What a region is
 */

/* Its label, if that is of this mirror. */
static const struct log_description *
label_of (const struct whereabouts *w, const struct spec *region)
{
  const struct log_description *d = w->has_labels ? finds_label (w->finds, region) : NULL;

  return d != NULL && strcmp (d->uuid, w->log->uuid) == 0 ? d : NULL;
}

static bool
has_twin (const struct log_description *d, unsigned int slot)
{
  FOR_EACH_SLOT (i, d)
    if (i != slot && same_identity (d->legs[i].names.identity, d->legs[slot].names.identity))
      return true;
  return false;
}

static bool
is_other_side (const struct whereabouts *w, const struct spec *region)
{
  const struct log_description *label = label_of (w, region);

  return label != NULL && w->side != NULL && finds_is_other_side (w->finds, label, w->side);
}

static bool
is_current (const struct whereabouts *w, int slot, const struct spec *region)
{
  const struct log_description *label = label_of (w, region);
  g_autofree char *identity = label != NULL ? identity_of (region) : NULL;

  return label != NULL && same_identity (identity, w->log->legs[slot].names.identity) &&
         label->leg == slot && label->sequence >= w->log->legs[slot].label &&
         !is_other_side (w, region);
}

/* The other disks are read only if there is a reason.  A file's clone is a snapshot. */
const struct spec *
whereabouts_cloned (const struct whereabouts *w, const struct spec *region)
{
  const struct log_description *label = w->relocation.is_copy ? NULL : label_of (w, region);
  g_autofree char *identity = label != NULL ? identity_of (region) : NULL;

  if (label == NULL || label->leg < 0 ||
      !same_identity (identity, w->log->legs[label->leg].names.identity))
    return NULL;
  const bool current = is_current (w, label->leg, region);
  const GPtrArray *others =
    !current && identity_is (identity, IDENTITY_LABEL) ? finds_disks (w->finds) : w->named;

  for (unsigned int i = 0; i < others->len; i++) {
    const struct log_description *other = label_of (w, others->pdata[i]);

    if (other != NULL && is_current (w, label->leg, others->pdata[i]) &&
        (!current || other->sequence > label->sequence))
      return others->pdata[i];
  }
  return NULL;
}

/* Does REGION have the identity of the leg in this SLOT of D, and is not its twin or clone? */
static bool
is_leg (const struct whereabouts *w, const struct log_description *d, unsigned int slot,
        const struct spec *region)
{
  g_autofree char *identity = region != NULL ? identity_of (region) : NULL;
  const struct log_description *label;

  if (!same_identity (identity, d->legs[slot].names.identity) ||
      whereabouts_cloned (w, region) != NULL)
    return false;
  label = has_twin (d, slot) ? label_of (w, region) : NULL;
  return label == NULL || label->leg < 0 || label->leg == (int)slot;
}

/* Is the leg still at its place, where REGION is not?  A bare disk can have several paths. */
static bool
has_stayed (const struct whereabouts *w, const struct log_description *d, unsigned int slot,
            const struct spec *region)
{
  const char *identity = d->legs[slot].names.identity;
  AUTO_SPEC *place = spec_parse_region (d->legs[slot].names.id, NULL);

  if (!spec_exists (place) || is_same_file (place, region))
    return false;
  if (identity == NULL)
    return sidecar_file_mode (place->absolute) != 0;
  return (g_str_has_prefix (identity, IDENTITY_FILE) ||
          g_str_has_prefix (identity, IDENTITY_LABEL)) &&
         is_leg (w, d, slot, place);
}

enum standing {
  STRANGER,
  AT_HOME,   /* at the place of a leg, or said to be one with name= */
  MOVED,     /* the leg itself, at another place */
  DISPLACED, /* not the leg itself, but it has its label or its identity */
};

static bool
has_same_leg (const struct log_description *a, const struct log_description *b, int slot)
{
  const char *x = a->legs[slot].names.identity, *y = b->legs[slot].names.identity;

  return x == y || same_identity (x, y); /* or both are not known */
}

/* By what D records.  Sets *SLOT for MOVED and DISPLACED. */
static enum standing
standing_of (const struct whereabouts *w, const struct log_description *d,
             const struct spec *region, int *slot)
{
  const struct log_description *label = label_of (w, region);
  g_autofree char *id = spec_id (region);

  *slot = -1;
  if (!region->is_uri && !spec_exists (region))
    return STRANGER;
  FOR_EACH_SLOT (i, d)
    if (spec_ids_meet (d->legs[i].names.id, id))
      return AT_HOME;
  FOR_EACH_SLOT (i, d)
    if (is_leg (w, d, i, region)) {
      *slot = (int)i;
      if (!has_stayed (w, d, i, region))
        return MOVED;
    }
  if (*slot < 0 && label != NULL && (*slot = label_slot (label)) >= 0 &&
      !has_same_leg (label, d, *slot))
    *slot = -1; /* the slot has another leg now */
  AUTO_SPEC *place = *slot >= 0 && d->legs[*slot].names.id != NULL ?
                       spec_parse_region (d->legs[*slot].names.id, NULL) :
                       NULL;
  if (place != NULL && place->sector == region->sector)
    return DISPLACED;
  return region->name != NULL && label == NULL ? AT_HOME : STRANGER;
}

/*----------------------------------------------------------------------
 * The seeds
 */

/* Returns true if the copy at LOG is a copy of one that is still where it says that it is. */
static bool
anchor_log (struct whereabouts *w, const struct spec *log)
{
  const struct log_description *d = finds_read (w->finds, log);
  const char *text = d != NULL && d->copy >= 0 ? d->places[d->copy] : NULL;
  AUTO_SPEC *place = text != NULL ? spec_parse_log (text, NULL) : NULL;

  if (place == NULL || is_same_file (place, log))
    return false;
  relocate (&w->relocation, place, log);
  return sidecar_file_mode (log->absolute) != 0 && label_is_of (place, d->uuid);
}

static bool
is_own_log (const struct whereabouts *w, const struct spec *log, char **error)
{
  const struct log_description *d = finds_read (w->finds, log);

  return (log == NULL || (!log->is_uri && (d == NULL || !label_is_at_home (d, log)))) ||
         spec_refuse (error, log,
                      "is the log of the mirror of which the regions are copies, and that must not "
                      "be changed; copy the log, too, and put that in its place");
}

static bool
have_own_logs (const struct whereabouts *w, const GPtrArray *regions, const GPtrArray *logs,
               char **error)
{
  for (unsigned int i = 0; i < regions->len && w->has_labels; i++) {
    AUTO_SPEC *log = label_find_log (regions->pdata[i]);

    if (label_of (w, regions->pdata[i]) != NULL && !is_own_log (w, log, error))
      return false;
  }
  for (unsigned int i = 0; i < logs->len; i++)
    if (!is_own_log (w, logs->pdata[i], error))
      return false;
  return true;
}

/* A region is judged by its own label first: a newer copy of the log may be that of the original.
 */
bool
whereabouts_anchor (struct whereabouts *w, const GPtrArray *regions, const GPtrArray *logs,
                    char **error)
{
  bool any_itself = false, any_copy = false;

  w->named = regions;
  for (unsigned int i = 0; i < regions->len; i++) {
    const struct spec *region = regions->pdata[i];
    const struct log_description *label = label_of (w, region), *d = label != NULL ? label : w->log;
    int slot;
    const enum standing standing = standing_of (w, d, region, &slot);
    AUTO_SPEC *place = standing >= MOVED ? spec_parse_region (d->legs[slot].names.id, NULL) : NULL;

    any_itself |= standing == AT_HOME || standing == MOVED;
    any_copy |= standing == DISPLACED;
    if (place != NULL)
      relocate (&w->relocation, place, region);
  }
  for (unsigned int i = 0; i < logs->len; i++)
    any_copy |= anchor_log (w, logs->pdata[i]);
  w->relocation.is_copy = any_copy && !any_itself;
  return !w->relocation.is_copy || have_own_logs (w, regions, logs, error);
}

int
whereabouts_original (const struct whereabouts *w, const struct spec *region)
{
  int slot;

  return !w->relocation.is_copy && standing_of (w, w->log, region, &slot) == DISPLACED &&
             has_stayed (w, w->log, slot, region) ?
           slot :
           -1;
}

/* A leg that has left may have had the identity of one that has stayed. */
bool
whereabouts_has_returned (const struct whereabouts *w, const struct spec *region)
{
  const struct log_description *label = label_of (w, region);

  FOR_EACH_SLOT (i, w->log) {
    AUTO_SPEC *place = spec_parse_region (w->log->legs[i].names.id, NULL);

    if (is_leg (w, w->log, i, region) && !has_stayed (w, w->log, i, region) &&
        (!w->has_labels || sidecar_file_mode (region->absolute) == 0 || !spec_exists (place) ||
         (label != NULL && label_slot (label) == (int)i)))
      return true;
  }
  return false;
}

/* Is the leg itself among the named regions, or at a place where it is looked for? */
static bool
is_around (const struct whereabouts *w, unsigned int slot)
{
  g_autoptr (GPtrArray) none = g_ptr_array_new ();
  AUTO_SPEC *found = whereabouts_find (w, slot, none);

  for (unsigned int i = 0; i < w->named->len; i++)
    if (is_leg (w, w->log, slot, w->named->pdata[i]))
      return true;
  return found != NULL;
}

int
whereabouts_moved_place (const struct whereabouts *w, const struct spec *region)
{
  FOR_EACH_SLOT (i, w->log) {
    AUTO_SPEC *place = spec_parse_region (w->log->legs[i].names.id, NULL);
    AUTO_SPEC *moved = follow (&w->relocation, place);

    if (moved != NULL && moved->sector == region->sector && spec_is_same_path (moved, region) &&
        (w->relocation.is_copy || !spec_exists (place)))
      return (int)i;
  }
  return -1;
}

/* What is not the leg itself stands for it only if that cannot be found. */
int
whereabouts_claim (const struct whereabouts *w, const struct spec *region)
{
  const struct log_description *label = label_of (w, region);
  int slot;

  if (label != NULL && label->leg >= 0 && w->log->legs[label->leg].names.id != NULL &&
      has_twin (w->log, label->leg) && is_leg (w, w->log, label->leg, region))
    return label->leg;
  const enum standing standing = standing_of (w, w->log, region, &slot);
  if (standing == DISPLACED &&
      (w->relocation.is_copy || !(has_stayed (w, w->log, slot, region) || is_around (w, slot))))
    return slot;
  slot = standing != AT_HOME ? whereabouts_moved_place (w, region) : -1;
  if (standing == MOVED) /* of twins, the one whose place this is */
    return slot >= 0 && is_leg (w, w->log, slot, region) ? slot : -1;
  return slot >= 0 && (w->relocation.is_copy || !is_around (w, slot)) ? slot : -1;
}

/*----------------------------------------------------------------------
 * The other legs
 */

static bool
is_free (const struct spec *region, const GPtrArray *taken)
{
  g_autofree char *id = region != NULL ? spec_id (region) : NULL;

  for (unsigned int i = 0; i < taken->len && id != NULL; i++) {
    g_autofree char *other = spec_id (taken->pdata[i]);

    if (spec_ids_meet (id, other) || is_same_file (region, taken->pdata[i]))
      return false;
  }
  return id != NULL;
}

/* If nothing tells a disk from its clone, neither is taken. */
static struct spec *
find_disk (const struct whereabouts *w, unsigned int slot, const GPtrArray *taken)
{
  const char *identity = w->log->legs[slot].names.identity;
  const GPtrArray *disks;
  struct spec *found = NULL;

  if (!identity_is (identity, IDENTITY_LABEL))
    return NULL;
  disks = finds_disks (w->finds);
  for (unsigned int i = 0; i < disks->len; i++)
    if (is_leg (w, w->log, slot, disks->pdata[i]) && !is_other_side (w, disks->pdata[i])) {
      if (found != NULL)
        return NULL;
      found = disks->pdata[i];
    }
  return is_free (found, taken) ? spec_ref (found) : NULL;
}

static bool
is_any_original (const struct log_description *d, const struct spec *region)
{
  FOR_EACH_SLOT (i, d) {
    AUTO_SPEC *place = spec_parse_region (d->legs[i].names.id, NULL);

    if (is_same_file (place, region))
      return true;
  }
  return false;
}

/* In a copy, only its label says which leg a region is. */
static bool
is_copy_of (const struct whereabouts *w, unsigned int slot, const struct spec *region)
{
  const struct log_description *label =
    region != NULL && !is_any_original (w->log, region) ? label_of (w, region) : NULL;

  return label != NULL && label->leg == (int)slot;
}

/* REGION is at the place of leg OWNER.  If that is a twin, it stays there. */
static bool
is_leg_at (const struct whereabouts *w, unsigned int slot, unsigned int owner,
           const struct spec *region)
{
  return is_leg (w, w->log, slot, region) && (owner == slot || !is_leg (w, w->log, owner, region));
}

/* Its own place comes first.  It may have changed places with another leg. */
struct spec *
whereabouts_find (const struct whereabouts *w, unsigned int slot, const GPtrArray *taken)
{
  const struct log_description *d = w->log;
  const bool is_copy = w->relocation.is_copy;

  for (unsigned int n = 0; n < d->num_legs; n++) {
    const unsigned int other = (slot + n) % d->num_legs;
    const char *id = d->legs[other].names.id;
    AUTO_SPEC *place = id != NULL ? spec_parse_region (id, NULL) : NULL;
    AUTO_SPEC *moved = follow (&w->relocation, place);

    if ((is_copy ? is_copy_of (w, slot, moved) : is_leg_at (w, slot, other, moved)) &&
        is_free (moved, taken))
      return g_steal_pointer (&moved);
    if (!is_copy && is_leg_at (w, slot, other, place) && is_free (place, taken))
      return g_steal_pointer (&place);
  }
  return is_copy ? NULL : find_disk (w, slot, taken);
}

struct spec *
whereabouts_place (const struct whereabouts *w, unsigned int slot, const GPtrArray *taken)
{
  const char *id = w->log->legs[slot].names.id;
  AUTO_SPEC *place =
    g_str_has_suffix (id, WHEREABOUTS_NOWHERE) ? NULL : spec_parse_region (id, NULL);
  AUTO_SPEC *moved = follow (&w->relocation, place);
  struct spec **best = &place;

  if (w->relocation.is_copy && moved != NULL && is_any_original (w->log, moved))
    return NULL;
  if (w->relocation.is_copy ||
      (!spec_exists (place) && moved != NULL && label_of (w, moved) != NULL))
    best = &moved;
  return is_free (*best, taken) ? g_steal_pointer (best) : NULL;
}
