/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Starts a volume.  The order of the steps ensures that a refused start changes nothing: find the
 * members; open the legs; open and read the existing copies of the log; and only when all of that
 * fits, create missing copies and write.  Leg servers learn the new term before the log is loaded,
 * since an old server could change the log until then.  But all checks that can use an unlocked
 * read of the log come before that (Q5).
 *
 * The start has one thread, but a step may ask several servers at once (fan-out.h).  Its last
 * steps are in start-mirror.c.
 */

#include <config.h>

#include <inttypes.h>
#include <string.h>

#include "base/clock.h"
#include "cluster/predecessor.h"
#include "devices/overwrite.h"
#include "dm-io/samples.h"
#include "dm-log/log-rivals.h"
#include "dm-log/log-unread.h"
#include "dm-log/record.h"
#include "volume/members/cluster.h"
#include "volume/registry.h"
#include "volume/run.h"
#include "volume/start-mirror.h"
#include "volume/volume.h"

static struct dm_log_rules
rules_of (const struct params *p)
{
  return (struct dm_log_rules){
    .voters = p->log_quorum == LOG_QUORUM_MAJORITY ? p->num_logs : 0,
    .may_change = p->log_quorum != LOG_QUORUM_NOT_SAID,
    .degraded = p->degraded || p->degraded_auto,
    .takeover = p->takeover,
    .is_new = p->init != INIT_NOT_SAID,
  };
}

static void
get_devices (const struct volume *v, struct claim_devices *d)
{
  d->num_copies = v->files != NULL ? log_files_get (v->files, false, d->copies) : 0;
  d->num_legs = 0;
  for (unsigned int i = 0; i < legs_count (v->legs); i++)
    if ((d->legs[d->num_legs] = legs_device (v->legs, i)->region.bdev) != NULL)
      d->num_legs++;
}

static bool
is_served (const struct findings *found, const struct term_report *report)
{
  const struct membership *last = found->members.plan != NULL ? found->members.plan->log : NULL;

  return log_rivals_may_serve (report, last != NULL ? log_rivals_least_term (&last->log.super) : 0);
}

/* Maintenance has no clients, so a start takes over from it unasked, if it can fence it (Q14). */
static bool
may_end_maintenance (const struct volume *v, const struct findings *found,
                     const struct claim_devices *d)
{
  const struct params *p = &v->params;
  bool is_in_use = false;

  if (p->maintenance || p->readonly || p->log_quorum != LOG_QUORUM_MAJORITY)
    return false;
  for (unsigned int i = 0; i < d->num_copies + d->num_legs; i++) {
    const struct block_device *bdev =
      i < d->num_copies ? d->copies[i].region.bdev : d->legs[i - d->num_copies];
    const struct term_report *server = bdev->leg_server;
    const bool is_used = is_served (found, server);

    if (bdev->late > 0 || (is_used && !term_is_maintenance (&server->term)))
      return false;
    is_in_use |= is_used;
  }
  return is_in_use;
}

static bool
choose_term (struct volume *v, struct findings *found, char **error)
{
  struct dm_log_rules rules = rules_of (&v->params);
  struct claim_devices devices;

  get_devices (v, &devices);
  rules.takeover |= may_end_maintenance (v, found, &devices);
  if (v->params.maintenance)
    claim_for_maintenance (v->claim);
  found->outlook = claim_look (v->claim, &rules, &devices, error);
  return found->outlook != NULL;
}

static bool
fence_if_dead (const struct volume *v, const struct findings *found, const struct claim_devices *d,
               char **error)
{
  const struct membership *last = found->members.plan->log;
  g_autofree char *stopped = last != NULL ? run_ended_owner (v, last->log.record) : NULL;
  const struct predecessor_rule rule = { v->params.dead_after, stopped, v->params.timeout };

  return claim_if_dead (v->claim, &rule, d, error);
}

