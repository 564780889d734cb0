/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The log of a mirror that runs: what is durable when (W1, W2, W3, R4), how threads share
 * commits, and how legs leave and join.  Leases and stamps are in test-log-lease.c, copies that
 * fail in test-log-failures.c, and loading the log in test-log-load.c.
 */

#include <config.h>

#include "log-changes.h"
#include "log-fixture.h"

/*----------------------------------------------------------------------
 * Order
 */

/* W1: when dm_log_begin returns, the dirty bit is durable on all copies.  The second write to
 * the chunk costs no I/O.
 */
static void
test_w1_dirty_is_durable (void)
{
  struct logs f;
  unsigned int i;

  logs_make (&f, 2);
  logs_clear_traces (&f);
  g_assert_cmpuint (chunk_begin (f.log, 5), ==, 0);
  logs_assert_trace (&f, "W3 ");
  for (i = 0; i < 2; i++) {
    mock_power_cut (f.where[i].bdev, i);
    g_assert_cmphex (copy_word (&f, i, DIRTY_BLOCK), ==, 1 << 5);
  }
  g_assert_cmpuint (chunk_begin (f.log, 5), ==, 0);
  logs_assert_trace (&f, "");
  dm_log_end (f.log, 5 * CHUNK, 1);
  dm_log_end (f.log, 5 * CHUNK, 1);
  logs_close (&f);
}

/* A write over several chunks, up to the last one, which is shorter. */
static void
test_w1_many_chunks (void)
{
  unsigned long absent;
  struct logs f;
  unsigned int i;

  logs_make (&f, 1);
  g_assert_cmpint (dm_log_begin (f.log, 60 * CHUNK + 1, VOLUME -
                                 (60 * CHUNK + 1), &absent), ==, 0);
  for (i = 0; i < CHUNKS; i++)
    g_assert_cmpint (chunk_is_dirty (f.log, i), ==, i >= 60);
  dm_log_end (f.log, 60 * CHUNK + 1, VOLUME - (60 * CHUNK + 1));
  logs_load (&f, 1);
  for (i = 0; i < CHUNKS; i++)
    g_assert_cmpint (chunk_is_dirty (f.log, i), ==, i >= 60);
  logs_close (&f);
}

/* W3, R4: when dm_log_drop returns, the chunk is durably out of sync on the leg, and then the
 * leg's state is.
 */
static void
test_w3_drop_is_durable (void)
{
  struct logs f;
  unsigned int i;

  logs_make (&f, 2);
  chunk_begin (f.log, 1);
  logs_clear_traces (&f);
  g_assert_cmpint (commit_drop (f.log, 1 << 1), ==, 0);
  logs_assert_trace (&f, "W7 W1 W130 ");  /* the third superblock, in the second slot */
  for (i = 0; i < 2; i++) {
    mock_power_cut (f.where[i].bdev, i);
    g_assert_cmphex (copy_word (&f, i, OUT_OF_SYNC_BLOCK (1)), ==, 1 << 1);
    g_assert_cmpint (copy_super (&f, i).legs[1].state, ==, DM_LOG_OUT_OF_SYNC);
    g_assert_cmpint (copy_super (&f, i).legs[0].state, ==, DM_LOG_IN_SYNC);
  }
  dm_log_end (f.log, CHUNK, 1);

  /* From now on what is written is out of sync there.  Two blocks apart need a flush. */
  g_assert_cmphex (chunk_begin (f.log, 9), ==, 1 << 1);
  logs_assert_trace (&f, "w3 w7 f ");
  g_assert_true (chunk_is_out_of_sync (f.log, 1, 9));
  g_assert_false (chunk_is_out_of_sync (f.log, 0, 9));
  dm_log_end (f.log, 9 * CHUNK, 1);

  /* Nothing new: no I/O. */
  g_assert_cmpint (commit_drop (f.log, 0), ==, 0);
  logs_assert_trace (&f, "");
  logs_close (&f);
}

/* A chunk is dirty and then clean before a leg is dropped, so it is not out of sync there.  The
 * next write to the chunk records that it is.
 */
