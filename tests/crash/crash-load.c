/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Loads a server that is going to crash, and checks afterwards what is there.
 *
 * crash-load [OPTION...] STATE URI
 *   writes, reads and flushes for some seconds.  Then it writes to the file STATE what each
 *   block may hold after a crash, by crash-model.h.  At the start it reads from there what the
 *   blocks may hold; if there is no such file, all are zero.
 * crash-load --check [OPTION...] STATE URI
 *   reads all blocks on each connection, which must all see the same, and flushes.  Then it
 *   writes to STATE what it has seen.
 *
 * -k        the server may be killed; the load ends then
 * -a        the crash must lose nothing that was acknowledged, even if it was not flushed
 * -l        the volume may lose what was not flushed, while it is used; with --check: it may have
 *           lost that before
 * -m        when the power went, blocks may have become mixtures of writes that were not flushed
 * -e        requests may fail with EIO; flushes only with -l or -k
 * -f N      with -l: each connection may be told of N losses.  For each, one flush fails with EIO, and so may
 *           the changes that are in flight.  No read fails
 * -c, -d    connections, and requests in flight on each
 * -t, -s    seconds, and the seed of the random numbers
 * -H        leave the second half of the volume alone
 * -r        only read; no block may change
 * -u FILE   a light load that goes on until FILE exists, and says "running" again and again
 *
 * `lock` owns the model and the counters.  nbd-load.h tells of the threads.
 */

#include <config.h>

#include <errno.h>
#include <getopt.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "crash-model.h"

#define MAX_BLOCKS 256          /* of one request */
#define HOT_BLOCKS 64
#define RUNNING 200             /* requests until the load is said to run */

struct load load = {
  .program = "crash-load", .block = BLOCK, .most = MAX_BLOCKS,
  .nr_connections = 4, .depth = 16, .seconds = 10,
};
static bool may_be_killed, kept, lossy, may_fail, only_read, only_half, check;
static const char *until;
static uint64_t nr_blocks;
static unsigned int losses;
static struct told { unsigned int flushes, changes; } *told;    /* what has failed on each connection */

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static uint64_t done[NR_KINDS], failed[NR_KINDS], all_done, slowest;
static uint64_t unanswered;
static uint64_t hot;            /* the first of HOT_BLOCKS, where requests overlap */
static bool flushing;
static _Atomic bool killed;
static __thread bool refused;   /* a request of this thread has failed */

static uint64_t
nsec_now (void)
{
  struct timespec t;

  clock_gettime (CLOCK_MONOTONIC, &t);
  return t.tv_sec * UINT64_C (1000000000) + t.tv_nsec;
}

/*----------------------------------------------------------------------
 * Requests
 */

static bool
is_change (const struct request *r)
{
  return r->kind == WRITE || r->kind == ZERO || r->kind == TRIM;
}

/* The caller holds the lock.  If flushes may fail, there is one at a time: so it is known which
 * writes a failed one speaks of.
 */
static enum kind
choose_kind (struct connection *c)
{
  unsigned n = random_below (c, 200);

  if (only_read || n < 50)
    return READ;
  if (n < 180)
    return WRITE;
  if (n < 190)
    return ZERO;
  if (n < 196 && can_trim)
    return TRIM;
  return flushing && lossy ? WRITE : FLUSH;
}

/* A quarter of the requests go to a few blocks, so that they overlap. */
static void
choose_blocks (struct request *r)
{
  struct connection *c = r->connection;
  unsigned int size = random_below (c, 200);

  r->count = 1;
  if (size < 30)
    r->count += random_below (c, size == 0 ? MAX_BLOCKS : 16);
  if (r->count > nr_blocks)
    r->count = nr_blocks;
  if (random_below (c, 2000) == 0)
    hot = random_below (c, nr_blocks);
  r->first = random_below (c, nr_blocks);
  if (random_below (c, 4) == 0)
    r->first = hot + r->first % HOT_BLOCKS;
  if (r->first > nr_blocks - r->count)
    r->first = nr_blocks - r->count;
}

