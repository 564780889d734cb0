/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The copies of the checksums: which can be believed, and how one comes into use.
 *
 * Before chunks become clean, all pages are written and flushed; then the headers get a new, random token; then the
 * log records that, in the commit that makes the chunks clean (I1).  Until then a header also has the token that
 * the log had before, for a crash in between.  So a copy that has missed a page, is an old one, or was used with
 * another history of the log, has a token that the log has not, once it matters.
 *
 * Any such copy loses its header first, and is wiped.  From then on it gets all pages that are written, and by and by
 * the others, from the cache.  It gets its header last.
 */

#include <config.h>

#include <errno.h>
#include <string.h>

#include "base/clock.h"
#include "base/notice.h"
#include "dm-sum/sum-private.h"

/* So many pages are copied in one call of dm_sum_tend. */
#define STEP 256

/*----------------------------------------------------------------------
 * Opening and closing
 */

static sector_t
size_for (uint64_t blocks)
{
  return sum_page_at (sum_pages (blocks));
}

sector_t
dm_sum_sectors (sector_t volume)
{
  return size_for (dm_sum_blocks (volume));
}

/* Open a copy if it is not open, and make it large enough for so many blocks.  False if it cannot be used. */
static bool
open_copy (struct dm_sum *s, unsigned int i, uint64_t blocks)
{
  struct sum_copy *c = &s->copies[i];
  struct io_region region = c->region;
  const bool was_held = c->held_open;
  g_autofree char *error = NULL;
  int r;

  c->held_open = false;
  c->users++;
  pthread_mutex_unlock (&s->lock);
  if (was_held)                 /* as if it were opened anew: an old error does not count */
    bdev_flush_again (region.bdev);
  r = s->store.open (s->store.context, c->place, size_for (blocks), &region, &error);
  pthread_mutex_lock (&s->lock);
  c->users--;
  c->region = region;
  c->impossible = r == -ENOTSUP;
  if (r < 0)
    sum_fail_copy (s, i, error);
  return r == 0;
}

/* True if the log has a copy at PLACE, one of its own strings, whether in use or not. */
static bool
has_place (struct dm_log *log, const char *place)
{
  struct dm_log_copy_status status;

  for (unsigned int i = 0; dm_log_get_copy (log, i, &status); i++)
    if (status.place == place)
      return true;
  return false;
}

/* Unless it may be needed again, and could not be opened then. */
static void
close_copy (struct dm_sum *s, struct sum_copy *c)
{
  struct io_region region = c->region;
  bool remove = !s->on, hold = s->on && has_place (s->log, c->place);

  c->users++;
  pthread_mutex_unlock (&s->lock);
  hold = hold && bdev_is_locked_out (region.bdev);
  if (!hold)
    s->store.close (s->store.context, &region, remove);
  pthread_mutex_lock (&s->lock);
  c->users--;
  c->held_open = hold;
  if (!hold)
    c->region.bdev = NULL;
}

bool
sum_close_unused (struct dm_sum *s)
{
  bool all = true;
  unsigned int i;

  sum_follow_log (s);
  for (i = 0; i < SUM_MAX_COPIES; i++)
    if (s->copies[i].region.bdev == NULL || s->written & 1UL << i)
      continue;
    else if (s->copies[i].users == 0)
      close_copy (s, &s->copies[i]);
    else if (!s->copies[i].held_open || !has_place (s->log, s->copies[i].place))
      all = false;
  return all;
}

/* The copies that are not open, or only held open, and should be used. */
static unsigned long
find_wanted (struct dm_sum *s)
{
  const char *places[SUM_MAX_COPIES];
  unsigned long wanted = 0;
  struct sum_copy *c;
  unsigned int i;

  dm_log_current_places (s->log, places);
  for (i = 0; i < SUM_MAX_COPIES; i++) {
    c = &s->copies[i];
    if (places[i] == NULL ||
        (c->region.bdev != NULL && (!c->held_open || c->users > 0 || c->place != places[i])))
      continue;
    if (c->place != places[i])
      *c = (struct sum_copy) { .place = places[i] };
    if (clock_now () >= c->retry_at)
      wanted |= 1UL << i;
  }
  return wanted;
}

