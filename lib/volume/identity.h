/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* What a region is, wherever it is now: the kernel gives a disk another name after a reboot, and
 * a file can be moved.
 */

#ifndef DMIO_IDENTITY_H
#define DMIO_IDENTITY_H

#include "volume/spec.h"

/* With these begins the identity of a file, an export and a leg on a labelled disk; all others are
 * of bare block devices.
 */
#define IDENTITY_FILE "file:"
#define IDENTITY_EXPORT "nbd:"
#define IDENTITY_LABEL "label:"

/* No identity is longer, in bytes. */
#define IDENTITY_MAX 250

/* The identity of the region that SPEC names: printable ASCII, to be freed with g_free.  NULL: none
 * can be had.  Two regions can have the same identity, such as disks without a serial number of
 * their own, or a file and its copy in a snapshot.  Any thread can call it.  It asks no NBD server.
 */
extern char *identity_of (const struct spec *spec);

#endif /* DMIO_IDENTITY_H */
