/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The voters are first asked, and then claimed under the same condition.  All hosts claim them in
 * the same order, and stop at the first that has heard somebody meanwhile.  So of two hosts that
 * try at once, one leaves the rest to the other.
 *
 * But a server for maintenance has to lose every race with any other (Q14).  So that other takes
 * the voters of maintenance as those of a server that has stopped, and raises its term as far as
 * they need.  It also skips one number, which maintenance may have chosen at the same time.
 */

#include <config.h>

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/value.h"
#include "block-device/nbd/nbd-uri.h"
#include "cluster/heard-format.h"
#include "cluster/machine.h"
#include "cluster/predecessor.h"
#include "config/refuse.h"
#include "dm-log/log-rivals.h"
#include "dm-log/record.h"
#include "inspect/inspect.h"

#define NSEC_PER_MSEC (NSEC_PER_SEC / 1000)
#define DEAD_AFTER_NSEC (HEARD_DEAD_AFTER * NSEC_PER_SEC)

/* How long a voter gets for a question.  Those about the lease save at most its length. */
#define ASK_SECONDS 5U
#define LEASE_SECONDS 1

/* How often a voter is claimed again.  Each time, another server for maintenance has come between.
 */
#define MAINTENANCE_TRIES 16

/* For how many times timeout= a claimant may be silent while it is connected.  One of release 0.4.0
 * says nothing while it waits for the copy of the log on a machine that hangs, and then for the
 * leg.
 */
#define CONNECTED_TIMEOUTS 3

/* An export can be open only once under each name, and leg servers ignore what they do not know. */
#define READ_SUFFIX "@read"

#define TOO_OLD "its leg server is of a release that cannot tell whether a server is dead"

enum { SILENCE, OWNER, YIELDED, FIELDS, STORAGE = FIELDS /* may be NULL */ };

/* See HEARD_CLAIM. */
struct condition {
  uint64_t msec;
  const char *stopped;
  unsigned int timeout; /* seconds for each question */
};

struct vote {
  struct condition how;
  bool ends_maintenance;
  const struct dm_log_copy *copies; /* the sets below have a bit for each */
  struct log_voters voters;
  const struct term *last; /* the highest that a voter obeys */
  const struct dm_log_copy *silent[DM_IO_MAX_REGIONS];
  unsigned int num_silent;
  unsigned long are_silent;
  const char *hearing;    /* a voter that could take the term once it has listened for longer */
  const char *old;        /* one of the next */
  unsigned long are_old;  /* voters whose leg servers do not know the question */
  const char *claimed;    /* a voter that has got another owner since this start chose its term */
  const char *unwritable; /* a voter that cannot store a term */
  unsigned long taken;    /* those that have taken the term */
};

uint64_t
predecessor_dead_after_msec (const struct record *record)
{
  const char *recorded = record_get (record, RECORD_DEAD_AFTER);
  uint64_t usec;

  if (recorded == NULL || value_parse_duration (recorded, &usec) != NULL)
    return DEAD_AFTER_NSEC / NSEC_PER_MSEC;
  return usec / 1000;
}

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

static bool
is_met (const struct condition *how, char *const *heard)
{
  return strtoull (heard[SILENCE], NULL, 10) >= how->msec ||
         (*how->stopped != '\0' && strcmp (heard[OWNER], how->stopped) == 0);
}

static bool
gives_way (const struct vote *v, char *const *heard)
{
  return heard != NULL && v->ends_maintenance && g_str_has_suffix (heard[OWNER], TERM_MAINTENANCE);
}

