/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <errno.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <glib.h>

#include "control/scrub-file.h"
#include "volume/beside.h"

/* Returns the names of all, to be freed with g_ptr_array_unref; and sets *UUID, to be freed with g_free, to
 * that of the log.
 */
static GPtrArray *
find_names (struct dm_mirror *mirror, char **uuid)
{
  GPtrArray *names = g_ptr_array_new_with_free_func (g_free);
  struct dm_mirror_status status;
  unsigned int i;
  char *name;

  dm_mirror_get_status (mirror, &status);
  *uuid = g_strdup (status.uuid);
  for (i = 0; i < status.log_copies_all; i++) {
    name = beside_copy_path (status.copies[i].place, ".dmscrub");
    if (name != NULL)
      g_ptr_array_add (names, name);
  }
  dm_mirror_status_clear (&status);
  return names;
}

/* Read the whole file into TEXT, of SCRUB_RECORD_MAX bytes.  Returns NULL, or why that is not possible. */
static const char *
read_text (int fd, char *text, size_t *length)
{
  struct stat st;
  ssize_t n;

  if (fstat (fd, &st) == -1)
    return g_strerror (errno);
  if (!S_ISREG (st.st_mode))
    return "it is not a regular file";
  if (st.st_size > SCRUB_RECORD_MAX)
    return "it has more than 1 MiB";
  *length = 0;
  while ((n = read (fd, text + *length, SCRUB_RECORD_MAX - *length)) > 0)
    *length += n;
  return n == -1 ? g_strerror (errno) : NULL;
}

/* Take the contents of a file, unless it is of another mirror, or not newer than RECORD. */
static void
take (const char *name, const char *uuid, sector_t sectors, struct scrub_record *record)
{
  int fd = open (name, O_RDONLY | O_NONBLOCK | O_NOCTTY | O_CLOEXEC);
  g_autofree struct scrub_record *found = NULL;
  g_autofree char *text = NULL;
  const char *why = fd == -1 ? g_strerror (errno) : NULL;
  size_t length = 0;

  if (fd == -1 && errno == ENOENT)
    return;
  if (fd != -1) {
    text = g_malloc (SCRUB_RECORD_MAX);
    why = read_text (fd, text, &length);
    close (fd);
  }
  found = g_new (struct scrub_record, 1);
  if (why != NULL)
    g_warning ("scrub file %s is ignored: %s; move it away", name, why);
  else if (scrub_record_parse (text, length, uuid, sectors, found) && found->date > record->date)
    *record = *found;
}

void
scrub_files_read (struct scrub_files *files, struct dm_mirror *mirror, struct scrub_record *record)
{
  g_autofree char *uuid = NULL;
  guint i;

  *files = (struct scrub_files) { .names = find_names (mirror, &uuid) };
  record->from = -1;
  for (i = 0; uuid != NULL && i < files->names->len; i++)
    take (files->names->pdata[i], uuid, dm_mirror_sectors (mirror), record);
}

/* True if what is there cannot be a scrub file.  The start has said so, and it is left alone. */
static bool
is_foreign (const char *name)
{
  struct stat st;

  return stat (name, &st) == 0 && (!S_ISREG (st.st_mode) || st.st_size > SCRUB_RECORD_MAX);
}

static void
write_one (struct scrub_files *files, const char *name, const char *text, size_t length)
{
  g_autoptr (GError) error = NULL;

  if (is_foreign (name) || g_file_set_contents_full (name, text, length, G_FILE_SET_CONTENTS_CONSISTENT |
                                G_FILE_SET_CONTENTS_DURABLE, 0600, &error) || files->told)
    return;
  g_warning ("what scrub finds cannot be kept there, and is lost when the server ends: %s",
             error->message);
  files->told = true;
}

void
scrub_files_write (struct scrub_files *files, struct dm_mirror *mirror,
                   const struct scrub_record *record)
{
  g_autofree char *uuid = NULL, *text = NULL;
  GPtrArray *names = find_names (mirror, &uuid);
  size_t length;
  guint i;

  text = scrub_record_compose (record, uuid, &length);
  for (i = 0; i < names->len; i++)
    write_one (files, names->pdata[i], text, length);
  for (i = 0; files->names != NULL && i < files->names->len; i++)
    if (!g_ptr_array_find_with_equal_func (names, files->names->pdata[i], g_str_equal, NULL) &&
        !is_foreign (files->names->pdata[i]))
      unlink (files->names->pdata[i]);
  scrub_files_clear (files);
  files->names = names;
}

void
scrub_files_clear (struct scrub_files *files)
{
  g_clear_pointer (&files->names, g_ptr_array_unref);
}
