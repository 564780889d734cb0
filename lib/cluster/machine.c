/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <arpa/inet.h>
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/value.h"
#include "block-device/nbd/nbd-uri.h"
#include "cluster/heard-format.h"
#include "cluster/machine.h"
#include "config/owner.h"
#include "inspect/sidecar.h"

/* The log has room for the checksums of a volume that is so many times as large, or has that size.
 */
#define GROWTH 16
#define LEAST_ROOM (UINT64_C (64) << 30)

#define DEFAULT_PORT 10809

#define MAX_ANSWER (UINT64_C (256) << 20)

#define NO_MACHINE "it is no leg server with dir=; start 'nbdkit dmio-leg dir=DIRECTORY' there"
#define TOO_OLD                                                                                    \
  "its leg server is too old for that, or has no dir=; upgrade dmio there, and restart it"

static char *
canonical_host (const char *host)
{
  char text[INET6_ADDRSTRLEN];
  struct in6_addr ip;

  if (inet_pton (AF_INET6, host, &ip) == 1)
    return g_strdup (inet_ntop (AF_INET6, &ip, text, sizeof text));
  return g_ascii_strdown (host, -1);
}

char *
machine_canonical (const char *address)
{
  g_autofree char *scheme = NULL, *user = NULL, *host = NULL, *query = NULL;
  int port;

  if (!g_uri_split (address, G_URI_FLAGS_ENCODED, &scheme, &user, &host, &port, NULL, &query, NULL,
                    NULL) ||
      host == NULL)
    return g_strdup (address);

  g_autofree char *name = canonical_host (host);
  return g_uri_join (G_URI_FLAGS_ENCODED, scheme, user, name, port != DEFAULT_PORT ? port : -1,
                     query != NULL ? "/" : "", query, NULL);
}

bool
machine_same_address (const char *a, const char *b)
{
  g_autofree char *first = machine_canonical (a), *second = machine_canonical (b);

  return strcmp (first, second) == 0;
}

/* NULL unless the SPEC TEXT is a URI. */
static struct spec *
parse_uri (const char *text)
{
  return nbdev_is_uri (text) ? spec_parse_region (text, NULL) : NULL;
}

bool
machine_parse (struct machine *m, const char *text)
{
  const size_t n = strlen (text), tail = strlen (MACHINE_WITNESS);
  const bool is_witness = n > tail && value_is (text + n - tail, MACHINE_WITNESS);
  g_autofree char *rest = g_strndup (text, is_witness ? n - tail : n);
  AUTO_SPEC *spec = parse_uri (rest);

  *m = (struct machine){ .is_witness = is_witness };
  if (spec == NULL || spec->machine == NULL || spec->role != NULL || spec->has_sector ||
      spec->has_count)
    return false;

  g_autoptr (GRegex) port = g_regex_new ("^(nbds?://[^/?]*):10809(?=[/?]|$)", G_REGEX_RAW, 0, NULL);
  m->address = g_regex_replace (port, spec->machine, -1, 0, "\\1", 0, NULL); /* it is the default */
  m->options = g_strdup (spec->options);
  return true;
}

void
machine_clear (struct machine *m)
{
  g_clear_pointer (&m->address, g_free);
  g_clear_pointer (&m->options, g_free);
}

char *
machine_spec (const struct machine *m, const char *name, const char *role)
{
  g_autofree char *export = g_strconcat (name, role, NULL);
  g_autofree char *uri = nbdev_uri_with_suffix (m->address, export);

  return spec_quote (uri, strcmp (role, REPLICA_LEG) == 0 ? m->options : "");
}

char *
machine_volume_of (const char *text, const char *role)
{
  AUTO_SPEC *spec = parse_uri (text);

  return spec_has_role (spec, role) ? g_strdup (spec->volume) : NULL;
}

/* A name that would be too long for a replica ends in a digest. */
char *
machine_backup_name (const char *name)
{
  g_autofree char *plain = g_strconcat (name, MACHINE_BACKUP, NULL);
  g_autofree char *digest = g_compute_checksum_for_string (G_CHECKSUM_SHA256, name, -1);

  return replica_name_length (plain) == strlen (plain) ?
           g_steal_pointer (&plain) :
           g_strdup_printf ("%.46s-%.8s" MACHINE_BACKUP, name, digest);
}

