/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <inttypes.h>
#include <stdio.h>

#include "base/escape.h"
#include "control/message.h"
#include "tool/backup/backup.h"
#include "tool/dmioctl-text.h"
#include "tool/dmioctl-value.h"
#include "tool/options.h"

static GVariant *
backup_damage_as_variant (const struct backup_damage *d)
{
  GVariantBuilder list = MESSAGE_LIST;

  for (const struct backup_range *r = d->ranges; r < d->ranges + d->n; r++)
    g_variant_builder_add_parsed (&list, "{'offset': <%t>, 'length': <%t>}",
                                  r->sector * DM_IO_SECTOR_SIZE, r->count * DM_IO_SECTOR_SIZE);
  return g_variant_builder_end (&list);
}

/* SENT may be NULL. */
static GVariant *
describe (const char *target, const struct backup_header *h, const uint64_t *sent)
{
  GVariantBuilder object;

  g_variant_builder_init (&object, G_VARIANT_TYPE_VARDICT);
  message_put (&object, "target", message_name (target));
  message_put (&object, "backup_of", message_string (h->uuid));
  message_put (&object, "name", *h->name != '\0' ? message_string (h->name) : message_null ());
  message_put (&object, "size", g_variant_new_uint64 (h->extents.volume * DM_IO_SECTOR_SIZE));
  message_put (&object, "whole", g_variant_new_boolean (h->state == BACKUP_CONSISTENT));
  message_put (&object, "instant", h->instant != 0 ? message_time (h->instant) : message_null ());
  message_put (&object, "point", g_variant_new_uint64 (h->number));
  message_put (&object, "damaged", backup_damage_as_variant (&h->damage));
  if (sent != NULL)
    message_put (&object, "sent", g_variant_new_uint64 (*sent));
  return g_variant_ref_sink (g_variant_builder_end (&object));
}

void
backup_show_result (const char *target, const struct backup_header *h, uint64_t sent)
{
  g_autoptr (GVariant) object = describe (target, h, &sent);
  g_autofree char *line = escape_line (target), *time = text_time (object, "instant");
  g_autofree char *part = text_size (sent),
                  *all = text_size (h->extents.volume * DM_IO_SECTOR_SIZE);

  if (options.as_json)
    value_print (object);
  else if (sent > h->extents.volume * DM_IO_SECTOR_SIZE)
    printf ("backup %s: whole, as of %s; %s sent, as parts of the %s changed meanwhile\n", line,
            time, part, all);
  else
    printf ("backup %s: whole, as of %s; %s of %s sent\n", line, time, part, all);
}

void
backup_show_header (const char *target, const struct backup_header *h)
{
  g_autoptr (GVariant) object = describe (target, h, NULL);
  g_autofree char *name = escape_line (*h->name != '\0' ? h->name : "(no name)");
  g_autofree char *time = text_time (object, "instant");
  g_autofree char *size = text_size (h->extents.volume * DM_IO_SECTOR_SIZE);

  if (options.as_json) {
    value_print (object);
    return;
  }
  printf ("backup:  of mirror %s, %s, %s\n", name, h->uuid, size);
  if (h->state == BACKUP_CONSISTENT)
    printf ("image:   whole, as of %s\n", time);
  else
    printf ("image:   not whole: %s\n", backup_flaw (h));
  if (h->state == BACKUP_WRITING && h->flags & BACKUP_HAS_UNDO)
    printf ("point:   %" PRIu64 " is whole, as of %s; 'dmioctl create --from' restores it\n",
            h->number, time);
  for (const struct backup_range *r = h->damage.ranges; r < h->damage.ranges + h->damage.n; r++)
    printf ("damaged: %" PRIu64 " bytes at offset %" PRIu64 "\n", r->count * DM_IO_SECTOR_SIZE,
            r->sector * DM_IO_SECTOR_SIZE);
}
