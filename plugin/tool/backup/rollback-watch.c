/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <unistd.h>

#include "base/clock.h"
#include "base/io-thread.h"
#include "tool/backup/rollback-watch.h"
#include "tool/dmioctl-server.h"
#include "tool/dmioctl-value.h"
#include "tool/progress.h"
#include "tool/rpc-client.h"

#define POLL_NSEC (NSEC_PER_SEC / 20)

struct rollback_watch {
  const char *name;
  pthread_t thread;
  sem_t ended;

  /* The thread's. */
  struct progress bar;
  bool is_recorded;
  uint64_t most; /* bytes that were left at this stage */
};

/* On a connection of its own, since a late answer would spoil the next call. */
static GVariant *
call_briefly (const char *method, GVariant *params)
{
  g_autoptr (GVariant) owned = g_variant_ref_sink (params);
  g_autofree char *why = NULL;
  g_autoptr (GIOStream) stream = try_to_connect (RPC_CLIENT_TIMEOUT, &why);

  return stream != NULL ? try_to_call (stream, method, owned, &why) : NULL;
}

/* The command itself reports a server that has gone. */
static void
look (struct rollback_watch *w)
{
  g_autoptr (GVariant) status = call_briefly ("status", no_params ());
  g_autoptr (GVariant) all = status != NULL ? value_get_object (status, "snapshots") : NULL;

  if (all == NULL)
    return;
  if (!w->is_recorded && value_get_string (all, "rollback") != NULL) {
    progress_clear (&w->bar);
    w->bar = (struct progress){ stderr, .what = "rollback" };
    w->is_recorded = true;
    w->most = 0;
  }

  const uint64_t left = value_get_number (all, "left");
  w->most = MAX (w->most, left);
  progress_show (&w->bar, w->most - left, MAX (w->most, 1), 0);
}

/* Returns if the command has got its answer after all. */
static void
interrupt (struct rollback_watch *w)
{
  g_autoptr (GVariant) cancelled =
    call_briefly ("snapshot_cancel", g_variant_new_parsed ("{'name': <%s>}", w->name));

  if (cancelled == NULL)
    look (w);
  if (semaphore_wait (&w->ended,
                      clock_now () +
                        (cancelled != NULL ? RPC_CLIENT_TIMEOUT * NSEC_PER_SEC : POLL_NSEC)))
    return;
  progress_clear (&w->bar);
  if (cancelled != NULL)
    die ("the rollback is cancelled, and nothing was changed");
  die ("interrupted, but the rollback %s; 'dmioctl wait' waits for its end",
       w->is_recorded ? "is recorded, and goes on" :
                        "cannot be cancelled, and goes on unless the server refuses it");
}

static void *
watch (void *context)
{
  struct rollback_watch *w = context;

  while (!semaphore_wait (&w->ended, clock_now () + POLL_NSEC)) {
    if (die_is_interrupted ()) {
      interrupt (w);
      break;
    }
    if (isatty (STDERR_FILENO))
      look (w);
  }
  progress_clear (&w->bar);
  return NULL;
}

struct rollback_watch *
rollback_watch_begin (const char *name)
{
  struct rollback_watch *w = g_new (struct rollback_watch, 1);

  *w = (struct rollback_watch){ name, .bar = { stderr, .what = "verify" } };
  sem_init (&w->ended, 0, 0);
  die_defer_signals ();

  const int err = create_thread (&w->thread, watch, w);
  if (err != 0)
    die ("cannot start a thread: %s; raise the limit of tasks", g_strerror (err));
  return w;
}

void
rollback_watch_end (struct rollback_watch *w)
{
  sem_post (&w->ended);
  pthread_join (w->thread, NULL);
  sem_destroy (&w->ended);
  g_free (w);
}
