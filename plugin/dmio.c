/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The nbdkit plugin: turns the callbacks of nbdkit into calls of volume.h.
 * Mirroring itself is in lib/.
 *
 * Threads: nbdkit calls .config to .after_fork, .cleanup and .unload in one
 * thread, the last two after all requests have ended; so what these set does
 * not change while clients are served.  The callbacks for requests run in many
 * threads at once and take no lock here.
 */

#include <config.h>

#include <errno.h>
#include <inttypes.h>
#include <malloc.h>
#include <pthread.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sysexits.h>
#include <unistd.h>

#define NBDKIT_API_VERSION 2
#include <nbdkit-plugin.h>

#include <glib.h>

#include "base/failure-log.h"
#include "config/tag.h"
#include "text/log.h"
#include "block-device/file/timeout/timeout.h"
#include "block-device/file/uring.h"
#include "control/clients.h"
#include "control/control-socket.h"
#include "control/control.h"
#include "control/device.h"
#include "control/socket-owner.h"
#include "host/commands/rebuilds.h"
#include "host/machines.h"
#include "plugin-private.h"
#include "request/arrivals.h"
#include "request/listener.h"
#include "request/reply.h"
#include "request/request.h"
#include "inspect/stack.h"
#include "volume/machines/rebuilder.h"
#include "volume/run.h"
#include "volume/snapshots/snapshots.h"
#include "volume/volume.h"

#define THREAD_MODEL NBDKIT_THREAD_MODEL_PARALLEL

/* The server of a guest's device was taken over.  dmio@.service knows this number. */
#define EXIT_MOVED 3

