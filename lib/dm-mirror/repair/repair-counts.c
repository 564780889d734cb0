/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* How much the repairs have compared, and where they had to choose between the legs. */

#include <config.h>

#include <inttypes.h>

#include "dm-mirror/repair/repair-private.h"

struct repair_counts {
  uint64_t compared;             /* atomic: see repair_compared */
  pthread_mutex_t lock;          /* owns the rest; a leaf */
  sector_t chosen, first_chosen; /* see repair_report_chosen */
};

struct repair_counts *
repair_counts_new (void)
{
  struct repair_counts *counts = g_new0 (struct repair_counts, 1);

  pthread_mutex_init (&counts->lock, NULL);
  return counts;
}

void
repair_counts_free (struct repair_counts *counts)
{
  pthread_mutex_destroy (&counts->lock);
  g_free (counts);
}

uint64_t
repair_compared (const struct dm_mirror *m)
{
  return LOAD (m->repair_counts->compared);
}

void
repair_count_compared (struct dm_mirror *m, sector_t count)
{
  __atomic_add_fetch (&m->repair_counts->compared, BYTES (count), __ATOMIC_RELAXED);
}

void
repair_count_chosen (struct dm_mirror *m, const struct finding *f)
{
  struct repair_counts *counts = m->repair_counts;

  pthread_mutex_lock (&counts->lock);
  counts->first_chosen = counts->chosen == 0 ? f->sector : MIN (counts->first_chosen, f->sector);
  counts->chosen += f->count;
  pthread_mutex_unlock (&counts->lock);
}

void
repair_report_chosen (struct dm_mirror *m)
{
  struct repair_counts *counts = m->repair_counts;

  pthread_mutex_lock (&counts->lock);
  const sector_t chosen = counts->chosen, first = counts->first_chosen;
  counts->chosen = 0;
  pthread_mutex_unlock (&counts->lock);
  if (chosen > 0)
    notice (&m->options.sink, NOTICE_DATA_CHOSEN, -1, NULL,
            "%" PRIu64 " bytes, the first at offset %" PRIu64
            ", differed between the regions where "
            "writes may have been in flight; no checksum or majority decided, so one region's data "
            "was written to the others",
            BYTES (chosen), BYTES (first));
}
