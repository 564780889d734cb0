/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Gives each place a right copy of each snapshot.  A place takes the digests of its copy, and gets
 * the extents that are wrong: in a scrub, for a new copy, when a reader has met rot, and when a
 * damaged snapshot has a new source.
 */

#include <config.h>

#include <errno.h>
#include <inttypes.h>
#include <string.h>

#include "base/memory.h"
#include "block-device/nbd/nbd-uri.h"
#include "volume/snapshots/snapshots-private.h"

#define SURVEY_NSEC (300 * NSEC_PER_SEC)
/* Many fragmented clones take long to measure.  The pause after that is so many times as long. */
#define MEASURE_PAUSE 100
/* No event tells that the machine of a retired replica is back. */
#define RETIRED_NSEC (10 * NSEC_PER_SEC)

int
copies_seal (struct folder *f, const struct catalog_entry *e, const struct label *label)
{
  const struct catalog_files files = catalog_files (e);
  int err = folder_sync (f, files.image);

  err = err ?: folder_create (f, files.new_label, 0);
  err = err ?: label_write (label, f, files.new_label, 0);
  err = err ?: folder_sync (f, files.new_label);
  return err ?: folder_rename (f, files.new_label, files.label);
}

static uint64_t
batch_at (const struct point *p, uint64_t first)
{
  const struct extents extents = p->label.header.extents;

  return MIN (FOLDER_MAX_WORK / extents_offset (extents, 1), extents_count (extents) - first);
}

/* A hole cannot rot, and is never read. */
static bool
has_data (const struct point *p, uint64_t first)
{
  for (uint64_t i = first; i < first + batch_at (p, first); i++)
    if (!label_is_zero (&p->label, i))
      return true;
  return false;
}

bool
copies_complete_from_volume (struct dm_mirror *m, const struct point *p, uint64_t index, void *data)
{
  g_autofree char *why = NULL;
  g_autofree struct extent *extent = extent_read (m, p->label.header.extents, index, &why);

  if (extent == NULL || extent->bytes == 0)
    return false;
  if (extent->digest != p->label.digests[index])
    return catalog_combine (&p->label, index, data, (const char *)extent->data);
  memcpy (data, extent->data, extent->bytes);
  return true;
}

/* One batch of extents.  One that no copy has right is written as it is only to a NEW copy. */
static int
repair_batch (const struct snapshots *s, struct point *p, struct folder *f, const char *image,
              uint64_t first, bool is_new, struct scrub_step *found)
{
  const struct extents extents = p->label.header.extents;
  const uint64_t n = batch_at (p, first);
  g_autofree uint64_t *digests = g_new (uint64_t, n);
  g_autofree char *data = memory_new (EXTENT_MAX_BYTES);
  int err = folder_digests (f, image, extents_offset (extents, 1), first, n, digests);
  bool is_written = false;

  for (uint64_t i = first; i < first + n && err == 0; i++) {
    const uint64_t bytes = extents_bytes (extents, i);

    found->read += label_is_zero (&p->label, i) ? 0 : bytes;
    if (digests[i - first] == p->label.digests[i])
      continue;
    err = point_get (p, i, data);
    if (err != 0 && copies_complete_from_volume (s->v->mirror, p, i, data))
      err = 0;

    const bool is_lost = err == EBADMSG;
    if (err == 0 || is_lost)
      err =
        is_lost && !is_new ? 0 : folder_write (f, image, data, bytes, extents_offset (extents, i));
    *(is_lost || err != 0 ? &found->lost : &found->repaired) += bytes;
    is_written = true;
  }
  return err == 0 && is_written ? folder_sync (f, image) : err;
}

/* Returns 0 or an errno.  Only EBADMSG means damage, which includes a bad sector. */
static int
check_label (struct folder *f, const struct catalog_entry *e)
{
  struct label label;
  const int err = catalog_read_label (&label, f, e);

  g_free (label.digests);
  return err == EIO ? EBADMSG : err;
}

static int
repair_label (const struct point *p, const struct catalog_entry *e, struct folder *f,
              struct scrub_step *step)
{
  const int err = check_label (f, e);

  if (err != EBADMSG)
    return err;
  step->repaired += BACKUP_BLOCK;
  return copies_seal (f, e, &p->label);
}

