/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The content of a record of the journal, for sum-journal.c and the files that read the ring. */

#ifndef DMIO_SUM_JOURNAL_H
#define DMIO_SUM_JOURNAL_H

#include "dm-sum/sum-private.h"

/* A record: entries, how many words these take, flags, and the position that the legs have flushed.
 * It is open if more entries may follow in it.
 */
enum { ENTRY_WORDS = 59, AT_USED = ENTRY_WORDS, AT_FLAGS, AT_FLUSHED };
enum { FLAG_OPEN = 1, FLAG_CERTAIN = 2 };
#define STRIDE 64 /* of positions, for each record */

/* The first word of an entry.  Its N checksums follow; or, if N is 0, the number of its blocks. */
enum { ENTRY_LIMIT = 1, ENTRY_DURABLE = 2, TRUST_SHIFT = 2, N_SHIFT = 4, FIRST_SHIFT = 10 };

#endif /* DMIO_SUM_JOURNAL_H */
