/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* One thread answers the relay, and one watches the volume while this host has no server.  Either
 * runs 'dmioctl start', which takes turns with other commands.  The main thread only waits for the
 * relay's end, so no start delays a detach.  A call to a server on another host has a thread of its
 * own: if that server has died, the call outlasts the time that other hosts leave to this one (G4).
 */

#include <config.h>

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/io-thread.h"
#include "control/program.h"
#include "tool/attach/attach-private.h"
#include "tool/attach/fetcher.h"
#include "tool/attach/guest.h"
#include "tool/die.h"
#include "tool/dmioctl-server.h"
#include "tool/dmioctl-value.h"
#include "tool/rpc-client.h"

#define OWN_END                                                                                    \
  (STDERR_FILENO + 1) /* of the socket, which is all that it keeps of the supervisor */
#define WATCH_USEC G_USEC_PER_SEC
#define SILENT_MSEC 2500 /* a server that works is heard every second */
/* The wait after a takeover is between this and twice as long (G5).  It doubles while fetches come
 * in a row, so that two devices cannot keep each other from serving.
 */
#define TURN_USEC (G_USEC_PER_SEC / 10)
#define MOST_DOUBLINGS 4
#define ROW_USEC (INT64_C (5) * G_USEC_PER_SEC)

struct fetcher {
  const struct mirror *mirror;
  char *program;
  int socket;
  uint64_t refused_size; /* that the device has not taken; only for the thread that watches */
  int64_t served_at;     /* atomic: when this host was last seen to have a server; or 0 */
  bool has_new_server;   /* atomic: nobody has looked yet for what the last fetch has interrupted */
  uint64_t called_term;  /* atomic: that of the server which an announcement waits for; or 0 */
};

/* The program says why it fails. */
static bool
run_program (const char *const *argv)
{
  const struct program program = { argv, .output = PROGRAM_DISCARD, .dies_with_us = true,
                                   .unblocks_signals = true };

  return program_run (&program, NULL, NULL) == 0;
}

/* The server finds the device by its state file. */
static bool
fetch (struct fetcher *f)
{
  if (!run_program (PROGRAM_ARGV (f->program, "start", "--", f->mirror->name)))
    return false;
  __atomic_store_n (&f->served_at, g_get_monotonic_time (), __ATOMIC_RELAXED);
  __atomic_store_n (&f->has_new_server, true, __ATOMIC_RELAXED);
  return true;
}

static struct guest_device
device_of (const struct attachment *a)
{
  return (struct guest_device){ a->run_id, a->is_incoming };
}

/*----------------------------------------------------------------------
 * Requests of the relay
 */

/* The state is read first: a device that has settled since must not be judged by an older log. */
static bool
is_superseded (const struct fetcher *f)
{
  g_autofree char *error = NULL;
  AUTO_GUEST_VOLUME g = { .all = NULL };
  AUTO_ATTACHMENT a;

  attach_state_read (f->mirror, &a);

  const struct guest_device device = device_of (&a);

  return attachment_serves_guest (&a) && guest_volume_ask (&g, f->mirror, &error) &&
         !guest_may_use (&device, g.run.id);
}

/* The time since this host has lost its server counts, as far as it is known. */
static void
await_turn (const struct fetcher *f, unsigned int doublings, bool has_failed)
{
  const int64_t now = g_get_monotonic_time ();
  const int64_t served_at = __atomic_load_n (&f->served_at, __ATOMIC_RELAXED);
  const int32_t least = TURN_USEC << doublings;

  if (has_failed || (served_at != 0 && now - served_at < 2 * (int64_t)WATCH_USEC))
    g_usleep (g_random_int_range (least, 2 * least));
}

/* A guest that has arrived is about to use its other disks, too.  A start can take seconds while a
 * machine is away, so they are fetched at the same time.
 */
static void
fetch_other_disks (const struct fetcher *f)
{
  AUTO_ATTACHMENT a;

  attach_state_read (f->mirror, &a);
  if (!a.is_incoming || a.owner == NULL)
    return;

  g_autoptr (GPtrArray) disks = guest_list_disks (a.owner);

  for (guint i = 0; i < disks->len; i++) {
    const struct mirror *disk = disks->pdata[i];
    const struct program start = { PROGRAM_ARGV (f->program, "start", "--", disk->name),
                                   .output = PROGRAM_DISCARD, .unblocks_signals = true,
                                   .is_orphan = true };
    g_autofree char *error = NULL;

    if (strcmp (disk->name, f->mirror->name) != 0 && rpc_client_is_stopped (disk) &&
        program_start (&start, &error) == 0)
      note ("device of %s: %s", f->mirror->name, error);
  }
}

