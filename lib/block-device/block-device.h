/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Block devices inside the library: what each kind of device implements, and how dm-io and
 * dm-mirror use a device.
 *
 * A backend fills in struct block_device and a table of operations.  What all kinds have in
 * common (resuming short transfers, bounce pages, writing zeroes where a device cannot zero,
 * the order of preflush, data and FUA) is in run.c, transfer.c and flush.c.  dm-io/open-bdev.c
 * opens devices.
 */

#ifndef DMIO_BLOCK_DEVICE_H
#define DMIO_BLOCK_DEVICE_H

#include <errno.h>
#include <pthread.h>
#include <stdbool.h>
#include <sys/types.h>
#include <sys/uio.h>

#include "base/memory.h"
#include "base/mempool.h"
#include "block-device/request-age.h"
#include "block-device/shared-flush.h"
#include "block-device/term.h"
#include "dm-io.h"

struct bdev_batch;
struct bdev_io;
struct io_uring_sqe;
struct open_file;
struct pollfd;

/* Size and time of a file.  If they differ from an older stamp, the file was changed in
 * between.
 */
struct bdev_stamp {
  bool valid;                   /* false: the stamp proves nothing */
  uint64_t size;                /* bytes */
  uint64_t mtime;               /* nsec since 1970 */
};

/* What a file that is in use shows of other programs. */
struct bdev_look {
  uint64_t size, atime, mtime, ctime; /* bytes; nsec since 1970 */
  bool is_local;                /* a look never waits, and a write gets its time at once, by our clock */
  bool is_watched;              /* else the next two are always false.  Since the last look: */
  bool opened;                  /* somebody has opened it, when nobody else had it open; and after that, or
                                 * without that, */
  bool closed;                  /* somebody who had it open for writing has closed it */
};

/* Is the file that a device has open still at the path by which it was opened? */
enum bdev_place {
  BDEV_IN_PLACE,                /* yes, or that cannot be found out */
  BDEV_DELETED,                 /* it has no name any more, and nothing is at the path */
  BDEV_MOVED,                   /* it has another name, and nothing is at the path */
  BDEV_UNMOUNTED,               /* its file system has left the path, as by umount -l, and nothing is there */
  BDEV_REPLACED,                /* another file is at the path */
  BDEV_PULLED,                  /* it is a disk that has been taken out */
};

/* The description of the export of a mirror begins with this. */
#define BDEV_MIRROR "dmio mirror of "

/* A disk that is closed for a while may get another name, and another disk its name.  So its gate
 * says where it is opened again, and whether that is the right disk (L7).
 */
struct bdev_gate {
  char *(*locate) (struct bdev_gate *gate); /* the path, to be freed with g_free */
  /* The disk at PATH is open, and nothing has been written.  *ERROR is set as by bdev_open_failed. */
  bool (*admits) (struct bdev_gate *gate, const char *path, char **error);
  void (*free) (struct bdev_gate *gate);
};

/* A range of a device, with flags that hold for all of it. */
struct bdev_extent {
  uint64_t length;              /* bytes, at least 1 */
  bool hole;                    /* not allocated */
  bool zero;                    /* reads as zero */
};

/* How to run an operation so that it does not hold up those on other devices. */
enum bdev_way {
  BDEV_COPY,                    /* bdev_run: only a copy in memory */
  BDEV_SEATED,                  /* the same, but the thread may be caught: see file/timeout/timeout.h */
  BDEV_WAIT,                    /* bdev_run: it may wait for the device */
  BDEV_RING,                    /* through ring.h; bdev_run can do it, too */
  BDEV_START,                   /* bdev_start */
};

/* How long a guarded device has not answered.  Times are nsec. */
struct bdev_silence {
  uint64_t age;                 /* of its oldest request, not counting the time in a queue */
  uint64_t unexcused;           /* the part of that since it was last excused */
  uint64_t timeout;             /* its own, or else the one that was given */
  bool is_busy;                 /* anything is under way, or was left behind and has not ended */
  bool neighbour_hangs;         /* it, or another on its disk or file system, is beyond its timeout */
  uint64_t medium;              /* tells that disk or file system from others */
  uint64_t medium_age;          /* the highest age of the devices there */
};

/* The operations of a kind of device.  Offsets and lengths are in bytes and inside the device.
 * All operations can be called by many threads at the same time, and may block.  They return a
 * negative errno on failure.
 *
 * A device that is used by system calls has the operations from readv to zero.  One that has a
 * thread of its own has start instead.
 *
 * A flush that succeeds means that all changes that had ended before it began are durable.  The
 * kernel or an NBD server reports a loss only once, and perhaps to another flush that is in
 * flight.  So flush.c and nbd-losses.c let all flushes fail then.
 */
struct bdev_ops {
  /* Transfer some bytes.  Returns how many, or 0 at the end of the file.  If FUA is set, writev
   * returns only when the data is durable; not used if fua_by_flush is set.
   */
  ssize_t (*readv) (struct block_device *bdev, const struct iovec *iov,
                    int iovcnt, uint64_t offset);
  ssize_t (*writev) (struct block_device *bdev, const struct iovec *iov,
                     int iovcnt, uint64_t offset, bool fua);
  int (*flush) (struct block_device *bdev);

