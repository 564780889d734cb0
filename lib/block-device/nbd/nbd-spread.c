/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Which connection gets a command, and how many connections a leg server gets.
 *
 * One busy connection costs both sides less for each command than several idle ones, so commands
 * are packed.  But a leg server may do those of one connection in turn (plugin/leg/leg.c).  If they
 * wait for its disk, each gets a connection of its own.  That shows in the gap between the answers
 * to two commands of which one was queued behind the other.  A connection costs the server a thread
 * or more, so the extra ones last only while they are needed.
 *
 * nbd->lock is held in all functions.
 */

#include <config.h>

#include <glib.h>

#include "block-device/nbd/nbd-bdev.h"

/* So many commands are packed into a connection: as many as servers usually work on at a time. */
#define PACKED 16

/* A command has waited for the disk if its gap is longer than this and BYTE_NSEC for each byte.
 * That adds to the score, more for each WEIGHT_NSEC; any other gap takes QUICK_WEIGHT off.
 * Spreading begins at MOST_SCORE and ends at 0.
 */
#define QUICK_NSEC 50000
#define BYTE_NSEC 4
#define WEIGHT_NSEC 1000000
#define QUICK_WEIGHT 2
#define MOST_WEIGHT 8
#define MOST_SCORE 32

/* While commands are spread, one in so many is queued behind the last, to measure the gap. */
#define SAMPLE_EVERY 64

/* For so long no writes share a batch after one was given back.  It doubles while that recurs. */
#define LEAST_PAUSE_NSEC (NSEC_PER_SEC / 8)
#define MOST_PAUSE_NSEC (8 * NSEC_PER_SEC)
#define RECURS_NSEC NSEC_PER_SEC

/* Extra connections are closed when unused for so long.  It is also the pause after a failure. */
#define KEEP_NSEC (5 * NSEC_PER_SEC)

static bool
is_on_disk (const struct nbdev *nbd, unsigned int i)
{
  return nbd->spread.flushing[i] > 0 || (nbd->spread.is_on && nbd->in_flight[i] > 0);
}

static unsigned int
load_of (const struct nbdev *nbd, unsigned int i)
{
  return nbd->in_flight[i] + (is_on_disk (nbd, i) ? PACKED : 0) + PACKED * nbd->spread.flushing[i];
}

/* The connections that a command may take.  One stays without a flush, for reads and writes. */
static unsigned int
find_allowed (const struct nbdev *nbd, bool flushes)
{
  const unsigned int all = (1U << nbd->connections.n) - 1;
  unsigned int flushing = 0;

  for (unsigned int i = 0; i < nbd->connections.n; i++)
    flushing |= nbd->spread.flushing[i] > 0 ? 1U << i : 0;
  if (flushing == 0 || flushing == all)
    return all;
  return !flushes ? all & ~flushing : __builtin_popcount (all & ~flushing) == 1 ? flushing : all;
}

unsigned int
nbdev_spread_choose (struct nbdev *nbd, uint64_t now, bool flushes)
{
  struct nbdev_spread *s = &nbd->spread;
  const unsigned int allowed = find_allowed (nbd, flushes);
  unsigned int best = allowed != 0 ? __builtin_ctz (allowed) : 0;

  if (!flushes && s->is_on && ++s->chosen % SAMPLE_EVERY == 0 && nbd->in_flight[s->last] > 0 &&
      s->flushing[s->last] == 0) {
    s->lag[s->last] = now - s->used_at[s->last];
    return s->last;
  }
  for (unsigned int i = best + 1; i < nbd->connections.n && load_of (nbd, best) >= PACKED; i++)
    if (allowed & 1U << i && load_of (nbd, i) < load_of (nbd, best))
      best = i;
  if (nbd->claim != NULL && load_of (nbd, best) >= PACKED && nbd->connections.n < NBD_CONNECTIONS &&
      nbd->export.can.multi_conn && now >= s->retry_at)
    s->wants_more = true;
  s->lag[best] = 0;
  s->used_at[best] = now;
  return s->last = best;
}

static bool
waits_for_disk (const struct nbdev_command *c)
{
  /* NOLINTNEXTLINE(clang-analyzer-optin.core.EnumCastOutOfRange): an operation of our own */
  return c->flush || c->fua || c->io->op == NBD_OP_MARK;
}

void
nbdev_spread_sent (struct nbdev *nbd, const struct nbdev_command *c)
{
  if (nbd->claim != NULL && waits_for_disk (c))
    nbd->spread.flushing[c->connection]++;
}

static void
note_gap (struct nbdev_spread *s, uint64_t gap, uint64_t excused)
{
  const uint64_t weight = MIN (1 + gap / WEIGHT_NSEC, MOST_WEIGHT);

  if (gap > QUICK_NSEC + excused)
    s->score = MIN (s->score + weight, MOST_SCORE);
  else
    s->score -= MIN (s->score, QUICK_WEIGHT);
  s->is_on = s->is_on ? s->score > 0 : s->score == MOST_SCORE;
}

bool
nbdev_shares_batches (const struct nbdev *nbd, uint64_t now)
{
  return nbd->export.can.batch_writes > 1 && now >= nbd->spread.paused_until;
}

void
nbdev_pause_sharing (struct nbdev *nbd, uint64_t now)
{
  struct nbdev_spread *s = &nbd->spread;

  if (now < s->paused_until)
    return;
  s->pause = CLAMP (now < s->paused_until + RECURS_NSEC ? 2 * s->pause : 0, LEAST_PAUSE_NSEC,
                    MOST_PAUSE_NSEC);
  s->paused_until = now + s->pause;
}

