/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Answers the questions that the choice (choice.h) asks during a start, by reading and comparing
 * the legs and their checksums.
 */

#ifndef DMIO_START_ANSWERS_H
#define DMIO_START_ANSWERS_H

#include "dm-mirror/choice.h"
#include "dm-mirror/mirror-private.h"

struct findings {
  struct evidence evidence;
  struct choice choice;
  const char *why_missing[DM_IO_MAX_REGIONS]; /* see struct dm_mirror_leg */
  bool sums_loaded;
  unsigned long told_legs; /* see tell_legs */
  uint64_t late;           /* how long after the start writes of the last server may land (S5) */
  struct {
    unsigned int source, leg;
    sector_t at;
    int result;
  } sampled; /* the last comparison, for a refusal */
};

/* Add the answer to the evidence.  False if the checksums cannot be loaded. */
extern bool start_answer (struct dm_mirror *m, struct findings *f, const struct question *q,
                          char **error);
/* Load the checksums, unless an answer has.  IN_SYNC: the legs that are likely to be chosen. */
extern bool start_load_sums (struct dm_mirror *m, struct findings *f, struct choice_past chosen,
                             unsigned long in_sync, char **error);
/* Tell the checksums if they were loaded for other legs than have been chosen since (E4). */
extern void start_check_leads (struct dm_mirror *m, const struct findings *f);

#endif /* DMIO_START_ANSWERS_H */
