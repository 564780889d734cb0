/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* How a volume talks to the program that owns it.  Any thread can call these functions. */

#ifndef DMIO_VOLUME_OWNER_H
#define DMIO_VOLUME_OWNER_H

#include <glib.h>

#include "config/refuse.h"
#include "base/notice.h"

/* The callbacks are called by any thread, with locks held, and must not use the volume. */
struct volume_owner {
  /* Events, which are lines for the log, too. */
  struct notice_sink notices;
  /* Any other line for the log.  LEVEL: G_LOG_LEVEL_CRITICAL, _WARNING, _MESSAGE or _DEBUG. */
  void (*message) (void *context, GLogLevelFlags level, const char *text);
  /* Another server has taken over (T3).  Called once; no request fails for that reason before it
   * returns, and none succeeds after.  It need not return; if it does, the volume is to be freed.
   */
  void (*taken_over) (void *context, const char *text);
  /* A request has to wait for a majority (Q6): its thread calls this, with no lock held that others
   * need, to wait for a moment.  If it returns false the request fails.  NULL: none waits. */
  bool (*pause) (void *context);
  /* The addresses of the machines that this host knows, to be freed with g_strfreev; or NULL with
   * *ERROR.  Without this, the volume looks for no machine. */
  char **(*list_machines) (char **error);
  void *context;
  bool fills;      /* a new volume cannot be started again before volume_filled */
  bool is_reader;  /* with readonly=yes: the program has said that, and not the user */
  bool is_dry_run; /* with readonly=yes: a member counts only if it could be written */
};

/* The context of a command that changes a running volume. */
struct command_context {
  bool overwrite;       /* --overwrite */
  bool ask;             /* stop before something known is overwritten */
  bool asked;           /* set if it has stopped for that: then the error says what is there */
  GPtrArray *remarks;   /* NULL, or gets what the user has to hear: strings that g_free frees */
  bool needs_empty;     /* --overwrite is no remedy, as for a spare */
  char label[37];       /* set by labelling_add: the id of the named disk; or empty */
  enum refusal refusal; /* set with an error that is final */
};

/* Log a line, and append it to the remarks of CMD, which may be NULL. */
extern void remark (const struct volume_owner *owner, struct command_context *cmd,
                    GLogLevelFlags level, const char *fmt, ...) G_GNUC_PRINTF (4, 5);

#define owner_error(owner, ...) remark (owner, NULL, G_LOG_LEVEL_CRITICAL, __VA_ARGS__)
#define owner_message(owner, ...) remark (owner, NULL, G_LOG_LEVEL_MESSAGE, __VA_ARGS__)
#define owner_debug(owner, ...) remark (owner, NULL, G_LOG_LEVEL_DEBUG, __VA_ARGS__)

/* Like refuse, if there can be several reasons: the one before, if any, goes to the log. */
#define refuse_also(owner, error, ...)                                                             \
  (*(error) != NULL ? owner_error (owner, "%s", *(error)) : (void)0, refuse (error, __VA_ARGS__))

#endif /* DMIO_VOLUME_OWNER_H */
