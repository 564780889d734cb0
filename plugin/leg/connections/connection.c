/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The export name says what a connection is for. */

#include <config.h>

#include <string.h>

#include "cluster/machine-keys.h"
#include "cluster/survey-format.h"
#include "leg/connections/connection-private.h"

/* Takes TEXT, and returns false if that is NULL. */
static bool
set_answer (struct leg_connection *c, const struct leg_connection_ops *ops, char *text)
{
  if (text == NULL)
    return false;
  c->ops = ops;
  c->answer = g_bytes_new_take (text, strlen (text));
  return true;
}

/*----------------------------------------------------------------------
 * Questions about the machine
 */

static char *
survey (struct leg_connection *c, bool is_read_only)
{
  g_autoptr (GKeyFile) keys = surveyor_survey (c->server->surveyor);

  if (!is_read_only)
    surveyor_test_writes (c->server->surveyor, keys);
  g_key_file_set_boolean (keys, SURVEY_MACHINE, SURVEY_READ_ONLY, is_read_only);

  g_autofree char *text = g_key_file_to_data (keys, NULL, NULL);

  g_key_file_remove_group (keys, SURVEY_MACHINE, NULL);
  c->surveyed = g_key_file_get_groups (keys, NULL);
  return g_strconcat (SURVEY_MAGIC, text, NULL);
}

/* False if NAME is no question. */
static bool
answer_question (struct leg_connection *c, const char *name, bool is_read_only)
{
  const struct leg_server *s = c->server;

  if (strcmp (name, KEYS_EXPORT) == 0) {
    c->can_write = true;
    return set_answer (c, &connection_keys_ops,
                       keys_answer (s->keys, NULL, nbdkit_is_tls () == 1, !is_read_only));
  }
  if (strcmp (name, KEYS_USES) == 0)
    return set_answer (c, &connection_answer_ops, keys_list_uses (s->keys, nbdkit_is_tls () == 1));
  if (strcmp (name, SURVEY_EXPORT) == 0)
    return set_answer (c, &connection_survey_ops, survey (c, is_read_only));
  return set_answer (c, &connection_answer_ops,
                     questions_answer (s->directory, s->surveyor, name, !is_read_only));
}

/*----------------------------------------------------------------------
 * Exports
 */

static bool
find_export (struct leg_connection *c, const char *name)
{
  c->export = c->server->export;
  if (c->server->directory != NULL) {
    c->name = g_strndup (name, strcspn (name, "@"));
    c->export = directory_get (c->server->directory, c->name);
  }
  if (c->export == NULL) {
    nbdkit_debug ("there is no export '%s'", c->name); /* its mirror asks every second */
    return false;
  }
  c->bdev = export_bdev (c->export);
  return true;
}

/* True if NAME ends in WORD, which REPLICA_QUESTION may follow. */
static bool
asks_for (const char *name, const char *word)
{
  g_autofree char *question = g_strconcat (word, REPLICA_QUESTION, NULL);

  return g_str_has_suffix (name, word) || g_str_has_suffix (name, question);
}

/* False if NAME is for the data of the export. */
static bool
answer_about_export (struct leg_connection *c, const char *name, bool is_read_only)
{
  const char *last = strrchr (name, '@');

  if (c->name != NULL && g_str_has_prefix (name + strlen (c->name), FOLDER_EXPORT)) {
    c->ops = &connection_points_ops;
    c->points = points_new (surveyor_accounting (c->server->surveyor), c->name);
    c->can_write = true;
  }
  else if (asks_for (name, REPLICA_RECENT)) {
    c->ops = &connection_answer_ops;
    c->answer = export_list_recent (c->export);
  }
  else if (asks_for (name, REPLICA_DIGESTS)) {
    c->ops =
      strstr (name, REPLICA_WRITTEN) != NULL ? &connection_written_ops : &connection_digests_ops;
    c->only_recent = strstr (name, REPLICA_RECENT) != NULL;
    c->digests_size = digests_size (c->bdev);
    c->most_bytes = DIGESTS_MAX_REQUEST;
  }
  else if (last != NULL)
    set_answer (c, &connection_answer_ops, export_answer (c->export, last, !is_read_only));
  return c->ops != NULL;
}

/* The export name ends in "@TERM", or in "@LABEL@TERM".  False if there is no term. */
static bool
parse_term (const char *text, struct replica_wish *wish, struct term *term)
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

/* A batch names cache ids, and an export without a label tells none. */
static void
offer_batches (struct leg_connection *c, const struct term *term)
{
  struct term_report report;

  export_report (c->export, &report);
  if (c->server->directory == NULL || c->pass == FENCE_NO_PASS || report.mark == 0)
    return;
  c->ops = &connection_batch_ops;
  c->replica = directory_replica (c->server->directory, c->name);
  g_strlcpy (c->owner, term->owner, sizeof c->owner);
}

/* A client without a term cannot flush either: a loss is reported only once, and the mirror has to
 * be the one who hears of it.
 */
static bool
open_data (struct leg_connection *c, const char *name, bool is_read_only)
{
  struct replica_wish wish = { .replica.id = 0 };
  struct replica_mark mark;
  struct term term;

  c->ops = &connection_data_ops;
  c->block_size = c->bdev->block_size;
  c->is_rotational = c->bdev->rotational;
  c->can_write = c->has_term = parse_term (name, &wish, &term) && !is_read_only;
  c->knows_labels = c->knows_labels || wish.replica.id != 0;
  c->is_log = replica_is_log (&wish.replica);
  if (c->has_term && !export_connect (c->export, &wish, &term, &c->pass)) {
    c->pass = FENCE_NO_PASS;
    return false;
  }

  const bool is_member = c->has_term && wish.replica.id != 0;
  const char *marked = is_member ? strstr (name, REPLICA_MARK) : NULL;

  c->can_multi_conn = marked == NULL; /* what needs only one connection is spared the others */
  if (marked != NULL && replica_parse_mark (marked + strlen (REPLICA_MARK), &mark))
    export_set_mark (c->export, c->pass, &mark);
  if (is_member && strstr (name, BATCH_WORD "@") != NULL)
    offer_batches (c, &term);
  return true;
}

bool
leg_connection_open (struct leg_connection *c, const char *name, bool is_read_only)
{
  c->block_size = DM_IO_SECTOR_SIZE;
  c->most_bytes = REQUEST_MAX_SIZE;
  c->knows_labels = g_str_has_suffix (name, REPLICA_QUESTION);
  if (c->server->directory != NULL && answer_question (c, name, is_read_only))
    return true;
  return find_export (c, name) &&
         (answer_about_export (c, name, is_read_only) || open_data (c, name, is_read_only));
}

void
leg_connection_close (const struct leg_connection *c)
{
  if (c->pass != FENCE_NO_PASS)
    fence_disconnect (export_fence (c->export), c->pass);
  if (c->export != NULL && c->server->directory != NULL)
    directory_put (c->server->directory, c->name);
}

void
leg_connection_free (struct leg_connection *c)
{
  g_free (c->name);
  g_clear_pointer (&c->points, points_free);
  g_strfreev (c->surveyed);
  g_clear_pointer (&c->answer, g_bytes_unref);
  g_free (c);
}
