/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The command line of a start, and what the manual says that a volume finds by it. */

#include <config.h>

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>

#include <glib.h>

#include "sim-names.h"
#include "sim-plan.h"

#define MAX_ARGS (SIM_MAX_LEGS + SIM_MAX_COPIES + 12)

struct command_line {
  unsigned int n;
  const char *args[MAX_ARGS + 1];
  char text[MAX_ARGS][2 * SIM_MAX_NAME];
};

/*----------------------------------------------------------------------
 * Which legs and copies of the log a start gets to see
 */

static unsigned long
copy_at (const char *name)
{
  const struct sim_device *dev = sim_names_resolve (name);

  return dev != NULL ? 1UL << dev->number : 0;
}

static unsigned long
named_copies (void)
{
  unsigned long found = 0;

  for (unsigned int i = 0; i < SIM_MAX_COPIES; i++)
    if (copies[i] != NULL && !copies[i]->omitted)
      found |= copy_at (copies[i]->name);
  return found;
}

/* Without log=: those beside the legs in the set NAMED, also by a link; and those that the newest
 * has in use, unless they are beside one of its legs.
 */
static unsigned long
copies_of_legs (unsigned long named)
{
  unsigned long found = 0, before;

  for (unsigned int i = 0; i < SIM_MAX_LEGS; i++)
    if (named & 1UL << i && !legs[i]->omitted && copies[i] != NULL)
      found |= copy_at (copies[i]->name);
  do {
    const unsigned long elsewhere = sim_record_elsewhere (before = found);

    for (unsigned int i = 0; i < SIM_MAX_COPIES; i++)
      if (elsewhere & 1UL << i)
        found |= copy_at (copies[i]->name);
  } while (found != before);
  return found;
}

static unsigned long
copies_with (unsigned long named)
{
  return phase.with_log_params ? named_copies () : copies_of_legs (named);
}

/* The user names the legs that the log knows.  After a crash that depends on which copies are seen,
 * and the other way round.
 */
void
sim_find_copies (void)
{
  struct sim_record truth, seen, again;

  sim_record_read (&truth, false, SIM_ALL_COPIES);
  phase.legs = phase.created ? truth.legs : (1UL << plan.num_legs) - 1;
  phase.findable = copies_with (phase.legs);
  sim_record_read (&seen, false, phase.findable);
  if (!seen.valid || seen.legs == phase.legs)
    return;
  sim_record_read (&again, false, copies_with (seen.legs));
  if (again.legs == seen.legs) {
    phase.legs = seen.legs;
    phase.findable = copies_with (seen.legs);
  }
}

void
sim_note_stray (const struct sim_device *dev)
{
  phase.may_stray |= plan.beside && dev->kind != SIM_SUMS && !dev->remote;
}

bool
sim_names_absent_copy (void)
{
  for (unsigned int i = 0; phase.with_log_params && i < SIM_MAX_COPIES; i++)
    if (copies[i] != NULL && !copies[i]->omitted && !copies[i]->present)
      return true;
  return false;
}

/* Checksums need one. */
static bool
has_file_copy (void)
{
  for (unsigned int i = 0; i < SIM_MAX_COPIES; i++)
    if (copies[i] != NULL && !copies[i]->remote &&
        (phase.findable & 1UL << i ||
         (phase.with_log_params && copies[i]->present && !copies[i]->omitted)))
      return true;
  return !phase.created;
}

/*----------------------------------------------------------------------
 * The command line
 */

G_GNUC_PRINTF (2, 3)
static void
say (struct command_line *line, const char *fmt, ...)
{
  va_list args;

  g_assert (line->n < MAX_ARGS);
  va_start (args, fmt);
  vsnprintf (line->text[line->n], sizeof line->text[0], fmt, args);
  va_end (args);
  line->args[line->n] = line->text[line->n];
  line->args[++line->n] = NULL;
}

/* From argument FIRST on. */
static void
shuffle (struct command_line *line, unsigned int first)
{
  for (unsigned int i = first + 1; i < line->n; i++) {
    const unsigned int j = sim_pick (first, i);
    const char *arg = line->args[i];

    line->args[i] = line->args[j];
    line->args[j] = arg;
  }
}

static void
say_devices (struct command_line *line)
{
  for (unsigned int i = 0; i < SIM_MAX_LEGS; i++)
    if (phase.legs & 1UL << i && !legs[i]->omitted)
      say (line, "region=%s%s", legs[i]->spec, sim_chance (&sim_plan, 5) ? ",write-mostly" : "");
  for (unsigned int i = 0; phase.with_log_params && i < SIM_MAX_COPIES; i++)
    if (copies[i] != NULL && !copies[i]->omitted)
      say (line, "log=%s", copies[i]->spec);
}

static void
say_settings (struct command_line *line)
{
  const char *integrity = sim_integrity_param (has_file_copy ());

  if (!phase.created) {
    say (line, "init=%s", plan.init_sync ? "sync" : "clean");
    say (line, "chunk=%u", plan.chunk * DM_IO_SECTOR_SIZE);
  }
  if (phase.degraded)
    say (line, "degraded=yes");
  if (phase.growing)
    say (line, "grow=yes");
  if (plan.quorum > 1 || phase.created) /* the log may have recorded a higher one (M1) */
    say (line, "quorum=%u", plan.quorum);
  if (plan.resync_rate != 0 && !phase.last)
    say (line, "resync-rate=%" PRIu64, plan.resync_rate);
  if (sim_chance (&sim_plan, 20))
    say (line, "read=first");
  if (integrity != NULL)
    say (line, "integrity=%s", integrity);
  if (sim_with_sums)
    say (line, "integrity-cache=16K");
  if (sim_with_sums && sim_chance (&sim_plan, 70)) /* only then a scrub continues by itself */
    say (line, "control=/sim/control");
}

static void
on_message (void *context, GLogLevelFlags level, const char *text)
{
  sim_trace ("log: %s", text);
}

static void
on_notice (void *context, const struct notice *notice)
{
  if (!notice->unlogged)
    sim_trace ("log: %s", notice->message);
  sim_judge_notice (notice);
}

static void
on_takeover (void *context, const char *text)
{
  sim_fail ("there is no other server, but: %s", text);
}

struct volume *
sim_assemble (char **error)
{
  static const struct volume_owner owner = { .notices.fn = on_notice,
                                             .message = on_message,
                                             .taken_over = on_takeover };
  struct command_line line = { .n = 0 };

  say_devices (&line);
  say_settings (&line);
  if (sim_with_hangs)
    say (&line, "timeout=1");
  shuffle (&line, !phase.created && plan.init_sync);
  if (sim_verbose) {
    g_autofree char *text = g_strjoinv (" ", (char **)line.args);

    sim_trace ("nbdkit dmio %s", text);
  }
  return volume_from_args (line.args, &owner, error);
}
