/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The record says "ID LOCATION FIRST HOST", where HOST is the host of the last term.  A server of
 * an earlier release does not update the record.  Its term shows that, and later so does the host
 * of the next term.  In a guest's run, LOCATION can also be one of two words that no server has.
 */

#include <config.h>

#include <inttypes.h>
#include <pthread.h>
#include <string.h>

#include "dm-log/record.h"
#include "volume/machines/incoming.h"
#include "volume/registry.h"
#include "volume/run.h"
#include "volume/volume-private.h"

#define LOCATION_ENDED "ended" /* the guest's device was detached */
#define LOCATION_HANDED                                                                            \
  "handed" /* the device has got the run from another, and has no server yet */

enum { ID, LOCATION, FIRST, HOST, WORDS };

struct run {
  struct volume *v;
  struct incoming *incoming;
  bool restarts;  /* atomic: see run_expect_restart */
  bool has_guest; /* atomic: see run_has_had_guest */

  pthread_mutex_t lock; /* owns the rest; it is held over commits, and precedes the registry */
  char **found;         /* the words of a run that is unbroken so far, or NULL */
  char *id;             /* atomic */
  GSList *former;       /* ids that other threads may still read */
  char *location;
  uint64_t first_term; /* atomic */
  bool is_pending;     /* atomic: the record still has the run that was found */
  bool follows_dead;   /* the last server of that run had stopped, or counted as dead (Q12) */
};

/* Other hosts cannot see the configuration of this one, but have to judge the volume by it. */
static void
note_quorum (struct volume *v, struct record *record)
{
  g_autofree char *text = g_strdup_printf ("%u", v->params.quorum);
  const bool has_one = v->params.quorum != 0 && dm_log_voters (v->log) != 0;

  if (!v->params.maintenance)
    record_set (record, RECORD_RUN_QUORUM, has_one ? text : NULL);
}

static bool
store (const struct run *run, const char *text, char **why)
{
  struct record *record = registry_begin (run->v->registry);
  g_autofree char *id = g_strndup (text, text != NULL ? strcspn (text, " ") : 0);

  record_set (record, RECORD_RUN, text);
  if (guest_is_id (id))
    record_set (record, RECORD_HAD_GUEST, "yes");
  note_quorum (run->v, record);
  return registry_end (run->v->registry, record, why);
}

static char *
found_run (const struct run *run)
{
  return g_strjoin (" ", run->found[ID], run->found[LOCATION], run->found[FIRST],
                    term_host (claim_term (run->v->claim)), NULL);
}

static char *
own_run (const struct run *run)
{
  return g_strdup_printf ("%s %s %" PRIu64 " %s", run->id, run->location, run->first_term,
                          term_host (claim_term (run->v->claim)));
}

/* The words of the run in RECORD; NULL unless the server with the term LAST has kept it. */
static char **
read_words (const struct record *record, const struct term *last)
{
  g_auto (GStrv) words = g_strsplit (record_get (record, RECORD_RUN) ?: "", " ", WORDS);

  if (last == NULL || !term_keeps_run (last) || g_strv_length (words) != WORDS ||
      strcmp (words[HOST], term_host (last)) != 0)
    return NULL;
  return g_steal_pointer (&words);
}

/* The first superblock has the new term, so it needs the new host, too: the start may die right
 * after it.  run_begin tries again if this fails, and reports that.
 */
struct run *
run_new (struct volume *v, const struct term *last)
{
  g_autoptr (Record) record = dm_log_record (v->log);
  struct run *run = g_new (struct run, 1);

  *run = (struct run){ .v = v, .found = read_words (record, last) };
  pthread_mutex_init (&run->lock, NULL);
  run->incoming = incoming_new (run->found != NULL ? record : NULL);
  if (run->found == NULL)
    return run;
  run->follows_dead = v->params.only_if_dead || record_has (record, RECORD_STOPPED, last->owner);

  g_autofree char *kept = found_run (run), *why = NULL;
  struct record *changed = registry_begin (v->registry);

  record_set (changed, RECORD_RUN, kept);
  if (!registry_end (v->registry, changed, &why))
    owner_debug (&v->owner, "the run: %s", why);
  dm_log_bind_record (v->log);
  return run;
}

static char *
new_id (void)
{
  g_autofree char *random = g_uuid_string_random ();

  return g_strndup (random, strlen ("01234567-89ab"));
}

