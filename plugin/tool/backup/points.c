/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The commands for the points of a backup.  They need no server. */

#include <config.h>

#include <inttypes.h>

#include "backup/reader-lease.h"
#include "backup/target/archive.h"
#include "base/memory.h"
#include "cluster/machine.h"
#include "control/message.h"
#include "tool/backup/backup.h"
#include "tool/backup/resolve.h"
#include "tool/disks/member.h"
#include "tool/dmioctl-text.h"
#include "tool/dmioctl-value.h"
#include "tool/options.h"
#include "tool/task.h"
#include "tool/terminal.h"
#include "tool/tool-private.h"

#define ENTRY(a, i) (&g_array_index (archive_entries (a), struct history_entry, i))

struct backup_keep *
backup_parse_keep (void)
{
  struct backup_keep keep;
  const char *why = options.keep != NULL ? retention_parse (options.keep, &keep) : NULL;

  if (why != NULL)
    die ("--keep %s: %s; say such as 24h,7d,4w, or 10 for the last ten, or none", options.keep,
         why);
  return options.keep != NULL ? g_memdup2 (&keep, sizeof keep) : NULL;
}

void
backup_end_lease (const char *text, pid_t pid)
{
  g_autofree char *target = g_strndup (text, strlen (text) - strlen (archive_find_at (text) ?: ""));
  AUTO_SPEC *spec = spec_parse_region (target, NULL);

  if (machine_is_backup (spec)) {
    g_autoptr (Folder) f =
      folder_new (spec->absolute, (struct folder_options){ .timeout = SHARED_TIMEOUT });

    reader_lease_end (f, pid);
  }
}

static struct archive *
open_archive (const char *text)
{
  g_autofree char *spec = resolve_for_reading (text);

  if (archive_find_at (spec) != NULL)
    die ("%s: this command is for all points; leave out %s", text, archive_find_at (spec));

  struct archive *a = archive_open (&tool_task, spec);
  must (a != NULL);
  return a;
}

/* Prints a line that ends in TEXT; or with --json adds an object with KEY to LIST. */
static void
show_point (GVariantBuilder *list, const struct archive *a, const struct history_entry *entry,
            const char *key, GVariant *value, const char *text)
{
  g_autofree char *date = history_format_time (entry->instant);

  g_variant_builder_add_parsed (list, "{'point': <%t>, 'instant': %v, 'file': %v, %s: %v}",
                                entry->number, message_time (entry->instant),
                                message_string (archive_is_image (a, entry) ? NULL : entry->file),
                                key, value);
  if (!options.as_json)
    terminal_row ("%5" PRIu64 "  %s  %s", entry->number, date, text);
}

void
command_backup_list (char **arguments)
{
  g_autoptr (Archive) a = open_archive (arguments[0]);
  g_auto (GVariantBuilder) list = MESSAGE_LIST;
  g_autofree char *keep = retention_describe (&archive_header (a)->keep);

  if (!options.as_json)
    printf ("POINT  %-19s  %9s  FILE\n", "TIME", "ROOM");
  for (guint i = 0; i < archive_entries (a)->len; i++) {
    const uint64_t room = archive_room (a, ENTRY (a, i));
    g_autofree char *size = room > 0 ? text_size (room) : g_strdup ("-");
    g_autofree char *text = g_strdup_printf (
      "%9s  %s", size, archive_is_image (a, ENTRY (a, i)) ? "the image" : ENTRY (a, i)->file);

    show_point (&list, a, ENTRY (a, i), "room", g_variant_new_uint64 (room), text);
  }
  if (options.as_json)
    value_print (g_variant_builder_end (&list));
  else
    printf ("keep: %s\n", keep);
}

/* Returns what is wrong, or NULL.  GOOD has, for each extent, an origin that was found right. */
static char *
verify_point (struct archive *a, const struct history_entry *entry, GArray *good)
{
  g_autoptr (Point) p = archive_point (a, entry);
  g_autofree char *data = memory_new (EXTENT_MAX_BYTES);
  struct progress bar = { stderr, .what = "verify" };
  uint64_t bad = 0, first = 0;

  if (p == NULL)
    return g_steal_pointer (&tool_task.error);

  const struct backup_header *h = &p->label.header;
  g_array_set_size (good, MAX (good->len, extents_count (h->extents)));
  for (uint64_t i = 0; i < extents_count (h->extents); i++) {
    const int err =
      g_array_index (good, uint64_t, i) == archive_origin (p, i) ? 0 : archive_verify (p, i, data);

    if (err == 0)
      g_array_index (good, uint64_t, i) = archive_origin (p, i);
    else if (err != EBADMSG)
      die ("point %" PRIu64 " cannot be read: %s; mend that, and try again", entry->number,
           folder_strerror (err));
    else {
      first = bad == 0 ? extents_offset (h->extents, i) : first;
      bad += extents_bytes (h->extents, i);
    }
    progress_show (&bar, extents_offset (h->extents, i), point_size (p), 0);
  }
  progress_clear (&bar);
  if (bad > 0)
    return g_strdup_printf ("up to %" PRIu64 " bytes are damaged, the first at offset %" PRIu64,
                            bad, first);
  if (!archive_is_linked (a, entry))
    return g_strdup ("its data is whole, but qemu-img would misread it and older points; 'dmioctl "
                     "backup prune' mends that");
  return h->damage.n == 0 ?
           NULL :
           g_strdup_printf ("%" PRIu64 " bytes were damaged in the volume",
                            backup_damage_count (&h->damage, 0, h->extents.volume) *
                              DM_IO_SECTOR_SIZE);
}

void
command_backup_verify (char **arguments)
{
  g_autoptr (Archive) a = open_archive (arguments[0]);
  g_autoptr (GArray) good = g_array_new (FALSE, TRUE, sizeof (uint64_t));
  g_auto (GVariantBuilder) list = MESSAGE_LIST;
  const enum backup_state state = archive_header (a)->state;
  unsigned int whole = 0;

  must (archive_pin_all (a));
  if (state == BACKUP_CHANGED)
    note ("the last update has found the image changed or damaged");
  if (archive_entries (a)->len == 0 || (state != BACKUP_CONSISTENT && !archive_is_interrupted (a)))
    options.exit_status = BACKUP_EXIT_DAMAGE;
  for (guint i = 0; i < archive_entries (a)->len; i++) {
    g_autofree char *flaw = verify_point (a, ENTRY (a, i), good);

    show_point (&list, a, ENTRY (a, i), "flaw", message_string (flaw), flaw ?: "whole");
    if (flaw != NULL)
      options.exit_status = BACKUP_EXIT_DAMAGE;
    whole += flaw == NULL;
  }
  terminal_outcome ("%u of %u points are whole", whole, archive_entries (a)->len);
  if (options.as_json)
    value_print (g_variant_builder_end (&list));
}

/* A disk that has got a new file system still has the header at its end. */
void
command_backup_probe (char **arguments)
{
  AUTO_SPEC *spec = spec_parse_region (arguments[0], &tool_task.error);
  struct backup_metadata meta;

  must (spec != NULL);

  const struct io_region image = member_open_region (spec);
  must (image.bdev != NULL ||
        task_fail (&tool_task, "%s: cannot be opened; name a disk that this user can read",
                   spec->text));
  if (!backup_find (&meta, &tool_task, spec, &image) || !backup_load_table (&meta) ||
      backup_start_differs (&meta, &image))
    options.exit_status = BACKUP_EXIT_DAMAGE;
  must (task_is_ok (&tool_task));
  backup_close (&meta);
  dm_bdev_close (image.bdev);
}
