/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The processes behind an attached device.
 *
 * The supervisor makes the device, and takes it away.  Its child, the relay, serves it.  A guard
 * takes the place of a supervisor that was killed (clean-up.c).  A guest's device also has a
 * fetcher.
 *
 * None of them keeps the device open: only its last close writes back and drops its cache (D3).
 * So 'umount -d' can end a loop device, and the supervisor then sets it up again.
 */

#include <config.h>

#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/signalfd.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <unistd.h>

#include <linux/nbd.h>

#include "control/attachment.h"
#include "control/program.h"
#include "tool/attach/attach-private.h"
#include "tool/attach/fetcher.h"
#include "tool/service/daemon.h"
#include "tool/die.h"
#include "tool/dmioctl-value.h"
#include "tool/rpc-client.h"

#define STATUS_SECONDS 1
#define LOOP_CHECK_MSEC 1000 /* some containers get no events */
/* The FUSE file does not grow.  So for a loop device it is huge, and the device is limited. */
#define LOOP_FILE_BYTES (UINT64_C (1) << 62)

#define REPLACE_USEC (G_USEC_PER_SEC / 4)

enum way { BY_KERNEL, BY_LOOP, BY_FILE };

struct supervisor {
  const struct mirror *mirror;
  enum way way;
  enum device_use use;
  char *path;         /* of the device or file */
  pid_t relay, guard; /* 0: there is none */
  int socket;         /* to the relay, also for the kernel's client; it hangs up with the device */
  int children;       /* a signalfd for SIGCHLD, and for SIGHUP, which does nothing */
  int stops;          /* a signalfd for SIGTERM and SIGINT */
  struct export_shape shape;
  struct attachment made; /* the state when the device was made */

  /* For a loop device; else -1. */
  int file;   /* see mount_hold_file */
  int events; /* see sysfs_listen */

  /* For a guest's device; else 0 and -1. */
  pid_t fetcher;
  int relay_end, fetcher_end; /* of the socket between these two; the first is handed on */
};

/*----------------------------------------------------------------------
 * Notifications.  systemd need not be there.
 */

/* The server checks the device whenever it is asked something. */
void
supervisor_notify_server (const struct mirror *mirror)
{
  g_autoptr (GVariant) status = rpc_client_status (mirror, STATUS_SECONDS);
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
    die ("a process of the device has ended: %m");
}

/* If the other process has ended, it has said why. */
static void
receive_all (int socket, void *buffer, size_t count)
{
  if (recv (socket, buffer, count, MSG_WAITALL) != (ssize_t)count)
    exit (EXIT_FAILURE);
}

/* A byte from the supervisor says that there is a guard, which would remove the mount.  It comes
 * back when the file is there.
 */
static struct client *
mount_file (const struct upstream *upstream, enum way way, int socket)
{
  g_autofree char *path = mount_file_path (upstream->mirror);
  const struct client_file file = { .path = path,
                                    .size = way == BY_LOOP ? LOOP_FILE_BYTES : upstream->shape.size,
                                    .is_read_only = upstream->shape.flags & NBD_FLAG_READ_ONLY };
  char byte;

  receive_all (socket, &byte, sizeof byte);

  struct client *client = file_client_new (&file, socket);

  send_all (socket, &byte, sizeof byte);
  return client;
}

/* The supervisor reads the shape of the volume from the socket before the device gets that. */
static bool
serve (const struct supervisor *s, int socket)
{
  static struct upstream upstream;
  const struct mirror *mirror = s->mirror;
  const enum way way = s->way;

  attach_state_begin (mirror);
  upstream_init (&upstream, mirror, s->use, s->relay_end);
  send_all (socket, &upstream.shape, sizeof upstream.shape);

  struct client *client =
    way == BY_KERNEL ? socket_client_new (socket) : mount_file (&upstream, way, socket);
  const bool is_flushed = relay_run (&upstream, client);

  client->ops->free (client);
  if (!is_flushed)
    upstream_say (&upstream, "it is detached, but its last writes may be lost");
  attach_remove_link (mirror);
  return is_flushed;
}

static void
close_if_open (int *fd)
{
  if (*fd != -1)
    close (g_steal_fd (fd));
}

static void
start_fetcher (struct supervisor *s)
{
  int pair[2];

  if (socketpair (AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, pair) == -1)
    die ("cannot start a process: %m");
  s->relay_end = pair[0];
  s->fetcher_end = pair[1];
  s->fetcher = fetcher_start (s->mirror, s->fetcher_end);
}

/* The relay may be waiting for an answer of the one that was killed. */
static void
replace_fetcher (struct supervisor *s)
{
  note ("device of %s: the process that fetches its server has ended, and is started again",
        s->mirror->name);
  program_await (s->fetcher, PROGRAM_FOREVER, NULL);
  g_usleep (REPLACE_USEC);
  s->fetcher = fetcher_start (s->mirror, s->fetcher_end);
  send (s->fetcher_end, &(char){ FETCH_TRIED }, 1, MSG_NOSIGNAL);
}

