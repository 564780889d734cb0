/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* What a problem of the health means for the user, and what to do about it. */

#ifndef DMIO_TOOL_STATUS_ADVICE_H
#define DMIO_TOOL_STATUS_ADVICE_H

#include <glib.h>

struct advice {
  const char *meaning; /* may be NULL, as may the others */
  const char *action;
  const char *command; /* of dmioctl; LEG stands for the number of the leg */
};

/* PROBLEM is one of those of STATUS, and LEG the one that it is about, or NULL. */
extern struct advice advice_for (GVariant *status, GVariant *problem, GVariant *leg);

#endif /* DMIO_TOOL_STATUS_ADVICE_H */