static void
choose (struct request *r)
{
  struct connection *c = r->connection;

  r->kind = choose_kind (c);
  r->flags = 0;
  if (can_fua && is_change (r) && random_below (c, 40) == 0)
    r->flags |= LIBNBD_CMD_FLAG_FUA;
  if (r->kind == ZERO && random_below (c, 2))
    r->flags |= LIBNBD_CMD_FLAG_NO_HOLE;
  if (r->kind != FLUSH)
    choose_blocks (r);
}

static void
begin (struct request *r)
{
  choose (r);
  r->busy = true;
  r->id = r->kind == WRITE ? model_id () : 0;
  if (r->kind == READ)
    model_begin_read (r);
  else if (r->kind == FLUSH) {
    r->begin = model_begin_flush ();
    flushing = true;
  }
  else
    model_begin_change (r, r->kind == TRIM);
}

static void
end (struct request *r, bool success)
{
  uint64_t nsec = nsec_now () - r->sent;

  r->busy = false;
  if (nsec > slowest)
    slowest = nsec;
  success ? done[r->kind]++ : failed[r->kind]++;
  if (r->kind == FLUSH) {
    flushing = false;
    model_end_flush (r->begin, success);
  }
  else if (is_change (r))
    model_end_change (r, success, r->flags & LIBNBD_CMD_FLAG_FUA);
  else if (success)
    model_end_read (r);
  if (++all_done == RUNNING || (until != NULL && all_done % RUNNING == 0)) {
    printf ("running\n");
    fflush (stdout);
  }
}

/* Called with the lock, for a request that has failed with EIO. */
static bool
may_tell_of_loss (const struct request *r)
{
  struct told *t = &told[r->connection - connections];

  if (r->kind == FLUSH)
    return ++t->flushes <= losses;
  return is_change (r) && ++t->changes <= losses * load.depth;
}

/* A change that was in flight when the connection broke stays in flight for the model: it may
 * have been done or not.
 */
static int
completed (void *user_data, int *error)
{
  struct request *r = user_data;

  pthread_mutex_lock (&lock);
  if (*error == 0)
    end (r, true);
  else if (*error == ENOTCONN || *error == ESHUTDOWN) {
    killed = true;
    r->busy = false;
    unanswered++;
  }
  else if (*error == EIO &&
           (may_fail ? lossy || may_be_killed || r->kind != FLUSH : may_tell_of_loss (r))) {
    refused = true;
    end (r, false);
  }
  else
    fail ("%s: %s", kind_names[r->kind], strerror (*error));
  pthread_mutex_unlock (&lock);
  return 1;
}

static void
submit (struct request *r)
{
  nbd_completion_callback cb = { .callback = completed, .user_data = r };

  pthread_mutex_lock (&lock);
  begin (r);
  pthread_mutex_unlock (&lock);
  if (r->kind == WRITE)
    model_fill (r);
  r->sent = nsec_now ();
  if (send_request (r, cb, (nbd_extent_callback) { .callback = NULL }) == -1) {
    if (!is_lost (r->connection))
      fail ("%s: %s", kind_names[r->kind], nbd_get_error ());
    killed = true;
  }
}

/* Only a loss makes a change fail, and a flush has to tell of that. */
static void
check_told (struct connection *c)
{
  const struct told *t = &told[c - connections];

  if (!killed && t->changes > 0 && t->flushes == 0 && nbd_flush (c->nbd, 0) == 0)
    fail ("%u changes have failed, but no flush tells of a loss", t->changes);
}

/* The thread of one connection. */
static void *
work (void *arg)
{
  struct connection *c = arg;
  unsigned i, busy;

  do {
    bool more = !killed && (until != NULL ? access (until, F_OK) == -1 : load_goes_on ());

    for (i = busy = 0; i < load.depth && !is_lost (c); i++) {
      struct request *r = &c->requests[i];

      if (!r->busy && more)
        submit (r);
      busy += r->busy;
    }
    if (refused || until != NULL)
      usleep (10000);           /* no busy loop, also while all legs are dead */
    refused = false;
    if (busy > 0 && !await_answers (c)) {
      killed = true;
      break;
    }
  } while (busy > 0);
  check_told (c);
  return NULL;
}

