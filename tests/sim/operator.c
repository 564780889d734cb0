/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* What an operator does to files, disks and machines, for good reasons or by mistake. */

#include <config.h>

#include <string.h>

#include "oracle.h"

/* After so long without a write, no lease explains a new time of a file (S4). */
#define LEASE (16 * SECOND)

/* The files of a member, a set. */
enum { LEG = 1, LOG = 2, SUMS = 4, ALL = 7 };
static const char *const suffixes[] = { "", ".dmlog", ".dmsum" };

static struct {
  struct sim_drive *images[MAX_MEMBERS]; /* or NULL */
  uint32_t imaged;                       /* tick */
  struct sim_drive *stranger;            /* with a leg of another mirror */
  uint64_t ended_at;
  bool has_ended_whole; /* the last server, and in order */
} done;

void
operator_reset (void)
{
  memset (&done, 0, sizeof done);
}

void
operator_note_end (const struct server *s, bool in_order)
{
  if (s->start.readonly || s->start.copy != NULL || (in_order && s->serving == 0))
    return;
  done.ended_at = sim_now;
  done.has_ended_whole = in_order && status_is_whole ();
  if (in_order)
    strangers_note_stop ();
  FOR_EACH_MEMBER (m)
    if (done.has_ended_whole && !m->belongs && !m->is_listed && !m->is_spare &&
        !member_is_remote (m) && (m->has_leg || !m->is_on_line))
      world_forbid (m->drive, "it is no member any more (L7)");
}

bool
operator_has_ended_whole (void)
{
  return done.has_ended_whole && server_alive () == NULL;
}

static struct sim_drive *
copy_of (const struct sim_drive *drive)
{
  g_autofree char *path = g_strdup_printf ("/sim/copy%u", sim_num_drives);
  struct sim_drive *copy = drive->disk != NULL ? drive_new_disk (drive->machine, 0) :
                                                 drive_new_file_system (drive->machine, path);

  drive_copy (copy, drive);
  world_forbid (copy, "it is an image that nobody has named (L8)");
  return copy;
}

/*----------------------------------------------------------------------
 * What the oracle has to know
 */

static void
begin_meddling (struct member *m)
{
  oracle_note_logs ();
  m->is_meddled = m->may_be_foreign = true;
  status_doubt (m, sim_now);
  world_forbid (m->drive, NULL);
}

/* SHOWS: dmio(7) promises that the change is noticed. */
static void
end_meddling (struct member *m, unsigned int parts, bool shows)
{
  for (uint32_t b = 0; parts & LEG && m->has_leg && b < world.blocks; b++)
    if (leg_block (m, b) == NULL || !versions_match (b, leg_block (m, b)) ||
        !versions_is_flushed (b))
      (shows && !world.has_wrong_clock ? oracle_edit : oracle_lie) (b);
  if (parts & (LOG | SUMS) && m->has_log) {
    m->has_bad_journal = true;
    oracle_garble (m, 0, MAX_BLOCKS);
  }
}

/* An old log still has the legs that were removed since. */
static void
note_restored (struct member *m, bool has_old_log)
{
  m->is_restored |= has_old_log;
  if (has_old_log)
    oracle_note_restore ();
  FOR_EACH_MEMBER (other)
    if (has_old_log && !other->belongs)
      world_forbid (other->drive, NULL);
}

/* Of a file that gets the time of now, or another inode. */
static bool
does_new_time_show (const struct member *m)
{
  return m->kind == MEMBER_FILE && server_alive () == NULL &&
         (done.has_ended_whole || sim_now > done.ended_at + LEASE);
}

/* One whose files no server has open.  Mostly another is left. */
static struct member *
choose_victim (enum member_kind kind)
{
  struct member *m = choose_member ("member");
  uint64_t offset;

  if ((m->kind != kind && (kind != MEMBER_FILE || m->kind != MEMBER_LOG)) ||
      !m->drive->is_present || m->is_changing ||
      (!status_has_other (m) && !choose_flag ("last-copy", chance (20))))
    return NULL;
  if (server_current () != NULL && choose_flag ("stop-first", chance (60))) {
    server_stop (server_current ());
    server_await_end (server_alive ());
  }
  if (server_alive () != NULL || !m->drive->is_present ||
      (member_leg (m) == NULL && member_log (m, &offset) == NULL))
    return NULL;
  sim_sleep (choose_flag ("later", chance (50)) ? LEASE + SECOND : MSEC);
  return m->drive->is_present ? m : NULL;
}

