/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Where and how nbdkit listens.  A plugin cannot ask for that, so the command line is read. */

#ifndef DMIO_LISTENER_H
#define DMIO_LISTENER_H

/* nbdkit binds its address only after the plugin is ready, and a takeover has then ended the old
 * server.  So try to bind the address first (Q5).  False after report_error. */
extern bool listener_probe (void);

/* Whether nbdkit is going to listen on TCP; whether it admits only clients that have a key. */
extern bool listener_is_tcp (void);
extern bool listener_authenticates (void);
/* The file of --tls-psk, to be freed with g_free; or NULL. */
extern char *listener_key_file (void);

/* For .after_fork: the kernel ends TCP connections whose other machine has been gone for a minute.
 */
extern void listener_keep_alive (void);

#endif /* DMIO_LISTENER_H */