  /* Needed if can_punch is NOT_TRIED.  Find out whether punch works, without changing data. */
  bool (*try_punch) (struct block_device *bdev);

  /* Make the range read as zero, quickly.  punch frees the space, zero keeps it allocated.
   * -EOPNOTSUPP if the device never can, -EINVAL if it cannot for this range; then writev
   * writes zeroes.
   */
  int (*punch) (struct block_device *bdev, uint64_t offset, uint64_t length);
  int (*zero) (struct block_device *bdev, uint64_t offset, uint64_t length);

  /* Optional: readv and writev through io_uring.  ring_prepare fills in the entry, or returns a
   * negative errno.  ring_result turns the kernel's result into what readv or writev would have
   * returned.
   */
  int (*ring_prepare) (struct block_device *bdev, enum dm_io_op op,
                       const struct iovec *iov, int iovcnt, uint64_t offset,
                       struct io_uring_sqe *sqe);
  ssize_t (*ring_result) (struct block_device *bdev, enum dm_io_op op,
                          ssize_t r);

  /* See bdev_start and bdev_activate. */
  void (*start) (struct bdev_io *io);
  int (*activate) (struct block_device *bdev);
  /* Optional, see poll-devices.h.  Act on what poll has found.  True, with FDS filled in anew, to be polled again. */
  bool (*attend) (struct block_device *bdev, struct pollfd *fds);

  /* Only of a guarded device.  See bdev_way and bdev_run; and hangs.h, for one thread at a time. */
  enum bdev_way (*way) (const struct bdev_io *io);
  int (*run) (struct bdev_io *io, uint64_t *now);
  struct bdev_silence (*silence) (struct block_device *bdev, uint64_t timeout);
  void (*excuse) (struct block_device *bdev);
  void (*give_up) (struct block_device *bdev);

  /* Needed if leg_server is set.  See bdev_claim. */
  int (*claim) (struct block_device *bdev, const struct term_claim *claim, char **error);
  /* Optional.  See bdev_set_mark. */
  int (*set_mark) (struct block_device *bdev, struct replica_mark mark);
  /* Needed if takes_batches can be set.  See bdev_leg_beside. */
  uint64_t (*leg_beside) (struct block_device *bdev);
  /* Optional.  See bdev_renew_cache_id. */
  void (*renew_cache_id) (struct block_device *bdev);
  /* Optional.  See bdev_welcome. */
  void (*welcome) (struct block_device *bdev, bool overwrite);
  /* Needed if leg_server is set.  See bdev_try_connection. */
  void (*try_connection) (struct block_device *bdev);
  /* Optional.  See bdev_unanswered and bdev_time_out. */
  uint64_t (*unanswered) (struct block_device *bdev);
  void (*time_out) (struct block_device *bdev);

  /* Optional.  See bdev_open_beside. */
  struct block_device *(*open_beside) (struct block_device *bdev, const char *suffix);

  /* Optional.  See bdev_grown. */
  void (*grown) (struct block_device *bdev);

  /* Optional.  See bdev_release and bdev_reopen.  They set the field released. */
  int (*release) (struct block_device *bdev);
  int (*reopen) (struct block_device *bdev, char **error);
  /* Optional.  See bdev_is_locked_out. */
  bool (*locked_out) (struct block_device *bdev);

  /* Optional.  See bdev_quiesce, bdev_revive, bdev_flush_again and bdev_stamp. */
  void (*quiesce) (struct block_device *bdev);
  int (*revive) (struct block_device *bdev);
  void (*flush_again) (struct block_device *bdev);
  int (*stamp) (struct block_device *bdev, struct bdev_stamp *stamp);
  /* Optional.  See bdev_glance, bdev_resume, bdev_touch, bdev_touched and bdev_place. */
  void (*glance) (struct block_device *bdev, struct bdev_stamp *stamp);
  void (*resume) (struct block_device *bdev, const struct bdev_stamp *stamp);
  int (*touch) (struct block_device *bdev);
  bool (*touched) (struct block_device *bdev, uint64_t date);
  enum bdev_place (*place) (struct block_device *bdev);
  /* Optional.  See bdev_look.  And needed by what can be truncated: see bdev_untruncate. */
  bool (*look) (struct block_device *bdev, struct bdev_look *look);
  bool (*untruncate) (struct block_device *bdev);

  /* Optional.  Describe the range by up to MAX extents, the last of which may be cut at the end
   * of the range.  Returns how many, at least 1.
   */
  int (*extents) (struct block_device *bdev, uint64_t offset,
                  uint64_t length, struct bdev_extent *extents, int max);
  /* Optional.  Start to read the range into the cache. */
  int (*prefetch) (struct block_device *bdev, uint64_t offset,
                   uint64_t length);
  /* Optional.  See bdev_uncache and bdev_cache_id. */
  bool (*uncache) (struct block_device *bdev, uint64_t offset, uint64_t length);
  uint64_t (*cache_id) (struct block_device *bdev);
  /* Optional.  See bdev_is_thick. */
  bool (*is_thick) (struct block_device *bdev);
  /* Optional.  See bdev_space. */
  struct bdev_space (*space) (struct block_device *bdev);

