/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Connects to the server of a mirror, and checks that it has the volume that was attached. */

#include <config.h>

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include <linux/nbd.h>

#include "control/attachment.h"
#include "dm-log/record.h"
#include "tool/attach/attach-private.h"
#include "tool/attach/fetcher.h"
#include "tool/attach/guest.h"
#include "tool/dmioctl-server.h"
#include "tool/dmioctl-value.h"
#include "tool/rpc-client.h"

#define RETRY_USEC (G_USEC_PER_SEC / 5)
#define FETCH_RETRY_USEC (G_USEC_PER_SEC / 200) /* a guest is waiting */
#define FLAG_SEND_WRITE_ZEROES (1 << 6)         /* only in the headers of Linux 6.12 and later */
#define WRITE_FLAGS                                                                                \
  (NBD_FLAG_SEND_FLUSH | NBD_FLAG_SEND_FUA | NBD_FLAG_SEND_TRIM | FLAG_SEND_WRITE_ZEROES)

void
upstream_say (const struct upstream *upstream, const char *message)
{
  fprintf (stderr, "dmioctl: device of %s: %s\n", upstream->mirror->name, message);
}

/* Only root may exceed net.core.wmem_max.  A smaller buffer is merely slower. */
void
attach_widen_socket (int fd)
{
  const int bytes = 1 << 20;

  if (setsockopt (fd, SOL_SOCKET, SO_SNDBUFFORCE, &bytes, sizeof bytes) == -1)
    setsockopt (fd, SOL_SOCKET, SO_SNDBUF, &bytes, sizeof bytes);
}

/* For a snapshot, its export takes the place of the run. */
static void
follow_server (struct upstream *upstream, GVariant *status)
{
  const char *run_id = upstream->export ?: value_get_string (status, "run_id");

  upstream->term = value_get_number (status, "term");
  if (upstream->run_id == NULL && run_id != NULL) {
    upstream->run_id = g_strdup (run_id);
    attach_state_add (upstream->mirror, ATTACHMENT_RUN, run_id);
  }
}

static struct nbd_handle *
open_export (const struct upstream *upstream, struct export_shape *shape, char **error)
{
  const struct mirror *mirror = upstream->mirror;
  struct nbd_handle *nbd = nbd_create ();

  /* Simple replies take fewer system calls, and fill the whole buffer of a read that succeeds. */
  if (nbd == NULL || nbd_set_request_structured_replies (nbd, false) == -1 ||
      nbd_set_export_name (nbd, upstream->export ?: "") == -1 ||
      nbd_set_pread_initialize (nbd, false) == -1 || nbd_connect_unix (nbd, mirror->socket) == -1) {
    *error = g_strdup_printf ("%s: %s", mirror->socket, nbd_get_error ());
    nbd_close (nbd);
    return NULL;
  }
  attach_widen_socket (nbd_aio_get_fd (nbd));
  *shape = (struct export_shape){
    .size = nbd_get_size (nbd),
    .sector_size = MAX (nbd_get_block_size (nbd, LIBNBD_SIZE_MINIMUM), 512),
    .flags = NBD_FLAG_HAS_FLAGS,
  };
  shape->flags |= nbd_is_read_only (nbd) == 1 ? NBD_FLAG_READ_ONLY : WRITE_FLAGS;
  return nbd;
}

static void
init_by_server (struct upstream *upstream)
{
  const struct mirror *mirror = upstream->mirror;
  g_autoptr (GVariant) status = NULL;
  g_autofree char *error = NULL;
  g_autoptr (Mirror) origin = attach_origin (mirror);
  struct nbd_handle *nbd;

  /* The status comes first: a connection to the NBD socket makes systemd retry a refused start. */
  stat (mirror->control, &upstream->checked);
  status = try_to_call_mirror (mirror, "status", no_params (), &error);
  if (status == NULL)
    die ("%s does not run; see 'dmioctl start %s' (%s)", origin->name, origin->name, error);
  upstream->uuid = g_strdup (value_get_string (status, "uuid") ?: "");
  if (attach_snapshot_name (mirror) != NULL)
    upstream->export = attach_require_export (mirror, status);
  follow_server (upstream, status);
  nbd = open_export (upstream, &upstream->shape, &error);
  if (nbd == NULL)
    die ("%s", error);
  nbd_shutdown (nbd, 0);
  nbd_close (nbd);
}

