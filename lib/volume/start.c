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
 * The start has one thread; jobs of the mirror call its callbacks later.
 */

#include <config.h>

#include <inttypes.h>
#include <string.h>

#include "assemble/judge.h"
#include "backup/tracker.h"
#include "base/clock.h"
#include "cluster/predecessor.h"
#include "config/record.h"
#include "devices/overwrite.h"
#include "dm-io/samples.h"
#include "dm-log/log-rivals.h"
#include "dm-log/log-unread.h"
#include "inspect/mounted.h"
#include "volume/members/cluster.h"
#include "volume/members/returns.h"
#include "volume/members/spares.h"
#include "volume/registry.h"
#include "volume/run.h"
#include "volume/volume-private.h"
#include "volume/volume.h"

/* What the start has seen; that is reported only if it succeeds. */
struct findings {
  struct application members;
  const struct dm_log_outlook *outlook;
  bool loaded;                   /* the log was there before */
  bool is_left_alone;            /* by takeover=if-dead */
  char *lost[DM_IO_MAX_REGIONS]; /* what init=sync overwrites in each region, or NULL */
};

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

/* The log has just been loaded or made. */
static bool
adopt_log (struct volume *v, const struct findings *found, char **error)
{
  const struct dm_log_rules rules = rules_of (&v->params);

  dm_log_set_sink (v->log, v->owner.notices);
  if (!dm_log_set_term (v->log, claim_term (v->claim), &rules, error))
    return false;
  v->registry = registry_new (v, &found->members);

  const struct membership *last = found->members.plan->log;

  if (last != NULL)
    claim_succeed (v->claim, &last->log.term);
  if (!v->params.readonly)
    v->run = run_new (v, last != NULL && !may_be_older (v, found) ? &last->log.term : NULL);
  return true;
}

/*----------------------------------------------------------------------
 * A new mirror
 */

