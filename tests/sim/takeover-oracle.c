/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* What clients may be told when servers take over from each other.  Times are steps of the scheduler.
 *
 * - Once a server has started, no write succeeds that begins on an older one.  None is ever read that begins there
 *   once the new one has had a quorum of legs.
 * - A read gives a value that was written, and not before a write that was acknowledged when the read began.  A write
 *   that has failed, or whose server was taken over, has ended then: it must not land on newer data (T2).
 * - A start that does not reach a majority of the copies cannot serve, so it must not stop a server that can.
 * - No server ends for a higher term while it has a majority (Q5).
 * - All that holds for reads on an older server, too, and these end soon (Q6).
 * - No request fails unless its client gives up waiting, but for a flush that tells of a loss.
 * - Only a write that was not flushed can be lost, and then the log says so to clients that return (Q3).
 */

#include <config.h>

#include <string.h>

#include <glib.h>

#include "base/clock.h"
#include "takeover.h"

#define SECTOR DM_IO_SECTOR_SIZE
#define MAX_WRITES 1024
#define MAX_COUNT 8
#define NOTICE_NSEC (TIMEOUT + 3 * NSEC_PER_SEC)

static struct write {
  const struct server *server;
  uint32_t sector, count;
  uint64_t begun, ended;        /* SIM_NEVER: it has not */
  bool done, flushed, lost;
  uint64_t date;
} writes[MAX_WRITES];           /* by their values; 0 is what was there at first */
static unsigned int num_writes;
static bool fixed_voters;
static unsigned int given_up[MAX_SERVERS]; /* requests */

void
oracle_init (bool are_voters_fixed)
{
  fixed_voters = are_voters_fixed;
  writes[0] = (struct write) { .count = SECTORS, .done = true };
  num_writes = 1;
}

void
oracle_claim (const struct server *server, unsigned int copies)
{
  unsigned int reached = 0, i;

  for (i = 0; i < copies; i++)
    reached += server->links[i] != NULL;
  if (server->log == NULL && reached <= (fixed_voters ? copies : DM_LOG_LEAST_VOTERS) / 2)
    sim_fail ("server %u takes a term with %u of %u copies", server->number, reached, copies);
}

void
oracle_give_way (struct server *server)
{
  sim_count (TOLD_TO_STOP);
  if (!dm_log_is_cut_off (server->log) && dm_log_may_read (server->log, 0, 0))
    sim_fail ("server %u ends although it has a majority", server->number);
}

/* The first server with a higher term that has started, or NULL. */
static const struct server *
successor (const struct server *server)
{
  const struct server *s, *first = NULL;

  for (s = servers; server != NULL && s < servers + num_servers; s++)
    if (s->serving_since != 0 && s->claim.term.number > server->claim.term.number &&
        (first == NULL || s->serving_since < first->serving_since))
      first = s;
  return first;
}

static uint64_t
taken_over_at (const struct server *server)
{
  return successor (server) != NULL ? successor (server)->serving_since : SIM_NEVER;
}

/* Until then the old server's write may land on a leg that is kept, and not fenced. */
static uint64_t
fenced_at (const struct server *server)
{
  uint64_t at = SIM_NEVER;

  for (const struct server *s = servers; server != NULL && s < servers + num_servers; s++)
    if (s->whole_since != 0 && s->claim.term.number > server->claim.term.number)
      at = MIN (at, s->whole_since);
  return at;
}

bool
oracle_pause (void *server)
{
  struct server *s = server;

  sim_count (REQUEST_WAITS);
  if (dm_log_kept (s->log) != 0)
    sim_count (LEG_KEPT);
  sim_sleep (NSEC_PER_SEC / 4);
  net_await_running (s);
  if (sim_chance (&sim_schedule, 97))
    return true;
  given_up[s->number]++;
  return false;
}

static bool
covers (const struct write *w, uint32_t sector)
{
  return sector - w->sector < w->count;
}