static void
test_w3_absent_lacks_what_is_dirty_already (void)
{
  struct logs f;

  logs_make (&f, 1);
  chunk_write (f.log, 2);
  chunks_clean (f.log);
  g_assert_cmpint (commit_drop (f.log, 1 << 2), ==, 0);
  g_assert_false (chunk_is_out_of_sync (f.log, 2, 2));
  chunk_write (f.log, 2);
  g_assert_cmphex (copy_word (&f, 0, OUT_OF_SYNC_BLOCK (2)), ==, 1 << 2);
  chunks_clean (f.log);
  g_assert_cmphex (copy_word (&f, 0, DIRTY_BLOCK), ==, 0);
  g_assert_cmphex (copy_word (&f, 0, OUT_OF_SYNC_BLOCK (2)), ==, 1 << 2);
  logs_close (&f);
}

/* W2: a chunk stays dirty while a write is in flight there, and if it was written since it was
 * chosen.
 */
static void
test_w2_only_idle_chunks_are_cleaned (void)
{
  struct logs f;

  logs_make (&f, 1);
  chunk_write (f.log, 1);
  chunk_write (f.log, 2);
  chunk_begin (f.log, 3);
  g_assert_cmpuint (dm_log_clean_begin (f.log), ==, 0);
  g_assert_cmpuint (dm_log_clean_begin (f.log), ==, 2);
  chunk_write (f.log, 2);       /* since it was chosen */
  g_assert_cmpint (dm_log_clean_end (f.log), ==, 0);
  g_assert_cmphex (copy_word (&f, 0, DIRTY_BLOCK), ==, 1 << 2 | 1 << 3);

  dm_log_end (f.log, 3 * CHUNK, 1);
  dm_log_clean_begin (f.log);
  chunk_begin (f.log, 3);
  g_assert_cmpuint (dm_log_clean_begin (f.log), ==, 1);
  dm_log_end (f.log, 3 * CHUNK, 1);
  g_assert_cmpint (dm_log_clean_end (f.log), ==, 0);
  g_assert_cmphex (copy_word (&f, 0, DIRTY_BLOCK), ==, 1 << 3);
  dm_log_clean_begin (f.log);
  g_assert_cmpuint (dm_log_clean_begin (f.log), ==, 1);
  g_assert_cmpint (dm_log_clean_end (f.log), ==, 0);
  g_assert_false (dm_log_is_dirty (f.log));
  g_assert_cmphex (copy_word (&f, 0, DIRTY_BLOCK), ==, 0);
  logs_close (&f);
}

/* A thread that begins a write to a chunk, which nobody has ended yet. */
struct writer {
  struct dm_log *log;
  uint64_t chunk;
  pthread_t thread;
  bool done;                    /* atomic */
};

static void *
write_one (void *context)
{
  struct writer *w = context;

  chunk_begin (w->log, w->chunk);
  __atomic_store_n (&w->done, true, __ATOMIC_SEQ_CST);
  return NULL;
}

static void
start_writer (struct writer *w, struct dm_log *log, uint64_t chunk)
{
  *w = (struct writer) { .log = log, .chunk = chunk };
  g_assert_cmpint (pthread_create (&w->thread, NULL, write_one, w), ==, 0);
}

static void *
clean_one (void *context)
{
  g_assert_cmpint (dm_log_clean_end (context), ==, 0);
  return NULL;
}

/* A commit is clearing a dirty bit when a new write to the chunk begins: dm_log_begin waits until
 * the bit is durable again.
 */
static void
test_w2_cleared_bits_are_not_durable (void)
{
  struct mock_gate gate = MOCK_GATE_INIT (0);
  const struct mock_fault hold = {
    .ops = MOCK_WRITE, .times = 1, .gate = &gate
  };
  pthread_t cleaner;
  struct writer w;
  struct logs f;

  logs_make (&f, 1);
  chunk_write (f.log, 4);
  dm_log_clean_begin (f.log);
  g_assert_cmpuint (dm_log_clean_begin (f.log), ==, 1);
  mock_fault (f.where[0].bdev, &hold);
  g_assert_cmpint (pthread_create (&cleaner, NULL, clean_one, f.log), ==, 0);
  mock_gate_await (&gate, 1);
  start_writer (&w, f.log, 4);
  g_usleep (20000);
  g_assert_false (__atomic_load_n (&w.done, __ATOMIC_SEQ_CST));
  mock_gate_open (&gate);
  pthread_join (cleaner, NULL);
  pthread_join (w.thread, NULL);
  g_assert_cmphex (copy_word (&f, 0, DIRTY_BLOCK), ==, 1 << 4);
  dm_log_end (f.log, 4 * CHUNK, 1);
  logs_close (&f);
}

