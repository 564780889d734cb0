/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The id of an unbroken run of the volume at one place (D1).  It stays the same over restarts of a
 * server, and changes when clients of another may have written, or a start may serve older data.
 * The record of the log has it.
 */

#ifndef DMIO_VOLUME_RUN_H
#define DMIO_VOLUME_RUN_H

#include "block-device/term.h"

struct run;
struct volume;

/* LAST is the term of the last server; NULL if there was none, or nothing shows that these members
 * have all that it has written.  The other arguments have to outlive the result.
 */
extern struct run *run_new (struct volume *v, const struct term *last);
extern void run_free (struct run *run);

/* Before clients come.  PLACE is a word that is the same for all servers of one device, and for no
 * others.  TERM is this server's.
 */
extern void run_begin (struct run *run, const char *location, const struct term *term);

/* Any thread can call the rest.  RUN may be NULL.  These are NULL and 0 if there is no id. */
extern const char *run_id (const struct run *run);
extern uint64_t run_first_term (const struct run *run);

/* Before a write, and for a device: only this ends the run of another place.  False if that cannot
 * be recorded, so that nothing may be written.
 */
extern bool run_use (struct run *run);

#endif /* DMIO_VOLUME_RUN_H */