static bool
take_term (struct volume *v, struct findings *found, char **error)
{
  struct claim_devices devices;

  get_devices (v, &devices);
  found->has_claimed = found->outlook->has_leg_servers;
  found->is_left_alone = v->params.only_if_dead && !fence_if_dead (v, found, &devices, error);
  if (found->is_left_alone || !claim_take (v->claim, &devices, error))
    return false;
  v->claimed_at = clock_read (CLOCK_BOOTTIME);
  apply_close_unclaimed (&found->members, v);
  return true;
}

/* True if a copy of the log is missing, and only the user's word says that these members are the
 * newest.
 */
static bool
may_be_older (const struct volume *v, const struct findings *found)
{
  const struct params *p = &v->params;
  g_autofree char *missing = dm_log_missing_copies (v->log);

  return missing != NULL && ((p->state != NULL && found->members.given.state.uuid == NULL) ||
                             (p->degraded && !p->degraded_auto));
}

/* A start for a guest's device takes over only the run of that device (G1). */
static bool
check_guest (const struct volume *v, const struct record *record, const struct term *last,
             char **error)
{
  AUTO_GUEST_RUN recorded = run_read_guest (record, last);
  const struct guest_device device = { v->guest, v->is_guest_incoming };

  return device.id == NULL || guest_may_use (&device, recorded.id) ||
         refuse (error, "this host has a guest's device, but " GUEST_OUTDATED
                        " since; 'dmioctl detach' removes the old one");
}

static bool
check_guest_before_claim (const struct volume *v, const struct findings *found, char **error)
{
  const struct membership *last = found->members.plan->log;

  return last == NULL || check_guest (v, last->log.record, &last->log.term, error);
}

/* The last server may have committed a new run until it was fenced. */
static bool
check_guest_after_claim (const struct volume *v, const struct term *last, char **error)
{
  g_autoptr (Record) record = dm_log_record (v->log);

  return check_guest (v, record, last, error);
}

/* The log has just been loaded or made. */
static bool
adopt_log (struct volume *v, const struct findings *found, char **error)
{
  const struct dm_log_rules rules = rules_of (&v->params);
  const struct membership *last = found->members.plan->log;
  const struct term loaded = dm_log_loaded_term (v->log);

  v->may_be_older = last != NULL && may_be_older (v, found);

  const struct term *continued = last != NULL && !v->may_be_older ? &loaded : NULL;

  if (!check_guest_after_claim (v, continued, error))
    return false;
  dm_log_set_sink (v->log, v->owner.notices);
  if (!dm_log_set_term (v->log, claim_term (v->claim), &rules, error))
    return false;
  v->registry = registry_new (v, &found->members);
  if (last != NULL)
    claim_succeed (v->claim, &last->log.term);
  if (!v->params.readonly)
    v->run = run_new (v, continued);
  return true;
}

/*----------------------------------------------------------------------
 * A new mirror
 */

/* No copy of a log was found.  Only the user knows if this is the first start, or if names are
 * wrong: init= says that it is the first.
 */
static bool
check_first_start (const struct volume *v, char **error)
{
  g_autofree char *copies = log_files_names (v->files);
  g_autoptr (GString) missing = g_string_new (NULL);

  for (unsigned int i = 0; i < legs_count (v->legs); i++)
    if (legs_device (v->legs, i)->region.bdev == NULL)
      g_string_append_printf (missing, "%sregion '%s'", missing->len > 0 ? ", " : "",
                              legs_device (v->legs, i)->spec->text);
  if (missing->len > 0)
    return refuse (error,
                   "%s: cannot be opened, and no copy of a log was found in %s: correct the names "
                   "that are wrong; a mirror that has been used needs a copy of its log, and a new "
                   "one all of its regions and init=",
                   missing->str, copies);
  return v->params.init != INIT_NOT_SAID ||
         refuse (error,
                 "this mirror has no log yet: say what the regions hold: init=clean if they are "
                 "alike, init=sync to copy the first over the others (or log=none for a mirror "
                 "that remembers no failed or interrupted write); if it has been used before, name "
                 "a copy of its log, as none was found in %s",
                 copies);
}