bool
machine_is_backup (const struct spec *spec)
{
  return spec_has_role (spec, REPLICA_LEG) && g_str_has_suffix (spec->volume, MACHINE_BACKUP);
}

char *
machine_address_of (const char *text, const char *role)
{
  AUTO_SPEC *spec = parse_uri (text);

  return spec_has_role (spec, role) ? g_strdup (spec->machine) : NULL;
}

char *
machine_log_of (const char *text)
{
  AUTO_SPEC *spec = parse_uri (text);

  if (!spec_has_role (spec, REPLICA_LEG))
    return NULL;
  return machine_spec (&(struct machine){ .address = spec->machine }, spec->volume, REPLICA_LOG);
}

uint64_t
machine_log_size (uint64_t size)
{
  const sector_t sectors =
    sidecar_area_sectors (MAX (size / DM_IO_SECTOR_SIZE * GROWTH, LEAST_ROOM / DM_IO_SECTOR_SIZE));

  return (sectors + DM_SUM_SECTORS - 1) / DM_SUM_SECTORS * DM_SUM_BYTES;
}

/*----------------------------------------------------------------------
 * Questions
 */

/* NULL if the export is no answer. */
static char *
read_answer (struct block_device *bdev)
{
  const uint64_t size = bdev_size (bdev);
  struct io_region first = { bdev, 0, 1 }, all = { bdev, 0, size / DM_IO_SECTOR_SIZE };
  char head[DM_IO_SECTOR_SIZE];

  if (bdev->leg_server != NULL || !bdev->read_only || size > MAX_ANSWER ||
      dm_io_sync_vm (1, &first, READ, head, NULL) != 0 ||
      strncmp (head, REPLICA_ANSWER, strlen (REPLICA_ANSWER)) != 0)
    return NULL;

  g_autofree char *text = g_try_malloc0 (size + 1);
  if (text == NULL || dm_io_sync_vm (1, &all, READ, text, NULL) != 0)
    return NULL;
  return g_strdup (text + strlen (REPLICA_ANSWER));
}

/* A leg server of 0.4.0 ignores these questions, and serves the export. */
static bool
is_recent (const char *question)
{
  return !g_str_has_prefix (question, REPLICA_LIST) &&
         !g_str_has_prefix (question, REPLICA_CREATE) && !g_str_has_prefix (question, REPLICA_GROW);
}

/* Returns the lines of the answer, unless it is a refusal. */
static char *
ask (const char *uri, const char *question, unsigned int timeout, struct machine_error *error)
{
  g_autofree char *export = nbdev_uri_with_suffix (uri, question);
  char *why = NULL;
  struct block_device *bdev =
    dm_bdev_open (export, &(struct dm_bdev_options){ .timeout = timeout }, &why);
  const int err = errno;
  g_autofree char *answer = bdev != NULL ? read_answer (bdev) : NULL;

  if (bdev == NULL && why != NULL && g_str_has_prefix (why, export))
    refuse (&error->text, "%s%s", uri, why + strlen (export));
  else if (bdev == NULL)
    refuse (&error->text, "%s: %s", uri, why != NULL ? why : g_strerror (err));
  else if (answer == NULL)
    refuse (&error->text, "%s: %s", uri,
            bdev->leg_server != NULL && is_recent (question) ? TOO_OLD : NO_MACHINE);
  else if (g_str_has_prefix (answer, REPLICA_REFUSED)) {
    refuse (&error->text, "%s: %s", uri, g_strchomp (answer + strlen (REPLICA_REFUSED)));
    g_clear_pointer (&answer, g_free);
  }
  if (answer == NULL)
    error->code = bdev != NULL     ? MACHINE_REFUSES :
                  err == ETIMEDOUT ? MACHINE_SILENT :
                                     MACHINE_UNREACHABLE;
  free (why);
  dm_bdev_close (bdev);
  return g_steal_pointer (&answer);
}

