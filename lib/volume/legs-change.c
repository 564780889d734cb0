/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Legs that users add, move and remove while the mirror runs.  The threads and locks are described
 * in legs-private.h.
 *
 * The row of a leg that was removed stays until the mirror has closed the leg: so the same file
 * cannot become a leg again while old writes to it are under way.
 */

#include <config.h>

#include <errno.h>
#include <inttypes.h>
#include <string.h>

#include <glib.h>

#include "block-device/block-device.h"
#include "volume/beside.h"
#include "volume/identity.h"
#include "volume/legs-known.h"
#include "volume/part.h"
#include "volume/remarks.h"

/* Called with change_lock: free the rows of removed legs that are closed now. */
static void
tidy (struct legs *legs, struct dm_mirror *mirror)
{
  struct open_leg *leg;

  pthread_mutex_lock (&legs->lock);
  for (leg = legs->legs; leg < legs->legs + legs->n; leg++) {
    if (leg->spec == NULL || leg->removed < 0 || !dm_mirror_is_closed (mirror, leg->removed))
      continue;
    part_give_back (leg->region.bdev);
    if (leg->region.bdev != NULL)
      legs->old = g_slist_prepend (legs->old, leg->region.bdev);
    legs_forget (leg);
  }
  pthread_mutex_unlock (&legs->lock);
}

static void
begin (struct legs *legs, struct dm_mirror *mirror)
{
  pthread_mutex_lock (&legs->change_lock);
  tidy (legs, mirror);
}

static void
end (struct legs *legs, struct dm_mirror *mirror)
{
  tidy (legs, mirror);
  pthread_mutex_unlock (&legs->change_lock);
}

/* The row of a leg of the mirror; NULL if it was not named at the start. */
static struct open_leg *
row_of (struct legs *legs, struct dm_mirror *mirror, unsigned int slot)
{
  return legs_find_id (legs, dm_mirror_leg_id (mirror, slot));
}

int
legs_find_slot (struct dm_mirror *mirror, const char *text)
{
  g_autofree char *message = NULL, *id = NULL;
  int slot = dm_mirror_find_leg (mirror, text);
  struct spec *spec = slot < 0 ? spec_parse_region (text, &message) : NULL;
  unsigned int i;

  if (spec == NULL)
    return slot;
  id = spec_id (spec);
  spec_unref (spec);
  slot = dm_mirror_find_leg (mirror, id);
  for (i = 0; i < dm_mirror_num_legs (mirror) && slot < 0; i++)
    if (dm_mirror_leg_id (mirror, i) != NULL && spec_ids_meet (dm_mirror_leg_id (mirror, i), id))
      slot =
        dm_mirror_find_leg (mirror, dm_mirror_leg_id (mirror, i)); /* not one that was removed */
  return slot;
}

/* The leg in SLOT was removed, or has moved. */
static void
set_removed (struct legs *legs, struct open_leg *leg, unsigned int slot)
{
  if (leg == NULL)
    return;
  pthread_mutex_lock (&legs->lock);
  leg->removed = slot;
  pthread_mutex_unlock (&legs->lock);
}

/*----------------------------------------------------------------------
 * A new row
 */

static bool
has_free_row (const struct legs *legs)
{
  unsigned int i;

  for (i = 0; i < legs->n; i++)
    if (legs->legs[i].spec == NULL)
      return true;
  return legs->n < DM_IO_MAX_REGIONS;
}

/* The row of the region SPEC, or else of one that is at the same place by another path.  A disk
 * that has got another device name is not at its place, though a link has followed it: it has to
 * move.
 */
static struct open_leg *
find_place (struct legs *legs, const struct spec *spec)
{
  g_autofree char *id = spec_id (spec), *path = spec_canonical_path (spec);
  struct open_leg *leg = legs_find_id (legs, id), *each;

  for (each = legs->legs; each < legs->legs + legs->n && leg == NULL; each++)
    if (each->spec != NULL && spec_ids_meet (each->id, id) &&
        (beside_file_mode (path) != 0 || strcmp (each->first_path, path) == 0))
      leg = each;
  return leg;
}

