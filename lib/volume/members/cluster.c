/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <inttypes.h>
#include <pthread.h>

#include "base/clock.h"
#include "cluster/tombstone.h"
#include "devices/write-gate.h"
#include "dm-log/record.h"
#include "inspect/sidecar.h"
#include "cluster/placement.h"
#include "volume/members/cluster.h"
#include "volume/machines/reservations.h"
#include "volume/registry.h"
#include "volume/volume-private.h"

#define ROUND_NSEC (2 * NSEC_PER_SEC)

/* Seconds.  The end of the server waits for the jobs. */
#define JOB_TIMEOUT 1
#define CALL_TIMEOUT 5

struct cluster {
  struct volume *v;
  char *name; /* of the volume on the machines */
  void (*misses_voter) (struct volume *v);
  struct job *job;
  struct reservations *reservations;
  pthread_mutex_t asking; /* held during a request to a machine; no lock is taken under it */
  bool stopping;          /* atomic */
  char *last_refusal;     /* the job's: the last reason why a replica could not be made */
  GHashTable *absent;     /* the job's: the locations of the voters that it has seen away */
  char *kept;             /* the job's: the text that it has written to voters=, or NULL */
  bool cannot_keep;       /* the job's: that has failed, and was reported */

  /* From cluster_answer_calls on. */
  call_handler *handler;
  void *context;
  struct job *calls;
  char *caller; /* atomic: the URI of a copy of the log that has a call; or NULL */
};

static uint64_t
size_of_volume (const struct cluster *c)
{
  return dm_mirror_sectors (c->v->mirror) * DM_IO_SECTOR_SIZE;
}

/* A machine is asked by opening a special export, which only one thread can have open at a time. */
static bool
create (struct cluster *c, const char *text, unsigned int timeout, uint64_t *size, uint32_t *token,
        struct machine_error *error)
{
  pthread_mutex_lock (&c->asking);
  const bool ok = machine_create (text, timeout, size, token, error);
  pthread_mutex_unlock (&c->asking);
  return ok;
}

/*----------------------------------------------------------------------
 * Machines that are back without their replica
 */

/* False unless the machine of the leg TEXT has that leg, or room to allocate SIZE bytes for it. */
static bool
has_room (const struct cluster *c, const char *text, uint64_t size, struct machine_error *error)
{
  g_autofree char *address = machine_address_of (text, REPLICA_LEG);
  g_autoptr (Survey) survey = survey_take (address, JOB_TIMEOUT, error);

  if (survey == NULL)
    return false;

  const struct survey_replica *r = survey_find (survey, c->name);
  if ((r != NULL && r->leg.size > 0) ||
      room_fits (survey, c->name, (struct room_need){ .leg = size + room_for_log (size, size) }))
    return true;
  error->code = MACHINE_REFUSES;
  return refuse (&error->text,
                 "%s: has too little free space for the leg of a thick volume; make room there, or "
                 "use 'dmioctl replace'",
                 address);
}

static void
report_refusal (struct cluster *c, struct machine_error *why)
{
  if (why->code == MACHINE_REFUSES && g_strcmp0 (why->text, c->last_refusal) != 0) {
    owner_error (&c->v->owner, "%s", why->text);
    g_free (c->last_refusal);
    c->last_refusal = g_steal_pointer (&why->text);
  }
}

/* A new replica has no replica label, so it cannot pass for a leg or a voter (Q1, Q4).  The mirror
 * reports a machine that cannot be reached.
 */
static void
renew (struct cluster *c, const char *text, const char *role, uint64_t size)
{
  const bool is_thick = strcmp (role, REPLICA_LEG) == 0 && legs_are_thick (c->v->log);
  g_autofree char *name = machine_volume_of (text, role);
  AUTO_MACHINE_ERROR why = { MACHINE_OK };
  uint32_t token;

  if (name == NULL || __atomic_load_n (&c->stopping, __ATOMIC_RELAXED))
    return;

  const bool allocates = is_thick && has_room (c, text, size, &why);
  if (why.code == MACHINE_REFUSES && legs_lack_quorum (c->v->legs)) {
    machine_error_clear (&why);
    why.code = MACHINE_OK;
  }
  if (why.code == MACHINE_OK && create (c, text, JOB_TIMEOUT, &size, &token, &why) && token != 0) {
    owner_message (&c->v->owner, "%s: did not exist any more, and is made anew", text);
    if (is_thick && !allocates)
      legs_report_unallocated (&c->v->owner, text);
    if (allocates && !machine_allocate (text, dm_log_uuid (c->v->log), CALL_TIMEOUT, &why) &&
        why.code != MACHINE_REFUSES)
      owner_error (&c->v->owner, "%s; 'dmioctl grow --size' with the present size allocates it",
                   why.text);
  }
  report_refusal (c, &why);
}