static bool
has_label (const struct snapshots *s, const GArray *places, const struct catalog_entry *e)
{
  FOR_EACH_PLACE (p, places) {
    g_autoptr (Folder) f = place_open (s, p, true);

    if (place_has (p, e) && check_label (f, e) == 0)
      return true;
  }
  return false;
}

/* A folder that has moved is still this mirror's, unlike that of its original (B12). */
static bool
store_label (struct snapshots *s, const struct place *p, struct folder *f,
             const struct catalog_entry *e, const struct label *label)
{
  g_autoptr (Record) record = dm_log_record (s->v->log);
  const bool is_foreign =
    p->is_former && catalog_may_share_folder (record, dm_log_uuid (s->v->log), p->location);
  const int err = is_foreign ? EPERM : copies_seal (f, e, label);

  if (err == 0)
    notice (&s->v->owner.notices, NOTICE_SCRUB_DIFFERENCE, -1, e->name,
            "the label of snapshot '%s' at %s was damaged, and is rebuilt from its image", e->name,
            p->location);
  else
    notice (&s->v->owner.notices, NOTICE_SNAPSHOT_DEGRADED, -1, e->name,
            "the label of snapshot '%s' at %s is damaged, and a new one cannot be stored: %s; mend "
            "that, and run a scrub",
            e->name, p->location, folder_strerror (err));
  return err == 0;
}

/* Whoever then opens the snapshot reports a failure. */
bool
copies_rebuild_label (struct snapshots *s, const struct catalog_entry *e)
{
  g_autoptr (GArray) places = places_get (s);
  bool is_possible = false;

  if (!catalog_is_readable (e) || s->v->params.readonly || has_label (s, places, e))
    return true;
  FOR_EACH_PLACE (p, places) {
    g_autoptr (Folder) f = place_open (s, p, false);
    struct label label = { snapshots_header (s, e), NULL };
    const bool is_right = place_has (p, e) && check_label (f, e) == EBADMSG &&
                          catalog_rebuild_label (&label, f, e, &s->is_stopping);
    const bool is_stored = is_right && store_label (s, p, f, e, &label);

    g_free (label.digests);
    if (is_stored)
      return true;
    is_possible |= is_right;
  }
  return !is_possible && snapshots_may_go_on (s, NULL);
}

/*----------------------------------------------------------------------
 * New copies
 */

/* What the place has already, in a NEWER snapshot or in its leg, is cloned from there.  That is
 * only a guess, as the leg is being written.
 */
static void
clone_batch (const struct snapshots *s, const struct point *p, struct folder *f, const char *image,
             uint64_t first, const struct label *newer, const char *newer_image)
{
  const struct extents extents = p->label.header.extents;
  const uint64_t shared = newer->digests != NULL && newer->header.extents.each == extents.each ?
                            extents_count (newer->header.extents) :
                            0;
  g_autoptr (GArray) from_newer = folder_ranges_new (), from_leg = folder_ranges_new ();
  struct digest_window has = { .n = 0 };

  for (uint64_t i = first; i < first + batch_at (p, first); i++) {
    const struct folder_range range = { extents_offset (extents, i), extents_offset (extents, i),
                                        extents_bytes (extents, i) };
    const uint64_t digest = p->label.digests[i];

    if (label_is_zero (&p->label, i) || digest_window_get (&has, f, image, extents, i) == digest)
      continue;
    if (i < shared && newer->digests[i] == digest)
      folder_ranges_add (from_newer, range);
    else if ((digest_by_sums (s->v->mirror, i * extents.each, extents_sectors (extents, i)) ?:
                digest) == digest)
      folder_ranges_add (from_leg, range);
  }
  folder_copy (f, image, newer_image, from_newer);
  folder_copy (f, image, FOLDER_BASE, from_leg);
}

static bool
is_wanted (const struct snapshots *s, const struct catalog_entry *e, const struct place *place)
{
  g_autoptr (Record) record = dm_log_record (s->v->log);
  const struct catalog_entry now = catalog_find (record, NULL, e->id);

  return catalog_is_readable (&now) && snapshots_may_go_on (s, NULL) &&
         (place->slot < 0 ? record_has (record, RECORD_SNAPSHOT_DIR, place->location) :
                            dm_mirror_get_slots (s->v->mirror).in_sync >> place->slot & 1);
}

