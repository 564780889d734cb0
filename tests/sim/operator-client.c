/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Clients write a few blocks, each write with a higher number.  A sector is right if it has the
 * number of the last write that was flushed, or that of a later one.
 */

#include <config.h>

#include <glib.h>

#include "operator.h"

#define SPOTS 4
#define FIRST_WRITE 2

/* The block before a spot may have data that never changes: then no sample finds the spot. */
static struct spot {
  uint32_t block;
  bool hidden;
  unsigned int busy; /* the number of the server on which it is being written, or 0 */
  sim_value flushed;
} spots[SPOTS];

static sim_value last_value;

void
client_init (void)
{
  const bool hidden = chance (75);

  last_value = FIRST_WRITE;
  for (unsigned int i = 0; i < SPOTS; i++)
    spots[i] = (struct spot){ .block = (2 * i + 1) * BLOCKS / (2 * SPOTS) - 1, .hidden = hidden };
}

static void
fill_block (struct sim_device *dev, uint32_t block, sim_value value)
{
  for (uint32_t i = block * BLOCK_SECTORS; i < (block + 1) * BLOCK_SECTORS; i++) {
    dev->cached[i] = dev->stable[i] = value;
    dev->flags[i] = SIM_ALLOCATED;
  }
}

void
client_fill (struct file *leg)
{
  for (const struct spot *s = spots; s < spots + SPOTS; s++)
    if (leg->strange) {
      fill_block (leg->dev, s->block - 1, SIM_FOREIGN);
      fill_block (leg->dev, s->block, SIM_FOREIGN);
    }
    else if (s->hidden)
      fill_block (leg->dev, s->block - 1, FIRST_WRITE - 1);
}

static bool
is_right (sim_value value, sim_value flushed)
{
  return value >= flushed && value <= last_value;
}

void
client_check_leg (const struct file *leg)
{
  for (const struct spot *s = spots; s < spots + SPOTS; s++)
    for (uint32_t i = s->block * BLOCK_SECTORS; i < (s->block + 1) * BLOCK_SECTORS; i++)
      if (!is_right (leg->dev->cached[i], s->flushed))
        sim_fail ("%s is in sync, but block %u has %u, and %u was flushed", leg->dev->name,
                  s->block, leg->dev->cached[i], s->flushed);
}

/*----------------------------------------------------------------------
 * Requests
 */

static void
read_spot (const struct spot *s)
{
  const sim_value flushed = s->flushed;
  unsigned char data[BLOCK_SECTORS][SECTOR];
  struct volume_outcome outcome;

  if (!volume_io_read (world.volume, data, s->block * BLOCK_SECTORS, BLOCK_SECTORS, &outcome)) {
    oracle_failed_read (s->block);
    return;
  }
  sim_trace ("client: block %u has %u", s->block, sim_value_of (data));
  for (unsigned int i = 0; i < BLOCK_SECTORS; i++)
    if (!is_right (sim_value_of (data[i]), flushed)) {
      g_autofree char *what =
        g_strdup_printf ("%u, and %u was flushed", sim_value_of (data[i]), flushed);

      oracle_wrong_data (s->block, what);
      return;
    }
  sim_count (OP_READ_RIGHT);
}

void
client_read_all (void)
{
  for (const struct spot *s = spots; s < spots + SPOTS; s++)
    read_spot (s);
}

/* The spot is this client's until the flush has ended. */
static void
write_spot (struct spot *s, bool flush)
{
  const sim_value value = ++last_value;
  const sector_t sector = s->block * BLOCK_SECTORS;
  unsigned char data[BLOCK_SECTORS][SECTOR];
  struct dm_mirror_client client;
  struct volume_outcome outcome;

  if (s->busy == world.n_servers || world.line.readonly) /* nbdkit refuses that */
    return;
  s->busy = world.n_servers;
  for (unsigned int i = 0; i < BLOCK_SECTORS; i++)
    sim_encode (data[i], value, sector + i);
  const unsigned int heard = world.losses_heard;

  dm_mirror_client_init (volume_mirror (world.volume), &client);
  sim_trace ("client: writes %u to block %u", value, s->block);
  const bool ok =
    volume_io_write (world.volume, DM_IO_WRITE, 0, data, sector, BLOCK_SECTORS, &outcome) &&
    (!flush || volume_io_flush (world.volume, &client, &outcome));

  sim_trace ("client: %u is %s", value, !ok ? "REFUSED" : flush ? "flushed" : "written");
  if (!ok && heard == world.losses && !world.troubled && !oracle_is_in_doubt ())
    sim_fail ("a write fails, although nothing has happened to a file that is served");
  if (!ok)
    world.losses_heard = world.losses;
  if (ok && flush)
    s->flushed = value;
  s->busy = 0;
}

void
client_write_and_flush (void)
{
  write_spot (&spots[pick (0, SPOTS - 1)], true);
}

void *
client_run (void *unused)
{
  for (unsigned int n = pick (1, 4); n > 0; n--) {
    struct spot *s = &spots[pick (0, SPOTS - 1)];

    sim_sleep (pick (0, chance (90) ? 300 : 20000) * UINT64_C (1000));
    if (chance (25))
      read_spot (s);
    else
      write_spot (s, chance (80));
  }
  return NULL;
}
