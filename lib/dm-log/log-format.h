/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The format of a copy of the log: where its blocks are, and how they are encoded and checked.
 * dmio-log(5) has the byte table.  The functions of log-format.c do no I/O and take no locks.
 */

#ifndef DMIO_LOG_FORMAT_H
#define DMIO_LOG_FORMAT_H

#include <stdbool.h>
#include <stdint.h>

#include <glib.h>

#include "dm-log/dm-log.h"

#define LOG_BLOCK 4096
#define LOG_BLOCK_SECTORS (LOG_BLOCK / DM_IO_SECTOR_SIZE)
#define LOG_VERSION 5           /* of superblocks that have features; all before can be read, too */
#define LOG_PLAIN_VERSION 4     /* of those that have none, so that earlier releases can read them (U1) */
#define LOG_BLOCK_VERSION 2     /* of other blocks */
#define LOG_EXTENDED_VERSION 3  /* the first that can have an extension */
#define LOG_MAX_LEGS 64
#define LOG_RECORD LOG_MAX_LEGS /* the record of the volume is stored like a leg's description, in this slot */
#define LOG_MAX_COPIES 64
#define LOG_HISTORY 64
#define LOG_UUID 16
#define LOG_MAX_READ_LEASE 600000 /* msec */

/* The part of a bitmap that one block holds. */
#define LOG_BLOCK_WORDS 500
#define LOG_BLOCK_BITS (LOG_BLOCK_WORDS * 64)

G_STATIC_ASSERT (LOG_MAX_LEGS == DM_IO_MAX_REGIONS);
G_STATIC_ASSERT (LOG_MAX_COPIES == DM_IO_MAX_REGIONS);

/* The kinds of blocks. */
enum log_type {
  LOG_SUPER = 1,
  LOG_LABEL = 2,
  LOG_DIRTY = 3,
  LOG_LEG = 4,
  LOG_OUT_OF_SYNC = 5,
  LOG_WHERE = 6,
};

/* The first blocks.  Those behind them depend on the geometry. */
#define LOG_SUPER_AT 0          /* two of them */
#define LOG_LABEL_AT 2
#define LOG_DIRTY_AT 3

struct log_geometry {
  sector_t volume, chunk;
  uint64_t chunks;
  unsigned int map_blocks;      /* blocks of each bitmap; some may be room for the volume to grow */
  unsigned int map_words;       /* words of each bitmap in memory: whole blocks */
  unsigned int blocks;          /* blocks of a copy, without LOG_WHERE and the extension */
  /* A copy whose volume has outgrown map_blocks has so many more blocks of each bitmap in its
   * extension, behind LOG_WHERE.  So no block ever moves.  0 for the bitmaps in memory.
   */
  unsigned int extension;
};

/* MAP_BLOCKS: what a superblock says; 0 for a new log, whose volume can then become several times as
 * large.  False if no log can have this geometry: then *G must not be used.
 */
extern bool log_geometry_init (struct log_geometry *g, sector_t volume,
                               sector_t chunk, unsigned int map_blocks);
/* The same for a copy, with the extension that VOLUME needs.  MAP_BLOCKS is not 0. */
extern bool log_layout_init (struct log_geometry *g, sector_t volume, sector_t chunk,
                             unsigned int map_blocks);
/* The blocks of each bitmap that the copy has; and those that it can have in so many SECTORS. */
static inline unsigned int
log_layout_blocks (const struct log_geometry *g)
{
  return g->map_blocks + g->extension;
}
extern unsigned int log_layout_limit (const struct log_geometry *g, sector_t sectors);
/* The blocks that a bitmap needs at least, as in a log of version 1. */
extern unsigned int log_least_blocks (sector_t volume, sector_t chunk);
/* The volume gets another size.  False, and no change, if the bitmaps have no room for that. */
extern bool log_geometry_resize (struct log_geometry *g, sector_t volume);
/* Give up as much room to grow as a copy of so many sectors has to.  False if it is too small
 * even without any: then *G is the smallest geometry of its volume.
 */
