/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <errno.h>
#include <string.h>

#include "dm-io/dm-io-batches.h"
#include "dm-mirror/io/io-private.h"
#include "dm-mirror/jobs.h"
#include "dm-mirror/monitor/free-space.h"
#include "dm-mirror/monitor/outside-writes.h"
#include "dm-mirror/monitor/slow-legs.h"
#include "dm-mirror/read-balance.h"

#define MAX_EXTENTS 16
/* How much later than the others a part of a request may have begun. */
#define SKEW_NSEC (NSEC_PER_SEC / 4)

/* All fields but the locks are atomic. */
struct leg_io {
  pthread_mutex_t marking[DM_IO_MAX_REGIONS]; /* see advance_generation; the log's lock follows */
  unsigned int in_flight[DM_IO_MAX_REGIONS];  /* requests of leg_io_run */
  struct read_balance balance;                /* counts those of leg_io_read */
  uint64_t copied;
  uint64_t refused_copies;   /* see leg_io_count_refused_copies */
  unsigned long untouchable; /* legs whose mtime cannot be set; a warning was logged */
  uint64_t touches_begun, touches_ended;
  bool owes_stamps; /* a touch has spoilt stamps, so they have to be taken again after it */
};

struct leg_io *
leg_io_new (void)
{
  struct leg_io *io = g_new0 (struct leg_io, 1);

  read_balance_init (&io->balance);
  for (size_t i = 0; i < G_N_ELEMENTS (io->marking); i++)
    pthread_mutex_init (&io->marking[i], NULL);
  return io;
}

void
leg_io_free (struct leg_io *io)
{
  for (size_t i = 0; i < G_N_ELEMENTS (io->marking); i++)
    pthread_mutex_destroy (&io->marking[i]);
  g_free (io);
}

static struct io_region
on_leg (const struct dm_mirror *m, unsigned int leg, sector_t sector, sector_t count)
{
  const struct io_region *region = &members_leg (m, leg)->region;

  return (struct io_region){ region->bdev, region->sector + sector, count };
}

inline unsigned int
leg_io_begin (struct dm_mirror *m, enum dm_io_op op, unsigned long legs, sector_t sector,
              sector_t count, struct io_region *where)
{
  unsigned int n = 0;

  FOR_EACH_LEG (i, legs) {
    __atomic_add_fetch (&m->leg_io->in_flight[i], 1, __ATOMIC_ACQ_REL);
    where[n++] = on_leg (m, i, sector, count);
  }
  g_assert (n > 0);
  if (op != DM_IO_FLUSH) {
    outside_writes_stat (m);
    outside_writes_begin_own (m, legs);
  }
  return n;
}

/* A leg that has left may have answered long before a leg that hangs.  Any change of its file since
 * then is an outside write (S4).  Only the watchdog sees the end of an abandoned request.
 */
static void
note_changed (struct dm_mirror *m, unsigned long legs, const struct dm_io_result *some)
{
  uint64_t longest = 0;

  for (int i = 0; i < __builtin_popcountl (legs); i++)
    longest = MAX (longest, some[i].nsec);
  FOR_EACH_LEG (i, legs) {
    const bool was_abandoned = some->error == ETIMEDOUT && bdev_is_guarded (members_bdev (m, i));
    const uint64_t ended = some++->nsec + SKEW_NSEC;

    if (!(members_written (m) & 1UL << i))
      members_note_changed (m, i, was_abandoned ? UINT64_MAX : longest - MIN (longest, ended));
  }
}

inline unsigned long
leg_io_end (struct dm_mirror *m, enum dm_io_op op, unsigned long legs,
            const struct dm_io_result *some, struct dm_io_result *results)
{
  unsigned long failed = 0;

  if (op != DM_IO_FLUSH) {
    if (legs & ~members_written (m))
      note_changed (m, legs, some);
    outside_writes_end_own (m, legs);
  }
  memset (results, 0, dm_mirror_num_legs (m) * sizeof results[0]);
  FOR_EACH_LEG (i, legs) {
    __atomic_sub_fetch (&m->leg_io->in_flight[i], 1, __ATOMIC_ACQ_REL);
    results[i] = *some++;
    if (results[i].error != 0)
      failed |= 1UL << i;
  }
  slow_legs_note_failures (m, failed, results);
  return failed;
}

