/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/escape.h"
#include "block-device/nbd/nbd-uri.h"
#include "cluster/survey.h"
#include "config/refuse.h"
#include "inspect/inspect.h"

/* The text is read in such steps. */
#define STEP_SECTORS 128
#define STRIDE_SECTORS (SURVEY_STRIDE / DM_IO_SECTOR_SIZE)

/* Between two surveys, while a test write is pending. */
#define PAUSE_USEC (G_USEC_PER_SEC / 4)

static void
free_replica (void *data)
{
  struct survey_replica *r = data;

  if (r->description != NULL)
    log_description_clear (r->description);
  g_free (r->description);
  g_hash_table_unref (r->notes);
  g_free (r->name);
  g_free (r);
}

static struct survey *
new_survey (void)
{
  struct survey *s = g_new0 (struct survey, 1);

  s->replicas = g_ptr_array_new_with_free_func (free_replica);
  s->reserved = g_hash_table_new_full (g_str_hash, g_str_equal, g_free, g_free);
  s->tombstones = g_hash_table_new_full (g_str_hash, g_str_equal, g_free, g_free);
  return s;
}

void
survey_free (struct survey *s)
{
  if (s == NULL)
    return;
  g_ptr_array_unref (s->replicas);
  g_hash_table_unref (s->reserved);
  g_hash_table_unref (s->tombstones);
  g_free (s->id);
  g_free (s->version);
  g_free (s->host);
  g_free (s->boot);
  g_free (s->process);
  g_free (s->zone);
  g_strfreev (s->announcements);
  g_free (s->write_error);
  g_free (s);
}

/* NAME may also be that of one of its exports. */
static struct survey_replica *
add_replica (struct survey *s, const char *name)
{
  struct survey_replica *r = g_new0 (struct survey_replica, 1);

  r->name = g_strndup (name, replica_name_length (name));
  r->notes = g_hash_table_new_full (g_str_hash, g_str_equal, g_free, g_free);
  g_ptr_array_add (s->replicas, r);
  return r;
}

/* False if the log cannot be read. */
static bool
describe_log (struct survey_replica *r, const struct io_region *region)
{
  g_autofree struct log_description *d = g_new (struct log_description, 1);
  g_autofree char *why = NULL;

  if (!log_describe_voter (region, d, &r->head, &why))
    return !d->is_unreadable;
  r->description = g_steal_pointer (&d);
  return true;
}

/*----------------------------------------------------------------------
 * Leg servers that know the survey
 */

/* NULL if BDEV is no survey, or cannot be read. */
static GKeyFile *
read_keys (struct block_device *bdev)
{
  const size_t step = (size_t)STEP_SECTORS * DM_IO_SECTOR_SIZE, magic = strlen (SURVEY_MAGIC);
  g_autoptr (GString) text = g_string_new (NULL);
  g_autoptr (GKeyFile) keys = g_key_file_new ();

  if (bdev->leg_server != NULL || !bdev->read_only || dm_bdev_sectors (bdev) < STRIDE_SECTORS)
    return NULL;
  for (sector_t at = 0; at < STRIDE_SECTORS && text->len == at * DM_IO_SECTOR_SIZE;
       at += STEP_SECTORS) {
    const size_t before = text->len;
    char *const data = g_string_set_size (text, before + step)->str + before;

    if (dm_io_sync_vm (1, &(struct io_region){ bdev, at, STEP_SECTORS }, READ, data, NULL) != 0)
      return NULL;
    g_string_truncate (text, before + strnlen (data, step));
    if (!g_str_has_prefix (text->str, SURVEY_MAGIC))
      return NULL;
  }
  if (!g_key_file_load_from_data (keys, text->str + magic, text->len - magic, G_KEY_FILE_NONE,
                                  NULL))
    return NULL;
  return g_steal_pointer (&keys);
}

