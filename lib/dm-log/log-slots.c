/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The slots of legs: adding, removing and renaming legs.
 *
 * The slot of a leg that was removed gets no new leg before dm_log_free_slot or the next start, since requests that began
 * earlier may still use what the mirror has of the old one.  The description of a leg is never
 * overwritten: a new one goes into a block that no superblock names, and the commit that writes the
 * block before the superblock makes the change in one step.
 */

#include <config.h>

#include <errno.h>
#include <string.h>

#include <glib.h>

#include "dm-log/log-duplicates.h"
#include "dm-log/log-private.h"

/* Locked.  The numbers that legs have. */
static uint64_t
used_numbers (const struct dm_log *log)
{
  unsigned long legs = log_all_legs (log);
  uint64_t used = 0;

  for (; legs != 0; legs &= legs - 1)
    used |= UINT64_C (1) << log->legs[__builtin_ctzl (legs)].info.number;
  return used;
}

/* Locked, and no commit is under way.  Choose a block for a new description: neither a leg nor a
 * superblock of the copies in use names it, and it is not among those TAKEN.  -ENOSPC if there is none.
 */
static int
free_block (struct dm_log *log, uint64_t taken)
{
  uint64_t used = taken;
  unsigned int i;

  for (i = 0; i < log->num_legs; i++)
    if (log->legs[i].info.state != DM_LOG_VACANT)
      used |= UINT64_C (1) << log->legs[i].info.described;
  if (log_has_record (log))
    used |= UINT64_C (1) << log->legs[LOG_RECORD].info.described;
  log_keep_descriptions (log);
  used |= log->kept_descriptions;
  if (log_has_duplicates (log->features, log->num_legs))
    used |= UINT64_MAX << (LOG_LABEL_DUPLICATE - LOG_FIRST_DUPLICATE);
  return ~used != 0 ? __builtin_ctzll (~used) : -ENOSPC;
}

/* For a new description.  One that was written before a crash, and that no superblock names, may be left
 * in the same block of some copies: it has another revision.  Version 1 has 0.
 */
static uint32_t
new_revision (void)
{
  return log_random () % UINT32_MAX + 1;
}

/* Locked.  Somebody may still be reading the strings that dm_log_get_leg has returned. */
static void
keep_old_names (struct dm_log *log, const struct log_names *names)
{
  log->old_strings = g_slist_prepend (log->old_strings, names->name);
  log->old_strings = g_slist_prepend (log->old_strings, names->id);
  log->old_strings = g_slist_prepend (log->old_strings, names->identity);
  log->old_strings = g_slist_prepend (log->old_strings, names->options);
}

/* Locked.  With so many legs the block of the record is needed for their descriptions. */
static bool
is_crowded (const struct dm_log *log)
{
  return __builtin_popcountl (log_all_legs (log)) > DM_LOG_RECORD_LEGS;
}

/*----------------------------------------------------------------------
 * A new leg
 */

/* Locked.  A slot that nobody uses, with memory for its bitmap; or -ENOSPC or -ENOMEM. */
static int
free_slot (struct dm_log *log)
{
  if (log->reusable != 0)
    return __builtin_ctzl (log->reusable);
  if (log->num_legs == LOG_MAX_LEGS)
    return -ENOSPC;
  return log_map_init (log, &log->out_of_sync[log->num_legs]) ?
    (int) log->num_legs : -ENOMEM;
}

/* Locked. */
static bool
holds_skipped (const struct dm_log *log, unsigned int slot)
{
  return log->damage.num_skipped > log_room_for_skipped (slot + 1);
}

