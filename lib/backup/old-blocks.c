/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Threads read blocks and take digests without the lock, and the first result counts.  No write
 * goes on before there is one, so none can have spoiled it.
 */

#include <config.h>

#include <string.h>

#include "backup/old-blocks.h"
#include "base/clock.h"
#include "base/memory.h"
#include "config/refuse.h"

/* Each write under way can add one piece to this. */
#define MAX_BLOCKS ((256 << 20) / DM_SUM_BYTES)
#define MAX_WRITE_SECTORS ((sector_t)MAX_BLOCKS / 16 * DM_SUM_SECTORS)
/* A write that waits for a piece asks for so many of its next ones at once. */
#define PIECES_AHEAD 16
/* With empty memory, the maker rests so many times as long as it has worked. */
#define REST 4
#define MAX_REST_NSEC (NSEC_PER_SEC / 2)

enum piece_state { PIECE_UNWRITTEN, PIECE_QUEUED, PIECE_TAKEN, PIECE_RELEASED };

struct piece_marks {
  uint16_t digested, zero; /* a bit for each extent */
  uint16_t saved;          /* blocks */
  uint8_t state;
};

static_assert (PIECE_EXTENTS <= 16);

struct old_blocks {
  struct dm_mirror *mirror;
  struct extents extents;
  uint64_t patience;

  pthread_mutex_t lock; /* owns the rest; a leaf, not held over I/O */
  pthread_cond_t released, needed;
  uint64_t *digests;
  struct piece_marks *pieces;
  GHashTable *blocks; /* their data, by number */
  GQueue queue;       /* the numbers of pieces; some may have been taken */
  uint64_t cursor;    /* all pieces before it have been taken */
  uint64_t heard_at;  /* of the maker */
  unsigned int waiting;
  bool is_written; /* since the last rest */
  char *failure;
};

/* Blocks of one piece. */
struct block_range {
  uint64_t first, end;
};

static uint64_t
count_pieces (const struct old_blocks *o)
{
  return extents_count ((struct extents){ o->extents.volume, PIECE_SECTORS });
}

struct old_blocks *
old_blocks_new (struct dm_mirror *m, struct extents extents, uint64_t *digests, uint64_t patience)
{
  struct old_blocks *o = g_new (struct old_blocks, 1);

  *o = (struct old_blocks){ m, extents, patience,
                            .blocks = g_hash_table_new_full (NULL, NULL, NULL, g_free) };
  o->digests = digests;
  o->pieces = g_new0 (struct piece_marks, count_pieces (o));
  pthread_mutex_init (&o->lock, NULL);
  clock_cond_init (&o->released);
  clock_cond_init (&o->needed);
  return o;
}

void
old_blocks_free (struct old_blocks *o)
{
  pthread_cond_destroy (&o->needed);
  pthread_cond_destroy (&o->released);
  pthread_mutex_destroy (&o->lock);
  g_hash_table_destroy (o->blocks);
  g_queue_clear (&o->queue);
  g_free (o->pieces);
  g_free (o->failure);
  g_free (o);
}

/*----------------------------------------------------------------------
 * With the lock held
 */

static uint64_t
extent_of (const struct old_blocks *o, uint64_t block)
{
  return block * DM_SUM_SECTORS / o->extents.each;
}

static struct piece_marks *
marks_of (const struct old_blocks *o, uint64_t extent)
{
  return &o->pieces[extent * o->extents.each / PIECE_SECTORS];
}

static uint16_t
bit_of (uint64_t extent)
{
  return 1U << extent % PIECE_EXTENTS;
}

static void
abandon (struct old_blocks *o, const char *why)
{
  if (o->failure == NULL)
    o->failure = g_strdup (why);
  pthread_cond_broadcast (&o->released);
}

static void
set_digest (struct old_blocks *o, uint64_t extent, uint64_t digest)
{
  struct piece_marks *p = marks_of (o, extent);

  if (p->digested & bit_of (extent))
    return;
  p->digested |= bit_of (extent);
  if (digest == digest_of (NULL, extents_sectors (o->extents, extent)))
    p->zero |= bit_of (extent);
  o->digests[extent] = digest;
}

