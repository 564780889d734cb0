/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Exports of NBD servers, through libnbd: opening, closing and the threads.
 *
 * Threads: the thread that starts an operation also sends its commands, as far as
 * the sockets take them, which saves a switch of threads.  It also begins the
 * operations that other threads put into the inbox meanwhile, so that these threads
 * need not wait for nbd->lock.  Everything else is done by the owner thread of the
 * device: it polls, receives, calls io->done when all commands of an operation have
 * ended, watches deadlines and connects again.  The first operation or bdev_activate
 * starts it, not the opening of the device, since the process may fork after that.
 * But a thread whose operation is the only one may receive for itself (nbd-lend-connection.c).
 *
 * The owner thread of an idle device ends, and the watcher of the process (watcher.h) sends the
 * probes and takes their answers.  For anything that can block, such as io->done or connecting,
 * the device gets an owner thread again, so it holds up no other.  Only if no thread can be started
 * does the watcher do all the work.
 *
 * Locks: nbd->lock owns the fields below it in struct nbdev.  That includes the
 * connections: libnbd is called for them only with the lock held, but poll without
 * it.  io->done is called with nbd->lock held.  These locks are taken after it and
 * are leaves: inbox_lock, which owns the three fields below it, and those of mempools,
 * attempts and the watcher.  open_lock owns the list of open devices; a leaf.
 *
 * Nothing waits for ever, as the oldest command has a deadline.  When that has passed, or a
 * connection fails, all connections are given up together and all commands in flight
 * fail.  Then the owner thread connects again, with growing delays, and operations
 * that are started meanwhile fail at once.  See nbd-reconnect.c; nbd-losses.c notes
 * which changes may be lost then.
 */

#include <config.h>

#include <errno.h>
#include <inttypes.h>
#include <poll.h>
#include <pthread.h>
#include <string.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include <glib.h>
#include <libnbd.h>

#include "base/io-thread.h"
#include "block-device/poll-devices.h"
#include "block-device/nbd/block-device-nbd.h"
#include "block-device/nbd/nbd-bdev.h"
#include "block-device/nbd/nbd-uri.h"

/* A device is idle after so long without a command.  That is longer than from one checkpoint of a
 * mirror to the next.
 */
#define IDLE_NSEC (3 * NSEC_PER_SEC)

static pthread_mutex_t open_lock = PTHREAD_MUTEX_INITIALIZER;
static struct nbdev *open_nbds;

/*----------------------------------------------------------------------
 * The owner thread
 */

/* Wake the owner thread from poll. */
static void
wake (struct nbdev *nbd)
{
  eventfd_write (nbd->wake_fd, 1);
}

/* What the owner thread has to poll a connection for. */
static short
events_of (const struct nbdev *nbd, unsigned int i)
{
  return i == 0 && nbd->loan.is_offered ? POLLRDHUP : nbdev_poll_events (nbd->connections.nbd[i]);
}

/* True if the owner thread has something to do before its poll would return: commands that have
 * ended, a failed connection, an earlier deadline, or other events to poll for.
 */
static bool
has_to_wake (const struct nbdev *nbd)
{
  unsigned int i;

  if (!nbd->polling)
    return false;
  if (nbd->broken || nbd->ended.first != NULL ||
      nbdev_next_event (nbd) < nbd->watch.until)
    return true;
  for (i = 0; i < nbd->connections.n; i++)
    if (events_of (nbd, i) & ~nbd->polled[i])
      return true;
  return false;
}

/* Tell libnbd what poll has found on a connection.  It takes only one answer each time.  So those that have come as
 * well are taken, too, before the lock is released and their threads are woken.
 */
static void
notify (struct nbdev *nbd, unsigned int i, struct pollfd *fd)
{
  unsigned int left = nbd->in_flight[i];

  while (fd->revents == POLLOUT ? nbdev_send_records (nbd, i, fd) : nbdev_notify (nbd->connections.nbd[i], fd)) {
    fd->events = nbdev_poll_events (nbd->connections.nbd[i]);
    if (left-- <= 1 || nbd->broken || poll (fd, 1, 0) <= 0)
      return;
  }
  nbdev_set_broken (nbd, nbd_get_errno ());
  if (nbd->why == NULL)         /* else note_shutdown has set it */
    nbd->why = g_strdup (nbd_get_error ());
}

