/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The list of copies; opening and creating them, also when a leg returns or is added. */

#include <config.h>

#include <errno.h>
#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "block-device/file/open-file.h"
#include "volume/label.h"
#include "volume/log-files-private.h"
#include "cluster/machine.h"
#include "devices/overwrite.h"
#include "inspect/sidecar.h"

/* Between two attempts to open copies that log= names. */
#define RETRY_NSEC (5 * NSEC_PER_SEC)

struct copy *
copies_append (struct log_files *f, struct spec *spec, const char *leg)
{
  if (f->n == DM_IO_MAX_REGIONS)
    return NULL;
  f->list[f->n] = (struct copy){
    .dev = { .spec = spec_ref (spec), .is_sidecar = leg != NULL && !spec->has_sector },
    .place = spec_absolute_text (spec),
    .leg = g_strdup (leg),
  };
  return &f->list[f->n++];
}

void
copies_drop (struct log_files *f, struct copy *c)
{
  if (f->store != NULL && !sum_store_withdraw (f->store, c->place))
    device_retire (f->devices, &c->dev);
  device_close (f->devices, &c->dev);
  spec_unref (c->dev.spec);
  g_free (c->place);
  g_free (c->leg);
  g_free (c->lost);
  for (f->n--; c < f->list + f->n; c++)
    c[0] = c[1];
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

/* The copy that is all of the file at PATH, which is absolute. */
static struct spec *
spec_of_file (const char *path)
{
  g_autofree char *text = spec_quote (path, "");

  return spec_parse_log (text, NULL);
}

struct copy *
copies_append_sidecar (struct log_files *f, const struct spec *region, const char *id)
{
  g_autofree char *path = sidecar_log_path (region);
  AUTO_SPEC *on_disk = label_on_disk (region);
  AUTO_SPEC *spec = spec_of_file (path);

  return copies_append (f, on_disk != NULL ? on_disk : spec, id);
}

struct copy *
copies_follow_link (struct log_files *f, const struct spec *region)
{
  g_autofree char *path = sidecar_read_link (region);
  AUTO_SPEC *spec = path != NULL ? spec_of_file (path) : NULL;
  struct copy *c = spec != NULL ? copies_find (f, spec) : NULL;

  return c == NULL && spec != NULL ? copies_append (f, spec, NULL) : c;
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

/* A device is direct in all of its parts or in none.  So a copy on the device of a region is opened
 * as the region is, also if the region is opened later.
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
  return device_end (f->devices, &c->dev, flags, NULL, error);
}

/* Remains are only made longer, so that a start that is refused can leave them as they were. */
static int
extend_remains (struct copy *c, uint64_t size)
{
  struct stat st;

  if (stat (c->dev.spec->absolute, &st) == -1 || truncate (c->dev.spec->absolute, size) == -1)
    return -errno;
  c->cut_at = st.st_size;
  return 0;
}

bool
copy_create (struct copy *c, sector_t sectors, char **error)
{
  const struct stat like = { .st_mode = c->mode, .st_uid = -1, .st_gid = -1 }; /* our own */
  const struct spec *spec = c->dev.spec;
  const uint64_t size = (spec->sector + MAX (sectors, spec->count)) * DM_IO_SECTOR_SIZE;

  c->cut_at = -1;
  const int r = c->dev.remains != REMAINS_NONE ? extend_remains (c, size) :
                                                 open_file_create (spec->absolute, size, &like);
  c->created = r == 0;
  return r == 0 || spec_refuse (error, spec,
                                "%s: cannot be created: %s; make that possible, or name another "
                                "place",
                                spec->device, strerror (-r));
}

void
copy_settle (struct copy *c, bool kept)
{
  if (c->created && !kept && (c->cut_at == -1 || truncate (c->dev.spec->device, c->cut_at) == -1))
    unlink (c->dev.spec->device);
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
  return (struct dm_log_copy){ c->dev.region, c->dev.spec->text, c->place, c->leg };
}

void
copy_give_to_log (struct log_files *f, struct copy *c)
{
  const struct dm_log_copy copy = copy_describe (c);

  copy_offer_to_sums (f, c);
  dm_log_add_copy (f->log, &copy);
}

bool
copy_is_left_behind (struct log_files *f, const struct copy *c)
{
  AUTO_SPEC *region = legs_find_spec (f->legs, c->leg);

  return region != NULL && sidecar_file_mode (region->absolute) != 0 &&
         !sidecar_is_log_of (c->place, c->leg);
}

/*----------------------------------------------------------------------
 * Copies that were not open when the mirror started
 */

/* Open a copy and give it to the log.  Returns 0, or a positive errno and a message. */
static int
open_late (struct log_files *f, struct copy *c, char **error)
{
  int err = copy_open (f, c, 0, error);

  if (err == 0 && !claim_device (f->claim, c->dev.spec, c->dev.region.bdev, true, false, error)) {
    device_close (f->devices, &c->dev);
    err = EBUSY;
  }
  if (err != 0)
    return err;
  copy_catch_up (f, c, f->log);
  copy_give_to_log (f, c);
  return 0;
}

/* The start may not have been able to create its file. */
static void
retry_named (struct log_files *f, struct copy *c)
{
  g_autofree char *why = NULL;
  sector_t least, whole;

  dm_log_copy_sizes (f->log, &least, &whole);
  if (c->mode != 0 && !sidecar_hangs (c->place) &&
      (c->dev.remains != REMAINS_NONE || access (c->dev.spec->absolute, F_OK) == -1) &&
      copy_create (c, whole, &why))
    owner_message (
      f->owner, "log copy '%s': did not exist or was cut short, and is made from the other copies",
      c->dev.spec->text);
  copy_settle (c, true);
  if (why != NULL || open_late (f, c, &why) != 0)
    owner_debug (f->owner, "%s", why);
}

/* Called with the lock. */
static unsigned int
count_unopened (struct log_files *f, bool retry)
{
  unsigned int n = 0;

  retry = retry && clock_now () >= f->not_before;
  FOR_EACH_COPY (c, f) {
    if (retry && !IS_OPEN (c))
      retry_named (f, c);
    n += !IS_OPEN (c);
  }
  if (retry && n > 0)
    f->not_before = clock_now () + RETRY_NSEC;
  return n;
}

unsigned int
log_files_unopened (struct log_files *f, bool retry)
{
  unsigned int n;

  if (f->in_sidecars)
    return 0;
  copies_lock (f, NULL);
  n = count_unopened (f, retry);
  copies_unlock (f);
  return n;
}

/* While its leg was missing, nothing showed that this is a labelled disk, and has no sidecar. */
static bool
was_mistaken (const struct copy *c, const struct spec *region)
{
  AUTO_SPEC *on_disk =
    region != NULL && c->dev.is_sidecar && !IS_OPEN (c) ? label_on_disk (region) : NULL;

  return on_disk != NULL;
}

/* The sidecar of the leg with this id, which is REGION, or the copy to which a link there leads;
 * NULL if there cannot be one.  If the leg was added after the start, it is put into the list here.
 */
static struct copy *
find_sidecar (struct log_files *f, const struct spec *region, const char *id)
{
  struct copy *linked;

  FOR_EACH_COPY (c, f)
    if (g_strcmp0 (c->leg, id) == 0 && !copy_is_left_behind (f, c)) {
      if (!was_mistaken (c, region))
        return c;
      copies_drop (f, c);
      return find_sidecar (f, region, id);
    }
  if (region == NULL || region->is_uri)
    return NULL;
  linked = copies_follow_link (f, region);
  AUTO_SPEC *on_disk = label_on_disk (region);
  if (linked != NULL || (on_disk == NULL && sidecar_file_mode (region->absolute) == 0))
    return linked;
  /* The start may have found it by its recorded place, while a link did not lead there. */
  FOR_EACH_COPY (c, f)
    if (c->leg == NULL && sidecar_is_log_of (c->place, id))
      return c;
  return copies_append_sidecar (f, region, id);
}

/* A link may lead the leg to one of another mirror now, which must not be overwritten.  Its sidecar
 * may have seen more than the log, unless nothing is there, a directory, or something too small.
 */
static int
open_sidecar (struct log_files *f, const struct spec *region, const char *id, char **error)
{
  struct copy *c = find_sidecar (f, region, id);
  int err;

  if (c == NULL || IS_OPEN (c))
    return 0;
  if (!legs_is_unclaimed (f->legs, id, error))
    return -EEXIST;
  err = open_late (f, c, error);
  if (err != ENOENT && err != EISDIR && err != EINVAL)
    return -err;
  g_clear_pointer (error, g_free);
  return 0;
}

/* With a majority no leg waits for all copies, unless a rival has had the user's word. */
static bool
may_have_seen_more (const struct log_files *f)
{
  return dm_log_voters (f->log) == 0 || claim_number (f->claim) != claim_term (f->claim)->number;
}

/* Q7: the voter on the machine of a leg has to be seen before that leg is written.  Where nothing
 * says which that is, all are tried.
 */
static int
open_votes (struct log_files *f, const char *id)
{
  g_autofree char *place = machine_log_of (id);
  int r = 0;

  FOR_EACH_COPY (c, f)
    if (!IS_OPEN (c) && (place == NULL || g_strcmp0 (c->place, place) == 0)) {
      retry_named (f, c);
      r = place != NULL && !IS_OPEN (c) ? -EAGAIN : r;
    }
  return r;
}

/* Each copy that log= names may have been used with any leg. */
int
log_files_open_for_leg (struct log_files *f, const char *id, char **error)
{
  AUTO_SPEC *region = legs_find_spec (f->legs, id);
  int r;

  copies_lock (f, NULL);
  if (f->in_sidecars)
    r = open_sidecar (f, region, id, error);
  else if (!legs_is_unclaimed (f->legs, id, error))
    r = -EEXIST;
  else if (may_have_seen_more (f))
    r = count_unopened (f, true) > 0 ? -EAGAIN : 0;
  else
    r = open_votes (f, id);
  copies_unlock (f);
  return r;
}

/* Nobody has named this file, so it is taken as at a start.  It gets the permissions of its leg. */
static void
make_sidecar (struct log_files *f, struct copy *c)
{
  const char *path = c->dev.spec->device;
  const bool is_file = g_str_has_suffix (path, SIDECAR_LOG);
  g_autofree char *leg = g_strndup (path, strlen (path) - (is_file ? strlen (SIDECAR_LOG) : 0));
  g_autofree char *why = NULL, *lost = NULL;

  c->mode = is_file ? sidecar_file_mode (leg) : 0;
  if (copy_open_or_create (f, c, &why) && overwrite_may_start_copy (&c->dev, &lost, &why)) {
    overwrite_report (f->owner, f->dialogue, c->dev.spec, lost);
    copy_give_to_log (f, c);
    c->told = 0;
  }
  else {
    if (f->dialogue != NULL || g_str_hash (why) != c->told)
      shortfall (f, "%s", why);
    c->told = g_str_hash (why);
    device_close (f->devices, &c->dev);
  }
  copy_settle (c, IS_OPEN (c));
}

void
log_files_add_sidecar (struct log_files *f, const char *id, struct dialogue *dialogue)
{
  AUTO_SPEC *region = legs_find_spec (f->legs, id);
  g_autofree char *why = NULL;
  struct copy *c;

  copies_lock (f, dialogue);
  c = f->in_sidecars ? find_sidecar (f, region, id) : NULL;
  if (c != NULL && !IS_OPEN (c) && c->leg != NULL)
    make_sidecar (f, c);
  else if (c != NULL && !IS_OPEN (c) && open_late (f, c, &why) != 0)
    owner_error (f->owner, "%s" SIDECAR_LOG " leads to the %s", region->device, why);
  if (c != NULL && IS_OPEN (c))
    dm_log_restore_copy (f->log, c->dev.region.bdev);
  copies_unlock (f);
}

void
log_files_heal_sidecar (struct log_files *f, const char *id)
{
  copies_lock (f, NULL);
  FOR_EACH_COPY (c, f)
    if (g_strcmp0 (c->leg, id) == 0 && !IS_OPEN (c) && !copy_is_left_behind (f, c))
      make_sidecar (f, c);
  copies_unlock (f);
}
