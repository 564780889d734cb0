/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/clock.h"
#include "block-device/file/open-file.h"
#include "cluster/machine.h"
#include "cluster/survey-format.h"
#include "cluster/tombstone.h"
#include "config/refuse.h"
#include "leg/announcements.h"
#include "leg/notes.h"
#include "leg/questions.h"
#include "text/log.h"

/* A copy of the log has room for a volume to grow, whatever its size. */
#define LOG_ALLOWANCE (UINT64_C (256) << 20)

/* The size of the backup header of a volume of 128 TiB. */
#define MAX_TAIL (UINT64_C (1) << 30)

/* How long the undo of a creation waits for the connections that its sender has closed to end. */
#define CLOSE_NSEC (3 * NSEC_PER_SEC)

static const char *const roles[] = { SURVEY_LEG, SURVEY_LOG };

GPtrArray *
questions_exports (struct surveyor *s)
{
  g_autoptr (GKeyFile) keys = surveyor_look (s, NULL);
  g_auto (GStrv) replicas = g_key_file_get_groups (keys, NULL);
  GPtrArray *names = g_ptr_array_new_with_free_func (g_free);

  for (char **replica = replicas; *replica != NULL; replica++)
    for (size_t i = 0; i < G_N_ELEMENTS (roles); i++)
      if (g_key_file_has_key (keys, *replica, roles[i], NULL))
        g_ptr_array_add (names, g_strconcat (*replica, "/", roles[i], NULL));
  return names;
}

static char *
list (const struct question *q)
{
  g_autoptr (GKeyFile) keys = surveyor_look (q->surveyor, NULL);
  g_auto (GStrv) replicas = g_key_file_get_groups (keys, NULL);
  GString *text = g_string_new (REPLICA_ANSWER);

  for (char **replica = replicas; *replica != NULL; replica++)
    for (size_t i = 0; i < G_N_ELEMENTS (roles); i++) {
      const struct survey_export e = survey_parse_export (keys, *replica, roles[i]);

      if (e.size > 0)
        g_string_append_printf (text, REPLICA_DONE "%s/%s %" PRIu64 " %s\n", *replica, roles[i],
                                e.size, e.report.in_use ? term_host (&e.report.term) : "");
    }
  return g_string_free (text, FALSE);
}

/* NULL unless TEXT is the hexadecimal form of a string in UTF-8. */
static char *
decode (const char *text)
{
  const size_t n = strlen (text) / 2;

  if (text[strspn (text, G_CSET_DIGITS "abcdef")] != '\0' || text[2 * n] != '\0')
    return NULL;

  char *value = g_malloc0 (n + 1);
  for (size_t i = 0; i < n; i++)
    value[i] =
      (char)(g_ascii_xdigit_value (text[2 * i]) << 4 | g_ascii_xdigit_value (text[2 * i + 1]));
  if (!g_utf8_validate_len (value, n, NULL))
    g_clear_pointer (&value, g_free);
  return value;
}

/*----------------------------------------------------------------------
 * Making and removing exports
 */

/* True if the replicas besides that of the question are as many as are allowed. */
static bool
is_full (const struct question *q)
{
  const unsigned int most = directory_options (q->directory)->max_replicas;
  g_autoptr (GPtrArray) names = directory_names (q->directory);
  gsize others;

  if (names->len < most)
    return false;

  g_autoptr (GKeyFile) keys = surveyor_look (q->surveyor, q->export);
  g_strfreev (g_key_file_get_groups (keys, &others));
  return others >= most;
}

static char *
too_large (const struct directory_options *o)
{
  return ANSWER (REPLICA_REFUSED,
                 "its leg server allows %" PRIu64 " bytes; start that with a larger max-size=\n",
                 o->max_size);
}

static uint64_t
largest_size (const struct question *q)
{
  return directory_options (q->directory)->max_size +
         (g_str_has_suffix (q->export, REPLICA_LOG) ? LOG_ALLOWANCE : 0);
}

