/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The copies of the log that a start opens.
 *
 * Without log= a copy need not be a sidecar: 'dmioctl log add' and 'log move' put them elsewhere.
 * The other copies record the location of one that was added.  Where one was moved away or removed,
 * a symbolic link to another copy is left, so a start finds a copy even if no sidecar is left.  And
 * if somebody has moved a region without its sidecar, that is still where the region was.
 *
 * Once voters have been changed while the mirror ran, the log names them, and log= only has to lead
 * to one of them (Q4).  So no other host needs an edit.
 */

#include <config.h>

#include <string.h>

#include "assemble/judge.h"
#include "assemble/plan-private.h"

#define BIT(number) (UINT64_C (1) << (number))

static bool
is_planned (const struct planner *p, const struct spec *location)
{
  FOR_EACH_PLANNED (copy, p->plan->copies)
    if (plan_meet (p, copy->spec, location))
      return true;
  return false;
}

/* Between files that contradict each other only the state file decides; else the log refuses. */
static bool
has_other_history (struct planner *p, const struct inspection *seen, bool is_named)
{
  if (seen->identity.kind == IDENTITY_LABEL)
    return strcmp (seen->uuid, p->uuid) == 0 && history_is_foreign (p, seen->log, is_named);
  return inspection_is (seen, LOCATION_FILE) && p->own != NULL && seen->log != NULL &&
         strcmp (seen->log->log.uuid, p->uuid) == 0 &&
         log_descriptions_conflict (&seen->log->log, &p->own->log);
}

/* Append the copy at LOCATION, which the log knows as RECORDED; that may be NULL. */
static struct planned_copy *
append (struct planner *p, struct spec *location, const struct spec *recorded,
        enum planned_copy_kind kind, struct spec *leg)
{
  const struct inspection *seen = plan_see (p, location);
  struct planned_copy copy = { spec_ref (location), kind,
                               .leg = leg != NULL ? spec_ref (leg) : NULL };

  if (recorded != NULL && p->plan->log != NULL && !p->is_copied && !p->are_clones)
    copy.known = judge_recorded_copy (p->plan->log, recorded);
  copy.is_superseded = judge_is_superseded (p->seen, seen->log, p->plan->log);
  if (kind != COPY_OWN && p->plan->log != NULL && !copy.is_superseded &&
      has_other_history (p, seen, kind == COPY_NAMED))
    spec_refuse (&copy.left, location,
                 "has another history of this mirror (split brain), and is left as it is; if that "
                 "may be lost, use 'dmioctl log remove' and 'dmioctl log add --overwrite'");
  g_array_append_val (p->plan->copies, copy);
  p->plan->is_provisional |= plan_is_unasked (p, location);
  return PLANNED_COPY (p->plan, p->plan->copies->len - 1);
}

/* The same, but the copy is not opened unless it is on the disk that was RECORDED (L7). */
static void
append_judged (struct planner *p, struct spec *location, const struct spec *recorded,
               enum planned_copy_kind kind)
{
  const bool is_clone = p->plan->log != NULL && history_is_wrong_disk (p, location);
  struct planned_copy *copy = append (p, location, recorded, kind, NULL);
  char *why = p->plan->log == NULL || p->is_copied ?
                NULL :
                judge_copy (p->plan->log, recorded, &copy->known, plan_see (p, location), is_clone,
                            kind == COPY_NAMED && p->given->state.uuid == NULL);

  if (why != NULL) {
    g_free (copy->left);
    copy->left = why;
  }
}

static void
add (struct planner *p, struct spec *location, enum planned_copy_kind kind, struct spec *leg)
{
  if (location != NULL && !is_planned (p, location) && p->plan->copies->len < DM_IO_MAX_REGIONS)
    append (p, location, location, kind, leg);
}

/* An export that has not been connected to yet may have the log. */
static bool
may_have_log (const struct planner *p, const struct spec *location)
{
  const struct inspection *seen = plan_see (p, location);

  return g_strcmp0 (seen->uuid, p->uuid) == 0 || (location->is_uri && !seen->export.is_connected);
}

/* The leg whose own copy the log has at LOCATION; or -1. */
static int
owner_of (const struct planner *p, const struct spec *location)
{
  FOR_EACH_SLOT (i, p->plan->log)
    if (inspection_is_log_of (inspected, p->seen, location, p->plan->log->legs[i].place))
      return (int)i;
  return -1;
}

