/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Legs are removed, replaced and renamed in the log: each of these happens as a whole or not at all,
 * whenever the power goes.
 */

#include <config.h>

#include "log-changes.h"
#include "log-fixture.h"

static void
assert_names (struct dm_log *log, unsigned int leg, const char *name,
              const char *id, const char *identity)
{
  struct dm_log_leg info;

  dm_log_get_leg (log, leg, &info);
  g_assert_cmpstr (info.name, ==, name);
  g_assert_cmpstr (info.id, ==, id);
  g_assert_cmpstr (info.identity, ==, identity);
}

static unsigned int
number_of (struct dm_log *log, unsigned int leg)
{
  struct dm_log_leg info;

  dm_log_get_leg (log, leg, &info);
  return info.number;
}

/* Load the log from all copies, and start it with all legs but those that are not in sync. */
static void
restart (struct logs *f)
{
  logs_load (f, (1U << f->n) - 1);
  g_assert_cmpint (dm_log_start (f->log, legs_out_of_sync (f->log), 0), ==, 0);
}

/* The power goes after N operations on the copies in CHANGE.  Afterwards the log is loaded.  Returns
 * false if there were not so many.
 */
static bool
cut (struct logs *f, unsigned int n, int (*change) (struct dm_log *log))
{
  bool gone;
  unsigned int i;
  int r;

  mock_power_off_after (n);
  r = change (f->log);
  gone = mock_power_is_off ();
  g_assert_true (gone || r == 0);
  mock_power_on ();
  for (i = 0; i < f->n; i++) {
    copy_mend (f, i);
    mock_power_cut (f->where[i].bdev, n);
  }
  log_lines_clear ();
  restart (f);
  return gone;
}

/*----------------------------------------------------------------------
 * Removing
 */

static bool
has_text (struct logs *f, unsigned int copy, unsigned int block, const char *text)
{
  return memmem (copy_block (f, copy, block), LOG_BLOCK, text, strlen (text)) != NULL;
}

/* A leg was being added when the power went, and only one copy has its description.  Then another is
 * added without that copy: this one counts.
 */
static void
test_add_again (void)
{
  struct dm_log_leg leg;
  unsigned int has;
  struct logs f;

  logs_make (&f, 2);
  mock_power_off_after (1);     /* the descriptions are written first */
  g_assert_cmpint (leg_add (f.log, "/lost", VOLUME), ==, LEGS);
  mock_power_on ();
  copy_mend (&f, 0);
  copy_mend (&f, 1);
  log_lines_clear ();
  for (has = 0; !has_text (&f, has, LEG_BLOCK (LEGS), "/lost"); has++)
    g_assert_cmpuint (has, <, 1);
  logs_restart (&f, 2 >> has);
  g_assert_cmpint (leg_add (f.log, "/found", VOLUME), ==, LEGS);
  if (has == 1) {               /* it is looked at first */
    f.copies[2] = f.copies[0];
    f.copies[0] = f.copies[1];
    f.copies[1] = f.copies[2];
  }
  logs_load (&f, 3);
  dm_log_get_leg (f.log, LEGS, &leg);
  g_assert_cmpstr (leg.id, ==, "/found");
  logs_close (&f);
}

/* Old writes may still land on the leg that is removed.  That keeps no chunk dirty. */
static void
test_remove_doubtful (void)
{
  struct logs f;

  logs_make (&f, 1);
  chunk_write (f.log, 3);
  dm_log_doubt (f.log, 1, 3 * CHUNK, CHUNK);
  chunks_clean (f.log);
  g_assert_true (chunk_is_dirty (f.log, 3));
  g_assert_cmpint (commit_drop (f.log, 1 << 1), ==, 0);
  g_assert_cmpint (dm_log_remove_leg (f.log, 1), ==, 0);
  chunks_clean (f.log);
  g_assert_false (chunk_is_dirty (f.log, 3));
  logs_close (&f);
}

/* The number of a leg that was removed is free at once, its slot after the next start.  The leg that
 * gets the slot has nothing of the old one.
 */
