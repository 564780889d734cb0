/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Clients read, write and flush, and tell the oracle. */

#include <config.h>

#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "guests.h"
#include "oracle.h"
#include "request/reply.h"
#include "snapshots/commands.h"

/* A client that has waited so long gives up. */
#define PATIENCE (60 * SECOND)

struct client {
  struct server *server;
  struct dm_mirror_client connection;
  unsigned int heard; /* the server's losses when it connected, or was last told */
  bool may_hear;      /* its last flush may have failed for another reason than that */
  bool may_be_old;    /* it may have used an earlier server, and has not flushed yet (Q3) */
};

/* Of the request that the fiber is making. */
struct sim_request {
  const struct server *server;
  uint32_t begun;
  uint64_t begun_at;
  bool is_given_up;
};

bool
client_pause (void *server)
{
  const struct server *s = server;
  struct sim_request *r = sim_locals ()->request;

  sim_count ("a request waits for a majority");
  sim_sleep (SECOND / 4);
  if (r == NULL)
    return !s->is_stopping;
  service_judge (s, r->begun_at);
  r->is_given_up = sim_now > r->begun_at + PATIENCE ||
                   (!status_suffices (s, r->begun) &&
                    (s->is_stopping || (world.promise == NULL && !s->is_waited_for &&
                                        !service_is_near (s) && chance (5))));
  return !r->is_given_up;
}

static void
begin (struct sim_request *waiting, const struct request *r)
{
  *waiting = (struct sim_request){ r->server, r->begun, sim_now, .is_given_up = false };
  sim_locals ()->request = waiting;
}

static struct answer
end (bool ok, const struct volume_outcome *outcome)
{
  const struct sim_request *waiting = g_steal_pointer (&sim_locals ()->request);

  service_judge (waiting->server, waiting->begun_at);
  return (struct answer){ ok, waiting->is_given_up,
                          ok ? 0 : reply_errno (outcome->results, outcome->num_legs) };
}

static bool
connect_client (struct client *c, struct server *s)
{
  if (!snapshot_admit_client (s))
    return false;
  *c = (struct client){ .server = s, .may_be_old = !choose_flag ("new", chance (30)) };
  dm_mirror_client_init_born (volume_mirror (s->volume), &c->connection,
                              c->may_be_old ? 0 : clock_since_boot ());
  c->may_be_old |= s->losses > s->inherited;
  c->heard = s->losses;
  return true;
}

static void
disconnect_client (const struct client *c)
{
  dm_mirror_client_end (volume_mirror (c->server->volume), &c->connection);
  snapshot_dismiss_client (c->server);
}

/*----------------------------------------------------------------------
 * Requests
 */

static uint32_t
sectors_of (const struct server *s)
{
  return MIN (dm_mirror_sectors (volume_mirror (s->volume)), world.blocks * BLOCK_SECTORS);
}

static struct request
pick_range (unsigned int partial_percent)
{
  struct request r = { NULL, world_pick_block () * BLOCK_SECTORS, .count = BLOCK_SECTORS };

  if (world.unit == 1 && chance (partial_percent)) {
    r.sector += pick (0, BLOCK_SECTORS - 1);
    r.count = chance (70) ? pick (1, 3) : pick (4, 24);
  }
  else if (chance (20))
    r.count *= chance (80) ? pick (2, 3) : pick (4, 32);
  return r;
}

static bool
read_range (struct request r)
{
  g_autofree unsigned char *data = g_malloc (r.count * SECTOR);
  struct volume_outcome outcome = { 0 };
  struct sim_request waiting;

  sim_trace ("client: read %u+%u", r.sector, r.count);
  for (uint32_t i = 0; i < r.count; i++)
    memset (data + i * SECTOR, 0xff, 8);
  oracle_read_begin (&r);
  begin (&waiting, &r);
  const bool ok = volume_io_read (r.server->volume, data, r.sector, r.count, &outcome);

  sim_trace ("client: read %u+%u: %s %u", r.sector, r.count, ok ? "done" : "FAILED",
             versions_decode (data, r.sector));
  oracle_read_end (&r, end (ok, &outcome), data);
  return ok;
}

/* What is said to be zero has to be. */
static void
ask_for_extents (struct request r)
{
  struct bdev_extent extents[8];
  struct sim_request waiting;

  sim_trace ("client: block status of %u+%u", r.sector, r.count);
  oracle_read_begin (&r);
  begin (&waiting, &r);
  const int n = volume_io_extents (r.server->volume, r.sector, r.count, extents, 8);
  const struct answer answer = end (n > 0, &(struct volume_outcome){ 0 });

  oracle_read_end (&r, answer, NULL);
  for (int i = 0; i < n && r.sector < sectors_of (r.server); i++, r.sector += r.count) {
    r.count = MIN (extents[i].length / SECTOR, sectors_of (r.server) - r.sector);
    if (extents[i].zero)
      oracle_zeroes (&r);
  }
}

