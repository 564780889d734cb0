/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The rows of legs, and opening them.  legs-private.h describes the locks. */

#include <config.h>

#include <string.h>

#include "base/clock.h"
#include "volume/members/legs-private.h"

struct leg_row *
legs_find_id (struct legs *legs, const char *id)
{
  FOR_EACH (row, legs)
    if (g_strcmp0 (__atomic_load_n (&row->dev.id, __ATOMIC_ACQUIRE), id) == 0)
      return row;
  return NULL;
}

struct leg_row *
legs_find_name (struct legs *legs, const char *name)
{
  FOR_EACH (row, legs)
    if (strcmp (row->dev.spec->text, name) == 0)
      return row;
  return legs_find_id (legs, name);
}

static void
clear_row (struct device *d)
{
  struct leg_row *row = (struct leg_row *)d;

  g_free (row->first_path);
  g_free (row->options);
  g_free (row->refusal);
}

struct leg_row *
legs_append (struct legs *legs, struct spec *spec)
{
  g_autofree char *path = spec_canonical_path (spec);

  pthread_mutex_lock (&legs->lock);

  struct leg_row *row = devices_add (legs->devices, DEVICE_LEG, spec, sizeof *row, clear_row);

  if (row != NULL) {
    row->options = spec_recorded_options (spec);
    row->first_path = g_steal_pointer (&path);
  }
  pthread_mutex_unlock (&legs->lock);
  return row;
}

/* Nothing is closed under the lock. */
void
legs_forget (struct legs *legs, struct leg_row *row)
{
  AUTO_HELD *held = devices_hold (legs->devices, row->dev.region.bdev);

  if (held == NULL)
    device_close (legs->devices, &row->dev);
  pthread_mutex_lock (&legs->lock);
  devices_drop (legs->devices, &row->dev);
  pthread_mutex_unlock (&legs->lock);
}

bool
legs_set (struct legs *legs, bool *flag, bool value)
{
  pthread_mutex_lock (&legs->lock);
  const bool was = *flag;

  *flag = value;
  pthread_mutex_unlock (&legs->lock);
  return was;
}

bool
legs_await_row (struct legs *legs, struct leg_row *row)
{
  const uint64_t until = clock_now () + 2 * NSEC_PER_SEC;

  while (legs_set (legs, &row->held, true)) {
    if (clock_now () >= until)
      return false;
    g_usleep (G_USEC_PER_SEC / 100);
  }
  return true;
}

struct dm_mirror_leg
legs_describe (const struct leg_row *row)
{
  return (struct dm_mirror_leg){
    .region = row->dev.region,
    .name = row->dev.spec->text,
    .id = row->dev.id,
    .label = row->dev.spec->name,
    .identity = identity_text (&row->identity),
    .options = row->options,
    .verdict = row->verdict,
    .is_left_out = row->is_left_out,
    .write_mostly = row->dev.spec->write_mostly,
  };
}

struct legs *
legs_new (const struct params *params, const struct volume_owner *owner, struct devices *devices,
          struct claim *claim)
{
  struct legs *legs = g_new (struct legs, 1);

  *legs = (struct legs){ .params = params, .owner = owner, .devices = devices, .claim = claim };
  pthread_mutex_init (&legs->change_lock, NULL);
  pthread_mutex_init (&legs->lock, NULL);
  return legs;
}

void
legs_free (struct legs *legs)
{
  pthread_mutex_destroy (&legs->lock);
  pthread_mutex_destroy (&legs->change_lock);
  g_free (legs);
}

/*----------------------------------------------------------------------
 * Questions
 */

GPtrArray *
legs_specs (struct legs *legs)
{
  GPtrArray *specs = spec_array_new ();

  pthread_mutex_lock (&legs->lock);
  FOR_EACH (row, legs)
    if (!row->removed)
      g_ptr_array_add (specs, spec_ref (__atomic_load_n (&row->dev.spec, __ATOMIC_ACQUIRE)));
  pthread_mutex_unlock (&legs->lock);
  return specs;
}

struct spec *
legs_find_spec (struct legs *legs, const char *id)
{
  pthread_mutex_lock (&legs->lock);
  const struct leg_row *row = legs_find_id (legs, id);
  struct spec *spec = row != NULL && !row->removed ?
                        spec_ref (__atomic_load_n (&row->dev.spec, __ATOMIC_ACQUIRE)) :
                        NULL;
  pthread_mutex_unlock (&legs->lock);
  return spec;
}

bool
legs_is_discarding (struct legs *legs, const char *id)
{
  pthread_mutex_lock (&legs->lock);
  const struct leg_row *row = legs_find_id (legs, id);
  const bool is = row != NULL && row->discarding;
  pthread_mutex_unlock (&legs->lock);
  return is;
}

