/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <errno.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <sys/vfs.h>

#include "block-device/file/open-file.h"

/* A fallocate that fails would keep what it has got, and leave the file system full. */
int
open_file_allocate (int fd, off_t size)
{
  struct statfs fs;
  struct stat st;

  if (fstat (fd, &st) == -1 || fstatfs (fd, &fs) == -1)
    return -1;
  if (fs.f_blocks > 0 && size - st.st_blocks * 512 > (off_t)(fs.f_bavail * fs.f_frsize)) {
    errno = ENOSPC;
    return -1;
  }
  return fallocate (fd, FALLOC_FL_KEEP_SIZE, 0, size);
}