/*----------------------------------------------------------------------
 * Files
 */

static unsigned int
choose_parts (void)
{
  static const unsigned char sets[] = { LEG, LEG, LEG, ALL, ALL, LOG, SUMS, LOG | SUMS };
  static const char *const names[ALL] = { "leg",      "log",      "leg,log", "sums",
                                          "leg,sums", "log,sums", "all" };

  return 1 + choose_name ("files", names, PICK_FROM (sets) - 1);
}

static struct sim_medium *
file_on (const struct sim_drive *drive, const struct member *m, unsigned int i)
{
  g_autofree char *name = g_strconcat (m->stem, suffixes[i], NULL);

  return names_on_drive (drive, name);
}

static void
put_file (const struct member *m, unsigned int i, struct sim_medium *file)
{
  g_autofree char *path = g_strconcat (m->drive->path, m->stem, suffixes[i], NULL);

  names_put (path, file);
}

/* Into the file that is there, or a new one; with the time of now, or as 'cp -a' does. */
static void
copy_files (struct member *m, const struct sim_drive *from, unsigned int parts)
{
  const bool is_new = choose_flag ("new-inode", chance (50));
  const bool keeps_time = choose_flag ("old-time", chance (50));

  sim_trace ("$ cp%s%s files %u of %s to %s", keeps_time ? " -a" : "",
             is_new ? " --remove-destination" : "", parts, from->path, m->drive->path);
  begin_meddling (m);
  for (unsigned int i = 0; i < 3; i++) {
    const struct sim_medium *source = parts & 1 << i ? file_on (from, m, i) : NULL;
    struct sim_medium *file = is_new ? NULL : file_on (m->drive, m, i);

    if (source == NULL)
      continue;
    if (file == NULL)
      put_file (m, i, file = medium_new (m->drive, 0));
    medium_copy (file, source);
    medium_set_mtime (file, keeps_time ? source->mtime : sim_date ());
  }
  note_restored (m, parts & LOG);
  if (parts & SUMS && from == done.images[m - world.members])
    oracle_set_back (m, done.imaged);
  end_meddling (m, parts, done.has_ended_whole || (!keeps_time && does_new_time_show (m)));
}

static void
restore_files (void)
{
  struct member *m = done.imaged != 0 ? choose_victim (MEMBER_FILE) : NULL;
  const unsigned int parts = choose_parts ();
  const bool all = choose_flag ("all", chance (20));

  if (m == NULL)
    return;
  act_strikes ("files are restored");
  FOR_EACH_MEMBER (other)
    if ((other == m || (all && other->belongs && !member_is_remote (other))) &&
        other->drive->is_present && done.images[other - world.members] != NULL)
      copy_files (other, done.images[other - world.members], parts);
}

static struct member *
choose_other_file (const struct member *m)
{
  struct member *other = choose_leg ("other");

  return m != NULL && m->kind == MEMBER_FILE && other != m && other->kind == MEMBER_FILE &&
             other->drive->is_present ?
           other :
           NULL;
}

static void
copy_over (void)
{
  struct member *m = choose_victim (MEMBER_FILE), *other = choose_other_file (m);

  if (other == NULL)
    return;
  act_strikes ("a leg is copied over another");
  copy_files (m, other->drive, choose_flag ("with-sidecars", chance (40)) ? ALL : LEG);
}

static void
swap (void)
{
  struct member *m = choose_victim (MEMBER_FILE), *other = choose_other_file (m);
  const unsigned int parts = choose_flag ("sidecars", chance (30)) ? LOG | SUMS : LEG;

  if (other == NULL || !world_can_have_drives (1))
    return;
  if (choose_flag ("mounts", chance (50))) {
    const char *path = m->drive->path;

    sim_trace ("$ %s and %s are mounted the other way round", path, other->drive->path);
    act_strikes ("legs are swapped with their sidecars");
    drive_plug (m->drive, other->drive->path);
    drive_plug (other->drive, path);
    m->is_moved = other->is_moved = true;
    return;
  }

  const struct sim_drive *aside = copy_of (m->drive);

  act_strikes ("legs or sidecars are swapped");
  copy_files (m, other->drive, parts);
  copy_files (other, aside, parts);
}