static char *
create (const struct question *q)
{
  const char *name = q->export, *path = q->path, *number = q->argument;
  const struct directory_options *o = directory_options (q->directory);
  const uint64_t has = directory_size (q->directory, name);
  const struct stat like = { .st_mode = S_IRUSR | S_IWUSR, .st_uid = -1, .st_gid = -1 };
  g_autofree char *replica = g_path_get_dirname (path);
  const uint64_t size = strtoull (number, NULL, 10);
  struct stat st;

  struct export *made =
    has > 0 && directory_token (q->held, name) != 0 ? directory_find (q->held, name) : NULL;
  if (made != NULL)
    export_contest (made);
  else
    directory_set_token (q->held, name, 0);
  if (has > 0)
    return ANSWER (REPLICA_EXISTS, "%" PRIu64 "\n", has);
  if (number[strspn (number, G_CSET_DIGITS)] != '\0' || size == 0 || size % DM_IO_SECTOR_SIZE != 0)
    return ANSWER (REPLICA_REFUSED, "a size is a positive multiple of %d\n", DM_IO_SECTOR_SIZE);
  if (size > largest_size (q))
    return too_large (o);
  if (is_full (q))
    return ANSWER (REPLICA_REFUSED,
                   "its leg server has the %u replicas that it allows; remove one, or start that "
                   "with a larger max-replicas=\n",
                   o->max_replicas);

  int r =
    mkdir (replica, S_IRWXU) == 0 || errno == EEXIST ? open_file_sync_directory (replica) : -errno;
  if (r == 0 && stat (path, &st) == 0 && S_ISREG (st.st_mode) && st.st_size == 0)
    unlink (path);
  if (r == 0)
    r = open_file_create (path, size, &like);
  if (r < 0) {
    rmdir (replica);
    return ANSWER (REPLICA_REFUSED, "%s cannot be made there: %s\n", path, g_strerror (-r));
  }
  g_message ("%s: is made, with %" PRIu64 " bytes", path, size);

  const uint32_t token = g_random_int () | 1;
  directory_set_token (q->held, name, token);
  return ANSWER (REPLICA_DONE, "%" PRIu64 " %" PRIu32 "\n", size, token);
}

/* The log if the question is about a leg, and else the leg. */
static char *
other_export (const struct question *q)
{
  return g_strdup_printf ("%.*s%s", (int)replica_name_length (q->export), q->export,
                          g_str_has_suffix (q->export, REPLICA_LOG) ? REPLICA_LEG : REPLICA_LOG);
}

/* The notes and the directory go with the last export.  A directory that has other files, or is a
 * mount point, stays.
 */
static bool
remove_export (const struct question *q, char **error)
{
  g_autofree char *other = other_export (q);
  g_autofree char *replica = g_path_get_dirname (q->path);

  if (!directory_remove (q->held, q->export, error) ||
      (directory_size (q->directory, other) == 0 && !notes_remove_all (replica, error)))
    return false;

  const int r = open_file_sync_directory (q->path);
  rmdir (replica);
  return r == 0 || refuse (error, "%s cannot be flushed: %s", replica, g_strerror (-r));
}

static char *
discard (const struct question *q)
{
  g_autofree char *replica = g_path_get_dirname (q->path);
  const uint32_t token = directory_token (q->held, q->export);
  g_autofree char *text = g_strdup_printf ("%" PRIu32, token), *why = NULL;
  struct export *export = directory_find (q->held, q->export);
  const uint64_t until = clock_now () + CLOSE_NSEC;
  int r;

  if (export == NULL)
    return ANSWER (REPLICA_REFUSED, "%s\n", "there is no such replica");
  if (token == 0 || strcmp (text, q->argument) != 0)
    return ANSWER (REPLICA_REFUSED, "somebody else has made it; remove %s there by hand\n",
                   replica);
  while ((r = export_condemn_new (export)) == -EBUSY && clock_now () < until)
    g_usleep (G_USEC_PER_SEC / 100);
  if (r < 0)
    return ANSWER (REPLICA_REFUSED, "it stays, as %s; 'dmioctl list' shows the volumes\n",
                   r == -EBUSY ? "it is in use" : "somebody else may have taken it");
  if (!remove_export (q, &why))
    return ANSWER (REPLICA_REFUSED, "%s\n", why);
  return ANSWER (REPLICA_DONE, "%s\n", q->export);
}