/* Unlocks meanwhile. */
static void
save_digest (struct old_blocks *o, uint64_t extent)
{
  const sector_t sector = extent * o->extents.each, count = extents_sectors (o->extents, extent);

  if (marks_of (o, extent)->digested & bit_of (extent))
    return;
  pthread_mutex_unlock (&o->lock);
  const uint64_t digest = extents_have_damage (o->mirror, sector, count) ?
                            DIGEST_UNKNOWN :
                            digest_by_sums (o->mirror, sector, count);
  pthread_mutex_lock (&o->lock);
  set_digest (o, extent, digest);
}

static bool
is_wanted (const struct old_blocks *o, uint64_t block)
{
  const struct piece_marks *p = &o->pieces[block / PIECE_BLOCKS];

  return o->failure == NULL && p->state != PIECE_RELEASED &&
         !(p->zero & bit_of (extent_of (o, block))) &&
         !g_hash_table_contains (o->blocks, GSIZE_TO_POINTER (block));
}

/* False if no block of it is wanted. */
static bool
narrow (const struct old_blocks *o, struct block_range *r)
{
  while (r->first < r->end && !is_wanted (o, r->first))
    r->first++;
  while (r->first < r->end && !is_wanted (o, r->end - 1))
    r->end--;
  return r->first < r->end;
}

static void
keep (struct old_blocks *o, uint64_t block, const void *data)
{
  struct piece_marks *p = &o->pieces[block / PIECE_BLOCKS];

  g_hash_table_insert (o->blocks, GSIZE_TO_POINTER (block),
                       memcpy (g_malloc (DM_SUM_BYTES), data, DM_SUM_BYTES));
  p->saved++;
  if (p->state == PIECE_UNWRITTEN) {
    p->state = PIECE_QUEUED;
    g_queue_push_tail (&o->queue, GSIZE_TO_POINTER (block / PIECE_BLOCKS));
  }
}

/* Unlocks meanwhile.  False if they cannot be read, or are damaged. */
static bool
read_blocks (struct old_blocks *o, struct block_range r)
{
  const sector_t sector = r.first * DM_SUM_SECTORS;
  const sector_t count = MIN (r.end * DM_SUM_SECTORS, o->extents.volume) - sector;
  struct dm_io_result results[DM_IO_MAX_REGIONS];

  pthread_mutex_unlock (&o->lock);
  g_autofree char *data = memory_new ((r.end - r.first) * DM_SUM_BYTES);
  const bool ok = dm_mirror_read (o->mirror, data, sector, count, results) &&
                  !extents_have_damage (o->mirror, sector, count);
  pthread_mutex_lock (&o->lock);
  for (uint64_t block = r.first; ok && block < r.end; block++)
    if (is_wanted (o, block))
      keep (o, block, data + (block - r.first) * DM_SUM_BYTES);
  return ok;
}

/* Until no block of R is wanted, or fewer than FEW blocks are saved. */
static void
await_maker (struct old_blocks *o, struct block_range *r, guint few)
{
  const uint64_t since = clock_now ();

  o->waiting++;
  while (narrow (o, r) && g_hash_table_size (o->blocks) >= few) {
    const uint64_t deadline = MAX (since, o->heard_at) + o->patience;

    pthread_cond_signal (&o->needed);
    if (clock_now () < deadline)
      clock_wait (&o->released, &o->lock, deadline);
    else
      abandon (o, "it has stalled, and clients would have had to wait");
  }
  o->waiting--;
}

/* R is the next part of a write that ends before the block END. */
static void
save_in_piece (struct old_blocks *o, struct block_range r, uint64_t end, bool fits)
{
  const uint64_t piece = r.first / PIECE_BLOCKS;

  for (uint64_t extent = extent_of (o, r.first); extent <= extent_of (o, r.end - 1); extent++)
    save_digest (o, extent);
  if (fits)
    await_maker (o, &r, MAX_BLOCKS);
  if (!narrow (o, &r) || (fits && read_blocks (o, r)))
    return;
  for (uint64_t i = MIN (piece + PIECES_AHEAD, (end - 1) / PIECE_BLOCKS + 1); i-- > piece;)
    g_queue_push_head (&o->queue, GSIZE_TO_POINTER (i));
  await_maker (o, &r, 0);
}

