/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* A batch is one NBD write that has a leg server do several things in a fixed order (E4): store
 * records of the checksums' journal in the replica's log, write to the export, and flush both.
 * nbdkit-dmio-leg-plugin(1) has the format.  Nothing here does I/O or takes a lock.
 *
 * A mirror asks for batches by BATCH_WORD before the label in the export name.  A server that takes
 * them gives its export BATCH_EXPORT_SIZE bytes, has the true size in its description, and takes a
 * write at BATCH_OFFSET as a batch.  Any other server keeps its size, so no batch lands in a leg.
 */

#ifndef DMIO_BATCH_H
#define DMIO_BATCH_H

#include <stddef.h>
#include <stdint.h>

#include "block-device/replica.h"

#define BATCH_WORD "@batch"
#define BATCH_OFFSET (UINT64_C (1) << 61)
#define BATCH_EXPORT_SIZE (2 * BATCH_OFFSET)

#define BATCH_MOST_WRITES 32
/* The most bytes of one write in a batch.  For a larger one, a round trip more matters little. */
#define BATCH_MOST_WRITE ((size_t)128 << 10)

/* Bytes for an export.  OFFSET and LENGTH are multiples of its block size. */
struct batch_part {
  uint64_t offset;
  size_t length;
  const void *data;
};

/* Records of the journal.  They include all that the server has not acknowledged, so it skips them
 * if it has stored a higher version of the same run.
 */
struct batch_records {
  uint64_t run, version;
  uint64_t count; /* of the term in the log's connections: the fence of the log applies (T2) */
  uint32_t cache; /* the bdev_cache_id that the log must still have */
  unsigned int n; /* 0: the batch has no records */
  struct batch_part parts[2]; /* the second goes on at the beginning of the ring */
};

/* What a request takes along in its batch.  If this is all zero, it can do without a batch. */
struct bdev_batch {
  struct batch_records records;
  /* Of a flush: 0, or the position in the journal that the leg has then flushed.  The server
   * remembers it if the leg still has mark.cache.
   */
  uint64_t flushed;
  struct replica_mark mark; /* it is set if it has a number or a checkpoint */
};

static inline bool
batch_has_mark (const struct bdev_batch *b)
{
  return b->mark.number != 0 || b->mark.checkpoint != 0;
}

static inline bool
batch_is_empty (const struct bdev_batch *b)
{
  return b->records.n == 0 && !batch_has_mark (b);
}

struct batch_message {
  struct bdev_batch batch;
  bool flushes;
  unsigned int n;
  struct batch_part writes[BATCH_MOST_WRITES];
};

/* The bytes of M as an NBD write to an export with this BLOCK_SIZE, and those bytes themselves. */
extern size_t batch_length (const struct batch_message *m, unsigned int block_size);
extern void batch_encode (const struct batch_message *m, unsigned int block_size, void *buffer);

/* False if BUFFER is no batch that this release knows.  The parts of *M point into it. */
extern bool batch_decode (const void *buffer, size_t length, struct batch_message *m);

#endif /* DMIO_BATCH_H */