  void (*close) (struct block_device *bdev);
};

/* Flushes of one device run one at a time.  All callers that come while one is under way share
 * the next.
 */
struct bdev_flush {
  pthread_mutex_t lock;         /* owns the rest; a leaf, not held while the device flushes */
  pthread_cond_t ended_one;
  bool under_way;
  uint64_t begun, ended;        /* how many flushes have begun, and ended */
  uint64_t forgotten;           /* flushes up to this number count as failed: they had begun when
                                 * bdev_flush_again cleared error */
  int error;                    /* of the first flush that failed since then, negative; or 0 */
  unsigned int shared_failures; /* atomic: of shared_flush, that this device has heard of */
};

/* A backend embeds this at the start of its own struct.  The fields are set when the device is
 * opened or claimed, and do not change, except flush and those marked atomic.
 */
struct block_device {
  const struct bdev_ops *ops;
  char *name;
  const struct open_file *file; /* NULL, or shared by the devices that use parts of the same file */
  struct shared_flush *shared_flush; /* of that, if there may be several; else NULL */
  struct bdev_gate *gate;       /* NULL, or set before its first use; freed with the device */
  uint64_t size;                /* atomic: bytes, see bdev_size; a partial last sector is unused */
  uint64_t needed_size;         /* atomic: its user will not believe it after a restart if it has fewer bytes; or 0.
                                 * That makes writes to a file cheaper: see regular-file.c */
  bool read_only;
  bool rotational;
  bool endless;                 /* a character device: size is only an upper limit */
  bool in_use;                  /* of BDEV_NO_LOCK: another program had it locked for writing
                                 * when it was opened */
  bool always_waits;            /* transfers are never just a copy in memory */
  uint64_t late;                /* nsec for which a server may still do changes after their
                                 * connection has ended; 0: no server, or a leg server (T2) */
  const struct term_report *leg_server; /* what it has said of itself; NULL: no server that obeys terms */
  const char *mirror;           /* if its server is a mirror: what follows BDEV_MIRROR in its description; else NULL */
  uint64_t term_count;          /* atomic: of the term in its last connections to a leg server */
  uint64_t replica;             /* atomic: see bdev_replica */
  uint64_t mark;                /* atomic: see bdev_mark */
  uint64_t heard_at;            /* atomic: see bdev_heard_at */
  bool has_old_changes;         /* atomic: set if the cache of its leg server may have writes of an earlier user.  Until
                                 * a flush resets it, the device fails if that server is back with another cache */
  bool has_met_other;           /* atomic: see bdev_has_met_other */
  bool has_met_member;          /* atomic, with that: it has the label of another member of this mirror */
  bool takes_batches;           /* atomic: see bdev_takes_batches */
  bool outbid;                  /* atomic: see bdev_is_outbid */
  bool is_key_refused;          /* atomic: the last try to connect again has failed on the pre-shared key */
  bool cannot_connect;          /* atomic: the last try to make a further connection to its leg server has failed */
  struct block_device *whole;   /* of a window or an overlay: the device below it */
  bool zeroes_may_fill;         /* its server may refuse to zero fast, or allocate space for zeroes:
                                 * see sparse-zero.c */
  bool may_fill;                /* it may have holes, and then a write there can find no room (E10) */
  bool fua_by_flush;            /* FUA is a flush after the write */
  unsigned int block_size;      /* dm_bdev_block_size */
  size_t mem_align;             /* alignment of buffer addresses, at most a page; 1: lengths and
                                 * offsets need no alignment either */

  /* atomic: the device cannot be reached now, but perhaps later. */
  bool offline;
  /* atomic: who has set check_return has to look at the disk of a server that was away, even if
   * nothing can have been lost: it may be another disk, or an old one.  When the server is back,
   * RETURNED is set, and the device stays offline until bdev_revive, except for a thread that has
   * set bdev_examining.
   */
  bool check_return, returned;
  /* atomic: until this time (clock_now) the server may still do changes whose connection has
   * ended (S5).  Set before these changes are reported as failed.
   */
  uint64_t late_until;
  /* atomic: all I/O fails until bdev_revive has succeeded.  Not set if only a flush has failed:
   * then only flushes fail.
   */
  bool failed;
  bool released;                /* atomic: see bdev_release */
  bool pulled;                  /* atomic: see bdev_is_pulled */
  bool given_up;                /* atomic: see bdev_is_given_up */
  bool shrunk;                  /* atomic: see bdev_is_truncated */
  unsigned int losses;          /* atomic: see window_tell_loss */
  unsigned int reopenings;      /* atomic: see bdev_reopenings */
  bool cannot_flush;            /* atomic: see bdev_cannot_flush */
  bool cannot_zero;             /* atomic: see bdev_cannot_zero */
  bool hides_holes;             /* atomic: its server has no block status, so all extents are data */

