/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The plugin dmio-leg: serves one file or block device to a mirror, and obeys labels and terms (admission.h).
 *
 * Threads: as in dmio.c, what .config to .get_ready set does not change while clients are served.
 */

#include <config.h>

#include <inttypes.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include <glib.h>

#include "base/failure-log.h"
#include "base/path.h"
#include "base/worker.h"
#include "leg/admission.h"
#include "request/reply.h"
#include "request/request.h"
#include "text/log.h"
#include "base/value.h"
#include "volume/mounted.h"

/* nbdkit 1.32.4 to 1.33.9 aborts if a client hangs up while several threads answer it.  An old server does just that
 * when another takes over.  So there each connection has one thread; a mirror makes several connections.
 */
#if NBDKIT_VERSION_MAJOR == 1 && NBDKIT_VERSION_MINOR < 34
#define THREAD_MODEL NBDKIT_THREAD_MODEL_SERIALIZE_REQUESTS
#else
#define THREAD_MODEL NBDKIT_THREAD_MODEL_PARALLEL
#endif

#define HELP                                                                              \
  "[file=]PATH    (required) The file or block device.\n"                                 \
  "direct=on|off  Past the page cache or through it; default on for block\n"              \
  "               devices, off for files.\n"                                              \
  "terms=FILE     Where the highest term is kept (default PATH" FENCE_SUFFIX ";\n"        \
  "               required for a block device)."

struct client {
  bool has_term;                /* else it can only read, and needs no pass */
  bool knows_labels;
  fence_pass pass;
};

static struct {
  char *file, *terms;           /* absolute */
  unsigned int direct;          /* DM_BDEV_DIRECT, DM_BDEV_BUFFERED, or 0 */
  struct block_device *bdev;
  struct ratelimit *failures;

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
  leg.clients = g_hash_table_new_full (NULL, NULL, g_free, NULL);
}

static void
leg_cleanup (void)
{
  admission_seal (leg.bdev);
}

static void
leg_unload (void)
{
  g_clear_pointer (&leg.failures, ratelimit_free);
  dm_bdev_close (leg.bdev);
  admission_close ();
  unaligned_end ();
  g_hash_table_destroy (leg.clients);
  g_free (leg.file);
  g_free (leg.terms);
  log_unroute ();
}

static int
set_path (const char *key, const char *value, char **path)
{
  if (*path != NULL) {
    report_error ("%s= is given twice; each file needs a server of its own", key);
    return -1;
  }
  *path = path_absolute (value, NULL);
  return 0;
}

static int
set_terms (const char *value)
{
  if (!value_is_setting (value))
    return set_path ("terms", value, &leg.terms);
  report_error ("terms=%s: this looks like a setting, but the term is always kept; name a file (./%s is one of that "
                "name), or leave out terms= to keep it beside the file that is served", value, value);
  return -1;
}

static int
set_direct (const char *value)
{
  bool on;
  const char *why = value_parse_bool (value, &on);

  if (why != NULL) {
    report_error ("direct=%s: %s", value, why);
    return -1;
  }
  leg.direct = on ? DM_BDEV_DIRECT : DM_BDEV_BUFFERED;
  return 0;
}

static int
leg_config (const char *key, const char *value)
{
  if (value_is (key, "file"))
    return set_path ("file", value, &leg.file);
  if (value_is (key, "terms"))
    return set_terms (value);
  if (value_is (key, "direct"))
    return set_direct (value);
  report_error ("unknown parameter '%s'; known are file=PATH, direct=on|off and terms=FILE", key);
  return -1;
}

static int
leg_config_complete (void)
{
  if (leg.file != NULL)
    return 0;
  report_error ("no file was given; name a file or block device, for example: nbdkit dmio-leg a.img");
  return -1;
}

static bool
open_device (void)
{
  const struct dm_bdev_options options = { .flags = leg.direct };
  char *error = NULL;

  leg.bdev = dm_bdev_open (leg.file, &options, &error);
  if (leg.bdev == NULL)
    report_error ("%s", error != NULL ? error : strerror (errno));
  else if (leg.bdev->read_only)
    report_error ("%s: cannot be written; make it writable for the user of this process", leg.file);
  free (error);
  return leg.bdev != NULL && !leg.bdev->read_only;
}

