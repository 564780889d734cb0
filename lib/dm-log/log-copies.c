/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Copies of the log that are not in use: which of them may come into use, and which must not be
 * overwritten; and copies whose files were deleted or replaced.
 *
 * A thread that examines such copies sets log->restoring and then owns their fields; it reads them
 * without a lock.  The superblock in memory (log->super) belongs to the thread that has set
 * log->leading, so a thread that examines copies sets that, too, while it looks at log->super.
 */

#include <config.h>

#include <errno.h>
#include <inttypes.h>
#include <string.h>

#include <glib.h>

#include "base/clock.h"
#include "base/notice.h"
#include "dm-io/window.h"
#include "dm-log/log-forks.h"
#include "dm-log/log-private.h"
#include "dm-log/log-read.h"

/* Locked.  The copies beside legs that are away (dm_log_set_away). */
static unsigned long
copies_away (const struct dm_log *log)
{
  unsigned long copies = 0, legs = log->away & log_all_legs (log);
  const char *id;
  unsigned int i;

  for (; legs != 0; legs &= legs - 1) {
    id = log->legs[__builtin_ctzl (legs)].names.id;
    for (i = 0; i < log->num_copies; i++)
      if (g_strcmp0 (log->copies[i].leg, id) == 0)
        copies |= 1UL << i;
  }
  return copies | log_votes_of (log, log->away);
}

/* Locked, but for the I/O. */
static void
expel_away (struct dm_log *log)
{
  const unsigned long copies = copies_away (log) & log->current;

  if (copies != 0 && log_can_do_without (log, copies))
    log_expel (log, copies);
}

void
dm_log_set_away (struct dm_log *log, unsigned int leg, bool away)
{
  pthread_mutex_lock (&log->lock);
  if (away) {
    log->away |= 1UL << leg;
    expel_away (log);
  }
  else
    log->away &= ~(1UL << leg);
  pthread_mutex_unlock (&log->lock);
}

void
dm_log_rest_slow (struct dm_log *log)
{
  pthread_mutex_lock (&log->lock);
  expel_away (log);
  const unsigned long slow = log_choose_slow (log);
  if (slow != 0)
    log_expel (log, slow);
  pthread_mutex_unlock (&log->lock);
}

unsigned long
log_unused_copies (struct dm_log *log)
{
  unsigned long copies = 0, hanging = log_hanging (log);
  unsigned int i;

  for (i = 0; i < log->num_copies; i++)
    if (!((log->current | hanging) & 1UL << i) && log_is_there (&log->copies[i]) &&
        !log->copies[i].too_small && !log->copies[i].released &&
        !log->copies[i].region.bdev->read_only &&
        !log_is_in_doubt (&log->copies[i]))
      copies |= 1UL << i;
  if (log->dead && log->seats != 0)     /* which of them have a vote shows when they are read */
    return copies;
  return log->dead ? log_revivers (log, copies) : copies & ~copies_away (log);
}

/* True if this copy is beside the leg, or on the leg's device BDEV. */
static bool
is_of_leg (const struct dm_log *log, const struct log_copy *copy,
           unsigned int leg, const struct block_device *bdev)
{
  return g_strcmp0 (copy->leg, log->legs[leg].names.id) == 0 ||
    (bdev->file != NULL && copy->region.bdev->file == bdev->file);
}

bool
dm_log_is_set_back (struct dm_log *log, unsigned int leg,
                    const struct block_device *bdev)
{
  unsigned int i;

  for (i = 0; i < log->num_copies; i++)
    if (log->copies[i].set_back &&
        (is_of_leg (log, &log->copies[i], leg, bdev) || log_votes_of (log, 1UL << leg) & 1UL << i))
      return true;
  return false;
}

unsigned long
dm_log_rolled_back (struct dm_log *log)
{
  pthread_mutex_lock (&log->lock);
  const unsigned long legs = log->rolled_back;
  pthread_mutex_unlock (&log->lock);
  return legs;
}

