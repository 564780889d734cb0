/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Disks and files that are no members.  They come and go at any moment, mostly under a name that a
 * member has had, and no byte of them may change (L7, L8).  Each disk is hardware of its own.
 */

#include <config.h>

#include <string.h>

#include "inspect/disk-label.h"
#include "logs.h"
#include "oracle.h"

#define MAX_STRANGERS 10

/* So long one waits for the name of a disk that has gone, but is still open. */
#define NAME_PATIENCE (5 * SECOND)

static const char *const kind_names[] = { "blank", "data", "clone", "used-clone", "other-mirror" };

struct stranger {
  enum stranger_kind kind;
  struct sim_drive *drive;
  const struct member *like; /* of a disk: the member whose size it has, or whose clone it is */
  uint64_t sequence;         /* of the log on a clone */
  bool is_waiting;           /* for a name */
  bool is_named;             /* by the user, in a command that has not been refused */
  bool is_being_named;
};

static struct {
  struct stranger all[MAX_STRANGERS];
  unsigned int count;
  const char *named;      /* NULL, or the path in the command that is under way */
  uint64_t last_sequence; /* of the log, when a server last stopped in order */
  struct sim_machine elsewhere;
} strangers;

#define FOR_EACH_STRANGER(s)                                                                       \
  for (struct stranger * (s) = strangers.all; (s) < strangers.all + strangers.count; (s)++)

void
strangers_reset (void)
{
  memset (&strangers, 0, sizeof strangers);
  strangers.elsewhere.name = "elsewhere";
}

/*----------------------------------------------------------------------
 * New ones
 */

static bool
has_room (unsigned int n)
{
  return strangers.count + n <= MAX_STRANGERS && world_can_have_drives (n);
}

static const char *
reason_of (enum stranger_kind kind)
{
  static const char *const reasons[] = {
    [STRANGER_BLANK] = "it is a blank disk that nobody has named (L7)",
    [STRANGER_DATA] = "it has somebody's data (L7)",
    [STRANGER_CLONE] = "it is a clone or an image of a member (L8)",
    [STRANGER_USED_CLONE] = "it is a clone that has been used elsewhere (L8)",
    [STRANGER_OF_MIRROR] = "it is a disk of another mirror (L7)",
  };

  return reasons[kind];
}

static struct stranger *
add (enum stranger_kind kind, struct sim_drive *drive)
{
  struct stranger *s = &strangers.all[strangers.count++];

  *s = (struct stranger){ kind, .drive = drive };
  world_forbid (drive, reason_of (kind));
  return s;
}

/* Where label, log and volume would be. */
static void
put_data (struct sim_medium *medium, uint64_t leg)
{
  const uint64_t places[] = { 0, (uint64_t)DISK_LABEL_LOG_SECTOR * SECTOR, leg };
  unsigned char data[BLOCK];

  memset (data, 0x5a, sizeof data);
  for (size_t i = 0; i < G_N_ELEMENTS (places); i++)
    if (places[i] + BLOCK <= medium->size && (i == 0 || chance (70)))
      medium_poke (medium, places[i], sizeof data, data);
}

/* Of the kinds that take no time. */
static struct stranger *
new_disk (enum stranger_kind kind, const struct member *like)
{
  struct sim_drive *drive = drive_new_disk (world.host, like->drive->disk->size);

  drive->block_size = like->drive->block_size;
  if (kind == STRANGER_CLONE)
    drive_copy (drive, like->drive);
  else if (kind == STRANGER_DATA)
    put_data (drive->disk, like->has_leg ? like->drive->disk->leg->offset : 0);

  struct stranger *s = add (kind, drive);

  s->like = like;
  s->sequence = logs_read (like, false).sequence;
  return s;
}

