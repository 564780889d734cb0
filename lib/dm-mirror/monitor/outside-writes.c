/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Each stat of a file is compared with the previous one.  If the mirror has not written in between,
 * the file's times must be the same; else they must not be later than the end of the mirror's last
 * write.  So an outside write is hidden only if a write of the mirror follows before the next stat,
 * or comes in the same clock tick.  Even then, inotify reports when the other program closes the
 * file.
 */

#include <config.h>

#include <stdlib.h>

#include "dm-mirror/jobs.h"
#include "dm-mirror/members/members.h"
#include "dm-mirror/monitor/outside-writes.h"

/* The longest tick of the clock by which files get their times. */
#define TICK_NSEC (NSEC_PER_SEC / 100)
/* If the date and clock_now have moved apart by more than this, the date was set. */
#define STEP_NSEC ((int64_t)NSEC_PER_SEC / 1000)

enum sign { NO_SIGN, PERHAPS, CERTAIN };

/* The result of a stat, and when it was taken. */
struct observation {
  bool valid;
  struct bdev_look look;
  uint64_t at;      /* clock_now before it */
  uint64_t settled; /* own writes that had ended before this clock_now are in its times */
  int64_t offset;   /* from clock_now to clock_date */
};

struct watched {
  unsigned int writing; /* atomic: own changes under way, */
  uint64_t written;     /* atomic: and clock_now when the last one ended */

  pthread_mutex_t lock; /* owns the next four; held over a stat; taken before the leaf below */
  struct observation last;
  uint64_t tick; /* clock_tick before it */
  bool hidden;   /* a write of whoever has the file open may not have shown */
  bool growing;  /* the mirror's owner has the file open, and changes its size and times */
};

struct outside_writes {
  uint64_t tick;       /* atomic: the clock tick of the last stat of all local files */
  unsigned long files; /* atomic: legs that have a file to stat, */
  unsigned long local; /* atomic: and those for which a stat never waits */

  pthread_mutex_t lock; /* owns members_suspect and the next three, atomic to read; a leaf */
  unsigned long certain;
  uint64_t version, noticed[DM_IO_MAX_REGIONS];

  struct watched legs[DM_IO_MAX_REGIONS];
};

struct outside_writes *
outside_writes_new (void)
{
  struct outside_writes *e = g_new0 (struct outside_writes, 1);

  pthread_mutex_init (&e->lock, NULL);
  for (unsigned int i = 0; i < DM_IO_MAX_REGIONS; i++)
    pthread_mutex_init (&e->legs[i].lock, NULL);
  return e;
}

void
outside_writes_free (struct outside_writes *e)
{
  for (unsigned int i = 0; i < DM_IO_MAX_REGIONS; i++)
    pthread_mutex_destroy (&e->legs[i].lock);
  pthread_mutex_destroy (&e->lock);
  g_free (e);
}

/*----------------------------------------------------------------------
 * Suspect legs
 */

static void
note (struct dm_mirror *m, unsigned int leg, enum sign sign)
{
  struct outside_writes *e = m->outside_writes;

  pthread_mutex_lock (&e->lock);
  members_set_suspect (m, members_suspect (m) | 1UL << leg);
  STORE (e->certain, e->certain | (sign == CERTAIN ? 1UL << leg : 0));
  e->noticed[leg] = e->version + 1;
  STORE (e->version, e->noticed[leg]);
  pthread_mutex_unlock (&e->lock);
  jobs_wake (m, JOB_OUTSIDE_CHECK);
}

void
outside_writes_suspect (struct dm_mirror *m, unsigned int leg)
{
  note (m, leg, PERHAPS);
}

unsigned long
outside_writes_clear (struct dm_mirror *m, unsigned long legs, uint64_t since)
{
  struct outside_writes *e = m->outside_writes;

  pthread_mutex_lock (&e->lock);
  legs &= members_suspect (m);
  FOR_EACH_LEG (i, legs)
    if (e->noticed[i] > since)
      legs &= ~(1UL << i);
  members_set_suspect (m, members_suspect (m) & ~legs);
  STORE (e->certain, e->certain & ~legs);
  STORE (e->version, e->version + (legs != 0));
  pthread_mutex_unlock (&e->lock);
  return legs;
}