static bool
parse_number (const char *text, uint64_t *number)
{
  return g_ascii_string_to_unsigned (text, 10, 0, UINT64_MAX, number, NULL);
}

/* An export that nobody has used has no label by which it could be named, so it goes with the other
 * one.  A leg has to be empty, too.  So has one that cannot be opened, as on a full file system.
 * The snapshots of a leg that was removed by hand may be the only ones, and go only if the volume
 * IS_DESTROYED.
 */
static bool
remove_unused (const struct question *q, bool is_destroyed, char **error)
{
  g_autofree char *name = other_export (q), *path = directory_path (q->directory, name);
  struct term_report report;
  struct stat st;

  if (path == NULL)
    return true;
  if (stat (path, &st) == -1)
    return errno == ENOENT ? !is_destroyed || directory_remove (q->held, name, error) :
                             refuse (error, "%s: %s", path, g_strerror (errno));
  if (st.st_blocks != 0 && g_str_has_suffix (name, REPLICA_LEG))
    return true;

  struct export *other = directory_find (q->held, name);
  if (other != NULL)
    return !export_condemn_unlabelled (other, 0) || directory_remove (q->held, name, error);
  export_report_closed (path, &st, &report);
  return st.st_blocks != 0 || report.replica.id != 0 || report.term.number != 0 ||
         directory_remove (q->held, name, error);
}

/* Only a tombstone tells a deleted replica from a disk that is not mounted (Q16), and hosts of
 * 0.6.0 or earlier may send none. */
static bool
leave_tombstone (const struct question *q, const char *uuid, const char *sent, char **error)
{
  const char *directory = directory_options (q->directory)->path;
  g_autofree char *other = other_export (q), *plain = g_strdup_printf (TOMBSTONE_PLAIN, uuid);

  if (*sent != '\0')
    return notes_set_tombstone (directory, uuid, sent, error);
  return directory_size (q->directory, other) != 0 || notes_has_tombstone (directory, uuid) ||
         notes_set_tombstone (directory, uuid, plain, error);
}

/* A tombstone says that the export is gone, so it is written last. */
static char *
delete_export (const struct question *q)
{
  g_auto (GStrv) words = g_strsplit (q->argument, ".", -1);
  const guint n = g_strv_length (words);
  g_autofree char *tombstone = n == 4 || n == 5 ? decode (words[3]) : NULL, *why = NULL;
  const char *directory = directory_options (q->directory)->path;
  struct replica label;
  uint64_t term, count = UINT64_MAX;

  if (tombstone == NULL || !g_uuid_string_is_valid (words[0]) ||
      !parse_number (words[1], &label.id) || !parse_number (words[2], &term) ||
      (n == 5 && !parse_number (words[4], &count)))
    return ANSWER (REPLICA_REFUSED, "%s\n", REPLICA_DELETE_USAGE);
  replica_set_use (label.use, g_str_has_suffix (q->export, REPLICA_LOG), words[0]);

  struct export *export = directory_find (q->held, q->export);
  if (export == NULL)
    return ANSWER (REPLICA_REFUSED, "%s\n", "there is no such replica");
  if (*tombstone != '\0' && !notes_check_tombstone (directory, &why))
    return ANSWER (REPLICA_REFUSED, "%s\n", why);
  if (!export_condemn (export, &label, term, count))
    return ANSWER (REPLICA_REFUSED, "%s\n", "it is in use, or has another label or term by now");
  if (!remove_unused (q, tombstone_is_of_voter (tombstone), &why) || !remove_export (q, &why) ||
      !leave_tombstone (q, words[0], tombstone, &why))
    return ANSWER (REPLICA_REFUSED, "%s\n", why);
  g_message ("%s: is deleted", q->path);
  return ANSWER (REPLICA_DONE, "%s\n", q->export);
}

