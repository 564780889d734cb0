/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* How much room the copies have for the log to grow, and for the checksums.  A file of its own is
 * made larger as needed; any other region has what the user has given it.
 */

#include <config.h>

#include <errno.h>
#include <inttypes.h>
#include <unistd.h>

#include "block-device/file/open-file.h"
#include "block-device/file/timeout/timeout.h"
#include "dm-log/log-describe.h"
#include "inspect/contents.h"
#include "inspect/sidecar.h"
#include "volume/members/log-files-private.h"

static bool
is_whole_file (const struct copy *c)
{
  return device_is_file (&c->dev) && !c->dev.spec->has_sector && !c->dev.spec->has_count;
}

/* The size of the volume.  Until the log is loaded, it comes from the copies or the legs. */
static sector_t
find_volume (struct log_files *f)
{
  sector_t recorded = 0, smallest = 0;

  if (f->log != NULL)
    return dm_log_volume (f->log);
  FOR_EACH_COPY (c, f) {
    g_autofree char *why = NULL;
    struct log_description d;

    if (IS_OPEN (c) && log_describe (&c->dev.region, &d, &why)) {
      recorded = MAX (recorded, d.volume);
      log_description_clear (&d);
    }
  }
  for (unsigned int i = 0; i < legs_count (f->legs); i++) {
    const sector_t count = legs_device (f->legs, i)->region.count;

    if (count != 0 && (smallest == 0 || count < smallest))
      smallest = count;
  }
  return recorded != 0 ? recorded : smallest;
}

/*----------------------------------------------------------------------
 * The room of one copy
 */

/* Up to the next leg or copy, also one that is missing. */
static sector_t
room_before_others (struct log_files *f, const struct copy *c, sector_t volume)
{
  g_autoptr (GPtrArray) regions = legs_specs (f->legs);
  sector_t room = c->dev.region.count;
  struct dm_log_leg leg;

  for (unsigned int i = 0; i < regions->len; i++)
    room = MIN (room, device_room_before (&c->dev, regions->pdata[i], volume));
  for (unsigned int i = 0; f->log != NULL && dm_log_next_leg (f->log, &i, &leg); i++) {
    AUTO_SPEC *region = spec_parse_region (leg.id, NULL);

    if (region != NULL)
      room = MIN (room, device_room_before (&c->dev, region, volume));
  }
  FOR_EACH_COPY (other, f)
    room = MIN (room, device_room_before (&c->dev, other->dev.spec, 1));
  return room;
}

/* A log with sector= alone may lie in a gap, as before the first partition of a disk: then the rest
 * of the device is not meant.
 */
static bool
is_in_gap (struct copy *c)
{
  const struct io_region device = contents_whole (c->dev.region.bdev);
  g_autofree char *around = NULL;

  if (c->dev.region.sector == 0 || c->dev.spec->has_count || c->dev.behind_leg)
    return false;
  if (c->gap == GAP_NOT_KNOWN) {
    around = contents_are_of_mirror (&device) ? NULL : contents_describe (&device);
    if (!bdev_is_away (device.bdev))
      c->gap = around != NULL ? IN_GAP : IN_NO_GAP;
  }
  return c->gap != IN_NO_GAP;
}

/* How many sectors of an open copy may be written, beyond those that the log has now. */
static sector_t
room_of (struct log_files *f, struct copy *c, sector_t volume)
{
  if (c->dev.region.bdev->endless || is_in_gap (c))
    return 0;
  return room_before_others (f, c, volume);
}

/* What a copy with ROOM lacks, and the remedy; to be freed with g_free. */
static char *
explain (const struct copy *c, sector_t room, sector_t needed)
{
  if (room == c->dev.region.count)
    return g_strdup_printf ("it has %" PRIu64 " sectors, and needs %" PRIu64 "; give it more room",
                            room, needed);
  return g_strdup_printf ("it needs %" PRIu64 " sectors, and something else may begin before their "
                          "end; give it sectors of its own with sector= and count=",
                          needed);
}

struct extension {
  int fd, error;
  uint64_t size;
};

static void
extend_file (void *extension)
{
  struct extension *e = extension;
  struct stat st;
  const bool ok =
    fstat (e->fd, &st) == 0 && ((uint64_t)st.st_size >= e->size || ftruncate (e->fd, e->size) == 0);

  e->error = ok ? 0 : errno;
}