uint64_t
outside_writes_version (const struct dm_mirror *m)
{
  return LOAD (m->outside_writes->version);
}

unsigned long
outside_writes_certain (const struct dm_mirror *m)
{
  return LOAD (m->outside_writes->certain);
}

inline unsigned long
outside_writes_prefer (const struct dm_mirror *m, unsigned long legs)
{
  const unsigned long suspect = members_suspect (m);

  return suspect == 0 ? legs :
                        preferably_not (preferably_not (legs, outside_writes_certain (m)), suspect);
}

unsigned long
outside_writes_to_compare (const struct dm_mirror *m)
{
  const unsigned long in_sync = members_in_sync (m);

  return COUNT (in_sync) > 1 ? in_sync & members_suspect (m) : 0;
}

/* A start needs one leg that it believes.  So one leg keeps a true stamp, unless it is the last in
 * sync and has certainly been written.
 */
unsigned long
outside_writes_unstamped (const struct dm_mirror *m)
{
  const unsigned long in_sync = members_in_sync (m), legs = members_written (m);
  const unsigned long best = outside_writes_prefer (m, in_sync);

  if (best == 0 || (COUNT (in_sync) == 1 && outside_writes_certain (m) & in_sync))
    return legs & members_suspect (m);
  return legs & members_suspect (m) & ~(1UL << members_given_first (m, best));
}

/*----------------------------------------------------------------------
 * Checking the files
 */

/* touch(1) sets both times alike, and a file is enlarged for grow.  Neither need be a write. */
static enum sign
weigh (const struct bdev_look *then, const struct bdev_look *now)
{
  const bool is_touched = now->atime == now->mtime && now->atime != then->atime;

  return is_touched || now->size > then->size ? PERHAPS : CERTAIN;
}

/* True if the file was written after WRITTEN, the time of the mirror's last write. */
static bool
is_later (const struct observation *then, const struct observation *now, uint64_t written)
{
  return now->look.is_local && llabs (now->offset - then->offset) < STEP_NSEC &&
         now->look.mtime != then->look.mtime &&
         now->look.mtime > written + now->offset + 2 * STEP_NSEC;
}

/* The ctime alone also changes with the name, mode or owner.  But it is the only trace of a write
 * whose mtime was set back.
 */
static enum sign
judge (struct watched *w, const struct observation *now)
{
  const struct observation *then = &w->last;
  const bool writing = LOAD (w->writing) != 0; /* read before written, and both after the stat */
  const uint64_t written = LOAD (w->written);
  const bool quiet = !writing && written < then->settled;
  const bool has_ctime = now->look.ctime != then->look.ctime;

  w->hidden =
    (w->hidden && !now->look.opened) || !quiet || has_ctime || written + TICK_NSEC > then->settled;
  if (quiet ? now->look.mtime != then->look.mtime : !writing && is_later (then, now, written))
    return weigh (&then->look, &now->look);
  if (now->look.size != then->look.size || (now->look.closed && w->hidden) ||
      (quiet && has_ctime && !now->look.is_watched))
    return PERHAPS;
  return NO_SIGN;
}

static void
set_bit (unsigned long *set, unsigned int leg, bool member) /* NOLINT(*-non-const-parameter) */
{
  if (member && !(LOAD (*set) & 1UL << leg))
    __atomic_or_fetch (set, 1UL << leg, __ATOMIC_RELEASE);
  else if (!member)
    __atomic_and_fetch (set, ~(1UL << leg), __ATOMIC_RELEASE);
}

/* Called with the leg's lock.  A file server may set the mtime only when a write is flushed. */
static void
stat_leg (struct dm_mirror *m, unsigned int leg, uint64_t flushed)
{
  struct watched *w = &m->outside_writes->legs[leg];
  struct observation now = { .at = clock_now () };

  now.offset = clock_date () - now.at;
  w->tick = clock_tick ();
  now.valid = bdev_look (members_bdev (m, leg), &now.look);
  now.settled = now.look.is_local || !w->last.valid ? now.at : MAX (flushed, w->last.settled);
  const enum sign sign = now.valid && w->last.valid && !w->growing ? judge (w, &now) : NO_SIGN;

  if (sign != NO_SIGN)
    note (m, leg, sign);
  if (now.valid) {
    w->last = now;
    set_bit (&m->outside_writes->local, leg, now.look.is_local);
  }
}

