/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Reading labels wakes sleeping disks.  So they are read when a leg has left, and then only after
 * the kernel has announced some change of its devices.
 */

#include <config.h>

#include <string.h>

#include "base/clock.h"
#include "volume/finds.h"
#include "inspect/identity.h"
#include "volume/returns.h"

#define ROUND_NSEC (2 * NSEC_PER_SEC)
#define ANNOUNCEMENTS "/sys/kernel/uevent_seqnum"

struct returns {
  struct returns_options options;
  struct job *job;
  bool any; /* atomic: there has been a leg on a labelled disk */

  /* The job's: what it has seen when it last read the labels. */
  unsigned long away;
  char *announcements;
};

/* The slots of legs on labelled disks that have left, and not as the user wishes. */
static unsigned long
find_away (const struct returns *r)
{
  g_autofree struct dm_mirror_status *status = g_new (struct dm_mirror_status, 1);
  struct dm_log_leg known;
  unsigned long away = 0;

  dm_mirror_get_status (r->options.mirror, status);
  for (unsigned int slot = 0; dm_log_next_leg (r->options.log, &slot, &known); slot++)
    for (const struct dm_mirror_leg_status *leg = status->legs;
         leg < status->legs + status->num_legs; leg++)
      if (leg->number == known.number && identity_is (known.identity, IDENTITY_LABEL) &&
          (leg->state == DM_MIRROR_FAILED || leg->state == DM_MIRROR_MISSING) && !leg->by_user)
        away |= 1UL << slot;
  dm_mirror_status_clear (status);
  return away;
}

/* Does LABEL name another leg that has the identity of LEG, as one was cloned from the other (L1)?
 */
static bool
is_of_twin (const struct returns *r, const struct log_description *label,
            const struct dm_log_leg *leg)
{
  struct dm_log_leg other;

  for (unsigned int slot = 0; dm_log_next_leg (r->options.log, &slot, &other); slot++)
    if ((int)slot == label->leg)
      return other.number != leg->number && same_identity (other.identity, leg->identity);
  return false;
}

/* The only disk that is this LEG, or NULL.  An old image of it is left to the user. */
static const struct spec *
find_disk (const struct returns *r, struct finds *finds, const struct dm_log_leg *leg)
{
  const GPtrArray *disks = finds_disks (finds);
  const struct spec *found = NULL;

  for (unsigned int i = 0; i < disks->len; i++) {
    g_autofree char *identity = identity_of (disks->pdata[i]);
    const struct log_description *label = finds_label (finds, disks->pdata[i]);

    if (!same_identity (identity, leg->identity) || label == NULL || label->sequence < leg->label ||
        is_of_twin (r, label, leg))
      continue;
    if (found != NULL)
      return NULL;
    found = disks->pdata[i];
  }
  return found;
}

/* Under its old name, the mirror takes it back by itself. */
static void
take_back (const struct returns *r, struct finds *finds, const struct dm_log_leg *leg)
{
  const struct spec *disk = find_disk (r, finds, leg);
  g_autofree char *id = disk != NULL ? spec_id (disk) : NULL;
  g_autofree char *text = NULL, *why = NULL;

  if (disk == NULL || spec_ids_meet (id, leg->id))
    return;
  text = spec_absolute_text (disk);
  if (!r->options.add (r->options.context, text, &why))
    owner_error (r->options.owner, "region %u is back as %s, but is not used: %s", leg->number,
                 disk->absolute, why);
}

static uint64_t
returns_job (void *context)
{
  struct returns *r = context;
  const unsigned long away = find_away (r);
  g_autofree char *announcements = NULL;
  struct dm_log_leg leg;

  g_file_get_contents (ANNOUNCEMENTS, &announcements, NULL, NULL);
  if ((away & ~r->away) != 0 || (away != 0 && g_strcmp0 (announcements, r->announcements) != 0)) {
    struct finds *finds = finds_new ();

    for (unsigned int slot = 0; dm_log_next_leg (r->options.log, &slot, &leg); slot++)
      if (away & 1UL << slot)
        take_back (r, finds, &leg);
    finds_free (finds);
  }
  r->away = away;
  g_free (r->announcements);
  r->announcements = g_steal_pointer (&announcements);
  return away != 0 ? clock_now () + ROUND_NSEC : JOB_NEVER;
}

struct returns *
returns_new (const struct returns_options *options, struct scheduler *scheduler)
{
  struct returns *r = g_new0 (struct returns, 1);

  r->options = *options;
  r->job = job_new (scheduler, returns_job, r);
  returns_review (r);
  return r;
}

void
returns_review (struct returns *r)
{
  struct dm_log_leg leg;

  for (unsigned int slot = 0; dm_log_next_leg (r->options.log, &slot, &leg); slot++)
    if (identity_is (leg.identity, IDENTITY_LABEL))
      __atomic_store_n (&r->any, true, __ATOMIC_RELAXED);
  returns_wake (r);
}

void
returns_wake (struct returns *r)
{
  if (__atomic_load_n (&r->any, __ATOMIC_RELAXED))
    job_schedule (r->job, JOB_NOW);
}

void
returns_stop (struct returns *r)
{
  if (r != NULL)
    job_stop (r->job);
}

void
returns_free (struct returns *r)
{
  if (r == NULL)
    return;
  job_free (r->job);
  g_free (r->announcements);
  g_free (r);
}
