/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Each copy of the log in use gets a copy of the checksums.
 *
 * A copy that is not up to date loses its header first.  From then on it gets all pages that are
 * written, and step by step the others, from the cache.  A sync gives it the directory, the journal
 * and its header.
 *
 * The last copies that are up to date are never dropped (E5).  If they fail they are tried again,
 * and are still read, also to fill another copy.  A device that is opened again may have been
 * restored from an image meanwhile, so such a copy has to show the header that it was last given.
 */

#include <config.h>

#include <errno.h>
#include <string.h>

#include "base/clock.h"
#include "block-device/file/timeout/timeout.h"
#include "dm-io/window.h"
#include "dm-sum/sum-private.h"

/* So many pages are copied in one call of dm_sum_maintain. */
#define STEP 64
/* The delay between tries of the last copies. */
#define RETRY_NSEC NSEC_PER_SEC
/* The delay between tries of pages that have found no room. */
#define UNSTORED_NSEC (5 * NSEC_PER_SEC)

/*----------------------------------------------------------------------
 * Opening and closing
 */

/* True if the log has a copy whose first location is LOCATION, whether in use or not. */
static bool
has_location (struct dm_log *log, const char *location)
{
  return dm_log_place_now (log, location) != NULL;
}

int
sum_find_copy (struct dm_sum *s, const char *location)
{
  for (int i = 0; i < (int)SUM_MAX_COPIES; i++)
    if (s->copies[i].location == location && !s->copies[i].displaced)
      return i;
  for (int i = 0; i < (int)SUM_MAX_COPIES; i++) {
    struct sum_copy *c = &s->copies[i];

    if (c->region.bdev == NULL && c->users == 0 &&
        (c->location == NULL || c->displaced || !has_location (s->log, c->location))) {
      *c = (struct sum_copy){ .location = location };
      return i;
    }
  }
  return -1;
}

int
sum_open_copy (struct dm_sum *s, unsigned int copy, uint64_t pages, char **error)
{
  struct sum_copy *c = &s->copies[copy];
  struct io_region region = c->region;
  const bool is_in_use = sum_usable (s) & 1UL << copy; /* then its journal is in the old cache */
  /* As if the copy were opened again: an old error does not count. */
  const bool again =
    region.bdev != NULL && !is_in_use && (c->held_open || s->failing & 1UL << copy);

  c->held_open = false;
  sum_begin_use (s, c);
  if (again && bdev_revive (region.bdev) == 0)
    bdev_flush_again (region.bdev);
  const int r =
    s->store.open (s->store.context, sum_location (s, c), pages * SUM_PAGE_SECTORS, &region, error);
  if (r == 0 && !is_in_use)
    bdev_renew_cache_id (region.bdev);
  const uint64_t cache = r == 0 && !is_in_use ? bdev_cache_id (region.bdev) : c->cache;
  sum_end_use (s, c);
  c->region = region;
  c->cache = cache;
  c->impossible = r == -ENOTSUP;
  return r;
}

/* Open a copy for the whole volume.  False if that fails, or old writes may still land there (S5).
 */
static bool
prepare (struct dm_sum *s, unsigned int copy)
{
  const struct sum_copy *c = &s->copies[copy];
  g_autofree char *error = NULL;
  const int r = sum_open_copy (s, copy, c->base + sum_end_at (s->blocks), &error);

  if (r < 0 || clock_now () < __atomic_load_n (&c->region.bdev->late_until, __ATOMIC_ACQUIRE)) {
    sum_fail_copy (s, copy, error);
    return false;
  }
  s->copies[copy].journal_at = s->copies[copy].journal_end = s->copies[copy].journal_version = 0;
  sum_reserve_duplicate (s, copy);
  return true;
}

/* The copy stays open if it may be needed again, and could not be opened then. */
static void
close_copy (struct dm_sum *s, struct sum_copy *c)
{
  struct io_region region = c->region;
  const bool remove = !s->on;
  bool hold = s->on && !c->displaced && has_location (s->log, c->location);

  c->closing = true;
  sum_begin_use (s, c);
  hold = hold && bdev_is_locked_out (region.bdev);
  if (!hold)
    s->store.close (s->store.context, &region, remove);
  sum_end_use (s, c);
  c->closing = false;
  c->held_open = hold;
  if (!hold)
    c->region.bdev = NULL;
  pthread_cond_broadcast (&s->idle);
}

/* Wait for a copy that another thread is closing, so that it can be opened.  False if there is
 * none.
 */
