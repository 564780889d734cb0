/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Rewriting legs in sync whose flush has failed, or which went on alone after an outage (the set
 * unflushed).  Such a leg may show data that it has not kept: a kernel that fails to write back a
 * page reports that once and still shows the page, and later flushes succeed.  So all dirty chunks
 * are written to the leg again, and flushed, before any chunk becomes clean (F1).
 *
 * Locks: m->rewriting is held by the thread that rewrites, and owns the time of the next try.  It
 * is taken before the ranges and state_lock.
 */

#include <config.h>

#include <errno.h>

#include <glib.h>

#include "base/clock.h"
#include "dm-mirror/leg-io.h"
#include "dm-mirror/repair.h"
#include "dm-mirror/mirror.h"

/* A part of the chunk cannot be read from any leg in sync.  Marked as unreconciled, the chunk stays
 * dirty, and is written to all legs when it can be read.
 */
static void
leave_unread (struct dm_mirror *m, uint64_t chunk)
{
  pthread_mutex_lock (&m->state_lock);
  dm_log_unreconcile (m->log, chunk * dm_log_chunk (m->log), 1);
  __atomic_store_n (&m->unreconciled, true, __ATOMIC_RELEASE);
  pthread_mutex_unlock (&m->state_lock);
}

/* LEGS count for quorum= again: all that they show is durable; if ALL is false, except for chunks
 * that could not be read.  False, and nothing changes, if there were more losses since LOSSES was
 * read.
 */
static bool
trust (struct dm_mirror *m, unsigned long legs, unsigned int losses, bool all)
{
  bool same;

  pthread_mutex_lock (&m->state_lock);
  same = m->losses == losses;
  legs &= same ? m->unflushed : 0;
  FOR_EACH_LEG (i, legs)
    mirror_set_flushed (m, i);
  pthread_mutex_unlock (&m->state_lock);
  FOR_EACH_LEG (i, legs)
    mirror_report (m, i, NOTICE_LEG_USED, "can be relied on again: the writes that it may have lost have been "
                   "written again and flushed%s", all ? "" : ", except what cannot be read");
  return same;
}

/* Write all dirty chunks again, and flush the legs in sync.  Returns 0, or 1 if some chunks cannot
 * be read now, or a negative errno.
 */
static int
rewrite_dirty (struct dm_mirror *m)
{
  g_autofree unsigned char *buffer =
    g_try_malloc (REPAIR_PIECE * DM_IO_SECTOR_SIZE);
  struct mirror_item item = { .rewrite = true };
  uint64_t end = mirror_chunks (m);
  bool unread = false;
  int r = buffer == NULL ? -ENOMEM : 0;

  for (item.first = dm_log_next_dirty (m->log, 0); r == 0 && item.first < end;
       item.first = dm_log_next_dirty (m->log, item.end)) {
    item.end = item.first + 1;
    r = dm_log_keep_lease (m->log);
    if (r == 0)
      r = mirror_copy_item (m, &item, buffer, false);
    if (r == -ENODATA) {
      leave_unread (m, item.first);
      unread = true;
      r = 0;
    }
  }
  if (r == 0)
    r = leg_io_flush (m, mirror_in_sync (m));
  return r == 0 ? unread : r;
}

/* The longest delay between two tries.  A leg that recovers has to be copied completely between
 * them.
 */
static uint64_t
longest_delay (const struct dm_mirror *m)
{
  return mirror_recovering (m) == 0 ? MIRROR_LAST_DELAY : UINT64_MAX / 4;
}

/* bdev_flush_again comes first: if any thread's flush of these legs fails after it, the device
 * remembers that, and the flush at the end of rewrite_dirty fails, too.  That one also covers what
 * clients write to the legs meanwhile.
 */
static void
try_to_rewrite (struct dm_mirror *m)
{
  unsigned long legs = mirror_unflushed (m);
  unsigned int losses = __atomic_load_n (&m->losses, __ATOMIC_ACQUIRE);
  int r;

  pthread_mutex_lock (&m->state_lock);
  m->rewrites++;                /* so mirror_end_recovery lets no leg join meanwhile */
  pthread_mutex_unlock (&m->state_lock);
  FOR_EACH_LEG (i, legs)
    bdev_flush_again (m->legs[i].region.bdev);
  r = rewrite_dirty (m);
  if (r >= 0 && trust (m, legs, losses, r == 0)) {
    m->rewrite_delay = MIRROR_FIRST_DELAY;
    return;
  }
  /* The legs may have lost data that was copied from them to recovering legs. */
  pthread_mutex_lock (&m->state_lock);
  mirror_copy_again (m);
  pthread_mutex_unlock (&m->state_lock);
  m->rewrite_at = clock_now () + m->rewrite_delay;
  m->rewrite_delay = MIN (2 * m->rewrite_delay, longest_delay (m));
  FOR_EACH_LEG (i, mirror_unflushed (m))
    mirror_report (m, i, NOTICE_WRITES_LOST, "cannot be flushed, and what it may have lost cannot be "
                   "written again yet");
}

void
mirror_rewrite_several (struct dm_mirror *m)
{
  if (COUNT (mirror_in_sync (m)) > 1)
    mirror_rewrite (m);
}

/* Called with m->rewriting held.  A try that fails delays the next one, so none is wasted while no
 * leg in sync can be reached, or no copy of the log can be written.  A new loss is tried at once,
 * whatever has failed before it.
 */
static bool
is_worth_a_try (struct dm_mirror *m)
{
  unsigned int losses = __atomic_load_n (&m->losses, __ATOMIC_ACQUIRE), all;

  if (m->rewrite_losses != losses) {
    m->rewrite_losses = losses;
    m->rewrite_at = 0;
    m->rewrite_delay = MIRROR_FIRST_DELAY;
  }
  /* The leg for which the delay became long may have left. */
  m->rewrite_at = MIN (m->rewrite_at, clock_now () + longest_delay (m));
  return clock_now () >= m->rewrite_at && !mirror_is_outage (m) &&
    dm_log_copies (m->log, &all) > 0;
}

int
mirror_rewrite (struct dm_mirror *m)
{
  if (mirror_unflushed (m) == 0)
    return 0;
  pthread_mutex_lock (&m->rewriting);
  if (mirror_unflushed (m) != 0 && is_worth_a_try (m))
    try_to_rewrite (m);
  pthread_mutex_unlock (&m->rewriting);
  return mirror_unflushed (m) == 0 ? 0 : -EIO;
}
