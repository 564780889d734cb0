/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The table of regions, and opening them.  legs-private.h describes the locks. */

#include <config.h>

#include <errno.h>
#include <string.h>

#include "volume/identity.h"
#include "volume/legs-private.h"
#include "volume/overwrite.h"
#include "volume/recognise.h"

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

struct dm_mirror_leg
legs_describe (const struct leg_row *row)
{
  return (struct dm_mirror_leg){
    .region = row->dev.region,
    .name = row->dev.spec->text,
    .id = row->id,
    .label = row->dev.spec->name,
    .identity = row->identity,
    .write_mostly = row->dev.spec->write_mostly,
  };
}

/*----------------------------------------------------------------------
 * The start
 */

struct legs *
legs_new (const struct params *params, const struct volume_owner *owner, struct devices *devices,
          struct claim *claim)
{
  struct legs *legs = g_new (struct legs, 1);

  *legs = (struct legs){ .params = params, .owner = owner, .devices = devices, .claim = claim };
  pthread_mutex_init (&legs->change_lock, NULL);
  pthread_mutex_init (&legs->lock, NULL);
  for (unsigned int i = 0; i < params->num_regions; i++) {
    struct leg_row *row = legs_append (legs, params->regions[i]);

    row->named = true;
    row->announced = params->init == INIT_SYNC && i > 0;
    device_begin (devices, &row->dev, OPEN_AS_GIVEN);
  }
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

/* With a log, a region that cannot be written is not used: it could not be kept in sync. */
bool
legs_open (struct legs *legs, char **error)
{
  const struct params *p = legs->params;

  FOR_EACH (row, legs) {
    g_autofree char *why = NULL;
    const int err = device_end (legs->devices, &row->dev,
                                p->log_none ? OPEN_READ_ONLY : OPEN_AT_START, NULL, &why);

    if (err == 0)
      row->identity = identity_of (row->dev.spec);
    else if (p->log_none || p->init != INIT_NOT_SAID)
      return refuse (error, "%s%s", why, remedy (&row->dev, err));
    else if (!device_may_return (&row->dev, err))
      return refuse (error, "%s", why);
    else
      owner_error (legs->owner, "%s", why);
  }
  return true;
}

void
legs_close_unclaimed (struct legs *legs)
{
  FOR_EACH (row, legs)
    if (row->dev.region.bdev != NULL && bdev_is_unclaimed (row->dev.region.bdev))
      device_close (legs->devices, &row->dev);
}

void
legs_attach (struct legs *legs, struct dm_log *log, struct dm_mirror *mirror)
{
  legs->log = log;
  legs->mirror = mirror;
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
legs_claim_row (struct legs *legs, struct leg_row *row, char **error)
{
  if (claim_device (legs->claim, row->dev.spec, row->dev.region.bdev, row->named, error))
    return true;
  device_close (legs->devices, &row->dev);
  return false;
}

bool
legs_is_same_disk (struct legs *legs, const struct leg_row *row, char **error)
{
  g_autofree char *identity = identity_of (row->dev.spec);
  struct dm_log_leg known;

  for (unsigned int i = 0; dm_log_next_leg (legs->log, &i, &known); i++)
    if (strcmp (known.id, row->id) == 0 && recognise_other_disk (known.identity, identity))
      return spec_refuse (error, row->dev.spec,
                          "is not leg %u of the mirror but another disk; if what it holds may be "
                          "lost, use 'dmioctl add --full'",
                          known.number);
  return true;
}

static bool
reopen (struct legs *legs, struct leg_row *row, char **error)
{
  if (row->dev.region.bdev == NULL &&
      !(legs_open_row (legs, row, NULL, error) && legs_claim_row (legs, row, error)))
    return false;
  if (legs_is_same_disk (legs, row, error))
    return true;
  if (!row->refused)
    owner_error (legs->owner, "%s", *error);
  row->refused = true;
  device_close (legs->devices, &row->dev);
  return false;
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
  AUTO_SPEC *spec = NULL;
  struct leg_row *row;

  pthread_mutex_lock (&legs->lock);
  row = legs_find_id (legs, id);
  if (row != NULL && !row->announced)
    spec = spec_ref (row->dev.spec);
  if (row != NULL)
    row->announced = false;
  pthread_mutex_unlock (&legs->lock);
  if (spec != NULL && source != NULL && !spec->is_uri)
    overwrite_report_resync (legs->owner, spec, region, source);
}
