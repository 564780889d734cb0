/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Applies the plan of a start to the legs.  Until the mirror is made, row I is leg I of the plan.
 */

#include <config.h>

#include <errno.h>
#include <string.h>

#include "dm-log/log-unread.h"
#include "dm-log/record.h"
#include "volume/members/legs-private.h"

static struct leg_row *
row_at (const struct legs *legs, unsigned int i)
{
  g_autoptr (GPtrArray) rows = devices_list (legs->devices, DEVICE_LEG);

  return rows->pdata[i];
}

unsigned int
legs_count (const struct legs *legs)
{
  return devices_count (legs->devices, DEVICE_LEG);
}

const struct device *
legs_device (const struct legs *legs, unsigned int i)
{
  return &row_at (legs, i)->dev;
}

struct dm_mirror_leg
legs_get (const struct legs *legs, unsigned int i)
{
  const struct leg_row *row = row_at (legs, i);
  struct dm_mirror_leg leg = legs_describe (row);

  leg.why_missing = row->refusal ?: row->dev.fault;
  return leg;
}

/*----------------------------------------------------------------------
 * Opening
 */

/* The plan has excluded any unexpected device that the user has not named in this command. */
static struct permit
permit_for (const struct plan *plan, const struct planned_leg *leg, const struct inspection *seen)
{
  const struct identity *known = leg->slot >= 0 ? &plan->log->legs[leg->slot].identity : NULL;

  return known == NULL || (leg->is_named && known->kind != IDENTITY_LABEL) ?
           permit_of_user (seen) :
           permit_of_log (known, seen);
}

/* A row that an earlier plan has opened for LEG, or NULL. */
static struct leg_row *
find_row (const GPtrArray *rows, const struct planned_leg *leg)
{
  for (guint i = 0; i < rows->len && !leg->is_left; i++) {
    struct leg_row *row = rows->pdata[i];

    if (!row->held && row->is_tried && !row->dev.has_changed &&
        strcmp (row->dev.spec->text, leg->spec->text) == 0)
      return row;
  }
  return NULL;
}

static void
mark_planned (const struct legs *legs, struct leg_row *row, bool is_named)
{
  row->named = true;
  row->is_left_out = !is_named && legs->params->state == NULL && legs->params->volume == NULL;
}

void
legs_begin (struct legs *legs, const struct plan *plan, struct inspections *seen)
{
  g_autoptr (GPtrArray) old = devices_list (legs->devices, DEVICE_LEG);
  struct leg_row *kept[DM_IO_MAX_REGIONS];

  legs->in_sidecars = plan->in_sidecars;
  for (guint i = 0; i < plan->legs->len; i++)
    if ((kept[i] = find_row (old, PLANNED_LEG (plan, i))) != NULL)
      kept[i]->held = true;
  FOR_EACH (row, legs)
    if (!legs_set (legs, &row->held, false))
      legs_forget (legs, row);
  for (guint i = 0; i < plan->legs->len; i++) {
    const struct planned_leg *leg = PLANNED_LEG (plan, i);
    struct leg_row *row = kept[i] != NULL ? kept[i] : legs_append (legs, leg->spec);

    devices_put_last (legs->devices, &row->dev);
    mark_planned (legs, row, leg->is_named);
    if (kept[i] == NULL && !leg->is_left) {
      row->dev.permit = permit_for (plan, leg, inspect (seen, leg->spec));
      device_begin (legs->devices, &row->dev, OPEN_AS_GIVEN);
    }
  }
}

/* What to do if a region that is needed cannot be opened. */
static const char *
remedy (const struct device *d, int err)
{
  if (d->spec->is_uri)
    return device_may_return (d, err) ? "; correct its name, or make the server reachable" : "";
  return err == ENOENT ? ", or create it first, for example with truncate(1)" : "";
}

/* A start goes on without a leg that is there but unfit, if nobody has named it or degraded= says
 * so. */
static bool
may_do_without (const struct plan *plan, const struct planned_leg *leg, const struct device *d,
                int err)
{
  return device_may_return (d, err) || !leg->is_named || (err == EBUSY && leg->may_be_busy) ||
         (leg->slot >= 0 && plan->degraded && err != EBUSY && d->permit.kind != LOCATION_ABSENT);
}

