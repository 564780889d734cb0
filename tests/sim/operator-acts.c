/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* What an operator does to the files of a mirror, for good reasons or by mistake. */

#include <config.h>

#include <glib.h>

#include "operator.h"

/* After so long without a request the lease has ended; and an edit is noticed, says dmio(7). */
#define QUIET (25 * SECOND)
#define NOTICED (11 * SECOND)

#define SPARE_TREE 't'

static unsigned int
pick_member (void)
{
  const unsigned int named = world.lines[world.n_lines - 1].slots;

  return pick_slot (chance (90) ? named : world.used_slots);
}

/* With log=, the sidecars of all legs are in one place. */
static struct place
home_of (unsigned int slot, unsigned int kinds)
{
  return here (world.log_elsewhere && !(kinds & BIT (SIM_LEG)) ? LOG_SLOT : slot);
}

static unsigned int
pick_kinds (void)
{
  static const unsigned char sets[] = {
    BIT (SIM_LEG), BIT (SIM_LEG),  BIT (SIM_LEG),  ALL_KINDS,
    ALL_KINDS,     BIT (SIM_COPY), BIT (SIM_SUMS), SIDECARS,
  };

  return sets[pick (0, sizeof sets - 1)];
}

/*----------------------------------------------------------------------
 * Backups
 */

void
act_back_up (void)
{
  static const enum copy_kind kinds[] = { RM_CP, RM_CP_A, RM_CP_A, SNAPSHOT, SNAPSHOT };
  const enum copy_kind how = kinds[pick (0, G_N_ELEMENTS (kinds) - 1)];

  if (world.n_backups == MAX_BACKUPS)
    return;
  const tree_name tree = (tree_name)('0' + world.n_backups++);

  FOR_EACH_SLOT (slot, world.used_slots | BIT (LOG_SLOT))
    files_copy (here (slot), (struct place){ tree, slot }, ALL_KINDS, how);
}

static struct place
pick_backup (unsigned int slot)
{
  if (world.n_backups == 0)
    act_back_up ();
  return (struct place){ (tree_name)('0' + pick (0, world.n_backups - 1)), slot };
}

/* A snapshot has all files of a disk. */
static void
restore_some (void)
{
  const unsigned int kinds = pick_kinds ();
  const struct place to = home_of (pick_member (), kinds);
  const bool whole = kinds == ALL_KINDS && world.own_disks;

  files_copy (pick_backup (to.slot), to, kinds, pick (CP, whole ? SNAPSHOT : RM_CP_A));
  sim_count (kinds == ALL_KINDS     ? OP_RESTORE_SLOT :
             kinds == BIT (SIM_LEG) ? OP_RESTORE_LEG :
                                      OP_RESTORE_SIDECARS);
}

/* Mostly from a backup that was just made: the mirror is carried to other disks. */
static void
restore_all (void)
{
  const bool fresh = chance (60);
  const unsigned int kinds = fresh || chance (50) ? ALL_KINDS :
                             chance (50)          ? SIDECARS :
                                                    BIT (SIM_LEG);
  const enum copy_kind how = pick (CP, kinds == ALL_KINDS ? SNAPSHOT : RM_CP_A);

  if (fresh)
    act_back_up ();
  const tree_name tree = fresh ? (tree_name)('0' + world.n_backups - 1) : pick_backup (0).tree;

  FOR_EACH_SLOT (slot, world.used_slots | BIT (LOG_SLOT))
    files_copy ((struct place){ tree, slot }, here (slot), kinds, how);
  sim_count (OP_RESTORE_ALL);
}

/*----------------------------------------------------------------------
 * One leg for another
 */

static bool
pick_two (struct place *a, struct place *b)
{
  *a = here (pick_member ());
  *b = here (pick_member ());
  if (a->slot == b->slot)
    b->slot = pick_member ();
  return a->slot != b->slot;
}

static void
copy_over (void)
{
  struct place a, b;

  if (!pick_two (&a, &b))
    return;
  files_copy (a, b, chance (60) ? BIT (SIM_LEG) : ALL_KINDS, pick (CP, RM_CP_A));
  sim_count (OP_COPY_OVER);
}

/* Between two disks, mv copies. */
static void
move (struct place from, struct place to, unsigned int kinds)
{
  if (kinds == ALL_KINDS || !world.own_disks) {
    files_rename (from, to, kinds);
    return;
  }
  files_copy (from, to, kinds, RM_CP_A);
  files_remove (from, kinds);
}

