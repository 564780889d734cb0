/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* See service/service.h.  The units are those of examples/systemd. */

#include <config.h>

#include <grp.h>
#include <inttypes.h>
#include <pwd.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "block-device/term.h"
#include "cluster/predecessor.h"
#include "config/account.h"
#include "control/program.h"
#include "tool/die.h"
#include "tool/dmioctl-server.h"
#include "tool/dmioctl-value.h"
#include "tool/rpc-client.h"
#include "tool/service/daemon.h"
#include "tool/service/last-backup.h"
#include "tool/service/service.h"

/* Seconds for the first answer of a server that has assembled its mirror. */
#define START_TIMEOUT 60
/* The time that a server needs to end when it has just heard of a takeover. */
#define END_USEC G_USEC_PER_SEC
/* Tenths of a second for a server that was killed during a hang to close its sockets. */
#define CLOSE_TRIES 25
/* For a start that meets that of a server for maintenance, and the pause between them. */
#define START_TRIES 5
#define RETRY_USEC (G_USEC_PER_SEC / 5)

enum unit { SOCKET = 1 << 0, SERVICE = 1 << 1, TIMER = 1 << 2, BACKUP = 1 << 3, SNAPSHOT = 1 << 4 };

/*----------------------------------------------------------------------
 * systemd
 */

/* Returns what the program has printed on stdout in *OUT, and on stderr in *ERR. */
static bool
run (const char *const *argv, char **out, char **err)
{
  return program_run (&(struct program){ .argv = argv }, out, err) == 0;
}

/* UNITS is a set of enum unit.  If it fails, *ERROR is set, unless ERROR is NULL. */
static bool
systemctl (const char *verb, const struct mirror *mirror, unsigned int units, char **error)
{
  g_autoptr (GPtrArray) argv = g_ptr_array_new_with_free_func (g_free);
  g_autofree char *out = NULL, *err = NULL;

  g_ptr_array_add (argv, g_strdup ("systemctl"));
  g_ptr_array_add (argv, g_strdup (verb));
  if (units & TIMER)
    g_ptr_array_add (argv, g_strdup_printf ("dmio-scrub@%s.timer", mirror->name));
  if (units & BACKUP)
    g_ptr_array_add (argv, g_strdup_printf ("dmio-backup@%s.timer", mirror->name));
  if (units & SNAPSHOT)
    g_ptr_array_add (argv, g_strdup_printf ("dmio-snapshot@%s.timer", mirror->name));
  if (units & SOCKET)
    g_ptr_array_add (argv, g_strdup_printf ("dmio@%s.socket", mirror->name));
  if (units & SERVICE)
    g_ptr_array_add (argv, g_strdup_printf ("dmio@%s.service", mirror->name));
  g_ptr_array_add (argv, NULL);
  if (run ((const char *const *)argv->pdata, &out, &err))
    return true;
  if (error != NULL)
    *error = g_strdup_printf ("systemctl %s: %s", verb, g_strdelimit (g_strstrip (err), "\n", ' '));
  return false;
}

static void
must_systemctl (const char *verb, const struct mirror *mirror, unsigned int units)
{
  g_autofree char *error = NULL;

  if (!systemctl (verb, mirror, units, &error))
    die ("%s", error);
}

/* What the server has said since that time (g_get_real_time). */
static char *
read_journal (const struct mirror *mirror, int64_t since)
{
  g_autofree char *unit = g_strdup_printf ("--unit=dmio@%s.service", mirror->name);
  g_autofree char *from = g_strdup_printf ("--since=@%" PRId64 ".%06" PRId64,
                                           since / G_USEC_PER_SEC, since % G_USEC_PER_SEC);
  const char *const sync[] = { "journalctl", "--sync", NULL };
  const char *const show[] = {
    "journalctl", "--quiet", "--output=cat", "--identifier=nbdkit", unit, from, NULL,
  };
  g_autofree char *sync_out = NULL, *sync_err = NULL, *err = NULL;
  char *out;

  run (sync, &sync_out, &sync_err);
  if (!run (show, &out, &err))
    note ("journalctl: %s", g_strstrip (err));
  return out;
}