/* With a log, a region that cannot be written is not used: it could not be kept in sync. */
bool
legs_open (struct legs *legs, const struct plan *plan, char **error)
{
  const struct params *p = legs->params;

  for (guint i = 0; i < plan->legs->len; i++) {
    struct leg_row *row = row_at (legs, i);
    g_autofree char *why = NULL;

    if (row->dev.opening == NULL)
      continue;

    const int err = device_end (legs->devices, &row->dev,
                                p->log_none ? OPEN_READ_ONLY : OPEN_AT_START, NULL, &why);

    row->is_tried = true;
    if (err != 0 && (p->log_none || p->init != INIT_NOT_SAID))
      return refuse (error, "%s%s", why, remedy (&row->dev, err));
    if (err == EBUSY && plan->is_provisional && !row->dev.spec->is_uri) {
      row->is_tried = false; /* the next plan knows whether the leg is needed */
      continue;
    }
    if (err != 0 && !may_do_without (plan, PLANNED_LEG (plan, i), &row->dev, err))
      return refuse (error, "%s", why);
    if (err != 0)
      owner_error (legs->owner, "%s", why);
  }
  return true;
}

void
legs_identify_all (struct legs *legs, struct inspections *seen)
{
  FOR_EACH (row, legs)
    legs_identify (legs, row, seen);
}

/*----------------------------------------------------------------------
 * The log has been loaded
 */

struct adoption {
  struct legs *legs;
  const struct plan *plan;
  struct inspections *seen;
  const struct membership *log;
  char **error;
};

static bool
rename_slot (const struct adoption *a, unsigned int slot, const struct dm_log_leg *names,
             const struct spec *spec)
{
  const int r = dm_log_rename (a->legs->log, slot, names);

  return r == 0 ||
         spec_refuse (a->error, spec, "its place and name cannot be recorded in the log: %s",
                      g_strerror (-r));
}

/* A verified leg in sync, or NULL. */
static const struct io_region *
find_source (const struct adoption *a)
{
  for (guint i = 0; i < a->plan->legs->len; i++) {
    const struct leg_row *row = row_at (a->legs, i);
    const int slot = PLANNED_LEG (a->plan, i)->slot;

    if (slot >= 0 && row->dev.region.bdev != NULL && row->verdict.kind == DM_MIRROR_VOUCHED &&
        a->log->log.legs[slot].state == DM_LOG_IN_SYNC)
      return &row->dev.region;
  }
  return NULL;
}

static bool
has_log_too (const struct adoption *a, const struct leg_row *row)
{
  FOR_EACH_PLANNED (copy, a->plan->copies)
    if (copy->kind == COPY_NAMED && copy->left == NULL && !copy->spec->is_uri &&
        inspect (a->seen, copy->spec)->identity.kind != IDENTITY_LABEL &&
        inspect (a->seen, copy->spec)->medium == inspect (a->seen, row->dev.spec)->medium)
      return true;
  return false;
}

/* True if the plan has met the labelled disk of LEG, under any name, and could not read its log. */
static bool
has_unreadable_disk (const struct adoption *a, const struct planned_leg *leg)
{
  const struct identity *known = &a->log->legs[leg->slot].identity;
  const struct inspection *seen = inspect (a->seen, leg->spec);

  if (known->kind != IDENTITY_LABEL)
    return false;
  if (seen->medium->is_unreadable || inspect (a->seen, seen->own_log)->is_unreadable)
    return true;

  const GPtrArray *disks = inspected_disks (a->seen);

  for (guint i = 0; disks != NULL && i < disks->len; i++) {
    const struct medium *disk = inspected (a->seen, disks->pdata[i])->medium;

    if (disk->is_unreadable && record_hardware (a->log->log.record, known->text,
                                                identity_text (&disk->hardware)) == HARDWARE_SAME)
      return true;
  }
  return false;
}

static bool
is_split_brain (const struct adoption *a, const struct planned_leg *leg)
{
  const struct membership *own = inspect (a->seen, inspect (a->seen, leg->spec)->own_log)->log;

  return own != NULL && strcmp (own->log.uuid, a->log->log.uuid) == 0 &&
         !log_description_knows_no_more (&own->log, &a->log->log);
}

