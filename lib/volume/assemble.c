/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Starts a mirror.  The order of the steps sees to it that a start that is refused
 * changes nothing: open the regions; open and read the copies of the log that
 * exist; and only when all of that fits, create missing copies and write.  Only leg servers learn
 * the new term before the log is read, as an old server could change it until then.
 *
 * legs_begin and copies_begin connect to all NBD servers at the same time.  Their
 * results are then waited for in the order of the command line.
 *
 * Threads: the start has only one.  Threads of the mirror call reopen, unopen,
 * open_copies and find_copies later.
 */

#include <config.h>

#include <errno.h>
#include <inttypes.h>
#include <string.h>

#include <glib.h>

#include "volume/remarks.h"
#include "base/worker.h"
#include "block-device/block-device.h"
#include "dm-io/samples.h"
#include "volume/copies.h"
#include "volume/legs-known.h"
#include "volume/sum-files.h"
#include "volume/claim.h"
#include "volume/volume-private.h"
#include "volume/volume.h"

/* Report ERROR, a message of the library, and free it.  Returns false. */
static bool
failed (char *error)
{
  report_error ("%s", error);
  g_free (error);
  return false;
}

static struct dm_log_rules
rules_of (const struct params *p)
{
  return (struct dm_log_rules){
    .voters = p->log_quorum == LOG_QUORUM_MAJORITY ? p->num_logs : 0,
    .may_change = p->log_quorum != LOG_QUORUM_NOT_SAID,
    .degraded = p->degraded,
    .takeover = p->takeover,
    .is_new = p->init != INIT_NOT_SAID,
  };
}

static bool
record_term (const struct volume *a)
{
  const struct dm_log_rules rules = rules_of (&a->params);
  char *error = NULL;

  return dm_log_set_term (a->log, claim_term (a->claim), &rules, &error) || failed (error);
}

static bool
take_term (const struct volume *a, unsigned int num_copies, const struct dm_log_copy *copies)
{
  struct block_device *legs[DM_IO_MAX_REGIONS];
  const struct dm_log_rules rules = rules_of (&a->params);
  unsigned int n = 0, i;
  char *error = NULL;

  for (i = 0; i < legs_count (a->legs); i++)
    if (legs_get (a->legs, i).region.bdev != NULL)
      legs[n++] = legs_get (a->legs, i).region.bdev;
  return claim_take (a->claim, &rules, num_copies, copies, n, legs, &error) || failed (error);
}

/*----------------------------------------------------------------------
 * A new mirror
 */

/* Does init=sync overwrite region I? */
static bool
is_copied_to (const struct volume *a, unsigned int i)
{
  return a->params.init == INIT_SYNC && i > 0;
}

/* The size of the volume: all legs are open, and have that many whole blocks. */
static sector_t
smallest_leg (const struct legs *legs)
{
  sector_t smallest = UINT64_MAX;
  unsigned int i, unit = DM_IO_SECTOR_SIZE;

  for (i = 0; i < legs_count (legs); i++) {
    struct io_region region = legs_get (legs, i).region;

    smallest = MIN (smallest, region.count);
    unit = MAX (unit, dm_bdev_block_size (region.bdev));
  }
  return smallest - smallest % (unit / DM_IO_SECTOR_SIZE);
}

static bool
describe_leg (const struct volume *a, unsigned int i, struct dm_log_leg *leg)
{
  struct dm_mirror_leg given = legs_get (a->legs, i);
  int r = 0;

  *leg = (struct dm_log_leg){
    .id = (char *)given.id,
    .name = (char *)given.label,
    .identity = (char *)given.identity,
    .state = is_copied_to (a, i) ? DM_LOG_OUT_OF_SYNC : DM_LOG_IN_SYNC,
    .sectors = given.region.count,
  };
  if (leg->state == DM_LOG_IN_SYNC)
    r = bdev_stamp (given.region.bdev, &leg->stamp);
  if (r == 0)
    return true;
  report_error ("region '%s': cannot be flushed: %s", given.name, strerror (-r));
  return false;
}

