/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <string.h>

#include "backup/replicas.h"
#include "cluster/machines/switch-off.h"
#include "csi/host.h"
#include "csi/inputs.h"
#include "csi/volumes.h"
#include "dm-log/record.h"
#include "host/parameters.h"
#include "offline/offline.h"
#include "volume/run.h"

#define DIGEST_PREFIX "h-"

/* The lock owns the rest.  It is held while an inventory is taken, since a process can open each
 * export only once.
 */
static GMutex lock;
static struct volumes *latest;
static int64_t latest_at;

static char **
read_ignored (void)
{
  g_autoptr (GError) error = NULL;
  g_autofree char *text = NULL;

  if (host.ignore != NULL && !g_file_get_contents (host.ignore, &text, NULL, &error))
    g_printerr ("dmio-csi: %s; so no volume is ignored\n", error->message);
  return g_strsplit_set (text ?: "", " \n", -1);
}

static void
clear_volumes (void *seen)
{
  inventory_free (((struct volumes *)seen)->all);
  g_strfreev (((struct volumes *)seen)->ignored);
}

void
volumes_unref (struct volumes *seen)
{
  g_atomic_rc_box_release_full (seen, clear_volumes);
}

struct volumes *
volumes_take (void)
{
  const int64_t asked_at = g_get_monotonic_time ();
  g_autoptr (GMutexLocker) locker = g_mutex_locker_new (&lock);

  if (latest == NULL || latest_at <= asked_at) {
    g_auto (GStrv) addresses = inputs_update_machines ();

    g_clear_pointer (&latest, volumes_unref);
    latest_at = g_get_monotonic_time ();
    latest = g_atomic_rc_box_new (struct volumes);
    latest->ignored = read_ignored ();
    latest->all = inventory_take ((const char *const *)addresses, SHARED_TIMEOUT);
  }
  return g_atomic_rc_box_acquire (latest);
}

char *
volumes_name_for (const char *text)
{
  g_autofree char *digest = g_compute_checksum_for_string (G_CHECKSUM_SHA256, text, -1);

  if (g_regex_match_simple ("^(?!" DIGEST_PREFIX ")[a-z0-9][-a-z0-9]{0,47}\\z", text, G_REGEX_RAW,
                            0))
    return g_strdup (text);
  return g_strdup_printf (DIGEST_PREFIX "%.32s", digest);
}

bool
volumes_is_name (const char *id)
{
  return g_regex_match_simple ("^[A-Za-z0-9][-._A-Za-z0-9]{0,62}\\z", id, G_REGEX_RAW, 0);
}

bool
volumes_is_finished (const struct inventory_volume *v)
{
  return !record_has (v->log->record, RECORD_CREATE, NULL);
}

bool
volumes_may_return (const struct inventory_volume *v, unsigned int seconds)
{
  g_autofree char *stopped = run_stopped_owner (v->log->record);
  uint64_t recent = 0;

  for (guint i = 0; i < v->voters->len; i++) {
    const struct inventory_member *m = &g_array_index (v->voters, struct inventory_member, i);

    recent |= (uint64_t)(m->is_found && m->place.replica->log.silence / 1000 < seconds) << i;
  }
  return volumes_is_finished (v) && inventory_are_enough (v, recent) &&
         !term_is_maintenance (&v->log->term) && g_strcmp0 (stopped, v->log->term.owner) != 0;
}

bool
volumes_is_ours (const struct inventory_volume *v)
{
  const char *run = record_get (v->log->record, RECORD_RUN);
  AUTO_ATTACHMENT a;

  host_read_attachment (v->name, &a);
  return a.device != NULL && run != NULL && g_str_has_prefix (run, a.run_id ?: "");
}

int64_t
volumes_size (const struct inventory_volume *v)
{
  return v->log->volume * DM_IO_SECTOR_SIZE;
}

bool
volumes_check_complete (struct call *c, const struct volumes *seen)
{
  const char *why = "none is known; see whether their pods run";
  unsigned int silent = 0;

  for (guint i = 0; i < seen->all->machines->len; i++) {
    const struct inventory_machine *m = seen->all->machines->pdata[i];

    silent += m->survey == NULL && m->is_given;
    why = m->survey == NULL ? m->error.text : why;
  }
  return (silent < DM_LOG_LEAST_VOTERS && silent < seen->all->surveys->len) ||
         call_fail (c, CALL_UNAVAILABLE, "too few leg servers answer: %s", why);
}

