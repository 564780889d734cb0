/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Taking a term, and the rule of the majority.
 *
 * A commit is on a majority of the copies, and a start has a majority obey its term before it reads them.  So it finds
 * each commit of all earlier servers, and none of these can make another (T4).  They cannot acknowledge a write either:
 * the new server has fenced a leg that is in sync, and to go on without that leg needs a commit.
 */

#include <config.h>

#include <errno.h>
#include <inttypes.h>
#include <string.h>

#include <glib.h>

#include "base/clock.h"
#include "dm-log/log-forks.h"
#include "dm-log/log-private.h"
#include "dm-log/log-read.h"
#include "dm-log/log-rivals.h"

/* What is seen before any leg server is claimed.  The old server may still be writing. */
struct glance {
  unsigned int n;
  struct block_device *bdevs[LOG_MAX_COPIES + LOG_MAX_LEGS];
  uint64_t highest;             /* term of a copy, and then also of a leg server */
  uint64_t least;               /* term that can still serve, by the copy that rules */
  bool appointed;               /* see struct log_super */
  unsigned int voters, votes;   /* by the newest copy; no votes: there is no log */
  unsigned long seated;         /* the copies that have these votes */
  unsigned long staying;        /* see struct log_voters */
  const char *last;             /* the name of one that has TERM_MAX, or NULL */
  struct term ended;            /* the highest in a local copy: its server has ended, or it would have that locked */
};

/* The first valid copy of the mirror that has the most; or -1. */
static int
choose_mirror (const struct log_find *finds, unsigned int n)
{
  unsigned int most = 0, same, i, k;
  int chosen = -1;

  for (i = 0; i < n; i++) {
    for (same = k = 0; k < n && finds[i].what == LOG_FIND_VALID; k++)
      same += finds[k].what == LOG_FIND_VALID && memcmp (finds[i].super.uuid, finds[k].super.uuid, LOG_UUID) == 0;
    if (same > most) {
      most = same;
      chosen = i;
    }
  }
  return chosen;
}

/* False if it is on a leg server whose label is for something else: then its term counts for nothing here (Q1). */
static bool
glance_at_device (struct glance *g, struct dm_log_outlook *o, struct block_device *bdev, bool is_copy)
{
  char use[REPLICA_USE];

  replica_set_use (use, is_copy, o->uuid_string);
  o->has_leg_servers |= bdev->leg_server != NULL;
  if (bdev->leg_server != NULL && o->copy != NULL && replica_is_foreign (&bdev->leg_server->replica, use))
    return false;
  g->bdevs[g->n++] = bdev;
  return true;
}

/* A change of the voters need not begin a generation. */
static bool
is_later (const struct log_super *a, const struct log_super *b)
{
  return a->term.number != b->term.number ? a->term.number > b->term.number : log_is_newer (a, b);
}

static bool
glance_at_copies (struct glance *g, struct dm_log_outlook *o, unsigned int n, const struct dm_log_copy *copies,
                  char **error)
{
  g_autofree struct log_find *finds = g_new (struct log_find, n);
  struct log_find *newest = NULL;
  struct log_writer writer = { 0 };
  bool ok = log_writer_init (&writer);
  uint64_t counted = 0;
  unsigned int i;
  int chosen;

  if (ok)
    log_find_copies (n, copies, &writer, finds);
  log_writer_fini (&writer);
  chosen = ok ? choose_mirror (finds, n) : -1;
  if (chosen >= 0) {
    o->copy = copies[chosen].name;
    o->chunk = finds[chosen].super.chunk;
    memcpy (o->uuid, finds[chosen].super.uuid, LOG_UUID);
    log_uuid_string (o->uuid, o->uuid_string);
  }
  for (i = 0; ok && i < n; i++) {
    if (!glance_at_device (g, o, copies[i].region.bdev, true))
      finds[i] = (struct log_find) { .what = LOG_FIND_UNREADABLE };
    if (finds[i].what != LOG_FIND_VALID)
      continue;
    if (finds[i].super.term.number + finds[i].super.reserved == TERM_MAX)
      g->last = copies[i].name;
    if (finds[i].super.reserved != 0)
      g->highest = MAX (g->highest, finds[i].super.term.number + finds[i].super.reserved);
    if (newest == NULL || is_later (&finds[i].super, &newest->super))
      newest = &finds[i];
    if (copies[i].region.bdev->file != NULL && finds[i].super.term.number > g->ended.number)
      g->ended = finds[i].super.term;
  }
  if (!ok)
    log_refuse (error, "not enough memory for the log");
  if (newest == NULL)
    return ok;
  g->highest = MAX (g->highest, newest->super.term.number);
  newest = log_choose_side (finds, n, newest);
  g->least = log_rivals_least_term (&newest->super);
  g->voters = newest->super.voters;
  g->appointed = newest->super.appointed;
  g->votes = log_count_votes (finds, n, &newest->super);
  for (i = 0; i < n; i++) {
    const uint64_t number = finds[i].labelled ? UINT64_C (1) << finds[i].number : 0;

    if (!log_has_vote (&finds[i], &newest->super) ||
        (newest->super.seats != 0 && !(newest->super.seats & ~counted & number)))
      continue;
    counted |= number;
    g->seated |= 1UL << i;
    if (newest->super.move.to != 0 && number != newest->super.move.from && number != newest->super.move.to)
      g->staying |= 1UL << i;
  }
  return log_check_side (finds, copies, n, newest, error);
}

