/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Keeps the points that this process reads from being pruned (B11).  On this machine a pin does
 * that.  A pin on a leg server ends with its connection, so that server also stores a lease, which
 * a thread here renews.  One thread at a time calls these functions.
 */

#ifndef DMIO_BACKUP_READER_LEASE_H
#define DMIO_BACKUP_READER_LEASE_H

#include <sys/types.h>

#include "backup/folder.h"

/* The OFFSET of FOLDER_PIN has the number of the point in so many bits.  With one of the two
 * flags, as many more have the id of a lease.  Earlier leg servers look only at the number.
 */
#define READER_LEASE_BITS 30
#define READER_LEASE_MASK ((UINT64_C (1) << READER_LEASE_BITS) - 1)
#define READER_LEASE_RENEW (UINT64_C (1) << 60)
#define READER_LEASE_END (UINT64_C (1) << 61) /* for all its points */
#define READER_LEASE_SECONDS 300

struct reader_lease;

/* F is used until reader_lease_free. */
extern struct reader_lease *reader_lease_new (struct folder *f);
extern void reader_lease_add (struct reader_lease *l, uint64_t number);
extern void reader_lease_free (struct reader_lease *l);

/* End the lease that the process PID of this host had on a leg server. */
extern void reader_lease_end (struct folder *f, pid_t pid);

#endif /* DMIO_BACKUP_READER_LEASE_H */
