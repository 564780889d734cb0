/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* A file on a tmpfs, as memory that outlives the process but not the boot.  Nothing here waits for
 * a disk.  One thread at a time may use a struct memory_file.
 */

#ifndef DMIO_BASE_MEMORY_FILE_H
#define DMIO_BASE_MEMORY_FILE_H

#include <stddef.h>

/* The length of a magic. */
#define MEMORY_FILE_MAGIC 8

/* NULL, with errno set, if the directory of PATH cannot be opened, or is not on a tmpfs (ENOTSUP).
 * A file at PATH counts as one of its kind only if it is this user's, and is empty or begins with
 * MAGIC, which must live as long as the result.
 */
extern struct memory_file *memory_file_new (const char *path, const char *magic);
/* With REMOVE, this deletes the file if memory_file_create has made it.  F may be NULL. */
extern void memory_file_free (struct memory_file *f, bool remove);

/* Read from the file that is there.  False if it is too short, a copy, or not of its kind. */
extern bool memory_file_read (struct memory_file *f, void *data, size_t length, size_t offset);

/* Replace that file by one of SIZE bytes that begins with the magic.  Whoever has the old file open
 * keeps that.  Sets errno if it fails; EEXIST means that the old file is not of its kind.
 */
extern bool memory_file_create (struct memory_file *f, size_t size);
/* True if the file that was made has been truncated, deleted, or replaced by a copy; not if another
 * process has made its own there. */
extern bool memory_file_is_lost (const struct memory_file *f);

/* A kill does not tear a write that lies within a page.  Sets errno if it fails. */
extern bool memory_file_write (struct memory_file *f, const void *data, size_t length,
                               size_t offset);
extern void memory_file_discard (struct memory_file *f, size_t offset, size_t length);

#endif /* DMIO_BASE_MEMORY_FILE_H */
