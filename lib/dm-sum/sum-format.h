/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The format of a copy of the checksums: a header, a journal, and then pages of the directory and
 * of the table.  All of them consist of records, each of one sector and with a checksum of its own:
 * so a write that is torn by a power cut damages none.  dmio-sum(5) has the byte tables.  The
 * functions of sum-format.c do no I/O and take no locks.
 */

#ifndef DMIO_SUM_FORMAT_H
#define DMIO_SUM_FORMAT_H

#include "dm-sum/dm-sum.h"

#define SUM_VERSION 2

#define SUM_PAGE ((size_t)4096) /* bytes; the header takes as many */
#define SUM_PAGE_SECTORS (SUM_PAGE / DM_IO_SECTOR_SIZE)
#define SUM_RECORD ((size_t)DM_IO_SECTOR_SIZE)
#define SUM_RECORDS (SUM_PAGE / SUM_RECORD)
/* The numbers of 64 bits in a record, without its sequence and its own checksum. */
#define SUM_WORDS ((size_t)62)

/* For how many blocks a record, and a page, of the table has checksums. */
#define SUM_PER_RECORD ((size_t)60)
#define SUM_PER_PAGE (SUM_RECORDS * SUM_PER_RECORD)
/* A page of the directory has two bits for each page of its group, which follows it. */
#define SUM_GROUP (SUM_RECORDS * SUM_WORDS * 32)
/* The room for the journal. */
#define SUM_JOURNAL_PAGES 1024
/* Its last page has the duplicate of the header (S8), unless an earlier release uses all of it. */
#define SUM_DUPLICATE_AT (SUM_JOURNAL_PAGES - 1)

/* What the directory says of a page of the table. */
enum sum_listing {
  SUM_PAGE_UNKNOWN = DM_SUM_UNKNOWN,
  SUM_PAGE_STORED,                        /* only then does the stored page count */
  SUM_PAGE_ZERO_EARLIER = DM_SUM_EARLIER, /* all its blocks are zero, with this trust */
  SUM_PAGE_ZERO = DM_SUM_SURE,
};

static inline uint64_t
sum_pages (uint64_t blocks)
{
  return (blocks + SUM_PER_PAGE - 1) / SUM_PER_PAGE;
}

static inline uint64_t
sum_groups (uint64_t blocks)
{
  return (sum_pages (blocks) + SUM_GROUP - 1) / SUM_GROUP;
}

/* Positions in a copy, in pages from its base on.  The journal is at 0. */
static inline uint64_t
sum_directory_at (uint64_t group)
{
  return SUM_JOURNAL_PAGES + group * (1 + SUM_GROUP);
}

static inline uint64_t
sum_page_at (uint64_t page)
{
  return sum_directory_at (page / SUM_GROUP) + 1 + page % SUM_GROUP;
}

static inline uint64_t
sum_end_at (uint64_t blocks)
{
  return SUM_JOURNAL_PAGES + sum_groups (blocks) + sum_pages (blocks);
}

/* Each start begins a run, with a higher number than the last.  That number is in the upper bits of
 * the sequences of its records.
 */
#define SUM_RUN_SHIFT 32

struct sum_header {
  uint64_t version;
  uint64_t id;            /* random; new whenever all checksums are computed again */
  uint64_t token, before; /* the copy is up to date if dm_log_sums is one of them */
  uint64_t filled;        /* see dm_sum_filled */
  /* Not in version 1: */
  uint64_t blocks;                    /* of the volume */
  uint64_t base;                      /* pages before the journal */
  uint64_t run;                       /* of the server that wrote it */
  uint64_t weak_below, earlier_below; /* records of runs below these have at most that trust */
  uint64_t journal_pages;             /* how much of its room this run uses */
  uint64_t tail;                      /* the position from which on it has to be replayed */
  uint64_t cache;        /* bdev_cache_id, if this copy is the only lead (sum-leads.c) */
  uint64_t journal_seed; /* random for each run: added to the sequences there */
  uint64_t alone;        /* see dm_sum_note_alone */
  uint64_t head;         /* the journal is durable at least up to here */
  uint64_t lapsed;       /* a copy with one of the tokens may lack these tables */
  uint64_t none_stale;   /* see dm_sum_none_was_stale */
  uint64_t synced;       /* the tables have all writes that began before here */
  uint64_t leg,
    leg_cache;   /* if it is the lead of the leg with this bdev_replica: its own bdev_cache_id, */
  uint64_t legs; /* and the sum of the ids of all legs with leads */
};

/* PAGE has SUM_PAGE bytes.  UUID is that of the log.  Decoding returns false if it is no header, or
 * one of another mirror.
 */
extern void sum_encode_header (void *page, const char *uuid, const struct sum_header *header);
extern bool sum_decode_header (const void *page, const char *uuid, struct sum_header *header);

/* True if PAGE is not what any mirror has written as a header, or as an erased one. */
extern bool sum_is_garbled_header (const void *page);

/* Make the DUPLICATE of a HEADER; and turn such a PAGE back into the header, or return false. */
extern void sum_encode_duplicate (void *duplicate, const void *header);
extern bool sum_decode_duplicate (void *page);

/* XXH3 of 64 bits. */
extern uint64_t sum_hash (const void *data, size_t length, uint64_t seed);

/* True if a sector begins like a header. */
extern bool sum_has_magic (const void *sector);

/* The seed of its checksum makes a record invalid at any other position, and in a table with
 * another id.  PAGE counts from the base on.
 */
static inline uint64_t
sum_seed (uint64_t id, uint64_t page, unsigned int record)
{
  return id + page * SUM_RECORDS + record;
}

/* A record of the journal is valid at its position whichever run has written it, so that a scrub
 * can distinguish an old record from damage.  Its sequence says whether it is of this run.
 */
static inline uint64_t
sum_journal_record_seed (uint64_t record)
{
  return record;
}

/* WORDS has SUM_WORDS elements.  SEQUENCE is at least 1.  Decoding returns the sequence; or 0 if
 * the record is not valid, and then WORDS stays as it was.  For decoding, WORDS may be NULL.
 */
extern void sum_encode_record (void *record, uint64_t seed, uint64_t sequence,
                               const uint64_t *words);
extern uint64_t sum_decode_record (const void *record, uint64_t seed, uint64_t *words);

/* Fields of two bits in an array of words. */
static inline unsigned int
sum_get_pair (const uint64_t *words, uint64_t i)
{
  return words[i / 32] >> 2 * (i % 32) & 3;
}

static inline void
sum_set_pair (uint64_t *words, uint64_t i, unsigned int value)
{
  words[i / 32] ^= (uint64_t)(sum_get_pair (words, i) ^ value) << 2 * (i % 32);
}

#endif /* DMIO_SUM_FORMAT_H */
