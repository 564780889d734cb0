/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The voters are first asked, and then claimed under the same condition.  All hosts claim them in
 * the same order, and stop at the first that has heard somebody meanwhile.  So of two hosts that
 * try at once, one leaves the rest to the other.
 */

#include <config.h>

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "cluster/heard-format.h"
#include "cluster/machine.h"
#include "cluster/predecessor.h"
#include "config/refuse.h"
#include "dm-log/log-rivals.h"

#define NSEC_PER_MSEC (NSEC_PER_SEC / 1000)
#define DEAD_AFTER_NSEC (HEARD_DEAD_AFTER * NSEC_PER_SEC)

/* How long a voter gets for a question.  Those about the lease save at most its length. */
#define ASK_SECONDS 5U
#define LEASE_SECONDS 1

enum { SILENCE, OWNER, YIELDED, FIELDS };

struct vote {
  uint64_t msec;
  const char *stopped;
  unsigned int timeout, voters;
  const struct term *last; /* the highest that a voter obeys */
  const struct dm_log_copy *silent[DM_IO_MAX_REGIONS];
  unsigned int num_silent;
  const char *old;      /* one of the next */
  unsigned int num_old; /* voters whose leg servers do not know the question */
  const char *claimed;  /* a voter that has got another owner since this start chose its term */
};

static char *
ask (const char *place, const char *question, unsigned int timeout, struct machine_error *error)
{
  AUTO_SPEC *spec = spec_parse_region (place, &error->text);

  return spec != NULL ? machine_ask_uri (spec->absolute, question, timeout, error) : NULL;
}

/* The fields of the answer to HEARD_QUESTION, or NULL. */
static char **
ask_heard (const char *place, unsigned int timeout, struct machine_error *error)
{
  g_autofree char *answer = ask (place, HEARD_QUESTION, timeout, error);

  if (answer == NULL || !g_str_has_prefix (answer, REPLICA_DONE))
    return NULL;

  g_auto (GStrv) fields =
    g_strsplit (g_strchomp (answer + strlen (REPLICA_DONE)), HEARD_SEPARATOR, -1);
  return g_strv_length (fields) >= FIELDS ? g_steal_pointer (&fields) : NULL;
}

static void
poll_voter (struct vote *v, const struct dm_log_copy *copy)
{
  const struct term *obeyed = &copy->region.bdev->leg_server->term;
  AUTO_MACHINE_ERROR why = { MACHINE_OK };
  g_auto (GStrv) heard = ask_heard (copy->place, v->timeout, &why);

  if (v->last == NULL || obeyed->number > v->last->number)
    v->last = obeyed;
  if (why.code == MACHINE_REFUSES) {
    v->old = copy->name;
    v->num_old++;
  }
  if (heard != NULL && strcmp (heard[OWNER], obeyed->owner) != 0)
    v->claimed = copy->name;
  if (heard != NULL && (strtoull (heard[SILENCE], NULL, 10) >= v->msec ||
                        (*v->stopped != '\0' && strcmp (heard[OWNER], v->stopped) == 0)))
    v->silent[v->num_silent++] = copy;
}

static int
by_replica (const void *a, const void *b)
{
  const struct dm_log_copy *const *x = a, *const *y = b;
  const uint64_t one = (*x)->region.bdev->leg_server->replica.id,
                 other = (*y)->region.bdev->leg_server->replica.id;

  return one != other ? (one > other) - (one < other) : strcmp ((*x)->place, (*y)->place);
}

/* NULL if there is no answer. */
static char *
claim_voter (const struct vote *v, const struct dm_log_copy *copy, const struct term *term,
             struct machine_error *error)
{
  const struct replica_wish wish = { .replica = copy->region.bdev->leg_server->replica };
  g_autofree char *text = term_format (term);
  g_autofree char *label = wish.replica.id != 0 ? replica_format (&wish) : g_strdup ("");
  g_autofree char *msec = g_strdup_printf (HEARD_CLAIM "%" PRIu64, v->msec);
  g_autofree char *question = g_strjoin (HEARD_SEPARATOR, msec, v->stopped, text, label, NULL);

