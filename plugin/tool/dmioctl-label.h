/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* What a file or a disk that the user names says of its mirror.  Nothing is written or locked. */

#ifndef DMIOCTL_LABEL_H
#define DMIOCTL_LABEL_H

#include "dm-log/log-describe.h"
#include "config/spec.h"

struct member {
  struct spec *given;
  struct spec *leg;                   /* the region; NULL if GIVEN is a copy of the log */
  struct spec *log;                   /* its label, or GIVEN */
  struct log_description description; /* of LOG, without counts of chunks */
};

/* Returns the copy of the log that belongs to the leg TEXT, a SPEC; or NULL. */
extern struct spec *member_find_log (const char *text);

/* TEXT is the SPEC of a leg with a label, or of a copy of the log.  If it is neither, this exits
 * with a message that says what it is.
 */
extern void member_read (struct member *member, const char *text);
extern void member_clear (struct member *member);

/* As label_slot, among the legs that answer. */
extern int member_slot (const struct member *member);

/* As print_log_file; but if FILE is a leg, for its label. */
extern bool print_log_of (const char *file, char **error);

/* Read-only, and without a lock; or exit. */
extern struct io_region member_open_region (const struct spec *spec);

#endif /* DMIOCTL_LABEL_H */
