/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* A snapshot that is being made.  The command prepares it, and hands it to the job. */

#ifndef DMIO_VOLUME_SNAPSHOTS_MAKING_H
#define DMIO_VOLUME_SNAPSHOTS_MAKING_H

#include "backup/old-blocks.h"
#include "volume/snapshots/snapshots-private.h"

struct new_image {
  struct folder *folder;
  int slot;  /* of the leg beside it; or -1 */
  int error; /* it is given up unless this is 0 */
  struct folder_space space;
};

struct making {
  struct dm_mirror *mirror;
  struct catalog_entry entry;
  struct catalog_files files;
  struct label label;    /* see old_blocks_set_digest */
  bool has_previous;     /* an older snapshot is whole */
  struct label previous; /* of the last such; it may have no digests */
  struct old_blocks *old_blocks;
  uint64_t hole; /* one more than the number of a range of HOLE_SECTORS that is one; or 0 */
  unsigned int losses, needed, n;
  struct new_image images[];
};

/* Of the volume as it is now; DIGEST_UNKNOWN if the sectors have to be read. */
extern uint64_t making_known_digest (const struct making *m, sector_t sector, sector_t count);

/* Bring the next few pieces into each image that does not fail, and subtract them from the bytes
 * that are *LEFT.  False if the volume cannot be read.
 */
extern bool making_copy_batch (struct making *m, uint64_t *left, char **error);

#endif /* DMIO_VOLUME_SNAPSHOTS_MAKING_H */
