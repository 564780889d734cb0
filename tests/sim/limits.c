/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* When the exceptions begin and end: see limits.h. */

#include <config.h>

#include <string.h>

#include "logs.h"
#include "oracle.h"
#include "snapshots/snapshot-oracle.h"

/* For so long after its last write, a block of a whole mirror is in the recent set (E7). */
#define RECENT (65 * SECOND)

/* Within this time, a whole mirror lets a new leg server begin its recent set. */
#define FIRST_CHECKPOINT (3 * SECOND)

/* So long the state file may lag behind a change of the members. */
#define STATE_LAG SECOND

struct block blocks[MAX_BLOCKS];

static struct {
  bool has_lies;
  bool may_have_lapsed; /* the checksums, ever */
  bool is_recovering;   /* from a crash */
  bool has_journal;     /* that lists all writes since the last flush (E4) */
  uint64_t whole_at;    /* when the mirror was last known to be whole */
  uint32_t flushed;     /* tick at which the last good flush began */
  unsigned int garbled; /* members whose checksums are, anywhere */
  bool may_be_weak;     /* the checksums, until the mirror is whole */
  bool has_fresh_edit;  /* made under the server that runs */
  uint32_t stopped;     /* tick at which a whole mirror was last stopped in order */
  unsigned int crashes; /* since then */
  uint32_t sums_since;  /* tick from which writes get checksums, or 0 */
  uint64_t changed_at;  /* when the members last changed */
  uint64_t generation;  /* of the log, then */
  bool state_lags, has_crashed, has_forked;
  struct log_view newest;             /* that any copy has had */
  enum limit rollback, may_roll_back; /* the second during a start */
} limits;

