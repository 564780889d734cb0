/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The questions about the server that has had an export, which any leg server answers in the way of
 * replica.h.  One of an earlier release sees no term in them, so it changes nothing.
 */

#ifndef DMIO_HEARD_FORMAT_H
#define DMIO_HEARD_FORMAT_H

/* The answer is REPLICA_DONE and "MSEC:OWNER:YIELDED": for how long the leg server has not heard
 * the owner of its term, that owner, and the last one of HEARD_YIELD.  HEARD_UNWRITABLE follows as
 * a fourth field if it has failed to store a term, and still cannot.
 */
#define HEARD_QUESTION "@heard"
#define HEARD_UNWRITABLE "unwritable"

/* "MSEC:STOPPED:TERM:LABEL": obey TERM if the owner has been silent for so long, or is STOPPED
 * (Q12).  The answer is REPLICA_DONE, or REPLICA_EXISTS if that is not so or the term is too low.
 */
#define HEARD_CLAIM "@claim-if-dead="

/* "OWNER": that claimant has found no majority.  Its term stays, but does not count as heard. */
#define HEARD_WITHDRAW "@withdraw="

/* "OWNER": that server answers no more reads, and neither does any before it (Q6). */
#define HEARD_YIELD "@yield="

#define HEARD_SEPARATOR ":"

/* The default of dead-after=, in seconds. */
#define HEARD_DEAD_AFTER 30

#endif /* DMIO_HEARD_FORMAT_H */