/* Locked, and no commit is under way. */
static int
take_slot (struct dm_log *log, const struct dm_log_leg *given, int replaces)
{
  int block = free_block (log, 0), slot = block < 0 ? block : free_slot (log);
  struct log_leg *leg;

  if (slot < 0)
    return slot;
  const bool has_room = log->starting || log_are_enough (log, log_room_for (log, block, slot + 1));
  if (!has_room || holds_skipped (log, slot)) {
    if (slot == (int) log->num_legs)
      log_map_fini (&log->out_of_sync[slot]);
    return has_room ? -EXFULL : -EDQUOT;
  }
  leg = &log->legs[slot];
  leg->is_renamed = false;
  keep_old_names (log, &leg->names);
  leg->names = log_copy_names (given);
  leg->info = (struct log_super_leg) {
    .state = DM_LOG_OUT_OF_SYNC, .sectors = given->sectors,
    .number = __builtin_ctzll (~used_numbers (log)), .described = block,
    .revision = new_revision (), .replaces = replaces, .is_new = true,
  };
  log->absent |= 1UL << slot;
  log->vacant &= ~(1UL << slot);
  log->reusable &= ~(1UL << slot);
  log->num_legs = MAX (log->num_legs, (unsigned int) slot + 1);
  if (is_crowded (log))
    log->legs[LOG_RECORD].info.revision = 0;
  return slot;
}

int
dm_log_may_add_leg (struct dm_log *log, const struct dm_log_leg *leg)
{
  const struct log_names names = { leg->name, leg->id, leg->identity, leg->options };
  bool has_slot;

  if (!log_names_fit (&names))
    return -ENAMETOOLONG;
  pthread_mutex_lock (&log->lock);
  has_slot = log->reusable != 0 || log->num_legs < LOG_MAX_LEGS;
  const bool is_taken = log->reusable == 0 && holds_skipped (log, log->num_legs);
  pthread_mutex_unlock (&log->lock);
  return is_taken ? -EXFULL : has_slot ? 0 : -ENOSPC;
}

int
dm_log_add_leg (struct dm_log *log, const struct dm_log_leg *leg, int replaces)
{
  const struct log_names names = { leg->name, leg->id, leg->identity, leg->options };
  int slot;

  if (!log_names_fit (&names))
    return -ENAMETOOLONG;
  pthread_mutex_lock (&log->lock);
  log_wait_to_lead (log);
  slot = log->dead ? -EIO : take_slot (log, leg, replaces);
  log_end_to_lead (log);
  if (slot >= 0) {
    log_flag_block (log->sets,
                    log_leg_at (&log->g, log->legs[slot].info.described));
    log_set_all_out_of_sync (log, slot);
    log->legs_changed = true;
    log->super_wanted++;
    log_commit (log, false);    /* if that fails, a later commit records it */
  }
  pthread_mutex_unlock (&log->lock);
  return slot;
}

/*----------------------------------------------------------------------
 * A leg that is removed
 */

/* Locked.  The leg that replaces this one, or -1. */
static int
successor (const struct dm_log *log, unsigned int leg)
{
  unsigned long legs = log_all_legs (log);

  for (; legs != 0; legs &= legs - 1)
    if (log->legs[__builtin_ctzl (legs)].info.replaces == (int) leg)
      return __builtin_ctzl (legs);
  return -1;
}

/* Locked, and no commit is under way.  Commit the change of legs that has just been made.  False if
 * no copy can be written.
 */
static bool
commit_change (struct dm_log *log)
{
  log->super_wanted++;
  log_run_commit (log);
  return !log->dead;
}

/* Locked, and no commit is under way. */
static int
vacate (struct dm_log *log, unsigned int leg)
{
  const struct log_super_leg old = log->legs[leg].info;
  struct log_super_leg *next = NULL;
  int number = successor (log, leg);

  if (number >= 0) {
    next = &log->legs[number].info;
    number = next->number;
    next->number = old.number;
    next->replaces = -1;
  }
  log->legs[leg].info = (struct log_super_leg) { .replaces = -1 };
  log->vacant |= 1UL << leg;
  log->legs_changed = true;
  if (commit_change (log))
    return 0;
  log->vacant &= ~(1UL << leg);
  log->legs[leg].info = old;
  if (next != NULL) {
    next->number = number;
    next->replaces = leg;
  }
  return -EIO;
}

int
dm_log_remove_leg (struct dm_log *log, unsigned int leg)
{
  int r;

  pthread_mutex_lock (&log->lock);
  log_wait_to_lead (log);
  r = log->dead ? -EIO : vacate (log, leg);
  log_end_to_lead (log);
  pthread_mutex_unlock (&log->lock);
  return r;
}