/* An earlier leg server lists a folder as empty while its file system is away.  So a listing proves
 * that the image is absent only if it shows a file that was just made.  Returns 0 or an errno.
 */
static int
check_absent (struct folder *f, const struct catalog_files *files, bool *is_absent)
{
  g_auto (GStrv) names = NULL;
  const int err = folder_create (f, files->new_label, 0) ?: folder_list (f, &names);

  if (err != 0 || !g_strv_contains ((const char *const *)names, files->new_label))
    return err ?: ENOENT;
  *is_absent = !g_strv_contains ((const char *const *)names, files->image);
  return 0;
}

/* An image that has only lost its label may be the only one, so it is neither emptied nor removed.
 */
static int
fill (struct snapshots *s, struct point *p, const struct place *place,
      const struct catalog_entry *e, const struct catalog_entry *newer)
{
  const struct catalog_files files = catalog_files (e);
  g_autoptr (Folder) f = place_open (s, place, false);
  struct label similar = { .digests = NULL };
  struct scrub_step found = { .lost = 0 };
  bool is_new = false;
  int err = check_absent (f, &files, &is_new);

  if (is_new)
    err = folder_remove (f, files.label) ?: folder_create (f, files.image, point_size (p));
  catalog_read_label (&similar, f, newer);
  for (uint64_t i = 0; i < extents_count (p->label.header.extents) && err == 0;
       i += batch_at (p, i)) {
    if (is_new && !has_data (p, i))
      continue;
    clone_batch (s, p, f, files.image, i, &similar, catalog_files (newer).image);
    err =
      is_wanted (s, e, place) ? repair_batch (s, p, f, files.image, i, is_new, &found) : ECANCELED;
    __atomic_store_n (&s->copied, extents_offset (p->label.header.extents, i), __ATOMIC_RELAXED);
  }
  g_free (similar.digests);
  if (err == 0 && found.lost > 0) {
    places_forget_merged (s, e);
    if (!snapshots_set_state (s, e->id, CATALOG_DAMAGED, NULL)) {
      err = EAGAIN;
      is_new = false; /* it stays for the next attempt, without a label */
    }
  }
  err = err ?: copies_seal (f, e, &p->label);
  if ((err != 0 && is_new) || *snapshots_find (s, NULL, e->id).name == '\0') {
    folder_remove (f, files.new_label);
    folder_remove (f, files.label);
    folder_remove (f, files.image);
  }
  __atomic_store_n (&s->copied, 0, __ATOMIC_RELAXED);
  return err != 0 && is_wanted (s, e, place) ? err : 0;
}

/* The newest first, since that is most like the leg.  The survey reports one without any copy. */
static void
fill_place (struct snapshots *s, const struct place *place, const GArray *catalog, char **failure)
{
  const struct catalog_entry *newer = NULL;

  for (guint i = catalog->len; i-- > 0;) {
    const struct catalog_entry *e = &g_array_index (catalog, struct catalog_entry, i);
    g_autofree char *why = NULL;
    g_autoptr (Point) p = place_lacks (place, e) && is_wanted (s, e, place) ?
                            readers_open (s, e->id, false, &why) :
                            NULL;
    int err = 0;

    if (p != NULL)
      err = copy_may_fit (s, place, e) ? fill (s, p, place, e, newer ?: e) : ENOSPC;
    if (err != 0 || why != NULL)
      refuse (failure, "snapshot '%s' cannot be copied to %s: %s", e->name, place->location,
              why ?: folder_strerror (err));
    else if (p != NULL)
      g_array_unref (places_survey (s));
    if (bdev_lacks_room (err) && copy_take_back (s, place, e))
      return;
    newer = catalog_is_readable (e) ? e : newer;
  }
}

/*----------------------------------------------------------------------
 * Damaged snapshots
 *
 * Nothing tells a dead disk from one that will return.  So a new copy keeps what it could get, and
 * the snapshot is recorded as damaged.  Each copy of such a snapshot is repaired again whenever a
 * source answers that it has not been merged with.
 */

