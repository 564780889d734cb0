/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Many simulated histories of servers that take a mirror over from each other: see takeover.h.
 *
 *   test-takeover                              as a test, the same each time
 *   test-takeover --histories N --seed FIRST   for a long run; tells how often each kind of event has happened
 *   test-takeover --seed N --verbose           each step of one
 *
 * In the end nothing goes wrong any more.  Then a server has to start, or go on; the legs have to become alike, and
 * hold all that was acknowledged.
 */

#include <config.h>

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include <glib.h>

#include "sim-run.h"
#include "takeover.h"

#if defined __SANITIZE_THREAD__
#define FIXED 20
#elif defined __SANITIZE_ADDRESS__
#define FIXED 300
#else
#define FIXED 6000
#endif

/* Seeds of rare histories. */
static const uint64_t rare[] = {
  44282,                        /* a leg without its cache cannot begin to recover, and is kept later */
  347498,                       /* only outdated copies know the place of a new voter */
};

#define MSEC (NSEC_PER_SEC / 1000)
#define MAX_ALIVE 3
#define HOT 12                  /* clients use so many sectors around the end of each chunk */

static const char *const event_names[TAKEOVER_EVENTS] = {
  [TAKEN_OVER_RUNNING] = "a server starts while an older one runs",
  [TOLD_TO_STOP] = "a server is told of a higher term",
  [START_REFUSED] = "a start is refused",
  [START_WITHOUT_LEG] = "a server starts without a leg",
  [START_WITHOUT_COPY] = "a server starts without a copy of the log",
  [OLD_MESSAGE_REFUSED] = "a write of a lower term is refused",
  [OWN_MESSAGE_REFUSED] = "a write of an old connection of the same server is refused",
  [ZOMBIE_WRITE_FAILS] = "a client of an old server is refused a write",
  [ZOMBIE_READ_FAILS] = "a client of an old server that is cut off is refused a read",
  [DIED_ERASING] = "a server dies when it has erased a copy of the log to write it anew",
  [REQUEST_WAITS] = "a request waits",
  [LEG_KEPT] = "it waits while a leg is kept",
  [LOSS_TOLD] = "a flush tells of a loss",
  [WRITE_LOST] = "a write that was not flushed is lost",
  [DISK_BLANK] = "a machine is back with a blank disk",
  [DISK_ROLLED_BACK] = "a machine is back with an old image of its disk",
  [VOTERS_CHANGED] = "a voter is added, removed or moved",
  [DIED_CLAIMING] = "a start dies between two leg servers",
  [TERM_RAISED] = "a server takes a new term",
};

struct server servers[MAX_SERVERS];
unsigned int num_servers;

static struct sim_rng rng;
static unsigned int machines, voters, num_legs; /* voters: at first */
static bool with_power_cuts;
static enum { NO_BAD_DISK, BLANK, ROLLED_BACK } bad_disk; /* that is still to come */
static unsigned int bad_machine;
static bool calm;               /* the history ends */

static uint32_t
below (uint32_t n)
{
  return sim_below (&rng, n);
}

/* From a few steps to some seconds. */
static uint64_t
some_time (void)
{
  static const uint32_t most[] = { 30000, 300000, 1000 * MSEC, 4000 * MSEC };

  return below (most[below (G_N_ELEMENTS (most))]);
}

/*----------------------------------------------------------------------
 * A server: what the plugin does
 */

static struct io_region
region_of (const struct server *s, unsigned int export)
{
  struct block_device *bdev = s->links[export] != NULL ? &s->links[export]->bdev : NULL;

  return (struct io_region) { bdev, 0, bdev != NULL ? bdev->size / DM_IO_SECTOR_SIZE : 0 };
}

static struct dm_log_copy
copy_of (const struct server *s, unsigned int export)
{
  return (struct dm_log_copy) { .region = region_of (s, export), .name = net_name (export),
                                .place = machines > voters ? net_name (export) : NULL };
}

