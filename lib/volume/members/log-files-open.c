/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The list of copies, and how one is opened or created. */

#include <config.h>

#include <errno.h>
#include <string.h>

#include "assemble/judge.h"
#include "base/path.h"
#include "block-device/file/open-file.h"
#include "cluster/machine.h"
#include "dm-log/record.h"
#include "inspect/sidecar.h"
#include "volume/members/log-files-private.h"

static void
clear_copy (struct device *d)
{
  g_free (((struct copy *)d)->leg);
  g_free (((struct copy *)d)->lost);
}

struct copy *
copies_append (struct log_files *f, struct spec *spec, const char *leg)
{
  struct copy *c = devices_add (f->devices, DEVICE_COPY, spec, sizeof *c, clear_copy);

  if (c != NULL) {
    c->dev.is_own = leg != NULL;
    c->dev.is_sidecar = leg != NULL && !spec->has_sector;
    c->leg = g_strdup (leg);
    c->kind = leg != NULL ? COPY_OWN : f->in_sidecars ? COPY_RECORDED : COPY_NAMED;
  }
  return c;
}

void
copies_drop (struct log_files *f, struct copy *c)
{
  devices_drop (f->devices, &c->dev);
}

struct copy *
copies_find (struct log_files *f, const struct spec *spec)
{
  FOR_EACH_COPY (c, f)
    if (c->dev.spec->sector == spec->sector &&
        (spec->is_uri ? strcmp (c->dev.spec->absolute, spec->absolute) == 0 :
                        spec_is_same_path (c->dev.spec, spec)))
      return c;
  return NULL;
}

struct own_location
own_location_of (struct log_files *f, const char *id)
{
  struct own_location o = { inspections_new (), .region = legs_find_spec (f->legs, id) };

  if (o.region == NULL)
    o.region = spec_parse_region (id, NULL);
  o.seen = inspect (o.all, o.region);
  return o;
}

void
own_location_clear (struct own_location *o)
{
  spec_unref (o->region);
  inspections_free (o->all);
}

static bool
check_name (const struct spec *file, const struct spec *owner, char **error)
{
  return !sidecar_has_name (file, owner) ||
         spec_refuse (error, file,
                      "has the name of a sidecar of %s '%s'; name another place for the log",
                      owner->what, owner->text);
}

bool
copies_check_name (struct log_files *f, const struct spec *spec, char **error)
{
  g_autoptr (GPtrArray) regions = legs_specs (f->legs);

  for (unsigned int i = 0; i < regions->len; i++)
    if (!check_name (spec, regions->pdata[i], error))
      return false;
  FOR_EACH_COPY (c, f)
    if (!check_name (spec, c->dev.spec, error) || !check_name (c->dev.spec, spec, error))
      return false;
  return true;
}

/*----------------------------------------------------------------------
 * One copy
 */

/* A file at a location that the log has never recorded cannot be a damaged copy. */
bool
copy_is_other (const struct copy *c, const struct identity *known, const struct inspection *seen,
               const struct membership *log)
{
  return identity_differs (known, &seen->identity) ||
         (known->kind == IDENTITY_NONE && c->kind == COPY_NAMED &&
          inspection_is (seen, LOCATION_FILE) && log != NULL &&
          record_has_identities (log->log.record, RECORD_COPY));
}

/* O_DIRECT applies to a whole device.  So a copy on the device of a leg is opened in the same way
 * as that leg, even if the leg is opened later.
 */
bool
copy_begin (struct log_files *f, struct copy *c, unsigned int flags)
{
  g_autoptr (GPtrArray) regions = legs_specs (f->legs);
  const struct spec *region = NULL;

  for (unsigned int i = 0; i < regions->len && region == NULL; i++)
    if (spec_is_same_path (c->dev.spec, regions->pdata[i]))
      region = regions->pdata[i];
  c->dev.direct = region != NULL ? region->direct : c->dev.spec->is_uri ? 0 : DM_BDEV_BUFFERED;
  device_begin (f->devices, &c->dev, flags);
  return region != NULL;
}

int
copy_open (struct log_files *f, struct copy *c, unsigned int flags, char **error)
{
  copy_begin (f, c, flags);

  const int err = device_end (f->devices, &c->dev, flags, NULL, error);
  const struct open_file *file = err == 0 && c->leg == NULL ? c->dev.region.bdev->file : NULL;

  if (file != NULL &&
      c->dev.permit.seen.kind == IDENTITY_NONE) /* a new file has no identity in its permit yet */
    c->dev.permit.seen = identity_of_path (c->dev.spec->absolute, &file->st, c->dev.spec->sector);
  return err;
}

