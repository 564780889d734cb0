/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <errno.h>
#include <string.h>
#include <sys/stat.h>

#include <glib.h>

#include "base/clock.h"
#include "base/small-file.h"
#include "leg/leg-private.h"
#include "text/log.h"

#define GROUP "dmio-leg"

/* STAMP, the size and mtime of the served file, is valid only while no request can come. */
static bool
record (struct label_file *file, const struct replica *label, uint64_t mark,
        const struct bdev_stamp *stamp)
{
  g_autoptr (GKeyFile) keys = g_key_file_new ();
  g_autofree char *word = replica_format (&(struct replica_wish){ .replica = *label });
  g_autoptr (GError) error = NULL;

  g_key_file_set_string (keys, GROUP, "label", label->id != 0 ? word : "");
  if (file->identity.kind != IDENTITY_NONE)
    g_key_file_set_string (keys, GROUP, "identity", file->identity.text);
  g_key_file_set_uint64 (keys, GROUP, "mark", mark);
  if (stamp->valid) {
    g_key_file_set_uint64 (keys, GROUP, "size", stamp->size);
    g_key_file_set_uint64 (keys, GROUP, "mtime", stamp->mtime);
  }
  g_autofree char *text = g_key_file_to_data (keys, NULL, NULL);
  const bool ok = small_file_write (file->path, text, 0644, &error),
             was_reported = file->lacks_room;

  file->lacks_room = !ok && small_file_lacks_room (error);
  if (!ok && !(file->lacks_room && was_reported))
    report_error ("the label cannot be kept in %s: %s; %s", file->path, error->message,
                  file->lacks_room ? "free some space there" : "make its directory writable");
  return ok;
}

bool
label_file_set (struct label_file *file, struct replica label, uint64_t mark)
{
  if (!record (file, &label, mark, &(struct bdev_stamp){ .valid = false }))
    return false;
  file->label = label;
  file->mark = mark;
  return true;
}

void
label_file_seal (struct label_file *file, struct block_device *bdev)
{
  struct bdev_stamp stamp;

  if (file->label.id == 0)
    return;
  const int r = bdev_stamp (bdev, &stamp);
  if (r < 0)
    report_error ("%s: cannot be flushed: %s", bdev->name, g_strerror (-r));
  else
    record (file, &file->label, file->mark, &stamp);
}

/* Why the stored label is void, or NULL.  The mtime of a file that has grown proves nothing. */
static const char *
why_void (const struct label_file *file, GKeyFile *keys, const struct bdev_stamp *now)
{
  g_autofree char *text = g_key_file_get_string (keys, GROUP, "identity", NULL);
  const struct identity identity = identity_parse (text);
  const uint64_t size = g_key_file_get_uint64 (keys, GROUP, "size", NULL);
  const uint64_t mtime = g_key_file_get_uint64 (keys, GROUP, "mtime", NULL);

  if (identity_differs (&identity, &file->identity))
    return "it is another file or disk";
  if (size != 0 && now->valid && (now->size < size || (now->size == size && now->mtime != mtime)))
    return "it was changed while it was not served";
  return NULL;
}

/* Returns 0 or -errno; -EINVAL if the file holds no label. */
static int
load (struct label_file *file, GKeyFile *keys)
{
  struct replica_wish found = { .replica.id = 0 };
  g_autofree char *text = NULL, *word = NULL;
  size_t length;
  const int r = small_file_read (file->path, FENCE_MAX_FILE, &text, &length);

  if (r == -ENOENT)
    return 0;
  if (r == 0 && g_key_file_load_from_data (keys, text, length, G_KEY_FILE_NONE, NULL))
    word = g_key_file_get_string (keys, GROUP, "label", NULL);
  if (word != NULL && (*word == '\0' || replica_parse (word, &found))) {
    file->label = found.replica;
    return 0;
  }
  return r == 0 || r == -EFBIG ? -EINVAL : r;
}

void
label_file_peek (const char *served, const struct stat *st, struct term_report *report)
{
  g_autofree char *path = g_strconcat (served, SIDECAR_REPLICA, NULL);
  struct label_file file = { .path = path, .identity = identity_of_path (served, st, 0) };
  const struct bdev_stamp now = { true, st->st_size, clock_nsec (st->st_mtim) };
  g_autoptr (GKeyFile) keys = g_key_file_new ();

  report->mark = 1;
  if (load (&file, keys) < 0 || file.label.id == 0 || report->term.number == 0 ||
      why_void (&file, keys, &now) != NULL)
    return;
  report->replica = file.label;
  report->mark = MAX (g_key_file_get_uint64 (keys, GROUP, "mark", NULL), 1);
}

bool
label_file_open (struct label_file *file, const char *terms, bool has_term, const char *served,
                 struct block_device *bdev)
{
  const size_t stem =
    strlen (terms) - (g_str_has_suffix (terms, FENCE_SUFFIX) ? strlen (FENCE_SUFFIX) : 0);
  g_autoptr (GKeyFile) keys = g_key_file_new ();
  struct stat st;

  file->path = g_strdup_printf ("%.*s" SIDECAR_REPLICA, (int)stem, terms);
  if (stat (served, &st) == 0)
    file->identity = identity_of_path (served, &st, 0);
  file->mark = 1;

  const int r = load (file, keys);
  if (r < 0) {
    report_error ("%s: %s; move it away, and the mirror compares all of what is served here",
                  file->path, r == -EINVAL ? "holds no label" : g_strerror (-r));
    return false;
  }
  /* A new export reserves the room of its label, which can then be written in place (E10). */
  if (file->label.id == 0)
    return has_term || label_file_set (file, file->label, 1);

  struct bdev_stamp now;
  bdev_glance (bdev, &now);

  const char *why = has_term ? why_void (file, keys, &now) : "its file of terms was removed";
  const uint64_t mark = g_key_file_get_uint64 (keys, GROUP, "mark", NULL);
  if (why == NULL)
    return label_file_set (file, file->label, MAX (mark, 1));

  g_autofree char *what = replica_describe (&file->label);
  g_message ("%s: no longer passes for %s, as %s", served, what, why);
  return label_file_set (file, (struct replica){ .id = 0 }, 1);
}
