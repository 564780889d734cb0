/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* 'dmioctl heal'.  Any server resyncs its volume by itself, so a stopped volume only needs one. */

#include <config.h>

#include <stdio.h>
#include <string.h>

#include "config/record.h"
#include "config/refuse.h"
#include "control/message.h"
#include "offline/offline.h"
#include "tool/die.h"
#include "tool/dmioctl-value.h"
#include "tool/machines/known.h"
#include "tool/machines/resync.h"
#include "tool/names.h"
#include "tool/options.h"
#include "tool/tool-private.h"

struct lack {
  const struct inventory_machine *silent; /* the machine of a member that does not work; or NULL */
  bool can_resync;                        /* such a member is not on a silent machine */
};

static void
find_lack (const GArray *members, struct lack *lack)
{
  for (unsigned int i = 0; i < members->len; i++) {
    const struct inventory_member *m = &g_array_index (members, struct inventory_member, i);

    if (!m->works && m->place.machine != NULL && m->place.machine->survey == NULL)
      lack->silent = m->place.machine;
    else if (!m->works)
      lack->can_resync = true;
  }
}

static bool
is_complete (GVariant *status)
{
  g_autoptr (GVariant) health = value_get_object (status, "health");

  return value_get_bool (health, "complete");
}

static bool
heal (const struct inventory_volume *v, char **error)
{
  struct lack lack = { .silent = NULL };

  find_lack (v->legs, &lack);
  find_lack (v->voters, &lack);
  if (!resync_is_possible (v, error))
    return false;
  if (lack.silent != NULL && !lack.can_resync)
    return refuse (error, "%s; bring that machine back, or use 'dmioctl machine drain'",
                   lack.silent->error.text);

  g_autoptr (Callee) c = callee_open (v, error);
  return c != NULL && resync_await (c, is_complete, error);
}

/* A volume may have been started or stopped while the one before it was healed. */
static void
heal_if_needed (const struct inventory_volume *was, bool is_stale, GVariantBuilder *list)
{
  g_autoptr (Inventory) now = is_stale ? known_inventory (NULL, SHARED_TIMEOUT) : NULL;
  const struct inventory_volume *v = now != NULL ? inventory_volume (now, was->uuid) : was;
  g_autofree char *why = NULL;

  if (v == NULL)
    refuse (&why, "it is not found any more; see 'dmioctl machine list'");
  else if (!inventory_is_whole (v))
    heal (v, &why);
  resync_report (list, was, "is whole", NULL, why);
}

void
command_heal (char **arguments)
{
  const char *name = arguments[0] != NULL ? arguments[0] : mirror_option;
  g_autoptr (Inventory) all = known_inventory (NULL, SHARED_TIMEOUT);
  g_auto (GVariantBuilder) list = MESSAGE_LIST;
  unsigned int n = 0;

  if (all->machines->len == 0)
    die ("this host knows no machine; 'dmioctl machine add nbds://HOST' adds one");
  for (unsigned int i = 0; i < all->volumes->len; i++) {
    const struct inventory_volume *v = all->volumes->pdata[i];

    if (name != NULL ? strcmp (v->name, name) == 0 :
                       !inventory_is_whole (v) &&
                         !record_has (v->log->record, RECORD_CREATE, RECORD_CREATE_BEGUN))
      heal_if_needed (v, n++ > 0, &list);
  }
  if (name != NULL && n == 0)
    die ("no machine that answers has a volume '%s'; see 'dmioctl list'", name);
  if (name == NULL)
    resync_check_silent (all);
  if (options.as_json)
    value_print (g_variant_builder_end (&list));
  else if (n == 0 && options.exit_status == 0)
    printf ("all volumes are whole\n");
}
