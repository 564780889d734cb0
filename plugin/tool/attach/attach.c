/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* 'dmioctl attach' and 'detach'.  They start and end the device supervisor, which is
 * 'dmioctl attach --foreground': as dmio-attach@.service, or else in the background.
 */

#include <config.h>

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <mntent.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "config/disk-list.h"
#include "control/attachment.h"
#include "control/program.h"
#include "tool/attach/attach-private.h"
#include "tool/attach/attach.h"
#include "tool/attach/guest.h"
#include "tool/confirm.h"
#include "tool/die.h"
#include "tool/dmioctl-server.h"
#include "tool/machines/known.h"
#include "tool/options.h"
#include "tool/service/service.h"
#include "tool/rpc-client.h"
#include "tool/dmioctl-value.h"
#include "tool/terminal.h"

#define PAUSE_USEC (G_USEC_PER_SEC / 50)
#define SUPERVISOR_SECONDS 120
#define RETURN_SECONDS 30
#define OPENER_SECONDS 1
#define UDEV_SECONDS 30 /* udev opens a device after each change, and is slow on a busy host */

static void refuse_if_in_use (const struct mirror *mirror);
static void stop_supervisor (const struct mirror *mirror, bool by_force);
static void disable_at_boot (const struct mirror *mirror);

static int64_t
in_seconds (unsigned int seconds)
{
  return g_get_monotonic_time () + (int64_t)seconds * G_USEC_PER_SEC;
}

/* Returns false instead of pausing if it is later than END. */
static bool
pause_until (int64_t end)
{
  if (g_get_monotonic_time () > end)
    return false;
  g_usleep (PAUSE_USEC);
  return true;
}

static bool
is_attached (const struct mirror *mirror)
{
  g_autofree char *link = attach_link (mirror);

  return g_file_test (link, G_FILE_TEST_IS_SYMLINK) && attach_has_processes (mirror);
}

char *
attach_find_device (const struct mirror *mirror)
{
  return is_attached (mirror) ? attach_link (mirror) : NULL;
}

bool
attach_is_for_guest (const struct mirror *mirror)
{
  AUTO_ATTACHMENT a;

  attach_state_read (mirror, &a);
  return a.is_for_guest;
}

/*----------------------------------------------------------------------
 * systemd
 */

/* True if dmio-attach@.service runs its device. */
static bool
has_unit (const struct mirror *mirror)
{
  return mirrors_use_systemd () && attach_snapshot_name (mirror) == NULL;
}

/* Runs systemctl on the device's unit.  Returns its error, to be freed with g_free, or NULL. */
static char *
try_systemctl (const char *verb, const struct mirror *mirror)
{
  g_autofree char *unit = g_strdup_printf ("dmio-attach@%s.service", mirror->name), *said = NULL;
  const char *const argv[] = { "systemctl", "--quiet", verb, unit, NULL };
  const int status = program_run (&(struct program){ .argv = argv }, NULL, &said);

  return status == 0 ? NULL : g_strdup (g_strdelimit (g_strstrip (said), "\n", ' '));
}

static void
systemctl (const char *verb, const struct mirror *mirror)
{
  g_autofree char *error = try_systemctl (verb, mirror);

  if (error != NULL)
    die ("%s", error);
}

static bool
systemctl_succeeds (const char *verb, const struct mirror *mirror)
{
  g_autofree char *error = try_systemctl (verb, mirror);

  return error == NULL;
}

/* The unit outlives its device for a moment, in which a start would do nothing. */
static void
await_end_of_unit (const struct mirror *mirror)
{
  const int64_t end = in_seconds (SUPERVISOR_SECONDS);

  while (has_unit (mirror) && !attach_has_processes (mirror) &&
         systemctl_succeeds ("is-active", mirror))
    if (!pause_until (end))
      die ("a process of the last device of %s does not end; see 'systemctl status dmio-attach@%s'",
           mirror->name, mirror->name);
}

static bool
is_in_fstab (const struct mirror *mirror)
{
  FILE *fstab = setmntent ("/etc/fstab", "re");
  const struct mntent *entry;
  bool found = false;

  if (fstab == NULL)
    return false;
  while (!found && (entry = getmntent (fstab)) != NULL)
    found = strcmp (entry->mnt_fsname, mirror->device) == 0;
  endmntent (fstab);
  return found;
}

/*----------------------------------------------------------------------
 * A larger volume
 */

