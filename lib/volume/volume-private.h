/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* What the files of struct volume share: volume.c (life and requests), assemble.c (the start,
 * with apply.c) and reconfigure.c (the commands).  Each calls only those named after it.  The
 * fields do not change after volume_assemble; each module behind them has its own locks.
 */

#ifndef DMIO_VOLUME_PRIVATE_H
#define DMIO_VOLUME_PRIVATE_H

#include "dm-mirror/dm-mirror.h"
#include "volume/members/cluster.h"
#include "config/owner.h"
#include "config/params-source.h"

struct volume {
  struct volume_owner owner;
  struct params params;
  struct params_source *source;
  struct scheduler *scheduler;
  struct events *events;
  struct stats *stats;
  struct trackers *trackers;
  struct claim *claim;
  uint64_t claimed_at;   /* when it had its term, in nsec of CLOCK_BOOTTIME */
  struct reader *reader; /* only with readonly=yes and a log */
  struct devices *devices;
  struct legs *legs;
  struct log_files *files; /* NULL with log=none, as are the next nine */
  struct closing *closing;
  struct registry *registry;
  struct spares *spares;
  struct returns *returns;
  struct labels *labels;
  struct run *run;         /* NULL with readonly=yes, too */
  struct cluster *cluster; /* NULL unless it is on machines */
  struct dm_log *log;
  struct dm_sum *sums;
  struct dm_mirror *mirror;
  bool in_sidecars;     /* see struct plan */
  bool may_start_later; /* see volume_may_start_later */
  bool ends_replace;    /* atomic: a thread is completing one, or cancelling it */
  struct scrub *scrub;  /* from volume_start_jobs on, as is the next */
  struct health_events *health;
  struct backups *backups; /* likewise, if there is a log */
};

#define VOLUME_QUORUM_OF_ONE                                                                       \
  "a write is acknowledged when one leg has it, so the loss of that machine can lose it; three "   \
  "legs or quorum=2 prevent that"

/* May a command begin?  NEEDS_COPY: only if a copy of the log can record it. */
extern bool volume_may_change (struct volume *v, bool needs_copy, char **error);
/* The slot of the leg that the user calls TEXT, or -1. */
extern int volume_find_leg (struct volume *v, const char *text, char **error);
/* See log_files_open_for_leg. */
extern int volume_open_copies (struct volume *v, const char *id, char **error);

/* For struct spares_options and returns_options, with V as CONTEXT. */
extern bool volume_use_spare (void *context, unsigned int number, const struct spec *spare,
                              const struct identity *recorded, char **error);
extern bool volume_remove_replaced (void *context, unsigned int slot, char **error);

#endif /* DMIO_VOLUME_PRIVATE_H */
