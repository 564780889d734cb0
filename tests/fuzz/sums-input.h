/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* An input of fuzz-sums.c: edits of two valid copies of the checksums.  Some seal their sector
 * again, with a right checksum, since otherwise the parser would never look at what has changed.
 */

#ifndef DMIO_SUMS_INPUT_H
#define DMIO_SUMS_INPUT_H

#include "fuzz.h"

enum sums_action {
  SUMS_SET, /* a number of 8 bytes */
  SUMS_SET_HEADER,
  SUMS_SET_END, /* one of the last four numbers: sequence, trust, or those of the journal */
  SUMS_TEAR,    /* a number again; from here on the sector is not sealed */
  SUMS_ERASE,
  SUMS_MISPLACE, /* it gets the content of another sector */
  SUMS_UNREADABLE,
  SUMS_CUT, /* the copy ends with this page */
  SUMS_ACTIONS
};

/* The first sector of each part of a copy of version 2, as an edit counts them. */
enum { SUMS_JOURNAL = 8, SUMS_DIRECTORY = 40, SUMS_TABLE = 48, SUMS_SECTORS = 80 };

struct sums_edit {
  uint8_t action;
  uint8_t copies; /* a bit for each */
  uint8_t sector;
  uint8_t word;
  uint8_t number[FUZZ_NUMBER];
};

enum sums_flag {
  SUMS_VERSION_1 = 1,
  SUMS_KEPT = 2, /* the devices have kept their caches */
  SUMS_SYNC = 4, /* before the restart; else that has to replay the journal */
};

struct sums_input {
  uint8_t flags;
  uint8_t cache;   /* in pages, about */
  uint8_t written; /* chooses the blocks that are written after the start */
  struct sums_edit edits[8];
};

#endif /* DMIO_SUMS_INPUT_H */
