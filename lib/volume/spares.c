/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <inttypes.h>
#include <string.h>

#include "base/clock.h"
#include "block-device/file/guard.h"
#include "volume/finds.h"
#include "inspect/identity.h"
#include "devices/overwrite.h"
#include "config/record.h"
#include "volume/spares.h"

#define ROUND_NSEC NSEC_PER_SEC
/* Between two attempts, if no spare can be used. */
#define RETRY_NSEC (60 * NSEC_PER_SEC)

struct spares {
  struct spares_options options;
  struct job *job;
  bool any, fresh; /* atomic: there may be a spare; one was added since the job ran */

  /* The job's. */
  uint64_t down_since[DM_IO_MAX_REGIONS]; /* by number of the leg; 0: it is in sync */
  uint64_t not_before;
  GHashTable *told; /* why spares could not be used */
};

/* Under which the identity of a spare is recorded. */
static char *
identity_key (const char *spare)
{
  g_autofree char *digest = g_compute_checksum_for_string (G_CHECKSUM_MD5, spare, -1);

  return g_strdup_printf (RECORD_SPARE "-%.12s", digest);
}

/* Where the SPARE is now, to be released; or NULL. */
static struct spec *
locate (const char *record, const char *spare, char **error)
{
  g_autofree char *key = identity_key (spare), *known = record_get (record, key);
  AUTO_SPEC *spec = spec_parse_region (spare, error);
  g_autofree char *identity = spec != NULL ? identity_of (spec) : NULL;
  struct spec *found = NULL;

  if (spec == NULL || known == NULL || same_identity (identity, known))
    return g_steal_pointer (&spec);
  if (g_str_has_prefix (known, IDENTITY_LABEL)) {
    struct finds *finds = finds_new ();
    const GPtrArray *disks = finds_disks (finds);

    for (unsigned int i = 0; i < disks->len && found == NULL; i++) {
      g_autofree char *other = identity_of (disks->pdata[i]);

      found = same_identity (other, known) ? spec_ref (disks->pdata[i]) : NULL;
    }
    finds_free (finds);
  }
  if (found == NULL)
    spec_refuse (error, spec, "%s",
                 guard_path_hangs (spec->absolute, NULL) ?
                   "does not answer" :
                   "is gone, or something else is in its place");
  return found;
}

/*----------------------------------------------------------------------
 * Commands
 */

/* The recorded spare that is at the place of SPEC, or was; to be freed with g_free. */
static char *
find (const char *record, const struct spec *spec)
{
  g_auto (GStrv) spares = record_spares (record);

  for (char **spare = spares; *spare != NULL; spare++) { /* without a look at one that may hang */
    AUTO_SPEC *was = spec_parse_region (*spare, NULL);

    if (was != NULL && strcmp (was->absolute, spec->absolute) == 0)
      return g_strdup (*spare);
  }
  for (char **spare = spares; *spare != NULL; spare++) {
    AUTO_SPEC *was = spec_parse_region (*spare, NULL);
    AUTO_SPEC *is = locate (record, *spare, NULL);

    if ((is != NULL && spec_is_same_path (is, spec)) ||
        (was != NULL && spec_is_same_path (was, spec)))
      return g_strdup (*spare);
  }
  return NULL;
}

static bool
is_fit (const struct spares *s, struct spec *spec, char **error)
{
  const sector_t needed = dm_log_volume (s->options.log);
  struct dialogue dialogue = { .ask = true };
  struct device d = { .spec = spec, .direct = spec->direct };
  g_autofree char *lost = NULL;

  device_begin (s->options.devices, &d, 0);
  if (device_end (s->options.devices, &d, 0, NULL, error) != 0)
    return false;
  if (d.region.count < needed)
    spec_refuse (error, spec,
                 "has %" PRIu64 " bytes, less than the volume, which has %" PRIu64
                 "; make it larger, or name another",
                 d.region.count * DM_IO_SECTOR_SIZE, needed * DM_IO_SECTOR_SIZE);
  else if (!overwrite_may_add_leg (&d, NULL, s->options.log, &dialogue, &lost, error) &&
           dialogue.asked)
    refuse (error, "%s, and a spare is overwritten unasked; empty it first, or name another",
            *error);
  device_close (s->options.devices, &d);
  return *error == NULL;
}

bool
spares_add (struct spares *s, struct spec *spec, char **error)
{
  g_autofree char *text = spec_absolute_text (spec), *key = identity_key (text);
  g_autofree char *identity = identity_of (spec), *id = spec_id (spec), *same = NULL;
  char *record;

  if (dm_mirror_find_leg (s->options.mirror, id) >= 0)
    return spec_refuse (error, spec, "is a leg already");
  if (!is_fit (s, spec, error))
    return false;
  record = registry_begin (s->options.registry);
  same = find (record, spec);
  if (same != NULL)
    record_remove (&record, RECORD_SPARE, same);
  record_remove (&record, key, NULL);
  record_add (&record, RECORD_SPARE, text);
  if (identity != NULL)
    record_add (&record, key, identity);
  if (!registry_end (s->options.registry, record, error))
    return false;
  __atomic_store_n (&s->fresh, true, __ATOMIC_RELAXED);
  __atomic_store_n (&s->any, true, __ATOMIC_RELAXED);
  spares_wake (s);
  return true;
}