extern bool log_geometry_fit (struct log_geometry *g, sector_t sectors);
/* The size of a copy; without LOG_WHERE, unless it has an extension. */
extern sector_t log_copy_sectors (const struct log_geometry *g);
/* The number of blocks that a copy with this many legs uses, without LOG_WHERE. */
extern unsigned int log_used_blocks (const struct log_geometry *g,
                                     unsigned int num_legs);

/* What a block holds. */
struct log_place {
  enum log_type type;
  unsigned int slot;            /* slot of the leg, or number of the copy, else 0 */
  unsigned int index;           /* number of the block in its bitmap, else 0; of a description: its
                                 * revision */
};
extern struct log_place log_place (const struct log_geometry *g,
                                   unsigned int block);
/* The reverse, for blocks of bitmaps and descriptions.  G must have that block. */
extern unsigned int log_block_at (const struct log_geometry *g, struct log_place place);
/* Set [*FIRST, *END) to part I, from 0, of the bitmaps and descriptions of a copy with so many legs.
 * False if there are no more.
 */
extern bool log_used_part (const struct log_geometry *g, unsigned int num_legs, unsigned int i,
                           unsigned int *first, unsigned int *end);
/* The first block of a slot: the description of a leg, not always of the one in this slot. */
extern unsigned int log_leg_at (const struct log_geometry *g,
                                unsigned int slot);

/* The block with the place of a copy, by its number.  It is behind all others but the extension; a
 * copy of the log may end before it.
 */
static inline unsigned int
log_where_at (const struct log_geometry *g, unsigned int copy)
{
  return g->blocks + copy;
}

/* A leg has a slot, for its bitmap, and a number, by which the user knows it.  Its description
 * changes without being overwritten: a new one goes into a block that describes no leg, which the
 * next superblock then names.  REVISION shows that a block has the description that is meant.
 */
struct log_super_leg {
  enum dm_log_state state;      /* DM_LOG_VACANT: nothing else counts */
  unsigned int number;
  unsigned int described;       /* its description is in the first block of this slot */
  unsigned int revision;        /* of the description */
  int replaces;                 /* the slot of the leg whose place it takes when in sync, or -1 */
  sector_t sectors;
  struct bdev_stamp stamp;
  uint64_t until;
  uint32_t cache;
  bool condemned, foreign;
  bool is_new;                  /* it has never been in sync */
  uint64_t label;               /* see struct dm_log_leg; not stored beside a valid stamp */
};

/* The description of a leg: see struct dm_log_leg. */
struct log_names {
  char *name, *id, *identity, *options;
};
extern void log_names_clear (struct log_names *names);

/* Sectors: see dm_log_overrule.  A superblock has room for one range in each slot that was never in use. */
struct log_overruled {
  unsigned int n;
  struct log_range { sector_t first, end; } ranges[LOG_MAX_LEGS];
};

/* Those slots also have room for so many words about lost blocks (S7): one for the holders, and the entries. */
#define LOG_SKIPPED_PER_SLOT 4
G_STATIC_ASSERT (LOG_MAX_LEGS * LOG_SKIPPED_PER_SLOT == DAMAGE_SUMMARY_ENTRIES);

static inline unsigned int
log_room_for_skipped (unsigned int used_slots)
{
  return used_slots < LOG_MAX_LEGS ? (LOG_MAX_LEGS - used_slots) * LOG_SKIPPED_PER_SLOT - 1 : 0;
}

/* HISTORY has the epochs before this one that other copies may still have, the latest first.
 * QUIET is how many of the latest epochs, including this one, have recorded no change of the
 * legs.  ORDERLY: the server has ended, and none of its writes can still land on a copy of the
 * log.
 */
