/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* A majority rules out split brain only while no voter goes back in time.  If a voter is restored
 * from an image, a start may read a majority that lacks commits which counted.  The history has
 * forked then, and the voters that have those commits must not be overwritten (Q7).
 *
 * These functions do no I/O and take no locks.
 */

#ifndef DMIO_LOG_FORKS_H
#define DMIO_LOG_FORKS_H

#include "dm-log/log-read.h"

/* True if the log has a majority, and each of the two has recorded what the other has not. */
extern bool log_have_forked (const struct log_super *a, const struct log_super *b);

/* Of N copies, RULING has the newest superblock.  Returns the copy that a start believes: RULING,
 * unless most voters have forked from it.
 */
extern struct log_find *log_choose_side (struct log_find *finds, unsigned int n,
                                         struct log_find *ruling);

/* False, with a message in *ERROR, if copies have forked from RULING, and the others are no
 * majority.  COPIES has the names of the FINDS. */
extern bool log_check_side (const struct log_find *finds, const struct dm_log_copy *copies,
                            unsigned int n, const struct log_find *ruling, char **error);

#endif /* DMIO_LOG_FORKS_H */
