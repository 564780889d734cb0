/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The commands that prune, delete and forget a backup, and their dry runs (B11). */

#include <config.h>

#include <inttypes.h>

#include "backup/target/archive.h"
#include "base/escape.h"
#include "control/message.h"
#include "tool/backup/backup.h"
#include "tool/backup/resolve.h"
#include "tool/backup/target-name.h"
#include "tool/backup/tell.h"
#include "tool/confirm.h"
#include "tool/dmioctl-server.h"
#include "tool/dmioctl-value.h"
#include "tool/options.h"
#include "tool/task.h"
#include "tool/tool-private.h"

struct deletion {
  char *spec;
  char *uuid;       /* of the volume, if that runs here and lists the target */
  char *mark;       /* see tell_damage_mark */
  uint64_t instant; /* of the image */
  unsigned int removed;
};

void
backup_show_preview (const GArray *entries)
{
  g_auto (GVariantBuilder) list = MESSAGE_LIST;
  const guint n = entries != NULL ? entries->len : 0;

  for (guint i = 0; i < n; i++) {
    const struct history_entry *entry = &g_array_index (entries, struct history_entry, i);
    g_autofree char *time = history_format_time (entry->instant);

    g_variant_builder_add_parsed (&list, "{'point': <%t>, 'instant': %v}", entry->number,
                                  message_time (entry->instant));
    if (!options.as_json)
      printf ("would remove point %" PRIu64 " of %s\n", entry->number, time);
  }
  if (options.as_json)
    value_print (g_variant_new_parsed ("{'would_remove': %v}", g_variant_builder_end (&list)));
  else if (n == 0)
    printf ("no point would be removed\n");
}

/* NULL without --dry-run. */
static GArray *
new_preview (void)
{
  return options.dry_run ? g_array_new (FALSE, FALSE, sizeof (struct history_entry)) : NULL;
}

static bool
is_reported (const struct backup_header *image)
{
  g_autofree char *mark = tell_damage_mark (image);

  return mark != NULL;
}

void
command_backup_prune (char **arguments)
{
  g_autofree struct backup_keep *keep = backup_parse_keep ();
  g_autofree char *spec = resolve_for_removal (arguments[0]);
  g_autoptr (GArray) preview = new_preview ();
  const struct target_pruning pruning = { keep, is_reported, { tell_removal, spec }, preview };
  struct backup_header image;
  unsigned int removed;

  must (target_prune (&tool_task, spec, &pruning, &removed, &image));
  if (keep != NULL && preview == NULL)
    tell_rule (spec, &image);
  if (preview != NULL)
    backup_show_preview (preview);
  else if (options.as_json)
    value_print (g_variant_new_parsed ("{'removed': <%u>}", removed));
  else
    printf ("%u %s removed\n", removed, removed == 1 ? "point is" : "points are");
}

/* No lock shows that a backup to a plain export is running. */
static void
confirm_target (void *deletion, const struct backup_header *image)
{
  struct deletion *d = deletion;
  g_autoptr (GVariant) status = tell_status (image->uuid);
  g_autofree char *name = status != NULL ? target_name_in (status, d->spec) : NULL;
  g_autoptr (GVariant) listed = name != NULL ? target_name_find (status, name) : NULL;
  g_autofree char *warning =
    g_strdup_printf ("this deletes the backup %s%s%s, with all its points", d->spec,
                     *image->name != '\0' ? " of mirror " : "", image->name);
  gboolean is_running;

  if (listed != NULL && g_variant_lookup (listed, "running", "b", &is_running) && is_running)
    die ("a backup to '%s' is running; wait for it, or end its dmioctl", name);
  confirm_deletion (warning);
  d->instant = image->instant;
  d->mark = tell_damage_mark (image);
  d->uuid = listed != NULL ? g_strdup (image->uuid) : NULL;
}

static void
count_removal (void *deletion, const struct backup_header *image, const struct history_entry *entry)
{
  struct deletion *d = deletion;

  d->removed++;
  tell_removal (d->spec, image, entry);
}

void
command_backup_delete (char **arguments)
{
  g_autofree char *spec = resolve_for_removal (arguments[0]), *line = escape_line (spec);
  g_autoptr (GArray) preview = new_preview ();
  struct deletion d = { .spec = spec };

  if (archive_find_at (spec) != NULL)
    die ("%s: this command deletes all points; 'dmioctl backup prune --keep' removes some",
         arguments[0]);
  must (target_delete (
    &tool_task, spec,
    &(struct target_deletion){ options.force, confirm_target, { count_removal, &d }, preview }));
  if (preview != NULL) {
    backup_show_preview (preview);
    return;
  }
  if (d.uuid != NULL)
    tell_deletion (spec, d.uuid, d.instant);
  else
    note ("if its mirror still lists it, use 'dmioctl backup forget' there");
  tell_remove_mark (d.mark);
  g_free (d.uuid);
  if (options.as_json)
    value_print (g_variant_new_parsed ("{'removed': <%u>}", d.removed));
  else
    printf ("backup %s is deleted\n", line);
}

void
command_backup_forget (char **arguments)
{
  g_autofree char *given = target_name (arguments[0]);

  stopped_serve ();

  g_autoptr (GIOStream) stream = connect_to_server (0);
  g_autoptr (GVariant) before = call (stream, "status", no_params ());
  g_autofree char *listed = target_name_in (before, arguments[0]),
                  *line = escape_line (listed ?: given);
  g_autoptr (GVariant) status =
    call (stream, "backup_forget",
          g_variant_new_parsed ("{'target': %v}", message_name (listed ?: given)));
  if (options.as_json)
    value_print (status);
  else
    printf ("backup %s is forgotten; its image stays\n", line);
}
