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

#include <inttypes.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>

#include <glib.h>

#include "base/clock.h"
#include "base/failure-log.h"
#include "base/worker.h"
#include "block-device/nbd/key-file.h"
#include "cluster/machine-keys.h"
#include "cluster/survey-format.h"
#include "leg/keys.h"
#include "leg/metrics.h"
#include "leg/points.h"
#include "leg/questions.h"
#include "request/listener.h"
#include "request/reply.h"
#include "request/request.h"
#include "text/log.h"

/* Each connection has one thread; a mirror makes several connections.  With AES, GnuTLS changes the keys after 2^24
 * records, which breaks a session in which one thread sends while another receives.  And nbdkit 1.32.4 to 1.33.9 aborts
 * if a client hangs up while several threads answer it, as an old server does when another takes over.
 */
#define THREAD_MODEL NBDKIT_THREAD_MODEL_SERIALIZE_REQUESTS

#define ANSWER_DESCRIPTION "the answer of a leg server"

/* A connection.  It has an export, or an answer. */
struct client {
  struct export *export;
  struct block_device *bdev;    /* of that */
  char *name;                   /* of that, with dir= */
  GBytes *answer;
  struct points *points;        /* if it is for the restore points of the export */
  char **surveyed;              /* the replicas whose logs follow the answer: see cluster/survey-format.h */
  bool is_keys;                 /* the answer is that of KEYS_EXPORT */
  bool has_term;                /* else it can only read, and needs no pass */
  bool knows_labels;
  bool is_log;                  /* so nobody will ask what it has written */
  bool is_digests, is_recent, is_written, is_mark; /* see replica.h */
  uint64_t digests_size;        /* as the client was told; the leg may have been enlarged since */
  fence_pass pass;
};

static struct {
  struct options options;
  struct export *export;        /* without dir= */
  struct directory *directory;  /* with it */
  struct surveyor *surveyor;
  struct keys *keys;            /* with key-file= */
  struct exporter *exporter;    /* with metrics= */
  struct ratelimit *failures;

  /* .unload frees the clients that were still connected: nbdkit does not call .close for them. */
  pthread_mutex_t lock;         /* owns the set; a leaf */
  GHashTable *clients;
} leg = { .lock = PTHREAD_MUTEX_INITIALIZER };

/*----------------------------------------------------------------------
 * The start and the end
 */

static void
free_client (void *data)
{
  struct client *client = data;

  g_free (client->name);
  g_clear_pointer (&client->points, points_free);
  g_strfreev (client->surveyed);
  g_clear_pointer (&client->answer, g_bytes_unref);
  g_free (client);
}

static void
leg_load (void)
{
  log_route ();
  unaligned_begin ();
  request_ignore_file_size_signal ();
  request_serve_writeback ();
  request_tune_malloc ();
  leg.clients = g_hash_table_new_full (NULL, NULL, free_client, NULL);
}

static void
leg_cleanup (void)
{
  if (leg.export != NULL)
    export_seal (leg.export);
  g_clear_pointer (&leg.exporter, exporter_free);
  g_clear_pointer (&leg.surveyor, surveyor_free);
  directory_seal (leg.directory);
}

static void
leg_unload (void)
{
  g_clear_pointer (&leg.failures, ratelimit_free);
  export_close (leg.export);
  exporter_free (leg.exporter);
  surveyor_free (leg.surveyor);
  directory_close (leg.directory);
  keys_close (leg.keys);
  unaligned_end ();
  g_hash_table_destroy (leg.clients);
  options_clear (&leg.options);
  log_unroute ();
}

static int
leg_config (const char *key, const char *value)
{
  return options_set (&leg.options, key, value) ? 0 : -1;
}

static int
leg_config_complete (void)
{
  return options_complete (&leg.options) ? 0 : -1;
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
  const struct options *o = &leg.options;

  leg.failures = failure_log_new ();
  if (o->key_file != NULL && (leg.keys = keys_open (o->key_file)) == NULL)
    return -1;
  if (o->metrics != NULL && (leg.exporter = metrics_listen (o->metrics)) == NULL)
    return -1;
  if (o->dir.path != NULL) {
    allow_many_files ();
    leg.directory = directory_open (&o->dir);
    leg.surveyor = leg.directory != NULL ? surveyor_new (leg.directory) : NULL;
    return leg.directory != NULL ? 0 : -1;
  }
  leg.export = export_open (o->file, o->terms, o->dir.direct);
  if (leg.export == NULL)
    return -1;
  bdev_quiesce (export_bdev (leg.export));
  workers_quiesce ();
  return 0;
}

