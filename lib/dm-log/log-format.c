/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Encoding and decoding blocks of the log.  All numbers are little endian.  Each block states its
 * type and where it belongs, so that a misplaced block is as invalid as a torn one.
 */

#include <config.h>

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/memory.h"
#include "dm-log/log-format.h"

/* Offsets that all blocks have in common.  The checksum is over all bytes before it. */
#define AT_MAGIC 0
#define AT_VERSION 8
#define AT_TYPE 12
#define AT_UUID 16
#define AT_SEQUENCE 32
#define AT_SLOT 40
#define AT_INDEX 44
#define AT_DATA 64
#define AT_CHECKSUM 4064
#define CHECKSUM_SIZE 32

/* The superblock. */
#define AT_FEATURES AT_SLOT
#define AT_QUIET_INHERITED AT_INDEX
#define AT_LOSS 48
#define AT_SEATS 56
#define AT_GENERATION 64
#define AT_EPOCH 72
#define AT_VOLUME 80
#define AT_CHUNK 88
#define AT_NUM_LEGS 96
#define AT_NUM_HISTORY 100
#define AT_COPIES 104
#define AT_QUIET 112
#define AT_ORDERLY 116
#define AT_MAP_BLOCKS 120
#define AT_READ_LEASE 124
#define AT_HISTORY 128
#define AT_LEGS 640
#define AT_SUMS 3712
#define AT_TERM 3720
#define AT_ERA 3728
#define AT_VOTERS 3736
#define AT_RESERVED 3740
#define AT_OWNER 3744
#define AT_DAMAGE_DIGEST 3840
#define AT_DAMAGE 3848
#define DAMAGE_SIZE 16
#define AT_EXACT 4040
#define AT_RECORD_BLOCK 4048
#define AT_UNPROVEN 4049
#define UNPROVEN_ONLY_DAMAGED 2
#define AT_NEXT_SEAT 4050
#define AT_APPOINTED 4051
#define AT_RECORD_REVISION 4052
#define AT_DATE 4056

/* Each leg in it. */
#define LEG_SIZE 48
#define LEG_STATE 0
#define LEG_FLAGS 4             /* in version 1, the next three are zero */
#define LEG_NUMBER 5
#define LEG_DESCRIBED 6
#define LEG_REPLACES 7          /* slot + 1, or 0 */
#define LEG_SECTORS 8
#define LEG_STAMP_SIZE 16
#define LEG_STAMP_MTIME 24
#define LEG_UNTIL 32
#define LEG_REVISION 40
#define LEG_CACHE 44
#define LEG_FLAG_STAMP 1
#define LEG_FLAG_CONDEMNED 2
#define LEG_FLAG_LABEL 4        /* LEG_STAMP_SIZE has the number of its label */
#define LEG_FLAG_FOREIGN 8
#define LEG_FLAG_NEW 16

/* The entry of a slot that was never in use may have an overruled range. */
#define OVERRULED_FIRST 24
#define OVERRULED_END 32

/* The label, and a block with a string. */
#define AT_LABEL_STATE 64
#define AT_LABEL_ERA 72
#define AT_LABEL_TERM 80
#define AT_LABEL_GENERATION 88
#define AT_LABEL_LEG 96         /* slot + 1, or 0 */
#define AT_LENGTH 64
#define AT_STRING 68

/* The description of a leg: three lengths, and the strings one after another; then its options, up
 * to a zero byte.  Version 1 has a single string.
 */
#define AT_NAMES 76

#define MAGIC_SIZE (sizeof LOG_MAGIC - 1)  /* its NUL is not stored */

G_STATIC_ASSERT (MAGIC_SIZE == AT_VERSION - AT_MAGIC);
G_STATIC_ASSERT (AT_HISTORY + LOG_HISTORY * 8 == AT_LEGS);
G_STATIC_ASSERT (AT_LEGS + LOG_MAX_LEGS * LEG_SIZE == AT_SUMS);
G_STATIC_ASSERT (AT_OWNER + TERM_OWNER == AT_DAMAGE_DIGEST);
G_STATIC_ASSERT (AT_DAMAGE + DAMAGE_SUMMARY_RANGES * DAMAGE_SIZE == AT_EXACT);
G_STATIC_ASSERT (AT_DATA + LOG_BLOCK_WORDS * 8 == AT_CHECKSUM);
G_STATIC_ASSERT (AT_STRING + DM_LOG_MAX_ID <= AT_CHECKSUM);
G_STATIC_ASSERT (AT_NAMES + DM_LOG_MAX_ID + DM_LOG_MAX_NAME <= AT_CHECKSUM);
G_STATIC_ASSERT (AT_CHECKSUM + CHECKSUM_SIZE == LOG_BLOCK);

