/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <string.h>

#include "config/record-room.h"
#include "config/refuse.h"
#include "config/retired.h"
#include "dm-log/dm-log.h"

/* In bytes.  A rollback, a growth and a stop need the first; the second has room for members, too.
 */
#define SMALL_RESERVE 200
#define LARGE_RESERVE 600
/* Two snapshots of a rule: a new one, and a damaged one beside the last that is whole. */
#define LOAN 128
/* The configuration that 'dmioctl create' has written names the first locations. */
#define KEPT_LOCATIONS 16
/* Further targets give way, as a script may name a new one each night. */
#define KEPT_BACKUPS 8
#define DIGITS "0123456789"

/* A rollback may need the new path of a directory. */
static size_t
reserve_of (enum record_key key)
{
  if (key == RECORD_SNAPSHOT)
    return LARGE_RESERVE;
  return key == RECORD_SPARE || key == RECORD_SNAPSHOT_DIR ? SMALL_RESERVE : 0;
}

static guint
count_values (const struct record *record, enum record_key key)
{
  g_auto (GStrv) values = record_values (record, key);

  return g_strv_length (values);
}

/* A deleted snapshot has no name.  Its line only helps to find its files on absent disks. */
static void
drop_deleted (struct record *record, size_t most)
{
  g_auto (GStrv) lines = record_values (record, RECORD_SNAPSHOT);

  for (char **line = lines; *line != NULL && record_length (record) > most; line++)
    if (strstr (*line, " d ") != NULL && g_str_has_suffix (*line, " "))
      record_remove (record, RECORD_SNAPSHOT, *line);
}

void
record_room_trim (struct record *record)
{
  drop_deleted (record, DM_LOG_MAX_ID - LARGE_RESERVE + record_length_of (record, RECORD_RETIRED));
}

static const char *
target_of (const char *line)
{
  const char *state = strchr (line, ' ');
  const char *target = state != NULL ? strchr (state + 1, ' ') : NULL;

  return target != NULL ? target + 1 : line;
}

static bool
are_in_one_directory (const char *a, const char *b)
{
  const char *end_a = strrchr (a, '/'), *end_b = strrchr (b, '/');

  return end_a != NULL && end_b != NULL && end_a - a == end_b - b && memcmp (a, b, end_a - a) == 0;
}

/* As names with a date do. */
static bool
differ_only_in_digits (const char *a, const char *b)
{
  for (;; a++, b++) {
    a += strspn (a, DIGITS);
    b += strspn (b, DIGITS);
    if (*a != *b || *a == '\0')
      return *a == *b;
  }
}

/* A rule shows that the target is updated again and again. */
static bool
has_rule (const struct record *record, const char *target)
{
  const char *hints = record_identity (record, RECORD_BACKUP, target);

  return hints != NULL && !g_str_has_suffix (hints, " none");
}

/* The oldest of the longest series of like targets, and if possible one without a rule.  The line
 * of the target that was updated last comes last. */
static const char *
choose_backup (const struct record *record, char *const *lines)
{
  const char *chosen = NULL;
  unsigned int longest = 0;

  for (char *const *line = lines; *line != NULL; line++) {
    unsigned int length = 0;

    for (char *const *later = line; *later != NULL; later++)
      length += are_in_one_directory (target_of (*line), target_of (*later)) +
                differ_only_in_digits (target_of (*line), target_of (*later));
    if (has_rule (record, target_of (*line)))
      length = 1;
    chosen = length > longest ? *line : chosen;
    longest = MAX (longest, length);
  }
  return chosen;
}

/* Drop the lines of all but KEPT targets, while RECORD is longer than MOST.  MESSAGES may be NULL.
 */
static void
drop_backups (struct record *record, guint kept, size_t most, GPtrArray *messages)
{
  for (guint n = count_values (record, RECORD_BACKUP); n > kept && record_length (record) > most;
       n--) {
    g_auto (GStrv) lines = record_values (record, RECORD_BACKUP);
    const char *line = choose_backup (record, lines);

    record_remove (record, RECORD_BACKUP, line);
    record_set_identity (record, RECORD_BACKUP, target_of (line), NULL);
    if (messages != NULL)
      g_ptr_array_add (messages,
                       g_strdup_printf ("the log has no room to list the backup %s until its next "
                                        "update; delete a snapshot, or forget another backup",
                                        target_of (line)));
  }
}

