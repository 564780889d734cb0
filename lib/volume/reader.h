/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* What a volume with readonly=yes needs besides overlays (M4).  It holds no term, and servers have
 * no locks, so nothing keeps a writer away from a log that is on NBD servers.  But a writer records
 * its start there before it writes a leg: a read is right if the superblocks are unchanged after
 * it.
 */

#ifndef DMIO_VOLUME_READER_H
#define DMIO_VOLUME_READER_H

#include "cluster/claim.h"

struct reader;

/* Before the log is loaded from these copies, which are overlays.  NULL if a writer has started
 * since they were opened.  After that any thread can call the other functions.
 */
extern struct reader *reader_new (const struct volume_owner *owner, struct claim *claim,
                                  unsigned int num_copies, const struct dm_log_copy *copies,
                                  char **error);
extern void reader_free (struct reader *reader);

/* After a read.  False if that cannot be found out, or a writer has started: then the claim is
 * lost.  True for NULL.
 */
extern bool reader_is_alone (struct reader *reader);

/* The owner's sink, where notices of repairs say that nothing was written. */
extern struct notice_sink reader_sink (struct reader *reader);

#endif /* DMIO_VOLUME_READER_H */
