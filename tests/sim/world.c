/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The members of a mirror and their machines: see world.h. */

#include <config.h>

#include <string.h>

#include "base/path.h"
#include "dmioctl.h"
#include "guests.h"
#include "inspect/disk-label.h"
#include "inspect/sidecar.h"
#include "oracle.h"
#include "snapshots/commands.h"

struct world world;

const char *const setup_names[SETUPS] = { "files", "disks", "machines" };
const char *const machine_names[SIM_MAX_MACHINES] = { "host", "north", "south", "west",  "east",
                                                      "five", "six",   "seven", "eight", "nine" };

static uint32_t ticks;

uint32_t
tick (void)
{
  return ++ticks;
}

uint32_t
world_pick_block (void)
{
  return chance (world.is_wide ? 50 : 80) ? PICK_FROM (world.hot) : pick (0, world.blocks - 1);
}

uint32_t
choose_block (void)
{
  const uint32_t block =
    choose_number ("block", MAX_BLOCKS, 0, world.blocks - 1, world_pick_block ());

  return block < MAX_BLOCKS ? block : 0;
}

/*----------------------------------------------------------------------
 * Where things are
 */

void
sim_on_name (struct sim_medium *m)
{
  if (m->leg == NULL && g_str_has_suffix (m->name, ".img") &&
      !g_str_has_suffix (m->name, "log.img") && strstr (m->name, POINTS_FOLDER) == NULL) {
    m->leg = g_new0 (struct leg, 1);
    m->leg->offset = world.file_offset;
  }
}

bool
world_can_have_drives (unsigned int n)
{
  return sim_num_drives + n + MAX_MEMBERS + SIM_MAX_MACHINES < SIM_MAX_DRIVES + world.num_members;
}

void
world_forbid (const struct sim_drive *drive, const char *why)
{
  for (struct sim_medium *m = drive->media; m != NULL; m = m->next)
    m->off_limits = why;
}

struct sim_medium *
world_new_leg (struct sim_drive *drive)
{
  return medium_new (drive, world.file_offset + (uint64_t)world.blocks * BLOCK);
}

void
world_grow (void)
{
  if (world.blocks < world.most_blocks)
    world.grown_from = world.blocks;
  world.blocks = world.most_blocks;
}

/* Servers tell a new size only to new connections, so this is for local legs. */
bool
world_enlarge_legs (void)
{
  const uint32_t more = world.most_blocks - world.blocks;

  FOR_EACH_MEMBER (m)
    if (m->is_spare ||
        (m->belongs && (member_is_remote (m) ||
                        (m->kind == MEMBER_DISK && m->has_log && more != LEAST_DISK_BLOCKS))))
      return false;
  if (!status_is_whole ())
    return false;
  sim_trace ("$ the legs are enlarged");
  FOR_EACH_MEMBER (m)
    if (m->belongs && m->has_leg && more > 0) {
      const uint64_t end = member_leg (m)->leg->offset + (uint64_t)world.blocks * BLOCK;

      if (m->kind == MEMBER_DISK && m->has_log) /* the oracle takes the new part for zeroes */
        medium_poke (member_leg (m), end, member_leg (m)->size - end, NULL);
      member_leg (m)->size += (uint64_t)more * BLOCK;
      medium_touch (member_leg (m));
    }
  world_grow ();
  return true;
}

static struct sim_medium *
file_of (const struct member *m, const char *suffix)
{
  char path[80];

  g_stpcpy (g_stpcpy (path, m->stem), suffix);
  return names_on_drive (m->drive, path);
}

struct sim_medium *
member_leg (const struct member *m)
{
  if (!m->has_leg)
    return NULL;
  return m->kind == MEMBER_DISK ? m->drive->disk :
                                  file_of (m, m->kind == MEMBER_MACHINE ? "/v/leg.img" : "");
}

struct sim_medium *
member_log (const struct member *m, uint64_t *offset)
{
  *offset = m->kind == MEMBER_DISK ? DISK_LABEL_LOG_SECTOR * SECTOR : 0;
  if (!m->has_log)
    return NULL;
  return m->kind == MEMBER_DISK ? m->drive->disk :
                                  file_of (m, member_is_remote (m) ? "/v/log.img" : ".dmlog");
}

