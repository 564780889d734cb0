/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* 'dmioctl status': chooses the mirrors, and the form of the output. */

#include <config.h>

#include <stdio.h>
#include <unistd.h>

#include "base/escape.h"
#include "cluster/room.h"
#include "control/message.h"
#include "host/commands/rebuilds.h"
#include "host/commands/votes.h"
#include "control/attachment.h"
#include "tool/attach/attach.h"
#include "tool/disks/file-systems.h"
#include "tool/dmioctl-scrub.h"
#include "tool/dmioctl-server.h"
#include "tool/dmioctl-text.h"
#include "tool/dmioctl-value.h"
#include "tool/machines/known.h"
#include "tool/machines/this-host.h"
#include "tool/options.h"
#include "tool/status/clients.h"
#include "tool/status/guests.h"
#include "tool/status/snapshots.h"
#include "tool/status/overview.h"
#include "tool/status/status-private.h"
#include "tool/terminal.h"
#include "tool/tool-private.h"

/* Show the status again each second, until the process is ended. */
static void
watch_status (void)
{
  g_autoptr (GIOStream) stream = connect_to_server (0);

  if (!isatty (STDOUT_FILENO))
    die ("status --watch: this is no terminal; 'dmioctl events' is for programs");
  for (;;) {
    g_autoptr (GVariant) status = call (stream, "status", no_params ());

    text_draw_status (status);
    status_print_health (status);
    fflush (stdout);
    g_usleep (G_USEC_PER_SEC);
  }
}

static void
print_status (GVariant *status)
{
  g_autoptr (GVariant) device = value_get_object (status, "device");
  g_autofree char *path = device != NULL ? value_get_line (device, "path") : NULL;
  g_autofree char *clients = clients_describe (status);
  g_autofree char *guest = status_describe_guest (status);
  g_autofree char *snapshots = status_describe_snapshots (status);

  text_print_status (status);
  scrub_print_integrity (status, false);
  scrub_print (status);
  if (snapshots != NULL)
    printf ("points: %s\n", snapshots);
  if (path != NULL)
    printf ("device: %s\n", path);
  if (guest != NULL)
    printf ("guest: %s\n", guest);
  if (clients != NULL)
    printf ("clients: %s\n", clients);
  status_print_health (status);
}

/* NAME is NULL for a server that was named by its socket. */
static void
print_for_people (const char *name, GVariant *status)
{
  report_status (name, status);
  if (options.verbose ||
      !g_variant_lookup (status, "health", "*", NULL)) { /* 0.1.0 names no problems */
    printf ("\n");
    print_status (status);
  }
}

/* The status that -m would show, under the name by which dmioctl knows the mirror. */
static void
print_answer_as_json (const struct answer *answer)
{
  GVariant *object =
    message_with (answer->result ?: no_params (), "name", message_string (answer->mirror->name));

  if (answer->result == NULL)
    object = message_with (object, "error",
                           g_variant_new_take_string (g_utf8_make_valid (answer->error, -1)));
  value_print (object);
}

/* Of a MIRROR without a server.  ALL is as for rebuilds_describe. */
static void
note_rebuild (const struct mirror *mirror, struct inventory **all)
{
  g_autofree char *text = rebuilds_describe (this_host (), mirror, all, known_timeout ());

  fflush (stdout);
  if (text != NULL)
    note ("rebuild of '%s': %s", mirror->name, text);
}

/* No server reports that here, since the volume has gone on elsewhere. */
static bool
has_failed_guest (const struct mirror *mirror)
{
  AUTO_ATTACHMENT a;

  attachment_read (mirror->control, &a);
  return a.is_for_guest && a.failure != NULL;
}

#define FAILED_GUEST                                                                               \
  "its guest on this host gets only errors; end that guest, and use 'dmioctl stop %s'"

/* A guest's device fetches its server when it needs one. */
static bool
waits_for_server (const struct mirror *mirror)
{
  return attach_has_processes (mirror) && !attach_is_for_guest (mirror);
}

/* ALL is as for status_find_guest. */
static void
print_answer (const struct answer *answer, struct inventory **all)
{
  const char *name = answer->mirror->name;
  g_autofree char *error = answer->error != NULL ? escape_line (answer->error) : NULL;
  g_autofree char *guest = answer->is_stopped ? status_find_guest (answer->mirror, all) : NULL;

  if (answer->is_stopped && has_failed_guest (answer->mirror))
    printf ("mirror %s: " FAILED_GUEST "\n", name, name);
  else if (guest != NULL && terminal_is_there ())
    report_guest_elsewhere (name, guest);
  else if (guest != NULL)
    printf ("mirror %s is not served on this host\nguest: %s\n", name, guest);
  else if (terminal_is_there () && answer->result != NULL)
    print_for_people (name, answer->result);
  else if (terminal_is_there ())
    report_no_answer (answer);
  else if (answer->is_stopped)
    printf ("mirror %s %s; 'dmioctl start %s' starts it, or says why not\n", name, error, name);
  else if (answer->result == NULL)
    printf ("mirror %s %s\n", name, error);
  else {
    printf ("mirror %s\n", name);
    print_status (answer->result);
  }
  if (!terminal_is_there () && answer->result == NULL && waits_for_server (answer->mirror))
    printf ("requests to its device wait; 'dmioctl detach --force %s' lets them fail\n", name);
}

