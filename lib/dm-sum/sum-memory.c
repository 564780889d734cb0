/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The journal in the host's memory, which takes the place of the lead (E4): it is as complete after
 * a crash of the process, and costs no I/O.  A lead on a server is written all the same, as another
 * host may take over.  dmio-sum(5) has the format.  Only the pages from the tail to the head are
 * allocated.
 */

#include <config.h>

#include <errno.h>

#include "base/memory-file.h"
#include "dm-sum/sum-private.h"

#define MAGIC "DMIO JNL"

struct sum_memory {
  struct memory_file *file;
  char *path;
  bool may_write, is_made;
  uint64_t open;  /* the record that it has as open; it has no later one */
  uint64_t first; /* it has no page before this one, counted from the start of the run */
};

void
dm_sum_use_memory (struct dm_sum *s, const char *path, bool may_write)
{
  struct memory_file *file = memory_file_new (path, MAGIC);

  if (file == NULL && errno != ENOTSUP)
    g_warning ("journal=%s: %s; it is not used, so writes are slower", path, g_strerror (errno));
  if (file == NULL)
    return;
  s->memory = g_new (struct sum_memory, 1);
  *s->memory = (struct sum_memory){ file, g_strdup (path), .may_write = may_write };
}

void
sum_memory_free (struct dm_sum *s, bool remove)
{
  if (s->memory == NULL)
    return;
  memory_file_free (s->memory->file, remove);
  g_free (s->memory->path);
  g_clear_pointer (&s->memory, g_free);
}

bool
sum_memory_leads (const struct dm_sum *s)
{
  return s->memory != NULL && s->memory->may_write && !sum_is_lead_remote (s);
}

/* Write the records from FIRST to END. */
static bool
write_records (const struct dm_sum *s, uint64_t first, uint64_t end)
{
  const uint64_t size = s->journal.pages * SUM_RECORDS;

  for (uint64_t n; first < end; first += n) {
    const size_t at = first % size * SUM_RECORD;

    n = MIN (end - first, size - first % size);
    if (!memory_file_write (s->memory->file, s->journal.ring + at, n * SUM_RECORD, SUM_PAGE + at))
      return false;
  }
  return true;
}

/* The open record is closed last, so that a kill leaves no gap. */
static bool
store (const struct dm_sum *s, struct sum_memory *m, uint64_t tail, uint64_t head)
{
  if (!m->is_made && !memory_file_create (m->file, (1 + s->journal.pages) * SUM_PAGE))
    return false;
  for (; m->first < tail / SUM_RECORDS && m->first <= m->open / SUM_RECORDS; m->first++)
    memory_file_discard (m->file, (1 + m->first % s->journal.pages) * SUM_PAGE, SUM_PAGE);
  const uint64_t open = m->is_made ? MAX (m->open, tail) : tail;
  const uint64_t split = MIN (head + 1, open - open % SUM_RECORDS + SUM_RECORDS);

  m->is_made = true;
  m->first = tail / SUM_RECORDS;
  m->open = head;
  return write_records (s, split, head + 1) && write_records (s, open, split);
}

/* The next start must not believe a journal that lacks later writes. */
static void
give_up (struct dm_sum *s, int error)
{
  g_warning ("journal=%s: %s; until the next start, writes enter the journal on a member instead, "
             "which is slower",
             s->memory->path,
             error == EEXIST ? "it is another user's, or no journal; move it away" :
                               g_strerror (error));
  sum_memory_free (s, true);
}

void
sum_memory_store (struct dm_sum *s, uint64_t tail, uint64_t head)
{
  if (s->memory != NULL && s->memory->may_write && !store (s, s->memory, tail, head))
    give_up (s, errno);
}

bool
sum_memory_is_lost (struct dm_sum *s)
{
  if (s->memory == NULL || !s->memory->is_made || !memory_file_is_lost (s->memory->file))
    return false;
  g_message ("journal=%s: it was deleted, replaced or truncated, and is written again",
             s->memory->path);
  s->memory->is_made = false;
  return true;
}

bool
sum_memory_load (struct dm_sum *s, uint64_t pages, unsigned char *ring)
{
  return s->memory != NULL && memory_file_read (s->memory->file, ring, pages * SUM_PAGE, SUM_PAGE);
}
