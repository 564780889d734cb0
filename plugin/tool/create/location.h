/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* A place that dmioctl takes for a leg, a copy of the log or a backup: it is looked at, made or
 * emptied, and given back if the command fails.  These functions exit with a message if they fail,
 * except for place_undo.
 */

#ifndef DMIO_TOOL_CREATE_LOCATION_H
#define DMIO_TOOL_CREATE_LOCATION_H

#include "block-device/term.h"
#include "devices/devices.h"

enum place_kind {
  PLACE_FILE,   /* a whole regular file, or one that is to be made: its size can be chosen */
  PLACE_DISK,   /* a whole block device: it gets a label */
  PLACE_REGION, /* an NBD export, or some sectors of a device */
};

struct place {
  struct device dev;    /* open from place_lock to place_close, unless there is no such file yet */
  struct device *trial; /* has that open, unless it is a file */
  struct term_claim claim; /* of a leg server that has to be erased */
  enum place_kind kind;
  uint64_t size;                      /* bytes, before the command; 0 if there was no file */
  unsigned int block_size;            /* likewise */
  char *holds;                        /* what is lost if it is taken, or NULL */
  bool is_zero;                       /* all of it is known to read as zero */
  bool is_missing;                    /* there was no file */
  bool is_made, is_resized, is_taken; /* what has to be undone */
};

/* TEXT is a SPEC.  Nothing is opened yet. */
extern struct place *place_new (const char *text, bool is_log);
extern void place_free (struct place *place);

/* Open and lock the place, or exit if it is in use; then set holds and is_zero; then exit if it
 * holds something.  Nothing is written.
 */
extern void place_lock (struct place *place, struct devices *all);
extern void place_survey (struct place *place);
extern void place_check_empty (const struct place *place);
extern void place_close (struct place *place, struct devices *all);

/* If it is on a leg server, have that accept writes. */
extern void place_claim (struct place *place);

/* Those of a mirror.  False, and said, if one is left. */
extern bool place_remove_sidecars (const struct place *place);

/* Make the file of a leg, or make it at least SIZE bytes large.  Nothing is lost yet. */
extern void place_make (struct place *place, uint64_t size);

/* Give up what the place holds, and set is_zero if that is possible in a short time.  The file of a
 * leg gets SIZE bytes, unless that is 0.
 */
extern void place_take (struct place *place, uint64_t size);

/* The place is closed, and no server has it open: leave it empty, or remove it. */
extern void place_undo (struct place *place);

#endif /* DMIO_TOOL_CREATE_LOCATION_H */
