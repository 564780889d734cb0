/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* What the operator was promised.
 *
 * 1. Flushed data is never served wrong, and a leg that is called in sync has it (L1, L2, L3, L5).
 *    A read fails only if files have failed or were changed.
 * 2. The original of a copied mirror is never written (M3).
 * 3. Nor is a foreign leg (L3), or one that was removed or replaced (M2).
 * 4. A start with readonly=yes writes nothing (M4); one that is refused writes no leg.
 * 5. A line that has worked, and names a member, starts the mirror if nothing is missing and a leg
 *    is vouched, or all were in sync.  If it names a vouched leg that is in sync, it does so with
 *    degraded=yes, whatever is missing (L4, M1, M2).
 *
 * The exceptions to 1 and 5, which follow from what the operator has done before a start:
 *
 * - OLD_LOG: a copy of the log was restored, and the start is led to no newer one.
 * - DEGRADED: degraded=yes, and no copy of the log that is named was in use at the end.
 * - OVERWRITTEN: the operator has overwritten or replaced each leg that was in sync; or most, and
 *   the rest is not vouched.  Complete checksums still make such reads fail.
 * - LISTED: the same of one leg, and the block is listed as damaged; or a crash leaves it open
 *   which leg has the last write.
 * - LEASE: a leg was overwritten after a crash, and has a time that the lease covers; or at any
 *   time, and has the very same time as before.
 * - TWINS: on cloned file systems, a leg has the sidecar of another with the same inode and birth;
 *   then reads may fail, and after a crash be wrong.  Or, with log=, one is not in its own place.
 * - OLD_SUMS: checksums were restored, and no newer ones are left.
 */

#include <config.h>

#include <string.h>

#include <glib.h>

#include "operator.h"

/* After the last write, says dmio(7). */
#define LEASE (15 * SECOND)

static struct oracle {
  char uuid[40];
  enum operator_event exception; /* that may apply to this server */
  enum operator_event promise;   /* that this start succeeds; or OP_NONE */
  bool sums_protect;             /* although the legs are overwritten */
  bool times_protect;            /* although twins have the wrong labels */
  bool counted;
  bool crashed;                       /* since the mirror was last stopped whole */
  uint64_t leased_from, leased_until; /* dates of the servers since then */
  uint64_t begun;                     /* the date of this start */
  uint64_t mtimes[SIM_MAX_DEVICES];   /* then */
  bool was_latest[SIM_MAX_DEVICES];
  unsigned int n_files;
} oracle;

void
oracle_init (void)
{
  oracle = (struct oracle){ .exception = OP_NONE };
}

bool
oracle_is_in_doubt (void)
{
  return oracle.exception != OP_NONE;
}

/*----------------------------------------------------------------------
 * What a start finds
 */

/* Sets of slots. */
struct finds {
  unsigned int legs, strange, vouched;
  unsigned int good;        /* a leg that was in sync, or a copy of one in the place of that */
  unsigned int altered;     /* any other contents that the operator has put there */
  unsigned int leased;      /* of these */
  unsigned int evident;     /* it shows by itself which leg it is */
  unsigned int mislabelled; /* with the label of its twin */
  unsigned int logs, old_logs, strange_logs, sums, old_sums;
  unsigned int whole_legs; /* by number: where a leg is there with its own copy of the log */
  unsigned int good_legs;  /* of these */
  unsigned int labels;     /* by number: the legs whose copy of the log is somewhere */
};

static bool
is_leased (const struct file *leg)
{
  if (leg->same_time)
    return true;
  return oracle.crashed && leg->known && leg->dev->mtime >= oracle.leased_from &&
         leg->dev->mtime <= oracle.leased_until;
}

static bool
is_member (int leg)
{
  FOR_EACH_SLOT (slot, world.members)
    if (world.leg_in[slot] == leg)
      return true;
  return false;
}