/* It becomes like a slot that never had a leg: all of its bitmap is written when it gets one. */
void
dm_log_free_slot (struct dm_log *log, unsigned int slot)
{
  struct log_map *map = &log->out_of_sync[slot];
  size_t size;

  pthread_mutex_lock (&log->lock);
  log_wait_to_lead (log);
  size = log->g.map_words * sizeof map->wanted[0];
  memset (map->wanted, 0, size);
  memset (map->disk, 0, size);
  memset (map->staged, 0, size);
  memset (map->doubtful, 0, size);
  log->legs[slot].until = log->legs[slot].stamp = 0;
  log->reusable |= 1UL << slot;
  log_end_to_lead (log);
  pthread_mutex_unlock (&log->lock);
}

/*----------------------------------------------------------------------
 * A leg whose data is at another place
 */

/* Locked.  What is out of sync on the old leg is so on the new one, and nothing else. */
static void
copy_map (struct dm_log *log, unsigned int new, unsigned int old)
{
  unsigned int i;

  for (i = 0; i < log->g.map_words; i++)
    log_clear_word (log, &log->out_of_sync[new], i, ~log->out_of_sync[old].wanted[i]);
}

/* The bits are cleared on the copies after the superblock has been written: in between, and if that
 * fails, all chunks are out of sync on the new leg.
 */
int
dm_log_take_over (struct dm_log *log, unsigned int new, unsigned int old)
{
  struct log_super_leg *info = &log->legs[new].info, was;
  int r = -EIO;

  pthread_mutex_lock (&log->lock);
  log_wait_to_lead (log);
  was = *info;
  if (!log->dead) {
    info->stamp = log->legs[old].info.stamp;
    info->until = log->legs[old].info.until;
    info->is_new = log->legs[old].info.is_new;
    copy_map (log, new, old);
    r = vacate (log, old);
  }
  if (r < 0) {
    *info = was;
    log_set_all_out_of_sync (log, new);
  }
  log_end_to_lead (log);
  pthread_mutex_unlock (&log->lock);
  return r;
}

/*----------------------------------------------------------------------
 * Other names
 */

/* The strings of GIVEN, or else of OLD, copied. */
static struct log_names
merge_names (const struct dm_log_leg *given, const struct log_names *old)
{
  const char *identity = given->identity != NULL ? given->identity : old->identity;

  return (struct log_names) {
    .name = g_strdup (given->name != NULL ? given->name : old->name),
    .id = g_strdup (given->id != NULL ? given->id : old->id),
    .identity = g_strcmp0 (identity, "") != 0 ? g_strdup (identity) : NULL,
    .options = g_strdup (given->options != NULL ? given->options : old->options),
  };
}

/* Locked, and no commit is under way.  A free block for which all copies in use have room. */
static int
reserve_block (struct dm_log *log, uint64_t taken)
{
  const int block = free_block (log, taken);

  return block < 0 || log->starting || log_room_for (log, block, 0) == log->current ? block : -EDQUOT;
}

/* Locked.  The next commit records NAMES for L in that BLOCK. */
static void
describe (struct dm_log *log, struct log_leg *l, const struct log_names *names, int block)
{
  l->names = *names;
  l->info.described = block;
  l->info.revision = new_revision ();
  log_flag_block (log->sets, log_leg_at (&log->g, block));
  log->super_wanted++;
}

/* Locked, and nobody else uses the strings.  Takes NAMES if it returns 0. */
static int
take_names (struct dm_log *log, unsigned int leg, const struct log_names *names, bool has_moved)
{
  struct log_leg *l = &log->legs[leg];
  struct log_names old = l->names;
  unsigned int described = l->info.described, revision = l->info.revision;
  const bool was_renamed = l->is_renamed;
  int block = reserve_block (log, 0);

  if (block < 0)
    return block;
  if (log->starting && log->super.version != 0 && !l->is_renamed)
    l->recorded = old;
  l->is_renamed = log->starting && log->super.version != 0;
  describe (log, l, names, block);
  for (unsigned int i = 0; has_moved && i < log->num_copies; i++)
    if (g_strcmp0 (log->copies[i].leg, old.id) == 0)
      log_replace_string (log, &log->copies[i].leg, names->id);
  l->former = &old;
  const bool is_taken = log->starting || (!log->dead && commit_change (log)) || has_moved;
  l->former = NULL;
  if (is_taken) {
    keep_old_names (log, &old);
    return 0;
  }
  l->is_renamed = was_renamed;
  l->names = old;
  l->info.described = described;
  l->info.revision = revision;
  return -EIO;
}

