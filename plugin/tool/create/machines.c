/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/escape.h"
#include "block-device/nbd/key-file.h"
#include "block-device/nbd/nbd-uri.h"
#include "cluster/machine.h"
#include "config/config-file.h"
#include "config/record.h"
#include "tool/create/machines.h"
#include "tool/disks/member.h"
#include "tool/dmioctl-text.h"
#include "tool/dmioctl-value.h"
#include "tool/options.h"
#include "tool/task.h"

/* A volume that a machine has. */
struct replica_row {
  char *name, *host; /* host NULL: no server is using it */
  uint64_t size;     /* of its leg; 0: it is a witness */
};

static void
free_row (void *data)
{
  g_free (((struct replica_row *)data)->name);
  g_free (((struct replica_row *)data)->host);
  g_free (data);
}

/* NULL with a message if M is no machine. */
static GPtrArray *
ask_for_rows (const struct machine *m, struct machine_error *error)
{
  g_auto (GStrv) lines = machine_list (m, SHARED_TIMEOUT, error);
  GPtrArray *rows = lines != NULL ? g_ptr_array_new_with_free_func (free_row) : NULL;
  struct replica_row *row = NULL;

  for (char **line = lines; lines != NULL && *line != NULL; line++) {
    g_auto (GStrv) words = g_strsplit (*line, " ", 3);
    g_autofree char *name = g_strndup (*line, replica_name_length (*line));

    if (g_strv_length (words) < 3 || *name == '\0')
      continue;
    if (row == NULL || strcmp (row->name, name) != 0) {
      row = g_new0 (struct replica_row, 1);
      row->name = g_steal_pointer (&name);
      g_ptr_array_add (rows, row);
    }
    if (g_str_has_suffix (words[0], REPLICA_LEG))
      row->size = g_ascii_strtoull (words[1], NULL, 10);
    if (row->host == NULL && *words[2] != '\0')
      row->host = escape_line (words[2]);
  }
  return rows;
}

/*----------------------------------------------------------------------
 * create
 */

/* An export that die is to remove. */
struct made {
  char *spec;
  uint32_t token;
};

static void
discard (void *context)
{
  const struct made *made = context;
  g_autofree char *why = NULL;

  if (!machine_discard (made->spec, made->token, SHARED_TIMEOUT, &why))
    note ("%s", why);
}

/* False if the copy of the log at the SPEC TEXT, which may be NULL, cannot be read. */
static bool
read_log (const char *text, struct log_description *d)
{
  AUTO_SPEC *log = text != NULL ? spec_parse_log (text, NULL) : NULL;
  const struct dm_bdev_options how = { .timeout = SHARED_TIMEOUT };
  struct block_device *bdev = log != NULL ? inspect_open_with (log->absolute, how, NULL) : NULL;
  g_autofree char *why = NULL;
  const bool ok =
    bdev != NULL &&
    log_describe_members (&(struct io_region){ bdev, 0, dm_bdev_sectors (bdev) }, d, &why);

  dm_bdev_close (bdev);
  return ok;
}

/* True if M has a replica NAME, but no log of a volume that has been served. */
static bool
may_be_unfinished (const struct machine *m, const char *name)
{
  AUTO_MACHINE_ERROR why = { MACHINE_OK };
  g_autoptr (GPtrArray) rows = ask_for_rows (m, &why);
  g_autofree char *log = machine_spec (m, name, REPLICA_LOG);
  struct log_description d;
  bool has = false;

  for (guint i = 0; rows != NULL && i < rows->len; i++)
    has |= strcmp (((const struct replica_row *)rows->pdata[i])->name, name) == 0;
  if (has && read_log (log, &d)) {
    has = record_has (d.record, RECORD_CREATE, NULL);
    log_description_clear (&d);
  }
  return has;
}