/* A digest is taken from the medium, whereas a listing may come from a cache. */
static bool
is_source (const struct snapshots *s, const struct place *place, const struct catalog_entry *e)
{
  const struct catalog_files files = catalog_files (e);
  g_autoptr (Folder) f = place_open (s, place, true);
  uint64_t digest = DIGEST_UNKNOWN;

  return (place->is_ready || (place->is_former && place_has (place, e)) ||
          !nbdev_is_uri (place->location)) &&
         folder_digests (f, files.image, BACKUP_BLOCK, 0, 1, &digest) == 0 &&
         folder_digests (f, files.label, BACKUP_BLOCK, 0, 1, &digest) == 0 &&
         digest != DIGEST_UNKNOWN;
}

/* Returns whether the copy was noted so before. */
static bool
note_unverifiable (struct snapshots *s, const struct place *place, const struct catalog_entry *e,
                   bool is)
{
  g_autofree char *key = place_key (place, e);

  pthread_mutex_lock (&s->lock);
  const bool was = g_hash_table_remove (s->unverifiable, key);
  if (is)
    g_hash_table_add (s->unverifiable, g_steal_pointer (&key));
  pthread_mutex_unlock (&s->lock);
  return was;
}

/* Attempts that fail again and again must not look like progress to those who wait. */
static int
repair_copy (struct snapshots *s, const struct place *place, const struct catalog_entry *e,
             const struct volume_change *change, struct scrub_step *found)
{
  const bool is_retry = note_unverifiable (s, place, e, false);
  uint64_t left = e->sectors * DM_IO_SECTOR_SIZE;

  __atomic_add_fetch (&s->to_verify, left, __ATOMIC_RELAXED);

  g_autoptr (Point) p = snapshots_open_entry (s, e, NULL);
  g_autoptr (Folder) f = place_open (s, place, false);
  int err = p != NULL ? repair_label (p, e, f, found) : EBADMSG;
  for (uint64_t i = 0; err == 0 && i < extents_count (p->label.header.extents);
       i += batch_at (p, i)) {
    const uint64_t bytes = MIN (left, FOLDER_MAX_WORK);

    if (has_data (p, i))
      err = is_wanted (s, e, place) && !snapshots_is_abandoned (change) ?
              repair_batch (s, p, f, catalog_files (e).image, i, false, found) :
              ECANCELED;
    left -= bytes;
    __atomic_sub_fetch (&s->to_verify, bytes, __ATOMIC_RELAXED);
    __atomic_add_fetch (&s->verified_bytes, is_retry || err != 0 ? 0 : bytes, __ATOMIC_RELAXED);
  }
  __atomic_sub_fetch (&s->to_verify, left, __ATOMIC_RELAXED);
  err = err ?: folder_sync (f, catalog_files (e).image);
  note_unverifiable (s, place, e, err != 0 && err != ECANCELED);
  return err;
}

/* A source may have been away during a part of the repair.  So it counts as merged only if it still
 * answers, and there was nothing to get.
 */
static void
merge_into (struct snapshots *s, const GArray *places, const struct place *target,
            const struct catalog_entry *e)
{
  g_autoptr (GPtrArray) sources = g_ptr_array_new ();
  struct scrub_step found = { .lost = 0 };

  FOR_EACH_PLACE (p, places)
    if (!places_are_merged (s, e, target->location, p->location) && is_source (s, p, e))
      g_ptr_array_add (sources, p);
  if (sources->len == 0)
    return;

  const int err = repair_copy (s, target, e, NULL, &found);
  if (err != 0 && is_wanted (s, e, target))
    owner_message (&s->v->owner, "the copy of snapshot '%s' at %s cannot be repaired now: %s",
                   e->name, target->location, folder_strerror (err));
  if (err == 0 && found.lost == 0)
    places_note_merged (s, e, target->location, EVERY_SOURCE);
  for (guint i = 0; i < sources->len && err == 0 && found.repaired == 0; i++) {
    const struct place *source = sources->pdata[i];

    if (is_source (s, source, e))
      places_note_merged (s, e, target->location, source->location);
  }
}