/* Once voters have been changed while the mirror ran, log= only leads to them (Q4). */
static struct dm_log_rules
follow_appointed (const struct dm_log_rules *said, bool appointed, unsigned int recorded)
{
  struct dm_log_rules rules = *said;

  if (appointed && rules.voters != 0)
    rules.voters = recorded;
  return rules;
}

/* The log has RECORDED voters, and VALID copies have been found. */
static bool
check_voters (const struct dm_log_rules *rules, unsigned int recorded, unsigned int valid, char **error)
{
  if (recorded == 0 || (rules->voters == recorded && valid > recorded / 2))
    return true;
  if (rules->voters == recorded)
    log_refuse (error, "only %u of the %u copies of the log are there and valid, which is no majority: another server "
                "may be using the others; make more reachable, or, if they are lost for good, use 'dmioctl create "
                "NEW --from LEG', or with a command line of your own say log-quorum=any degraded=yes", valid, recorded);
  else if (!rules->may_change)
    log_refuse (error, "a majority of %u copies has to agree in this log: say log-quorum=majority, or "
                "log-quorum=any to end that", recorded);
  else if (valid < recorded && !rules->degraded)
    log_refuse (error, "a majority of %u copies has to agree in this log: name %u with log=, and say "
                "log-quorum=majority; to change that all of them have to be there, not %u, or degraded=yes has to be "
                "said", recorded, recorded, valid);
  return *error == NULL;
}

/* Until the log has a majority, a copy that is not there may be the only one that knows of some writes (S2). */
static bool
check_all_there (const struct glance *g, const struct dm_log_rules *rules, unsigned int num_copies, char **error)
{
  if (g->votes > 0 && g->voters != rules->voters && num_copies < rules->voters && !rules->degraded)
    log_refuse (error, "log-quorum=majority: only %u of the %u copies of the log are there; the first start with these "
                "needs all of them, or degraded=yes", num_copies, rules->voters);
  return *error == NULL;
}

/* A server that finds no log may be the one that is cut off, and must not stop the one that has the majority. */
static bool
check_any_there (const struct glance *g, const struct dm_log_rules *rules, char **error)
{
  if (g->votes == 0 && g->highest != 0 && rules->voters != 0 && !rules->is_new)
    log_refuse (error, "none of the %u copies of the log is there and valid, and another server may be using them; make "
                "them reachable, or, to make a new mirror, say init=", rules->voters);
  return *error == NULL;
}

/* Counting never gets there, but any client of a leg server can name that term.  A superblock with the next would be
 * invalid.
 */
static bool
check_term_left (const struct glance *g, char **error)
{
  unsigned int i;

  if (g->last != NULL)
    log_refuse (error, "log copy %s: it has the highest term that there is; leave it out or, if all copies have it, "
                "move them away, name a region that is right first and use init=sync", g->last);
  for (i = 0; *error == NULL && i < g->n; i++)
    if (g->bdevs[i]->leg_server != NULL && g->bdevs[i]->leg_server->term.number == TERM_MAX)
      log_refuse (error, "%s: its server has been given the highest term that there is; if no other server of the mirror "
                  "can be running, start it again without its file of terms", g->bdevs[i]->name);
  return *error == NULL;
}

