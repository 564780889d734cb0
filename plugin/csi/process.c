/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <json-glib/json-glib.h>
#include <signal.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "config/refuse.h"
#include "control/program.h"
#include "csi/process.h"

void
process_clear (struct process_result *r)
{
  g_clear_pointer (&r->out, g_free);
  g_clear_pointer (&r->err, g_free);
}

static char *
find_program (const char *name)
{
  g_autofree char *self = program_self (), *here = g_path_get_dirname (self);
  g_autofree char *beside = g_build_filename (here, name, NULL);

  return g_strdup (strcmp (name, "dmioctl") == 0 && access (beside, X_OK) == 0 ? beside : name);
}

/* WORDS is a copy of the arguments, and gets the path of the program. */
static struct program
program_of (char **words)
{
  g_autofree char *name = words[0];

  words[0] = find_program (name);
  return (struct program){ (const char *const *)words, .directory = "/", .dies_with_us = true };
}

struct process_result
process_run (const char *const *argv)
{
  g_auto (GStrv) words = g_strdupv ((char **)argv);
  const struct program program = program_of (words);
  struct process_result r;
  const int status = program_run (&program, &r.out, &r.err);

  r.status = status != -1 && WIFEXITED (status) ? WEXITSTATUS (status) : -1;
  g_strstrip (r.out);
  if (*g_strdelimit (g_strstrip (r.err), "\n", ' ') == '\0') {
    g_free (r.err);
    r.err = g_strdup_printf ("%s has ended with status %d. %s", argv[0], r.status, r.out);
  }
  return r;
}

GPid
process_start (const char *const *argv)
{
  g_auto (GStrv) words = g_strdupv ((char **)argv);
  const struct program program = program_of (words);
  g_autofree char *error = NULL;
  const pid_t pid = program_start (&program, &error);

  if (pid == 0)
    g_printerr ("dmio-csi: %s\n", error);
  return pid;
}

void
process_run_while (const char *const *argv, bool (*is_wanted) (void *context), void *context)
{
  const GPid pid = process_start (argv);

  for (bool is_ending = false; pid != 0 && !program_await (pid, 0, NULL); g_usleep (G_USEC_PER_SEC))
    is_ending = is_ending || (!is_wanted (context) && kill (pid, SIGTERM) == 0);
}

bool
process_check (struct call *c, enum call_code code, const struct process_result *r)
{
  return r->status == 0 || call_fail (c, code, "%s", r->err);
}

bool
process_must (struct call *c, enum call_code code, const char *const *argv)
{
  AUTO_RESULT r = process_run (argv);

  return process_check (c, code, &r);
}

GVariant *
process_parse_object (struct call *c, const struct process_result *r)
{
  GVariant *parsed =
    *r->out == '{' ? json_gvariant_deserialize_data (r->out, -1, NULL, NULL) : NULL;

  if (parsed != NULL)
    return g_variant_take_ref (parsed);
  call_fail (c, CALL_INTERNAL, "the answer is no JSON object: %.200s", r->out);
  return NULL;
}

bool
process_check_dmioctl (struct call *c, const struct process_result *r)
{
  static const enum call_code codes[REFUSAL_END] = {
    [REFUSAL_OUT_OF_RANGE] = CALL_OUT_OF_RANGE,  [REFUSAL_NO_ROOM] = CALL_RESOURCE_EXHAUSTED,
    [REFUSAL_EXISTS] = CALL_ALREADY_EXISTS,      [REFUSAL_NOT_FOUND] = CALL_NOT_FOUND,
    [REFUSAL_IN_USE] = CALL_FAILED_PRECONDITION,
  };
  const bool is_final = r->status >= REFUSAL_OUT_OF_RANGE && r->status < REFUSAL_END;

  return process_check (c, is_final ? codes[r->status] : CALL_UNAVAILABLE, r);
}

bool
process_must_dmioctl (struct call *c, const char *const *argv)
{
  AUTO_RESULT r = process_run (argv);

  return process_check_dmioctl (c, &r);
}
