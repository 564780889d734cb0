/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The parts of an attached device.  Functions that can fail exit with a message. */

#ifndef DMIO_ATTACH_PRIVATE_H
#define DMIO_ATTACH_PRIVATE_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/stat.h>

#include <libnbd.h>

#include "tool/names.h"

/* samples.c: The last flushed writes of a device.  A volume that was rolled back has lost at least
 * the very last one, which reading them back shows (D1).
 */

/* Half of the samples are for writes of zeroes.  These prove less: a discard may have written them
 * over zeroes.
 */
#define SAMPLES 8

/* All zero: there are no samples. */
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
/* Drop the samples in a range that may have changed. */
extern void samples_forget (struct samples *samples, uint64_t offset, uint64_t count);

/* False if the export differs.  *UNREAD is the number of ranges that could not be read. */
extern bool samples_verify (const struct samples *samples, struct nbd_handle *nbd,
                            unsigned int *unread);

/* state.c: Writes the state file that control/attachment.h reads. */

/* For the relay: replace the file with an empty one, and hold its lock until this process ends. */
extern void attach_state_begin (const struct mirror *mirror);

/* Add a line, if the file is there. */
extern void attach_state_add (const struct mirror *mirror, const char *key, const char *value);

extern void attach_state_remove (const struct mirror *mirror);

/* upstream.c: Connects an attached device to its server, and only to the volume that it had at
 * first. */

/* What the device has to know of the volume. */
struct export_shape {
  uint64_t size; /* at the last connection */
  uint32_t sector_size;
  uint16_t flags; /* NBD's transmission flags */
};

/* Other files only read it. */
struct upstream {
  const struct mirror *mirror;
  struct export_shape shape;
  bool is_shared;
  char *uuid;          /* empty with log=none */
  char *run_id;        /* NULL if no server has had one */
  uint64_t term;       /* of the last server */
  struct stat checked; /* the control socket of the last server that had this UUID */
  bool is_new;         /* that server has not shown yet that it has the samples */
  char *problem;       /* the last one that was printed; NULL while the server answers */
};

/* Asks the server about the volume.  UPSTREAM is all zero, and lives until the process ends. */
extern void upstream_init (struct upstream *upstream, const struct mirror *mirror);

/* Returns a new connection; or, after a pause, NULL.  It prints when the server goes and returns,
 * and ends the process if the run of the volume has ended, or a new server lacks the SAMPLES (D1).
 */
extern struct nbd_handle *upstream_connect (struct upstream *upstream,
                                            const struct samples *samples);

/* Prints a line about the mirror on stderr. */
extern void upstream_say (const struct upstream *upstream, const char *message);
/* Let 1 MiB enter this socket at once, so that its two ends wake each other once for a request. */
extern void attach_widen_socket (int fd);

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

/* fuse.c: The volume as a file of nbdfuse, and a loop device on that file. */

/* Exits unless this user can run nbdfuse. */
extern void fuse_require (void);

/* Returns NBD's greeting for a volume, which nbdfuse has to read from its socket first. */
extern GBytes *fuse_greeting (const struct export_shape *shape, bool for_loop);

/* Starts nbdfuse on SOCKET, and mounts it on DIRECTORY, which is made.  Returns the path of the one
 * file there, whose name shows udev the mirror's NAME; to be freed with g_free.
 */
extern char *fuse_mount_volume (const char *name, int socket, const char *directory);

/* Unmounts DIRECTORY, if it is mounted.  nbdfuse ends when its file's last user closes it. */
extern void fuse_unmount_volume (const char *directory);

/* Returns an open descriptor of a new loop device on FILE, and its path, to be freed with g_free.
 * The device lets go of FILE when its last user closes it.  Returns -1 with errno if that fails.
 */
extern int loop_open_device (const char *file, const struct export_shape *shape, char **path);

/* True if the device at PATH is such a loop device of the mirror NAME. */
extern bool loop_is_device (const char *name, const char *path);

/* Returns 0 or an error number. */
extern int loop_resize (const char *path, uint64_t size);

/* kernel.c: A block device by the kernel's NBD client. */

/* Whether the kernel has that client; its module is loaded unless it is blacklisted. */
extern bool kernel_has_nbd (void);

/* Gives SOCKET, in NBD's transmission phase, to a free device, and shows udev the mirror's NAME.
 * Returns an open descriptor of it, and its path, to be freed with g_free.  The device is
 * disconnected when its last user closes it.  Exits with a message if that fails.
 */
extern int kernel_open_device (const char *name, int socket, const struct export_shape *shape,
                               char **path);

/* True if the device at PATH is an NBD device of the mirror NAME.  The next two act on no other. */
extern bool kernel_is_device (const char *name, const char *path);

/* Make all requests of the device fail.  Those that a dead relay has not answered would wait for
 * ever. */
extern void kernel_disconnect (const char *name, const char *path);

/* Returns 0 or an error number. */
extern int kernel_resize (const char *name, const char *path, uint64_t size);

#endif /* DMIO_ATTACH_PRIVATE_H */
