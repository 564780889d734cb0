/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <string.h>

#include "base/io-thread.h"
#include "cluster/inventory.h"
#include "cluster/tombstone.h"
#include "dm-log/log-rivals.h"
#include "dm-log/record.h"
#include "inspect/identity.h"

#define MEMBER(array, i) (&g_array_index (array, struct inventory_member, i))
#define PLACE(array, i) g_array_index (array, struct inventory_place, i)

/* A connection that takes so long to fail, as for lack of a route, counts as silence. */
#define SLOW_USEC G_TIME_SPAN_SECOND

/*----------------------------------------------------------------------
 * Machines
 */

static void
free_machine (void *data)
{
  struct inventory_machine *m = data;

  survey_free (m->survey);
  machine_error_clear (&m->error);
  g_free (m->address);
  g_free (m);
}

const struct inventory_machine *
inventory_machine (const struct inventory *all, const char *address_or_id)
{
  for (unsigned int i = 0; i < all->machines->len; i++) {
    const struct inventory_machine *m = all->machines->pdata[i];

    if (machine_same_address (m->address, address_or_id) ||
        (m->survey != NULL && g_strcmp0 (m->survey->id, address_or_id) == 0))
      return m->same != NULL ? m->same : m;
  }
  return NULL;
}

static void
add_machine (struct inventory *all, const char *address, bool is_given)
{
  if (address == NULL || inventory_machine (all, address) != NULL)
    return;

  struct inventory_machine *m = g_new (struct inventory_machine, 1);
  *m = (struct inventory_machine){ .address = g_strdup (address), .is_given = is_given };
  g_ptr_array_add (all->machines, m);
}

struct asking {
  struct inventory_machine *machine;
  unsigned int timeout;
  pthread_t thread;
  bool has_thread;
};

static void *
ask (void *context)
{
  const struct asking *a = context;
  const int64_t began = g_get_monotonic_time ();

  if (a->machine->error.code != MACHINE_SILENT)
    a->machine->survey = survey_take (a->machine->address, a->timeout, &a->machine->error);
  if (a->machine->error.code == MACHINE_UNREACHABLE && g_get_monotonic_time () - began >= SLOW_USEC)
    a->machine->error.code = MACHINE_SILENT;
  return NULL;
}

static bool
is_same_export (const struct survey_export *a, const struct survey_export *b)
{
  return a->report.replica.id != 0 && replica_equal (&a->report.replica, &b->report.replica);
}

/* Copied files lose their labels, but their log still says which voter it is, and where. */
static bool
is_same_replica (const struct survey_replica *a, const struct survey_replica *b)
{
  return is_same_export (&a->leg, &b->leg) || is_same_export (&a->log, &b->log) ||
         (survey_own_place (a) != NULL &&
          g_strcmp0 (survey_own_place (a), survey_own_place (b)) == 0 &&
          strcmp (a->description->uuid, b->description->uuid) == 0 &&
          a->description->copy == b->description->copy);
}

/* Note the volumes of M that OTHER has, too; all of them if that has the id of M. */
static void
note_clones (struct inventory *all, const struct inventory_machine *m,
             const struct inventory_machine *other)
{
  const struct survey *s = m->survey, *t = other->survey;

  if (s == NULL || t == NULL || s->process == NULL || t->process == NULL ||
      strcmp (s->process, t->process) == 0)
    return;
  for (unsigned int i = 0; i < s->replicas->len; i++) {
    const struct survey_replica *r = s->replicas->pdata[i], *twin = survey_find (t, r->name);
    const bool has_twin = twin != NULL && is_same_replica (r, twin);

    if (survey_uuid (r) != NULL && (has_twin || (s->id != NULL && g_strcmp0 (s->id, t->id) == 0)))
      g_hash_table_insert (
        all->clones, g_strdup (survey_uuid (r)),
        g_strdup_printf ("is on %s, and %s has a clone of that %s, or its original; stop the leg "
                         "servers that are not meant, or keep this host from reaching them%s",
                         m->address, other->address, has_twin ? "replica" : "machine",
                         has_twin ? "" : ", or remove the file .machine from the clone"));
  }
}

