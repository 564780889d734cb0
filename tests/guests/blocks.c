/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* blocks DISK...: the load in the guest of test-libvirt.sh.  It writes numbered blocks in a ring to
 * each disk, flushes them, and reads an older one back.  A new run first checks the ring, and goes
 * on after the highest number.  Each line that it prints begins with a random name of the run:
 *
 *   RUN found N      all disks have the blocks up to N
 *   RUN flushed N    the same, and they are flushed
 *   RUN size BYTES   of the first disk, whenever that changes
 *   RUN error TEXT   a request has failed; this is the last line
 *   RUN wrong TEXT   a block is wrong; likewise
 */

#include <config.h>

#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <unistd.h>

#define BLOCK 4096
#define RING 256
#define WORDS (BLOCK / sizeof (uint64_t))
#define MOST_DISKS 4
#define PAUSE_USEC 10000

static uint32_t run;
static uint64_t first; /* the first number that this run has written */
static uint64_t block[WORDS] __attribute__ ((aligned (BLOCK)));

static void
say (const char *what, uint64_t number)
{
  printf ("%08" PRIx32 " %s %" PRIu64 "\n", run, what, number);
  fflush (stdout);
}

static void
fail (const char *what, uint64_t number)
{
  say (what, number);
  exit (EXIT_FAILURE);
}

static off_t
offset_of (uint64_t number)
{
  return (off_t)(number % RING) * BLOCK;
}

static void
put (int disk, uint64_t number)
{
  for (size_t i = 0; i < WORDS; i++)
    block[i] = i % 2 == 0 ? number : run;
  if (pwrite (disk, block, BLOCK, offset_of (number)) != BLOCK || fdatasync (disk) == -1)
    fail ("error in the write of", number);
}

/* The number that is in the place of NUMBER.  A write that was under way may be torn. */
static uint64_t
get (int disk, uint64_t number)
{
  uint64_t least = UINT64_MAX;

  if (pread (disk, block, BLOCK, offset_of (number)) != BLOCK)
    fail ("error in the read of", number);
  for (size_t i = 0; i < WORDS; i += 2)
    least = block[i] < least ? block[i] : least;
  return least;
}

static void
check (int disk, uint64_t number)
{
  if (get (disk, number) != number)
    fail ("wrong number in block", number);
  for (size_t i = 0; i < WORDS; i += 2)
    if (block[i] != number || (number >= first && block[i + 1] != run))
      fail ("wrong bytes in block", number);
}

/* The place after the highest number is left out, as it may be torn. */
static uint64_t
check_ring (int disk)
{
  uint64_t highest = 0;

  for (uint64_t n = 0; n < RING; n++) {
    const uint64_t found = get (disk, n);

    highest = found > highest ? found : highest;
  }
  for (uint64_t n = highest; n > 0 && n + RING > highest + 1; n--)
    check (disk, n);
  return highest;
}

int
main (int argc, char **argv)
{
  const int count = argc - 1;
  int disks[MOST_DISKS];
  uint64_t found = UINT64_MAX;
  off_t size = 0;

  if (count < 1 || count > MOST_DISKS || getrandom (&run, sizeof run, GRND_INSECURE) == -1)
    return EXIT_FAILURE;
  first = UINT64_MAX;
  for (int i = 0; i < count; i++) {
    if ((disks[i] = open (argv[i + 1], O_RDWR | O_DIRECT)) == -1)
      fail ("error in the open of disk", i);

    const uint64_t highest = check_ring (disks[i]);

    found = highest < found ? highest : found;
  }
  say ("found", found);
  first = found + 1;
  for (uint64_t n = first;; n++) {
    const uint64_t age = n * 37 % (RING - 2);

    for (int i = 0; i < count; i++) {
      put (disks[i], n);
      check (disks[i], n > age ? n - age : n);
    }
    say ("flushed", n);
    if (lseek (disks[0], 0, SEEK_END) != size)
      say ("size", size = lseek (disks[0], 0, SEEK_END));
    usleep (PAUSE_USEC);
  }
}
