/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "backup/catalog.h"
#include "backup/old-blocks.h"
#include "base/clock.h"
#include "dm-log/record.h"

#define ID "%011" PRIx64
#define IMAGE ".img"

static int
by_id (const void *a, const void *b)
{
  const uint64_t x = ((const struct catalog_entry *)a)->id,
                 y = ((const struct catalog_entry *)b)->id;

  return (x > y) - (x < y);
}

/* A line is "ID STATE SECTORS NAME". */
GArray *
catalog_read (const struct record *record)
{
  GArray *catalog = g_array_new (TRUE, TRUE, sizeof (struct catalog_entry));
  g_auto (GStrv) lines = record_values (record, RECORD_SNAPSHOT);

  for (char **line = lines; *line != NULL; line++) {
    g_auto (GStrv) words = g_strsplit (*line, " ", -1);

    if (g_strv_length (words) == 4 && *words[1] != '\0' &&
        (*words[3] == '\0' || catalog_check_name (words[3], NULL))) {
      struct catalog_entry e = { g_ascii_strtoull (words[0], NULL, 16), (unsigned char)*words[1],
                                 g_ascii_strtoull (words[2], NULL, 16), "" };

      g_strlcpy (e.name, words[3], sizeof e.name);
      g_array_append_val (catalog, e);
    }
  }
  g_array_sort (catalog, by_id);
  return catalog;
}

static char *
line_of (const struct catalog_entry *e)
{
  return g_strdup_printf (ID " %c %" PRIx64 " %s", e->id, (int)e->state, e->sectors,
                          e->state != CATALOG_DELETED ? e->name : "");
}

void
catalog_write (struct record *record, const struct catalog_entry *e)
{
  const struct catalog_entry was = catalog_find (record, NULL, e->id);
  g_autofree char *old = line_of (&was), *line = line_of (e);

  record_remove (record, RECORD_SNAPSHOT, old);
  if (e->state != CATALOG_NONE)
    record_add (record, RECORD_SNAPSHOT, line);
}

struct catalog_entry
catalog_find (const struct record *record, const char *name, uint64_t id)
{
  g_autoptr (GArray) catalog = catalog_read (record);

  FOR_EACH_SNAPSHOT (e, catalog)
    if (name != NULL ? *name != '\0' && strcmp (e->name, name) == 0 : e->id == id)
      return *e;
  return (struct catalog_entry){ .state = CATALOG_NONE };
}

bool
catalog_check_name (const char *name, char **error)
{
  const size_t n = strspn (name, G_CSET_a_2_z G_CSET_A_2_Z G_CSET_DIGITS "._-");

  return (g_ascii_isalnum (*name) && name[n] == '\0' && n <= CATALOG_NAME_MAX) ||
         refuse (error,
                 "the name of a snapshot has up to %d letters, digits, '.', '_' and '-', and "
                 "begins with a letter or digit; choose another",
                 CATALOG_NAME_MAX);
}

struct catalog_files
catalog_files (const struct catalog_entry *e)
{
  struct catalog_files f;

  g_snprintf (f.stem, sizeof f.stem, "%s." ID, e->name, e->id);
  g_snprintf (f.image, sizeof f.image, "%s" IMAGE, f.stem);
  g_snprintf (f.label, sizeof f.label, "%s" BACKUP_SIDECAR, f.image);
  g_snprintf (f.new_label, sizeof f.new_label, "%s" BACKUP_CLONE, f.image);
  return f;
}

bool
catalog_has_copy (const struct catalog_entry *e, char *const *files)
{
  const struct catalog_files own = catalog_files (e);

  return files != NULL && g_strv_contains ((const char *const *)files, own.image) &&
         g_strv_contains ((const char *const *)files, own.label);
}

bool
catalog_owns_file (const struct catalog_entry *e, const char *file)
{
  g_autofree char *image = g_strndup (file, path_stem_length (file)),
                  *end = g_strdup_printf ("." ID IMAGE, e->id);

  return g_str_has_suffix (image, end);
}

