/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* See copies.h. */

#include <config.h>

#include "base/path.h"
#include "copies.h"

static struct sim_drive *directory;
static uint64_t troubled_until;
static bool has_failed_reads;

void
copies_reset (void)
{
  directory = NULL;
  troubled_until = 0;
  has_failed_reads = false;
}

const char *
copies_directory (void)
{
  if (directory == NULL && world_can_have_drives (1) && !world.host->is_off)
    directory = drive_new_file_system (world.host, "/sim/points");
  return directory != NULL ? directory->path : NULL;
}

void
copies_disturb_directory (struct sim_fault fault)
{
  if (directory == NULL)
    return;
  sim_trace ("%s fails until %f, and hangs until %f", directory->path, fault.until / 1e9,
             fault.hangs_until / 1e9);
  sim_count ("snapshots: their directory fails or hangs");
  fault.has_failed = fault.has_hung = act_mark ();
  directory->fault = fault;
  has_failed_reads |= (fault.kinds & SIM_READS) != 0;
  troubled_until = MAX (troubled_until, MAX (fault.until, fault.hangs_until));
}

bool
copies_was_unreadable (const struct catalog_entry *e)
{
  FOR_EACH_MEMBER (m)
    if (m->has_failed_reads && copies_image (m - world.members, e) != NULL)
      return true;
  return has_failed_reads && copies_image (DIRECTORY_PLACE, e) != NULL;
}

bool
copies_is_beside_leg (unsigned int place)
{
  const struct member *m = &world.members[place];

  return place < world.num_members && m->belongs &&
         (m->kind == MEMBER_MACHINE || (m->kind == MEMBER_FILE && world.file_offset == 0));
}

bool
copies_is_in_reach (unsigned int place, uint32_t since, uint64_t since_at)
{
  const struct member *m = &world.members[place];

  if (place == DIRECTORY_PLACE)
    return troubled_until < since_at;
  return copies_is_beside_leg (place) && m->leg_since != 0 && m->leg_since < since &&
         !m->is_leaving;
}

static struct sim_medium *
find_file (unsigned int place, const char *name)
{
  const struct sim_drive *drive = place == DIRECTORY_PLACE ? directory : world.members[place].drive;
  const char *base = place == DIRECTORY_PLACE      ? world.uuid :
                     world.setup == SETUP_MACHINES ? "v/leg.img" :
                                                     "v.img";

  if (drive == NULL)
    return NULL;

  g_autofree char *path = g_strconcat ("/", base, POINTS_FOLDER "/", name, NULL);

  return names_on_drive (drive, path);
}

struct sim_medium *
copies_image (unsigned int place, const struct catalog_entry *e)
{
  const struct catalog_files files = catalog_files (e);

  return find_file (place, files.label) != NULL ? find_file (place, files.image) : NULL;
}

bool
copies_is_durable (unsigned int place, const struct catalog_entry *e)
{
  const struct sim_medium *image = copies_image (place, e);

  return image != NULL && image->dirty == NULL &&
         find_file (place, catalog_files (e).label)->dirty == NULL;
}