/* Survey the machines from FIRST on. */
static void
ask_machines (struct inventory *all, unsigned int first, unsigned int timeout)
{
  const unsigned int n = all->machines->len - first;
  g_autofree struct asking *asked = g_new (struct asking, n + 1);

  for (unsigned int i = 0; i < n; i++) {
    asked[i] = (struct asking){ .machine = all->machines->pdata[first + i], .timeout = timeout };
    asked[i].has_thread = create_thread (&asked[i].thread, ask, &asked[i]) == 0;
    if (!asked[i].has_thread)
      ask (&asked[i]);
  }
  for (unsigned int i = 0; i < n; i++)
    if (asked[i].has_thread)
      pthread_join (asked[i].thread, NULL);
  for (unsigned int i = first; i < all->machines->len; i++)
    for (unsigned int k = 0; k < i; k++) {
      note_clones (all, all->machines->pdata[i], all->machines->pdata[k]);
      note_clones (all, all->machines->pdata[k], all->machines->pdata[i]);
    }
  for (unsigned int i = 0; i < n; i++) {
    struct inventory_machine *m = asked[i].machine;
    const struct inventory_machine *same =
      m->survey != NULL && m->survey->id != NULL ? inventory_machine (all, m->survey->id) : m;

    if (m->survey != NULL)
      g_ptr_array_add (all->surveys, m->survey);
    if (same != m) {
      m->same = same;
      g_ptr_array_set_size (m->survey->replicas, 0);
    }
  }
}

/*----------------------------------------------------------------------
 * Volumes
 */

static void
clear_member (void *data)
{
  g_free (((struct inventory_member *)data)->address);
}

static void
free_volume (void *data)
{
  struct inventory_volume *v = data;

  g_array_unref (v->voters);
  g_array_unref (v->legs);
  g_array_unref (v->replicas);
  g_free (v->rescued_as);
  g_free (v->rescue_advice);
  g_free (v->name);
  g_free (v);
}

static bool
has_label (const struct survey_export *e, bool is_log, const char *uuid)
{
  char use[REPLICA_USE];

  replica_set_use (use, is_log, uuid);
  return e->size > 0 && e->report.replica.id != 0 && strcmp (e->report.replica.use, use) == 0;
}

/* A directory that was copied or renamed has the log of a volume with another name. */
static bool
has_own_log (const struct survey_replica *r)
{
  const struct log_description *d = r->description;

  for (unsigned int i = 0; d != NULL && d->voters != 0 && i < DM_IO_MAX_REGIONS; i++) {
    g_autofree char *name =
      d->places[i] != NULL ? machine_volume_of (d->places[i], REPLICA_LOG) : NULL;

    if (g_strcmp0 (name, r->name) == 0)
      return true;
  }
  return false;
}

static bool
is_destroyed (const struct inventory *all, const struct survey_replica *r)
{
  g_autofree char *name = tombstone_destroyed (all->surveys, r->description->uuid, r->description);

  return name != NULL || inventory_is_remnant (all, r);
}

const struct inventory_volume *
inventory_volume (const struct inventory *all, const char *uuid)
{
  for (unsigned int i = 0; i < all->volumes->len; i++)
    if (strcmp (((const struct inventory_volume *)all->volumes->pdata[i])->uuid, uuid) == 0)
      return all->volumes->pdata[i];
  return NULL;
}

const struct inventory_volume *
inventory_volume_called (const struct inventory *all, const char *name)
{
  for (unsigned int i = 0; i < all->volumes->len; i++)
    if (strcmp (((const struct inventory_volume *)all->volumes->pdata[i])->name, name) == 0)
      return all->volumes->pdata[i];
  return NULL;
}