static void
init_by_machines (struct upstream *upstream)
{
  guest_check_incoming (&upstream->volume, upstream->mirror);

  const struct log_description *log = upstream->volume.v->log;

  upstream->uuid = g_strdup (log->uuid);
  upstream->term = log->term.number;
  upstream->run_id = guest_announce (&upstream->volume, upstream->mirror);
  attach_state_add (upstream->mirror, ATTACHMENT_RUN, upstream->run_id);
  upstream->shape = (struct export_shape){
    .size = log->volume * DM_IO_SECTOR_SIZE,
    .sector_size = record_number (log->record, RECORD_SECTOR_SIZE, DM_IO_SECTOR_SIZE),
    .flags = NBD_FLAG_HAS_FLAGS | WRITE_FLAGS,
  };
}

void
upstream_init (struct upstream *upstream, const struct mirror *mirror, enum device_use use,
               int fetcher)
{
  upstream->mirror = mirror;
  upstream->is_shared = mirror_is_shared (mirror);
  upstream->fetcher = fetcher;
  upstream->is_incoming = use == DEVICE_INCOMING;
  upstream->is_published = use == DEVICE_PLAIN;
  if (use != DEVICE_PLAIN)
    attach_state_add (mirror, ATTACHMENT_GUEST,
                      upstream->is_incoming ? ATTACHMENT_INCOMING : ATTACHMENT_SETTLED);
  if (use == DEVICE_GUEST)
    guest_begin_run (mirror);
  (upstream->is_incoming ? init_by_machines : init_by_server) (upstream);
  upstream->shape.is_for_guest = use != DEVICE_PLAIN;
}

static bool
is_same_file (const struct stat *a, const struct stat *b)
{
  return a->st_ino == b->st_ino && a->st_ctim.tv_sec == b->st_ctim.tv_sec &&
         a->st_ctim.tv_nsec == b->st_ctim.tv_nsec;
}

/* True if the server continues the run of the volume that this device has seen, so that the cache
 * of the device is still right (D1).  A server of an earlier release has no run id; then its term
 * decides.
 */
static bool
is_same_run (const struct upstream *upstream, GVariant *status)
{
  const char *run_id = value_get_string (status, "run_id");
  const uint64_t term = value_get_number (status, "term");

  if (term < upstream->term)
    return false;
  if (run_id != NULL && upstream->run_id != NULL)
    return strcmp (run_id, upstream->run_id) == 0;
  if (run_id != NULL)
    return value_get_number (status, "run_term") <= upstream->term + 1;
  return !upstream->is_shared || term <= upstream->term + 1;
}

static void
fail_for_good (const struct upstream *upstream)
{
  const char *why = upstream->export != NULL ? "its snapshot is gone" : ATTACHMENT_STALE;

  attach_state_add (upstream->mirror, ATTACHMENT_FAILURE, why);
  die ("device of %s: gives only errors from now on: %s", upstream->mirror->name, why);
}

/* The name of the export has the id of its snapshot, which no run changes. */
static bool
has_same_snapshot (const struct upstream *upstream, GVariant *status)
{
  g_autofree char *export = attach_find_export (upstream->mirror, status);

  return g_strcmp0 (export, upstream->export) == 0;
}

/* Each server is asked once about the volume.  The process ends here if the device must not go on.
 */
