/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <errno.h>
#include <pthread.h>
#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "control/events.h"
#include "control/message.h"
#include "text/log.h"

/* In one answer, so that it does not get too long. */
#define MOST 64

struct event {
  uint64_t date;                /* clock_date */
  enum notice_kind kind;
  int leg;
  char *name, *message;
};

static struct {
  pthread_mutex_t lock;         /* owns the rest; a leaf */
  uint64_t last;                /* number of the last event; the first is 1 */
  struct event list[EVENTS_KEPT]; /* event N is at N % EVENTS_KEPT */
  uint64_t counts[NOTICE_KINDS];
  int wake_fd;
  char *run;                    /* tells the numbers of one server from those of the next */
} events = { .lock = PTHREAD_MUTEX_INITIALIZER, .wake_fd = -1 };

static void
clear_event (struct event *event)
{
  g_free (event->name);
  g_free (event->message);
  *event = (struct event) { .name = NULL };
}

static void
events_add (void *unused, const struct notice *notice)
{
  const uint64_t one = 1;
  struct event *event;

  log_notice (notice);
  pthread_mutex_lock (&events.lock);
  events.counts[notice->kind]++;
  event = &events.list[++events.last % EVENTS_KEPT];
  clear_event (event);
  *event = (struct event) {
    .date = clock_date (), .kind = notice->kind, .leg = notice->leg,
    .name = g_strdup (notice->name), .message = g_strdup (notice->message),
  };
  while (events.wake_fd != -1 && write (events.wake_fd, &one, sizeof one) == -1 && errno == EINTR)
    ;
  pthread_mutex_unlock (&events.lock);
}

const struct notice_sink events_sink = { .fn = events_add };

void
events_wake (int fd)
{
  pthread_mutex_lock (&events.lock);
  events.wake_fd = fd;
  pthread_mutex_unlock (&events.lock);
}

uint64_t
events_count (enum notice_kind kind)
{
  uint64_t n;

  pthread_mutex_lock (&events.lock);
  n = events.counts[kind];
  pthread_mutex_unlock (&events.lock);
  return n;
}

bool
events_are_new (uint64_t since)
{
  bool new;

  pthread_mutex_lock (&events.lock);
  new = events.last > since;
  pthread_mutex_unlock (&events.lock);
  return new;
}

/* Called with the lock. */
static const char *
get_run (void)
{
  if (events.run == NULL)
    events.run = g_uuid_string_random ();
  return events.run;
}

bool
events_have (const char *run, uint64_t n)
{
  bool same;

  pthread_mutex_lock (&events.lock);
  same = strcmp (get_run (), run) == 0 && n <= events.last;
  pthread_mutex_unlock (&events.lock);
  return same;
}

static GVariant *
event_as_variant (uint64_t number, const struct event *event)
{
  GVariantBuilder object;

  g_variant_builder_init (&object, G_VARIANT_TYPE_VARDICT);
  message_put (&object, "number", g_variant_new_uint64 (number));
  message_put (&object, "time", message_time (event->date));
  message_put (&object, "event", g_variant_new_string (notice_name (event->kind)));
  message_put (&object, "warning", g_variant_new_boolean
               (notice_level (event->kind) == G_LOG_LEVEL_WARNING));
  message_put (&object, "leg", event->leg >= 0 ? g_variant_new_int32 (event->leg) : message_null ());
  message_put (&object, "name", event->name != NULL ? message_name (event->name) : message_null ());
  message_put (&object, "message", message_string (event->message));
  return g_variant_builder_end (&object);
}

GVariant *
events_as_variant (uint64_t since)
{
  GVariantBuilder object, list;
  uint64_t kept, number, last;

  pthread_mutex_lock (&events.lock);
  kept = events.last - MIN (events.last, EVENTS_KEPT);
  number = MIN (MAX (since, kept), events.last);
  last = MIN (number + MOST, events.last);
  g_variant_builder_init (&object, G_VARIANT_TYPE_VARDICT);
  message_put (&object, "run", g_variant_new_string (get_run ()));
  message_put (&object, "gone", g_variant_new_boolean (since < kept));
  g_variant_builder_init (&list, G_VARIANT_TYPE ("aa{sv}"));
  while (number < last) {
    number++;
    g_variant_builder_add_value (&list, event_as_variant
                                 (number, &events.list[number % EVENTS_KEPT]));
  }
  message_put (&object, "last", g_variant_new_uint64 (number));
  message_put (&object, "events", g_variant_builder_end (&list));
  pthread_mutex_unlock (&events.lock);
  return g_variant_builder_end (&object);
}

void
events_clear (void)
{
  unsigned int i;

  for (i = 0; i < EVENTS_KEPT; i++)
    clear_event (&events.list[i]);
  g_clear_pointer (&events.run, g_free);
  events.last = 0;
}
