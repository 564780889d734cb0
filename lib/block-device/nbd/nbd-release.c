/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Ends the connections of an NBD device for a while (bdev_release), and connects again when the
 * caller wishes that (bdev_reopen).  nbd->lock is not held while that takes long.
 */

#include <config.h>

#include <errno.h>
#include <pthread.h>
#include <sys/eventfd.h>

#include <glib.h>

#include "block-device/nbd/nbd-bdev.h"
#include "block-device/nbd/nbd-uri.h"

/* If there is an owner thread it may be polling the connections, so it has to end them. */
int
nbdev_release (struct block_device *bdev)
{
  struct nbdev *nbd = (struct nbdev *) bdev;
  bool was_connected;
  uint64_t silent_since;

  pthread_mutex_lock (&nbd->lock);
  was_connected = nbd->connections.n > 0;
  silent_since = nbd->flying.first != NULL ? nbdev_silent_since (nbd) : clock_now ();
  if (!bdev_is_released (bdev))
    nbdev_begin_to_leave (nbd);
  if (nbd->leaving && !nbd->has_thread)
    nbdev_leave (nbd);
  eventfd_write (nbd->wake_fd, 1);
  while (nbd->leaving)
    pthread_cond_wait (&nbd->has_left, &nbd->lock);
  pthread_mutex_unlock (&nbd->lock);
  if (was_connected && nbd->claim != NULL)
    nbdev_await_free (nbd, silent_since);
  return 0;
}

bool
nbdev_locked_out (struct block_device *bdev)
{
  return nbdev_uri_is_denied (((const struct nbdev *) bdev)->uri);
}

/* Nothing newer may be sent before the server has ended the old connections (S5): wait for that,
 * as long as a command may take.
 */
static bool
have_old_ended (struct nbdev *nbd)
{
  uint64_t end = clock_now () + nbd->timeout * NSEC_PER_SEC;
  bool ended;

  for (;;) {
    pthread_mutex_lock (&nbd->lock);
    ended = nbd->disconnect.n == 0;
    pthread_mutex_unlock (&nbd->lock);
    if (ended || clock_now () >= end)
      return ended;
    g_usleep (10000);
  }
}

/* Connect to the server once.  Returns 0, or an errno, positive, and a message, to be freed with
 * g_free.
 */
static int
connect_again (struct nbdev *nbd, struct nbdev_connections *connections, char **message)
{
  struct nbdev_attempt *attempt;
  const char *unfit;
  int err;

  pthread_mutex_lock (&nbd->lock);
  attempt = nbdev_begin_attempt (nbd, nbd->claim);
  pthread_mutex_unlock (&nbd->lock);
  err = nbdev_await (attempt, connections, message);
  if (err != 0)
    return err;
  pthread_mutex_lock (&nbd->lock);
  unfit = nbdev_why_unfit (nbd, &connections->export);
  if (unfit != NULL)
    *message = unfit == nbdev_other_replica ? nbdev_meet_other (nbd, &connections->export.report) :
      g_strdup_printf ("%s; %s", unfit, unfit == nbdev_other_term ? TERM_TRY_AGAIN : "it can be used after a restart");
  pthread_mutex_unlock (&nbd->lock);
  if (unfit == NULL)
    return 0;
  nbdev_connections_abort (connections);
  return EINVAL;
}

/* The owner thread looks for the end of old connections.  If it cannot be started, the next
 * operation does that.
 */
int
nbdev_reopen (struct block_device *bdev, char **error)
{
  struct nbdev *nbd = (struct nbdev *) bdev;
  struct nbdev_connections connections;
  g_autofree char *message = NULL;
  int err = EBUSY;

  bdev_activate (bdev);
  if (have_old_ended (nbd))
    err = connect_again (nbd, &connections, &message);
  else
    message = g_strdup ("the server still has commands from before; try again when it has done "
                        "them");
  if (err != 0) {
    bdev_open_failed (err, error, "%s: cannot connect: %s", bdev->name, message);
    return -err;
  }
  pthread_mutex_lock (&nbd->lock);
  nbdev_come_back (nbd, &connections);
  pthread_mutex_unlock (&nbd->lock);
  eventfd_write (nbd->wake_fd, 1);
  return 0;
}