static bool
new_log (struct volume *a, sector_t volume, sector_t chunk)
{
  struct dm_log_copy copies[DM_IO_MAX_REGIONS];
  struct dm_log_leg legs[DM_IO_MAX_REGIONS];
  unsigned int i, n;
  char *error;

  for (i = 0; i < legs_count (a->legs); i++)
    if (!describe_leg (a, i, &legs[i]))
      return false;
  if (!copies_create (a->copies, dm_log_least_sectors (volume, chunk),
                      dm_log_new_copy_sectors (volume, chunk), COPIES_NEED_ALL))
    return false;
  n = copies_get (a->copies, copies);
  a->log = dm_log_new (n, copies, volume, chunk, legs_count (a->legs), legs, &error);
  if (a->log == NULL)
    return failed (error);
  dm_log_set_sink (a->log, a->owner.notices);
  return record_term (a);
}

/* No copy of a log was found.  Only the user knows if this is the first start, or
 * if names are wrong: with init= he says that it is the first.
 */
static bool
check_first_start (const struct volume *a)
{
  g_autofree char *missing = legs_missing (a->legs);
  g_autofree char *copies = copies_names (a->copies);

  if (missing != NULL)
    report_error ("%s: cannot be opened, and no copy of a log was found in %s: "
                  "correct the names that are wrong; a mirror that has been "
                  "used needs a copy of its log, and a new one all of its "
                  "regions and init=",
                  missing, copies);
  else if (a->params.init == INIT_NOT_SAID)
    report_error ("this mirror has no log yet: say what the regions hold: "
                  "init=clean if they are alike, init=sync to copy the first "
                  "over the others (or log=none for a mirror that remembers "
                  "no failed or interrupted write); if it has been used "
                  "before, name a copy of its log, as none was found in %s",
                  copies);
  return missing == NULL && a->params.init != INIT_NOT_SAID;
}

/* init=clean says that the regions are alike.  Compare some of their blocks all the
 * same, since a wrong name is easily given.
 */
static bool
look_alike (const struct volume *a, sector_t volume)
{
  struct dm_mirror_leg first = legs_get (a->legs, 0), other;
  unsigned int i;
  sector_t at;
  int r;

  for (i = 1; i < legs_count (a->legs); i++) {
    other = legs_get (a->legs, i);
    r = samples_compare (&first.region, &other.region, volume, NULL, &at);
    if (r < 0)
      report_error ("init=clean: regions '%s' and '%s' cannot be compared: %s", first.name,
                    other.name, strerror (-r));
    else if (r > 0)
      report_error ("init=clean: regions '%s' and '%s' are not alike: they "
                    "differ in the block at offset %" PRIu64 ", for one; "
                    "correct the names, or say init=sync to copy the first "
                    "over the others",
                    first.name, other.name, at * DM_IO_SECTOR_SIZE);
    if (r != 0)
      return false;
  }
  return true;
}

static struct target
target_of (const struct volume *a, unsigned int i)
{
  return (struct target){ legs_spec (a->legs, i), legs_get (a->legs, i).region };
}

/* A region whose contents become the volume.  An image that is not raw is served as it is: a client
 * may know its format.
 */
static bool
may_serve (const struct target *target, char **error)
{
  g_autofree char *not_raw = overwrite_not_raw (target->spec, target->region.bdev);

  if (not_raw != NULL)
    report_error ("%s", not_raw);
  return overwrite_is_unused (target, error);
}

static bool
look_at_legs (struct volume *a)
{
  const struct target source = target_of (a, 0);
  char *error = NULL;
  unsigned int i;

  for (i = 0; i < legs_count (a->legs); i++) {
    const struct target target = target_of (a, i);

    if (is_copied_to (a, i) ? !overwrite_may_sync (&source, &target, &a->lost[i], &error) :
                              !may_serve (&target, &error))
      return failed (error);
  }
  return true;
}

