/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Giving up the connections of an NBD device, and connecting again.  The owner
 * thread does that; nbd->lock is held in all functions (block-device-nbd.c).
 *
 * W6: Changes that were in flight, or acknowledged but not flushed, may be lost with
 * the connections.  If there are any, all I/O to the device fails until it is
 * revived (bdev_revive), by a caller that has recorded them and will write them
 * again.  Otherwise the device is used again as soon as it is connected.
 *
 * S5: The server may still carry out a change that was in flight when the connections
 * were given up.  So the device connects again only after the server has ended all
 * old connections (nbd-disconnect.c), and is revived only after a probation, when
 * the new connections have lasted
 *
 * - SETTLE_NSEC, since some servers end a connection before they have done all that
 *   came over it; or
 * - the timeout of a command, if the old connections were given up because a command
 *   was late, or if it is not known how the server has ended them.
 *
 * The same holds for a flush in flight: the server reports a loss only once, and must
 * not report a new one in the answer to an old flush, which nobody reads.  If no
 * change or flush was in flight there is no probation.
 *
 * A leg server needs none of this: each new connection shuts out the old ones (T2).
 *
 * A device that has failed connects again only after bdev_revive was called; one that was
 * released only in bdev_reopen.
 *
 * A server that was away with nothing to lose may be back with another disk.  So if somebody wants to
 * look at that first (check_return), the device stays offline until then.
 */

#include <config.h>

#include <errno.h>
#include <pthread.h>
#include <sys/socket.h>

#include <glib.h>
#include <libnbd.h>

#include "block-device/nbd/nbd-bdev.h"

/* The longest delay between attempts to connect; the first is NBD_FIRST_DELAY. */
#define LAST_DELAY (10 * NSEC_PER_SEC)

/* The same for a leg server, for which requests may be waiting (Q6). */
#define LAST_LEG_DELAY NSEC_PER_SEC

/* The short probation of new connections, see above. */
#define SETTLE_NSEC NSEC_PER_SEC

/* A command that is hurried gets this part of the timeout. */
#define HURRY 5

/* How long to go on reading answers after the deadline of a command, see is_overdue. */
#define LATE_NSEC (NSEC_PER_SEC / 4)

/*----------------------------------------------------------------------
 * Losing the connections
 */

static uint64_t
delay_of (const struct nbdev *nbd)
{
  return nbd->claim != NULL ? MIN (nbd->delay, LAST_LEG_DELAY) : nbd->delay;
}

static void
set_offline (struct nbdev *nbd, bool offline)
{
  __atomic_store_n (&nbd->common.offline, offline, __ATOMIC_RELAXED);
}

static void
set_failed (struct nbdev *nbd, bool failed)
{
  nbd->failed = failed;
  __atomic_store_n (&nbd->common.failed, failed, __ATOMIC_RELAXED);
}

static void
set_returned (struct nbdev *nbd, bool returned)
{
  __atomic_store_n (&nbd->common.returned, returned, __ATOMIC_RELEASE);
}

/* A server that keeps going and coming back does not fill the log. */
G_GNUC_PRINTF (3, 4)
static void
report (struct nbdev *nbd, GLogLevelFlags level, const char *fmt, ...)
{
  g_autofree char *what = NULL, *line = NULL;
  va_list args;

  va_start (args, fmt);
  what = g_strdup_vprintf (fmt, args);
  va_end (args);
  line = g_strdup_printf ("%s: %s", nbd->common.name, what);
  if (ratelimit_pass (nbd->lines, &(struct ratelimit_message) { .key = "", .text = line, .level = level },
                      clock_now ()))
    g_log (G_LOG_DOMAIN, level, "%s", line);
}

/* Let all I/O to the device fail until it is opened again.  Log WHY. */
static void
fail_for_good (struct nbdev *nbd, const char *why)
{
  nbd->for_good = true;
  set_failed (nbd, true);
  set_offline (nbd, true);
  g_warning ("%s: %s; all I/O to it fails until it is opened again, which "
             "means until restart", nbd->common.name, why);
}

/* The device fails, so that its user does without it, and goes on connecting.  Logs WHY, once, and frees it. */
static void
fail_for_now (struct nbdev *nbd, char *why)
{
  set_failed (nbd, true);
  if (g_strcmp0 (why, nbd->last_error) != 0)
    g_warning ("%s: %s", nbd->common.name, why);
  g_free (nbd->last_error);
  nbd->last_error = why;
}

/* Close the connections, or if changes or flushes have no answer begin to wait until
 * the server has ended them.  LATE: a command was not answered in time.  Commands in
 * flight are ended first, so that command_ended ignores what libnbd reports of them
 * when it closes its handles.
 */
