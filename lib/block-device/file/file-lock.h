/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Locks on regions that are files or block devices.  They keep out other processes that use
 * this library, and qemu (S4).
 */

#ifndef DMIO_FILE_LOCK_H
#define DMIO_FILE_LOCK_H

#include <stdbool.h>
#include <sys/types.h>

/* Lock the file against writers, and unless READ_ONLY against readers, too.  Returns 0, or -1
 * with errno and *ERROR set as by bdev_open_failed.
 */
extern int file_lock (int fd, const char *path, bool read_only, char **error);

/* Open PATH and lock it against writers, without the exclusive claim of a disk.  Returns the
 * descriptor, or -1 with errno.
 */
extern int file_lock_path (const char *path);

/* A lock for writing that is cut to so many bytes is that of a server which has died, and whose last
 * requests to the file are still under way.  If FD has one, this sets errno and *ERROR, too.
 */
#define FILE_LOCK_ABANDONED 4095
extern bool file_is_abandoned (int fd, const char *path, char **error);

/* A write in an io_uring outlives a process that is killed, and keeps its open file, but not the one
 * that has the lock.  So the open file of such writes, FD, gets a pin: one byte of that lock, from
 * FILE_LOCK_PINS on, which LOCKED_FD gives up.  file_lock then fails until the writes have ended
 * (P2).  Descriptors of one open file have a pin each.  Returns 0, or -1 with errno.
 */
#define FILE_LOCK_PINS ((off_t) 1 << 62)
extern int file_pin (int locked_fd, int fd);
extern void file_unpin (int fd);

/* True if another program has the file locked for writing.  Takes no lock. */
extern bool file_is_written (int fd);

/* To be called before close.  Closing alone does not end the lock while something else refers
 * to the open file, such as a forked process.
 */
extern void file_unlock (int fd);

#endif /* DMIO_FILE_LOCK_H */
