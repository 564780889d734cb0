/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The table of legs: those of the start, and those that are added, removed, moved or renamed.
 *
 * Requests and jobs that began earlier may still use the slot of a removed leg.  So a leg that has
 * moved gets another slot, and slots.c decides when the old slot is free.
 */

#include <config.h>

#include <errno.h>
#include <inttypes.h>

#include "base/failure-log.h"
#include "dm-mirror/members/members-private.h"

/* The arguments for "region %u (%s)". */
#define NAMED(l) (l)->number, (l)->member.name

/*----------------------------------------------------------------------
 * Slots.  Called with the lock, or at the start.
 */

static char *
keep (struct members *ms, const char *text)
{
  return text != NULL ? g_string_chunk_insert_const (ms->strings, text) : NULL;
}

static void
clear_leg (struct leg *l)
{
  g_clear_pointer (&l->label, g_free);
  g_clear_pointer (&l->reason, g_free);
  g_clear_pointer (&l->why_not_replaced, g_free);
  g_clear_pointer (&l->wrong_ranges, g_free);
}

static void
take_slot (struct members *ms, unsigned int slot, const struct dm_log_leg *known)
{
  struct leg *l = &ms->legs[slot];

  l->member.id = l->member.name = keep (ms, known->id);
  l->label = g_strdup (known->name);
  l->number = known->number;
  l->replaces = known->replaces;
  l->delay = RETRY_FIRST_DELAY;
  l->left = clock_date ();
}

static void
rank_last (struct members *ms, unsigned int leg)
{
  ms->legs[leg].given = true;
  ms->legs[leg].rank = ms->num_given++;
}

void
members_give (struct dm_mirror *m, unsigned int leg, const struct dm_mirror_leg *given)
{
  struct members *ms = m->members;
  struct member *member = &ms->legs[leg].member;

  member->name = keep (ms, given->name);
  member->region = given->region;
  ms->legs[leg].is_left_out = given->is_left_out;
  rank_last (ms, leg);
  if (given->write_mostly)
    STORE (ms->write_mostly, ms->write_mostly | 1UL << leg);
}

/* Until UNTIL, all chunks that are dirty, or out of sync on the leg, are in doubt there (S5). */
static void
begin_doubt (struct dm_mirror *m, unsigned int leg, uint64_t until)
{
  dm_log_doubt_all (m->log, leg);
  m->members->legs[leg].doubt_until = until;
  STORE (m->members->in_doubt, m->members->in_doubt | 1UL << leg);
}

/* Take a leg that the log has just recorded in SLOT. */
static void
take_new (struct dm_mirror *m, const struct dm_mirror_leg *leg, unsigned int slot,
          const char *reason)
{
  const uint64_t late_until = dm_log_late_until (m->log, leg->region.bdev->late);
  struct members *ms = m->members;
  struct dm_log_leg known;

  dm_log_get_leg (m->log, slot, &known);
  take_slot (ms, slot, &known);
  members_give (m, slot, leg);
  ms->legs[slot].is_new = true;
  STORE (ms->num_legs, MAX (ms->num_legs, slot + 1));
  STORE (ms->all, ms->all | 1UL << slot);
  members_set_state (m, slot, DM_MIRROR_OUT_OF_SYNC, reason);
  if (clock_now () < late_until)
    begin_doubt (m, slot, late_until);
}

/* The log has forgotten the leg. */
static void
forget (struct dm_mirror *m, unsigned int leg)
{
  struct members *ms = m->members;
  const int next = members_successor (ms, leg);

  STORE (ms->all, ms->all & ~(1UL << leg));
  members_set_state (m, leg, DM_MIRROR_REMOVED, NULL);
  ms->removed |= 1UL << leg;
  if (next >= 0) {
    ms->legs[next].replaces = -1;
    STORE (ms->legs[next].number, ms->legs[leg].number);
  }
}

/* The leg with this number, label, name or id, or -1. */
static int
find (const struct members *ms, const char *text)
{
  guint64 number = 0;
  const bool is_number = g_ascii_string_to_unsigned (text, 10, 0, DM_IO_MAX_REGIONS, &number, NULL);

  FOR_EACH_LEG (i, ms->all) {
    const struct leg *l = &ms->legs[i];

    if (is_number ? l->number == number :
                    g_strcmp0 (l->label, text) == 0 || g_strcmp0 (l->member.name, text) == 0 ||
                      g_strcmp0 (l->member.id, text) == 0)
      return i;
  }
  return -1;
}

