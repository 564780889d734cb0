/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Finds the copies of the log at a start.  Missing files are created only when everything else has
 * been checked, so a start that is refused leaves none behind.
 *
 * Without log= a copy need not be a sidecar: 'dmioctl log add' and 'log move' put them elsewhere.
 * The other copies record the place of one that was added.  Where one was moved away or removed, a
 * symbolic link to another copy is left, so a start finds a copy even if no sidecar is left.  And
 * if somebody has moved a region without its sidecar, that is still where the region was.
 */

#include <config.h>

#include <errno.h>
#include <string.h>
#include <sys/stat.h>

#include "base/same-identity.h"
#include "dm-log/log-describe.h"
#include "inspect/contents.h"
#include "volume/label.h"
#include "volume/log-files-private.h"
#include "devices/overwrite.h"
#include "inspect/sidecar.h"

#define UNREACHABLE                                                                                \
  "no copy of the log can be reached, so nothing is known of the regions; make one reachable"

struct log_files *
log_files_new (const struct params *params, const struct discovery *found,
               const struct volume_owner *owner, struct devices *devices, struct claim *claim,
               struct legs *legs)
{
  struct log_files *f = g_new (struct log_files, 1);

  *f = (struct log_files){ .params = params,
                           .found = found,
                           .owner = owner,
                           .devices = devices,
                           .claim = claim,
                           .legs = legs };
  f->in_sidecars = params->num_logs == 0;
  pthread_mutex_init (&f->lock, NULL);
  for (unsigned int i = 0; i < params->num_logs; i++) {
    struct copy *c = copies_append (f, params->logs[i], NULL);

    /* None is created on the file of a region, which is missing and not new; nor for a disk. */
    if (!copy_begin (f, c, OPEN_AS_GIVEN) && !c->dev.spec->is_uri && !c->dev.spec->is_absent)
      c->mode = S_IRUSR | S_IWUSR;
  }
  return f;
}

struct dm_sum *
log_files_attach (struct log_files *f, struct dm_log *log, uint64_t cache)
{
  struct dm_sum_store store;

  f->log = log;
  f->store = sum_store_new (f->devices, log);
  FOR_EACH_COPY (c, f)
    if (IS_OPEN (c))
      copy_offer_to_sums (f, c);
  store = sum_store_interface (f->store);
  f->sums = dm_sum_new (log, &store, cache);
  return f->sums;
}

void
log_files_free (struct log_files *f)
{
  if (f == NULL)
    return;
  while (f->n > 0)
    copies_drop (f, f->list);
  sum_store_free (f->store);
  pthread_mutex_destroy (&f->lock);
  g_free (f);
}

/*----------------------------------------------------------------------
 * With log=
 */

/* A copy that cannot be reached may be newer than the others, so a start without it needs
 * degraded=yes (S2), or a majority of the others.
 */
static bool
open_named (struct log_files *f, char **error)
{
  const bool majority = f->params->log_quorum == LOG_QUORUM_MAJORITY;
  const bool is_new = f->params->init != INIT_NOT_SAID;
  bool any = false;

  FOR_EACH_COPY (c, f) {
    g_autofree char *why = NULL;
    const int err = device_end (f->devices, &c->dev, 0, NULL, &why);

    /* With a majority, a file that is not here may be on another host, and would have two votes. */
    if (err == 0 || (err == ENOENT && c->mode != 0 && (!majority || is_new))) {
      any = true;
      continue;
    }
    if (is_new || !device_may_return (&c->dev, err))
      return refuse (error, "%s", why);
    if (!f->params->degraded && !majority)
      return refuse (error,
                     "%s; it may be newer than other copies of the log: make it reachable, or say "
                     "degraded=yes to start without it",
                     why);
    owner_error (f->owner, "%s", why);
    c->mode = 0;
  }
  if (any && majority && !is_new)
    copies_follow_voters (f);
  return any || refuse (error, UNREACHABLE);
}

/*----------------------------------------------------------------------
 * Without log=
 */

/* That of a missing region is not created, and may be read-only: it is worth reading, and is not
 * written before the next start.
 */
static bool
open_sidecar (struct log_files *f, unsigned int i, char **error)
{
  const struct spec *region = legs_device (f->legs, i)->spec;
  const bool missing = legs_device (f->legs, i)->region.bdev == NULL;
  const mode_t mode = missing || region->is_uri ? 0 : sidecar_file_mode (region->absolute);
  g_autofree char *why = NULL;
  struct copy *c;
  int err;

  AUTO_SPEC *on_disk = missing ? NULL : label_on_disk (region);
  if (region->is_uri || f->found->foreign & 1UL << i || (!missing && mode == 0 && on_disk == NULL))
    return true;
  c = copies_append_sidecar (f, region, legs_get (f->legs, i).id);
  c->mode = mode;
  err = copy_open (f, c, OPEN_AS_GIVEN | (missing ? OPEN_READ_ONLY : 0), &why);
  return err == 0 || err == ENOENT || (missing && device_may_return (&c->dev, err)) ||
         refuse (error, "%s", why);
}

