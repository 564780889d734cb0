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
#include "cluster/machines/zones.h"
#include "config/config-file.h"
#include "control/message.h"
#include "dm-log/record.h"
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

/* A machine that does not answer now fails the creation later. */
static void
warn_of_zones (const char *name, char **arguments)
{
  g_autoptr (GPtrArray) surveys = g_ptr_array_new_with_free_func ((GDestroyNotify)survey_free);

  for (char **text = arguments; *text != NULL; text++) {
    AUTO_MACHINE m;
    AUTO_MACHINE_ERROR why = { MACHINE_OK };
    struct survey *s =
      machine_parse (&m, *text) ? survey_take (m.address, SHARED_TIMEOUT, &why) : NULL;

    if (s != NULL)
      g_ptr_array_add (surveys, s);
  }

  g_autofree char *warning = zones_warning (name, surveys);
  if (warning != NULL)
    note ("%s", warning);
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
    if (!g_hash_table_add (addresses, machine_canonical (m.address)))
      die ("'%s' is named twice; name each machine once", m.address);
    if (!m.is_witness)
      make_export (&m, name, REPLICA_LEG, size, is_unfinished[text - arguments], r->legs);
    make_export (&m, name, REPLICA_LOG, machine_log_size (size), is_unfinished[text - arguments],
                 r->logs);
  }
  if (r->legs->len == 0)
    die ("all machines are witnesses; at least one has to have the data");
  warn_of_zones (name, arguments);
  return true;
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

  g_auto (GVariantBuilder) object = MESSAGE_OBJECT;
  message_put (&object, "file", message_text (path));
  if (options.as_json)
    value_print (g_variant_builder_end (&object));
  else
    printf ("%s is made; copy it to all machines and hosts, and keep it secret\n", path);
}