/* A vote that is moving from one voter to another: their bits in log_super.seats.  Both are 0 if there is none. */
struct log_move {
  uint64_t from, to;
};

struct log_super {
  uint32_t version;             /* in which it was written; set by log_decode_super */
  unsigned char uuid[LOG_UUID];
  uint64_t sequence, generation, epoch;
  unsigned int num_history;
  uint64_t history[LOG_HISTORY];
  unsigned int quiet;
  bool inherited;               /* chunks were dirty in those epochs, so earlier releases are
                                 * not told that they are quiet */
  bool orderly;
  sector_t volume, chunk;
  unsigned int map_blocks;      /* see struct log_geometry */
  unsigned int num_legs;
  uint64_t copies;              /* those in use: bit i is copy number i */
  uint64_t sums;                /* see dm_log_sums */
  uint64_t exact;               /* token of the exact record: see log-exact.h */
  struct damage_summary damage; /* see dm_log_get_damage */
  struct log_overruled overruled;
  struct term term;             /* of the server that wrote it; the count is 0 */
  uint32_t reserved;            /* no other server gets so many numbers after that: see log-rivals.h */
  unsigned int voters;          /* see struct dm_log_rules */
  uint64_t era;                 /* a random number, new whenever voters changes; 0 if that is 0 */
  uint64_t seats;               /* the numbers of the voters, see log-voters.c; 0: only how many they are is known */
  unsigned int next_seat;       /* from which number on the next voter gets one */
  bool appointed;               /* the voters have been changed while the mirror ran, so log= does not name them */
  struct log_move move;
  uint32_t read_lease;          /* msec for which its server may read after it has last heard a majority (Q6) */
  uint64_t loss;                /* see dm_log_set_loss */
  bool unproven, only_damaged;  /* see dm_log_set_unproven */
  uint32_t features;            /* a set of enum dm_log_feature */
  uint64_t date;                /* when it was written, in nsec since 1970; 0: not known */
  uint64_t agreed;              /* not stored: the copies that are known to have had the superblock before this one,
                                 * if they were a majority; else 0.  Set by log_find_copy */
  struct log_super_leg legs[LOG_MAX_LEGS + 1]; /* of LOG_RECORD only described and revision, which is 0 if there is none */
};

/* The label is written before the rest of a copy.  If the copy then gets no superblock, the label
 * says what it was going to be.
 */
enum log_label_state {
  LOG_LABEL_NEW = 1,            /* a copy of a log that is being made, or one that was erased */
  LOG_LABEL_USED = 2,
  LOG_LABEL_REMOVED = 3,        /* erased, and it may have known more than an outdated copy */
};

/* How far a log with a majority has come: superblocks of one era are in this order. */
struct log_position {
  uint64_t era, term, generation;
};

static inline struct log_position
log_position_of (const struct log_super *super)
{
  return (struct log_position) { super->era, super->term.number, super->generation };
}

static inline bool
log_is_before (struct log_position a, struct log_position b)
{
  return a.term < b.term || (a.term == b.term && a.generation < b.generation);
}

/* Encode a block.  CHECKSUM must be of type G_CHECKSUM_SHA256; it is reset first.  SEQUENCE is
 * that of the last durable superblock.
 */
extern void log_encode_super (void *block, const struct log_super *super,
                              GChecksum *checksum);
/* LEG: the slot of the leg whose label the copy is, or -1.  KNOWN: the copy has taken part in no commit beyond this. */
extern void log_encode_label (void *block, const unsigned char *uuid,
                              unsigned int copy, int leg, enum log_label_state state,
                              struct log_position known, GChecksum *checksum);
/* The description of the leg in this slot.  Its sequence number is 0, so that it always has the same
 * bytes: a torn write of what is there already does no harm.
 */
extern void log_encode_leg (void *block, const unsigned char *uuid,
                            unsigned int slot, unsigned int revision,
                            const struct log_names *names,
                            GChecksum *checksum);
