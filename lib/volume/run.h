/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The run id shows an attached device that nobody else has written to its volume (D1).  It stays
 * the same over restarts of a server.  It changes when clients of another server may have written,
 * or when a start may serve older data.  It is kept in the log's record.
 */

#ifndef DMIO_VOLUME_RUN_H
#define DMIO_VOLUME_RUN_H

#include "block-device/term.h"

struct record;
struct run;
struct volume;

/* To be called before the first commit.  LAST is the term of the last server.  It is NULL if there
 * was none, or if these members may lack some of that server's writes.
 */
extern struct run *run_new (struct volume *v, const struct term *last);
extern void run_free (struct run *run);

/* To be called before clients connect.  LOCATION is a word that all servers of one device share,
 * and no other server has.  TERM is this server's.
 */
extern void run_begin (struct run *run, const char *location, const struct term *term);

/* Any thread can call the rest.  RUN may be NULL.  These are NULL and 0 if there is no id. */
extern const char *run_id (const struct run *run);
extern uint64_t run_first_term (const struct run *run);

/* To be called before a write, and when a device attaches: only this ends the run of another
 * location.  False if that cannot be recorded; then nothing may be written.
 */
extern bool run_use (struct run *run);

/* The volume is about to be rolled back, so a new run begins.  For one thread at a time. */
extern bool run_renew (struct run *run, char **error);

/* Another server on this host is going to follow, so the stop counts only for that one. */
extern void run_expect_restart (struct run *run);

/* The server is about to end, and has no device.  With a majority, record that (Q12). */
extern void run_note_stop (struct run *run);

/* The owner of the term of the last server that did so, by the log's RECORD, to be freed with
 * g_free; or NULL.
 */
extern char *run_stopped_owner (const struct record *record);
/* The same, or of the one that has ended for the restart that V completes. */
extern char *run_ended_owner (const struct volume *v, const struct record *record);

#endif /* DMIO_VOLUME_RUN_H */
