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

#define MIB (UINT64_C (1) << 20)

static const struct inventory_machine *
choose_one (const struct inventory *all, const struct placement_wish *wish)
{
  g_autoptr (GPtrArray) chosen = placement_choose (all, wish, 1);

  return chosen->len > 0 ? chosen->pdata[0] : NULL;
}

static void
test_unasked (void)
{
  g_autoptr (GPtrArray) none = g_ptr_array_new (), machines = g_ptr_array_new (),
                        legs = g_ptr_array_new ();
  g_autoptr (GHashTable) reserved = g_hash_table_new (g_str_hash, g_str_equal);
  char a[] = "a", b[] = "b";
  struct survey near = { .zone = a,
                         .capacity = 200 * MIB,
                         .free = 200 * MIB,
                         .replicas = none,
                         .reserved = reserved },
                far = near, used = near;
  struct inventory_machine m[] = { { .address = a, .survey = &near, .is_given = true },
                                   { .address = b, .survey = &far, .is_given = true },
                                   { .survey = &used } };
  const struct inventory all = { .machines = machines };
  struct placement_wish wish = { "vol", 100 * MIB, 50 * MIB, .legs = legs, .is_unasked = true };

  g_ptr_array_add (machines, &m[0]);
  g_ptr_array_add (machines, &m[1]);
  g_ptr_array_add (legs, &m[2]);
  far.zone = b;
  g_assert_true (choose_one (&all, &wish) == &m[1]);
  far.promised = 150 * MIB;
  g_assert_true (choose_one (&all, &wish) == &m[1]);
  near.promised = far.promised = 500 * MIB;
  g_assert_true (choose_one (&all, &wish) == &m[1]);

  /* One would be left with too little for its other legs, and one without its reserve. */
  far.free = 68 * MIB;
  g_assert_true (choose_one (&all, &wish) == &m[0]);
  near.free = 60 * MIB;
  near.promised = 0;
  g_assert_null (choose_one (&all, &wish));
  wish.is_unasked = false;
  g_assert_true (choose_one (&all, &wish) == &m[1]);
}

/* The only free machine has room for the leg, but not for its snapshots. */
static void
test_dead_disk (void)
{
  g_autoptr (GPtrArray) none = g_ptr_array_new (), machines = g_ptr_array_new ();
  g_autoptr (GArray) legs = g_array_new (FALSE, FALSE, sizeof (struct inventory_member)),
                     empty = g_array_copy (legs);
  g_autoptr (GHashTable) reserved = g_hash_table_new (g_str_hash, g_str_equal);
  g_autofree char *why = NULL;
  char name[] = "vol";
  struct survey survey = {
    .capacity = 50 * MIB, .free = 50 * MIB, .replicas = none, .reserved = reserved
  };
  struct inventory_machine target = { .address = name, .survey = &survey, .is_given = true },
                           leaving = target, staying = target;
  struct survey_replica good = { .leg = { .used = 10 * MIB, .full_points = 90 * MIB } }, old = good;
  const struct inventory_member members[] = {
    { .is_found = true, .works = true, .place = { &staying, &good } },
    { .is_found = true, .place = { &leaving, &old } }
  };
  const struct log_description log = { .volume = 10 * MIB / DM_IO_SECTOR_SIZE };
  const struct inventory_volume v = { .name = name, .log = &log, .voters = empty, .legs = legs };
  const struct inventory all = { .machines = machines, .strays = empty };

  g_ptr_array_add (machines, &target);
  g_array_append_vals (legs, members, G_N_ELEMENTS (members));
  g_assert_null (placement_choose_member (&all, &v, true, &leaving, NULL, &why));
  g_clear_pointer (&why, g_free);
  old.cannot_store = true;
  g_assert_true (placement_choose_member (&all, &v, true, &leaving, NULL, &why) == &target);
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
  g_test_add_func ("/placement/unasked", test_unasked);
  g_test_add_func ("/placement/dead-disk", test_dead_disk);
  return g_test_run ();
}