/* Say in nbd->watch what to poll.  Polling lasts at most the timeout of a command: the deadline of
 * a new command is later than that, so sending one need not wake the owner thread.  False if a
 * connection has failed.
 */
static bool
prepare_poll (struct nbdev *nbd)
{
  const unsigned int n = nbd->connections.n;

  nbdev_loan_offer (nbd);
  for (unsigned int i = 0; i < n; i++) {
    nbd->polled[i] = events_of (nbd, i);
    if (nbd->polled[i] == 0) {  /* libnbd expects nothing more from it */
      nbdev_set_broken (nbd, 0);
      return false;
    }
    nbd->fds[i] = (struct pollfd) {
      .fd = nbd_aio_get_fd (nbd->connections.nbd[i]),
      .events = nbd->polled[i],
    };
  }
  nbd->fds[n] = (struct pollfd) { .fd = nbd->wake_fd, .events = POLLIN };
  nbdev_disconnect_poll (&nbd->disconnect, &nbd->fds[n + 1]);
  nbd->num_polled = n;
  nbd->watch.n = n + 1 + nbd->disconnect.n;
  nbd->watch.until = MIN (nbdev_next_event (nbd), clock_now () + nbd->timeout * NSEC_PER_SEC);
  nbd->polling = true;
  return true;
}

/* After the poll: let libnbd receive and send. */
static void
take_events (struct nbdev *nbd)
{
  const unsigned int n = nbd->num_polled;
  struct pollfd *fds = nbd->fds;
  eventfd_t count;

  nbd->polling = false;
  if (fds[n].revents != 0)
    eventfd_read (nbd->wake_fd, &count);
  nbd->readable = false;
  for (unsigned int i = 0; i < n; i++)
    nbd->readable = nbd->readable || fds[i].revents & POLLIN;
  for (unsigned int i = 0; i < n && !nbd->broken; i++)
    if (fds[i].revents != 0 && fds[i].events == POLLRDHUP)
      nbdev_loan_recall (nbd);
    else if (fds[i].revents != 0)
      notify (nbd, i, &fds[i]);
}

/* A probe under way is in the device's own memory, so it has to end first. */
static bool
has_to_run (const struct nbdev *nbd)
{
  return !nbd->stop || nbd->probing != 0 || nbd->spread.larger != NULL;
}

/* True if LEG and LOG, which come from nbdev_export_of_uri, are the exports of one replica. */
static bool
are_of_one_replica (const char *leg, const char *log)
{
  const size_t n = strlen (leg) - strlen (REPLICA_LEG);

  return g_str_has_suffix (leg, REPLICA_LEG) && strncmp (leg, log, n) == 0 && strcmp (log + n, REPLICA_LOG) == 0;
}

/* A machine hangs as a whole (Q8), so the other export of the replica does not get a whole timeout of its own. */
static void
hurry_neighbour (const struct nbdev *nbd)
{
  pthread_mutex_lock (&open_lock);
  for (struct nbdev *other = open_nbds; other != NULL; other = other->next_open)
    if (are_of_one_replica (nbd->export_name, other->export_name) ||
        are_of_one_replica (other->export_name, nbd->export_name)) {
      __atomic_store_n (&other->hurried_until, clock_now () + nbd->timeout * NSEC_PER_SEC, __ATOMIC_RELAXED);
      wake (other);
    }
  pthread_mutex_unlock (&open_lock);
}

static uint64_t
nbdev_leg_beside (struct block_device *bdev)
{
  const struct nbdev *nbd = (struct nbdev *) bdev;
  uint64_t replica = 0;

  pthread_mutex_lock (&open_lock);
  for (const struct nbdev *other = open_nbds; other != NULL && replica == 0; other = other->next_open)
    if (are_of_one_replica (other->export_name, nbd->export_name))
      replica = __atomic_load_n (&other->batch_replica, __ATOMIC_RELAXED);
  pthread_mutex_unlock (&open_lock);
  return replica;
}

