/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Blocks that differ are often scattered.  A burst writes several in one round trip to a server. */

#include <config.h>

#include <errno.h>
#include <semaphore.h>
#include <string.h>

#include "dm-mirror/io/io-private.h"

/* Each copy takes a worker thread.  All resync jobs together must leave some for the log. */
#define MOST_COPIES 16
#define MOST_SECTORS 64

struct copy {
  unsigned long targets, source;
  sector_t sector, count;
  struct dm_io_result results[DM_IO_MAX_REGIONS];
  unsigned char data[MOST_SECTORS * DM_IO_SECTOR_SIZE];
};

struct burst {
  sem_t ended; /* posted for each copy */
  unsigned int n;
  struct copy copies[MOST_COPIES];
};

static void
copy_has_ended (unsigned long error, void *context)
{
  struct burst *b = context;

  sem_post (&b->ended);
}

static void
begin_copy (struct dm_mirror *m, struct burst *b, struct copy *c)
{
  struct dm_io_request request = leg_io_request (DM_IO_WRITE, 0, c->data, c->count);
  struct io_region where[DM_IO_MAX_REGIONS];

  request.fn = copy_has_ended;
  request.context = b;
  request.results = c->results;
  c->targets &= members_written (m);
  if (c->targets == 0) {
    copy_has_ended (0, b);
    return;
  }
  const unsigned int n = leg_io_begin (m, DM_IO_WRITE, c->targets, c->sector, c->count, where);
  const int r = dm_io (&request, n, where, NULL);
  g_assert (r == 0);
}

static int
end_copy (struct dm_mirror *m, const struct copy *c)
{
  struct leg_failure failure = { DM_IO_WRITE, c->sector, c->count, .source = c->source };
  struct dm_io_result results[DM_IO_MAX_REGIONS];

  if (c->targets == 0)
    return 0;
  return leg_io_end_copy (m, &failure, leg_io_end (m, DM_IO_WRITE, c->targets, c->results, results),
                          results);
}

static int
send_burst (struct dm_mirror *m, struct burst *b)
{
  int r = 0;

  sem_init (&b->ended, 0, 0);
  for (unsigned int i = 0; i < b->n; i++)
    begin_copy (m, b, &b->copies[i]);
  for (unsigned int ended = 0; ended < b->n;)
    ended += sem_wait (&b->ended) == 0;
  sem_destroy (&b->ended);
  for (unsigned int i = 0; i < b->n; i++)
    r = end_copy (m, &b->copies[i]) < 0 ? -EIO : r;
  return r;
}

int
leg_io_end_burst (struct dm_mirror *m, struct burst **burst)
{
  g_autofree struct burst *b = g_steal_pointer (burst);

  if (b == NULL)
    return 0;
  return dm_log_keep_lease (m->log) < 0 ? -EIO : send_burst (m, b);
}

int
leg_io_burst_copy (struct dm_mirror *m, struct burst **burst, unsigned long targets,
                   unsigned long source, const void *data, sector_t sector, sector_t count)
{
  bool fits = targets != 0 && count <= MOST_SECTORS;

  FOR_EACH_LEG (i, targets)
    fits = fits && bdev_is_on_server (members_bdev (m, i));
  if (fits && *burst == NULL && (*burst = g_try_new (struct burst, 1)) != NULL)
    (*burst)->n = 0;
  if (!fits || *burst == NULL)
    return leg_io_write_copy (m, targets, source, 0, data, sector, count);
  struct copy *c = &(*burst)->copies[(*burst)->n++];

  c->targets = targets;
  c->source = source;
  c->sector = sector;
  c->count = count;
  memcpy (c->data, data, BYTES (count));
  return (*burst)->n == MOST_COPIES ? leg_io_end_burst (m, burst) : 0;
}