/*----------------------------------------------------------------------
 * Numbers, headers, checksums
 */

static void
put32 (void *block, size_t at, uint32_t value)
{
  value = GUINT32_TO_LE (value);
  memcpy ((char *) block + at, &value, sizeof value);
}

static void
put64 (void *block, size_t at, uint64_t value)
{
  value = GUINT64_TO_LE (value);
  memcpy ((char *) block + at, &value, sizeof value);
}

static uint32_t
get32 (const void *block, size_t at)
{
  uint32_t value;

  memcpy (&value, (const char *) block + at, sizeof value);
  return GUINT32_FROM_LE (value);
}

static uint64_t
get64 (const void *block, size_t at)
{
  uint64_t value;

  memcpy (&value, (const char *) block + at, sizeof value);
  return GUINT64_FROM_LE (value);
}

static void
get_checksum (const void *block, GChecksum *checksum,
              unsigned char digest[CHECKSUM_SIZE])
{
  gsize length = CHECKSUM_SIZE;

  g_checksum_reset (checksum);
  g_checksum_update (checksum, block, AT_CHECKSUM);
  g_checksum_get_digest (checksum, digest, &length);
}

static void
begin_block (void *block, const unsigned char *uuid, uint64_t sequence,
             struct log_place place)
{
  memset (block, 0, LOG_BLOCK);
  memcpy (block, LOG_MAGIC, MAGIC_SIZE);
  put32 (block, AT_VERSION, place.type == LOG_SUPER ? LOG_PLAIN_VERSION : LOG_BLOCK_VERSION);
  put32 (block, AT_TYPE, place.type);
  memcpy ((char *) block + AT_UUID, uuid, LOG_UUID);
  put64 (block, AT_SEQUENCE, sequence);
  put32 (block, AT_SLOT, place.slot);
  put32 (block, AT_INDEX, place.index);
}

static void
end_block (void *block, GChecksum *checksum)
{
  get_checksum (block, checksum, (unsigned char *) block + AT_CHECKSUM);
}

bool
log_has_magic (const void *block)
{
  return memcmp (block, LOG_MAGIC, MAGIC_SIZE) == 0;
}

uint32_t
log_block_version (const void *block)
{
  return get32 (block, AT_VERSION);
}

char *
log_why_unknown (uint32_t version)
{
  if (version == LOG_VERSION)
    return g_strdup ("it has features that this program does not know; use a newer program");
  return g_strdup_printf ("it has format version %" PRIu32 ", but this program knows only versions up to %d; "
                          "use a newer program", version, LOG_VERSION);
}

void
log_block_uuid (const void *block, unsigned char *uuid)
{
  memcpy (uuid, (const char *) block + AT_UUID, LOG_UUID);
}

bool
log_checksum_right (const void *block, GChecksum *checksum)
{
  unsigned char digest[CHECKSUM_SIZE];

  get_checksum (block, checksum, digest);
  return memcmp (digest, (const char *) block + AT_CHECKSUM,
                 CHECKSUM_SIZE) == 0;
}

static enum log_verdict
check_block (const void *block, enum log_type type, GChecksum *checksum)
{
  if (memory_is_zero (block, LOG_BLOCK))
    return LOG_BLANK;
  if (!log_has_magic (block))
    return LOG_INVALID;
  if (log_block_version (block) == 0 || log_block_version (block) > LOG_VERSION)
    return LOG_UNKNOWN;
  if (!log_checksum_right (block, checksum))
    return LOG_INVALID;
  if (get32 (block, AT_TYPE) != type)
    return LOG_INVALID;
  return LOG_VALID;
}

