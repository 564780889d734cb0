/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* I/O to the copies of the checksums, and what follows if it fails.  Each request counts as a user
 * of its copy, so that nobody closes or refills the copy while the request may still land.
 */

#include <config.h>

#include <errno.h>
#include <inttypes.h>
#include <semaphore.h>
#include <sys/random.h>

#include "base/clock.h"
#include "base/io-thread.h"
#include "base/notice.h"
#include "block-device/fan-out.h"
#include "block-device/hangs.h"
#include "dm-io/salvage.h"
#include "dm-io/window.h"
#include "dm-sum/sum-private.h"

/* The delay before a copy that was dropped is tried again. */
#define RETRY_NSEC (10 * NSEC_PER_SEC)
/* How soon it is noticed that a copy which does not answer is no longer used. */
#define NOTICE_NSEC (NSEC_PER_SEC / 10)

uint64_t
sum_random (void)
{
  uint64_t value = 0;

  while (value == 0)
    if (getrandom (&value, sizeof value, 0) == -1 && errno != EINTR)
      g_error ("getrandom: %s", g_strerror (errno));
  return value;
}

/*----------------------------------------------------------------------
 * Copies that fail
 */

void
sum_uncache (struct dm_sum *s, struct sum_page *page)
{
  if (page->cached)
    g_hash_table_remove (s->table, GSIZE_TO_POINTER (page->index));
  page->cached = false;
}

/* The disks of these copies may hang: so nobody is to wait for a page that is being read. */
static void
set_failing (struct dm_sum *s, unsigned long copies)
{
  copies &= sum_usable (s);
  if (copies == 0)
    return;
  s->failing |= copies;
  s->lapses++;
  s->token_is_stale = true;
  __atomic_store_n (&s->crowded, true, __ATOMIC_RELAXED);
  for (unsigned int i = 0; i < s->pages->len; i++) {
    struct sum_page *page = s->pages->pdata[i];

    if (page->reading)
      sum_uncache (s, page);
  }
  pthread_cond_broadcast (&s->idle);
}

void
sum_drop_copies (struct dm_sum *s, unsigned long copies)
{
  set_failing (s, copies);
  s->written &= ~copies;
  s->current &= ~copies;
  s->failing &= ~copies;
  s->lead &= ~copies;
  s->former_leads &= ~copies;
  pthread_cond_broadcast (&s->idle);
}

/* A takeover is no fault of the copy.  If the other server gives up, a fault may still follow. */
static void
report_failure (struct dm_sum *s, unsigned int copy, const char *why)
{
  struct sum_copy *c = &s->copies[copy];
  const bool is_fenced = c->region.bdev != NULL && bdev_is_outbid (c->region.bdev);

  if (c->reported && (is_fenced || !c->only_fenced))
    return;
  if (is_fenced)
    notice (dm_log_sink (s->log), NOTICE_MEMBER_FENCED, -1, sum_location (s, c),
            "the checksums beside log copy %s: another server has fenced them",
            sum_location (s, c));
  else if (c->region.bdev != NULL && window_is_stale (c->region.bdev))
    notice (dm_log_sink (s->log), NOTICE_SUMS_COPY_FAILED, -1, sum_location (s, c),
            "the checksums beside log copy %s: they are written again, as that copy was out of use",
            sum_location (s, c));
  else
    notice (dm_log_sink (s->log), NOTICE_SUMS_COPY_FAILED, -1, sum_location (s, c),
            "the checksums beside log copy %s: %s; %s", sum_location (s, c), why,
            sum_usable (s) == 1UL << copy ?
              "no other copy of them is up to date; unless one can be filled now, writes fail "
              "until they can be written "
              "again, or 'dmioctl log add' gives them another place, or 'dmioctl integrity off' "
              "gives them up" :
              "they are not used until they can be written again");
  c->reported = true;
  c->only_fenced = is_fenced;
}

void
sum_fail_copy (struct dm_sum *s, unsigned int copy, const char *why)
{
  struct sum_copy *c = &s->copies[copy];

  if (why != NULL)
    report_failure (s, copy, why);
  c->retry_at = clock_now () + RETRY_NSEC;
  if (s->current & 1UL << copy)
    set_failing (s, 1UL << copy);
  else
    sum_drop_copies (s, 1UL << copy);
}

