/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* I/O to the copies of the checksums.  A copy that misses a write is dropped, and filled anew later; its header keeps
 * a token that the log does not have for long.  A thread counts among the users of a copy while it does I/O there, so
 * that nobody closes it.
 */

#include <config.h>

#include <errno.h>
#include <sys/random.h>

#include "base/clock.h"
#include "base/notice.h"
#include "dm-sum/sum-private.h"

/* The delay before a copy that has failed is tried again. */
#define RETRY_NSEC (10 * NSEC_PER_SEC)

uint64_t
sum_random (void)
{
  uint64_t value = 0;

  while (value == 0)
    if (getrandom (&value, sizeof value, 0) == -1 && errno != EINTR)
      g_error ("getrandom: %s", g_strerror (errno));
  return value;
}

/*----------------------------------------------------------------------
 * Dropping copies
 */

void
sum_uncache (struct dm_sum *s, struct sum_page *page)
{
  if (page->cached)
    g_hash_table_remove (s->table, GSIZE_TO_POINTER (page->index));
  page->cached = false;
}

void
sum_forget_all (struct dm_sum *s)
{
  unsigned int i;

  s->written = s->current = 0;
  s->filled = 0;
  __atomic_add_fetch (&s->ticket, 1, __ATOMIC_RELEASE);
  for (i = 0; i < s->num_pages; i++)
    sum_uncache (s, &s->pages[i]);
}

/* The disk of the copy may hang: so nobody is to wait for a page that is being read. */
static void
drop_copy (struct dm_sum *s, unsigned int copy)
{
  bool last = s->current == 1UL << copy;
  struct sum_page *page;

  s->written &= ~(1UL << copy);
  s->current &= ~(1UL << copy);
  for (page = s->pages; page < s->pages + s->num_pages; page++)
    if (page->busy == SUM_READING)
      sum_uncache (s, page);
  pthread_cond_broadcast (&s->idle);
  if (last) {
    sum_forget_all (s);
    notice (dm_log_sink (s->log), NOTICE_SUMS_LOST, -1, NULL,
            "no copy of the checksums is left: reads are not verified until they "
            "have been taken anew from the regions");
  }
}

void
sum_fail_copy (struct dm_sum *s, unsigned int copy, const char *why)
{
  struct sum_copy *c = &s->copies[copy];

  if (why != NULL && !c->told)
    notice (dm_log_sink (s->log), NOTICE_SUMS_COPY_FAILED, -1, c->place,
            "the checksums beside log copy %s: %s; they are not used "
            "until they can be written again", c->place, why);
  c->told = c->told || why != NULL;
  c->retry_at = clock_now () + RETRY_NSEC;
  if (s->written & 1UL << copy)
    drop_copy (s, copy);
}

void
sum_follow_log (struct dm_sum *s)
{
  const char *places[SUM_MAX_COPIES];

  dm_log_current_places (s->log, places);
  FOR_EACH_COPY (i, s->written)
    if (s->copies[i].place != places[i])
      drop_copy (s, i);
}

/*----------------------------------------------------------------------
 * Requests
 */

/* Release the lock for I/O on COPIES, and set WHERE to these sectors of each.  Returns how many they are. */
static unsigned int
begin_io (struct dm_sum *s, unsigned long copies, sector_t sector, sector_t count, struct io_region *where)
{
  unsigned int n = 0;

  FOR_EACH_COPY (i, copies) {
    s->copies[i].users++;
    where[n++] = (struct io_region) { s->copies[i].region.bdev, s->copies[i].region.sector + sector, count };
  }
  pthread_mutex_unlock (&s->lock);
  return n;
}

static void
end_io (struct dm_sum *s, unsigned long copies)
{
  pthread_mutex_lock (&s->lock);
  FOR_EACH_COPY (i, copies)
    s->copies[i].users--;
}

unsigned long
sum_io (struct dm_sum *s, unsigned long copies, enum dm_io_op op, unsigned int flags, sector_t sector,
        sector_t count, void *data)
{
  struct dm_io_result results[SUM_MAX_COPIES], *result = results;
  struct io_region where[SUM_MAX_COPIES];
  const struct dm_io_request request = {
    .op = op, .flags = flags, .results = results,
    .mem = { .type = DM_IO_VM, .length = data != NULL ? count * DM_IO_SECTOR_SIZE : 0, .ptr.vm = data },
  };
  unsigned long failed = 0;
  int r;

  if (copies == 0)
    return 0;
  r = dm_io (&request, begin_io (s, copies, sector, count, where), where, NULL);
  g_assert (r == 0 || r == -EIO);
  end_io (s, copies);
  FOR_EACH_COPY (i, copies) {
    if (result->error != 0)
      failed |= 1UL << i;
    if (result->error != 0 && op != DM_IO_READ)
      sum_fail_copy (s, i, g_strerror (result->error));
    result++;
  }
  return failed;
}

uint64_t
sum_count_holes (struct dm_sum *s, uint64_t first, uint64_t n)
{
  struct io_region where[SUM_MAX_COPIES];
  unsigned long copies = s->current;
  unsigned int num_copies = begin_io (s, copies, sum_page_at (first), 0, where), i;
  struct bdev_extent extent;

  for (i = 0; i < num_copies && n > 0; i++)
    n = bdev_extents (where[i].bdev, where[i].sector * DM_IO_SECTOR_SIZE, n * SUM_PAGE, &extent, 1) == 1 &&
      extent.zero ? MIN (n, extent.length / SUM_PAGE) : 0;
  end_io (s, copies);
  return n;
}
