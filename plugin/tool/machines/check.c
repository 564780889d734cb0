/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* 'dmioctl machine check': can this machine be switched off now?  See cluster/switch-off.h. */

#include <config.h>

#include <stdio.h>

#include "backup/replicas.h"
#include "base/escape.h"
#include "cluster/switch-off.h"
#include "config/config-file.h"
#include "control/message.h"
#include "tool/dmioctl-value.h"
#include "tool/machines/known.h"
#include "tool/options.h"
#include "tool/service/register.h"
#include "tool/task.h"
#include "tool/tool-private.h"

#define EXIT_NO 2
#define PAUSE_USEC (G_USEC_PER_SEC / 2)

static unsigned int
configured_quorum (const struct inventory_volume *v)
{
  g_autoptr (Mirror) mirror = mirror_check_name (v->name) == NULL ? mirror_new (v->name) : NULL;
  g_auto (GStrv) values = mirror != NULL && mirror_is_of (mirror, v->uuid) ?
                            config_file_values (mirror->config, "quorum") :
                            NULL;
  uint64_t most = 0;

  for (char **value = values; value != NULL && *value != NULL; value++)
    most = MAX (most, g_ascii_strtoull (*value, NULL, 10));
  return MIN (most, DM_IO_MAX_REGIONS);
}

static void
check_snapshots (GPtrArray *reasons, const struct inventory_volume *v,
                 const struct inventory_machine *m)
{
  const struct inventory_place at = { m,
                                      m->survey != NULL ? survey_find (m->survey, v->name) : NULL };
  g_autofree char *name = at.replica != NULL ? replicas_find_only_copy (v, at) : NULL;

  if (name == NULL)
    return;

  const struct objection o = {
    g_strdup (v->name), "needed",
    g_strdup_printf ("volume '%s' needs it for the only copy of snapshot '%s'; use 'dmioctl heal'",
                     v->name, name)
  };
  g_ptr_array_add (reasons, g_memdup2 (&o, sizeof o));
}

/* Returns the reasons against it. */
static GPtrArray *
ask (const char *text)
{
  AUTO_MACHINE named;
  const bool is_address = machine_parse (&named, text);
  g_autoptr (Inventory) all = known_inventory (
    (const char *const[]){ is_address ? named.address : NULL, NULL }, SHARED_TIMEOUT);
  const struct inventory_machine *machine = known_find (all, text);

  if (machine == NULL)
    die ("'%s' is neither an address such as nbds://HOST nor the id of a known machine; see "
         "'dmioctl machine list --json'",
         text);

  GPtrArray *reasons = switch_off_check (all, machine, configured_quorum);
  for (guint i = 0; i < all->volumes->len && reasons->len == 0; i++)
    check_snapshots (reasons, all->volumes->pdata[i], machine);
  return reasons;
}

static char *
line_of (const struct objection *o)
{
  return escape_line (o->text);
}

static void
print_answer (const char *text, const GPtrArray *reasons)
{
  GVariantBuilder answer = MESSAGE_OBJECT, list = MESSAGE_LIST;

  for (unsigned int i = 0; i < reasons->len; i++) {
    const struct objection *o = reasons->pdata[i];
    GVariantBuilder reason = MESSAGE_OBJECT;

    message_put (&reason, "volume", message_string (o->volume));
    message_put (&reason, "cause", message_string (o->cause));
    message_put (&reason, "text", message_string (o->text));
    g_variant_builder_add_value (&list, g_variant_builder_end (&reason));
  }
  message_put (&answer, "safe", g_variant_new_boolean (reasons->len == 0));
  message_put (&answer, "reasons", g_variant_builder_end (&list));

  g_autoptr (GVariant) json = g_variant_ref_sink (g_variant_builder_end (&answer));
  if (options.as_json) {
    value_print (json);
    return;
  }
  printf ("machine %s %s be switched off now\n", text, reasons->len == 0 ? "can" : "cannot");
  for (unsigned int i = 0; i < reasons->len; i++) {
    g_autofree char *line = line_of (reasons->pdata[i]);

    printf ("  %s\n", line);
  }
}

void
command_machine_check (char **arguments)
{
  const gint64 began = g_get_monotonic_time ();
  g_autofree char *told = NULL;

  if (options.timeout != FOREVER && !options.wait)
    die ("--timeout: is the limit of --wait; say that, too");
  for (;;) {
    g_autoptr (GPtrArray) reasons = ask (arguments[0]);
    const double waited = (double)(g_get_monotonic_time () - began) / G_USEC_PER_SEC;

    if (reasons->len == 0 || !options.wait || waited >= options.timeout) {
      print_answer (arguments[0], reasons);
      options.exit_status = reasons->len == 0 ? EXIT_SUCCESS : EXIT_NO;
      return;
    }

    char *first = line_of (reasons->pdata[0]);
    if (g_strcmp0 (first, told) != 0)
      note ("waiting: %s", first);
    g_free (told);
    told = first;
    g_usleep (PAUSE_USEC);
  }
}
