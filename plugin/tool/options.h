/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The options of the command line. */

#ifndef DMIO_TOOL_OPTIONS_H
#define DMIO_TOOL_OPTIONS_H

#include <glib.h>

#define FOREVER G_MAXDOUBLE

struct dmioctl_options {
  gboolean as_json, takeover, full, overwrite, cancel, repair;
  gboolean watch, check, wait, classic, foreground, no_integrity, salvage, yes, dry_run;
  gboolean verbose, legs, force, create;
  gboolean takeover_if_dead, start_all, import, if_dead, announce, guest, incoming;
  double timeout;      /* seconds */
  char **to, **not_on; /* addresses */
  gint64 since;        /* number of an event */
  char *exec, *listen, *rate, *repair_from;
  char *size, *from, *owner, **logs;
  char *copies, *rebuild_after, *away_for;
  gboolean scheduled;
  char *keep, *exec_timeout, *result, *directory;
  gboolean thick, data, ignore_rescue;
  char *method;    /* the command as the server calls it: "log_add" for 'log add' */
  int exit_status; /* for a command that returns */
};
extern struct dmioctl_options options;

#endif /* DMIO_TOOL_OPTIONS_H */