/* The size has to be durable before a superblock counts on it.  False if it is not larger. */
static bool
extend (struct log_files *f, struct copy *c, sector_t sectors)
{
  struct block_device *bdev = c->dev.region.bdev;
  struct dm_io_result flushed = { .error = EIO };
  const struct dm_io_request flush = { .op = DM_IO_FLUSH, .results = &flushed };
  g_autofree char *why = NULL;
  struct extension e = { bdev->file->fd, ETIMEDOUT, sectors * DM_IO_SECTOR_SIZE };

  timeout_use_device (bdev, &(struct timeout_task){ extend_file, &e, .size = sizeof e });
  int err = e.error;
  if (err == 0 && dm_io (&flush, 1, &c->dev.region, NULL) != 0)
    err = flushed.error;
  if (err == 0 && device_resize (f->devices, &c->dev, &why))
    return true;
  shortfall (f, "log copy '%s': cannot be made larger: %s", c->dev.spec->text,
             why != NULL ? why : g_strerror (err));
  return false;
}

bool
copy_catch_up (struct log_files *f, struct copy *c, struct dm_log *log)
{
  sector_t least, whole;

  dm_log_copy_sizes (log, &least, &whole);
  if (c->dev.region.count >= (c->dev.is_sidecar ? whole : least) || !is_whole_file (c) ||
      !(dm_log_is_copy (&c->dev.region, dm_log_uuid (log)) ||
        device_remains (&c->dev) == REMAINS_BLANK) ||
      !extend (f, c, whole))
    return false;
  owner_message (
    f->owner,
    "log copy '%s': is made larger, as the volume has grown without it, or it was cut short",
    c->dev.spec->text);
  return true;
}

void
log_files_catch_up (struct log_files *f, struct dm_log *log)
{
  FOR_EACH_COPY (c, f)
    if (IS_OPEN (c) && !copy_is_read_only (c) && copy_catch_up (f, c, log))
      dm_log_resize_copy (log, &c->dev.region, c->dev.region.count);
}

/*----------------------------------------------------------------------
 * Checksums
 */

/* A region that is too small anyway is not read. */
static sector_t
room_for_sums (struct log_files *f, struct copy *c, sector_t volume)
{
  return c->dev.region.count > SIDECAR_AREA_SUMS ? room_of (f, c, volume) : c->dev.region.count;
}

/* For an open copy: NULL if it can have the checksums of a volume of WANTED sectors, which has
 * VOLUME now; else the reason, to be freed with g_free.
 */
static char *
why_no_sums (struct log_files *f, struct copy *c, sector_t volume, sector_t wanted)
{
  const sector_t needed = sidecar_area_sectors (wanted);
  const sector_t room = device_is_file (&c->dev) ? needed : room_for_sums (f, c, volume);
  g_autofree char *how = room < needed ? explain (c, room, needed) : NULL;

  return how == NULL ?
           NULL :
           g_strdup_printf ("log copy '%s' has no room for checksums behind the log: %s",
                            c->dev.spec->text, how);
}

void
copy_offer_to_sums (struct log_files *f, struct copy *c)
{
  if (!device_is_file (&c->dev))
    device_offer (f->devices, &c->dev, room_for_sums (f, c, dm_log_volume (f->log)));
}

void
copy_report_no_sums (struct log_files *f, struct copy *c)
{
  const sector_t volume = dm_log_volume (f->log);
  g_autofree char *why = why_no_sums (f, c, volume, volume);

  if (why != NULL)
    remark (f->owner, f->cmd, G_LOG_LEVEL_MESSAGE, "%s if it is to have a copy of them", why);
}

void
log_files_report_no_sums (struct log_files *f, struct command_context *cmd)
{
  LOCK_COPIES (f, cmd);
  FOR_EACH_COPY (c, f)
    if (IS_OPEN (c))
      copy_report_no_sums (f, c);
}

/* NULL if a copy can have the checksums of so many sectors, or will; else as why_no_sums. */
static char *
why_no_copy_has_sums (struct log_files *f, sector_t volume, sector_t wanted)
{
  g_autofree char *first = NULL;

  FOR_EACH_COPY (c, f) {
    g_autofree char *why = IS_OPEN (c) ? why_no_sums (f, c, volume, wanted) : NULL;

    if (IS_OPEN (c) ? why == NULL : c->mode != 0)
      return NULL;
    if (first == NULL)
      first = g_steal_pointer (&why);
  }
  return first != NULL ? g_steal_pointer (&first) :
                         g_strdup ("no copy of the log is open; make one reachable");
}

/* A block device may have grown.  An NBD server reports that only to a new connection. */
static void
measure_all (struct log_files *f)
{
  FOR_EACH_COPY (c, f)
    if (IS_OPEN (c)) {
      g_autofree char *why = NULL;

      if (!device_is_file (&c->dev) && !device_resize (f->devices, &c->dev, &why))
        owner_error (f->owner, "%s", why);
      copy_offer_to_sums (f, c);
    }
}

