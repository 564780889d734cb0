/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* One function for each method: see changes.h. */

#include <config.h>

#include <string.h>

#include <glib.h>

#include "control/changes.h"
#include "control/scrub.h"
#include "volume/remarks.h"

/* The slot of the leg that CHANGE names, or -1 with a message in *ERROR. */
static int
find_leg (struct assembly *a, const struct change *change, char **error)
{
  int leg = legs_find_slot (assembly_mirror (a), change->what);

  if (leg < 0)
    *error = g_strdup_printf ("there is no leg '%s'; 'dmioctl status' shows the legs: give a number, a "
                              "name, or a SPEC as it is there", change->what);
  return leg;
}

static bool
fail (struct assembly *a, const struct change *change, char **error)
{
  int leg = find_leg (a, change, error);

  return leg >= 0 && legs_fail (assembly_mirror (a), leg, error) == 0;
}

static bool
add (struct assembly *a, const struct change *change, char **error)
{
  const struct legs_addition addition = {
    .text = change->what, .add = change->add, .consent = change->consent,
  };

  return assembly_add (a, &addition, error) >= 0;
}

static bool
move (struct assembly *a, const struct change *change, char **error)
{
  int leg = find_leg (a, change, error);

  return leg >= 0 && assembly_move (a, leg, change->to, error) >= 0;
}

static bool
remove_leg (struct assembly *a, const struct change *change, char **error)
{
  g_autofree struct damage_list *damage = g_new (struct damage_list, 1);
  int leg = find_leg (a, change, error);

  if (leg < 0 || assembly_remove (a, leg, error) != 0)
    return false;
  dm_mirror_get_damage (assembly_mirror (a), damage);
  if (damage->n > 0)
    remark ("blocks are listed as damaged, and region '%s' may have the only right copy of some: keep it "
            "until a scrub has emptied the list", dm_mirror_leg_id (assembly_mirror (a), leg));
  return true;
}

/* The leg keeps its place, and the region that was to take it is removed. */
static bool
cancel_replacing (struct assembly *a, unsigned int leg, char **error)
{
  int other = dm_mirror_find_replacement (assembly_mirror (a), leg);

  if (other >= 0)
    return assembly_remove (a, other, error) == 0;
  *error = g_strdup_printf ("region '%s' is not being replaced",
                            dm_mirror_leg_id (assembly_mirror (a), leg));
  return false;
}

static bool
replace (struct assembly *a, const struct change *change, char **error)
{
  int leg = find_leg (a, change, error);
  g_autofree char *number = leg >= 0 ?
    g_strdup_printf ("%u", dm_mirror_leg_number (assembly_mirror (a), leg)) : NULL;
  const struct legs_addition addition = {
    .text = change->to, .add = change->add, .replaces = number, .consent = change->consent,
  };

  if (leg < 0)
    return false;
  return change->to != NULL ? assembly_add (a, &addition, error) >= 0 :
    cancel_replacing (a, leg, error);
}

static bool
rename_leg (struct assembly *a, const struct change *change, char **error)
{
  int leg = find_leg (a, change, error);

  return leg >= 0 && spec_is_name (change->to, error) &&
    dm_mirror_rename (assembly_mirror (a), leg, change->to, error) == 0;
}

static bool
grow (struct assembly *a, const struct change *change, char **error)
{
  return assembly_grow (a, error) == 0;
}

static bool
log_add (struct assembly *a, const struct change *change, char **error)
{
  return copies_add (assembly_copies (a), assembly_log (a), change->what, change->consent, error);
}

static bool
log_remove (struct assembly *a, const struct change *change, char **error)
{
  return copies_remove (assembly_copies (a), assembly_log (a), change->what, error);
}

static bool
log_move (struct assembly *a, const struct change *change, char **error)
{
  return copies_move (assembly_copies (a), assembly_log (a), change->what, change->to,
                      change->consent, error);
}

static bool
integrity_on (struct assembly *a, const struct change *change, char **error)
{
  return assembly_set_integrity (a, true, error);
}

static bool
integrity_off (struct assembly *a, const struct change *change, char **error)
{
  return assembly_set_integrity (a, false, error);
}

static bool
start_scrub (struct assembly *a, const struct change *change, char **error)
{
  const struct change source = { .what = change->from };
  int from = change->from != NULL ? find_leg (a, &source, error) : -1;

  return (change->from == NULL || from >= 0) && scrub_start (change->rate, change->repair || from >= 0, from, error);
}

static bool
pause_scrub (struct assembly *a, const struct change *change, char **error)
{
  return scrub_pause (error);
}

static bool
resume_scrub (struct assembly *a, const struct change *change, char **error)
{
  return scrub_resume (error);
}

static bool
stop_scrub (struct assembly *a, const struct change *change, char **error)
{
  return scrub_stop (error);
}

static const struct change_method methods[] = {
  { "fail", "leg", CHANGE_NO_TO, fail },
  { "add", "leg", CHANGE_NO_TO, add },
  { "remove", "leg", CHANGE_NO_TO, remove_leg },
  { "replace", "leg", CHANGE_MAY_HAVE_TO, replace },
  { "move", "leg", CHANGE_NEEDS_TO, move },
  { "rename", "leg", CHANGE_NEEDS_TO, rename_leg },
  { "grow", NULL, CHANGE_NO_TO, grow },
  { "log_add", "copy", CHANGE_NO_TO, log_add },
  { "log_remove", "copy", CHANGE_NO_TO, log_remove },
  { "log_move", "copy", CHANGE_NEEDS_TO, log_move },
  { "integrity_on", NULL, CHANGE_NO_TO, integrity_on },
  { "integrity_off", NULL, CHANGE_NO_TO, integrity_off },
  { "scrub_start", NULL, CHANGE_NO_TO, start_scrub },
  { "scrub_pause", NULL, CHANGE_NO_TO, pause_scrub },
  { "scrub_resume", NULL, CHANGE_NO_TO, resume_scrub },
  { "scrub_stop", NULL, CHANGE_NO_TO, stop_scrub },
};

const struct change_method *
change_find (const char *name)
{
  size_t i;

  for (i = 0; i < G_N_ELEMENTS (methods); i++)
    if (strcmp (methods[i].name, name) == 0)
      return &methods[i];
  return NULL;
}

void
change_list (GString *names)
{
  size_t i;

  for (i = 0; i < G_N_ELEMENTS (methods); i++)
    g_string_append_printf (names, ", %s", methods[i].name);
}