/* A server gives a shared batch back if it waits for the disk (nbd-batches.c).  That is surer than
 * a gap, which also grows when processors are busy.
 */
static bool
is_timed_by_server (const struct nbdev *nbd, const struct nbdev_command *c)
{
  return c->message != NULL && nbdev_shares_batches (nbd, c->ended_at);
}

void
nbdev_spread_ended (struct nbdev *nbd, const struct nbdev_command *c)
{
  struct nbdev_spread *s = &nbd->spread;
  const uint64_t previous = s->answered_at[c->connection];

  if (nbd->claim == NULL)
    return;
  if (waits_for_disk (c))
    s->flushing[c->connection]--;
  else if (c->sent_at < previous && c->error == 0 && !is_timed_by_server (nbd, c))
    note_gap (s, c->ended_at - previous, BYTE_NSEC * c->length + s->lag[c->connection]);
  s->answered_at[c->connection] = MAX (previous, c->ended_at);
}

/* The device works without extra connections. */
static void
do_without (struct nbdev *nbd, const char *why)
{
  g_debug ("%s: only %u connections: %s", nbd->common.name, nbd->connections.n, why);
  nbd->spread.retry_at = clock_now () + KEEP_NSEC;
  nbd->spread.wants_more = false;
}

/* A flush on any connection has to cover all, so they must lead to the same process.  A server that
 * is short of connections keeps them for questions and marks.
 */
static bool
may_join (const struct nbdev_connections *own, const struct nbdev_connections *more)
{
  return more->n == (own->export.can.multi_conn ? nbdev_first_connections (&own->export) : 1) &&
         nbdev_same_export (&own->export, &more->export) &&
         more->export.report.cache == own->export.report.cache &&
         term_judge (&own->export.report.term, &more->export.report.term) == TERM_SERVE;
}

static void
take_attempt (struct nbdev *nbd, uint64_t now)
{
  struct nbdev_connections *own = &nbd->connections, more;
  g_autofree char *error = NULL;

  nbd->spread.wants_more = false;
  if (nbdev_attempt_end (g_steal_pointer (&nbd->spread.attempt), &more, &error) != 0 ||
      !may_join (own, &more))
    do_without (nbd, error != NULL ? error : "the server has no more of the same kind");
  else
    while (more.n > 0 && own->n < NBD_CONNECTIONS) {
      nbd->sent_at[own->n] = nbd->spread.used_at[own->n] = now;
      own->nbd[own->n] = more.nbd[--more.n];
      own->fds[own->n++] = more.fds[more.n];
    }
  nbdev_connections_close (&more);
}

void
nbdev_spread_cancel (struct nbdev *nbd)
{
  struct nbdev_connections more;
  g_autofree char *error = NULL;

  nbd->spread.wants_more = false;
  if (nbd->spread.attempt != NULL &&
      nbdev_attempt_end (g_steal_pointer (&nbd->spread.attempt), &more, &error) == 0)
    nbdev_connections_close (&more);
}

/* The server keeps its cache, so what was not flushed yet is covered by the next flush. */
void
nbdev_spread_renew (struct nbdev *nbd)
{
  struct nbdev_connections *larger = nbd->spread.larger, own = nbd->connections;

  own.export.size = larger->export.size;

  const bool fits = own.n > 0 && !nbd->broken && !nbd->stop && may_join (&own, larger);

  nbdev_loan_recall (nbd);
  if (fits && (nbd->flying.first != NULL || nbd->ended.first != NULL || nbd->held.first != NULL ||
               nbd->probing != 0))
    return;
  if (fits) {
    nbdev_spread_cancel (nbd);
    nbdev_connections_close (&nbd->connections);
    nbd->connections = *larger;
  }
  else {
    /* As after a failed flush.  Connecting again finds out what is lost, and learns the size. */
    if (own.n > 0 && !nbd->broken && larger->export.report.cache != own.export.report.cache) {
      nbd->broken = true;
      g_free (nbd->why);
      nbd->why = g_strdup ("the server has another cache by now");
    }
    nbdev_connections_close (larger);
  }
  nbd->spread.larger = NULL;
  pthread_cond_broadcast (&nbd->has_left);
}

static uint64_t
close_last_at (const struct nbdev *nbd)
{
  const unsigned int n = nbd->connections.n;

  if (n <= nbdev_first_connections (&nbd->connections.export) || nbd->in_flight[n - 1] > 0 ||
      nbd->probing & 1U << (n - 1))
    return UINT64_MAX;
  return nbd->spread.used_at[n - 1] + KEEP_NSEC;
}

void
nbdev_spread_keep_time (struct nbdev *nbd, uint64_t now)
{
  struct nbdev_spread *s = &nbd->spread;

  if (s->attempt != NULL && nbdev_attempt_ended (s->attempt))
    take_attempt (nbd, now);
  if (s->attempt == NULL && s->wants_more) {
    s->attempt = nbdev_begin_beside (nbd, BATCH_WORD);
    if (s->attempt == NULL)
      do_without (nbd, g_strerror (errno));
  }
  while (close_last_at (nbd) <= now)
    nbdev_connections_close_last (&nbd->connections);
}

uint64_t
nbdev_spread_next_event (const struct nbdev *nbd)
{
  if (nbd->spread.attempt != NULL)
    return nbdev_attempt_deadline (nbd->spread.attempt);
  return nbd->spread.wants_more ? 0 : close_last_at (nbd);
}
