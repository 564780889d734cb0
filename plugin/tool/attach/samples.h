/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The last writes of a device that were flushed.  A volume that was set back has
 * lost the last one at least (D1).
 */

#ifndef DMIO_TOOL_ATTACH_SAMPLES_H
#define DMIO_TOOL_ATTACH_SAMPLES_H

#include <stdbool.h>
#include <stdint.h>

#include <libnbd.h>

/* Half of them are of zeroes, which a discard may write where there were zeroes before. */
#define SAMPLES 8

/* All zero: there is none. */
struct samples {
  struct sample {
    uint64_t offset;
    uint32_t count; /* 0: unused */
    void *data;     /* NULL: zeroes */
    uint64_t number;
  } each[SAMPLES];
  uint64_t added;
};

/* Takes DATA over, which is from g_malloc; NULL stands for zeroes. */
extern void samples_add (struct samples *samples, uint64_t offset, uint32_t count, void *data);
extern void samples_clear (struct samples *samples);
/* These bytes may have been changed. */
extern void samples_forget (struct samples *samples, uint64_t offset, uint64_t count);

/* False if the export differs.  *UNREAD is the number of places that could not be read. */
extern bool samples_verify (const struct samples *samples, struct nbd_handle *nbd,
                            unsigned int *unread);

#endif /* DMIO_TOOL_ATTACH_SAMPLES_H */
