/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* One history: a mirror is made, and served a few times.  Each time ends by kill -9, a power cut or
 * an orderly stop, and the operator is at work in between.  At last a backup may be started where
 * it is.
 */

#include <config.h>

#include <glib.h>

#include "operator.h"
#include "sim-inspect.h"

struct sim_rng sim_plan;
struct world world;

static struct course {
  struct line next; /* for the next start */
  bool refused;     /* the last one */
  bool last;        /* no server follows, so this one only looks around */
} course;

unsigned int
pick_slot (unsigned int set)
{
  for (unsigned int n = pick (0, __builtin_popcount (set) - 1); n > 0; n--)
    set &= set - 1;
  return __builtin_ctz (set);
}

/*----------------------------------------------------------------------
 * Command lines
 */

void
lines_add (unsigned int slots, bool has_worked)
{
  struct line *last = world.n_lines > 0 ? &world.lines[world.n_lines - 1] : NULL;

  if (last != NULL && last->tree == world.tree && last->slots == slots)
    last->has_worked |= has_worked;
  else if (last != NULL && (!last->has_worked || world.n_lines == MAX_LINES))
    *last = (struct line){ world.tree, slots, .has_worked = has_worked };
  else
    world.lines[world.n_lines++] = (struct line){ world.tree, slots, .has_worked = has_worked };
}

static struct line
pick_line (void)
{
  struct line line = world.lines[chance (60) ? world.n_lines - 1 : pick (0, world.n_lines - 1)];

  if (line.tree != world.tree)
    line = world.lines[world.n_lines - 1];
  if (chance (30))
    line.slots = BIT (pick_slot (line.slots));
  line.degraded = chance (10);
  line.readonly = chance (12);
  return line;
}

static void
on_message (void *context, GLogLevelFlags level, const char *text)
{
  sim_trace ("log: %s", text);
}

static void
on_takeover (void *context, const char *text)
{
  sim_fail ("there is no other server, but: %s", text);
}

static struct volume *
assemble (const struct line *line, bool is_new, char **error)
{
  static const struct volume_owner owner = { .notices.fn = status_notice,
                                             .message = on_message,
                                             .taken_over = on_takeover };
  const char *args[SLOTS + 10];
  unsigned int n = 0;

  for (unsigned int left = line->slots, slot; left != 0; left &= ~BIT (slot)) {
    slot = pick_slot (left);
    args[n++] = path_of ((struct place){ line->tree, slot }, SIM_LEG);
  }
  g_autofree char *log =
    g_strconcat ("log=", path_of ((struct place){ line->tree, LOG_SLOT }, SIM_COPY), NULL);
  const struct {
    bool is_said;
    const char *text;
  } options[] = {
    { world.log_elsewhere && line->tree != STRANGE_TREE, log },
    { is_new, "init=clean" },
    { is_new, "chunk=64K" },
    { is_new && world.integrity, "integrity=on" },
    { world.integrity, "integrity-cache=16K" },
    { line->degraded, "degraded=yes" },
    { line->readonly, "readonly=yes" },
    { chance (60), "read=first" },
  };

  for (size_t i = 0; i < G_N_ELEMENTS (options); i++)
    if (options[i].is_said)
      args[n++] = options[i].text;
  args[n] = NULL;
  g_autofree char *text = sim_verbose ? g_strjoinv (" ", (char **)args) : NULL;

  sim_trace ("$ nbdkit dmio %s", text);
  return volume_from_args (args, &owner, error);
}

/*----------------------------------------------------------------------
 * A server
 */

static void
count_start (const struct line *line)
{
  const struct line *right = &world.lines[world.n_lines - 1];

  sim_count (line->tree == world.tree ? OP_STARTED : OP_VISIT);
  if (line->degraded)
    sim_count (OP_DEGRADED);
  if (line->readonly)
    sim_count (OP_READONLY);
  if ((line->slots & ~right->slots) != 0)
    sim_count (OP_OLD_LINE);
  else if (line->slots != right->slots)
    sim_count (OP_ONE_SEED);
}