/* The same, and check that the block is of this log and belongs in this place. */
static enum log_verdict
check_place (const void *block, const unsigned char *uuid,
             struct log_place place, GChecksum *checksum)
{
  enum log_verdict verdict = check_block (block, place.type, checksum);

  if (verdict != LOG_VALID)
    return verdict;
  if (memcmp ((const char *) block + AT_UUID, uuid, LOG_UUID) != 0)
    return LOG_INVALID;
  if (get32 (block, AT_SLOT) != place.slot ||
      get32 (block, AT_INDEX) != place.index)
    return LOG_INVALID;
  return LOG_VALID;
}

/*----------------------------------------------------------------------
 * The superblock
 */

static void
put_leg (void *block, size_t at, const struct log_super_leg *leg)
{
  const bool has_label = !leg->stamp.valid && leg->label != 0;
  unsigned char *bytes = block;

  put32 (block, at + LEG_REVISION, leg->revision);
  if (leg->state == DM_LOG_VACANT)
    return;
  put32 (block, at + LEG_STATE, leg->state);
  bytes[at + LEG_FLAGS] = (leg->stamp.valid ? LEG_FLAG_STAMP : 0) | (leg->condemned ? LEG_FLAG_CONDEMNED : 0) |
    (has_label ? LEG_FLAG_LABEL : 0) | (leg->foreign ? LEG_FLAG_FOREIGN : 0) | (leg->is_new ? LEG_FLAG_NEW : 0);
  bytes[at + LEG_NUMBER] = leg->number;
  bytes[at + LEG_DESCRIBED] = leg->described;
  bytes[at + LEG_REPLACES] = leg->replaces + 1;
  put64 (block, at + LEG_SECTORS, leg->sectors);
  put64 (block, at + LEG_STAMP_SIZE, has_label ? leg->label : leg->stamp.size);
  put64 (block, at + LEG_STAMP_MTIME, leg->stamp.mtime);
  put64 (block, at + LEG_UNTIL, leg->until);
  put32 (block, at + LEG_CACHE, leg->cache);
}

static void
get_leg (const void *block, unsigned int slot, struct log_super_leg *leg)
{
  const size_t at = AT_LEGS + slot * LEG_SIZE;
  const unsigned char *bytes = block;
  bool is_old = log_block_version (block) == 1;

  leg->state = get32 (block, at + LEG_STATE);
  leg->number = is_old ? slot : bytes[at + LEG_NUMBER];
  leg->described = is_old ? slot : bytes[at + LEG_DESCRIBED];
  leg->revision = get32 (block, at + LEG_REVISION);
  leg->replaces = bytes[at + LEG_REPLACES] - 1;
  leg->stamp.valid = bytes[at + LEG_FLAGS] & LEG_FLAG_STAMP;
  leg->condemned = leg->state == DM_LOG_FAILED && bytes[at + LEG_FLAGS] & LEG_FLAG_CONDEMNED;
  leg->is_new = leg->state != DM_LOG_IN_SYNC && bytes[at + LEG_FLAGS] & LEG_FLAG_NEW;
  leg->sectors = get64 (block, at + LEG_SECTORS);
  leg->foreign = leg->state == DM_LOG_FAILED && bytes[at + LEG_FLAGS] & LEG_FLAG_FOREIGN;
  *(bytes[at + LEG_FLAGS] & LEG_FLAG_LABEL ? &leg->label : &leg->stamp.size) = get64 (block, at + LEG_STAMP_SIZE);
  leg->stamp.mtime = get64 (block, at + LEG_STAMP_MTIME);
  leg->until = get64 (block, at + LEG_UNTIL);
  leg->cache = get32 (block, at + LEG_CACHE);
}

/* The second word of an entry has the count in its low 56 bits, then the kind, and in its highest bit "not exact". */
#define DAMAGE_KIND_SHIFT 56
#define DAMAGE_INEXACT (UINT64_C (1) << 63)