void
dm_sum_grow (struct dm_sum *s, sector_t volume)
{
  pthread_mutex_lock (&s->tending);
  pthread_mutex_lock (&s->lock);
  s->blocks = MAX (s->blocks, dm_sum_blocks (volume));
  FOR_EACH_COPY (i, s->written)
    if (s->written & 1UL << i)
      open_copy (s, i, s->blocks);
  pthread_mutex_unlock (&s->lock);
  pthread_mutex_unlock (&s->tending);
}

/*----------------------------------------------------------------------
 * Headers
 */

/* Flush COPIES, and then give them the header, durably.  Those that are dropped meanwhile are left out. */
static void
write_headers (struct dm_sum *s, unsigned long copies)
{
  unsigned char page[SUM_PAGE];

  sum_encode_header (page, dm_log_uuid (s->log), &s->header);
  sum_io (s, copies & s->written, DM_IO_FLUSH, 0, 0, 0, NULL);
  sum_follow_log (s);
  sum_io (s, copies & s->written, DM_IO_WRITE, DM_IO_FUA, 0, SUM_PAGE_SECTORS, page);
}

/* True if the copy, which is open, has TOKEN, and has not lost its end: made larger, it would say that those blocks are
 * zero.
 */
static bool
is_up_to_date (struct dm_sum *s, unsigned int copy, uint64_t token, struct sum_header *header)
{
  unsigned char page[SUM_PAGE];

  return sum_io (s, 1UL << copy, DM_IO_READ, 0, 0, SUM_PAGE_SECTORS, page) == 0 &&
    sum_decode_header (page, dm_log_uuid (s->log), header) &&
    (header->token == token || header->before == token) &&
    s->copies[copy].region.count >= size_for (MIN (header->filled, s->blocks));
}

/* Copies can differ in their ids if the server died just when it had begun to take all checksums anew: either is
 * right.
 */
void
sum_load_copies (struct dm_sum *s, uint64_t next)
{
  uint64_t token = dm_log_sums (s->log);
  struct sum_header header;

  FOR_EACH_COPY (i, find_wanted (s))
    if (open_copy (s, i, 0) && is_up_to_date (s, i, token, &header) && (s->current == 0 || header.id == s->id) &&
        open_copy (s, i, s->blocks)) {
      s->id = header.id;
      s->filled = MIN (header.filled, s->current == 0 ? s->blocks : s->filled);
      s->written = s->current |= 1UL << i;
    }
  s->header = (struct sum_header) { .id = s->id, .token = next, .before = token, .filled = s->filled };
  write_headers (s, s->current);
}

/* filled is taken first, so that the pages which are written have all that it says. */
static void
sync_copies (struct dm_sum *s, bool cleaning)
{
  uint64_t filled = s->filled;

  if (cleaning) {
    sum_settle_reconciled (s);
    s->header.before = dm_log_sums (s->log);
    s->header.token = sum_random ();
  }
  sum_write_dirty (s);
  s->header.filled = filled;
  write_headers (s, s->current);
  if (cleaning)
    dm_log_clean_sums (s->log, s->header.token);
}

/* While the log cannot be written nobody knows which token it has, so the headers keep theirs. */
bool
dm_sum_sync (struct dm_sum *s, bool cleaning)
{
  unsigned int all;
  bool ok = true;

  pthread_mutex_lock (&s->tending);
  pthread_mutex_lock (&s->lock);
  if (s->on)
    ok = dm_log_copies (s->log, &all) > 0;
  if (s->on && ok)
    sync_copies (s, cleaning);
  pthread_mutex_unlock (&s->lock);
  pthread_mutex_unlock (&s->tending);
  return ok;
}