static bool
open_later (struct server *s, unsigned int export)
{
  g_autofree char *error = NULL;
  int r;

  if (!net_open (s, export))
    return false;
  r = bdev_claim (&s->links[export]->bdev, &s->claim, &error);
  if (r == -EBUSY) {
    net_meet_rival (s->links[export]);
    sim_yield ();
  }
  if (r < 0)
    net_close (s, export);
  return r == 0;
}

/* What lib/volume does with labels. */

static struct dm_mirror_verdict
judge_leg (struct server *s, unsigned int leg, const struct block_device *bdev)
{
  struct dm_log_leg known;

  dm_log_get_leg (s->log, leg, &known);
  if (bdev == NULL || (bdev_replica (bdev) == strtoull (known.identity, NULL, 10) && bdev_mark (bdev) >= known.label))
    return (struct dm_mirror_verdict) { .kind = DM_MIRROR_VOUCHED };
  return (struct dm_mirror_verdict) { DM_MIRROR_UNVERIFIED, "it has another label", .is_no_source = true };
}

static struct dm_mirror_verdict
judge (void *server, const char *id, const struct io_region *region, const struct io_region *source)
{
  return judge_leg (server, id[strlen (id) - 1] - '0', region->bdev);
}

static void
before_recovery (void *server, const char *id, const struct io_region *region, const struct io_region *source)
{
  char identity[] = { '0' + bdev_replica (region->bdev), '\0' };

  if (source != NULL && bdev_replica (region->bdev) > 1)
    dm_log_rename (((struct server *) server)->log, id[strlen (id) - 1] - '0', &(struct dm_log_leg) { .identity = identity });
}

static bool
reopen (void *server, const char *name, struct io_region *region)
{
  unsigned int export = machines + name[strlen (name) - 1] - '0';

  if (!open_later (server, export))
    return false;
  *region = region_of (server, export);
  return true;
}

static void
unopen (void *server, struct io_region *region)
{
  net_close (server, machines + region->bdev->name[strlen (region->bdev->name) - 1] - '0');
}

static unsigned int
find_copies (void *server)
{
  struct server *s = server;
  struct dm_log_copy copy;
  unsigned int i;

  for (i = 0; i < machines; i++)
    if (s->named & 1 << i && s->links[i] == NULL && open_later (s, i)) {
      copy = copy_of (s, i);
      dm_log_add_copy (s->log, &copy);
    }
  return 0;                     /* with a majority the log knows how many are missing */
}

static struct dm_log *
new_log (const struct dm_log_copy *copies, char **error)
{
  struct dm_log_leg legs[MAX_LEGS];
  unsigned int i;

  for (i = 0; i < num_legs; i++)
    legs[i] = (struct dm_log_leg) {
      .id = (char *) net_name (machines + i), .identity = (char *) "1", .state = DM_LOG_IN_SYNC, .sectors = SECTORS,
    };
  return dm_log_new (NULL, voters, copies, SECTORS, DM_LOG_MIN_CHUNK, num_legs, legs, error);
}

/* Returns how many are open. */
static unsigned int
get_copies (const struct server *s, struct dm_log_copy *copies)
{
  unsigned int n = 0, i;

  for (i = 0; i < machines; i++)
    if (s->links[i] != NULL)
      copies[n++] = copy_of (s, i);
  return n;
}

/* A start may die or stall before it has a majority. */
static void
falter (struct server *s)
{
  if (s == servers || calm || !sim_chance (&rng, 8))
    return;
  if (sim_chance (&rng, 70))
    sim_sleep (TIMEOUT + some_time ());
  else {
    sim_count (DIED_CLAIMING);
    net_end_server (s);
    sim_yield ();
  }
}

