/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* A name can have any bytes.  Those that a JSON message or a line of text cannot
 * have are written there as a backslash, x and two hexadecimal digits.
 */

#ifndef DMIO_ESCAPE_H
#define DMIO_ESCAPE_H

/* escape_name turns NAME into valid UTF-8 for a JSON message; escape_undo turns that back into the
 * same name.  To be freed with g_free.
 */
extern char *escape_name (const char *name);
extern char *escape_undo (const char *text);

/* TEXT as one line for people: UTF-8 without control characters.  Escapes that it
 * has already stay as they are.  To be freed with g_free.
 */
extern char *escape_line (const char *text);

#endif /* DMIO_ESCAPE_H */