/* An export that exists is taken only if a killed create has left it, or with --overwrite. */
static void
make_export (const struct machine *m, const char *name, const char *role, uint64_t size,
             bool is_unfinished, GPtrArray *specs)
{
  char *spec = machine_spec (m, name, role);
  AUTO_MACHINE_ERROR error = { MACHINE_OK };
  uint64_t has = size;
  static struct made all[2 * DM_IO_MAX_REGIONS], *made = all;

  g_ptr_array_add (specs, spec);
  if (!machine_create (spec, SHARED_TIMEOUT, &has, &made->token, &error))
    die ("%s", error.text);
  if (made->token != 0) {
    made->spec = g_strdup (spec);
    die_add_undo (discard, made++);
  }
  else if (is_unfinished && has == size)
    return;
  else if (made != all && !options.overwrite)
    die ("%s has a replica '%s' already, or is a second address of a machine before it; name each "
         "machine once, or choose another name",
         m->address, name);
  else if (options.from != NULL)
    die ("%s has a replica '%s' already; choose another name", m->address, name);
  else if (has != size || !options.overwrite)
    die ("%s has a replica '%s' already; choose another name, or use 'dmioctl import %s %s'; to "
         "give it up, remove its directory there%s",
         m->address, name, m->address, name, has == size ? ", or say --overwrite" : "");
}

/* Returns how many of ARGUMENTS are machines.  *OTHER says why the first other argument is none. */
static unsigned int
count_machines (char **arguments, bool *any_witness, char **other)
{
  unsigned int n = 0;

  for (char **text = arguments; *text != NULL; text++) {
    AUTO_MACHINE m;
    AUTO_MACHINE_ERROR why = { MACHINE_OK };
    g_autoptr (GPtrArray) rows = machine_parse (&m, *text) ? ask_for_rows (&m, &why) : NULL;

    n += rows != NULL;
    *any_witness |= m.is_witness;
    if (rows == NULL && *other == NULL)
      *other = why.text != NULL ? g_steal_pointer (&why.text) :
                                  g_strdup_printf ("'%s' is no address of a leg server", *text);
  }
  return n;
}

bool
machines_create (const char *name, char **arguments, uint64_t size, struct registration *r)
{
  g_autofree char *other = NULL;
  bool any_witness = false;
  const unsigned int n = count_machines (arguments, &any_witness, &other);

  if (n == 0 && !any_witness)
    return false;
  if (other != NULL)
    die ("%s; a volume on leg servers with dir= needs all of them, and no other place", other);
  if (n < DM_LOG_LEAST_VOTERS)
    die ("of fewer than %d machines none could fail; name another, with ,witness if it is to have "
         "only a vote and no data",
         DM_LOG_LEAST_VOTERS);
  if (n > DM_IO_MAX_REGIONS / 2)
    die ("a volume can be on at most %d machines", (int)DM_IO_MAX_REGIONS / 2);
  if (options.logs != NULL)
    die ("--log: each machine keeps a copy of the log; leave it out");
  if (size == 0)
    die ("say how large the volume is to be, such as --size 10G, or give an image with --from");

  g_autoptr (GHashTable) addresses = g_hash_table_new_full (g_str_hash, g_str_equal, g_free, NULL);
  bool is_unfinished[DM_IO_MAX_REGIONS];

  for (char **text = arguments; *text != NULL; text++) {
    AUTO_MACHINE m;

    is_unfinished[text - arguments] = machine_parse (&m, *text) && may_be_unfinished (&m, name);
  }
  for (char **text = arguments; *text != NULL; text++) {
    AUTO_MACHINE m;

    machine_parse (&m, *text);
    if (!g_hash_table_add (addresses, g_strdup (m.address)))
      die ("'%s' is named twice; name each machine once", m.address);
    if (!m.is_witness)
      make_export (&m, name, REPLICA_LEG, size, is_unfinished[text - arguments], r->legs);
    make_export (&m, name, REPLICA_LOG, machine_log_size (size), is_unfinished[text - arguments],
                 r->logs);
  }
  if (r->legs->len == 0)
    die ("all machines are witnesses; at least one has to have the data");
  return true;
}

/*----------------------------------------------------------------------
 * import and list
 */

/* SILENT has the addresses that have not answered, so that each costs one timeout. */
static void
ask_voter (struct log_description *newest, const char *location, const char *name,
           GHashTable *silent)
{
  g_autofree char *export = g_strconcat (name, REPLICA_LOG, NULL);
  struct log_description d;
  g_autoptr (GString) address = g_string_new (location);
  const uint64_t began = clock_now ();

  g_string_replace (address, export, "", 1);
  if (g_hash_table_contains (silent, address->str))
    return;
  if (!read_log (location, &d)) {
    if (clock_now () - began > NSEC_PER_SEC)
      g_hash_table_add (silent, g_strdup (address->str));
  }
  else if (strcmp (d.uuid, newest->uuid) == 0 && log_description_rules (&d, newest)) {
    log_description_clear (newest);
    *newest = d;
  }
  else
    log_description_clear (&d);
}