/* A backup that was imported has the label of its mirror, and stays. */
static char *
delete_backup (const struct question *q)
{
  struct export *export = g_str_has_suffix (q->export, MACHINE_BACKUP REPLICA_LEG) ?
                            directory_find (q->held, q->export) :
                            NULL;
  const uint64_t until = clock_now () + CLOSE_NSEC;
  g_autofree char *why = NULL;
  uint64_t term;

  if (export == NULL || !parse_number (q->argument, &term))
    return ANSWER (REPLICA_REFUSED, "%s\n", "name a backup, and its term");
  for (; !export_condemn_unlabelled (export, term); g_usleep (G_USEC_PER_SEC / 100))
    if (clock_now () > until)
      return ANSWER (REPLICA_REFUSED, "%s\n",
                     "it is in use, or has a label or another term by now");
  if (!remove_export (q, &why))
    return ANSWER (REPLICA_REFUSED, "%s\n", why);
  g_message ("%s: is deleted", q->path);
  return ANSWER (REPLICA_DONE, "%s\n", q->export);
}

static char *
replace_tombstone (const struct question *q)
{
  g_auto (GStrv) words = g_strsplit (q->argument, ".", -1);
  g_autofree char *text = g_strv_length (words) == 2 ? decode (words[1]) : NULL, *why = NULL;

  if (text == NULL || *text == '\0' || !g_uuid_string_is_valid (words[0]))
    return ANSWER (REPLICA_REFUSED, "%s\n", "name a volume, and a text in hexadecimal");
  if (!notes_replace_tombstone (directory_options (q->directory)->path, words[0], text, &why))
    return ANSWER (REPLICA_REFUSED, "%s\n", why);
  return ANSWER (REPLICA_DONE, "%s\n", words[0]);
}

/*----------------------------------------------------------------------
 * Larger exports
 */

/* The export, unless it has the label of another volume than UUID; or NULL. */
static struct export *
find_of_volume (const struct question *q, const char *uuid)
{
  struct export *export =
    g_uuid_string_is_valid (uuid) ? directory_find (q->held, q->export) : NULL;
  struct term_report report;
  char use[REPLICA_USE];

  if (export == NULL)
    return NULL;
  export_report (export, &report);
  replica_set_use (use, g_str_has_suffix (q->export, REPLICA_LOG), uuid);
  return replica_is_foreign (&report.replica, use) ? NULL : export;
}

/* CHANGE returns as ftruncate does. */
static char *
change_file (const struct question *q, int (*change) (int fd, off_t size), uint64_t size,
             const char *what)
{
  const int fd = open (q->path, O_RDWR | O_NOFOLLOW | O_CLOEXEC);
  const int err = fd == -1 || change (fd, (off_t)size) == -1 || fsync (fd) == -1 ? errno : 0;

  if (fd != -1)
    close (fd);
  return err != 0 ?
           ANSWER (REPLICA_REFUSED, "%s cannot be %s: %s\n", q->path, what, g_strerror (err)) :
           ANSWER (REPLICA_DONE, "%" PRIu64 "\n", size);
}

static char *
enlarge (const struct question *q)
{
  g_auto (GStrv) words = g_strsplit (q->argument, ".", -1);
  const uint64_t has = directory_size (q->directory, q->export);
  uint64_t least, size;

  if (g_strv_length (words) != 3 || !parse_number (words[1], &least) ||
      !parse_number (words[2], &size) || size % DM_IO_SECTOR_SIZE != 0)
    return ANSWER (REPLICA_REFUSED, "%s\n", "name its volume, and two sizes in whole sectors");

  struct export *export = find_of_volume (q, words[0]);
  if (export == NULL)
    return ANSWER (REPLICA_REFUSED, "%s\n", "there is no such replica of that volume");
  if (has < least)
    return ANSWER (REPLICA_REFUSED, "%s was cut short; remove it there\n", q->path);
  if (size > has && size > largest_size (q))
    return too_large (directory_options (q->directory));

  char *answer = change_file (q, ftruncate, MAX (size, has), "made larger");
  bdev_grown (export_bdev (export));
  return answer;
}

