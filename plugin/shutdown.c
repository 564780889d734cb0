/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <errno.h>
#include <pthread.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include <glib.h>

#include "base/io-thread.h"
#include "block-device/watcher.h"
#include "plugin-private.h"
#include "request/request.h"

#define PAUSE_USEC 20000

static const int signals[] = { SIGTERM, SIGINT, SIGQUIT, SIGHUP };

enum stage { SERVING, ENDING, CANCELLED };

static struct {
  bool is_prepared;
  void (*end) (void);
  struct sigaction nbdkit; /* nbdkit's own action for these signals */
  struct pollfd signalled; /* an eventfd */
  struct watcher *watcher;
  struct watch watch;
  enum stage stage;     /* atomic */
  unsigned int active;  /* atomic: requests under way */
  pthread_mutex_t turn; /* spaces out the replies to clients that have gone; a leaf */

  /* Owns the rest.  It is held over nbdkit's handler, whose pipe is closed at cleanup. */
  pthread_mutex_t passing;
  pthread_cond_t changed; /* the stage or the number of clients */
  unsigned int clients;
  pthread_t ender;
  bool ender_waits, ender_is_joinable;
} state = { .turn = PTHREAD_MUTEX_INITIALIZER,
            .passing = PTHREAD_MUTEX_INITIALIZER,
            .changed = PTHREAD_COND_INITIALIZER };

static thread_local bool has_stopped_waiting;

static bool
is_ending (void)
{
  return __atomic_load_n (&state.stage, __ATOMIC_SEQ_CST) == ENDING;
}

static bool
begin_stage (enum stage stage)
{
  enum stage serving = SERVING;

  return __atomic_compare_exchange_n (&state.stage, &serving, stage, false, __ATOMIC_SEQ_CST,
                                      __ATOMIC_SEQ_CST);
}

[[noreturn]] static void
await_exit (void)
{
  for (;;)
    pause ();
}

static void
on_signal (int number)
{
  const int err = errno;

  eventfd_write (state.signalled.fd, 1);
  errno = err;
}

/* This thread exists while there are clients, since none may be available when the signal comes. */
static void *
await_end (void *unused)
{
  pthread_mutex_lock (&state.passing);
  while (state.clients > 0 && !is_ending ())
    pthread_cond_wait (&state.changed, &state.passing);
  const bool ends = is_ending ();
  state.ender_waits = ends;
  pthread_mutex_unlock (&state.passing);
  if (!ends)
    return NULL;
  while (__atomic_load_n (&state.active, __ATOMIC_SEQ_CST) > 0)
    g_usleep (PAUSE_USEC / 10);
  state.end ();
  _exit (EXIT_SUCCESS);
}

/* Called by the watcher, which must not wait for the end: the devices may need it until then. */
static void
take_signal (void *unused)
{
  if (state.clients > 0 && begin_stage (ENDING))
    pthread_cond_signal (&state.changed);
  else
    state.nbdkit.sa_handler (SIGTERM);
}

int
shutdown_add_client (void)
{
  int err = 0;

  if (!state.is_prepared)
    return 0;
  pthread_mutex_lock (&state.passing);
  if (!state.ender_waits) {
    if (state.ender_is_joinable)
      pthread_join (state.ender, NULL);
    err = create_thread (&state.ender, await_end, NULL);
    state.ender_waits = state.ender_is_joinable = err == 0;
  }
  state.clients += err == 0;
  pthread_mutex_unlock (&state.passing);
  return err;
}

void
shutdown_remove_client (void)
{
  if (!state.is_prepared)
    return;
  pthread_mutex_lock (&state.passing);
  if (--state.clients == 0)
    pthread_cond_signal (&state.changed);
  pthread_mutex_unlock (&state.passing);
}

int
shutdown_prepare (void (*end) (void))
{
  const struct sigaction action = { .sa_handler = on_signal, .sa_flags = SA_RESTART };

  state.end = end;
  sigaction (SIGTERM, NULL, &state.nbdkit);
  if (state.nbdkit.sa_handler == SIG_DFL || state.nbdkit.sa_handler == SIG_IGN)
    return 0;

  state.signalled =
    (struct pollfd){ .fd = eventfd (0, EFD_CLOEXEC | EFD_NONBLOCK), .events = POLLIN };
  if (state.signalled.fd == -1 || (state.watcher = watcher_get ()) == NULL)
    return errno;
  state.watch = (struct watch){ .fds = &state.signalled,
                                .n = 1,
                                .until = UINT64_MAX,
                                .lock = &state.passing,
                                .ready = take_signal };
  pthread_mutex_lock (&state.passing);
  watcher_add (state.watcher, &state.watch);
  pthread_mutex_unlock (&state.passing);
  for (size_t i = 0; i < G_N_ELEMENTS (signals); i++)
    sigaction (signals[i], &action, NULL);
  state.is_prepared = true;
  return 0;
}

void
shutdown_cancel (void)
{
  pthread_mutex_lock (&state.passing);
  begin_stage (CANCELLED);
  if (state.watcher != NULL)
    watcher_remove (state.watcher, &state.watch);
  state.clients = 0; /* nbdkit does not close those that are left */
  pthread_cond_signal (&state.changed);
  pthread_mutex_unlock (&state.passing);
  if (is_ending ())
    await_exit ();
  if (state.ender_is_joinable)
    pthread_join (state.ender, NULL);
  state.ender_is_joinable = false;
  watcher_put (g_steal_pointer (&state.watcher));
}

void
shutdown_enter (void)
{
  if (!state.is_prepared)
    return;
  __atomic_add_fetch (&state.active, 1, __ATOMIC_SEQ_CST);
  if (is_ending ()) {
    __atomic_sub_fetch (&state.active, 1, __ATOMIC_SEQ_CST);
    await_exit ();
  }
}

/* nbdkit 1.32.4 to 1.33.9 aborts if several threads at once answer a client that has gone. */
void
shutdown_leave (bool succeeded)
{
  if (!state.is_prepared)
    return;
  __atomic_sub_fetch (&state.active, 1, __ATOMIC_SEQ_CST);
  if (!succeeded && is_ending ())
    await_exit ();
  if (has_stopped_waiting) {
    has_stopped_waiting = false;
    pthread_mutex_lock (&state.turn);
    g_usleep (PAUSE_USEC);
    pthread_mutex_unlock (&state.turn);
  }
}

bool
shutdown_pause (void *unused)
{
  has_stopped_waiting = is_ending () || nbdkit_nanosleep (0, PAUSE_USEC * 1000) == -1;
  return !has_stopped_waiting;
}
