/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "block-device/file/probe.h"
#include "volume/discover.h"
#include "inspect/identity.h"
#include "assemble/recognise.h"
#include "config/record.h"
#include "volume/seeds.h"
#include "inspect/sidecar.h"

/* degraded=auto waits so long for disks that are still appearing, as at boot. */
#define WAIT_NSEC (10 * NSEC_PER_SEC)
#define WAIT_STEP_USEC 250000

/* One attempt. */
struct search {
  const struct params *params;
  struct seeds seeds;
  const struct log_description *side; /* of the seeds: in a split brain, the user has chosen it */
  enum seeds_certainty certainty;
  struct whereabouts where;
  GPtrArray *regions; /* the named ones first */
  GArray *slots;      /* for each of them: an int, or -1 */
  unsigned int num_named;
  GPtrArray *ignored; /* named ones that are retired */
  bool is_late;       /* copies of the log are open */
  bool is_waiting;    /* for a leg in sync that is not there */
};

#define SLOT(s, i) g_array_index ((s)->slots, int, (i))

static void
append (struct search *s, struct spec *region, int slot)
{
  g_ptr_array_add (s->regions, region);
  g_array_append_val (s->slots, slot);
}

static bool
is_taken (const struct search *s, unsigned int slot)
{
  for (unsigned int i = 0; i < s->slots->len; i++)
    if (SLOT (s, i) == (int)slot)
      return true;
  return false;
}

/*----------------------------------------------------------------------
 * Which region is which leg
 */

static const char *
recorded_place (const struct log_description *log, const char *id)
{
  for (unsigned int i = 0; i < log->num_legs; i++)
    if (log->legs[i].names.id != NULL && spec_ids_meet (log->legs[i].names.id, id))
      return log->legs[i].names.id;
  return NULL;
}

static bool
is_at_own_place (const struct log_description *log, const char *id, const char *identity)
{
  for (unsigned int i = 0; i < log->num_legs; i++)
    if (same_identity (log->legs[i].names.identity, identity) &&
        spec_ids_meet (log->legs[i].names.id, id))
      return true;
  return false;
}

/* Set the slots by recognise, for which those so far are claims.  Unless LOOSELY, not by place. */
static void
match (struct search *s, bool loosely)
{
  const struct log_description *log = s->where.log;
  g_autoptr (GPtrArray) strings = g_ptr_array_new_with_free_func (g_free);
  struct known_leg legs[DM_IO_MAX_REGIONS];
  struct given_region given[DM_IO_MAX_REGIONS];
  struct recognised results[DM_IO_MAX_REGIONS];
  const unsigned int n = MIN (s->regions->len, DM_IO_MAX_REGIONS);
  unsigned int num_legs = 0;

  for (unsigned int i = 0; i < log->num_legs; i++) {
    const struct log_names *names = &log->legs[i].names;

    if (names->id != NULL) /* here the slot stands for the number */
      legs[num_legs++] = (struct known_leg){ i, names->name != NULL ? names->name : names->id,
                                             names->id, names->identity };
  }
  for (unsigned int i = 0; i < n; i++) {
    const struct spec *region = s->regions->pdata[i];
    char *id = spec_id (region), *identity = identity_of (region);
    const char *place =
      loosely || is_at_own_place (log, id, identity) ? recorded_place (log, id) : NULL;

    given[i] = (struct given_region){ region->text,
                                      region->name,
                                      place != NULL ? place : "",
                                      identity,
                                      .is_told = SLOT (s, i) >= 0,
                                      .told = SLOT (s, i) };
    g_ptr_array_add (strings, id);
    g_ptr_array_add (strings, identity);
  }
  recognise (num_legs, legs, n, given, results);
  for (unsigned int i = 0; i < n; i++) {
    SLOT (s, i) = results[i].leg;
    g_free (results[i].message);
  }
}

static bool
is_at_old_place (const struct search *s, const struct spec *region)
{
  g_autofree char *id = spec_id (region);

  return !s->where.relocation.is_copy && seeds_is_known_place (s->where.log, region) &&
         recorded_place (s->where.log, id) == NULL;
}

