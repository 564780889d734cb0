/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The messages of dmioctl on stderr, and its exit after an error. */

#ifndef DMIO_TOOL_DIE_H
#define DMIO_TOOL_DIE_H

#include <glib.h>

#include "config/refuse.h"

/* A monitoring system is asking (--check): to it, a status of 1 would mean a degraded mirror. */
extern bool is_check;

/* Print one line on stderr, and exit with 1; if is_check, one on stdout, and exit with 3 (UNKNOWN).
 */
[[noreturn]] extern void die (const char *fmt, ...) G_GNUC_PRINTF (1, 2);

/* If the user has asked for detailed exit codes, die exits with the KIND that this thread has set
 * last.  Each answer of a server sets it.
 */
extern void die_set_refusal (enum refusal kind);
#define die_as(kind, ...) (die_set_refusal (kind), die (__VA_ARGS__))

/* Print the line for a monitoring system on stdout.  LEVEL is such as "OK". */
extern void print_check_line (const char *level, const char *message);

/* Have die call UNDO after it has printed its line, the last one first; until die_forget_undo.  If
 * UNDO dies, too, the others are not called.
 */
extern void die_add_undo (void (*undo) (void *context), void *context);
extern void die_forget_undo (void);
/* For UNDO: the text of that line. */
extern const char *die_reason (void);

/* From now on a signal that would end the process, such as SIGINT, is only remembered.  Work
 * that takes long has to check for it, and die.
 */
extern void die_defer_signals (void);
extern bool die_is_interrupted (void);
extern void die_if_interrupted (void);

/* Print one line on stderr, and go on. */
extern void note (const char *fmt, ...) G_GNUC_PRINTF (1, 2);
/* From now on, what the library logs is printed in that way. */
extern void note_library_messages (void);

#endif /* DMIO_TOOL_DIE_H */
