/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* What a user of a mirror was promised, with the exceptions of limits.h.
 *
 * - A read returns what was last written, also on a server that has been taken over (R1, R2, Q6).
 * - What is acknowledged is on each leg in sync; after a flush or with FUA, durably (W3, W5).
 * - A leg is written only where the log is durably dirty, and legs are equal elsewhere (W1, W2).
 * - A loss of writes is announced, and the next flush of each client fails (F1, Q3).
 * - No leg that has a block right gets something else written there (E2, E6).
 * - A block that is served or copied without its checksum is reported with its place (E8).
 * - A leg is not written what it has already (E1, E9).
 * - Requests and starts succeed while enough members work.  On machines the others wait (Q2).
 * - A full file system stops only writes that need room (E10).
 * - There is no false alarm.  After a scrub all legs have a block right if any had, or it is
 * listed.
 */

#include <config.h>

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "base/memory.h"
#include "logs.h"
#include "oracle.h"
#include "cluster/predecessor.h"
#include "volume/machines/guest.h"
#include "snapshots/rollback-oracle.h"
#include "snapshots/snapshot-oracle.h"

/* A report may come so much later than what it is about. */
#define REPORT_DELAY (15 * SECOND)

/* Of Q3: after that, a client that returns is not told of a loss. */
#define RECONNECT_WINDOW (100 * SECOND)

#define HAS_NEWEST "it alone has the newest data (L3, Q7)"

static struct {
  bool has_silent_loss; /* older data was read, and no loss has been announced yet */
  uint32_t silent_since;
  bool
    has_void_write; /* one of a server that was taken over has failed, perhaps on some legs only */
  bool has_failed_stop; /* the last server with clients has not been able to flush at its end */
  uint64_t ended_at;    /* when the last server did */
  bool has_written_leg; /* the last server that was started */
  struct log_view logs[MAX_MEMBERS]; /* before that start */
  const struct member *hidden;       /* then, by a bad sector; or NULL */
  unsigned int names_changed;        /* then */
  unsigned int in_sync;              /* members, when the last server has stopped; or 0 */
  unsigned int newest;               /* members that a start from an older state has left behind */
  bool has_diverged;                 /* a leg has been changed since that start */
} oracle;

void
oracle_reset (void)
{
  memset (&oracle, 0, sizeof oracle);
  logs_reset ();
  versions_reset ();
  limits_reset ();
}

static void
lose_unflushed (void)
{
  for (uint32_t b = 0; b < world.blocks; b++)
    versions_lose (b);
}

static bool
is_suspect (uint32_t b)
{
  return blocks[b].is_lied || blocks[b].is_bad || blocks[b].is_edited;
}

/* On legs in sync. */
static bool
may_differ (uint32_t b, uint32_t begun)
{
  return is_suspect (b) || blocks[b].is_undecided || blocks[b].has_old_sum ||
         limits_excuse (b, begun) != LIMIT_NONE;
}

/*----------------------------------------------------------------------
 * Reports
 */

/* The block is served or copied wrong.  False if no exception allows that. */
static bool
let_pass (uint32_t b, uint32_t begun)
{
  const enum limit limit = limits_excuse (b, begun);

  if (limit == LIMIT_NONE)
    return false;
  limit_use (limit);
  if (limit_is_reported (limit) && limit == blocks[b].excuse && blocks[b].reported == 0 &&
      blocks[b].owed_since == 0)
    blocks[b].owed_since = sim_now;
  return true;
}

static void
note_report (uint64_t offset, uint64_t end, bool is_used)
{
  for (uint64_t b = offset / BLOCK; b * BLOCK < end && b < world.blocks; b++) {
    blocks[b].reported = tick ();
    blocks[b].owed_since = 0;
    if (is_used)
      limits_note_report (b);
  }
}

static void
read_places (const char *text, bool is_used)
{
  const char *at = strstr (text, " bytes at offset "),
             *between = strstr (text, " between offsets ");
  char *end;

  if (between != NULL) {
    const uint64_t first = g_ascii_strtoull (between + strlen (" between offsets "), &end, 10);

    note_report (first, g_ascii_strtoull (end + strlen (" and "), NULL, 10), is_used);
  }
  else if (at != NULL) {
    const uint64_t offset = g_ascii_strtoull (at + strlen (" bytes at offset "), NULL, 10);

    while (at > text && g_ascii_isdigit (at[-1]))
      at--;
    note_report (offset, offset + g_ascii_strtoull (at, NULL, 10), is_used);
  }
}

static void
demand_reports (uint64_t before)
{
  for (uint32_t b = 0; b < world.blocks; b++)
    if (blocks[b].owed_since != 0 && blocks[b].owed_since <= before &&
        limit_is_reported (blocks[b].excuse))
      sim_fail ("wrong data in silence: block %u was served or copied wrong (limit %d), and no "
                "event names it",
                b, blocks[b].excuse);
}

/* Only if the others make the quorum (E10). */
static bool
may_fail_for_room (int number)
{
  unsigned int others = 0;
  bool is_full = false;

  FOR_EACH_MEMBER (m)
    if (m->belongs && m->has_leg && m->number == number)
      is_full = m->was_full;
    else
      others += m->belongs && m->has_leg;
  return is_full && others >= world.quorum;
}