bool
attach_follow_size (const char *control, GVariant *status)
{
  g_autofree char *directory = g_path_get_dirname (control);
  g_autofree char *name = g_path_get_basename (directory);
  const uint64_t size = value_get_number (status, "size");
  struct statx st;
  AUTO_ATTACHMENT a;

  attachment_read (control, &a);
  /* A relay that hangs is not asked: the size of its file is fixed, and the kernel has it. */
  if (a.device == NULL || a.failure != NULL ||
      statx (AT_FDCWD, a.device, AT_STATX_DONT_SYNC, STATX_TYPE | STATX_SIZE, &st) == -1)
    return false;
  if (!S_ISBLK (st.stx_mode)) {
    if (st.stx_size < size)
      note ("a file cannot grow while it is attached; use 'dmioctl detach %s' and 'attach'", name);
    return false;
  }

  const int error = block_grow (name, &a, size);

  if (error != 0)
    die ("the volume has %" PRIu64 " bytes, but its device %s cannot grow: %s; try 'dmioctl attach "
         "%s' again, or detach it first",
         size, a.device,
         error == EAGAIN ? "before Linux 5.19, a loop device has to be unmounted for that" :
                           g_strerror (error),
         name);
  return block_find (name, &a) != NULL;
}

/*----------------------------------------------------------------------
 * attach
 */

/* The supervisor has failed: print what it has written to MESSAGES since the offset FROM. */
static void
repeat_and_exit (int messages, off_t from)
{
  char text[4096];
  const ssize_t count = pread (messages, text, sizeof text, from);

  if (count <= 0)
    die ("the process for the device has ended without a word");
  fwrite (text, 1, count, stderr);
  exit (EXIT_FAILURE);
}

static int
open_messages (const struct mirror *mirror)
{
  g_autofree char *directory = g_path_get_dirname (mirror->messages);
  int fd = -1;

  if (g_mkdir_with_parents (directory, 0755) == 0)
    fd = open (mirror->messages, O_RDWR | O_CREAT | O_APPEND | O_CLOEXEC, 0600);
  if (fd == -1 && (errno == ENOSPC || errno == EDQUOT))
    fd = open ("/dev/null", O_RDWR | O_CLOEXEC);
  if (fd == -1)
    die ("%s: %m", mirror->messages);
  return fd;
}

static void
start_in_background (const struct mirror *mirror, enum device_use use)
{
  g_autofree char *self = program_self (), *error = NULL;
  const char *const argv[] = {
    self, "attach", "--foreground", mirror->name, DEVICE_FLAG (use), NULL
  };
  const int messages = open_messages (mirror);
  const off_t from = lseek (messages, 0, SEEK_END);
  const int64_t end = in_seconds (SUPERVISOR_SECONDS);
  const pid_t pid = program_start (
    &(struct program){ argv, .output = messages, .errors = messages, .leads_session = true },
    &error);

  if (pid == 0)
    die ("%s", error);
  while (!is_attached (mirror)) {
    if (program_await (pid, 0, NULL))
      repeat_and_exit (messages, from);
    if (!pause_until (end))
      die ("%s is not attached yet, as its server does not answer; see %s", mirror->name,
           mirror->messages);
  }
  close (messages);
}

static void
start_server (const struct mirror *mirror)
{
  g_autoptr (Mirror) origin = attach_origin (mirror);

  service_start_or_follow (origin, TAKEOVER_NO, known_follow_machines);
}

/* The messages of a unit do not reach the user. */
static void
check_snapshot (const struct mirror *mirror)
{
  g_autoptr (GVariant) status = rpc_client_status (mirror, RPC_CLIENT_TIMEOUT);

  if (status != NULL)
    g_free (attach_require_export (mirror, status));
}

/* Neither a guest's device nor its server starts at a boot (G5). */
static void
prepare_volume (const struct mirror *mirror, enum device_use use)
{
  AUTO_GUEST_VOLUME g = { .all = NULL };

  if (use == DEVICE_INCOMING)
    guest_check_incoming (&g, mirror);
  else
    (use == DEVICE_GUEST ? guest_start : start_server) (mirror);
  if (use == DEVICE_PLAIN && attach_snapshot_name (mirror) == NULL)
    guest_refuse_if_lent (mirror);
  if (use != DEVICE_PLAIN) {
    disable_at_boot (mirror);
    service_follow_guest (mirror);
  }
  if (attach_snapshot_name (mirror) != NULL)
    check_snapshot (mirror);
}

