/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Discards and fast zeroes on NBD servers, which have to leave the same bytes on all regions (W7)
 * and must not fill a sparse export.
 *
 * NBD's trim leaves the data undefined, so a discard is a fast zero, too.  But a server that offers
 * fast zero promises little.  It may refuse every such command, or only some: qemu refuses parts of
 * a cluster, and only after it has zeroed the whole clusters before them.  And it may allocate the
 * range, as qemu does without discard=unmap.  Therefore:
 *
 * - Before any region is changed for good, each server is tried on a small part, whose data is
 *   saved.  If one refuses, the data is written back on all.  A discard is tried only if it is
 *   long, and only until the server has accepted a fast zero.
 * - After that there is no way back.  What is refused then is read, and zeroes are written over the
 *   blocks that are not zero, which have their space already.
 * - A discard leaves out what block status calls a hole.  But until the server has accepted a fast
 *   zero, holes are read like what it refuses: nbdkit's cache filter refuses all, and calls data
 *   that it has not written back a hole.
 *
 * A server that refuses an aligned range counts as unable to punch until it is connected to again.
 *
 * No locks.  A write to the same range at the same time may be undone; the mirror has none (W5).
 */

#include <config.h>

#include <string.h>

#include <glib.h>

#include "block-device/poll-devices.h"
#include "block-device/sparse-zero.h"

/* A server has no reason to refuse multiples of this: the largest cluster of qcow2. */
#define ALIGNMENT (UINT64_C (2) * 1024 * 1024)

#define READ_BYTES (UINT64_C (1024) * 1024)
#define MAX_EXTENTS 64

struct span {
  uint64_t begin, end; /* bytes */
};

static uint64_t
length_of (struct span s)
{
  return s.end - s.begin;
}

static struct span
span_of (const struct bdev_io *io)
{
  return (struct span){ io->offset, io->offset + io->length };
}

/* The aligned middle of S; if there is none, an empty span at its end. */
static struct span
body_of (struct span s)
{
  struct span body = { (s.begin + ALIGNMENT - 1) / ALIGNMENT * ALIGNMENT,
                       s.end / ALIGNMENT * ALIGNMENT };

  return body.begin < body.end ? body : (struct span){ s.end, s.end };
}

/*----------------------------------------------------------------------
 * Commands
 */

static int
run (struct block_device *bdev, enum dm_io_op op, unsigned int flags, struct span s, void *data)
{
  const struct bdev_io io = { .bdev = bdev,
                              .op = op,
                              .flags = flags,
                              .offset = s.begin,
                              .length = length_of (s),
                              .data = { .type = DM_IO_VM, .at.vm = data } };

  return -bdev_start_and_wait (&io, bdev_start);
}

static bool
has_punched (const struct block_device *bdev)
{
  return __atomic_load_n (&bdev->has_punched, __ATOMIC_RELAXED);
}

/* ALIGNED: a refusal says that the server cannot do it at all. */
static int
zero_fast (struct block_device *bdev, struct span s, bool aligned)
{
  int r =
    bdev_can_punch (bdev) ? run (bdev, DM_IO_WRITE_ZEROES, BDEV_FAST_ZERO, s, NULL) : -BDEV_REFUSED;

  if (r == 0)
    __atomic_store_n (&bdev->has_punched, true, __ATOMIC_RELAXED);
  else if (r == -BDEV_REFUSED && aligned)
    __atomic_store_n (&bdev->can_punch, CANNOT_PUNCH, __ATOMIC_RELAXED);
  return r;
}

/*----------------------------------------------------------------------
 * Finding data
 */

/* Goes through the parts of a span that are no holes. */
struct walk {
  struct block_device *bdev;
  struct span rest;
  struct bdev_extent extents[MAX_EXTENTS]; /* from i to n: those at the beginning of rest */
  int i, n;
};

/* A range without block status counts as data.  Extents need not end where the device's blocks
 * do, if its server is back with smaller ones.
 */
