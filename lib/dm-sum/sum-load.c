/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* What a start believes of the copies of the checksums (E3, E4).
 *
 * The copies that have the log's token are up to date, and their journal is replayed.  The
 * checksums of blocks that may have been written lately are in doubt (E7), unless the leads have
 * kept their caches and the journal was certain.  Checksums that may have missed writes (lapsed),
 * as when no copy is up to date, are still evidence, but weak (E6).  Then a new run begins, with a
 * new token.
 */

#include <config.h>

#include <errno.h>

#include "base/notice.h"
#include "dm-sum/sum-private.h"

struct found {
  unsigned long valid, unread; /* copies with a header; those that may have one */
  unsigned long damaged;       /* they are open, and their header is unreadable or garbled */
  unsigned long in_use;        /* their copies of the log are in use */
  struct sum_header headers[SUM_MAX_COPIES];
};

/* PAGE has been decoded into f->headers. */
static void
accept_header (struct dm_sum *s, struct found *f, unsigned int copy, const unsigned char *page)
{
  struct sum_copy *c = &s->copies[copy];

  f->valid |= 1UL << copy;
  c->known_header = c->sent_header = sum_hash (page, SUM_RECORD, 0);
  c->has_long_journal = f->headers[copy].journal_pages > SUM_DUPLICATE_AT;
}

static void
read_header (struct dm_sum *s, struct found *f, unsigned int copy)
{
  unsigned char page[SUM_PAGE];
  g_autofree char *error = NULL;
  const int r = sum_open_copy (s, copy, 0, &error);

  s->opening |= 1UL << copy;
  if (r == -ENOENT || (r == 0 && s->copies[copy].region.count < SUM_PAGE_SECTORS))
    return;
  if (r < 0 && f->in_use & 1UL << copy)
    sum_fail_copy (s, copy, error);
  if (r < 0 || sum_io (s, copy, DM_IO_READ, SUM_HEADER, 1, page) != 0)
    f->unread |= r != -ENOTSUP ? f->in_use & 1UL << copy : 0;
  else if (sum_decode_header (page, dm_log_uuid (s->log), &f->headers[copy]))
    accept_header (s, f, copy, page);
  if (r == 0 && sum_is_garbled_header (page))
    f->damaged |= 1UL << copy;
}

/* Read the headers of the copies whose copies of the log are IN_USE or rejoin, or of the others. */
static void
read_headers (struct dm_sum *s, struct found *f, bool in_use)
{
  struct dm_log_copy_status status;

  for (unsigned int n = 0; dm_log_get_copy (s->log, n, &status); n++) {
    const bool wanted = status.place != NULL && (status.in_use || status.rejoins) == in_use;
    const int copy = wanted ? sum_find_copy (s, status.first_place) : -1;

    if (copy < 0)
      continue;
    f->in_use |= status.in_use ? 1UL << copy : 0;
    read_header (s, f, copy);
  }
}

static bool
has_token (const struct sum_header *header, uint64_t token)
{
  return header->token == token || header->before == token;
}

/* A duplicate counts only with the log's TOKEN.  A release that keeps none may have used the copy
 * since, and then the duplicate says nothing of the table; but each start takes a new token.
 */
static void
read_duplicate (struct dm_sum *s, struct found *f, unsigned int copy, uint64_t token)
{
  const uint64_t bases[] = { 1, sum_upgraded_base (s->blocks) };
  struct sum_header *header = &f->headers[copy];
  unsigned char page[SUM_PAGE];

  for (size_t i = 0; i < G_N_ELEMENTS (bases); i++) {
    s->copies[copy].base = bases[i];
    if (sum_read_duplicate (s, copy, page) &&
        sum_decode_header (page, dm_log_uuid (s->log), header) && header->version == SUM_VERSION &&
        header->base == bases[i] && has_token (header, token)) {
      accept_header (s, f, copy, page);
      sum_report_damage (s, copy);
      return;
    }
  }
}

static unsigned long
having_token (const struct found *f, uint64_t token)
{
  unsigned long copies = 0;

  FOR_EACH_COPY (i, f->valid)
    if (has_token (&f->headers[i], token))
      copies |= 1UL << i;
  return copies;
}

/* Unless a header says lapsed, all copies had its tables before any got that header. */
static unsigned int
find_newest (const struct found *f, unsigned long copies)
{
  unsigned int newest = __builtin_ctzl (copies);

  FOR_EACH_COPY (i, copies) {
    const struct sum_header *a = &f->headers[i], *b = &f->headers[newest];

    if (a->version != b->version ? a->version > b->version :
        a->run != b->run         ? a->run > b->run :
        a->tail != b->tail       ? a->tail > b->tail :
        a->lapsed != b->lapsed   ? a->lapsed > b->lapsed :
                                   a->blocks > b->blocks)
      newest = i;
  }
  return newest;
}

