/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* nbdkit binds its address only after .get_ready, when a takeover has ended the old server (Q5).
 * It tells a plugin nothing of that address, so this reads its command line.
 */

#ifndef DMIO_LISTEN_PROBE_H
#define DMIO_LISTEN_PROBE_H

#include <stdbool.h>

/* False after report_error if nbdkit will not be able to listen.  True if that is not known. */
extern bool listen_probe (void);

#endif /* DMIO_LISTEN_PROBE_H */