/* The machine that was asked may have been away, so the newest copy counts: of the voters that it
 * knows, and of those that this host knew. */
static void
ask_voters (struct log_description *newest, const struct mirror *mirror, GHashTable *silent)
{
  g_auto (GStrv) logs =
    register_is_of (mirror, newest->uuid) ? config_file_values (mirror->config, "log") : NULL;

  for (char **log = logs; log != NULL && *log != NULL; log++)
    ask_voter (newest, *log, mirror->name, silent);
  for (unsigned int i = 0; i < DM_IO_MAX_REGIONS; i++)
    if (newest->super.seats >> i & 1 && newest->places[i] != NULL)
      ask_voter (newest, newest->places[i], mirror->name, silent);
}

/* False for a directory that was copied or renamed: its log names the exports of the original. */
static bool
is_called (const GPtrArray *logs, const char *name)
{
  for (unsigned int i = 0; i < logs->len; i++) {
    g_autofree char *volume = machine_volume_of (logs->pdata[i], REPLICA_LOG);

    if (g_strcmp0 (volume, name) == 0)
      return true;
  }
  return false;
}

/* Returns the outcome, as a constant; NULL if the volume is left out. */
static const char *
import_one (const struct machine *m, const char *name, GHashTable *silent)
{
  g_autofree char *log = machine_spec (m, name, REPLICA_LOG);
  g_autoptr (Mirror) mirror = mirror_new (name);
  g_auto (Member) named = member_read (log);
  g_auto (Registration) r = registration_new ();
  struct log_description *d = &named.membership->log;

  ask_voters (d, mirror, silent);
  r.uuid = g_strdup (d->uuid);
  r.is_shared = true;
  register_add_legs (&r, d);
  for (unsigned int i = 0; i < DM_IO_MAX_REGIONS; i++)
    if ((d->super.seats != 0 ? d->super.seats : d->copies) >> i & 1 && d->places[i] != NULL)
      g_ptr_array_add (r.logs, g_strdup (d->places[i]));
  if (d->voters == 0 || r.logs->len != d->voters)
    die ("%s does not know all voters of '%s'; name another of its machines", m->address, name);
  if (record_has (d->record, RECORD_CREATE, RECORD_CREATE_BEGUN)) {
    note ("'%s' is incomplete, as 'dmioctl create' has not finished, so it is left out; run that "
          "command again",
          name);
    return NULL;
  }
  if (!is_called (r.logs, name)) {
    note ("%s has '%s' as a copy of a replica with another name, so it is left out; 'dmioctl "
          "create NEW --from' with its file leg.img makes a volume of it",
          m->address, name);
    return NULL;
  }

  const bool is_known = register_is_of (mirror, r.uuid);
  if (!is_known)
    register_check_free (mirror);
  if (options.dry_run)
    return is_known ? "is known, and would get its present machines" : "would be made known here";
  register_write (mirror, &r);
  return is_known ? "was known, and has its present machines now" : "is known here now";
}

bool
machines_import (const char *text, const char *name)
{
  AUTO_MACHINE m;
  AUTO_MACHINE_ERROR why = { MACHINE_OK };
  g_autoptr (GPtrArray) rows = machine_parse (&m, text) ? ask_for_rows (&m, &why) : NULL;
  g_autoptr (JsonArray) list = json_array_new ();
  g_autoptr (JsonNode) node = json_node_init_array (json_node_alloc (), list);
  g_autoptr (GHashTable) silent = g_hash_table_new_full (g_str_hash, g_str_equal, g_free, NULL);
  g_autofree char *backup = g_strconcat (name != NULL ? name : "", MACHINE_BACKUP, NULL);

  if (why.code == MACHINE_SILENT)
    die ("%s", why.text);
  if (rows == NULL)
    return false;
  for (unsigned int i = 0; i < rows->len; i++) {
    const struct replica_row *row = rows->pdata[i];

    if (name != NULL && strcmp (row->name, name) != 0 && strcmp (row->name, backup) != 0)
      continue;
    if (g_str_has_suffix (row->name, MACHINE_BACKUP)) {
      g_autofree char *spec = machine_spec (&m, row->name, REPLICA_LEG);

      note ("%s is a backup, so it is left out; 'dmioctl import %s' makes a mirror of it",
            row->name, spec);
      continue;
    }

    const char *outcome = import_one (&m, row->name, silent);
    if (outcome == NULL)
      continue;
    json_array_add_string_element (list, row->name);
    if (!options.as_json)
      printf ("mirror %s %s; 'dmioctl start %s%s' serves it\n", row->name, outcome, row->name,
              row->host != NULL ? " --takeover" : "");
  }
  if (json_array_get_length (list) == 0)
    die ("%s has no volume%s%s; 'dmioctl list %s' shows what it has", m.address,
         name != NULL ? " " : "", name != NULL ? name : "", m.address);
  if (options.as_json)
    value_print_node (node);
  return true;
}

