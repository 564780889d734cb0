/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <errno.h>
#include <string.h>

#include <glib.h>

#include "tool/dmioctl-attach-samples.h"

void
samples_add (struct samples *samples, uint64_t offset, uint32_t count, const void *data)
{
  struct sample *sample = &samples->each[samples->next++ % SAMPLES];

  sample->offset = offset;
  sample->count = MIN (count, SAMPLE_BYTES);
  memcpy (sample->data, data, sample->count);
}

void
samples_forget (struct samples *samples, uint64_t offset, uint64_t count)
{
  for (struct sample *s = samples->each; s < samples->each + SAMPLES; s++)
    if (s->offset < offset + count && offset < s->offset + s->count)
      s->count = 0;
}

int
samples_verify (const struct samples *samples, struct nbd_handle *nbd)
{
  char data[SAMPLE_BYTES];
  int error = 0;

  for (const struct sample *s = samples->each; s < samples->each + SAMPLES; s++) {
    if (s->count == 0)
      continue;
    if (nbd_pread (nbd, data, s->count, s->offset, 0) == -1)
      error = nbd_get_errno () ?: EIO;
    else if (memcmp (data, s->data, s->count) != 0)
      return ESTALE;
  }
  return error;
}
