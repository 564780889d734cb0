/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The account of room for the file systems of this host that have legs (Q17). */

#ifndef DMIO_TOOL_DISKS_FILE_SYSTEMS_H
#define DMIO_TOOL_DISKS_FILE_SYSTEMS_H

#include <sys/types.h>

#include "cluster/room.h"

struct file_system_room {
  dev_t device;
  char *leg; /* the SPEC of the first one there */
  struct room room;
};

/* A struct file_system_room for each that has a leg of MIRRORS, running or not, or one of the SPECs
 * OTHERS.  Both may be NULL.  Those that hang are left out.  The array frees them.
 */
extern GPtrArray *file_systems_count (const GPtrArray *mirrors, const GPtrArray *others);

/* True if the SPEC TEXT shares a file system with a known mirror or one of the SPECs OTHERS, or is
 * on a machine with a member of any volume.  A file need not exist, and must not hang.
 */
extern bool file_systems_have_legs_at (const char *text, const GPtrArray *others,
                                       unsigned int timeout);

#endif /* DMIO_TOOL_DISKS_FILE_SYSTEMS_H */