static bool
has_same_volume (struct upstream *upstream, char **error)
{
  g_autoptr (GVariant) status = NULL;
  struct stat st = { 0 };

  if (upstream->export == NULL && stat (upstream->mirror->control, &st) == 0 &&
      is_same_file (&st, &upstream->checked))
    return true;
  status = try_to_call_mirror (upstream->mirror, "status", no_params (), error);
  if (status == NULL)
    return false;

  const char *uuid = value_get_string (status, "uuid") ?: "";

  if (strcmp (uuid, upstream->uuid) != 0) {
    *error =
      g_strdup_printf ("the server has another volume, %s instead of %s", uuid, upstream->uuid);
    return false;
  }
  if (!(upstream->export != NULL ? has_same_snapshot : is_same_run) (upstream, status))
    fail_for_good (upstream);
  follow_server (upstream, status);
  upstream->is_new = true;
  upstream->checked = st;
  return true;
}

/* After a failed read: true if the server knows of blocks that are lost on all legs. */
static bool
has_lost_data (const struct upstream *upstream)
{
  g_autofree char *error = NULL;
  g_autoptr (GVariant) status =
    try_to_call_mirror (upstream->mirror, "status", no_params (), &error);
  g_autoptr (GPtrArray) ranges = status != NULL ? value_get_list (status, "damage") : NULL;

  for (guint i = 0; ranges != NULL && i < ranges->len; i++)
    if (g_strcmp0 (value_get_string (ranges->pdata[i], "kind"), "lost") == 0)
      return true;
  return false;
}

/* Legs and logs that were rolled back together show only in the samples.  If only the legs were,
 * their checksums make the samples unreadable until a repair.  But a single unreadable sample may
 * be just a bad block.
 */
static bool
has_samples (struct upstream *upstream, struct nbd_handle *nbd, const struct samples *samples,
             char **error)
{
  unsigned int unread = 0;

  if (upstream->is_new &&
      (!samples_verify (samples, nbd, &unread) || (unread > 1 && has_lost_data (upstream))))
    fail_for_good (upstream);
  upstream->is_new = unread > 0;
  if (nbd_aio_is_dead (nbd) || nbd_aio_is_closed (nbd))
    *error = g_strdup ("the server has ended");
  return *error == NULL;
}

static bool
can_serve (const struct export_shape *now, const struct export_shape *device, char **error)
{
  if (now->size < device->size)
    *error = g_strdup ("the volume is smaller than the device");
  else if (now->sector_size > device->sector_size)
    *error = g_strdup ("the volume has larger sectors than the device");
  else if (now->flags & ~device->flags & NBD_FLAG_READ_ONLY)
    *error = g_strdup ("the volume is read-only");
  return *error == NULL;
}

static void
report_problem (struct upstream *upstream, const char *problem)
{
  g_autofree char *waiting = g_strconcat ("requests wait for the server: ", problem, NULL);

  if (g_strcmp0 (problem, upstream->problem) == 0)
    return;
  upstream_say (upstream, problem != NULL ? waiting : "the server is back");
  g_free (upstream->problem);
  upstream->problem = g_strdup (problem);
}

/*----------------------------------------------------------------------
 * A guest's device
 */

static void
hear_fetcher (struct upstream *upstream)
{
  ssize_t count = -1;
  char message;

  while (upstream->fetcher != -1 &&
         (count = recv (upstream->fetcher, &message, sizeof message, MSG_DONTWAIT)) > 0)
    if (message == FETCH_REFUSED)
      fail_for_good (upstream);
    else if (message == FETCH_PUBLISHED)
      upstream->is_published = true;
    else
      upstream->has_asked = false;
  if (count == 0 || (upstream->fetcher != -1 && errno == ECONNRESET)) {
    close (g_steal_fd (&upstream->fetcher));
    upstream_say (upstream,
                  "a process of it has ended, so only 'dmioctl start' fetches its server");
  }
}

/* Another program may have fetched the server already, so this also comes before the first write.
 */
void
upstream_check_guest (const struct upstream *upstream)
{
  if (!upstream->is_incoming)
    return;

  /* The relay must not read the state file: its close would release the lock. */
  g_autofree char *link = attach_link (upstream->mirror), *device = g_file_read_link (link, NULL);

  if (attach_find_qemu (device) == QEMU_BOOTED) {
    upstream_say (upstream, "it is for a migration, but a guest has been booted on it");
    fail_for_good (upstream);
  }
}

