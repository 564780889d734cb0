/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <errno.h>
#include <string.h>

#include "backup/catalog.h"
#include "config/config-file.h"
#include "devices/write-gate.h"
#include "dm-log/record.h"
#include "inspect/backup-header.h"
#include "inspect/sidecar.h"
#include "inspect/state-file.h"
#include "tool/service/delete-files.h"
#include "tool/task.h"

struct files {
  const char *name;        /* of the mirror */
  struct state_file state; /* with the legs and the copies of the log */
  struct inspections *seen;
  const struct membership *log; /* the one that this host has served last; or NULL */
};

static void
files_clear (struct files *f)
{
  inspections_free (f->seen);
  state_file_clear (&f->state);
}

#define AUTO_FILES __attribute__ ((cleanup (files_clear))) struct files

static void
add_configured (GPtrArray *specs, const struct mirror *mirror, const char *key,
                struct spec *(*parse) (const char *text, char **error))
{
  g_auto (GStrv) values = config_file_values (mirror->config, key);

  for (char **text = values; *text != NULL; text++) {
    struct spec *spec = parse (*text, NULL);

    if (spec != NULL)
      g_ptr_array_add (specs, spec);
  }
}

static struct files
find_files (const struct mirror *mirror)
{
  struct files f = { mirror->name, .seen = inspections_new () };
  g_autofree char *why = NULL;

  if (!state_file_read (mirror->state, &f.state, &why))
    die ("%s", why);
  if (f.state.uuid == NULL) {
    add_configured (f.state.regions, mirror, "region", spec_parse_region);
    add_configured (f.state.logs, mirror, "log", spec_parse_log);
  }
  return f;
}

static bool
is_whole_file (struct files *f, const struct spec *spec)
{
  return !spec->is_uri && !spec->has_sector && !spec->has_count &&
         !inspection_is (inspect (f->seen, spec), LOCATION_DISK);
}

void
delete_files_check (const struct mirror *mirror)
{
  AUTO_FILES f = find_files (mirror);

  for (unsigned int i = 0; i < f.state.regions->len; i++) {
    const struct spec *leg = f.state.regions->pdata[i];

    if (!is_whole_file (&f, leg))
      die ("region '%s' is no whole file and on no machine, so --data cannot delete it; leave that "
           "out, and use 'dmioctl label clear' for disks",
           leg->text);
    if (inspection_is (inspect (f.seen, leg), LOCATION_SILENT))
      die ("region '%s' does not answer; try again when it does, or remove it first", leg->text);
  }
}

/* The copies of the log: beside the legs, and elsewhere.  The array does not own them. */
static GPtrArray *
list_copies (struct files *f)
{
  GPtrArray *copies = g_ptr_array_new ();

  for (unsigned int i = 0; i < f->state.regions->len; i++)
    if (inspect (f->seen, f->state.regions->pdata[i])->own_log != NULL)
      g_ptr_array_add (copies, inspect (f->seen, f->state.regions->pdata[i])->own_log);
  g_ptr_array_extend (copies, f->state.logs, NULL, NULL);
  return copies;
}

static void
choose_log (struct files *f, const GPtrArray *copies, const char *uuid)
{
  for (unsigned int i = 0; i < copies->len; i++) {
    const struct membership *log = inspect (f->seen, copies->pdata[i])->log;

    if (log != NULL && strcmp (log->log.uuid, uuid) == 0 &&
        (f->state.uuid == NULL || state_file_is_reached (&f->state, &log->log)))
      f->log = membership_newer (f->log, log);
  }
}

/* False for another mirror's, and for a half of a split brain. */
static bool
is_own_copy (const struct files *f, const struct membership *log)
{
  return f->log != NULL && log != NULL && log_description_knows_no_more (&log->log, &f->log->log);
}

/* A file keeps its identity when it is reused, as for a backup or another mirror.  So it must not
 * have been written since this mirror may have written it (S4).
 */
static bool
is_untouched (const struct inspection *leg, const struct log_leg_description *known, bool has_copy)
{
  if (!known->stamp.valid)
    return has_copy || inspection_mtime (leg) <= known->until;
  return inspection_mtime (leg) >= known->stamp.mtime &&
         inspection_mtime (leg) <= MAX (known->stamp.mtime, known->until);
}

static bool
is_own_leg (struct files *f, const struct inspection *leg)
{
  const struct membership *own = inspect (f->seen, leg->own_log)->log;
  const unsigned long slots = f->log != NULL ? membership_slots_of (f->log, &leg->identity) : 0;

  return inspection_is (leg, LOCATION_FILE) && slots != 0 &&
         !f->log->log.super.legs[__builtin_ctzl (slots)].foreign &&
         (own == NULL || is_own_copy (f, own)) &&
         is_untouched (leg, &f->log->log.legs[__builtin_ctzl (slots)], own != NULL);
}

static void
remove_seen (const char *path, const struct stat *seen)
{
  const int err = write_gate_remove (path, seen);

  if (err != 0 && err != ENOENT)
    die ("%s: cannot be deleted: %s; mend that, and give this command again", path,
         g_strerror (err));
}

