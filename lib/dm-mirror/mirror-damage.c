/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* See mirror-damage.h.
 *
 * Lock: damage->lock is a leaf, and is not held during I/O.
 */

#include <config.h>

#include <glib.h>

#include "dm-mirror/mirror-damage.h"
#include "dm-mirror/mirror-integrity.h"
#include "dm-mirror/mirror.h"

struct mirror_damage {
  pthread_mutex_t lock; /* owns the rest */
  bool any;             /* atomic to read: the list is not empty */
  uint64_t version;     /* atomic to read: how often the list has changed since the start */
  uint64_t recorded;    /* atomic to read: the version that the log has */
  uint64_t shrunk;      /* the last version in which something has left the list */
  struct damage_list list;
};

void
mirror_damage_init (struct dm_mirror *m)
{
  struct damage_summary summary;

  if (m->log == NULL)
    return;
  m->damage = g_malloc0 (sizeof *m->damage);
  pthread_mutex_init (&m->damage->lock, NULL);
  dm_log_get_damage (m->log, &summary);
  for (unsigned int i = 0; i < summary.n; i++)
    damage_add (&m->damage->list, summary.ranges[i]);
  m->damage->any = summary.n > 0;
}

void
mirror_damage_fini (struct dm_mirror *m)
{
  if (m->damage != NULL)
    pthread_mutex_destroy (&m->damage->lock);
  g_free (m->damage);
}

static bool
is_empty (const struct dm_mirror *m)
{
  return m->damage == NULL || !__atomic_load_n (&m->damage->any, __ATOMIC_ACQUIRE);
}

/* Called with the lock.  Returns the new version. */
static uint64_t
note_change (struct mirror_damage *damage)
{
  __atomic_store_n (&damage->any, damage->list.n > 0, __ATOMIC_RELEASE);
  return __atomic_add_fetch (&damage->version, 1, __ATOMIC_RELEASE);
}

static void
add (struct dm_mirror *m, enum damage_kind kind, sector_t sector, sector_t count)
{
  const struct damage_range range = { sector, count, kind, true };

  if (m->damage == NULL)
    return;
  pthread_mutex_lock (&m->damage->lock);
  if (damage_add (&m->damage->list, range))
    note_change (m->damage);
  pthread_mutex_unlock (&m->damage->lock);
  dm_mirror_rouse (m);
}

static void
take_out (struct dm_mirror *m, unsigned int kinds, sector_t sector, sector_t count)
{
  if (is_empty (m))
    return;
  pthread_mutex_lock (&m->damage->lock);
  if (damage_remove (&m->damage->list, sector, count, kinds))
    m->damage->shrunk = note_change (m->damage);
  pthread_mutex_unlock (&m->damage->lock);
  dm_mirror_rouse (m);
}

void
mirror_damage_unreadable (struct dm_mirror *m, sector_t sector, sector_t count)
{
  add (m, DAMAGE_UNREADABLE, sector, count);
}

/* LEGS have the same, right data.  A difference may be on another, and come back with it. */
static void
found_right (struct dm_mirror *m, unsigned long legs, sector_t sector, sector_t count)
{
  take_out (m, (mirror_all_legs (m) & ~legs) == 0 ? DAMAGE_ANY : DAMAGE_FAILS_READS, sector, count);
}

void
mirror_damage_written (struct dm_mirror *m, sector_t sector, sector_t count)
{
  take_out (m, DAMAGE_ANY, sector, count);
}

/* Of a finding that is not repaired.  DAMAGE_NONE if it shows none, or nothing: a leg that is away
 * or hangs may have the block.
 */
static enum damage_kind
kind_of (const struct mirror_survey *s, const struct mirror_finding *f)
{
  switch (f->verdict) {
  case MIRROR_LOST:
    return DAMAGE_LOST;
  case MIRROR_UNPROVED:
  case MIRROR_UNREAD:
    if (s->away != 0 || !s->bad_sector)
      return DAMAGE_NONE;
    return f->wrong != 0 ? DAMAGE_LOST : DAMAGE_UNREADABLE;
  case MIRROR_UNDECIDED:
    return DAMAGE_UNDECIDED;
  default:
    return f->wrong != 0 ? DAMAGE_REPAIRABLE : DAMAGE_NONE;
  }
}

void
mirror_damage_note (const struct mirror_survey *s, const struct mirror_finding *f, bool repaired)
{
  const enum damage_kind kind = repaired ? DAMAGE_NONE : kind_of (s, f);

  if (kind != DAMAGE_NONE)
    add (s->mirror, kind, f->sector, f->count);
  else if (f->verdict != MIRROR_UNPROVED && f->verdict != MIRROR_UNREAD)
    found_right (s->mirror, s->legs & ~s->away & (repaired ? ~0UL : ~s->bad), f->sector, f->count);
}

bool
mirror_damage_find (struct dm_mirror *m, sector_t sector, sector_t count, unsigned int kinds,
                    struct damage_range *found)
{
  bool any;

  if (is_empty (m))
    return false;
  pthread_mutex_lock (&m->damage->lock);
  any = damage_find (&m->damage->list, sector, count, kinds, found);
  pthread_mutex_unlock (&m->damage->lock);
  return any;
}

