/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Sends random requests to a server, on several connections and many at a time, a good part
 * of them overlapping on purpose, and checks every byte that it reads against a model.
 *
 * Time is a counter that goes up whenever a request is sent and whenever its reply has been
 * taken.  A request took effect somewhere between these two times, begin and end.  So of two
 * writes one is known to have come first only if it ended before the other began.
 *
 * For each sector the model has a list of the values that it may hold, one for each write,
 * zero or trim that was sent.  A value gets the time `dead` as soon as it has certainly been
 * overwritten:
 *
 * - When a write ends, all values are dead whose writes had ended before it began.
 * - When a read ends, and the write of the value that it saw had ended before the read began,
 *   all other values are dead whose writes had ended by then, too.  So writes that overlap may
 *   take effect in any order, but once a read has seen the outcome, that stays.
 *
 * A read may see a value that was not dead when the read began.  A trim may or may not clear
 * the sector: it adds the value zero, and no value is dead because of it.  Block status may
 * call a sector zero if a read could see zero.
 *
 * A written sector holds 64 words.  Each has the numbers of the request, of the sector and of
 * the word, so data that is lost, repeated or in the wrong place is recognized.  While a write
 * is in flight, a read may see some of its bytes and some older ones, as the kernel does not
 * keep reads and writes of a file apart.  Other sectors must have all bytes of one write.
 *
 * The program first writes zeroes to all of the range.  At the end, with nothing in flight,
 * every connection reads all of it; by the rules above all of them must see the same.
 *
 * `lock` owns the model and the counters of the summary.  The seed decides what each connection
 * asks for, but not how the requests of different connections interleave.  nbd-load.h tells of
 * the threads.
 */

#include <config.h>

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "nbd-load.h"

#define SECTOR 512
#define WORDS (SECTOR / sizeof (uint64_t))
#define SECTOR_BITS 26          /* so a volume has at most 32 GiB */
#define MAX_SECTORS 8192        /* of one request */
#define HOT_SPOTS 8
#define RECENT_PLACES 64

/* A value that a sector may hold. */
struct candidate {
  uint64_t value;               /* 0, or request << SECTOR_BITS | sector */
  uint64_t begin, end, dead;
  bool may;                     /* from a trim */
};

struct sector {
  struct candidate *list;
  size_t count, size;
};

struct load load = {
  .program = "client-model", .block = SECTOR, .most = MAX_SECTORS,
  .nr_connections = 4, .depth = 32, .seconds = 10,
};
static uint64_t range_sectors;  /* from load.offset on */
static bool can_cache, can_status;

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static uint64_t now;            /* the time */
static uint64_t next_id = 1;
static struct sector *sectors;
static uint64_t hot_spots[HOT_SPOTS], recent_places[RECENT_PLACES];
static uint64_t done[NR_KINDS];
#define MOST_EXTRA_ROUNDS 1000
static uint64_t overlapping;    /* sectors written while being written */

/*----------------------------------------------------------------------
 * What sectors hold
 */

static uint64_t
value_of (const struct request *r, uint64_t sector)
{
  return r->kind == WRITE ? r->id << SECTOR_BITS | sector : 0;
}

static uint64_t
word_of (uint64_t value, unsigned i)
{
  /* Request numbers stay far below 2^32, see take_id. */
  return value ? value << 6 | i : 0;
}

static void
fill (const struct request *r)
{
  uint64_t *words = r->buffer;
  uint64_t s;
  unsigned i;

  for (s = r->first; s < r->first + r->count; s++)
    for (i = 0; i < WORDS; i++)
      *words++ = word_of (value_of (r, s), i);
}

/*----------------------------------------------------------------------
 * The model; the caller holds the lock
 */

/* Forget values that were dead before the oldest read in flight began. */
static void
collect (struct sector *s, uint64_t oldest)
{
  size_t i, kept = 0;

  for (i = 0; i < s->count; i++)
    if (s->list[i].dead > oldest)
      s->list[kept++] = s->list[i];
  s->count = kept;
}