void
oracle_notice (struct server *s, const struct notice *notice)
{
  bool has_trouble = oracle_has_lies () || world.num_servers > 2;

  FOR_EACH_MEMBER (m)
    has_trouble |= m->troubled_until != 0 || m->has_bad_journal;
  rollback_oracle_notice (s, notice);
  switch (notice->kind) {
  case NOTICE_WRITES_LOST:
    sim_count ("a loss is announced");
    if (!has_trouble)
      sim_fail ("false alarm: %s", notice->message);
    FOR_EACH_MEMBER (m)
      m->may_be_rewritten |= s->serving != 0;
    if (strstr (notice->message, "cannot be written again yet") != NULL)
      break; /* the same loss once more */
    s->losses++;
    s->has_told = oracle.has_silent_loss = false;
    lose_unflushed ();
    limits_loss ();
    break;
  case NOTICE_LEG_WRONG:
  case NOTICE_DATA_LOST:
  case NOTICE_SCRUB_DIFFERENCE:
    if (!oracle_has_lies () && limits_rollback () == LIMIT_NONE &&
        !snapshot_oracle_has_damage (notice->name) &&
        !(notice->kind == NOTICE_LEG_WRONG && oracle.has_void_write))
      sim_fail ("false alarm: %s", notice->message);
    if (notice->kind == NOTICE_DATA_LOST)
      read_places (notice->message, false);
    break;
  case NOTICE_LEG_FAILED:
    if (!has_trouble && !may_fail_for_room (notice->leg))
      sim_fail ("false alarm: %s", notice->message);
    break;
  case NOTICE_LEG_IN_SYNC:
    FOR_EACH_MEMBER (m)
      m->has_seen_leg_join = m->is_leaving;
    break;
  case NOTICE_DATA_UNVERIFIED:
  case NOTICE_DATA_CHOSEN:
    read_places (notice->message, true);
    break;
  case NOTICE_SUMS_COPY_FAILED:
  case NOTICE_MEMBER_FENCED:
    FOR_EACH_MEMBER (m)
      m->has_lapsed |= s->is_contested && g_str_has_prefix (notice->message, "the checksums") &&
                       strstr (notice->name, m->machine->name) != NULL;
    break;
  case NOTICE_SUMS_LOST:
    limits_note_sums_lost (notice->message);
    break;
  default:
    break;
  }
}

/*----------------------------------------------------------------------
 * What the mirror does to the legs
 */

static void
check_intent (const struct member *m, uint32_t b)
{
  if (m->leg_since == 0 || server_current () == NULL || server_current ()->is_contested)
    return;
  FOR_EACH_MEMBER (copy) {
    if (copy->copies_since == 0)
      continue;

    const struct log_view view = logs_read (copy, true);

    if (view.is_valid && !logs_is_dirty (&view, b))
      sim_fail ("W1: block %u of %s is written, and is not durably dirty on member %u", b,
                member_leg (m)->name, (unsigned int)(copy - world.members));
  }
}

/* Legs that have lost their caches may have missed a write that another has kept (E2). */
static bool
may_majority_have_missed (uint32_t b)
{
  bool has_kept = false;

  FOR_EACH_MEMBER (m)
    if (m->leg_since != 0 && !m->has_lost_cache && leg_has_right (m, b))
      return false;
    else
      has_kept |= m->leg_since != 0 && !m->has_lost_cache;
  return has_kept && blocks[b].was_dirty && blocks[b].is_bare;
}

/* Even without a checksum, two legs in sync that agree are not overruled by one (E2, E8). */
static bool
is_kept_by_majority (const struct member *m, uint32_t b)
{
  if (world.grown_from != 0 && b >= world.grown_from && blocks[b].asked == 0)
    return false; /* growth copies the new part from one leg */
  return m->leg_since != 0 && count_right (b, NULL) >= 2 && !blocks[b].was_misread &&
         !blocks[b].was_lost && !blocks[b].was_outvoted && !blocks[b].is_destroyed &&
         !do_two_agree_wrongly (b) && !may_majority_have_missed (b) && versions_is_flushed (b) &&
         limits_rollback () == LIMIT_NONE;
}

static void
check_overwrite (const struct member *m, uint32_t b, const unsigned char *data)
{
  if (!versions_is_certain (b, tick ()) || !leg_has_right (m, b) || versions_may_match (b, data))
    return;
  if (oracle.newest & 1U << (m - world.members) && versions_is_flushed (b))
    sim_fail ("lost copy: block %u of %s is overwritten, although " HAS_NEWEST, b,
              member_leg (m)->name);
  FOR_EACH_MEMBER (other)
    if (m->leg_since == 0 && other != m && leg_has_right (other, b) &&
        (other->leg_since != 0 || !is_suspect (b)))
      return; /* a late write, or one that a newer will follow */
  if (is_kept_by_majority (m, b) || !let_pass (b, tick ()))
    sim_fail ("lost copy: %s has block %u right, and gets %u written there", member_leg (m)->name,
              b, versions_decode (data, b * BLOCK_SECTORS));
  blocks[b].was_outvoted = true;
}

static void
check_need (const struct member *m, const struct sim_medium *leg, uint32_t b)
{
  if (m->kind == MEMBER_EXPORT || m->may_be_rewritten || leg->was_opaque || is_suspect (b) ||
      (blocks[b].leg_changed != 0 && m->leg_since == 0) || blocks[b].was_misread ||
      limits_was_under_way (b) || versions_is_being_written (b) ||
      !versions_is_certain (b, tick ()) || medium_is_dirty (leg, leg->leg->offset / BLOCK + b) ||
      !versions_is_flushed (b) || limits_rollback () != LIMIT_NONE)
    return;
  sim_fail ("bytes: block %u is written to %s, which has it (E1, E9)", b, leg->name);
}

static bool
lose_write (struct sim_medium *leg, uint32_t b)
{
  sim_trace ("%s: loses the write of block %u", leg->name, b);
  sim_count ("a leg loses a write");
  leg->leg->loses = 0;
  if (leg->leg->has_lost != NULL)
    *leg->leg->has_lost = true;
  blocks[b].was_misread = true;
  oracle_lie (b);
  limits_review_block (b, member_of (leg));
  return false;
}