static void
find_leg (struct finds *found, struct place place, const struct file *leg, const struct file *log)
{
  const unsigned int bit = BIT (place.slot);
  const bool labelled = log != NULL && log->latest && (world.log_elsewhere || log->leg == leg->leg);
  const bool at_home = world.members & bit && world.leg_in[place.slot] == leg->leg;
  const bool is_intruder =
    (world.members & bit || (log != NULL && log->latest && !world.log_elsewhere)) &&
    !is_member (leg->leg);
  const bool good = leg->latest && (!leg->copied || at_home);

  found->legs |= bit;
  if (world.twins && !world.log_elsewhere && leg->known && log != NULL && log->leg >= 0 &&
      log->leg != leg->leg)
    found->mislabelled |= bit;
  if (world.twins && world.log_elsewhere && leg->known && !at_home)
    found->mislabelled |= bit;
  found->strange |= leg->strange ? bit : 0;
  found->good |= good ? bit : 0;
  found->altered |= !good && (leg->copied || leg->strange || is_intruder) ? bit : 0;
  found->leased |= !good && leg->copied && is_leased (leg) ? bit : 0;
  if (good && labelled && !leg->copied && !leg->touched && !(world.log_elsewhere && world.twins))
    found->vouched |= bit;
  if ((!leg->copied || (good && labelled && !world.log_elsewhere && !leg->mixed)) &&
      !leg->strange && is_member (leg->leg) && !(world.twins && (world.log_elsewhere || !labelled)))
    found->evident |= bit;
  if (log == NULL || !log->latest || leg->strange)
    return;
  /* A copy stands for the leg in whose place it is. */
  const int owner = world.members & bit ? world.leg_in[place.slot] : -1;
  const bool is_placed =
    world.log_elsewhere ? place.tree == world.recorded_tree : log->leg == owner;
  const bool is_mixed = leg->mixed || (leg->known && leg->leg >= 0 && leg->leg != owner);
  const int number = !leg->copied ? leg->leg : is_placed && !is_mixed ? owner : -1;

  if (log->copied && log->leg != number && !world.log_elsewhere)
    return;
  found->whole_legs |= number >= 0 ? BIT (number) : 0;
  found->good_legs |= good && labelled && at_home && number >= 0 ? BIT (number) : 0;
}

static struct finds
find (tree_name tree, unsigned int slots)
{
  struct finds found = { 0 };

  FOR_EACH_SLOT (slot, slots) {
    const struct place place = { tree, slot },
                       side = { tree, world.log_elsewhere ? LOG_SLOT : slot };
    const struct file *leg = file_at (place, SIM_LEG), *log = file_at (side, SIM_COPY);
    const struct file *sums = file_at (side, SIM_SUMS);

    if (leg != NULL)
      find_leg (&found, place, leg, log);
    if (log != NULL) {
      found.logs |= log->latest ? BIT (slot) : 0;
      found.labels |= log->latest && log->leg >= 0 ? BIT (log->leg) : 0;
      found.old_logs |= log->copied && !log->latest ? BIT (slot) : 0;
      found.strange_logs |= log->strange ? BIT (slot) : 0;
    }
    if (sums != NULL && log != NULL) {
      found.sums |= sums->latest && log->latest ? BIT (slot) : 0;
      found.old_sums |= sums->copied && !sums->latest ? BIT (slot) : 0;
    }
  }
  return found;
}

/* The slots that a line leads to, if the log is the latest. */
static unsigned int
reach (const struct line *line)
{
  const bool finds_others = line->tree == world.recorded_tree || !world.own_disks;

  return line->slots | (finds_others && !line->degraded ? world.members : 0);
}

bool
oracle_is_ours (const struct line *line)
{
  const struct finds named = find (line->tree, line->slots);

  return named.strange_logs == 0 || named.vouched != 0;
}

/*----------------------------------------------------------------------
 * Exceptions and promises
 */