struct sim_medium *
member_sums (const struct member *m, uint64_t *offset)
{
  struct sim_medium *log = member_log (m, offset);

  if (m->kind == MEMBER_FILE || m->kind == MEMBER_LOG)
    return m->has_log ? file_of (m, ".dmsum") : NULL;
  *offset += (uint64_t)SIDECAR_AREA_SUMS * SECTOR;
  return log;
}

bool
member_has_label (const struct member *m, bool is_second)
{
  const uint64_t block = is_second ? DISK_LABEL_SECOND_SECTOR / BLOCK_SECTORS : 0;
  struct disk_label label;

  return !medium_is_bad (m->drive->disk, block) &&
         disk_label_decode (medium_stable_block (m->drive->disk, block), is_second, &label);
}

struct member *
member_of (const struct sim_medium *leg)
{
  FOR_EACH_MEMBER (m)
    if (m->drive == leg->drive && member_leg (m) == leg)
      return m;
  return NULL;
}

char *
member_spec (const struct member *m, const char *export)
{
  switch (m->kind) {
  case MEMBER_DISK:
    return g_strdup (m->drive->alias != NULL ? m->drive->alias : m->drive->path);
  case MEMBER_FILE:
  case MEMBER_LOG:
    return g_strconcat (m->drive->path, m->stem, m->kind == MEMBER_LOG ? ".dmlog" : "", NULL);
  default:
    return g_strconcat ("nbd://", m->machine->name, export, NULL);
  }
}

bool
member_is_remote (const struct member *m)
{
  return m->kind == MEMBER_EXPORT || m->kind == MEMBER_MACHINE || m->kind == MEMBER_WITNESS;
}

bool
member_is_present (const struct member *m)
{
  return m->drive->is_present && (!member_is_remote (m) || m->daemon->is_alive);
}

static struct member *
pick_member (bool with_leg)
{
  struct member *chosen = world.members;
  unsigned int n = 0;

  FOR_EACH_MEMBER (m)
    if (m->belongs && (m->has_leg || !with_leg) && pick (0, n++) == 0)
      chosen = m;
  return chosen;
}

struct member *
member_pick_leg (void)
{
  return pick_member (true);
}

struct member *
member_pick (void)
{
  return pick_member (false);
}

unsigned int
member_index (const struct member *m)
{
  return m - world.members;
}

static struct member *
choose_among (const char *key, bool with_leg)
{
  const unsigned int i =
    choose_number (key, MAX_MEMBERS, 0, MAX_MEMBERS - 1, member_index (pick_member (with_leg)));
  struct member *chosen = NULL;

  FOR_EACH_MEMBER (m)
    if (m->belongs && (m->has_leg || !with_leg) && (chosen == NULL || member_index (m) == i))
      chosen = m;
  chosen = chosen != NULL ? chosen : world.members;
  if (i != MAX_MEMBERS && i != member_index (chosen))
    act_is_unfit ();
  return chosen;
}

struct member *
choose_leg (const char *key)
{
  return choose_among (key, true);
}

struct member *
choose_member (const char *key)
{
  return choose_among (key, false);
}

struct sim_machine *
world_machine (unsigned int number)
{
  if (number < world.num_machines)
    return &world.machines[number];
  act_is_unfit ();
  return world.host;
}

/*----------------------------------------------------------------------
 * Coming and going
 */

char *
world_free_device (void)
{
  char path[] = "/dev/sima";

  for (unsigned int skipped = world.has_aliases ? pick (0, 3) : pick (0, 1);; path[8]++)
    if (sim_is_device_name_free (path) && skipped-- == 0)
      return g_strdup (path);
}

void
member_start_daemon (struct member *m)
{
  if (!member_is_remote (m) || !m->drive->is_present || (m->daemon != NULL && m->daemon->is_alive))
    return;

  const char *path = g_strconcat (m->drive->path, m->stem, NULL);

  sim_trace ("the server on %s starts", m->machine->name);
  m->is_daemon_ending = false;
  m->daemon = m->kind == MEMBER_EXPORT ? network_serve_file (m->machine, path) :
                                         network_serve_legs (m->machine, path);
}