static bool
open_log (struct server *s, char **error)
{
  const struct dm_log_rules rules = { .voters = voters, .may_change = true, .takeover = s->takeover };
  struct dm_log_copy copies[MAX_MACHINES];
  struct block_device *legs[MAX_LEGS];
  struct dm_log_outlook outlook;
  unsigned int n = 0, i;

  for (i = 0; i < machines + num_legs; i++)
    if ((i >= machines || s->named & 1 << i) && net_open (s, i) && i >= machines)
      legs[n++] = &s->links[i]->bdev;
  if (!dm_log_look_ahead (&outlook, "host", &rules, get_copies (s, copies), copies, n, legs, error))
    return false;
  if (s != servers && outlook.copy == NULL) {
    *error = g_strdup ("there is no log");
    return false;
  }
  s->claim.term = outlook.term;
  for (i = 0; i < machines + num_legs; i++) {
    if (s->links[i] != NULL && !dm_log_claim (&outlook, &s->claim, &s->links[i]->bdev, error))
      return false;
    if (i < machines / 2)
      falter (s);
  }
  for (i = 0; i < machines + num_legs; i++)
    if (s->links[i] != NULL && bdev_is_unclaimed (&s->links[i]->bdev))
      net_close (s, i);
  n = get_copies (s, copies);
  s->log = s == servers ? new_log (copies, error) : dm_log_load (n, copies, error);
  return s->log != NULL && dm_log_set_term (s->log, &s->claim.term, &rules, error);
}

static bool
assemble (struct server *s, char **error)
{
  struct dm_mirror_options options = {
    .reopen = reopen, .unopen = unopen, .find_copies = find_copies, .judge = judge, .before_recovery = before_recovery,
    .pause = oracle_pause, .reconnect_window = 120 * NSEC_PER_SEC, .context = s,
  };
  struct dm_mirror_leg legs[MAX_LEGS];
  unsigned int i;

  if (!open_log (s, error))
    return false;
  options.log = s->log;
  for (i = 0; i < num_legs; i++)
    legs[i] = (struct dm_mirror_leg) { .region = region_of (s, machines + i), .name = net_name (machines + i),
                                       .verdict = judge_leg (s, i, region_of (s, machines + i).bdev) };
  s->mirror = dm_mirror_new (num_legs, legs, &options, error);
  return s->mirror != NULL;
}

static void
note_start (struct server *s)
{
  const struct server *other;
  unsigned int i;

  sim_trace ("server %u serves, with term %" PRIu64, s->number, s->claim.term.number);
  for (other = servers; other < servers + num_servers; other++) {
    if (other->serving_since != 0 && other->claim.term.number == s->claim.term.number)
      sim_fail ("servers %u and %u have started with one term", other->number, s->number);
    if (other->serving_since != 0 && other->alive)
      sim_count (TAKEN_OVER_RUNNING);
  }
  for (i = 0; i < machines + num_legs; i++)
    if (s->links[i] == NULL)
      sim_count (i < machines ? START_WITHOUT_COPY : START_WITHOUT_LEG);
  s->serving_since = sim_steps;
  s->whole_since = dm_log_is_short (s->log) ? 0 : sim_steps;
  s->serving_at = sim_now;
}

static void *
client (void *server)
{
  struct server *s = server;
  struct dm_mirror_client me;
  uint32_t n, sector;

  dm_mirror_client_init (s->mirror, &me);
  for (n = 2 + below (10); n > 0 && !calm; n--) {
    net_await_running (s);
    sector = (1 + below (CHUNKS - 1)) * DM_LOG_MIN_CHUNK - HOT / 2 + below (HOT - 2);
    if (sim_chance (&rng, 55))
      oracle_write (s, sector, 1 + below (3));
    else if (sim_chance (&rng, 70))
      oracle_read (s, sector, 1 + below (3));
    else
      oracle_flush (s, &me);
    sim_sleep (some_time ());
  }
  dm_mirror_client_end (s->mirror, &me);
  s->clients--;
  return NULL;
}