/* Shown by nbdkit dmio --help. */
#define PARAMS_HELP                                                     \
  "[region=]SPEC  A region of the mirror, up to 64 times:\n" \
  "               PATH, NBD URI, UUID=, LABEL=, PARTUUID= or\n"         \
  "               PARTLABEL=, then any of\n"                            \
  "               ,sector=N ,count=N   from sector N on, N sectors of\n" \
  "                                    512 bytes\n"                     \
  "               ,direct=on|off       past the page cache or through\n" \
  "                                    it; default on for block\n"      \
  "                                    devices, off for files\n"        \
  "               ,timeout=SECONDS     in place of timeout=\n"          \
  "               ,write-mostly        read only if no other can be\n"  \
  "               ,name=NAME           in messages and for dmioctl\n"   \
  "               ',,' stands for a comma in the path or URI.\n"        \
  "config=FILE    Read parameters from FILE, one in each line.\n"      \
  "init=clean     First start of a mirror: the regions are alike, or\n" \
  "init=sync      copy the first over the others.  (One of them is\n"   \
  "               required then, and refused later.)\n"                 \
  "log=SPEC       Where a copy of the log is, up to 64 times (default\n" \
  "               PATH.dmlog beside every region that is a file), or\n" \
  "log=none       remember no failed or interrupted write.\n"           \
  "log-quorum=majority\n"                                               \
  "               Serve only with more than half of the copies that\n"  \
  "               log= names, so that another host can take over; or\n" \
  "log-quorum=any with any one of them (default).\n"                    \
  "takeover=yes   Start although another server may be running, and\n"  \
  "               stop that.  Needs log-quorum=majority.\n"             \
  "takeover=if-dead\n"                                                  \
  "               The same, but only if that server is dead:\n"         \
  "dead-after=TIME\n"                                                   \
  "               not heard for so long (default 30s), or stopped.\n"   \
  "retry=yes      Exit with 75, not 1, if a later start may succeed.\n" \
  "maintenance=yes\n"                                                   \
  "               Use only machines, and give way to any other start.\n"\
  "keep-legs=yes  Refuse a start that would put a leg out of sync.\n"   \
  "min-version=VERSION\n"                                               \
  "               Refuse a start by an earlier release of dmio.\n"      \
  "chunk=SIZE     The log records changes in chunks of SIZE, a power\n" \
  "               of two (default 1M, more for large volumes).  Only\n" \
  "               with init=.\n"                                        \
  "size=SIZE      The size of a new volume (default: what fits).\n"    \
  "degraded=yes   Start although a region in sync is missing.\n"        \
  "readonly=yes   Write nothing: no region, no log, no checksums.\n"   \
  "degraded=auto  The same after a wait, unless state= objects.\n"      \
  "name=NAME      The name of the volume.\n"                            \
  "volume=UUID    Start only this volume, and find its disks.\n"        \
  "state=FILE     Keep the places of the members in FILE.\n"            \
  "voters=FILE    Keep the machines that vote in FILE.\n"              \
  "label-disks=yes\n"                                                   \
  "               Whole disks get a label, log and checksums.\n"        \
  "spare-after=TIME\n"                                                  \
  "               A spare replaces a failed leg (default 10m).\n"       \
  "rebuild-after=TIME|off\n"                                            \
  "               Replace a machine that has been away so long.\n"      \
  "reconnect-window=TIME\n"                                            \
  "               Clients that connect so soon after a takeover hear\n" \
  "               of lost writes (default 120s).\n"                     \
  "slow=auto|drop|keep\n"                                               \
  "               A slow leg is taken out if two others are left, if\n" \
  "               one is, or never.\n"                                  \
  "grow=yes       The volume becomes larger if all regions are.\n"      \
  "quorum=N       So many regions in sync must have a write (default\n" \
  "               1; with log-quorum=majority, most of three or more).\n"                                              \
  "resync-rate=SIZE\n"                                                  \
  "               Copy at most SIZE per second to regions that are\n"   \
  "               out of sync (default: no limit).\n"                   \
  "integrity=on   Keep a checksum of each block, and verify all that\n" \
  "               is read; until integrity=off.\n"                      \
  "integrity-cache=SIZE\n"                                              \
  "               Memory for checksums (default 64M to 256M).\n"        \
  "journal=FILE   A file on a tmpfs, with which checksums cost less.\n" \
  "control=SOCKET Unix socket for dmioctl(1).\n"                        \
  "owner=USER[:GROUP]\n"                                                \
  "               Who gets the Unix socket for NBD clients.\n"          \
  "read=balance   Read from the region that can be expected to answer\n" \
  "               first (default), or\n"                                \
  "read=first     from the first that can be read.\n"                   \
  "backup=TARGET[@POINT]\n"                                             \
  "               Alone: serve that point of a backup, read-only.\n"    \
  "timeout=SECS   How long a disk or an NBD server may be silent\n"     \
  "               (default 30s)."

/* -D dmio.io=1: log the result of each request on each region, and its time. */
NBDKIT_DLL_PUBLIC int dmio_debug_io;

static struct {
  struct control_socket *socket;
  struct volume *volume;
  struct dm_mirror *mirror;     /* belongs to volume */
  struct control *control;
  unsigned int parameters;
  char *backup;                 /* the value of backup=; then the volume is not used, */
  struct point *point;          /* and all clients read this */
} dmio;

struct connection {
  struct dm_mirror_client client; /* first, so that the handle is that, too */
  struct point *point;          /* what it reads in the place of the volume, or NULL */
  bool is_local;
  pid_t pid;                    /* of the client, or 0 */
};

/* HANDLE may be NULL. */
static struct point *
point_of (const void *handle)
{
  return handle != NULL ? ((const struct connection *) handle)->point : dmio.point;
}

static void
on_message (void *unused, GLogLevelFlags level, const char *text)
{
  if (level == G_LOG_LEVEL_CRITICAL)
    report_error ("%s", text);
  else
    g_log (G_LOG_DOMAIN, level, "%s", text);
}

/* The volume's own threads learn of a takeover, also while it is being freed.  on_takeover keeps this
 * lock until the process has ended, so it sees the whole volume or none.  It may hold the lock of
 * the claim already, so free_volume must take no other lock while it holds this one.
 */
static pthread_mutex_t volume_lock = PTHREAD_MUTEX_INITIALIZER;

