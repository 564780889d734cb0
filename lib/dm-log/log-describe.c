/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Describing one copy of a log: see log-describe.h. */

#include <config.h>

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "dm-log/log-describe.h"
#include "dm-log/log-private.h"
#include "dm-log/log-read.h"

const char *
log_state_name (enum dm_log_state state)
{
  static const char *const names[] = {
    [DM_LOG_IN_SYNC] = "in sync",
    [DM_LOG_OUT_OF_SYNC] = "out of sync",
    [DM_LOG_FAILED] = "failed",
  };

  return names[state];
}

/* State while a copy is read and described. */
struct describer {
  const struct io_region *region;
  struct log_description *d;
  struct log_writer writer;
  struct log_geometry g;
  struct log_find find;
  GPtrArray *invalid;
};

static void complain (struct describer *r, const char *fmt, ...)
  __attribute__ ((__format__ (__printf__, 2, 3)));

static void
complain (struct describer *r, const char *fmt, ...)
{
  va_list args;

  va_start (args, fmt);
  g_ptr_array_add (r->invalid, g_strdup_vprintf (fmt, args));
  va_end (args);
}

static const char *
verdict_name (enum log_verdict verdict)
{
  switch (verdict) {
  case LOG_BLANK: return "empty";
  case LOG_UNKNOWN: return "of a version that is not known";
  default: return "torn or corrupt";
  }
}

static bool
describe_head (struct describer *r, char **error)
{
  const char *name = dm_bdev_name (r->region->bdev);

  switch (r->find.what) {
  case LOG_FIND_VALID:
    return true;
  case LOG_FIND_UNREADABLE:
    *error = g_strdup_printf ("%s: it cannot be read: %s", name,
                              g_strerror (r->find.error));
    break;
  case LOG_FIND_BLANK:
    *error = g_strdup_printf ("%s: it is empty, there is no log in it",
                              name);
    break;
  case LOG_FIND_UNKNOWN: {
    g_autofree char *why = log_why_unknown (r->find.version);

    *error = g_strdup_printf ("%s: %s", name, why);
    break;
  }
  case LOG_FIND_CORRUPT:
    *error = g_strdup_printf ("%s: it is not a copy of a log, or neither of "
                              "its superblocks is valid", name);
    break;
  }
  return false;
}

static void
describe_super (struct describer *r)
{
  const struct log_super *super = &r->find.super;
  struct log_description *d = r->d;
  unsigned int i;

  log_uuid_string (super->uuid, d->uuid);
  d->super = *super;
  d->version = super->version;
  d->generation = super->generation;
  d->term = super->term;
  d->voters = super->voters;
  d->sequence = super->sequence;
  d->epoch = super->epoch;
  d->has_one_super = r->find.supers[0] != LOG_VALID || r->find.supers[1] != LOG_VALID;
  d->volume = super->volume;
  d->chunk = super->chunk;
  d->chunks = r->g.chunks;
  d->copy = r->find.labelled ? (int) r->find.number : -1;
  d->leg = r->find.leg;
  d->date = super->date;
  d->copies = super->copies;
  d->num_legs = super->num_legs;
  for (i = 0; i < super->num_legs; i++) {
    d->legs[i].number = super->legs[i].number;
    d->legs[i].state = super->legs[i].state;
    d->legs[i].sectors = super->legs[i].sectors;
    d->legs[i].stamp = super->legs[i].stamp;
    d->legs[i].until = super->legs[i].until;
    d->legs[i].label = super->legs[i].label;
  }
  for (i = 0; i < 2; i++)       /* one may be blank: it is written later */
    if (r->find.supers[i] != LOG_VALID && r->find.supers[i] != LOG_BLANK)
      complain (r, "superblock %u: %s", i, verdict_name (r->find.supers[i]));
  if (r->find.label != LOG_VALID)
    complain (r, "label: %s", verdict_name (r->find.label));
}

/* The number of chunks whose bits are set in a block; all of them count if it is not valid (S3).  A block may reach
 * beyond the end of the volume, or lie there.
 */
static uint64_t
count_block (struct describer *r, struct log_place place,
             enum log_verdict verdict, const uint64_t *words)
{
  uint64_t first = (uint64_t) place.index * LOG_BLOCK_BITS;
  uint64_t n = first < r->g.chunks ? MIN (r->g.chunks - first, LOG_BLOCK_BITS) : 0;

  if (verdict == LOG_VALID)
    return log_count_bits (words, n / 64) +
      (n % 64 == 0 ? 0 : __builtin_popcountll (words[n / 64] & log_bits (0, n % 64)));
  if (place.type == LOG_DIRTY)
    complain (r, "bitmap of dirty chunks, block %u: %s, all are dirty",
              place.index, verdict_name (verdict));
  else
    complain (r, "out-of-sync bitmap of region %u, block %u: %s, all are out of sync",
              r->find.super.legs[place.slot].number, place.index,
              verdict_name (verdict));
  return n;
}