/* True if the voter at LOCATION lacked room for the checksums of WANTED sectors, and has it now. */
static bool
enlarge_voter (struct cluster *c, const char *location, sector_t wanted, unsigned int timeout,
               struct machine_error *error)
{
  g_autofree char *name = machine_volume_of (location, REPLICA_LOG);
  AUTO_HELD *d = devices_hold_id (c->v->devices, DEVICE_COPY, location);

  return name != NULL && d != NULL && !bdev_is_away (d->region.bdev) &&
         dm_bdev_sectors (d->region.bdev) < sidecar_area_sectors (wanted) &&
         machine_enlarge (location, dm_log_uuid (c->v->log), 0,
                          machine_log_size (wanted * DM_IO_SECTOR_SIZE), timeout, error);
}

/* A voter has missed a growth if it was away, or had no vote yet. */
static void
catch_up (struct cluster *c, const char *location, uint64_t size)
{
  AUTO_MACHINE_ERROR why = { MACHINE_OK };

  if (!c->v->params.readonly &&
      enlarge_voter (c, location, size / DM_IO_SECTOR_SIZE, JOB_TIMEOUT, &why))
    log_files_measure (c->v->files);
  report_refusal (c, &why);
}

/* A copy that has gone stays in use until the next commit, which an idle mirror never makes. */
static bool
is_working (const struct dm_mirror_status *status, const char *location)
{
  for (unsigned int i = 0; i < status->log_copies_all; i++)
    if (g_strcmp0 (status->copies[i].place, location) == 0)
      return status->copies[i].in_use && status->copies[i].reachable;
  return false;
}

/* The start has asked only the voters that were there. */
static void
ask_about_rescue (struct cluster *c, const char *location)
{
  g_autofree char *name = machine_volume_of (location, REPLICA_LOG);

  if (name == NULL || !g_hash_table_remove (c->absent, location))
    return;

  g_autofree char *note = machine_read_note (location, NOTE_RESCUED, JOB_TIMEOUT);
  g_autofree char *other = rescue_name (note, dm_log_uuid (c->v->log));
  if (other != NULL)
    owner_error (&c->v->owner,
                 "%s says that this volume was rescued as '%s', which has its own data since; stop "
                 "one of the two",
                 location, other);
}

/* Legs in sync have the size of the volume.  SIZE is from before the STATUS. */
static void
end_growth (struct cluster *c, uint64_t size, const struct dm_mirror_status *status)
{
  g_autoptr (Record) now = dm_log_record (c->v->log);
  const char *sizes = record_get (now, RECORD_SHORT);
  g_autofree char *why = NULL;

  if (sizes == NULL || status->in_sync < status->num_legs ||
      size < g_ascii_strtoull (sizes + strcspn (sizes, " "), NULL, 10))
    return;

  struct record *record = registry_begin (c->v->registry);
  record_remove (record, RECORD_SHORT, sizes);
  if (!registry_end (c->v->registry, record, &why))
    owner_debug (&c->v->owner, "%s", why);
}

static bool
is_named (const struct params *p, const char *location)
{
  for (unsigned int i = 0; i < p->num_logs; i++) {
    g_autofree char *text = spec_absolute_text (p->logs[i]);

    if (strcmp (text, location) == 0)
      return true;
  }
  return false;
}

/* Other hosts can move all voters away from those that this host's configuration names (Q8). */
static void
keep_voters (struct cluster *c)
{
  const struct params *p = &c->v->params;
  g_auto (GStrv) locations = dm_log_voter_places (c->v->log);
  g_autoptr (GString) text = g_string_new (CLUSTER_VOTERS_MARK);
  g_autofree char *why = NULL;
  bool is_needed = c->kept != NULL;

  for (char **location = locations; *location != NULL; location++) {
    g_string_append_printf (text, "%s\n", *location);
    is_needed |= !is_named (p, *location);
  }
  if (p->voters == NULL || !is_needed || g_strcmp0 (text->str, c->kept) == 0)
    return;
  if (write_gate_replace (p->voters, CLUSTER_VOTERS_MARK, text->str, &why)) {
    g_free (c->kept);
    c->kept = g_strdup (text->str);
  }
  else if (!c->cannot_keep)
    owner_error (&c->v->owner,
                 "voters=%s: cannot be written: %s; until it can, a start may not find the "
                 "volume; 'dmioctl machine add' with one of its machines updates the configuration",
                 p->voters, why);
  c->cannot_keep = why != NULL;
}

