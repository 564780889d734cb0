/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The plugin dmio-leg: serves a file, a block device or a directory of replicas to mirrors, and obeys labels and
 * terms (export.h).
 *
 * Threads: as in dmio.c, what .config to .get_ready set does not change while clients are served.
 */

#include <config.h>

#include <pthread.h>
#include <sys/resource.h>

#include <glib.h>

#include "base/clock.h"
#include "base/failure-log.h"
#include "base/worker.h"
#include "block-device/nbd/key-file.h"
#include "leg/connections/connection.h"
#include "leg/metrics.h"
#include "request/arrivals.h"
#include "request/listener.h"
#include "text/log.h"

/* Each connection has one thread; a mirror makes several connections.  With AES, GnuTLS changes the keys after 2^24
 * records, which breaks a session in which one thread sends while another receives.  And nbdkit 1.32.4 to 1.33.9 aborts
 * if a client hangs up while several threads answer it, as an old server does when another takes over.
 */
#define THREAD_MODEL NBDKIT_THREAD_MODEL_SERIALIZE_REQUESTS

static struct {
  struct leg_server server;
  struct exporter *exporter;    /* with metrics= */

  /* .unload frees the clients that were still connected: nbdkit does not call .close for them. */
  pthread_mutex_t lock;         /* owns the set; a leaf */
  GHashTable *clients;
} leg = { .lock = PTHREAD_MUTEX_INITIALIZER };

/*----------------------------------------------------------------------
 * The start and the end
 */

static void
leg_load (void)
{
  log_route ();
  unaligned_begin ();
  request_ignore_file_size_signal ();
  request_serve_writeback ();
  request_tune_malloc ();
  leg.clients = g_hash_table_new_full (NULL, NULL, (GDestroyNotify) leg_connection_free, NULL);
}

static void
leg_cleanup (void)
{
  arrivals_end ();
  if (leg.server.export != NULL)
    export_seal (leg.server.export);
  g_clear_pointer (&leg.exporter, exporter_free);
  g_clear_pointer (&leg.server.surveyor, surveyor_free);
  directory_seal (leg.server.directory);
}

static void
leg_unload (void)
{
  g_clear_pointer (&leg.server.failures, ratelimit_free);
  export_close (leg.server.export);
  exporter_free (leg.exporter);
  surveyor_free (leg.server.surveyor);
  directory_close (leg.server.directory);
  keys_close (leg.server.keys);
  unaligned_end ();
  g_hash_table_destroy (leg.clients);
  options_clear (&leg.server.options);
  log_unroute ();
}

static int
leg_config (const char *key, const char *value)
{
  return options_set (&leg.server.options, key, value) ? 0 : -1;
}

static int
leg_config_complete (void)
{
  return options_complete (&leg.server.options) ? 0 : -1;
}

/* Each volume needs some tens of descriptors. */
static void
allow_many_files (void)
{
  struct rlimit limit;

  if (getrlimit (RLIMIT_NOFILE, &limit) == 0)
    setrlimit (RLIMIT_NOFILE, &(struct rlimit) { limit.rlim_max, limit.rlim_max });
}

static int
leg_get_ready (void)
{
  const struct options *o = &leg.server.options;

  leg.server.failures = failure_log_new ();
  if (o->key_file != NULL && (leg.server.keys = keys_open (o->key_file)) == NULL)
    return -1;
  if (o->metrics != NULL && (leg.exporter = metrics_listen (o->metrics)) == NULL)
    return -1;
  if (o->dir.path != NULL) {
    allow_many_files ();
    leg.server.directory = directory_open (&o->dir);
    leg.server.surveyor = leg.server.directory != NULL ? surveyor_new (leg.server.directory) : NULL;
    return leg.server.directory != NULL ? 0 : -1;
  }
  leg.server.export = export_open (o->file, o->terms, o->dir.direct);
  if (leg.server.export == NULL)
    return -1;
  bdev_quiesce (export_bdev (leg.server.export));
  workers_quiesce ();
  return 0;
}

static int
leg_after_fork (void)
{
  listener_keep_alive ();
  if (leg.server.directory != NULL)
    request_check_writeback ();
  return leg.exporter == NULL || metrics_serve (leg.exporter, leg.server.surveyor) ? 0 : -1;
}

/*----------------------------------------------------------------------
 * Connections
 */

/* GnuTLS is about to read the key file, and refuses what editors add.  It may find a key even if this fails. */
static int
leg_preconnect (int readonly)
{
  g_autofree char *why = NULL;

  if (!arrivals_admit ())
    return -1;
  if (leg.server.options.key_file != NULL && !key_file_tidy (leg.server.options.key_file, &why) &&
      ratelimit_pass (leg.server.failures,
                      &(struct ratelimit_message) { "keys", .text = why, .level = G_LOG_LEVEL_WARNING }, clock_now ()))
    g_warning ("%s", why);
  return 0;
}

static void
leg_close (void *handle)
{
  leg_connection_close (handle);
  pthread_mutex_lock (&leg.lock);
  g_hash_table_remove (leg.clients, handle);
  pthread_mutex_unlock (&leg.lock);
  malloc_trim (0);
}