static void
move (void)
{
  struct member *m = choose_victim (MEMBER_FILE);

  if (m == NULL || !status_is_whole ())
    return;

  const bool all = choose_flag ("all", chance (30));

  act_strikes ("legs move to other paths");
  FOR_EACH_MEMBER (other)
    if (other == m || (all && other->belongs && other->kind == MEMBER_FILE)) {
      g_autofree char *path = g_strdup_printf ("/sim/moved%u", tick ());

      sim_trace ("$ %s is mounted at %s", other->drive->path, path);
      drive_plug (other->drive, path);
      other->is_moved = true;
    }
  server_update_line ();
}

static void
blank_or_delete (void)
{
  struct member *m = choose_victim (MEMBER_FILE);
  const unsigned int parts = choose_parts ();
  const bool deletes = choose_flag ("delete", chance (50));

  if (m == NULL)
    return;
  sim_trace ("$ %s files %u of %s", deletes ? "rm" : "blank", parts, m->drive->path);
  act_strikes ("files are blanked or deleted");
  begin_meddling (m);
  for (unsigned int i = 0; i < 3; i++) {
    struct sim_medium *file = parts & 1 << i ? file_on (m->drive, m, i) : NULL;

    if (file != NULL && (deletes || choose_flag_for ("new-inode", i, chance (50))))
      put_file (m, i, deletes ? NULL : medium_new (m->drive, file->size));
    else if (file != NULL) {
      medium_copy (file, medium_new (m->drive, file->size));
      medium_set_mtime (file, sim_date ());
    }
  }
  end_meddling (m, parts, does_new_time_show (m));
}

/* Or only touch it. */
static void
write_to (struct member *m, bool shows)
{
  struct sim_medium *leg = member_leg (m);
  const uint32_t first = choose_block () * BLOCK_SECTORS;
  const uint32_t count = choose_number ("sectors", 8, 0, 64, chance (30) ? 0 : pick (1, 64));
  unsigned char data[SECTOR];

  sim_trace ("$ %u sectors of %s are written at %u", count, leg->name, first);
  begin_meddling (m);
  for (uint32_t s = first; s < MIN (first + count, world.blocks * BLOCK_SECTORS); s++) {
    versions_encode (data, GARBAGE + s, s);
    medium_poke (leg, leg->leg->offset + (uint64_t)s * SECTOR, SECTOR, data);
  }
  medium_set_mtime (leg, sim_date ());
  leg->atime = count == 0 ? leg->mtime : leg->atime;
  end_meddling (m, LEG, shows);
}

static void
edit (void)
{
  struct member *m = choose_victim (world.setup == SETUP_FILES ? MEMBER_FILE : MEMBER_DISK);

  if (m == NULL || member_leg (m) == NULL)
    return;
  act_strikes ("a leg is edited or touched while no server runs");
  write_to (m, does_new_time_show (m));
}

/* What an edit does while the mirror itself may write the file, nobody has promised. */
static void
edit_served (void)
{
  struct server *s = server_current ();
  struct member *m = choose_leg ("member");

  if (s == NULL || m->kind != MEMBER_FILE)
    return;
  server_await_idle (s);
  sim_sleep (25 * SECOND);
  for (uint32_t b = 0; b < world.blocks; b++)
    if (blocks[b].written_at + LEASE > sim_now)
      return;
  if (server_current () != s || !status_has_other (m) || !member_is_present (m) ||
      member_leg (m) == NULL || m->troubled_until + LEASE > sim_now || s->losses > 0)
    return;
  if (!choose_flag ("delete", chance (30))) {
    act_strikes ("a leg is edited under a server");
    write_to (m, true);
  }
  else {
    static const char *const names[] = { "leg", "log", "sums" };
    const unsigned int i = choose_name ("file", names, pick (0, 2));

    sim_trace ("$ rm file %u of %s", i, m->drive->path);
    act_strikes ("a file is deleted under a server");
    begin_meddling (m);
    put_file (m, i, NULL);
    end_meddling (m, 1 << i, true);
  }
  status_doubt (m, sim_now + 11 * SECOND);
  sim_sleep (20 * MSEC);
}

/*----------------------------------------------------------------------
 * Images
 */

