/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <errno.h>
#include <pthread.h>

#include <glib.h>

#include "leg/writes/journal.h"

struct journal {
  pthread_mutex_t storing; /* owns the next two; a leaf, held while records are written */
  uint64_t run, version;
  pthread_mutex_t lock; /* owns the rest; a leaf */
  struct journal_position flushed;
};

struct journal *
journal_new (void)
{
  struct journal *j = g_new0 (struct journal, 1);

  pthread_mutex_init (&j->storing, NULL);
  pthread_mutex_init (&j->lock, NULL);
  return j;
}

void
journal_free (struct journal *j)
{
  pthread_mutex_destroy (&j->storing);
  pthread_mutex_destroy (&j->lock);
  g_free (j);
}

static int
write_part (struct block_device *bdev, const struct batch_part *part)
{
  const struct io_region where = { bdev, part->offset / DM_IO_SECTOR_SIZE,
                                   part->length / DM_IO_SECTOR_SIZE };
  struct dm_io_result result = { .error = EINVAL };
  const struct dm_io_request request = {
    .op = DM_IO_WRITE,
    .mem = { .type = DM_IO_VM, .length = part->length, .ptr.vm = (void *)part->data },
    .results = &result,
  };

  dm_io (&request, 1, &where, NULL);
  return result.error;
}

static bool
has_newer (const struct journal *j, const struct batch_records *records)
{
  return records->run == j->run && records->version <= j->version;
}

int
journal_store (struct journal *j, struct block_device *bdev, const struct batch_records *records,
               const struct fence *fence, fence_pass pass, struct batch_part *failed)
{
  pthread_mutex_lock (&j->storing);
  int error = fence_is_valid (fence, pass) ? 0 : ESHUTDOWN;
  const bool is_new = !has_newer (j, records);
  for (unsigned int i = 0; is_new && error == 0 && i < records->n; i++) {
    *failed = records->parts[i];
    error = write_part (bdev, failed);
  }
  if (is_new && error == 0) {
    j->run = records->run;
    j->version = records->version;
  }
  pthread_mutex_unlock (&j->storing);
  return error;
}

void
journal_set_flushed (struct journal *j, struct journal_position flushed)
{
  pthread_mutex_lock (&j->lock);
  if (flushed.run != j->flushed.run || flushed.position > j->flushed.position)
    j->flushed = flushed;
  pthread_mutex_unlock (&j->lock);
}

struct journal_position
journal_flushed (struct journal *j)
{
  pthread_mutex_lock (&j->lock);
  const struct journal_position flushed = j->flushed;
  pthread_mutex_unlock (&j->lock);
  return flushed;
}