static void *
leg_open (int readonly)
{
  const char *name = nbdkit_export_name ();
  struct leg_connection *c;

  if (name == NULL || !options_admit (&leg.server.options))
    return NULL;
  c = g_new0 (struct leg_connection, 1);
  c->server = &leg.server;
  pthread_mutex_lock (&leg.lock);
  g_hash_table_add (leg.clients, c);
  pthread_mutex_unlock (&leg.lock);

  if (leg_connection_open (c, name, readonly))
    return c;
  leg_close (c);
  return NULL;
}

static int
leg_list_exports (int readonly, int is_tls, struct nbdkit_exports *exports)
{
  g_autoptr (GPtrArray) names = NULL;
  int r = 0;

  if (leg.server.directory == NULL)
    return nbdkit_use_default_export (exports);
  if (!options_admit (&leg.server.options))
    return -1;
  names = questions_exports (leg.server.surveyor);
  for (unsigned int i = 0; i < names->len && r == 0; i++)
    r = nbdkit_add_export (exports, names->pdata[i], NULL);
  return r;
}

static const char *
leg_export_description (void *handle)
{
  const struct leg_connection *c = handle;
  g_autofree char *text = c->ops->describe (c);

  return nbdkit_strdup_intern (text);
}

static int64_t
leg_get_size (void *handle)
{
  const struct leg_connection *c = handle;

  return c->ops->size (c);
}

static int
leg_block_size (void *handle, uint32_t *minimum, uint32_t *preferred, uint32_t *maximum)
{
  const struct leg_connection *c = handle;

  *minimum = c->block_size;
  *preferred = DM_IO_PAGE_SIZE;
  *maximum = c->most_bytes;
  return 0;
}

static int
leg_can_write (void *handle)
{
  return ((const struct leg_connection *) handle)->can_write;
}

static int
leg_can_zero (void *handle)
{
  return ((const struct leg_connection *) handle)->ops->zero != NULL;
}

static int
leg_can_punch (void *handle)
{
  return leg_connection_can_punch (handle);
}

/* By a flush, as the device would do it: so leg_flush sees each loss. */
static int
leg_can_fua (void *handle)
{
  return NBDKIT_FUA_EMULATE;
}

static int
leg_can_multi_conn (void *handle)
{
  return ((const struct leg_connection *) handle)->can_multi_conn;
}

static int
leg_can_extents (void *handle)
{
  return ((const struct leg_connection *) handle)->ops->extents != NULL;
}

static int
leg_is_rotational (void *handle)
{
  return ((const struct leg_connection *) handle)->is_rotational;
}

/*----------------------------------------------------------------------
 * Requests.  nbdkit passes on only those that the connection offers.
 */

static int
leg_pread (void *handle, void *buf, uint32_t count, uint64_t offset, uint32_t flags)
{
  struct leg_connection *c = handle;

  return c->ops->read (c, buf, count, offset);
}

static int
leg_pwrite (void *handle, const void *buf, uint32_t count, uint64_t offset, uint32_t flags)
{
  struct leg_connection *c = handle;

  return c->ops->write (c, buf, count, offset);
}

static int
leg_flush (void *handle, uint32_t flags)
{
  struct leg_connection *c = handle;

  return c->ops->flush != NULL ? c->ops->flush (c) : 0;
}

static int
leg_trim (void *handle, uint32_t count, uint64_t offset, uint32_t flags)
{
  struct leg_connection *c = handle;

  return c->ops->trim (c, count, offset);
}

static int
leg_zero (void *handle, uint32_t count, uint64_t offset, uint32_t flags)
{
  struct leg_connection *c = handle;

  return c->ops->zero (c, count, offset, flags);
}

static int
leg_extents (void *handle, uint32_t count, uint64_t offset, uint32_t flags, struct nbdkit_extents *extents)
{
  struct leg_connection *c = handle;

  return c->ops->extents (c, count, offset, flags, extents);
}

static struct nbdkit_plugin plugin = {
  .name               = "dmio-leg",
  .longname           = "nbdkit plugin for a leg of a dmio mirror",
  .version            = PACKAGE_VERSION,
  .description        = "serve a file or block device to one mirror at a time",
  .load               = leg_load,
  .cleanup            = leg_cleanup,
  .unload             = leg_unload,
  .config             = leg_config,
  .config_complete    = leg_config_complete,
  .config_help        = OPTIONS_HELP,
  .magic_config_key   = "file",
  .get_ready          = leg_get_ready,
  .after_fork         = leg_after_fork,
  .preconnect         = leg_preconnect,
  .list_exports       = leg_list_exports,
  .open               = leg_open,
  .close              = leg_close,
  .export_description = leg_export_description,
  .get_size           = leg_get_size,
  .block_size         = leg_block_size,
  .can_write          = leg_can_write,
  .can_flush          = leg_can_write,
  .can_trim           = leg_can_punch,
  .can_zero           = leg_can_zero,
  .can_fast_zero      = leg_can_punch,
  .can_fua            = leg_can_fua,
  .can_multi_conn     = leg_can_multi_conn,
  .can_extents        = leg_can_extents,
  .is_rotational      = leg_is_rotational,
  .pread              = leg_pread,
  .pwrite             = leg_pwrite,
  .flush              = leg_flush,
  .trim               = leg_trim,
  .zero               = leg_zero,
  .extents            = leg_extents,
};

/* NBDKIT_REGISTER_PLUGIN defines this function, but no header declares it. */
NBDKIT_DLL_PUBLIC struct nbdkit_plugin *plugin_init (void);
NBDKIT_REGISTER_PLUGIN (plugin)
