/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <inttypes.h>

#include "control/message.h"
#include "tool/backup/target-name.h"
#include "tool/backup/tell.h"
#include "tool/die.h"
#include "tool/dmioctl-server.h"
#include "tool/dmioctl-value.h"
#include "tool/names.h"

static GVariant *
call_at (const char *control, const char *method, GVariant *params, char **error)
{
  return try_to_call_mirror (&(struct mirror){ .control = (char *)control }, method, params, error);
}

static char *
control_of (const char *uuid)
{
  g_autoptr (Host) host = mirrors_new_host ();
  g_autoptr (Mirror) mirror = socket_path == NULL ? host_mirror_of (host, uuid) : NULL;

  return g_strdup (mirror != NULL ? mirror->control : socket_path);
}

GVariant *
tell_status (const char *uuid)
{
  g_autofree char *control = control_of (uuid), *why = NULL;
  g_autoptr (GVariant) status =
    control != NULL ? call_at (control, "status", no_params (), &why) : NULL;

  return status != NULL && g_strcmp0 (value_get_string (status, "uuid"), uuid) == 0 ?
           g_steal_pointer (&status) :
           NULL;
}

static bool
send_to (const char *control, const char *method, GVariant *params)
{
  g_autofree char *why = NULL;
  g_autoptr (GVariant) result = call_at (control, method, params, &why);

  if (result == NULL)
    note ("that cannot be made an event: %s", why);
  return result != NULL;
}

void
tell_volume (const char *uuid, const char *method, const char *target, const char *to)
{
  g_autoptr (GVariant) status = tell_status (uuid);
  g_autofree char *control = control_of (uuid);

  if (status == NULL || control == NULL)
    return;

  g_autofree char *name = target_name_in (status, target) ?: target_name (target);
  GVariant *params = g_variant_new_parsed ("{'target': %v}", message_name (name));
  send_to (control, method, to != NULL ? message_with (params, "to", message_name (to)) : params);
}

void
tell_removal (void *target, const struct backup_header *image, const struct history_entry *entry)
{
  g_autofree char *time = history_format_time (entry->instant);
  g_autofree char *point = g_strdup_printf ("point %" PRIu64 " of %s", entry->number, time);

  note ("removing %s", point);
  tell_volume (image->uuid, "backup_pruned", target, point);
}

void
tell_damage (const char *target, const char *uuid)
{
  tell_volume (uuid, "backup_damaged", target, NULL);
}

bool
tell_reason (const char *control, const char *method, const char *reason)
{
  return control == NULL ||
         send_to (control, method, g_variant_new_parsed ("{'reason': %v}", message_name (reason)));
}

void
tell_warning (const char *control, const char *fmt, ...)
{
  va_list args;

  va_start (args, fmt);
  g_autofree char *text = g_strdup_vprintf (fmt, args);
  va_end (args);
  note ("%s", text);
  tell_reason (control, "schedule_warning", text);
}