int
dm_mirror_find_leg (struct dm_mirror *m, const char *text)
{
  const int leg = find (members_lock_now (m), text);

  members_unlock (m);
  return leg;
}

int
dm_mirror_find_replacement (struct dm_mirror *m, unsigned int leg)
{
  const int next = members_successor (members_lock_now (m), leg);

  members_unlock (m);
  return next;
}

/*----------------------------------------------------------------------
 * The start and the end
 */

void
members_init (struct dm_mirror *m, unsigned int num_legs, const struct dm_mirror_leg *legs)
{
  struct members *ms = m->members = g_new0 (struct members, 1);

  pthread_mutex_init (&ms->admission, NULL);
  pthread_mutex_init (&ms->lock, NULL);
  clock_cond_init (&ms->changed);
  ms->strings = g_string_chunk_new (256);
  ms->failures = failure_log_new ();
  ms->lines = ratelimit_new_for_states ();
  ms->started = clock_now ();
  ms->num_legs = m->log != NULL ? dm_log_num_legs (m->log) : num_legs;
  for (unsigned int i = 0; i < DM_IO_MAX_REGIONS; i++)
    ms->legs[i].state = DM_MIRROR_REMOVED;
  for (unsigned int i = 0; i < ms->num_legs; i++) {
    struct dm_log_leg known = { .number = i, .replaces = -1, .state = DM_LOG_IN_SYNC };

    if (m->log != NULL)
      dm_log_get_leg (m->log, i, &known);
    if (known.state == DM_LOG_VACANT)
      continue;
    take_slot (ms, i, &known);
    ms->all |= 1UL << i;
    ms->legs[i].by_user = known.state == DM_LOG_FAILED;
    ms->legs[i].member.was_written = known.until != 0;
    if (m->log == NULL) {
      members_give (m, i, &legs[i]);
      members_set_state (m, i, DM_MIRROR_IN_SYNC, NULL);
    }
  }
}

void
members_start_leg (struct dm_mirror *m, unsigned int leg, enum dm_mirror_state state,
                   const char *reason, bool is_new)
{
  struct dm_log_leg known;

  dm_log_get_leg (m->log, leg, &known);
  const bool condemned = known.condemned && state == DM_MIRROR_FAILED;
  m->members->legs[leg].by_user |= known.foreign;
  members_set_state (m, leg, state, condemned ? REASON_CONDEMNED : reason);
  m->members->legs[leg].stuck = condemned || known.foreign;
  m->members->legs[leg].is_new = is_new;
}

void
members_set_caches (struct dm_mirror *m, unsigned long stale_cache, unsigned long kept,
                    unsigned long lost)
{
  m->members->stale_cache = stale_cache;
  m->members->kept_cache = kept;
  m->members->lost_cache = lost;
}

void
members_start (struct dm_mirror *m, unsigned long in_doubt, uint64_t late, bool is_settled)
{
  struct members *ms = m->members;

  FOR_EACH_LEG (i, in_doubt)
    begin_doubt (m, i, ms->started + late);
  ms->may_differ = dm_log_next_unreconciled (m->log, 0, mirror_chunks (m)) < mirror_chunks (m);
  ms->differ_since_start = ms->may_differ && !is_settled;
  FOR_EACH_LEG (i, ms->all & ~ms->in_sync) {
    const struct leg *l = &ms->legs[i];

    members_report (m, i,
                    l->state == DM_MIRROR_OUT_OF_SYNC ? NOTICE_LEG_OUT_OF_SYNC : NOTICE_LEG_FAILED,
                    "is %s (%s)", dm_mirror_state_name (l->state), l->reason);
  }
}