static void
end_connections (struct nbdev *nbd, bool late)
{
  bool unanswered = nbdev_are_unanswered (nbd);

  nbdev_abandon_commands (nbd, late ? ETIMEDOUT : ENOTCONN);
  if (unanswered && nbd->claim == NULL) {
    nbdev_disconnect_begin (&nbd->disconnect, &nbd->connections, nbd->error);
    nbd->disconnect.doubtful = nbd->disconnect.doubtful || late;
    nbd->on_probation = true;
  }
  else
    nbdev_connections_abort (&nbd->connections);
  nbd->broken = nbd->cut_off = false;
  nbd->error = 0;
}

/* Log the loss of the connections, and let the device fail if changes may be lost.  Does
 * nothing if it had failed before.
 */
static void
report_lost (struct nbdev *nbd, const char *why)
{
  if (nbd->failed)
    return;
  if (!nbdev_may_differ (nbd)) {
    report (nbd, G_LOG_LEVEL_WARNING, "lost its connection (%s); connecting again in the background", why);
    return;
  }
  set_failed (nbd, true);
  report (nbd, G_LOG_LEVEL_WARNING, "lost its connection (%s) with changes or a flush in flight, or not "
          "flushed, so changes may be lost; all I/O to it fails until its region is recovered, or without a "
          "log until restart", why);
}

/* ESHUTDOWN from a leg server may mean that another has taken over, or that it is ending: then it waits for the end of
 * the connections.  That is found out before any operation ends, so that none succeeds without this leg (T3).
 */
static void
look_into_shutdown (struct nbdev *nbd)
{
  struct nbdev_export export;
  unsigned int i;

  for (i = 0; i < nbd->connections.n; i++)
    shutdown (nbd->connections.fds[i], SHUT_WR);
  if (nbdev_ask_unless_ending (nbd, &export) && nbdev_is_superseded (nbd, &export))
    fail_for_now (nbd, g_strdup (nbdev_other_term));
}

/* Give up all connections: one has failed, or a command is LATE. */
static void
give_up (struct nbdev *nbd, bool late, const char *why)
{
  nbdev_spread_cancel (nbd);
  if (nbd->shut_out && nbd->claim != NULL)
    look_into_shutdown (nbd);
  nbd->shut_out = false;
  set_offline (nbd, true);
  set_returned (nbd, false);
  report_lost (nbd, why);
  end_connections (nbd, late);
  nbd->attempt_at = clock_now () + delay_of (nbd);
  nbdev_end_commands (nbd);
  nbdev_run_waiting (nbd);
}

void
nbdev_give_up_broken (struct nbdev *nbd)
{
  g_autofree char *why = g_steal_pointer (&nbd->why);
  bool ended = false;
  unsigned int i;

  for (i = 0; i < nbd->connections.n; i++)
    ended = ended || nbd_aio_is_closed (nbd->connections.nbd[i]);
  give_up (nbd, false, ended ? "the server has ended it" :
           why != NULL ? why : "the server cannot be reached");
}

/*----------------------------------------------------------------------
 * Connecting again
 */

/* nbd->delay is from the beginning of one attempt to that of the next. */
static void
begin_attempt (struct nbdev *nbd)
{
  nbd->delay = MIN (2 * nbd->delay, LAST_DELAY);
  nbd->attempt = nbdev_begin_attempt (nbd, nbd->claim);
  nbd->attempt_at = clock_now () + delay_of (nbd);
}

/* Log why attempts fail, once they have failed for a while, and again only if the reason
 * changes.
 */
static void
report_failed_attempt (struct nbdev *nbd, const char *error)
{
  if (nbd->delay < LAST_DELAY || g_strcmp0 (error, nbd->last_error) == 0)
    return;
  g_warning ("%s: still cannot connect again: %s", nbd->common.name, error);
  g_free (nbd->last_error);
  nbd->last_error = g_strdup (error);
}

static void
set_online (struct nbdev *nbd)
{
  set_offline (nbd, false);
  __atomic_store_n (&nbd->common.is_key_refused, false, __ATOMIC_RELAXED);
  report (nbd, G_LOG_LEVEL_MESSAGE, "connected again");
}

/* When the probation of connections made now ends (clock_now); 0: there is none. */
static uint64_t
probation_until (const struct nbdev *nbd)
{
  if (!nbd->on_probation)
    return 0;
  return clock_now () + (nbd->disconnect.doubtful ?
                         nbd->timeout * NSEC_PER_SEC : SETTLE_NSEC);
}

/* UNFIT is a reason that can pass. */
static void
turn_away (struct nbdev *nbd, struct nbdev_connections *connections, const char *unfit)
{
  g_autofree char *other = unfit == nbdev_other_replica ? nbdev_meet_other (nbd, &connections->export.report) : NULL;

  nbdev_connections_abort (connections);
  fail_for_now (nbd, other != NULL ? g_strconcat ("its server is back with something else: ", other, NULL) : g_strdup (unfit));
}

