/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Reports what happens to legs, and whether there are enough of them.  A leg that keeps failing and
 * returning does not flood the server's log, but listeners get every event.
 */

#include <config.h>

#include <inttypes.h>
#include <stdarg.h>

#include "base/failure-log.h"
#include "dm-log/log-rivals.h"
#include "dm-mirror/members/members-private.h"

/*----------------------------------------------------------------------
 * Whether writes are refused
 */

/* The disks among LEGS that must not be written, as their own log copies are out of use (E6). */
static unsigned long
find_lapsed_disks (const struct dm_mirror *m, unsigned long legs)
{
  uint64_t until;

  legs = dm_log_lapsed_legs (m->log, legs, &until);
  FOR_EACH_LEG (i, legs)
    if (bdev_shows_changes (members_bdev (m, i)))
      legs &= ~(1UL << i);
  return legs;
}

/* Why every write would fail now, or NULL. */
static const char *
why_refusing (const struct dm_mirror *m)
{
  const unsigned long legs =
    (members_in_sync (m) & ~members_unflushed (m)) | LOAD (m->members->partial);
  struct dm_sum_status sums = { 0 };
  unsigned int all;

  if (m->log == NULL) {
    FOR_EACH_LEG (i, members_all (m))
      if (members_bdev (m, i)->read_only || bdev_is_away (members_bdev (m, i)))
        return "one region cannot be written, and without a log all have to be";
    return NULL;
  }
  if (dm_log_is_cut_off (m->log))
    return "no majority of the copies of the log can be reached, so reads wait, too";
  if (dm_log_copies (m->log, &all) == 0)
    return dm_log_voters (m->log) == 0 ? "no copy of the log can be written" :
                                         "no majority of the copies of the log can be written";
  if (dm_sum_is_on (m->sums))
    dm_sum_get_status (m->sums, &sums);
  if (sums.refusing)
    return "no copy of the checksums can be written";
  if (members_is_outage (m))
    return "no region in sync can be reached";
  if (mirror_count (m, legs & ~members_offline (m)) < mirror_quorum (m) || dm_log_is_short (m->log))
    return "fewer regions can be relied on than quorum= wants";
  if (COUNT (legs & ~members_offline (m) & ~find_lapsed_disks (m, legs)) < mirror_quorum (m))
    return "the label of a disk that is needed cannot be written";
  return NULL;
}

/* A claimant fences the log first, but this server may hear of the legs first. */
static bool
is_fenced (struct dm_mirror *m)
{
  bool are_legs_fenced = members_written (m) != 0;

  FOR_EACH_LEG (i, members_written (m))
    are_legs_fenced &= bdev_is_outbid (members_bdev (m, i));
  return are_legs_fenced || (m->log != NULL && dm_log_is_fenced (m->log));
}

/* The cause has been logged elsewhere. */
void
members_report_refusal (struct dm_mirror *m)
{
  const char *why = why_refusing (m);
  const struct notice change = { why != NULL ? NOTICE_WRITES_REFUSED : NOTICE_WRITES_RESUMED,
                                 .leg = -1, .message = why != NULL ? why : "writes are done again",
                                 .unlogged = true };

  if (LOAD (m->members->unreported) != 0 && !is_fenced (m))
    members_report_failed (m, __atomic_exchange_n (&m->members->unreported, 0, __ATOMIC_RELAXED) &
                                members_all (m) & ~members_in_sync (m));
  if (why != NULL && is_fenced (m)) /* the takeover is reported */
    return;
  if (__atomic_exchange_n (&m->members->reported_refusal, why != NULL, __ATOMIC_RELAXED) !=
      (why != NULL))
    notice_tell (&m->options.sink, &change);
}

/*----------------------------------------------------------------------
 * One leg
 */

/* REPAIRED and WRONG are sectors. */
static void
count_faults (struct dm_mirror *m, unsigned int leg, uint64_t faults, sector_t repaired,
              sector_t wrong)
{
  struct leg *l = &members_lock_now (m)->legs[leg];

  day_count_add (&l->faults, clock_now (), faults);
  l->repaired += BYTES (repaired);
  l->wrong += BYTES (wrong);
  members_unlock (m);
}

