/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Fills the images of a new snapshot while clients write (B13).  Each place clones or copies a
 * batch of pieces from its own leg, and gets the saved blocks written over them.  What a leg cannot
 * give is read from the volume.  The places work at once, each in a thread that changes only its
 * struct transfer, while the job waits for them.
 */

#include <config.h>

#include <errno.h>
#include <string.h>

#include "base/io-thread.h"
#include "base/memory.h"
#include "volume/snapshots/making.h"

/* The pieces of a batch, if all places can clone, and if not. */
#define CLONED_PIECES 16
#define COPIED_PIECES 2

struct piece {
  sector_t sector, count;
  uint64_t first, n; /* its extents */
  bool has_data;
  struct extent *read[PIECE_EXTENTS]; /* from the volume, as at the instant; or NULL */
};

struct batch {
  struct making *making;
  unsigned int n;
  struct piece pieces[CLONED_PIECES];
};

/* Of a batch into one image. */
struct transfer {
  struct work work;
  const struct batch *batch;
  const struct new_image *image;
  unsigned int lacking; /* a bit for each piece */
  int error;
  int (*step) (struct transfer *t);
  sem_t *done;
};

/*----------------------------------------------------------------------
 * The volume at the instant
 */

uint64_t
making_known_digest (const struct making *m, sector_t sector, sector_t count)
{
  if (extents_have_damage (m->mirror, sector, count))
    return DIGEST_UNKNOWN;

  const uint64_t digest = digest_by_sums (m->mirror, sector, count);
  if (digest == DIGEST_UNKNOWN &&
      (m->hole == sector / HOLE_SECTORS + 1 || extents_are_hole (m->mirror, sector, count)))
    return digest_of (NULL, count);
  return digest;
}

/* The result counts only for extents that have not been written since the instant. */
static void
seek_hole (struct making *m, sector_t sector)
{
  const sector_t left = m->entry.sectors - sector;

  if (sector % HOLE_SECTORS == 0 &&
      digest_by_sums (m->mirror, sector, MIN (DM_SUM_SECTORS, left)) == DIGEST_UNKNOWN &&
      extents_are_hole (m->mirror, sector, MIN (HOLE_SECTORS, left)))
    m->hole = sector / HOLE_SECTORS + 1;
}

/* Returns how many blocks the extent has. */
static uint64_t
find_saved (const struct making *m, uint64_t index, const void **blocks)
{
  const struct extents extents = m->label.header.extents;
  const uint64_t n = dm_sum_blocks (extents_sectors (extents, index));

  old_blocks_find (m->old_blocks, index * extents.each / DM_SUM_SECTORS, n, blocks);
  return n;
}

/* NOW has just been read. */
static struct extent *
undo_writes (const struct making *m, const struct extent *now)
{
  const uint64_t bytes = extents_bytes (m->label.header.extents, now->index);
  struct extent *old = extent_new (now->index, now->digest, bytes);
  const void *saved[PIECE_BLOCKS];

  memcpy (old->damaged, now->damaged, sizeof old->damaged);
  memcpy (old->data, now->data, now->bytes);
  memset (old->data + now->bytes, 0, bytes - now->bytes);
  for (uint64_t i = 0, n = find_saved (m, now->index, saved); i < n; i++)
    if (saved[i] != NULL) {
      memcpy (old->data + i * DM_SUM_BYTES, saved[i], MIN (DM_SUM_BYTES, bytes - i * DM_SUM_BYTES));
      old->damaged[i / 8] &= ~(1U << i % 8);
      old->digest = DIGEST_UNKNOWN;
    }
  old->digest = old->digest ?: digest_of (old->data, bytes / DM_IO_SECTOR_SIZE);
  return old;
}

static bool
read_extent (struct making *m, struct piece *p, uint64_t i, char **error)
{
  if (p->read[i] != NULL || label_is_zero (&m->label, p->first + i))
    return true;

  g_autofree struct extent *now =
    extent_read (m->mirror, m->label.header.extents, p->first + i, error);
  if (now == NULL)
    return false;
  p->read[i] = undo_writes (m, now);
  m->label.digests[p->first + i] = p->read[i]->digest;
  backup_damage_add (&m->label.header.damage, m->label.header.extents, p->read[i]);
  return true;
}

static bool
take_digests (struct making *m, struct piece *p, char **error)
{
  const struct extents extents = m->label.header.extents;

  seek_hole (m, p->sector);
  for (uint64_t i = p->first; i < p->first + p->n; i++) {
    old_blocks_set_digest (m->old_blocks, i,
                           making_known_digest (m, i * extents.each, extents_sectors (extents, i)));
    if (m->label.digests[i] == DIGEST_UNKNOWN && !read_extent (m, p, i - p->first, error))
      return false;
    p->has_data |= !label_is_zero (&m->label, i);
  }
  return true;
}

/*----------------------------------------------------------------------
 * One image.  Functions that return int return 0 or an errno.
 */