static bool
have_one_time (tree_name tree, unsigned int slots)
{
  FOR_EACH_SLOT (slot, slots)
    FOR_EACH_FILE (other) {
      const struct file *leg = file_at ((struct place){ tree, slot }, SIM_LEG);

      if (leg != NULL && other != leg && other->known && other->dev->kind == SIM_LEG &&
          other->dev->mtime == leg->dev->mtime)
        return true;
    }
  return false;
}

static enum operator_event
find_exception (const struct line *line)
{
  const struct finds named = find (line->tree, line->slots), led = find (line->tree, reach (line));
  const struct finds all = find (line->tree, world.used_slots);
  const bool in_place =
    line->tree == world.recorded_tree && !line->degraded && (line->slots & world.members) != 0;

  if (named.logs == 0 && line->degraded)
    return named.old_logs != 0 ? OP_EXCEPT_OLD_LOG : OP_EXCEPT_DEGRADED;
  if (named.logs == 0 && all.old_logs != 0 && !(in_place && (all.logs & world.founders) != 0))
    return OP_EXCEPT_OLD_LOG;
  oracle.times_protect = led.altered == 0 && !oracle.crashed && !world.log_elsewhere &&
                         !have_one_time (line->tree, led.mislabelled);
  if (led.mislabelled != 0)
    return OP_EXCEPT_TWINS;
  if (led.leased != 0 || (world.members_may_change && !line->degraded && all.leased != 0))
    return OP_EXCEPT_LEASE;
  if (led.sums == 0 && led.old_sums != 0)
    return OP_EXCEPT_OLD_SUMS;
  if (led.vouched != 0 || (led.altered == 0 && (line->degraded || all.altered == 0)))
    return OP_NONE;
  oracle.sums_protect = world.sums_complete && !oracle.crashed && !line->degraded &&
                        led.sums == reach (line) && led.old_sums == 0;
  return led.good == 0 || __builtin_popcount (led.altered) > 1 ? OP_EXCEPT_OVERWRITTEN :
                                                                 OP_EXCEPT_LISTED;
}

/* Nothing tells a leg that was renamed from a snapshot of it, if one is in its old place (M3). */
static bool
is_snapshot (const struct file *leg)
{
  FOR_EACH_SLOT (slot, world.members) {
    const struct file *other = file_at (here (slot), SIM_LEG);

    if (leg != NULL && other != NULL && other->dev->inode == leg->dev->inode &&
        other->dev->file_system_uuid == leg->dev->file_system_uuid)
      return true;
  }
  return false;
}

/* Or a leg and a snapshot of it that nothing has changed since. */
static bool
names_one_file_twice (const struct line *line)
{
  FOR_EACH_SLOT (one, line->slots)
    FOR_EACH_SLOT (other, line->slots & ~BIT (one)) {
      const struct file *a = file_at (here (one), SIM_LEG), *b = file_at (here (other), SIM_LEG);

      if (a != NULL && b != NULL && a->leg == b->leg && a->latest && b->latest &&
          a->dev->inode == b->dev->inode)
        return true;
    }
  return false;
}

/* A new line that names something unknown may be a mistake. */
static bool
is_right (const struct line *line, const struct finds *named)
{
  const unsigned int recorded = line->tree == world.recorded_tree ? world.members : 0;

  if ((line->slots & recorded) == 0 && named->evident == 0)
    return false;
  if (names_one_file_twice (line))
    return false;
  FOR_EACH_SLOT (slot, line->has_worked ? 0 : line->slots & ~world.members)
    if (is_snapshot (file_at (here (slot), SIM_LEG)))
      return false;
  return (line->has_worked && line->tree == world.recorded_tree) ||
         (!world.members_may_change && (line->slots & ~recorded & ~named->evident) == 0);
}

