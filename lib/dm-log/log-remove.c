/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Removing a copy of the log for good.  Its slot in log->copies is free afterwards: the device of a
 * slot in use is not NULL.
 *
 * While restoring is set, nobody examines copies that are not in use, or looks for deleted files.
 * So the caller can take away the name of the file before the copy is forgotten; but only when the
 * others have recorded that it is out of use, so that no start misses it.
 */

#include <config.h>

#include <errno.h>

#include <glib.h>

#include "dm-log/log-private.h"

/* Locked.  The copy on this device, as a set; 0 if there is none. */
static unsigned long
copy_on (const struct dm_log *log, const struct block_device *bdev)
{
  unsigned int i;

  for (i = 0; i < log->num_copies; i++)
    if (log_is_there (&log->copies[i]) && log->copies[i].region.bdev == bdev)
      return 1UL << i;
  return 0;
}

/* Locked.  Can the log do without this copy?  If no copy can be written, one of the last that were in
 * use has to come back first; and one stays whose leaving they have not recorded.
 */
static int
may_go (const struct dm_log *log, unsigned long copy)
{
  unsigned long needed = log->dead ? log->last : log->current;

  if (copy == 0)
    return -ENODEV;
  if (needed & copy && (log->dead || (needed & ~log->unwanted & ~copy) == 0))
    return -EBUSY;
  return log->dead && !log->copies[__builtin_ctzl (copy)].superseded ? -EIO : 0;
}

/* While a copy was closed, somebody may have put another file in its place.  A voter on a leg server
 * that is split brain has the history of another, too (Q13).
 */
static bool
is_of_another (struct dm_log *log, const struct log_copy *c)
{
  g_autofree char *whose = NULL;
  const enum dm_log_content content = dm_log_look_at (log, &c->region, &whose);

  return content == DM_LOG_OF_OTHER ||
    (content == DM_LOG_SPLIT && c->region.bdev->leg_server != NULL && dm_log_voters (log) != 0);
}

/* False if the copy may still have a superblock. */
static bool
erase (struct dm_log *log, struct log_writer *writer, unsigned long copy)
{
  const struct log_copy *c = &log->copies[__builtin_ctzl (copy)];

  if (bdev_is_released (c->region.bdev) || is_of_another (log, c))
    return false;
  if (log_erase (log, writer, copy, LOG_LABEL_REMOVED))
    return true;
  g_warning ("log copy %s: it is removed, but cannot be erased", c->name);
  return false;
}

/* Locked, but for the I/O.  Free the slot, and have the other copies forget the place.  Unless the copy is
 * ERASED, its epoch has to stay in the history, whatever the next copy with its number hears.
 */
static void
forget (struct dm_log *log, const struct log_writer *writer, unsigned int i, bool erased)
{
  struct log_copy *copy = &log->copies[i];
  unsigned long others;

  log_wait_to_lead (log);
  if (!erased)
    log->may_have_heard = log->may_have_heard_last = ~UINT64_C (0);
  log->late_until = MAX (log->late_until,
                         MAX (copy->doubt_until,
                              __atomic_load_n (&copy->region.bdev->late_until, __ATOMIC_ACQUIRE)));
  log->old_strings = g_slist_prepend (log->old_strings, copy->name);
  log->old_strings = g_slist_prepend (log->old_strings, copy->place);
  log->old_strings = g_slist_prepend (log->old_strings, copy->leg);
  if (!(log->seats & UINT64_C (1) << copy->number))
    g_clear_pointer (&log->places[copy->number], g_free);
  *copy = (struct log_copy) { .region = { .bdev = NULL } };
  log->last &= ~(1UL << i);
  others = log->current;
  log_end_to_lead (log);        /* one of the others may hang */
  pthread_mutex_unlock (&log->lock);
  if (writer->buffer != NULL)
    log_write_where (log, writer, others);
  pthread_mutex_lock (&log->lock);
}

int
dm_log_remove_copy (struct dm_log *log, const struct block_device *bdev,
                    bool (*detach) (void *context), void *context)
{
  struct log_writer writer = { 0 };
  unsigned long copy, used;
  bool erased;
  int r;

  pthread_mutex_lock (&log->lock);
  if ((log_hanging (log) & copy_on (log, bdev)) != 0) {
    pthread_mutex_unlock (&log->lock);
    return -EAGAIN;
  }
  log_begin_to_look (log);
  copy = copy_on (log, bdev);
  used = copy & log->current;
  log_try_copies (log);
  r = used != 0 && log->dead ? -EBUSY : may_go (log, copy);
  pthread_mutex_unlock (&log->lock);
  if (r == 0 && !log_writer_init (&writer))
    r = -ENOMEM;
  pthread_mutex_lock (&log->lock);
  if (r == 0 && log->current & copy) {
    log_expel (log, copy);
    r = log->dead ? -EIO : 0;   /* this copy may be needed now */
  }
  if (r == 0 && (log_hanging (log) & copy) != 0)
    r = -EAGAIN;
  pthread_mutex_unlock (&log->lock);
  if (r == 0 && detach != NULL && !detach (context))
    r = -ECANCELED;
  erased = r == 0 && erase (log, &writer, copy);
  pthread_mutex_lock (&log->lock);
  if (r == 0) {
    log_await_hanging (log, copy); /* dm_log_leave_out may have come during the erasure */
    forget (log, &writer, __builtin_ctzl (copy), erased);
  }
  log_end_to_look (log);
  pthread_mutex_unlock (&log->lock);
  log_writer_fini (&writer);
  if (r == -ECANCELED)
    dm_log_restore_copy (log, bdev);
  return r;
}

void
dm_log_move_copy (struct dm_log *log, const struct dm_log_copy *given)
{
  struct log_writer writer = { 0 };

  pthread_mutex_lock (&log->lock);
  log_begin_to_look (log);
  log_wait_to_lead (log);

  const unsigned long moved = copy_on (log, given->region.bdev), current = log->current;

  if (moved != 0) {
    struct log_copy *copy = &log->copies[__builtin_ctzl (moved)];

    log_replace_string (log, &copy->name, given->name);
    log_replace_string (log, &copy->place, given->place);
    log_replace_string (log, &copy->leg, given->leg);
    copy->unplaced = true;
  }
  log_end_to_lead (log);
  pthread_mutex_unlock (&log->lock);
  if (log_writer_init (&writer))
    log_write_where (log, &writer, current & ~moved);
  log_writer_fini (&writer);
  pthread_mutex_lock (&log->lock);
  log_end_to_look (log);
  pthread_mutex_unlock (&log->lock);
}