static void
print_all_mirrors (void)
{
  g_autoptr (GPtrArray) mirrors = mirrors_list_some ();
  g_autoptr (Inventory) all = NULL;
  unsigned int silent = 0;

  if (mirror_option != NULL) {
    g_ptr_array_set_size (mirrors, 0);
    g_ptr_array_add (mirrors, mirror_find (mirror_option));
  }
  g_autoptr (GPtrArray) answers = rpc_client_ask_all (mirrors, "status", RPC_CLIENT_TIMEOUT);

  for (guint i = 0; i < answers->len; i++) {
    const struct answer *answer = answers->pdata[i];

    if (i > 0 && !options.as_json)
      printf ("\n");
    if (options.as_json)
      print_answer_as_json (answer);
    else
      print_answer (answer, &all);
    if (answer->is_stopped)
      note_rebuild (answer->mirror, &all);
    silent += answer->result == NULL;
  }
  if (silent > 0 && terminal_is_there () && !options.as_json)
    options.exit_status = EXIT_FAILURE;
  else if (silent > 0)
    die ("no status of %u of %u mirrors", silent, answers->len);
}

static void
print_one_server (void)
{
  g_autoptr (Inventory) all = NULL;
  g_autofree char *error = NULL;
  g_autoptr (GIOStream) stream = try_to_connect (0, &error);

  if (stream == NULL && server_mirror () != NULL) {
    g_autofree char *guest = status_find_guest (server_mirror (), &all);

    if (guest != NULL)
      die ("mirror '%s' is not served on this host; its guest is %s", server_mirror ()->name,
           guest);
    note_rebuild (server_mirror (), &all);
  }
  if (stream == NULL)
    die ("%s", error);

  g_autoptr (GVariant) status = call (stream, "status", no_params ());
  g_autofree char *name = value_get_line (status, "name");

  if (options.as_json)
    value_print (status);
  else if (terminal_is_there ())
    print_for_people (NULL, status);
  else {
    if (*name != '\0')
      printf ("mirror %s\n", name);
    print_status (status);
  }
}

/*----------------------------------------------------------------------
 * --check: one line and an exit status, as Nagios, Icinga and scripts expect them.  If there is no
 * answer, die prints the line.
 */

static void
print_check (enum health_level level, const char *text)
{
  static const char *const names[] = {
    [HEALTH_OK] = "OK", [HEALTH_WARNING] = "WARNING", [HEALTH_CRITICAL] = "CRITICAL"
  };

  print_check_line (names[level], text);
  options.exit_status = (int)level;
}

static void
check_server (void)
{
  g_autoptr (GIOStream) stream = connect_to_server (SERVER_SECONDS);
  g_autoptr (GVariant) status = call (stream, "status", no_params ());
  g_autofree char *line = status_summarize (status);

  print_check (status_health_level (status), line);
}

/* The sentences for each level, and how many there are. */
struct findings {
  GString *text[HEALTH_CRITICAL + 1];
  unsigned int n[HEALTH_CRITICAL + 1];
};

static void G_GNUC_PRINTF (3, 4)
  add_finding (struct findings *f, enum health_level level, const char *format, ...)
{
  va_list arguments;

  va_start (arguments, format);
  g_string_append_vprintf (f->text[level], format, arguments);
  va_end (arguments);
  g_string_append (f->text[level], ". ");
  f->n[level]++;
}

static void
add_rescue (struct findings *f, const struct overview_row *row)
{
  if (row->volume != NULL && row->volume->rescued_as != NULL)
    add_finding (f, HEALTH_WARNING, "%s %s", row->name, row->volume->rescue_advice);
}

/* Of a volume on machines that has no server on this host. */
static void
check_volume (struct findings *f, const struct overview_row *row)
{
  const struct inventory_volume *v = row->volume;
  g_autofree char *where =
    v->server != NULL ?
      g_strconcat ("is served on ", term_host (v->server), NULL) :
      g_strdup (row->served == SERVED_NOWHERE ? "is served nowhere" : "has no server in sight");

  add_rescue (f, row);
  if (v->rescued_as != NULL && (v->is_given_up || v->server == NULL))
    return;
  if (!inventory_goes_on (v, NULL, 0))
    add_finding (f, HEALTH_CRITICAL, "%s %s, and too few of its members work", row->name, where);
  else if (inventory_has_dead_server (v) || votes_show_crash (v))
    add_finding (f, HEALTH_CRITICAL, "%s has a dead server on %s", row->name,
                 term_host (v->server ?: &v->log->term));
  else if (inventory_damage (v) & DAMAGE_FAILS_READS)
    add_finding (f, HEALTH_CRITICAL, "%s %s, and has damage", row->name, where);
  else if (!row->is_whole)
    add_finding (f, HEALTH_WARNING, "%s %s, and lacks copies", row->name, where);
  else if (inventory_damage (v) != 0)
    add_finding (f, HEALTH_WARNING, "%s %s, and has legs that differ", row->name, where);
  else
    f->n[HEALTH_OK]++;
}

