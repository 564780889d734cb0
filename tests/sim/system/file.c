/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Files and disks as devices, instead of lib/block-device/file and like it: a device keeps its
 * inode whatever happens to the path, until it is revived or opened again.  A hang blocks the fiber
 * that makes the call.  The product's own timeout layer lies on top: see timeout/.
 */

#include <config.h>

#include <errno.h>
#include <string.h>
#include <sys/uio.h>
#include <unistd.h>

#include "block-device/file/block-device-file.h"
#include "block-device/file/file-bdev.h"
#include "block-device/file/timeout/probe.h"
#include "descriptors.h"

/* No disk hangs for so long. */
#define EXIT_NSEC (200 * SECOND)

WRAP (preadv2);

struct sim_lock {
  struct open_file file;
  struct sim_process *process;
  unsigned int attachment;
};

struct file {
  union {
    struct block_device bdev;
    struct file_bdev base; /* the timeout layer reads fd, file, direct and path */
  };
  struct file *next;
  struct sim_process *process;
  struct sim_medium *medium;
  struct sim_lock *lock; /* NULL with BDEV_NO_LOCK */
  const char *node;      /* the name of its disk */
  unsigned int attachment, flags;
  bool is_closed, is_renewed;
  struct stat left;   /* when it was released */
  unsigned int calls; /* that wait for the medium */
};

uint64_t sim_flush_latency;

static struct file *files;

void
sim_files_reset (void)
{
  files = NULL;
  sim_flush_latency = 0;
}

struct sim_medium *
sim_opened_as (const struct sim_process *process, const char *name)
{
  for (const struct file *f = files; f != NULL; f = f->next)
    if (f->process == process && f->lock != NULL && !f->bdev.released &&
        strcmp (f->base.path, name) == 0)
      return f->medium;
  return NULL;
}

bool
sim_has_dead_device (const struct sim_process *process, const struct sim_drive *drive)
{
  for (const struct file *f = files; f != NULL; f = f->next)
    if (f->process == process && f->medium->drive == drive && !f->bdev.released &&
        (f->attachment != drive->attachment || f->medium->links == 0 || f->bdev.given_up))
      return true;
  return false;
}

bool
sim_has_locked (const struct sim_process *process, const struct sim_drive *drive)
{
  for (const struct file *f = files; f != NULL; f = f->next)
    if (f->process == process && f->medium->drive == drive && f->lock != NULL && !f->bdev.released)
      return true;
  return false;
}

bool
sim_is_device_name_free (const char *path)
{
  for (const struct file *f = files; f != NULL; f = f->next)
    if (f->process->is_alive && !f->bdev.released && strcmp (f->node, path) == 0)
      return false;
  return names_find (path).type == NODE_NONE;
}

static const char *
find_open (const struct sim_process *process)
{
  for (const struct file *f = files; f != NULL; f = f->next)
    if (f->process == process)
      return f->bdev.name;
  return NULL;
}

const char *
sim_left_open (const struct sim_process *process)
{
  const uint64_t until = sim_now + EXIT_NSEC;

  while (find_open (process) != NULL && sim_block (&sim_announcements, until, "a close"))
    continue;
  return find_open (process);
}

static struct file *
file_of (const struct block_device *bdev)
{
  struct file *f = (struct file *)bdev;

  if (f->is_closed)
    sim_fail ("%s is used although it is closed", f->medium->name);
  return f;
}

/*----------------------------------------------------------------------
 * Faults
 */

static void
mark (bool *has_struck)
{
  if (has_struck != NULL)
    *has_struck = true;
}

static void
tell (const char *event, const struct sim_medium *m, uint64_t offset)
{
  sim_on_event (event, m != NULL ? m->drive : NULL, m, offset);
}

static int
error_by (const struct sim_fault *fault, unsigned int kind)
{
  if (!(fault->kinds & kind) || sim_now >= fault->until || !chance (fault->percent))
    return 0;
  mark (fault->has_failed);
  return fault->error;
}

int
sim_fault_error (const struct sim_medium *m, unsigned int kind)
{
  const int error =
    m->drive->is_read_only && kind != SIM_READS ? EROFS : error_by (&m->fault, kind);

  return error != 0 ? error : error_by (&m->drive->fault, kind);
}