/* The row for this SPEC, which may have been there before: then *IS_NEW is false. */
static struct open_leg *
find_or_append (struct legs *legs, struct spec *spec, bool *is_new, char **error)
{
  struct open_leg *leg = find_place (legs, spec);

  *is_new = leg == NULL;
  if (!spec->is_uri && !g_path_is_absolute (spec->device))
    *error = g_strdup_printf ("region '%s': give an absolute path: the server "
                              "is in another directory",
                              spec->text);
  else if (leg != NULL && leg->removed >= 0)
    *error =
      g_strdup_printf ("region '%s' was removed, and requests to it are still under way; try "
                       "again",
                       spec->text);
  else if (leg == NULL && !has_free_row (legs))
    *error = g_strdup_printf ("region '%s': there can be at most %zu regions", spec->text,
                              DM_IO_MAX_REGIONS);
  if (*error != NULL)
    return NULL;
  if (leg != NULL)
    return leg;
  pthread_mutex_lock (&legs->lock);
  leg = legs_append (legs, spec);
  pthread_mutex_unlock (&legs->lock);
  return leg;
}

/* TEXT is a SPEC. */
static struct open_leg *
find_spec (struct legs *legs, const char *text, bool *is_new, char **error)
{
  struct spec *spec = spec_parse_region (text, error);
  struct open_leg *leg = NULL;

  if (spec != NULL)
    leg = find_or_append (legs, spec, is_new, error);
  spec_unref (spec);
  return leg;
}

/* TEXT is a SPEC, or means a leg of the mirror. */
static struct open_leg *
find_to_add (struct legs *legs, struct dm_mirror *mirror, const char *text, bool *is_new,
             char **error)
{
  int slot = dm_mirror_find_leg (mirror, text);
  struct open_leg *leg = slot >= 0 ? row_of (legs, mirror, slot) : legs_find_name (legs, text);

  *is_new = false;
  if (leg != NULL && leg->removed < 0)
    return leg;
  if (slot < 0 &&
      g_path_is_absolute (text)) { /* another path to a leg that was not named at the start? */
    slot = legs_find_slot (mirror, text);
    if (slot >= 0 && row_of (legs, mirror, slot) != NULL)
      slot = -1;
  }
  return find_spec (legs, slot >= 0 ? dm_mirror_leg_id (mirror, slot) : text, is_new, error);
}

/* The leg could not be added: make the table what it was before. */
static void
take_back (struct legs *legs, struct open_leg *leg, bool was_open, bool is_new)
{
  if (!was_open)
    legs_close (legs, leg);
  if (!is_new)
    return;
  pthread_mutex_lock (&legs->lock);
  legs_forget (leg);
  pthread_mutex_unlock (&legs->lock);
}

static void
keep (struct legs *legs, struct open_leg *leg)
{
  pthread_mutex_lock (&legs->lock);
  leg->busy = false;
  leg->added = true;
  leg->refused = false;
  pthread_mutex_unlock (&legs->lock);
}

/*----------------------------------------------------------------------
 * The state of a leg
 */

struct use {
  bool used; /* in sync, or recovering */
  bool in_sync;
  bool last;    /* no other is in sync */
  bool by_user; /* the user has failed it */
  bool missing;
  bool replaced; /* it takes the place of another leg, or another takes its place */
};

static struct use
get_use (struct dm_mirror *mirror, unsigned int slot)
{
  unsigned int number = dm_mirror_leg_number (mirror, slot), i;
  g_autofree struct dm_mirror_status *status = g_new (struct dm_mirror_status, 1);
  struct use use = { .used = false };

  dm_mirror_get_status (mirror, status);
  for (i = 0; i < status->num_legs; i++) {
    if (status->legs[i].number == number) {
      use.used =
        status->legs[i].state == DM_MIRROR_IN_SYNC || status->legs[i].state == DM_MIRROR_RECOVERING;
      use.in_sync = status->legs[i].state == DM_MIRROR_IN_SYNC;
      use.by_user = status->legs[i].by_user;
      use.missing = status->legs[i].state == DM_MIRROR_MISSING;
      use.replaced |= status->legs[i].replaces >= 0;
      use.last = status->legs[i].state == DM_MIRROR_IN_SYNC && status->in_sync == 1;
    }
    use.replaced |= status->legs[i].replaces == (int)number;
  }
  dm_mirror_status_clear (status);
  return use;
}

/* R is what dm_mirror_fail or dm_mirror_set_aside has returned.  Returns 0, or -1 with a message.
 */
