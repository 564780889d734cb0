/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* What an export remembers of the batches (batch.h) that it has got: a log, the version of the
 * records that it has stored; a leg, the position that it has flushed.  Any thread can call these
 * functions, except the first two.
 */

#ifndef DMIO_LEG_JOURNAL_H
#define DMIO_LEG_JOURNAL_H

#include "block-device/batch.h"
#include "block-device/block-device.h"
#include "leg/fence.h"

extern struct journal *journal_new (void);
extern void journal_free (struct journal *j);

/* Write RECORDS to BDEV, unless a higher version of their run is stored.  Returns 0, or an errno
 * and the part that has FAILED.  ESHUTDOWN: by its turn the PASS of their connection has ended, so
 * they might overwrite records of a later run.
 */
extern int journal_store (struct journal *j, struct block_device *bdev,
                          const struct batch_records *records, const struct fence *fence,
                          fence_pass pass, struct batch_part *failed);

/* These do not wait for I/O.  Within a run the position only grows. */
extern void journal_set_flushed (struct journal *j, struct journal_position flushed);
extern struct journal_position journal_flushed (struct journal *j);

#endif /* DMIO_LEG_JOURNAL_H */
