/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Drives, and the paths that lead to what is on them: see storage.h.  All machines share one name
 * space, in which each uses paths of its own.
 */

#include <config.h>

#include <errno.h>
#include <string.h>

#include "base/clock.h"
#include "storage.h"

#define MAX_LINKS 8

struct entry {
  struct entry *next;
  const char *name; /* within its file system: it begins with a slash */
  struct sim_node now, stable;
};

struct sim_drive *sim_drives[SIM_MAX_DRIVES];
unsigned int sim_num_drives, sim_announcements, sim_names_changed;
const char *sim_names_off_limits, *sim_names_why;

static struct entry *entries[SIM_MAX_DRIVES];

void
sim_storage_reset (void)
{
  sim_num_drives = sim_announcements = 0;
  sim_names_off_limits = NULL;
  memset ((void *)entries, 0, sizeof entries);
  sim_files_reset ();
}

/*----------------------------------------------------------------------
 * Entries
 */

static struct entry *
find_entry (const struct sim_drive *drive, const char *name)
{
  struct entry *e = entries[drive->number];

  while (e != NULL && strcmp (e->name, name) != 0)
    e = e->next;
  return e;
}

static struct entry *
get_entry (const struct sim_drive *drive, const char *name)
{
  struct entry *e = find_entry (drive, name);

  if (e == NULL) {
    e = g_new (struct entry, 1);
    *e = (struct entry){ .next = entries[drive->number], .name = g_strdup (name) };
    entries[drive->number] = e;
  }
  return e;
}

static void
set_entry (struct sim_drive *drive, struct entry *e, struct sim_node node)
{
  if (node.medium != NULL) {
    if (node.medium->links++ == 0 && node.medium->name[0] != '\0')
      drive->free -= (int64_t)medium_count_allocated (node.medium);
    node.medium->name = g_strconcat (drive->path, e->name, NULL);
    sim_on_name (node.medium);
  }
  if (e->now.medium != NULL && --e->now.medium->links == 0)
    drive->free += (int64_t)medium_count_allocated (e->now.medium);
  e->now = node;
  e->now.drive = drive;
}

/*----------------------------------------------------------------------
 * Drives
 */

static struct sim_drive *
new_drive (struct sim_machine *machine)
{
  static const unsigned char write_back[] = { 0, 10, 90 };
  struct sim_drive *drive = g_new (struct sim_drive, 1);

  g_assert (sim_num_drives < SIM_MAX_DRIVES);
  *drive = (struct sim_drive){ sim_num_drives,
                               machine,
                               .uuid = sim_num_drives + 1,
                               .block_size = SECTOR,
                               .write_back = PICK_FROM (write_back),
                               .can_punch = true,
                               .free = SIM_ROOMY };
  return sim_drives[sim_num_drives++] = drive;
}

struct sim_drive *
drive_new_file_system (struct sim_machine *machine, const char *path)
{
  struct sim_drive *drive = new_drive (machine);

  drive_plug (drive, path);
  return drive;
}

struct sim_drive *
drive_new_disk (struct sim_machine *machine, uint64_t size)
{
  struct sim_drive *drive = new_drive (machine);

  drive->disk = medium_new (drive, size);
  drive->disk->links = 1;
  return drive;
}

void
drive_plug (struct sim_drive *drive, const char *path)
{
  drive->path = path != NULL ? g_strdup (path) : drive->path;
  drive->is_present = true;
  if (drive->disk != NULL)
    drive->disk->name = drive->path;
  sim_announcements++;
}

dev_t
drive_device_number (const struct sim_drive *drive)
{
  return g_str_hash (drive->path);
}

bool
drive_is_visible (const struct sim_drive *drive)
{
  return drive->is_present && (drive->disk == NULL || sim_process () == NULL ||
                               sim_process ()->machine == drive->machine);
}

void
drive_pull (struct sim_drive *drive)
{
  drive->is_present = false;
  drive->attachment++;
  sim_announcements++;
  for (struct sim_medium *m = drive->media; m != NULL; m = m->next)
    medium_lose_cache (m);
  for (struct entry *e = entries[drive->number]; e != NULL; e = e->next) {
    if ((e->now.type != e->stable.type || e->now.medium != e->stable.medium ||
         e->now.target != e->stable.target) &&
        chance (50)) {
      sim_trace ("%s%s: the change of this name is lost", drive->path, e->name);
      sim_count ("a power cut undoes the change of a name");
      set_entry (drive, e, e->stable);
    }
    e->stable = e->now;
  }
}

void
drive_copy (struct sim_drive *to, const struct sim_drive *from)
{
  to->uuid = from->uuid;
  to->block_size = from->block_size;
  to->can_punch = from->can_punch;
  if (from->disk != NULL)
    medium_copy (to->disk, from->disk);
  for (struct entry *e = entries[to->number]; e != NULL; e = e->next)
    set_entry (to, e, (struct sim_node){ .type = NODE_NONE });
  for (const struct entry *e = entries[from->number]; e != NULL; e = e->next) {
    struct sim_node node = e->now;

    if (node.medium != NULL) {
      node.medium = medium_new (to, 0);
      medium_copy (node.medium, e->now.medium);
      medium_set_mtime (node.medium, e->now.medium->mtime);
      node.medium->ctime = e->now.medium->ctime;
      node.medium->inode = e->now.medium->inode;
    }
    set_entry (to, get_entry (to, e->name), node);
  }
  names_flush (to);
}

/*----------------------------------------------------------------------
 * Paths
 */

/* What follows DIRECTORY in PATH, or NULL. */
static const char *
within (const char *path, const char *directory)
{
  while (*directory != '\0' && *directory == *path)
    directory++, path++;
  return *directory == '\0' && (*path == '/' || *path == '\0') ? path : NULL;
}