/* The unit of a shared mirror retries for ever, which is wanted only on the host that serves it. */
static void
settle_retries (const struct mirror *mirror)
{
  if (!systemctl ("is-enabled", mirror, SERVICE, NULL))
    systemctl ("stop", mirror, SOCKET | SERVICE, NULL);
  else if (!systemctl ("is-failed", mirror, SERVICE, NULL))
    note ("systemd goes on trying to start mirror '%s', until 'dmioctl stop %s'", mirror->name,
          mirror->name);
}

/* The unit takes over once if the file RUNTIME@takeover or RUNTIME@takeover-if-dead exists.  A
 * dmioctl that was killed may have left either.
 */
static bool
start_units (const struct mirror *mirror, enum takeover takeover, char **said)
{
  g_autofree char *always = g_strconcat (mirror->runtime, "@takeover", NULL);
  g_autofree char *if_dead = g_strconcat (mirror->runtime, "@takeover-if-dead", NULL);
  const char *flag = takeover == TAKEOVER_IF_DEAD ? if_dead : always;
  const int64_t begun = g_get_real_time ();
  g_autofree char *error = NULL;
  bool started;

  unlink (always);
  unlink (if_dead);
  /* A try that is under way has missed the file. */
  if (takeover != TAKEOVER_NO && mirror_is_shared (mirror))
    systemctl ("stop", mirror, SOCKET | SERVICE, NULL);
  systemctl ("reset-failed", mirror, SOCKET | SERVICE, NULL); /* fails if they are not loaded */
  if (takeover != TAKEOVER_NO && !g_file_set_contents (flag, "", 0, NULL))
    die ("%s: cannot be made", flag);
  started = systemctl ("start", mirror, SOCKET | SERVICE, &error);
  unlink (flag);
  if (!started && mirror_is_shared (mirror))
    settle_retries (mirror);
  *said = read_journal (mirror, begun);
  if (!started && **said == '\0')
    note ("%s", error);
  if (started && systemctl ("is-enabled", mirror, TIMER, NULL))
    must_systemctl ("start", mirror, TIMER);
  return started;
}

/*----------------------------------------------------------------------
 * The owner of the socket
 */

char *
owner_of_socket (const struct mirror *mirror)
{
  struct stat st;

  if (lstat (mirror->socket, &st) == -1)
    return NULL;

  const bool has_group = st.st_mode & S_IWGRP && st.st_gid != getegid ();
  const struct passwd *user = getpwuid (st.st_uid);
  const struct group *group = has_group ? getgrgid (st.st_gid) : NULL;
  g_autofree char *uid = g_strdup_printf ("%u", st.st_uid),
                  *gid = g_strdup_printf ("%u", st.st_gid);

  if (st.st_uid == geteuid () && !has_group)
    return NULL;
  return g_strjoin (":", user != NULL ? user->pw_name : uid,
                    group != NULL ? group->gr_name :
                    has_group     ? gid :
                                    NULL,
                    NULL);
}

static bool
is_same_account (const char *one, const char *other)
{
  g_autofree char *error = NULL;
  struct account a, b;

  return account_parse (one, &a, &error) && account_parse (other, &b, &error) &&
         (a.user != (uid_t)-1 ? a.user : geteuid ()) == b.user && a.group == b.group;
}

void
owner_keep (const struct mirror *mirror, const char *owner)
{
  g_autoptr (GVariant) status = owner != NULL ? rpc_client_status (mirror, 1) : NULL;
  g_autoptr (GVariant) settings =
    status != NULL ? g_variant_lookup_value (status, "settings", G_VARIANT_TYPE_VARDICT) : NULL;
  g_autofree char *setting = g_strconcat ("owner=", owner, NULL), *error = NULL;

  if (settings == NULL || is_same_account (value_get_string (settings, "owner") ?: "", owner))
    return;

  g_autoptr (GVariant) result =
    try_to_call_mirror (mirror, "set", g_variant_new_parsed ("{'setting': <%s>}", setting), &error);

  if (result != NULL)
    note ("the socket had been given to %s, which is recorded now: %s", owner, setting);
  else
    note ("the socket had been given to %s, but that cannot be recorded: %s", owner, error);
}

/*----------------------------------------------------------------------
 * With and without systemd
 */