static uint64_t
nbdev_unanswered (struct block_device *bdev)
{
  struct nbdev *nbd = (struct nbdev *) bdev;

  if (pthread_mutex_trylock (&nbd->lock) != 0)
    return 0;
  const uint64_t nsec = nbd->flying.first != NULL ? clock_now () - nbdev_silent_since (nbd) : 0;
  pthread_mutex_unlock (&nbd->lock);
  return nsec;
}

static void
nbdev_time_out (struct block_device *bdev)
{
  struct nbdev *nbd = (struct nbdev *) bdev;

  __atomic_store_n (&nbd->timed_out_at, clock_now (), __ATOMIC_RELAXED);
  wake (nbd);
}

/* Do what is due.  True if it is time to poll, which is then prepared.
 *
 * This can end the last probe, when the wake-up for stop has been read already.  So has_to_run is
 * asked once more.
 */
static bool
do_round (struct nbdev *nbd)
{
  if (nbd->leaving)
    nbdev_leave (nbd);
  if (nbd->broken)
    nbdev_give_up_broken (nbd);
  nbdev_end_commands (nbd);
  if (nbd->spread.larger != NULL)
    nbdev_spread_renew (nbd);
  if (nbd->waiting != NULL) {
    nbdev_cork (nbd);
    nbdev_run_waiting (nbd);
    nbdev_uncork (nbd);
  }
  nbdev_keep_time (nbd);
  if (nbd->was_late)
    hurry_neighbour (nbd);
  nbd->was_late = false;
  return nbd->ended.first == NULL && !nbd->broken && !nbd->leaving && has_to_run (nbd) && prepare_poll (nbd);
}

static bool
is_idle (const struct nbdev *nbd)
{
  return !nbd->stop && nbdev_only_probes (nbd) && nbdev_is_settled (nbd) && clock_now () >= nbd->used_at + IDLE_NSEC;
}

/* Leave the prepared poll to the watcher.  False if there is none. */
static bool
hand_to_watcher (struct nbdev *nbd)
{
  if (nbd->watcher == NULL)
    nbd->watcher = watcher_get ();
  if (nbd->watcher == NULL)
    return false;
  nbd->is_watched = true;
  watcher_add (nbd->watcher, &nbd->watch);
  return true;
}

static void
take_from_watcher (struct nbdev *nbd)
{
  watcher_remove (nbd->watcher, &nbd->watch);
  nbd->is_watched = nbd->polling = false;
}

/* Returns after stop, or when the watcher has the device.  The lock is held, but not during poll. */
static void
serve (struct nbdev *nbd)
{
  while (has_to_run (nbd)) {
    if (!do_round (nbd))
      continue;
    if (is_idle (nbd) && hand_to_watcher (nbd))
      return;
    pthread_mutex_unlock (&nbd->lock);
    poll (nbd->fds, nbd->watch.n, nbdev_poll_timeout (nbd->watch.until));
    pthread_mutex_lock (&nbd->lock);
    take_events (nbd);
  }
  nbdev_spread_cancel (nbd);
}

static void *
owner_thread (void *arg)
{
  struct nbdev *nbd = arg;

  pthread_mutex_lock (&nbd->lock);
  serve (nbd);
  pthread_mutex_unlock (&nbd->lock);
  return NULL;
}

/* Give a watched device an owner thread if it is no longer idle.  False if it stays watched. */
static bool
resume_if_busy (struct nbdev *nbd)
{
  pthread_t thread;

  if (is_idle (nbd))
    return false;

  const int err = create_thread (&thread, owner_thread, nbd);

  if (err != 0 && !nbd->lacks_thread)
    g_warning ("%s: cannot start a thread (%s), so it may wait for other NBD servers; raise the limit of tasks",
               nbd->common.name, g_strerror (err));
  nbd->lacks_thread = err != 0;
  if (err != 0)
    return false;
  take_from_watcher (nbd);
  pthread_join (nbd->thread, NULL);     /* it has released the lock for good */
  nbd->thread = thread;
  nbd->used_at = clock_now ();
  return true;
}

/* Called by the watcher, with the lock. */
static void
serve_watched (void *context)
{
  struct nbdev *nbd = context;

  take_events (nbd);
  do {
    if (resume_if_busy (nbd))
      return;
  } while (!do_round (nbd));
  watcher_add (nbd->watcher, &nbd->watch);
}

