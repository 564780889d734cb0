/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* What a file or a disk that the user names says of its mirror.  Nothing is written or locked. */

#ifndef DMIO_TOOL_DISKS_LABEL_H
#define DMIO_TOOL_DISKS_LABEL_H

#include "inspect/inspect.h"

struct member {
  struct inspections *seen;
  struct spec *given;
  struct spec *leg;              /* the region; NULL if GIVEN is a copy of the log */
  struct spec *log;              /* its own copy of the log, or GIVEN */
  struct membership *membership; /* of LOG */
};

/* As inspection_expand; but a disk that has been given to something else is no leg. */
extern struct spec *member_expand (struct inspections *all, const struct spec *given);

/* Returns the copy of the log that belongs to the leg GIVEN, or NULL.  *LEG, unless LEG is NULL, is
 * set to the region that GIVEN means.  Both are to be released.
 */
extern struct spec *member_find_log (struct inspections *all, struct spec *given,
                                     struct spec **leg);

/* TEXT is the SPEC of a leg with a label, or of a copy of the log.  If it is neither, this exits
 * with a message that says what it is.
 */
extern void member_read (struct member *member, const char *text);
extern void member_clear (struct member *member);

/* What the copy at LOG says, or NULL. */
extern struct membership *member_read_membership (const struct spec *log);

/* As inspection_own_slot, among the legs that answer. */
extern int member_slot (const struct member *member);

/* True if REGION is a file whose size or time is not what the log has recorded of LEG. */
extern bool member_was_changed (const struct spec *region, const struct log_leg_description *leg);

/* As print_log_file; but if FILE is a leg, for its label. */
extern bool print_log_of (const char *file, char **error);

/* Read-only, and without a lock; or exit. */
extern struct io_region member_open_region (const struct spec *spec);

#endif /* DMIO_TOOL_DISKS_LABEL_H */