static enum operator_event
find_promise (const struct line *line)
{
  const struct finds named = find (line->tree, line->slots), led = find (line->tree, reach (line));
  unsigned int legs = 0;

  FOR_EACH_SLOT (slot, world.members)
    legs |= BIT (world.leg_in[slot]);
  if (oracle_is_in_doubt () || !is_right (line, &named))
    return OP_NONE;
  /* L4 allows a refusal if twins cannot be told apart. */
  if (world.twins &&
      (world.log_elsewhere ? !world.whole : (named.legs & ~named.evident) != 0 && world.meddled))
    return OP_NONE;
  if (line->degraded)
    return named.vouched != 0 ? OP_PROMISED_DEGRADED : OP_NONE;
  if (!world.meddled && line->tree == world.tree && (line->slots & world.members) != 0 &&
      (named.logs != 0 || world.whole))
    return OP_PROMISED;
  if (world.members_may_change || (named.logs & named.legs) == 0 || (legs & ~led.whole_legs) != 0 ||
      led.strange_logs != 0 || (!world.log_elsewhere && (legs & ~led.labels) != 0))
    return OP_NONE;
  if (led.vouched != 0)
    return OP_PROMISED;
  return (legs & ~led.good_legs) == 0 ? OP_PROMISED_UNVOUCHED : OP_NONE;
}

/*----------------------------------------------------------------------
 * What must not be written
 */

/* The user says that an old copy of the log will do, but the other leg shows that it does not. */
static bool
is_ahead (const struct file *leg)
{
  const unsigned int others =
    world.members & ~BIT (MAX (0, slot_of (world.tree, leg->dev->name, SIM_LEG)));

  if (oracle.exception != OP_EXCEPT_DEGRADED || world.log_elsewhere || !leg->latest ||
      leg->copied || leg->dev->kind != SIM_LEG || world.members != world.first_members ||
      world.founders != world.members || __builtin_popcount (world.members) != 2 ||
      __builtin_popcount (others) != 1)
    return false;
  const struct file *log = file_at (here (g_bit_nth_lsf (others, -1)), SIM_COPY);

  return log != NULL && log->leg != leg->leg && !log->copied &&
         leg->dev->mtime > log->dev->mtime + 2 * LEASE && leg->dev->mtime < oracle.leased_until;
}

/* By its label, or by a comparison with a leg that is vouched.  Checksums are made anew anywhere.
 */
static bool
is_seen_to_be_strange (const struct file *f)
{
  g_autofree char *sidecar = g_strconcat (f->dev->name, ".dmlog", NULL);
  const struct sim_device *label = sim_names_resolve (sidecar);

  return f->dev->kind == SIM_COPY ||
         (f->dev->kind == SIM_LEG &&
          (!oracle_is_in_doubt () || (label != NULL && files[label->index].strange)));
}

/* A power cut may bring a deleted sidecar back, where the mirror was before it was moved. */
static bool
is_left_behind (const struct file *f)
{
  return f->dev->kind != SIM_LEG && f->dev->name[1] >= 'm' && f->dev->name[1] < world.tree;
}

static const char *
why_off_limits (const struct file *f, const struct line *line)
{
  if (line->readonly)
    return "readonly=yes";
  if (f->strange)
    return is_seen_to_be_strange (f) ? "it is of another mirror" : NULL;
  if (f->dev->exists && f->dev->name[1] != line->tree && !is_left_behind (f))
    return line->tree == world.tree ? "it is a backup" : "it is the original of what is started";
  if (is_ahead (f))
    return "it was written after the only copy of the log";
  return f->retired && !oracle_is_in_doubt () && !(world.twins && world.meddled) ?
           "it is no leg any more" :
           NULL;
}

static void
set_limits (const struct line *line)
{
  static char original[] = "/m/";

  original[1] = world.tree;
  sim_names_off_limits = line->readonly ? "/" : line->tree != world.tree ? original : NULL;
  sim_names_why = line->readonly ? "readonly=yes" : "it is the original of what is started";
  FOR_EACH_FILE (f)
    f->dev->off_limits = why_off_limits (f, line);
}

/*----------------------------------------------------------------------
 * A server
 */