static void
get_extents (struct walk *w)
{
  w->i = 0;
  w->n = bdev_extents (w->bdev, w->rest.begin, length_of (w->rest), w->extents, MAX_EXTENTS);
  if (w->n > 0)
    w->n = bdev_round_extents (w->extents, w->n, w->bdev->block_size);
  else {
    w->extents[0] = (struct bdev_extent){ .length = length_of (w->rest) };
    w->n = 1;
  }
}

/* False if there is no more; then *DATA is empty, and at the end. */
static bool
next_data (struct walk *w, struct span *data)
{
  *data = (struct span){ w->rest.begin, w->rest.begin };
  while (length_of (w->rest) > 0) {
    const struct bdev_extent *e;
    bool hole;

    if (w->i == w->n)
      get_extents (w);
    e = &w->extents[w->i];
    hole = e->hole && e->zero;
    if (hole && length_of (*data) > 0)
      break;
    w->i++;
    w->rest.begin += MIN (e->length, length_of (w->rest));
    data->end = w->rest.begin;
    if (hole)
      data->begin = data->end;
  }
  return length_of (*data) > 0;
}

/*----------------------------------------------------------------------
 * Writing only what differs
 */

/* Does the page at AT, or what S has of it, differ?  Sets *END to its end. */
static bool
differs (struct span s, uint64_t at, const unsigned char *is, const unsigned char *wanted,
         uint64_t *end)
{
  *end = MIN (at - at % DM_IO_PAGE_SIZE + DM_IO_PAGE_SIZE, s.end);
  return wanted == NULL ? !memory_is_zero (is + (at - s.begin), *end - at) :
                          memcmp (is + (at - s.begin), wanted + (at - s.begin), *end - at) != 0;
}

/* Data that is put back may have been flushed long ago, and has to be as durable again. */
static int
write_part (struct block_device *bdev, struct span s, struct span part, unsigned char *wanted)
{
  if (length_of (part) == 0)
    return 0;
  return wanted == NULL ? run (bdev, DM_IO_WRITE_ZEROES, 0, part, NULL) :
                          run (bdev, DM_IO_WRITE, DM_IO_FUA, part, wanted + (part.begin - s.begin));
}

/* Make S hold WANTED, or zeroes if that is NULL.  S is read into BUFFER, and only the pages that
 * differ are written; all of them if it cannot be read.
 */
static int
write_differences (struct block_device *bdev, struct span s, unsigned char *wanted,
                   unsigned char *buffer)
{
  struct span part = { s.begin, s.begin };
  uint64_t next;
  int r = 0;

  if (buffer == NULL || __atomic_load_n (&bdev->cache_in_doubt, __ATOMIC_RELAXED) ||
      run (bdev, DM_IO_READ, 0, s, buffer) < 0)
    return write_part (bdev, s, s, wanted);
  for (; part.end < s.end && r == 0; part.end = next)
    if (!differs (s, part.end, buffer, wanted, &next)) {
      r = write_part (bdev, s, part, wanted);
      part.begin = next;
    }
  return r == 0 ? write_part (bdev, s, part, wanted) : r;
}

static int
zero_slowly (struct block_device *bdev, struct span s)
{
  unsigned char *buffer = g_try_malloc (MIN (length_of (s), READ_BYTES));
  struct span part = { s.begin, s.begin };
  int r = 0;

  for (; part.begin < s.end && r == 0; part.begin = part.end) {
    part.end = MIN (part.begin + READ_BYTES, s.end);
    r = write_differences (bdev, part, NULL, buffer);
  }
  g_free (buffer);
  return r;
}

/*----------------------------------------------------------------------
 * Zeroing
 */

/* Sets *SLOW if an ALIGNED span is refused.  Other spans are short. */
static int
zero_fast_or_slowly (struct block_device *bdev, struct span s, bool aligned, bool *slow)
{
  int r = length_of (s) > 0 ? zero_fast (bdev, s, aligned) : 0;

  if (r != -BDEV_REFUSED)
    return r;
  *slow = *slow || aligned;
  return zero_slowly (bdev, s);
}

