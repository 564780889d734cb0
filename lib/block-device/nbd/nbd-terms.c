/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Terms on the side of the client: see term.h. */

#include <config.h>

#include <errno.h>
#include <inttypes.h>
#include <string.h>

#include <glib.h>

#include "block-device/nbd/nbd-bdev.h"
#include "block-device/nbd/nbd-uri.h"
#include "block-device/poll-devices.h"

/* How long a server may take to say which term it obeys.  One that is shutting down does not answer at all. */
#define ASK_SECONDS 2

/* How long one gets to notice that connections have ended, and how often it is asked. */
#define FREE_NSEC NSEC_PER_SEC
#define FREE_USEC 5000

/* How often one who waits for a connection of its own looks whether the device has lost the others. */
#define LOOK_NSEC (NSEC_PER_SEC / 20)

/* Atomic.  One for all devices, since an export may be closed and opened again. */
static uint64_t last_count;

static const char *
uri_without_term (const struct nbdev *nbd)
{
  return nbd->asking_uri != NULL ? nbd->asking_uri : nbd->uri;
}

static struct nbdev_attempt *
begin_with_term (const struct nbdev *nbd, const char *prefix, const struct replica_wish *wish, const struct term *term)
{
  g_autofree char *text = term_format (term), *label = replica_format (wish);
  g_autofree char *suffix = wish->replica.id != 0 ? g_strconcat (prefix, "@", label, "@", text, NULL) :
    g_strconcat (prefix, "@", text, NULL);
  g_autofree char *uri = nbdev_uri_with_suffix (nbd->uri, suffix);

  return nbdev_attempt_begin (uri, nbd->timeout, nbd->wake_fd);
}

struct nbdev_attempt *
nbdev_begin_attempt (struct nbdev *nbd, const struct term_claim *claim)
{
  struct term term;

  if (claim == NULL)
    return nbdev_attempt_begin (uri_without_term (nbd), nbd->timeout, nbd->wake_fd);
  term = term_of_claim (claim);
  term.count = __atomic_add_fetch (&last_count, 1, __ATOMIC_RELAXED);
  return begin_with_term (nbd, nbd->wish.replica.id != 0 ? BATCH_WORD : "", &nbd->wish, &term);
}

int
nbdev_await (struct nbdev_attempt *attempt, struct nbdev_connections *connections, char **error)
{
  int err = errno;

  if (attempt == NULL) {
    *error = g_strdup (strerror (err));
    return err;
  }
  nbdev_attempt_wait (attempt, UINT64_MAX);
  return nbdev_attempt_end (attempt, connections, error);
}

int
nbdev_connect (struct nbdev *nbd, const struct term_claim *claim, struct nbdev_connections *connections, char **error)
{
  return nbdev_await (nbdev_begin_attempt (nbd, claim), connections, error);
}

struct nbdev_attempt *
nbdev_begin_beside (struct nbdev *nbd, const char *prefix)
{
  struct term term = nbd->claim->term;

  term.number = nbd->term_number;
  term.count = nbd->common.term_count;
  return begin_with_term (nbd, prefix, &(struct replica_wish) { .replica = nbd->wish.replica }, &term);
}

/* Like a request, this ends when the device is released, or gives up its connections. */
static int
await_beside (const struct nbdev *nbd, struct nbdev_attempt *attempt, struct nbdev_connections *connections, char **error)
{
  if (attempt == NULL)
    return nbdev_await (NULL, connections, error);
  do
    nbdev_attempt_wait (attempt, clock_now () + LOOK_NSEC);
  while (!nbdev_attempt_ended (attempt) && !bdev_is_away (&nbd->common));
  return nbdev_attempt_end (attempt, connections, error);
}

/* ERROR is NULL if one was made. */
static void
note_connection (struct block_device *bdev, const char *error)
{
  if (!__atomic_exchange_n (&bdev->cannot_connect, error != NULL, __ATOMIC_RELAXED) && error != NULL)
    g_warning ("%s: no new connection can be made (%s)%s", bdev->name, error,
               bdev_takes_batches (bdev) ? "" : ", so chunks stay dirty until one can");
}

void
nbdev_try_connection (struct block_device *bdev)
{
  struct nbdev *nbd = (struct nbdev *) bdev;
  struct nbdev_connections connections;
  g_autofree char *error = NULL;

  if (bdev_is_away (bdev))
    return;
  if (await_beside (nbd, nbdev_begin_attempt (nbd, NULL), &connections, &error) == 0)
    nbdev_connections_close (&connections);
  if (!bdev_is_away (bdev))
    note_connection (bdev, error);
}

bool
nbdev_connect_beside (struct nbdev *nbd, struct nbdev_connections *connections)
{
  struct nbdev_attempt *attempt = nbdev_begin_beside (nbd, BATCH_WORD);
  g_autofree char *error = NULL;
  int err;

  pthread_mutex_unlock (&nbd->lock);
  err = await_beside (nbd, attempt, connections, &error);
  if (err != 0)
    g_debug ("%s: no new connection can be made: %s", nbd->common.name, error);
  pthread_mutex_lock (&nbd->lock);
  return err == 0;
}

