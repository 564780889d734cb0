/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The files and block devices that this process has open, with their locks (S4).  Devices that
 * use parts of one file share its struct open_file.
 */

#ifndef DMIO_OPEN_FILE_H
#define DMIO_OPEN_FILE_H

#include <stdbool.h>
#include <sys/stat.h>

#include "block-device/file/storage.h"
#include "block-device/shared-flush.h"

/* Constant, except users, released, busy, holder and next, and what open_file_renew and open_file_reopen
 * replace.
 */
struct open_file {
  /* Holds the lock and, of a block device, the claim (O_EXCL).  io_uring never uses this
   * descriptor, as it could keep the file open longer: so both end when it is closed.  Its number
   * never changes, since other threads may be using it.
   */
  int fd;
  bool read_only;               /* that descriptor */
  int direct_fd;                /* owned by open_files_lock: of which all parts have copies; or -1 */
  bool direct;                  /* all transfers bypass the page cache */
  bool in_parts;                /* opened with BDEV_IN_PARTS, so several devices may use it */
  char *name;
  struct stat st;
  struct storage storage;
  unsigned int users;           /* atomic: how many devices use it; changed under open_files_lock.
                                 * 0: it is closed */
  unsigned int released;        /* owned by open_files_lock: devices that will use it again after
                                 * open_file_reopen */
  bool busy;                    /* owned by open_files_lock: a thread is opening or closing it */
  void *holder;                 /* atomic: for who opens it in parts, to mark all as theirs; or NULL */
  struct shared_flush flushes;
  struct open_file *next;       /* owned by open_files_lock */
};

/* Open and lock PATH, a file or block device that ST describes.  FLAGS are those of
 * dm_bdev_open.  If it is open already, this succeeds only if it was opened with BDEV_IN_PARTS
 * every time, and returns the same struct.  The first open then decides about direct I/O for
 * all parts, as neighbours may share a page of the cache.  On error returns NULL, with errno
 * and *ERROR set as by bdev_open_failed.
 */
extern struct open_file *open_file_get (const char *path,
                                        const struct stat *st,
                                        unsigned int flags, char **error);
/* A descriptor for the transfers of a device that has just got FILE, as by open_file_open.  Where
 * that is safe, it is a copy of one that is open already.
 */
extern int open_file_descriptor (struct open_file *file, const char *path, const struct stat *st,
                                 unsigned int flags, bool *read_only, char **error);
/* RELEASED: this device has called open_file_release, and not open_file_reopen since. */
extern void open_file_put (struct open_file *file, bool released);

/* A descriptor on which no I/O is possible: it fails with EBADF.  -1 on error, with errno. */
extern int open_file_nothing (void);

/* A device stops using the file for a while.  If it was the only one, the file is closed, and its
 * lock and claim end.  A copy of NOTHING, from open_file_nothing, takes the place of the file's own
 * descriptor.  Returns true if the file is closed now.
 */
extern bool open_file_release (struct open_file *file, int nothing);
/* That device uses the file again, which is at PATH now, and which ST describes.  If no other
 * device uses it, it is locked anew.  Returns 0, or -1 with errno and *ERROR set; then nothing has
 * changed.
 */
extern int open_file_reopen (struct open_file *file, const char *path,
                             const struct stat *st, unsigned int flags,
                             char **error);

/* Another file, which ST describes, is at PATH now: lock that instead of FILE's, which must
 * have one user.  Returns 0, or -1 with errno and *ERROR set; then nothing has changed.
 */
extern int open_file_renew (struct open_file *file, const char *path,
                            const struct stat *st, char **error);

/* Set *ERROR and errno: PATH could not be opened, by errno; or it could not be with O_DIRECT. */
extern void open_file_failed (const char *path, char **error);
extern void open_file_no_direct (const char *path, char **error);

/* Open PATH, for writing unless FLAGS or its permissions forbid that, or it is a read-only block
 * device.  Waits, for less than a minute, until another program has given up its lease.  Returns a
 * descriptor, or -1 with errno and *ERROR set; also if PATH is not what ST describes any more.
 */
extern int open_file_open (const char *path, const struct stat *st,
                           int oflags, unsigned int flags, bool *read_only,
                           char **error);

/* Make the entry of the file in its directory durable.  Returns 0 or a negative errno. */
extern int open_file_sync_directory (const char *path);

/* Create a file of SIZE bytes, all zero, durably, with the permissions and, if this process may set it,
 * the owner that LIKE has.  It is not at PATH before it is complete, so that nobody finds half a file if
 * this process is killed; only file systems without O_TMPFILE cannot do that.  Returns 0 or a negative
 * errno, and then there is no new file; -EEXIST: something is there already.
 */
extern int open_file_create (const char *path, uint64_t size, const struct stat *like);

/* Reserve room for the first SIZE bytes of the file FD, and keep its size.  If too little is free,
 * nothing is reserved.  Returns as fallocate does.
 */
extern int open_file_allocate (int fd, off_t size);

#endif /* DMIO_OPEN_FILE_H */