static bool
start (void)
{
  g_autofree char *error = NULL;

  world.line = course.next;
  world.troubled = course.refused = false;
  oracle_start ();
  world.volume = assemble (&world.line, world.n_servers == 0, &error);
  if (world.volume == NULL) {
    if (world.n_servers == 0)
      sim_fail ("a new mirror does not start: %s", error);
    oracle_refused (error);
    course.refused = true;
    return false;
  }
  world.n_servers++;
  count_start (&world.line);
  oracle_started ();
  if (world.line.tree == world.tree)
    status_look ();
  if (sim_with_wide)
    inspect_widen_after (volume_mirror (world.volume), 1);
  if (!volume_start_jobs (world.volume, &error))
    sim_fail ("its jobs do not start: %s", error);
  return true;
}

static void
work (void)
{
  if (world.n_servers == 1) {
    status_wait (1);
    client_write_and_flush ();
  }
  if (chance (25))
    sim_cut_after (pick (1, chance (50) ? 300 : 1500));
  struct sim_fiber *client = sim_spawn (client_run, NULL, "client");

  for (unsigned int n = pick (0, 2); n > 0 && !oracle_is_in_doubt (); n--) {
    sim_sleep (pick (0, 300) * UINT64_C (1000));
    user_act ();
    oracle_review ();
  }
  sim_join (client);
  if (chance (50))
    client_write_and_flush ();
  if (chance (30)) {
    status_wait (2);
    client_read_all ();
  }
  if (chance (5))
    act_overwrite_served ();
  status_look ();
}

static void
look_around (void)
{
  client_write_and_flush ();
  sim_sleep (chance (20) ? 3 * SECOND : 20 * MSEC);
  if (world.line.tree == world.tree)
    status_look ();
  client_read_all ();
}

static void
serve (void)
{
  if (!start ())
    return;
  if (course.last || chance (60))
    client_read_all ();
  if (course.last || world.line.readonly || oracle_is_in_doubt ())
    look_around ();
  else
    work ();
  if (!course.last && chance (35)) {
    sim_cut_after (pick (1, 20));
    sim_sleep (SIM_NEVER / 2);
  }
  sim_trace ("the server stops");
  if (!course.last && chance (10))
    sim_cut_after (pick (1, 200));
  volume_free (world.volume);
}

static void
clean_up (bool crashed)
{
  const bool power = chance (crashed ? 50 : 20);

  sim_trace ("**** %s%s", crashed ? "killed" : "ended", power ? ", and the power is cut" : "");
  world.volume = NULL;
  sim_io_cut (power);
  sim_close_all ();
  if (power)
    sim_names_power_cut ();
  FOR_EACH_FILE (f) {
    if (power)
      sim_lose_cache (f->dev);
    f->dev->failing = 0;
    f->disturbed = false;
  }
}

/* False if the start is refused. */
static bool
run_server (struct line line)
{
  course.next = line;
  const bool may_cut = world.n_servers > 0 && !course.last && chance (7);
  const bool crashed = !sim_run (serve, may_cut ? pick (1, 400) : SIM_NEVER);

  if (crashed)
    sim_count (OP_CRASH);
  if (!course.refused)
    oracle_end (crashed);
  clean_up (crashed);
  sim_now += chance (20) ? 10 * MSEC : pick (1, 100) * SECOND;
  return !course.refused;
}

/* The operator tries what refusals advise.  False if the mirror does not start any more. */
static bool
insist (struct line line)
{
  for (unsigned int tries = 0; tries < 2; tries++) {
    if (oracle_is_ours (&line) && run_server (line))
      return true;
    if (tries == 0 && chance (50)) {
      line.slots = world.lines[world.n_lines - 1].slots;
      line.has_worked = world.lines[world.n_lines - 1].has_worked;
    }
    line.degraded = true;
  }
  return false;
}

/*----------------------------------------------------------------------
 * The beginning and the end
 */

static void
serve_stranger (void)
{
  g_autofree char *error = NULL;
  struct volume *v = assemble (&(struct line){ STRANGE_TREE, .slots = BIT (0) }, true, &error);

  if (v == NULL)
    sim_fail ("a new mirror does not start: %s", error);
  volume_free (v);
}