/*----------------------------------------------------------------------
 * The interface
 */

/* The volume may have grown. */
void
old_blocks_save (struct old_blocks *o, sector_t sector, sector_t count)
{
  const uint64_t end = dm_sum_blocks (MIN (sector + count, o->extents.volume));

  pthread_mutex_lock (&o->lock);
  o->is_written = true;
  for (uint64_t first = sector / DM_SUM_SECTORS, next; first < end && o->failure == NULL;
       first = next) {
    next = MIN ((first / PIECE_BLOCKS + 1) * PIECE_BLOCKS, end);
    save_in_piece (o, (struct block_range){ first, next }, end, count <= MAX_WRITE_SECTORS);
  }
  pthread_mutex_unlock (&o->lock);
}

void
old_blocks_abandon (struct old_blocks *o, const char *why)
{
  pthread_mutex_lock (&o->lock);
  abandon (o, why);
  pthread_mutex_unlock (&o->lock);
}

bool
old_blocks_are_complete (struct old_blocks *o, char **error)
{
  pthread_mutex_lock (&o->lock);
  const bool ok = o->failure == NULL || refuse (error, "%s", o->failure);
  pthread_mutex_unlock (&o->lock);
  return ok;
}

static void
lock_for_maker (struct old_blocks *o)
{
  pthread_mutex_lock (&o->lock);
  o->heard_at = clock_now ();
}

bool
old_blocks_take (struct old_blocks *o, uint64_t *piece)
{
  bool is_found = false;

  lock_for_maker (o);
  while (!is_found && o->cursor < count_pieces (o)) {
    *piece = o->queue.length > 0 ? GPOINTER_TO_SIZE (g_queue_pop_head (&o->queue)) : o->cursor++;
    is_found = o->pieces[*piece].state < PIECE_TAKEN;
  }
  if (is_found)
    o->pieces[*piece].state = PIECE_TAKEN;
  pthread_mutex_unlock (&o->lock);
  return is_found;
}

void
old_blocks_set_digest (struct old_blocks *o, uint64_t extent, uint64_t digest)
{
  lock_for_maker (o);
  set_digest (o, extent, digest);
  pthread_mutex_unlock (&o->lock);
}

void
old_blocks_find (struct old_blocks *o, uint64_t first, uint64_t n, const void **blocks)
{
  lock_for_maker (o);
  for (uint64_t i = 0; i < n; i++)
    blocks[i] = o->pieces[first / PIECE_BLOCKS].saved > 0 ?
                  g_hash_table_lookup (o->blocks, GSIZE_TO_POINTER (first + i)) :
                  NULL;
  pthread_mutex_unlock (&o->lock);
}

void
old_blocks_release (struct old_blocks *o, uint64_t piece)
{
  struct piece_marks *p = &o->pieces[piece];

  lock_for_maker (o);
  p->state = PIECE_RELEASED;
  for (uint64_t block = piece * PIECE_BLOCKS; p->saved > 0; block++)
    p->saved -= g_hash_table_remove (o->blocks, GSIZE_TO_POINTER (block));
  pthread_cond_broadcast (&o->released);
  pthread_mutex_unlock (&o->lock);
}

/* The fuller the memory is, the shorter is the rest. */
void
old_blocks_rest (struct old_blocks *o, uint64_t worked)
{
  lock_for_maker (o);
  const uint64_t room = MAX_BLOCKS - MIN (g_hash_table_size (o->blocks), MAX_BLOCKS);
  const uint64_t rest = MIN (REST * worked, MAX_REST_NSEC) * room / MAX_BLOCKS;
  const bool rests = o->is_written && o->waiting == 0;

  o->is_written = false;
  if (rests)
    clock_wait (&o->needed, &o->lock, o->heard_at + rest);
  pthread_mutex_unlock (&o->lock);
}
