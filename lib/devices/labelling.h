/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Gives whole disks their labels when they become legs (label-disks=yes), and takes that back if
 * they do not after all.  For the thread of the start, or of a command.
 */

#ifndef DMIO_VOLUME_LABELLING_H
#define DMIO_VOLUME_LABELLING_H

#include "devices/devices.h"
#include "config/params.h"

/* What was overwritten; all zero at first. */
struct labelling {
  unsigned int n;
  char *paths[DM_IO_MAX_REGIONS];
  GBytes *heads[DM_IO_MAX_REGIONS];
  char *lost; /* what labelling_add has recognised there, or NULL */
};

/* At a first start: label the whole disks among the regions, and put the legs on them in their
 * places.
 */
extern bool labelling_first (struct labelling *l, struct devices *devices, struct params *params,
                             char **error);

/* The leg on the whole disk SPEC, which is labelled for the mirror of LOG unless it is already; to
 * be released.  NULL with a message.
 */
extern struct spec *labelling_add (struct labelling *l, struct devices *devices, struct dm_log *log,
                                   struct spec *spec, struct dialogue *dialogue, char **error);

/* True if SPEC is a block device, without sector=. */
extern bool labelling_is_whole_disk (const struct spec *spec);

/* Unless they are KEPT, the disks, which must be closed, get back what they had. */
extern void labelling_end (struct labelling *l, bool kept, const struct volume_owner *owner);

#endif /* DMIO_VOLUME_LABELLING_H */