static void
put_damage (void *block, const struct damage_summary *damage)
{
  put64 (block, AT_DAMAGE_DIGEST, damage->digest);
  for (unsigned int i = 0; i < damage->n; i++) {
    const struct damage_range *range = &damage->ranges[i];

    put64 (block, AT_DAMAGE + i * DAMAGE_SIZE, range->sector);
    put64 (block, AT_DAMAGE + i * DAMAGE_SIZE + 8,
           range->count | (uint64_t) range->kind << DAMAGE_KIND_SHIFT | (range->exact ? 0 : DAMAGE_INEXACT));
  }
}

/* Entries that are not in use, or make no sense in a volume of so many SECTORS, are left out. */
static void
get_damage (const void *block, sector_t sectors, struct damage_summary *damage)
{
  damage->digest = get64 (block, AT_DAMAGE_DIGEST);
  for (unsigned int i = 0; i < DAMAGE_SUMMARY_RANGES; i++) {
    const uint64_t word = get64 (block, AT_DAMAGE + i * DAMAGE_SIZE + 8);
    const struct damage_range range = {
      .sector = get64 (block, AT_DAMAGE + i * DAMAGE_SIZE),
      .count = word & ((UINT64_C (1) << DAMAGE_KIND_SHIFT) - 1),
      .kind = (word & ~DAMAGE_INEXACT) >> DAMAGE_KIND_SHIFT,
      .exact = !(word & DAMAGE_INEXACT),
    };

    if (damage_is_valid (&range, sectors) && range.kind != DAMAGE_SKIPPED)
      damage->ranges[damage->n++] = range;
  }
}

/* From the last slot backward. */
static size_t
overruled_at (unsigned int i)
{
  return AT_LEGS + (LOG_MAX_LEGS - 1 - i) * LEG_SIZE;
}

static void
put_overruled (void *block, unsigned int num_legs, const struct log_overruled *list)
{
  for (unsigned int i = 0; i < list->n && num_legs < LOG_MAX_LEGS - i; i++) {
    put64 (block, overruled_at (i) + OVERRULED_FIRST, list->ranges[i].first);
    put64 (block, overruled_at (i) + OVERRULED_END, list->ranges[i].end);
  }
}

static void
get_overruled (const void *block, unsigned int num_legs, struct log_overruled *list)
{
  for (unsigned int i = 0; num_legs < LOG_MAX_LEGS - i; i++) {
    const struct log_range range = {
      get64 (block, overruled_at (i) + OVERRULED_FIRST), get64 (block, overruled_at (i) + OVERRULED_END),
    };

    if (range.first < range.end)
      list->ranges[list->n++] = range;
  }
}

/* Around the overruled ranges. */
static size_t
skipped_at (unsigned int i)
{
  static const size_t offsets[LOG_SKIPPED_PER_SLOT] = { 0, 8, 16, 40 };

  return overruled_at (i / LOG_SKIPPED_PER_SLOT) + offsets[i % LOG_SKIPPED_PER_SLOT];
}

static void
put_skipped (void *block, unsigned int num_legs, const struct damage_summary *damage)
{
  const unsigned int n = MIN (damage->num_entries, log_room_for_skipped (num_legs));

  g_assert (damage->num_skipped <= n);
  if (damage->num_skipped > 0)
    put64 (block, skipped_at (0), damage->holders);
  for (unsigned int i = 0; i < n; i++)
    put64 (block, skipped_at (1 + i), damage->entries[i]);
}

static void
get_skipped (const void *block, unsigned int num_legs, struct damage_summary *damage)
{
  uint64_t entry;

  for (unsigned int i = 0; i < log_room_for_skipped (num_legs) && (entry = get64 (block, skipped_at (1 + i))) != 0; i++) {
    damage->entries[damage->num_entries++] = entry;
    if (!(entry & DAMAGE_ENTRY_IS_LOST))
      damage->num_skipped = damage->num_entries;
  }
  if (damage->num_skipped > 0)
    damage->holders = get64 (block, skipped_at (0));
}

/* AT_APPOINTED from this value on names the voter whose vote is moving to the newest one. */
#define FIRST_LEAVING 2U

static uint64_t
newest_seat (const struct log_super *super)
{
  return UINT64_C (1) << (super->next_seat + LOG_MAX_COPIES - 1) % LOG_MAX_COPIES;
}

