/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* See events.h. */

#include <config.h>

#include <string.h>

#include "../world.h"

static const char *const parts[] = { "any", "leg", "log", "sums", "other" };
enum part { PART_ANY, PART_LEG, PART_LOG, PART_SUMS, PART_OTHER };

/* In a pattern, NULL and PART_ANY match all, and the name "change" a write or a flush. */
struct event {
  const char *name;
  const struct member *member;
  enum part part;
};

struct waiter {
  struct waiter *next;
  struct sim_fiber *fiber;
  struct event pattern;
  uint64_t left;
  GArray *seen; /* NULL, or the events so far */
};

static struct waiter *waiters;
static uint64_t total;

void
sim_events_reset (void)
{
  waiters = NULL;
  total = 0;
}

uint64_t
sim_events_count (void)
{
  return total;
}

bool
sim_events_exists (const char *name)
{
  static const char *const names[] = { "open",       "read",         "write",   "flush",   "change",
                                       "directory",  "half-written", "written", "flushed", "closed",
                                       "connection", "request",      "reply",   "answer",  NULL };

  for (enum notice_kind kind = 0; kind < NOTICE_KINDS; kind++)
    if (g_strcmp0 (notice_name (kind), name) == 0)
      return true;
  return g_strv_contains (names, name);
}

static bool
matches (struct event pattern, struct event e)
{
  const bool is_change = strcmp (e.name, "write") == 0 || strcmp (e.name, "flush") == 0;

  return (pattern.name == NULL || strcmp (pattern.name, e.name) == 0 ||
          (is_change && strcmp (pattern.name, "change") == 0)) &&
         (pattern.member == NULL || pattern.member == e.member) &&
         (pattern.part == PART_ANY || pattern.part == e.part);
}

/*----------------------------------------------------------------------
 * What happens
 */

static void
happen (struct event e)
{
  struct sim_fiber *first = NULL;

  total++;
  for (struct waiter *w = waiters; w != NULL; w = w->next) {
    if (w->left == 0 || !matches (w->pattern, e))
      continue;
    if (w->seen != NULL)
      g_array_append_val (w->seen, e);
    if (--w->left == 0) {
      sim_wake (w, true);
      first = w->fiber;
    }
  }
  if (first != NULL)
    sim_hand_over (first);
}

void
sim_events_tell (const char *name, const struct member *m)
{
  happen ((struct event){ name, m, PART_ANY });
}

static enum part
part_of (const struct member *m, const struct sim_medium *medium, uint64_t offset)
{
  uint64_t begin;

  if (medium->leg != NULL && offset >= medium->leg->offset)
    return offset == SIM_WHOLE && m->kind == MEMBER_DISK ? PART_ANY : PART_LEG;
  if (member_sums (m, &begin) == medium && offset >= begin && (offset != SIM_WHOLE || begin == 0))
    return PART_SUMS;
  return member_log (m, &begin) == medium && offset >= begin ? PART_LOG : PART_OTHER;
}

void
sim_on_event (const char *name, const struct sim_drive *drive, const struct sim_medium *medium,
              uint64_t offset)
{
  struct event e = { name, NULL, PART_OTHER };

  FOR_EACH_MEMBER (m)
    if (waiters != NULL && m->drive == drive)
      e = (struct event){ name, m, medium != NULL ? part_of (m, medium, offset) : PART_ANY };
  happen (e);
}

void
network_on_event (const char *name, const struct sim_machine *machine)
{
  const struct member *found = NULL;

  FOR_EACH_MEMBER (m)
    found = m->machine == machine ? m : found;
  sim_events_tell (name, found);
}

/*----------------------------------------------------------------------
 * Waiting
 */

/* Only fibers without a process wait, so none is killed meanwhile. */
static bool
await (struct waiter w, uint64_t until)
{
  struct waiter **link = &waiters;

  g_assert (sim_process () == NULL);
  w.fiber = sim_self ();
  w.next = waiters;
  waiters = &w;
  sim_block (&w, until, "an event");
  while (*link != &w)
    link = &(*link)->next;
  *link = w.next;
  return w.left == 0;
}

void
sim_events_await_any (uint64_t count, uint64_t until)
{
  await ((struct waiter){ .left = count }, until);
}

void
sim_events_await_change (const struct member *m, uint64_t until)
{
  await ((struct waiter){ .pattern = { "change", m, PART_ANY }, .left = 1 }, until);
}

/* Until the event comes the act is a sleep, which is what a finding in between leaves. */
static void
record_wait (struct act *a, uint64_t count, uint64_t time)
{
  g_autoptr (GArray) seen = g_array_new (FALSE, FALSE, sizeof (struct event));
  unsigned int alike = 0;

  a->num_words = 0;
  g_strlcpy (a->name, "sleep", MAX_NAME);
  choose_time ("for", SECOND, time);
  if (!await ((struct waiter){ .left = count, .seen = seen }, sim_now + time))
    return;

  const struct event last = g_array_index (seen, struct event, seen->len - 1);

  for (unsigned int i = 0; i < seen->len; i++)
    alike += matches (last, g_array_index (seen, struct event, i));
  a->num_words = 0;
  g_strlcpy (a->name, "wait", MAX_NAME);
  act_append (a, "for", last.name);
  if (last.member != NULL)
    (void)choose_number ("member", MAX_MEMBERS, 0, MAX_MEMBERS, member_index (last.member));
  (void)choose_name ("part", parts, last.part);
  (void)choose_number ("count", 1, 1, UINT32_MAX, alike);
  choose_time ("within", 10 * SECOND, time);
  sim_count ("an act follows an event");
}

void
sim_events_wait (void)
{
  struct act *a = act_current ();
  int64_t count = choose_number ("count", 1, 1, UINT32_MAX, 1);
  const uint64_t time = choose_time ("within", 10 * SECOND, 100 * MSEC);

  if (a->is_new) {
    record_wait (a, count, time);
    return;
  }

  struct word *name = act_find (a, "for");
  const unsigned int i = choose_number ("member", MAX_MEMBERS, 0, MAX_MEMBERS - 1, 0);
  const struct event pattern = { name != NULL ? name->value : NULL,
                                 i < MAX_MEMBERS ? &world.members[i] : NULL,
                                 choose_name ("part", parts, 0) };

  if (name != NULL)
    name->is_used = true;
  if (play_tries_neighbours ())
    count += (int64_t)pick (0, 4) - 2;
  a->has_struck =
    await ((struct waiter){ .pattern = pattern, .left = MAX (count, 1) }, sim_now + time);
}
