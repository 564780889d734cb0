/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* dmioctl list: a line for each known mirror. */

#ifndef DMIOCTL_LIST_H
#define DMIOCTL_LIST_H

extern void command_list (char **arguments);

#endif /* DMIOCTL_LIST_H */