static void *
drop_one (void *context)
{
  g_assert_cmpint (commit_drop (context, 1 << 1), ==, 0);
  return NULL;
}

/* On the copy the chunk is still out of sync on a leg that has joined since.  The leg is dropped
 * again: dm_log_begin also waits until the leg's state is durable.
 */
static void
test_w3_state_is_durable_too (void)
{
  struct mock_gate gate = MOCK_GATE_INIT (0);
  const struct mock_fault hold = {
    .ops = MOCK_WRITE, .times = 1, .gate = &gate,
    .offset = 0, .length = 2 * LOG_BLOCK,
  };
  pthread_t dropper;
  struct writer w;
  struct logs f;

  logs_make (&f, 1);
  g_assert_cmpint (commit_drop (f.log, 1 << 1), ==, 0);
  chunk_write (f.log, 4);
  commit_recover (f.log, 1, NULL);
  dm_log_copied (f.log, 1, 4, 5);
  g_assert_cmpint (commit_join (f.log, 1, NULL), ==, 0);
  g_assert_cmphex (copy_word (&f, 0, OUT_OF_SYNC_BLOCK (1)), ==, 1 << 4);
  mock_fault (f.where[0].bdev, &hold);
  g_assert_cmpint (pthread_create (&dropper, NULL, drop_one, f.log), ==, 0);
  mock_gate_await (&gate, 1);
  start_writer (&w, f.log, 4);
  g_usleep (20000);
  g_assert_false (__atomic_load_n (&w.done, __ATOMIC_SEQ_CST));
  mock_gate_open (&gate);
  pthread_join (dropper, NULL);
  pthread_join (w.thread, NULL);
  dm_log_end (f.log, 4 * CHUNK, 1);
  logs_close (&f);
}

/* Bits that replace others are durable before the others are cleared: a chunk becomes clean while
 * a leg that could not be flushed is being dropped.
 */
static void
test_sets_come_before_clears (void)
{
  struct logs f;

  logs_make (&f, 1);
  chunk_write (f.log, 1);
  chunk_write (f.log, 2);
  chunks_clean (f.log);
  chunk_write (f.log, 1);
  dm_log_clean_begin (f.log);
  dm_log_clean_begin (f.log);
  logs_clear_traces (&f);
  g_assert_cmpint (commit_drop (f.log, 1 << 0), ==, 0);
  commit_recover (f.log, 0, NULL);
  g_assert_cmpint (dm_log_clean_end (f.log), ==, 0);
  logs_assert_trace (&f, "W5 W1 W130 W3 ");

  /* The same in one commit. */
  chunk_write (f.log, 6);
  dm_log_clean_begin (f.log);
  dm_log_clean_begin (f.log);
  dm_log_copied (f.log, 0, 1, 2);
  logs_clear_traces (&f);
  pthread_mutex_lock (&f.log->lock);
  f.log->out_of_sync[1].wanted[0] |= 1 << 6;
  log_flag_block (f.log->sets, OUT_OF_SYNC_BLOCK (1));
  f.log->super_wanted++;
  pthread_mutex_unlock (&f.log->lock);
  g_assert_cmpint (dm_log_clean_end (f.log), ==, 0);
  logs_assert_trace (&f, "W7 W1 W130 w3 w5 f ");
  logs_close (&f);
}

/* In one block some bits are set and others cleared: these are not cleared before all new bits are
 * durable.
 */
