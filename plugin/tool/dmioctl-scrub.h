/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* What 'dmioctl scrub' has found, as text for people.  SCRUB is what the server says of it. */

#ifndef DMIOCTL_SCRUB_H
#define DMIOCTL_SCRUB_H

#include <stdbool.h>

#include <gio/gio.h>

/* One line: how far it is, or what the last one has found; nothing if STATUS has no scrub. */
extern void scrub_print (GVariant *status);

/* Both, and where legs differ. */
extern void scrub_print_all (GVariant *scrub);

/* A line with its rate and the time that is left, if STATUS has a scrub that runs. */
extern void scrub_print_pace (GVariant *status);

/* A line about the checksums in STATUS, if they are on or ALSO_OFF is true. */
extern void scrub_print_integrity (GVariant *status, bool also_off);

/* STATUS, which is freed, is the answer to scrub_start.  Returns the status when that scrub has compared all.  Ends the
 * process if it is paused or stopped, or after so many SECONDS.
 */
extern GVariant *scrub_await_end (GIOStream *stream, GVariant *status, double seconds);

#endif /* DMIOCTL_SCRUB_H */
