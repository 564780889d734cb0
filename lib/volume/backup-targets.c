/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <inttypes.h>
#include <string.h>

#include "backup/periods.h"
#include "backup/retention.h"
#include "base/clock.h"
#include "config/record-room.h"
#include "dm-log/record.h"
#include "volume/backup-targets.h"
#include "volume/snapshots/snapshots.h"
#include "volume/volume-private.h"

/* A backup whose dmioctl has just been killed may not have noticed that yet. */
#define ENDING_NSEC (2 * NSEC_PER_SEC)

/* A failure that systemd reports so soon after another is that one. */
#define SAME_FAILURE_NSEC (5 * NSEC_PER_SEC)

/* A timer repeats its warnings, and each may be a mail. */
#define WARNING_NSEC (86400 * NSEC_PER_SEC)

#define DAMAGE_FOUND                                                                               \
  "a reader has found it damaged or changed; make a backup, and then run 'dmioctl backup verify'"

/* The name and the hints of the file that was deleted last, for record_identity.  Only one is kept,
 * so that targets with a date in their names do not fill the log.
 */
#define DELETED_TARGET "deleted target"
#define DELETED_HINTS "deleted hints"

struct backup {
  struct backups *all;
  struct backup_status status; /* only the thread that has set is_running changes it */
  bool is_recorded;
  bool is_deleted; /* so its hints outlast its line */
  bool has_hints;  /* for the next record */
  struct backup_hints hints;
  struct delta *delta;
};

struct backups {
  struct volume *v;
  struct backup_clock clock; /* under the lock of the record */
  pthread_mutex_t lock;      /* owns the rest, and each status; a leaf */
  pthread_cond_t ended;
  uint64_t first_instant;      /* or 0 */
  GPtrArray *list;             /* struct backup */
  char *failure;               /* the last one that has no recorded target, or NULL */
  uint64_t failed_at;          /* clock_now of the last of any kind, or 0 */
  uint64_t snapshot_failed_at; /* likewise, of a scheduled snapshot */
  GHashTable *warnings;        /* the texts of those about schedules, */
  uint64_t warnings_until;     /* which are not repeated until then */
};

static struct backup *
add (struct backups *all, const char *target)
{
  struct backup *b = g_new0 (struct backup, 1);

  b->all = all;
  b->status.target = g_strdup (target);
  b->delta = delta_new (all->v);
  g_ptr_array_add (all->list, b);
  return b;
}

static void
clear_status (void *status)
{
  g_free (((struct backup_status *)status)->target);
  g_free (((struct backup_status *)status)->failure);
}

static void
discard (struct backup *b)
{
  pthread_mutex_lock (&b->all->lock);
  g_ptr_array_remove (b->all->list, b);
  pthread_cond_broadcast (&b->all->ended);
  pthread_mutex_unlock (&b->all->lock);
  delta_free (b->delta);
  clear_status (&b->status);
  g_free (b);
}

/* All lines of one target have the same length, so an update never needs more room. */
static char *
line_of (const struct backup_status *s)
{
  return g_strdup_printf ("%020" PRIu64 " %d %s", s->instant, s->is_whole, s->target);
}

static struct backup_hints
read_hints (const struct record *record, const char *target)
{
  char *rest = (char *)(record_identity (record, RECORD_BACKUP, target) ?: "");
  struct backup_hints hints = { .mount_depth = g_ascii_strtoull (rest, &rest, 10) };
  struct backup_keep keep;

  hints.damage_reports = g_ascii_strtoull (rest, &rest, 10);
  if (retention_parse (rest, &keep) == NULL)
    hints.keep = keep;
  return hints;
}

static void
write_hints (struct record *record, const char *target, const struct backup_hints *hints)
{
  g_autofree char *rule = retention_describe (&hints->keep);
  g_autofree char *text =
    g_strdup_printf ("%u %" PRIu64 " %s", hints->mount_depth, hints->damage_reports, rule);

  record_set_identity (record, RECORD_BACKUP, target, text);
  if (!record_room_admits (record, RECORD_BACKUP) ||
      (hints->mount_depth == 0 && hints->damage_reports == 0 &&
       retention_total (&hints->keep) == 0))
    record_set_identity (record, RECORD_BACKUP, target, NULL);
}

static bool
is_last_deleted (const struct record *record, const char *target)
{
  return g_strcmp0 (record_identity (record, RECORD_BACKUP, DELETED_TARGET), target) == 0;
}

