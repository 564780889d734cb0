/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* See snapshot-oracle.h.  The first read of each sector narrows the ticks at which the instant can
 * have been, and later reads are compared with it.
 */

#include <config.h>

#include <string.h>

#include "../oracle.h"
#include "copies.h"
#include "snapshot-oracle.h"

struct known_extent {
  bool is_read;
  bool is_exposed; /* a leg had damage there while it was made, or a copy has rotted */
  bool is_lost;    /* the volume may not have had all of it then (limits 9, 10) */
};

struct sim_snapshot {
  struct catalog_entry entry;
  struct attempt creation;
  struct span instant;
  uint32_t completed, deleting,
    deleted; /* ticks at which the user has learnt or asked that; or 0 */
  bool is_listed, has_rot;
  const struct sim_medium *images[PLACES]; /* when it was complete; or NULL */
  uint32_t *values;
  struct known_extent extents[MAX_BLOCKS / EXTENT_BLOCKS];
};

static struct sim_snapshot snapshots[MAX_SNAPSHOTS];
static unsigned int num_snapshots;

/* NOLINTBEGIN(bugprone-macro-parentheses) */
#define FOR_EACH_KNOWN(p)                                                                          \
  for (struct sim_snapshot *p = snapshots; p < snapshots + num_snapshots; p++)
#define FOR_EACH_EXTENT(i, p) for (uint32_t i = 0; i * EXTENT_MIN_SECTORS < (p)->entry.sectors; i++)
#define FOR_EACH_SECTOR(s, p, extent)                                                              \
  for (uint32_t s = (extent) * EXTENT_MIN_SECTORS;                                                 \
       s / EXTENT_MIN_SECTORS == (extent) && s < (p)->entry.sectors; s++)
/* NOLINTEND(bugprone-macro-parentheses) */

void
snapshot_oracle_reset (void)
{
  num_snapshots = 0;
}

uint32_t
snapshot_oracle_first (void)
{
  return num_snapshots > 0 ? snapshots->creation.begun : 0;
}

unsigned int
snapshot_oracle_count_listed (void)
{
  unsigned int n = 0;

  FOR_EACH_KNOWN (p)
    n += p->is_listed;
  return n;
}

struct sim_snapshot *
snapshot_oracle_pick (unsigned int n)
{
  n %= MAX (snapshot_oracle_count_listed (), 1);
  for (unsigned int i = num_snapshots; i-- > 0;)
    if (snapshots[i].is_listed && n-- == 0)
      return &snapshots[i];
  return NULL;
}

const struct catalog_entry *
snapshot_oracle_entry (const struct sim_snapshot *p)
{
  return &p->entry;
}

const uint32_t *
snapshot_oracle_values (const struct sim_snapshot *p)
{
  FOR_EACH_EXTENT (i, p)
    if (!p->extents[i].is_read)
      return NULL;
  return p->values;
}

static bool
is_judged (struct attempt a)
{
  return !a.server->is_contested && !server_is_superseded (a.server) &&
         limits_rollback () == LIMIT_NONE && !world.is_over;
}

/*----------------------------------------------------------------------
 * Commands
 */

static void
note_damage (struct sim_snapshot *p)
{
  const uint32_t begun = p->creation.begun;

  for (uint32_t b = 0; b < world.blocks; b++) {
    struct known_extent *extent = &p->extents[b / EXTENT_BLOCKS];

    extent->is_exposed |=
      blocks[b].is_lied || blocks[b].is_bad || blocks[b].is_edited || blocks[b].leg_changed > begun;
    extent->is_lost |= blocks[b].was_lost || blocks[b].last_lost > begun ||
                       blocks[b].is_undecided || limits_excuse (b, begun) != LIMIT_NONE;
  }
}

struct sim_snapshot *
snapshot_oracle_create (struct attempt a)
{
  if (num_snapshots == MAX_SNAPSHOTS)
    return NULL;

  struct sim_snapshot *p = &snapshots[num_snapshots++];

  *p = (struct sim_snapshot){ .creation = a,
                              .instant = { a.begun, UINT32_MAX },
                              .values = g_new0 (uint32_t, world.most_blocks *BLOCK_SECTORS) };
  g_snprintf (p->entry.name, sizeof p->entry.name, "s%u", num_snapshots);
  note_damage (p);
  return p;
}

void
snapshot_oracle_thaw (struct sim_snapshot *p)
{
  p->instant.end = MIN (p->instant.end, tick ());
}

