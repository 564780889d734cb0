/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* A file on a tmpfs, as memory that outlives the process but not the boot.  Nothing here waits for
 * a disk.  One thread at a time may use a struct memory_file.
 */

#ifndef DMIO_BASE_MEMORY_FILE_H
#define DMIO_BASE_MEMORY_FILE_H

#include <stdbool.h>
#include <stddef.h>

/* NULL unless the directory of PATH is on a tmpfs.  A file at PATH counts as one of its kind only
 * if it is this user's, and is empty or begins with MAGIC, which must live as long as the result.
 */
extern struct memory_file *memory_file_new (const char *path, const char *magic);
/* Unmaps the file, and with REMOVE deletes it if memory_file_create has made it.  F may be NULL. */
extern void memory_file_free (struct memory_file *f, bool remove);

/* Read the first SIZE bytes of the file that is there.  False if it has fewer, or is not of its
 * kind.
 */
extern bool memory_file_read (struct memory_file *f, void *data, size_t size);

/* Replace that file by one of SIZE bytes that begins with the magic, and map it.  Whoever has
 * mapped the old file keeps that.  Returns NULL, and sets errno, if it cannot; EEXIST means that
 * the old file is not of its kind.
 */
extern unsigned char *memory_file_create (struct memory_file *f, size_t size);

/* Only the first page of the mapping may be touched before it is allocated.  The first function
 * sets errno if it fails.
 */
extern bool memory_file_allocate (struct memory_file *f, size_t offset, size_t length);
extern void memory_file_discard (struct memory_file *f, size_t offset, size_t length);

#endif /* DMIO_BASE_MEMORY_FILE_H */