static void
clear_last_deleted (struct record *record)
{
  record_set_identity (record, RECORD_BACKUP, DELETED_TARGET, NULL);
  record_set_identity (record, RECORD_BACKUP, DELETED_HINTS, NULL);
}

/* This takes less room than the target has just freed. */
static void
set_last_deleted (struct record *record, const char *target, struct backup_hints hints)
{
  hints.damage_reports = 0;
  record_set_identity (record, RECORD_BACKUP, DELETED_TARGET, target);
  write_hints (record, DELETED_HINTS, &hints);
}

static void
load_line (struct backups *all, const struct record *record, const char *line)
{
  g_auto (GStrv) words = g_strsplit (line, " ", 3);

  if (g_strv_length (words) == 3) {
    struct backup *b = add (all, words[2]);

    b->status.instant = g_ascii_strtoull (words[0], NULL, 10);
    b->status.is_whole = strcmp (words[1], "1") == 0;
    b->is_recorded = true;
    if (read_hints (record, words[2]).damage_reports > 0)
      b->status.failure = g_strdup (DAMAGE_FOUND);
  }
}

/* Replace the line of B by that of NEW, or by none. */
static bool
store (const struct backup *b, const struct backup_status *new, char **error)
{
  g_autofree char *old = line_of (&b->status), *line = new != NULL ? line_of (new) : NULL;
  struct record *record = registry_begin (b->all->v->registry);
  const struct backup_hints stored = read_hints (record, b->status.target);
  struct backup_hints hints = b->has_hints ? b->hints : stored;

  if (b->has_hints)
    hints.damage_reports =
      stored.damage_reports - MIN (hints.damage_reports, stored.damage_reports);
  if (is_last_deleted (record, b->status.target))
    clear_last_deleted (record);
  record_remove (record, RECORD_BACKUP, old);
  if (line != NULL)
    record_add (record, RECORD_BACKUP, line);
  write_hints (record, b->status.target,
               line != NULL ? &hints : &(struct backup_hints){ .instant = 0 });
  if (line == NULL && b->is_deleted)
    set_last_deleted (record, b->status.target, stored);
  return registry_end (b->all->v->registry, record, error);
}

static void
note_gap (struct volume *v)
{
  struct record *record = registry_begin (v->registry);
  g_autofree char *why = NULL;

  backup_periods_add_gap (record, clock_date ());
  if (!registry_end (v->registry, record, &why))
    owner_message (&v->owner, "a backup may be newer than this volume, but %s", why);
}

struct backups *
backups_new (struct volume *v)
{
  struct backups *all = g_new (struct backups, 1);
  g_autoptr (Record) record = dm_log_record (v->log);
  g_auto (GStrv) lines = record_values (record, RECORD_BACKUP);

  *all =
    (struct backups){ v, .list = g_ptr_array_new (),
                      .warnings = g_hash_table_new_full (g_str_hash, g_str_equal, g_free, NULL) };
  pthread_mutex_init (&all->lock, NULL);
  clock_cond_init (&all->ended);
  for (char **line = lines; *line != NULL; line++)
    load_line (all, record, *line);
  if (v->may_be_older && !v->params.readonly)
    note_gap (v);
  return all;
}

void
backups_free (struct backups *all)
{
  for (unsigned int i = all->list->len; i-- > 0;)
    discard (all->list->pdata[i]);
  g_ptr_array_unref (all->list);
  g_hash_table_destroy (all->warnings);
  pthread_cond_destroy (&all->ended);
  pthread_mutex_destroy (&all->lock);
  g_free (all->failure);
  g_free (all);
}

GArray *
backups_list (struct backups *all)
{
  GArray *list = g_array_new (FALSE, FALSE, sizeof (struct backup_status));
  const uint64_t now = clock_date ();

  g_array_set_clear_func (list, clear_status);
  if (all == NULL)
    return list;
  pthread_mutex_lock (&all->lock);
  for (unsigned int i = 0; i < all->list->len; i++) {
    struct backup_status s = ((const struct backup *)all->list->pdata[i])->status;

    s.target = g_strdup (s.target);
    s.failure = g_strdup (s.failure);
    s.age = (now - MIN (s.instant, now)) / NSEC_PER_SEC;
    g_array_append_val (list, s);
  }
  pthread_mutex_unlock (&all->lock);
  return list;
}

/* Locked. */
static struct backup *
find (const struct backups *all, const char *target)
{
  for (unsigned int i = 0; i < all->list->len; i++)
    if (strcmp (((const struct backup *)all->list->pdata[i])->status.target, target) == 0)
      return all->list->pdata[i];
  return NULL;
}

