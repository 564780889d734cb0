/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The commands that change the legs and spares of a running volume.  They keep the legs
 * and their sidecars in step, in such an order that a start finds its log whenever the server dies.
 */

#include <config.h>

#include <errno.h>
#include <inttypes.h>
#include <string.h>

#include "base/clock.h"
#include "block-device/file/timeout/probe.h"
#include "block-device/file/timeout/timeout.h"
#include "devices/overwrite.h"
#include "dm-log/record.h"
#include "volume/members/cluster.h"
#include "volume/machines/reservations.h"
#include "volume/machines/retire.h"
#include "volume/members/returns.h"
#include "volume/members/spares.h"
#include "volume/machines/voter-surveys.h"
#include "volume/registry.h"
#include "volume/snapshots/snapshots.h"
#include "volume/stats.h"
#include "volume/volume-private.h"
#include "volume/volume.h"

/* So long a command waits for another removal. */
#define REMOVAL_NSEC (20 * NSEC_PER_SEC)

bool
volume_is_writable (const struct volume *v, char **error)
{
  return !v->params.readonly ||
         refuse (error, "the server was started with readonly=yes, and changes nothing; start it "
                        "without that first");
}

void
volume_set_probe_timeout (void *volume)
{
  const struct params *p = &((const struct volume *)volume)->params;

  probe_set_timeout (p->timeout != 0 ? p->timeout : DM_BDEV_TIMEOUT, !p->readonly);
}

bool
volume_may_change (struct volume *v, bool needs_copy, char **error)
{
  struct dm_log_copy_status copy;

  if (!volume_is_writable (v, error))
    return false;
  volume_set_probe_timeout (v);
  dm_mirror_rouse (v->mirror); /* for its watchdog */
  if (v->log == NULL)
    return refuse (
      error, "this mirror has no log (log=none), so what a leg misses could not be remembered");
  if (claim_is_lost (v->claim))
    return refuse (error, "another server has taken over the volume");
  const bool is_majority = dm_log_voters (v->log) != 0;
  for (unsigned int i = 0; needs_copy && dm_log_get_copy (v->log, i, &copy); i++)
    needs_copy = !copy.in_use;
  return !needs_copy || refuse (error,
                                "%s of the log can be written now, so this could not be "
                                "remembered: make %s reachable, and try again",
                                is_majority ? "no majority of the copies" : "no copy",
                                is_majority ? "more" : "one");
}

int
volume_find_leg (struct volume *v, const char *text, char **error)
{
  AUTO_MEMBER machine;
  int slot = legs_find_slot (v->legs, text);

  cluster_parse (v->cluster, text, &machine);
  if (slot < 0 && machine.leg != NULL)
    slot = legs_find_slot (v->legs, machine.leg);
  if (slot < 0)
    refuse (error,
            "there is no leg '%s'; 'dmioctl status' shows the legs: give a number, a name, or a "
            "SPEC as it is there",
            text);
  return slot;
}

/* Begin a command for the leg that C names.  Returns its slot, or -1. */
static int
begin (struct volume *v, const struct volume_change *c, char **error)
{
  return volume_may_change (v, true, error) ? volume_find_leg (v, c->what, error) : -1;
}

bool
volume_end_change (struct volume *v, bool ok)
{
  dm_mirror_rouse (v->mirror);
  return ok;
}

/*----------------------------------------------------------------------
 * Legs
 */

bool
volume_leg_fail (struct volume *v, struct volume_change *c, char **error)
{
  const int slot = begin (v, c, error);

  return volume_end_change (v, slot >= 0 && quorum_may_fail (v, slot, error) &&
                                 legs_fail (v->legs, slot, error));
}

/* False if the leg or region that TEXT means hangs: inspecting it might never end (P2). */
static bool
answers (struct volume *v, const char *text, char **error)
{
  const int slot = dm_mirror_find_leg (v->mirror, text);
  AUTO_SPEC *spec = spec_parse_region (slot >= 0 ? dm_mirror_leg_id (v->mirror, slot) : text, NULL);

  return spec == NULL || !timeout_path_hangs (spec->absolute, NULL) ||
         spec_refuse (error, spec, BDEV_HANGS);
}

