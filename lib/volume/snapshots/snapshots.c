/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The life of the module, its status, and the deletion of snapshots. */

#include <config.h>

#include <inttypes.h>
#include <string.h>

#include "config/record-room.h"
#include "volume/snapshots/snapshots-private.h"

GArray *
snapshots_catalog (const struct snapshots *s)
{
  g_autoptr (Record) record = dm_log_record (s->v->log);

  return catalog_read (record);
}

struct catalog_entry
snapshots_find (const struct snapshots *s, const char *name, uint64_t id)
{
  g_autoptr (Record) record = dm_log_record (s->v->log);

  return catalog_find (record, name, id);
}

bool
snapshots_set_state (struct snapshots *s, uint64_t id, enum catalog_state state, char **error)
{
  struct record *record = registry_begin (s->v->registry);
  struct catalog_entry e = catalog_find (record, NULL, id);
  const bool exists =
    state == CATALOG_NONE || (e.state != CATALOG_NONE && e.state != CATALOG_DELETED);

  if (exists && e.state != state) {
    e.state = state;
    catalog_write (record, &e);
  }
  return registry_end (s->v->registry, record, error) &&
         (exists || refuse (error, "it was deleted"));
}

void
snapshots_set_text (struct snapshots *s, char **field, const char *text)
{
  pthread_mutex_lock (&s->lock);
  g_free (*field);
  *field = g_strdup (text);
  pthread_mutex_unlock (&s->lock);
}

bool
snapshots_exist (const struct snapshots *s)
{
  g_autoptr (Record) record = s != NULL ? dm_log_record (s->v->log) : NULL;

  return record_has (record, RECORD_SNAPSHOT, NULL);
}

bool
snapshots_is_making (struct snapshots *s)
{
  pthread_mutex_lock (&s->lock);
  const bool is = s->making_id != 0;
  pthread_mutex_unlock (&s->lock);
  return is;
}

struct backup_header
snapshots_header (const struct snapshots *s, const struct catalog_entry *e)
{
  struct backup_header h = catalog_header (e);

  h.flags |= dm_mirror_block_size (s->v->mirror) == DM_IO_PAGE_SIZE ? BACKUP_HAS_4K_SECTORS : 0;
  g_strlcpy (h.uuid, dm_log_uuid (s->v->log), sizeof h.uuid);
  g_strlcpy (h.name, s->v->params.name ?: "", sizeof h.name);
  return h;
}

bool
snapshots_may_go_on (const struct snapshots *s, char **error)
{
  return (!__atomic_load_n (&s->is_stopping, __ATOMIC_RELAXED) && !claim_is_lost (s->v->claim)) ||
         refuse (error, "the server is ending");
}

bool
snapshots_is_abandoned (const struct volume_change *change)
{
  return change != NULL && change->is_abandoned != NULL && change->is_abandoned (change);
}

struct snapshots *
snapshots_new (struct volume *v)
{
  struct snapshots *s = g_new (struct snapshots, 1);

  *s = (struct snapshots){
    v,
    v->params.timeout ?: DM_BDEV_TIMEOUT,
    job_new (v->scheduler, make_job, s),
    job_new (v->scheduler, copies_job, s),
    job_new (v->scheduler, rollback_job, s),
    .rooms = g_hash_table_new (NULL, NULL),
    .merged = g_hash_table_new_full (g_str_hash, g_str_equal, g_free, NULL),
    .verified = g_hash_table_new_full (g_str_hash, g_str_equal, g_free, g_free),
    .unverifiable = g_hash_table_new_full (g_str_hash, g_str_equal, g_free, NULL),
  };
  pthread_mutex_init (&s->command_lock, NULL);
  pthread_mutex_init (&s->repair_lock, NULL);
  pthread_mutex_init (&s->survey_lock, NULL);
  pthread_mutex_init (&s->lock, NULL);
  readers_start (s);
  rollback_start (s);
  return s;
}

void
snapshots_interrupt (struct snapshots *s)
{
  if (s != NULL)
    __atomic_store_n (&s->is_stopping, true, __ATOMIC_RELAXED);
}

void
snapshots_stop (struct snapshots *s)
{
  if (s == NULL)
    return;
  snapshots_interrupt (s);
  job_stop (s->maker);
  make_job (s); /* gives up one that the job has not begun */
  job_stop (s->copier);
  job_stop (s->roller);
  readers_stop (s);
  leases_stop (s);
  copies_end_scrub (s);
  rollback_stop (s);
}

