/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* What a region is, wherever it is now: the kernel gives a disk another name after a reboot, and
 * a file can be moved.
 */

#ifndef DMIO_IDENTITY_H
#define DMIO_IDENTITY_H

#include "base/same-identity.h"
#include "config/spec.h"

/* No identity is longer, in bytes. */
#define IDENTITY_MAX 250

/* The identity of the region that SPEC names: printable ASCII, to be freed with g_free.  NULL: none
 * can be had.  Two regions can have the same identity, such as disks without a serial number of
 * their own, or files on cloned file systems.  Any thread can call it.  It asks no NBD server.
 */
extern char *identity_of (const struct spec *spec);
/* The same with the label of its leg server, which BDEV knows unless it is NULL. */
extern char *identity_of_open (const struct spec *spec, const struct block_device *bdev);

/* What those are made of.  The first does not look for the label of a disk. */
extern char *identity_of_path (const char *path, sector_t sector);
extern char *identity_of_export (const char *uri, sector_t sector, uint64_t replica);

#endif /* DMIO_IDENTITY_H */