/* Before a leg needs a slot. */
static void
free_slots (struct volume *v)
{
  for (int slot; (slot = legs_free_slot (v->legs)) >= 0;)
    stats_forget (v->stats, slot);
}

/* A leg has arrived in SLOT, unless that is -1. Its new sidecar is brought into use before the old
 * one is removed.  If that fails it is tried again afterwards, as both may be the same sectors
 * under different names.
 */
static bool
follow_leg (struct volume *v, int slot, struct command_context *cmd)
{
  if (slot < 0)
    return false;
  log_files_add_sidecar (v->files, dm_mirror_leg_id (v->mirror, slot), cmd);
  log_files_remove_orphans (v->files, cmd);
  log_files_heal_sidecar (v->files, dm_mirror_leg_id (v->mirror, slot));
  log_files_pair (v->log);
  registry_update (v->registry);
  returns_review (v->returns);
  quorum_remark_on_leg (v, slot, cmd);
  snapshots_follow_legs (v->snapshots);
  return true;
}

/* If a symbolic link now leads the leg to another file, the sidecar follows. */
int
volume_open_copies (struct volume *v, const char *id, char **error)
{
  log_files_pair (v->log);
  if (legs_is_discarding (v->legs, id))
    return -EAGAIN;

  const bool left = log_files_remove_left (v->files, id, NULL);
  const int r = log_files_open_for_leg (v->files, id, error);

  if (r == 0 && left)
    log_files_add_sidecar (v->files, id, NULL);
  return r;
}

static bool
prepare_return (void *context, const char *id, char **error)
{
  struct volume *v = context;

  log_files_reopen_own (v->files, id, false);
  volume_open_copies (v, id, error);
  return *error == NULL;
}

/* The sidecar at the leg's old location is removed first: it may have gone with its disk, and the
 * mirror would not take the leg back without it.
 */
static bool
add_region (struct volume *v, const char *text, const char *replaces, struct volume_change *c,
            char **error)
{
  const enum dm_mirror_add copied = c->full ? DM_MIRROR_ADD_FULL : DM_MIRROR_ADD;
  const enum dm_mirror_add how = c->cmd.overwrite ? DM_MIRROR_ADD_OVERWRITE : copied;
  const struct legs_addition addition = { text,           how, replaces, &c->cmd, c->recorded,
                                          prepare_return, v };
  const int slot = legs_find_slot (v->legs, text);
  AUTO_SPEC *successor = slot >= 0 && replaces != NULL ? spec_parse_region (text, NULL) : NULL;

  if (successor != NULL)
    legs_vacate (v->legs, successor, log_files_follow_leg, v->files);
  free_slots (v);
  if (slot >= 0 && replaces == NULL)
    log_files_remove_left (v->files, dm_mirror_leg_id (v->mirror, slot), &c->cmd);

  const int added = legs_add (v->legs, &addition, error);
  const bool ok = follow_leg (v, added, &c->cmd);
  g_autofree char *why = NULL;

  if (ok)
    reservations_add (cluster_reservations (v->cluster), v, added, &c->cmd);
  if (ok && !registry_add_alias (v->registry, added, text, &why))
    remark (
      &v->owner, &c->cmd, G_LOG_LEVEL_MESSAGE,
      "the name '%s' cannot be recorded, so start with the name that 'dmioctl status' shows: %s",
      text, why);
  if (ok && c->recorded == NULL)
    spares_review (v->spares);
  return ok;
}

bool
volume_labels_disk (const struct volume *v, const struct spec *spec)
{
  g_autoptr (Inspections) all = inspections_new ();
  const struct inspection *seen =
    inspect (all, spec != NULL && spec_is_absolute (spec, NULL) ? spec : NULL);

  return spec != NULL && labelling_is_whole_disk (seen, spec) &&
         (v->params.label_disks || (v->in_sidecars && seen->medium->label.id[0] != '\0'));
}

