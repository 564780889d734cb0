/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <errno.h>
#include <pthread.h>
#include <string.h>

#include "base/clock.h"
#include "block-device/file/timeout/closer.h"
#include "config/record-room.h"
#include "dm-log/record.h"
#include "inspect/state-file.h"
#include "volume/registry.h"
#include "volume/volume-private.h"

#define RETRY_NSEC (10 * NSEC_PER_SEC)
/* While the same legs are in sync, a new sequence number causes at most one write of the state file
 * in this time.  Only the sequence exposes an older image of the log, which has other legs in sync.
 */
#define SEQUENCE_NSEC (30 * NSEC_PER_SEC)

struct registry {
  struct dm_log *log;
  const struct volume_owner *owner;
  const char *path;           /* of the state file; NULL if none is written */
  struct job *job, *watchdog; /* if there is a state file */
  uint64_t timeout;           /* nsec for one write of the file */
  bool is_log_elsewhere;
  struct devices *devices;
  GPtrArray *named_logs; /* struct spec, as they were given */

  /* Either comes before the lock of the log; nobody holds both. */
  pthread_mutex_t record_lock;    /* from registry_begin to registry_end; owns the next */
  struct identity expected;       /* the last disk of registry_expect_disk */
  pthread_mutex_t file_lock;      /* owns the next; held while the file is written */
  char *written;                  /* its text, or NULL */
  uint64_t sequence, sequence_at; /* the sequence in the file; when it may change next */
  unsigned long in_sync;          /* the legs in sync at that sequence */

  pthread_mutex_t watch_lock; /* after file_lock; owns the rest */
  struct dm_mirror *mirror;   /* whose health shows a failure; or NULL */
  uint64_t overdue_at;        /* of the write that is under way, or 0 */
  bool failing;
};

static void
add_location (struct record *record, const char *id, const struct spec *spec,
              const struct identity *identity)
{
  g_autofree char *disk = spec != NULL ? spec_quote (spec->absolute, "") : NULL;

  record_add_location (record, id);
  if (disk != NULL && identity->kind == IDENTITY_LABEL)
    record_add_location (record, disk);
}

static void
add_locations (const struct registry *r, struct record *record, const struct membership *log)
{
  FOR_EACH_SLOT (i, log) {
    const struct log_names *names = &log->log.legs[i].names;
    g_autofree char *with = record_location_with (names->id, names->identity);
    g_autofree char *duplicate = record_location_with (names->id, RECORD_DUPLICATE_ID);

    add_location (record, names->id, log->legs[i].place, &log->legs[i].identity);
    if (log->legs[i].identity.kind == IDENTITY_FILE && membership_has_duplicate_id (log, i))
      record_add_location (record, duplicate);
    if (r->is_log_elsewhere && log->legs[i].identity.kind == IDENTITY_FILE)
      record_add_location (record, with);
  }
}

bool
registry_add_alias (struct registry *r, unsigned int slot, const char *text, char **error)
{
  AUTO_SPEC *spec = g_path_is_absolute (text) ? spec_parse_region (text, NULL) : NULL;
  g_autofree char *id = spec != NULL ? spec_id (spec) : NULL;
  g_autoptr (Membership) log = membership_of_log (r->log);

  if (id == NULL || g_strcmp0 (id, log->log.legs[slot].names.id) == 0)
    return true;

  struct record *record = registry_begin (r);

  add_location (record, id, spec, &log->legs[slot].identity);
  return registry_end (r, record, error);
}

/* If a file was renamed to where it is SEEN, forget its identity at the old location. */
static void
forget_former_location (struct record *record, const struct membership *log,
                        struct inspections *all, const struct inspection *seen)
{
  FOR_EACH_SLOT (i, log)
    if (membership_has_duplicate_id (log, i))
      return;
  FOR_EACH_SLOT (i, log) {
    const struct log_names *names = &log->log.legs[i].names;
    g_autofree char *with = record_location_with (names->id, names->identity);

    if (identity_is_same (&log->legs[i].identity, &seen->identity) &&
        !identity_is_same (&inspect (all, log->legs[i].place)->identity, &seen->identity))
      record_remove_location (record, with);
  }
}