  return ask (copy->place, question, v->timeout, error);
}

static bool
refuse_as_heard (const char *voter, char **error)
{
  return refuse (error,
                 "takeover=if-dead: the last server " PREDECESSOR_LIVES ": %s has just heard it, "
                 "or another host that takes over; try again later",
                 voter);
}

static bool
claim_majority (struct vote *v, const struct term *term, char **error)
{
  g_autofree char *failure = NULL;
  unsigned int taken = 0;

  qsort ((void *)v->silent, v->num_silent, sizeof (const struct dm_log_copy *), by_replica);
  for (unsigned int i = 0; i < v->num_silent && taken <= v->voters / 2; i++) {
    AUTO_MACHINE_ERROR why = { MACHINE_OK };
    g_autofree char *answer = claim_voter (v, v->silent[i], term, &why);

    if (answer != NULL && !g_str_has_prefix (answer, REPLICA_DONE))
      return refuse_as_heard (v->silent[i]->name, error);
    taken += answer != NULL;
    if (failure == NULL)
      failure = g_steal_pointer (&why.text);
  }
  return taken > v->voters / 2 ||
         refuse (error, "takeover=if-dead: no majority takes the term: %s; try again later",
                 failure);
}

bool
predecessor_fence_if_dead (const struct predecessor_rule *rule, const struct term *term,
                           unsigned int n, const struct dm_log_copy *copies, char **error)
{
  struct vote v = {
    .msec = (rule->dead_after != 0 ? rule->dead_after : DEAD_AFTER_NSEC) / NSEC_PER_MSEC,
    .stopped = rule->stopped != NULL ? rule->stopped : "",
    .timeout = rule->timeout != 0 ? MIN (rule->timeout, ASK_SECONDS) : ASK_SECONDS,
  };
  const unsigned long seated = log_rivals_find_voters (n, copies, &v.voters);

  for (unsigned int i = 0; i < n; i++)
    if (seated & 1UL << i && copies[i].region.bdev->leg_server != NULL)
      poll_voter (&v, &copies[i]);
  if (v.claimed != NULL)
    return refuse_as_heard (v.claimed, error);
  if (v.num_silent > v.voters / 2)
    return claim_majority (&v, term, error);
  if (v.num_silent + v.num_old > v.voters / 2)
    return refuse (error,
                   "takeover=if-dead: %s: its leg server is of a release that cannot tell whether "
                   "a server is dead; upgrade that, or say takeover=yes",
                   v.old);
  return refuse (error,
                 "takeover=if-dead: the server on host %s " PREDECESSOR_LIVES ": only %u of the %u "
                 "voters have listened for %g s (dead-after=) without hearing it; try again "
                 "later, or say takeover=yes",
                 v.last != NULL ? term_host (v.last) : "?", v.num_silent, v.voters,
                 (double)v.msec / 1000);
}

/* If nobody hears of it, the next server waits until the lease has run out. */
void
predecessor_yield (struct dm_log *log, const struct term *own)
{
  g_auto (GStrv) places = log_rivals_yield (log) ? log_rivals_places (log, true) : NULL;
  g_autofree char *question = g_strconcat (HEARD_YIELD, own->owner, NULL);
  AUTO_MACHINE_ERROR why = { MACHINE_OK };

  if (places != NULL && places[0] != NULL)
    g_free (ask (places[0], question, LEASE_SECONDS, &why));
}

void
predecessor_inherit (struct dm_log *log)
{
  g_auto (GStrv) places = log_rivals_places (log, false);

  for (char **place = places; *place != NULL && clock_now () < dm_log_old_lease_ends (log);
       place++) {
    AUTO_MACHINE_ERROR why = { MACHINE_OK };
    g_auto (GStrv) heard = ask_heard (*place, LEASE_SECONDS, &why);

    if (heard != NULL)
      log_rivals_inherit (log, heard[YIELDED]);
  }
}
