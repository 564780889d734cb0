/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* What is kept of the scrub over a restart, and its text: a key file.  No function here does I/O.
 */

#ifndef DMIO_VOLUME_SCRUB_RECORD_H
#define DMIO_VOLUME_SCRUB_RECORD_H

#include <stddef.h>
#include <stdint.h>

#include "base/damage.h"
#include "config/owner.h"
#include "dm-log/dm-log.h"
#include "volume/members/labels.h"

/* No text is longer, in bytes.  Full lists take a sixth of it. */
#define SCRUB_RECORD_MAX (1 << 20)

/* How many differences are kept. */
#define SCRUB_KEPT 1000

/* Legs are sets of their numbers. */
struct scrub_difference {
  uint64_t offset, length; /* bytes */
  uint64_t legs, wrong;    /* see struct dm_mirror_difference */
  bool by_sum, repaired;
};

/* What one scrub has found. */
struct scrub_result {
  uint64_t began, ended;      /* clock_date; 0: not yet */
  uint64_t done;              /* bytes of the volume that were dealt with, */
  uint64_t size;              /* and all, when it ended */
  uint64_t differences;       /* how many ranges */
  uint64_t different, unread; /* bytes */
  uint64_t repaired;          /* of those that are different */
};

/* How far a scrub has come in the snapshots, which follow the legs. */
struct scrub_position {
  uint64_t snapshot; /* those with a lower id are done */
  uint64_t extent;   /* the next one of that snapshot */
  uint64_t lost;     /* bytes before it that could not be repaired */
};

enum scrub_state { SCRUB_NONE, SCRUB_RUNNING, SCRUB_PAUSED };

struct scrub_record {
  uint64_t date; /* clock_date: the latest of several files counts */
  enum scrub_state state;
  uint64_t rate; /* bytes per second at most; 0: no limit */
  bool repair;
  int from;                 /* number of the leg that is right, or -1 */
  struct scrub_result now;  /* if it is running or paused */
  struct scrub_result last; /* of the last one that has ended */
  unsigned int n;           /* differences in the list, which are the last ones */
  struct scrub_difference list[SCRUB_KEPT];
  struct damage_list damage; /* of the mirror */
  struct scrub_position position;
};

/* Is there, or was there, a scrub? */
static inline bool
scrub_record_has_scrub (const struct scrub_record *record)
{
  return record->now.began != 0 || record->last.began != 0;
}

/* Returns the text for the mirror with this UUID, to be freed with g_free. */
extern char *scrub_record_compose (const struct scrub_record *record, const char *uuid,
                                   size_t *length);

/* Set *RECORD from a text, which somebody may have edited: what makes no sense in a volume of so
 * many SECTORS is left out.  False if it is no text of the mirror with this UUID.
 */
extern bool scrub_record_parse (const char *text, size_t length, const char *uuid, uint64_t sectors,
                                struct scrub_record *record);

/* The same without the lists, as the value of RECORD_SCRUB.  A SUMMARY that is NULL or invalid
 * leaves *RECORD as it is.
 */
extern char *scrub_record_summarize (const struct scrub_record *record);
extern void scrub_record_parse_summary (const char *summary, struct scrub_record *record);

/* scrub-file.c: Saves the record of the scrub in a sidecar file of each copy of the log that is a
 * file: .dmscrub instead of .dmlog.  A file that is lost or damaged costs only the progress, and
 * the detail of a long list of damage.  A volume on machines has no such file, so its log keeps the
 * summary.  For one thread at a time.
 */
struct registry;
struct scrub_files;

/* Set *RECORD to the newest that was saved for LOG, if there is any.  LOG NULL: there are no files.
 */
extern struct scrub_files *scrub_files_open (struct dm_log *log, struct labels *labels,
                                             struct registry *registry,
                                             const struct volume_owner *owner,
                                             struct scrub_record *record);
extern void scrub_files_free (struct scrub_files *files);

/* Create the missing files without a record, so that one can be saved when the file system is full
 * (E10).
 */
extern void scrub_files_reserve (const struct scrub_files *files);
/* Save RECORD durably for the copies that the log has now, and remove the files of former ones. */
extern void scrub_files_write (struct scrub_files *files, const struct scrub_record *record);

#endif /* DMIO_VOLUME_SCRUB_RECORD_H */
