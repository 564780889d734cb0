/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The record says "ID PLACE HOST".  HOST is that of the last term: if the log has a term of another
 * host, a server has run that did not keep the record, such as one of an earlier release.
 */

#include <config.h>

#include <string.h>

#include "config/record.h"
#include "volume/run.h"

enum { ID, PLACE, HOST, WORDS };

struct run {
  struct dm_log *log;
  struct registry *registry;
  const struct volume_owner *owner;
  char **found; /* the words of a run that is unbroken so far, or NULL */
  char *id;
  char *former; /* what the record gets back if this run stays unused, or NULL */
  bool is_used; /* atomic */
};

struct run *
run_new (struct dm_log *log, struct registry *registry, const struct volume_owner *owner,
         const char *host, bool may_be_older)
{
  g_autofree char *record = dm_log_record (log), *text = record_get (record, RECORD_RUN);
  g_auto (GStrv) words = g_strsplit (text != NULL ? text : "", " ", WORDS);
  struct run *run = g_new (struct run, 1);

  *run = (struct run){ log, registry, .owner = owner };
  if (!may_be_older && g_strv_length (words) == WORDS && strcmp (words[HOST], host) == 0)
    run->found = g_steal_pointer (&words);
  return run;
}

static void
store (const struct run *run, const char *text)
{
  g_autofree char *why = NULL;
  char *record = registry_begin (run->registry);

  if (!record_has (record, RECORD_RUN, text)) {
    record_remove (&record, RECORD_RUN, NULL);
    record_add (&record, RECORD_RUN, text);
  }
  if (!registry_end (run->registry, record, &why))
    owner_message (run->owner, "an attached device may not outlive the next restart, as %s", why);
}

void
run_begin (struct run *run, const char *place, const char *host)
{
  char *const *found = run->found;

  if (dm_log_num_legs (run->log) > DM_LOG_RECORD_LEGS)
    return;
  if (found != NULL && strcmp (found[PLACE], place) == 0)
    run->id = g_strdup (found[ID]);
  else {
    g_autofree char *random = g_uuid_string_random ();

    run->id = g_strndup (random, strlen ("01234567-89ab"));
    if (found != NULL)
      run->former = g_strjoin (" ", found[ID], found[PLACE], host, NULL);
  }

  g_autofree char *text = g_strjoin (" ", run->id, place, host, NULL);

  store (run, text);
}

const char *
run_id (const struct run *run)
{
  return run != NULL ? run->id : NULL;
}

void
run_note_use (struct run *run)
{
  if (run != NULL && !__atomic_load_n (&run->is_used, __ATOMIC_RELAXED))
    __atomic_store_n (&run->is_used, true, __ATOMIC_RELAXED);
}

void
run_end (struct run *run)
{
  if (run == NULL)
    return;
  if (run->former != NULL && !__atomic_load_n (&run->is_used, __ATOMIC_RELAXED) &&
      !dm_log_is_cut_off (run->log))
    store (run, run->former);
  g_strfreev (run->found);
  g_free (run->id);
  g_free (run->former);
  g_free (run);
}