/* True if the names fit into a block.  An identity or options that do not fit are left out. */
extern bool log_names_fit (const struct log_names *names);
/* WHERE is the place of the copy; empty: not known. */
extern void log_encode_where (void *block, const unsigned char *uuid,
                              unsigned int copy, const char *where,
                              GChecksum *checksum);
/* A block of a bitmap: with the bits that are set in A or B, each of LOG_BLOCK_WORDS. */
extern void log_encode_map (void *block, const unsigned char *uuid,
                            uint64_t sequence, struct log_place place,
                            const uint64_t *a, const uint64_t *b,
                            GChecksum *checksum);

/* The result of checking a block. */
enum log_verdict {
  LOG_VALID,
  LOG_BLANK,                    /* all zero */
  LOG_UNKNOWN,                  /* of a version that is not known */
  LOG_INVALID,
};

/* Decode a block.  The results only count if it is LOG_VALID. */
extern enum log_verdict log_decode_super (const void *block,
                                          struct log_super *super,
                                          GChecksum *checksum);
/* The version and the UUID that a block states, without checking it. */
extern uint32_t log_block_version (const void *block);
/* For a message about a copy with a superblock of this VERSION that is LOG_UNKNOWN, to be freed with g_free. */
extern char *log_why_unknown (uint32_t version);
extern void log_block_uuid (const void *block, unsigned char *uuid);
/* True if the checksum is right.  Checks nothing else. */
extern bool log_checksum_right (const void *block, GChecksum *checksum);
/* UUID is that of the mirror; NULL: any. */
extern enum log_verdict log_decode_label (const void *block,
                                          const unsigned char *uuid,
                                          unsigned int *copy,
                                          enum log_label_state *state,
                                          GChecksum *checksum);
/* Of a label that is valid: see log_encode_label. */
extern struct log_position log_label_position (const void *block);
extern int log_label_leg (const void *block);
/* False if the block is not valid or describes another leg.  *NAMES is to be freed with
 * log_names_clear.
 */
extern bool log_decode_leg (const void *block, const unsigned char *uuid,
                            unsigned int slot, unsigned int revision,
                            struct log_names *names, GChecksum *checksum);
/* Returns the place of the copy, to be freed with g_free; NULL if the block is not valid, or the
 * place not known.
 */
extern char *log_decode_where (const void *block, const unsigned char *uuid,
                               unsigned int copy, GChecksum *checksum);
extern enum log_verdict log_decode_map (const void *block,
                                        const unsigned char *uuid,
                                        struct log_place place,
                                        uint64_t *words, uint64_t *sequence,
                                        GChecksum *checksum);

/* True if it begins like a block of a log. */
extern bool log_has_magic (const void *block);
#define LOG_MAGIC "DMIO LOG"

#define LOG_UUID_STRING 37
extern void log_uuid_string (const unsigned char *uuid,
                             char string[LOG_UUID_STRING]);

/*----------------------------------------------------------------------
 * Bitmaps in memory
 */

/* A mask of the bits in [BIT, END) that are in the same word as BIT. */
static inline uint64_t
log_bits (uint64_t bit, uint64_t end)
{
  uint64_t first = ~UINT64_C (0) << bit % 64;

  return end - (bit - bit % 64) >= 64 ? first :
    first & ~(~UINT64_C (0) << end % 64);
}

static inline bool
log_test_bit (const uint64_t *map, uint64_t bit)
{
  return map[bit / 64] >> bit % 64 & 1;
}

/* The number of bits that are set in the first N words. */
extern uint64_t log_count_bits (const uint64_t *map, unsigned int n);
/* The next set bit in [first, end), or end. */
extern uint64_t log_next_bit (const uint64_t *map, uint64_t first,
                              uint64_t end);
extern void log_fill_bits (uint64_t *map, uint64_t end);

#endif /* DMIO_LOG_FORMAT_H */
