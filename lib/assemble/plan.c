/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Completes a command line from the log: members that it does not name are added, retired legs are
 * taken out, and recorded options apply where it gives none (M1, M2).
 */

#include <config.h>

#include <string.h>

#include "assemble/judge.h"
#include "assemble/plan-private.h"
#include "base/path.h"

static void
clear_leg (void *data)
{
  spec_unref (((struct planned_leg *)data)->spec);
  g_free (((struct planned_leg *)data)->moved);
}

static void
clear_copy (void *data)
{
  struct planned_copy *copy = data;

  spec_unref (copy->spec);
  spec_unref (copy->leg);
  g_free (copy->left);
}

static struct plan *
plan_new (void)
{
  struct plan *plan = g_new0 (struct plan, 1);

  plan->legs = g_array_sized_new (FALSE, FALSE, sizeof (struct planned_leg), 4);
  plan->copies = g_array_sized_new (FALSE, FALSE, sizeof (struct planned_copy), 4);
  plan->remarks = g_ptr_array_new_with_free_func (g_free);
  g_array_set_clear_func (plan->legs, clear_leg);
  g_array_set_clear_func (plan->copies, clear_copy);
  return plan;
}

void
plan_free (struct plan *plan)
{
  if (plan == NULL)
    return;
  g_array_unref (plan->legs);
  g_array_unref (plan->copies);
  g_ptr_array_unref (plan->remarks);
  g_free (plan->refusal);
  g_free (plan);
}

static void
append (struct planner *p, struct spec *region, int slot, bool is_named)
{
  const struct planned_leg leg = { spec_ref (region), slot, .is_named = is_named };

  g_array_append_val (p->plan->legs, leg);
}

static unsigned long
taken_slots (const struct planner *p)
{
  unsigned long slots = 0;

  FOR_EACH_PLANNED (leg, p->plan->legs)
    slots |= leg->slot >= 0 ? 1UL << leg->slot : 0;
  return slots;
}

/*----------------------------------------------------------------------
 * The members
 */

static bool
is_at_old_location (const struct planner *p, const struct spec *region)
{
  FOR_EACH_SLOT (i, p->plan->log)
    if (plan_meet (p, p->plan->log->legs[i].place, region))
      return false;
  return !p->is_copied && !p->are_clones && history_knows_location (p, p->plan->log, region);
}

/* At a location that a leg has left, a region is not that leg, whatever its name= and its own log
 * copy say.
 */
static bool
is_outdated_name (struct planner *p, const struct spec *region)
{
  return (is_at_old_location (p, region) && !locate_has_returned (p, region)) ||
         locate_cloned (p, region) != NULL;
}

/* Is REGION the plain device name of a missing labelled disk?  Its leg is reported instead. */
static bool
is_disk_of_leg (const struct planner *p, const struct spec *region)
{
  FOR_EACH_SLOT (i, p->plan->log) {
    const struct spec *leg = p->plan->log->legs[i].place;

    if (!region->has_sector && leg != NULL && leg->has_sector &&
        strcmp (plan_see (p, leg)->medium->path, plan_see (p, region)->medium->path) == 0)
      return true;
  }
  return false;
}

static void
ignore (struct planner *p, const struct spec *region)
{
  const struct spec *disk = locate_cloned (p, region);
  /* The configuration of a named mirror keeps the device names of its first day. */
  const bool is_first_name =
    p->given->state.uuid != NULL && path_is_among_devices (region->absolute);

  if (disk != NULL)
    plan_remark (p, "region '%s': is a clone of the leg that is at %s now, and is ignored",
                 region->text, disk->absolute);
  else if (!is_disk_of_leg (p, region) && !is_first_name)
    plan_remark (p, "region '%s': is no leg of the mirror any more, and is ignored", region->text);
}

static void
take_named (struct planner *p)
{
  const struct log_description *d = &p->plan->log->log;

  for (guint i = 0; i < p->named->len && p->plan->refusal == NULL; i++) {
    struct spec *region = p->named->pdata[i];
    const int original = region->name == NULL ? locate_original (p, region) : -1;

    if (is_outdated_name (p, region))
      ignore (p, region);
    else if (locate_is_unusable (p, region))
      history_disks (p); /* the leg may be elsewhere; if not, remark_on_disks reports that */
    else if (original >= 0)
      spec_refuse (
        &p->plan->refusal, region,
        "is a copy of leg %u, which is still at %s; name only the mirror, or only the copy",
        d->legs[original].number, d->legs[original].names.id);
    else
      append (p, region, locate_claim (p, region), true);
  }
}

