/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* What both plugins do alike with the requests of nbdkit. */

#ifndef DMIO_REQUEST_H
#define DMIO_REQUEST_H

#include <errno.h>
#include <malloc.h>
#include <signal.h>
#include <sys/prctl.h>
#include <unistd.h>

#define NBDKIT_API_VERSION 2
#include <nbdkit-plugin.h>

#include "block-device/block-device.h"
#include "request/unaligned.h"

#define REQUEST_MAX_SIZE (64 * 1024 * 1024)
#define REQUEST_MAX_EXTENTS 128 /* in one answer */

/* For .load: ignore SIGXFSZ, so that a write beyond RLIMIT_FSIZE fails with EFBIG. */
static inline void
request_ignore_file_size_signal (void)
{
  struct sigaction act;

  if (sigaction (SIGXFSZ, NULL, &act) == 0 && act.sa_handler == SIG_DFL)
    signal (SIGXFSZ, SIG_IGN);
}

/* Is it in whole blocks of UNIT bytes?  False after a log line and EINVAL.  nbdkit lets other requests through: to it
 * the minimum block size is only advice to clients.
 */
static inline bool
request_is_aligned (const char *op, uint32_t count, uint64_t offset, unsigned int unit)
{
  if (((offset | count) & (unit - 1)) == 0)
    return true;
  unaligned_add (op, count, offset, unit);
  nbdkit_set_error (EINVAL);
  return false;
}

/* The flags of dm-io for those of a request to write zeroes.  False after EOPNOTSUPP if it has to be fast and cannot
 * be.  Only that may fail so, here or by reply_errno: for others nbdkit would write zeroes with .pwrite.
 */
static inline bool
request_zero_flags (uint32_t flags, bool can_be_fast, unsigned int *io_flags)
{
  bool may_trim = flags & NBDKIT_FLAG_MAY_TRIM;

  *io_flags = may_trim ? 0 : DM_IO_NO_UNMAP;
  if (!(flags & NBDKIT_FLAG_FAST_ZERO))
    return true;
  *io_flags |= BDEV_FAST_ZERO;
  if (may_trim && can_be_fast)
    return true;
  nbdkit_set_error (EOPNOTSUPP);
  return false;
}

/* Answer with N extents from OFFSET on.  Returns what .extents has to. */
static inline int
request_add_extents (struct nbdkit_extents *extents, uint64_t offset, const struct bdev_extent *extent, int n)
{
  for (; n > 0; n--, offset += extent++->length)
    if (nbdkit_add_extent (extents, offset, extent->length,
                           (extent->hole ? NBDKIT_EXTENT_HOLE : 0) | (extent->zero ? NBDKIT_EXTENT_ZERO : 0)) == -1)
      return -1;
  return 0;
}

/* For .load: the kernel's writeback may wait for this process, which then must not wait for that when memory is
 * short.  Only root can ask for it, and only root can attach a device.  Threads inherit it.
 */
static inline void
request_serve_writeback (void)
{
  prctl (PR_SET_IO_FLUSHER, 1, 0, 0, 0);
}

/* For the start of a service of root: say so if that has failed. */
static inline void
request_check_writeback (void)
{
  if (geteuid () == 0 && prctl (PR_GET_IO_FLUSHER, 0, 0, 0, 0) != 1)
    g_message ("this server cannot become an I/O flusher, so a device that is attached on this host may hang when "
               "memory is short; give it CAP_SYS_RESOURCE");
}

/* For .load: let nbdkit's buffers for the usual requests, of up to 2 MiB, come from the heap.  One that glibc maps
 * begins 16 bytes into a page, and AMD processors copy from the page cache to such an address six times as slowly.
 * So .close should call malloc_trim.
 */
static inline void
request_tune_malloc (void)
{
  mallopt (M_MMAP_THRESHOLD, 3 << 20);
  /* If another allocator is preloaded, the first call sets up that of glibc, and crashes if two threads make it. */
  malloc_trim (0);
}

#endif /* DMIO_REQUEST_H */
