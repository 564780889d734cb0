/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The record says "ID LOCATION FIRST HOST", where HOST is the host of the last term.  A server of
 * an earlier release does not update the record.  Its term shows that, and later so does the host
 * of the next term.
 */

#include <config.h>

#include <inttypes.h>
#include <string.h>

#include "dm-log/record.h"
#include "volume/registry.h"
#include "volume/run.h"
#include "volume/volume-private.h"

enum { ID, LOCATION, FIRST, HOST, WORDS };

struct run {
  struct volume *v;
  char **found;   /* the words of a run that is unbroken so far, or NULL */
  char *id;       /* atomic */
  GSList *former; /* ids that other threads may still read */
  uint64_t first_term;
  char *text;      /* for the record */
  bool is_pending; /* atomic: the record still has the run of another location */
  bool restarts;   /* atomic: see run_expect_restart */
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

  record_set (record, RECORD_RUN, text);
  note_quorum (run->v, record);
  return registry_end (run->v->registry, record, why);
}

static char *
found_run (const struct run *run)
{
  return g_strjoin (" ", run->found[ID], run->found[LOCATION], run->found[FIRST],
                    term_host (claim_term (run->v->claim)), NULL);
}

/* The first commit has the new term, so it needs the new host, too: the start may die right after
 * it.  run_begin tries again if this fails, and reports that.
 */
struct run *
run_new (struct volume *v, const struct term *last)
{
  g_autoptr (Record) record = dm_log_record (v->log);
  const char *text = record_get (record, RECORD_RUN);
  g_auto (GStrv) words = g_strsplit (text != NULL ? text : "", " ", WORDS);
  struct run *run = g_new (struct run, 1);

  *run = (struct run){ .v = v };
  if (last == NULL || !term_keeps_run (last) || g_strv_length (words) != WORDS ||
      strcmp (words[HOST], term_host (last)) != 0)
    return run;
  run->found = g_steal_pointer (&words);

  g_autofree char *kept = found_run (run), *why = NULL;
  struct record *changed = registry_begin (v->registry);

  record_set (changed, RECORD_RUN, kept);
  if (!registry_end (v->registry, changed, &why))
    owner_debug (&v->owner, "the run: %s", why);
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
  const char *host = term_host (term);
  const bool goes_on = found != NULL && strcmp (found[LOCATION], location) == 0;
  g_autofree char *former = NULL, *why = NULL;

  if (dm_log_num_legs (run->v->log) > DM_LOG_RECORD_LEGS)
    return;
  run->id = goes_on ? g_strdup (found[ID]) : new_id ();
  run->first_term = goes_on ? g_ascii_strtoull (found[FIRST], NULL, 10) : term->number;
  run->text = g_strdup_printf ("%s %s %" PRIu64 " %s", run->id, location, run->first_term, host);
  run->is_pending = found != NULL && !goes_on;
  if (run->is_pending)
    former = found_run (run);
  if (!store (run, former != NULL ? former : run->text, &why))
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
  return run != NULL ? run->first_term : 0;
}

bool
run_use (struct run *run)
{
  g_autofree char *why = NULL;

  if (run == NULL || !__atomic_load_n (&run->is_pending, __ATOMIC_ACQUIRE))
    return true;
  if (!store (run, run->text, &why)) {
    owner_debug (&run->v->owner, "the run: %s", why);
    return false;
  }
  __atomic_store_n (&run->is_pending, false, __ATOMIC_RELEASE);
  return true;
}

bool
run_renew (struct run *run, char **error)
{
  if (run_id (run) == NULL)
    return true;

  char *id = new_id ();
  g_autofree char *text = g_strconcat (id, strchr (run->text, ' '), NULL);
  run->former = g_slist_prepend (run->former, __atomic_exchange_n (&run->id, id, __ATOMIC_ACQ_REL));
  return (run_use (run) || refuse (error, "the log cannot be written")) && store (run, text, error);
}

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

void
run_note_stop (struct run *run)
{
  g_autofree char *why = NULL;

  if (run == NULL || dm_log_voters (run->v->log) == 0 || !dm_log_may_read (run->v->log, 0, 0))
    return;
  /* Maintenance cannot see the device on the volume's own host, but may have found it dead. */
  if (run->v->params.maintenance && !run->v->params.only_if_dead)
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
  g_free (run->text);
  g_free (run);
}
