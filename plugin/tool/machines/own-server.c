/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <sysexits.h>
#include <unistd.h>

#include "config/refuse.h"
#include "control/program.h"
#include "tool/die.h"
#include "tool/machines/own-server.h"
#include "tool/service/daemon.h"

/* Then it is killed, which loses nothing. */
#define START_SECONDS 120
#define END_USEC (INT64_C (30) * G_USEC_PER_SEC)
#define MESSAGE_BYTES 65536

struct own_server {
  GPid pid;       /* 0: it has ended */
  int status;     /* then as waitpid has it */
  int connection; /* the other end of its standard input and output */
  int messages;   /* its standard error: a file in memory */
  char *control;
};

static bool shows_warnings;

static GPtrArray *
command_line (const GPtrArray *parameters, const char *control)
{
  GPtrArray *argv = g_ptr_array_new_null_terminated (16, g_free, TRUE);

  g_ptr_array_add (argv, daemon_find_nbdkit ());
  g_ptr_array_add (argv, g_strdup ("--single"));
  g_ptr_array_add (argv, g_strdup ("--log=stderr"));
  g_ptr_array_add (argv, daemon_find_plugin ());
  for (unsigned int i = 0; i < parameters->len; i++)
    g_ptr_array_add (argv, g_strdup (parameters->pdata[i]));
  g_ptr_array_add (argv, g_strconcat ("control=", control, NULL));
  return argv;
}

static bool
has_ended (struct own_server *s)
{
  if (s->pid != 0 && program_await (s->pid, 0, &s->status))
    s->pid = 0;
  return s->pid == 0;
}

static char *
last_messages (const struct own_server *s)
{
  const off_t size = lseek (s->messages, 0, SEEK_END);
  char *text = g_malloc (MESSAGE_BYTES + 1);
  const ssize_t n = pread (s->messages, text, MESSAGE_BYTES, MAX (size - MESSAGE_BYTES, 0));

  text[MAX (n, 0)] = '\0';
  return text;
}

static void
print_warnings (const struct own_server *s)
{
  g_autofree char *text = last_messages (s);

  for (const char *at = text; (at = strstr (at, "error: ")) != NULL; at += strcspn (at, "\n")) {
    at += strlen ("error: ");
    note ("its server says: %.*s", (int)strcspn (at, "\n"), at);
  }
}

void
own_server_show_warnings (void)
{
  shows_warnings = true;
}

static char *
last_error (const struct own_server *s)
{
  g_autofree char *text = last_messages (s);
  const char *error = g_strrstr (text, "error: ");

  if (error == NULL)
    return g_strdup ("the server that was started for it has ended without a word; try again");
  error += strlen ("error: ");
  return g_strndup (error, strcspn (error, "\n"));
}

char *
own_server_failure (struct own_server *s)
{
  return has_ended (s) ? last_error (s) : NULL;
}

static void
spawn (struct own_server *s, const GPtrArray *parameters)
{
  g_autoptr (GPtrArray) argv = command_line (parameters, s->control);
  g_autofree char *error = NULL;
  int pair[2];

  s->messages = memfd_create ("messages", MFD_CLOEXEC);
  if (s->messages == -1 || socketpair (AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, pair) == -1)
    die ("cannot start a server: %m");
  s->pid =
    program_start (&(struct program){ (const char *const *)argv->pdata, .directory = "/",
                                      .input = pair[1], .output = pair[1], .errors = s->messages },
                   &error);
  if (s->pid == 0)
    die ("%s", error);
  close (pair[1]);
  s->connection = pair[0];
}

static void
end_within (struct own_server *s, int64_t usec)
{
  if (s->pid != 0 && !program_await (s->pid, (uint64_t)usec * 1000, &s->status)) {
    kill (s->pid, SIGKILL);
    program_await (s->pid, PROGRAM_FOREVER, &s->status);
  }
  s->pid = 0;
}

/* The greeting of NBD shows that the server is ready. */
struct own_server *
own_server_start (void *unused, const GPtrArray *parameters, bool *is_for_now, char **error)
{
  g_autoptr (Host) host = mirrors_new_host ();
  struct own_server *s = g_new0 (struct own_server, 1);
  char byte;

  s->control = g_strdup_printf ("%s/.%08x", host->runtime, g_random_int ());
  mirror_make_directory_of (s->control);
  spawn (s, parameters);

  struct pollfd greeting = { s->connection, .events = POLLIN };
  const bool is_late = TEMP_FAILURE_RETRY (poll (&greeting, 1, START_SECONDS * 1000)) == 0;
  if (!is_late && recv (s->connection, &byte, 1, MSG_DONTWAIT) == 1)
    return s;
  end_within (s, is_late ? 0 : END_USEC);
  *is_for_now = WIFEXITED (s->status) && WEXITSTATUS (s->status) == EX_TEMPFAIL;

  g_autofree char *why = last_error (s);
  if (is_late)
    refuse (
      error,
      "the server that was started for it has not got ready within %d s; see whether 'dmioctl "
      "machine list' shows a replica that hangs, or start the volume, and run this command "
      "again",
      START_SECONDS);
  else
    refuse (error, "%s", why);
  own_server_stop (s);
  return NULL;
}

void
own_server_stop (struct own_server *s)
{
  if (shows_warnings) /* before nbdkit complains of the end of its connection */
    print_warnings (s);
  shutdown (s->connection, SHUT_RDWR); /* a child that hangs may have it open, too */
  close (s->connection);
  end_within (s, END_USEC);
  unlink (s->control);
  close (s->messages);
  g_free (s->control);
  g_free (s);
}

const char *
own_server_control (const struct own_server *s)
{
  return s->control;
}