/* An image that is not raw is served as it is: a client may know its format. */
static bool
check_contents (const struct volume *v, struct findings *found, char **error)
{
  for (unsigned int i = 0; i < legs_count (v->legs); i++) {
    const struct device *d = legs_device (v->legs, i);
    g_autofree char *why = NULL;

    if (!is_copied_to (v, i) && !device_is_raw (d, &why))
      owner_error (&v->owner, "%s", why);
    if (is_copied_to (v, i) ?
          !overwrite_may_sync (legs_device (v->legs, 0), d, &found->lost[i], error) :
          !overwrite_is_unused (d, NULL, error))
      return false;
  }
  return true;
}

/* The size of the volume: all legs have that many whole blocks. */
static bool
choose_size (const struct volume *v, sector_t *sectors, char **error)
{
  const sector_t wanted = v->params.size / DM_IO_SECTOR_SIZE;
  sector_t smallest = UINT64_MAX, unit = 1;

  for (unsigned int i = 0; i < legs_count (v->legs); i++) {
    const struct device *leg = legs_device (v->legs, i);

    if (leg->region.count < wanted)
      return spec_refuse (error, leg->spec,
                          "has only %" PRIu64 " bytes; say a smaller size=, or name another",
                          leg->region.count * DM_IO_SECTOR_SIZE);
    smallest = MIN (smallest, wanted != 0 ? wanted : legs_usable_sectors (leg));
    unit = MAX (unit, dm_bdev_block_size (leg->region.bdev) / DM_IO_SECTOR_SIZE);
  }
  *sectors = smallest - smallest % unit;
  return *sectors > 0 ||
         refuse (
           error,
           "the volume would be smaller than one block; name larger regions, or a larger size=");
}

/* init=clean says that the regions are alike.  Compare some of their blocks all the same, since a
 * wrong name is easily given.
 */
static bool
check_alike (const struct volume *v, sector_t sectors, char **error)
{
  const struct device *first = legs_device (v->legs, 0);

  for (unsigned int i = 1; i < legs_count (v->legs); i++) {
    const struct device *other = legs_device (v->legs, i);
    sector_t at;
    const int r = samples_compare (&first->region, &other->region, sectors, NULL, &at);

    if (r < 0)
      return refuse (error, "init=clean: regions '%s' and '%s' cannot be compared: %s",
                     first->spec->text, other->spec->text, strerror (-r));
    if (r > 0)
      return refuse (error,
                     "init=clean: regions '%s' and '%s' are not alike: they differ in the block at "
                     "offset %" PRIu64 ", for one; correct the names, or say init=sync to copy the "
                     "first over the others",
                     first->spec->text, other->spec->text, at * DM_IO_SECTOR_SIZE);
  }
  return true;
}

/* Without chunk=, chunks are as large as the smallest location for the log needs them. */
static bool
choose_chunk (const struct volume *v, sector_t sectors, sector_t *chunk, char **error)
{
  const sector_t room = log_files_least_room (v->files), usual = dm_log_default_chunk (sectors);
  const uint64_t given = v->params.chunk;

  *chunk = given != 0 ? given / DM_IO_SECTOR_SIZE : usual;
  while (given == 0 && *chunk < DM_LOG_MAX_CHUNK && dm_log_least_sectors (sectors, *chunk) > room)
    *chunk *= 2;
  if (given == 0 && *chunk != usual)
    owner_message (&v->owner,
                   "the log has chunks of %" PRIu64 " bytes, so that it fits into a place of "
                   "%" PRIu64 " sectors",
                   *chunk * DM_IO_SECTOR_SIZE, room);
  if ((sectors - 1) / *chunk >= DM_LOG_MAX_CHUNKS)
    return refuse (error,
                   "the volume of %" PRIu64 " bytes would have more than %" PRIu64 " chunks of "
                   "%" PRIu64 " bytes; say chunk= with more",
                   sectors * DM_IO_SECTOR_SIZE, DM_LOG_MAX_CHUNKS, *chunk * DM_IO_SECTOR_SIZE);
  if (given != 0 && dm_log_least_sectors (sectors, *chunk) > room)
    owner_error (&v->owner,
                 "chunk=%" PRIu64 ": a place for the log is too small for so many chunks; leave "
                 "out chunk=, or say more",
                 given);
  return true;
}

