/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#ifndef DMIO_CONFIG_REFUSE_H
#define DMIO_CONFIG_REFUSE_H

#include <glib.h>

/* Replace *ERROR by a message, of which the old one can be a part; ERROR may be NULL.  Returns
 * false.
 */
extern bool refuse (char **error, const char *fmt, ...) G_GNUC_PRINTF (2, 3);

/* Why a command was refused, if repeating it cannot help until somebody has changed something.  The
 * numbers are the detailed exit codes of dmioctl(1).
 */
enum refusal {
  REFUSAL_NONE = 0, /* the failure may pass, or the command may have been done in part */
  REFUSAL_OUT_OF_RANGE = 10,
  REFUSAL_NO_ROOM,
  REFUSAL_EXISTS,
  REFUSAL_NOT_FOUND,
  REFUSAL_IN_USE,
  REFUSAL_END
};

/* As refuse, and set *KIND to VALUE. */
#define refuse_as(kind, value, ...) (*(kind) = (value), refuse (__VA_ARGS__))

/* The names of dmio-control(7).  NULL and any unknown name stand for REFUSAL_NONE. */
extern const char *refusal_name (enum refusal kind);
extern enum refusal refusal_called (const char *name);

#endif /* DMIO_CONFIG_REFUSE_H */
