/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <stdlib.h>
#include <unistd.h>

#include "config/refuse.h"
#include "tool/die.h"
#include "tool/machines/own-server.h"
#include "tool/machines/this-host.h"
#include "tool/options.h"
#include "tool/progress.h"
#include "tool/rpc-client.h"

#define REPLY_SECONDS 120

static void
print_note (void *unused, const char *text, bool is_failure)
{
  note ("%s", text);
  if (is_failure)
    options.exit_status = EXIT_FAILURE;
}

static struct progress
new_bar (void)
{
  return (struct progress){ stderr, .what = "resync" };
}

static void
show_progress (void *context, uint64_t done, uint64_t all)
{
  struct progress *bar = context;

  if (all > 0)
    progress_show (bar, done, all, 0);
  else {
    progress_clear (bar);
    *bar = new_bar ();
  }
}

static GVariant *
call_socket (void *unused, const char *control, const char *method, GVariant *params, bool *is_sent,
             char **error)
{
  bool is_denied;
  const int fd = rpc_client_connect (control, &is_denied);

  *is_sent = fd != -1;
  if (fd == -1) {
    refuse (error, "its server does not answer at %s: %m; try again", control);
    return NULL;
  }

  GVariant *result = rpc_client_call (fd, control, REPLY_SECONDS, method, params, error);
  close (fd);
  return result;
}

static const struct host_ops ops = {
  .note = print_note,
  .progress = show_progress,
  .start_server = own_server_start,
  .stop_server = own_server_stop,
  .server_control = own_server_control,
  .server_failure = own_server_failure,
  .is_stopped = rpc_client_is_stopped,
  .call = call_socket,
  .answered = die_set_refusal,
};

const struct host *
this_host (void)
{
  static struct progress bar;
  static struct host *host;

  if (host == NULL) {
    bar = new_bar ();
    host = mirrors_new_host ();
    host->ops = &ops;
    host->context = &bar;
  }
  return host;
}