void
run_begin (struct run *run, const char *location, const struct term *term)
{
  char *const *found = run->found;
  const bool goes_on = found != NULL && strcmp (found[LOCATION], location) == 0;
  g_autofree char *why = NULL;

  if (dm_log_num_legs (run->v->log) > DM_LOG_RECORD_LEGS)
    return;
  run->id = goes_on ? g_strdup (found[ID]) : new_id ();
  run->location = g_strdup (location);
  run->first_term = goes_on ? g_ascii_strtoull (found[FIRST], NULL, 10) : term->number;
  run->is_pending = found != NULL && !goes_on;

  g_autofree char *text = run->is_pending ? found_run (run) : own_run (run);

  if (!store (run, text, &why))
    owner_message (&run->v->owner, "an attached device may not outlive the next restart, as %s",
                   why);
}

const char *
run_id (const struct run *run)
{
  return run != NULL ? __atomic_load_n (&run->id, __ATOMIC_ACQUIRE) : NULL;
}

uint64_t
run_first_term (const struct run *run)
{
  return run != NULL ? __atomic_load_n (&run->first_term, __ATOMIC_RELAXED) : 0;
}

/* With the lock. */
static bool
commit_own (struct run *run, char **error)
{
  g_autofree char *text = own_run (run);

  if (run->is_pending && !store (run, text, error))
    return false;
  __atomic_store_n (&run->is_pending, false, __ATOMIC_RELEASE);
  return true;
}

/* With the lock.  Takes ID over.  The record gets it with the next write. */
static void
change_id (struct run *run, char *id) /* NOLINT(readability-non-const-parameter) */
{
  g_autofree char *text = own_run (run);

  if (!run->is_pending) {
    g_strfreev (run->found);
    run->found = g_strsplit (text, " ", WORDS);
  }
  __atomic_store_n (&run->is_pending, true, __ATOMIC_RELEASE);
  __atomic_store_n (&run->first_term, claim_number (run->v->claim), __ATOMIC_RELAXED);
  run->former = g_slist_prepend (run->former, __atomic_exchange_n (&run->id, id, __ATOMIC_ACQ_REL));
}

bool
run_use (struct run *run)
{
  g_autofree char *why = NULL;

  if (run == NULL || !__atomic_load_n (&run->is_pending, __ATOMIC_ACQUIRE))
    return true;
  pthread_mutex_lock (&run->lock);

  const bool ok = commit_own (run, &why);

  pthread_mutex_unlock (&run->lock);
  if (!ok)
    owner_debug (&run->v->owner, "the run: %s", why);
  return ok;
}

bool
run_renew (struct run *run, char **error)
{
  if (run_id (run) == NULL)
    return true;
  pthread_mutex_lock (&run->lock);
  change_id (run, new_id ());

  const bool ok = commit_own (run, error);

  pthread_mutex_unlock (&run->lock);
  return ok;
}

/*----------------------------------------------------------------------
 * Guests
 */

struct guest_run
run_read_guest (const struct record *record, const struct term *last)
{
  g_auto (GStrv) words = read_words (record, last);

  if (words == NULL || !guest_is_id (words[ID]))
    return (struct guest_run){ .id = NULL };
  return (struct guest_run){ .id = g_strdup (words[ID]),
                             .incoming = incoming_read_next (record, words[ID]),
                             .has_ended = strcmp (words[LOCATION], LOCATION_ENDED) == 0,
                             .is_handed_over = strcmp (words[LOCATION], LOCATION_HANDED) == 0 };
}

void
guest_run_clear (struct guest_run *guest)
{
  g_clear_pointer (&guest->id, g_free);
  g_clear_pointer (&guest->incoming, g_free);
}

struct guest_run
run_guest (const struct run *run)
{
  g_autoptr (Record) record = run != NULL ? dm_log_record (run->v->log) : NULL;

  return run_read_guest (record, run != NULL ? claim_term (run->v->claim) : NULL);
}

/* With the lock. */
static const char *
recorded_id (const struct run *run)
{
  return run->is_pending ? run->found[ID] : run->id;
}

/* With the lock.  True if a guest on another host may be waiting to fetch the volume back. */
static bool
is_borrowed (const struct run *run)
{
  return run->is_pending && guest_is_id (run->found[ID]) && !run->follows_dead &&
         strcmp (run->found[LOCATION], LOCATION_ENDED) != 0;
}