void
dm_log_end_rollback (struct dm_log *log, unsigned int leg)
{
  pthread_mutex_lock (&log->lock);
  log->rolled_back &= ~(1UL << leg);
  pthread_mutex_unlock (&log->lock);
}

unsigned long
log_forked (const struct dm_log *log)
{
  unsigned long copies = 0;

  for (unsigned int i = 0; i < log->num_copies; i++)
    copies |= log->copies[i].forked ? 1UL << i : 0;
  return copies;
}

bool
dm_log_has_forked (struct dm_log *log, unsigned int leg)
{
  return (log_votes_of (log, 1UL << leg) & log_forked (log)) != 0;
}

/* True if only late writes of the last server can have changed the copy since the start.  That is
 * so until SOON after the end of its doubt: this server has had it open all the time, so no other
 * has used it.
 */
#define SOON (30 * NSEC_PER_SEC)
static bool
came_late (const struct log_copy *copy)
{
  return copy->late_until != 0 && clock_since_boot () < copy->late_until + SOON;
}

/* What is in the place of a copy now? */
static void
find_there (const struct log_copy *copy, struct log_find *find)
{
  struct log_writer writer = { 0 };

  *find = (struct log_find) { .what = LOG_FIND_UNREADABLE };
  if (log_writer_init (&writer))
    log_find_copy (&copy->region, writer.buffer, writer.checksum, find);
  log_writer_fini (&writer);
}

/* Locked.  True if the copy is an old label, and the log has not yet recorded what follows from that (L3). */
static bool
is_evidence (struct dm_log *log, const struct log_copy *copy, const struct log_find *find)
{
  const int leg = log_leg_of (log, copy);

  if (leg >= 0 && log->rolled_back & 1UL << leg && !log->dead)
    return true;
  return leg >= 0 && log->absent & 1UL << leg && !log->dead && find->what == LOG_FIND_VALID &&
    !log->legs[leg].info.stamp.valid && find->super.sequence < log->legs[leg].info.label &&
    log_count_bits (log->out_of_sync[leg].disk, log->g.map_words) < log->g.chunks;
}

/* True if a bad sector can hide only what this server has written: it has held the lock since it used the copy. */
static bool
hides_nothing (const struct dm_log *log, const struct log_copy *copy, const struct log_find *find)
{
  const struct block_device *bdev = copy->region.bdev;

  return log->voters == 0 && copy->was_used && !copy->displaced && !bdev_is_on_server (bdev) &&
    log_has_bad_sector (&copy->region, find) && copy->reopenings == bdev_reopenings (bdev);
}

/* True if this copy may be overwritten: it is blank, or a copy of this log that has recorded
 * nothing which this log has not.  Late writes of the last server do not count as that, since
 * nobody was told of their success.  A copy without a valid superblock may be overwritten, too,
 * but not if it may be another file, which was never a log.
 */
static bool
may_overwrite (struct dm_log *log, struct log_copy *copy)
{
  struct log_find find;
  bool may, later, forked;

  find_there (copy, &find);
  if (hides_nothing (log, copy, &find))
    find = (struct log_find) { .what = LOG_FIND_CORRUPT };
  pthread_mutex_lock (&log->lock);
  log_wait_to_lead (log);       /* the leader owns log->super */
  may = find.what == LOG_FIND_BLANK ||
    (find.what == LOG_FIND_CORRUPT && (!copy->displaced || find.has_magic)) ||
    (find.what == LOG_FIND_VALID &&
     (log_knows_no_more (&find.super, &log->super) ||
      (came_late (copy) &&
       memcmp (find.super.uuid, log->uuid, LOG_UUID) == 0)));
  later = is_evidence (log, copy, &find);
  forked = find.what == LOG_FIND_VALID && log_have_forked (&find.super, &log->super);
  if (may)
    log_identify (log, copy, find.labelled && log_has_vote (&find, &log->super) ? (int) find.number : -1);
  log_end_to_lead (log);
  pthread_mutex_unlock (&log->lock);
  if (!may && !copy->foreign && forked)
    g_warning ("log copy %s: it has commits that this mirror has not (split brain), so it is neither used nor "
               "overwritten; give them up with 'dmioctl add --overwrite' of its leg or, on a witness, by removing its "
               "replica there", copy->name);
  else if (!may && !copy->foreign && find.what != LOG_FIND_UNREADABLE)
    g_warning ("log copy %s: something else is there now, which is no older state "
               "of this log; it is not overwritten, so this copy is not used; "
               "move it away", copy->name);
  copy->foreign = !may && (copy->foreign || find.what != LOG_FIND_UNREADABLE);
  copy->unread = copy->unread && find.what == LOG_FIND_UNREADABLE;
  if (may)
    copy->displaced = false;    /* it is overwritten now */
  return may && !later;
}