bool
catalog_knows_file (const GArray *catalog, const char *file)
{
  FOR_EACH_SNAPSHOT (e, catalog)
    if (catalog_owns_file (e, file))
      return true;
  return false;
}

char *
catalog_folder_name (const struct record *record, const char *uuid)
{
  const char *mark = record_get (record, RECORD_COPIED);

  return mark != NULL ? g_strdup_printf ("%s-%08x" POINTS_FOLDER, uuid, g_str_hash (mark)) :
                        g_strconcat (uuid, POINTS_FOLDER, NULL);
}

bool
catalog_may_share_folder (const struct record *record, const char *uuid, const char *location)
{
  if (!record_has (record, RECORD_COPIED, NULL) || *location != '/')
    return false;

  g_autofree char *own = catalog_folder_name (record, uuid), *leg = realpath (location, NULL);
  g_autofree char *beside = g_strconcat (leg ?: location, POINTS_FOLDER, NULL);
  struct stat st;
  if (g_str_has_suffix (location, POINTS_FOLDER))
    return !g_str_has_suffix (location, own);
  return lstat (beside, &st) == 0 && S_ISLNK (st.st_mode);
}

int
catalog_read_label (struct label *l, struct folder *f, const struct catalog_entry *e)
{
  const int err = label_read (l, f, catalog_files (e).label, 0);

  if (err != 0 || (l->header.number == e->id && l->header.extents.volume == e->sectors))
    return err;
  g_clear_pointer (&l->digests, g_free);
  return EBADMSG;
}

struct backup_header
catalog_header (const struct catalog_entry *e)
{
  return (struct backup_header){ BACKUP_CONSISTENT, extents_choose (e->sectors, PIECE_SECTORS),
                                 e->id * (NSEC_PER_SEC / 1000), .number = e->id,
                                 .flags = BACKUP_IS_SNAPSHOT };
}

/* NULL if that fails. */
static uint64_t *
digest_image (struct folder *f, const char *image, struct extents extents, const bool *stops)
{
  const uint64_t n = extents_count (extents), unit = extents_offset (extents, 1);
  uint64_t *digests = g_try_new (uint64_t, n);

  for (uint64_t i = 0; digests != NULL && i < n; i += FOLDER_MAX_WORK / unit)
    if (__atomic_load_n (stops, __ATOMIC_RELAXED) ||
        folder_digests (f, image, unit, i, MIN (FOLDER_MAX_WORK / unit, n - i), digests + i) != 0)
      g_clear_pointer (&digests, g_free);
  return digests;
}

static bool
is_stored_table (const struct label *l, struct folder *f, const char *name)
{
  const uint64_t bytes = extents_count (l->header.extents) * sizeof *l->digests;
  char *table = g_try_malloc (bytes);
  const bool is = table != NULL && folder_read (f, name, table, bytes, BACKUP_BLOCK) == 0 &&
                  memcmp (table, l->digests, bytes) == 0;

  g_free (table);
  return is;
}

/* Only the header lists the blocks that the volume had lost, so a damaged snapshot needs it. */
bool
catalog_rebuild_label (struct label *l, struct folder *f, const struct catalog_entry *e,
                       const bool *stops)
{
  const struct catalog_files files = catalog_files (e);
  struct backup_header stored;
  const bool has_header = label_read_header (&stored, f, files.label, 0) == 0;

  l->digests = NULL;
  if (has_header && (stored.number != e->id || stored.extents.volume != e->sectors))
    return false;
  if (has_header)
    l->header = stored;
  l->digests = digest_image (f, files.image, l->header.extents, stops);
  if (l->digests == NULL)
    return false;
  label_hash_table (&l->header, l->digests);
  return has_header ? l->header.table_hash == stored.table_hash :
                      e->state == CATALOG_WHOLE && is_stored_table (l, f, files.label);
}

