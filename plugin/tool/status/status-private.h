/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Reads the status of a server, and shows it. */

#ifndef DMIO_STATUS_PRIVATE_H
#define DMIO_STATUS_PRIVATE_H

#include <glib.h>

#include "dm-mirror/monitor/health.h"
#include "tool/rpc-client.h"

/* How long one server may take to answer a monitoring system. */
#define SERVER_SECONDS 10

/* advice.c: What a problem of the health means for the user, and what to do about it. */
struct advice {
  const char *meaning; /* may be NULL, as may the others */
  const char *action;
  const char *command; /* of dmioctl; LEG stands for the number of the leg, WITNESS as below */
};

/* The address of the witness that PROBLEM of STATUS calls unused, for g_free; or NULL. */
extern char *advice_lost_witness (GVariant *status, GVariant *problem);

/* PROBLEM is a problem of STATUS, and LEG the leg that it is about, or NULL. */
extern struct advice advice_for (GVariant *status, GVariant *problem, GVariant *leg);

/* report.c: 'dmioctl status' for a person at a terminal. */

/* NAME is that by which dmioctl knows the mirror; NULL if it was reached by its socket. */
extern void report_status (const char *name, GVariant *status);

/* For a mirror that has given no status. */
extern void report_no_answer (const struct answer *answer);
/* The same, if its GUEST is on another host or is moving. */
extern void report_guest_elsewhere (const char *name, const char *guest);

/* health.c: The server's answer on health and its list of damage (H1, H3), read from a status. */
extern enum health_level status_health_level (GVariant *status);

/* True if every leg and copy is complete and in use. */
extern bool status_is_complete (GVariant *status);

/* Returns a line with the volume and each problem that is at least a warning, for g_free. */
extern char *status_summarize (GVariant *status);

/* The lines of 'dmioctl status'. */
extern void status_print_health (GVariant *status);

/* short-names.c: Short names for the legs of a status, and texts that use them. */

/* Returns a name for each leg, in their order, in an array that frees them: the name that the user
 * has given, or else the host, or the shortest end of the path that no other leg has.
 */
extern GPtrArray *short_names_new (GVariant *status);

/* Returns the SPEC of the leg that has the short name TEXT, to be freed with g_free; or NULL.  If
 * TEXT also names another file, or a file that IS_TO_BE_MADE, a script is taken to mean that file,
 * and a person at a terminal has to choose.
 */
extern char *short_names_find (GVariant *status, const char *text, bool is_to_be_made);

/* Return a text of the server with "leg" for "region", sizes with units and no sectors; the second
 * also with these NAMES.  To be freed with g_free.
 */
extern char *short_names_tidy (const char *text);
extern char *short_names_apply (GVariant *status, const GPtrArray *names, const char *text);

#endif /* DMIO_STATUS_PRIVATE_H */
