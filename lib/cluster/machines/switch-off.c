/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <stdarg.h>

#include "cluster/leftovers.h"
#include "cluster/room.h"
#include "cluster/machines/zones.h"
#include "cluster/machines/switch-off.h"

#define MEMBER(array, i) (&g_array_index (array, struct inventory_member, i))

struct check {
  const struct inventory *all;
  const struct inventory_machine *machine;
  const GPtrArray *off; /* that, and those that are switched off with it */
  switch_off_quorum *configured_quorum;
  GPtrArray *objections;
};

static void
free_objection (void *data)
{
  struct objection *o = data;

  g_free (o->volume);
  g_free (o->text);
  g_free (o);
}

/* VOLUME may be NULL. */
static void G_GNUC_PRINTF (4, 5)
  object (struct check *c, const char *volume, const char *cause, const char *format, ...)
{
  struct objection *o = g_new (struct objection, 1);
  va_list arguments;

  va_start (arguments, format);
  *o = (struct objection){ g_strdup (volume), cause, g_strdup_vprintf (format, arguments) };
  va_end (arguments);
  g_ptr_array_add (c->objections, o);
}

/* In a trial with all leg servers on one computer, a machine is no more than its leg server. */
static bool
is_on_one_computer (const struct inventory_volume *v, const struct survey *own)
{
  uint64_t found = 0;

  for (unsigned int i = 0; i < v->voters->len; i++) {
    const struct inventory_member *m = MEMBER (v->voters, i);
    const struct survey *s = m->is_found ? m->place.machine->survey : NULL;

    if (s != NULL && !zones_same_computer (s, own))
      return false;
    found |= (uint64_t)(s != NULL) << i;
  }
  return inventory_are_enough (v, found);
}

static void
check_server (struct check *c, const struct inventory_volume *v)
{
  const struct survey *s = c->machine->survey;

  if (v->server == NULL)
    return;
  if (s->host == NULL)
    object (c, v->name, "unknown",
            "volume '%s' is served on %s, and the leg server is too old to tell whether that is "
            "its own host; upgrade it",
            v->name, term_host (v->server));
  else if (term_is_of_host (v->server, s->host) && !is_on_one_computer (v, s))
    object (c, v->name, "served",
            "volume '%s' is served there, on %s; stop it, or use 'dmioctl start %s --takeover' on "
            "a host with another name",
            v->name, term_host (v->server), v->name);
}

static const char *
fault_of (const struct inventory_member *m)
{
  if (m->address == NULL)
    return "is on no machine, and cannot be judged";
  if (m->place.machine == NULL || m->place.machine->survey == NULL)
    return "does not answer";
  if (m->place.replica != NULL && m->place.replica->hangs)
    return "hangs";
  if (!m->is_found)
    return "is missing";
  if (m->place.replica != NULL && m->place.replica->cannot_store)
    return "cannot be written";
  return m->works ? "is not in use by the server" : "is not in sync";
}

static bool
goes_off (const struct check *c, const struct inventory_member *m)
{
  return g_ptr_array_find ((GPtrArray *)c->off, m->place.machine, NULL);
}

/* The first of the other members that is not used; or NULL. */
static const struct inventory_member *
find_fault (const struct check *c, const GArray *members)
{
  for (unsigned int i = 0; i < members->len; i++)
    if (!MEMBER (members, i)->is_used && !goes_off (c, MEMBER (members, i)))
      return MEMBER (members, i);
  return NULL;
}

static bool
is_replacing (const struct inventory_volume *v)
{
  for (unsigned int i = 0; i < v->legs->len; i++)
    if (v->log->super.legs[MEMBER (v->legs, i)->slot].replaces >= 0)
      return v->server != NULL;
  return false;
}

/* The other legs are enough for QUORUM.  But can they serve all that the one on this machine can?
 */
static void
check_other_legs (struct check *c, const struct inventory_volume *v, unsigned int quorum)
{
  const struct inventory_member *full = NULL;
  unsigned int with_room = 0;
  bool has_leg = false;

  for (unsigned int i = 0; i < v->legs->len; i++) {
    const struct inventory_member *leg = MEMBER (v->legs, i);

    if (leg->is_used && goes_off (c, leg))
      has_leg |= leg->place.machine == c->machine;
    else if (leg->is_used && room_is_full (leg))
      full = leg;
    else
      with_room += leg->is_used;
  }
  if (has_leg && full != NULL && with_room < quorum)
    object (c, v->name, "needed", "volume '%s' needs it, as %s is full; free some space there",
            v->name, full->place.machine->address);
  else if (has_leg && inventory_damage (v) & ~DAMAGE_FAILS_READS)
    object (c, v->name, "needed",
            "volume '%s' has damage, so this may be the only good copy of a block; use 'dmioctl "
            "scrub %s' on its host",
            v->name, v->name);
}

