/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* See health.h. */

#include <config.h>

#include <inttypes.h>
#include <stdarg.h>

#include "dm-mirror/monitor/health.h"

static const struct {
  const char *name;
  enum health_level level;
  bool incomplete;
} causes[HEALTH_CAUSES] = {
  [HEALTH_WRITES_REFUSED] = { "writes-refused", HEALTH_CRITICAL, false },
  [HEALTH_LEG_STUCK] = { "leg-stuck", HEALTH_CRITICAL, true },
  [HEALTH_LEG_NOT_IN_SYNC] = { "leg-not-in-sync", HEALTH_WARNING, true },
  [HEALTH_LEG_UNREACHABLE] = { "leg-unreachable", HEALTH_WARNING, true },
  [HEALTH_LEG_UNFLUSHED] = { "leg-unflushed", HEALTH_WARNING, true },
  [HEALTH_LEG_HANGING] = { "leg-hanging", HEALTH_WARNING, false },
  [HEALTH_LEG_SLOW] = { "leg-slow", HEALTH_WARNING, false },
  [HEALTH_LEG_UNRELIABLE] = { "leg-unreliable", HEALTH_WARNING, false },
  [HEALTH_NO_FLUSH] = { "no-flush", HEALTH_WARNING, false },
  [HEALTH_SPACE_LOW] = { "space-low", HEALTH_WARNING, false },
  [HEALTH_RECONCILING] = { "reconciling", HEALTH_WARNING, true },
  [HEALTH_REPLACING] = { "replacing", HEALTH_OK, true },
  [HEALTH_REPLACE_STUCK] = { "replace-stuck", HEALTH_WARNING, true },
  [HEALTH_LOG_COPY_UNUSED] = { "log-copy-unused", HEALTH_WARNING, true },
  [HEALTH_LOG_COPY_UNREACHABLE] = { "log-copy-unreachable", HEALTH_WARNING, true },
  [HEALTH_CHECKSUM_COPY_UNUSED] = { "checksum-copy-unused", HEALTH_WARNING, true },
  [HEALTH_CHECKSUMS_FILLING] = { "checksums-filling", HEALTH_OK, true },
  [HEALTH_DAMAGE_REPAIRABLE] = { "damage-repairable", HEALTH_WARNING, false },
  [HEALTH_DAMAGE_UNDECIDED] = { "damage-undecided", HEALTH_CRITICAL, false },
  [HEALTH_DAMAGE_UNREADABLE] = { "damage-unreadable", HEALTH_CRITICAL, false },
  [HEALTH_DAMAGE_LOST] = { "damage-lost", HEALTH_CRITICAL, false },
  [HEALTH_NO_TAKEOVER] = { "no-takeover", HEALTH_WARNING, false },
  [HEALTH_LABEL_DAMAGED] = { "label-damaged", HEALTH_WARNING, false },
  [HEALTH_SPARE_UNUSABLE] = { "spare-unusable", HEALTH_WARNING, false },
  [HEALTH_STATE_UNWRITABLE] = { "state-unwritable", HEALTH_WARNING, false },
  [HEALTH_DEVICE_FAILED] = { "device-failed", HEALTH_CRITICAL, false },
  [HEALTH_DEVICE_MISUSED] = { "device-misused", HEALTH_WARNING, false },
  [HEALTH_SNAPSHOT_COPYING] = { "snapshot-copying", HEALTH_WARNING, true },
  [HEALTH_SNAPSHOT_DEGRADED] = { "snapshot-degraded", HEALTH_WARNING, false },
  [HEALTH_ROLLING_BACK] = { "rolling-back", HEALTH_CRITICAL, true },
};

const char *
health_level_name (enum health_level level)
{
  static const char *const names[] = {
    [HEALTH_OK] = "ok",
    [HEALTH_WARNING] = "warning",
    [HEALTH_CRITICAL] = "critical",
  };

  return names[level];
}

const char *
health_cause_name (enum health_cause cause)
{
  return causes[cause].name;
}

enum health_level
health_cause_level (enum health_cause cause)
{
  return causes[cause].level;
}

bool
health_cause_holds_wait (enum health_cause cause)
{
  return causes[cause].incomplete;
}

