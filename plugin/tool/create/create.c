/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The order of the steps sees to it that a refusal loses nothing: all places are looked at; files
 * are made; and only then is anything overwritten.  The mirror is made in this process, and the
 * server starts it like any other.  If a step fails, die undoes those before.
 */

#include <config.h>

#include <inttypes.h>
#include <string.h>
#include <sys/stat.h>

#include "base/value.h"
#include "config/params.h"
#include "config/tag.h"
#include "dm-io/samples.h"
#include "inspect/disk-label.h"
#include "inspect/sidecar.h"
#include "tool/dmioctl-commands.h"
#include "tool/create/create.h"
#include "tool/die.h"
#include "tool/create/image.h"
#include "tool/create/machines.h"
#include "tool/create/new-file.h"
#include "tool/service/owner.h"
#include "tool/create/location.h"
#include "tool/probe.h"
#include "tool/service/register.h"
#include "tool/dmioctl-text.h"
#include "tool/create/unfinished.h"
#include "tool/volume.h"

/* Bytes at both ends of a volume in which an old file system would be recognised. */
#define SIGNATURES ((uint64_t)2 << 20)

struct creation {
  struct mirror *mirror;
  struct image image;      /* spec NULL: there is none */
  struct devices *devices; /* of the places, while they are open */
  GPtrArray *places;       /* struct place: the legs, then the copies of the log */
  unsigned int num_legs;
  uint64_t size; /* of the volume, in bytes */
  struct registration registration;
};

#define PLACE(c, i) ((struct place *)(c)->places->pdata[i])

/*----------------------------------------------------------------------
 * The places
 */

static void
close_places (struct creation *c)
{
  for (unsigned int i = 0; i < c->places->len && c->devices != NULL; i++)
    place_close (PLACE (c, i), c->devices);
  g_clear_pointer (&c->devices, devices_free);
}

static void
undo_places (void *context)
{
  struct creation *c = context;

  close_places (c);
  for (unsigned int i = 0; i < c->places->len; i++)
    place_undo (PLACE (c, i));
}

static bool
is_same (const struct spec *a, const struct spec *b)
{
  struct stat one, other;

  if (a->sector != b->sector)
    return false;
  if (a->is_uri || b->is_uri)
    return strcmp (a->absolute, b->absolute) == 0;
  return spec_is_same_path (a, b) ||
         (stat (a->absolute, &one) == 0 && stat (b->absolute, &other) == 0 &&
          one.st_dev == other.st_dev && one.st_ino == other.st_ino);
}

static bool
is_sidecar (const struct spec *file, const struct spec *owner)
{
  g_autofree char *log = owner->is_log || file->is_log ? NULL : sidecar_name (owner, SIDECAR_LOG);

  return sidecar_has_name (file, owner) || g_strcmp0 (log, file->absolute) == 0;
}

static void
add_place (struct creation *c, const char *text, bool is_log)
{
  new_file_refuse_setting (c->mirror->name, text);
  probe_or_die (text, 0);

  struct place *place = place_new (text, is_log);
  const struct spec *spec = place->dev.spec;

  g_ptr_array_add (c->places, place);
  if (!spec->is_uri)
    register_check_path (spec->absolute);
  if (c->image.spec != NULL &&
      (is_same (spec, c->image.spec) ||
       (place->kind == PLACE_DISK && spec_is_same_path (spec, c->image.spec))))
    die ("'%s' is the image, which is copied and stays as it is; name other places", text);
  for (unsigned int i = 0; i + 1 < c->places->len; i++) {
    if (is_same (spec, PLACE (c, i)->dev.spec))
      die ("'%s' and '%s' are the same place; name each once", PLACE (c, i)->dev.spec->text, text);
    if (is_sidecar (spec, PLACE (c, i)->dev.spec) || is_sidecar (PLACE (c, i)->dev.spec, spec))
      die ("one of '%s' and '%s' has the name of a file that belongs beside the other; choose "
           "another name",
           PLACE (c, i)->dev.spec->text, text);
    if (spec_names_clash (spec, PLACE (c, i)->dev.spec))
      die ("'%s' and '%s' have the same name; give each its own", PLACE (c, i)->dev.spec->text,
           text);
  }
}

