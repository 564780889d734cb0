/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <err.h>
#include <stdlib.h>

#include "csi/host.h"
#include "csi/pods/guard.h"

/* Each guard asks all machines, so the pause grows with their number. */
#define LEAST_PAUSE_USEC (INT64_C (3) * G_USEC_PER_SEC)
#define PAUSE_USEC_PER_MACHINE (G_USEC_PER_SEC / 2)
/* A verdict lapses if the next is so late. */
#define LATE_USEC (INT64_C (30) * G_USEC_PER_SEC)
/* An objection is logged again, so that it stays the last line. */
#define REPEAT_ROUNDS 5

static int state = GUARD_NOT_READY; /* atomic */

/* The file has the monotonic time until which the guard is ready, and why it is not afterwards. */
static char *
verdict_path (void)
{
  return host_path ("verdict", "", "");
}

static void
publish (const char *reason, int64_t pause)
{
  g_autofree char *path = verdict_path ();
  g_autofree char *text = g_strdup_printf (
    "%" G_GINT64_FORMAT " %s", reason == NULL ? g_get_monotonic_time () + pause + LATE_USEC : 0,
    reason ?: "the leg servers take too long to answer");
  g_autoptr (GError) error = NULL;

  if (!g_file_set_contents (path, text, -1, &error))
    errx (EXIT_FAILURE, "%s", error->message);
  g_atomic_int_set (&state, reason == NULL ? GUARD_READY : GUARD_NOT_READY);
}

void
guard_probe (void)
{
  g_autofree char *path = verdict_path (), *text = NULL;
  char *reason;

  if (!g_file_get_contents (path, &text, NULL, NULL))
    errx (EXIT_FAILURE, "the guard has not started yet");
  if (g_ascii_strtoll (text, &reason, 10) < g_get_monotonic_time ())
    errx (EXIT_FAILURE, "%s", g_strchug (reason));
}

static void *
watch (void *unused)
{
  char *said = NULL;

  for (unsigned int round = 0;; round++) {
    g_autoptr (Volumes) seen = volumes_take ();
    g_autofree char *reason = guard_judge (seen, volumes_own_machine (seen));
    const int64_t pause =
      MAX (LEAST_PAUSE_USEC, (int64_t)seen->all->machines->len * PAUSE_USEC_PER_MACHINE);

    publish (reason, pause);
    if (reason != NULL && round % REPEAT_ROUNDS == 0)
      g_clear_pointer (&said, g_free);
    host_report (&said, reason ?: "this guard is ready");
    g_usleep (pause);
  }
  return NULL;
}

/* A peer that gets no letter reports that itself. */
static gboolean
tell_state (GSocketService *service, GSocketConnection *connection, GObject *source, void *unused)
{
  const char letter = (char)g_atomic_int_get (&state);

  g_socket_send (g_socket_connection_get_socket (connection), &letter, 1, NULL, NULL);
  return TRUE;
}

void
guard_start (void)
{
  GSocketService *service = g_socket_service_new ();
  g_autoptr (GError) error = NULL;
  g_autofree char *ip = NULL;

  g_uri_split_network (*host.machines, G_URI_FLAGS_NONE, NULL, &ip, NULL, NULL);

  g_autoptr (GSocketAddress) address =
    g_inet_socket_address_new_from_string (ip ?: "", host.guard_port);
  if (address == NULL)
    errx (EXIT_FAILURE, "--machine %s: name the leg server of this node by its IP address",
          *host.machines);
  if (!g_socket_listener_add_address (G_SOCKET_LISTENER (service), address, G_SOCKET_TYPE_STREAM,
                                      G_SOCKET_PROTOCOL_TCP, NULL, NULL, &error))
    errx (EXIT_FAILURE, "%s; choose another guard.port", error->message);
  publish ("the guard has not seen the volumes yet", 0);
  g_signal_connect (service, "incoming", G_CALLBACK (tell_state), NULL);
  g_thread_unref (g_thread_new ("watch", watch, NULL));
}

/* The pod's grace period bounds this. */
void
guard_await_stop (void)
{
  for (;; g_usleep (LEAST_PAUSE_USEC)) {
    g_autoptr (Volumes) seen = volumes_take ();
    g_autofree char *reason = guard_judge_loss (seen, volumes_own_machine (seen));

    if (reason == NULL)
      return;
    warnx ("waiting: %s", reason);
  }
}
