/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <string.h>

#include "base/clock.h"
#include "dm-log/log-private.h"
#include "dm-log/log-read.h"
#include "dm-log/log-rivals.h"

struct term
dm_log_loaded_term (const struct dm_log *log)
{
  return log->super.term;
}

uint64_t
dm_log_last_term (const struct dm_log *log)
{
  const uint32_t reserved = __atomic_load_n (&log->reserved, __ATOMIC_ACQUIRE);

  return __atomic_load_n (&log->term.number, __ATOMIC_ACQUIRE) + reserved;
}

static void
raise_to (uint64_t *highest, uint64_t number) /* NOLINT(readability-non-const-parameter) */
{
  uint64_t old = __atomic_load_n (highest, __ATOMIC_RELAXED);

  while (old < number && !__atomic_compare_exchange_n (highest, &old, number, false,
                                                       __ATOMIC_RELEASE, __ATOMIC_RELAXED))
    continue;
}

void
log_rivals_note (struct log_rivals *r, uint64_t number, bool is_voter)
{
  raise_to (&r->highest, number);
  if (is_voter)
    raise_to (&r->of_voters, number);
}

static bool
have_a_voter (const struct log_rivals *r, const struct dm_log *log)
{
  return __atomic_load_n (&r->of_voters, __ATOMIC_ACQUIRE) >= dm_log_last_term (log);
}

bool
dm_log_is_fenced (struct dm_log *log)
{
  pthread_mutex_lock (&log->lock);
  const bool is_fenced = log_is_fenced (log);
  pthread_mutex_unlock (&log->lock);
  return is_fenced;
}

bool
log_rivals_have_won (const struct log_rivals *r, struct dm_log *log)
{
  return have_a_voter (r, log) && dm_log_is_fenced (log);
}

static bool
is_on_leg_server (const struct log_copy *copy)
{
  return log_is_there (copy) && copy->place != NULL && copy->region.bdev->leg_server != NULL;
}

char **
log_rivals_places (struct dm_log *log, bool are_outbid)
{
  GPtrArray *places = g_ptr_array_new ();

  pthread_mutex_lock (&log->lock);
  for (unsigned int i = 0; i < log->num_copies; i++) {
    const struct block_device *bdev = log->copies[i].region.bdev;

    if (is_on_leg_server (&log->copies[i]) &&
        (are_outbid ? bdev_is_outbid (bdev) : !bdev_is_away (bdev)))
      g_ptr_array_add (places, g_strdup (log->copies[i].place));
  }
  pthread_mutex_unlock (&log->lock);
  g_ptr_array_add (places, NULL);
  return (char **)g_ptr_array_free (places, FALSE);
}

char **
log_rivals_voters (struct dm_log *log, unsigned int *num_outbid)
{
  GPtrArray *places = g_ptr_array_new ();

  *num_outbid = 0;
  pthread_mutex_lock (&log->lock);
  for (const struct log_copy *c = log->copies; c < log->copies + log->num_copies; c++)
    if (is_on_leg_server (c))
      g_ptr_array_insert (places, bdev_is_outbid (c->region.bdev) ? (int)(*num_outbid)++ : -1,
                          g_strdup (c->place));
  pthread_mutex_unlock (&log->lock);
  g_ptr_array_add (places, NULL);
  return (char **)g_ptr_array_free (places, FALSE);
}

/* Locked.  -1 if there is none. */
static int
find_place (const struct dm_log *log, const char *place)
{
  for (unsigned int i = 0; i < log->num_copies; i++)
    if (is_on_leg_server (&log->copies[i]) && strcmp (log->copies[i].place, place) == 0)
      return (int)i;
  return -1;
}

static void
read_voter (struct dm_log *log, const char *place, struct block_device *bdev, struct log_find *find)
{
  struct log_writer writer = { 0 };
  struct io_region region = { .bdev = bdev };

  pthread_mutex_lock (&log->lock);
  const int i = find_place (log, place);
  if (i >= 0) {
    region.sector = log->copies[i].region.sector;
    region.count = log->copies[i].region.count;
  }
  pthread_mutex_unlock (&log->lock);
  *find = (struct log_find){ .what = LOG_FIND_UNREADABLE };
  if (i >= 0 && log_writer_init (&writer))
    log_find_copy (&region, writer.buffer, writer.checksum, find);
  log_writer_fini (&writer);
}

/* The label of a copy that is being written again shows what its writer had committed. */
static bool
is_of_rival (const struct dm_log *log, const struct log_find *find)
{
  if (find->what == LOG_FIND_VALID)
    return memcmp (find->super.uuid, log->uuid, LOG_UUID) == 0 &&
           term_supersedes (&find->super.term, &log->term);
  return log_is_unfinished (find, log->uuid) && find->known.term > log->term.number;
}

