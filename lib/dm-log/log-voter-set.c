/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The user adds, removes or moves a voter while the mirror runs (Q4).  A vote is offered to a new
 * place, and exists only once the copy there has the log.  A vote moves by such an offer and then a
 * removal, whether or not the old voter answers: see log-voters.c.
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

/* Locked, but for the I/O; restoring is set.  A voter that leaves does not get the new
 * superblock.  If it alone had that, a start would leave it out, and the others would still need
 * it.
 */
static int
commit_seats (struct dm_log *log, uint64_t seats)
{
  log_wait_to_lead (log);
  if (!log->dead) {
    log_set_seats (log, seats);
    log->super.appointed = true;
  }
  log_end_to_lead (log);
  if (!log->dead)
    log_expel (log, log->current & ~log_seated (log, log->current));
  return log->dead ? -EIO : 0;
}

/* Locked, but for the I/O; restoring is set.  The half that wins a tie need not meet a majority of
 * other voters than those before and after the move.  So any other change begins with this.
 */
static int
end_tie (struct dm_log *log)
{
  if (log->move.to == 0)
    return 0;
  log_wait_to_lead (log);
  const bool may =
    log->former_seats == 0 && log_is_majority (log_numbers (log, log->current), log->seats);
  if (may)
    log->move = (struct log_move){ 0 };
  log_end_to_lead (log);
  log_try_copies (log);
  return may && !log->dead ? 0 : -EBUSY;
}

/* Locked, but for the waiting; restoring is set.  The SEATS after a change. */
static int
plan (struct dm_log *log, const char *from, const char *to, uint64_t *seats)
{
  const int old = from != NULL ? find_voter (log, from) : -1;

  if (from != NULL && old < 0)
    return log->seats == 0 ? -EBUSY : -ENODEV;
  *seats = log->seats & ~(old >= 0 ? BIT (old) : 0);
  log_wait_to_lead (log);
  if (to != NULL && (find_voter (log, to) < 0 || find_voter (log, to) == old))
    *seats |= BIT (log_fresh_number (log)); /* else a vacant voter is waiting for it */
  log_end_to_lead (log);
  return check (log, *seats);
}

int
dm_log_check_voters (struct dm_log *log, const char *from, const char *to)
{
  uint64_t seats;

  pthread_mutex_lock (&log->lock);
  log_begin_to_look (log);
  log_try_copies (log);
  const int r = plan (log, from, to, &seats);
  log_end_to_look (log);
  pthread_mutex_unlock (&log->lock);
  return r;
}

/* Locked.  Of the two voters of a move, the one that is out of use, as a set; or 0.  If both are,
 * it is the old one.
 */
static uint64_t
find_leaving (const struct dm_log *log)
{
  const uint64_t unused = ~log_numbers (log, log->current);

  return log->move.from & unused ?: log->move.to & unused;
}

int
dm_log_remove_voter (struct dm_log *log, const char *from)
{
  uint64_t seats;

  pthread_mutex_lock (&log->lock);
  log_begin_to_look (log);
  log_try_copies (log);
  int r = plan (log, from, NULL, &seats);
  if (r == 0 && log->move.from & ~seats && find_leaving (log) == log->move.to)
    r = -ENOTCONN;
  if (r == 0 && ((log->move.from | log->move.to) & ~seats) == 0)
    r = end_tie (log);
  if (r == 0)
    r = commit_seats (log, seats);
  log_end_to_look (log);
  pthread_mutex_unlock (&log->lock);
  return r;
}

char *
dm_log_leaving_voter (struct dm_log *log)
{
  pthread_mutex_lock (&log->lock);
  const uint64_t leaving = find_leaving (log);
  char *place = leaving != 0 ? g_strdup (log_place_of (log, __builtin_ctzll (leaving))) : NULL;
  pthread_mutex_unlock (&log->lock);
  return place;
}

bool
dm_log_is_new_voter (struct dm_log *log, const char *place)
{
  pthread_mutex_lock (&log->lock);
  const int number = find_voter (log, place);
  const bool is_new = number >= 0 && log->move.to == BIT (number);
  pthread_mutex_unlock (&log->lock);
  return is_new;
}

/* Locked, but for the I/O; restoring is set.  The number is durably used up before a label block
 * has it, or a copy that never joined could pass for a later voter.  Another try at the same place
 * takes the same number, so that the numbers do not go round quickly.
 */
static int
offer (struct dm_log *log, const char *from, const char *to)
{
  const int old = from != NULL ? find_voter (log, from) : -1;

  if (end_tie (log) < 0)
    return -EBUSY;
  log_wait_to_lead (log);
  if (!log->dead && g_strcmp0 (log->offer.place, to) != 0) {
    log->old_strings = g_slist_prepend (log->old_strings, g_strdup (to));
    log->offer = (struct log_offer){ log->old_strings->data, .number = log_fresh_number (log) };
    log->super.next_seat = (log->offer.number + 1) % LOG_MAX_COPIES;
    log->super.appointed = true;
  }
  log->offer.leaving = old >= 0 ? BIT (old) : 0;
  log_end_to_lead (log);
  log_try_copies (log);
  if (log->dead)
    return -EBUSY;
  return set_location (log, log->seats | BIT (log->offer.number), log->offer.number, to);
}

int
dm_log_offer_vote (struct dm_log *log, const char *from, const char *to)
{
  pthread_mutex_lock (&log->lock);
  log_begin_to_look (log);
  const int r = offer (log, from, to);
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