static bool
has_leg (const struct creation *c, enum place_kind kind)
{
  for (unsigned int i = 0; i < c->num_legs; i++)
    if (PLACE (c, i)->kind == kind)
      return true;
  return false;
}

static bool
is_zpool_word (const char *text)
{
  static const char *const words[] = { "mirror", "raidz", "raidz1", "raidz2",  "raidz3",
                                       "spare",  "log",   "cache",  "special", NULL };

  return g_strv_contains (words, text) && !g_file_test (text, G_FILE_TEST_EXISTS);
}

/* Among disks, these are habits from zpool, and no files that are to be made. */
static char **
skip_zpool_words (char **legs)
{
  bool has_disk = false;

  for (char **leg = legs; *leg != NULL; leg++)
    has_disk = has_disk || g_str_has_prefix (*leg, "/dev/") || tag_is_tag (*leg);
  if (has_disk && strcmp (legs[0], "mirror") == 0 && is_zpool_word (legs[0]))
    legs++;
  for (char **leg = legs; *leg != NULL && has_disk; leg++)
    if (is_zpool_word (*leg))
      die (
        "'%s' is a word of zpool: here all disks become one mirror, and 'dmioctl spare add' adds "
        "a spare; for a file of that name, write ./%s",
        *leg, *leg);
  return legs;
}

static void
name_places (struct creation *c, char **legs)
{
  g_autofree char *own_log = spec_quote (c->mirror->log, "");

  legs = skip_zpool_words (legs);
  c->num_legs = g_strv_length (legs);
  if (c->num_legs > DM_IO_MAX_REGIONS ||
      (options.logs != NULL && g_strv_length (options.logs) > DM_IO_MAX_REGIONS))
    die ("a mirror can have at most %d legs, and as many copies of the log",
         (int)DM_IO_MAX_REGIONS);
  for (; *legs != NULL; legs++)
    add_place (c, *legs, false);
  for (char **log = options.logs; log != NULL && *log != NULL; log++) {
    if (value_is_setting (*log))
      die ("--log %s: name a file, a device or an NBD export; write ./%s for a file", *log, *log);
    add_place (c, *log, true);
  }
  if (options.logs == NULL && !has_leg (c, PLACE_FILE) && !has_leg (c, PLACE_DISK))
    add_place (c, own_log, true);
}

/* False if ARGUMENTS are no machines.  SPECS gets what die needs. */
static bool
name_machines (struct creation *c, char **arguments, uint64_t wanted, GPtrArray *specs[2])
{
  const uint64_t blocks = (MAX (wanted, c->image.size) + DM_SUM_BYTES - 1) / DM_SUM_BYTES;

  if (!machines_create (c->mirror->name, arguments, blocks * DM_SUM_BYTES, specs[0], specs[1]))
    return false;
  c->registration.is_shared = true;
  c->num_legs = specs[0]->len;
  for (unsigned int is_log = 0; is_log < 2; is_log++)
    for (unsigned int i = 0; i < specs[is_log]->len; i++)
      add_place (c, specs[is_log]->pdata[i], is_log);
  return true;
}

/*----------------------------------------------------------------------
 * The size
 */

static uint64_t
parse_size (void)
{
  uint64_t size = 0;
  const char *why = options.size != NULL ? value_parse_size (options.size, &size) : NULL;

  if (options.size != NULL && (why != NULL || size == 0))
    die ("--size %s: %s; give a size such as 10G", options.size, why != NULL ? why : "it is 0");
  return size;
}

/* How many bytes of the volume the leg can hold as it is.  For the LEAST that it has to, a disk
 * leaves less room to grow. */
static uint64_t
room_of (const struct place *leg, uint64_t least)
{
  const sector_t sectors = leg->size / DM_IO_SECTOR_SIZE;
  const struct disk_label label =
    disk_label_new (sectors, (least + DM_IO_SECTOR_SIZE - 1) / DM_IO_SECTOR_SIZE, DISK_LABEL_GPT);

  return leg->kind == PLACE_DISK ? disk_label_leg_sectors (&label, sectors) * DM_IO_SECTOR_SIZE :
                                   leg->size;
}

/* The same with slack, so that a slightly smaller disk can replace it. */
static uint64_t
ample_room_of (const struct place *leg)
{
  return leg->kind == PLACE_DISK ?
           disk_label_volume_sectors (room_of (leg, 0) / DM_IO_SECTOR_SIZE) * DM_IO_SECTOR_SIZE :
           room_of (leg, 0);
}

