/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Which copies of a log are believed at the start.
 *
 * The newest valid superblock rules, by generation and then sequence (S2).  Copies with its epoch
 * are current: they have every commit that was completed, and perhaps a part of one more.
 * log-merge.c merges their bitmaps.
 *
 * Copies with an epoch from the ruling copy's history are outdated.  A copy with any other epoch
 * was used without the ruling one (split brain).  Then the start is refused, unless one of the two
 * has recorded no change of the legs since (log-epochs.c), or most voters are on one side (log-forks.h).
 *
 * If the last server did not end in order, its writes may still land on copies on NBD servers,
 * over newer data (S5).  These copies are in doubt: they are not used, and written anew after the
 * doubt.  If there are no other current copies, the start waits until the doubt has ended, and
 * reads them again.
 */

#include <config.h>

#include <inttypes.h>
#include <string.h>

#include <glib.h>

#include "base/clock.h"
#include "dm-log/log-choose.h"
#include "dm-log/log-forks.h"

const char *
log_name_of_find (const struct log_finds *f, const struct log_find *find)
{
  return f->copies[find - f->find].name;
}

/* A current copy has all blocks of the ruling volume, also if it has missed the superblock with that size. */
struct log_geometry
log_layout_of_find (const struct log_finds *f, const struct log_find *find)
{
  struct log_geometry layout;

  log_layout_init (&layout, f->ruling->super.volume, find->super.chunk, find->super.map_blocks);
  return layout;
}

unsigned long
log_current_finds (const struct log_finds *f)
{
  unsigned long current = 0;

  for (unsigned int i = 0; i < f->n; i++)
    current |= f->find[i].current ? 1UL << i : 0;
  return current;
}

/* There is a valid copy, so others that are not valid only get a warning. */
static bool
judge_invalid (struct log_finds *f)
{
  struct log_find *find;

  for (find = f->find; find < f->find + f->n; find++)
    if (find->what == LOG_FIND_UNREADABLE)
      g_warning ("log copy %s: it cannot be read: %s; it is not used until it "
                 "can be written", log_name_of_find (f, find),
                 g_strerror (find->error));
    else if (find->what == LOG_FIND_CORRUPT)
      g_warning ("log copy %s: it has no valid superblock; it will be written "
                 "anew", log_name_of_find (f, find));
  return true;
}

/* There is no valid copy.  Returns false, with an error unless all are blank. */
static bool
judge_none (struct log_finds *f)
{
  struct log_find *find;

  for (find = f->find; find < f->find + f->n; find++) {
    if (find->what == LOG_FIND_UNREADABLE)
      log_refuse (f->error, "log copy %s: it cannot be read: %s; name a copy of "
                  "the log that can", log_name_of_find (f, find),
                  g_strerror (find->error));
    else if (find->what == LOG_FIND_CORRUPT)
      log_refuse (f->error, "log copy %s: it has no valid superblock and is not "
                  "empty; name a valid copy of the log or, if there is none, "
                  "make a new mirror with init= and a blank place: give log= another, "
                  "or move this one away if it is a file of its own",
                  log_name_of_find (f, find));
    if (*f->error != NULL)
      break;
  }
  return false;
}

static bool
is_superseded (const struct log_finds *f, const struct log_find *find)
{
  return f->copies[find - f->find].is_superseded;
}

static bool
rules_over (const struct log_finds *f, const struct log_find *a, const struct log_find *b)
{
  if (is_superseded (f, a) != is_superseded (f, b) && !log_knows_no_more (&a->super, &b->super) &&
      !log_knows_no_more (&b->super, &a->super))
    return is_superseded (f, b);
  return log_rules_over (&a->super, &b->super);
}

static bool
find_ruling (struct log_finds *f)
{
  struct log_find *find;

  for (find = f->find; find < f->find + f->n; find++) {
    if (find->what == LOG_FIND_UNKNOWN) {
      g_autofree char *why = log_why_unknown (find->version);

      log_refuse (f->error, "log copy %s: %s", log_name_of_find (f, find), why);
      return false;
    }
    if (find->what == LOG_FIND_VALID && (f->ruling == NULL || rules_over (f, find, f->ruling)))
      f->ruling = find;
  }
  if (f->ruling == NULL)
    return judge_none (f);
  f->ruling = log_choose_side (f->find, f->n, f->ruling);
  return log_check_side (f->find, f->copies, f->n, f->ruling, f->error) && judge_invalid (f);
}