bool
sim_on_write (struct sim_medium *leg, uint64_t offset, uint32_t length, const void *data)
{
  if (offset < leg->leg->offset || offset - leg->leg->offset >= (uint64_t)world.blocks * BLOCK)
    return true;

  const uint32_t b = (offset - leg->leg->offset) / BLOCK;
  const struct member *m = member_of (leg);
  const unsigned char *old = medium_block (leg, offset / BLOCK);
  const bool is_new = memcmp (old + offset % BLOCK, data, length) != 0;
  unsigned char block[BLOCK];

  /* A write comes sector by sector: the block is not right because its bad one has come first. */
  const bool was_bad = medium_is_bad (leg, offset / BLOCK) || leg->leg->mends == b + 1;

  leg->leg->mends = was_bad && (offset + length) % BLOCK != 0 ? b + 1 : 0;
  blocks[b].written = tick ();
  blocks[b].written_at = sim_now;
  blocks[b].has_taken_write |= versions_is_being_written (b);
  oracle.has_written_leg |= !network_serves_the_dead (sim_process ());
  if (m == NULL || !m->belongs || world.uuid[0] == '\0' || world.is_doomed)
    return true;
  if (!is_new && length == BLOCK && !memory_is_zero (data, BLOCK))
    check_need (m, leg, b);
  if (!is_new)
    return true;
  oracle.has_diverged |= oracle.newest != 0;
  memcpy (block, old, BLOCK);
  memcpy (block + offset % BLOCK, data, length);
  rollback_oracle_leg_write (b, old, block);
  check_intent (m, b);
  if (!was_bad &&
      (length == BLOCK || !blocks[b].was_lost)) /* half of a wrong block can mend another */
    check_overwrite (m, b, block);
  return leg->leg->loses != b + 1 || lose_write (leg, b);
}

void
sim_on_read (struct sim_medium *leg, uint64_t offset, uint64_t length, void *data)
{
  const uint32_t b = leg->leg->misread - 1;
  const uint64_t at = leg->leg->offset + (uint64_t)b * BLOCK;

  if (leg->leg->misread == 0 || at - offset >= length)
    return;
  sim_trace ("%s: misreads block %u", leg->name, b);
  sim_count ("a leg returns wrong data once");
  leg->leg->misread = 0;
  if (leg->leg->has_misread != NULL)
    *leg->leg->has_misread = true;
  versions_encode ((char *)data + (at - offset), GARBAGE + tick (), b * BLOCK_SECTORS);
  blocks[b].was_misread = true;
  oracle_lie (b);
  limits_review_block (b, member_of (leg));
}

/* Legs in sync have the same in the block.  STABLE: after a power cut, too. */
static void
check_equal (uint32_t b, bool stable, const char *when)
{
  const unsigned char *first = NULL;

  if (may_differ (b, tick ()) || versions_is_being_written (b))
    return;
  FOR_EACH_MEMBER (m) {
    const struct sim_medium *leg = m->leg_since != 0 ? member_leg (m) : NULL;

    /* A plain server tells of a failed flush once, perhaps to a host that is dying (limit 1). */
    if (leg == NULL ||
        (stable && m->kind == MEMBER_EXPORT && m->has_had_errors && limits_has_crashed ()))
      continue;

    const unsigned char *data =
      (stable ? medium_stable_block : medium_block) (leg, leg->leg->offset / BLOCK + b);

    if (first != NULL && first != data && memcmp (first, data, BLOCK) != 0)
      sim_fail ("wrong data: legs in sync differ in block %u, %s: it begins with %u and with %u", b,
                when, versions_decode (first, b * BLOCK_SECTORS),
                versions_decode (data, b * BLOCK_SECTORS));
    if (!versions_may_match (b, data))
      sim_fail ("wrong data: %s is in sync and lacks block %u, %s", leg->name, b, when);
    first = data;
  }
}

static void
check_clean_chunks (void)
{
  FOR_EACH_MEMBER (copy) {
    const struct log_view view = logs_read (copy, true);

    for (uint32_t b = 0; copy->copies_since != 0 && view.is_valid && b < world.blocks; b++)
      if (!logs_is_dirty (&view, b) && blocks[b].written != 0)
        check_equal (b, true, "whose chunk is clean (W2)");
  }
}

/*----------------------------------------------------------------------
 * Requests
 */

static bool
needs_room (const struct request *write)
{
  FOR_EACH_MEMBER (m)
    FOR_EACH_BLOCK (b, write)
      if (leg_block (m, b) != NULL &&
          (!medium_is_allocated (member_leg (m), member_leg (m)->leg->offset / BLOCK + b) ||
           blocks[b].zeroing > 0 || blocks[b].zeroed > write->begun))
        return true;
  return false;
}

/* Fewer legs in sync than the quorum have had room. */
static bool
is_out_of_room (const struct request *write)
{
  unsigned int roomy = 0, full = 0;

  FOR_EACH_MEMBER (m) {
    roomy += m->leg_since != 0 && m->leg_since < write->begun && !m->was_full && !m->is_leaving;
    full += m->was_full;
  }
  return full > 0 && roomy < world.quorum && write->allocates &&
         (write->meets_hole || needs_room (write));
}

static bool
has_any_had_errors (void)
{
  FOR_EACH_MEMBER (m)
    if (m->has_had_errors)
      return true;
  return false;
}