/* The smallest of the files that have a size, or of the other legs; NULL if there is none. */
static const struct place *
smallest_leg (const struct creation *c, bool files, uint64_t least)
{
  const struct place *smallest = NULL;

  for (unsigned int i = 0; i < c->num_legs; i++) {
    const struct place *leg = PLACE (c, i);

    if ((leg->kind == PLACE_FILE) == files && leg->size >= DM_IO_SECTOR_SIZE &&
        (smallest == NULL || room_of (leg, least) < room_of (smallest, least)))
      smallest = leg;
  }
  return smallest;
}

/* WANTED is that of --size, or 0.  Without it the volume is as large as the legs allow. */
static uint64_t
choose_size (const struct creation *c, uint64_t wanted)
{
  const struct place *file = smallest_leg (c, true, 0),
                     *fixed = smallest_leg (c, false, MAX (wanted, c->image.size));
  const uint64_t room = fixed != NULL ? room_of (fixed, MAX (wanted, c->image.size)) : UINT64_MAX;
  uint64_t unit = DM_IO_SECTOR_SIZE, ample = file != NULL ? file->size : UINT64_MAX, least, size;

  for (unsigned int i = 0; i < c->num_legs; i++) {
    unit = MAX (unit, PLACE (c, i)->block_size);
    if (PLACE (c, i)->kind != PLACE_FILE)
      ample = MIN (ample, ample_room_of (PLACE (c, i)));
  }
  if (wanted != 0 && wanted < c->image.size)
    die ("--size %s is less than the image, which has %" PRIu64 " bytes", options.size,
         c->image.size);
  least = (MAX (wanted, c->image.size) + unit - 1) / unit * unit;
  if (fixed != NULL && (room < MAX (least, unit) || MAX (least, ample) < unit))
    die ("region '%s' is too small: it has room for a volume of %" PRIu64 " bytes%s",
         fixed->dev.spec->text, room,
         fixed->kind == PLACE_DISK ? ", beside label, log and checksums" : "");
  if (wanted != 0 || (file == NULL && fixed == NULL))
    size = least;
  else
    size = MAX (ample / unit * unit, least);
  if (size == 0)
    die ("say how large the new files are to be, such as --size 10G, or give an image with --from");
  return size;
}

/* With --size, the rest of a larger export is not a part of the leg. */
static char *
spec_of (const struct creation *c, const struct place *place)
{
  const struct spec *spec = place->dev.spec;
  g_autofree char *absolute = spec_absolute_text (spec);
  GString *text = g_string_new (absolute);

  if (options.size != NULL && !c->registration.is_shared && !spec->is_log &&
      place->kind == PLACE_REGION && room_of (place, 0) > c->size) {
    if (spec->has_count)
      die ("region '%s' is larger than --size %s; leave out one of them", spec->text, options.size);
    g_string_append_printf (text, ",count=%" PRIu64, c->size / DM_IO_SECTOR_SIZE);
  }
  return g_string_free (text, FALSE);
}

/*----------------------------------------------------------------------
 * The mirror
 */

static bool
all_zero (const struct creation *c)
{
  for (unsigned int i = 0; i < c->num_legs; i++)
    if (!PLACE (c, i)->is_zero)
      return false;
  return true;
}

static bool
has_disk (const struct creation *c)
{
  for (unsigned int i = 0; c->places != NULL && i < c->places->len; i++)
    if (PLACE (c, i)->kind == PLACE_DISK)
      return true;
  return false;
}

static GPtrArray *
parameters_of (const struct creation *c)
{
  const struct registration *r = &c->registration;
  GPtrArray *all = register_members (r);

  own_volume_add (all, "name", c->mirror->name);
  if (options.owner != NULL)
    own_volume_add (all, "owner", options.owner);
  if (r->is_shared)
    own_volume_add (all, "log-quorum", "majority");
  else /* without that file, a start takes the names in the configuration for the user's word */
    own_volume_add (all, "state", c->mirror->state);
  if (r->logs->len == 0 || has_disk (c))
    own_volume_add (all, "label-disks", "yes");
  if (has_disk (c))
    g_ptr_array_add (all, g_strdup_printf ("size=%" PRIu64, c->size));
  own_volume_add (all, "init", all_zero (c) ? "clean" : "sync");
  own_volume_add (all, "integrity", options.no_integrity ? "off" : "on");
  return all;
}