/* The server of a copy in use was away, and is back.  Is the copy what it was?  Else *FOREIGN: it is no older state
 * of this log.
 */
static bool
is_as_it_was (struct dm_log *log, struct log_copy *copy, bool *foreign)
{
  struct log_find find;
  bool same, older;

  bdev_examining = true;
  find_there (copy, &find);
  bdev_examining = false;
  if (find.what == LOG_FIND_UNREADABLE)
    return true;                /* it is away again */
  pthread_mutex_lock (&log->lock);
  log_wait_to_lead (log);       /* the leader owns log->super */
  older = find.what == LOG_FIND_VALID && log_knows_no_more (&find.super, &log->super);
  /* A blank superblock may be from an image that was restored in part. */
  same = older && !find.was_zeroed && find.super.epoch == log->super.epoch && find.super.sequence == log->super.sequence;
  *foreign = !older && find.what != LOG_FIND_BLANK;
  log_end_to_lead (log);
  pthread_mutex_unlock (&log->lock);
  if (!same)
    return false;
  bdev_revive (copy->region.bdev);
  pthread_mutex_lock (&log->lock); /* an image may have that superblock, and older bitmaps */
  log_verify_copies (log, 1UL << (copy - log->copies));
  pthread_mutex_unlock (&log->lock);
  return true;
}

/* True if somebody has truncated or overwritten the file of a copy in use.  No commit writes the label. */
static bool
is_spoiled (struct dm_log *log, const struct log_copy *copy)
{
  const struct block_device *bdev = copy->region.bdev;
  unsigned char label[LOG_BLOCK];

  return bdev_is_truncated (bdev) ||
    (bdev->file != NULL && bdev_shows_changes (bdev) &&
     log_read_blocks (&copy->region, LOG_LABEL_AT, 1, label) == 0 && !log_has_magic (label));
}

/* The copies in use whose files were deleted, replaced or spoiled; *REPLACED and *SPOILED: only those. */
static unsigned long
find_displaced (struct dm_log *log, unsigned long *replaced, unsigned long *spoiled)
{
  unsigned long displaced = 0, copies;
  enum bdev_place place;
  unsigned int i;
  bool foreign;

  *replaced = *spoiled = 0;
  pthread_mutex_lock (&log->lock);
  copies = log->current;
  pthread_mutex_unlock (&log->lock);
  for (; copies != 0; copies &= copies - 1) {
    i = __builtin_ctzl (copies);
    place = bdev_place (log->copies[i].region.bdev);
    foreign = false;
    if (place == BDEV_PULLED)   /* its next write fails */
      continue;
    if (place != BDEV_IN_PLACE ||
        (bdev_has_returned (log->copies[i].region.bdev) && !is_as_it_was (log, &log->copies[i], &foreign)))
      displaced |= 1UL << i;
    if (place == BDEV_REPLACED || foreign)
      *replaced |= 1UL << i;
    if (place == BDEV_IN_PLACE && is_spoiled (log, &log->copies[i]))
      *spoiled |= 1UL << i;
    pthread_mutex_lock (&log->lock);
    if (log->current & ~(displaced | *spoiled) & 1UL << i && !bdev_is_released (log->copies[i].region.bdev))
      log->copies[i].displaced = false; /* the last copy stays in use while it is away from its path */
    pthread_mutex_unlock (&log->lock);
  }
  return displaced | *spoiled;
}

