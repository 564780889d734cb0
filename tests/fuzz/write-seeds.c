/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* 'seeds-NAME DIRECTORY' writes the seeds of the target with which it is linked, for libFuzzer. */

#include <config.h>

#include "fuzz.h"

#pragma weak fuzz_seeds

static const char *directory;

static void
write_seed (const void *data, size_t size)
{
  static unsigned int count;
  g_autofree char *path = g_strdup_printf ("%s/seed-%u", directory, count++);
  g_autoptr (GError) error = NULL;

  g_file_set_contents (path, data, size, &error);
  g_assert_no_error (error);
}

int
main (int argc, char *argv[])
{
  g_assert_cmpint (argc, ==, 2);
  directory = argv[1];
  if (fuzz_seeds != NULL)
    fuzz_seeds (write_seed);
  return 0;
}
