/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* A mirror as a block device.  These functions exit with a message if they fail. */

#ifndef DMIO_TOOL_ATTACH_H
#define DMIO_TOOL_ATTACH_H

#include "tool/names.h"

extern void command_attach (char **arguments);
extern void command_detach (char **arguments);
/* libvirt.c */
extern void command_libvirt_hook (char **arguments);

/* Returns /dev/dmio/NAME, or a user's file, to be freed with g_free; NULL if it is not attached. */
extern char *attach_find_device (const struct mirror *mirror);

/* Whether it was attached with --guest, and has not been detached; it may have failed. */
extern bool attach_is_for_guest (const struct mirror *mirror);

/* Whether the device exists, or is being made or ended. */
extern bool attach_has_processes (const struct mirror *mirror);

/* For each device whose relay has ended: end its requests, and remove what is left of it (D3). */
extern void attach_clean_up_all (void);

/* Both take away the device and those of its snapshots, and refuse while one is in use.  After
 * attach_suspend systemd attaches it again with the mirror's next start; after attach_detach it
 * does not.
 */
extern void attach_suspend (const struct mirror *mirror);
extern void attach_detach (const struct mirror *mirror);
extern void attach_refuse_if_in_use (const struct mirror *mirror);

/* Give the block device the size that is in STATUS, which the server at CONTROL has given.  False
 * if there is none.
 */
extern bool attach_follow_size (const char *control, GVariant *status);

#endif /* DMIO_TOOL_ATTACH_H */
