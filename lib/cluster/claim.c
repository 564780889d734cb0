/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* An owner may end the process when it hears of a takeover, so that clients lose their connections
 * and send their requests to the new server.  No client may get an error before that.  So the lock
 * is held while the owner is notified, and otherwise only briefly, and every thread that learns of
 * the takeover waits for it.
 */

#include <config.h>

#include <inttypes.h>
#include <pthread.h>
#include <string.h>

#include "base/clock.h"
#include "block-device/fan-out.h"
#include "cluster/claim.h"
#include "cluster/predecessor.h"
#include "dm-log/log-rivals.h"

#define ROUND_NSEC (NSEC_PER_SEC / 4)
#define FIRST_ASK_NSEC (NSEC_PER_SEC / 50)

struct claim {
  struct dm_log_outlook outlook;
  struct term_claim of_copies, of_legs;
  bool has_majority;
  const struct volume_owner *owner;
  pthread_mutex_t lock;
  bool lost;         /* atomic; set under the lock */
  struct term rival; /* under the lock: who has last claimed a voter, */
  char *voter;       /* and which; */
  bool is_reported;  /* that voter was reported as failed */
  bool is_undecided; /* atomic: see claim_is_undecided */
  bool is_maintenance;
  void (*called) (void *context, const char *uri); /* under the lock, as is the next */
  void *called_context;
  struct term last; /* under the lock: see claim_succeed */

  /* From claim_defend on, with a majority. */
  struct dm_log *log; /* atomic */
  struct job *job;
  uint64_t timeout; /* nsec */
  struct log_rivals rivals;
  struct job *inheriting;
  uint64_t ask_after;       /* that job's: nsec until it asks again */
  pthread_mutex_t yielding; /* owns the next field; held over I/O, and no other lock before it */
  bool has_yielded;
  /* Of defend_job. */
  bool is_draw;
  bool shares_voters;    /* with a claimant, so that neither may have a majority */
  uint64_t fenced_since; /* 0, or when it began to wait for a claimant, */
  uint64_t heard_at;     /* and when a voter last showed that this is starting */
};

void
claim_lose (struct claim *c, const char *text)
{
  pthread_mutex_lock (&c->lock);
  if (!__atomic_exchange_n (&c->lost, true, __ATOMIC_SEQ_CST))
    c->owner->taken_over (c->owner->context, text);
  pthread_mutex_unlock (&c->lock);
}

static void
lose_to (struct claim *c, const char *name, const struct term *term)
{
  g_autofree char *text = g_strdup_printf (
    "host %s %s taken over the volume, with term %" PRIu64 ", says %s%s: this server ends",
    term_host (term), claim_is_undecided (c) ? "may have" : "has", term->number, name,
    claim_is_undecided (c) ? ", and no majority is left without that" : "");

  claim_lose (c, text);
}

static bool
is_predecessor (struct claim *c, const struct term *term)
{
  pthread_mutex_lock (&c->lock);
  const bool is = c->last.number != 0 && strcmp (term->owner, c->last.owner) == 0;
  pthread_mutex_unlock (&c->lock);
  return is;
}

/* A starting server gives way to a rival that has a voter, as both may be starting.  But the last
 * server ends when it sees a superblock of this one (Q11), so there the first commit decides.
 */
static void
meet_rival (struct claim *c, const char *name, const struct term *term, bool is_voter)
{
  const bool is_defended = __atomic_load_n (&c->log, __ATOMIC_ACQUIRE) != NULL;

  /* await_claimant has claimed it: this server has to reach that number, and need not pass it. */
  if (is_defended && strcmp (term->owner, claim_term (c)->owner) == 0) {
    log_rivals_note (&c->rivals, term->number - 1, false);
    job_schedule (c->job, JOB_NOW);
    return;
  }
  if (!c->has_majority || (is_voter && !is_defended && !is_predecessor (c, term)))
    lose_to (c, name, term);
  if (is_voter) {
    pthread_mutex_lock (&c->lock);
    g_free (c->voter);
    c->voter = g_strdup (name);
    c->rival = *term;
    c->is_reported = false;
    pthread_mutex_unlock (&c->lock);
  }
  log_rivals_note (&c->rivals, term->number, is_voter);
  if (is_defended)
    job_schedule (c->job, JOB_NOW);
}

static void
copy_superseded (void *context, const char *name, const struct term_report *other)
{
  meet_rival (context, name, &other->term, true);
}

static void
leg_superseded (void *context, const char *name, const struct term_report *other)
{
  meet_rival (context, name, &other->term, false);
}

/* The owner may end the process, so every thread waits until the voter has been told. */
static void
yield_lease (struct claim *c)
{
  pthread_mutex_lock (&c->yielding);
  if (!c->has_yielded)
    predecessor_yield (c->log, claim_term (c));
  c->has_yielded = true;
  pthread_mutex_unlock (&c->yielding);
}

