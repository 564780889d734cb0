/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* dmioctl create NAME LEG... */

#ifndef DMIOCTL_CREATE_H
#define DMIOCTL_CREATE_H

extern void command_create (char **arguments);

#endif /* DMIOCTL_CREATE_H */
