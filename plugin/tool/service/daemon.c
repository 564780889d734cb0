/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* A server is recognised by its command line, not by its pid file: that may be older than the last
 * boot, or have been removed with the user's runtime directory at a logout.
 */

#include <config.h>

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <unistd.h>

#include "control/control-socket.h"
#include "control/program.h"
#include "tool/service/daemon.h"
#include "tool/service/last-backup.h"
#include "tool/die.h"
#include "tool/rpc-client.h"

#define PLUGIN_FILE "nbdkit-dmio-plugin.so"

/* A file of messages that is larger at a start is set aside. */
#define MESSAGES_MAX (1 << 20)

/* Microseconds.  After SIGTERM nbdkit waits for idle clients for ever; SIGKILL loses nothing. */
#define TERM_TIMEOUT (INT64_C (10) * G_USEC_PER_SEC)
#define KILL_TIMEOUT (INT64_C (60) * G_USEC_PER_SEC)
#define EXIT_TIMEOUT G_USEC_PER_SEC
#define CLOSE_TIMEOUT (INT64_C (3) * G_USEC_PER_SEC)
#define POLL_INTERVAL 10000

/*----------------------------------------------------------------------
 * The programs
 */

char *
daemon_find_nbdkit (void)
{
  char *path = g_find_program_in_path ("nbdkit");

  if (path == NULL)
    path = g_find_program_in_path ("/usr/sbin/nbdkit");
  if (path == NULL)
    die ("nbdkit is not in the PATH; install it");
  return path;
}

/* The plugin of the same build tree; or of the same installation; or the one that nbdkit knows. */
char *
daemon_find_plugin (void)
{
  g_autofree char *self = g_file_read_link ("/proc/self/exe", NULL);
  g_autofree char *here = g_path_get_dirname (self != NULL ? self : "/");
  g_autofree char *below = g_build_filename (here, ".libs", NULL);
  const char *const directories[] = { below, here, PLUGINDIR };

  for (size_t i = 0; i < G_N_ELEMENTS (directories); i++) {
    g_autofree char *path = g_build_filename (directories[i], PLUGIN_FILE, NULL);

    if (g_file_test (path, G_FILE_TEST_EXISTS))
      return g_steal_pointer (&path);
  }
  return g_strdup ("dmio");
}

void
daemon_check (const struct mirror *mirror)
{
  const size_t most = sizeof ((struct sockaddr_un *)NULL)->sun_path - 1;

  g_free (daemon_find_nbdkit ());
  if (strlen (mirror->control) > most)
    die ("%s: the path of a socket can have only %zu bytes; choose a shorter name, or a shorter "
         "XDG_RUNTIME_DIR or DMIO_ROOT",
         mirror->control, most);
}

/*----------------------------------------------------------------------
 * The process
 */

/* Returns NULL if the process has gone. */
static char *
read_proc (pid_t pid, const char *file, size_t *length)
{
  g_autofree char *path = g_strdup_printf ("/proc/%d/%s", (int)pid, file);
  char *text = NULL;

  g_file_get_contents (path, &text, length, NULL);
  return text;
}

static bool
is_own_nbdkit (pid_t pid)
{
  g_autofree char *status = read_proc (pid, "status", NULL);
  g_autofree char *owner = g_strdup_printf ("\nUid:\t%u\t", (unsigned int)getuid ());

  return status != NULL && g_str_has_prefix (status, "Name:\tnbdkit\n") &&
         strstr (status, owner) != NULL;
}

/* The same file can have several paths. */
static bool
is_config (const char *argument, const struct stat *config)
{
  struct stat st;

  return g_str_has_prefix (argument, "config=/") &&
         stat (argument + strlen ("config="), &st) == 0 && st.st_dev == config->st_dev &&
         st.st_ino == config->st_ino;
}

