/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* See sums-fixture.h.  The checksum of a block of data is made of its number and that of the write.
 */

#include <config.h>

#include <inttypes.h>

#include "sums-fixture.h"

#define CHUNK (CHUNK_BLOCKS * DM_SUM_SECTORS)
#define WRITE_SHIFT 20

static const char *const places[] = { "/a.dmlog", "/b.dmlog" };

/*----------------------------------------------------------------------
 * The devices
 */

static int
open_copy (void *context, const char *place, sector_t sectors, struct io_region *region,
           char **error)
{
  const struct sums *f = context;
  struct block_device *bdev =
    region->bdev != NULL ? region->bdev : f->devices[strcmp (place, places[0]) != 0];

  if (sectors > dm_bdev_sectors (bdev)) {
    *error = g_strdup (g_strerror (ENOSPC));
    return -ENOSPC;
  }
  *region = (struct io_region){ bdev, 0, dm_bdev_sectors (bdev) };
  return 0;
}

static void
close_copy (void *context, struct io_region *region, bool remove)
{
  bdev_flush_again (region->bdev);
}

static struct block_device *
open_blank (uint64_t size)
{
  static const struct mock_options options = { .can_punch = true,
                                               .can_zero = true,
                                               .has_extents = true };
  static uint64_t caches;
  struct block_device *bdev = mock_open ("sums", size, &options);

  mock_set_cache_id (bdev, ++caches);
  return bdev;
}

struct sums *
sums_open (unsigned int n, uint64_t blocks, uint64_t cache)
{
  static const struct mock_options plain = { 0 };
  const sector_t volume = blocks * DM_SUM_SECTORS;
  char id[] = "/a.img", *error = NULL;
  const struct dm_log_leg leg = { .id = id, .state = DM_LOG_IN_SYNC, .sectors = volume };
  struct sums *f = g_new0 (struct sums, 1);

  log_lines_clear ();
  f->n = n;
  f->cache = cache;
  for (unsigned int i = 0; i < n; i++) {
    f->log_copies[i] = (struct dm_log_copy){ .name = places[i], .place = places[i] };
    open_mocks (&f->log_copies[i].region, 1, dm_log_new_copy_sectors (volume, CHUNK), &plain);
    f->devices[i] = open_blank (dm_sum_sectors (2 * volume) * SECTOR);
  }
  f->log = dm_log_new (NULL, NULL, n, f->log_copies, volume, CHUNK, 1, &leg, &error);
  g_assert_cmpstr (error, ==, NULL);
  return f;
}

struct sums *
sums_make (unsigned int n, uint64_t cache)
{
  const struct dm_sum_run all = { 0, BLOCKS, NULL, DM_SUM_SURE };
  struct sums *f = sums_open (n, BLOCKS, cache);

  g_assert_true (sums_try_start (f, DM_SUM_SURE));
  sums_tend (f);
  g_assert_true (dm_sum_learn (f->sums, dm_sum_ticket (f->sums), &all, false));
  dm_sum_fill (f->sums, dm_sum_ticket (f->sums), 0, BLOCKS);
  g_assert_true (dm_sum_sync (f->sums));
  for (uint64_t i = 0; i < BLOCKS; i++)
    f->model[i].sum = f->model[i].promised = dm_sum_of (NULL, 0);
  g_assert_true (sums_flush (f));
  return f;
}

void
sums_close (struct sums *f)
{
  dm_sum_free (f->sums);
  dm_log_free (f->log);
  for (unsigned int i = 0; i < f->n; i++) {
    mock_close (f->log_copies[i].region.bdev);
    mock_close (f->devices[i]);
  }
  g_free (f);
}

static enum bdev_place
is_gone (struct block_device *bdev)
{
  return BDEV_DELETED;
}

struct block_device *
sums_delete (struct sums *f, unsigned int copy)
{
  struct block_device *old = f->devices[copy];

  ((struct bdev_ops *)old->ops)->place = is_gone; /* each mock has its own */
  f->devices[copy] = open_blank (old->size);
  return old;
}

