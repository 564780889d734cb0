/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <errno.h>

#include "dm-log/log-private.h"
#include "dm-log/log-read.h"
#include "dm-log/log-unread.h"

bool
log_is_own_copy_unread (struct dm_log *log, unsigned int leg)
{
  for (unsigned long left = log->unread; left != 0; left &= left - 1)
    if (log_leg_of (log, &log->copies[__builtin_ctzl (left)]) == (int)leg)
      return true;
  return (log_votes_of (log, 1UL << leg) & log->unread) != 0;
}

bool
log_is_written_off (const struct dm_log *log, unsigned int leg)
{
  return log->legs[leg].info.state != DM_LOG_IN_SYNC && !log->legs[leg].info.is_new &&
         log_count_bits (log->out_of_sync[leg].disk, log->g.map_words) == log->g.chunks;
}

void
log_write_off (struct dm_log *log, unsigned int leg)
{
  struct log_super_leg *info = &log->legs[leg].info;

  pthread_mutex_lock (&log->lock);
  const bool is_needed = log->voters == 0 && info->state != DM_LOG_IN_SYNC && !info->stamp.valid &&
                         !log_is_written_off (log, leg);
  if (is_needed) {
    info->is_new = false; /* it may have got in sync elsewhere */
    log->super_wanted++;
  }
  pthread_mutex_unlock (&log->lock);
  if (is_needed) {
    dm_log_set_all_out_of_sync (log, leg);
    dm_log_commit (log);
  }
}

void
log_clear_foreign (struct dm_log *log, unsigned int leg)
{
  pthread_mutex_lock (&log->lock);
  log->legs[leg].info.foreign = false;
  log->super_wanted++;
  pthread_mutex_unlock (&log->lock);
}

static void
erase_if_unreadable (struct dm_log *log, unsigned int copy)
{
  struct log_writer writer = { 0 };
  struct log_find find;

  if (log_writer_init (&writer)) {
    log_find_copy (&log->copies[copy].region, writer.buffer, writer.checksum, &find);
    if (find.what == LOG_FIND_UNREADABLE && find.error == EIO)
      log_erase (log, &writer, 1UL << copy, LOG_LABEL_NEW);
  }
  log_writer_fini (&writer);
}

/* As in log-join.c, the copies in use must have recorded that it is out of use. */
void
log_erase_unreadable (struct dm_log *log, const char *id)
{
  pthread_mutex_lock (&log->lock);
  log_begin_to_look (log);
  for (unsigned int i = 0; i < log->num_copies && !log->dead; i++) {
    const struct log_copy *copy = &log->copies[i];

    if (!(log->current & 1UL << i) && log_is_there (copy) && copy->superseded && !copy->released &&
        g_strcmp0 (copy->leg, id) == 0) {
      pthread_mutex_unlock (&log->lock);
      erase_if_unreadable (log, i);
      pthread_mutex_lock (&log->lock);
    }
  }
  log_end_to_look (log);
  pthread_mutex_unlock (&log->lock);
}

bool
log_check_record (const struct dm_log *log, bool may_forget, char **error)
{
  static const char fault[] =
    "the log's block with the snapshots, settings, name and spares of the "
    "volume is damaged or unreadable on all copies that are there";

  if (log->super.legs[LOG_RECORD].revision == 0 || log_has_record (log))
    return true;

  g_autofree char *missing = may_forget ? NULL : dm_log_missing_copies (log);

  if (missing == NULL)
    g_warning ("%s; give the settings again; the images of snapshots stay in their directories",
               fault);
  else
    log_refuse (error,
                "%s; bring back %s; or, to forget all that, say degraded=yes for one start, and "
                "take each region= of a former leg out of the configuration",
                fault, missing);
  return missing == NULL;
}
