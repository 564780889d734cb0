/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <inttypes.h>
#include <string.h>

#include "block-device/file/timeout/timeout.h"
#include "inspect/sidecar.h"

mode_t
sidecar_file_mode (const char *path)
{
  struct stat st;

  return !timeout_path_hangs (path, NULL) && stat (path, &st) == 0 && S_ISREG (st.st_mode) ?
           st.st_mode & 0666 :
           0;
}

/* The sidecars of a log called x.dmlog are x.dmsum and x.dmscrub. */
char *
sidecar_name (const struct spec *owner, const char *suffix)
{
  if (owner->is_uri)
    return NULL;

  g_autofree char *path = owner->is_log ? g_strdup (owner->absolute) : spec_canonical_path (owner);

  if (owner->is_log && g_str_has_suffix (path, SIDECAR_LOG))
    path[strlen (path) - strlen (SIDECAR_LOG)] = '\0';
  return owner->is_log && owner->sector != 0 ?
           g_strdup_printf ("%s.%" PRIu64 "%s", path, owner->sector, suffix) :
           g_strconcat (path, suffix, NULL);
}

char *
sidecar_path (const char *location, const char *suffix)
{
  AUTO_SPEC *spec = location != NULL ? spec_parse_log (location, NULL) : NULL;

  if (spec == NULL || spec->is_uri || timeout_path_hangs (spec->absolute, NULL) ||
      !g_file_test (spec->device, G_FILE_TEST_IS_REGULAR))
    return NULL;
  return sidecar_name (spec, suffix);
}

bool
sidecar_has_name (const struct spec *file, const struct spec *owner)
{
  static const char suffixes[][9] = { SIDECAR_SUMS, SIDECAR_SCRUB, SIDECAR_TERM };

  for (size_t i = 0; i < G_N_ELEMENTS (suffixes) && !owner->is_uri; i++) {
    g_autofree char *path = sidecar_name (owner, suffixes[i]);

    if (spec_is_same_path (file, &(struct spec){ .absolute = path }))
      return true;
  }
  return false;
}