/* The whole disk that TEXT means, if it has a disk label or is to get one; else NULL.  The number
 * of a leg on a labelled disk means that disk under any name or, if it is absent, the disk that is
 * at the leg's location now.
 */
static struct spec *
find_disk (struct volume *v, const char *text, const struct volume_change *c)
{
  const int slot = dm_mirror_find_leg (v->mirror, text);
  struct dm_log_leg leg = { .id = (char *)text };

  if (slot >= 0) {
    returns_find (v->returns, slot, NULL);
    dm_log_get_leg (v->log, slot, &leg);
  }

  AUTO_SPEC *spec = spec_parse_region (leg.id, NULL);

  if (spec != NULL && slot >= 0) {
    g_autofree char *whole = spec_quote (spec->absolute, leg.options != NULL ? leg.options : "");
    const bool is_wanted =
      (c->full || c->cmd.overwrite) && identity_parse (leg.identity).kind == IDENTITY_LABEL;

    spec_unref (spec);
    spec = is_wanted ? spec_parse_region (whole, NULL) : NULL;
  }
  return c->recorded == NULL && volume_labels_disk (v, spec) ? g_steal_pointer (&spec) : NULL;
}

/* A new disk may be at the location of the leg that it replaces. labelling_add asks the user about
 * the whole disk, so add_region does not ask again.
 */
static bool
label_and_add (struct volume *v, const char *text, const char *replaces, struct volume_change *c,
               char **error)
{
  const int slot = dm_mirror_find_leg (v->mirror, text);
  AUTO_SPEC *disk = find_disk (v, text, c);
  struct labelling labels = { .undo = NULL };

  if (disk == NULL)
    return add_region (v,
                       slot >= 0 && dm_mirror_find_leg (v->mirror, text) < 0 ?
                         dm_mirror_leg_id (v->mirror, slot) :
                         text,
                       replaces, c, error);
  returns_find (v->returns, replaces != NULL ? dm_mirror_find_leg (v->mirror, replaces) : -1, disk);
  AUTO_SPEC *leg = labelling_add (&labels, v->devices, v->log, disk, &c->cmd, error);
  g_autofree char *location = leg != NULL ? spec_absolute_text (leg) : NULL;
  if (leg != NULL && replaces != NULL &&
      legs_find_slot (v->legs, location) == dm_mirror_find_leg (v->mirror, replaces)) {
    replaces = NULL;
    c->full = true;
  }

  /* On a disk of another size the leg begins elsewhere. */
  const int former = leg != NULL && replaces == NULL && labels.undo != NULL ?
                       legs_find_slot (v->legs, disk->absolute) :
                       -1;

  if (former >= 0 && legs_find_slot (v->legs, location) < 0 &&
      !(dm_mirror_get_slots (v->mirror).used & 1UL << former))
    replaces = dm_mirror_leg_id (v->mirror, former);
  if (leg != NULL && labels.undo != NULL)
    registry_expect_disk (v->registry, leg);
  c->full |= labels.undo != NULL;
  c->cmd.ask &= labels.undo == NULL;
  const bool ok = leg != NULL && add_region (v, location, replaces, c, error);
  if (ok)
    overwrite_report (&v->owner, &c->cmd, disk, labels.lost);
  labelling_end (&labels, ok, &v->owner);
  return ok;
}

static bool
add (struct volume *v, const char *text, const char *replaces, struct volume_change *c,
     char **error)
{
  const bool is_spare = c->recorded == NULL && spares_suspend_for (v->spares, text);
  const bool ok = label_and_add (v, text, replaces, c, error);

  if (is_spare)
    spares_resume (v->spares);
  return ok;
}

/* The id of the leg that the one at LOCATION is to replace, or NULL.  LOCATION may be NULL. */
static const char *
find_replaced (struct volume *v, const char *location)
{
  const int slot = location != NULL ? legs_find_slot (v->legs, location) : -1;
  struct dm_log_leg leg = { .replaces = -1 };

  if (slot >= 0)
    dm_log_get_leg (v->log, slot, &leg);
  return leg.replaces >= 0 ? dm_mirror_leg_id (v->mirror, leg.replaces) : NULL;
}

