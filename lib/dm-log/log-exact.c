/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <errno.h>
#include <string.h>

#include <xxhash.h>

#include "base/block-list.h"
#include "base/clock.h"
#include "dm-log/log-exact.h"
#include "dm-log/log-private.h"
#include "dm-log/log-read.h"

/* The record is where the last slot would have its bitmap.  It ends one leg before that slot is
 * needed, so that no write of the record is still under way then.
 */
#define SLOT (LOG_MAX_LEGS - 1)

/* A write to a page cache that takes longer than so many hundredths of a second hangs. */
#define DRAIN_TRIES 100

/* One block. */
struct block {
  uint64_t words[LOG_BLOCK_WORDS];
  uint64_t checksum;
  unsigned char unused[LOG_BLOCK - (LOG_BLOCK_WORDS + 1) * sizeof (uint64_t)];
};

static unsigned int
count_blocks (const struct dm_log *log)
{
  return log_least_blocks (log->g.volume, log->g.chunk);
}

static unsigned int
block_at (const struct log_copy *copy, unsigned int index)
{
  return log_block_at (&copy->layout, (struct log_place){ LOG_OUT_OF_SYNC, SLOT, index });
}

static uint64_t
checksum_of (const struct block *b, uint64_t seed, unsigned int index)
{
  return GUINT64_TO_LE (XXH3_64bits_withSeed (b->words, sizeof b->words, seed + index));
}

/* A hash that identifies the page caches of all COPIES, in any order; 0 if a copy has none.  Called
 * without the lock.
 */
static uint64_t
name_caches (const struct dm_log *log, unsigned long copies)
{
  uint64_t name = 0;

  for (; copies != 0; copies &= copies - 1) {
    struct block_device *bdev = log->copies[__builtin_ctzl (copies)].region.bdev;
    const uint64_t id = GUINT64_TO_LE (bdev->mem_align == 1 ? bdev_cache_id (bdev) : 0);

    if (id == 0)
      return 0;
    name += XXH3_64bits (&id, sizeof id);
  }
  return name;
}

/*----------------------------------------------------------------------
 * Writing
 */

static unsigned long
joining (const struct dm_log *log)
{
  return __atomic_load_n (&log->joining, __ATOMIC_RELAXED);
}

static void
end (struct dm_log *log)
{
  log->exact.token = 0;
  log->exact.ended_at = ++log->super_wanted;
  pthread_cond_broadcast (&log->progress);
}

/* The token of the last server stays until the start has cleared what its record lacks. */
void
log_exact_check (struct dm_log *log)
{
  if (log->exact.token == 0 || (log->starting && !log->growing))
    return;
  if (((log->current & ~log->unwanted) | joining (log)) != log->exact.copies || log->dead ||
      log->growing || log->num_legs >= SLOT)
    end (log);
}

void
log_exact_end_on (struct dm_log *log, unsigned long copies)
{
  if (log->exact.token != 0 && (log->exact.copies & copies) != 0)
    end (log);
}

/* Returns 0 or a positive errno. */
static int
put_block (struct dm_log *log, unsigned int index, struct block *b)
{
  struct log_exact *e = &log->exact;
  struct io_region regions[LOG_MAX_COPIES];
  struct dm_io_result results[LOG_MAX_COPIES];
  const struct dm_io_request request = {
    .op = DM_IO_WRITE,
    .mem = { .type = DM_IO_VM, .length = sizeof *b, .ptr.vm = b },
    .results = results,
  };
  const uint64_t seed = e->seed;
  unsigned int n = 0;

  for (unsigned long left = e->copies; left != 0; left &= left - 1) {
    const struct log_copy *copy = &log->copies[__builtin_ctzl (left)];
    const sector_t at = (sector_t)block_at (copy, index) * LOG_BLOCK_SECTORS;

    regions[n++] =
      (struct io_region){ copy->region.bdev, copy->region.sector + at, LOG_BLOCK_SECTORS };
  }
  e->users++;
  pthread_mutex_unlock (&log->lock);
  b->checksum = checksum_of (b, seed, index);
  memset (b->unused, 0, sizeof b->unused);
  int error = dm_io (&request, n, regions, NULL) == -EINVAL ? EINVAL : 0;
  while (error == 0 && n > 0)
    error = results[--n].error;
  pthread_mutex_lock (&log->lock);
  e->users--;
  return error;
}

