/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* 'dmioctl backup serve': an nbdkit for one point, with its socket in a private directory. */

#include <config.h>

#include <glib-unix.h>
#include <inttypes.h>
#include <libnbd.h>
#include <signal.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "backup/target/archive.h"
#include "tool/backup/backup.h"
#include "tool/backup/resolve.h"
#include "tool/backup/tell.h"
#include "tool/options.h"
#include "tool/service/daemon.h"
#include "tool/task.h"
#include "tool/tool-private.h"

#define POLL_USEC 50000

struct serving {
  const char *target, *uuid;
  uint64_t number;
  const char *socket, *ready;
  GPid pid;
  int messages; /* the standard error of nbdkit */
  bool is_damage_told;
};

/* nbdkit writes a line in parts, so LINE keeps what has come of one. */
static void
pass_on_messages (struct serving *s, GString *line)
{
  for (char c; read (s->messages, &c, 1) == 1;) {
    g_string_append_c (line, c);
    if (c != '\n')
      continue;
    fputs (line->str, stderr);
    if (!s->is_damage_told && strstr (line->str, folder_strerror (EBADMSG)) != NULL) {
      s->is_damage_told = true;
      tell_damage (s->target, s->uuid);
    }
    g_string_truncate (line, 0);
  }
}

static bool
spawn (struct serving *s, GError **error)
{
  g_autofree char *nbdkit = daemon_find_nbdkit (), *plugin = daemon_find_plugin ();
  g_autofree char *parameter = g_strdup_printf ("backup=%s@%" PRIu64, s->target, s->number);
  const char *const argv[] = { nbdkit,        "--exit-with-parent",
                               "--threads=1", "-r",
                               "-U",          s->socket,
                               "-P",          s->ready,
                               plugin,        parameter,
                               NULL };

  return g_spawn_async_with_pipes (NULL, (char **)argv, NULL, G_SPAWN_DO_NOT_REAP_CHILD, NULL, NULL,
                                   &s->pid, NULL, NULL, &s->messages, error) &&
         g_unix_set_fd_nonblocking (s->messages, TRUE, error);
}

/* nbdkit writes its pid file before it opens the point, and takes connections only afterwards.  So
 * an answer shows that the point cannot be pruned any more (B11).
 */
static bool
has_point (const struct serving *s)
{
  struct nbd_handle *nbd = nbd_create ();
  int r = nbd != NULL ? nbd_aio_connect_unix (nbd, s->socket) : -1;

  while (r != -1 && nbd_aio_is_connecting (nbd) && !die_is_interrupted ())
    r = nbd_poll (nbd, POLL_USEC / 1000);

  const bool answers = r != -1 && nbd_aio_is_ready (nbd);
  if (answers)
    nbd_shutdown (nbd, 0);
  nbd_close (nbd);
  return answers;
}

/* nbdkit is killed, since it would not end while it has a client. */
static void
await_end (struct serving *s)
{
  g_autofree char *uri = mirror_uri (&(struct mirror){ .socket = (char *)s->socket });
  g_autoptr (GString) line = g_string_new (NULL);
  bool runs = true;

  for (; runs && !die_is_interrupted (); runs = waitpid (s->pid, NULL, WNOHANG) == 0) {
    if (access (s->ready, F_OK) == 0 && has_point (s) && unlink (s->ready) == 0) {
      printf (options.as_json ? "{\"uri\": \"%s\"}\n" : "%s\n", uri);
      note ("it is served read-only until this command is ended");
    }
    pass_on_messages (s, line);
    g_usleep (POLL_USEC);
  }
  if (runs && kill (s->pid, SIGKILL) == 0)
    waitpid (s->pid, NULL, 0);
  pass_on_messages (s, line);
  close (s->messages);
  backup_end_lease (s->target, s->pid);
}

void
command_backup_serve (char **arguments)
{
  g_autofree char *spec = resolve_for_reading (arguments[0]);
  g_autofree char *target = g_strndup (spec, strlen (spec) - strlen (archive_find_at (spec) ?: ""));
  g_autoptr (GError) error = NULL;
  struct point *trial = archive_open_point (&tool_task, spec);

  must (trial != NULL);

  g_autofree char *uuid = g_strdup (trial->label.header.uuid);
  const uint64_t number = archive_number (trial);
  point_free (trial);
  die_defer_signals ();

  g_autofree char *directory = g_dir_make_tmp ("dmio-XXXXXX", &error);
  if (directory == NULL)
    die ("%s; set TMPDIR to another directory", error->message);

  g_autofree char *socket = g_build_filename (directory, "socket", NULL),
                  *ready = g_build_filename (directory, "ready", NULL);
  struct serving s = { target, uuid, number, socket, .ready = ready };
  if (spawn (&s, &error))
    await_end (&s);
  unlink (ready);
  unlink (socket);
  rmdir (directory);
  if (!die_is_interrupted ())
    die ("%s", error != NULL ? error->message : "nbdkit has ended");
}
