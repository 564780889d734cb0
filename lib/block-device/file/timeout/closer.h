/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Closes the healthy files and the sockets of a process that is killed while a system call hangs
 * (P2).  Any thread can call these functions, which take no lock.
 */

#ifndef DMIO_TIMEOUT_CLOSER_H
#define DMIO_TIMEOUT_CLOSER_H

#include <sys/types.h>

/* A descriptor of a device.  Its medium is its disk or file system. */
struct listed_file {
  int fd;
  dev_t medium;
  bool is_stalled; /* that medium */
};

/* Puts the descriptors of all devices into FILES, and returns how many. */
typedef unsigned int closer_list_fn (struct listed_file *files, unsigned int most);

/* Once, after the last fork.  Until then no thread or process is started. */
extern void closer_enable (closer_list_fn *list);

/* These enclose system calls that may keep a killed process alive.  MEDIUM is that of the devices
 * which the calls may write, or 0.
 */
extern struct blocking_call *closer_call_begin (dev_t medium);
extern void closer_call_end (struct blocking_call *call);
/* A medium is stalled.  Its requests may all be in an io_uring, but the next call to it would hang.
 */
extern void closer_note_stall (void);

#endif /* DMIO_TIMEOUT_CLOSER_H */