/* Locked, but for the I/O.  The file of the last copy in use was deleted or replaced.  No other
 * copy could record that it is out of use, so it is made anew while in use.
 */
static void
remake_last (struct dm_log *log, unsigned int i, bool replaced, bool spoiled)
{
  struct log_copy *copy = &log->copies[i];
  const char *how = replaced ? "replaced" : spoiled ? "truncated or overwritten" : "deleted";

  if (!replaced && log_remake (log, i)) {
    g_message ("log copy %s: its file was %s while it was in use, and has "
               "been made anew", copy->name, how);
    copy->displaced = false;
  }
  else if (!copy->displaced && !log->dead) {
    g_warning ("log copy %s: its file was %s while it was in use, and there is "
               "no other copy: without it the mirror cannot be started again; "
               "%s", copy->name, how, replaced ?
               "move away what is there now" :
               "mount its file system again, or make it possible to create it there");
    copy->displaced = true;
  }
}

/* Returns true if copies have to be brought into use again.  The caller has set restoring, so no
 * copy is removed meanwhile.
 */
static bool
expel_displaced (struct dm_log *log)
{
  unsigned long replaced, spoiled, displaced = find_displaced (log, &replaced, &spoiled);
  unsigned long others, left;
  struct log_copy *copy;

  if (displaced == 0)
    return false;
  pthread_mutex_lock (&log->lock);
  displaced &= log->current;
  others = displaced;
  if (displaced == log->current)        /* keep one until another is back */
    others &= others - 1;
  for (left = others; left != 0; left &= left - 1) {
    copy = &log->copies[__builtin_ctzl (left)];
    copy->displaced = !(spoiled & left & -left);
    notice (&log->sink, NOTICE_LOG_COPY_FAILED, -1, copy->name,
            "log copy %s: its file was %s while it was in use: it is made anew", copy->name,
            copy->displaced ? "deleted or replaced" : "truncated or overwritten");
  }
  if (others != 0)
    log_expel (log, others);
  else if (displaced != 0)
    remake_last (log, __builtin_ctzl (displaced), replaced & displaced, spoiled & displaced);
  pthread_mutex_unlock (&log->lock);
  return others != 0;
}

void
log_try_copies (struct dm_log *log)
{
  log_wait_to_lead (log);
  if (!log->dead) {
    log->super_wanted++;
    log_run_commit (log);
  }
  log_end_to_lead (log);
}

/* Locked, but for the I/O.  A server that went away with unflushed writes of the checksums has
 * failed, though the log may have nothing to write there for long.  It is connected to again only
 * when its copy has gone out of use.  So has a label whose leg could not be flushed, and a disk
 * that was pulled.  Returns true if there was such a copy.
 */
static bool
expel_disconnected (struct dm_log *log)
{
  for (unsigned long left = log->current; left != 0; left &= left - 1) {
    const struct block_device *bdev = log->copies[__builtin_ctzl (left)].region.bdev;

    if (bdev_is_on_server (bdev) ? __atomic_load_n (&bdev->failed, __ATOMIC_RELAXED) :
                                   bdev_shares_failure (bdev) || bdev_is_pulled (bdev)) {
      log_try_copies (log);
      return true;
    }
  }
  return false;
}

void
log_begin_to_look (struct dm_log *log)
{
  while (log->restoring)
    pthread_cond_wait (&log->progress, &log->lock);
  log->restoring = true;
}

void
log_end_to_look (struct dm_log *log)
{
  log->restoring = false;
  pthread_cond_broadcast (&log->progress);
}