/* False while this host has no server.  A connection would then make systemd start one out of turn.
 */
static bool
has_fetched_server (struct upstream *upstream)
{
  const char message = FETCH_WANTED;

  if (upstream->fetcher == -1 || !rpc_client_is_stopped (upstream->mirror))
    return true;
  if (!upstream->has_asked) {
    upstream_check_guest (upstream);
    upstream->has_asked = send (upstream->fetcher, &message, sizeof message, MSG_NOSIGNAL) > 0;
  }
  return false;
}

/* The machines are asked again only after a failure, since one that is away delays that. */
static GVariant *
call_for_look (struct upstream *upstream)
{
  struct guest_volume *g = &upstream->volume;
  g_autofree char *error = NULL;
  GVariant *answer =
    g->v != NULL ? guest_volume_call (g, "guest_look", upstream->run_id, &error) : NULL;

  if (answer != NULL)
    return answer;
  g_clear_pointer (&error, g_free);
  guest_volume_clear (g);
  if (guest_volume_ask (g, upstream->mirror, &error))
    return guest_volume_call (g, "guest_look", upstream->run_id, &error);
  guest_volume_clear (g);
  return NULL;
}

bool
upstream_look (struct upstream *upstream, void *data, uint32_t count, uint64_t offset)
{
  size_t length = 0;

  hear_fetcher (upstream);
  if (!upstream->is_incoming || upstream->has_fetched || upstream->has_asked ||
      !upstream->is_published || offset + count > GUEST_LOOK_BYTES ||
      !rpc_client_is_stopped (upstream->mirror))
    return false;

  g_autoptr (GVariant) answer = call_for_look (upstream);
  g_autofree guchar *block = g_base64_decode (value_get_string (answer, "data") ?: "", &length);

  if (offset + count > length)
    return false;
  memcpy (data, block + offset, count);
  return true;
}

void
upstream_note_write (struct upstream *upstream)
{
  if (upstream->is_incoming)
    attach_state_add (upstream->mirror, ATTACHMENT_GUEST, ATTACHMENT_SETTLED);
  upstream->is_incoming = false;
}

/*----------------------------------------------------------------------
 * Connections
 */

static struct nbd_handle *
connect_and_check (struct upstream *upstream, const struct samples *samples)
{
  g_autofree char *error = NULL;
  g_autofree char *unanswered = NULL;
  struct export_shape shape;
  const bool has_socket = g_file_test (upstream->mirror->socket, G_FILE_TEST_EXISTS);
  struct nbd_handle *nbd = open_export (upstream, &shape, &error);

  upstream->is_refused = nbd == NULL && nbd_get_errno () == ENOENT && has_socket &&
                         upstream->export != NULL && has_same_volume (upstream, &unanswered);
  if (upstream->is_refused) /* the server has logged why */
    return NULL;
  if (nbd != NULL &&
      !(has_same_volume (upstream, &error) && can_serve (&shape, &upstream->shape, &error) &&
        has_samples (upstream, nbd, samples, &error))) {
    nbd_shutdown (nbd, 0);
    g_clear_pointer (&nbd, nbd_close);
  }
  if (nbd != NULL)
    upstream->shape.size = shape.size;       /* the device may follow at any moment */
  if (error == NULL || !upstream->has_asked) /* the fetcher reports a start that fails */
    report_problem (upstream, error);
  return nbd;
}

struct nbd_handle *
upstream_connect (struct upstream *upstream, const struct samples *samples)
{
  hear_fetcher (upstream);
  upstream->is_refused = !upstream->is_published; /* the kernel looks for partitions (G3) */
  if (upstream->is_refused)
    return NULL;

  struct nbd_handle *nbd =
    has_fetched_server (upstream) ? connect_and_check (upstream, samples) : NULL;

  upstream->has_fetched |= nbd != NULL;
  if (nbd == NULL && !upstream->is_refused)
    g_usleep (upstream->has_asked ? FETCH_RETRY_USEC : RETRY_USEC);
  return nbd;
}
