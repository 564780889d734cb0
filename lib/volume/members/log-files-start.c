/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Applies the plan of a start to the copies of the log.  Missing files are created only when
 * everything else has been checked, so a start that is refused leaves none behind.
 */

#include <config.h>

#include <errno.h>
#include <string.h>
#include <sys/stat.h>

#include "assemble/judge.h"
#include "devices/overwrite.h"
#include "inspect/contents.h"
#include "inspect/sidecar.h"
#include "volume/members/log-files-private.h"

#define UNREACHABLE                                                                                \
  "no copy of the log can be reached, so nothing is known of the regions; make one reachable"

struct log_files *
log_files_new (const struct params *params, const struct volume_owner *owner,
               struct devices *devices, struct claim *claim, struct legs *legs)
{
  struct log_files *f = g_new (struct log_files, 1);

  *f = (struct log_files){ params, owner, devices, claim, .legs = legs };
  pthread_mutex_init (&f->lock, NULL);
  return f;
}

struct dm_sum *
log_files_attach (struct log_files *f, struct dm_log *log, uint64_t cache)
{
  f->log = log;
  f->store = (struct sum_store){ f->devices, log };
  FOR_EACH_COPY (c, f)
    if (IS_OPEN (c)) {
      device_set_in_use (f->devices, &c->dev);
      copy_offer_to_sums (f, c);
    }
  log_files_pair (log);

  const struct dm_sum_store store = sum_store_interface (&f->store);

  f->sums = dm_sum_new (log, &store, cache);
  if (f->params->journal != NULL)
    dm_sum_use_memory (f->sums, f->params->journal, !f->params->readonly && !f->owner->is_dry_run);
  return f->sums;
}

void
log_files_free (struct log_files *f)
{
  pthread_mutex_destroy (&f->lock);
  g_free (f);
}

/*----------------------------------------------------------------------
 * Opening
 */

static struct copy *
find_copy (const GPtrArray *copies, const struct planned_copy *planned)
{
  for (guint i = 0; i < copies->len; i++) {
    struct copy *c = copies->pdata[i];

    if (c->is_tried && !c->created && !c->dev.has_changed &&
        (c->kind == COPY_OWN) == (planned->kind == COPY_OWN) &&
        strcmp (c->dev.spec->text, planned->spec->text) == 0 && planned->left == NULL)
      return c;
  }
  return NULL;
}

static bool
is_disk (const struct identity *identity)
{
  return identity->kind == IDENTITY_LABEL || identity->kind == IDENTITY_DEVICE;
}

/* No file is created for a copy on a disk, or in the file of a leg, which is just missing. */
static void
begin (struct log_files *f, const struct plan *plan, const struct planned_copy *planned,
       struct copy *c, struct inspections *all)
{
  const struct inspection *seen = inspect (all, planned->spec);
  const struct identity known = planned->known;

  c->dev.permit = permit_of_log (&seen->identity, seen);
  c->dev.known = known.kind == IDENTITY_NONE && seen->log != NULL ? seen->identity : known;
  c->is_other = copy_is_other (c, &known, seen, plan->log);
  if (planned->left != NULL || (planned->kind != COPY_NAMED && !planned->spec->is_uri))
    return;
  if (!copy_begin (f, c, OPEN_AS_GIVEN) && planned->kind == COPY_NAMED && !planned->spec->is_uri &&
      !planned->spec->is_absent && !is_disk (&known))
    c->mode = S_IRUSR | S_IWUSR;
}

/* Within this function, the field created marks the copies that stay. */
void
log_files_begin (struct log_files *f, const struct plan *plan, struct inspections *seen)
{
  g_autoptr (GPtrArray) old = devices_list (f->devices, DEVICE_COPY);
  const guint n = MIN (plan->copies->len, DM_IO_MAX_REGIONS);
  struct copy *kept[DM_IO_MAX_REGIONS];

  f->in_sidecars = plan->in_sidecars;
  f->degraded = plan->degraded;
  for (guint i = 0; i < n; i++)
    if ((kept[i] = find_copy (old, PLANNED_COPY (plan, i))) != NULL)
      kept[i]->created = true;
  FOR_EACH_COPY (c, f)
    if (!c->created)
      copies_drop (f, c);
  for (guint i = 0; i < n; i++) {
    const struct planned_copy *planned = PLANNED_COPY (plan, i);
    g_autofree char *leg =
      planned->leg != NULL && planned->kind != COPY_LINKED ? spec_id (planned->leg) : NULL;
    struct copy *c = kept[i] != NULL ? kept[i] : copies_append (f, planned->spec, leg);

    devices_put_last (f->devices, &c->dev);
    c->kind = planned->kind;
    c->dev.is_added = planned->is_added;
    c->is_superseded = planned->is_superseded;
    c->created = false;
    if (kept[i] == NULL)
      begin (f, plan, planned, c, seen);
  }
}

