/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* See suite.h.  The lines of TAP have no numbers, since several processes print them. */

#include <config.h>

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "../world.h"
#include "runs.h"
#include "suite.h"

#define CASE_SCHEDULES 60

/* A sample has one in so many deaths.  It is a prime, so that each member has its turn. */
#define DEATH_STRIDE 23

static const struct suite *suite;

static bool
tell (bool ok, const char *name)
{
  printf ("%s - %s\n", ok ? "ok" : "not ok", name);
  return ok;
}

static bool
has_passed (const struct outcome *o, const char *path)
{
  if (o->finding[0] != '\0')
    runs_report (o, path);
  return o->finding[0] == '\0';
}

static bool
test_case (int number)
{
  const struct play how = { PLAY_CASE, MAX (suite->schedule, 0), .scripted = number };
  const uint64_t n = suite->schedules ?: scripted_cases[number].schedules ?: CASE_SCHEDULES;

  return tell (has_passed (runs_play (NULL, how, n), NULL), scripted_cases[number].name);
}

static bool
have_all_struck (const struct outcome *o, const char *path)
{
  if (o->struck > 0)
    return true;
  printf ("# %s: under no schedule do all acts strike, so it no longer tests what it did.\n", path);
  FOR_EACH_ACT (a, &o->history) {
    g_autofree char *line = act_format (a);
    const uint64_t strikes = o->strikes[a - o->history.acts];

    if (!a->is_optional && strikes < o->passed)
      printf ("#   %" PRIu64 " of %" PRIu64 " times: %s\n", strikes, o->passed, line);
  }
  printf ("# Correct these acts, or add the word 'optional' to one that the mend prevents.\n");
  return false;
}

static bool
survives_each_cut (const struct history *h, struct play how, const char *path)
{
  const uint64_t events = runs_play (h, how, 1)->events;

  how.cut_at = 1;
  return has_passed (runs_play (h, how, MIN (events, suite->most_cuts)), path);
}

static unsigned int
find_death (const struct history *h, const char *path)
{
  for (unsigned int i = 1; i < h->num_acts; i++)
    if (strcmp (h->acts[i].name, "die") == 0 && act_find (&h->acts[i], "member") != NULL &&
        strcmp (h->acts[i - 1].name, "wait") == 0 && act_find (&h->acts[i - 1], "count") != NULL)
      return i;
  usage_error ("%s: 'die: everywhere' needs a 'wait count=N' with a 'die member=N' after it", path);
}

/* Changes H.  The wait counts up until its event no longer comes. */
static bool
survives_each_death (struct history *h, struct play how, const char *path)
{
  const unsigned int death = find_death (h, path);
  char *count = act_find (&h->acts[death - 1], "count")->value;
  char *member = act_find (&h->acts[death], "member")->value;
  const uint64_t last = MIN (g_ascii_strtoull (member, NULL, 10), MAX_MEMBERS);
  const uint64_t members = h->has_one_victim ? 1 : last + 1;
  const uint64_t stride = suite->most_cuts == UINT64_MAX ? 1 : DEATH_STRIDE;

  for (uint64_t n = 0; n < suite->most_cuts; n++) {
    g_snprintf (count, MAX_NAME, "%" PRIu64, n * stride / members + 1);
    g_snprintf (member, MAX_NAME, "%" PRIu64, last + 1 - members + n * stride % members);

    const struct outcome *o = runs_play (h, how, 1);
    const bool passes = has_passed (o, path);

    if (passes && n > 0 && o->strikes[death - 1] == 0) {
      printf ("# %s: %" PRIu64 " deaths\n", path, n);
      break;
    }

    const bool has_left = n >= members && o->history.acts[death].is_unfit;

    if (!passes || (!has_left && !have_all_struck (o, path))) {
      printf ("# That is with 'wait count=%s' and 'die member=%s'.\n", count, member);
      return false;
    }
  }
  return true;
}

static bool
test_stored (const char *path)
{
  static struct history h;
  g_autofree char *name = g_path_get_basename (path);

  history_read (&h, path);
  play_check (&h, path);

  const bool is_open = h.cause[0] != '\0', is_whole = suite->schedules == 0;
  const struct play how = { PLAY_STORED,
                            suite->schedule >= 0 ? (uint64_t)suite->schedule : h.first_schedule,
                            .cut_at = suite->cut_at };
  const struct outcome *o = runs_play (&h, how, is_whole ? h.schedules : suite->schedules);
  const bool passes = has_passed (o, path);

  if (passes && suite->cut_at > o->events + 1)
    usage_error ("%s: --cut is beyond its %" PRIu64 " events", path, o->events);
  if (is_open && history_shows (&h, o->finding)) {
    printf ("not ok - %s # TODO open: %s\n", name, h.cause);
    return true;
  }
  if (is_open && passes && is_whole)
    printf ("# %s is open, and no longer fails.  If its fault is mended, take out its 'cause:' and "
            "move it one folder up.  Otherwise make it fail again.\n",
            path);
  return tell (passes && (!is_whole || (!is_open && have_all_struck (o, path))) &&
                 (!h.is_cut_everywhere || survives_each_cut (&h, how, path)) &&
                 (!h.dies_everywhere || survives_each_death (&h, how, path)),
               name);
}

static int
work (void)
{
  const GPtrArray *paths = suite->paths;
  bool ok = true;

  for (uint64_t i; (i = runs_take (1)) < paths->len + suite->cases;)
    ok &= i < paths->len ? test_stored (paths->pdata[i]) :
                           test_case (suite->first_case + (int)(i - paths->len));
  return !ok;
}

bool
suite_run (const struct suite *order)
{
  suite = order;
  printf ("1..%u\n", suite->paths->len + suite->cases);
  return runs_in_parallel (suite->jobs, work) == 0;
}
