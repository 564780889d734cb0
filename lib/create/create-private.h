/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The parts of a creation. */

#ifndef DMIO_CREATE_PRIVATE_H
#define DMIO_CREATE_PRIVATE_H

#include "backup/data-source.h"
#include "create/create.h"

#define LOCATION(c, i) ((struct location *)(c)->locations->pdata[i])

#define image_fail(image, fmt, ...)                                                                \
  task_fail ((image)->task, "--from %s: " fmt, (image)->spec->text, ##__VA_ARGS__)
#define image_report(image, fmt, ...)                                                              \
  (image)->task->report ("--from %s: " fmt, (image)->spec->text, ##__VA_ARGS__)

/* image-data.c: IMAGE is open, and must outlive the result. */
extern struct data_source source_image_data (const struct source_image *image);

/* image-copy.c: Write the image to the start of VOLUME.  Blocks of zeroes are left out if the
 * volume IS_ZERO, and are written as holes if not.
 */
extern bool source_image_copy (const struct source_image *image, struct volume *volume,
                               bool is_zero);

/* source-leg.c: The own log copy of the image, to be released; NULL if the image is no leg. */
extern struct spec *source_leg_find_log (struct source_image *image);
/* Assemble image->source.  False if the leg is to be copied as it is, unverified, apart from
 * image->lost.  REPLICA is the id of its replica label, or 0. */
extern bool source_leg_open (struct source_image *image, uint64_t replica, const struct spec *log,
                             char *const *targets);
/* After the copy: report which legs have not taken part, and what did not match checksums that may
 * be outdated (E8).
 */
extern void source_leg_report (const struct source_image *image);

/* unfinished.c: The locations are locked and inspected.  Those that hold only what a killed create
 * has left get NULL in holds.
 */
extern void unfinished_reclaim (const struct creation *c);

#endif /* DMIO_CREATE_PRIVATE_H */