static void
test_sets_come_before_clears_in_a_block (void)
{
  struct mock_gate gate = MOCK_GATE_INIT (0);
  const struct mock_fault hold = {
    .ops = MOCK_WRITE, .after = 1, .times = 1, .gate = &gate
  };
  pthread_t cleaner;
  struct logs f;

  logs_make (&f, 1);
  chunk_write (f.log, 1);
  dm_log_clean_begin (f.log);
  g_assert_cmpuint (dm_log_clean_begin (f.log), ==, 1);
  pthread_mutex_lock (&f.log->lock);
  f.log->dirty.wanted[0] |= 1 << 9;
  log_flag_block (f.log->sets, DIRTY_BLOCK);
  pthread_mutex_unlock (&f.log->lock);
  mock_fault (f.where[0].bdev, &hold);
  g_assert_cmpint (pthread_create (&cleaner, NULL, clean_one, f.log), ==, 0);
  mock_gate_await (&gate, 1);
  g_assert_cmphex (copy_word (&f, 0, DIRTY_BLOCK), ==, 1 << 1 | 1 << 9);
  mock_gate_open (&gate);
  pthread_join (cleaner, NULL);
  g_assert_cmphex (copy_word (&f, 0, DIRTY_BLOCK), ==, 1 << 9);
  logs_close (&f);
}

/*----------------------------------------------------------------------
 * Threads
 */

#define WRITERS 20

/* Writes that begin while a commit is under way share the next one. */
static void
test_writers_share_commits (void)
{
  struct mock_gate gate = MOCK_GATE_INIT (0);
  const struct mock_fault hold = {
    .ops = MOCK_WRITE, .times = 1, .gate = &gate
  };
  struct writer first, rest[WRITERS];
  struct logs f;
  unsigned int i;

  logs_make (&f, 2);
  logs_clear_traces (&f);
  mock_fault (f.where[0].bdev, &hold);
  start_writer (&first, f.log, 0);
  mock_gate_await (&gate, 1);
  for (i = 0; i < WRITERS; i++)
    start_writer (&rest[i], f.log, 1 + i);
  for (i = 0; i < WRITERS; i++) /* until all of them wait */
    while (dm_log_next_dirty (f.log, 1 + i) != 1 + i)
      g_usleep (1000);
  for (i = 0; i < WRITERS; i++)
    g_assert_false (__atomic_load_n (&rest[i].done, __ATOMIC_SEQ_CST));
  mock_gate_open (&gate);
  pthread_join (first.thread, NULL);
  for (i = 0; i < WRITERS; i++)
    pthread_join (rest[i].thread, NULL);
  g_assert_cmpuint (mock_count (f.where[0].bdev, MOCK_WRITE), <, WRITERS / 2);
  g_assert_cmpuint (mock_count (f.where[1].bdev, MOCK_WRITE), <, WRITERS / 2);
  for (i = 0; i <= WRITERS; i++)
    dm_log_end (f.log, i * CHUNK, 1);
  logs_close (&f);
}

/* Threads write, clean, drop and recover legs, and make a copy fail, all at once.  Whenever
 * dm_log_begin returns, its bits are durable, also those of absent legs.
 */
#define RACERS 4
#define ROUNDS 300

struct race {
  struct logs logs;
  pthread_mutex_t chunks[CHUNKS]; /* like the range locks of a mirror */
  uint64_t seed;                /* atomic: of the next thread */
  bool stop;                    /* atomic */
};

static struct rng
race_rng (struct race *race)
{
  return (struct rng) {
    __atomic_add_fetch (&race->seed, 1, __ATOMIC_SEQ_CST)
  };
}

static bool
bit_is_durable (struct dm_log *log, struct log_map *map, uint64_t chunk)
{
  return log_test_bit (map->disk, chunk) && log_test_bit (map->staged, chunk);
}

/* P4: a start takes dirty chunks as out of sync, too. */
static void
assert_start_knows_missed (struct dm_log *log, unsigned int leg)
{
  const struct log_map *map = &log->out_of_sync[leg];

  for (uint64_t i = 0; i < CHUNKS; i++)
    if (log_test_bit (map->wanted, i) && log->in_flight[i] == 0)
      g_assert_true (log_test_bit (map->disk, i) || log_test_bit (log->dirty.disk, i));
}

