/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Looking at a region before it is overwritten: does it hold what this log must not lose, or what
 * belongs to another mirror?
 */

#include <config.h>

#include <inttypes.h>
#include <string.h>

#include <glib.h>

#include "dm-log/log-describe.h"
#include "dm-log/log-private.h"
#include "dm-log/log-read.h"

static enum dm_log_content
judge_valid (struct dm_log *log, const struct log_super *super, char **whose)
{
  char uuid[LOG_UUID_STRING];
  bool no_more;

  if (memcmp (super->uuid, log->uuid, LOG_UUID) != 0) {
    log_uuid_string (super->uuid, uuid);
    *whose = g_strdup_printf ("mirror %s", uuid);
    return DM_LOG_OF_OTHER;
  }
  pthread_mutex_lock (&log->lock);
  log_wait_to_lead (log);       /* the leader owns log->super */
  no_more = log_knows_no_more (super, &log->super);
  log_end_to_lead (log);
  pthread_mutex_unlock (&log->lock);
  return no_more ? DM_LOG_OLDER : DM_LOG_SPLIT;
}

static void
find_copy (const struct io_region *region, struct log_find *find)
{
  struct log_writer writer = { 0 };

  *find = (struct log_find) { .what = LOG_FIND_UNREADABLE };
  if (log_writer_init (&writer))
    log_find_copy (region, writer.buffer, writer.checksum, find);
  log_writer_fini (&writer);
}

uint32_t
dm_log_identify (const struct io_region *region, char *uuid)
{
  struct log_find find;

  *uuid = '\0';
  find_copy (region, &find);
  if (find.what == LOG_FIND_VALID)
    log_uuid_string (find.super.uuid, uuid);
  else if (find.what != LOG_FIND_UNKNOWN && find.labelled)
    log_uuid_string (find.label_uuid, uuid);
  return find.what == LOG_FIND_UNKNOWN ? find.version : 0;
}

bool
dm_log_is_copy (const struct io_region *region, const char *uuid)
{
  char found[LOG_UUID_STRING];

  dm_log_identify (region, found);
  return strcmp (found, uuid) == 0;
}

static void
describe_leg (struct dm_log *log, unsigned int slot, struct log_description *d)
{
  struct dm_log_leg leg;

  dm_log_get_leg (log, slot, &leg);
  d->super.legs[slot].foreign = leg.foreign;
  if (leg.state != DM_LOG_VACANT)
    d->legs[slot] = (struct log_leg_description) {
      .names = { .id = g_strdup (leg.id), .name = g_strdup (leg.name),
                 .identity = g_strdup (leg.identity), .options = g_strdup (leg.options) },
      .number = leg.number, .state = leg.state, .sectors = leg.sectors, .stamp = leg.stamp,
      .until = leg.until, .label = leg.label,
    };
}

void
log_describe_loaded (struct dm_log *log, struct log_description *d)
{
  memset (d, 0, sizeof *d);
  pthread_mutex_lock (&log->lock);
  log_wait_to_lead (log);
  d->super = log->super;
  for (unsigned int i = 0; i < DM_IO_MAX_REGIONS; i++)
    d->places[i] = g_strdup (log->places[i]);
  log_end_to_lead (log);
  pthread_mutex_unlock (&log->lock);

  g_strlcpy (d->uuid, dm_log_uuid (log), sizeof d->uuid);
  d->version = d->super.version;
  d->generation = d->super.generation;
  d->sequence = d->super.sequence;
  d->epoch = d->super.epoch;
  d->term = d->super.term;
  d->voters = d->super.voters;
  d->copies = d->super.copies;
  d->volume = dm_log_volume (log);
  d->chunk = dm_log_chunk (log);
  d->copy = d->leg = -1;
  d->record = dm_log_record (log);
  d->num_legs = dm_log_num_legs (log);
  for (unsigned int i = 0; i < d->num_legs; i++)
    describe_leg (log, i, d);
}

/* A leg server's label outlasts a failed write that has spoilt the label block. */
static bool
is_our_export (struct dm_log *log, const struct block_device *bdev)
{
  g_autofree char *use = g_strconcat ("log=", dm_log_uuid (log), NULL);

  return bdev->leg_server != NULL && bdev->leg_server->replica.id != 0 &&
    strcmp (bdev->leg_server->replica.use, use) == 0;
}

enum dm_log_content
dm_log_look_at (struct dm_log *log, const struct io_region *region,
                char **whose)
{
  struct log_find find;

  *whose = NULL;
  find_copy (region, &find);
  switch (find.what) {
  case LOG_FIND_BLANK:
    return DM_LOG_BLANK;
  case LOG_FIND_VALID:
    return judge_valid (log, &find.super, whose);
  case LOG_FIND_UNKNOWN:
    *whose = g_strdup_printf ("a mirror of a newer program, with format version %" PRIu32,
                              find.version);
    return DM_LOG_OF_OTHER;
  case LOG_FIND_CORRUPT:
    return log_is_unfinished (&find, log->uuid) || is_our_export (log, region->bdev) ? DM_LOG_OLDER : DM_LOG_NO_LOG;
  default:
    return DM_LOG_NO_LOG;
  }
}