static struct spec *
follow_disk (struct planner *p, struct spec *location)
{
  const struct identity known = judge_recorded_copy (p->plan->log, location);

  if ((known.kind != IDENTITY_LABEL && known.kind != IDENTITY_DEVICE) ||
      (identity_is_same (&known, &plan_see (p, location)->identity) &&
       !history_is_wrong_disk (p, location)))
    return location;

  struct spec *found = judge_find_disk (inspected, p->seen, inspected_disks (p->seen), location,
                                        &known, history_hardware_record (p));

  return found != NULL ? plan_keep (p, found) : location;
}

/* A copy on a leg's disk belongs to that leg, whichever disk had this device name before. */
static bool
is_on_disk_of_leg (const struct planner *p, const struct spec *location)
{
  const struct inspection *seen = plan_see (p, location);

  return seen->identity.kind == IDENTITY_LABEL && history_has_own_log (p, seen) &&
         membership_slots_of (p->plan->log, &seen->identity) != 0;
}

/* A disk that was removed while it was away still has its own copy. */
static bool
is_on_disk_of_former_leg (const struct planner *p, const struct spec *location)
{
  const struct inspection *seen = plan_see (p, location);

  return seen->identity.kind == IDENTITY_LABEL && seen->log != NULL && seen->log->log.leg >= 0 &&
         log_description_knows_no_more (&seen->log->log, &p->plan->log->log) &&
         membership_slots_of (p->plan->log, &seen->identity) == 0;
}

/* Where the copy with this NUMBER is, or NULL. */
static struct spec *
find_recorded (struct planner *p, unsigned int number)
{
  const struct membership *log = p->plan->log;
  struct spec *location =
    log->log.copies & BIT (number) ? locate_log (p, log->copies[number]) : NULL;

  location = location != NULL ? follow_disk (p, location) : NULL;
  return is_on_disk_of_leg (p, location) || is_on_disk_of_former_leg (p, location) ||
             history_is_wrong_disk (p, location) ?
           NULL :
           location;
}

static bool
has_majority (const struct planner *p)
{
  return p->given->params->log_quorum == LOG_QUORUM_MAJORITY ||
         (p->plan->log != NULL && p->plan->log->log.voters != 0);
}

/* True if the log has recorded a labelled disk at this location, and not an added file. */
static bool
is_log_disk (const struct planner *p, const struct spec *recorded)
{
  return recorded->sector == DISK_LABEL_LOG_SECTOR &&
         judge_recorded_copy (p->plan->log, recorded).kind != IDENTITY_FILE;
}

/* The present locations of the files from 'dmioctl log add', in use or not.  One that holds
 * something else now is no member any more.  The specs belong to the planner.
 */
static GPtrArray *
find_added (struct planner *p)
{
  const bool are_used =
    !p->is_copied && !has_majority (p) && (p->plan->in_sidecars || !p->said_degraded);
  g_auto (GStrv) texts = record_values (are_used ? p->plan->log->log.record : NULL, RECORD_COPY);
  GPtrArray *added = g_ptr_array_new ();

  for (char **text = texts; *text != NULL; text++) {
    struct spec *recorded = plan_keep (p, spec_parse_log (*text, NULL));
    struct spec *location =
      recorded != NULL && !is_log_disk (p, recorded) ? locate_log (p, recorded) : NULL;

    if (location != NULL && (may_have_log (p, location) || !plan_exists (p, location) ||
                             plan_see (p, location)->is_unreadable))
      g_ptr_array_add (added, location);
  }
  return added;
}

/* With degraded=yes only the named legs are used, and so only their own copies. */
void
copies_consider (struct planner *p)
{
  const struct membership *log = p->plan->log;
  g_autoptr (GPtrArray) added = find_added (p);

  for (guint i = 0; i < added->len; i++)
    history_log_at (p, added->pdata[i]);
  for (unsigned int i = 0; i < DM_IO_MAX_REGIONS; i++) {
    const struct spec *location = log->copies[i];

    if (location != NULL && location->is_uri && log->log.super.seats & BIT (i))
      history_log_at (p, location);
    else if (location != NULL && location->sector == DISK_LABEL_LOG_SECTOR &&
             owner_of (p, location) >= 0)
      continue; /* it counts if its disk does */
    else if (location != NULL &&
             (!p->said_degraded || (p->plan->in_sidecars && owner_of (p, location) < 0)))
      history_log_at (p, find_recorded (p, i));
  }
}

/*----------------------------------------------------------------------
 * Copies of legs
 */

