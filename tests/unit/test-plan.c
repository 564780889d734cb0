/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The decisions of a start (L6, L8, M1 to M3), without I/O.  The mirror has two legs, which its log
 * records at a and b; one of disks has a third disk at g, with only a log.
 */

#include <config.h>

#include <string.h>

#include "assemble/scan.h"
#include "dm-log/record.h"

#define OURS "11111111-1111-4111-8111-111111111111"
#define THEIRS "22222222-2222-4222-8222-222222222222"
#define DATA_SECTOR 153600
#define SEQUENCE 10
#define LOG_ONLY 2
#define OWNER "0123456789abcdef-here"

struct row {
  const char *name;
  const char *seen;  /* PLACE:THING ... */
  const char *given; /* places of regions, log=PLACE, other parameters, and "state" for that file */
  const char *plan;  /* SLOT=PLACE ..., "|" and the places of the logs; or a part of the refusal */
};

/* A THING is a member, 0, 1 or 2 for the log; or x for a blank one.  These letters can follow:
 *   c  a clone: other hardware, or another inode       o  an older image
 *   u  used on another host since, without the others  m  of another mirror
 *   p  something has been put over its label           f  its log has leg 1 as failed
 *   s  another server has started with it              t  the legs have one identity, and stamps
 *   e  it was written after its stamp                  w  its log has open mtime windows
 * A leg with a question mark may be busy.
 * In a plan, a member in parentheses is left as it is.  "copy" says that the original is not used.
 * With the word "export", the state file has a log copy on an NBD server, whose place is n.
 */
static const struct row disks[] = {
  { "whole", "a:0 b:1 g:2", "a b state", "0=a 1=b | a b g" },
  { "one-is-named", "a:0 b:1 g:2", "b", "1=b 0=a | b a g" },
  { "swapped", "a:1 b:0 g:2", "a b state", "1=a 0=b | a b g" },
  { "all-renamed", "d:1 e:2 f:0", "a b state", "0=f 1=d | f d e" },
  { "missing", "a:0 g:2", "a b state", "0=a 1=b | a g" },
  { "none-is-there", "a:x", "a b state", "no member of mirror " OURS " was found" },
  { "degraded-takes-only-the-named", "a:0 b:1", "a degraded=yes", "0=a | a g" },
  { "blank-has-the-name", "a:0 b:x g:2", "a b state", "0=a (1=b) | a g" },
  { "blank-has-the-name-of-a-moved-one", "a:0 b:x d:1 g:2", "a b state", "0=a 1=d | a d g" },
  { "other-mirror-has-the-name", "a:0 b:1m g:2", "a b state", "0=a (1=b) | a g" },
  { "failed-may-be-busy", "a:0f b:1f", "a b", "0=a ?1=b | a b g" },
  { "failed-has-another-server", "a:0f b:1fs", "a b", "0=a 1=b | a b g" },
  { "overlaid", "a:0 b:1p g:2", "a b state", "0=a (1=b) | a g" },
  { "old-image-has-the-name", "a:0 b:1o g:2", "a b state", "0=a (1=b) | a g" },
  { "old-image-is-not-searched", "a:0 d:1o g:2", "a b state", "0=a 1=b | a g" },
  { "only-old-images", "a:0o b:1o", "a b state", "are outdated" },
  { "old-image-is-named", "a:0 d:1o", "d", "is an older image of its leg" },
  { "clone-beside-its-disk", "a:0 b:1 d:1c g:2", "a b state", "0=a 1=b | a b g" },
  { "clone-has-the-name", "a:0 b:1c g:2", "a b state", "0=a (1=b) | a g" },
  { "clone-has-the-name-of-a-moved-one", "a:0 b:1c d:1 g:2", "a b state", "0=a 1=d | a d g" },
  { "clone-of-the-other-has-the-name", "a:0 b:0co g:2", "a b state", "0=a (1=b) | a g" },
  { "clone-is-not-searched", "a:0 d:1c g:2", "a b state", "0=a 1=b | a g" },
  { "clones-have-all-names", "a:0c b:1c d:0 e:1 g:2", "a b state", "0=d 1=e | d e g" },
  { "clones-and-only-the-log-disk", "a:0c b:1c g:2", "a b state", "(0=a) (1=b) | g" },
  { "machine-has-moved", "a:0c b:1c g:2c", "a b state", "0=a 1=b | a b g" },
  { "clone-is-named", "a:0 b:1 d:0c e:1c g:2", "d", "0=d 1=e | d e copy" },
  { "used-clone-has-the-name", "a:0 b:1cu g:2", "a b state", "0=a (1=b) | a g" },
  { "only-a-used-clone", "a:0cu", "a b state", "may be a clone" },
  { "leg-was-used-elsewhere", "a:0u b:1", "a b state", "0=a ?1=b | a b" },
  { "blank-has-the-name-of-the-log", "a:0 b:1 g:x", "a b log=g state", "0=a 1=b | (g) a b" },
  { "clone-has-the-name-of-the-log", "a:0 b:1 g:2c", "a b log=g state", "0=a 1=b | (g) a b" },
  { "clone-of-the-log-is-not-searched", "a:0 b:1 g:2c", "a b state", "0=a 1=b | a b" },
  { "log-and-leg-are-swapped", "a:0 b:2 g:1", "a b log=g state", "0=a 1=g | b a g" },
};

