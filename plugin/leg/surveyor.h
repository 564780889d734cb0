/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Finds out what the replicas of a directory hold, without opening their exports.  Each replica is
 * looked at in an I/O thread, so that one which hangs holds nobody up for long (Q9).  Any thread
 * can call these functions, except for the first two.
 */

#ifndef DMIO_LEG_SURVEYOR_H
#define DMIO_LEG_SURVEYOR_H

#include "leg/accounting.h"
#include "leg/directory.h"

struct surveyor;

extern struct surveyor *surveyor_new (struct directory *d);
/* S may be NULL.  Waits for the threads, so call this before directory_seal. */
extern void surveyor_free (struct surveyor *s);

extern struct accounting *surveyor_accounting (const struct surveyor *s);

/* Returns the groups of the replicas, as cluster/survey-format.h describes them, but for that of
 * the replica or export EXCEPT, which may be NULL.
 */
extern GKeyFile *surveyor_look (struct surveyor *s, const char *except);
/* The same for all, with the group of the machine. */
extern GKeyFile *surveyor_survey (struct surveyor *s);
/* Write to each file system that the survey KEYS covers, and add the result (Q21). */
extern void surveyor_test_writes (struct surveyor *s, GKeyFile *keys);

/* Read from the log of the replica NAME.  Returns 0 or an errno; EIO if it hangs. */
extern int surveyor_read_log (struct surveyor *s, const char *name, void *data, uint32_t count,
                              uint64_t offset);

#endif /* DMIO_LEG_SURVEYOR_H */