static int
leg_after_fork (void)
{
  listener_keep_alive ();
  if (leg.directory != NULL)
    request_check_writeback ();
  return leg.exporter == NULL || metrics_serve (leg.exporter, leg.surveyor) ? 0 : -1;
}

/*----------------------------------------------------------------------
 * Connections
 */

/* GnuTLS is about to read the key file, and refuses what editors add.  It may find a key even if this fails. */
static int
leg_preconnect (int readonly)
{
  g_autofree char *why = NULL;

  if (leg.options.key_file != NULL && !key_file_tidy (leg.options.key_file, &why) &&
      ratelimit_pass (leg.failures, &(struct ratelimit_message) { "keys", .text = why, .level = G_LOG_LEVEL_WARNING },
                      clock_now ()))
    g_warning ("%s", why);
  return 0;
}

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

/* TEXT follows REPLICA_MARK. */
static void
set_mark (const struct client *client, const char *text)
{
  struct replica_mark mark;

  if (replica_parse_mark (text, &mark))
    export_set_mark (client->export, client->pass, &mark);
}

/* False after an error. */
static bool
connect_client (struct client *client, const char *name, bool readonly)
{
  const char *mark = strstr (name, REPLICA_MARK);
  struct replica_wish wish = { .replica.id = 0 };
  struct term term;
  char *answer;

  client->export = leg.export;
  if (leg.directory != NULL) {
    client->name = g_strndup (name, strcspn (name, "@"));
    client->export = directory_get (leg.directory, client->name);
  }
  if (client->export == NULL) {
    nbdkit_debug ("there is no export '%s'", client->name); /* its mirror asks every second */
    return false;
  }

  client->bdev = export_bdev (client->export);
  if (leg.directory != NULL && g_str_has_prefix (name + strlen (client->name), FOLDER_EXPORT)) {
    client->points = points_new (surveyor_accounting (leg.surveyor), client->name);
    return true;
  }
  answer = export_answer (client->export, strrchr (name, '@') ?: "", !readonly);
  if (answer != NULL) {
    client->answer = g_bytes_new_take (answer, strlen (answer));
    return true;
  }
  client->is_digests = g_str_has_suffix (name, REPLICA_DIGESTS) ||
    g_str_has_suffix (name, REPLICA_DIGESTS REPLICA_QUESTION);
  client->is_recent = strstr (name, REPLICA_RECENT) != NULL;
  client->is_written = strstr (name, REPLICA_WRITTEN) != NULL;
  if (g_str_has_suffix (name, REPLICA_RECENT) || g_str_has_suffix (name, REPLICA_RECENT REPLICA_QUESTION)) {
    client->answer = export_list_recent (client->export);
    return true;
  }
  client->has_term = parse_export_name (name, &wish, &term) && !readonly;
  client->knows_labels = wish.replica.id != 0 || g_str_has_suffix (name, REPLICA_QUESTION);
  client->is_log = replica_is_log (&wish.replica);
  client->is_mark = mark != NULL && client->has_term && wish.replica.id != 0;
  if (client->has_term && !export_connect (client->export, &wish, &term, &client->pass)) {
    client->pass = FENCE_NO_PASS;
    return false;
  }
  if (client->is_mark)
    set_mark (client, mark + strlen (REPLICA_MARK));
  return true;
}

static void
leg_close (void *handle)
{
  const struct client *client = handle;

  if (client->pass != FENCE_NO_PASS)
    fence_disconnect (export_fence (client->export), client->pass);
  if (client->export != NULL && leg.directory != NULL)
    directory_put (leg.directory, client->name);
  pthread_mutex_lock (&leg.lock);
  g_hash_table_remove (leg.clients, handle);
  pthread_mutex_unlock (&leg.lock);
  malloc_trim (0);
}

