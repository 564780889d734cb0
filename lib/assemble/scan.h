/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Inspects the locations that a plan asks for, each once, until it asks for no more (L6).  For the
 * one thread of a start.
 */

#ifndef DMIO_ASSEMBLE_SCAN_H
#define DMIO_ASSEMBLE_SCAN_H

#include "assemble/plan.h"

/* Reads the file of state=.  *S is to be cleared in any case. */
extern bool scan_read_named (struct named_members *s, const struct params *p, char **error);
extern void scan_clear_named (struct named_members *s);

/* Returns the plan for what is there.  With IS_FIRST it waits for a member that hangs, as long as
 * timeout= says; and with degraded=auto for disks that are still appearing.
 */
extern struct plan *scan_and_plan (const struct named_members *given, struct inspections *seen,
                                   bool is_first);

#endif /* DMIO_ASSEMBLE_SCAN_H */