void
snapshot_oracle_not_made (const struct sim_snapshot *p, const char *why)
{
  const struct attempt a = p->creation;

  sim_count ("snapshots: one is refused, or stays incomplete");
  FOR_EACH_KNOWN (other) /* its job may go on for a moment, and no list shows that */
    if (other->creation.server == a.server && other->deleting != 0 && other->completed == 0)
      return;
  FOR_EACH_MEMBER (m)
    if (m->was_full || m->was_commanded || m->troubled_until >= a.begun_at ||
        m->leg_since > a.begun)
      return;
  if (is_judged (a) && status_is_whole () && !a.server->is_stopping && a.server->losses == 0 &&
      world.grown_from == 0 && !oracle_has_lies () &&
      copies_is_in_reach (DIRECTORY_PLACE, a.begun, a.begun_at))
    sim_fail ("nothing is wrong, and snapshot %s is not made: %s", p->entry.name, why);
}

void
snapshot_oracle_delete_begin (struct sim_snapshot *p)
{
  p->deleting = tick ();
}

void
snapshot_oracle_deleted (struct sim_snapshot *p)
{
  COUNT_BY_SETUP ("one is deleted");
  p->deleted = tick ();
}

/*----------------------------------------------------------------------
 * The list
 */

static const struct snapshot_status *
find_status (const struct sim_snapshot *p, const GArray *list)
{
  for (guint i = 0; i < list->len; i++)
    if (strcmp (g_array_index (list, struct snapshot_status, i).entry.name, p->entry.name) == 0)
      return &g_array_index (list, struct snapshot_status, i);
  return NULL;
}

/* On a full file system, a deletion may remove the files before it is recorded (limit 15). */
static bool
may_be_half_deleted (const struct sim_snapshot *p, unsigned int place)
{
  return place != DIRECTORY_PLACE && p->deleting != 0 && world.members[place].full_until != 0;
}

static bool
may_have_lost_files (const struct sim_snapshot *p, unsigned int place)
{
  return may_be_half_deleted (p, place) ||
         (place != DIRECTORY_PLACE && world.members[place].was_replaced);
}

static void
check_copies (const struct sim_snapshot *p)
{
  for (unsigned int place = 0; place < PLACES; place++)
    if (copies_image (place, &p->entry) != NULL || may_have_lost_files (p, place))
      return;
  sim_fail ("lost copy: snapshot %s is listed as complete, and has no copy (B6)", p->entry.name);
}

static void
note_complete (struct sim_snapshot *p)
{
  COUNT_BY_SETUP ("one is made");
  p->completed = tick ();
  snapshot_oracle_thaw (p);
  note_damage (p);
  if (p->entry.state == CATALOG_DAMAGED && !status_suffices (p->creation.server, p->creation.begun))
    FOR_EACH_EXTENT (i, p)
      p->extents[i].is_lost = true;
  for (unsigned int place = 0; place < PLACES; place++) {
    p->images[place] = copies_image (place, &p->entry);
    if (p->images[place] != NULL && !copies_is_durable (place, &p->entry) && !oracle_has_lies ())
      sim_fail ("lost copy: %s has its label, and is not durable (B6)", p->images[place]->name);
  }
}

/* 'machine prune' removes those on machines that have left. */
void
snapshot_oracle_removal (const struct sim_medium *file)
{
  FOR_EACH_KNOWN (p)
    for (unsigned int place = 0; place < PLACES; place++)
      if (file == p->images[place] && p->deleting == 0 && !world.is_doomed &&
          (world.setup != SETUP_MACHINES || copies_is_in_reach (place, tick (), sim_now)))
        sim_fail ("lost copy: a snapshot that nobody has deleted loses its image %s (B6)",
                  file->name);
}

static void
judge_listing (struct sim_snapshot *p, struct attempt a, const struct snapshot_status *status)
{
  const bool is_complete =
    status != NULL && catalog_is_readable (&status->entry) && strcmp (status->state, "making") != 0;

  p->is_listed = status != NULL;
  if (status != NULL)
    p->entry = status->entry;
  if (is_complete && p->completed == 0)
    note_complete (p);
  if (!is_judged (a))
    return;
  if (status != NULL && p->deleted != 0 && p->deleted < a.begun)
    sim_fail ("snapshot %s was deleted, and is listed again", p->entry.name);
  if (!is_complete && p->completed != 0 && p->completed < a.begun &&
      (status != NULL || p->deleting == 0))
    sim_fail ("lost copy: snapshot %s was complete, and is now %s", p->entry.name,
              status != NULL ? status->state : "not listed");
  if (is_complete && p->deleting < a.server->begun)
    check_copies (p);
}

void
snapshot_oracle_listed (struct attempt a, const GArray *list)
{
  FOR_EACH_KNOWN (p)
    judge_listing (p, a, find_status (p, list));
}

/*----------------------------------------------------------------------
 * Reads
 */

/* The exceptions are those of a client's read at that time. */
static enum limit
find_excuse (const struct sim_snapshot *p, uint32_t sector)
{
  return limits_excuse (sector / BLOCK_SECTORS, p->creation.begun);
}