/* What a problem is about. */
struct subject {
  int leg, copy;
  const char *name;
};

static const struct subject the_volume = { .leg = -1, .copy = -1 };

/* The text begins with the subject, unless that is the volume. */
static void G_GNUC_PRINTF (4, 5)
  add (struct health *health, enum health_cause cause, struct subject about, const char *fmt, ...)
{
  GString *const text = g_string_new (NULL);
  struct health_problem problem = { cause, about.leg, about.copy, g_strdup (about.name), NULL };
  unsigned int i = health->problems->len;
  va_list args;

  if (about.leg >= 0)
    g_string_printf (text, "region %d (%s) ", about.leg, about.name);
  else if (about.copy >= 0)
    g_string_printf (text, "log copy %d (%s) ", about.copy, about.name);
  va_start (args, fmt);
  g_string_append_vprintf (text, fmt, args);
  va_end (args);
  problem.text = g_string_free (text, FALSE);

  while (i > 0 && causes[health_problem (health, i - 1)->cause].level < causes[cause].level)
    i--;
  g_array_insert_val (health->problems, i, problem);
  health->level = MAX (health->level, causes[cause].level);
  health->complete = health->complete && !causes[cause].incomplete;
}

/*----------------------------------------------------------------------
 * Legs
 */

/* While a leg in sync is being replaced, the volume has all the copies that it had. */
static bool
is_planned_replacement (const struct dm_mirror_status *status,
                        const struct dm_mirror_leg_status *leg)
{
  for (unsigned int i = 0; i < status->num_legs; i++)
    if ((int)status->legs[i].number == leg->replaces)
      return status->legs[i].state == DM_MIRROR_IN_SYNC && !leg->by_user &&
             leg->state != DM_MIRROR_FAILED && leg->state != DM_MIRROR_MISSING;
  return false;
}

static void
assess_state (struct health *health, const struct dm_mirror_status *status,
              const struct dm_mirror_leg_status *leg, struct subject about)
{
  const char *const state = dm_mirror_state_name (leg->state);
  const char *const colon = leg->reason != NULL ? ": " : "";
  const char *const reason = leg->reason != NULL ? leg->reason : "";

  if (leg->stuck)
    add (health, HEALTH_LEG_STUCK, about, "is %s, and does not come back by itself%s%s", state,
         colon, reason);
  else if (leg->state != DM_MIRROR_IN_SYNC && !is_planned_replacement (status, leg))
    add (health, HEALTH_LEG_NOT_IN_SYNC, about, "is %s%s%s", state, colon, reason);
  if (leg->unreachable)
    add (health, HEALTH_LEG_UNREACHABLE, about, "cannot be reached%s",
         leg->meets_member ?
           ": another leg has its address; if that lasts, stop and start the mirror" :
           "");
  if (leg->unflushed)
    add (health, HEALTH_LEG_UNFLUSHED, about,
         "has failed a flush, so some of its data may not be durable");
}

static void
assess_device (struct health *health, const struct dm_mirror_leg_status *leg, struct subject about,
               uint64_t timeout)
{
  if (!leg->on_server && leg->oldest_request >= health_hanging_after (timeout))
    add (health, HEALTH_LEG_HANGING, about, "has not answered a request for %" PRIu64 " seconds",
         leg->oldest_request / NSEC_PER_SEC);
  if (leg->slow)
    add (health, HEALTH_LEG_SLOW, about,
         "is much slower than the others, and writes wait for it: look at its disk or network, or "
         "mark it write-mostly if that is as it should be");
  if (leg->faults >= HEALTH_FAULTS)
    add (health, HEALTH_LEG_UNRELIABLE, about,
         "has failed, or returned wrong or unreadable blocks, %" PRIu64
         " times in 24 hours: look at its disk, or 'dmioctl replace' it",
         leg->faults);
  if (leg->cannot_flush)
    add (health, HEALTH_NO_FLUSH, about,
         "is on a server that offers neither flush nor FUA, so a power cut there can lose writes");
}

