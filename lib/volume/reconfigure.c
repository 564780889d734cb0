/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The commands that change a running volume. */

#include <config.h>

#include <errno.h>

#include "volume/claim.h"
#include "volume/copies.h"
#include "volume/remarks.h"
#include "volume/sum-files.h"
#include "volume/volume-private.h"
#include "volume/volume.h"

bool
volume_may_change (struct volume *v, bool needs_copy, char **error)
{
  unsigned int all;

  if (v->log == NULL)
    return refuse (
      error, "this mirror has no log (log=none), so what a leg misses could not be remembered");
  if (claim_is_lost (v->claim))
    return refuse (error, "another server has taken over the volume");
  return !needs_copy || dm_log_copies (v->log, &all) > 0 ||
         refuse (error,
                 "no copy of the log can be written now, so this could not be remembered: make one "
                 "reachable, and try again");
}

/* The copy of the log beside the region comes into use before one that the leg had elsewhere goes.
 */
static void
copies_follow_leg (struct volume *a, unsigned int slot)
{
  copies_add_beside (a->copies, a->log, dm_mirror_leg_id (a->mirror, slot));
  copies_give_up_lost (a->copies, a->log);
}

/* A copy of the log that the leg has left behind goes first: it may be gone with its disk, and the
 * mirror would not take the leg without it.
 */
static int
assembly_add (struct volume *a, const struct legs_addition *addition, char **error)
{
  int slot = legs_find_slot (a->mirror, addition->text);

  if (slot >= 0)
    copies_give_up_left (a->copies, a->log, dm_mirror_leg_id (a->mirror, slot));
  slot = legs_add (a->legs, a->mirror, a->log, addition, error);
  if (slot >= 0)
    copies_follow_leg (a, slot);
  return slot;
}

static int
assembly_grow (struct volume *a, char **error)
{
  return legs_grow (a->legs, a->mirror, a->log, error);
}

static bool
assembly_set_integrity (struct volume *a, bool on, char **error)
{
  int r;

  if (on && !copies_any_file (a->copies)) {
    *error = g_strdup (SUM_FILES_NEEDED "; make one with 'dmioctl log add FILE'");
    return false;
  }
  r = dm_mirror_set_integrity (a->mirror, on);
  if (r == -EIO)
    *error = g_strdup_printf (
      "checksums are %s, but no copy of the log can be written: that is forgotten if the "
      "server ends before one can",
      on ? "on" : "off");
  else if (r < 0)
    *error = g_strdup_printf ("checksums cannot be turned on: %s; try again", g_strerror (-r));
  return r == 0;
}

static int
assembly_move (struct volume *a, unsigned int slot, const char *text, char **error)
{
  int new = legs_move (a->legs, a->mirror, a->log, slot, text, error);

  if (new >= 0)
    copies_follow_leg (a, new);
  return new;
}

/* The copy of the log beside the leg goes first: if the server dies in between, the next one finds
 * a leg without a copy, and not a copy in use that nobody names.
 */
int
volume_remove_slot (struct volume *a, unsigned int slot, char **error)
{
  const char *id = dm_mirror_leg_id (a->mirror, slot);

  if (!dm_mirror_may_remove (a->mirror, slot, error) ||
      !copies_give_up (a->copies, a->log, id, error))
    return -1;
  if (legs_remove (a->legs, a->mirror, slot, error) == 0)
    return 0;
  copies_add_beside (a->copies, a->log, id);
  return -1;
}

/* The slot of the leg that TEXT names, or -1 with a message in *ERROR. */
int
volume_find_leg (struct volume *a, const char *text, char **error)
{
  int leg = legs_find_slot (a->mirror, text);

  if (leg < 0)
    *error =
      g_strdup_printf ("there is no leg '%s'; 'dmioctl status' shows the legs: give a number, a "
                       "name, or a SPEC as it is there",
                       text);
  return leg;
}

static bool
fail (struct volume *a, struct volume_change *change, char **error)
{
  int leg = volume_find_leg (a, change->what, error);

  return leg >= 0 && legs_fail (a->mirror, leg, error) == 0;
}

static bool
add (struct volume *a, struct volume_change *change, char **error)
{
  const struct legs_addition addition = {
    .text = change->what,
    .add = change->dialogue.overwrite ? DM_MIRROR_ADD_OVERWRITE :
           change->full               ? DM_MIRROR_ADD_FULL :
                                        DM_MIRROR_ADD,
    .consent = &change->dialogue,
  };

  return assembly_add (a, &addition, error) >= 0;
}

static bool
move (struct volume *a, struct volume_change *change, char **error)
{
  int leg = volume_find_leg (a, change->what, error);

  return leg >= 0 && assembly_move (a, leg, change->to, error) >= 0;
}

static bool
remove_leg (struct volume *a, struct volume_change *change, char **error)
{
  g_autofree struct damage_list *damage = g_new (struct damage_list, 1);
  int leg = volume_find_leg (a, change->what, error);

  if (leg < 0 || volume_remove_slot (a, leg, error) != 0)
    return false;
  dm_mirror_get_damage (a->mirror, damage);
  if (damage->n > 0)
    remark_done (
      "blocks are listed as damaged, and region '%s' may have the only right copy of some: keep it "
      "until a scrub has emptied the list",
      dm_mirror_leg_id (a->mirror, leg));
  return true;
}

