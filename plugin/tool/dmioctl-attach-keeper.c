/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The two processes behind an attached device.
 *
 * The keeper makes the device and holds it open; its child, the relay, serves it.  They are two
 * because a process that is killed cannot close a device which waits for that process.  The kernel
 * takes the device away when nobody has it open, which ends the relay.  So a mounted file system
 * outlives the keeper, and nothing has to be undone after a crash.
 *
 * RUNTIME/NAME@attach/lock has a flock of both, and a record lock of the keeper.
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

#include "tool/dmioctl-attach-fuse.h"
#include "tool/dmioctl-attach-keeper.h"
#include "tool/dmioctl-attach-kernel.h"
#include "tool/dmioctl-attach-relay.h"
#include "tool/dmioctl-die.h"

#define LOCK_ATTEMPTS 50

enum way { BY_KERNEL, BY_LOOP, BY_FILE };

static char *
own_file (const struct mirror *mirror, const char *name)
{
  return g_strconcat (mirror->runtime, "@attach/", name, NULL);
}

char *
keeper_link (const struct mirror *mirror)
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

/* For the life of the process.  Those who only look at the lock have it for a moment. */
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
keeper_is_there (const struct mirror *mirror)
{
  const int fd = open_lock (mirror, O_RDONLY);
  const bool is_locked = fd != -1 && flock (fd, LOCK_SH | LOCK_NB) == -1;

  if (fd != -1)
    close (fd);
  return is_locked;
}

pid_t
keeper_pid (const struct mirror *mirror)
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
  g_autofree char *link = keeper_link (mirror);

  if (unlink (link) == -1 && errno != ENOENT)
    die ("%s: %m", link);
}

/* Where there is udev, its rule makes the same link, and may be first. */
static void
make_link (const struct mirror *mirror, const char *target)
{
  g_autofree char *link = keeper_link (mirror);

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
keeper_clean_up (const struct mirror *mirror)
{
  const int fd = open_lock (mirror, O_RDONLY);

  if (fd == -1)
    return;
  /* A file goes only when it is unmounted, which its keeper would have done. */
  if (flock (fd, LOCK_SH | LOCK_NB) == 0 || (geteuid () != 0 && keeper_pid (mirror) == 0))
    remove_files (mirror);
  close (fd);
}

/*----------------------------------------------------------------------
 * Telling others.  Neither udev nor systemd need be there.
 */

static void
tell_udev (const char *device)
{
  g_autofree char *path = g_strconcat ("/sys/block", strrchr (device, '/'), "/uevent", NULL);
  const int fd = open (path, O_WRONLY | O_CLOEXEC);
  G_GNUC_UNUSED ssize_t written;

  if (fd == -1)
    return;
  written = write (fd, "change", strlen ("change"));
  close (fd);
}

static void
tell_systemd (const char *state)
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

/* The keeper learns the shape of the volume from the socket, before it gives that to the device. */
static bool
serve (const struct mirror *mirror, enum way way, int socket)
{
  struct upstream *upstream = upstream_new (mirror);
  const struct export_shape *shape = upstream_shape (upstream);
  g_autoptr (GBytes) greeting = fuse_greeting (shape);
  bool is_flushed;

  send_all (socket, shape, sizeof *shape);
  if (way != BY_KERNEL)
    send_all (socket, g_bytes_get_data (greeting, NULL), g_bytes_get_size (greeting));
  /* nbdfuse trims where a hole is punched, and a loop device punches holes to write zeroes. */
  is_flushed = relay_run (upstream, socket, way != BY_KERNEL);
  if (!is_flushed)
    upstream_say (upstream, "it is detached, but its last writes may be lost");
  remove_link (mirror);
  upstream_free (upstream);
  return is_flushed;
}

static pid_t
start_relay (const struct mirror *mirror, enum way way, int *socket)
{
  int pair[2];
  pid_t pid;

  if (socketpair (AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, pair) == -1 || (pid = fork ()) == -1)
    die ("cannot start a process: %m");
  if (pid == 0) {
    close (pair[0]);
    exit (serve (mirror, way, pair[1]) ? EXIT_SUCCESS : EXIT_FAILURE);
  }
  close (pair[1]);
  *socket = pair[0];
  return pid;
}

/*----------------------------------------------------------------------
 * The keeper's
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

/* Returns true after a signal to end; false if the relay has ended. */
static bool
await_signal (const sigset_t *signals, pid_t relay)
{
  while (waitpid (relay, NULL, WNOHANG) == 0) {
    const int number = sigwaitinfo (signals, NULL);

    if (number == SIGTERM || number == SIGINT)
      return true;
  }
  return false;
}

void
keeper_run (const struct mirror *mirror)
{
  const enum way way = choose_way ();
  g_autofree char *path = NULL;
  int socket, device, status = 0;
  sigset_t signals;
  bool is_asked;
  pid_t relay;

  take_lock (mirror);
  remove_files (mirror);
  /* Children inherit both.  They must not wait for the writeback that they serve; only root can
   * ask for that.  And a signal to all of them is for the keeper alone.
   */
  prctl (PR_SET_IO_FLUSHER, 1, 0, 0, 0);
  sigemptyset (&signals);
  sigaddset (&signals, SIGTERM);
  sigaddset (&signals, SIGINT);
  sigaddset (&signals, SIGHUP);
  sigaddset (&signals, SIGCHLD);
  sigprocmask (SIG_BLOCK, &signals, NULL);

  relay = start_relay (mirror, way, &socket);
  device = make_device (mirror, way, socket, &path);
  close (socket);
  make_link (mirror, path);
  if (device != -1)
    tell_udev (path);
  tell_systemd ("READY=1");

  is_asked = await_signal (&signals, relay);
  remove_files (mirror);
  if (device != -1)
    close (device);
  if (is_asked)
    waitpid (relay, &status, 0);
  if (device != -1)
    tell_udev (path);
  if (!is_asked)
    die ("the device of %s has ended by itself; unmount it, and attach it again", mirror->name);
  if (status != 0)
    die ("the device of %s has not ended in order", mirror->name);
}