static int
explain (struct dm_mirror *mirror, unsigned int slot, int r, char **error)
{
  const char *name = dm_mirror_leg_id (mirror, slot);

  if (r == -EBUSY)
    *error = g_strdup_printf ("region '%s' is the last in sync: it holds what no other does; add "
                              "another first with 'dmioctl add', and wait until that is in sync",
                              name);
  else if (r == -ENODEV)
    *error = g_strdup_printf (
      "region '%s' is missing, so it is not used; 'dmioctl remove' forgets it", name);
  else if (r == -ENOENT)
    *error = g_strdup_printf ("region '%s' has just been removed", name);
  else if (r < 0)
    *error = g_strdup_printf ("region '%s': that cannot be recorded in the log: %s", name,
                              g_strerror (-r));
  return r < 0 ? -1 : 0;
}

int
legs_fail (struct dm_mirror *mirror, unsigned int slot, char **error)
{
  return explain (mirror, slot, dm_mirror_fail (mirror, slot), error);
}

/*----------------------------------------------------------------------
 * Moving
 */

static struct target
target_of (const struct open_leg *leg)
{
  return (struct target){ leg->spec, leg->region };
}

/* The mirror checks that the region holds the leg's own data. */
static bool
may_move_there (const struct open_leg *leg, struct dm_log *log, char **error)
{
  const struct target target = target_of (leg);

  return overwrite_is_unused (&target, error) && beside_allows (leg->spec, log, true, error);
}

/* Refuse what would leave the leg in SLOT out of sync for long, whether it moves or not: it is
 * closed to find out, and has to be recovered after that.
 */
static bool
may_set_aside (struct dm_mirror *mirror, unsigned int slot, const struct use *use, char **error)
{
  const char *name = dm_mirror_leg_id (mirror, slot);

  if (use->replaced)
    *error =
      g_strdup_printf ("region '%s' takes the place of another, or another takes its place: wait "
                       "until that is done, or end it with 'dmioctl replace --cancel'",
                       name);
  else if (use->used && !use->last && dm_mirror_is_paused (mirror))
    *error =
      g_strdup_printf ("region '%s' must be recovered when it has moved, and recovery is paused; "
                       "use 'dmioctl resume' first",
                       name);
  return *error == NULL;
}

/* LEG, which is held, is where the leg in SLOT is now.  That is closed first, so that its file can
 * be opened under another name, and its stamp is valid.  Returns the new slot, or -1.
 */
static int
move_to (struct legs *legs, struct dm_mirror *mirror, struct dm_log *log, struct open_leg *leg,
         unsigned int slot, char **error)
{
  struct open_leg *old = row_of (legs, mirror, slot);
  struct use use = get_use (mirror, slot);
  struct dm_mirror_leg description;
  g_autofree char *ignored = NULL;
  int new = -1;

  if (!may_set_aside (mirror, slot, &use, error) ||
      (!use.missing && !use.by_user &&
       explain (mirror, slot, dm_mirror_set_aside (mirror, slot), error) < 0))
    return -1;
  if (legs_open_later (legs, leg, old != NULL ? old->region.bdev : NULL, error) == 0 &&
      may_move_there (leg, log, error)) {
    leg->identity = identity_of (leg->spec);
    description = legs_describe (leg);
    new = dm_mirror_move (mirror, slot, &description, error);
  }
  if (new >= 0)
    set_removed (legs, old, slot);
  else {
    legs_close (legs, leg);
    if (!use.missing && !use.by_user) { /* as it was */
      description = legs_describe (old);
      if (dm_mirror_add (mirror, &description, &ignored) < 0)
        report_error ("%s", ignored);
    }
  }
  return new;
}

int
legs_move (struct legs *legs, struct dm_mirror *mirror, struct dm_log *log, unsigned int slot,
           const char *text, char **error)
{
  struct open_leg *leg;
  bool is_new = false;
  int new = -1;

  begin (legs, mirror);
  leg = find_to_add (legs, mirror, text, &is_new, error);
  if (leg != NULL && !is_new)
    *error = g_strdup_printf ("region '%s' is a leg already", leg->spec->text);
  else if (leg != NULL && legs_hold (legs, leg)) {
    new = move_to (legs, mirror, log, leg, slot, error);
    if (new >= 0)
      keep (legs, leg);
    else
      take_back (legs, leg, false, true);
  }
  end (legs, mirror);
  return new;
}

