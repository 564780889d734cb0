/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The server's side of backup-wire.h.  Each backup has a connection and a thread, and ends when
 * its dmioctl does.  Only the control thread calls these functions.
 */

#ifndef DMIO_BACKUP_STREAM_H
#define DMIO_BACKUP_STREAM_H

#include "control/rpc.h"
#include "volume/volume.h"

struct backup_streams;

extern struct backup_streams *backup_streams_new (struct volume *volume);
/* Cuts off those that are running, and waits for their threads. */
extern void backup_streams_free (struct backup_streams *all);

/* The method backup_stream. */
extern void backup_streams_add (struct backup_streams *all, struct rpc_call *call,
                                GVariant *params);

#endif /* DMIO_BACKUP_STREAM_H */