/* The ends of a disk are not those of the volume on it. */
static bool
erase_signatures (struct volume *volume, char **error)
{
  const sector_t size = dm_mirror_sectors (volume_mirror (volume));
  const sector_t count = MIN (size, SIGNATURES / DM_IO_SECTOR_SIZE);
  struct volume_outcome outcome;

  return (volume_io_write (volume, DM_IO_WRITE_ZEROES, 0, NULL, 0, count, &outcome) &&
          volume_io_write (volume, DM_IO_WRITE_ZEROES, 0, NULL, size - count, count, &outcome)) ||
         refuse (error, "the new volume cannot be written");
}

static bool
check_legs (struct volume *volume, char **error)
{
  struct dm_mirror_status status;
  bool ok = true;

  dm_mirror_get_status (volume_mirror (volume), &status);
  for (unsigned int i = 0; i < status.num_legs && ok; i++) {
    const struct dm_mirror_leg_status *leg = &status.legs[i];

    if (leg->state != DM_MIRROR_IN_SYNC && leg->state != DM_MIRROR_RECOVERING)
      ok = refuse (error, "region '%s' has failed: %s", leg->name,
                   leg->reason != NULL ? leg->reason : "it cannot be written");
  }
  dm_mirror_status_clear (&status);
  return ok;
}

/* With init=sync the volume holds what the first leg does. */
static bool
fill (const struct creation *c, struct volume *volume, char **error)
{
  const bool is_zero = PLACE (c, 0)->is_zero;
  struct dm_mirror_client client;
  struct volume_outcome outcome;

  if (is_zero && c->image.spec == NULL)
    return true;
  dm_mirror_client_init (volume_mirror (volume), &client);
  return volume_start_jobs (volume, error) && (is_zero || erase_signatures (volume, error)) &&
         (c->image.spec == NULL || image_copy (&c->image, volume, is_zero, error)) &&
         (volume_io_flush (volume, &client, &outcome) ||
          refuse (error, "the new volume cannot be flushed")) &&
         check_legs (volume, error);
}

/* Returns its UUID.  Warnings are kept for a failure; otherwise the server says again what still
 * matters. */
static char *
make_mirror (const struct creation *c)
{
  g_autoptr (GPtrArray) parameters = parameters_of (c);
  struct own_volume own = { .least = G_LOG_LEVEL_WARNING };
  const bool fills = c->places != NULL;
  char *uuid = NULL;

  register_remove_state (c->mirror);
  if (own_volume_open (&own, parameters, fills) &&
      (!fills || (fill (c, own.volume, &own.error) && volume_filled (own.volume, &own.error))))
    uuid = g_strdup (dm_log_uuid (volume_log (own.volume)));
  g_clear_pointer (&own.volume, volume_free);
  for (unsigned int i = 0; i < own.said->len && uuid == NULL; i++)
    note ("%s", (const char *)own.said->pdata[i]);
  if (uuid == NULL) {
    register_remove_state (c->mirror);
    die ("%s", own.error);
  }
  own_volume_clear (&own);
  return uuid;
}

char *
create_as_it_is (struct mirror *mirror, const struct registration *r)
{
  return make_mirror (&(struct creation){ .mirror = mirror, .registration = *r });
}

/*----------------------------------------------------------------------
 * The command
 */

/* All that the volume can refuse without opening anything. */
static void
check_parameters (const struct creation *c)
{
  g_autoptr (GPtrArray) parameters = parameters_of (c);
  g_autofree char *error = NULL;
  struct params params = { .given = 0 };

  for (guint i = 0; i < parameters->len && error == NULL; i++) {
    char *key = parameters->pdata[i], *value = strchr (key, '=');

    *value++ = '\0';
    params_set (&params, key, value, &error);
  }
  if (error != NULL || !params_check (&params, &error) ||
      !params_check_members (&params, c->num_legs, &error))
    die ("%s", error);
  params_clear (&params);
}