/* A bit for each piece that the leg beside the image has right. */
static unsigned int
find_on_leg (const struct transfer *t)
{
  struct dm_mirror *mirror = t->batch->making->mirror;
  unsigned int found = 0;

  for (unsigned int i = 0; i < t->batch->n && t->image->slot >= 0; i++) {
    const struct piece *p = &t->batch->pieces[i];

    if (extents_sources (mirror, p->sector, p->count) >> t->image->slot & 1 &&
        !extents_have_damage (mirror, p->sector, p->count))
      found |= 1U << i;
  }
  return found;
}

/* Blocks that are saved already are left out: XFS reserves 128 KiB for each write to a clone. */
static void
add_ranges (GArray *ranges, const struct making *m, const struct piece *p)
{
  const struct extents extents = m->label.header.extents;
  const void *saved[PIECE_BLOCKS];

  for (uint64_t index = p->first; index < p->first + p->n; index++) {
    const uint64_t n = label_is_zero (&m->label, index) ? 0 : find_saved (m, index, saved);
    const uint64_t end = extents_offset (extents, index) + extents_bytes (extents, index);

    for (uint64_t i = 0, at = extents_offset (extents, index); i < n; i++, at += DM_SUM_BYTES)
      if (saved[i] == NULL)
        folder_ranges_add (ranges, (struct folder_range){ at, at, MIN (DM_SUM_BYTES, end - at) });
  }
}

static void
add_saved (GArray *ranges, GByteArray *data, const struct making *m, const struct piece *p)
{
  const uint64_t n = dm_sum_blocks (p->count), end = (p->sector + p->count) * DM_IO_SECTOR_SIZE;
  const void *saved[PIECE_BLOCKS];

  old_blocks_find (m->old_blocks, p->sector / DM_SUM_SECTORS, n, saved);
  for (uint64_t i = 0, at = p->sector * DM_IO_SECTOR_SIZE; i < n; i++, at += DM_SUM_BYTES)
    if (saved[i] != NULL) {
      folder_ranges_add (ranges,
                         (struct folder_range){ data->len, at, MIN (DM_SUM_BYTES, end - at) });
      g_byte_array_append (data, saved[i], DM_SUM_BYTES);
    }
}

/* PIECES has a bit for each. */
static int
write_saved (const struct transfer *t, unsigned int pieces)
{
  const struct making *m = t->batch->making;
  g_autoptr (GArray) ranges = folder_ranges_new ();
  g_autoptr (GByteArray) data = g_byte_array_new ();

  for (unsigned int i = 0; i < t->batch->n; i++)
    if (pieces >> i & 1)
      add_saved (ranges, data, m, &t->batch->pieces[i]);
  return folder_scatter (t->image->folder, m->files.image, (const char *)data->data, ranges);
}

/* False if the leg shares the piece with an older snapshot.  A write of the same data ends that. */
static bool
is_changed (const struct making *m, const struct new_image *image, const struct piece *p)
{
  const struct extents before = m->previous.header.extents;
  uint64_t own;

  return m->previous.digests == NULL || before.each != m->label.header.extents.each ||
         p->first + p->n > extents_count (before) ||
         memcmp (m->previous.digests + p->first, m->label.digests + p->first,
                 p->n * sizeof *m->label.digests) != 0 ||
         folder_room (image->folder, FOLDER_BASE, p->count * DM_IO_SECTOR_SIZE,
                      p->sector * DM_IO_SECTOR_SIZE, &own) != 0 ||
         own > 0;
}

/* Rot in a leg is copied, too, so a full copy is read back.  A clone is read back if it is the only
 * image, and another leg or an older snapshot may be better.  This is asked before it is made.
 */
static bool
is_trusted (const struct making *m, const struct new_image *image, const struct piece *p)
{
  if (!image->space.can_clone)
    return false;
  for (const struct new_image *other = m->images; other < m->images + m->n; other++)
    if (other != image && other->error == 0)
      return true;
  return dm_mirror_count_legs (m->mirror) == 1 && !(m->has_previous && is_changed (m, image, p));
}

static bool
reads_back (const struct making *m, const struct new_image *image, const struct piece *p)
{
  uint64_t digests[PIECE_EXTENTS];

  return folder_digests (image->folder, m->files.image, extents_offset (m->label.header.extents, 1),
                         p->first, p->n, digests) == 0 &&
         memcmp (digests, m->label.digests + p->first, p->n * sizeof *digests) == 0;
}

/* The pieces that the leg has right all the time, if it can be read. */
static int
copy_from_leg (struct transfer *t)
{
  const struct making *m = t->batch->making;
  g_autoptr (GArray) ranges = folder_ranges_new ();
  unsigned int found = t->lacking & find_on_leg (t), trusted = 0;

  for (unsigned int i = 0; i < t->batch->n; i++)
    if (found >> i & 1) {
      trusted |= is_trusted (m, t->image, &t->batch->pieces[i]) ? 1U << i : 0;
      add_ranges (ranges, m, &t->batch->pieces[i]);
    }

  int err = folder_copy (t->image->folder, m->files.image, FOLDER_BASE, ranges);
  found &= find_on_leg (t);
  err = err ?: write_saved (t, found);
  for (unsigned int i = 0; i < t->batch->n && err == 0; i++)
    if (found >> i & 1 && (trusted >> i & 1 || reads_back (m, t->image, &t->batch->pieces[i])))
      t->lacking &= ~(1U << i);
  return err != EIO ? err : 0;
}