static void
start_supervisor (const struct mirror *mirror, enum device_use use)
{
  if (attach_has_processes (mirror))
    die ("the device of %s is being made, or it ends when it is no longer in use; try again then",
         mirror->name);
  attach_clean_up (mirror);
  attach_refuse_if_failed_in_use (mirror);
  await_end_of_unit (mirror);
  prepare_volume (mirror, use);
  if (has_unit (mirror) && use == DEVICE_PLAIN) {
    systemctl_succeeds ("reset-failed", mirror); /* fails unless it is loaded */
    systemctl ("start", mirror);
  }
  else if (mirrors_use_systemd ())
    attach_start_transient_unit (mirror, use);
  else
    start_in_background (mirror, use);
}

/* The server knows of a failure before an idle device does. */
static bool
has_failed (GVariant *status)
{
  g_autoptr (GVariant) device = g_variant_lookup_value (status, "device", G_VARIANT_TYPE_VARDICT);

  return device != NULL && value_get_string (device, "failure") != NULL;
}

/* True if its snapshot was deleted.  Another may have that name by now. */
static bool
is_outdated (const struct mirror *mirror, GVariant *status)
{
  g_autofree char *export = attach_find_export (mirror, status);
  AUTO_ATTACHMENT a;

  attach_state_read (mirror, &a);
  return g_strcmp0 (export, a.run_id) != 0;
}

/* Gives a device that exists the size of the volume; or takes it away if it has failed. */
static void
review_device (const struct mirror *mirror)
{
  g_autoptr (GVariant) status = rpc_client_status (mirror, RPC_CLIENT_TIMEOUT);

  if (status == NULL) {
    start_server (mirror);
    status = rpc_client_status (mirror, RPC_CLIENT_TIMEOUT);
  }
  if (status == NULL)
    return;

  const bool is_snapshot = attach_snapshot_name (mirror) != NULL;
  if (is_snapshot ? is_outdated (mirror, status) : has_failed (status)) {
    refuse_if_in_use (mirror);
    stop_supervisor (mirror, false);
  }
  else if (!is_snapshot)
    attach_follow_size (mirror->control, status);
}

/* True while the supervisor has yet to set up a loop device that another program has ended. */
static bool
is_returning (const struct mirror *mirror)
{
  bool has_supervisor;
  AUTO_ATTACHMENT a;

  attach_state_read (mirror, &a);
  attach_find_supervisor (mirror, &has_supervisor);
  return has_supervisor && a.device != NULL && a.failure == NULL && !a.is_ending &&
         g_str_has_prefix (a.device, loop_driver.prefix) &&
         (block_find (mirror->name, &a) == NULL || !is_attached (mirror));
}

static void
await_return (const struct mirror *mirror)
{
  start_server (mirror);
  for (const int64_t end = in_seconds (RETURN_SECONDS); is_returning (mirror);)
    if (!pause_until (end))
      die (
        "the device of %s or its link was removed, and has not returned; use 'dmioctl detach %s', "
        "and attach it again",
        mirror->name, mirror->name);
}

/* Also for the device of an earlier release, and so that the user sees a warning. */
static void
remove_scheduler (const struct mirror *mirror)
{
  AUTO_ATTACHMENT a;

  attach_state_read (mirror, &a);
  if (block_find (mirror->name, &a) == &kernel_driver)
    kernel_remove_scheduler (a.device);
}

/* True if the guest's device here has the run of the volume, and so has the server here. */
static bool
is_current_guest (const struct mirror *mirror)
{
  g_autofree char *error = NULL;
  g_autoptr (GVariant) status = !rpc_client_is_stopped (mirror) ?
                                  try_to_call_mirror (mirror, "confirm", no_params (), &error) :
                                  NULL;
  AUTO_ATTACHMENT a;

  attach_state_read (mirror, &a);
  return status != NULL && attachment_serves_guest (&a) && !a.is_incoming &&
         g_strcmp0 (value_get_string (status, "run_id"), a.run_id) == 0;
}

/* A device that an earlier guest or migration has left is replaced.  It would let a guest start
 * here while that runs elsewhere.
 */
static void
review_for_guest (const struct mirror *mirror, enum device_use use)
{
  if (is_attached (mirror) && !attach_is_for_guest (mirror))
    die ("%s is attached, but not for a guest; use 'dmioctl detach %s' first", mirror->name,
         mirror->name);
  if (!attach_is_for_guest (mirror))
    return;

  AUTO_ATTACHMENT a;

  attach_state_read (mirror, &a);
  if (a.owner != NULL && attach_find_qemu (a.last_device) != QEMU_NONE)
    die ("%s is in use by the guest %s on this host, and can follow only one", mirror->name,
         a.owner);
  if (use == DEVICE_GUEST && is_current_guest (mirror))
    return;
  refuse_if_in_use (mirror);
  stop_supervisor (mirror, false);
  if (use == DEVICE_GUEST)
    service_stop (mirror);
}

