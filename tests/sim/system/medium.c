/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* See storage.h.  Media are sparse, since the place for a log is far larger than the volumes. */

#include <config.h>

#include <errno.h>
#include <string.h>

#include "base/memory.h"
#include "storage.h"

#define TABLE_PAGES 64

struct cached_page {
  unsigned char *data;   /* NULL: zeroes */
  unsigned char *stable; /* likewise, while it is dirty */
  struct cached_page *next_dirty;
  uint64_t dirtied_at; /* version */
  bool is_allocated, is_dirty;
  bool is_forgotten; /* dirty, but no flush makes it stable */
  uint8_t bad;       /* sectors that cannot be read until they are written */
};

struct page_table {
  struct cached_page pages[TABLE_PAGES];
};

static const unsigned char zeroes[BLOCK];
static const struct cached_page no_page;

/* What the compiler makes of these for up to a block is slower than the library's. */
static void *(*volatile const copy_bytes) (void *, const void *, size_t) = memcpy;
static void *(*volatile const clear_bytes) (void *, int, size_t) = memset;

struct sim_medium *
medium_new (struct sim_drive *drive, uint64_t size)
{
  struct sim_medium *m = g_new (struct sim_medium, 1);

  *m = (struct sim_medium){ drive, drive->media, "", size,
                            .inode = DRAW (STREAM_PRODUCT, sim_random ()) >> 40 };
  drive->media = m;
  medium_set_mtime (m, sim_date ());
  return m;
}

static const struct cached_page *
find_page (const struct sim_medium *m, uint64_t block)
{
  const size_t i = block / TABLE_PAGES;

  return i < m->num_tables && m->tables[i] != NULL ? &m->tables[i]->pages[block % TABLE_PAGES] :
                                                     &no_page;
}

static struct cached_page *
get_page (struct sim_medium *m, uint64_t block)
{
  const size_t i = block / TABLE_PAGES;

  if (i >= m->num_tables) {
    struct page_table **more = g_new0 (struct page_table *, i + 32);

    for (size_t k = 0; k < m->num_tables; k++)
      more[k] = m->tables[k];
    g_free ((void *)m->tables);
    m->tables = more;
    m->num_tables = i + 32;
  }
  if (m->tables[i] == NULL)
    m->tables[i] = g_new0 (struct page_table, 1);
  return &m->tables[i]->pages[block % TABLE_PAGES];
}

static const unsigned char *
or_zeroes (const unsigned char *data)
{
  return data != NULL ? data : zeroes;
}

static unsigned char *
duplicate (const unsigned char *data)
{
  return data != NULL ? copy_bytes (g_malloc (BLOCK), data, BLOCK) : NULL;
}

/* FROM NULL: zeroes. */
static void
store (unsigned char **block, uint32_t at, uint32_t length, const void *from)
{
  if (*block == NULL && (from == NULL || memory_is_zero (from, length)))
    return;
  if (*block == NULL)
    *block = length == BLOCK ? g_malloc (BLOCK) : g_malloc0 (BLOCK);
  copy_bytes (*block + at, or_zeroes (from), length);
}

static void
set_allocated (struct sim_medium *m, struct cached_page *page, bool is_allocated)
{
  m->drive->free += page->is_allocated - is_allocated;
  page->is_allocated = is_allocated;
  if (!is_allocated)
    page->bad = 0;
}

static uint8_t
sectors_of (uint32_t at, uint32_t length)
{
  return ((1U << (at + length + SECTOR - 1) / SECTOR) - 1) & ~((1U << at / SECTOR) - 1);
}

/*----------------------------------------------------------------------
 * Questions
 */

const unsigned char *
medium_block (const struct sim_medium *m, uint64_t block)
{
  return or_zeroes (find_page (m, block)->data);
}

const unsigned char *
medium_stable_block (const struct sim_medium *m, uint64_t block)
{
  const struct cached_page *page = find_page (m, block);

  return or_zeroes (page->is_dirty ? page->stable : page->data);
}

bool
medium_is_allocated (const struct sim_medium *m, uint64_t block)
{
  return find_page (m, block)->is_allocated;
}

bool
medium_is_dirty (const struct sim_medium *m, uint64_t block)
{
  return find_page (m, block)->is_dirty;
}

bool
medium_is_bad (const struct sim_medium *m, uint64_t block)
{
  return find_page (m, block)->bad != 0;
}

uint64_t
medium_next_allocated (const struct sim_medium *m, uint64_t block)
{
  const uint64_t blocks = (m->size + BLOCK - 1) / BLOCK;

  while (block < blocks && block / TABLE_PAGES < m->num_tables) {
    if (medium_is_allocated (m, block))
      return block;
    block += m->tables[block / TABLE_PAGES] != NULL ? 1 : TABLE_PAGES - block % TABLE_PAGES;
  }
  return blocks;
}

