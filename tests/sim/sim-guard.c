/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The guards of simulated files, in histories with hangs (P2).  The library's own rule says when
 * one is given up; sim-io.c leaves its operations behind, and lets threads be caught.
 */

#include <config.h>

#include <glib.h>

#include "block-device/file/guard.h"
#include "sim.h"

struct guard_deputy *
guard_set_deputy (struct guard_deputy *deputy)
{
  struct guard_deputy *former = *sim_local ();

  *sim_local () = deputy;
  return former;
}

/* A leg, a copy of the log and checksums with the same number are on one disk. */
static bool
neighbour_hangs (const struct sim_device *dev)
{
  for (unsigned int i = 0; i < sim_num_devices; i++)
    if (sim_devices[i]->number == dev->number && sim_devices[i]->hangs &&
        sim_io_oldest (sim_devices[i]) != SIM_NEVER)
      return true;
  return false;
}

static struct bdev_silence
silence (struct block_device *bdev, uint64_t timeout)
{
  struct sim_device *dev = sim_device_of (bdev);
  const uint64_t since = MIN (sim_io_oldest (dev), sim_now);
  const uint64_t unexcused = sim_now - MAX (since, dev->excused_at);

  dev->hangs = unexcused >= timeout;
  return (struct bdev_silence){ sim_now - since, unexcused, timeout,
                                sim_io_oldest (dev) != SIM_NEVER, neighbour_hangs (dev) };
}

static void
excuse (struct block_device *bdev)
{
  sim_device_of (bdev)->excused_at = sim_now;
}

static void
give_up (struct block_device *bdev)
{
  struct sim_device *dev = sim_device_of (bdev);

  sim_trace ("%s: is given up", dev->name);
  bdev->given_up = dev->faulty = true;
  sim_io_leave_behind (dev);
  sim_after_give_up (dev);
}

void (*sim_after_give_up) (struct sim_device *dev);

void
guard_attach (struct block_device *bdev, unsigned int timeout)
{
  static const struct bdev_ops guarded = { .silence = silence,
                                           .excuse = excuse,
                                           .give_up = give_up };

  if (sim_with_hangs && bdev == &sim_device_of (bdev)->bdev) {
    bdev->ops = &guarded;
    sim_device_of (bdev)->excused_at = 0;
  }
}

/* The path of a simulated file always answers. */
bool
guard_path_hangs (const char *path, char **real)
{
  return false;
}

bool
guard_use_path (const char *path, const struct guard_task *task)
{
  task->run (task->data);
  return true;
}

bool
guard_use_device (struct block_device *bdev, const struct guard_task *task)
{
  task->run (task->data);
  return true;
}

/* Nothing hangs during a simulated start. */
struct patrol *
guard_patrol_begin (unsigned int timeout)
{
  return NULL;
}

void
guard_patrol_end (struct patrol *p)
{
}