/* After another thread has sent or received. */
static void
alert_owner (struct nbdev *nbd)
{
  if (!(nbd->is_watched && resume_if_busy (nbd)) && has_to_wake (nbd))
    wake (nbd);
}

/* Start the owner thread if there is none.  Returns 0 or an errno. */
static int
start_thread (struct nbdev *nbd)
{
  int err = 0;

  if (!nbd->has_thread) {
    nbdev_renew_idle (nbd);
    nbd->used_at = clock_now ();
    err = create_thread (&nbd->thread, owner_thread, nbd);
  }
  nbd->has_thread = err == 0;
  return err;
}

/* Put IO into the inbox.  True if the caller has to begin the operations there; otherwise another
 * thread is doing that.
 */
static bool
put_into_inbox (struct nbdev *nbd, struct bdev_io *io)
{
  bool first;

  pthread_mutex_lock (&nbd->inbox_lock);
  *nbd->inbox_end = io;
  nbd->inbox_end = &io->next;
  first = !nbd->beginning;
  nbd->beginning = true;
  pthread_mutex_unlock (&nbd->inbox_lock);
  return first;
}

/* Take all operations from the inbox.  If there are none, the caller has finished, and
 * the next thread that puts one there has to begin it.
 */
static struct bdev_io *
take_inbox (struct nbdev *nbd)
{
  struct bdev_io *first;

  pthread_mutex_lock (&nbd->inbox_lock);
  first = nbd->inbox;
  nbd->inbox = NULL;
  nbd->inbox_end = &nbd->inbox;
  nbd->beginning = first != NULL;
  pthread_mutex_unlock (&nbd->inbox_lock);
  return first;
}

/* Begin an operation, or end it with ERR if that is not 0.  Called with nbd->lock held. */
static void
begin (struct nbdev *nbd, struct bdev_io *io, int err)
{
  if (err == 0)
    nbdev_run_io (nbd, io);
  else {
    nbdev_drop_rest (io, err);
    io->done (io, io->error);
  }
}

static void
nbdev_start (struct bdev_io *io)
{
  struct nbdev *nbd = (struct nbdev *) io->bdev;
  struct bdev_io *const own = io->attendance != NULL ? io : NULL, *next;
  int err;

  if (!put_into_inbox (nbd, io))
    return;
  pthread_mutex_lock (&nbd->lock);
  err = start_thread (nbd);
  while ((io = take_inbox (nbd)) != NULL) {
    nbdev_cork (nbd);
    for (; io != NULL; io = next) {
      next = io->next;
      nbdev_loan_ask (nbd, io == own ? own : NULL);
      begin (nbd, io, err);
    }
    nbdev_run_waiting (nbd);
    nbdev_uncork (nbd);
  }
  if (own != NULL && nbd->loan.borrower == own && nbdev_loan_go_on (nbd, &own->attendance->fds[2 * own->attendance->n]))
    own->attendance->bdevs[own->attendance->n++] = &nbd->common;
  alert_owner (nbd);
  pthread_mutex_unlock (&nbd->lock);
}

/* After a failure the owner thread ends the commands, as it has to look into that first (T3). */
static bool
nbdev_attend (struct block_device *bdev, struct pollfd *fds)
{
  struct nbdev *nbd = (struct nbdev *) bdev;
  bool go_on;

  pthread_mutex_lock (&nbd->lock);
  if (fds[0].revents == 0)
    nbdev_loan_recall (nbd);
  if (nbd->loan.is_offered)
    notify (nbd, 0, &fds[0]);
  if (nbd->loan.is_offered)
    nbdev_end_commands (nbd);
  go_on = nbdev_loan_go_on (nbd, fds);
  alert_owner (nbd);
  pthread_mutex_unlock (&nbd->lock);
  return go_on;
}

static int
nbdev_activate (struct block_device *bdev)
{
  struct nbdev *nbd = (struct nbdev *) bdev;
  int err;

  pthread_mutex_lock (&nbd->lock);
  err = start_thread (nbd);
  pthread_mutex_unlock (&nbd->lock);
  return -err;
}

