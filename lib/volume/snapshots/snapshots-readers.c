/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Those who read a snapshot.  It stays for them (B11), and a job repairs the rot that they meet
 * (B12).  A client's point can outlive the volume, so it refers only to struct snapshot_readers.
 */

#include <config.h>

#include <string.h>

#include "volume/snapshots/snapshots-private.h"

struct rot_report {
  uint64_t id, offset;
};

struct snapshot_readers {
  pthread_mutex_t owner_lock; /* held while a client uses the next; before the repair lock */
  struct snapshots *owner;    /* NULL after the stop */

  pthread_mutex_t lock; /* owns the rest; a leaf */
  unsigned int refs;
  struct job *repairer, *leaser; /* NULL after the stop */
  GSList *clients;               /* the id of its snapshot, for each */
  uint64_t closed_id;            /* of the snapshot that is being deleted; or 0 */
  GArray *reports;               /* struct rot_report */
};

struct snapshot_reader {
  struct snapshot_readers *all;
  uint64_t id;
  bool is_client;
};

/*----------------------------------------------------------------------
 * Rot
 */

static bool
report_rot (void *reader, uint64_t offset)
{
  const struct snapshot_reader *r = reader;
  const struct rot_report report = { r->id, offset - offset % FOLDER_MAX_WORK };
  struct snapshot_readers *all = r->all;
  bool is_known = false;

  pthread_mutex_lock (&all->lock);
  for (guint i = all->reports->len; i-- > 0 && !is_known;)
    is_known =
      memcmp (&g_array_index (all->reports, struct rot_report, i), &report, sizeof report) == 0;
  if (!is_known && all->repairer != NULL) {
    g_array_append_val (all->reports, report);
    job_schedule (all->repairer, JOB_NOW);
  }
  pthread_mutex_unlock (&all->lock);
  return r->is_client;
}

static GArray *
new_reports (void)
{
  return g_array_new (FALSE, FALSE, sizeof (struct rot_report));
}

void
readers_repair (struct snapshots *s)
{
  struct snapshot_readers *all = s->readers;

  pthread_mutex_lock (&s->repair_lock);
  pthread_mutex_lock (&all->lock);
  g_autoptr (GArray) reports = all->reports;
  all->reports = new_reports ();
  pthread_mutex_unlock (&all->lock);
  for (guint i = 0; i < reports->len; i++) {
    const struct rot_report *report = &g_array_index (reports, struct rot_report, i);

    copies_repair_at (s, report->id, report->offset);
  }
  pthread_mutex_unlock (&s->repair_lock);
}

/* Just after a start, nobody has searched the directories yet. */
static void
await_survey (struct snapshots *s)
{
  pthread_mutex_lock (&s->lock);
  const bool is_due = s->places == NULL;
  pthread_mutex_unlock (&s->lock);
  if (is_due)
    g_array_unref (places_survey (s));
}

static char **
recover (void *reader)
{
  struct snapshot_readers *all = ((struct snapshot_reader *)reader)->all;
  char **locations = NULL;

  pthread_mutex_lock (&all->owner_lock);
  if (all->owner != NULL) {
    readers_repair (all->owner);
    await_survey (all->owner);
    locations = places_locations (all->owner);
  }
  pthread_mutex_unlock (&all->owner_lock);
  return locations;
}

static uint64_t
repair_job (void *snapshots)
{
  readers_repair (snapshots);
  return JOB_NEVER;
}

bool
snapshots_repair (struct snapshots *s, const char *at, char **error)
{
  g_auto (GStrv) words = g_strsplit (at, ":", 2);
  const struct catalog_entry e = snapshots_find (s, words[0] ?: "", 0);
  guint64 offset;

  if (!catalog_is_readable (&e) || words[1] == NULL ||
      !g_ascii_string_to_unsigned (words[1], 10, 0, e.sectors * DM_IO_SECTOR_SIZE - 1, &offset,
                                   NULL))
    return refuse (
      error, "%s: is not NAME:OFFSET within a complete snapshot; see 'dmioctl snapshot list'", at);
  report_rot (&(struct snapshot_reader){ s->readers, .id = e.id }, offset);
  readers_repair (s);
  return true;
}

/*----------------------------------------------------------------------
 * Readers
 */