struct block_device *
sums_truncate (struct sums *f, unsigned int copy)
{
  struct block_device *old = f->devices[copy];

  old->shrunk = true;
  mock_set_failed (old, true);
  mock_set_revive (old, 0, -EIO);
  f->devices[copy] = open_blank (old->size);
  return old;
}

void
sums_erase (struct sums *f, unsigned int copy, uint64_t offset, size_t length)
{
  g_autofree void *zeroes = g_malloc0 (length);

  mock_set (f->devices[copy], offset, zeroes, length);
}

/*----------------------------------------------------------------------
 * Starts and crashes
 */

bool
sums_try_start (struct sums *f, enum dm_sum_trust limit)
{
  const struct dm_sum_store store = { open_copy, close_copy, .context = f };
  g_autofree char *error = NULL;

  if (f->log == NULL)
    f->log = dm_log_load (f->n, f->log_copies, &error);
  if (f->log == NULL && mock_power_is_off ())
    return false;
  g_assert_cmpstr (error, ==, NULL);
  f->sums = dm_sum_new (f->log, &store, f->cache);
  if (f->memory != NULL)
    dm_sum_use_memory (f->sums, f->memory, true);
  if (!dm_sum_load (f->sums, true, &(struct dm_sum_past){ .lapsed = limit != DM_SUM_SURE },
                    &error)) {
    g_warning ("%s", error);
    return false;
  }
  dm_sum_start (f->sums);
  if (dm_log_start (f->log, 0, 0) < 0)
    return false;
  dm_sum_confirm (f->sums);
  return !mock_power_is_off ();
}

static void
reopen (struct block_device *bdev, uint64_t seed)
{
  mock_clear_faults (bdev);
  if (seed != KILL)
    mock_power_cut (bdev, seed);
  mock_reopen (bdev);
  bdev_flush_again (bdev);
}

void
sums_crash (struct sums *f, uint64_t seed)
{
  g_clear_pointer (&f->sums, dm_sum_free);
  g_clear_pointer (&f->log, dm_log_free);
  mock_power_on ();
  for (unsigned int i = 0; i < f->n; i++) {
    reopen (f->log_copies[i].region.bdev, seed * (4 + i));
    reopen (f->devices[i], seed * (2 + i));
  }
  log_lines_clear ();
}

void
sums_tend (struct sums *f)
{
  for (unsigned int steps = 0; dm_sum_maintain (f->sums); steps++)
    g_assert_cmpuint (steps, <, 100);
}

void
sums_restart (struct sums *f, uint64_t seed)
{
  sums_crash (f, seed);
  g_assert_true (sums_try_start (f, DM_SUM_SURE));
  sums_tend (f);
}

/*----------------------------------------------------------------------
 * Requests
 */

static void
end_in_log (struct sums *f, struct write *w)
{
  const struct dm_sum_run *run = &w->write.runs[1];

  dm_log_end (f->log, run->first * DM_SUM_SECTORS, run->n * DM_SUM_SECTORS);
  g_free (w->values);
}

bool
sums_begin (struct sums *f, struct write *w, uint64_t first, uint64_t n, bool zeroes)
{
  unsigned long absent;

  if (dm_log_begin (f->log, first * DM_SUM_SECTORS, n * DM_SUM_SECTORS, &absent) < 0)
    return false;
  f->writes++;
  w->values = zeroes ? NULL : g_new (uint64_t, n);
  w->write = (struct dm_sum_write){ .runs[1] = { first, n, w->values, DM_SUM_SURE } };
  for (uint64_t i = 0; i < n; i++) {
    struct block *b = &f->model[first + i];

    b->since = b->since != 0 ? b->since : f->writes;
    b->zeroed = b->zeroed || zeroes;
    if (!zeroes)
      w->values[i] = f->writes << WRITE_SHIFT | (first + i);
  }
  if (dm_sum_begin_write (f->sums, &w->write) < 0) {
    end_in_log (f, w);
    return false;
  }
  for (uint64_t i = 0; i < n; i++)
    f->model[first + i].sum = 0; /* no flush covers it yet */
  return true;
}