static struct backup *
take (struct backups *all, const char *target, char **error)
{
  const uint64_t until = clock_now () + ENDING_NSEC;
  struct backup *b;

  pthread_mutex_lock (&all->lock);
  while ((b = find (all, target)) != NULL && b->status.is_running && clock_now () < until)
    clock_wait (&all->ended, &all->lock, until);
  if (b == NULL)
    b = add (all, target);
  const bool is_taken = b->status.is_running;
  if (!is_taken)
    b->status.is_running = true;
  pthread_mutex_unlock (&all->lock);
  if (is_taken)
    refuse (error, "a backup to '%s' is running; wait for it, or end its dmioctl", target);
  return is_taken ? NULL : b;
}

struct backup *
backup_begin (struct backups *all, const char *target, char **error)
{
  if (!snapshots_enter (all->v->snapshots, error))
    return NULL;

  struct backup *b = take (all, target, error);
  if (b == NULL)
    snapshots_leave (all->v->snapshots);
  return b;
}

struct delta *
backup_delta (const struct backup *b)
{
  return b->delta;
}

struct backup_hints
backup_hints (const struct volume *v, const char *target)
{
  g_autoptr (Record) record = v->log != NULL ? dm_log_record (v->log) : record_new ();
  g_auto (GStrv) lines = record_values (record, RECORD_BACKUP);
  struct backup_hints hints = { .instant = 0 };

  if (is_last_deleted (record, target))
    hints = read_hints (record, DELETED_HINTS);
  for (char **line = lines; *line != NULL; line++) {
    g_auto (GStrv) words = g_strsplit (*line, " ", 3);

    if (g_strv_length (words) == 3 && strcmp (words[2], target) == 0) {
      hints = read_hints (record, target);
      hints.instant = g_ascii_strtoull (words[0], NULL, 10);
    }
  }
  return hints;
}

void
backup_set_hints (struct backup *b, const struct backup_hints *hints)
{
  b->hints = *hints;
  b->has_hints = true;
}

bool
backup_record (struct backup *b, uint64_t instant, char **error)
{
  struct backup_status new = b->status;

  new.is_whole = instant != 0;
  if (new.is_whole)
    new.instant = instant;
  if (!store (b, &new, error))
    return false;
  b->is_recorded = true;
  pthread_mutex_lock (&b->all->lock);
  b->status = new;
  pthread_mutex_unlock (&b->all->lock);
  return true;
}

uint64_t
backup_new_instant (const struct backup *b)
{
  const uint64_t now = clock_date ();

  pthread_mutex_lock (&b->all->lock);
  const uint64_t first = b->all->first_instant = b->all->first_instant ?: now;
  pthread_mutex_unlock (&b->all->lock);
  return backup_periods_instant (now, first);
}

bool
backup_note_instant (struct backup *b, uint64_t instant, char **error)
{
  struct record *record = registry_begin (b->all->v->registry);

  backup_periods_add (record, &b->all->clock, instant);
  return registry_end (b->all->v->registry, record, error);
}

/* A target that was refused does not stay in the list. */
static void
release (struct backup *b, const char *failure)
{
  struct backups *all = b->all;

  if (!b->is_recorded) {
    discard (b);
    return;
  }

  char *copy = g_strdup (failure);
  pthread_mutex_lock (&all->lock);
  g_free (b->status.failure);
  b->status.failure = copy;
  b->status.is_running = false;
  pthread_cond_broadcast (&all->ended);
  pthread_mutex_unlock (&all->lock);
}

/* A repeated failure is no warning: a timer may retry every few minutes, and each warning may be a
 * mail.  B may be NULL.
 */
static enum notice_kind
kind_of_end (struct backups *all, const struct backup *b, const char *failure)
{
  const bool is_recorded = b != NULL && b->is_recorded;

  pthread_mutex_lock (&all->lock);
  const bool is_repeated = g_strcmp0 (failure, is_recorded ? b->status.failure : all->failure) == 0;
  g_free (all->failure);
  all->failure = is_recorded ? NULL : g_strdup (failure);
  all->failed_at = failure != NULL ? clock_now () : 0;
  pthread_mutex_unlock (&all->lock);
  return failure == NULL ? NOTICE_BACKUP_DONE :
         is_repeated     ? NOTICE_BACKUP_FAILED_AGAIN :
                           NOTICE_BACKUP_FAILED;
}

