/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include <glib.h>

#include "control/scrub-file.h"
#include "volume/beside.h"

#define GROUP "scrub"

static const char *const state_words[] = {
  [SCRUB_NONE] = "none", [SCRUB_RUNNING] = "running", [SCRUB_PAUSED] = "paused",
};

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

/*----------------------------------------------------------------------
 * The text
 */

static void
put_result (GKeyFile *file, const char *group, const struct scrub_result *r)
{
  g_key_file_set_uint64 (file, group, "began", r->began);
  g_key_file_set_uint64 (file, group, "ended", r->ended);
  g_key_file_set_uint64 (file, group, "done", r->done);
  g_key_file_set_uint64 (file, group, "size", r->size);
  g_key_file_set_uint64 (file, group, "differences", r->differences);
  g_key_file_set_uint64 (file, group, "different", r->different);
  g_key_file_set_uint64 (file, group, "unread", r->unread);
  g_key_file_set_uint64 (file, group, "repaired", r->repaired);
}

/* What is missing is 0. */
static void
get_result (GKeyFile *file, const char *group, struct scrub_result *r)
{
  r->began = g_key_file_get_uint64 (file, group, "began", NULL);
  r->ended = g_key_file_get_uint64 (file, group, "ended", NULL);
  r->done = g_key_file_get_uint64 (file, group, "done", NULL);
  r->size = g_key_file_get_uint64 (file, group, "size", NULL);
  r->differences = g_key_file_get_uint64 (file, group, "differences", NULL);
  r->different = g_key_file_get_uint64 (file, group, "different", NULL);
  r->unread = g_key_file_get_uint64 (file, group, "unread", NULL);
  r->repaired = g_key_file_get_uint64 (file, group, "repaired", NULL);
}

static void
put_list (GKeyFile *file, const struct scrub_record *record)
{
  unsigned int i;

  for (i = 0; i < record->n; i++) {
    const struct scrub_difference *d = &record->list[i];
    g_autofree char *key = g_strdup_printf ("%u", i);
    g_autofree char *value = g_strdup_printf ("%" PRIu64 " %" PRIu64 " %" PRIx64 " %" PRIx64 "%s%s", d->offset,
                                              d->length, d->legs, d->wrong, d->by_sum ? " checksum" : "",
                                              d->repaired ? " repaired" : "");

    g_key_file_set_string (file, "differences", key, value);
  }
}

static void
get_list (GKeyFile *file, struct scrub_record *record)
{
  struct scrub_difference *d;

  for (record->n = 0; record->n < SCRUB_KEPT; record->n++) {
    g_autofree char *key = g_strdup_printf ("%u", record->n);
    g_autofree char *value = g_key_file_get_string (file, "differences", key, NULL);

    d = &record->list[record->n];
    if (value == NULL || sscanf (value, "%" SCNu64 " %" SCNu64 " %" SCNx64 " %" SCNx64, &d->offset,
                                 &d->length, &d->legs, &d->wrong) != 4)
      return;
    d->by_sum = strstr (value, " checksum") != NULL;
    d->repaired = strstr (value, " repaired") != NULL;
  }
}

/* Returns the text, to be freed with g_free. */
static char *
compose (const struct scrub_record *record, const char *uuid, size_t *length)
{
  g_autoptr (GKeyFile) file = g_key_file_new ();

  g_key_file_set_comment (file, NULL, NULL, " What 'dmioctl scrub' has found.  See dmioctl(1).", NULL);
  g_key_file_set_string (file, GROUP, "mirror", uuid);
  g_key_file_set_uint64 (file, GROUP, "date", record->date);
  g_key_file_set_string (file, GROUP, "state", state_words[record->state]);
  g_key_file_set_uint64 (file, GROUP, "rate", record->rate);
  g_key_file_set_boolean (file, GROUP, "repair", record->repair);
  if (record->from >= 0)
    g_key_file_set_integer (file, GROUP, "from", record->from);
  put_result (file, "now", &record->now);
  put_result (file, "last", &record->last);
  put_list (file, record);
  return g_key_file_to_data (file, length, NULL);
}

static enum scrub_state
get_state (GKeyFile *file)
{
  g_autofree char *word = g_key_file_get_string (file, GROUP, "state", NULL);
  enum scrub_state state;

  for (state = SCRUB_PAUSED; state > SCRUB_NONE; state--)
    if (g_strcmp0 (word, state_words[state]) == 0)
      break;
  return state;
}

/*----------------------------------------------------------------------
 * The files
 */

/* Somebody may have edited the file: make sense of it. */
static void
correct (struct scrub_record *record)
{
  if (record->last.size == 0)
    record->last.began = 0;
  if (record->now.began == 0)
    record->state = SCRUB_NONE;
  if (record->state == SCRUB_NONE)
    record->now.began = 0;
  record->now.ended = 0;
  record->now.done -= record->now.done % DM_IO_PAGE_SIZE;
}

/* Take the contents of a file, unless it is of another mirror, or not newer than RECORD. */
static bool
take (const char *name, const char *uuid, struct scrub_record *record)
{
  g_autoptr (GKeyFile) file = g_key_file_new ();
  g_autofree char *mirror = NULL;
  g_autoptr (GError) no_source = NULL;
  uint64_t date;

  if (!g_key_file_load_from_file (file, name, G_KEY_FILE_NONE, NULL))
    return false;
  mirror = g_key_file_get_string (file, GROUP, "mirror", NULL);
  date = g_key_file_get_uint64 (file, GROUP, "date", NULL);
  if (g_strcmp0 (mirror, uuid) != 0 || date <= record->date)
    return false;
  record->date = date;
  record->state = get_state (file);
  record->rate = g_key_file_get_uint64 (file, GROUP, "rate", NULL);
  record->repair = g_key_file_get_boolean (file, GROUP, "repair", NULL);
  record->from = g_key_file_get_integer (file, GROUP, "from", &no_source);
  if (no_source != NULL)
    record->from = -1;
  get_result (file, "now", &record->now);
  get_result (file, "last", &record->last);
  get_list (file, record);
  correct (record);
  return true;
}

bool
scrub_files_read (struct scrub_files *files, struct dm_mirror *mirror, struct scrub_record *record)
{
  g_autofree char *uuid = NULL;
  bool found = false;
  guint i;

  *files = (struct scrub_files) { .names = find_names (mirror, &uuid) };
  *record = (struct scrub_record) { .from = -1 };
  for (i = 0; uuid != NULL && i < files->names->len; i++)
    if (take (files->names->pdata[i], uuid, record))
      found = true;
  return found;
}

static void
write_one (struct scrub_files *files, const char *name, const char *text, size_t length)
{
  g_autoptr (GError) error = NULL;

  if (g_file_set_contents_full (name, text, length, G_FILE_SET_CONTENTS_CONSISTENT |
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

  text = compose (record, uuid, &length);
  for (i = 0; i < names->len; i++)
    write_one (files, names->pdata[i], text, length);
  for (i = 0; files->names != NULL && i < files->names->len; i++)
    if (!g_ptr_array_find_with_equal_func (names, files->names->pdata[i], g_str_equal, NULL))
      unlink (files->names->pdata[i]);
  scrub_files_clear (files);
  files->names = names;
}

void
scrub_files_clear (struct scrub_files *files)
{
  g_clear_pointer (&files->names, g_ptr_array_unref);
}
