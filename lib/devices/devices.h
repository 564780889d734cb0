/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The one way to open a leg or a copy of the log, at the start and later.  It keeps track of which
 * sectors a volume uses: one part of a device can be a leg, and others can hold copies of the log.
 * Any thread can call these functions, one at a time for each struct device.
 */

#ifndef DMIO_VOLUME_OPEN_H
#define DMIO_VOLUME_OPEN_H

#include "config/spec.h"

/* All open devices of a volume. */
struct devices;

/* What is in a file of its own that is too short for a log.  Anything else may be the user's. */
enum device_remains { REMAINS_NONE, REMAINS_BLANK, REMAINS_OF_LOG };

/* A leg or a copy of the log.  Its user sets the fields up to the empty line. */
struct device {
  struct spec *spec;
  unsigned int direct; /* 0, DM_BDEV_DIRECT or DM_BDEV_BUFFERED */
  bool is_sidecar;     /* a copy of the log that nobody has named */

  struct bdev_opening *opening; /* from device_begin to device_end */
  struct io_region region;      /* bdev NULL: it is not open */
  bool behind_leg;              /* a leg has the first sector of the same device */
  enum device_remains remains;  /* device_end has found these, and has returned ENOENT */
  bool is_alias;     /* it could not be opened, since that export is open under another address */
  sector_t reserved; /* for open.c: see device_reserve */
};

/* FLAGS below. */
enum {
  OPEN_AS_GIVEN = 1 << 0,  /* by the path as it was given: the process is still in that directory */
  OPEN_READ_ONLY = 1 << 1, /* it need not be writable */
  OPEN_AT_START = 1 << 2,  /* the user can still change the parameters */
};

/* TIMEOUT: of NBD servers, in seconds.  READ_ONLY: each device is opened so, and its user gets an
 * overlay on it (M4).  devices_free closes those that were retired.
 */
extern struct devices *devices_new (unsigned int timeout, bool read_only);
/* Before any is opened: requests to files and disks can be left behind (P2). */
extern void devices_guard (struct devices *all);
extern bool devices_are_read_only (const struct devices *all);
extern void devices_free (struct devices *all);
/* End the threads of all devices, so that the process can fork. */
extern void devices_quiesce (struct devices *all);

/* Open D in two steps, so that NBD servers can be connected to at the same time.  device_end checks
 * that D is fit for its purpose, and takes its sectors, also if INSTEAD, which may be NULL, has
 * them.  It returns 0, or a positive errno and a message.  A leg server has not heard a term yet.
 */
extern void device_begin (struct devices *all, struct device *d, unsigned int flags);
extern int device_end (struct devices *all, struct device *d, unsigned int flags,
                       const struct block_device *instead, char **error);

/* Of an open copy of the log. */
extern enum device_remains device_remains (const struct device *d);

/* Give back the sectors of D, if it is open.  device_retire leaves it open until devices_free. */
extern void device_close (struct devices *all, struct device *d);
extern void device_retire (struct devices *all, struct device *d);
/* Close BDEV, which may be NULL, earlier than that. */
extern void device_close_retired (struct devices *all, struct block_device *bdev);

/* Take all sectors that the spec of D means now, as its device may have grown. */
extern bool device_resize (struct devices *all, struct device *d, char **error);

/* How many sectors of the open copy of the log D come before a region of at least COUNT sectors at
 * OTHER.  With an NBD server nothing else keeps them apart, and the log uses only the beginning of
 * its region.
 */
extern sector_t device_room_before (const struct device *d, const struct spec *other,
                                    sector_t count);
/* The copy of the log on BDEV is to write so many SECTORS of its region.  False if another region
 * may begin there; else none can from now on.
 */
extern bool device_reserve (struct devices *all, const struct block_device *bdev, sector_t sectors);

/* False if D, a copy of the log, is open and has fewer SECTORS. */
extern bool device_has_room (const struct device *d, sector_t sectors, char **error);
/* False if a disk image that is not raw begins where D does. */
extern bool device_is_raw (const struct device *d, char **error);

/* True if ERR, of device_end, says that the device may be there later; false if it is there but
 * cannot be used, or somebody else has it open.
 */
extern bool device_may_return (const struct device *d, int err);

/* Open to be read, and to be closed with dm_bdev_close, what a leg server has under the name of the
 * export SPEC with SUFFIX.  NULL, mostly with a message.
 */
extern struct block_device *devices_open_export (const struct devices *all, const struct spec *spec,
                                                 const char *suffix, char **error);

#endif /* DMIO_VOLUME_OPEN_H */
