/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <stdarg.h>
#include <stdbool.h>
#include <stdio.h>
#include <sys/stat.h>
#include <syslog.h>
#include <unistd.h>

#define NBDKIT_API_VERSION 2
#include <nbdkit-plugin.h>

#include <glib.h>

#include "base/escape.h"
#include "text/log.h"

static guint handler;
static pid_t first_pid;         /* before nbdkit forked, if it does */

/*----------------------------------------------------------------------
 * The journal
 */

static const char *
priority (GLogLevelFlags level)
{
  return level & (G_LOG_LEVEL_ERROR | G_LOG_LEVEL_CRITICAL) ? "3" :
    level & G_LOG_LEVEL_WARNING ? "4" :
    level & G_LOG_LEVEL_MESSAGE ? "5" : level & G_LOG_LEVEL_INFO ? "6" : "7";
}

/* NOTICE: where the line comes from, or NULL.  False if stderr is not the journal, or it cannot be written. */
static bool
to_journal (GLogLevelFlags level, const struct notice *notice, const char *line)
{
  char leg[16];
  GLogField fields[7] = {
    { "MESSAGE", line, -1 },
    { "PRIORITY", priority (level), -1 },
    { "SYSLOG_IDENTIFIER", "nbdkit", -1 },
  };
  unsigned int n = 3;

  if (notice != NULL) {
    fields[n++] = (GLogField) { "MESSAGE_ID", notice_id (notice->kind), -1 };
    fields[n++] = (GLogField) { "DMIO_EVENT", notice_name (notice->kind), -1 };
  }
  if (notice != NULL && notice->leg >= 0) {
    snprintf (leg, sizeof leg, "%d", notice->leg);
    fields[n++] = (GLogField) { "DMIO_LEG", leg, -1 };
  }
  if (notice != NULL && notice->name != NULL)
    fields[n++] = (GLogField) { "DMIO_NAME", notice->name, -1 };
  return g_log_writer_is_journald (STDERR_FILENO) &&
    g_log_writer_journald (level, fields, n, NULL) == G_LOG_WRITER_HANDLED;
}

/*----------------------------------------------------------------------
 * Every log
 */

/* nbdkit forks for --run, too, but then keeps its output. */
static bool
is_in_background (void)
{
  struct stat out, null;

  return getpid () != first_pid && fstat (STDOUT_FILENO, &out) == 0 &&
    stat ("/dev/null", &null) == 0 && out.st_rdev == null.st_rdev && S_ISCHR (out.st_mode);
}

static void
good_news (const char *line)
{
  if (is_in_background ())
    syslog (LOG_NOTICE, "notice: %s", line);
  else
    fprintf (stderr, "nbdkit: notice: %s\n", line);
}

static void
put (GLogLevelFlags level, const struct notice *notice, const char *message)
{
  g_autofree char *line = escape_line (message);

  if (level & (G_LOG_LEVEL_INFO | G_LOG_LEVEL_DEBUG))
    nbdkit_debug ("%s", line);
  else if (to_journal (level, notice, line))
    return;
  else if (level & G_LOG_LEVEL_MESSAGE)
    good_news (line);
  else
    nbdkit_error ("%s", line);
}

void
report_error (const char *fmt, ...)
{
  g_autofree char *message = NULL;
  va_list args;

  va_start (args, fmt);
  message = g_strdup_vprintf (fmt, args);
  va_end (args);
  put (G_LOG_LEVEL_CRITICAL, NULL, message);
}

void
log_notice (void *unused, const struct notice *notice)
{
  if (!notice->unlogged)
    put (notice_level (notice->kind), notice, notice->message);
}

static void
from_glib (const char *domain, GLogLevelFlags level, const char *message,
           gpointer unused)
{
  put (level, NULL, message);
}

void
log_route (void)
{
  first_pid = getpid ();
  handler = g_log_set_handler (G_LOG_DOMAIN,
                               G_LOG_LEVEL_MASK | G_LOG_FLAG_FATAL |
                               G_LOG_FLAG_RECURSION,
                               from_glib, NULL);
}

void
log_unroute (void)
{
  g_log_remove_handler (G_LOG_DOMAIN, handler);
}
