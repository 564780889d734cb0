/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Tells the next server which snapshots are being read (B11).  A job keeps a lease for each in the
 * record, so no reader waits for the log.  A lease needs no renewal: it has no end while its server
 * runs, and gets one when that stops, or from the next server.
 */

#include <config.h>

#include <inttypes.h>
#include <string.h>

#include "backup/reader-lease.h"
#include "config/record-room.h"
#include "volume/snapshots/snapshots-private.h"

/* No event tells that a device was detached. */
#define REVIEW_NSEC (5 * NSEC_PER_SEC)
/* The holder, unless the only reader is a device; then that is its host. */
#define ANY_READER "*"

struct lease {
  uint64_t id;
  uint64_t end_date; /* in seconds since 1970 */
  uint64_t end;      /* the same by clock_now */
  char holder[16];
};

struct snapshot_leases {
  struct job *job;
  GArray *inherited;                 /* struct lease; does not change */
  bool has_failed;                   /* the job's */
  snapshot_is_attached *is_attached; /* atomic; set once, after the next */
  char *host;
};

static uint64_t
date_now (void)
{
  return clock_date () / NSEC_PER_SEC;
}

/* A line is "END HOLDER".  Another host's clock cannot make the lease longer. */
static void
inherit (GArray *inherited, const struct record *record, const struct catalog_entry *e)
{
  const char *line = record_identity (record, RECORD_SNAPSHOT, catalog_files (e).stem);
  g_auto (GStrv) words = g_strsplit (line ?: "", " ", -1);
  const uint64_t now = date_now (), latest = now + READER_LEASE_SECONDS;

  if (g_strv_length (words) < 2)
    return;

  const uint64_t end = g_ascii_strtoull (words[0], NULL, 10) ?: latest;
  struct lease lease = { e->id, .end_date = CLAMP (end, now, latest) };
  lease.end = clock_now () + (lease.end_date - now) * NSEC_PER_SEC;
  g_strlcpy (lease.holder, words[1], sizeof lease.holder);
  g_array_append_val (inherited, lease);
}

/* This server sees for itself whether a device of its host is still there. */
static const struct lease *
find_inherited (const struct snapshot_leases *l, uint64_t id, uint64_t now)
{
  const bool sees_devices = __atomic_load_n (&l->is_attached, __ATOMIC_ACQUIRE) != NULL;

  for (guint i = 0; i < l->inherited->len; i++) {
    const struct lease *lease = &g_array_index (l->inherited, struct lease, i);

    if (lease->id == id && now < lease->end &&
        !(sees_devices && strcmp (lease->holder, l->host) == 0))
      return lease;
  }
  return NULL;
}

unsigned int
leases_seconds_left (struct snapshots *s, uint64_t id)
{
  const uint64_t now = clock_now ();
  const struct lease *lease = find_inherited (s->leases, id, now);

  return lease != NULL ? (lease->end - now) / NSEC_PER_SEC + 1 : 0;
}

/* NULL if E needs no lease.  One client of an attached snapshot is taken for its device. */
static char *
line_of (struct snapshots *s, const struct catalog_entry *e, uint64_t end_date)
{
  snapshot_is_attached *is_attached = __atomic_load_n (&s->leases->is_attached, __ATOMIC_ACQUIRE);
  const struct lease *old = find_inherited (s->leases, e->id, clock_now ());
  const unsigned int clients = readers_count (s, e->id);
  const bool has_device = is_attached != NULL && is_attached (s->v, e);

  if (has_device || clients > 0)
    return g_strdup_printf ("%" PRIu64 " %s", end_date,
                            has_device && clients <= 1 && old == NULL ? s->leases->host :
                                                                        ANY_READER);
  return old != NULL ? g_strdup_printf ("%" PRIu64 " %s", old->end_date, old->holder) : NULL;
}

/* True if any lease is left, or the log has not taken them. */
static bool
store (struct snapshots *s, uint64_t end_date)
{
  if (s->v->params.readonly || claim_is_lost (s->v->claim))
    return false;
  if (dm_log_is_cut_off (s->v->log))
    return true;

  struct record *record = registry_begin (s->v->registry);
  g_autoptr (GArray) catalog = catalog_read (record);
  g_autofree char *why = NULL;
  record_forget_identities (record, RECORD_SNAPSHOT);
  FOR_EACH_SNAPSHOT (e, catalog) {
    g_autofree char *line = catalog_is_readable (e) ? line_of (s, e, end_date) : NULL;

    if (line != NULL)
      record_set_identity (record, RECORD_SNAPSHOT, catalog_files (e).stem, line);
  }

  const bool has_any = record_has_identities (record, RECORD_SNAPSHOT);
  if (record_length (record) > DM_LOG_MAX_ID)
    record_room_trim (record);
  if (record_length (record) > DM_LOG_MAX_ID) {
    refuse (&why, "the log has no room; delete a snapshot");
    g_clear_pointer (&record, record_free);
  }

  const bool ok = registry_end (s->v->registry, record, &why) && why == NULL;
  if (!ok && !s->leases->has_failed)
    owner_message (&s->v->owner, "the next server will not know which snapshots are being read: %s",
                   why);
  s->leases->has_failed = !ok;
  return has_any || !ok;
}

static uint64_t
lease_job (void *snapshots)
{
  return store (snapshots, 0) ? clock_now () + REVIEW_NSEC : JOB_NEVER;
}

struct job *
leases_start (struct snapshots *s)
{
  g_autoptr (Record) record = dm_log_record (s->v->log);
  g_autoptr (GArray) catalog = catalog_read (record);

  s->leases = g_new0 (struct snapshot_leases, 1);
  s->leases->job = job_new (s->v->scheduler, lease_job, s);
  s->leases->inherited = g_array_new (FALSE, FALSE, sizeof (struct lease));
  FOR_EACH_SNAPSHOT (e, catalog)
    inherit (s->leases->inherited, record, e);
  return s->leases->job;
}

void
snapshots_watch_devices (struct snapshots *s, const char *host, snapshot_is_attached *is_attached)
{
  if (s == NULL)
    return;
  s->leases->host = g_strdup (host);
  __atomic_store_n (&s->leases->is_attached, is_attached, __ATOMIC_RELEASE);
  if (snapshots_exist (s))
    job_schedule (s->leases->job, JOB_NOW);
}

void
leases_stop (struct snapshots *s)
{
  job_stop (s->leases->job);
  if (snapshots_exist (s))
    store (s, date_now () + READER_LEASE_SECONDS);
}

void
leases_free (struct snapshot_leases *l)
{
  job_free (l->job);
  g_array_unref (l->inherited);
  g_free (l->host);
  g_free (l);
}