/* Returns the COPIES that belong to HEADER.  A truncated copy of version 1 is left out, since it
 * would say that the missing blocks are zero.
 */
static unsigned long
find_alike (const struct dm_sum *s, const struct found *f, unsigned long copies,
            const struct sum_header *header)
{
  FOR_EACH_COPY (i, copies) {
    const struct sum_header *h = &f->headers[i];
    const uint64_t sectors = s->copies[i].region.count;

    if (h->id != header->id || h->version != header->version ||
        (header->lapsed != 0 && (h->run != header->run || h->tail != header->tail)) ||
        (h->version == 1 ? (sectors - SUM_PAGE_SECTORS) * SUM_WORDS < MIN (h->filled, s->blocks) :
                           h->base > 1 + 2 * sum_pages (s->blocks)))
      copies &= ~(1UL << i);
  }
  return copies;
}

/* A start can change more pages than the cache holds. */
static void
relieve_cache (struct dm_sum *s)
{
  if (s->num_dirty > MAX (s->max_pages, 256) && sum_usable (s) != 0)
    sum_sync_tables (s);
}

static void
replay_change (struct dm_sum *s, const struct sum_change *change)
{
  struct sum_change limited = *change;

  if (change->unflushed) /* a failed flush of this server can still lose it */
    sum_suspects_add_change (s, change);
  if (change->unflushed && !s->defers)
    limited.run.trust = MIN (limited.run.trust, DM_SUM_EARLIER);
  if (change->synced && s->defers)
    return;
  if (s->weak_below == s->run)
    limited.run.trust = MIN (limited.run.trust, DM_SUM_WEAK);
  if (limited.run.trust == DM_SUM_EARLIER && change->run.values != NULL)
    sum_keep_before (s, &change->run);
  sum_apply (s, &limited, s->ticket);
  relieve_cache (s);
}

static void
weaken_all (struct dm_sum *s)
{
  s->weak_below = s->run;
  s->filled = 0;
  s->exact = false;
}

/* Returns the leads that have kept their caches. */
static unsigned long
take_copies (struct dm_sum *s, const struct found *f, unsigned long copies,
             const struct sum_header *header)
{
  unsigned long kept = 0;

  FOR_EACH_COPY (i, copies) {
    struct sum_copy *c = &s->copies[i];
    const struct sum_header *h = &f->headers[i];
    const bool is_short =
      c->region.count / SUM_PAGE_SECTORS < h->base + sum_end_at (MIN (h->blocks, s->blocks));
    g_autofree char *error = NULL;

    c->base = h->base;
    s->written = s->current |= 1UL << i;
    if (is_short)
      sum_report_damage (s, i);
    if (sum_open_copy (s, i, c->base + sum_end_at (s->blocks), &error) < 0)
      sum_fail_copy (s, i, error);
    if (c->cache != 0 && c->cache == (h->leg != 0 ? h->leg_cache : h->cache) &&
        h->journal_seed == header->journal_seed && !is_short)
      kept |= 1UL << i;
  }
  return kept;
}

/* True if the KEPT leads have every write of any leg: one has led for all, or all pairs are there.
 */
static bool
lead_all_legs (const struct found *f, unsigned long kept)
{
  FOR_EACH_COPY (i, kept) {
    uint64_t legs = 0;

    FOR_EACH_COPY (k, kept)
      legs += f->headers[k].legs == f->headers[i].legs ? f->headers[k].leg : 0;
    if (legs == f->headers[i].legs)
      return true;
  }
  return false;
}

/* True if each leg that stays in sync was paired with one of the KEPT leads. */
static bool
lead_legs_in_sync (const struct found *f, unsigned long kept, const struct dm_sum_past *past)
{
  unsigned int found = 0;

  for (unsigned int leg = 0; leg < past->num_legs; leg++) {
    bool has_lead = false;

    FOR_EACH_COPY (i, past->legs[leg] != 0 ? kept : 0)
      has_lead = has_lead || f->headers[i].leg == past->legs[leg];
    found += has_lead;
  }
  return found > 0 && found == past->num_legs;
}

/* R has every write that a leg may have, so it stands for a part of the exact record (P4). */
static void
give_to_log (struct dm_sum *s, const struct sum_replay *r, uint64_t seed)
{
  g_autoptr (GArray) chunks = dm_log_wants_journal (s->log) ? sum_replay_list_chunks (s, r) : NULL;

  if (chunks == NULL)
    return;
  pthread_mutex_unlock (&s->lock);
  dm_log_take_journal (s->log, seed, chunks);
  pthread_mutex_lock (&s->lock);
}

