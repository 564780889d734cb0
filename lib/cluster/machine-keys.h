/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The keys of a machine (block-device/nbd/key-file.h).  Its export KEYS_EXPORT has KEYS_BYTES, and
 * holds an answer (replica.h) with a line for each key of dmioctl.  A sector that is written to it
 * is an order, which the answer then reflects: one of two words, and a key.  So no key is ever part
 * of an export name.
 */

#ifndef DMIO_CLUSTER_MACHINE_KEYS_H
#define DMIO_CLUSTER_MACHINE_KEYS_H

#include <glib.h>

#define KEYS_EXPORT "@keys"
#define KEYS_BYTES 65536
#define KEYS_ADD "add "
#define KEYS_KEEP "keep "

/* The keys of the machine at ADDRESS, after the ORDER for KEY, unless that is NULL.  Waits for up
 * to TIMEOUT seconds at each step.  NULL with *ERROR.
 */
extern GPtrArray *machine_keys (const char *address, const char *order, const char *key,
                                unsigned int timeout, char **error);

#endif /* DMIO_CLUSTER_MACHINE_KEYS_H */
