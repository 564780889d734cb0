/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The summer, a thread.  It sees to it that each copy of the log has a copy of the checksums, and takes the checksums
 * that have not been filled in yet from the legs, as a scrub would compare them.  It goes on after a restart where it
 * was.
 */

#include <config.h>

#include <errno.h>
#include <inttypes.h>

#include <glib.h>

#include "dm-mirror/mirror.h"

/* How long it sleeps if there is nothing that it can do; and how long progress may wait until it is durable. */
#define SLEEP_NSEC (2 * NSEC_PER_SEC)
#define KEEP_NSEC (10 * NSEC_PER_SEC)

struct summer {
  struct dm_mirror *mirror;
  uint64_t keep_at;             /* clock_now */
  sector_t without;             /* sectors that have got no checksum, since the last time that all were filled in */
  bool resumed;                 /* another server has filled in the first of them */
};

/* While nothing is filled in, new copies have little to get. */
void
mirror_make_sum_copies (struct dm_mirror *m)
{
  while (dm_sum_filled (m->sums) == 0 && dm_sum_tend (m->sums))
    ;
}

static void
on_difference (void *context, const struct dm_mirror_difference *d)
{
  ((struct summer *) context)->without += d->wrong == 0 ? d->count : 0;
}

static void
tell_complete (struct dm_mirror *m, struct summer *s)
{
  if (s->without == 0 && s->resumed)
    notice (&m->options.sink, NOTICE_SUMS_COMPLETE, -1, NULL,
            "the rest of the checksums has been taken; 'dmioctl scrub start' shows if "
            "the last server has left blocks without one");
  else if (s->without == 0)
    notice (&m->options.sink, NOTICE_SUMS_COMPLETE, -1, NULL,
            "all blocks of the volume have checksums");
  else
    notice (&m->options.sink, NOTICE_SUMS_COMPLETE, -1, NULL,
            "all blocks of the volume have checksums, but for %" PRIu64 " bytes that "
            "differ between the regions or cannot be read: 'dmioctl scrub start' shows where",
            s->without * DM_IO_SECTOR_SIZE);
  s->without = 0;
  s->resumed = false;
}

/* Take the next checksums.  Returns true if there may be more to do now. */
static bool
fill (struct summer *s)
{
  const struct dm_mirror_scrub scrub = { .from = -1, .found = on_difference, .context = s };
  struct dm_mirror *m = s->mirror;
  sector_t count;
  int r = mirror_take_sums (m, &scrub, &count);
  bool complete;

  if (r == -EAGAIN)
    return false;
  s->without += r == -EIO ? count : 0;
  complete = mirror_sums_are_complete (m);
  if (complete || clock_now () >= s->keep_at) {
    dm_sum_sync (m->sums, false);
    s->keep_at = clock_now () + KEEP_NSEC;
  }
  if (complete)
    tell_complete (m, s);
  return true;
}

void *
mirror_summer (void *mirror)
{
  struct summer s = { .mirror = mirror, .keep_at = clock_now () + KEEP_NSEC };
  struct dm_mirror *m = mirror;
  bool more;

  s.resumed = dm_sum_filled (m->sums) > 0 && !mirror_sums_are_complete (m);
  pthread_mutex_lock (&m->state_lock);
  while (!m->stop) {
    pthread_mutex_unlock (&m->state_lock);
    mirror_sleep_while_idle (m, UINT64_MAX);
    more = dm_sum_tend (m->sums) || fill (&s);
    if (more)
      dm_mirror_rouse (m);
    pthread_mutex_lock (&m->state_lock);
    if (!more && !m->stop)
      mirror_wait_until (&m->state_changed, &m->state_lock, clock_now () + SLEEP_NSEC);
  }
  pthread_mutex_unlock (&m->state_lock);
  return NULL;
}

bool
mirror_sums_are_complete (struct dm_mirror *m)
{
  return dm_sum_filled (m->sums) * DM_SUM_SECTORS >= mirror_sectors (m);
}
