/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The table of regions, and opening them.  legs-private.h describes the locks. */

#include <config.h>

#include <errno.h>
#include <string.h>

#include "inspect/disk-label.h"
#include "inspect/identity.h"
#include "volume/legs-private.h"
#include "devices/overwrite.h"
#include "inspect/sidecar.h"

struct leg_row *
legs_find_id (struct legs *legs, const char *id)
{
  FOR_EACH (row, legs)
    if (strcmp (row->id, id) == 0)
      return row;
  return NULL;
}

struct leg_row *
legs_find_name (struct legs *legs, const char *name)
{
  FOR_EACH (row, legs)
    if (strcmp (row->dev.spec->text, name) == 0)
      return row;
  return legs_find_id (legs, name);
}

struct leg_row *
legs_append (struct legs *legs, struct spec *spec)
{
  struct leg_row row = { .dev.direct = spec->direct };
  unsigned int i = 0;

  while (i < legs->n && legs->rows[i].dev.spec != NULL)
    i++;
  if (i == DM_IO_MAX_REGIONS)
    return NULL;
  row.dev.spec = spec_ref (spec);
  row.id = spec_id (spec);
  row.options = spec_recorded_options (spec);
  row.first_path = spec_canonical_path (spec);
  pthread_mutex_lock (&legs->lock);
  legs->rows[i] = row;
  legs->n = MAX (legs->n, i + 1);
  pthread_mutex_unlock (&legs->lock);
  return &legs->rows[i];
}

void
legs_forget (struct legs *legs, struct leg_row *row)
{
  device_close (legs->devices, &row->dev);
  pthread_mutex_lock (&legs->lock);
  g_free (row->id);
  g_free (row->first_path);
  g_free (row->identity);
  g_free (row->options);
  g_free (row->refusal);
  g_free (row->stranger);
  spec_unref (row->dev.spec);
  *row = (struct leg_row){ .dev.spec = NULL };
  pthread_mutex_unlock (&legs->lock);
}

bool
legs_set (struct legs *legs, bool *flag, bool value)
{
  bool was;

  pthread_mutex_lock (&legs->lock);
  was = *flag;
  *flag = value;
  pthread_mutex_unlock (&legs->lock);
  return was;
}

void
legs_identify (struct leg_row *row)
{
  g_free (row->identity);
  row->identity = identity_of_open (row->dev.spec, row->dev.region.bdev);
}

struct dm_mirror_leg
legs_describe (const struct leg_row *row)
{
  return (struct dm_mirror_leg){
    .region = row->dev.region,
    .name = row->dev.spec->text,
    .id = row->id,
    .label = row->dev.spec->name,
    .identity = row->identity,
    .options = row->options,
    .verdict = row->verdict,
    .write_mostly = row->dev.spec->write_mostly,
  };
}

/*----------------------------------------------------------------------
 * The start
 */

/* Before the mirror starts, row I is region I of the parameters. */
void
legs_follow_params (struct legs *legs)
{
  const struct params *p = legs->params;
  unsigned int n = 0;

  for (unsigned int i = 0; i < legs->n; i++) {
    if (n < p->num_regions && p->regions[n] == legs->rows[i].dev.spec)
      legs->rows[n++] = legs->rows[i];
    else
      legs_forget (legs, &legs->rows[i]);
  }
  for (legs->n = n; n < p->num_regions; n++) {
    struct leg_row *row = legs_append (legs, p->regions[n]);

    row->named = true;
    row->announced = p->init == INIT_SYNC && n > 0;
    row->tried = legs->found->foreign & 1UL << n;
    if (!row->tried)
      device_begin (legs->devices, &row->dev, OPEN_AS_GIVEN);
  }
}

