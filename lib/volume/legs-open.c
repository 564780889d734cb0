/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Opens regions: at the start by the paths that were given; later, when nbdkit has
 * changed its directory, by absolute paths.  legs-change.c has what users change later.
 */

#include <config.h>

#include <errno.h>
#include <inttypes.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#include <glib.h>

#include "volume/remarks.h"
#include "block-device/block-device.h"
#include "dm-io/open-bdev.h"
#include "volume/identity.h"
#include "volume/legs-private.h"
#include "volume/mounted.h"
#include "volume/part.h"
#include "volume/recognise.h"
#include "volume/claim.h"

bool
may_come_back (const struct spec *spec, int err)
{
  switch (err) {
  case ENOENT:
  case ENOTDIR:
  case ENXIO:
  case ENODEV:
  case EIO:
  case ESTALE:
  case ENOTCONN:
  case ETIMEDOUT:
  case EHOSTDOWN:
  case EROFS:
  case EACCES:
  case EPERM:
    return true;
  default:
    return spec->is_uri && err != EINVAL && err != EBUSY;
  }
}

static struct bdev_opening *
begin_region (const struct spec *spec, const char *device, unsigned int timeout)
{
  const struct dm_bdev_options options = {
    .flags = spec->direct | BDEV_IN_PARTS,
    .timeout = timeout,
  };

  return bdev_open_begin (device, &options);
}

/* With a log, a region that cannot be written is not used: it could not be kept in sync. */
static bool
check_writable (const struct legs *legs, const struct spec *spec, const struct block_device *bdev,
                char **message)
{
  if (!legs->must_write || bdev_can_be_written (bdev))
    return true;
  *message = g_strdup_printf ("region '%s': cannot be written; make it, or its "
                              "file system or server, writable for the user of "
                              "this process",
                              spec->text);
  return false;
}

/* The size of a disk image is often no multiple of a sector, and truncate(1) is no remedy then. */
static void
blame_format (const struct spec *spec, struct block_device *bdev, char **message)
{
  char *not_raw = bdev_size (bdev) % DM_IO_SECTOR_SIZE != 0 && !spec->has_count ?
                    overwrite_not_raw (spec, bdev) :
                    NULL;

  if (not_raw == NULL)
    return;
  g_free (*message);
  *message = not_raw;
}

/* Wait until the region is open, and take its sectors, also if INSTEAD has them.  Returns 0, or a
 * positive errno and a message.
 */
static int
end_region (const struct legs *legs, const struct spec *spec, struct bdev_opening *opening,
            const struct block_device *instead, struct io_region *region, char **message)
{
  struct block_device *bdev;
  char *error;
  int err;

  bdev = bdev_open_end (opening, &error);
  if (bdev == NULL) {
    err = errno;
    *message =
      g_strdup_printf ("region '%s': %s", spec->text, error != NULL ? error : strerror (err));
    free (error);
    return err;
  }
  if (!check_writable (legs, spec, bdev, message))
    err = EROFS;
  else if (!part_take (spec, bdev, instead, region, message)) {
    blame_format (spec, bdev, message);
    err = EINVAL;
  }
  else
    return 0;
  part_close (bdev);
  region->bdev = NULL;
  return err;
}

/* A row of the table that is free has no spec. */
struct open_leg *
legs_find_id (struct legs *legs, const char *id)
{
  unsigned int i;

  for (i = 0; i < legs->n; i++)
    if (legs->legs[i].spec != NULL && strcmp (legs->legs[i].id, id) == 0)
      return &legs->legs[i];
  return NULL;
}

struct open_leg *
legs_append (struct legs *legs, struct spec *spec)
{
  unsigned int i = 0;

  while (i < legs->n && legs->legs[i].spec != NULL)
    i++;
  g_assert (i < DM_IO_MAX_REGIONS);
  legs->n = MAX (legs->n, i + 1);
  legs->legs[i] = (struct open_leg){
    .spec = spec_ref (spec),
    .id = spec_id (spec),
    .removed = -1,
    .first_path = spec_canonical_path (spec),
  };
  return &legs->legs[i];
}