static void
assess_space (struct health *health, const struct dm_mirror_leg_status *leg, struct subject about,
              const struct dm_mirror_status *status)
{
  const char *advice = status->concerns[DM_MIRROR_SPACE_ADVICE] ?: "";

  if (status->refusing != NULL && (leg->is_low || leg->was_full))
    add (health, HEALTH_SPACE_LOW, about,
         "is short of space: free some there, as no trim is done now either%s", advice);
  else if (leg->is_low)
    add (
      health, HEALTH_SPACE_LOW, about,
      "is on a file system with only %" PRIu64 " MiB free (%" PRIu64
      " %%), and writes to new blocks fail when it is full: free space there, or trim the volume%s",
      leg->space.free >> 20, leg->space.free / MAX (leg->space.size / 100, 1), advice);
  else if (leg->was_full)
    add (health, HEALTH_SPACE_LOW, about,
         "has had no room for a write: free space there, raise its quota, or trim the volume%s",
         advice);
}

static void
assess_replace (struct health *health, const struct dm_mirror_status *status,
                const struct dm_mirror_leg_status *leg, struct subject about)
{
  const char *why = leg->stuck || leg->by_user ? "it is not used" : NULL;

  for (unsigned int i = 0; why == NULL && i < status->num_legs; i++)
    if ((int)status->legs[i].number == leg->replaces)
      why = status->legs[i].why_not_replaced;
  if (why == NULL)
    add (health, HEALTH_REPLACING, about, "is to replace region %d", leg->replaces);
  else
    add (health, HEALTH_REPLACE_STUCK, about,
         "cannot replace region %d ('dmioctl replace --cancel %d' gives that up): %s",
         leg->replaces, leg->replaces, why);
}

static void
assess_legs (struct health *health, const struct dm_mirror_status *status)
{
  for (unsigned int i = 0; i < status->num_legs; i++) {
    const struct dm_mirror_leg_status *const leg = &status->legs[i];
    const struct subject about = { (int)leg->number, -1, leg->name };

    assess_state (health, status, leg, about);
    assess_device (health, leg, about, status->timeout);
    assess_space (health, leg, about, status);
    if (leg->replaces >= 0)
      assess_replace (health, status, leg, about);
  }
  if (status->reconciling)
    add (health, HEALTH_RECONCILING, the_volume,
         "%" PRIu64 " bytes may differ between the legs, and are to be reconciled",
         status->to_reconcile);
}

/*----------------------------------------------------------------------
 * Copies and damage
 */

static void
assess_log (struct health *health, const struct dm_mirror_status *status)
{
  for (unsigned int i = 0; i < status->log_copies_all; i++) {
    const struct dm_log_copy_status *const copy = &status->copies[i];
    const struct subject about = { -1, (int)copy->number,
                                   copy->place != NULL ? copy->place : "place not known" };

    if (!copy->in_use)
      add (health, HEALTH_LOG_COPY_UNUSED, about, "is not in use%s",
           copy->is_key_refused    ? ": its machine does not accept the key of this host" :
           copy->is_slow           ? ": it is much slower than the others" :
           copy->timed_out_at != 0 ? ": it has not answered in time" :
                                     "");
    else if (!copy->reachable)
      add (health, HEALTH_LOG_COPY_UNREACHABLE, about, "cannot be reached");
    else if (!copy->on_server && copy->oldest_request >= health_hanging_after (status->timeout))
      add (health, HEALTH_LOG_COPY_UNREACHABLE, about,
           "has not answered a request for %" PRIu64 " seconds",
           copy->oldest_request / NSEC_PER_SEC);
    else if (copy->cannot_flush)
      add (
        health, HEALTH_NO_FLUSH, about,
        "is on a server that offers neither flush nor FUA, so a power cut there can set it back");
  }

  const char *names = status->concerns[DM_MIRROR_COPIES_UNOPENED];

  if (status->log_copies_unopened > 0)
    add (health, HEALTH_LOG_COPY_UNUSED, the_volume,
         "%u of %u copies of the log could not be opened since the start%s%s",
         status->log_copies_unopened, status->log_copies_all + status->log_copies_unopened,
         names != NULL ? ": " : "", names != NULL ? names : "");
}

