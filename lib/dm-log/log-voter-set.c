/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The user adds, removes or moves a voter while the mirror runs (Q4).  A voter that is added or
 * moved is vacant until the copy at its new location takes its number: see log-voters.c.
 */

#include <config.h>

#include <errno.h>

#include "dm-log/log-private.h"

#define BIT(number) (UINT64_C (1) << (number))

/* Locked.  The number of the voter at LOCATION, or -1. */
static int
find_voter (const struct dm_log *log, const char *place)
{
  for (uint64_t left = log->seats; left != 0; left &= left - 1)
    if (g_strcmp0 (log_place_of (log, __builtin_ctzll (left)), place) == 0)
      return __builtin_ctzll (left);
  return -1;
}

/* Locked, but for the I/O; restoring is set. */
static int
set_location (struct dm_log *log, uint64_t seats, unsigned int number, const char *place)
{
  unsigned long copies = log->current;
  struct log_writer writer = { 0 };
  const bool ok = log_writer_init (&writer);

  if (ok) {
    g_free (log->places[number]);
    log->places[number] = g_strdup (place);
    pthread_mutex_unlock (&log->lock);
    copies = log_write_where (log, &writer, copies);
    pthread_mutex_lock (&log->lock);
  }
  log_writer_fini (&writer);
  return !ok ? -ENOMEM : log_can_find_voter (log, seats, number, copies) ? 0 : -EDQUOT;
}

/* Locked; restoring is set. */
static int
check (const struct dm_log *log, uint64_t seats)
{
  if (log->dead)
    return -EBUSY;
  for (unsigned long left = log->current; left != 0; left &= left - 1)
    if (!log_records_places (&log->copies[__builtin_ctzl (left)]))
      return -EFBIG;
  if (log->seats == 0 || !log_is_majority (log_numbers (log, log->current), seats))
    return -EBUSY;
  if (__builtin_popcountll (seats) < DM_LOG_LEAST_VOTERS)
    return -EDOM;
  return __builtin_popcountll (seats) > LOG_MAX_COPIES / 2 ? -ENOSPC : 0;
}

/* Locked, but for the I/O; restoring is set. */
static int
change (struct dm_log *log, const char *from, const char *to, bool only_check)
{
  const int old = from != NULL ? find_voter (log, from) : -1;

  if (from != NULL && old < 0)
    return log->seats == 0 ? -EBUSY : -ENODEV;
  if (to != NULL && find_voter (log, to) >= 0 && find_voter (log, to) != old)
    to = NULL; /* a vacant voter is waiting for it */
  log_wait_to_lead (log);
  const unsigned int fresh = log_fresh_number (log);
  log_end_to_lead (log);

  const uint64_t seats =
    (log->seats & ~(old >= 0 ? BIT (old) : 0)) | (to != NULL ? BIT (fresh) : 0);
  int r = check (log, seats);

  if (r == 0 && !only_check && to != NULL)
    r = set_location (log, seats, fresh, to);
  if (r < 0 || only_check)
    return r;

  log_wait_to_lead (log);
  if (!log->dead) {
    log_set_seats (log, seats);
    log->super.appointed = true;
    log_run_commit (log);
  }
  log_end_to_lead (log);
  return log->dead ? -EIO : 0;
}

int
dm_log_change_voters (struct dm_log *log, const char *from, const char *to, bool only_check)
{
  pthread_mutex_lock (&log->lock);
  log_begin_to_look (log);
  log_try_copies (log);
  const int r = change (log, from, to, only_check);
  log_end_to_look (log);
  pthread_mutex_unlock (&log->lock);
  return r;
}

char **
dm_log_voter_places (struct dm_log *log)
{
  const char *places[LOG_MAX_COPIES + 1], **next = places;

  pthread_mutex_lock (&log->lock);
  for (uint64_t left = log->seats != 0 ? log->seats : ~UINT64_C (0); left != 0 && log->voters != 0;
       left &= left - 1)
    if ((*next = log_place_of (log, __builtin_ctzll (left))) != NULL)
      next++;
  *next = NULL;

  char **copy = g_strdupv ((char **)places);
  pthread_mutex_unlock (&log->lock);
  return copy;
}
