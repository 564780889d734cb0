/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* What a region is, wherever it is now: the kernel gives a disk another name after a reboot, and a
 * file can be moved.  Two regions can have the same identity, such as disks without a serial number
 * of their own, or files on cloned file systems.  Any thread can call these functions.
 */

#ifndef DMIO_INSPECT_IDENTITY_H
#define DMIO_INSPECT_IDENTITY_H

#include <sys/stat.h>

#include "dm-io.h"

/* No identity is longer, in bytes. */
#define IDENTITY_MAX 250

enum identity_kind {
  IDENTITY_NONE, /* not known: neither the same as any, nor another */
  IDENTITY_FILE,
  IDENTITY_EXPORT,
  IDENTITY_LABEL,  /* a part of a labelled disk */
  IDENTITY_DEVICE, /* a block device, as the kernel or udev knows it */
};

struct identity {
  enum identity_kind kind;
  /* Where the part of TEXT begins that cannot always be had: the file system of a file, or the
   * replica of an export.  0: it has none.
   */
  size_t tail;
  char text[IDENTITY_MAX + 1]; /* as it is stored: printable ASCII */
};

/* TEXT may be NULL or empty; identity_text returns NULL for that. */
extern struct identity identity_parse (const char *text);
extern const char *identity_text (const struct identity *identity);

/* A replica is the same at any address. */
extern bool identity_is_same (const struct identity *a, const struct identity *b);
extern bool identity_differs (const struct identity *a, const struct identity *b);

/* Is LONGER the same as SHORTER, and names the file system or the replica as well? */
extern bool identity_completes (const struct identity *longer, const struct identity *shorter);

static inline bool
identity_is_replica (const struct identity *identity)
{
  return identity->kind == IDENTITY_EXPORT && identity->tail != 0;
}

/* The identity of the region from SECTOR on of the file or block device at PATH, which ST
 * describes.  Any disk label is ignored.
 */
extern struct identity identity_of_path (const char *path, const struct stat *st, sector_t sector);
/* REPLICA is the id in the replica label of its leg server, or 0. */
extern struct identity identity_of_export (const char *uri, sector_t sector, uint64_t replica);
/* The identity that REPLICA has at another address. */
extern struct identity identity_moved_to (const struct identity *replica, const char *uri,
                                          sector_t sector);
extern struct identity identity_of_label (const char *id);
/* The id in the disk label, or NULL for other kinds of identity. */
extern const char *identity_label (const struct identity *identity);

#endif /* DMIO_INSPECT_IDENTITY_H */
