/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Other programs do the work.  A process cannot be ended while it waits for the device, and the
 * server must never wait for its own (D2).
 */

#include <config.h>

#include <glob.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "control/attachment.h"
#include "control/program.h"
#include "control/write-back.h"

struct work {
  uint64_t until;
  bool is_late;  /* nothing more is run */
  char *failure; /* of the last command that has failed */
  char *problem; /* the first failure that no other command has made up for */
};

static void *
reap (void *pid)
{
  program_await (GPOINTER_TO_INT (pid), PROGRAM_FOREVER, NULL);
  return NULL;
}

static bool
fail (struct work *w, const char *const *argv, const char *how)
{
  g_autofree char *command = g_strjoinv (" ", (char **)argv);

  g_free (w->failure);
  w->failure = g_strdup_printf ("'%s' %s", command, how);
  return false;
}

static bool
run (struct work *w, const char *const *argv)
{
  const struct program program = { argv, .output = PROGRAM_DISCARD, .errors = PROGRAM_DISCARD };
  int status = -1; /* if it cannot be learnt, the command counts as failed */

  if (w->is_late)
    return false;

  const pid_t pid = program_start (&program, NULL);
  const uint64_t now = clock_now ();

  if (pid == 0)
    return fail (w, argv, "cannot be started");
  w->is_late = !program_await (pid, w->until - MIN (now, w->until), &status);
  if (w->is_late) {
    kill (pid, SIGKILL);
    g_thread_unref (g_thread_new ("reap", reap, GINT_TO_POINTER (pid)));
    return fail (w, argv, "has not ended in time");
  }
  return status == 0 || fail (w, argv, "has failed");
}

static bool
is_suspended (const char *name)
{
  g_autofree char *path = g_strconcat ("/sys/block/", name, "/dm/suspended", NULL), *text = NULL;

  return g_file_get_contents (path, &text, NULL, NULL) && text[0] == '1';
}

/* True if the requests of NAME would wait for a suspended device of the device mapper in STACK. */
static bool
lies_on_suspended (const GPtrArray *stack, const char *name)
{
  for (guint i = 0; i < stack->len; i++) {
    g_autoptr (GPtrArray) above =
      is_suspended (stack->pdata[i]) ? attachment_list_stack (stack->pdata[i]) : NULL;

    if (above != NULL && g_ptr_array_find_with_equal_func (above, name, g_str_equal, NULL))
      return true;
  }
  return false;
}

/* Most file systems list their devices in sysfs, in whichever namespace they are mounted. */
static bool
is_listed (const char *directories, const char *device)
{
  g_autofree char *pattern = g_strconcat (directories, strrchr (device, '/'), NULL);
  glob_t found;
  const bool exists = glob (pattern, 0, NULL, &found) == 0;

  globfree (&found);
  return exists;
}

/* Without a mount point, the device leads to its file system; but not to btrfs, and only with
 * CAP_SYS_ADMIN.  The last resort waits for all file systems of the host.
 */
static bool
sync_file_system (struct work *w, const char *device)
{
  g_autoptr (GPtrArray) mounts = attachment_list_visible_mounts (strrchr (device, '/') + 1);

  for (guint i = 0; i < mounts->len; i++) /* some may be sockets */
    if (run (w, PROGRAM_ARGV ("sync", "-f", mounts->pdata[i])))
      return true;
  if (mounts->len > 0)
    return false;
  if (is_listed ("/sys/fs/btrfs/*/devices", device))
    return run (w, PROGRAM_ARGV ("sync"));
  return run (w, PROGRAM_ARGV ("/sbin/blockdev", "--flushbufs", device)) ||
         !is_listed ("/sys/fs/*", device) || run (w, PROGRAM_ARGV ("sync"));
}

/* A failure does not keep the rest from being written. */
static void
check (struct work *w, bool is_written)
{
  if (!is_written && w->problem == NULL)
    w->problem = g_strdup (w->failure);
}

/* From the top down.  A device that has gone needs nothing. */
static void
write_back_stack (struct work *w, const char *device)
{
  g_autoptr (GPtrArray) stack = attachment_list_stack (device);

  for (guint i = stack->len; i-- > 0;) {
    g_autofree char *path =
      i == 0 ? g_strdup (device) : g_strconcat ("/dev/", stack->pdata[i], NULL);

    if (is_suspended (stack->pdata[i])) /* that has written it back */
      continue;
    if (lies_on_suspended (stack, stack->pdata[i])) {
      check (w,
             fail (w, PROGRAM_ARGV ("sync", path), "would wait for a suspended device below it"));
      continue;
    }
    check (w, sync_file_system (w, path));
    check (w, run (w, PROGRAM_ARGV ("sync", "-d", path)) ||
                (i > 0 && !g_file_test (path, G_FILE_TEST_EXISTS)));
  }
}

char *
write_back_device (const char *control, unsigned int seconds)
{
  struct work w = { .until = clock_now () + seconds * NSEC_PER_SEC };
  g_autofree char *real = realpath (control, NULL);
  AUTO_ATTACHMENT a;

  attachment_read (real ?: control, &a);
  if (a.device != NULL && a.failure == NULL)
    write_back_stack (&w, a.device);
  g_free (w.failure);

  g_autofree char *problem = w.problem;
  return problem == NULL ? NULL :
                           g_strdup_printf ("it may lack writes that were cached for %s on host "
                                            "%s, since %s; try again when that command succeeds",
                                            a.device, g_get_host_name (), problem);
}
