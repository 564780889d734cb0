/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* 'dmioctl wait'. */

#ifndef DMIOCTL_WAIT_H
#define DMIOCTL_WAIT_H

extern void command_wait (char **unused);

#endif /* DMIOCTL_WAIT_H */