/* The leg keeps its place, and the region that was to take it is removed. */
static bool
cancel_replacing (struct volume *a, unsigned int leg, char **error)
{
  int other = dm_mirror_find_replacement (a->mirror, leg);

  if (other >= 0)
    return volume_remove_slot (a, other, error) == 0;
  *error = g_strdup_printf ("region '%s' is not being replaced", dm_mirror_leg_id (a->mirror, leg));
  return false;
}

static bool
replace (struct volume *a, struct volume_change *change, char **error)
{
  int leg = volume_find_leg (a, change->what, error);
  g_autofree char *number =
    leg >= 0 ? g_strdup_printf ("%u", dm_mirror_leg_number (a->mirror, leg)) : NULL;
  const struct legs_addition addition = {
    .text = change->to,
    .add = change->dialogue.overwrite ? DM_MIRROR_ADD_OVERWRITE :
           change->full               ? DM_MIRROR_ADD_FULL :
                                        DM_MIRROR_ADD,
    .replaces = number,
    .consent = &change->dialogue,
  };

  if (leg < 0)
    return false;
  return change->to != NULL ? assembly_add (a, &addition, error) >= 0 :
                              cancel_replacing (a, leg, error);
}

static bool
rename_leg (struct volume *a, struct volume_change *change, char **error)
{
  int leg = volume_find_leg (a, change->what, error);

  return leg >= 0 && spec_is_name (change->to, error) &&
         dm_mirror_rename (a->mirror, leg, change->to, error) == 0;
}

static bool
grow (struct volume *a, struct volume_change *change, char **error)
{
  return assembly_grow (a, error) == 0;
}

static bool
log_add (struct volume *a, struct volume_change *change, char **error)
{
  return copies_add (a->copies, a->log, change->what, &change->dialogue, error);
}

static bool
log_remove (struct volume *a, struct volume_change *change, char **error)
{
  return copies_remove (a->copies, a->log, change->what, error);
}

static bool
log_move (struct volume *a, struct volume_change *change, char **error)
{
  return copies_move (a->copies, a->log, change->what, change->to, &change->dialogue, error);
}

static bool
integrity_on (struct volume *a, struct volume_change *change, char **error)
{
  return assembly_set_integrity (a, true, error);
}

static bool
integrity_off (struct volume *a, struct volume_change *change, char **error)
{
  return assembly_set_integrity (a, false, error);
}

static bool
run (struct volume *v, volume_command *command, struct volume_change *c, char **error)
{
  bool ok;

  remarks_collect (c->dialogue.remarks);
  ok = volume_may_change (v, command != log_add, error) && command (v, c, error);
  remarks_collect (NULL);
  dm_mirror_rouse (v->mirror);
  return ok;
}

bool
volume_leg_fail (struct volume *v, struct volume_change *c, char **error)
{
  return run (v, fail, c, error);
}

bool
volume_leg_add (struct volume *v, struct volume_change *c, char **error)
{
  return run (v, add, c, error);
}

bool
volume_leg_remove (struct volume *v, struct volume_change *c, char **error)
{
  return run (v, remove_leg, c, error);
}

bool
volume_leg_replace (struct volume *v, struct volume_change *c, char **error)
{
  return run (v, replace, c, error);
}

bool
volume_leg_move (struct volume *v, struct volume_change *c, char **error)
{
  return run (v, move, c, error);
}

bool
volume_leg_rename (struct volume *v, struct volume_change *c, char **error)
{
  return run (v, rename_leg, c, error);
}

bool
volume_grow (struct volume *v, struct volume_change *c, char **error)
{
  return run (v, grow, c, error);
}

bool
volume_log_add (struct volume *v, struct volume_change *c, char **error)
{
  return run (v, log_add, c, error);
}

bool
volume_log_remove (struct volume *v, struct volume_change *c, char **error)
{
  return run (v, log_remove, c, error);
}

bool
volume_log_move (struct volume *v, struct volume_change *c, char **error)
{
  return run (v, log_move, c, error);
}

bool
volume_integrity_on (struct volume *v, struct volume_change *c, char **error)
{
  return run (v, integrity_on, c, error);
}

bool
volume_integrity_off (struct volume *v, struct volume_change *c, char **error)
{
  return run (v, integrity_off, c, error);
}

static bool
can_resync (const struct volume *v, char **error)
{
  return v->log != NULL ||
         refuse (error,
                 "this mirror has no log (log=none), so it never copies from one leg to another");
}

bool
volume_resync_rate (struct volume *v, uint64_t rate, char **error)
{
  if (!can_resync (v, error))
    return false;
  dm_mirror_set_rate (v->mirror, rate);
  return true;
}

bool
volume_resync_pause (struct volume *v, bool paused, char **error)
{
  if (!can_resync (v, error))
    return false;
  dm_mirror_set_paused (v->mirror, paused);
  return true;
}
