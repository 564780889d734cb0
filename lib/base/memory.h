/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The memory of a request, whatever its type, seen as iovecs. */

#ifndef DMIO_MEMORY_H
#define DMIO_MEMORY_H

#include <stdbool.h>
#include <string.h>
#include <sys/uio.h>

#include "dm-io.h"

/* A place in the memory of a request.  It refers to the caller's list,
 * vectors or buffer and owns nothing.
 */
struct memory_cursor {
  enum dm_io_mem_type type;
  union {
    const struct page_list *pl;
    const struct bio_vec *bvec;
    unsigned char *vm;
  } at;                         /* the current element */
  size_t offset;                /* in the current element */
};

/* Check that MEM has LENGTH bytes and is aligned.  Returns 0 or -EINVAL. */
extern int memory_check (const struct dm_io_memory *mem, uint64_t length);

/* MEM is a page list or bio vectors: how many bio vectors its first LENGTH bytes need. */
extern size_t memory_count_vectors (const struct dm_io_memory *mem,
                                    uint64_t length);

/* Describe the first LENGTH bytes of *MEM, a page list or bio vectors, by VECTORS, which has
 * memory_count_vectors elements.  *MEM then refers to VECTORS, and the caller's list or vectors
 * are not needed any more.
 */
extern void memory_to_vectors (struct dm_io_memory *mem, uint64_t length,
                               struct bio_vec *vectors);

/* The start of MEM, which memory_check has accepted. */
extern struct memory_cursor memory_begin (const struct dm_io_memory *mem);

/* Describe up to LENGTH bytes from the cursor on by at most MAX iovecs; adjacent memory is
 * joined into one.  Returns how many iovecs were used.
 */
extern int memory_iovecs (const struct memory_cursor *cursor,
                          uint64_t length, struct iovec *iov, int max);

/* Move the cursor on. */
extern void memory_advance (struct memory_cursor *cursor, uint64_t bytes);

/* Copy LENGTH bytes from the cursor on to BUFFER, or from it, without
 * moving the cursor.
 */
extern void memory_copy_out (struct memory_cursor cursor, void *buffer,
                             uint64_t length);
extern void memory_copy_in (struct memory_cursor cursor, const void *buffer,
                            uint64_t length);

/* g_malloc0, for a buffer that is g_autofree: the analyser would take that for a leak. */
extern void *memory_new (size_t length);

/* Are all LENGTH bytes, at least one, zero? */
static inline bool
memory_is_zero (const void *data, size_t length)
{
  const unsigned char *bytes = data;

  return bytes[0] == 0 && memcmp (bytes, bytes + 1, length - 1) == 0;
}

/* Set LENGTH bytes from the cursor on to zero, without moving it. */
extern void memory_clear (struct memory_cursor cursor, uint64_t length);

#endif /* DMIO_MEMORY_H */