/* The fields of copies belong to threads that lead or have set restoring: so do both. */
void
dm_log_add_copy (struct dm_log *log, const struct dm_log_copy *copy)
{
  struct log_copy *c = NULL;

  pthread_mutex_lock (&log->lock);
  log_begin_to_look (log);
  log_wait_to_lead (log);
  if (log_free_slot (log) < LOG_MAX_COPIES)
    c = log_new_copy (log, copy);
  if (c != NULL) {
    c->doubt_until = log_late_until (log, copy->region.bdev->late);
    c->unplaced = c->unread = true;
  }
  log_end_to_lead (log);
  log_end_to_look (log);
  pthread_mutex_unlock (&log->lock);
  if (c == NULL)
    g_warning ("log copy %s: it is not used: there are %d already",
               copy->name, LOG_MAX_COPIES);
  else if (c->too_small)
    g_warning ("log copy %s: it is not used: it has %" PRIu64 " sectors, but "
               "%u are needed", copy->name, copy->region.count,
               c->layout.blocks * LOG_BLOCK_SECTORS);
}

/* The caller has set restoring.  All copies record the places of all, durably: without log=, the next
 * start finds a copy that is beside no region by its place.
 */
static void
record_locations (struct dm_log *log)
{
  struct log_writer writer = { 0 };
  unsigned long copies;

  pthread_mutex_lock (&log->lock);
  copies = log->current;
  pthread_mutex_unlock (&log->lock);
  if (log_writer_init (&writer)) {
    log_write_where (log, &writer, copies);
    log_copies_io (log, &writer, copies, DM_IO_FLUSH, 0, 0, 0);
  }
  log_writer_fini (&writer);
}

/* Q4: what has taken the place of a voter has no vote until a majority without it has been seen since.  This server
 * may be cut off from one that has taken over with what was there before.  Another voter, at a new address, has brought
 * its term and its seat along.
 */
static void
welcome (struct dm_log *log, const struct log_copy *copy)
{
  bool may;

  pthread_mutex_lock (&log->lock);
  if (log->voters != 0)
    log_try_copies (log);
  may = log->voters == 0 || !log->dead ||
    (log->seats != 0 && __atomic_load_n (&copy->region.bdev->has_met_member, __ATOMIC_RELAXED));
  pthread_mutex_unlock (&log->lock);
  if (may)
    bdev_welcome (copy->region.bdev, false);
}

/* For a copy that is not in use.  The checksums may be on its device, too.  It is written anew, so a
 * flush that its leg has failed meanwhile has cost it nothing: a flush of its own takes that error.
 */
static int
revive (const struct log_copy *copy)
{
  struct block_device *bdev = copy->region.bdev;

  window_tell_loss (bdev);

  const int r = bdev_revive (bdev);

  return r == 0 && bdev_shares_failure (bdev) && bdev_flush (bdev) < 0 ? bdev_revive (bdev) : r;
}

/* Returns those of COPIES that are in use now.  The caller has set restoring. */
static unsigned long
restore (struct dm_log *log, unsigned long copies)
{
  unsigned long left, used = 0;
  struct log_copy *copy;
  unsigned int i;

  for (left = copies; left != 0; left &= left - 1) {
    i = __builtin_ctzl (left);
    copy = &log->copies[i];
    if (bdev_place (copy->region.bdev) != BDEV_IN_PLACE)
      copy->displaced = true;
    if (bdev_has_met_other (copy->region.bdev))
      welcome (log, copy);
    if (revive (copy) < 0 || !may_overwrite (log, copy) || !log_may_end_rest (log, i))
      copies &= ~(1UL << i);
    else if (copy->unplaced) {
      record_locations (log);
      copy->unplaced = false;
    }
  }
  pthread_mutex_lock (&log->lock);
  if (log->dead)
    copies = log_revivers (log, copies);
  if (copies != 0)
    used = log_bring_in (log, copies, LOG_LABEL_USED);
  for (left = used; left != 0; left &= left - 1) {
    copy = &log->copies[__builtin_ctzl (left)];
    copy->late_until = 0;
    notice (&log->sink, NOTICE_LOG_COPY_USED, -1, copy->name,
            "log copy %s: it is in use", copy->name);
  }
  log_end_to_look (log);
  pthread_mutex_unlock (&log->lock);
  return used;
}

