/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* What happens to the mirror, as it happens. */

#ifndef DMIOCTL_EVENTS_H
#define DMIOCTL_EVENTS_H

#include <stdbool.h>

#include <glib.h>

/* Print each event as a line of JSON, or FOR_PEOPLE of a table; or, if PROGRAM is not NULL, run that for each, one after another.
 * Begins after event number SINCE; -1: with the next one.  Returns after SECONDS, when all events have been
 * told that there were until then.
 */
extern void follow_events (char *program, gint64 since, double seconds, bool for_people);

#endif /* DMIOCTL_EVENTS_H */