void
legs_forget (struct open_leg *leg)
{
  g_free (leg->id);
  g_free (leg->first_path);
  g_free (leg->identity);
  spec_unref (leg->spec);
  *leg = (struct open_leg){ .spec = NULL };
}

/*----------------------------------------------------------------------
 * The start
 */

/* For the message: what to do if a region that is needed cannot be opened. */
static const char *
remedy (const struct spec *spec, int err)
{
  if (spec->is_uri)
    return may_come_back (spec, err) ? "; correct its name, or make the server reachable" : "";
  return err == ENOENT ? ", or create it first, for example with truncate(1)" : "";
}

struct legs *
legs_begin (const struct params *params, struct claim *claim)
{
  struct legs *legs = g_new0 (struct legs, 1);
  struct open_leg *leg;
  unsigned int i;

  legs->claim = claim;
  legs->timeout = params->timeout;
  legs->must_write = !params->log_none;
  pthread_mutex_init (&legs->change_lock, NULL);
  pthread_mutex_init (&legs->lock, NULL);
  for (i = 0; i < params->num_regions; i++) {
    leg = legs_append (legs, params->regions[i]);
    leg->named = true;
    leg->looked_at = params->init == INIT_SYNC && i > 0;
    leg->opening = begin_region (leg->spec, leg->spec->device, legs->timeout);
  }
  return legs;
}

/* Returns false if the mirror must not be started.  A region may be missing only if the
 * mirror has a log already: not with log=none or init=.
 */
static bool
open_first (const struct legs *legs, struct open_leg *leg, const struct params *params)
{
  bool needed = params->log_none || params->init != INIT_NOT_SAID;
  g_autofree char *message = NULL;
  int err;

  err = end_region (legs, leg->spec, g_steal_pointer (&leg->opening), NULL, &leg->region, &message);
  if (err == 0) {
    leg->identity = identity_of (leg->spec);
    return true;
  }
  report_error ("%s%s", message, needed ? remedy (leg->spec, err) : "");
  return !needed && may_come_back (leg->spec, err);
}

bool
legs_open (struct legs *legs, const struct params *params)
{
  unsigned int i;

  for (i = 0; i < legs->n; i++)
    if (!open_first (legs, &legs->legs[i], params))
      return false;
  return true;
}

void
legs_close_unclaimed (struct legs *legs)
{
  unsigned int i;

  for (i = 0; i < legs->n; i++)
    if (legs->legs[i].region.bdev != NULL && bdev_is_unclaimed (legs->legs[i].region.bdev))
      legs_close (legs, &legs->legs[i]);
}

void
legs_free (struct legs *legs)
{
  unsigned int i;

  if (legs == NULL)
    return;
  for (i = 0; i < legs->n; i++) {
    if (legs->legs[i].opening != NULL)
      bdev_open_cancel (legs->legs[i].opening);
    part_close (legs->legs[i].region.bdev);
    legs_forget (&legs->legs[i]);
  }
  g_slist_free_full (legs->old, (GDestroyNotify)dm_bdev_close);
  pthread_mutex_destroy (&legs->lock);
  pthread_mutex_destroy (&legs->change_lock);
  g_free (legs);
}

void
legs_quiesce (struct legs *legs)
{
  unsigned int i;

  for (i = 0; i < legs->n; i++)
    if (legs->legs[i].region.bdev != NULL)
      bdev_quiesce (legs->legs[i].region.bdev);
}

unsigned int
legs_count (const struct legs *legs)
{
  return legs->n;
}

const struct spec *
legs_spec (const struct legs *legs, unsigned int i)
{
  return legs->legs[i].spec;
}

