/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Large buffers are used again, and no two users have the same one. */

#include <config.h>

#include <stdint.h>
#include <string.h>

#include <glib.h>

#include "base/buffer-cache.h"

#define MIB ((size_t)1 << 20)

static void
test_reuse (void)
{
  void *const first = buffer_cache_get (MIB - 512);

  buffer_cache_put (first, MIB - 512);
  void *const larger = buffer_cache_get (MIB + 512), *const again = buffer_cache_get (MIB);
  g_assert_true (again == first);
  g_assert_true (larger != first);
  memset (again, 1, MIB);
  buffer_cache_put (larger, MIB + 512);
  buffer_cache_put (again, MIB);
  buffer_cache_clear ();
}

/* More is put back than the cache keeps. */
static void
test_random (void)
{
  struct {
    unsigned char *data;
    size_t size;
  } held[64] = { 0 };
  g_autoptr (GRand) random = g_rand_new_with_seed (1);

  for (unsigned int round = 0; round < 12; round++)
    for (size_t i = 0; i < G_N_ELEMENTS (held); i++)
      if (round % 2 == 0) {
        held[i].size = (size_t)g_rand_int_range (random, 1, 9) << g_rand_int_range (random, 9, 21);
        held[i].data = buffer_cache_get (held[i].size);
        g_assert_cmpuint ((uintptr_t)held[i].data % 4096, ==, 0);
        held[i].data[0] = held[i].data[held[i].size - 1] = i;
      }
      else {
        g_assert_cmpuint (held[i].data[0], ==, i);
        g_assert_cmpuint (held[i].data[held[i].size - 1], ==, i);
        buffer_cache_put (held[i].data, held[i].size);
      }
  buffer_cache_clear ();
}

int
main (int argc, char **argv)
{
  g_test_init (&argc, &argv, NULL);
  g_test_add_func ("/buffer-cache/reuse", test_reuse);
  g_test_add_func ("/buffer-cache/random", test_random);
  return g_test_run ();
}
