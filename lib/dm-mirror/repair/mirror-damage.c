/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* See mirror-damage.h.
 *
 * Lock: damage->lock is a leaf, and is not held during I/O.
 */

#include <config.h>

#include <inttypes.h>

#include "dm-mirror/io/leg-io.h"
#include "dm-mirror/repair/mirror-damage.h"

/* Of the log's entries for skipped blocks, so many are kept for new legs, and so many more for
 * writes that split a range.
 */
#define KEPT_FOR_LEGS 8
#define KEPT_FOR_WRITES 24

static_assert (DAMAGE_BLOCK_SECTORS == DM_SUM_SECTORS);

struct mirror_damage {
  pthread_mutex_t lock;  /* owns the rest */
  bool any;              /* atomic to read: the list is not empty */
  uint64_t version;      /* atomic to read: how often the list has changed since the start */
  uint64_t recorded;     /* atomic to read: the version that the log has */
  uint64_t shrunk;       /* the last version in which something has left the list */
  uint64_t hits;         /* atomic: see mirror_damage_count_hit */
  unsigned int cures;    /* atomic: see mirror_damage_cures */
  unsigned long lacking; /* atomic to read: see mirror_damage_lacking */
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
  damage_add_summary (&m->damage->list, &summary, dm_log_volume (m->log));
  m->damage->any = m->damage->list.n > 0;
  m->damage->lacking = ~summary.holders;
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
  return m->damage == NULL || !LOAD (m->damage->any);
}

/* Called with the lock.  Returns the new version. */
static uint64_t
note_change (struct mirror_damage *damage)
{
  STORE (damage->any, damage->list.n > 0);
  return __atomic_add_fetch (&damage->version, 1, __ATOMIC_RELEASE);
}

void
mirror_damage_add (struct dm_mirror *m, enum damage_kind kind, sector_t sector, sector_t count)
{
  const struct damage_range range = { sector, count, kind, true };
  struct damage_range found;

  if (m->damage == NULL)
    return;
  pthread_mutex_lock (&m->damage->lock);
  if (!damage_find (&m->damage->list, sector, count, 1U << DAMAGE_SKIPPED, &found) &&
      damage_add (&m->damage->list, range))
    note_change (m->damage);
  pthread_mutex_unlock (&m->damage->lock);
  dm_mirror_rouse (m);
}

/* Called with the lock.  Returns why the sectors cannot leave the list, or NULL.  ROOM is that of
 * the log.
 */
static const char *
why_not_cured (const struct dm_mirror *m, unsigned int room, sector_t sector, sector_t count)
{
  const struct damage_list *const list = &m->damage->list;
  const sector_t end = sector + count, ends[] = { sector, end };
  struct damage_range d;

  for (size_t i = 0; i < G_N_ELEMENTS (ends); i++)
    if (ends[i] % DM_SUM_SECTORS != 0 && ends[i] != mirror_sectors (m) &&
        damage_find (list, ends[i] - ends[i] % DM_SUM_SECTORS, 1, 1U << DAMAGE_SKIPPED, &d))
      return "it covers only a part of a lost block; write whole blocks of 4096 bytes";
  if (sector > 0 && damage_find (list, sector - 1, count + 2, 1U << DAMAGE_SKIPPED, &d) &&
      d.count == count + 2 && damage_count_skipped (list) + KEPT_FOR_LEGS >= room)
    return "it splits a range of lost blocks, and their list is full; write whole ranges, which "
           "'dmioctl status -v' names";
  return NULL;
}

static bool
take_out (struct dm_mirror *m, unsigned int kinds, sector_t sector, sector_t count)
{
  if (is_empty (m))
    return true;
  const bool with_skipped = kinds & 1U << DAMAGE_SKIPPED;
  const unsigned int room = with_skipped ? dm_log_room_for_skipped (m->log) : 0;

  pthread_mutex_lock (&m->damage->lock);
  const bool ok = !with_skipped || why_not_cured (m, room, sector, count) == NULL;
  if (ok && damage_remove (&m->damage->list, sector, count, kinds))
    m->damage->shrunk = note_change (m->damage);
  pthread_mutex_unlock (&m->damage->lock);
  dm_mirror_rouse (m);
  return ok;
}

void
mirror_damage_remove (struct dm_mirror *m, unsigned int kinds, sector_t sector, sector_t count)
{
  take_out (m, kinds & ~(1U << DAMAGE_SKIPPED), sector, count);
}

bool
mirror_damage_can_skip (struct dm_mirror *m, uint64_t ranges)
{
  return ranges + KEPT_FOR_LEGS + KEPT_FOR_WRITES <= dm_log_room_for_skipped (m->log);
}

/* A block that follows a range seldom takes an entry, so it may use the room of the writes. */
bool
mirror_damage_skip (struct dm_mirror *m, sector_t sector, sector_t count, unsigned long lacking)
{
  struct mirror_damage *const damage = m->damage;
  const unsigned long legs = members_all (m);
  const unsigned int room = dm_log_room_for_skipped (m->log);
  const bool follows = sector > 0 && mirror_damage_is_skipped (m, sector - 1, 1);

  pthread_mutex_lock (&damage->lock);
  const unsigned int used = damage_count_skipped (&damage->list);
  const bool fits = used + KEPT_FOR_LEGS + (follows ? 0 : KEPT_FOR_WRITES) < room;

  if (fits)
    STORE (damage->lacking, (used == 0 ? ~legs : damage->lacking) | lacking);
  if (fits &&
      damage_add (&damage->list, (struct damage_range){ sector, count, DAMAGE_SKIPPED, true }))
    note_change (damage);
  pthread_mutex_unlock (&damage->lock);
  dm_mirror_rouse (m);
  return fits;
}