static bool
is_dead (const struct file *f)
{
  return f->bdev.released || f->attachment != f->medium->drive->attachment;
}

void
sim_await_hang (struct sim_medium *m)
{
  const uint64_t until = MAX (m->fault.hangs_until, m->drive->fault.hangs_until);

  if (sim_now < MAX (m->fault.hangs_until, m->fault.slow_until))
    mark (m->fault.has_hung);
  if (sim_now < MAX (m->drive->fault.hangs_until, m->drive->fault.slow_until))
    mark (m->drive->fault.has_hung);
  if (m->fault.hangs_once)
    m->fault.hangs_until = 0;
  if (m->drive->fault.hangs_once)
    m->drive->fault.hangs_until = 0;
  if (until > sim_now)
    sim_block (NULL, until, "a hanging disk");
}

/* For calls that transfer no data.  Returns 0 or an errno. */
static int
await_answer (struct file *f)
{
  f->calls++;
  sim_await_hang (f->medium);
  sim_yield ();
  f->calls--;
  return is_dead (f) ? EIO : 0;
}

bool
sim_is_local (struct sim_drive *drive)
{
  if (drive->cache == CACHE_UNDECIDED)
    drive->cache = drive->disk == NULL && chance (15) ? CACHE_REMOTE : CACHE_LOCAL;
  return drive->cache == CACHE_LOCAL;
}

/* As file_of, for calls that a local file system answers from memory. */
static struct file *
ask (const struct block_device *bdev)
{
  struct file *f = file_of (bdev);

  if (f->medium->drive->cache == CACHE_REMOTE)
    await_answer (f);
  return f;
}

/* The time of an operation passes.  Returns its error, or 0. */
static int
await_medium (struct file *f, unsigned int kind)
{
  struct sim_medium *m = f->medium;

  f->calls++;
  sim_await_hang (m);
  if (kind == SIM_FLUSHES && sim_flush_latency > 0)
    sim_sleep (sim_flush_latency);
  if (kind == SIM_FLUSHES && sim_now < m->drive->fault.flushes_until)
    sim_block (NULL, m->drive->fault.flushes_until, "a long flush");
  if (sim_now < MAX (m->fault.slow_until, m->drive->fault.slow_until))
    sim_sleep (pick (0, 400) * MSEC);
  else if (chance (kind == SIM_FLUSHES ? 70 : 25))
    sim_sleep (pick (1, 60) * USEC);
  else
    sim_yield ();
  f->calls--;
  if (f->bdev.given_up)
    sim_count ("a request is left behind");
  if (f->bdev.given_up && sim_locals ()->request != NULL)
    sim_count ("a client is caught in a write");
  return is_dead (f) ? EIO : sim_fault_error (m, kind);
}

/*----------------------------------------------------------------------
 * Requests
 */

static void
check_range (const struct file *f, uint64_t offset, uint64_t length)
{
  if (offset + length > bdev_size (&f->bdev) || (offset | length) % f->bdev.block_size != 0)
    sim_fail ("bad range on %s: %" G_GUINT64_FORMAT "+%" G_GUINT64_FORMAT, f->bdev.name, offset,
              length);
}

static ssize_t
file_readv (struct block_device *bdev, const struct iovec *iov, int n, uint64_t offset)
{
  struct file *f = file_of (bdev);

  tell ("read", f->medium, offset);
  int error = await_medium (f, SIM_READS);

  check_range (f, offset, iov->iov_len);
  if (error == 0)
    error = medium_read (f->medium, offset, iov->iov_len, iov->iov_base);
  probe_note_answer ();
  return error != 0 ? -error : (ssize_t)iov->iov_len;
}

/* The timeout layer's read from the page cache, which may have the data even during a hang. */
ssize_t
__wrap_preadv2 (int fd, const struct iovec *iov, int n, off_t offset, int flags)
{
  const struct file *f = files;

  while (f != NULL && (f->process != sim_process () || f->base.fd != fd))
    f = f->next;
  g_assert (f != NULL && n == 1 && flags == RWF_NOWAIT);
  check_range (f, offset, iov->iov_len);
  sim_yield ();
  if (chance (60) && !is_dead (f) &&
      sim_now >= MAX (f->medium->fault.until, f->medium->drive->fault.until) &&
      medium_read (f->medium, offset, iov->iov_len, iov->iov_base) == 0)
    return (ssize_t)iov->iov_len;
  errno = EAGAIN;
  return -1;
}

