/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <inttypes.h>
#include <string.h>

#include "base/ratelimit.h"

#define MAX_ERRNO 255

/* The messages with one key in one interval. */
struct series {
  struct series *next;
  uint64_t ends;
  bool muted;                    /* no burst: the interval before had a summary of states */
  uint8_t passed[MAX_ERRNO + 1]; /* by errno */
  struct ratelimit_summary held;
};

struct ratelimit {
  void (*log_summary) (const struct ratelimit_summary *);
  bool of_states;
  pthread_mutex_t lock; /* owns the rest */
  struct series *list;  /* oldest first; short, as keys are legs and operations */
  uint64_t due;         /* also read atomically, without the lock */
};

struct ratelimit *
ratelimit_new (void (*log_summary) (const struct ratelimit_summary *))
{
  struct ratelimit *limit = g_new (struct ratelimit, 1);

  *limit = (struct ratelimit){ .log_summary = log_summary, .due = UINT64_MAX };
  pthread_mutex_init (&limit->lock, NULL);
  return limit;
}

static void
log_last_state (const struct ratelimit_summary *s)
{
  if (s->count == 1)
    g_log (G_LOG_DOMAIN, s->level, "%s", s->text);
  else
    g_log (G_LOG_DOMAIN, s->level, "%s (and %" PRIu64 " lines before that, which were left out)",
           s->text, s->count - 1);
}

struct ratelimit *
ratelimit_new_for_states (void)
{
  struct ratelimit *limit = ratelimit_new (log_last_state);

  limit->of_states = true;
  return limit;
}

static void
remove_series (struct series **link)
{
  struct series *s = *link;

  *link = s->next;
  g_free (s->held.key);
  g_free (s->held.text);
  g_free (s);
}

void
ratelimit_free (struct ratelimit *limit)
{
  if (limit == NULL)
    return;
  for (; limit->list != NULL; remove_series (&limit->list))
    if (limit->list->held.count > 0 && !limit->of_states)
      limit->log_summary (&limit->list->held);
  pthread_mutex_destroy (&limit->lock);
  g_free (limit);
}

/* Called with the lock: end the intervals that are over. */
static void
expire (struct ratelimit *limit, uint64_t now)
{
  struct series **link = &limit->list, *s;
  uint64_t due = UINT64_MAX;

  while ((s = *link) != NULL) {
    if (now >= s->ends) {
      if (s->held.count > 0)
        limit->log_summary (&s->held);
      if (s->held.count == 0 || !limit->of_states) {
        remove_series (link);
        continue;
      }
      s->ends = now + RATELIMIT_INTERVAL;
      s->muted = true;
      s->held.count = 0;
    }
    if (s->held.count > 0)
      due = MIN (due, s->ends);
    link = &s->next;
  }
  __atomic_store_n (&limit->due, due, __ATOMIC_RELAXED);
}

static struct series *
get_series (struct ratelimit *limit, const char *key, uint64_t now)
{
  struct series **link = &limit->list;

  while (*link != NULL && strcmp ((*link)->held.key, key) != 0)
    link = &(*link)->next;
  if (*link == NULL) {
    *link = g_new (struct series, 1);
    **link = (struct series){ .ends = now + RATELIMIT_INTERVAL, .held.key = g_strdup (key) };
  }
  return *link;
}

static void
hold (struct ratelimit_summary *held, const struct ratelimit_message *message)
{
  held->lowest = held->count == 0 ? message->offset : MIN (held->lowest, message->offset);
  held->highest = held->count == 0 ? message->offset : MAX (held->highest, message->offset);
  held->count++;
  held->level = message->level;
  g_free (held->text);
  held->text = g_strdup (message->text);
}

bool
ratelimit_pass (struct ratelimit *limit, const struct ratelimit_message *message, uint64_t now)
{
  const unsigned int error = MIN (message->error, MAX_ERRNO);
  struct series *s;
  bool passes;

  pthread_mutex_lock (&limit->lock);
  expire (limit, now);
  s = get_series (limit, message->key, now);
  passes = !s->muted && s->passed[error] < (limit->of_states ? RATELIMIT_STATE_BURST : 1);
  if (passes)
    s->passed[error]++;
  else {
    hold (&s->held, message);
    __atomic_store_n (&limit->due, MIN (limit->due, s->ends), __ATOMIC_RELAXED);
  }
  pthread_mutex_unlock (&limit->lock);
  return passes;
}

uint64_t
ratelimit_due (const struct ratelimit *limit)
{
  return __atomic_load_n (&limit->due, __ATOMIC_RELAXED);
}

void
ratelimit_tick (struct ratelimit *limit, uint64_t now)
{
  if (now < ratelimit_due (limit))
    return;
  pthread_mutex_lock (&limit->lock);
  expire (limit, now);
  pthread_mutex_unlock (&limit->lock);
}
