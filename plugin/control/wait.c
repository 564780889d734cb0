/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The method wait of the control socket: calls that have no answer yet, and a timer that looks
 * whether they can get one.
 */

#include <config.h>

#include "control/message.h"
#include "control/status.h"
#include "control/wait.h"
#include "dm-mirror/health.h"

/* How often the timer looks whether the mirror is in sync. */
#define LOOK_INTERVAL 150       /* milliseconds */

struct waits {
  struct volume *volume;
  GList *calls;                 /* struct wait */
  GSource *look;                /* the timer; or NULL if there are no calls */
};

struct wait {
  struct rpc_call *call;
  gint64 until;                 /* g_get_monotonic_time; G_MAXINT64: for ever */
};

/* Returns NULL if the mirror is complete (H2), or why not, to be freed with g_free. */
static char *
why_incomplete (struct dm_mirror *mirror)
{
  struct dm_mirror_status status;
  g_autofree char *problems = NULL;
  struct health health;
  char *why = NULL;

  dm_mirror_get_status (mirror, &status);
  health_assess (&status, &health);
  problems = health_describe (&health, true);
  if (!health.complete)
    why = g_strdup_printf ("not in sync yet%s: %u of %u legs are; %s", dm_mirror_is_paused (mirror) ?
                           ", and recovery is paused until 'dmioctl resume'" : "",
                           status.in_sync, status.num_legs, problems);
  health_clear (&health);
  dm_mirror_status_clear (&status);
  return why;
}

/* Answer if the mirror is in sync or does not become so, since recovery is paused; if the client
 * has gone; or if time is up.  True if so.
 */
static bool
try_to_answer (struct volume *volume, struct wait *wait, const char *why)
{
  struct dm_mirror *mirror = volume_mirror (volume);

  if (why == NULL)
    rpc_reply (wait->call, status_as_variant (volume));
  else if (rpc_is_gone (wait->call))
    rpc_error (wait->call, RPC_FAILED, "gone");
  else if (g_get_monotonic_time () >= wait->until || (dm_mirror_is_paused (mirror) && !dm_mirror_is_in_sync (mirror)))
    rpc_error (wait->call, RPC_FAILED, "%s", why);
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
  g_autofree char *why = why_incomplete (volume_mirror (waits->volume));
  GList *calls = g_steal_pointer (&waits->calls), *l;

  for (l = calls; l != NULL; l = l->next) {
    if (try_to_answer (waits->volume, l->data, why))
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
  g_autofree char *why = why_incomplete (volume_mirror (waits->volume));
  struct wait *wait;
  gint64 until;

  if (!message_get_end (params, &until)) {
    rpc_error (call, RPC_INVALID_PARAMS, "timeout must be a number of "
               "seconds");
    return;
  }
  if (why == NULL) {
    rpc_reply (call, status_as_variant (waits->volume));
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
waits_new (struct volume *volume)
{
  struct waits *waits = g_new0 (struct waits, 1);

  waits->volume = volume;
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
