/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* One list of calls, and one timer for their timeouts and to poll the mirror's health. */

#include <config.h>

#include <string.h>

#include "control/message.h"
#include "control/control-private.h"
#include "dm-mirror/monitor/health.h"
#include "volume/events.h"

/* How often the timer checks whether the mirror is in sync. */
#define POLL_INTERVAL (150 * G_TIME_SPAN_MILLISECOND)

/* The most events in one answer, so that it does not get too long. */
#define MOST_EVENTS 64

struct waits {
  struct volume *volume;
  char *run;    /* distinguishes the event numbers of this server from those of the next */
  GList *calls; /* struct wait */
  GSource *timer;
};

struct wait {
  struct rpc_call *call;
  gint64 until;              /* g_get_monotonic_time; G_MAXINT64: for ever */
  bool for_events, for_legs; /* if neither: until all members are complete */
  uint64_t since;            /* the number of an event */
};

static void
append_event (void *list, const struct event *event)
{
  GVariantBuilder object = MESSAGE_OBJECT;

  message_put (&object, "number", g_variant_new_uint64 (event->number));
  message_put (&object, "time", message_time (event->date));
  message_put (&object, "event", g_variant_new_string (notice_name (event->kind)));
  message_put (&object, "warning",
               g_variant_new_boolean (notice_level (event->kind) == G_LOG_LEVEL_WARNING));
  message_put (&object, "leg",
               event->leg >= 0 ? g_variant_new_int32 (event->leg) : message_null ());
  message_put (&object, "name", message_name (event->name));
  message_put (&object, "message", message_string (event->message));
  g_variant_builder_add_value (list, g_variant_builder_end (&object));
}

static void
reply_events (const struct waits *waits, struct rpc_call *call, uint64_t since)
{
  GVariantBuilder object = MESSAGE_OBJECT, list = MESSAGE_LIST;
  uint64_t last;

  const unsigned int n =
    events_visit (volume_events (waits->volume), since, MOST_EVENTS, append_event, &list, &last);

  message_put (&object, "run", g_variant_new_string (waits->run));
  message_put (&object, "gone", g_variant_new_boolean (since < last - n));
  message_put (&object, "last", g_variant_new_uint64 (last));
  message_put (&object, "events", g_variant_builder_end (&list));
  rpc_reply (call, g_variant_builder_end (&object));
}

/* Returns "" if the mirror is complete (H2), or why not, to be freed with g_free. */
static char *
why_incomplete (struct dm_mirror *mirror)
{
  const char *paused =
    dm_mirror_is_paused (mirror) ? ", and recovery is paused until 'dmioctl resume'" : "";
  struct dm_mirror_status status;
  struct health health;

  dm_mirror_get_status (mirror, &status);
  health_assess (&status, &health);
  g_autofree char *problems = health_describe (&health, true);
  char *why = health.complete ? g_strdup ("") :
                                g_strdup_printf ("not in sync yet%s: %u of %u legs are; %s", paused,
                                                 status.in_sync, status.num_legs, problems);

  health_clear (&health);
  dm_mirror_status_clear (&status);
  return why;
}

/* True if the call has been answered.  *WHY caches why_incomplete for all calls of a round. */
static bool
try_to_answer (const struct waits *waits, const struct wait *wait, char **why)
{
  struct dm_mirror *mirror = volume_mirror (waits->volume);
  const bool timed_out = g_get_monotonic_time () >= wait->until;

  if (!wait->for_events && *why == NULL)
    *why = why_incomplete (mirror);
  if (rpc_is_gone (wait->call))
    rpc_error (wait->call, RPC_FAILED, "gone");
  else if (wait->for_events) {
    if (!timed_out && events_last (volume_events (waits->volume)) <= wait->since)
      return false;
    reply_events (waits, wait->call, wait->since);
  }
  else if (**why == '\0' || (wait->for_legs && dm_mirror_is_in_sync (mirror)))
    rpc_reply (wait->call, status_as_variant (waits->volume));
  else if (timed_out || (dm_mirror_is_paused (mirror) && !dm_mirror_is_in_sync (mirror)))
    rpc_error (wait->call, RPC_FAILED, "%s", *why);
  else
    return false;
  return true;
}

void
waits_poll (struct waits *waits)
{
  const gint64 soon = g_get_monotonic_time () + POLL_INTERVAL;
  g_autofree char *why = NULL;
  gint64 at = G_MAXINT64;

  for (GList *link = waits->calls, *next; link != NULL; link = next) {
    struct wait *wait = link->data;

    next = link->next;
    if (try_to_answer (waits, wait, &why)) {
      waits->calls = g_list_delete_link (waits->calls, link);
      g_free (wait);
    }
    else
      at = MIN (at, wait->for_events ? wait->until : MIN (wait->until, soon));
  }
  g_source_set_ready_time (waits->timer, at == G_MAXINT64 ? -1 : at);
}

static void
add_wait (struct waits *waits, struct wait wait, GVariant *params)
{
  if (!message_get_end (params, &wait.until)) {
    rpc_error (wait.call, RPC_INVALID_PARAMS, "timeout must be a number of seconds");
    return;
  }
  waits->calls = g_list_prepend (waits->calls, g_memdup2 (&wait, sizeof wait));
  waits_poll (waits);
}

void
waits_add_in_sync (struct waits *waits, struct rpc_call *call, GVariant *params)
{
  bool legs;

  if (!message_get_flag (params, "legs", &legs))
    rpc_error (call, RPC_INVALID_PARAMS, "legs must be true or false");
  else
    add_wait (waits, (struct wait){ .call = call, .for_legs = legs }, params);
}

void
waits_add_events (struct waits *waits, struct rpc_call *call, GVariant *params)
{
  g_autoptr (GVariant) given = g_variant_lookup_value (params, "since", NULL);
  const char *run;
  gint64 since;

  if (given == NULL)
    reply_events (waits, call, UINT64_MAX);
  else if (!g_variant_lookup (params, "since", "x", &since) || since < 0 ||
           !g_variant_lookup (params, "run", "&s", &run))
    rpc_error (call, RPC_INVALID_PARAMS,
               "since must be the number of an event, and needs run, a string");
  else {
    if (strcmp (run, waits->run) != 0 ||
        (uint64_t)since > events_last (volume_events (waits->volume)))
      since = 0;
    add_wait (waits, (struct wait){ .call = call, .for_events = true, .since = since }, params);
  }
}

static gboolean
on_timer (GSource *source, GSourceFunc unused, gpointer waits)
{
  waits_poll (waits);
  return G_SOURCE_CONTINUE;
}

struct waits *
waits_new (struct volume *volume)
{
  static GSourceFuncs funcs = { .dispatch = on_timer };
  struct waits *waits = g_new0 (struct waits, 1);

  waits->volume = volume;
  waits->run = g_uuid_string_random ();
  waits->timer = g_source_new (&funcs, sizeof (GSource));
  g_source_set_callback (waits->timer, NULL, waits, NULL);
  g_source_attach (waits->timer, g_main_context_get_thread_default ());
  return waits;
}

void
waits_free (struct waits *waits)
{
  g_source_destroy (waits->timer);
  g_source_unref (waits->timer);
  g_free (waits->run);
  g_free (waits);
}
