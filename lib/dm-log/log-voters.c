/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Which copies have a vote (Q4).  A voter is known by the number in the label block of its copy,
 * and the superblock lists these numbers (log->seats).  So a vote goes with the disk, not with its
 * address.
 *
 * A copy without a vote takes over from a vacant voter, under a new number, in the commit that
 * brings the copy into use.  That commit needs a majority of the old voters and of the new.
 * The newcomer has no vote at a start before it has a superblock, and gets that only after the old
 * majority has (write_super).  So any majority includes a voter that knows of the change.
 *
 * A candidate is a copy that is to be one more voter.  It gets its superblock last, too, but its
 * label block is that of a voter beforehand (log_has_vote).  So it counts as soon as any superblock
 * lists it.  That is safe, since every majority with one more voter meets every majority without.
 *
 * A vote moves in two commits: the candidate is added, and then the old voter is removed.  If the
 * voters are an even number in between, exactly half of them suffice, provided that neither of
 * these two is among them (log_wins_tie).  Such a half is a majority both before and after the
 * move, and it meets every majority in between.  So whoever of the two is gone, the move needs no
 * voter that is not needed before or after it.  A release that does not know this rule needs a
 * plain majority, which is safe for the same reason.
 *
 * A log whose voters are not known counts copies, until all of them are in use at once.
 */

#include <config.h>

#include "dm-log/log-private.h"

/* With more voters there would be too few numbers to go round. */
#define MOST_VOTERS (LOG_MAX_COPIES / 2)

#define BIT(number) (UINT64_C (1) << (number))

static unsigned long
all_copies (const struct dm_log *log)
{
  unsigned long copies = 0;

  for (unsigned int i = 0; i < log->num_copies; i++)
    copies |= log_is_there (&log->copies[i]) ? 1UL << i : 0;
  return copies;
}

unsigned long
log_seated (const struct dm_log *log, unsigned long copies)
{
  for (unsigned long left = log->seats != 0 ? copies : 0; left != 0; left &= left - 1)
    if (!(log->seats & log_numbers (log, left & -left)))
      copies &= ~(left & -left);
  return copies;
}

unsigned long
log_oldest_needed (const struct dm_log *log, unsigned long copies)
{
  unsigned long chosen = 0;

  for (copies = log_seated (log, copies);
       copies != 0 && !log_are_enough (log, log->current | chosen); copies &= ~chosen) {
    unsigned int oldest = __builtin_ctzl (copies);

    for (unsigned long left = copies; left != 0; left &= left - 1)
      if (log_is_before (log->copies[__builtin_ctzl (left)].known, log->copies[oldest].known))
        oldest = __builtin_ctzl (left);
    chosen |= 1UL << oldest;
  }
  return chosen;
}

/* Numbers go round, so that a disk which has lost its vote does not find it again. */
unsigned int
log_fresh_number (const struct dm_log *log)
{
  const uint64_t used = log->seats | log->former_seats | log_numbers (log, all_copies (log));
  unsigned int number = log->super.next_seat;

  for (unsigned int i = 1; i < LOG_MAX_COPIES && used & BIT (number); i++)
    number = (number + 1) % LOG_MAX_COPIES;
  return number;
}

/* If the copy was a voter, that voter becomes vacant, and keeps its location. */
static void
renumber (struct dm_log *log, struct log_copy *copy, unsigned int number)
{
  if (log->seats & BIT (copy->number)) {
    g_free (log->places[copy->number]);
    log->places[copy->number] = g_strdup (copy->place);
  }
  log->last &= ~(1UL << (copy - log->copies));
  copy->number = number;
  copy->superseded = copy->unplaced = true;
}

void
log_trade_places (char **places, uint64_t seats, unsigned int number, const char *place)
{
  if (!(seats & BIT (number)) || places[number] == NULL || place == NULL)
    return;
  for (; seats != 0; seats &= seats - 1) {
    char **other = &places[__builtin_ctzll (seats)], *taken = *other;

    if (g_strcmp0 (taken, place) == 0) {
      *other = places[number];
      places[number] = taken;
    }
  }
}

void
log_identify (struct dm_log *log, struct log_copy *copy, int number)
{
  if (log->seats == 0 || number == (int)copy->number)
    return;
  if (number < 0 || !(log->seats & ~log_numbers (log, log->current) & BIT (number))) {
    if ((log->seats | log->former_seats) & BIT (copy->number))
      renumber (log, copy, log_fresh_number (log));
    return;
  }
  for (struct log_copy *other = log->copies; other < log->copies + log->num_copies; other++)
    if (log_is_there (other) && (int)other->number == number)
      renumber (log, other, log_fresh_number (log));
  renumber (log, copy, number);
  log_trade_places (log->places, log->seats, copy->number, copy->place);
}

