/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Which volume and history the named members mean, and which copy of its log is the newest. */

#include <config.h>

#include <string.h>

#include "assemble/judge.h"
#include "assemble/plan-private.h"
#include "base/value.h"

#define FOR_EACH_FIND(f, p)                                                                        \
  for (guint f##_at = 0; f##_at < (p)->finds->len; f##_at++)                                       \
    for (struct find (f) = g_array_index ((p)->finds, struct find, f##_at); (f).log != NULL;       \
         (f).log = NULL)

static bool
is_of (const struct membership *log, const char *uuid)
{
  return g_strcmp0 (log->log.uuid, uuid) == 0;
}

/*----------------------------------------------------------------------
 * The copies that count
 */

static const struct membership *
consider (struct planner *p, const struct spec *location, const struct inspection *leg)
{
  const struct find find = { plan_see (p, location)->log, location, leg };

  for (guint i = 0; i < p->finds->len; i++) {
    struct find *known = &g_array_index (p->finds, struct find, i);

    if (known->log == find.log) {
      known->leg = leg != NULL ? leg : known->leg;
      return find.log;
    }
  }
  if (find.log != NULL)
    g_array_append_val (p->finds, find);
  return find.log;
}

const struct membership *
history_log_at (struct planner *p, const struct spec *location)
{
  const struct inspection *seen = plan_see (p, location);

  return consider (p, location, seen->identity.kind == IDENTITY_LABEL ? seen : NULL);
}

static bool
labels_disks (const struct membership *log)
{
  const char *value = log != NULL ? record_get (log->log.record, RECORD_LABEL_DISKS) : NULL;
  bool yes = false;

  return value != NULL && value_parse_bool (value, &yes) == NULL && yes;
}

bool
history_has_own_log (const struct planner *p, const struct inspection *seen)
{
  if (p->plan->in_sidecars || seen->identity.kind != IDENTITY_LABEL)
    return p->plan->in_sidecars;
  return p->given->params->label_disks ||
         labels_disks (p->plan->log != NULL ? p->plan->log : plan_see (p, seen->own_log)->log);
}

const struct membership *
history_own_log (struct planner *p, const struct spec *region)
{
  const struct inspection *seen = plan_see (p, region);

  return history_has_own_log (p, seen) ? consider (p, seen->own_log, seen) : NULL;
}

static struct spec *
expand (const struct planner *p, struct spec *spec)
{
  return plan_keep (p, inspection_expand (plan_see (p, spec), spec));
}

const GPtrArray *
history_disks (struct planner *p)
{
  const GPtrArray *all = inspected_disks (p->seen);

  if (p->disks != NULL)
    return p->disks;
  p->disks = g_ptr_array_new ();
  for (guint i = 0; i < all->len; i++) {
    struct spec *disk = all->pdata[i], *leg = expand (p, disk);

    if (leg != NULL) {
      g_ptr_array_add (p->disks, leg);
      history_own_log (p, leg);
    }
    else if (p->uuid == NULL && plan_see (p, disk)->medium->label.flags & DISK_LABEL_NO_LEG)
      history_log_at (p, expand (p, plan_keep (p, spec_of_path (disk->absolute, true))));
  }
  return p->disks;
}

/*----------------------------------------------------------------------
 * Clones of disks (L8)
 */

static const struct record *
hardware_record (const struct planner *p)
{
  const struct state_file *state = &p->given->state;

  return state->hardware != NULL ? state->hardware : p->side != NULL ? p->side->log.record : NULL;
}

enum record_hardware
history_hardware (const struct planner *p, const struct inspection *seen)
{
  if (seen == NULL || seen->identity.kind != IDENTITY_LABEL)
    return HARDWARE_NOT_KNOWN;
  return record_hardware (hardware_record (p), seen->identity.text,
                          identity_text (&seen->medium->hardware));
}

static bool
is_named (const struct planner *p, const struct inspection *seen)
{
  for (guint i = 0; i < p->named->len; i++)
    if (inspections_share_medium (plan_see (p, p->named->pdata[i]), seen))
      return true;
  for (guint i = 0; i < p->logs->len; i++)
    if (inspections_share_medium (plan_see (p, p->logs->pdata[i]), seen))
      return true;
  return false;
}

/* Is any disk of the volume present on its recorded hardware?  With LIKE, only a disk with that
 * disk label counts.
 */
static bool
has_original (struct planner *p, const struct identity *like)
{
  const GPtrArray *disks = inspected_disks (p->seen);

  history_disks (p);
  for (guint i = 0; i < disks->len; i++) {
    const struct medium *disk = plan_see (p, disks->pdata[i])->medium;
    const struct identity label = identity_of_label (disk->label.id);

    if (record_hardware (hardware_record (p), label.text, identity_text (&disk->hardware)) ==
          HARDWARE_SAME &&
        (like == NULL || identity_is_same (&label, like)))
      return true;
  }
  return false;
}

const struct record *
history_hardware_record (struct planner *p)
{
  return has_original (p, NULL) ? hardware_record (p) : NULL;
}

static bool
has_same_term (const struct membership *a, const struct membership *b)
{
  return strcmp (a->log.term.owner, b->log.term.owner) == 0;
}

/* A running mirror's disks are cloned one by one, so their logs can differ by a commit. */
static bool
is_fellow_clone (const struct planner *p, const struct inspection *seen)
{
  const struct membership *log = plan_see (p, seen->own_log)->log;
  const enum record_hardware hardware = history_hardware (p, seen);

  return log != NULL && hardware != HARDWARE_SAME && has_same_term (log, p->side) &&
         (hardware == HARDWARE_OTHER || log->log.sequence <= p->side->log.sequence + 1);
}

/* If all disks are on other hardware, the machine has moved, and no disk is wrong.  A device name
 * in a configuration with state= is no consent by the user, as any disk may have got that name
 * since.
 */
static bool
is_wrong_disk (struct planner *p, const struct inspection *seen)
{
  if (seen == NULL || seen->identity.kind != IDENTITY_LABEL || p->side == NULL)
    return false;
  if (p->are_clones)
    return !is_named (p, seen) && !is_fellow_clone (p, seen);
  if (history_hardware (p, seen) != HARDWARE_OTHER)
    return false;
  return has_original (p,
                       p->given->state.uuid == NULL && is_named (p, seen) ? &seen->identity : NULL);
}

bool
history_is_wrong_disk (struct planner *p, const struct spec *region)
{
  return is_wrong_disk (p, plan_see (p, region));
}

/*----------------------------------------------------------------------
 * Histories
 */

typedef bool relation (struct planner *p, const struct find *a, const struct membership *b);

/* Does the relation hold between B and any copy that was last in use together with A? */
static bool
holds_in_epoch (struct planner *p, relation *holds, const struct membership *a,
                const struct membership *b)
{
  FOR_EACH_FIND (f, p)
    if (f.log->log.epoch == a->log.epoch && is_of (f.log, a->log.uuid) && holds (p, &f, b))
      return true;
  return false;
}

/* Writes to a clone say nothing about the disks of the mirror.  A copy that continues LOG is not on
 * another side: no server goes on from LOG yet, so that is merely outdated.
 */
static bool
is_ahead (struct planner *p, const struct find *own, const struct membership *log)
{
  return !log_description_follows (&own->log->log, log->log.generation, log->log.epoch) &&
         membership_is_ahead (own->log, own->leg != NULL ? inspection_mtime (own->leg) : 0, log) &&
         !is_wrong_disk (p, own->leg);
}

static bool
is_original (struct planner *p, const struct find *f, const struct membership *clone)
{
  return identity_is_same (membership_own_identity (f->log), membership_own_identity (clone)) &&
         f->log->log.sequence + 1 >= p->own->log.sequence && has_same_term (f->log, p->own);
}

/* The log of F continues OWN: is F on a clone, or on our own leg that was used elsewhere?  A copied
 * mirror forgets the identities of the original's legs (M3).  And if two disks are the same leg,
 * the unchanged one is ours.
 */
static bool
is_of_clone (struct planner *p, const struct find *f, const struct membership *own)
{
  const struct log_description *d = &f->log->log;

  FOR_EACH_SLOT (i, own)
    if (own->legs[i].identity.kind != IDENTITY_NONE && d->legs[i].names.id != NULL &&
        d->legs[i].number == own->log.legs[i].number && d->legs[i].names.identity == NULL)
      return true;
  if (membership_own_identity (f->log)->kind != IDENTITY_LABEL ||
      history_hardware (p, f->leg) == HARDWARE_SAME ||
      (f->leg != NULL && judge_is_clone (d->record, f->leg))) /* it has not served there */
    return false;
  history_disks (p);
  return holds_in_epoch (p, is_original, own, f->log);
}

static bool
seems_to_continue (const struct log_description *d, const struct log_description *own)
{
  return d->epoch == own->epoch || (log_description_follows (d, own->generation, own->epoch) &&
                                    log_description_rules (d, own));
}

/* The mirror misses no member while clones are used, so its epoch stays, and they have that epoch
 * or one that follows it.  Only the terms reveal the fork: within one history, a later server has
 * both a higher term and a higher sequence.
 */
static bool
has_forked (struct planner *p, const struct find *f)
{
  const struct log_description *d = &f->log->log, *own = p->own != NULL ? &p->own->log : NULL;

  if (own == NULL || !p->is_exact || !seems_to_continue (d, own) ||
      has_same_term (f->log, p->own) || membership_own_identity (f->log)->kind != IDENTITY_LABEL)
    return false;
  if (d->term.number > own->term.number)
    return d->sequence <= own->sequence || is_of_clone (p, f, p->own);
  return d->term.number == own->term.number || log_description_rules (d, own);
}

static bool
is_other_side (struct planner *p, const struct find *f)
{
  const struct membership *log = f->log, *side = p->side;

  if ((log != side && is_wrong_disk (p, f->leg)) ||
      (p->own != NULL && record_is_of_other_copy (log->log.record, p->own->log.record)) ||
      has_forked (p, f))
    return true;
  if (log->log.epoch == side->log.epoch)
    return false;
  return log_descriptions_conflict (&log->log, &side->log) ||
         holds_in_epoch (p, is_ahead, side, log) || holds_in_epoch (p, is_ahead, log, side) ||
         (p->own != NULL && log->log.generation > p->own->log.generation &&
          holds_in_epoch (p, is_of_clone, log, p->own));
}

bool
history_is_other_side (struct planner *p, const struct membership *log)
{
  FOR_EACH_FIND (f, p)
    if (f.log == log)
      return is_other_side (p, &f);
  return false;
}

/* If nothing says which side of a split brain is wanted, the log refuses the start. */
bool
history_is_foreign (struct planner *p, const struct membership *log, bool is_named)
{
  if (log == NULL || !is_of (log, p->uuid))
    return log != NULL;
  if (judge_is_superseded (p->seen, log, p->side))
    return false;
  if (log_descriptions_conflict (&log->log, &p->side->log))
    return p->own != NULL || (!is_named && p->given->state.uuid == NULL);
  return history_is_other_side (p, log);
}

static bool
is_superseded (const struct planner *p, const struct membership *log)
{
  FOR_EACH_FIND (f, p)
    if (judge_is_superseded (p->seen, log, f.log))
      return true;
  return false;
}

/* The newest copy of the mirror UUID, in the chosen history if there is one yet; or NULL. */
static const struct find *
find_newest (struct planner *p, const char *uuid)
{
  const struct membership *newest = NULL;
  guint at = 0;

  FOR_EACH_FIND (f, p)
    if (is_of (f.log, uuid) && membership_newer (newest, f.log) != newest &&
        (p->side == NULL ? !is_superseded (p, f.log) :
                           f.log == p->side || !is_other_side (p, &f))) {
      newest = f.log;
      at = f_at;
    }
  return newest != NULL ? &g_array_index (p->finds, struct find, at) : NULL;
}

static const struct membership *
newest_of (struct planner *p, const char *uuid)
{
  const struct find *f = find_newest (p, uuid);

  return f != NULL ? f->log : NULL;
}

const struct find *
history_ruling (struct planner *p)
{
  return find_newest (p, p->uuid);
}

/*----------------------------------------------------------------------
 * The volume
 */

static bool
has_leg_at (const struct planner *p, const struct membership *log, const struct spec *region)
{
  FOR_EACH_SLOT (i, log)
    if (plan_meet (p, log->legs[i].place, region))
      return true;
  return false;
}

/* A labelled disk's plain device name is recorded, too: another disk may have that name now. */
bool
history_knows_location (const struct planner *p, const struct membership *log,
                        const struct spec *region)
{
  g_autofree char *id = spec_id (region), *device = spec_quote (region->absolute, "");

  return record_has_location (log->log.record, id) || has_leg_at (p, log, region) ||
         (inspection_is (plan_see (p, region), LOCATION_DISK) &&
          record_has_location (log->log.record, device));
}

/* A bare disk begins with the volume's data, where a client may have put a disk label. */
static bool
is_bare_leg (const struct planner *p, const struct spec *disk)
{
  FOR_EACH_FIND (f, p)
    if (has_leg_at (p, f.log, disk) ||
        membership_slots_of (f.log, &plan_see (p, disk)->identity) != 0)
      return true;
  return false;
}

static bool
knows_all (const struct planner *p, const struct membership *log)
{
  for (guint i = 0; i < p->named->len; i++)
    if (!history_knows_location (p, log, p->named->pdata[i]) &&
        membership_slots_of (log, &plan_see (p, p->named->pdata[i])->identity) == 0)
      return false;
  return true;
}

static unsigned int
count_copies (const struct planner *p, const char *uuid)
{
  unsigned int n = 0;

  FOR_EACH_FIND (f, p)
    n += is_of (f.log, uuid);
  return n;
}

/* If logs of several mirrors are found, choose the only one that has or had a leg at every named
 * location.  With a majority log, choose the mirror with the most copies.
 */
static const char *
choose_volume (struct planner *p)
{
  const char *most = NULL, *fitting = NULL;
  unsigned int fit = 0;

  FOR_EACH_FIND (f, p)
    if (most == NULL || count_copies (p, f.log->log.uuid) > count_copies (p, most))
      most = f.log->log.uuid;
  if (count_copies (p, most) == p->finds->len ||
      p->given->params->log_quorum == LOG_QUORUM_MAJORITY)
    return most;
  FOR_EACH_FIND (f, p)
    if (f.log == newest_of (p, f.log->log.uuid) && knows_all (p, f.log)) {
      fitting = f.log->log.uuid;
      fit++;
    }
  return fit == 1 ? fitting : NULL;
}

static void
read_logs (struct planner *p)
{
  const struct named_members *s = p->given;
  const struct membership *first = NULL;

  for (guint i = 0; i < s->logs->len; i++) {
    struct spec *part = expand (p, s->logs->pdata[i]);

    g_ptr_array_add (p->logs, part != NULL ? part : s->logs->pdata[i]);
    first = history_log_at (p, p->logs->pdata[i]);
  }
  for (guint i = 0; i < s->state.logs->len; i++)
    history_log_at (p, s->state.logs->pdata[i]);

  /* If log= names only a sidecar, and no region is named, it just identifies the mirror. */
  p->plan->in_sidecars =
    s->logs->len == 0 || (s->logs->len == 1 && s->regions->len == 0 && first != NULL &&
                          first->log.leg >= 0 && !((const struct spec *)p->logs->pdata[0])->is_uri);
}

static void
read_regions (struct planner *p)
{
  const struct named_members *s = p->given;

  for (guint i = 0; i < s->regions->len; i++)
    history_own_log (p, s->regions->pdata[i]);
  for (guint i = 0; i < s->state.regions->len; i++)
    history_own_log (p, s->state.regions->pdata[i]);
  for (guint i = 0; i < s->regions->len; i++) {
    struct spec *given = s->regions->pdata[i], *leg = expand (p, given);

    if (leg == NULL || !history_has_own_log (p, plan_see (p, leg)) || is_bare_leg (p, given) ||
        (s->params->init != INIT_NOT_SAID && plan_see (p, given)->medium->overlay != NULL))
      leg = given;
    g_ptr_array_add (p->named, leg);
    history_own_log (p, leg);
  }
}

static bool
had_disks (const struct planner *p)
{
  const GPtrArray *regions = p->given->state.regions;

  for (guint i = 0; i < regions->len; i++)
    if (((const struct spec *)regions->pdata[i])->has_sector)
      return true;
  return false;
}

/* A search waits for every disk of the machine, so a volume without disks asks its servers first.
 */
static bool
asks_exports_first (const struct planner *p)
{
  const GPtrArray *logs = p->given->state.logs;

  for (guint i = 0; i < logs->len; i++)
    if (plan_is_unasked (p, logs->pdata[i]))
      return !had_disks (p) && p->given->state.hardware == NULL;
  return false;
}

void
history_read_named (struct planner *p)
{
  const struct named_members *s = p->given;
  const char *wanted = s->params->volume != NULL ? s->params->volume : s->state.uuid;

  read_logs (p);
  read_regions (p);
  if (wanted != NULL && newest_of (p, wanted) == NULL &&
      s->params->log_quorum != LOG_QUORUM_MAJORITY && !asks_exports_first (p))
    history_disks (p);
  p->uuid = wanted == NULL ? choose_volume (p) : newest_of (p, wanted) != NULL ? wanted : NULL;
}

/* A copy of the log as the last server with this state= has left it, or NULL.  Unless EXACTLY,
 * other servers may have continued it in the same epoch.  Disks on other hardware come last.
 */
static const struct membership *
find_own (const struct planner *p, bool exactly)
{
  const struct state_file *state = &p->given->state;
  const struct membership *elsewhere = NULL;

  FOR_EACH_FIND (f, p)
    if (is_of (f.log, state->uuid) && f.log->log.epoch == state->progress.epoch &&
        state_file_is_reached (state, &f.log->log) &&
        (!exactly || strcmp (f.log->log.term.owner, state->progress.owner) == 0)) {
      if (history_hardware (p, f.leg) != HARDWARE_OTHER)
        return f.log;
      elsewhere = elsewhere != NULL ? elsewhere : f.log;
    }
  return elsewhere;
}

static bool
is_on_other_hardware (const struct planner *p, const struct membership *log)
{
  FOR_EACH_FIND (f, p)
    if (f.log == log)
      return history_hardware (p, f.leg) == HARDWARE_OTHER;
  return false;
}

/* The newest copy on hardware that this host has recorded, or NULL. */
static const struct membership *
find_on_own_hardware (const struct planner *p)
{
  const struct membership *newest = NULL;

  FOR_EACH_FIND (f, p)
    if (is_of (f.log, p->uuid) && history_hardware (p, f.leg) == HARDWARE_SAME)
      newest = membership_newer (newest, f.log);
  return newest;
}

/* Clones may have taken the names of all disks. */
void
history_choose_side (struct planner *p)
{
  if (had_disks (p) && (find_own (p, true) == NULL || is_on_other_hardware (p, find_own (p, true))))
    history_disks (p);

  const struct membership *exact = find_own (p, true), *known = find_on_own_hardware (p);

  p->own = exact != NULL ? exact : find_own (p, false);
  if (known != NULL && is_on_other_hardware (p, p->own))
    p->own = NULL;
  p->is_exact = p->own == exact;
  p->side = p->own != NULL ? p->own : known != NULL ? known : newest_of (p, p->uuid);
  FOR_EACH_FIND (f, p)
    p->has_both_sides |= p->own == NULL && !p->are_clones && is_of (f.log, p->uuid) &&
                         !is_wrong_disk (p, f.leg) && is_other_side (p, &f);
}