static unsigned char
encode_appointed (const struct log_super *super)
{
  return super->move.to == newest_seat (super) ? FIRST_LEAVING + __builtin_ctzll (super->move.from) : super->appointed;
}

static struct log_move
decode_move (const struct log_super *super, unsigned int appointed)
{
  if (appointed < FIRST_LEAVING || appointed >= FIRST_LEAVING + LOG_MAX_COPIES)
    return (struct log_move) { 0 };

  const struct log_move move = { UINT64_C (1) << (appointed - FIRST_LEAVING), newest_seat (super) };
  return __builtin_popcountll ((move.from | move.to) & super->seats) == 2 ? move : (struct log_move) { 0 };
}

void
log_encode_super (void *block, const struct log_super *super,
                  GChecksum *checksum)
{
  unsigned int i;

  begin_block (block, super->uuid, super->sequence,
               (struct log_place) { LOG_SUPER, 0, 0 });
  if (super->features != 0)
    put32 (block, AT_VERSION, LOG_VERSION);
  put32 (block, AT_FEATURES, super->features);
  put64 (block, AT_GENERATION, super->generation);
  put64 (block, AT_EPOCH, super->epoch);
  put64 (block, AT_VOLUME, super->volume);
  put64 (block, AT_CHUNK, super->chunk);
  put32 (block, AT_NUM_LEGS, super->num_legs);
  put32 (block, AT_NUM_HISTORY, super->num_history);
  put64 (block, AT_COPIES, super->copies);
  put32 (block, super->inherited ? AT_QUIET_INHERITED : AT_QUIET, super->quiet);
  put32 (block, AT_ORDERLY, super->orderly);
  put32 (block, AT_MAP_BLOCKS, super->map_blocks);
  put64 (block, AT_SUMS, super->sums);
  put64 (block, AT_EXACT, super->exact);
  ((unsigned char *) block)[AT_RECORD_BLOCK] = super->legs[LOG_RECORD].described;
  ((unsigned char *) block)[AT_UNPROVEN] = super->only_damaged ? UNPROVEN_ONLY_DAMAGED : super->unproven;
  put32 (block, AT_RECORD_REVISION, super->legs[LOG_RECORD].revision);
  put64 (block, AT_DATE, super->date);
  put64 (block, AT_TERM, super->term.number);
  put32 (block, AT_RESERVED, super->reserved);
  put64 (block, AT_ERA, super->era);
  put32 (block, AT_VOTERS, super->voters);
  put64 (block, AT_SEATS, super->seats);
  ((unsigned char *) block)[AT_NEXT_SEAT] = super->next_seat;
  ((unsigned char *) block)[AT_APPOINTED] = encode_appointed (super);
  put32 (block, AT_READ_LEASE, super->read_lease);
  put64 (block, AT_LOSS, super->loss);
  memcpy ((char *) block + AT_OWNER, super->term.owner, TERM_OWNER);
  put_damage (block, &super->damage);
  if (super->features & DM_LOG_LOST_BLOCKS)
    put_skipped (block, super->num_legs, &super->damage);
  put_overruled (block, super->num_legs, &super->overruled);
  for (i = 0; i < super->num_history; i++)
    put64 (block, AT_HISTORY + i * 8, super->history[i]);
  for (i = 0; i < super->num_legs; i++)
    put_leg (block, AT_LEGS + i * LEG_SIZE, &super->legs[i]);
  end_block (block, checksum);
}

/* True if each leg has a number and a block with its description to itself, and so has the record. */
static bool
are_sane (const struct log_super_leg *legs, unsigned int n)
{
  uint64_t numbers = 0, blocks = 0, number, block;
  unsigned int i;

  for (i = 0; i < n; i++) {
    if (legs[i].state == DM_LOG_VACANT)
      continue;
    if (legs[i].state > DM_LOG_FAILED || legs[i].number >= LOG_MAX_LEGS ||
        legs[i].described >= LOG_MAX_LEGS || legs[i].replaces >= (int) n || legs[i].replaces == (int) i ||
        (legs[i].replaces >= 0 && legs[legs[i].replaces].state == DM_LOG_VACANT))
      return false;
    number = UINT64_C (1) << legs[i].number;
    block = UINT64_C (1) << legs[i].described;
    if (numbers & number || blocks & block)
      return false;
    numbers |= number;
    blocks |= block;
  }
  return numbers != 0 &&
    (legs[LOG_RECORD].revision == 0 ||
     (legs[LOG_RECORD].described < LOG_MAX_LEGS && !(blocks >> legs[LOG_RECORD].described & 1)));
}

