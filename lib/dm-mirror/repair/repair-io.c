/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <string.h>

#include "base/memory.h"
#include "dm-mirror/io/leg-io.h"
#include "dm-mirror/io/verify.h"
#include "dm-mirror/repair/repair-io.h"

/* For this long after a touch, no other is needed. */
#define TOUCH_NSEC (10 * NSEC_PER_SEC)
/* So many extents are asked for at once. */
#define WALK_EXTENTS 128

/* When repair_io_touch_others last gave the legs a new mtime. */
struct repair_io {
  pthread_mutex_t lock; /* owns the rest; a leaf */
  uint64_t touched_at, touched_version;
};

struct repair_io *
repair_io_new (void)
{
  struct repair_io *repair_io = g_new0 (struct repair_io, 1);

  pthread_mutex_init (&repair_io->lock, NULL);
  return repair_io;
}

void
repair_io_free (struct repair_io *repair_io)
{
  pthread_mutex_destroy (&repair_io->lock);
  g_free (repair_io);
}

/*----------------------------------------------------------------------
 * What a leg has allocated
 */

enum allocation { HOLE = 1 << 0, ALLOCATED_ZEROES = 1 << 1, DATA = 1 << 2 };

/* Goes forward through the extents of a leg, up to END.  The fields after that start as zero. */
struct walk {
  struct dm_mirror *mirror;
  unsigned int leg;
  sector_t end;
  sector_t next; /* where extent I ends */
  int i, n;
  struct bdev_extent extents[WALK_EXTENTS];
};

/* In whole blocks.  What the leg cannot tell counts as data. */
static void
fetch_extents (struct walk *w, sector_t sector)
{
  const int n =
    leg_io_extents (w->mirror, w->leg, sector, w->end - sector, w->extents, WALK_EXTENTS);

  if (n <= 0)
    w->extents[0] = (struct bdev_extent){ .length = BYTES (w->end - sector) };
  w->n = bdev_round_extents (w->extents, MAX (n, 1), DM_SUM_BYTES);
  w->i = 0;
  w->next = sector;
}

static enum allocation
allocation_at (struct walk *w, sector_t sector)
{
  while (w->next <= sector) {
    if (++w->i >= w->n)
      fetch_extents (w, sector);
    w->next += w->extents[w->i].length / DM_IO_SECTOR_SIZE;
  }
  if (!w->extents[w->i].zero)
    return DATA;
  return w->extents[w->i].hole ? HOLE : ALLOCATED_ZEROES;
}

/* The first sector from SECTOR on that is of one of these KINDS, or else END. */
static sector_t
walk_to (struct walk *w, unsigned int kinds, sector_t sector, sector_t end)
{
  while (sector < end && !(allocation_at (w, sector) & kinds))
    sector = w->next;
  return MIN (sector, end);
}

sector_t
repair_io_sum_holes (struct dm_mirror *m, sector_t sector, sector_t count)
{
  struct walk walk = { m, compare_choose_source (m, members_in_sync (m)), .end = sector + count };
  sector_t sum = 0;

  while (sector < walk.end) {
    const sector_t data = walk_to (&walk, DATA, sector, walk.end);

    sum += data - sector;
    sector = walk_to (&walk, HOLE | ALLOCATED_ZEROES, data, walk.end);
  }
  return sum;
}

/*----------------------------------------------------------------------
 * Data, zeroes and holes
 */

static bool
is_file_or_replica (struct block_device *bdev)
{
  return bdev_shows_changes (bdev) || bdev->leg_server != NULL;
}

static bool
is_thick (struct dm_mirror *m, unsigned int leg)
{
  return m->options.is_thick || bdev_is_thick (members_bdev (m, leg));
}

/* True if a returning leg and its source both have room for the zeroes of F, which a client may
 * have reserved.  If the source has it only for some of them, copy_holes frees the rest.
 */
