/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Ranges where a client has read other data than the stored checksums say (E3).  log->lock owns
 * them.  A commit forgets them when all legs are in sync.
 */

#include <config.h>

#include <errno.h>

#include "dm-log/log-private.h"

/* No range takes in a gap: a stale leg may have the last right copy of what is there. */
static bool
add (struct log_overruled *list, unsigned int room, struct log_range new)
{
  for (struct log_range *r = list->ranges; r < list->ranges + MIN (list->n, room); r++)
    if (new.first <= r->end && r->first <= new.end) {
      *r = (struct log_range){ MIN (r->first, new.first), MAX (r->end, new.end) };
      return true;
    }
  if (list->n >= room)
    return false;
  list->ranges[list->n++] = new;
  return true;
}

int
dm_log_overrule (struct dm_log *log, sector_t sector, sector_t count)
{
  int r = -ENOSPC;

  pthread_mutex_lock (&log->lock);
  if (log->dead)
    r = -EIO;
  else if (add (&log->overruled, LOG_MAX_LEGS - log->num_legs,
                (struct log_range){ sector, sector + count })) {
    log->super_wanted++;
    r = log_commit (log, false);
  }
  pthread_mutex_unlock (&log->lock);
  return r;
}

bool
dm_log_is_overruled (struct dm_log *log, sector_t sector)
{
  const struct log_overruled *list = &log->overruled;
  bool is = false;

  pthread_mutex_lock (&log->lock);
  for (const struct log_range *r = list->ranges; r < list->ranges + list->n; r++)
    is = is || (r->first <= sector && sector < r->end);
  pthread_mutex_unlock (&log->lock);
  return is;
}