static bool
describe_legs (const struct volume *v, struct dm_log_leg *legs, char **error)
{
  for (unsigned int i = 0; i < legs_count (v->legs); i++) {
    const struct dm_mirror_leg leg = legs_get (v->legs, i);
    int r;

    legs[i] = (struct dm_log_leg){
      .id = (char *)leg.id,
      .name = (char *)leg.label,
      .identity = (char *)leg.identity,
      .options = (char *)leg.options,
      .state = is_copied_to (v, i) ? DM_LOG_OUT_OF_SYNC : DM_LOG_IN_SYNC,
      .sectors = leg.region.count,
    };
    r = is_copied_to (v, i) ? 0 : bdev_stamp (leg.region.bdev, &legs[i].stamp);
    if (r != 0)
      return refuse (error, "region '%s': cannot be flushed: %s", leg.name, strerror (-r));
  }
  return true;
}

static bool
make_log (struct volume *v, struct findings *found, char **error)
{
  struct dm_log_copy copies[DM_IO_MAX_REGIONS];
  struct dm_log_leg legs[DM_IO_MAX_REGIONS];
  sector_t sectors = 0, chunk;
  unsigned int n;

  if (v->owner.is_dry_run && !check_first_start (v, error))
    return false;
  if (v->params.readonly)
    return refuse (error, "readonly=yes: no copy of a log was found; name one with log=, or say "
                          "log=none to read regions that are known to be alike");
  if (!check_first_start (v, error) || !check_contents (v, found, error) ||
      !choose_size (v, &sectors, error))
    return false;
  if ((v->params.init == INIT_CLEAN && !check_alike (v, sectors, error)) ||
      !choose_chunk (v, sectors, &chunk, error) || !take_term (v, found, error) ||
      !describe_legs (v, legs, error) ||
      !log_files_create (v->files, dm_log_least_sectors (sectors, chunk),
                         dm_log_new_copy_sectors (sectors, chunk), error))
    return false;
  n = log_files_get (v->files, false, copies);
  n += log_files_get (v->files, true, copies + n);

  g_autoptr (Record) record = record_new ();

  params_first_record (&v->params, false, record);
  if (v->owner.fills)
    record_add (record, RECORD_CREATE, RECORD_CREATE_BEGUN);

  g_autofree char *text = record_format (record);
  v->log = dm_log_new (found->outlook->has_leg_servers ? found->outlook->uuid : NULL, text, n,
                       copies, sectors, chunk, legs_count (v->legs), legs, error);
  if (v->log == NULL)
    return false;
  if (!found->outlook->has_leg_servers)
    claim_set_mirror (v->claim, dm_log_uuid (v->log));
  return adopt_log (v, found, error);
}

/*----------------------------------------------------------------------
 * A mirror that has a log
 */

static bool
check_params (const struct volume *v, const char *first_copy, const char *uuid, sector_t sectors,
              char **error)
{
  const uint64_t chunk = sectors * DM_IO_SECTOR_SIZE;

  if (v->params.volume != NULL && strcmp (v->params.volume, uuid) != 0)
    return refuse (error, "volume=%s: %s is the log of mirror %s; correct one of them",
                   v->params.volume, first_copy, uuid);
  if (v->params.init != INIT_NOT_SAID)
    return refuse (error,
                   "init=: the mirror has a log already (%s, mirror %s); leave out init= to start "
                   "it.  To make a new mirror of its regions, first " DM_LOG_SET_ASIDE,
                   first_copy, uuid);
  return v->params.chunk == 0 || v->params.chunk == chunk ||
         refuse (error,
                 "chunk=%" PRIu64 ": the log has chunks of %" PRIu64 " bytes, which cannot be "
                 "changed; leave out chunk=",
                 v->params.chunk, chunk);
}