  /* atomic: does punch work?  NOT_TRIED until somebody needs to know, so that a device that is
   * opened and then refused is not touched.
   */
  enum { CANNOT_PUNCH, CAN_PUNCH, NOT_TRIED } can_punch;
  /* atomic, if zeroes_may_fill: the server has done a fast zero since it was last connected to. */
  bool has_punched;
  /* atomic, if zeroes_may_fill: a flush has failed, so the server's cache may hold what its disk
   * does not.
   */
  bool cache_in_doubt;
  /* atomic: grows with each write that took longer than a copy in memory, shrinks with each
   * other; see run.c.
   */
  int slow_writes;

  struct bdev_flush flush;
  struct request_age age;       /* of operations through dm-io */
};

/* Initialize the common part; the backend then sets the fields that differ.  Until bdev_fini
 * this keeps the workers of the library and one bounce page in reserve.  NAME is copied.
 * Returns 0 or -ENOMEM.
 */
extern int bdev_init (struct block_device *bdev, const struct bdev_ops *ops,
                      const char *name, uint64_t size);
extern void bdev_fini (struct block_device *bdev);

/* Flags of requests for the library and the plugins only; neither goes with DM_IO_NO_UNMAP.
 *
 * - BDEV_FAST_ZERO, of write zeroes: only if every region can do it without writing data.  Else
 *   the result of each is BDEV_REFUSED, and none is changed.  A region that turns out slow when
 *   others have been changed is zeroed all the same, and its result is BDEV_DONE_SLOWLY.
 *   Of a discard: if it does nothing, the result of each region is BDEV_REFUSED.
 * - BDEV_SPARSE, of write zeroes: allocate no space, even if the device has to be read for that.
 *
 * These two results are no failures of the device, and lie above all errnos.
 */
#define BDEV_FAST_ZERO (1U << 30)
#define BDEV_SPARSE (1U << 29)
#define BDEV_REFUSED 4096
#define BDEV_DONE_SLOWLY 4097
/* Only from bdev_run to dm-io: the thread was caught, and its deputy has taken over. */
#define BDEV_CAUGHT 4098
/* Only of an operation with a batch, and no failure of the device: any part of that may have been done, or none.  The
 * parts have to be repeated one by one, which shows whether one fails.
 */
#define BDEV_REPEAT 4099

/* One operation on one device. */
struct bdev_io {
  struct block_device *bdev;
  enum dm_io_op op;
  unsigned int flags;           /* DM_IO_FUA, ... */
  uint64_t offset;              /* bytes */
  uint64_t length;
  struct memory_cursor data;    /* of read and write; advanced by the transfer */
  unsigned int generation;      /* see request_age_begin */

  /* For bdev_start: called exactly once, when the operation has ended, with 0 or a positive
   * errno.  That may be in a thread of the device, and before bdev_start returns.  It must not
   * wait for I/O, start any, or take a lock that is held when bdev_start is called.
   */
  void (*done) (struct bdev_io *io, int error);
  struct bdev_attendance *attendance; /* for bdev_start: NULL, or see poll-devices.h */
  /* For bdev_start on a device that takes batches: NULL, or what a flush, or a write without flags of at most
   * BATCH_MOST_WRITE bytes in one piece of memory, takes along.  The device resets it.
   */
  const struct bdev_batch *batch;
  /* The rest belongs to the device from bdev_start until done is called. */
  struct bdev_io *next;
  bool waiting, examines;
  bool is_alone;                /* it shares its batch with no other */
  unsigned int stage, pending;
  int error;
};

extern enum bdev_way bdev_way (const struct bdev_io *io);

/* See struct block_device. */
extern __thread bool bdev_examining;

static inline struct block_device *
bdev_whole (const struct block_device *bdev)
{
  while (bdev->whole != NULL)
    bdev = bdev->whole;
  return (struct block_device *) bdev;
}

static inline bool
bdev_is_on_server (const struct block_device *bdev)
{
  bdev = bdev_whole (bdev);
  return bdev->late != 0 || bdev->leg_server != NULL;
}

/* Could a host that takes over use the device? */
enum bdev_reach {
  BDEV_LOCAL,
  BDEV_UNFENCED,                /* its server knows no terms, which rules a takeover out */
  BDEV_CLOSED,                  /* its leg server has not taken the last new connection */
  BDEV_SHARED,
};

static inline enum bdev_reach
bdev_reach (const struct block_device *bdev)
{
  bdev = bdev_whole (bdev);
  if (bdev->leg_server == NULL)
    return bdev->late != 0 ? BDEV_UNFENCED : BDEV_LOCAL;
  return __atomic_load_n (&bdev->cannot_connect, __ATOMIC_RELAXED) ? BDEV_CLOSED : BDEV_SHARED;
}

/* Bring that up to date, by a connection that claims nothing.  Waits for the server. */
static inline void
bdev_try_connection (struct block_device *bdev)
{
  bdev = bdev_whole (bdev);
  if (bdev->ops != NULL && bdev->ops->try_connection != NULL && bdev->leg_server != NULL)
    bdev->ops->try_connection (bdev);
}