static bool
both_have_room (struct walk *from, struct walk *to, const struct finding *f)
{
  struct dm_mirror *m = to->mirror;
  const sector_t end = f->sector + f->count;

  return f->stale & 1UL << to->leg && !members_get (m, to->leg).is_new &&
         is_file_or_replica (members_bdev (m, from->leg)) &&
         is_file_or_replica (members_bdev (m, to->leg)) &&
         walk_to (from, DATA | ALLOCATED_ZEROES, f->sector, end) < end &&
         walk_to (to, HOLE, f->sector, end) == end;
}

/* A fully allocated file stays so, unless the source has a hole there. */
static bool
keeps_space (struct dm_mirror *m, const struct finding *f, unsigned int leg)
{
  struct walk from = { m, f->source, .end = f->sector + f->count },
              to = { m, leg, .end = from.end };

  if (is_thick (m, leg) && (is_thick (m, f->source) ||
                            leg_io_count_zero (m, 1UL << f->source, f->sector, f->count) == 0))
    return true;
  return both_have_room (&from, &to, f);
}

/* BDEV_SPARSE skips what a plain server reads as zero, and on a forced target that may be only in a
 * cache.  So what such a target has allocated is zeroed regardless.  A server that hides its holes
 * is not filled by a full resync.
 */
static int
zero_allocated (struct dm_mirror *m, const struct finding *f, unsigned int leg)
{
  const struct block_device *bdev = bdev_whole (members_bdev (m, leg));
  struct walk walk = { m, leg, .end = f->sector + f->count };
  int r = 0;

  if (!bdev->zeroes_may_fill ||
      (LOAD (bdev->hides_holes) && members_get (m, leg).to_copy >= mirror_chunks (m)))
    return 0;
  for (sector_t end = f->sector; r == 0 && end < walk.end;) {
    const sector_t data = walk_to (&walk, DATA, end, walk.end);

    end = walk_to (&walk, HOLE | ALLOCATED_ZEROES, data, walk.end);
    if (data < end)
      r = leg_io_write_copy (m, members_written (m) & 1UL << leg, 1UL << f->source, 0, NULL, data,
                             end - data);
  }
  return r;
}

/* Zeroes take no space that a leg did not have.  A target that was not read is left alone where it
 * has a hole.  But the extents of a forced leg in sync prove as little as its data, unless no
 * request can have made a hole there.
 */
static int
write_zeroes (const struct comparison *s, const struct finding *f, unsigned long legs)
{
  struct dm_mirror *m = s->mirror;
  unsigned long thick = 0, sparse = 0;

  FOR_EACH_LEG (i, legs & members_written (m)) {
    const bool is_unread = !((s->legs | s->read) & 1UL << i);

    if ((is_unread || bdev_cannot_zero (members_bdev (m, i))) &&
        leg_io_count_zero (m, 1UL << i, f->sector, f->count) == f->count)
      legs &= ~(1UL << i);
    else if (keeps_space (m, f, i))
      thick |= 1UL << i;
    else if (!(s->legs & 1UL << i))
      sparse |= 1UL << i;
  }
  const unsigned long sets[] = { legs & ~thick & ~sparse, thick, sparse };
  const unsigned int flags[] = { 0, DM_IO_NO_UNMAP, BDEV_SPARSE };
  int r = 0;

  for (size_t i = 0; i < G_N_ELEMENTS (sets); i++)
    r = worse_result (
      r, leg_io_write_copy (m, sets[i], 1UL << f->source, flags[i], NULL, f->sector, f->count));
  FOR_EACH_LEG (i, sparse & s->forced & members_written (m))
    r = worse_result (r, zero_allocated (m, f, i));
  return r;
}

int
repair_io_write (const struct comparison *s, const struct finding *f, unsigned long legs)
{
  return f->data == NULL ?
           write_zeroes (s, f, legs) :
           leg_io_write_copy (s->mirror, legs, 1UL << f->source, 0, f->data, f->sector, f->count);
}

/* Nothing shows whether a hole of the source ever had data.  So a fully allocated file stays so,
 * unless it has missed a change in a chunk that is one hole, which only a trim explains.
 */