static const struct row files[] = {
  { "whole", "a:0 b:1", "a b", "0=a 1=b | a b" },
  { "one-is-named", "a:0 b:1", "b", "1=b 0=a | b a" },
  { "swapped", "a:1 b:0", "a b", "1=a 0=b | a b" },
  { "moved", "a:0 d:1", "a d", "0=a 1=d | a d" },
  { "missing", "a:0", "a b", "0=a 1=b | a b" },
  { "copy-in-its-place", "a:0 b:1c", "a b", "0=a 1=b | a b" },
  { "other-mirror-in-its-place", "a:0 b:1m", "a b state", "0=a (1=b) | a" },
  { "twins-swapped", "a:1t b:0t", "a b", "1=a 0=b | a b" },
  { "twin-is-overwritten", "a:1te b:1t", "a b", "0=a 1=b | a b" },
  { "twin-is-overwritten-and-swapped", "a:1t b:1te", "a b", "1=a 0=b | a b" },
  { "twin-may-be-an-old-image", "a:1tw b:1twe", "a b", "0=a 1=b | a b" },
  { "twin-is-stale", "a:0tfe b:0tf", "a b", "0=a ?1=b | a b" },
  { "never-a-leg", "a:0 b:1 d:x", "a b d", "0=a 1=b -1=d | a b d" },
  { "copy-is-named", "a:0 b:1 d:1c", "d", "1=d | d copy" },
  { "copy-and-original", "a:0 b:1 d:1c", "a d", "is a copy of leg 1" },
  { "copy-with-state-of-original", "a:0 b:1 d:1c", "d state", "of which this is a copy" },
  { "export-is-asked", "a:x", "a b state export", "| n" },
  { "export-is-asked-beside-old-images", "a:0o b:1o", "a b state export", "0=a 1=b | a b n" },
  { "export-is-not-needed", "a:0 b:1", "a b state export", "0=a 1=b | a b" },
};

static bool on_disks;

/*----------------------------------------------------------------------
 * What is seen
 */

/* To be freed with g_free, as are the results of the next two. */
static char *
path_of (char place, const char *suffix)
{
  return g_strdup_printf (on_disks ? "/members/%c%s" : "/members/%c/v%s", place, suffix);
}

static char *
leg_at (char place)
{
  return path_of (place, on_disks ? ",sector=" G_STRINGIFY (DATA_SECTOR) : "");
}

static char *
log_at (char place)
{
  g_autofree char *part = g_strdup_printf (",sector=%d,count=%d", DISK_LABEL_LOG_SECTOR,
                                           DATA_SECTOR - DISK_LABEL_LOG_SECTOR);

  return path_of (place, on_disks ? part : ".dmlog");
}

/* The hardware of a disk, or a file; and the label of a disk. */
static struct identity
thing_of (unsigned int member, bool is_clone, bool is_theirs)
{
  g_autofree char *text =
    g_strdup_printf ("%s:%u%d%d", on_disks ? "wwid" : "file", member, is_clone, is_theirs);

  return identity_parse (text);
}

static struct identity
label_of (unsigned int member, bool is_theirs)
{
  g_autofree char *id = g_strdup_printf ("%u%d", member, is_theirs);

  return on_disks ? identity_of_label (id) : thing_of (member, false, is_theirs);
}