struct dm_mirror_leg
legs_describe (const struct open_leg *leg)
{
  return (struct dm_mirror_leg){
    .region = leg->region,
    .name = leg->spec->text,
    .id = leg->id,
    .label = leg->spec->name,
    .identity = leg->identity,
    .write_mostly = leg->spec->write_mostly,
  };
}

struct dm_mirror_leg
legs_get (const struct legs *legs, unsigned int i)
{
  return legs_describe (&legs->legs[i]);
}

char *
legs_missing (const struct legs *legs)
{
  GString *names = g_string_new (NULL);
  unsigned int i;

  for (i = 0; i < legs->n; i++)
    if (legs->legs[i].region.bdev == NULL)
      g_string_append_printf (names, "%sregion '%s'", names->len > 0 ? ", " : "",
                              legs->legs[i].spec->text);
  return g_string_free (names, names->len == 0);
}

/*----------------------------------------------------------------------
 * While the mirror runs
 */

int
legs_open_to_look (struct legs *legs, struct open_leg *leg, const struct block_device *instead,
                   char **error)
{
  struct io_region region = leg->region;
  const struct spec *spec = leg->spec;
  int err;

  if (region.bdev != NULL)
    return 0;
  err = end_region (legs, spec, begin_region (spec, spec->absolute, legs->timeout), instead,
                    &region, error);
  if (err != 0)
    return err;
  pthread_mutex_lock (&legs->lock);
  leg->region = region;
  pthread_mutex_unlock (&legs->lock);
  return 0;
}

bool
legs_claim (struct legs *legs, struct open_leg *leg, char **error)
{
  if (claim_device (legs->claim, leg->spec, leg->region.bdev, leg->named, error))
    return true;
  legs_close (legs, leg);
  return false;
}

int
legs_open_later (struct legs *legs, struct open_leg *leg, const struct block_device *instead,
                 char **error)
{
  int err;

  if (leg->region.bdev != NULL)
    return 0;
  err = legs_open_to_look (legs, leg, instead, error);
  return err == 0 && !legs_claim (legs, leg, error) ? EBUSY : err;
}

void
legs_close (struct legs *legs, struct open_leg *leg)
{
  struct block_device *bdev;

  pthread_mutex_lock (&legs->lock);
  bdev = leg->region.bdev;
  leg->region = (struct io_region){ .bdev = NULL };
  pthread_mutex_unlock (&legs->lock);
  part_close (bdev);
}

struct open_leg *
legs_find_name (struct legs *legs, const char *name)
{
  unsigned int i;

  for (i = 0; i < legs->n; i++)
    if (legs->legs[i].spec != NULL && strcmp (legs->legs[i].spec->text, name) == 0)
      return &legs->legs[i];
  return legs_find_id (legs, name);
}

bool
legs_hold (struct legs *legs, struct open_leg *leg)
{
  bool held;

  pthread_mutex_lock (&legs->lock);
  held = !leg->busy;
  leg->busy = true;
  pthread_mutex_unlock (&legs->lock);
  return held;
}

void
legs_release (struct legs *legs, struct open_leg *leg)
{
  pthread_mutex_lock (&legs->lock);
  leg->busy = false;
  pthread_mutex_unlock (&legs->lock);
}

bool
legs_is_other_disk (const struct open_leg *leg, struct dm_log *log, char **error)
{
  g_autofree char *identity = identity_of (leg->spec);
  struct dm_log_leg known;
  unsigned int i;

  for (i = 0; i < dm_log_num_legs (log); i++) {
    dm_log_get_leg (log, i, &known);
    if (known.state == DM_LOG_VACANT || strcmp (known.id, leg->id) != 0 ||
        !recognise_other_disk (known.identity, identity))
      continue;
    *error =
      g_strdup_printf ("region '%s': is not leg %u of the mirror but another disk; if what it "
                       "holds may be lost, use 'dmioctl add --full'",
                       leg->spec->text, known.number);
    return true;
  }
  return false;
}

bool
legs_are_changing (struct legs *legs)
{
  bool are = pthread_mutex_trylock (&legs->change_lock) != 0;

  if (!are)
    pthread_mutex_unlock (&legs->change_lock);
  return are;
}

