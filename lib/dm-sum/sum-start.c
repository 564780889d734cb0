/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Making the checksums of a mirror, their start and their end, and turning them on and off. */

#include <config.h>

#include <errno.h>

#include "base/notice.h"
#include "dm-sum/sum-private.h"

struct dm_sum *
dm_sum_new (struct dm_log *log, const struct dm_sum_store *store, uint64_t cache)
{
  struct dm_sum *s = g_new0 (struct dm_sum, 1);
  uint64_t most = sum_pages (dm_sum_blocks (dm_log_largest (log)));

  s->log = log;
  s->store = *store;
  s->chunk = dm_log_chunk (log) / DM_SUM_SECTORS;
  s->blocks = dm_sum_blocks (dm_log_volume (log));
  s->max_pages = CLAMP (cache / sizeof *s->pages, 1, MIN (most, G_MAXINT));
  s->ticket = DM_SUM_NO_TICKET + 1;
  s->table = g_hash_table_new (NULL, NULL);
  pthread_mutex_init (&s->tending, NULL);
  pthread_mutex_init (&s->lock, NULL);
  pthread_cond_init (&s->idle, NULL);
  return s;
}

void
dm_sum_free (struct dm_sum *s)
{
  unsigned int i;

  if (s == NULL)
    return;
  for (i = 0; i < SUM_MAX_COPIES; i++)
    if (s->copies[i].region.bdev != NULL)
      s->store.close (s->store.context, &s->copies[i].region, !s->on);
  pthread_cond_destroy (&s->idle);
  pthread_mutex_destroy (&s->lock);
  pthread_mutex_destroy (&s->tending);
  g_hash_table_destroy (s->table);
  g_free (s->doubtful);
  g_free (s->lacking);
  g_free (s->pages);
  g_free (s);
}

/* Locked.  The kernel provides the memory only as it is used. */
static bool
allocate (struct dm_sum *s)
{
  uint64_t words = dm_log_largest (s->log) / dm_log_chunk (s->log) / 64 + 1;

  if (s->pages == NULL)
    s->pages = g_try_new0 (struct sum_page, s->max_pages);
  if (s->doubtful == NULL)
    s->doubtful = g_try_new0 (uint64_t, words);
  if (s->lacking == NULL)
    s->lacking = g_try_new0 (uint64_t, words);
  return s->pages != NULL && s->doubtful != NULL && s->lacking != NULL;
}

bool
dm_sum_is_on (const struct dm_sum *s)
{
  return s != NULL && __atomic_load_n (&s->on, __ATOMIC_ACQUIRE);
}

/* Locked, but for the I/O.  Each start takes a new token, so that no copy of another history of the log has it. */
static void
load (struct dm_sum *s, uint64_t token, bool believe)
{
  bool had_sums = dm_log_sums (s->log) != 0;

  s->header = (struct sum_header) { .token = token, .before = token };
  if (had_sums && believe)
    sum_load_copies (s, token);
  if (s->current != 0)
    sum_doubt_dirty (s);        /* I2 */
  else if (had_sums)
    notice (dm_log_sink (s->log), NOTICE_SUMS_LOST, -1, NULL,
            "%s: reads are not verified until the checksums have been taken anew from "
            "the regions", believe ? "no copy of the checksums is up to date" :
            "the regions may have been written without the copies of the log that are there");
}

int
dm_sum_start (struct dm_sum *s, bool on, bool believe)
{
  uint64_t token = on ? sum_random () : 0;
  bool ok;

  pthread_mutex_lock (&s->tending);
  pthread_mutex_lock (&s->lock);
  ok = !on || allocate (s);
  s->on = on && ok;
  if (s->on)
    load (s, token, believe);
  pthread_mutex_unlock (&s->lock);
  pthread_mutex_unlock (&s->tending);
  if (ok && token != dm_log_sums (s->log))
    dm_log_set_sums (s->log, token); /* if the log cannot be written, dm_log_start tells */
  return ok ? 0 : -ENOMEM;
}

