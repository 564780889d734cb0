/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Compares some blocks of two regions that should be equal.  This finds a wrong disk or image,
 * but not every difference.
 */

#ifndef DMIO_SAMPLES_H
#define DMIO_SAMPLES_H

#include "block-device/block-device.h"

/* For regions that are in use meanwhile: is_quiet returns true if these sectors should be equal
 * in both regions and nobody is writing them.  Only such sectors are compared.  For regions on
 * servers, several threads call it at once.
 */
struct samples_filter {
  bool (*is_quiet) (void *context, sector_t sector, sector_t count);
  void *context;
};

/* Compare the first COUNT sectors of A and B by samples: up to two blocks in each of 64 parts,
 * where at least one region has data.
 *
 * Returns 0 if the samples are equal; 1 if not, with the first sector of the first block that
 * differs in *AT; or a negative errno.  With a FILTER, blocks that cannot be read (EIO) are
 * skipped.  If the others are equal, the result is -EIO if a block of B was skipped, and 0 if
 * only blocks of A were; but -ENXIO if there were no others.  FILTER may be NULL if nobody is
 * writing; then the first error ends the comparison.
 */
extern int samples_compare (const struct io_region *a,
                            const struct io_region *b, sector_t count,
                            const struct samples_filter *filter,
                            sector_t *at);

/* The same, but take all samples, quiet or not, and count them.  Returns 0 or a negative errno. */
struct samples_tally {
  unsigned int with_data;       /* not zero in B */
  unsigned int equal;           /* of these, those that A has, too */
  unsigned int different;       /* not equal, and quiet */
  unsigned int excused;         /* not equal, and not quiet */
};
extern int samples_count (const struct io_region *a, const struct io_region *b, sector_t count,
                          const struct samples_filter *filter, struct samples_tally *tally);

#endif /* DMIO_SAMPLES_H */