/* A trim that some leg cannot do does nothing (W7), which a server may find out late. */
static bool
is_trim_sure (void)
{
  FOR_EACH_MEMBER (m)
    if (!m->drive->can_punch ||
        (m->kind == MEMBER_EXPORT && (m->drive->is_read_only || m->is_daemon_ending)))
      return false;
  return true;
}

static bool
write_range (struct request r, enum dm_io_op op, unsigned int flags)
{
  g_autofree unsigned char *data = op == DM_IO_WRITE ? g_malloc (r.count * SECTOR) : NULL;
  struct volume_outcome outcome = { 0 };
  struct sim_request waiting;

  if (r.server->start.readonly) /* nbdkit refuses that */
    return false;
  r.value = data != NULL ? tick () : 0;
  r.fua = flags & DM_IO_FUA;
  r.allocates = data != NULL || flags & DM_IO_NO_UNMAP || !is_trim_sure ();
  for (uint32_t i = 0; data != NULL && i < r.count; i++)
    versions_encode (data + i * SECTOR, r.value, r.sector + i);
  sim_trace ("client: %s %u+%u = %u, flags %u", op == DM_IO_DISCARD ? "trim" : "write", r.sector,
             r.count, r.value, flags);
  oracle_write_begin (&r);
  guests_note_write (r.server, false);
  begin (&waiting, &r);
  const bool ok = volume_io_write (r.server->volume, op, flags, data, r.sector, r.count, &outcome);

  sim_trace ("client: write %u+%u: %s", r.sector, r.count, ok ? "done" : "FAILED");
  oracle_write_end (&r, end (ok, &outcome), op != DM_IO_DISCARD || is_trim_sure ());
  return ok;
}

static bool
flush (struct client *c)
{
  struct server *s = c->server;
  const struct request r = { s, .begun = tick (), .losses = s->losses };
  struct volume_outcome outcome = { 0 };
  struct sim_request waiting;

  sim_trace ("client: flush");
  begin (&waiting, &r);
  const bool ok = volume_io_flush (s->volume, &c->connection, &outcome);
  const struct answer answer = end (ok, &outcome);

  sim_trace ("client: flush: %s", ok ? "done" : "FAILED");
  oracle_flush_end (&r, answer, c->heard < r.losses,
                    s->losses > 0 && (c->may_be_old || c->may_hear || c->heard != s->losses));
  if (!ok) {
    c->may_hear = r.losses != s->losses || !status_suffices (s, r.begun);
    c->heard = s->losses;
    s->has_told |= !c->may_hear;
  }
  c->may_be_old = false;
  return ok;
}

/*----------------------------------------------------------------------
 * Clients
 */

/* The words of an act for them are such as write=24+8, in sectors. */
static const struct request_kind {
  const char *key;
  enum dm_io_op op;
  unsigned int flags;
  unsigned int weight, partial_percent;
} request_kinds[] = {
  { "read", DM_IO_READ, 0, 100, 10 },
  { "extents", DM_IO_READ, 0, 20, 10 },
  { "write", DM_IO_WRITE, 0, 150, 25 },
  { "write-fua", DM_IO_WRITE, DM_IO_FUA, 50, 25 },
  { "trim", DM_IO_DISCARD, 0, 15, 20 },
  { "trim-fua", DM_IO_DISCARD, DM_IO_FUA, 5, 20 },
  { "zero", DM_IO_WRITE_ZEROES, 0, 18, 20 },
  { "zero-fua", DM_IO_WRITE_ZEROES, DM_IO_FUA, 6, 20 },
  { "zero-no-hole", DM_IO_WRITE_ZEROES, DM_IO_NO_UNMAP, 12, 20 },
  { "zero-no-hole-fua", DM_IO_WRITE_ZEROES, DM_IO_NO_UNMAP | DM_IO_FUA, 4, 20 },
  { "flush", DM_IO_FLUSH, 0, 20, 0 },
  { .key = NULL },
};

bool
client_has_request (const char *key)
{
  for (const struct request_kind *kind = request_kinds; kind->key != NULL; kind++)
    if (strcmp (key, kind->key) == 0)
      return true;
  return false;
}

static void
draw_request (struct act *a)
{
  const struct request_kind *chosen = request_kinds;
  unsigned int sum = 0;

  for (const struct request_kind *kind = request_kinds; kind->key != NULL; kind++)
    chosen = pick (1, sum += kind->weight) <= kind->weight ? kind : chosen;

  const struct request r = pick_range (chosen->partial_percent);
  g_autofree char *range = g_strdup_printf ("%u+%u", r.sector, r.count);

  act_append (a, chosen->key, chosen->op != DM_IO_FLUSH ? range : "");
  if (chosen->op == DM_IO_WRITE && chance (40))
    act_append (a, "flush", "");
}