/* Returns the trust that is left to the checksums of dirty chunks. */
static enum dm_sum_trust
replay (struct dm_sum *s, const struct found *f, unsigned long kept,
        const struct sum_header *header, const struct dm_sum_past *past)
{
  /* A lead gets the journal before its leg hears of a position, so one that ends earlier is
   * damaged. */
  const uint64_t flushed =
    lead_legs_in_sync (f, kept, past) && past->flushed.run == header->journal_seed ?
      past->flushed.position :
      0;
  struct sum_replay *r = sum_replay_read (s, header, &kept);
  const bool has_all = sum_replay_has_memory (r) || lead_all_legs (f, kept);
  const bool has_own = lead_legs_in_sync (f, kept, past);

  if (has_all && !past->lapsed)
    give_to_log (s, r, header->journal_seed);

  const enum dm_sum_trust left = sum_replay_run (s, r, has_all || has_own, flushed, replay_change);

  s->was_kept = left == DM_SUM_SURE;
  s->relies_on_legs = (has_own && !has_all) || flushed != 0;
  return left;
}

/* A copy that has failed during the last sync, as when a takeover fenced it, can still have the
 * token.  It gets the pages that it lacks before its directory lists them.
 */
static bool
load_directory (struct dm_sum *s, uint64_t blocks)
{
  g_autoptr (GArray) missed = g_array_new (FALSE, FALSE, sizeof (struct sum_missed));

  if (!sum_directory_load (s, blocks, missed))
    return false;
  for (guint i = 0; i < missed->len; i++)
    sum_read_missed (s, &g_array_index (missed, struct sum_missed, i));
  return true;
}

/* A write that the journal lacks may be anywhere in a dirty chunk. */
static void
store_dirty_zeroes (struct dm_sum *s)
{
  for (uint64_t i = 0; (i = dm_log_next_dirty (s->log, i)) * s->chunk < s->blocks; i++) {
    const uint64_t end = sum_pages (MIN ((i + 1) * s->chunk, s->blocks));

    for (uint64_t page = i * s->chunk / SUM_PER_PAGE; page < end; page++)
      if (sum_listed (s, page) > SUM_PAGE_STORED) {
        sum_store_page (s, page, false);
        relieve_cache (s);
      }
  }
}

/* False if the tables cannot be read. */
static bool
load_tables (struct dm_sum *s, const struct found *f, unsigned long copies,
             const struct sum_header *header, const struct dm_sum_past *past)
{
  const unsigned long kept = take_copies (s, f, copies, header);

  s->id = header->id;
  s->run = sum_next_run (header->run, past->lapsed);
  s->filled = MIN (header->filled, s->blocks);
  s->weak_below = header->weak_below;
  s->earlier_below = header->earlier_below;
  s->alone = header->alone != 0;
  s->none_stale = past->lapsed ? past->none_stale : header->none_stale != 0;
  if (past->lapsed)
    weaken_all (s);
  if (!load_directory (s, header->blocks))
    return false;
  /* The directory cannot list weak zeroes, so a page that may have had its first write is stored.
   */
  s->zeroes_lapsed = past->lapsed;
  sum_forget_beyond (s, MIN (header->blocks, s->blocks));
  s->defers = past->recent != NULL && !past->lapsed;
  const enum dm_sum_trust left = replay (s, f, kept, header, past);

  if (past->lapsed && left != DM_SUM_SURE)
    store_dirty_zeroes (s);
  if (past->lapsed)
    sum_directory_forget_zeroes (s);
  s->zeroes_lapsed = false;
  if (s->defers)
    sum_doubt_recent (s, left != DM_SUM_SURE ? past->recent : NULL);
  if (left == DM_SUM_WEAK && (dm_log_is_dirty (s->log) || s->num_lacking > 0)) {
    notice (dm_log_sink (s->log), NOTICE_SUMS_LOST, -1, NULL,
            "the journal of the checksums is damaged in all copies: those of the chunks that were "
            "written last are taken anew from the regions");
    s->none_stale = false;
    sum_weaken_dirty (s);
  }
  else if (past->lapsed) /* so that a start after another crash knows that, too */
    sum_weaken_dirty (s);
  else if (left != DM_SUM_SURE && !s->defers)
    sum_doubt_dirty (s, false);
  s->defers = s->defers && s->num_doubtful > 0;
  return true;
}

