/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Decides which devices with a timeout layer hang (P2).  The same rule holds for legs, copies of
 * the log and copies of the checksums.
 *
 * A device in use is abandoned only while another answers.  If all stall, the fault is not theirs,
 * and waiting is better than an error; each gets its whole timeout again after that.  Devices on
 * one disk or file system hang together, so after the first the others get only a moment: a write
 * that needs the log, the checksums and a leg waits for one timeout, not for three.
 *
 * Nothing here waits, so the owner of the devices may hold its lock.
 */

#ifndef DMIO_HANGS_H
#define DMIO_HANGS_H

#include "block-device/block-device.h"

/* One round over all devices of a mirror. */
struct hang_watch {
  uint64_t timeout;  /* nsec */
  bool has_slept;    /* this process may have been stopped since the last round */
  bool is_alert;     /* set if a device stalls, so that the next round should be soon */
  bool wants_probes; /* set if one has stalled so long that idle legs should show if they answer */
  uint64_t leg_stalls[DM_IO_MAX_REGIONS]; /* nsec, by slot: of each leg or its medium */
};

/* Devices that stand in for each other.  The sets are of their indexes. */
struct hang_group {
  struct block_device *bdevs[DM_IO_MAX_REGIONS]; /* NULL: there is none */
  unsigned long in_use;
  unsigned long whole;    /* those in use that are complete, and so can stand in */
  unsigned long unwanted; /* those not in use that nobody is to wait for */
  /* Those of the whole ones that can stand in only together with a device outside the group, which
   * has stalled for so many nsec.
   */
  unsigned long dependent;
  uint64_t outside_stall;
};

struct hang_verdict {
  unsigned long hung;      /* to be abandoned */
  unsigned long answering; /* these can stand in for all that hang */
  unsigned long drained;   /* abandoned, and their requests have ended: to be taken back */
  uint64_t stalls[DM_IO_MAX_REGIONS]; /* nsec: of each device or its medium */
};

extern struct hang_verdict hangs_find (struct hang_watch *watch, const struct hang_group *group);

/* See bdev_is_given_up. */
extern void hangs_abandon_one (struct block_device *bdev);
extern void hangs_abandon (const struct hang_group *group, unsigned long set);
extern void hangs_take_back (const struct hang_group *group, unsigned long set);

#endif /* DMIO_HANGS_H */