static void
end_thread (struct nbdev *nbd)
{
  bool has_thread;

  pthread_mutex_lock (&nbd->lock);
  has_thread = nbd->has_thread;
  nbd->stop = true;
  wake (nbd);
  if (nbd->is_watched) {
    take_from_watcher (nbd);
    serve (nbd);
  }
  pthread_mutex_unlock (&nbd->lock);
  if (has_thread)
    pthread_join (nbd->thread, NULL);
  watcher_put (g_steal_pointer (&nbd->watcher));
  nbd->has_thread = false;
}

/* Also ends an attempt to connect, since that has a thread too. */
static void
nbdev_quiesce (struct block_device *bdev)
{
  struct nbdev *nbd = (struct nbdev *) bdev;

  end_thread (nbd);
  pthread_mutex_lock (&nbd->lock);
  if (nbd->attempt != NULL)
    nbdev_end_attempt (nbd);
  nbd->stop = false;
  pthread_mutex_unlock (&nbd->lock);
}

/*----------------------------------------------------------------------
 * Reviving
 */

/* The first call for a device that has failed only makes it connect again. */
static int
nbdev_revive (struct block_device *bdev)
{
  struct nbdev *nbd = (struct nbdev *) bdev;
  int r;

  pthread_mutex_lock (&nbd->lock);
  r = bdev_is_released (bdev) ? -EAGAIN : nbdev_use_again (nbd);
  if (r == -EAGAIN && nbd->failed && !nbd->reviving && !bdev_is_released (bdev)) {
    nbd->reviving = true;
    start_thread (nbd);     /* if that fails, the next operation does it */
    wake (nbd);
  }
  pthread_mutex_unlock (&nbd->lock);
  return r;
}

static void
nbdev_flush_again (struct block_device *bdev)
{
  struct nbdev *nbd = (struct nbdev *) bdev;

  pthread_mutex_lock (&nbd->lock);
  nbd->flush_error = 0;
  pthread_mutex_unlock (&nbd->lock);
}

/* Only a new connection learns the size of the export.  Called with the lock, which is released meanwhile. */
static void
renew_if_larger (struct nbdev *nbd)
{
  struct nbdev_connections new;

  if (!nbdev_connect_beside (nbd, &new))
    return;
  while (nbd->spread.larger != NULL)
    pthread_cond_wait (&nbd->has_left, &nbd->lock);
  if (new.export.size <= nbd->connections.export.size || nbd->stop || start_thread (nbd) != 0) {
    nbdev_connections_close (&new);
    return;
  }
  nbd->spread.larger = &new;
  alert_owner (nbd);
  wake (nbd);
  while (nbd->spread.larger == &new)
    pthread_cond_wait (&nbd->has_left, &nbd->lock);
}

static void
nbdev_grown (struct block_device *bdev)
{
  struct nbdev *nbd = (struct nbdev *) bdev;

  pthread_mutex_lock (&nbd->lock);
  if (nbd->claim != NULL && nbd->connections.n > 0 && !bdev_is_away (bdev))
    renew_if_larger (nbd);
  if (nbd->connections.n > 0 && nbd->connections.export.size > bdev_size (bdev)) {
    nbd->export.size = nbd->connections.export.size;
    __atomic_store_n (&bdev->size, nbd->export.size, __ATOMIC_RELAXED);
  }
  pthread_mutex_unlock (&nbd->lock);
}

/*----------------------------------------------------------------------
 * Terms
 */

/* Returns 0 if the server has taken the term of CLAIM; else an errno, positive, and a message. */
static int
check_claimed (struct nbdev *nbd, const struct term_claim *claim, const struct nbdev_export *export, char **error)
{
  const struct term *term = &export->report.term;

  if (export->is_leg_server && term_outbids (term, claim) &&
      !replica_is_foreign (&export->report.replica, claim->use)) {
    nbd->export.report = export->report;
    *error = g_strdup_printf ("a server on host %s has taken it, with term %" PRIu64, term_host (term), term->number);
    return EBUSY;
  }
  if (export->is_leg_server && !nbdev_is_wished (nbd, &export->report)) {
    *error = nbdev_meet_other (nbd, &export->report);
    return EXDEV;
  }
  if (export->is_leg_server && strcmp (term->owner, claim->term.owner) == 0 && !export->read_only &&
      export->size >= nbd->export.size && export->block_size == nbd->export.block_size)
    return 0;
  *error = g_strdup ("its server does not take the term; start that without -r, and without a filter or proxy that "
                     "hides the export name");
  return EROFS;
}