static void
promise (struct block *b)
{
  if (b->sum != 0 && !mock_power_is_off ())
    *b = (struct block){ .sum = b->sum, .promised = b->sum };
}

bool
sums_end (struct sums *f, struct write *w, enum dm_sum_outcome outcome)
{
  const struct dm_sum_run *run = &w->write.runs[1];
  const bool ok = dm_sum_end_write (f->sums, &w->write, outcome) == 0;

  for (uint64_t i = 0; i < run->n; i++) {
    struct block *b = &f->model[run->first + i];

    b->sum = w->values != NULL ? w->values[i] : dm_sum_of (NULL, 0);
    b->unflushed = outcome != DM_SUM_DURABLE;
    if (ok && !b->unflushed)
      promise (b);
  }
  end_in_log (f, w);
  return ok;
}

bool
sums_write (struct sums *f, uint64_t first, uint64_t n)
{
  struct write w;

  return sums_begin (f, &w, first, n, false) && sums_end (f, &w, DM_SUM_DONE);
}

bool
sums_zero (struct sums *f, uint64_t first, uint64_t n)
{
  struct write w;

  return sums_begin (f, &w, first, n, true) && sums_end (f, &w, DM_SUM_DONE);
}

bool
sums_flush (struct sums *f)
{
  struct dm_sum_flush flush;

  if (mock_power_is_off ())
    return false;
  dm_sum_begin_flush (f->sums, &flush, NULL);
  const bool ok = dm_sum_end_flush (f->sums, &flush, true) == 0;
  for (uint64_t i = 0; i < BLOCKS; i++) {
    f->model[i].unflushed = false;
    if (ok && f->model[i].since != 0)
      promise (&f->model[i]);
  }
  return ok;
}

void
sums_clean (struct sums *f)
{
  for (uint64_t i = 0; (i = dm_log_next_dirty (f->log, i)) * CHUNK < dm_log_volume (f->log); i++)
    dm_log_reconciled (f->log, i, dm_log_differs (f->log, i));
  dm_log_clean_begin (f->log); /* only forgets which chunks were written lately */
  dm_log_clean_begin (f->log);
  if (sums_flush (f))
    dm_sum_clean_end (f->sums);
}

/*----------------------------------------------------------------------
 * Checks
 */

struct dm_sum_entry
sums_entry (struct sums *f, uint64_t block)
{
  struct dm_sum_entry entry;

  dm_sum_get (f->sums, block, 1, &entry);
  return entry;
}

struct dm_sum_status
sums_status (struct sums *f)
{
  struct dm_sum_status status;

  dm_sum_get_status (f->sums, &status);
  return status;
}

static bool
is_allowed (const struct block *b, uint64_t block, const struct dm_sum_entry *e,
            enum dm_sum_trust least)
{
  if (e->trust == DM_SUM_SURE && (e->sum != b->sum || b->unflushed))
    return false;
  if (b->since == 0)
    return e->sum == b->promised && e->trust >= least;
  if (e->trust < MIN (least, DM_SUM_EARLIER))
    return false;
  if (e->sum == dm_sum_of (NULL, 0))
    return b->zeroed || e->sum == b->promised;
  return e->sum == b->promised ||
         (e->sum % (1 << WRITE_SHIFT) == block && e->sum >> WRITE_SHIFT >= b->since);
}

void
sums_check (struct sums *f, enum dm_sum_trust least)
{
  g_autofree struct dm_sum_entry *entries = g_new (struct dm_sum_entry, BLOCKS);

  dm_sum_get (f->sums, 0, BLOCKS, entries);
  for (uint64_t i = 0; i < BLOCKS; i++)
    if (!is_allowed (&f->model[i], i, &entries[i], least))
      g_error ("block %" PRIu64 " has the checksum %" PRIx64 " with trust %d; %" PRIx64
               " was promised, and the legs have %" PRIx64,
               i, entries[i].sum, entries[i].trust, f->model[i].promised, f->model[i].sum);
}