/* For how many nsec its server has left the oldest command unanswered; 0 if that is not known.  Never waits. */
static inline uint64_t
bdev_unanswered (struct block_device *bdev)
{
  bdev = bdev_whole (bdev);
  return bdev->ops != NULL && bdev->ops->unanswered != NULL ? bdev->ops->unanswered (bdev) : 0;
}

/* Let that command time out now, unless its answer has come.  Only after bdev_unanswered was not 0.  Never waits. */
static inline void
bdev_time_out (struct block_device *bdev)
{
  bdev = bdev_whole (bdev);
  bdev->ops->time_out (bdev);
}

static inline bool
bdev_is_guarded (const struct block_device *bdev)
{
  return bdev->ops != NULL && bdev->ops->give_up != NULL;
}

/* True if requests to it were left behind (P2).  Until they have ended, all others fail at once, with ETIMEDOUT. */
static inline bool
bdev_is_given_up (const struct block_device *bdev)
{
  return __atomic_load_n (&bdev_whole (bdev)->given_up, __ATOMIC_SEQ_CST);
}
#define BDEV_HANGS "does not answer; try again when it does"

/* Can the device not be reached or used now? */
static inline bool
bdev_is_away (const struct block_device *bdev)
{
  bdev = bdev_whole (bdev);
  return __atomic_load_n (&bdev->offline, __ATOMIC_RELAXED) || __atomic_load_n (&bdev->failed, __ATOMIC_RELAXED);
}

/* True while the device is writable and its server offers neither flush nor FUA, so that nothing
 * makes a write durable.  Of a server that is away, what it last offered counts.  Does not wait.
 */
static inline bool
bdev_cannot_flush (const struct block_device *bdev)
{
  return __atomic_load_n (&bdev->cannot_flush, __ATOMIC_RELAXED);
}

/* True of a server that gets zeroes only as data.  So no request makes a hole there. */
static inline bool
bdev_cannot_zero (const struct block_device *bdev)
{
  return __atomic_load_n (&bdev->cannot_zero, __ATOMIC_RELAXED);
}

static inline bool
bdev_has_returned (const struct block_device *bdev)
{
  return __atomic_load_n (&bdev_whole (bdev)->returned, __ATOMIC_ACQUIRE);
}

/* Run an operation whose way is not BDEV_START, and wait until it has ended.
 * Returns 0 or a positive errno.  *NOW is clock_now before, and is set to that afterwards: so operations that follow
 * each other read the clock only once each.
 */
extern int bdev_run (struct bdev_io *io, uint64_t *now);
/* For a guard: the same by system calls of this thread; have plain writes been more than copies in memory; and let those
 * who wait in bdev_stamp see that the device is given up.
 */
extern int bdev_run_here (struct bdev_io *io, uint64_t *now);
extern bool bdev_writes_are_slow (const struct block_device *bdev);
extern void bdev_wake_stampers (struct block_device *bdev);

/* Run a flush that begins after this call, and wait until it has ended, on a device that is
 * used by system calls.  Callers that come while a flush is under way share the next.  Returns
 * 0 or a negative errno.
 */
extern int bdev_flush (struct block_device *bdev);

/* Start the threads of the device now, not with the first operation, so that it looks after its
 * connection from now on.  To be called only after a fork.  Returns 0 or a negative errno.
 */
extern int bdev_activate (struct block_device *bdev);

/* End the threads of the device, and the calling thread's io_uring, so that the process can
 * fork.  The next operation, or bdev_activate, starts them again.  No operation may be in
 * flight.  See also workers_quiesce.
 */
extern void bdev_quiesce (struct block_device *bdev);

/* Have a leg server obey the term of CLAIM, which must live as long as the device.  Until then the device is read-only.
 * When it returns 0, no request of an earlier term can land there any more (T2).  To be called once, with no operation
 * in flight; for other devices it does nothing.  Else it returns a negative errno, with a message in *ERROR, to be
 * freed with g_free, and the device has to be closed.  -EBUSY: bdev->leg_server has a term that supersedes this one.
 * -EXDEV: it has the label of something else than CLAIM is for, and has not been touched (Q1).
 */
extern int bdev_claim (struct block_device *bdev, const struct term_claim *claim, char **error);

static inline bool
bdev_is_unclaimed (const struct block_device *bdev)
{
  return bdev->leg_server != NULL && bdev->read_only;
}

/* The id in the label of its leg server, or 0. */
static inline uint64_t
bdev_replica (const struct block_device *bdev)
{
  return __atomic_load_n (&bdev_whole (bdev)->replica, __ATOMIC_RELAXED);
}

/* The number of the last checkpoint in that label (L2), from 1 on; 0 if its server keeps none. */
static inline uint64_t
bdev_mark (const struct block_device *bdev)
{
  return __atomic_load_n (&bdev_whole (bdev)->mark, __ATOMIC_RELAXED);
}

/* True if it was claimed for a mirror with a log, and its leg server is of a release that keeps none. */
static inline bool
bdev_is_on_old_server (const struct block_device *bdev)
{
  return bdev->leg_server != NULL && !bdev_whole (bdev)->read_only && bdev_mark (bdev) == 0;
}