/* Locked and leading. */
static bool
has_its_vote (const struct dm_log *log, const struct log_copy *copy, const struct log_find *find)
{
  return find->labelled && memcmp (find->label_uuid, log->uuid, LOG_UUID) == 0 &&
         find->number == copy->number && log_has_vote (find, &log->super) &&
         (find->what != LOG_FIND_VALID || log_knows_no_more (&find->super, &log->super));
}

/* Only this thread changes the term.  A commit that hangs does not delay the news of a takeover. */
bool
log_rivals_have_written (struct dm_log *log, const char *place, struct block_device *bdev,
                         unsigned long *votes)
{
  struct log_find find;

  read_voter (log, place, bdev, &find);
  if (is_of_rival (log, &find))
    return true;
  if (votes == NULL)
    return false;
  pthread_mutex_lock (&log->lock);
  log_wait_to_lead (log); /* the leader owns log->super */
  const int i = find_place (log, place);
  if (i >= 0 && has_its_vote (log, &log->copies[i], &find))
    *votes |= 1UL << i;
  log_end_to_lead (log);
  pthread_mutex_unlock (&log->lock);
  return false;
}

bool
log_rivals_are_majority (struct dm_log *log, unsigned long votes)
{
  pthread_mutex_lock (&log->lock);
  const bool are_enough = log_are_enough (log, votes);
  pthread_mutex_unlock (&log->lock);
  return are_enough;
}

uint64_t
log_rivals_highest (const struct log_rivals *r, const struct dm_log *log)
{
  return MAX (__atomic_load_n (&r->highest, __ATOMIC_ACQUIRE), dm_log_last_term (log));
}

/* A voter that stays away no longer counts as outbid: the rival has committed nothing there. */
void
log_rivals_resume (struct log_rivals *r, struct dm_log *log, uint64_t number)
{
  pthread_mutex_lock (&log->lock);
  log_wait_to_lead (log);
  if (!log->dead)
    log_died (log);
  __atomic_store_n (&log->term.number, number, __ATOMIC_RELEASE);
  __atomic_store_n (&log->reserved, 0, __ATOMIC_RELEASE);
  log->super.term = log->term;
  log->super.reserved = 0;
  log_unconfirm (log);
  for (unsigned int i = 0; i < log->num_copies; i++)
    if (is_on_leg_server (&log->copies[i]))
      __atomic_store_n (&log->copies[i].region.bdev->outbid, false, __ATOMIC_RELAXED);
  log_end_to_lead (log);
  pthread_mutex_unlock (&log->lock);
  r->since = 0;
}

bool
log_rivals_yield (struct dm_log *log)
{
  pthread_mutex_lock (&log->lock);
  log->has_yielded = true;
  pthread_mutex_unlock (&log->lock);
  return clock_now () >= dm_log_old_lease_ends (log);
}

void
log_rivals_inherit (struct dm_log *log, const char *owner)
{
  pthread_mutex_lock (&log->lock);
  if (*owner != '\0' && strcmp (owner, log->predecessor.owner) == 0)
    __atomic_store_n (&log->old_lease_ends, 0, __ATOMIC_RELEASE);
  pthread_mutex_unlock (&log->lock);
}

/* Reserve this many term numbers after the server's own. */
static bool
reserve (struct dm_log *log, uint32_t count)
{
  pthread_mutex_lock (&log->lock);
  log_wait_to_lead (log);
  if (!log->dead) {
    log->super.reserved = count;
    log->super_wanted++;
    log_run_commit (log);
  }
  const bool ok = !log->dead;
  if (ok)
    __atomic_store_n (&log->reserved, count, __ATOMIC_RELEASE);
  log_end_to_lead (log);
  pthread_mutex_unlock (&log->lock);
  return ok;
}

enum log_contest
log_rivals_settle (struct log_rivals *r, struct dm_log *log, uint64_t timeout)
{
  const uint64_t highest = __atomic_load_n (&r->highest, __ATOMIC_ACQUIRE), now = clock_now ();

  if (highest < dm_log_last_term (log))
    return LOG_CONTEST_NONE;
  if (log_rivals_have_won (r, log))
    return LOG_CONTEST_LOST;

  const bool is_cut_off = !dm_log_may_read (log, 0, 0);
  if (r->since == 0 || r->is_cut_off != is_cut_off)
    r->since = now;
  r->is_cut_off = is_cut_off;
  if (now - r->since < timeout)
    return LOG_CONTEST_OPEN;
  if (is_cut_off)
    return have_a_voter (r, log) ? LOG_CONTEST_LOST : LOG_CONTEST_OPEN;
  if (highest >= TERM_MAX - 1 || highest - log->term.number >= UINT32_MAX)
    return LOG_CONTEST_DRAW;
  if (!reserve (log, highest + 1 - log->term.number))
    return LOG_CONTEST_OPEN;
  r->since = 0;
  return LOG_CONTEST_WON;
}