/* True if reads fail for a reason that says nothing about the medium. */
static bool
is_absent (const struct block_device *bdev)
{
  return bdev != NULL &&
         (bdev_is_away (bdev) || bdev_has_returned (bdev) || window_is_stale (bdev));
}

void
sum_report_damage (struct dm_sum *s, unsigned int copy)
{
  struct sum_copy *c = &s->copies[copy];

  s->repairs = true;
  if (is_absent (c->region.bdev))
    return;
  if (!c->reported_damage)
    notice (dm_log_sink (s->log), NOTICE_SUMS_COPY_FAILED, -1, sum_location (s, c),
            "the checksums beside log copy %s: a part of them is damaged or cannot be read, and is "
            "written again; check that disk, and look for more with 'dmioctl scrub start'",
            sum_location (s, c));
  c->reported_damage = true;
}

void
sum_report_lost (struct dm_sum *s, uint64_t block)
{
  if (!s->reported_lost)
    notice (dm_log_sink (s->log), NOTICE_SUMS_LOST, -1, NULL,
            "checksums of blocks from offset %" PRIu64 " of the volume on are damaged in all of "
            "their copies: reads of those blocks are not verified until the checksums have been "
            "taken anew from the regions",
            block * DM_SUM_BYTES);
  s->reported_lost = true;
  s->filled = MIN (s->filled, block);
  sum_void_tickets (s);
}

unsigned long
sum_follow_log (struct dm_sum *s)
{
  const char *locations[SUM_MAX_COPIES];
  unsigned long orphans = s->written;

  dm_log_current_places (s->log, locations);
  FOR_EACH_COPY (i, s->written)
    for (unsigned int n = 0; n < SUM_MAX_COPIES && orphans & 1UL << i; n++)
      if (locations[n] == s->copies[i].location && !s->copies[i].displaced)
        orphans &= ~(1UL << i);
  if (orphans == 0)
    return 0;
  set_failing (s, orphans);
  sum_drop_copies (s, sum_usable (s) != 0 ? orphans : orphans & ~s->current);
  return orphans & s->current;
}

bool
dm_sum_is_short_of_copies (struct dm_sum *s)
{
  pthread_mutex_lock (&s->lock);
  const bool is_short =
    (s->written & ~s->current) != 0 || __builtin_popcountl (sum_usable (s)) == 1;
  pthread_mutex_unlock (&s->lock);
  return is_short;
}

/* A write that is blocked reports no error, so its copy fails here.  The device below a window
 * (dm-io/window.h) may have been abandoned by the log.
 */
void
dm_sum_watch_hangs (struct dm_sum *s, struct hang_watch *watch)
{
  pthread_mutex_lock (&s->lock);
  struct hang_group copies = { .in_use = s->current,
                               .whole = sum_usable (s),
                               .unwanted = ~s->written & ~s->opening };
  unsigned long of_log = 0;

  for (unsigned int i = 0; i < SUM_MAX_COPIES; i++) {
    copies.bdevs[i] = s->copies[i].closing ? NULL : s->copies[i].region.bdev;
    if (copies.bdevs[i] != NULL && copies.bdevs[i]->file == NULL)
      of_log |= 1UL << i;
  }
  const struct hang_verdict verdict = hangs_find (watch, &copies);

  hangs_abandon (&copies, verdict.hung & ~of_log);
  FOR_EACH_COPY (i, s->written & ~s->failing)
    if (bdev_is_given_up (s->copies[i].region.bdev))
      sum_fail_copy (s, i, "their place does not answer");
  hangs_take_back (&copies, verdict.drained & ~of_log);
  pthread_mutex_unlock (&s->lock);
}

/*----------------------------------------------------------------------
 * Requests
 */

struct io_region
sum_locate (const struct sum_copy *c, uint64_t at, uint64_t n)
{
  const uint64_t page = at == SUM_HEADER ? 0 : c->base + at;

  return (struct io_region){ c->region.bdev, c->region.sector + page * SUM_PAGE_SECTORS,
                             n * SUM_PAGE_SECTORS };
}