void
mirror_damage_copying (const struct mirror_survey *s, const struct mirror_finding *f)
{
  const bool has_one_voice =
    f->verdict == MIRROR_AGREED && COUNT (s->legs & ~s->away & ~s->bad) == 1;

  if (f->listed == DAMAGE_REPAIRABLE && (f->verdict == MIRROR_UNDECIDED || has_one_voice))
    add (s->mirror, DAMAGE_UNDECIDED, f->sector, f->count);
}

/* Like mirror_damage_find, but only for ranges that are exact. */
static bool
find_exact (struct dm_mirror *m, sector_t sector, sector_t count, unsigned int kinds,
            struct damage_range *found)
{
  const sector_t end = sector + count;

  for (; mirror_damage_find (m, sector, end - sector, kinds, found);
       sector = found->sector + found->count)
    if (found->exact)
      return true;
  return false;
}

enum damage_kind
mirror_damage_at (struct dm_mirror *m, sector_t sector, sector_t count)
{
  enum damage_kind kind = is_empty (m) ? DAMAGE_NONE : DAMAGE_KINDS - 1;
  struct damage_range found;

  while (kind > DAMAGE_NONE && !find_exact (m, sector, count, 1U << kind, &found))
    kind--;
  return kind;
}

sector_t
mirror_damage_count_sound (struct dm_mirror *m, sector_t sector, sector_t count)
{
  struct damage_range lost;

  if (!find_exact (m, sector, count, 1U << DAMAGE_LOST, &lost))
    return count;
  return MAX (lost.sector - lost.sector % DM_SUM_SECTORS, sector) - sector;
}

void
mirror_damage_follow_sums (struct dm_mirror *m)
{
  struct mirror_damage *const damage = m->damage;

  if (is_empty (m) || dm_sum_is_on (m->sums))
    return;
  pthread_mutex_lock (&damage->lock);
  for (unsigned int i = 0; i < damage->list.n; i++)
    if (damage->list.ranges[i].kind == DAMAGE_LOST) {
      damage->list.ranges[i].kind = DAMAGE_UNDECIDED;
      note_change (damage);
    }
  pthread_mutex_unlock (&damage->lock);
}

/* A leg that fails this is dropped, and then the others count. */
static bool
flush_cures (struct dm_mirror *m)
{
  unsigned long legs;

  do {
    legs = mirror_used (m);
    if (mirror_flush_legs (m, legs) == 0)
      return true;
  } while (mirror_used (m) != legs);
  return false;
}

/* The write that has cured a block is made durable first: a power cut must not bring back damage
 * that is no longer listed.  If that or the log fails, which is logged there, the next call tries
 * again.
 */
bool
mirror_damage_record (struct dm_mirror *m)
{
  struct mirror_damage *const damage = m->damage;
  struct damage_summary summary;
  uint64_t version;
  bool shrunk;

  if (damage == NULL || __atomic_load_n (&damage->version, __ATOMIC_ACQUIRE) ==
                          __atomic_load_n (&damage->recorded, __ATOMIC_ACQUIRE))
    return true;
  pthread_mutex_lock (&damage->lock);
  version = damage->version;
  shrunk = damage->shrunk > damage->recorded;
  damage_summarize (&damage->list, &summary);
  pthread_mutex_unlock (&damage->lock);

  if ((shrunk && !flush_cures (m)) || dm_log_set_damage (m->log, &summary, version) < 0)
    return !shrunk;
  pthread_mutex_lock (&damage->lock);
  __atomic_store_n (&damage->recorded, MAX (damage->recorded, version), __ATOMIC_RELEASE);
  pthread_mutex_unlock (&damage->lock);
  return true;
}

void
mirror_damage_get_status (struct dm_mirror *m, struct dm_mirror_status *status)
{
  struct mirror_damage *const damage = m->damage;

  if (damage == NULL)
    return;
  pthread_mutex_lock (&damage->lock);
  status->damage_version = damage->version;
  status->damaged_exactly = true;
  for (unsigned int i = 0; i < damage->list.n; i++) {
    const struct damage_range *const range = &damage->list.ranges[i];

    status->damaged[range->kind] += range->count * DM_IO_SECTOR_SIZE;
    status->damaged_exactly = status->damaged_exactly && range->exact;
  }
  pthread_mutex_unlock (&damage->lock);
}

void
dm_mirror_get_damage (struct dm_mirror *m, struct damage_list *list)
{
  list->n = 0;
  if (is_empty (m))
    return;
  pthread_mutex_lock (&m->damage->lock);
  *list = m->damage->list;
  pthread_mutex_unlock (&m->damage->lock);
}

void
dm_mirror_restore_damage (struct dm_mirror *m, const struct damage_list *list)
{
  struct damage_summary summary;

  if (is_empty (m))
    return;
  dm_log_get_damage (m->log, &summary);
  pthread_mutex_lock (&m->damage->lock);
  if (m->damage->version == 0 && summary.digest == damage_digest (list))
    m->damage->list = *list;
  pthread_mutex_unlock (&m->damage->lock);
}