void
members_fini (struct dm_mirror *m)
{
  struct members *ms = m->members;

  ratelimit_tick (ms->lines, clock_now () + RATELIMIT_INTERVAL); /* logs the suppressed messages */
  ratelimit_free (ms->lines);
  ratelimit_free (ms->failures);
  for (struct leg *l = ms->legs; l < ms->legs + ms->num_legs; l++)
    clear_leg (l);
  g_string_chunk_free (ms->strings);
  pthread_cond_destroy (&ms->changed);
  pthread_mutex_destroy (&ms->lock);
  pthread_mutex_destroy (&ms->admission);
  g_free (ms);
}

/*----------------------------------------------------------------------
 * Adding
 */

/* R is what dm_log_may_add_leg or dm_log_add_leg has returned. */
static bool
check_recorded (const struct dm_mirror_leg *leg, int r, char **error)
{
  return r >= 0 ||
         REFUSE (error, "region '%s' cannot be recorded in the log: %s", leg->name,
                 r == -EDQUOT ? "its file system is full; free some space there" :
                 r == -EXFULL ? "the list of lost blocks has filled it; write some of them again, "
                                "which 'dmioctl status -v' names, or remove a leg" :
                 r != -ENOSPC ? g_strerror (-r) :
                                "there can be at most 64 legs, and one that was removed "
                                "counts until all requests to it have ended");
}

static struct dm_log_leg
for_log (const struct dm_mirror_leg *leg, const char *label)
{
  return (struct dm_log_leg){ .id = (char *)members_id_of (leg),
                              .name = (char *)label,
                              .identity = (char *)leg->identity,
                              .options = (char *)leg->options,
                              .sectors = leg->region.count };
}

/* Called with the lock.  LEG is to take the place of MOVED, unless that is -1. */
static bool
may_record (const struct dm_mirror *m, const struct dm_mirror_leg *leg, int moved, char **error)
{
  const struct members *ms = m->members;
  const int same = leg->label != NULL ? find (ms, leg->label) : -1;
  const struct dm_log_leg names =
    for_log (leg, leg->label == NULL && moved >= 0 ? ms->legs[moved].label : leg->label);

  if (same >= 0 && same != moved)
    return REFUSE (error, "region '%s': there is a leg '%s' already; give another name=", leg->name,
                   leg->label);
  return check_recorded (leg, dm_log_may_add_leg (m->log, &names), error);
}

/* Called with the lock.  If the user has named no leg to replace, sets *REPLACED to a missing leg
 * that was left out at the start, for example because its disk is dead.
 */
static bool
may_add (const struct dm_mirror *m, const struct dm_mirror_leg *leg, int *replaced, char **error)
{
  const struct members *ms = m->members;

  if (!may_record (m, leg, -1, error))
    return false;
  if (*replaced >= 0 && !(ms->all & 1UL << *replaced))
    return REFUSE (error, "there is no leg '%s' to be replaced", leg->replaces);
  if (*replaced >= 0 && members_successor (ms, *replaced) >= 0)
    return REFUSE (error,
                   "region %u (%s) is being replaced already; 'dmioctl replace --cancel' ends that",
                   NAMED (&ms->legs[*replaced]));
  if (*replaced >= 0 && ms->legs[*replaced].replaces >= 0)
    return REFUSE (error,
                   "region %u (%s) takes the place of another itself: wait until that is done, or "
                   "end it with 'dmioctl replace --cancel'",
                   NAMED (&ms->legs[*replaced]));
  FOR_EACH_LEG (i, ms->all)
    if (*replaced < 0 && ms->legs[i].state == DM_MIRROR_MISSING &&
        (!ms->legs[i].given || ms->legs[i].is_left_out) && members_successor (ms, i) < 0)
      *replaced = i;
  return true;
}

/* Called with both locks; releases the inner one meanwhile.  Returns the slot or -1. */
static int
record_new_leg (struct dm_mirror *m, const struct dm_mirror_leg *leg, const char *label,
                int replaced, char **error)
{
  const struct dm_log_leg names = for_log (leg, label);

  members_unlock (m);
  const int slot = dm_log_add_leg (m->log, &names, replaced);
  members_lock (m);
  return check_recorded (leg, slot, error) ? slot : -1;
}

bool
members_may_add (struct dm_mirror *m, const struct dm_mirror_leg *leg, int replaced, char **error)
{
  members_lock (m);
  const bool ok = may_add (m, leg, &replaced, error);
  members_unlock (m);
  return ok;
}