/* Add what TEXT means, to replace the leg with the number REPLACES or the voter at INSTEAD, if
 * either is given.  A machine that replaces a leg gets its vote when that leg is removed, even
 * if it has failed meanwhile and is added again.
 */
static bool
add_member (struct volume *v, const char *text, const char *replaces, const char *instead,
            struct volume_change *c, char **error)
{
  AUTO_MEMBER machine;

  cluster_parse (v->cluster, text, &machine);
  if (machine.log == NULL || legs_find_slot (v->legs, text) >= 0)
    return answers (v, text, error) &&
           (legs_find_slot (v->legs, text) >= 0 || quorum_expect_stranger (v, error)) &&
           add (v, text, replaces, c, error);
  if (machine.leg == NULL && replaces != NULL)
    return refuse (error, "a witness has no data, so it cannot replace a leg; add it, and remove "
                          "the leg");
  if (machine.leg == NULL && instead == NULL && cluster_has_vote (v->cluster, machine.log))
    return refuse (error, "%s has a vote already; 'dmioctl log list' shows the voters",
                   machine.log);

  const char *replaced =
    replaces == NULL && instead == NULL ? find_replaced (v, machine.leg) : NULL;
  g_autofree char *vote = replaced != NULL ? cluster_vote_of (v->cluster, replaced) : NULL;
  const bool is_successor = replaces != NULL || replaced != NULL;

  instead = instead ?: vote;
  if (!cluster_prepare (v->cluster, &machine, instead, error))
    return false;

  g_autofree char *warning = voters_zone_warning (v, machine.log, instead);
  const bool has_leg = machine.leg != NULL && add (v, machine.leg, replaces, c, error);
  if (*error == NULL &&
      (is_successor || cluster_pass_vote (v->cluster, instead, machine.log, &c->cmd, error))) {
    if (machine.leg == NULL)
      remark (&v->owner, &c->cmd, G_LOG_LEVEL_MESSAGE, "%s is a witness now", machine.log);
    if (warning != NULL)
      remark (&v->owner, &c->cmd, G_LOG_LEVEL_MESSAGE, "%s", warning);
    return true;
  }
  if (has_leg && cluster_has_vote (v->cluster, machine.log))
    return refuse (error, "the leg is added, but the vote has not finished moving: %s", *error);
  if (has_leg)
    return refuse (error, "the leg is added, but its machine has no vote: %s", *error);
  cluster_abandon (v->cluster, &machine);
  return false;
}

/* If TEXT is a machine with a vote and no leg: the location of its copy of the log.  Else NULL. */
static char *
find_witness (struct volume *v, const char *text)
{
  AUTO_MEMBER machine;

  cluster_parse (v->cluster, text, &machine);
  if (machine.log == NULL || (machine.leg != NULL && legs_find_slot (v->legs, machine.leg) >= 0))
    return NULL;
  return cluster_has_vote (v->cluster, machine.log) ? g_strdup (machine.log) : NULL;
}

/* The leg that the one in SLOT was to replace, if that answers; or -1. */
static int
find_predecessor (struct volume *v, unsigned int slot)
{
  const unsigned long answering = dm_mirror_get_slots (v->mirror).answering;
  struct dm_log_leg leg;

  dm_log_get_leg (v->log, slot, &leg);
  return leg.replaces >= 0 && answering & 1UL << leg.replaces ? leg.replaces : -1;
}

/* True if the leg in SLOT was to replace one whose vote has not begun to move to LOCATION. */
static bool
has_got_no_vote (struct volume *v, unsigned int slot, const char *location)
{
  struct dm_log_leg leg;

  dm_log_get_leg (v->log, slot, &leg);

  g_autofree char *vote =
    leg.replaces >= 0 ? cluster_vote_of (v->cluster, dm_mirror_leg_id (v->mirror, leg.replaces)) :
                        NULL;
  return vote != NULL && !dm_log_is_new_voter (v->log, location);
}

