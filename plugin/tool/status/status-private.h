/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The output of 'status' on a terminal, and of 'metrics'. */

#ifndef DMIO_STATUS_PRIVATE_H
#define DMIO_STATUS_PRIVATE_H

#include <stdbool.h>

#include <glib.h>

#include "tool/rpc-client.h"

/* advice.c: What a problem of the health means for the user, and what to do about it. */
struct advice {
  const char *meaning; /* may be NULL, as may the others */
  const char *action;
  const char *command; /* of dmioctl; LEG stands for the number of the leg */
};

/* PROBLEM is one of those of STATUS, and LEG the one that it is about, or NULL. */
extern struct advice advice_for (GVariant *status, GVariant *problem, GVariant *leg);

/* report.c: 'dmioctl status' for a person at a terminal. */

/* NAME is that by which dmioctl knows the mirror; NULL if it was reached by its socket. */
extern void report_status (const char *name, GVariant *status);

/* For a mirror that has given no status. */
extern void report_silence (const struct answer *answer);

/* metrics-all.c: The metrics of all mirrors as one text. */

/* Asks all known mirrors.  Returns OpenMetrics in which each sample has the label "mirror", and
 * dmio_up says which have answered; or NULL with a message in *ERROR.  Both are to be freed with
 * g_free.  Any thread can call it.
 */
extern char *merge_metrics (char **error);

/* metrics-classic.c: Metrics in the classic text format of Prometheus, version 0.0.4. */

/* TEXT is OpenMetrics from the server.  Returns the same samples, to be freed with g_free. */
extern char *classic_from_openmetrics (const char *text);

/* True if a client with this Accept header, which may be NULL, prefers that format. */
extern bool classic_is_preferred (const char *accept);

#endif /* DMIO_STATUS_PRIVATE_H */