/* False if a link next to REGION leads to something that can never be a copy.  One that is only
 * missing may be newer than the others: these have recorded that it is in use (S2).
 */
static bool
open_linked (struct log_files *f, const struct spec *region, char **error)
{
  struct copy *c = copies_follow_link (f, region);
  g_autofree char *why = NULL;
  int err;

  if (c == NULL || IS_OPEN (c) || c->leg != NULL ||
      (err = copy_open (f, c, OPEN_AS_GIVEN, &why)) == 0)
    return true;
  refuse (&why, "%s" SIDECAR_LOG " leads to the %s", region->device, why);
  if (!device_may_return (&c->dev, err))
    return refuse (error, "%s", why);
  owner_error (f->owner, "%s", why);
  copies_drop (f, c);
  return true;
}

/* Is the leg named at another place now? */
static bool
has_moved (const struct legs *legs, const struct log_names *names)
{
  for (unsigned int i = 0; i < legs_count (legs); i++)
    if (same_identity (legs_get (legs, i).identity, names->identity) &&
        strcmp (legs_get (legs, i).id, names->id) != 0)
      return true;
  return false;
}

/* Open the copy that D records at PLACE, unless something else is there now.  A sidecar belongs to
 * its leg: it is left out unless that is named, at another place.
 */
static void
open_recorded (struct log_files *f, const struct log_description *d, const char *place)
{
  AUTO_SPEC *spec = relocation_find_log (&f->found->relocation, place);
  const struct log_names *leg = NULL;
  g_autofree char *why = NULL;
  struct copy *c;

  for (unsigned int i = 0; i < d->num_legs && leg == NULL; i++)
    if (d->legs[i].names.id != NULL && sidecar_is_log_of (place, d->legs[i].names.id))
      leg = &d->legs[i].names;
  if (spec == NULL ||
      (leg != NULL &&
       (spec->has_sector || f->found->relocation.is_copy || !has_moved (f->legs, leg))) ||
      copies_find (f, spec) != NULL ||
      (c = copies_append (f, spec, leg != NULL ? leg->id : NULL)) == NULL)
    return;
  if (copy_open (f, c, OPEN_AS_GIVEN, &why) != 0)
    owner_error (f->owner, "%s", why);
  if (!IS_OPEN (c) || !dm_log_is_copy (&c->dev.region, d->uuid))
    copies_drop (f, c);
}

/* Set *NEWEST to the newest copy that is open.  False if none is newer than *NEWEST was. */
static bool
find_newer (struct log_files *f, struct log_description *newest)
{
  bool found = false;

  FOR_EACH_COPY (c, f) {
    g_autofree char *why = NULL;
    struct log_description d;
    bool newer;

    if (!IS_OPEN (c) || !log_describe (&c->dev.region, &d, &why))
      continue;
    newer = d.generation > newest->generation ||
            (d.generation == newest->generation && d.sequence > newest->sequence);
    log_description_clear (newer ? newest : &d);
    if (newer)
      *newest = d;
    found |= newer;
  }
  return found;
}

/* The newest copy knows best, and may itself be one that an older copy has recorded. */
static void
open_newer (struct log_files *f, struct log_description *newest)
{
  while (find_newer (f, newest))
    for (unsigned int i = 0; i < DM_IO_MAX_REGIONS; i++)
      if (newest->copies >> i & 1 && newest->places[i] != NULL)
        open_recorded (f, newest, newest->places[i]);
}

/* The state file, or a sidecar that is no member any more, may have led to a copy to which none of
 * those that are open does.
 */
static void
open_lone (struct log_files *f)
{
  AUTO_SPEC *spec = f->found->lone_log != NULL ? spec_parse_log (f->found->lone_log, NULL) : NULL;
  struct copy *c =
    spec != NULL && copies_find (f, spec) == NULL ? copies_append (f, spec, NULL) : NULL;
  g_autofree char *why = NULL;

  if (c != NULL && copy_open (f, c, OPEN_AS_GIVEN, &why) != 0) {
    owner_error (f->owner, "%s", why);
    copies_drop (f, c);
  }
}

static bool
open_unnamed (struct log_files *f, char **error)
{
  struct log_description newest = { .generation = 0 };
  bool linked = false;

  for (unsigned int i = 0; i < legs_count (f->legs); i++) {
    g_autofree char *link = sidecar_read_link (legs_device (f->legs, i)->spec);

    linked |= link != NULL;
    if (link == NULL && !open_sidecar (f, i, error))
      return false;
  }
  for (unsigned int i = 0; i < legs_count (f->legs); i++)
    if (!(f->found->foreign & 1UL << i) && !open_linked (f, legs_device (f->legs, i)->spec, error))
      return false;
  open_newer (f, &newest);
  open_lone (f);
  open_newer (f, &newest);
  log_description_clear (&newest);
  if (f->n == 0 && linked)
    return refuse (error, UNREACHABLE);
  return f->n > 0 ||
         refuse (error, "no region is a file, so there is no place for the log beside one: say "
                        "label-disks=yes for empty disks; or log=FILE, best several times on "
                        "different disks, or log=none if failed "
                        "and interrupted writes need not be remembered");
}

