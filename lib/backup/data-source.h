/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* What a volume is filled from, by 'create --from' or by a rollback.  Lengths and offsets are in
 * bytes, and may reach beyond the end of the source, where all is zero.
 */

#ifndef DMIO_BACKUP_DATA_SOURCE_H
#define DMIO_BACKUP_DATA_SOURCE_H

#include <stdint.h>

struct data_source {
  /* Returns 0 or an errno.  EBADMSG: some of it is wrong or unreadable.  EHOSTDOWN: likewise, but
   * a copy that does not answer may have it.  ENODATA: only listed damage is missing.  After these
   * three, DATA has what there is.
   */
  int (*read) (const struct data_source *s, void *data, uint64_t length, uint64_t offset);
  /* How many of the first bytes are known to be zero. */
  uint64_t (*hole) (const struct data_source *s, uint64_t length, uint64_t offset);
  /* True if the source lists any of them as damaged. */
  bool (*has_damage) (const struct data_source *s, uint64_t length, uint64_t offset);

  void *context;
  uint64_t size;
  uint64_t unit; /* so many bytes are right or wrong together */
};

/* How many of these bytes come before the end. */
extern uint64_t data_source_clip (const struct data_source *s, uint64_t length, uint64_t offset);

/* P must outlive the result.  Reads have to cover whole units, or to reach the end. */
struct point;
extern struct data_source data_source_of_point (struct point *p);

#endif /* DMIO_BACKUP_DATA_SOURCE_H */
