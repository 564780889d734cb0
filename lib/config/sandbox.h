/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The places that systemd's sandbox keeps a server from.  Any thread can call this. */

#ifndef DMIO_CONFIG_SANDBOX_H
#define DMIO_CONFIG_SANDBOX_H

/* Returns the end of a message, as a constant, if this process is in that sandbox and cannot use
 * PATH for that reason; else "".  PATH may be NULL.
 */
extern const char *sandbox_hint (const char *path);

#endif /* DMIO_CONFIG_SANDBOX_H */