static struct record *
make_record (bool is_theirs)
{
  g_autofree char *plain = path_of ('g', "");
  g_autofree char *part = path_of ('g', ",sector=" G_STRINGIFY (DISK_LABEL_LOG_SECTOR));
  struct record *record = record_new ();

  for (const char *place = "ab"; *place != '\0'; place++) {
    g_autofree char *whole = path_of (*place, ""), *leg = leg_at (*place);

    record_add_location (record, whole);
    record_add_location (record, leg);
  }
  if (!on_disks)
    return record;
  record_add (record, RECORD_LABEL_DISKS, "yes");
  record_set_identity (record, RECORD_COPY, plain, label_of (LOG_ONLY, is_theirs).text);
  record_set_identity (record, RECORD_COPY, part, label_of (LOG_ONLY, is_theirs).text);
  for (unsigned int i = 0; i <= LOG_ONLY; i++)
    record_set_hardware (record, label_of (i, is_theirs).text, thing_of (i, false, is_theirs).text);
  return record;
}

static struct membership *
make_log (unsigned int member, const char *how)
{
  const bool is_theirs = strchr (how, 'm') != NULL, is_used = strchr (how, 'u') != NULL;
  const bool are_twins = strchr (how, 't') != NULL;
  struct log_description d = {
    .sequence = strchr (how, 'o') != NULL ? SEQUENCE - 5 : SEQUENCE + 4 * is_used,
    .generation = 1 + is_used,
    .epoch = is_used ? SEQUENCE + 1 : 1, /* its lowest bits say where it began */
    .term.number = 1 + is_used,
    .copy = (int)member,
    .leg = member != LOG_ONLY ? (int)member : -1,
    .record = make_record (is_theirs),
    .copies = is_used  ? 1U << member :
              on_disks ? 7 :
                         3,
    .num_legs = 2,
  };

  g_strlcpy (d.uuid, is_theirs ? THEIRS : OURS, sizeof d.uuid);
  g_strlcpy (d.term.owner, is_used ? "fedcba9876543210-there" : OWNER, sizeof d.term.owner);
  d.super = (struct log_super){ .uuid = { is_theirs },
                                .sequence = d.sequence,
                                .generation = d.generation,
                                .epoch = d.epoch,
                                .num_history = is_used,
                                .history = { 1 } };
  for (unsigned int i = 0; i < d.num_legs; i++)
    d.legs[i] = (struct log_leg_description){
      .names = { .id = leg_at ("ab"[i]),
                 .identity = g_strdup (label_of (are_twins ? 0 : i, is_theirs).text) },
      .number = i,
      .state = !is_used || i == member ? DM_LOG_IN_SYNC : DM_LOG_FAILED,
      .stamp = { .valid = are_twins, .mtime = 1 + i },
      .until = strchr (how, 'w') != NULL ? 100 : 0,
      .label = MIN (d.sequence, SEQUENCE),
    };
  for (unsigned int i = 0; i < d.num_legs + on_disks; i++)
    d.places[i] = log_at ("abg"[i]);
  return membership_new (&d);
}

static void
assume (struct inspections *all, const char *word)
{
  const char place = word[0], *how = word + 3;
  const bool is_blank = word[2] == 'x', is_theirs = strchr (how, 'm') != NULL;
  const unsigned int member = word[2] - '0';
  const struct identity thing =
    thing_of (strchr (how, 't') != NULL ? 0 : member, strchr (how, 'c') != NULL, is_theirs);
  g_autofree char *path = path_of (place, ""), *sidecar = log_at (place);
  struct membership *log = is_blank ? NULL : make_log (member, how);
  struct medium m = {
    on_disks ? LOCATION_DISK : LOCATION_FILE, path,
    .st = { .st_mode = on_disks ? S_IFBLK : S_IFREG, .st_rdev = place, .st_ino = place }
  };

  m.st.st_mtim.tv_nsec = strchr (how, 'e') != NULL ? 50 : 1 + member;
  if (log != NULL && strchr (how, 'f') != NULL)
    log->log.legs[1].state = DM_LOG_FAILED;
  if (log != NULL && strchr (how, 's') != NULL)
    log->log.term.owner[0] = 'f';
  if (on_disks) {
    m.hardware = thing;
    m.overlay = strchr (how, 'p') != NULL ? (char *)"a file system" : NULL;
  }
  if (on_disks && !is_blank) {
    const struct identity label = label_of (member, is_theirs);

    m.label = (struct disk_label){ .data_sector = DATA_SECTOR,
                                   .flags = member == LOG_ONLY ? DISK_LABEL_NO_LEG : 0 };
    g_strlcpy (m.label.id, identity_label (&label), sizeof m.label.id);
  }
  inspections_assume (all, &m, &thing, DISK_LABEL_LOG_SECTOR, on_disks ? log : NULL);
  if (on_disks || is_blank)
    return;
  m.path = sidecar;
  m.st.st_ino += 256;
  inspections_assume (all, &m, &(struct identity){ .kind = IDENTITY_NONE }, 0, log);
}