static char *
allocate (const struct question *q)
{
  struct accounting *accounting = surveyor_accounting (q->surveyor);
  const struct export *e = find_of_volume (q, q->argument);
  uint64_t bytes;

  if (e == NULL)
    return ANSWER (REPLICA_REFUSED, "%s\n", "there is no such replica of that volume");

  char *answer =
    accounting_begin_allocation (accounting, export_bdev (e), &bytes) ?
      change_file (q, open_file_allocate, directory_size (q->directory, q->export), "allocated") :
      ANSWER (REPLICA_REFUSED, "%s cannot be allocated within keep-free=: %s\n", q->path,
              g_strerror (ENOSPC));
  accounting_end_allocation (accounting, bytes);
  return answer;
}

/* Grow a file from OLD to SIZE bytes by copying its last TAIL bytes to the new end.  The write
 * itself enlarges the file, so it always ends with its tail.  Returns 0 or an errno.
 */
static int
move_tail (int fd, off_t old, off_t size, ssize_t tail)
{
  g_autofree void *data = g_try_malloc (tail + 1);

  if (data == NULL)
    return ENOMEM;

  const ssize_t got = pread (fd, data, tail, old - tail);
  const ssize_t put = got == tail ? pwrite (fd, data, tail, size - tail) : 0;
  int err = 0;
  if (got != tail)
    err = EIO;
  else if (put != tail)
    err = put == -1 ? errno : ENOSPC;
  else if (ftruncate (fd, size) == -1 || fsync (fd) == -1)
    err = errno;
  return err != 0 && ftruncate (fd, old) == -1 ? errno : err;
}

static char *
grow (const struct question *q)
{
  const char *name = q->export, *path = q->path;
  const struct directory_options *o = directory_options (q->directory);
  struct export *export =
    g_str_has_suffix (name, MACHINE_BACKUP REPLICA_LEG) ? directory_find (q->held, name) : NULL;
  g_auto (GStrv) words = g_strsplit (q->argument, ".", -1);
  const uint64_t old = directory_size (q->directory, name);
  struct term_report report;
  uint64_t size, tail;

  if (export == NULL)
    return ANSWER (REPLICA_REFUSED, "%s\n", "there is no such backup");
  if (g_strv_length (words) != 2 ||
      !g_ascii_string_to_unsigned (words[1], 10, 0, MIN (old, MAX_TAIL), &tail, NULL) ||
      !g_ascii_string_to_unsigned (words[0], 10, old + tail, UINT64_MAX, &size, NULL) ||
      size % DM_IO_SECTOR_SIZE != 0)
    return ANSWER (REPLICA_REFUSED, "%s\n", "it grows by whole sectors, and by at least its tail");
  if (size > o->max_size)
    return too_large (o);
  export_report (export, &report);
  if (report.in_use)
    return ANSWER (REPLICA_REFUSED, "host %s is using it; end that first\n",
                   term_host (&report.term));

  const int fd = open (path, O_RDWR | O_NOFOLLOW | O_CLOEXEC);
  const int err = fd == -1 ? errno : move_tail (fd, (off_t)old, (off_t)size, (ssize_t)tail);
  if (fd != -1)
    close (fd);
  if (err != 0)
    return ANSWER (REPLICA_REFUSED, "%s cannot be made larger: %s\n", path, g_strerror (err));
  bdev_grown (export_bdev (export));
  g_message ("%s: has grown to %" PRIu64 " bytes", path, size);
  return ANSWER (REPLICA_DONE, "%" PRIu64 "\n", size);
}

static char *
set_drained (const struct question *q)
{
  const bool is_drained = strcmp (q->argument, "yes") == 0;
  g_autofree char *why = NULL;

  if (!is_drained && strcmp (q->argument, "no") != 0)
    return ANSWER (REPLICA_REFUSED, "%s\n", "say yes or no");
  if (!notes_set_drained (directory_options (q->directory)->path, is_drained, &why))
    return ANSWER (REPLICA_REFUSED, "%s\n", why);
  return ANSWER (REPLICA_DONE, "%s\n", q->argument);
}