static void
test_remove (void)
{
  struct logs f;

  logs_make (&f, 2);
  g_assert_cmpint (commit_drop (f.log, 1 << 1), ==, 0);
  g_assert_cmpint (dm_log_remove_leg (f.log, 1), ==, 0);
  g_assert_cmpint (recorded_state (f.log, 1), ==, DM_LOG_VACANT);
  g_assert_cmpint (leg_add (f.log, "/d.img", 7), ==, 3);
  g_assert_cmpuint (number_of (f.log, 3), ==, 1);
  chunk_write (f.log, 5);
  chunks_clean (f.log);

  restart (&f);
  g_assert_cmpint (recorded_state (f.log, 1), ==, DM_LOG_VACANT);
  assert_names (f.log, 3, NULL, "/d.img", NULL);
  g_assert_cmpuint (number_of (f.log, 3), ==, 1);
  g_assert_cmpint (leg_add (f.log, "/e.img", 8), ==, 1);
  g_assert_cmpuint (number_of (f.log, 1), ==, 3);
  g_assert_cmpuint (dm_log_out_of_sync (f.log, 1), ==, CHUNKS);
  restart (&f);
  assert_names (f.log, 1, NULL, "/e.img", NULL);
  assert_names (f.log, 0, NULL, "/a.img", NULL);
  g_assert_cmpuint (dm_log_out_of_sync (f.log, 1), ==, CHUNKS);
  logs_close (&f);
}

static int
remove_1 (struct dm_log *log)
{
  int r = commit_drop (log, 1 << 1);

  return r < 0 ? r : dm_log_remove_leg (log, 1);
}

static void
test_remove_cut (void)
{
  unsigned int n, removed = 0;
  enum dm_log_state state;
  bool gone = true;
  struct logs f;

  for (n = 0; gone; n++) {
    logs_make (&f, 2);
    gone = cut (&f, n, remove_1);
    state = recorded_state (f.log, 1);
    removed += state == DM_LOG_VACANT;
    g_assert_true (gone || state == DM_LOG_VACANT);
    assert_names (f.log, 0, NULL, "/a.img", NULL);
    assert_names (f.log, 2, NULL, "/c.img", NULL);
    if (state != DM_LOG_VACANT)
      assert_names (f.log, 1, NULL, "/b.img", NULL);
    logs_close (&f);
  }
  g_assert_cmpuint (n, >, 4);
  g_assert_cmpuint (removed, >, 1);
}

/* No copy can be written: the leg is still there, also when one can be written again. */
static void
test_remove_dead (void)
{
  struct logs f;

  logs_make (&f, 1);
  g_assert_cmpint (commit_drop (f.log, 1 << 1), ==, 0);
  copy_fail (&f, 0, MOCK_WRITE);
  g_assert_cmpint (dm_log_remove_leg (f.log, 1), ==, -EIO);
  g_assert_cmpint (dm_log_remove_leg (f.log, 1), ==, -EIO);
  g_assert_cmpint (recorded_state (f.log, 1), ==, DM_LOG_OUT_OF_SYNC);
  copy_mend (&f, 0);
  g_assert_true (dm_log_restore (f.log));
  log_lines_clear ();
  restart (&f);
  g_assert_cmpint (recorded_state (f.log, 1), ==, DM_LOG_OUT_OF_SYNC);
  assert_names (f.log, 1, NULL, "/b.img", NULL);
  logs_close (&f);
}

/*----------------------------------------------------------------------
 * Replacing
 */

/* Add a leg that replaces leg 1, and bring it in sync. */
static void
add_successor (struct logs *f)
{
  const struct dm_log_leg leg = { .id = (char *) "/d.img", .sectors = 9 };

  logs_make (f, 2);
  g_assert_cmpint (dm_log_add_leg (f->log, &leg, 1), ==, 3);
  g_assert_cmpint (commit_recover (f->log, 3, NULL), ==, 0);
  dm_log_copied (f->log, 3, 0, CHUNKS);
  g_assert_cmpint (commit_join (f->log, 3, NULL), ==, 0);
}