static struct dm_io_request
make_request (enum dm_io_op op, unsigned int flags, const struct io_region *where, void *data,
              struct dm_io_result *result)
{
  const uint64_t length = data != NULL ? where->count * DM_IO_SECTOR_SIZE : 0;

  return (struct dm_io_request){ .op = op,
                                 .flags = flags,
                                 .mem = { .type = DM_IO_VM, .length = length, .ptr.vm = data },
                                 .results = result };
}

static void
end_request (struct sum_copy *c, enum dm_io_op op, unsigned int flags)
{
  c->users--;
  if (op != DM_IO_READ && op != DM_IO_FLUSH && !(flags & DM_IO_FUA))
    c->unflushed = true;
}

/* A device that has failed stays so until it is revived, and has lost its cache. */
static bool
fails_copy (const struct block_device *bdev, enum dm_io_op op, int error)
{
  return error != 0 && (op != DM_IO_READ || __atomic_load_n (&bdev->failed, __ATOMIC_ACQUIRE));
}

static const char *
why_failed (struct block_device *bdev, int error)
{
  return bdev_is_truncated (bdev) ? SUM_TRUNCATED : g_strerror (error);
}

int
sum_io (struct dm_sum *s, unsigned int copy, enum dm_io_op op, uint64_t at, uint64_t n, void *data)
{
  struct sum_copy *c = &s->copies[copy];
  const struct io_region where = sum_locate (c, at, n);
  struct dm_io_result result;
  const struct dm_io_request request = make_request (op, 0, &where, data, &result);

  c->users++;
  pthread_mutex_unlock (&s->lock);
  if (op == DM_IO_READ)
    result.error = salvage_read (&where, data);
  else {
    const int r = dm_io (&request, 1, &where, NULL);
    g_assert (r == 0 || r == -EIO);
  }
  pthread_mutex_lock (&s->lock);
  end_request (c, op, 0);
  if (fails_copy (where.bdev, op, result.error))
    sum_fail_copy (s, copy, why_failed (where.bdev, result.error));
  return result.error;
}

void
sum_write_windows (struct dm_sum *s, unsigned long copies, uint64_t at, uint64_t n, void *data)
{
  struct io_region where[SUM_MAX_COPIES];
  struct dm_io_result results[SUM_MAX_COPIES];
  unsigned int k = 0;

  g_assert (copies != 0);
  FOR_EACH_COPY (i, copies) {
    where[k++] = sum_locate (&s->copies[i], at, n);
    s->copies[i].users++;
  }

  const struct dm_io_request request = make_request (DM_IO_WRITE, 0, where, data, results);

  pthread_mutex_unlock (&s->lock);
  window_write_all (&request, k, where);
  pthread_mutex_lock (&s->lock);
  k = 0;
  FOR_EACH_COPY (i, copies) {
    end_request (&s->copies[i], DM_IO_WRITE, 0);
    if (results[k].error != 0)
      sum_fail_copy (s, i, why_failed (where[k].bdev, results[k].error));
    k++;
  }
}

struct page_read {
  struct io_region where;
  unsigned char *data;
  int error;
};

static void
read_page (void *reads, unsigned int i)
{
  struct page_read *r = (struct page_read *)reads + i;

  r->error = salvage_read (&r->where, r->data);
}

unsigned long
sum_read_pages (struct dm_sum *s, const struct sum_source *sources, unsigned int n,
                unsigned char *data)
{
  struct page_read reads[SUM_MOST_SOURCES];
  unsigned long remote = 0, done = 0;

  for (unsigned int i = 0; i < n; i++) {
    struct sum_copy *c = &s->copies[sources[i].copy];

    reads[i].where = sum_locate (c, sources[i].at, 1);
    reads[i].data = data + i * SUM_PAGE;
    remote |= bdev_is_on_server (c->region.bdev) ? 1UL << i : 0;
    c->users++;
  }
  pthread_mutex_unlock (&s->lock);
  fan_out (fan_out_first (n), remote, read_page, reads);
  pthread_mutex_lock (&s->lock);
  for (unsigned int i = 0; i < n; i++) {
    end_request (&s->copies[sources[i].copy], DM_IO_READ, 0);
    done |= reads[i].error == 0 ? 1UL << i : 0;
    if (fails_copy (reads[i].where.bdev, DM_IO_READ, reads[i].error))
      sum_fail_copy (s, sources[i].copy, why_failed (reads[i].where.bdev, reads[i].error));
  }
  return done;
}