/* Put the values of GROUP whose keys begin with PREFIX into TEXTS, by the rest of their keys. */
static void
parse_texts (GHashTable *texts, GKeyFile *keys, const char *group, const char *prefix)
{
  g_auto (GStrv) names = g_key_file_get_keys (keys, group, NULL, NULL);

  for (char **key = names; key != NULL && *key != NULL; key++) {
    char *text =
      g_str_has_prefix (*key, prefix) ? g_key_file_get_string (keys, group, *key, NULL) : NULL;

    if (text != NULL)
      g_hash_table_insert (texts, g_strdup (*key + strlen (prefix)), text);
  }
}

static void
parse_replica (struct survey_replica *r, GKeyFile *keys)
{
  r->hangs = g_key_file_get_boolean (keys, r->name, SURVEY_HANGS, NULL);
  r->leg = survey_parse_export (keys, r->name, SURVEY_LEG);
  r->log = survey_parse_export (keys, r->name, SURVEY_LOG);
  parse_texts (r->notes, keys, r->name, SURVEY_NOTE);
}

/* The text goes to terminals and into files, so it may have only the characters of ids and
 * versions.
 */
static char *
get_word (GKeyFile *keys, const char *key)
{
  char *text = g_key_file_get_string (keys, SURVEY_MACHINE, key, NULL);

  return text != NULL ? g_strcanon (text, G_CSET_a_2_z G_CSET_A_2_Z G_CSET_DIGITS ".-+~", '_') :
                        NULL;
}

static bool
is_write_pending (GKeyFile *keys)
{
  return keys != NULL && g_key_file_get_boolean (keys, SURVEY_MACHINE, SURVEY_WRITE_PENDING, NULL);
}

/* An earlier leg server makes no test write, and so tells no error. */
static char *
parse_write_error (const struct survey *s, GKeyFile *keys)
{
  g_autofree char *text = g_key_file_get_string (keys, SURVEY_MACHINE, SURVEY_WRITE_ERROR, NULL);

  if (s->is_read_only)
    return g_strdup ("its leg server is read-only");
  if (is_write_pending (keys))
    return g_strdup ("a write has not ended in time");
  return text != NULL ? escape_line (text) : NULL;
}

/* A log that cannot be read counts as a hang.  False if the machine itself has fallen silent. */
static bool
read_log (struct survey_replica *r, struct block_device *bdev, sector_t at, unsigned int timeout)
{
  const sector_t sectors = MIN (r->log.size / DM_IO_SECTOR_SIZE, STRIDE_SECTORS);
  const uint64_t began = clock_now ();

  if (sectors == 0 || at + STRIDE_SECTORS > dm_bdev_sectors (bdev) ||
      describe_log (r, &(struct io_region){ bdev, at, sectors }))
    return true;
  r->hangs = true;
  r->leg = r->log = (struct survey_export){ .size = 0 };
  return timeout == 0 || clock_now () - began < timeout * NSEC_PER_SEC;
}

