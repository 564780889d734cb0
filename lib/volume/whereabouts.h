/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Where the legs that a log records are now, given where its seeds are: the regions and copies of
 * the log that the user has named.  They may be at home, have moved with their directory, or be
 * copies, for which nothing of the original is opened (M3).  These functions only read; for one
 * thread.
 */

#ifndef DMIO_VOLUME_WHEREABOUTS_H
#define DMIO_VOLUME_WHEREABOUTS_H

#include "volume/finds.h"

/* With this ends the id of a leg that has no place. */
#define WHEREABOUTS_NOWHERE ", not found)"

/* What was below FROM is below TO now; both are NULL if no seed shows that. */
struct relocation {
  char *from, *to;
  bool is_copy; /* no seed is the leg that it has the label of */
};
extern void relocation_clear (struct relocation *r);

struct whereabouts {
  struct finds *finds;
  const struct log_description *log;  /* the ruling one so far */
  const struct log_description *side; /* see seeds_side; NULL if the seeds are of two */
  bool has_labels;                    /* the log is beside the legs */
  struct relocation relocation;
  const GPtrArray *named; /* the regions among the seeds */
};

/* Set w->relocation from these seeds.  False if they are a copy with the log of the original. */
extern bool whereabouts_anchor (struct whereabouts *w, const GPtrArray *regions,
                                const GPtrArray *logs, char **error);

/* The slot of the leg that REGION says it is, where its identity does not tell that; or -1. */
extern int whereabouts_claim (const struct whereabouts *w, const struct spec *region);
/* The slot of the leg whose place has moved to REGION with its directory; or -1. */
extern int whereabouts_moved_place (const struct whereabouts *w, const struct spec *region);
/* The slot of the leg of which REGION is a copy, and which is still at its place; or -1. */
extern int whereabouts_original (const struct whereabouts *w, const struct spec *region);

/* If REGION is an outdated or used clone of a leg that is there, that leg; else NULL. */
extern const struct spec *whereabouts_cloned (const struct whereabouts *w,
                                              const struct spec *region);

/* REGION is where a leg once was, and none is recorded now.  True if one has come back there. */
extern bool whereabouts_has_returned (const struct whereabouts *w, const struct spec *region);

/* These return a region that is none of TAKEN, to be released, or NULL: the one that is the leg in
 * SLOT; and the place where it belongs, whatever is there.
 */
extern struct spec *whereabouts_find (const struct whereabouts *w, unsigned int slot,
                                      const GPtrArray *taken);
extern struct spec *whereabouts_place (const struct whereabouts *w, unsigned int slot,
                                       const GPtrArray *taken);

/* The copy of the log that was recorded at PLACE, to be released; NULL if it must not be used. */
extern struct spec *relocation_find_log (const struct relocation *r, const char *place);

#endif /* DMIO_VOLUME_WHEREABOUTS_H */