void
log_files_measure (struct log_files *f)
{
  LOCK_COPIES (f, NULL);
  measure_all (f);
}

static bool
has_file (const struct log_files *f)
{
  FOR_EACH_COPY (c, f)
    if (IS_OPEN (c) ? device_is_file (&c->dev) : c->mode != 0)
      return true;
  return false;
}

bool
log_files_check_sums (struct log_files *f, char **error)
{
  LOCK_COPIES (f, NULL);
  if (f->log != NULL)
    measure_all (f);
  if (!has_file (f)) {
    const sector_t volume = find_volume (f);

    *error = why_no_copy_has_sums (f, volume, volume);
  }
  return *error == NULL;
}

/*----------------------------------------------------------------------
 * A larger volume
 */

static char *
explain_chunks (struct dm_log *log, sector_t wanted)
{
  return g_strdup_printf (
    "its log has room for %" PRIu64 " bytes, in %" PRIu64
    " chunks; to make a new one with larger chunks, wait until all regions are in "
    "sync, stop the server, " DM_LOG_SET_ASIDE " and start with init=sync, and with integrity= and "
    "name= as before; with the default chunk size each needs %" PRIu64 " sectors",
    dm_log_largest (log) * DM_IO_SECTOR_SIZE, DM_LOG_MAX_CHUNKS,
    dm_log_least_sectors (wanted, dm_log_default_chunk (wanted)));
}

/* As log_files_make_room, for the log alone. */
static sector_t
make_room_for_log (struct log_files *f, sector_t volume, sector_t wanted, char **limit)
{
  const sector_t target = MIN (wanted, dm_log_largest (f->log));
  const sector_t needed = dm_log_sectors_to_grow (f->log, target);
  const bool lacks_room = dm_log_growth_limit (f->log, NULL) < target;
  const char *smallest;
  sector_t most;

  FOR_EACH_COPY (c, f) {
    if (!IS_OPEN (c))
      continue;
    if (lacks_room && is_whole_file (c) && c->dev.region.count < needed)
      extend (f, c, needed);
    dm_log_resize_copy (f->log, &c->dev.region, room_of (f, c, volume));
  }
  most = dm_log_growth_limit (f->log, &smallest);
  if (most < target)
    *limit = g_strdup_printf (
      "log copy '%s' has room for a volume of %" PRIu64 " bytes; give it "
      "%" PRIu64 " sectors of its own, or move it with 'dmioctl log move' or another log=",
      smallest, most * DM_IO_SECTOR_SIZE, needed);
  else if (target < wanted)
    *limit = explain_chunks (f->log, wanted);
  return CLAMP (most, volume, wanted);
}

/* The volume must not outgrow its last copy of the checksums.  Outgrowing any other copy is only
 * reported.
 */
static bool
have_room_for_sums (struct log_files *f, sector_t volume, sector_t wanted, char **limit)
{
  g_autofree char *why = why_no_copy_has_sums (f, volume, wanted);

  if (why != NULL)
    return refuse (
      limit, "%s, add another copy with 'dmioctl log add FILE', or say 'dmioctl integrity off'",
      why);
  FOR_EACH_COPY (c, f) {
    g_autofree char *after = IS_OPEN (c) ? why_no_sums (f, c, volume, wanted) : NULL;
    g_autofree char *before = after != NULL ? why_no_sums (f, c, volume, volume) : NULL;

    if (after != NULL && before == NULL)
      shortfall (f, "the volume outgrows a copy of its checksums: %s", after);
  }
  return true;
}

/* The largest size below WANTED at which each copy that has the checksums keeps them. */
static sector_t
largest_with_sums (struct log_files *f, sector_t volume, sector_t wanted)
{
  const sector_t step = 2048;
  sector_t room = UINT64_MAX;

  FOR_EACH_COPY (c, f)
    if (IS_OPEN (c) && room_for_sums (f, c, volume) >= sidecar_area_sectors (volume))
      room = MIN (room, room_for_sums (f, c, volume));
  for (sector_t more = (sector_t)1 << 62; room != UINT64_MAX && more >= step; more /= 2)
    if (more < wanted - volume && sidecar_area_sectors (volume + more) <= room)
      volume += more;
  return volume;
}

sector_t
log_files_make_room (void *context, sector_t wanted, struct command_context *cmd, char **limit)
{
  struct log_files *f = context;
  const sector_t volume = dm_log_volume (f->log);

  LOCK_COPIES (f, cmd);
  measure_all (f);

  const sector_t most = make_room_for_log (f, volume, wanted, limit);

  if (most > volume && dm_sum_is_on (f->sums) && !have_room_for_sums (f, volume, most, limit))
    return largest_with_sums (f, volume, most);
  return most;
}
