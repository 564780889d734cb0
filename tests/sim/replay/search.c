/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* See search.h.  A finding is stored at once, and again when it has been shrunk.  It goes into the
 * folder "repeats", which the gate does not replay, if it has the symptom of an open history and
 * needs each fault of that history.
 */

#include <config.h>

#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "runs.h"
#include "search.h"
#include "shrink.h"

/* A process takes so many seeds at a time. */
#define PORTION 100

/* In so many histories each thing happens that the simulator counts. */
#define ENOUGH_FOR_ALL 30000

static const char *const causes[] = { "product", "oracle", "unknown" };

static const struct search *search;
static double deadline;
static struct totals {
  _Atomic uint64_t histories, findings, repeats[G_N_ELEMENTS (causes)];
} *totals;

/* Members, places and times may differ. */
static bool
is_alike (const struct act *known, const struct act *a)
{
  FOR_EACH_WORD (w, known) {
    const struct word *same = act_find (a, w->key);
    const bool matters = strcmp (w->key, "command") == 0 || strcmp (w->key, "part") == 0 ||
                         (w->value[0] == '\0' && strcmp (w->key, "background") != 0);

    if (matters && (same == NULL || strcmp (w->value, same->value) != 0))
      return false;
  }
  return strcmp (known->name, a->name) == 0;
}

/* H has only the faults that it needs. */
static bool
repeats (const struct history *h, const struct history *open)
{
  FOR_EACH_ACT (known, open) {
    bool has_it = !play_is_fault (known) || g_str_has_prefix (known->name, "plug");

    FOR_EACH_ACT (a, h)
      has_it |= is_alike (known, a);
    if (!has_it)
      return false;
  }
  return history_shows (open, h->findings);
}

static bool
count_repeat (const struct history *h, uint64_t seed)
{
  static struct history open;
  g_autoptr (GPtrArray) paths = history_list (search->store);

  for (unsigned int i = 0; i < paths->len; i++) {
    size_t cause = 0;

    history_read (&open, paths->pdata[i]);
    play_check (&open, paths->pdata[i]);
    if (!repeats (h, &open))
      continue;
    while (cause + 1 < G_N_ELEMENTS (causes) && !g_str_has_prefix (open.cause, causes[cause]))
      cause++;
    totals->repeats[cause]++;
    printf ("# --seed %" PRIu64 " repeats %s\n", seed, strrchr (paths->pdata[i], '/') + 1);
    return true;
  }
  return false;
}

/* With other options or another commit, the seed may have had another finding. */
static char *
new_path (const char *folder, uint64_t seed)
{
  char *path = g_strdup_printf ("%s/seed-%" PRIu64 ".history", folder, seed);

  for (unsigned int i = 2; access (path, F_OK) == 0; i++) {
    g_free (path);
    path = g_strdup_printf ("%s/seed-%" PRIu64 "-%u.history", folder, seed, i);
  }
  return path;
}

static void
store (struct history *h, const char *folder, uint64_t seed, double seconds)
{
  g_autofree char *path = new_path (folder, seed);
  const unsigned int before = h->num_acts;

  g_strlcpy (h->cause, "unknown", MAX_TEXT);
  history_write (h, path);
  if (!shrink_history (h, seconds)) {
    printf ("# %s does not fail when it is replayed: the simulator is at fault\n", path);
    return;
  }
  history_write (h, path);
  printf ("# %s has %u of its %u acts\n", path, h->num_acts, before);
}

static void
note_finding (const struct outcome *o)
{
  static struct history h;
  const uint64_t seed = o->last.number;

  history_copy (&h, &o->history);
  g_strlcpy (h.findings, o->finding, MAX_TEXT);
  runs_report (o, NULL);
  if (search->store != NULL)
    shrink_faults (&h);
  if (search->store != NULL && count_repeat (&h, seed)) {
    g_autofree char *folder = g_build_filename (search->store, "repeats", NULL);

    g_mkdir_with_parents (folder, 0777); /* history_write reports a failure */
    store (&h, folder, seed, search->shrink_seconds / 10);
    return;
  }
  totals->findings++;
  if (search->store != NULL)
    store (&h, search->store, seed, search->shrink_seconds);
}

static int
work (void)
{
  for (uint64_t next = 0, end = 0; runs_clock () < deadline;) {
    struct play how = search->how;

    if (next == end) {
      next = runs_take (PORTION);
      end = MIN (next + PORTION, search->histories);
    }
    if (next >= end)
      break;
    how.number += next;

    const struct outcome *o = runs_play (NULL, how, end - next);
    const uint64_t done = o->passed + (o->finding[0] != '\0');

    next += done;
    totals->histories += done;
    if (o->finding[0] != '\0')
      note_finding (o);
  }
  return 0;
}

bool
search_histories (const struct search *order)
{
  static struct history none;
  const struct play *how = &order->how;

  search = order;
  deadline = runs_clock () + search->seconds;
  totals = runs_share (sizeof *totals);
  if (search->store != NULL)
    count_repeat (&none, 0); /* a bad file is refused now */
  runs_in_parallel (search->jobs, work);

  const bool is_complete = totals->histories < ENOUGH_FOR_ALL || how->setup >= 0 ||
                           how->faults >= 0 || how->bans != 0 || runs_print_counts (true);

  if (!is_complete)
    printf ("# The things above have never happened, so the search has lost some of its reach.\n");
  printf ("# %" PRIu64 " histories from seed %" PRIu64 " in %.0f s of processor time: %" PRIu64
          " new findings\n",
          totals->histories, how->number, runs_seconds (), totals->findings);
  if (search->store != NULL)
    printf ("# Repeats of open histories: %" PRIu64 " of the product, %" PRIu64
            " of the oracle, %" PRIu64 " not explained\n",
            totals->repeats[0], totals->repeats[1], totals->repeats[2]);
  return totals->findings == 0 && is_complete;
}