void
limit_use (enum limit limit)
{
  switch (limit) {
#define X(number, name, is_reported, title)                                                        \
  case number:                                                                                     \
    sim_count ("limit " #number ": " title);                                                       \
    break;
    LIMITS (X)
#undef X
  default:
    g_assert_not_reached ();
  }
}

bool
limit_is_reported (enum limit limit)
{
#define X(number, name, is_reported, title) [number] = (is_reported),
  static const bool table[LIMIT_END] = { LIMITS (X) };
#undef X

  return table[limit];
}

void
limits_reset (void)
{
  memset (&limits, 0, sizeof limits);
  for (uint32_t b = 0; b < world.most_blocks; b++)
    blocks[b] = (struct block){ .is_bare = true };
}

/*----------------------------------------------------------------------
 * What the members have
 */

const unsigned char *
leg_block (const struct member *m, uint32_t block)
{
  const struct sim_medium *leg = m->belongs ? member_leg (m) : NULL;

  return leg != NULL ? medium_block (leg, leg->leg->offset / BLOCK + block) : NULL;
}

bool
leg_has_right (const struct member *m, uint32_t block)
{
  const struct sim_medium *leg = m->belongs ? member_leg (m) : NULL;

  return leg != NULL && !medium_is_bad (leg, leg->leg->offset / BLOCK + block) &&
         versions_match (block, leg_block (m, block));
}

unsigned int
count_right (uint32_t block, const struct member *without)
{
  unsigned int n = 0;

  FOR_EACH_MEMBER (m)
    n += m != without && m->leg_since != 0 && leg_has_right (m, block);
  return n;
}

bool
do_two_agree_wrongly (uint32_t b)
{
  FOR_EACH_MEMBER (m)
    for (const struct member *other = world.members; other < m; other++)
      if (leg_block (m, b) != NULL && leg_block (other, b) != NULL && !leg_has_right (m, b) &&
          memcmp (leg_block (m, b), leg_block (other, b), BLOCK) == 0)
        return true;
  return false;
}

/* Durably, and no leg is about to lie. */
static bool
is_right_everywhere (uint32_t block)
{
  FOR_EACH_MEMBER (m) {
    const struct sim_medium *leg = m->belongs ? member_leg (m) : NULL;

    if (m->belongs && m->has_leg && leg == NULL)
      return false;
    if (leg != NULL &&
        (!leg_has_right (m, block) || medium_is_dirty (leg, leg->leg->offset / BLOCK + block)))
      return false;
  }
  return versions_is_flushed (block);
}

/* The members whose checksums are surely current, and can be read. */
static unsigned int
usable_sums (void)
{
  unsigned int set = 0;

  FOR_EACH_MEMBER (m)
    set |= (m->copies_since != 0) << (m - world.members);
  return set;
}

bool
limits_has_kept_cache (void)
{
  FOR_EACH_MEMBER (m)
    if (m->leg_since != 0 && !m->has_lost_cache && m->kind != MEMBER_EXPORT)
      return true;
  return false;
}

static bool
is_journal_destroyed (void)
{
  bool is_damaged = false;

  FOR_EACH_MEMBER (m) {
    if (m->copies_since != 0 && !m->has_bad_journal)
      return false;
    is_damaged |= m->has_bad_journal;
  }
  return is_damaged;
}

static bool
is_recent (const struct block *block)
{
  return block->written > limits.stopped && block->written_at + RECENT > limits.whole_at;
}

/*----------------------------------------------------------------------
 * Exceptions for a block
 */

static void
excuse (uint32_t b, enum limit limit)
{
  if (blocks[b].excuse == limit || (blocks[b].excuse != LIMIT_NONE && limit_is_reported (limit)))
    return;
  sim_trace ("oracle: limit %d holds for block %u", limit, b);
  blocks[b].excuse = limit;
}

bool
limits_was_under_way (uint32_t b)
{
  return limits.crashes > 1 ||
         ((limits.crashes > 0 || blocks[b].is_doubted) && blocks[b].asked > limits.stopped);
}

/* A leg server that has just rejoined has no recent set yet, and has not seen earlier writes. */
static bool
is_known_to_a_server (const struct block *block)
{
  FOR_EACH_MEMBER (m)
    if (m->leg_since != 0 && !m->has_lost_cache &&
        (m->rejoined_at <= block->written_at ||
         m->rejoined_at + FIRST_CHECKPOINT <= limits.whole_at))
      return true;
  return false;
}

/* E7.  The leg that knows the recent set may fail before it has been asked. */
static bool
is_doubted_after_crash (uint32_t b)
{
  const struct block *block = &blocks[b];

  if (!limits.is_recovering || !block->was_dirty)
    return false;
  if (!limits_has_kept_cache () || (world.setup == SETUP_MACHINES && !is_known_to_a_server (block)))
    return true;
  if (world.setup == SETUP_MACHINES)
    return is_recent (block) &&
           (!versions_is_flushed (b) || block->asked > limits.flushed || block->has_wrong_rest);
  FOR_EACH_MEMBER (m)
    if (m->belongs && m->has_log && (m->has_bad_journal || m->copies_since == 0))
      return true;
  return !limits.has_journal || !versions_is_flushed (b) || block->asked > limits.flushed;
}

/* A full leg has a hole there, and the others are no quorum (E10). */
static bool
is_needed_hole (uint32_t b)
{
  FOR_EACH_MEMBER (m)
    if (m->was_full && leg_block (m, b) != NULL && count_right (b, m) < world.quorum &&
        !medium_is_allocated (member_leg (m), member_leg (m)->leg->offset / BLOCK + b))
      return true;
  return false;
}

/* On machines, a write that finds no quorum has failed once, and is tried again. */
static bool
lacks_quorum (uint32_t b)
{
  unsigned int legs = 0;

  if (world.setup != SETUP_MACHINES || !versions_is_being_written (b))
    return false;
  FOR_EACH_MEMBER (m)
    legs += m->leg_since != 0;
  return legs < world.quorum;
}

void
limits_review_block (uint32_t b, const struct member *misread)
{
  struct block *block = &blocks[b];

  block->is_doubted |= is_doubted_after_crash (b);
  if (block->garbled != 0 && (usable_sums () & ~block->garbled) == 0)
    block->is_bare = block->is_destroyed = true;
  if (block->is_doubted && limits.is_recovering && is_recent (block) && is_journal_destroyed () &&
      !is_right_everywhere (b)) {
    block->is_lied = true;
    excuse (b, LIMIT_SUMS_DESTROYED);
  }
  block->is_lied |= block->is_edited && !status_has_other (NULL);
  if (!block->is_lied && !block->is_bad && !block->is_edited)
    return;

  const bool is_lost = count_right (b, misread) == 0;

  block->was_lost |= is_lost;
  /* Until the legs have been compared, nothing shows that this came after the crash. */
  block->was_lost_at_crash |=
    is_lost && limits.is_recovering && block->was_dirty && do_two_agree_wrongly (b);
  block->is_doubted |= is_lost && lacks_quorum (b);
  if (block->is_edited && block->has_old_sum)
    excuse (b, LIMIT_SUMS_DESTROYED);
  else if (block->is_lied && block->is_bare)
    excuse (b, block->is_destroyed ? LIMIT_SUMS_DESTROYED : LIMIT_NO_CHECKSUM);
  else if (block->is_lied && block->is_doubted &&
           (is_lost || !versions_is_flushed (b) || is_needed_hole (b)))
    excuse (b, LIMIT_DOUBT);
  else if (block->is_lied && (usable_sums () == 0 || limits.may_be_weak))
    excuse (b, LIMIT_SUMS_UNUSABLE);
}

void
limits_note_report (uint32_t b)
{
  FOR_EACH_MEMBER (m)
    if (limits.may_have_lapsed && m->leg_since == 0 && leg_block (m, b) != NULL) {
      limit_use (LIMIT_SUMS_UNUSABLE);
      limits.has_lies = blocks[b].is_undecided = true;
    }
}

void
limits_note_sums_lost (const char *message)
{
  unsigned int sound = usable_sums () & ~limits.garbled;
  const bool lacks_room = strstr (message, "too many wait in memory") != NULL;

  FOR_EACH_MEMBER (m)
    sound &= ~((unsigned int)(m->has_lapsed || (lacks_room && m->was_full)) << (m - world.members));
  if (limits.sums_since != 0 && sound != 0 && limits_rollback () == LIMIT_NONE)
    sim_fail ("lost copy: one of the checksums is in order, and yet %s", message);
  for (uint32_t b = 0; b < world.most_blocks; b++)
    blocks[b].is_bare = blocks[b].is_destroyed = true;
  oracle_review ();
}

void
oracle_review (void)
{
  limits.may_have_lapsed |= limits.sums_since != 0 && usable_sums () == 0;
  for (uint32_t b = 0; b < world.blocks; b++)
    limits_review_block (b, NULL);
}

enum limit
limits_excuse (uint32_t b, uint32_t begun)
{
  const struct block *block = &blocks[b];

  if (limits_rollback () != LIMIT_NONE)
    return limits_rollback ();
  return block->excuse == LIMIT_NONE && block->last_ended > begun ? block->last : block->excuse;
}

/*----------------------------------------------------------------------
 * Faults
 */

void
oracle_lie (uint32_t b)
{
  limits.has_lies = blocks[b].is_lied = true;
  blocks[b].leg_changed = tick ();
  limits_review_block (b, NULL);
}

void
oracle_edit (uint32_t b)
{
  limits.has_lies = blocks[b].is_edited = true;
  limits.has_fresh_edit |= server_alive () != NULL;
  limits_review_block (b, NULL);
}

void
oracle_bad_block (uint32_t b)
{
  limits.has_lies = blocks[b].is_bad = true;
  blocks[b].leg_changed = tick ();
  limits_review_block (b, NULL);
}

bool
oracle_has_lies (void)
{
  return limits.has_lies;
}

void
oracle_garble (const struct member *m, uint32_t first, uint32_t end)
{
  limits.has_lies = true;
  limits.garbled |= 1U << (m - world.members);
  for (uint32_t b = first; b < MIN (end, world.most_blocks); b++)
    blocks[b].garbled |= 1U << (m - world.members);
  oracle_review ();
}

void
oracle_set_back (const struct member *m, uint32_t since)
{
  for (uint32_t b = 0; b < world.blocks; b++)
    if (blocks[b].written > since) {
      blocks[b].set_back |= 1U << (m - world.members);
      blocks[b].rewritten = 0; /* a later flush does not bring its checksum back */
    }
}

/* The cache may drop what the flush has failed to write. */
void
sim_on_failed_flush (const struct sim_medium *medium)
{
  uint64_t offset;

  FOR_EACH_MEMBER (m)
    if (member_sums (m, &offset) == medium)
      oracle_set_back (m, limits.flushed);
}

/* A start that finds only older checksums takes the data for damaged. */
static void
note_older_sums (void)
{
  for (uint32_t b = 0; b < world.blocks; b++)
    if (blocks[b].set_back != 0 && (usable_sums () & ~blocks[b].set_back) == 0) {
      limit_use (LIMIT_SUMS_DESTROYED);
      limits.has_lies = blocks[b].was_lost = blocks[b].has_old_sum = true;
    }
}

void
oracle_sums_mended (void)
{
  for (uint32_t b = 0; b < world.most_blocks; b++)
    blocks[b].garbled = 0;
  limits.garbled = 0;
  FOR_EACH_MEMBER (m)
    m->has_bad_journal = false;
}

void
oracle_drop_sums (void)
{
  limits.sums_since = 0;
  for (uint32_t b = 0; b < world.most_blocks; b++) {
    blocks[b].is_bare = true;
    blocks[b].is_destroyed = false;
  }
  oracle_review ();
}

/*----------------------------------------------------------------------
 * Requests
 */

static bool
covers (const struct request *r, uint32_t b)
{
  return r->sector <= b * BLOCK_SECTORS && (b + 1) * BLOCK_SECTORS <= r->sector + r->count;
}

/* A write to a part of it then leaves it without a checksum (I5). */
static bool
may_be_unreadable_everywhere (uint32_t b)
{
  bool has_errors = blocks[b].is_bad;

  FOR_EACH_MEMBER (m)
    has_errors |= m->has_had_errors && m->leg_since == 0;
  return has_errors && count_right (b, NULL) == 0;
}

/* On machines, a write that all legs refuse is tried again, and so has failed before it ends. */
static bool
is_retried (void)
{
  FOR_EACH_MEMBER (m)
    if (m->belongs && m->has_leg && m->fails_until <= sim_now && m->leg_since != 0)
      return false;
  FOR_EACH_MEMBER (m)
    if (m->belongs && m->has_leg && m->fails_until > sim_now)
      return world.setup == SETUP_MACHINES;
  return false;
}

void
limits_write_begin (const struct request *write)
{
  FOR_EACH_BLOCK (b, write) {
    blocks[b].written = blocks[b].asked = write->begun;
    blocks[b].written_at = sim_now;
    blocks[b].is_bare |= !covers (write, b) && may_be_unreadable_everywhere (b);
    blocks[b].is_doubted |= is_retried ();
    limits_review_block (b, NULL);
  }
}

/* The block has a new content for good. */
static void
renew (uint32_t b)
{
  struct block *block = &blocks[b];

  if (block->excuse != LIMIT_NONE) {
    block->last = block->excuse;
    block->last_ended = tick ();
  }
  block->excuse = LIMIT_NONE;
  block->last_lost = block->was_lost ? tick () : block->last_lost;
  block->reported = block->reported > block->rewritten ? block->reported : 0;
  block->was_lost = block->was_misread = block->was_outvoted = false;
  block->is_undecided = block->has_old_sum = block->has_wrong_rest = block->was_lost_at_crash =
    false;
  block->rewritten = block->set_back = 0;
  block->is_bare &= limits.sums_since == 0 || block->garbled != 0 ||
                    (block->is_destroyed && usable_sums () == 0); /* none has been made anew */
  block->is_destroyed &= block->is_bare;
  if (is_right_everywhere (b))
    block->is_lied = block->is_bad = block->is_edited = false;
  limits_review_block (b, NULL);
}

void
limits_write_end (const struct request *write, bool ok)
{
  FOR_EACH_BLOCK (b, write) {
    struct block *block = &blocks[b];

    block->written = tick ();
    block->written_at = sim_now;
    block->has_taken_write |= ok;
    block->is_doubted |= !ok;
    block->has_wrong_rest |= !covers (write, b) && (block->is_lied || block->is_bad);
    block->is_bare |= !covers (write, b) && may_be_unreadable_everywhere (b);
    if (ok && covers (write, b) && block->leg_changed < write->begun &&
        !(block->is_bad && count_right (b, NULL) == 0) && /* the sector has stayed bad */
        (limits.sums_since < write->begun || !block->is_bare))
      block->rewritten = block->written;
    limits_review_block (b, NULL);
  }
}

void
limits_flushed (uint32_t begun)
{
  limits.flushed = MAX (limits.flushed, begun);
  for (uint32_t b = 0; b < world.blocks; b++)
    if (blocks[b].rewritten != 0 && blocks[b].rewritten < begun &&
        blocks[b].leg_changed < blocks[b].rewritten)
      renew (b);
}

void
limits_loss (void)
{
  for (uint32_t b = 0; b < world.blocks; b++) {
    blocks[b].is_doubted |= blocks[b].written > limits.flushed || versions_is_being_written (b);
    blocks[b].rewritten = 0;
  }
  oracle_review ();
}

/*----------------------------------------------------------------------
 * Going back as a whole
 */

void
oracle_note_logs (void)
{
  FOR_EACH_MEMBER (m) {
    const struct log_view view = logs_read (m, false);

    if (logs_is_newer (&view, &limits.newest))
      limits.newest = view;
  }
}

static bool
lacks_flushed_data (const struct member *m)
{
  for (uint32_t b = 0; leg_block (m, 0) != NULL && b < world.blocks; b++)
    if (!versions_may_match (b, leg_block (m, b)))
      return true;
  return false;
}

/* On machines, any may be out of reach by the time that the start asks it. */
static enum limit
find_rollback_of_machines (void)
{
  unsigned int restored = 0, others = 0;

  FOR_EACH_MEMBER (m) {
    restored += m->belongs && m->is_restored;
    others += m->belongs && !m->is_restored && m->copies_since == 0;
  }
  return restored > 0 && restored + others > 1 ? LIMIT_RESTORED : LIMIT_NONE;
}

void
oracle_note_restore (void)
{
  FOR_EACH_SERVER (s)
    if (world.setup == SETUP_MACHINES && s->process->is_alive && s->serving != 0 &&
        server_is_superseded (s) && limits.rollback == LIMIT_NONE)
      limits.rollback = find_rollback_of_machines ();
}

/* No copy of the log that is there is the newest, and the best of them goes with old data. */
static enum limit
find_rollback (const struct server *s)
{
  bool is_restored = false, lacks_data = false, is_deleted = false;

  if (world.setup == SETUP_MACHINES)
    return find_rollback_of_machines ();
  if (s->start.is_source && s->start.seed->was_left_behind && logs_has_own_changes (s->start.seed))
    return LIMIT_STATE_LAGS;
  FOR_EACH_MEMBER (m) /* nobody has seen how new that was */
    is_deleted |= m->belongs && m->has_log && m->is_meddled && !logs_read (m, false).is_valid;
  FOR_EACH_MEMBER (m) {
    const struct log_view view = logs_read (m, false);

    if (!m->belongs || !member_is_present (m))
      continue;
    if (view.is_valid && !logs_is_newer (&limits.newest, &view) && m->troubled_until <= sim_now &&
        !lasting_hides (m) && !m->is_restored && !(is_deleted && s->start.degraded))
      return LIMIT_NONE;
    is_restored |= m->is_restored;
    lacks_data |= lacks_flushed_data (m);
    if (snapshot_oracle_first () != 0) /* an older log has an older list of them */
      lacks_data |= m->is_restored || is_deleted || logs_is_newer (&limits.newest, &view);
  }
  if (!lacks_data || status_has_other (NULL))
    return LIMIT_NONE;
  if (s->start.degraded)
    return LIMIT_DEGRADED;
  if (is_restored && (!server_has_state (s) || limits.has_crashed))
    return LIMIT_RESTORED;
  return server_has_state (s) && limits.state_lags ? LIMIT_STATE_LAGS : LIMIT_NONE;
}

static bool
lacks_newest_log (void)
{
  FOR_EACH_MEMBER (m) {
    const struct log_view view = logs_read (m, false);

    if (m->belongs && member_is_present (m) && m->troubled_until <= sim_now && !lasting_hides (m) &&
        view.is_valid && !logs_is_newer (&limits.newest, &view))
      return false;
  }
  return true;
}

bool
limits_lack_sums (void)
{
  for (uint32_t b = 0; b < world.blocks; b++)
    if (blocks[b].is_bare)
      return true;
  return false;
}

bool
limits_is_garbled (const struct member *m)
{
  return limits.garbled & 1U << (m - world.members);
}

bool
limits_are_sums_out_of_reach (void)
{
  return limits.garbled != 0 && (usable_sums () & ~limits.garbled) == 0 && !status_is_whole ();
}

bool
limits_has_crashed (void)
{
  return limits.crashes > 0;
}

bool
limits_has_forked (void)
{
  return limits.has_forked;
}

enum limit
limits_rollback (void)
{
  return limits.rollback != LIMIT_NONE ? limits.rollback : limits.may_roll_back;
}

/*----------------------------------------------------------------------
 * Servers
 */

/* Any copy that is there may rule. */
static void
note_dirty_chunks (void)
{
  FOR_EACH_MEMBER (m) {
    const struct log_view view = logs_read (m, false);
    const bool may_rule = m->belongs && (m->copies_since != 0 || !status_has_other (NULL) ||
                                         view.generation >= limits.newest.generation);

    for (uint32_t b = 0; view.is_valid && may_rule && b < world.blocks; b++)
      if (logs_is_dirty (&view, b))
        limits.is_recovering = blocks[b].was_dirty = true;
  }
}

/* A copy of the log is missing, and a leg has none of its own (E6). */
static bool
lacks_log_of_others (void)
{
  bool is_missing = false, has_bare_leg = false;

  FOR_EACH_MEMBER (m) {
    is_missing |= m->belongs && m->has_log && m->copies_since == 0;
    has_bare_leg |= m->belongs && m->has_leg && !m->has_log;
  }
  return is_missing && has_bare_leg && world.setup != SETUP_MACHINES;
}

static void
note_members_in_sight (const struct server *s)
{
  if (lacks_newest_log ()) {
    limits.has_forked |= s->start.degraded;
    FOR_EACH_MEMBER (m)
      m->was_left_behind |= !member_is_present (m) || m->troubled_until > sim_now;
  }
  limits.may_roll_back = find_rollback (s);
  if (limits.may_roll_back != LIMIT_NONE)
    sim_trace ("oracle: limit %d holds for this start", limits.may_roll_back);
}

void
limits_start (const struct server *s)
{
  oracle_note_logs ();
  note_dirty_chunks ();
  note_older_sums ();
  limits.may_be_weak |= lacks_log_of_others ();
  limits.may_have_lapsed |= limits.may_be_weak;
  note_members_in_sight (s);
  oracle_review ();
}

void
oracle_note_pull (void)
{
  FOR_EACH_SERVER (s)
    if (s->process->is_alive && s->start.degraded && s->serving == 0 &&
        limits.may_roll_back == LIMIT_NONE)
      note_members_in_sight (s);
}

/* Outdated checksums say nothing of a page of the table that has never been stored.  It IS_LOST if
 * its server has ended while no copy had room for it.
 */
static void
note_unwritten_blocks (bool is_lost)
{
  static const unsigned char zeroes[BLOCK];

  for (uint32_t b = 0; b < world.blocks; b++)
    if (versions_is_flushed (b) && !versions_match (b, zeroes))
      return;
  for (uint32_t b = 0; b < world.blocks; b++) {
    blocks[b].is_bare |= !blocks[b].has_taken_write;
    blocks[b].is_destroyed |= !blocks[b].has_taken_write && is_lost;
  }
}

static bool
are_all_copies_full (void)
{
  FOR_EACH_MEMBER (m)
    if (m->belongs && m->has_log && m->full_until <= sim_now)
      return false;
  return true;
}

void
limits_started (const struct server *s, bool ok)
{
  limits.may_be_weak |= lacks_log_of_others (); /* it may have gone during the start */
  limits.may_have_lapsed |= limits.may_be_weak;
  if (ok && (usable_sums () == 0 || limits.may_be_weak))
    note_unwritten_blocks (false);
  if (ok && limits.rollback == LIMIT_NONE && !s->start.readonly)
    limits.rollback = limits.may_roll_back;
  if (!ok || !s->start.readonly)
    limits.may_roll_back = LIMIT_NONE;
  if (ok && world.setup == SETUP_MACHINES)
    note_dirty_chunks ();
  limits.changed_at = sim_now;
  oracle_review ();
}

void
limits_end (const struct server *s, bool in_order)
{
  if (s->start.readonly || s->start.copy != NULL) {
    limits.may_roll_back = LIMIT_NONE;
    return;
  }
  oracle_note_logs ();
  if (s->serving == 0)
    limits_started (s, true);
  if (status_is_whole () && !limits.is_recovering)
    limits.whole_at = sim_now;
  limits.has_journal = world.setup != SETUP_MACHINES && !limits.is_recovering && s->serving != 0;
  if (in_order && s->serving != 0 && status_is_whole () && !limits.is_recovering &&
      !s->is_contested) {
    limits.stopped = tick ();
    limits.crashes = 0;
  }
  limits.crashes += !in_order;
  limits.has_crashed = !in_order;
  limits.state_lags = !in_order && (sim_now < limits.changed_at + STATE_LAG ||
                                    limits.newest.generation != limits.generation);
  for (uint32_t b = 0; b < world.blocks; b++) {
    blocks[b].requests = blocks[b].zeroing = 0;
    blocks[b].rewritten = 0;
    blocks[b].was_lost_at_crash |=
      blocks[b].was_lost && !in_order && (is_recent (&blocks[b]) || do_two_agree_wrongly (b));
    blocks[b].is_lied |= blocks[b].is_edited && limits.has_fresh_edit && !in_order; /* unnoticed */
  }
  limits.has_fresh_edit = false;
  if (are_all_copies_full ())
    note_unwritten_blocks (true);
  note_dirty_chunks ();
  oracle_review ();
}

static bool
is_calm (const struct dm_mirror_status *status)
{
  for (unsigned int i = 0; i < status->num_legs; i++)
    if (status->legs[i].unflushed)
      return false;
  FOR_EACH_MEMBER (m)
    if (m->leg_since != 0)
      return !status->reconciling && status->refusing == NULL && usable_sums () != 0;
  return false;
}

void
limits_status (const struct dm_mirror_status *status, bool is_whole)
{
  const bool calm = is_calm (status);

  oracle_note_logs ();
  if (limits.newest.generation != limits.generation)
    limits.changed_at = sim_now;
  limits.generation = limits.newest.generation;
  if (world.integrity && status->integrity && is_whole && limits.sums_since == 0)
    limits.sums_since = tick ();
  oracle_review ();
  limits.is_recovering &= !calm;
  limits.may_be_weak &= !is_whole;
  if (is_whole)
    limits.whole_at = sim_now;
  for (uint32_t b = 0; calm && b < world.blocks; b++) {
    struct block *block = &blocks[b];

    block->was_dirty = false;
    block->set_back = is_whole ? 0 : block->set_back;
    if (block->requests > 0 || block->excuse != LIMIT_NONE || block->was_lost)
      continue;
    block->is_doubted &= status->to_sum != 0 || !versions_is_flushed (b);
    if (is_whole && (uint64_t)b * BLOCK < status->size && limits.sums_since != 0 &&
        !block->is_bad && block->garbled == 0)
      block->is_bare = block->is_destroyed = false;
    if ((block->is_lied || block->is_edited || block->is_bad) && is_right_everywhere (b))
      block->is_lied = block->is_edited = block->is_bad = false;
  }
}

void
oracle_note_whole (void)
{
  if (!limits.is_recovering)
    limits.whole_at = sim_now;
}