bool
run_is_lent (struct run *run)
{
  if (run_id (run) == NULL || !__atomic_load_n (&run->is_pending, __ATOMIC_ACQUIRE) ||
      (run->v->params.takeover && run->v->guest == NULL))
    return false;
  pthread_mutex_lock (&run->lock);

  const bool is_lent = is_borrowed (run);

  pthread_mutex_unlock (&run->lock);
  return is_lent;
}

bool
run_begin_guest (struct run *run, char **error)
{
  bool ok;

  if (run_id (run) == NULL || dm_log_voters (run->v->log) == 0)
    return refuse (error, "only a writable volume on machines can be attached for a guest");

  AUTO_GUEST_RUN guest = run_guest (run);
  g_autofree char *arriving = incoming_heard (run->incoming, guest.id);

  if (arriving != NULL)
    return refuse (error,
                   "a guest is moving to host %s, or has arrived there; stop that guest first",
                   guest_host (arriving));
  pthread_mutex_lock (&run->lock);
  if (is_borrowed (run))
    ok = refuse (error,
                 "its guest may still run on host %s; stop the guest there, or if it has ended or "
                 "that host is "
                 "down, use 'dmioctl stop' here and try again",
                 guest_host (run->found[ID]));
  else {
    change_id (run, guest_make_id (dm_log_progress (run->v->log).sequence));
    ok = commit_own (run, error);
  }
  pthread_mutex_unlock (&run->lock);
  return ok;
}

void
run_serve_guest (struct run *run, const struct guest_device *device)
{
  if (run_id (run) == NULL)
    return;
  __atomic_store_n (&run->has_guest, true, __ATOMIC_RELAXED);
  if (strcmp (run_id (run), device->id) == 0 &&
      !__atomic_load_n (&run->is_pending, __ATOMIC_ACQUIRE))
    return;
  pthread_mutex_lock (&run->lock);
  if (strcmp (run->id, device->id) != 0 && guest_may_use (device, recorded_id (run)))
    change_id (run, g_strdup (device->id));

  const bool is_heir = strcmp (run->id, device->id) == 0 && run->is_pending &&
                       strcmp (run->found[LOCATION], LOCATION_ENDED) == 0;
  const bool is_owner = is_heir || strcmp (recorded_id (run), device->id) == 0;

  pthread_mutex_unlock (&run->lock);
  if (is_owner)
    run_use (run);
}

bool
run_has_had_guest (const struct run *run)
{
  return run != NULL && __atomic_load_n (&run->has_guest, __ATOMIC_RELAXED);
}

bool
run_announce_guest (struct run *run, const char *id, bool is_open, char **error)
{
  AUTO_GUEST_RUN guest = run_guest (run);

  if (!guest_is_id (id) || !guest_may_use (&(struct guest_device){ id, true }, guest.id))
    return refuse (error, "the volume has been used by a newer device");
  incoming_announce (run->incoming, id, is_open);
  run_record_incoming (run);
  return true;
}

char *
run_incoming_guest (struct run *run)
{
  AUTO_GUEST_RUN guest = run_guest (run);

  return run != NULL ? incoming_next (run->incoming, guest.id) : NULL;
}

/* The commit also gives any later device a greater id, whatever the clocks say.  If it fails, only
 * a new server has to wait for the next announcement.
 */
void
run_record_incoming (struct run *run)
{
  AUTO_GUEST_RUN guest = run_guest (run);
  g_autoptr (Record) old = run != NULL ? dm_log_record (run->v->log) : NULL;
  g_autofree char *why = NULL;

  if (old == NULL || !incoming_record (run->incoming, guest.id, old) ||
      !dm_log_may_read (run->v->log, 0, 0))
    return;

  struct record *record = registry_begin (run->v->registry);

  incoming_record (run->incoming, guest.id, record);
  if (!registry_end (run->v->registry, record, &why))
    owner_debug (&run->v->owner, "the run: %s", why);
}

