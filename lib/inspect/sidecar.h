/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The names of the files that dmio keeps next to others.  Without log=, a region that is a file has
 * a copy of the log as its sidecar; and a copy that is a file has sidecars for checksums and the
 * scrub.  Any thread can call these functions.  Strings that they return are to be freed with
 * g_free.
 */

#ifndef DMIO_INSPECT_SIDECAR_H
#define DMIO_INSPECT_SIDECAR_H

#include "base/path.h"
#include "config/spec.h"
#include "dm-sum/dm-sum.h"

/* A copy of the log that is no file has the checksums in its own area, from this sector on.  No log
 * reaches that far, so neither ever has to move for the other.
 */
#define SIDECAR_AREA_SUMS DM_LOG_MAX_SECTORS

/* The size of such an area for a VOLUME of so many sectors. */
static inline sector_t
sidecar_area_sectors (sector_t volume)
{
  return SIDECAR_AREA_SUMS + dm_sum_sectors (volume);
}

/* The name of the sidecar with SUFFIX of OWNER, a region or a copy of the log; NULL for a URI. */
extern char *sidecar_name (const struct spec *owner, const char *suffix);

/* The same for the copy of the log at LOCATION; NULL if LOCATION is NULL or no regular file. */
extern char *sidecar_path (const char *location, const char *suffix);

/* True if FILE has the name of the checksums, the scrub or the term of OWNER.  Neither need exist.
 */
extern bool sidecar_has_name (const struct spec *file, const struct spec *owner);

/* The permissions of the file at PATH, or 0 if there is no regular file. */
extern mode_t sidecar_file_mode (const char *path);

#endif /* DMIO_INSPECT_SIDECAR_H */
