/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The operator's shell.  Each command takes no time and is durable at once. */

#include <config.h>

#include <string.h>

#include <glib.h>

#include "dm-sum/dm-sum.h"
#include "operator.h"

struct file files[SIM_MAX_DEVICES];

static const char suffixes[][7] = { [SIM_LEG] = "", [SIM_COPY] = ".dmlog", [SIM_SUMS] = ".dmsum" };

/*----------------------------------------------------------------------
 * Paths
 */

const char *
path_of (struct place place, enum sim_kind kind)
{
  const size_t size = sizeof "/m/0/leg.dmlog";
  char *path = g_malloc (size);

  g_strlcpy (path, world.own_disks ? "/m/0/leg" : "/m/leg0", size);
  path[1] = place.tree;
  *strchr (path + 2, '0') = (char)('0' + place.slot);
  g_strlcat (path, suffixes[kind], size);
  return path;
}

int
slot_of (tree_name tree, const char *path, enum sim_kind kind)
{
  const char *digit = path != NULL && strlen (path) > 2 ? strpbrk (path + 2, "01234567") : NULL;

  if (digit == NULL || strcmp (path, path_of ((struct place){ tree, *digit - '0' }, kind)) != 0)
    return -1;
  return *digit - '0';
}

struct file *
file_at (struct place place, enum sim_kind kind)
{
  const struct sim_device *dev = sim_names_resolve (path_of (place, kind));

  return dev != NULL ? &files[dev->index] : NULL;
}

int
files_new_slot (void)
{
  const int slot = g_bit_nth_lsf (~world.used_slots, -1);

  if (slot >= LOG_SLOT)
    return -1;
  world.used_slots |= BIT (slot);
  return slot;
}

/*----------------------------------------------------------------------
 * New files
 */

struct file *
file_new (enum sim_kind kind)
{
  static const unsigned char write_back[] = { 0, 10, 90 };
  const sector_t sectors = kind == SIM_LEG  ? SECTORS :
                           kind == SIM_COPY ? dm_log_new_copy_sectors (SECTORS, DM_LOG_MIN_CHUNK) :
                                              dm_sum_sectors (SECTORS);
  struct sim_device *dev = sim_device_new (kind, 0, sectors, 0);

  dev->write_back = write_back[pick (0, 2)];
  dev->first_cache = dev->index << 8;
  sim_names_renew (dev);
  files[dev->index] = (struct file){ .dev = dev, .leg = -1 };
  return &files[dev->index];
}

static struct sim_device *
new_sidecar (const char *path)
{
  return file_new (strstr (path, suffixes[SIM_SUMS]) != NULL ? SIM_SUMS : SIM_COPY)->dev;
}

void
files_init (void)
{
  sim_names_clear ();
  sim_names_new_file = new_sidecar;
}

/*----------------------------------------------------------------------
 * Commands
 */

void
files_disturb (struct place place)
{
  FOR_EACH_KIND (kind, ALL_KINDS) {
    struct file *f = file_at (place, kind);

    if (f != NULL && f->dev->is_open) {
      f->disturbed = true;
      f->latest = false;
    }
  }
}

/* Returns the file that is there, or NULL. */
static struct file *
prepare (const char *command, struct place place, enum sim_kind kind)
{
  struct file *f = file_at (place, kind);

  sim_trace ("$ %s %s", command, path_of (place, kind));
  sim_now += MSEC;
  if (place.tree != world.tree)
    return f;
  world.meddled = true;
  if (f == NULL)
    return NULL;
  world.troubled |= f->dev->is_open;
  if (f->dev->is_open)
    files_disturb (place);
  if (f->retired)
    f->dev->off_limits = NULL;
  f->retired = false;
  return f;
}

static void
set_times (struct sim_device *dev, uint64_t mtime)
{
  dev->mtime = dev->stable_mtime = mtime;
  dev->mtime_set_at = sim_now;
  dev->ctime = sim_date ();
}

struct file *
file_create (struct place place, enum sim_kind kind)
{
  prepare ("a new blank", place, kind);
  struct file *f = file_new (kind);

  f->copied = true;
  sim_names_put (path_of (place, kind), f->dev);
  return f;
}

static void
copy_one (struct file *from, struct place place, enum copy_kind how)
{
  static const char *const names[] = { "cp", "cp -a", "rm; cp", "rm; cp -a", "snapshot" };
  const enum sim_kind kind = from->dev->kind;
  g_autofree char *command =
    sim_verbose ? g_strjoin (" ", names[how], from->dev->name, NULL) : NULL;
  struct file *to = prepare (command, place, kind);

  /* A file that is served is overwritten by act_overwrite_served alone. */
  if (to == NULL || how > CP_A || to->strange || (to->dev->is_open && !world.may_overwrite))
    to = file_new (kind);
  to->same_time =
    to->known && how == CP_A && to->dev->mtime == from->dev->mtime && to->leg != from->leg;
  sim_device_copy (to->dev, from->dev);
  set_times (to->dev, how == CP || how == RM_CP ? sim_date () : from->dev->mtime);
  if (how == SNAPSHOT) {
    to->dev->inode = from->dev->inode;
    to->dev->ctime = from->dev->ctime;
    to->dev->file_system_uuid = from->dev->file_system_uuid;
    to->dev->file_system = 1 + to->dev->index;
    to->known = from->known;
  }
  to->mixed |= to->known && to->leg != from->leg && how != SNAPSHOT;
  to->leg = from->leg;
  to->latest = from->latest && world.volume == NULL;
  to->copied = true;
  to->of = from;
  sim_names_put (path_of (place, kind), to->dev);
}

void
files_copy (struct place from, struct place to, unsigned int kinds, enum copy_kind how)
{
  FOR_EACH_KIND (kind, kinds) {
    struct file *f = file_at (from, kind);

    if (f != NULL && !f->strange)
      copy_one (f, to, how);
  }
}

void
files_rename (struct place from, struct place to, unsigned int kinds)
{
  FOR_EACH_KIND (kind, kinds) {
    if (file_at (from, kind) == NULL)
      continue;
    struct file *f = prepare ("mv", from, kind);

    prepare ("   to", to, kind);
    f->mixed |= f->copied && from.slot != to.slot;
    /* Unless its whole disk goes with it. */
    if (kinds != ALL_KINDS || !world.own_disks)
      f->dev->ctime = sim_date ();
    sim_names_move (path_of (from, kind), path_of (to, kind));
  }
}

void
files_remove (struct place place, unsigned int kinds)
{
  FOR_EACH_KIND (kind, kinds)
    if (prepare ("rm -f", place, kind) != NULL)
      sim_names_put (path_of (place, kind), NULL);
}

void
files_touch (struct place place, unsigned int kinds)
{
  FOR_EACH_KIND (kind, kinds) {
    struct file *f = prepare ("touch -c", place, kind);

    if (f != NULL) {
      set_times (f->dev, sim_date ());
      f->touched = true;
    }
  }
}

void
files_blank (struct place place, unsigned int kinds)
{
  FOR_EACH_KIND (kind, kinds) {
    struct file *f = prepare ("zero", place, kind);

    if (f == NULL || f->strange)
      continue;
    if ((f->dev->is_open && !world.may_overwrite) || (!world.may_overwrite && chance (50)))
      f = file_create (place, kind);
    sim_device_blank (f->dev);
    set_times (f->dev, sim_date ());
    *f = (struct file){
      .dev = f->dev, .leg = -1, .copied = true, .disturbed = f->disturbed, .known = f->known
    };
    if (kind != SIM_LEG && chance (30))
      f->dev->room = f->dev->sectors - BLOCK_SECTORS;
  }
}