/* A copy of the mirror has its UUID, and may keep its own snapshots in the same folder (B12). */
static bool
is_foreign (const char *path, const void *files)
{
  const struct files *f = files;
  g_autoptr (GArray) catalog = catalog_read (f->log->log.record);
  g_autofree char *folder = g_path_get_dirname (path);
  g_autofree char *label =
    g_strdup_printf ("%.*s" BACKUP_SIDECAR, (int)path_stem_length (path), path);
  struct backup_header h;
  const bool has_label = backup_header_in_file (label, &h);

  if (has_label && strcmp (h.uuid, f->log->log.uuid) != 0)
    return true;

  const bool may_be_of_copy =
    !catalog_knows_file (catalog, path) &&
    (g_file_test (folder, G_FILE_TEST_IS_SYMLINK) || (has_label && strcmp (h.name, f->name) != 0));
  if (may_be_of_copy)
    note ("%s stays, since a copy of this mirror may have taken that snapshot", path);
  return may_be_of_copy;
}

static void
remove_snapshots (const struct files *f, const char *location, const char *uuid)
{
  if (catalog_may_share_folder (f->log->log.record, uuid, location)) {
    note ("the snapshots of %s stay, since the original of this mirror may use their folder",
          location);
    return;
  }

  const int err = folder_files_remove_all (location, is_foreign, f);

  if (err != 0)
    die ("%s: its snapshots cannot be deleted: %s; mend that, and give this command again",
         location, g_strerror (err));
}

/* PATH may be NULL. */
static void
remove_if (const char *path, mode_t type)
{
  struct stat st;

  if (path != NULL && lstat (path, &st) == 0 && (st.st_mode & S_IFMT) == type)
    remove_seen (path, &st);
}

/* A server, or a machine that runs from a leg, has a lock on it. */
static void
check_unused (const struct spec *leg)
{
  g_autofree char *text = spec_absolute_text (leg);
  struct location *l = location_new (&tool_task, text, false);
  struct devices *all = devices_new (0, false);

  must (l != NULL && location_lock (l, all));
  location_close (l, all);
  devices_free (all);
  location_free (l);
}

static void
delete_copy (struct files *f, const struct spec *spec)
{
  const struct inspection *seen = inspect (f->seen, spec);
  g_autofree char *location = spec_quote (seen->medium->path, "");
  g_autofree char *sums = sidecar_path (location, SIDECAR_SUMS);
  g_autofree char *scrub = sidecar_path (location, SIDECAR_SCRUB);

  remove_if (sums, S_IFREG);
  remove_if (scrub, S_IFREG);
  remove_if (spec->absolute, S_IFLNK);
  remove_seen (seen->medium->path, &seen->medium->st);
}

/* The legs go first and the newest copy of the log last, since that shows what is the mirror's. */
bool
delete_files (const struct mirror *mirror, const char *uuid)
{
  AUTO_FILES f = find_files (mirror);
  g_autoptr (GPtrArray) copies = list_copies (&f);
  const GPtrArray *legs = f.state.regions;
  bool is_all = true;

  choose_log (&f, copies, uuid);
  for (unsigned int i = 0; i < legs->len; i++)
    if (is_own_leg (&f, inspect (f.seen, legs->pdata[i])))
      check_unused (legs->pdata[i]);

  g_auto (GStrv) directories =
    record_values (f.log != NULL ? f.log->log.record : NULL, RECORD_SNAPSHOT_DIR);
  for (char **directory = directories; *directory != NULL; directory++)
    remove_snapshots (&f, *directory, uuid);
  for (unsigned int i = 0; i < legs->len; i++) {
    const struct spec *spec = legs->pdata[i];
    const struct inspection *leg = inspect (f.seen, spec);

    if (is_own_leg (&f, leg)) {
      remove_snapshots (&f, leg->medium->path, uuid);
      remove_seen (leg->medium->path, &leg->medium->st);
      continue;
    }
    if (!inspection_exists (leg)) {
      note ("%s is not there", spec->absolute);
      is_all &= inspection_exists (inspect (f.seen, leg->own_log)); /* else its disk may be away */
      continue;
    }
    note ("%s stays, as the log does not know that file as a leg, or others have written it",
          spec->absolute);
    is_all = false;
    for (unsigned int k = copies->len; k-- > 0 && leg->own_log != NULL;)
      if (spec_is_same_path (copies->pdata[k], leg->own_log))
        g_ptr_array_remove_index (copies, k);
  }
  for (int newest = 0; newest <= 1; newest++)
    for (unsigned int i = 0; i < copies->len; i++) {
      const struct inspection *seen = inspect (f.seen, copies->pdata[i]);

      if ((seen->log == f.log) != newest || inspection_is (seen, LOCATION_ABSENT))
        continue;
      if (is_whole_file (&f, copies->pdata[i]) && is_own_copy (&f, seen->log))
        delete_copy (&f, copies->pdata[i]);
      else {
        note ("%s stays, as it is no whole file with a copy of this log",
              ((const struct spec *)copies->pdata[i])->absolute);
        is_all = false;
      }
    }
  return is_all;
}
