/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Writing the volume and flushing it, with a log and without one.  mirror.c explains the locks, why
 * no write is lost, and why legs cannot end up different.
 */

#include <config.h>

#include <errno.h>
#include <string.h>

#include <glib.h>

#include "dm-mirror/mirror-damage.h"
#include "dm-mirror/mirror-integrity.h"
#include "dm-mirror/mirror.h"

/*----------------------------------------------------------------------
 * Without a log
 */

/* Remove the FAILED legs from in_sync, but never the last one.  Returns those that were removed. */
static unsigned long
drop (struct dm_mirror *m, unsigned long failed)
{
  unsigned long old, dropped;

  pthread_mutex_lock (&m->state_lock);
  old = m->in_sync;
  dropped = old & failed;
  if (dropped == old)
    dropped &= ~(1UL << FIRST (preferably_not (old, mirror_offline (m))));
  FOR_EACH_LEG (i, dropped) {
    mirror_set_state (m, i, DM_MIRROR_OUT_OF_SYNC, "a request has failed, and without a log nothing "
                      "records what it lacks");
    m->legs[i].stuck = true;
  }
  pthread_mutex_unlock (&m->state_lock);
  return dropped;
}

static const char *
consequence (struct dm_mirror *m, unsigned int leg, unsigned long dropped)
{
  unsigned long bit = 1UL << leg;

  if (dropped & bit)
    return "it is now out of sync";
  if (mirror_in_sync (m) & bit)
    return "it is the last one in sync, and stays so";
  return "it is out of sync already";
}

/* Drop the legs that failed, and log that. */
static void
fail_unlogged (struct dm_mirror *m, const struct mirror_failure *f)
{
  unsigned long dropped = drop (m, f->legs), in_sync = mirror_in_sync (m);

  mirror_log_failures (m, f, dropped, consequence);
  FOR_EACH_LEG (i, dropped)
    mirror_tell (m, i, NOTICE_LEG_OUT_OF_SYNC, ": is now out of sync, and stays so until restart: reads "
                 "do not use it; %u of %u regions in sync", COUNT (in_sync), m->num_legs);
}

/*----------------------------------------------------------------------
 * Writing
 */

static unsigned int
count_losses (const struct dm_mirror *m)
{
  return __atomic_load_n (&m->losses, __ATOMIC_ACQUIRE);
}

/* True if enough of LEGS are in sync for these sectors (W3).  A leg that could not be flushed does
 * not count, since it may have lost writes (F1).
 */
static bool
has_quorum (const struct dm_mirror *m, unsigned long legs, sector_t sector,
            sector_t count)
{
  return COUNT (mirror_in_sync_for (m, sector, count) & legs &
                ~mirror_unflushed (m)) >= m->quorum;
}

/* Called with no range locked, before a write or flush.  If there is no quorum only because legs
 * could not be flushed, rewrite these; if only because chunks are in doubt, wait until they have
 * been copied.  So a temporary error delays a client's request, but does not fail it.
 */
static void
mend_quorum (struct dm_mirror *m, sector_t sector, sector_t count)
{
  if (!has_quorum (m, -1UL, sector, count) &&
      COUNT (mirror_in_sync (m)) >= m->quorum)
    mirror_rewrite (m);
  mirror_await_part (m, sector, count);
}

/* LEGS were sent the request that FAILURE describes.  True if it has succeeded: with a log, if
 * enough legs have done it, and the others are durably out of sync (W3); without, if all have.
 */
static bool
conclude (struct dm_mirror *m, unsigned long legs,
          struct mirror_failure *failure)
{
  if (m->log == NULL) {
    if (failure->legs != 0)
      fail_unlogged (m, failure);
    return failure->legs == 0;
  }
  failure->others = legs & ~failure->legs;
  if (failure->legs != 0 && mirror_failed (m, failure) < 0)
    return false;
  /* A leg whose device has failed since does not count: it may have lost the write. */
  return has_quorum (m, failure->others & ~mirror_offline (m),
                     failure->sector, failure->count);
}

/* Take the legs whose result is ERROR, which is no fault of theirs, out of FAILURE.  True if there
 * are any.
 */
static bool
excuse (struct mirror_failure *failure, struct dm_io_result *results, int error)
{
  unsigned long failed = failure->legs;

  FOR_EACH_LEG (i, failed)
    if (results[i].error == error) {
      results[i].error = 0;
      failure->legs &= ~(1UL << i);
    }
  return failure->legs != failed;
}

