/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* See fan-out.h.  No thread outlives the call, so the process can fork afterwards. */

#include <config.h>

#include <limits.h>

#include "base/io-thread.h"
#include "block-device/block-device.h"
#include "block-device/fan-out.h"

struct branch {
  void (*run) (void *context, unsigned int i);
  void *context;
  unsigned int i;
  bool is_examining;
  pthread_t thread;
};

static void *
run_branch (void *branch)
{
  const struct branch *b = branch;

  bdev_examining = b->is_examining;
  b->run (b->context, b->i);
  return NULL;
}

void
fan_out (unsigned long all, unsigned long remote, void (*run) (void *context, unsigned int i),
         void *context)
{
  struct branch branches[sizeof all * CHAR_BIT];
  unsigned long started = 0;

  remote &= all;
  if (remote == all) /* the calling thread has nothing else to do */
    remote &= remote - 1;
  for (; remote != 0; remote &= remote - 1) {
    const unsigned int i = __builtin_ctzl (remote);

    branches[i] = (struct branch){ run, context, i, .is_examining = bdev_examining };
    if (create_thread (&branches[i].thread, run_branch, &branches[i]) == 0)
      started |= 1UL << i;
  }
  for (unsigned long left = all & ~started; left != 0; left &= left - 1)
    run (context, __builtin_ctzl (left));
  for (; started != 0; started &= started - 1)
    pthread_join (branches[__builtin_ctzl (started)].thread, NULL);
}
