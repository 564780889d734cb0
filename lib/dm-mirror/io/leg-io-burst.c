/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Blocks that differ are often scattered.  A burst reads or writes several in one round trip to a
 * server. */

#include <config.h>

#include <errno.h>
#include <semaphore.h>
#include <string.h>

#include "dm-io/check-request.h"
#include "dm-mirror/io/io-private.h"

/* A copy to several legs takes a worker thread.  All resync jobs together must leave some for the
 * log. */
#define MOST_COPIES 16
#define MOST_SECTORS 512

struct copy {
  struct bdev_io io; /* this and the next two are for start_directly */
  struct burst *burst;
  uint64_t begun;
  unsigned long targets, source; /* the target of a read is the leg that it goes to */
  sector_t sector, count;
  struct dm_io_result results[DM_IO_MAX_REGIONS];
  enum dm_io_op op;
  bool is_punch;
  unsigned char *data; /* in the burst; NULL for zeroes */
};

struct burst {
  sem_t ended; /* posted for each copy */
  unsigned int n;
  unsigned int losses; /* members_losses before it was read */
  sector_t used;       /* of the data */
  struct copy copies[MOST_COPIES];
  unsigned char data[BYTES (COMPARE_SECTORS)];
};

static void
copy_has_ended (unsigned long error, void *context)
{
  struct burst *b = context;

  sem_post (&b->ended);
}

static void
io_has_ended (struct bdev_io *io, int error)
{
  struct copy *c = (struct copy *)io;

  request_age_end (&io->bdev->age, io->generation);
  c->results[0] = (struct dm_io_result){ .error = error, .nsec = clock_now () - c->begun };
  sem_post (&c->burst->ended);
}

/* A worker would only wait for the leg server.  False if the request needs dm_io. */
static bool
start_directly (struct copy *c, const struct dm_io_request *request, const struct io_region *where)
{
  c->io = (struct bdev_io){ .bdev = where->bdev,
                            .op = c->op,
                            .offset = BYTES (where->sector),
                            .length = BYTES (where->count),
                            .data = memory_begin (&request->mem),
                            .done = io_has_ended };
  if (where->bdev->leg_server == NULL || dm_io_check_region (request, where) != 0 ||
      bdev_way (&c->io) != BDEV_START)
    return false;
  c->begun = clock_now ();
  c->io.generation = request_age_begin (&where->bdev->age);
  bdev_start (&c->io);
  return true;
}

static void
begin_copy (struct dm_mirror *m, struct burst *b, struct copy *c)
{
  struct dm_io_request request = leg_io_request (c->op, 0, c->data, c->data != NULL ? c->count : 0);
  struct io_region where[DM_IO_MAX_REGIONS];

  request.fn = copy_has_ended;
  request.context = b;
  request.results = c->results;
  c->targets &= members_written (m);
  if (c->targets == 0) {
    copy_has_ended (0, b);
    return;
  }
  const unsigned int n = leg_io_begin (m, c->op, c->targets, c->sector, c->count, where);
  if (n == 1 && start_directly (c, &request, where))
    return;
  const int r = dm_io (&request, n, where, NULL);
  g_assert (r == 0);
}

static int
end_copy (struct dm_mirror *m, const struct copy *c)
{
  struct leg_failure failure = { c->op, c->sector, c->count, .source = c->source };
  struct dm_io_result results[DM_IO_MAX_REGIONS];

  if (c->targets == 0)
    return 0;
  const unsigned long failed = leg_io_end (m, c->op, c->targets, c->results, results);

  /* The comparison repeats a read that has failed, and reports it. */
  return c->op == DM_IO_READ ? 0 : leg_io_end_copy (m, &failure, failed, results, !c->is_punch);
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
  return leg_io_prepare_copy (m) ? send_burst (m, b) : -EIO;
}

/* NULL if it does not fit. */
static struct copy *
add_copy (struct burst **burst, enum dm_io_op op, unsigned long targets, sector_t sector,
          sector_t count)
{
  const sector_t room = op == DM_IO_WRITE_ZEROES ? 0 : count;

  if (room <= MOST_SECTORS && *burst == NULL && (*burst = g_try_new (struct burst, 1)) != NULL)
    (*burst)->used = (*burst)->n = 0;
  struct burst *b = *burst;

  if (b == NULL || b->n == MOST_COPIES || room > MIN (MOST_SECTORS, COMPARE_SECTORS - b->used))
    return NULL;
  b->copies[b->n] = (struct copy){ .burst = b,
                                   .targets = targets,
                                   .sector = sector,
                                   .count = count,
                                   .op = op,
                                   .data = room > 0 ? b->data + BYTES (b->used) : NULL };
  b->used += room;
  return &b->copies[b->n++];
}

int
leg_io_burst_copy (struct dm_mirror *m, struct burst **burst, unsigned long targets,
                   unsigned long source, const void *data, sector_t sector, sector_t count)
{
  const enum dm_io_op op = data != NULL ? DM_IO_WRITE : DM_IO_WRITE_ZEROES;
  bool are_remote = targets != 0;

  FOR_EACH_LEG (i, targets)
    are_remote = are_remote && bdev_is_on_server (members_bdev (m, i));
  struct copy *c = are_remote ? add_copy (burst, op, targets, sector, count) : NULL;

  if (c == NULL)
    return leg_io_write_copy (m, targets, source, 0, data, sector, count);
  c->source = source;
  if (data != NULL && c->data != NULL)
    memcpy (c->data, data, BYTES (count));
  return (*burst)->n == MOST_COPIES ? leg_io_end_burst (m, burst) : 0;
}

int
leg_io_burst_punch (struct dm_mirror *m, struct burst **burst, unsigned long targets,
                    unsigned long source, sector_t sector, sector_t count)
{
  struct copy *c =
    targets != 0 ? add_copy (burst, DM_IO_WRITE_ZEROES, targets, sector, count) : NULL;

  if (c == NULL)
    return leg_io_punch (m, targets, source, sector, count);
  c->source = source;
  c->is_punch = true;
  return (*burst)->n == MOST_COPIES ? leg_io_end_burst (m, burst) : 0;
}

bool
leg_io_burst_want (struct burst **burst, unsigned int leg, sector_t sector, sector_t count)
{
  return add_copy (burst, DM_IO_READ, 1UL << leg, sector, count) != NULL || *burst == NULL ||
         (*burst)->n < MOST_COPIES;
}

void
leg_io_burst_read (struct dm_mirror *m, struct burst *b)
{
  if (b == NULL)
    return;
  b->losses = members_losses (m);
  send_burst (m, b);
}

bool
leg_io_burst_get (struct dm_mirror *m, const struct burst *b, unsigned int leg, void *data,
                  sector_t sector, sector_t count)
{
  for (unsigned int i = 0; b != NULL && i < b->n && b->losses == members_losses (m); i++) {
    const struct copy *c = &b->copies[i];

    if (c->targets == 1UL << leg && c->sector == sector && c->count == count &&
        c->results[0].error == 0) {
      memcpy (data, c->data, BYTES (count));
      return true;
    }
  }
  return false;
}
