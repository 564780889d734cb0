/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The parts of an attached device.  Functions that can fail exit with a message. */

#ifndef DMIO_ATTACH_PRIVATE_H
#define DMIO_ATTACH_PRIVATE_H

#include <stdbool.h>
#include <stdint.h>

#include <libnbd.h>

#include "tool/names.h"

/* samples.c: The last writes of a device that were flushed.  A volume that was set back has
 * lost the last one at least (D1).
 */

/* Half of them are of zeroes, which a discard may write where there were zeroes before. */
#define SAMPLES 8

/* All zero: there is none. */
struct samples {
  struct sample {
    uint64_t offset;
    uint32_t count; /* 0: unused */
    void *data;     /* NULL: zeroes */
    uint64_t number;
  } each[SAMPLES];
  uint64_t added;
};

/* Takes DATA over, which is from g_malloc; NULL stands for zeroes. */
extern void samples_add (struct samples *samples, uint64_t offset, uint32_t count, void *data);
extern void samples_clear (struct samples *samples);
/* These bytes may have been changed. */
extern void samples_forget (struct samples *samples, uint64_t offset, uint64_t count);

/* False if the export differs.  *UNREAD is the number of places that could not be read. */
extern bool samples_verify (const struct samples *samples, struct nbd_handle *nbd,
                            unsigned int *unread);

/* state.c: Writes the file of control/attachment.h.  These functions exit with a message if they
 * fail. */

/* For the relay: make the file anew, and hold its lock until this process ends. */
extern void attach_state_begin (const struct mirror *mirror);

/* Add a line, if the file is there. */
extern void attach_state_add (const struct mirror *mirror, const char *key, const char *value);

extern void attach_state_remove (const struct mirror *mirror);

/* upstream.c: The connection of an attached device to its mirror: always to the volume that it had
 * at first. */

/* What the device has to know of the volume. */
struct export_shape {
  uint64_t size; /* at the last connection */
  uint32_t sector_size;
  uint16_t flags; /* NBD's transmission flags */
};

struct upstream;

/* Looks at the volume, and exits with a message if it cannot.  MIRROR must outlive the result. */
extern struct upstream *upstream_new (const struct mirror *mirror);
extern void upstream_free (struct upstream *upstream);

extern const struct export_shape *upstream_shape (const struct upstream *upstream);
extern bool upstream_is_shared (const struct upstream *upstream);

/* Returns a new connection; or, after a pause, NULL.  It tells when the server goes and comes, and
 * ends the process if the run of the volume has ended, or a new server lacks the SAMPLES (D1). */
extern struct nbd_handle *upstream_connect (struct upstream *upstream,
                                            const struct samples *samples);

/* Prints a line about the mirror on stderr. */
extern void upstream_say (const struct upstream *upstream, const char *message);

/* relay.c: Carries the requests of one NBD client to the server of a mirror, and hides its
 * restarts.
 *
 * Neither the kernel's client nor nbdfuse can do that: they pass ESHUTDOWN on to the file system,
 * and know nothing of writes that a server has acknowledged and then lost.
 */

/* CLIENT is a socket in NBD's transmission phase, with simple replies.  If TRIM_ZEROES, what the
 * client trims reads as zeroes.  Returns when the client has gone and its writes are flushed: false
 * if some may be lost without its knowledge.
 */
extern bool relay_run (struct upstream *upstream, int client, bool trim_zeroes);

/* fuse.c: A file by nbdfuse, and a loop device on it.  Functions that can fail exit with a message.
 */

/* Exits unless this user can run nbdfuse. */
extern void fuse_require (void);

/* Returns NBD's greeting for a volume, which nbdfuse has to read from its socket first. */
extern GBytes *fuse_greeting (const struct export_shape *shape, bool for_loop);

/* Starts nbdfuse on SOCKET, and mounts it on DIRECTORY, which is made.  Returns the path of the one
 * file there, by which udev can tell the mirror's NAME; to be freed with g_free.
 */
extern char *fuse_mount_volume (const char *name, int socket, const char *directory);

/* Unmounts DIRECTORY, if it is mounted.  nbdfuse ends when its file's last user closes it. */
extern void fuse_unmount_volume (const char *directory);

/* Returns an open descriptor of a new loop device on FILE, and its path, to be freed with g_free.
 * The device lets go of FILE when its last user closes it.  Returns -1 with errno if that fails.
 */
extern int loop_open_device (const char *file, const struct export_shape *shape, char **path);

/* True if the device at PATH is one of these, for the mirror NAME. */
extern bool loop_is_device (const char *name, const char *path);

/* Returns 0 or an error number. */
extern int loop_resize (const char *path, uint64_t size);

/* kernel.c: A block device by the kernel's NBD client. */

/* Whether the kernel has that client; its module is loaded unless it is blacklisted. */
extern bool kernel_has_nbd (void);

/* Gives SOCKET, in NBD's transmission phase, to a free device, by which udev can tell the mirror's
 * NAME.  Returns an open descriptor of it, and its path, to be freed with g_free.  The device is
 * disconnected when its last user closes it.  Exits with a message if that fails.
 */
extern int kernel_open_device (const char *name, int socket, const struct export_shape *shape,
                               char **path);

/* True if the device at PATH is one of these, for the mirror NAME.  The rest acts only on those. */
extern bool kernel_is_device (const char *name, const char *path);

/* Let all its requests fail.  Those that a dead relay has not answered would wait for ever. */
extern void kernel_disconnect (const char *name, const char *path);

/* Returns 0 or an error number. */
extern int kernel_resize (const char *name, const char *path, uint64_t size);

#endif /* DMIO_ATTACH_PRIVATE_H */
