/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* dmioctl create NAME LEG... */

#ifndef DMIO_TOOL_CREATE_H
#define DMIO_TOOL_CREATE_H

#include "tool/service/register.h"

extern void command_create (char **arguments);

/* Make a new mirror that holds what the one leg of R does.  Returns its UUID, or exits. */
extern char *create_as_it_is (struct mirror *mirror, const struct registration *r);

#endif /* DMIO_TOOL_CREATE_H */