/*----------------------------------------------------------------------
 * Reading
 */

struct open_snapshot {
  struct point point;
  struct catalog_files files;
  struct catalog_reader reader;
  GPtrArray *folders;
  guint good;     /* the one that has answered last */
  bool is_pinned; /* there */
};

bool
catalog_combine (const struct label *l, uint64_t index, char *data, const char *other)
{
  return digest_merge (l->digests[index], data, other, extents_sectors (l->header.extents, index));
}

/* Keep the first wrong copy of an extent that is more than a gap, which reads as zeroes. */
static void
keep_wrong (char **wrong, const char *data, uint64_t bytes)
{
  if (*wrong == NULL)
    *wrong = g_memdup2 (data, bytes);
  else if (**wrong == 0 && memcmp (*wrong, *wrong + 1, bytes - 1) == 0)
    memcpy (*wrong, data, bytes);
}

/* A second round connects again to leg servers that were restarted.  A part counts as damaged only
 * if all that have the file have answered.
 */
static int
read_any (struct open_snapshot *c, uint64_t index, void *data, bool *has_rot)
{
  const struct point *point = &c->point;
  const struct extents extents = point->label.header.extents;
  g_autofree char *wrong = NULL;
  int worst = ENOTCONN;

  for (unsigned int round = 0; round < 2 && worst == ENOTCONN; round++) {
    worst = ENOENT;
    for (guint i = 0; i < c->folders->len; i++, c->good = (c->good + 1) % c->folders->len) {
      const int err = folder_read (c->folders->pdata[c->good], c->files.image, data,
                                   extents_bytes (extents, index), extents_offset (extents, index));

      if (err == 0 && label_matches (&point->label, index, data))
        return 0;
      c->is_pinned = false;
      *has_rot |= err == 0 || err == EIO;
      if (err == 0 && wrong != NULL && catalog_combine (&point->label, index, data, wrong))
        return 0;
      if (err == 0)
        keep_wrong (&wrong, data, extents_bytes (extents, index));
      if (err == ENOTCONN || err == ETIMEDOUT)
        worst = err;
      else if (worst == ENOENT && (err == 0 || err == EIO))
        worst = EBADMSG;
    }
  }
  if (wrong != NULL)
    memcpy (data, wrong, extents_bytes (extents, index));
  return wrong != NULL && worst != EBADMSG ? EHOSTDOWN : worst;
}

static bool
report_rot (const struct open_snapshot *c, uint64_t offset)
{
  return c->reader.report_rot != NULL && c->reader.report_rot (c->reader.context, offset);
}

/* A pin ends with its connection, so it is renewed after any error. */
static void
pin (struct open_snapshot *c)
{
  if (c->reader.pins && !c->is_pinned)
    c->is_pinned = folder_pin (c->folders->pdata[c->good], c->point.label.header.number) == 0;
}

static gboolean
is_at (const void *folder, const void *location)
{
  return strcmp (folder_location (folder), location) == 0;
}

/* True if any is new.  LOCATIONS may be NULL. */
static bool
add_folders (struct open_snapshot *c, char *const *locations)
{
  const guint known = c->folders->len;

  for (; locations != NULL && *locations != NULL; locations++)
    if (!g_ptr_array_find_with_equal_func (c->folders, *locations, is_at, NULL))
      g_ptr_array_add (c->folders, folder_new (*locations, (struct folder_options){
                                                             .timeout = c->reader.timeout }));
  return c->folders->len > known;
}

/* True if another attempt may succeed. */
static bool
recover (struct open_snapshot *c, bool may_be_repaired)
{
  g_auto (GStrv) locations =
    c->reader.recover != NULL ? c->reader.recover (c->reader.context) : NULL;

  return add_folders (c, locations) || may_be_repaired;
}

