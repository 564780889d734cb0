/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Opening a device of any kind: a name that looks like an NBD URI is an export, all others are
 * paths.
 */

#include <config.h>

#include <errno.h>
#include <stdlib.h>

#include <glib.h>

#include "block-device/block-device.h"
#include "block-device/file/block-device-file.h"
#include "block-device/file/timeout/timeout.h"
#include "block-device/nbd/block-device-nbd.h"
#include "block-device/nbd/nbd-uri.h"
#include "dm-io/open-bdev.h"

static bool
valid_flags (unsigned int flags)
{
  const unsigned int both = DM_BDEV_DIRECT | DM_BDEV_BUFFERED;

  return (flags & ~(DM_BDEV_READ_ONLY | BDEV_NO_LOCK | BDEV_IN_PARTS |
                    BDEV_REMAKE | BDEV_GUARDED | BDEV_OWN_TIMEOUT | BDEV_SIDECAR |
                    both)) == 0 && (flags & both) != both;
}

struct bdev_opening {
  char *name;
  struct dm_bdev_options options;
  bool is_connecting;           /* bdev is an export, and needs nbdev_end or nbdev_cancel */
  struct block_device *bdev;    /* NULL: opening it has failed */
  int err;                      /* errno of that */
  char *error;                  /* message of that, or NULL */
};

struct bdev_opening *
bdev_open_begin (const char *name, const struct dm_bdev_options *options)
{
  struct bdev_opening *o = g_new0 (struct bdev_opening, 1);
  const bool is_nbd = nbdev_is_uri (name);

  o->name = g_strdup (name);
  if (options != NULL)
    o->options = *options;
  if (!valid_flags (o->options.flags))
    bdev_open_failed (EINVAL, &o->error, "%s: flags that are unknown or "
                      "exclude each other: %#x", name, o->options.flags);
  else if (is_nbd)
    o->bdev = nbdev_begin (name, &o->options, &o->error);
  else if (timeout_path_hangs (name, NULL))
    bdev_open_failed (ETIMEDOUT, &o->error, "%s: " BDEV_HANGS, name);
  else
    o->bdev = file_bdev_open (name, &o->options, &o->error);
  o->err = errno;
  o->is_connecting = is_nbd && o->bdev != NULL;
  if (o->bdev != NULL && !is_nbd && o->options.flags & BDEV_GUARDED)
    timeout_attach (o->bdev, o->options.flags & BDEV_OWN_TIMEOUT ? o->options.timeout : 0);
  return o;
}

static void
free_opening (struct bdev_opening *o)
{
  free (o->error);
  g_free (o->name);
  g_free (o);
}

void
bdev_open_wait (struct bdev_opening *o)
{
  if (!o->is_connecting)
    return;
  o->bdev = nbdev_end (o->bdev, o->name, &o->options, &o->error);
  o->err = errno;
  o->is_connecting = false;
}

struct block_device *
bdev_open_end (struct bdev_opening *o, char **error)
{
  bdev_open_wait (o);

  struct block_device *bdev = o->bdev;
  const int err = o->err;

  if (error != NULL)
    *error = g_steal_pointer (&o->error);
  free_opening (o);
  errno = err;
  return bdev;
}

void
bdev_open_cancel (struct bdev_opening *o)
{
  if (o->is_connecting)
    nbdev_cancel (o->bdev);
  else
    dm_bdev_close (o->bdev);
  free_opening (o);
}

struct block_device *
dm_bdev_open (const char *name, const struct dm_bdev_options *options,
              char **error)
{
  return bdev_open_end (bdev_open_begin (name, options), error);
}