/* False if this program cannot have written the superblock, even if its checksum is right. */
static bool
is_sane (const struct log_super *super)
{
  struct log_geometry g;

  if (!log_layout_init (&g, super->volume, super->chunk, super->map_blocks) ||
      (g.extension > 0 && super->version < LOG_EXTENDED_VERSION))
    return false;
  if (super->num_legs == 0 || super->num_legs > LOG_MAX_LEGS ||
      super->num_history > LOG_HISTORY ||
      super->num_history >= super->generation ||
      super->quiet > super->num_history || super->voters > LOG_MAX_COPIES || super->term.number > TERM_MAX)
    return false;
  return are_sane (super->legs, super->num_legs);
}

enum log_verdict
log_decode_super (const void *block, struct log_super *super,
                  GChecksum *checksum)
{
  enum log_verdict verdict = check_block (block, LOG_SUPER, checksum);
  unsigned int i;

  if (verdict != LOG_VALID)
    return verdict;
  memset (super, 0, sizeof *super);
  super->version = log_block_version (block);
  super->features = super->version > LOG_PLAIN_VERSION ? get32 (block, AT_FEATURES) : 0;
  if (super->features & ~(DM_LOG_FEATURES | DM_LOG_ROLLBACK))
    return LOG_UNKNOWN;
  memcpy (super->uuid, (const char *) block + AT_UUID, LOG_UUID);
  super->sequence = get64 (block, AT_SEQUENCE);
  super->generation = get64 (block, AT_GENERATION);
  super->epoch = get64 (block, AT_EPOCH);
  super->volume = get64 (block, AT_VOLUME);
  super->chunk = get64 (block, AT_CHUNK);
  super->num_legs = get32 (block, AT_NUM_LEGS);
  super->num_history = get32 (block, AT_NUM_HISTORY);
  super->copies = get64 (block, AT_COPIES);
  super->sums = get64 (block, AT_SUMS);
  super->exact = get64 (block, AT_EXACT);
  super->legs[LOG_RECORD].described = ((const unsigned char *) block)[AT_RECORD_BLOCK];
  super->legs[LOG_RECORD].revision = get32 (block, AT_RECORD_REVISION);
  super->unproven = ((const unsigned char *) block)[AT_UNPROVEN] != 0;
  super->only_damaged = ((const unsigned char *) block)[AT_UNPROVEN] == UNPROVEN_ONLY_DAMAGED;
  super->date = get64 (block, AT_DATE);
  super->term.number = get64 (block, AT_TERM);
  super->reserved = MIN (get32 (block, AT_RESERVED), TERM_MAX - super->term.number);
  super->era = get64 (block, AT_ERA);
  super->voters = get32 (block, AT_VOTERS);
  super->seats = get64 (block, AT_SEATS);
  if ((unsigned int) __builtin_popcountll (super->seats) != super->voters)
    super->seats = 0;
  super->next_seat = ((const unsigned char *) block)[AT_NEXT_SEAT] % LOG_MAX_COPIES;
  super->appointed = super->seats != 0 && ((const unsigned char *) block)[AT_APPOINTED] != 0;
  super->move = decode_move (super, ((const unsigned char *) block)[AT_APPOINTED]);
  super->read_lease = MIN (get32 (block, AT_READ_LEASE), LOG_MAX_READ_LEASE);
  super->loss = get64 (block, AT_LOSS);
  memcpy (super->term.owner, (const char *) block + AT_OWNER, TERM_OWNER - 1);
  get_damage (block, super->volume, &super->damage);
  if (super->features & DM_LOG_LOST_BLOCKS)
    get_skipped (block, super->num_legs, &super->damage);
  get_overruled (block, super->num_legs, &super->overruled);
  super->inherited = get32 (block, AT_QUIET_INHERITED) != 0;
  super->quiet = get32 (block, super->inherited ? AT_QUIET_INHERITED : AT_QUIET);
  super->orderly = get32 (block, AT_ORDERLY) != 0;
  super->map_blocks = super->version > 1 ? get32 (block, AT_MAP_BLOCKS) :
    log_least_blocks (super->volume, super->chunk);
  for (i = 0; i < LOG_HISTORY; i++)
    super->history[i] = get64 (block, AT_HISTORY + i * 8);
  for (i = 0; i < MIN (super->num_legs, LOG_MAX_LEGS); i++)
    get_leg (block, i, &super->legs[i]);
  return is_sane (super) ? LOG_VALID : LOG_INVALID;
}