/* Is REGION where a leg once was?  With degraded=yes, which needs no other member, its own log copy
 * is proof enough.
 */
static bool
has_belonged (struct planner *p, const struct spec *region)
{
  const struct membership *own = p->said_degraded ? history_own_log (p, region) : NULL;
  const int slot = own != NULL ? inspection_own_slot (inspected, p->seen, own) : -1;
  const struct spec *leg = slot >= 0 ? own->legs[slot].place : NULL;

  return history_knows_location (p, p->plan->log, region) || locate_moved_slot (p, region) >= 0 ||
         (leg != NULL && leg->sector == region->sector && strcmp (own->log.uuid, p->uuid) == 0);
}

/* Any other region that is no leg stays: the mirror refuses it. */
static void
drop_retired (struct planner *p)
{
  for (guint i = p->plan->legs->len; i-- > 0 && !p->is_copied;) {
    const struct planned_leg *leg = PLANNED_LEG (p->plan, i);
    const unsigned long slots =
      membership_slots_of (p->plan->log, &plan_see (p, leg->spec)->identity);

    if (leg->is_named && leg->slot < 0 && (slots & ~taken_slots (p)) == 0 &&
        has_belonged (p, leg->spec)) {
      ignore (p, leg->spec);
      g_array_remove_index (p->plan->legs, i);
    }
  }
}

static bool
is_other_label (const struct planner *p, unsigned int slot, const struct spec *region)
{
  const struct identity *is = &plan_see (p, region)->identity;

  return !p->said_degraded && is->kind == IDENTITY_LABEL &&
         identity_differs (is, &p->plan->log->legs[slot].identity);
}

static void
add_legs (struct planner *p, struct spec *(*find) (struct planner *p, unsigned int slot))
{
  if (p->said_degraded && p->named->len > 0)
    return;
  FOR_EACH_SLOT (i, p->plan->log) {
    struct spec *region = taken_slots (p) & 1UL << i ? NULL : find (p, i);

    /* Another disk is left as it is, and the leg is waited for. */
    if (region != NULL && (!is_outdated_name (p, region) || is_other_label (p, i, region)))
      append (p, region, (int)i, false);
  }
}

/* A replica has left LOCATION.  That is planned if an absent leg gets it in exchange (Q8). */
static void
offer_vacated (struct planner *p, struct spec *location)
{
  const guint last = p->plan->legs->len;

  append (p, location, -1, false);
  match_legs (p, true);
  if (PLANNED_LEG (p->plan, last)->slot < 0)
    g_array_remove_index (p->plan->legs, last);
}

/* Machines may have exchanged their addresses: a leg that is not found may be where another was. */
static void
add_other_addresses (struct planner *p)
{
  bool lacks_leg = false;

  FOR_EACH_SLOT (i, p->plan->log)
    lacks_leg |= !(taken_slots (p) & 1UL << i);
  FOR_EACH_SLOT (i, p->plan->log) {
    struct spec *location = lacks_leg && !p->said_degraded ? locate_expected (p, i) : NULL;
    const struct inspection *seen =
      location != NULL && location->is_uri ? plan_see (p, location) : NULL;
    const int slot =
      seen != NULL ?
        g_bit_nth_lsf (membership_slots_of (p->plan->log, &seen->identity) & ~taken_slots (p), -1) :
        -1;

    if (seen != NULL && (!seen->export.is_tried || slot >= 0))
      append (p, location, slot, false);
    else if (seen != NULL && taken_slots (p) & 1UL << i)
      offer_vacated (p, location);
  }
}

/* True if REGION is the file of the leg in SLOT as the mirror has left it: it has the identity and
 * the stamp, no mtime window is open (S4), and its own log copy names no other leg.
 */
static bool
is_untouched (struct planner *p, unsigned int slot, const struct spec *region)
{
  const struct log_leg_description *known = &p->plan->log->log.legs[slot];
  const struct inspection *seen = plan_see (p, region);
  const struct membership *own = history_own_log (p, region);

  return inspection_is (seen, LOCATION_FILE) &&
         identity_is_same (&seen->identity, &p->plan->log->legs[slot].identity) &&
         known->stamp.valid && known->until == 0 && inspection_mtime (seen) == known->stamp.mtime &&
         (uint64_t)seen->medium->st.st_size == known->stamp.size &&
         (own == NULL || own->log.leg < 0 || own->log.leg == (int)slot);
}

