/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The journal in the host's memory, which takes the place of the lead (E4): it is as complete after
 * a crash of the process, and costs no system call.  A lead on a server is written all the same, as
 * another host may take over.  dmio-sum(5) has the format.
 *
 * The process may be killed between any two instructions.  So the open record is never changed in
 * place: there are two slots, and one byte says which counts.  Records are closed before that byte
 * changes.  Only the pages from the tail to the head are allocated.
 */

#include <config.h>

#include <errno.h>
#include <string.h>

#include "base/memory-file.h"
#include "dm-sum/sum-private.h"

#define MAGIC "DMIO JNL"
#define AT_SLOT 8 /* the number of the sector that has the open record, 1 or 2; or 0 */

struct sum_memory {
  struct memory_file *file;
  char *path;
  bool may_write;
  unsigned char *data; /* NULL before the first record is stored */
  uint64_t record;     /* the first that it does not have closed */
  uint64_t first, end; /* the pages that are allocated, counted from the start of the run */
};

void
dm_sum_use_memory (struct dm_sum *s, const char *path, bool may_write)
{
  struct memory_file *file = memory_file_new (path, MAGIC);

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

static size_t
offset_of_page (const struct dm_sum *s, uint64_t page)
{
  return (1 + page % s->journal.pages) * SUM_PAGE;
}

/* Let the file have the pages from FIRST to END, and no others. */
static bool
move_pages (const struct dm_sum *s, struct sum_memory *m, uint64_t first, uint64_t end)
{
  if (m->data == NULL)
    m->data = memory_file_create (m->file, (1 + s->journal.pages) * SUM_PAGE);
  if (m->data == NULL)
    return false;
  for (; m->first < MIN (first, m->end); m->first++)
    memory_file_discard (m->file, offset_of_page (s, m->first), SUM_PAGE);
  m->first = first;
  for (m->end = MAX (m->end, first); m->end < end; m->end++)
    if (!memory_file_allocate (m->file, offset_of_page (s, m->end), SUM_PAGE))
      return false;
  return true;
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
  if (s->memory->data != NULL)
    __atomic_store_n (&s->memory->data[AT_SLOT], 0, __ATOMIC_RELEASE);
  sum_memory_free (s, true);
}

void
sum_memory_store (struct dm_sum *s, uint64_t tail, uint64_t head)
{
  struct sum_memory *m = s->memory;
  const uint64_t size = s->journal.pages * SUM_RECORDS;

  if (m == NULL || !m->may_write)
    return;
  if (!move_pages (s, m, tail / SUM_RECORDS, (head + SUM_RECORDS - 1) / SUM_RECORDS)) {
    give_up (s, errno);
    return;
  }
  for (m->record = MAX (m->record, tail); m->record < head; m->record++) {
    const size_t at = m->record % size * SUM_RECORD;

    memcpy (m->data + SUM_PAGE + at, s->journal.ring + at, SUM_RECORD);
  }
  const unsigned char slot = m->data[AT_SLOT] == 1 ? 2 : 1;
  const uint64_t at = GUINT64_TO_LE (head % size);

  memcpy (m->data + (size_t)slot * SUM_RECORD, s->journal.ring + head % size * SUM_RECORD,
          SUM_RECORD);
  memcpy (m->data + AT_SLOT + slot * sizeof at, &at, sizeof at);
  __atomic_store_n (&m->data[AT_SLOT], slot, __ATOMIC_RELEASE);
}

bool
sum_memory_load (struct dm_sum *s, uint64_t pages, unsigned char *ring)
{
  const size_t size = (1 + pages) * SUM_PAGE;
  g_autofree unsigned char *data = s->memory != NULL ? g_malloc (size) : NULL;
  uint64_t at;

  if (data == NULL || !memory_file_read (s->memory->file, data, size) || data[AT_SLOT] == 0 ||
      data[AT_SLOT] > 2)
    return false;
  memcpy (&at, data + AT_SLOT + data[AT_SLOT] * sizeof at, sizeof at);
  memcpy (ring, data + SUM_PAGE, pages * SUM_PAGE);
  memcpy (ring + GUINT64_FROM_LE (at) % (pages * SUM_RECORDS) * SUM_RECORD,
          data + (size_t)data[AT_SLOT] * SUM_RECORD, SUM_RECORD);
  return true;
}