int
members_add (struct dm_mirror *m, const struct dm_mirror_leg *leg, int replaced, char **error)
{
  const struct members *ms = members_admit (m);
  const int slot =
    may_add (m, leg, &replaced, error) ? record_new_leg (m, leg, leg->label, replaced, error) : -1;

  if (slot >= 0)
    take_new (m, leg, slot, "it is new");
  members_unlock (m);
  if (slot >= 0 && replaced >= 0)
    g_message ("region %u (%s) takes the place of region %u (%s) when it is in sync",
               NAMED (&ms->legs[slot]), NAMED (&ms->legs[replaced]));
  pthread_mutex_unlock (&m->members->admission);
  return slot;
}

/* Called with the admission lock, when the user decides a split brain for this mirror.  Copies of
 * the log that belong to the leg have seen changes that this mirror has not, and are erased.  Other
 * legs that are not written may have those changes, too: all chunks are out of sync on them.
 */
static int
end_split_brain (struct dm_mirror *m, unsigned int leg, const struct block_device *bdev)
{
  g_autofree char *copy = NULL, *same = NULL;
  int r = dm_log_split_brain (m->log, leg, bdev, false, &copy);

  if (r < 0 || copy == NULL)
    return r;
  FOR_EACH_LEG (i, members_all (m) & ~members_snapshot (m).written)
    dm_log_set_all_out_of_sync (m->log, i);
  r = dm_log_commit (m->log);
  if (r == 0)
    r = dm_log_split_brain (m->log, leg, bdev, true, &same);
  if (r == 0)
    g_message ("region %u (%s): log copy %s is given up, as the user wishes",
               NAMED (&m->members->legs[leg]), copy);
  return r;
}

/* Called with both locks: record what the return of the leg changes. */
static bool
record_return (struct dm_mirror *m, unsigned int leg, const struct readmission *how, char **error)
{
  const struct leg *l = &m->members->legs[leg];
  const char *name = l->member.name;
  const struct block_device *bdev =
    l->member.region.bdev != NULL ? l->member.region.bdev : how->region.bdev;

  if (how->only_missing && l->state != DM_MIRROR_MISSING)
    return false;
  if (l->state == DM_MIRROR_REMOVED)
    return REFUSE (error, "region '%s' has just been removed; try again", name);
  const bool is_away = l->state == DM_MIRROR_FAILED || l->state == DM_MIRROR_MISSING;

  if (how->replaces || !is_away)
    return REFUSE (error, "region '%s' is a leg already, and %s", name,
                   dm_mirror_state_name (l->state));
  if (l->failing > 0)
    return REFUSE (error, "region '%s' is just being failed; try again", name);
  if (bdev == NULL)
    return REFUSE (error, "region '%s' is missing: it has to be opened", name);
  if (how->add >= DM_MIRROR_ADD_FULL)
    dm_log_set_all_out_of_sync (m->log, leg);
  if (l->by_user)
    dm_log_set_failed (m->log, leg, false);
  members_unlock (m);
  int r = dm_log_commit (m->log);
  if (r == 0 && how->add == DM_MIRROR_ADD_OVERWRITE)
    r = end_split_brain (m, leg, bdev);
  members_lock (m);
  if (how->only_missing) /* the log reports its own failure, which is no fault of the leg */
    return r == 0;
  if (r == -EAGAIN)
    return REFUSE (error,
                   "region '%s': a copy of the log that may have been used with it cannot be read "
                   "now; try again",
                   name);
  return r == 0 ||
         REFUSE (error, "region '%s': the log cannot be written: %s", name, g_strerror (-r));
}

static void
take_back (struct dm_mirror *m, unsigned int leg, const struct readmission *how)
{
  struct members *ms = m->members;
  struct leg *l = &ms->legs[leg];

  if (l->member.region.bdev == NULL) {
    const uint64_t late_until = ms->started + how->region.bdev->late;

    l->member.region.sector = how->region.sector;
    l->member.region.count = how->region.count;
    STORE (l->member.region.bdev, how->region.bdev); /* last: jobs read it without the lock */
    STORE (l->left, how->date);
    if (l->member.was_written && clock_now () < late_until)
      begin_doubt (m, leg, late_until);
  }
  if (!l->given)
    rank_last (ms, leg);
  l->by_user = l->stuck = false;
  l->retry_at = JOB_NOW;
  l->delay = RETRY_FIRST_DELAY;
  if (l->state == DM_MIRROR_MISSING)
    members_set_state (m, leg, DM_MIRROR_OUT_OF_SYNC, "it was missing");
  jobs_wake (m, JOB_RETRY);
}

