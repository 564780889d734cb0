/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The table of the members of a volume: its legs, and the copies of its log with their checksums.
 * It opens them through the write gate, and knows which sectors each uses, since one device can
 * hold a leg and copies of the log.  Any thread can call these functions, but only one at a time
 * for each struct device.
 */

#ifndef DMIO_DEVICES_DEVICES_H
#define DMIO_DEVICES_DEVICES_H

#include "devices/write-gate.h"

struct devices;

enum device_role {
  DEVICE_LEG,
  DEVICE_COPY,
  DEVICE_TRIAL, /* it is only open to be tried or labelled */
};

/* What a file holds that is too short for a log.  REMAINS_NONE: it may be the user's data. */
enum device_remains { REMAINS_NONE, REMAINS_BLANK, REMAINS_OF_LOG };

/* The module that adds a device sets the first group of fields, and may embed the struct. */
struct device {
  struct permit permit;
  unsigned int direct;   /* 0, DM_BDEV_DIRECT or DM_BDEV_BUFFERED */
  bool is_own;           /* a leg's own copy of the log (L1) */
  bool is_sidecar;       /* an own copy in a file, which nobody has named */
  bool is_added;         /* a copy from 'dmioctl log add', which only the log can remember */
  struct identity known; /* what any other copy must be, if the start could not open it */

  enum device_role role;
  struct spec *spec; /* atomic, as is the next: see device_relocate */
  char *id;          /* as the log records it: spec_id of a leg, spec_absolute_text of a copy */
  struct io_region region;     /* bdev NULL: it is not open */
  bool behind_leg;             /* a leg has the first sector of the same device */
  enum device_remains remains; /* device_end has found these, and has returned ENOENT */
  bool has_changed;            /* it could not be opened, since the gate found something else */
  bool is_absent;              /* or since there is no such file or export */
  struct block_device *alias; /* if it could not be opened because this device is the same export */
  const char
    *fault; /* for the status: why it is not open, although it is there; a constant, or NULL */

  unsigned int windows; /* atomic, for sum-store.c: its checksums are open */

  /* For devices.c. */
  struct devices *table;
  struct bdev_opening *opening;
  sector_t reserved, for_sums;
  unsigned int holds;
  int refs;
  bool is_taken, is_in_use; /* it has its sectors; see device_set_in_use */
  bool is_dropped;          /* it stays in the list only until its holds end */
  GPtrArray *old_specs, *old_ids;
  void (*clear) (struct device *d);
};

/* TIMEOUT is for NBD servers, in seconds.  With READ_ONLY each device is opened read-only, under an
 * overlay that keeps writes in memory (M4). devices_free closes all devices.
 */
extern struct devices *devices_new (unsigned int timeout, bool read_only);
/* Before any device is opened.  HAVE_TIMEOUTS: requests to files and disks that hang are abandoned
 * (P2).  IS_DRY_RUN: devices that are not writable are refused, although they are only read.
 */
extern void devices_configure (struct devices *all, bool have_timeouts, bool is_dry_run);
/* Before any device is opened.  A SPEC that is not ON_MACHINE is never opened, and counts as away.
 */
extern void devices_restrict (struct devices *all, bool (*on_machine) (const struct spec *spec));
extern bool devices_are_read_only (const struct devices *all);
extern void devices_free (struct devices *all);

/* End the threads of all devices, so that the process can fork. */
extern void devices_quiesce (struct devices *all);

/*----------------------------------------------------------------------
 * The table
 */

/* Append a device as the first member of a zeroed struct of SIZE bytes.  CLEAR, which may be NULL,
 * frees the other members.  NULL if DM_IO_MAX_REGIONS devices have that role already.
 */
extern void *devices_add (struct devices *all, enum device_role role, struct spec *spec,
                          size_t size, void (*clear) (struct device *d));

/* Take D out of the table and close it, as soon as nobody holds it. */
extern void devices_drop (struct devices *all, struct device *d);

/* Put D behind all others. */
extern void devices_put_last (struct devices *all, struct device *d);

/* The devices with ROLE, in order.  Their memory stays valid until the array is released. */
extern GPtrArray *devices_list (struct devices *all, enum device_role role);
extern unsigned int devices_count (struct devices *all, enum device_role role);

