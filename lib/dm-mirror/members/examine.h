/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Checks whether an open region can be a leg, and whether it has changed while it was not in use
 * (S4): at the start, and when a leg returns, is added or has moved.  Has no state.  These
 * functions wait for I/O; those with ERROR set it to a message if they fail.
 */

#ifndef DMIO_MIRROR_MEMBERS_EXAMINE_H
#define DMIO_MIRROR_MEMBERS_EXAMINE_H

#include "dm-mirror/members/members.h"

/* If more samples than this are wrong, that is taken for another disk, and not for local damage. */
#define DAMAGED_SAMPLES 8

/* True if the region with this NAME is writable, still has BEFORE sectors, and its size and blocks
 * fit the volume.
 */
extern bool examine_geometry (struct dm_mirror *m, const char *name, const struct io_region *region,
                              sector_t before, char **error);

/* True if the region can be this leg.  *CHANGE says if it was changed while it was not served, and
 * *STAMP is its stamp now.  The region is flushed, unless it RESUMES with the last server's writes
 * in its cache.  A file that has become larger is marked as suspect (outside-writes.h).
 */
enum leg_change { LEG_UNCHANGED, LEG_CHANGED, LEG_NOT_KNOWN };
extern bool examine_leg (struct dm_mirror *m, unsigned int leg, const char *name,
                         const struct io_region *region, bool resumes, enum leg_change *change,
                         struct bdev_stamp *stamp, char **error);

/* True if the file of the leg KNOWN is unchanged, except that its stamp has SUSPECT_SIZE. */
extern bool examine_was_only_suspect (struct dm_mirror *m, const struct dm_log_leg *known,
                                      const struct bdev_stamp *now);

/* True if the file of a leg shows an outside write since the leg left.  Reports that. */
extern bool examine_has_outside_write (struct dm_mirror *m, unsigned int leg);

/* Compare samples of REGION, which is LEG or may be, with the leg SOURCE, only in chunks that are
 * neither dirty nor out of sync on LEG, and from sector FROM on.  Returns, and sets *AT, as
 * samples_compare does.
 */
extern int examine_samples (struct dm_mirror *m, unsigned int source, unsigned int leg,
                            const struct io_region *region, sector_t from, sector_t *at);

/* Is REGION a copy of LEG, old or new?  Samples are compared with a leg in sync.  UNLIKE: most
 * differ where LEG has missed nothing.  UNDECIDED: they differ only where LEG has missed writes,
 * but no sample with data is equal.  Returns one of these values, or a negative errno.
 */
enum likeness { REGION_ALIKE, REGION_UNDECIDED, REGION_UNLIKE, REGION_BLANK };
extern int examine_likeness (struct dm_mirror *m, unsigned int leg, const struct io_region *region);

/* Returns the LEGS whose block at SECTOR matches its checksum; 0 if that is weak or unknown (E3).
 */
extern unsigned long examine_by_checksum (struct dm_mirror *m, unsigned long legs, sector_t sector);

/* SOURCE and LEG differ in the sample AT.  True if checksums show which is right: they can judge
 * every block, or else only a few samples differ, and one of the legs matches its checksum in each.
 */
extern bool examine_checksums_decide (struct dm_mirror *m, unsigned int source, unsigned int leg,
                                      sector_t at);

/* May a leg that is not written return?  The copies of the log that belong to it decide.
 * SPLIT_BRAIN: a copy has seen changes that this mirror has not, so the user has to decide; *ERROR
 * says so.  LATER: a copy cannot be read now.
 */
enum leg_return { RETURN_NOW, RETURN_LATER, RETURN_SPLIT_BRAIN };
extern enum leg_return examine_log_copies (struct dm_mirror *m, unsigned int leg,
                                           const struct block_device *bdev, char **error);

#endif /* DMIO_MIRROR_MEMBERS_EXAMINE_H */
