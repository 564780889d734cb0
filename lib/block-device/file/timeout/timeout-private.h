/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* For guard*.c alone:
 *
 * - timeout.c: the list of guards, their errands, and giving them up.
 * - timeout-io.c: reads, writes and flushes; timeout-ring.c: those of disks, through io_uring.
 * - timeout-inline.c: writes that stay in the client's thread.
 * - timeout-calls.c: the other operations of a device; attaching a guard, and closing.
 * - timeout-watchdog.c: who gives them up during a start.
 * - timeout-closer.c: who closes the others if this process is killed while one hangs.
 *
 * timeout_lock owns all guards, and is never held over I/O.  Only leaves are taken below it.
 */

#ifndef DMIO_TIMEOUT_PRIVATE_H
#define DMIO_TIMEOUT_PRIVATE_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

#include <glib.h>

#include "base/io-thread.h"
#include "block-device/file/file-bdev.h"
#include "block-device/file/timeout/timeout.h"

/* medium-work.c: Does the medium below a file or disk take data?  Asks only the kernel, and never
 * waits. */

/* What was seen last; zero at first. */
struct medium_work {
  uint64_t sectors;          /* that the disk has written or discarded */
  uint64_t dirty, writeback; /* pages of the file */
};

/* True if it has since the LAST call.  MEDIUM is the disk, or the file system, that FD is on. */
extern bool medium_has_worked (int fd, dev_t medium, struct medium_work *last);

/* Threads that can be caught in one file. */
#define INLINE_SLOTS 2

/* It is the start of a struct from g_malloc, and freed when it has ended or is dropped. */
struct timed_request {
  struct work work;
  GList link;
  struct timeout_layer *timeout_layer;
  void (*run) (struct timed_request *e);
  /* Called once, unless the waiter has gone: when it IS_DONE, or with the lock when it is given up.
   */
  void (*answer) (struct timed_request *e, bool is_done);
  void (*undo) (void *buffer); /* NULL, or called at its end if it was left behind */
  void *waiter;                /* NULL: it was left behind */
  void *buffer;                /* NULL, or to be freed with free */
  uint64_t since;              /* clock_now when it began to run */
  bool may_queue;              /* else it runs at once, however many do */
  bool takes_long;             /* by right, as long as the medium works */
};

struct timeout_layer {
  struct bdev_ops ops; /* that the device has now */
  const struct bdev_ops *inner;
  struct file_bdev *file;
  char *stem, *real_stem; /* its path without the suffix of a sidecar: as given, and canonical */
  dev_t medium;           /* its disk or file system */
  int fds[2];             /* that of the device, and the one with its lock or else -1 */
  bool is_disk;
  bool is_local; /* fstat never waits, and a write is a copy in memory */

  uint64_t timeout; /* atomic to read: nsec, or 0 */
  bool cannot_try;  /* atomic: its file system does not know RWF_NOWAIT */
  bool is_wary;     /* atomic: a neighbour hangs, so no thread takes a seat */
  GQueue running, queued;
  struct timed_request *closing; /* waits for all others */
  bool is_closed;
  bool hangs;      /* it has been silent for all of its timeout, and still is */
  bool is_stalled; /* the same, for a second */

  struct start_watchdog *watchdog; /* or NULL; the lock of timeout-watchdog.c owns it */

  /* These belong to the one thread that watches it. */
  uint64_t excused_at; /* silence before that does not count; */
  uint64_t worked_at;  /* nor before that, of what takes long */
  struct medium_work work;

  struct inline_slot {
    struct inline_writer *writer; /* atomic; NULL: free */
    uint64_t since;               /* atomic; 0: not known yet */
  } slots[INLINE_SLOTS];
  unsigned int waiting; /* atomic: threads that wait for a seat */
  pthread_cond_t slot_is_free;
};

extern pthread_mutex_t timeout_lock;
/* The layer whose request this thread is running, or NULL.  Such a thread may wait for a medium. */
extern __thread const struct timeout_layer *timeout_running_for;

static inline struct timeout_layer *
layer_of (const struct block_device *bdev)
{
  return (struct timeout_layer *)bdev->ops;
}

/*----------------------------------------------------------------------
 * timeout.c
 */

/* Set the stems of a new guard, and put it on the list. */
extern void timeout_enlist (struct timeout_layer *g);

/* With the lock, which they release.  timeout_admit is true if the errand is to run now; else it is
 * queued, or has been refused.  timeout_close runs it when all others have ended, and frees the
 * guard.
 */
extern bool timeout_admit (struct timed_request *e);
extern void timeout_close (struct timed_request *e);
/* Give an errand that was admitted to a runner; or tell that it has ended elsewhere. */
extern void timeout_dispatch (struct timed_request *e);
extern void timeout_finish (struct timed_request *e);

/* The rest is called with the lock.  False if it is too late: the answer is on its way. */
extern bool timeout_abandon_request (const void *waiter);
extern bool timeout_neighbour_hangs (const struct timeout_layer *g);
/* The guard that PATH belongs to, if possible one that IS_STUCK, else its own; or NULL. */
extern struct timeout_layer *timeout_find (const char *path, bool *is_stuck, char **real);
extern bool timeout_are_all_closed (void);
extern bool timeout_is_any_stuck (void);
/* Put the descriptors of the guards whose medium is silent into FDS.  Returns how many. */
extern unsigned int timeout_list_stalled (int *fds, unsigned int most);

/* See struct bdev_ops. */
extern struct bdev_silence timeout_stall_time (struct block_device *bdev, uint64_t timeout);
extern void timeout_excuse (struct block_device *bdev);
extern void timeout_abandon (struct block_device *bdev);

/*----------------------------------------------------------------------
 * The others
 */

struct transfer_request {
  struct timed_request timed_request;
  struct bdev_io io; /* with the buffer */
  int error;         /* 0 or a positive errno */
  GList in_ring;
};

/* See struct bdev_ops. */
extern enum bdev_way timeout_way (const struct bdev_io *io);
extern int timeout_run (struct bdev_io *io, uint64_t *now);
extern void timeout_start (struct bdev_io *io);

/* False if this thread's ring cannot take it. */
extern bool timeout_ring_add (struct transfer_request *t);
extern void timeout_ring_quiesce (void);

/* Without the lock: a guard is new, or about to be closed. */
extern void timeout_watchdog_add (struct timeout_layer *g);
extern void timeout_watchdog_remove (struct timeout_layer *g);

/* With the lock: a guard is silent. */
extern void timeout_closer_start (void);

extern bool timeout_has_handler (void);
/* As bdev_run, in a thread that has one. */
extern int timeout_write_inline (struct bdev_io *io, uint64_t *now);
/* With the lock, when the device has been given up. */
extern void timeout_call_handlers (struct timeout_layer *g);

#endif /* DMIO_TIMEOUT_PRIVATE_H */
