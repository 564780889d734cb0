/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Which legs count for the quorum of a majority log, and which commands leave enough of them (Q10).
 *
 * The log records the rule before the first leg that may not be on a leg server is added.  A volume
 * that had such a leg before goes on counting it.
 */

#include <config.h>

#include <inttypes.h>

#include "dm-log/record.h"
#include "volume/registry.h"
#include "volume/volume-private.h"

static bool
is_on_leg_server (const char *text)
{
  const struct identity identity = identity_parse (text);

  return identity_is_replica (&identity);
}

static unsigned long
find_legs (const struct volume *v, bool on_leg_servers)
{
  struct dm_log_leg leg;
  unsigned long slots = 0;

  for (unsigned int i = 0; dm_log_next_leg (v->log, &i, &leg); i++)
    slots |= is_on_leg_server (leg.identity) == on_leg_servers ? 1UL << i : 0;
  return slots;
}

void
quorum_follow_record (struct volume *v)
{
  g_autoptr (Record) record = dm_log_record (v->log);

  if (dm_log_voters (v->log) != 0 && record_has (record, RECORD_COUNTED, RECORD_COUNTED_SERVERS))
    dm_log_count_only (v->log, is_on_leg_server);
}

bool
quorum_expect_stranger (struct volume *v, char **error)
{
  if (dm_log_voters (v->log) == 0 || find_legs (v, false) != 0)
    return true;

  struct record *record = registry_begin (v->registry);

  record_set (record, RECORD_COUNTED, RECORD_COUNTED_SERVERS);

  const bool ok = registry_end (v->registry, record, error);

  quorum_follow_record (v);
  return ok;
}

void
quorum_remark_on_leg (struct volume *v, unsigned int slot, struct command_context *cmd)
{
  if (dm_log_voters (v->log) == 0 || find_legs (v, true) == 0 ||
      !(find_legs (v, false) & 1UL << slot))
    return;

  const char *id = dm_mirror_leg_id (v->mirror, slot);
  AUTO_HELD *d = devices_hold_id (v->devices, DEVICE_LEG, id);
  const bool is_unfenced = d != NULL && bdev_reach (d->region.bdev) == BDEV_UNFENCED;

  remark (&v->owner, cmd, G_LOG_LEVEL_MESSAGE,
          "region '%s' is not on a leg server, so %s; 'dmioctl replace' with the address of a "
          "machine mends that",
          id,
          is_unfenced ? "no other host can take over" :
          dm_log_counted (v->log, 1UL << slot) == 0 ?
                        "other hosts cannot use it, and it does not count for the quorum" :
                        "a host that takes over may lack writes that it has acknowledged");
}

static uint64_t
quorum_in (const struct record *record)
{
  return record_number (record, RECORD_QUORUM, 0);
}

/* With a majority log, writes wait for legs that do not answer; else a start can do without. */
static unsigned int
count_answering (struct volume *v, unsigned long legs)
{
  if (dm_log_voters (v->log) != 0)
    legs &= dm_mirror_get_slots (v->mirror).answering;
  return dm_log_count_lasting (v->log, legs);
}

static bool
leaves_recorded (struct volume *v, unsigned int slot, unsigned int left, char **error)
{
  g_autoptr (Record) record = dm_log_record (v->log);

  return left == 0 || quorum_in (record) <= left ||
         refuse (error,
                 "region '%s' is needed for quorum=%" PRIu64 ", which the log has recorded; use "
                 "'dmioctl replace', or first 'dmioctl set quorum=%u'",
                 dm_mirror_leg_id (v->mirror, slot), quorum_in (record), left);
}

bool
quorum_may_fail (struct volume *v, unsigned int slot, char **error)
{
  const unsigned int left = count_answering (v, ~(1UL << slot));

  return left >= count_answering (v, ~0UL) || dm_log_voters (v->log) == 0 ||
         leaves_recorded (v, slot, left, error);
}

bool
quorum_may_remove (struct volume *v, unsigned int slot, char **error)
{
  const struct dm_mirror_slots s = dm_mirror_get_slots (v->mirror);
  const unsigned long gone = 1UL << slot,
                      working = dm_log_counted (v->log, s.in_sync & s.answering);
  const bool is_needed = dm_log_voters (v->log) != 0 && working & gone &&
                         dm_log_count_lasting (v->log, working & ~gone) < dm_log_quorum (v->log);

  if (is_needed || !dm_log_can_spare (v->log, slot))
    return refuse (error,
                   "region '%s' is needed for quorum=%u; use 'dmioctl replace', or bring another "
                   "leg into sync first",
                   dm_mirror_leg_id (v->mirror, slot), dm_log_quorum (v->log));
  return leaves_recorded (v, slot, dm_log_count_lasting (v->log, ~gone), error) &&
         quorum_may_fail (v, slot, error);
}

bool
quorum_may_record (struct volume *v, const struct record *record, char **error)
{
  const uint64_t quorum = quorum_in (record);
  const unsigned int all = dm_log_count_lasting (v->log, ~0UL),
                     answering = count_answering (v, ~0UL);

  if (quorum > all)
    return refuse (error, "quorum=%" PRIu64 ": there are only %u legs%s, so no write could succeed",
                   quorum, all, dm_log_counted (v->log, ~0UL) != ~0UL ? " on leg servers" : "");
  return quorum <= MAX (answering, dm_log_quorum (v->log)) ||
         refuse (error,
                 "quorum=%" PRIu64 ": only %u legs answer, so the next server could not write; "
                 "bring the others back first",
                 quorum, answering);
}
