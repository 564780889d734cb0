/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <xxhash.h>

#include "dm-mirror/digest.h"
#include "dm-mirror/io/verify.h"
#include "dm-mirror/members/members.h"

G_STATIC_ASSERT (DIGEST_MAX_SECTORS <= COMPARE_SECTORS);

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
