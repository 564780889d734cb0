/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* What clients may be told when servers take over from each other.  Times are steps of the scheduler.
 *
 * - Once a server has started, no write succeeds that begins on an older one, and none of these is ever read.
 * - A read gives a value that was written, and not before a write that was acknowledged when the read began.  A write
 *   that has failed, or whose server was taken over, has ended then: it must not land on newer data (T2).
 * - A start that does not reach a majority of the copies cannot serve, so it must not stop a server that can.
 * - An older server may still give old data, but only until it can have noticed that it is cut off.
 */

#include <config.h>

#include <string.h>

#include <glib.h>

#include "takeover.h"

#define SECTOR DM_IO_SECTOR_SIZE
#define MAX_WRITES 1024
#define MAX_COUNT 8
#define NOTICE_NSEC (TIMEOUT + 3 * NSEC_PER_SEC)

static struct write {
  const struct server *server;
  uint32_t sector, count;
  uint64_t begun, ended;        /* SIM_NEVER: it has not */
  bool done;
} writes[MAX_WRITES];           /* by their values; 0 is what was there at first */
static unsigned int num_writes;

void
oracle_init (void)
{
  writes[0] = (struct write) { .count = SECTORS, .done = true };
  num_writes = 1;
}

void
oracle_claim (const struct server *server, unsigned int copies)
{
  unsigned int reached = 0, i;

  for (i = 0; i < copies; i++)
    reached += server->links[i] != NULL;
  if (server->log == NULL && reached <= copies / 2)
    sim_fail ("server %u takes a term with %u of %u copies", server->number, reached, copies);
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
  *w = (struct write) { server, sector, count, sim_steps, SIM_NEVER, false };
  for (i = 0; i < count; i++)
    memcpy (data + i * SECTOR, &value, sizeof value);
  sim_trace ("server %u: write %u to %u+%u", server->number, value, sector, count);
  w->done = dm_mirror_write (server->mirror, DM_IO_WRITE, 0, data, sector, count, results);
  w->ended = sim_steps;
  sim_trace ("server %u: write %u: %s", server->number, value, w->done ? "done" : "failed");
  if (w->begun > taken_over_at (server) && w->done)
    sim_fail ("write %u succeeds on server %u after a takeover", value, server->number);
  if (w->begun > taken_over_at (server))
    sim_count (ZOMBIE_WRITE_FAILS);
  return w->done;
}

/* The writes of servers up to this one count. */
static void
check_value (const struct server *server, uint64_t begun, uint32_t sector, sim_value value)
{
  const struct write *w = &writes[value], *newer;
  uint64_t ended;

  if (value >= num_writes || !covers (w, sector))
    sim_fail ("sector %u holds %u, which nobody has written there", sector, value);
  if (w->server != server && w->begun > taken_over_at (w->server))
    sim_fail ("sector %u holds %u, which was written after a takeover", sector, value);
  ended = w->server == server ? w->ended : MIN (w->ended, taken_over_at (w->server));
  for (newer = writes + 1; newer < writes + num_writes; newer++)
    if (covers (newer, sector) && newer->done && newer->begun > ended && newer->ended < begun &&
        newer->server->claim.term.number <= server->claim.term.number)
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
  ok = dm_mirror_read (server->mirror, data, sector, count, results);
  if (ok && must_know)
    sim_fail ("a read succeeds on server %u long after a takeover", server->number);
  if (must_know)
    sim_count (ZOMBIE_READ_FAILS);
  for (i = 0; ok && i < count; i++) {
    memcpy (&value, data + i * SECTOR, sizeof value);
    check_value (server, begun, sector + i, value);
  }
  return ok;
}