/* Without the lines that give way to all others. */
static struct record *
copy_lasting (const struct record *record)
{
  struct record *rest = record_copy (record);

  drop_deleted (rest, 0);
  drop_backups (rest, KEPT_BACKUPS, 0, NULL);
  record_forget_identities (rest, RECORD_SNAPSHOT);
  record_remove (rest, RECORD_RETIRED, NULL);
  record_remove (rest, RECORD_SCRUB, NULL);
  return rest;
}

/* Backups give way to members and directories, but not to snapshots. */
bool
record_room_admits (const struct record *record, enum record_key key)
{
  g_autoptr (Record) rest = copy_lasting (record);
  const size_t yielding =
    reserve_of (key) == SMALL_RESERVE ? record_length_of (rest, RECORD_BACKUP) : 0;

  return record_length (rest) - yielding + reserve_of (key) <= DM_LOG_MAX_ID;
}

bool
record_room_is_full (const struct record *record)
{
  g_autoptr (Record) rest = copy_lasting (record);

  return record_length (rest) + LARGE_RESERVE + LOAN / 2 > DM_LOG_MAX_ID;
}

bool
record_room_lends (const struct record *record)
{
  g_autoptr (Record) rest = copy_lasting (record);

  return record_length (rest) + LARGE_RESERVE - LOAN <= DM_LOG_MAX_ID;
}

bool
record_room_check (const struct record *record, const struct record *old, char **error)
{
  g_autoptr (Record) now = copy_lasting (record), before = copy_lasting (old);

  for (unsigned int key = 0; key < RECORD_KEYS; key++)
    if (reserve_of (key) != 0 && record_length_of (now, key) > record_length_of (before, key) &&
        !(key == RECORD_SNAPSHOT ? record_room_lends (now) : record_room_admits (now, key)))
      return refuse (
        error, "%s",
        key == RECORD_SPARE ?
          "the log has no room for more settings and spares; remove a spare, or delete a snapshot" :
          RECORD_ROOM_NO_SNAPSHOT);
  return true;
}

static bool
fits (const struct record *record)
{
  return record_length (record) <= DM_LOG_MAX_ID;
}

static void
drop_leases (struct record *record, GPtrArray *messages)
{
  if (fits (record) || !record_has_identities (record, RECORD_SNAPSHOT))
    return;
  record_forget_identities (record, RECORD_SNAPSHOT);
  g_ptr_array_add (messages, g_strdup ("the log has no room to tell the next server which "
                                       "snapshots are being read; delete a snapshot"));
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
drop_scrub (struct record *record, GPtrArray *messages)
{
  if (fits (record) || !record_has (record, RECORD_SCRUB, NULL))
    return;
  record_remove (record, RECORD_SCRUB, NULL);
  g_ptr_array_add (
    messages,
    g_strdup ("the log has no room to tell the next server of the scrub; delete a snapshot"));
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

char **
record_room_make (struct record *record, const struct record *old, const struct record *present)
{
  GPtrArray *messages = g_ptr_array_new ();

  drop_deleted (record, DM_LOG_MAX_ID);
  drop_backups (record, KEPT_BACKUPS, DM_LOG_MAX_ID, messages);
  drop_leases (record, messages);
  drop_retired (record, messages);
  drop_scrub (record, messages);
  drop_locations (record, old, present, messages);
  if (!fits (record))
    record_forget_identities (record, RECORD_BACKUP);
  if (count_values (record, RECORD_BACKUP) <= count_values (old, RECORD_BACKUP))
    drop_backups (record, 0, DM_LOG_MAX_ID, messages);
  g_ptr_array_add (messages, NULL);
  return (char **)g_ptr_array_free (messages, FALSE);
}