/* The answer if NAME is a question; else NULL. */
static char *
answer_question (struct client *client, const char *name, bool readonly)
{
  g_autoptr (GKeyFile) keys = NULL;
  g_autofree char *text = NULL;

  if (leg.directory == NULL)
    return NULL;
  if (strcmp (name, KEYS_EXPORT) == 0) {
    client->is_keys = true;
    return keys_answer (leg.keys, NULL, nbdkit_is_tls () == 1, !readonly);
  }
  if (strcmp (name, KEYS_USES) == 0)
    return keys_list_uses (leg.keys, nbdkit_is_tls () == 1);
  if (strcmp (name, SURVEY_EXPORT) != 0)
    return questions_answer (leg.directory, leg.surveyor, name, !readonly);
  keys = surveyor_survey (leg.surveyor);
  if (!readonly)
    surveyor_test_writes (leg.surveyor, keys);
  g_key_file_set_boolean (keys, SURVEY_MACHINE, SURVEY_READ_ONLY, readonly);
  text = g_key_file_to_data (keys, NULL, NULL);
  g_key_file_remove_group (keys, SURVEY_MACHINE, NULL);
  client->surveyed = g_key_file_get_groups (keys, NULL);
  return g_strconcat (SURVEY_MAGIC, text, NULL);
}

static void *
leg_open (int readonly)
{
  const char *name = nbdkit_export_name ();
  struct client *client;
  char *answer;

  if (name == NULL || !options_admit (&leg.options))
    return NULL;
  client = g_new0 (struct client, 1);
  pthread_mutex_lock (&leg.lock);
  g_hash_table_add (leg.clients, client);
  pthread_mutex_unlock (&leg.lock);

  answer = answer_question (client, name, readonly);
  client->answer = answer != NULL ? g_bytes_new_take (answer, strlen (answer)) : NULL;
  if (client->answer != NULL || connect_client (client, name, readonly))
    return client;
  leg_close (client);
  return NULL;
}

static int
leg_list_exports (int readonly, int is_tls, struct nbdkit_exports *exports)
{
  g_autoptr (GPtrArray) names = NULL;
  int r = 0;

  if (leg.directory == NULL)
    return nbdkit_use_default_export (exports);
  if (!options_admit (&leg.options))
    return -1;
  names = questions_exports (leg.surveyor);
  for (unsigned int i = 0; i < names->len && r == 0; i++)
    r = nbdkit_add_export (exports, names->pdata[i], NULL);
  return r;
}

static const char *
leg_export_description (void *handle)
{
  const struct client *client = handle;
  g_autofree char *text = NULL;
  struct term_report report;

  if (client->answer != NULL || client->points != NULL)
    return ANSWER_DESCRIPTION;
  export_report (client->export, &report);
  if (!client->knows_labels)
    report.replica.id = report.mark = 0;
  else if (!client->has_term)
    report.space = leg.surveyor != NULL ? accounting_space (surveyor_accounting (leg.surveyor), client->bdev) :
      bdev_space (client->bdev);
  text = term_describe (&report);
  return nbdkit_strdup_intern (text);
}

/* Is it for the data of an export? */
static bool
is_plain (const struct client *client)
{
  return client->answer == NULL && client->points == NULL && !client->is_digests;
}

static unsigned int
block_size_of (const struct client *client)
{
  return is_plain (client) ? client->bdev->block_size : DM_IO_SECTOR_SIZE;
}

static int64_t
leg_get_size (void *handle)
{
  struct client *client = handle;

  if (client->is_keys)
    return KEYS_BYTES;
  if (client->points != NULL)
    return POINTS_BYTES;
  if (client->surveyed != NULL)
    return (g_strv_length (client->surveyed) + 1) * SURVEY_STRIDE;
  if (client->answer != NULL)
    return (g_bytes_get_size (client->answer) / DM_IO_SECTOR_SIZE + 1) * DM_IO_SECTOR_SIZE;
  if (client->is_digests && client->digests_size == 0)
    client->digests_size = digests_size (client->bdev);
  if (client->is_digests)
    return client->digests_size;
  return bdev_size (client->bdev) - bdev_size (client->bdev) % client->bdev->block_size;
}

static int
leg_block_size (void *handle, uint32_t *minimum, uint32_t *preferred, uint32_t *maximum)
{
  *minimum = block_size_of (handle);
  *preferred = DM_IO_PAGE_SIZE;
  *maximum = ((const struct client *) handle)->is_digests ? DIGESTS_MAX_REQUEST : REQUEST_MAX_SIZE;
  return 0;
}

/* Others cannot flush either: a loss is reported only once, and the mirror has to be the one who hears of it. */
static int
leg_can_write (void *handle)
{
  const struct client *client = handle;

  return client->has_term || client->is_keys || client->points != NULL;
}

