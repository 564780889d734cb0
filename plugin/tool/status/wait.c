/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <stdio.h>

#include "tool/options.h"
#include "tool/status/status-private.h"
#include "tool/progress.h"
#include "tool/dmioctl-server.h"
#include "tool/terminal.h"
#include "tool/dmioctl-text.h"
#include "tool/dmioctl-value.h"
#include "tool/tool-private.h"

#define BAR_USEC (G_USEC_PER_SEC / 4)
/* In a script, the reasons for waiting are reported after so many seconds. */
#define QUIET_SECONDS 5.0

struct waiting {
  GIOStream *stream;
  int64_t begun_at;
  GHashTable *reported; /* the causes and subjects of the reported problems */
  struct progress bar;
  uint64_t most, done; /* bytes to compare: the bar never goes back */
};

static double
seconds_left (const struct waiting *w)
{
  const double spent = (double)(g_get_monotonic_time () - w->begun_at) / G_USEC_PER_SEC;

  return options.timeout == FOREVER ? FOREVER : MAX (options.timeout - spent, 0);
}

/* If the mirror is not in sync after SECONDS, the server says why. */
static GVariant *
try_to_wait (const struct waiting *w, double seconds, char **error)
{
  GVariantDict params;

  g_variant_dict_init (&params, NULL);
  if (seconds != FOREVER)
    g_variant_dict_insert (&params, "timeout", "d", seconds);
  if (options.legs)
    g_variant_dict_insert (&params, "legs", "b", TRUE);
  return try_to_call (w->stream, "wait", g_variant_dict_end (&params), error);
}

static void
report_reasons (struct waiting *w, GVariant *status)
{
  g_autoptr (GVariant) health = value_get_object (status, "health");
  g_autoptr (GPtrArray) problems = value_get_list (health, "problems");
  g_autoptr (GPtrArray) names = short_names_new (status);

  for (guint i = 0; i < problems->len; i++) {
    GVariant *problem = problems->pdata[i];
    g_autofree char *text =
      short_names_apply (status, names, value_get_string (problem, "text") ?: "");

    if (value_get_bool (problem, "holds_wait") &&
        g_hash_table_add (w->reported,
                          g_strdup_printf ("%s %g %g", value_get_string (problem, "cause"),
                                           value_get_double (problem, "leg"),
                                           value_get_double (problem, "copy"))))
      note ("waiting, as %s", text);
  }
}

static bool
is_over (GVariant *status)
{
  return options.legs ? text_is_in_sync (status) : status_is_complete (status);
}

static void
draw_bar (struct waiting *w, GVariant *status)
{
  g_autoptr (GVariant) sums = value_get_object (status, "integrity");
  const uint64_t to_fill = options.legs ? 0 : value_get_number (sums, "to_fill");
  const uint64_t left = is_over (status) ? 0 : text_left_to_do (status) + to_fill;

  w->most = MAX (w->most, left);
  w->done = MAX (w->done, w->most - left);
  if (w->most > 0 || is_over (status))
    progress_show (&w->bar, w->done, w->most, to_fill == 0 ? value_get_number (status, "rate") : 0);
}

static void
watch (struct waiting *w)
{
  for (;; g_usleep (BAR_USEC)) {
    g_autoptr (GVariant) status = call (w->stream, "status", no_params ());

    if (!is_over (status))
      report_reasons (w, status);
    draw_bar (w, status);
    if (is_over (status) || (text_is_paused (status) && !text_is_in_sync (status)) ||
        seconds_left (w) == 0)
      break;
  }
  progress_clear (&w->bar);
}

static void
wait_quietly (struct waiting *w)
{
  g_autofree char *error = NULL;
  g_autoptr (GVariant) result = try_to_wait (w, QUIET_SECONDS, &error);
  g_autoptr (GVariant) status = NULL;
  g_autofree char *gone = NULL;

  if (result != NULL)
    return;
  status = try_to_call (w->stream, "status", no_params (), &gone);
  if (status == NULL)
    die ("%s", error);
  if (!text_is_paused (status))
    report_reasons (w, status);
}

void
command_wait (char **unused)
{
  g_autoptr (GIOStream) stream = connect_to_server (0);
  g_autoptr (GHashTable) reported = g_hash_table_new_full (g_str_hash, g_str_equal, g_free, NULL);
  struct waiting w = { stream, g_get_monotonic_time (), reported,
                       .bar = { stdout, .what = "resync" } };
  g_autofree char *error = NULL;

  if (terminal_is_there ())
    watch (&w);
  else if (options.timeout > 2 * QUIET_SECONDS)
    wait_quietly (&w);

  g_autoptr (GVariant) status = try_to_wait (&w, seconds_left (&w), &error);

  if (status == NULL)
    die ("%s", error);

  g_autofree char *volume = text_volume (status);

  terminal_outcome ("%s", volume);
}