/* A copy that cannot be reached may be newer than the others, so a start without it needs
 * degraded=yes (S2), or a majority of the others.  With a majority log a missing file is not
 * created: it may exist on another host, and would then vote twice.
 */
static bool
may_lack_named (struct log_files *f, struct copy *c, int err, const char *why, char **error)
{
  const bool majority = f->params->log_quorum == LOG_QUORUM_MAJORITY;
  const bool is_new = f->params->init != INIT_NOT_SAID;

  if (err == ENOENT && c->mode != 0 && (!majority || is_new))
    return true;
  if (is_new || !device_may_return (&c->dev, err))
    return refuse (error, "%s", why);
  if (!f->degraded && !majority)
    return refuse (error,
                   "%s; it may be newer than other copies of the log: make it reachable, or say "
                   "degraded=yes to start without it",
                   why);
  owner_error (f->owner, "%s", why);
  c->mode = 0;
  return true;
}

/* No other thread closes devices during the start, so the leg need not stay held. */
static struct device *
find_open_leg (const struct log_files *f, const char *id)
{
  struct device *leg = devices_hold_id (f->devices, DEVICE_LEG, id);

  device_let_go (leg);
  return leg;
}

/* The leg has gone or become read-only since it was opened, and so is about to fail. */
static bool
has_lost_its_leg (const struct log_files *f, const struct copy *c)
{
  const struct device *leg = c->kind == COPY_OWN ? find_open_leg (f, c->leg) : NULL;

  return leg != NULL && (bdev_place (leg->region.bdev) != BDEV_IN_PLACE ||
                         (!f->params->readonly && !device_could_be_written (leg)));
}

/* A start that could do without this file can also do with reading it. */
static bool
may_only_read (const struct log_files *f, const struct copy *c)
{
  return c->kind == COPY_RECORDED || c->kind == COPY_LINKED ?
           !c->dev.spec->is_uri :
           c->kind == COPY_NAMED && c->mode != 0 && f->degraded && f->params->init == INIT_NOT_SAID;
}

/* The sidecar of a missing leg is not created, and may be read-only: it is worth reading, but is
 * not written before the leg is back.  A missing copy behind a link may be newer than the others,
 * which have recorded that it is in use (S2).
 */
static bool
open_one (struct log_files *f, const struct planned_copy *planned, struct copy *c, char **error)
{
  const bool lacks_leg = c->kind == COPY_OWN && find_open_leg (f, c->leg) == NULL;
  const unsigned int flags =
    OPEN_AS_GIVEN | (lacks_leg || may_only_read (f, c) ? OPEN_READ_ONLY : 0);
  g_autofree char *why = g_strdup (planned->left);

  if (lacks_leg && c->dev.spec->has_sector)
    return true;
  if (c->kind == COPY_OWN && !lacks_leg)
    c->mode = sidecar_file_mode (planned->leg->absolute);

  const int err = why != NULL            ? EXDEV :
                  c->dev.opening != NULL ? device_end (f->devices, &c->dev, flags, NULL, &why) :
                                           copy_open (f, c, flags, &why);

  if (err == 0)
    return true;
  if (c->kind == COPY_NAMED)
    return may_lack_named (f, c, err, why, error);
  if (c->kind == COPY_OWN && !lacks_leg &&
      (c->dev.spec->has_sector ? device_may_return (&c->dev, err) : err == EXDEV)) {
    struct device *leg = find_open_leg (f, c->leg); /* its disk has just gone */

    device_close (f->devices, leg);
    leg->has_changed = c->dev.has_changed;
    c->mode = 0;
  }
  else if (c->kind == COPY_OWN)
    return err == ENOENT || (lacks_leg && device_may_return (&c->dev, err)) ||
           refuse (error, "%s", why);
  if (c->kind == COPY_LINKED)
    refuse (&why, "%s" SIDECAR_LOG " leads to the %s", planned->leg->device, why);
  if (c->kind == COPY_LINKED && !device_may_return (&c->dev, err))
    return refuse (error, "%s", why);
  owner_error (f->owner, "%s", why);
  return true;
}

