/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Connects to the server of a mirror, and checks that it has the volume that was attached. */

#include <config.h>

#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include <linux/nbd.h>

#include "tool/dmioctl-attach-upstream.h"
#include "tool/dmioctl-server.h"

#define RETRY_USEC (G_USEC_PER_SEC / 5)
#define STATUS_SECONDS 30
#define FLAG_SEND_WRITE_ZEROES (1 << 6) /* only in the headers of Linux 6.12 and later */

struct upstream {
  const struct mirror *mirror;
  struct export_shape shape;
  bool is_shared;
  char *uuid;          /* empty with log=none */
  struct stat checked; /* the control socket of the last server that had this UUID */
  char *problem;       /* the last one that was told; NULL while the server answers */
};

void
upstream_say (const struct upstream *upstream, const char *message)
{
  fprintf (stderr, "dmioctl: device of %s: %s\n", upstream->mirror->name, message);
}

static char *
ask_uuid (const struct mirror *mirror, char **error)
{
  g_autoptr (GIOStream) stream = NULL;
  g_autoptr (GVariant) status = NULL;
  const char *uuid = "";

  socket_path = mirror->control;
  stream = try_to_connect (STATUS_SECONDS, error);
  if (stream != NULL)
    status = try_to_call (stream, "status", no_params (), error);
  if (status == NULL)
    return NULL;
  g_variant_lookup (status, "uuid", "&s", &uuid);
  return g_strdup (uuid);
}

static struct nbd_handle *
open_export (const struct mirror *mirror, struct export_shape *shape, char **error)
{
  struct nbd_handle *nbd = nbd_create ();

  if (nbd == NULL || nbd_connect_unix (nbd, mirror->socket) == -1) {
    *error = g_strdup_printf ("%s: %s", mirror->socket, nbd_get_error ());
    nbd_close (nbd);
    return NULL;
  }
  *shape = (struct export_shape){
    .size = nbd_get_size (nbd),
    .sector_size = MAX (nbd_get_block_size (nbd, LIBNBD_SIZE_MINIMUM), 512),
    .flags = NBD_FLAG_HAS_FLAGS,
  };
  if (nbd_is_read_only (nbd) == 1)
    shape->flags |= NBD_FLAG_READ_ONLY;
  else
    shape->flags |=
      NBD_FLAG_SEND_FLUSH | NBD_FLAG_SEND_FUA | NBD_FLAG_SEND_TRIM | FLAG_SEND_WRITE_ZEROES;
  return nbd;
}

struct upstream *
upstream_new (const struct mirror *mirror)
{
  struct upstream *upstream = g_new0 (struct upstream, 1);
  g_autofree char *error = NULL;
  struct nbd_handle *nbd;

  upstream->mirror = mirror;
  upstream->is_shared = mirror_is_shared (mirror);
  /* This comes first, as a connection to the other socket makes systemd try a refused start again.
   */
  upstream->uuid = ask_uuid (mirror, &error);
  if (upstream->uuid == NULL)
    die ("%s does not run; see 'dmioctl start %s' (%s)", mirror->name, mirror->name, error);
  nbd = open_export (mirror, &upstream->shape, &error);
  if (nbd == NULL)
    die ("%s", error);
  nbd_shutdown (nbd, 0);
  nbd_close (nbd);
  return upstream;
}

void
upstream_free (struct upstream *upstream)
{
  g_free (upstream->uuid);
  g_free (upstream->problem);
  g_free (upstream);
}

const struct export_shape *
upstream_shape (const struct upstream *upstream)
{
  return &upstream->shape;
}

bool
upstream_is_shared (const struct upstream *upstream)
{
  return upstream->is_shared;
}

static bool
is_same_file (const struct stat *a, const struct stat *b)
{
  return a->st_ino == b->st_ino && a->st_ctim.tv_sec == b->st_ctim.tv_sec &&
         a->st_ctim.tv_nsec == b->st_ctim.tv_nsec;
}

/* Each server is asked once. */
static bool
has_same_uuid (struct upstream *upstream, char **error)
{
  g_autofree char *uuid = NULL;
  struct stat st = { 0 };

  if (stat (upstream->mirror->control, &st) == 0 && is_same_file (&st, &upstream->checked))
    return true;
  uuid = ask_uuid (upstream->mirror, error);
  if (uuid == NULL)
    return false;
  if (strcmp (uuid, upstream->uuid) != 0) {
    *error =
      g_strdup_printf ("the server has another volume, %s instead of %s", uuid, upstream->uuid);
    return false;
  }
  upstream->checked = st;
  return true;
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
tell_problem (struct upstream *upstream, const char *problem)
{
  g_autofree char *waiting = g_strconcat ("requests wait for the server: ", problem, NULL);

  if (g_strcmp0 (problem, upstream->problem) == 0)
    return;
  upstream_say (upstream, problem != NULL ? waiting : "the server is back");
  g_free (upstream->problem);
  upstream->problem = g_strdup (problem);
}

struct nbd_handle *
upstream_connect (struct upstream *upstream)
{
  g_autofree char *error = NULL;
  struct export_shape shape;
  struct nbd_handle *nbd = open_export (upstream->mirror, &shape, &error);

  if (nbd != NULL &&
      !(has_same_uuid (upstream, &error) && can_serve (&shape, &upstream->shape, &error))) {
    nbd_shutdown (nbd, 0);
    g_clear_pointer (&nbd, nbd_close);
  }
  tell_problem (upstream, error);
  if (nbd == NULL)
    g_usleep (RETRY_USEC);
  return nbd;
}