/* In any order, and in parts between which others run: so a crash tears it anywhere.  One that
 * fails may have been done in part.
 */
static int
change (struct file *f, uint64_t offset, uint64_t length, const char *data, bool punches)
{
  const uint32_t unit = f->bdev.block_size;
  const uint64_t cut = chance (25) ? (uint64_t)pick (0, length / unit) * unit : 0;
  /* A block of which each half is punched alone would keep its room. */
  const uint64_t split = punches ? cut - MIN (cut, (offset + cut) % BLOCK) : cut;
  const uint64_t parts[2][2] = { { 0, split }, { split, length - split } };
  const unsigned int first = chance (50);

  check_range (f, offset, length);
  sim_trace ("%s: %s %" G_GUINT64_FORMAT "+%" G_GUINT64_FORMAT, f->bdev.name,
             data != NULL ? "write" : "zero", offset / SECTOR, length / SECTOR);
  tell ("write", f->medium, offset);
  for (unsigned int i = 0; i < 2; i++) {
    const uint64_t at = parts[first ^ i][0], n = parts[first ^ i][1];
    int error = n > 0 ? await_medium (f, SIM_WRITES) : 0;

    if (error == 0 && n > 0 && punches)
      medium_punch (f->medium, offset + at, n);
    else if (error == 0 && n > 0)
      error = medium_write (f->medium, offset + at, n, data != NULL ? data + at : NULL);
    if (error != 0) {
      sim_trace ("%s: that fails: %s", f->bdev.name, g_strerror (error));
      return -error;
    }
    if (n > 0)
      tell (i == 0 && n < length ? "half-written" : "written", f->medium, offset);
  }
  return 0;
}

static ssize_t
file_writev (struct block_device *bdev, const struct iovec *iov, int n, uint64_t offset, bool fua)
{
  const int r = change (file_of (bdev), offset, iov->iov_len, iov->iov_base, false);

  return r < 0 ? r : (ssize_t)iov->iov_len;
}

static int
file_punch (struct block_device *bdev, uint64_t offset, uint64_t length)
{
  return change (file_of (bdev), offset, length, NULL, true);
}

static int
file_zero (struct block_device *bdev, uint64_t offset, uint64_t length)
{
  return change (file_of (bdev), offset, length, NULL, false);
}

int
file_flush (struct block_device *bdev)
{
  struct file *f = file_of (bdev);

  tell ("flush", f->medium, SIM_WHOLE);
  const uint64_t version = f->medium->version;
  const int error = await_medium (f, SIM_FLUSHES);

  sim_trace ("%s: flush%s", bdev->name, error != 0 ? " fails" : "");
  if (error == 0)
    medium_flush (f->medium, version);
  else if (!is_dead (f))
    medium_fail_flush (f->medium);
  else
    f->medium->was_opaque = true;
  tell ("flushed", f->medium, SIM_WHOLE);
  return -error;
}

/* For a device without a timeout layer. */
static enum bdev_way
file_way (const struct bdev_io *io)
{
  return chance (30) && io->op != DM_IO_FLUSH ? BDEV_COPY : BDEV_WAIT;
}

/*----------------------------------------------------------------------
 * Questions
 */

static int
file_extents (struct block_device *bdev, uint64_t offset, uint64_t length,
              struct bdev_extent *extents, int max)
{
  const int error = await_answer (file_of (bdev));
  const struct sim_medium *m = file_of (bdev)->medium;
  int n = 0;

  for (uint64_t at = offset; error == 0 && n < max && at < offset + length; n++) {
    uint64_t end = medium_next_allocated (m, at / BLOCK);
    const bool is_hole = end > at / BLOCK;

    while (!is_hole && end * BLOCK < offset + length && medium_is_allocated (m, end))
      end++;
    extents[n] = (struct bdev_extent){ MIN (end * BLOCK, offset + length) - at, is_hole, is_hole };
    at += extents[n].length;
  }
  return error != 0 ? -error : n;
}