static char *
announce (const struct question *q)
{
  g_autofree char *why = NULL;
  struct announcement a;

  if (!announcement_parse (q->argument, &a))
    return ANSWER (REPLICA_REFUSED, "%s\n", "an announcement is a key and three numbers");
  if (!announcements_store (q->directory, &a, &why))
    return ANSWER (REPLICA_REFUSED, "%s\n", why);
  return ANSWER (REPLICA_DONE, "%s\n", a.key);
}

/*----------------------------------------------------------------------
 * Room
 */

static char *
tell_usage (const struct question *q)
{
  g_autofree char *name = g_strndup (q->export, replica_name_length (q->export));
  g_autoptr (GKeyFile) keys = g_key_file_new ();
  struct stat st;

  if (!g_str_has_suffix (q->export, REPLICA_LEG) || stat (q->path, &st) == -1)
    return ANSWER (REPLICA_REFUSED, "%s\n", "there is no such leg");
  g_key_file_set_string (keys, name, SURVEY_LEG, "");
  accounting_add_points (surveyor_accounting (q->surveyor), keys);

  const struct survey_export leg = survey_parse_export (keys, name, SURVEY_LEG);
  return ANSWER (REPLICA_DONE, "%" PRIu64 " %" PRIu64 " %" PRIu64 "\n",
                 (uint64_t)st.st_blocks * DM_IO_SECTOR_SIZE, leg.full_points, leg.points);
}

static char *
reserve (const struct question *q)
{
  g_auto (GStrv) words = g_strsplit (q->argument, ".", 5);
  struct room_need need;
  uint64_t is_coming;

  if (g_strv_length (words) != 5 || !parse_number (words[0], &need.leg) ||
      !parse_number (words[1], &need.points) || !parse_number (words[2], &need.cloned_points) ||
      !parse_number (words[3], &is_coming) || is_coming > 1 || *words[4] == '\0' ||
      replica_name_length (words[4]) != strlen (words[4]))
    return ANSWER (REPLICA_REFUSED, "%s\n", "name three sizes, 0 or 1, and a replica");

  g_autoptr (GKeyFile) keys = surveyor_survey (q->surveyor);
  const bool fits =
    accounting_reserve (surveyor_accounting (q->surveyor), keys, words[4], need, is_coming);
  return ANSWER (REPLICA_DONE, "%s\n", fits ? "yes" : "no");
}

/*----------------------------------------------------------------------
 * Calls
 */

static char *
ask_mailbox (const struct question *q, mailbox_question *ask)
{
  const bool has_log =
    g_str_has_suffix (q->export, REPLICA_LOG) && directory_find (q->held, q->export) != NULL;
  struct term_report report;
  struct export *export = has_log ? directory_report (q->held, q->export, &report) : NULL;

  if (export == NULL)
    return ANSWER (REPLICA_REFUSED, "%s\n", "there is no such copy of a log");

  g_autofree char *line = ask (export_mailbox (export), q->argument, &report);
  return g_strconcat (REPLICA_ANSWER, line, NULL);
}

static char *
post_call (const struct question *q)
{
  return ask_mailbox (q, mailbox_call);
}

static char *
await_call (const struct question *q)
{
  return ask_mailbox (q, mailbox_await);
}

static char *
cancel_call (const struct question *q)
{
  return ask_mailbox (q, mailbox_cancel);
}

static char *
take_call (const struct question *q)
{
  return ask_mailbox (q, mailbox_take);
}

static char *
reply_to_call (const struct question *q)
{
  return ask_mailbox (q, mailbox_reply);
}

/*----------------------------------------------------------------------
 * Notes
 */