/* A file that was cut short is only extended, so that a refused start can restore it. */
static int
extend_remains (struct copy *c, uint64_t size)
{
  struct stat st;
  const int err = stat (c->dev.spec->absolute, &st) == -1 ?
                    errno :
                    write_gate_resize (c->dev.spec->absolute, &st, size);

  if (err == 0)
    c->cut_at = st.st_size;
  return err;
}

static bool
is_absent_disk (const struct copy *c)
{
  g_autofree char *path =
    c->leg == NULL && c->dev.remains == REMAINS_NONE ? spec_canonical_path (c->dev.spec) : NULL;

  return path != NULL && path_is_among_devices (path);
}

bool
copy_create (struct copy *c, sector_t sectors, char **error)
{
  const struct stat like = { .st_mode = c->mode, .st_uid = -1, .st_gid = -1 }; /* our own */
  const struct spec *spec = c->dev.spec;
  const uint64_t size = (spec->sector + MAX (sectors, spec->count)) * DM_IO_SECTOR_SIZE;

  if (is_absent_disk (c))
    return spec_refuse (error, spec, "there is no such disk; plug it in, or name another place");
  c->cut_at = -1;
  const int r = c->dev.remains != REMAINS_NONE ? extend_remains (c, size) :
                                                 write_gate_create (spec->absolute, size, &like);
  c->created = r == 0 && stat (spec->absolute, &c->made) == 0;
  c->dev.permit =
    (struct permit){ .kind = LOCATION_FILE, .device = c->made.st_dev, .inode = c->made.st_ino };
  return r == 0 || spec_refuse (error, spec,
                                "%s: cannot be created: %s; make that possible, or name another "
                                "place%s",
                                spec->device, strerror (r),
                                c->kind == COPY_OWN ? " for the log with log=FILE" : "");
}

void
copy_settle (struct copy *c, bool kept)
{
  if (c->created && !kept &&
      (c->cut_at == -1 || write_gate_resize (c->dev.spec->absolute, &c->made, c->cut_at) != 0))
    write_gate_remove (c->dev.spec->absolute, &c->made);
  c->created = false;
}

bool
copy_open_or_create (struct log_files *f, struct copy *c, char **error)
{
  int err = copy_open (f, c, OPEN_AS_GIVEN, error);
  sector_t least, whole;

  dm_log_copy_sizes (f->log, &least, &whole);
  if (err == ENOENT && c->mode != 0) {
    g_clear_pointer (error, g_free);
    err = copy_create (c, whole, error) ? copy_open (f, c, OPEN_AS_GIVEN, error) : ENOENT;
  }
  if (err == 0)
    copy_catch_up (f, c, f->log);
  return err == 0 && device_has_room (&c->dev, least, error);
}

struct dm_log_copy
copy_describe (const struct copy *c)
{
  return (struct dm_log_copy){ c->dev.region, c->dev.spec->text, c->dev.id, c->leg,
                               c->is_superseded };
}

void
copy_give_to_log (struct log_files *f, struct copy *c)
{
  const struct dm_log_copy copy = copy_describe (c);

  device_set_in_use (f->devices, &c->dev);
  copy_offer_to_sums (f, c);
  dm_log_add_copy (f->log, &copy);
  log_files_pair (f->log);
}

void
log_files_pair (struct dm_log *log)
{
  struct dm_log_leg leg;

  for (unsigned int i = 0; dm_log_voters (log) != 0 && dm_log_next_leg (log, &i, &leg); i++) {
    g_autofree char *location = machine_log_of (leg.id);

    dm_log_pair (log, i, location);
  }
}

bool
copy_is_left_behind (struct log_files *f, const struct copy *c)
{
  AUTO_SPEC *region = c->leg != NULL ? legs_find_spec (f->legs, c->leg) : NULL;
  g_autofree char *sidecar = region != NULL ? sidecar_name (region, SIDECAR_LOG) : NULL;

  return sidecar != NULL && sidecar_file_mode (region->absolute) != 0 &&
         strcmp (sidecar, c->dev.spec->absolute) != 0;
}