char *
machine_ask_uri (const char *uri, const char *question, unsigned int timeout,
                 struct machine_error *error)
{
  return ask (uri, question, timeout, error);
}

char **
machine_list (const struct machine *m, unsigned int timeout, struct machine_error *error)
{
  g_autofree char *answer = ask (m->address, REPLICA_LIST, timeout, error);

  if (answer == NULL)
    return NULL;

  g_auto (GStrv) lines = g_strsplit (answer, "\n", -1);
  GPtrArray *exports = g_ptr_array_new ();
  for (char **line = lines; *line != NULL; line++)
    if (g_str_has_prefix (*line, REPLICA_DONE))
      g_ptr_array_add (exports, g_strdup (*line + strlen (REPLICA_DONE)));
  g_ptr_array_add (exports, NULL);
  return (char **)g_ptr_array_free (exports, FALSE);
}

static char *
ask_about (const char *text, const char *question, unsigned int timeout,
           struct machine_error *error)
{
  AUTO_SPEC *spec = spec_parse_region (text, &error->text);

  error->code = spec != NULL ? MACHINE_OK : MACHINE_REFUSES;
  return spec != NULL ? ask (spec->absolute, question, timeout, error) : NULL;
}

static bool
order (const char *text, const char *question, unsigned int timeout, char **error)
{
  AUTO_MACHINE_ERROR why = { MACHINE_OK };
  g_autofree char *answer = ask_about (text, question, timeout, &why);

  return answer != NULL || refuse (error, "%s", why.text);
}

bool
machine_create (const char *text, unsigned int timeout, uint64_t *size, uint32_t *token,
                struct machine_error *error)
{
  g_autofree char *question = g_strdup_printf (REPLICA_CREATE "%" PRIu64, *size);
  g_autofree char *answer = ask_about (text, question, timeout, error);
  char *rest;

  *token = 0;
  if (answer == NULL)
    return false;
  *size = g_ascii_strtoull (answer + strcspn (answer, " "), &rest, 10);
  *token = (uint32_t)g_ascii_strtoull (rest, NULL, 10);
  return true;
}

bool
machine_discard (const char *text, uint32_t token, unsigned int timeout, char **error)
{
  g_autofree char *question = g_strdup_printf (REPLICA_DISCARD "%" PRIu32, token);

  return order (text, question, timeout, error);
}

bool
machine_grow (const char *text, uint64_t size, uint64_t tail, unsigned int timeout, char **error)
{
  g_autofree char *question = g_strdup_printf (REPLICA_GROW "%" PRIu64 ".%" PRIu64, size, tail);

  return order (text, question, timeout, error);
}

bool
machine_delete_backup (const char *text, uint64_t term, unsigned int timeout, char **error)
{
  g_autofree char *question = g_strdup_printf (REPLICA_DELETE_BACKUP "%" PRIu64, term);

  return order (text, question, timeout, error);
}

bool
machine_enlarge (const char *text, const char *uuid, uint64_t least, uint64_t size,
                 unsigned int timeout, struct machine_error *error)
{
  g_autofree char *question =
    g_strdup_printf (REPLICA_ENLARGE "%s.%" PRIu64 ".%" PRIu64, uuid, least, size);
  g_autofree char *answer = ask_about (text, question, timeout, error);

  return answer != NULL;
}

bool
machine_allocate (const char *text, const char *uuid, unsigned int timeout,
                  struct machine_error *error)
{
  g_autofree char *question = g_strconcat (REPLICA_ALLOCATE, uuid, NULL);
  g_autofree char *answer = ask_about (text, question, timeout, error);

  return answer != NULL;
}

static void
append_hex (GString *question, const char *text)
{
  for (const char *c = text; *c != '\0'; c++)
    g_string_append_printf (question, "%02x", (unsigned char)*c);
}

