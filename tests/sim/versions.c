/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* See versions.h. */

#include <config.h>

#include <string.h>

#include "versions.h"

#define NEVER UINT32_MAX

struct version {
  struct version *next;
  const struct server *writer;
  uint32_t value;
  uint32_t begun, ended; /* ticks of its write */
  uint32_t replaced;     /* tick, or NEVER */
  bool is_gone;
};

static struct written_block {
  struct version *sectors[BLOCK_SECTORS];
  uint32_t changed; /* tick of the last write or loss */
  uint32_t lost;    /* of the last loss */
} *blocks[MAX_BLOCKS];

/* NOLINTBEGIN(bugprone-macro-parentheses) */
#define FOR_EACH_VERSION(v, sector)                                                                \
  for (struct version *v = *versions_of (sector); v != NULL; v = v->next)
#define FOR_EACH_SECTOR_OF(s, block)                                                               \
  for (uint32_t s = (block) * BLOCK_SECTORS; s < ((block) + 1) * BLOCK_SECTORS; s++)
/* NOLINTEND(bugprone-macro-parentheses) */

void
versions_encode (void *data, uint32_t value, uint32_t sector)
{
  const uint32_t words[2] = { value, value != 0 ? sector : 0 };

  memset (data, 0, SECTOR);
  memcpy (data, words, sizeof words);
}

uint32_t
versions_decode (const void *data, uint32_t sector)
{
  uint32_t words[2];

  memcpy (words, data, sizeof words);
  return words[1] == (words[0] != 0 ? sector : 0) ? words[0] : GARBAGE;
}

void
versions_reset (void)
{
  memset ((void *)blocks, 0, sizeof blocks);
}

static struct written_block *
block_at (uint32_t block)
{
  if (blocks[block] == NULL) {
    struct version *zeroes = g_new (struct version, BLOCK_SECTORS);

    blocks[block] = g_new0 (struct written_block, 1);
    for (unsigned int i = 0; i < BLOCK_SECTORS; i++) {
      zeroes[i] = (struct version){ .replaced = NEVER };
      blocks[block]->sectors[i] = &zeroes[i];
    }
  }
  return blocks[block];
}

static struct version **
versions_of (uint32_t sector)
{
  return &block_at (sector / BLOCK_SECTORS)->sectors[sector % BLOCK_SECTORS];
}

/*----------------------------------------------------------------------
 * Changes
 */

void
versions_write_begin (const struct request *write)
{
  for (uint32_t s = write->sector; s < write->sector + write->count; s++) {
    struct version *v = g_new (struct version, 1);

    *v =
      (struct version){ *versions_of (s), write->server, write->value, write->begun, NEVER, NEVER,
                        .is_gone = false };
    *versions_of (s) = v;
  }
  FOR_EACH_BLOCK (b, write)
    block_at (b)->changed = write->begun;
}

/* One that was under way at a loss may have been decided to succeed just before it. */
void
versions_write_end (const struct request *write, bool ok)
{
  const uint32_t now = tick ();

  for (uint32_t s = write->sector; s < write->sector + write->count; s++) {
    const bool replaces = ok && (write->fua || block_at (s / BLOCK_SECTORS)->lost < write->begun);

    FOR_EACH_VERSION (v, s)
      if (v->begun == write->begun)
        v->ended = MIN (v->ended, now);
      else if (replaces && v->ended < write->begun) {
        v->replaced = MIN (v->replaced, now);
        v->is_gone |= write->fua;
      }
  }
  FOR_EACH_BLOCK (b, write)
    block_at (b)->changed = now;
}

void
versions_abandon (const struct server *s)
{
  for (uint32_t b = 0; b < world.blocks; b++)
    if (blocks[b] != NULL)
      FOR_EACH_SECTOR_OF (sector, b)
        FOR_EACH_VERSION (v, sector)
          if (v->writer == s && v->ended == NEVER)
            v->ended = blocks[b]->changed = tick ();
}

void
versions_flushed (uint32_t begun)
{
  for (uint32_t b = 0; b < world.blocks; b++)
    if (blocks[b] != NULL)
      FOR_EACH_SECTOR_OF (s, b)
        FOR_EACH_VERSION (v, s)
          v->is_gone |= v->replaced < begun;
}

void
versions_lose (uint32_t block)
{
  if (versions_is_flushed (block))
    return;
  FOR_EACH_SECTOR_OF (s, block)
    FOR_EACH_VERSION (v, s)
      if (!v->is_gone)
        v->replaced = NEVER;
  blocks[block]->changed = blocks[block]->lost = tick ();
}

/* Many writes have zero, so it is not always known which one was read. */
void
versions_settle (uint32_t sector, uint32_t value, uint32_t begun)
{
  if (block_at (sector / BLOCK_SECTORS)->lost > begun)
    return;
  FOR_EACH_VERSION (v, sector)
    if (v->value == value && v->replaced > begun && (v->ended > begun || v->replaced != NEVER))
      return;
  FOR_EACH_VERSION (v, sector)
    if (v->value != value && v->ended < begun && v->replaced == NEVER)
      v->replaced = blocks[sector / BLOCK_SECTORS]->changed = tick ();
}

