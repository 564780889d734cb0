/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* A restore point that is open for reading: a snapshot, or a point of a backup (B6).  All that is
 * read is verified by the digests of its label.  Any thread can call these functions.
 */

#ifndef DMIO_BACKUP_POINT_H
#define DMIO_BACKUP_POINT_H

#include "backup/label.h"

/* Some digests of a file, which its own machine has taken.  All zero at first. */
struct digest_window {
  uint64_t first, n, digests[FOLDER_MAX_WORK / DM_IO_SECTOR_SIZE / EXTENT_MIN_SECTORS];
  uint64_t end; /* no extent from here on is read ahead; 0: no limit */
};

/* The digest of an extent of the file NAME, or DIGEST_UNKNOWN.  W then has the next ones, too. */
extern uint64_t digest_window_get (struct digest_window *w, struct folder *f, const char *name,
                                   struct extents extents, uint64_t index);

/* A kind of point embeds this as its first member, and sets the first three fields. */
struct point {
  struct label label;
  /* Read an extent, under the lock.  Returns 0 or an errno: EBADMSG if DATA lacks its digest;
   * EHOSTDOWN if a copy that does not answer may have it. */
  int (*fetch) (struct point *p, uint64_t index, void *data);
  void (*clear) (struct point *p);

  pthread_mutex_t lock; /* owns the rest; taken before that of a folder */
  char *cache;          /* the extent that was read last, */
  uint64_t cached;      /* and its index plus one */
};

extern void point_free (struct point *p);
typedef struct point Point;
G_DEFINE_AUTOPTR_CLEANUP_FUNC (Point, point_free)

extern uint64_t point_size (const struct point *p);

/* As fetch.  Blocks that the label lists as damaged are no error here. */
extern int point_get (struct point *p, uint64_t index, void *data);
/* Returns 0 or an errno.  After EBADMSG, DATA has what there is. */
extern int point_read (struct point *p, void *data, uint64_t length, uint64_t offset);
/* The run of zeroes or of data at OFFSET, of at most LENGTH bytes. */
extern struct bdev_extent point_extent (const struct point *p, uint64_t length, uint64_t offset);

#endif /* DMIO_BACKUP_POINT_H */