/* Mostly a disk has its old name again. */
static void
attach (struct member *m)
{
  if (m->drive->is_present || m->is_pulled || m->machine->is_off)
    return;
  if (m->kind != MEMBER_DISK)
    strangers_give_way (m->drive->path);

  const bool is_renamed =
    m->kind == MEMBER_DISK && (m->drive->path == NULL || m->is_to_be_renamed || chance (30) ||
                               !sim_is_device_name_free (m->drive->path));

  drive_plug (m->drive, is_renamed ? world_free_device () : NULL);
  m->is_to_be_renamed = false;
  sim_trace ("member %u is there, at %s", (unsigned int)(m - world.members), m->drive->path);
}

void
member_plug (struct member *m)
{
  if (m->is_dead)
    return;
  if (m->is_pulled || !member_is_present (m))
    status_doubt (m, sim_now);
  m->is_pulled = false;
  attach (m);
  member_start_daemon (m);
}

/* Nobody serves a directory that is gone. */
void
member_pull (struct member *m)
{
  if (m->is_pulled)
    return;
  sim_trace ("member %u is pulled", (unsigned int)(m - world.members));
  m->is_pulled = m->has_lost_cache = true;
  m->pulled_at = sim_now;
  if (m->daemon != NULL)
    sim_kill (m->daemon);
  drive_pull (m->drive);
  status_doubt (m, sim_now);
  oracle_note_pull ();
}

void
machine_cut_power (struct sim_machine *machine)
{
  if (machine->is_off)
    return;
  sim_trace ("**** %s loses its power", machine->name);
  machine->is_off = true;
  machine->asleep_until = 0;
  machine->memory = NULL;
  world.promise = NULL;
  dmioctl_kill (machine);
  guests_kill (machine);
  FOR_EACH_MEMBER (m)
    if (m->machine == machine) {
      m->has_lost_cache = true;
      if (m->daemon != NULL)
        sim_kill (m->daemon);
    }
  FOR_EACH_SERVER (s)
    if (s->process->machine == machine)
      server_kill (s);
  for (unsigned int i = 0; i < sim_num_drives; i++)
    if (sim_drives[i]->machine == machine && sim_drives[i]->is_present) {
      drive_pull (sim_drives[i]);
      sim_drives[i]->is_powered_down = true;
    }
  FOR_EACH_MEMBER (m)
    if (m->machine == machine && member_is_remote (m))
      status_doubt (m, sim_now);
  oracle_power_cut (machine);
}

void
machine_boot (struct sim_machine *machine)
{
  const struct member *dead = lasting_dead_member ();

  if (!machine->is_off || (dead != NULL && member_is_remote (dead) && dead->machine == machine))
    return;
  sim_trace ("%s boots", machine->name);
  machine->is_off = false;
  strangers_boot (machine, 50);
  FOR_EACH_MEMBER (m)
    if (m->machine == machine) {
      attach (m);
      m->drive->is_powered_down = false;
      member_start_daemon (m);
      if (member_is_remote (m))
        status_doubt (m, sim_now);
    }
  strangers_boot (machine, 100);
  for (unsigned int i = 0; i < sim_num_drives; i++)
    if (sim_drives[i]->machine == machine && sim_drives[i]->is_powered_down) {
      sim_drives[i]->is_powered_down = false;
      drive_plug (sim_drives[i], sim_drives[i]->disk != NULL ? world_free_device () : NULL);
    }
}

void
world_cut_all_power (void)
{
  for (unsigned int i = 0; i < world.num_machines; i++)
    machine_cut_power (&world.machines[i]);
  for (unsigned int i = 0; i < world.num_machines; i++)
    machine_boot (&world.machines[i]);
}

/*----------------------------------------------------------------------
 * New ones
 */

static struct sim_machine *
machine_new (void)
{
  const unsigned int i = world.num_machines++;

  world.machines[i] = (struct sim_machine){ machine_names[i], .number = i };
  return &world.machines[i];
}

/* The label of a disk takes more of a larger one. */
static void
make_disk (struct member *m)
{
  const uint64_t size =
    (uint64_t)MAX (world.blocks, world.has_labels ? LEAST_DISK_BLOCKS : 0) * BLOCK;
  struct disk_label label = { .flags = world.has_labels ? DISK_LABEL_GPT : 0 };
  uint64_t head = 0;

  do {
    head = label.data_sector * SECTOR;
    if (world.has_labels)
      label = disk_label_new ((head + size) / SECTOR + disk_label_tail (&label), 0, label.flags);
  } while (label.data_sector * SECTOR > head);
  m->drive = drive_new_disk (m->machine, head + size + disk_label_tail (&label) * SECTOR);
  m->drive->disk->leg = g_new0 (struct leg, 1);
  m->drive->disk->leg->offset = head;
  m->drive->block_size = world.unit * SECTOR;
  m->drive->can_punch = !choose_flag_for ("no-trim", member_index (m), chance (20));
  if (world.has_aliases)
    m->drive->alias = g_strdup_printf ("/dev/disk/by-id/sim-%u", m->drive->number);
  attach (m);
}

