/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <inttypes.h>
#include <pthread.h>
#include <string.h>

#include "assemble/judge.h"
#include "base/clock.h"
#include "block-device/file/timeout/timeout.h"
#include "devices/labelling.h"
#include "devices/overwrite.h"
#include "dm-log/record.h"
#include "volume/members/cluster.h"
#include "volume/members/spares.h"
#include "volume/machines/voter-surveys.h"
#include "volume/registry.h"
#include "volume/volume-private.h"

#define ROUND_NSEC NSEC_PER_SEC
#define SPARE_AFTER_NSEC (600 * NSEC_PER_SEC)
/* Between two attempts, if no spare can be used. */
#define RETRY_NSEC (60 * NSEC_PER_SEC)
#define CHECK_NSEC (86400 * NSEC_PER_SEC)

struct spares {
  struct volume *v;
  spares_replace *replace;
  uint64_t delay; /* nsec for which a leg has to be failed or missing */
  struct job *job, *check;
  pthread_mutex_t opening; /* held while a spare is tried or used; taken before all other locks */
  bool any, fresh;         /* atomic: there may be a spare; one was added since the job ran */

  /* The job's. */
  uint64_t down_since[DM_IO_MAX_REGIONS]; /* by number of the leg; 0: it is in sync */
  char *lost_witness;                     /* the address of one that does not answer, or NULL */
  uint64_t lost_since;
  uint64_t not_before;
  bool has_tried;       /* in this round */
  GHashTable *reported; /* why spares could not be used */
};

static struct identity
recorded_identity (const struct record *record, const char *spare)
{
  const char *text = record_identity (record, RECORD_SPARE, spare);

  return identity_parse (text);
}

/* Where the SPARE is now, to be released; or NULL. */
static struct spec *
locate (struct inspections *all, const struct record *record, const char *spare, char **error)
{
  const struct identity known = recorded_identity (record, spare);
  AUTO_SPEC *spec = spec_parse_region (spare, error);

  if (spec == NULL || known.kind == IDENTITY_NONE)
    return g_steal_pointer (&spec);

  const struct inspection *seen = inspect (all, spec);

  if (identity_is_same (&seen->identity, &known) && !judge_is_clone (record, seen) &&
      seen->medium->overlay == NULL)
    return g_steal_pointer (&spec);

  struct spec *found = known.kind == IDENTITY_LABEL ?
                         judge_find_disk (inspect, all, inspect_disks (all), spec, &known, record) :
                         NULL;

  if (found == NULL)
    spec_refuse (
      error, spec, "%s",
      inspection_is (seen, LOCATION_SILENT) ?
        "does not answer" :
      identity_is_same (&seen->identity, &known) && seen->medium->overlay == NULL ?
        "is on other hardware, so it may be a clone; 'dmioctl spare add' takes it again" :
        "is gone, or something else is in its place");
  return found;
}

/*----------------------------------------------------------------------
 * Commands
 */

/* The spare that is recorded under the name of SPEC; to be freed with g_free. */
static char *
find_by_name (const struct record *record, const struct spec *spec)
{
  g_auto (GStrv) spares = record_values (record, RECORD_SPARE);

  for (char **spare = spares; *spare != NULL; spare++) {
    AUTO_SPEC *was = spec_parse_region (*spare, NULL);

    if (was != NULL && strcmp (was->absolute, spec->absolute) == 0)
      return g_strdup (*spare);
  }
  return NULL;
}

/* The recorded spare that has the disk label of SPEC, or else its name; to be freed with g_free. No
 * other spare is read, as it may hang.  On other hardware the label counts only if IS_ACCEPTED.
 */
static char *
find_named (struct inspections *all, const struct record *record, const struct spec *spec,
            bool is_accepted)
{
  g_auto (GStrv) spares = record_values (record, RECORD_SPARE);

  for (char **spare = spares; *spare != NULL; spare++) {
    const struct identity known = recorded_identity (record, *spare);

    if (known.kind != IDENTITY_LABEL)
      continue;

    const struct identity label = identity_of_label (inspect (all, spec)->medium->label.id);

    if (identity_is_same (&known, &label) &&
        (is_accepted || !judge_is_clone (record, inspect (all, spec))))
      return g_strdup (*spare);
  }
  return find_by_name (record, spec);
}

