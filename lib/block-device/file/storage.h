/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Where the bytes of a file or block device are stored in the end: those of a loop device in
 * its file, those of a partition on its disk.
 */

#ifndef DMIO_STORAGE_H
#define DMIO_STORAGE_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/stat.h>

/* A range of bytes of a file; or of a block device: then dev is its number, and ino 0. */
struct storage {
  dev_t dev;
  ino_t ino;
  uint64_t begin, end;
};

/* Find the storage of the file or block device that ST describes.  FD is open on it if it is a
 * block device, else -1.  The search ends at the first layer that cannot be examined.
 */
extern void storage_find (int fd, const struct stat *st, struct storage *s);

/* The size of the block device FD in bytes, or -1 with errno.  This never waits, but lseek would: it
 * takes the lock of the inode, which a read or write that hangs may hold (P2).
 */
extern off_t storage_disk_size (int fd);

extern bool storage_overlaps (const struct storage *a,
                              const struct storage *b);

#endif /* DMIO_STORAGE_H */