void
operator_back_up (void)
{
  if (!world_can_have_drives (world.num_members + 4))
    return;
  sim_trace ("$ images are taken");
  act_strikes ("images are taken");
  done.imaged = tick ();
  FOR_EACH_MEMBER (m)
    done.images[m - world.members] = m->belongs ? copy_of (m->drive) : NULL;
}

/* IMAGE NULL: it is blank. */
static void
replace_drive (struct member *m, const struct sim_drive *image)
{
  const bool shows = server_current () != NULL ? status_has_other (m) : done.has_ended_whole;
  const bool was_pulled = m->is_pulled;

  sim_trace ("$ member %u %s", (unsigned int)(m - world.members),
             image != NULL ? "is restored from its image" : "gets a blank disk");
  member_pull (m);
  begin_meddling (m);
  m->was_replaced = true;
  drive_copy (m->drive, image != NULL ? image : drive_new_file_system (m->machine, "/sim/blank"));
  note_restored (m, image != NULL);
  if (image != NULL && m->has_log)
    oracle_set_back (m, done.imaged);
  end_meddling (m, ALL, shows || image == NULL);
  if (!was_pulled)
    member_plug (m);
}

void
operator_restore (struct member *m)
{
  replace_drive (m, done.images[m - world.members]);
}

void
operator_blank (struct member *m)
{
  replace_drive (m, NULL);
}

static void
restore_image (void)
{
  struct member *m = choose_member ("member");

  if (done.images[m - world.members] == NULL || m->is_changing ||
      (!status_has_other (m) && !choose_flag ("last-copy", chance (30))) ||
      world.blocks == world.most_blocks)
    return;
  act_strikes ("a disk or machine is restored from an image");
  operator_restore (m);
}

/* Only one at a time, since a majority has to be left. */
static void
blank_machine (void)
{
  struct member *m = choose_member ("member");

  if (!status_is_whole () || !world_can_have_drives (1))
    return;
  act_strikes ("a machine is back with a blank disk");
  operator_blank (m);
}

/*----------------------------------------------------------------------
 * What has to be left alone
 */

static void *
make_stranger (void *unused)
{
  const char *const args[] = { "/sim/stranger/v.img", "init=clean", "integrity=on", NULL };
  g_autofree char *error = NULL;
  struct volume *volume = volume_from_args (args, &quiet_owner, &error);

  if (volume == NULL)
    sim_fail ("another mirror is not made: %s", error);
  volume_free (volume);
  return NULL;
}

static void
bring_stranger (void)
{
  struct member *m = world.has_labels && world.is_named ? choose_victim (MEMBER_FILE) : NULL;

  if (m == NULL || !m->has_leg || done.stranger != NULL || !world_can_have_drives (1))
    return;
  done.stranger = drive_new_file_system (world.host, "/sim/stranger");
  names_put ("/sim/stranger/v.img", world_new_leg (done.stranger));
  sim_join (sim_spawn (sim_process_new ("stranger", world.host), make_stranger, NULL, "main"));
  if (choose_flag ("only-sums", chance (30))) {
    act_strikes ("checksums of another mirror turn up");
    copy_files (m, done.stranger, SUMS);
    return;
  }
  sim_trace ("$ a leg of another mirror is mounted at %s", m->drive->path);
  act_strikes ("a leg of another mirror turns up");
  begin_meddling (m);
  m->was_replaced = true;
  drive_copy (m->drive, done.stranger);
  end_meddling (m, ALL, true);
  for (unsigned int i = 0; i < 2; i++)
    file_on (m->drive, m, i)->off_limits = "it is of another mirror (L3)";
}

static void
write_copy (struct server *s, void *unused)
{
  static const unsigned char data[BLOCK] = { 1 };

  volume_io_write (s->volume, DM_IO_WRITE, DM_IO_FUA, data, 0, BLOCK_SECTORS,
                   &(struct volume_outcome){ 0 });
  sim_sleep (3 * SECOND);
}

