/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <signal.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "csi/process.h"

void
process_clear (struct process_result *r)
{
  g_clear_pointer (&r->out, g_free);
  g_clear_pointer (&r->err, g_free);
}

static void
die_with (void *parent)
{
  if (prctl (PR_SET_PDEATHSIG, SIGKILL) == -1 || getppid () != *(const pid_t *)parent)
    _exit (EXIT_FAILURE);
}

static char *
find_program (const char *name)
{
  g_autofree char *self = g_file_read_link ("/proc/self/exe", NULL),
                  *here = g_path_get_dirname (self ?: "/");
  g_autofree char *beside = g_build_filename (here, name, NULL);

  return g_strdup (strcmp (name, "dmioctl") == 0 && access (beside, X_OK) == 0 ? beside : name);
}

struct process_result
process_run (const char *const *argv)
{
  g_auto (GStrv) words = g_strdupv ((char **)argv);
  g_autoptr (GError) error = NULL;
  struct process_result r = { .status = -1 };
  pid_t parent = getpid ();
  int status;

  g_free (words[0]);
  words[0] = find_program (argv[0]);
  if (!g_spawn_sync ("/", words, NULL, G_SPAWN_SEARCH_PATH, die_with, &parent, &r.out, &r.err,
                     &status, &error))
    return (struct process_result){ -1, g_strdup (""), g_strdup (error->message) };
  r.status = WIFEXITED (status) ? WEXITSTATUS (status) : -1;
  g_strstrip (r.out);
  if (*g_strdelimit (g_strstrip (r.err), "\n", ' ') == '\0') {
    g_free (r.err);
    r.err = g_strdup_printf ("%s has ended with status %d. %s", argv[0], r.status, r.out);
  }
  return r;
}

void
process_run_while (const char *const *argv, bool (*is_wanted) (void *context), void *context)
{
  g_auto (GStrv) words = g_strdupv ((char **)argv);
  g_autoptr (GError) error = NULL;
  pid_t parent = getpid (), pid;

  g_free (words[0]);
  words[0] = find_program (argv[0]);
  if (!g_spawn_async ("/", words, NULL, G_SPAWN_SEARCH_PATH | G_SPAWN_DO_NOT_REAP_CHILD, die_with,
                      &parent, &pid, &error)) {
    g_printerr ("dmio-csi: %s\n", error->message);
    return;
  }
  for (bool is_ending = false; waitpid (pid, NULL, WNOHANG) == 0; g_usleep (G_USEC_PER_SEC))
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