/* At a place that its leg has left, a region is not that leg, whatever its name= and its label. */
static bool
is_left_behind (const struct search *s, const struct spec *region)
{
  return (is_at_old_place (s, region) && !whereabouts_has_returned (&s->where, region)) ||
         whereabouts_cloned (&s->where, region) != NULL;
}

static bool
take_named (struct search *s, char **error)
{
  for (unsigned int i = 0; i < s->seeds.regions->len; i++) {
    struct spec *region = s->seeds.regions->pdata[i];
    const int original = region->name == NULL ? whereabouts_original (&s->where, region) : -1;

    if (is_left_behind (s, region))
      g_ptr_array_add (s->ignored, spec_ref (region));
    else if (original >= 0)
      return spec_refuse (
        error, region,
        "is a copy of leg %u, which is still at %s; name only the mirror, or only "
        "the copy",
        s->where.log->legs[original].number, s->where.log->legs[original].names.id);
    else
      append (s, spec_ref (region), whereabouts_claim (&s->where, region));
  }
  s->num_named = s->regions->len;
  return true;
}

static bool
may_be_untaken (const struct search *s, const char *identity)
{
  for (unsigned int i = 0; i < s->where.log->num_legs; i++)
    if (same_identity (s->where.log->legs[i].names.identity, identity) && !is_taken (s, i))
      return true;
  return false;
}

/* Is it where a leg once was?  With degraded=yes, which needs no other, a label will do. */
static bool
has_belonged (const struct search *s, const struct spec *region)
{
  const struct log_description *label =
    s->where.has_labels && s->params->degraded ? finds_label (s->seeds.finds, region) : NULL;
  const int slot = label != NULL ? label_slot (label) : -1;
  AUTO_SPEC *leg = slot >= 0 ? spec_parse_region (label->legs[slot].names.id, NULL) : NULL;

  return seeds_is_known_place (s->where.log, region) ||
         whereabouts_moved_place (&s->where, region) >= 0 ||
         (leg != NULL && leg->sector == region->sector && strcmp (label->uuid, s->seeds.uuid) == 0);
}

/* Any other region that is no leg stays: the mirror refuses it. */
static void
drop_retired (struct search *s)
{
  for (unsigned int i = s->num_named; i-- > 0;) {
    g_autofree char *identity = identity_of (s->regions->pdata[i]);

    if (SLOT (s, i) < 0 && !s->where.relocation.is_copy && !may_be_untaken (s, identity) &&
        has_belonged (s, s->regions->pdata[i])) {
      g_ptr_array_add (s->ignored, g_ptr_array_steal_index (s->regions, i));
      g_array_remove_index (s->slots, i);
      s->num_named--;
    }
  }
}

static void
add_legs (struct search *s, struct spec *(*find) (const struct whereabouts *w, unsigned int slot,
                                                  const GPtrArray *taken))
{
  if (s->params->degraded && s->seeds.regions->len > 0)
    return;
  for (unsigned int i = 0; i < s->where.log->num_legs; i++)
    if (s->where.log->legs[i].names.id != NULL && !is_taken (s, i)) {
      AUTO_SPEC *region = find (&s->where, i, s->regions);

      if (region != NULL && !is_left_behind (s, region))
        append (s, g_steal_pointer (&region), (int)i);
    }
}

/* The leg itself, wherever it is, comes before what is at its place. */
static bool
find_members (struct search *s, char **error)
{
  g_ptr_array_set_size (s->regions, 0);
  g_ptr_array_set_size (s->ignored, 0);
  g_array_set_size (s->slots, 0);
  if (!take_named (s, error))
    return false;
  match (s, false);
  add_legs (s, whereabouts_find);
  match (s, true);
  drop_retired (s);
  add_legs (s, whereabouts_place);
  return true;
}

/* They may have a newer copy of the log, which knows other members. */
static void
read_members (struct search *s)
{
  const struct log_description *log = s->where.log;

  for (unsigned int i = 0; i < s->regions->len && s->where.has_labels; i++)
    finds_label (s->seeds.finds, s->regions->pdata[i]);
  for (unsigned int i = 0; i < DM_IO_MAX_REGIONS && !s->params->degraded; i++)
    if (log->copies >> i & 1 && log->places[i] != NULL) {
      AUTO_SPEC *copy = relocation_find_log (&s->where.relocation, log->places[i]);

      finds_read (s->seeds.finds, copy);
    }
}