unsigned long
leg_io_run (struct dm_mirror *m, const struct dm_io_request *request, unsigned long legs,
            sector_t sector, sector_t count, struct dm_io_result *results)
{
  struct io_region where[DM_IO_MAX_REGIONS];
  struct dm_io_result some[DM_IO_MAX_REGIONS];
  struct dm_io_request req = *request;

  req.results = some;
  const int r = dm_io (&req, leg_io_begin (m, req.op, legs, sector, count, where), where, NULL);
  g_assert (r == 0 || r == -EIO);
  return leg_io_end (m, req.op, legs, some, results);
}

void
leg_io_describe (struct dm_mirror *m, unsigned long legs, bool may_batch, struct dm_sum_legs *which)
{
  which->set = which->in_sync = which->batched = 0;
  which->may_batch = may_batch;
  FOR_EACH_LEG (i, legs) {
    which->bdevs[i] = members_bdev (m, i);
    which->set |= which->bdevs[i] != NULL ? 1UL << i : 0;
  }
}

unsigned long
leg_io_run_batched (struct dm_mirror *m, const struct dm_io_request *request, unsigned long legs,
                    sector_t sector, sector_t count, struct dm_sum_legs *which,
                    unsigned long *repeat, struct dm_io_result *results)
{
  struct io_region where[DM_IO_MAX_REGIONS];
  const struct bdev_batch *batches[DM_IO_MAX_REGIONS];
  struct dm_io_result some[DM_IO_MAX_REGIONS];
  struct dm_io_request req = *request;
  unsigned long done = 0;
  unsigned int n = 0;

  *repeat = 0;
  if (which->batched == 0)
    return leg_io_run (m, request, legs, sector, count, results);
  req.results = some;
  FOR_EACH_LEG (i, legs)
    batches[n++] = which->batched & 1UL << i ? which->batches[i] : NULL;
  dm_io_with_batches (&req, leg_io_begin (m, req.op, legs, sector, count, where), where, batches);
  n = 0;
  FOR_EACH_LEG (i, legs) {
    struct dm_io_result *result = &some[n++];

    done |= result->error == 0 ? 1UL << i : 0;
    *repeat |= result->error == BDEV_REPEAT ? 1UL << i : 0;
    result->error = result->error == BDEV_REPEAT ? 0 : result->error;
  }
  dm_sum_end_batches (m->sums, which, done);
  return leg_io_end (m, req.op, legs, some, results);
}

unsigned long
leg_io_repeat (struct dm_mirror *m, const struct dm_io_request *request, unsigned long legs,
               sector_t sector, sector_t count, struct dm_io_result *results)
{
  struct dm_io_result again[DM_IO_MAX_REGIONS];
  const unsigned long failed = legs != 0 ? leg_io_run (m, request, legs, sector, count, again) : 0;

  FOR_EACH_LEG (i, legs)
    results[i] = again[i];
  return failed;
}

/* The cache ids are read first: a leg that has another by the time of its flush has lost writes. */
static void
note_in_sync (struct dm_mirror *m, struct dm_sum_legs *which)
{
  bool takes_batches = false;

  FOR_EACH_LEG (i, which->set) {
    struct dm_log_leg known = { .cache = 0 };

    if (bdev_takes_batches (which->bdevs[i]))
      dm_log_get_leg (m->log, i, &known);
    which->caches[i] = (uint32_t)known.cache;
    takes_batches = takes_batches || known.cache != 0;
  }
  if (takes_batches && members_unflushed (m) == 0 && !dm_log_is_short (m->log))
    which->in_sync = members_in_sync (m);
}

void
leg_io_begin_flush (struct dm_mirror *m, unsigned long legs, struct leg_flush *f)
{
  leg_io_describe (m, legs, true, &f->which);
  note_in_sync (m, &f->which);
  dm_sum_begin_flush (m->sums, &f->sums, &f->which);
}

unsigned long
leg_io_run_flush (struct dm_mirror *m, unsigned long legs, struct leg_flush *f,
                  struct dm_io_result *results)
{
  const struct dm_io_request req = { .op = DM_IO_FLUSH };
  unsigned long repeat;

  if (legs == 0) {
    dm_sum_end_batches (m->sums, &f->which, 0);
    return 0;
  }

  const unsigned long failed =
    leg_io_run_batched (m, &req, legs, 0, 0, &f->which, &repeat, results);

