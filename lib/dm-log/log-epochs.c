/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Comparing the superblocks of two copies of a log by their epochs.
 *
 * Copies with the same epoch have had the same commits.  When a copy goes out of use, the others
 * begin a new epoch and keep the old one in their history.  So two copies were last in use
 * together in the newest epoch that both have.  If one of them has recorded no change of the legs
 * since, the other has recorded all that matters.
 *
 * With a majority a server has read most copies before it writes one, so it knows all commits of lower terms (T4):
 * whatever else a copy of a lower term has, was never committed.  Unless that copy shows otherwise: see log-forks.h.
 */

#include <config.h>

#include <string.h>

#include "dm-log/log-describe.h"
#include "dm-log/log-private.h"

/* How far back in a superblock an epoch is: 0: its own, 1: the one before it, ...; -1: unknown. */
static int
find_epoch (const struct log_super *super, uint64_t epoch)
{
  unsigned int i;

  if (super->epoch == epoch)
    return 0;
  for (i = 0; i < super->num_history; i++)
    if (super->history[i] == epoch)
      return i + 1;
  return -1;
}

/* With a majority, these bits of an epoch are the sequence number of its first superblock. */
#define BEGINNING ((UINT64_C (1) << 36) - 1)
/* Without one it is only these, since nothing but the random bits tells apart the two sides
 * of a split brain.
 */
#define SHORT_BEGINNING ((UINT64_C (1) << 24) - 1)
/* Quiet epochs have few superblocks.  If they seem to have more, those bits are the random ones of
 * an earlier release.
 */
#define MOST_QUIET_SUPERS 1024

uint64_t
log_next_epoch (const struct log_super *super)
{
  const uint64_t beginning = super->era != 0 ? BEGINNING : SHORT_BEGINNING;

  return (log_random () & ~beginning) | ((super->sequence + 1) & beginning);
}

void
dm_log_want_epoch (struct dm_log *log)
{
  for (unsigned int i = 0; i < log->super.num_legs; i++) {
    const enum dm_log_state state = log->super.legs[i].state;

    log->copy_missing |= log->voters == 0 && log->super.version != 0 &&
      (state == DM_LOG_OUT_OF_SYNC || state == DM_LOG_FAILED);
  }
}

/* How many epochs SUPER alone has in its history, before the newest one that both have. */
static unsigned int
count_own (const struct log_super *super, const struct log_super *other)
{
  unsigned int own = 0;

  while (own < super->num_history && find_epoch (other, super->history[own]) < 0)
    own++;
  return own;
}

/* True if a majority had the superblock before SUPER, with changes of the legs, and OTHER does not go back to that.  An
 * epoch of an earlier release is all random, and so seems to have begun too late to show anything.
 */
static bool
has_lost_commit (const struct log_super *super, const struct log_super *other)
{
  const int at = find_epoch (other, super->epoch);
  const unsigned int own = at < 0 ? count_own (super, other) : 0;

  if (super->agreed == 0 || super->era != other->era)
    return false;
  if (at < 0)
    return own < super->num_history ? own + 1 > super->quiet : other->num_history < LOG_HISTORY;
  if (super->quiet > 0)
    return false;
  if (at == 0)                  /* within an epoch copies only join */
    return super->term.number < other->term.number && (super->agreed & ~other->copies) != 0;
  return super->sequence > ((at == 1 ? other->epoch : other->history[at - 2]) & BEGINNING);
}

bool
log_knows_no_more (const struct log_super *super,
                   const struct log_super *other)
{
  unsigned int own;

  if (memcmp (super->uuid, other->uuid, LOG_UUID) != 0 || has_lost_commit (super, other))
    return false;
  if (super->era != 0 && super->era == other->era && super->term.number != other->term.number &&
      super->epoch != other->epoch)
    return super->term.number < other->term.number;
  if (find_epoch (other, super->epoch) >= 0)
    return true;
  own = count_own (super, other);
  /* Both have history[own].  SUPER alone has the OWN epochs since, and its present one. */
  return own < super->num_history && own + 1 <= super->quiet;
}

/* How many sequence numbers up to SEQUENCE there are since SUPER left history[AT].  0: not known. */
static uint64_t
count_supers (const struct log_super *super, unsigned int at, uint64_t sequence)
{
  const uint64_t next = at == 0 ? super->epoch : super->history[at - 1];
  const uint64_t supers = (sequence + 1 - next) & SHORT_BEGINNING;

  return supers <= sequence ? supers : 0;
}

/* How many superblocks SUPER has had since it left history[AT].  0: not known, or not all were quiet. */
static uint64_t
count_quiet_supers (const struct log_super *super, unsigned int at)
{
  const uint64_t supers = at < super->quiet ? count_supers (super, at, super->sequence) : 0;

  return supers <= MOST_QUIET_SUPERS ? supers : 0;
}

bool
log_description_left_quietly (const struct log_description *d, const struct log_description *other,
                              uint64_t *sequence)
{
  const struct log_super *super = &d->super;
  const uint64_t supers = count_quiet_supers (super, count_own (super, &other->super));
  const bool has_left = supers != 0 && find_epoch (&other->super, super->epoch) < 0 &&
    log_knows_no_more (super, &other->super);

  *sequence = d->sequence - (has_left ? supers : 0);
  return has_left;
}

/* A superblock is written only when all copies in use have the last one.  So a crash can leave D with the number
 * at which OTHER has begun its next epoch, but with none beyond.
 */
uint64_t
log_description_lead (const struct log_description *d, const struct log_description *other)
{
  const struct log_super *super = &d->super, *theirs = &other->super;
  uint64_t sequence;
  const bool has_left = log_description_left_quietly (d, other, &sequence);
  const int at = find_epoch (theirs, has_left ? super->history[count_own (super, theirs)] : super->epoch);

  if (at <= 0 || d->voters != 0 || other->voters != 0)
    return 0;

  const uint64_t supers = count_supers (theirs, at - 1, sequence);

  return supers - (supers > 0);
}

uint64_t
log_description_sequence_in (const struct log_description *d, uint64_t epoch)
{
  const int at = find_epoch (&d->super, epoch);

  return d->sequence - (at > 0 && d->voters == 0 ? count_quiet_supers (&d->super, at - 1) : 0);
}

/* See new_epoch for when one is forgotten. */
bool
log_description_follows (const struct log_description *d, uint64_t generation, uint64_t epoch)
{
  return find_epoch (&d->super, epoch) >= 0 ||
    (d->generation > generation && d->super.num_history >= LOG_HISTORY / 2);
}

bool
log_is_newer (const struct log_super *a, const struct log_super *b)
{
  return a->generation != b->generation ? a->generation > b->generation : a->sequence > b->sequence;
}

bool
log_rules_over (const struct log_super *a, const struct log_super *b)
{
  bool no_more = log_knows_no_more (a, b);

  if (no_more != log_knows_no_more (b, a))
    return !no_more;
  if (!no_more && a->era != 0 && a->era == b->era && a->term.number != b->term.number)
    return a->term.number > b->term.number;
  return log_is_newer (a, b);
}