static bool
await_closing (struct dm_sum *s)
{
  for (unsigned int i = 0; i < SUM_MAX_COPIES; i++)
    if (s->copies[i].closing) {
      pthread_cond_wait (&s->idle, &s->lock);
      return true;
    }
  return false;
}

bool
sum_close_unused (struct dm_sum *s)
{
  bool all = sum_follow_log (s) == 0;

  sum_reap (s, false);
  for (unsigned int i = 0; i < SUM_MAX_COPIES; i++) {
    struct sum_copy *c = &s->copies[i];

    if (c->region.bdev == NULL || s->written & 1UL << i || s->opening & 1UL << i)
      continue;
    if (c->users == 0)
      close_copy (s, c);
    else if (!c->held_open || !has_location (s->log, c->location))
      all = false;
  }
  return all;
}

/* The first copy that is not used and should be, or -1.  A copy that is about to leave is skipped
 * while another is usable, since the journal is not certain from its leaving until the next sync.
 */
static int
find_wanted (struct dm_sum *s)
{
  const char *locations[SUM_MAX_COPIES];

  dm_log_current_places (s->log, locations);
  for (unsigned int n = 0; n < SUM_MAX_COPIES; n++) {
    if (locations[n] == NULL ||
        (sum_usable (s) != 0 && dm_log_place_is_leaving (s->log, locations[n])))
      continue;
    const int i = sum_find_copy (s, locations[n]);

    if (i >= 0 && !(s->written & 1UL << i) && s->copies[i].users == 0 &&
        (s->copies[i].region.bdev == NULL || s->copies[i].held_open) &&
        clock_now () >= s->copies[i].retry_at)
      return i;
  }
  return -1;
}

static bool
is_overwritten (struct io_region region)
{
  unsigned char header[SUM_PAGE];

  region.count = SUM_PAGE_SECTORS;
  return region.bdev->file != NULL && dm_io_sync_vm (1, &region, READ, header, NULL) == 0 &&
         !sum_has_magic (header);
}

/* Why the file of REGION is of no use any more, or NULL.  A file that was deleted or replaced can
 * still be read, until its successor has been filled.  A truncated file cannot, and is released, so
 * that it can be opened as a new copy.  So is a file that has lost its header, if it IS_SPARE:
 * another copy has all that it had.  Called without the lock.
 */
static const char *
why_displaced (struct io_region region, bool is_spare)
{
  struct block_device *bdev = region.bdev;
  const enum bdev_place place = bdev_place (bdev); /* this also checks the size */

  if (bdev_is_truncated (bdev)) {
    bdev_release (bdev);
    return SUM_TRUNCATED;
  }
  if (place == BDEV_IN_PLACE && is_spare && is_overwritten (region)) {
    bdev_release (bdev);
    return "their file was overwritten while it was in use";
  }
  if (place == BDEV_UNMOUNTED && !is_spare) /* it stays in use, like the last copy of the log */
    return NULL;
  if (place == BDEV_PULLED)
    return "their disk has been removed";
  return place != BDEV_IN_PLACE ? "their file was deleted or replaced while it was in use" : NULL;
}

static void
find_displaced (struct dm_sum *s)
{
  FOR_EACH_COPY (i, s->written) {
    struct sum_copy *c = &s->copies[i];

    if (!(s->written & 1UL << i) || c->displaced)
      continue;
    const unsigned long complete = sum_usable (s) & ~s->headless;

    sum_begin_use (s, c);
    const char *why = why_displaced (c->region, complete & 1UL << i && complete != 1UL << i);
    sum_end_use (s, c);
    if (why == NULL)
      continue;
    sum_fail_copy (s, i, why);
    c->displaced = true;
    const int next = sum_find_copy (s, c->location);
    if (next >= 0)
      s->copies[next].reported = true;
  }
}

/*----------------------------------------------------------------------
 * New copies
 */

/* Old pages do no harm, as the directory does not list them.  Without the magic, a file that has
 * grown in an upgrade would be taken for somebody else's.  The random token distinguishes this
 * header from one that was erased earlier.
 */
void
sum_erase_headers (struct dm_sum *s, unsigned long copies)
{
  struct sum_transfer *t = sum_new_headers ();
  const struct sum_header erased = { .token = sum_random () };

  FOR_EACH_COPY (i, copies)
    sum_encode_header (sum_transfer_page (t, i), dm_log_uuid (s->log), &erased);
  sum_send_headers (s, t, copies);
}