/* Give SLOT to the untouched file of its leg, if that has got the slot of one of its TWINS. */
static void
exchange_twins (struct planner *p, unsigned int slot, unsigned long twins)
{
  struct planned_leg *holder = NULL, *untouched = NULL;

  FOR_EACH_PLANNED (leg, p->plan->legs)
    if (leg->slot == (int)slot)
      holder = leg;
    else if (leg->slot >= 0 && twins & 1UL << leg->slot && is_untouched (p, slot, leg->spec) &&
             !is_untouched (p, leg->slot, leg->spec))
      untouched = leg;
  if (holder != NULL && untouched != NULL && !is_untouched (p, slot, holder->spec)) {
    holder->slot = untouched->slot;
    untouched->slot = (int)slot;
  }
}

/* Files with one identity have got their slots by name or location, unless their own log copies
 * tell them apart.  But a file in the wrong slot passes for changed, so the stamps overrule that.
 * Not if one of the legs is stale: mtimes may match by chance.
 */
static void
sort_twins (struct planner *p)
{
  const struct membership *log = p->plan->log;
  unsigned long stale = 0;

  FOR_EACH_SLOT (i, log)
    stale |= log->log.legs[i].state != DM_LOG_IN_SYNC ? 1UL << i : 0;
  FOR_EACH_SLOT (i, log) {
    const unsigned long twins = membership_slots_of (log, &log->legs[i].identity);

    if ((twins & stale) == 0)
      exchange_twins (p, i, twins);
  }
}

/* The leg itself, wherever it is, takes precedence over whatever is at its recorded location.  The
 * members that are found may have a newer log, which lists other members, so this repeats.
 */
static void
find_members (struct planner *p)
{
  const struct membership *before;

  do {
    before = p->plan->log;
    g_array_set_size (p->plan->legs, 0);
    g_ptr_array_set_size (p->plan->remarks, 0);
    take_named (p);
    match_legs (p, false);
    add_legs (p, locate_leg);
    match_legs (p, true);
    drop_retired (p);
    add_legs (p, locate_expected);
    add_other_addresses (p);
    FOR_EACH_PLANNED (leg, p->plan->legs)
      history_own_log (p, leg->spec);
    copies_consider (p);
    if (before->log.lacks_names && history_ruling (p)->location->sector == DISK_LABEL_LOG_SECTOR)
      history_disks (p); /* this copy cannot say which disks to look for */
    p->plan->log = history_ruling (p)->log;
  } while (p->plan->log != before && p->plan->refusal == NULL);
}

/*----------------------------------------------------------------------
 * What is left as it is (L8)
 */

/* The gate opens no other disk than the recorded one, unless the user has just named it. */
static bool
is_other_disk (const struct planner *p, const struct planned_leg *leg)
{
  const struct inspection *seen = plan_see (p, leg->spec);
  const struct identity *known = &p->plan->log->legs[leg->slot].identity;

  if (!inspection_is (seen, LOCATION_DISK) || !identity_differs (&seen->identity, known))
    return false;
  return seen->identity.kind == IDENTITY_LABEL || known->kind == IDENTITY_LABEL || !leg->is_named ||
         p->given->state.uuid != NULL;
}

/* Another server of this volume would have written its term and a new epoch to the leg's OWN log
 * copy, and would hold the lock of a log copy in a file.
 */
static bool
may_be_busy (const struct membership *log, const struct planned_leg *leg,
             const struct membership *own)
{
  return !leg->spec->is_uri && log->log.legs[leg->slot].state != DM_LOG_IN_SYNC &&
         !judge_was_served_since (log, own) &&
         (own == NULL || log_description_follows (&log->log, own->log.generation, own->log.epoch));
}