/*----------------------------------------------------------------------
 * Questions
 */

bool
versions_allow (uint32_t sector, uint32_t value, uint32_t begun)
{
  FOR_EACH_VERSION (v, sector)
    if (v->value == value && v->replaced > begun)
      return true;
  return false;
}

bool
versions_may_return (uint32_t sector, uint32_t value)
{
  FOR_EACH_VERSION (v, sector)
    if (v->value == value && !v->is_gone)
      return true;
  return false;
}

bool
versions_match (uint32_t block, const unsigned char *data)
{
  FOR_EACH_SECTOR_OF (s, block)
    if (!versions_allow (s, versions_decode (data + s % BLOCK_SECTORS * SECTOR, s), NEVER - 1))
      return false;
  return true;
}

bool
versions_may_match (uint32_t block, const unsigned char *data)
{
  FOR_EACH_SECTOR_OF (s, block)
    if (!versions_may_return (s, versions_decode (data + s % BLOCK_SECTORS * SECTOR, s)))
      return false;
  return true;
}

/* Does a sector of the block have two values that are not gone, or else not replaced? */
static bool
has_choice (uint32_t block, bool after_loss)
{
  if (blocks[block] == NULL)
    return false;
  FOR_EACH_SECTOR_OF (s, block) {
    const struct version *first = NULL;

    FOR_EACH_VERSION (v, s)
      if (after_loss ? v->is_gone : v->replaced != NEVER)
        continue;
      else if (first == NULL)
        first = v;
      else if (first->value != v->value)
        return true;
  }
  return false;
}

bool
versions_is_flushed (uint32_t block)
{
  return !has_choice (block, true);
}

bool
versions_is_being_written (uint32_t block)
{
  if (blocks[block] == NULL)
    return false;
  FOR_EACH_SECTOR_OF (s, block)
    FOR_EACH_VERSION (v, s)
      if (v->ended == NEVER)
        return true;
  return false;
}

bool
versions_is_certain (uint32_t block, uint32_t since)
{
  return blocks[block] == NULL || (blocks[block]->changed < since && !has_choice (block, false) &&
                                   !versions_is_being_written (block));
}

char *
versions_describe (uint32_t sector)
{
  GString *text = g_string_new (NULL);

  FOR_EACH_VERSION (v, sector)
    g_string_append_printf (text, " %u%s", v->value,
                            v->is_gone           ? " (gone)" :
                            v->replaced != NEVER ? " (replaced)" :
                            v->ended == NEVER    ? " (under way)" :
                                                   "");
  return g_string_free (text, FALSE);
}

/*----------------------------------------------------------------------
 * Snapshots and rollbacks
 */

struct span
versions_span (uint32_t sector, uint32_t value, struct span within)
{
  struct span span = { NEVER, 0 };

  FOR_EACH_VERSION (v, sector)
    if (v->value == value && v->begun < within.end && v->replaced > within.begin)
      span = (struct span){ MIN (span.begin, v->begun), MAX (span.end, v->replaced) };
  return (struct span){ MAX (span.begin, within.begin), MIN (span.end, within.end) };
}

bool
versions_precedes (uint32_t sector, uint32_t value, uint32_t later)
{
  const struct version *write = NULL;
  uint32_t replaced = 0;

  FOR_EACH_VERSION (v, sector)
    if (v->value == value)
      replaced = MAX (replaced, v->replaced);
    else if (v->value == later)
      write = v;
  return later != 0 && write != NULL && replaced != NEVER && replaced == write->ended;
}

void
versions_rollback_begin (const uint32_t *values, uint32_t begun)
{
  for (uint32_t s = 0; s < world.blocks * BLOCK_SECTORS; s++)
    versions_write_begin (&(struct request){ NULL, s, 1, values[s], .begun = begun });
}

static void
end_rollback (uint32_t sector, uint32_t begun, enum rollback_outcome outcome, uint32_t now)
{
  struct version **link = versions_of (sector);

  while (*link != NULL && (*link)->begun != begun)
    link = &(*link)->next;
  if (*link == NULL)
    return; /* the volume has grown */
  blocks[sector / BLOCK_SECTORS]->changed = (*link)->ended = now;
  if (outcome == ROLLBACK_NONE)
    *link = (*link)->next;
  FOR_EACH_VERSION (v, sector)
    if (outcome == ROLLBACK_ALL && v->begun != begun) {
      v->replaced = MIN (v->replaced, now);
      v->is_gone = true;
    }
}

void
versions_rollback_end (uint32_t begun, enum rollback_outcome outcome)
{
  const uint32_t now = tick ();

  for (uint32_t s = 0; s < world.blocks * BLOCK_SECTORS; s++)
    end_rollback (s, begun, outcome, now);
}

bool
versions_has_other (uint32_t sector, uint32_t value, uint32_t begun)
{
  FOR_EACH_VERSION (v, sector)
    if (v->value == value && v->begun != begun && v->replaced > begun)
      return true;
  return false;
}