static int
write_piece (const struct making *m, struct folder *f, const struct piece *p)
{
  int err = 0;

  for (uint64_t i = 0; i < p->n && err == 0; i++)
    if (p->read[i] != NULL)
      err = folder_write (f, m->files.image, p->read[i]->data, p->read[i]->bytes,
                          extents_offset (m->label.header.extents, p->first + i));
  return err;
}

static int
copy_from_volume (struct transfer *t)
{
  int err = 0;

  for (unsigned int i = 0; i < t->batch->n && err == 0; i++)
    if (t->lacking >> i & 1)
      err = write_piece (t->batch->making, t->image->folder, &t->batch->pieces[i]);
  return err;
}

/*----------------------------------------------------------------------
 * All images
 */

static void
run_step (struct work *work)
{
  struct transfer *t = (struct transfer *)work;

  t->error = t->step (t);
  sem_post (t->done);
}

/* Each request to a folder has a time limit, so this wait needs none. */
static void
run_everywhere (struct making *m, struct transfer *all, int (*step) (struct transfer *t))
{
  unsigned int running = 0;
  sem_t done;

  sem_init (&done, 0, 0);
  for (struct transfer *t = all; t < all + m->n; t++)
    if (t->image->error == 0 && t->lacking != 0) {
      t->step = step;
      t->done = &done;
      running++;
      if (t == all + m->n - 1 || !io_thread_start (&t->work))
        run_step (&t->work);
    }
  while (running-- > 0)
    semaphore_wait (&done, UINT64_MAX);
  sem_destroy (&done);
  for (unsigned int i = 0; i < m->n; i++)
    m->images[i].error = m->images[i].error ?: all[i].error;
}

/* Nothing is sent to the place of a leg that does not answer. */
static bool
read_lacking (struct batch *b, struct new_image *image, unsigned int lacking, char **error)
{
  if (lacking != 0 && image->error == 0 && image->slot >= 0 &&
      !(dm_mirror_get_slots (b->making->mirror).answering >> image->slot & 1))
    image->error = ENOTCONN;
  for (unsigned int i = 0; i < b->n && image->error == 0; i++)
    for (uint64_t k = 0; lacking >> i & 1 && k < b->pieces[i].n; k++)
      if (!read_extent (b->making, &b->pieces[i], k, error))
        return false;
  return true;
}

static bool
copy_batch (struct batch *b, char **error)
{
  struct making *m = b->making;
  g_autofree struct transfer *all = memory_new (m->n * sizeof *all);
  unsigned int with_data = 0;

  for (unsigned int i = 0; i < b->n; i++) {
    if (!take_digests (m, &b->pieces[i], error))
      return false;
    with_data |= b->pieces[i].has_data ? 1U << i : 0;
  }
  for (unsigned int i = 0; i < m->n; i++)
    all[i] = (struct transfer){ { .run = run_step }, b, &m->images[i], .lacking = with_data };
  run_everywhere (m, all, copy_from_leg);
  for (unsigned int i = 0; i < m->n; i++)
    if (!read_lacking (b, &m->images[i], all[i].lacking, error))
      return false;
  run_everywhere (m, all, copy_from_volume);
  return true;
}

static unsigned int
batch_size (const struct making *m)
{
  for (const struct new_image *image = m->images; image < m->images + m->n; image++)
    if (image->error == 0 && !image->space.can_clone)
      return COPIED_PIECES;
  return CLONED_PIECES;
}

static struct piece
piece_at (struct extents extents, uint64_t number)
{
  const sector_t sector = number * PIECE_SECTORS,
                 count = MIN (PIECE_SECTORS, extents.volume - sector);

  return (struct piece){ sector, count, sector / extents.each,
                         .n = extents_count ((struct extents){ count, extents.each }) };
}

bool
making_copy_batch (struct making *m, uint64_t *left, char **error)
{
  struct batch b = { .making = m };

  for (uint64_t number; b.n < batch_size (m) && old_blocks_take (m->old_blocks, &number);)
    b.pieces[b.n++] = piece_at (m->label.header.extents, number);

  const bool ok = copy_batch (&b, error);
  for (const struct piece *p = b.pieces; p < b.pieces + b.n; p++) {
    old_blocks_release (m->old_blocks, p->sector / PIECE_SECTORS);
    *left -= p->count * DM_IO_SECTOR_SIZE;
    for (uint64_t i = 0; i < p->n; i++)
      g_free (p->read[i]);
  }
  return ok;
}
