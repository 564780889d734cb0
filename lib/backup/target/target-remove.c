/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Removes some points of a target, or all of it, without a server. */

#include <config.h>

#include <errno.h>
#include <string.h>

#include "backup/target/qcow2.h"
#include "backup/target/target-private.h"
#include "block-device/file/open-file.h"
#include "cluster/machine.h"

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
  if (!task_is_ok (task))
    return false;
  if (r->meta.header.flags & BACKUP_IS_SNAPSHOT ||
      !(r->has_header || history_has_lost_label (&r->meta)))
    return location_fail (l, "%s", history_why_no_backup (&r->meta));
  return true;
}

static bool
claim (const struct removal *r)
{
  return task_is_ok (r->task) && (!r->meta.is_sidecar || clone_tidy (r->task, r->path)) &&
         (r->location->is_missing || location_claim (r->location));
}

static bool
judge (struct removal *r, const struct target_pruning *p)
{
  struct backup_metadata *m = &r->meta;
  enum history_doubt doubt = DOUBT_NONE;
  uint64_t changed;

  if (!task_is_ok (r->task) || !backup_load_table (m))
    return false;
  if (p->is_reported (&m->header))
    doubt = DOUBT_ALL;
  else if (m->has_point && backup_is_suspect (m, &r->location->dev.region))
    doubt = DOUBT_IMAGE;
  history_judge (r->history, &m->header.keep, NULL, doubt, &changed);
  if (history_has_found_damage (r->history) && doubt != DOUBT_ALL)
    backup_tell_damage (m);
  return task_is_ok (r->task);
}

static bool
preview_prune (const struct removal *r, GArray *preview)
{
  g_autoptr (GArray) unwanted = history_unwanted (r->history, &r->meta.header.keep, NULL);

  g_array_append_vals (preview, unwanted->data, unwanted->len);
  return task_is_ok (r->task);
}

/* The header comes last, since it may need room. */
bool
target_prune (struct task *task, const char *text, const struct target_pruning *p,
              unsigned int *removed, struct backup_header *image)
{
  AUTO_REMOVAL r;
  struct backup_metadata *m = &r.meta;

  if (!removal_open (&r, task, text))
    return false;
  if (r.location->is_missing)
    return location_fail (r.location,
                          "has lost its image; put that back, or use 'dmioctl backup delete'");
  if (!r.has_header)
    return location_fail (
      r.location, "its label is damaged or missing; 'dmioctl backup --overwrite' makes a new one");
  if (p->keep != NULL)
    m->header.keep = *p->keep;
  r.history = target_open_history (r.location, m, p->keep, 0);
  if (p->preview != NULL)
    return judge (&r, p) && preview_prune (&r, p->preview);

  const struct backup_header header = m->header;
  if (!claim (&r) || !backup_attach (m, m->is_sidecar ? r.path : NULL, &r.location->dev.region) ||
      !judge (&r, p))
    return false;
  *removed = history_prune (r.history, &header.keep, p->listener);
  history_mend_tables (r.history);
  *image = m->header = header;
  return task_is_ok (task) &&
         (p->keep == NULL || target_store_rule (r.location, r.path, m, r.history, p->keep));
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
check_unread (const struct removal *r)
{
  return !history_is_being_read (r->history) || location_fail (r->location, HISTORY_BEING_READ);
}

static bool
check_deletion (struct removal *r, bool force)
{
  const struct location *l = r->location;
  const bool is_on_machine = machine_is_backup (l->dev.spec);

  if (is_on_machine && (l->dev.spec->has_sector || l->dev.spec->has_count))
    return location_fail (l, "is no backup; 'dmioctl status' lists those of a mirror");
  r->history = target_open_history (l, &r->meta, NULL, 0);
  if (!check_unread (r))
    return false;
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

static void
preview_deletion (const struct removal *r, GArray *preview)
{
  const GArray *entries = history_entries (r->history);
  const struct history_entry image = history_entry_of (&r->meta.header);

  for (guint i = 0; i < entries->len; i++) {
    const struct history_entry *entry = &g_array_index (entries, struct history_entry, i);

    if (!qcow2_is_given_up (history_folder (r->history), entry->file))
      g_array_append_val (preview, *entry);
    if (strcmp (entry->file, image.file) == 0)
      return;
  }
  if (r->meta.header.state == BACKUP_CONSISTENT)
    g_array_append_val (preview, image);
}

bool
target_delete (struct task *task, const char *text, const struct target_deletion *d)
{
  AUTO_REMOVAL r;

  if (!removal_open (&r, task, text) || !check_deletion (&r, d->force))
    return false;
  if (d->preview != NULL) {
    preview_deletion (&r, d->preview);
    return true;
  }

  const struct backup_header *h = &r.meta.header;
  const struct history_entry image = history_entry_of (h);
  d->confirm (d->listener.context, h);
  if (!check_unread (&r) || !claim (&r) || !history_remove_all (r.history, d->listener))
    return false;
  if (h->state == BACKUP_CONSISTENT)
    d->listener.removing (d->listener.context, h, &image);
  return r.path != NULL ? delete_files (&r) : erase (&r);
}
