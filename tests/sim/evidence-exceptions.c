/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* When the exceptions begin and end: see evidence-exceptions.h. */

#include <config.h>

#include <string.h>

#include <glib.h>

#include "evidence-exceptions.h"

/* For so long after its last write, a chunk is "recent". */
#define RECENT_NSEC (60 * NSEC_PER_SEC)
/* For so long after trouble with a copy of the checksums, kill -9 is like a power cut. */
#define SHAKEN_NSEC (3 * NSEC_PER_SEC)

struct block blocks[MAX_BLOCKS];

static struct oracle {
  uint64_t written[MAX_CHUNKS]; /* sim_now */
  uint64_t calm_since;          /* or SIM_NEVER */
  unsigned int recent;          /* chunks */
  uint64_t shaken_at;      /* sim_now: a copy of the checksums was last in trouble, or leaving */
  unsigned int crashed;    /* chunks that were recent at a crash, and are not compared yet */
  uint32_t readable_since; /* tick from which a copy of the checksums can be read; or 0 */
  bool has_exposed;        /* some crash, since the last status */
  uint32_t kept_since;     /* tick from which writes get checksums, or 0 */
} oracle;

void
oracle_init (void)
{
  oracle = (struct oracle){ .calm_since = SIM_NEVER };
  for (uint32_t b = 0; b < history.blocks; b++)
    blocks[b] = (struct block){ .bare = true, .exception = NO_EXCEPTION };
}

/*----------------------------------------------------------------------
 * What the legs have
 */

bool
has_right (const struct disk *d, uint32_t b)
{
  return d->named && contents_match (b, leg_block (d, b));
}

bool
has_values (const struct disk *d, uint32_t b, const sim_value *values)
{
  return memcmp (leg_block (d, b), values, BLOCK_SECTORS * sizeof *values) == 0;
}

struct census
take_census (uint32_t b, const struct disk *misread)
{
  struct census c = { 0 };

  FOR_EACH_DISK (d) {
    c.legs += d->named;
    c.added += d->named && d->is_new;
    c.in_sync += d->in_sync;
    if (!d->named || d == misread)
      continue;
    if (has_right (d, b)) {
      c.right++;
      c.right_in_sync += d->in_sync;
      c.right_complete += !(d->missed & chunk_bit (b));
      continue;
    }
    for (const struct disk *other = history.disks; other < d; other++)
      c.two_agree_wrongly |= other->named && has_values (d, b, leg_block (other, b));
  }
  return c;
}

/*----------------------------------------------------------------------
 * Exceptions begin and end
 */

void
except (uint32_t b, enum evidence_event exception)
{
  if (blocks[b].exception != NO_EXCEPTION)
    return;
  sim_trace ("oracle: block %u may have any content: %s", b, evidence_event_names[exception]);
  blocks[b].exception = exception;
}

void
end_exception (struct block *block, enum evidence_event exception)
{
  if (exception == NO_EXCEPTION)
    return;
  block->ended = exception;
  block->ended_at = tick ();
  block->exception = NO_EXCEPTION;
}

void
review (uint32_t b, const struct disk *misread)
{
  struct block *block = &blocks[b];

  if (!block->lied)
    return;
  const struct census c = take_census (b, misread);

  block->was_lost |= c.right_in_sync == 0;
  if (block->bare) {
    block->slipped |= c.right < c.legs;
    if (c.two_agree_wrongly || (c.legs - c.added <= 1 && c.right_in_sync == 0) ||
        (misread != NULL && c.right_in_sync == 0))
      except (b, EV_EXCEPT_NO_CHECKSUM);
  }
  if (block->exposed && c.right_in_sync == 0) {
    block->slipped = true;
    if (c.right == 0 || c.two_agree_wrongly || c.in_sync >= 2 || c.legs - c.added <= 1 ||
        block->requests > 0)
      except (b, EV_EXCEPT_POWER_CUT);
  }
}

/* Some copy of the checksums is garbled, and no other is certain to make up for it. */
static bool
are_sums_destroyed (void)
{
  bool garbled = false;

  FOR_EACH_DISK (d) {
    if (d->sums != NULL && d->current && !d->garbled)
      return false;
    garbled |= d->garbled;
  }
  return garbled;
}