static bool
file_uncache (struct block_device *bdev, uint64_t offset, uint64_t length)
{
  struct file *f = file_of (bdev);

  return await_answer (f) == 0 &&
         (medium_uncache (f->medium, offset, length) || f->medium->drive->disk != NULL);
}

static uint64_t
file_cache_id (struct block_device *bdev)
{
  const struct file *f = ask (bdev);
  const uint64_t drive = f->medium->drive->number + SIM_MAX_DRIVES * (uint64_t)f->attachment;

  return is_dead (f) ? 0 : 1 + (f->medium->inode + drive * 1000003) % BDEV_MAX_CACHE_ID;
}

static bool
file_is_thick (struct block_device *bdev)
{
  return medium_count_allocated (file_of (bdev)->medium) * BLOCK >= file_of (bdev)->medium->size;
}

static struct bdev_space
file_space (struct block_device *bdev)
{
  const struct sim_medium *m = ask (bdev)->medium;

  if (is_dead (file_of (bdev)))
    return (struct bdev_space){ 0 };
  return (struct bdev_space){ .size = SIM_ROOMY * BLOCK,
                              .free = CLAMP (m->drive->free, 0, SIM_ROOMY) * BLOCK,
                              .wanted =
                                m->size - MIN (m->size, medium_count_allocated (m) * BLOCK) };
}

void
file_grown (struct block_device *bdev)
{
  bdev->size = MAX (bdev->size, file_of (bdev)->medium->size);
}

void
file_glance (struct block_device *bdev, struct bdev_stamp *stamp)
{
  const struct file *f = ask (bdev);

  if (!is_dead (f))
    *stamp = (struct bdev_stamp){ f->lock->file.users == 1, f->medium->size, f->medium->mtime };
}

int
file_stamp (struct block_device *bdev, struct bdev_stamp *stamp)
{
  int r = -await_answer (file_of (bdev));

  if (r == 0)
    r = file_flush (bdev);
  if (r == 0) {
    file_of (bdev)->is_renewed = false;
    file_glance (bdev, stamp);
  }
  return r;
}

int
file_touch (struct block_device *bdev)
{
  struct file *f = file_of (bdev);
  const int error = await_answer (f);

  if (error == 0) {
    medium_check_limits (f->medium, "touched");
    medium_touch (f->medium);
    f->medium->atime = f->medium->mtime;
  }
  return -error;
}

bool
file_touched (struct block_device *bdev, uint64_t date)
{
  const struct file *f = ask (bdev);

  return is_dead (f) || f->is_renewed || sim_date () < date ||
         MAX (f->medium->mtime, f->medium->ctime) > date;
}

/* As without inotify. */
bool
file_look (struct block_device *bdev, struct bdev_look *look)
{
  const struct file *f = ask (bdev);
  const struct sim_medium *m = f->medium;

  *look = (struct bdev_look){ m->size, m->atime, m->mtime, m->ctime, .is_local = true };
  return !is_dead (f) && f->lock != NULL && f->lock->file.users == 1;
}

enum bdev_place
file_place (struct block_device *bdev)
{
  const struct file *f = ask (bdev);
  const struct sim_medium *there = names_follow (bdev->name, NULL).medium;

  if (bdev->released || (there == f->medium && !is_dead (f)))
    return BDEV_IN_PLACE;
  return there != NULL ? BDEV_REPLACED : f->medium->links > 0 ? BDEV_MOVED : BDEV_DELETED;
}

static enum bdev_place
disk_place (struct block_device *bdev)
{
  if (!bdev->released && is_dead (file_of (bdev)))
    bdev->pulled = bdev->failed = true;
  return bdev->pulled ? BDEV_PULLED : BDEV_IN_PLACE;
}

static int
disk_revive (struct block_device *bdev)
{
  return disk_place (bdev) == BDEV_PULLED || bdev->released ? -EAGAIN : 0;
}

/*----------------------------------------------------------------------
 * Opening and closing
 */

static bool
is_locked (const struct sim_medium *m)
{
  return m->lock != NULL && m->lock->process->is_alive && m->lock->file.users > 0 &&
         m->lock->attachment == m->drive->attachment;
}

