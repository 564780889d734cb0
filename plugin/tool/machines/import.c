/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/random.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/escape.h"
#include "block-device/nbd/nbd-uri.h"
#include "cluster/machine.h"
#include "config/config-file.h"
#include "config/record.h"
#include "tool/machines/import.h"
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