/*----------------------------------------------------------------------
 * Adding
 */

/* The legs of the mirror that are not used, as a set. */
static unsigned long
unused_legs (struct dm_mirror *mirror)
{
  unsigned int n = dm_mirror_num_legs (mirror), i;
  unsigned long slots = 0;

  for (i = 0; i < n; i++)
    if (!get_use (mirror, i).used)
      slots |= 1UL << i;
  return slots;
}

/* A known leg at its place. */
static bool
may_return (const struct open_leg *leg, struct dm_log *log, enum dm_mirror_add add, char **error)
{
  return add != DM_MIRROR_ADD || !legs_is_other_disk (leg, log, error);
}

/* The mirror looks at a new leg as soon as it has it.  It must not find the copy of a log beside it
 * that the user gives up: that would be a split brain.
 */
static void
set_given_up (struct legs *legs, struct open_leg *leg, bool given_up)
{
  pthread_mutex_lock (&legs->lock);
  leg->given_up = given_up;
  pthread_mutex_unlock (&legs->lock);
}

/* The log beside a known leg is looked at and overwritten by the mirror, unless it is of another
 * one. */
static bool
gives_up_log (const struct open_leg *leg, struct dm_log *log, bool known, enum dm_mirror_add add)
{
  g_autofree char *message = NULL;

  return add == DM_MIRROR_ADD_OVERWRITE &&
         (!known || !beside_allows (leg->spec, log, true, &message));
}

/* A leg in sync that can be read now, or NULL. */
static const struct open_leg *
find_in_sync (struct legs *legs, struct dm_mirror *mirror)
{
  const struct open_leg *leg;
  unsigned int i;

  for (i = 0; i < dm_mirror_num_legs (mirror); i++) {
    leg = get_use (mirror, i).in_sync ? row_of (legs, mirror, i) : NULL;
    if (leg != NULL && leg->region.bdev != NULL && !bdev_is_away (leg->region.bdev))
      return leg;
  }
  return NULL;
}

/* A leg that returns.  If the mirror has had it open, it has closed it or cannot use it: then a
 * file or disk is opened once more for the look, and an NBD server is not asked.
 */
static bool
may_overwrite_known (struct legs *legs, struct dm_mirror *mirror, struct dm_log *log,
                     const struct open_leg *leg, bool was_open, struct dialogue *consent,
                     char **lost, char **error)
{
  const struct open_leg *in_sync = find_in_sync (legs, mirror);
  const struct target volume = target_of (in_sync != NULL ? in_sync : leg);
  struct block_device *again = NULL;
  struct target target = target_of (leg);
  bool may;

  if (was_open && !leg->spec->is_uri)
    target.region.bdev = again = beside_open (leg->spec->absolute, NULL);
  if (in_sync == NULL || (was_open && again == NULL))
    may = overwrite_is_unused (&target, error);
  else
    may = overwrite_may_add_leg (&target, &volume, log, consent, lost, error);
  dm_bdev_close (again);
  return may;
}

/* The region is open and locked, so no other mirror can begin to use it now.  Nobody is asked about
 * one that the mirror will refuse.
 */
static bool
may_overwrite (struct legs *legs, struct dm_mirror *mirror, struct dm_log *log,
               const struct open_leg *leg, bool was_open, const struct legs_addition *a,
               char **lost, char **error)
{
  const int slot = dm_mirror_find_leg (mirror, leg->id);
  const struct target target = target_of (leg);

  if (a->add != DM_MIRROR_ADD_OVERWRITE &&
      !(a->replaces != NULL ? beside_allows_replacing : beside_allows) (leg->spec, log, slot >= 0,
                                                                        error))
    return false;
  if (leg->region.count < dm_mirror_sectors (mirror))
    return true;
  if (slot < 0)
    return overwrite_may_add_leg (&target, NULL, log, a->consent, lost, error);
  return get_use (mirror, slot).used ||
         may_overwrite_known (legs, mirror, log, leg, was_open, a->consent, lost, error);
}