/* True if the file of LEG has no writes that the other legs in sync lack, going by another copy
 * than its own.  The first start of a volume has to show that all members work.
 */
static bool
is_dispensable (const struct planner *p, const struct planned_leg *leg)
{
  const struct inspection *seen = plan_see (p, leg->spec);
  const struct membership *log = p->plan->log, *own = plan_see (p, seen->own_log)->log;

  if (leg->slot < 0 || !p->plan->degraded || record_has (log->log.record, RECORD_CREATE, NULL))
    return false;

  const struct log_leg_description *known = &log->log.legs[leg->slot];
  bool has_other = false;

  for (guint i = 0; i < p->finds->len; i++) {
    const struct membership *other = g_array_index (p->finds, struct find, i).log;

    has_other |= other != own && other->log.epoch == log->log.epoch;
  }
  return has_other && (own == NULL || log_description_knows_no_more (&own->log, &log->log)) &&
         inspection_mtime (seen) <= MAX (known->stamp.mtime, known->until);
}

/* The sidecar of a missing file is still worth reading. */
static void
add_own (struct planner *p, const struct planned_leg *leg)
{
  const struct inspection *seen = plan_see (p, leg->spec);
  const enum identity_kind kind =
    leg->slot >= 0 ? p->plan->log->legs[leg->slot].identity.kind : IDENTITY_NONE;

  /* If the file is not the leg, an unreadable sidecar may be anybody's (L7). */
  if (kind == IDENTITY_FILE && plan_see (p, seen->own_log)->is_unreadable &&
      identity_differs (&seen->identity, &p->plan->log->legs[leg->slot].identity))
    return;
  if (seen->own_log != NULL && seen->link == NULL && history_has_own_log (p, seen) &&
      !inspection_is (seen, LOCATION_OTHER) &&
      (inspection_exists (seen) || (kind != IDENTITY_LABEL && kind != IDENTITY_DEVICE)) &&
      !is_planned (p, seen->own_log))
    append (p, seen->own_log, NULL, COPY_OWN, leg->spec)->is_dispensable = is_dispensable (p, leg);
}

/* Is the leg in SLOT planned at another location? */
static bool
has_moved (const struct planner *p, int slot)
{
  const struct membership_leg *known = &p->plan->log->legs[slot];

  FOR_EACH_PLANNED (leg, p->plan->legs)
    if (!leg->is_left && identity_is_same (&plan_see (p, leg->spec)->identity, &known->identity) &&
        strcmp (leg->spec->absolute, known->place->absolute) != 0)
      return true;
  return false;
}

/* A sidecar belongs to its leg: it is left out unless that is planned, at another location. */
static void
add_recorded (struct planner *p, unsigned int number)
{
  const struct membership *log = p->plan->log;
  const int slot = log->log.copies & BIT (number) ? owner_of (p, log->copies[number]) : -1;

  if (slot >= 0 && (log->copies[number]->has_sector || p->is_copied || !has_moved (p, slot)))
    return;

  struct spec *location = find_recorded (p, number);

  /* A missing copy is planned, too, so that the attempt to open it reports the cause. */
  if (location != NULL &&
      (may_have_log (p, location) || !(location->is_uri || plan_exists (p, location))))
    add (p, location, COPY_RECORDED, slot >= 0 ? log->legs[slot].place : NULL);
}

static void
plan_own_copies (struct planner *p)
{
  FOR_EACH_PLANNED (leg, p->plan->legs)
    if (!leg->is_left)
      add_own (p, leg);
}

static void
plan_sidecars (struct planner *p)
{
  plan_own_copies (p);
  FOR_EACH_PLANNED (leg, p->plan->legs)
    if (!leg->is_left)
      add (p, plan_see (p, leg->spec)->link, COPY_LINKED, leg->spec);
  if (p->plan->log == NULL)
    return;
  for (unsigned int i = 0; i < DM_IO_MAX_REGIONS; i++)
    add_recorded (p, i);

  /* The state file, or a sidecar that is no member any more, may have led to it. */
  const struct find *ruling = history_ruling (p);

  if (ruling->log->log.leg < 0)
    add (p, (struct spec *)ruling->location, COPY_RECORDED, NULL);
}

/*----------------------------------------------------------------------
 * With log=
 */