#define FOR_EACH_ALLOCATED(b, m, first)                                                            \
  for (uint64_t b = medium_next_allocated (m, first); (b) * BLOCK < (m)->size;                     \
       (b) = medium_next_allocated (m, (b) + 1))

uint64_t
medium_count_allocated (const struct sim_medium *m)
{
  uint64_t n = 0;

  FOR_EACH_ALLOCATED (b, m, 0)
    n++;
  return n;
}

/*----------------------------------------------------------------------
 * What the product does
 */

void
medium_check_limits (const struct sim_medium *m, const char *how)
{
  if (m->off_limits != NULL && sim_process () != NULL && !sim_on_forbidden (m))
    sim_fail ("lost copy: %s is %s, although %s", m->name, how, m->off_limits);
}

void
medium_touch (struct sim_medium *m)
{
  m->mtime = m->ctime = sim_date ();
}

int
medium_read (struct sim_medium *m, uint64_t offset, uint64_t length, void *data)
{
  for (uint64_t done = 0, n; done < length; done += n) {
    const struct cached_page *page = find_page (m, (offset + done) / BLOCK);
    const uint32_t at = (offset + done) % BLOCK;

    n = MIN (length - done, BLOCK - at);
    while (page == &no_page && n < length - done &&
           find_page (m, (offset + done + n) / BLOCK) == page)
      n = MIN (length - done, n + BLOCK);
    if (page->bad != 0 && page->bad & sectors_of (at, n)) {
      m->was_opaque = true;
      return EIO;
    }
    if (page->data != NULL)
      copy_bytes ((char *)data + done, page->data + at, n);
    else
      clear_bytes ((char *)data + done, 0, n);
  }
  m->bytes_read += length;
  if (m->leg != NULL)
    sim_on_read (m, offset, length, data);
  return 0;
}

static void
write_back (struct sim_medium *m, struct cached_page *page)
{
  store (&page->stable, 0, BLOCK, page->data);
  m->keeps_mtime = true;
}

/* What the cache held before may have been written back at any time. */
static void
change_page (struct sim_medium *m, uint64_t offset, uint32_t length, const void *data)
{
  struct cached_page *page = get_page (m, offset / BLOCK);

  const bool is_stored = m->leg == NULL || sim_on_write (m, offset, length, or_zeroes (data));

  m->version++;
  if (!page->is_dirty) {
    page->stable = duplicate (page->data);
    page->next_dirty = m->dirty;
    m->dirty = page;
  }
  else if (!page->is_forgotten && chance (30))
    write_back (m, page);
  if (!page->is_dirty || page->is_forgotten)
    page->dirtied_at = m->version;
  page->is_dirty = true;
  page->is_forgotten = false;
  if (!m->keeps_bad_sectors)
    page->bad &= ~sectors_of (offset % BLOCK, length);
  if (is_stored)
    store (&page->data, offset % BLOCK, length, data);
  if (chance (m->drive->write_back))
    write_back (m, page);
}

int
medium_write (struct sim_medium *m, uint64_t offset, uint64_t length, const void *data)
{
  medium_check_limits (m, "written");
  for (uint64_t done = 0, n; done < length; done += n) {
    const uint64_t block = (offset + done) / BLOCK;
    const char *part = data != NULL ? (const char *)data + done : NULL;

    n = MIN (length - done, BLOCK - (offset + done) % BLOCK);
    if (m->drive->disk != NULL && find_page (m, block) == &no_page &&
        (part == NULL || memory_is_zero (part, n)))
      continue;
    if (m->drive->free <= 0 && !medium_is_allocated (m, block))
      return ENOSPC;
    medium_touch (m);
    change_page (m, offset + done, n, part);
    set_allocated (m, get_page (m, block), true);
    m->bytes_written += n;
    m->size = MAX (m->size, offset + done + n);
  }
  return 0;
}

void
medium_punch (struct sim_medium *m, uint64_t offset, uint64_t length)
{
  medium_check_limits (m, "trimmed");
  medium_touch (m);
  for (uint64_t at = offset, n; at < offset + length; at += n) {
    n = MIN (offset + length - at, BLOCK - at % BLOCK);
    if (!medium_is_allocated (m, at / BLOCK))
      continue;
    change_page (m, at, n, NULL);
    if (n == BLOCK && memory_is_zero (medium_block (m, at / BLOCK), BLOCK))
      set_allocated (m, get_page (m, at / BLOCK), false);
  }
}

void
medium_resize (struct sim_medium *m, uint64_t size)
{
  medium_check_limits (m, "resized");
  FOR_EACH_ALLOCATED (b, m, size / BLOCK) {
    const uint64_t from = MAX (size, b * BLOCK);

    medium_poke (m, from, BLOCK - from % BLOCK, NULL);
    set_allocated (m, get_page (m, b), from % BLOCK != 0);
  }
  m->size = size;
  medium_touch (m);
}