static uint32_t
parse_sectors (const char *text, char **end)
{
  const unsigned long n = strtoul (text, end, 10);

  if (n > UINT32_MAX)
    usage_error ("client: %s is beyond any volume; write a range such as 24+8", text);
  return MIN (n, MAX_BLOCKS * BLOCK_SECTORS);
}

/* A server may have less than the volume that is growing. */
static struct request
parse_range (struct server *s, const struct word *w)
{
  char *end;
  struct request r = { s, .sector = parse_sectors (w->value, &end) };

  r.count = *end == '+' ? parse_sectors (end + 1, &end) : 0;
  if (r.count == 0 || *end != '\0' || (r.sector | r.count) % world.unit != 0)
    usage_error ("client %s=%s: write the first sector and their number, such as %s=24+8", w->key,
                 w->value, w->key);
  if (r.sector >= world.blocks * BLOCK_SECTORS)
    act_is_unfit ();
  r.sector %= sectors_of (s);
  r.count = MIN (r.count, sectors_of (s) - r.sector);
  return r;
}

static void
make_request (struct client *c, const struct request_kind *kind, struct word *w)
{
  const uint64_t begun = sim_now, within = choose_time ("within", 0, 0);
  bool ok = true;

  w->is_used = true;
  if (kind->op == DM_IO_FLUSH)
    ok = flush (c);
  else if (kind->op != DM_IO_READ)
    ok = write_range (parse_range (c->server, w), kind->op, kind->flags);
  else if (strcmp (kind->key, "read") == 0)
    ok = read_range (parse_range (c->server, w));
  else
    ask_for_extents (parse_range (c->server, w));
  if (choose_flag ("must-succeed", false) && !ok)
    sim_fail ("a request fails that has to succeed: %s=%s", w->key, w->value);
  if (within != 0 && sim_now - begun > within)
    sim_fail ("a request takes too long: %.2f s", (sim_now - begun) / 1e9);
  sim_events_tell ("answer", NULL);
}

void
client_run (struct server *s, void *unused)
{
  struct act of_case = { .is_new = true }, *a = act_current () != NULL ? act_current () : &of_case;
  const uint32_t longest = choose_flag ("slow", chance (15)) ? 4 * SECOND : 200 * USEC;
  struct client c;

  sim_enter_stream (STREAM_CLIENTS);
  for (unsigned int n = a->is_new ? pick (1, 8) : 0; n > 0; n--)
    draw_request (a);
  sim_leave_stream (0);
  if (!connect_client (&c, s)) {
    if (choose_flag ("must-succeed", false))
      sim_fail ("a client that must succeed is refused");
    return;
  }
  FOR_EACH_WORD (w, a)
    for (const struct request_kind *kind = request_kinds; kind->key != NULL; kind++)
      if (strcmp (w->key, kind->key) == 0 && !s->is_stopping) {
        sim_sleep (kind->op == DM_IO_FLUSH && chance (80) ? 0 : pick (0, longest));
        make_request (&c, kind, w);
      }
  disconnect_client (&c);
}

void
client_read (struct server *s, void *arg)
{
  struct client_order *order = arg;

  order->ok = snapshot_admit_client (s);
  if (!order->ok)
    return;
  order->ok = read_range (
    (struct request){ s, order->block * BLOCK_SECTORS, .count = order->count * BLOCK_SECTORS });
  snapshot_dismiss_client (s);
}

void
client_read_all (struct server *s, void *unused)
{
  const uint32_t end = sectors_of (s) / BLOCK_SECTORS;

  for (uint32_t first = 0; first < end; first += 64) {
    struct client_order all = { first, .count = MIN (64, end - first) };

    client_read (s, &all);
    for (uint32_t b = first; !all.ok && b < first + all.count && status_suffices (s, tick ()); b++)
      client_read (s, &(struct client_order){ b, .count = 1 });
  }
}

/* A client that is told of a loss writes again. */
void
client_write (struct server *s, void *arg)
{
  struct client_order *order = arg;
  const struct request r = { s, order->block * BLOCK_SECTORS,
                             .count = order->count * BLOCK_SECTORS - order->is_partial };
  struct client c;

  order->ok = connect_client (&c, s);
  if (!order->ok)
    return;
  if (s->losses > 0)
    flush (&c);
  order->ok = (r.count == 0 || write_range (r, order->trims ? DM_IO_DISCARD : DM_IO_WRITE,
                                            order->is_fua ? DM_IO_FUA : 0)) &&
              (!order->flushes || flush (&c));
  disconnect_client (&c);
}