/* The other page is one that is stored: a hole could be read without the medium. */
bool
sum_is_bad_sector (struct dm_sum *s, unsigned int copy, uint64_t at)
{
  struct sum_copy *c = &s->copies[copy];
  const struct io_region bad = sum_locate (c, at, 1);
  const sector_t good =
    c->region.sector + (at == SUM_HEADER ? (1 + sum_directory_at (0)) * SUM_PAGE_SECTORS : 0);

  if (bad.bdev == NULL || good + SUM_PAGE_SECTORS > c->region.sector + c->region.count)
    return false;
  sum_begin_use (s, c);
  const bool is_bad = salvage_is_bad_sector (bad.bdev, bad.sector, good);
  sum_end_use (s, c);
  return is_bad;
}

void
sum_drop_cache (struct dm_sum *s, unsigned int copy, uint64_t at, uint64_t n)
{
  struct sum_copy *c = &s->copies[copy];
  const struct io_region where = sum_locate (c, at, n);

  sum_begin_use (s, c);
  bdev_uncache (where.bdev, where.sector * DM_IO_SECTOR_SIZE, where.count * DM_IO_SECTOR_SIZE);
  sum_end_use (s, c);
}

bool
sum_read_duplicate (struct dm_sum *s, unsigned int copy, unsigned char *page)
{
  const struct sum_copy *c = &s->copies[copy];

  if (c->region.count / SUM_PAGE_SECTORS <= c->base + SUM_DUPLICATE_AT)
    return false;
  sum_drop_cache (s, copy, SUM_DUPLICATE_AT, 1);
  return sum_io (s, copy, DM_IO_READ, SUM_DUPLICATE_AT, 1, page) == 0 &&
         sum_decode_duplicate (page);
}

/* The request to one copy. */
struct part {
  struct sum_transfer *transfer;
  unsigned int copy;
  struct io_region where;
  void *data;
  struct sum_batch *batch; /* or NULL */
  struct window_io io;
  bool ended;                 /* atomic */
  bool counted;               /* it is no user of its copy any more */
  struct dm_io_result result; /* once it has ended */
};

struct sum_transfer {
  enum dm_io_op op;
  unsigned int flags;
  unsigned char *buffer;
  GArray *parts;
  unsigned long *full;    /* see sum_transfer_excuse; or NULL */
  unsigned long compared; /* see sum_transfer_compare */
  uint64_t compared_nsec;
  sem_t ended;               /* posted by each part */
  unsigned int unfinished;   /* posts that are still to come */
  struct sum_transfer *next; /* in the list of abandoned transfers */
};

struct sum_transfer *
sum_transfer_new (enum dm_io_op op, unsigned int flags, size_t pages)
{
  struct sum_transfer *t = g_new0 (struct sum_transfer, 1);

  t->op = op;
  t->flags = flags;
  t->buffer = g_malloc (pages * SUM_PAGE);
  t->parts = g_array_new (FALSE, FALSE, sizeof (struct part));
  sem_init (&t->ended, 0, 0);
  return t;
}

static void
free_transfer (struct sum_transfer *t)
{
  for (unsigned int i = 0; i < t->parts->len; i++)
    g_free (g_array_index (t->parts, struct part, i).batch);
  sem_destroy (&t->ended);
  g_array_unref (t->parts);
  g_free (t->buffer);
  g_free (t);
}

unsigned char *
sum_transfer_page (struct sum_transfer *t, size_t page)
{
  return t->buffer + page * SUM_PAGE;
}

