/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include "config/record-room.h"
#include "config/refuse.h"
#include "config/retired.h"
#include "dm-log/dm-log.h"

/* In bytes.  A rollback, a growth and a stop need the first; the second has room for members, too.
 */
#define SMALL_RESERVE 200
#define LARGE_RESERVE 600
/* The configuration that 'dmioctl create' has written names the first locations. */
#define KEPT_LOCATIONS 16

static size_t
reserve_of (enum record_key key)
{
  if (key == RECORD_SNAPSHOT || key == RECORD_SNAPSHOT_DIR)
    return LARGE_RESERVE;
  return key == RECORD_SPARE ? SMALL_RESERVE : 0;
}

static guint
count_values (const struct record *record, enum record_key key)
{
  g_auto (GStrv) values = record_values (record, key);

  return g_strv_length (values);
}

/* Backups give way to members, but not to snapshots. */
bool
record_room_admits (const struct record *record, enum record_key key)
{
  const size_t yielding = record_length_of (record, RECORD_RETIRED) +
                          (key == RECORD_SPARE ? record_length_of (record, RECORD_BACKUP) : 0);

  return record_length (record) - yielding + reserve_of (key) <= DM_LOG_MAX_ID;
}

bool
record_room_check (const struct record *record, const struct record *old, char **error)
{
  for (unsigned int key = 0; key < RECORD_KEYS; key++)
    if (reserve_of (key) != 0 && record_length_of (record, key) > record_length_of (old, key) &&
        !record_room_admits (record, key))
      return refuse (error, "the log has no room for %s",
                     key == RECORD_SPARE ?
                       "more settings and spares; remove a spare, or delete a snapshot" :
                       "another snapshot; delete one, or use 'dmioctl backup --keep'");
  return true;
}

static bool
fits (const struct record *record)
{
  return record_length (record) <= DM_LOG_MAX_ID;
}

static void
drop_retired (struct record *record, GPtrArray *messages)
{
  g_auto (GStrv) entries = retired_entries (record);

  for (char **entry = entries; *entry != NULL && !fits (record); entry++) {
    record_remove (record, RECORD_RETIRED, *entry);
    g_ptr_array_add (messages,
                     g_strdup_printf ("the log has no room to list the retired replicas on %s; "
                                      "name that address to 'dmioctl machine prune'",
                                      retired_address (*entry)));
  }
}

static void
drop_locations (struct record *record, const struct record *old, const struct record *present,
                GPtrArray *messages)
{
  g_auto (GStrv) locations = record_values (old, RECORD_LOCATION);
  const size_t before = record_length (record);

  for (guint i = KEPT_LOCATIONS; i < g_strv_length (locations) && !fits (record); i++)
    if (!record_has (present, RECORD_LOCATION, locations[i]))
      record_remove (record, RECORD_LOCATION, locations[i]);
  if (record_length (record) < before)
    g_ptr_array_add (messages, g_strdup ("the log has no room to list all former locations of "
                                         "legs; name only the present legs at a start"));
}

/* The line of the target that was updated last comes last. */
static void
drop_backups (struct record *record, GPtrArray *messages)
{
  g_auto (GStrv) lines = record_values (record, RECORD_BACKUP);

  for (char **line = lines; *line != NULL && !fits (record); line++) {
    g_auto (GStrv) words = g_strsplit (*line, " ", 3);

    record_remove (record, RECORD_BACKUP, *line);
    g_ptr_array_add (
      messages,
      g_strdup_printf (
        "the log has no room to list the backup %s until its next update; delete a snapshot",
        g_strv_length (words) == 3 ? words[2] : *line));
  }
}

char **
record_room_make (struct record *record, const struct record *old, const struct record *present)
{
  GPtrArray *messages = g_ptr_array_new ();

  drop_retired (record, messages);
  drop_locations (record, old, present, messages);
  if (!fits (record))
    record_forget_identities (record, RECORD_BACKUP);
  if (count_values (record, RECORD_BACKUP) <= count_values (old, RECORD_BACKUP))
    drop_backups (record, messages);
  g_ptr_array_add (messages, NULL);
  return (char **)g_ptr_array_free (messages, FALSE);
}
