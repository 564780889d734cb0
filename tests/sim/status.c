/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* What the user knows of the members.  Only the status makes something certain; an event, a command
 * or a fault ends that at once.
 */

#include <config.h>

#include <string.h>

#include "dm-mirror/monitor/health.h"
#include "oracle.h"
#include "inspect/membership.h"

static unsigned int doubts, voters;

void
status_reset (void)
{
  doubts = voters = 0;
}

/* A server takes its time to notice, and to act on it. */
void
status_doubt (struct member *m, uint64_t until)
{
  const uint64_t margin = (member_is_remote (m) ? world.timeout + 2 : 1) * SECOND;

  doubts++;
  server_doubt_hearing ();
  if (status_is_whole ())
    oracle_note_whole ();
  FOR_EACH_SERVER (s)
    if (s->process->is_alive && s->serving == 0)
      m->fails_until = MAX (m->fails_until, MAX (until, sim_now));
  m->may_be_rewritten |= m->has_lost_cache && server_current () != NULL;
  m->leg_since = m->copies_since = 0;
  m->troubled_until = MAX (m->troubled_until, until + (server_alive () != NULL ? margin : 0));
  oracle_review ();
}

bool
status_is_whole (void)
{
  FOR_EACH_MEMBER (m)
    if (m->belongs && ((m->has_leg && m->leg_since == 0) || (m->has_log && m->copies_since == 0)))
      return false;
  return true;
}

bool
status_has_other (const struct member *without)
{
  bool has_leg = false, has_log = false;

  FOR_EACH_MEMBER (m)
    if (m != without && !m->is_leaving) {
      has_leg |= m->leg_since != 0 && (!m->has_log || m->copies_since != 0);
      has_log |= m->copies_since != 0;
    }
  return has_leg && has_log;
}

bool
status_suffices (const struct server *s, uint32_t since)
{
  unsigned int legs = 0, copies = 0;

  FOR_EACH_MEMBER (m) {
    const bool has_copies = m->copies_since != 0 && m->copies_since < since && !m->is_leaving;

    copies += has_copies;
    legs +=
      m->leg_since != 0 && m->leg_since < since && !m->is_leaving && (has_copies || !m->has_log);
  }
  return !s->is_contested && legs >= world.quorum && copies > voters / 2;
}

/*----------------------------------------------------------------------
 * Events
 */

void
status_wake (struct server *s)
{
  sim_wake (&s->losses, true);
}

void
status_notice (void *server, const struct notice *notice)
{
  struct server *s = server;

  sim_trace ("event %s: %s", notice_name (notice->kind), notice->message);
  if (s->start.copy != NULL || world.is_doomed)
    return;
  oracle_notice (s, notice);
  if (server_is_superseded (s) || s->start.readonly)
    return;
  FOR_EACH_MEMBER (m)
    if (m->belongs && m->number == notice->leg && notice->leg >= 0 &&
        (notice->kind == NOTICE_LEG_FAILED || notice->kind == NOTICE_LEG_OUT_OF_SYNC ||
         notice->kind == NOTICE_LEG_REMOVED || notice->kind == NOTICE_LEG_CHANGED)) {
      m->may_be_rewritten |= notice->kind == NOTICE_LEG_FAILED;
      m->awaits_choice |= strstr (notice->message, "away at the same time") != NULL &&
                          limits_lack_sums () && oracle_excuses_difference (notice->message);
      status_doubt (m, 0);
    }
  FOR_EACH_MEMBER (m) /* the number of a leg may not be known yet */
    m->may_be_rewritten |= m->number < 0 && notice->kind == NOTICE_LEG_FAILED &&
                           member_is_remote (m) && strstr (notice->name, m->machine->name) != NULL;
  FOR_EACH_MEMBER (m)
    if (m->was_full &&
        (notice->kind == NOTICE_SUMS_COPY_FAILED || notice->kind == NOTICE_LOG_COPY_FAILED))
      status_doubt (m, 0);
  status_wake (s);
  sim_events_tell (notice_name (notice->kind), NULL);
}