  return failed | leg_io_repeat (m, &req, repeat, 0, 0, results);
}

int
leg_io_read (struct dm_mirror *m, unsigned int leg, void *data, sector_t sector, sector_t count,
             struct dm_io_result *result)
{
  struct io_region where = on_leg (m, leg, sector, count);
  struct dm_io_result own;
  struct dm_io_request req = leg_io_request (DM_IO_READ, 0, data, count);

  req.results = result != NULL ? result : &own;
  read_balance_begin (&m->leg_io->balance, leg);
  dm_io (&req, 1, &where, NULL);
  read_balance_end (&m->leg_io->balance, leg, req.results->error == 0, req.results->nsec);
  return req.results->error;
}

unsigned int
leg_io_balance (struct dm_mirror *m, unsigned long legs, int spare, sector_t sector, sector_t count)
{
  if (spare >= 0)
    legs = read_balance_spare (&m->leg_io->balance, legs, spare);
  return read_balance_choose (&m->leg_io->balance, legs, sector, count);
}

int
leg_io_extents (struct dm_mirror *m, unsigned int leg, sector_t sector, sector_t count,
                struct bdev_extent *extents, int max)
{
  const struct io_region where = on_leg (m, leg, sector, count);

  return bdev_extents (where.bdev, BYTES (where.sector), BYTES (count), extents, max);
}

static sector_t
count_zero (struct dm_mirror *m, unsigned int leg, sector_t sector, sector_t count)
{
  const struct io_region where = on_leg (m, leg, sector, count);
  struct bdev_extent extents[MAX_EXTENTS];
  uint64_t done = 0;

  for (int i = 0, n = 0; done < BYTES (count); done += extents[i++].length) {
    if (i == n) {
      n = bdev_extents (where.bdev, BYTES (where.sector) + done, BYTES (count) - done, extents,
                        MAX_EXTENTS);
      i = 0;
    }
    if (n <= 0 || !extents[i].zero)
      break;
  }
  return MIN (done / DM_IO_SECTOR_SIZE, count);
}

sector_t
leg_io_count_zero (struct dm_mirror *m, unsigned long legs, sector_t sector, sector_t count)
{
  FOR_EACH_LEG (i, legs)
    count = count_zero (m, i, sector, count);
  return count;
}

unsigned long
leg_io_uncache (struct dm_mirror *m, unsigned long legs, sector_t sector, sector_t count)
{
  FOR_EACH_LEG (i, legs) {
    const struct io_region where = on_leg (m, i, sector, count);

    if (!bdev_uncache (where.bdev, BYTES (where.sector), BYTES (count)))
      legs &= ~(1UL << i);
  }
  return legs;
}

bool
leg_io_is_busy (const struct dm_mirror *m, unsigned int leg)
{
  return (members_bdev (m, leg) != NULL && bdev_is_given_up (members_bdev (m, leg))) ||
         LOAD (m->leg_io->in_flight[leg]) != 0 || read_balance_is_busy (&m->leg_io->balance, leg);
}

void
leg_io_forget (struct dm_mirror *m, unsigned int leg)
{
  STORE (m->leg_io->balance.legs[leg].latency, 0);
  __atomic_and_fetch (&m->leg_io->untouchable, ~(1UL << leg), __ATOMIC_RELAXED);
}

uint64_t
leg_io_copied (const struct dm_mirror *m)
{
  return LOAD (m->leg_io->copied);
}

static void
add_failures (struct leg_failure *failure, unsigned long failed, const struct dm_io_result *results)
{
  FOR_EACH_LEG (i, failed)
    leg_failure_add (failure, i, results[i].error);
}

/* Returns the legs that have FAILED. */
static unsigned long
drop (struct dm_mirror *m, struct leg_failure *failure, unsigned long failed,
      const struct dm_io_result *results)
{
  add_failures (failure, failed, results);
  if (failure->legs != 0)
    members_drop (m, failure);
  return failure->legs;
}

static unsigned long
try_flush (struct dm_mirror *m, unsigned long legs, struct dm_io_result *results)
{
  const struct dm_io_request req = { .op = DM_IO_FLUSH };

  return legs != 0 ? leg_io_run (m, &req, legs, 0, 0, results) : 0;
}