/* A copy of another mirror, or with another geometry, is an error: it must not be overwritten. */
static bool
check_same_log (struct log_finds *f, const struct log_find *find)
{
  const struct log_super *a = &find->super, *b = &f->ruling->super;
  char uuid[LOG_UUID_STRING], ruling[LOG_UUID_STRING];

  if (memcmp (a->uuid, b->uuid, LOG_UUID) != 0) {
    log_uuid_string (a->uuid, uuid);
    log_uuid_string (b->uuid, ruling);
    log_refuse (f->error, "log copies %s and %s are of different mirrors, %s and "
                "%s; leave out or move away the one that does not belong here",
                log_name_of_find (f, find), log_name_of_find (f, f->ruling), uuid, ruling);
    return false;
  }
  if (a->chunk != b->chunk) {
    log_refuse (f->error, "log copies %s and %s are of one mirror, but say "
                "different things of the volume: %u and %u blocks of %d chunks, each of "
                "%" PRIu64 " and %" PRIu64 " sectors; leave out or move away the "
                "wrong one", log_name_of_find (f, find), log_name_of_find (f, f->ruling),
                a->map_blocks, b->map_blocks, LOG_BLOCK_BITS, a->chunk, b->chunk);
    return false;
  }
  return true;
}

/* No mirror counts that far.  Numbers that wrap would make the newest superblock the oldest. */
static bool
check_counters (struct log_finds *f, const struct log_find *find)
{
  if (find->super.sequence <= G_MAXINT64 && find->super.generation <= G_MAXINT64)
    return true;
  log_refuse (f->error, "log copy %s: its superblock has impossible numbers: generation %" PRIu64 ", sequence %" PRIu64
              "; leave it out or, if there is no other, move it away, name a region that is right first and use "
              "init=sync", log_name_of_find (f, find), find->super.generation, find->super.sequence);
  return false;
}

enum relation { CURRENT, OUTDATED, SET_BACK, ESTRANGED, TOO_OLD };

/* The next superblock is written only when all copies in use have the last one, so a copy in use
 * can be behind by one at most.
 */
#define MOST_BEHIND 1

static enum relation
relate (const struct log_super *super, const struct log_super *ruling)
{
  if (super->epoch == ruling->epoch)
    return ruling->sequence - super->sequence > MOST_BEHIND ? SET_BACK :
      CURRENT;
  if (log_knows_no_more (super, ruling))
    return OUTDATED;
  /* An epoch that is missing from a full history may have been dropped from it. */
  return ruling->num_history == LOG_HISTORY &&
    ruling->generation > super->generation + LOG_HISTORY ? TOO_OLD :
    ESTRANGED;
}

static bool
check_relation (struct log_finds *f, struct log_find *find)
{
  find->forked = log_have_forked (&find->super, &f->ruling->super);
  if (find->forked)
    return true;
  switch (relate (&find->super, &f->ruling->super)) {
  case CURRENT:
    find->current = true;
    return true;
  case OUTDATED:
    return true;
  case SET_BACK:
    find->set_back = true;
    g_warning ("log copy %s: was set back to an older state while nobody used "
               "it: it is ignored", log_name_of_find (f, find));
    return true;
  case ESTRANGED:
    if (is_superseded (f, find) && !is_superseded (f, f->ruling)) {
      g_warning ("log copy %s: its legs have since been written without it, so the commands that only it "
                 "has recorded are forgotten; it is written anew", log_name_of_find (f, find));
      return true;
    }
    log_refuse (f->error, "log copies %s and %s contradict each other: the mirror "
                "was used with only the one and then with only the other "
                "(split brain), so each has changes that the other has not; decide which "
                "is right, move the other copy away, and leave out a region that "
                "was used with that one alone ('dmioctl add --overwrite' takes it "
                "back when the mirror runs); if dmioctl starts this mirror, use 'dmioctl destroy' "
                "instead, and 'dmioctl import' with the right leg", log_name_of_find (f, find),
                log_name_of_find (f, f->ruling));
    return false;
  default:
    log_refuse (f->error, "log copy %s is so much older than %s that it cannot be "
                "told if it knows something that the other does not; if it does "
                "not, leave it out or move it away", log_name_of_find (f, find), log_name_of_find (f, f->ruling));
    return false;
  }
}

/* If two files have the same copy number, one is a copy of the other: use only the newer.  Bitmaps and checksums
 * change without a new superblock; so if that is the same, both are merged, and one gets another number.  Never a voter.
 */