/* The machine of a leg that is removed gives its vote to that of the leg's successor.  If a replace
 * is cancelled after that, the vote goes back; a witness keeps its own.  A leg that is away then
 * gets its vote from retire_return_votes.
 */
static bool
pass_vote (struct volume *v, unsigned int slot, struct command_context *cmd, char **error)
{
  g_autofree char *from = cluster_vote_of (v->cluster, dm_mirror_leg_id (v->mirror, slot));
  const int successor = dm_mirror_find_replacement (v->mirror, slot);
  const int next = successor < 0 && from != NULL ? find_predecessor (v, slot) : successor;
  g_autofree char *to = next >= 0 ? machine_log_of (dm_mirror_leg_id (v->mirror, next)) : NULL;
  struct command_context nobody = { .remarks = NULL };

  if (successor < 0 && from != NULL && has_got_no_vote (v, slot, from))
    return true;
  return cluster_pass_vote (v->cluster, from, to, cmd != NULL ? cmd : &nobody, error);
}

/* Report if a command has lowered the quorum to one leg (Q2). */
static void
remark_on_quorum (struct volume *v, unsigned int before, struct command_context *cmd)
{
  if (dm_log_voters (v->log) != 0 && before > 1 && dm_log_quorum (v->log) == 1)
    remark (&v->owner, cmd, G_LOG_LEVEL_MESSAGE, "from now on " VOLUME_QUORUM_OF_ONE);
}

bool
volume_leg_add (struct volume *v, struct volume_change *c, char **error)
{
  AUTO_SPEC *disk =
    v->returns != NULL && c->what[0] == '/' ? spec_parse_region (c->what, NULL) : NULL;

  if (disk != NULL && returns_find_last (v->returns, disk))
    return volume_end_change (v, true);
  return volume_end_change (v, volume_may_change (v, true, error) &&
                                 add_member (v, c->what, NULL, NULL, c, error));
}

static void
remark_on_damage (struct volume *v, const char *removed, struct command_context *cmd)
{
  g_autofree struct damage_list *damage = g_new (struct damage_list, 1);

  dm_mirror_get_damage (v->mirror, damage);
  if (damage->n > 0)
    remark (&v->owner, cmd, G_LOG_LEVEL_MESSAGE,
            "blocks are listed as damaged, and region '%s' may have the only right copy of some: "
            "keep it until a scrub has emptied the list",
            removed);
}

struct removal {
  enum { REMOVAL_NAMED, REMOVAL_REPLACED, REMOVAL_SUCCESSOR } kind;
  unsigned int slot, number;
  unsigned int replaced;       /* the slot of the leg that a successor was to replace */
  struct command_context *cmd; /* NULL for the job that ends a replace */
};

/* A leg that works is not given up for a successor that is in sync, but has gone since. */
static bool
has_working_successor (struct volume *v, unsigned int slot, char **error)
{
  const struct dm_mirror_slots s = dm_mirror_get_slots (v->mirror);
  const int next = dm_mirror_find_replacement (v->mirror, slot);

  return next < 0 || !(s.in_sync & s.answering & 1UL << slot) || s.answering & 1UL << next ||
         refuse (error, "region '%s' does not answer; bring it back",
                 dm_mirror_leg_id (v->mirror, next));
}

static bool
may_remove (struct volume *v, const struct removal *r, char **error)
{
  if (claim_is_lost (v->claim) || dm_mirror_leg_number (v->mirror, r->slot) != r->number ||
      (r->kind == REMOVAL_REPLACED && dm_mirror_find_replacement (v->mirror, r->slot) < 0) ||
      (r->kind == REMOVAL_SUCCESSOR &&
       dm_mirror_find_replacement (v->mirror, r->replaced) != (int)r->slot))
    return r->cmd != NULL &&
           refuse (error, "the legs have changed meanwhile; see 'dmioctl status', and try again");
  return (r->kind != REMOVAL_NAMED || quorum_may_remove (v, r->slot, error)) &&
         dm_mirror_may_remove (v->mirror, r->slot, error) &&
         has_working_successor (v, r->slot, error);
}

