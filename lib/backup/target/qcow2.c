/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* A cluster is an extent.  All tables have fixed places and their full size, so the L2 tables are
 * one array, and data is only appended.  A reference count has one bit.
 */

#include <config.h>

#include <errno.h>
#include <string.h>

#include "backup/target/qcow2.h"
#include "base/memory.h"

#define MAGIC UINT32_C (0x514649fb)
#define BACKING_FORMAT UINT32_C (0xe2792aca)
#define COPIED (UINT64_C (1) << 63)
#define READS_ZERO UINT64_C (1)

/* Big endian.  It fits one sector, so a new backing file is set in one step. */
struct header {
  uint32_t magic, version;
  uint64_t backing_at;
  uint32_t backing_length, cluster_bits;
  uint64_t size;
  uint32_t encryption, l1_entries;
  uint64_t l1_at, reftable_at;
  uint32_t reftable_clusters, snapshots;
  uint64_t snapshots_at, features[3];
  uint32_t refcount_order, length;
  uint32_t extension, format_length;
  char format[8];
  uint64_t last_extension;
  char backing[384];
  char unused[BACKUP_BLOCK - DM_IO_SECTOR_SIZE];
};
static_assert (sizeof (struct header) == BACKUP_BLOCK);

/* The bytes of a cluster, and the first cluster of each part. */
struct layout {
  uint64_t cluster, l1, reftable, refblocks, l2, data;
};

struct qcow2 {
  struct folder *folder;
  char *name;
  struct extents extents;
  struct layout at;
  uint64_t *l2;
  uint64_t end; /* the first free cluster */

  /* What the next commit copies, and the entries that it writes. */
  GArray *ranges;
  uint64_t changed, changed_end;
};

static uint64_t
divide_up (uint64_t n, uint64_t by)
{
  return (n + by - 1) / by;
}

static struct layout
layout_of (struct extents extents)
{
  struct layout at = { .cluster = extents_offset (extents, 1) };
  const uint64_t n = extents_count (extents),
                 tables = divide_up (n * sizeof (uint64_t), at.cluster);

  at.l1 = divide_up (QCOW2_LABEL_AT + label_bytes (extents), at.cluster);
  at.reftable = at.l1 + divide_up (tables * sizeof (uint64_t), at.cluster);
  at.refblocks = at.reftable + 1;
  at.l2 = at.refblocks + divide_up (at.refblocks + tables + n, at.cluster * CHAR_BIT - 1);
  at.data = at.l2 + tables;
  return at;
}

static struct header
header_of (struct extents extents, const char *backing)
{
  const struct layout at = layout_of (extents);
  const char *format = strchr (backing, '/') != NULL ? "raw" : "qcow2";
  struct header h = {
    .magic = GUINT32_TO_BE (MAGIC),
    .version = GUINT32_TO_BE (3),
    .backing_at = GUINT64_TO_BE (offsetof (struct header, backing)),
    .cluster_bits = GUINT32_TO_BE (__builtin_ctzll (at.cluster)),
    .size = GUINT64_TO_BE (extents.volume * DM_IO_SECTOR_SIZE),
    .l1_entries = GUINT32_TO_BE (at.data - at.l2),
    .l1_at = GUINT64_TO_BE (at.l1 * at.cluster),
    .reftable_at = GUINT64_TO_BE (at.reftable * at.cluster),
    .reftable_clusters = GUINT32_TO_BE (1),
    .length = GUINT32_TO_BE (offsetof (struct header, extension)),
    .extension = GUINT32_TO_BE (BACKING_FORMAT),
    .format_length = GUINT32_TO_BE (strlen (format)),
  };

  g_strlcpy (h.format, format, sizeof h.format);
  g_strlcpy (h.backing, backing, sizeof h.backing);
  h.backing_length = GUINT32_TO_BE (strlen (h.backing));
  return h;
}

/* The label has the geometry, too, with a hash.  So either of them may be damaged. */
static int
read_header (struct folder *f, const char *name, struct header *h, struct extents *extents)
{
  struct backup_header label;
  const int err = folder_read (f, name, h, sizeof *h, 0);

  if (err == EIO)
    *h = (struct header){ .magic = 0 };
  else if (err != 0)
    return err;
  *extents = (struct extents){ GUINT64_FROM_BE (h->size) / DM_IO_SECTOR_SIZE,
                               (UINT64_C (1) << GUINT32_FROM_BE (h->cluster_bits) % 32) /
                                 DM_IO_SECTOR_SIZE };
  if (label_read_header (&label, f, name, QCOW2_LABEL_AT) == 0)
    *extents = label.extents;
  else if (err != 0 || !extents_are_valid (*extents) || h->l1_at != header_of (*extents, "").l1_at)
    return EBADMSG;
  return 0;
}

int
qcow2_get_backing (struct folder *f, const char *name, char **backing)
{
  struct extents extents;
  struct header h;
  const int err = read_header (f, name, &h, &extents);

  *backing = err == 0 ? g_strndup (h.backing, sizeof h.backing) : NULL;
  return err;
}