static enum device_use
wanted_use (void)
{
  return options.incoming ? DEVICE_INCOMING : options.guest ? DEVICE_GUEST : DEVICE_PLAIN;
}

void
command_attach (char **arguments)
{
  const enum device_use use = wanted_use ();

  if (use == DEVICE_PLAIN)
    attach_refuse_if_elsewhere (arguments[0]);

  g_autoptr (Mirror) mirror = (use == DEVICE_PLAIN ? attach_choose : guest_choose) (arguments[0]);
  g_autofree char *link = attach_link (mirror);

  if (options.foreground) {
    supervisor_run (mirror, use);
    return;
  }
  if (use != DEVICE_PLAIN)
    review_for_guest (mirror, use);
  if (is_returning (mirror))
    await_return (mirror);
  if (is_attached (mirror) && !attach_is_for_guest (mirror))
    review_device (mirror);
  if (!is_attached (mirror))
    start_supervisor (mirror, use);
  remove_scheduler (mirror);
  if (attach_is_for_guest (mirror)) {
    if (use == DEVICE_PLAIN)
      note ("it is a guest's device; use 'dmioctl detach %s' first to get one for this host",
            mirror->name);
  }
  else if (has_unit (mirror))
    systemctl ("enable", mirror);
  else if (geteuid () == 0 && attach_snapshot_name (mirror) != NULL)
    note ("it is read-only; mount ext4 with '-o ro,norecovery'; XFS lacks its last changes unless "
          "it was frozen, so copy that with 'dmioctl create NEW --from %s'",
          mirror->name);
  else if (geteuid () == 0)
    fprintf (stderr, "dmioctl: without systemd, attach it again after a reboot\n");
  else
    fprintf (stderr, "dmioctl: only root gets a block device; this is the volume as a file\n");
  if (!terminal_outcome ("%s is attached as %s", mirror->name, link))
    printf ("%s\n", link);
}

/*----------------------------------------------------------------------
 * detach
 */

/* A device that has lost its link, and still serves its last users; or NULL. */
static char *
find_ending (const struct mirror *mirror)
{
  AUTO_ATTACHMENT a;

  attach_state_read (mirror, &a);
  return a.is_served && block_find (mirror->name, &a) != NULL ? g_strdup (a.device) : NULL;
}

/* Or 0.  The time counts from the end of the first search, which is slow on a busy host. */
static pid_t
find_lasting_opener (const struct mirror *mirror, const char *device)
{
  pid_t pid = attach_find_opener (device, attach_find_supervisor (mirror, NULL));
  const int64_t latest = in_seconds (UDEV_SECONDS);

  for (int64_t end = in_seconds (OPENER_SECONDS); pid != 0 && pause_until (end);) {
    const bool is_udev_busy = disk_list_is_udev_busy ();

    pid = attach_find_opener (device, attach_find_supervisor (mirror, NULL));
    if (is_udev_busy)
      end = MIN (in_seconds (OPENER_SECONDS), latest);
  }
  return pid;
}

static void
refuse_if_in_use (const struct mirror *mirror)
{
  g_autoptr (Mirror) origin = attach_origin (mirror);
  g_autofree char *found = attach_find_device (mirror);
  g_autofree char *device = found != NULL ? realpath (found, NULL) : find_ending (mirror);
  const char *link = found ?: device;

  if (device == NULL)
    return;
  if (block_is_claimed (device))
    die ("%s is in use: unmount it first; 'lsblk %s' shows what is on it; if its server hangs, "
         "use 'dmioctl restart %s'; if that will not return, 'dmioctl detach --force %s'",
         link, link, origin->name, mirror->name);

  const pid_t pid = find_lasting_opener (mirror, device);
  g_autofree char *program = pid != 0 ? attach_name_of_process (pid) : NULL;

  if (pid != 0)
    die ("%s is in use: process %d (%s) has it open; if that waits for a server that will not "
         "return, use 'dmioctl detach --force %s'",
         link, (int)pid, program, mirror->name);
}

static void
send_signal (pid_t pid, int signal)
{
  if (pid != 0 && kill (pid, signal) == -1 && errno != ESRCH)
    die ("cannot end process %d: %m", (int)pid);
}