static void
settle_legs (struct planner *p)
{
  if (p->plan->legs->len > DM_IO_MAX_REGIONS)
    g_array_set_size (p->plan->legs, DM_IO_MAX_REGIONS);
  FOR_EACH_PLANNED (leg, p->plan->legs)
    if (leg->slot >= 0) {
      const struct membership *own = history_own_log (p, leg->spec);
      const bool is_foreign = history_is_foreign (p, own, leg->is_named);

      leg->may_be_busy = may_be_busy (p->plan->log, leg, own);
      leg->has_returned = is_at_old_location (p, leg->spec);
      leg->is_left = is_foreign || is_other_disk (p, leg) || locate_is_unusable (p, leg->spec);
      /* A server that can write reports a labelled disk when it tries to take that back. */
      if (is_foreign && strcmp (own->log.uuid, p->uuid) == 0 &&
          (p->given->params->readonly || plan_see (p, leg->spec)->identity.kind != IDENTITY_LABEL))
        plan_remark (
          p, "region '%s': has another history of this mirror (split brain), and is left as it is",
          leg->spec->text);
      plan_keep (p, spec_ref (leg->spec));
      spec_inherit (&leg->spec, p->plan->log->log.legs[leg->slot].names.options, !leg->is_named);
    }
}

/* Returns true if the leg in SLOT is used, or may be when its server is asked. */
static bool
is_there (const struct planner *p, unsigned int slot, bool or_left)
{
  FOR_EACH_PLANNED (leg, p->plan->legs)
    if (leg->slot == (int)slot && (or_left || !leg->is_left))
      return leg->spec->is_uri || plan_exists (p, leg->spec);
  return false;
}

static bool
is_planned (const struct planner *p, const struct spec *region)
{
  FOR_EACH_PLANNED (leg, p->plan->legs)
    if (inspections_share_medium (plan_see (p, leg->spec), plan_see (p, region)))
      return true;
  return false;
}

/* Report the disks that a search has found, and that could stand in for a missing leg. */
static void
remark_on_disks (struct planner *p)
{
  bool has_any = false; /* without one, the start is refused before the legs are reported */

  FOR_EACH_SLOT (i, p->plan->log)
    has_any |= is_there (p, i, false) && p->plan->log->log.legs[i].state == DM_LOG_IN_SYNC;
  if (!has_any)
    history_disks (p);
  for (guint i = 0; p->disks != NULL && !p->are_clones && i < p->disks->len; i++) {
    const struct spec *region = p->disks->pdata[i];
    const struct inspection *seen = plan_see (p, region);
    const int slot = g_bit_nth_lsf (membership_slots_of (p->plan->log, &seen->identity), -1);

    if (slot >= 0 && !is_there (p, slot, false) && (!is_planned (p, region) || !has_any))
      g_ptr_array_add (p->plan->remarks,
                       judge_why_left (p->plan->log, slot, seen, history_own_log (p, region),
                                       history_hardware (p, seen) == HARDWARE_OTHER));
  }
  if (!has_any && p->plan->remarks->len > 0)
    plan_remark (p, "to serve disks that are on other hardware, use 'dmioctl import' (after "
                    "'dmioctl destroy', for a known mirror)");
}

/*----------------------------------------------------------------------
 * Refusals
 */

/* True if only labelled disks are named, in this very command, and the plan would use none of them.
 */
static bool
outranks_named (struct planner *p)
{
  FOR_EACH_PLANNED (leg, p->plan->legs)
    if (leg->is_named && !leg->is_left)
      return false;
  for (guint i = 0; i < p->named->len; i++) {
    const struct membership *own = history_own_log (p, p->named->pdata[i]);

    if (plan_see (p, p->named->pdata[i])->identity.kind != IDENTITY_LABEL || own == NULL ||
        membership_slots_of (p->plan->log, &plan_see (p, p->named->pdata[i])->identity) == 0)
      return false;
  }
  return p->named->len > 0 && p->given->state.uuid == NULL;
}

static bool
names_clones (struct planner *p)
{
  for (guint i = 0; i < p->named->len; i++)
    if (history_hardware (p, plan_see (p, p->named->pdata[i])) != HARDWARE_OTHER &&
        locate_cloned (p, p->named->pdata[i]) == NULL)
      return false;
  return true;
}

static void
refuse_old_image (struct planner *p)
{
  const struct spec *named = p->named->pdata[0];

  spec_refuse (
    &p->plan->refusal, named,
    "is an older image of its leg, or holds something else now, and the mirror has gone on "
    "at %s; name that disk to serve the mirror, or take it away to serve the image",
    history_ruling (p)->location->absolute);
}