/* The job does not wait for a command that is changing the legs: it tries again. */
static bool
lock_removals (struct volume *v, const struct removal *r, char **error)
{
  const uint64_t until = clock_now () + REMOVAL_NSEC;

  if (r->cmd == NULL)
    return (!legs_are_changing (v->legs) && pthread_mutex_trylock (&v->removal_lock) == 0) ||
           refuse (error, "legs are being changed");
  for (; pthread_mutex_trylock (&v->removal_lock) != 0; g_usleep (G_USEC_PER_SEC / 100))
    if (clock_now () > until)
      return refuse (error,
                     "a replace or removal is just ending; see 'dmioctl status', and try again");
  return true;
}

/* The sidecar goes first: if the server dies in between, the next one finds a leg without a copy,
 * and not a copy in use that nobody names.
 */
static bool
remove_slot (struct volume *v, unsigned int slot, struct command_context *cmd, char **error)
{
  const char *id = dm_mirror_leg_id (v->mirror, slot);

  if (!pass_vote (v, slot, cmd, error) || !has_working_successor (v, slot, error) ||
      !log_files_remove_sidecar (v->files, id, cmd, error))
    return false;

  const bool ok = legs_remove (v->legs, slot, error);

  if (ok) /* a resync may have begun meanwhile, and created the sidecar again */
    log_files_remove_orphans (v->files, cmd);
  else
    log_files_add_sidecar (v->files, id, cmd);
  if (ok)
    remark_on_damage (v, id, cmd);
  return ok;
}

/* The repair of listed damage takes time, in which another leg can fail. */
static bool
remove_locked (struct volume *v, const struct removal *r, char **error)
{
  retire_record (v, dm_mirror_leg_id (v->mirror, r->slot));
  return dm_mirror_hand_over (v->mirror, r->slot, error) && may_remove (v, r, error) &&
         remove_slot (v, r->slot, r->cmd, error);
}

/* Snapshots can take hours to verify.  That holds no lock, so all checks are repeated after it. */
static bool
remove_leg (struct volume *v, struct removal r, const struct volume_change *c, char **error)
{
  struct spare_check check = { .change = c };

  r.number = dm_mirror_leg_number (v->mirror, r.slot);

  bool ok = may_remove (v, &r, error) &&
            snapshots_can_spare (v->snapshots, r.slot, &check, error) &&
            lock_removals (v, &r, error);
  if (ok) {
    ok = may_remove (v, &r, error) && snapshots_can_spare (v->snapshots, r.slot, &check, error) &&
         remove_locked (v, &r, error);
    pthread_mutex_unlock (&v->removal_lock);
  }
  if (!ok && *error == NULL && r.cmd != NULL) /* a replace just waits for copies */
    refuse (error, "a snapshot is being made or copied; try again when that has ended");
  return ok;
}

bool
volume_remove_replaced (struct volume *v, unsigned int slot, char **error)
{
  return volume_end_change (
    v, remove_leg (v, (struct removal){ REMOVAL_REPLACED, .slot = slot }, NULL, error));
}

/* Begin a command that takes the vote of the witness at LOCATION. */
static bool
begin_for_witness (struct volume *v, const char *location, char **error)
{
  if (!volume_may_change (v, true, error))
    return false;
  retire_record (v, location);
  return true;
}

bool
volume_leg_remove (struct volume *v, struct volume_change *c, char **error)
{
  g_autofree char *witness = find_witness (v, c->what);

  if (witness != NULL)
    return volume_end_change (v, begin_for_witness (v, witness, error) &&
                                   log_files_change (v->files, witness, NULL, &c->cmd, error));

  const int slot = begin (v, c, error);
  const unsigned int quorum = slot >= 0 ? dm_log_quorum (v->log) : 0;
  if (slot < 0 ||
      !remove_leg (v, (struct removal){ REMOVAL_NAMED, slot, .cmd = &c->cmd }, c, error))
    return volume_end_change (v, false);
  remark_on_quorum (v, quorum, &c->cmd);
  return volume_end_change (v, true);
}