static void
find_twins (struct log_finds *f)
{
  struct log_find *a, *b;

  for (a = f->find; a < f->find + f->n; a++)
    for (b = f->find; b < a; b++)
      if (a->current && b->current && a->labelled && b->labelled &&
          a->number == b->number) {
        if (log_is_newer (&a->super, &b->super))
          b->current = false;
        else if (!log_is_newer (&b->super, &a->super) && a->super.voters == 0)
          a->labelled = false;
        else
          a->current = false;
      }
}

static bool
judge (struct log_finds *f)
{
  struct log_find *find;

  if (!find_ruling (f))
    return false;
  for (find = f->find; find < f->find + f->n; find++)
    if (find->what == LOG_FIND_VALID && !check_counters (f, find))
      return false;
  for (find = f->find; find < f->find + f->n; find++)
    if (find->what == LOG_FIND_VALID &&
        (!check_same_log (f, find) || !check_relation (f, find)))
      return false;
  find_twins (f);
  return true;
}

/*----------------------------------------------------------------------
 * Copies in doubt
 */

static const struct block_device *
device_of (const struct log_finds *f, const struct log_find *find)
{
  return f->copies[find - f->find].region.bdev;
}

/* True if the other superblock of a valid copy is torn. */
bool
log_is_torn (const struct log_find *find)
{
  return find->supers[!find->newest] == LOG_INVALID;
}

/* True if all current copies have recorded that the last server ended in order.  A torn superblock
 * may be that of a later server, whose writes may still land.
 */
static bool
ended_in_order (const struct log_finds *f)
{
  const struct log_find *find;

  for (find = f->find; find < f->find + f->n; find++)
    if (find->current && (!find->super.orderly || log_is_torn (find)))
      return false;
  return true;
}

/* True if a copy was not in use any more when its last server ended: what that server sent before may still land there,
 * however many servers have ended in order since without seeing it.
 */
static bool
may_have_missed_end (const struct log_find *find)
{
  return find->what == LOG_FIND_VALID && !find->current && !find->super.orderly;
}

/* Find the copies in doubt.  Returns 0 if a current copy can be used now, and enough others for a commit; else
 * the time to wait until all doubts have ended, in nsec.
 */
static uint64_t
doubt (struct log_finds *f)
{
  struct log_find *find;
  uint64_t longest = 0;
  unsigned int sure = 0;
  bool any = false;

  f->disorderly = !ended_in_order (f);
  for (find = f->find; find < f->find + f->n; find++) {
    find->doubtful = device_of (f, find)->late > 0 && (f->disorderly || may_have_missed_end (find));
    any = any || (find->current && !find->doubtful);
    if (find->doubtful)
      longest = MAX (longest, device_of (f, find)->late);
    else
      sure++;
  }
  return any && sure > f->ruling->super.voters / 2 ? 0 : longest;
}

static void
leave_out_doubtful (struct log_finds *f)
{
  struct log_find *find;

  for (find = f->find; find < f->find + f->n; find++)
    if (find->doubtful && find->current) {
      find->current = false;
      g_warning ("log copy %s: writes from before the crash may still reach it: "
                 "it is used again in %" PRIu64 " s", log_name_of_find (f, find),
                 device_of (f, find)->late / NSEC_PER_SEC);
    }
}

/* True if no valid superblock was found for a copy that the ruling one names as in use. */
bool
log_has_not_seen_all (const struct log_finds *f)
{
  uint64_t unseen = f->ruling->super.copies;
  const struct log_find *find;

  for (find = f->find; find < f->find + f->n; find++)
    if (find->what == LOG_FIND_VALID && find->labelled)
      unseen &= ~(UINT64_C (1) << find->number);
  return unseen != 0;
}

/*----------------------------------------------------------------------
 * Reading the copies
 */

/* Read all copies, and judge them. */
static bool
look (struct log_finds *f)
{
  f->ruling = NULL;
  log_find_copies (f->n, f->copies, &f->writer, f->find);
  return judge (f);
}

bool
log_look_when_sure (struct log_finds *f)
{
  uint64_t wait;

  if (!look (f))
    return false;
  wait = doubt (f);
  if (wait == 0) {
    leave_out_doubtful (f);
    return true;
  }
  g_warning ("log copy %s: writes from before the crash may still reach it, and "
             "there is no other copy where that cannot be: the start waits %"
             PRIu64 " s until that is over", log_name_of_find (f, f->ruling),
             wait / NSEC_PER_SEC);
  g_usleep (wait / 1000);
  return look (f);
}