struct sim_process *
sim_hold (struct sim_medium *m)
{
  if (is_locked (m))
    return NULL;
  m->lock = g_new (struct sim_lock, 1);
  *m->lock = (struct sim_lock){ { .users = 1 },
                                sim_process_new ("other", m->drive->machine),
                                m->drive->attachment };
  return m->lock->process;
}

/* F uses M from now on.  Returns 0 or an errno. */
static int
take (struct file *f, struct sim_medium *m)
{
  if (m->drive->is_read_only && !(f->flags & DM_BDEV_READ_ONLY))
    return EROFS;
  if (f->flags & BDEV_NO_LOCK)
    ;
  else if (!is_locked (m)) {
    m->lock = g_new (struct sim_lock, 1);
    *m->lock = (struct sim_lock){
      { .fd = sim_fd_open ((struct sim_node){ NODE_MEDIUM, m, .drive = m->drive }),
        .direct = m->drive->disk != NULL,
        .in_parts = f->flags & BDEV_IN_PARTS,
        .name = g_strdup (f->bdev.name),
        .holder = f->lock != NULL ? f->lock->file.holder : NULL },
      f->process,
      m->drive->attachment,
    };
    fstat (m->lock->file.fd, &m->lock->file.st);
  }
  else if (m->lock->process != f->process || !m->lock->file.in_parts || !(f->flags & BDEV_IN_PARTS))
    return EBUSY;
  if (!(f->flags & BDEV_NO_LOCK)) {
    f->lock = m->lock;
    f->lock->file.users++;
    f->bdev.file = f->base.file = &f->lock->file;
    f->bdev.shared_flush = f->lock->file.in_parts ? &f->lock->file.flushes : NULL;
    /* A real open_file is the same after a reopen, and so counts on. */
    f->lock->file.flushes.error = -EIO;
    f->lock->file.flushes.failures =
      MAX (f->lock->file.flushes.failures, f->bdev.flush.shared_failures);
  }
  f->medium = m;
  f->node = m->name;
  f->attachment = m->drive->attachment;
  return 0;
}

/* Returns 0 or a negative errno. */
static int
open_anew (struct file *f)
{
  struct sim_lock *old = f->bdev.released ? NULL : f->lock;

  if (names_follow (f->bdev.name, NULL).type == NODE_NONE && f->flags & BDEV_REMAKE &&
      f->medium->drive->disk == NULL)
    open_file_create (f->bdev.name, f->bdev.size, &f->left);

  struct bdev_gate *gate = f->bdev.gate;

  if (gate != NULL)
    f->base.path = gate->locate (gate);

  struct sim_medium *m = names_follow (f->base.path, NULL).medium;
  const unsigned int attachment = m != NULL ? m->drive->attachment : 0;

  if (m == NULL)
    return -ENOENT;
  /* The name of a disk that is open is not given to another. */
  if (gate != NULL &&
      (!gate->admits (gate, f->base.path, NULL) || m->drive->attachment != attachment ||
       names_follow (f->base.path, NULL).medium != m))
    return -EXDEV;
  if (m == f->medium && m->size < f->bdev.size && f->flags & BDEV_REMAKE)
    medium_resize (m, f->bdev.size);
  if (m->size < f->bdev.size || (old != NULL && f->flags & BDEV_REMAKE && m->size > f->bdev.size))
    return -EINVAL;

  const int error = take (f, m);

  if (error != 0)
    return -error;
  sim_trace ("%s: is opened again", f->bdev.name);
  sim_fd (f->base.fd)->node = (struct sim_node){ NODE_MEDIUM, m, .drive = m->drive };
  if (old != NULL)
    old->file.users--;
  f->is_renewed |= old != NULL || m->inode != f->left.st_ino ||
                   m->mtime != f->left.st_mtim.tv_sec * SECOND + f->left.st_mtim.tv_nsec ||
                   m->ctime != f->left.st_ctim.tv_sec * SECOND + f->left.st_ctim.tv_nsec;
  f->bdev.released = f->bdev.failed = f->bdev.pulled = false;
  return 0;
}

int
file_revive (struct block_device *bdev)
{
  sim_yield ();
  const int r = file_place (bdev) == BDEV_IN_PLACE ? 0 : open_anew (file_of (bdev));

  return r == 0 || r == -EINVAL ? r : -EAGAIN;
}