static void *
race_to_write (void *context)
{
  struct race *race = context;
  struct dm_log *log = race->logs.log;
  struct rng rng = race_rng (race);
  unsigned long absent;
  unsigned int i, leg;
  uint64_t chunk;

  for (i = 0; i < ROUNDS; i++) {
    chunk = rng_below (&rng, CHUNKS);
    pthread_mutex_lock (&race->chunks[chunk]);
    absent = chunk_begin (log, chunk);
    pthread_mutex_lock (&log->lock);
    g_assert_true (bit_is_durable (log, &log->dirty, chunk));
    for (leg = 0; leg < LEGS; leg++)
      if (absent & log->absent & 1UL << leg) {
        g_assert_true (log_test_bit (log->out_of_sync[leg].wanted, chunk));
        assert_start_knows_missed (log, leg);
        g_assert_cmpint (log->legs[leg].info.state, !=, DM_LOG_IN_SYNC);
      }
    pthread_mutex_unlock (&log->lock);
    dm_log_end (log, chunk * CHUNK, 1);
    pthread_mutex_unlock (&race->chunks[chunk]);
  }
  return NULL;
}

static void *
race_to_clean (void *context)
{
  struct race *race = context;

  while (!__atomic_load_n (&race->stop, __ATOMIC_SEQ_CST)) {
    dm_log_clean_begin (race->logs.log);
    g_assert_cmpint (dm_log_clean_end (race->logs.log), ==, 0);
    dm_log_narrow (race->logs.log, true);
    g_usleep (500);
  }
  return NULL;
}

/* Legs 1 and 2 are dropped, recovered and join again. */
static void *
race_to_drop (void *context)
{
  struct race *race = context;
  struct dm_log *log = race->logs.log;
  struct rng rng = race_rng (race);
  unsigned long out_of_sync;
  uint64_t first, after;
  unsigned int leg;

  while (!__atomic_load_n (&race->stop, __ATOMIC_SEQ_CST)) {
    leg = 1 + rng_below (&rng, 2);
    g_assert_cmpint (commit_drop (log, 1UL << leg), ==, 0);
    g_usleep (300);
    commit_recover (log, leg, NULL);
    for (first = 0; dm_log_next_out_of_sync (log, 1UL << leg, &first, CHUNKS,
                                         &after, &out_of_sync); first++) {
      pthread_mutex_lock (&race->chunks[first]);
      dm_log_copied (log, leg, first, first + 1);
      pthread_mutex_unlock (&race->chunks[first]);
    }
    commit_join (log, leg, NULL);
  }
  return NULL;
}

/* Copy 1 fails now and then, and is restored. */
static void *
race_to_restore (void *context)
{
  struct race *race = context;
  struct block_device *bdev = race->logs.where[1].bdev;
  const struct mock_fault once = { .ops = MOCK_ANY, .times = 1, .error = EIO };
  unsigned int n = 0;

  while (!__atomic_load_n (&race->stop, __ATOMIC_SEQ_CST)) {
    if (n++ < 50) {
      mock_clear_faults (bdev);
      mock_fault (bdev, &once);
    }
    g_usleep (1000);
    dm_log_restore (race->logs.log);
  }
  return NULL;
}

static void
test_threads (void)
{
  static void *(*const others[]) (void *) = {
    race_to_clean, race_to_drop, race_to_restore,
  };
  pthread_t writers[RACERS], threads[G_N_ELEMENTS (others)];
  struct race race = { .seed = rng_random ().state };
  unsigned int i;

  logs_make (&race.logs, 2);
  race.logs.log->wide.often = 2;
  for (unsigned int copy = 0; copy < 2; copy++)
    mock_set_cache_id (race.logs.where[copy].bdev, 1 + copy);
  for (i = 0; i < CHUNKS; i++)
    pthread_mutex_init (&race.chunks[i], NULL);
  for (i = 0; i < RACERS; i++)
    g_assert_cmpint (pthread_create (&writers[i], NULL, race_to_write, &race),
                     ==, 0);
  for (i = 0; i < G_N_ELEMENTS (others); i++)
    g_assert_cmpint (pthread_create (&threads[i], NULL, others[i], &race),
                     ==, 0);
  for (i = 0; i < RACERS; i++)
    pthread_join (writers[i], NULL);
  __atomic_store_n (&race.stop, true, __ATOMIC_SEQ_CST);
  for (i = 0; i < G_N_ELEMENTS (others); i++)
    pthread_join (threads[i], NULL);

  /* All copies are alike. */
  mock_clear_faults (race.logs.where[1].bdev);
  while (copies_in_use (race.logs.log) < 2)
    g_assert_true (dm_log_restore (race.logs.log));
  g_assert_cmpint (dm_log_sync (race.logs.log), ==, 0);
  assert_same (copy_block (&race.logs, 0, DIRTY_BLOCK) + 64,
               copy_block (&race.logs, 1, DIRTY_BLOCK) + 64, 4000);
  for (i = 0; i < LEGS; i++)
    assert_same (copy_block (&race.logs, 0, OUT_OF_SYNC_BLOCK (i)) + 64,
                 copy_block (&race.logs, 1, OUT_OF_SYNC_BLOCK (i)) + 64, 4000);
  logs_close (&race.logs);
  log_lines_clear ();
}