/* NULL if the machine falls silent. */
static struct survey *
parse (GKeyFile *keys, struct block_device *bdev, unsigned int timeout)
{
  g_auto (GStrv) groups = g_key_file_get_groups (keys, NULL);
  struct survey *s = new_survey ();
  sector_t at = 0;

  s->id = get_word (keys, SURVEY_ID);
  s->version = get_word (keys, SURVEY_VERSION);
  s->host = get_word (keys, SURVEY_HOST);
  s->boot = get_word (keys, SURVEY_BOOT);
  s->process = get_word (keys, SURVEY_PROCESS);
  s->is_read_only = g_key_file_get_boolean (keys, SURVEY_MACHINE, SURVEY_READ_ONLY, NULL);
  s->write_error = parse_write_error (s, keys);
  s->cannot_store = s->write_error != NULL;
  s->zone = get_word (keys, SURVEY_ZONE);
  s->announcements = g_key_file_get_string_list (keys, SURVEY_MACHINE, SURVEY_AWAY, NULL, NULL);
  s->is_drained = g_key_file_get_boolean (keys, SURVEY_MACHINE, SURVEY_DRAINED, NULL);
  s->capacity = g_key_file_get_uint64 (keys, SURVEY_MACHINE, SURVEY_CAPACITY, NULL);
  s->free = g_key_file_get_uint64 (keys, SURVEY_MACHINE, SURVEY_FREE, NULL);
  s->promised = g_key_file_get_uint64 (keys, SURVEY_MACHINE, SURVEY_PROMISED, NULL);
  s->device = g_key_file_get_uint64 (keys, SURVEY_MACHINE, SURVEY_DEVICE, NULL);
  s->can_clone = g_key_file_get_boolean (keys, SURVEY_MACHINE, SURVEY_CLONES, NULL);
  parse_texts (s->reserved, keys, SURVEY_MACHINE, SURVEY_RESERVED);
  s->max_replicas = g_key_file_get_uint64 (keys, SURVEY_MACHINE, SURVEY_MAX_REPLICAS, NULL);
  s->max_size = g_key_file_get_uint64 (keys, SURVEY_MACHINE, SURVEY_MAX_SIZE, NULL);
  parse_texts (s->tombstones, keys, SURVEY_MACHINE, SURVEY_TOMBSTONE);
  for (char **group = groups; *group != NULL; group++) {
    if (replica_name_length (*group) != strlen (*group))
      continue;

    struct survey_replica *r = add_replica (s, *group);
    at += STRIDE_SECTORS;
    parse_replica (r, keys);
    r->cannot_store =
      s->cannot_store || g_key_file_has_key (keys, *group, SURVEY_WRITE_ERROR, NULL);
    if (!read_log (r, bdev, at, timeout)) {
      survey_free (s);
      return NULL;
    }
  }
  return s;
}

/*----------------------------------------------------------------------
 * Earlier leg servers
 */

/* False if it does not answer. */
static bool
ask_export (struct survey_replica *r, const char *address, const char *name, unsigned int timeout)
{
  g_autofree char *export = g_strconcat (name, REPLICA_QUESTION, NULL);
  g_autofree char *uri = nbdev_uri_with_suffix (address, export);
  struct block_device *bdev =
    inspect_open_with (uri, (struct dm_bdev_options){ .timeout = timeout }, NULL);
  const bool is_log = g_str_has_suffix (name, REPLICA_LOG);

  if (bdev == NULL) {
    r->hangs = errno == ETIMEDOUT;
    return !r->hangs;
  }
  *(is_log ? &r->log : &r->leg) = (struct survey_export){
    .size = bdev_size (bdev),
    .report = bdev->leg_server != NULL ? *bdev->leg_server : (struct term_report){ .mark = 0 }
  };
  if (is_log)
    describe_log (r, &(struct io_region){ bdev, 0, dm_bdev_sectors (bdev) });
  dm_bdev_close (bdev);
  return true;
}

/* Such a server answers nobody while one of its replicas hangs. */
static struct survey *
ask_each_export (const char *address, unsigned int timeout, struct machine_error *error)
{
  g_auto (GStrv) lines =
    machine_list (&(struct machine){ .address = (char *)address }, timeout, error);
  struct survey *s = lines != NULL ? new_survey () : NULL;
  struct survey_replica *r = NULL;
  bool answers = true;

  for (char **line = lines; line != NULL && *line != NULL; line++) {
    g_autofree char *name = g_strndup (*line, strcspn (*line, " "));
    const size_t n = replica_name_length (name);

    if (n == 0 || (strcmp (name + n, REPLICA_LEG) != 0 && strcmp (name + n, REPLICA_LOG) != 0))
      continue;
    if (r == NULL || strlen (r->name) != n || strncmp (r->name, name, n) != 0)
      r = add_replica (s, name);
    answers = answers && ask_export (r, address, name, timeout);
    r->hangs = !answers;
  }
  return s;
}