/* Locked. */
static void
retry_now (struct dm_sum *s)
{
  unsigned int i;

  for (i = 0; i < SUM_MAX_COPIES; i++)
    s->copies[i].retry_at = 0;
}

/* Called with tending.  Writes go on meanwhile.  They are dirty until dm_sum_sync has had tending, and the log has the
 * new token before any chunk becomes clean: so a crash finds the old copies true, or does not believe them.
 */
static int
turn (struct dm_sum *s, bool on)
{
  uint64_t token = on ? sum_random () : 0;
  bool ok;

  pthread_mutex_lock (&s->lock);
  ok = !on || allocate (s);
  if (ok) {
    sum_forget_all (s);
    __atomic_store_n (&s->on, on, __ATOMIC_RELEASE);
    retry_now (s);
    sum_close_unused (s);
  }
  pthread_mutex_unlock (&s->lock);
  if (!ok)
    return -ENOMEM;
  s->header = (struct sum_header) { .token = token, .before = token };
  return dm_log_set_sums (s->log, token);
}

int
dm_sum_turn (struct dm_sum *s, bool on)
{
  int r;

  pthread_mutex_lock (&s->tending);
  r = on == dm_sum_is_on (s) ? 0 : turn (s, on);
  pthread_mutex_unlock (&s->tending);
  return r;
}

bool
dm_sum_tend (struct dm_sum *s)
{
  bool more;

  pthread_mutex_lock (&s->tending);
  pthread_mutex_lock (&s->lock);
  more = sum_tend (s);
  pthread_mutex_unlock (&s->lock);
  pthread_mutex_unlock (&s->tending);
  return more;
}

static bool
is_only_copy (struct dm_sum *s, const char *place)
{
  bool only;

  pthread_mutex_lock (&s->lock);
  only = __builtin_popcountl (s->current) == 1 && g_strcmp0 (s->copies[__builtin_ctzl (s->current)].place, place) == 0;
  pthread_mutex_unlock (&s->lock);
  return only;
}

bool
dm_sum_hand_over (struct dm_sum *s, const char *place)
{
  pthread_mutex_lock (&s->lock);
  retry_now (s);
  pthread_mutex_unlock (&s->lock);
  while (is_only_copy (s, place) && dm_sum_tend (s))
    ;
  return !is_only_copy (s, place);
}

bool
dm_sum_close_unused (struct dm_sum *s)
{
  bool all;

  pthread_mutex_lock (&s->lock);
  all = sum_close_unused (s);
  pthread_mutex_unlock (&s->lock);
  return all;
}

/* Locked. */
static unsigned int
count_wanted (const struct dm_sum *s)
{
  const char *places[SUM_MAX_COPIES];
  unsigned int n = 0;

  dm_log_current_places (s->log, places);
  for (unsigned int i = 0; i < SUM_MAX_COPIES; i++)
    n += s->current & 1UL << i ||
      (places[i] != NULL && !(s->copies[i].impossible && s->copies[i].place == places[i]));
  return n;
}

void
dm_sum_get_status (struct dm_sum *s, struct dm_sum_status *status)
{
  pthread_mutex_lock (&s->lock);
  *status = (struct dm_sum_status) {
    .on = s->on, .copies = __builtin_popcountl (s->current), .filled = s->filled,
    .wanted = s->on ? count_wanted (s) : 0,
  };
  pthread_mutex_unlock (&s->lock);
}

bool
dm_sum_is_held_open (struct dm_sum *s, const char *place)
{
  bool held = false;

  pthread_mutex_lock (&s->lock);
  for (unsigned int i = 0; i < SUM_MAX_COPIES; i++)
    held = held || (s->copies[i].held_open && s->copies[i].place == place);
  pthread_mutex_unlock (&s->lock);
  return held;
}