/* The recorded spare that is or was at SPEC, or on its hardware; to be freed with g_free. */
static char *
find (const struct record *record, const struct spec *spec, bool is_accepted)
{
  g_auto (GStrv) spares = record_values (record, RECORD_SPARE);
  g_autoptr (Inspections) all = inspections_new ();
  char *named = find_named (all, record, spec, is_accepted);

  if (named != NULL)
    return named;
  for (char **spare = spares; *spare != NULL; spare++) {
    AUTO_SPEC *was = spec_parse_region (*spare, NULL);
    AUTO_SPEC *is = locate (all, record, *spare, NULL);
    const struct identity known = recorded_identity (record, *spare);
    const char *hardware = identity_text (&inspect (all, spec)->medium->hardware);

    if ((is != NULL ? spec_is_same_path (is, spec) :
                      record_hardware (record, known.text, hardware) == HARDWARE_SAME) ||
        (was != NULL && spec_is_same_path (was, spec)))
      return g_strdup (*spare);
  }
  return NULL;
}

static bool
has_room (const struct spares *s, const struct device *d, char **error)
{
  const sector_t needed = dm_log_volume (s->v->log);
  const unsigned int block = dm_bdev_block_size (d->region.bdev);

  if (d->region.count < needed)
    return spec_refuse (error, d->spec,
                        "has %" PRIu64 " bytes, less than the volume, which has %" PRIu64
                        " bytes; make it larger, or name another",
                        d->region.count * DM_IO_SECTOR_SIZE, needed * DM_IO_SECTOR_SIZE);
  return block <= dm_mirror_block_size (s->v->mirror) ||
         spec_refuse (error, d->spec, "has sectors of %u bytes, and the volume of %u; name another",
                      block, dm_mirror_block_size (s->v->mirror));
}

static bool
is_machine (const struct spares *s, const struct spec *spec)
{
  AUTO_MEMBER machine;

  cluster_parse (s->v->cluster, spec->text, &machine);
  return machine.leg != NULL;
}

/* With s->opening.  ID is as for cluster_may_take_leg. */
static bool
is_fit (const struct spares *s, struct spec *spec, struct permit permit, char **id, char **error)
{
  if (is_machine (s, spec))
    return cluster_may_take_leg (s->v->cluster, spec->text, id, error);

  struct device *d = devices_try (s->v->devices, spec, permit, error);
  struct command_context cmd = { .ask = true, .needs_empty = true };
  g_autofree char *lost = NULL;

  if (d == NULL)
    return false;
  if (has_room (s, d, error) && !overwrite_may_add_leg (d, NULL, s->v->log, &cmd, &lost, error) &&
      cmd.asked)
    refuse (error, "%s, and a spare is overwritten unasked; empty it first, or name another",
            *error);
  devices_drop (s->v->devices, d);
  return *error == NULL && legs_is_free (s->v->legs, spec, error);
}

static bool
is_leg (const struct spares *s, const struct spec *spec)
{
  g_autofree char *id = spec_id (spec);
  AUTO_MEMBER machine;

  cluster_parse (s->v->cluster, spec->text, &machine);
  if (machine.leg != NULL)
    return legs_find_slot (s->v->legs, machine.leg) >= 0;
  return dm_mirror_find_leg (s->v->mirror, id) >= 0 && legs_find_displaced (s->v->legs, spec) < 0;
}

static bool
has_label_of_leg (const struct spares *s, const struct identity *identity)
{
  g_autoptr (Membership) log =
    identity->kind == IDENTITY_LABEL ? membership_of_log (s->v->log) : NULL;

  return log != NULL && membership_slots_of (log, identity) != 0;
}

/* KNOWN is the recorded identity of the spare at SPEC. */
static bool
is_member (const struct spares *s, const struct spec *spec, const struct identity *known)
{
  AUTO_MEMBER machine;

  cluster_parse (s->v->cluster, spec->text, &machine);
  return is_leg (s, spec) || has_label_of_leg (s, known) ||
         (machine.log != NULL && cluster_has_vote (s->v->cluster, machine.log));
}

static void
remove_from (struct record *record, const char *spare)
{
  record_remove (record, RECORD_SPARE, spare);
  record_set_identity (record, RECORD_SPARE, spare, NULL);
  record_set_identity (record, RECORD_MACHINE, spare, NULL);
}

static bool
forget (struct spares *s, const char *spare, char **error)
{
  struct record *record = registry_begin (s->v->registry);

  remove_from (record, spare);
  job_schedule (s->check, clock_now () + ROUND_NSEC);
  return registry_end (s->v->registry, record, error);
}