static bool
has_lost_old_changes (const struct nbdev *nbd, const struct nbdev_connections *connections)
{
  return __atomic_load_n (&nbd->common.has_old_changes, __ATOMIC_RELAXED) && connections->export.report.cache != nbd->cache;
}

/* Use these connections from now on, or as soon as the device is revived. */
static void
take_connections (struct nbdev *nbd,
                  struct nbdev_connections *connections)
{
  const char *unfit = nbdev_why_unfit (nbd, &connections->export);

  if (unfit == nbdev_other_replica || unfit == nbdev_other_term) {
    turn_away (nbd, connections, unfit);
    return;
  }
  g_clear_pointer (&nbd->last_error, g_free);
  if (unfit != NULL) {
    nbdev_connections_abort (connections);
    fail_for_good (nbd, unfit);
    return;
  }
  if (has_lost_old_changes (nbd, connections))
    set_failed (nbd, true);
  nbd->connections = *connections;
  nbdev_take_abilities (nbd);
  nbd->probation_until = probation_until (nbd);
  if (!nbd->failed && __atomic_load_n (&nbd->common.check_return, __ATOMIC_ACQUIRE))
    set_returned (nbd, true);
  else if (!nbd->failed)
    set_online (nbd);
}

void
nbdev_end_attempt (struct nbdev *nbd)
{
  struct nbdev_connections connections;
  g_autofree char *error = NULL;
  int err = nbdev_attempt_end (nbd->attempt, &connections, &error);

  nbd->attempt = NULL;
  __atomic_store_n (&nbd->common.is_key_refused, error != NULL && g_str_has_prefix (error, NBDEV_KEY_REFUSED),
                    __ATOMIC_RELAXED);
  if (err == 0)
    take_connections (nbd, &connections);
  else if (!nbd->stop)
    report_failed_attempt (nbd, error);
}

/* With nothing in flight, all that can be read is the end of a connection. */
static bool
has_idle_ended (const struct nbdev *nbd)
{
  struct pollfd fds[NBD_CONNECTIONS];
  unsigned int i;

  if (nbd->flying.first != NULL || nbdev_probe_at (nbd) > clock_now ())
    return false;
  for (i = 0; i < nbd->connections.n; i++)
    fds[i] = (struct pollfd) { .fd = nbd->connections.fds[i], .events = POLLIN };
  return poll (fds, nbd->connections.n, 0) > 0;
}

/* If this fails, the owner thread finds the old connections lost. */
void
nbdev_renew_idle (struct nbdev *nbd)
{
  struct nbdev_connections connections;
  g_autofree char *error = NULL;

  if (nbd->failed || nbd->broken || __atomic_load_n (&nbd->common.check_return, __ATOMIC_ACQUIRE) ||
      nbdev_may_differ (nbd) || !has_idle_ended (nbd) ||
      nbdev_connect (nbd, nbd->claim, &connections, &error) != 0)
    return;
  if (nbdev_why_unfit (nbd, &connections.export) != NULL || has_lost_old_changes (nbd, &connections)) {
    nbdev_connections_abort (&connections);
    return;
  }
  nbdev_connections_abort (&nbd->connections);
  nbd->connections = connections;
  nbdev_take_abilities (nbd);
}

/* True if the device has no connections and is to connect again. */
static bool
is_connecting (const struct nbdev *nbd)
{
  return nbd->connections.n == 0 && nbd->disconnect.n == 0 &&
    (!nbd->failed || (nbd->reviving && !nbd->for_good));
}

bool
nbdev_is_settled (const struct nbdev *nbd)
{
  return !nbd->broken && !nbd->leaving && !is_connecting (nbd) && nbd->disconnect.n == 0 && nbd->attempt == NULL &&
    nbd->spread.attempt == NULL && !nbd->spread.wants_more && nbd->spread.larger == NULL;
}

/*----------------------------------------------------------------------
 * The clock
 */

static bool
is_hurried (const struct nbdev *nbd)
{
  return nbdev_silent_since (nbd) < __atomic_load_n (&nbd->hurried_until, __ATOMIC_RELAXED);
}

static bool
is_timed_out (const struct nbdev *nbd)
{
  return nbdev_silent_since (nbd) < __atomic_load_n (&nbd->timed_out_at, __ATOMIC_RELAXED);
}

static uint64_t
deadline_of (const struct nbdev *nbd)
{
  if (nbd->flying.first == NULL)
    return UINT64_MAX;
  if (is_timed_out (nbd))
    return nbdev_silent_since (nbd);
  return nbdev_silent_since (nbd) + nbd->timeout * NSEC_PER_SEC / (is_hurried (nbd) ? HURRY : 1);
}

