/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Creating, starting and freeing the checksums of a mirror; turning them on and off; growth; and
 * queries about their copies.
 */

#include <config.h>

#include <errno.h>
#include <string.h>
#include <unistd.h>

#include "dm-io/window.h"
#include "dm-sum/sum-private.h"

/* The journal has at least LEAST_JOURNAL pages.  It has at most JOURNAL_TIMES as many as the table,
 * and at most this fraction of the cache.
 */
#define LEAST_JOURNAL 4
#define JOURNAL_TIMES 32
#define JOURNAL_PART 8

/* Scattered writes are twice as fast if their pages fit into the cache. */
uint64_t
dm_sum_default_cache (void)
{
  const long pages = sysconf (_SC_PHYS_PAGES);
  const uint64_t memory = pages > 0 ? (uint64_t)pages * (uint64_t)sysconf (_SC_PAGESIZE) : 0;

  return CLAMP (memory / 64, DM_SUM_CACHE, 4 * DM_SUM_CACHE);
}

struct dm_sum *
dm_sum_new (struct dm_log *log, const struct dm_sum_store *store, uint64_t cache)
{
  struct dm_sum *s = g_new0 (struct dm_sum, 1);

  s->log = log;
  s->store = *store;
  s->chunk = dm_log_chunk (log) / DM_SUM_SECTORS;
  s->blocks = dm_sum_blocks (dm_log_volume (log));
  s->max_pages = CLAMP (cache / sizeof (struct sum_page), 1, G_MAXINT);
  s->journal.pages = MIN (JOURNAL_TIMES * sum_pages (s->blocks), cache / JOURNAL_PART / SUM_PAGE);
  s->journal.pages = CLAMP (s->journal.pages, LEAST_JOURNAL, SUM_DUPLICATE_AT);
  s->journal.version = 1;
  s->journal.seed = sum_random () >> 2; /* a sequence has 63 bits */
  s->ticket = DM_SUM_NO_TICKET + 1;
  s->run = 1;
  s->exact = true;
  s->unstored_from = UINT64_MAX;
  s->pages = g_ptr_array_new_with_free_func (g_free);
  s->table = g_hash_table_new (NULL, NULL);
  s->pending = g_hash_table_new_full (NULL, NULL, NULL, g_free);
  s->batches = g_hash_table_new (NULL, NULL);
  s->before = g_hash_table_new (NULL, NULL);
  sum_suspects_reset (s);
  pthread_mutex_init (&s->maintenance, NULL);
  pthread_mutex_init (&s->lock, NULL);
  pthread_cond_init (&s->idle, NULL);
  return s;
}

void
dm_sum_free (struct dm_sum *s)
{
  if (s == NULL)
    return;
  sum_reap (s, true);
  sum_memory_free (s, !s->on);
  for (unsigned int i = 0; i < SUM_MAX_COPIES; i++)
    if (s->copies[i].region.bdev != NULL)
      s->store.close (s->store.context, &s->copies[i].region, !s->on);
  pthread_cond_destroy (&s->idle);
  pthread_mutex_destroy (&s->lock);
  pthread_mutex_destroy (&s->maintenance);
  g_hash_table_destroy (s->batches);
  g_hash_table_destroy (s->before);
  g_hash_table_destroy (s->pending);
  g_hash_table_destroy (s->table);
  g_ptr_array_unref (s->pages);
  g_free (s->journal.ring);
  g_free (s->directory);
  g_free (s->group_changed);
  g_free (s->doubtful);
  sum_suspects_free (s);
  sum_digests_end (s);
  g_free (s->lacking);
  g_free (s);
}

/* Give *BITS a bit for each chunk of so many blocks. */
static bool
resize_bits (const struct dm_sum *s, uint64_t **bits, uint64_t blocks)
{
  uint64_t *larger = g_try_malloc0_n (blocks / s->chunk / 64 + 1, sizeof *larger);

  if (larger == NULL)
    return false;
  if (*bits != NULL)
    memcpy (larger, *bits, (s->blocks / s->chunk / 64 + 1) * sizeof *larger);
  g_free (*bits);
  *bits = larger;
  return true;
}

/* The kernel provides the memory only as it is used. */
static bool
allocate (struct dm_sum *s, uint64_t blocks)
{
  if (s->journal.ring == NULL)
    s->journal.ring = g_try_malloc0 (s->journal.pages * SUM_PAGE);
  return s->journal.ring != NULL && resize_bits (s, &s->doubtful, blocks) &&
         resize_bits (s, &s->lacking, blocks) && sum_directory_resize (s, blocks);
}

bool
dm_sum_is_on (const struct dm_sum *s)
{
  return s != NULL && __atomic_load_n (&s->on, __ATOMIC_ACQUIRE);
}

