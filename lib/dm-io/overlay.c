/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* What was written is a tree of patches that do not overlap.  The lock owns it; it is a leaf, and
 * never held while the parent is read.  Nothing here sends a change or a flush to the parent.
 */

#include <config.h>

#include <errno.h>
#include <inttypes.h>
#include <string.h>

#include <glib.h>

#include "dm-io/overlay.h"

struct patch {
  uint64_t start, end; /* bytes */
  GBytes *data;        /* NULL: zeroes */
};

struct overlay {
  struct block_device common;
  struct bdev_ops ops;
  struct block_device *parent;
  uint64_t limit;

  pthread_mutex_t lock;
  GTree *patches; /* each is its own key, ordered by its end */
  uint64_t held;  /* bytes of their data */
  bool has_warned;
};

static struct overlay *
overlay_of (struct block_device *bdev)
{
  return (struct overlay *)bdev;
}

/*----------------------------------------------------------------------
 * Patches.  Called with the lock.
 */

static int
compare_ends (const void *a, const void *b, void *unused)
{
  const uint64_t one = ((const struct patch *)a)->end, other = ((const struct patch *)b)->end;

  return (one > other) - (one < other);
}

static void
free_patch (void *data)
{
  g_bytes_unref (((struct patch *)data)->data);
  g_free (data);
}

/* The first that ends after OFFSET, or NULL. */
static struct patch *
next_patch (const struct overlay *o, uint64_t offset)
{
  GTreeNode *node = g_tree_upper_bound (o->patches, &(struct patch){ .end = offset });

  return node != NULL ? g_tree_node_key (node) : NULL;
}

/* Takes DATA. */
static void
add_patch (struct overlay *o, uint64_t start, uint64_t end, GBytes *data)
{
  const struct patch patch = { start, end, data };

  o->held += data != NULL ? end - start : 0;
  g_tree_insert (o->patches, g_memdup2 (&patch, sizeof patch), NULL);
}

static void
keep_part (struct overlay *o, const struct patch *old, uint64_t start, uint64_t end)
{
  if (start < end)
    add_patch (o, start, end,
               old->data != NULL ?
                 g_bytes_new_from_bytes (old->data, start - old->start, end - start) :
                 NULL);
}

static void
clear_range (struct overlay *o, uint64_t start, uint64_t end)
{
  struct patch *old;

  while ((old = next_patch (o, start)) != NULL && old->start < end) {
    g_tree_steal (o->patches, old);
    o->held -= old->data != NULL ? old->end - old->start : 0;
    keep_part (o, old, old->start, start);
    keep_part (o, old, end, old->end);
    free_patch (old);
  }
}

/*----------------------------------------------------------------------
 * Data
 */

enum source { FROM_PARENT, FROM_PATCH, FROM_ZEROES };

/* Returns where the bytes at OFFSET come from, and cuts *LENGTH to those of that source.  Unless
 * the source is the parent, they are copied to BUFFER, which may be NULL.
 */
static enum source
look_up (struct overlay *o, uint64_t offset, uint64_t *length, void *buffer)
{
  const uint64_t size = dm_bdev_sectors (o->parent) * DM_IO_SECTOR_SIZE;
  enum source source = offset < size ? FROM_PARENT : FROM_ZEROES;

  pthread_mutex_lock (&o->lock);
  const struct patch *p = next_patch (o, offset);

  if (p != NULL && p->start <= offset)
    source = p->data != NULL ? FROM_PATCH : FROM_ZEROES;
  if (p != NULL)
    *length = MIN (*length, (p->start <= offset ? p->end : p->start) - offset);
  if (source == FROM_PATCH && buffer != NULL)
    memcpy (buffer, (const char *)g_bytes_get_data (p->data, NULL) + (offset - p->start), *length);
  pthread_mutex_unlock (&o->lock);
  if (source == FROM_PARENT)
    *length = MIN (*length, size - offset);
  else if (source == FROM_ZEROES && buffer != NULL)
    memset (buffer, 0, *length);
  return source;
}

/* Only the first vector, here and in overlay_writev: the caller goes on with the others. */
static ssize_t
overlay_readv (struct block_device *bdev, const struct iovec *iov, int iovcnt, uint64_t offset)
{
  struct overlay *o = overlay_of (bdev);
  struct dm_io_result result = { .error = EIO };
  uint64_t length = iov->iov_len;

  if (look_up (o, offset, &length, iov->iov_base) != FROM_PARENT)
    return (ssize_t)length;
  const struct io_region where = { o->parent, offset / DM_IO_SECTOR_SIZE,
                                   length / DM_IO_SECTOR_SIZE };
  const struct dm_io_request request = {
    .op = DM_IO_READ,
    .mem = { .type = DM_IO_VM, .length = length, .ptr.vm = iov->iov_base },
    .results = &result,
  };

  dm_io (&request, 1, &where, NULL);
  return result.error != 0 ? -result.error : (ssize_t)length;
}

/* DATA NULL: zeroes.  Returns 0 or a negative errno. */
static int
store (struct overlay *o, uint64_t offset, uint64_t length, const void *data)
{
  GBytes *bytes = NULL;

  if (data != NULL) {
    void *copy = g_try_malloc (length);

    if (copy == NULL)
      return -ENOMEM;
    bytes = g_bytes_new_take (memcpy (copy, data, length), length);
  }
  pthread_mutex_lock (&o->lock);
  const bool is_full = o->held >= o->limit, must_warn = is_full && !o->has_warned;

  o->has_warned |= is_full;
  if (!is_full) {
    clear_range (o, offset, offset + length);
    add_patch (o, offset, offset + length, g_steal_pointer (&bytes));
  }
  pthread_mutex_unlock (&o->lock);
  g_bytes_unref (bytes);
  if (must_warn)
    g_warning ("%s: is only read, and more than %" PRIu64 " bytes of it would have to be corrected "
               "in memory",
               o->common.name, o->limit);
  return is_full ? -ENOSPC : 0;
}

