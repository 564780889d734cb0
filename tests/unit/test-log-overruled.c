/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The ranges where a read has overruled the stored checksums (E3). */

#include <config.h>

#include <errno.h>

#include "log-fixture.h"

static void
make_degraded (struct logs *f)
{
  logs_make (f, 2);
  dm_log_drop (f->log, 1UL << 2);
  g_assert_cmpint (dm_log_await_drops (f->log), ==, 0);
}

static void
test_exact_and_durable (void)
{
  const sector_t room = LOG_MAX_LEGS - LEGS;
  struct logs f;

  make_degraded (&f);
  for (sector_t i = 0; i < room; i++)
    g_assert_cmpint (dm_log_overrule (f.log, i * 32, 8), ==, 0);
  g_assert_cmpint (dm_log_overrule (f.log, room * 32, 8), ==, -ENOSPC);
  for (sector_t i = 0; i < room; i++) /* neighbours take no room */
    g_assert_cmpint (dm_log_overrule (f.log, i * 32 + 8, 8), ==, 0);
  for (unsigned int restarts = 0; restarts < 3; restarts++) {
    for (sector_t at = 0; at < VOLUME; at++)
      g_assert_cmpint (dm_log_is_overruled (f.log, at), ==, at < room * 32 && at % 32 < 16);
    logs_restart (&f, 3);
  }
  logs_close (&f);
}

static void
test_forgotten_when_whole (void)
{
  const struct bdev_stamp none = { .valid = false };
  struct logs f;

  make_degraded (&f);
  g_assert_cmpint (dm_log_overrule (f.log, 8, 8), ==, 0);
  dm_log_recover (f.log, 2, &none);
  g_assert_cmpint (dm_log_commit (f.log), ==, 0);
  g_assert_true (dm_log_is_overruled (f.log, 8));
  g_assert_true (dm_log_join (f.log, 2, &none));
  g_assert_cmpint (dm_log_commit (f.log), ==, 0);
  logs_load (&f, 3);
  g_assert_false (dm_log_is_overruled (f.log, 8));
  logs_close (&f);
}

int
main (int argc, char *argv[])
{
  test_init (&argc, &argv);
  log_lines_keep ();
  g_test_add_func ("/log-overruled/exact-and-durable", test_exact_and_durable);
  g_test_add_func ("/log-overruled/forgotten-when-whole", test_forgotten_when_whole);
  return g_test_run ();
}