/* Refuse a disk that another host has served since this host did, as it may be a clone. */
static void
check_not_ahead (struct planner *p)
{
  const struct state_file *state = &p->given->state;
  const struct find *f = history_ruling (p);
  const enum record_hardware hardware = history_hardware (p, f->leg);

  if (state->uuid == NULL || f->leg == NULL || f->leg->identity.kind != IDENTITY_LABEL ||
      p->plan->refusal != NULL || state->progress.owner[0] == '\0' ||
      (f->log->log.sequence <= state->progress.sequence && hardware != HARDWARE_OTHER) ||
      strcmp (f->log->log.term.owner, state->progress.owner) == 0 || hardware == HARDWARE_SAME ||
      (hardware == HARDWARE_NOT_KNOWN && term_is_of_host (&f->log->log.term, p->given->host)))
    return;
  refuse (
    &p->plan->refusal,
    "%s has been served on host %s since this host last served the mirror, and may be a clone.  "
    "To go on with the disks of this host, take it away or use 'dmioctl label clear %s'; to go "
    "on with what it holds, use 'dmioctl destroy' and 'dmioctl import %s' (or remove state=%s)",
    f->location->absolute, term_host (&f->log->log.term), f->location->absolute,
    f->location->absolute, p->given->params->state);
}

/* The only current disk may be in another enclosure, while a stale one is on its own hardware. */
static void
check_none_is_newer (struct planner *p)
{
  const struct membership *log = p->plan->log;
  const struct state_file *state = &p->given->state;

  if (p->are_clones || p->said_degraded ||
      (state->uuid != NULL && state_file_is_reached (state, &log->log)))
    return;
  for (guint i = 0; p->disks != NULL && i < p->disks->len; i++) {
    const struct spec *disk = p->disks->pdata[i];
    const struct membership *own = history_own_log (p, disk);
    const int slot = g_bit_nth_lsf (membership_slots_of (log, &plan_see (p, disk)->identity), -1);

    if (own != NULL && slot >= 0 && !is_there (p, slot, false) && history_is_wrong_disk (p, disk) &&
        log_description_knows_no_more (&log->log, &own->log) &&
        !log_description_knows_no_more (&own->log, &log->log))
      refuse (&p->plan->refusal,
              "%s has later writes than the other disks, but is on other hardware than before.  If "
              "it was moved or rescued, use "
              "'dmioctl import %s' (after 'dmioctl destroy', for a known mirror); if it is a "
              "clone, take it away",
              disk->absolute, disk->absolute);
  }
}

/* The state file would be overwritten, and its mirror would not start any more (L7). */
static void
check_state_is_ours (struct planner *p)
{
  const GPtrArray *regions = p->given->state.regions;

  for (guint i = 0; i < regions->len && p->is_copied && p->plan->refusal == NULL; i++) {
    const struct spec *region = regions->pdata[i];
    const struct inspection *seen = plan_see (p, region);

    if (inspection_exists (seen) && !is_planned (p, region) &&
        (!p->plan->in_sidecars || strcmp (plan_see (p, seen->own_log)->uuid, p->uuid) == 0))
      refuse (&p->plan->refusal,
              "state=%s: belongs to the mirror at %s, of which this is a copy; name another file",
              p->given->params->state, region->absolute);
  }
}

/* Refuse members that lack writes which, by the state file, this host has served (S2). */
static void
check_not_outdated (struct planner *p)
{
  const struct params *params = p->given->params;

  if (params->degraded_auto && p->own == NULL &&
      !state_file_is_reached (&p->given->state, &p->plan->log->log))
    refuse (
      &p->plan->refusal,
      "the members that are there are outdated: state=%s shows that the mirror went on without "
      "them, or they are old images; bring back the others, or remove that file to give up what "
      "only those have (for a named mirror: 'dmioctl destroy', and 'dmioctl import' of a leg "
      "that is there)",
      params->state);
}

/*----------------------------------------------------------------------
 * The plan
 */

