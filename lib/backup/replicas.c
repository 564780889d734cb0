/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <errno.h>

#include "backup/catalog.h"
#include "backup/replicas.h"
#include "block-device/nbd/nbd-uri.h"

#define TIMEOUT 5

char *
replicas_location (struct inventory_place at)
{
  g_autofree char *export = g_strconcat (at.replica->name, REPLICA_LEG, NULL);

  return nbdev_uri_with_suffix (at.machine->address, export);
}

/* False if that is not known. */
static bool
list_files (struct inventory_place at, char ***files)
{
  g_autofree char *location = replicas_location (at);
  g_autoptr (Folder) f = folder_new (location, (struct folder_options){ .timeout = TIMEOUT });
  const int err = folder_list (f, files);

  return err == 0 || err == EPROTONOSUPPORT;
}

/* The files of each leg that is found, apart from those on WITHOUT, which may be NULL. */
static GPtrArray *
list_legs (const struct inventory_volume *v, const GArray *catalog, const GPtrArray *without)
{
  GPtrArray *lists = g_ptr_array_new_with_free_func ((GDestroyNotify)g_strfreev);

  for (guint i = 0; i < v->legs->len && catalog->len > 0; i++) {
    const struct inventory_member *leg = &g_array_index (v->legs, struct inventory_member, i);
    g_auto (GStrv) files = NULL;

    if (leg->is_found &&
        (without == NULL || !g_ptr_array_find ((GPtrArray *)without, leg->place.machine, NULL)) &&
        list_files (leg->place, &files))
      g_ptr_array_add (lists, g_steal_pointer (&files));
  }
  return lists;
}

static guint
count_copies (const GPtrArray *lists, const struct catalog_entry *e)
{
  guint n = 0;

  for (guint i = 0; i < lists->len; i++)
    n += catalog_has_copy (e, lists->pdata[i]);
  return n;
}

bool
replicas_is_former_leg (const struct inventory_volume *v, struct inventory_place at)
{
  for (guint i = 0; i < v->legs->len; i++)
    if (g_array_index (v->legs, struct inventory_member, i).place.replica == at.replica)
      return false;
  return at.replica->leg.size > 0 && g_strcmp0 (survey_uuid (at.replica), v->uuid) == 0;
}

static bool
is_on_former_leg (const struct inventory_volume *v, const struct catalog_entry *e)
{
  for (guint i = 0; i < v->replicas->len; i++) {
    const struct inventory_place at = g_array_index (v->replicas, struct inventory_place, i);
    g_auto (GStrv) files = NULL;

    if (replicas_is_former_leg (v, at) && list_files (at, &files) && catalog_has_copy (e, files))
      return true;
  }
  return false;
}

static bool
lacks_copy (const struct inventory_volume *v, const GPtrArray *lists, const struct catalog_entry *e)
{
  return catalog_is_readable (e) && count_copies (lists, e) < lists->len &&
         (count_copies (lists, e) > 0 || is_on_former_leg (v, e));
}

static bool
has_files (const GPtrArray *lists, const struct catalog_entry *e)
{
  for (guint i = 0; i < lists->len; i++)
    for (char *const *file = lists->pdata[i]; file != NULL && *file != NULL; file++)
      if (catalog_owns_file (e, *file))
        return true;
  return false;
}

static bool
differs (const struct inventory_volume *v, const GPtrArray *lists, const struct catalog_entry *e)
{
  return e->state == CATALOG_DELETED ? has_files (lists, e) : lacks_copy (v, lists, e);
}

static bool
is_lost (const struct inventory_volume *v G_GNUC_UNUSED, const GPtrArray *lists,
         const struct catalog_entry *e)
{
  return e->state == CATALOG_DAMAGED || (catalog_is_readable (e) && count_copies (lists, e) == 0);
}

typedef bool snapshot_predicate (const struct inventory_volume *v, const GPtrArray *lists,
                                 const struct catalog_entry *e);

static bool
any_snapshot (const struct inventory_volume *v, snapshot_predicate *matches)
{
  g_autoptr (GArray) catalog = catalog_read (v->log->record);
  g_autoptr (GPtrArray) lists = list_legs (v, catalog, NULL);

  FOR_EACH_SNAPSHOT (e, catalog)
    if (matches (v, lists, e))
      return true;
  return false;
}

bool
replicas_lack_snapshot (const struct inventory_volume *v)
{
  return any_snapshot (v, lacks_copy);
}

bool
replicas_differ_from_catalog (const struct inventory_volume *v)
{
  return any_snapshot (v, differs);
}

bool
replicas_have_lost_snapshot (const struct inventory_volume *v)
{
  return any_snapshot (v, is_lost);
}