/* The mirror cannot see this from its end of the connection. */
static bool
is_unused (void)
{
  g_autofree char *idle = NULL;
  g_autofree char *how = mounted_how_path (leg.file, 0, bdev_size (leg.bdev), &idle);

  if (how != NULL)
    report_error ("%s: %s; end that first, or name another", leg.file, how);
  return how == NULL;
}

/* Beside the file itself, so that all of its names lead to the same term.  What is beside a device is gone at a reboot.
 */
static bool
open_terms (void)
{
  g_autofree char *real = NULL;
  struct stat st;

  if (leg.terms == NULL) {
    real = realpath (leg.file, NULL);
    if (real == NULL || stat (real, &st) == -1 || !S_ISREG (st.st_mode)) {
      report_error ("%s: is no regular file, so its term cannot be kept beside it; say terms=FILE, on a disk of this "
                    "machine", leg.file);
      return false;
    }
    leg.terms = g_strconcat (real, FENCE_SUFFIX, NULL);
  }
  return admission_open (leg.terms, leg.file, leg.bdev);
}

/* The device is locked first: that keeps a second server from the file of the term, too. */
static int
leg_get_ready (void)
{
  if (!open_device () || !is_unused () || !open_terms ())
    return -1;
  leg.failures = failure_log_new ();
  bdev_quiesce (leg.bdev);
  workers_quiesce ();
  return 0;
}

/*----------------------------------------------------------------------
 * Connections
 */

/* The export name ends in "@TERM", or in "@LABEL@TERM".  False if there is no term. */
static bool
parse_export_name (const char *text, struct replica_wish *wish, struct term *term)
{
  g_autofree char *name = g_strdup (text);
  char *at = strrchr (name, '@');

  if (at == NULL || !term_parse (at + 1, term) || term->number == 0)
    return false;
  *at = '\0';
  at = strrchr (name, '@');
  if (at != NULL)
    replica_parse (at + 1, wish);
  return true;
}

static void *
leg_open (int readonly)
{
  g_autofree struct client *client = g_new0 (struct client, 1);
  const char *name = nbdkit_export_name ();
  struct replica_wish wish = { .replica.id = 0 };
  struct term term;

  if (name == NULL)
    return NULL;
  client->has_term = parse_export_name (name, &wish, &term) && !readonly;
  client->knows_labels = wish.replica.id != 0 || g_str_has_suffix (name, REPLICA_QUESTION);
  if (client->has_term && !admission_connect (&wish, &term, &client->pass))
    return NULL;
  pthread_mutex_lock (&leg.lock);
  g_hash_table_add (leg.clients, client);
  pthread_mutex_unlock (&leg.lock);
  return g_steal_pointer (&client);
}

static void
leg_close (void *handle)
{
  const struct client *client = handle;

  if (client->pass != FENCE_NO_PASS)
    fence_disconnect (client->pass);
  pthread_mutex_lock (&leg.lock);
  g_hash_table_remove (leg.clients, handle);
  pthread_mutex_unlock (&leg.lock);
}

static const char *
leg_export_description (void *handle)
{
  g_autofree char *text = NULL;
  struct term_report report;

  admission_report (&report);
  if (!((const struct client *) handle)->knows_labels)
    report.replica.id = 0;
  text = term_describe (&report);
  return nbdkit_strdup_intern (text);
}

static int64_t
leg_get_size (void *handle)
{
  return bdev_size (leg.bdev) - bdev_size (leg.bdev) % leg.bdev->block_size;
}

static int
leg_block_size (void *handle, uint32_t *minimum, uint32_t *preferred, uint32_t *maximum)
{
  *minimum = leg.bdev->block_size;
  *preferred = DM_IO_PAGE_SIZE;
  *maximum = REQUEST_MAX_SIZE;
  return 0;
}

/* Others cannot flush either: a loss is reported only once, and the mirror has to be the one who hears of it. */
static int
leg_has_term (void *handle)
{
  return ((const struct client *) handle)->has_term;
}

static int
leg_can_punch (void *handle)
{
  return bdev_can_punch (leg.bdev);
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
  return 1;
}

static int
leg_is_rotational (void *handle)
{
  return leg.bdev->rotational;
}