/* Raise that durably, on a device that has one, and is claimed.  Returns 0; or a negative errno, also if the server may
 * have lost its cache since the device was connected.  Waits for the server.
 */
static inline int
bdev_set_mark (struct block_device *bdev, uint64_t mark)
{
  return bdev->ops->set_mark (bdev, (struct replica_mark) { .number = mark });
}

/* The same, but tell its server that a CHECKPOINT begins; or, with SECTORS, has ended: see REPLICA_RECENT. */
static inline int
bdev_tell_checkpoint (struct block_device *bdev, uint64_t checkpoint, sector_t sectors)
{
  return bdev->ops->set_mark (bdev, (struct replica_mark) { .checkpoint = checkpoint, .sectors = sectors });
}

/* True if it is claimed, and its leg server took batches (batch.h) when it was last connected to. */
static inline bool
bdev_takes_batches (const struct block_device *bdev)
{
  return __atomic_load_n (&bdev->takes_batches, __ATOMIC_RELAXED);
}

/* If it is the log of a replica whose leg is open, too, and both take batches: the bdev_replica of that leg; else 0.
 * Does not wait.
 */
static inline uint64_t
bdev_leg_beside (struct block_device *bdev)
{
  return bdev_takes_batches (bdev) ? bdev->ops->leg_beside (bdev) : 0;
}

/* When (clock_since_boot) the last request was sent that its server has done; 0: none yet.  An idle one is probed. */
static inline uint64_t
bdev_heard_at (const struct block_device *bdev)
{
  return __atomic_load_n (&bdev_whole (bdev)->heard_at, __ATOMIC_RELAXED);
}

/* True if its leg server was back with another label, an older one, or none.  The device has failed then, and bdev_revive waits
 * for the replica that it had.
 */
static inline bool
bdev_has_met_other (const struct block_device *bdev)
{
  return __atomic_load_n (&bdev->has_met_other, __ATOMIC_ACQUIRE);
}

/* True if its leg server has obeyed a higher term since it was last connected to.  The device has failed then, and
 * bdev_revive waits until the claim has been raised above that.
 */
static inline bool
bdev_is_outbid (const struct block_device *bdev)
{
  return __atomic_load_n (&bdev_whole (bdev)->outbid, __ATOMIC_RELAXED);
}

/* For one who does not rely on what the device held: let it go on with the replica that it has met, unless somebody
 * uses that.  OVERWRITE: even if that is for something else; also for bdev_claim.  The server of a released device is
 * asked what it has, which may take two seconds.
 */
static inline void
bdev_welcome (struct block_device *bdev, bool overwrite)
{
  if (bdev->ops != NULL && bdev->ops->welcome != NULL)
    bdev->ops->welcome (bdev, overwrite);
}

/* True if it can be written, at least after bdev_claim. */
static inline bool
bdev_can_be_written (const struct block_device *bdev)
{
  return !bdev->read_only || bdev->leg_server != NULL;
}

/* Make a device that has failed usable again.  Afterwards it may have lost what was written
 * since its last successful flush, and changes that were in flight may still be done until
 * late_until (S5).  If another file is at the path now, or BDEV_REMAKE has made one, the device
 * uses that, and bdev_touched returns true until the next bdev_stamp.
 *
 * Returns 0, also if the device had not failed, or has returned (see struct block_device), and then
 * it is used from now on; -EAGAIN if it is not possible now, but may be
 * later; or another errno, negative, if it will not be possible until somebody corrects what a
 * warning has named.  Does not wait for a server.
 */
extern int bdev_revive (struct block_device *bdev);

/* The size in bytes: when the device was opened, or when bdev_grown was last called. */
static inline uint64_t
bdev_size (const struct block_device *bdev)
{
  return __atomic_load_n (&bdev->size, __ATOMIC_RELAXED);
}

/* True if the device has no room any more for the BEFORE sectors that REGION had. */
static inline bool
bdev_has_shrunk (const struct io_region *region, sector_t before)
{
  return region->count < before && bdev_size (region->bdev) / DM_IO_SECTOR_SIZE < region->sector + before;
}

/* If the device has become larger, use its new size from now on.  An NBD server tells a new size only
 * to new connections: what it has told the present ones counts.
 */
extern void bdev_grown (struct block_device *bdev);

/* Close the file, or end the connection, so that a disk can be taken out or another program can
 * have it.  The struct stays, as other threads may be using it: all their I/O fails from now on,
 * and bdev_revive returns -EAGAIN until bdev_reopen has succeeded.  A system call that is under
 * way ends on the old file, and keeps that open until then.
 *
 * Returns 0, also if it was released already; 1 if the file stays open since other devices use
 * parts of it; or a negative errno, and then nothing has changed: -EOPNOTSUPP: it could not be
 * opened again.
 */
extern int bdev_release (struct block_device *bdev);

/* True if this process has no right to open the device again, as after nbdkit --user.  Then
 * what is to be used again must not be closed.  False if the file is known to be gone or replaced:
 * nothing is saved by keeping that.  Waits no longer than stat.
 */