bool
log_files_open (struct log_files *f, char **error)
{
  return f->in_sidecars ? open_unnamed (f, error) : open_named (f, error);
}

/*----------------------------------------------------------------------
 * What has been found
 */

unsigned int
log_files_get (struct log_files *f, bool created, struct dm_log_copy *list)
{
  unsigned int n = 0;

  FOR_EACH_COPY (c, f)
    if (IS_OPEN (c) && c->created == created)
      list[n++] = copy_describe (c);
  return n;
}

char *
log_files_names (struct log_files *f)
{
  GString *names = g_string_new (NULL);

  FOR_EACH_COPY (c, f)
    g_string_append_printf (names, "%s%s", c > f->list ? ", " : "", c->dev.spec->text);
  return g_string_free (names, FALSE);
}

sector_t
log_files_least_room (struct log_files *f)
{
  sector_t least = UINT64_MAX;

  FOR_EACH_COPY (c, f)
    if (IS_OPEN (c) || c->dev.spec->has_count)
      least = MIN (least, IS_OPEN (c) ? c->dev.region.count : c->dev.spec->count);
  return least;
}

/* A log that is there has to open, whatever its name. */
static bool
check_new_name (struct log_files *f, const struct copy *c, char **error)
{
  g_autofree char *holds = NULL, *why = NULL;

  if (f->in_sidecars || (!IS_OPEN (c) && c->mode == 0) || copies_check_name (f, c->dev.spec, &why))
    return true;
  holds = IS_OPEN (c) ? contents_describe (&c->dev.region) : NULL;
  return g_strcmp0 (holds, CONTENTS_LOG) == 0 || refuse (error, "%s", why);
}

/* The remains of the only copies may show which leg is right, and are no place for a new log. */
static bool
check_remains (struct log_files *f, char **error)
{
  const struct copy *cut = NULL;

  FOR_EACH_COPY (c, f)
    if (c->dev.remains == REMAINS_OF_LOG)
      cut = c;
    else if (c->dev.remains == REMAINS_BLANK && f->params->init != INIT_NOT_SAID)
      return spec_refuse (
        error, c->dev.spec,
        "is too small for a log; the file is blank: remove it to have it made, or "
        "give it more room");
  FOR_EACH_COPY (c, f)
    if (cut != NULL && IS_OPEN (c) && device_remains (&c->dev) != REMAINS_BLANK)
      cut = NULL;
  return cut == NULL ||
         spec_refuse (error, cut->dev.spec,
                      "was cut short, and no other copy is there; name another, or give it back "
                      "its size with truncate(1), or move it away to make a new mirror with init=");
}

void
log_files_close_unclaimed (struct log_files *f)
{
  FOR_EACH_COPY (c, f)
    if (IS_OPEN (c) && bdev_is_unclaimed (c->dev.region.bdev))
      device_close (f->devices, &c->dev);
}

bool
log_files_check (struct log_files *f, bool by_majority, char **error)
{
  const sector_t least = dm_log_least_sectors (DM_LOG_MIN_CHUNK, DM_LOG_MIN_CHUNK);

  FOR_EACH_COPY (c, f) {
    g_autofree char *why = NULL;

    if (check_new_name (f, c, &why) && device_has_room (&c->dev, least, &why) &&
        (!IS_OPEN (c) || overwrite_may_start_copy (&c->dev, &c->lost, &why)))
      continue;
    if (!by_majority || !c->dev.spec->is_uri)
      return refuse (error, "%s", why);
    owner_error (f->owner, "%s", why);
    device_close (f->devices, &c->dev);
  }
  return check_remains (f, error);
}

static bool
create (struct log_files *f, struct copy *c, sector_t least, sector_t sectors, char **error)
{
  g_autofree char *why = NULL;

  if (copy_create (c, sectors, &why))
    return copy_open (f, c, OPEN_AS_GIVEN, error) == 0 && device_has_room (&c->dev, least, error);
  if (f->in_sidecars || f->params->init != INIT_NOT_SAID)
    return refuse (error, "%s", why);
  if (!f->params->degraded)
    return refuse (error, "%s, or say degraded=yes to start without it", why);
  owner_error (f->owner, "%s; it is missing until then", why);
  return true;
}

bool
log_files_create (struct log_files *f, sector_t least, sector_t sectors, char **error)
{
  FOR_EACH_COPY (c, f)
    if (!device_has_room (&c->dev, least, error))
      return false;
  FOR_EACH_COPY (c, f)
    if (!IS_OPEN (c) && c->mode != 0 && !create (f, c, least, sectors, error))
      return false;
  FOR_EACH_COPY (c, f)
    overwrite_report (f->owner, NULL, c->dev.spec, c->lost);
  return true;
}

void
log_files_remove_created (struct log_files *f)
{
  FOR_EACH_COPY (c, f)
    copy_settle (c, false);
}

void
log_files_remove_sums (struct log_files *f)
{
  FOR_EACH_COPY (c, f)
    sum_store_remove (f->store, c->place);
}