/* Without chunk=, chunks are as large as the smallest place for the log needs them. */
static sector_t
choose_chunk (const struct volume *a, sector_t volume)
{
  const sector_t room = copies_least_room (a->copies);
  sector_t chunk = dm_log_default_chunk (volume);

  if (a->params.chunk != 0)
    return a->params.chunk / DM_IO_SECTOR_SIZE;
  while (chunk < DM_LOG_MAX_CHUNK && dm_log_least_sectors (volume, chunk) > room)
    chunk *= 2;
  if (chunk != dm_log_default_chunk (volume))
    g_message ("the log has chunks of %" PRIu64 " bytes, so that it fits into a place of %" PRIu64
               " sectors",
               chunk * DM_IO_SECTOR_SIZE, room);
  return chunk;
}

static bool
make_log (struct volume *a)
{
  sector_t volume, chunk;

  if (!check_first_start (a) || !look_at_legs (a))
    return false;
  volume = smallest_leg (a->legs);
  if (a->params.init == INIT_CLEAN && !look_alike (a, volume))
    return false;
  chunk = choose_chunk (a, volume);
  if ((volume - 1) / chunk >= DM_LOG_MAX_CHUNKS) {
    report_error ("the volume of %" PRIu64 " bytes would have more than %" PRIu64
                  " chunks of %" PRIu64 " bytes; say chunk= with more",
                  volume * DM_IO_SECTOR_SIZE, DM_LOG_MAX_CHUNKS, chunk * DM_IO_SECTOR_SIZE);
    return false;
  }
  if (a->params.chunk != 0 && dm_log_least_sectors (volume, chunk) > copies_least_room (a->copies))
    report_error ("chunk=%" PRIu64
                  ": a place for the log is too small for so many chunks; leave out "
                  "chunk=, or say more",
                  a->params.chunk);
  return new_log (a, volume, chunk);
}

/*----------------------------------------------------------------------
 * A mirror that has a log
 */

static bool
check_params (const struct volume *a, const char *first_copy)
{
  uint64_t chunk = dm_log_chunk (a->log) * DM_IO_SECTOR_SIZE;

  if (a->params.init != INIT_NOT_SAID) {
    report_error (
      "init=: the mirror has a log already (%s, mirror %s); leave "
      "out init= to start it.  To make a new mirror of its regions, first " DM_LOG_SET_ASIDE,
      first_copy, dm_log_uuid (a->log));
    return false;
  }
  if (a->params.chunk != 0 && a->params.chunk != chunk) {
    report_error ("chunk=%" PRIu64 ": the log has chunks of %" PRIu64
                  " bytes, which cannot be changed; leave out chunk=",
                  a->params.chunk, chunk);
    return false;
  }
  return true;
}

/* Create the copies that do not exist, and add them to the log.  Of those that exist
 * only the size is checked here: dm_log_load has reported what else is wrong.
 */
static bool
add_copies (struct volume *a, unsigned int num_loaded)
{
  struct dm_log_copy copies[DM_IO_MAX_REGIONS];
  sector_t least, whole;
  unsigned int i, n;

  dm_log_copy_sizes (a->log, &least, &whole);
  if (!copies_create (a->copies, least, whole,
                      a->params.degraded ? COPIES_NEED_NONE : COPIES_NEED_CONSENT))
    return false;
  n = copies_get (a->copies, copies);
  for (i = num_loaded; i < n; i++)
    dm_log_add_copy (a->log, &copies[i]);
  a->num_new_copies = n - num_loaded;
  return true;
}

/* Only if the user asks for checksums now: a mirror that has them is started also if their files
 * are missing. */
static bool
check_integrity (const struct volume *a)
{
  if (a->params.integrity != INTEGRITY_ON || copies_any_file (a->copies))
    return true;
  report_error ("integrity=on: " SUM_FILES_NEEDED "; say log=FILE, too");
  return false;
}