static void
give_way (struct claim *c, bool is_decided)
{
  pthread_mutex_lock (&c->lock);
  g_autofree char *voter = g_strdup (c->voter);
  const struct term rival = c->rival;
  pthread_mutex_unlock (&c->lock);
  __atomic_store_n (&c->is_undecided, !is_decided, __ATOMIC_RELAXED);
  if (is_decided)
    yield_lease (c);
  lose_to (c, voter, &rival);
}

/* A fenced voter has caused no warning so far, as a takeover might have followed (H4). */
static void
report_voter (struct claim *c)
{
  pthread_mutex_lock (&c->lock);
  g_autofree char *voter = c->is_reported ? NULL : g_strdup (c->voter);
  const struct term rival = c->rival;
  c->is_reported = true;
  pthread_mutex_unlock (&c->lock);
  if (voter != NULL)
    notice (&c->owner->notices, NOTICE_LOG_COPY_FAILED, -1, voter,
            "log copy %s: host %s has fenced it, but has not taken over; it is not used until it "
            "can be written again",
            voter, term_host (&rival));
}

static void
go_on (struct claim *c)
{
  __atomic_store_n (&c->of_copies.raised, dm_log_last_term (c->log), __ATOMIC_RELEASE);
  __atomic_store_n (&c->of_legs.raised, dm_log_last_term (c->log), __ATOMIC_RELEASE);
  owner_message (c->owner, "nobody has taken over: this server goes on with term %" PRIu64,
                 claim_number (c));
}

/* Only a server whose clients can wait has a reason to outlast a claimant. */
static bool
may_wait (const struct claim *c)
{
  return c->owner->pause != NULL && !c->is_maintenance;
}

static void
report_wait (struct claim *c)
{
  pthread_mutex_lock (&c->lock);
  const struct term rival = c->rival;
  pthread_mutex_unlock (&c->lock);
  owner_message (c->owner,
                 "host %s has claimed the volume: requests wait until it serves, or is gone",
                 term_host (&rival));
}

/* Q11.  Devices name the new term only when the voters have been read, so until then nothing of
 * this server reaches what a claimant has fenced.  The lease is given up only at the end, as that
 * is for good; a claimant needs it no sooner than it commits.  Returns when to look again.
 */
static uint64_t
await_claimant (struct claim *c)
{
  const bool is_fenced = log_rivals_have_won (&c->rivals, c->log), is_first = c->fenced_since == 0;
  struct term term = *claim_term (c);
  g_autofree char *why = NULL;

  term.number = log_rivals_highest (&c->rivals, c->log);
  if (is_first) {
    c->fenced_since = c->heard_at = clock_now ();
    c->shares_voters = false;
  }

  /* One voter that hangs can make a single look last for the whole timeout. */
  const bool is_last_look = clock_now () - c->heard_at >= c->timeout;

  switch (predecessor_reclaim (c->log, &term, c->timeout / NSEC_PER_SEC, &why)) {
  case CLAIMANT_SERVES:
    give_way (c, !c->shares_voters);
    return JOB_NEVER;
  case CLAIMANT_GONE:
    log_rivals_resume (&c->rivals, c->log, term.number);
    c->fenced_since = 0;
    go_on (c);
    return JOB_NOW;
  case CLAIMANT_RETURNS:
    c->shares_voters = true;
    [[fallthrough]];
  case CLAIMANT_STARTS:
    c->heard_at = clock_now ();
    break;
  case CLAIMANT_UNKNOWN:
    if (is_fenced && !is_last_look)
      break;
    if (why != NULL)
      owner_error (c->owner, "%s", why);
    give_way (c, is_fenced && !c->shares_voters);
    return JOB_NEVER;
  }
  if (is_first)
    report_wait (c);
  return clock_now () + CLAMP ((clock_now () - c->fenced_since) / 4, FIRST_ASK_NSEC, ROUND_NSEC);
}

static uint64_t
defend_job (void *context)
{
  struct claim *c = context;

  if (claim_is_lost (c))
    return JOB_NEVER;

  const enum log_contest contest = log_rivals_settle (&c->rivals, c->log, c->timeout);

  if (contest != LOG_CONTEST_LOST)
    c->fenced_since = 0;
  switch (contest) {
  case LOG_CONTEST_NONE:
    return JOB_NEVER;
  case LOG_CONTEST_OPEN:
    break;
  case LOG_CONTEST_WON:
    report_voter (c);
    go_on (c);
    break;
  case LOG_CONTEST_LOST:
    if (may_wait (c))
      return await_claimant (c);
    give_way (c, log_rivals_have_won (&c->rivals, c->log));
    break;
  case LOG_CONTEST_DRAW:
    if (!c->is_draw) {
      report_voter (c);
      owner_error (c->owner, "a leg server obeys a term that is far above this server's; start the "
                             "volume again to have it back");
    }
    c->is_draw = true;
  }
  return clock_now () + ROUND_NSEC;
}