/* A table of BYTES whose entries lead to the clusters from FIRST up to END. */
static uint64_t *
new_table (struct layout at, uint64_t first, uint64_t end, uint64_t flags, uint64_t *bytes)
{
  *bytes = divide_up ((end - first) * sizeof (uint64_t), BACKUP_BLOCK) * BACKUP_BLOCK;

  uint64_t *table = memory_new (*bytes);
  for (uint64_t i = first; i < end; i++)
    table[i - first] = GUINT64_TO_BE (i * at.cluster | flags);
  return table;
}

/* With the tables that never change. */
static int
write_header (struct folder *f, const char *name, struct extents extents, const char *backing)
{
  const struct header h = header_of (extents, backing);
  const struct layout at = layout_of (extents);
  uint64_t l1_bytes, reftable_bytes;
  g_autofree uint64_t *l1 = new_table (at, at.l2, at.data, COPIED, &l1_bytes);
  g_autofree uint64_t *reftable = new_table (at, at.refblocks, at.l2, 0, &reftable_bytes);
  int err = folder_write (f, name, l1, l1_bytes, at.l1 * at.cluster);

  err = err ?: folder_write (f, name, reftable, reftable_bytes, at.reftable * at.cluster);
  err = err ?: folder_write (f, name, &h, sizeof h, 0);
  return err ?: folder_sync (f, name);
}

bool
qcow2_has_backing (struct folder *f, const char *name, const char *backing)
{
  struct extents extents;
  struct header found;
  uint64_t bytes;

  if (read_header (f, name, &found, &extents) != 0)
    return false;

  const struct header h = header_of (extents, backing);
  const struct layout at = layout_of (extents);
  g_autofree uint64_t *l1 = new_table (at, at.l2, at.data, COPIED, &bytes);
  g_autofree char *stored = memory_new (bytes);
  return memcmp (&h, &found, sizeof h) == 0 &&
         folder_read (f, name, stored, bytes, at.l1 * at.cluster) == 0 &&
         memcmp (l1, stored, bytes) == 0;
}

int
qcow2_set_backing (struct folder *f, const char *name, const char *backing)
{
  struct extents extents;
  struct header h;

  return read_header (f, name, &h, &extents) ?: write_header (f, name, extents, backing);
}

/* The clusters of the label count as free, since no table of qcow2 refers to them. */
static int
write_refcounts (struct folder *f, const char *name, struct layout at, uint64_t end)
{
  const uint64_t bytes = divide_up (end + 1, BACKUP_BLOCK * CHAR_BIT) * BACKUP_BLOCK;
  g_autofree uint8_t *bits = memory_new (bytes);

  memset (bits, 0xff, end / CHAR_BIT);
  bits[end / CHAR_BIT] = (1U << end % CHAR_BIT) - 1;
  for (uint64_t i = 1; i < at.l1; i++)
    bits[i / CHAR_BIT] &= ~(1U << i % CHAR_BIT);
  return folder_write (f, name, bits, MIN (bytes, (at.l2 - at.refblocks) * at.cluster),
                       at.refblocks * at.cluster);
}

int
qcow2_create (struct folder *f, const char *name, const struct label *label, const char *backing)
{
  const struct layout at = layout_of (label->header.extents);
  int err = folder_create (f, QCOW2_TEMPORARY, at.data * at.cluster);

  err = err ?: label_write (label, f, QCOW2_TEMPORARY, QCOW2_LABEL_AT);
  err = err ?: write_refcounts (f, QCOW2_TEMPORARY, at, at.data);
  err = err ?: write_header (f, QCOW2_TEMPORARY, label->header.extents, backing);
  err = err ?: folder_rename (f, QCOW2_TEMPORARY, name);
  if (err != 0)
    folder_remove (f, QCOW2_TEMPORARY);
  return err;
}

static void
set_entry (struct qcow2 *q, uint64_t index, uint64_t entry)
{
  q->l2[index] = GUINT64_TO_BE (entry);
  q->changed = MIN (q->changed, index);
  q->changed_end = MAX (q->changed_end, index + 1);
}

bool
qcow2_is_changed (const struct qcow2 *q)
{
  return q->changed_end > 0;
}

static int
load (struct qcow2 *q)
{
  struct header h;
  int err = read_header (q->folder, q->name, &h, &q->extents);

  if (err != 0)
    return err;
  q->at = layout_of (q->extents);
  q->end = q->at.data;

  const uint64_t n = extents_count (q->extents),
                 bytes = divide_up (n * sizeof *q->l2, BACKUP_BLOCK) * BACKUP_BLOCK;
  q->l2 = g_try_malloc (bytes);
  err = q->l2 != NULL ? folder_read (q->folder, q->name, q->l2, bytes, q->at.l2 * q->at.cluster) :
                        ENOMEM;
  for (uint64_t i = 0; i < n && err == 0; i++)
    if (qcow2_find (q, i) == QCOW2_IN_BACKING && q->l2[i] != 0)
      set_entry (q, i, 0);
    else if (qcow2_find (q, i) != QCOW2_ZERO)
      q->end = MAX (q->end, qcow2_find (q, i) / q->at.cluster + 1);
  return err;
}

