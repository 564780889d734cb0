/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* What is known of the program at the other end of a connection. */

#ifndef DMIO_PEER_H
#define DMIO_PEER_H

#include <stdint.h>

#include "control/clients.h"

/* When its process began, at the earliest, in nsec of CLOCK_BOOTTIME; 0 unless it is on a Unix
 * socket, and this process can see it.  For the thread of the connection.
 */
extern uint64_t peer_birth (void);

/* Who it is.  Likewise for that thread. */
extern struct client peer_describe (void);

#endif /* DMIO_PEER_H */