static void
assess_checksums (struct health *health, const struct dm_mirror_status *status)
{
  unsigned int planned = 0; /* such a leg gets its copy during its resync */

  for (unsigned int i = 0; i < status->num_legs; i++)
    planned += status->legs[i].state != DM_MIRROR_IN_SYNC &&
               is_planned_replacement (status, &status->legs[i]);
  if (status->sum_copies == 0 && status->log_voters != 0 && status->log_copies == 0)
    add (health, HEALTH_CHECKSUM_COPY_UNUSED, the_volume,
         "the checksums wait for a majority, too: bring a machine back");
  else if (status->sum_copies == 0)
    add (health, HEALTH_CHECKSUM_COPY_UNUSED, the_volume,
         "no copy of the checksums %s: mend the cause, which 'dmioctl events' names, or give them "
         "another place with 'dmioctl log add FILE', or give them up with 'dmioctl integrity off'",
         status->sums_refusing ?
           "can be written, so writes and flushes fail (reads are verified while one can be read)" :
           "could be made yet, so nothing is verified, and writes go on without them");
  else if (status->sum_copies + planned < status->sum_copies_all)
    add (health, HEALTH_CHECKSUM_COPY_UNUSED, the_volume,
         "%u of %u copies of the checksums are up to date", status->sum_copies,
         status->sum_copies_all);
  if (status->sums_lack_room)
    add (health, HEALTH_SPACE_LOW, the_volume,
         "some checksums are only in memory, as their file system is full: free space there");
  if (status->to_sum > 0)
    add (health, HEALTH_CHECKSUMS_FILLING, the_volume, "%" PRIu64 " bytes have no checksums yet",
         status->to_sum);
}

static void
assess_damage (struct health *health, const struct dm_mirror_status *status)
{
  static const struct {
    enum health_cause cause;
    const char *text;
  } kinds[DAMAGE_KINDS] = {
    [DAMAGE_REPAIRABLE] = { HEALTH_DAMAGE_REPAIRABLE,
                            "are wrong on some legs: 'dmioctl scrub start --repair' repairs them" },
    [DAMAGE_UNDECIDED] = { HEALTH_DAMAGE_UNDECIDED,
                           "differ between the legs, and nothing shows which is right: write them "
                           "again, or 'dmioctl scrub start --repair-from LEG'" },
    [DAMAGE_UNREADABLE] = { HEALTH_DAMAGE_UNREADABLE,
                            "could not be read from any leg: write them again, or let 'dmioctl "
                            "scrub start' try once more" },
    [DAMAGE_LOST] = { HEALTH_DAMAGE_LOST, "were right on no leg in sync: 'dmioctl scrub start "
                                          "--repair' tries all legs again; "
                                          "else write them again, or use --repair-from LEG" },
  };

  for (unsigned int kind = DAMAGE_KINDS - 1; kind > DAMAGE_NONE; kind--)
    if (status->damaged[kind] > 0)
      add (health, kinds[kind].cause, the_volume, "%s%" PRIu64 " bytes %s%s",
           status->damaged_exactly ? "" : "up to ", status->damaged[kind], kinds[kind].text,
           status->in_sync < status->num_legs ?
             " (but first bring back the other legs, which may have them right)" :
             "");
}

/*----------------------------------------------------------------------
 * Other hosts (H4)
 */

/* The legs or voters that work, as another host would find them. */
struct tally {
  unsigned int shared;
  const char *names[BDEV_SHARED + 1]; /* of one member of each kind */
};

static void
tally (struct tally *t, enum bdev_reach reach, bool works, const char *name)
{
  t->shared += works && reach == BDEV_SHARED;
  if (works || reach == BDEV_UNFENCED)
    t->names[reach] = name != NULL ? name : "a member";
}

static bool
rules_out_takeover (struct health *health, const struct tally *t, unsigned int needed)
{
  const enum bdev_reach cause = t->names[BDEV_UNFENCED] != NULL ? BDEV_UNFENCED :
                                t->names[BDEV_CLOSED] != NULL   ? BDEV_CLOSED :
                                                                  BDEV_LOCAL;
  static const char *const texts[] = {
    [BDEV_LOCAL] = "is on this host, and too few members are on leg servers",
    [BDEV_UNFENCED] = "is on a server that knows no terms",
    [BDEV_CLOSED] = "takes no new connection, as when the key has changed",
  };

  if (t->names[cause] == NULL || (cause != BDEV_UNFENCED && t->shared >= needed))
    return false;
  add (health, HEALTH_NO_TAKEOVER, the_volume, "no other host could take over: %s %s",
       t->names[cause], texts[cause]);
  return true;
}