/* A flush of LEGS has FAILED on these.  Returns what leg_io_flush does. */
static int
end_flush (struct dm_mirror *m, unsigned long legs, unsigned long failed,
           struct dm_io_result *results)
{
  struct leg_failure failure = { .op = DM_IO_FLUSH };

  if (failed == 0)
    return 0;
  add_failures (&failure, failed, results);
  failed = try_flush (m, members_left_unflushed (m, failed) & ~legs, results);
  add_failures (&failure, failed, results);
  members_drop (m, &failure);
  return -EIO;
}

int
leg_io_flush (struct dm_mirror *m, unsigned long legs)
{
  struct dm_io_result results[DM_IO_MAX_REGIONS];

  return end_flush (m, legs, try_flush (m, legs, results), results);
}

int
leg_io_flush_with_sums (struct dm_mirror *m, unsigned long legs)
{
  struct dm_io_result results[DM_IO_MAX_REGIONS];
  struct leg_flush f;

  if (!dm_sum_is_on (m->sums))
    return leg_io_flush (m, legs);
  leg_io_begin_flush (m, legs, &f);
  const int r = end_flush (m, legs, leg_io_run_flush (m, legs, &f, results), results);
  /* A leg that has left must be out of sync in the log, or the next start would blame it. */
  const bool all = r == 0 && (members_in_sync (m) & ~legs) == 0 && members_await_drops (m) == 0 &&
                   !dm_log_is_short (m->log);

  dm_sum_end_flush (m->sums, &f.sums, all && members_unflushed (m) == 0);
  return r;
}

/* One thread at a time, since a mark that a higher one has overtaken would pass for a lost cache.
 */
static int
advance_generation (struct dm_mirror *m, unsigned int leg)
{
  struct block_device *bdev = members_bdev (m, leg);
  struct dm_log_leg known;

  pthread_mutex_lock (&m->leg_io->marking[leg]);
  dm_log_get_leg (m->log, leg, &known);

  const uint64_t generation = MAX (bdev_mark (bdev), known.label) + 1;
  const int r = bdev_is_away (bdev) ? -ESTALE : bdev_set_mark (bdev, generation);
  if (r == 0)
    dm_log_set_label (m->log, leg, generation);
  pthread_mutex_unlock (&m->leg_io->marking[leg]);
  return r;
}

bool
leg_io_advance_generation (struct dm_mirror *m, unsigned long legs)
{
  bool ok = true;

  FOR_EACH_LEG (i, legs) {
    const int r = bdev_mark (members_bdev (m, i)) != 0 ? advance_generation (m, i) : 0;

    if (r == -ESTALE || (r != 0 && members_recovering (m) & 1UL << i))
      members_drop_unflushed (m, i, r == -ESTALE ? ENOTCONN : -r);
    ok = ok && r == 0;
  }
  return ok;
}

/* The first test changes the mtime of a file for a moment. */
bool
leg_io_can_punch (const struct dm_mirror *m, unsigned int leg)
{
  struct block_device *bdev = members_bdev (m, leg);
  const unsigned long tried = LOAD (bdev->can_punch) == NOT_TRIED ? 1UL << leg : 0;

  outside_writes_examine ((struct dm_mirror *)m, tried, 0);
  outside_writes_begin_own (m, tried);
  const bool can = bdev_can_punch (bdev);
  outside_writes_end_own (m, tried);
  return can;
}

bool
leg_io_stamp (struct dm_mirror *m, unsigned int leg, struct bdev_stamp *stamp)
{
  if (bdev_is_released (members_bdev (m, leg)) && !(members_written (m) & 1UL << leg)) {
    *stamp = (struct bdev_stamp){ .valid = false };
    return false; /* the user has just failed it, which is no failed flush */
  }

  const int r = bdev_stamp (members_bdev (m, leg), stamp);

  if (r < 0)
    members_drop_unflushed (m, leg, -r);
  return r == 0;
}

/* A touch gives the legs their new mtimes one by one.  With stamps from the middle of it, a start
 * after a crash would take the first legs for old copies, as only the others have changed since.
 */
