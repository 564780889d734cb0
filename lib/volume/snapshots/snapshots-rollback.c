/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* A rollback (B10).  The command verifies the snapshot and records the rollback.  The job of this
 * server, or of any later one, writes what differs.  Until then the volume has no users.
 */

#include <config.h>

#include <inttypes.h>

#include "volume/run.h"
#include "volume/snapshots/snapshots-private.h"

/* The term of a server that has ended in order, when no client could return. */
#define RECORD_NO_CLIENTS "no-clients"
#define RETRY_NSEC (5 * NSEC_PER_SEC)
/* The end of a connection is noticed a moment after its client has ended. */
#define LEAVING_NSEC NSEC_PER_SEC

/* VALUE NULL removes KEY. */
static bool
store (struct snapshots *s, const char *key, const char *value, char **error)
{
  char *record = registry_begin (s->v->registry);

  record_remove (&record, key, NULL);
  if (value != NULL)
    record_add (&record, key, value);
  return registry_end (s->v->registry, record, error);
}

static char *
recorded_name (const struct snapshots *s)
{
  g_autofree char *record = dm_log_record (s->v->log);

  return record_get (record, RECORD_ROLLBACK);
}

static void
show (struct snapshots *s, const char *failure)
{
  g_autofree char *name = recorded_name (s);
  g_autofree char *text =
    name == NULL ?
      NULL :
      g_strdup_printf ("the volume is not served until it is rolled back to snapshot '%s'%s%s",
                       name, failure != NULL ? ", which fails: " : "", failure ?: "");

  snapshots_set_text (s, &s->failure, failure);
  dm_mirror_set_concern (s->v->mirror, DM_MIRROR_ROLLING_BACK, text);
}

/* A client that was cut off before the oldest snapshot knows nothing that a rollback takes back. */
void
rollback_start (struct snapshots *s)
{
  const struct params *p = &s->v->params;
  g_autofree char *record = dm_log_record (s->v->log),
                  *last = g_strdup_printf ("%" PRIu64, claim_number (s->v->claim) - 1);
  const bool was_quiet = record_has (record, RECORD_NO_CLIENTS, last);

  if (record_has (record, RECORD_SNAPSHOT, NULL) && !was_quiet &&
      !record_has (record, RECORD_ROLLBACK, NULL))
    s->cut_off_until =
      clock_now () + (p->has_reconnect_window ? p->reconnect_window : VOLUME_RECONNECT_WINDOW_NSEC);

  if (!record_has (record, RECORD_ROLLBACK, NULL) &&
      !(dm_log_features (s->v->log) & DM_LOG_ROLLBACK))
    return;
  show (s, NULL);
  if (!p->readonly)
    job_schedule (s->roller, JOB_NOW);
}

void
rollback_stop (struct snapshots *s)
{
  g_autofree char *record = dm_log_record (s->v->log), *why = NULL;
  g_autofree char *term = g_strdup_printf ("%" PRIu64, claim_number (s->v->claim));

  if (record_has (record, RECORD_SNAPSHOT, NULL) && !s->v->params.readonly && s->users == 0 &&
      clock_now () >= s->cut_off_until && !claim_is_lost (s->v->claim) &&
      dm_log_may_read (s->v->log, 0, 0) && !store (s, RECORD_NO_CLIENTS, term, &why))
    owner_message (&s->v->owner, "a rollback will have to wait for reconnect-window=, as %s", why);
}

bool
snapshots_enter (struct snapshots *s, char **error)
{
  if (s == NULL)
    return true;
  pthread_mutex_lock (&s->lock);
  g_autofree char *name = recorded_name (s);
  const bool ok = !s->is_closed && name == NULL;
  s->users += ok;
  pthread_mutex_unlock (&s->lock);
  return ok ||
         refuse (error,
                 "the volume is being rolled back to a snapshot; 'dmioctl wait' waits for that");
}

void
snapshots_leave (struct snapshots *s)
{
  if (s == NULL)
    return;
  pthread_mutex_lock (&s->lock);
  s->users--;
  pthread_mutex_unlock (&s->lock);
}

/* False if there are users. */
static bool
set_closed (struct snapshots *s, bool is_closed)
{
  pthread_mutex_lock (&s->lock);
  const bool is_free = s->users == 0;
  s->is_closed = is_closed && is_free;
  pthread_mutex_unlock (&s->lock);
  return is_free;
}

/*----------------------------------------------------------------------
 * The job
 */