static void
plan_without_log (struct planner *p)
{
  const struct params *params = p->given->params;
  const char *wanted = params->volume != NULL ? params->volume : p->given->state.uuid;
  const struct spec *first = p->named->len > 0 ? p->named->pdata[0] : NULL;

  p->plan->is_waiting = p->logs->len == 0 && params->init == INIT_NOT_SAID;

  /* Without log=, no region is opened until a log says that it is a leg (L7). */
  if (p->logs->len == 0 && copies_ask_state_file (p))
    return;
  for (guint i = 0; i < p->named->len; i++)
    append (p, p->named->pdata[i], -1, true);
  copies_plan (p);
  copies_ask_state_file (p);
  if (wanted != NULL && p->logs->len == 0)
    refuse (
      &p->plan->refusal,
      "no member of mirror %s was found%s%s; bring one back, or name its place ('dmioctl "
      "examine' shows whose leg a file or disk is).  If all copies of the log are lost, 'dmioctl "
      "create --from LEG' makes a new mirror",
      wanted, first != NULL ? ", such as " : "", first != NULL ? first->text : "");
}

static void
plan_with_log (struct planner *p)
{
  struct plan *plan = p->plan;

  history_choose_side (p);
  plan->log = history_ruling (p)->log;
  locate_anchor (p);
  if (plan->refusal == NULL)
    find_members (p);
  if (plan->refusal != NULL)
    return;
  sort_twins (p);
  settle_legs (p);
  copies_plan (p);
  if (!p->is_copied && !state_file_is_reached (&p->given->state, &plan->log->log))
    copies_ask_state_file (p);
  remark_on_disks (p);
  plan->is_copy = p->is_copied || p->are_clones;
  if (plan->is_copy)
    plan_remark (p, "this is a copy of mirror %s: only %s%s are used, and nothing of the original",
                 p->uuid, p->are_clones ? "clones" : "members in ",
                 p->are_clones ? "" :
                 p->to != NULL ? p->to :
                                 "it");
  FOR_EACH_SLOT (i, plan->log)
    plan->is_waiting |=
      plan->log->log.legs[i].state == DM_LOG_IN_SYNC && !is_there (p, i, true) && !p->are_clones;

  /* A copy that has not been asked yet may know that the other legs have been retired. */
  while (plan->is_provisional && !plan->in_sidecars && plan->legs->len > 0 &&
         !PLANNED_LEG (plan, plan->legs->len - 1)->is_named)
    g_array_set_size (plan->legs, plan->legs->len - 1);
  if (!plan->is_provisional)
    check_not_outdated (p);
  if (record_has (plan->log->log.record, RECORD_CREATE, RECORD_CREATE_BEGUN))
    refuse (&plan->refusal,
            "mirror %s is incomplete, as 'dmioctl create' was interrupted; run that command again",
            p->uuid);
  if (p->is_copied && plan->legs->len == 0)
    refuse (&plan->refusal,
            "this copy of mirror %s has no leg; copy the legs, too, or move the "
            "original log away to use its legs",
            p->uuid);
  check_none_is_newer (p);
  check_not_ahead (p);
  check_state_is_ours (p);
}

/* Returns NULL if the named members turn out to be clones. */
static struct plan *
try_plan (const struct named_members *given, struct inspections *seen, bool are_clones)
{
  g_autoptr (GPtrArray) kept = spec_array_new (), named = g_ptr_array_new (),
                        logs = g_ptr_array_new ();
  g_autoptr (GArray) finds = g_array_new (FALSE, FALSE, sizeof (struct find));
  struct planner p = { given, seen, plan_new (), kept, named, logs, finds, .disks = NULL };

  p.said_degraded = given->params->degraded && !given->params->degraded_auto;
  p.are_clones = are_clones;
  p.plan->degraded = p.said_degraded || given->params->degraded_auto;
  history_read_named (&p);
  if (p.uuid == NULL || given->params->init != INIT_NOT_SAID)
    plan_without_log (&p);
  else
    plan_with_log (&p);
  if (p.plan->log != NULL && p.plan->refusal == NULL && !are_clones && outranks_named (&p)) {
    if (names_clones (&p))
      g_clear_pointer (&p.plan, plan_free);
    else
      refuse_old_image (&p);
  }
  g_clear_pointer (&p.disks, g_ptr_array_unref);
  g_free (p.from);
  g_free (p.to);
  return p.plan;
}

/* A search never outranks what the user has named (L8). */
struct plan *
plan_make (const struct named_members *given, struct inspections *seen)
{
  struct plan *plan = given->params->log_none ? plan_new () : try_plan (given, seen, false);

  for (guint i = 0; given->params->log_none && i < given->regions->len; i++)
    append (&(struct planner){ .plan = plan }, given->regions->pdata[i], -1, true);
  return plan != NULL ? plan : try_plan (given, seen, true);
}
