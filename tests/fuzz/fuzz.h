/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* A fuzz target is a file fuzz-NAME.c that gives bytes to one of our parsers, and aborts if the
 * result lacks a property.  fuzz.sh links it with libFuzzer, and uses fuzz-NAME.dict if there is
 * one.  test-fuzz-NAME.c links it with mutate.c, for the short run.
 *
 * All of this is for one thread.
 */

#ifndef DMIO_FUZZ_H
#define DMIO_FUZZ_H

#include <stddef.h>
#include <stdint.h>

#include <glib.h>

/* The target defines these.  The first returns 0.  The second, which is optional, calls ADD with
 * each input from which mutation should begin.
 */
extern int LLVMFuzzerTestOneInput (const uint8_t *data, size_t size);
extern void fuzz_seeds (void (*add) (const void *data, size_t size));

/* What is left of an input.  Zeroes follow its end. */
struct fuzz_input {
  const uint8_t *data;
  size_t size;
};

/* The next 1 to 8 bytes, little endian. */
extern uint64_t fuzz_take (struct fuzz_input *input, unsigned int bytes);
/* A new value for a number that is OLD now: small, near OLD, near a power of two, or any.  Takes
 * FUZZ_NUMBER bytes.
 */
#define FUZZ_NUMBER 9
extern uint64_t fuzz_take_number (struct fuzz_input *input, uint64_t old);

/* Little endian numbers of 1 to 8 bytes. */
extern uint64_t fuzz_get (const void *at, unsigned int bytes);
extern void fuzz_put (void *at, unsigned int bytes, uint64_t value);

/* Begin with an input.  From now on the product's messages are not printed, and criticals abort. */
extern void fuzz_begin (void);
/* The product's messages since then, a line each. */
extern GString *fuzz_messages (void);

/* In mutate.c: g_test_run, with a case that runs the target on its seeds and on ROUNDS mutations
 * of them (or DMIO_ROUNDS).  GTest's --seed chooses others than the usual ones.
 */
extern void fuzz_test_init (int *argc, char ***argv);
extern int fuzz_test_run (unsigned int rounds);

#endif /* DMIO_FUZZ_H */