/* A file at a leg's location is sampled later, before the mirror writes there.  A disk is sampled
 * at once, as somebody else may want it.  If a leg that the log has marked as foreign shows that it
 * is not, that is recorded now, since the start overwrites its own log copy.
 */
static void
judge_row (const struct adoption *a, guint i, const struct io_region *source)
{
  const struct planned_leg *leg = PLANNED_LEG (a->plan, i);
  struct legs *legs = a->legs;
  struct leg_row *row = row_at (legs, i);
  const bool is_open = row->dev.region.bdev != NULL;
  const bool is_file = inspection_is (inspect (a->seen, leg->spec), LOCATION_FILE);
  const bool is_unreadable = leg->slot >= 0 && !is_open && has_unreadable_disk (a, leg);

  row->verdict.is_unreadable = is_unreadable;
  if (leg->slot < 0 || (!is_open && (source != NULL || !leg->is_left)))
    return;

  const struct log_leg_description *known = &a->log->log.legs[leg->slot];
  const struct candidate c = { row->dev.spec,
                               leg->slot,
                               .is_open = is_open,
                               .is_at_start = true,
                               .is_accepted = is_open,
                               .in_sidecars = a->plan->in_sidecars,
                               .is_upgrade =
                                 a->plan->log != NULL && a->plan->log->log.record == NULL,
                               .is_at_old_location = leg->has_returned,
                               .region = is_file || !is_open ? NULL : &row->dev.region,
                               .source = source };
  AUTO_JUDGEMENT j = judge_region (a->log, a->seen, &c, "add");

  row->verdict = j.verdict;
  row->verdict.is_unreadable = is_unreadable;
  row->is_copy = j.is_copy;
  row->is_awaited = known->state != DM_LOG_FAILED;
  if (source == NULL && j.foreign == NULL && a->log->log.super.legs[leg->slot].foreign) {
    log_clear_foreign (legs->log, leg->slot);
    owner_message (legs->owner,
                   "region '%s': its copy of the log shows that it has no newer data; 'dmioctl "
                   "add' takes it back",
                   row->dev.spec->text);
  }
  if (j.foreign != NULL && has_log_too (a, row))
    refuse_also (legs->owner, a->error, "%s (start without it, and without the log= on it, first)",
                 j.foreign);
  else if (j.is_ahead) {
    dm_log_disown (legs->log, leg->slot);
    if (!is_open)
      legs_report_foreign (legs, row, known->number, j.foreign);
  }
  else if (j.foreign != NULL && !a->log->log.super.legs[leg->slot].foreign) {
    legs_report_foreign (legs, row, known->number, j.foreign);
    if (!j.is_claimed)
      row->foreign = row->identity;
    device_close (legs->devices, &row->dev);
  }
  else if (!is_open && is_split_brain (a, leg))
    row->dev.fault = "it has changes that this mirror has not (split brain), and is left as it is";
  else if (is_open && bdev_has_shrunk (&row->dev.region, known->sectors) &&
           (!leg->is_named || a->plan->degraded || dm_log_is_vouched (legs->log))) {
    owner_error (legs->owner, "region '%s': is smaller than it was, and is not used",
                 row->dev.spec->text);
    row->dev.fault = "it is smaller than it was";
    device_close (legs->devices, &row->dev);
  }
}

/* A disk that has moved to an enclosure with larger sectors must not change the sector size of the
 * volume, unless no other leg is left (L10).
 */
static void
keep_sector_size (const struct adoption *a)
{
  const uint64_t size = record_number (a->log->log.record, RECORD_SECTOR_SIZE, UINT64_MAX);
  bool has_other = false;

  for (guint i = 0; i < a->plan->legs->len; i++) {
    const struct leg_row *row = row_at (a->legs, i);
    const int slot = PLANNED_LEG (a->plan, i)->slot;

    has_other |= slot >= 0 && row->dev.region.bdev != NULL &&
                 a->log->log.legs[slot].state == DM_LOG_IN_SYNC &&
                 dm_bdev_block_size (row->dev.region.bdev) <= size;
  }
  FOR_EACH (row, a->legs)
    if (has_other && a->plan->degraded && row->identity.kind == IDENTITY_LABEL &&
        row->dev.region.bdev != NULL && dm_bdev_block_size (row->dev.region.bdev) > size) {
      owner_error (
        a->legs->owner,
        "region '%s': has sectors of %u bytes now, and the volume of %s, so it is not used; "
        "attach it as before, or use 'dmioctl replace'",
        row->dev.spec->text, dm_bdev_block_size (row->dev.region.bdev),
        record_get (a->log->log.record, RECORD_SECTOR_SIZE));
      row->dev.fault = "its sectors are larger than those of the volume";
      device_close (a->legs->devices, &row->dev);
    }
}

