/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The properties of fuzz-log.c hold for seeded mutations of valid logs, and for inputs that have
 * once broken them.
 */

#include <config.h>

#include "log-image.h"

#define ALL 7   /* copies */
#define NAMES 4 /* the block with the description of slot 0, if a bitmap has one block */
#define AT(offset) { (offset) % 256, (offset) / 256 }
#define BYTE(n, i) (uint8_t)((uint64_t)(n) >> 8 * (i))
#define NUMBER(n)                                                                                  \
  { 0,           BYTE (n, 0), BYTE (n, 1), BYTE (n, 2), BYTE (n, 3),                               \
    BYTE (n, 4), BYTE (n, 5), BYTE (n, 6), BYTE (n, 7) }

/* Offsets are those of dmio-log(5).  WIDTH: the number has 1 << WIDTH bytes. */
#define SET(block, offset, width, n) { IMAGE_SET, ALL, block, width, AT (offset), NUMBER (n) }
#define SUPER(offset, width, n) { IMAGE_SET_SUPERS, ALL, 0, width, AT (offset), NUMBER (n) }
#define ERASE(block) { IMAGE_ERASE, ALL, block, 0, AT (0), NUMBER (0) }
#define LETTERS(block, offset, n)                                                                  \
  { IMAGE_FILL, ALL, block, 0, AT (offset), { 'x', (n) % 256, (n) / 256 } }

static const struct {
  const char *name;
  struct image_input input;
} found[] = {
  { "/fuzz/damage-in-room-to-grow", { IMAGE_CHANGED, { ERASE (LOG_DIRTY_AT + 2) } } },
  { "/fuzz/bits-beyond-the-end", { IMAGE_CLEAN, { SET (LOG_DIRTY_AT, 72, 3, -1) } } },
  { "/fuzz/long-place", { IMAGE_CLEAN, { LETTERS (NAMES, 76, 3900), SET (NAMES, 64, 2, 3801) } } },
  { "/fuzz/long-name", { IMAGE_CLEAN, { LETTERS (NAMES, 76, 300), SET (NAMES, 68, 2, 181) } } },
  { "/fuzz/zero-in-place", { IMAGE_CLEAN, { SET (NAMES, 76, 0, 0) } } },
  { "/fuzz/empty-place-of-version-1",
    { IMAGE_CLEAN, { SET (NAMES, 8, 2, 1), SET (NAMES, 64, 2, 0) } } },
  { "/fuzz/leg-replaces-itself", { IMAGE_CLEAN, { SUPER (647, 0, 1) } } },
  { "/fuzz/last-sequence", { IMAGE_CLEAN, { SUPER (32, 3, -1) } } },
  { "/fuzz/last-generation", { IMAGE_CLEAN, { SUPER (64, 3, -1), SUPER (104, 3, 3) } } },
  { "/fuzz/last-term", { IMAGE_CLEAN, { SUPER (3720, 3, G_MAXINT64) } } },
};

static void
test_input (const void *input)
{
  LLVMFuzzerTestOneInput (input, sizeof (struct image_input));
}

int
main (int argc, char *argv[])
{
  fuzz_test_init (&argc, &argv);
  for (unsigned int i = 0; i < G_N_ELEMENTS (found); i++)
    g_test_add_data_func (found[i].name, &found[i].input, test_input);
  return fuzz_test_run (400);
}