/* The ends are sent by themselves, so that the middle is not refused because of them. */
static int
zero_span (struct block_device *bdev, struct span s, bool *slow)
{
  const struct span body = body_of (s);
  int r = zero_fast_or_slowly (bdev, body, true, slow);

  if (r == 0)
    r = zero_fast_or_slowly (bdev, (struct span){ s.begin, body.begin }, false, slow);
  if (r == 0)
    r = zero_fast_or_slowly (bdev, (struct span){ body.end, s.end }, false, slow);
  return r;
}

static bool
is_fast_zero (const struct bdev_io *io)
{
  return io->op == DM_IO_WRITE_ZEROES && io->flags & BDEV_FAST_ZERO;
}

static int
zero_data (struct block_device *bdev, struct span s, bool *slow)
{
  struct walk walk = { .bdev = bdev, .rest = s };
  struct span data;
  int r = 0;

  for (uint64_t at = s.begin; at < s.end && r == 0; at = data.end) {
    next_data (&walk, &data);
    r = zero_span (bdev, data, slow);
    if (r == 0 && !has_punched (bdev))
      r = zero_slowly (bdev, (struct span){ at, data.begin });
  }
  return r;
}

int
sparse_zero (const struct bdev_io *io)
{
  bool slow = false;
  int r = (is_fast_zero (io) ? zero_span : zero_data) (io->bdev, span_of (io), &slow);

  if (r == 0 && io->flags & DM_IO_FUA)
    r = run (io->bdev, DM_IO_FLUSH, 0, (struct span){ 0, 0 }, NULL);
  return r == 0 && slow && is_fast_zero (io) ? -BDEV_DONE_SLOWLY : r;
}

/*----------------------------------------------------------------------
 * Trials
 */

/* A short range is tried as a whole.  Of others it is the first data in the aligned middle, since a
 * server may zero holes fast and nothing else.  If there is no data it is one page, which the
 * server may allocate.
 */
static struct span
choose_trial (const struct bdev_io *io)
{
  const struct span body = body_of (span_of (io));
  struct walk walk = { .bdev = io->bdev, .rest = body };
  struct span data;

  if (length_of (body) == 0)
    return span_of (io);
  if (!next_data (&walk, &data))
    return (struct span){ body.begin, body.begin + DM_IO_PAGE_SIZE };
  data.end = MIN (data.end, data.begin - data.begin % ALIGNMENT + ALIGNMENT);
  return data;
}

int
sparse_zero_try (const struct bdev_io *io, struct sparse_zero_trial *trial)
{
  struct block_device *bdev = io->bdev;
  struct span s;

  *trial = (struct sparse_zero_trial){ .bdev = bdev };
  if (!is_fast_zero (io) && (has_punched (bdev) || length_of (body_of (span_of (io))) == 0))
    return 0;
  s = choose_trial (io);
  *trial =
    (struct sparse_zero_trial){ bdev, s.begin, length_of (s), g_try_malloc (2 * length_of (s)) };
  if (trial->saved == NULL || run (bdev, DM_IO_READ, 0, s, trial->saved) < 0) {
    g_clear_pointer (&trial->saved, g_free);
    return bdev_is_away (bdev) ? 0 : -BDEV_REFUSED; /* if it is away, the operation will fail */
  }
  return zero_fast (bdev, s, length_of (body_of (s)) == length_of (s));
}

int
sparse_zero_end_trial (struct sparse_zero_trial *trial, bool undo)
{
  const struct span s = { trial->offset, trial->offset + trial->length };
  g_autofree unsigned char *saved = g_steal_pointer (&trial->saved);

  if (saved == NULL || !undo)
    return 0;
  return write_differences (trial->bdev, s, saved, saved + trial->length);
}
