/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* File descriptors of simulated processes, and the end of a process. */

#ifndef DMIO_SIM_DESCRIPTORS_H
#define DMIO_SIM_DESCRIPTORS_H

#include "storage.h"

/* What descriptors refer to: a file, a directory, an eventfd or a socket. */
struct sim_description {
  struct sim_node node;
  unsigned int attachment; /* of its drive, when it was opened */
  uint64_t position;
  uint64_t events; /* of an eventfd */
  struct connection *connection;
  unsigned int users;
  bool is_unnamed; /* so its room is free again when it is closed */
  struct sim_fiber *pollers[2];
};

/* Returns a descriptor for it in the running process. */
extern int sim_fd_new (struct sim_description *description);
extern int sim_fd_open (struct sim_node node);
extern struct sim_description *sim_fd (int fd);

/* The errno that an operation of this kind on a file gets, or 0. */
extern int sim_fd_error (int fd, unsigned int kind);

/* Returns what a system call does that ends with ERROR, an errno or 0. */
extern int sim_result (int error);

/* Something has changed for those who poll it. */
extern void sim_fd_wake (const struct sim_description *description);

/* The process ends at once, and its descriptors are closed. */
extern void sim_kill (struct sim_process *process);

extern void sim_descriptors_reset (void);

#endif /* DMIO_SIM_DESCRIPTORS_H */
