/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The inside of the timeout layer.  Each device has one struct timeout_layer.
 *
 * - timeout.c: the list of layers, the life of a request, stall times, and abandoning a device.
 * - timeout-io.c: reads, writes and flushes; timeout-ring.c: direct ones, through io_uring.
 * - timeout-ring-thread.c: the thread that has the io_uring for a direct file.
 * - timeout-inline.c: writes that the client's thread makes itself.
 * - timeout-calls.c: the other operations of a device; attaching a layer, and closing.
 * - timeout-watchdog.c: abandons devices during a start.
 * - medium-work.c: distinguishes a medium that is busy from one that hangs.
 *
 * The medium of a device is its disk or file system, and its neighbours are the devices on the same
 * medium.  timeout_lock owns all layers and requests, and is never held over I/O.  Only leaf locks
 * are taken below it.
 */

#ifndef DMIO_TIMEOUT_PRIVATE_H
#define DMIO_TIMEOUT_PRIVATE_H

#include <stdint.h>
#include <sys/types.h>

#include <glib.h>

#include "base/io-thread.h"
#include "block-device/file/file-bdev.h"
#include "block-device/file/timeout/closer.h"
#include "block-device/file/timeout/timeout.h"
#include "block-device/file/uring.h"

/* The counters that medium_has_worked saw last; zero at first. */
struct medium_work {
  uint64_t sectors;          /* that the disk has written or discarded */
  uint64_t dirty, writeback; /* pages of the file */
};

/* So many threads can write inline to one file at a time, and so be blocked if it hangs. */
#define INLINE_SLOTS 2

/* The first member of a struct from g_malloc, which is freed when the request has ended, or is
 * dropped before it has begun.
 */
struct timed_request {
  struct work work;
  GList link; /* in running or queued */
  struct timeout_layer *layer;
  void (*run) (struct timed_request *req);
  /* Called once, unless the waiter has stopped waiting.  IS_DONE: the request has run.  Otherwise
   * it is abandoned or refused, and timeout_lock may be held.
   */
  void (*answer) (struct timed_request *req, bool is_done);
  void (*undo) (void *buffer); /* NULL, or called at the end of an abandoned request */
  void *waiter;                /* NULL: the request is abandoned */
  void *buffer;                /* NULL, or to be freed with free */
  size_t cached_size;          /* unless this is not 0: then it is of buffer-cache.h */
  uint64_t since;              /* clock_now when it began to run */
  bool may_queue;              /* else it runs at once, however many are running */
  bool takes_long;             /* like a flush: it does not stall while the medium takes data */
};

struct timeout_layer {
  struct bdev_ops ops;          /* first: the device points to these, see layer_of */
  const struct bdev_ops *inner; /* the device's own operations */
  struct timeout_layer *next;   /* in the list of all layers */
  struct file_bdev *file;
  char *stem, *real_stem; /* its path without the suffix of a sidecar: as given, and canonical */
  _Atomic dev_t medium;
  int fds[2]; /* the descriptor for I/O, and the one that holds the file's lock or else -1 */
  bool is_disk;
  _Atomic bool is_in_memory;       /* nothing waits, so callers make their own system calls */
  _Atomic bool is_local;           /* fstat never waits, and a write is a copy in memory */
  struct ring_thread *ring_thread; /* NULL unless the device is direct and local */

  uint64_t timeout;   /* atomic to read: its own timeout in nsec, or 0 */
  bool lacks_nowait;  /* atomic: its file system or disk does not know RWF_NOWAIT */
  bool medium_stalls; /* atomic: so no thread writes inline */
  GQueue running, queued;
  struct timed_request *closing; /* the close, while it waits for the running requests */
  bool is_closed;
  bool hangs;      /* at the last check it had stalled for its whole timeout */
  bool is_stalled; /* likewise, for a second */

  struct start_watchdog *watchdog; /* or NULL; the lock of timeout-watchdog.c owns it */

  /* These belong to the one thread that watches the device. */
  uint64_t excused_at; /* stall time before this does not count against the timeout */
  uint64_t worked_at;  /* when the medium was last seen to take data */
  struct medium_work work;

  struct inline_slot {
    struct inline_writer *writer; /* atomic; NULL: the slot is free */
    uint64_t since;               /* atomic: when the write began, or 0 */
  } slots[INLINE_SLOTS];
  unsigned int waiting; /* atomic: threads that wait for a slot */
  pthread_cond_t slot_is_free;
};

