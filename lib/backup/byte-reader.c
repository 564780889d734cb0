/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <errno.h>
#include <unistd.h>

#include "backup/byte-reader.h"
#include "dm-mirror/extents.h"

int
byte_reader_read_file (int fd, void *data, uint64_t length, uint64_t offset)
{
  for (uint64_t done = 0; done < length;) {
    const ssize_t n = pread (fd, (char *)data + done, length - done, offset + done);

    if (n <= 0)
      return n == 0 ? EIO : errno;
    done += n;
  }
  return 0;
}

static int
read_file (const void *fd, void *data, uint64_t length, uint64_t offset)
{
  return byte_reader_read_file (*(const int *)fd, data, length, offset);
}

static bool
is_hole_in_file (const void *fd, uint64_t length, uint64_t offset)
{
  const off_t next = lseek (*(const int *)fd, offset, SEEK_DATA);

  return next == -1 ? errno == ENXIO : (uint64_t)next >= offset + length;
}

struct byte_reader
byte_reader_of_file (const int *fd)
{
  return (struct byte_reader){ fd, read_file, is_hole_in_file };
}

int
byte_reader_digest (struct byte_reader r, uint64_t length, uint64_t offset, uint64_t *digest)
{
  g_autofree void *data = r.is_hole (r.context, length, offset) ? NULL : g_malloc (length);
  const int err = data != NULL ? r.read (r.context, data, length, offset) : 0;

  *digest = err == 0 ? digest_of (data, length / DM_IO_SECTOR_SIZE) : DIGEST_UNKNOWN;
  return err;
}
