/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Tells what happens to legs, and if there are enough of them.  A leg that keeps failing and returning
 * does not fill the log (ratelimit.h), but programs are told everything.
 */

#include <config.h>

#include <inttypes.h>

#include <glib.h>

#include "dm-mirror/mirror.h"

/*----------------------------------------------------------------------
 * One leg
 */

void
mirror_report_left_out (struct dm_mirror *m)
{
  ratelimit_tick (m->lines, clock_now ());
}

static bool
is_of_data (enum notice_kind kind)
{
  return kind == NOTICE_LEG_WRONG || kind == NOTICE_DATA_LOST;
}

/* What a leg does all the time that keeps failing and returning, or has much wrong data. */
static bool
is_repetitive (enum notice_kind kind)
{
  return kind == NOTICE_LEG_FAILED || kind == NOTICE_LEG_USED || kind == NOTICE_LEG_RECOVERING ||
    kind == NOTICE_LEG_IN_SYNC || is_of_data (kind);
}

void
mirror_count_faults (struct dm_mirror *m, unsigned int leg, uint64_t count)
{
  pthread_mutex_lock (&m->report_lock);
  day_count_add (&m->legs[leg].faults, clock_now (), count);
  pthread_mutex_unlock (&m->report_lock);
}

static void
tell (struct dm_mirror *m, unsigned int leg, enum notice_kind kind, const char *what)
{
  struct leg *l = &m->legs[leg];
  unsigned int number = mirror_number (m, leg);
  g_autofree char *message = g_strdup_printf ("region %u (%s)%s", number, l->name, what);
  g_autofree char *key = g_strdup_printf ("%u %s", leg, is_of_data (kind) ? "data" : "state");
  const struct ratelimit_message line = { .key = key, .text = message, .level = notice_level (kind) };
  bool logged;

  if (kind == NOTICE_LEG_FAILED || kind == NOTICE_LEG_REPAIRED)
    mirror_count_faults (m, leg, 1);
  mirror_report_left_out (m);
  logged = !is_repetitive (kind) || ratelimit_pass (m->lines, &line, clock_now ());
  notice_tell (&m->options.sink, &(struct notice) {
    .kind = kind, .leg = number, .name = l->name, .message = message, .unlogged = !logged,
  });
}

void
mirror_tell (struct dm_mirror *m, unsigned int leg, enum notice_kind kind, const char *fmt, ...)
{
  g_autofree char *what = NULL;
  va_list args;

  va_start (args, fmt);
  what = g_strdup_vprintf (fmt, args);
  va_end (args);
  tell (m, leg, kind, what);
}

void
mirror_tell_rewritten (struct dm_mirror *m, unsigned int leg, sector_t sector, sector_t count)
{
  __atomic_add_fetch (&m->legs[leg].repaired, count * DM_IO_SECTOR_SIZE, __ATOMIC_RELAXED);
  mirror_tell (m, leg, NOTICE_LEG_REPAIRED, ": %" PRIu64 " bytes at offset %" PRIu64 " that could not be "
               "read have been written again", count * DM_IO_SECTOR_SIZE, sector * DM_IO_SECTOR_SIZE);
}

void
mirror_log_unread (struct dm_mirror *m, unsigned int leg, sector_t sector, sector_t count, int error,
                   const char *consequence)
{
  const struct failure failure = {
    .number = mirror_number (m, leg),
    .name = m->legs[leg].name,
    .op = DM_IO_READ,
    .offset = sector * DM_IO_SECTOR_SIZE,
    .length = count * DM_IO_SECTOR_SIZE,
    .error = error,
    .consequence = consequence,
  };

  if (!bdev_is_released (m->legs[leg].region.bdev)) /* else the user has just failed it */
    failure_log_add (m->failures, &failure);
}

/* Called with state_lock.  True if this leg is recovering and another tenth is done; *LEFT: chunks. */
static bool
has_progressed (struct dm_mirror *m, unsigned int leg, uint64_t *left)
{
  struct leg *l = &m->legs[leg];
  unsigned int tenths;

  if (l->state != DM_MIRROR_RECOVERING || l->to_copy == 0)
    return false;
  *left = dm_log_out_of_sync (m->log, leg);
  tenths = (l->to_copy - MIN (*left, l->to_copy)) * 10 / l->to_copy;
  if (tenths <= l->tenths || tenths == 10)
    return false;
  l->tenths = tenths;
  return true;
}

void
mirror_report_progress (struct dm_mirror *m)
{
  unsigned int tenths;
  uint64_t left;
  bool told;

  FOR_EACH_LEG (i, mirror_recovering (m)) {
    pthread_mutex_lock (&m->state_lock);
    told = has_progressed (m, i, &left);
    tenths = m->legs[i].tenths;
    pthread_mutex_unlock (&m->state_lock);
    if (told)
      mirror_tell (m, i, NOTICE_LEG_PROGRESS, " is being recovered: %u %% are done, %" PRIu64
                   " bytes are left", tenths * 10, left * dm_log_chunk (m->log) * DM_IO_SECTOR_SIZE);
  }
}

/*----------------------------------------------------------------------
 * All legs
 */

/* The log has the cause in other lines. */
void
mirror_report_refusal (struct dm_mirror *m)
{
  const char *why = mirror_why_refusing (m);
  bool before = __atomic_exchange_n (&m->told_refusal, why != NULL, __ATOMIC_RELAXED);

  if (before != (why != NULL))
    notice_tell (&m->options.sink, &(struct notice) {
      .kind = why != NULL ? NOTICE_WRITES_REFUSED : NOTICE_WRITES_RESUMED, .leg = -1,
      .message = why != NULL ? why : "writes are done again", .unlogged = true,
    });
}

void
mirror_report_health (struct dm_mirror *m)
{
  mirror_report_refusal (m);
  if (m->watcher.look != NULL)
    m->watcher.look (m->watcher.context);
}

void
mirror_report (struct dm_mirror *m, unsigned int leg, enum notice_kind kind, const char *fmt, ...)
{
  unsigned int in_sync = COUNT (mirror_in_sync (m));
  unsigned int unflushed = COUNT (mirror_in_sync (m) & mirror_unflushed (m));
  unsigned int partial =
    COUNT (__atomic_load_n (&m->partial, __ATOMIC_RELAXED));
  unsigned int num_legs = COUNT (mirror_all_legs (m));
  g_autofree char *what = NULL, *all = NULL;
  const char *meaning = "volume is degraded; writes since now are recorded";
  va_list args;

  va_start (args, fmt);
  what = g_strdup_vprintf (fmt, args);
  va_end (args);
  if (in_sync + partial < m->quorum)
    meaning = "these are fewer than quorum=, so writes are refused";
  else if (in_sync + partial - unflushed < m->quorum)
    meaning = "legs that may have lost writes do not count for quorum= until these have been "
      "written again";
  else if (in_sync == num_legs)
    meaning = "volume is fully mirrored";
  all = g_strdup_printf (" %s: %u of %u legs in sync; %s", what, in_sync, num_legs, meaning);
  tell (m, leg, kind, all);
  mirror_report_refusal (m);
}