/*----------------------------------------------------------------------
 * Legs
 */

/* S1: a leg joins only when no chunk is out of sync on it, and that is durable. */
static void
test_s1_recovery (void)
{
  unsigned long out_of_sync;
  uint64_t first = 0, after;
  struct logs f;

  logs_make (&f, 1);
  g_assert_cmpint (commit_drop (f.log, 1 << 1 | 1 << 2), ==, 0);
  chunk_write (f.log, 10);
  chunk_write (f.log, 11);
  commit_recover (f.log, 2, NULL);
  g_assert_cmphex (chunk_begin (f.log, 70), ==, 1 << 1);
  dm_log_end (f.log, 70 * CHUNK, 1);
  g_assert_cmpuint (dm_log_out_of_sync (f.log, 1), ==, 3);
  g_assert_cmpuint (dm_log_out_of_sync (f.log, 2), ==, 2);

  g_assert_true (dm_log_next_out_of_sync (f.log, 1 << 1 | 1 << 2, &first, CHUNKS,
                                      &after, &out_of_sync));
  g_assert_cmpuint (first, ==, 10);
  g_assert_cmpuint (after, ==, 12);
  g_assert_cmphex (out_of_sync, ==, 1 << 1 | 1 << 2);
  first = after;
  g_assert_true (dm_log_next_out_of_sync (f.log, 1 << 1 | 1 << 2, &first, CHUNKS,
                                      &after, &out_of_sync));
  g_assert_cmpuint (first, ==, 70);
  g_assert_cmpuint (after, ==, 71);
  g_assert_cmphex (out_of_sync, ==, 1 << 1);
  first = 0;
  g_assert_false (dm_log_next_out_of_sync (f.log, 1 << 2, &first, 10, &after,
                                       &out_of_sync));

  dm_log_copied (f.log, 2, 10, 11);
  g_assert_cmpint (commit_join (f.log, 2, NULL), ==, -EAGAIN);
  g_assert_cmpint (commit_join (f.log, 1, NULL), ==, -EAGAIN);
  dm_log_copied (f.log, 2, 11, 12);
  dm_log_copied (f.log, 1, 0, CHUNKS);
  g_assert_cmpint (commit_join (f.log, 1, NULL), ==, -EAGAIN);
  g_assert_cmpint (commit_join (f.log, 2, NULL), ==, 0);
  mock_power_cut (f.where[0].bdev, 1);
  logs_load (&f, 1);
  g_assert_cmpint (recorded_state (f.log, 2), ==, DM_LOG_IN_SYNC);
  g_assert_cmpint (recorded_state (f.log, 1), ==, DM_LOG_OUT_OF_SYNC);
  logs_close (&f);
}

