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
 * With a majority there is no split brain.  A server has read a majority of the copies before it writes one, so it
 * knows all commits of lower terms (T4): whatever else a copy of a lower term has, was never committed.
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

bool
log_knows_no_more (const struct log_super *super,
                   const struct log_super *other)
{
  unsigned int own = 0;

  if (memcmp (super->uuid, other->uuid, LOG_UUID) != 0)
    return false;
  if (super->era != 0 && super->era == other->era && super->term.number != other->term.number &&
      super->epoch != other->epoch)
    return super->term.number < other->term.number;
  if (find_epoch (other, super->epoch) >= 0)
    return true;
  while (own < super->num_history &&
         find_epoch (other, super->history[own]) < 0)
    own++;
  /* Both have history[own].  SUPER alone has the OWN epochs since, and its present one. */
  return own < super->num_history && own + 1 <= super->quiet;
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

  return no_more == log_knows_no_more (b, a) ? log_is_newer (a, b) : !no_more;
}