static bool
open_log (struct volume *a)
{
  struct dm_log_copy copies[DM_IO_MAX_REGIONS];
  char *error = NULL;
  unsigned int n;

  if (!copies_open (a->copies, &a->params) || !check_integrity (a))
    return false;
  n = copies_get (a->copies, copies);
  if (!take_term (a, n, copies))
    return false;
  legs_close_unclaimed (a->legs);
  copies_close_unclaimed (a->copies);
  if (!copies_look (a->copies))
    return false;
  n = copies_get (a->copies, copies);
  if (n > 0)
    a->log = dm_log_load (n, copies, &error);
  if (a->log == NULL)
    return error == NULL ? make_log (a) : failed (error);
  dm_log_set_sink (a->log, a->owner.notices);
  return check_params (a, copies[0].name) && record_term (a) && legs_recognise (a->legs, a->log) &&
         add_copies (a, n);
}

/*----------------------------------------------------------------------
 * The mirror
 */

static bool
reopen (void *context, const char *name, struct io_region *region)
{
  struct volume *a = context;

  return legs_reopen (a->legs, a->log, name, region);
}

static void
unopen (void *context, struct io_region *region)
{
  struct volume *a = context;

  legs_unopen (a->legs, region);
}

static char *
how_used (void *context, const char *id, const struct io_region *region)
{
  struct volume *a = context;

  return legs_how_used (a->legs, id, region);
}

static void
before_recovery (void *context, const char *id, const struct io_region *region,
                 const struct io_region *source)
{
  struct volume *a = context;

  legs_before_recovery (a->legs, id, region, source);
}

/* Legs that the user is just changing may take long; then the mirror tries again. */
static int
remove_replaced (void *context, unsigned int leg, char **error)
{
  struct volume *a = context;

  if (!legs_are_changing (a->legs))
    return volume_remove_slot (a, leg, error);
  *error = g_strdup ("legs are being changed");
  return -1;
}

/* If a link has led the leg to another file, its copy of the log follows. */
static int
open_copies (void *context, const char *id, char **error)
{
  struct volume *a = context;
  bool left;
  int r;

  if (legs_is_given_up (a->legs, id))
    return -EAGAIN;
  left = copies_give_up_left (a->copies, a->log, id);
  r = copies_open_later (a->copies, a->log, id, error);
  if (r == 0 && left)
    copies_add_beside (a->copies, a->log, id);
  return r;
}

static unsigned int
find_copies (void *context)
{
  struct volume *a = context;

  copies_find_named (a->copies, a->log);
  return copies_count_unopened (a->copies);
}

static void
new_sums (struct volume *a)
{
  a->sums = dm_sum_new (a->log, &sum_files,
                        a->params.integrity_cache != 0 ? a->params.integrity_cache : DM_SUM_CACHE);
  copies_set_sums (a->copies, a->sums);
}

static bool
wants_integrity (const struct volume *a)
{
  return a->params.integrity == INTEGRITY_ON ||
         (a->params.integrity == INTEGRITY_NOT_SAID && a->log != NULL && dm_log_sums (a->log) != 0);
}

static bool
new_mirror (struct volume *a)
{
  const struct dm_mirror_options options = {
    .policy = a->params.read,
    .log = a->log,
    .sums = a->sums,
    .integrity = wants_integrity (a),
    .degraded = a->params.degraded,
    .larger = a->params.grow,
    .quorum = a->params.quorum,
    .resync_rate = a->params.resync_rate,
    .reopen = reopen,
    .unopen = unopen,
    .open_copies = open_copies,
    .unopened_copies = a->copies != NULL ? copies_count_unopened (a->copies) : 0,
    .find_copies = find_copies,
    .remove = remove_replaced,
    .how_used = how_used,
    .before_recovery = before_recovery,
    .context = a,
    .sink = a->owner.notices,
  };
  struct dm_mirror_leg legs[DM_IO_MAX_REGIONS];
  unsigned int i;
  char *error;

  for (i = 0; i < legs_count (a->legs); i++) {
    legs[i] = legs_get (a->legs, i);
    legs[i].is_new = is_copied_to (a, i);
  }
  a->mirror = dm_mirror_new (legs_count (a->legs), legs, &options, &error);
  return a->mirror != NULL || failed (error);
}

/* Warn if a part of the region is not used, or if it is read-only.  The mirror itself
 * has reported the states of its legs.
 */