/*----------------------------------------------------------------------
 * What the members are (L7, L10)
 */

/* Copy the hardware that OLD records for LABEL, which may be NULL or any other identity. */
static void
keep_hardware (struct record *record, const struct record *old, const char *label)
{
  const char *known = label != NULL ? record_identity (old, RECORD_DISK, label) : NULL;

  if (known != NULL)
    record_set_identity (record, RECORD_DISK, label, known);
}

void
registry_expect_disk (struct registry *r, const struct spec *part)
{
  g_autoptr (Inspections) all = inspections_new ();
  const struct inspection *seen = inspect (all, part);
  g_autofree char *why = NULL;

  if (seen->identity.kind != IDENTITY_LABEL)
    return;

  struct record *record = registry_begin (r);

  r->expected = seen->identity;
  record_set_hardware (record, seen->identity.text, identity_text (&seen->medium->hardware));
  if (!registry_end (r, record, &why)) /* a new disk may be the remedy for that */
    owner_debug (r->owner, "the hardware of %s: %s", part->text, why);
}

/* Record the hardware of labelled legs, and the sector size.  Absent legs keep their entries. */
static void
add_hardware (const struct registry *r, struct record *record, const struct record *old,
              const struct membership *log)
{
  uint64_t size = record_number (old, RECORD_SECTOR_SIZE, DM_IO_SECTOR_SIZE);
  bool has_disk = false;

  FOR_EACH_SLOT (i, log) {
    const struct log_names *names = &log->log.legs[i].names;
    AUTO_HELD *d = devices_hold_id (r->devices, DEVICE_LEG, names->id);
    const struct admitted disk = write_gate_admitted (d != NULL ? d->region.bdev : NULL);

    if (d != NULL && log->legs[i].identity.kind == IDENTITY_LABEL &&
        identity_is_same (&disk.identity, &log->legs[i].identity)) {
      record_set_hardware (record, names->identity, identity_text (&disk.hardware));
      size = MAX (size, dm_bdev_block_size (d->region.bdev));
      has_disk = true;
    }
    else
      keep_hardware (record, old, names->identity);
  }
  if (has_disk) {
    g_autofree char *value = g_strdup_printf ("%" G_GUINT64_FORMAT, size);

    record_set (record, RECORD_SECTOR_SIZE, value);
  }
}

/* With IDENTITY NULL the copy keeps its entry from OLD. */
static void
add_copy (struct record *record, const struct record *old, const char *path, sector_t sector,
          const char *identity)
{
  g_autofree char *id = spec_id (&(struct spec){ .absolute = (char *)path, .sector = sector });
  const char *known = record_identity (old, RECORD_COPY, id);

  if (identity != NULL || known != NULL)
    record_set_identity (record, RECORD_COPY, id, identity != NULL ? identity : known);
  if (identity == NULL)
    keep_hardware (record, old, known);
}

/* A configuration keeps naming a copy by its first location, and a labelled disk by its plain
 * device name.  So these entries are kept, too.
 */
static void
add_copies (const struct registry *r, struct record *record, const struct record *old)
{
  struct dm_log_copy_status copy;

  for (guint i = 0; i < r->named_logs->len; i++) {
    const struct spec *spec = r->named_logs->pdata[i];

    add_copy (record, old, spec->absolute, spec->sector, NULL);
    add_copy (record, old, spec->absolute, DISK_LABEL_LOG_SECTOR, NULL);
  }
  for (unsigned int i = 0; dm_log_get_copy (r->log, i, &copy); i++) {
    AUTO_HELD *d =
      copy.leg == NULL && !copy.on_server ? devices_hold (r->devices, copy.bdev) : NULL;

    if (d == NULL)
      continue;

    const struct admitted disk = write_gate_admitted (copy.bdev);
    const struct identity identity =
      bdev_whole (copy.bdev)->gate != NULL ? disk.identity : d->permit.seen;

    add_copy (record, old, d->spec->absolute, d->spec->sector, identity_text (&identity));
    if (identity.kind == IDENTITY_LABEL) {
      add_copy (record, old, d->spec->absolute, 0, identity.text);
      record_set_hardware (record, identity.text, identity_text (&disk.hardware));
    }
  }
}

