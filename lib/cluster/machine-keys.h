/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The keys of a machine (block-device/nbd/key-file.h).  Its export KEYS_EXPORT has KEYS_BYTES, and
 * holds an answer (replica.h) with a line for each key of dmioctl.  A sector that is written to it
 * is an order, which the answer then reflects: one of three words, and a key.  So no key is ever
 * part of an export name.
 *
 * The host of a machine may use the same file as a client.  So the leg server tells what that host
 * uses it for, and shows that host that it is there.
 */

#ifndef DMIO_CLUSTER_MACHINE_KEYS_H
#define DMIO_CLUSTER_MACHINE_KEYS_H

#include <stdint.h>

#include <glib.h>

#define KEYS_EXPORT "@keys"
#define KEYS_BYTES 65536
#define KEYS_ADD "add "
#define KEYS_PREFER "prefer "
#define KEYS_KEEP "keep "

/* A line of the answer, with a random number above 0: the leg server holds a read lock at
 * keys_lock_offset of that.  Without this line it knows neither KEYS_PREFER nor KEYS_USES.
 */
#define KEYS_TOKEN "token "

/* A question.  Each line of the answer has a mirror of the host, its UUID, and the URI of an export
 * or machine for which it needs the key.  The first two are KEYS_NONE in the list of machines.
 */
#define KEYS_USES "@key-uses"
#define KEYS_NONE "-"

/* In the directory of the key file at PATH.  Each file has its own range of tokens. */
static inline int64_t
keys_lock_offset (const char *path, uint32_t token)
{
  g_autofree char *name = g_path_get_basename (path);

  return (int64_t)(g_str_hash (name) >> 2) << 32 | token;
}

/* The keys of the machine at ADDRESS, after the ORDER for KEY, unless that is NULL.  Sets *TOKEN,
 * to 0 if it has none.  Waits for up to TIMEOUT seconds at each step.  NULL with *ERROR.
 */
extern GPtrArray *machine_keys (const char *address, const char *order, const char *key,
                                unsigned int timeout, uint32_t *token, char **error);

/* The user of the key with which this process would now connect to the SPEC TEXT, to be freed with
 * g_free; NULL unless that is a key of dmioctl.
 */
extern char *machine_key_user (const char *text);

#endif /* DMIO_CLUSTER_MACHINE_KEYS_H */
