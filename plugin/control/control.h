/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The server for dmioctl(1), on the control socket. */

#ifndef DMIO_CONTROL_H
#define DMIO_CONTROL_H

#include "control/control-socket.h"
#include "volume/volume.h"

struct control;

/* Start a thread that serves the socket.  SOCKET and VOLUME have to stay until
 * control_stop.  Returns 0 or a negative errno.
 */
extern int control_start (struct control_socket *socket,
                          struct volume *volume,
                          struct control **control);

/* End the thread, and free CONTROL.  Waits for commands fail and add that are under
 * way.  NULL is ignored.
 */
extern void control_stop (struct control *control);

/* After control_start: pass calls from other hosts on to the socket, as far as they are allowed. */
extern void control_answer_other_hosts (struct volume *volume);

#endif /* DMIO_CONTROL_H */