/* In one step leg 1 is gone and the new one has its number. */
static void
test_replace_cut (void)
{
  struct dm_log_leg info;
  unsigned int n;
  bool gone = true;
  struct logs f;

  for (n = 0; gone; n++) {
    add_successor (&f);
    gone = cut (&f, n, remove_1);
    dm_log_get_leg (f.log, 3, &info);
    g_assert_cmpint (info.state, ==, DM_LOG_IN_SYNC);
    g_assert_cmpstr (info.id, ==, "/d.img");
    if (recorded_state (f.log, 1) == DM_LOG_VACANT) {
      g_assert_cmpuint (info.number, ==, 1);
      g_assert_cmpint (info.replaces, ==, -1);
    }
    else {
      g_assert_true (gone);
      g_assert_cmpuint (info.number, ==, 3);
      g_assert_cmpint (info.replaces, ==, 1);
      g_assert_cmpuint (number_of (f.log, 1), ==, 1);
    }
    logs_close (&f);
  }
  g_assert_cmpuint (n, >, 4);
}

/* Leg 1 is in sync but for chunk 5, and its data is at another place now. */
static void
add_to_move (struct logs *f)
{
  const struct dm_log_leg leg = { .id = (char *) "/moved/b.img", .sectors = 9 };

  logs_make (f, 2);
  g_assert_cmpint (commit_drop (f->log, 1 << 1), ==, 0);
  chunk_write (f->log, 5);
  chunks_clean (f->log);
  g_assert_cmpint (dm_log_add_leg (f->log, &leg, 1), ==, 3);
}

static int
take_over (struct dm_log *log)
{
  return dm_log_take_over (log, 3, 1);
}

/* There is one leg with this number, and chunk 5 is never taken for one that it has. */
static void
test_move_cut (void)
{
  unsigned int n, moved = 0;
  bool gone = true, has;
  struct logs f;

  for (n = 0; gone; n++) {
    add_to_move (&f);
    gone = cut (&f, n, take_over);
    has = recorded_state (f.log, 1) == DM_LOG_VACANT;
    g_assert_true (has || gone);
    moved += has;
    g_assert_cmpuint (number_of (f.log, has ? 3 : 1), ==, 1);
    g_assert_cmpint (recorded_state (f.log, 3), ==, DM_LOG_OUT_OF_SYNC);
    g_assert_true (chunk_is_out_of_sync (f.log, 3, 5));
    if (!has)
      g_assert_cmpuint (dm_log_out_of_sync (f.log, 3), ==, CHUNKS);
    logs_close (&f);
  }
  g_assert_cmpuint (moved, >, 1);
  add_to_move (&f);
  g_assert_cmpint (take_over (f.log), ==, 0);
  g_assert_cmpuint (dm_log_out_of_sync (f.log, 3), ==, 1);
  g_assert_cmpint (dm_log_sync (f.log), ==, 0);
  chunks_clean (f.log);
  restart (&f);
  g_assert_cmpuint (dm_log_out_of_sync (f.log, 3), ==, 1);
  logs_close (&f);
}

/*----------------------------------------------------------------------
 * Renaming
 */

static int
rename_2 (struct dm_log *log)
{
  const struct dm_log_leg names = {
    .name = (char *) "disk", .id = (char *) "/moved/c.img", .identity = (char *) "inode 7",
  };

  return dm_log_rename (log, 2, &names);
}

/* A leg has all of its old names or all of its new ones, also if a copy is torn. */
static void
test_rename_cut (void)
{
  unsigned int n, renamed = 0;
  struct dm_log_leg info;
  bool gone = true;
  struct logs f;

  for (n = 0; gone; n++) {
    logs_make (&f, 1);
    g_assert_cmpint (rename_2 (f.log), ==, 0);
    g_assert_cmpint (dm_log_rename (f.log, 2, &(struct dm_log_leg) {
                                      .name = (char *) "old" }), ==, 0);
    gone = cut (&f, n, rename_2);
    dm_log_get_leg (f.log, 2, &info);
    renamed += strcmp (info.name, "disk") == 0;
    if (strcmp (info.name, "disk") != 0)
      g_assert_cmpstr (info.name, ==, "old");
    assert_names (f.log, 2, info.name, "/moved/c.img", "inode 7");
    g_assert_true (gone || strcmp (info.name, "disk") == 0);
    logs_close (&f);
  }
  g_assert_cmpuint (n, >, 1);
  g_assert_cmpuint (renamed, >=, 1);
}