/* Does init=sync overwrite region I? */
static bool
is_copied_to (const struct volume *v, unsigned int i)
{
  return v->params.init == INIT_SYNC && i > 0;
}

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

  g_autofree char *record = params_first_record (&v->params, false);

  if (v->owner.fills)
    record_add (&record, RECORD_CREATE, RECORD_CREATE_BEGUN);
  v->log = dm_log_new (found->outlook->has_leg_servers ? found->outlook->uuid : NULL, record, n,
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

static bool
precheck (struct volume *v, const struct findings *found, char **error)
{
  const struct dm_log_outlook *o = found->outlook;

  return !o->has_leg_servers || (check_params (v, o->copy, o->uuid_string, o->chunk, error) &&
                                 apply_precheck (&found->members, v, error) &&
                                 cluster_check_rescue (v, o->uuid_string, error));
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
  if (!log_check_record (
        v->log, v->params.readonly || (v->params.degraded && !v->params.degraded_auto), error))
    return false;
  if (!found->members.plan->is_copy)
    log_files_expect_disks (v->files, v->log);
  return check_params (v, copies[0].name, dm_log_uuid (v->log), dm_log_chunk (v->log), error) &&
         adopt_log (v, found, error) &&
         legs_adopt (v->legs, found->members.plan, found->members.seen, v->log, error) &&
         add_copies (v, error);
}

/*----------------------------------------------------------------------
 * The mirror, and its callbacks: see struct dm_mirror_options
 */

static void
track_write (void *context, sector_t sector, sector_t count, bool begins)
{
  (begins ? trackers_begin_write : trackers_end_write) (((struct volume *)context)->trackers,
                                                        sector, count);
}

static bool
is_superseded (void *context)
{
  return claim_is_lost (((struct volume *)context)->claim);
}

static bool
pause_request (void *context)
{
  const struct volume_owner *owner = &((struct volume *)context)->owner;

  return owner->pause (owner->context);
}

static void
admit (void *context, const char *id, const struct io_region *region,
       const struct io_region *source, struct dm_mirror_admission *admission)
{
  struct volume *v = context;
  AUTO_SPEC *spec = legs_find_spec (v->legs, id);
  g_autofree char *idle = NULL;

  admission->in_use = spec != NULL ? mounted_how (spec, region->count, &idle) : NULL;
  if (admission->in_use != NULL)
    return;
  admission->copies = volume_open_copies (v, id, &admission->no_copy);
  if (admission->no_copy != NULL)
    return;
  if (admission->copies == -ESTALE) /* unlike a copy that is away, it is waited for without end */
    *admission = (struct dm_mirror_admission){
      .verdict.kind = DM_MIRROR_FOREIGN,
      .reason = "a log that has not been read is in the place of a log= file, and may show it to "
                "be newer; if this lasts, restart the server",
    };
  else if (!legs_catch_up (v->legs, id, &admission->reason, &admission->foreign))
    admission->verdict.kind = DM_MIRROR_FOREIGN;
  else
    legs_admit (v->legs, id, region, source, admission);
  if (g_strcmp0 (admission->verdict.why, JUDGE_LOG_UNREAD) == 0)
    admission->reason = JUDGE_LOG_UNREAD ": see the log of the server";
}

/* The leg has passed its checks, so a sidecar that is missing or cut short can be made. */
static void
before_recovery (void *context, const char *id, const struct io_region *region,
                 const struct io_region *source)
{
  struct volume *v = context;

  if (legs_is_announced (v->legs, id))
    log_erase_unreadable (v->log, id);
  legs_before_recovery (v->legs, id, region, source);
  log_files_heal_sidecar (v->files, id);
  registry_update (v->registry);
}

static unsigned long
find_labelled (const struct volume *v)
{
  struct dm_log_leg leg;
  unsigned long slots = 0;

  for (unsigned int i = 0; dm_log_next_leg (v->log, &i, &leg); i++)
    slots |= identity_parse (leg.identity).kind == IDENTITY_LABEL ? 1UL << i : 0;
  return v->in_sidecars || v->params.label_disks ? slots : 0;
}

static bool
make_mirror (struct volume *v, const struct findings *found, char **error)
{
  const struct params *p = &v->params;
  struct dm_mirror_leg legs[DM_IO_MAX_REGIONS];
  struct dm_mirror_options options = {
    .policy = p->read,
    .slow = p->slow,
    .track_write = track_write,
    .log = v->log,
    .degraded = p->degraded || p->degraded_auto,
    .log_is_last =
      v->log != NULL && dm_log_progress (v->log).epoch == found->members.given.state.progress.epoch,
    .larger = p->grow,
    .read_only = p->readonly,
    .has_no_clients = p->maintenance,
    .quorum = p->quorum,
    .resync_rate = p->resync_rate,
    .reconnect_window =
      p->has_reconnect_window ? p->reconnect_window : VOLUME_RECONNECT_WINDOW_NSEC,
    .new_clients_after = p->has_reconnect_window ? 0 : v->claimed_at,
    .pause = v->owner.pause != NULL && !p->readonly ? pause_request : NULL,
    .admit = admit,
    .before_recovery = before_recovery,
    .keeps_replaced = true,
    .is_superseded = is_superseded,
    .context = v,
    .sink = v->reader != NULL ? reader_sink (v->reader) : v->owner.notices,
    .scheduler = v->scheduler,
  };

  if (v->log != NULL) {
    v->sums = options.sums = log_files_attach (
      v->files, v->log, p->integrity_cache ? p->integrity_cache : dm_sum_default_cache ());
    quorum_follow_record (v);
    options.labelled = find_labelled (v);
    options.is_thick = legs_are_thick (v->log);
    options.block_size = registry_note_members (v->registry);
    options.integrity = (p->integrity == INTEGRITY_ON && !p->readonly) ||
                        (p->integrity != INTEGRITY_OFF && dm_log_sums (v->log) != 0);
  }
  for (unsigned int i = 0; i < legs_count (v->legs); i++) {
    legs[i] = legs_get (v->legs, i);
    legs[i].is_new = is_copied_to (v, i);
  }
  v->mirror = dm_mirror_new (legs_count (v->legs), legs, &options, error);
  if (v->mirror != NULL && v->log != NULL)
    v->closing = closing_new (v->mirror, v->log, v->sums, &v->owner);
  legs_attach (v->legs, v->log, v->mirror, v->closing);
  return v->mirror != NULL;
}

/*----------------------------------------------------------------------
 * The mirror has started, and has reported the states of its legs
 */

/* Warn if a part of region I is not used, or if it is read-only. */
static void
report_region (const struct volume *v, unsigned int i)
{
  const struct dm_mirror_leg leg = legs_get (v->legs, i);
  const sector_t size = dm_mirror_sectors (v->mirror);
  const unsigned int number =
    v->log == NULL ? i : dm_mirror_leg_number (v->mirror, dm_mirror_find_leg (v->mirror, leg.id));

  if (leg.region.count > size && !leg.region.bdev->endless &&
      legs_usable_sectors (legs_device (v->legs, i)) == leg.region.count)
    owner_message (&v->owner,
                   "region %u (%s) is larger than the volume, which has %" PRIu64 " bytes in whole "
                   "blocks of %u; the rest of the region is not used",
                   number, leg.name, size * DM_IO_SECTOR_SIZE, dm_mirror_block_size (v->mirror));
  if (leg.region.bdev->read_only && !dm_mirror_read_only (v->mirror))
    owner_error (&v->owner, "region %u (%s) is read-only: every write to the volume will fail",
                 number, leg.name);
}

static void
report_loaded_log (const struct volume *v)
{
  struct dm_log_copy copies[DM_IO_MAX_REGIONS];
  struct dm_mirror_status status;

  for (unsigned int i = 0, n = log_files_get (v->files, true, copies); i < n; i++)
    owner_message (
      &v->owner,
      "log copy '%s': did not exist or was cut short, and was made from the other copies",
      copies[i].name);
  dm_mirror_get_status (v->mirror, &status);
  if (status.to_reconcile > 0)
    owner_message (&v->owner,
                   "%s%" PRIu64 " of %" PRIu64 " bytes may differ between the legs and are %s",
                   dm_log_ended_in_order (v->log) ? "" : "the last server did not end in order: ",
                   status.to_reconcile, status.size,
                   v->params.readonly ? "compared when they are read" : "made equal now");
  dm_mirror_status_clear (&status);
}

static void
log_has_changed (void *context)
{
  struct volume *v = context;

  registry_wake (v->registry);
  spares_wake (v->spares);
  returns_wake (v->returns);
  closing_wake (v->closing);
}

/* An idle log does not change when it loses a witness. */
static void
wake_spares (struct volume *v)
{
  spares_wake (v->spares);
}

static void
follow_log (struct volume *v)
{
  v->spares = spares_new (v, volume_use_spare);
  v->returns = returns_new (v, volume_remove_replaced);
  v->cluster = cluster_new (v, wake_spares);
  dm_log_listen (v->log, log_has_changed, v);
  registry_report_to (v->registry, v->mirror);
  registry_update (v->registry);
}

/* A disk that has grown has an outdated partition table. */
static bool
has_larger_disk (const struct volume *v, const struct plan *plan)
{
  FOR_EACH_PLANNED (leg, plan->legs) {
    g_autofree char *id = spec_id (leg->spec);
    AUTO_HELD *d =
      plan->log != NULL && leg->slot >= 0 ? devices_hold_id (v->devices, DEVICE_LEG, id) : NULL;

    if (d != NULL && d->region.count > plan->log->log.legs[leg->slot].sectors)
      return true;
  }
  return false;
}

/* If the volume cannot grow it is served as it is. */
static void
change_files (struct volume *v, const struct findings *found)
{
  g_autofree char *why = NULL;

  if (v->files != NULL) {
    log_files_remove_orphans (v->files, NULL);
    follow_log (v);
  }
  if (v->params.integrity == INTEGRITY_OFF)
    log_files_remove_sums (v->files);
  if (dm_sum_is_on (v->sums))
    log_files_report_no_sums (v->files, NULL);
  if (v->params.grow && found->loaded &&
      !legs_grow (v->legs, 0, log_files_make_room, v->files, NULL, &why))
    owner_error (&v->owner, "grow=yes: %s", why);
  if (has_larger_disk (v, found->members.plan))
    labels_verify (v->labels, true);
}

static void
finish (struct volume *v, const struct findings *found)
{
  if (v->log != NULL) {
    v->labels = labels_new (v->mirror, v->log, v->devices, &v->owner);
    if (!v->params.readonly)
      log_files_close_read_only (v->files);
    log_files_follow_voters (v->files);
    log_files_unopened (v->files, v->mirror, false);
  }
  if (!v->params.readonly)
    change_files (v, found);
  else if (v->log != NULL && !v->owner.is_reader)
    owner_message (&v->owner,
                   "readonly=yes: nothing is written; upgrades and repairs are made only "
                   "in memory, and no region is recovered");
  for (unsigned int i = 0; i < legs_count (v->legs); i++) {
    overwrite_report (&v->owner, NULL, legs_device (v->legs, i)->spec, found->lost[i]);
    if (legs_device (v->legs, i)->region.bdev != NULL)
      report_region (v, i);
  }
  if (found->loaded)
    report_loaded_log (v);
  if (v->log != NULL && dm_log_voters (v->log) != 0 && dm_log_quorum (v->log) == 1 &&
      !v->params.readonly)
    owner_message (&v->owner, VOLUME_QUORUM_OF_ONE);
  for (unsigned int i = 0;
       v->log != NULL && !v->params.readonly && i < dm_mirror_num_legs (v->mirror); i++)
    quorum_remark_on_leg (v, i, NULL);
}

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

bool
volume_assemble (struct volume *v, char **error)
{
  struct findings found = { .loaded = false };
  const bool ok = open_members (v, &found, error) && make_mirror (v, &found, error);

  if (ok)
    finish (v, &found);
  else {
    claim_abandon (v->claim);
    v->may_start_later = may_start_later (v, &found);
  }
  apply_end (&found.members, v, ok);
  for (unsigned int i = 0; i < DM_IO_MAX_REGIONS; i++)
    g_free (found.lost[i]);
  return ok || params_source_locate (v->source, error);
}