/*----------------------------------------------------------------------
 * What is given
 */

static void
give_state (struct named_members *given, struct params *params)
{
  g_autoptr (Record) record = make_record (false);
  g_autofree char *hardware = record_all_hardware (record);

  params->state = g_strdup ("/state");
  params->degraded_auto = true;
  given->state.uuid = g_strdup (OURS);
  given->state.progress =
    (struct dm_log_progress){ .generation = 1, .epoch = 1, .sequence = SEQUENCE, .owner = OWNER };
  given->state.hardware = *hardware != '\0' ? record_parse (hardware) : NULL;
  for (const char *place = "ab"; *place != '\0'; place++) {
    g_autofree char *leg = leg_at (*place);

    g_ptr_array_add (given->state.regions, spec_parse_region (leg, NULL));
  }
}

static void
give (struct named_members *given, struct params *params, const char *word)
{
  g_autofree char *path = path_of (word[strlen (word) - 1], "");

  if (strcmp (word, "state") == 0)
    give_state (given, params);
  else if (strcmp (word, "export") == 0)
    g_ptr_array_add (given->state.logs, spec_parse_log ("nbd://an-nbd-server/", NULL));
  else if (strcmp (word, "degraded=yes") == 0)
    params->degraded = true;
  else if (g_str_has_prefix (word, "log="))
    g_ptr_array_add (given->logs, spec_parse_log (path, NULL));
  else
    g_ptr_array_add (given->regions, spec_parse_region (path, NULL));
}

/*----------------------------------------------------------------------
 * The plan
 */

static char *
describe (const struct plan *plan)
{
  const size_t at = strlen ("/members/");
  GString *text = g_string_new (NULL);

  for (guint i = 0; i < plan->legs->len; i++) {
    const struct planned_leg *leg = PLANNED_LEG (plan, i);

    g_string_append (text, leg->may_be_busy ? "?" : "");
    g_string_append_printf (text, leg->is_left ? "(%d=%c) " : "%d=%c ", leg->slot,
                            leg->spec->absolute[at]);
  }
  g_string_append (text, "|");
  for (guint i = 0; i < plan->copies->len; i++) {
    const struct planned_copy *copy = PLANNED_COPY (plan, i);

    g_string_append_printf (text, copy->left != NULL ? " (%c)" : " %c", copy->spec->absolute[at]);
  }
  return g_string_free (g_string_append (text, plan->is_copy ? " copy" : ""), FALSE);
}

static void
test_row (const void *data)
{
  const struct row *row = data;
  g_auto (GStrv) things = g_strsplit (row->seen, " ", -1), words = g_strsplit (row->given, " ", -1);
  g_autoptr (Inspections) all = inspections_new ();
  struct params params = { 0 };
  struct named_members given;
  struct plan *plan = NULL;

  on_disks = false;
  for (size_t i = 0; i < G_N_ELEMENTS (disks); i++)
    on_disks |= row == &disks[i];
  g_assert_true (scan_read_named (&given, &params, NULL));
  given.host = "here";
  for (char **thing = things; *thing != NULL; thing++)
    assume (all, *thing);
  for (char **word = words; *word != NULL; word++)
    give (&given, &params, *word);
  do {
    plan_free (plan);
    plan = plan_make (&given, all);
  } while (inspections_catch_up (all));

  g_autofree char *text = plan->refusal != NULL ? g_strdup (plan->refusal) : describe (plan);

  if (plan->refusal != NULL ? strstr (text, row->plan) == NULL : strcmp (text, row->plan) != 0)
    g_test_fail_printf ("the plan is '%s', and not '%s'", text, row->plan);
  plan_free (plan);
  scan_clear_named (&given);
  params_clear (&params);
}

/*----------------------------------------------------------------------
 * Idle starts
 */

/* D is started without the other copies, and changes no leg.  An earlier release does not note in
 * the new epoch where that begins.
 */