static void
add (struct sector *s, struct candidate new)
{
  if (s->count == s->size) {
    s->size = s->size ? 2 * s->size : 4;
    s->list = realloc (s->list, s->size * sizeof s->list[0]);
    if (s->list == NULL)
      fail ("out of memory");
  }
  s->list[s->count++] = new;
}

static void
model_begin (struct request *r)
{
  bool changes = r->kind == WRITE || r->kind == ZERO || r->kind == TRIM;
  uint64_t s;
  size_t i;

  r->begin = ++now;
  r->busy = true;
  if (!changes)
    return;

  for (s = r->first; s < r->first + r->count; s++) {
    for (i = 0; i < sectors[s].count; i++)
      if (sectors[s].list[i].end == NEVER) {
        __atomic_add_fetch (&overlapping, 1, __ATOMIC_RELAXED);
        break;
      }
    add (&sectors[s],
         (struct candidate) { .value = value_of (r, s), .begin = r->begin,
                              .end = NEVER, .dead = NEVER,
                              .may = r->kind == TRIM });
  }
}

/* Values other than that of KEEP are dead now, if their writes had ended before TIME. */
static void
outdate (struct sector *s, const struct candidate *keep, uint64_t time)
{
  size_t i;

  for (i = 0; i < s->count; i++) {
    struct candidate *c = &s->list[i];

    if (c->end < time && c->dead == NEVER && c->value != keep->value)
      c->dead = now;
  }
}

static void
model_end_change (struct request *r)
{
  uint64_t oldest, s;
  size_t i;

  r->busy = false;
  now++;
  oldest = oldest_read ();
  if (oldest > now)
    oldest = now;
  for (s = r->first; s < r->first + r->count; s++) {
    struct candidate *c = NULL;

    for (i = 0; c == NULL || c->begin != r->begin; i++)
      c = &sectors[s].list[i];
    c->end = now;
    if (!c->may)
      outdate (&sectors[s], c, r->begin);
    collect (&sectors[s], oldest);
  }
}

/* Find the newest entry with this value that a read could see which began at TIME.
 * *IN_FLIGHT: a write to the sector has been in flight since.
 */
static struct candidate *
find (struct sector *s, uint64_t value, uint64_t time, bool *in_flight)
{
  struct candidate *found = NULL;
  size_t i;

  *in_flight = false;
  for (i = 0; i < s->count; i++) {
    struct candidate *c = &s->list[i];

    if (c->end > time)
      *in_flight = true;
    if (c->dead > time && c->value == value &&
        (found == NULL || c->begin > found->begin))
      found = c;
  }
  return found;
}

static void __attribute__ ((__noreturn__))
wrong (const struct request *r, uint64_t s, const char *what, uint64_t word)
{
  uint64_t value = word >> 6;
  size_t i;

  for (i = 0; i < sectors[s].count; i++) {
    const struct candidate *c = &sectors[s].list[i];

    if (c->dead <= r->begin)
      continue;
    fprintf (stderr, "client-model: allowed: request %" PRIu64 "%s,"
             " sent at %" PRIu64 ", done at %" PRId64
             ", outdated at %" PRId64 "\n",
             c->value >> SECTOR_BITS,
             c->may ? " (trim)" : c->value ? "" : " (zero)",
             c->begin, (int64_t) c->end, (int64_t) c->dead);
  }
  fail ("sector %" PRIu64 ", %s sent at %" PRIu64 ", answered at %" PRIu64
        ": %s: %016" PRIx64 " (request %" PRIu64 ", sector %" PRIu64 ")",
        s + load.offset / SECTOR, kind_names[r->kind], r->begin, now, what,
        word, value >> SECTOR_BITS, value % (1 << SECTOR_BITS));
}

