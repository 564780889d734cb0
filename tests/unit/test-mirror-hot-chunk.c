/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* A chunk that is written all the time never becomes clean.  What was flushed there has its
 * checksum after a power cut all the same (E4), so a leg that has dropped a write does not win.
 */

#include <config.h>

#include "volume.h"

#define BLOCK ((sector_t)DM_SUM_SECTORS)
#define OLD 1
#define NEW 2

static void
test_lost_write (struct volume *v, unsigned int leg)
{
  volume_again (v, 2, (sector_t)CHUNKS * CHUNK, CHUNK, 3, &volume_stamped);
  volume_with_sums (v, 1);
  volume_start (v);
  g_assert_true (volume_write (v, OLD, 0, CHUNK));
  volume_stop (v);
  volume_start (v);

  g_assert_true (volume_write_fua (v, NEW, 5 * BLOCK, BLOCK));
  leg_set (v, leg, OLD, 5 * BLOCK, BLOCK);
  for (unsigned int i = 0; i < 80; i++) {
    g_assert_true (volume_write (v, 3, 0, BLOCK));
    g_assert_true (volume_flush (v));
    g_usleep (G_USEC_PER_SEC / 2);
  }
  volume_crash (v, leg);

  volume_start (v);
  volume_await_in_sync (v);
  g_assert_cmpint (volume_read (v, 5 * BLOCK), ==, NEW);
  volume_assert_alike (v, 3);
}

static const struct volume_test tests[] = {
  { "first-leg", test_lost_write, 0, &volume_plain },
  { "second-leg", test_lost_write, 1, &volume_plain },
};

int
main (int argc, char *argv[])
{
  test_init (&argc, &argv);
  VOLUME_ADD_TESTS ("/mirror-hot-chunk", tests);
  return g_test_run ();
}
