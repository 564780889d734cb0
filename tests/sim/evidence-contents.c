/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* What clients have written.  Each sector has a list of versions, and a read may return any that
 * was not replaced when it began.  A version that is replaced comes back at a crash, unless a flush
 * has covered the one that replaced it.
 */

#include <config.h>

#include <glib.h>

#include "evidence.h"

#define NEVER UINT32_MAX
#define MAX_VERSIONS 128

struct version {
  sim_value value;
  uint32_t replaced; /* tick, or NEVER */
  bool gone;         /* for good */
};

struct sector {
  unsigned int n;
  bool writing; /* the last version is in flight, */
  bool reached; /* and it was sent to some leg */
  struct version *versions;
};

static struct sector sectors[MAX_SECTORS];
static struct version versions[MAX_SECTORS][MAX_VERSIONS];
static uint32_t changed[MAX_BLOCKS]; /* tick */
static uint32_t ticks;

/* NOLINTBEGIN(bugprone-macro-parentheses) */
#define FOR_EACH_VERSION(v, s)                                                                     \
  for (struct version *v = (s)->versions; v < (s)->versions + (s)->n; v++)
#define FOR_EACH_SECTOR(s, first, count)                                                           \
  for (struct sector *s = sectors + (first); s < sectors + (first) + (count); s++)
#define FOR_EACH_SECTOR_OF(s, block) FOR_EACH_SECTOR (s, (block) * BLOCK_SECTORS, BLOCK_SECTORS)
/* NOLINTEND(bugprone-macro-parentheses) */

uint32_t
tick (void)
{
  return ++ticks;
}

static void
append (struct sector *s, sim_value value)
{
  if (s->n == MAX_VERSIONS)
    sim_fail ("a sector has more than %d versions", MAX_VERSIONS);
  s->versions[s->n++] = (struct version){ .value = value, .replaced = NEVER };
}

/* By the last one. */
static void
replace_others (struct sector *s, uint32_t now, bool durably)
{
  for (struct version *v = s->versions; v < s->versions + s->n - 1; v++) {
    v->replaced = MIN (v->replaced, now);
    v->gone = v->gone || durably;
  }
}

void
contents_init (const sim_value *first)
{
  ticks = 0;
  for (uint32_t i = 0; i < history.blocks * BLOCK_SECTORS; i++) {
    sectors[i] = (struct sector){ .versions = versions[i] };
    append (&sectors[i], first[i]);
    changed[i / BLOCK_SECTORS] = 0;
  }
}

/*----------------------------------------------------------------------
 * Changes
 */

void
contents_write_begin (const struct request *write)
{
  FOR_EACH_SECTOR (s, write->sector, write->count) {
    append (s, write->value);
    s->writing = true;
    s->reached = false;
  }
  FOR_EACH_BLOCK (b, write)
    changed[b] = tick ();
}

void
contents_reach_leg (uint32_t sector, uint32_t count)
{
  FOR_EACH_SECTOR (s, sector, count)
    s->reached = true;
}

bool
contents_write_end (const struct request *write, bool ok, bool fua)
{
  const uint32_t now = tick ();

  FOR_EACH_SECTOR (s, write->sector, write->count) {
    s->writing = false;
    if (ok)
      replace_others (s, now, fua);
    else if (!s->reached)
      s->versions[s->n - 1].replaced = now;
  }
  FOR_EACH_BLOCK (b, write)
    changed[b] = now;
  return !ok && sectors[write->sector].reached;
}

void
contents_flushed (uint32_t begun)
{
  for (uint32_t b = 0; b < history.blocks; b++)
    if (changed[b] != 0)
      FOR_EACH_SECTOR_OF (s, b)
        FOR_EACH_VERSION (v, s)
          v->gone = v->gone || v->replaced < begun;
}

void
contents_lose (uint32_t block, bool crash)
{
  FOR_EACH_SECTOR_OF (s, block) {
    s->writing = s->writing && !crash;
    FOR_EACH_VERSION (v, s)
      if (!v->gone)
        v->replaced = NEVER;
  }
  changed[block] = tick ();
}

void
contents_settle (uint32_t block, const sim_value *values)
{
  changed[block] = tick ();
  FOR_EACH_SECTOR_OF (s, block) {
    append (s, *values++);
    replace_others (s, changed[block], false);
  }
}

/*----------------------------------------------------------------------
 * Questions
 */

bool
contents_is_being_written (uint32_t sector, uint32_t count)
{
  FOR_EACH_SECTOR (s, sector, count)
    if (s->writing)
      return true;
  return false;
}

bool
contents_is_flushed (uint32_t block)
{
  FOR_EACH_SECTOR_OF (s, block) {
    unsigned int left = 0;

    FOR_EACH_VERSION (v, s)
      left += !v->gone;
    if (left > 1)
      return false;
  }
  return true;
}

bool
contents_allow (uint32_t sector, sim_value value, uint32_t begun)
{
  FOR_EACH_VERSION (v, &sectors[sector])
    if (v->value == value && v->replaced > begun)
      return true;
  return false;
}

bool
contents_match (uint32_t block, const sim_value *values)
{
  for (uint32_t i = 0; i < BLOCK_SECTORS; i++)
    if (!contents_allow (block * BLOCK_SECTORS + i, values[i], ticks))
      return false;
  return true;
}

bool
contents_is_unchanged (uint32_t block, uint32_t since)
{
  return changed[block] < since &&
         !contents_is_being_written (block * BLOCK_SECTORS, BLOCK_SECTORS);
}

bool
contents_is_certain (uint32_t block, uint32_t since)
{
  FOR_EACH_SECTOR_OF (s, block) {
    unsigned int left = 0;

    FOR_EACH_VERSION (v, s)
      left += v->replaced == NEVER;
    if (left > 1)
      return false;
  }
  return contents_is_unchanged (block, since);
}