/* Record the added files, and the disks that hold only a copy of the log, since the log forgets a
 * copy that is out of use.
 */
static void
add_awaited_copies (const struct registry *r, struct record *record, const struct record *old)
{
  record_remove (record, RECORD_COPY, NULL);
  FOR_EACH_DEVICE (struct device, d, r->devices, DEVICE_COPY) {
    g_autofree char *id = spec_id (d->spec);
    const struct identity known =
      d->region.bdev != NULL ? write_gate_admitted (d->region.bdev).identity : d->known;

    if (!d->is_added &&
        (known.kind != IDENTITY_LABEL || d->is_own || d->spec->sector != DISK_LABEL_LOG_SECTOR))
      continue;
    record_add (record, RECORD_COPY, d->id);
    if (d->region.bdev == NULL) {
      record_set_identity (record, RECORD_COPY, id, identity_text (&known));
      keep_hardware (record, old, known.text);
    }
  }
}

static void
add_members (const struct registry *r, struct record *record, const struct membership *log)
{
  g_autoptr (Record) old = record_copy (record);
  g_auto (GStrv) spares = record_values (old, RECORD_SPARE);

  record_forget_identities (record, RECORD_DISK);
  record_forget_identities (record, RECORD_COPY);
  for (char **spare = spares; *spare != NULL; spare++) {
    const char *label = record_identity (old, RECORD_SPARE, *spare);

    keep_hardware (record, old, label);
  }
  keep_hardware (record, old, identity_text (&r->expected));
  add_copies (r, record, old);
  add_awaited_copies (r, record, old);
  add_hardware (r, record, old, log);
}

unsigned int
registry_note_members (struct registry *r)
{
  g_autoptr (Membership) log = membership_of_log (r->log);
  g_autofree char *why = NULL;
  struct record *record = registry_begin (r);

  add_members (r, record, log);

  const uint64_t size = record_number (record, RECORD_SECTOR_SIZE, 0);

  if (!registry_end (r, record, &why))
    owner_debug (r->owner, "what the members are: %s", why);
  return size == DM_IO_PAGE_SIZE ? DM_IO_PAGE_SIZE : 0;
}

/*----------------------------------------------------------------------
 * The record and the file
 */

struct record *
registry_begin (struct registry *r)
{
  pthread_mutex_lock (&r->record_lock);
  return dm_log_record (r->log) ?: record_new ();
}

/* As record_room_make; NULL if RECORD fits as it is. */
static char **
make_room (const struct registry *r, struct record *record, const struct record *old)
{
  if (record_length (record) <= DM_LOG_MAX_ID)
    return NULL;

  g_autoptr (Membership) log = membership_of_log (r->log);
  g_autoptr (Record) present = record_new ();
  add_locations (r, present, log);
  return record_room_make (record, old, present);
}

/* With record_lock.  *LOSSES is set as by make_room. */
static bool
store (struct registry *r, struct record *record, const struct record *old, char ***losses,
       char **error)
{
  if (!record_room_check (record, old, error))
    return false;
  *losses = make_room (r, record, old);

  g_autofree char *text = record_format (record);
  const int err = -dm_log_set_record (r->log, text);
  if (err == ENOSPC)
    return refuse (error,
                   "with more than %d legs the log has no room for settings, spares and "
                   "retired legs",
                   DM_LOG_RECORD_LEGS);
  if (err == EDQUOT)
    return refuse (error,
                   "settings and spares cannot be recorded, as the file system of a copy of the "
                   "log is full; free some space there");
  if (err == ENAMETOOLONG)
    return refuse (error, "the log has no room for more settings and spares; remove a spare, "
                          "delete a snapshot, or forget a backup");
  return err == 0 || refuse (error, "that cannot be recorded, as the log cannot be written");
}

bool
registry_end (struct registry *r, struct record *record, char **error)
{
  g_autoptr (Record) old = dm_log_record (r->log);
  g_auto (GStrv) losses = NULL;
  const bool is_changed = record != NULL && !record_is_equivalent (record, old);
  const bool ok = !is_changed || store (r, record, old, &losses, error);

  pthread_mutex_unlock (&r->record_lock);
  record_free (record);
  if (is_changed && ok) /* the commit has woken the job before the new record showed */
    registry_wake (r);
  for (char **loss = losses; ok && loss != NULL && *loss != NULL; loss++)
    owner_error (r->owner, "%s", *loss);
  return ok;
}

