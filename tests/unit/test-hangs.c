/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Which of two devices that stand in for each other is abandoned (P2). */

#include <config.h>

#include <glib.h>

#include "base/clock.h"
#include "block-device/hangs.h"

#define TIMEOUT (2 * NSEC_PER_SEC)

struct device {
  struct block_device bdev;
  struct bdev_silence stall;
  bool is_excused;
};

static struct bdev_silence
stall_time (struct block_device *bdev, uint64_t timeout)
{
  return ((struct device *)bdev)->stall;
}

static void
excuse (struct block_device *bdev)
{
  ((struct device *)bdev)->is_excused = true;
}

static void
give_up (struct block_device *bdev)
{
  g_assert_not_reached (); /* only the caller of hangs_find abandons a device */
}

static const struct bdev_ops ops = { .silence = stall_time, .excuse = excuse, .give_up = give_up };

/* Device 0 is on medium 1 and beyond its timeout.  Device 1 is idle. */
static bool
is_abandoned (uint64_t other_medium, uint64_t its_stall)
{
  struct device stalled = {
    .bdev.ops = &ops,
    .stall = { TIMEOUT, TIMEOUT, TIMEOUT, .is_busy = true, .medium = 1, .medium_age = TIMEOUT },
  };
  struct device idle = {
    .bdev.ops = &ops,
    .stall = { .timeout = TIMEOUT, .medium = other_medium, .medium_age = its_stall },
  };
  const struct hang_group group = { { &stalled.bdev, &idle.bdev }, .in_use = 3, .whole = 3 };
  const struct hang_verdict verdict =
    hangs_find (&(struct hang_watch){ .timeout = TIMEOUT }, &group);

  g_assert_cmphex (verdict.hung, ==, stalled.is_excused ? 0 : 1);
  return verdict.hung != 0;
}

static void
test_other_answers (void)
{
  g_assert_true (is_abandoned (2, 0));
}

/* As when all clients wait for the copy of the log on the disk of an idle leg. */
static void
test_both_media_stall (void)
{
  g_assert_false (is_abandoned (2, TIMEOUT));
}

/* A file of a network file system can hang while its neighbour answers. */
static void
test_one_medium (void)
{
  g_assert_true (is_abandoned (1, TIMEOUT));
}

int
main (int argc, char *argv[])
{
  g_test_init (&argc, &argv, NULL);
  g_test_add_func ("/hangs/other-answers", test_other_answers);
  g_test_add_func ("/hangs/both-media-stall", test_both_media_stall);
  g_test_add_func ("/hangs/one-medium", test_one_medium);
  return g_test_run ();
}
