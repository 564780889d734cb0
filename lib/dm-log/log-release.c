/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Copies of the log that are closed as the user wishes, so that a disk can be taken out, and opened
 * again.  The other copies record first that such a copy is out of use: so it is never believed
 * alone.
 *
 * log->lock owns the field released.  It is set first, and keeps a copy from coming into use.
 */

#include <config.h>

#include <errno.h>
#include <stdlib.h>

#include <glib.h>

#include "dm-log/log-private.h"

/* Locked. */
static unsigned long
copies_beside (const struct dm_log *log, unsigned int leg)
{
  unsigned long copies = 0;
  unsigned int i;

  for (i = 0; i < log->num_copies; i++)
    if (log_is_there (&log->copies[i]) &&
        g_strcmp0 (log->copies[i].leg, log->legs[leg].names.id) == 0)
      copies |= 1UL << i;
  return copies;
}

bool
dm_log_place_is_leaving (struct dm_log *log, const char *place)
{
  unsigned long copies = 0;
  bool leaving = false;

  pthread_mutex_lock (&log->lock);
  for (unsigned int i = 0; i < log->num_legs; i++)
    if (log->legs[i].info.state == DM_LOG_FAILED)
      copies |= copies_beside (log, i);
  for (; copies != 0 && !leaving; copies &= copies - 1)
    leaving = log->copies[__builtin_ctzl (copies)].first_place == place;
  pthread_mutex_unlock (&log->lock);
  return leaving;
}

/* Locked. */
static void
set_released (struct dm_log *log, unsigned long copies, bool released)
{
  for (; copies != 0; copies &= copies - 1)
    log->copies[__builtin_ctzl (copies)].released = released;
}

/* Locked.  Can one of these copies be reached now? */
static bool
are_reachable (const struct dm_log *log, unsigned long copies)
{
  for (; copies != 0; copies &= copies - 1)
    if (!bdev_is_away (log->copies[__builtin_ctzl (copies)].region.bdev))
      return true;
  return false;
}

/* Locked.  Those of USED that are not among COPIES, and that nobody else is taking out. */
static unsigned long
find_staying (const struct dm_log *log, unsigned long used, unsigned long copies)
{
  return used & ~copies & ~log->unwanted & ~log_released (log);
}

void
dm_log_leave_out (struct dm_log *log, unsigned int leg, bool out)
{
  unsigned long copies;

  pthread_mutex_lock (&log->lock);
  copies = copies_beside (log, leg);
  if (!out)
    log->unwanted &= ~copies;
  else if (are_reachable (log, find_staying (log, log->current, copies)))
    log->unwanted |= copies;
  pthread_mutex_unlock (&log->lock);
}

/* Locked.  Those of COPIES without which no write can be recorded.  When all copies have failed,
 * only the last ones can be used again.
 */
static unsigned long
find_needed (const struct dm_log *log, unsigned long copies)
{
  unsigned long used = log->dead ? log->last : log->current;

  return find_staying (log, used, copies) == 0 ? used & copies : 0;
}

/* Locked, but for the I/O.  Returns the copies that have to stay in use. */
static unsigned long
take_out (struct dm_log *log, unsigned long copies)
{
  unsigned long needed;

  set_released (log, copies, true);
  log_wait_to_lead (log);       /* a commit under way may be bringing one in */
  log_end_to_lead (log);
  if (find_needed (log, copies) == 0 && (copies & log->current) != 0)
    log_try_copies (log);
  while ((needed = find_needed (log, copies)) == 0 && (copies & log->current) != 0)
    log_expel (log, copies & log->current);
  set_released (log, needed, false);
  return needed;
}

/* Warn once of each copy that cannot be closed. */
static void
report_kept (struct dm_log *log, unsigned long copies)
{
  struct log_copy *copy;

  for (; copies != 0; copies &= copies - 1) {
    copy = &log->copies[__builtin_ctzl (copies)];
    if (!copy->kept)
      g_warning ("log copy %s: no other copy is in use, so this one stays in use, and its file "
                 "open", copy->name);
    copy->kept = true;
  }
}