static bool
serves (pid_t pid, const struct mirror *mirror, const struct stat *config)
{
  g_autofree char *control = g_strdup_printf ("/%s/control", mirror->name);
  size_t length = 0;
  g_autofree char *line = is_own_nbdkit (pid) ? read_proc (pid, "cmdline", &length) : NULL;
  bool has_config = false, has_control = false;

  for (size_t at = 0; line != NULL && at < length; at += strlen (line + at) + 1)
    if (g_str_has_prefix (line + at, "control=") && g_str_has_suffix (line + at, control))
      has_control = true;
  for (size_t at = 0; has_control && at < length; at += strlen (line + at) + 1)
    has_config |= is_config (line + at, config);
  return has_config;
}

pid_t
daemon_find (const struct mirror *mirror)
{
  g_autoptr (GDir) processes = g_dir_open ("/proc", 0, NULL);
  struct stat config;
  const char *name;

  if (processes == NULL || stat (mirror->config, &config) == -1)
    return 0;
  while ((name = g_dir_read_name (processes)) != NULL) {
    const pid_t pid = (pid_t)g_ascii_strtoll (name, NULL, 10);

    if (pid > 0 && serves (pid, mirror, &config))
      return pid;
  }
  return 0;
}

/* In a container there may be nobody to reap the process.  Its files are closed when the last
 * thread has ended. */
static bool
has_ended (pid_t pid)
{
  g_autofree char *status = read_proc (pid, "status", NULL);

  return status == NULL ||
         (strstr (status, "\nState:\tZ") != NULL && strstr (status, "\nThreads:\t1\n") != NULL);
}

/* The process has called exit, and only the kernel is still at work. */
static bool
has_exited (pid_t pid)
{
  size_t length = 0;

  g_free (read_proc (pid, "cmdline", &length));
  return length == 0;
}

pid_t
daemon_find_killed (const struct mirror *mirror)
{
  g_autofree char *text = NULL;
  const pid_t pid = g_file_get_contents (mirror->pid, &text, NULL, NULL) ?
                      (pid_t)g_ascii_strtoll (text, NULL, 10) :
                      0;

  return pid > 0 && is_own_nbdkit (pid) && has_exited (pid) && !has_ended (pid) ? pid : 0;
}

static bool
await (bool (*is_done) (pid_t pid), pid_t pid, int64_t timeout)
{
  const int64_t end = g_get_monotonic_time () + timeout;

  while (!is_done (pid) && g_get_monotonic_time () < end)
    g_usleep (POLL_INTERVAL);
  return is_done (pid);
}

static void
send_signal (pid_t pid, int signal)
{
  if (kill (pid, signal) == -1 && errno != ESRCH)
    die ("process %d: %m", (int)pid);
}

void
daemon_remove_socket (const struct mirror *mirror)
{
  unlink (mirror->socket);
}

/* nbdkit leaves these files, and does not start while its socket is there. */
static void
remove_runtime_files (const struct mirror *mirror)
{
  g_autofree char *status = control_socket_status_path (mirror->control);

  if (status != NULL)
    unlink (status);
  daemon_remove_socket (mirror);
  unlink (mirror->pid);
  unlink (mirror->control);
  rmdir (mirror->runtime);
}

/* False if a thread waits for a disk, but the server has let go of all else. */
static bool
await_killed (const struct mirror *mirror, pid_t pid)
{
  for (int64_t left = KILL_TIMEOUT; !await (has_ended, pid, EXIT_TIMEOUT); left -= EXIT_TIMEOUT)
    if (rpc_client_is_stopped (mirror))
      return await (has_ended, pid, EXIT_TIMEOUT);
    else if (left <= 0)
      die ("mirror '%s': process %d does not end; it probably waits for a disk", mirror->name,
           (int)pid);
  return true;
}

bool
daemon_stop (const struct mirror *mirror)
{
  const pid_t pid = daemon_find (mirror);

  if (pid == 0)
    return false;
  send_signal (pid, SIGTERM);

  const bool is_killed = !await (has_exited, pid, TERM_TIMEOUT);

  if (is_killed) {
    note ("mirror '%s' still has clients, or hangs: its server is killed, which loses nothing that "
          "it has acknowledged",
          mirror->name);
    send_signal (pid, SIGKILL);
  }
  if (!(is_killed ? await_killed (mirror, pid) : await (has_ended, pid, EXIT_TIMEOUT)))
    note (
      "mirror '%s': process %d has done its work, but remains until a disk that hangs has answered",
      mirror->name, (int)pid);
  remove_runtime_files (mirror);
  return true;
}