/* Before the start nothing is written.  The start records the names. */
static void
test_rename_before_start (void)
{
  struct logs f;

  logs_make (&f, 2);
  logs_load (&f, 3);
  logs_clear_traces (&f);
  g_assert_cmpint (rename_2 (f.log), ==, 0);
  logs_assert_trace (&f, "");
  g_assert_cmpint (dm_log_start (f.log, 0, 0), ==, 0);
  logs_load (&f, 3);
  assert_names (f.log, 2, "disk", "/moved/c.img", "inode 7");
  logs_close (&f);
}

/* A start that heals the description of a leg and renames the leg ends before its superblock. */
static void
test_rename_unfinished_start (void)
{
  const struct mock_fault fault = {
    .ops = MOCK_WRITE, .length = LOG_LABEL_AT * LOG_BLOCK, .error = EIO,
  };
  struct logs f;

  logs_make (&f, 2);
  copy_block (&f, 1, LEG_BLOCK (2))[1000] ^= 1;
  logs_load (&f, 3);
  g_assert_cmpint (rename_2 (f.log), ==, 0);
  for (unsigned int i = 0; i < 2; i++)
    mock_fault (f.where[i].bdev, &fault);
  g_assert_cmpint (dm_log_start (f.log, 0, 0), <, 0);
  for (unsigned int i = 0; i < 2; i++)
    mock_clear_faults (f.where[i].bdev);
  logs_load (&f, 3);
  assert_names (f.log, 2, NULL, "/c.img", NULL);
  log_lines_clear ();
  logs_close (&f);
}

/* Names that are too long, and a log without room for another description, change nothing. */
static void
test_rename_refused (void)
{
  g_autofree char *longest = g_strnfill (DM_LOG_MAX_ID, 'x');
  g_autofree char *too_long = g_strnfill (DM_LOG_MAX_NAME + 1, 'y');
  const struct dm_log_leg place = { .id = longest }, name = { .name = too_long };
  unsigned int i;
  struct logs f;

  logs_make (&f, 1);
  too_long[DM_LOG_MAX_NAME] = '\0';
  g_assert_cmpint (dm_log_rename (f.log, 0, &name), ==, 0);
  g_assert_cmpint (dm_log_rename (f.log, 0, &place), ==, 0);
  restart (&f);
  assert_names (f.log, 0, too_long, longest, NULL);
  too_long[DM_LOG_MAX_NAME] = 'y';
  g_assert_cmpint (dm_log_rename (f.log, 1, &name), ==, -ENAMETOOLONG);
  for (i = LEGS; i < 64; i++)
    g_assert_cmpint (leg_add (f.log, "/x.img", 1), ==, i);
  g_assert_cmpint (rename_2 (f.log), ==, -ENOSPC);
  restart (&f);
  assert_names (f.log, 2, NULL, "/c.img", NULL);
  logs_close (&f);
}

int
main (int argc, char *argv[])
{
  test_init (&argc, &argv);
  log_lines_keep ();
  g_test_add_func ("/log-slots/add/again", test_add_again);
  g_test_add_func ("/log-slots/remove", test_remove);
  g_test_add_func ("/log-slots/remove/doubtful", test_remove_doubtful);
  g_test_add_func ("/log-slots/remove/cut", test_remove_cut);
  g_test_add_func ("/log-slots/remove/dead", test_remove_dead);
  g_test_add_func ("/log-slots/replace/cut", test_replace_cut);
  g_test_add_func ("/log-slots/move/cut", test_move_cut);
  g_test_add_func ("/log-slots/rename/cut", test_rename_cut);
  g_test_add_func ("/log-slots/rename/before-start", test_rename_before_start);
  g_test_add_func ("/log-slots/rename/unfinished-start", test_rename_unfinished_start);
  g_test_add_func ("/log-slots/rename/refused", test_rename_refused);
  return g_test_run ();
}
