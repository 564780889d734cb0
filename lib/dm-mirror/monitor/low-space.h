/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* When a file system with legs counts as short of space. */

#ifndef DMIO_MIRROR_MONITOR_LOW_SPACE_H
#define DMIO_MIRROR_MONITOR_LOW_SPACE_H

#include "block-device/term.h"

/* Space is low below a tenth of the file system, until an eighth is free again.  It is not low if
 * the legs need no more space, or if the margin would be left after all that they can need.
 */
static inline bool
space_is_low (const struct bdev_space *s, bool was_low)
{
  const uint64_t low_part = 10, enough_part = 8, margin = UINT64_C (1) << 30;

  return s->free < s->size / (was_low ? enough_part : low_part) && (s->wanted > 0 || was_low) &&
         s->free < s->wanted + (was_low ? 2 * margin : margin);
}

#endif /* DMIO_MIRROR_MONITOR_LOW_SPACE_H */