/* A local device is locked, so no other server has it. */
static bool
check_takeover (const struct glance *g, const struct dm_log_rules *rules, char **error)
{
  unsigned int i;

  if (rules->voters == 0 || g->voters != rules->voters)
    log_refuse (error, "takeover=yes: the old server could go on with the copies of the log that it has; it is "
                "stopped for certain only if both servers have log-quorum=majority, with the same three or more "
                "copies; see to it that it has ended, and start without takeover=");
  for (i = 0; *error == NULL && i < g->n; i++)
    if (g->bdevs[i]->late > 0)
      log_refuse (error, "takeover=yes: %s: its server does not know terms, so the old server could go on writing "
                  "there; serve it with 'nbdkit dmio-leg', or see to it that the old server has ended and start "
                  "without takeover=", g->bdevs[i]->name);
  return *error == NULL;
}

uint64_t
log_rivals_least_term (const struct log_super *super)
{
  return super->voters != 0 ? super->term.number + super->orderly : 0;
}

bool
log_rivals_may_serve (const struct term_report *report, uint64_t least)
{
  return report != NULL && report->in_use && report->term.number >= least;
}

/* The connections of a server whose host has died seem open for ever. */
static bool
check_unused (const struct glance *g, const struct dm_log_rules *rules, char **error)
{
  const struct term_report *report;
  unsigned int i;

  for (i = 0; *error == NULL && i < g->n; i++) {
    report = g->bdevs[i]->leg_server;
    if (!log_rivals_may_serve (report, g->least) || strcmp (report->term.owner, g->ended.owner) == 0)
      continue;
    if (rules->voters != 0 && term_is_maintenance (&report->term))
      log_refuse (error, "%s: dmioctl on host %.*s " TERM_IN_MAINTENANCE "; try again when that has ended, or "
                  "say takeover=yes", g->bdevs[i]->name,
                  (int) MAX (strlen (term_host (&report->term)), strlen (TERM_MAINTENANCE)) - (int) strlen (TERM_MAINTENANCE),
                  term_host (&report->term));
    else
      log_refuse (error, "%s: a server on host %s is using it, with term %" PRIu64 "; stop that, or %s",
                  g->bdevs[i]->name, term_host (&report->term), report->term.number, rules->voters != 0 ?
                  "say takeover=yes" : "if its host has died, kill this leg server and start it again");
  }
  return *error == NULL;
}

bool
dm_log_look_ahead (struct dm_log_outlook *o, const char *host, const struct dm_log_rules *said,
                   unsigned int num_copies, const struct dm_log_copy *copies,
                   unsigned int num_legs, struct block_device *const *legs, char **error)
{
  struct glance g = { 0 };
  unsigned int i;

  *error = NULL;
  *o = (struct dm_log_outlook) { .copy = NULL };
  if (!glance_at_copies (&g, o, num_copies, copies, error))
    return false;
  for (i = 0; i < num_legs; i++)
    glance_at_device (&g, o, legs[i], false);
  for (i = 0; i < g.n; i++)
    if (g.bdevs[i]->leg_server != NULL)
      g.highest = MAX (g.highest, g.bdevs[i]->leg_server->term.number);
  if (!check_term_left (&g, error))
    return false;

  const struct dm_log_rules followed = follow_appointed (said, g.appointed, g.voters), *rules = &followed;
  term_init (&o->term, g.highest, term_make_id (log_random ()), host);
  o->may_omit = g.votes > 0 && (rules->degraded || (rules->voters != 0 && rules->voters == g.voters));
  if (o->copy == NULL && rules->is_new && o->has_leg_servers) {
    log_random_uuid (o->uuid);
    log_uuid_string (o->uuid, o->uuid_string);
  }
  return check_voters (rules, g.voters, g.votes, error) && check_any_there (&g, rules, error) &&
    check_all_there (&g, rules, num_copies, error) &&
    (rules->takeover ? check_takeover (&g, rules, error) : check_unused (&g, rules, error));
}

struct log_voters
log_rivals_find_voters (unsigned int n, const struct dm_log_copy *copies)
{
  struct dm_log_outlook outlook = { .copy = NULL };
  struct glance g = { 0 };
  g_autofree char *error = NULL;
  const bool ok = glance_at_copies (&g, &outlook, n, copies, &error);

  return (struct log_voters) { g.voters, ok && g.voters != 0 ? g.seated : 0, g.staying };
}

bool
log_voters_suffice (const struct log_voters *voters, unsigned long copies)
{
  const unsigned int staying = __builtin_popcountl (copies & voters->staying);

  return 2U * __builtin_popcountl (copies) > voters->all || (staying > 0 && 2 * staying >= voters->all);
}

/* A leg server whose disk has failed cannot record a term, and must not keep a mirror from
 * starting that could do without it; nor must one that has something else (L4).
 */
