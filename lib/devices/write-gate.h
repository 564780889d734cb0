/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The only way to open a member of a volume for writing, and to create, change or delete one by its
 * name (L7).  A name can lead to something else at any moment.  So the gate checks what it has
 * opened before anything is written, and again whenever a disk is reopened.  Any thread can call
 * these functions. tests/plugin/layers.py checks that there is no other way.
 */

#ifndef DMIO_DEVICES_WRITE_GATE_H
#define DMIO_DEVICES_WRITE_GATE_H

#include "dm-io/open-bdev.h"
#include "inspect/inspect.h"

/* Why a device may be written.  A file or an export is accepted by its location (L3); a leg server
 * checks its replica label itself (Q1).
 */
struct permit {
  bool is_named;            /* by the user, in this very command */
  struct identity recorded; /* otherwise a disk must have this identity, if one is recorded (L5) */

  /* What was seen, which must not have changed since, unless KIND is LOCATION_ABSENT. */
  enum location_kind kind;
  dev_t device;
  ino_t inode;
  struct identity seen, hardware;
  bool was_missing; /* then nothing may be there now */
  bool is_overlaid; /* see struct medium */
  bool is_no_disk;  /* no readable disk was seen, so none may be there now */
};

/* SEEN may be NULL. */
extern struct permit permit_of_user (const struct inspection *seen);
extern struct permit permit_of_log (const struct identity *recorded, const struct inspection *seen);

/* As bdev_open_begin and bdev_open_end, for NAME, which is the device of SPEC.  errno is EXDEV if
 * the permit does not cover what is there.  *ERROR is to be freed with g_free.
 */
extern struct bdev_opening *write_gate_begin (const char *name,
                                              const struct dm_bdev_options *options);
extern struct block_device *write_gate_end (struct bdev_opening *opening, const struct spec *spec,
                                            const struct permit *permit, char **error);
extern struct block_device *write_gate_open (const struct spec *spec, const struct permit *permit,
                                             const struct dm_bdev_options *options, char **error);

/* What the gate has admitted as BDEV; all zero unless that is a disk. */
struct admitted {
  struct identity identity, hardware;
  struct disk_label label; /* if the region is its leg or its copy of the log */
};

extern struct admitted write_gate_admitted (const struct block_device *bdev);

/* The disk BDEV is closed (bdev_release).  From now on it is reopened as SPEC, and must be the disk
 * that was SEEN; or, if that could not be read, have the disk label that it had.
 */
extern void write_gate_redirect (struct block_device *bdev, struct spec *spec,
                                 const struct inspection *seen);

/*----------------------------------------------------------------------
 * Names of files.  These return 0 or a positive errno.
 */

/* As open_file_create, which replaces nothing. */
extern int write_gate_create (const char *path, uint64_t size, const struct stat *like);

/* The other functions act only on the file that SEEN describes, and otherwise return EXDEV.  Only
 * write_gate_resize follows a symbolic link.  ETIMEDOUT: the file system hangs, and the change may
 * still happen later.
 */
extern int write_gate_resize (const char *path, const struct stat *seen, uint64_t size);
/* Give the file at least SIZE bytes, durably; with ALLOCATE, also the room for them.  It follows a
 * symbolic link, too.
 */
extern int write_gate_enlarge (const char *path, const struct stat *seen, uint64_t size,
                               bool allocate);
extern int write_gate_remove (const char *path, const struct stat *seen);
/* Rename FROM to TO, durably.  SEEN describes TO; NULL means that TO is a sidecar of ours, or is
 * absent.
 */
extern int write_gate_rename (const char *from, const char *to, const struct stat *seen);
/* Replace PATH by a symbolic link to TARGET, atomically but not durably. */
extern int write_gate_link (const char *path, const struct stat *seen, const char *target);

/* Replace the small file at PATH by TEXT, durably, unless it holds something that does not begin
 * with MARK.  False with a message.
 */
extern bool write_gate_replace (const char *path, const char *mark, const char *text, char **error);

#endif /* DMIO_DEVICES_WRITE_GATE_H */