/*----------------------------------------------------------------------
 * The check
 */

static void
read_everything (struct connection *c)
{
  struct request *r = &c->requests[0];

  for (r->first = 0; r->first < nr_blocks; r->first += r->count) {
    r->count = nr_blocks - r->first;
    if (r->count > MAX_BLOCKS)
      r->count = MAX_BLOCKS;
    model_begin_read (r);
    read_now (r);
    model_end_read (r);
  }
}

static bool
read_and_flush (void)
{
  uint64_t begin;
  bool success;
  unsigned i;

  for (i = 0; i < load.nr_connections; i++)
    read_everything (&connections[i]);
  begin = model_begin_flush ();
  success = nbd_flush (connections[0].nbd, 0) == 0;
  model_end_flush (begin, success);
  return success;
}

/* With -l one flush may fail, because of data that was lost before. */
static void
check_everything (void)
{
  if (!read_and_flush () && !(lossy && read_and_flush ()))
    fail ("flush: %s", nbd_get_error ());
}

/*----------------------------------------------------------------------
 * Beginning and end
 */

static void
look_at_server (void)
{
  int64_t size = nbd_get_size (connections[0].nbd) / (only_half ? 2 : 1);

  if (size < BLOCK)
    fail ("the volume is too small");
  nr_blocks = size / BLOCK;
  hot = random_below (&connections[0], nr_blocks);
}

static void
summary (uint64_t unsure)
{
  printf ("crash-load: seed %" PRIu64 ":", load.seed);
  print_counts (done, ",");
  print_counts (failed, " failed,");
  printf (" %" PRIu64 " unanswered, %" PRIu64 " blocks may hold one thing or"
          " another; slowest %" PRIu64 " ms\n",
          unanswered, unsure, slowest / 1000000);
}

static void __attribute__ ((__noreturn__))
usage (void)
{
  fputs ("crash-load [--check] [-aeHklmr] [-f N] [-u FILE] " LOAD_USAGE " STATE URI\n", stderr);
  exit (EXIT_FAILURE);
}

static void
parse_options (int argc, char *argv[])
{
  static const struct option long_options[] = {
    { "check", no_argument, NULL, 'C' }, { 0 }
  };
  int option;

  while ((option = getopt_long (argc, argv, LOAD_OPTIONS "aef:Hklmru:",
                                long_options, NULL)) != -1)
    switch (option) {
    case 'C': check = true; break;
    case 'a': kept = true; break;
    case 'e': may_fail = true; break;
    case 'f': losses = atoi (optarg); break;
    case 'H': only_half = true; break;
    case 'k': may_be_killed = true; break;
    case 'l': lossy = true; break;
    case 'm': model_allow_mixtures (); break;
    case 'r': only_read = true; break;
    case 'u': until = optarg; break;
    default:
      if (!parse_load_option (option, optarg))
        usage ();
    }
  if (argc - optind != 2 || load.nr_connections == 0 || load.depth == 0)
    usage ();
}

int
main (int argc, char *argv[])
{
  const char *state;
  enum loss loss;
  uint64_t unsure;

  load.seed = time (NULL) ^ (uint64_t) getpid () << 32;
  parse_options (argc, argv);
  state = argv[optind];
  loss = lossy && !check ? LOSS_UNFLUSHED : LOSS_NOTHING;

  open_connections (argv[optind + 1], NULL);
  told = calloc (load.nr_connections, sizeof *told);
  if (told == NULL)
    fail ("out of memory");
  look_at_server ();
  if (!model_load (state, nr_blocks, loss)) {
    if (check)
      fail ("%s: %s", state, strerror (errno));
    model_new (nr_blocks, loss);
  }

  check ? check_everything () : run_connections (work);
  if (killed && !may_be_killed)
    fail ("the connection was lost");
  /* Also if the server was killed: nothing that was sent may arrive after this. */
  close_connections ();
  unsure = model_save (state, kept || check);
  if (!check)
    summary (unsure);
  model_free ();
  free (told);
  exit (EXIT_SUCCESS);
}