static void
judge_rows (const struct adoption *a)
{
  keep_sector_size (a);
  for (guint i = 0; i < a->plan->legs->len; i++)
    judge_row (a, i, NULL);

  const struct io_region *source = find_source (a);

  for (guint i = 0; i < a->plan->legs->len && source != NULL; i++)
    if (row_at (a->legs, i)->verdict.kind == DM_MIRROR_UNVERIFIED)
      judge_row (a, i, source);
  FOR_EACH (row, a->legs)
    row->verdict.is_suspect = inspect (a->seen, row->dev.spec)->medium->is_suspect;
}

/* The count= in a result of spec_recorded_options, or 0. */
static uint64_t
count_in (const char *options)
{
  return g_str_has_prefix (options, ",count=") ?
           g_ascii_strtoull (options + strlen (",count="), NULL, 10) :
           0;
}

/* ROW is the leg in SLOT: record what has changed, except for options that apply to this run only.
 * The identity of another file is recorded only after samples have shown that it is not foreign.  A
 * copy of a mirror forgets the identities of the original's legs.
 */
static bool
adopt (const struct adoption *a, struct leg_row *row, unsigned int slot)
{
  const struct log_names *known = &a->log->log.legs[slot].names;
  const struct identity *was = &a->log->legs[slot].identity, *is = &row->identity;
  const char *options = known->options != NULL ? known->options : "";
  const bool has_record = a->plan->log != NULL && a->plan->log->log.record != NULL;
  struct dm_log_leg names = { 0 };

  if (strcmp (known->id, row->dev.id) != 0)
    names.id = row->dev.id;
  if (g_strcmp0 (known->name, row->dev.spec->name) != 0)
    names.name = row->dev.spec->name;
  if (strcmp (options, row->options) != 0 &&
      (!has_record || count_in (options) != count_in (row->options)))
    names.options = row->options;
  if (a->plan->is_copy && row->dev.region.bdev == NULL)
    names.identity = (char *)"";
  else if (row->dev.region.bdev != NULL && is->kind != IDENTITY_NONE &&
           strcmp (is->text, was->text) != 0 &&
           (was->kind == IDENTITY_NONE || row->is_copy || identity_completes (is, was) ||
            (identity_is_replica (is) && identity_is_same (is, was))))
    names.identity = row->identity.text;
  return (names.id == NULL && names.name == NULL && names.identity == NULL &&
          names.options == NULL) ||
         rename_slot (a, slot, &names, row->dev.spec);
}

/* The leg in SLOT has not been found.  It gets an id that leads nowhere if its location now belongs
 * to another leg, or to the original of a copied mirror (M3).
 */
static bool
set_aside (const struct adoption *a, unsigned int slot)
{
  const struct log_leg_description *leg = &a->log->log.legs[slot];
  const char *name = leg->names.name != NULL ? leg->names.name : leg->names.id;
  g_autofree char *id = legs_id_nowhere (leg->names.id, leg->number);

  if (a->plan->is_copy && a->log->legs[slot].place != NULL)
    return rename_slot (a, slot, &(struct dm_log_leg){ .id = id, .identity = (char *)"" },
                        row_at (a->legs, 0)->dev.spec);
  FOR_EACH (row, a->legs) {
    const struct spec *spec = row->dev.spec;

    if (g_strcmp0 (spec->name, name) == 0)
      return spec_refuse (
        a->error, spec,
        "leg %u (%s), which is missing, has the name '%s' already; give another name=", leg->number,
        leg->names.id, spec->name);
    if (strcmp (row->dev.id, leg->names.id) == 0 &&
        !rename_slot (a, slot, &(struct dm_log_leg){ .id = id }, spec))
      return false;
  }
  return true;
}

