/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <string.h>

#include <glib.h>

#include "tool/attach/attach-private.h"

#define BLOCK 4096
#define MOST_BYTES (4 << 20)

void
samples_add (struct samples *samples, uint64_t offset, uint32_t count, const void *data,
             void *buffer)
{
  struct sample *const half = samples->each + (data != NULL ? SAMPLES / 2 : 0), *sample = half;

  for (struct sample *s = half; s < half + SAMPLES / 2 && sample->count > 0; s++)
    if (s->count == 0 || s->number < sample->number)
      sample = s;

  g_free (sample->buffer);
  *sample = (struct sample){ offset, MIN (count, MOST_BYTES), data, buffer, ++samples->added };
}

void
samples_clear (struct samples *samples)
{
  for (unsigned int i = 0; i < SAMPLES; i++)
    g_free (samples->each[i].buffer);
  *samples = (struct samples){ .added = 0 };
}

void
samples_forget (struct samples *samples, uint64_t offset, uint64_t count)
{
  for (struct sample *s = samples->each; s < samples->each + SAMPLES; s++)
    if (s->offset < offset + count && offset < s->offset + s->count)
      s->count = 0;
}

static bool
share_a_block (const struct sample *a, const struct sample *b)
{
  return a->offset / BLOCK <= (b->offset + b->count - 1) / BLOCK &&
         b->offset / BLOCK <= (a->offset + a->count - 1) / BLOCK;
}

bool
samples_verify (const struct samples *samples, struct nbd_handle *nbd, unsigned int *unread)
{
  char *data = g_malloc (MOST_BYTES), *zeroes = g_malloc0 (MOST_BYTES);
  const struct sample *failed = NULL;
  bool is_same = true;

  *unread = 0;
  for (const struct sample *s = samples->each; s < samples->each + SAMPLES && is_same; s++) {
    if (s->count == 0)
      continue;
    if (nbd_pread (nbd, data, s->count, s->offset, 0) == -1) {
      *unread += failed == NULL || !share_a_block (s, failed);
      failed = failed != NULL ? failed : s;
    }
    else
      is_same = memcmp (data, s->data != NULL ? s->data : zeroes, s->count) == 0;
  }
  g_free (data);
  g_free (zeroes);
  return is_same;
}
