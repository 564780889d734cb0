/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* What nbdkit does for a plugin: for that of leg servers, which is the product's own, and for one
 * that serves a file as any NBD server would.
 */

#include <config.h>

#include <stdarg.h>

#include "network.h"
#include "request/arrivals.h"
#include "request/listener.h"
#include "request/request.h"
#include "text/log.h"

/* A call of the plugin. */
struct nbdkit_call {
  const char *export;
  int error;
};

/*----------------------------------------------------------------------
 * For plugins
 */

const char *
nbdkit_export_name (void)
{
  return sim_locals ()->call->export;
}

void
nbdkit_set_error (int err)
{
  sim_locals ()->call->error = err;
}

const char *
nbdkit_strdup_intern (const char *str)
{
  return g_strdup (str);
}

int
nbdkit_add_extent (struct nbdkit_extents *extents, uint64_t offset, uint64_t length, uint32_t type)
{
  struct command *c = (struct command *)extents;

  if (c->num_entries < G_N_ELEMENTS (c->extents)) {
    c->extents[c->num_entries++] = length;
    c->extents[c->num_entries++] = type;
  }
  return 0;
}

int
nbdkit_add_export (struct nbdkit_exports *exports, const char *name, const char *description)
{
  g_assert_not_reached ();
}

int
nbdkit_use_default_export (struct nbdkit_exports *exports)
{
  g_assert_not_reached ();
}

void
nbdkit_debug (const char *msg, ...)
{
}

/* Each client has the key. */
int
nbdkit_is_tls (void)
{
  return 1;
}

int
nbdkit_peer_name (struct sockaddr *addr, socklen_t *addrlen) /* NOLINT */
{
  return -1;
}

bool
listener_is_tcp (void)
{
  return true;
}

bool
listener_authenticates (void)
{
  return true;
}

char *
listener_key_file (void)
{
  return NULL;
}

void
listener_keep_alive (void)
{
}

/* network.c ends a server only when it has no connections. */
bool
arrivals_admit (void)
{
  return true;
}

void
arrivals_end (void)
{
}

void
log_route (void)
{
}

void
log_unroute (void)
{
}

void
unaligned_begin (void)
{
}

void
unaligned_end (void)
{
}

void
unaligned_add (const char *op, uint32_t count, uint64_t offset, unsigned int unit)
{
  sim_fail ("a %s on a leg server is not in whole blocks", op);
}

void
report_error (const char *fmt, ...)
{
  va_list args;

  va_start (args, fmt);
  g_autofree char *line = sim_verbose ? g_strdup_vprintf (fmt, args) : NULL;
  va_end (args);
  sim_trace ("log: %s", line);
}

/*----------------------------------------------------------------------
 * For the network
 */

bool
plugin_start (const struct nbdkit_plugin *plugin, const char *key, const char *value)
{
  if (plugin->load != NULL)
    plugin->load ();
  return plugin->config (key, value) == 0 &&
         (plugin->config_complete == NULL ||
          (plugin->config_complete () == 0 && plugin->get_ready () == 0));
}

void
plugin_stop (const struct nbdkit_plugin *plugin)
{
  if (plugin->cleanup != NULL) {
    plugin->cleanup ();
    plugin->unload ();
  }
}

void *
plugin_open (const struct nbdkit_plugin *plugin, const char *export, struct export_offer *offer)
{
  struct nbdkit_call call = { .export = export };
  uint32_t preferred;

  sim_locals ()->call = &call;
  void *handle = plugin->open (false);

  if (handle == NULL)
    return NULL;
  *offer = (struct export_offer){
    .size = plugin->get_size (handle),
    .can_write = plugin->can_write (handle),
    .can_flush = plugin->can_flush (handle),
    .can_fast_zero = plugin->can_fast_zero (handle),
    .can_extents = plugin->can_extents (handle),
  };
  if (plugin->export_description != NULL) {
    plugin->block_size (handle, &offer->minimum, &preferred, &offer->maximum);
    offer->description = (char *)plugin->export_description (handle);
  }
  return handle;
}