/*----------------------------------------------------------------------
 * The status
 */

static bool
is_troubled (const struct server *s, const struct member *m)
{
  return m->troubled_until > sim_now || m->is_changing || !member_is_present (m) ||
         sim_has_dead_device (s->process, m->drive);
}

/* A local device is what the server has open under that name, if anything. */
static struct member *
find_member (const struct server *s, const char *name)
{
  g_autofree char *path = g_strndup (name, strcspn (name, ","));
  const struct sim_medium *open = sim_opened_as (s->process, path);

  if (g_str_has_suffix (name, MEMBERSHIP_NOWHERE))
    return NULL;
  FOR_EACH_MEMBER (m) {
    if (open != NULL && open->drive == m->drive)
      return m;
    if (open != NULL || m->kind == MEMBER_DISK)
      continue;

    g_autofree char *spec = member_spec (m, "");

    if (g_str_has_prefix (path, spec) && strchr ("/.", path[strlen (spec)]) != NULL)
      return m;
  }
  return NULL;
}

static bool
is_number_taken (unsigned int number)
{
  FOR_EACH_MEMBER (m)
    if (m->belongs && m->has_leg && m->number == (int)number)
      return true;
  return false;
}

/* A leg that is not open has the number that it had. */
static const struct dm_mirror_leg_status *
find_leg (const struct dm_mirror_status *status, struct member *const *owners,
          const struct member *m)
{
  const struct dm_mirror_leg_status *found = NULL;

  for (unsigned int i = 0; i < status->num_legs; i++) {
    const struct dm_mirror_leg_status *leg = &status->legs[i];

    if (leg->state != DM_MIRROR_REMOVED && owners[i] == m)
      return leg;
    if (leg->state != DM_MIRROR_REMOVED && owners[i] == NULL && m->belongs &&
        (m->number == (int)leg->number || (m->number < 0 && !is_number_taken (leg->number))))
      found = leg;
  }
  return found;
}

static void
learn_leg (const struct server *s, const struct dm_mirror_status *status,
           struct member *const *owners, struct member *m)
{
  const struct dm_mirror_leg_status *leg = find_leg (status, owners, m);
  const bool is_sound = leg != NULL && leg->state == DM_MIRROR_IN_SYNC && !leg->unreachable &&
                        !leg->unflushed && !is_troubled (s, m) &&
                        (!m->is_meddled || !status->reconciling) &&
                        (member_is_remote (m) || find_member (s, leg->name) == m);

  m->is_reconciled = leg != NULL && leg->state == DM_MIRROR_IN_SYNC && status->reconciling;
  if (m->is_changing)
    return;
  if (m->belongs && leg == NULL)
    sim_trace ("member %u has no leg in the mirror any more", (unsigned int)(m - world.members));
  if (!m->belongs && leg != NULL && m->is_spare)
    sim_count ("a spare takes the place of a leg");
  m->was_in_use |= leg != NULL && leg->state == DM_MIRROR_IN_SYNC;
  m->belongs = leg != NULL;
  m->is_set_aside = leg != NULL && leg->by_user;
  m->number = leg != NULL ? (int)leg->number : -1;
  m->is_leaving = false;
  m->successor = NULL;
  for (unsigned int i = 0; leg != NULL && i < status->num_legs; i++)
    if (status->legs[i].replaces == m->number) {
      m->is_leaving = true;
      m->successor = owners[i];
    }
  if (!is_sound)
    m->leg_since = 0;
  else if (m->leg_since == 0)
    m->leg_since = tick ();
}

static bool
has_copy_in_use (const struct server *s, const struct dm_mirror_status *status,
                 const struct member *m, bool *is_known)
{
  bool in_use = false;

  *is_known = false;
  for (unsigned int i = 0; i < status->log_copies_all; i++)
    if (status->copies[i].place != NULL && find_member (s, status->copies[i].place) == m) {
      *is_known = true;
      in_use |= status->copies[i].in_use;
    }
  return in_use;
}