/* Locked. */
static bool
any_held_open (const struct dm_log *log, unsigned long copies)
{
  for (; copies != 0; copies &= copies - 1)
    if (log->copies[__builtin_ctzl (copies)].held_open)
      return true;
  return false;
}

static void
close_copy (struct dm_log *log, struct log_copy *copy)
{
  const bool hold = bdev_is_locked_out (copy->region.bdev);
  const int r = hold ? 0 : bdev_release (copy->region.bdev);

  pthread_mutex_lock (&log->lock);
  copy->held_open = hold;
  copy->released = r != -ETIMEDOUT; /* else it is tried again */
  pthread_mutex_unlock (&log->lock);
  if (r != 0 && r != -ETIMEDOUT)
    g_warning ("log copy %s: it is no longer used, but its file stays open: %s", copy->name,
               r > 0 ? "other parts of it are in use" : g_strerror (-r));
}

/* While restoring is set, no copy is removed. */
bool
dm_log_release (struct dm_log *log, unsigned int leg, bool *kept)
{
  unsigned long copies, needed = 0, left;
  bool done, busy;

  *kept = false;
  pthread_mutex_lock (&log->lock);
  copies = copies_beside (log, leg);
  busy = log->restoring;
  done = (copies & ~log_released (log)) == 0 && (busy || !any_held_open (log, copies));
  if (!done && !busy) {
    log_begin_to_look (log);
    needed = take_out (log, copies);
    busy = (log_hanging (log) & copies) != 0;
    if (busy) {
      set_released (log, copies, false);
      log_end_to_look (log);
    }
    else
      report_kept (log, needed);
    *kept = needed != 0;
  }
  pthread_mutex_unlock (&log->lock);
  if (done || busy)
    return done;
  for (left = copies & ~needed; left != 0; left &= left - 1)
    close_copy (log, &log->copies[__builtin_ctzl (left)]);
  pthread_mutex_lock (&log->lock);
  done = (copies & ~needed & ~log_released (log)) == 0;
  log_end_to_look (log);
  pthread_mutex_unlock (&log->lock);
  return done;
}

/* Returns 0 or a negative errno and a message.  Sets *OPENED to the copies that it has opened. */
static int
open_all (struct dm_log *log, unsigned long copies, unsigned long *opened, char **error)
{
  const struct log_copy *copy;
  char *message = NULL;
  int r;

  for (*opened = 0; copies != 0; copies &= copies - 1) {
    copy = &log->copies[__builtin_ctzl (copies)];
    r = bdev_reopen (copy->region.bdev, &message);
    if (r < 0) {
      log_refuse (error, "log copy %s: %s", copy->name, message);
      free (message);
      return r;
    }
    *opened |= copies & -copies;
  }
  return 0;
}

int
dm_log_reopen (struct dm_log *log, unsigned int leg, char **error)
{
  unsigned long copies, opened;
  int r;

  pthread_mutex_lock (&log->lock);
  log_begin_to_look (log);
  copies = copies_beside (log, leg) & log_released (log);
  pthread_mutex_unlock (&log->lock);
  r = open_all (log, copies, &opened, error);
  for (; r < 0 && opened != 0; opened &= opened - 1)
    close_copy (log, &log->copies[__builtin_ctzl (opened)]);
  pthread_mutex_lock (&log->lock);
  if (r == 0)
    set_released (log, copies, false);
  for (; r == 0 && copies != 0; copies &= copies - 1) {
    log->copies[__builtin_ctzl (copies)].displaced = true;
    log->copies[__builtin_ctzl (copies)].kept = false;
    log->copies[__builtin_ctzl (copies)].held_open = false;
  }
  log_end_to_look (log);
  pthread_mutex_unlock (&log->lock);
  return r;
}
