/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* 'dmioctl backup serve': an nbdkit for one point, with its socket in a private directory. */

#include <config.h>

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <libnbd.h>
#include <signal.h>
#include <string.h>
#include <unistd.h>

#include "backup/target/archive.h"
#include "control/program.h"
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
spawn (struct serving *s, char **error)
{
  g_autofree char *nbdkit = daemon_find_nbdkit (), *plugin = daemon_find_plugin ();
  g_autofree char *parameter = g_strdup_printf ("backup=%s@%" PRIu64, s->target, s->number);
  const char *const argv[] = { nbdkit,        "--exit-with-parent",
                               "--threads=1", "-r",
                               "-U",          s->socket,
                               "-P",          s->ready,
                               plugin,        parameter,
                               NULL };
  int ends[2];

  if (pipe2 (ends, O_CLOEXEC) == -1 || fcntl (ends[0], F_SETFL, O_NONBLOCK) == -1)
    return refuse (error, "cannot start a server: %s", g_strerror (errno));
  s->messages = ends[0];
  s->pid = program_start (&(struct program){ argv, .errors = ends[1] }, error);
  close (ends[1]);
  return s->pid != 0;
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

  for (; runs && !die_is_interrupted (); runs = !program_await (s->pid, 0, NULL)) {
    if (access (s->ready, F_OK) == 0 && has_point (s) && unlink (s->ready) == 0) {
      printf (options.as_json ? "{\"uri\": \"%s\"}\n" : "%s\n", uri);
      note ("it is served read-only until this command is ended");
    }
    pass_on_messages (s, line);
    g_usleep (POLL_USEC);
  }
  if (runs && kill (s->pid, SIGKILL) == 0)
    program_await (s->pid, PROGRAM_FOREVER, NULL);
  pass_on_messages (s, line);
  close (s->messages);
  backup_end_lease (s->target, s->pid);
}

void
command_backup_serve (char **arguments)
{
  g_autofree char *spec = resolve_for_reading (arguments[0]);
  g_autofree char *target = g_strndup (spec, strlen (spec) - strlen (archive_find_at (spec) ?: ""));
  g_autofree char *error = NULL;
  struct point *trial = archive_open_point (&tool_task, spec);

  must (trial != NULL);

  g_autofree char *uuid = g_strdup (trial->label.header.uuid);
  const uint64_t number = archive_number (trial);
  point_free (trial);
  die_defer_signals ();

  g_autoptr (GError) why = NULL;
  g_autofree char *directory = g_dir_make_tmp ("dmio-XXXXXX", &why);
  if (directory == NULL)
    die ("%s; set TMPDIR to another directory", why->message);

  g_autofree char *socket = g_build_filename (directory, "socket", NULL),
                  *ready = g_build_filename (directory, "ready", NULL);
  struct serving s = { target, uuid, number, socket, .ready = ready };
  if (spawn (&s, &error))
    await_end (&s);
  unlink (ready);
  unlink (socket);
  rmdir (directory);
  if (!die_is_interrupted ())
    die ("%s", error != NULL ? error : "nbdkit has ended");
}