void
members_notify (struct dm_mirror *m, unsigned int leg, enum notice_kind kind, const char *fmt, ...)
{
  const bool of_data =
    kind == NOTICE_LEG_WRONG || kind == NOTICE_DATA_LOST || kind == NOTICE_DATA_CHOSEN;
  const bool may_flood = of_data || kind == NOTICE_LEG_FAILED || kind == NOTICE_LEG_USED ||
                         kind == NOTICE_LEG_RECOVERING || kind == NOTICE_LEG_IN_SYNC;
  struct notice n = { kind, dm_mirror_leg_number (m, leg), .name = members_leg (m, leg)->name };
  va_list args;

  va_start (args, fmt);
  g_autofree char *what = g_strdup_vprintf (fmt, args);
  va_end (args);
  g_autofree char *message = g_strdup_printf ("region %d (%s)%s", n.leg, n.name, what);
  g_autofree char *key = g_strdup_printf ("%u %s", leg, of_data ? "data" : "state");
  const struct ratelimit_message line = { key, .text = message, .level = notice_level (kind) };

  if (kind == NOTICE_LEG_FAILED)
    count_faults (m, leg, 1, 0, 0);
  ratelimit_tick (m->members->lines, clock_now ());
  n.message = message;
  n.unlogged = may_flood && !ratelimit_pass (m->members->lines, &line, clock_now ());
  notice_tell (&m->options.sink, &n);
}

void
members_report (struct dm_mirror *m, unsigned int leg, enum notice_kind kind, const char *fmt, ...)
{
  const unsigned int in_sync = COUNT (members_in_sync (m)), all = COUNT (members_all (m));
  const unsigned int usable = mirror_count (m, members_in_sync (m) | LOAD (m->members->partial));
  const char *meaning = "volume is degraded; writes since now are recorded";
  va_list args;

  va_start (args, fmt);
  g_autofree char *what = g_strdup_vprintf (fmt, args);
  va_end (args);
  if (usable < mirror_quorum (m))
    meaning = m->has_majority ? "these are fewer than quorum=, so writes wait" :
                                "these are fewer than quorum=, so writes are refused";
  else if (usable < mirror_quorum (m) + COUNT (members_unflushed (m)))
    meaning = "legs that may have lost writes do not count for quorum= until these have been "
              "written again";
  else if (in_sync == all)
    meaning = "volume is fully mirrored";
  members_notify (m, leg, kind, " %s: %u of %u legs in sync; %s", what, in_sync, all, meaning);
  members_report_refusal (m);
}

/* A claimant fences the legs one after another, and nothing is wrong with the first.  Its failure
 * is reported only if this server goes on (Q11).
 */
void
members_report_failed (struct dm_mirror *m, unsigned long legs)
{
  FOR_EACH_LEG (i, legs)
    if (bdev_is_outbid (members_bdev (m, i)) && is_fenced (m))
      __atomic_fetch_or (&m->members->unreported, 1UL << i, __ATOMIC_RELAXED);
    else
      members_report (m, i, NOTICE_LEG_FAILED, "has failed");
}

void
members_report_rewritten (struct dm_mirror *m, unsigned int leg, sector_t sector, sector_t count)
{
  count_faults (m, leg, 1, count, 0);
  members_notify (m, leg, NOTICE_LEG_REPAIRED,
                  ": %" PRIu64 " bytes at offset %" PRIu64 " that could not be read have been "
                  "written again",
                  BYTES (count), BYTES (sector));
}

void
members_report_corrected (struct dm_mirror *m, unsigned int leg, sector_t sector, sector_t count,
                          bool by_sum)
{
  count_faults (m, leg, dm_sum_blocks (count), 0, count);
  members_count_wrong (m, leg, sector, count);
  members_notify (m, leg, NOTICE_LEG_WRONG,
                  ": %" PRIu64 " bytes at offset %" PRIu64 " %s, and have been written again",
                  BYTES (count), BYTES (sector),
                  by_sum ? "did not have their checksums" : "were not those of the other regions");
}

