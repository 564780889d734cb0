/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include "base/clock.h"
#include "volume/events.h"

struct events {
  struct notice_sink log;
  pthread_mutex_t lock; /* owns the rest */
  uint64_t last;
  struct event list[EVENTS_KEPT]; /* event N is at N % EVENTS_KEPT */
  uint64_t counts[NOTICE_KINDS];
  void (*wake) (void *context);
  void *context;
};

struct events *
events_new (struct notice_sink log)
{
  struct events *events = g_new0 (struct events, 1);

  events->log = log;
  pthread_mutex_init (&events->lock, NULL);
  return events;
}

static void
clear_event (struct event *event)
{
  g_free (event->name);
  g_free (event->message);
}

void
events_free (struct events *events)
{
  for (unsigned int i = 0; i < EVENTS_KEPT; i++)
    clear_event (&events->list[i]);
  pthread_mutex_destroy (&events->lock);
  g_free (events);
}

static void
add_event (void *context, const struct notice *notice)
{
  struct events *events = context;
  struct event *event;

  notice_tell (&events->log, notice);
  pthread_mutex_lock (&events->lock);
  events->counts[notice->kind]++;
  event = &events->list[++events->last % EVENTS_KEPT];
  clear_event (event);
  *event = (struct event){
    .number = events->last,
    .date = clock_date (),
    .kind = notice->kind,
    .leg = notice->leg,
    .name = g_strdup (notice->name),
    .message = g_strdup (notice->message),
  };
  if (events->wake != NULL)
    events->wake (events->context);
  pthread_mutex_unlock (&events->lock);
}

struct notice_sink
events_sink (struct events *events)
{
  return (struct notice_sink){ .fn = add_event, .context = events };
}

void
events_listen (struct events *events, void (*wake) (void *context), void *context)
{
  pthread_mutex_lock (&events->lock);
  events->wake = wake;
  events->context = context;
  pthread_mutex_unlock (&events->lock);
}

static uint64_t
read_locked (struct events *events, const uint64_t *counter)
{
  pthread_mutex_lock (&events->lock);
  const uint64_t n = *counter;
  pthread_mutex_unlock (&events->lock);
  return n;
}

uint64_t
events_count (struct events *events, enum notice_kind kind)
{
  return read_locked (events, &events->counts[kind]);
}

uint64_t
events_last (struct events *events)
{
  return read_locked (events, &events->last);
}

unsigned int
events_visit (struct events *events, uint64_t since, unsigned int most,
              void (*visit) (void *context, const struct event *event), void *context,
              uint64_t *last)
{
  unsigned int n = 0;

  pthread_mutex_lock (&events->lock);
  *last = CLAMP (since, events->last - MIN (events->last, EVENTS_KEPT), events->last);
  for (; n < most && *last < events->last; n++)
    visit (context, &events->list[++*last % EVENTS_KEPT]);
  pthread_mutex_unlock (&events->lock);
  return n;
}
