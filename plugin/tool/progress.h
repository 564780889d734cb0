/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The one progress bar of all commands, with a rate and the time that is left. */

#ifndef DMIO_TOOL_PROGRESS_H
#define DMIO_TOOL_PROGRESS_H

#include <stdint.h>
#include <stdio.h>

/* The caller sets the first two fields, and the others to zero. */
struct progress {
  FILE *stream;     /* nothing is shown unless it is a terminal */
  const char *what; /* one word */

  int64_t begun_at, drawn_at;
  uint64_t first; /* the bytes that were done at begun_at */
};

/* DONE and ALL are bytes.  RATE is in bytes per second; 0: as it has been since the first call. */
extern void progress_show (struct progress *p, uint64_t done, uint64_t all, uint64_t rate);

/* Take the bar away.  It can be shown again afterwards. */
extern void progress_clear (struct progress *p);

/* Returns "12 MiB/s, about 3 minutes left", to be freed with g_free; empty if RATE is 0. */
extern char *progress_describe (uint64_t left, uint64_t rate);

#endif /* DMIO_TOOL_PROGRESS_H */
