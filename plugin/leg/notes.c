/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <errno.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/small-file.h"
#include "block-device/file/open-file.h"
#include "cluster/survey-format.h"
#include "config/refuse.h"
#include "leg/notes.h"
#include "text/log.h"

#define NOTES_FILE "notes"
#define ID_FILE ".machine"
#define TOMBSTONES ".tombstones"
#define DRAINED_FILE ".drained"
#define GROUP "notes"
#define MAX_BYTES 65536

/* Returns 0 or -errno.  A file that a power cut has torn counts as empty. */
static int
load (const char *file, GKeyFile *notes)
{
  g_autofree char *text = NULL;
  size_t length;
  const int r = small_file_read (file, MAX_BYTES, &text, &length);

  if (r == 0 && !g_key_file_load_from_data (notes, text, length, G_KEY_FILE_NONE, NULL))
    report_error ("%s: holds no notes, and is ignored; remove it", file);
  return r == -ENOENT ? 0 : r;
}

void
notes_list (const char *path, GKeyFile *keys, const char *group)
{
  g_autofree char *file = g_build_filename (path, NOTES_FILE, NULL);
  g_autoptr (GKeyFile) notes = g_key_file_new ();
  const int r = load (file, notes);
  g_auto (GStrv) names = g_key_file_get_keys (notes, GROUP, NULL, NULL);

  if (r < 0)
    report_error ("%s: %s; make it readable, or remove it", file, g_strerror (-r));
  for (char **name = names; name != NULL && *name != NULL; name++) {
    g_autofree char *key = g_strconcat (SURVEY_NOTE, *name, NULL);
    g_autofree char *value = g_key_file_get_value (notes, GROUP, *name, NULL);

    g_key_file_set_value (keys, group, key, value);
  }
}

bool
notes_set (const char *path, const char *key, const char *value, char **error)
{
  g_autofree char *file = g_build_filename (path, NOTES_FILE, NULL);
  g_autoptr (GKeyFile) notes = g_key_file_new ();
  g_autoptr (GError) why = NULL;
  const int r = load (file, notes);
  gsize length;

  if (r < 0)
    return refuse (error, "%s cannot be read: %s", file, g_strerror (-r));
  if (*value != '\0')
    g_key_file_set_string (notes, GROUP, key, value);
  else
    g_key_file_remove_key (notes, GROUP, key, NULL);

  g_autofree char *text = g_key_file_to_data (notes, &length, NULL);
  if (length > MAX_BYTES)
    return refuse (error, "%s would have more than %d bytes; remove other notes", file, MAX_BYTES);
  return small_file_write (file, text, 0600, &why) ||
         refuse (error, "%s cannot be written: %s", file, why->message);
}

bool
notes_remove_all (const char *path, char **error)
{
  g_autofree char *file = g_build_filename (path, NOTES_FILE, NULL);

  return unlink (file) == 0 || errno == ENOENT ||
         refuse (error, "%s cannot be removed: %s", file, g_strerror (errno));
}

/* Returns 0 or -errno. */
static int
make_directory (const char *path)
{
  if (mkdir (path, S_IRWXU) == -1 && errno != EEXIST)
    return -errno;
  if (!g_file_test (path, G_FILE_TEST_IS_DIR))
    return -ENOTDIR;
  return access (path, W_OK) == 0 ? open_file_sync_directory (path) : -errno;
}

bool
notes_has_tombstone (const char *directory, const char *uuid)
{
  g_autofree char *file = g_build_filename (directory, TOMBSTONES, uuid, NULL);

  return access (file, F_OK) == 0 || errno != ENOENT;
}

bool
notes_check_tombstone (const char *directory, char **error)
{
  g_autofree char *all = g_build_filename (directory, TOMBSTONES, NULL);
  const int r = make_directory (all);

  return r == 0 || r == -ENOSPC || r == -EDQUOT ||
         refuse (error, "%s cannot be written: %s", all, g_strerror (-r));
}

bool
notes_set_tombstone (const char *directory, const char *uuid, const char *text, char **error)
{
  g_autofree char *all = g_build_filename (directory, TOMBSTONES, NULL);
  g_autofree char *file = g_build_filename (all, uuid, NULL);
  g_autoptr (GError) why = NULL;
  const int r = make_directory (all);

  if (r < 0)
    return refuse (error, "%s cannot be made: %s", all, g_strerror (-r));
  return small_file_write (file, text, 0600, &why) ||
         refuse (error, "%s cannot be written: %s", file, why->message);
}

bool
notes_replace_tombstone (const char *directory, const char *uuid, const char *text, char **error)
{
  g_autofree char *file = g_build_filename (directory, TOMBSTONES, uuid, NULL);

  if (access (file, F_OK) == -1)
    return refuse (error, "%s: %s", file, g_strerror (errno));
  return notes_set_tombstone (directory, uuid, text, error);
}

void
notes_list_tombstones (const char *directory, GKeyFile *keys)
{
  g_autofree char *all = g_build_filename (directory, TOMBSTONES, NULL);
  g_autoptr (GDir) dir = g_dir_open (all, 0, NULL);

  for (const char *uuid; dir != NULL && (uuid = g_dir_read_name (dir)) != NULL;) {
    g_autofree char *file = g_build_filename (all, uuid, NULL), *text = NULL;
    g_autofree char *key = g_strconcat (SURVEY_TOMBSTONE, uuid, NULL);
    size_t length;

    if (!g_uuid_string_is_valid (uuid))
      continue;
    if (small_file_read (file, MAX_BYTES, &text, &length) == 0 && g_utf8_validate (text, -1, NULL))
      g_key_file_set_string (keys, SURVEY_MACHINE, key, text);
    else
      report_error ("%s: cannot be read; make it readable, or remove it", file);
  }
}

bool
notes_is_drained (const char *directory)
{
  g_autofree char *file = g_build_filename (directory, DRAINED_FILE, NULL);

  return access (file, F_OK) == 0;
}

/* The file is empty, since a machine is often drained because it is full. */
bool
notes_set_drained (const char *directory, bool is_drained, char **error)
{
  g_autofree char *file = g_build_filename (directory, DRAINED_FILE, NULL);
  const bool is_set = is_drained ? mknod (file, S_IFREG | 0600, 0) == 0 || errno == EEXIST :
                                   unlink (file) == 0 || errno == ENOENT;
  const int r = is_set ? open_file_sync_directory (file) : -errno;

  return r == 0 || refuse (error, "%s: %s", file, g_strerror (-r));
}

char *
notes_machine_id (const char *directory)
{
  g_autofree char *file = g_build_filename (directory, ID_FILE, NULL), *text = NULL;
  g_autoptr (GError) why = NULL;
  size_t length;
  const int r = small_file_read (file, MAX_BYTES, &text, &length);

  if (r == 0 && g_uuid_string_is_valid (g_strchomp (text)))
    return g_steal_pointer (&text);
  if (r != -ENOENT) {
    report_error ("%s: %s; remove it, and this machine gets a new id", file,
                  r == 0 ? "holds no id" : g_strerror (-r));
    return NULL;
  }

  g_autofree char *id = g_uuid_string_random (), *line = g_strconcat (id, "\n", NULL);
  if (small_file_write (file, line, 0600, &why))
    return g_steal_pointer (&id);
  report_error ("the id of this machine cannot be kept in %s: %s", file, why->message);
  return NULL;
}