/* Checksums that are not sure do not stop a start, nor does a full file system. */
static bool
upgrade (struct dm_sum *s, unsigned long copies, const struct sum_header *header, bool lapsed,
         char **error)
{
  s->upgraded = sum_upgrade (s, copies, header, lapsed ? DM_SUM_WEAK : DM_SUM_SURE, error);
  if (!lapsed && (s->upgraded || *error != NULL))
    return s->upgraded;
  weaken_all (s);
  if (!s->upgraded) {
    g_clear_pointer (error, g_free);
    notice (dm_log_sink (s->log), NOTICE_SUMS_LOST, -1, NULL,
            "the checksums %s, and cannot be upgraded from format version 1: reads are not "
            "verified until the checksums have been taken anew from the regions",
            lapsed ? "are not sure" : "have no room");
    sum_drop_copies (s, s->written);
    sum_forget_pages (s);
  }
  return true;
}

static bool
refuse_unread (struct dm_sum *s, unsigned long unread, char **error)
{
  *error = g_strdup_printf (
    "the checksums beside log copy %s cannot be read, and no other copy of them is up to date; see "
    "to that disk or file, or say degraded=yes to start without them (they are taken anew from "
    "the regions), or integrity=off",
    s->copies[__builtin_ctzl (unread)].location);
  return false;
}

/* True if every copy of the log is there, and has usable checksums beside it. */
static bool
has_all_copies (const struct dm_sum *s)
{
  g_autofree char *missing = dm_log_missing_copies (s->log);
  unsigned int all;

  dm_log_copies (s->log, &all);
  return missing == NULL &&
         (unsigned int)__builtin_popcountl (sum_usable (s)) >= MAX (all, dm_log_voters (s->log));
}

/* A start that cannot write the copies keeps their token, so that they stay up to date; but not if
 * they are to be trusted less from now on.
 *
 * The start does not know which of the copies that it lacks have the old token.  They miss this
 * sync, so its headers say lapsed.  If it lacks none, a crash between the headers costs no copy.
 */
void
sum_begin_run (struct dm_sum *s)
{
  sum_follow_log (s);
  sum_reserve_journal (s, sum_usable (s), true);
  FOR_EACH_COPY (i, sum_usable (s))
    sum_reserve_duplicate (s, i);
  const uint64_t lapses = s->lapses;

  const bool has_copy = sum_usable (s) != 0;

  s->token_is_stale |= has_copy && (s->limited || s->upgraded || !has_all_copies (s));
  if (has_copy && sum_sync_headers (s, true)) {
    s->lapses_repaired = lapses;
    s->token_is_stale = !sum_is_ready (s);
    if (s->upgraded)
      sum_end_upgrade (s);
    return;
  }
  s->token_is_stale |= has_copy;
  if (s->current != 0 && !s->limited)
    s->token = s->token_before = dm_log_sums (s->log);
}

static void
report_none (struct dm_sum *s, const char *what)
{
  notice (dm_log_sink (s->log), NOTICE_SUMS_LOST, -1, NULL,
          "no copy of the checksums %s: reads are not verified until the checksums have been taken "
          "anew from the regions",
          what);
}

static bool
load (struct dm_sum *s, struct found *f, struct dm_sum_past past, char **error)
{
  const uint64_t token = dm_log_sums (s->log);

  read_headers (s, f, true);
  if (having_token (f, token) == 0)
    read_headers (s, f, false);
  FOR_EACH_COPY (i, having_token (f, token) == 0 ? f->damaged : 0)
    read_duplicate (s, f, i, token);
  unsigned long copies = having_token (f, token);
  const bool is_outdated = copies == 0;

  FOR_EACH_COPY (i, is_outdated ? f->unread : 0)
    if (sum_is_bad_sector (s, i, SUM_HEADER)) /* no later start could read it either (S8) */
      f->unread &= ~(1UL << i);
  if (is_outdated && f->unread != 0 && !past.degraded)
    return refuse_unread (s, f->unread, error);
  if (is_outdated && f->valid != 0) {
    copies = 1UL << find_newest (f, f->valid);
    past.lapsed = true;
    past.none_stale = false;
  }
  const struct sum_header *header = copies != 0 ? &f->headers[find_newest (f, copies)] : NULL;
  const bool is_old = header != NULL && header->version == 1;

  copies = header == NULL ? 0 : find_alike (s, f, copies, header);
  if (is_outdated || copies == 0)
    report_none (s, "is up to date");
  if (copies == 0)
    return true;
  if (is_old && !upgrade (s, copies, header, past.lapsed, error))
    return false;
  if (!is_old && !load_tables (s, f, copies, header, &past)) {
    sum_drop_copies (s, s->written);
    if (past.degraded)
      report_none (s, "that is up to date can be read");
    return past.degraded || refuse_unread (s, copies, error);
  }
  s->limited = past.lapsed;
  return true;
}

bool
sum_load (struct dm_sum *s, const struct dm_sum_past *past, char **error)
{
  struct found *f = g_new0 (struct found, 1);
  const bool ok = load (s, f, *past, error);

  s->opening = 0;
  g_free (f);
  return ok;
}