static void
note_log (struct inventory *all, const struct survey_replica *r)
{
  struct inventory_volume *v =
    (struct inventory_volume *)inventory_volume (all, r->description->uuid);

  if (v == NULL) {
    v = g_new (struct inventory_volume, 1);
    *v = (struct inventory_volume){
      .uuid = r->description->uuid,
      .name = g_strdup (r->name),
      .log = r->description,
      .clones = g_hash_table_lookup (all->clones, r->description->uuid),
      .voters = g_array_new (FALSE, FALSE, sizeof (struct inventory_member)),
      .legs = g_array_new (FALSE, FALSE, sizeof (struct inventory_member)),
      .replicas = g_array_new (FALSE, FALSE, sizeof (struct inventory_place)),
    };
    g_array_set_clear_func (v->voters, clear_member);
    g_array_set_clear_func (v->legs, clear_member);
    g_ptr_array_add (all->volumes, v);
  }
  else if (v->log->lacks_names ? !log_description_rules (v->log, r->description) :
                                 log_description_rules (r->description, v->log))
    v->log = r->description;
}

/* COPY is the number of a voter.  As at a start, it may have a vote without a superblock (Q4). */
static bool
is_voter (const struct inventory_volume *v, int copy, const struct survey_replica *r)
{
  const struct log_description *d = r->description;

  return has_label (&r->log, true, v->uuid) && r->head.labelled && (int)r->head.number == copy &&
         log_has_vote (&r->head, &v->log->super) &&
         (d == NULL || (strcmp (d->uuid, v->uuid) == 0 && !log_descriptions_conflict (d, v->log)));
}

/* A leg that was recorded without its replica label is known by its address. */
static bool
is_leg (const struct inventory_volume *v, const struct inventory_member *leg,
        struct inventory_place at)
{
  const struct identity known = identity_parse (v->log->legs[leg->slot].names.identity);

  if (leg->address == NULL || !has_label (&at.replica->leg, false, v->uuid))
    return false;
  if (!identity_is_replica (&known))
    return machine_same_address (leg->address, at.machine->address);

  const struct identity there =
    identity_of_export (leg->spec, 0, at.replica->leg.report.replica.id);
  return identity_is_same (&known, &there);
}

const struct survey_export *
inventory_export (const struct inventory_member *m, const struct survey_replica *r)
{
  return m->slot < 0 ? &r->log : &r->leg;
}

/* ADDRESS belongs to a member of V, or is NULL. */
static void
expect (const struct inventory *all, const struct inventory_volume *v, struct inventory_member *m,
        const char *address)
{
  const struct inventory_machine *there = address != NULL ? inventory_machine (all, address) : NULL;

  m->expected_at = address;
  m->place.machine = there;
  m->place.replica =
    there != NULL && there->survey != NULL ? survey_find (there->survey, v->name) : NULL;
}

/* Of several replicas that fit, the one at the recorded address counts; but a clone that was given
 * outranks what a search has found (L8).
 */
static void
locate (const struct inventory *all, struct inventory_volume *v, struct inventory_member *m,
        int copy)
{
  expect (all, v, m, m->address);

  const struct inventory_machine *recorded = m->place.machine;
  for (unsigned int i = 0; i < v->replicas->len; i++) {
    const struct inventory_place at = PLACE (v->replicas, i);

    if ((m->slot < 0 ? is_voter (v, copy, at.replica) : is_leg (v, m, at)) &&
        (!m->is_found ||
         (recorded != NULL && at.machine == recorded &&
          (v->clones == NULL || at.machine->is_given || !m->place.machine->is_given)))) {
      m->place = at;
      m->is_found = true;
    }
  }
  if (!m->is_found)
    return;

  const struct term_report *report = &inventory_export (m, m->place.replica)->report;
  if (log_rivals_may_serve (report, log_rivals_least_term (&v->log->super)) &&
      (v->server == NULL || report->term.number > v->server->number))
    v->server = &report->term;
}

/* The one of MEMBERS that has come to the machine THERE from another address; or NULL. */
static const struct inventory_member *
find_newcomer (const struct inventory *all, const GArray *members,
               const struct inventory_machine *there)
{
  for (unsigned int i = 0; i < members->len; i++) {
    const struct inventory_member *m = MEMBER (members, i);

    if (m->is_found && m->place.machine == there && m->address != NULL &&
        inventory_machine (all, m->address) != there)
      return m;
  }
  return NULL;
}

