/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* An input of fuzz-sums.c: edits of two valid copies of the checksums.  Most seal their sector
 * again, with a right checksum, since otherwise the parser would never look at what has changed.
 */

#ifndef DMIO_SUMS_INPUT_H
#define DMIO_SUMS_INPUT_H

#include "fuzz.h"

enum sums_action {
  SUMS_SET,  /* a number of 8 bytes */
  SUMS_TEAR, /* the same, but the sector is not sealed */
  SUMS_SET_HEADER,
  SUMS_SET_SEQUENCE,
  SUMS_ERASE,
  SUMS_MISPLACE, /* it gets the content of another sector */
  SUMS_UNREADABLE,
  SUMS_CUT, /* the copy ends with this page */
  SUMS_ACTIONS
};

struct sums_edit {
  uint8_t action;
  uint8_t copies; /* a bit for each */
  uint8_t sector;
  uint8_t word;
  uint8_t number[FUZZ_NUMBER];
};

struct sums_input {
  uint8_t cache;   /* in pages, about */
  uint8_t written; /* chooses the blocks whose checksums are set after the start */
  struct sums_edit edits[8];
};

#endif /* DMIO_SUMS_INPUT_H */