/* Keep the leg, and remove its successor. */
static bool
cancel_replace (struct volume *v, unsigned int slot, struct volume_change *c, char **error)
{
  const int other = dm_mirror_find_replacement (v->mirror, slot);

  if (other < 0)
    return refuse (error, "region '%s' is not being replaced", dm_mirror_leg_id (v->mirror, slot));
  return remove_leg (
    v, (struct removal){ REMOVAL_SUCCESSOR, other, .replaced = slot, .cmd = &c->cmd }, c, error);
}

/* The leg that is replaced is removed later, when no command can tell of this (Q13). */
static void
remark_on_split_brain (struct volume *v, unsigned int slot, struct command_context *cmd)
{
  g_autofree struct dm_mirror_status *status = g_new (struct dm_mirror_status, 1);

  dm_mirror_get_status (v->mirror, status);
  for (unsigned int i = 0; i < status->num_legs; i++)
    if (status->legs[i].slot == slot && g_strcmp0 (status->legs[i].reason, "split brain") == 0)
      remark (&v->owner, cmd, G_LOG_LEVEL_MESSAGE,
              "region '%s': has changes that this mirror has not, so its replica stays (split "
              "brain); 'dmioctl create NEW --from' saves them",
              dm_mirror_leg_id (v->mirror, slot));
  dm_mirror_status_clear (status);
}

bool
volume_leg_replace (struct volume *v, struct volume_change *c, char **error)
{
  g_autofree char *witness = c->to != NULL ? find_witness (v, c->what) : NULL;
  char number[16];

  if (witness != NULL)
    return volume_end_change (v, begin_for_witness (v, witness, error) &&
                                   add_member (v, c->to, NULL, witness, c, error));

  const int slot = begin (v, c, error);
  if (slot < 0)
    return false;
  g_snprintf (number, sizeof number, "%u", dm_mirror_leg_number (v->mirror, slot));

  g_autofree char *vote = cluster_vote_of (v->cluster, dm_mirror_leg_id (v->mirror, slot));
  if (c->to != NULL && vote != NULL)
    remark_on_split_brain (v, slot, &c->cmd);
  if (c->to != NULL)
    return volume_end_change (v, add_member (v, c->to, number, vote, c, error));
  return volume_end_change (v, cancel_replace (v, slot, c, error));
}

/* For commands that would move a machine's leg without its vote. */
static bool
is_no_machine (const struct volume *v, const char *text, char **error)
{
  AUTO_MEMBER machine;

  cluster_parse (v->cluster, text, &machine);
  return machine.log == NULL || refuse (error,
                                        "'%s' is the address of a machine; use 'dmioctl replace', "
                                        "also for a machine that has only got a new address",
                                        text);
}

bool
volume_leg_move (struct volume *v, struct volume_change *c, char **error)
{
  const int slot =
    is_no_machine (v, c->to, error) && answers (v, c->to, error) ? begin (v, c, error) : -1;
  AUTO_SPEC *to = spec_parse_region (c->to, NULL);
  g_autoptr (Inspections) all = inspections_new ();
  AUTO_SPEC *leg = slot >= 0 && to != NULL && (v->in_sidecars || v->params.label_disks) ?
                     inspection_expand (inspect (all, to), to) :
                     NULL;
  g_autofree char *location = leg != NULL ? spec_absolute_text (leg) : g_strdup (c->to);

  if (slot >= 0)
    free_slots (v);
  return volume_end_change (v,
                            slot >= 0 && quorum_expect_stranger (v, error) &&
                              follow_leg (v, legs_move (v->legs, slot, location, error), &c->cmd));
}

bool
volume_leg_rename (struct volume *v, struct volume_change *c, char **error)
{
  const int slot = begin (v, c, error);

  return volume_end_change (v, slot >= 0 && spec_is_name (c->to, error) &&
                                 dm_mirror_rename (v->mirror, slot, c->to, error) == 0);
}