static void
describe_block (struct describer *r, unsigned int block, const void *data)
{
  struct log_place place = log_place (&r->g, block);
  struct log_leg_description *leg = &r->d->legs[place.slot];
  uint64_t words[LOG_BLOCK_WORDS], sequence, count;
  enum log_verdict verdict;

  verdict = log_decode_map (data, r->find.super.uuid, place, words, &sequence,
                            r->writer.checksum);
  count = count_block (r, place, verdict, words);
  if (place.type == LOG_DIRTY)
    r->d->dirty += count;
  else if (leg->state != DM_LOG_IN_SYNC)
    leg->out_of_sync += count;
}

static void
read_block (struct describer *r, unsigned int block)
{
  int error = log_read_blocks (r->region, block, 1, r->writer.buffer);

  if (error == 0)
    return;
  complain (r, "block %u cannot be read: %s", block, g_strerror (error));
  memset (r->writer.buffer, 0, LOG_BLOCK);
}

static void
describe_names (struct describer *r, unsigned int slot)
{
  struct log_names *names = &r->d->legs[slot].names;

  if (!log_read_names (r->region, &r->g, &r->find.super, slot, r->writer.buffer, r->writer.checksum, names))
    complain (r, "name of region %u: torn or corrupt", r->find.super.legs[slot].number);
  r->d->lacks_names |= names->id == NULL;
}

static void
describe_record (struct describer *r)
{
  struct log_names names;

  if (!log_read_names (r->region, &r->g, &r->find.super, LOG_RECORD, r->writer.buffer, r->writer.checksum, &names))
    complain (r, "record of the volume: torn or corrupt");
  r->d->lacks_names |= names.id == NULL;
  r->d->record = record_parse (names.id);
  log_names_clear (&names);
}

static void
describe_part (struct describer *r, unsigned int first, unsigned int end)
{
  struct log_place place;

  for (unsigned int i = first; i < end; i++) {
    place = log_place (&r->g, i);
    if (place.type == LOG_LEG ||
        (place.type == LOG_OUT_OF_SYNC &&
         r->find.super.legs[place.slot].state == DM_LOG_VACANT))
      continue;
    read_block (r, i);
    describe_block (r, i, r->writer.buffer);
  }
}

static void
describe_blocks (struct describer *r, bool bitmaps)
{
  unsigned int first, end, i;

  for (i = 0; bitmaps && log_used_part (&r->g, r->find.super.num_legs, i, &first, &end); i++)
    describe_part (r, first, end);
  for (i = 0; i < r->find.super.num_legs; i++)
    if (r->find.super.legs[i].state != DM_LOG_VACANT)
      describe_names (r, i);
  if (r->find.super.legs[LOG_RECORD].revision != 0)
    describe_record (r);
}

static bool
describe (const struct io_region *region, struct log_description *d, bool bitmaps, struct log_find *head,
          char **error)
{
  struct describer r = { .region = region, .d = d };
  bool ok = false;

  memset (d, 0, sizeof *d);
  *error = NULL;
  r.invalid = g_ptr_array_new ();
  if (!log_writer_init (&r.writer))
    *error = g_strdup ("not enough memory to read a log");
  else {
    log_find_copy (region, r.writer.buffer, r.writer.checksum, &r.find);
    ok = describe_head (&r, error);
  }
  if (ok) {
    log_layout_init (&r.g, r.find.super.volume, r.find.super.chunk, r.find.super.map_blocks);
    describe_super (&r);
    describe_blocks (&r, bitmaps);
    log_read_where (&r.g, r.find.super.uuid, region, &r.writer, d->places,
                    bitmaps ? LOG_MAX_COPIES : MAX (g_bit_storage (d->copies | r.find.super.seats), (unsigned int) (d->copy + 1)));
  }
  log_writer_fini (&r.writer);
  g_ptr_array_add (r.invalid, NULL);
  d->invalid = (char **) g_ptr_array_free (r.invalid, FALSE);
  if (!ok)
    log_description_clear (d);
  d->is_unreadable = r.find.what == LOG_FIND_UNREADABLE && region->count >= LOG_DIRTY_AT * LOG_BLOCK_SECTORS;
  if (head != NULL)
    *head = r.find;
  return ok;
}

bool
log_describe (const struct io_region *region, struct log_description *d,
              char **error)
{
  return describe (region, d, true, NULL, error);
}

bool
log_describe_members (const struct io_region *region, struct log_description *d,
                      char **error)
{
  return describe (region, d, false, NULL, error);
}

bool
log_describe_voter (const struct io_region *region, struct log_description *d, struct log_find *head, char **error)
{
  return describe (region, d, false, head, error);
}

bool
log_description_rules (const struct log_description *a, const struct log_description *b)
{
  return log_rules_over (&a->super, &b->super);
}

bool
log_description_knows_no_more (const struct log_description *a, const struct log_description *b)
{
  return log_knows_no_more (&a->super, &b->super);
}

bool
log_descriptions_conflict (const struct log_description *a, const struct log_description *b)
{
  return !log_knows_no_more (&a->super, &b->super) && !log_knows_no_more (&b->super, &a->super);
}

void
log_description_clear (struct log_description *d)
{
  unsigned int i;

  for (i = 0; i < d->num_legs; i++)
    log_names_clear (&d->legs[i].names);
  for (i = 0; i < G_N_ELEMENTS (d->places); i++)
    g_free (d->places[i]);
  record_free (d->record);
  g_strfreev (d->invalid);
  memset (d, 0, sizeof *d);
}