bool
dm_log_restore (struct dm_log *log)
{
  unsigned long copies;

  pthread_mutex_lock (&log->lock);
  copies = log->restoring ? 0 : log_unused_copies (log);
  if (copies != 0)
    log_begin_to_look (log);
  pthread_mutex_unlock (&log->lock);
  return copies != 0 && restore (log, copies) != 0;
}

unsigned int
dm_log_verify (struct dm_log *log)
{
  pthread_mutex_lock (&log->lock);
  log_begin_to_look (log);

  const unsigned int damaged = log_verify_copies (log, log->current);

  log_end_to_look (log);
  pthread_mutex_unlock (&log->lock);
  return damaged;
}

void
dm_log_look_after (struct dm_log *log)
{
  bool look, again;

  pthread_mutex_lock (&log->lock);
  look = !log->restoring;
  if (look)
    log_begin_to_look (log);
  pthread_mutex_unlock (&log->lock);
  if (!look)                    /* it is called again soon */
    return;
  again = expel_displaced (log);
  pthread_mutex_lock (&log->lock);
  again = expel_disconnected (log) || again;
  log_end_to_look (log);
  pthread_mutex_unlock (&log->lock);
  if (again)
    dm_log_restore (log);
}

/* For a copy on BDEV that could not be brought into use: see log_revivers. */
static void
tell_if_dead (struct dm_log *log, const struct block_device *bdev)
{
  g_autofree char *name = NULL;

  pthread_mutex_lock (&log->lock);
  for (unsigned int i = 0; i < log->num_copies; i++)
    if (log->dead && name == NULL && log->copies[i].region.bdev == bdev && !(log->last & 1UL << i))
      name = g_strdup (log->copies[i].name);
  pthread_mutex_unlock (&log->lock);
  if (name != NULL)
    g_warning ("log copy %s: it cannot come into use, as the log cannot be written until %s is back",
               name, dm_log_voters (log) != 0 ? "a majority of its copies" : "the copy that was in use last");
}

bool
dm_log_restore_copy (struct dm_log *log, const struct block_device *bdev)
{
  unsigned long copy = 0;
  unsigned int i;
  bool in_use;

  pthread_mutex_lock (&log->lock);
  log_begin_to_look (log);
  for (i = 0; i < log->num_copies; i++)
    if (log->copies[i].region.bdev == bdev)
      copy = 1UL << i;
  in_use = log->current & copy;
  copy &= log_unused_copies (log);
  if (copy != 0)
    log->copies[__builtin_ctzl (copy)].unplaced = true;
  pthread_mutex_unlock (&log->lock);
  if (restore (log, copy) != 0 || in_use)
    return true;
  tell_if_dead (log, bdev);
  return false;
}

/*----------------------------------------------------------------------
 * Split brain
 */

/* Locked.  The copies not in use with which the leg may have been used: those beside it or on its
 * device, and those beside no leg.  For a leg on a machine, the voter there speaks alone.
 */
static unsigned long
copies_of (const struct dm_log *log, unsigned int leg,
           const struct block_device *bdev)
{
  const struct log_copy *copy;
  const unsigned long own = log_votes_of (log, 1UL << leg);
  unsigned long copies = 0;
  unsigned int i;

  for (i = 0; i < log->num_copies; i++) {
    copy = &log->copies[i];
    if (!(log->current & 1UL << i) && log_is_there (copy) &&
        (own & 1UL << i || (copy->leg == NULL && (own == 0 || bdev_is_outbid (copy->region.bdev))) ||
         is_of_leg (log, copy, leg, bdev)))
      copies |= 1UL << i;
  }
  return copies;
}