void
sum_transfer_add (struct dm_sum *s, struct sum_transfer *t, unsigned long copies, uint64_t at,
                  size_t from, size_t n)
{
  const bool has_data = n > 0 && t->op != DM_IO_WRITE_ZEROES;

  FOR_EACH_COPY (i, copies) {
    const struct part part = { t, i, sum_locate (&s->copies[i], at, n),
                               .data = has_data ? sum_transfer_page (t, from) : NULL };

    s->copies[i].users++;
    g_array_append_val (t->parts, part);
  }
}

void
sum_transfer_add_batch (struct dm_sum *s, struct sum_transfer *t, struct sum_batch *batch)
{
  sum_transfer_add (s, t, 1UL << batch->copy, 0, 0, 0);
  g_array_index (t->parts, struct part, t->parts->len - 1).batch = batch;
}

void
sum_transfer_compare (struct sum_transfer *t, unsigned long copies, uint64_t nsec)
{
  t->compared = copies;
  t->compared_nsec = nsec;
}

void
sum_transfer_excuse (struct sum_transfer *t, unsigned long *full)
{
  t->full = full;
}

/* Called by any thread.  The transfer may be gone when sem_post has returned. */
static void
part_ended (unsigned long error, void *context)
{
  struct part *part = context;
  struct sum_transfer *t = part->transfer;

  __atomic_store_n (&part->ended, true, __ATOMIC_RELEASE);
  sem_post (&t->ended);
}

/* Small writes to a server that takes batches share them. */
static const struct bdev_batch *
batch_of (const struct part *part)
{
  static const struct bdev_batch empty;

  if (part->batch != NULL)
    return &part->batch->batch;
  return part->transfer->op == DM_IO_WRITE && window_takes_batches (part->where.bdev) &&
             part->where.count <= BATCH_MOST_WRITE / DM_IO_SECTOR_SIZE ?
           &empty :
           NULL;
}

static void
start_part (struct part *part, struct bdev_attendance *attendance)
{
  const struct sum_transfer *t = part->transfer;
  struct dm_io_request request =
    make_request (t->op, t->flags, &part->where, part->data, &part->result);

  request.fn = part_ended;
  request.context = part;
  if (window_start (&part->io, &request, &part->where, batch_of (part), attendance))
    return;
  if (part->batch != NULL) { /* the window is stale */
    part->result.error = EIO;
    part_ended (1, part);
    return;
  }

  const int r = dm_io (&request, 1, &part->where, NULL);
  g_assert (r == 0);
}

/* A thread that is going to wait for writes to servers reads the answers itself, for a while. */
static void
start_transfer (struct dm_sum *s, struct sum_transfer *t)
{
  struct bdev_attendance attendance;

  attendance.n = 0;
  t->unfinished = t->parts->len;
  pthread_mutex_unlock (&s->lock);
  for (unsigned int i = 0; i < t->parts->len; i++)
    start_part (&g_array_index (t->parts, struct part, i),
                t->op == DM_IO_WRITE ? &attendance : NULL);
  if (attendance.n > 0)
    bdev_attend (&attendance, clock_now () + NOTICE_NSEC);
  pthread_mutex_lock (&s->lock);
}

/* Wait until all parts have ended, or none has for a while.  Called without the lock, unless all
 * parts are about to post.
 */
static void
await_parts (struct sum_transfer *t)
{
  while (t->unfinished > 0 && semaphore_wait (&t->ended, clock_now () + NOTICE_NSEC))
    t->unfinished--;
}

/* Returns the copies with parts that have not ended. */
static unsigned long
count_parts (struct dm_sum *s, struct sum_transfer *t, bool abandoned)
{
  unsigned long left = 0;

  for (unsigned int i = 0; i < t->parts->len; i++) {
    struct part *part = &g_array_index (t->parts, struct part, i);

    if (!__atomic_load_n (&part->ended, __ATOMIC_ACQUIRE))
      left |= 1UL << part->copy;
    else if (!part->counted) {
      part->counted = true;
      end_request (&s->copies[part->copy], t->op, t->flags);
      if (part->batch != NULL && part->result.error == 0)
        sum_note_stored (s, part->batch);
      if (abandoned || !fails_copy (part->where.bdev, t->op, part->result.error))
        continue;
      if (t->full != NULL && bdev_lacks_room (part->result.error) && part->where.bdev->may_fill)
        *t->full |= 1UL << part->copy;
      else
        sum_fail_copy (s, part->copy, why_failed (part->where.bdev, part->result.error));
    }
  }
  return left;
}