int
file_release (struct block_device *bdev)
{
  struct file *f = file_of (bdev);

  sim_yield ();
  if (bdev->released)
    return 0;
  sim_trace ("%s: is closed for a while", bdev->name);
  names_describe ((struct sim_node){ NODE_MEDIUM, .medium = f->medium }, &f->left);
  bdev->released = bdev->failed = true;
  sim_wake (&sim_announcements, true);
  return --f->lock->file.users > 0;
}

int
file_reopen (struct block_device *bdev, char **error)
{
  sim_yield ();
  const int r = bdev->released ? open_anew (file_of (bdev)) : 0;

  if (r < 0)
    bdev_open_failed (-r, error, "%s: %s", bdev->name, g_strerror (-r));
  return r;
}

/* Its memory stays, so that later use is seen. */
static void
file_close (struct block_device *bdev)
{
  struct file *f = ask (bdev), **link = &files;

  if (f->calls > 0)
    sim_fail ("%s is closed while a request is in flight", bdev->name);
  while (*link != f)
    link = &(*link)->next;
  *link = f->next;
  if (f->lock != NULL && !bdev->released && --f->lock->file.users == 0)
    close (f->lock->file.fd);
  close (f->base.fd);
  f->is_closed = true;
  sim_wake (&sim_announcements, true);
  bdev_fini (bdev);
  tell ("closed", f->medium, SIM_WHOLE);
  sim_yield ();
}

#define COMMON_OPS                                                                                 \
  .readv = file_readv, .writev = file_writev, .flush = file_flush, .punch = file_punch,            \
  .zero = file_zero, .way = file_way, .grown = file_grown, .uncache = file_uncache,                \
  .cache_id = file_cache_id, .release = file_release, .reopen = file_reopen, .close = file_close

static const struct bdev_ops disk_ops = { COMMON_OPS, .place = disk_place, .revive = disk_revive };
static const struct bdev_ops file_ops = {
  COMMON_OPS,
  .is_thick = file_is_thick,
  .space = file_space,
  .revive = file_revive,
  .stamp = file_stamp,
  .glance = file_glance,
  .look = file_look,
  .touch = file_touch,
  .touched = file_touched,
  .place = file_place,
  .extents = file_extents,
};

struct block_device *
file_bdev_open (const char *path, const struct dm_bdev_options *options, char **error)
{
  tell ("open", names_follow (path, NULL).medium, SIM_WHOLE);
  sim_yield ();
  struct sim_medium *m = names_follow (path, NULL).medium;
  struct file *f = g_new0 (struct file, 1);

  f->process = sim_process ();
  f->flags = options->flags | (m != NULL && m->drive->is_read_only ? DM_BDEV_READ_ONLY : 0);
  f->bdev.name = (char *)path;

  const int err = m != NULL ? take (f, m) : ENOENT;

  if (err != 0) {
    g_free (f);
    bdev_open_failed (err, error, "%s: %s", path, g_strerror (err));
    return NULL;
  }
  bdev_init (&f->bdev, m->drive->disk != NULL ? &disk_ops : &file_ops, path, m->size);
  f->base.fd = sim_fd_open ((struct sim_node){ NODE_MEDIUM, m, .drive = m->drive });
  f->base.path = f->bdev.name;
  f->bdev.file = f->base.file = f->lock != NULL ? &f->lock->file : NULL;
  f->bdev.shared_flush = f->lock != NULL && f->lock->file.in_parts ? &f->lock->file.flushes : NULL;
  f->bdev.in_use = f->lock == NULL && is_locked (m) && m->lock->process != f->process;
  f->bdev.read_only = f->flags & DM_BDEV_READ_ONLY;
  f->bdev.fua_by_flush = true;
  f->bdev.may_fill = m->drive->disk == NULL;
  f->bdev.can_punch = m->drive->can_punch && !f->bdev.read_only ? CAN_PUNCH : CANNOT_PUNCH;
  if (m->drive->disk != NULL && !(options->flags & DM_BDEV_BUFFERED)) {
    f->bdev.block_size = m->drive->block_size;
    f->bdev.mem_align = 2; /* direct */
    f->bdev.always_waits = f->base.direct = true;
  }
  f->next = files;
  files = f;
  return &f->bdev;
}