/* With the lock.  The recorded run goes to the device HEIR, or ends if that is NULL (G4). */
static bool
hand_over (struct run *run, const char *heir, char **error)
{
  if (g_strcmp0 (heir, run->id) == 0)
    return commit_own (run, error);
  if (strcmp (recorded_id (run), run->id) == 0)
    change_id (run, new_id ());

  g_autofree char *text =
    g_strjoin (" ", heir ?: run->found[ID], heir != NULL ? LOCATION_HANDED : LOCATION_ENDED,
               run->found[FIRST], term_host (claim_term (run->v->claim)), NULL);

  if (!store (run, text, error))
    return false;
  g_strfreev (run->found);
  run->found = g_strsplit (text, " ", WORDS);
  run->follows_dead = false;
  return true;
}

bool
run_end_guest (struct run *run, const char *id, char **error)
{
  if (run_id (run) == NULL || !guest_is_id (id))
    return refuse (error, "that is not the id of a guest's device");
  incoming_forget (run->incoming, id);

  g_autofree char *heir = run_incoming_guest (run);
  bool ok = true;

  pthread_mutex_lock (&run->lock);
  if (strcmp (recorded_id (run), id) == 0)
    ok = hand_over (run, heir, error);
  else if (strcmp (run->id, id) == 0) /* its migration was given up */
    change_id (run, new_id ());
  pthread_mutex_unlock (&run->lock);
  run_record_incoming (run);
  return ok;
}

/*----------------------------------------------------------------------
 * The end of a server
 */

void
run_expect_restart (struct run *run)
{
  if (run != NULL)
    __atomic_store_n (&run->restarts, true, __ATOMIC_RELAXED);
}

/* A server and its successor after a restart have the same host and control socket. */
static char *
restart_prefix (const struct volume *v)
{
  g_autofree char *place =
    g_strjoin (" ", term_host (claim_term (v->claim)), v->params.control, NULL);
  g_autofree char *digest = g_compute_checksum_for_string (G_CHECKSUM_MD5, place, -1);

  return g_strconcat (digest, " ", NULL);
}

/* This host has no device any more; but maintenance cannot know that.  False if a guest's device on
 * another host needs the volume.
 */
static bool
release_guest (struct run *run)
{
  g_autofree char *why = NULL;

  if (!run->v->params.maintenance && guest_is_id (run_id (run)) &&
      !run_end_guest (run, run_id (run), &why))
    owner_debug (&run->v->owner, "the run: %s", why);
  pthread_mutex_lock (&run->lock);

  const bool is_free = !is_borrowed (run);

  pthread_mutex_unlock (&run->lock);
  return is_free;
}

void
run_note_stop (struct run *run)
{
  g_autofree char *why = NULL;

  if (run == NULL || dm_log_voters (run->v->log) == 0 || !dm_log_may_read (run->v->log, 0, 0))
    return;
  /* Maintenance cannot see the device on the volume's own host, but may have found it dead. */
  if (run->v->params.maintenance && !run->v->params.only_if_dead)
    return;
  if (!release_guest (run))
    return;

  const bool restarts = __atomic_load_n (&run->restarts, __ATOMIC_RELAXED);
  g_autofree char *prefix = restarts ? restart_prefix (run->v) : NULL;
  g_autofree char *value = g_strconcat (prefix ?: "", claim_term (run->v->claim)->owner, NULL);
  struct record *record = registry_begin (run->v->registry);

  record_remove (record, RECORD_STOPPED, NULL);
  record_remove (record, RECORD_RESTARTING, NULL);
  record_add (record, restarts ? RECORD_RESTARTING : RECORD_STOPPED, value);
  if (!registry_end (run->v->registry, record, &why))
    owner_message (&run->v->owner, "this server counts as dead only after dead-after=, as %s", why);
}

char *
run_stopped_owner (const struct record *record)
{
  return g_strdup (record_get (record, RECORD_STOPPED));
}

char *
run_ended_owner (const struct volume *v, const struct record *record)
{
  g_autofree char *prefix = restart_prefix (v);
  const char *value = record_get (record, RECORD_RESTARTING);
  const bool follows = value != NULL && g_str_has_prefix (value, prefix);

  return run_stopped_owner (record) ?: g_strdup (follows ? value + strlen (prefix) : NULL);
}

void
run_free (struct run *run)
{
  g_strfreev (run->found);
  g_free (run->id);
  g_slist_free_full (run->former, g_free);
  g_free (run->location);
  incoming_free (run->incoming);
  pthread_mutex_destroy (&run->lock);
  g_free (run);
}
