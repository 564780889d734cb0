/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <string.h>

#include "base/same-identity.h"
#include "inspect/disk-label.h"
#include "volume/finds.h"

struct find {
  struct log_description log; /* first */
  uint64_t mtime;             /* of the leg that it was found with, or 0 */
};

struct finds {
  GPtrArray *logs;                   /* struct find */
  GHashTable *places;                /* that were tried -> one of logs, or NULL */
  GPtrArray *disks;                  /* struct spec; NULL until they are needed */
  const struct log_description *own; /* one of logs, or NULL */
  bool is_exact;                     /* see finds_set_own */
};

static void
free_description (void *d)
{
  log_description_clear (d);
  g_free (d);
}

struct finds *
finds_new (void)
{
  struct finds *f = g_new0 (struct finds, 1);

  f->logs = g_ptr_array_new_with_free_func (free_description);
  f->places = g_hash_table_new_full (g_str_hash, g_str_equal, g_free, NULL);
  return f;
}

void
finds_free (struct finds *f)
{
  g_clear_pointer (&f->disks, g_ptr_array_unref);
  g_hash_table_destroy (f->places);
  g_ptr_array_unref (f->logs);
  g_free (f);
}

const struct log_description *
finds_read (struct finds *f, const struct spec *log)
{
  g_autofree char *place = NULL;
  void *d;

  if (log == NULL || log->is_uri)
    return NULL;
  place = spec_id (log);
  if (g_hash_table_lookup_extended (f->places, place, NULL, &d))
    return d;
  d = g_new0 (struct find, 1);
  if (label_read (log, d))
    g_ptr_array_add (f->logs, d);
  else
    g_clear_pointer (&d, g_free);
  g_hash_table_insert (f->places, g_steal_pointer (&place), d);
  return d;
}

const struct log_description *
finds_label (struct finds *f, const struct spec *region)
{
  AUTO_SPEC *log = label_find_log (region);
  struct find *find = (struct find *)finds_read (f, log);

  if (find != NULL)
    find->mtime = label_mtime (region);
  return (const struct log_description *)find;
}

const char *
finds_place (const struct finds *f, const struct log_description *d)
{
  GHashTableIter iter;
  void *place, *found;

  for (g_hash_table_iter_init (&iter, f->places); g_hash_table_iter_next (&iter, &place, &found);)
    if (found == d)
      return place;
  return NULL;
}

void
finds_add (struct finds *f, const struct io_region *copy)
{
  g_autofree struct find *d = g_new0 (struct find, 1);
  g_autofree char *why = NULL;

  if (log_describe_members (copy, &d->log, &why))
    g_ptr_array_add (f->logs, g_steal_pointer (&d));
}

const GPtrArray *
finds_disks (struct finds *f)
{
  g_auto (GStrv) paths = NULL;

  if (f->disks != NULL)
    return f->disks;
  f->disks = g_ptr_array_new_with_free_func ((GDestroyNotify)spec_unref);
  paths = disk_label_scan ();
  for (char **path = paths; *path != NULL; path++) {
    g_autofree char *text = spec_quote (*path, "");
    AUTO_SPEC *disk = spec_parse_region (text, NULL);
    struct spec *region = disk != NULL ? label_expand (disk) : NULL;

    if (region != NULL) {
      g_ptr_array_add (f->disks, region);
      finds_label (f, region);
    }
  }
  return f->disks;
}

const struct log_description *
finds_get (const struct finds *f, unsigned int i)
{
  return i < f->logs->len ? f->logs->pdata[i] : NULL;
}

/*----------------------------------------------------------------------
 * Histories
 */

typedef bool relation (struct finds *f, const struct log_description *a,
                       const struct log_description *b);

/* Does that hold for B and any copy that was last in use together with A? */
static bool
holds_in_epoch (struct finds *f, relation *holds, const struct log_description *a,
                const struct log_description *b)
{
  const struct log_description *d;

  for (unsigned int i = 0; (d = finds_get (f, i)) != NULL; i++)
    if (d->epoch == a->epoch && strcmp (d->uuid, a->uuid) == 0 && holds (f, d, b))
      return true;
  return false;
}

static bool
is_ahead (struct finds *f, const struct log_description *label, const struct log_description *log)
{
  return label->leg >= 0 && label_is_ahead (label, ((const struct find *)label)->mtime,
                                            log->generation, &log->legs[label->leg]);
}

static const char *
identity_in (const struct log_description *label)
{
  return label->leg >= 0 ? label->legs[label->leg].names.identity : NULL;
}

static bool
has_same_term (const struct log_description *a, const struct log_description *b)
{
  return strcmp (a->term.owner, b->term.owner) == 0;
}

static bool
is_original (struct finds *f, const struct log_description *label,
             const struct log_description *clone)
{
  return same_identity (identity_in (label), identity_in (clone)) &&
         label->sequence + 1 >= f->own->sequence && has_same_term (label, f->own);
}

/* D has gone on from OWN.  So does a leg that was used elsewhere and is back.  But a copy forgets
 * the legs of its original (M3); and of two disks that are one leg, ours has stayed as it was.
 */
static bool
is_of_clone (struct finds *f, const struct log_description *d, const struct log_description *own)
{
  for (unsigned int i = 0; i < own->num_legs; i++)
    if (own->legs[i].names.identity != NULL && d->legs[i].names.id != NULL &&
        d->legs[i].number == own->legs[i].number && d->legs[i].names.identity == NULL)
      return true;
  if (!identity_is (identity_in (d), IDENTITY_LABEL))
    return false;
  finds_disks (f);
  return holds_in_epoch (f, is_original, own, d);
}

/* Clones of all disks miss none when they are used together, so their epoch stays.  Only the terms
 * show them: of two servers, the later one has both the higher term and the higher sequence.
 */
static bool
has_forked (struct finds *f, const struct log_description *d)
{
  if (f->own == NULL || !f->is_exact || d->epoch != f->own->epoch || has_same_term (d, f->own) ||
      !identity_is (identity_in (d), IDENTITY_LABEL))
    return false;
  if (d->term.number > f->own->term.number)
    return d->sequence <= f->own->sequence || is_of_clone (f, d, f->own);
  return d->term.number == f->own->term.number || log_description_rules (d, f->own);
}

void
finds_set_own (struct finds *f, const struct log_description *own, bool is_exact)
{
  f->own = own;
  f->is_exact = is_exact;
}

bool
finds_is_other_side (struct finds *f, const struct log_description *d,
                     const struct log_description *side)
{
  if (d->epoch == side->epoch)
    return has_forked (f, d);
  return log_descriptions_conflict (d, side) || holds_in_epoch (f, is_ahead, side, d) ||
         holds_in_epoch (f, is_ahead, d, side) ||
         (f->own != NULL && d->generation > f->own->generation &&
          holds_in_epoch (f, is_of_clone, d, f->own));
}

const struct log_description *
finds_ruling (struct finds *f, const char *uuid, const struct log_description *side)
{
  const struct log_description *ruling = NULL, *d;

  for (unsigned int i = 0; (d = finds_get (f, i)) != NULL; i++)
    if (g_strcmp0 (d->uuid, uuid) == 0 && (side == NULL || !finds_is_other_side (f, d, side)) &&
        (ruling == NULL || log_description_rules (d, ruling)))
      ruling = d;
  return ruling;
}