bool
legs_is_announced (struct legs *legs, const char *id)
{
  pthread_mutex_lock (&legs->lock);
  const struct leg_row *row = legs_find_id (legs, id);
  const bool is = row != NULL && row->announced;
  pthread_mutex_unlock (&legs->lock);
  return is;
}

struct device *
legs_hold_source (struct legs *legs)
{
  const unsigned long in_sync = dm_mirror_get_slots (legs->mirror).in_sync;

  for (unsigned int i = 0; i < DM_IO_MAX_REGIONS; i++) {
    const char *id = in_sync & 1UL << i ? dm_mirror_leg_id (legs->mirror, i) : NULL;
    AUTO_HELD *source = id != NULL ? devices_hold_id (legs->devices, DEVICE_LEG, id) : NULL;

    if (source != NULL && !bdev_is_away (source->region.bdev))
      return g_steal_pointer (&source);
  }
  return NULL;
}

char *
legs_id_nowhere (const char *id, unsigned int number)
{
  return g_strdup_printf ("%s (leg %u" MEMBERSHIP_NOWHERE, id, number);
}

/*----------------------------------------------------------------------
 * Opening and judging
 */

bool
legs_claim_row (struct legs *legs, struct leg_row *row, bool overwrite, char **error)
{
  if (claim_device (legs->claim, row->dev.spec, row->dev.region.bdev, row->named, overwrite, error))
    return true;
  device_close (legs->devices, &row->dev);
  return false;
}

const struct inspection *
legs_inspect (struct inspections *all, const struct spec *spec, struct block_device *bdev)
{
  if (spec->is_uri)
    inspect_export (all, spec, &(struct io_region){ .bdev = bdev });
  return inspect (all, spec);
}

void
legs_identify (struct legs *legs, struct leg_row *row, struct inspections *seen)
{
  const struct identity *identity =
    &legs_inspect (seen, row->dev.spec, row->dev.region.bdev)->identity;

  pthread_mutex_lock (&legs->lock);
  row->identity = row->dev.region.bdev != NULL ? *identity : identity_parse (NULL);
  pthread_mutex_unlock (&legs->lock);
}

struct judgement
legs_judge (const struct legs *legs, struct inspections *all, struct candidate c,
            struct block_device *bdev, const char *command)
{
  /* Inspect the leg first, so that its own log copy is not newer than the membership below. */
  const struct inspection *seen = legs_inspect (all, c.spec, bdev);

  inspect (all, seen->own_log);

  g_autoptr (Membership) log = membership_of_log (legs->log);

  c.in_sidecars = legs->in_sidecars;
  return judge_region (log, all, &c, command);
}

void
legs_report_foreign (struct legs *legs, struct leg_row *row, unsigned int number,
                     const char *foreign)
{
  pthread_mutex_lock (&legs->lock);
  const bool is_news = g_strcmp0 (row->refusal, foreign) != 0;

  g_free (row->refusal);
  row->refusal = g_strdup (foreign);
  pthread_mutex_unlock (&legs->lock);
  if (is_news && foreign != NULL)
    notice (&legs->owner->notices, NOTICE_LEG_STUCK, (int)number, row->dev.spec->text, "%s",
            foreign);
}

/* The leg in SLOT had the identity FORMER, and has IDENTITY now.  If that replica belonged to
 * another leg, the two legs swap identities.  So the log has no identity twice, and recognises the
 * former replica if it returns (Q1).
 */
static int
set_identity (struct legs *legs, unsigned int slot, struct identity former,
              struct identity identity)
{
  const bool may_trade = identity_is_replica (&former) && identity_differs (&former, &identity);
  int r = dm_log_rename (legs->log, slot, &(struct dm_log_leg){ .identity = identity.text });
  struct dm_log_leg leg;

  for (unsigned int i = 0; r == 0 && may_trade && dm_log_next_leg (legs->log, &i, &leg); i++) {
    const struct identity other = identity_parse (leg.identity);

    if (i != slot && identity_is_same (&other, &identity) &&
        dm_mirror_write_off (legs->mirror, i, "its machine is at the address of another leg"))
      r = dm_log_rename (legs->log, i, &(struct dm_log_leg){ .identity = former.text });
  }
  return r;
}

void
legs_record_identity (struct legs *legs, const struct spec *spec, struct block_device *bdev,
                      const struct identity *identity, unsigned int slot)
{
  struct dm_log_leg known;
  int r = 0;

  dm_log_get_leg (legs->log, slot, &known);
  if (identity->kind != IDENTITY_NONE && g_strcmp0 (known.identity, identity->text) != 0 &&
      bdev != NULL && bdev_place (bdev) == BDEV_IN_PLACE)
    r = set_identity (legs, slot, identity_parse (known.identity), *identity);
  if (r < 0)
    owner_error (
      legs->owner,
      "region '%s': the log cannot record what it is (%s): it is compared in full at the "
      "next start, and is not recognised under another name",
      spec->text, g_strerror (-r));
}