static void *
answer_relay (void *fetcher)
{
  struct fetcher *f = fetcher;
  unsigned int doublings = 0;
  int64_t ended_at = 0;
  bool has_failed = false;
  char message;

  while (TEMP_FAILURE_RETRY (recv (f->socket, &message, sizeof message, 0)) > 0) {
    const bool is_in_row = ended_at != 0 && g_get_monotonic_time () - ended_at < ROW_USEC;

    doublings = is_in_row ? MIN (doublings + 1, MOST_DOUBLINGS) : 0;
    await_turn (f, doublings, has_failed && is_in_row);
    if (ended_at == 0)
      fetch_other_disks (f);
    has_failed = !fetch (f);
    message = has_failed && is_superseded (f) ? FETCH_REFUSED : FETCH_TRIED;
    ended_at = g_get_monotonic_time ();
    send (f->socket, &message, sizeof message, MSG_NOSIGNAL);
  }
  return NULL;
}

/*----------------------------------------------------------------------
 * An idle device
 */

static bool
has_to_grow (const struct fetcher *f, const struct attachment *a, uint64_t size)
{
  return size > MAX (block_size_of (f->mirror->name, a), f->refused_size);
}

/* A volume without a server is not resynced or backed up.  It would also count as free (Q12), so
 * the device that has the run does not wait until a silent server is dead, or maintenance has
 * ended.  That device also needs a server to grow.  But an incoming device leaves the volume to the
 * source, as long as that may live.
 */
static bool
should_have_server (const struct fetcher *f, const struct guest_volume *g,
                    const struct attachment *a)
{
  if (strcmp (g->run.id, a->run_id) == 0)
    return g->run.is_handed_over || g->v->server == NULL || term_is_maintenance (g->v->server) ||
           inventory_is_silent (g->v, SILENT_MSEC) ||
           has_to_grow (f, a, g->v->log->volume * DM_IO_SECTOR_SIZE);
  return !inventory_has_living_server (g->v) && (g->run.has_ended || guest_volume_is_free (g));
}

/* The method by which an incoming device announces itself. */
static const char *
announcement (const struct fetcher *f, const struct attachment *a)
{
  const bool is_open =
    a->last_device != NULL &&
    attach_find_opener (a->last_device, attach_find_supervisor (f->mirror, NULL)) != 0;

  return is_open ? "guest_open" : "guest_expect";
}

struct remote_announcement {
  struct fetcher *f;
  struct guest_volume g;
  const char *method;
  char *id;
};

static void *
send_announcement (void *call)
{
  g_autofree struct remote_announcement *a = call;
  g_autofree char *error = NULL;
  g_autoptr (GVariant) status = guest_volume_call (&a->g, a->method, a->id, &error);
  uint64_t term = a->g.v->server->number;

  __atomic_compare_exchange_n (&a->f->called_term, &term, 0, false, __ATOMIC_RELAXED,
                               __ATOMIC_RELAXED);
  guest_volume_clear (&a->g);
  g_free (a->id);
  return NULL;
}

/* Takes the contents of G, unless its server has not answered the last announcement yet. */
static void
announce_elsewhere (struct fetcher *f, struct guest_volume *g, const struct attachment *a)
{
  const uint64_t term = g->v->server->number;
  pthread_t thread;

  if (__atomic_exchange_n (&f->called_term, term, __ATOMIC_RELAXED) == term)
    return;

  struct remote_announcement *call = g_new (struct remote_announcement, 1);

  *call = (struct remote_announcement){ f, *g, announcement (f, a), g_strdup (a->run_id) };
  *g = (struct guest_volume){ .all = NULL };
  if (create_thread (&thread, send_announcement, call) == 0)
    pthread_detach (thread);
  else
    send_announcement (call);
}

/* A device that is superseded fails only with its next request: the source of a migration gets no
 * more, and ends in order.
 */
static void
follow_volume (struct fetcher *f, const struct attachment *a)
{
  const struct guest_device device = device_of (a);
  g_autofree char *error = NULL;
  AUTO_GUEST_VOLUME g = { .all = NULL };

  if (!guest_volume_ask (&g, f->mirror, &error) || !guest_may_use (&device, g.run.id))
    return;
  if (should_have_server (f, &g, a))
    fetch (f);
  else if (strcmp (g.run.id, device.id) != 0 && inventory_has_living_server (g.v))
    announce_elsewhere (f, &g, a);
}

