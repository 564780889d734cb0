/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The blocks of an export that were written since the last checkpoint of its mirror (E7), in
 * bounded memory.  Any thread can call these functions, except the first two.  None does I/O.
 */

#ifndef DMIO_RECENT_WRITES_H
#define DMIO_RECENT_WRITES_H

#include <glib.h>

#include "block-device/replica.h"

/* Nothing is known until a checkpoint has begun and ended. */
extern struct recent_writes *recent_writes_new (void);
extern void recent_writes_free (struct recent_writes *r);

/* These bytes are about to be changed. */
extern void recent_writes_add (struct recent_writes *r, uint64_t offset, uint64_t length);

/* See struct replica_mark.  An end counts only for the checkpoint that has begun last. */
extern void recent_writes_checkpoint (struct recent_writes *r, uint64_t checkpoint,
                                      uint64_t sectors);

/* Forget all, so that every block counts as written. */
extern void recent_writes_forget (struct recent_writes *r);

/* The bits of an entry of REPLICA_RECENT; all, if nothing is known. */
extern uint64_t recent_writes_word (struct recent_writes *r, uint64_t word);

/* The content of REPLICA_RECENT, with REPLICA and CACHE in its header. */
extern GBytes *recent_writes_list (struct recent_writes *r, uint64_t replica, uint32_t cache);

#endif /* DMIO_RECENT_WRITES_H */
