/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The user adds, removes or moves a voter while the mirror runs (Q4).  A vote is offered to a new
 * place, and exists only once the copy there has the log.  The vote of a voter that is gone moves
 * at once, and is vacant until the copy at its new location takes it: see log-voters.c.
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

/* Locked, but for the I/O; restoring is set.  A voter that only leaves does not get the new
 * superblock.  If it alone had that, a start would leave it out, and the others would still need
 * it.
 */
static int
commit_seats (struct dm_log *log, uint64_t seats)
{
  const bool only_leaves = (seats & ~log->seats) == 0;

  log_wait_to_lead (log);
  if (!log->dead) {
    log_set_seats (log, seats);
    log->super.appointed = true;
  }
  log_end_to_lead (log);
  if (!log->dead)
    log_expel (log, only_leaves ? log->current & ~log_seated (log, log->current) : 0);
  return log->dead ? -EIO : 0;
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
  return r < 0 || only_check ? r : commit_seats (log, seats);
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

/* Locked, but for the I/O; restoring is set.  The number is durably used up before a label block
 * has it, or a copy that never joined could pass for a later voter.  Another try at the same place
 * takes the same number, so that the numbers do not go round quickly.
 */
static int
offer (struct dm_log *log, const char *to)
{
  log_wait_to_lead (log);
  if (!log->dead && g_strcmp0 (log->offer.place, to) != 0) {
    log->old_strings = g_slist_prepend (log->old_strings, g_strdup (to));
    log->offer = (struct log_offer){ log->old_strings->data, .number = log_fresh_number (log) };
    log->super.next_seat = (log->offer.number + 1) % LOG_MAX_COPIES;
    log->super.appointed = true;
  }
  log_end_to_lead (log);
  log_try_copies (log);
  if (log->dead)
    return -EBUSY;
  return set_location (log, log->seats | BIT (log->offer.number), log->offer.number, to);
}

int
dm_log_offer_vote (struct dm_log *log, const char *to)
{
  pthread_mutex_lock (&log->lock);
  log_begin_to_look (log);
  const int r = offer (log, to);
  log->offer.is_open = r == 0;
  log_end_to_look (log);
  pthread_mutex_unlock (&log->lock);
  return r;
}

void
dm_log_end_offer (struct dm_log *log)
{
  pthread_mutex_lock (&log->lock);
  log_begin_to_look (log);
  log->offer.is_open = false;
  log_end_to_look (log);
  pthread_mutex_unlock (&log->lock);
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