/* Could this byte, at this place of the sector, be from a value that the sector may hold? */
static bool
byte_is_possible (const struct request *r, uint64_t s, size_t place,
                  unsigned char byte)
{
  const struct candidate *c = sectors[s].list;
  const struct candidate *end = c + sectors[s].count;
  uint64_t word;
  unsigned char bytes[sizeof word];

  for (; c < end; c++) {
    word = word_of (c->value, place / sizeof word);
    memcpy (bytes, &word, sizeof word);
    if (c->dead > r->begin && bytes[place % sizeof word] == byte)
      return true;
  }
  return false;
}

/* The sector has bytes of several writes. */
static void
check_mixture (const struct request *r, uint64_t s, const uint64_t *words,
               bool in_flight)
{
  const unsigned char *bytes = (const unsigned char *) words;
  size_t i;

  if (!in_flight)
    wrong (r, s, "a mixture, but no write in flight", words[0]);
  for (i = 0; i < SECTOR; i++)
    if (!byte_is_possible (r, s, i, bytes[i]))
      wrong (r, s, "a mixture with a value it cannot hold",
             words[i / sizeof words[0]]);
}

static void
check_sector (const struct request *r, uint64_t s, const uint64_t *words)
{
  uint64_t value = words[0] >> 6;
  const struct candidate *c;
  bool in_flight;
  unsigned i;

  c = find (&sectors[s], value, r->begin, &in_flight);
  for (i = 0; i < WORDS; i++)
    if (words[i] != word_of (value, i)) {
      check_mixture (r, s, words, in_flight);
      return;
    }
  if (c == NULL)
    wrong (r, s, "a value it cannot hold", words[0]);
  if (c->end < r->begin)
    outdate (&sectors[s], c, r->begin);
}

static void
model_end_read (struct request *r)
{
  const uint64_t *words = r->buffer;
  uint64_t s;

  r->busy = false;
  now++;
  for (s = r->first; s < r->first + r->count; s++, words += WORDS)
    check_sector (r, s, words);
}

/* The server said that these sectors of the request read as zero. */
static void
model_check_zero (const struct request *r, uint64_t first, uint64_t count)
{
  bool in_flight;
  uint64_t s;

  for (s = first; s < first + count && s < r->first + r->count; s++)
    if (find (&sectors[s], 0, r->begin, &in_flight) == NULL)
      wrong (r, s, "called zero, but is not", 0);
}

/*----------------------------------------------------------------------
 * Requests
 */

static int
completed (void *user_data, int *error)
{
  struct request *r = user_data;

  if (*error)
    fail ("%s of %" PRIu64 " sectors at sector %" PRIu64 ": %s",
          kind_names[r->kind], r->count, r->first + load.offset / SECTOR,
          strerror (*error));

  pthread_mutex_lock (&lock);
  done[r->kind]++;
  switch (r->kind) {
  case READ:
    model_end_read (r);
    break;
  case WRITE: case ZERO: case TRIM:
    model_end_change (r);
    break;
  default:
    r->busy = false;
    now++;
  }
  pthread_mutex_unlock (&lock);
  return 1;
}

static int
got_extents (void *user_data, const char *metacontext, uint64_t offset,
             uint32_t *entries, size_t nr_entries, int *error)
{
  struct request *r = user_data;
  uint64_t at = offset - load.offset;
  size_t i;

  pthread_mutex_lock (&lock);
  for (i = 0; i + 1 < nr_entries; i += 2) {
    uint64_t end = at + entries[i];

    if (entries[i + 1] & LIBNBD_STATE_ZERO)
      /* An extent that ends inside a sector counts for all of it. */
      model_check_zero (r, at / SECTOR,
                        (end + SECTOR - 1) / SECTOR - at / SECTOR);
    at = end;
  }
  pthread_mutex_unlock (&lock);
  return 0;
}

/* The number of a new request.  No test uses up 32 bits; if one did, the data would look
 * corrupted.
 */