struct legs *
legs_new (const struct params *params, const struct discovery *found,
          const struct volume_owner *owner, struct devices *devices, struct claim *claim)
{
  struct legs *legs = g_new (struct legs, 1);

  *legs = (struct legs){
    .params = params, .found = found, .owner = owner, .devices = devices, .claim = claim
  };
  pthread_mutex_init (&legs->change_lock, NULL);
  pthread_mutex_init (&legs->lock, NULL);
  legs_follow_params (legs);
  return legs;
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
 * so.
 */
static bool
may_do_without (const struct legs *legs, const struct leg_row *row, int err)
{
  const unsigned long bit = 1UL << (row - legs->rows);

  return device_may_return (&row->dev, err) || legs->found->unnamed & bit ||
         (legs->found->members & bit && legs->params->degraded && err != EBUSY &&
          (sidecar_file_mode (row->dev.spec->absolute) != 0 ||
           disk_is_block_device (row->dev.spec->absolute)));
}

/* With a log, a region that cannot be written is not used: it could not be kept in sync. */
bool
legs_open (struct legs *legs, char **error)
{
  const struct params *p = legs->params;

  FOR_EACH (row, legs) {
    g_autofree char *why = NULL;

    if (row->tried)
      continue;
    row->tried = true;
    const int err = device_end (legs->devices, &row->dev,
                                p->log_none ? OPEN_READ_ONLY : OPEN_AT_START, NULL, &why);

    if (err == 0)
      legs_identify (row);
    else if (p->log_none || p->init != INIT_NOT_SAID)
      return refuse (error, "%s%s", why, remedy (&row->dev, err));
    else if (!may_do_without (legs, row, err))
      return refuse (error, "%s", why);
    else
      owner_error (legs->owner, "%s", why);
  }
  return true;
}

void
legs_prefer_place (struct legs *legs, const char *id, const char *identity)
{
  struct leg_row *right = legs_find_id (legs, id);
  g_autofree char *why = NULL;

  if (right == NULL || !right->dev.is_alias)
    return;
  FOR_EACH (row, legs)
    if (same_identity (row->identity, identity)) {
      device_close (legs->devices, &row->dev);
      g_clear_pointer (&row->identity, g_free);
    }
  if (legs_open_row (legs, right, NULL, &why)) /* else legs_open has said why */
    legs_identify (right);
}

void
legs_close_unclaimed (struct legs *legs)
{
  FOR_EACH (row, legs) {
    if (row->dev.region.bdev == NULL || row->dev.region.bdev->leg_server == NULL)
      continue;
    if (bdev_is_unclaimed (row->dev.region.bdev))
      device_close (legs->devices, &row->dev);
    g_clear_pointer (&row->identity, g_free);
    if (row->dev.region.bdev != NULL)
      legs_identify (row);
  }
}

void
legs_attach (struct legs *legs, struct dm_log *log, struct dm_mirror *mirror)
{
  legs->log = log;
  legs->mirror = mirror;
  FOR_EACH (row, legs) {
    const int slot = mirror != NULL && log != NULL ? dm_mirror_find_leg (mirror, row->id) : -1;
    struct dm_log_leg known;

    if (slot >= 0)
      dm_log_get_leg (log, slot, &known);
    if (slot >= 0 && known.state == DM_LOG_IN_SYNC && row->verdict.kind == DM_MIRROR_UNVERIFIED)
      legs_record_identity (legs, row->dev.spec, row->dev.region.bdev, slot);
    row->verdict = (struct dm_mirror_verdict){ .kind = DM_MIRROR_VOUCHED };
  }
}

unsigned int
legs_count (const struct legs *legs)
{
  return legs->n;
}

const struct device *
legs_device (const struct legs *legs, unsigned int i)
{
  return &legs->rows[i].dev;
}

struct dm_mirror_leg
legs_get (const struct legs *legs, unsigned int i)
{
  return legs_describe (&legs->rows[i]);
}

void
legs_free (struct legs *legs)
{
  if (legs == NULL)
    return;
  FOR_EACH (row, legs)
    legs_forget (legs, row);
  pthread_mutex_destroy (&legs->lock);
  pthread_mutex_destroy (&legs->change_lock);
  g_free (legs);
}

/*----------------------------------------------------------------------
 * While the mirror runs
 */

GPtrArray *
legs_specs (struct legs *legs)
{
  GPtrArray *specs = g_ptr_array_new_with_free_func ((GDestroyNotify)spec_unref);

  pthread_mutex_lock (&legs->lock);
  FOR_EACH (row, legs)
    if (!row->removed)
      g_ptr_array_add (specs, spec_ref (row->dev.spec));
  pthread_mutex_unlock (&legs->lock);
  return specs;
}

struct spec *
legs_find_spec (struct legs *legs, const char *id)
{
  const struct leg_row *row;
  struct spec *spec;

  pthread_mutex_lock (&legs->lock);
  row = legs_find_id (legs, id);
  spec = row != NULL && !row->removed ? spec_ref (row->dev.spec) : NULL;
  pthread_mutex_unlock (&legs->lock);
  return spec;
}

bool
legs_is_discarding (struct legs *legs, const char *id)
{
  const struct leg_row *row;
  bool is;

  pthread_mutex_lock (&legs->lock);
  row = legs_find_id (legs, id);
  is = row != NULL && row->discarding;
  pthread_mutex_unlock (&legs->lock);
  return is;
}

bool
legs_open_row (struct legs *legs, struct leg_row *row, const struct block_device *instead,
               char **error)
{
  if (row->dev.region.bdev != NULL)
    return true;
  device_begin (legs->devices, &row->dev, 0);
  return device_end (legs->devices, &row->dev, 0, instead, error) == 0;
}

bool
legs_claim_row (struct legs *legs, struct leg_row *row, bool overwrite, char **error)
{
  if (claim_device (legs->claim, row->dev.spec, row->dev.region.bdev, row->named, overwrite, error))
    return true;
  device_close (legs->devices, &row->dev);
  return false;
}

/*----------------------------------------------------------------------
 * Legs that return
 */

struct candidate
legs_candidate (const struct legs *legs, const struct spec *spec, const struct block_device *bdev,
                int slot)
{
  return (struct candidate){ spec, bdev, slot, .has_labels = legs->params->num_logs == 0 };
}

void
legs_report_foreign (struct legs *legs, const char *id, unsigned int number,
                     const struct judgement *j)
{
  AUTO_SPEC *spec = NULL;
  struct leg_row *row;

  pthread_mutex_lock (&legs->lock);
  row = legs_find_id (legs, id);
  if (row != NULL && g_strcmp0 (row->refusal, j->foreign) != 0) {
    g_free (row->refusal);
    row->refusal = g_strdup (j->foreign);
    spec = j->foreign != NULL ? spec_ref (row->dev.spec) : NULL;
  }
  pthread_mutex_unlock (&legs->lock);
  if (spec != NULL)
    notice (&legs->owner->notices, NOTICE_LEG_STUCK, (int)number, spec->text, "%s", j->foreign);
}

/* The leg in SLOT, which was FORMER, is IDENTITY now.  If that replica was another leg, the two
 * trade: so the log has none twice, and still knows the former one if it returns (Q1).
 */
static int
set_identity (struct legs *legs, unsigned int slot, const char *former, char *identity)
{
  const bool may_trade = identity_replica (former) != NULL && other_identity (former, identity);
  g_autofree char *traded = g_strdup (former);
  int r = dm_log_rename (legs->log, slot, &(struct dm_log_leg){ .identity = identity });
  struct dm_log_leg other;

  for (unsigned int i = 0; r == 0 && may_trade && dm_log_next_leg (legs->log, &i, &other); i++)
    if (i != slot && same_identity (other.identity, identity) &&
        dm_mirror_write_off (legs->mirror, i, "its machine is at the address of another leg"))
      r = dm_log_rename (legs->log, i, &(struct dm_log_leg){ .identity = traded });
  return r;
}

void
legs_record_identity (struct legs *legs, const struct spec *spec, struct block_device *bdev,
                      unsigned int slot)
{
  g_autofree char *identity = identity_of_open (spec, bdev);
  struct dm_log_leg known;
  int r = 0;

  dm_log_get_leg (legs->log, slot, &known);
  if (identity != NULL && g_strcmp0 (known.identity, identity) != 0 && bdev != NULL &&
      bdev_place (bdev) == BDEV_IN_PLACE)
    r = set_identity (legs, slot, known.identity, identity);
  if (r < 0)
    owner_error (
      legs->owner,
      "region '%s': the log cannot record what it is (%s): it is compared in full at the "
      "next start, and is not recognised under another name",
      spec->text, g_strerror (-r));
}

/* Set *KNOWN to the verdict if a command has just judged the region, or it is the same stranger as
 * before, which is then not opened or read again.
 */
static bool
is_judged (struct legs *legs, const char *id, const char *identity, uint64_t replica,
           struct dm_mirror_verdict *known)
{
  const struct leg_row *row;
  bool is = true;

  pthread_mutex_lock (&legs->lock);
  row = legs_find_id (legs, id);
  if (row != NULL && row->announced && (replica == 0 || replica == row->judged_replica))
    *known = (struct dm_mirror_verdict){ .kind = DM_MIRROR_VOUCHED };
  else if (row == NULL || (identity != NULL && g_strcmp0 (row->stranger, identity) == 0))
    *known = (struct dm_mirror_verdict){ .kind = DM_MIRROR_FOREIGN };
  else
    is = false;
  pthread_mutex_unlock (&legs->lock);
  return is;
}

static void
set_stranger (struct legs *legs, const char *id, const char *identity)
{
  struct leg_row *row;

  pthread_mutex_lock (&legs->lock);
  row = legs_find_id (legs, id);
  if (row != NULL) {
    g_free (row->stranger);
    row->stranger = g_strdup (identity);
  }
  pthread_mutex_unlock (&legs->lock);
}

struct dm_mirror_verdict
legs_judge (struct legs *legs, const char *id, const struct io_region *region,
            const struct io_region *source)
{
  AUTO_SPEC *spec = legs_find_spec (legs, id);
  const struct block_device *bdev = region != NULL ? region->bdev : NULL;
  g_autofree char *identity = spec != NULL ? identity_of_open (spec, bdev) : NULL;
  struct candidate c = legs_candidate (legs, spec, bdev, dm_mirror_find_leg (legs->mirror, id));
  struct dm_mirror_verdict verdict = { .kind = DM_MIRROR_FOREIGN };

  if (spec == NULL || c.slot < 0 ||
      is_judged (legs, id, identity, bdev != NULL ? bdev_replica (bdev) : 0, &verdict))
    return verdict;
  c.region = region;
  c.source = source;
  AUTO_JUDGEMENT j = judge_region (legs->log, &c, "add");
  if (j.foreign != NULL || source != NULL)
    legs_report_foreign (legs, id, dm_mirror_leg_number (legs->mirror, c.slot), &j);
  set_stranger (legs, id, j.foreign != NULL && !j.is_claimed ? identity : NULL);
  /* No leg in sync can be read now; or what is open is not what has been judged. */
  if (region != NULL && (j.needs_samples || bdev_place (region->bdev) != BDEV_IN_PLACE))
    j.verdict.kind = DM_MIRROR_FOREIGN;
  return j.verdict;
}

bool
legs_is_unclaimed (struct legs *legs, const char *id, char **error)
{
  AUTO_SPEC *spec = legs_find_spec (legs, id);
  const struct candidate c =
    legs_candidate (legs, spec, NULL, dm_mirror_find_leg (legs->mirror, id));
  struct dm_mirror_verdict verdict;

  if (spec == NULL || c.slot < 0 || is_judged (legs, id, NULL, 0, &verdict))
    return true;
  AUTO_JUDGEMENT j = judge_region (legs->log, &c, "add");
  return !j.is_claimed || refuse (error, "%s", j.foreign);
}

/* What is foreign by its label is not even opened: the mirror that it belongs to may be starting.
 */
static bool
reopen (struct legs *legs, struct leg_row *row, char **error)
{
  if (legs_judge (legs, row->id, NULL, NULL).kind == DM_MIRROR_FOREIGN)
    return refuse (error, "region '%s': is foreign", row->dev.spec->text);
  return row->dev.region.bdev != NULL ||
         (legs_open_row (legs, row, NULL, error) && legs_claim_row (legs, row, false, error));
}

bool
legs_reopen (struct legs *legs, const char *name, struct io_region *region)
{
  g_autofree char *why = NULL;
  struct leg_row *row;
  bool ok;

  pthread_mutex_lock (&legs->lock);
  row = legs_find_name (legs, name);
  ok = row != NULL && !row->held && !row->removed;
  if (ok)
    row->held = true;
  pthread_mutex_unlock (&legs->lock);
  if (!ok)
    return false;
  ok = reopen (legs, row, &why);
  *region = row->dev.region;
  legs_set (legs, &row->held, false);
  if (!ok)
    owner_debug (legs->owner, "%s", why);
  return ok;
}

void
legs_unopen (struct legs *legs, const struct io_region *region)
{
  struct leg_row *found = NULL;

  pthread_mutex_lock (&legs->lock);
  FOR_EACH (row, legs)
    if (!row->held && !row->added && row->dev.region.bdev == region->bdev)
      (found = row)->held = true;
  pthread_mutex_unlock (&legs->lock);
  if (found == NULL)
    return;
  device_close (legs->devices, &found->dev);
  legs_set (legs, &found->held, false);
}

/* Name what is overwritten in a file or disk, unless init=sync or a command has done so. */
void
legs_before_recovery (struct legs *legs, const char *id, const struct io_region *region,
                      const struct io_region *source)
{
  AUTO_SPEC *spec = legs_find_spec (legs, id);
  const int slot = dm_mirror_find_leg (legs->mirror, id);
  struct leg_row *row;
  bool announced;

  pthread_mutex_lock (&legs->lock);
  row = legs_find_id (legs, id);
  announced = row == NULL || row->announced;
  if (row != NULL)
    row->announced = false;
  pthread_mutex_unlock (&legs->lock);
  if (spec == NULL || source == NULL || slot < 0)
    return;
  legs_record_identity (legs, spec, region->bdev, slot);
  if (!announced && !spec->is_uri)
    overwrite_report_resync (legs->owner, spec, region, source);
}
