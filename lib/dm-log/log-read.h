/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Reading blocks of one copy of a log; and finding out from its first blocks if it is valid. */

#ifndef DMIO_LOG_READ_H
#define DMIO_LOG_READ_H

#include "dm-log/log-format.h"

enum log_found {
  LOG_FIND_UNREADABLE,
  LOG_FIND_BLANK,               /* all zero, or labelled LOG_LABEL_NEW */
  LOG_FIND_CORRUPT,             /* something else, or no superblock is valid */
  LOG_FIND_UNKNOWN,             /* of another version */
  LOG_FIND_VALID,
};

struct log_find {
  enum log_found what;
  int error;                    /* UNREADABLE: errno, positive */
  unsigned int unread;          /* UNREADABLE: the set of the first blocks that cannot be read, unless that is all */
  uint32_t version;             /* UNKNOWN */

  /* VALID: the newer valid superblock, and its slot.  If it is the duplicate of a damaged one, the other slot. */
  struct log_super super;
  unsigned int newest;
  bool was_zeroed;              /* it is the duplicate, and its original is blank */
  bool has_magic;               /* in a superblock or the label, valid or not */
  bool removed;                 /* its label says so */
  bool labelled;                /* the label or its duplicate is valid */
  unsigned int number;          /* of the copy, if it is labelled */
  int leg;                      /* see log_encode_label; -1 if it is not labelled */
  unsigned char label_uuid[LOG_UUID];
  struct log_position known;    /* if it is labelled: see log_encode_label */

  enum log_verdict supers[2], label; /* of the originals */
  bool current, set_back, doubtful, forked; /* for log-choose.c */
};

/* True if FIND is UNREADABLE because of a bad sector, and not because the device fails.  Reads REGION again. */
extern bool log_has_bad_sector (const struct io_region *region, const struct log_find *find);

/* Read N blocks, as salvage_read does.  Returns 0 or a positive errno: EFBIG if the region is too short; then the
 * blocks beyond it are blank.
 */
extern int log_read_blocks (const struct io_region *region,
                            unsigned int block, unsigned int n,
                            void *buffer);

/* Read the description of SLOT that SUPER names, or else its duplicate, into *NAMES, which stays empty if neither is
 * valid.  True if the original is.  BUFFER has one block.
 */
extern bool log_read_names (const struct io_region *region, const struct log_geometry *layout,
                            const struct log_super *super, unsigned int slot, void *buffer,
                            GChecksum *checksum, struct log_names *names);

/* Find out what the region holds.  BUFFER has LOG_BUFFER_BLOCKS. */
extern void log_find_copy (const struct io_region *region,
                           unsigned char *buffer, GChecksum *checksum,
                           struct log_find *find);

struct log_writer;

/* The same for N COPIES at once. */
extern void log_find_copies (unsigned int n, const struct dm_log_copy *copies, const struct log_writer *writer,
                             struct log_find *finds);

/* Those of COPIES that are on NBD servers. */
extern unsigned long log_on_servers (const struct dm_log *log, unsigned long copies);

/* Call RUN for each copy in the set ALL, as fan_out does.  It gets WRITER in the calling thread, and else one of its own.
 * The numbers are those in COPIES, or in the log.
 */
typedef void log_task (void *context, unsigned int i, const struct log_writer *writer);
extern void log_fan_out_given (const struct dm_log_copy *copies, unsigned long all, const struct log_writer *writer,
                               log_task *run, void *context);
extern void log_fan_out (const struct dm_log *log, unsigned long all, const struct log_writer *writer,
                         log_task *run, void *context);

/* True if this is a copy of the log with this UUID that was just coming into use when the server died: it is
 * labelled, but one of its superblocks is still blank.  So it knows nothing that other copies do not.
 */
extern bool log_is_unfinished (const struct log_find *find, const unsigned char *uuid);

/* How many of N copies count for a majority, if RULING is the newest superblock among them: those that show that they
 * have taken part in no commit which that lacks (T4).  A copy that was erased shows it by its label.  A half
 * that wins the tie (log_wins_tie) gets one vote more.
 */
extern unsigned int log_count_votes (const struct log_find *finds, unsigned int n, const struct log_super *ruling);

/* True if it is one of these, provided that it has a seat. */
extern bool log_has_vote (const struct log_find *find, const struct log_super *ruling);

#endif /* DMIO_LOG_READ_H */
