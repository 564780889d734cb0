/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <limits.h>

#include "control/attachment.h"
#include "host/machines.h"
#include "tool/die.h"
#include "tool/dmioctl-value.h"
#include "tool/machines/known.h"
#include "tool/machines/this-host.h"
#include "tool/status/guests.h"
#include "volume/run.h"

static char *
host_in (GVariant *guest, const char *key)
{
  return value_get_string (guest, key) != NULL ? value_get_line (guest, key) : NULL;
}

static struct guest_hosts
hosts_of_status (GVariant *status)
{
  g_autoptr (GVariant) guest = value_get_object (status, "guest");

  return (struct guest_hosts){ host_in (guest, "host"), host_in (guest, "incoming") };
}

/* V may be NULL. */
static struct guest_hosts
hosts_of_volume (const struct inventory_volume *v)
{
  if (v == NULL)
    return (struct guest_hosts){ NULL, NULL };

  AUTO_GUEST_RUN run = run_read_guest (v->log->record, &v->log->term);

  return (struct guest_hosts){ g_strdup (run.has_ended ? NULL : guest_host (run.id)),
                               g_strdup (guest_host (run.incoming)) };
}

struct guest_hosts
guest_hosts_of_row (const struct overview_row *row)
{
  if (row->answer != NULL && row->answer->result != NULL)
    return hosts_of_status (row->answer->result);
  return hosts_of_volume (row->volume);
}

void
guest_hosts_clear (struct guest_hosts *hosts)
{
  g_clear_pointer (&hosts->host, g_free);
  g_clear_pointer (&hosts->incoming, g_free);
}

char *
guest_hosts_describe (const struct guest_hosts *hosts)
{
  if (hosts->host != NULL && hosts->incoming != NULL)
    return g_strdup_printf ("moving from %s to %s", hosts->host, hosts->incoming);
  if (hosts->incoming != NULL)
    return g_strdup_printf ("moving to %s", hosts->incoming);
  return hosts->host != NULL ? g_strdup_printf ("on %s", hosts->host) : NULL;
}

char *
status_describe_guest (GVariant *status)
{
  AUTO_GUEST_HOSTS hosts = hosts_of_status (status);

  return guest_hosts_describe (&hosts);
}

char *
status_find_guest (const struct mirror *mirror, struct inventory **all)
{
  const struct inventory_volume *v = NULL;
  g_autofree char *error = NULL;
  AUTO_ATTACHMENT a;

  attachment_read (mirror->control, &a);
  if (!a.is_for_guest && !attachment_has_moved (mirror->control, UINT_MAX))
    return NULL;
  if (*all == NULL)
    *all = host_inventory (this_host (), NULL, known_timeout (), &error);
  if (*all == NULL || !host_find_volume (*all, mirror, &v, &error))
    note ("the guest of '%s' is not found: %s", mirror->name, error);

  AUTO_GUEST_HOSTS hosts = hosts_of_volume (v);

  return guest_hosts_describe (&hosts);
}