/* No member may change while that server runs.  False if it has not. */
static bool
visit (struct start start, void (*work) (struct server *s, void *arg), const char *why)
{
  FOR_EACH_MEMBER (m)
    if (m->is_meddled || m->is_moved || m->kind == MEMBER_EXPORT)
      return false;
  FOR_EACH_MEMBER (m)
    if (m->belongs && !member_is_remote (m))
      world_forbid (m->drive, why);
  sim_names_off_limits = start.copy != NULL ? "/sim/0" : "/sim/";
  sim_names_why = why;
  if (world.setup == SETUP_MACHINES)
    sim_names_off_limits = NULL;

  *act_mark () = true;
  struct server *s = server_start (start);
  const bool serves = s != NULL && server_await_start (s);

  if (serves) {
    sim_count ("a copy of the mirror is started, or the mirror with readonly=yes");
    if (start.is_source)
      sim_count ("the mirror is read from one leg");
    server_call (s, work, NULL);
    server_stop (s);
    server_await_end (s);
  }
  sim_names_off_limits = NULL;
  FOR_EACH_MEMBER (m)
    if (m->belongs)
      world_forbid (m->drive, NULL);
  return serves;
}

static void
start_readonly (void)
{
  if (server_alive () == NULL && !world.host->is_off)
    visit ((struct start){ world.host, .readonly = true }, client_read_all, "readonly=yes (M4)");
}

bool
operator_read_from (const struct member *leg)
{
  return visit ((struct start){ world.host, .readonly = true, .is_source = true, .seed = leg },
                client_read_all, "it is only read (L9)");
}

static void
read_from_a_leg (void)
{
  const struct member *m = choose_leg ("member");
  struct server *s = server_current ();

  if (s != NULL && choose_flag ("stop-first", chance (60))) {
    server_stop (s);
    server_await_end (s);
  }
  if (server_alive () == NULL && !world.host->is_off && m->belongs && m->has_log &&
      member_is_present (m))
    operator_read_from (m);
}

static void
start_copy (void)
{
  const struct member *m = choose_victim (MEMBER_FILE);

  if (m == NULL || !m->has_leg || !m->has_log || !status_is_whole () || !world_can_have_drives (1))
    return;

  const struct sim_drive *copy = copy_of (m->drive);
  const char *leg = g_strconcat (copy->path, m->stem, NULL);

  world_forbid (copy, NULL);
  visit (
    (struct start){ world.host, .degraded = choose_flag ("degraded", chance (70)), .copy = leg },
    write_copy, "it is the original of what is started (M3)");
  world_forbid (copy, "it is a copy of the mirror, which has been used (M3)");
}

/* A leg that is gone is made anew, and one from before the growth is enlarged. */
void
operator_end (void)
{
  const uint64_t size = world.file_offset + (uint64_t)world.blocks * BLOCK;

  FOR_EACH_MEMBER (m)
    if (m->belongs && m->kind == MEMBER_FILE && m->drive->is_present && member_leg (m) == NULL) {
      put_file (m, 0, world_new_leg (m->drive));
      end_meddling (m, LEG, true);
    }
    else if (m->belongs && m->kind == MEMBER_FILE && member_leg (m) != NULL &&
             member_leg (m)->size < size) {
      member_leg (m)->size = size;
      medium_touch (member_leg (m));
    }
}

const struct act_kind operator_acts[] = {
  { "take-images", operator_back_up, FAULTS_OPERATOR, { 12, 12, 10 } },
  { "restore-files", restore_files, FAULTS_OPERATOR, { 14, 0, 0 } },
  { "copy-over", copy_over, FAULTS_OPERATOR, { 4, 0, 0 } },
  { "swap-files", swap, FAULTS_OPERATOR, { 8, 0, 0 } },
  { "move-files", move, FAULTS_OPERATOR, { 3, 0, 0 } },
  { "blank-files", blank_or_delete, FAULTS_OPERATOR, { 8, 0, 0 } },
  { "edit", edit, FAULTS_OPERATOR, { 8, 3, 0 } },
  { "edit-served", edit_served, FAULTS_OPERATOR, { 5, 0, 0 } },
  { "restore-image", restore_image, FAULTS_OPERATOR, { 4, 12, 10 } },
  { "blank-machine", blank_machine, FAULTS_OPERATOR, { 0, 0, 6 } },
  { "mount-other-mirror", bring_stranger, FAULTS_OPERATOR, { 4, 0, 0 } },
  { "start-readonly", start_readonly, FAULTS_OPERATOR, { 6, 6, 3 } },
  { "read-from-a-leg", read_from_a_leg, 0, { 3, 3, 1 } },
  { "start-copy", start_copy, FAULTS_OPERATOR, { 3, 0, 0 } },
  { .run = NULL },
};