/* False while the snapshot stays damaged.  A place that is away may have a copy with gaps. */
static bool
merge_copies (struct snapshots *s, const struct catalog_entry *e)
{
  g_autoptr (GArray) places = places_get (s);
  bool are_right = true, is_any = false;

  FOR_EACH_PLACE (p, places)
    if (p->is_ready && place_has (p, e) && is_wanted (s, e, p)) {
      merge_into (s, places, p, e);
      places_note_merged (s, e, p->location, NO_SOURCE);
    }
  FOR_EACH_PLACE (p, places)
    if (!p->is_former) {
      are_right &= places_are_merged (s, e, p->location, EVERY_SOURCE);
      is_any = true;
    }

  g_autoptr (Point) point = is_any && are_right ? snapshots_open_entry (s, e, NULL) : NULL;
  const bool is_whole = point != NULL && point->label.header.damage.n == 0 &&
                        snapshots_set_state (s, e->id, CATALOG_WHOLE, NULL);

  g_array_unref (places_survey (s));
  return is_whole;
}

/* False if any stays damaged. */
static bool
merge_damaged (struct snapshots *s)
{
  g_autoptr (GArray) catalog = snapshots_catalog (s);
  bool ok = true;

  FOR_EACH_SNAPSHOT (e, catalog)
    if (e->state == CATALOG_DAMAGED && !s->v->params.readonly)
      ok &= merge_copies (s, e);
  return ok;
}

static void
measure (struct snapshots *s)
{
  const uint64_t begun = clock_now ();

  snapshots_measure (s);
  s->measure_at = clock_now () + MEASURE_PAUSE * (clock_now () - begun);
}

uint64_t
copies_job (void *context)
{
  struct snapshots *s = context;
  bool is_troubled = false, awaits_retired = false;
  g_autoptr (GArray) catalog = snapshots_catalog (s);
  g_autoptr (GArray) places = places_survey_with_retired (s, &awaits_retired);
  g_autofree char *failure = NULL;

  FOR_EACH_PLACE (p, places) {
    if (p->is_ready && !s->v->params.readonly)
      fill_place (s, p, catalog, &failure);
    is_troubled |= p->error != 0;
  }
  snapshots_set_text (s, &s->copy_failure, failure);
  is_troubled |= !merge_damaged (s);
  pthread_mutex_lock (&s->lock);
  const bool is_space_low = s->is_space_low, has_leftover = s->has_leftover;
  pthread_mutex_unlock (&s->lock);

  const bool needs_advice = is_space_low || failure != NULL;
  const bool measures = needs_advice || (catalog->len > 0 && clock_now () >= s->measure_at);
  if (measures)
    measure (s);
  if (!needs_advice)
    dm_mirror_set_concern (s->v->mirror, DM_MIRROR_SPACE_ADVICE, NULL);
  s->retry_nsec =
    is_troubled || failure != NULL ? CLAMP (2 * s->retry_nsec, NSEC_PER_SEC, SURVEY_NSEC) : 0;
  if (awaits_retired)
    s->retry_nsec = RETIRED_NSEC;
  if (catalog->len == 0 && !has_leftover)
    return JOB_NEVER;

  const uint64_t next = clock_now () + (s->retry_nsec ?: SURVEY_NSEC);
  return measures || catalog->len == 0 ? next : MIN (next, s->measure_at);
}

/*----------------------------------------------------------------------
 * The scrub
 */

struct scrubbing {
  struct catalog_entry entry;
  struct point *point; /* NULL if no label can be read */
  GPtrArray *folders;
  uint64_t next, repaired, lost;
  bool is_resumed; /* an earlier server has verified the extents before some point */
};

void
copies_end_scrub (struct snapshots *s)
{
  if (s->scrubbing == NULL)
    return;
  g_clear_pointer (&s->scrubbing->point, point_free);
  g_ptr_array_unref (s->scrubbing->folders);
  g_clear_pointer (&s->scrubbing, g_free);
}

static struct scrubbing *
scrubbing_new (struct snapshots *s, const struct catalog_entry *e)
{
  g_autoptr (GArray) places = places_survey (s);
  struct scrubbing *b = g_new (struct scrubbing, 1);
  const bool awaits_label = !copies_rebuild_label (s, e);

  *b =
    (struct scrubbing){ *e, snapshots_open_entry (s, e, NULL),
                        .folders = g_ptr_array_new_with_free_func ((GDestroyNotify)folder_free) };
  FOR_EACH_PLACE (p, places)
    if (p->is_ready && place_has (p, e) && !awaits_label)
      g_ptr_array_add (b->folders, place_open (s, p, false));
  return b;
}