static bool
answers (const struct mirror *mirror, double seconds)
{
  g_autoptr (GVariant) status = rpc_client_status (mirror, seconds);

  return status != NULL;
}

static void
pass_on (const char *said)
{
  static const char *const prefixes[] = { "dmioctl: ", "nbdkit: ", "error: ", "notice: " };
  g_auto (GStrv) lines = g_strsplit (said, "\n", 0);

  for (char *const *line = lines; *line != NULL; line++) {
    const char *text = *line;

    for (size_t i = 0; i < G_N_ELEMENTS (prefixes); i++)
      if (g_str_has_prefix (text, prefixes[i]))
        text += strlen (prefixes[i]);
    if (*text != '\0')
      note ("%s", text);
  }
}

/* A server that does not answer must not lose its sockets to a second one. */
static void
check_no_server (const struct mirror *mirror)
{
  const pid_t pid = daemon_find (mirror);

  if (pid != 0 && access (mirror->control, F_OK) == -1)
    die ("mirror '%s' runs as process %d, but %s is gone, as after a logout ('loginctl "
         "enable-linger' prevents that); use 'dmioctl stop %s' first",
         mirror->name, (int)pid, mirror->control, mirror->name);
  if (pid != 0 || !rpc_client_is_stopped (mirror))
    die ("mirror '%s' has a server that does not answer: it hangs, or is starting; 'dmioctl "
         "restart %s' ends it and starts another",
         mirror->name, mirror->name);
}

/* A server that was taken over finds that out, and ends, when it is asked to confirm its term. */
static bool
serves (const struct mirror *mirror)
{
  g_autoptr (GVariant) status = rpc_client_status (mirror, RPC_CLIENT_TIMEOUT), result = NULL;
  g_autofree char *error = NULL;

  /* Earlier releases have neither that method nor that field. */
  if (status == NULL || !mirror_is_shared (mirror) ||
      !g_variant_lookup (status, "run_id", "*", NULL))
    return status != NULL;
  result = try_to_call_mirror (mirror, "confirm", no_params (), &error);
  if (result != NULL)
    return true;
  g_usleep (END_USEC);
  if (answers (mirror, RPC_CLIENT_TIMEOUT))
    die (
      "mirror '%s' has a server here, but %s; 'dmioctl -m %s status' shows which machines it lacks",
      mirror->name, error, mirror->name);
  note ("the server of mirror '%s' has just ended, as another host may have taken over",
        mirror->name);
  return false;
}

/* A server for maintenance gives way only to a start that has seen its term.  One that begins at
 * the same moment may win, and then the next try sees it.
 */
static bool
launch (const struct mirror *mirror, enum takeover takeover, char **said)
{
  for (unsigned int tries = 1;; tries++) {
    g_clear_pointer (said, g_free);
    if ((mirrors_use_systemd () ? start_units : daemon_start) (mirror, takeover, said))
      return true;
    if (tries == START_TRIES ||
        (strstr (*said, TERM_MAINTENANCE) == NULL && strstr (*said, TERM_IN_MAINTENANCE) == NULL))
      return false;
    g_usleep (RETRY_USEC);
  }
}

static bool
is_left (enum takeover takeover, const char *said)
{
  return takeover == TAKEOVER_IF_DEAD && strstr (said, PREDECESSOR_LIVES) != NULL;
}

/* Another process may have changed it, too. */
static bool
config_differs (const struct mirror *mirror, const char *before)
{
  g_autofree char *now = NULL;

  return g_file_get_contents (mirror->config, &now, NULL, NULL) && strcmp (before, now) != 0;
}

bool
service_start_or_follow (const struct mirror *mirror, enum takeover takeover, void (*follow) (void))
{
  const bool systemd = mirrors_use_systemd ();
  g_autofree char *said = NULL, *config = NULL, *owner = systemd ? NULL : owner_of_socket (mirror);
  bool started;

  if (serves (mirror))
    return false;
  if (!systemd)
    check_no_server (mirror);
  if (follow != NULL)
    g_file_get_contents (mirror->config, &config, NULL, NULL);
  started = launch (mirror, takeover, &said);
  pass_on (said);

  const bool follows = follow != NULL && !started && config != NULL && !is_left (takeover, said) &&
                       mirror_is_shared (mirror);
  if (follows)
    follow ();
  if (follows && config_differs (mirror, config)) {
    note ("mirror '%s' is started again, with its present machines", mirror->name);
    started = launch (mirror, takeover, &said);
    pass_on (said);
  }
  if (!started && is_left (takeover, said))
    exit (SERVICE_EXIT_NOT_DEAD);
  if (!started)
    die ("mirror '%s' has not started", mirror->name);
  if (!answers (mirror, START_TIMEOUT))
    die ("mirror '%s' does not answer after its start; see %s", mirror->name,
         systemd ? "the journal" : mirror->messages);
  owner_keep (mirror, owner);
  return true;
}