/*----------------------------------------------------------------------
 * The start
 */

/* Returns a descriptor, at the end of the file. */
static int
open_messages (const struct mirror *mirror)
{
  g_autofree char *old = g_strconcat (mirror->messages, ".old", NULL);
  g_autoptr (GDateTime) now = g_date_time_new_now_local ();
  g_autofree char *time = g_date_time_format (now, "%F %T");
  struct stat st;
  int fd;

  if (stat (mirror->messages, &st) == 0 && st.st_size > MESSAGES_MAX &&
      rename (mirror->messages, old) == -1)
    note ("%s: %m", old);
  fd = open (mirror->messages, O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC, S_IRUSR | S_IWUSR);
  if (fd == -1 && errno != ENOSPC && errno != EDQUOT)
    die ("%s: %m", mirror->messages);
  if (fd == -1 || dprintf (fd, "dmioctl: start at %s\n", time) < 0)
    note ("%s: %m; what the server says is lost", mirror->messages);
  return fd != -1 ? fd : open ("/dev/null", O_WRONLY | O_CLOEXEC);
}

static char *
read_messages (const struct mirror *mirror, off_t from)
{
  g_autofree char *text = NULL;
  size_t length = 0;

  g_file_get_contents (mirror->messages, &text, &length, NULL);
  return g_strdup (from >= 0 && (size_t)from < length ? text + from : "");
}

void
daemon_adjust_oom_score (const char *score)
{
  const int fd = open ("/proc/self/oom_score_adj", O_WRONLY | O_CLOEXEC);
  G_GNUC_UNUSED ssize_t written;

  if (fd == -1)
    return;
  written = write (fd, score, strlen (score));
  close (fd);
}

/* What the new process gets. */
struct orphan {
  pid_t *server;    /* shared memory */
  char *listen_pid; /* that variable in its environment, with room for the number; or NULL */
};

/* In the new process, which leaves the terminal and its parent before it becomes the server: nbdkit
 * 1.32 in the foreground ends with the parent that it had at its start.
 */
static void
become_orphan (void *data)
{
  const struct orphan *o = data;
  const pid_t parent = getpid ();
  pid_t child;

  setsid ();
  daemon_adjust_oom_score ("-900"); /* as in dmio@.service */
  child = fork ();
  if (child != 0) {
    *o->server = child;
    _exit (0);
  }
  if (o->listen_pid != NULL)
    g_snprintf (o->listen_pid, strlen (o->listen_pid) + 1, "LISTEN_PID=%d", (int)getpid ());
  while (getppid () == parent)
    g_usleep (1000);
}

/* The clients of the old server come at once, and qemu would wait for a second if nothing listened.
 * So the socket is there before a takeover begins, as with dmio@.socket.
 */
static int
listen_early (const struct mirror *mirror)
{
  struct sockaddr_un address = { .sun_family = AF_UNIX };
  const int fd = socket (AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);

  g_strlcpy (address.sun_path, mirror->socket, sizeof address.sun_path);
  if (fd == -1 || bind (fd, (const struct sockaddr *)&address, sizeof address) == -1 ||
      chmod (mirror->socket, S_IRUSR | S_IWUSR) == -1 || listen (fd, SOMAXCONN) == -1)
    die ("%s: %m; the old server is left alone", mirror->socket);
  return fd;
}

