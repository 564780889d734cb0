/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <string.h>
#include <xxhash.h>

#include "dm-mirror/digest.h"
#include "dm-mirror/io/verify.h"
#include "dm-mirror/members/members.h"

#define MERGE_TRIALS (1 << 17)

static_assert (DIGEST_MAX_SECTORS <= COMPARE_SECTORS);

static uint64_t
combine (uint64_t *sums, uint64_t n)
{
  for (uint64_t i = 0; i < n; i++)
    sums[i] = GUINT64_TO_LE (sums[i]);

  const uint64_t digest = XXH3_64bits (sums, n * sizeof *sums);
  return GUINT64_TO_LE (MAX (digest, 1));
}

uint64_t
digest_of (const void *data, sector_t count)
{
  const uint64_t n = dm_sum_blocks (count);
  uint64_t sums[COMPARE_BLOCKS];

  g_assert (n <= COMPARE_BLOCKS);
  if (data != NULL)
    verify_sum_blocks (data, count, sums);
  else
    for (uint64_t i = 0, zero = dm_sum_of (NULL, DM_SUM_SECTORS); i < n; i++)
      sums[i] = zero;
  return combine (sums, n);
}

uint64_t
digest_by_sums (struct dm_mirror *m, sector_t sector, sector_t count)
{
  uint64_t sums[COMPARE_BLOCKS];

  return verify_get_sure_sums (m, sector, count, sums) ? combine (sums, dm_sum_blocks (count)) :
                                                         DIGEST_UNKNOWN;
}

unsigned int
digest_losses (const struct dm_mirror *m)
{
  return members_losses (m);
}

/*----------------------------------------------------------------------
 * Merging two versions
 *
 * Damage comes in runs, so the choices that switch least often between the versions come first.
 */

struct merge {
  uint64_t digest;
  uint64_t sums[2][COMPARE_BLOCKS], chosen[COMPARE_BLOCKS];
  unsigned int differing[COMPARE_BLOCKS];
  unsigned int num_blocks, num_differing, trials;
};

/* SWITCHES has N rising indexes of differing blocks, at each of which the version changes. */
static bool
try_choice (struct merge *m, const unsigned int *switches, unsigned int n)
{
  uint64_t sums[COMPARE_BLOCKS];

  for (unsigned int i = 0, passed = 0; i < m->num_differing; i++) {
    passed += passed < n && switches[passed] == i;
    m->chosen[m->differing[i]] = m->sums[passed % 2][m->differing[i]];
  }
  memcpy (sums, m->chosen, m->num_blocks * sizeof *sums);
  return combine (sums, m->num_blocks) == m->digest;
}

/* The next set of N rising numbers below LIMIT.  False after the last. */
static bool
next_combination (unsigned int *numbers, unsigned int n, unsigned int limit)
{
  for (unsigned int i = n; i-- > 0;)
    if (numbers[i] + n - i < limit) {
      for (unsigned int next = numbers[i] + 1; i < n; i++)
        numbers[i] = next++;
      return true;
    }
  return false;
}

static bool
find_choice (struct merge *m)
{
  unsigned int switches[COMPARE_BLOCKS] = { 0 };

  for (unsigned int n = 0; n <= m->num_differing; n++) {
    for (unsigned int i = 0; i < n; i++)
      switches[i] = i;
    do
      if (try_choice (m, switches, n))
        return true;
    while (++m->trials < MERGE_TRIALS && next_combination (switches, n, m->num_differing));
  }
  return false;
}

bool
digest_merge (uint64_t digest, char *data, const char *other, sector_t count)
{
  struct merge m = { digest, .num_blocks = dm_sum_blocks (count) };

  g_assert (m.num_blocks <= COMPARE_BLOCKS);
  verify_sum_blocks (data, count, m.sums[0]);
  verify_sum_blocks (other, count, m.sums[1]);
  memcpy (m.chosen, m.sums[0], sizeof m.chosen);
  for (unsigned int i = 0; i < m.num_blocks; i++)
    if (m.sums[0][i] != m.sums[1][i])
      m.differing[m.num_differing++] = i;
  if (!find_choice (&m))
    return false;
  for (uint64_t i = 0, at = 0; i < m.num_blocks; i++, at += DM_SUM_BYTES)
    if (m.chosen[i] != m.sums[0][i])
      memcpy (data + at, other + at, MIN (DM_SUM_BYTES, count * DM_IO_SECTOR_SIZE - at));
  return true;
}