struct member *
member_new (enum member_kind kind)
{
  if (world.num_members == MAX_MEMBERS || world.host->is_off)
    return NULL;

  struct member *m = &world.members[world.num_members++];

  *m = (struct member){ kind, .stem = "", .number = -1, .is_added = world.uuid[0] != '\0' };
  m->has_leg = kind != MEMBER_LOG && kind != MEMBER_WITNESS;
  m->has_log = kind != MEMBER_EXPORT && (world.has_labels || kind > MEMBER_EXPORT);
  m->machine = member_is_remote (m) ? machine_new () : world.host;
  if (kind == MEMBER_DISK) {
    make_disk (m);
    return m;
  }

  g_autofree char *path = g_strdup_printf ("/sim/%u", (unsigned int)(m - world.members));

  m->drive = drive_new_file_system (m->machine, path);
  if (kind == MEMBER_LOG)
    m->stem = "/v";
  else if (kind == MEMBER_FILE || kind == MEMBER_EXPORT) {
    g_autofree char *leg = g_strconcat (path, m->stem = "/v.img", NULL);

    names_put (leg, world_new_leg (m->drive));
    m->drive->can_punch = !choose_flag_for ("no-trim", member_index (m), chance (10));
  }
  member_start_daemon (m);
  return m;
}

struct member *
member_new_log_disk (void)
{
  struct member *m = member_new (MEMBER_DISK);

  if (m != NULL) {
    m->has_leg = false;
    m->drive->disk->leg = NULL;
  }
  return m;
}

#define LEAST_CHUNK (DM_LOG_MIN_CHUNK / BLOCK_SECTORS)
#define LARGE_CHUNK 512

static uint32_t
pick_chunk (void)
{
  const unsigned int kind = pick (0, 199);

  return kind == 0 ? LARGE_CHUNK : LEAST_CHUNK << (kind < 10 ? pick (1, 2) : 0);
}

/* Large volumes take much time, so they are rare. */
static uint32_t
pick_size (void)
{
  const unsigned int kind = world.chunk_blocks == LEAST_CHUNK ? pick (0, 189) : 189;
  const uint32_t chunks = world.chunk_blocks == LARGE_CHUNK ? pick (1, 2) :
                          kind == 0                         ? pick (65, 70) :
                          kind <= 10                        ? pick (4, 24) :
                                                              pick (1, world.is_wide ? 8 : 3);

  return chunks * world.chunk_blocks - (chance (30) ? pick (0, world.chunk_blocks - 2) : 0);
}

static void
choose_size (const struct plan *plan)
{
  /* Labelled disks grow by whole MiB. */
  const bool is_growable = plan->setup == SETUP_DISKS && plan->blocks == 0 && world.has_labels &&
                           choose_flag ("growable", plan->faults & FAULTS_CHANGES && chance (15));

  world.chunk_blocks = plan->blocks != 0 ? plan->chunk_blocks :
                                           choose_number ("chunk", LEAST_CHUNK, LEAST_CHUNK,
                                                          LARGE_CHUNK, pick_chunk ());
  world.blocks =
    plan->blocks != 0 ? plan->blocks :
    is_growable       ? LEAST_DISK_BLOCKS :
                        choose_number ("blocks", 3 * LEAST_CHUNK, 2, MAX_BLOCKS, pick_size ());

  const uint32_t growth =
    is_growable ? LEAST_DISK_BLOCKS : choose_number ("growth", 16, 1, 40, pick (1, 40));

  world.most_blocks = MIN (world.blocks + growth, MAX_BLOCKS);
  if (world.blocks > 64 * world.chunk_blocks)
    sim_count ("bitmaps have several words");
  if (world.chunk_blocks == LARGE_CHUNK)
    sim_count ("chunks are copied in several pieces");
  for (size_t i = 0; i < G_N_ELEMENTS (world.hot); i++)
    world.hot[i] = chance (30) && i > 0 ? MIN (world.hot[i - 1] + 1, world.blocks - 1) :
                                          pick (0, world.blocks - 1);
}