static void
start_relay (struct supervisor *s)
{
  int pair[2];
  pid_t pid;

  if (socketpair (AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, pair) == -1 || (pid = fork ()) == -1)
    die ("cannot start a process: %m");
  attach_widen_socket (pair[pid == 0]);
  if (pid == 0) {
    close (pair[0]);
    close_if_open (&s->fetcher_end);
    exit (serve (s, pair[1]) ? EXIT_SUCCESS : EXIT_FAILURE);
  }
  close (pair[1]);
  close_if_open (&s->relay_end);
  s->socket = pair[0];
  s->relay = pid;
}

/*----------------------------------------------------------------------
 * The supervisor's process
 */

static enum way
choose_way (void)
{
  if (geteuid () == 0 && kernel_has_nbd ())
    return BY_KERNEL;
  mount_require_fuse ();
  return geteuid () == 0 ? BY_LOOP : BY_FILE;
}

/* The child is not reaped. */
static bool
has_ended (pid_t child)
{
  siginfo_t ended = { .si_pid = 0 };

  return waitid (P_PID, child, &ended, WEXITED | WNOHANG | WNOWAIT) == -1 || ended.si_pid != 0;
}

static void
await_child (const struct supervisor *s)
{
  struct signalfd_siginfo signal;

  if (read (s->children, &signal, sizeof signal) == -1 && errno != EINTR)
    die ("cannot wait for a process: %m");
}

/* Without udev, nobody else opens a new NBD device before its partitions are needed. */
static void
scan_partitions (const struct supervisor *s)
{
  const pid_t scan = block_begin_scan (s->path, !(s->shape.flags & NBD_FLAG_READ_ONLY));
  int status = 0;

  while (!program_await (scan, 0, &status) && !has_ended (s->relay))
    await_child (s);
  if (WEXITSTATUS (status) == 0)
    return;
  kill (s->relay, SIGKILL);
  die ("%s: %s", s->path, g_strerror (WEXITSTATUS (status)));
}

static void
make_device_by_fuse (struct supervisor *s)
{
  g_autofree char *file = mount_file_path (s->mirror);
  char byte = 0;

  mount_make_point (s->mirror);
  send_all (s->socket, &byte, sizeof byte);
  receive_all (s->socket, &byte, sizeof byte);
  if (s->way == BY_FILE) {
    s->path = g_steal_pointer (&file);
    attach_state_add (s->mirror, ATTACHMENT_DEVICE, s->path);
    return;
  }
  s->file = mount_hold_file (file);
  s->events = sysfs_listen ();
  s->path = loop_make_device (s->mirror, s->file, NULL, &s->shape);
  /* The loop device keeps the file.  At a shutdown this mount would be in the way. */
  mount_remove (s->mirror);
}

static void
make_device (struct supervisor *s)
{
  receive_all (s->socket, &s->shape, sizeof s->shape);
  s->guard = attach_start_guard (s->mirror);
  if (s->way == BY_KERNEL)
    s->path = kernel_make_device (s->mirror, s->socket, &s->shape);
  else
    make_device_by_fuse (s);
  if (s->way != BY_FILE)
    scan_partitions (s);
}

static void
notify_udev (const struct supervisor *s, const char *action)
{
  if (s->way != BY_FILE)
    sysfs_write (s->path, "uevent", action); /* fails in a container, which has no udev */
}

static void
publish_device (struct supervisor *s)
{
  if (s->fetcher_end != -1)
    send (s->fetcher_end, &(char){ FETCH_PUBLISHED }, 1, MSG_NOSIGNAL);
  attachment_clear (&s->made);
  attach_state_read (s->mirror, &s->made);
  attach_make_link (s->mirror, s->path);
  notify_udev (s, "change");
  notify_udev (s, "add"); /* LVM looks at an NBD device only then */
}

/* The link goes first, since anybody can take the number (D1).  Without a server the rest is left
 * for the next call: no signal would end the kernel's wait for the partition table.
 */
static void
restore_loop_device (struct supervisor *s)
{
  attach_remove_link (s->mirror);

  g_autoptr (GVariant) status = rpc_client_status (s->mirror, STATUS_SECONDS);

  if (status == NULL)
    return;

  g_autofree char *former = s->path;
  const uint64_t size = value_get_number (status, "size");

  s->shape.size = MAX (s->shape.size, size - size % s->shape.sector_size);
  s->path = loop_make_device (s->mirror, s->file, former, &s->shape);
  if (strcmp (s->path, former) != 0) /* otherwise a 'blockdev --setro' was meant for this volume */
    scan_partitions (s);
  publish_device (s);
  note ("another program has ended the loop device of %s, which is back as %s; 'dmioctl detach %s' "
        "ends it for good",
        s->mirror->name, s->path, s->mirror->name);
}

