/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include "host/places.h"
#include "tool/die.h"
#include "tool/service/boot-mounts.h"

void
boot_mounts_record (const struct mirror *mirror, GVariant *status)
{
  g_autofree char *why = NULL;

  if (mirror != NULL && !places_record (mirror, status, &why))
    note ("%s", why);
}