/* A path that has once been found to hang is not waited for again, so this keeps the wait out of
 * s->opening.
 */
static void
probe_all (const struct spares *s)
{
  g_autoptr (Record) record = dm_log_record (s->v->log);
  g_auto (GStrv) spares = record_values (record, RECORD_SPARE);

  for (char **spare = spares; *spare != NULL; spare++) {
    AUTO_SPEC *spec = spec_parse_region (*spare, NULL);

    if (spec != NULL && !spec->is_uri)
      timeout_path_hangs (spec->absolute, NULL);
  }
}

/* Check all spares, and forget any that the user has made a member.  Returns when the next check is
 * due: soon if a spare is unfit, as its disk may be plugged in again.
 */
static uint64_t
check (struct spares *s, struct command_context *cmd)
{
  g_autoptr (Inspections) all = inspections_new ();
  g_autoptr (GString) text = g_string_new (NULL);

  probe_all (s);
  pthread_mutex_lock (&s->opening);

  g_autoptr (Record) record = dm_log_record (s->v->log);
  g_auto (GStrv) spares = record_values (record, RECORD_SPARE);

  for (char **spare = spares; *spare != NULL; spare++) {
    const struct identity known = recorded_identity (record, *spare);
    g_autofree char *why = NULL;
    AUTO_SPEC *spec = locate (all, record, *spare, &why);

    if (spec != NULL && is_member (s, spec, &known) ?
          !forget (s, *spare, &why) :
          spec == NULL ||
            !is_fit (s, spec, permit_of_log (&known, inspect (all, spec)), NULL, &why))
      g_string_append_printf (text, "%sa spare cannot be used: %s", text->len > 0 ? "; " : "", why);
  }

  const bool are_fit = text->len == 0;
  if (!are_fit)
    g_string_append (text, " ('dmioctl spare remove' forgets it)");
  dm_mirror_set_concern (s->v->mirror, DM_MIRROR_SPARE_UNUSABLE, are_fit ? NULL : text->str);
  pthread_mutex_unlock (&s->opening);
  if (!are_fit && cmd != NULL && cmd->remarks != NULL)
    g_ptr_array_add (cmd->remarks, g_strdup (text->str));
  return spares[0] != NULL ? clock_now () + (are_fit ? CHECK_NSEC : RETRY_NSEC) : JOB_NEVER;
}

static uint64_t
check_job (void *context)
{
  return check (context, NULL);
}

void
spares_check (struct spares *s, struct command_context *cmd)
{
  const uint64_t next = check (s, cmd);

  if (next != JOB_NEVER)
    job_schedule (s->check, next);
}

void
spares_review (struct spares *s)
{
  job_schedule (s->check, JOB_NOW);
}

/* The machine ID answers at the address of the spare DISPLACED.  If they are two spares, the other
 * gets the old address of that machine, so that it can still be followed by its id (Q8).
 */
static void
trade_addresses (struct record *record, const char *displaced, const char *id)
{
  const char *other = record_identity (record, RECORD_MACHINE, displaced);
  g_auto (GStrv) spares = record_values (record, RECORD_SPARE);

  if (other == NULL || id == NULL || strcmp (other, id) == 0)
    return;
  for (char **spare = spares; *spare != NULL; spare++) {
    const char *known = record_identity (record, RECORD_MACHINE, *spare);
    AUTO_MACHINE left = { .address = NULL };
    AUTO_MACHINE taken = { .address = NULL };

    if (g_strcmp0 (known, id) != 0 || !machine_parse (&left, *spare) ||
        !machine_parse (&taken, displaced))
      continue;

    g_autofree char *text = spec_quote (left.address, taken.options);
    remove_from (record, *spare);
    record_add (record, RECORD_SPARE, text);
    record_set_identity (record, RECORD_MACHINE, text, other);
    return;
  }
}

static void
add_to (struct record *record, const struct spec *spec, const struct identity *identity)
{
  g_autofree char *text = spec_absolute_text (spec);

  record_add (record, RECORD_SPARE, text);
  record_set_identity (record, RECORD_SPARE, text,
                       identity != NULL ? identity_text (identity) : NULL);
}

/* True if SPARE is a labelled disk, and has only its name in common with SPEC. */
static bool
is_other_disk (struct inspections *all, const struct record *record, const char *spare,
               const struct spec *spec)
{
  const struct identity known = recorded_identity (record, spare);
  const struct inspection *seen = inspect (all, spec);

  return known.kind == IDENTITY_LABEL && !identity_is_same (&known, &seen->identity) &&
         record_hardware (record, known.text, identity_text (&seen->medium->hardware)) !=
           HARDWARE_SAME;
}