static int
leg_can_zero (void *handle)
{
  return is_plain (handle);
}

static int
leg_can_punch (void *handle)
{
  return is_plain (handle) && bdev_can_punch (((const struct client *) handle)->bdev);
}

/* By a flush, as the device would do it: so leg_flush sees each loss. */
static int
leg_can_fua (void *handle)
{
  return NBDKIT_FUA_EMULATE;
}

/* What needs only one connection is spared the others. */
static int
leg_can_multi_conn (void *handle)
{
  return is_plain (handle) && !((const struct client *) handle)->is_mark;
}

static int
leg_can_extents (void *handle)
{
  return is_plain (handle);
}

static int
leg_is_rotational (void *handle)
{
  return is_plain (handle) && ((const struct client *) handle)->bdev->rotational;
}

/*----------------------------------------------------------------------
 * Requests
 */

static void
end (const struct client *client)
{
  if (client->has_term)
    fence_leave (export_fence (client->export));
}

/* False after an error has been set; else end has to follow. */
static bool
begin (const struct client *client, const char *op, uint32_t count, uint64_t offset)
{
  if (client->has_term && !fence_enter (export_fence (client->export), client->pass)) {
    nbdkit_set_error (ESHUTDOWN);
    return false;
  }
  if (request_is_aligned (op, count, offset, block_size_of (client)))
    return true;
  end (client);
  return false;
}

/* A replica that was deleted must not pass for a copy.  Flushes look, and the probes of an idle mirror. */
static bool
is_gone (const struct client *client)
{
  if (leg.directory == NULL || bdev_place (client->bdev) == BDEV_IN_PLACE)
    return false;
  report_error ("%s: was deleted or moved while it was in use", client->bdev->name);
  nbdkit_set_error (ESHUTDOWN);
  return true;
}

/* Like other NBD servers this one reports a loss once, with EIO; the mirror then writes again what may be lost. */
static int
run (void *handle, enum dm_io_op op, unsigned int flags, const void *data, uint32_t count, uint64_t offset)
{
  const struct client *client = handle;
  const struct io_region where = { client->bdev, offset / DM_IO_SECTOR_SIZE, count / DM_IO_SECTOR_SIZE };
  struct dm_io_result result = { 0 };
  const struct dm_io_request request = {
    .op = op, .flags = flags, .results = &result,
    .mem = { .type = DM_IO_VM, .length = data != NULL ? count : 0, .ptr.vm = (void *) data },
  };
  const bool is_noted = op != DM_IO_READ && op != DM_IO_FLUSH && !client->is_log;
  int r;

  if (!begin (handle, failure_log_op_name (op), count, offset))
    return -1;
  if (is_noted)
    recent_writes_add (export_recent (client->export), offset, count);
  if (is_noted && op != DM_IO_DISCARD)
    digests_note_write (client->bdev, export_written (client->export), data, count, offset);
  r = dm_io (&request, 1, &where, NULL);
  if (is_noted && (r < 0 || op == DM_IO_DISCARD))
    digests_note_unknown (export_written (client->export), count, offset);
  if (r < 0 && op == DM_IO_FLUSH) {
    export_note_loss (client->export);
    bdev_flush_again (client->bdev);
  }
  end (handle);
  if (r == 0)
    return 0;
  failure_log_add (leg.failures, &(struct failure) {
    .name = client->bdev->name, .op = op, .offset = offset, .length = count, .error = result.error,
    .consequence = "the client is told",
  });
  nbdkit_set_error (op == DM_IO_FLUSH ? EIO : reply_errno (&result, 1));
  return -1;
}

/* To a leg, the file system is full when only keep-free= is left.  Logs are small, and votes must go on. */
static int
run_within_room (struct client *client, enum dm_io_op op, unsigned int flags, const void *data, uint32_t count,
                 uint64_t offset)
{
  struct accounting *accounting;
  int r = -1;

  if (leg.surveyor == NULL || client->is_log)
    return run (client, op, flags, data, count, offset);
  accounting = surveyor_accounting (leg.surveyor);
  if (accounting_begin_write (accounting, client->bdev, count, offset))
    r = run (client, op, flags, data, count, offset);
  else if (begin (client, failure_log_op_name (op), count, offset)) {
    end (client);
    failure_log_add (leg.failures, &(struct failure) {
      .name = client->bdev->name, .op = op, .offset = offset, .length = count, .error = ENOSPC,
      .consequence = "the rest of the file system stays free (keep-free=)",
    });
    nbdkit_set_error (ENOSPC);
  }
  accounting_end_allocation (accounting, count);
  return r;
}

