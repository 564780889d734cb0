/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Which mirrors a region is stacked on, through their NBD servers or through devices of 'dmioctl
 * attach'. A mirror that was stacked on itself would wait for itself.  A server is asked with an
 * export name that ends with STACK_QUESTION and a digit.  The export's description has the UUIDs of
 * that volume and of the volumes below it, down to the depth of the digit.  Any thread can call
 * this.
 */

#ifndef DMIO_INSPECT_STACK_H
#define DMIO_INSPECT_STACK_H

#include "config/spec.h"

#define STACK_QUESTION ".dmio-stack"
#define STACK_MOST_DEPTH 8

/* Append the UUIDs of the mirrors below SPEC, which is open as BDEV, each after a blank.
 * Without BDEV, only a path is followed. */
extern void stack_append (GString *uuids, const struct spec *spec, struct block_device *bdev,
                          unsigned int depth);

/* True if PATH lies on the mirror with this SOCKET and UUID, also through other mirrors. */
extern bool stack_lies_on (const char *path, const char *socket, const char *uuid);

#endif /* DMIO_INSPECT_STACK_H */