/* The vacant voter that COPY would replace, or -1: the one at its location, or any as long as log=
 * names the voters.
 */
static int
find_vacant (const struct dm_log *log, const struct log_copy *copy)
{
  const uint64_t vacant = log->seats & ~log_numbers (log, all_copies (log));

  for (uint64_t left = vacant; left != 0; left &= left - 1)
    if (copy->place != NULL && g_strcmp0 (log->places[__builtin_ctzll (left)], copy->place) == 0)
      return __builtin_ctzll (left);
  return vacant != 0 && !log->super.appointed ? __builtin_ctzll (vacant) : -1;
}

static bool
has_offer (const struct dm_log *log, const struct log_copy *copy)
{
  return log->offer.is_open && g_strcmp0 (copy->place, log->offer.place) == 0;
}

bool
log_is_candidate (const struct dm_log *log, const struct log_copy *copy)
{
  return has_offer (log, copy) && copy->number == log->offer.number;
}

static bool
may_admit (const struct dm_log *log, const struct log_copy *copy, unsigned long voting)
{
  const unsigned long others = all_copies (log) & ~(1UL << (copy - log->copies));

  /* The half that wins a tie would be too few for the commit. */
  if (log->former_seats != 0 ||
      !log_is_majority (log_numbers (log, log->current | voting), log->seats))
    return false;
  if (!log->offer.is_open)
    return find_vacant (log, copy) >= 0;
  return has_offer (log, copy) && !log->dead &&
         !(log_numbers (log, others) & BIT (log->offer.number));
}

unsigned long
log_nominate (struct dm_log *log, unsigned long copies)
{
  const unsigned long voting = log_seated (log, copies);

  for (unsigned long others = copies & ~voting; others != 0; others &= others - 1) {
    struct log_copy *copy = &log->copies[__builtin_ctzl (others)];

    if (may_admit (log, copy, voting)) {
      renumber (log, copy, has_offer (log, copy) ? log->offer.number : log_fresh_number (log));
      return voting | (others & -others);
    }
  }
  return voting;
}

bool
log_can_find_voter (const struct dm_log *log, uint64_t seats, unsigned int number,
                    unsigned long recorded)
{
  return !log_is_majority (~(log_numbers (log, recorded) | BIT (number)), seats);
}

/* Until voters have been changed, log= leads to all of them. */
unsigned long
log_findable (const struct dm_log *log, unsigned long copies, unsigned long recorded)
{
  const unsigned long newcomer = copies & ~log_seated (log, copies);
  const int vacant = newcomer != 0 && log->super.appointed ?
                       find_vacant (log, &log->copies[__builtin_ctzl (newcomer)]) :
                       -1;

  return vacant < 0 || log_can_find_voter (log, log->seats, vacant, recorded) ? copies :
                                                                                copies & ~newcomer;
}

void
log_set_seats (struct dm_log *log, uint64_t seats)
{
  const uint64_t new = seats & ~log->seats;

  if (new != 0)
    log->super.next_seat = (__builtin_ctzll (new) + 1) % LOG_MAX_COPIES;
  /* Every majority of those who stay meets every majority with the one who leaves. */
  log->former_seats = new != 0 ? log->seats : seats;
  log->offer = (struct log_offer){ .place = NULL };
  log->move = (struct log_move){ 0 };
  __atomic_store_n (&log->seats, seats, __ATOMIC_RELAXED);
  log->super_wanted++;
}

unsigned long
log_seat (struct dm_log *log, unsigned long copies)
{
  const unsigned long voting = log_seated (log, copies), newcomer = copies & ~voting;
  const struct log_copy *copy = newcomer != 0 ? &log->copies[__builtin_ctzl (newcomer)] : NULL;

  if (copy == NULL || !may_admit (log, copy, voting))
    return voting;

  const int vacant = has_offer (log, copy) ? -1 : find_vacant (log, copy);
  const uint64_t leaving = has_offer (log, copy) ? log->offer.leaving : 0;

  log_set_seats (log, (log->seats & ~(vacant >= 0 ? BIT (vacant) : 0)) | BIT (copy->number));
  if (leaving != 0)
    log->move = (struct log_move){ leaving, BIT (copy->number) };
  return copies;
}

void
log_seats_done (struct dm_log *log, unsigned long copies)
{
  log->former_seats = 0;
  if (log->seats != 0 || log->voters == 0 || log->voters > MOST_VOTERS ||
      (unsigned int)__builtin_popcountl (copies) != log->voters)
    return;

  const uint64_t seats = log_numbers (log, copies);
  __atomic_store_n (&log->seats, seats, __ATOMIC_RELAXED);
  log->super.next_seat = (LOG_MAX_COPIES - __builtin_clzll (seats)) % LOG_MAX_COPIES;
  log->super_wanted++;
}
