/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* A rollback (B10).  The command verifies what it needs and records the rollback.  The job of this
 * server, or of any later one, writes what differs.  Until then the volume has no users.
 */

#include <config.h>

#include <inttypes.h>
#include <string.h>

#include "volume/run.h"
#include "volume/snapshots/snapshots-private.h"

#define RETRY_NSEC (5 * NSEC_PER_SEC)
/* So long a command waits for a rollback that makes no progress. */
#define STALL_NSEC (60 * NSEC_PER_SEC)

/* VALUE NULL removes KEY. */
static bool
store (struct snapshots *s, enum record_key key, const char *value, char **error)
{
  struct record *record = registry_begin (s->v->registry);

  record_set (record, key, value);
  return registry_end (s->v->registry, record, error);
}

static char *
recorded_name (const struct snapshots *s)
{
  g_autoptr (Record) record = dm_log_record (s->v->log);

  return g_strdup (record_get (record, RECORD_ROLLBACK));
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
static void
expect_return (struct snapshots *s)
{
  const struct params *p = &s->v->params;
  g_autoptr (Record) record = dm_log_record (s->v->log);

  pthread_mutex_lock (&s->lock);
  if (record_has (record, RECORD_SNAPSHOT, NULL))
    s->cut_off_until =
      clock_now () + (p->has_reconnect_window ? p->reconnect_window : VOLUME_RECONNECT_WINDOW_NSEC);
  pthread_mutex_unlock (&s->lock);
}

/* Starts skip term numbers, and claims use some up.  A majority shows which server was the last. */
static bool
was_quiet (const struct snapshots *s, const struct record *record)
{
  const char *text = record_get (record, RECORD_NO_CLIENTS);
  const uint64_t own = claim_number (s->v->claim);
  const uint64_t last = dm_log_is_vouched (s->v->log) ? dm_log_previous_term (s->v->log) : own - 1;
  const uint64_t quiet = text != NULL ? g_ascii_strtoull (text, NULL, 10) : own;

  return last <= quiet && quiet < own;
}

void
rollback_start (struct snapshots *s)
{
  const struct params *p = &s->v->params;
  g_autoptr (Record) record = dm_log_record (s->v->log);

  if (!was_quiet (s, record) && !record_has (record, RECORD_ROLLBACK, NULL))
    expect_return (s);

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
  g_autoptr (Record) record = dm_log_record (s->v->log);
  g_autofree char *why = NULL;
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

/* A local program has no link that could break, unless it is a proxy (limit 14). */
void
snapshots_leave_client (struct snapshots *s, bool is_local)
{
  if (s != NULL && (!is_local || s->v->params.has_reconnect_window))
    expect_return (s);
  snapshots_leave (s);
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

/* Whoever waits for the health finds clients admitted, and whoever waits for the status finds the
 * health changed.
 */
bool
rollback_end (struct snapshots *s, char **error)
{
  g_autofree char *name = recorded_name (s);

  snapshots_set_text (s, &s->ending, name);
  const bool is_stored = store (s, RECORD_ROLLBACK, NULL, error);
  if (is_stored)
    dm_mirror_set_concern (s->v->mirror, DM_MIRROR_ROLLING_BACK, NULL);
  snapshots_set_text (s, &s->ending, NULL);
  return is_stored && (dm_log_set_rollback (s->v->log, false) == 0 ||
                       refuse (error, "the log cannot be written"));
}

bool
snapshots_lock_commands (struct snapshots *s, char **error)
{
  uint64_t left = 0, moved_at = clock_now ();

  for (; pthread_mutex_trylock (&s->command_lock) != 0; g_usleep (G_USEC_PER_SEC / 100)) {
    g_autofree char *name = recorded_name (s);
    const uint64_t before = left;

    left = __atomic_load_n (&s->left, __ATOMIC_RELAXED);
    if (name == NULL || left != before)
      moved_at = clock_now ();
    else if (clock_now () > moved_at + STALL_NSEC)
      return refuse (error,
                     "the rollback to snapshot '%s' has to end first, but makes no progress; "
                     "'dmioctl status' shows what to mend",
                     name);
  }
  return true;
}

/* Commands wait for one attempt. */
uint64_t
rollback_job (void *context)
{
  struct snapshots *s = context;

  pthread_mutex_lock (&s->command_lock);
  g_autofree char *name = recorded_name (s), *why = NULL;
  const struct catalog_entry e = snapshots_find (s, name, 0);
  g_autoptr (Point) p = name != NULL ? readers_open (s, e.id, false, &why) : NULL;
  const bool ok =
    (name == NULL || (p != NULL && restore_volume (s, p, &why))) && rollback_end (s, &why);
  g_autofree char *pending = recorded_name (s);

  if (name != NULL && pending == NULL) /* even if the feature is still to be cleared */
    notice (&s->v->owner.notices, NOTICE_ROLLED_BACK, -1, name,
            "the volume is rolled back to snapshot '%s'", name);
  show (s, why);
  pthread_mutex_unlock (&s->command_lock);
  return ok ? JOB_NEVER : clock_now () + RETRY_NSEC;
}

/*----------------------------------------------------------------------
 * The command
 */

struct rollback_request {
  const char *name;
  bool is_cancelled; /* atomic to read; the lock owns it */
};

static void
set_cancellable (struct snapshots *s, struct rollback_request *r, bool is_cancellable)
{
  pthread_mutex_lock (&s->lock);
  s->requests = is_cancellable ? g_slist_prepend (s->requests, r) : g_slist_remove (s->requests, r);
  pthread_mutex_unlock (&s->lock);
}

bool
snapshots_cancel (struct snapshots *s, const char *name, char **error)
{
  bool is_found = false;

  pthread_mutex_lock (&s->lock);
  for (const GSList *each = s->requests; each != NULL; each = each->next) {
    struct rollback_request *r = each->data;

    if (strcmp (r->name, name) == 0) {
      __atomic_store_n (&r->is_cancelled, true, __ATOMIC_RELAXED);
      is_found = true;
    }
  }
  pthread_mutex_unlock (&s->lock);
  return is_found || refuse (error, "no rollback to snapshot '%s' is waiting to be recorded", name);
}

static bool
verify (struct snapshots *s, const struct rollback_request *r, char **error)
{
  const struct catalog_entry e = snapshots_find (s, r->name, 0);

  copies_rebuild_label (s, &e);

  g_autoptr (Point) p = readers_open (s, e.id, false, error);

  dm_mirror_set_concern (s->v->mirror, DM_MIRROR_ROLLING_BACK,
                         "the volume is not served while a snapshot is verified for a rollback");
  return p != NULL && restore_check (s, p, &r->is_cancelled, error);
}

static bool
close_to_users (struct snapshots *s, char **error)
{
  const uint64_t now = clock_now ();

  for (; !set_closed (s, true); g_usleep (G_USEC_PER_SEC / 100))
    if (clock_now () > now + LEAVING_NSEC)
      return refuse (error, "a client is connected, or a backup or snapshot is being made; "
                            "'dmioctl status -v' shows them: end that first");
  return clock_now () >= s->cut_off_until ||
         refuse (error,
                 "a restart or a broken link may have cut off a client, which would go on as if "
                 "nothing had changed; end all clients, and try again in %" PRIu64
                 " seconds (reconnect-window=)",
                 (s->cut_off_until - now) / NSEC_PER_SEC + 1);
}

/* A commit that fails may have reached a copy of the log. */
static bool
record_rollback (struct snapshots *s, const char *name, char **error)
{
  g_autofree char *why = NULL;

  return store (s, RECORD_ROLLBACK, name, &why) ||
         refuse (
           error,
           "%s; the next server may still roll back, unless this one can write the log again first",
           why);
}

/* The feature keeps earlier releases away, and the new run all devices (D1). */
bool
snapshots_roll_back (struct snapshots *s, const char *name, char **error)
{
  struct rollback_request r = { name, false };

  set_cancellable (s, &r, true);
  if (!snapshots_lock_commands (s, error)) {
    set_cancellable (s, &r, false);
    return false;
  }

  const bool is_verified = close_to_users (s, error) && verify (s, &r, error);
  set_cancellable (s, &r, false);

  const bool may_begin = is_verified && (!r.is_cancelled || refuse (error, ROLLBACK_CANCELLED));
  const bool ok =
    may_begin &&
    (dm_log_set_rollback (s->v->log, true) == 0 || refuse (error, "the log cannot be written")) &&
    run_renew (s->v->run, error) && record_rollback (s, name, error);

  if (s->is_closed)
    show (s, NULL);
  if (may_begin)
    job_schedule (s->roller, JOB_NOW);
  set_closed (s, false);
  pthread_mutex_unlock (&s->command_lock);
  return ok;
}