/* Damage in the volume counts as a difference, so a rollback cures it. */
static bool
volume_has (struct dm_mirror *m, struct extents extents, uint64_t index, uint64_t digest)
{
  const sector_t sector = index * extents.each, count = extents_sectors (extents, index);
  const uint64_t known = digest_by_sums (m, sector, count);
  g_autofree char *why = NULL;

  if (known != DIGEST_UNKNOWN && known != digest)
    return false;

  g_autofree struct extent *extent = extents_are_hole (m, sector, count) ?
                                       extent_of_zeroes (extents, index) :
                                       extent_read (m, extents, index, &why);
  return extent != NULL && extent->digest == digest && !extent_is_damaged (extent);
}

/* What the volume has grown by becomes zero. */
static bool
restore_extent (struct dm_mirror *m, struct point *p, struct extents extents, uint64_t index,
                unsigned int zero_flags, char **error)
{
  const struct extents old = p->label.header.extents;
  const sector_t count = extents_sectors (extents, index);
  const bool is_zero = index >= extents_count (old) || label_is_zero (&p->label, index);
  struct dm_io_result results[DM_IO_MAX_REGIONS];

  if (is_zero ? volume_has (m, extents, index, digest_of (NULL, count)) :
                count == extents_sectors (old, index) &&
                  volume_has (m, extents, index, p->label.digests[index]))
    return true;

  g_autofree void *data = is_zero ? NULL : g_malloc0 (extents_bytes (extents, index));
  const int err = is_zero ? 0 : point_get (p, index, data);
  if (err != 0)
    return refuse (error, "the snapshot cannot be read: %s", folder_strerror (err));
  return dm_mirror_write (m, is_zero ? DM_IO_WRITE_ZEROES : DM_IO_WRITE, is_zero ? zero_flags : 0,
                          data, index * extents.each, count, results) ||
         refuse (error, "the volume cannot be written; see whether its legs have room");
}

/* Zeroes come first, since they make room. */
static bool
restore (struct snapshots *s, struct point *p, char **error)
{
  struct dm_mirror *m = s->v->mirror;
  const struct extents extents = { dm_mirror_sectors (m), p->label.header.extents.each };
  const uint64_t n = extents_count (extents);
  const unsigned int losses = digest_losses (m);
  g_autofree char *record = dm_log_record (s->v->log);
  const unsigned int zero_flags = record_has (record, RECORD_THICK, NULL) ? DM_IO_NO_UNMAP : 0;
  struct dm_io_result results[DM_IO_MAX_REGIONS];
  struct dm_mirror_client client;

  for (uint64_t k = 0, left = extents.volume * DM_IO_SECTOR_SIZE; k < 2 * n; k++) {
    const uint64_t i = k % n;

    if ((i >= extents_count (p->label.header.extents) || label_is_zero (&p->label, i)) != (k < n))
      continue;
    if (!snapshots_may_go_on (s, error) || !restore_extent (m, p, extents, i, zero_flags, error))
      return false;
    __atomic_store_n (&s->left, left -= extents_bytes (extents, i), __ATOMIC_RELAXED);
  }

  /* The first flush may tell of a loss from before the rollback. */
  dm_mirror_client_init (m, &client);
  dm_mirror_flush (m, &client, results);
  const bool ok = dm_mirror_flush (m, &client, results) && losses == digest_losses (m);
  dm_mirror_client_end (m, &client);
  return ok || refuse (error, "the volume cannot be flushed");
}

bool
rollback_end (struct snapshots *s, char **error)
{
  dm_mirror_set_concern (s->v->mirror, DM_MIRROR_ROLLING_BACK, NULL);
  return store (s, RECORD_ROLLBACK, NULL, error) && (dm_log_set_rollback (s->v->log, false) == 0 ||
                                                     refuse (error, "the log cannot be written"));
}

/* Commands wait for one attempt. */
uint64_t
rollback_job (void *context)
{
  struct snapshots *s = context;

  pthread_mutex_lock (&s->command_lock);
  g_autofree char *name = recorded_name (s), *why = NULL;
  const struct catalog_entry e = snapshots_find (s, name, 0);
  g_autoptr (Point) p = name != NULL ? snapshots_open_entry (s, &e, &why) : NULL;
  const bool ok = (name == NULL || (p != NULL && restore (s, p, &why))) && rollback_end (s, &why);

  if (ok && name != NULL)
    notice (&s->v->owner.notices, NOTICE_ROLLED_BACK, -1, name,
            "the volume is rolled back to snapshot '%s'", name);
  show (s, why);
  pthread_mutex_unlock (&s->command_lock);
  return ok ? JOB_NEVER : clock_now () + RETRY_NSEC;
}