/* Create the missing copies, and add them to the log.  For existing copies only the size is checked
 * here: dm_log_load has reported any other fault.
 */
static bool
add_copies (struct volume *v, char **error)
{
  struct dm_log_copy copies[DM_IO_MAX_REGIONS];
  sector_t least, whole;

  if (v->params.readonly)
    return true;
  log_files_catch_up (v->files, v->log);
  dm_log_copy_sizes (v->log, &least, &whole);
  if (!log_files_create (v->files, least, whole, error))
    return false;
  for (unsigned int i = 0, n = log_files_get (v->files, true, copies); i < n; i++)
    dm_log_add_copy (v->log, &copies[i]);
  return true;
}

/* True if the machines with the log were away when the plan was made, and are back. */
static bool
has_planned_without_log (const struct findings *found)
{
  const struct dm_log_outlook *o = found->outlook;

  return o != NULL && o->has_leg_servers && o->copy != NULL && found->members.plan->log == NULL;
}

static bool
precheck (struct volume *v, const struct findings *found, char **error)
{
  const struct dm_log_outlook *o = found->outlook;

  if (!o->has_leg_servers)
    return true;
  if (!check_params (v, o->copy, o->uuid_string, o->chunk, error))
    return false;
  /* With init= the plan has no log either, but that has just been refused. */
  if (has_planned_without_log (found))
    return refuse (error, "no copy of the log could be read when the start began; try again");
  return check_guest_before_claim (v, found, error) && apply_precheck (&found->members, v, error) &&
         cluster_check_rescue (v, o->uuid_string, error);
}

/* The plan has checked the state file against the newest copy, which may have gone since. */
static bool
lacks_newest_copy (struct volume *v, const struct application *a)
{
  const struct dm_log_progress now = dm_log_progress (v->log), *last = &a->given.state.progress;
  const struct membership *planned = a->plan->log;

  if (planned != NULL && now.epoch == planned->log.epoch && now.sequence >= planned->log.sequence)
    return false;
  return now.sequence + 1 < last->sequence ||
         (last->sequence != 0 && now.epoch != last->epoch &&
          (a->plan->log == NULL || now.epoch != a->plan->log->log.epoch) &&
          now.generation <= last->generation);
}

static bool
open_log (struct volume *v, struct findings *found, char **error)
{
  struct dm_log_copy copies[DM_IO_MAX_REGIONS];
  unsigned int n;

  /* A mirror that has checksums already is started also if their files are missing. */
  if (v->params.integrity == INTEGRITY_ON && !v->params.readonly &&
      !log_files_check_sums (v->files, error))
    return refuse (error, "integrity=on: %s, or say log=FILE, too", *error);
  if (!choose_term (v, found, error))
    return false;
  const bool has_log = found->outlook->copy != NULL;
  if (has_log && (!precheck (v, found, error) || !take_term (v, found, error)))
    return false;
  if (!log_files_check (
        v->files,
        has_log && found->outlook->may_omit && v->params.log_quorum == LOG_QUORUM_MAJORITY, error))
    return false;
  n = log_files_get (v->files, false, copies);
  if (v->params.readonly &&
      (v->reader = reader_new (&v->owner, v->claim, n, copies, error)) == NULL)
    return false;
  v->log = n > 0 ? dm_log_load (n, copies, error) : NULL;
  found->loaded = v->log != NULL;
  if (*error == NULL && found->loaded != has_log)
    return refuse (
      error,
      "the log has changed while it was read, as if another server had just started; try again");
  if (!found->loaded)
    return *error == NULL && make_log (v, found, error);
  if (v->params.degraded_auto && lacks_newest_copy (v, &found->members))
    return refuse (error,
                   "a member has gone during the start, and state=%s shows that the others are "
                   "outdated; bring it back, and try again",
                   v->params.state);
  if (!log_check_record (v->log,
                         (v->params.readonly && !v->owner.is_dry_run) ||
                           (v->params.degraded && !v->params.degraded_auto),
                         error))
    return false;
  if (!found->members.plan->is_copy)
    log_files_expect_disks (v->files, v->log);
  return check_params (v, copies[0].name, dm_log_uuid (v->log), dm_log_chunk (v->log), error) &&
         adopt_log (v, found, error) &&
         legs_adopt (v->legs, found->members.plan, found->members.seen, v->log, error) &&
         add_copies (v, error);
}

