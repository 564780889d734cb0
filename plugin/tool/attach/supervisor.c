/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The two processes behind an attached device.
 *
 * The supervisor makes the device and holds it open; its child, the relay, serves it.  They are two
 * because a process that is killed cannot close a device which waits for that process.  The kernel
 * takes the device away when nobody has it open, which ends the relay.  So a mounted file system
 * outlives the supervisor, and nothing has to be undone after a crash.
 *
 * Both hold a flock on RUNTIME/NAME@attach/lock.  The supervisor also holds a record lock there,
 * which shows its process id.
 */

#include <config.h>

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <unistd.h>

#include "control/attachment.h"
#include "tool/attach/attach-private.h"
#include "tool/attach/supervisor.h"
#include "tool/service/daemon.h"
#include "tool/die.h"
#include "tool/rpc-client.h"

#define LOCK_ATTEMPTS 50
#define STATUS_SECONDS 1

enum way { BY_KERNEL, BY_LOOP, BY_FILE };

static char *
own_file (const struct mirror *mirror, const char *name)
{
  return g_strconcat (mirror->runtime, "@attach/", name, NULL);
}

char *
supervisor_link (const struct mirror *mirror)
{
  return geteuid () == 0 ? g_strdup (mirror->device) : own_file (mirror, "disk");
}

static void
make_parents (const char *path, int mode)
{
  g_autofree char *directory = g_path_get_dirname (path);

  if (g_mkdir_with_parents (directory, mode) == -1)
    die ("%s: %m", directory);
}

/*----------------------------------------------------------------------
 * The lock and the link
 */

static int
open_lock (const struct mirror *mirror, int flags)
{
  g_autofree char *path = own_file (mirror, "lock");
  int fd;

  if (flags & O_CREAT)
    make_parents (path, 0755);
  fd = open (path, flags | O_CLOEXEC, 0600);
  if (fd == -1 && (errno != ENOENT || flags & O_CREAT))
    die ("%s: %m", path);
  return fd;
}

/* For the life of the process.  It tries again, since others test the lock by taking it. */
static void
take_lock (const struct mirror *mirror)
{
  const struct flock record = { .l_type = F_WRLCK };
  const int fd = open_lock (mirror, O_RDWR | O_CREAT);

  for (int i = 0; flock (fd, LOCK_EX | LOCK_NB) == -1; i++) {
    if (i == LOCK_ATTEMPTS)
      die ("%s is attached already", mirror->name);
    g_usleep (G_USEC_PER_SEC / 50);
  }
  if (fcntl (fd, F_SETLK, &record) == -1)
    die ("cannot lock the device of %s: %m", mirror->name);
}

bool
supervisor_is_there (const struct mirror *mirror)
{
  const int fd = open_lock (mirror, O_RDONLY);
  const bool is_locked = fd != -1 && flock (fd, LOCK_SH | LOCK_NB) == -1;

  if (fd != -1)
    close (fd);
  return is_locked;
}

pid_t
supervisor_pid (const struct mirror *mirror)
{
  struct flock record = { .l_type = F_WRLCK };
  const int fd = open_lock (mirror, O_RDONLY);

  if (fd == -1)
    return 0;
  fcntl (fd, F_GETLK, &record);
  close (fd);
  return MAX (record.l_pid, 0);
}

static void
remove_link (const struct mirror *mirror)
{
  g_autofree char *link = supervisor_link (mirror);

  if (unlink (link) == -1 && errno != ENOENT)
    die ("%s: %m", link);
}

/* The link of a mirror whose processes were killed still has the number that its device had, and
 * the kernel may give that to this one.
 */
void
supervisor_remove_dead_links (const struct mirror *own)
{
  g_autofree char *error = NULL;
  g_autoptr (GPtrArray) mirrors = mirrors_try_to_list (&error);

  for (guint i = 0; mirrors != NULL && i < mirrors->len; i++) {
    const struct mirror *other = mirrors->pdata[i];
    /* To close its own lock file would end the supervisor's record lock. */
    const int fd =
      own == NULL || strcmp (other->name, own->name) != 0 ? open_lock (other, O_RDONLY) : -1;

    if (fd != -1 && flock (fd, LOCK_SH | LOCK_NB) == 0)
      remove_link (other);
    if (fd != -1)
      close (fd);
  }
}

/* Where there is udev, its rule makes the same link, and may be first. */
static void
make_link (const struct mirror *mirror, const char *target)
{
  g_autofree char *link = supervisor_link (mirror);

  make_parents (link, 0755);
  if (symlink (target, link) == -1 && errno != EEXIST)
    die ("%s: %m", link);
}

static void
remove_files (const struct mirror *mirror)
{
  g_autofree char *directory = own_file (mirror, "fuse");

  remove_link (mirror);
  if (!(access (directory, F_OK) == -1 && errno == ENOENT))
    fuse_unmount_volume (directory);
}