extern bool bdev_is_locked_out (struct block_device *bdev);

/* Open a released device again, under the same name and with its lock; bdev_revive then makes it
 * usable.  If that is not certain to be the file that was released, unchanged, bdev_touched
 * returns true until the next bdev_stamp.  With BDEV_REMAKE, a file that is gone is created again.
 * A file or disk may have become larger; bdev_size stays as it was.
 * Waits until an NBD server is connected, or its timeout is over.  Returns 0, also if the device
 * is not released; or a negative errno with *ERROR set as by bdev_open_failed.
 */
extern int bdev_reopen (struct block_device *bdev, char **error);

static inline bool
bdev_is_released (const struct block_device *bdev)
{
  return __atomic_load_n (&bdev->released, __ATOMIC_ACQUIRE);
}

/* True if bdev_place has found that its disk was taken out.  It has failed then, until bdev_reopen. */
static inline bool
bdev_is_pulled (const struct block_device *bdev)
{
  return __atomic_load_n (&bdev_whole (bdev)->pulled, __ATOMIC_ACQUIRE);
}

/* How often a file or disk has been opened anew.  While that stays the same, its lock has kept other servers out. */
static inline unsigned int
bdev_reopenings (const struct block_device *bdev)
{
  return __atomic_load_n (&bdev_whole (bdev)->reopenings, __ATOMIC_ACQUIRE);
}

/* Connect, for reading, to what the server of BDEV has under the name of its export with SUFFIX (replica.h).
 * NULL if that fails, which is logged.  To be closed with dm_bdev_close.
 */
static inline struct block_device *
bdev_open_beside (struct block_device *bdev, const char *suffix)
{
  bdev = bdev_whole (bdev);
  return bdev->ops != NULL && bdev->ops->open_beside != NULL ? bdev->ops->open_beside (bdev, suffix) : NULL;
}

/* True if its file was found truncated while it was open.  It has failed then, and what it held
 * stays lost, even if the file gets its size back.
 */
static inline bool
bdev_is_truncated (const struct block_device *bdev)
{
  return __atomic_load_n (&bdev->shrunk, __ATOMIC_RELAXED);
}

/* For one who will compare all of it: use a truncated file again if it has its size back, as if bdev_revive
 * had opened another.  False if it is still too short.
 */
static inline bool
bdev_untruncate (struct block_device *bdev)
{
  return !bdev_is_truncated (bdev) || (bdev->ops != NULL && bdev->ops->untruncate != NULL && bdev->ops->untruncate (bdev));
}

/* False if the device is no file, shares that with another, or is released.  By one thread at a time.  Waits
 * no longer than fstat.
 */
static inline bool
bdev_can_look (const struct block_device *bdev)
{
  return bdev->ops != NULL && bdev->ops->look != NULL;
}

static inline bool
bdev_look (struct block_device *bdev, struct bdev_look *look)
{
  return bdev_can_look (bdev) && bdev->ops->look (bdev, look);
}

/* After a failed flush: let flushes succeed again.  To be called before everything that may
 * have been lost is written again.
 */
extern void bdev_flush_again (struct block_device *bdev);

/* True if its next flush is going to fail, as that of another part of its file has.  Does not wait. */
extern bool bdev_shares_failure (const struct block_device *bdev);

/* The parts of a disk have one cache, so a flush of any part covers them all.  A ticket stands for the writes to BDEV
 * that have ended; it is 0 unless BDEV is such a part, with direct I/O.  The second function is true if a flush has
 * covered these writes since, and none has failed.  Neither waits.
 */
extern uint64_t bdev_flush_ticket (const struct block_device *bdev);
extern bool bdev_was_flushed (struct block_device *bdev, uint64_t ticket);

/* Flush the device and get its stamp, which is durable: a crash does not set size and time
 * back.  Returns 0 or a negative errno.  Devices without stamps are not flushed, and *STAMP is
 * not valid.
 */
extern int bdev_stamp (struct block_device *bdev, struct bdev_stamp *stamp);

/* Get the stamp without a flush: a crash may set size and time back.  Waits no longer than
 * fstat.
 */
extern void bdev_glance (struct block_device *bdev, struct bdev_stamp *stamp);

/* The same, in place of the first bdev_stamp, where an earlier process has left writes in the cache: the next flush makes
 * the time durable, and so do later ones until it has changed.
 */
extern void bdev_resume (struct block_device *bdev, struct bdev_stamp *stamp);

/* Give the file a new time, so that it differs from all its older stamps although its data is
 * the same.  The next flush makes that durable.  Returns 0, also for devices without stamps, or
 * a negative errno.
 */
extern int bdev_touch (struct block_device *bdev);

/* True if the device may have been changed since DATE (clock_date), or if bdev_revive has
 * opened another file since the last bdev_stamp.  Always false for devices without stamps.
 * Waits no longer than fstat.
 */
extern bool bdev_touched (struct block_device *bdev, uint64_t date);

/* True if the device has stamps, so that bdev_stamp and bdev_touched can show changes. */
extern bool bdev_shows_changes (const struct block_device *bdev);