/* A supervisor of an earlier release names no relay, but has it in its process group. */
static void
kill_relay (const struct mirror *mirror, pid_t supervisor, const char *device)
{
  AUTO_ATTACHMENT a;

  attach_state_read (mirror, &a);
  attach_state_add (mirror, ATTACHMENT_ENDING, "yes");
  send_signal (a.device == NULL && supervisor != 0 && getpgid (supervisor) == supervisor ?
                 -supervisor :
                 a.relay,
               SIGKILL);
  attach_kill_nbdfuse (mirror); /* the supervisor may be waiting for it */
  if (a.last_device == NULL)
    a.last_device = g_strdup (device);
  if (a.last_device != NULL)
    attach_remove_link (mirror);
  block_disconnect (mirror->name, &a);
}

/* False once the device of that SUPERVISOR has gone, even if another has been attached since. */
static bool
is_still_there (const struct mirror *mirror, pid_t supervisor)
{
  const pid_t now = attach_find_supervisor (mirror, NULL);

  return (now == 0 || now == supervisor) && attach_has_processes (mirror);
}

static void
forget_device (const struct mirror *mirror)
{
  const int lock = attach_lock_out (mirror);

  if (lock == -1)
    return;
  attach_clean_up (mirror);
  attach_warn_if_failed_in_use (mirror);
  attach_forget (mirror);
  close (lock);
}

static void
stop_supervisor (const struct mirror *mirror, bool by_force)
{
  g_autofree char *link = attach_link (mirror), *device = realpath (link, NULL);
  const int64_t end = in_seconds (SUPERVISOR_SECONDS);
  const pid_t pid = attach_find_supervisor (mirror, NULL);
  AUTO_ATTACHMENT a;

  attach_state_read (mirror, &a);
  send_signal (pid, SIGTERM);
  send_signal (pid, SIGCONT);
  if (by_force)
    kill_relay (mirror, pid, device);
  else
    attach_release_orphan (mirror);
  attach_clean_up (mirror);
  for (const int64_t soon = in_seconds (3); is_still_there (mirror, pid) && pause_until (soon);)
    continue;
  if (is_still_there (mirror, pid) && !by_force)
    note ("waiting for the last writes to the device of %s; if its server will not return, use "
          "'dmioctl detach --force %s'",
          mirror->name, mirror->name);
  while (is_still_there (mirror, pid))
    if (!pause_until (end))
      die ("the device of %s is still in use, or its last writes wait for 'dmioctl start %s'; it "
           "goes away after that, or with 'dmioctl detach --force %s'",
           mirror->name, mirror->name, mirror->name);
  forget_device (mirror);
  if (a.is_for_guest && a.run_id != NULL)
    guest_end (mirror, a.run_id);
  await_end_of_unit (mirror);
}

void
attach_refuse_if_in_use (const struct mirror *mirror)
{
  g_autoptr (GPtrArray) all = attach_list (mirror);

  for (guint i = 0; i < all->len; i++)
    refuse_if_in_use (all->pdata[i]);
}

void
attach_suspend (const struct mirror *mirror)
{
  g_autoptr (GPtrArray) all = attach_list (mirror);

  attach_refuse_if_in_use (mirror);
  for (guint i = 0; i < all->len; i++)
    stop_supervisor (all->pdata[i], false);
}

static void
disable_at_boot (const struct mirror *mirror)
{
  if (!has_unit (mirror) || !systemctl_succeeds ("is-enabled", mirror))
    return;
  systemctl ("disable", mirror);
  systemctl_succeeds ("reset-failed", mirror);
  if (is_in_fstab (mirror))
    fprintf (stderr, "dmioctl: remove %s from /etc/fstab, or the next boot waits for it\n",
             mirror->device);
}

void
attach_detach (const struct mirror *mirror)
{
  attach_suspend (mirror);
  disable_at_boot (mirror);
}

void
command_detach (char **arguments)
{
  g_autoptr (Mirror) mirror = attach_choose (arguments[0]);

  if (options.if_dead && options.force)
    die ("--if-dead leaves a working device alone, and --force ends it; give only one of them");
  if (options.if_dead) {
    attach_end_orphan (mirror);
    supervisor_notify_server (mirror);
    return;
  }

  const bool was_attached = attach_has_processes (mirror);

  if (!options.force)
    refuse_if_in_use (mirror);
  else if (was_attached && !options.yes)
    confirm ("all that uses the device gets errors, and what it has not flushed may be lost",
             "End it?");
  stop_supervisor (mirror, options.force);
  supervisor_notify_server (mirror);
  disable_at_boot (mirror);
  terminal_outcome ("%s %s", mirror->name, was_attached ? "is detached" : "was not attached");
}