static int
call_plugin (const struct nbdkit_plugin *plugin, void *handle, struct command *c)
{
  switch (c->type) {
  case COMMAND_READ:
    return plugin->pread (handle, c->data, c->count, c->offset, 0);
  case COMMAND_WRITE:
    return plugin->pwrite (handle, c->data, c->count, c->offset, 0);
  case COMMAND_ZERO:
    return plugin->zero (handle, c->count, c->offset,
                         (c->flags & LIBNBD_CMD_FLAG_NO_HOLE ? 0 : NBDKIT_FLAG_MAY_TRIM) |
                           (c->flags & LIBNBD_CMD_FLAG_FAST_ZERO ? NBDKIT_FLAG_FAST_ZERO : 0));
  case COMMAND_EXTENTS:
    return plugin->extents (handle, c->count, c->offset,
                            c->flags & LIBNBD_CMD_FLAG_REQ_ONE ? NBDKIT_FLAG_REQ_ONE : 0,
                            (struct nbdkit_extents *)c);
  default:
    return plugin->flush (handle, 0);
  }
}

void
plugin_run (const struct nbdkit_plugin *plugin, void *handle, struct command *c)
{
  struct nbdkit_call call = { .error = EIO };

  sim_locals ()->call = &call;
  if (call_plugin (plugin, handle, c) == -1 ||
      (c->flags & LIBNBD_CMD_FLAG_FUA && plugin->flush (handle, 0) == -1))
    c->error = call.error == EROFS ? EPERM : call.error;
}

void
plugin_close (const struct nbdkit_plugin *plugin, void *handle)
{
  if (plugin->close != NULL)
    plugin->close (handle);
}

/*----------------------------------------------------------------------
 * A plain server.  It reports a loss once.
 */

static int
plain_config (const char *key, const char *value)
{
  sim_process ()->owner = dm_bdev_open (value, NULL, NULL);
  return sim_process ()->owner != NULL ? 0 : -1;
}

static void *
plain_open (int readonly)
{
  bdev_grown (sim_process ()->owner);
  return sim_process ()->owner;
}

static int64_t
plain_get_size (void *bdev)
{
  return (int64_t)bdev_size (bdev);
}

static int
plain_can (void *bdev)
{
  return true;
}

static int
plain_can_punch (void *bdev)
{
  return bdev_can_punch (bdev);
}

static int
plain_run (void *bdev, enum dm_io_op op, unsigned int flags, const void *data, uint32_t count,
           uint64_t offset)
{
  struct dm_io_result result = { 0 };
  const struct dm_io_request request = {
    .op = op,
    .flags = flags,
    .results = &result,
    .mem = { .type = DM_IO_VM, .length = data != NULL ? count : 0, .ptr.vm = (void *)data },
  };

  if (dm_io (&request, 1, &(struct io_region){ bdev, offset / SECTOR, count / SECTOR }, NULL) == 0)
    return 0;
  if (op == DM_IO_FLUSH)
    bdev_flush_again (bdev);
  nbdkit_set_error (op != DM_IO_FLUSH && result.error == ENOSPC ? ENOSPC : EIO);
  return -1;
}

static int
plain_pread (void *bdev, void *data, uint32_t count, uint64_t offset, uint32_t flags)
{
  return plain_run (bdev, DM_IO_READ, 0, data, count, offset);
}

static int
plain_pwrite (void *bdev, const void *data, uint32_t count, uint64_t offset, uint32_t flags)
{
  return plain_run (bdev, DM_IO_WRITE, 0, data, count, offset);
}

static int
plain_zero (void *bdev, uint32_t count, uint64_t offset, uint32_t flags)
{
  unsigned int io_flags;

  return request_zero_flags (flags, bdev_can_punch (bdev), &io_flags) ?
           plain_run (bdev, DM_IO_WRITE_ZEROES, io_flags, NULL, count, offset) :
           -1;
}

static int
plain_flush (void *bdev, uint32_t flags)
{
  return plain_run (bdev, DM_IO_FLUSH, 0, NULL, 0, 0);
}

static int
plain_extents (void *bdev, uint32_t count, uint64_t offset, uint32_t flags,
               struct nbdkit_extents *extents)
{
  struct bdev_extent found[COMMAND_MAX_EXTENTS];
  const int n = bdev_extents (bdev, offset, count, found, COMMAND_MAX_EXTENTS);

  return n > 0 ? request_add_extents (extents, offset, found, n) : -1;
}

const struct nbdkit_plugin *
plugin_of_a_file (void)
{
  static const struct nbdkit_plugin plugin = {
    .config = plain_config,
    .open = plain_open,
    .get_size = plain_get_size,
    .can_write = plain_can,
    .can_flush = plain_can,
    .can_fast_zero = plain_can_punch,
    .can_extents = plain_can,
    .pread = plain_pread,
    .pwrite = plain_pwrite,
    .zero = plain_zero,
    .flush = plain_flush,
    .extents = plain_extents,
  };

  return &plugin;
}