/* What only the volume would find out, when the places have been emptied. */
static void
check_places (const struct creation *c)
{
  const struct place *small = NULL;
  bool has_sums = options.no_integrity || options.logs == NULL || has_leg (c, PLACE_DISK);

  for (unsigned int i = 0; i < c->places->len; i++) {
    const struct place *place = PLACE (c, i);
    const sector_t sectors = place->size / DM_IO_SECTOR_SIZE;
    const sector_t label = place->kind == PLACE_DISK ? 2 * DISK_LABEL_LOG_SECTOR : 0;
    struct samples_tally n;

    if (i >= c->num_legs && place->kind != PLACE_FILE &&
        sectors < label + sidecar_area_sectors (c->size / DM_IO_SECTOR_SIZE))
      small = place;
    else if (i >= c->num_legs)
      has_sums = true;
    else if (c->image.region.bdev != NULL && c->image.spec->is_uri && !place->is_zero &&
             place->size == c->image.size &&
             samples_count (&c->image.region, &place->dev.region, c->image.region.count, NULL,
                            &n) == 0 &&
             n.different == 0 && n.with_data > 0)
      die ("'%s' has the same data as the image, and may be what that export serves; name another "
           "place, or empty this one "
           "first",
           place->dev.spec->text);
  }
  if (!has_sums && small != NULL)
    die ("log copy '%s' has no room for checksums; name a larger place or a file, or say "
         "--no-integrity",
         small->dev.spec->text);
}

static void
prepare_places (struct creation *c, uint64_t wanted)
{
  c->devices = devices_new (0, false);
  die_add_undo (undo_places, c);
  for (unsigned int i = 0; i < c->places->len; i++)
    place_lock (PLACE (c, i), c->devices);
  for (unsigned int i = 0; i < c->places->len; i++)
    place_survey (PLACE (c, i));
  unfinished_give_up (c->places, c->image.holds, c->registration.is_shared);
  for (unsigned int i = 0; i < c->places->len && !options.overwrite; i++)
    place_check_empty (PLACE (c, i));
  c->size = choose_size (c, wanted);
  check_places (c);
  for (unsigned int i = 0; i < c->places->len; i++) {
    g_ptr_array_add (i < c->num_legs ? c->registration.legs : c->registration.logs,
                     spec_of (c, PLACE (c, i)));
    place_make (PLACE (c, i), c->size);
  }
  check_parameters (c);
  die_if_interrupted ();
  for (unsigned int i = 0; i < c->places->len; i++)
    place_take (PLACE (c, i), wanted != 0 ? c->size : 0);
  close_places (c);
}

static void
print_remarks (const struct creation *c)
{
  if (c->num_legs == 1)
    note ("one leg protects nothing yet; 'dmioctl -m %s add SPEC' adds another", c->mirror->name);
  else if (!all_zero (c))
    note ("the legs are made equal in the background; 'dmioctl -m %s wait' waits for that",
          c->mirror->name);
}

void
command_create (char **arguments)
{
  g_autoptr (GPtrArray) places = g_ptr_array_new_with_free_func ((GDestroyNotify)place_free);
  g_autoptr (GPtrArray) legs = g_ptr_array_new_with_free_func (g_free);
  g_autoptr (GPtrArray) logs = g_ptr_array_new_with_free_func (g_free);
  g_autoptr (GPtrArray) leg_exports = g_ptr_array_new_with_free_func (g_free);
  g_autoptr (GPtrArray) log_exports = g_ptr_array_new_with_free_func (g_free);
  const uint64_t wanted = parse_size ();
  g_autoptr (Mirror) mirror = register_reserve (arguments[0]);
  struct creation c = { .mirror = mirror,
                        .places = places,
                        .registration = { .legs = legs, .logs = logs, .is_new = true } };
  g_autofree char *uuid = NULL;

  if (options.owner != NULL)
    owner_check (options.owner);
  if (options.salvage && options.from == NULL)
    die ("--salvage needs --from BACKUP");
  if (options.from != NULL) {
    probe_or_die (options.from, 0);
    image_open (&c.image, options.from, arguments + 1, options.salvage);
  }
  if (!name_machines (&c, arguments + 1, wanted, (GPtrArray *[]){ leg_exports, log_exports }))
    name_places (&c, arguments + 1);
  prepare_places (&c, wanted);
  uuid = make_mirror (&c);
  c.registration.uuid = uuid;
  image_close (&c.image);
  register_start (mirror, &c.registration);
  print_remarks (&c);
  register_finish (mirror);
}