/* A file system with files under the names that M has. */
static struct stranger *
new_files (const struct member *m)
{
  g_autofree char *path = member_spec (m, ""),
                  *sums = g_strconcat (m->drive->path, m->stem, ".dmsum", NULL);
  struct sim_drive *drive = drive_new_file_system (world.host, m->drive->path);
  struct sim_medium *file = m->has_leg ? world_new_leg (drive) : medium_new (drive, 1 << 26);

  put_data (file, world.file_offset);
  names_put (path, file);
  file->leg = NULL;
  if (!m->has_leg) {
    put_data (file = medium_new (drive, 1 << 20), 0);
    names_put (sums, file);
  }
  return add (STRANGER_DATA, drive);
}

static void *
serve (void *args)
{
  static const unsigned char data[BLOCK] = { 1 };
  g_autofree char *error = NULL;
  struct volume *volume = volume_from_args (args, &quiet_owner, &error);

  if (volume == NULL)
    return NULL;
  if (volume_start_jobs (volume, &error))
    volume_io_write (volume, DM_IO_WRITE, DM_IO_FUA, data, 0, BLOCK_SECTORS,
                     &(struct volume_outcome){ 0 });
  volume_free (volume);
  return args;
}

/* The last N are served together on another machine, with these SETTINGS, and are then of that
 * KIND.  Clones of stale legs may be refused there.
 */
static void
serve_elsewhere (unsigned int n, const char *settings, enum stranger_kind kind)
{
  struct stranger *const first = strangers.all + strangers.count - n;
  g_autoptr (GString) line = g_string_new (settings);

  for (struct stranger *s = first; s < first + n; s++) {
    s->is_waiting = true;
    s->drive->machine = &strangers.elsewhere;
    world_forbid (s->drive, NULL);
    drive_plug (s->drive, g_strdup_printf ("/dev/far%u", s->drive->number));
    g_string_append_printf (line, " %s", s->drive->path);
  }
  sim_trace ("$ elsewhere: nbdkit dmio %s", line->str);

  g_auto (GStrv) args = g_strsplit (line->str, " ", -1);
  const bool is_served = sim_join (sim_spawn (sim_process_new ("stranger", &strangers.elsewhere),
                                              serve, (void *)args, "main")) != NULL;

  if (!is_served && kind == STRANGER_OF_MIRROR)
    sim_fail ("another mirror is not made");
  for (struct stranger *s = first; s < first + n; s++) {
    drive_pull (s->drive);
    s->drive->machine = world.host;
    s->kind = is_served ? kind : s->kind;
    s->is_waiting = false;
    world_forbid (s->drive, reason_of (s->kind));
  }
}

/* Elsewhere, its log must not lead to files or servers. */
static bool
are_all_labelled (void)
{
  FOR_EACH_MEMBER (m)
    if (m->kind != MEMBER_DISK || !m->has_log)
      return false;
  return true;
}

void
strangers_make (enum stranger_kind kind, const struct member *like)
{
  const unsigned int before = strangers.count;

  FOR_EACH_MEMBER (m)
    if (m->kind == MEMBER_DISK && (like != NULL ? m == like : m->belongs && m->has_leg) &&
        has_room (1))
      new_disk (kind == STRANGER_USED_CLONE ? STRANGER_CLONE :
                kind == STRANGER_OF_MIRROR  ? STRANGER_BLANK :
                                              kind,
                m);
  if (strangers.count == before)
    return;
  act_strikes ("strangers are made");
  sim_trace ("$ strangers %u to %u are made, of the kind %d", before, strangers.count - 1, kind);
  if (kind == STRANGER_USED_CLONE && are_all_labelled () && (like == NULL || like->has_leg))
    serve_elsewhere (strangers.count - before, "degraded=yes", kind);
  else if (kind == STRANGER_OF_MIRROR && world.has_labels)
    serve_elsewhere (strangers.count - before, "label-disks=yes init=clean size=65536", kind);
}

/*----------------------------------------------------------------------
 * Coming and going
 */