/*----------------------------------------------------------------------
 * The start
 */

static bool
open_members (struct volume *v, struct findings *found, char **error)
{
  const struct params *p = &v->params;

  if (!apply_open (&found->members, v, error))
    return false;
  if (!p->log_none)
    return open_log (v, found, error);
  return no_log_is_allowed (found->members.seen, p->regions, p->num_regions, &v->owner, error) &&
         choose_term (v, found, error) && take_term (v, found, error);
}

/* After a power cut, the connections of this host's last server seem open for a while.  And
 * maintenance ends by itself.  The next try of systemd would lack takeover=if-dead, and so take
 * from a server that only restarts; that of dmioctl, for maintenance, has it.
 */
static bool
may_start_later (struct volume *v, const struct findings *found)
{
  struct claim_devices d;
  bool is_held_up = false;

  if (v->files == NULL || !v->params.retry)
    return false;
  if (v->params.only_if_dead)
    return v->params.maintenance && found->is_left_alone;
  get_devices (v, &d);
  for (unsigned int i = 0; i < d.num_copies; i++) {
    const struct term_report *server = d.copies[i].region.bdev->leg_server;

    if (!is_served (found, server) || !bdev_is_unclaimed (d.copies[i].region.bdev))
      continue;
    if (!term_is_of_host (&server->term, g_get_host_name ()) &&
        !term_is_maintenance (&server->term))
      return false;
    is_held_up = true;
  }
  return is_held_up || d.num_legs < legs_count (v->legs) ||
         log_files_unopened (v->files, NULL, false) > 0;
}

/* A second claim could end a rival that has won the first (Q5).  A device that hangs stays locked
 * (P2).
 */
static bool
has_lost_a_copy (const struct volume *v, const struct findings *found)
{
  struct dm_log_copy copies[DM_IO_MAX_REGIONS];
  const unsigned int n = v->files != NULL ? log_files_get (v->files, false, copies) : 0;
  bool has_lost = has_planned_without_log (found);

  if (found->has_claimed || v->params.init != INIT_NOT_SAID)
    return false;
  FOR_EACH_DEVICE (struct device, d, v->devices, DEVICE_LEG)
    if (d->region.bdev != NULL && bdev_is_given_up (d->region.bdev))
      return false;
  for (unsigned int i = 0; i < n; i++) {
    if (bdev_is_given_up (copies[i].region.bdev))
      return false;
    has_lost |= bdev_is_away (copies[i].region.bdev) ||
                bdev_place (bdev_whole (copies[i].region.bdev)) == BDEV_PULLED;
  }
  return has_lost;
}

bool
start_volume (struct volume *v, bool *has_lost_copy, char **error)
{
  struct findings found = { .loaded = false };
  const bool ok = open_members (v, &found, error) && start_make_mirror (v, &found, error);

  if (ok)
    start_finish (v, &found);
  else {
    claim_abandon (v->claim);
    v->may_start_later = may_start_later (v, &found);
    *has_lost_copy = has_lost_a_copy (v, &found);
  }
  apply_end (&found.members, v, ok);
  for (unsigned int i = 0; i < DM_IO_MAX_REGIONS; i++)
    g_free (found.lost[i]);
  return ok || params_source_locate (v->source, error);
}
