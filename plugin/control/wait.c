/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The method wait of the control socket: calls that have no answer yet, and a timer that looks
 * whether they can get one.
 */

#include <config.h>

#include <inttypes.h>

#include "control/message.h"
#include "control/status.h"
#include "control/wait.h"

/* How often the timer looks whether the mirror is in sync. */
#define LOOK_INTERVAL 150       /* milliseconds */

struct waits {
  struct dm_mirror *mirror;
  GList *calls;                 /* struct wait */
  GSource *look;                /* the timer; or NULL if there are no calls */
};

struct wait {
  struct rpc_call *call;
  gint64 until;                 /* g_get_monotonic_time; G_MAXINT64: for ever */
};

/* True if all legs are in sync, and no checksums have to be filled in. */
static bool
is_complete (struct dm_mirror *mirror)
{
  struct dm_mirror_status status;
  bool filling;

  if (!dm_mirror_is_in_sync (mirror))
    return false;
  dm_mirror_get_status (mirror, &status);
  filling = status.to_sum > 0;
  dm_mirror_status_clear (&status);
  return !filling;
}

static void
answer_late (struct dm_mirror *mirror, struct rpc_call *call)
{
  struct dm_mirror_status status;
  g_autoptr (GString) reasons = g_string_new (NULL);
  unsigned int i;

  dm_mirror_get_status (mirror, &status);
  for (i = 0; i < status.num_legs; i++)
    if (status.legs[i].reason != NULL)
      g_string_append_printf (reasons, "; region %u: %s", status.legs[i].number,
                              status.legs[i].reason);
  if (status.to_sum > 0)
    g_string_append_printf (reasons, "; %" PRIu64 " bytes have no checksums yet", status.to_sum);
  rpc_error (call, RPC_FAILED, "not in sync yet%s: %u of %u legs are, and %"
             PRIu64 " bytes are to be reconciled%s",
             dm_mirror_is_paused (mirror) ?
             ", and recovery is paused until 'dmioctl resume'" : "",
             status.in_sync, status.num_legs, status.to_reconcile, reasons->str);
  dm_mirror_status_clear (&status);
}

/* Answer if the mirror is in sync or does not become so, since recovery is paused; if the client
 * has gone; or if time is up.  True if so.
 */
static bool
try_to_answer (struct dm_mirror *mirror, struct wait *wait, bool in_sync)
{
  if (in_sync)
    rpc_reply (wait->call, status_as_variant (mirror));
  else if (rpc_is_gone (wait->call))
    rpc_error (wait->call, RPC_FAILED, "gone");
  else if (g_get_monotonic_time () >= wait->until || (dm_mirror_is_paused (mirror) && !dm_mirror_is_in_sync (mirror)))
    answer_late (mirror, wait->call);
  else
    return false;
  return true;
}

/* Takes the list first, since an answer can let the next call of the same client in,
 * which may add to it.
 */
void
waits_look (struct waits *waits)
{
  bool in_sync = is_complete (waits->mirror);
  GList *calls = g_steal_pointer (&waits->calls), *l;

  for (l = calls; l != NULL; l = l->next) {
    if (try_to_answer (waits->mirror, l->data, in_sync))
      g_free (l->data);
    else
      waits->calls = g_list_prepend (waits->calls, l->data);
  }
  g_list_free (calls);
}

static gboolean
on_look (gpointer arg)
{
  struct waits *waits = arg;

  waits_look (waits);
  if (waits->calls != NULL)
    return G_SOURCE_CONTINUE;
  g_clear_pointer (&waits->look, g_source_unref);
  return G_SOURCE_REMOVE;
}

void
waits_add (struct waits *waits, struct rpc_call *call, GVariant *params)
{
  struct wait *wait;
  gint64 until;

  if (!message_get_end (params, &until)) {
    rpc_error (call, RPC_INVALID_PARAMS, "timeout must be a number of "
               "seconds");
    return;
  }
  if (is_complete (waits->mirror)) {
    rpc_reply (call, status_as_variant (waits->mirror));
    return;
  }
  wait = g_new (struct wait, 1);
  *wait = (struct wait) { .call = call, .until = until };
  waits->calls = g_list_prepend (waits->calls, wait);
  if (waits->look != NULL)
    return;
  waits->look = g_timeout_source_new (LOOK_INTERVAL);
  g_source_set_callback (waits->look, on_look, waits, NULL);
  g_source_attach (waits->look, g_main_context_get_thread_default ());
}

struct waits *
waits_new (struct dm_mirror *mirror)
{
  struct waits *waits = g_new0 (struct waits, 1);

  waits->mirror = mirror;
  return waits;
}

void
waits_free (struct waits *waits)
{
  if (waits->look != NULL) {
    g_source_destroy (waits->look);
    g_source_unref (waits->look);
  }
  g_free (waits);
}