/* Set D, a pointer to TYPE, to each device with ROLE that has not been dropped meanwhile. */
#define FOR_EACH_DEVICE(type, d, all, role)                                                        \
  for (struct device_walk walk_##d                                                                 \
       __attribute__ ((cleanup (device_walk_end))) = { devices_list (all, role), 0, false };       \
       !walk_##d.has_ended; walk_##d.has_ended = true)                                             \
    for (typeof (type) *(d); ((d) = device_walk_next (&walk_##d)) != NULL;)

struct device_walk {
  GPtrArray *list;
  unsigned int next;
  bool has_ended;
};

extern void *device_walk_next (struct device_walk *walk);
extern void device_walk_end (struct device_walk *walk);

/* Hold a device, which keeps it open even after devices_drop.  It is found by its BDEV, which may
 * be NULL, or by its ROLE and ID.  NULL if no such device is open.
 */
extern struct device *devices_hold (struct devices *all, const struct block_device *bdev);
extern struct device *devices_hold_id (struct devices *all, enum device_role role, const char *id);

/* End a hold.  D may be NULL. */
extern void device_let_go (struct device *d);

/* The type of a device that is held until the end of its scope: AUTO_HELD *d = devices_hold ... */
#define AUTO_HELD __attribute__ ((cleanup (device_end_hold))) struct device
static inline void
device_end_hold (struct device **d)
{
  device_let_go (*d);
}

/* What the write gate has admitted as the open leg with this ID; all zero if there is none. */
extern struct admitted devices_admitted_leg (struct devices *all, const char *id);

/* The mirror or the log uses D now, so that only devices_drop closes it. devices_hold_disks holds
 * all such devices that are on disks, until the array is released.
 */
extern void device_set_in_use (struct devices *all, struct device *d);
extern bool device_is_in_use (struct devices *all, const struct device *d);
extern GPtrArray *devices_hold_disks (struct devices *all);

/* D gets this SPEC and this ID, unless they are NULL.  The old ones stay valid as long as D. */
extern void device_relocate (struct devices *all, struct device *d, struct spec *spec,
                             const char *id);

/* Close pulled disks, so that they can return (bdev_release).  True if there is any. */
extern bool devices_release_pulled (struct devices *all);

/*----------------------------------------------------------------------
 * Opening and closing
 */

enum {
  OPEN_AS_GIVEN = 1 << 0,  /* by the path as it was given: the process is still in that directory */
  OPEN_READ_ONLY = 1 << 1, /* it need not be writable */
  OPEN_AT_START = 1 << 2,  /* the user can still change the parameters */
};

/* Open D in two steps, so that several NBD servers can be connected to at once. device_end checks
 * that D is fit for its purpose, and takes its sectors, even if INSTEAD, which may be NULL, has
 * them.  It returns 0, or a positive errno and a message.  A leg server has not seen our term yet.
 */
extern void device_begin (struct devices *all, struct device *d, unsigned int flags);
extern int device_end (struct devices *all, struct device *d, unsigned int flags,
                       const struct block_device *instead, char **error);

/* Between these two steps, at a start: wait for all NBD servers at once. */
extern void devices_await_servers (struct devices *all);

/* Close D if it is open, and give back its sectors.  A copy of the log must not be held.  For a
 * leg, this waits until all holds have ended.
 */
extern void device_close (struct devices *all, struct device *d);

/* A device with the role DEVICE_TRIAL that is open, or NULL; to be ended with devices_drop. */
extern struct device *devices_try (struct devices *all, struct spec *spec, struct permit permit,
                                   char **error);

/* True if ERR, of device_end, says that the device may be there later; false if it is there but
 * cannot be used, or somebody else has it open.
 */
extern bool device_may_return (const struct device *d, int err);

/* True if the open device D is on a regular file. */
extern bool device_is_file (const struct device *d);

/* True if the open device D could be opened for writing now.  An NBD server is taken to allow it.
 */
extern bool device_could_be_written (const struct device *d);

/* Of an open copy of the log. */
extern enum device_remains device_remains (const struct device *d);

/* False if a disk image that is not raw begins where D does. */
extern bool device_is_raw (const struct device *d, char **error);

/*----------------------------------------------------------------------
 * Room
 */

/* Take all sectors that the spec of D means now, as its device may have grown. */
extern bool device_resize (struct devices *all, struct device *d, char **error);

/* The number of sectors of the open log copy D that lie before a region of at least COUNT sectors
 * at OTHER.  On an NBD server nothing else keeps the two apart.  The log uses only the beginning of
 * its region.
 */
extern sector_t device_room_before (const struct device *d, const struct spec *other,
                                    sector_t count);

/* False if D, a copy of the log, is open and has fewer SECTORS. */
extern bool device_has_room (const struct device *d, sector_t sectors, char **error);

/* The copy D is not a regular file: allow the log and the checksums to use its first SECTORS. */
extern void device_offer (struct devices *all, struct device *d, sector_t sectors);

/* Reserve the first SECTORS of D, so that no other region can begin there.  False if they were not
 * offered, or if another region may begin there already.
 */
extern bool device_reserve (struct devices *all, struct device *d, sector_t sectors);

#endif /* DMIO_DEVICES_DEVICES_H */