static int
fetch (struct point *point, uint64_t index, void *data)
{
  struct open_snapshot *c = (struct open_snapshot *)point;
  bool has_rot = false;
  int err = read_any (c, index, data, &has_rot);
  const bool may_be_repaired =
    has_rot && report_rot (c, extents_offset (point->label.header.extents, index));

  if (err != 0 && recover (c, may_be_repaired))
    err = read_any (c, index, data, &has_rot);
  if (err == 0)
    pin (c);
  return err;
}

static void
clear (struct point *point)
{
  const struct open_snapshot *c = (struct open_snapshot *)point;

  g_ptr_array_unref (c->folders);
  if (c->reader.end != NULL)
    c->reader.end (c->reader.context);
}

static int
read_any_label (struct open_snapshot *c, const struct catalog_entry *e, bool *has_rot)
{
  int err = ENOENT;

  for (guint i = 0; i < c->folders->len && err != 0; i++) {
    c->good = i;
    err = catalog_read_label (&c->point.label, c->folders->pdata[i], e);
    *has_rot |= err == EBADMSG || err == EIO;
  }
  return err;
}

/* An image without any label may be an unfinished copy, so those come last. */
static bool
salvage_label (struct open_snapshot *c, const struct catalog_entry *e)
{
  struct label *l = &c->point.label;

  for (guint i = 0, n = c->folders->len; i < 2 * n && l->digests == NULL; i++) {
    struct folder *f = c->folders->pdata[i % n];

    if ((label_read_header (&l->header, f, c->files.label, 0) != ENOENT) != (i < n))
      continue;
    c->good = i % n;
    l->header = catalog_header (e);
    *c->reader.is_unverified = !catalog_rebuild_label (l, f, e, &(bool){ false });
  }
  return l->digests != NULL;
}

static bool
find_label (struct open_snapshot *c, const struct catalog_entry *e, char **error)
{
  bool has_rot = false;

  if (!catalog_is_readable (e))
    return refuse (error, "%s; see 'dmioctl snapshot list'",
                   e->state == CATALOG_BEGUN ? "that snapshot is incomplete" :
                                               "there is no such snapshot");

  int err = read_any_label (c, e, &has_rot);
  const bool may_be_repaired = has_rot && report_rot (c, 0);
  if (err != 0 && recover (c, may_be_repaired))
    err = read_any_label (c, e, &has_rot);
  if (err == 0 || (c->reader.is_unverified != NULL && salvage_label (c, e)))
    return true;
  if (has_rot)
    return refuse (error,
                   "no copy of snapshot '%s' can be read (its label is damaged); 'dmioctl create "
                   "--salvage --from' copies it unverified",
                   e->name);
  return refuse (
    error,
    "no copy of snapshot '%s' can be read (%s); bring back the directory " POINTS_FOLDER
    " that had it, name its new place with 'dmioctl snapshot use', or delete it",
    e->name, folder_strerror (err));
}

struct point *
catalog_open (const struct catalog_entry *e, char *const *locations, struct catalog_reader reader,
              char **error)
{
  struct open_snapshot *c = g_new (struct open_snapshot, 1);

  *c =
    (struct open_snapshot){ { .fetch = fetch, .clear = clear, .lock = PTHREAD_MUTEX_INITIALIZER },
                            catalog_files (e),
                            reader,
                            .folders =
                              g_ptr_array_new_with_free_func ((GDestroyNotify)folder_free) };
  add_folders (c, locations);
  if (!find_label (c, e, error)) {
    point_free (&c->point);
    return NULL;
  }
  pin (c);
  return &c->point;
}

bool
catalog_verify (struct point *p, uint64_t index)
{
  const struct open_snapshot *c = (struct open_snapshot *)p;
  uint64_t digest = DIGEST_UNKNOWN;

  pthread_mutex_lock (&p->lock);
  const int err = folder_digests (c->folders->pdata[c->good], c->files.image,
                                  extents_offset (p->label.header.extents, 1), index, 1, &digest);
  pthread_mutex_unlock (&p->lock);
  return err == 0 && digest == p->label.digests[index];
}