/* Spares are recorded by name.  One that has had the name of SPEC gets the name that its disk has
 * now, which may in turn displace another.
 */
static void
/* NOLINTNEXTLINE(misc-no-recursion) */
vacate_name (struct inspections *all, struct record *record, const struct spec *spec,
             const struct command_context *cmd)
{
  g_autofree char *spare = find_by_name (record, spec);

  if (spare == NULL)
    return;

  const struct identity known = recorded_identity (record, spare);
  AUTO_SPEC *now = known.kind == IDENTITY_LABEL ? locate (all, record, spare, NULL) : NULL;

  remove_from (record, spare);
  if (now != NULL) {
    vacate_name (all, record, now, cmd);
    add_to (record, now, &known);
  }
  else if (cmd->remarks != NULL)
    g_ptr_array_add (
      cmd->remarks,
      g_strdup_printf ("what was the spare '%s' is not there, and is no spare any more", spare));
}

bool
spares_add (struct spares *s, struct spec *spec, const struct command_context *cmd, char **error)
{
  g_autoptr (Inspections) all = inspections_new ();
  const struct inspection *seen = inspect (all, spec);
  g_autofree char *text = spec_absolute_text (spec), *same = NULL, *id = NULL;
  struct record *record;

  if (is_leg (s, spec))
    return spec_refuse (error, spec, "is a leg already");
  if (has_label_of_leg (s, &seen->identity))
    return spec_refuse (error, spec,
                        "has the label of a leg; if it is a clone whose data may be lost, use "
                        "'dmioctl label clear' first");
  pthread_mutex_lock (&s->opening);
  is_fit (s, spec, labelling_permit (seen, spec, s->v->params.label_disks, cmd), &id, error);
  pthread_mutex_unlock (&s->opening);
  if (*error != NULL)
    return false;

  record = registry_begin (s->v->registry);
  same = find (record, spec, true);
  if (same != NULL && !is_other_disk (all, record, same, spec)) {
    trade_addresses (record, same, id);
    remove_from (record, same);
  }
  vacate_name (all, record, spec, cmd);
  /* The replica on a machine is made when it is used, so none is overwritten (L7). */
  add_to (record, spec, is_machine (s, spec) ? NULL : &seen->identity);
  record_set_identity (record, RECORD_MACHINE, text, id);
  if (seen->identity.kind == IDENTITY_LABEL)
    record_set_hardware (record, seen->identity.text, identity_text (&seen->medium->hardware));
  if (!registry_end (s->v->registry, record, error))
    return false;
  __atomic_store_n (&s->fresh, true, __ATOMIC_RELAXED);
  __atomic_store_n (&s->any, true, __ATOMIC_RELAXED);
  spares_check (s, NULL);
  spares_wake (s);
  return true;
}

bool
spares_remove (struct spares *s, const char *text, char **error)
{
  g_autoptr (Record) record = dm_log_record (s->v->log);
  AUTO_SPEC *spec = spec_parse_region (text, error);
  g_autofree char *spare = spec != NULL ? find (record, spec, false) : NULL;

  if (spec != NULL && spare == NULL)
    return refuse (error, "'%s' is no spare; 'dmioctl status' shows those that there are", text);
  if (spare == NULL || !forget (s, spare, error))
    return false;
  spares_check (s, NULL);
  return true;
}

bool
spares_suspend_for (struct spares *s, const char *text)
{
  g_autoptr (Record) record = dm_log_record (s->v->log);
  AUTO_SPEC *spec = g_path_is_absolute (text) ? spec_parse_region (text, NULL) : NULL;
  g_autoptr (Inspections) all = inspections_new ();
  g_autofree char *spare = spec != NULL ? find_named (all, record, spec, false) : NULL;

  if (spare != NULL)
    pthread_mutex_lock (&s->opening);
  return spare != NULL;
}

void
spares_resume (struct spares *s)
{
  pthread_mutex_unlock (&s->opening);
}

bool
spares_allow_log (struct spares *s, const char *text, char **error)
{
  g_autoptr (Record) record = dm_log_record (s->v->log);
  AUTO_SPEC *spec = spec_parse_log (text, NULL);
  g_autofree char *spare = spec != NULL && !spec->has_count ? find (record, spec, false) : NULL;

  return spare == NULL ||
         spec_refuse (error, spec, "is a spare; name another place, or 'dmioctl spare remove' it");
}