/* The pages of the journal's room up to the hole in which it ends; all, if that is not known. */
static uint64_t
count_journal_data (struct dm_sum *s, struct sum_copy *c)
{
  const struct io_region where = sum_locate (c, 0, SUM_DUPLICATE_AT);
  const uint64_t length = where.count * DM_IO_SECTOR_SIZE;
  struct bdev_extent extents[16];
  uint64_t at = 0, end = 0;

  sum_begin_use (s, c);
  const int n = bdev_extents (where.bdev, where.sector * DM_IO_SECTOR_SIZE, length, extents,
                              G_N_ELEMENTS (extents));
  sum_end_use (s, c);
  for (int i = 0; i < n; i++) {
    at += extents[i].length;
    end = extents[i].zero ? end : at;
  }
  return at < length ? SUM_DUPLICATE_AT : (MIN (end, length) + SUM_PAGE - 1) / SUM_PAGE;
}

/* A scrub would take old data in the journal's room for damage. */
static void
erase_journal (struct dm_sum *s, unsigned int copy)
{
  const uint64_t n = s->written & 1UL << copy ? count_journal_data (s, &s->copies[copy]) : 0;

  if (n == 0)
    return;
  const bool keeps_room = s->copies[copy].region.bdev->may_fill;
  struct sum_transfer *t =
    keeps_room ? sum_transfer_new (DM_IO_WRITE, 0, n) : sum_transfer_new (DM_IO_WRITE_ZEROES, 0, 0);
  if (keeps_room)
    memset (sum_transfer_page (t, 0), 0, n * SUM_PAGE);
  sum_transfer_add (s, t, s->written & 1UL << copy, 0, 0, n);
  sum_transfer_run (s, t);
}

/* If no copy is current, all checksums are computed again, and this copy has all that is known. */
static void
begin_copy (struct dm_sum *s, unsigned int copy)
{
  s->copies[copy].base = 1;
  s->copies[copy].unproven = false;
  if (!prepare (s, copy))
    return;
  s->written |= 1UL << copy;
  const bool returns = sum_digests_begin (s, copy);

  sum_erase_headers (s, s->written & 1UL << copy);
  if (!returns)
    erase_journal (s, copy);
  if (s->written & 1UL << copy && !sum_reserve_least (s, copy))
    sum_fail_copy (s, copy, g_strerror (ENOSPC));
  sum_reserve_journal (s, s->written & 1UL << copy, s->current == 0);
  s->cursor = 0;
  if (s->current != 0)
    return;
  s->id = sum_random ();
  s->filled = s->weak_below = s->earlier_below = 0;
  s->none_stale = false;
  s->journal.tail = s->journal.head; /* its entries are of other checksums */
  sum_directory_renew (s, true);
}

static void
end_copy (struct dm_sum *s, unsigned int copy)
{
  sum_digests_end (s);
  sum_transfer_end (s, sum_start_flush (s, 1UL << copy));
  if (!(s->written & 1UL << copy))
    return;
  if (s->current == 0) { /* what was set until now has not been kept */
    sum_void_tickets (s);
    s->lapses++;
    s->token_is_stale = true;
  }
  s->current |= 1UL << copy;
  s->headless = 1UL << copy;
  sum_forget_reservations (s);
  sum_directory_renew (s, false);
  sum_sync (s);
}

/* Add PAGE as page I of the transfer.  If it has changed, the other copies do not have it yet. */
static void
add_page (struct dm_sum *s, struct sum_transfer *t, size_t i, unsigned int copy,
          struct sum_page *page)
{
  if (page->dirty)
    sum_set_dirty (s, page);
  sum_encode_page (s, page, sum_transfer_page (t, i));
  if (!sum_digests_match (s, page->index, sum_transfer_page (t, i)))
    sum_transfer_add (s, t, s->written & 1UL << copy, sum_page_at (page->index), i, 1);
}

