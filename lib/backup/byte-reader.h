/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* What an image or a label is read from: a device, an open file, or a file in a folder.  Offsets
 * and lengths are in bytes.  Functions that return int return 0 or an errno.
 */

#ifndef DMIO_BACKUP_BYTE_READER_H
#define DMIO_BACKUP_BYTE_READER_H

#include <stdint.h>

struct byte_reader {
  const void *context;
  int (*read) (const void *context, void *data, uint64_t length, uint64_t offset);
  /* Only byte_reader_digest needs this.  It is false if that is not known. */
  bool (*is_hole) (const void *context, uint64_t length, uint64_t offset);
};

extern struct byte_reader byte_reader_of_file (const int *fd);

/* The digest of one extent; DIGEST_UNKNOWN after an error. */
extern int byte_reader_digest (struct byte_reader r, uint64_t length, uint64_t offset,
                               uint64_t *digest);
extern int byte_reader_read_file (int fd, void *data, uint64_t length, uint64_t offset);

#endif /* DMIO_BACKUP_BYTE_READER_H */