void
members_log_failure (struct dm_mirror *m, const struct leg_failure *f, unsigned int leg,
                     const char *consequence)
{
  const struct failure failure = { .number = dm_mirror_leg_number (m, leg),
                                   .name = members_leg (m, leg)->name,
                                   .op = f->op,
                                   .offset = BYTES (f->sector),
                                   .length = BYTES (f->count),
                                   .error = f->errors[leg],
                                   .consequence = consequence };

  /* Else it has been reported already why the leg is not used. */
  if (!bdev_is_released (members_bdev (m, leg)) && !bdev_is_given_up (members_bdev (m, leg)))
    failure_log_add (m->members->failures, &failure);
}

void
members_log_full (struct dm_mirror *m, const struct leg_failure *f)
{
  FOR_EACH_LEG (i, f->legs & members_in_sync (m))
    members_log_failure (m, f, i, "it stays in sync, since too few legs have room");
}

void
members_log_unread (struct dm_mirror *m, unsigned int leg, sector_t sector, sector_t count,
                    int error, const char *consequence)
{
  struct leg_failure failure = { DM_IO_READ, sector, .count = count };

  leg_failure_add (&failure, leg, error);
  members_log_failure (m, &failure, leg, consequence);
}

void
members_report_progress (struct dm_mirror *m)
{
  ratelimit_tick (m->members->lines, clock_now ());
  FOR_EACH_LEG (i, members_recovering (m)) {
    struct leg *l = &members_lock (m)->legs[i];
    const uint64_t left = dm_log_out_of_sync (m->log, i);
    const unsigned int tenths = left < l->to_copy ? (l->to_copy - left) * 10 / l->to_copy : 0;
    const bool is_news = l->state == DM_MIRROR_RECOVERING && tenths > l->tenths && tenths < 10;

    if (is_news)
      l->tenths = tenths;
    members_unlock (m);
    if (is_news)
      members_notify (m, i, NOTICE_LEG_PROGRESS,
                      " is being recovered: %u %% are done, %" PRIu64 " bytes are left",
                      tenths * 10, BYTES (left * dm_log_chunk (m->log)));
  }
}

/*----------------------------------------------------------------------
 * The status.  Called with the lock.
 */

static const char *
reason_of (const struct members *ms, const struct dm_mirror_leg_status *s)
{
  if (ms->legs[s->slot].reason != NULL)
    return ms->legs[s->slot].reason;
  if (s->unreachable)
    return "it cannot be reached";
  if (s->unflushed)
    return "a flush of it has failed, so some of its data may not be durable";
  if (ms->partial & ms->in_doubt & 1UL << s->slot)
    return "it is used, except for chunks where older writes may still land";
  return ms->partial & 1UL << s->slot ?
           "it is used, except for chunks that are yet to be resynced" :
           NULL;
}

