/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The checksums that a leg server remembers of its last writes (E7), against a model. */

#include <config.h>

#include <glib.h>

#include "leg/writes/written-sums.h"

#define BLOCKS 200
#define FAR (UINT64_C (1) << 19)

static uint64_t
get (struct written_sums *w, uint64_t block)
{
  uint64_t sum;

  written_sums_get (w, block, 1, &sum);
  return sum;
}

/* AGES says how often each block has been through written_sums_age since it was set. */
static void
test_model (void)
{
  g_autoptr (GRand) random = g_rand_new_with_seed (1);
  struct written_sums *w = written_sums_new ();
  uint64_t model[BLOCKS] = { 0 }, found[BLOCKS], next = 1;
  unsigned int ages[BLOCKS] = { 0 };

  for (unsigned int step = 0; step < 2000; step++) {
    const int first = g_rand_int_range (random, 0, BLOCKS);
    const int n = g_rand_int_range (random, 1, MIN (BLOCKS - first, 30) + 1);
    const int kind = g_rand_int_range (random, 0, 20);
    const uint64_t alike = kind % 2 * next++;

    for (int i = first; kind > 0 && i < first + n; i++) {
      model[i] = kind < 10 ? next++ : alike;
      ages[i] = 0;
    }
    for (int i = 0; kind == 0 && i < BLOCKS; i++)
      model[i] = ++ages[i] < 2 ? model[i] : 0;
    if (kind == 0)
      written_sums_age (w);
    else if (kind < 10)
      written_sums_set (w, first, n, model + first);
    else
      written_sums_fill (w, first, n, alike);
    written_sums_get (w, first, BLOCKS - first, found);
    g_assert_cmpmem (found, (BLOCKS - first) * sizeof *found, model + first,
                     (BLOCKS - first) * sizeof *model);
  }
  written_sums_forget (w);
  for (uint64_t i = 0; i < BLOCKS; i++)
    g_assert_cmpuint (get (w, i), ==, 0);
  written_sums_free (w);
}

/* Only the number of later writes makes it forget, not their places or their lengths. */
static void
test_bound (void)
{
  struct written_sums *w = written_sums_new ();

  written_sums_fill (w, 0, 1, 7);
  written_sums_fill (w, FAR, UINT64_C (1) << 40, 9);
  for (uint64_t i = 1; i < 170000; i++)
    written_sums_set (w, i * FAR, 1, &i);
  g_assert_cmpuint (get (w, 0), ==, 7);
  g_assert_cmpuint (get (w, FAR + 1), ==, 9);
  for (uint64_t i = 1; i < 200000; i++)
    written_sums_set (w, i * FAR, 1, &i);
  g_assert_cmpuint (get (w, 0), ==, 0);
  g_assert_cmpuint (get (w, 199999 * FAR), ==, 199999);
  written_sums_free (w);
}

int
main (int argc, char *argv[])
{
  g_test_init (&argc, &argv, NULL);
  g_test_add_func ("/written-sums/model", test_model);
  g_test_add_func ("/written-sums/bound", test_bound);
  return g_test_run ();
}