static void
check_members (struct check *c, const struct inventory_volume *v)
{
  const struct survey_replica *r = survey_find (c->machine->survey, v->name);
  const bool may_have_one =
    inventory_has_member (v, c->machine) || (r != NULL && (r->hangs || !inventory_is_certain (v)));
  const unsigned int quorum = MAX (c->configured_quorum (v), v->run_quorum);

  if (may_have_one && v->log->lacks_names) {
    object (c, v->name, "unknown",
            "the legs or settings of volume '%s' cannot be read from its log; see 'dmioctl log'",
            v->name);
    return;
  }
  if (!may_have_one || inventory_is_abandoned (v) || (v->is_given_up && v->is_rescue_done))
    return;
  if (inventory_goes_on (v, c->off, quorum)) {
    check_other_legs (c, v, quorum);
    return;
  }

  const struct inventory_member *m = find_fault (c, v->legs) ?: find_fault (c, v->voters);
  if (m == NULL && is_replacing (v))
    object (c, v->name, "needed",
            "volume '%s' needs it while one of its legs is being replaced; wait until that has "
            "ended",
            v->name);
  else if (m == NULL && c->off->len > 1)
    object (c, v->name, "needed",
            "volume '%s' would have too few legs or votes left; switch off fewer at a time",
            v->name);
  else if (m == NULL)
    object (c, v->name, "needed",
            "volume '%s' needs it for quorum=%u; add a leg, or lower that and restart the volume",
            v->name, quorum);
  else
    object (c, v->name, "needed", "volume '%s' needs it, as its %s at %s %s; %s", v->name,
            m->slot < 0 ? "voter" : "leg",
            m->address ?:
              m->spec  ?:
                         "an unknown place",
            fault_of (m),
            v->server != NULL ? "'dmioctl status' on its host says more" :
                                "once that is in working order, use 'dmioctl heal'");
}

/* Backups and blank replicas have no label. */
static void
check_stray (struct check *c, struct inventory_place at)
{
  const struct survey_replica *r = at.replica;
  const char *uuid = survey_uuid (r);
  const struct inventory_volume *v = uuid != NULL ? inventory_volume (c->all, uuid) : NULL;

  if (r->hangs && inventory_volume_called (c->all, r->name) == NULL)
    object (c, r->name, "unknown",
            "the replica '%s' hangs, and no other machine knows its volume; look at its disk, or "
            "use 'dmioctl machine add' for the others",
            r->name);
  else if (leftover_has_unknown_user (c->all, at))
    object (c, r->name, "unknown",
            "the replica '%s' is in use, but no majority log names it; stop its server", r->name);
  else if (uuid != NULL && v == NULL && leftover_kind (c->all, at) == LEFTOVER_NONE)
    object (c, r->name, "unknown",
            "no machine has the log of the replica '%s'; use 'dmioctl machine add' for the other "
            "machines of its volume, or remove its directory if that is gone",
            r->name);
}

static void
check_machine (struct check *c)
{
  if (c->machine->survey == NULL) {
    object (c, NULL, "unreachable", "%s; so what it has is not known", c->machine->error.text);
    return;
  }
  for (unsigned int i = 0; i < c->all->volumes->len; i++) {
    check_server (c, c->all->volumes->pdata[i]);
    check_members (c, c->all->volumes->pdata[i]);
  }
  for (unsigned int i = 0; i < c->all->strays->len; i++) {
    const struct inventory_place at = g_array_index (c->all->strays, struct inventory_place, i);

    if (at.machine == c->machine)
      check_stray (c, at);
  }
}

GPtrArray *
switch_off_check_with (const struct inventory *all, const struct inventory_machine *machine,
                       const GPtrArray *off, switch_off_quorum *configured_quorum)
{
  struct check c = { all, machine, off, configured_quorum,
                     g_ptr_array_new_with_free_func (free_objection) };

  check_machine (&c);
  return c.objections;
}

GPtrArray *
switch_off_check (const struct inventory *all, const struct inventory_machine *machine,
                  switch_off_quorum *configured_quorum)
{
  g_autoptr (GPtrArray) off = g_ptr_array_new ();

  g_ptr_array_add (off, (void *)machine);
  return switch_off_check_with (all, machine, off, configured_quorum);
}