static bool
has_missed_trim (struct dm_mirror *m, unsigned int source, unsigned int leg, sector_t sector)
{
  const sector_t chunk = dm_log_chunk (m->log), first = sector - sector % chunk;
  const sector_t count = MIN (chunk, mirror_sectors (m) - first);

  return !is_thick (m, leg) || (members_get (m, leg).to_copy < mirror_chunks (m) &&
                                leg_io_count_zero (m, 1UL << source, first, count) == count);
}

/* Those of LEGS that are on leg servers, and on which a plain write of zeroes is to make a hole. */
static unsigned long
find_thin_servers (struct dm_mirror *m, unsigned long legs)
{
  FOR_EACH_LEG (i, legs)
    if (members_bdev (m, i)->leg_server == NULL || is_thick (m, i) || !leg_io_can_punch (m, i))
      legs &= ~(1UL << i);
  return legs;
}

static struct walk *
walk_of (struct dm_mirror *m, struct resync_piece *piece, unsigned int leg)
{
  if (piece->walks[leg] == NULL) {
    piece->walks[leg] = g_new (struct walk, 1);
    *piece->walks[leg] = (struct walk){ m, leg, .end = piece->end };
  }
  return piece->walks[leg];
}

/* A burst has no flags, so zeroes that keep their room are sent as data. */
static int
gather_zeroes (struct dm_mirror *m, struct resync_piece *piece, const struct finding *f)
{
  const unsigned long source = 1UL << f->source;
  unsigned long keeping = 0;

  FOR_EACH_LEG (i, f->stale & members_written (m))
    if (both_have_room (walk_of (m, piece, f->source), walk_of (m, piece, i), f))
      keeping |= 1UL << i;

  void *zeroes = keeping != 0 ? g_malloc0 (BYTES (f->count)) : NULL;
  const int result =
    leg_io_burst_copy (m, &piece->burst, keeping, source, zeroes, f->sector, f->count);

  g_free (zeroes);
  return worse_result (result, leg_io_burst_copy (m, &piece->burst, f->stale & ~keeping, source,
                                                  NULL, f->sector, f->count));
}

int
repair_io_gather (struct resync_piece *piece, const struct comparison *s, const struct finding *f)
{
  if (f->data != NULL)
    return leg_io_burst_copy (s->mirror, &piece->burst, f->stale, 1UL << f->source, f->data,
                              f->sector, f->count);
  if (find_thin_servers (s->mirror, f->stale) == f->stale)
    return gather_zeroes (s->mirror, piece, f);
  return write_zeroes (s, f, f->stale);
}

int
repair_io_end_piece (struct dm_mirror *m, struct resync_piece *piece)
{
  for (size_t i = 0; i < G_N_ELEMENTS (piece->walks); i++)
    g_free (g_steal_pointer (&piece->walks[i]));
  return leg_io_end_burst (m, &piece->burst);
}

/* SOURCE has a hole in these whole blocks. */
static int
make_hole (struct dm_mirror *m, struct burst **burst, unsigned int source, unsigned int leg,
           sector_t sector, sector_t count)
{
  if (verify_count_zero (m, sector, count) < count || !has_missed_trim (m, source, leg, sector))
    return 0;
  if (find_thin_servers (m, 1UL << leg) != 0)
    return leg_io_burst_punch (m, burst, 1UL << leg, 1UL << source, sector, count);
  return leg_io_punch (m, 1UL << leg, 1UL << source, sector, count);
}

/* Punch each hole of SOURCE in which LEG takes room.  A new leg has missed no trim, so its
 * allocated zeroes are there on purpose.
 */
static int
copy_holes (struct dm_mirror *m, unsigned int source, unsigned int leg, sector_t sector,
            sector_t end)
{
  const unsigned int kept = members_get (m, leg).is_new ? ALLOCATED_ZEROES : 0;
  struct walk from = { m, source, .end = end }, to = { m, leg, .end = end };
  struct burst *burst = NULL;
  int result = 0;

  while (result == 0 && sector < end && members_written (m) & 1UL << leg) {
    const sector_t hole = walk_to (&from, HOLE, sector, end);
    const sector_t hole_end = walk_to (&from, DATA | ALLOCATED_ZEROES, hole, end);

    for (sector = hole; result == 0 && sector < hole_end;) {
      const sector_t first = walk_to (&to, (DATA | ALLOCATED_ZEROES) & ~kept, sector, hole_end);

      sector = walk_to (&to, kept, first, hole_end);
      if (first < sector)
        result = make_hole (m, &burst, source, leg, first, sector - first);
    }
  }
  return worse_result (result, leg_io_end_burst (m, &burst));
}