/*----------------------------------------------------------------------
 * Requests
 */

static void
end (const struct client *client)
{
  if (client->has_term)
    fence_leave ();
}

/* False after an error has been set; else end has to follow. */
static bool
begin (const struct client *client, const char *op, uint32_t count, uint64_t offset)
{
  if (client->has_term && !fence_enter (client->pass)) {
    nbdkit_set_error (ESHUTDOWN);
    return false;
  }
  if (request_is_aligned (op, count, offset, leg.bdev->block_size))
    return true;
  end (client);
  return false;
}

/* Like other NBD servers this one reports a loss once, with EIO; the mirror then writes again what may be lost. */
static int
run (void *handle, enum dm_io_op op, unsigned int flags, const void *data, uint32_t count, uint64_t offset)
{
  const struct io_region where = { leg.bdev, offset / DM_IO_SECTOR_SIZE, count / DM_IO_SECTOR_SIZE };
  struct dm_io_result result = { 0 };
  const struct dm_io_request request = {
    .op = op, .flags = flags, .results = &result,
    .mem = { .type = DM_IO_VM, .length = data != NULL ? count : 0, .ptr.vm = (void *) data },
  };
  int r;

  if (!begin (handle, failure_log_op_name (op), count, offset))
    return -1;
  r = dm_io (&request, 1, &where, NULL);
  if (r < 0 && op == DM_IO_FLUSH)
    bdev_flush_again (leg.bdev);
  end (handle);
  if (r == 0)
    return 0;
  failure_log_add (leg.failures, &(struct failure) {
    .name = leg.file, .op = op, .offset = offset, .length = count, .error = result.error,
    .consequence = "the client is told",
  });
  nbdkit_set_error (op == DM_IO_FLUSH ? EIO : reply_errno (&result, 1));
  return -1;
}

static int
leg_pread (void *handle, void *buf, uint32_t count, uint64_t offset, uint32_t flags)
{
  return run (handle, DM_IO_READ, 0, buf, count, offset);
}

static int
leg_pwrite (void *handle, const void *buf, uint32_t count, uint64_t offset, uint32_t flags)
{
  return run (handle, DM_IO_WRITE, 0, buf, count, offset);
}

static int
leg_flush (void *handle, uint32_t flags)
{
  return run (handle, DM_IO_FLUSH, 0, NULL, 0, 0);
}

static int
leg_trim (void *handle, uint32_t count, uint64_t offset, uint32_t flags)
{
  return run (handle, DM_IO_DISCARD, 0, NULL, count, offset);
}

static int
leg_zero (void *handle, uint32_t count, uint64_t offset, uint32_t flags)
{
  unsigned int io_flags;

  if (!request_zero_flags (flags, bdev_can_punch (leg.bdev), &io_flags))
    return -1;
  return run (handle, DM_IO_WRITE_ZEROES, io_flags, NULL, count, offset);
}

static int
leg_extents (void *handle, uint32_t count, uint64_t offset, uint32_t flags, struct nbdkit_extents *extents)
{
  struct bdev_extent extent[REQUEST_MAX_EXTENTS];
  int n;

  if (!begin (handle, "block status", count, offset))
    return -1;
  n = bdev_extents (leg.bdev, offset, count, extent, flags & NBDKIT_FLAG_REQ_ONE ? 1 : REQUEST_MAX_EXTENTS);
  end (handle);
  if (n > 0)
    return request_add_extents (extents, offset, extent, bdev_round_extents (extent, n, leg.bdev->block_size));
  report_error ("%s: block status at offset %" PRIu64 ": %s", leg.file, offset, g_strerror (-n));
  nbdkit_set_error (EIO);
  return -1;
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
  .config_help        = HELP,
  .magic_config_key   = "file",
  .get_ready          = leg_get_ready,
  .open               = leg_open,
  .close              = leg_close,
  .export_description = leg_export_description,
  .get_size           = leg_get_size,
  .block_size         = leg_block_size,
  .can_write          = leg_has_term,
  .can_flush          = leg_has_term,
  .can_trim           = leg_can_punch,
  .can_fast_zero      = leg_can_punch,
  .can_fua            = leg_can_fua,
  .can_multi_conn     = leg_can_multi_conn,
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
