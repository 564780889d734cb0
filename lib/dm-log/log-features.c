/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The features of a log (U1).  log->lock owns the set. */

#include <config.h>

#include "dm-log/log-private.h"

/* In the order of their bits. */
static const struct {
  const char *name, *text;
} features[] = {
  { "own-checksums", "the checksums of a leg stay sure when other legs are missing at a start" },
  { "new-clients",
    "after a power cut of all machines, a program that starts later gets no error at its first "
    "flush; if clients reach the socket through a proxy that forks, first set reconnect-window=" },
  { "disk-labels",
    "labelled disks get a second copy of their label, and a partition table that shows other "
    "programs that they are in use" },
  { NULL, NULL }, /* DM_LOG_ROLLBACK */
  { "lost-blocks",
    "a resync goes on past a block that no leg can read, even if that has no sure checksum" },
};

G_STATIC_ASSERT ((DM_LOG_FEATURES | DM_LOG_ROLLBACK) == (1U << G_N_ELEMENTS (features)) - 1);

const char *
dm_log_feature_name (enum dm_log_feature feature)
{
  return features[__builtin_ctz (feature)].name;
}

const char *
dm_log_feature_text (enum dm_log_feature feature)
{
  return features[__builtin_ctz (feature)].text;
}

uint32_t
dm_log_features (struct dm_log *log)
{
  pthread_mutex_lock (&log->lock);
  const uint32_t set = log->features;
  pthread_mutex_unlock (&log->lock);
  return set;
}

static int
change (struct dm_log *log, uint32_t cleared, uint32_t set)
{
  pthread_mutex_lock (&log->lock);
  const uint32_t wanted = (log->features & ~cleared) | set;
  log->super_wanted += log->features != wanted;
  log->features = wanted;
  const int r = log_commit (log, false);
  pthread_mutex_unlock (&log->lock);
  return r;
}

int
dm_log_upgrade (struct dm_log *log)
{
  return change (log, 0, DM_LOG_FEATURES);
}

int
dm_log_set_rollback (struct dm_log *log, bool is_set)
{
  return change (log, DM_LOG_ROLLBACK, is_set ? DM_LOG_ROLLBACK : 0);
}
