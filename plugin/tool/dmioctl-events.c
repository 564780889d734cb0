/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* 'dmioctl events': follows what happens to the mirror, over the end of the server and its next start. */

#include <config.h>

#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include <json-glib/json-glib.h>

#include <json-glib/json-glib.h>

#include "base/clock.h"
#include "base/escape.h"
#include "control/attachment.h"
#include "control/program.h"
#include "tool/dmioctl-server.h"
#include "tool/status/status-private.h"
#include "tool/options.h"
#include "tool/terminal.h"
#include "tool/tool-private.h"
#include "tool/dmioctl-value.h"

/* Between two attempts to reach a server that has gone, in microseconds. */
#define RETRY G_USEC_PER_SEC

/* How long the program of --exec may run, in seconds. */
#define PROGRAM_SECONDS 60

/* The server answers at least every ANSWER seconds, if only that there is no event.  One that does not
 * for PATIENCE seconds does not work.
 */
#define ANSWER 10
#define PATIENCE 30

/* The end of a server is no warning so soon after its guest has moved.  The time that it took to tell the
 * last events does not count, since the end could not be seen meanwhile.
 */
#define MOVE_SECONDS 10

/* Which events have been told: those of the server RUN up to number LAST. */
struct place {
  char *run;
  uint64_t last;
};

static gint64 end_at;           /* g_get_monotonic_time: follow events until then */
static bool as_table;

/*----------------------------------------------------------------------
 * Telling an event
 */

#define HEADING "TIME            EVENT                 MESSAGE"

static void
print_row (GVariant *event)
{
  g_autoptr (GDateTime) utc = g_date_time_new_from_iso8601 (value_get_string (event, "time") ?: "", NULL);
  g_autoptr (GDateTime) local = utc != NULL ? g_date_time_to_local (utc) : NULL;
  g_autofree char *time = local != NULL ? g_date_time_format (local, "%m-%d %T") : NULL;
  g_autofree char *name = value_get_line (event, "event"), *padded = g_strdup_printf ("%-20s  ", name);
  g_autofree char *message = short_names_tidy (value_get_string (event, "message") ?: "");

  printf ("%-14s  ", time ?: "");
  terminal_put (value_get_bool (event, "warning") ? COLOUR_WARNING : COLOUR_NONE, padded);
  terminal_wrap (strlen (HEADING) - strlen ("MESSAGE"), COLOUR_NONE, message);
}

static void
print_event (GVariant *event)
{
  g_autofree char *text = json_gvariant_serialize_data (event, NULL);

  if (as_table)
    print_row (event);
  else
    printf ("%s\n", text);
  if (fflush (stdout) != 0)
    die ("stdout: %s", g_strerror (errno));
}

/* Set DMIO_NAME for the program. */
static char **
set_variable (char **environment, const char *name, GVariant *event, const char *key)
{
  g_autoptr (GVariant) value = g_variant_lookup_value (event, key, NULL);
  g_autofree char *text = NULL;

  if (value == NULL || g_variant_is_of_type (value, G_VARIANT_TYPE_MAYBE))
    return g_environ_unsetenv (environment, name);
  text = g_variant_is_of_type (value, G_VARIANT_TYPE_STRING) ?
    escape_undo (g_variant_get_string (value, NULL)) :
    g_strdup_printf ("%" G_GUINT64_FORMAT, value_get_number (event, key));
  return g_environ_setenv (environment, name, text, TRUE);
}

static void
run_program (char *program, GVariant *event)
{
  g_auto (GStrv) environment = g_get_environ ();
  g_autofree char *error = NULL;
  const char *name = value_get_string (event, "event");
  int status = 0;
  GPid pid;

  environment = set_variable (environment, "DMIO_EVENT", event, "event");
  environment = set_variable (environment, "DMIO_NUMBER", event, "number");
  environment = set_variable (environment, "DMIO_TIME", event, "time");
  environment = set_variable (environment, "DMIO_LEG", event, "leg");
  environment = set_variable (environment, "DMIO_NAME", event, "name");
  environment = set_variable (environment, "DMIO_MESSAGE", event, "message");
  environment = g_environ_setenv (environment, "DMIO_WARNING",
                                  value_get_bool (event, "warning") ? "1" : "0", TRUE);
  pid = program_start (&(struct program){ PROGRAM_ARGV (program), environment, .leads_group = true }, &error);
  if (pid == 0)
    die ("--exec: %s", error);
  if (!program_await (pid, PROGRAM_SECONDS * NSEC_PER_SEC, &status)) {
    kill (-pid, SIGKILL);
    program_await (pid, PROGRAM_FOREVER, NULL);
    fprintf (stderr, "dmioctl: %s: killed, as it took longer than %d s for %s\n", program,
             PROGRAM_SECONDS, name);
  }
  else if (status != 0)
    fprintf (stderr, "dmioctl: %s: failed for %s\n", program, name);
}