static void
poll_voter (struct vote *v, const struct dm_log_copy *copy)
{
  const struct term *obeyed = &copy->region.bdev->leg_server->term;
  AUTO_MACHINE_ERROR why = { MACHINE_OK };
  g_auto (GStrv) heard = ask_heard (copy->place, v->how.timeout, &why);

  if (v->last == NULL || obeyed->number > v->last->number)
    v->last = obeyed;
  if (why.code == MACHINE_REFUSES) {
    v->old = copy->name;
    v->are_old |= 1UL << (copy - v->copies);
  }
  if (heard != NULL && strcmp (heard[OWNER], obeyed->owner) != 0 && !gives_way (v, heard))
    v->claimed = copy->name;
  if (heard != NULL && g_strcmp0 (heard[STORAGE], HEARD_UNWRITABLE) == 0)
    v->unwritable = copy->name;
  else if (heard != NULL && (is_met (&v->how, heard) || gives_way (v, heard))) {
    v->silent[v->num_silent++] = copy;
    v->are_silent |= 1UL << (copy - v->copies);
  }
  else if (heard != NULL)
    v->hearing = copy->name;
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
claim_voter (const struct condition *how, const char *place, const struct block_device *bdev,
             const struct term *term, struct machine_error *error)
{
  const struct replica_wish wish = { .replica = bdev->leg_server->replica };
  g_autofree char *text = term_format (term);
  g_autofree char *label = wish.replica.id != 0 ? replica_format (&wish) : g_strdup ("");
  g_autofree char *msec = g_strdup_printf (HEARD_CLAIM "%" PRIu64, how->msec);
  g_autofree char *question = g_strjoin (HEARD_SEPARATOR, msec, how->stopped, text, label, NULL);

  return ask (place, question, how->timeout, error);
}

/* As claim_voter.  Voters that have taken a lower number get the last one with the other members.
 */
static char *
claim_or_outbid (const struct vote *v, const struct dm_log_copy *copy, struct term *term,
                 struct machine_error *error)
{
  struct condition how = v->how;
  g_autofree char *owner = NULL;

  for (unsigned int tries = 0;; tries++) {
    g_autofree char *answer = claim_voter (&how, copy->place, copy->region.bdev, term, error);

    if (answer == NULL || g_str_has_prefix (answer, REPLICA_DONE) || !v->ends_maintenance ||
        tries == MAINTENANCE_TRIES || term->number == TERM_MAX)
      return g_steal_pointer (&answer);

    g_auto (GStrv) heard = ask_heard (copy->place, how.timeout, error);

    if (!gives_way (v, heard))
      return heard != NULL ? g_steal_pointer (&answer) : NULL;
    term->number += strcmp (heard[OWNER], how.stopped) == 0;
    g_free (owner);
    how.stopped = owner = g_strdup (heard[OWNER]);
  }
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
claim_majority (struct vote *v, struct term *term, char **error)
{
  g_autofree char *failure = NULL;

  term->number += v->ends_maintenance && term->number < TERM_MAX;
  qsort ((void *)v->silent, v->num_silent, sizeof (const struct dm_log_copy *), by_replica);
  for (unsigned int i = 0; i < v->num_silent && !log_voters_suffice (&v->voters, v->taken); i++) {
    AUTO_MACHINE_ERROR why = { MACHINE_OK };
    g_autofree char *answer = claim_or_outbid (v, v->silent[i], term, &why);

    if (answer != NULL && !g_str_has_prefix (answer, REPLICA_DONE))
      return refuse_as_heard (v->silent[i]->name, error);
    v->taken |= answer != NULL ? 1UL << (v->silent[i] - v->copies) : 0;
    if (failure == NULL)
      failure = g_steal_pointer (&why.text);
  }
  if (log_voters_suffice (&v->voters, v->taken))
    return true;
  if (v->hearing != NULL)
    return refuse_as_heard (v->hearing, error);
  return refuse (error, "takeover=if-dead: no majority takes the term: %s; try again later",
                 failure);
}

/* A voter that misses this, or is of an earlier release, listens for dead-after= again. */
static void
withdraw (const struct vote *v, const struct term *term)
{
  g_autofree char *question = g_strconcat (HEARD_WITHDRAW, term->owner, NULL);

  for (unsigned long left = v->taken; left != 0; left &= left - 1) {
    AUTO_MACHINE_ERROR why = { MACHINE_OK };

    g_free (ask (v->copies[__builtin_ctzl (left)].place, question, v->how.timeout, &why));
  }
}

bool
predecessor_fence_if_dead (const struct predecessor_rule *rule, struct term *term, unsigned int n,
                           const struct dm_log_copy *copies, char **error)
{
  struct vote v = {
    .how.msec = (rule->dead_after != 0 ? rule->dead_after : DEAD_AFTER_NSEC) / NSEC_PER_MSEC,
    .how.stopped = rule->stopped != NULL ? rule->stopped : "",
    .how.timeout = rule->timeout != 0 ? MIN (rule->timeout, ASK_SECONDS) : ASK_SECONDS,
    .ends_maintenance = !term_is_maintenance (term),
    .copies = copies,
    .voters = log_rivals_find_voters (n, copies),
  };

  for (unsigned int i = 0; i < n; i++)
    if (v.voters.seated & 1UL << i && copies[i].region.bdev->leg_server != NULL)
      poll_voter (&v, &copies[i]);
  if (v.claimed != NULL)
    return refuse_as_heard (v.claimed, error);
  if (log_voters_suffice (&v.voters, v.are_silent)) {
    const bool has_majority = claim_majority (&v, term, error);

    if (!has_majority)
      withdraw (&v, term);
    return has_majority;
  }
  if (log_voters_suffice (&v.voters, v.are_silent | v.are_old))
    return refuse (error, "takeover=if-dead: %s: " TOO_OLD "; upgrade that, or say takeover=yes",
                   v.old);

  g_autofree char *remark =
    v.unwritable != NULL ?
      g_strdup_printf (" (%s does not count until its file system can be written)", v.unwritable) :
      NULL;

  return refuse (error,
                 "takeover=if-dead: the server on host %s " PREDECESSOR_LIVES ": only %u of the %u "
                 "voters have listened for %g s (dead-after=) without hearing it%s; try again "
                 "later, or say takeover=yes",
                 v.last != NULL ? term_host (v.last) : "?", v.num_silent, v.voters.all,
                 (double)v.how.msec / 1000, remark ?: "");
}

/*----------------------------------------------------------------------
 * Getting the volume back
 */

struct reclaim {
  struct dm_log *log;
  struct condition how;
  uint64_t connected_msec; /* instead of how.msec, while the claimant has a connection */
  struct term *term;
  char **places;
  struct block_device *bdevs[DM_IO_MAX_REGIONS]; /* by place; NULL, or open without a term */
  unsigned long silent;                          /* places */
  unsigned long votes;                           /* copies */
  char **why;
};

static struct block_device *
open_voter (const char *place, unsigned int timeout)
{
  g_autofree char *error = NULL;
  AUTO_SPEC *spec = spec_parse_region (place, &error);
  g_autofree char *uri = spec != NULL ? nbdev_uri_with_suffix (spec->absolute, READ_SUFFIX) : NULL;
  const struct dm_bdev_options options = { .timeout = timeout };
  char *why = NULL;
  struct block_device *bdev = uri != NULL ? inspect_open_with (uri, options, &why) : NULL;

  free (why);
  if (bdev != NULL && bdev->leg_server == NULL)
    g_clear_pointer (&bdev, dm_bdev_close);
  return bdev;
}

/* CLAIMANT_GONE means only that this voter says so. */
static enum claimant
look_at_voter (struct reclaim *r, unsigned int i)
{
  AUTO_MACHINE_ERROR why = { MACHINE_OK };
  struct block_device *bdev = r->bdevs[i] = open_voter (r->places[i], r->how.timeout);

  if (bdev == NULL)
    return CLAIMANT_UNKNOWN;
  if (log_rivals_have_written (r->log, r->places[i], bdev, NULL))
    return CLAIMANT_SERVES;

  g_auto (GStrv) heard = ask_heard (r->places[i], r->how.timeout, &why);

  if (why.code == MACHINE_REFUSES)
    refuse (r->why, "%s: " TOO_OLD "; upgrade that", r->places[i]);
  if (heard == NULL || g_strcmp0 (heard[STORAGE], HEARD_UNWRITABLE) == 0 ||
      bdev->leg_server->term.number >= TERM_MAX - 1)
    return CLAIMANT_UNKNOWN;

  const struct condition connected = { .msec = r->connected_msec, .stopped = r->how.stopped };

  if (!is_met (bdev->leg_server->in_use ? &connected : &r->how, heard))
    return CLAIMANT_STARTS;
  r->term->number = MAX (r->term->number, bdev->leg_server->term.number);
  r->silent |= 1UL << i;
  return CLAIMANT_GONE;
}

/* Read those of the VOTERS that are silent, and count their votes. */
static enum claimant
count_votes (struct reclaim *r, unsigned long voters)
{
  for (voters &= r->silent; voters != 0; voters &= voters - 1) {
    const unsigned int i = __builtin_ctzl (voters);

    if (log_rivals_have_written (r->log, r->places[i], r->bdevs[i], &r->votes))
      return CLAIMANT_SERVES;
  }
  return log_rivals_are_majority (r->log, r->votes) ? CLAIMANT_GONE : CLAIMANT_UNKNOWN;
}

/* The voters that are outbid have just answered, and one of them has any commit that half of all
 * are outbid for.  The others may hang, so they are asked only as far as a majority needs them.
 */
static enum claimant
look_for_claimant (struct reclaim *r, unsigned int num_outbid)
{
  bool is_heard = false, is_connected = false;
  unsigned int i;

  for (i = 0; i < num_outbid; i++) {
    const enum claimant seen = look_at_voter (r, i);

    if (seen == CLAIMANT_SERVES)
      return seen;
    is_heard |= seen == CLAIMANT_STARTS;
    is_connected |= seen == CLAIMANT_STARTS && r->bdevs[i]->leg_server->in_use;
  }

  /* A late request of a dead claimant may have reached a minority.  Other hosts do not wait for
   * that. */
  enum claimant verdict = is_connected ? CLAIMANT_STARTS : count_votes (r, r->silent);
  if (verdict == CLAIMANT_UNKNOWN && is_heard)
    return CLAIMANT_STARTS;

  for (; verdict == CLAIMANT_UNKNOWN && r->places[i] != NULL; i++) {
    verdict = look_at_voter (r, i);
    if (verdict == CLAIMANT_GONE)
      verdict = count_votes (r, 1UL << i);
  }
  return verdict;
}

/* Only what a voter shows after it has taken the term is final.  A claimant that wakes before the
 * first voter is left alone.  Later, each voter goes to whoever reaches it first, so that one of
 * the two gets a majority.
 */
static enum claimant
claim_back (struct reclaim *r)
{
  bool has_voter = false, is_heard = false;

  r->term->number++;
  for (unsigned long left = r->silent; left != 0; left &= left - 1) {
    const unsigned int i = __builtin_ctzl (left);
    AUTO_MACHINE_ERROR why = { MACHINE_OK };
    g_autofree char *answer = claim_voter (&r->how, r->places[i], r->bdevs[i], r->term, &why);
    const bool is_taken = answer != NULL && g_str_has_prefix (answer, REPLICA_DONE);

    has_voter |= is_taken;
    is_heard |= answer != NULL && !is_taken;
    if (is_heard && !has_voter)
      return CLAIMANT_STARTS;
    if (!is_taken)
      r->silent &= ~(1UL << i);
  }
  r->votes = 0;

  const enum claimant verdict = count_votes (r, r->silent);

  return verdict == CLAIMANT_UNKNOWN && is_heard ? CLAIMANT_RETURNS : verdict;
}

enum claimant
predecessor_reclaim (struct dm_log *log, struct term *term, unsigned int timeout, char **why)
{
  unsigned int num_outbid;
  g_auto (GStrv) places = log_rivals_voters (log, &num_outbid);
  g_autoptr (Record) record = dm_log_record (log);
  /* Nobody hears a server that waits, so it has to be back before other hosts take it for dead. */
  const uint64_t most = predecessor_dead_after_msec (record) / 3 * 2;
  const uint64_t msec = timeout * (NSEC_PER_SEC / NSEC_PER_MSEC);
  struct reclaim r = {
    .log = log,
    .how = { MIN (msec, most), term->owner, MIN (timeout, ASK_SECONDS) },
    .connected_msec = MIN (CONNECTED_TIMEOUTS * msec, most),
    .term = term,
    .places = places,
    .why = why,
  };
  enum claimant verdict = look_for_claimant (&r, num_outbid);

  if (verdict == CLAIMANT_GONE)
    verdict = term->number < TERM_MAX - 1 ? claim_back (&r) : CLAIMANT_UNKNOWN;
  for (unsigned int i = 0; places[i] != NULL; i++)
    dm_bdev_close (r.bdevs[i]);
  return verdict;
}

/*----------------------------------------------------------------------
 * The read lease
 */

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