static void
report_region (const struct volume *a, unsigned int number, const struct dm_mirror_leg *leg)
{
  sector_t size = dm_mirror_sectors (a->mirror);
  const struct block_device *bdev = leg->region.bdev;

  if (leg->region.count > size && !bdev->endless)
    report_error ("region %u (%s) is larger than the volume, which has %" PRIu64
                  " bytes in whole blocks of %u; the rest of the "
                  "region is not used",
                  number, leg->name, size * DM_IO_SECTOR_SIZE, dm_mirror_block_size (a->mirror));
  if (bdev->read_only && !dm_mirror_read_only (a->mirror))
    report_error ("region %u (%s) is read-only: every write to the volume "
                  "will fail",
                  number, leg->name);
}

/* grow=yes.  If the volume cannot grow it is served as it is. */
static void
grow (const struct volume *a)
{
  g_autofree char *error = NULL;

  if (legs_grow (a->legs, a->mirror, a->log, &error) < 0)
    report_error ("grow=yes: %s", error);
}

static void
report_copies (const struct volume *a)
{
  struct dm_log_copy copies[DM_IO_MAX_REGIONS];
  unsigned int i, n = copies_get (a->copies, copies);

  for (i = n - a->num_new_copies; i < n; i++)
    g_message ("log copy '%s': did not exist, and was made from the other "
               "copies",
               copies[i].name);
}

static void
report_reconciling (const struct volume *a)
{
  struct dm_mirror_status status;

  dm_mirror_get_status (a->mirror, &status);
  if (status.to_reconcile > 0)
    g_message ("%s%" PRIu64 " of %" PRIu64
               " bytes may differ between the legs and are made equal now",
               dm_log_ended_in_order (a->log) ? "" : "the last server did not end in order: ",
               status.to_reconcile, status.size);
  dm_mirror_status_clear (&status);
}

/* The number that the mirror shows for region I. */
static unsigned int
number_of (const struct volume *a, unsigned int i)
{
  return a->log == NULL ? i :
                          dm_mirror_leg_number (
                            a->mirror, dm_mirror_find_leg (a->mirror, legs_get (a->legs, i).id));
}

static void
report (const struct volume *a)
{
  unsigned int i;

  for (i = 0; i < legs_count (a->legs); i++) {
    struct dm_mirror_leg leg = legs_get (a->legs, i);

    overwrite_report (legs_spec (a->legs, i), a->lost[i]);
    if (leg.region.bdev != NULL)
      report_region (a, number_of (a, i), &leg);
  }
  if (a->log != NULL) {
    report_copies (a);
    report_reconciling (a);
  }
}

static bool
assemble_all (struct volume *a)
{
  a->legs = legs_begin (&a->params, a->claim);
  if (!a->params.log_none)
    a->copies = copies_begin (&a->params, a->claim, a->legs);
  if (!legs_open (a->legs, &a->params))
    return false;
  if (a->params.log_none ? !copies_allow_none (a->legs) || !take_term (a, 0, NULL) : !open_log (a))
    return false;
  if (a->log != NULL)
    new_sums (a);
  return new_mirror (a);
}

bool
volume_assemble (struct volume *a, char **error)
{
  if (!assemble_all (a)) {
    if (a->copies != NULL)
      copies_remove_created (a->copies);
    return refuse (error, "%s", "");
  }
  if (a->copies != NULL)
    copies_give_up_lost (a->copies, a->log);
  if (a->params.integrity == INTEGRITY_OFF)
    copies_remove_sums (a->copies);
  if (a->params.grow && a->params.init == INIT_NOT_SAID)
    grow (a);
  report (a);
  return true;
}

void
volume_quiesce (struct volume *a)
{
  legs_quiesce (a->legs);
  if (a->copies != NULL)
    copies_quiesce (a->copies);
  workers_quiesce ();
}

void
volume_disassemble (struct volume *a)
{
  unsigned int i;

  for (i = 0; i < G_N_ELEMENTS (a->lost); i++)
    g_free (a->lost[i]);
  dm_mirror_free (a->mirror);
  dm_sum_free (a->sums);
  if (a->log != NULL)
    dm_log_free (a->log);
  copies_free (a->copies);
  legs_free (a->legs);
}