static void
note_name (struct stranger *s)
{
  s->is_being_named |= strangers.named != NULL && s->drive->is_present &&
                       names_follow (strangers.named, NULL).drive == s->drive;
}

static void
plug (struct stranger *s, const char *path)
{
  s->drive->is_powered_down = false;
  drive_plug (s->drive, path);
  note_name (s);
  sim_trace ("stranger %u, of the kind %d, is at %s", (unsigned int)(s - strangers.all), s->kind,
             path);
  if (s->kind == STRANGER_CLONE)
    sim_count ("a clone or an old image of a disk is plugged in");
  else if (s->kind == STRANGER_USED_CLONE)
    sim_count ("a clone that has been used is plugged in");
  else if (s->kind == STRANGER_OF_MIRROR)
    sim_count ("a disk of another mirror is plugged in");
}

static bool
is_on_shelf (const struct stranger *s)
{
  return s->drive->disk != NULL && !s->drive->is_present && !s->is_waiting;
}

void
strangers_plug_all (void)
{
  FOR_EACH_STRANGER (s)
  if (is_on_shelf (s) && !world.host->is_off)
    plug (s, world_free_device ());
}

void
strangers_boot (const struct sim_machine *machine, unsigned int percent)
{
  FOR_EACH_STRANGER (s)
  if (s->drive->machine == machine && s->drive->is_powered_down && chance (percent))
    plug (s, s->drive->disk != NULL ? world_free_device () : s->drive->path);
}

void
strangers_give_way (const char *path)
{
  FOR_EACH_STRANGER (s)
  if (s->drive->disk == NULL && strcmp (s->drive->path, path) == 0) {
    if (s->drive->is_present)
      drive_pull (s->drive);
    s->drive->is_powered_down = false;
  }
}

struct wish {
  struct stranger *stranger;
  const struct member *member;
  const char *path;
};

static bool
try_name (const struct wish *wish)
{
  if (world.host->is_off || !sim_is_device_name_free (wish->path))
    return false;
  plug (wish->stranger, wish->path);
  if (!wish->member->belongs)
    sim_count ("a stranger gets the name of a spare");
  else if (!wish->member->has_leg)
    sim_count ("a stranger gets the name of a disk that has only a log");
  else if (server_alive () == NULL)
    sim_count ("a stranger gets the name of a leg while no server runs");
  else if (server_alive ()->serving == 0)
    sim_count ("a stranger gets the name of a leg during a start");
  else if (server_alive ()->has_command)
    sim_count ("a stranger gets the name of a leg during a command");
  else
    sim_count ("a stranger gets the name of a leg under a server");
  return true;
}

static void *
await_name (void *arg)
{
  const struct wish *wish = arg;

  for (const uint64_t until = sim_now + NAME_PATIENCE; !try_name (wish) && sim_now < until;)
    sim_block (&sim_announcements, until, "a name");
  wish->stranger->is_waiting = false;
  return NULL;
}

static struct stranger *
pick_from_shelf (void)
{
  struct stranger *chosen = NULL;
  unsigned int n = 0;

  FOR_EACH_STRANGER (s)
  if (is_on_shelf (s) && pick (0, n++) == 0)
    chosen = s;
  return chosen;
}

void
strangers_take_name (const struct member *m, bool is_from_shelf)
{
  struct stranger *s = is_from_shelf ? pick_from_shelf () : NULL;

  if (m->kind != MEMBER_DISK) {
    if (has_room (1) && !world.host->is_off && names_drive (m->drive->path) == NULL) {
      sim_trace ("other files are mounted at %s", m->drive->path);
      sim_count ("a stranger gets the name of a file that is a spare or a log");
      note_name (new_files (m));
    }
    return;
  }
  if (s == NULL && !has_room (1))
    return;

  static const char *const quick_kinds[] = { "blank", "data", "clone" };
  struct wish *wish = g_new (struct wish, 1);

  *wish = (struct wish){
    s != NULL ?
      s :
      new_disk (choose_name ("kind", quick_kinds, pick (STRANGER_BLANK, STRANGER_CLONE)), m),
    m, m->drive->path
  };
  wish->stranger->is_waiting = !try_name (wish);
  if (wish->stranger->is_waiting)
    sim_detach (sim_spawn (NULL, await_name, wish, "stranger"));
}

