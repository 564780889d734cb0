/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Exports of NBD servers, as devices. */

#ifndef DMIO_BLOCK_DEVICE_NBD_H
#define DMIO_BLOCK_DEVICE_NBD_H

#include "block-device/block-device.h"

/* Open a device in two steps, so that a program can connect to many servers at once.
 * nbdev_begin begins to connect to the server of URI, and does not wait.  nbdev_end waits for
 * the connection, for at most options->timeout seconds and a little more, and returns the device,
 * which can now be used.  nbdev_cancel calls the attempt off instead; it waits for at most a
 * quarter of a second.
 *
 * If nbdev_begin or nbdev_end returns NULL, it has set errno and *ERROR as bdev_open_failed
 * does, and the device has been freed.  dm_bdev_close closes one that was opened.
 */
extern struct block_device *
nbdev_begin (const char *uri, const struct dm_bdev_options *options,
             char **error);
extern struct block_device *
nbdev_end (struct block_device *bdev, const char *uri,
           const struct dm_bdev_options *options, char **error);
extern void nbdev_cancel (struct block_device *bdev);

/* The leg server of BDEV has got a new address, so new connections go to URI, which comes from
 * nbdev_check_uri.  As always, they are used only if they lead to the same replica.
 */
extern void nbdev_redirect (struct block_device *bdev, const char *uri);

#endif /* DMIO_BLOCK_DEVICE_NBD_H */