/* An absent member trades addresses with each one that has come to its own, as at a start (Q8). */
static void
trade_addresses (const struct inventory *all, const struct inventory_volume *v, GArray *members)
{
  for (unsigned int i = 0; i < members->len; i++) {
    struct inventory_member *m = MEMBER (members, i);

    for (unsigned int trades = 0; trades < members->len && !m->is_found; trades++) {
      const struct inventory_member *other = find_newcomer (all, members, m->place.machine);

      if (other == NULL)
        break;
      expect (all, v, m, other->address);
    }
  }
}

static bool
has_kept_cache (const struct inventory_volume *v, const struct inventory_member *leg)
{
  return leg->is_found && v->log->legs[leg->slot].state == DM_LOG_IN_SYNC &&
         v->log->super.legs[leg->slot].cache != 0 &&
         v->log->super.legs[leg->slot].cache == leg->place.replica->leg.report.cache;
}

/* The log may keep a leg in sync that has lost its cache (Q2).  If another has not, the leg counts
 * only after a resync from there, and a block that cannot be read holds that up for good.
 */
static bool
is_held_up (const struct inventory_volume *v, const struct inventory_member *leg)
{
  bool has_source = false;

  for (unsigned int i = 0; i < v->legs->len; i++)
    has_source |= has_kept_cache (v, MEMBER (v->legs, i));
  return inventory_damage (v) & 1U << DAMAGE_UNREADABLE && has_source &&
         v->log->super.legs[leg->slot].cache != 0 && !has_kept_cache (v, leg);
}

/* A server checks the mark of a leg when it connects.  It then raises that, possibly between the
 * look at the leg and the look at the log.
 */
static void
judge (const struct inventory_volume *v, struct inventory_member *m)
{
  if (!m->is_found || m->place.replica->cannot_store ||
      (m->slot < 0 && m->place.replica->description == NULL))
    return;

  const struct survey_export *e = inventory_export (m, m->place.replica);
  const bool is_connected =
    v->server != NULL && e->report.in_use && strcmp (e->report.term.owner, v->server->owner) == 0;

  m->works = m->slot < 0 || (v->log->legs[m->slot].state == DM_LOG_IN_SYNC &&
                             e->size / DM_IO_SECTOR_SIZE >= v->log->volume &&
                             (is_connected || e->report.mark >= v->log->legs[m->slot].label) &&
                             !is_held_up (v, m));
  m->is_used = m->works && (v->server == NULL || is_connected) &&
               (v->server == NULL || m->slot >= 0 ||
                v->log->copies >> m->place.replica->description->copy & 1);
}

static struct inventory_member *
add_member (GArray *members, const char *spec, int slot)
{
  const struct inventory_member m = {
    .spec = spec,
    .address =
      spec != NULL ? machine_address_of (spec, slot < 0 ? REPLICA_LOG : REPLICA_LEG) : NULL,
    .slot = slot,
  };

  g_array_append_val (members, m);
  return MEMBER (members, members->len - 1);
}

/* 0 if there is none. */
static unsigned int
recorded_quorum (const struct log_description *log, enum record_key key)
{
  const char *text = record_get (log->record, key);
  guint64 quorum = 0;

  if (text != NULL)
    g_ascii_string_to_unsigned (text, 10, 1, DM_IO_MAX_REGIONS, &quorum, NULL);
  return quorum;
}

/* As in log-quorum.c. */
static unsigned int
default_quorum (const struct log_description *log)
{
  unsigned int n = 0;

  for (unsigned int i = 0; i < log->num_legs; i++) {
    const struct log_super_leg *leg = &log->super.legs[i];
    const struct identity identity = identity_parse (log->legs[i].names.identity);

    n += leg->state != DM_LOG_VACANT && !leg->is_new && leg->replaces < 0 &&
         (identity_is_replica (&identity) ||
          !record_has (log->record, RECORD_COUNTED, RECORD_COUNTED_SERVERS));
  }
  return n >= 3 ? n / 2 + 1 : 1;
}

