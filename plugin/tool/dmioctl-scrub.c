/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <inttypes.h>
#include <stdio.h>

#include "tool/progress.h"
#include "tool/dmioctl-scrub.h"
#include "tool/dmioctl-server.h"
#include "tool/dmioctl-text.h"
#include "tool/dmioctl-value.h"
#include "tool/terminal.h"

/* How often scrub_await_end asks. */
#define ASK_INTERVAL (G_USEC_PER_SEC / 5)

/* RESULT is "now" or "last". */
static void
print_found (GVariant *result)
{
  uint64_t different = value_get_number (result, "different"), unread = value_get_number (result, "unread");
  g_autofree char *differ = text_size (different), *cannot = text_size (unread);
  g_autofree char *repaired = text_size (value_get_number (result, "repaired"));

  if (different > 0)
    printf ("%s differ", differ);
  else
    printf ("no difference");
  if (value_get_number (result, "repaired") > 0)
    printf (", %s repaired", repaired);
  if (unread > 0)
    printf (", %s cannot be read", cannot);
}

static void
print_now (GVariant *scrub, GVariant *now)
{
  const char *state = value_get_string (scrub, "state");

  printf ("scrub: %.0f %% done, ", value_get_double (now, "progress"));
  print_found (now);
  printf ("%s\n", g_strcmp0 (state, "paused") == 0 ? "; paused until 'dmioctl scrub resume'" :
          g_strcmp0 (state, "waiting") == 0 ? "; waits until two legs are in sync and all can be compared" : "");
}

static void
print_last (GVariant *last)
{
  g_autofree char *ended = text_time (last, "ended");
  double progress = value_get_double (last, "progress");

  if (progress < 100)
    printf ("last scrub was stopped at %.0f %%, %s: ", progress, ended);
  else
    printf ("last scrub ended %s: ", ended);
  print_found (last);
  printf ("\n");
}

static void
print_summary (GVariant *scrub, bool both)
{
  g_autoptr (GVariant) now = value_get_object (scrub, "now");
  g_autoptr (GVariant) last = value_get_object (scrub, "last");

  if (now != NULL)
    print_now (scrub, now);
  if (last != NULL && (both || now == NULL))
    print_last (last);
  if (now == NULL && last == NULL)
    printf ("there was no scrub yet\n");
}

void
scrub_print (GVariant *status)
{
  g_autoptr (GVariant) scrub = value_get_object (status, "scrub");

  if (scrub != NULL)
    print_summary (scrub, false);
}

/* Print "region 1" or "regions 0, 2". */
static void
print_legs (GPtrArray *numbers)
{
  guint i;

  terminal_printf ("region%s", numbers->len > 1 ? "s" : "");
  for (i = 0; i < numbers->len; i++)
    printf ("%s %" PRIi64, i > 0 ? "," : "", g_variant_get_int64 (numbers->pdata[i]));
}

static void
print_difference (GVariant *difference)
{
  g_autoptr (GPtrArray) legs = value_get_list (difference, "legs");
  g_autoptr (GPtrArray) wrong = value_get_list (difference, "wrong");

  printf ("offset %" PRIu64 ", %" PRIu64 " bytes: ", value_get_number (difference, "offset"),
          value_get_number (difference, "length"));
  print_legs (wrong->len > 0 ? wrong : legs);
  printf (" differ%s%s%s\n", wrong->len == 1 ? "s" : "", wrong->len == 0 ? "" :
          value_get_bool (difference, "by_checksum") ? " from the checksums" : " from the others",
          value_get_bool (difference, "repaired") ? "; repaired" : "");
}

void
scrub_print_all (GVariant *scrub)
{
  g_autoptr (GPtrArray) list = value_get_list (scrub, "list");
  guint i;

  print_summary (scrub, true);
  for (i = 0; i < list->len; i++)
    print_difference (list->pdata[i]);
}

void
scrub_print_integrity (GVariant *status, bool also_off)
{
  g_autoptr (GVariant) integrity = value_get_object (status, "integrity");
  g_autofree char *to_fill = NULL;
  uint64_t copies, lost;

  if (integrity == NULL) {
    if (also_off)
      printf ("checksums: off\n");
    return;
  }
  copies = value_get_number (integrity, "copies");
  lost = value_get_number (integrity, "lost");
  to_fill = text_size (value_get_number (integrity, "to_fill"));
  if (copies == 0)
    printf ("checksums: on, but no copy of them can be written");
  else
    printf ("checksums: on, in %" PRIu64 " cop%s", copies, copies == 1 ? "y" : "ies");
  if (copies > 0 && value_get_number (integrity, "to_fill") > 0)
    printf ("; %s have none yet", to_fill);
  if (lost > 0)
    printf ("; blocks that no leg has right were needed %" PRIu64 " time%s", lost, lost == 1 ? "" : "s");
  printf ("\n");
  if (value_get_number (integrity, "unverified") > 0) {
    g_autofree char *bytes = text_size (value_get_number (integrity, "unverified"));

    printf ("unverified: %s were used without their checksums; the events data-unverified say where\n", bytes);
  }
}

/* The member KEY of the scrub in a status, an object; or NULL. */
static GVariant *
get_result (GVariant *status, const char *key)
{
  g_autoptr (GVariant) scrub = value_get_object (status, "scrub");

  return value_get_object (scrub, key);
}

static bool
is_in_state (GVariant *status, const char *state)
{
  g_autoptr (GVariant) scrub = value_get_object (status, "scrub");

  return g_strcmp0 (value_get_string (scrub, "state"), state) == 0;
}

/* Returns the rate, and sets *DONE to the bytes that the scrub in progress has compared. */
static uint64_t
get_pace (GVariant *status, uint64_t *done)
{
  g_autoptr (GVariant) scrub = value_get_object (status, "scrub");
  g_autoptr (GVariant) now = get_result (status, "now");

  *done = value_get_double (now, "progress") / 100 * value_get_number (status, "size");
  return now != NULL ? value_get_number (scrub, "rate") : 0;
}

void
scrub_print_pace (GVariant *status)
{
  uint64_t done;
  const uint64_t rate = get_pace (status, &done);
  g_autofree char *pace = progress_describe (value_get_number (status, "size") - done, rate);

  if (rate > 0)
    printf ("comparing %s\n", pace);
}

GVariant *
scrub_await_end (GIOStream *stream, GVariant *status, double seconds)
{
  const gint64 begun = g_get_monotonic_time ();
  g_autoptr (GVariant) last = NULL;
  struct progress bar = { stderr, .what = "scrub" };
  bool told = false;

  while (is_in_state (status, "running") || is_in_state (status, "waiting")) {
    uint64_t done;
    const uint64_t rate = get_pace (status, &done);

    if ((double) (g_get_monotonic_time () - begun) / G_USEC_PER_SEC >= seconds)
      die ("the scrub has not ended in that time, and goes on; see 'dmioctl scrub status'");
    if (!told && is_in_state (status, "waiting")) {
      note ("the scrub waits until two legs are in sync and all can be compared");
      told = true;
    }
    progress_show (&bar, done, value_get_number (status, "size"), rate);
    g_variant_unref (status);
    g_usleep (ASK_INTERVAL);
    status = call (stream, "status", no_params ());
  }
  progress_clear (&bar);
  if (is_in_state (status, "paused"))
    die ("the scrub is paused until 'dmioctl scrub resume'");
  last = get_result (status, "last");
  if (value_get_double (last, "progress") < 100)
    die ("the scrub was stopped before its end; see 'dmioctl scrub status'");
  return status;
}