/* Give the next pages to the copy that is being filled.  False if that has to wait. */
static bool
fill_copy (struct dm_sum *s, unsigned int copy)
{
  const uint64_t end = sum_pages (s->blocks);
  struct sum_transfer *t = sum_transfer_new (DM_IO_WRITE, 0, STEP);
  bool ok = true;

  for (size_t i = 0; ok && i < STEP; i++) {
    s->cursor += sum_count_listed (s, s->cursor, end - s->cursor, ~(1U << SUM_PAGE_STORED));
    if (s->cursor == end)
      break;
    sum_digests_fetch (s, copy, s->cursor);
    struct sum_page *page = sum_get_page (s, s->cursor);
    ok = page != NULL || sum_listed (s, s->cursor) != SUM_PAGE_STORED;
    if (page != NULL && !page->unstored) /* else all copies get it together later */
      add_page (s, t, i, copy, page);
    s->cursor += page != NULL;
  }
  sum_transfer_run (s, t);
  if (s->cursor == end && s->written & 1UL << copy)
    end_copy (s, copy);
  return ok;
}

/*----------------------------------------------------------------------
 * Maintenance
 */

/* Read the header on the medium into PAGE, and set *HASH to its hash, or to 0 if that is a bad
 * sector without a duplicate.  False if the copy cannot be read at all.
 */
static bool
hash_header (struct dm_sum *s, unsigned int copy, unsigned char *page, uint64_t *hash)
{
  sum_drop_cache (s, copy, SUM_HEADER, 1);
  for (unsigned int tries = 0; tries < 2; tries++) { /* a passing error may end between the reads */
    if (sum_io (s, copy, DM_IO_READ, SUM_HEADER, 1, page) == 0) {
      *hash = sum_hash (page, SUM_RECORD, 0);
      return true;
    }
    sum_drop_cache (s, copy, sum_directory_at (0), 1);
    if (sum_io (s, copy, DM_IO_READ, sum_directory_at (0), 1, page) != 0)
      return false;
  }
  *hash = sum_read_duplicate (s, copy, page) ? sum_hash (page, SUM_RECORD, 0) : 0;
  return true;
}

/* True if the header in PAGE is of a start that found the copy up to date, and has not committed
 * (Q11).  That start has stored only what the journal had, and what is in doubt after a crash, so
 * the changes in memory still apply.  Later records have to rule over those of its run.
 */
static bool
follow_claimant (struct dm_sum *s, const unsigned char *page)
{
  struct sum_header h;

  if (!sum_decode_header (page, dm_log_uuid (s->log), &h) || h.version != SUM_VERSION ||
      h.id != s->id || h.run <= s->header.run ||
      (h.before != s->token && h.before != s->token_before))
    return false;
  s->run = MAX (s->run, sum_next_run (h.run, false));
  sum_directory_renew (s, false);
  return true;
}

/* Open a copy that has failed.  True if it can be used again.  With its last header it has the
 * tables of the last sync, and all later changes are still in memory.  Without that header nothing
 * in it is believed: it is dropped, or if it is the only one, written again from memory.
 */
static bool
take_back (struct dm_sum *s, unsigned int copy)
{
  struct sum_copy *c = &s->copies[copy];
  unsigned char page[SUM_PAGE];
  uint64_t header;

  c->unproven = true;
  if (window_is_stale (c->region.bdev)) /* it can be read again only after a flush has failed */
    sum_io (s, copy, DM_IO_FLUSH, 0, 0, NULL);
  const bool is_prepared = prepare (s, copy);

  if (!(s->current & 1UL << copy) || !hash_header (s, copy, page, &header))
    return false;
  c->unproven = header != c->known_header && header != c->sent_header &&
                (header == 0 || !follow_claimant (s, page));
  if (!is_prepared)
    return false;
  if (c->unproven && s->current != 1UL << copy) {
    sum_drop_copies (s, 1UL << copy);
    return false;
  }
  if (c->unproven) {
    sum_report_damage (s, copy);
    sum_keep_only_cached (s);
    sum_directory_renew (s, false);
    sum_forget_reservations (s);
  }
  c->known_header = c->sent_header = header;
  c->unproven = false;
  return true;
}

/* All copies that are up to date have failed: use those again that can be taken back. */
static void
revive (struct dm_sum *s)
{
  unsigned long revived = 0;

  if (clock_now () < s->retry_at)
    return;
  sum_reap (s, false);
  FOR_EACH_COPY (i, s->failing & ~sum_follow_log (s)) {
    if (s->copies[i].retry_at != 0) /* else it has only waited for its copy of the log */
      s->retry_at = clock_now () + RETRY_NSEC;
    s->proving = true;
    if (s->copies[i].users == 0 && take_back (s, i))
      revived |= 1UL << i;
    s->proving = false;
    pthread_cond_broadcast (&s->idle);
  }
  s->failing &= ~revived;
}