static int
add_here (struct legs *legs, struct dm_mirror *mirror, struct dm_log *log, struct open_leg *leg,
          bool known, const struct legs_addition *a, char **error)
{
  const bool was_open = leg->region.bdev != NULL;
  struct dm_mirror_leg description;
  g_autofree char *lost = NULL;
  int slot = -1;

  if ((known && !may_return (leg, log, a->add, error)) ||
      legs_open_to_look (legs, leg, NULL, error) != 0 ||
      !may_overwrite (legs, mirror, log, leg, was_open, a, &lost, error) ||
      (!was_open && !legs_claim (legs, leg, error)))
    return -1;
  g_free (leg->identity);
  leg->identity = identity_of (leg->spec);
  description = legs_describe (leg);
  description.add = a->add;
  description.replaces = a->replaces;
  set_given_up (legs, leg, gives_up_log (leg, log, known, a->add));
  __atomic_store_n (&leg->looked_at, true, __ATOMIC_RELAXED); /* the recovery may begin at once */
  slot = dm_mirror_add (mirror, &description, error);
  if (slot >= 0) {
    overwrite_report (leg->spec, lost);
    legs_record_identity (leg, log, slot);
  }
  else
    __atomic_store_n (&leg->looked_at, false, __ATOMIC_RELAXED);
  if (slot >= 0 && a->add == DM_MIRROR_ADD_OVERWRITE)
    beside_give_up (leg->spec, log);
  set_given_up (legs, leg, false);
  return slot;
}

/* LEG is held. */
static int
add_or_move (struct legs *legs, struct dm_mirror *mirror, struct dm_log *log, struct open_leg *leg,
             const struct legs_addition *a, char **error)
{
  bool known = dm_mirror_find_leg (mirror, leg->id) >= 0;
  int moved = -1;

  if (!known && a->add == DM_MIRROR_ADD && a->replaces == NULL) {
    leg->identity = identity_of (leg->spec);
    moved = legs_find_moved (leg, log, unused_legs (mirror));
    g_clear_pointer (&leg->identity, g_free);
  }
  return moved >= 0 ? move_to (legs, mirror, log, leg, moved, error) :
                      add_here (legs, mirror, log, leg, known, a, error);
}

int
legs_add (struct legs *legs, struct dm_mirror *mirror, struct dm_log *log,
          const struct legs_addition *a, char **error)
{
  bool is_new = false, was_open;
  struct open_leg *leg;
  int slot = -1;

  begin (legs, mirror);
  leg = find_to_add (legs, mirror, a->text, &is_new, error);
  if (leg != NULL && !legs_hold (legs, leg))
    *error = g_strdup_printf ("region '%s': is just being opened; try again", leg->spec->text);
  else if (leg != NULL) {
    was_open = leg->region.bdev != NULL;
    slot = add_or_move (legs, mirror, log, leg, a, error);
    if (slot >= 0)
      keep (legs, leg);
    else {
      take_back (legs, leg, was_open, is_new);
      if (!is_new)
        legs_release (legs, leg);
    }
  }
  end (legs, mirror);
  return slot;
}

/*----------------------------------------------------------------------
 * Removing
 */

int
legs_remove (struct legs *legs, struct dm_mirror *mirror, unsigned int slot, char **error)
{
  int r;

  begin (legs, mirror);
  r = dm_mirror_remove (mirror, slot, error);
  if (r == 0)
    set_removed (legs, row_of (legs, mirror, slot), slot);
  end (legs, mirror);
  return r;
}

/*----------------------------------------------------------------------
 * A larger volume
 */

/* The sizes that the regions have now. */
struct sizes {
  sector_t sectors[DM_IO_MAX_REGIONS]; /* of each slot */
  sector_t smallest;
  const char *name; /* of the smallest region; belongs to its row */
  bool is_remote;   /* the smallest is on an NBD server */
};

/* Find out the size of the leg in SLOT.  False with a message in *ERROR if it is not open, or
 * cannot be used with that size.
 */