static int
mark_by_connection (struct nbdev *nbd, struct replica_mark mark, struct replica replica)
{
  struct block_device *bdev = &nbd->common;
  struct nbdev_connections connections;
  struct nbdev_attempt *attempt;
  g_autofree char *text = NULL, *prefix = NULL, *error = NULL;
  int err;

  pthread_mutex_lock (&nbd->lock);
  text = replica_format_mark (&mark);
  prefix = g_strconcat (REPLICA_MARK, text, NULL);
  attempt = nbdev_begin_beside (nbd, prefix);
  pthread_mutex_unlock (&nbd->lock);

  err = await_beside (nbd, attempt, &connections, &error);
  if (err != 0 && bdev_is_away (bdev))
    return -ENOTCONN;
  note_connection (bdev, error);
  if (err != 0)
    return -err;
  nbdev_connections_close (&connections);
  if (!replica_equal (&connections.export.report.replica, &replica))
    return -ESTALE;
  if (mark.number == 0)
    return connections.export.report.cache == mark.cache ? 0 : -ESTALE;
  /* A failed flush gives the server another cache, and ends no connection.  The caller takes this for a loss. */
  if (connections.export.report.mark != mark.number) {
    __atomic_store_n (&nbd->cache, connections.export.report.cache, __ATOMIC_RELAXED);
    return -ESTALE;
  }
  return 0;
}

static bool
mark_by_batch (struct block_device *bdev, struct replica_mark mark)
{
  const struct bdev_batch batch = { .mark = mark };

  return bdev_takes_batches (bdev) &&
    bdev_start_and_wait (&(struct bdev_io) { bdev, NBD_OP_MARK, .batch = &batch }, bdev_start) == 0;
}

/* The answer to a batch does not say why a mark was not taken; the description in a new connection does. */
int
nbdev_set_mark (struct block_device *bdev, struct replica_mark mark)
{
  struct nbdev *nbd = (struct nbdev *) bdev;
  struct replica replica;
  int r;

  pthread_mutex_lock (&nbd->lock);
  replica = nbd->wish.replica;
  mark.cache = nbd->cache;
  pthread_mutex_unlock (&nbd->lock);
  r = mark_by_batch (bdev, mark) ? 0 : mark_by_connection (nbd, mark, replica);
  if (r < 0 || mark.number == 0)
    return r;
  pthread_mutex_lock (&nbd->lock);
  if (replica_equal (&nbd->wish.replica, &replica))
    __atomic_store_n (&bdev->mark, mark.number, __ATOMIC_RELAXED);
  pthread_mutex_unlock (&nbd->lock);
  return 0;
}

bool
nbdev_is_superseded (struct nbdev *nbd, const struct nbdev_export *export)
{
  if (nbd->claim == NULL || !export->is_leg_server || !term_outbids (&export->report.term, nbd->claim) ||
      replica_is_foreign (&export->report.replica, nbd->claim->use))
    return false;
  __atomic_store_n (&nbd->common.outbid, true, __ATOMIC_RELAXED);
  nbd->claim->superseded (nbd->claim->context, nbd->common.name, &export->report);
  return true;
}

/* Frees ATTEMPT. */
static bool
take_answer (struct nbdev_attempt *attempt, struct nbdev_export *export)
{
  struct nbdev_connections connections;
  g_autofree char *error = NULL;

  if (nbdev_attempt_end (attempt, &connections, &error) != 0)
    return false;
  nbdev_connections_close (&connections);
  *export = connections.export;
  return true;
}

static bool
ask_until (struct nbdev *nbd, uint64_t until, struct nbdev_export *export)
{
  struct nbdev_attempt *attempt = nbdev_attempt_begin (uri_without_term (nbd), MIN (nbd->timeout, ASK_SECONDS), nbd->wake_fd);

  if (attempt == NULL)
    return false;
  nbdev_attempt_wait (attempt, until);
  return take_answer (attempt, export);
}

bool
nbdev_ask_unless_ending (struct nbdev *nbd, struct nbdev_export *export)
{
  struct nbdev_attempt *attempt = nbdev_attempt_begin (uri_without_term (nbd), nbd->timeout, nbd->wake_fd);

  if (attempt == NULL)
    return false;
  nbdev_attempt_wait (attempt, clock_now () + ASK_SECONDS * NSEC_PER_SEC);
  if (nbdev_attempt_is_greeted (attempt))
    nbdev_attempt_wait (attempt, UINT64_MAX);
  return take_answer (attempt, export);
}

bool
nbdev_ask (struct nbdev *nbd, struct nbdev_export *export)
{
  return ask_until (nbd, UINT64_MAX, export);
}

void
nbdev_renew_cache_id (struct block_device *bdev)
{
  struct nbdev *nbd = (struct nbdev *) bdev;
  const uint64_t old = __atomic_load_n (&nbd->cache, __ATOMIC_RELAXED);
  struct nbdev_export export;

  if (old == 0 || !__atomic_load_n (&bdev->cache_in_doubt, __ATOMIC_RELAXED) || !nbdev_ask (nbd, &export))
    return;
  pthread_mutex_lock (&nbd->lock);
  if (nbd->cache == old && replica_equal (&export.report.replica, &nbd->wish.replica)) {
    __atomic_store_n (&nbd->cache, export.report.cache, __ATOMIC_RELAXED);
    nbd->connections.export.report.cache = export.report.cache; /* further connections have to match it */
  }
  pthread_mutex_unlock (&nbd->lock);
}

struct bdev_space
nbdev_space (struct block_device *bdev)
{
  struct nbdev_export export;

  if (bdev->leg_server == NULL || !nbdev_ask ((struct nbdev *) bdev, &export) || !export.is_leg_server)
    return (struct bdev_space) { 0 };
  return export.report.space;
}

void
nbdev_await_free (struct nbdev *nbd, uint64_t since)
{
  const uint64_t end = since + FREE_NSEC;
  struct nbdev_export export;

  while (clock_now () < end && ask_until (nbd, end, &export) && export.is_leg_server && export.report.in_use &&
         strcmp (export.report.term.owner, nbd->claim->term.owner) == 0 &&
         export.report.term.count == __atomic_load_n (&nbd->common.term_count, __ATOMIC_RELAXED))
    g_usleep (FREE_USEC);
}
