/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The features of a log (U1).  log->lock owns the set. */

#include <config.h>

#include <errno.h>

#include "dm-log/log-duplicates.h"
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
  { "lost-blocks", "a resync goes on past a block that no leg can read" },
  { "log-duplicates", "a bad sector in the last copy of the log does not stop a start" },
};

static_assert ((DM_LOG_FEATURES | DM_LOG_ROLLBACK) == (1U << G_N_ELEMENTS (features)) - 1);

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

/* Locked, but for the I/O; the caller is leading. */
static bool
has_room_for_duplicates (struct dm_log *log)
{
  for (unsigned int i = LOG_FIRST_DUPLICATE; i < LOG_MAX_LEGS; i++)
    if ((i >= LOG_LABEL_DUPLICATE || log_described_at (log, i - LOG_FIRST_DUPLICATE) >= 0) &&
        log_room_for (log, i, 0) != log->current)
      return false;
  return true;
}

/* Locked, but for the I/O; the caller is leading and has set restoring.  Writing the originals
 * makes the duplicates.  The next commit brings the feature to the other superblock.
 */
static int
add_duplicates (struct dm_log *log)
{
  const unsigned long copies = log->current;

  if (log->features & DM_LOG_DUPLICATES)
    return 0;
  if (log->num_legs > LOG_DUPLICATES_MOST_SLOTS)
    return log_room_for (log, LOG_SUPER_DUPLICATE, 0) == copies ? 0 : -ENOSPC;
  if (!has_room_for_duplicates (log))
    return -ENOSPC;
  log->features |= DM_LOG_FEATURES;
  for (unsigned int i = 0; i < LOG_FIRST_DUPLICATE; i++)
    if (log_described_at (log, i) >= 0)
      log_flag_block (log->sets, log_leg_at (&log->g, i));
  log->super_wanted++;
  if (log->dead)
    return 0;
  pthread_mutex_unlock (&log->lock);
  log_put_labels (log, copies);
  pthread_mutex_lock (&log->lock);
  log_run_commit (log);
  log->super_wanted++;
  return 0;
}

int
dm_log_upgrade (struct dm_log *log)
{
  pthread_mutex_lock (&log->lock);
  log_begin_to_look (log);
  log_wait_to_lead (log);
  const int r = add_duplicates (log);
  log_end_to_lead (log);
  log_end_to_look (log);
  pthread_mutex_unlock (&log->lock);
  return r < 0 ? r : change (log, 0, DM_LOG_FEATURES);
}

int
dm_log_set_rollback (struct dm_log *log, bool is_set)
{
  return change (log, DM_LOG_ROLLBACK, is_set ? DM_LOG_ROLLBACK : 0);
}

int
dm_log_leave_version_4 (struct dm_log *log)
{
  return change (log, 0, DM_LOG_OWN_CHECKSUMS);
}