static bool
lacks_leg (const struct search *s)
{
  const struct log_description *log = s->where.log;
  unsigned long there = 0;

  for (unsigned int i = 0; i < s->regions->len; i++) {
    const struct spec *region = s->regions->pdata[i];

    if (SLOT (s, i) >= 0 && (region->is_uri || spec_exists (region)))
      there |= 1UL << SLOT (s, i);
  }
  for (unsigned int i = 0; i < log->num_legs; i++)
    if (log->legs[i].state == DM_LOG_IN_SYNC && !(there & 1UL << i))
      return true;
  return false;
}

/* A sidecar that is named alone with log= only stands for its mirror. */
static bool
is_in_sidecars (const struct search *s)
{
  const struct log_description *d =
    s->seeds.logs->len == 1 ? finds_read (s->seeds.finds, s->seeds.logs->pdata[0]) : NULL;

  return s->seeds.logs->len == 0 || (s->seeds.regions->len == 0 && d != NULL && d->leg >= 0);
}

static bool
search_run (struct search *s, const struct dm_log_copy *copies, unsigned int n, char **error)
{
  const struct log_description *before;

  s->is_late = copies != NULL;
  s->regions = g_ptr_array_new_with_free_func ((GDestroyNotify)spec_unref);
  s->ignored = g_ptr_array_new_with_free_func ((GDestroyNotify)spec_unref);
  s->slots = g_array_new (FALSE, FALSE, sizeof (int));
  if (!seeds_read (&s->seeds, s->params, copies, n, error))
    return false;
  s->is_waiting = s->params->num_logs == 0;
  if (s->seeds.uuid == NULL || s->params->init != INIT_NOT_SAID)
    return true;
  s->where = (struct whereabouts){ s->seeds.finds, .has_labels = is_in_sidecars (s) };
  s->side = seeds_side (&s->seeds, &s->certainty);
  s->where.side = s->certainty != SEEDS_BOTH_SIDES ? s->side : NULL;
  s->where.log = finds_ruling (s->seeds.finds, s->seeds.uuid, s->side);
  if (!whereabouts_anchor (&s->where, s->seeds.regions, s->seeds.logs, error))
    return false;
  do {
    before = s->where.log;
    if (!find_members (s, error))
      return false;
    read_members (s);
    s->where.log = finds_ruling (s->seeds.finds, s->seeds.uuid, s->side);
  } while (s->where.log != before);
  s->is_waiting = lacks_leg (s);
  return true;
}

static void
search_clear (struct search *s)
{
  relocation_clear (&s->where.relocation);
  g_ptr_array_unref (s->regions);
  g_ptr_array_unref (s->ignored);
  g_array_unref (s->slots);
  seeds_clear (&s->seeds);
  *s = (struct search){ .params = s->params };
}

/*----------------------------------------------------------------------
 * The result
 */

static void
set_regions (struct params *p, const GPtrArray *regions)
{
  for (unsigned int i = 0; i < p->num_regions; i++)
    spec_unref (p->regions[i]);
  p->num_regions = MIN (regions->len, DM_IO_MAX_REGIONS);
  for (unsigned int i = 0; i < p->num_regions; i++)
    p->regions[i] = spec_ref (regions->pdata[i]);
}

/* If nothing says which side of a split brain is wanted, the log refuses the start. */
static bool
is_foreign (const struct search *s, const struct log_description *label, bool is_named)
{
  if (label == NULL || strcmp (label->uuid, s->seeds.uuid) != 0)
    return label != NULL;
  if (log_descriptions_conflict (label, s->side))
    return s->certainty == SEEDS_OWN_SIDE || (!is_named && s->seeds.state.uuid == NULL);
  return finds_is_other_side (s->seeds.finds, label, s->side);
}

/* The copy of the log on it is no label of that leg, and must not be written either. */
static bool
is_other_disk (const struct log_leg_description *leg, const struct spec *region)
{
  g_autofree char *identity = identity_of (region);

  return identity_is (identity, IDENTITY_LABEL) && other_identity (identity, leg->names.identity);
}