/*----------------------------------------------------------------------
 * When one may be written
 */

void
strangers_begin_command (const char *spec)
{
  strangers.named = spec != NULL ? g_strndup (spec, strcspn (spec, ",")) : NULL;
  FOR_EACH_STRANGER (s)
  note_name (s);
}

void
strangers_end_command (bool is_refused)
{
  strangers.named = NULL;
  FOR_EACH_STRANGER (s)
  {
    s->is_named |= s->is_being_named && !is_refused;
    s->is_being_named = false;
  }
}

void
strangers_note_stop (void)
{
  FOR_EACH_MEMBER (m)
    if (m->copies_since != 0)
      strangers.last_sequence = logs_read (m, false).sequence;
}

/* Nothing tells this from a machine whose disks have all been moved to other hardware. */
static bool
may_pass_for_mirror (const struct stranger *s, const struct server *server)
{
  FOR_EACH_MEMBER (m)
    if (m->belongs && m->kind == MEMBER_DISK && m->was_in_use && member_is_present (m) &&
        (member_has_label (m, false) || member_has_label (m, true)) &&
        m->troubled_until <= server->begun_at)
      return false;

  bool has_current = !world.is_named; /* that of a stale leg comes with it */

  FOR_EACH_STRANGER (other)
  has_current |= other->kind == STRANGER_CLONE && other->sequence + 1 >= strangers.last_sequence &&
                 (other == s || sim_has_locked (server->process, other->drive));
  return server->serving == 0 && s->kind == STRANGER_CLONE && has_current;
}

/* It has become a member, which the oracle cannot follow.  So the history ends. */
static bool
let_pass (const struct stranger *s)
{
  struct server *server = server_alive ();

  if (world.is_over)
    return true;
  if (s->is_named || s->is_being_named)
    sim_count ("the user names a stranger, and it is written");
  else if (may_pass_for_mirror (s, server))
    limit_use (LIMIT_CLONES);
  else
    return false;
  world.is_over = true;
  server_kill (server);
  return true;
}

bool
sim_on_forbidden (const struct sim_medium *medium)
{
  FOR_EACH_STRANGER (s)
  if (s->drive == medium->drive)
    return let_pass (s);
  return false;
}

bool
strangers_end_start (const struct server *server)
{
  FOR_EACH_STRANGER (s)
  if (s->drive->disk != NULL && sim_has_locked (server->process, s->drive) && !let_pass (s))
    sim_fail ("wrong data: a start takes %s, although %s", s->drive->path,
              s->drive->disk->off_limits);
  return !world.is_over;
}

/* No hardware is recorded for a leg whose addition was cut short.  So its clone may be that leg,
 * and stops a start if it has been served elsewhere (L8).  The user takes it away, as the refusal
 * says.
 */
bool
strangers_excuse_refusal (const char *refusal)
{
  FOR_EACH_STRANGER (s)
  if (s->kind == STRANGER_USED_CLONE && s->drive->is_present && s->like->is_added &&
      !s->like->was_in_use && g_str_has_prefix (refusal, s->drive->path) &&
      g_str_has_prefix (refusal + strlen (s->drive->path), " has been served on ")) {
    sim_trace ("stranger %u is pulled", (unsigned int)(s - strangers.all));
    drive_pull (s->drive);
    return true;
  }
  return false;
}

/*----------------------------------------------------------------------
 * Acts
 */