/* On machines, only errors of disks can end a request that does not succeed. */
static void
judge_failure (const struct request *r, struct answer answer, const char *what)
{
  const bool may_fail =
    world.setup != SETUP_MACHINES || r->server->is_stopping || oracle_has_lies ();

  if (limits_rollback () != LIMIT_NONE)
    return;
  if (status_suffices (r->server, r->begun))
    status_look (r->server); /* the event of a leg that is just failing comes after a commit */
  if (status_suffices (r->server, r->begun))
    sim_fail ("a %s of %u+%u %s, although enough members work", what, r->sector, r->count,
              answer.is_given_up ? "waits for ever" : "fails");
  if (!may_fail && !has_any_had_errors () && !answer.is_given_up && !r->server->is_contested)
    sim_fail ("Q2: a %s of %u+%u fails instead of waiting", what, r->sector, r->count);
  limit_use (LIMIT_TOO_FEW);
}

void
oracle_write_begin (struct request *write)
{
  write->begun = tick ();
  FOR_EACH_SERVER (s)
    write->is_void |= s->has_written && s->serving > write->server->serving;
  if (write->is_void)
    return;
  write->losses = write->server->losses;
  write->quorum = write->server->has_command ? 0 : world.quorum;
  FOR_EACH_BLOCK (b, write) {
    blocks[b].zeroing += write->value == 0;

    blocks[b].requests++;
  }
  write->meets_hole = needs_room (write);
  versions_write_begin (write);
  limits_write_begin (write);
}

/* Also a leg that has failed since. */
static void
check_quorum (const struct request *write)
{
  const uint32_t s = write->sector, b = s / BLOCK_SECTORS;
  unsigned int legs = 0;

  FOR_EACH_MEMBER (m) {
    const unsigned char *data = leg_block (m, b);

    legs +=
      m->has_leg &&
      (m->has_lost_cache || m->is_meddled || m->is_spare || m->is_changing ||
       (data != NULL &&
        versions_allow (s, versions_decode (data + s % BLOCK_SECTORS * SECTOR, s), write->begun)));
  }
  if (legs < write->quorum && !is_suspect (b) && limits_excuse (b, write->begun) == LIMIT_NONE)
    sim_fail ("a write of %u+%u succeeds on %u legs, which is no quorum (W3)", s, write->count,
              legs);
}

/* A leg leaves by itself when its successor is in sync, and the event comes after that. */
static bool
may_have_left (const struct member *m)
{
  FOR_EACH_MEMBER (other)
    if (m->is_leaving && other->is_added && (other->leg_since != 0 || m->has_seen_leg_join))
      return true;
  return false;
}

static void
check_written (const struct request *write, uint32_t b)
{
  if (may_differ (b, write->begun))
    return;
  FOR_EACH_MEMBER (m) {
    const struct sim_medium *leg = m->leg_since != 0 && !may_have_left (m) ? member_leg (m) : NULL;

    if (leg == NULL || m->leg_since > write->begun || m->was_full) /* its event may be late */
      continue;

    const uint64_t at = leg->leg->offset / BLOCK + b;

    for (uint32_t s = MAX (write->sector, b * BLOCK_SECTORS);
         s < MIN (write->sector + write->count, (b + 1) * BLOCK_SECTORS); s++) {
      const size_t within = s % BLOCK_SECTORS * SECTOR;

      if (!versions_allow (s, versions_decode (medium_block (leg, at) + within, s), tick ()) ||
          !versions_may_return (s, versions_decode (medium_stable_block (leg, at) + within, s)))
        sim_fail ("wrong data: %s is in sync, and lacks sector %u of a write that is "
                  "acknowledged (W3)",
                  leg->name, s);
    }
  }
}

/* One to a part of a block has to read the rest (I5). */
static bool
may_fail_to_merge (const struct request *write)
{
  FOR_EACH_BLOCK (b, write)
    if ((b * BLOCK_SECTORS < write->sector ||
         (b + 1) * BLOCK_SECTORS > write->sector + write->count) &&
        (blocks[b].was_lost || limits_excuse (b, write->begun) != LIMIT_NONE ||
         blocks[b].last_lost > write->begun || limits_are_sums_out_of_reach ()))
      return true;
  return false;
}

void
oracle_write_end (const struct request *write, struct answer answer, bool is_sure)
{
  oracle.has_void_write |= !answer.ok && server_is_superseded (write->server);
  FOR_EACH_SERVER (s)
    if (answer.ok && s->serving > write->server->serving && s->serving < write->begun &&
        !s->start.readonly && limits_rollback () == LIMIT_NONE)
      sim_fail ("wrong data: a write succeeds on server %u after a takeover (T1)",
                write->server->number);
  if (write->is_void) {
    sim_count ("a client of an old server is refused a write");
    return;
  }
  if (answer.ok && is_sure)
    rollback_oracle_written (write->server, write->begun);
  versions_write_end (write, answer.ok && is_sure);
  limits_write_end (write, answer.ok && is_sure);
  write->server->has_written |= answer.ok;
  FOR_EACH_BLOCK (b, write) {
    blocks[b].requests -= blocks[b].requests > 0;
    if (write->value == 0) {
      blocks[b].zeroing -= blocks[b].zeroing > 0;
      blocks[b].zeroed = tick ();
    }
    if (answer.ok && is_sure && !write->server->is_contested)
      check_written (write, b);
  }
  if (answer.ok && is_sure && write->quorum == world.quorum && !write->server->has_command)
    check_quorum (write);
  if (answer.ok)
    return;
  if (may_fail_to_merge (write))
    limit_use (LIMIT_NO_GOOD_LEG);
  else if (answer.error == ENOSPC && is_out_of_room (write)) {
    sim_count ("a write gets ENOSPC");
    FOR_EACH_BLOCK (b, write)
      if (status_look (write->server) && status_is_whole () && !blocks[b].was_dirty &&
          blocks[b].requests == 0)
        check_equal (b, false, "after ENOSPC (E10)");
  }
  else if (is_out_of_room (write) && has_any_had_errors ()) /* then either is the answer (W4) */
    limit_use (LIMIT_TOO_FEW);
  else if (write->losses == write->server->losses)
    judge_failure (write, answer, "write");
}