bool
dm_log_claim (const struct dm_log_outlook *o, const struct term_claim *claim, struct block_device *bdev, char **error)
{
  g_autofree char *why = NULL;
  const int r = bdev_claim (bdev, claim, &why);

  *error = NULL;
  if (r == -EXDEV && o->copy != NULL)
    g_warning ("%s: is not used: %s", bdev->name, why);
  else if (r < 0 && r != -EBUSY && o->may_omit)
    g_warning ("%s: does not take the term, and is not used for now: %s", bdev->name, why);
  else if (r < 0)
    log_refuse (error, "%s: cannot be taken for term %" PRIu64 ": %s", bdev->name, claim->term.number, why);
  return *error == NULL;
}

/* The clock of the last server may be a little slower. */
static void
succeed (struct dm_log *log)
{
  struct log_super *super = &log->super;
  const uint64_t lease = super->read_lease * (NSEC_PER_SEC / 1000);

  log->predecessor = super->term;
  log->old_lease_ends = lease != 0 && log->voters != 0 ? clock_now () + lease + lease / 32 : 0;
  super->read_lease = log->voters != 0 ? MAX (lease, DM_LOG_READ_LEASE) / (NSEC_PER_SEC / 1000) : 0;

  log->last_sign = super->date;
  for (unsigned int i = 0; i < super->num_legs && !super->orderly; i++)
    log->last_sign = MAX (log->last_sign, super->legs[i].until);
  log->last_sign = MIN (log->last_sign, clock_date ());
}

/* After an orderly end, log_catch_up writes a superblock before the first commit, for the sake of S5.  That has the new
 * term and the old record, which would end the run if the start died then (D1).  Copies that are fenced need none.
 */
static bool
may_be_written_late (const struct dm_log *log)
{
  for (unsigned int i = 0; i < log->num_copies; i++)
    if (log_is_there (&log->copies[i]) && log->copies[i].region.bdev->late > 0)
      return true;
  return false;
}

bool
dm_log_set_term (struct dm_log *log, const struct term *term, const struct dm_log_rules *said, char **error)
{
  struct log_super *super = &log->super;
  const struct dm_log_rules followed = follow_appointed (said, super->appointed, super->voters), *rules = &followed;

  *error = NULL;
  if (term_supersedes (&super->term, term)) {
    log_refuse (error, "a server on host %s has just started with this log, with term %" PRIu64 "; stop that, and try "
                "again", term_host (&super->term), super->term.number);
    return false;
  }
  if (super->reserved != 0 && term->number <= super->term.number + super->reserved) {
    log_refuse (error, "the server on host %s has taken a new term while this one was starting; try again",
                term_host (&super->term));
    return false;
  }
  if (!check_voters (rules, super->voters, log->votes, error))
    return false;
  super->reserved = 0;
  log->voters = rules->voters;
  log->vouched = log->voters != 0 && log->voters == super->voters;
  if (log->vouched)
    log->unaccounted = 0;
  else {
    super->era = log->voters != 0 ? log_random () | 1 : 0;
    super->seats = log->seats = 0;
    super->move = log->move = (struct log_move) { 0 };
    super->appointed = false;
  }
  log->current = log_seated (log, log->current);
  log->behind &= log->current;
  succeed (log);
  if (log->vouched && !may_be_written_late (log))
    super->orderly = false;
  super->voters = log->voters;
  log->term = *term;
  log->super_wanted++;
  return true;
}

unsigned int
dm_log_voters (const struct dm_log *log)
{
  return log_count_voters (log);
}

bool
dm_log_is_vouched (const struct dm_log *log)
{
  return log->vouched;
}

int
dm_log_watch (struct dm_log *log)
{
  unsigned int i;
  int r = 0;

  for (i = 0; r == 0 && i < log->num_copies; i++)
    if (log_is_there (&log->copies[i]))
      r = bdev_activate (log->copies[i].region.bdev);
  return r;
}

bool
dm_log_is_cut_off (struct dm_log *log)
{
  unsigned long reached = 0;
  unsigned int i;

  if (log->voters == 0)
    return false;
  pthread_mutex_lock (&log->lock);
  for (i = 0; i < log->num_copies; i++)
    if (log_is_there (&log->copies[i]) && !bdev_is_away (log->copies[i].region.bdev))
      reached |= 1UL << i;
  const bool are_enough = log_are_enough (log, reached);
  pthread_mutex_unlock (&log->lock);
  return !are_enough;
}
