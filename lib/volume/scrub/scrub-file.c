/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <errno.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/small-file.h"
#include "block-device/file/timeout/timeout.h"
#include "dm-log/record.h"
#include "inspect/sidecar.h"
#include "volume/registry.h"
#include "volume/scrub/scrub-record.h"

struct scrub_files {
  struct dm_log *log;
  struct labels *labels;
  struct registry *registry;
  const struct volume_owner *owner;
  GPtrArray *paths; /* where the record was read from, or written to last */
  bool warned;      /* that one could not be written */
};

static GPtrArray *
find_paths (struct dm_log *log)
{
  GPtrArray *paths = g_ptr_array_new_with_free_func (g_free);
  struct dm_log_copy_status copy;

  for (unsigned int i = 0; log != NULL && dm_log_get_copy (log, i, &copy); i++) {
    char *path = sidecar_path (copy.place, SIDECAR_SCRUB);

    if (path != NULL)
      g_ptr_array_add (paths, path);
  }
  return paths;
}

/* Take TEXT, unless it is of another mirror, or not newer than RECORD. */
static void
take (const struct scrub_files *files, const char *text, size_t length, struct scrub_record *record)
{
  struct scrub_record *found = g_new (struct scrub_record, 1);

  if (scrub_record_parse (text, length, dm_log_uuid (files->log), dm_log_volume (files->log),
                          found) &&
      found->date > record->date)
    *record = *found;
  g_free (found);
}

static void
load (const struct scrub_files *files, const char *path, struct scrub_record *record)
{
  g_autofree char *text = NULL;
  size_t length;
  const int r = small_file_read (path, SCRUB_RECORD_MAX, &text, &length);

  if (r == 0)
    take (files, text, length, record);
  else if (r != -ENOENT)
    remark (files->owner, NULL, G_LOG_LEVEL_WARNING, "scrub file %s is ignored: %s; move it away",
            path,
            r == -EINVAL ? "it is not a regular file" :
            r == -EFBIG  ? "it has more than 1 MiB" :
                           g_strerror (-r));
}

static bool
is_kept_in_log (const struct scrub_files *files)
{
  return files->log != NULL && files->paths->len == 0 && dm_log_voters (files->log) != 0;
}

struct scrub_files *
scrub_files_open (struct dm_log *log, struct labels *labels, struct registry *registry,
                  const struct volume_owner *owner, struct scrub_record *record)
{
  struct scrub_files *files = g_new (struct scrub_files, 1);

  *files = (struct scrub_files){ log, labels, registry, owner, .paths = find_paths (log) };

  g_autoptr (Record) of_log = is_kept_in_log (files) ? dm_log_record (log) : NULL;
  scrub_record_parse_summary (record_get (of_log, RECORD_SCRUB), record);
  for (guint i = 0; i < files->paths->len; i++)
    load (files, files->paths->pdata[i], record);

  g_autoptr (GPtrArray) texts = labels_read_scrub (labels);

  for (guint i = 0; i < texts->len; i++)
    take (files, texts->pdata[i], strlen (texts->pdata[i]), record);
  return files;
}

void
scrub_files_free (struct scrub_files *files)
{
  g_ptr_array_unref (files->paths);
  g_free (files);
}

/* *ST is set if it is there. */
static bool
is_foreign (const char *path, struct stat *st)
{
  return stat (path, st) == 0 && (!S_ISREG (st->st_mode) || st->st_size > SCRUB_RECORD_MAX);
}

/* Write one line, which a later record can overwrite even if the file system is full. */
static void
reserve_file (void *path)
{
  if (access (path, F_OK) == -1)
    write_gate_replace (path, "", "\n", NULL);
}

void
scrub_files_reserve (const struct scrub_files *files)
{
  g_autoptr (GPtrArray) paths = find_paths (files->log);

  for (guint i = 0; i < paths->len; i++) {
    char *path = paths->pdata[i];

    timeout_use_path (path,
                      &(struct timeout_task){ reserve_file, path, .size = strlen (path) + 1 });
  }
}

/* A write that hangs is abandoned, so this may outlive its caller. */
struct writing {
  char why[512];  /* it has failed; or empty */
  char strings[]; /* the path and the text */
};

static void
write_file (void *data)
{
  struct writing *w = data;
  const char *path = w->strings, *text = path + strlen (path) + 1;
  g_autofree char *why = NULL;
  struct stat st;

  if (!is_foreign (path, &st) && !write_gate_replace (path, "", text, &why))
    g_strlcpy (w->why, why, sizeof w->why);
}

/* The mirror reports a location that hangs. */
static void
write_one (struct scrub_files *files, const char *path, const char *text)
{
  const size_t size = sizeof (struct writing) + strlen (path) + strlen (text) + 2;
  struct writing *w = g_malloc0 (size);

  g_stpcpy (g_stpcpy (w->strings, path) + 1, text);
  if (timeout_use_path (path, &(struct timeout_task){ write_file, w, .size = size }) &&
      w->why[0] != '\0' && !files->warned) {
    remark (files->owner, NULL, G_LOG_LEVEL_WARNING,
            "what scrub finds cannot be kept there, and is lost when the server ends: %s", w->why);
    files->warned = true;
  }
  g_free (w);
}

static void
write_summary (struct scrub_files *files, const struct scrub_record *record)
{
  g_autofree char *summary = scrub_record_summarize (record), *why = NULL;
  struct record *of_log = registry_begin (files->registry);

  record_set (of_log, RECORD_SCRUB, summary);
  if (!registry_end (files->registry, of_log, &why) && !files->warned) {
    remark (files->owner, NULL, G_LOG_LEVEL_WARNING, "the progress of the scrub: %s", why);
    files->warned = true;
  }
}

void
scrub_files_write (struct scrub_files *files, const struct scrub_record *record)
{
  if (files->log == NULL)
    return;

  g_autofree char *text = scrub_record_compose (record, dm_log_uuid (files->log), NULL);
  g_autoptr (GPtrArray) old = files->paths;
  struct stat st = { 0 };

  files->paths = find_paths (files->log);
  for (guint i = 0; i < files->paths->len; i++)
    write_one (files, files->paths->pdata[i], text);
  for (guint i = 0; i < old->len; i++)
    if (!g_ptr_array_find_with_equal_func (files->paths, old->pdata[i], g_str_equal, NULL) &&
        !timeout_path_hangs (old->pdata[i], NULL) && !is_foreign (old->pdata[i], &st))
      write_gate_remove (old->pdata[i], &st);
  if (is_kept_in_log (files) && scrub_record_has_scrub (record))
    write_summary (files, record);
  if (!labels_write_scrub (files->labels, text) && !files->warned) {
    remark (files->owner, NULL, G_LOG_LEVEL_WARNING,
            "what scrub finds cannot be written to all disks");
    files->warned = true;
  }
}