void
oracle_read_begin (struct request *read)
{
  read->begun = tick ();
  FOR_EACH_BLOCK (b, read)
    blocks[b].requests++;
}

/* The mirror may find out that writes are lost only after it has served what was before them. */
static void
judge_older_data (const struct request *read, uint32_t b)
{
  sim_trace ("oracle: block %u has gone back", b);
  limit_use (LIMIT_UNFLUSHED);
  if (!oracle.has_silent_loss)
    oracle.silent_since = tick ();
  oracle.has_silent_loss |= !is_suspect (b) || !blocks[b].is_doubted;
  versions_lose (b);
}

/* 'create --from' lacks the journal= of the server that has died, so all dirty chunks are in doubt.
 * That excuses no later server, which has the journal.
 */
static bool
is_doubted_by_reader (const struct server *s, uint32_t b)
{
  return s->start.is_source && world.is_named && limits_has_crashed () && blocks[b].was_dirty &&
         blocks[b].is_lied && count_right (b, NULL) == 0 && blocks[b].reported > s->begun;
}

static void
judge_sector (const struct request *read, uint32_t sector, uint32_t value)
{
  const uint32_t b = sector / BLOCK_SECTORS;

  if (versions_allow (sector, value, read->begun)) {
    if (!read->server->is_contested && !read->server->start.readonly && status_has_other (NULL) &&
        limits_excuse (b, read->begun) == LIMIT_NONE)
      versions_settle (sector, value, read->begun);
  }
  else if (versions_may_return (sector, value) && limits_excuse (b, read->begun) != LIMIT_NONE) {
    limit_use (LIMIT_UNFLUSHED);
    versions_lose (b);
  }
  else if (versions_may_return (sector, value) && !server_is_superseded (read->server) &&
           (!status_has_other (NULL) || (is_suspect (b) && blocks[b].is_doubted)))
    judge_older_data (read, b);
  else if (is_doubted_by_reader (read->server, b))
    limit_use (LIMIT_DOUBT);
  else if (!let_pass (b, read->begun))
    sim_fail ("wrong data: server %u has %u in sector %u (block %u), whose versions are%s",
              read->server->number, value, sector, b, versions_describe (sector));
}

static bool
may_be_unreadable (const struct request *read)
{
  FOR_EACH_BLOCK (b, read)
    if (blocks[b].was_lost || blocks[b].last_lost > read->begun ||
        limits_excuse (b, read->begun) != LIMIT_NONE ||
        (is_suspect (b) && !versions_is_certain (b, read->begun)))
      return true;
  return false;
}

void
oracle_read_end (const struct request *read, struct answer answer, const unsigned char *data)
{
  for (uint32_t i = 0; answer.ok && data != NULL && i < read->count; i++)
    judge_sector (read, read->sector + i, versions_decode (data + i * SECTOR, read->sector + i));
  FOR_EACH_BLOCK (b, read) {
    blocks[b].requests -= blocks[b].requests > 0;
    if (answer.ok && blocks[b].is_lied && blocks[b].excuse == LIMIT_NONE)
      sim_count ("a block is served right about which a leg has lied");
  }
  if (!answer.ok && may_be_unreadable (read))
    limit_use (LIMIT_NO_GOOD_LEG);
  else if (!answer.ok)
    judge_failure (read, answer, "read");
}

void
oracle_zeroes (const struct request *extent)
{
  for (uint32_t i = 0; i < extent->count; i++)
    judge_sector (extent, extent->sector + i, 0);
}

void
oracle_flush_end (const struct request *flush, struct answer answer, bool is_untold,
                  bool is_excused)
{
  if (!answer.ok && !is_excused)
    judge_failure (flush, answer, "flush");
  if (!answer.ok)
    return;
  if (is_untold)
    sim_fail ("wrong data: a flush succeeds for a client that has not heard of a loss (F1)");
  if (oracle.has_silent_loss && oracle.silent_since < flush->begun)
    sim_fail (
      "wrong data: a flush succeeds, and no loss of acknowledged writes was announced (F1)");
  if (server_is_superseded (flush->server) || flush->server->start.readonly)
    return;
  versions_flushed (flush->begun);
  limits_flushed (flush->begun);
  for (uint32_t b = 0; b < world.blocks; b++)
    FOR_EACH_MEMBER (m) {
      const struct sim_medium *leg =
        m->leg_since != 0 && !may_have_left (m) && blocks[b].written != 0 ? member_leg (m) : NULL;

      if (leg != NULL && m->leg_since < flush->begun && !m->was_full && !blocks[b].was_dirty &&
          !may_differ (b, flush->begun) &&
          !versions_may_match (b, medium_stable_block (leg, leg->leg->offset / BLOCK + b)))
        sim_fail ("wrong data: %s is in sync, and block %u is not durable there after a flush",
                  leg->name, b);
    }
}

/*----------------------------------------------------------------------
 * Servers
 */

/* If the older half has not been written, there is no split brain, and the newer half rules at the
 * next start (S2).  So it may with degraded=yes.  Then its log is written, and check_overwrite
 * guards its data.
 */
static void
admit_newest_copies (const struct server *s)
{
  FOR_EACH_MEMBER (m)
    if (oracle.newest & 1U << (m - world.members) && (!oracle.has_diverged || s->start.degraded) &&
        world.setup != SETUP_MACHINES && member_is_present (m) && member_leg (m) != NULL)
      member_leg (m)->off_limits = NULL;
}

