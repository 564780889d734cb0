/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* An id is "guest.SEQUENCE.TIME.HOST", with numbers of a fixed width, so strcmp orders ids.  The
 * clock decides only between two devices that have seen the same superblock.
 */

#include <config.h>

#include <inttypes.h>
#include <string.h>

#include <glib.h>

#include "base/clock.h"
#include "volume/machines/guest.h"

#define PREFIX "guest."
#define DIGITS 16
#define HOST_OFFSET (sizeof PREFIX - 1 + (size_t)2 * (DIGITS + 1))
#define HOST_BYTES 64
#define HOST_LETTERS G_CSET_a_2_z G_CSET_A_2_Z G_CSET_DIGITS "-."

char *
guest_make_id (uint64_t sequence)
{
  char *id = g_strdup_printf (PREFIX "%0*" PRIx64 ".%0*" PRIx64 ".%.*s", DIGITS, sequence, DIGITS,
                              clock_date (), HOST_BYTES, g_get_host_name ());

  return g_strcanon (id, HOST_LETTERS, '-');
}

bool
guest_is_id (const char *id)
{
  return id != NULL && g_str_has_prefix (id, PREFIX) && strlen (id) >= HOST_OFFSET &&
         strlen (id) <= HOST_OFFSET + HOST_BYTES && id[strspn (id, HOST_LETTERS)] == '\0';
}

const char *
guest_host (const char *id)
{
  return guest_is_id (id) ? id + HOST_OFFSET : NULL;
}

uint64_t
guest_date (const char *id)
{
  return guest_is_id (id) ? g_ascii_strtoull (id + HOST_OFFSET - (DIGITS + 1), NULL, 16) : 0;
}

/* An incoming device follows any that is older.  The source may itself be an incoming device, whose
 * first write comes only during the next migration.
 */
bool
guest_may_use (const struct guest_device *device, const char *recorded)
{
  if (!guest_is_id (recorded))
    return false;

  const int order = strcmp (recorded, device->id);

  return order == 0 || (order < 0 && device->is_incoming);
}