/*----------------------------------------------------------------------
 * The other blocks
 */

void
log_encode_label (void *block, const unsigned char *uuid, unsigned int copy, int leg,
                  enum log_label_state state, struct log_position known, GChecksum *checksum)
{
  begin_block (block, uuid, 0,
               (struct log_place) { LOG_LABEL, copy, 0 });
  put32 (block, AT_LABEL_STATE, state);
  put64 (block, AT_LABEL_ERA, known.era);
  put64 (block, AT_LABEL_TERM, known.term);
  put64 (block, AT_LABEL_GENERATION, known.generation);
  put32 (block, AT_LABEL_LEG, leg + 1);
  end_block (block, checksum);
}

int
log_label_leg (const void *block)
{
  const uint32_t leg = get32 (block, AT_LABEL_LEG);

  return leg <= LOG_MAX_LEGS ? (int) leg - 1 : -1;
}

struct log_position
log_label_position (const void *block)
{
  return (struct log_position) {
    get64 (block, AT_LABEL_ERA), get64 (block, AT_LABEL_TERM), get64 (block, AT_LABEL_GENERATION),
  };
}

enum log_verdict
log_decode_label (const void *block, const unsigned char *uuid,
                  unsigned int *copy, enum log_label_state *state,
                  GChecksum *checksum)
{
  enum log_verdict verdict = check_block (block, LOG_LABEL, checksum);

  if (verdict != LOG_VALID)
    return verdict;
  if (uuid != NULL &&
      memcmp ((const char *) block + AT_UUID, uuid, LOG_UUID) != 0)
    return LOG_INVALID;
  *copy = get32 (block, AT_SLOT);
  *state = get32 (block, AT_LABEL_STATE);
  return *copy < LOG_MAX_COPIES ? LOG_VALID : LOG_INVALID;
}

static void
encode_string (void *block, const unsigned char *uuid, struct log_place place,
               const char *string, GChecksum *checksum)
{
  size_t length = strlen (string);

  g_assert (length <= DM_LOG_MAX_ID);
  begin_block (block, uuid, 0, place);
  put32 (block, AT_LENGTH, length);
  memcpy ((char *) block + AT_STRING, string, length);
  end_block (block, checksum);
}

static char *
decode_string (const void *block, const unsigned char *uuid,
               struct log_place place, GChecksum *checksum)
{
  uint32_t length;

  if (check_place (block, uuid, place, checksum) != LOG_VALID)
    return NULL;
  length = get32 (block, AT_LENGTH);
  if (length > DM_LOG_MAX_ID)
    return NULL;
  return g_strndup ((const char *) block + AT_STRING, length);
}

static size_t
length_of (const char *string)
{
  return string != NULL ? strlen (string) : 0;
}

static size_t
room_for_identity (const struct log_names *names)
{
  size_t used = AT_NAMES + length_of (names->name) + length_of (names->id);

  return used <= AT_CHECKSUM ? AT_CHECKSUM - used : 0;
}

bool
log_names_fit (const struct log_names *names)
{
  return length_of (names->id) <= DM_LOG_MAX_ID &&
    length_of (names->name) <= DM_LOG_MAX_NAME;
}

void
log_names_clear (struct log_names *names)
{
  g_free (names->name);
  g_free (names->id);
  g_free (names->identity);
  g_free (names->options);
  *names = (struct log_names) { .id = NULL };
}