/* A commit does not wait for the places, so a copy on a full machine may lack one.  Or NULL. */
static const char *
place_of (const struct inventory_volume *v, int copy)
{
  const char *place = v->log->places[copy];

  for (unsigned int i = 0; i < v->replicas->len && place == NULL; i++) {
    const struct log_description *d = PLACE (v->replicas, i).replica->description;

    if (d != NULL && strcmp (d->uuid, v->uuid) == 0 && d->super.seats == v->log->super.seats &&
        !log_descriptions_conflict (d, v->log))
      place = d->places[copy];
  }
  return place;
}

static void
find_members (const struct inventory *all, struct inventory_volume *v)
{
  const struct log_description *log = v->log;
  const uint64_t seats = log->super.seats != 0 ? log->super.seats : log->copies;

  for (int i = 0; i < (int)DM_IO_MAX_REGIONS; i++)
    if (seats >> i & 1)
      locate (all, v, add_member (v->voters, place_of (v, i), -1), i);
  for (int i = 0; i < (int)log->num_legs; i++)
    if (log->legs[i].state != DM_LOG_VACANT)
      locate (all, v, add_member (v->legs, log->legs[i].names.id, i), -1);
  trade_addresses (all, v, v->voters);
  trade_addresses (all, v, v->legs);
  for (unsigned int i = 0; i < v->voters->len; i++)
    judge (v, MEMBER (v->voters, i));
  for (unsigned int i = 0; i < v->legs->len; i++)
    judge (v, MEMBER (v->legs, i));
  v->quorum = recorded_quorum (log, RECORD_QUORUM) ?: default_quorum (log);
  /* A server that has recorded none runs with the default, whatever was set since. */
  v->run_quorum = MAX (v->quorum, recorded_quorum (log, RECORD_RUN_QUORUM) ?:
                                    v->server != NULL                      ? default_quorum (log) :
                                                                             0);
}

static int
by_name (const void *a, const void *b)
{
  const struct inventory_volume *v = *(struct inventory_volume *const *)a,
                                *w = *(struct inventory_volume *const *)b;

  return strcmp (v->name, w->name) ?: strcmp (v->uuid, w->uuid);
}

/* True if AT was part of V when that was destroyed.  V is then what a split brain has left, and has
 * no claim to it.  Of a leg without a log, only the tombstone of that log shows this.
 */
static bool
was_destroyed (const struct inventory *all, const struct inventory_volume *v,
               struct inventory_place at)
{
  const struct survey_replica *r = at.replica;
  g_autofree char *name = tombstone_destroyed (all->surveys, v->uuid, r->description);

  return name != NULL &&
         (r->description != NULL ||
          (r->log.size == 0 && g_hash_table_contains (at.machine->survey->tombstones, v->uuid)));
}

/* A replica that hangs, or is still blank, belongs to the member at its address. */
static void
claim_replicas (const struct inventory *all, const struct inventory_volume *v,
                const GArray *members, GHashTable *claimed)
{
  for (unsigned int i = 0; i < members->len; i++) {
    const struct inventory_member *m = MEMBER (members, i);
    const char *uuid = m->place.replica != NULL ? survey_uuid (m->place.replica) : NULL;

    if (m->place.replica != NULL && (uuid == NULL || strcmp (uuid, v->uuid) == 0) &&
        !was_destroyed (all, v, m->place))
      g_hash_table_add (claimed, (void *)m->place.replica);
  }
}

static GArray *
list_replicas (const struct inventory *all)
{
  GArray *places = g_array_new (FALSE, FALSE, sizeof (struct inventory_place));

  for (unsigned int i = 0; i < all->machines->len; i++) {
    const struct inventory_machine *m = all->machines->pdata[i];

    for (unsigned int k = 0; m->survey != NULL && k < m->survey->replicas->len; k++)
      g_array_append_vals (places, &(struct inventory_place){ m, m->survey->replicas->pdata[k] },
                           1);
  }
  return places;
}