/* The copies that are up to date, and cannot be read only because their log copies were away. */
static unsigned long
find_returned (struct dm_sum *s)
{
  unsigned long copies = 0;

  FOR_EACH_COPY (i, s->current & ~sum_follow_log (s))
    if (window_is_stale (s->copies[i].region.bdev))
      copies |= 1UL << i;
  return copies & s->current;
}

/* False if there is no such copy. */
static bool
take_back_returned (struct dm_sum *s)
{
  if (find_returned (s) == 0)
    return false;

  /* A takeover handler could not take over the locks. */
  struct timeout_handler *handler = timeout_set_handler (NULL);

  pthread_mutex_unlock (&s->lock);
  sum_lock_both (s);
  FOR_EACH_COPY (i, find_returned (s) & ~s->failing)
    sum_fail_copy (s, i, g_strerror (EIO));
  if (sum_usable (s) == 0 && find_returned (s) != 0) {
    s->retry_at = 0;
    revive (s);
  }
  pthread_mutex_unlock (&s->maintenance);
  timeout_set_handler (handler);
  return true;
}

/* A read would go unverified if it left those copies to sum_maintain. */
void
dm_sum_get (struct dm_sum *s, uint64_t first, unsigned int n, struct dm_sum_entry *entries)
{
  pthread_mutex_lock (&s->lock);
  if (!sum_get (s, first, n, entries) && take_back_returned (s))
    sum_get (s, first, n, entries);
  pthread_mutex_unlock (&s->lock);
}

/* Sync, if that is needed or due.  False if it is neither, or has failed. */
static bool
sync_if_needed (struct dm_sum *s)
{
  if (s->current != 0 && sum_usable (s) == 0)
    revive (s);
  return sum_usable (s) != 0 &&
         (!sum_is_ready (s) || sum_is_crowded (s) || s->repairs || sum_leads_are_outdated (s)) &&
         sum_sync (s) && sum_is_ready (s);
}

/* A server that goes away with unflushed writes has failed (W6).  So once the checksums have
 * stopped changing, they are flushed wherever nothing is known about the cache (Q3).  A copy whose
 * server has been restarted fails here, and is filled again before the next server is restarted.
 */
static void
flush_if_idle (struct dm_sum *s)
{
  unsigned long copies = 0;

  FOR_EACH_COPY (i, s->idle_head == s->journal.head ? sum_usable (s) : 0)
    if ((s->copies[i].unflushed && s->copies[i].cache == 0) ||
        window_is_stale (s->copies[i].region.bdev))
      copies |= 1UL << i;
  s->idle_head = s->journal.head;
  if (copies != 0)
    sum_transfer_end (s, sum_start_flush (s, copies));
}

bool
sum_maintain (struct dm_sum *s)
{
  sum_follow_log (s);
  if (sum_memory_is_lost (s))
    sum_journal_store (s);
  flush_if_idle (s);
  if (s->num_unstored > 0 && clock_now () >= s->unstored_retry_at) {
    s->unstored_retry_at = clock_now () + UNSTORED_NSEC;
    s->repairs = true;
  }
  sync_if_needed (s);
  if ((s->written & ~s->current) != 0)
    return fill_copy (s, __builtin_ctzl (s->written & ~s->current));
  find_displaced (s);
  sum_close_unused (s);
  const int wanted = s->on ? find_wanted (s) : -1;
  if (wanted < 0)
    return sum_usable (s) != 0 && sum_settle_some (s);
  if (s->waiters > 0 && sum_usable (s) != 0) /* they go first, as the new copy may be slow */
    return true;
  s->opening = 1UL << wanted;
  begin_copy (s, wanted);
  s->opening = 0;
  return true;
}

/* If the last copies have failed, a write waits for another that can be filled. */
bool
sum_make_ready (struct dm_sum *s)
{
  /* A takeover handler could not take over the locks. */
  struct timeout_handler *handler = timeout_set_handler (NULL);

  s->waiters++;
  pthread_mutex_unlock (&s->lock);
  sum_lock_both (s);
  s->waiters--;
  for (bool more = true; more && s->current != 0 && (!sum_is_ready (s) || sum_is_crowded (s));) {
    const uint64_t lapses = s->lapses;

    if (sync_if_needed (s))
      break;
    more = sum_usable (s) != 0 ? s->lapses != lapses : sum_maintain (s) || await_closing (s);
  }
  pthread_mutex_unlock (&s->maintenance);
  timeout_set_handler (handler);
  return s->current == 0 || sum_is_ready (s);
}