/* A busy disk gets up to TIMEOUT for its test write.  So does another thread that has the same
 * survey open, as a process can open an export only once.  *BDEV is to be closed.
 */
static GKeyFile *
open_survey (const char *address, unsigned int timeout, struct block_device **bdev, bool *is_silent)
{
  g_autofree char *uri = nbdev_uri_with_suffix (address, SURVEY_EXPORT);
  const uint64_t last_try = clock_now () + (MAX (timeout, 1) - 1) * NSEC_PER_SEC;

  for (;; g_usleep (PAUSE_USEC)) {
    *bdev = inspect_open_with (uri, (struct dm_bdev_options){ .timeout = timeout }, NULL);

    const bool is_taken = *bdev == NULL && errno == EBUSY;
    *is_silent = is_taken || (*bdev == NULL && errno == ETIMEDOUT);

    g_autoptr (GKeyFile) keys = *bdev != NULL ? read_keys (*bdev) : NULL;
    if (!(is_taken || is_write_pending (keys)) || clock_now () >= last_try)
      return g_steal_pointer (&keys);
    dm_bdev_close (*bdev);
  }
}

/* NULL, with *IS_SILENT false, if the machine is down or has no such export. */
static struct survey *
ask_at_once (const char *address, unsigned int timeout, bool *is_silent)
{
  struct block_device *bdev;
  g_autoptr (GKeyFile) keys = open_survey (address, timeout, &bdev, is_silent);
  struct survey *s = keys != NULL ? parse (keys, bdev, timeout) : NULL;

  dm_bdev_close (bdev);
  *is_silent |= keys != NULL;
  return s;
}

/* A leg server that has just started is no earlier release, although only the second way works. */
static struct survey *
ask_earlier_release (const char *address, unsigned int timeout, struct machine_error *error)
{
  struct survey *earlier = ask_each_export (address, timeout, error);
  bool is_silent;
  struct survey *s = earlier != NULL ? ask_at_once (address, timeout, &is_silent) : NULL;

  if (s == NULL)
    return earlier;
  survey_free (earlier);
  return s;
}

struct survey *
survey_take (const char *address, unsigned int timeout, struct machine_error *error)
{
  bool is_silent;
  struct survey *s = ask_at_once (address, timeout, &is_silent);

  if (s == NULL && !is_silent)
    return ask_earlier_release (address, timeout, error);
  if (s == NULL) {
    error->code = MACHINE_SILENT;
    refuse (&error->text, "%s: does not answer within %u s", address, timeout);
  }
  return s;
}

bool
survey_set_drained (const char *address, bool is_drained, unsigned int timeout,
                    struct machine_error *error)
{
  g_autofree char *answer = machine_ask_uri (
    address, is_drained ? SURVEY_SET_DRAINED "yes" : SURVEY_SET_DRAINED "no", timeout, error);

  return answer != NULL;
}

const char *
survey_zone (const struct survey *s)
{
  return s->zone ?: s->host;
}

const struct survey_replica *
survey_find (const struct survey *s, const char *name)
{
  for (unsigned int i = 0; i < s->replicas->len; i++) {
    const struct survey_replica *r = s->replicas->pdata[i];

    if (strcmp (r->name, name) == 0)
      return r;
  }
  return NULL;
}

const char *
survey_uuid (const struct survey_replica *r)
{
  const struct replica *label =
    r->log.report.replica.id != 0 ? &r->log.report.replica : &r->leg.report.replica;

  if (label->id != 0)
    return label->use + strlen ("leg=");
  return r->description != NULL ? r->description->uuid : NULL;
}

const char *
survey_own_place (const struct survey_replica *r)
{
  const struct log_description *d = r->description;

  return d != NULL && d->copy >= 0 && d->copy < (int)DM_IO_MAX_REGIONS ? d->places[d->copy] : NULL;
}