static void
add_named (struct planner *p, struct spec *named)
{
  const struct membership *log = p->is_copied ? NULL : p->plan->log;
  struct spec *location = log != NULL ? follow_disk (p, named) : named;
  const char *removed = log != NULL && p->given->state.uuid != NULL ?
                          record_identity (log->log.record, RECORD_REMOVED, named->absolute) :
                          NULL;

  if (removed != NULL || (log != NULL && is_on_disk_of_leg (p, location)))
    return;
  if (location != NULL && (location == named || !is_planned (p, location)))
    append_judged (p, location, named, COPY_NAMED);
}

/* The number that the copy of our log at LOCATION says it has, as a set; or the empty set. */
static uint64_t
number_of (const struct planner *p, const struct spec *location)
{
  const struct membership *log = plan_see (p, location)->log;

  return log != NULL && log->log.copy >= 0 && strcmp (log->log.uuid, p->uuid) == 0 ?
           BIT (log->log.copy) :
           0;
}

/* Copies that 'dmioctl log add' has made count like those of log=. */
static void
add_unnamed (struct planner *p)
{
  uint64_t unnamed = p->plan->log->log.copies;

  FOR_EACH_PLANNED (copy, p->plan->copies) {
    if (copy->spec->is_uri) /* it may be any of them, at a new address */
      return;
    unnamed &= ~number_of (p, copy->spec);
  }
  for (unsigned int i = 0; i < DM_IO_MAX_REGIONS; i++) {
    const struct spec *recorded = p->plan->log->copies[i];
    const bool is_own =
      recorded != NULL && recorded->sector == DISK_LABEL_LOG_SECTOR && owner_of (p, recorded) >= 0;
    struct spec *location = unnamed & BIT (i) && !is_own ? find_recorded (p, i) : NULL;

    if (location != NULL && (location->is_uri || may_have_log (p, location)))
      add (p, location, COPY_NAMED, NULL);
  }
}

/* The voter that the planned copy I says it is, as a set. */
static uint64_t
voter_of (const struct planner *p, guint i)
{
  return number_of (p, PLANNED_COPY (p->plan, i)->spec) & p->plan->log->log.super.seats;
}

static uint64_t
find_unplanned_voters (const struct planner *p)
{
  uint64_t seats = p->plan->log->log.super.seats;

  for (guint i = 0; i < p->plan->copies->len; i++)
    seats &= ~voter_of (p, i);
  return seats;
}

static void
add_unplanned_voters (struct planner *p, char *const *locations)
{
  for (uint64_t seats = find_unplanned_voters (p); seats != 0; seats &= seats - 1) {
    const char *location = locations[__builtin_ctzll (seats)];

    add (p, location != NULL ? plan_keep (p, spec_parse_log (location, NULL)) : NULL, COPY_VOTER,
         NULL);
  }
}

static void
drop_retired (struct planner *p, char *const *locations)
{
  const uint64_t unplanned = find_unplanned_voters (p);

  for (guint i = p->plan->copies->len; i-- > 0;) {
    const struct spec *spec = PLANNED_COPY (p->plan, i)->spec;
    g_autofree char *location = spec_absolute_text (spec);
    bool is_voter = voter_of (p, i) != 0;

    for (uint64_t left = unplanned; left != 0; left &= left - 1)
      is_voter |= g_strcmp0 (locations[__builtin_ctzll (left)], location) == 0;
    if (is_voter)
      continue;
    plan_remark (p, "log copy '%s': is no voter of the mirror any more, and is ignored",
                 spec->text);
    g_array_remove_index (p->plan->copies, i);
  }
}

/* If a voter is found at another voter's location, the two are assumed to have swapped. */
static void
follow_voters (struct planner *p)
{
  const struct log_description *d = &p->plan->log->log;
  char *locations[DM_IO_MAX_REGIONS];

  memcpy (locations, d->places, sizeof locations);
  add_unplanned_voters (p, locations);
  for (guint i = 0; i < p->plan->copies->len; i++)
    if (voter_of (p, i) != 0) {
      g_autofree char *location = spec_absolute_text (PLANNED_COPY (p->plan, i)->spec);

      log_trade_places (locations, d->super.seats, __builtin_ctzll (voter_of (p, i)), location);
      add_unplanned_voters (p, locations);
    }
  if (!p->plan->is_provisional)
    drop_retired (p, locations);
}

/* A disk that is away may be in the plan under an earlier name, which the user gave. */
static bool
awaits_disk (const struct planner *p, const struct identity *disk)
{
  FOR_EACH_PLANNED (copy, p->plan->copies)
    if (identity_is_same (&copy->known, disk))
      return true;
  return false;
}

