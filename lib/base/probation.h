/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The rule by which a slow leg or voter proves that it is quick again (P3): it passes if enough
 * writes are in time before three are late.
 */

#ifndef DMIO_BASE_PROBATION_H
#define DMIO_BASE_PROBATION_H

#define PROBATION_WRITES 3

struct probation_score {
  unsigned int needed;
  unsigned int in_time, late;
};

static inline void
probation_count (struct probation_score *score, bool is_in_time)
{
  score->in_time += is_in_time;
  score->late += !is_in_time;
}

static inline bool
probation_is_passed (const struct probation_score *score)
{
  return score->in_time == score->needed;
}

static inline bool
probation_is_over (const struct probation_score *score)
{
  return probation_is_passed (score) || score->late == PROBATION_WRITES;
}

#endif /* DMIO_BASE_PROBATION_H */
