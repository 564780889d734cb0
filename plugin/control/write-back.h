/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Has the kernel write back what it caches for an attached device, before a restore point (D3). */

#ifndef DMIO_CONTROL_WRITE_BACK_H
#define DMIO_CONTROL_WRITE_BACK_H

/* This covers the partitions, file systems and other devices on the device of the server at
 * CONTROL, and takes at most SECONDS.  Returns NULL, also if no device works; or why a restore
 * point may lack writes, to be freed with g_free.
 */
extern char *write_back_device (const char *control, unsigned int seconds);

#endif /* DMIO_CONTROL_WRITE_BACK_H */
