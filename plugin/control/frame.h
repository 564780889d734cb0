/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The framing of messages in a stream, as in the Language Server Protocol: header
 * lines, an empty line, and the message, as many bytes as Content-Length says.
 */

#ifndef DMIO_FRAME_H
#define DMIO_FRAME_H

#include <stddef.h>

#include <glib.h>

/* The most bytes of a request with its header. */
#define FRAME_MAX 65536

enum frame {
  FRAME_COMPLETE,
  FRAME_CUT,                    /* more has to be received */
  /* After these two the next message is not looked for. */
  FRAME_TOO_LONG,
  FRAME_WRONG,                  /* no header with a valid length */
};

/* Look for a message at the start of DATA, N bytes.  It may have MOST bytes with its header.
 * Once the header is complete, the text is LENGTH bytes from BEGIN on.
 */
extern enum frame frame_find (const char *data, size_t n, size_t most, size_t *begin,
                              size_t *length);

/* Append a header and the message TEXT to STREAM. */
extern void frame_append (GString *stream, const char *text, size_t length);

#endif /* DMIO_FRAME_H */