static uint64_t
take_id (void)
{
  if (next_id >> 32)
    fail ("too many requests for one run");
  return next_id++;
}

static enum kind
choose_kind (struct connection *c)
{
  unsigned n = random_below (c, 100);

  if (n < 34)
    return READ;
  if (n < 38 && can_status)
    return STATUS;
  if (n < 82)
    return WRITE;
  if (n < 90)
    return ZERO;
  if (n < 96 && can_trim)
    return TRIM;
  if (n < 98 && can_cache)
    return CACHE;
  return FLUSH;
}

/* A third of the requests go to a few places, so that they overlap.  Half of the other reads go
 * where something was changed a moment ago, to notice if that was lost.  The rest go anywhere.
 */
static void
choose_range (struct request *r)
{
  struct connection *c = r->connection;
  uint64_t limit = MAX_SECTORS < range_sectors ? MAX_SECTORS : range_sectors;
  uint64_t *hot = &hot_spots[random_below (c, HOT_SPOTS)];
  uint64_t *recent = &recent_places[random_below (c, RECENT_PLACES)];
  unsigned size = random_below (c, 400);

  r->count = 1 + random_below (c, size == 0 ? limit : size < 40 ? 256 : 16);
  if (r->count > limit)
    r->count = limit;

  if (random_below (c, 500) == 0)
    *hot = random_below (c, range_sectors);
  if (random_below (c, 3) == 0)
    r->first = *hot + random_below (c, 32);
  else if (r->kind == READ && random_below (c, 2) == 0)
    r->first = *recent;
  else
    r->first = random_below (c, range_sectors);
  if (r->first > range_sectors - r->count)
    r->first = range_sectors - r->count;
  if (r->kind == WRITE || r->kind == ZERO || r->kind == TRIM)
    *recent = r->first;
}

static uint32_t
choose_flags (struct request *r)
{
  struct connection *c = r->connection;
  uint32_t flags = 0;

  if (can_fua && (r->kind == WRITE || r->kind == ZERO || r->kind == TRIM) &&
      random_below (c, 20) == 0)
    flags |= LIBNBD_CMD_FLAG_FUA;
  if (r->kind == ZERO && random_below (c, 2))
    flags |= LIBNBD_CMD_FLAG_NO_HOLE;
  return flags;
}

static void
submit (struct request *r)
{
  nbd_completion_callback cb = { .callback = completed, .user_data = r };
  nbd_extent_callback extents = { .callback = got_extents, .user_data = r };

  pthread_mutex_lock (&lock);
  r->kind = choose_kind (r->connection);
  choose_range (r);
  r->flags = choose_flags (r);
  r->id = take_id ();
  model_begin (r);
  pthread_mutex_unlock (&lock);

  if (r->kind == WRITE)
    fill (r);
  if (send_request (r, cb, extents) == -1)
    fail ("%s: %s", kind_names[r->kind], nbd_get_error ());
}

/* The thread of one connection. */
static void *
work (void *arg)
{
  struct connection *c = arg;
  unsigned i, busy, extra = 0;

  do {
    /* A slow server may need longer until writes have overlapped. */
    bool more = load_goes_on () ||
      (__atomic_load_n (&overlapping, __ATOMIC_RELAXED) == 0 && extra++ < MOST_EXTRA_ROUNDS);

    for (i = busy = 0; i < load.depth; i++) {
      struct request *r = &c->requests[i];

      if (!r->busy && more)
        submit (r);
      busy += r->busy;
    }
    if (busy > 0 && nbd_aio_in_flight (c->nbd) > 0 && !await_answers (c))
      fail ("the connection was lost");
  } while (busy > 0);
  return NULL;
}

/*----------------------------------------------------------------------
 * Beginning and end
 */

