/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include "cluster/survey-format.h"

static uint64_t
get_number (GKeyFile *keys, const char *replica, const char *role, const char *suffix)
{
  g_autofree char *key = g_strconcat (role, suffix, NULL);

  return g_key_file_get_uint64 (keys, replica, key, NULL);
}

struct survey_export
survey_parse_export (GKeyFile *keys, const char *replica, const char *role)
{
  g_autofree char *text = g_key_file_get_string (keys, replica, role, NULL);
  struct survey_export e = {
    .size = get_number (keys, replica, role, SURVEY_SIZE),
    .used = get_number (keys, replica, role, SURVEY_USED),
    .silence = get_number (keys, replica, role, SURVEY_SILENCE),
    .points = get_number (keys, replica, role, SURVEY_POINTS),
    .full_points = get_number (keys, replica, role, SURVEY_FULL_POINTS),
    .shared = get_number (keys, replica, role, SURVEY_SHARED),
  };

  if (text == NULL || !term_parse_description (text, &e.report))
    e.report = (struct term_report){ .in_use = false };
  return e;
}