/* The job of claim.c. */
static void *
defend (void *server)
{
  struct server *s = server;
  enum log_contest contest;

  while ((contest = log_rivals_settle (&s->rivals, s->log, TIMEOUT)) != LOG_CONTEST_LOST) {
    if (contest == LOG_CONTEST_WON) {
      s->claim.raised = dm_log_last_term (s->log);
      sim_trace ("server %u goes on with term %" PRIu64, s->number, s->claim.raised);
      sim_count (TERM_RAISED);
    }
    sim_sleep (NSEC_PER_SEC / 4);
    net_await_running (s);
  }
  oracle_give_way (s);
  net_end_server (s);
  sim_yield ();
  return NULL;
}

static void *
run_server (void *server)
{
  struct server *s = server;
  char *error = NULL;

  if (assemble (s, &error)) {
    note_start (s);
    s->clients = 2;
    dm_mirror_start (s->mirror);
    sim_spawn (defend, s, "defend");
    sim_spawn (client, s, "client");
    return client (s);
  }
  sim_trace ("server %u is refused: %s", s->number, error);
  sim_count (START_REFUSED);
  g_free (error);
  net_end_server (s);
  sim_yield ();
  return NULL;
}

/*----------------------------------------------------------------------
 * A history
 */

static unsigned int
count_alive (void)
{
  unsigned int n = 0, i;

  for (i = 0; i < num_servers; i++)
    n += servers[i].alive;
  return n;
}

static struct server *
start_server (bool takeover)
{
  struct server *s = &servers[num_servers];

  if (num_servers == MAX_SERVERS)
    sim_fail ("no server starts and stays");
  *s = (struct server) { .number = num_servers, .machine = below (machines), .takeover = takeover, .alive = true };
  s->named = (1 << (calm ? machines : voters)) - 1;
  if (num_servers > 0 && !calm && machines > voters)
    s->named ^= 1 << below (machines) | 1 << below (machines) | 1 << voters;
  if (num_servers++ > 0 && !calm && sim_chance (&rng, 25))
    s->erasures_left = 1 + below (machines / 2 + 1);
  sim_trace ("server %u starts on machine %u", s->number, s->machine);
  sim_set_process (sim_spawn (run_server, s, "server"), s);
  return s;
}

static void
cut_cables (unsigned int machine, unsigned int percent, uint64_t until)
{
  unsigned int i;

  for (i = 0; i < machines; i++)
    if (sim_chance (&rng, percent)) {
      sim_trace ("the cable between %u and %u is cut until %.6f", machine, i, until / 1e9);
      net_cut (machine, i, until);
    }
}

/* What log-files-change.c does. */
static void *
change_voters (void *server)
{
  struct server *s = server;
  const unsigned int from = below (machines), to = below (machines), how = below (3);
  const bool removes = how != 0, adds = how != 1;

  if ((!adds || !(s->named & 1 << to)) &&
      dm_log_change_voters (s->log, removes ? net_name (from) : NULL, adds ? net_name (to) : NULL, false) == 0) {
    sim_trace ("server %u: vote of %d goes to %d", s->number, removes ? (int) from : -1, adds ? (int) to : -1);
    sim_count (VOTERS_CHANGED);
    s->named = (s->named & ~(removes << from)) | adds << to;
    if (removes && s->links[from] != NULL && dm_log_remove_copy (s->log, &s->links[from]->bdev, NULL, NULL) == 0)
      net_close (s, from);
  }
  s->changing = false;
  return NULL;
}

/* The only server, if all is in sync and in use. */
static struct server *
find_healthy (void)
{
  struct server *s = servers;
  unsigned int all;

  if (count_alive () != 1)
    return NULL;
  while (!s->alive)
    s++;
  return s->serving_since != 0 && dm_mirror_is_in_sync (s->mirror) &&
    dm_log_copies (s->log, &all) == dm_log_voters (s->log) ? s : NULL;
}