/* If another thread is writing the block, only wait for progress, and return false. */
static bool
write_block (struct dm_log *log, unsigned int index)
{
  struct log_exact *e = &log->exact;
  const size_t word = (size_t)index * LOG_BLOCK_WORDS;
  struct block b;

  if (log_test_bit (e->writing, index)) {
    e->waiters++;
    pthread_cond_wait (&log->progress, &log->lock);
    e->waiters--;
    return false;
  }
  for (size_t i = 0; i < LOG_BLOCK_WORDS; i++)
    b.words[i] = GUINT64_TO_LE (e->noted[word + i] | log->dirty.wanted[word + i]);
  log_flag_block (e->writing, index);
  const int error = put_block (log, index, &b);
  e->writing[index / 64] &= ~(UINT64_C (1) << index % 64);
  for (size_t i = 0; i < LOG_BLOCK_WORDS; i++)
    e->noted[word + i] |= GUINT64_FROM_LE (b.words[i]);
  if (e->waiters > 0)
    pthread_cond_broadcast (&log->progress);
  if (error != 0 && e->token != 0) {
    g_warning ("the log cannot note which chunks are written: %s; if this server is killed, more "
               "of the volume is compared",
               g_strerror (error));
    e->refused = e->copies;
    end (log);
  }
  return true;
}

static void
write_all (struct dm_log *log)
{
  for (unsigned int i = 0; log->exact.token != 0 && i < count_blocks (log);)
    i += write_block (log, i);
}

/* Not while a commit is clearing bits: those chunks are dirty until it has ended. */
static bool
may_begin (const struct dm_log *log)
{
  const struct log_exact *e = &log->exact;

  return e->token == 0 && e->users == 0 && !log->dead && !log->growing && log->num_legs < SLOT &&
         log->clear_waiters == 0 && (log->unwanted | joining (log)) == 0 &&
         log->current != e->refused;
}

bool
log_exact_begin (struct dm_log *log)
{
  struct log_exact *e = &log->exact;
  const unsigned long copies = log->current;

  if (!may_begin (log))
    return false;
  e->copies = copies;
  e->users++;
  pthread_mutex_unlock (&log->lock);
  const uint64_t caches = name_caches (log, copies);
  pthread_mutex_lock (&log->lock);
  e->users--;
  e->refused = caches == 0 ? copies : 0;
  if (!may_begin (log) || log->current != copies)
    return false;
  e->token = log_random () | 1;
  e->journal = e->next_journal;
  e->seed = e->token + caches + e->journal;
  log->super_wanted++;
  memcpy (e->noted, log->dirty.wanted, log->g.map_words * sizeof *e->noted);
  write_all (log);
  return true;
}

/* Also true if the lock was released, since the write then has to check the log again. */
bool
log_exact_needs_commit (struct dm_log *log)
{
  const struct log_exact *e = &log->exact;

  log_exact_check (log);
  if (e->token != 0)
    return false;
  if (log->super_durable < e->ended_at)
    return true;
  if (log->wide.shift == 0 || !may_begin (log))
    return false;
  log_exact_begin (log);
  return true;
}

bool
log_exact_note (struct dm_log *log, uint64_t first, uint64_t end, bool is_journalled)
{
  const struct log_exact *e = &log->exact;

  if (is_journalled && e->journal != 0)
    return true;
  for (; e->token != 0 && first < end; first = (first | 63) + 1)
    if ((log_bits (first, end) & ~e->noted[first / 64]) != 0) {
      write_block (log, first / LOG_BLOCK_BITS);
      return false;
    }
  return true;
}

void
dm_log_use_journal (struct dm_log *log, uint64_t seed)
{
  struct log_exact *e = &log->exact;

  pthread_mutex_lock (&log->lock);
  e->next_journal = seed;
  if (e->token != 0 && e->journal != 0 && e->journal != seed)
    end (log);
  pthread_mutex_unlock (&log->lock);
}

static bool
lacks_chunks (const struct dm_log *log, unsigned int index)
{
  for (size_t i = (size_t)index * LOG_BLOCK_WORDS; i < (index + 1UL) * LOG_BLOCK_WORDS; i++)
    if ((log->dirty.wanted[i] & ~log->exact.noted[i]) != 0)
      return true;
  return false;
}

bool
log_exact_complete (struct dm_log *log)
{
  const struct log_exact *e = &log->exact;

  if (e->copies == 0) /* this server has kept none */
    return false;
  log_exact_check (log);
  for (unsigned int i = 0; e->token != 0 && e->journal != 0 && i < count_blocks (log);)
    i += !lacks_chunks (log, i) || write_block (log, i);
  return log->super_durable < e->ended_at;
}

/* A chunk leaves the record only after the commit, which also stores the bits of absent legs and
 * the token of the checksums.
 */