static int
repair_next (const struct snapshots *s, const struct scrubbing *b, struct folder *f,
             struct scrub_step *step)
{
  return (b->next == 0 ? repair_label (b->point, &b->entry, f, step) : 0) ?:
           repair_batch (s, b->point, f, catalog_files (&b->entry).image, b->next, false, step);
}

/* A folder that was written keeps its file system busy, and a scrub can pause for good. */
static struct folder *
reopen (const struct snapshots *s, struct folder *f)
{
  g_autofree char *location = g_strdup (folder_location (f));

  folder_free (f);
  return place_open (s, &(struct place){ .location = location }, false);
}

/* False when it has ended. */
static bool
scrub_batch (struct snapshots *s, struct scrubbing *b, struct scrub_step *step)
{
  for (guint i =
         b->point != NULL && (b->next == 0 || has_data (b->point, b->next)) ? b->folders->len : 0;
       i-- > 0;) {
    struct folder *f = b->folders->pdata[i];
    const uint64_t repaired = step->repaired;
    const int err = repair_next (s, b, f, step);

    if (err != 0 && err != ENOENT)
      notice (&s->v->owner.notices, NOTICE_SNAPSHOT_DEGRADED, -1, b->entry.name,
              "scrub: the copy of snapshot '%s' at %s cannot be verified or repaired: %s",
              b->entry.name, folder_location (f), folder_strerror (err));
    if (err != 0) {
      step->repaired = repaired; /* no write is known to be durable */
      g_ptr_array_remove_index (b->folders, i);
    }
    else if (step->repaired + step->lost > 0)
      b->folders->pdata[i] = reopen (s, f);
  }
  b->repaired += step->repaired;
  b->lost += step->lost;
  return b->point != NULL &&
         (b->next += batch_at (b->point, b->next)) < extents_count (b->point->label.header.extents);
}

/* A place that was away, or is new, may have a copy with gaps.  Nothing tells which places an
 * earlier server had.
 */
static bool
covers_all_places (struct snapshots *s, const struct scrubbing *b)
{
  g_autoptr (GArray) places = places_survey (s);
  guint n = 0;

  FOR_EACH_PLACE (p, places) {
    n += p->is_former;
    for (guint i = 0; i < b->folders->len && !p->is_former; i++)
      n += strcmp (folder_location (b->folders->pdata[i]), p->location) == 0;
  }
  return n == places->len && !b->is_resumed;
}

static void
conclude (struct snapshots *s, const struct scrubbing *b)
{
  const bool is_damaged = b->point == NULL || b->lost > 0 || b->point->label.header.damage.n > 0;

  if (b->repaired + b->lost > 0)
    notice (&s->v->owner.notices, NOTICE_SCRUB_DIFFERENCE, -1, b->entry.name,
            "scrub: in the copies of snapshot '%s', %" PRIu64 " bytes are repaired, and %" PRIu64
            " cannot be",
            b->entry.name, b->repaired, b->lost);
  places_forget_merged (s, &b->entry);
  if (b->folders->len > 0 && (is_damaged || covers_all_places (s, b)))
    snapshots_set_state (s, b->entry.id, is_damaged ? CATALOG_DAMAGED : CATALOG_WHOLE, NULL);
  snapshots_follow_legs (s);
}

/* Begin with the first snapshot that is not before AT.  NULL if there is none. */
static struct scrubbing *
scrubbing_from (struct snapshots *s, struct scrub_position at)
{
  g_autoptr (GArray) catalog = snapshots_catalog (s);

  FOR_EACH_SNAPSHOT (e, catalog) {
    if (e->id < at.snapshot || !catalog_is_readable (e))
      continue;

    struct scrubbing *b = scrubbing_new (s, e);

    b->is_resumed = e->id == at.snapshot && at.extent > 0 && b->point != NULL &&
                    at.extent < extents_count (b->point->label.header.extents);
    b->next = b->is_resumed ? at.extent : 0;
    b->lost = b->is_resumed ? at.lost : 0;
    return b;
  }
  return NULL;
}

