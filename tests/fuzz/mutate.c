/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Runs a fuzz target as a unit test, without libFuzzer: see fuzz.h.  Each input is a seed with a
 * few random changes.  --verbose prints the inputs, so the last one is that which has failed.
 */

#include <config.h>

#include "fuzz.h"
#include "test-util.h"

#define MOST_CHANGES 4

static GPtrArray *seeds; /* of GBytes */
static bool has_own_seed;

static void
add_seed (const void *data, size_t size)
{
  g_ptr_array_add (seeds, g_bytes_new (data, size));
}

/* Replace REMOVED bytes from AT on with ADDED others. */
static void
splice_in (GString *input, size_t at, size_t removed, const void *data, size_t added)
{
  g_string_erase (input, at, MIN (removed, input->len - at));
  g_string_insert_len (input, at, data, added);
}

static void
change (GString *input, struct rng *rng)
{
  size_t at = rng_below (rng, input->len + 1), n = 1 + rng_below (rng, 16), size;
  const char *other = g_bytes_get_data (seeds->pdata[rng_below (rng, seeds->len)], &size);
  size_t from = rng_below (rng, size + 1);
  char random[32];

  fill (random, sizeof random, rng_next (rng));
  switch (rng_below (rng, 6)) {
  case 0:
    splice_in (input, at, 1, random, 1);
    break;
  case 1:
    splice_in (input, at, n, "", 0);
    break;
  case 2:
    splice_in (input, at, rng_below (rng, 2) * n, other + from, MIN (n, size - from));
    break;
  case 3:
    if (at < input->len)
      input->str[at] ^= 1 << n % 8;
    break;
  default:
    splice_in (input, input->len, 0, random, 2 * n);
  }
}

/* From memory of the exact size, so that ASan sees a read beyond the end. */
static void
run (const void *data, size_t size)
{
  g_autofree uint8_t *copy = memcpy (g_malloc (MAX (size, 1)), data, size);

  if (g_test_verbose ()) {
    g_autofree char *text = g_base64_encode (copy, size);

    g_test_message ("input, in base64: %s", text);
  }
  LLVMFuzzerTestOneInput (copy, size);
}

static void
test_mutations (const void *rounds)
{
  struct rng rng = has_own_seed ? rng_random () : (struct rng){ 1 };
  g_autoptr (GString) input = g_string_new (NULL);
  const char *seed;
  size_t size;

  seeds = g_ptr_array_new_with_free_func ((GDestroyNotify)g_bytes_unref);
  fuzz_seeds (add_seed);
  fuzz_seeds (run);
  for (unsigned int i = 0; i < GPOINTER_TO_UINT (rounds); i++) {
    seed = g_bytes_get_data (seeds->pdata[i % seeds->len], &size);
    splice_in (input, 0, input->len, seed, size);
    for (unsigned int n = 1 + rng_below (&rng, MOST_CHANGES); n > 0; n--)
      change (input, &rng);
    run (input->str, input->len);
  }
  g_ptr_array_unref (seeds);
}

void
fuzz_test_init (int *argc, char ***argv)
{
  for (int i = 1; i < *argc; i++)
    has_own_seed = has_own_seed || g_str_has_prefix ((*argv)[i], "--seed");
  test_init (argc, argv);
}

int
fuzz_test_run (unsigned int rounds)
{
  const char *wanted = g_getenv ("DMIO_ROUNDS");

  if (wanted != NULL)
    rounds = g_ascii_strtoull (wanted, NULL, 10);
  g_test_add_data_func ("/fuzz/mutations", GUINT_TO_POINTER (rounds), test_mutations);
  return g_test_run ();
}
