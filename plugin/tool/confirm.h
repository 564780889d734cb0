/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Asks the user before a change overwrites something. */

#ifndef DMIO_TOOL_CONFIRM_H
#define DMIO_TOOL_CONFIRM_H

#include <stdint.h>

#include <gio/gio.h>

/* If a person is at the terminal: show WARNING and QUESTION, and exit unless the answer is yes.
 * False if nobody is there.
 */
extern bool confirm (const char *warning, const char *question);

/* If the file systems of N LEGS could never hold SIZE, ask a person, or else warn (Q17). */
extern void confirm_size (const char *const *legs, unsigned int n, uint64_t size);

/* Exit unless --yes was given, or a person agrees to the deletion that WARNING describes. */
extern void confirm_deletion (const char *warning);

/* Like call, and prints the server's remarks on stderr.  If a person is at the terminal and the
 * server finds something that METHOD would overwrite, it asks, and exits unless the answer is yes.
 * Then the parameter YES_MEANS, unless that is NULL, is set to true.  PARAMS may be floating.
 */
extern GVariant *call_confirmed (GIOStream *stream, const char *method, GVariant *params,
                                 const char *yes_means);

/* Print the remarks of such a RESULT. */
extern void confirm_print_remarks (GVariant *result);

#endif /* DMIO_TOOL_CONFIRM_H */
