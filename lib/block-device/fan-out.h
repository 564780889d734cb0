/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Doing the same with several devices, so that their servers are waited for at the same time. */

#ifndef DMIO_FAN_OUT_H
#define DMIO_FAN_OUT_H

/* Call RUN for each number in the set ALL, and return when all calls have.
 *
 * The calls for those that are also in REMOTE may run in threads of their own, all at once.  They
 * may use only devices on servers, since the timeouts of files and disks have state in the calling
 * thread.  They get the caller's bdev_examining, and must take no lock that the caller holds.  The
 * calling thread makes the other calls, in rising order, and those for which no thread can be had.
 */
extern void fan_out (unsigned long all, unsigned long remote,
                     void (*run) (void *context, unsigned int i), void *context);

/* The set of the numbers below N, which is at most the number of bits. */
static inline unsigned long
fan_out_first (unsigned int n)
{
  return n == 0 ? 0 : (2UL << (n - 1)) - 1;
}

#endif /* DMIO_FAN_OUT_H */