void
backup_end (struct backup *b, const char *failure)
{
  const char *target = b->status.target;

  b->has_hints = false;
  delta_end (b->delta);
  snapshots_leave (b->all->v->snapshots);
  notice (&b->all->v->owner.notices, kind_of_end (b->all, b, failure), -1, target,
          "the backup to '%s' %s%s", target,
          failure == NULL ? "is whole" : "has failed: ", failure ?: "");
  release (b, failure);
}

void
backups_report_failure (struct backups *all, const char *why)
{
  const char *failure = why ?: "the journal of its unit dmio-backup@ shows why";

  pthread_mutex_lock (&all->lock);
  const bool is_told =
    why == NULL && all->failed_at != 0 && clock_now () - all->failed_at < SAME_FAILURE_NSEC;
  all->failed_at = 0;
  pthread_mutex_unlock (&all->lock);
  if (!is_told)
    notice (&all->v->owner.notices, kind_of_end (all, NULL, failure), -1, NULL,
            "the scheduled backup has failed: %s", failure);
}

static bool
check_recorded (const struct backup *b, char **error)
{
  return b->is_recorded ||
         refuse (error, "'%s' is no backup of this mirror; 'dmioctl status' lists them",
                 b->status.target);
}

static bool
forget (struct backups *all, const char *target, bool is_deleted, char **error)
{
  struct backup *b = take (all, target, error);

  if (b == NULL)
    return false;
  b->is_deleted = is_deleted;

  g_autoptr (Record) record = dm_log_record (all->v->log);
  const bool ok =
    ((!is_deleted && is_last_deleted (record, target)) || check_recorded (b, error)) &&
    store (b, NULL, error);
  if (ok)
    b->is_recorded = false;
  release (b, b->status.failure);
  return ok;
}

bool
backups_forget (struct backups *all, const char *target, char **error)
{
  return forget (all, target, false, error);
}

bool
backups_report_deletion (struct backups *all, const char *target, char **error)
{
  return forget (all, target, true, error);
}

static bool
store_rule (const struct backup *b, const struct backup_keep *keep, char **error)
{
  struct record *record = registry_begin (b->all->v->registry);
  struct backup_hints hints = read_hints (record, b->status.target);

  hints.keep = *keep;
  write_hints (record, b->status.target, &hints);
  return registry_end (b->all->v->registry, record, error);
}

bool
backups_report_rule (struct backups *all, const char *target, const struct backup_keep *keep,
                     char **error)
{
  struct backup *b = take (all, target, error);

  if (b == NULL)
    return false;

  const bool ok = check_recorded (b, error) && store_rule (b, keep, error);
  release (b, b->status.failure);
  return ok;
}

/* An update may be running, and be past its verification. */
bool
backups_report_damage (struct backups *all, const char *target, char **error)
{
  struct backup *b = take (all, target, NULL);
  struct record *record = registry_begin (all->v->registry);
  struct backup_hints hints = read_hints (record, target);

  hints.damage_reports++;
  if (b == NULL || b->is_recorded)
    write_hints (record, target, &hints);

  const bool ok = registry_end (all->v->registry, record, error);
  notice (&all->v->owner.notices, NOTICE_BACKUP_DAMAGED, -1, target, "backup '%s': " DAMAGE_FOUND,
          target);
  if (b != NULL)
    release (b, DAMAGE_FOUND);
  return ok;
}

void
backups_report_warning (struct backups *all, const char *text)
{
  pthread_mutex_lock (&all->lock);
  if (clock_now () >= all->warnings_until) {
    g_hash_table_remove_all (all->warnings);
    all->warnings_until = clock_now () + WARNING_NSEC;
  }
  const bool is_new = g_hash_table_add (all->warnings, g_strdup (text));
  pthread_mutex_unlock (&all->lock);
  if (is_new)
    notice (&all->v->owner.notices, NOTICE_SCHEDULE_WARNING, -1, NULL, "%s", text);
}

void
backups_report_snapshot_failure (struct backups *all, const char *why)
{
  pthread_mutex_lock (&all->lock);
  const bool is_told = why == NULL && all->snapshot_failed_at != 0 &&
                       clock_now () - all->snapshot_failed_at < SAME_FAILURE_NSEC;
  all->snapshot_failed_at = why != NULL ? clock_now () : 0;
  pthread_mutex_unlock (&all->lock);
  if (!is_told)
    notice (&all->v->owner.notices, NOTICE_SNAPSHOT_FAILED, -1, NULL,
            "the scheduled snapshot has failed: %s",
            why ?: "the journal of its unit dmio-snapshot@ shows why");
}