void
dm_sum_confirm (struct dm_sum *s)
{
  pthread_mutex_lock (&s->tending);
  pthread_mutex_lock (&s->lock);
  if (s->on && s->header.before != s->header.token && dm_log_sums (s->log) == s->header.token) {
    s->header.before = s->header.token;
    write_headers (s, s->current);
  }
  pthread_mutex_unlock (&s->lock);
  pthread_mutex_unlock (&s->tending);
}

/*----------------------------------------------------------------------
 * New copies
 */

/* The header goes first: with it, wiped pages would say that their blocks are zero. */
static bool
wipe (struct dm_sum *s, unsigned int copy)
{
  unsigned char page[SUM_PAGE] = { 0 };
  struct sum_copy *c = &s->copies[copy];

  return sum_io (s, 1UL << copy, DM_IO_WRITE, DM_IO_FUA, 0, SUM_PAGE_SECTORS, page) == 0 &&
    sum_io (s, 1UL << copy, DM_IO_WRITE_ZEROES, 0, sum_page_at (0), c->region.count - sum_page_at (0), NULL) == 0;
}

/* If no copy is current, all checksums are taken anew, and this one has all that is known. */
static void
begin_copy (struct dm_sum *s, unsigned int copy)
{
  if (!open_copy (s, copy, s->blocks) || !wipe (s, copy))
    return;
  s->written |= 1UL << copy;
  s->cursor = 0;
  if (s->current != 0)
    return;
  s->header.id = s->id = sum_random ();
  s->header.filled = 0;
  s->cursor = sum_pages (s->blocks);
}

static void
end_copy (struct dm_sum *s, unsigned int copy)
{
  struct sum_copy *c = &s->copies[copy];

  write_headers (s, 1UL << copy);
  if (!(s->written & 1UL << copy))
    return;
  if (s->current == 0)          /* what was set until now has not been kept */
    __atomic_add_fetch (&s->ticket, 1, __ATOMIC_RELEASE);
  s->current |= 1UL << copy;
  if (c->told)
    notice (dm_log_sink (s->log), NOTICE_SUMS_COPY_USED, -1, c->place,
            "the checksums beside log copy %s: they are in use again", c->place);
  c->told = false;
}

/* Give the next pages to the copy that is being filled. */
static void
fill_copy (struct dm_sum *s, unsigned int copy)
{
  uint64_t end = sum_pages (s->blocks), blank;
  unsigned int i;

  for (i = 0; i < STEP && s->cursor < end && s->written & 1UL << copy; i++) {
    blank = sum_count_blank (s, s->cursor, end - s->cursor);
    if (blank == 0)
      sum_copy_page (s, s->cursor);
    s->cursor += MAX (blank, 1);
  }
  if (s->cursor >= end)
    end_copy (s, copy);
}

static void
drop_displaced (struct dm_sum *s)
{
  struct sum_copy *c;
  bool in_place;

  FOR_EACH_COPY (i, s->written) {
    c = &s->copies[i];
    if (!(s->written & 1UL << i))
      continue;
    c->users++;
    pthread_mutex_unlock (&s->lock);
    in_place = bdev_place (c->region.bdev) == BDEV_IN_PLACE;
    pthread_mutex_lock (&s->lock);
    c->users--;
    if (!in_place)
      sum_fail_copy (s, i, "their file was deleted or replaced while it was in use");
  }
}

bool
sum_tend (struct dm_sum *s)
{
  unsigned long filling = s->written & ~s->current, wanted;

  if (filling != 0) {
    fill_copy (s, __builtin_ctzl (filling));
    return true;
  }
  drop_displaced (s);
  sum_close_unused (s);
  wanted = s->on ? find_wanted (s) : 0;
  if (wanted != 0)
    begin_copy (s, __builtin_ctzl (wanted));
  return wanted != 0;
}
