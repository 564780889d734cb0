/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* A guard on a file or disk lets its requests be left behind (P2).
 *
 * A system call cannot be taken back.  So whatever may wait for the medium is an *errand*: it has
 * memory of its own, and a runner or an io_uring does it.  The guard never decides that a device
 * hangs, since only its user knows whether another is left: see block-device/hangs.h.
 */

#ifndef DMIO_TIMEOUT_H
#define DMIO_TIMEOUT_H

#include "block-device/block-device.h"

/* For a device that file_bdev_open has just returned.  What is in memory needs no guard, and gets
 * none.  TIMEOUT is 0, or the seconds after which this one hangs, and its sidecars: then no write
 * to them can be caught.
 */
extern void timeout_attach (struct block_device *bdev, unsigned int timeout);

/* After bdev_start this thread's io_uring may have errands: submit them; and wait until they have
 * ended or are left behind.
 */
extern void timeout_submit (void);
extern void timeout_await (void);
/* As bdev_start, for a thread that will do neither. */
extern void timeout_start_unattended (struct bdev_io *io);

/* A thread with a *deputy* writes to the page cache of a local file system itself.  If the device
 * is given up meanwhile, the thread is *caught*: take_over is called in another, and may use all
 * that the thread holds.  Its dm_io returns only after that, does no more, and fails.
 */
struct timeout_handler {
  void (*take_over) (struct timeout_handler *handler);
  bool has_taken_over; /* for the thread itself, which has no deputy any more then */
};
/* Returns the former one.  Both may be NULL. */
extern struct timeout_handler *timeout_set_handler (struct timeout_handler *handler);

/* True if PATH does not answer, or is a sidecar of what does not: a system call with it might never
 * return.  Waits for up to a second for a guarded device; for others see probe.h.  Then *REAL,
 * unless REAL is NULL, is set to where the path has led before, or else to the path, to be freed
 * with g_free.
 */
extern bool timeout_path_hangs (const char *path, char **real);

/* System calls of one's own, as an errand. */
struct timeout_task {
  void (*run) (void *data);
  void *data; /* run gets a copy, which is copied back */
  size_t size;
  void (*undo) (void *data); /* NULL, or called after run if that was left behind */
};
/* Of the guarded device that PATH is, or is a sidecar of; or of BDEV, which stays open for it.  If
 * there is no guard, this thread runs the task.  False if it is left behind, or not begun.
 */
extern bool timeout_use_path (const char *path, const struct timeout_task *task);
extern bool timeout_use_device (struct block_device *bdev, const struct timeout_task *task);

/* For a server.  A process that is killed keeps all its files and sockets for as long as one thread
 * waits in the kernel.  After this call it keeps only the files and disks that hang.
 */
extern void timeout_let_go_at_death (void);
/* The same for a call that has no guard: once when it is overdue, and once when it has returned. */
extern void timeout_note_stuck_thread (bool is_stuck);

/* The mirror's watchdog does not run during a start, so the start has one of its own.  It watches
 * the devices that the calling thread opens until it calls timeout_watchdog_end, and abandons any
 * that stalls for TIMEOUT seconds while another answers.  NULL if no thread can be started.
 */
extern struct start_watchdog *timeout_watchdog_begin (unsigned int timeout);
extern void timeout_watchdog_end (struct start_watchdog *p);

#endif /* DMIO_TIMEOUT_H */
