/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* See rollback-oracle.h. */

#include <config.h>

#include <string.h>

#include "../oracle.h"
#include "rollback-oracle.h"
#include "snapshot-oracle.h"

static struct rollback {
  const struct server *server;     /* that got the last command */
  const uint32_t *values;          /* NULL: none is pending */
  uint32_t begun, answered, ended; /* ticks, or 0 */
  bool is_acknowledged, is_announced, has_written, is_given_up, is_cancelled;
  bool is_in_doubt; /* its commit has failed (limit 1) */
} rollback;

static unsigned int clients[MAX_SERVERS];

void
rollback_oracle_reset (void)
{
  rollback = (struct rollback){ .server = NULL };
  memset (clients, 0, sizeof clients);
}

bool
rollback_oracle_is_pending (void)
{
  return rollback.values != NULL;
}

void
rollback_oracle_begin (const struct server *s, const uint32_t *values)
{
  rollback = (struct rollback){ s, values, .begun = tick () };
  versions_rollback_begin (values, rollback.begun);
}

void
rollback_oracle_answer (const struct server *s, const char *refusal)
{
  if (s != rollback.server)
    return;
  rollback.answered = tick ();
  rollback.is_acknowledged = refusal == NULL;
  rollback.is_in_doubt = refusal != NULL && strstr (refusal, "may still roll back") != NULL;
  if (rollback.is_cancelled && (rollback.is_acknowledged || rollback.is_in_doubt))
    sim_fail ("wrong data: a rollback is recorded after it was cancelled (B10)");
}

void
rollback_oracle_cancel (const struct server *s)
{
  rollback.is_cancelled |= s == rollback.server;
}

/* The server that got the command may still be speaking of the rollback before. */
void
rollback_oracle_notice (const struct server *s, const struct notice *notice)
{
  if (rollback_oracle_is_pending () && s->number > rollback.server->number && !s->start.readonly)
    rollback.is_announced |= notice->kind == NOTICE_ROLLED_BACK ||
                             strstr (notice->message, "until it is rolled back") != NULL;
}

void
rollback_oracle_give_up (void)
{
  sim_count ("snapshots: a rollback is given up");
  rollback.is_given_up = true;
}

/* Nothing but the rollback explains that a leg gets this. */
static bool
is_of_rollback (uint32_t sector, uint32_t value)
{
  return value == rollback.values[sector] && !versions_has_other (sector, value, rollback.begun) &&
         limits_excuse (sector / BLOCK_SECTORS, rollback.begun) == LIMIT_NONE;
}

void
rollback_oracle_leg_write (uint32_t block, const unsigned char *old, const unsigned char *data)
{
  if (!rollback_oracle_is_pending ())
    return;
  limits_write_begin (
    &(struct request){ .sector = block * BLOCK_SECTORS, .count = BLOCK_SECTORS, .begun = tick () });
  for (uint32_t i = 0, s = block * BLOCK_SECTORS; i < BLOCK_SECTORS; i++, s++) {
    const uint32_t value = versions_decode (data + i * SECTOR, s);

    rollback.has_written |=
      value != versions_decode (old + i * SECTOR, s) && is_of_rollback (s, value);
  }
  if (rollback.has_written && clients[rollback.server->number] > 0 &&
      rollback.server == server_current () && !rollback.server->is_contested)
    sim_fail ("wrong data: block %u is rolled back under a client (B10)", block);
}

static void
end (const struct server *s, enum rollback_outcome outcome)
{
  sim_trace ("oracle: the rollback has %s", outcome == ROLLBACK_NONE ? "not happened" : "ended");
  if (outcome == ROLLBACK_ALL && rollback.has_written)
    COUNT_BY_SETUP ("a rollback changes the volume");
  if (outcome == ROLLBACK_ALL && s != rollback.server)
    COUNT_BY_SETUP ("a rollback outlasts its server");
  if (outcome == ROLLBACK_NONE && rollback.answered == 0)
    sim_count ("snapshots: a rollback is cut short, and changes nothing");
  versions_rollback_end (rollback.begun, outcome);
  rollback.values = NULL;
  rollback.ended = tick ();
  oracle_review ();
}

static void
judge_refusal (const struct server *s, uint32_t begun)
{
  sim_count ("snapshots: a client is refused during a rollback");
  world.promise = NULL;
  if (!rollback_oracle_is_pending () && rollback.ended < begun && !s->is_contested &&
      !server_is_superseded (s) && limits_rollback () == LIMIT_NONE)
    sim_fail ("a client is refused for a rollback, although clients were served after the last "
              "one (B10)");
}

void
rollback_oracle_admit (const struct server *s, uint32_t begun, bool ok)
{
  clients[s->number] += ok;
  if (!ok)
    judge_refusal (s, begun);
  if (!ok || !rollback_oracle_is_pending () || server_is_superseded (s))
    return;
  if (rollback.is_given_up)
    end (s, ROLLBACK_PART);
  else if (rollback.is_acknowledged || rollback.is_announced || rollback.has_written)
    end (s, ROLLBACK_ALL);
  else if (rollback.is_in_doubt && s == rollback.server && (s->is_contested || !status_is_whole ()))
    limit_use (LIMIT_UNFLUSHED);
  else if (!s->start.readonly && (s != rollback.server || rollback.answered != 0))
    end (s, ROLLBACK_NONE);
}

void
rollback_oracle_written (const struct server *s, uint32_t begun)
{
  if (rollback_oracle_is_pending () && rollback.is_in_doubt && rollback.answered < begun)
    end (s, ROLLBACK_NONE);
}

void
rollback_oracle_leave (const struct server *s)
{
  clients[s->number]--;
}