static void
free_volume (void)
{
  pthread_mutex_lock (&volume_lock);
  struct volume *const volume = g_steal_pointer (&dmio.volume);
  pthread_mutex_unlock (&volume_lock);
  volume_free (volume);
}

/* T3.  The process ends as in a crash, which the log is made for.  An end in order would wait until
 * all clients have hung up, and answer their requests with errors meanwhile.  This way they lose
 * their connections, and can send the same requests to the new server.
 */
G_GNUC_NORETURN static void
on_takeover (void *unused, const char *text)
{
  pthread_mutex_lock (&volume_lock);
  if (device_note_takeover (dmio.volume)) {
    g_message ("%s", text);
    _exit (EXIT_MOVED);
  }
  report_error ("%s", text);
  _exit (dmio.volume != NULL && volume_may_start_later (dmio.volume) ? EX_TEMPFAIL : EXIT_FAILURE);
}

static char **
list_machines (char **error)
{
  g_autoptr (Host) host = host_new_default ();

  return host_addresses (host, NULL, error);
}

static void
dmio_load (void)
{
  const struct volume_owner owner = {
    .notices.fn = log_notice, .message = on_message, .taken_over = on_takeover, .pause = shutdown_pause,
    .list_machines = list_machines,
  };

  log_route ();
  dmio.volume = volume_new (&owner);
  unaligned_begin ();
  request_serve_writeback ();
  request_tune_malloc ();
  request_ignore_file_size_signal ();
}

/* Ends the mirror here, not in .unload, so that whoever waits for nbdkit to end
 * also waits until the log is written.
 */
static void
end_volume (void)
{
  if (dmio.volume != NULL)
    snapshots_interrupt (volume_snapshots (dmio.volume));
  control_stop (dmio.control);
  if (dmio.volume != NULL)
    device_note_stop (dmio.volume);
  control_socket_free (dmio.socket);
  free_volume ();
  dmio.control = NULL;
  dmio.socket = NULL;
}

static void
dmio_cleanup (void)
{
  arrivals_end ();
  shutdown_cancel ();
  end_volume ();
}

static void
dmio_unload (void)
{
  free_volume ();
  clients_remove_all ();        /* nbdkit does not call .close for connections that are left */
  g_clear_pointer (&dmio.point, point_free);
  g_free (dmio.backup);
  unaligned_end ();
  log_unroute ();
}

static void
dmio_dump_plugin (void)
{
  int r = uring_probe ();

  printf ("dmio_version=%s\n", PACKAGE_VERSION);
  printf ("dmio_regions=file block-device nbd\n");
  if (r == 0)
    printf ("dmio_io_uring=yes\n");
  else
    printf ("dmio_io_uring=no (%s)\n", strerror (-r));
  printf ("dmio_max_regions=%zu\n", DM_IO_MAX_REGIONS);
  printf ("dmio_logs=none file block-device nbd\n");
  printf ("dmio_control=json-rpc\n");
}

/*----------------------------------------------------------------------
 * The start
 */

/* Returns what a callback has to return, and frees *ERROR. */
static int
check (bool ok, char **error)
{
  if (!ok)
    report_error ("%s", *error);
  g_free (*error);
  return ok ? 0 : -1;
}

static int
dmio_config (const char *key, const char *value)
{
  char *error = NULL;

  if (dmio.parameters++ > 0 && (dmio.backup != NULL || strcmp (key, "backup") == 0))
    return check (refuse (&error, "backup= serves no mirror; leave out the other parameters"), &error);
  if (strcmp (key, "backup") == 0) {
    dmio.backup = strstr (value, "://") != NULL || tag_is_tag (value) ? g_strdup (value) : path_absolute (value, NULL);
    return 0;
  }
  return check (volume_configure (dmio.volume, key, value, &error), &error);
}

static int
dmio_config_complete (void)
{
  char *error = NULL;

  return check (dmio.backup != NULL || volume_configure_complete (dmio.volume, &error), &error);
}

/* Finds every mistake in the parameters before nbdkit forks and changes its
 * directory.  The control socket is made first, as it is the easiest to remove
 * if the mirror cannot be started.
 */
