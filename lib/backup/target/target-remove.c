/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Removes some points of a target, or all of it, without a server. */

#include <config.h>

#include <errno.h>

#include "backup/target/target-private.h"
#include "block-device/file/open-file.h"
#include "cluster/machine.h"

#define NO_BACKUP "is no backup; 'dmioctl status' lists those of a mirror"

struct removal {
  struct task *task;
  struct devices *devices;
  struct location *location;
  char *path; /* of a file; else NULL */
  struct backup_metadata meta;
  bool has_header;
  struct history *history;
};

static void
removal_clear (struct removal *r)
{
  g_clear_pointer (&r->history, history_free);
  backup_close (&r->meta);
  if (r->location != NULL) {
    location_close (r->location, r->devices);
    location_free (r->location);
  }
  devices_free (r->devices);
  g_free (r->path);
}

#define AUTO_REMOVAL __attribute__ ((cleanup (removal_clear))) struct removal

static bool
removal_open (struct removal *r, struct task *task, const char *text)
{
  struct location *l = location_new (task, text, false);

  *r = (struct removal){ task, devices_new (0, false), .location = l };
  if (l == NULL)
    return false;
  l->dev.spec->what = "backup";
  r->path = l->type == WHOLE_FILE ? spec_canonical_path (l->dev.spec) : NULL;
  r->has_header =
    location_lock (l, r->devices) && backup_find (&r->meta, task, l->dev.spec, &l->dev.region);
  if (!r->has_header)
    r->meta.header = (struct backup_header){ .number = 0 };
  return r->meta.header.flags & BACKUP_IS_SNAPSHOT ? location_fail (l, NO_BACKUP) :
                                                     task_is_ok (task);
}

static bool
claim (const struct removal *r)
{
  return task_is_ok (r->task) && (!r->meta.is_sidecar || clone_tidy (r->task, r->path)) &&
         (r->location->is_missing || location_claim (r->location));
}

/* The header comes last, since it may need room. */
bool
target_prune (struct task *task, const char *text, const struct backup_keep *keep,
              struct history_listener listener, unsigned int *removed)
{
  AUTO_REMOVAL r;
  struct backup_metadata *m = &r.meta;

  if (!removal_open (&r, task, text))
    return false;
  if (r.location->is_missing || !r.has_header)
    return location_fail (r.location, NO_BACKUP);
  if (keep != NULL)
    m->header.keep = *keep;
  r.history = target_open_history (r.location, m, keep, 0);
  if (!claim (&r) || !backup_attach (m, m->is_sidecar ? r.path : NULL, &r.location->dev.region))
    return false;

  const struct backup_header header = m->header;
  backup_is_consistent (m, &r.location->dev.region, false);
  *removed = history_prune (r.history, &header.keep, listener);
  history_mend_tables (r.history);
  m->header = header;
  m->header.flags |= history_has_reader (r.history) ? BACKUP_HAS_POINTS : 0;
  return task_is_ok (task) && (keep == NULL || backup_store_header (m));
}

/* A file or disk may have got another use, and still have its label.  A leg server locks its files.
 */
static bool
may_hold_other_data (struct removal *r)
{
  const struct io_region *image = &r->location->dev.region;
  uint64_t changed;

  if (r->location->is_missing || machine_is_backup (r->location->dev.spec))
    return false;
  return !r->has_header || !backup_load_table (&r->meta) || r->meta.header.state == BACKUP_NEW ||
         (backup_is_suspect (&r->meta, image) &&
          (!backup_verify (&r->meta, image, &changed) || changed > 0));
}

static bool
check_deletion (struct removal *r, bool force)
{
  const struct location *l = r->location;
  const bool is_on_machine = machine_is_backup (l->dev.spec);

  if (target_is_leg (l) || (is_on_machine && (l->dev.spec->has_sector || l->dev.spec->has_count)))
    return location_fail (l, NO_BACKUP);
  r->history = target_open_history (l, &r->meta, NULL, 0);
  if (!r->has_header && !r->meta.is_sidecar && !is_on_machine &&
      history_entries (r->history)->len == 0)
    return location_fail (l, NO_BACKUP);
  if (history_has_reader (r->history) ||
      folder_is_pinned (history_folder (r->history), r->meta.header.number))
    return location_fail (
      l, "a point of it is being read; end that, or wait five minutes if its reader was cut off");
  if (!force && may_hold_other_data (r))
    return location_fail (
      l,
      "was changed by somebody else, or is damaged; say --force if all that it holds may be lost");
  return task_is_ok (r->task);
}

/* The sidecar goes last, so that the command can be repeated. */
static bool
delete_files (const struct removal *r)
{
  g_autofree char *sidecar = g_strconcat (r->path, BACKUP_SIDECAR, NULL);
  const struct location *l = r->location;
  int err = l->is_missing ? 0 : write_gate_remove (r->path, &l->dev.region.bdev->file->st);
  struct stat st;

  if (err == 0 && r->meta.is_sidecar && lstat (sidecar, &st) == 0)
    err = write_gate_remove (sidecar, &st);
  return err == 0 ||
         location_fail (l, "cannot be removed: %s; mend that, and try again", g_strerror (err));
}

/* A leg server that cannot delete an export still gets its room back. */
static bool
erase (struct removal *r)
{
  struct location *l = r->location;
  g_autofree char *why = NULL;

  if (!location_take (l, 0))
    return false;
  g_clear_pointer (&r->history, history_free);
  location_close (l, r->devices);
  if (machine_is_backup (l->dev.spec) &&
      machine_delete_backup (l->dev.spec->text, l->claim.term.number, 0, &why))
    return true;
  if (why != NULL)
    r->task->report ("the export stays until you repeat this command: %s", why);
  if (!l->is_zero)
    r->task->report ("%s: cannot be zeroed quickly, so only both its ends are erased",
                     l->dev.spec->text);
  return true;
}

bool
target_delete (struct task *task, const char *text, const struct target_deletion *d)
{
  AUTO_REMOVAL r;

  if (!removal_open (&r, task, text) || !check_deletion (&r, d->force))
    return false;

  const struct backup_header *h = &r.meta.header;
  const struct history_entry image = history_entry_of (h);
  d->confirm (d->listener.context, h);
  if (!claim (&r) || !history_remove_all (r.history, d->listener))
    return false;
  if (h->state == BACKUP_CONSISTENT)
    d->listener.removing (d->listener.context, h, &image);
  return r.path != NULL ? delete_files (&r) : erase (&r);
}