/* Acts only while this server has a majority: another may have taken over, and destroyed the volume
 * since.
 */
static uint64_t
renew_job (void *context)
{
  struct cluster *c = context;
  struct dm_log_leg known;

  keep_voters (c);
  if (!dm_log_may_read (c->v->log, 0, 0))
    return clock_now () + ROUND_NSEC;

  const uint64_t size = size_of_volume (c);
  struct dm_mirror_status *status = g_new (struct dm_mirror_status, 1);
  dm_mirror_get_status (c->v->mirror, status);
  end_growth (c, size, status);
  reservations_review (c->reservations);
  for (const struct dm_mirror_leg_status *leg = status->legs; leg < status->legs + status->num_legs;
       leg++)
    if ((leg->state == DM_MIRROR_FAILED || leg->state == DM_MIRROR_MISSING || leg->unreachable) &&
        !leg->by_user) {
      dm_log_get_leg (c->v->log, leg->slot, &known);
      if (known.state != DM_LOG_VACANT)
        renew (c, known.id, REPLICA_LEG, known.sectors * DM_IO_SECTOR_SIZE);
    }

  g_auto (GStrv) locations = dm_log_voter_places (c->v->log);
  for (char **location = locations; *location != NULL; location++)
    if (is_working (status, *location)) {
      ask_about_rescue (c, *location);
      catch_up (c, *location, size);
    }
    else {
      g_hash_table_add (c->absent, g_strdup (*location));
      c->misses_voter (c->v);
      renew (c, *location, REPLICA_LOG, machine_log_size (size));
    }
  dm_mirror_status_clear (status);
  g_free (status);
  return clock_now () + ROUND_NSEC;
}

/*----------------------------------------------------------------------
 * Calls from other hosts
 */

/* Another copy that has a call says so again with its next probe. */
static void
called (void *context, const char *uri)
{
  struct cluster *c = context;

  g_free (__atomic_exchange_n (&c->caller, g_strdup (uri), __ATOMIC_ACQ_REL));
  job_schedule (c->calls, JOB_NOW);
}

static uint64_t
calls_job (void *context)
{
  struct cluster *c = context;
  g_autofree char *uri = __atomic_exchange_n (&c->caller, NULL, __ATOMIC_ACQ_REL), *why = NULL;

  if (uri != NULL &&
      !calls_answer (uri, claim_term (c->v->claim), CALL_TIMEOUT, c->handler, c->context, &why))
    owner_message (&c->v->owner, "a call from another host is not answered: %s", why);
  return JOB_NEVER;
}

void
cluster_answer_calls (struct volume *v, call_handler *handler, void *context)
{
  struct cluster *c = v->cluster;

  if (c == NULL)
    return;
  c->handler = handler;
  c->context = context;
  c->calls = job_new (v->scheduler, calls_job, c);
  claim_hear_calls (v->claim, called, c);
}

/*----------------------------------------------------------------------
 * The start and the end
 */

struct cluster *
cluster_new (struct volume *v, void (*misses_voter) (struct volume *v))
{
  g_auto (GStrv) locations = dm_log_voter_places (v->log);
  char *name = NULL;

  for (char **location = locations; *location != NULL && name == NULL; location++)
    name = machine_volume_of (*location, REPLICA_LOG);
  if (name == NULL)
    return NULL;

  struct cluster *c = g_new (struct cluster, 1);
  *c = (struct cluster){ v, name, misses_voter, .job = job_new (v->scheduler, renew_job, c) };
  pthread_mutex_init (&c->asking, NULL);
  c->reservations = reservations_new (v);
  c->absent = g_hash_table_new_full (g_str_hash, g_str_equal, g_free, NULL);
  FOR_EACH_DEVICE (struct device, d, v->devices, DEVICE_COPY)
    if (d->region.bdev == NULL)
      g_hash_table_add (c->absent, g_strdup (d->id));
  job_schedule (c->job, clock_now () + ROUND_NSEC);
  return c;
}

void
cluster_stop (struct cluster *c)
{
  if (c == NULL)
    return;
  __atomic_store_n (&c->stopping, true, __ATOMIC_RELAXED);
  job_stop (c->job);
  claim_hear_calls (c->v->claim, NULL, NULL);
  job_stop (c->calls);
  reservations_release (c->reservations);
  keep_voters (c);
}