static void
find_volumes (struct inventory *all)
{
  g_autoptr (GArray) places = list_replicas (all);
  g_autoptr (GHashTable) claimed = g_hash_table_new (NULL, NULL);

  g_ptr_array_set_size (all->volumes, 0);
  g_array_set_size (all->strays, 0);
  for (unsigned int i = 0; i < places->len; i++)
    if (has_own_log (PLACE (places, i).replica) && !is_destroyed (all, PLACE (places, i).replica))
      note_log (all, PLACE (places, i).replica);
  g_ptr_array_sort (all->volumes, by_name);
  for (unsigned int i = 0; i < all->volumes->len; i++) {
    struct inventory_volume *v = all->volumes->pdata[i];

    for (unsigned int k = 0; k < places->len; k++)
      if (strcmp (PLACE (places, k).replica->name, v->name) == 0 &&
          !was_destroyed (all, v, PLACE (places, k)))
        g_array_append_val (v->replicas, PLACE (places, k));
    find_members (all, v);
    inventory_judge_rescue (all, v);
    claim_replicas (all, v, v->voters, claimed);
    claim_replicas (all, v, v->legs, claimed);
  }
  for (unsigned int i = 0; i < places->len; i++)
    if (!g_hash_table_contains (claimed, PLACE (places, i).replica))
      g_array_append_val (all->strays, PLACE (places, i));
}

static void
add_machines_of (struct inventory *all, const GArray *members, bool also_found)
{
  for (unsigned int i = 0; i < members->len; i++)
    if (also_found || !MEMBER (members, i)->is_found)
      add_machine (all, MEMBER (members, i)->expected_at, false);
}

static bool
was_searched_for (const GArray *members)
{
  for (unsigned int i = 0; i < members->len; i++)
    if (MEMBER (members, i)->is_found && !MEMBER (members, i)->place.machine->is_given)
      return true;
  return false;
}

/* A search can lead from clones to an original.  The other recorded addresses then show that. */
static void
add_recorded_machines (struct inventory *all, bool also_found)
{
  for (unsigned int i = 0; i < all->volumes->len; i++) {
    const struct inventory_volume *v = all->volumes->pdata[i];
    const bool wants_all = also_found || was_searched_for (v->voters) || was_searched_for (v->legs);

    add_machines_of (all, v->voters, wants_all);
    add_machines_of (all, v->legs, wants_all);
  }
}

/* TEXT, which may be NULL, says where the voters of the volume UUID have gone (Q8). */
static void
follow (struct inventory *all, const char *text, const char *uuid)
{
  if (text == NULL || uuid == NULL)
    return;

  const struct inventory_volume *v = inventory_volume (all, uuid);
  g_autofree char *destroyed = tombstone_destroyed (all->surveys, uuid, NULL);
  if (destroyed != NULL || (v != NULL && inventory_has_majority (v, NULL)))
    return;

  g_auto (GStrv) addresses = tombstone_addresses (text, uuid);
  for (char **address = addresses; *address != NULL; address++)
    add_machine (all, *address, false);
}

/* Tombstones stay for ever, so only those of the volumes SOUGHT are followed. */
static void
follow_retired (struct inventory *all, const char *const *sought)
{
  for (unsigned int i = 0; i < all->machines->len; i++) {
    const struct survey *s = ((const struct inventory_machine *)all->machines->pdata[i])->survey;

    for (unsigned int k = 0; s != NULL && k < s->replicas->len; k++) {
      const struct survey_replica *r = s->replicas->pdata[k];

      follow (all, g_hash_table_lookup (r->notes, NOTE_VOTERS), survey_uuid (r));
    }
    for (const char *const *uuid = sought; s != NULL && uuid != NULL && *uuid != NULL; uuid++)
      follow (all, g_hash_table_lookup (s->tombstones, *uuid), *uuid);
  }
}