static int
dmio_get_ready (void)
{
  const char *path = volume_control_path (dmio.volume);
  char *error = NULL;

  if (dmio.backup != NULL)
    return 0;
  device_fetch_for_guest (dmio.volume);
  if (volume_takes_over (dmio.volume) && !listener_probe ())
    return -1;
  if (path != NULL && (dmio.socket = control_socket_new (path)) == NULL)
    return -1;
  if (check (volume_assemble (&dmio.volume, &error), &error) == -1) {
    const bool is_for_now = volume_may_start_later (dmio.volume);

    g_clear_pointer (&dmio.volume, volume_free);
    g_clear_pointer (&dmio.socket, control_socket_free);
    if (is_for_now)
      exit (EX_TEMPFAIL);
    return -1;
  }
  dmio.mirror = volume_mirror (dmio.volume);
  g_autofree char *place = device_location (dmio.volume);
  volume_begin_run (dmio.volume, place);
  volume_quiesce (dmio.volume);
  return 0;
}

static void
start_rebuilder (const struct dm_log *log)
{
  if (log == NULL || dm_log_voters (log) == 0)
    return;

  g_autoptr (Host) host = host_new_default ();
  rebuilder_inherit (dmio.volume, rebuilds_load (host, dm_log_uuid (log)));
  rebuilder_start (dmio.volume);
}

static int
dmio_after_fork (void)
{
  const struct dm_log *log = volume_log (dmio.volume);
  char *error = NULL;
  int r = 0;

  if (dmio.backup != NULL)
    return (dmio.point = points_open_backup (dmio.backup)) != NULL ? 0 : -1;
  malloc_trim (0);              /* what the start has freed */
  timeout_let_go_at_death ();
  if (check (volume_start_jobs (dmio.volume, &error), &error) == -1)
    return -1;
  check (socket_owner_apply (dmio.volume, false, &error), &error); /* its own user can still connect */
  if (dmio.socket != NULL)
    r = control_start (dmio.socket, dmio.volume, &dmio.control);
  if (dmio.control != NULL)
    control_answer_other_hosts (dmio.volume);
  start_rebuilder (log);
  if (dmio.socket != NULL && volume_name (dmio.volume) != NULL)
    request_check_writeback ();
  if (r == 0 && log != NULL && dm_log_voters (log) != 0)
    r = -shutdown_prepare (end_volume);
  if (r < 0)
    report_error ("cannot start a thread: %s", strerror (-r));
  return r < 0 ? -1 : 0;
}

/*----------------------------------------------------------------------
 * Connections
 */

/* Ask the mirror something for a client. */
#define ASK(question) ({                                    \
      shutdown_enter ();                                    \
      const __auto_type answer = question (dmio.mirror);    \
      shutdown_leave (true);                                \
      answer; })

static int
dmio_preconnect (int readonly)
{
  return arrivals_admit () ? 0 : -1;
}

static const char *
dmio_export_description (void *handle)
{
  const char *name = handle != NULL ? nbdkit_export_name () : NULL;
  const char *question = name != NULL ? strstr (name, STACK_QUESTION) : NULL;
  const int depth = question != NULL ? g_ascii_digit_value (question[strlen (STACK_QUESTION)]) : -1;

  if (point_of (handle) != NULL)
    return "a restore point of dmio";
  if (depth < 0)
    return nbdkit_printf_intern (BDEV_MIRROR "%u regions", ASK (dm_mirror_count_legs));
  shutdown_enter ();
  g_autofree char *uuids = volume_stack (dmio.volume, depth);
  shutdown_leave (true);
  return nbdkit_printf_intern (BDEV_MIRROR "%s", uuids);
}

static int
dmio_list_exports (int readonly, int is_tls, struct nbdkit_exports *exports)
{
  int r = nbdkit_add_export (exports, "", dmio_export_description (NULL));

  shutdown_enter ();
  AUTO_SNAPSHOTS_STATUS status = snapshots_get_status (volume_snapshots (dmio.volume));
  shutdown_leave (true);
  for (guint i = 0; i < status.list->len && r == 0; i++) {
    const struct catalog_entry *e = &g_array_index (status.list, struct snapshot_status, i).entry;
    g_autofree char *name = g_strconcat (CATALOG_EXPORT, catalog_files (e).stem, NULL);

    r = catalog_is_readable (e) ? nbdkit_add_export (exports, name, NULL) : 0;
  }
  return r;
}

