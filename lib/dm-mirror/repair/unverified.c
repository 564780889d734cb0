/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* A crash may leave any number of writes that no journal knows.  Data on which two legs agree is
 * most likely such a write, so only a few of those ranges get an event of their own.
 */

#include <config.h>

#include <inttypes.h>

#include "dm-mirror/members/members.h"
#include "dm-mirror/repair/unverified.h"

/* This many ranges get an event each: of those that only one leg has, and of the others. */
#define LONE_RANGES 1000
#define AGREED_RANGES 32

struct unverified {
  uint64_t bytes; /* atomic: for the status */

  pthread_mutex_t lock;            /* owns the rest; a leaf */
  unsigned int lone, agreed;       /* ranges that have had an event */
  sector_t unreported, first, end; /* how many sectors have had none, and between which they are */
  struct damage_list *seen;        /* the ranges so far, as some are met again; or NULL */
};

struct unverified *
unverified_new (void)
{
  struct unverified *u = g_new0 (struct unverified, 1);

  pthread_mutex_init (&u->lock, NULL);
  return u;
}

void
unverified_free (struct unverified *u)
{
  pthread_mutex_destroy (&u->lock);
  g_free (u->seen);
  g_free (u);
}

/* Called with the lock. */
static bool
is_news (struct unverified *u, sector_t sector, sector_t count)
{
  struct damage_range found;

  if (u->seen == NULL)
    u->seen = g_new0 (struct damage_list, 1);
  if (damage_find (u->seen, sector, count, DAMAGE_ANY, &found) && found.exact &&
      found.count == count)
    return false;
  damage_add (u->seen, (struct damage_range){ sector, count, DAMAGE_UNDECIDED, true });
  return true;
}

/* Called with the lock.  True if the range is to have an event of its own. */
static bool
count_range (struct unverified *u, bool is_lone, sector_t sector, sector_t count)
{
  unsigned int *reported = is_lone ? &u->lone : &u->agreed;

  STORE (u->bytes, u->bytes + BYTES (count));
  if (*reported < (is_lone ? LONE_RANGES : AGREED_RANGES)) {
    ++*reported;
    return true;
  }
  u->first = u->unreported == 0 ? sector : MIN (u->first, sector);
  u->end = u->unreported == 0 ? sector + count : MAX (u->end, sector + count);
  u->unreported += count;
  return false;
}

void
unverified_add (struct dm_mirror *m, enum unverified_cause cause, unsigned long legs,
                sector_t sector, sector_t count)
{
  static const char *const texts[] = {
    [UNVERIFIED_IN_DOUBT] =
      "do not match their checksums, and are taken as they are: they are of a "
      "write that was not flushed or has failed, or are damaged",
    [UNVERIFIED_WEAK] = "do not match their checksums, which may be outdated, and are used as they "
                        "are: they were written later, or are damaged",
    [UNVERIFIED_UNREAD] = "are used as they are, since no copy of their checksums can be read",
  };
  struct unverified *u = m->unverified;

  pthread_mutex_lock (&u->lock);
  const bool reports =
    is_news (u, sector, count) && count_range (u, COUNT (legs) == 1, sector, count);
  pthread_mutex_unlock (&u->lock);
  if (reports)
    members_notify (m, FIRST (legs), NOTICE_DATA_UNVERIFIED,
                    ": %" PRIu64 " bytes at offset %" PRIu64 " %s; %s", BYTES (count),
                    BYTES (sector), texts[cause],
                    COUNT (legs) == 1 ? "check that data" : "another region has the same");
}

void
unverified_forget (struct dm_mirror *m, sector_t sector, sector_t count)
{
  struct unverified *u = m->unverified;

  if (LOAD (u->bytes) == 0)
    return;
  pthread_mutex_lock (&u->lock);
  damage_remove (u->seen, sector, count, DAMAGE_ANY);
  pthread_mutex_unlock (&u->lock);
}

void
unverified_report (struct dm_mirror *m)
{
  struct unverified *u = m->unverified;

  pthread_mutex_lock (&u->lock);
  const sector_t unreported = u->unreported, first = u->first, end = u->end;
  u->unreported = 0;
  pthread_mutex_unlock (&u->lock);
  if (unreported > 0)
    notice (&m->options.sink, NOTICE_DATA_UNVERIFIED, -1, NULL,
            "%" PRIu64 " bytes between offsets %" PRIu64 " and %" PRIu64
            " are also used without their checksums",
            BYTES (unreported), BYTES (first), BYTES (end));
}

uint64_t
unverified_bytes (const struct dm_mirror *m)
{
  return LOAD (m->unverified->bytes);
}