void
log_exact_cleaned (struct dm_log *log)
{
  struct log_exact *e = &log->exact;

  log_exact_check (log);
  if (log->clear_waiters > 0)
    return;
  if (log->wide.shift == 0) {
    e->refused = 0;
    if (e->token != 0)
      end (log);
  }
  if (e->token == 0)
    return;
  for (unsigned int i = 0; i < log->g.map_words; i++)
    e->noted[i] &= log->dirty.wanted[i];
  write_all (log);
}

void
log_exact_drain (struct dm_log *log)
{
  for (unsigned int i = 0; i < DRAIN_TRIES && log_exact_hanging (log) != 0; i++) {
    pthread_mutex_unlock (&log->lock);
    g_usleep (G_USEC_PER_SEC / 100);
    pthread_mutex_lock (&log->lock);
  }
}

/*----------------------------------------------------------------------
 * Reading
 */

/* Set WORDS to the union of what the copies have.  False if a copy has no valid block. */
static bool
read_block (const struct dm_log *log, uint64_t seed, unsigned int index, struct block *b,
            uint64_t *words)
{
  memset (words, 0, sizeof b->words);
  for (unsigned long left = log->current; left != 0; left &= left - 1) {
    const struct log_copy *copy = &log->copies[__builtin_ctzl (left)];

    if (index >= log_layout_blocks (&copy->layout) ||
        log_read_blocks (&copy->region, block_at (copy, index), 1, b) != 0 ||
        b->checksum != checksum_of (b, seed, index))
      return false;
    for (size_t i = 0; i < LOG_BLOCK_WORDS; i++)
      words[i] |= GUINT64_FROM_LE (b->words[i]);
  }
  return true;
}

void
log_exact_load (struct dm_log *log, void *buffer)
{
  const uint64_t token = log->exact.token = log->super.exact;
  const uint64_t caches = token != 0 ? name_caches (log, log->current) : 0;
  uint64_t words[LOG_BLOCK_WORDS];

  log->exact.found_seed = caches != 0 ? token + caches : 0;
  for (unsigned int index = 0; caches != 0 && index < count_blocks (log); index++) {
    if (!read_block (log, token + caches, index, buffer, words))
      continue;
    log->exact.found_seed = 0;
    for (size_t i = 0; i < LOG_BLOCK_WORDS; i++)
      log_clear_word (log, &log->dirty, (uint64_t)index * LOG_BLOCK_WORDS + i, ~words[i]);
  }
}

/* The token ends if the volume grows before the start. */
bool
dm_log_wants_journal (struct dm_log *log)
{
  pthread_mutex_lock (&log->lock);
  const bool wants = log->starting && log->exact.token != 0 && log->exact.found_seed != 0;
  pthread_mutex_unlock (&log->lock);
  return wants;
}

/* These chunks of a word were dirty only by their span: take back what the load has made of that.
 */
static void
forget_dirty (struct dm_log *log, uint64_t word, uint64_t bits)
{
  bits &= log->dirty.wanted[word];
  log_clear_word (log, &log->dirty, word, bits);
  log->unreconciled[word] &= ~bits;
  for (unsigned int leg = 0; leg < log->num_legs; leg++)
    if (!(log->lacking & 1UL << leg))
      log_clear_word (log, &log->out_of_sync[leg], word, bits & ~log->out_of_sync[leg].disk[word]);
}

/* Add those of CHUNKS to WORDS that belong into the block INDEX. */
static void
add_chunks (const GArray *chunks, unsigned int index, uint64_t *words)
{
  const uint64_t base = (uint64_t)index * LOG_BLOCK_BITS;

  for (uint64_t at = base, n; block_list_next (chunks, &at, &n, base + LOG_BLOCK_BITS); at += n)
    for (uint64_t bit = at; bit < at + n; bit = (bit | 63) + 1)
      words[(bit - base) / 64] |= log_bits (bit, at + n);
}

void
dm_log_take_journal (struct dm_log *log, uint64_t seed, const GArray *chunks)
{
  uint64_t words[LOG_BLOCK_WORDS];
  struct block b;

  for (unsigned int index = 0; dm_log_wants_journal (log) && index < count_blocks (log); index++) {
    if (!read_block (log, log->exact.found_seed + seed, index, &b, words))
      continue;
    add_chunks (chunks, index, words);
    pthread_mutex_lock (&log->lock);
    for (size_t i = 0; i < LOG_BLOCK_WORDS; i++)
      forget_dirty (log, (uint64_t)index * LOG_BLOCK_WORDS + i, ~words[i]);
    pthread_mutex_unlock (&log->lock);
  }
}