/* If it crashes, nobody knows how far the start has got. */
void
oracle_start (void)
{
  const struct line *line = &world.line;

  oracle.sums_protect = oracle.counted = false;
  oracle.exception = find_exception (line);
  oracle.promise = find_promise (line);
  oracle.begun = sim_date ();
  oracle.n_files = sim_num_devices;
  sim_trace ("oracle: exception: %s; promise: %s", operator_event_names[oracle.exception],
             operator_event_names[oracle.promise]);
  set_limits (line);
  FOR_EACH_FILE (f) {
    oracle.mtimes[f - files] = f->dev->mtime;
    oracle.was_latest[f - files] = f->latest;
    f->latest &= line->readonly;
  }
}

void
oracle_refused (const char *error)
{
  sim_trace ("refused: %s", error);
  if (oracle.promise != OP_NONE)
    sim_fail ("%s, but: %s", operator_event_names[oracle.promise], error);
  for (unsigned int i = 0; i < oracle.n_files; i++) {
    if (files[i].dev->kind == SIM_LEG && files[i].dev->mtime != oracle.mtimes[i])
      sim_fail ("%s is written by a start that is refused: %s", files[i].dev->name, error);
    files[i].latest = oracle.was_latest[i];
  }
  oracle.exception = OP_NONE;
  sim_count (OP_REFUSED);
}

void
oracle_started (void)
{
  const char *uuid = dm_log_uuid (volume_log (world.volume));

  if (oracle.uuid[0] == '\0')
    g_strlcpy (oracle.uuid, uuid, sizeof oracle.uuid);
  if (strcmp (uuid, oracle.uuid) != 0)
    sim_fail ("another mirror is started");
  if (oracle.promise != OP_NONE)
    sim_count (oracle.promise);
  world.meddled |= world.line.degraded && !world.line.readonly;
}

/* A leg that is missing is judged when it appears, as by a start. */
void
oracle_review (void)
{
  if (world.has_missing && find (world.tree, world.used_slots).leased != 0)
    oracle.exception = OP_EXCEPT_LEASE;
  set_limits (&world.line);
}

void
oracle_end (bool crashed)
{
  if (world.line.readonly) {
    oracle.exception = OP_NONE;
    return;
  }
  if (!oracle.crashed)
    oracle.leased_from = oracle.begun - 2 * SECOND; /* times that close count as alike */
  oracle.leased_until = sim_date () + LEASE;
  FOR_EACH_FILE (f)
    f->known |= f->dev->is_open;
  oracle.crashed = crashed || (oracle.crashed && !world.whole) || world.troubled;
}

/*----------------------------------------------------------------------
 * Reads
 */

static bool
is_listed (uint32_t block)
{
  g_autofree struct damage_list *damage = g_new (struct damage_list, 1);

  dm_mirror_get_damage (volume_mirror (world.volume), damage);
  for (const struct damage_range *r = damage->ranges; r < damage->ranges + damage->n; r++)
    if ((uint64_t)block * BLOCK_SECTORS - r->sector < r->count)
      return true;
  return false;
}

void
oracle_wrong_data (uint32_t block, const char *what)
{
  if (!oracle_is_in_doubt ())
    sim_fail ("wrong data: block %u has %s", block, what);
  if (oracle.sums_protect)
    sim_fail ("wrong data in spite of complete checksums: block %u has %s", block, what);
  if (oracle.exception == OP_EXCEPT_TWINS && oracle.times_protect)
    sim_fail ("wrong data, although times tell the twins apart: block %u has %s", block, what);
  if (oracle.exception == OP_EXCEPT_LISTED && !oracle.crashed && !is_listed (block))
    sim_fail ("wrong data that is not listed as damage: block %u has %s", block, what);
  if (!oracle.counted)
    sim_count (oracle.exception);
  oracle.counted = true;
}

void
oracle_failed_read (uint32_t block)
{
  if (!world.troubled && !oracle_is_in_doubt ())
    sim_fail ("block %u cannot be read", block);
  sim_count (OP_READ_FAILED);
}