/* True if a command was not answered in time.  If this process was stopped for a
 * while the answer may have arrived without having been read.  So everything that is
 * readable is read first, for at most LATE_NSEC.
 */
static bool
is_overdue (struct nbdev *nbd, uint64_t now)
{
  if (nbd->connections.n == 0 || deadline_of (nbd) > now) {
    nbd->overdue_since = 0;
    return false;
  }
  if (nbd->overdue_since == 0) {
    nbd->overdue_since = now;
    nbdev_loan_recall (nbd);
    nbd->readable = true;       /* until the next poll finds nothing */
  }
  return !nbd->readable || now - nbd->overdue_since >= LATE_NSEC;
}

void
nbdev_keep_time (struct nbdev *nbd)
{
  uint64_t now = clock_now ();
  g_autofree char *why = NULL;

  ratelimit_tick (nbd->lines, now);
  if (is_overdue (nbd, now)) {
    nbd->was_late = !is_hurried (nbd) && !is_timed_out (nbd);
    why = g_strdup_printf ("the server does not answer a command within %u seconds%s", nbd->timeout,
                           is_hurried (nbd) ? ", here or in the other export of the replica" : "");
    give_up (nbd, true, is_timed_out (nbd) ? "the server holds up clients, and is not needed" : why);
  }
  nbdev_disconnect_look (&nbd->disconnect);
  nbdev_spread_keep_time (nbd, now);
  if (nbdev_probe_at (nbd) <= now)
    nbdev_probe (nbd, now);
  if (!is_connecting (nbd))
    return;
  if (nbd->attempt == NULL && nbd->attempt_at <= now)
    begin_attempt (nbd);
  if (nbd->attempt != NULL && nbdev_attempt_ended (nbd->attempt))
    nbdev_end_attempt (nbd);
}

uint64_t
nbdev_next_event (const struct nbdev *nbd)
{
  uint64_t at = ratelimit_due (nbd->lines);

  at = MIN (at, deadline_of (nbd));
  at = MIN (at, nbdev_probe_at (nbd));
  at = MIN (at, nbdev_spread_next_event (nbd));
  if (nbd->retry_at != 0)
    at = MIN (at, nbd->retry_at);
  if (nbd->attempt != NULL)
    at = MIN (at, nbdev_attempt_deadline (nbd->attempt));
  else if (is_connecting (nbd))
    at = MIN (at, nbd->attempt_at);
  return at;
}

/*----------------------------------------------------------------------
 * Reviving
 */

/* Called when the device has connections that are not on probation. */
static void
use_again (struct nbdev *nbd)
{
  if (nbd->failed) {
    nbd->on_probation = nbd->disconnect.doubtful = nbd->reviving = false;
    nbd->flushed = nbd->changes;
    set_failed (nbd, false);
    set_online (nbd);
  }
  else if (nbd->common.returned)
    set_online (nbd);
  set_returned (nbd, false);
  nbd->missed = false;
}

int
nbdev_use_again (struct nbdev *nbd)
{
  if (nbd->for_good)
    return -EIO;
  if (nbd->connections.n == 0 || nbd->broken ||
      nbd->probation_until > clock_now ())
    return -EAGAIN;
  use_again (nbd);
  return 0;
}

/*----------------------------------------------------------------------
 * Released devices
 */

void
nbdev_begin_to_leave (struct nbdev *nbd)
{
  __atomic_store_n (&nbd->common.released, true, __ATOMIC_RELEASE);
  nbd->reviving = false;
  nbd->leaving = true;
  set_returned (nbd, false);
  set_failed (nbd, true);
  set_offline (nbd, true);
}

void
nbdev_leave (struct nbdev *nbd)
{
  if (nbd->attempt != NULL)
    nbdev_end_attempt (nbd);
  if (nbd->connections.n > 0 && nbd->flying.first == NULL && !nbd->broken) {
    nbdev_abandon_commands (nbd, ENOTCONN);
    nbdev_connections_close (&nbd->connections);
  }
  else if (nbd->connections.n > 0)
    end_connections (nbd, false);
  nbdev_end_commands (nbd);
  nbdev_run_waiting (nbd);
  nbd->leaving = false;
  pthread_cond_broadcast (&nbd->has_left);
}

void
nbdev_come_back (struct nbdev *nbd, const struct nbdev_connections *connections)
{
  nbd->connections = *connections;
  nbdev_take_abilities (nbd);
  nbd->probation_until = probation_until (nbd);
  nbd->for_good = false;
  __atomic_store_n (&nbd->common.released, false, __ATOMIC_RELEASE);
}