/* No commit and no thread that examines copies may use the strings meanwhile. */
static int
rename_leg (struct dm_log *log, unsigned int leg, const struct dm_log_leg *given, bool has_moved)
{
  struct log_names names;
  int r = -ENAMETOOLONG;

  pthread_mutex_lock (&log->lock);
  log_begin_to_look (log);
  log_wait_to_lead (log);
  names = merge_names (given, &log->legs[leg].names);
  if (log_names_fit (&names))
    r = log->dead && !has_moved ? -EIO : take_names (log, leg, &names, has_moved);
  if (r < 0)
    log_names_clear (&names);
  log_end_to_lead (log);
  log_end_to_look (log);
  pthread_mutex_unlock (&log->lock);
  return r;
}

int
dm_log_rename (struct dm_log *log, unsigned int leg, const struct dm_log_leg *given)
{
  return rename_leg (log, leg, given, false);
}

int
dm_log_move_leg (struct dm_log *log, unsigned int leg, const char *id)
{
  return rename_leg (log, leg, &(struct dm_log_leg){ .id = (char *)id }, true);
}

/* As take_names, for two LEGS that have moved. */
static int
take_both_names (struct dm_log *log, const unsigned int legs[2], const struct log_names names[2])
{
  struct log_leg *a = &log->legs[legs[0]], *b = &log->legs[legs[1]];
  const int first = reserve_block (log, 0);
  const int second = first < 0 ? first : reserve_block (log, UINT64_C (1) << first);

  if (second < 0)
    return second;
  for (struct log_copy *c = log->copies; c < log->copies + log->num_copies; c++)
    if (g_strcmp0 (c->leg, a->names.id) == 0)
      log_replace_string (log, &c->leg, names[0].id);
    else if (g_strcmp0 (c->leg, b->names.id) == 0)
      log_replace_string (log, &c->leg, names[1].id);
  keep_old_names (log, &a->names);
  keep_old_names (log, &b->names);
  describe (log, a, &names[0], first);
  describe (log, b, &names[1], second);
  if (!log->dead)
    commit_change (log);        /* if that fails, a later commit records it */
  return 0;
}

int
dm_log_move_two_legs (struct dm_log *log, const unsigned int legs[2], const char *const ids[2])
{
  struct log_names names[2];
  int r = -ENAMETOOLONG;

  pthread_mutex_lock (&log->lock);
  log_begin_to_look (log);
  log_wait_to_lead (log);
  for (unsigned int i = 0; i < 2; i++)
    names[i] = merge_names (&(struct dm_log_leg){ .id = (char *)ids[i] }, &log->legs[legs[i]].names);
  if (log_names_fit (&names[0]) && log_names_fit (&names[1]))
    r = take_both_names (log, legs, names);
  for (unsigned int i = 0; i < 2 && r < 0; i++)
    log_names_clear (&names[i]);
  log_end_to_lead (log);
  log_end_to_look (log);
  pthread_mutex_unlock (&log->lock);
  return r;
}

int
dm_log_set_record (struct dm_log *log, const char *text)
{
  bool crowded;

  pthread_mutex_lock (&log->lock);
  crowded = is_crowded (log);
  pthread_mutex_unlock (&log->lock);
  return crowded ? -ENOSPC : dm_log_rename (log, LOG_RECORD, &(struct dm_log_leg) { .id = (char *) text });
}

void
dm_log_bind_record (struct dm_log *log)
{
  pthread_mutex_lock (&log->lock);
  if (log->legs[LOG_RECORD].is_renamed) {
    log->first_record = log->legs[LOG_RECORD];
    log->kept_descriptions |= UINT64_C (1) << log->first_record.info.described;
  }
  pthread_mutex_unlock (&log->lock);
}
