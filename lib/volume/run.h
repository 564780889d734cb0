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
#include "volume/machines/guest.h"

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

/* The volume is about to be rolled back, so a new run begins. */
extern bool run_renew (struct run *run, char **error);

/* What a log records of a guest's run. */
struct guest_run {
  char *id;            /* NULL: the run is not a guest's, or is broken */
  char *incoming;      /* the id of a device to which it is moving, or NULL */
  bool has_ended;      /* that device was detached */
  bool is_handed_over; /* that device has got the run from another, and has not fetched it yet */
};

/* From the RECORD of a log whose last server had the term LAST; or from the log of RUN. */
extern struct guest_run run_read_guest (const struct record *record, const struct term *last);
extern struct guest_run run_guest (const struct run *run);
extern void guest_run_clear (struct guest_run *guest);
#define AUTO_GUEST_RUN __attribute__ ((cleanup (guest_run_clear))) struct guest_run

/* Commit a new run for a guest that starts on this host, unless one may live elsewhere (G2). */
extern bool run_begin_guest (struct run *run, char **error);

/* True if a guest on another host may fetch the volume back, and the user has not taken it from
 * that.  Unless the run is pending, this takes no lock.
 */
extern bool run_is_lent (struct run *run);

/* This host has the DEVICE.  If that may use the volume, run_id is its id from now on (G1). */
extern void run_serve_guest (struct run *run, const struct guest_device *device);
/* True after that call: a takeover may then be part of a migration.  This takes no lock. */
extern bool run_has_had_guest (const struct run *run);

/* The incoming device ID, on any host, still exists.  False if it may not use the volume. */
extern bool run_announce_guest (struct run *run, const char *id, bool is_open, char **error);
/* The id of the one that would get the run (G4), to be freed with g_free; or NULL. */
extern char *run_incoming_guest (struct run *run);

/* Make the record say that, for the next server and for other hosts.  To be called regularly. */
extern void run_record_incoming (struct run *run);

/* The device ID was detached.  If it had the run, an incoming device gets that (G4). */
extern bool run_end_guest (struct run *run, const char *id, char **error);

/* Another server on this host is going to follow, so the stop counts only for that one. */
extern void run_expect_restart (struct run *run);

/* The server is about to end, and has no device.  With a majority, record that (Q12), unless
 * a guest on another host has the run (G4).
 */
extern void run_note_stop (struct run *run);

/* The owner of the term of the last server that did so, by the log's RECORD, to be freed with
 * g_free; or NULL.
 */
extern char *run_stopped_owner (const struct record *record);
/* The same, or of the one that has ended for the restart that V completes. */
extern char *run_ended_owner (const struct volume *v, const struct record *record);

#endif /* DMIO_VOLUME_RUN_H */