/*----------------------------------------------------------------------
 * The command
 */

/* A rollback that runs out of room leaves nothing to serve.  It needs room where it fills holes,
 * and where a leg shares its blocks with a snapshot.
 */
static bool
check_room (struct snapshots *s, const struct point *p, char **error)
{
  const struct extents extents = p->label.header.extents;
  g_autoptr (GArray) places = places_survey (s);
  uint64_t written = 0, filled = 0, freed = 0;

  for (uint64_t i = 0; i < extents_count (extents); i++) {
    const sector_t sector = i * extents.each, count = extents_sectors (extents, i);
    const uint64_t known = digest_by_sums (s->v->mirror, sector, count),
                   bytes = extents_bytes (extents, i);

    if (known != DIGEST_UNKNOWN ? known == p->label.digests[i] :
                                  volume_has (s->v->mirror, extents, i, p->label.digests[i]))
      continue;
    *(label_is_zero (&p->label, i) ? &freed : &written) += bytes;
    filled += extents_are_hole (s->v->mirror, sector, count) ? bytes : 0;
  }

  g_autoptr (GHashTable) taken = g_hash_table_new (NULL, NULL); /* bytes, by local file system */
  FOR_EACH_PLACE (place, places) {
    g_autoptr (Folder) f = place_open (s, place, false);
    struct folder_space space;
    uint64_t own;

    if (place->slot < 0 || !place->is_ready || folder_space (f, &space) != 0 ||
        folder_room (f, FOLDER_BASE, &own) != 0)
      continue;

    void *key = *place->location == '/' ? GSIZE_TO_POINTER (space.device) : place;
    const uint64_t needed =
      GPOINTER_TO_SIZE (g_hash_table_lookup (taken, key)) +
      (space.can_clone ? written - MIN (written, own) : filled - MIN (filled, freed));
    g_hash_table_insert (taken, key, GSIZE_TO_POINTER (needed));
    if (needed > space.free)
      return refuse (
        error,
        "the rollback needs about %" PRIu64
        " MiB more room at %s, so nothing was changed; free that, as by deleting later snapshots",
        ((needed - space.free) >> 20) + 1, place->location);
  }
  return true;
}

static bool
verify (struct snapshots *s, const char *name, char **error)
{
  const struct catalog_entry e = snapshots_find (s, name, 0);
  g_autoptr (Point) p = snapshots_open_entry (s, &e, error);
  g_autofree char *data = g_new (char, EXTENT_MAX_BYTES);

  for (uint64_t at = 0; p != NULL && at < point_size (p);) {
    const struct bdev_extent run =
      point_extent (p, MIN (EXTENT_MAX_BYTES, point_size (p) - at), at);
    const int err = run.zero ? 0 : point_read (p, data, run.length, at);

    if (err != 0)
      return refuse (
        error,
        "snapshot '%s' cannot be read near offset %" PRIu64
        ": %s; nothing was changed, and 'dmioctl create --salvage --from' copies the rest",
        name, at, folder_strerror (err));
    at += run.length;
  }
  return p != NULL && check_room (s, p, error);
}

static bool
close_to_users (struct snapshots *s, char **error)
{
  const uint64_t now = clock_now ();

  if (now < s->cut_off_until)
    return refuse (error,
                   "the last server may have cut off a client, which would go on as if nothing had "
                   "changed; end all clients, and try again in %" PRIu64
                   " seconds (reconnect-window=)",
                   (s->cut_off_until - now) / NSEC_PER_SEC + 1);
  for (; !set_closed (s, true); g_usleep (G_USEC_PER_SEC / 100))
    if (clock_now () > now + LEAVING_NSEC)
      return refuse (error, "a client is connected, or a backup or snapshot is being made; "
                            "'dmioctl status -v' shows them: end that first");
  return true;
}

/* The feature keeps earlier releases away, and the new run all devices (D1). */
bool
snapshots_roll_back (struct snapshots *s, const char *name, char **error)
{
  pthread_mutex_lock (&s->command_lock);
  const bool may_begin = close_to_users (s, error) && verify (s, name, error);
  const bool ok =
    may_begin &&
    (dm_log_set_rollback (s->v->log, true) == 0 || refuse (error, "the log cannot be written")) &&
    run_renew (s->v->run, error) && store (s, RECORD_ROLLBACK, name, error);

  if (may_begin) {
    show (s, NULL);
    job_schedule (s->roller, JOB_NOW);
  }
  set_closed (s, false);
  pthread_mutex_unlock (&s->command_lock);
  return ok;
}
