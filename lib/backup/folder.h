/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* A folder of restore points (folder-files.h), here or on a leg server.  No request takes longer
 * than the timeout.  If a leg server is lost after a change, all later requests fail, since the
 * change may be lost, too.  Any thread can call these functions; those that return int return 0 or
 * an errno.
 */

#ifndef DMIO_BACKUP_FOLDER_H
#define DMIO_BACKUP_FOLDER_H

#include <glib.h>

#include "backup/folder-files.h"

struct folder;

struct folder_options {
  unsigned int timeout; /* seconds; 0: the default, but none for a folder on this machine */
  const char *owner;    /* see struct folder_message; it is not copied.  NULL: only for reading */
  bool keeps_reserve;
  /* If set, this carries out the requests. */
  int (*run) (void *context, const struct folder_request *r, void *data);
  void *context;
  /* With a timeout: a listing fails with ENOMEDIUM if folder_mount_depth is less than this. */
  unsigned int mount_depth;
};

/* LOCATION is as for folder_files_run, or the URI of an export on a machine.  Nothing is opened
 * yet.
 */
extern struct folder *folder_new (const char *location, struct folder_options options);
extern void folder_free (struct folder *f);
typedef struct folder Folder;
G_DEFINE_AUTOPTR_CLEANUP_FUNC (Folder, folder_free)

/* Change that option, while no request runs. */
extern void folder_keep_reserve (struct folder *f, bool keeps);

/* How many names the path has at which the file system of the local LOCATION is mounted: 0 for the
 * root.  It shrinks if that file system is away, and stays if another takes its turn.  May hang.
 */
extern unsigned int folder_mount_depth (const char *location);

extern const char *folder_location (const struct folder *f);
extern const char *folder_strerror (int err);

/* *NAMES is sorted, and to be freed with g_strfreev in any case. */
extern int folder_list (struct folder *f, char ***names);
/* With a timeout: folder_files_identity at the last listing.  0 on a leg server. */
extern uint64_t folder_identity (const struct folder *f);
extern int folder_space (struct folder *f, struct folder_space *space);
/* A leg server of 0.6.0 leaves the reserve out anyway. */
extern int folder_space_with_reserve (struct folder *f, struct folder_space *space);

/* With LENGTH 0, of the whole file. */
extern int folder_room (struct folder *f, const char *name, uint64_t length, uint64_t offset,
                        uint64_t *bytes);
extern int folder_read (struct folder *f, const char *name, void *data, uint64_t length,
                        uint64_t offset);
/* Of N extents of UNIT bytes, from the extent FIRST on. */
extern int folder_digests (struct folder *f, const char *name, uint64_t unit, uint64_t first,
                           uint64_t n, uint64_t *digests);

/* Until folder_free, the point with that NUMBER is not to be pruned.  For one thread. */
extern int folder_pin (struct folder *f, uint64_t number);
extern bool folder_is_pinned (struct folder *f, uint64_t number);

extern int folder_create (struct folder *f, const char *name, uint64_t size);
extern int folder_write (struct folder *f, const char *name, const void *data, uint64_t length,
                         uint64_t offset);
/* RANGES has struct folder_range, each of at most FOLDER_MAX_DATA bytes. */
extern int folder_copy (struct folder *f, const char *name, const char *source,
                        const GArray *ranges);
/* The same from DATA, into a file that is large enough. */
extern int folder_scatter (struct folder *f, const char *name, const char *data,
                           const GArray *ranges);
extern int folder_sync (struct folder *f, const char *name);
extern int folder_rename (struct folder *f, const char *name, const char *to);
extern int folder_remove (struct folder *f, const char *name);

/* The array for folder_copy.  A range that continues the last one is joined with it. */
extern GArray *folder_ranges_new (void);
extern void folder_ranges_add (GArray *ranges, struct folder_range range);

#endif /* DMIO_BACKUP_FOLDER_H */
