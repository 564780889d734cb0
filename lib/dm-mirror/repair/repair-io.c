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

static bool
is_thick (struct dm_mirror *m, unsigned int leg)
{
  return m->options.is_thick || bdev_is_thick (members_bdev (m, leg));
}

/* A fully allocated file stays so, unless the source has a hole there. */
static bool
keeps_space (struct dm_mirror *m, const struct finding *f, unsigned int leg)
{
  return is_thick (m, leg) && (is_thick (m, f->source) ||
                               leg_io_count_zero (m, 1UL << f->source, f->sector, f->count) == 0);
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

unsigned long
repair_io_thin_servers (struct dm_mirror *m, unsigned long legs)
{
  FOR_EACH_LEG (i, legs)
    if (members_bdev (m, i)->leg_server == NULL || is_thick (m, i) || !leg_io_can_punch (m, i))
      legs &= ~(1UL << i);
  return legs;
}

/* The TARGETS that are to have holes where SOURCE has. */
static unsigned long
find_punchable (struct dm_mirror *m, unsigned int source, unsigned long targets)
{
  unsigned long able = 0;

  FOR_EACH_LEG (i, targets == 0 || is_thick (m, source) ? 0 : targets & members_written (m)) {
    struct block_device *bdev = members_bdev (m, i);

    if ((bdev_shows_changes (bdev) || bdev->leg_server != NULL) && leg_io_can_punch (m, i))
      able |= 1UL << i;
  }
  return able;
}

/* False if that is not known without asking a server. */
static bool
takes_no_more_room (struct block_device *bdev, struct block_device *source)
{
  if (bdev_is_on_server (bdev) || bdev_is_on_server (source))
    return false;

  const struct bdev_space own = bdev_space (bdev), other = bdev_space (source);

  return (own.used ?: bdev_size (bdev) - own.wanted) <=
         (other.used ?: bdev_size (source) - other.wanted);
}

/* Those of LEGS that keep their allocated zeroes.  Those may be reserved room, which SOURCE has,
 * too; and nothing suggests a missed trim. */
static unsigned long
find_reserving (struct dm_mirror *m, unsigned int source, unsigned long legs)
{
  FOR_EACH_LEG (i, legs) {
    const struct member_state leg = members_get (m, i);

    if (!leg.is_new && leg.to_copy < mirror_chunks (m) &&
        !takes_no_more_room (members_bdev (m, i), members_bdev (m, source)))
      legs &= ~(1UL << i);
  }
  return legs;
}

/* SOURCE has a hole in these whole blocks.  The extents of the targets are not asked, since file
 * systems show allocated zeroes as a hole.
 */
static int
make_hole (struct dm_mirror *m, struct burst **burst, unsigned int source, unsigned long targets,
           sector_t sector, sector_t count)
{
  if (targets == 0 || verify_count_zero (m, sector, count) < count)
    return 0;
  FOR_EACH_LEG (i, targets)
    if (!has_missed_trim (m, source, i, sector))
      targets &= ~(1UL << i);
  const unsigned long servers = repair_io_thin_servers (m, targets);
  const int result = leg_io_burst_punch (m, burst, servers, 1UL << source, sector, count);

  return worse_result (result, leg_io_punch (m, targets & ~servers, 1UL << source, sector, count));
}

int
repair_io_free_zeroes (struct dm_mirror *m, unsigned int source, unsigned long targets,
                       sector_t sector, sector_t count)
{
  const unsigned long able = find_punchable (m, source, targets);
  const unsigned long legs = able & ~find_reserving (m, source, able);
  struct burst *burst = NULL;
  const int result = make_hole (m, &burst, source, legs, sector, count);

  return worse_result (result, leg_io_end_burst (m, &burst));
}

/* Add the leg to HOLES for each whole block that it shows as zero. */
static void
find_holes (struct dm_mirror *m, unsigned int leg, sector_t sector, sector_t count,
            unsigned long *holes)
{
  struct bdev_extent extents[COMPARE_BLOCKS];
  uint64_t at = 0;

  for (int n = 1; n > 0 && at < BYTES (count) && at % m->block_size == 0;) {
    const sector_t done = at / DM_IO_SECTOR_SIZE;

    n = leg_io_extents (m, leg, sector + done, count - done, extents, COMPARE_BLOCKS);
    for (int i = 0; i < n; at += extents[i++].length) {
      const uint64_t end = MIN (at + extents[i].length, BYTES (count)) / DM_SUM_BYTES;

      for (uint64_t k = (at + DM_SUM_BYTES - 1) / DM_SUM_BYTES; extents[i].zero && k < end; k++)
        holes[k] |= 1UL << leg;
    }
  }
}

sector_t
repair_io_sum_holes (struct dm_mirror *m, sector_t sector, sector_t count)
{
  unsigned long holes[COMPARE_BLOCKS] = { 0 };
  sector_t sum = 0;

  find_holes (m, compare_choose_source (m, members_in_sync (m)), sector, count, holes);
  for (unsigned int k = 0; k < COMPARE_BLOCKS; k++)
    sum += holes[k] != 0 ? DM_SUM_SECTORS : 0;
  return sum;
}

int
repair_io_make_holes (struct dm_mirror *m, unsigned long targets, sector_t sector, sector_t count)
{
  const unsigned int source = compare_choose_source (m, members_in_sync (m));
  const unsigned long able = find_punchable (m, source, targets);
  unsigned long holes[COMPARE_BLOCKS] = { 0 };
  struct burst *burst = NULL;
  int result = 0;

  if (able != 0)
    find_holes (m, source, sector, count, holes);
  if (memory_is_zero (holes, sizeof holes))
    return 0;
  FOR_EACH_LEG (i, find_reserving (m, source, able))
    find_holes (m, i, sector, count, holes);
  for (sector_t k = 0, end = 0; k < COMPARE_BLOCKS && result == 0; k = end) {
    while (end < COMPARE_BLOCKS && holes[end] == holes[k])
      end++;
    if (holes[k] & 1UL << source)
      result = make_hole (m, &burst, source, able & ~holes[k] & members_written (m),
                          sector + k * DM_SUM_SECTORS, (end - k) * DM_SUM_SECTORS);
  }
  return worse_result (result, leg_io_end_burst (m, &burst));
}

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
