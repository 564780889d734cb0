/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Verifies and repairs the disk labels of a running volume, and stores the record of the last scrub
 * next to them (L10).  Only disks whose copies of the log are in use are touched.  Any thread can
 * call these functions, except for labels_new and labels_free.
 */

#ifndef DMIO_VOLUME_MEMBERS_LABELS_H
#define DMIO_VOLUME_MEMBERS_LABELS_H

#include "devices/devices.h"
#include "dm-mirror/dm-mirror.h"

struct labels;

/* The arguments must live as long as the result. */
extern struct labels *labels_new (struct dm_mirror *mirror, struct dm_log *log,
                                  struct devices *devices, const struct volume_owner *owner);
extern void labels_free (struct labels *l);

/* Read the disk labels back, and rewrite any wrong part.  A repair is reported unless a change
 * IS_EXPECTED, as after an upgrade or when disks have grown.  False if a disk hangs, so that
 * its label is still to be verified.  L may be NULL here and below.
 */
extern bool labels_verify (struct labels *l, bool is_expected);

/* Read the scrub record of each disk, into an array that frees its strings; and store TEXT as the
 * record on all disks.  False if that fails on any disk.
 */
extern GPtrArray *labels_read_scrub (struct labels *l);
extern bool labels_write_scrub (struct labels *l, const char *text);

#endif /* DMIO_VOLUME_MEMBERS_LABELS_H */
