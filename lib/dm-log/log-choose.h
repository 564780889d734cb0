/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Which copies of a log can be believed at a start. */

#ifndef DMIO_LOG_CHOOSE_H
#define DMIO_LOG_CHOOSE_H

#include "dm-log/log-private.h"
#include "dm-log/log-read.h"

/* The copies that dm_log_load was given, and what was found on them. */
struct log_finds {
  unsigned int n;
  const struct dm_log_copy *copies;
  struct log_find *find;        /* one for each copy */
  struct log_find *ruling;      /* the copy that is believed (S2): see log-choose.c */
  bool disorderly;              /* the last server did not end in order */
  struct log_writer writer;     /* a buffer to read into */
  char **error;
};

extern const char *log_name_of_find (const struct log_finds *f,
                                     const struct log_find *find);

/* Read the copies and decide which are current.  If all current ones are in doubt (S5), wait until
 * that has ended.  False on error, with a message in *F->error, or NULL there if all are blank.
 */
extern bool log_look_when_sure (struct log_finds *f);

/* The set of the copies that are current. */
extern unsigned long log_current_finds (const struct log_finds *f);

/* Where a valid copy has its blocks. */
extern struct log_geometry log_layout_of_find (const struct log_finds *f, const struct log_find *find);

/* True if the other superblock of a valid copy is torn. */
extern bool log_is_torn (const struct log_find *find);

/* True if no valid superblock was found for a copy that the ruling one names as in use. */
extern bool log_has_not_seen_all (const struct log_finds *f);

/* log-merge.c.  Read the bitmaps of the current copies, and the ids of the legs, into LOG, whose
 * bitmaps are allocated.  False on error, with a message in *F->error.
 */
extern bool log_merge_copies (struct log_finds *f, struct dm_log *log);

#endif /* DMIO_LOG_CHOOSE_H */