/* If the leg has failed along with its copy, or is dispensable, the start goes on without it.  The
 * copy is still read, since it may show that the other legs are stale.
 */
static bool
open_with_or_without_leg (struct log_files *f, const struct planned_copy *planned, struct copy *c,
                          char **error)
{
  if (open_one (f, planned, c, error))
    return true;

  struct device *leg = c->kind == COPY_OWN ? find_open_leg (f, c->leg) : NULL;

  if (f->params->init != INIT_NOT_SAID || leg == NULL ||
      !(planned->is_dispensable || has_lost_its_leg (f, c)))
    return false;

  g_autofree char *why = g_steal_pointer (error);

  c->has_cost_leg = !has_lost_its_leg (f, c);
  device_close (f->devices, leg);
  leg->fault = "its copy of the log cannot be opened for writing";
  c->mode = 0;
  if (!open_one (f, planned, c, error))
    return false;
  owner_error (f->owner, "%s", why);
  return true;
}

bool
log_files_open (struct log_files *f, const struct plan *plan, char **error)
{
  g_autoptr (GPtrArray) copies = devices_list (f->devices, DEVICE_COPY);

  for (guint i = 0; i < copies->len; i++) {
    struct copy *c = copies->pdata[i];

    if (!c->is_tried && !open_with_or_without_leg (f, PLANNED_COPY (plan, i), c, error))
      return false;
    c->is_tried = true;
  }
  return true;
}

static bool
has_current_copy (struct log_files *f, const struct plan *plan)
{
  FOR_EACH_COPY (c, f) {
    g_autoptr (Membership) log = IS_OPEN (c) ? membership_read (&c->dev.region) : NULL;

    if (log != NULL && plan->log != NULL && log->log.epoch == plan->log->log.epoch)
      return true;
  }
  return false;
}

bool
log_files_suffice (struct log_files *f, const struct plan *plan, char **error)
{
  bool any = false, linked = false;

  FOR_EACH_COPY (c, f) {
    if (c->has_cost_leg && !has_current_copy (f, plan))
      return spec_refuse (
        error, c->dev.spec,
        "cannot be opened, nor can any other current copy; repair its file system");
    linked |= c->kind == COPY_LINKED;
    any |= IS_OPEN (c) || c->mode != 0;
    if (!IS_OPEN (c) && !copy_is_awaited (c))
      copies_drop (f, c);
  }
  if (f->in_sidecars ? devices_count (f->devices, DEVICE_COPY) > 0 : any)
    return true;
  if (f->params->log_quorum == LOG_QUORUM_MAJORITY && f->params->volume != NULL)
    return refuse (error, UNREACHABLE "; if the volume has moved, name one of its present machines "
                                      "with 'dmioctl machine add ADDRESS'");
  if (linked || !f->in_sidecars || plan->log != NULL)
    return refuse (error, UNREACHABLE);
  return refuse (error,
                 "no region is a file, so there is no place for the log beside one: say "
                 "label-disks=yes for empty disks; or log=FILE, best several times on different "
                 "disks, or log=none if failed and interrupted writes need not be remembered");
}

/*----------------------------------------------------------------------
 * What has been found
 */

unsigned int
log_files_get (struct log_files *f, bool created, struct dm_log_copy *list)
{
  unsigned int n = 0;

  FOR_EACH_COPY (c, f)
    if (IS_OPEN (c) && c->created == created)
      list[n++] = copy_describe (c);
  return n;
}

char *
log_files_names (struct log_files *f)
{
  GString *names = g_string_new (NULL);

  FOR_EACH_COPY (c, f)
    g_string_append_printf (names, "%s%s", names->len > 0 ? ", " : "", c->dev.spec->text);
  return g_string_free (names, FALSE);
}

sector_t
log_files_least_room (struct log_files *f)
{
  sector_t least = UINT64_MAX;

  FOR_EACH_COPY (c, f)
    if (IS_OPEN (c) || c->dev.spec->has_count)
      least = MIN (least, IS_OPEN (c) ? c->dev.region.count : c->dev.spec->count);
  return least;
}