static uint64_t
inherit_job (void *context)
{
  struct claim *c = context;

  predecessor_inherit (c->log);
  c->ask_after = CLAMP (2 * c->ask_after, FIRST_ASK_NSEC, ROUND_NSEC);

  const uint64_t next = clock_now () + c->ask_after;
  return next < dm_log_old_lease_ends (c->log) ? next : JOB_NEVER;
}

void
claim_defend (struct claim *c, struct dm_log *log, unsigned int timeout,
              struct scheduler *scheduler)
{
  if (!c->has_majority)
    return;
  c->timeout = timeout * NSEC_PER_SEC;
  c->job = job_new (scheduler, defend_job, c);
  c->inheriting = job_new (scheduler, inherit_job, c);
  __atomic_store_n (&c->log, log, __ATOMIC_RELEASE);
  job_schedule (c->job, JOB_NOW);
  job_schedule (c->inheriting, JOB_NOW);
}

void
claim_review (struct claim *c)
{
  while (c->log != NULL && !claim_is_lost (c) && log_rivals_have_won (&c->rivals, c->log))
    if (!may_wait (c))
      give_way (c, true);
    else if (!c->owner->pause (c->owner->context))
      return;
}

void
claim_stop (struct claim *c)
{
  job_stop (c->job);
  job_stop (c->inheriting);
}

bool
claim_is_undecided (const struct claim *c)
{
  return __atomic_load_n (&c->is_undecided, __ATOMIC_RELAXED);
}

uint64_t
claim_number (const struct claim *c)
{
  return term_of_claim (&c->of_legs).number;
}

bool
claim_is_lost (struct claim *c)
{
  if (!__atomic_load_n (&c->lost, __ATOMIC_ACQUIRE))
    return false;
  pthread_mutex_lock (&c->lock);
  pthread_mutex_unlock (&c->lock);
  return true;
}

static void
copy_called (void *context, const char *uri)
{
  struct claim *c = context;

  pthread_mutex_lock (&c->lock);
  if (c->called != NULL)
    c->called (c->called_context, uri);
  pthread_mutex_unlock (&c->lock);
}

void
claim_hear_calls (struct claim *c, void (*called) (void *context, const char *uri), void *context)
{
  pthread_mutex_lock (&c->lock);
  c->called = called;
  c->called_context = context;
  pthread_mutex_unlock (&c->lock);
}

void
claim_for_maintenance (struct claim *c)
{
  c->is_maintenance = true;
}

struct claim *
claim_new (const struct volume_owner *owner)
{
  struct claim *c = g_new (struct claim, 1);

  *c = (struct claim){ .of_copies = { .superseded = copy_superseded, .context = c },
                       .of_legs = { .superseded = leg_superseded, .context = c },
                       .owner = owner };
  c->of_copies.called = copy_called;
  pthread_mutex_init (&c->lock, NULL);
  pthread_mutex_init (&c->yielding, NULL);
  return c;
}

void
claim_free (struct claim *c)
{
  job_free (c->job);
  job_free (c->inheriting);
  pthread_mutex_destroy (&c->yielding);
  g_free (c->voter);
  pthread_mutex_destroy (&c->lock);
  g_free (c);
}

const struct dm_log_outlook *
claim_look (struct claim *c, const struct dm_log_rules *rules, const struct claim_devices *d,
            char **error)
{
  g_autofree char *host = c->is_maintenance ?
                            g_strdup_printf ("%.64s" TERM_MAINTENANCE, g_get_host_name ()) :
                            g_strdup (g_get_host_name ());

  if (!dm_log_look_ahead (&c->outlook, host, rules, d->num_copies, d->copies, d->num_legs, d->legs,
                          error))
    return NULL;
  c->has_majority = rules->voters != 0;
  c->of_copies.term = c->of_legs.term = c->outlook.term;
  claim_set_mirror (c, c->outlook.uuid_string);
  return &c->outlook;
}

void
claim_set_mirror (struct claim *c, const char *uuid)
{
  if (*uuid == '\0')
    return;
  replica_set_use (c->of_copies.use, true, uuid);
  replica_set_use (c->of_legs.use, false, uuid);
}

bool
claim_if_dead (struct claim *c, const struct predecessor_rule *rule, const struct claim_devices *d,
               char **error)
{
  const bool ok =
    predecessor_fence_if_dead (rule, &c->outlook.term, d->num_copies, d->copies, error);

  c->of_copies.term = c->of_legs.term = c->outlook.term;
  return ok;
}