static void
look_at_server (void)
{
  struct nbd_handle *nbd = connections[0].nbd;
  int64_t size = nbd_get_size (nbd);

  if (size < 0)
    fail ("%s", nbd_get_error ());
  if (range_sectors == 0 && (uint64_t) size > load.offset)
    range_sectors = (size - load.offset) / SECTOR;
  if (range_sectors == 0 || range_sectors > UINT64_C (1) << SECTOR_BITS ||
      load.offset + range_sectors * SECTOR > (uint64_t) size)
    fail ("the range does not fit into the volume of %" PRId64 " bytes",
          size);
  can_cache = nbd_can_cache (nbd) == 1;
  can_status =
    nbd_can_meta_context (nbd, LIBNBD_CONTEXT_BASE_ALLOCATION) == 1;
}

static void
start_with_zeroes (void)
{
  uint64_t s, n;

  for (s = 0; s < range_sectors; s += n) {
    n = range_sectors - s < MAX_SECTORS ? range_sectors - s : MAX_SECTORS;
    if (nbd_zero (connections[0].nbd, n * SECTOR,
                  load.offset + s * SECTOR, 0) == -1)
      fail ("%s", nbd_get_error ());
  }
  sectors = calloc (range_sectors, sizeof sectors[0]);
  if (sectors == NULL)
    fail ("out of memory");
  for (s = 0; s < range_sectors; s++)
    add (&sectors[s], (struct candidate) { .dead = NEVER });
  for (n = 0; n < HOT_SPOTS; n++)
    hot_spots[n] = random_below (&connections[0], range_sectors);
}

/* Nothing is in flight. */
static void
read_everything (struct connection *c)
{
  struct request *r = &c->requests[0];

  r->kind = READ;
  for (r->first = 0; r->first < range_sectors; r->first += r->count) {
    r->count = range_sectors - r->first;
    if (r->count > MAX_SECTORS)
      r->count = MAX_SECTORS;
    model_begin (r);
    read_now (r);
    model_end_read (r);
  }
}

/* The server must take part in the end of each connection. */
static void
disconnect (void)
{
  unsigned int i;

  for (i = 0; i < load.nr_connections; i++)
    if (nbd_shutdown (connections[i].nbd, 0) == -1)
      fail ("%s", nbd_get_error ());
  close_connections ();
}

static void
usage (void)
{
  fputs ("client-model " LOAD_USAGE " [-r OFFSET:LENGTH] URI\n", stderr);
  exit (EXIT_FAILURE);
}

static void
parse_range (const char *arg)
{
  uint64_t length;
  char rest;

  if (sscanf (arg, "%" SCNu64 ":%" SCNu64 "%c",
              &load.offset, &length, &rest) != 2 ||
      length == 0 || load.offset % SECTOR || length % SECTOR)
    usage ();
  range_sectors = length / SECTOR;
}

int
main (int argc, char *argv[])
{
  unsigned int i;
  uint64_t s;
  int option;

  load.seed = time (NULL) ^ (uint64_t) getpid () << 32;
  while ((option = getopt (argc, argv, LOAD_OPTIONS "r:")) != -1)
    if (option == 'r')
      parse_range (optarg);
    else if (!parse_load_option (option, optarg))
      usage ();
  if (optind != argc - 1 || load.nr_connections == 0 || load.depth == 0)
    usage ();

  printf ("client-model: seed %" PRIu64 "\n", load.seed);
  fflush (stdout);
  open_connections (argv[optind], LIBNBD_CONTEXT_BASE_ALLOCATION);
  look_at_server ();
  start_with_zeroes ();
  run_connections (work);
  for (i = 0; i < load.nr_connections; i++)
    read_everything (&connections[i]);

  printf ("client-model: seed %" PRIu64 ":", load.seed);
  print_counts (done, ",");
  printf (" %" PRIu64 " sectors written while being written\n", overlapping);
  if (overlapping == 0)
    fail ("no writes overlapped, so this run proves nothing");
  disconnect ();
  for (s = 0; s < range_sectors; s++)
    free (sectors[s].list);
  free (sectors);
  exit (EXIT_SUCCESS);
}