GArray *
replicas_read_catalog (const struct inventory_volume *v)
{
  GArray *catalog = catalog_read (v->log->record);
  g_autoptr (GPtrArray) lists = list_legs (v, catalog, NULL);

  for (guint i = 0; i < catalog->len && lists->len == v->legs->len; i++) {
    struct catalog_entry *e = &g_array_index (catalog, struct catalog_entry, i);

    if (is_lost (v, lists, e))
      e->state = CATALOG_DAMAGED;
  }
  return catalog;
}

bool
replicas_may_mend_snapshot (const struct inventory_volume *v)
{
  g_autoptr (GArray) catalog = catalog_read (v->log->record);

  FOR_EACH_SNAPSHOT (e, catalog)
    if (e->state == CATALOG_DAMAGED && is_on_former_leg (v, e))
      return true;
  return false;
}

static bool
may_have (struct inventory_place at, const struct catalog_entry *e)
{
  g_auto (GStrv) files = NULL;

  return at.replica->leg.size > 0 && (!list_files (at, &files) || catalog_has_copy (e, files));
}

char *
replicas_find_last_copy (const struct inventory_volume *v, struct inventory_place at,
                         const GPtrArray *without)
{
  g_autoptr (GArray) catalog = catalog_read (v->log->record);
  g_autoptr (GPtrArray) lists = list_legs (v, catalog, without);

  FOR_EACH_SNAPSHOT (e, catalog)
    if (catalog_is_readable (e) && count_copies (lists, e) == 0 && may_have (at, e))
      return g_strdup (e->name);
  return NULL;
}

char *
replicas_find_only_copy (const struct inventory_volume *v, struct inventory_place at)
{
  g_autoptr (GPtrArray) without = g_ptr_array_new ();

  g_ptr_array_add (without, (void *)at.machine);
  return replicas_find_last_copy (v, at, without);
}

struct compared_image {
  struct folder *folder;
  struct digest_window window;
};

static void
clear_copy (void *copy)
{
  folder_free (((struct compared_image *)copy)->folder);
}

static struct folder *
add_copy (GArray *copies, struct inventory_place at)
{
  g_autofree char *location = replicas_location (at);
  const struct compared_image c = { .folder = folder_new (
                                      location, (struct folder_options){ .timeout = 0 }) };

  g_array_append_val (copies, c);
  return c.folder;
}

static uint64_t
digest_in (GArray *copies, guint i, const char *image, const struct label *l, uint64_t index)
{
  struct compared_image *c = &g_array_index (copies, struct compared_image, i);

  return digest_window_get (&c->window, c->folder, image, l->header.extents, index);
}

/* True if another of the COPIES has the extent right, or has the same bytes as the first. */
static bool
is_extent_elsewhere (GArray *copies, const char *image, const struct label *l, uint64_t index)
{
  for (guint i = 1; i < copies->len; i++) {
    const uint64_t digest = digest_in (copies, i, image, l, index);

    if (digest != DIGEST_UNKNOWN &&
        (digest == l->digests[index] || digest == digest_in (copies, 0, image, l, index)))
      return true;
  }
  return false;
}

/* True if the copy AT can add nothing to those on the legs.  A snapshot of a block that the volume
 * had lost is damaged for good, although all its copies are as they were made.
 */
static bool
is_redundant (const struct inventory_volume *v, struct inventory_place at,
              const struct catalog_entry *e, bool only_mendable)
{
  g_autoptr (GArray) copies = g_array_new (FALSE, FALSE, sizeof (struct compared_image));
  const struct catalog_files files = catalog_files (e);
  struct label label = { .digests = NULL };

  g_array_set_clear_func (copies, clear_copy);
  add_copy (copies, at);
  for (guint i = 0; i < v->legs->len; i++) {
    const struct inventory_member *leg = &g_array_index (v->legs, struct inventory_member, i);
    struct label own;

    if (!leg->is_found || leg->place.machine == at.machine)
      continue;
    if (catalog_read_label (&own, add_copy (copies, leg->place), e) != 0)
      g_array_set_size (copies, copies->len - 1);
    else {
      g_free (label.digests);
      label = own;
    }
  }

  bool is = label.digests != NULL;
  for (uint64_t i = 0; is && i < extents_count (label.header.extents); i++)
    is = label_is_zero (&label, i) || is_extent_elsewhere (copies, files.image, &label, i) ||
         (only_mendable && digest_in (copies, 0, files.image, &label, i) != label.digests[i]);
  g_free (label.digests);
  return is;
}

char *
replicas_find_damaged (const struct inventory_volume *v, struct inventory_place at,
                       bool only_mendable)
{
  g_autoptr (GArray) catalog = catalog_read (v->log->record);

  FOR_EACH_SNAPSHOT (e, catalog)
    if ((only_mendable ? e->state == CATALOG_DAMAGED : catalog_is_readable (e)) &&
        may_have (at, e) && !is_redundant (v, at, e, only_mendable))
      return g_strdup (e->name);
  return NULL;
}