void
cluster_free (struct cluster *c)
{
  job_free (c->job);
  job_free (c->calls);
  reservations_free (c->reservations);
  g_free (c->caller);
  pthread_mutex_destroy (&c->asking);
  g_free (c->last_refusal);
  g_free (c->kept);
  g_free (c->name);
  g_hash_table_unref (c->absent);
  g_free (c);
}

/*----------------------------------------------------------------------
 * The user's commands
 */

/* The log knows a member by the spelling with which it was added. */
static void
spell_as_recorded (const struct cluster *c, struct machine *m)
{
  g_auto (GStrv) locations = dm_log_voter_places (c->v->log);

  for (char **location = locations; *location != NULL; location++) {
    g_autofree char *address = machine_address_of (*location, REPLICA_LOG);

    if (address != NULL && machine_same_address (address, m->address)) {
      g_free (m->address);
      m->address = g_steal_pointer (&address);
      return;
    }
  }
}

void
cluster_parse (const struct cluster *c, const char *text, struct cluster_member *member)
{
  AUTO_MACHINE m = { .address = NULL };

  *member = (struct cluster_member){ .leg = NULL };
  if (c == NULL || !machine_parse (&m, text))
    return;
  spell_as_recorded (c, &m);
  member->leg = m.is_witness ? NULL : machine_spec (&m, c->name, REPLICA_LEG);
  member->log = machine_spec (&m, c->name, REPLICA_LOG);
}

void
cluster_member_clear (struct cluster_member *member)
{
  g_free (member->leg);
  g_free (member->log);
}

bool
cluster_has_vote (const struct cluster *c, const char *location)
{
  g_auto (GStrv) locations = dm_log_voter_places (c->v->log);

  return location != NULL && g_strv_contains ((const char *const *)locations, location);
}

char **
cluster_list_machines (const struct cluster *c, char *const *more)
{
  g_autoptr (GStrvBuilder) addresses = g_strv_builder_new ();
  g_auto (GStrv) voters = dm_log_voter_places (c->v->log);

  for (char **voter = voters; *voter != NULL; voter++) {
    g_autofree char *address = machine_address_of (*voter, REPLICA_LOG);

    if (address != NULL)
      g_strv_builder_add (addresses, address);
  }
  if (more != NULL)
    g_strv_builder_addv (addresses, (const char **)more);
  return g_strv_builder_end (addresses);
}

char *
cluster_vote_of (const struct cluster *c, const char *id)
{
  g_autofree char *location = c != NULL ? machine_log_of (id) : NULL;

  return location != NULL && cluster_has_vote (c, location) ? g_steal_pointer (&location) : NULL;
}

static bool
is_lost_witness (const struct cluster *c, const struct dm_mirror_status *status,
                 const char *location)
{
  for (unsigned int i = 0; i < status->log_copies_all; i++)
    if (g_strcmp0 (status->copies[i].place, location) == 0 && status->copies[i].reachable)
      return false;
  for (unsigned int i = 0; i < status->num_legs; i++) {
    g_autofree char *vote = machine_log_of (dm_mirror_leg_id (c->v->mirror, status->legs[i].slot));

    if (g_strcmp0 (vote, location) == 0)
      return false;
  }
  return true;
}

char *
cluster_lost_witness (const struct cluster *c, const struct dm_mirror_status *status)
{
  g_auto (GStrv) locations = c != NULL ? dm_log_voter_places (c->v->log) : NULL;
  char *address = NULL;

  for (char **location = locations; c != NULL && *location != NULL && address == NULL; location++)
    if (is_lost_witness (c, status, *location))
      address = machine_address_of (*location, REPLICA_LOG);
  return address;
}

bool
cluster_may_take_leg (struct cluster *c, const char *text, char **id, char **error)
{
  const bool is_thick = legs_are_thick (c->v->log);
  const uint64_t size = size_of_volume (c);
  /* A spare of a thin volume needs room only when it is taken, which is without ID. */
  const uint64_t needed = is_thick || id == NULL ? reservations_need (c->v).leg : 0;
  const struct placement_wish wish = { c->name, size, needed, .is_thick = is_thick };
  AUTO_MACHINE_ERROR why = { MACHINE_OK };
  AUTO_MACHINE m;

  if (!machine_parse (&m, text))
    return refuse (error, "'%s' is no address of a machine", text);

  g_autoptr (Survey) survey = survey_take (m.address, c->v->params.timeout, &why);
  if (survey == NULL)
    return refuse (error, "%s", why.text);
  if (id != NULL)
    *id = g_strdup (survey->id);

  const char *obstacle =
    placement_obstacle (&(struct inventory_machine){ .survey = survey }, &wish);
  return obstacle == NULL ||
         refuse (error, "%s: %s; name another machine, or see 'dmioctl machine list'", m.address,
                 obstacle);
}

