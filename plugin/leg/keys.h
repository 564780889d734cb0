/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* key-file=: the file from which nbdkit takes the keys at each handshake, and its export
 * (cluster/machine-keys.h).  K is NULL if the operator has named none.  Any thread can call
 * these functions, except for the first two.
 */

#ifndef DMIO_LEG_KEYS_H
#define DMIO_LEG_KEYS_H

struct keys;

/* PATH must outlive the result.  NULL after report_error. */
extern struct keys *keys_open (const char *path);
extern void keys_close (struct keys *k);

/* Carry out ORDER, unless it is NULL, and return the answer, to be freed with g_free. */
extern char *keys_answer (const struct keys *k, const char *order, bool is_tls, bool may_change);

/* The answer to KEYS_USES, likewise. */
extern char *keys_list_uses (const struct keys *k, bool is_tls);

#endif /* DMIO_LEG_KEYS_H */