/*----------------------------------------------------------------------
 * The cache
 */

static void
make_clean (struct sim_medium *m, struct cached_page **link)
{
  struct cached_page *page = *link;

  *link = page->next_dirty;
  g_clear_pointer (&page->stable, g_free);
  page->is_dirty = page->is_forgotten = false;
  m->version++;
}

/* So many PERCENT of its sectors have reached the disk. */
static void
lose_page (struct sim_medium *m, struct cached_page **link, unsigned int percent)
{
  struct cached_page *page = *link;
  const bool is_whole = chance (50), survives = chance (percent);

  for (uint32_t at = 0; at < BLOCK; at += SECTOR)
    if (!page->is_forgotten && (is_whole ? survives : chance (percent)))
      m->keeps_mtime = true;
    else
      store (&page->data, at, SECTOR, or_zeroes (page->stable) + at);
  if (page->data != NULL && !memory_is_zero (page->data, BLOCK))
    set_allocated (m, page, true);
  make_clean (m, link);
}

void
medium_flush (struct sim_medium *m, uint64_t version)
{
  for (struct cached_page **link = &m->dirty; *link != NULL;)
    if (!(*link)->is_forgotten && ((*link)->dirtied_at <= version || chance (50)))
      make_clean (m, link);
    else
      link = &(*link)->next_dirty;
  m->stable_mtime = m->mtime;
  m->keeps_mtime = false;
}

/* Not holes: a file system keeps those in its journal. */
void
medium_fail_flush (struct sim_medium *m)
{
  const bool evicts = chance (30);

  sim_on_failed_flush (m);
  for (struct cached_page **link = &m->dirty; *link != NULL;) {
    (*link)->is_forgotten |= (*link)->is_allocated && chance (50);
    if ((*link)->is_forgotten && evicts)
      lose_page (m, link, 0);
    else
      link = &(*link)->next_dirty;
  }
}

bool
medium_uncache (struct sim_medium *m, uint64_t offset, uint64_t length)
{
  bool all = true;

  for (uint64_t b = offset / BLOCK; m->dirty != NULL && b * BLOCK < offset + length; b++) {
    const struct cached_page *page = find_page (m, b);
    struct cached_page **link = &m->dirty;

    all = all && page->is_dirty == page->is_forgotten;
    if (!page->is_forgotten)
      continue;
    while (*link != page)
      link = &(*link)->next_dirty;
    lose_page (m, link, 0);
  }
  m->was_opaque |= !all && m->drive->disk == NULL;
  return all;
}

void
medium_lose_cache (struct sim_medium *m)
{
  static const unsigned char percents[] = { 0, 0, 20, 50, 80, 100 };
  const unsigned int percent = PICK_FROM (percents);

  while (m->dirty != NULL)
    lose_page (m, &m->dirty, percent);
  if (!m->keeps_mtime && m->mtime != m->stable_mtime && chance (50))
    m->mtime = m->ctime = m->stable_mtime;
  m->stable_mtime = m->mtime;
  m->keeps_mtime = false;
}

/*----------------------------------------------------------------------
 * What others do
 */

void
medium_poke (struct sim_medium *m, uint64_t offset, uint64_t length, const void *data)
{
  m->version++;
  for (uint64_t done = 0, n; done < length; done += n) {
    struct cached_page *page = get_page (m, (offset + done) / BLOCK);
    const char *part = data != NULL ? (const char *)data + done : NULL;
    const uint32_t at = (offset + done) % BLOCK;

    n = MIN (length - done, BLOCK - at);
    store (&page->data, at, n, part);
    if (page->is_dirty)
      store (&page->stable, at, n, part);
    page->bad &= ~sectors_of (at, n);
    set_allocated (m, page, part != NULL || (n < BLOCK && page->is_allocated));
  }
}

void
medium_copy (struct sim_medium *to, const struct sim_medium *from)
{
  FOR_EACH_ALLOCATED (b, to, 0)
    set_allocated (to, get_page (to, b), false);
  to->tables = NULL;
  to->num_tables = 0;
  to->dirty = NULL;
  to->size = from->size;
  to->version++;
  FOR_EACH_ALLOCATED (b, from, 0)
    medium_poke (to, b * BLOCK, BLOCK, medium_block (from, b));
}

void
medium_set_mtime (struct sim_medium *m, uint64_t mtime)
{
  m->mtime = m->stable_mtime = mtime;
  m->ctime = sim_date ();
}

void
medium_set_bad (struct sim_medium *m, uint64_t sector)
{
  if (medium_is_allocated (m, sector / BLOCK_SECTORS) &&
      !medium_is_dirty (m, sector / BLOCK_SECTORS))
    get_page (m, sector / BLOCK_SECTORS)->bad |= 1U << sector % BLOCK_SECTORS;
}
