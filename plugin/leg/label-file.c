/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <errno.h>
#include <string.h>
#include <sys/stat.h>

#include <glib.h>

#include "base/small-file.h"
#include "leg/fence.h"
#include "leg/leg-private.h"
#include "text/log.h"
#include "inspect/identity.h"

#define GROUP "dmio-leg"

struct label_file {
  char *path;
  struct identity identity; /* of what is served */
  uint64_t mark;
  bool lacks_room; /* so it could not be made */
};

/* STAMP is valid only while no request can come. */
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
  const bool ok = small_file_write (file->path, text, 0644, &error), was_told = file->lacks_room;

  file->lacks_room = !ok && small_file_lacks_room (error);
  if (!ok && !(file->lacks_room && was_told))
    report_error ("the label cannot be kept in %s: %s; %s", file->path, error->message,
                  file->lacks_room ? "free some space there" : "make its directory writable");
  return ok;
}

bool
label_file_set (struct label_file *file, const struct replica *label, uint64_t mark)
{
  if (!record (file, label, mark, &(struct bdev_stamp){ .valid = false }))
    return false;
  file->mark = mark;
  return true;
}

uint64_t
label_file_mark (const struct label_file *file)
{
  return file->mark;
}

bool
label_file_lacks_room (const struct label_file *file)
{
  return file->lacks_room;
}

bool
label_file_seal (struct label_file *file, const struct replica *label, struct block_device *bdev)
{
  struct bdev_stamp stamp;
  const int r = label->id != 0 ? bdev_stamp (bdev, &stamp) : 0;

  if (r < 0)
    report_error ("%s: cannot be flushed: %s", bdev->name, g_strerror (-r));
  return r == 0 && (label->id == 0 || record (file, label, file->mark, &stamp));
}

/* The time of a file that was made larger shows nothing. */
static const char *
why_void (const struct label_file *file, GKeyFile *keys, struct block_device *bdev)
{
  g_autofree char *text = g_key_file_get_string (keys, GROUP, "identity", NULL);
  const struct identity identity = identity_parse (text);
  const uint64_t size = g_key_file_get_uint64 (keys, GROUP, "size", NULL);
  const uint64_t mtime = g_key_file_get_uint64 (keys, GROUP, "mtime", NULL);
  struct bdev_stamp now;

  if (identity_differs (&identity, &file->identity))
    return "it is another file or disk";
  bdev_glance (bdev, &now);
  if (size != 0 && now.valid && (now.size < size || (now.size == size && now.mtime != mtime)))
    return "it was changed while it was not served";
  return NULL;
}

/* Only a regular file is opened: a FIFO would wait for a writer. */
static bool
load (const struct label_file *file, GKeyFile *keys, struct replica *label)
{
  struct replica_wish found = { .replica.id = 0 };
  g_autoptr (GError) error = NULL;
  g_autofree char *word = NULL;
  struct stat st;
  const bool exists = stat (file->path, &st) == 0;

  if (!exists && errno == ENOENT)
    return true;
  if (exists && S_ISREG (st.st_mode) && st.st_size <= FENCE_MAX_FILE &&
      g_key_file_load_from_file (keys, file->path, G_KEY_FILE_NONE, &error))
    word = g_key_file_get_string (keys, GROUP, "label", NULL);
  if (word != NULL && (*word == '\0' || replica_parse (word, &found))) {
    *label = found.replica;
    return true;
  }
  report_error ("%s: %s; move it away, and the mirror compares all of what is served here",
                file->path,
                error != NULL && error->domain == G_FILE_ERROR ? error->message : "holds no label");
  return false;
}

struct label_file *
label_file_open (const char *terms, bool has_term, const char *served, struct block_device *bdev,
                 struct replica *label)
{
  const size_t stem =
    strlen (terms) - (g_str_has_suffix (terms, FENCE_SUFFIX) ? strlen (FENCE_SUFFIX) : 0);
  struct label_file *file = g_new0 (struct label_file, 1);
  g_autoptr (GKeyFile) keys = g_key_file_new ();
  struct stat st;

  file->path = g_strdup_printf ("%.*s" LABEL_FILE_SUFFIX, (int)stem, terms);
  if (stat (served, &st) == 0)
    file->identity = identity_of_path (served, &st, 0);
  file->mark = 1;
  *label = (struct replica){ .id = 0 };

  bool ok = load (file, keys, label);
  if (ok && label->id != 0) {
    const char *why = has_term ? why_void (file, keys, bdev) : "its file of terms was removed";
    g_autofree char *what = replica_describe (label);

    if (why != NULL) {
      g_message ("%s: no longer passes for %s, as %s", served, what, why);
      *label = (struct replica){ .id = 0 };
    }
    const uint64_t mark = why == NULL ? g_key_file_get_uint64 (keys, GROUP, "mark", NULL) : 0;
    ok = label_file_set (file, label, MAX (mark, 1));
  }
  if (!ok)
    g_clear_pointer (&file, label_file_free);
  return file;
}

void
label_file_free (struct label_file *file)
{
  g_free (file->path);
  g_free (file);
}
