/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The copies of logs that a start has come across while it looks for the members of its volume.
 * Each is read once, without a lock.  For one thread; what these functions return belongs to F.
 */

#ifndef DMIO_VOLUME_FINDS_H
#define DMIO_VOLUME_FINDS_H

#include "volume/label.h"

struct finds;

extern struct finds *finds_new (void);
extern void finds_free (struct finds *f);

/* The copy at LOG, and the label of REGION; NULL if there is no valid one. */
extern const struct log_description *finds_read (struct finds *f, const struct spec *log);
extern const struct log_description *finds_label (struct finds *f, const struct spec *region);
/* Where D was read, as a SPEC that F owns; NULL if it came by finds_add. */
extern const char *finds_place (const struct finds *f, const struct log_description *d);
/* Take a copy that is open, such as one on an NBD server. */
extern void finds_add (struct finds *f, const struct io_region *copy);
/* The regions on all labelled disks of this machine, whose labels are read. */
extern const GPtrArray *finds_disks (struct finds *f);

/* All that were found so far, one by one from 0; NULL at the end. */
extern const struct log_description *finds_get (const struct finds *f, unsigned int i);
/* OWN is in the epoch in which the last server on this machine has left the log.  IS_EXACT: no
 * other server has written it since.
 */
extern void finds_set_own (struct finds *f, const struct log_description *own, bool is_exact);
/* True if D, of the same mirror, is of another history than SIDE: after a split brain, or as it is
 * of a clone that has been used.  The labels of all disks may be read for that.
 */
extern bool finds_is_other_side (struct finds *f, const struct log_description *d,
                                 const struct log_description *side);
/* The one of the mirror UUID that a start would believe, or NULL.  Those of another history than
 * SIDE do not count; it may be NULL.
 */
extern const struct log_description *finds_ruling (struct finds *f, const char *uuid,
                                                   const struct log_description *side);

#endif /* DMIO_VOLUME_FINDS_H */