bool
service_start (const struct mirror *mirror, enum takeover takeover)
{
  return service_start_or_follow (mirror, takeover, NULL);
}

bool
service_try_to_start (const struct mirror *mirror)
{
  g_autofree char *said = NULL;

  return serves (mirror) ||
         (launch (mirror, TAKEOVER_NO, &said) && answers (mirror, START_TIMEOUT));
}

/* A server from before the units were installed is not systemd's. */
bool
service_stop (const struct mirror *mirror)
{
  bool was_running = !rpc_client_is_stopped (mirror);

  if (mirrors_use_systemd ()) {
    systemctl ("stop", mirror, TIMER, NULL); /* older units have none */
    must_systemctl ("stop", mirror, SOCKET | SERVICE);
  }
  else {
    g_autofree char *owner = owner_of_socket (mirror);

    owner_keep (mirror, owner);
  }
  was_running |= daemon_stop (mirror);
  for (unsigned int i = 0; i < CLOSE_TRIES && !rpc_client_is_stopped (mirror); i++)
    g_usleep (G_USEC_PER_SEC / 10);
  if (rpc_client_is_stopped (mirror)) {
    daemon_remove_socket (mirror);
    return was_running;
  }

  const pid_t killed = daemon_find_killed (mirror);

  if (killed != 0)
    die ("mirror '%s': process %d was killed, but keeps its files until a disk that hangs has "
         "answered; try again then",
         mirror->name, (int)killed);
  die ("mirror '%s': the server at %s was not started by dmioctl; end it as it was started",
       mirror->name, mirror->control);
}

void
service_enable (const struct mirror *mirror)
{
  if (!mirrors_use_systemd ()) {
    note (
      "without %sthe units for systemd, nothing starts the mirror after a reboot or "
      "scrubs it: run 'dmioctl start %s' and 'dmioctl -m %s scrub start --repair', as from cron",
      geteuid () == 0 ? "" : "root and ", mirror->name, mirror->name);
    return;
  }
  must_systemctl ("enable", mirror, SOCKET | SERVICE | TIMER);
  must_systemctl ("start", mirror, TIMER);
}

void
service_disable (const struct mirror *mirror)
{
  g_autofree char *error = NULL;

  if (!mirrors_use_systemd ())
    return;
  /* Older units have no timer.  Each call makes systemd read all units again. */
  if (!systemctl ("disable", mirror, SOCKET | SERVICE | TIMER, NULL) &&
      !systemctl ("disable", mirror, SOCKET | SERVICE, &error))
    note ("%s", error);
  systemctl ("reset-failed", mirror, SOCKET | SERVICE, NULL);
}

/* The timer runs without being enabled, and does nothing while this host has no server. */
void
service_follow_guest (const struct mirror *mirror)
{
  g_autofree char *error = NULL;

  if (!mirrors_use_systemd ())
    return;
  if (systemctl ("is-enabled", mirror, SOCKET | SERVICE, NULL))
    service_disable (mirror);
  if (!systemctl ("start", mirror, TIMER, &error))
    note ("%s", error);
}

static void
end_timer (const struct mirror *mirror, enum unit timer)
{
  g_autofree char *error = NULL;

  if (mirrors_use_systemd () && systemctl ("is-enabled", mirror, timer, NULL) &&
      !(systemctl ("stop", mirror, timer, &error) && systemctl ("disable", mirror, timer, &error)))
    note ("%s", error);
}

void
service_end_backups (const struct mirror *mirror)
{
  end_timer (mirror, BACKUP);
  end_timer (mirror, SNAPSHOT);
  last_backup_cancel (mirror);
}