/* On files and disks, that is enough to lose what was not flushed (limit 1). */
static bool
has_crash_met_lost_cache (void)
{
  FOR_EACH_MEMBER (m)
    if (m->belongs && m->has_leg && m->has_lost_cache)
      return limits_has_crashed ();
  return false;
}

void
oracle_start (struct server *s)
{
  s->begun = tick ();
  admit_newest_copies (s);
  oracle.has_written_leg = false;
  oracle.names_changed = sim_names_changed;
  oracle.hidden = NULL;
  FOR_EACH_MEMBER (m) {
    oracle.logs[m - world.members] = logs_read (m, false);
    oracle.hidden = lasting_hides (m) ? m : oracle.hidden;
  }
  if (world.setup == SETUP_MACHINES && server_current () == NULL &&
      sim_now > oracle.ended_at + RECONNECT_WINDOW && !status_has_other (NULL))
    lose_unflushed ();
  if (world.setup != SETUP_MACHINES && (!limits_has_kept_cache () || has_crash_met_lost_cache ()))
    lose_unflushed ();
  limits_start (s);
}

static bool
has_undecided_block (void)
{
  for (uint32_t b = 0; b < world.blocks; b++)
    if (blocks[b].excuse != LIMIT_NONE || blocks[b].was_lost ||
        (blocks[b].is_edited && blocks[b].is_bare))
      return true;
  return false;
}

bool
oracle_excuses_difference (const char *error)
{
  if (!has_undecided_block () || strstr (error, "differ") == NULL)
    return false;
  limit_use (LIMIT_NO_START);
  return true;
}

/* Every machine has been listening for dead-after=, and no server has run in that time, nor has a
 * write of one arrived (Q12).
 */
static bool
are_others_dead (const struct server *s)
{
  const uint64_t enough = (DEAD_AFTER + 1) * SECOND;

  FOR_EACH_SERVER (other)
    if (other != s && other->ended_at + enough > s->begun_at)
      return false;
  FOR_EACH_MEMBER (m)
    if (m->troubled_until + enough > s->begun_at)
      return false;
  return network_last_late_write () + enough <= s->begun_at;
}

/* The program that holds it could be a second server (S4). */
static bool
is_leg_busy (const char *error)
{
  FOR_EACH_MEMBER (m)
    if (m->holder != NULL && !m->is_set_aside && strstr (error, g_strerror (EBUSY)) != NULL)
      return true;
  return false;
}

static void
judge_refusal (const struct server *s, const char *error)
{
  bool is_alone = true, is_missing = false, has_errors = false;
  bool is_misnamed = false; /* a path that is not of the mirror, and has nothing (M2) */

  sim_count ("a start is refused");
  FOR_EACH_SERVER (other)
    is_alone &= other == s || other->ended < s->begun;
  FOR_EACH_MEMBER (m) {
    is_missing |= m->belongs && (m->troubled_until > s->begun_at || !member_is_present (m) ||
                                 m->is_meddled || server_line_misses (m));
    has_errors |= m->belongs && m->troubled_until > s->begun_at;
    is_misnamed |= (m->is_moved && (m->is_pulled || m->is_meddled)) ||
                   (m->kind == MEMBER_LOG && m->is_on_line && !m->belongs && m->is_pulled);
  }
  if (world.setup != SETUP_MACHINES && oracle.has_written_leg)
    sim_fail ("a start writes a leg, and is refused: %s", error);
  if (world.setup != SETUP_MACHINES && !has_errors && sim_names_changed != oracle.names_changed)
    sim_fail ("a start makes or removes a file, and is refused: %s", error);
  if (limits_rollback () != LIMIT_NONE || s->start.copy != NULL || s->is_contested || is_misnamed)
    return;
  if (strstr (error, PREDECESSOR_LIVES) != NULL && !are_others_dead (s))
    return;
  if (s->start.guest != NULL && strstr (error, GUEST_OUTDATED) != NULL)
    return; /* guests.c judges that */
  if (strangers_excuse_refusal (error))
    return;
  if (s->start.is_source && !oracle.logs[s->start.seed - world.members].is_valid)
    return; /* the user has named nothing that leads to the mirror */
  if (world.setup == SETUP_MACHINES ? !s->start.takeover || !is_alone :
                                      is_missing && !server_has_state (s) && !s->start.degraded)
    return;
  if (!status_suffices (s, s->begun) || is_leg_busy (error) ||
      (!world.is_named && !server_line_has_log ()))
    limit_use (LIMIT_TOO_FEW);
  else if (!oracle_excuses_difference (error))
    sim_fail ("it does not start: %s", error);
}

bool
oracle_may_stay_refused (const char *error)
{
  unsigned int meddled = 0, members = 0;
  bool is_left_out = false; /* of the command line, and the others may not know of it */

  FOR_EACH_MEMBER (m)
    if (m->is_moved && m->is_meddled &&
        (strstr (error, "are of different mirrors") != NULL ||
         strstr (error, "is a copy of leg") != NULL ||
         strstr (error, "is not a leg of this mirror") != NULL))
      return true; /* the user names a stranger */
  if (limits_has_forked () && strstr (error, "contradict each other") != NULL) {
    limit_use (LIMIT_DEGRADED);
    return true;
  }

  FOR_EACH_MEMBER (m) {
    meddled += m->is_meddled;
    members += m->belongs && m->has_log;
    is_left_out |= m->belongs && m->has_log && !m->is_on_line;
  }
  if (is_left_out && !world.is_named && strstr (error, "was in use is missing") != NULL) {
    limit_use (LIMIT_TOO_FEW);
    return true;
  }
  if (world.setup == SETUP_MACHINES ? 2 * meddled >= members :
                                      !world.is_named && !server_line_has_log ()) {
    limit_use (LIMIT_TOO_FEW);
    return true;
  }
  if (!(has_undecided_block () && strstr (error, "differ") != NULL) &&
      !(world.has_twins && strstr (error, "may have been swapped") != NULL) &&
      !((meddled > 0 || world.has_wrong_clock) && !status_has_other (NULL)) &&
      limits_rollback () == LIMIT_NONE)
    return false;
  limit_use (LIMIT_NO_START);
  return true;
}