static void
take_regions (struct discovery *found, struct params *p, const struct search *s)
{
  set_regions (p, s->regions);
  for (unsigned int i = 0; i < p->num_regions; i++) {
    const struct log_leg_description *leg =
      SLOT (s, i) >= 0 ? &s->where.log->legs[SLOT (s, i)] : NULL;
    const struct log_description *label =
      s->where.has_labels ? finds_label (s->seeds.finds, p->regions[i]) : NULL;

    if (leg == NULL)
      continue;
    found->unnamed |= i >= s->num_named ? 1UL << i : 0;
    found->members |= 1UL << i;
    found->returned |= is_at_old_place (s, p->regions[i]) ? 1UL << i : 0;
    found->numbers[i] = (int)leg->number;
    found->foreign |= is_foreign (s, label, i < s->num_named) ? 1UL << i : 0;
    found->foreign |= is_other_disk (leg, p->regions[i]) ? 1UL << i : 0;
    spec_inherit (&p->regions[i], leg->names.options, i >= s->num_named);
  }
}

static bool
is_named_log (const struct params *p, const struct spec *copy)
{
  for (unsigned int i = 0; i < p->num_logs; i++)
    if (p->logs[i]->sector == copy->sector && (strcmp (p->logs[i]->absolute, copy->absolute) == 0 ||
                                               spec_is_same_path (p->logs[i], copy)))
      return true;
  return false;
}

/* Sidecars are found when the legs are open.  The voters are those that log= names (T4). */
static void
take_logs (struct params *p, const struct search *s)
{
  const struct log_description *log = s->where.log;
  uint64_t unnamed = log->copies;

  while (s->where.has_labels && p->num_logs > 0)
    spec_unref (p->logs[--p->num_logs]);
  if (s->where.has_labels || p->degraded || log->voters != 0 ||
      p->log_quorum == LOG_QUORUM_MAJORITY)
    return;
  for (unsigned int i = 0; i < p->num_logs; i++) {
    const struct log_description *d = finds_read (s->seeds.finds, p->logs[i]);

    if (d != NULL && d->copy >= 0)
      unnamed &= ~(UINT64_C (1) << d->copy);
    else if (p->logs[i]->is_uri) /* it may be any of them, at a new address */
      return;
  }
  for (unsigned int i = 0; i < DM_IO_MAX_REGIONS && p->num_logs < DM_IO_MAX_REGIONS; i++) {
    AUTO_SPEC *copy = unnamed >> i & 1 && log->places[i] != NULL ?
                        relocation_find_log (&s->where.relocation, log->places[i]) :
                        NULL;

    if (copy != NULL && !is_named_log (p, copy) && (copy->is_uri || label_is_of (copy, log->uuid)))
      p->logs[p->num_logs++] = g_steal_pointer (&copy);
  }
}

static bool
decide_degraded (struct discovery *found, struct params *p, const struct search *s, char **error)
{
  if (s->seeds.state.uuid != NULL)
    found->last = s->seeds.state.progress;
  if (!p->degraded_auto)
    return true;
  p->degraded = state_file_is_reached (&s->seeds.state, s->where.log);
  return p->degraded ||
         refuse (error,
                 "the members that are there are outdated: state=%s shows that the mirror went on "
                 "without them, or they are old images; bring back the others, or remove that file "
                 "to give up what only those have (for a named mirror: 'dmioctl destroy', and "
                 "'dmioctl import' of a leg that is there)",
                 p->state);
}

/* The plain name of a labelled disk that is missing: that is reported of its leg. */
static bool
is_disk_of_leg (const struct log_description *log, const struct spec *region)
{
  for (unsigned int i = 0; i < log->num_legs && !region->has_sector; i++) {
    const char *id = log->legs[i].names.id;
    AUTO_SPEC *leg = id != NULL ? spec_parse_region (id, NULL) : NULL;

    if (leg != NULL && leg->has_sector && spec_is_same_path (leg, region))
      return true;
  }
  return false;
}

static bool
has_remote_log (const struct params *p)
{
  for (unsigned int i = 0; i < p->num_logs; i++)
    if (p->logs[i]->is_uri)
      return true;
  return false;
}