bool
machine_claim (const char *text, const struct term_report *seen, const struct machine_claim *claim,
               unsigned int timeout, struct machine_error *error)
{
  g_autofree char *msec = g_strdup_printf (HEARD_CLAIM "%" PRIu64, claim->silence);
  g_autofree char *term = term_format (claim->term);
  g_autofree char *label = replica_format (&(struct replica_wish){ .replica = seen->replica });
  g_autofree char *question =
    g_strjoin (HEARD_SEPARATOR, msec, claim->has_ended ? seen->term.owner : "", term, label, NULL);
  g_autofree char *answer = ask_about (text, question, timeout, error);

  return answer != NULL &&
         (g_str_has_prefix (answer, REPLICA_DONE) ||
          refuse (&error->text, "%s: it has another server by now; stop that", text));
}

bool
machine_fence (const char *text, struct term_report *seen, unsigned int timeout, char **error)
{
  AUTO_MACHINE_ERROR why = { MACHINE_OK };
  struct term next;

  term_init (&next, seen->term.number, term_make_id (g_random_int ()), g_get_host_name ());

  const uint64_t never = UINT64_C (1000000000000); /* so that only the owner decides */
  if (!machine_claim (text, seen, &(struct machine_claim){ &next, never, true }, timeout, &why))
    return refuse (error, "%s", why.text);
  seen->term = next;
  seen->in_use = false;
  return true;
}

bool
machine_delete (const char *text, const struct term_report *seen, const char *tombstone,
                unsigned int timeout, char **error)
{
  g_autoptr (GString) question = g_string_new (NULL);

  g_string_printf (question, REPLICA_DELETE "%s.%" PRIu64 ".%" PRIu64 ".",
                   seen->replica.use + strlen ("leg="), seen->replica.id, seen->term.number);
  append_hex (question, tombstone);

  g_autofree char *counted = g_strdup_printf ("%s.%" PRIu64, question->str, seen->term.count);
  g_autofree char *why = NULL;
  if (order (text, counted, timeout, &why))
    return true;
  if (strstr (why, REPLICA_DELETE_USAGE) == NULL)
    return refuse (error, "%s", why);
  return order (text, question->str, timeout, error);
}

bool
machine_set_tombstone (const char *address, const char *uuid, const char *tombstone,
                       unsigned int timeout, struct machine_error *error)
{
  g_autoptr (GString) question = g_string_new (NULL);

  g_string_printf (question, MACHINE_TOMBSTONE "%s.", uuid);
  append_hex (question, tombstone);

  g_autofree char *answer = machine_ask_uri (address, question->str, timeout, error);
  return answer != NULL;
}

bool
machine_note (const char *text, const char *key, const char *note, unsigned int timeout,
              char **error)
{
  g_autoptr (GString) question = g_string_new (NULL);

  g_string_printf (question, REPLICA_NOTE "%s.", key);
  append_hex (question, note);
  return order (text, question->str, timeout, error);
}

char *
machine_read_note (const char *text, const char *key, unsigned int timeout)
{
  AUTO_MACHINE_ERROR why = { MACHINE_OK };
  g_autofree char *question = g_strconcat (REPLICA_READ_NOTE, key, NULL);
  g_autofree char *answer = ask_about (text, question, timeout, &why);

  return answer != NULL && g_str_has_prefix (answer, REPLICA_EXISTS) ?
           g_strdup (answer + strlen (REPLICA_EXISTS)) :
           NULL;
}

char *
machine_advise (const char *text, int err)
{
  AUTO_MACHINE m;
  AUTO_MACHINE_ERROR error = { MACHINE_OK };
  const bool may_be = machine_parse (&m, text) && err == ENOENT;
  g_auto (GStrv) exports = may_be ? machine_list (&m, 0, &error) : NULL;

  if (exports == NULL)
    return NULL;

  const char *example = g_strv_length (exports) == 1 ? exports[0] : "NAME";
  g_autofree char *name = g_strndup (example, replica_name_length (example));
  g_autofree char *spec = machine_spec (&m, name, REPLICA_LEG);
  return g_strdup_printf (
    "is a machine; name a leg or backup that 'dmioctl list ADDRESS' shows, as in %s", spec);
}