void
outside_writes_examine (struct dm_mirror *m, unsigned long legs, uint64_t flushed)
{
  FOR_EACH_LEG (i, legs & LOAD (m->outside_writes->files)) {
    pthread_mutex_lock (&m->outside_writes->legs[i].lock);
    stat_leg (m, i, flushed);
    pthread_mutex_unlock (&m->outside_writes->legs[i].lock);
  }
}

void
outside_writes_stamp_left (struct dm_mirror *m, unsigned int leg)
{
  if (LOAD (m->outside_writes->files) & 1UL << leg && members_awaits_stamp (m, leg))
    outside_writes_examine (m, 1UL << leg, 0);
  members_stamp_left (m, leg);
}

/* Requests that come together after a pause all wait for one stat. */
inline void
outside_writes_stat (struct dm_mirror *m)
{
  struct outside_writes *e = m->outside_writes;
  const unsigned long local = LOAD (e->local);
  const uint64_t tick = local != 0 ? clock_tick () : 0;

  if (local == 0 || tick == LOAD (e->tick))
    return;
  FOR_EACH_LEG (i, local & members_written (m)) {
    pthread_mutex_lock (&e->legs[i].lock);
    if (e->legs[i].tick != tick)
      stat_leg (m, i, 0);
    pthread_mutex_unlock (&e->legs[i].lock);
  }
  STORE (e->tick, tick);
}

void
outside_writes_restart (struct dm_mirror *m, unsigned int leg, bool is_compared)
{
  struct watched *w = &m->outside_writes->legs[leg];
  const bool is_file = bdev_can_look (members_bdev (m, leg));

  set_bit (&m->outside_writes->local, leg, false);
  set_bit (&m->outside_writes->files, leg, is_file);
  pthread_mutex_lock (&w->lock);
  w->last.valid = w->hidden = false;
  if (is_compared)
    outside_writes_clear (m, 1UL << leg, UINT64_MAX);
  if (is_file)
    stat_leg (m, leg, 0);
  pthread_mutex_unlock (&w->lock);
}

/*----------------------------------------------------------------------
 * The mirror's own changes
 */

inline void
outside_writes_begin_own (const struct dm_mirror *m, unsigned long legs)
{
  FOR_EACH_LEG (i, legs)
    __atomic_add_fetch (&m->outside_writes->legs[i].writing, 1, __ATOMIC_SEQ_CST);
}

inline void
outside_writes_end_own (const struct dm_mirror *m, unsigned long legs)
{
  const uint64_t now = legs & LOAD (m->outside_writes->files) ? clock_now () : 0;

  FOR_EACH_LEG (i, legs) {
    struct watched *w = &m->outside_writes->legs[i];
    uint64_t last = LOAD (w->written);

    while (last < now && !__atomic_compare_exchange_n (&w->written, &last, now, true,
                                                       __ATOMIC_RELEASE, __ATOMIC_RELAXED))
      continue;
    __atomic_sub_fetch (&w->writing, 1, __ATOMIC_RELEASE);
  }
}

/* The stat judges what came before the change, or takes in what the change has done. */
static void
set_growing (struct dm_mirror *m, unsigned int leg, bool growing)
{
  struct watched *w = &m->outside_writes->legs[leg];

  pthread_mutex_lock (&w->lock);
  if (LOAD (m->outside_writes->files) & 1UL << leg)
    stat_leg (m, leg, 0);
  w->growing = growing;
  w->hidden = true;
  pthread_mutex_unlock (&w->lock);
}

void
dm_mirror_begin_enlarge (struct dm_mirror *m, unsigned int leg)
{
  set_growing (m, leg, true);
  outside_writes_begin_own (m, 1UL << leg);
}

void
dm_mirror_end_enlarge (struct dm_mirror *m, unsigned int leg)
{
  outside_writes_end_own (m, 1UL << leg);
  set_growing (m, leg, false);
}

bool
outside_writes_is_changing (const struct dm_mirror *m, unsigned int leg)
{
  return LOAD (m->outside_writes->legs[leg].writing) != 0;
}