static char **
make_arguments (const struct mirror *mirror, enum takeover takeover)
{
  g_autofree char *nbdkit = daemon_find_nbdkit (), *plugin = daemon_find_plugin ();
  g_autofree char *config = g_strconcat ("config=", mirror->config, NULL);
  g_autofree char *control = g_strconcat ("control=", mirror->control, NULL);
  g_autofree char *journal = g_strconcat ("journal=", mirror->journal, NULL);
  g_autofree char *voters = g_strconcat ("voters=", mirror->voters, NULL);
  g_autoptr (GStrvBuilder) argv = g_strv_builder_new ();

  g_strv_builder_add_many (argv, nbdkit, "-f", NULL);
  if (takeover == TAKEOVER_NO)
    g_strv_builder_add_many (argv, "-U", mirror->socket, NULL);
  g_strv_builder_add_many (argv, "-P", mirror->pid, plugin, config, voters, journal, control, NULL);
  if (takeover != TAKEOVER_NO)
    g_strv_builder_add (argv, takeover == TAKEOVER_IF_DEAD ? "takeover=if-dead" : "takeover=yes");
  return g_strv_builder_end (argv);
}

static pid_t
spawn (const struct mirror *mirror, enum takeover takeover, int messages)
{
  g_auto (GStrv) argv = make_arguments (mirror, takeover), envp = g_get_environ ();
  const int listener = takeover != TAKEOVER_NO ? listen_early (mirror) : -1;
  g_autofree char *error = NULL;
  struct orphan o = {
    .server =
      mmap (NULL, sizeof (pid_t), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0),
  };

  if (o.server == MAP_FAILED)
    die ("mmap: %m");
  if (listener != -1) {
    envp = g_environ_setenv (g_environ_unsetenv (envp, "LISTEN_PID"), "LISTEN_FDS", "1", TRUE);
    envp = g_environ_setenv (envp, "LISTEN_PID", "2147483647", TRUE);
    o.listen_pid = envp[g_strv_length (envp) - 1];
  }

  const struct program program = { (const char *const *)argv,
                                   envp,
                                   "/",
                                   .output = messages,
                                   .errors = messages,
                                   .listener = MAX (listener, 0),
                                   .prepare = become_orphan,
                                   .context = &o };
  pid_t pid = program_start (&program, &error);

  if (pid == 0)
    die ("%s", error);
  program_await (pid, PROGRAM_FOREVER, NULL);
  if (listener != -1)
    close (listener);
  pid = *o.server;
  munmap (o.server, sizeof (pid_t));
  if (pid <= 0)
    die ("cannot start another process");
  last_backup_request (mirror);
  return pid;
}

/* A start can take as long as the server's timeout= allows. */
static bool
await_pid_file (const struct mirror *mirror, pid_t pid)
{
  struct stat st;

  for (uint64_t empty = 0; !has_ended (pid);) {
    const bool exists = stat (mirror->pid, &st) == 0;

    if (exists && st.st_size > 0)
      return true;
    if (exists && ++empty == 10 * G_USEC_PER_SEC / POLL_INTERVAL) {
      note ("%s stays empty, so the server is ended; free some space there", mirror->pid);
      kill (pid, SIGTERM);
    }
    /* The command line is also empty for a moment during exec. */
    if (has_exited (pid) && !await (has_ended, pid, EXIT_TIMEOUT) && has_exited (pid))
      break;
    g_usleep (POLL_INTERVAL);
  }
  return false;
}

/* The kernel closes the sockets and the legs of a killed server in any order.  If a leg hangs, the
 * others are free long before the time is up. */
static void
await_predecessor (const struct mirror *mirror)
{
  const pid_t killed = daemon_find_killed (mirror);

  if (killed != 0)
    await (has_ended, killed, CLOSE_TIMEOUT);
}

bool
daemon_start (const struct mirror *mirror, enum takeover takeover, char **said)
{
  int messages;
  off_t from;
  bool started;

  daemon_check (mirror);
  await_predecessor (mirror);
  remove_runtime_files (mirror);
  mirror_make_directory_of (mirror->messages);
  mirror_make_directory_of (mirror->control);
  messages = open_messages (mirror);
  from = lseek (messages, 0, SEEK_END);
  started = await_pid_file (mirror, spawn (mirror, takeover, messages));
  close (messages);
  *said = read_messages (mirror, from);
  if (!started)
    remove_runtime_files (mirror);
  return started;
}