void
supervisor_clean_up (const struct mirror *mirror)
{
  const int fd = open_lock (mirror, O_RDONLY);

  if (fd == -1)
    return;
  /* A file goes only when it is unmounted, which its supervisor would have done. */
  if (flock (fd, LOCK_SH | LOCK_NB) == 0 || (geteuid () != 0 && supervisor_pid (mirror) == 0)) {
    AUTO_ATTACHMENT a;

    attachment_read (mirror->control, &a);
    if (a.failure != NULL)
      kernel_disconnect (mirror->name, a.device);
    remove_files (mirror);
  }
  close (fd);
}

bool
supervisor_is_claimed (const char *device)
{
  if (g_str_has_suffix (device, ".dmio-device"))
    return false; /* to open a file of FUSE waits for its writes */

  const int fd = open (device, O_RDONLY | O_EXCL | O_CLOEXEC);

  if (fd == -1)
    return errno == EBUSY;
  close (fd);
  return false;
}

void
supervisor_refuse_if_failed_in_use (const struct mirror *mirror)
{
  AUTO_ATTACHMENT a;

  attachment_read (mirror->control, &a);
  if (a.failure != NULL &&
      (kernel_is_device (mirror->name, a.device) || loop_is_device (mirror->name, a.device)) &&
      supervisor_is_claimed (a.device))
    die ("the device %s of %s has failed, and is still in use: unmount it first; 'lsblk %s' shows "
         "what is on it, and 'dmioctl detach --force %s' forgets it",
         a.device, mirror->name, a.device, mirror->name);
}

/*----------------------------------------------------------------------
 * Notifications.  Neither udev nor systemd need be there.
 */

/* The server checks the device whenever it is asked something. */
void
supervisor_notify_server (const struct mirror *mirror)
{
  g_autoptr (GVariant) status = rpc_client_status (mirror, STATUS_SECONDS);
}

static void
notify_udev (const char *device, const char *action)
{
  g_autofree char *path = g_strconcat ("/sys/block", strrchr (device, '/'), "/uevent", NULL);
  const int fd = open (path, O_WRONLY | O_CLOEXEC);
  G_GNUC_UNUSED ssize_t written;

  if (fd == -1)
    return;
  written = write (fd, action, strlen (action));
  close (fd);
}

