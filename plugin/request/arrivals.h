/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* nbdkit waits for its connections before .cleanup, but counts one only once its thread runs.  So
 * one that it has accepted just before its end can call the plugin during .cleanup and afterwards.
 */

#ifndef DMIO_ARRIVALS_H
#define DMIO_ARRIVALS_H

/* For .preconnect.  False if the connection has to be refused, since the server ends. */
extern bool arrivals_admit (void);

/* The first step of .cleanup: admit no more, and wait until the threads of all others have ended.
 */
extern void arrivals_end (void);

#endif /* DMIO_ARRIVALS_H */