bool
legs_is_given_up (struct legs *legs, const char *id)
{
  const struct open_leg *leg;
  bool is;

  pthread_mutex_lock (&legs->lock);
  leg = legs_find_id (legs, id);
  is = leg != NULL && leg->given_up;
  pthread_mutex_unlock (&legs->lock);
  return is;
}

unsigned int
legs_specs (struct legs *legs, struct spec **specs)
{
  unsigned int n = 0, i;

  pthread_mutex_lock (&legs->lock);
  for (i = 0; i < legs->n; i++)
    if (legs->legs[i].spec != NULL && legs->legs[i].removed < 0)
      specs[n++] = spec_ref (legs->legs[i].spec);
  pthread_mutex_unlock (&legs->lock);
  return n;
}

struct spec *
legs_find_spec (struct legs *legs, const char *id)
{
  struct spec *spec = NULL;
  struct open_leg *leg;

  pthread_mutex_lock (&legs->lock);
  leg = legs_find_id (legs, id);
  if (leg != NULL && leg->removed < 0)
    spec = spec_ref (leg->spec);
  pthread_mutex_unlock (&legs->lock);
  return spec;
}

char *
legs_how_used (struct legs *legs, const char *id, const struct io_region *region)
{
  struct spec *spec = legs_find_spec (legs, id);
  g_autofree char *idle = NULL;
  char *how = spec != NULL ? mounted_how (spec, region->count, &idle) : NULL;

  spec_unref (spec);
  return how;
}

void
legs_before_recovery (struct legs *legs, const char *id, const struct io_region *region,
                      const struct io_region *source)
{
  struct spec *spec = NULL;
  struct open_leg *leg;

  pthread_mutex_lock (&legs->lock);
  leg = legs_find_id (legs, id);
  if (leg != NULL && !__atomic_exchange_n (&leg->looked_at, false, __ATOMIC_RELAXED))
    spec = spec_ref (leg->spec);
  pthread_mutex_unlock (&legs->lock);
  if (spec != NULL && source != NULL && !spec->is_uri)
    overwrite_report_resync (&(struct target){ spec, *region }, source);
  spec_unref (spec);
}

/* Called for a leg that is held.  Returns false with a message in *ERROR if it cannot be opened, or
 * is not the leg that was there.
 */
static bool
reopen (struct legs *legs, struct open_leg *leg, struct dm_log *log, char **error)
{
  if (legs_open_later (legs, leg, NULL, error) != 0)
    return false;
  if (!legs_is_other_disk (leg, log, error))
    return true;
  if (!leg->refused)
    report_error ("%s", *error);
  leg->refused = true;
  legs_close (legs, leg);
  return false;
}

bool
legs_reopen (struct legs *legs, struct dm_log *log, const char *name, struct io_region *region)
{
  g_autofree char *message = NULL;
  struct open_leg *leg;
  bool ok;

  pthread_mutex_lock (&legs->lock);
  leg = legs_find_name (legs, name);
  pthread_mutex_unlock (&legs->lock);
  if (leg == NULL || !legs_hold (legs, leg))
    return false;
  ok = reopen (legs, leg, log, &message);
  *region = leg->region;
  legs_release (legs, leg);
  if (!ok)
    g_debug ("%s", message);
  return ok;
}

void
legs_unopen (struct legs *legs, struct io_region *region)
{
  struct block_device *bdev = NULL;
  unsigned int i;

  pthread_mutex_lock (&legs->lock);
  for (i = 0; i < legs->n; i++) {
    struct open_leg *leg = &legs->legs[i];

    if (leg->region.bdev == region->bdev && !leg->busy && !leg->added) {
      bdev = leg->region.bdev;
      leg->region = (struct io_region){ .bdev = NULL };
    }
  }
  pthread_mutex_unlock (&legs->lock);
  part_close (bdev);
}
