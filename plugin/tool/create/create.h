/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* dmioctl create NAME LEG... */

#ifndef DMIO_TOOL_CREATE_H
#define DMIO_TOOL_CREATE_H

#include "tool/service/register.h"

extern void command_create (char **arguments);

/* Make a new mirror that holds the data of the one leg of R, and call register_start; or exit. */
extern void create_as_it_is (const struct mirror *mirror, struct registration *r,
                             bool has_4k_sectors);

/* The value of --size in bytes, or 0. */
extern uint64_t create_parse_size (void);

#endif /* DMIO_TOOL_CREATE_H */