void
readers_start (struct snapshots *s)
{
  s->readers = g_new (struct snapshot_readers, 1);
  *s->readers = (struct snapshot_readers){ .owner = s,
                                           .refs = 1,
                                           .repairer = job_new (s->v->scheduler, repair_job, s),
                                           .leaser = leases_start (s),
                                           .reports = new_reports () };
  pthread_mutex_init (&s->readers->owner_lock, NULL);
  pthread_mutex_init (&s->readers->lock, NULL);

  g_autoptr (Record) record = dm_log_record (s->v->log);
  if (record_has_identities (record, RECORD_SNAPSHOT))
    job_schedule (s->readers->leaser, JOB_NOW);
}

void
readers_stop (struct snapshots *s)
{
  pthread_mutex_lock (&s->readers->owner_lock);
  s->readers->owner = NULL;
  pthread_mutex_unlock (&s->readers->owner_lock);
  pthread_mutex_lock (&s->readers->lock);
  struct job *repairer = g_steal_pointer (&s->readers->repairer);
  s->readers->leaser = NULL;
  pthread_mutex_unlock (&s->readers->lock);
  job_free (repairer);
  readers_repair (s);
}

void
readers_unref (struct snapshot_readers *all)
{
  pthread_mutex_lock (&all->lock);
  const bool is_last = --all->refs == 0;
  pthread_mutex_unlock (&all->lock);
  if (!is_last)
    return;
  pthread_mutex_destroy (&all->owner_lock);
  pthread_mutex_destroy (&all->lock);
  g_array_unref (all->reports);
  g_free (all);
}

static void
end_reader (void *reader)
{
  g_autofree struct snapshot_reader *r = reader;

  pthread_mutex_lock (&r->all->lock);
  if (r->is_client)
    r->all->clients = g_slist_remove (r->all->clients, GSIZE_TO_POINTER (r->id));
  if (r->is_client && r->all->leaser != NULL)
    job_schedule (r->all->leaser, JOB_NOW);
  pthread_mutex_unlock (&r->all->lock);
  readers_unref (r->all);
}

struct point *
readers_open (struct snapshots *s, uint64_t id, bool is_client, char **error)
{
  g_auto (GStrv) locations = places_locations (s);
  struct snapshot_readers *all = s->readers;
  struct snapshot_reader *r = g_new (struct snapshot_reader, 1);

  *r = (struct snapshot_reader){ all, id, is_client };
  pthread_mutex_lock (&all->lock);
  const bool is_closed = is_client && id == all->closed_id;
  all->refs++;
  if (is_client)
    all->clients = g_slist_prepend (all->clients, GSIZE_TO_POINTER (id));
  if (is_client && all->leaser != NULL)
    job_schedule (all->leaser, JOB_NOW);
  pthread_mutex_unlock (&all->lock);

  const struct catalog_entry e = snapshots_find (s, NULL, is_closed ? 0 : id);
  return catalog_open (&e, locations,
                       (struct catalog_reader){ s->timeout, false, report_rot,
                                                is_client ? recover : NULL, end_reader,
                                                .context = r },
                       error);
}

unsigned int
readers_count (struct snapshots *s, uint64_t id)
{
  unsigned int n = 0;

  pthread_mutex_lock (&s->readers->lock);
  for (const GSList *client = s->readers->clients; client != NULL; client = client->next)
    n += GPOINTER_TO_SIZE (client->data) == id;
  pthread_mutex_unlock (&s->readers->lock);
  return n;
}

/* 'create --from' reads the images itself. */
static bool
is_pinned (struct snapshots *s, const GArray *places, const struct catalog_entry *e)
{
  FOR_EACH_PLACE (p, places) {
    g_autoptr (Folder) f = place_open (s, p, true);

    if (p->is_listed && place_has (p, e) && folder_is_pinned (f, e->id))
      return true;
  }
  return false;
}

static bool
close_to_clients (struct snapshot_readers *all, uint64_t id)
{
  pthread_mutex_lock (&all->lock);
  const bool is_free = g_slist_find (all->clients, GSIZE_TO_POINTER (id)) == NULL;
  all->closed_id = is_free ? id : 0;
  pthread_mutex_unlock (&all->lock);
  return is_free;
}

bool
readers_exclude (struct snapshots *s, const struct catalog_entry *e)
{
  g_autoptr (GArray) places = places_survey (s);
  const uint64_t deadline = clock_now () + LEAVING_NSEC;

  for (; is_pinned (s, places, e) || !close_to_clients (s->readers, e->id);
       g_usleep (G_USEC_PER_SEC / 20))
    if (clock_now () > deadline)
      return false;
  return true;
}

void
readers_admit (struct snapshots *s)
{
  close_to_clients (s->readers, 0);
}