static void
learn_copies (const struct server *s, const struct dm_mirror_status *status, struct member *m,
              bool is_complete)
{
  bool is_known;
  const bool in_use = has_copy_in_use (s, status, m, &is_known);

  if (!m->has_leg && !m->is_changing && (is_known || is_complete))
    m->belongs = is_known;
  if (m->kind == MEMBER_MACHINE && !m->is_changing &&
      (is_known || (is_complete && (m->is_added || m->is_removed))))
    m->has_log = is_known; /* the command may have been cut short */
  m->is_listed = is_known;
  m->was_in_use |= in_use && !m->has_leg;
  m->was_left_behind &= !in_use;
  if (!m->belongs || !in_use ||
      (status->sum_copies < status->sum_copies_all && limits_is_garbled (m)))
    m->copies_since = 0;
  else if (m->copies_since == 0 && is_complete && !is_troubled (s, m))
    m->copies_since = tick ();
  if (is_complete && m->belongs && m->has_log && !in_use && !is_troubled (s, m) &&
      world.is_ending && !s->has_command)
    sim_fail ("lost copy: the mirror is complete, and does not use the log of member %u",
              (unsigned int)(m - world.members));
}

static bool
has_requests (void)
{
  for (uint32_t b = 0; b < world.blocks; b++)
    if (blocks[b].requests > 0)
      return true;
  return false;
}

static void
learn (struct server *s, const struct dm_mirror_status *status, bool is_complete)
{
  struct member *owners[DM_IO_MAX_REGIONS];

  bool has_one = false;

  for (unsigned int i = 0; i < status->num_legs; i++) {
    owners[i] = find_member (s, status->legs[i].name);
    if (owners[i] != NULL && status->legs[i].state == DM_MIRROR_MISSING &&
        (!owners[i]->has_leg || (owners[i]->is_spare && !owners[i]->belongs)))
      owners[i] = NULL; /* the disk of a log, or a spare, has got its name */
    has_one |= status->legs[i].state == DM_MIRROR_IN_SYNC;
  }
  if (!has_one)
    sim_fail ("no leg is in sync (W4)");
  if (status_is_whole ())
    oracle_note_whole ();
  FOR_EACH_MEMBER (m) {
    if (m->has_leg)
      learn_leg (s, status, owners, m);
    if (m->has_log || m->kind == MEMBER_MACHINE)
      learn_copies (s, status, m, is_complete);
  }
  world.quorum = status->quorum;
  world.is_reconciling = status->reconciling;
  voters = status->log_voters;

  const bool is_whole = is_complete && status_is_whole ();

  FOR_EACH_MEMBER (m) {
    if (is_whole && m->has_lost_cache)
      m->rejoined_at = sim_now;
    if (is_whole)
      m->has_lost_cache = m->is_meddled = m->is_restored = m->is_moved = m->has_lapsed = false;
    m->may_be_rewritten &= !is_whole || has_requests (); /* a read may yet repair its error (R1) */
    m->awaits_choice &= !is_whole;
    m->was_commanded &= !is_whole || m->is_changing;
    if (is_whole && member_leg (m) != NULL && !has_requests ())
      member_leg (m)->was_opaque = false;
    m->was_full &= !is_whole || m->full_until + 10 * SECOND > sim_now;
  }
  oracle_status (s, status, is_whole);
}

bool
status_look (struct server *s)
{
  struct dm_mirror_status status;
  struct health health;
  bool is_complete, is_stale;

  do {
    const unsigned int before = doubts;

    dm_mirror_get_status (volume_mirror (s->volume), &status);
    health_assess (&status, &health);
    is_complete = health.complete;
    is_stale = before != doubts;
    if (!is_stale && !s->is_contested && !s->start.readonly && s->start.copy == NULL)
      learn (s, &status, is_complete);
    else if (s->is_contested && s == server_current ())
      world.quorum = status.quorum; /* a command may have changed it */
    health_clear (&health);
    dm_mirror_status_clear (&status);
  } while (is_stale);
  return is_complete;
}

