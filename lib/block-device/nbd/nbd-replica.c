/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The client's side of replica labels: see replica.h.  A device never switches to another replica
 * by itself: it fails, and its user decides (bdev_welcome).
 */

#include <config.h>

#include <string.h>
#include <sys/eventfd.h>

#include <glib.h>

#include "block-device/nbd/nbd-bdev.h"

/* Choose the label to name: the server's if that is for USE, and else a new one. */
static void
wish_for (struct nbdev *nbd, const struct term_report *report, const char *use)
{
  const struct replica *there = &report->replica;
  struct replica_wish *wish = &nbd->wish;
  const bool is_foreign = replica_is_foreign (there, use);

  *wish = (struct replica_wish){ .replica = *there };
  __atomic_store_n (&nbd->common.mark, there->id != 0 && !is_foreign ? report->mark : 0,
                    __ATOMIC_RELAXED);
  if (there->id != 0 && !is_foreign)
    return;
  wish->take = is_foreign ? REPLICA_TAKE_ANY : REPLICA_TAKE_UNLABELLED;
  wish->replica.id = (uint64_t)g_random_int () << 32 | g_random_int () | 1;
  g_strlcpy (wish->replica.use, use, sizeof wish->replica.use);
}

static char *
why_foreign (const struct term_report *report)
{
  g_autofree char *what = replica_describe (&report->replica);

  if (report->in_use)
    return g_strdup_printf ("it is %s, and a server on host %s is using it; correct the address",
                            what, term_host (&report->term));
  return g_strdup_printf ("it is %s; correct the address, or say --overwrite to dmioctl if what it "
                          "holds may be lost",
                          what);
}

char *
nbdev_choose_replica (struct nbdev *nbd, const struct term_claim *claim)
{
  const struct term_report *report = &nbd->export.report;

  if (replica_is_foreign (&report->replica, claim->use) && (!nbd->may_overwrite || report->in_use))
    return why_foreign (report);
  if (claim->use[0] != '\0')
    wish_for (nbd, report, claim->use);
  else
    nbd->wish = (struct replica_wish){ .replica.id = 0 };
  return NULL;
}

static bool
is_set_back (const struct nbdev *nbd, const struct term_report *report)
{
  return replica_equal (&nbd->wish.replica, &report->replica) && report->mark != 0 &&
         report->mark < bdev_mark (&nbd->common);
}

/* A server that knows no replica labels counts as having none yet. */
bool
nbdev_is_wished (const struct nbdev *nbd, const struct term_report *report)
{
  if (is_set_back (nbd, report))
    return false;
  return nbd->wish.replica.id == 0 || replica_equal (&nbd->wish.replica, &report->replica) ||
         (report->replica.id == 0 && nbd->wish.take == REPLICA_TAKE_UNLABELLED);
}

char *
nbdev_meet_other (struct nbdev *nbd, const struct term_report *report)
{
  nbd->other = *report;
  __atomic_store_n (&nbd->common.has_met_member,
                    report->replica.id != 0 && !is_set_back (nbd, report) &&
                      !replica_is_foreign (&report->replica, nbd->wish.replica.use),
                    __ATOMIC_RELAXED);
  __atomic_store_n (&nbd->common.has_met_other, true, __ATOMIC_RELEASE);
  if (replica_is_foreign (&report->replica, nbd->wish.replica.use))
    return why_foreign (report);
  if (is_set_back (nbd, report))
    return g_strdup ("it was set back to an older state");
  return g_strdup (report->replica.id == 0 ? "it has no label: its disk is new, or was changed" :
                                             "it has the label of another member of the mirror");
}

void
nbdev_take_replica (struct nbdev *nbd)
{
  const struct replica *there = &nbd->connections.export.report.replica;

  if (there->id != 0)
    nbd->wish = (struct replica_wish){ .replica = *there };
  nbd->may_overwrite = false;
  __atomic_store_n (&nbd->cache, nbd->connections.export.report.cache, __ATOMIC_RELAXED);
  __atomic_store_n (&nbd->common.mark, there->id != 0 ? nbd->connections.export.report.mark : 0,
                    __ATOMIC_RELAXED);
  __atomic_store_n (&nbd->common.replica, there->id, __ATOMIC_RELAXED);
  __atomic_store_n (&nbd->common.has_met_other, false, __ATOMIC_RELAXED);
}

/* A released device has no connections, so its server has to be asked which replica it has. */
static void
ask_server (struct nbdev *nbd)
{
  struct nbdev_export export;

  if (!nbdev_ask (nbd, &export) || !export.is_leg_server)
    return;
  pthread_mutex_lock (&nbd->lock);
  if (!nbdev_is_wished (nbd, &export.report))
    g_free (nbdev_meet_other (nbd, &export.report));
  pthread_mutex_unlock (&nbd->lock);
}

/* Use by this mirror counts, too: the replica may be a member at another address, whose connections
 * would be shut out (T2).  But a server that knows no labels reports this device's own connection.
 */
static bool
is_other_in_use (const struct nbdev *nbd)
{
  return nbd->other.in_use && !is_set_back (nbd, &nbd->other) &&
         (nbd->other.replica.id != 0 ||
          strcmp (nbd->other.term.owner, nbd->claim->term.owner) != 0);
}

void
nbdev_welcome (struct block_device *bdev, bool overwrite)
{
  struct nbdev *nbd = (struct nbdev *)bdev;

  if (bdev_is_released (bdev))
    ask_server (nbd);
  pthread_mutex_lock (&nbd->lock);
  if (nbd->claim == NULL)
    nbd->may_overwrite = overwrite;
  else if (bdev_has_met_other (bdev) && !is_other_in_use (nbd) &&
           (overwrite || !replica_is_foreign (&nbd->other.replica, nbd->claim->use))) {
    wish_for (nbd, &nbd->other, nbd->claim->use);
    __atomic_store_n (&bdev->replica, nbd->wish.replica.id, __ATOMIC_RELAXED);
    __atomic_store_n (&bdev->has_met_other, false, __ATOMIC_RELAXED);
    nbd->delay = NBD_FIRST_DELAY;
    nbd->attempt_at = 0;
    eventfd_write (nbd->wake_fd, 1);
  }
  pthread_mutex_unlock (&nbd->lock);
}