static ssize_t
overlay_writev (struct block_device *bdev, const struct iovec *iov, int iovcnt, uint64_t offset,
                bool fua)
{
  const int r = store (overlay_of (bdev), offset, iov->iov_len, iov->iov_base);

  return r < 0 ? r : (ssize_t)iov->iov_len;
}

static int
overlay_zero (struct block_device *bdev, uint64_t offset, uint64_t length)
{
  return store (overlay_of (bdev), offset, length, NULL);
}

static int
overlay_flush (struct block_device *bdev)
{
  return 0;
}

static int
overlay_extents (struct block_device *bdev, uint64_t offset, uint64_t length,
                 struct bdev_extent *extents, int max)
{
  const enum source source = look_up (overlay_of (bdev), offset, &length, NULL);

  if (source == FROM_PARENT)
    return bdev_extents (overlay_of (bdev)->parent, offset, length, extents, max);
  *extents = (struct bdev_extent){ length, source == FROM_ZEROES, source == FROM_ZEROES };
  return 1;
}

/*----------------------------------------------------------------------
 * Like the parent
 */

/* Always succeeds: after a failure the caller would rewrite cached data, which is useless here. */
static bool
overlay_uncache (struct block_device *bdev, uint64_t offset, uint64_t length)
{
  bdev_uncache (overlay_of (bdev)->parent, offset, length);
  return true;
}

static int
overlay_prefetch (struct block_device *bdev, uint64_t offset, uint64_t length)
{
  return bdev_prefetch (overlay_of (bdev)->parent, offset, length);
}

static uint64_t
overlay_cache_id (struct block_device *bdev)
{
  return bdev_cache_id (overlay_of (bdev)->parent);
}

static void
overlay_glance (struct block_device *bdev, struct bdev_stamp *stamp)
{
  bdev_glance (overlay_of (bdev)->parent, stamp);
}

static int
overlay_stamp (struct block_device *bdev, struct bdev_stamp *stamp)
{
  overlay_glance (bdev, stamp);
  return 0;
}

static bool
overlay_touched (struct block_device *bdev, uint64_t date)
{
  return bdev_touched (overlay_of (bdev)->parent, date);
}

static int
overlay_activate (struct block_device *bdev)
{
  return bdev_activate (overlay_of (bdev)->parent);
}

static void
overlay_quiesce (struct block_device *bdev)
{
  bdev_quiesce (overlay_of (bdev)->parent);
}

/* The patches would not fit another file at the same path. */
static int
overlay_revive (struct block_device *bdev)
{
  if (bdev_is_on_server (bdev))
    return bdev_revive (overlay_of (bdev)->parent);
  return bdev_is_away (bdev) ? -EIO : 0;
}

/* A leg server lets a client without a term read. */
static int
overlay_claim (struct block_device *bdev, const struct term_claim *claim, char **error)
{
  return 0;
}

static void
overlay_close (struct block_device *bdev)
{
  struct overlay *o = overlay_of (bdev);

  dm_bdev_close (o->parent);
  g_tree_destroy (o->patches);
  pthread_mutex_destroy (&o->lock);
  bdev_fini (bdev);
  g_free (o);
}

static const struct bdev_ops overlay_ops = {
  .readv = overlay_readv,
  .writev = overlay_writev,
  .flush = overlay_flush,
  .punch = overlay_zero,
  .zero = overlay_zero,
  .extents = overlay_extents,
  .uncache = overlay_uncache,
  .prefetch = overlay_prefetch,
  .cache_id = overlay_cache_id,
  .glance = overlay_glance,
  .stamp = overlay_stamp,
  .activate = overlay_activate,
  .quiesce = overlay_quiesce,
  .revive = overlay_revive,
  .claim = overlay_claim,
  .close = overlay_close,
};

struct block_device *
overlay_open (struct block_device *parent, uint64_t limit)
{
  struct overlay *o = g_new0 (struct overlay, 1);
  struct block_device *bdev = &o->common;

  if (bdev_init (bdev, &o->ops, parent->name, bdev_size (parent)) < 0) {
    g_free (o);
    dm_bdev_close (parent);
    return NULL;
  }
  o->ops = overlay_ops;
  o->ops.touched = bdev_shows_changes (parent) ? overlay_touched : NULL;
  o->limit = limit;
  o->patches = g_tree_new_full (compare_ends, NULL, free_patch, NULL);
  pthread_mutex_init (&o->lock, NULL);
  bdev->whole = o->parent = parent;
  bdev->file = parent->file;
  bdev->rotational = parent->rotational;
  bdev->endless = parent->endless;
  bdev->late = parent->late;
  bdev->leg_server = parent->leg_server;
  bdev->block_size = parent->block_size;
  bdev->always_waits = parent->always_waits || bdev_is_on_server (parent);
  bdev->can_punch = CAN_PUNCH;
  return bdev;
}

void
overlay_enlarge (struct block_device *overlay, sector_t sectors)
{
  if (sectors > dm_bdev_sectors (overlay))
    __atomic_store_n (&overlay->size, sectors * DM_IO_SECTOR_SIZE, __ATOMIC_RELAXED);
}