static bool
find_size (struct legs *legs, struct dm_mirror *mirror, unsigned int slot, struct sizes *sizes,
           char **error)
{
  struct open_leg *leg = row_of (legs, mirror, slot);
  struct io_region region;

  if (leg == NULL || leg->region.bdev == NULL || bdev_is_released (leg->region.bdev)) {
    *error =
      g_strdup_printf ("region '%s' is not used, so its size is not known; use 'dmioctl add' or "
                       "'dmioctl remove' first",
                       dm_mirror_leg_id (mirror, slot));
    return false;
  }
  bdev_grown (leg->region.bdev);
  if (!spec_resolve (leg->spec, leg->region.bdev, &region, error) || !part_resize (&region, error))
    return false;
  pthread_mutex_lock (&legs->lock);
  leg->region.count = region.count;
  pthread_mutex_unlock (&legs->lock);
  sizes->sectors[slot] = region.count;
  if (region.count < sizes->smallest) {
    sizes->smallest = region.count;
    sizes->name = leg->spec->text;
    sizes->is_remote = leg->spec->is_uri;
  }
  return true;
}

static bool
find_sizes (struct legs *legs, struct dm_mirror *mirror, struct dm_log *log, struct sizes *sizes,
            char **error)
{
  struct dm_log_leg leg;
  unsigned int i;

  *sizes = (struct sizes){ .smallest = UINT64_MAX };
  for (i = 0; i < dm_log_num_legs (log); i++) {
    dm_log_get_leg (log, i, &leg);
    if (leg.state != DM_LOG_VACANT && !find_size (legs, mirror, i, sizes, error))
      return false;
  }
  return true;
}

/* Why the volume cannot have WANTED sectors, and the remedy; to be freed with g_free. */
static char *
explain_limit (struct dm_log *log, sector_t wanted)
{
  const char *smallest;
  const sector_t most = dm_log_growth_limit (log, &smallest);
  sector_t least, whole;

  dm_log_copy_sizes (log, &least, &whole);
  if (smallest != NULL)
    return g_strdup_printf ("log copy '%s' has room for a volume of %" PRIu64 " bytes; move it "
                            "to a place of %" PRIu64 " sectors, with 'dmioctl log move' or "
                            "another log=",
                            smallest, most * DM_IO_SECTOR_SIZE, whole);
  return g_strdup_printf (
    "its log has room for %" PRIu64 " bytes; to make a new one, wait until "
    "all regions are in sync, stop the server, " DM_LOG_SET_ASIDE " and start with "
    "init=sync, and with integrity= and name= as before; with the default "
    "chunk size each needs %" PRIu64 " sectors",
    most * DM_IO_SECTOR_SIZE, dm_log_least_sectors (wanted, dm_log_default_chunk (wanted)));
}

/* Called with change_lock.  The sizes of the regions are recorded also if the volume keeps its own,
 * as the next start compares them.
 */
static int
grow (struct legs *legs, struct dm_mirror *mirror, struct dm_log *log, char **error)
{
  sector_t unit = dm_mirror_block_size (mirror) / DM_IO_SECTOR_SIZE;
  sector_t before = dm_mirror_sectors (mirror), volume, most = dm_log_growth_limit (log, NULL);
  g_autofree char *limit = NULL;
  struct sizes sizes;
  int r;

  if (!find_sizes (legs, mirror, log, &sizes, error))
    return -1;
  volume = MIN (sizes.smallest, most);
  volume = MAX (volume - volume % unit, before);
  r = dm_mirror_grow (mirror, volume, sizes.sectors);
  if (sizes.smallest > most)
    limit = explain_limit (log, sizes.smallest);
  if (r < 0)
    *error =
      g_strdup_printf ("the volume cannot grow: the log cannot be written: %s", g_strerror (-r));
  else if (volume == before && limit != NULL)
    *error = g_strdup_printf ("the volume cannot grow: %s", limit);
  else if (limit != NULL)
    remark_shortfall ("the volume stays smaller than its regions: %s", limit);
  else if (volume == before)
    *error = g_strdup_printf (
      "the volume cannot grow: region '%s' has %" PRIu64 " bytes; make it and "
      "all others larger first%s",
      sizes.name, sizes.smallest * DM_IO_SECTOR_SIZE,
      sizes.is_remote ? ", and start the server again with grow=yes, as an NBD server tells its "
                        "new size only to new connections" :
                        "");
  return *error == NULL ? 0 : -1;
}

int
legs_grow (struct legs *legs, struct dm_mirror *mirror, struct dm_log *log, char **error)
{
  int r;

  begin (legs, mirror);
  r = grow (legs, mirror, log, error);
  end (legs, mirror);
  return r;
}