/* If the user fails the leg during the commit, the leg stays failed. */
bool
members_readmit (struct dm_mirror *m, unsigned int leg, const struct readmission *how, char **error)
{
  const struct leg *l = &members_admit (m)->legs[leg];
  const unsigned int fails = l->fails;
  const bool ok = record_return (m, leg, how, error);

  if (ok && l->fails == fails)
    take_back (m, leg, how);
  members_end_admit (m);
  return ok;
}

/*----------------------------------------------------------------------
 * Removing and moving
 */

static bool
may_remove (const struct dm_mirror *m, unsigned int leg, char **error)
{
  const struct leg *legs = m->members->legs, *l = &legs[leg];
  const int next = members_successor (m->members, leg);

  if (l->state == DM_MIRROR_REMOVED)
    return REFUSE (error, "region %u (%s) was removed already", NAMED (l));
  if (members_is_last (m, leg))
    return REFUSE (error,
                   "region %u (%s) is the last in sync: it holds what no other does; add another "
                   "first, and wait until that is in sync",
                   NAMED (l));
  if (next >= 0 && legs[next].state != DM_MIRROR_IN_SYNC)
    return REFUSE (error,
                   "region %u (%s) is being replaced by region %u (%s): wait until that is in "
                   "sync, or end it with 'dmioctl replace --cancel'",
                   NAMED (l), NAMED (&legs[next]));
  return true;
}

bool
dm_mirror_may_remove (struct dm_mirror *m, unsigned int leg, char **error)
{
  *error = NULL;
  members_lock_now (m);
  const bool ok = may_remove (m, leg, error);
  members_unlock (m);
  return ok;
}

/* The leg first leaves the sets, like one that has failed, and then the log.  So if the server dies
 * in between, the next start finds a leg that is out of sync.
 */
static bool
remove_leg (struct dm_mirror *m, unsigned int leg, char **error)
{
  members_set_failed (m, members_written (m) & 1UL << leg, "it is being removed");
  members_unlock (m);
  int r = dm_log_await_drops (m->log);
  if (r == 0)
    r = dm_log_remove_leg (m->log, leg);
  members_lock (m);
  if (r < 0)
    return REFUSE (error, "region '%s' cannot be removed: the log cannot be written: %s",
                   members_leg (m, leg)->name, g_strerror (-r));
  forget (m, leg);
  return true;
}

bool
members_remove (struct dm_mirror *m, unsigned int leg, char **error)
{
  members_admit (m);
  const bool ok = may_remove (m, leg, error) && remove_leg (m, leg, error);
  members_end_admit (m);
  if (ok)
    members_report (m, leg, NOTICE_LEG_REMOVED, "is removed");
  return ok;
}

unsigned long
members_removed (struct dm_mirror *m)
{
  const struct members *ms = members_lock (m);
  const unsigned long slots = ms->removed & ~ms->in_doubt;

  members_unlock (m);
  return slots;
}

void
members_free_slot (struct dm_mirror *m, unsigned int slot)
{
  struct members *ms = members_admit (m);
  unsigned long *const sets[] = { &ms->removed,      &ms->write_mostly, &ms->stale_cache,
                                  &ms->failed_flush, &ms->kept_cache,   &ms->lost_cache,
                                  &ms->unverified,   &ms->absent_peers, &ms->refused_flush };
  struct leg *l = &ms->legs[slot];

  for (size_t i = 0; i < G_N_ELEMENTS (sets); i++)
    STORE (*sets[i], *sets[i] & ~(1UL << slot));
  clear_leg (l);
  *l = (struct leg){ .member = { .name = l->member.name, .id = l->member.id },
                     .number = l->number,
                     .state = DM_MIRROR_REMOVED,
                     .changed_at = l->changed_at };
  members_unlock (m);
  dm_log_free_slot (m->log, slot);
  pthread_mutex_unlock (&ms->admission);
}