/*----------------------------------------------------------------------
 * The job
 */

/* What a spare is to replace. */
struct vacancy {
  int leg;             /* its number, or -1 */
  const char *witness; /* then its address */
};

/* Takes TEXT. */
static void
report_once (struct spares *s, const char *spare, int leg, char *text)
{
  if (!g_hash_table_add (s->reported, text))
    return;
  if (leg < 0)
    owner_error (&s->v->owner, "%s", text);
  else
    notice (&s->v->owner.notices, NOTICE_LEG_STUCK, leg, spare, "%s", text);
}

/* With s->opening. */
static void
fill (struct spares *s, const struct vacancy *due, const struct spec *spec,
      const struct identity *known, char **error)
{
  AUTO_MACHINE m;

  machine_parse (&m, spec->text);

  g_autofree char *what =
    due->leg < 0 ? spec_quote (due->witness, "") : g_strdup_printf ("%d", due->leg);
  g_autofree char *with =
    due->leg < 0 ? spec_quote (m.address, MACHINE_WITNESS) : spec_absolute_text (spec);

  if (!is_machine (s, spec) || cluster_may_take_leg (s->v->cluster, spec->text, NULL, error))
    s->replace (s->v, what, with, known, error);
}

/* If the server dies before the spare is forgotten, it is found to be a member when it is needed.
 */
static bool
use_spare (struct spares *s, const struct record *record, const char *spare,
           const struct vacancy *due)
{
  g_autoptr (Inspections) all = inspections_new ();
  const struct identity known = recorded_identity (record, spare);
  g_autofree char *why = NULL;
  AUTO_SPEC *spec = locate (all, record, spare, &why);

  if (due->leg < 0 && (spec == NULL || !is_machine (s, spec)))
    return false;

  const bool was_member = spec != NULL && is_member (s, spec, &known);
  g_autofree char *whom = due->leg < 0 ? g_strdup_printf ("the witness %s", due->witness) :
                                         g_strdup_printf ("region %d", due->leg);

  pthread_mutex_lock (&s->opening);
  if (spec != NULL && !was_member)
    fill (s, due, spec, &known, &why);
  pthread_mutex_unlock (&s->opening);
  if (why != NULL) {
    job_schedule (s->check, JOB_NOW);
    report_once (s, spare, due->leg,
                 g_strdup_printf ("spare '%s' cannot replace %s: %s", spare, whom, why));
    return false;
  }
  if (!was_member)
    notice (&s->v->owner.notices, NOTICE_SPARE_USED, due->leg, spec->text,
            "spare '%s' replaces %s, which has stayed failed", spec->text, whom);
  if (!forget (s, spare, &why))
    owner_error (&s->v->owner, "spare '%s' is a member now, but is still listed: %s", spare, why);
  return !was_member;
}

/* No spare replaces a leg that the user has failed, or one with writes of its own (L8).  If a spare
 * fails during its resync, the user has to cancel that replace.
 */
static bool
needs_spare (const struct dm_mirror_status *status, const struct dm_mirror_leg_status *leg)
{
  if ((leg->state != DM_MIRROR_FAILED && leg->state != DM_MIRROR_MISSING) ||
      (leg->by_user && !leg->stuck) || leg->replaces >= 0)
    return false;
  for (unsigned int i = 0; i < status->num_legs; i++)
    if (status->legs[i].replaces == (int)leg->number)
      return false;
  return true;
}

/* True if a member that has been down SINCE then is to be replaced now.  ADDRESS is that of its
 * machine, or NULL.
 */
static bool
is_due (struct spares *s, uint64_t since, const char *address)
{
  if (clock_now () - since < s->delay || clock_now () < s->not_before)
    return false;
  s->has_tried = true;
  if (!voters_say_away (s->v, address))
    return true;

  char *text = g_strdup_printf ("no spare replaces %s while it is announced as away", address);
  if (g_hash_table_add (s->reported, text))
    owner_message (&s->v->owner, "%s", text);
  return false;
}

/* Returns the number of a leg that has been down for the delay, or -1. A leg that fails again
 * during each resync counts as down throughout.  For a leg with writes of its own, the delay begins
 * when the user gives those up.
 */
