/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The label of a leg is the copy of the log that lives and dies with its data (L1): the sidecar of
 * a file, or the copy before the data on a labelled disk.  It names the volume and the leg, and its
 * sequence number shows how old it is.  These functions only read, without locks, and any thread
 * can call them.  Specs that they return are to be released with spec_unref.
 */

#ifndef DMIO_VOLUME_LABEL_H
#define DMIO_VOLUME_LABEL_H

#include "dm-log/log-describe.h"
#include "config/spec.h"

/* If SPEC is all of a disk that has a label: the region of the leg on it.  Else NULL. */
extern struct spec *label_expand (const struct spec *spec);

/* If REGION is the leg on a labelled disk: the copy of the log before it.  Else NULL. */
extern struct spec *label_on_disk (const struct spec *region);
/* The same; or for a file its sidecar, if that exists. */
extern struct spec *label_find_log (const struct spec *region);

/* True if LOG, which may be NULL, is a valid copy in a file or on a disk.  Then *D, in which no
 * chunks are counted, is to be cleared.
 */
extern bool label_read (const struct spec *log, struct log_description *d);
/* True if LOG is a copy of the log of the mirror UUID, perhaps one that was just being written. */
extern bool label_is_of (const struct spec *log, const char *uuid);

/* The slot of the leg whose label D is, or -1.  Logs before version 4 tell that by their places. */
extern int label_slot (const struct log_description *d);
/* True if LOG, which D describes, is where D says that it is: so it is no copy of a copy. */
extern bool label_is_at_home (const struct log_description *d, const struct spec *log);
/* Of the file of REGION, in nsec since 1970; 0 if there is none. */
extern uint64_t label_mtime (const struct spec *region);
/* Has the leg whose label D is been written in a history that a log of this GENERATION lacks, as
 * after a start from an old image?  The epochs do not show that if the image was of the same one.
 * KNOWN is what that log records for its slot; MTIME is label_mtime of the leg.
 */
extern bool label_is_ahead (const struct log_description *d, uint64_t mtime, uint64_t generation,
                            const struct log_leg_description *known);
/* True if D records a leg with this IDENTITY, which may be NULL. */
extern bool label_knows (const struct log_description *d, const char *identity);

#endif /* DMIO_VOLUME_LABEL_H */