bool
snapshots_scrub (void *snapshots, struct scrub_step *step)
{
  struct snapshots *s = snapshots;
  struct scrubbing *b = step->is_first ? NULL : s->scrubbing;

  if (b != NULL && scrub_batch (s, b, step)) {
    step->at = (struct scrub_position){ b->entry.id, b->next, b->lost };
    return true;
  }
  if (b != NULL) {
    conclude (s, b);
    step->at = (struct scrub_position){ .snapshot = b->entry.id + 1 };
  }
  copies_end_scrub (s);
  s->scrubbing = scrubbing_from (s, step->at);
  return s->scrubbing != NULL;
}

/*----------------------------------------------------------------------
 * Rot that a reader has met
 */

/* False if a copy is known to stay wrong, or if the wrong one may have been out of reach. */
static bool
repair_everywhere (struct snapshots *s, const struct catalog_entry *e, uint64_t offset)
{
  g_autoptr (GArray) places = places_survey (s);

  if (!copies_rebuild_label (s, e))
    return true;

  g_autoptr (Point) point = snapshots_open_entry (s, e, NULL);
  bool is_lost = false, is_repaired = false, are_all_seen = true;

  if (point == NULL)
    return false;

  const struct scrubbing b = { *e, point,
                               .next = offset / extents_offset (point->label.header.extents, 1) };
  FOR_EACH_PLACE (p, places) {
    g_autoptr (Folder) f = place_open (s, p, false);
    struct scrub_step found = { .lost = 0 };
    const int err = p->is_listed && place_has (p, e) ? repair_next (s, &b, f, &found) : 0;

    if (err == 0 && found.repaired > 0)
      notice (&s->v->owner.notices, NOTICE_SCRUB_DIFFERENCE, -1, e->name,
              "a reader has met damage or a read error in the copy of snapshot '%s' at %s; %" PRIu64
              " bytes are repaired",
              e->name, p->location, found.repaired);
    is_lost |= found.lost > 0 || (err != 0 && found.repaired > 0);
    is_repaired |= found.repaired > 0;
    are_all_seen &= err == 0;
  }
  return !is_lost && (is_repaired || are_all_seen);
}

/* The copier of this server or the next then repairs what it can. */
static void
record_damage (struct snapshots *s, uint64_t id)
{
  g_autoptr (GArray) places = places_get (s);
  const struct catalog_entry e = snapshots_find (s, NULL, id);
  g_autofree char *why = NULL;
  bool is_news = e.state == CATALOG_WHOLE;

  FOR_EACH_PLACE (p, places)
    is_news |= e.state == CATALOG_DAMAGED && places_are_merged (s, &e, p->location, EVERY_SOURCE);
  if (!is_news)
    return;
  places_forget_merged (s, &e);
  if (s->v->params.readonly || !snapshots_set_state (s, id, CATALOG_DAMAGED, &why))
    owner_error (&s->v->owner, "a copy of snapshot '%s' is damaged, and %s; run a scrub later",
                 e.name, why ?: "this server only reads");
  else if (snapshots_may_go_on (s, NULL))
    snapshots_follow_legs (s);
}

void
copies_repair_at (struct snapshots *s, uint64_t id, uint64_t offset)
{
  const struct catalog_entry e = snapshots_find (s, NULL, id);
  const bool may_repair = !s->v->params.readonly && snapshots_may_go_on (s, NULL);

  if (catalog_is_readable (&e) && !(may_repair && repair_everywhere (s, &e, offset)))
    record_damage (s, id);
}

/*----------------------------------------------------------------------
 * Before a place is given up
 */

int
copies_verify (struct snapshots *s, const struct place *place, const struct catalog_entry *e,
               const struct volume_change *change)
{
  struct scrub_step found = { .lost = 0 };

  copies_rebuild_label (s, e);

  const int err = repair_copy (s, place, e, change, &found);
  if (err == 0 && found.repaired > 0)
    notice (&s->v->owner.notices, NOTICE_SCRUB_DIFFERENCE, -1, e->name,
            "the copy of snapshot '%s' at %s was damaged; %" PRIu64 " bytes are repaired", e->name,
            place->location, found.repaired);
  if (found.lost == 0 || e->state != CATALOG_WHOLE)
    return err;
  record_damage (s, e->id);
  return err ?: EBADMSG;
}