int
repair_io_free_zeroes (struct dm_mirror *m, unsigned int source, unsigned long targets,
                       sector_t sector, sector_t count)
{
  int result = 0;

  FOR_EACH_LEG (i, targets == 0 || is_thick (m, source) ? 0 : targets & members_written (m))
    if (is_file_or_replica (members_bdev (m, i)) && leg_io_can_punch (m, i))
      result = worse_result (result, copy_holes (m, source, i, sector, sector + count));
  return result;
}

int
repair_io_make_holes (struct dm_mirror *m, unsigned long targets, sector_t sector, sector_t count)
{
  return repair_io_free_zeroes (m, compare_choose_source (m, members_in_sync (m)), targets, sector,
                                count);
}

/*----------------------------------------------------------------------
 * Repairs of legs in sync
 */

/* A touch lasts until stamps are recorded, or for TOUCH_NSEC.  Like a write, it has to be within
 * the mtime window.
 */
void
repair_io_touch_others (struct dm_mirror *m, unsigned long legs)
{
  struct repair_io *repair_io = m->repair_io;
  const uint64_t version = members_snapshot (m).version, now = clock_now ();

  pthread_mutex_lock (&repair_io->lock);
  const bool lasts =
    repair_io->touched_version == version && now - repair_io->touched_at < TOUCH_NSEC;
  pthread_mutex_unlock (&repair_io->lock);
  if (lasts || (members_in_sync (m) & ~legs) == 0 || dm_log_keep_lease (m->log) < 0)
    return;
  leg_io_touch (m, members_reachable (m) & ~members_unflushed (m),
                "after a crash it may be taken for an old copy");
  pthread_mutex_lock (&repair_io->lock);
  repair_io->touched_version = version;
  repair_io->touched_at = now;
  pthread_mutex_unlock (&repair_io->lock);
}

/* Read back what has been written to LEGS.  A leg that is still wrong, or cannot be read, has
 * failed (I4, R1).  True if no such leg stays in use.
 */
static bool
read_back (struct dm_mirror *m, const struct finding *f, unsigned long legs)
{
  struct leg_failure failure = { DM_IO_READ, f->sector, f->count, .source = 1UL << f->source };
  unsigned char *buffer = g_try_malloc (BYTES (f->count));

  if (buffer == NULL)
    return false;
  leg_io_uncache (m, legs, f->sector, f->count);
  FOR_EACH_LEG (i, legs) {
    int error = leg_io_read (m, i, buffer, f->sector, f->count, NULL);

    if (error == 0 && (f->data != NULL ? memcmp (buffer, f->data, BYTES (f->count)) != 0 :
                                         !memory_is_zero (buffer, BYTES (f->count))))
      error = EBADMSG;
    if (error != 0)
      leg_failure_add (&failure, i, error);
    else if (f->wrong & 1UL << i)
      members_report_corrected (m, i, f->sector, f->count, f->verdict == VERDICT_PROVED);
    else
      members_report_rewritten (m, i, f->sector, f->count);
  }
  g_free (buffer);
  if (failure.legs != 0)
    members_drop (m, &failure);
  return (failure.legs & members_written (m)) == 0;
}

bool
repair_io_write_durably (const struct comparison *s, const struct finding *f, unsigned long legs,
                         unsigned long faulty)
{
  struct dm_mirror *m = s->mirror;
  unsigned long absent;

  if (dm_log_begin (m->log, f->sector, f->count, &absent) < 0)
    return false;
  repair_io_touch_others (m, legs);
  bool ok = repair_io_write (s, f, legs) == 0;
  leg_io_flush (m, legs & members_written (m) & ~members_unflushed (m));
  ok = read_back (m, f, faulty & members_written (m)) && ok;
  dm_log_end (m->log, f->sector, f->count);
  return ok;
}
