/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The labels of the disks of a running volume (L10): they are verified and repaired, and have the
 * record of the last scrub beside them.  Only disks whose copies of the log are in use are touched.
 * Any thread can call these functions, but for the first and the last.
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

/* Read them back, and write again what is wrong.  That is reported, unless a change IS_EXPECTED, as
 * after an upgrade or when disks have grown.  L may be NULL here and below.
 */
extern void labels_verify (struct labels *l, bool is_expected);

/* The texts that the disks have, in an array that frees them; and store TEXT on all.  False if that
 * fails on one.
 */
extern GPtrArray *labels_read_scrub (struct labels *l);
extern bool labels_write_scrub (struct labels *l, const char *text);

#endif /* DMIO_VOLUME_MEMBERS_LABELS_H */