/* Is the device's file still at its path?  A file can be deleted, moved or replaced while it is
 * open.  What is written to it then is lost when it is closed, or goes to a place where nobody
 * looks for it.
 */
extern enum bdev_place bdev_place (struct block_device *bdev);

/* Start the operation on a device with a thread of its own.  io->done is called when it has
 * ended.
 */
extern void bdev_start (struct bdev_io *io);

/* Like the operations of these names, but they work for every device. */
extern int bdev_extents (struct block_device *bdev, uint64_t offset,
                         uint64_t length, struct bdev_extent *extents,
                         int max);
/* Round extents to whole blocks; the first extent has to begin at a block.  A block that is
 * partly data counts as data.  The end may move by less than a block.  Returns how many extents
 * are left, at least 1.
 */
extern int bdev_round_extents (struct bdev_extent *extents, int n,
                               uint64_t block_size);
extern int bdev_prefetch (struct block_device *bdev, uint64_t offset,
                          uint64_t length);
/* Let the next read of this range come from the disk and not from a cache, as far as that is possible.
 * True if it will, or if there is no cache apart from the medium.  False if a server has the data, also that
 * of a network file system; and if a page of the range stays in the cache, because it or a neighbour in its
 * folio was written since the last flush.  Does not flush.
 */
extern bool bdev_uncache (struct block_device *bdev, uint64_t offset, uint64_t length);

/* Identifies the cache that holds the device's unflushed writes.  If two processes get the same id, the second
 * sees all that the first wrote: it is the same boot, and the same file in a file system that has stayed
 * mounted, or a disk that has stayed attached; or one process of a leg server has had it open, and no flush has failed.
 * 0 if nothing can be said, as of another server or a released device.
 * Ids are hashes, of as many bits as the log has room for.  Waits no longer than fstat.
 */
#define BDEV_MAX_CACHE_ID UINT32_MAX
extern uint64_t bdev_cache_id (struct block_device *bdev);

/* A failed flush gives a leg server another cache id, and ends no connection.  Ask for that id, so that a loss which
 * the caller has recorded does not count again.  May take two seconds.
 */
static inline void
bdev_renew_cache_id (struct block_device *bdev)
{
  if (bdev->ops->renew_cache_id != NULL)
    bdev->ops->renew_cache_id (bdev);
}

/* True if it is a file that has space for all its bytes, even where its extents show holes.  Waits no
 * longer than fstat.
 */
extern bool bdev_is_thick (struct block_device *bdev);

/* Of a file, also on a leg server: that is asked, which may take two seconds. */
static inline struct bdev_space
bdev_space (struct block_device *bdev)
{
  return bdev->ops != NULL && bdev->ops->space != NULL ? bdev->ops->space (bdev) : (struct bdev_space) { 0 };
}

/* True if this errno, positive, says that a file system is full, or a quota is used up. */
static inline bool
bdev_lacks_room (int error)
{
  return error == ENOSPC || error == EDQUOT;
}

/* True if the device can discard, and can quickly write zeroes without DM_IO_NO_UNMAP.  The
 * first call may block.
 */
extern bool bdev_can_punch (struct block_device *bdev);

/* Pages for data on its way to or from a device that cannot use the caller's memory.  dm_io_get
 * adds to this reserve.
 */
extern struct mempool bdev_bounce_pages;

/* Flags of dm_bdev_open for the library and the plugin only.
 *
 * - BDEV_NO_LOCK, with DM_BDEV_READ_ONLY: read a file without locking it, also while others
 *   write to it.
 * - BDEV_IN_PARTS: the same file or block device can be opened several times, always with this
 *   flag, for different parts of it.  The first open decides whether transfers are direct.  The
 *   field file of all these devices is the same.  The caller must see to it that the parts do
 *   not overlap.
 * - BDEV_REMAKE: if the file was deleted, bdev_revive creates it again, with the same size,
 *   owner and permissions, and all zero.
 * - BDEV_GUARDED: a file or disk gets a guard (file/timeout/timeout.h); with BDEV_OWN_TIMEOUT, for the timeout of the options.
 * - BDEV_SIDECAR: the file is no leg of any server, so nobody takes an open for an edit (S6).
 */
#define BDEV_SIDECAR (1U << 25)
#define BDEV_NO_LOCK (1U << 31)
#define BDEV_IN_PARTS (1U << 30)
#define BDEV_REMAKE (1U << 29)
#define BDEV_GUARDED (1U << 26)
#define BDEV_OWN_TIMEOUT (1U << 27)

/* For the operation locked_out: true if access to PATH, with a MODE of access(2), is denied. */
extern bool bdev_is_denied (const char *path, int mode);

/* Report why a device could not be opened: set errno to ERR and, if ERROR is not NULL, *ERROR
 * to this message, which the caller frees with free.
 */
extern void bdev_open_failed (int err, char **error, const char *fmt, ...)
  __attribute__ ((__format__ (__printf__, 3, 4)));

#endif /* DMIO_BLOCK_DEVICE_H */