/* An old image is noticed only while the others can be reached: so nothing else goes wrong until it has been. */
static void
spoil_disk (uint64_t until)
{
  const struct server *s = find_healthy ();

  if (bad_disk == ROLLED_BACK && (s == NULL || s->stopped_until > sim_now || s != &servers[num_servers - 1] ||
                                  s->erasures_left != 0))
    return;
  sim_trace ("machine %u gets a bad disk of kind %d", bad_machine, bad_disk);
  sim_count (bad_disk == BLANK ? DISK_BLANK : DISK_ROLLED_BACK);
  if (bad_disk == ROLLED_BACK) {
    net_heal ();
    sim_sleep (10 * NSEC_PER_SEC);
    if (find_healthy () != s)
      return;
  }
  net_kill_leg_servers (bad_machine, bad_disk == BLANK ? until : sim_now + some_time ());
  if (bad_disk == BLANK)
    net_blank (bad_machine);
  else {
    net_roll_back ();
    sim_sleep (20 * NSEC_PER_SEC);
  }
  bad_disk = NO_BAD_DISK;
}

static void
cut_power (uint64_t until)
{
  const unsigned int first = below (machines), n = sim_chance (&rng, 60) ? 1 : 2 + below (machines - 1);

  for (unsigned int i = first; i < first + n; i++) {
    sim_trace ("machine %u loses power", i % machines);
    net_kill_leg_servers (i % machines, until + some_time ());
    net_lose_caches (i % machines);
    for (struct server *s = servers; s < servers + num_servers; s++)
      if (s->alive && s->machine == i % machines && sim_chance (&rng, 50))
        net_end_server (s);
  }
}

/* Mostly to the newest server. */
static void
make_trouble (void)
{
  struct server *s = &servers[sim_chance (&rng, 70) ? num_servers - 1 : below (num_servers)];
  uint64_t until = sim_now + some_time () * (1 + below (5));

  switch (below (10)) {
  case 0:
    if (s->alive)
      net_end_server (s);
    break;
  case 1:
    sim_trace ("server %u is stopped until %.6f", s->number, until / 1e9);
    s->stopped_until = MAX (s->stopped_until, until);
    break;
  case 2:
    cut_cables (s->machine, 100, until + below (2) * 8 * NSEC_PER_SEC);
    break;
  case 3:
    cut_cables (below (machines), 40, until);
    break;
  case 4:
    net_kill_leg_servers (below (machines), until);
    break;
  case 5:
    if (with_power_cuts)
      cut_power (until);
    break;
  case 6:
    if (bad_disk != NO_BAD_DISK)
      spoil_disk (until);
    else if (machines > voters && s->alive && s->serving_since != 0 && !s->changing) {
      s->changing = true;
      sim_set_process (sim_spawn (change_voters, s, "user"), s);
    }
    break;
  default:
    if (count_alive () < MAX_ALIVE)
      start_server (sim_chance (&rng, 80));
  }
}

static bool reading, all_read;

/* A fiber of the server, which may yet hear of the term of one that has died while it started. */
static void *
read_all (void *server)
{
  uint32_t chunk;
  bool ok = true;

  for (chunk = 1; ok && chunk < CHUNKS; chunk++)
    ok = oracle_read (server, chunk * DM_LOG_MIN_CHUNK - HOT / 2, HOT / 2) &&
      oracle_read (server, chunk * DM_LOG_MIN_CHUNK, HOT / 2);
  all_read = ok;
  reading = false;
  return NULL;
}

