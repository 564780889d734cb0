/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Connecting to an NBD server within a time limit. */

#ifndef DMIO_NBD_CONNECT_H
#define DMIO_NBD_CONNECT_H

#include <stdbool.h>
#include <stdint.h>

#include "block-device/nbd/nbd-connections.h"

/* An attempt to connect.  Only one thread at a time may use it. */
struct nbdev_attempt;

/* Begin to connect to URI, which nbdev_check_uri has returned, for at most
 * TIMEOUT seconds.  When the attempt ends it writes to WAKE_FD, an eventfd.
 * Returns NULL with errno set if no eventfd can be had.  If no thread can, the
 * attempt advances only within the calls below, and WAKE_FD is not written to.
 */
extern struct nbdev_attempt *nbdev_attempt_begin (const char *uri,
                                                  unsigned int timeout,
                                                  int wake_fd);

/* True if the attempt has ended, or hangs.  Calls an attempt off that has
 * taken too long; it hangs if it has still not ended a short time later.
 */
extern bool nbdev_attempt_ended (struct nbdev_attempt *attempt);

/* When to call nbdev_attempt_ended again (clock_now), unless WAKE_FD is written
 * to before.
 */
extern uint64_t nbdev_attempt_deadline (const struct nbdev_attempt *attempt);

/* True once the server has begun the handshake. */
extern bool nbdev_attempt_is_greeted (const struct nbdev_attempt *attempt);

/* Wait until the attempt has ended, or has taken too long, but not beyond UNTIL. */
extern void nbdev_attempt_wait (struct nbdev_attempt *attempt, uint64_t until);

/* Take the connections, and free the attempt.  One that has not ended is called
 * off, which takes at most a quarter of a second; if it hangs, its thread frees
 * it later.  Returns 0, or an errno, positive, and a message in *ERROR, to be
 * freed with g_free.
 */
extern int nbdev_attempt_end (struct nbdev_attempt *attempt,
                              struct nbdev_connections *connections,
                              char **error);

/* The error of an attempt begins so if the handshake with a pre-shared key has failed. */
#define NBDEV_KEY_REFUSED "the server does not accept the key"

#endif /* DMIO_NBD_CONNECT_H */