/* R6: chunks that were copied to a leg stay recorded as such after dm_log_sync. */
static void
test_s1_copied_is_durable_after_sync (void)
{
  struct logs f;
  unsigned int i;

  logs_make (&f, 1);
  g_assert_cmpint (commit_drop (f.log, 1 << 1), ==, 0);
  g_assert_cmpint (commit_set_all_out_of_sync (f.log, 1), ==, 0);
  commit_recover (f.log, 1, NULL);
  dm_log_copied (f.log, 1, 0, 77);
  g_assert_cmpint (dm_log_sync (f.log), ==, 0);
  mock_power_cut (f.where[0].bdev, 1);
  logs_load (&f, 1);
  g_assert_cmpuint (dm_log_out_of_sync (f.log, 1), ==, CHUNKS - 77);
  for (i = 0; i < CHUNKS; i++)
    g_assert_cmpint (chunk_is_out_of_sync (f.log, 1, i), ==, i >= 77);
  logs_close (&f);
}

/* R2: a chunk that was dirty at a crash may differ between the legs in sync.  It becomes clean,
 * and counts as copied to another leg, only after it has been reconciled.
 */
static void
test_r2_unreconciled (void)
{
  struct logs f;

  logs_make (&f, 1);
  chunk_write (f.log, 3);
  chunk_write (f.log, 80);
  g_assert_cmpint (commit_drop (f.log, 1 << 2), ==, 0);
  logs_load (&f, 1);
  g_assert_cmpint (dm_log_start (f.log, 1 << 2, 0), ==, 0);
  g_assert_cmpuint (dm_log_next_unreconciled (f.log, 0, CHUNKS), ==, 3);
  g_assert_cmpuint (dm_log_next_unreconciled (f.log, 4, CHUNKS), ==, 80);
  g_assert_cmpuint (dm_log_next_unreconciled (f.log, 4, 80), ==, 80);
  dm_log_clean_begin (f.log);
  g_assert_cmpuint (dm_log_clean_begin (f.log), ==, 0);
  commit_recover (f.log, 2, NULL);
  dm_log_copied (f.log, 2, 3, 4);
  g_assert_true (chunk_is_out_of_sync (f.log, 2, 3));
  dm_log_reconciled (f.log, 3, 0);
  dm_log_copied (f.log, 2, 3, 4);
  g_assert_false (chunk_is_out_of_sync (f.log, 2, 3));
  g_assert_true (chunk_is_dirty (f.log, 3));
  g_assert_cmpuint (dm_log_clean_begin (f.log), ==, 1);
  g_assert_cmpint (dm_log_clean_end (f.log), ==, 0);
  g_assert_false (chunk_is_dirty (f.log, 3));
  g_assert_cmpuint (dm_log_next_unreconciled (f.log, 0, CHUNKS), ==, 80);

  /* Leg 1 is dropped: the chunk is out of sync there, and still not reconciled. */
  g_assert_cmpint (commit_drop (f.log, 1 << 1), ==, 0);
  g_assert_cmpuint (dm_log_next_unreconciled (f.log, 0, CHUNKS), ==, 80);
  g_assert_true (chunk_is_out_of_sync (f.log, 1, 80));

  /* The same with only one leg in sync, which may not have kept what it shows. */
  logs_load (&f, 1);
  g_assert_true (chunk_is_dirty (f.log, 80));
  g_assert_cmpuint (dm_log_next_unreconciled (f.log, 0, CHUNKS), ==, 80);
  logs_close (&f);
}

/* New legs, as many as there can be.  The superblock names a new leg after the leg's own block is
 * durable.
 */