bool
oracle_write (struct server *server, uint32_t sector, uint32_t count)
{
  struct dm_io_result results[DM_IO_MAX_REGIONS];
  unsigned char data[MAX_COUNT * SECTOR] = { 0 };
  sim_value value = num_writes++;
  struct write *w = &writes[value];
  uint32_t i;

  g_assert (value < MAX_WRITES && count <= MAX_COUNT);
  *w = (struct write) { server, sector, count, sim_steps, SIM_NEVER, .date = clock_date () };
  for (i = 0; i < count; i++)
    memcpy (data + i * SECTOR, &value, sizeof value);
  sim_trace ("server %u: write %u to %u+%u", server->number, value, sector, count);
  const unsigned int before = given_up[server->number];
  w->done = dm_mirror_write (server->mirror, DM_IO_WRITE, 0, data, sector, count, results);
  w->ended = sim_steps;
  sim_trace ("server %u: write %u: %s", server->number, value, w->done ? "done" : "failed");
  if (!w->done && given_up[server->number] == before)
    sim_fail ("write %u fails instead of waiting", value);
  if (w->done && server->whole_since == 0)
    server->whole_since = sim_steps;
  if (w->begun > taken_over_at (server) && w->done)
    sim_fail ("write %u succeeds on server %u after a takeover", value, server->number);
  if (w->begun > taken_over_at (server))
    sim_count (ZOMBIE_WRITE_FAILS);
  return w->done;
}

void
oracle_flush (struct server *server, struct dm_mirror_client *client)
{
  struct dm_io_result results[DM_IO_MAX_REGIONS];
  const unsigned int before = given_up[server->number];
  const uint64_t begun = sim_steps, loss = dm_log_loss (server->log);
  const bool ok = dm_mirror_flush (server->mirror, client, results);

  sim_trace ("server %u: flush: %s", server->number, ok ? "done" : "failed");
  if (!ok && given_up[server->number] == before && dm_log_loss (server->log) == 0)
    sim_fail ("a flush fails on server %u, and nothing may be lost", server->number);
  if (!ok && given_up[server->number] == before)
    sim_count (LOSS_TOLD);
  for (struct write *w = writes + 1; ok && w < writes + num_writes; w++)
    w->flushed |= w->done && w->ended < begun && w->date > loss;
}

/* The log learns of a loss when a leg returns, so it knows when the result is read. */
static bool
may_be_lost (const struct server *server, struct write *w)
{
  w->lost |= !w->flushed && dm_log_loss (server->log) >= w->date;
  if (w->lost)
    sim_count (WRITE_LOST);
  return w->lost;
}

static void
check_value (const struct server *server, uint64_t begun, uint32_t sector, sim_value value)
{
  const struct write *w = &writes[value];
  struct write *newer;
  uint64_t ended;

  if (value >= num_writes || !covers (w, sector))
    sim_fail ("sector %u holds %u, which nobody has written there", sector, value);
  if (w->server != server && w->begun > fenced_at (w->server))
    sim_fail ("sector %u holds %u, which was written after a takeover", sector, value);
  ended = w->server == server ? w->ended : MIN (w->ended, taken_over_at (w->server));
  for (newer = writes + 1; newer < writes + num_writes; newer++)
    if (covers (newer, sector) && newer->done && newer->begun > ended && newer->ended < begun &&
        !may_be_lost (server, newer))
      sim_fail ("sector %u holds %u, but write %u was acknowledged", sector, value, (unsigned int) (newer - writes));
}

bool
oracle_read (struct server *server, uint32_t sector, uint32_t count)
{
  struct dm_io_result results[DM_IO_MAX_REGIONS];
  const struct server *next = successor (server);
  bool must_know = next != NULL && sim_now > MAX (next->serving_at, server->stopped_until) + NOTICE_NSEC, ok;
  unsigned char data[MAX_COUNT * SECTOR];
  uint64_t begun = sim_steps;
  sim_value value;
  uint32_t i;

  g_assert (count <= MAX_COUNT);
  sim_trace ("server %u: read %u+%u", server->number, sector, count);
  const unsigned int before = given_up[server->number];
  ok = dm_mirror_read (server->mirror, data, sector, count, results);
  if (!ok && given_up[server->number] == before)
    sim_fail ("a read fails on server %u instead of waiting", server->number);
  if (ok && must_know)
    sim_fail ("a read succeeds on server %u long after a takeover", server->number);
  if (!ok && successor (server) != NULL)
    sim_count (ZOMBIE_READ_FAILS);
  for (i = 0; ok && i < count; i++) {
    memcpy (&value, data + i * SECTOR, sizeof value);
    check_value (server, begun, sector + i, value);
  }
  return ok;
}
