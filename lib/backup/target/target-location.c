/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Whether a location suits a backup: by its name, its file system and its kind. */

#include <config.h>

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>

#include "backup/target/target-private.h"
#include "base/clock.h"
#include "cluster/machine.h"
#include "inspect/sidecar.h"

/* Not even --overwrite loses a file that the user has not named, except for a damaged sidecar. */
bool
target_check_names (const struct location *l, const char *path, const char *sidecar)
{
  static const char *const reserved[] = {
    SIDECAR_LOG,     SIDECAR_SUMS,   SIDECAR_SCRUB, SIDECAR_TERM,
    SIDECAR_REPLICA, BACKUP_SIDECAR, BACKUP_CLONE,  POINTS_FOLDER,
  };
  struct stat st;

  for (size_t i = 0; i < G_N_ELEMENTS (reserved); i++)
    if (g_str_has_suffix (path, reserved[i]))
      return location_fail (l,
                            "names that end with %s are for the files that dmio keeps beside "
                            "others; choose another name",
                            reserved[i]);
  if (strstr (path, POINTS_FOLDER "/") != NULL)
    return location_fail (l, "is among the restore points of another file; name another place");
  if (l->is_missing && lstat (path, &st) == 0)
    return location_fail (
      l, "is a symbolic link that leads nowhere; mount or make its file, or name another");
  if (lstat (sidecar, &st) == 0 && !S_ISREG (st.st_mode))
    return location_fail (l, "%s is no regular file, and its label needs that name; move it away",
                          sidecar);
  return clone_check_names (l->task, path);
}

/* Linux tells that since 5.8.  Before, a bind mount is missed. */
static bool
is_mount_point (const char *directory)
{
  g_autofree char *parent = g_path_get_dirname (directory);
  struct stat own, above;
  struct statx st;

  if (statx (AT_FDCWD, directory, 0, 0, &st) == 0 && st.stx_attributes_mask & STATX_ATTR_MOUNT_ROOT)
    return (st.stx_attributes & STATX_ATTR_MOUNT_ROOT) != 0;
  return stat (directory, &own) == 0 && stat (parent, &above) == 0 && own.st_dev != above.st_dev;
}

unsigned int
target_measure_depth (const char *path)
{
  g_autofree char *directory = g_strdup (path);
  unsigned int depth = 1;

  for (char *slash; (slash = strrchr (directory, '/')) != NULL && slash > directory; depth++) {
    *slash = '\0';
    if (is_mount_point (directory))
      break;
  }
  return depth;
}

static bool
has_last_label_beside (const char *path, const struct target_options *o)
{
  g_autofree char *directory = g_path_get_dirname (path);
  g_autoptr (GDir) dir = g_dir_open (directory, 0, NULL);

  for (const char *name; dir != NULL && (name = g_dir_read_name (dir)) != NULL;) {
    g_autofree char *file = g_build_filename (directory, name, NULL);
    struct backup_header h;

    if (g_str_has_suffix (name, BACKUP_SIDECAR) && backup_header_in_file (file, &h) &&
        strcmp (h.uuid, o->uuid) == 0 && h.instant / NSEC_PER_SEC == o->recorded / NSEC_PER_SEC)
      return true;
  }
  return false;
}

/* Earlier releases have recorded no depth.  Then a directory has to be a mounted disk, or to show
 * that the last backup was made in it.
 */
static bool
is_on_bare_mount_point (const char *path, const struct target_options *o)
{
  return target_measure_depth (path) > MAX (o->hints.mount_depth, 1) &&
         (o->hints.mount_depth != 0 || !has_last_label_beside (path, o));
}

/* The user may have moved the last image to another file system. */
bool
target_check_mounted (const struct location *l, const char *path, const struct target_options *o,
                      const struct backup_header *h)
{
  return path == NULL || o->overwrite || o->hints.mount_depth == 0 ||
         (h->instant != 0 && h->instant == o->hints.instant) || !is_on_bare_mount_point (path, o) ||
         location_fail (l,
                        "is not the last backup, nor on the file system of that; mount its disk, "
                        "or say --overwrite to go on with this one");
}

/* Nothing shows from here whether a machine has mounted its disk. */
bool
target_check_vanished (const struct location *l, const char *path, const struct target_options *o)
{
  const bool is_known = o->recorded != 0 || (path != NULL && o->hints.mount_depth != 0);

  if (!is_known || o->overwrite)
    return true;
  if (path != NULL ? is_on_bare_mount_point (path, o) : machine_is_backup (l->dev.spec))
    return location_fail (l, TARGET_VANISHED);
  l->task->report ("%s: the last backup is not there any more, so a new one is made",
                   l->dev.spec->text);
  return true;
}

struct history *
target_open_history (const struct location *l, struct backup_metadata *m,
                     const struct backup_keep *keep, unsigned int timeout)
{
  struct history *h = history_open (m, l->dev.spec, &l->dev.region, l->claim.term.owner, timeout);

  if (history_has_folder (h))
    return h;
  if (keep != NULL && retention_total (keep) > 0)
    location_fail (l, "only a file, or a machine with this release, can keep older points; "
                      "name one, or leave out --keep");
  if (machine_is_backup (l->dev.spec) && m->header.undo_at == 0 &&
      (backup_keeps_points (&m->header) || m->header.flags & BACKUP_HAS_UNDO))
    location_fail (l, "%s", folder_strerror (EPROTONOSUPPORT));
  return h;
}

/* The reader of a disk has locked it.  A folder that cannot be listed is no reason to refuse. */
bool
target_check_unread (const struct location *l)
{
  const struct spec *spec = l->dev.spec;
  g_autofree char *path = l->type == WHOLE_FILE ? spec_canonical_path (spec) : NULL;
  struct task own = { l->task->report, .is_interrupted = l->task->is_interrupted };
  struct backup_metadata m = { .task = &own };

  if (l->size == 0 || !(path != NULL ? backup_header_in_sidecar (path, &m.header) :
                                       machine_is_backup (spec) &&
                                         backup_header_behind (&l->dev.region, &m.header)))
    return true;

  struct history *h = history_open (&m, spec, &l->dev.region, NULL, spec->timeout);
  const bool is_read = history_is_being_read (h);
  history_free (h);
  g_free (own.error);
  return !is_read || location_fail (l, HISTORY_BEING_READ);
}

bool
target_store_rule (const struct location *l, const char *path, struct backup_metadata *m,
                   const struct history *h, const struct backup_keep *keep)
{
  m->header.keep = *keep;
  if (history_has_folder (h) && history_entries (h)->len > 0 && retention_total (keep) == 0)
    m->header.flags |= BACKUP_HAS_POINTS;
  return backup_attach (m, m->is_sidecar ? path : NULL, &l->dev.region) && backup_store_header (m);
}
