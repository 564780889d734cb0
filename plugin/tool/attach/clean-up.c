/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The kernel keeps a device whose processes were killed, and its NBD client lets the requests wait
 * for ever.  So whoever notices ends it (D3): the supervisor, its guard, systemd, or the next
 * command. Until then no other device can get its number, so its link leads to no other volume
 * (D1).
 */

#include <config.h>

#include <fcntl.h>
#include <signal.h>
#include <unistd.h>

#include "control/program.h"
#include "tool/attach/attach-private.h"
#include "tool/die.h"

#define POLL_USEC (G_USEC_PER_SEC / 20)

void
attach_remove_files (const struct mirror *mirror)
{
  attach_remove_link (mirror);
  mount_remove (mirror);
}

/* The device of an earlier release is known only by its name, so it is ended only if that IS_MEANT.
 */
static void
clean_up (const struct mirror *mirror, bool is_meant)
{
  const int lock = attach_lock_out (mirror);
  AUTO_ATTACHMENT a;

  attach_state_read (mirror, &a);
  if (lock != -1) {
    attach_kill_nbdfuse (mirror);
    attach_remove_files (mirror);
  }
  else if (!a.is_served && block_find (mirror->name, &a) != NULL)
    attach_remove_link (mirror);
  if (lock != -1)
    close (lock);
  if (!a.is_served && (is_meant || a.instance != 0))
    block_disconnect (mirror->name, &a);
}

void
attach_clean_up (const struct mirror *mirror)
{
  clean_up (mirror, true);
}

void
attach_clean_up_all (void)
{
  g_autoptr (GPtrArray) mirrors = attach_list (NULL);

  for (guint i = 0; i < mirrors->len; i++)
    clean_up (mirrors->pdata[i], false);
}

void
attach_forget (const struct mirror *mirror)
{
  AUTO_ATTACHMENT a;

  attach_state_read (mirror, &a);
  attach_state_remove (mirror);
  if (block_find (mirror->name, &a) == NULL)
    return;
  /* Until its next event, udev would fall back on it whenever another device gives up the link. */
  attach_remove_link (mirror);
  sysfs_write (a.last_device, "uevent", "change");
}

static bool
is_orphan (const struct mirror *mirror)
{
  bool has_supervisor;
  AUTO_ATTACHMENT a;

  attach_state_read (mirror, &a);
  attach_find_supervisor (mirror, &has_supervisor);
  return a.is_served && !has_supervisor;
}

void
attach_release_orphan (const struct mirror *mirror)
{
  AUTO_ATTACHMENT a;

  attach_state_read (mirror, &a);
  if (!a.is_served || !is_orphan (mirror))
    return;
  if (a.device == NULL && a.relay != 0) /* nobody can have used it yet */
    kill (a.relay, SIGKILL);
  attach_remove_files (mirror);
  block_release (mirror->name, &a);
}

void
attach_end_orphan (const struct mirror *mirror)
{
  attach_release_orphan (mirror);
  do /* a process that ends gives up its locks one by one */
    g_usleep (POLL_USEC);
  while (is_orphan (mirror));
  attach_clean_up (mirror);
}

/* It is a shell in a session of its own, so that it outlives a signal to our process group, and one
 * to all that are called dmioctl.  Our end of its standard input stays open.
 */
pid_t
attach_start_guard (const struct mirror *mirror)
{
  const char *const argv[] = {
    "/bin/sh", "-c", "trap '' HUP INT TERM; read -r _; exec \"$SELF\" detach --if-dead -- \"$0\"",
    mirror->name, NULL
  };
  g_autofree char *self = program_self ();
  g_auto (GStrv) environment = g_environ_setenv (g_get_environ (), "SELF", self, TRUE);
  g_autofree char *error = NULL;
  int ends[2];

  if (pipe2 (ends, O_CLOEXEC) == -1)
    die ("cannot start a process: %m");

  const pid_t pid = program_start (
    &(struct program){ argv, environment, .input = ends[0], .leads_session = true }, &error);

  if (pid == 0)
    note ("%s; if the processes of the device are killed, use 'dmioctl detach %s'", error,
          mirror->name);
  close (ends[0]);
  return pid;
}

static bool
is_failed_in_use (const struct mirror *mirror, const struct attachment *a)
{
  return a->failure != NULL && block_find (mirror->name, a) != NULL && block_is_claimed (a->device);
}

void
attach_warn_if_failed_in_use (const struct mirror *mirror)
{
  AUTO_ATTACHMENT a;

  attach_state_read (mirror, &a);
  if (is_failed_in_use (mirror, &a))
    note ("the failed device %s of %s is still in use, and the status no longer shows it; unmount "
          "what 'lsblk %s' lists",
          a.device, mirror->name, a.device);
}

void
attach_refuse_if_failed_in_use (const struct mirror *mirror)
{
  AUTO_ATTACHMENT a;

  attach_state_read (mirror, &a);
  if (is_failed_in_use (mirror, &a))
    die ("the device %s of %s has failed, and is still in use: unmount it first, and end LVM or "
         "LUKS on it with 'dmsetup remove'; 'lsblk %s' shows what is on it, and 'dmioctl detach "
         "--force %s' forgets it",
         a.device, mirror->name, a.device, mirror->name);
}