static bool
is_given_up (const struct inventory *all, const struct inventory_machine *m)
{
  bool is_named = false;

  if (m->is_given || m->survey != NULL)
    return false;
  for (unsigned int i = 0; i < all->volumes->len; i++) {
    const struct inventory_volume *v = all->volumes->pdata[i];

    if (!inventory_has_member (v, m))
      continue;
    if (!v->is_given_up)
      return false;
    is_named = true;
  }
  return is_named;
}

/* Whoever rescues a volume says that its other machines will not come back.  Callers may hold
 * those before FIRST.
 */
static void
forget_given_up (struct inventory *all, unsigned int first)
{
  g_autoptr (GPtrArray) gone = g_ptr_array_new_with_free_func (free_machine);

  for (unsigned int i = all->machines->len; i-- > first;)
    if (is_given_up (all, all->machines->pdata[i]))
      g_ptr_array_add (gone, g_ptr_array_steal_index (all->machines, i));
  if (gone->len > 0)
    find_volumes (all);
}

/* So many machines have been ASKED. */
static void
ask_the_rest (struct inventory *all, unsigned int asked, const char *const *sought,
              unsigned int timeout)
{
  const unsigned int first = asked;

  while (asked < all->machines->len) {
    ask_machines (all, asked, timeout);
    asked = all->machines->len;
    find_volumes (all);
    add_recorded_machines (all, false);
    follow_retired (all, sought);
  }
  forget_given_up (all, first);
}

static struct inventory *
new_inventory (void)
{
  struct inventory *all = g_new (struct inventory, 1);

  *all = (struct inventory){ g_ptr_array_new_with_free_func (free_machine),
                             g_ptr_array_new_with_free_func (free_volume), g_ptr_array_new (),
                             g_array_new (FALSE, FALSE, sizeof (struct inventory_place)),
                             g_hash_table_new_full (g_str_hash, g_str_equal, g_free, g_free) };
  return all;
}

struct inventory *
inventory_seek (const char *const *addresses, const char *const *uuids, unsigned int timeout)
{
  struct inventory *all = new_inventory ();

  for (const char *const *address = addresses; *address != NULL; address++)
    add_machine (all, *address, true);
  ask_the_rest (all, 0, uuids, timeout);
  return all;
}

struct inventory *
inventory_take (const char *const *addresses, unsigned int timeout)
{
  return inventory_seek (addresses, NULL, timeout);
}

struct inventory *
inventory_take_again (const struct inventory *old, unsigned int timeout)
{
  struct inventory *all = new_inventory ();

  for (unsigned int i = 0; i < old->machines->len; i++) {
    const struct inventory_machine *was = old->machines->pdata[i];
    struct inventory_machine *m = g_new (struct inventory_machine, 1);

    *m =
      (struct inventory_machine){ .address = g_strdup (was->address), .is_given = was->is_given };
    if (was->error.code == MACHINE_SILENT)
      m->error = (struct machine_error){ MACHINE_SILENT, g_strdup (was->error.text) };
    g_ptr_array_add (all->machines, m);
  }
  ask_the_rest (all, 0, NULL, timeout);
  return all;
}

void
inventory_ask_recorded (struct inventory *all, unsigned int timeout)
{
  const unsigned int asked = all->machines->len;

  add_recorded_machines (all, true);
  ask_the_rest (all, asked, NULL, timeout);
}

void
inventory_ask_more (struct inventory *all, const char *const *addresses, unsigned int timeout)
{
  const unsigned int asked = all->machines->len;

  for (const char *const *address = addresses; *address != NULL; address++)
    add_machine (all, *address, false);
  ask_the_rest (all, asked, NULL, timeout);
}

void
inventory_free (struct inventory *all)
{
  g_hash_table_unref (all->clones);
  g_array_unref (all->strays);
  g_ptr_array_unref (all->surveys);
  g_ptr_array_unref (all->volumes);
  g_ptr_array_unref (all->machines);
  g_free (all);
}
