/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <glib.h>
#include <inttypes.h>
#include <string.h>
#include <unistd.h>

#include "tool/progress.h"
#include "tool/terminal.h"
#include "tool/dmioctl-text.h"

#define REDRAW_USEC (G_USEC_PER_SEC / 5)
/* The columns that the text around the bar takes. */
#define TEXT_COLUMNS 56
#define LEAST_BAR 5
#define MOST_BAR 40

char *
progress_describe (uint64_t left, uint64_t rate)
{
  g_autofree char *speed = text_size (rate), *time = text_time_left (left, rate);

  return rate == 0 ? g_strdup ("") : g_strdup_printf ("%s/s%s left", speed, time);
}

void
progress_show (struct progress *p, uint64_t done, uint64_t all, uint64_t rate)
{
  const int64_t now = g_get_monotonic_time ();

  if (p->begun_at == 0 || done < p->first) {
    p->begun_at = now;
    p->first = done;
  }
  if (!isatty (fileno (p->stream)) || (done < all && now < p->drawn_at + REDRAW_USEC))
    return;
  if (rate == 0 && now >= p->begun_at + REDRAW_USEC)
    rate = (uint64_t)((double)(done - p->first) * G_USEC_PER_SEC / (double)(now - p->begun_at));

  const int columns = (int)terminal_columns (fileno (p->stream));
  const int width = CLAMP (columns - TEXT_COLUMNS, LEAST_BAR, MOST_BAR);
  const double share = done < all ? (double)done / (double)all : 1;
  g_autofree char *full = g_strnfill ((gsize)(share * width), '#');
  g_autofree char *rest = progress_describe (all - done, done < all ? rate : 0);
  g_autofree char *line =
    g_strdup_printf ("%s [%-*s] %3d %%  %s", p->what, width, full, (int)(share * 100), rest);

  fprintf (p->stream, "\r%.*s\033[K", columns - 1, line);
  fflush (p->stream);
  p->drawn_at = now;
  terminal_set_bar (p->stream);
}

void
progress_clear (struct progress *p)
{
  if (p->drawn_at != 0)
    terminal_clear_bar ();
  p->drawn_at = 0;
}