static const char *
dmio_default_export (int readonly, int is_tls)
{
  return "";
}

/* False after an error. */
static bool
admit (struct connection *c)
{
  const char *name = nbdkit_export_name ();
  struct snapshots *snapshots = volume_snapshots (dmio.volume);
  char *error = NULL;

  if (dmio.point != NULL)
    c->point = dmio.point;
  else if (name != NULL && g_str_has_prefix (name, CATALOG_EXPORT))
    c->point = snapshots_open (snapshots, name + strlen (CATALOG_EXPORT), &error);
  else if (snapshots_enter (snapshots, &error))
    dm_mirror_client_init_born (dmio.mirror, &c->client, dm_mirror_asks_birth (dmio.mirror) ? peer_birth () : 0);
  return check (error == NULL, &error) == 0;
}

static void
free_connection (void *handle)
{
  if (point_of (handle) != dmio.point)
    point_free (point_of (handle));
  free (handle);
}

static void *
dmio_open (int readonly)
{
  struct connection *client = calloc (1, sizeof *client);

  if (client == NULL) {
    report_error ("no memory for another client");
    return NULL;
  }
  const int err = shutdown_add_client ();
  if (err != 0) {
    report_error ("cannot start a thread for another client: %s; raise the limit of tasks", g_strerror (err));
    free (client);
    return NULL;
  }
  shutdown_enter ();
  const bool ok = admit (client);
  shutdown_leave (true);
  if (!ok) {
    shutdown_remove_client ();
    free (client);
    return NULL;
  }
  const struct client who = peer_describe ();
  client->is_local = who.uid != -1;
  client->pid = who.pid;
  clients_add (client, free_connection, &who);
  return client;
}

static void
dmio_close (void *handle)
{
  shutdown_enter ();
  if (point_of (handle) == NULL) {
    dm_mirror_client_end (dmio.mirror, handle);
    snapshots_leave_client (volume_snapshots (dmio.volume), ((struct connection *)handle)->is_local);
  }
  shutdown_leave (true);
  clients_remove (handle);
  shutdown_remove_client ();
  malloc_trim (0);
}

static int64_t
dmio_get_size (void *handle)
{
  if (point_of (handle) != NULL)
    return point_size (point_of (handle));
  return ASK (dm_mirror_sectors) * DM_IO_SECTOR_SIZE;
}

static int
dmio_block_size (void *handle, uint32_t *minimum, uint32_t *preferred,
                 uint32_t *maximum)
{
  *minimum = point_of (handle) != NULL ? 1 : ASK (dm_mirror_block_size);
  *preferred = DM_IO_PAGE_SIZE;
  *maximum = REQUEST_MAX_SIZE;
  return 0;
}

static int
dmio_can_write (void *handle)
{
  return point_of (handle) == NULL && !ASK (dm_mirror_read_only);
}

static int
dmio_is_rotational (void *handle)
{
  return point_of (handle) == NULL && ASK (dm_mirror_rotational);
}

/* All connections use the same mirror, and a flush covers the writes of all. */
static int
dmio_can_multi_conn (void *handle)
{
  return 1;
}

static int
yes (void *handle)
{
  return 1;
}

static int
dmio_can_fua (void *handle)
{
  return NBDKIT_FUA_NATIVE;
}

static int
dmio_can_cache (void *handle)
{
  return point_of (handle) != NULL ? NBDKIT_CACHE_NONE : NBDKIT_CACHE_NATIVE;
}

static int
dmio_can_fast_zero (void *handle)
{
  return point_of (handle) == NULL && ASK (dm_mirror_fast_zero);
}

/*----------------------------------------------------------------------
 * Requests
 */