bool
cluster_prepare (struct cluster *c, struct cluster_member *member, const char *instead,
                 char **error)
{
  const unsigned int timeout = c->v->params.timeout;
  uint64_t size = size_of_volume (c), log_size = machine_log_size (size);
  AUTO_MACHINE_ERROR why = { MACHINE_OK };

  if (!cluster_has_vote (c, member->log) &&
      !log_files_may_change_voters (c->v->files, instead, member->log, error))
    return false;
  if ((member->leg == NULL || create (c, member->leg, timeout, &size, &member->made_leg, &why)) &&
      create (c, member->log, timeout, &log_size, &member->made_log, &why))
    return true;
  cluster_abandon (c, member);
  return refuse (error, "%s", why.text);
}

void
cluster_abandon (struct cluster *c, const struct cluster_member *member)
{
  g_autofree char *why = NULL;

  if (member->made_leg != 0)
    machine_discard (member->leg, member->made_leg, c->v->params.timeout, &why);
  if (member->made_log != 0 && !cluster_has_vote (c, member->log))
    machine_discard (member->log, member->made_log, c->v->params.timeout, &why);
  if (why != NULL)
    owner_message (&c->v->owner, "%s", why);
}

struct reservations *
cluster_reservations (const struct cluster *c)
{
  return c != NULL ? c->reservations : NULL;
}

/* The new machine of a replace may have lost its disk since the replace began.  The job renews its
 * leg, but only the logs of voters.  The next attempt to pass the vote reports any failure.
 */
static void
renew_future_voter (struct cluster *c, const char *location)
{
  uint64_t size = machine_log_size (size_of_volume (c));
  AUTO_MACHINE_ERROR why = { MACHINE_OK };
  uint32_t token;

  if (dm_log_may_read (c->v->log, 0, 0) && create (c, location, JOB_TIMEOUT, &size, &token, &why) &&
      token != 0)
    owner_message (&c->v->owner, "%s: did not exist any more, and is made anew", location);
}

bool
cluster_pass_vote (struct cluster *c, const char *from, const char *to, struct command_context *cmd,
                   char **error)
{
  if (c == NULL)
    return true;
  if (cluster_has_vote (c, to))
    to = NULL;
  if (from != NULL && to == NULL && dm_log_voters (c->v->log) <= DM_LOG_LEAST_VOTERS) {
    remark (&c->v->owner, cmd, G_LOG_LEVEL_MESSAGE,
            "%s keeps its vote, as a witness, since of fewer than %d voters none could fail; "
            "'dmioctl replace' with its address gives that to another machine",
            from, DM_LOG_LEAST_VOTERS);
    return true;
  }
  if ((from == NULL && to == NULL) || log_files_change (c->v->files, from, to, cmd, error))
    return true;
  if (to != NULL)
    renew_future_voter (c, to);
  return false;
}

static bool
record_growth (struct cluster *c, sector_t wanted, char **error)
{
  struct record *record = registry_begin (c->v->registry);
  const char *old = record_get (record, RECORD_SHORT);
  g_autofree char *sizes = g_strdup_printf (
    "%" PRIu64 " %" PRIu64, old != NULL ? g_ascii_strtoull (old, NULL, 10) : size_of_volume (c),
    wanted * DM_IO_SECTOR_SIZE);

  record_set (record, RECORD_SHORT, sizes);
  return registry_end (c->v->registry, record, error);
}

/* A copy that is away keeps its vote, and gets room for the checksums when it is back. */
bool
cluster_prepare_growth (struct cluster *c, sector_t wanted, char **error)
{
  if (c == NULL)
    return true;

  g_auto (GStrv) locations = dm_log_voter_places (c->v->log);
  for (char **location = locations; *location != NULL; location++) {
    AUTO_MACHINE_ERROR why = { MACHINE_OK };

    if (!enlarge_voter (c, *location, wanted, c->v->params.timeout, &why) &&
        why.code == MACHINE_REFUSES)
      return refuse (error, "%s", why.text);
  }
  return record_growth (c, wanted, error);
}