unsigned long
members_replaced (struct dm_mirror *m)
{
  const struct members *ms = members_lock (m);
  unsigned long replaced = 0;

  FOR_EACH_LEG (i, ms->in_sync)
    if (ms->legs[i].replaces >= 0)
      replaced |= 1UL << ms->legs[i].replaces;
  members_unlock (m);
  return replaced;
}

void
dm_mirror_note_left (struct dm_mirror *m, unsigned int leg, const char *why, bool is_stuck)
{
  struct leg *l = &members_lock (m)->legs[leg];

  if ((l->state == DM_MIRROR_FAILED || l->state == DM_MIRROR_MISSING) && !l->by_user) {
    g_free (l->reason);
    l->reason = g_strdup (why);
    l->stuck |= is_stuck && l->state == DM_MIRROR_MISSING;
  }
  members_unlock (m);
}

void
dm_mirror_note_open (struct dm_mirror *m, unsigned int leg, const char *why)
{
  members_lock_now (m)->legs[leg].why_open = why;
  members_unlock (m);
}

void
dm_mirror_note_not_replaced (struct dm_mirror *m, unsigned int leg, const char *why)
{
  struct leg *l = &members_lock (m)->legs[leg];

  g_free (l->why_not_replaced);
  l->why_not_replaced = g_strdup (why);
  members_unlock (m);
}

/* Writes to the old location may land at the new one, if both lead to the same disk (S5). */
static bool
may_move (const struct dm_mirror *m, unsigned int leg, bool busy, const struct dm_mirror_leg *to,
          char **error)
{
  const struct leg *l = &m->members->legs[leg];

  if (l->state == DM_MIRROR_REMOVED)
    return REFUSE (error, "region %u (%s) was removed", NAMED (l));
  if (members_is_last (m, leg))
    return REFUSE (error,
                   "region %u (%s) is the last in sync: it holds what no other does; add another "
                   "first with 'dmioctl add', and wait until that is in sync",
                   NAMED (l));
  if (l->replaces >= 0 || members_successor (m->members, leg) >= 0)
    return REFUSE (error,
                   "region %u (%s) takes the place of another, or another takes its place: wait "
                   "until that is done, or end it with 'dmioctl replace --cancel'",
                   NAMED (l));
  if (busy || members_in_doubt (m) & 1UL << leg)
    return REFUSE (error,
                   "region %u (%s): writes may still reach its old place; try again when the "
                   "timeout= of the server is over",
                   NAMED (l));
  return may_record (m, to, leg, error);
}

bool
members_may_move (struct dm_mirror *m, unsigned int leg, bool busy, const struct dm_mirror_leg *to,
                  char **error)
{
  members_lock (m);
  const bool ok = may_move (m, leg, busy, to, error);
  members_unlock (m);
  return ok;
}

/* If only the second step cannot be recorded, this becomes an ordinary replace, which copies all.
 */
int
members_move (struct dm_mirror *m, unsigned int leg, const struct leg_move *how, char **error)
{
  const struct dm_mirror_leg *to = how->to;
  struct leg *legs = members_admit (m)->legs;
  g_autofree char *label = g_strdup (to->label != NULL ? to->label : legs[leg].label);
  const bool may = members_written (m) & 1UL << leg ?
                     REFUSE (error, "region %u (%s) is in use", NAMED (&legs[leg])) :
                     may_move (m, leg, how->busy, to, error);
  const int slot = may ? record_new_leg (m, to, label, leg, error) : -1;

  members_unlock (m);
  const bool taken_over = slot >= 0 && (how->verified ? dm_log_take_over (m->log, slot, leg) :
                                                        dm_log_remove_leg (m->log, leg)) == 0;
  members_lock (m);
  if (taken_over) {
    forget (m, leg);
    take_new (m, to, slot,
              how->verified ? "it has moved" : "it has moved, and is not compared yet");
    legs[slot].is_new = legs[leg].is_new;
    STORE (legs[slot].left, how->date);
  }
  else if (slot >= 0)
    take_new (m, to, slot, "it is new");
  members_end_admit (m);
  if (slot >= 0)
    members_report (m, slot, NOTICE_LEG_MOVED, "has moved there from %s%s", legs[leg].member.name,
                    how->verified ? "" : " (it may be an old copy: all of it is compared)");
  return slot;
}

