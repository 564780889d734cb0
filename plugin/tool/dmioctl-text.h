/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The status of a mirror as text for people. */

#ifndef DMIOCTL_TEXT_H
#define DMIOCTL_TEXT_H

#include <stdbool.h>
#include <stdint.h>

#include <glib.h>

/* Returns a size such as "1.2 GiB", to be freed with g_free. */
extern char *text_size (uint64_t bytes);

/* Returns a time of DICT as a local one, with the date unless it is today, to be freed with g_free; empty if
 * there is none.
 */
extern char *text_time (GVariant *dict, const char *key);

/* Printed for a copy of the log whose place is not known. */
#define TEXT_NO_PLACE "(place not known)"

/* STATUS, here and below, is what the server's method status returns. */
extern void text_print_status (GVariant *status);

/* The copies of the log alone, one a line. */
extern void text_print_copies (GVariant *status);

/* One line each: the leg with this number, name or SPEC; the log; how fast recovery may be. */
extern void text_print_leg (GVariant *status, const char *text);
extern void text_print_log (GVariant *status);
extern void text_print_pace (GVariant *status);
/* Likewise the spares; the settings that the log has recorded. */
extern void text_print_spares (GVariant *status);
extern void text_print_settings (GVariant *status);
/* Returns the first line of a status, to be freed with g_free. */
extern char *text_volume (GVariant *status);

/* Returns the legs, each a dictionary (GVariant), to be freed with g_ptr_array_unref. */
extern GPtrArray *text_get_legs (GVariant *status);

/* The errors of a leg in one KIND of requests, such as "reads". */
extern uint64_t text_count_errors (GVariant *leg, const char *kind);

/* True if the leg with this number, name or SPEC has failed. */
extern bool text_has_failed (GVariant *status, const char *text);

/* True if all legs are in sync and nothing is to be reconciled; if recovery is paused. */
extern bool text_is_in_sync (GVariant *status);
extern bool text_is_paused (GVariant *status);

/* The status again and again, until the process is ended. */
extern void text_draw_status (GVariant *status);

/* The bytes that are still to be compared. */
extern uint64_t text_left_to_do (GVariant *status);

/* Return ", about 3 minutes", or nothing if RATE is 0; and "3 minutes".  To be freed with g_free. */
extern char *text_time_left (uint64_t bytes, uint64_t rate);
extern char *text_age (uint64_t seconds);

/* The copies in the object LOG of a status, and then the voters that are not open and so have no number. */
extern GPtrArray *text_log_copies (GVariant *log);

#endif /* DMIOCTL_TEXT_H */