extern pthread_mutex_t timeout_lock;
/* The layer whose request this thread is running, or NULL.  Such a thread may wait for a medium. */
extern thread_local const struct timeout_layer *timeout_running_for;
/* This thread's takeover handler, or NULL. */
extern thread_local struct timeout_handler *timeout_own_handler;

static inline struct timeout_layer *
layer_of (const struct block_device *bdev)
{
  return (struct timeout_layer *)bdev->ops;
}

/*----------------------------------------------------------------------
 * timeout.c
 */

/* Note where the device lies, whenever it has been opened.  ST describes its file. */
extern void timeout_locate (struct timeout_layer *layer, const struct stat *st);
/* Set the descriptors of a new layer, and put it on the list. */
extern void timeout_enlist (struct timeout_layer *layer);

/* These two are called with the lock, and release it.  timeout_admit is true if the caller is to
 * start the request; else that is queued, or was refused and is freed.  timeout_close runs its
 * request when all others have ended, and the layer is freed after that.
 */
extern bool timeout_admit (struct timed_request *req);
extern void timeout_close (struct timed_request *req);
/* Give an admitted request to an I/O thread; or report that an io_uring has completed it. */
extern void timeout_dispatch (struct timed_request *req);
extern void timeout_finish (struct timed_request *req);

/* The next five are called with the lock. */

/* Abandon the request of WAITER alone.  False if it is too late: the answer is on its way. */
extern bool timeout_abandon_request (const void *waiter);
/* True if the device itself or a neighbour hangs. */
extern bool timeout_neighbour_hangs (const struct timeout_layer *layer);
/* A layer with the stem of PATH, or NULL.  The first choice is one that *IS_STUCK, with a call that
 * is abandoned or hangs; the second is that of PATH itself.  *REAL is set to the canonical form of
 * PATH, to be freed with g_free, or to NULL.
 */
extern struct timeout_layer *timeout_find (const char *path, bool *is_stuck, char **real);
extern bool timeout_are_all_closed (void);
extern bool timeout_is_any_stuck (void);

/* The operations silence, excuse and give_up of struct bdev_ops. */
extern struct bdev_silence timeout_stall_time (struct block_device *bdev, uint64_t timeout);
extern void timeout_excuse (struct block_device *bdev);
extern void timeout_abandon (struct block_device *bdev);

/*----------------------------------------------------------------------
 * The other files
 */

struct transfer_request {
  struct timed_request request;
  struct bdev_io io; /* a copy, whose data is the request's buffer */
  int error;         /* 0 or a positive errno */
  struct uring_call call;
  GList queue_link; /* while it is queued for a ring thread */
};

static inline struct transfer_request *
transfer_of (const struct uring_call *call)
{
  return (struct transfer_request *)((char *)call - offsetof (struct transfer_request, call));
}

/* See struct bdev_ops. */
extern enum bdev_way timeout_way (const struct bdev_io *io);
extern int timeout_run (struct bdev_io *io, uint64_t *now);
extern void timeout_start (struct bdev_io *io);

/* Put an admitted request into this thread's ring, for timeout_await.  False if it cannot go there.
 */
extern bool timeout_ring_add (struct transfer_request *t);
/* The same for a caller that has made room, and set t->call.  Its done has to call the second. */
extern bool timeout_ring_begin (struct transfer_request *t, int flags);
extern void timeout_ring_end (struct uring_call *call, int32_t result);

extern struct ring_thread *ring_thread_new (void);
extern void ring_thread_set_medium (struct ring_thread *r, dev_t medium);
extern void ring_thread_unref (struct ring_thread *r);
/* Give it an admitted request, whose device stays open during this call.  False if it takes none.
 */
extern bool ring_thread_add (struct ring_thread *r, struct transfer_request *t);

/* Without the lock: a layer is new, or about to be closed. */
extern void timeout_watchdog_add (struct timeout_layer *layer);
extern void timeout_watchdog_remove (struct timeout_layer *layer);

/* As bdev_run, in a thread that has a takeover handler. */
extern int timeout_write_inline (struct bdev_io *io, uint64_t *now);
/* With the lock, when the device has been abandoned: start the handlers of its inline writers. */
extern void timeout_call_handlers (struct timeout_layer *layer);

/* True if MEDIUM, which FD is on, has taken data since the LAST call.  This asks only the kernel,
 * and never waits.
 */
extern bool medium_has_worked (int fd, dev_t medium, struct medium_work *last);

#endif /* DMIO_TIMEOUT_PRIVATE_H */
