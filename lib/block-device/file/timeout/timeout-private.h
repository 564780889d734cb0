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
 * guard_lock owns all guards, and is never held over I/O.  Only leaves are taken below it.
 */

#ifndef DMIO_TIMEOUT_PRIVATE_H
#define DMIO_TIMEOUT_PRIVATE_H

#include <glib.h>

#include "base/io-thread.h"
#include "block-device/file/file-bdev.h"
#include "block-device/file/timeout/timeout.h"
#include "block-device/file/timeout/medium-work.h"

/* Threads that can be caught in one file. */
#define GUARD_SEATS 2

/* It is the start of a struct from g_malloc, and freed when it has ended or is dropped. */
struct errand {
  struct work work;
  GList link;
  struct guard *guard;
  void (*run) (struct errand *e);
  /* Called once, unless the waiter has gone: when it IS_DONE, or with the lock when it is given up.
   */
  void (*answer) (struct errand *e, bool is_done);
  void (*undo) (void *buffer); /* NULL, or called at its end if it was left behind */
  void *waiter;                /* NULL: it was left behind */
  void *buffer;                /* NULL, or to be freed with free */
  uint64_t since;              /* clock_now when it began to run */
  bool may_queue;              /* else it runs at once, however many do */
  bool takes_long;             /* by right, as long as the medium works */
};

struct guard {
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
  struct errand *closing; /* waits for all others */
  bool is_closed;
  bool hangs;     /* it has been silent for all of its timeout, and still is */
  bool is_silent; /* the same, for a second */

  /* These belong to the one thread that watches it. */
  uint64_t excused_at; /* silence before that does not count; */
  uint64_t worked_at;  /* nor before that, of what takes long */
  struct medium_work work;

  struct guard_seat {
    struct guard_sitter *sitter; /* atomic; NULL: free */
    uint64_t since;              /* atomic; 0: not known yet */
  } seats[GUARD_SEATS];
  unsigned int standing; /* atomic: threads that wait for a seat */
  pthread_cond_t seat_is_free;
};

extern pthread_mutex_t guard_lock;
/* This thread runs an errand, so it may wait for the medium. */
extern __thread bool guard_is_on_errand;

static inline struct guard *
guard_of (const struct block_device *bdev)
{
  return (struct guard *)bdev->ops;
}

/*----------------------------------------------------------------------
 * timeout.c
 */

/* Set the stems of a new guard, and put it on the list. */
extern void guard_enlist (struct guard *g);

/* With the lock, which they release.  guard_admit is true if the errand is to run now; else it is
 * queued, or has been refused.  guard_close runs it when all others have ended, and frees the
 * guard.
 */
extern bool guard_admit (struct errand *e);
extern void guard_close (struct errand *e);
/* Give an errand that was admitted to a runner; or tell that it has ended elsewhere. */
extern void guard_dispatch (struct errand *e);
extern void guard_finish (struct errand *e);

/* The rest is called with the lock.  False if it is too late: the answer is on its way. */
extern bool guard_leave_behind (const void *waiter);
extern bool guard_neighbour_hangs (const struct guard *g);
/* The guard that PATH belongs to, if possible one that IS_STUCK, else its own; or NULL. */
extern struct guard *guard_find (const char *path, bool *is_stuck, char **real);
extern bool guard_are_all_closed (void);
extern bool guard_is_any_stuck (void);
/* Put the descriptors of the guards whose medium is silent into FDS.  Returns how many. */
extern unsigned int guard_list_silent (int *fds, unsigned int most);

/* See struct bdev_ops. */
extern struct bdev_silence guard_silence (struct block_device *bdev, uint64_t timeout);
extern void guard_excuse (struct block_device *bdev);
extern void guard_give_up (struct block_device *bdev);

/*----------------------------------------------------------------------
 * The others
 */

struct transfer_errand {
  struct errand errand;
  struct bdev_io io; /* with the buffer */
  int error;         /* 0 or a positive errno */
  GList in_ring;
};

/* See struct bdev_ops. */
extern enum bdev_way guard_way (const struct bdev_io *io);
extern int guard_run (struct bdev_io *io, uint64_t *now);
extern void guard_start (struct bdev_io *io);

/* False if this thread's ring cannot take it. */
extern bool guard_ring_add (struct transfer_errand *t);
extern void guard_ring_quiesce (void);

/* Without the lock: a guard is new, or about to be closed. */
extern void guard_patrol_add (struct guard *g);
extern void guard_patrol_remove (struct guard *g);

/* With the lock: a guard is silent. */
extern void guard_closer_start (void);

extern bool guard_has_deputy (void);
/* As bdev_run, in a thread that has one. */
extern int guard_write_here (struct bdev_io *io, uint64_t *now);
/* With the lock, when the device has been given up. */
extern void guard_call_deputies (struct guard *g);

#endif /* DMIO_TIMEOUT_PRIVATE_H */
