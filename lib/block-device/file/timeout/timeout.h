/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The timeout layer lets the user of a file or disk abandon requests that hang (P2).
 *
 * A system call cannot be cancelled.  So each call that may wait for the medium becomes a request
 * with memory of its own, which an I/O thread or an io_uring carries out.  When the device is
 * abandoned, its callers return with an error, and the requests end whenever the kernel lets them.
 *
 * This layer does not decide that a device hangs, since only the user knows whether another device
 * can stand in for it: see block-device/hangs.h.
 */

#ifndef DMIO_TIMEOUT_H
#define DMIO_TIMEOUT_H

#include "block-device/block-device.h"

/* Put the layer on a device that file_bdev_open has just returned.  It passes calls through
 * for as long as the file is in memory; that can change when the device is opened again.
 * TIMEOUT is 0, or a timeout in seconds for this device and its sidecars alone.  A device with a
 * timeout of its own gets no inline writes.
 */
extern void timeout_attach (struct block_device *bdev, unsigned int timeout);

/* bdev_start may put requests into this thread's io_uring.  uring_submit submits them, and
 * timeout_await waits until they have ended or are abandoned.
 */
extern void timeout_await (void);
/* As bdev_start, for a thread that will call neither of these. */
extern void timeout_start_unattended (struct bdev_io *io);

/* A thread that has a takeover handler writes inline: it makes the system call itself if that only
 * copies to a local page cache.  If the device is abandoned while the thread is blocked in the
 * call, take_over runs in another thread, and may use all that the blocked thread holds.  The
 * blocked thread's dm_io returns only after take_over, does no more I/O, and fails.
 */
struct timeout_handler {
  void (*take_over) (struct timeout_handler *handler);
  bool has_taken_over; /* for the blocked thread to read afterwards; it has no handler then */
};
/* Set this thread's handler, and return the former one.  Both may be NULL. */
extern struct timeout_handler *timeout_set_handler (struct timeout_handler *handler);

/* True if a system call with PATH might never return, because that file or its owner does not
 * answer.  Then *REAL, unless REAL is NULL, is set to the canonical path if that is known, or else
 * to PATH, to be freed with g_free.  Waits for up to a second if the file is open with a timeout
 * layer; for other paths see probe.h.
 */
extern bool timeout_path_hangs (const char *path, char **real);

/* If BDEV has a timeout layer and its medium has no old request, give it one that changes nothing,
 * but stalls if the medium hangs.  Nobody waits for that request.
 */
extern void timeout_probe (struct block_device *bdev);

/* A function of the caller that makes system calls, and runs as a request. */
struct timeout_task {
  void (*run) (void *data);
  void *data; /* run gets a copy, which is copied back */
  size_t size;
  void (*undo) (void *data); /* NULL, or called after run if the task was abandoned */
};
/* Run TASK as a request of the device that PATH names or is a sidecar of; or of BDEV, which stays
 * open until the task has ended.  If there is no timeout layer, this thread runs the task.  False
 * if the task was abandoned, or not begun.
 */
extern bool timeout_use_path (const char *path, const struct timeout_task *task);
extern bool timeout_use_device (struct block_device *bdev, const struct timeout_task *task);

/* For a server.  A process that is killed keeps all its files and sockets for as long as one thread
 * waits in the kernel.  After this call it keeps only the files and disks that hang, provided that
 * the hang began 0.15 s or more before the kill.  See closer.h.
 */
extern void timeout_let_go_at_death (void);

/* The mirror's watchdog does not run during a start, so the start has one of its own.  It watches
 * the devices that the calling thread opens until it calls timeout_watchdog_end, and abandons any
 * that stalls for TIMEOUT seconds while another answers.  NULL if no thread can be started.
 */
extern struct start_watchdog *timeout_watchdog_begin (unsigned int timeout);
extern void timeout_watchdog_end (struct start_watchdog *w);

#endif /* DMIO_TIMEOUT_H */