/* The last server may have added the leg in SLOT after the plan was made.  Then it is missing at
 * first, and legs_reopen opens it.
 */
static void
expect_if_new (const struct adoption *a, unsigned int slot)
{
  const struct log_names *names = &a->log->log.legs[slot].names;
  struct spec *place = a->log->legs[slot].place;

  if (a->plan->log == NULL || a->plan->is_copy || place == NULL || !place->is_uri)
    return;
  FOR_EACH_SLOT (i, a->plan->log)
    if (strcmp (a->plan->log->log.legs[i].names.id, names->id) == 0)
      return;
  FOR_EACH (row, a->legs)
    if (strcmp (row->dev.id, names->id) == 0)
      return;

  AUTO_SPEC *spec = spec_ref (place);

  spec_inherit (&spec, names->options, true);

  struct leg_row *row = legs_append (a->legs, spec);

  if (row != NULL)
    mark_planned (a->legs, row, false);
}

static void
match (const struct adoption *a, struct plan *plan)
{
  unsigned long missing = 0;

  for (guint i = 0; i < plan->legs->len; i++)
    missing |= row_at (a->legs, i)->dev.region.bdev == NULL ? 1UL << i : 0;

  g_autoptr (GPtrArray) refusals = plan_match (plan, a->seen, a->log, missing);

  for (guint i = 0; i < refusals->len; i++)
    refuse_also (a->legs->owner, a->error, "%s", (const char *)refusals->pdata[i]);
  FOR_EACH_PLANNED (leg, plan->legs)
    if (leg->moved != NULL)
      notice (dm_log_sink (a->legs->log), NOTICE_LEG_MOVED, (int)a->log->log.legs[leg->slot].number,
              leg->spec->text, "%s", leg->moved);
}

bool
legs_adopt (struct legs *legs, struct plan *plan, struct inspections *seen, struct dm_log *log,
            char **error)
{
  g_autoptr (Membership) loaded = membership_of_log (log);
  const struct adoption a = { legs, plan, seen, loaded, error };
  unsigned long found = 0;

  legs->log = log;
  match (&a, plan);
  if (*error == NULL)
    judge_rows (&a);

  /* The mirror refuses a region that is no leg, with the names of all legs. */
  for (guint i = 0; i < plan->legs->len && *error == NULL; i++)
    if (PLANNED_LEG (plan, i)->slot >= 0 &&
        adopt (&a, row_at (legs, i), PLANNED_LEG (plan, i)->slot))
      found |= 1UL << PLANNED_LEG (plan, i)->slot;
  FOR_EACH_SLOT (i, loaded)
    if (!(found & 1UL << i) && *error == NULL)
      set_aside (&a, i);
  for (guint i = plan->legs->len; *error == NULL && i-- > 0;)
    if (PLANNED_LEG (plan, i)->is_ignored)
      legs_forget (legs, row_at (legs, i));
  FOR_EACH_SLOT (i, loaded)
    if (!(found & 1UL << i) && *error == NULL)
      expect_if_new (&a, i);
  return *error == NULL;
}

void
legs_attach (struct legs *legs, struct dm_log *log, struct dm_mirror *mirror,
             struct closing *closing)
{
  const bool has_log = mirror != NULL && log != NULL;
  const struct dm_mirror_slots slots =
    has_log ? dm_mirror_get_slots (mirror) : (struct dm_mirror_slots){ 0 };

  legs->log = log;
  legs->mirror = mirror;
  legs->closing = closing;
  FOR_EACH (row, legs) {
    const int slot = has_log ? dm_mirror_find_leg (mirror, row->dev.id) : -1;

    if (slot >= 0 && slots.missing & 1UL << slot) /* it may have failed just now */
      device_close (legs->devices, &row->dev);
    if (slot >= 0 && slots.in_sync & 1UL << slot && row->verdict.kind == DM_MIRROR_UNVERIFIED)
      legs_record_identity (legs, row->dev.spec, row->dev.region.bdev, &row->identity, slot);
    if (row->dev.region.bdev != NULL)
      device_set_in_use (legs->devices, &row->dev);
    row->verdict = (struct dm_mirror_verdict){ .kind = DM_MIRROR_VOUCHED };
    row->announced = legs->params->init == INIT_SYNC && row != row_at (legs, 0);
  }
}