/*----------------------------------------------------------------------
 * Other changes
 */

/* The admission lock keeps other threads from taking the name meanwhile. */
int
dm_mirror_rename (struct dm_mirror *m, unsigned int leg, const char *label, char **error)
{
  struct members *ms = members_admit (m);
  struct leg *l = &ms->legs[leg];
  const int same = find (ms, label);
  int r = -EEXIST;

  if (l->state == DM_MIRROR_REMOVED)
    *error = g_strdup_printf ("region '%s' has just been removed", l->member.name);
  else if (same >= 0 && same != (int)leg)
    *error =
      g_strdup_printf ("region %u (%s) has the name '%s' already", NAMED (&ms->legs[same]), label);
  else {
    members_unlock (m);
    r = dm_log_rename (m->log, leg, &(struct dm_log_leg){ .name = (char *)label });
    members_lock (m);
    if (r < 0)
      *error = g_strdup_printf ("region '%s' cannot get another name: %s", l->member.name,
                                r == -EIO    ? "the log cannot be written" :
                                r == -EDQUOT ? "the file system of a copy of the log is full" :
                                               g_strerror (-r));
  }
  if (r == 0) {
    g_free (l->label);
    l->label = g_strdup (label);
  }
  members_end_admit (m);
  return r < 0 ? -1 : 0;
}

/* With admission, so that no other leg returns meanwhile.  False if the last leg in sync is short.
 */
static bool
reject_short_legs (struct dm_mirror *m, sector_t volume)
{
  FOR_EACH_LEG (i, members_written (m))
    if (dm_bdev_sectors (members_bdev (m, i)) >= volume)
      continue;
    else if (members_reject (m, i, REJECT_FOR_NOW, "it was away when the volume grew"))
      members_report (m, i, NOTICE_LEG_FAILED, "is away, and is made larger when it returns");
    else if (members_written (m) & 1UL << i)
      return false;
  return true;
}

/* The log records the new chunks as unreconciled (R2).  A copy that is under way is made again,
 * since its last chunk may have been shorter then.
 */
int
members_grow (struct dm_mirror *m, sector_t volume, const sector_t *sectors)
{
  struct bdev_stamp stamps[DM_IO_MAX_REGIONS] = { 0 };
  struct members *ms = members_admit (m);
  const sector_t before = mirror_sectors (m);

  members_unlock (m);
  const bool may_grow = reject_short_legs (m, volume);

  FOR_EACH_LEG (i, members_written (m))
    bdev_glance (members_bdev (m, i), &stamps[i]);
  const int r = may_grow ? dm_log_grow (m->log, volume, sectors, stamps) : -ENOTCONN;
  members_lock (m);
  if (r == 0) {
    STORE (ms->may_differ, true);
    STORE (m->sectors, volume);
    /* A reconcile of the last chunk in the meantime has left out its new part. */
    if (volume > before && before % dm_log_chunk (m->log) != 0)
      dm_log_unreconcile (m->log, before, 1);
    members_copy_again (m);
    FOR_EACH_LEG (i, ms->all) /* a stamp that was taken before has the old size */
      members_mark_changed (ms, i);
    jobs_wake (m, JOB_RESYNC);
  }
  else if (dm_log_next_unreconciled (m->log, 0, mirror_chunks (m)) < mirror_chunks (m)) {
    /* A growth that has failed leaves the last chunk unreconciled. */
    STORE (ms->may_differ, true);
    jobs_wake (m, JOB_RESYNC);
  }
  members_end_admit (m);
  if (r == 0 && volume > before)
    notice (&m->options.sink, NOTICE_VOLUME_GROWN, -1, NULL,
            "the volume has grown from %" PRIu64 " to %" PRIu64 " bytes", BYTES (before),
            BYTES (volume));
  return r;
}

void
dm_mirror_set_place (struct dm_mirror *m, unsigned int leg, const char *name, const char *id)
{
  struct members *ms = members_lock_now (m);
  struct member *member = &ms->legs[leg].member;

  member->name = keep (ms, name);
  member->id = keep (ms, id);
  members_unlock (m);
}