uint64_t
dm_sum_version (struct dm_sum *s)
{
  if (s == NULL)
    return 0;
  pthread_mutex_lock (&s->lock);
  const uint64_t version = s->lapses + s->lapses_repaired;
  pthread_mutex_unlock (&s->lock);
  return version;
}

bool
dm_sum_was_kept (const struct dm_sum *s)
{
  return s != NULL && s->was_kept && !s->limited;
}

bool
dm_sum_load (struct dm_sum *s, bool on, const struct dm_sum_past *past, char **error)
{
  sum_lock_both (s);
  bool ok = !on || allocate (s, s->blocks);
  if (!ok)
    *error = g_strdup ("not enough memory for the checksums; say integrity-cache= with less");
  s->on = on;
  s->token = s->token_before = on ? sum_random () : 0;
  if (ok && on && dm_log_sums (s->log) != 0)
    ok = sum_load (s, past, error);
  sum_unlock_both (s);
  return ok;
}

/* Each start takes a new token, so that no copy of another history of the log has it. */
void
dm_sum_start (struct dm_sum *s)
{
  sum_lock_both (s);
  sum_begin_run (s);
  sum_unlock_both (s);
  if (s->token != dm_log_sums (s->log))
    dm_log_set_sums (s->log, s->token); /* dm_log_start reports a failure */
}

static void
retry_now (struct dm_sum *s)
{
  s->retry_at = 0;
  for (unsigned int i = 0; i < SUM_MAX_COPIES; i++)
    s->copies[i].retry_at = 0;
}

void
dm_sum_retry_now (struct dm_sum *s)
{
  pthread_mutex_lock (&s->lock);
  retry_now (s);
  pthread_mutex_unlock (&s->lock);
}

static int
record_token (struct dm_sum *s, uint64_t token)
{
  pthread_mutex_unlock (&s->lock);
  const int r = dm_log_set_sums (s->log, token);
  pthread_mutex_lock (&s->lock);
  return r;
}

/* Writes go on meanwhile.  The log has the new token before any chunk becomes clean, so after a
 * crash the old copies are either still right, or not believed.
 */
static int
turn (struct dm_sum *s, bool on)
{
  if (on && !allocate (s, s->blocks))
    return -ENOMEM;
  const uint64_t token = on ? sum_random () : 0, before = dm_log_sums (s->log);

  /* First the log: a copy that has its token must miss no write. */
  if (!on && record_token (s, 0) < 0) {
    record_token (s, before);
    return -EIO;
  }
  dm_log_use_journal (s->log, 0);
  sum_drop_copies (s, s->written);
  sum_forget_pages (s);
  sum_void_tickets (s);
  s->filled = 0;
  s->alone = false;
  s->token = s->token_before = token;
  __atomic_store_n (&s->on, on, __ATOMIC_RELEASE);
  retry_now (s);
  sum_close_unused (s);
  return on ? record_token (s, token) : 0;
}

int
dm_sum_turn (struct dm_sum *s, bool on)
{
  sum_lock_both (s);
  if (on == s->on)
    retry_now (s);
  const int r = on == s->on ? 0 : turn (s, on);
  sum_unlock_both (s);
  return r;
}

/* Copies that cannot grow are dropped, unless none can. */
static int
grow_copies (struct dm_sum *s, uint64_t blocks)
{
  char *errors[SUM_MAX_COPIES] = { NULL };
  unsigned long failed = 0;

  FOR_EACH_COPY (i, s->written & ~s->failing)
    if (s->written & 1UL << i &&
        sum_open_copy (s, i, s->copies[i].base + sum_end_at (blocks), &errors[i]) < 0)
      failed |= 1UL << i;
    else if (s->written & 1UL << i && !sum_reserve_directory (s, i, blocks)) {
      errors[i] = g_strdup (g_strerror (ENOSPC));
      failed |= 1UL << i;
    }
  const bool ok = s->current == 0 || (sum_usable (s) & ~failed) != 0;
  FOR_EACH_COPY (i, failed) {
    if (ok)
      sum_fail_copy (s, i, errors[i]);
    else if (errors[i] != NULL)
      g_warning ("the checksums beside log copy %s: %s", s->copies[i].location, errors[i]);
    g_free (errors[i]);
  }
  if (ok)
    sum_drop_copies (s, failed | s->failing);
  return ok ? 0 : failed != 0 ? -ENOSPC : -EIO;
}

