/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* sync(1) does the work.  A process cannot be ended while it waits for the device, and the server
 * must never wait for its own (D2).
 */

#include <config.h>

#include <signal.h>
#include <string.h>
#include <sys/wait.h>

#include "base/clock.h"
#include "control/attachment.h"
#include "control/write-back.h"

#define POLL_USEC 1000

static void *
reap (void *pid)
{
  waitpid (GPOINTER_TO_INT (pid), NULL, 0);
  return NULL;
}

/* OPTION is for sync(1).  Returns NULL or a message. */
static char *
sync_path (const char *option, const char *path, uint64_t until)
{
  const char *const argv[] = { "sync", option, path, NULL };
  /* NOLINTNEXTLINE(clang-analyzer-optin.core.EnumCastOutOfRange): these are flags */
  const GSpawnFlags flags = G_SPAWN_SEARCH_PATH | G_SPAWN_DO_NOT_REAP_CHILD |
                            G_SPAWN_STDOUT_TO_DEV_NULL | G_SPAWN_STDERR_TO_DEV_NULL;
  g_autoptr (GError) error = NULL;
  int status = 0;
  GPid pid;

  if (!g_spawn_async (NULL, (char **)argv, NULL, flags, NULL, NULL, &pid, &error))
    return g_strdup (error->message);
  while (waitpid (pid, &status, WNOHANG) == 0) {
    if (clock_now () > until) {
      kill (pid, SIGKILL);
      g_thread_unref (g_thread_new ("reap", reap, GINT_TO_POINTER (pid)));
      return g_strdup_printf ("'sync %s %s' has not ended in time", option, path);
    }
    g_usleep (POLL_USEC);
  }
  return status == 0 ? NULL : g_strdup_printf ("'sync %s %s' has failed", option, path);
}

/* Whoever suspends a device of the device mapper writes it back first.  Later requests would wait.
 */
static bool
has_suspended (const GPtrArray *stack)
{
  for (guint i = 0; i < stack->len; i++) {
    g_autofree char *text = NULL;
    g_autofree char *path = g_strconcat ("/sys/block/", stack->pdata[i], "/dm/suspended", NULL);

    if (g_file_get_contents (path, &text, NULL, NULL) && text[0] == '1')
      return true;
  }
  return false;
}

struct work {
  uint64_t until;
  char *problem; /* the first */
};

/* A failure does not keep the rest from being written.  A path that has gone needs nothing. */
static void
write_back (struct work *w, const char *option, const char *path)
{
  g_autofree char *problem =
    w->problem == NULL || clock_now () < w->until ? sync_path (option, path, w->until) : NULL;

  if (w->problem == NULL && problem != NULL &&
      (!g_str_has_prefix (path, "/dev/") || g_file_test (path, G_FILE_TEST_EXISTS)))
    w->problem = g_steal_pointer (&problem);
}

/* From the top down. */
static void
write_back_stack (struct work *w, const char *device)
{
  g_autoptr (GPtrArray) stack = attachment_list_stack (device);
  g_autoptr (GPtrArray) mounts = attachment_list_mounts (device);
  const bool only_partitions = has_suspended (stack);

  for (guint i = mounts->len; i-- > 0 && !only_partitions;)
    if (strcmp (mounts->pdata[i], ATTACHMENT_SWAP) != 0)
      write_back (w, "-f", mounts->pdata[i]);
  for (guint i = stack->len; i-- > 1;) {
    g_autofree char *path = g_strconcat ("/dev/", stack->pdata[i], NULL);

    if (!only_partitions || g_str_has_prefix (path, device))
      write_back (w, "-d", path);
  }
  write_back (w, "-d", device);
}

char *
write_back_device (const char *control, unsigned int seconds)
{
  struct work w = { clock_now () + seconds * NSEC_PER_SEC, NULL };
  AUTO_ATTACHMENT a;

  attachment_read (control, &a);
  if (a.device != NULL && a.failure == NULL)
    write_back_stack (&w, a.device);

  g_autofree char *problem = w.problem;
  return problem == NULL ? NULL :
                           g_strdup_printf ("it may lack writes that were cached for %s on host "
                                            "%s, since %s; try again when that command succeeds",
                                            a.device, g_get_host_name (), problem);
}