static void
swap (void)
{
  const struct place aside = { SPARE_TREE, 0 };
  const unsigned int kinds = chance (50) ? ALL_KINDS : chance (70) ? BIT (SIM_LEG) : SIDECARS;
  struct place a, b;

  if (!pick_two (&a, &b))
    return;
  move (a, aside, kinds);
  move (b, a, kinds);
  move (aside, b, kinds);
  sim_count (kinds != ALL_KINDS ? OP_SWAP_FILES : world.twins ? OP_SWAP_TWINS : OP_SWAP_SLOTS);
}

bool
act_bring_stranger (unsigned int slot)
{
  const struct place from = { STRANGE_TREE, 0 };

  if (file_at (from, SIM_LEG) == NULL)
    return false;
  files_rename (from, here (slot), chance (70) ? ALL_KINDS : BIT (SIM_LEG));
  sim_count (OP_STRANGER);
  return true;
}

/*----------------------------------------------------------------------
 * Other paths
 */

static void
rename_one (void)
{
  const unsigned int from = pick_member (), named = world.lines[world.n_lines - 1].slots;
  const int to = files_new_slot ();

  if (to < 0)
    return;
  move (here (from), here (to), chance (70) ? ALL_KINDS : BIT (SIM_LEG));
  if (named & BIT (from))
    lines_add ((named & ~BIT (from)) | BIT (to), false);
  sim_count (OP_RENAME);
}

/* Not under a server, whose paths are those of its tree. */
static void
move_all (void)
{
  const tree_name to = (tree_name)(world.tree + 1);

  if (world.volume != NULL || world.n_moves++ >= 2)
    return;
  FOR_EACH_SLOT (slot, ALL_SLOTS)
    files_rename (here (slot), (struct place){ to, slot }, ALL_KINDS);
  world.tree = to;
  lines_add (world.lines[world.n_lines - 1].slots, false);
  sim_count (OP_MOVE_ALL);
}

/*----------------------------------------------------------------------
 * The rest
 */

/* A file that is served is touched by act_overwrite_served. */
static void
touch (void)
{
  const unsigned int kinds = chance (70) ? BIT (SIM_LEG) : ALL_KINDS;

  FOR_EACH_SLOT (slot, chance (50) ? world.used_slots : BIT (pick_member ()))
    if (!is_served (file_at (here (slot), SIM_LEG)))
      files_touch (here (slot), kinds);
  sim_count (OP_TOUCH);
}

static void
blank (void)
{
  const unsigned int kinds = pick_kinds ();

  files_blank (home_of (pick_member (), kinds), kinds);
  sim_count (OP_BLANK);
}

static void delete (void)
{
  const unsigned int kinds = pick_kinds ();

  files_remove (home_of (pick_member (), kinds), kinds);
  sim_count (OP_DELETE);
}

static void
bring_stranger (void)
{
  if (!act_bring_stranger (pick_member ()))
    restore_some ();
}

void
act_on_files (void)
{
  static void (*const acts[]) (void) = {
    restore_some, restore_some, restore_some,   restore_all,    copy_over,
    swap,         swap,         rename_one,     move_all,       touch,
    blank,        delete,       bring_stranger, bring_stranger,
  };

  acts[pick (0, G_N_ELEMENTS (acts) - 1)]();
  sim_now += MSEC;
}

/*----------------------------------------------------------------------
 * In place, under a server
 */

/* Of the legs that are in sync, all but one. */
static unsigned int
dispensable_legs (void)
{
  unsigned int in_sync = 0;

  FOR_EACH_SLOT (slot, world.members) {
    const struct file *f = file_at (here (slot), SIM_LEG);

    in_sync |= f != NULL && f->latest ? BIT (slot) : 0;
  }
  return __builtin_popcount (in_sync) > 1 ? in_sync : 0;
}

/* What an edit does while the mirror itself may write the file, nobody has promised. */
void
act_overwrite_served (void)
{
  sim_sleep (QUIET);
  status_look ();
  if (!world.whole || dispensable_legs () == 0)
    return;
  const struct place place = here (pick_slot (dispensable_legs ()));

  world.may_overwrite = true;
  if (chance (70))
    files_copy (pick_backup (place.slot), place, BIT (SIM_LEG), pick (CP, CP_A));
  else
    (chance (50) ? files_blank : files_touch) (place, BIT (SIM_LEG));
  world.may_overwrite = false;
  sim_count (OP_OVERWRITE_SERVED);
  if (chance (30))
    return;
  sim_sleep (NOTICED);
  file_at (place, SIM_LEG)->disturbed = false;
  status_look ();
  client_read_all ();
}