void
log_encode_leg (void *block, const unsigned char *uuid, unsigned int slot,
                unsigned int revision, const struct log_names *names,
                GChecksum *checksum)
{
  const char *strings[3] = { names->id, names->name, names->identity };
  size_t at = AT_NAMES, length;
  unsigned int i;

  if (length_of (names->identity) > room_for_identity (names))
    strings[2] = NULL;
  begin_block (block, uuid, 0, (struct log_place) { LOG_LEG, slot, revision });
  for (i = 0; i < 3; i++) {
    length = length_of (strings[i]);
    put32 (block, AT_LENGTH + i * 4, length);
    if (length > 0)
      memcpy ((char *) block + at, strings[i], length);
    at += length;
  }
  if (names->options != NULL && strlen (names->options) <= AT_CHECKSUM - at)
    memcpy ((char *) block + at, names->options, strlen (names->options));
  end_block (block, checksum);
}

/* Take the next string of a description, from *AT on.  False if it reaches beyond the end.  An
 * empty one is NULL.
 */
static bool
take_string (const void *block, unsigned int number, size_t *at, char **string)
{
  size_t length = get32 (block, AT_LENGTH + number * 4);

  if (length > AT_CHECKSUM - *at)
    return false;
  if (length > 0)
    *string = g_strndup ((const char *) block + *at, length);
  *at += length;
  return true;
}

bool
log_decode_leg (const void *block, const unsigned char *uuid,
                unsigned int slot, unsigned int revision,
                struct log_names *names, GChecksum *checksum)
{
  const struct log_place place = { LOG_LEG, slot, revision };
  size_t at = AT_NAMES;

  *names = (struct log_names) { .id = NULL };
  if (check_place (block, uuid, place, checksum) != LOG_VALID)
    return false;
  if (log_block_version (block) == 1)
    names->id = decode_string (block, uuid, place, checksum);
  else if (!take_string (block, 0, &at, &names->id) ||
           !take_string (block, 1, &at, &names->name) ||
           !take_string (block, 2, &at, &names->identity))
    log_names_clear (names);
  else if (at < AT_CHECKSUM && ((const char *) block)[at] != '\0')
    names->options = g_strndup ((const char *) block + at, AT_CHECKSUM - at);
  if (length_of (names->id) == 0 || !log_names_fit (names))
    log_names_clear (names);
  return names->id != NULL;
}

void
log_encode_where (void *block, const unsigned char *uuid, unsigned int copy,
                  const char *where, GChecksum *checksum)
{
  const struct log_place place = { LOG_WHERE, copy, 0 };

  encode_string (block, uuid, place, where, checksum);
}

char *
log_decode_where (const void *block, const unsigned char *uuid,
                  unsigned int copy, GChecksum *checksum)
{
  const struct log_place place = { LOG_WHERE, copy, 0 };
  char *where = decode_string (block, uuid, place, checksum);

  if (where != NULL && where[0] == '\0')
    g_clear_pointer (&where, g_free);
  return where;
}

void
log_encode_map (void *block, const unsigned char *uuid, uint64_t sequence,
                struct log_place place, const uint64_t *a, const uint64_t *b,
                GChecksum *checksum)
{
  unsigned int i;

  begin_block (block, uuid, sequence, place);
  for (i = 0; i < LOG_BLOCK_WORDS; i++)
    put64 (block, AT_DATA + i * 8, a[i] | b[i]);
  end_block (block, checksum);
}

enum log_verdict
log_decode_map (const void *block, const unsigned char *uuid,
                struct log_place place, uint64_t *words, uint64_t *sequence,
                GChecksum *checksum)
{
  enum log_verdict verdict = check_place (block, uuid, place, checksum);
  unsigned int i;

  if (verdict != LOG_VALID)
    return verdict;
  for (i = 0; i < LOG_BLOCK_WORDS; i++)
    words[i] = get64 (block, AT_DATA + i * 8);
  *sequence = get64 (block, AT_SEQUENCE);
  return LOG_VALID;
}

void
log_uuid_string (const unsigned char *uuid, char string[LOG_UUID_STRING])
{
  unsigned int i;

  for (i = 0; i < LOG_UUID; i++) {
    if (i == 4 || i == 6 || i == 8 || i == 10)
      *string++ = '-';
    string += snprintf (string, 3, "%02x", uuid[i]);
  }
}