/* All parts have ended.  The quickest part on each copy has met no queue, so its time counts. */
static void
note_times (const struct dm_sum *s, const struct sum_transfer *t)
{
  const char *locations[SUM_MAX_COPIES];
  uint64_t nsec[SUM_MAX_COPIES];
  unsigned long done = 0;

  for (unsigned int i = 0; i < t->parts->len; i++) {
    const struct part *part = &g_array_index (t->parts, struct part, i);

    if (part->result.error != 0 ||
        (done & 1UL << part->copy && nsec[part->copy] <= part->result.nsec))
      continue;
    done |= 1UL << part->copy;
    locations[part->copy] = s->copies[part->copy].location;
    nsec[part->copy] = part->result.nsec;
  }
  FOR_EACH_COPY (i, done != 0 ? t->compared & ~done : 0) {
    done |= 1UL << i;
    locations[i] = s->copies[i].location;
    nsec[i] = t->compared_nsec;
  }
  dm_log_note_times (s->log, done, locations, nsec);
}

/* False if T was abandoned.  Then it stays valid until the lock is released. */
static bool
await_transfer (struct dm_sum *s, struct sum_transfer *t)
{
  for (;;) {
    pthread_mutex_unlock (&s->lock);
    await_parts (t);
    pthread_mutex_lock (&s->lock);
    const unsigned long left = count_parts (s, t, false);
    if (t->unfinished == 0)
      return true;
    const unsigned long orphans = sum_follow_log (s);
    if (left != 0 && (left & s->written & ~orphans) == 0) {
      t->next = s->abandoned;
      s->abandoned = t;
      return false;
    }
  }
}

void
sum_transfer_end (struct dm_sum *s, struct sum_transfer *t)
{
  if (!await_transfer (s, t))
    return;
  note_times (s, t);
  free_transfer (t);
}

void
sum_transfer_run (struct dm_sum *s, struct sum_transfer *t)
{
  start_transfer (s, t);
  sum_transfer_end (s, t);
}

unsigned long
sum_find_rolled_back (struct dm_sum *s, unsigned long copies)
{
  struct sum_transfer *t = sum_transfer_new (DM_IO_READ, 0, SUM_MAX_COPIES);
  unsigned long found = 0;

  FOR_EACH_COPY (i, copies)
    sum_transfer_add (s, t, 1UL << i, SUM_HEADER, i, 1);
  start_transfer (s, t);
  const bool has_ended = await_transfer (s, t);

  for (unsigned int i = 0; i < t->parts->len; i++) {
    const struct part *part = &g_array_index (t->parts, struct part, i);
    struct sum_header header;

    if (part->counted && part->result.error == 0 &&
        sum_decode_header (part->data, dm_log_uuid (s->log), &header) &&
        sum_hash (part->data, SUM_RECORD, 0) != s->copies[part->copy].known_header)
      found |= 1UL << part->copy;
  }
  if (has_ended)
    free_transfer (t);
  return found;
}

void
sum_start_flush_with (struct dm_sum *s, struct sum_transfer *t, unsigned long copies)
{
  FOR_EACH_COPY (i, copies)
    s->copies[i].unflushed = false;
  sum_transfer_add (s, t, copies, 0, 0, 0);
  start_transfer (s, t);
}

struct sum_transfer *
sum_start_flush (struct dm_sum *s, unsigned long copies)
{
  struct sum_transfer *t = sum_transfer_new (DM_IO_FLUSH, 0, 0);

  sum_start_flush_with (s, t, copies);
  return t;
}

void
sum_reap (struct dm_sum *s, bool wait)
{
  for (struct sum_transfer **p = &s->abandoned, *t; (t = *p) != NULL;)
    if (count_parts (s, t, true) != 0 && !wait)
      p = &t->next;
    else {
      while (t->unfinished > 0)
        await_parts (t);
      *p = t->next;
      free_transfer (t);
    }
}