static void
judge_first_read (struct sim_snapshot *p, uint32_t sector)
{
  const uint32_t value = p->values[sector];
  const struct span span = versions_span (sector, value, p->instant);

  if (find_excuse (p, sector) != LIMIT_NONE) {
    if (span.begin >= span.end)
      limit_use (find_excuse (p, sector));
    return;
  }
  if (span.begin >= span.end)
    sim_fail ("wrong data: snapshot %s is of an instant between %u and %u, and has %u in sector %u "
              "(block %u), whose versions are%s",
              p->entry.name, p->instant.begin, p->instant.end, value, sector,
              sector / BLOCK_SECTORS, versions_describe (sector));
  p->instant = span;
  if (sector > 0 && p->extents[(sector - 1) / EXTENT_MIN_SECTORS].is_read &&
      find_excuse (p, sector - 1) == LIMIT_NONE &&
      (versions_precedes (sector, value, p->values[sector - 1]) ||
       versions_precedes (sector - 1, p->values[sector - 1], value)))
    sim_fail ("wrong data: snapshot %s has half of a write at sector %u (B4)", p->entry.name,
              sector);
}

void
snapshot_oracle_read (struct sim_snapshot *p, uint32_t extent, const unsigned char *data)
{
  const bool is_first = !p->extents[extent].is_read;

  p->extents[extent].is_read = true;
  FOR_EACH_SECTOR (s, p, extent) {
    const uint32_t value = versions_decode (data + s % EXTENT_MIN_SECTORS * SECTOR, s);

    if (is_first) {
      p->values[s] = value;
      judge_first_read (p, s);
    }
    else if (value != p->values[s])
      sim_fail ("wrong data: sector %u of snapshot %s has changed from %u to %u", s, p->entry.name,
                p->values[s], value);
  }
}

/* False also if nobody knows what is right. */
static bool
has_right (const struct sim_snapshot *p, const struct sim_medium *image, uint32_t extent)
{
  if (image == NULL || !p->extents[extent].is_read)
    return false;
  FOR_EACH_SECTOR (s, p, extent) {
    const unsigned char *block = medium_block (image, s / BLOCK_SECTORS);

    if (medium_is_bad (image, s / BLOCK_SECTORS) ||
        versions_decode (block + s % BLOCK_SECTORS * SECTOR, s) != p->values[s])
      return false;
  }
  return true;
}

void
snapshot_oracle_unreadable (const struct sim_snapshot *p, struct attempt a, uint32_t extent,
                            const char *why)
{
  const struct known_extent *known = &p->extents[extent];

  if (!is_judged (a) || p->completed == 0 || p->completed > a.begun ||
      p->deleting > a.server->begun)
    return;
  for (unsigned int place = 0; place < PLACES; place++) {
    const struct sim_medium *image = copies_image (place, &p->entry);

    if (image != NULL && image->mtime <= sim_date () - (sim_now - a.begun_at) &&
        !may_be_half_deleted (p, place) && copies_is_in_reach (place, a.begun, a.begun_at) &&
        (!(known->is_exposed || known->is_lost) || has_right (p, image, extent)))
      sim_fail ("extent %u of snapshot %s cannot be read, although no fault has met %s: %s", extent,
                p->entry.name, image->name, why);
  }
  limit_use (known->is_exposed || known->is_lost ? LIMIT_NO_GOOD_LEG : LIMIT_TOO_FEW);
  sim_count ("snapshots: faults keep one from being read");
}

/*----------------------------------------------------------------------
 * Rot and scrubs
 */

void
snapshot_oracle_rot (struct sim_snapshot *p, uint32_t block)
{
  p->has_rot = p->extents[block / EXTENT_BLOCKS].is_exposed = true;
}

bool
snapshot_oracle_has_damage (const char *name)
{
  FOR_EACH_KNOWN (p)
    if (g_strcmp0 (p->entry.name, name) == 0) {
      for (unsigned int place = 0; place < PLACES; place++)
        if (may_be_half_deleted (p, place))
          return true;
      return p->has_rot || copies_was_unreadable (&p->entry);
    }
  return false;
}

static void
check_repaired (const struct sim_snapshot *p, uint32_t extent)
{
  unsigned int right = 0, wrong = 0;

  for (unsigned int place = 0; place < PLACES; place++) {
    const struct sim_medium *image = copies_image (place, &p->entry);

    if (place == DIRECTORY_PLACE ? image != NULL : copies_is_beside_leg (place))
      *(has_right (p, image, extent) ? &right : &wrong) |= 1U << place;
  }
  if (right != 0 && wrong != 0)
    sim_fail ("lost copy: after a scrub place %d lacks extent %u of snapshot %s",
              __builtin_ctz (wrong), extent, p->entry.name);
}

void
snapshot_oracle_scrubbed (void)
{
  FOR_EACH_KNOWN (p)
    if (p->is_listed && p->completed != 0)
      FOR_EACH_EXTENT (i, p)
        check_repaired (p, i);
}
