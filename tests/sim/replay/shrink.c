/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* See shrink.h.  Most faults show under only some schedules.  So a candidate gets as many as the
 * history needs, and is taken only if it fails about as often.
 */

#include <config.h>

#include <string.h>

#include "runs.h"
#include "shrink.h"

/* A stored history has so many schedules that this number of them is expected to fail. */
#define EXPECTED_FAILURES 12
#define LEAST_SCHEDULES 20
#define MOST_SCHEDULES 2000

/* If fewer than one in so many fail, one failure is enough for a candidate. */
#define RARE 16

/* While a history has more acts than this, it gets so many seconds more than it was given. */
#define READABLE_ACTS 30
#define EXTRA_SECONDS 90

struct shrinker {
  struct history *best;
  struct history candidate;
  uint64_t interval;     /* one schedule in so many fails */
  uint64_t tries;        /* at most, for a candidate */
  bool struck[MAX_ACTS]; /* in the first run of the last sample that failed */
  double until;
};

struct sample {
  uint64_t runs, failures;
};

static bool
is_unfit (const struct history *h)
{
  FOR_EACH_ACT (a, h)
    if (a->is_unfit)
      return true;
  return false;
}

/* Run H until it has failed ENOUGH times, or has passed GAP times in a row.  It then begins with
 * the first schedule that has failed.
 */
static struct sample
sample (struct shrinker *s, struct history *h, uint64_t enough, uint64_t gap)
{
  const uint64_t first = h->first_schedule;
  struct sample seen = { 0, 0 };

  for (uint64_t end = gap; seen.runs < end && seen.failures < enough;) {
    const struct outcome *o =
      runs_play (h, (struct play){ .number = first + seen.runs }, end - seen.runs);

    seen.runs += o->passed + (o->finding[0] != '\0');
    if (!history_shows (h, o->finding) || is_unfit (&o->history))
      continue;
    end = seen.runs + gap;
    if (seen.failures++ > 0)
      continue;
    h->first_schedule = o->last.number;
    FOR_EACH_ACT (a, &o->history)
      s->struck[a - o->history.acts] = act_has_struck (a);
  }
  return seen;
}

/* The first schedule is known to fail, so it does not count. */
static void
measure (struct shrinker *s, uint64_t gap)
{
  const struct sample seen = sample (s, s->best, 6, gap);

  s->interval = seen.failures > 1 ? (seen.runs + seen.failures - 3) / (seen.failures - 1) : 2 * gap;
}

static bool
has_time (const struct shrinker *s)
{
  return runs_seconds () < s->until + (s->best->num_acts > READABLE_ACTS ? EXTRA_SECONDS : 0);
}

static bool
take_candidate (struct shrinker *s)
{
  const uint64_t enough = s->interval > RARE ? 1 : 3;
  const uint64_t gap = s->interval > RARE ? MIN (s->tries, s->interval) : 2 * s->interval;

  if (!has_time (s) || sample (s, &s->candidate, enough, gap).failures < enough)
    return false;
  history_copy (s->best, &s->candidate);
  return true;
}

static void
remove_idle_acts (struct shrinker *s)
{
  history_copy (&s->candidate, s->best);
  for (unsigned int i = s->best->num_acts; i-- > 1;)
    if (!s->struck[i])
      history_remove (&s->candidate, i, 1);
  if (s->candidate.num_acts < s->best->num_acts)
    take_candidate (s);
}

/* From the end, first many at a time.  'create' stays. */
static bool
remove_acts (struct shrinker *s)
{
  const unsigned int before = s->best->num_acts;

  for (unsigned int count = MAX (before / 4, 1); count > 0; count /= 2)
    for (unsigned int end = s->best->num_acts; end > count; end -= count) {
      history_copy (&s->candidate, s->best);
      history_remove (&s->candidate, end - count, count);
      take_candidate (s);
    }
  return s->best->num_acts < before;
}

/* These say what the act is about. */
static bool
is_kept (const struct act *a, unsigned int word)
{
  static const char *const keys[] = { "member", "block", "command", NULL };
  const char *key = a->words[word].key;

  return g_strv_contains (keys, key) ||
         (strcmp (a->name, "wait") == 0 && (strcmp (key, "for") == 0 || strcmp (key, "part") == 0));
}

static bool
remove_words (struct shrinker *s)
{
  bool has_removed = false;

  for (unsigned int i = s->best->num_acts; i-- > 0;)
    for (unsigned int word = s->best->acts[i].num_words; word-- > 0;) {
      history_copy (&s->candidate, s->best);
      act_remove (&s->candidate.acts[i], word);
      has_removed |= !is_kept (&s->best->acts[i], word) && take_candidate (s);
    }
  return has_removed;
}

void
shrink_faults (struct history *h)
{
  static struct shrinker s;

  for (unsigned int i = h->num_acts; i-- > 1;) {
    history_copy (&s.candidate, h);
    history_remove (&s.candidate, i, 1);
    if (play_is_fault (&h->acts[i]) && sample (&s, &s.candidate, 1, 4).failures > 0)
      history_copy (h, &s.candidate);
  }
}

bool
shrink_history (struct history *h, double seconds)
{
  static struct shrinker s;

  s.best = h;
  s.until = runs_seconds () + seconds;
  if (sample (&s, h, 1, h->schedules).failures == 0)
    return false;
  for (s.tries = 1; has_time (&s); s.tries *= 4) {
    measure (&s, 2 * RARE * MIN (s.tries, 8));
    remove_idle_acts (&s);

    const bool has_fewer_acts = remove_acts (&s);

    if (!remove_words (&s) && !has_fewer_acts && (s.interval <= RARE || s.tries >= s.interval))
      break;
  }
  measure (&s, MOST_SCHEDULES / EXPECTED_FAILURES);
  h->schedules = CLAMP (EXPECTED_FAILURES * s.interval, LEAST_SCHEDULES, MOST_SCHEDULES);

  /* A finding may end the last act before it has struck. */
  for (unsigned int i = 0; i + 1 < h->num_acts; i++)
    h->acts[i].is_optional = !s.struck[i];
  if (strchr (h->findings, '\n') == NULL) /* it is not from a file */
    g_snprintf (h->findings, MAX_TEXT, "%.300s\n",
                runs_play (h, (struct play){ .number = h->first_schedule }, 1)->finding);
  return true;
}