/* No other thread uses the device after nbdev_quiesce, so this needs no lock. */
static int
nbdev_claim (struct block_device *bdev, const struct term_claim *claim, char **error)
{
  struct nbdev *nbd = (struct nbdev *) bdev;
  int err;

  nbdev_quiesce (bdev);
  *error = nbdev_choose_replica (nbd, claim);
  if (*error != NULL)
    return -EXDEV;
  nbdev_connections_close (&nbd->connections);
  err = nbdev_connect (nbd, claim, &nbd->connections, error);
  if (err == 0)
    err = check_claimed (nbd, claim, &nbd->connections.export, error);
  if (err != 0)
    return -err;
  nbd->claim = claim;
  nbd->export = nbd->connections.export;
  nbd->broken = bdev->offline = bdev->read_only = false;
  nbdev_take_abilities (nbd);

  /* The probes of the owner thread let a voter hear a start that waits for another member (Q11). */
  pthread_mutex_lock (&nbd->lock);
  if (claim->called != NULL)
    start_thread (nbd);     /* if that fails, the next operation does it */
  pthread_mutex_unlock (&nbd->lock);
  return 0;
}

/*----------------------------------------------------------------------
 * Opening and closing
 */

static void
remove_open (struct nbdev *nbd)
{
  struct nbdev **p;

  pthread_mutex_lock (&open_lock);
  for (p = &open_nbds; *p != NULL; p = &(*p)->next_open)
    if (*p == nbd) {
      *p = nbd->next_open;
      break;
    }
  pthread_mutex_unlock (&open_lock);
}

/* False if it is open already. */
static bool
add_open (struct nbdev *nbd)
{
  const struct nbdev *other;

  pthread_mutex_lock (&open_lock);
  for (other = open_nbds; other != NULL; other = other->next_open)
    if (strcmp (other->export_name, nbd->export_name) == 0 && !bdev_is_released (&other->common))
      break;
  if (other == NULL) {
    nbd->next_open = open_nbds;
    open_nbds = nbd;
  }
  pthread_mutex_unlock (&open_lock);
  return other == NULL;
}

static void
free_nbd (struct nbdev *nbd)
{
  close (nbd->wake_fd);
  close (nbd->loan.recall_fd);
  pthread_cond_destroy (&nbd->has_left);
  pthread_mutex_destroy (&nbd->lock);
  pthread_mutex_destroy (&nbd->inbox_lock);
  g_free (nbd->why);
  g_free (nbd->last_error);
  ratelimit_free (nbd->lines);
  g_free (nbd->export_name);
  g_free (nbd->uri);
  g_free (nbd->asking_uri);
  g_slist_free_full (nbd->former_uris, g_free);
  g_free (nbd);
}

static void
nbdev_close (struct block_device *bdev)
{
  struct nbdev *nbd = (struct nbdev *) bdev;
  g_autofree char *error = NULL;
  bool was_connected;

  end_thread (nbd);
  if (nbd->attempt != NULL)
    nbdev_attempt_end (nbd->attempt, &nbd->connections, &error);
  was_connected = nbd->connections.n > 0;
  nbdev_connections_close (&nbd->connections);
  if (was_connected && nbd->claim != NULL)
    nbdev_await_free (nbd, clock_now ());
  nbdev_disconnect_end (&nbd->disconnect);
  remove_open (nbd);
  bdev_fini (bdev);
  free_nbd (nbd);
}

static uint64_t
nbdev_cache_id (struct block_device *bdev)
{
  return bdev_is_released (bdev) ? 0 : __atomic_load_n (&((struct nbdev *) bdev)->cache, __ATOMIC_RELAXED);
}