/* A mirror that is known here and does not answer is critical, unless another host serves it and
 * no device waits for it here.
 */
static void
check_row (struct findings *f, const struct overview_row *row)
{
  const struct answer *answer = row->answer;

  if (answer != NULL && answer->result != NULL) {
    g_autofree char *summary = status_summarize (answer->result);

    add_finding (f, status_health_level (answer->result), "%s: %s", row->name, summary);
    add_rescue (f, row);
  }
  else if (answer != NULL && has_failed_guest (answer->mirror))
    add_finding (f, HEALTH_CRITICAL, "%s: " FAILED_GUEST, row->name, row->name);
  else if (answer == NULL || (answer->is_stopped && row->served == SERVED_ELSEWHERE &&
                              !waits_for_server (answer->mirror)))
    check_volume (f, row);
  else
    add_finding (f, HEALTH_CRITICAL, "%s %s%s", row->name, answer->error,
                 row->volume != NULL && !row->is_whole ? ", and lacks copies" : "");
}

static void
check_machines (struct findings *f, const struct overview *o)
{
  g_autoptr (GPtrArray) machines = overview_machines (o);

  for (unsigned int i = 0; i < machines->len; i++) {
    const struct inventory_machine *m = machines->pdata[i];
    const struct room room =
      m->survey != NULL ? room_of (o->all, m) : (struct room){ .has_sizes = false };
    g_autofree char *left = text_size (room.free);

    if (m->survey == NULL)
      add_finding (f, HEALTH_WARNING, "machine %s does not answer", m->address);
    else if (m->survey->cannot_store && !m->survey->is_read_only)
      add_finding (f, HEALTH_WARNING, "machine %s cannot store: %s", m->address,
                   m->survey->write_error);
    else if (room_is_low (&room))
      add_finding (f, HEALTH_WARNING, "machine %s has only %s free", m->address, left);
  }
}

static void
append_excess (GString *line, const char *kind, const char *name, struct room room)
{
  g_autofree char *left = text_size (room.free), *promised = text_size (room.promised);
  g_autofree char *shown = escape_line (name);

  if (room_is_overcommitted (&room))
    g_string_append_printf (line, "; %s %s has promised %s, with %s free", kind, shown, promised,
                            left);
}

/* Thin volumes may promise too much for good, so this does not change the exit status. */
static void
append_promises (GString *line, const struct overview *o, const GPtrArray *mirrors)
{
  g_autoptr (GPtrArray) machines = overview_machines (o),
                        local = file_systems_count (mirrors, NULL);

  for (guint i = 0; i < machines->len; i++) {
    const struct inventory_machine *m = machines->pdata[i];

    if (m->survey != NULL)
      append_excess (line, "machine", m->address, room_of_survey (m->survey));
  }
  for (guint i = 0; i < local->len; i++) {
    const struct file_system_room *fs = local->pdata[i];

    append_excess (line, "the file system of", fs->leg, fs->room);
  }
}

/* The line names what is not well, the worst first. */
static void
check_all (void)
{
  const struct overview_wish wish = { "status", RPC_CLIENT_TIMEOUT, known_timeout (), false };
  g_autoptr (GPtrArray) mirrors = known_mirrors ();
  g_autofree char *error = NULL;
  g_autoptr (Overview) o = overview_take (mirrors, &wish, &error);
  g_autoptr (GString) ok = g_string_new (NULL), warning = g_string_new (NULL),
                      line = g_string_new (NULL);
  struct findings f = {
    .text = { [HEALTH_OK] = ok, [HEALTH_WARNING] = warning, [HEALTH_CRITICAL] = line }
  };

  if (o == NULL)
    die ("%s", error);
  for (unsigned int i = 0; i < o->rows->len; i++)
    check_row (&f, OVERVIEW_ROW (o, i));
  check_machines (&f, o);
  g_string_append_printf (line, "%s%u of %u mirrors ok", warning->str, f.n[HEALTH_OK],
                          o->rows->len);
  append_promises (line, o, mirrors);
  print_check (f.n[HEALTH_CRITICAL] > 0 ? HEALTH_CRITICAL :
               f.n[HEALTH_WARNING] > 0  ? HEALTH_WARNING :
                                          HEALTH_OK,
               line->str);
}

void
command_status (char **unused)
{
  if (socket_path == NULL && geteuid () == 0)
    attach_clean_up_all ();
  mirrors_show_roots ();
  if (options.check)
    (server_is_named () ? check_server : check_all) ();
  else if (options.watch)
    watch_status ();
  else if (server_is_named () &&
           !(mirror_option != NULL && terminal_is_there () && !options.as_json))
    print_one_server ();
  else
    print_all_mirrors ();
}
