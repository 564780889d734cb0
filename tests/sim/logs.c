/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* See logs.h. */

#include <config.h>

#include <string.h>

#include "dm-log/log-duplicates.h"
#include "dm-log/log-private.h"
#include "logs.h"

static const unsigned char *
block_of (const struct sim_medium *log, uint64_t offset, unsigned int block, bool stable)
{
  return (stable ? medium_stable_block : medium_block) (log, offset / BLOCK + block);
}

/* The newer of the two, if either is one of this mirror. */
static bool
find_super (const struct sim_medium *log, uint64_t offset, bool stable, struct log_super *newest)
{
  static struct log_super super;
  g_autoptr (GChecksum) checksum = g_checksum_new (G_CHECKSUM_SHA256);
  char text[LOG_UUID_STRING];
  bool found = false;

  for (unsigned int i = 0; i < 2; i++) {
    if (log_decode_super (block_of (log, offset, LOG_SUPER_AT + i, stable), &super, checksum) !=
        LOG_VALID)
      continue;
    log_uuid_string (super.uuid, text);
    if (strcmp (text, world.uuid) == 0 && (!found || log_is_newer (&super, newest))) {
      *newest = super;
      found = true;
    }
  }
  return found;
}

static struct log_view
decode (const struct sim_medium *log, uint64_t offset, bool stable)
{
  static struct log_super super;
  uint64_t sequence, words[LOG_BLOCK_WORDS];

  if (!find_super (log, offset, stable, &super))
    return (struct log_view){ .is_valid = false };

  g_autoptr (GChecksum) checksum = g_checksum_new (G_CHECKSUM_SHA256);
  struct log_view view = { true, super.generation, super.sequence, super.term.number, { 0 } };

  if (log_decode_map (block_of (log, offset, LOG_DIRTY_AT, stable), super.uuid,
                      (struct log_place){ .type = LOG_DIRTY }, words, &sequence,
                      checksum) == LOG_VALID)
    memcpy (view.dirty, words, sizeof view.dirty);
  else
    memset (view.dirty, 0xff, sizeof view.dirty);
  return view;
}

static struct remembered {
  const struct sim_medium *log;
  uint64_t version;
  struct log_view view;
} remembered[MAX_MEMBERS][2];

void
logs_reset (void)
{
  memset (remembered, 0, sizeof remembered);
}

struct log_view
logs_read (const struct member *m, bool stable)
{
  struct remembered *last = &remembered[m - world.members][stable];
  uint64_t offset;
  const struct sim_medium *log = member_log (m, &offset);

  if (log == NULL || world.uuid[0] == '\0')
    return (struct log_view){ .is_valid = false };
  if (log != last->log || log->version != last->version)
    *last = (struct remembered){ log, log->version, decode (log, offset, stable) };
  return last->view;
}

unsigned int
logs_locate (const struct member *m, enum logs_kind kind, unsigned int index, bool duplicate)
{
  static struct log_super super, first;
  g_autoptr (GChecksum) checksum = g_checksum_new (G_CHECKSUM_SHA256);
  struct log_geometry g;
  uint64_t offset;
  const struct sim_medium *log = member_log (m, &offset);

  if (log == NULL || !find_super (log, offset, false, &super) ||
      !log_layout_init (&g, super.volume, super.chunk, super.map_blocks))
    return index;

  const bool is_first_newest =
    log_decode_super (block_of (log, offset, LOG_SUPER_AT, false), &first, checksum) == LOG_VALID &&
    first.sequence == super.sequence;
  const unsigned int at[] = {
    [LOGS_ANY] = index,
    [LOGS_DESCRIPTION] = log_leg_at (&g, super.legs[index % super.num_legs].described),
    [LOGS_RECORD] = log_leg_at (&g, super.legs[LOG_RECORD].described),
    [LOGS_OUT_OF_SYNC] = log_leg_at (&g, index % super.num_legs) + 1,
    [LOGS_LOCATION] = log_where_at (&g, index),
    [LOGS_NEWEST] = !is_first_newest,
    [LOGS_OLDER] = is_first_newest,
  };

  return duplicate && log_duplicate_at (&g, at[kind]) != 0 ? log_duplicate_at (&g, at[kind]) :
                                                             at[kind];
}

bool
logs_have_term_above (uint64_t term)
{
  FOR_EACH_MEMBER (m)
    if (m->has_log && logs_read (m, false).term > term)
      return true;
  return false;
}

bool
logs_knows_more (const struct member *m, const struct member *other)
{
  static struct log_super a, b;
  uint64_t offset, other_offset;
  const struct sim_medium *log = member_log (m, &offset),
                          *other_log = member_log (other, &other_offset);

  return log != NULL && other_log != NULL && find_super (log, offset, false, &a) &&
         find_super (other_log, other_offset, false, &b) && !log_knows_no_more (&a, &b);
}

bool
logs_has_own_changes (const struct member *m)
{
  FOR_EACH_MEMBER (other)
    if (other->belongs && other->has_log && logs_knows_more (m, other))
      return true;
  return false;
}