static void
tell (GVariant *event)
{
  if (options.exec != NULL)
    run_program (options.exec, event);
  else
    print_event (event);
}

/* Tell what only this process knows. */
static void
tell_own (const char *name, bool warning, const char *message)
{
  g_autoptr (GDateTime) now = g_date_time_new_now_utc ();
  g_autofree char *time = g_date_time_format (now, "%FT%T.000Z");
  g_autoptr (GVariant) event = NULL;
  GVariantDict dict;

  g_variant_dict_init (&dict, NULL);
  g_variant_dict_insert (&dict, "time", "s", time);
  g_variant_dict_insert (&dict, "event", "s", name);
  g_variant_dict_insert (&dict, "warning", "b", warning);
  g_variant_dict_insert (&dict, "message", "s", message);
  event = g_variant_ref_sink (g_variant_dict_end (&dict));
  tell (event);
}

/*----------------------------------------------------------------------
 * Asking the server
 */

static double
seconds_left (void)
{
  return MAX (end_at - g_get_monotonic_time (), 0) / (double) G_USEC_PER_SEC;
}

/* Ask for the events after PLACE; or, if that has no run, only which the last one is. */
static GVariant *
ask (GIOStream *stream, const struct place *place, char **error)
{
  GVariant *params = place->run == NULL ? no_params () :
    g_variant_new_parsed ("{'run': <%s>, 'since': <%x>, 'timeout': <%d>}", place->run, (gint64) place->last,
                          MIN (seconds_left (), (double) ANSWER));

  return try_to_call (stream, "events", params, error);
}

/* Tell the events of an answer, and go on after them.  False if there are none and time is up. */
static bool
take (GVariant *answer, struct place *place)
{
  g_autoptr (GPtrArray) events = value_get_list (answer, "events");
  guint i;

  if (value_get_bool (answer, "gone"))
    tell_own ("events-gone", true, "some events are no longer kept by the server");
  for (i = 0; i < events->len; i++)
    tell (events->pdata[i]);
  g_free (place->run);
  place->run = g_strdup (value_get_string (answer, "run"));
  place->last = value_get_number (answer, "last");
  return events->len > 0 || seconds_left () > 0;
}

/* Connect again until that succeeds.  Returns NULL if time is up before. */
static GIOStream *
connect_again (void)
{
  GIOStream *stream = NULL;

  while (stream == NULL && seconds_left () > 0) {
    g_autofree char *error = NULL;

    g_usleep (RETRY);
    stream = try_to_connect (PATIENCE, &error);
  }
  return stream;
}

/* Tell all events until time is up.  A server that hangs lets clients connect, but does not answer: so it
 * is back only when it does.
 */
static void
follow (GIOStream *stream, struct place *place)
{
  bool gone = false, more = true;
  uint32_t busy_seconds = 0;

  while (more && stream != NULL) {
    g_autofree char *error = NULL;
    g_autoptr (GVariant) answer = ask (stream, place, &error);
    const gint64 answered_at = g_get_monotonic_time ();

    if (answer != NULL && gone)
      tell_own ("server-back", false, "the server answers again");
    if (answer == NULL && !gone)
      tell_own ("server-gone", !attachment_has_moved (socket_path, MOVE_SECONDS + busy_seconds), error);
    gone = answer == NULL;
    if (!gone) {
      more = take (answer, place);
      busy_seconds = (uint32_t) ((g_get_monotonic_time () - answered_at) / G_USEC_PER_SEC);
    }
    else {
      g_object_unref (stream);
      stream = connect_again ();
    }
  }
  g_clear_object (&stream);
}

void
command_events (char **unused)
{
  GIOStream *stream = connect_to_server (PATIENCE);
  struct place place = { .run = NULL };
  g_autoptr (GVariant) first = call (stream, "events", no_params ());

  as_table = terminal_is_there () && !options.as_json && options.exec == NULL;
  if (as_table)
    terminal_put (COLOUR_BOLD, HEADING "\n");
  end_at = G_MAXINT64;
  take (first, &place);
  if (options.timeout < INT32_MAX)
    end_at = g_get_monotonic_time () + (gint64) (options.timeout * G_USEC_PER_SEC);
  if (options.since >= 0)
    place.last = options.since;
  follow (stream, &place);
  g_free (place.run);
}