static void
notify_systemd (const char *state)
{
  const char *path = g_getenv ("NOTIFY_SOCKET");
  struct sockaddr_un address = { .sun_family = AF_UNIX };
  int fd;

  if (path == NULL || strlen (path) >= sizeof address.sun_path)
    return;
  g_strlcpy (address.sun_path, path, sizeof address.sun_path);
  if (path[0] == '@')
    address.sun_path[0] = '\0';
  fd = socket (AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
  if (fd == -1)
    return;
  sendto (fd, state, strlen (state), MSG_NOSIGNAL, (const struct sockaddr *)&address,
          offsetof (struct sockaddr_un, sun_path) + strlen (path));
  close (fd);
}

/*----------------------------------------------------------------------
 * The relay's process
 */

static void
send_all (int socket, const void *buffer, size_t count)
{
  if (send (socket, buffer, count, MSG_NOSIGNAL) != (ssize_t)count)
    die ("cannot reach the device: %m");
}

/* The supervisor reads the shape of the volume from the socket before the device gets that. */
static bool
serve (const struct mirror *mirror, enum way way, int socket)
{
  static struct upstream upstream;

  attach_state_begin (mirror);
  upstream_init (&upstream, mirror);
  g_autoptr (GBytes) greeting = fuse_greeting (&upstream.shape, way == BY_LOOP);

  send_all (socket, &upstream.shape, sizeof upstream.shape);
  if (way != BY_KERNEL)
    send_all (socket, g_bytes_get_data (greeting, NULL), g_bytes_get_size (greeting));
  /* nbdfuse trims where a hole is punched, and a loop device punches holes to write zeroes. */
  const bool is_flushed = relay_run (&upstream, socket, way != BY_KERNEL);
  if (!is_flushed)
    upstream_say (&upstream, "it is detached, but its last writes may be lost");
  remove_link (mirror);
  return is_flushed;
}

static pid_t
start_relay (const struct mirror *mirror, enum way way, int *socket)
{
  int pair[2];
  pid_t pid;

  if (socketpair (AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, pair) == -1 || (pid = fork ()) == -1)
    die ("cannot start a process: %m");
  attach_widen_socket (pair[pid == 0]);
  if (pid == 0) {
    close (pair[0]);
    exit (serve (mirror, way, pair[1]) ? EXIT_SUCCESS : EXIT_FAILURE);
  }
  close (pair[1]);
  *socket = pair[0];
  return pid;
}

/*----------------------------------------------------------------------
 * The supervisor's process
 */

static enum way
choose_way (void)
{
  if (geteuid () == 0 && kernel_has_nbd ())
    return BY_KERNEL;
  fuse_require ();
  return geteuid () == 0 ? BY_LOOP : BY_FILE;
}

/* Returns a descriptor of the device, or -1 for a file. */
static int
make_device (const struct mirror *mirror, enum way way, int socket, char **path)
{
  g_autofree char *directory = own_file (mirror, "fuse"), *file = NULL;
  struct export_shape shape;
  int fd, error;

  if (recv (socket, &shape, sizeof shape, MSG_WAITALL) != sizeof shape)
    exit (EXIT_FAILURE); /* the relay has said why */
  if (way == BY_KERNEL)
    return kernel_open_device (mirror->name, socket, &shape, path);
  file = fuse_mount_volume (mirror->name, socket, directory);
  if (way == BY_FILE) {
    *path = g_steal_pointer (&file);
    return -1;
  }
  fd = loop_open_device (file, &shape, path);
  error = errno;
  /* The loop device keeps the file.  At a shutdown this mount would be in the way. */
  fuse_unmount_volume (directory);
  if (fd == -1)
    die ("the kernel has neither an NBD client nor a loop device: %s", g_strerror (error));
  return fd;
}

/* Returns true after a signal to end; false if the relay has ended.  The relay is not reaped. */
static bool
await_signal (const sigset_t *signals, pid_t relay)
{
  for (;;) {
    siginfo_t ended = { .si_pid = 0 };
    const int number = sigwaitinfo (signals, NULL); /* the lowest first */

    if (number == SIGTERM || number == SIGINT)
      return true;
    if (waitid (P_PID, relay, &ended, WEXITED | WNOHANG | WNOWAIT) == -1 || ended.si_pid != 0)
      return false;
  }
}

static void *
close_device (void *device)
{
  if (GPOINTER_TO_INT (device) != -1)
    close (GPOINTER_TO_INT (device));
  return NULL;
}

/* Returns the status of the relay.  A close waits for requests, which may have to be ended. */
static int
close_and_reap (const struct mirror *mirror, int device, const char *path, pid_t relay)
{
  GThread *closer = g_thread_new ("close", close_device, GINT_TO_POINTER (device));
  int status = 0;

  waitpid (relay, &status, 0);
  if (status != 0)
    kernel_disconnect (mirror->name, path);
  g_thread_join (closer);
  if (device != -1)
    notify_udev (path, "change");
  return status;
}

/* Children inherit all this.  They must neither wait for the writeback that they serve, nor be
 * killed for want of memory; only root can ask for that.  And only the supervisor acts on a
 * signal that is sent to all of them.
 */
static void
protect_processes (sigset_t *signals)
{
  prctl (PR_SET_IO_FLUSHER, 1, 0, 0, 0);
  daemon_adjust_oom_score ("-1000");
  sigemptyset (signals);
  sigaddset (signals, SIGTERM);
  sigaddset (signals, SIGINT);
  sigaddset (signals, SIGHUP);
  sigaddset (signals, SIGCHLD);
  sigprocmask (SIG_BLOCK, signals, NULL);
}

void
supervisor_run (const struct mirror *mirror)
{
  const enum way way = choose_way ();
  g_autofree char *path = NULL;
  sigset_t signals;
  int socket;

  take_lock (mirror);
  supervisor_refuse_if_failed_in_use (mirror);
  remove_files (mirror);
  supervisor_remove_dead_links (mirror);
  protect_processes (&signals);

  const pid_t relay = start_relay (mirror, way, &socket);
  const int device = make_device (mirror, way, socket, &path);

  close (socket);
  supervisor_remove_dead_links (mirror);
  attach_state_add (mirror, ATTACHMENT_DEVICE, path);
  make_link (mirror, path);
  if (device != -1) {
    notify_udev (path, "change");
    notify_udev (path, "add"); /* LVM looks at an NBD device only then */
  }
  notify_systemd ("READY=1");
  supervisor_notify_server (mirror);

  const bool is_asked = await_signal (&signals, relay);

  if (is_asked)
    attach_state_add (mirror, ATTACHMENT_ENDING, "yes");
  else
    supervisor_notify_server (mirror);
  remove_files (mirror);

  const int status = close_and_reap (mirror, device, path, relay);

  if (!is_asked)
    die ("the device of %s has failed; unmount it, and attach it again", mirror->name);
  attach_state_remove (mirror);
  if (WIFSIGNALED (status) && WTERMSIG (status) == SIGKILL)
    note ("the device of %s was ended by force; what it had not flushed may be lost", mirror->name);
  else if (status != 0)
    die ("the device of %s has not ended in order", mirror->name);
}
