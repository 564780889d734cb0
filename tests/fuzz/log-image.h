/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The copies of a log that an input of fuzz-log.c stands for.
 *
 * An input does not have their bytes, of which most would not matter.  Its first byte chooses a
 * valid log, and the rest is a list of edits.  Most edits seal their block again, with a right
 * checksum, since otherwise the parser would never look at what they have changed.
 */

#ifndef DMIO_LOG_IMAGE_H
#define DMIO_LOG_IMAGE_H

#include "dm-log/log-format.h"
#include "fuzz.h"
#include "sparse-device.h"

#define IMAGE_COPIES 3

enum image_kind {
  IMAGE_CLEAN,    /* one copy; two legs in sync; ended in order */
  IMAGE_CRASHED,  /* two copies, one a superblock behind; dirty chunks; a failed leg */
  IMAGE_MAJORITY, /* three copies, one of an older epoch */
  IMAGE_CHANGED,  /* two copies with different room to grow; a vacant slot; a replacement */
  IMAGE_KINDS
};

enum image_action {
  IMAGE_SET,        /* a number */
  IMAGE_SET_SUPERS, /* the same in both superblocks */
  IMAGE_FILL,       /* so many bytes with one value */
  IMAGE_TEAR,       /* the same, but the block is not sealed */
  IMAGE_ERASE,
  IMAGE_MISPLACE, /* it gets the content of another block */
  IMAGE_UNREADABLE,
  IMAGE_CUT, /* the copy ends there */
  IMAGE_ACTIONS
};

/* An edit, as it is in an input. */
struct image_edit {
  uint8_t action;
  uint8_t copies; /* a bit for each */
  uint8_t block;  /* the last 64 values are the places of copies */
  uint8_t width;  /* a number has 1 << width bytes; with bit 7, AT chooses a known field */
  uint8_t at[2];
  uint8_t number[FUZZ_NUMBER];
};

/* A short input. */
struct image_input {
  uint8_t kind;
  struct image_edit edits[4];
};

struct image {
  unsigned int num_copies;
  struct sparse_device *devices[IMAGE_COPIES];
  struct dm_log_copy copies[IMAGE_COPIES];
};

extern void image_open (struct image *image, struct fuzz_input input);
extern void image_close (struct image *image);

/* True if the checksum of the block is right. */
extern bool image_is_sealed (const unsigned char *block);

#endif /* DMIO_LOG_IMAGE_H */