static void
print_rows (const GPtrArray *rows)
{
  size_t width = strlen ("NAME");

  for (unsigned int i = 0; i < rows->len; i++)
    width = MAX (width, strlen (((const struct replica_row *)rows->pdata[i])->name));
  printf ("%-*s  HOLDS        SIZE  SERVED ON\n", (int)width, "NAME");
  for (unsigned int i = 0; i < rows->len; i++) {
    const struct replica_row *row = rows->pdata[i];
    g_autofree char *size = row->size != 0 ? text_size (row->size) : g_strdup ("-");

    printf ("%-*s  %-7s  %8s  %s\n", (int)width, row->name,
            row->size == 0                               ? "witness" :
            g_str_has_suffix (row->name, MACHINE_BACKUP) ? "backup" :
                                                           "leg",
            size, row->host != NULL ? row->host : "-");
  }
}

static void
print_rows_as_json (const GPtrArray *rows)
{
  g_autoptr (JsonArray) list = json_array_new ();
  g_autoptr (JsonNode) node = json_node_init_array (json_node_alloc (), list);

  for (unsigned int i = 0; i < rows->len; i++) {
    const struct replica_row *row = rows->pdata[i];
    JsonObject *const object = json_object_new ();

    json_object_set_string_member (object, "name", row->name);
    json_object_set_boolean_member (object, "witness", row->size == 0);
    if (row->size != 0)
      json_object_set_int_member (object, "size", (int64_t)row->size);
    if (row->host != NULL)
      json_object_set_string_member (object, "host", row->host);
    json_array_add_object_element (list, object);
  }
  value_print_node (node);
}

void
machines_list (const char *text)
{
  AUTO_MACHINE m;
  AUTO_MACHINE_ERROR why = { MACHINE_OK };

  if (!machine_parse (&m, text))
    die ("list: '%s' is no address of a leg server, such as nbds://HOST; -m NAME names a mirror",
         text);

  g_autoptr (GPtrArray) rows = ask_for_rows (&m, &why);
  if (rows == NULL)
    die ("%s", why.text);
  if (options.as_json)
    print_rows_as_json (rows);
  else if (rows->len > 0)
    print_rows (rows);
  else
    note ("%s has no volume; 'dmioctl create' makes one", m.address);
}

/*----------------------------------------------------------------------
 * keygen
 */

void
command_keygen (char **arguments)
{
  g_autofree char *path = arguments[0] != NULL ? g_strdup (arguments[0]) : nbdev_default_key ();
  g_autofree char *key = key_new (1);

  if (key == NULL)
    die ("there are no random numbers: %m");

  g_autoptr (GString) line = g_string_new (key);
  g_string_append_c (line, '\n');

  if (arguments[0] == NULL)
    mirror_make_directory_of (path);
  const int fd = open (path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, S_IRUSR | S_IWUSR);
  if (fd == -1 && errno == EEXIST)
    die ("%s exists, and machines may depend on it; copy it to the others, or move it away", path);
  if (fd == -1)
    die ("%s: %m", path);
  if (write (fd, line->str, line->len) != (ssize_t)line->len || fsync (fd) == -1) {
    const int err = errno;

    unlink (path);
    die ("%s: cannot be written: %s", path, g_strerror (err));
  }
  close (fd);

  g_autoptr (JsonObject) object = json_object_new ();
  g_autoptr (JsonNode) node = json_node_init_object (json_node_alloc (), object);
  json_object_set_string_member (object, "file", path);
  if (options.as_json)
    value_print_node (node);
  else
    printf ("%s is made; copy it to all machines and hosts, and keep it secret\n", path);
}