static void
check_loop_device (struct supervisor *s)
{
  char event;

  while (s->events != -1 && read (s->events, &event, sizeof event) > 0)
    continue;
  if (block_find (s->mirror->name, &s->made) == NULL)
    restore_loop_device (s);
}

/* Returns true after a signal to end.  False if the relay has ended, or somebody has disconnected
 * the device; the relay may then wait long for its server, while the link has to go at once.
 */
static bool
await_signal (struct supervisor *s)
{
  const int timeout = s->way == BY_LOOP ? LOOP_CHECK_MSEC : -1;

  for (;;) {
    struct pollfd fds[] = { { s->stops, POLLIN, 0 },
                            { s->children, POLLIN, 0 },
                            { s->socket, 0, 0 },
                            { s->events, POLLIN, 0 } };
    const bool is_over = has_ended (s->relay);

    poll (fds, G_N_ELEMENTS (fds), is_over ? 0 : timeout);
    if (fds[0].revents != 0 || fds[2].revents != 0 || is_over)
      return fds[0].revents != 0;
    if (s->fetcher != 0 && has_ended (s->fetcher))
      replace_fetcher (s);
    if (fds[1].revents != 0)
      await_child (s);
    else if (s->way == BY_LOOP)
      check_loop_device (s);
  }
}

static void
end_child (pid_t child)
{
  if (child != 0) {
    kill (child, SIGKILL);
    program_await (child, PROGRAM_FOREVER, NULL);
  }
}

/* Returns the status of the relay. */
static int
end_device (struct supervisor *s, bool is_asked)
{
  const struct attachment *a = &s->made;
  int status = 0;

  close_if_open (&s->file);
  attach_remove_files (s->mirror);
  (is_asked ? block_release : block_disconnect) (s->mirror->name, a);
  program_await (s->relay, PROGRAM_FOREVER, &status);
  block_disconnect (s->mirror->name, a);
  notify_udev (s, "change");
  end_child (s->fetcher);
  end_child (s->guard);
  return status;
}

/* Blocks the signals A and B, and returns a descriptor for them. */
static int
catch_signals (int a, int b)
{
  sigset_t set;

  sigemptyset (&set);
  sigaddset (&set, a);
  sigaddset (&set, b);
  sigprocmask (SIG_BLOCK, &set, NULL);

  const int fd = signalfd (-1, &set, SFD_CLOEXEC);

  if (fd == -1)
    die ("cannot wait for signals: %m");
  return fd;
}

/* Children inherit all this.  They must neither wait for the writeback that they serve, nor be
 * killed for want of memory; only root can ask for that.  And only the supervisor acts on a
 * signal that is sent to all of them.
 */
static void
protect_processes (struct supervisor *s)
{
  prctl (PR_SET_IO_FLUSHER, 1, 0, 0, 0);
  daemon_adjust_oom_score ("-1000");
  signal (SIGCHLD, SIG_DFL);
  s->stops = catch_signals (SIGTERM, SIGINT);
  s->children = catch_signals (SIGCHLD, SIGHUP);
}

void
supervisor_run (const struct mirror *mirror, enum device_use use)
{
  static struct supervisor s;

  s = (struct supervisor){ .mirror = mirror,
                           .way = choose_way (),
                           .use = use,
                           .file = -1,
                           .events = -1,
                           .relay_end = -1,
                           .fetcher_end = -1 };
  attach_clean_up_all ();
  attach_lock (mirror);
  attach_refuse_if_failed_in_use (mirror);
  attach_remove_files (mirror);
  attach_forget (mirror);
  protect_processes (&s);
  if (use != DEVICE_PLAIN)
    start_fetcher (&s);
  start_relay (&s);
  make_device (&s);
  publish_device (&s);
  notify_systemd ("READY=1");
  supervisor_notify_server (mirror);
  if (geteuid () == 0 && prctl (PR_GET_IO_FLUSHER, 0, 0, 0, 0) != 1)
    note ("the relay of %s cannot become an I/O flusher, so the device may hang when memory is "
          "short; give it CAP_SYS_RESOURCE",
          mirror->name);

  const bool is_asked = await_signal (&s);

  if (is_asked)
    attach_state_add (mirror, ATTACHMENT_ENDING, "yes");
  else if (s.way != BY_FILE && block_find (mirror->name, &s.made) == NULL && !has_ended (s.relay))
    attach_state_add (mirror, ATTACHMENT_FAILURE, "another program has taken it away");

  const int status = end_device (&s, is_asked);

  if (!is_asked) {
    supervisor_notify_server (mirror);
    die ("the device of %s has failed; unmount it, and attach it again", mirror->name);
  }
  attach_forget (mirror);
  if (WIFSIGNALED (status) && WTERMSIG (status) == SIGKILL)
    note ("the device of %s was ended by force; what it had not flushed may be lost", mirror->name);
  else if (status != 0)
    die ("the device of %s has not ended in order", mirror->name);
}