/* Begins a request.  If it returns true, shutdown_leave has to follow. */
static bool
check_aligned (const char *op, uint32_t count, uint64_t offset)
{
  shutdown_enter ();
  if (request_is_aligned (op, count, offset, dm_mirror_block_size (dmio.mirror)))
    return true;
  shutdown_leave (true);
  return false;
}

/* True if the request was sent to this leg.  Results of other legs are zero. */
static bool
was_asked (const struct dm_io_result *result)
{
  return result->error != 0 || result->nsec != 0;
}

static void
trace (enum dm_io_op op, uint32_t count, uint64_t offset, unsigned int flags,
       const struct volume_outcome *outcome)
{
  const struct dm_io_result *results = outcome->results;
  g_autoptr (GString) line = g_string_new (NULL);
  unsigned int i;

  g_string_append_printf (line, "%s count=%" PRIu32 " offset=%" PRIu64 "%s%s:",
                          failure_log_op_name (op), count, offset,
                          flags & DM_IO_FUA ? " fua" : "",
                          flags & DM_IO_NO_UNMAP ? " no-unmap" : "");
  for (i = 0; i < outcome->num_legs; i++)
    if (was_asked (&results[i]))
      g_string_append_printf (line, " region %u %s %" PRIu64 " us",
                              dm_mirror_leg_number (dmio.mirror, i),
                              results[i].error ?
                              g_strerror (results[i].error) : "ok",
                              results[i].nsec / 1000);
  nbdkit_debug ("%s", line->str);
}

/* Ends a request: returns what its callback has to return, and sets the errno. */
static int
reply (bool ok, enum dm_io_op op, uint32_t count, uint64_t offset,
       unsigned int flags, const struct volume_outcome *outcome)
{
  if (dmio_debug_io)
    trace (op, count, offset, flags, outcome);
  shutdown_leave (ok);
  if (ok)
    return 0;
  nbdkit_set_error (reply_errno (outcome->results, outcome->num_legs));
  return -1;
}

static int
dmio_pread (void *handle, void *buf, uint32_t count, uint64_t offset,
            uint32_t flags)
{
  struct volume_outcome outcome;
  bool ok;

  if (point_of (handle) != NULL)
    return points_pread (point_of (handle), buf, count, offset);
  if (!check_aligned ("read", count, offset))
    return -1;
  ok = volume_io_read (dmio.volume, buf, offset / DM_IO_SECTOR_SIZE,
                       count / DM_IO_SECTOR_SIZE, &outcome);
  return reply (ok, DM_IO_READ, count, offset, 0, &outcome);
}

/* Write, discard and write zeroes. */
static int
change (const struct connection *c, enum dm_io_op op, const void *buf,
        uint32_t count, uint64_t offset, unsigned int flags)
{
  struct volume_outcome outcome;
  bool ok;

  if (!check_aligned (failure_log_op_name (op), count, offset))
    return -1;
  if (!device_admits_writes (dmio.volume, c->pid)) {
    report_error ("a write is refused, since the volume belongs to a guest on another host; see 'dmioctl status'");
    nbdkit_set_error (EPERM);
    return -1;
  }
  ok = volume_io_write (dmio.volume, op, flags, buf,
                        offset / DM_IO_SECTOR_SIZE,
                        count / DM_IO_SECTOR_SIZE, &outcome);
  return reply (ok, op, count, offset, flags, &outcome);
}

static unsigned int
fua (uint32_t flags)
{
  return flags & NBDKIT_FLAG_FUA ? DM_IO_FUA : 0;
}

static int
dmio_pwrite (void *handle, const void *buf, uint32_t count, uint64_t offset,
             uint32_t flags)
{
  return change (handle, DM_IO_WRITE, buf, count, offset, fua (flags));
}

static int
dmio_trim (void *handle, uint32_t count, uint64_t offset, uint32_t flags)
{
  return change (handle, DM_IO_DISCARD, NULL, count, offset, fua (flags));
}