static void
make_stranger (void)
{
  struct file *leg = file_create ((struct place){ STRANGE_TREE, 0 }, SIM_LEG);

  leg->strange = true;
  client_fill (leg);
  sim_run (serve_stranger, SIM_NEVER);
  clean_up (false);
  FOR_EACH_FILE (f)
    f->strange = true;
}

static void
plan (void)
{
  static const unsigned char yields[] = { 100, 50, 20, 5 }, ios[] = { 20, 50, 80, 95 };

  sim_style = (struct sim_style){ .yield = yields[pick (0, 3)] };
  sim_style.io = ios[pick (0, 3)];
  world = (struct world){ .tree = 'm', .own_disks = chance (50) };
  world.same_inode = world.own_disks && chance (50);
  world.twins = world.same_inode && chance (50);
  world.log_elsewhere = chance (12);
  world.integrity = chance (30);
  course = (struct course){ 0 };
}

static void
make_legs (void)
{
  const struct file *first = NULL;

  for (unsigned int n = chance (80) ? 2 : 3; n > 0; n--) {
    const int slot = files_new_slot ();
    struct file *leg = file_create (here (slot), SIM_LEG);

    client_fill (leg);
    leg->copied = false;
    first = first != NULL ? first : leg;
    if (world.same_inode) {
      leg->dev->inode = first->dev->inode;
      leg->dev->mtime = leg->dev->stable_mtime = first->dev->mtime;
      leg->dev->file_system = 1 + leg->dev->index;
      leg->dev->file_system_uuid = world.twins ? 0 : leg->dev->file_system;
    }
  }
  if (world.log_elsewhere) /* so that its directory exists */
    file_create (here (LOG_SLOT), SIM_LEG)->strange = true;
  world.first_members = world.founders = world.used_slots;
  lines_add (world.used_slots, true);
}

/* Start a copy of the mirror, or of one leg, while the legs that it was made of are in place. */
static void
visit_backup (void)
{
  if (world.meddled || world.members_may_change || world.members == 0)
    return;
  if (world.n_backups == 0 || chance (70))
    act_back_up ();
  struct line line = pick_line ();

  line.tree = (tree_name)('0' + world.n_backups - 1);
  line.slots &= world.members & world.founders;
  FOR_EACH_SLOT (slot, line.slots) {
    const struct file *copy = file_at ((struct place){ line.tree, slot }, SIM_LEG);

    if (copy == NULL || copy->of != file_at (here (slot), SIM_LEG))
      return;
  }
  if (line.slots == 0)
    return;
  if (chance (30))
    FOR_EACH_SLOT (slot, world.used_slots & ~line.slots)
      files_remove ((struct place){ line.tree, slot }, ALL_KINDS);
  if (oracle_is_ours (&line) && !run_server (line) && !line.degraded) {
    line.degraded = true;
    run_server (line);
  }
}

static void
meanwhile (void)
{
  if (chance (40))
    act_back_up ();
  for (unsigned int n = chance (25) ? 0 : chance (70) ? 1 : pick (2, 3); n > 0; n--)
    act_on_files ();
}

static void
run_servers (void)
{
  run_server (world.lines[0]);
  for (unsigned int n = pick (1, 3); n > 0 && !oracle_is_in_doubt (); n--) {
    course.last = n == 1;
    if (course.last && !world.meddled && chance (30)) {
      visit_backup ();
      return;
    }
    meanwhile ();
    if (!insist (pick_line ()))
      return;
  }
}

void
sim_history (const struct sim_options *options)
{
  sim_plan.state = options->seed * 3;
  sim_schedule.state = options->seed * 3 + UINT64_C (0x100000001);
  sim_media.state = options->seed * 3 + UINT64_C (0x200000002);
  sim_now = 10 * SECOND;
  sim_tick = 0;
  sim_names_off_limits = NULL;
  sim_memory_reset ();
  files_init ();
  plan ();
  client_init ();
  oracle_init ();
  if (chance (25))
    make_stranger ();
  make_legs ();
  run_servers ();
  sim_devices_clear ();
}
