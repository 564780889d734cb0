/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* 'dmioctl machine check': can these machines be switched off now?  See
 * cluster/machines/switch-off.h. */

#include <config.h>

#include <stdio.h>

#include "backup/replicas.h"
#include "base/escape.h"
#include "cluster/machines/away.h"
#include "cluster/machines/zones.h"
#include "cluster/machines/switch-off.h"
#include "config/config-file.h"
#include "control/message.h"
#include "tool/dmioctl-value.h"
#include "tool/machines/known.h"
#include "tool/options.h"
#include "tool/service/register.h"
#include "tool/task.h"
#include "tool/terminal.h"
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
                 const struct inventory_machine *m, const GPtrArray *off)
{
  const struct inventory_place at = { m,
                                      m->survey != NULL ? survey_find (m->survey, v->name) : NULL };
  g_autofree char *name = at.replica != NULL ? replicas_find_last_copy (v, at, off) : NULL;

  if (name == NULL)
    return;

  const struct objection o = {
    g_strdup (v->name), "needed",
    g_strdup_printf ("volume '%s' needs it for the only copy of snapshot '%s'; use 'dmioctl heal'",
                     v->name, name)
  };
  g_ptr_array_add (reasons, g_memdup2 (&o, sizeof o));
}

static struct inventory *
take_inventory (char **arguments)
{
  g_autoptr (GPtrArray) addresses = g_ptr_array_new_null_terminated (1, g_free, TRUE);

  for (char **text = arguments; *text != NULL; text++) {
    AUTO_MACHINE named;

    if (machine_parse (&named, *text))
      g_ptr_array_add (addresses, g_steal_pointer (&named.address));
  }
  return known_inventory ((const char *const *)addresses->pdata, SHARED_TIMEOUT);
}

static GPtrArray *
find_machines (const struct inventory *all, char **arguments)
{
  GPtrArray *machines = g_ptr_array_new ();

  for (char **text = arguments; *text != NULL; text++) {
    const struct inventory_machine *m = known_find (all, *text);

    if (m == NULL)
      die ("'%s' is neither an address such as nbds://HOST nor the id of a known machine; see "
           "'dmioctl machine list --json'",
           *text);
    if (!g_ptr_array_find (machines, m, NULL))
      g_ptr_array_add (machines, (void *)m);
  }
  return machines;
}

/* With several machines, each reason begins with the one that it is about. */
static GPtrArray *
ask_one (const struct inventory *all, const struct inventory_machine *m, const GPtrArray *off)
{
  GPtrArray *reasons = switch_off_check_with (all, m, off, configured_quorum);

  for (guint i = 0; i < all->volumes->len && reasons->len == 0; i++)
    check_snapshots (reasons, all->volumes->pdata[i], m, off);
  for (guint i = 0; i < reasons->len && off->len > 1 && m->survey != NULL; i++) {
    struct objection *o = reasons->pdata[i];
    g_autofree char *text = o->text;

    o->text = g_strconcat (m->address, ": ", text, NULL);
  }
  return reasons;
}

/* Returns the reasons against it. */
static GPtrArray *
ask (const struct inventory *all, const GPtrArray *off)
{
  GPtrArray *reasons = ask_one (all, off->pdata[0], off);

  for (guint i = 1; i < off->len; i++)
    g_ptr_array_extend_and_steal (reasons, ask_one (all, off->pdata[i], off));
  return reasons;
}

/* An announcement does not say when the machine goes off, so it does not change the answer. */
static void
note_announced (const struct inventory *all, GPtrArray *off)
{
  for (guint i = 0; i < all->machines->len; i++) {
    const struct inventory_machine *m = all->machines->pdata[i];

    if (m->survey != NULL && m->same == NULL && !g_ptr_array_find (off, m, NULL) &&
        inventory_is_away (all, m, NULL))
      note ("%s is announced as away, but this answer counts on it; check the machines together, "
            "or use 'dmioctl machine back'",
            m->address);
  }
}

static gboolean
is_same_computer (const void *a, const void *b)
{
  return zones_same_computer (((const struct inventory_machine *)a)->survey,
                              ((const struct inventory_machine *)b)->survey);
}

/* The addresses of the other machines on the computers of OFF. */
static char **
find_others (const struct inventory *all, GPtrArray *off)
{
  g_autoptr (GStrvBuilder) others = g_strv_builder_new ();

  for (guint i = 0; i < all->machines->len; i++) {
    const struct inventory_machine *m = all->machines->pdata[i];

    if (m->same == NULL && !g_ptr_array_find (off, m, NULL) &&
        g_ptr_array_find_with_equal_func (off, m, is_same_computer, NULL))
      g_strv_builder_add (others, m->address);
  }
  return g_strv_builder_end (others);
}

static char *
line_of (const struct objection *o)
{
  return escape_line (o->text);
}

static void
print_json (const GPtrArray *reasons, char **others)
{
  GVariantBuilder answer = MESSAGE_OBJECT, list = MESSAGE_LIST,
                  addresses = G_VARIANT_BUILDER_INIT (G_VARIANT_TYPE ("av"));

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
  for (char **other = others; *other != NULL; other++)
    g_variant_builder_add (&addresses, "v", message_name (*other));
  message_put (&answer, "same_computer", g_variant_builder_end (&addresses));

  g_autoptr (GVariant) json = g_variant_ref_sink (g_variant_builder_end (&answer));
  value_print (json);
}

static void
print_text (char **arguments, const GPtrArray *reasons, char **others)
{
  g_autofree char *named = g_strjoinv (" ", arguments), *unnamed = g_strjoinv (" ", others);

  if (*others != NULL)
    note ("the same computer also has %s; to switch off the computer, check all of its machines "
          "together",
          unnamed);
  printf ("machine%s %s %s be switched off now\n", arguments[1] != NULL ? "s" : "", named,
          reasons->len == 0 ? "can" : "cannot");
  for (unsigned int i = 0; i < reasons->len; i++) {
    g_autofree char *line = line_of (reasons->pdata[i]);

    terminal_printf ("  %s\n", line);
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
    g_autoptr (Inventory) all = take_inventory (arguments);
    g_autoptr (GPtrArray) off = find_machines (all, arguments), reasons = ask (all, off);
    const double waited = (double)(g_get_monotonic_time () - began) / G_USEC_PER_SEC;

    if (reasons->len == 0 || !options.wait || waited >= options.timeout) {
      g_auto (GStrv) others = find_others (all, off);

      note_announced (all, off);
      if (options.as_json)
        print_json (reasons, others);
      else
        print_text (arguments, reasons, others);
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
