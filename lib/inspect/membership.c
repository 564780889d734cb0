/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <string.h>

#include "inspect/membership.h"

/* A leg's own log copy can be this many superblocks ahead of the sequence that the log records for
 * it.
 */
#define MOST_AHEAD 3
/* The random epochs of an earlier release can feign any lead, but hardly one below this.  A greater
 * one counts only if the label or the mtime shows it, too.
 */
#define MOST_LEAD 1024

/* A running server follows a replica to another address without recording its identity anew.  But
 * an export without a label at the former address is not that replica.
 */
static struct identity
identity_of_leg (const char *text, const struct spec *place)
{
  const struct identity recorded = identity_parse (text);

  return identity_is_replica (&recorded) && place != NULL && place->is_uri ?
           identity_moved_to (&recorded, place->absolute, place->sector) :
           recorded;
}

struct membership *
membership_new (struct log_description *d)
{
  struct membership *r = g_new0 (struct membership, 1);

  r->log = *d;
  FOR_EACH_SLOT (i, r) {
    const struct log_names *names = &d->legs[i].names;

    if (!g_str_has_suffix (names->id, MEMBERSHIP_NOWHERE))
      r->legs[i].place = spec_parse_region (names->id, NULL);
    r->legs[i].identity = identity_of_leg (names->identity, r->legs[i].place);
  }
  for (unsigned int i = 0; i < DM_IO_MAX_REGIONS; i++)
    r->copies[i] = d->places[i] != NULL ? spec_parse_log (d->places[i], NULL) : NULL;
  return r;
}

struct membership *
membership_read (const struct io_region *region)
{
  g_autofree char *why = NULL;
  struct log_description d;

  return log_describe_members (region, &d, &why) ? membership_new (&d) : NULL;
}

struct membership *
membership_of_log (struct dm_log *log)
{
  struct log_description d;

  log_describe_loaded (log, &d);
  return membership_new (&d);
}

void
membership_free (struct membership *r)
{
  if (r == NULL)
    return;
  for (unsigned int i = 0; i < DM_IO_MAX_REGIONS; i++) {
    spec_unref (r->legs[i].place);
    spec_unref (r->copies[i]);
  }
  log_description_clear (&r->log);
  g_free (r);
}

/* Prefer B to A if B is at most one commit older, and has the names of the legs and the record,
 * some of which A lacks.
 */
static bool
stands_in (const struct membership *b, const struct membership *a)
{
  return a->log.lacks_names && !b->log.lacks_names && a->log.epoch == b->log.epoch &&
         b->log.sequence + 1 >= a->log.sequence;
}

const struct membership *
membership_newer (const struct membership *a, const struct membership *b)
{
  if (a == NULL || b == NULL)
    return a != NULL ? a : b;
  return stands_in (b, a) || (!stands_in (a, b) && log_description_rules (&b->log, &a->log)) ? b :
                                                                                               a;
}

unsigned long
membership_slots_of (const struct membership *r, const struct identity *identity)
{
  unsigned long slots = 0;

  FOR_EACH_SLOT (i, r)
    slots |= identity_is_same (&r->legs[i].identity, identity) ? 1UL << i : 0;
  return slots;
}

bool
membership_has_duplicate_id (const struct membership *r, unsigned int slot)
{
  return (membership_slots_of (r, &r->legs[slot].identity) & ~(1UL << slot)) != 0;
}

const struct identity *
membership_own_identity (const struct membership *r)
{
  static const struct identity none = { .kind = IDENTITY_NONE };

  return r->log.leg >= 0 ? &r->legs[r->log.leg].identity : &none;
}

static bool
has_same_server (const struct log_description *a, const struct log_description *b)
{
  return a->term.number != 0 && strcmp (a->term.owner, b->term.owner) == 0;
}

/* Within an epoch copies only join, and the others record that first.  So if OWN has been in the
 * epoch of LOG with a copy that LOG lacks, LOG is from before that copy joined.  The server of both
 * has merely described its log too early.
 */
static bool
has_joined_later (const struct log_description *own, const struct log_description *log)
{
  return log->voters == 0 && (own->copies & ~log->copies) != 0 && !has_same_server (own, log);
}

/* The quiet epochs of an earlier release do not show where they began.  But OWN has stopped
 * counting for the legs that went on without it, so it had reached the lowest of their numbers by
 * then.
 */
static uint64_t
sequence_with_others (const struct membership *own, const struct membership *log)
{
  uint64_t sequence = own->log.sequence;

  FOR_EACH_SLOT (i, own) {
    const uint64_t label = own->log.legs[i].label;

    if ((int)i != own->log.leg && label != 0 && own->legs[i].identity.kind != IDENTITY_EXPORT &&
        log->log.legs[i].state == DM_LOG_IN_SYNC)
      sequence = MIN (sequence, label);
  }
  return sequence;
}

/* False if OWN can only be LOG itself, or continue it, or is a split brain by its epochs alone.
 * Otherwise *SEQUENCE is how far it got in the epochs of LOG: its own quiet epochs, as a failed
 * start leaves them, neither stand for writes nor hide any.
 */
static bool
was_left_behind (const struct membership *own, const struct membership *log, uint64_t *sequence)
{
  const bool has_beginning = log_description_left_quietly (&own->log, &log->log, sequence);

  if (own->log.generation < log->log.generation)
    return !log_descriptions_conflict (&own->log, &log->log);
  if (log_description_follows (&own->log, log->log.generation, log->log.epoch))
    return has_joined_later (&own->log, &log->log);
  if (has_beginning)
    return true;
  *sequence = sequence_with_others (own, log);
  return log->log.voters == 0 && log_description_knows_no_more (&own->log, &log->log);
}

/* A file may have been moved to another inode since an image of LOG was taken. */
static bool
is_same_leg (const struct membership *own, const struct membership *log, unsigned int slot)
{
  const struct log_leg_description *ours = &own->log.legs[slot], *known = &log->log.legs[slot];

  return !identity_differs (&own->legs[slot].identity, &log->legs[slot].identity) ||
         (ours->stamp.valid && known->stamp.valid && ours->number == known->number);
}

bool
membership_is_ahead (const struct membership *own, uint64_t mtime, const struct membership *log)
{
  const int slot = own->log.leg;
  uint64_t sequence;

  if (slot < 0 || !was_left_behind (own, log, &sequence) || !is_same_leg (own, log, slot))
    return false;

  const struct log_leg_description *known = &log->log.legs[slot];
  const struct bdev_stamp *stamp = &own->log.legs[slot].stamp;
  const bool has_other_server = !has_same_server (&own->log, &log->log);
  const uint64_t lead = has_other_server ? log_description_lead (&own->log, &log->log) : 0;
  const bool leads = lead > 0 && lead <= MOST_LEAD;

  if (!known->stamp.valid)
    return known->label != 0 && has_other_server && (leads || sequence > known->label + MOST_AHEAD);
  if (leads && mtime < known->stamp.mtime) /* that stamp is of a restored file */
    return true;

  /* A stamp is recorded only when chunks become clean, so a lead stands in for it.  The file's own
   * mtime counts, too: it goes back if the file has lost its cache.
   */
  const uint64_t written = lead > 0 ? mtime : stamp->valid ? MIN (stamp->mtime, mtime) : 0;

  return written > MAX (known->stamp.mtime, known->until);
}
