/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* dmioctl log: reads and prints a copy of the log, also while a server has it open. */

#include <config.h>

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <glib.h>

#include "base/escape.h"
#include "base/clock.h"
#include "block-device/block-device.h"
#include "block-device/nbd/nbd-uri.h"
#include "dm-log/log-describe.h"
#include "inspect/inspect.h"
#include "tool/dmioctl-log.h"
#include "tool/dmioctl-text.h"
#include "dm-log/record.h"
#include "tool/terminal.h"

/* How often, and how many microseconds apart, a copy that a server has open is read until it is
 * valid.
 */
#define LOOKS 20
#define LOOK_INTERVAL 50000

/* Returns NAME, or UNKNOWN if that is NULL, escaped for a line of text. */
static char *
shown (const char *name, const char *unknown)
{
  g_autofree char *text = escape_name (name != NULL ? name : unknown);

  return escape_line (text);
}

static void
print_leg (const struct log_description *d,
           const struct log_leg_description *leg)
{
  g_autofree char *name = shown (leg->names.id, "(its name cannot be read)");
  uint64_t out_of_sync = MIN (leg->out_of_sync * d->chunk, d->volume);
  g_autofree char *size = text_size (out_of_sync * DM_IO_SECTOR_SIZE);
  g_autoptr (GString) row = g_string_new (NULL);

  g_string_append_printf (row, "region %-2u  %s  %s", leg->number, name, log_state_name (leg->state));
  if (leg->state != DM_LOG_IN_SYNC)
    g_string_append_printf (row, ", %s out of sync", size);
  if (leg->stamp.valid) {
    g_autoptr (GDateTime) time =
      g_date_time_new_from_unix_local (leg->stamp.mtime / NSEC_PER_SEC);
    g_autofree char *text = time == NULL ? NULL :
      g_date_time_format (time, "%F %T");

    g_string_append_printf (row, ", last modified at %s", text != NULL ? text : "?");
  }
  terminal_row ("%s", row->str);
}

/* Print the copies in use, and others whose place is known. */
static void
print_copies (const struct log_description *d)
{
  unsigned int i;

  for (i = 0; i < DM_IO_MAX_REGIONS; i++) {
    bool in_use = d->copies >> i & 1;
    g_autofree char *place = shown (d->places[i], TEXT_NO_PLACE);

    if (in_use || d->places[i] != NULL)
      terminal_row ("copy %-4u  %s  %s", i, place,
              in_use ? "in use" : "not in use");
  }
}

static void
print_description (const struct log_description *d)
{
  g_autofree char *volume = text_size (d->volume * DM_IO_SECTOR_SIZE);
  g_autofree char *chunk = text_size (d->chunk * DM_IO_SECTOR_SIZE);
  g_autofree char *dirty = text_size (MIN (d->dirty * d->chunk, d->volume) *
                                      DM_IO_SECTOR_SIZE);
  const char *recorded = record_get (d->record, RECORD_NAME);
  g_autofree char *name = shown (recorded, "");
  unsigned int i;

  printf ("log: %s, version %u\n", d->uuid, d->version);
  if (recorded != NULL)
    printf ("name: %s\n", name);
  printf ("volume: %s, %" PRIu64 " chunks of %s\n", volume, d->chunks, chunk);
  printf ("generation: %" PRIu64 ", sequence %" PRIu64 "\n", d->generation,
          d->sequence);
  if (d->term.number != 0) {
    g_autofree char *host = shown (term_host (&d->term), NULL);

    printf ("term: %" PRIu64 ", of host %s\n", d->term.number, host);
  }
  if (d->voters != 0)
    printf ("quorum: a majority of %u copies\n", d->voters);
  printf ("copy: %d, of %d in use\n", d->copy,
          __builtin_popcountll (d->copies));
  print_copies (d);
  terminal_printf ("%s dirty: may differ between regions in sync\n", dirty);
  for (i = 0; i < d->num_legs; i++)
    if (d->legs[i].state != DM_LOG_VACANT)
      print_leg (d, &d->legs[i]);
  for (i = 0; d->invalid[i] != NULL; i++)
    terminal_row ("wrong: %s", d->invalid[i]);
}

/* Reads a copy that a server has open again if it seems wrong: the server may have been writing
 * it.
 */
static bool
describe (const struct io_region *region, struct log_description *d,
          char **error)
{
  unsigned int looks;
  bool ok;

  for (looks = 1; ; looks++) {
    ok = log_describe (region, d, error);
    if (!region->bdev->in_use || looks == LOOKS ||
        (ok && d->invalid[0] == NULL))
      return ok;
    if (ok)
      log_description_clear (d);
    g_clear_pointer (error, g_free);
    g_usleep (LOOK_INTERVAL);
  }
}

static bool
print_log (struct block_device *bdev, sector_t sector, char **error)
{
  const struct io_region region = {
    .bdev = bdev, .sector = sector, .count = dm_bdev_sectors (bdev) - sector,
  };
  struct log_description d;
  unsigned int wrong;

  if (!describe (&region, &d, error))
    return false;
  if (bdev->in_use)
    printf ("in use: a server, or another program, has this copy open, so it "
            "may be changing\n");
  print_description (&d);
  wrong = g_strv_length (d.invalid);
  log_description_clear (&d);
  if (wrong > 0)
    *error = g_strdup_printf ("%u parts of it are damaged; a server takes "
                              "what they describe for dirty, or uses another "
                              "copy", wrong);
  return wrong == 0;
}

bool
print_log_file (const char *file, sector_t sector, char **error)
{
  const struct dm_bdev_options options = {
    .flags = nbdev_is_uri (file) ? 0 : DM_BDEV_BUFFERED | BDEV_NO_LOCK,
  };
  struct block_device *bdev;
  char *message;
  bool ok;

  bdev = inspect_open_with (file, options, &message);
  if (bdev == NULL) {
    *error = g_strdup (message != NULL ? message : strerror (errno));
    free (message);
    return false;
  }
  ok = print_log (bdev, MIN (sector, dm_bdev_sectors (bdev)), error);
  dm_bdev_close (bdev);
  return ok;
}