/* With watch_lock.  WHY is NULL if the file is written. */
static void
report (struct registry *r, const char *why)
{
  g_autofree char *problem =
    why == NULL ? NULL :
                  g_strdup_printf ("state=%s: cannot be written: %s; until it can, a start may "
                                   "miss new members, or take outdated ones",
                                   r->path, why);

  if (problem != NULL && !r->failing)
    owner_error (r->owner, "%s", problem);
  if (r->mirror != NULL && (problem != NULL) != r->failing)
    dm_mirror_set_concern (r->mirror, DM_MIRROR_STATE_UNWRITABLE, problem);
  r->failing = why != NULL;
}

static uint64_t
watchdog_job (void *context)
{
  struct registry *r = context;

  pthread_mutex_lock (&r->watch_lock);
  if (r->overdue_at != 0 && clock_now () >= r->overdue_at) {
    r->overdue_at = 0;
    report (r, "its file system does not answer");
  }

  const uint64_t next = r->overdue_at != 0 ? r->overdue_at : JOB_NEVER;

  pthread_mutex_unlock (&r->watch_lock);
  return next;
}

static void
begin_write (struct registry *r)
{
  pthread_mutex_lock (&r->watch_lock);
  r->overdue_at = clock_now () + r->timeout;
  job_schedule (r->watchdog, r->overdue_at);
  pthread_mutex_unlock (&r->watch_lock);
}

static void
end_write (struct registry *r, const char *why)
{
  pthread_mutex_lock (&r->watch_lock);
  r->overdue_at = 0;
  report (r, why);
  pthread_mutex_unlock (&r->watch_lock);
}

/* Which sequence number the state file gets. */
enum occasion {
  IN_PASSING, /* one that may lag */
  AT_CHANGE,  /* the latest */
  AT_STOP,    /* that of the stop's own commit, even if that has failed */
};

/* Returns when the next write is due.  A failure is reported once. */
static uint64_t
write_file (struct registry *r, enum occasion occasion)
{
  g_autofree char *text = NULL, *why = NULL;
  struct dm_log_progress progress;
  uint64_t next;

  pthread_mutex_lock (&r->file_lock);
  progress = dm_log_progress (r->log);
  if (occasion != IN_PASSING || progress.in_sync != r->in_sync || clock_now () >= r->sequence_at) {
    r->sequence = progress.sequence;
    r->in_sync = progress.in_sync;
    r->sequence_at = clock_now () + SEQUENCE_NSEC;
  }
  next = r->sequence != progress.sequence ? r->sequence_at : JOB_NEVER;
  /* A start accepts a log that is one commit behind, which must not be a change of this server. */
  progress.sequence = r->sequence + (occasion == AT_STOP && progress.is_stuck);
  text = state_file_compose (r->log, progress);

  g_autofree char *mark = g_strconcat (STATE_FILE_VOLUME, dm_log_uuid (r->log), NULL);

  if (g_strcmp0 (text, r->written) != 0) {
    struct blocking_call *call = closer_call_begin (0);

    begin_write (r);
    if (write_gate_replace (r->path, mark, text, &why)) {
      g_free (r->written);
      r->written = g_steal_pointer (&text);
    }
    closer_call_end (call);
  }
  end_write (r, why);
  pthread_mutex_unlock (&r->file_lock);
  return why == NULL ? next : clock_now () + RETRY_NSEC;
}

static uint64_t
file_job (void *context)
{
  return write_file (context, IN_PASSING);
}