/* Also when the trouble of a member is over. */
void
status_watch (struct server *s, void *unused)
{
  while (!s->is_stopping) {
    uint64_t next = SIM_NEVER;

    status_look (s);
    FOR_EACH_MEMBER (m)
      if (m->troubled_until > sim_now)
        next = MIN (next, m->troubled_until);
    if (!s->is_stopping)
      sim_block (&s->losses, next, "an event");
  }
}

char *
status_describe (struct server *s)
{
  struct dm_mirror_status status;
  struct health health;

  dm_mirror_get_status (volume_mirror (s->volume), &status);
  health_assess (&status, &health);
  return health_describe (&health, true);
}

/* With OR_CRITICAL, any critical problem counts, too. */
static bool
has_problem (struct server *s, enum health_cause cause, bool or_critical)
{
  struct dm_mirror_status status;
  struct health health;
  bool does = false;

  dm_mirror_get_status (volume_mirror (s->volume), &status);
  health_assess (&status, &health);
  for (unsigned int i = 0; i < health.problems->len; i++)
    does |= health_problem (&health, i)->cause == cause;
  does |= or_critical && health.level == HEALTH_CRITICAL;
  health_clear (&health);
  dm_mirror_status_clear (&status);
  return does;
}

bool
status_rules_out_takeover (struct server *s)
{
  return has_problem (s, HEALTH_NO_TAKEOVER, false);
}

bool
status_allows_takeover (struct server *s)
{
  return !has_problem (s, HEALTH_NO_TAKEOVER, true);
}

int
status_find_stray_leg (struct server *s)
{
  struct dm_mirror_status status;
  int found = -1;

  dm_mirror_get_status (volume_mirror (s->volume), &status);
  for (unsigned int i = 0; i < status.num_legs; i++) {
    bool is_stray =
      status.legs[i].state == DM_MIRROR_FAILED || status.legs[i].state == DM_MIRROR_MISSING;

    FOR_EACH_MEMBER (m)
      is_stray &= !m->belongs || m->number != (int)status.legs[i].number;
    found = is_stray ? (int)status.legs[i].number : found;
  }
  dm_mirror_status_clear (&status);
  return found;
}

char *
status_find_unused_copy (struct server *s)
{
  struct dm_mirror_status status;

  dm_mirror_get_status (volume_mirror (s->volume), &status);

  const char *place = status.concerns[DM_MIRROR_COPIES_UNOPENED];
  unsigned int unused = status.log_copies_unopened;

  for (unsigned int i = 0; i < status.log_copies_all; i++)
    if (status.copies[i].place != NULL && !status.copies[i].in_use) {
      place = status.copies[i].place;
      unused++;
    }

  char *name = unused == 1 ? g_strdup (place) : NULL;
  char *reason = name != NULL ? strstr (name, ": ") : NULL;

  if (reason != NULL)
    *reason = '\0';
  dm_mirror_status_clear (&status);
  return name;
}

bool
status_has_leg_to_add (struct server *s)
{
  struct dm_mirror_status status;
  bool has = false;

  dm_mirror_get_status (volume_mirror (s->volume), &status);
  for (unsigned int i = 0; i < status.num_legs; i++)
    has |= status.legs[i].by_user || status.legs[i].stuck;
  dm_mirror_status_clear (&status);
  return has;
}

bool
status_waits_for_user (struct server *s, const struct member *m)
{
  struct dm_mirror_status status;
  bool waits = false;

  dm_mirror_get_status (volume_mirror (s->volume), &status);
  for (unsigned int i = 0; i < status.num_legs; i++)
    waits |=
      (int)status.legs[i].number == m->number && (status.legs[i].by_user || status.legs[i].stuck);
  dm_mirror_status_clear (&status);
  return waits;
}