static void
test_add_legs (void)
{
  unsigned int i;
  struct logs f;
  char id[64];

  logs_make (&f, 1);
  logs_clear_traces (&f);
  g_assert_cmpint (leg_add (f.log, "/d.img", 4711), ==, 3);
  logs_assert_trace (&f, "W10 W74 W1 W130 ");
  for (i = 4; i < 64; i++) {
    g_snprintf (id, sizeof id, "nbd://host%u", i);
    g_assert_cmpint (leg_add (f.log, id, i), ==, i);
  }
  g_assert_cmpint (leg_add (f.log, "/65.img", 1), ==, -ENOSPC);
  g_assert_cmphex (chunk_begin (f.log, 9), ==, ~0UL << 3);
  dm_log_end (f.log, 9 * CHUNK, 1);
  commit_recover (f.log, 63, NULL);
  dm_log_copied (f.log, 63, 0, CHUNKS);
  g_assert_cmpint (commit_join (f.log, 63, NULL), ==, 0);
  g_assert_cmpint (dm_log_sync (f.log), ==, 0);
  g_assert_cmpint (commit_set_failed (f.log, 62, true), ==, 0);

  logs_restart (&f, 1);
  g_assert_cmpuint (dm_log_num_legs (f.log), ==, 64);
  for (i = 3; i < 64; i++) {
    struct dm_log_leg info;

    dm_log_get_leg (f.log, i, &info);
    g_assert_cmpuint (info.sectors, ==, i == 3 ? 4711 : i);
    g_assert_cmpint (info.state, ==, i == 63 ? DM_LOG_IN_SYNC :
                     i == 62 ? DM_LOG_FAILED : DM_LOG_OUT_OF_SYNC);
    g_snprintf (id, sizeof id, "nbd://host%u", i);
    g_assert_cmpstr (info.id, ==, i == 3 ? "/d.img" : id);
    g_assert_cmpuint (dm_log_out_of_sync (f.log, i), ==, i == 63 ? 0 : CHUNKS);
  }
  g_assert_cmpint (commit_set_failed (f.log, 62, false), ==, 0);
  g_assert_cmpint (copy_super (&f, 0).legs[62].state, ==, DM_LOG_OUT_OF_SYNC);
  logs_close (&f);
}

/* dm_log_start with two absent legs: what was dirty is out of sync on leg 0, and all chunks on leg
 * 1, which is lost.
 */
static void
test_lost_leg (void)
{
  struct logs f;

  logs_make (&f, 1);
  chunk_write (f.log, 1);
  logs_load (&f, 1);
  g_assert_cmpint (dm_log_start (f.log, 1 << 0 | 1 << 1, 1 << 1), ==, 0);
  g_assert_cmpint (recorded_state (f.log, 0), ==, DM_LOG_OUT_OF_SYNC);
  g_assert_cmpuint (dm_log_out_of_sync (f.log, 0), ==, 1);
  g_assert_cmpuint (dm_log_out_of_sync (f.log, 1), ==, CHUNKS);
  logs_load (&f, 1);
  g_assert_cmpint (recorded_state (f.log, 1), ==, DM_LOG_OUT_OF_SYNC);
  g_assert_cmpint (recorded_state (f.log, 2), ==, DM_LOG_IN_SYNC);
  g_assert_cmpuint (dm_log_out_of_sync (f.log, 0), ==, 1);
  g_assert_cmpuint (dm_log_out_of_sync (f.log, 1), ==, CHUNKS);
  logs_close (&f);
}

int
main (int argc, char *argv[])
{
  test_init (&argc, &argv);
  log_lines_keep ();
  g_test_add_func ("/log/w1-dirty-is-durable", test_w1_dirty_is_durable);
  g_test_add_func ("/log/w1-many-chunks", test_w1_many_chunks);
  g_test_add_func ("/log/w3-drop-is-durable", test_w3_drop_is_durable);
  g_test_add_func ("/log/w3-absent-lacks-what-is-dirty-already",
                   test_w3_absent_lacks_what_is_dirty_already);
  g_test_add_func ("/log/w2-only-idle-chunks-are-cleaned", test_w2_only_idle_chunks_are_cleaned);
  g_test_add_func ("/log/w2-cleared-bits-are-not-durable", test_w2_cleared_bits_are_not_durable);
  g_test_add_func ("/log/w3-state-is-durable-too", test_w3_state_is_durable_too);
  g_test_add_func ("/log/sets-come-before-clears", test_sets_come_before_clears);
  g_test_add_func ("/log/sets-come-before-clears-in-a-block",
                   test_sets_come_before_clears_in_a_block);
  g_test_add_func ("/log/writers-share-commits", test_writers_share_commits);
  g_test_add_func ("/log/threads", test_threads);
  g_test_add_func ("/log/s1-recovery", test_s1_recovery);
  g_test_add_func ("/log/s1-copied-is-durable-after-sync", test_s1_copied_is_durable_after_sync);
  g_test_add_func ("/log/r2-unreconciled", test_r2_unreconciled);
  g_test_add_func ("/log/add-legs", test_add_legs);
  g_test_add_func ("/log/lost-leg", test_lost_leg);
  return g_test_run ();
}