/* 0 if it is no target.  At the file of a leg, L3 holds instead. */
static unsigned int
weight_of (const struct member *m, bool only_disks)
{
  const bool is_spare = m->is_spare && !m->belongs && !m->was_in_use;

  if (m->kind == MEMBER_DISK ?
        m->belongs || is_spare :
        !only_disks && (m->kind == MEMBER_LOG ? m->belongs : m->kind == MEMBER_FILE && is_spare))
    return is_spare || !m->has_leg || m->is_changing ? 3 : 1;
  return 0;
}

static unsigned int
pick_target (bool only_disks)
{
  unsigned int chosen = MAX_MEMBERS, sum = 0;

  FOR_EACH_MEMBER (m) {
    const unsigned int weight = weight_of (m, only_disks);

    if (weight > 0 && pick (1, sum += weight) <= weight)
      chosen = member_index (m);
  }
  return chosen;
}

static struct member *
choose_target (bool only_disks)
{
  const unsigned int i =
    choose_number ("member", MAX_MEMBERS, 0, MAX_MEMBERS, pick_target (only_disks));

  return i < world.num_members && weight_of (&world.members[i], only_disks) > 0 ?
           &world.members[i] :
           NULL;
}

static void
make (void)
{
  static const unsigned char kinds[] = { STRANGER_DATA,       STRANGER_CLONE,
                                         STRANGER_CLONE,      STRANGER_USED_CLONE,
                                         STRANGER_USED_CLONE, STRANGER_OF_MIRROR };
  const enum stranger_kind kind = choose_name ("kind", kind_names, PICK_FROM (kinds));

  strangers_make (kind, choose_flag ("all", chance (30)) ? NULL : choose_target (true));
  if (choose_flag ("plug", chance (30)))
    strangers_plug_all ();
}

static void
come_or_go (void)
{
  FOR_EACH_STRANGER (s)
  {
    const unsigned int i = s - strangers.all;

    if (s->is_waiting || s->drive->disk == NULL || world.host->is_off ||
        !choose_flag_for (s->drive->is_present ? "pull" : "plug", i,
                          chance (s->drive->is_present ? 24 : 60)))
      continue;
    act_strikes ("a stranger comes or goes");
    if (!s->drive->is_present)
      plug (s, world_free_device ());
    else {
      sim_trace ("stranger %u is pulled", i);
      drive_pull (s->drive);
    }
  }
}

static void
displace (void)
{
  struct member *m = choose_target (false);

  if (m == NULL || world.host->is_off)
    return;
  member_pull (m);
  act_strikes ("a member is pulled for a stranger");
  strangers_take_name (m, !choose_flag ("new", chance (30)));
  if (m->kind == MEMBER_DISK && choose_flag ("returns-at-once", chance (25)))
    member_plug (m);
  else if (choose_flag ("returns", chance (60)))
    fault_plug_later (m);
}

/* They come back in another order, and strangers among them. */
static void
shuffle (void)
{
  bool is_pulled[MAX_MEMBERS] = { false };

  if (world.host->is_off || (server_alive () != NULL && !choose_flag ("in-use", chance (30))))
    return;
  act_strikes ("all disks get other names");
  FOR_EACH_MEMBER (m)
    if ((is_pulled[m - world.members] = m->kind == MEMBER_DISK && !m->is_pulled))
      member_pull (m);
  come_or_go ();
  for (unsigned int i = world.num_members; i-- > 0;)
    if (is_pulled[i]) {
      world.members[i].is_to_be_renamed = true;
      member_plug (&world.members[i]);
    }
}

const struct act_kind stranger_acts[] = {
  { "make-stranger", make, FAULTS_STRANGERS, { 0, 22, 0 } },
  { "plug-strangers", come_or_go, FAULTS_STRANGERS, { 0, 8, 0 } },
  { "displace", displace, FAULTS_STRANGERS, { 8, 18, 0 } },
  { "rename-disks", shuffle, FAULTS_STRANGERS, { 0, 5, 0 } },
  { .run = NULL },
};
