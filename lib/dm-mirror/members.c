/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <errno.h>
#include <inttypes.h>

#include "dm-mirror/members.h"
#include "dm-mirror/parts.h"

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
    mirror_set_state (m, i, DM_MIRROR_OUT_OF_SYNC,
                      "a request has failed, and without a log nothing "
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
    mirror_tell (m, i, NOTICE_LEG_OUT_OF_SYNC,
                 ": is now out of sync, and stays so until restart: reads "
                 "do not use it; %u of %u regions in sync",
                 COUNT (in_sync), m->num_legs);
}

int
members_drop (struct dm_mirror *m, const struct leg_failure *f)
{
  struct dm_io_result results[DM_IO_MAX_REGIONS] = { 0 };
  const struct mirror_failure failure = { .op = f->op,
                                          .sector = f->sector,
                                          .count = f->count,
                                          .legs = f->legs,
                                          .fua = f->fua,
                                          .shown = f->source,
                                          .results = results };

  FOR_EACH_LEG (i, f->legs)
    results[i].error = f->errors[i];
  if (m->log != NULL)
    return mirror_failed (m, &failure);
  fail_unlogged (m, &failure);
  return -EIO;
}

struct members_snapshot
members_snapshot (struct dm_mirror *m)
{
  pthread_mutex_lock (&m->state_lock);
  const struct members_snapshot now = { m->unflushed };
  pthread_mutex_unlock (&m->state_lock);
  return now;
}

bool
members_have_quorum (const struct dm_mirror *m, unsigned long legs, sector_t sector, sector_t count)
{
  return COUNT (members_readable (m, sector, count) & legs & ~members_unflushed (m)) >= m->quorum;
}

struct members_read
members_begin_read (const struct dm_mirror *m, sector_t sector, sector_t count)
{
  struct members_read r = { .sector = sector, .count = count };

  mirror_begin_reading (m, &r);
  return r;
}

bool
members_may_read_again (struct dm_mirror *m, const struct members_read *r)
{
  members_snapshot (m);
  return mirror_may_read_again (m, r);
}

void
members_note_changed (struct dm_mirror *m, unsigned long legs)
{
  FOR_EACH_LEG (i, legs & ~members_written (m))
    mirror_note_left (&m->legs[i]);
}

void
dm_mirror_client_init (struct dm_mirror *m, struct dm_mirror_client *client)
{
  client->told = LOAD (m->losses_told);
}

bool
members_tell_of_loss (struct dm_mirror *m, struct dm_mirror_client *client)
{
  const unsigned int losses = members_losses (m);

  if (__atomic_exchange_n (&client->told, losses, __ATOMIC_ACQ_REL) == losses)
    return false;
  STORE (m->losses_told, losses);
  return true;
}

void
members_tell_corrected (struct dm_mirror *m, unsigned int leg, sector_t sector, sector_t count,
                        bool by_sum)
{
  __atomic_add_fetch (&m->legs[leg].wrong, BYTES (count), __ATOMIC_RELAXED);
  mirror_count_faults (m, leg, dm_sum_blocks (count));
  mirror_tell (m, leg, NOTICE_LEG_WRONG,
               ": %" PRIu64 " bytes at offset %" PRIu64 " %s, and have been written again",
               BYTES (count), BYTES (sector),
               by_sum ? "did not have their checksums" : "were not those of the other regions");
}
