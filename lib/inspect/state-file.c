/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <errno.h>
#include <inttypes.h>
#include <string.h>

#include "base/small-file.h"
#include "dm-log/record.h"
#include "inspect/state-file.h"

#define GENERATION "generation "
#define EPOCH "epoch "
#define SEQUENCE "sequence "
#define OWNER "owner "
#define LOG "log "
/* Far more than the locations of all members take. */
#define MAX_BYTES (2 << 20)

static void
add_spec (GPtrArray *specs, struct spec *spec)
{
  if (spec != NULL)
    g_ptr_array_add (specs, spec);
}

static void
take_line (struct state_file *state, GString *hardware, const char *line)
{
  g_autofree char *text = g_strcompress (line);

  if (g_str_has_prefix (text, GENERATION))
    state->progress.generation = g_ascii_strtoull (text + strlen (GENERATION), NULL, 10);
  else if (g_str_has_prefix (text, EPOCH))
    state->progress.epoch = g_ascii_strtoull (text + strlen (EPOCH), NULL, 10);
  else if (g_str_has_prefix (text, SEQUENCE))
    state->progress.sequence = g_ascii_strtoull (text + strlen (SEQUENCE), NULL, 10);
  else if (g_str_has_prefix (text, OWNER))
    g_strlcpy (state->progress.owner, text + strlen (OWNER), sizeof state->progress.owner);
  else if (record_key_of (line) == RECORD_DISK)
    g_string_append_printf (hardware, "%s\n", line);
  else if (g_str_has_prefix (text, LOG))
    add_spec (state->logs, spec_parse_log (text + strlen (LOG), NULL));
  else
    add_spec (state->regions, spec_parse_region (text, NULL));
}

/* A file that holds anything else is refused, so that it is not overwritten. */
bool
state_file_read (const char *path, struct state_file *state, char **error)
{
  g_autofree char *text = NULL;
  g_auto (GStrv) lines = NULL;
  g_autoptr (GString) hardware = g_string_new (NULL);
  size_t length = 0;
  const int r = path != NULL ? small_file_read (path, MAX_BYTES, &text, &length) : -ENOENT;

  *state = (struct state_file){
    .regions = spec_array_new (),
    .logs = spec_array_new (),
  };
  if (r == -ENOENT || r == -ENOTDIR || (r == 0 && length == 0))
    return true;
  if (r == -EINVAL)
    return refuse (error, "state=%s: is no regular file; name another", path);
  if (r < 0 && r != -EFBIG)
    return refuse (error, "state=%s: %s", path, g_strerror (-r));
  if (r < 0 || !g_str_has_prefix (text, STATE_FILE_VOLUME))
    return refuse (error, "state=%s: holds something else; move it away, or name another", path);
  lines = g_strsplit (text, "\n", -1);
  state->uuid = g_strdup (lines[0] + strlen (STATE_FILE_VOLUME));
  for (char **line = lines + 1; *line != NULL; line++)
    take_line (state, hardware, *line);
  state->hardware = hardware->len > 0 ? record_parse (hardware->str) : NULL;
  return true;
}

void
state_file_clear (struct state_file *state)
{
  g_free (state->uuid);
  g_ptr_array_unref (state->regions);
  g_ptr_array_unref (state->logs);
  record_free (state->hardware);
}

static void
append_location (GString *text, const char *prefix, const char *location)
{
  g_string_append (text, prefix);
  for (const char *p = location; *p != '\0'; p++)
    if (*p == '\\' || *p == '\n')
      g_string_append (text, *p == '\n' ? "\\n" : "\\\\");
    else
      g_string_append_c (text, *p);
  g_string_append_c (text, '\n');
}

/* Whenever the mirror goes on without a copy of the log, the others begin an epoch; and an old
 * image has a lower sequence number, which an idle start does not raise (L2).  The newest
 * superblock alone may be damaged.
 */
bool
state_file_is_reached (const struct state_file *state, const struct log_description *log)
{
  const struct dm_log_progress *last = &state->progress;

  return state->uuid == NULL ||
         (log_description_sequence_in (log, last->epoch) + 1 >= last->sequence &&
          log_description_follows (log, last->generation, last->epoch));
}

char *
state_file_compose (struct dm_log *log, struct dm_log_progress progress)
{
  g_autoptr (Record) record = dm_log_record (log);
  g_autofree char *hardware = record_all_hardware (record);
  GString *text = g_string_new (NULL);
  struct dm_log_copy_status copy;
  struct dm_log_leg leg;

  g_string_printf (text,
                   STATE_FILE_VOLUME "%s\n" GENERATION "%" PRIu64 "\n" EPOCH "%" PRIu64
                                     "\n" SEQUENCE "%" PRIu64 "\n",
                   dm_log_uuid (log), progress.generation, progress.epoch, progress.sequence);
  append_location (text, OWNER, progress.owner);
  for (unsigned int i = 0; dm_log_next_leg (log, &i, &leg); i++)
    append_location (text, "", leg.id);
  for (unsigned int i = 0; dm_log_get_copy (log, i, &copy); i++)
    if (copy.leg == NULL && copy.place != NULL)
      append_location (text, LOG, copy.place);
  return g_string_free (g_string_append (text, hardware), FALSE);
}