static struct block_device *
nbdev_open_beside (struct block_device *bdev, const char *suffix)
{
  const struct nbdev *nbd = (struct nbdev *) bdev;
  const struct dm_bdev_options options = { DM_BDEV_READ_ONLY, .timeout = nbd->timeout };
  g_autofree char *uri = nbdev_uri_with_suffix (nbd->uri, suffix);
  char *why = NULL;
  struct block_device *other = uri != NULL ? nbdev_begin (uri, &options, &why) : NULL;

  if (other != NULL)
    other = nbdev_end (other, uri, &options, &why);
  if (why != NULL)
    g_message ("%s; so this resync compares more, or the data itself", why);
  free (why);
  return other;
}

static const struct bdev_ops ops = {
  .open_beside = nbdev_open_beside, .renew_cache_id = nbdev_renew_cache_id,
  .cache_id = nbdev_cache_id, .set_mark = nbdev_set_mark, .space = nbdev_space,
  .leg_beside = nbdev_leg_beside,
  .start = nbdev_start,
  .attend = nbdev_attend,
  .activate = nbdev_activate,
  .claim = nbdev_claim,
  .grown = nbdev_grown,
  .quiesce = nbdev_quiesce,
  .release = nbdev_release,
  .locked_out = nbdev_locked_out,
  .reopen = nbdev_reopen,
  .welcome = nbdev_welcome,
  .try_connection = nbdev_try_connection,
  .unanswered = nbdev_unanswered,
  .time_out = nbdev_time_out,
  .revive = nbdev_revive,
  .flush_again = nbdev_flush_again,
  .extents = nbdev_extents,
  .prefetch = nbdev_prefetch,
  .close = nbdev_close,
};

static struct nbdev *
new_nbd (char *uri, unsigned int timeout)
{
  struct nbdev *nbd = g_new0 (struct nbdev, 1);

  nbd->uri = uri;
  nbd->export_name = nbdev_export_of_uri (uri);
  nbd->timeout = timeout;
  nbd->delay = NBD_FIRST_DELAY;
  nbd->lines = ratelimit_new_for_states ();
  nbd->inbox_end = &nbd->inbox;
  pthread_mutex_init (&nbd->inbox_lock, NULL);
  pthread_mutex_init (&nbd->lock, NULL);
  pthread_cond_init (&nbd->has_left, NULL);
  nbdev_commands_init (nbd);
  nbd->watch = (struct watch) { .fds = nbd->fds, .lock = &nbd->lock, .ready = serve_watched, .context = nbd };
  nbd->wake_fd = eventfd (0, EFD_CLOEXEC | EFD_NONBLOCK);
  nbd->loan.recall_fd = eventfd (0, EFD_CLOEXEC | EFD_NONBLOCK);
  return nbd;
}

/* Fill in nbd->common from the export.  Returns 0 or a negative errno. */
static int
init_common (struct nbdev *nbd, const char *name, unsigned int flags)
{
  const struct nbdev_export *export = &nbd->export;
  int r;

  pthread_mutex_lock (&open_lock);      /* add_open reads nbd->common */
  r = bdev_init (&nbd->common, &ops, name, export->size);
  pthread_mutex_unlock (&open_lock);
  if (r < 0)
    return r;
  if (export->is_leg_server)
    nbd->common.leg_server = &export->report;
  else
    nbd->common.late = nbd->timeout * NSEC_PER_SEC;
  nbd->common.mirror = export->mirror[0] != '\0' ? export->mirror : NULL;
  nbd->common.may_fill = true;
  nbd->common.zeroes_may_fill = !export->is_leg_server;
  nbd->common.block_size = export->block_size;
  nbd->common.rotational = export->rotational;
  nbd->common.read_only = export->read_only || flags & DM_BDEV_READ_ONLY;
  nbdev_take_abilities (nbd);
  return 0;
}

/* Returns 0, or an errno, positive, with *ERROR as set by bdev_open_failed. */
static int
begin_to_connect (struct nbdev *nbd, const char *name, char **error)
{
  int err;

  if (!add_open (nbd)) {
    bdev_open_failed (EBUSY, error, "%s: is open already; name each export "
                      "once", name);
    return EBUSY;
  }
  if (nbd->wake_fd != -1 && nbd->loan.recall_fd != -1)
    nbd->attempt = nbdev_begin_attempt (nbd, NULL);
  if (nbd->attempt != NULL)
    return 0;
  err = errno;
  bdev_open_failed (err, error, "%s: cannot connect: %s", name,
                    strerror (err));
  remove_open (nbd);
  return err;
}