int
qcow2_open (struct qcow2 **q, struct folder *f, const char *name)
{
  *q = g_new (struct qcow2, 1);
  **q = (struct qcow2){ f, g_strdup (name), .ranges = folder_ranges_new (), .changed = UINT64_MAX };
  return load (*q);
}

void
qcow2_free (struct qcow2 *q)
{
  g_array_unref (q->ranges);
  g_free (q->l2);
  g_free (q->name);
  g_free (q);
}

struct extents
qcow2_extents (const struct qcow2 *q)
{
  return q->extents;
}

/* An entry that cannot be ours has rotted.  Most entries are empty, and a digest tells the rest. */
uint64_t
qcow2_find (const struct qcow2 *q, uint64_t index)
{
  const uint64_t n = extents_count (q->extents),
                 entry = index < n ? GUINT64_FROM_BE (q->l2[index]) : READS_ZERO;
  const uint64_t offset = entry ^ COPIED;

  if (entry == READS_ZERO)
    return QCOW2_ZERO;
  return offset % q->at.cluster == 0 && offset / q->at.cluster - q->at.data < 16 * n ?
           offset :
           QCOW2_IN_BACKING;
}

void
qcow2_add (struct qcow2 *q, uint64_t index, uint64_t from)
{
  const uint64_t to = q->end * q->at.cluster;

  if (qcow2_find (q, index) != QCOW2_IN_BACKING)
    return;
  set_entry (q, index, from == QCOW2_ZERO ? READS_ZERO : to | COPIED);
  if (from != QCOW2_ZERO) {
    folder_ranges_add (q->ranges,
                       (struct folder_range){ from, to, extents_bytes (q->extents, index) });
    q->end++;
  }
}

/* The data is durable before an entry leads to it.  The last sync also covers what a killed process
 * has left in the cache.
 */
int
qcow2_commit (struct qcow2 *q, const char *source)
{
  const uint64_t first = q->changed * sizeof *q->l2 / BACKUP_BLOCK * BACKUP_BLOCK;
  const uint64_t end = divide_up (q->changed_end * sizeof *q->l2, BACKUP_BLOCK) * BACKUP_BLOCK;
  int err = 0;

  if (q->changed_end > 0) {
    err = folder_copy (q->folder, q->name, source, q->ranges);
    err = err ?: write_refcounts (q->folder, q->name, q->at, q->end);
    err = err ?: folder_sync (q->folder, q->name);
    err = err ?:
                folder_write (q->folder, q->name, (char *)q->l2 + first, end - first,
                              q->at.l2 * q->at.cluster + first);
  }
  g_array_set_size (q->ranges, 0);
  q->changed = UINT64_MAX;
  q->changed_end = 0;
  return err ?: folder_sync (q->folder, q->name);
}

uint64_t
qcow2_bytes (const struct qcow2 *q)
{
  return q->end * q->at.cluster;
}

static int
punch (const struct qcow2 *q, uint64_t length, uint64_t offset)
{
  g_autofree char *zeroes = memory_new (length);

  return folder_write (q->folder, q->name, zeroes, length, offset);
}

/* The mark is two holes with data between them, which neither rot nor a cut file imitates.  Earlier
 * releases refuse the point, since it lacks its first digests.
 */
int
qcow2_give_up (const struct qcow2 *q)
{
  int err = punch (q, BACKUP_BLOCK, q->at.refblocks * q->at.cluster);

  err = err ?: folder_sync (q->folder, q->name);
  err = err ?: punch (q, BACKUP_BLOCK, QCOW2_LABEL_AT + BACKUP_BLOCK);
  return err ?: folder_sync (q->folder, q->name);
}

static bool
is_blank_at (struct folder *f, const char *name, uint64_t offset)
{
  char block[BACKUP_BLOCK];

  return folder_read (f, name, block, sizeof block, offset) == 0 &&
         memory_is_zero (block, sizeof block);
}

bool
qcow2_is_given_up (struct folder *f, const char *name)
{
  struct backup_header label;

  if (!is_blank_at (f, name, QCOW2_LABEL_AT + BACKUP_BLOCK) ||
      label_read_header (&label, f, name, QCOW2_LABEL_AT) != 0)
    return false;

  const struct layout at = layout_of (label.extents);
  return is_blank_at (f, name, at.refblocks * at.cluster) &&
         !is_blank_at (f, name, at.l1 * at.cluster);
}

int
qcow2_discard (const struct qcow2 *q, uint64_t index)
{
  const uint64_t at = qcow2_find (q, index);

  return at == QCOW2_IN_BACKING || at == QCOW2_ZERO ?
           0 :
           punch (q, extents_bytes (q->extents, index), at);
}