static void
get_leg_status (const struct dm_mirror *m, unsigned int leg, struct dm_mirror_leg_status *s)
{
  const struct members *ms = m->members;
  const struct leg *l = &ms->legs[leg];
  struct block_device *bdev = l->member.region.bdev;
  const bool written = l->state == DM_MIRROR_IN_SYNC || l->state == DM_MIRROR_RECOVERING;
  const int next = members_successor (ms, leg);

  *s = (struct dm_mirror_leg_status){
    .number = l->number,
    .slot = leg,
    .name = g_strdup (l->member.name),
    .label = g_strdup (l->label),
    .replaces = l->replaces < 0 ? -1 : (int)ms->legs[l->replaces].number,
    .state = l->state,
    .since = l->since,
    .repaired = l->repaired,
    .wrong = l->wrong,
    .faults = day_count_sum (&l->faults, clock_now ()),
    .oldest_request = bdev != NULL ? request_age_sample (&bdev->age, clock_now ()) : 0,
    .unreachable = written && bdev != NULL && bdev_is_away (bdev),
    .is_outbid = bdev != NULL && bdev_is_outbid (bdev),
    .meets_member = bdev != NULL && bdev_has_met_other (bdev) && LOAD (bdev->has_met_member),
    .unflushed = ms->unflushed & 1UL << leg,
    .cannot_flush = written && bdev != NULL && bdev_cannot_flush (bdev),
    .on_server = bdev != NULL && bdev_is_on_server (bdev),
    .old_server = m->log != NULL && bdev != NULL && bdev_is_on_old_server (bdev),
    .reach = bdev != NULL ? bdev_reach (bdev) : BDEV_LOCAL,
    .by_user = l->by_user,
    .stuck = l->stuck ||
             (l->state == DM_MIRROR_MISSING && !l->given && !(m->options.labelled & 1UL << leg)),
    .out_of_sync = m->log != NULL ? mirror_chunk_bytes (m, dm_log_out_of_sync (m->log, leg)) : 0,
  };
  s->reason = g_strdup (bdev != NULL && bdev_is_pulled (bdev) && !l->by_user ? MEMBERS_PULLED :
                                                                               reason_of (ms, s));
  if (l->by_user && l->why_open != NULL && s->reason != NULL) {
    g_autofree char *reason = s->reason;

    s->reason = g_strdup_printf ("%s; %s", reason, l->why_open);
  }
  if (next >= 0 && ms->legs[next].state == DM_MIRROR_IN_SYNC)
    s->why_not_replaced = g_strdup (l->why_not_replaced);
  if (l->state == DM_MIRROR_RECOVERING)
    s->to_copy = MAX (mirror_chunk_bytes (m, l->to_copy), s->out_of_sync);
}

void
members_get_status (struct dm_mirror *m, struct dm_mirror_status *status)
{
  status->refusing = why_refusing (m);
  FOR_EACH_LEG (i, members_lock_now (m)->all) {
    get_leg_status (m, i, &status->legs[status->num_legs++]);
    status->in_sync += m->members->legs[i].state == DM_MIRROR_IN_SYNC;
  }
  for (unsigned int i = 0; i < DM_MIRROR_CONCERNS; i++)
    status->concerns[i] = m->members->concerns[i];
  members_unlock (m);
}

void
dm_mirror_set_concern (struct dm_mirror *m, enum dm_mirror_concern concern, const char *text)
{
  struct members *ms = members_lock_now (m);
  const bool is_news = g_strcmp0 (ms->concerns[concern], text) != 0;

  ms->concerns[concern] = text != NULL ? g_string_chunk_insert_const (ms->strings, text) : NULL;
  members_unlock (m);
  if (is_news)
    dm_mirror_rouse (m);
}

void
dm_mirror_set_unopened_copies (struct dm_mirror *m, unsigned int copies)
{
  if (__atomic_exchange_n (&m->members->unopened_copies, copies, __ATOMIC_SEQ_CST) != copies)
    dm_mirror_rouse (m);
}

struct dm_mirror_slots
dm_mirror_get_slots (struct dm_mirror *m)
{
  const struct members *ms = members_lock_now (m);
  struct dm_mirror_slots s = { .current_at_start = m->current_at_start };

  FOR_EACH_LEG (i, ms->all) {
    const enum dm_mirror_state state = ms->legs[i].state;

    s.in_sync |= state == DM_MIRROR_IN_SYNC ? 1UL << i : 0;
    s.used |= state == DM_MIRROR_IN_SYNC || state == DM_MIRROR_RECOVERING ? 1UL << i : 0;
    s.out_of_sync |= state == DM_MIRROR_OUT_OF_SYNC ? 1UL << i : 0;
    s.missing |= state == DM_MIRROR_MISSING ? 1UL << i : 0;
    s.by_user |= ms->legs[i].by_user ? 1UL << i : 0;
  }
  s.answering = s.used & ~members_offline (m);
  members_unlock (m);
  return s;
}