/* Disks may have a new size even if the volume cannot grow. */
static bool
grow (struct volume *v, sector_t wanted, struct command_context *cmd, char **error)
{
  labels_verify (v->labels, true); /* first: the volume grows over the old partition tables */

  const bool ok = legs_grow (v->legs, wanted, log_files_make_room, v->files, cmd, error);

  spares_check (v->spares, cmd);
  return ok;
}

bool
volume_grow (struct volume *v, struct volume_change *c, char **error)
{
  return volume_may_change (v, true, error) && volume_end_change (v, grow (v, 0, &c->cmd, error));
}

bool
volume_enlarge (struct volume *v, struct volume_change *c, char **error)
{
  const sector_t before = dm_mirror_sectors (v->mirror);
  const uint64_t unit = v->cluster != NULL ? MAX (DM_SUM_BYTES, dm_mirror_block_size (v->mirror)) :
                                             dm_mirror_block_size (v->mirror);
  uint64_t size;

  if (!volume_may_change (v, true, error))
    return false;
  if (!g_ascii_string_to_unsigned (c->what, 10, 1, INT64_MAX, &size, NULL))
    return refuse (error, "size must be a positive number of bytes");

  const sector_t wanted = (size + unit - 1) / unit * unit / DM_IO_SECTOR_SIZE;

  if (wanted < before)
    return refuse_as (&c->cmd.refusal, REFUSAL_OUT_OF_RANGE, error,
                      "the volume has %" PRIu64 " bytes, and cannot shrink; name a larger size",
                      before * DM_IO_SECTOR_SIZE);
  if (wanted > dm_log_largest (v->log))
    return refuse_as (&c->cmd.refusal, REFUSAL_OUT_OF_RANGE, error,
                      "the log has room for a volume of %" PRIu64 " bytes; name a smaller size, or "
                      "copy the volume with 'dmioctl create --from'",
                      dm_log_largest (v->log) * DM_IO_SECTOR_SIZE);
  return volume_end_change (v, legs_may_grow (v->legs, wanted, &c->cmd, error) &&
                                 cluster_prepare_growth (v->cluster, wanted, error) &&
                                 grow (v, wanted, &c->cmd, error));
}

/*----------------------------------------------------------------------
 * Spares
 */

bool
volume_use_spare (struct volume *v, const char *what, const char *spare,
                  const struct identity *recorded, char **error)
{
  g_autofree char *member = g_strdup (what), *to = g_strdup (spare);
  struct volume_change change = { .what = member, .to = to, .cmd.ask = true, .recorded = recorded };

  return volume_leg_replace (v, &change, error);
}

/* A disk gets its disk label now, so that it can be found under any name. */
bool
volume_spare_add (struct volume *v, struct volume_change *c, char **error)
{
  struct labelling labels = { .undo = NULL };
  struct command_context cmd = { c->cmd.overwrite, .ask = true, .remarks = c->cmd.remarks };

  if (!volume_may_change (v, true, error) || !answers (v, c->what, error))
    return false;

  AUTO_SPEC *given = spec_parse_region (c->what, error);
  AUTO_SPEC *spec = given == NULL ?
                      NULL :
                    volume_labels_disk (v, given) ?
                      labelling_add (&labels, v->devices, v->log, given, &cmd, error) :
                      spec_ref (given);

  c->cmd.asked = cmd.asked && c->cmd.ask;
  if (cmd.asked && !c->cmd.asked)
    refuse (error, "%s; name another, or say --overwrite if that may be lost", *error);

  const bool ok =
    spec != NULL && spec_is_absolute (spec, error) && spares_add (v->spares, spec, &cmd, error);
  if (ok)
    overwrite_report (&v->owner, &c->cmd, spec, labels.lost);
  labelling_end (&labels, ok, &v->owner);
  return ok;
}

bool
volume_spare_remove (struct volume *v, struct volume_change *c, char **error)
{
  return volume_may_change (v, true, error) && spares_remove (v->spares, c->what, error);
}