struct registry *
registry_new (struct volume *v, const struct application *a)
{
  const struct params *p = &v->params;
  const struct plan *plan = a->plan;
  struct registry *r = g_new (struct registry, 1);
  g_autoptr (Membership) membership = membership_of_log (v->log);
  g_autofree char *why = NULL;
  struct record *record;

  *r = (struct registry){ v->log,
                          &v->owner,
                          p->readonly ? NULL : p->state,
                          .timeout = (uint64_t)(p->timeout ?: DM_BDEV_TIMEOUT) * NSEC_PER_SEC,
                          .is_log_elsewhere = !plan->in_sidecars,
                          .devices = v->devices,
                          .named_logs = g_ptr_array_ref (a->given.logs) };
  pthread_mutex_init (&r->record_lock, NULL);
  pthread_mutex_init (&r->file_lock, NULL);
  pthread_mutex_init (&r->watch_lock, NULL);
  if (r->path != NULL) {
    r->job = job_new (v->scheduler, file_job, r);
    r->watchdog = job_new (v->scheduler, watchdog_job, r);
  }
  record = registry_begin (r);
  if (record_length (record) == 0)
    params_first_record (p, plan->log != NULL, record);
  if (plan->log != NULL)
    record_remove (record, RECORD_CREATE, NULL);
  if (plan->is_copy)
    record_disinherit (record, p->state != NULL ? p->name : NULL);
  else
    add_locations (r, record, membership);
  FOR_EACH_PLANNED (leg, plan->legs) {
    const struct inspection *seen = inspect (a->seen, leg->spec);
    g_autofree char *id = spec_id (leg->spec);

    add_location (record, id, leg->spec, &seen->identity);
    if (r->is_log_elsewhere)
      forget_former_location (record, membership, a->seen, seen);
  }
  if (!registry_end (r, record, &why))
    owner_message (r->owner, "%s", why);
  return r;
}

void
registry_update (struct registry *r)
{
  g_autoptr (Membership) log = membership_of_log (r->log);
  g_autofree char *why = NULL;
  struct record *record = registry_begin (r);

  add_locations (r, record, log);
  add_members (r, record, log);
  if (!registry_end (r, record, &why)) /* the next start records them; the cause is known */
    owner_debug (r->owner, "the places of the legs: %s", why);
  if (r->path != NULL)
    write_file (r, AT_CHANGE);
}

uint64_t
registry_named_copies (struct registry *r)
{
  g_autoptr (Record) record = dm_log_record (r->log);
  uint64_t set = 0;

  for (guint i = 0; i < r->named_logs->len; i++) {
    const struct spec *named = r->named_logs->pdata[i];
    g_autofree char *id = spec_id (named);
    const char *known = record_identity (record, RECORD_COPY, id);

    FOR_EACH_DEVICE (struct device, d, r->devices, DEVICE_COPY)
      if (strcmp (d->spec->absolute, named->absolute) == 0 ||
          (known != NULL && strcmp (known, d->permit.seen.text) == 0))
        set |= UINT64_C (1) << i;
  }
  return set;
}

void
registry_retire_copies (struct registry *r, uint64_t before)
{
  const uint64_t now = registry_named_copies (r);
  g_autofree char *why = NULL;
  struct record *record = registry_begin (r);

  for (guint i = 0; i < r->named_logs->len && r->path != NULL; i++)
    if ((before ^ now) >> i & 1)
      record_set_identity (record, RECORD_REMOVED,
                           ((const struct spec *)r->named_logs->pdata[i])->absolute,
                           now >> i & 1 ? NULL : "yes");
  if (!registry_end (r, record, &why))
    owner_error (r->owner, "the next start may use a removed copy of the log again: %s", why);
}

void
registry_report_to (struct registry *r, struct dm_mirror *mirror)
{
  if (r == NULL)
    return;
  pthread_mutex_lock (&r->watch_lock);
  r->mirror = mirror;
  pthread_mutex_unlock (&r->watch_lock);
}

void
registry_wake (struct registry *r)
{
  if (r->job != NULL)
    job_schedule (r->job, JOB_NOW);
}

void
registry_stop (struct registry *r)
{
  if (r == NULL || r->job == NULL)
    return;
  job_stop (r->job);
  if (r->written != NULL) /* else the start was refused */
    write_file (r, AT_STOP);
}

void
registry_free (struct registry *r)
{
  job_free (r->job);
  job_free (r->watchdog);
  pthread_mutex_destroy (&r->watch_lock);
  pthread_mutex_destroy (&r->file_lock);
  pthread_mutex_destroy (&r->record_lock);
  g_ptr_array_unref (r->named_logs);
  g_free (r->written);
  g_free (r);
}