static int
find_due_leg (struct spares *s, const struct dm_mirror_status *status)
{
  uint64_t since[DM_IO_MAX_REGIONS] = { 0 };
  int due = -1;

  for (const struct dm_mirror_leg_status *leg = status->legs; leg < status->legs + status->num_legs;
       leg++) {
    const bool is_down = needs_spare (status, leg);
    const bool is_for_user = is_down && legs_has_own_history (s->v->legs, leg->slot);
    g_autofree char *address =
      is_down && s->v->cluster != NULL ?
        machine_address_of (dm_mirror_leg_id (s->v->mirror, leg->slot), REPLICA_LEG) :
        NULL;

    if (is_down || leg->state == DM_MIRROR_RECOVERING || leg->state == DM_MIRROR_OUT_OF_SYNC)
      since[leg->number] = s->down_since[leg->number];
    if (is_down && (since[leg->number] == 0 || is_for_user))
      since[leg->number] = clock_now ();
    if (is_down && !is_for_user && due < 0 && is_due (s, since[leg->number], address))
      due = (int)leg->number;
  }
  memcpy (s->down_since, since, sizeof since);
  return due;
}

/* A witness is due only while all legs are in sync, since a leg needs the spare more. */
static struct vacancy
find_due (struct spares *s, bool *is_degraded)
{
  struct dm_mirror_status *status = g_new (struct dm_mirror_status, 1);

  dm_mirror_get_status (s->v->mirror, status);

  struct vacancy due = { .leg = find_due_leg (s, status) };
  const bool has_legs = status->in_sync == status->num_legs;
  char *lost = cluster_lost_witness (s->v->cluster, status);

  if (g_strcmp0 (lost, s->lost_witness) != 0)
    s->lost_since = clock_now ();
  g_free (s->lost_witness);
  s->lost_witness = lost;
  if (has_legs && lost != NULL && is_due (s, s->lost_since, lost))
    due.witness = lost;
  *is_degraded = !has_legs || lost != NULL;
  dm_mirror_status_clear (status);
  g_free (status);
  return due;
}

static uint64_t
spares_job (void *context)
{
  struct spares *s = context;
  g_autoptr (Record) record = dm_log_record (s->v->log);
  g_auto (GStrv) spares = record_values (record, RECORD_SPARE);
  bool is_degraded, used = false;

  if (__atomic_exchange_n (&s->fresh, false, __ATOMIC_RELAXED))
    s->not_before = 0;
  s->has_tried = false;

  const struct vacancy due = find_due (s, &is_degraded);
  if (due.leg >= 0 || due.witness != NULL)
    for (char **spare = spares; *spare != NULL && !used; spare++)
      used = use_spare (s, record, *spare, &due);
  if (s->has_tried)
    s->not_before = used ? 0 : clock_now () + MIN (RETRY_NSEC, MAX (s->delay, ROUND_NSEC));
  if (spares[0] == NULL) /* nobody will see the witness return */
    g_clear_pointer (&s->lost_witness, g_free);
  return is_degraded && spares[0] != NULL ? clock_now () + ROUND_NSEC : JOB_NEVER;
}

struct spares *
spares_new (struct volume *v, spares_replace *replace)
{
  g_autoptr (Record) record = dm_log_record (v->log);
  const char *first = record_get (record, RECORD_SPARE);
  struct spares *s = g_new0 (struct spares, 1);

  s->v = v;
  s->replace = replace;
  s->delay = v->params.spare_after != 0 ? v->params.spare_after : SPARE_AFTER_NSEC;
  s->any = first != NULL;
  s->reported = g_hash_table_new_full (g_str_hash, g_str_equal, g_free, NULL);
  s->job = job_new (v->scheduler, spares_job, s);
  s->check = job_new (v->scheduler, check_job, s);
  pthread_mutex_init (&s->opening, NULL);
  if (s->any)
    job_schedule (s->check, JOB_NOW);
  spares_wake (s);
  return s;
}

void
spares_wake (struct spares *s)
{
  if (__atomic_load_n (&s->any, __ATOMIC_RELAXED))
    job_schedule (s->job, JOB_NOW);
}

void
spares_stop (struct spares *s)
{
  if (s == NULL)
    return;
  job_stop (s->job);
  job_stop (s->check);
}

void
spares_free (struct spares *s)
{
  job_free (s->job);
  job_free (s->check);
  pthread_mutex_destroy (&s->opening);
  g_hash_table_destroy (s->reported);
  g_free (s->lost_witness);
  g_free (s);
}