/* The file systems are clones, so their files have one identity (L1). */
static void
make_twins (void)
{
  sim_count ("legs are twins");
  world.has_twins = true;
  FOR_EACH_MEMBER (m)
    if (m->kind == MEMBER_FILE) {
      m->drive->uuid = world.members->drive->uuid;
      member_leg (m)->inode = member_leg (world.members)->inode;
    }
}

static void
make_members (const struct plan *plan)
{
  static const enum member_kind kinds[] = { MEMBER_FILE, MEMBER_DISK, MEMBER_MACHINE };

  for (unsigned int i = 0; i < plan->legs; i++) {
    const bool is_export = plan->is_unusual && plan->setup != SETUP_MACHINES &&
                           (i > 0 || !world.has_labels) &&
                           choose_flag_for ("export", i, chance (30));

    member_new (is_export ? MEMBER_EXPORT : kinds[plan->setup]);
  }
  for (unsigned int i = 0; i < plan->witnesses; i++)
    member_new (MEMBER_WITNESS);
  for (unsigned int n = world.has_labels ? 0 :
                        plan->logs != 0  ? plan->logs :
                                           choose_number ("logs", 1, 1, 2, pick (1, 2));
       n > 0; n--)
    member_new (MEMBER_LOG);
  if (plan->has_log_disk && world.has_labels && !plan->is_unusual)
    world.says_log = member_new_log_disk () != NULL;
  FOR_EACH_MEMBER (m)
    m->belongs = true;
  if (plan->has_twins || (plan->setup == SETUP_FILES && plan->is_unusual && world.has_labels &&
                          choose_flag ("twins", chance (20))))
    make_twins ();
}

void
world_create (const struct plan *plan)
{
  static const unsigned char yields[] = { 100, 50, 20, 5, 5 };
  const bool is_local = plan->setup != SETUP_MACHINES;

  ticks = 0;
  sim_yield_chance = choose_number ("switches", ANY, 1, 100, PICK_FROM (yields));
  sim_storage_reset ();
  sim_descriptors_reset ();
  network_reset ();
  world = (struct world){
    .setup = plan->setup,
    .faults = plan->faults,
    .unit =
      plan->setup == SETUP_DISKS && !plan->is_unusual && choose_flag ("4k-sectors", chance (20)) ?
        BLOCK_SECTORS :
        1,
    .quorum = 1,
    .timeout =
      !is_local                                                                             ? 5 :
      plan->is_unusual || choose_flag ("short-timeout", (plan->faults & FAULTS_HANGS) != 0) ? 2 :
                                                                                              0,
    .is_named = !plan->is_unnamed &&
                (!is_local || !plan->is_unusual || !choose_flag ("unnamed", chance (70))),
    .has_labels = plan->logs == 0 &&
                  (!is_local || !plan->is_unusual || !choose_flag ("log-files", chance (40))),
    .is_wide = plan->is_wide || (plan->blocks == 0 && choose_flag ("wide-marks", chance (25))),
    .integrity = !plan->no_integrity,
  };
  world.has_aliases = plan->has_aliases || !world.has_labels || !world.is_named ||
                      (!plan->has_no_aliases && !choose_flag ("kernel-names", chance (50)));
  if (plan->is_unusual && plan->setup == SETUP_FILES && choose_flag ("offset", chance (25)))
    world.file_offset = BLOCK;
  if (plan->is_unusual && is_local && choose_flag ("quorum-2", chance (25)))
    world.quorum = MIN (2, plan->legs);
  network_timeout = world.timeout;
  if (!is_local && plan->blocks == 0)
    network_earlier = choose_number ("earlier-servers", 0, 0, (1U << SIM_MAX_MACHINES) - 1,
                                     chance (20) ? pick (1, (1U << SIM_MAX_MACHINES) - 1) : 0);
  world.host = machine_new ();
  drive_new_file_system (world.host, "/sim/state");
  choose_size (plan);
  oracle_reset ();
  status_reset ();
  operator_reset ();
  strangers_reset ();
  machines_reset ();
  guests_reset ();
  snapshot_reset ();
  make_members (plan);
  sim_sleep (MSEC);
  server_create (plan);
}