static int
leg_pread (void *handle, void *buf, uint32_t count, uint64_t offset, uint32_t flags)
{
  const struct client *client = handle;
  int err;

  if (is_plain (client))
    return run (handle, DM_IO_READ, 0, buf, count, offset);
  if (client->points != NULL) {
    points_read (client->points, buf, count, offset);
    return 0;
  }
  if (client->surveyed != NULL && offset + count > SURVEY_STRIDE) {
    err = offset % SURVEY_STRIDE + count > SURVEY_STRIDE ? EINVAL :
      surveyor_read_log (leg.surveyor, client->surveyed[offset / SURVEY_STRIDE - 1], buf, count, offset % SURVEY_STRIDE);
    if (err != 0)
      nbdkit_set_error (err);
    return err != 0 ? -1 : 0;
  }
  if (client->answer != NULL) {
    gsize size;
    const char *answer = g_bytes_get_data (client->answer, &size);

    memset (buf, 0, count);
    memcpy (buf, answer + MIN (offset, size), MIN (count, size - MIN (offset, size)));
    return 0;
  }
  if (!request_is_aligned ("read", count, offset, DM_IO_SECTOR_SIZE))
    return -1;
  if (client->is_written)
    err = digests_read_written (export_written (client->export), buf, count, offset);
  else
    err = digests_read (client->bdev, client->digests_size, client->is_recent ? export_recent (client->export) : NULL,
                        buf, count, offset);
  if (err != 0)
    nbdkit_set_error (err);
  return err != 0 ? -1 : 0;
}

/* nbdkit passes on no write of a read-only server. */
static int
take_order (struct client *client, const void *buf, uint32_t count)
{
  g_autofree char *order = g_strndup (buf, MIN (count, DM_IO_SECTOR_SIZE));
  char *answer = keys_answer (leg.keys, order, nbdkit_is_tls () == 1, true);

  g_bytes_unref (client->answer);
  client->answer = g_bytes_new_take (answer, strlen (answer));
  return 0;
}

static int
leg_pwrite (void *handle, const void *buf, uint32_t count, uint64_t offset, uint32_t flags)
{
  const struct client *client = handle;

  if (client->is_keys)
    return take_order (handle, buf, count);
  if (client->points != NULL)
    return points_write (client->points, client->export, buf, count, offset) ? 0 : -1;
  return run_within_room (handle, DM_IO_WRITE, 0, buf, count, offset);
}

static int
leg_flush (void *handle, uint32_t flags)
{
  if (!is_plain (handle))
    return 0;
  return is_gone (handle) ? -1 : run (handle, DM_IO_FLUSH, 0, NULL, 0, 0);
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

  if (!request_zero_flags (flags, leg_can_punch (handle), &io_flags))
    return -1;
  if (!(flags & NBDKIT_FLAG_MAY_TRIM))
    return run_within_room (handle, DM_IO_WRITE_ZEROES, io_flags, NULL, count, offset);
  return run (handle, DM_IO_WRITE_ZEROES, io_flags, NULL, count, offset);
}

static int
leg_extents (void *handle, uint32_t count, uint64_t offset, uint32_t flags, struct nbdkit_extents *extents)
{
  const struct client *client = handle;
  struct bdev_extent extent[REQUEST_MAX_EXTENTS];
  int n;

  if ((offset == 0 && is_gone (client)) || !begin (handle, "block status", count, offset))
    return -1;
  n = bdev_extents (client->bdev, offset, count, extent, flags & NBDKIT_FLAG_REQ_ONE ? 1 : REQUEST_MAX_EXTENTS);
  end (handle);
  if (n > 0 && client->is_log && offset == 0 && count == client->bdev->block_size &&
      mailbox_has_call (export_mailbox (client->export)))
    return nbdkit_add_extent (extents, 0, count, NBDKIT_EXTENT_HOLE); /* see cluster/calls.h */
  if (n > 0)
    return request_add_extents (extents, offset, extent, bdev_round_extents (extent, n, client->bdev->block_size));
  report_error ("%s: block status at offset %" PRIu64 ": %s", client->bdev->name, offset, g_strerror (-n));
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
