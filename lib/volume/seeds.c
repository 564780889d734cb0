/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <string.h>

#include "inspect/disk-label.h"
#include "inspect/identity.h"
#include "config/record.h"
#include "volume/seeds.h"

static bool
has_leg_at (const struct log_description *log, const char *id)
{
  for (unsigned int i = 0; i < log->num_legs; i++)
    if (log->legs[i].names.id != NULL && spec_ids_meet (log->legs[i].names.id, id))
      return true;
  return false;
}

/* A labelled disk is remembered by its plain name, too: another disk may have that now. */
bool
seeds_is_known_place (const struct log_description *log, const struct spec *region)
{
  g_autofree char *id = spec_id (region), *device = spec_quote (region->absolute, "");

  return has_leg_at (log, id) || record_has_place (log->record, id) ||
         (disk_is_block_device (region->absolute) && record_has_place (log->record, device));
}

/* The first sectors of a bare disk are the volume's, and a client may have put a label there. */
static bool
is_bare_leg (const struct finds *finds, const struct spec *disk)
{
  g_autofree char *id = spec_id (disk), *identity = identity_of (disk);
  const struct log_description *d;

  for (unsigned int i = 0; (d = finds_get (finds, i)) != NULL; i++)
    if (has_leg_at (d, id) || label_knows (d, identity))
      return true;
  return false;
}

static void
read_labels (struct seeds *s)
{
  for (unsigned int i = 0; i < s->regions->len; i++)
    finds_label (s->finds, s->regions->pdata[i]);
  for (unsigned int i = 0; i < s->state.regions->len; i++)
    finds_label (s->finds, s->state.regions->pdata[i]);
  for (unsigned int i = 0; i < s->regions->len; i++) {
    struct spec *disk = s->regions->pdata[i];
    struct spec *region = disk_is_block_device (disk->absolute) && !is_bare_leg (s->finds, disk) ?
                            label_expand (disk) :
                            NULL;

    if (region != NULL) {
      s->regions->pdata[i] = region;
      spec_unref (disk);
      finds_label (s->finds, region);
    }
  }
}

static bool
knows_all (const struct seeds *s, const struct log_description *log)
{
  for (unsigned int i = 0; i < s->regions->len; i++) {
    g_autofree char *identity = identity_of (s->regions->pdata[i]);

    if (!seeds_is_known_place (log, s->regions->pdata[i]) && !label_knows (log, identity))
      return false;
  }
  return true;
}

/* Of several mirrors, the only one that has or had a leg wherever the command line names one. */
static const char *
choose_volume (const struct seeds *s)
{
  const struct log_description *d, *first = finds_get (s->finds, 0), *fitting = NULL;
  bool several = false;

  for (unsigned int i = 0; (d = finds_get (s->finds, i)) != NULL; i++)
    several |= strcmp (d->uuid, first->uuid) != 0;
  if (!several)
    return first != NULL ? first->uuid : NULL;
  for (unsigned int i = 0; (d = finds_get (s->finds, i)) != NULL; i++)
    if (d == finds_ruling (s->finds, d->uuid, NULL) && knows_all (s, d)) {
      if (fitting != NULL)
        return NULL;
      fitting = d;
    }
  return fitting != NULL ? fitting->uuid : NULL;
}

static GPtrArray *
copy_specs (struct spec *const *specs, unsigned int n)
{
  GPtrArray *copy = g_ptr_array_new_with_free_func ((GDestroyNotify)spec_unref);

  for (unsigned int i = 0; i < n; i++)
    g_ptr_array_add (copy, spec_ref (specs[i]));
  return copy;
}

bool
seeds_read (struct seeds *s, const struct params *p, const struct dm_log_copy *copies,
            unsigned int n, char **error)
{
  const char *wanted;

  *s = (struct seeds){ .finds = finds_new (),
                       .regions = copy_specs (p->regions, p->num_regions),
                       .logs = copy_specs (p->logs, p->num_logs) };
  if (!state_file_read (p->state, &s->state, error))
    return false;
  if (s->state.uuid != NULL &&
      (p->init != INIT_NOT_SAID || (p->volume != NULL && strcmp (p->volume, s->state.uuid) != 0)))
    return refuse (error, "state=%s: belongs to mirror %s; name another file, or remove that one",
                   p->state, s->state.uuid);
  for (unsigned int i = 0; i < n; i++)
    finds_add (s->finds, &copies[i].region);
  for (unsigned int i = 0; i < s->logs->len; i++)
    finds_read (s->finds, s->logs->pdata[i]);
  for (unsigned int i = 0; i < s->state.logs->len; i++)
    finds_read (s->finds, s->state.logs->pdata[i]);
  if (p->num_logs == 0)
    read_labels (s);
  wanted = p->volume != NULL ? p->volume : s->state.uuid;
  if (wanted != NULL && p->num_logs == 0 && finds_ruling (s->finds, wanted, NULL) == NULL)
    finds_disks (s->finds);
  s->uuid = wanted == NULL                                ? choose_volume (s) :
            finds_ruling (s->finds, wanted, NULL) != NULL ? wanted :
                                                            NULL;
  return true;
}

/* A copy of the log as the last server with this state= has left it, or NULL.  Unless EXACTLY,
 * others may have gone on from there in the same epoch.
 */
static const struct log_description *
find_own (const struct seeds *s, bool exactly)
{
  const struct log_description *d;

  for (unsigned int i = 0; (d = finds_get (s->finds, i)) != NULL; i++)
    if (g_strcmp0 (d->uuid, s->state.uuid) == 0 && d->epoch == s->state.progress.epoch &&
        state_file_is_reached (&s->state, d) &&
        (!exactly || strcmp (d->term.owner, s->state.progress.owner) == 0))
      return d;
  return NULL;
}

static bool
had_disks (const struct seeds *s)
{
  for (unsigned int i = 0; i < s->state.regions->len; i++)
    if (((const struct spec *)s->state.regions->pdata[i])->has_sector)
      return true;
  return false;
}

/* Clones may have taken the names of all disks. */
const struct log_description *
seeds_side (struct seeds *s, enum seeds_certainty *certainty)
{
  if (find_own (s, true) == NULL && had_disks (s))
    finds_disks (s->finds);
  const struct log_description *exact = find_own (s, true), *d;
  const struct log_description *own = exact != NULL ? exact : find_own (s, false);
  const struct log_description *side = own != NULL ? own : finds_ruling (s->finds, s->uuid, NULL);

  finds_set_own (s->finds, own, own == exact);
  *certainty = own != NULL ? SEEDS_OWN_SIDE : SEEDS_ONE_SIDE;
  for (unsigned int i = 0; own == NULL && (d = finds_get (s->finds, i)) != NULL; i++)
    if (strcmp (d->uuid, s->uuid) == 0 && finds_is_other_side (s->finds, d, side))
      *certainty = SEEDS_BOTH_SIDES;
  return side;
}

void
seeds_clear (struct seeds *s)
{
  state_file_clear (&s->state);
  g_ptr_array_unref (s->logs);
  g_ptr_array_unref (s->regions);
  finds_free (s->finds);
}
