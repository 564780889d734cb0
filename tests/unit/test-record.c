/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The record of a volume: its text, its room, and its retired replicas. */

#include <config.h>

#include <stdio.h>
#include <string.h>
#include <sys/wait.h>

#include "config/params.h"
#include "config/record-room.h"
#include "config/retired.h"
#include "dm-log/log-format.h"

static void
assert_text (const struct record *record, const char *expected)
{
  g_autofree char *text = record_format (record);

  g_assert_cmpstr (text, ==, expected);
  g_assert_cmpuint (record_length (record), ==, strlen (expected));
}

static void
test_text (void)
{
  g_autoptr (Record) record =
    record_parse ("later=\\q\nspare-after=5\nspare=/\\141\\n\nname=a\nspare\n");
  const char *name = record_get (record, RECORD_NAME);

  record_set (record, RECORD_NAME, "b\n");
  record_set (record, RECORD_SPARE_AFTER, "5");
  record_forget_identities (record, RECORD_SPARE);
  record_set_identity (record, RECORD_SPARE, "", "x");
  assert_text (
    record, "later=\\q\nspare-after=5\nspare=/\\141\\n\nspare\nname=b\\n\nspare-d41d8cd98f00=x\n");
  g_assert_cmpstr (name, ==, "a");

  g_auto (GStrv) spares = record_values (record, RECORD_SPARE);
  g_assert_cmpstrv (spares, ((const char *[]){ "/a\n", NULL }));
  for (unsigned int i = 0; params_setting (i) != NULL; i++)
    g_assert_cmpint (record_key_of (params_setting (i)), !=, RECORD_UNKNOWN);
}

static uint32_t
number_at (const char *block, size_t offset)
{
  uint32_t number;

  memcpy (&number, block + offset, sizeof number);
  return GUINT32_FROM_LE (number);
}

static void
check_stored (const char *text)
{
  g_autoptr (Record) record = record_parse (text), copy = record_copy (record);
  g_autoptr (Record) rebuilt = record_copy (record);

  assert_text (copy, text);
  g_assert_cmpuint (record_length_of (record, RECORD_UNKNOWN), ==, 0);
  for (unsigned int key = RECORD_UNKNOWN + 1; key < RECORD_KEYS; key++) {
    g_auto (GStrv) values = record_values (record, key);

    record_remove (rebuilt, key, NULL);
    for (char **value = values; *value != NULL; value++)
      record_add (rebuilt, key, *value);
  }
  g_assert_true (record_is_equivalent (rebuilt, record));
}

/* The blocks of a file begin at multiples of 512 in the archive.  See dmio-log(5) for the rest. */
static void
test_stored (const void *release)
{
  g_autofree char *path = g_strdup_printf ("%s/compat/stored-%s.tar.xz", g_getenv ("srcdir") ?: ".",
                                           (const char *)release);
  const char *argv[] = { "xz", "-dc", path, NULL };
  char block[LOG_BLOCK];
  unsigned int found = 0;
  int fd, status;
  GPid pid;

  g_assert_true (g_spawn_async_with_pipes (NULL, (char **)argv, NULL,
                                           G_SPAWN_SEARCH_PATH | G_SPAWN_DO_NOT_REAP_CHILD, NULL,
                                           NULL, &pid, NULL, &fd, NULL, NULL));

  FILE *archive = fdopen (fd, "r");
  while (fread (block, 512, 1, archive) == 1) {
    if (memcmp (block, "DMIO LOG", 8) != 0 || number_at (block, 12) != 4 ||
        number_at (block, 40) != LOG_RECORD)
      continue;

    const size_t length = number_at (block, 64), more = (76 + length - 1) / 512;
    g_assert_cmpuint (length, <=, DM_LOG_MAX_ID);
    g_assert_cmpuint (fread (block + 512, 512, more, archive), ==, more);
    block[76 + length] = '\0';
    check_stored (block + 76);
    found++;
  }
  fclose (archive);
  g_assert_cmpint (waitpid (pid, &status, 0), ==, pid);
  g_assert_cmpint (status, ==, 0);
  g_test_message ("%u records", found);
  g_assert_cmpuint (found, >, 10);
}

