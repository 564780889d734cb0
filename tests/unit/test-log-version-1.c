/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Logs of format version 1 are read, and written in version 4 by the first start.  tests/data has the
 * first blocks of copies that commit 157d0a5 has made; the rest of them is zero.  In one chunks 7 and 9
 * are dirty, and leg 1 has missed them.
 */

#include <config.h>

#include "log-fixture.h"

/* A copy as it is in the file NAME. */
static void
open_old (struct logs *f, const char *name)
{
  g_autofree char *path = g_build_filename (TEST_DATA, name, NULL);
  g_autoptr (GError) error = NULL;
  g_autofree char *data = NULL;
  gsize length;

  if (!g_file_get_contents (path, &data, &length, &error))
    g_error ("%s", error->message);
  logs_open (f, 1, dm_log_copy_sectors (VOLUME, CHUNK));
  memcpy (mock_data (f->where[0].bdev), data, length);
}

static void
assert_legs (struct dm_log *log)
{
  static const char *const ids[] = { "/srv/a.img", "/srv/b.img", "nbd://host/c" };
  struct dm_log_leg leg;
  unsigned int i;

  g_assert_cmpuint (dm_log_num_legs (log), ==, 3);
  for (i = 0; i < 3; i++) {
    dm_log_get_leg (log, i, &leg);
    g_assert_cmpstr (leg.id, ==, ids[i]);
    g_assert_null (leg.identity);
    g_assert_cmpuint (leg.number, ==, i);
    g_assert_cmpint (leg.replaces, ==, -1);
    g_assert_cmpuint (leg.sectors, ==, VOLUME + i);
  }
}

/* CUT: after a power cut a torn block stands for more chunks than were written. */
static void
assert_dirty (struct dm_log *log, bool cut)
{
  uint64_t i;

  for (i = 0; i < CHUNKS; i++) {
    bool written = i == 7 || i == 9;

    g_assert_true (chunk_is_dirty (log, i) == written || (cut && !written));
    g_assert_true (chunk_is_out_of_sync (log, 1, i) == written || (cut && !written));
  }
  g_assert_cmpint (recorded_state (log, 1), ==, DM_LOG_OUT_OF_SYNC);
}

static void
test_clean (void)
{
  struct logs f;

  open_old (&f, "log-version-1-clean");
  f.log = NULL;
  logs_load (&f, 1);
  assert_legs (f.log);
  g_assert_false (dm_log_is_dirty (f.log));
  g_assert_cmpint (dm_log_start (f.log, 0, 0), ==, 0);
  log_lines_await_count ("*upgraded from format version 1 to 4: the older version of dmio*", 1);
  log_lines_clear ();
  logs_restart (&f, 1);
  g_assert_cmpuint (log_lines_count ("*older version of dmio*"), ==, 0);
  assert_legs (f.log);
  g_assert_cmpuint (copy_super (&f, 0).version, ==, 4);
  logs_close (&f);
}

/* The power goes at each moment of the first start: nothing is forgotten. */
static void
test_cut (void)
{
  const struct dm_log_leg names = { .name = (char *) "disk" };
  struct dm_log_leg leg;
  bool gone = true;
  struct logs f;
  unsigned int n;

  for (n = 0; gone; n++) {
    open_old (&f, "log-version-1-dirty");
    logs_load (&f, 1);
    assert_legs (f.log);
    assert_dirty (f.log, false);
    g_assert_cmpint (dm_log_rename (f.log, 0, &names), ==, 0);
    mock_power_off_after (n);
    dm_log_start (f.log, 1 << 1, 0);
    gone = mock_power_is_off ();
    mock_power_on ();
    mock_power_cut (f.where[0].bdev, n);
    log_lines_clear ();
    logs_load (&f, 1);
    assert_legs (f.log);
    assert_dirty (f.log, true);
    dm_log_get_leg (f.log, 0, &leg);
    g_assert_true (gone || g_strcmp0 (leg.name, "disk") == 0);
    logs_close (&f);
  }
  g_assert_cmpuint (n, >, 3);
}

int
main (int argc, char *argv[])
{
  test_init (&argc, &argv);
  log_lines_keep ();
  g_test_add_func ("/log-version-1/clean", test_clean);
  g_test_add_func ("/log-version-1/cut", test_cut);
  return g_test_run ();
}