static void
tell_ignored (const struct search *s, const struct spec *region, const struct volume_owner *owner)
{
  const struct spec *disk = whereabouts_cloned (&s->where, region);

  if (disk != NULL)
    owner_message (owner, "region '%s': is a clone of the leg that is at %s now, and is ignored",
                   region->text, disk->absolute);
  else if (!is_disk_of_leg (s->where.log, region))
    owner_message (owner, "region '%s': is no leg of the mirror any more, and is ignored",
                   region->text);
}

static bool
conclude (struct discovery *found, struct params *p, struct search *s,
          const struct volume_owner *owner, char **error)
{
  const char *wanted = p->volume != NULL ? p->volume : s->seeds.state.uuid;

  if (s->where.log == NULL) {
    set_regions (p, s->seeds.regions);
    return wanted == NULL || p->num_logs > 0 ||
           refuse (
             error,
             "no member of mirror %s was found%s%s; bring one back, or name its place "
             "('dmioctl examine' shows whose leg a file or disk is).  If all copies of the log "
             "are lost, 'dmioctl create --from LEG' makes a new mirror",
             wanted, p->num_regions > 0 ? ", such as " : "",
             p->num_regions > 0 ? p->regions[0]->text : "");
  }
  for (unsigned int i = 0; i < s->ignored->len; i++)
    tell_ignored (s, s->ignored->pdata[i], owner);
  if (s->where.relocation.is_copy && !found->relocation.is_copy)
    owner_message (owner,
                   "this is a copy of mirror %s: only members in %s are used, and nothing of the "
                   "original",
                   s->seeds.uuid, s->where.relocation.to != NULL ? s->where.relocation.to : "it");
  relocation_clear (&found->relocation);
  g_free (found->lone_log);
  *found = (struct discovery){ .epoch = s->where.log->epoch };
  if (s->where.log->leg < 0)
    found->lone_log = g_strdup (finds_place (s->seeds.finds, s->where.log));
  if (!s->is_late)
    take_logs (p, s);
  found->is_provisional = !s->is_late && has_remote_log (p);
  if (found->is_provisional)
    g_ptr_array_set_size (s->regions, (int)s->num_named);
  take_regions (found, p, s);
  params_inherit (p, s->where.log->record, owner);
  found->has_log = true;
  found->has_record = s->where.log->record != NULL;
  found->relocation = s->where.relocation;
  s->where.relocation = (struct relocation){ .from = NULL };
  return found->is_provisional || decide_degraded (found, p, s, error);
}

static unsigned int
find_timeout (const struct search *s)
{
  g_autofree char *recorded =
    s->where.log != NULL ? record_get (s->where.log->record, "timeout") : NULL;
  unsigned int seconds;

  if (s->params->timeout != 0)
    return s->params->timeout;
  return recorded != NULL && spec_parse_timeout (recorded, &seconds, NULL) ? seconds :
                                                                             DM_BDEV_TIMEOUT;
}

/* A member that hangs is missing (P2).  Only the others can tell how long to wait for it. */
static bool
search_past_hangs (struct search *s, const struct dm_log_copy *copies, unsigned int n, char **error)
{
  const unsigned int hangs = probe_count_hangs ();

  probe_set_patience (1, !s->params->readonly);
  const bool ok = search_run (s, copies, n, error);

  probe_set_patience (find_timeout (s), !s->params->readonly);
  if (probe_count_hangs () == hangs)
    return ok;
  search_clear (s);
  g_clear_pointer (error, g_free);
  return search_run (s, copies, n, error);
}

bool
discover (struct discovery *found, struct params *p, const struct dm_log_copy *copies,
          unsigned int n, const struct volume_owner *owner, char **error)
{
  const uint64_t until = clock_now () + WAIT_NSEC;
  struct search s = { .params = p };
  bool ok;

  while ((ok = search_past_hangs (&s, copies, n, error)) && p->degraded_auto &&
         p->init == INIT_NOT_SAID && s.is_waiting && clock_now () < until) {
    search_clear (&s);
    g_usleep (WAIT_STEP_USEC);
  }
  ok = ok && conclude (found, p, &s, owner, error);
  search_clear (&s);
  return ok;
}