/* By its log before this start, and by more than a dying server leaves behind (Q7). */
static bool
is_ahead (const struct member *m, const struct member *other)
{
  const struct log_view *a = &oracle.logs[m - world.members],
                        *b = &oracle.logs[other - world.members];

  return a->generation > b->generation ||
         (a->generation == b->generation && a->sequence > b->sequence + 1);
}

static bool
is_in_sight (const struct member *m)
{
  return member_is_present (m) && m != oracle.hidden;
}

/* A block that has rotted shows no write that the leg lacks. */
static bool
has_missed (const struct member *m, uint32_t b)
{
  const unsigned char *data = leg_block (m, b);

  for (uint32_t i = 0; data != NULL && i < BLOCK_SECTORS; i++)
    if (versions_decode (data + i * SECTOR, b * BLOCK_SECTORS + i) >= GARBAGE)
      return false;
  return !leg_has_right (m, b);
}

/* A start may find its way past a bad sector in the log of the hidden member. */
static bool
may_have_served (const struct member *m, uint32_t b)
{
  return oracle.hidden != NULL && oracle.hidden != m && leg_has_right (oracle.hidden, b) &&
         !is_ahead (m, oracle.hidden);
}

/* The members that were away during a start from an older state have the only newer data. */
static void
protect_newest_copies (const struct server *s)
{
  FOR_EACH_MEMBER (m)
    if (m->belongs && m->kind == MEMBER_LOG)
      return; /* that may return alone, and tell which leg is right */
  FOR_EACH_MEMBER (m)
    for (uint32_t b = 0;
         !is_in_sight (m) && m->has_log && m->pulled_at <= s->begun_at && b < world.blocks; b++) {
      bool is_only = leg_has_right (m, b) && versions_is_flushed (b) && !may_have_served (m, b);

      FOR_EACH_MEMBER (other)
        is_only &= (!is_in_sight (other) && other->pulled_at <= s->begun_at) ||
                   (has_missed (other, b) && is_ahead (m, other));
      if (is_only) {
        sim_count ("a start goes back, and leaves a newer leg behind");
        if (!member_is_present (m)) /* or else the start may have used it after all */
          member_leg (m)->off_limits = HAS_NEWEST;
        oracle.newest |= 1U << (m - world.members);
      }
    }
}

/* Without degraded= nothing starts while a leg in sync is missing. */
static void
check_complete (const struct server *s)
{
  for (unsigned int i = 0; i < world.num_members; i++)
    if (oracle.in_sync & 1U << i && world.members[i].is_meddled)
      return;
  FOR_EACH_MEMBER (m)
    if (oracle.in_sync & 1U << (m - world.members) && m->is_pulled && m->pulled_at < s->begun_at &&
        !world.is_named && !s->start.degraded && s->start.copy == NULL && !s->start.readonly)
      sim_fail ("it starts although a leg in sync is missing, and nobody said degraded");
}

/* A start can end after that of its successor.  Then it counts as having ended before. */
static uint32_t
rank_start (const struct server *s)
{
  uint32_t serving = tick ();

  FOR_EACH_SERVER (other)
    if (world.setup == SETUP_MACHINES && !other->start.readonly && other->serving > s->begun &&
        other->term > s->term)
      serving = MIN (serving, other->serving - 1);
  return serving;
}

void
oracle_started (struct server *s, const char *error)
{
  if (world.setup != SETUP_MACHINES && has_crash_met_lost_cache ())
    lose_unflushed ();
  if (error != NULL)
    judge_refusal (s, error);
  limits_started (s, error == NULL);
  if (error != NULL)
    return;
  if (s->is_harmless && s->start.if_dead)
    sim_fail ("takeover=if-dead displaces a server that all machines have kept hearing");
  if (s->start.if_dead)
    sim_count ("a start takes over from a dead server");
  check_complete (s);
  s->serving = rank_start (s);
  FOR_EACH_SERVER (other)
    if (other->process->is_alive && other->serving != 0 && other->serving < s->serving) {
      sim_count ("a server starts while an older one runs");
      versions_abandon (other);
    }
  if (limits_rollback () != LIMIT_NONE && !s->start.readonly)
    protect_newest_copies (s);
}

/* Q11: nobody else has begun to commit, and nothing has lately kept the voters from saying so.
 * Maintenance has no clients, and gives way at once (Q14).
 */
static bool
may_have_it_back (const struct server *s)
{
  const uint64_t lately = 4 * SECOND * world.timeout;
  unsigned int troubled = 0, voters = 0;

  if (s->volume == NULL || s->start.is_maintenance ||
      logs_have_term_above (volume_term (s->volume)))
    return false;
  FOR_EACH_SERVER (other)
    if (other != s && other->serving > s->serving)
      return false;
  FOR_EACH_MEMBER (m) {
    voters += m->belongs && m->has_log;
    troubled += m->has_log && (m->is_meddled || m->is_changing || m->is_added || m->is_removed ||
                               !member_is_present (m) || m->troubled_until + lately > sim_now);
  }
  return 2 * troubled < voters;
}