/* Members of one kind that are to take the term. */
struct taking {
  const struct dm_log_outlook *outlook;
  const struct term_claim *claim;
  struct block_device *const *bdevs;
  char *refusals[DM_IO_MAX_REGIONS];
};

static void
take_one (void *taking, unsigned int i)
{
  struct taking *t = taking;

  bdev_welcome (t->bdevs[i], t->outlook->copy == NULL);
  dm_log_claim (t->outlook, t->claim, t->bdevs[i], &t->refusals[i]);
}

/* Those of the N BDEVS that are on leg servers take the term at once. */
static bool
take (const struct claim *c, const struct term_claim *claim, unsigned int n,
      struct block_device *const *bdevs, char **error)
{
  struct taking t = { &c->outlook, claim, .bdevs = bdevs };
  unsigned long served = 0;
  bool ok = true;

  for (unsigned int i = 0; i < n; i++)
    served |= bdevs[i]->leg_server != NULL ? 1UL << i : 0;
  fan_out (served, served, take_one, &t);
  for (unsigned int i = 0; i < n; i++) {
    ok = ok && (t.refusals[i] == NULL || refuse (error, "%s", t.refusals[i]));
    g_free (t.refusals[i]);
  }
  return ok;
}

/* Of two servers that start at the same time, the one that loses the first leg server has to leave
 * the others to the winner.  So they are claimed one by one until one *HAS_TAKEN the term.
 */
static bool
take_after_first (const struct claim *c, const struct term_claim *claim, unsigned int n,
                  struct block_device *const *bdevs, bool *has_taken, char **error)
{
  unsigned int i = 0;

  for (; i < n && !*has_taken; i++) {
    if (!take (c, claim, 1, &bdevs[i], error))
      return false;
    *has_taken = bdevs[i]->leg_server != NULL && !bdev_is_unclaimed (bdevs[i]);
  }
  return take (c, claim, n - i, &bdevs[i], error);
}

bool
claim_take (struct claim *c, const struct claim_devices *d, char **error)
{
  struct block_device *copies[DM_IO_MAX_REGIONS];
  unsigned int unfenced = 0;
  bool has_taken = false;

  for (unsigned int i = 0; i < d->num_copies; i++)
    copies[i] = d->copies[i].region.bdev;
  if (!take_after_first (c, &c->of_copies, d->num_copies, copies, &has_taken, error) ||
      !take_after_first (c, &c->of_legs, d->num_legs, d->legs, &has_taken, error))
    return false;
  for (unsigned int i = 0; i < d->num_legs; i++)
    unfenced += d->legs[i]->late > 0;
  if (unfenced > 0)
    owner_message (c->owner,
                   "nothing keeps a second server away from %u of the regions, whose NBD servers "
                   "do not know terms; 'nbdkit dmio-leg' does",
                   unfenced);
  return true;
}

void
claim_succeed (struct claim *c, const struct term *last)
{
  pthread_mutex_lock (&c->lock);
  c->last = *last;
  pthread_mutex_unlock (&c->lock);
}

void
claim_abandon (struct claim *c)
{
  pthread_mutex_lock (&c->lock);
  g_autofree char *voter = g_strdup (c->voter);
  const struct term rival = c->rival;
  pthread_mutex_unlock (&c->lock);
  if (voter != NULL)
    lose_to (c, voter, &rival);
}

const struct term *
claim_term (const struct claim *c)
{
  return &c->outlook.term;
}

bool
claim_device (struct claim *c, const struct spec *spec, struct block_device *bdev, bool is_ours,
              bool overwrite, char **error)
{
  const struct term_claim *claim = spec->is_log ? &c->of_copies : &c->of_legs;
  const struct term_report *server = bdev->leg_server;

  if (server == NULL)
    return true;
  const bool is_foreign = replica_is_foreign (&server->replica, claim->use);
  bdev_welcome (bdev, overwrite);
  if (!is_ours && server->in_use)
    refuse (error, "a server on host %s is using it; stop that, or name another",
            term_host (&server->term));
  else if (!is_ours && !is_foreign && term_outbids (&server->term, claim))
    refuse (error,
            "it was last used on host %s, with term %" PRIu64 ", and this server has only term "
            "%" PRIu64 "; if what it holds may be lost, start its server again without its file of "
            "terms",
            term_host (&server->term), server->term.number, claim_number (c));
  else if (bdev_claim (bdev, claim, error) == 0)
    return true;
  if (!is_ours || is_foreign || !term_outbids (&server->term, claim))
    return spec_refuse (error, spec, "%s", *error);
  claim->superseded (c, bdev->name, server);
  return spec_refuse (error, spec, "%s; " TERM_TRY_AGAIN, *error);
}