struct sim_drive *
names_drive (const char *path)
{
  for (unsigned int i = 0; i < sim_num_drives; i++)
    if (sim_drives[i]->is_present && sim_drives[i]->disk == NULL &&
        within (path, sim_drives[i]->path) != NULL)
      return sim_drives[i];
  return NULL;
}

struct sim_medium *
names_on_drive (const struct sim_drive *drive, const char *name)
{
  const struct entry *e = find_entry (drive, name);

  return e != NULL ? e->now.medium : NULL;
}

static struct sim_node
find_outside (const char *path)
{
  struct sim_node node = { .type = strcmp (path, "/") == 0 ? NODE_DIRECTORY : NODE_NONE };

  for (unsigned int i = 0; i < sim_num_drives; i++) {
    struct sim_drive *drive = sim_drives[i];

    if (!drive_is_visible (drive))
      continue;
    if (strcmp (drive->path, path) == 0)
      return (struct sim_node){ NODE_MEDIUM, drive->disk, .drive = drive };
    if (g_strcmp0 (drive->alias, path) == 0)
      return (struct sim_node){ NODE_LINK, .target = drive->path };
    if (path[0] == '/' && (within (drive->path, path) != NULL ||
                           (drive->alias != NULL && within (drive->alias, path) != NULL)))
      node.type = NODE_DIRECTORY;
  }
  return node;
}

struct sim_node
names_find (const char *path)
{
  struct sim_drive *drive = names_drive (path);

  if (drive == NULL)
    return find_outside (path);

  const char *name = within (path, drive->path);
  const struct entry *e = find_entry (drive, name);

  if (e != NULL)
    return e->now;
  return (struct sim_node){ name[0] == '\0' || name[1] == '\0' ? NODE_DIRECTORY : NODE_NONE,
                            .drive = drive };
}

struct sim_node
names_follow (const char *path, const char **real)
{
  struct sim_node node = names_find (path);

  for (unsigned int n = 0; node.type == NODE_LINK; n++) {
    path = node.target;
    node = n < MAX_LINKS ? names_find (path) : (struct sim_node){ .type = NODE_NONE };
  }
  if (real != NULL)
    *real = path;
  return node;
}

int
names_set (const char *path, struct sim_node node)
{
  g_autofree char *directory = g_path_get_dirname (path);
  struct sim_drive *drive = names_drive (path);

  if (drive == NULL || names_find (directory).type != NODE_DIRECTORY)
    return ENOENT;

  struct entry *e = get_entry (drive, within (path, drive->path));

  if (e->now.medium != NULL)
    medium_check_limits (e->now.medium, "removed");
  if (e->now.medium != NULL && sim_process () != NULL)
    sim_on_removal (e->now.medium);
  if (sim_names_off_limits != NULL && sim_process () != NULL &&
      g_str_has_prefix (path, sim_names_off_limits))
    sim_fail ("the name %s is changed, although %s", path, sim_names_why);
  if (sim_process () != NULL && !g_str_has_prefix (path, "/sim/state"))
    sim_names_changed += g_str_hash (path) * (node.type - e->now.type);
  set_entry (drive, e, node);
  return 0;
}

void
names_flush (const struct sim_drive *drive)
{
  for (struct entry *e = entries[drive->number]; e != NULL; e = e->next)
    e->stable = e->now;
}

void
names_put (const char *path, struct sim_medium *m)
{
  g_autofree char *directory = g_path_get_dirname (path);

  if (names_find (directory).type == NODE_NONE)
    names_set (directory, (struct sim_node){ .type = NODE_DIRECTORY });
  if (names_set (path, (struct sim_node){ m != NULL ? NODE_MEDIUM : NODE_NONE, .medium = m }) == 0)
    names_flush (names_drive (path));
}

char **
names_list (const char *path)
{
  g_autoptr (GStrvBuilder) names = g_strv_builder_new ();
  const struct sim_drive *drive = names_drive (path);

  for (struct entry *e = drive != NULL ? entries[drive->number] : NULL; e != NULL; e = e->next) {
    const char *rest = within (e->name, within (path, drive->path));

    if (e->now.type != NODE_NONE && rest != NULL && rest[0] == '/' &&
        strchr (rest + 1, '/') == NULL)
      g_strv_builder_add (names, rest + 1);
  }
  return g_strv_builder_end (names);
}

void
names_describe (struct sim_node node, struct stat *st)
{
  const struct sim_medium *m = node.medium;
  const struct sim_drive *drive = m != NULL ? m->drive : node.drive;
  const dev_t number = drive != NULL ? 1 + drive->number + SIM_MAX_DRIVES * drive->attachment : 0;

  *st = (struct stat){ .st_mode = node.type == NODE_LINK ? S_IFLNK | 0777 : S_IFDIR | 0700,
                       .st_dev = number,
                       .st_nlink = 1,
                       .st_blksize = BLOCK };
  if (m == NULL)
    return;
  st->st_ino = m->inode;
  if (m == drive->disk) {
    st->st_mode = S_IFBLK | 0600;
    st->st_rdev = drive_device_number (drive);
    return;
  }
  st->st_mode = S_IFREG | 0600;
  st->st_nlink = m->links;
  st->st_size = (off_t)m->size;
  st->st_blocks = (blkcnt_t)medium_count_allocated (m) * BLOCK_SECTORS;
  st->st_atim = clock_timespec (m->atime);
  st->st_mtim = clock_timespec (m->mtime);
  st->st_ctim = clock_timespec (m->ctime);
}