/* No copy has read errors or is away, or one that is intact and up to date has none. */
static bool
is_some_copy_readable (void)
{
  bool all = true;

  FOR_EACH_DISK (d) {
    if (d->sums != NULL && d->current && !d->garbled)
      return true;
    if (d->sums != NULL && (d->dead ? d->log_in_use :
                                      sim_now < d->unreadable_until + SHAKEN_NSEC ||
                                        (d->sums->is_open && d->sums->bdev.failed)))
      all = false;
  }
  return all;
}

bool
can_read_sums (uint32_t begun)
{
  return oracle.readable_since != 0 && oracle.readable_since < begun;
}

/* A leg has an older content of the block, whose checksum may be all that is left. */
static bool
may_be_set_back (uint32_t b)
{
  const struct census c = take_census (b, NULL);

  return c.right < c.legs;
}

void
oracle_review (void)
{
  const bool destroyed = are_sums_destroyed ();

  if (!is_some_copy_readable ())
    oracle.readable_since = 0;
  else if (oracle.readable_since == 0)
    oracle.readable_since = tick ();
  for (uint32_t b = 0; b < history.blocks; b++) {
    struct block *block = &blocks[b];

    block->bare |= destroyed;
    if (destroyed && block->exposed && may_be_set_back (b)) {
      block->lied = block->slipped = true;
      except (b, EV_EXCEPT_JOURNAL);
    }
    review (b, NULL);
  }
}

void
oracle_drop_sums (void)
{
  sim_trace ("oracle: no block need have a checksum");
  for (uint32_t b = 0; b < history.blocks; b++)
    blocks[b].bare = true;
  oracle_review ();
}

void
oracle_keep_sums (bool kept)
{
  if (!kept)
    oracle.kept_since = 0;
  else if (oracle.kept_since == 0)
    oracle.kept_since = tick ();
}

bool
gets_checksum (uint32_t begun)
{
  return oracle.kept_since != 0 && oracle.kept_since < begun && !are_sums_destroyed ();
}

static void
expose (unsigned int chunks)
{
  sim_trace ("oracle: chunks %#x are exposed", chunks);
  for (uint32_t b = 0; b < history.blocks; b++)
    blocks[b].exposed |= (chunks & chunk_bit (b)) != 0;
}

void
note_recent (uint32_t b)
{
  oracle.recent |= chunk_bit (b);
  oracle.written[b / CHUNK_BLOCKS] = sim_now;
}

/* The first chunk counts as written when a new leg comes in sync. */
static void
note_new_legs (void)
{
  FOR_EACH_DISK (d)
    if (d->named && d->is_new) {
      note_recent (0);
      d->is_new = !d->in_sync;
    }
}

static void
lose_unflushed (bool crash)
{
  for (uint32_t b = 0; b < history.blocks; b++) {
    if (crash)
      blocks[b].requests = 0;
    if (contents_is_flushed (b))
      continue;
    contents_lose (b, crash);
    except (b, EV_EXCEPT_UNFLUSHED);
  }
  oracle.crashed |= oracle.recent;
  oracle.calm_since = SIM_NEVER;
}

void
oracle_loss (void)
{
  lose_unflushed (false);
  oracle.shaken_at = sim_now;
  expose (oracle.recent);
  oracle_review ();
}

/* A copy of the checksums may have lost writes that no other has got yet. */
static bool
are_sums_shaken (void)
{
  FOR_EACH_DISK (d)
    if (d->sums != NULL &&
        (d->leaving || d->garbled || (d->retiring && d->named) || (d->dead && d->log_in_use) ||
         (!d->dead && d->sums->is_open && d->sums->bdev.failed) ||
         sim_now < d->trouble_until + SHAKEN_NSEC))
      return true;
  return oracle.crashed != 0 || history.starting || history.refusing ||
         sim_now < oracle.shaken_at + SHAKEN_NSEC;
}