/* Returns 1 if this copy has recorded changes that this log, with SUPER, has not, and the leg may
 * have been used with it, or if it is beside the leg and another mirror's; else 0.  -EAGAIN: the copy
 * is on an NBD server and cannot be read now.  A local copy that cannot be read counts as 0: this
 * server has locked it, so no other has used it.  So does any, if this server has a majority,
 * unless another has claimed it, or it is on the leg's machine and has not been seen yet (Q7).
 */
static int
has_seen_more (struct dm_log *log, struct log_copy *copy, unsigned int leg,
               const struct log_super *super, const struct log_writer *writer)
{
  struct log_find find;
  const struct block_device *bdev = copy->region.bdev;
  bool is_own;
  int unseen;

  pthread_mutex_lock (&log->lock);
  is_own = copy->pace.legs & 1UL << leg;
  pthread_mutex_unlock (&log->lock);
  unseen = bdev_is_on_server (bdev) && (log->voters == 0 || bdev_is_outbid (bdev) || (is_own && copy->unread)) ?
    -EAGAIN : 0;
  if (revive (copy) < 0)
    return unseen;
  log_find_copy (&copy->region, writer->buffer, writer->checksum, &find);
  if (find.what == LOG_FIND_UNREADABLE || find.what == LOG_FIND_UNKNOWN)
    return unseen;
  if (find.what != LOG_FIND_VALID || came_late (copy))
    return 0;
  if (memcmp (find.super.uuid, super->uuid, LOG_UUID) != 0)
    return g_strcmp0 (copy->leg, log->legs[leg].names.id) == 0;
  if (log_knows_no_more (&find.super, super))
    return 0;
  pthread_mutex_lock (&log->lock);
  if (copy->other_epoch != find.super.epoch)
    copy->innocent = ~log->absent;
  copy->other_epoch = find.super.epoch;
  pthread_mutex_unlock (&log->lock);
  return is_own || !(copy->innocent & 1UL << leg);
}

/* Set *COPIES to those with which the leg may have been used and that have recorded more than this
 * log.  The caller has set restoring.  Returns 0, or -EAGAIN if a copy cannot be read now.
 */
static int
seen_more (struct dm_log *log, unsigned int leg,
           const struct block_device *bdev, const struct log_writer *writer,
           unsigned long *copies)
{
  struct log_super super;
  unsigned long left;
  int r = 0, seen;

  *copies = 0;
  pthread_mutex_lock (&log->lock);
  left = copies_of (log, leg, bdev);
  log_wait_to_lead (log);       /* the leader owns log->super */
  super = log->super;
  log_end_to_lead (log);
  pthread_mutex_unlock (&log->lock);
  for (; left != 0; left &= left - 1) {
    seen = has_seen_more (log, &log->copies[__builtin_ctzl (left)], leg, &super,
                          writer);
    if (seen < 0)
      r = seen;
    else if (seen > 0)
      *copies |= left & -left;
  }
  return r;
}

int
dm_log_split_brain (struct dm_log *log, unsigned int leg,
                    const struct block_device *bdev, bool overwrite,
                    char **copy)
{
  struct log_writer writer = { 0 };
  unsigned long copies = 0;
  int r = -ENOMEM;

  *copy = NULL;
  pthread_mutex_lock (&log->lock);
  log_begin_to_look (log);
  pthread_mutex_unlock (&log->lock);
  if (log_writer_init (&writer)) {
    r = seen_more (log, leg, bdev, &writer, &copies);
    if (r == 0 && overwrite && !log_erase (log, &writer, copies, LOG_LABEL_NEW))
      r = -EIO;
  }
  log_writer_fini (&writer);
  if (copies != 0)              /* now: no copy is removed before log_end_to_look */
    *copy = g_strdup (log->copies[__builtin_ctzl (copies)].name);
  pthread_mutex_lock (&log->lock);
  log_end_to_look (log);
  pthread_mutex_unlock (&log->lock);
  return r;
}