bool
mirror_damage_is_skipped (struct dm_mirror *m, sector_t sector, sector_t count)
{
  const sector_t before = sector % DM_SUM_SECTORS; /* the volume may have ended in this block */
  struct damage_range found;

  return mirror_damage_find (m, sector - before, before + count, 1U << DAMAGE_SKIPPED, &found);
}

unsigned long
mirror_damage_lacking (struct dm_mirror *m)
{
  return LOAD (m->damage->lacking);
}

void
mirror_damage_add_lacking (struct dm_mirror *m, unsigned long legs)
{
  if (is_empty (m))
    return;
  pthread_mutex_lock (&m->damage->lock);
  if (legs & ~m->damage->lacking) {
    STORE (m->damage->lacking, m->damage->lacking | legs);
    note_change (m->damage);
  }
  pthread_mutex_unlock (&m->damage->lock);
}

void
mirror_damage_count_hit (struct dm_mirror *m)
{
  __atomic_add_fetch (&m->damage->hits, 1, __ATOMIC_RELAXED);
}

bool
mirror_damage_find (struct dm_mirror *m, sector_t sector, sector_t count, unsigned int kinds,
                    struct damage_range *found)
{
  if (is_empty (m))
    return false;
  pthread_mutex_lock (&m->damage->lock);
  const bool any = damage_find (&m->damage->list, sector, count, kinds, found);
  pthread_mutex_unlock (&m->damage->lock);
  return any;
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

  if (!find_exact (m, sector, count, ~(1U << DAMAGE_UNREADABLE), &lost))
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

/* Flush the writes that have cured blocks.  A leg that fails is dropped, and the others count. */
static bool
flush_cures (struct dm_mirror *m)
{
  unsigned long legs;

  do {
    legs = members_written (m);
    if (leg_io_flush (m, legs) == 0)
      return true;
  } while (members_written (m) != legs);
  return false;
}

bool
mirror_damage_may_write (struct dm_mirror *m, sector_t sector, sector_t count)
{
  if (!mirror_damage_is_skipped (m, sector, count))
    return true;
  const unsigned int room = dm_log_room_for_skipped (m->log);

  pthread_mutex_lock (&m->damage->lock);
  const char *const why = why_not_cured (m, room, sector, count);
  pthread_mutex_unlock (&m->damage->lock);
  if (why != NULL)
    members_notify (m, FIRST (members_in_sync (m)), NOTICE_DATA_LOST,
                    ": a write of %" PRIu64 " bytes at offset %" PRIu64 " is refused, as %s",
                    BYTES (count), BYTES (sector), why);
  return why == NULL;
}

/* A leg that the log still has in sync must not lack the write, nor be able to lose it. */
bool
mirror_damage_cure (struct dm_mirror *m, sector_t sector, sector_t count, unsigned int losses)
{
  if (!mirror_damage_is_skipped (m, sector, count))
    return take_out (m, ~(1U << DAMAGE_SKIPPED), sector, count);
  if (!flush_cures (m) || members_await_drops (m) < 0 || dm_log_is_short (m->log) ||
      members_unflushed (m) != 0 || members_losses (m) != losses)
    return false;
  __atomic_add_fetch (&m->damage->cures, 1, __ATOMIC_SEQ_CST);
  return take_out (m, DAMAGE_ANY, sector, count);
}

unsigned int
mirror_damage_cures (const struct dm_mirror *m)
{
  return m->damage != NULL ? LOAD (m->damage->cures) : 0;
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

  if (damage == NULL || LOAD (damage->version) == LOAD (damage->recorded))
    return true;
  pthread_mutex_lock (&damage->lock);
  const uint64_t version = damage->version;
  const bool shrunk = damage->shrunk > damage->recorded;
  damage_summarize (&damage->list, &summary);
  summary.holders = ~damage->lacking;
  pthread_mutex_unlock (&damage->lock);

  if ((shrunk && !flush_cures (m)) || dm_log_set_damage (m->log, &summary, version) < 0)
    return !shrunk;
  pthread_mutex_lock (&damage->lock);
  STORE (damage->recorded, MAX (damage->recorded, version));
  pthread_mutex_unlock (&damage->lock);
  return true;
}

bool
mirror_damage_commit (struct dm_mirror *m)
{
  if (is_empty (m))
    return true;
  const uint64_t version = LOAD (m->damage->version);

  return mirror_damage_record (m) && LOAD (m->damage->recorded) >= version;
}

void
mirror_damage_get_status (struct dm_mirror *m, struct dm_mirror_status *status)
{
  struct mirror_damage *const damage = m->damage;

  if (damage == NULL)
    return;
  pthread_mutex_lock (&damage->lock);
  status->damage_version = damage->version;
  status->lost = LOAD (damage->hits);
  status->damaged_exactly = true;
  for (unsigned int i = 0; i < damage->list.n; i++) {
    const struct damage_range *const range = &damage->list.ranges[i];

    status->damaged[damage_shown (range->kind)] += range->count * DM_IO_SECTOR_SIZE;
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
