/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Which machines can take a new replica. */

#include <config.h>

#include "cluster/placement.h"

static void
test_old_server (void)
{
  g_autoptr (GPtrArray) replicas = g_ptr_array_new ();
  char version[] = "1.0";
  g_autoptr (GHashTable) reserved = g_hash_table_new (g_str_hash, g_str_equal);
  struct survey survey = { .replicas = replicas, .reserved = reserved };
  const struct inventory_machine machine = { .survey = &survey };
  const struct placement_wish thin = { .name = "vol" }, thick = { .name = "vol", .is_thick = true };

  g_assert_null (placement_obstacle (&machine, &thin));
  g_assert_nonnull (placement_obstacle (&machine, &thick));
  survey.version = version;
  g_assert_null (placement_obstacle (&machine, &thick));
}

static void
test_addresses (void)
{
  AUTO_MACHINE m;

  g_assert_true (machine_parse (&m, "NBD://north:10809/"));
  g_assert_cmpstr (m.address, ==, "nbd://north");
  g_assert_true (machine_same_address ("nbd://North:10809/", "nbd://north"));
  g_assert_true (machine_same_address ("nbd://[0:0::1]", "nbd://[::1]:10809"));
  g_assert_false (machine_same_address ("nbd://north:10810", "nbd://north"));
  g_assert_false (machine_same_address ("nbds://north", "nbd://north"));
  g_assert_false (machine_same_address ("nbd+unix:///?socket=/A", "nbd+unix:///?socket=/a"));
}

int
main (int argc, char *argv[])
{
  g_test_init (&argc, &argv, NULL);
  g_test_add_func ("/placement/old-server", test_old_server);
  g_test_add_func ("/placement/addresses", test_addresses);
  return g_test_run ();
}