/* Called with the range locked.  SUMS is NULL if there are no checksums. */
static bool
write_legs (struct dm_mirror *m, const struct dm_io_request *req, struct mirror_change_sums *sums,
            sector_t sector, sector_t count, struct dm_io_result *results)
{
  struct mirror_failure failure = {
    .op = req->op, .sector = sector, .count = count, .results = results,
    .fua = req->flags & DM_IO_FUA,
  };
  unsigned int losses = count_losses (m);
  unsigned long absent = 0, legs = mirror_all_legs (m);
  bool ok, refused = false, slow = false;

  if (m->log != NULL) {
    memset (results, 0, dm_mirror_num_legs (m) * sizeof results[0]);
    if (!has_quorum (m, -1UL, sector, count) || (sums != NULL && !mirror_begin_sums (m, sums)) ||
        dm_log_begin (m->log, sector, count, &absent) < 0)
      return false;
  }
  /* A leg may have joined before dm_log_begin: then it is not absent, and would miss this write. */
  legs = (legs | mirror_used (m)) & ~absent;
  failure.legs = mirror_run (m, req, legs, sector, count, results);
  if (req->flags & BDEV_FAST_ZERO) {
    refused = excuse (&failure, results, BDEV_REFUSED);
    slow = excuse (&failure, results, BDEV_DONE_SLOWLY);
  }
  ok = conclude (m, legs, &failure);
  if (sums != NULL && (!refused || failure.legs != 0))
    mirror_end_sums (m, sums, !refused && (mirror_in_sync (m) & ~failure.others) == 0);
  if (ok && !refused)
    mirror_damage_written (m, sector, count);
  if (m->log != NULL)
    dm_log_end (m->log, sector, count);
  if (ok && req->op == DM_IO_WRITE_ZEROES && (refused || slow)) {
    results[FIRST (legs)].error = BDEV_REFUSED;
    return false;
  }
  return ok && losses == count_losses (m);
}

/* Lock the range when none of its chunks is in doubt on all legs in sync any more (S5).  The lock
 * is not held during the wait, so that mirror_rewrite can write there.  Returns true if there are
 * checksums: then whole blocks are locked.  If they are turned on later, nobody takes those of this
 * range before it is unlocked.
 */
static bool
lock_range (struct dm_mirror *m, struct range_lock *range, sector_t sector,
            sector_t count)
{
  sector_t first, end;
  bool sums, again;

  do {
    if (m->log != NULL)
      mirror_await_doubt (m, sector, count);
    mend_quorum (m, sector, count);
    sums = dm_sum_is_on (m->sums);
    first = sums ? sector - sector % DM_SUM_SECTORS : sector;
    end = sums ? dm_sum_blocks (sector + count) * DM_SUM_SECTORS : sector + count;
    range_lock (&m->ranges, range, first, end - first);
    again = sums != dm_sum_is_on (m->sums) || (m->log != NULL && mirror_must_await_doubt (m, sector, count));
    if (again)
      range_unlock (&m->ranges, range);
  } while (again);
  return sums;
}

/* Called with the range locked. */
static bool
write_with_sums (struct dm_mirror *m, const struct dm_io_request *req, sector_t sector, sector_t count,
                 struct dm_io_result *results)
{
  struct mirror_change_sums sums = {
    .data = req->op == DM_IO_WRITE ? req->mem.ptr.vm : NULL, .sector = sector, .count = count,
  };

  return write_legs (m, req, &sums, sector, count, results);
}

bool
dm_mirror_write (struct dm_mirror *m, enum dm_io_op op, unsigned int flags,
                 const void *data, sector_t sector, sector_t count,
                 struct dm_io_result *results)
{
  struct dm_io_request req = {
    .op = op,
    .flags = flags,
    .mem = {
      .type = DM_IO_VM,
      .length = count * DM_IO_SECTOR_SIZE,
      .ptr.vm = (void *) data,
    },
  };
  struct range_lock range;
  bool ok;

  mirror_note_request (m);
  /* It would do nothing but make chunks dirty, whose holes are written as zeroes after a crash. */
  if (op == DM_IO_DISCARD && m->log != NULL && !dm_mirror_fast_zero (m)) {
    memset (results, 0, dm_mirror_num_legs (m) * sizeof results[0]);
    return true;
  }
  if (op == DM_IO_DISCARD)      /* it has to say if it does nothing, for the checksums and the list of damage */
    req.flags |= BDEV_FAST_ZERO;
  ok = lock_range (m, &range, sector, count) ? write_with_sums (m, &req, sector, count, results) :
    write_legs (m, &req, NULL, sector, count, results);
  range_unlock (&m->ranges, &range);
  /* Else a block that this has cured would be lost again after a crash (H3). */
  return ok && mirror_damage_record (m);
}

void
dm_mirror_client_init (struct dm_mirror *m, struct dm_mirror_client *client)
{
  client->told = __atomic_load_n (&m->losses_told, __ATOMIC_ACQUIRE);
}

/* True if there is a loss that the client has not been told of (F1).  The caller tells it now, by
 * failing its flush.
 */
static bool
must_hear (struct dm_mirror *m, struct dm_mirror_client *client)
{
  unsigned int losses = count_losses (m);

  if (__atomic_exchange_n (&client->told, losses, __ATOMIC_ACQ_REL) == losses)
    return false;
  __atomic_store_n (&m->losses_told, losses, __ATOMIC_RELEASE);
  return true;
}

bool
dm_mirror_flush (struct dm_mirror *m, struct dm_mirror_client *client,
                 struct dm_io_result *results)
{
  struct dm_io_request req = { .op = DM_IO_FLUSH };
  struct mirror_failure failure = { .op = DM_IO_FLUSH, .results = results };
  unsigned int losses = count_losses (m);
  unsigned long legs;
  bool ok;

  mirror_note_request (m);
  mend_quorum (m, 0, 0);
  legs = m->log != NULL ? mirror_used (m) : mirror_all_legs (m);
  failure.legs = mirror_run (m, &req, legs, 0, 0, results);
  ok = conclude (m, legs, &failure);
  if (m->log == NULL)
    return ok;
  /* A leg that another thread is just dropping was not flushed: that has to be durable first. */
  ok = ok && mirror_await_drops (m) == 0 && losses == count_losses (m);
  return !must_hear (m, client) && ok;
}
