/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <errno.h>
#include <pthread.h>
#include <string.h>

#include "base/clock.h"
#include "inspect/identity.h"
#include "config/record.h"
#include "volume/registry.h"
#include "inspect/state-file.h"

#define RETRY_NSEC (10 * NSEC_PER_SEC)
/* The file is not written more often only because the log has a new sequence number. */
#define SEQUENCE_NSEC (30 * NSEC_PER_SEC)

struct registry {
  struct dm_log *log;
  const struct volume_owner *owner;
  const char *path; /* of the state file, or NULL */
  struct job *job;  /* if there is one */
  bool is_log_elsewhere;

  /* Either comes before the lock of the log; nobody holds both. */
  pthread_mutex_t record_lock;    /* from registry_begin to registry_end */
  pthread_mutex_t file_lock;      /* owns the rest; held while the file is written */
  char *written;                  /* its text, or NULL */
  uint64_t sequence, sequence_at; /* in it; and when that may change next */
  bool failing;
};

static void
add_place (char **record, const char *id, const char *identity)
{
  AUTO_SPEC *spec = spec_parse_region (id, NULL);
  g_autofree char *disk = spec != NULL ? spec_quote (spec->absolute, "") : NULL;

  record_add_place (record, id);
  if (disk != NULL && identity_is (identity, IDENTITY_LABEL))
    record_add_place (record, disk);
}

static void
add_places (const struct registry *r, char **record)
{
  struct dm_log_leg leg;

  for (unsigned int i = 0; dm_log_next_leg (r->log, &i, &leg); i++) {
    g_autofree char *with = record_place_with (leg.id, leg.identity);

    add_place (record, leg.id, leg.identity);
    if (r->is_log_elsewhere && identity_is (leg.identity, IDENTITY_FILE))
      record_add_place (record, with);
  }
}

static bool
has_twins (struct dm_log *log)
{
  struct dm_log_leg a, b;

  for (unsigned int i = 0; dm_log_next_leg (log, &i, &a); i++)
    for (unsigned int k = i + 1; dm_log_next_leg (log, &k, &b); k++)
      if (same_identity (a.identity, b.identity))
        return true;
  return false;
}

/* A file that has been renamed to ID has left no twin behind. */
static void
forget_former_place (const struct registry *r, char **record, const char *id, const char *identity)
{
  struct dm_log_leg leg;

  for (unsigned int i = 0; dm_log_next_leg (r->log, &i, &leg); i++)
    if (same_identity (leg.identity, identity) && !spec_ids_meet (leg.id, id)) {
      AUTO_SPEC *place = spec_parse_region (leg.id, NULL);
      g_autofree char *there = place != NULL ? identity_of (place) : NULL;
      g_autofree char *with = record_place_with (leg.id, leg.identity);

      if (!same_identity (there, identity))
        record_remove_place (record, with);
    }
}

char *
registry_begin (struct registry *r)
{
  pthread_mutex_lock (&r->record_lock);
  return dm_log_record (r->log);
}

bool
registry_end (struct registry *r, char *record, char **error)
{
  g_autofree char *new = record, *old = dm_log_record (r->log);
  const int err = new == NULL || g_strcmp0 (new, old) == 0 ? 0 : -dm_log_set_record (r->log, new);

  pthread_mutex_unlock (&r->record_lock);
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
    return refuse (
      error,
      "the log has no room for more settings and spares; remove a spare, or forget a backup");
  return err == 0 || refuse (error, "that cannot be recorded, as the log cannot be written");
}

/* Returns when it is due again.  A failure is reported once.  EXACTLY: with the latest sequence. */
static uint64_t
write_file (struct registry *r, bool exactly)
{
  g_autofree char *text = NULL, *why = NULL;
  struct dm_log_progress progress;
  uint64_t next;

  pthread_mutex_lock (&r->file_lock);
  progress = dm_log_progress (r->log);
  if (exactly || clock_now () >= r->sequence_at) {
    r->sequence = progress.sequence;
    r->sequence_at = clock_now () + SEQUENCE_NSEC;
  }
  next = r->sequence != progress.sequence ? r->sequence_at : JOB_NEVER;
  progress.sequence = r->sequence;
  text = state_file_compose (r->log, progress);
  if (g_strcmp0 (text, r->written) != 0 && state_file_write (r->path, text, &why)) {
    g_free (r->written);
    r->written = g_steal_pointer (&text);
  }
  if (why != NULL && !r->failing)
    owner_error (r->owner, "%s; until it can, a start may miss new members, or take outdated ones",
                 why);
  r->failing = why != NULL;
  pthread_mutex_unlock (&r->file_lock);
  return why == NULL ? next : clock_now () + RETRY_NSEC;
}

static uint64_t
file_job (void *context)
{
  return write_file (context, false);
}

struct registry *
registry_new (struct dm_log *log, const struct params *p, bool is_copy, struct scheduler *scheduler,
              const struct volume_owner *owner)
{
  struct registry *r = g_new (struct registry, 1);
  g_autofree char *why = NULL;
  char *record;

  *r = (struct registry){
    .log = log, .owner = owner, .path = p->state, .is_log_elsewhere = p->num_logs > 0
  };
  pthread_mutex_init (&r->record_lock, NULL);
  pthread_mutex_init (&r->file_lock, NULL);
  if (r->path != NULL)
    r->job = job_new (scheduler, file_job, r);
  record = registry_begin (r);
  if (record == NULL) {
    params_record (p, &record);
    record_remove (&record, "resync-rate", NULL); /* mostly meant for the resync at hand */
  }
  if (is_copy)
    record_disinherit (&record);
  else
    add_places (r, &record);
  for (unsigned int i = 0; i < p->num_regions; i++) {
    g_autofree char *id = spec_id (p->regions[i]), *identity = identity_of (p->regions[i]);

    add_place (&record, id, identity);
    if (r->is_log_elsewhere && !has_twins (log))
      forget_former_place (r, &record, id, identity);
  }
  if (!registry_end (r, record, &why))
    owner_message (owner, "%s", why);
  return r;
}

void
registry_update (struct registry *r)
{
  g_autofree char *why = NULL;
  char *record = registry_begin (r);

  add_places (r, &record);
  if (!registry_end (r, record, &why)) /* the next start records them; the cause is known */
    owner_debug (r->owner, "the places of the legs: %s", why);
  if (r->path != NULL)
    write_file (r, true);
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
    write_file (r, true);
}

void
registry_free (struct registry *r)
{
  if (r == NULL)
    return;
  job_free (r->job);
  pthread_mutex_destroy (&r->file_lock);
  pthread_mutex_destroy (&r->record_lock);
  g_free (r->written);
  g_free (r);
}
