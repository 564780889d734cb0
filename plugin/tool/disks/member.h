/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* What a file or a disk that the user names says about its mirror.  Nothing is written or locked.
 */

#ifndef DMIO_TOOL_DISKS_MEMBER_H
#define DMIO_TOOL_DISKS_MEMBER_H

#include "inspect/inspect.h"

typedef struct member {
  struct inspections *seen;
  struct spec *given;
  struct spec *leg;              /* the region; NULL if GIVEN is a copy of the log */
  struct spec *log;              /* its own copy of the log, or GIVEN */
  struct membership *membership; /* of LOG */
} Member;

/* TEXT is the SPEC of a leg that has its own log copy, or of a copy of the log.  If it is neither,
 * this exits with a message that says what it is.
 */
extern struct member member_read (const char *text);
extern void member_clear (struct member *member);

G_DEFINE_AUTO_CLEANUP_CLEAR_FUNC (Member, member_clear)

/* As inspection_own_slot, among the legs that answer. */
extern int member_slot (const struct member *member);

/* As print_log_file; but if FILE is a leg, for its own log copy. */
extern bool print_log_of (const char *file, char **error);

/* Read-only, and without a lock; or exit. */
extern struct io_region member_open_region (const struct spec *spec);

#endif /* DMIO_TOOL_DISKS_MEMBER_H */