bool
leg_io_stamp_all (struct dm_mirror *m, unsigned long legs, struct bdev_stamp *stamps)
{
  struct leg_io *io = m->leg_io;
  const uint64_t ended = __atomic_load_n (&io->touches_ended, __ATOMIC_SEQ_CST);
  bool ok = true;

  FOR_EACH_LEG (i, legs)
    ok = leg_io_stamp (m, i, &stamps[i]) && ok;
  if (__atomic_load_n (&io->touches_begun, __ATOMIC_SEQ_CST) == ended)
    return ok;
  __atomic_store_n (&io->owes_stamps, true, __ATOMIC_SEQ_CST);
  if (__atomic_load_n (&io->touches_ended, __ATOMIC_SEQ_CST) != ended)
    jobs_wake (m, JOB_CHECKPOINT);
  return false;
}

void
leg_io_touch (struct dm_mirror *m, unsigned long legs, const char *advice)
{
  struct bdev_stamp stamp;

  __atomic_add_fetch (&m->leg_io->touches_begun, 1, __ATOMIC_SEQ_CST);
  FOR_EACH_LEG (i, legs) {
    const struct member *leg = members_leg (m, i);

    outside_writes_examine (m, 1UL << i, 0);
    outside_writes_begin_own (m, 1UL << i);
    const int r = bdev_touch (leg->region.bdev);
    outside_writes_end_own (m, 1UL << i);
    if (bdev_is_released (leg->region.bdev) || bdev_is_given_up (leg->region.bdev))
      continue;
    if (r < 0 &&
        !(__atomic_fetch_or (&m->leg_io->untouchable, 1UL << i, __ATOMIC_RELAXED) & 1UL << i))
      g_warning ("region %u (%s): its time of modification cannot be set: %s; %s",
                 dm_mirror_leg_number (m, i), leg->name, g_strerror (-r), advice);
    leg_io_stamp (m, i, &stamp);
  }
  __atomic_add_fetch (&m->leg_io->touches_ended, 1, __ATOMIC_SEQ_CST);
  if (__atomic_exchange_n (&m->leg_io->owes_stamps, false, __ATOMIC_SEQ_CST))
    jobs_wake (m, JOB_CHECKPOINT);
}

int
leg_io_end_copy (struct dm_mirror *m, struct leg_failure *failure, unsigned long failed,
                 const struct dm_io_result *results, bool is_counted)
{
  FOR_EACH_LEG (i, failed)
    if (bdev_lacks_room (results[i].error))
      space_note_unfit (m, 1UL << i);
  failed = drop (m, failure, failed, results);
  if (is_counted)
    __atomic_add_fetch (&m->leg_io->copied, BYTES (failure->count), __ATOMIC_RELAXED);
  return (failed & members_in_sync (m)) == 0 ? 0 : -EIO;
}

/* Reading may have outlasted the mtime window, and no job extends that during a shutdown. */
bool
leg_io_prepare_copy (struct dm_mirror *m)
{
  if ((m->sums == NULL || dm_sum_before_copy (m->sums) == 0) && dm_log_keep_lease (m->log) == 0)
    return true;
  __atomic_add_fetch (&m->leg_io->refused_copies, 1, __ATOMIC_RELAXED);
  return false;
}

uint64_t
leg_io_count_refused_copies (const struct dm_mirror *m)
{
  return __atomic_load_n (&m->leg_io->refused_copies, __ATOMIC_RELAXED);
}

static int
write_copy (struct dm_mirror *m, unsigned long targets, unsigned long source, unsigned int flags,
            const void *data, sector_t sector, sector_t count, bool is_counted)
{
  const struct dm_io_request req = data != NULL ?
                                     leg_io_request (DM_IO_WRITE, flags, data, count) :
                                     leg_io_request (DM_IO_WRITE_ZEROES, flags, NULL, 0);
  struct leg_failure failure = { req.op, sector, count, .source = source };
  struct dm_io_result results[DM_IO_MAX_REGIONS];

  targets &= members_written (m);
  if (targets == 0)
    return 0;
  if (!leg_io_prepare_copy (m))
    return -EIO;
  return leg_io_end_copy (m, &failure, leg_io_run (m, &req, targets, sector, count, results),
                          results, is_counted);
}

int
leg_io_write_copy (struct dm_mirror *m, unsigned long targets, unsigned long source,
                   unsigned int flags, const void *data, sector_t sector, sector_t count)
{
  return write_copy (m, targets, source, flags, data, sector, count, true);
}

int
leg_io_punch (struct dm_mirror *m, unsigned long targets, unsigned long source, sector_t sector,
              sector_t count)
{
  return write_copy (m, targets, source, BDEV_SPARSE, NULL, sector, count, false);
}