int
dm_sum_grow (struct dm_sum *s, sector_t volume)
{
  const uint64_t blocks = dm_sum_blocks (volume);
  int r = 0;

  sum_lock_both (s);
  const uint64_t before = s->blocks;
  if (blocks > before && (s->on || s->journal.ring != NULL))
    r = allocate (s, blocks) ? grow_copies (s, blocks) : -ENOMEM;
  if (r == 0 && blocks > before) {
    s->blocks = blocks;
    sum_forget_reservations (s);
    sum_forget_beyond (s, before);
    r = sum_sync (s) ? 0 : -EIO;
  }
  sum_unlock_both (s);
  return r;
}

/*----------------------------------------------------------------------
 * The copies
 */

bool
dm_sum_maintain (struct dm_sum *s)
{
  sum_lock_both (s);
  __atomic_store_n (&s->crowded, false, __ATOMIC_RELAXED);
  const bool more = sum_maintain (s);
  sum_unlock_both (s);
  return more;
}

void
dm_sum_make_writable (struct dm_sum *s)
{
  pthread_mutex_lock (&s->lock);
  if (sum_usable (s) == 0)
    sum_await_ready (s);
  pthread_mutex_unlock (&s->lock);
}

bool
dm_sum_wants_maintenance (struct dm_sum *s)
{
  return __atomic_load_n (&s->crowded, __ATOMIC_RELAXED) &&
         __atomic_exchange_n (&s->crowded, false, __ATOMIC_RELAXED);
}

static bool
is_only_copy (struct dm_sum *s, const char *location)
{
  unsigned long others = sum_usable (s) & ~s->headless;
  bool is_current = false;

  FOR_EACH_COPY (i, s->current)
    if (g_strcmp0 (sum_location (s, &s->copies[i]), location) == 0) {
      is_current = true;
      others &= ~(1UL << i);
    }
  return is_current && others == 0;
}

bool
dm_sum_hand_over (struct dm_sum *s, const char *location)
{
  pthread_mutex_lock (&s->lock);
  retry_now (s);
  for (bool more = true; more && is_only_copy (s, location);) {
    pthread_mutex_unlock (&s->lock);
    more = dm_sum_maintain (s);
    pthread_mutex_lock (&s->lock);
  }
  const bool ok = !is_only_copy (s, location);
  pthread_mutex_unlock (&s->lock);
  return ok;
}

/* If the lead leaves, no journal counts as complete after a crash until a sync has named the next
 * lead.  The holder of the maintenance lock may hang on another copy, and is not waited for.
 */
bool
dm_sum_close_unused (struct dm_sum *s)
{
  const bool may_sync = pthread_mutex_trylock (&s->maintenance) == 0;

  pthread_mutex_lock (&s->lock);
  sum_follow_log (s);
  if (may_sync && !sum_is_ready (s))
    sum_sync (s);
  if (may_sync)
    pthread_mutex_unlock (&s->maintenance);
  const bool all = sum_close_unused (s) && (may_sync || s->current == 0 || sum_is_ready (s));
  pthread_mutex_unlock (&s->lock);
  return all;
}

static unsigned int
count_wanted (const struct dm_sum *s)
{
  const char *locations[SUM_MAX_COPIES];
  unsigned int n = 0;

  dm_log_current_places (s->log, locations);
  for (unsigned int i = 0; i < SUM_MAX_COPIES; i++) {
    bool wanted = locations[i] != NULL;

    for (unsigned int copy = 0; wanted && copy < SUM_MAX_COPIES; copy++)
      wanted = !s->copies[copy].impossible || s->copies[copy].location != locations[i];
    n += wanted;
  }
  return n;
}

void
dm_sum_get_status (struct dm_sum *s, struct dm_sum_status *status)
{
  unsigned int copies = 0;

  pthread_mutex_lock (&s->lock);
  const unsigned int wanted = s->on ? count_wanted (s) : 0;

  sum_follow_log (s); /* a copy that is no longer wanted must not make up for one that is missing */
  FOR_EACH_COPY (i, sum_usable (s) & ~s->headless)
    copies += !s->copies[i].reported && !window_is_stale (s->copies[i].region.bdev);
  *status = (struct dm_sum_status){ .on = s->on,
                                    .refusing = s->current != 0 && copies == 0 &&
                                                (sum_usable (s) & s->headless) == 0,
                                    .alone = s->alone,
                                    .lack_room = s->lacks_room && s->num_unstored > 0,
                                    .copies = copies,
                                    .wanted = MAX (wanted, copies),
                                    .filled = s->filled };
  pthread_mutex_unlock (&s->lock);
}

bool
dm_sum_is_held_open (struct dm_sum *s, const char *location)
{
  bool held = false;

  pthread_mutex_lock (&s->lock);
  for (unsigned int i = 0; i < SUM_MAX_COPIES; i++)
    held = held || (s->copies[i].held_open && s->copies[i].location == location);
  pthread_mutex_unlock (&s->lock);
  return held;
}
