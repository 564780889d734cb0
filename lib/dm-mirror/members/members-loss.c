/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Every loss of writes is reported to each client that it concerns (F1), also across a takeover
 * (Q3).
 *
 * NBD cannot distinguish a client that returns from a new one.  So a majority log records the last
 * date at which a client may have been connected without knowing of a loss, and the next server
 * notifies all clients that connect soon after that date.  Only a process that is younger than that
 * server's term and its last loss is known to be new.
 */

#include <config.h>

#include <inttypes.h>

#include "dm-mirror/members/members-private.h"

/* While a client has not been notified, the date in the log is kept up to this far ahead. */
#define AHEAD_NSEC (6 * NSEC_PER_SEC)

#define LOST "writes that were not flushed may be lost"

/* Called with the lock. */
static void
record (struct dm_mirror *m)
{
  const uint64_t now = clock_date ();

  if (m->members->unnotified > 0 && dm_log_loss (m->log) < now + AHEAD_NSEC / 3)
    dm_log_set_loss (m->log, now + AHEAD_NSEC);
}

static bool
knows_new_clients (const struct dm_mirror *m)
{
  return m->has_majority && m->options.new_clients_after != 0 &&
         dm_log_features (m->log) & DM_LOG_NEW_CLIENTS;
}

/* Notifying one client must not hide the loss from another client that returns. */
void
members_announce_loss (struct dm_mirror *m)
{
  const struct notice lost = { NOTICE_WRITES_LOST, .leg = -1,
                               .unlogged = true, /* the cause is logged */
                               .message = LOST ": the next flush of each client fails" };

  STORE (m->members->losses, m->members->losses + 1);
  if (m->has_majority) {
    m->members->unnotified = m->members->clients;
    dm_log_set_loss (m->log, clock_date ());
    record (m);
  }
  if (knows_new_clients (m) || (m->has_majority && m->options.new_clients_after == 0)) {
    m->members->lost_at = clock_read (CLOCK_BOOTTIME);
    m->members->notify_until = clock_now () + m->options.reconnect_window;
  }
  notice_tell (&m->options.sink, &lost);
}

/* The checksums are put in doubt before the count grows, so no reader trusts a stale checksum. */
void
members_note_loss (struct dm_mirror *m)
{
  if (m->sums != NULL)
    dm_sum_doubt (m->sums);
  members_announce_loss (m);
}

/* A server that is cut off from its voters keeps its clients, for longer than the log can show.  So
 * a program on this host that is older than the loss at DATE gets the whole window from now on.
 * False if there can be none.
 */
static bool
notify_old_programs (struct dm_mirror *m, uint64_t date)
{
  const uint64_t now = clock_date (), age = now - MIN (date, now);
  const uint64_t uptime = clock_read (CLOCK_BOOTTIME);

  if (uptime <= age)
    return false;
  struct members *ms = members_lock_now (m);
  ms->old_before = uptime - age;
  ms->old_until = clock_now () + m->options.reconnect_window;
  members_unlock (m);
  return true;
}

void
members_inherit_loss (struct dm_mirror *m, bool is_new)
{
  if (!m->has_majority || m->options.read_only)
    return;
  if (is_new)
    dm_log_set_loss (m->log, dm_log_last_sign (m->log));
  dm_log_date_loss (m->log, clock_date ());

  const uint64_t date = dm_log_loss (m->log), now = clock_date ();
  const uint64_t window = m->options.reconnect_window;
  if (m->options.has_no_clients) {
    if (is_new || (date != 0 && now < date + window))
      dm_log_set_loss (m->log, DM_LOG_LOSS_PENDING);
    return;
  }
  if (date == 0 || window == 0)
    return;

  const uint64_t left = now < date + window ? MIN (date + window - now, window) : 0;
  const bool is_notified = (members_lock_now (m)->notify_until | m->members->old_until) != 0;
  if (left > 0)
    m->members->notify_until = clock_now () + left;
  members_unlock (m);

  const bool has_old_programs = is_new && notify_old_programs (m, date);

  if (!is_notified && left == 0 && has_old_programs)
    notice (&m->options.sink, NOTICE_WRITES_LOST, -1, NULL,
            "before this start " LOST ": the first flush fails for each program on this host that "
            "is older than the loss, and connects within %" PRIu64 " s (reconnect-window=)",
            window / NSEC_PER_SEC);
  else if (!is_notified && left > 0)
    notice (
      &m->options.sink, NOTICE_WRITES_LOST, -1, NULL,
      "before this start " LOST ": the first flush fails for each client that connects within "
      "%" PRIu64 " s (reconnect-window=)%s",
      left / NSEC_PER_SEC,
      knows_new_clients (m) ? ", unless it is a program on this host that starts from now on" : "");
}

/* Once all legs are in sync the log forgets this record, and members_kept_cache becomes empty. */
bool
members_adopt_cached_writes (struct dm_mirror *m, unsigned long in_sync)
{
  if (members_kept_cache (m) == 0 || in_sync == members_all (m) || LOAD (m->members->has_adopted) ||
      !dm_sum_is_on (m->sums) || dm_sum_was_kept (m->sums))
    return true;
  if (dm_log_overrule (m->log, 0, mirror_sectors (m)) < 0)
    return false;
  range_wait (m->ranges, 0,
              UINT64_MAX); /* a running comparison may still undo one, and reports it */
  STORE (m->members->has_adopted, true);
  return true;
}

void
members_record_loss (struct dm_mirror *m)
{
  members_lock_now (m);
  record (m);
  members_unlock (m);
}

bool
dm_mirror_asks_birth (struct dm_mirror *m)
{
  const struct members *ms = members_lock_now (m);
  const bool notifies = clock_now () < ms->notify_until || ms->losses_notified != ms->losses;
  const bool notifies_old = clock_now () < ms->old_until;

  members_unlock (m);
  return notifies_old || (notifies && knows_new_clients (m));
}

void
dm_mirror_client_init (struct dm_mirror *m, struct dm_mirror_client *client)
{
  dm_mirror_client_init_born (m, client, 0);
}

void
dm_mirror_client_init_born (struct dm_mirror *m, struct dm_mirror_client *client, uint64_t born)
{
  struct members *ms = members_lock_now (m);
  const bool is_new =
    knows_new_clients (m) && born > MAX (m->options.new_clients_after, ms->lost_at);
  const bool is_old = born != 0 && born < ms->old_before;
  const uint64_t until = MAX (ms->notify_until, is_old ? ms->old_until : 0);

  client->told = is_new ? ms->losses : clock_now () < until ? ms->losses - 1 : ms->losses_notified;
  ms->clients++;
  ms->unnotified += m->has_majority && client->told != ms->losses;
  record (m);
  members_unlock (m);
}

void
dm_mirror_client_end (struct dm_mirror *m, const struct dm_mirror_client *client)
{
  struct members *ms = members_lock_now (m);

  ms->clients--;
  ms->unnotified -= m->has_majority && client->told != ms->losses;
  members_unlock (m);
}

bool
members_report_loss (struct dm_mirror *m, struct dm_mirror_client *client)
{
  if (LOAD (client->told) == members_losses (m))
    return false;

  struct members *ms = members_lock_now (m);
  const bool is_news = client->told != ms->losses;
  STORE (client->told, ms->losses);
  ms->losses_notified = ms->losses;
  ms->unnotified -= m->has_majority && is_news;
  members_unlock (m);
  return is_news;
}
