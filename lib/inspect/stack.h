/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Which mirrors a region lies on: by their NBD servers, or by the devices of 'dmioctl attach'.  A
 * mirror that lay on itself would wait for itself.  Its server describes an export whose name ends
 * with STACK_QUESTION and a digit by the UUIDs of its volume and of those below, as deep as that
 * digit says.  Any thread can call this.
 */

#ifndef DMIO_INSPECT_STACK_H
#define DMIO_INSPECT_STACK_H

#include "config/spec.h"

#define STACK_QUESTION ".dmio-stack"
#define STACK_MOST_DEPTH 8

/* Append them for the region SPEC, which is open as BDEV, each after a blank. */
extern void stack_append (GString *uuids, const struct spec *spec, struct block_device *bdev,
                          unsigned int depth);

#endif /* DMIO_INSPECT_STACK_H */
