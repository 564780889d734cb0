/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* A window on the device of a copy of the log, as the checksums have it: it stays within its range,
 * and hears of every loss of writes, also if the log has revived the device meanwhile.
 */

#include <config.h>

#include <errno.h>
#include <string.h>

#include "dm-io/window.h"
#include "log-fixture.h"

#define AT 2048 /* sectors: behind the log */
#define COUNT 16

static struct block_device *
make (struct logs *f, unsigned int copies)
{
  g_autofree char *error = NULL;

  logs_open (f, copies, AT + 4 * COUNT);
  f->log = logs_new (copies, f->copies, LEGS, all_in_sync, &error);
  g_assert_cmpstr (error, ==, NULL);
  g_assert_cmpint (dm_log_start (f->log, 0, 0), ==, 0);
  return window_open (&(struct io_region){ f->where[0].bdev, AT, COUNT });
}

static void
end (struct logs *f, struct block_device *window)
{
  dm_bdev_close (window);
  log_lines_clear ();
  logs_close (f);
}

/* E4, E5: the checksums prefer a local copy, and wait for a server that is away. */
static void
test_place (void)
{
  struct logs f;
  struct block_device *window = make (&f, 1), *parent = f.where[0].bdev;

  g_assert_false (bdev_is_on_server (window) || bdev_is_away (window));
  parent->late = 1;
  parent->offline = true;
  g_assert_true (bdev_is_on_server (window) && bdev_is_away (window));
  parent->late = 0;
  parent->offline = false;
  end (&f, window);
}

/* Of one sector. */
static int
request (struct block_device *window, enum dm_io_op op, sector_t sector)
{
  unsigned char data[DM_IO_SECTOR_SIZE];
  const struct dm_io_request request = {
    .op = op,
    .mem = { .type = DM_IO_VM, .length = sizeof data, .ptr.vm = memset (data, 1, sizeof data) },
  };

  return dm_io (&request, 1, &(struct io_region){ window, sector, 1 }, NULL);
}

static void
test_range (void)
{
  struct logs f;
  struct block_device *window = make (&f, 1);
  const unsigned char *behind =
    mock_data (f.where[0].bdev) + (size_t)(AT + COUNT) * DM_IO_SECTOR_SIZE;

  g_assert_cmpint (request (window, DM_IO_WRITE, COUNT - 1), ==, 0);
  g_assert_cmpint (request (window, DM_IO_WRITE, COUNT), ==, -EIO);
  g_assert_cmpuint (behind[-1], ==, 1);
  g_assert_cmpuint (behind[0], ==, 0);
  g_assert_cmpint (request (window, DM_IO_WRITE_ZEROES, COUNT - 1), ==, 0);
  g_assert_cmpuint (behind[-1], ==, 0);
  window_enlarge (window, COUNT + 1);
  g_assert_cmpint (request (window, DM_IO_WRITE, COUNT), ==, 0);
  g_assert_cmpuint (behind[0], ==, 1);
  end (&f, window);
}

/* The device loses a write of the window, and only the log sees it fail. */
static void
test_loss (void)
{
  struct logs f;
  struct block_device *window = make (&f, 2);
  unsigned long absent;

  g_assert_cmpint (request (window, DM_IO_WRITE, 0), ==, 0);
  mock_set_failed (f.where[0].bdev, true);
  g_assert_cmpint (dm_log_begin (f.log, 0, 1, &absent), ==, 0);
  g_assert_true (dm_log_restore (f.log));
  bdev_flush_again (window); /* its user has not been told yet */
  g_assert_cmpint (request (window, DM_IO_READ, 0), ==, -EIO);
  bdev_flush_again (window);
  g_assert_cmpint (request (window, DM_IO_FLUSH, 0), ==, -EIO);
  g_assert_cmpint (request (window, DM_IO_WRITE, 0), ==, -EIO);
  bdev_flush_again (window);
  g_assert_cmpint (request (window, DM_IO_WRITE, 0), ==, 0);
  g_assert_cmpint (request (window, DM_IO_FLUSH, 0), ==, 0);
  end (&f, window);
}

/* The device fails, and only the window sees that: the log has nothing to commit. */
static void
test_mend_device (void)
{
  for (unsigned int copies = 1; copies <= 2; copies++) {
    struct logs f;
    struct block_device *window = make (&f, copies);

    mock_set_failed (f.where[0].bdev, true);
    g_assert_cmpint (request (window, DM_IO_WRITE, 0), ==, -EIO);
    g_assert_false (dm_log_restore (f.log));
    dm_log_mend_copy (f.log, f.where[0].bdev);
    g_assert_true (dm_log_restore (f.log));
    bdev_flush_again (window);
    g_assert_cmpint (request (window, DM_IO_WRITE, 0), ==, 0);
    end (&f, window);
  }
}

/* The connection to a server ends with writes of the window unflushed, and nobody writes again. */
static void
test_idle_loss (void)
{
  for (unsigned int copies = 1; copies <= 2; copies++) {
    struct logs f;
    struct block_device *window = make (&f, copies);

    f.where[0].bdev->late = 1;
    mock_set_failed (f.where[0].bdev, true);
    dm_log_look_after (f.log);
    g_assert_false (bdev_is_away (f.where[0].bdev));
    g_assert_cmpuint (copies_in_use (f.log), ==, copies);
    g_assert_cmpint (request (window, DM_IO_FLUSH, 0), ==, -EIO);
    end (&f, window);
  }
}

/* No copy can be added while the last is away, and that is said. */
static void
test_add_while_away (void)
{
  static const struct mock_options plain = { 0 };
  struct dm_log_copy added = { .name = "added", .place = "/added" };
  struct logs f;
  struct block_device *window = make (&f, 1);

  mock_set_failed (f.where[0].bdev, true);
  open_mocks (&added.region, 1, AT, &plain);
  dm_log_add_copy (f.log, &added);
  for (unsigned int tries = 1; tries <= 2; tries++) { /* the first finds out that it is away */
    g_assert_false (dm_log_restore_copy (f.log, added.region.bdev));
    g_assert_cmpuint (log_lines_count ("*added: *until*is back*"), ==, tries);
  }
  end (&f, window);
  mock_close (added.region.bdev);
}

/* One flush fails, and only the window sees that. */
static void
test_mend_flush (void)
{
  struct logs f;
  struct block_device *window = make (&f, 1);

  copy_fail (&f, 0, MOCK_FLUSH);
  g_assert_cmpint (request (window, DM_IO_FLUSH, 0), ==, -EIO);
  mock_clear_faults (f.where[0].bdev);
  bdev_flush_again (window);
  g_assert_cmpint (request (window, DM_IO_FLUSH, 0), ==, -EIO);
  dm_log_mend_copy (f.log, f.where[0].bdev);
  bdev_flush_again (window);
  g_assert_cmpint (request (window, DM_IO_FLUSH, 0), ==, 0);
  g_assert_cmpuint (copies_in_use (f.log), ==, 1);
  end (&f, window);
}

int
main (int argc, char *argv[])
{
  test_init (&argc, &argv);
  log_lines_keep ();
  g_test_add_func ("/log-window/range", test_range);
  g_test_add_func ("/log-window/place", test_place);
  g_test_add_func ("/log-window/loss", test_loss);
  g_test_add_func ("/log-window/mend-device", test_mend_device);
  g_test_add_func ("/log-window/idle-loss", test_idle_loss);
  g_test_add_func ("/log-window/add-while-away", test_add_while_away);
  g_test_add_func ("/log-window/mend-flush", test_mend_flush);
  return g_test_run ();
}