static char *
note (const struct question *q)
{
  const size_t n = strspn (q->argument, G_CSET_a_2_z G_CSET_DIGITS "-");
  g_autofree char *key = g_strndup (q->argument, n), *why = NULL;
  g_autofree char *replica = g_path_get_dirname (q->path);
  char *value = n > 0 && q->argument[n] == '.' ? decode (q->argument + n + 1) : NULL;

  if (value == NULL)
    return ANSWER (REPLICA_REFUSED, "%s\n", "a note is a key, a dot, and a text in hexadecimal");

  const bool exists = directory_size (q->directory, q->export) > 0;
  const bool ok = exists && notes_set (replica, key, value, &why);
  g_free (value);
  if (!ok)
    return ANSWER (REPLICA_REFUSED, "%s\n", exists ? why : "there is no such replica");
  return ANSWER (REPLICA_DONE, "%s\n", key);
}

static char *
read_note (const struct question *q)
{
  g_autofree char *replica = g_path_get_dirname (q->path);
  g_autofree char *key = g_strconcat (SURVEY_NOTE, q->argument, NULL);
  g_autoptr (GKeyFile) keys = g_key_file_new ();

  notes_list (replica, keys, SURVEY_LOG);

  g_autofree char *text = g_key_file_get_string (keys, SURVEY_LOG, key, NULL);
  return text != NULL ? ANSWER (REPLICA_EXISTS, "%s", text) : ANSWER (REPLICA_DONE, "%s\n", "");
}

/*----------------------------------------------------------------------
 * The questions
 */

static const struct kind {
  const char *word; /* it takes an argument if it ends in '=' */
  char *(*answer) (const struct question *q);
  bool is_about_export, changes;
} kinds[] = {
  { REPLICA_LIST, list, false, false },
  { REPLICA_CREATE, create, true, true },
  { REPLICA_DISCARD, discard, true, true },
  { REPLICA_GROW, grow, true, true },
  { REPLICA_DELETE, delete_export, true, true },
  { REPLICA_DELETE_BACKUP, delete_backup, true, true },
  { MACHINE_TOMBSTONE, replace_tombstone, false, true },
  { REPLICA_ENLARGE, enlarge, true, true },
  { REPLICA_ALLOCATE, allocate, true, true },
  { REPLICA_READ_NOTE, read_note, true, false },
  { SURVEY_SET_DRAINED, set_drained, false, true },
  { AWAY_QUESTION, announce, false, true },
  { ROOM_USAGE, tell_usage, true, false },
  { ROOM_RESERVE, reserve, false, true },
  { REPLICA_CALL, post_call, true, true },
  { REPLICA_AWAIT, await_call, true, true },
  { REPLICA_CANCEL, cancel_call, true, true },
  { REPLICA_TAKE, take_call, true, true },
  { REPLICA_REPLY, reply_to_call, true, true },
  { REPLICA_NOTE, note, true, true },
};

static const struct kind *
find_kind (const char *export, const char *question)
{
  for (const struct kind *k = kinds; k < kinds + G_N_ELEMENTS (kinds); k++)
    if ((k->is_about_export || *export == '\0') &&
        (g_str_has_suffix (k->word, "=") ? g_str_has_prefix (question, k->word) :
                                           strcmp (question, k->word) == 0))
      return k;
  return NULL;
}

char *
questions_answer (struct directory *d, struct surveyor *s, const char *name, bool may_change)
{
  const char *question = name + strcspn (name, "@");
  g_autofree char *export = g_strndup (name, question - name);
  const struct kind *k = find_kind (export, question);

  if (k == NULL)
    return NULL;

  g_autofree char *path = directory_path (d, export);
  if (k->is_about_export && path == NULL)
    return ANSWER (REPLICA_REFUSED, "%s\n",
                   "an export is called NAME/leg or NAME/log, and is no symbolic link");
  if (k->changes && !may_change)
    return ANSWER (REPLICA_REFUSED, "%s\n", "its leg server is read-only; start that without -r");

  g_autoptr (Held) held = k->is_about_export ? directory_hold (d, export) : NULL;
  return k->answer (&(struct question){ d, s, question + strlen (k->word), export, path, held });
}
