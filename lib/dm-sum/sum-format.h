/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The format of a copy of the checksums: a header, and then pages.  A page consists of records, each of one
 * sector and with a checksum of its own: so a write that is torn by a power cut damages none.  dmio-sum(5) has
 * the byte table.  The functions of sum-format.c do no I/O and take no locks.
 */

#ifndef DMIO_SUM_FORMAT_H
#define DMIO_SUM_FORMAT_H

#include "dm-sum/dm-sum.h"

#define SUM_PAGE 4096           /* bytes; the header takes as many */
#define SUM_PAGE_SECTORS (SUM_PAGE / DM_IO_SECTOR_SIZE)
#define SUM_RECORD DM_IO_SECTOR_SIZE
#define SUM_RECORDS (SUM_PAGE / SUM_RECORD)
/* For how many blocks a record, and a page, has checksums. */
#define SUM_PER_RECORD 62
#define SUM_PER_PAGE (SUM_RECORDS * SUM_PER_RECORD)

/* The sector at which a page is in a copy. */
static inline sector_t
sum_page_at (uint64_t page)
{
  return (1 + page) * SUM_PAGE_SECTORS;
}

static inline uint64_t
sum_pages (uint64_t blocks)
{
  return (blocks + SUM_PER_PAGE - 1) / SUM_PER_PAGE;
}

struct sum_header {
  uint64_t id;                  /* random; new whenever all checksums are taken anew */
  uint64_t token, before;       /* the copy is up to date if dm_log_sums is one of them */
  uint64_t filled;              /* blocks: up to there, a blank record says that its blocks are zero */
};

/* PAGE has SUM_PAGE bytes.  UUID is that of the log.  Decoding returns false if it is no header, or one of
 * another mirror.
 */
extern void sum_encode_header (void *page, const char *uuid, const struct sum_header *header);
extern bool sum_decode_header (const void *page, const char *uuid, struct sum_header *header);

/* True if a sector begins like a header. */
extern bool sum_has_magic (const void *sector);

/* The record with this NUMBER, which counts through all pages, for the checksums with this ID.  VALUES has
 * SUM_PER_RECORD elements.  SEQUENCE is at least 1, and grows whenever the record changes.
 */
extern void sum_encode_record (void *record, uint64_t id, uint64_t number, uint64_t sequence,
                               const uint64_t *values);

/* Returns the sequence of a record; 0 if it is blank (all zero); -1 if it is damaged. */
extern int64_t sum_check_record (const void *record, uint64_t id, uint64_t number);
extern void sum_decode_record (const void *record, uint64_t *values);

#endif /* DMIO_SUM_FORMAT_H */