/* If a crash comes while some copy leaves, any one of the others may be all that is up to date. */
static bool
is_damaged_copy_favoured (void)
{
  bool garbled = false, leaving = false;

  FOR_EACH_DISK (d) {
    garbled |= d->garbled;
    leaving |= d->sums != NULL && (d->leaving || (d->retiring && d->named) ||
                                   sim_now < d->trouble_until + SHAKEN_NSEC);
  }
  return garbled && leaving;
}

void
oracle_crash (bool power)
{
  const bool exposes = power || are_sums_shaken ();

  note_new_legs ();
  lose_unflushed (true);
  for (uint32_t b = 0; b < history.blocks; b++)
    if (blocks[b].write_failed)
      except (b, EV_EXCEPT_UNFLUSHED);
  if (exposes)
    expose (oracle.recent);
  oracle.has_exposed |= exposes;
  if (is_damaged_copy_favoured ())
    oracle_drop_sums ();
}

/* A crash can tear a block of the log's bitmap, and then all chunks count as written (S3).  So may
 * those under wide marks, if a copy of the log has lost its cache (P4).
 */
void
oracle_start (unsigned int dirty)
{
  const bool exposes = oracle.has_exposed;

  oracle.has_exposed = false;
  if ((!exposes && oracle.crashed == 0) ||
      dirty <= (unsigned int)__builtin_popcount (oracle.recent))
    return;
  sim_count (EV_LOG_TORN);
  for (uint32_t b = 0; b < history.blocks; b++)
    note_recent (b);
  oracle.crashed = oracle.recent;
  if (exposes)
    expose (ALL_CHUNKS);
}

void
oracle_stop (void)
{
  if (oracle.calm_since == SIM_NEVER)
    return;
  contents_flushed (tick ());
  oracle.recent = 0;
  for (uint32_t b = 0; b < history.blocks; b++)
    blocks[b].write_failed = false;
}

void
oracle_log_missing (void)
{
  expose (ALL_CHUNKS);
  FOR_EACH_DISK (d)
    d->missed = ALL_CHUNKS;
}

void
oracle_leg_leaves (struct disk *d)
{
  d->missed |= oracle.recent;
}

void
oracle_sums_shaken (void)
{
  oracle.shaken_at = sim_now;
  oracle.calm_since = SIM_NEVER;
  if (history.volume == NULL)
    expose (oracle.recent);
  oracle.has_exposed |= sim_with_wide && history.volume == NULL;
}

bool
oracle_is_recent (uint32_t b)
{
  return (oracle.recent & chunk_bit (b)) != 0;
}

static void
let_chunks_age (bool calm)
{
  oracle.calm_since = calm ? MIN (oracle.calm_since, sim_now) : SIM_NEVER;
  for (unsigned int i = 0; calm && i < MAX_CHUNKS; i++)
    if (sim_now - MAX (oracle.calm_since, oracle.written[i]) > RECENT_NSEC)
      oracle.recent &= ~(1U << i);
}

void
oracle_status (bool calm, bool summed, bool complete)
{
  const bool filled = complete && gets_checksum (tick ());
  bool compared = calm && summed;
  unsigned int in_use = 0;

  note_new_legs ();
  let_chunks_age (calm);
  oracle_review ();
  /* Chunks are compared again some seconds after read errors; and a request may still be at it. */
  FOR_EACH_DISK (d)
    compared = compared && sim_now >= d->unreadable_until + SHAKEN_NSEC;
  for (uint32_t b = 0; b < history.blocks; b++)
    in_use |= blocks[b].requests > 0 ? chunk_bit (b) : 0;
  if (calm)
    oracle.crashed &= in_use;
  for (struct block *block = blocks; block < blocks + history.blocks; block++) {
    if (block->slipped)
      continue;
    block->exposed = block->exposed && !compared;
    block->bare = block->bare && !(filled && !block->was_lost && block->exception == NO_EXCEPTION);
  }
}

bool
is_kept_without_sum (const struct disk *d, uint32_t b)
{
  return !(d->missed & chunk_bit (b)) &&
         (!(oracle.crashed & chunk_bit (b)) ||
          take_census (b, NULL).right_complete >= 2 + blocks[b].misreads);
}