/* An existing log must still open, whatever its name. */
static bool
check_new_name (struct log_files *f, const struct copy *c, char **error)
{
  g_autofree char *why = NULL;

  if (f->in_sidecars || (!IS_OPEN (c) && c->mode == 0) || copies_check_name (f, c->dev.spec, &why))
    return true;
  return (IS_OPEN (c) && contents_are_of_mirror (&c->dev.region)) || refuse (error, "%s", why);
}

/* If the only copies were cut short, they may still show which leg is right.  No new log may
 * overwrite them.
 */
static bool
check_remains (struct log_files *f, char **error)
{
  const struct copy *cut = NULL;

  FOR_EACH_COPY (c, f)
    if (c->dev.remains == REMAINS_OF_LOG)
      cut = c;
    else if (c->dev.remains == REMAINS_BLANK && f->params->init != INIT_NOT_SAID)
      return spec_refuse (
        error, c->dev.spec,
        "is too small for a log; the file is blank: remove it to have it made, or "
        "give it more room");
  FOR_EACH_COPY (c, f)
    if (cut != NULL && IS_OPEN (c) && device_remains (&c->dev) != REMAINS_BLANK)
      cut = NULL;
  return cut == NULL ||
         spec_refuse (error, cut->dev.spec,
                      "was cut short, and no other copy is there; name another, or give it back "
                      "its size with truncate(1), or move it away to make a new mirror with init=");
}

bool
log_files_check (struct log_files *f, bool by_majority, char **error)
{
  const sector_t least = dm_log_least_sectors (DM_LOG_MIN_CHUNK, DM_LOG_MIN_CHUNK);

  FOR_EACH_COPY (c, f) {
    g_autofree char *why = NULL;

    if (check_new_name (f, c, &why) && device_has_room (&c->dev, least, &why) &&
        (!IS_OPEN (c) || overwrite_may_start_copy (&c->dev, c->is_other, &c->lost, &why)))
      continue;
    if (c->dev.spec->is_uri ? !by_majority : !c->is_other || !f->degraded)
      return refuse (error, "%s", why);
    owner_error (f->owner, "%s", why);
    device_close (f->devices, &c->dev);
    c->mode = 0;
  }
  return check_remains (f, error);
}

void
log_files_expect_disks (struct log_files *f, struct dm_log *log)
{
  g_autoptr (Membership) loaded = membership_of_log (log);

  FOR_EACH_COPY (c, f) {
    const struct identity known = judge_recorded_copy (loaded, c->dev.spec);

    if (!IS_OPEN (c) && c->kind == COPY_NAMED && c->dev.known.kind == IDENTITY_NONE &&
        is_disk (&known)) {
      c->dev.known = known;
      c->mode = 0;
    }
  }
}

static bool
create (struct log_files *f, struct copy *c, sector_t least, sector_t sectors, char **error)
{
  g_autofree char *why = NULL;

  if (copy_create (c, sectors, &why))
    return copy_open (f, c, OPEN_AS_GIVEN, error) == 0 && device_has_room (&c->dev, least, error);
  if (f->params->init != INIT_NOT_SAID ||
      (f->in_sidecars && !f->degraded && !has_lost_its_leg (f, c)))
    return refuse (error, "%s", why);
  if (!f->degraded)
    return refuse (error, "%s, or say degraded=yes to start without it", why);
  owner_error (f->owner, "%s; it is missing until then", why);
  c->is_owed = c->leg != NULL;
  return true;
}

bool
log_files_create (struct log_files *f, sector_t least, sector_t sectors, char **error)
{
  FOR_EACH_COPY (c, f)
    if (!copy_is_read_only (c) && !device_has_room (&c->dev, least, error))
      return false;
  FOR_EACH_COPY (c, f)
    if (!IS_OPEN (c) && c->mode != 0 && !create (f, c, least, sectors, error))
      return false;
  FOR_EACH_COPY (c, f)
    overwrite_report (f->owner, NULL, c->dev.spec, c->lost);
  return true;
}

void
log_files_remove_created (struct log_files *f)
{
  FOR_EACH_COPY (c, f)
    copy_settle (c, false);
}

void
log_files_remove_sums (struct log_files *f)
{
  FOR_EACH_COPY (c, f)
    sum_store_remove (&c->dev);
}
