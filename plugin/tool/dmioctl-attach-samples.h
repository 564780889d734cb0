/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The beginnings of the last writes of a device that were flushed.  A volume that was set back has
 * lost the last one at least (D1).
 */

#ifndef DMIOCTL_ATTACH_SAMPLES_H
#define DMIOCTL_ATTACH_SAMPLES_H

#include <stdint.h>

#include <libnbd.h>

#define SAMPLES 4
#define SAMPLE_BYTES 4096

/* All zero: there is none. */
struct samples {
  struct sample {
    uint64_t offset;
    uint32_t count; /* 0: unused */
    char data[SAMPLE_BYTES];
  } each[SAMPLES];
  unsigned int next;
};

extern void samples_add (struct samples *samples, uint64_t offset, uint32_t count,
                         const void *data);
/* These bytes may have been changed. */
extern void samples_forget (struct samples *samples, uint64_t offset, uint64_t count);

/* Returns 0, ESTALE if the export differs, or the error of a read. */
extern int samples_verify (const struct samples *samples, struct nbd_handle *nbd);

#endif /* DMIOCTL_ATTACH_SAMPLES_H */
