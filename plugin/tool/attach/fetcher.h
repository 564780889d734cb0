/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The fetcher is the process that starts the server of a guest's device, so that the relay need not
 * (D2).  It does so when the relay asks (G1), and when an idle device should have one (G4).
 */

#ifndef DMIO_ATTACH_FETCHER_H
#define DMIO_ATTACH_FETCHER_H

#include <sys/types.h>

#include "tool/names.h"

/* The bytes that the relay sends and gets. */
enum fetch_message {
  FETCH_WANTED = 'w',    /* from the relay, which gets one of the next two for each */
  FETCH_TRIED = 't',     /* the server runs, or may be asked for again */
  FETCH_REFUSED = 'r',   /* a newer device has the volume */
  FETCH_PUBLISHED = 'p', /* from the supervisor: the kernel has looked for partitions */
};

/* Forks, so this process must have no threads.  The relay has the other end of the SOCKET, and the
 * fetcher ends when that is closed.
 */
extern pid_t fetcher_start (const struct mirror *mirror, int socket);

#endif /* DMIO_ATTACH_FETCHER_H */