void
snapshots_free (struct snapshots *s)
{
  job_free (s->maker);
  job_free (s->copier);
  job_free (s->roller);
  readers_unref (s->readers);
  leases_free (s->leases);
  pthread_mutex_destroy (&s->command_lock);
  pthread_mutex_destroy (&s->repair_lock);
  pthread_mutex_destroy (&s->survey_lock);
  pthread_mutex_destroy (&s->lock);
  g_clear_pointer (&s->places, g_array_unref);
  g_hash_table_destroy (s->rooms);
  g_hash_table_destroy (s->merged);
  g_hash_table_destroy (s->verified);
  g_hash_table_destroy (s->unverifiable);
  g_free (s->failure);
  g_free (s->copy_failure);
  g_free (s);
}

struct point *
snapshots_open_entry (struct snapshots *s, const struct catalog_entry *e, char **error)
{
  g_auto (GStrv) locations = places_locations (s);

  return catalog_open (e, locations, (struct catalog_reader){ .timeout = s->timeout }, error);
}

struct point *
snapshots_open (struct snapshots *s, const char *stem, char **error)
{
  const char *dot = strrchr (stem, '.');
  const struct catalog_entry e = s != NULL && dot != NULL ?
                                   snapshots_find (s, NULL, g_ascii_strtoull (dot + 1, NULL, 16)) :
                                   (struct catalog_entry){ 0 };

  if (e.state != CATALOG_NONE && strcmp (catalog_files (&e).stem, stem) == 0)
    return readers_open (s, e.id, true, error);
  refuse (error, "there is no such snapshot; 'dmioctl uri MIRROR@SNAPSHOT' prints the URI of one");
  return NULL;
}

/* On btrfs, the log itself may need the room of the snapshot. */
static bool
record_deletion (struct snapshots *s, const struct catalog_entry *e, char **error)
{
  g_autofree char *why = NULL;

  if (snapshots_set_state (s, e->id, CATALOG_DELETED, &why))
    return true;
  if (!places_remove (s, e))
    return refuse (error, "%s", why);
  if (snapshots_set_state (s, e->id, CATALOG_DELETED, NULL))
    return true;
  notice (&s->v->owner.notices, NOTICE_SNAPSHOT_DELETED, -1, e->name,
          "snapshot '%s' is deleted beside the full legs, but is still listed", e->name);
  return refuse (error, "its room is freed, but %s; repeat this when the legs are back", why);
}

static bool
exclude_readers (struct snapshots *s, const struct catalog_entry *e, char **error)
{
  const unsigned int seconds = leases_seconds_left (s, e->id);

  if (seconds > 0)
    return refuse (error,
                   "snapshot '%s' is being read by a client or device of an earlier server, which "
                   "may return; try again in %u seconds, or say --force",
                   e->name, seconds);
  return readers_exclude (s, e) || refuse (error,
                                           "snapshot '%s' is being read; end its client, device or "
                                           "'dmioctl create --from' first, or say --force",
                                           e->name);
}

static bool
delete_locked (struct snapshots *s, struct volume_change *change, char **error)
{
  const char *name = change->what;
  struct command_context *cmd = &change->cmd;
  g_autoptr (Record) record = dm_log_record (s->v->log);
  const struct catalog_entry e = catalog_find (record, name, 0);
  const bool is_needed = record_has (record, RECORD_ROLLBACK, name);

  if (e.state == CATALOG_NONE)
    return refuse_as (&cmd->refusal, REFUSAL_NOT_FOUND, error,
                      "there is no snapshot '%s'; see 'dmioctl snapshot list'", name);
  if (is_needed && !cmd->overwrite)
    return refuse_as (&cmd->refusal, REFUSAL_IN_USE, error,
                      "the volume is being rolled back to it; mend what keeps that from "
                      "ending, or say --force to serve the volume half rolled back");
  if (!cmd->overwrite && !exclude_readers (s, &e, change->by_rule ? NULL : error)) {
    cmd->refusal = REFUSAL_IN_USE;
    return change->by_rule;
  }
  if ((is_needed && !rollback_end (s, error)) || !record_deletion (s, &e, error))
    return false;
  notice (&s->v->owner.notices, NOTICE_SNAPSHOT_DELETED, -1, name, "snapshot '%s' is deleted",
          name);
  g_array_unref (places_survey (s));
  if (snapshots_find (s, NULL, e.id).state != CATALOG_NONE)
    remark (&s->v->owner, cmd, G_LOG_LEVEL_MESSAGE,
            "some files of snapshot '%s' may be left; they are removed later, when their place "
            "answers, or by 'dmioctl machine prune' from a retired replica",
            name);
  job_schedule (s->copier, JOB_NOW);
  return true;
}

bool
snapshots_delete (struct snapshots *s, struct volume_change *change, char **error)
{
  if (!snapshots_lock_commands (s, error))
    return false;

  const bool ok = delete_locked (s, change, error);
  readers_admit (s);
  pthread_mutex_unlock (&s->command_lock);
  return ok;
}