struct block_device *
nbdev_begin (const char *name, const struct dm_bdev_options *options,
             char **error)
{
  unsigned int timeout =
    options->timeout != 0 ? options->timeout : DM_BDEV_TIMEOUT;
  g_autofree char *message = NULL;
  struct nbdev *nbd;
  char *uri;
  int err;

  if (options->flags & (DM_BDEV_DIRECT | DM_BDEV_BUFFERED)) {
    bdev_open_failed (EINVAL, error, "%s: direct or buffered I/O is for "
                      "files; how an NBD server does it is its own "
                      "setting", name);
    return NULL;
  }
  uri = nbdev_check_uri (name, &message);
  if (uri == NULL) {
    bdev_open_failed (EINVAL, error, "%s: %s", name, message);
    return NULL;
  }
  nbd = new_nbd (uri, timeout);
  err = begin_to_connect (nbd, name, error);
  if (err == 0)
    return &nbd->common;
  free_nbd (nbd);
  errno = err;
  return NULL;
}

/* Returns 0, or an errno, positive, and a message in *ERROR, to be freed with g_free. */
static int
take_first_attempt (struct nbdev *nbd, char **error)
{
  int err = nbdev_attempt_end (nbd->attempt, &nbd->connections, error);

  nbd->attempt = NULL;
  /* Only now is it known that the server takes any export name.  If it is writable, the URI has a term. */
  if (err == 0 && nbd->connections.export.is_leg_server && nbd->connections.export.read_only) {
    nbd->asking_uri = nbdev_uri_with_suffix (nbd->uri, REPLICA_QUESTION);
    nbdev_connections_close (&nbd->connections);
    err = nbdev_connect (nbd, NULL, &nbd->connections, error);
  }
  nbd->export = nbd->connections.export;
  return err;
}

/* Free a device that was not opened completely. */
static void
drop (struct nbdev *nbd)
{
  nbdev_connections_close (&nbd->connections);
  remove_open (nbd);
  free_nbd (nbd);
}

struct block_device *
nbdev_end (struct block_device *bdev, const char *name,
           const struct dm_bdev_options *options, char **error)
{
  struct nbdev *nbd = (struct nbdev *) bdev;
  g_autofree char *message = NULL;
  int err;

  nbdev_attempt_wait (nbd->attempt, UINT64_MAX);
  err = take_first_attempt (nbd, &message);
  if (err == 0) {
    err = -init_common (nbd, name, options->flags);
    if (err == 0)
      return bdev;
    message = g_strdup (strerror (err));
  }
  drop (nbd);
  bdev_open_failed (err, error, "%s: cannot connect: %s", name, message);
  return NULL;
}

void
nbdev_cancel (struct block_device *bdev)
{
  struct nbdev *nbd = (struct nbdev *) bdev;
  g_autofree char *message = NULL;

  take_first_attempt (nbd, &message);
  drop (nbd);
}

void
nbdev_redirect (struct block_device *bdev, const char *uri)
{
  struct nbdev *nbd = (struct nbdev *) bdev;

  g_assert (bdev->ops == &ops);
  pthread_mutex_lock (&open_lock);
  nbd->former_uris = g_slist_prepend (g_slist_prepend (nbd->former_uris, nbd->uri), nbd->asking_uri);
  nbd->uri = g_strdup (uri);
  if (nbd->asking_uri != NULL)
    nbd->asking_uri = nbdev_uri_with_suffix (uri, REPLICA_QUESTION);
  g_free (nbd->export_name);
  nbd->export_name = nbdev_export_of_uri (uri);
  pthread_mutex_unlock (&open_lock);

  pthread_mutex_lock (&nbd->lock);
  nbd->delay = NBD_FIRST_DELAY;
  nbd->attempt_at = 0;
  wake (nbd);
  pthread_mutex_unlock (&nbd->lock);
}