/* An absent log disk stays in the plan, so that it is reported, and can be taken back. */
static void
add_log_disks (struct planner *p)
{
  const struct membership *log = p->plan->log;
  g_auto (GStrv) locations = record_values (
    log != NULL && !p->is_copied && !p->are_clones ? log->log.record : NULL, RECORD_COPY);

  for (char **text = locations; *text != NULL && !has_majority (p) && !p->said_degraded; text++) {
    struct spec *recorded = plan_keep (p, spec_parse_log (*text, NULL));
    struct spec *location =
      recorded != NULL && is_log_disk (p, recorded) ? follow_disk (p, recorded) : NULL;

    if (location == NULL || p->plan->copies->len >= DM_IO_MAX_REGIONS)
      continue;

    const struct identity known = judge_recorded_copy (log, recorded);

    if (awaits_disk (p, &known) ||
        (is_planned (p, location) && identity_is_same (&known, &plan_see (p, location)->identity)))
      continue;
    if (is_planned (p, location) ||
        is_on_disk_of_leg (p, location)) /* another member has its name */
      location = plan_keep (p, spec_nowhere (location));
    append_judged (p, location, recorded, COPY_RECORDED);
  }
}

/* Earlier releases do not list the files that were added.  These are the ones to which no link
 * leads, which shows only while all legs are there.
 */
static void
mark_unlisted (struct planner *p)
{
  unsigned long there = 0;

  FOR_EACH_PLANNED (leg, p->plan->legs)
    if (leg->slot >= 0 && !leg->is_left && (leg->spec->is_uri || plan_exists (p, leg->spec)))
      there |= 1UL << leg->slot;
  FOR_EACH_SLOT (i, p->plan->log)
    if (!(there & 1UL << i))
      return;
  FOR_EACH_PLANNED (copy, p->plan->copies)
    copy->is_added |= copy->kind == COPY_RECORDED && copy->leg == NULL &&
                      copy->known.kind == IDENTITY_FILE && may_have_log (p, copy->spec);
}

/* True if the file that was at LOCATION is in the plan under another name. */
static bool
was_renamed (const struct planner *p, const struct spec *location)
{
  const struct identity known = judge_recorded_copy (p->plan->log, location);

  FOR_EACH_PLANNED (copy, p->plan->copies)
    if (!plan_exists (p, location) &&
        identity_is_same (&known, &plan_see (p, copy->spec)->identity))
      return true;
  return false;
}

/* An added file stays in the plan while it is away or unreadable, so that it is taken back. */
static void
add_added (struct planner *p)
{
  if (p->plan->log == NULL)
    return;

  g_autoptr (GPtrArray) added = find_added (p);

  for (guint i = 0; i < added->len; i++) {
    struct spec *location = added->pdata[i];

    if (was_renamed (p, location))
      continue;
    add (p, location, COPY_RECORDED, NULL);
    FOR_EACH_PLANNED (copy, p->plan->copies) {
      if (copy->kind == COPY_OWN || !plan_meet (p, copy->spec, location) ||
          g_ptr_array_find (p->logs, copy->spec, NULL))
        continue;
      copy->is_added = true;
      if (copy->kind == COPY_RECORDED && plan_exists (p, location) && !may_have_log (p, location))
        spec_refuse (&copy->left, location, "cannot be read, and is not used until it can");
    }
  }
  mark_unlisted (p);
}

bool
copies_ask_state_file (struct planner *p)
{
  const GPtrArray *logs = p->given->state.logs;
  const bool asks_others = p->plan->is_provisional;

  for (guint i = 0; i < logs->len && !asks_others; i++)
    if (plan_is_unasked (p, logs->pdata[i]))
      add (p, logs->pdata[i], COPY_RECORDED, NULL);
  return p->plan->is_provisional;
}

void
copies_plan (struct planner *p)
{
  if (p->plan->in_sidecars) {
    plan_sidecars (p);
    add_added (p);
    add_log_disks (p);
    return;
  }
  for (guint i = 0; i < p->logs->len; i++)
    add_named (p, p->logs->pdata[i]);
  plan_own_copies (p);
  if (p->plan->log == NULL)
    return;
  if (!has_majority (p) && !p->said_degraded)
    add_unnamed (p);
  add_added (p);
  add_log_disks (p);
  if (p->given->params->log_quorum == LOG_QUORUM_MAJORITY && p->plan->log->log.super.appointed)
    follow_voters (p);
}
