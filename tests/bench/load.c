/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Load an NBD server, and print how many requests it has answered, in how many seconds.
 *
 *   load URI read|write|randread|randwrite|randflushedwrite BYTES DEPTH STRIDE SECONDS REQUESTS [FIRST]
 *
 * Requests have BYTES and begin at multiples of STRIDE; DEPTH are in flight.  It ends after REQUESTS; if that is 0,
 * after SECONDS or at SIGTERM.  Each place is visited once in a pass.  All writes of a run have the same data: with
 * log=none others could rightly leave the regions different, if they overlap while in flight.
 *
 * The random order is always the same.  A run begins at position FIRST in it, by default anywhere.  The third number
 * printed is the position after its last request: a run that begins there repeats no place before the pass is over.
 *
 * In place of the URI there can be the path of a block device, which gets direct I/O.
 *
 * With randflushedwrite, DEPTH is 1, and each write is followed by a flush.
 *
 * fio can do the same, but needs 0.3 s to begin and end.  On a noisy machine only many rounds of far less than that
 * give a steady figure.
 */

#define _GNU_SOURCE

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <signal.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <linux/aio_abi.h>

#include <glib.h>
#include <libnbd.h>

#define RAMP_USEC 10000         /* of a load for some SECONDS, not counted: the server is starting its threads */
#define LARGE (128 << 10)       /* for requests of this size each of its threads has to make a buffer, */
#define RAMP_REQUESTS 32        /* so this many are not counted either */

static struct nbd_handle *nbd;  /* NULL for a block device */
static int device;
static aio_context_t aio;
static bool is_write, is_random, is_flushed;
static uint64_t bytes, depth, stride, places, first, sent, answered;
static void **buffers;          /* the first depth - (sent - answered) are free */
static volatile sig_atomic_t stopped;

static void
on_signal (int number)
{
  stopped = true;
}

static void
check (int64_t r)
{
  if (r == -1) {
    fprintf (stderr, "load: %s\n", nbd != NULL ? nbd_get_error () : strerror (errno));
    exit (EXIT_FAILURE);
  }
}

/* A permutation of the places that needs no table.  Each step can be undone, so it permutes the numbers of so many
 * bits; going on until the result is a place makes that a permutation of the places.
 */
static uint64_t
shuffled (uint64_t place)
{
  const unsigned bits = g_bit_storage (places - 1);
  const uint64_t mask = (UINT64_C (1) << bits) - 1;

  do {
    for (unsigned round = 1; round <= 4; round++) {
      place = (place + round) * UINT64_C (0x9e3779b97f4a7c15) & mask;
      place ^= place >> (bits + 1) / 2;
    }
  } while (place >= places);
  return place;
}

static uint64_t
next_offset (void)
{
  const uint64_t position = (first + sent) % places;

  return (is_random ? shuffled (position) : position) * stride;
}

static int
on_answer (void *buffer, int *error)
{
  if (*error != 0) {
    fprintf (stderr, "load: a request has failed: %s\n", strerror (*error));
    exit (EXIT_FAILURE);
  }
  buffers[depth - (sent - answered++)] = buffer;
  return 1;
}

static void
send_one (void)
{
  uint64_t offset = next_offset ();
  void *buffer = buffers[depth - (++sent - answered)];
  const nbd_completion_callback done = { .callback = on_answer, .user_data = buffer };
  struct iocb iocb = {
    .aio_data = (uintptr_t) buffer, .aio_lio_opcode = is_write ? IOCB_CMD_PWRITE : IOCB_CMD_PREAD, .aio_fildes = device,
    .aio_buf = (uintptr_t) buffer, .aio_nbytes = bytes, .aio_offset = offset,
  };

  check (nbd == NULL ? syscall (SYS_io_submit, aio, 1, &(struct iocb *) { &iocb }) :
         is_write ? nbd_aio_pwrite (nbd, buffer, bytes, offset, done, 0) :
         nbd_aio_pread (nbd, buffer, bytes, offset, done, 0));
}

static void
await_device (void)
{
  struct io_event events[64];
  const long n = syscall (SYS_io_getevents, aio, 1, G_N_ELEMENTS (events), events, NULL);

  check (n == -1 && errno != EINTR ? -1 : 0);
  for (long i = 0; i < n; i++)
    on_answer ((void *) (uintptr_t) events[i].data, &(int) { (uint64_t) events[i].res == bytes ? 0 : EIO });
}

/* Until that time, or until so many requests have been answered since the start. */
static void
run (gint64 until, uint64_t requests)
{
  while (answered < requests && (until == G_MAXINT64 || (g_get_monotonic_time () < until && !stopped))) {
    while (sent - answered < depth && sent < requests)
      send_one ();
    if (sent > answered && nbd == NULL)
      await_device ();
    else if (sent > answered)
      check (nbd_poll (nbd, -1));
    if (is_flushed && sent == answered)
      check (nbd != NULL ? nbd_flush (nbd, 0) : fdatasync (device));
  }
}

static void
prepare (const char *uri)
{
  int byte = g_random_int_range (1, 128);
  uint64_t i;

  if (*uri == '/') {
    check (device = open (uri, O_RDWR | O_DIRECT));
    check (syscall (SYS_io_setup, depth, &aio));
  }
  else {
    nbd = nbd_create ();
    check (nbd == NULL ? -1 : nbd_connect_uri (nbd, uri));
  }
  places = (nbd != NULL ? nbd_get_size (nbd) : lseek (device, 0, SEEK_END)) / stride;
  buffers = g_new (void *, depth);
  for (i = 0; i < depth; i++)
    buffers[i] = memset (aligned_alloc (4096, bytes), byte, bytes);
}

int
main (int argc, char **argv)
{
  uint64_t requests, before;
  gint64 usec, begun;

  if (argc != 8 && argc != 9) {
    fprintf (stderr, "usage: load URI read|write|randread|randwrite|randflushedwrite BYTES DEPTH STRIDE SECONDS REQUESTS"
             " [FIRST]\n");
    return EXIT_FAILURE;
  }
  is_write = g_str_has_suffix (argv[2], "write");
  is_random = g_str_has_prefix (argv[2], "rand");
  is_flushed = strstr (argv[2], "flushed") != NULL;
  bytes = atoll (argv[3]);
  depth = atoll (argv[4]);
  stride = atoll (argv[5]);
  usec = atof (argv[6]) * G_USEC_PER_SEC;
  requests = atoll (argv[7]);
  first = argc == 9 ? atoll (argv[8]) : is_random ? g_random_int () : 0;
  if (requests == 0)
    signal (SIGTERM, on_signal);
  prepare (argv[1]);
  if (requests == 0)
    run (g_get_monotonic_time () + RAMP_USEC, UINT64_MAX);
  if (requests == 0 && bytes >= LARGE)
    run (G_MAXINT64, MAX (sent, RAMP_REQUESTS));
  before = answered;
  begun = g_get_monotonic_time ();
  run (requests == 0 ? begun + usec : G_MAXINT64, requests == 0 ? UINT64_MAX : requests);
  if (answered == before)       /* a stall is a low rate, not none */
    run (G_MAXINT64, MAX (sent, before + 1));
  printf ("%" PRIu64 " %.6f %" PRIu64 "\n", answered - before,
          (double) (g_get_monotonic_time () - begun) / G_USEC_PER_SEC, first + sent);
  run (G_MAXINT64, sent);
  check (nbd != NULL ? nbd_shutdown (nbd, 0) : 0);
  return EXIT_SUCCESS;
}