bool
volumes_look_up (struct call *c, const struct volumes *seen, const char *id,
                 const struct inventory_volume **v)
{
  *v = NULL;
  if (!volumes_is_name (id))
    return true;
  for (guint i = 0; i < seen->all->volumes->len; i++) {
    const struct inventory_volume *each = seen->all->volumes->pdata[i];

    if (strcmp (each->name, id) != 0 || !volumes_is_finished (each))
      continue;
    if (*v != NULL || each->clones != NULL)
      return call_fail (c, CALL_FAILED_PRECONDITION,
                        "the leg servers have several volumes '%s'; see 'dmioctl list'", id);
    if (!inventory_is_certain (each))
      return call_fail (c, CALL_UNAVAILABLE,
                        "most leg servers of volume '%s' do not answer, or have lost it", id);
    *v = each;
  }
  for (guint i = 0; i < seen->all->surveys->len && *v == NULL; i++) {
    const struct survey_replica *r = survey_find (seen->all->surveys->pdata[i], id);

    if (r != NULL && r->hangs)
      return call_fail (c, CALL_UNAVAILABLE,
                        "a replica of volume '%s' hangs; see 'dmioctl machine list'", id);
  }
  return *v != NULL || volumes_check_complete (c, seen);
}

const struct inventory_volume *
volumes_need (struct call *c, const struct volumes *seen, const char *id)
{
  const struct inventory_volume *v;

  if (!volumes_look_up (c, seen, id, &v))
    return NULL;
  if (v == NULL)
    call_fail (c, CALL_NOT_FOUND, "there is no volume '%s'", id);
  return v;
}

bool
volumes_configure (struct call *c, const struct volumes *seen, const struct inventory_volume *v)
{
  g_autofree char *path = host_config (v->name);
  g_autofree char *text = parameters_format_remote (seen->all, v);
  g_autoptr (GError) error = NULL;

  return g_file_set_contents (path, text, -1, &error) ||
         call_fail (c, CALL_INTERNAL, "%s", error->message);
}

bool
volumes_may_lose_leg (const struct volumes *seen, const struct inventory_volume *v)
{
  return v->legs->len == 1 && g_strv_contains ((const char *const *)seen->ignored, "copies=1");
}

bool
volumes_is_ignored (const struct volumes *seen, const char *name)
{
  const struct inventory_volume *v = inventory_volume_called (seen->all, name);

  return g_strv_contains ((const char *const *)seen->ignored, name) ||
         (v != NULL && volumes_may_lose_leg (seen, v) && inventory_count (v, v->legs, NULL) == 0);
}

static unsigned int
no_quorum (const struct inventory_volume *v)
{
  return 0;
}

/* Servers outlive the leg server of their node.  A volume of one copy never does without it. */
char *
volumes_objection (const struct volumes *seen, const struct inventory_machine *m,
                   const GPtrArray *drained)
{
  g_autoptr (GPtrArray) off = g_ptr_array_new ();

  g_ptr_array_add (off, (void *)m);
  if (drained != NULL)
    g_ptr_array_extend (off, (GPtrArray *)drained, NULL, NULL);

  g_autoptr (GPtrArray) objections = switch_off_check_with (seen->all, m, off, no_quorum);
  for (guint i = 0; i < objections->len; i++) {
    const struct objection *o = objections->pdata[i];
    const struct inventory_volume *v = NULL;
    AUTO_CALL c = { .code = CALL_OK };

    if (o->volume == NULL || strcmp (o->cause, "served") == 0 ||
        volumes_is_ignored (seen, o->volume))
      continue;
    if (!volumes_look_up (&c, seen, o->volume, &v) ||
        (v != NULL && !(v->legs->len == 1 &&
                        (inventory_is_whole (v) || inventory_count (v, v->legs, NULL) == 0))))
      return g_strdup (o->text);
  }
  for (guint i = 0; i < seen->all->volumes->len && m->survey != NULL; i++) {
    const struct inventory_volume *v = seen->all->volumes->pdata[i];
    const struct inventory_place at = { m, survey_find (m->survey, v->name) };
    g_autofree char *name = at.replica != NULL && v->legs->len > 1 && inventory_has_member (v, m) ?
                              replicas_find_only_copy (v, at) :
                              NULL;

    if (name != NULL && !volumes_is_ignored (seen, v->name))
      return g_strdup_printf ("it has the only copy of snapshot '%s@%s'", v->name, name);
  }
  return NULL;
}