/* Q11: its start has taken so long that an older server may have the volume back. */
static bool
is_too_slow (const struct server *s)
{
  FOR_EACH_SERVER (other)
    if (s->serving == 0 && other->serving != 0 && other->ended > s->begun)
      return sim_now >= s->begun_at + world.timeout * SECOND;
  return false;
}

void
oracle_taken_over (const struct server *s)
{
  sim_count ("a server ends for a higher term");
  if (!s->is_contested && !world.has_dead_claimant && !is_too_slow (s))
    sim_fail ("server %u ends for a takeover, and there was none", s->number);
  if (may_have_it_back (s))
    sim_fail ("promise: server %u ends for a claimant that has committed nothing", s->number);
}

/* On machines the next server has to announce a loss.  Elsewhere the clients go with the server. */
void
oracle_end (const struct server *s, bool in_order)
{
  bool has_lost = !status_is_whole ();

  versions_abandon (s);
  if (server_is_superseded (s) || s->start.readonly || s->start.copy != NULL) {
    if (!server_is_superseded (s))
      limits_end (s, in_order);
    return;
  }
  if (in_order)
    demand_reports (sim_now);
  for (uint32_t b = 0; b < world.blocks; b++) {
    if (blocks[b].owed_since != 0) {
      blocks[b].owed_since = 0;
      blocks[b].reported = tick ();
    }
    if (!in_order && blocks[b].was_misread && count_right (b, NULL) == 0)
      versions_lose (b); /* all legs have lost the write, as if with their caches */
  }
  /* A server without clients leaves it to the next one to announce a loss. */
  const bool may_hide_loss =
    s->start.is_maintenance && (limits_has_crashed () || oracle.has_failed_stop);

  if (!s->start.is_maintenance && s->serving != 0)
    oracle.has_failed_stop = in_order && !status_suffices (s, s->stopped);
  if (in_order && s->serving != 0 && !s->is_contested && status_suffices (s, s->stopped) &&
      (s->losses == 0 || s->has_told) && !may_hide_loss) {
    versions_flushed (s->stopped);
    limits_flushed (s->stopped);
  }
  if (world.setup != SETUP_MACHINES && has_lost) {
    oracle.has_silent_loss = false;
    lose_unflushed ();
  }
  oracle.ended_at = sim_now;
  oracle.in_sync = 0;
  FOR_EACH_MEMBER (m)
    oracle.in_sync |=
      (unsigned int)(in_order && m->leg_since != 0 && m->copies_since != 0 && !m->is_leaving)
      << (m - world.members);
  if (s->serving != 0 && !s->is_contested)
    check_clean_chunks ();
  limits_end (s, in_order);
}

void
oracle_power_cut (const struct sim_machine *machine)
{
  if (world.setup != SETUP_MACHINES && machine == world.host)
    lose_unflushed ();
  oracle_review ();
}

void
oracle_status (struct server *s, const struct dm_mirror_status *status, bool is_whole)
{
  /* The next flush of a leg may be the first to tell of a loss. */
  const bool has_errors = has_any_had_errors ();

  limits_status (status, is_whole);
  if (!status->reconciling)
    demand_reports (sim_now - REPORT_DELAY);
  for (uint32_t b = 0; is_whole && !s->is_contested && b < world.blocks; b++)
    if (blocks[b].written > blocks[b].compared && blocks[b].requests == 0 &&
        (!has_errors || versions_is_flushed (b))) {
      blocks[b].compared = tick ();
      check_equal (b, false, "although the mirror is whole");
    }
}

void
oracle_rested (void)
{
  sim_count ("the mirror rests");
  FOR_EACH_MEMBER (m) {
    const struct log_view view = logs_read (m, true);

    for (uint32_t b = 0; m->copies_since != 0 && b < world.blocks; b++)
      if (logs_is_dirty (&view, b))
        sim_fail ("the chunk of block %u is dirty after a minute of rest (W2, P4)", b);
  }
  check_clean_chunks ();
}

static void
check_labels (void)
{
  FOR_EACH_MEMBER (m)
    if (m->belongs && m->kind == MEMBER_DISK && m->has_log &&
        !(member_has_label (m, false) && member_has_label (m, true)))
      sim_fail ("lost copy: after a scrub a copy of the label of %s is damaged (L10)",
                m->drive->path);
}

void
oracle_scrubbed (const struct damage_list *damage, uint32_t size)
{
  check_labels ();
  demand_reports (sim_now - REPORT_DELAY);
  for (uint32_t b = 0; b < size; b++) {
    struct damage_range range;
    const bool is_listed =
      damage_find (damage, b * BLOCK_SECTORS, BLOCK_SECTORS, DAMAGE_ANY, &range);
    const unsigned char *first = NULL;
    unsigned int legs = 0;

    FOR_EACH_MEMBER (m) {
      const unsigned char *data = leg_block (m, b);

      if (data != NULL && first != NULL && !is_listed && memcmp (data, first, BLOCK) != 0)
        sim_fail ("wrong data: after a scrub the legs differ in block %u, which is not listed", b);
      first = data != NULL ? data : first;
      legs += data != NULL;
    }

    const unsigned int right = count_right (b, NULL);

    if (limits_excuse (b, tick ()) != LIMIT_NONE || !versions_is_certain (b, tick ()) ||
        (is_listed && (blocks[b].is_undecided || blocks[b].has_old_sum ||
                       blocks[b].was_lost_at_crash || (blocks[b].is_bad && blocks[b].was_lost))))
      continue;
    if (right < legs && (right > 0 || !is_listed))
      sim_fail ("wrong data: after a scrub %u of %u legs have block %u right", right, legs, b);
    if (right == legs && is_listed && range.exact)
      sim_fail ("false alarm: after a scrub block %u is listed, which all legs have right", b);
  }
}
