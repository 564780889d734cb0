/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <inttypes.h>
#include <unistd.h>

#include "backup/target/archive.h"
#include "control/message.h"
#include "devices/write-gate.h"
#include "host/files.h"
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

/* Call METHOD with the name that the volume has for TARGET, and with TO unless that is NULL. */
static bool
tell_volume (const char *uuid, const char *method, const char *target, const char *to)
{
  g_autoptr (GVariant) status = tell_status (uuid);
  g_autofree char *control = control_of (uuid);

  if (status == NULL || control == NULL)
    return false;

  g_autofree char *name = target_name_in (status, target) ?: target_name (target);
  GVariant *params = g_variant_new_parsed ("{'target': %v}", message_name (name));
  return send_to (control, method,
                  to != NULL ? message_with (params, "to", message_name (to)) : params);
}

void
tell_removal (void *target, const struct backup_header *image, const struct history_entry *entry)
{
  g_autofree char *time = history_format_time (entry->instant);
  g_autofree char *point = g_strdup_printf ("point %" PRIu64 " of %s", entry->number, time);

  note ("removing %s", point);
  tell_volume (image->uuid, "backup_pruned", target, point);
}

/* Disks may take turns under one NAME. */
static bool
lists_later (GVariant *status, const char *name, uint64_t instant)
{
  g_autoptr (GVariant) time = g_variant_ref_sink (message_time (instant));
  g_autoptr (GVariant) listed = target_name_find (status, name);

  return g_strcmp0 (value_get_string (listed, "instant"), g_variant_get_string (time, NULL)) > 0;
}

/* False if NAME was no file, or the server is of a release that can only forget it. */
static bool
tell_deleted_file (const char *uuid, const char *name)
{
  AUTO_SPEC *spec = spec_parse_at_start (name, false, NULL);
  g_autofree char *control = control_of (uuid), *why = NULL;

  if (control == NULL || spec == NULL || spec->is_uri || access (spec->absolute, F_OK) == 0)
    return false;

  g_autoptr (GVariant) result = call_at (
    control, "backup_deleted", g_variant_new_parsed ("{'target': %v}", message_name (name)), &why);
  return result != NULL;
}

void
tell_deletion (const char *target, const char *uuid, uint64_t instant)
{
  g_autoptr (GVariant) status = tell_status (uuid);
  g_auto (GStrv) names = status != NULL ? target_names_in (status, target) : NULL;

  for (char **name = names; name != NULL && *name != NULL; name++)
    if (lists_later (status, *name, instant))
      note ("the mirror still lists %s, for a later backup than this; if that is gone, too, use "
            "'dmioctl backup forget'",
            *name);
    else if (!tell_deleted_file (uuid, *name))
      tell_volume (uuid, "backup_forget", *name, NULL);
}

void
tell_rule (const char *target, const struct backup_header *image)
{
  g_autoptr (GVariant) status = tell_status (image->uuid);
  g_autofree char *name = status != NULL ? target_name_in (status, target) : NULL;
  g_autofree char *control = control_of (image->uuid), *rule = retention_describe (&image->keep);
  g_autofree char *why = NULL;
  g_autoptr (GVariant) result = NULL;

  if (status != NULL && (name == NULL || lists_later (status, name, image->instant)))
    return;
  if (status != NULL && control != NULL)
    result = call_at (
      control, "backup_rule",
      g_variant_new_parsed ("{'target': %v, 'to': <%s>}", message_name (name), rule), &why);
  if (result == NULL)
    note ("its mirror has not heard of the rule (%s); if the next backup makes a new image, give "
          "it --keep, too",
          why ?: "it does not run here");
}

/* NULL if the volume is not known here. */
static char *
path_of_mark (const struct backup_header *image)
{
  g_autoptr (Host) host = mirrors_new_host ();
  g_autoptr (Mirror) mirror = host_mirror_of (host, image->uuid);

  return mirror != NULL ? g_strdup_printf ("%s/%s@%" PRIx64 ".damaged", host->state, mirror->name,
                                           image->instant) :
                          NULL;
}

char *
tell_damage_mark (const struct backup_header *image)
{
  g_autofree char *mark = path_of_mark (image);

  return mark != NULL && access (mark, F_OK) == 0 ? g_steal_pointer (&mark) : NULL;
}

void
tell_remove_mark (char *mark)
{
  struct stat st;
  const int err = mark != NULL && lstat (mark, &st) == 0 ? write_gate_remove (mark, &st) : 0;

  if (err != 0)
    note ("%s cannot be removed: %s", mark, g_strerror (err));
  g_free (mark);
}

/* IMAGE is NULL if it cannot be read. */
static void
leave_mark (const char *target, const struct backup_header *image)
{
  g_autofree char *mark = image != NULL ? path_of_mark (image) : NULL, *why = NULL;

  if (mark == NULL || !host_make_directory_of (mark, &why) || !host_write_file (mark, "", &why))
    note ("%s: its mirror may not hear of the damage; make its next backup with --full", target);
  if (why != NULL)
    note ("%s", why);
}

bool
tell_damage_of (const char *target, const struct backup_header *image)
{
  leave_mark (target, image);
  return tell_volume (image->uuid, "backup_damaged", target, NULL);
}

/* The header is read again, since updates go on beside a reader. */
void
tell_damage (const char *target, const char *uuid)
{
  const struct task task = { note, .is_interrupted = die_is_interrupted };
  struct backup_header image;

  leave_mark (target, archive_peek (&task, target, &image, NULL) ? &image : NULL);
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