/* Only a volume with a voter on a leg server is meant for that.  Members that are away are reported
 * by themselves, and so is the lack of a majority.
 */
static void
assess_takeover (struct health *health, const struct dm_mirror_status *status)
{
  struct tally voters = { 0 }, legs = { 0 };

  for (const struct dm_log_copy_status *c = status->copies;
       c < status->copies + status->log_copies_all; c++)
    tally (&voters, c->reach, c->in_use && c->reachable, c->place);
  for (const struct dm_mirror_leg_status *l = status->legs; l < status->legs + status->num_legs;
       l++)
    tally (&legs, l->reach, l->state == DM_MIRROR_IN_SYNC && !l->unreachable, l->name);
  if ((voters.shared > 0 || voters.names[BDEV_CLOSED] != NULL) &&
      !rules_out_takeover (health, &voters, status->log_voters / 2 + 1))
    rules_out_takeover (health, &legs, status->quorum);
}

/*----------------------------------------------------------------------
 * The whole
 */

static void
assess_concerns (struct health *health, const struct dm_mirror_status *status)
{
  static const struct {
    enum dm_mirror_concern concern;
    enum health_cause cause;
  } rows[] = {
    { DM_MIRROR_LABEL_DAMAGED, HEALTH_LABEL_DAMAGED },
    { DM_MIRROR_SPARE_UNUSABLE, HEALTH_SPARE_UNUSABLE },
    { DM_MIRROR_STATE_UNWRITABLE, HEALTH_STATE_UNWRITABLE },
    { DM_MIRROR_DEVICE_FAILED, HEALTH_DEVICE_FAILED },
    { DM_MIRROR_DEVICE_MISUSED, HEALTH_DEVICE_MISUSED },
    { DM_MIRROR_SNAPSHOT_COPYING, HEALTH_SNAPSHOT_COPYING },
    { DM_MIRROR_SNAPSHOT_DEGRADED, HEALTH_SNAPSHOT_DEGRADED },
    { DM_MIRROR_ROLLING_BACK, HEALTH_ROLLING_BACK },
    { DM_MIRROR_VOTE_OWED, HEALTH_LOG_COPY_UNUSED },
  };

  for (size_t i = 0; i < G_N_ELEMENTS (rows); i++)
    if (status->concerns[rows[i].concern] != NULL)
      add (health, rows[i].cause, the_volume, "%s", status->concerns[rows[i].concern]);
}

static void
clear_problem (void *element)
{
  struct health_problem *const problem = element;

  g_free (problem->name);
  g_free (problem->text);
}

void
health_assess (const struct dm_mirror_status *status, struct health *health)
{
  *health = (struct health){
    .level = HEALTH_OK,
    .complete = true,
    .problems = g_array_new (FALSE, FALSE, sizeof (struct health_problem)),
  };
  g_array_set_clear_func (health->problems, clear_problem);
  if (status->refusing != NULL)
    add (health, HEALTH_WRITES_REFUSED, the_volume, "writes %s: %s",
         status->log_voters != 0 ? "wait" : "are refused", status->refusing);
  assess_legs (health, status);
  assess_log (health, status);
  if (status->integrity)
    assess_checksums (health, status);
  assess_damage (health, status);
  if (status->log_voters != 0)
    assess_takeover (health, status);
  assess_concerns (health, status);
}

void
health_clear (struct health *health)
{
  g_clear_pointer (&health->problems, g_array_unref);
}

char *
health_describe (const struct health *health, bool only_incomplete)
{
  GString *const text = g_string_new (NULL);

  for (unsigned int i = 0; i < health->problems->len; i++) {
    const struct health_problem *const problem = health_problem (health, i);

    if (!only_incomplete || causes[problem->cause].incomplete)
      g_string_append_printf (text, "%s%s", text->len > 0 ? "; " : "", problem->text);
  }
  return g_string_free (text, FALSE);
}
