/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The retired replicas in the record of a volume. */

#include <config.h>

#include <glib.h>
#include <string.h>

#include "config/retired.h"

static void
test_room (void)
{
  static const char rest[] = "name=vol\nretired=2 nbd://south\n";
  g_autofree char *record = g_strdup ("name=vol\n");

  retired_add (&record, "nbd://north", 1);
  retired_add (&record, "nbd://south", 1);
  g_assert_null (retired_make_room (&record, strlen (record)));
  g_assert_null (retired_make_room (&record, strlen ("name=vol")));

  g_autofree char *dropped = retired_make_room (&record, strlen (rest));
  g_assert_cmpstr (dropped, ==, "nbd://north");
  g_assert_cmpstr (record, ==, rest);
}

static void
test_retired_again (void)
{
  g_autofree char *record = NULL;

  retired_add (&record, "nbd://north", 1);
  retired_add (&record, "nbd://north", 1);
  retired_forget (&record, ",1,,22,");
  g_assert_cmpstr (record, ==, "retired=2 nbd://north\n");
  retired_forget (&record, ",1,,2,");
  g_assert_cmpstr (record, ==, "");
}

int
main (int argc, char *argv[])
{
  g_test_init (&argc, &argv, NULL);
  g_test_add_func ("/retired/room", test_room);
  g_test_add_func ("/retired/again", test_retired_again);
  return g_test_run ();
}