static bool
has_interrupted_snapshot (GVariant *status)
{
  g_autoptr (GVariant) snapshots = value_get_object (status, "snapshots");
  g_autoptr (GPtrArray) list = value_get_list (snapshots, "list");

  return list->len > 0 &&
         g_strcmp0 (value_get_string (list->pdata[list->len - 1], "state"), "incomplete") == 0;
}

/* The timer of backups comes back within minutes, but that of snapshots only after an hour. */
static void
repeat_snapshot (const struct fetcher *f)
{
  const char *name = f->mirror->name;
  g_autofree char *directory = mirrors_directory ();
  g_autofree char *schedule = g_strconcat (directory, "/", name, ".snapshot", NULL);
  g_autofree char *unit = g_strconcat ("dmio-snapshot@", name, ".service", NULL);
  const char *const by_unit[] = { "systemctl", "start", "--no-block", unit, NULL };
  const char *const directly[] = { f->program, "snapshot", "scheduled", "--", name, NULL };

  if (g_file_test (schedule, G_FILE_TEST_EXISTS))
    run_program (mirrors_use_systemd () ? by_unit : directly);
}

/* Another host may have enlarged the volume. */
static void
follow_server (struct fetcher *f, const struct attachment *a)
{
  const char *name = f->mirror->name;
  g_autoptr (GVariant) status = rpc_client_status (f->mirror, 1);
  g_autoptr (GVariant) guest = value_get_object (status, "guest");

  if (guest == NULL)
    return;

  const uint64_t size = value_get_number (status, "size");

  if (has_to_grow (f, a, size) && block_grow (name, a, size) != 0) {
    note ("device of %s: cannot grow; 'dmioctl grow %s' says why", name, name);
    f->refused_size = size;
  }
  if (a->is_incoming && value_get_string (guest, "incoming") != NULL) {
    g_autofree char *error = NULL;
    g_autoptr (GVariant) answer =
      try_to_call_mirror (f->mirror, announcement (f, a), guest_params (a->run_id), &error);
  }
  if (value_get_string (guest, "incoming") == NULL &&
      __atomic_exchange_n (&f->has_new_server, false, __ATOMIC_RELAXED) &&
      has_interrupted_snapshot (status))
    repeat_snapshot (f);
}

static void *
watch (void *fetcher)
{
  struct fetcher *f = fetcher;

  for (;; g_usleep (WATCH_USEC)) {
    AUTO_ATTACHMENT a;

    attach_state_read (f->mirror, &a);
    if (!attachment_serves_guest (&a) || a.is_ending)
      continue;
    if (!rpc_client_is_stopped (f->mirror)) {
      __atomic_store_n (&f->served_at, g_get_monotonic_time (), __ATOMIC_RELAXED);
      follow_server (f, &a);
    }
    else if (!attach_is_abandoned (&a))
      follow_volume (f, &a);
  }
  return NULL;
}

/*----------------------------------------------------------------------
 * The process
 */

/* The path of this program is read now, since an upgrade may replace the file. */
[[noreturn]] static void
run (const struct mirror *mirror, int socket)
{
  static struct fetcher f;
  pthread_t answerer, watcher;

  f = (struct fetcher){ .mirror = mirror, .program = program_self (), .socket = socket };
  g_unsetenv ("NOTIFY_SOCKET");

  const int error =
    create_thread (&answerer, answer_relay, &f) ?: create_thread (&watcher, watch, &f);

  if (error != 0)
    die ("cannot start a thread: %s", g_strerror (error));
  pthread_detach (answerer); /* it may see the end of the socket first */
  while (poll (&(struct pollfd){ .fd = socket }, 1, -1) <= 0)
    continue;
  _exit (EXIT_SUCCESS);
}

pid_t
fetcher_start (const struct mirror *mirror, int socket)
{
  const pid_t pid = fork ();

  if (pid == -1)
    die ("cannot start a process: %m");
  if (pid != 0)
    return pid;
  if (dup2 (socket, OWN_END) == -1 || fcntl (OWN_END, F_SETFD, FD_CLOEXEC) == -1)
    die ("cannot start a process: %m");
  closefrom (OWN_END + 1);
  run (mirror, OWN_END);
}
