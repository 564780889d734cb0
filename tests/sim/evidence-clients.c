/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Clients read, write and flush, and tell the oracle. */

#include <config.h>

#include <glib.h>

#include "evidence.h"

#define MAX_REQUEST (3 * BLOCK_SECTORS)

void
client_pause (void)
{
  const uint64_t longest = chance (history.pace) ? 6 * NSEC_PER_SEC : 200000;

  sim_sleep (sim_next (&sim_plan) % longest);
}

static struct request
pick_range (unsigned int partial_percent)
{
  struct request r = { .sector = disk_pick_block () * BLOCK_SECTORS, .count = BLOCK_SECTORS };

  if (chance (partial_percent)) {
    r.sector += pick (0, BLOCK_SECTORS - 1);
    r.count = chance (70) ? pick (1, 3) : pick (4, MAX_REQUEST);
  }
  else if (chance (20))
    r.count *= pick (2, MAX_REQUEST / BLOCK_SECTORS);
  r.count = MIN (r.count, history.blocks * BLOCK_SECTORS - r.sector);
  return r;
}

static bool
read_range (struct request r)
{
  g_autofree unsigned char *data = g_malloc (r.count * SECTOR);
  sim_value values[MAX_SECTORS];
  struct volume_outcome outcome;

  sim_trace ("client: read %u+%u", r.sector, r.count);
  oracle_read_begin (&r);
  const bool ok = volume_io_read (history.volume, data, r.sector, r.count, &outcome);

  for (uint32_t i = 0; ok && i < r.count; i++)
    values[i] = sim_value_of (data + i * SECTOR);
  sim_trace ("client: read %u+%u: %s %u", r.sector, r.count, ok ? "done" : "FAILED",
             ok ? values[0] : 0);
  if (!ok)
    status_look ();
  oracle_read_end (&r, ok ? values : NULL);
  return ok;
}

void
client_read_all (void)
{
  if (read_range ((struct request){ .count = history.blocks * BLOCK_SECTORS }))
    return;
  for (uint32_t b = 0; b < history.blocks; b++)
    read_range ((struct request){ .sector = b * BLOCK_SECTORS, .count = BLOCK_SECTORS });
}

static void
write_range (struct request r)
{
  const bool partial = r.sector % BLOCK_SECTORS != 0 || r.count % BLOCK_SECTORS != 0;
  const bool zero = chance (15), fua = chance (25);
  const unsigned int flags = (fua ? DM_IO_FUA : 0) | (zero && chance (30) ? DM_IO_NO_UNMAP : 0);
  unsigned char data[MAX_REQUEST * SECTOR];
  struct volume_outcome outcome;

  if (contents_is_being_written (r.sector, r.count))
    return;
  if (partial)
    sim_count (EV_PARTIAL_WRITE);
  r.value = zero ? 0 : MAX_BLOCKS + tick ();
  for (uint32_t i = 0; i < r.count; i++)
    sim_encode (data + i * SECTOR, r.value, r.sector + i);
  sim_trace ("client: write %u+%u = %u%s", r.sector, r.count, r.value, fua ? " FUA" : "");
  oracle_write_begin (&r);
  const bool ok = volume_io_write (history.volume, zero ? DM_IO_WRITE_ZEROES : DM_IO_WRITE, flags,
                                   zero ? NULL : data, r.sector, r.count, &outcome);

  sim_trace ("client: write %u+%u: %s", r.sector, r.count, ok ? "done" : "FAILED");
  if (!ok && !history.troubled && !(partial && history.lied))
    sim_fail ("a write of %u+%u fails, although all disks work", r.sector, r.count);
  oracle_write_end (&r, ok, fua);
}

static void
flush (struct dm_mirror_client *client)
{
  const uint32_t begun = tick ();
  struct volume_outcome outcome;

  sim_trace ("client: flush");
  const bool ok = volume_io_flush (history.volume, client, &outcome);

  sim_trace ("client: flush: %s", ok ? "done" : "FAILED");
  if (ok)
    contents_flushed (begun);
  else if (!history.troubled)
    sim_fail ("a flush fails, although all disks work");
}

void *
client_run (void *unused)
{
  struct dm_mirror_client client;

  dm_mirror_client_init (volume_mirror (history.volume), &client);
  for (unsigned int n = pick (1, 8); n > 0; n--) {
    const unsigned int kind = pick (0, 9);

    client_pause ();
    if (kind < 4)
      read_range (pick_range (10));
    else if (kind < 9)
      write_range (pick_range (25));
    if (kind >= 7)
      flush (&client);
  }
  return NULL;
}