static bool
forget (struct spares *s, const char *spare, char **error)
{
  g_autofree char *key = identity_key (spare);
  char *record = registry_begin (s->options.registry);

  record_remove (&record, RECORD_SPARE, spare);
  record_remove (&record, key, NULL);
  return registry_end (s->options.registry, record, error);
}

bool
spares_remove (struct spares *s, const char *text, char **error)
{
  g_autofree char *record = dm_log_record (s->options.log);
  AUTO_SPEC *spec = spec_parse_region (text, error);
  g_autofree char *spare = spec != NULL ? find (record, spec) : NULL;

  if (spec != NULL && spare == NULL)
    return refuse (error, "'%s' is no spare; 'dmioctl status' shows those that there are", text);
  return spare != NULL && forget (s, spare, error);
}

bool
spares_allow_log (struct spares *s, const char *text, char **error)
{
  g_autofree char *record = dm_log_record (s->options.log);
  AUTO_SPEC *spec = spec_parse_log (text, NULL);
  g_autofree char *spare = spec != NULL && !spec->has_count ? find (record, spec) : NULL;

  return spare == NULL ||
         spec_refuse (error, spec, "is a spare; name another place, or 'dmioctl spare remove' it");
}

/*----------------------------------------------------------------------
 * The job
 */

static void
tell_once (struct spares *s, const char *spare, unsigned int number, char *why)
{
  if (g_hash_table_add (s->told, why))
    notice (&s->options.owner->notices, NOTICE_LEG_STUCK, (int)number, spare,
            "spare '%s' cannot replace region %u: %s", spare, number, why);
}

/* If the server dies before the spare is forgotten, it is found to be a leg when it is needed. */
static bool
use_spare (struct spares *s, const char *record, const char *spare, unsigned int number)
{
  g_autofree char *why = NULL, *text = NULL, *id = NULL;
  AUTO_SPEC *spec = locate (record, spare, &why);
  bool is_leg = false;

  if (spec != NULL) {
    text = spec_absolute_text (spec);
    id = spec_id (spec);
    is_leg = dm_mirror_find_leg (s->options.mirror, id) >= 0;
  }
  if (spec == NULL || (!is_leg && !s->options.replace (s->options.context, number, text, &why))) {
    tell_once (s, spare, number, g_steal_pointer (&why));
    return false;
  }
  if (!is_leg)
    notice (&s->options.owner->notices, NOTICE_SPARE_USED, (int)number, spec->text,
            "spare '%s' replaces region %u, which has stayed failed", spec->text, number);
  if (!forget (s, spare, &why))
    owner_error (s->options.owner, "spare '%s' is a leg now, but is still listed: %s", spare, why);
  return !is_leg;
}

/* A leg that the user has failed is the user's business.  If a spare fails on its way in, too, the
 * user has to cancel that.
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

/* Returns the number of a leg whose time is up, or -1.  One that fails again during each recovery
 * has stayed failed, too.
 */
static int
find_due (struct spares *s, bool *is_degraded)
{
  struct dm_mirror_status *status = g_new (struct dm_mirror_status, 1);
  uint64_t since[DM_IO_MAX_REGIONS] = { 0 };
  int due = -1;

  dm_mirror_get_status (s->options.mirror, status);
  for (const struct dm_mirror_leg_status *leg = status->legs; leg < status->legs + status->num_legs;
       leg++) {
    const bool is_down = needs_spare (status, leg);

    if (is_down || leg->state == DM_MIRROR_RECOVERING || leg->state == DM_MIRROR_OUT_OF_SYNC)
      since[leg->number] = s->down_since[leg->number];
    if (is_down && since[leg->number] == 0)
      since[leg->number] = clock_now ();
    if (is_down && due < 0 && clock_now () - since[leg->number] >= s->options.delay)
      due = (int)leg->number;
  }
  memcpy (s->down_since, since, sizeof since);
  *is_degraded = status->in_sync < status->num_legs;
  dm_mirror_status_clear (status);
  g_free (status);
  return due;
}

static uint64_t
spares_job (void *context)
{
  struct spares *s = context;
  g_autofree char *record = dm_log_record (s->options.log);
  g_auto (GStrv) spares = record_spares (record);
  bool is_degraded, used = false;
  const int due = find_due (s, &is_degraded);

  if (__atomic_exchange_n (&s->fresh, false, __ATOMIC_RELAXED))
    s->not_before = 0;
  if (due >= 0 && clock_now () >= s->not_before) {
    for (char **spare = spares; *spare != NULL && !used; spare++)
      used = use_spare (s, record, *spare, due);
    s->not_before = used ? 0 : clock_now () + MIN (RETRY_NSEC, MAX (s->options.delay, ROUND_NSEC));
  }
  return is_degraded && spares[0] != NULL ? clock_now () + ROUND_NSEC : JOB_NEVER;
}

struct spares *
spares_new (const struct spares_options *options, struct scheduler *scheduler)
{
  g_autofree char *record = dm_log_record (options->log),
                  *first = record_get (record, RECORD_SPARE);
  struct spares *s = g_new0 (struct spares, 1);

  s->options = *options;
  s->any = first != NULL;
  s->told = g_hash_table_new_full (g_str_hash, g_str_equal, g_free, NULL);
  s->job = job_new (scheduler, spares_job, s);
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
  if (s != NULL)
    job_stop (s->job);
}

void
spares_free (struct spares *s)
{
  if (s == NULL)
    return;
  job_free (s->job);
  g_hash_table_destroy (s->told);
  g_free (s);
}