static void
start_idly (struct log_description *d, uint64_t random, bool notes_beginning)
{
  struct log_super *super = &d->super;

  memmove (super->history + 1, super->history, super->num_history++ * sizeof *super->history);
  super->history[0] = super->epoch;
  super->quiet++;
  d->epoch = super->epoch = random << 40 | (notes_beginning ? d->sequence + 1 : 0x777777);
  d->generation = ++super->generation;
  d->sequence = super->sequence = d->sequence + 6;
  d->legs[d->leg].label = d->sequence - 1;
}

/* The copy of MEMBER when both legs had got to SEQUENCE. */
static struct membership *
make_log_at (unsigned int member, uint64_t sequence)
{
  struct membership *r = make_log (member, "");

  r->log.sequence = r->log.super.sequence = sequence;
  r->log.legs[0].label = r->log.legs[1].label = sequence - 1;
  return r;
}

/* Whichever release has made the idle start, it neither hides writes nor stands for any (L2). */
static void
test_idle_start_and_writes (void)
{
  on_disks = true;
  for (unsigned int i = 0; i < 4; i++) {
    const bool is_written = i & 1, notes_beginning = i & 2;
    g_autoptr (Membership) log = make_log_at (0, SEQUENCE);
    g_autoptr (Membership) own = make_log_at (1, SEQUENCE + (is_written ? 4 : 1));

    start_idly (&own->log, 1, notes_beginning);
    start_idly (&log->log, 2, true);
    log->log.super.quiet = 0;
    log->log.term.owner[0]++;
    g_assert_cmpint (membership_is_ahead (own, 0, log), ==, is_written);
  }
}

/* The mirror has gone on from an image that was taken before the other disk rejoined. */
static void
test_image_lacks_a_join (void)
{
  on_disks = true;
  for (unsigned int i = 0; i < 4; i++) {
    const bool is_started = i & 1, has_same_server = i & 2;
    g_autoptr (Membership) log = make_log_at (0, SEQUENCE);
    g_autoptr (Membership) own = make_log_at (1, SEQUENCE + 10);

    if (is_started)
      start_idly (&own->log, 1, true);
    log->log.term.owner[0] += !has_same_server;
    g_assert_false (membership_is_ahead (own, 0, log));
    log->log.copies = 1;
    g_assert_cmpint (membership_is_ahead (own, 0, log), ==, !has_same_server);
  }
}

/* A crash explains one superblock that the other copy has not got, but not two. */
static void
test_last_superblocks (void)
{
  on_disks = true;
  for (uint64_t lead = 0; lead < 10; lead++)
    for (uint64_t starts = 0; starts < 3; starts++) {
      g_autoptr (Membership) log = make_log_at (0, SEQUENCE);
      g_autoptr (Membership) own = make_log_at (1, SEQUENCE + lead);

      for (uint64_t i = 0; i < starts; i++)
        start_idly (&own->log, 1 + i, true);
      start_idly (&log->log, 9, true);
      log->log.term.owner[0]++;
      g_assert_cmpint (membership_is_ahead (own, 0, log), ==, lead > 1);
    }
}

static void
test_idle_start_and_state_file (void)
{
  on_disks = true;
  for (uint64_t behind = 0; behind < 4; behind++) {
    g_autoptr (Membership) own = make_log_at (0, SEQUENCE);
    const struct state_file state = {
      .uuid = own->log.uuid,
      .progress = { own->log.generation, own->log.epoch, SEQUENCE + behind },
    };

    for (uint64_t starts = 1; starts < 4; starts++) {
      start_idly (&own->log, starts, true);
      g_assert_cmpint (state_file_is_reached (&state, &own->log), ==, behind <= 1);
    }
  }
}

static void
add_rows (const char *prefix, const struct row *rows, size_t n)
{
  for (size_t i = 0; i < n; i++) {
    g_autofree char *path = g_strconcat (prefix, rows[i].name, NULL);

    g_test_add_data_func (path, &rows[i], test_row);
  }
}

int
main (int argc, char *argv[])
{
  g_test_init (&argc, &argv, NULL);
  add_rows ("/plan/disks/", disks, G_N_ELEMENTS (disks));
  add_rows ("/plan/files/", files, G_N_ELEMENTS (files));
  g_test_add_func ("/plan/idle-start/writes", test_idle_start_and_writes);
  g_test_add_func ("/plan/idle-start/last-superblocks", test_last_superblocks);
  g_test_add_func ("/plan/idle-start/image-lacks-a-join", test_image_lacks_a_join);
  g_test_add_func ("/plan/idle-start/state-file", test_idle_start_and_state_file);
  return g_test_run ();
}
