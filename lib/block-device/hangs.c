/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <glib.h>

#include "base/clock.h"
#include "block-device/hangs.h"

/* In place of the timeout, for a device whose neighbour hangs, and for one that is unwanted. */
#define MOMENT_NSEC (NSEC_PER_SEC / 5)
#define UNWANTED_NSEC NSEC_PER_SEC

/* An NBD server has a timeout of its own. */
static struct bdev_silence
stall_of (const struct hang_watch *watch, struct block_device *bdev)
{
  if (!bdev_is_guarded (bdev))
    return (struct bdev_silence){ .age = request_age_sample (&bdev->age, clock_now ()) };
  if (watch->has_slept && !bdev_is_given_up (bdev))
    bdev->ops->excuse (bdev);
  return bdev->ops->silence (bdev, watch->timeout);
}

/* An idle device shows nothing of its own, so its neighbours speak for it.  But not for one on the
 * medium of the device that is JUDGED: there, only its own requests tell the two apart.
 */
static uint64_t
age_beside (const struct bdev_silence *s, const struct bdev_silence *judged)
{
  return s->medium == judged->medium ? s->age : MAX (s->age, s->medium_age);
}

/* The device outside may show its stall only by a probe, which has begun later. */
static bool
lacks_support (const struct hang_group *group, unsigned int k, const struct bdev_silence *judged)
{
  return group->dependent & 1UL << k && group->outside_stall >= judged->age / 4;
}

/* The complete devices that have stalled for less than half as long as device I. */
static unsigned long
find_answering (const struct hang_group *group, const struct bdev_silence *stalls, unsigned int i)
{
  unsigned long found = 0;

  for (unsigned int k = 0; k < DM_IO_MAX_REGIONS; k++)
    if (group->whole & 1UL << k && group->bdevs[k] != NULL && !bdev_is_away (group->bdevs[k]) &&
        !bdev_is_given_up (group->bdevs[k]) && !lacks_support (group, k, &stalls[i]) &&
        age_beside (&stalls[k], &stalls[i]) < stalls[i].age / 2)
      found |= 1UL << k;
  return found;
}

static void
judge (const struct hang_group *group, const struct bdev_silence *stalls, unsigned int i,
       struct hang_verdict *verdict)
{
  struct block_device *bdev = bdev_whole (group->bdevs[i]);
  const struct bdev_silence *s = &stalls[i];
  const unsigned long others = group->in_use & 1UL << i ? find_answering (group, stalls, i) : ~0UL;
  const uint64_t limit = s->neighbour_hangs         ? MOMENT_NSEC :
                         group->unwanted & 1UL << i ? UNWANTED_NSEC :
                                                      s->timeout;

  if (others == 0 && s->age >= s->timeout / 2)
    bdev->ops->excuse (bdev);
  if (others != 0 && s->unexcused >= limit) {
    verdict->hung |= 1UL << i;
    verdict->answering &= others;
  }
}

struct hang_verdict
hangs_find (struct hang_watch *watch, const struct hang_group *group)
{
  struct bdev_silence stalls[DM_IO_MAX_REGIONS];
  struct hang_verdict verdict = { .answering = group->whole };

  for (unsigned int i = 0; i < DM_IO_MAX_REGIONS; i++)
    if (group->bdevs[i] != NULL) {
      stalls[i] = stall_of (watch, bdev_whole (group->bdevs[i]));
      verdict.stalls[i] = MAX (stalls[i].age, stalls[i].medium_age);
    }
  for (unsigned int i = 0; i < DM_IO_MAX_REGIONS; i++) {
    if (group->bdevs[i] == NULL || !bdev_is_guarded (bdev_whole (group->bdevs[i])))
      continue;
    if (bdev_is_given_up (group->bdevs[i]))
      verdict.drained |= stalls[i].is_busy ? 0 : 1UL << i;
    else if (stalls[i].age > 0)
      judge (group, stalls, i, &verdict);
    watch->wants_probes |= group->in_use & 1UL << i && stalls[i].age >= stalls[i].timeout / 4;
    watch->is_alert |= stalls[i].age >= MOMENT_NSEC / 2;
  }
  return verdict;
}

void
hangs_abandon_one (struct block_device *bdev)
{
  bdev_whole (bdev)->ops->give_up (bdev_whole (bdev));
}

void
hangs_abandon (const struct hang_group *group, unsigned long set)
{
  for (; set != 0; set &= set - 1)
    hangs_abandon_one (group->bdevs[__builtin_ctzl (set)]);
}

void
hangs_take_back (const struct hang_group *group, unsigned long set)
{
  for (; set != 0; set &= set - 1)
    __atomic_store_n (&bdev_whole (group->bdevs[__builtin_ctzl (set)])->given_up, false,
                      __ATOMIC_SEQ_CST);
}