static int
dmio_zero (void *handle, uint32_t count, uint64_t offset, uint32_t flags)
{
  unsigned int io_flags;

  if (!request_zero_flags (flags, flags & NBDKIT_FLAG_FAST_ZERO && ASK (dm_mirror_fast_zero), &io_flags))
    return -1;
  return change (handle, DM_IO_WRITE_ZEROES, NULL, count, offset, fua (flags) | io_flags);
}

static int
dmio_flush (void *handle, uint32_t flags)
{
  struct volume_outcome outcome;
  bool ok;

  if (point_of (handle) != NULL)
    return 0;
  shutdown_enter ();
  ok = volume_io_flush (dmio.volume, handle, &outcome);
  return reply (ok, DM_IO_FLUSH, 0, 0, 0, &outcome);
}

/* May report less than COUNT: the client asks again for what follows. */
static int
dmio_extents (void *handle, uint32_t count, uint64_t offset, uint32_t flags,
              struct nbdkit_extents *extents)
{
  struct bdev_extent extent[REQUEST_MAX_EXTENTS];
  int max = flags & NBDKIT_FLAG_REQ_ONE ? 1 : REQUEST_MAX_EXTENTS;
  int n;

  if (point_of (handle) != NULL)
    return points_extents (point_of (handle), count, offset, extents);
  if (!check_aligned ("block status", count, offset))
    return -1;
  n = volume_io_extents (dmio.volume, offset / DM_IO_SECTOR_SIZE,
                         count / DM_IO_SECTOR_SIZE, extent, max);
  shutdown_leave (n >= 0);
  if (n < 0) {
    report_error ("block status at offset %" PRIu64 ": %s",
                  offset, strerror (-n));
    nbdkit_set_error (EIO);
    return -1;
  }
  return request_add_extents (extents, offset, extent, n);
}

/* Only a hint, so errors are ignored: the read that follows reports them. */
static int
dmio_cache (void *handle, uint32_t count, uint64_t offset, uint32_t flags)
{
  if (!check_aligned ("cache", count, offset))
    return -1;
  volume_io_prefetch (dmio.volume, offset / DM_IO_SECTOR_SIZE,
                      count / DM_IO_SECTOR_SIZE);
  shutdown_leave (true);
  return 0;
}

static struct nbdkit_plugin plugin = {
  .name               = "dmio",
  .longname           = "nbdkit replicating plugin",
  .version            = PACKAGE_VERSION,
  .description        = "mirror a volume over files, block devices and "
                        "NBD servers",
  .load               = dmio_load,
  .unload             = dmio_unload,
  .dump_plugin        = dmio_dump_plugin,
  .config             = dmio_config,
  .config_complete    = dmio_config_complete,
  .config_help        = PARAMS_HELP,
  .magic_config_key   = "region",
  .get_ready          = dmio_get_ready,
  .after_fork         = dmio_after_fork,
  .cleanup            = dmio_cleanup,
  .preconnect         = dmio_preconnect,
  .list_exports       = dmio_list_exports,
  .default_export     = dmio_default_export,
  .open               = dmio_open,
  .close              = dmio_close,
  .export_description = dmio_export_description,
  .get_size           = dmio_get_size,
  .block_size         = dmio_block_size,
  .can_write          = dmio_can_write,
  .can_flush          = yes,
  .can_trim           = yes,
  .can_zero           = yes,
  .can_fast_zero      = dmio_can_fast_zero,
  .can_fua            = dmio_can_fua,
  .can_extents        = yes,
  .can_cache          = dmio_can_cache,
  .can_multi_conn     = dmio_can_multi_conn,
  .is_rotational      = dmio_is_rotational,
  .pread              = dmio_pread,
  .pwrite             = dmio_pwrite,
  .flush              = dmio_flush,
  .trim               = dmio_trim,
  .zero               = dmio_zero,
  .extents            = dmio_extents,
  .cache              = dmio_cache,
};

/* NBDKIT_REGISTER_PLUGIN defines this function, but no header declares it. */
NBDKIT_DLL_PUBLIC struct nbdkit_plugin *plugin_init (void);
NBDKIT_REGISTER_PLUGIN (plugin)