void
snapshots_measure (struct snapshots *s)
{
  g_autoptr (GArray) places = places_survey (s), catalog = snapshots_catalog (s);
  g_autoptr (Record) record = dm_log_record (s->v->log);
  g_autofree char *text = NULL;
  GHashTable *rooms = g_hash_table_new (NULL, NULL);
  const char *largest = NULL;
  uint64_t most = 0, room;

  FOR_EACH_PLACE (p, places) {
    g_autoptr (Folder) f = place_open (s, p, false);

    FOR_EACH_SNAPSHOT (e, catalog) {
      if (!place_has (p, e) || folder_room (f, catalog_files (e).image, 0, 0, &room) != 0)
        continue;
      if (room >= GPOINTER_TO_SIZE (g_hash_table_lookup (rooms, GSIZE_TO_POINTER (e->id))))
        g_hash_table_insert (rooms, GSIZE_TO_POINTER (e->id), GSIZE_TO_POINTER (room));
      if (!p->is_low || record_has (record, RECORD_ROLLBACK, e->name))
        continue;
      if (largest == NULL || room > most)
        largest = e->name;
      most = MAX (most, room);
    }
  }
  pthread_mutex_lock (&s->lock);
  g_hash_table_destroy (s->rooms);
  s->rooms = rooms;
  pthread_mutex_unlock (&s->lock);
  if (largest != NULL)
    text = g_strdup_printf ("; or delete a snapshot, of which '%s' is the largest", largest);
  dm_mirror_set_concern (s->v->mirror, DM_MIRROR_SPACE_ADVICE, text);
}

void
snapshots_refresh (struct snapshots *s)
{
  __atomic_store_n (&s->is_search_due, true, __ATOMIC_RELAXED);
  snapshots_measure (s);
  job_schedule (s->copier, JOB_NOW);
}

/* Locked. */
static struct snapshot_status
status_of (const struct snapshots *s, const struct catalog_entry *e)
{
  struct snapshot_status status = { *e, "whole",
                                    s->places != NULL ? places_count (s->places, e) : 0, -1 };
  void *room;

  if (e->id == s->making_id)
    status.state = "making";
  else if (!catalog_is_readable (e))
    status.state = "incomplete";
  else if (status.copies == 0 && s->places != NULL)
    status.state = "missing";
  else if (e->state == CATALOG_DAMAGED)
    status.state = "damaged";
  if (g_hash_table_lookup_extended (s->rooms, GSIZE_TO_POINTER (e->id), NULL, &room))
    status.room = GPOINTER_TO_SIZE (room);
  return status;
}

struct snapshots_status
snapshots_get_status (struct snapshots *s)
{
  struct snapshots_status status = { g_array_new (FALSE, FALSE, sizeof (struct snapshot_status)),
                                     .locations =
                                       s != NULL ? places_locations (s) : g_new0 (char *, 1) };

  if (s == NULL)
    return status;

  g_autoptr (GArray) places = places_get (s);
  pthread_mutex_lock (&s->lock); /* first, so that a snapshot that has just been made is whole */
  g_autoptr (Record) record = dm_log_record (s->v->log);
  g_autoptr (GArray) catalog = catalog_read (record);
  FOR_EACH_SNAPSHOT (e, catalog) {
    const struct snapshot_status each = status_of (s, e);

    if (e->state != CATALOG_DELETED)
      g_array_append_val (status.list, each);
    FOR_EACH_PLACE (p, places)
      status.to_copy +=
        p->is_ready && place_lacks (p, e) && (each.copies > 0 || s->places == NULL) ?
          e->sectors * DM_IO_SECTOR_SIZE :
          0;
  }
  status.failure = g_strdup (s->failure);
  status.rollback = g_strdup (record_get (record, RECORD_ROLLBACK) ?: s->ending);
  pthread_mutex_unlock (&s->lock);

  status.is_full = status.list->len > 0 && record_room_is_full (record);

  const uint64_t copied = __atomic_load_n (&s->copied, __ATOMIC_RELAXED);
  status.to_copy -= copied < status.to_copy ? copied : 0;
  status.to_verify = __atomic_load_n (&s->to_verify, __ATOMIC_RELAXED);
  status.verified = __atomic_load_n (&s->verified_bytes, __ATOMIC_RELAXED);
  status.left = __atomic_load_n (&s->left, __ATOMIC_RELAXED);
  return status;
}

void
snapshots_status_clear (struct snapshots_status *status)
{
  g_array_unref (status->list);
  g_strfreev (status->locations);
  g_free (status->rollback);
  g_free (status->failure);
}