static void
finish (void)
{
  unsigned int tries;
  struct server *s;

  sim_trace ("---- nothing goes wrong any more");
  calm = true;
  net_heal ();
  for (s = servers; s < servers + num_servers; s++) {
    s->stopped_until = MIN (s->stopped_until, sim_now);
    s->erasures_left = 0;
    s->named = (1 << machines) - 1;
  }
  for (tries = 0, all_read = false; !all_read; tries++) {
    if (tries == 400)
      sim_fail ("the mirror does not become whole");
    if (count_alive () == 0)
      start_server (false);
    sim_sleep (NSEC_PER_SEC);
    s = find_healthy ();
    if (s == NULL || s->clients > 0 || s->changing)
      continue;
    reading = true;
    sim_set_process (sim_spawn (read_all, s, "reader"), s);
    while (reading && s->alive)
      sim_sleep (MSEC);
  }
  if (net_find_difference () >= 0)
    sim_fail ("the legs differ in sector %d", net_find_difference ());
}

static void
history (void)
{
  static const unsigned char lateness[] = { 0, 0, 5, 30 };
  bool has_image = false;
  unsigned int n;

  start_server (false);
  while (servers->serving_since == 0)
    sim_sleep (100000);
  net_set_late (lateness[below (G_N_ELEMENTS (lateness))]);
  for (n = 2 + below (9); n > 0; n--) {
    sim_sleep (some_time ());
    if (bad_disk == ROLLED_BACK && (!has_image || sim_chance (&rng, 20)))
      net_take_image (bad_machine);
    else
      make_trouble ();
    has_image = true;
  }
  sim_sleep (some_time () * (1 + below (3)));
  finish ();
}

void
sim_history (const struct sim_options *options)
{
  sim_memory_reset ();
  rng.state = options->seed * 3;
  sim_media.state = options->seed * 3 + UINT64_C (0x100000001);
  sim_schedule.state = options->seed * 3 + UINT64_C (0x200000002);
  sim_style = (struct sim_style) { .yield = 5 + below (60), .io = 20 + below (75) };
  sim_now = NSEC_PER_SEC;
  machines = 3 + below (3) * below (2);
  voters = machines > 3 && sim_chance (&rng, 50) ? machines - 1 : machines;
  num_legs = sim_chance (&rng, 70) ? 3 : 2;
  with_power_cuts = sim_chance (&rng, 50);
  bad_disk = voters == machines && num_legs == 3 ? below (3) : NO_BAD_DISK;
  bad_machine = below (machines);
  num_servers = 0;
  calm = false;
  net_init (machines, num_legs, machines > voters);
  oracle_init (machines == voters);
  sim_run (history, SIM_NEVER);
}

int
main (int argc, char **argv)
{
  static gint64 histories = 1, seed = -1;
  static gboolean verbose;
  const GOptionEntry entries[] = {
    { "histories", 0, 0, G_OPTION_ARG_INT64, &histories, "how many", "N" },
    { "seed", 0, 0, G_OPTION_ARG_INT64, &seed, "the first", "N" },
    { "verbose", 0, 0, G_OPTION_ARG_NONE, &verbose, "each step", NULL },
    G_OPTION_ENTRY_NULL
  };
  g_autoptr (GOptionContext) context = g_option_context_new (NULL);
  g_autoptr (GError) error = NULL;

  g_option_context_add_main_entries (context, entries, NULL);
  if (!g_option_context_parse (context, &argc, &argv, &error)) {
    fprintf (stderr, "%s\n", error->message);
    return 2;
  }
  sim_verbose = verbose;
  sim_run_init (event_names, TAKEOVER_EVENTS);
  if (seed >= 0) {
    sim_run_histories (seed, histories);
    sim_print_counts ();
    printf ("# %u findings\n", sim_findings);
    return sim_findings > 0;
  }
  printf ("1..1\n");
  sim_run_histories (1, FIXED);
  for (size_t i = 0; i < G_N_ELEMENTS (rare); i++)
    sim_run_histories (rare[i], 1);
  printf ("%s 1 - %d histories\n", sim_findings == 0 && (FIXED < 5000 || sim_have_all_happened ()) ? "ok" : "not ok",
          FIXED);
  return 0;
}