/* Make the record so many bytes too long, and return how many losses that has taken. */
static unsigned int
overfill (struct record *record, const struct record *present, size_t bytes)
{
  g_autoptr (Record) old = record_copy (record);

  record_set (record, RECORD_ROLLBACK, "");

  g_autofree char *filler = g_strnfill (DM_LOG_MAX_ID + bytes - record_length (record), 'x');
  record_set (record, RECORD_ROLLBACK, filler);
  g_assert_true (record_room_check (record, old, NULL));

  g_auto (GStrv) losses = record_room_make (record, old, present);
  g_assert_cmpuint (record_length (record), <=, DM_LOG_MAX_ID);
  return g_strv_length (losses);
}

static void
test_giving_way (void)
{
  g_autoptr (Record) record = record_parse ("backup=1 1 /old\nbackup=2 1 /new\n"),
                     present = record_new ();

  for (char id[] = "a"; *id <= 'r'; ++*id)
    record_add_location (record, id);
  record_add_location (present, "q");
  retired_add (record, "nbd://north", 1);
  retired_add (record, "nbd://south", 1);
  g_assert_cmpuint (overfill (record, present, 0), ==, 0);
  g_assert_cmpuint (overfill (record, present, 1), ==, 1);
  g_assert_cmpstr (record_get (record, RECORD_RETIRED), ==, "2 nbd://south");
  g_assert_cmpuint (overfill (record, present, 30), ==, 2);
  g_assert_false (record_has_location (record, "r"));
  g_assert_cmpuint (overfill (record, present, 1), ==, 1);
  g_assert_cmpstr (record_get (record, RECORD_BACKUP), ==, "2 1 /new");
  g_assert_true (record_has_location (record, "p") && record_has_location (record, "q"));
}

static void
test_reserves (void)
{
  static const enum record_key keys[] = { RECORD_SNAPSHOT, RECORD_SPARE };
  g_autoptr (Record) record = record_new ();

  for (size_t i = 0; i < G_N_ELEMENTS (keys); i++)
    for (unsigned int n = 0;; n++) {
      g_autoptr (Record) more = record_copy (record);

      record_add (more, keys[i], "0123456789");
      if (!record_room_check (more, record, NULL)) {
        g_assert_cmpuint (n, >, 10);
        break;
      }
      record_add (record, keys[i], "0123456789");
      g_assert_cmpuint (record_length (record), <=, DM_LOG_MAX_ID - 200);
    }
}

static void
test_deleted_snapshots (void)
{
  g_autoptr (Record) record = record_parse ("snapshot=00000000000 w 800 d\nbackup=1 1 /old\n");

  for (unsigned int id = 1; record_length (record) < DM_LOG_MAX_ID - 100; id++) {
    g_autofree char *line = g_strdup_printf ("%011x d 800 ", id);

    record_add (record, RECORD_SNAPSHOT, line);
  }
  g_assert_true (record_room_admits (record, RECORD_SPARE));
  g_assert_cmpuint (overfill (record, NULL, 1), ==, 0);
  g_assert_true (record_has (record, RECORD_SNAPSHOT, "00000000000 w 800 d"));
  g_assert_false (record_has (record, RECORD_SNAPSHOT, "00000000001 d 800 "));
  g_assert_true (record_has (record, RECORD_SNAPSHOT, "00000000002 d 800 "));
}

static void
test_retired_again (void)
{
  g_autoptr (Record) record = record_new ();

  retired_add (record, "nbd://north", 1);
  retired_add (record, "nbd://north", 1);
  retired_forget (record, ",1,,22,");
  assert_text (record, "retired=2 nbd://north\n");
  retired_forget (record, ",1,,2,");
  assert_text (record, "");
}

int
main (int argc, char *argv[])
{
  g_test_init (&argc, &argv, NULL);
  g_test_add_func ("/record/text", test_text);
  g_test_add_data_func ("/record/stored/43df8f5", "43df8f5", test_stored);
  g_test_add_data_func ("/record/stored/d8e7ba04", "d8e7ba04", test_stored);
  g_test_add_func ("/record/giving-way", test_giving_way);
  g_test_add_func ("/record/reserves", test_reserves);
  g_test_add_func ("/record/deleted-snapshots", test_deleted_snapshots);
  g_test_add_func ("/record/retired-again", test_retired_again);
  return g_test_run ();
}
