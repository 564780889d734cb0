/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <inttypes.h>
#include <sys/stat.h>

#include "base/clock.h"
#include "base/same-identity.h"
#include "inspect/disk-label.h"
#include "volume/label.h"
#include "inspect/sidecar.h"

/* So many superblocks can be written before the next one records that a label has them. */
#define MOST_AHEAD 3

struct spec *
label_expand (const struct spec *spec)
{
  g_autofree char *options = NULL, *text = NULL;
  struct disk_label label;

  if (spec->is_uri || spec->has_sector || !disk_label_read (spec->absolute, &label))
    return NULL;
  options = g_strdup_printf (",sector=%" PRIu64 "%s", label.data_sector, spec->options);
  text = spec_quote (spec->absolute, options);
  return spec_parse_region (text, NULL);
}

struct spec *
label_on_disk (const struct spec *region)
{
  g_autofree char *options = NULL, *text = NULL;
  struct disk_label label;

  if (region->is_uri || region->sector == 0 || !disk_label_read (region->absolute, &label) ||
      label.data_sector != region->sector)
    return NULL;
  options = g_strdup_printf (",sector=%d,count=%" PRIu64, DISK_LABEL_LOG_SECTOR,
                             region->sector - DISK_LABEL_LOG_SECTOR);
  text = spec_quote (region->absolute, options);
  return spec_parse_log (text, NULL);
}

struct spec *
label_find_log (const struct spec *region)
{
  g_autofree char *path = sidecar_log_path (region), *text = NULL;

  if (path == NULL || disk_is_block_device (region->absolute))
    return label_on_disk (region);
  if (sidecar_file_mode (path) == 0)
    return NULL;
  text = spec_quote (path, "");
  return spec_parse_log (text, NULL);
}

/* Its bdev is NULL if that fails. */
static struct io_region
open_log (const struct spec *log)
{
  struct io_region region = { .bdev = NULL };

  if (log != NULL && !log->is_uri &&
      (sidecar_file_mode (log->absolute) != 0 || disk_is_block_device (log->absolute)))
    region = sidecar_open_to_read (log->absolute, NULL);
  if (region.bdev != NULL) {
    region.sector = MIN (log->sector, region.count);
    region.count -= region.sector;
  }
  return region;
}

bool
label_read (const struct spec *log, struct log_description *d)
{
  const struct io_region region = open_log (log);
  g_autofree char *why = NULL;
  const bool ok = region.bdev != NULL && log_describe_members (&region, d, &why);

  dm_bdev_close (region.bdev);
  return ok;
}

bool
label_is_of (const struct spec *log, const char *uuid)
{
  const struct io_region region = open_log (log);
  const bool is = region.bdev != NULL && dm_log_is_copy (&region, uuid);

  dm_bdev_close (region.bdev);
  return is;
}

int
label_slot (const struct log_description *d)
{
  const char *place = d->copy >= 0 ? d->places[d->copy] : NULL;

  if (d->leg >= 0)
    return d->legs[d->leg].names.id != NULL ? d->leg : -1;
  for (unsigned int i = 0; i < d->num_legs && place != NULL; i++)
    if (d->legs[i].names.id != NULL && sidecar_is_log_of (place, d->legs[i].names.id))
      return (int)i;
  return -1;
}

bool
label_is_at_home (const struct log_description *d, const struct spec *log)
{
  const char *text = d->copy >= 0 ? d->places[d->copy] : NULL;
  AUTO_SPEC *place = text != NULL ? spec_parse_log (text, NULL) : NULL;

  return place != NULL && place->sector == log->sector && spec_is_same_path (place, log);
}

uint64_t
label_mtime (const struct spec *region)
{
  struct stat st;

  return spec_stat (region, &st) ? clock_nsec (st.st_mtim) : 0;
}

bool
label_is_ahead (const struct log_description *d, uint64_t mtime, uint64_t generation,
                const struct log_leg_description *known)
{
  const struct log_leg_description *own = &d->legs[d->leg];

  if (d->generation >= generation || other_identity (own->names.identity, known->names.identity))
    return false;
  if (!known->stamp.valid)
    return known->label != 0 && d->sequence > known->label + MOST_AHEAD;
  /* Not by its label alone: the time of a file that has lost its cache goes back. */
  return own->stamp.valid && MIN (own->stamp.mtime, mtime) > MAX (known->stamp.mtime, known->until);
}

bool
label_knows (const struct log_description *d, const char *identity)
{
  for (unsigned int i = 0; i < d->num_legs; i++)
    if (same_identity (d->legs[i].names.identity, identity))
      return true;
  return false;
}
