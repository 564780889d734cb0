/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include "cluster/survey-format.h"

struct survey_export
survey_parse_export (GKeyFile *keys, const char *replica, const char *role)
{
  g_autofree char *text = g_key_file_get_string (keys, replica, role, NULL);
  g_autofree char *size = g_strconcat (role, SURVEY_SIZE, NULL);
  g_autofree char *used = g_strconcat (role, SURVEY_USED, NULL);
  g_autofree char *silence = g_strconcat (role, SURVEY_SILENCE, NULL);
  struct survey_export e = { .size = g_key_file_get_uint64 (keys, replica, size, NULL),
                             .used = g_key_file_get_uint64 (keys, replica, used, NULL),
                             .silence = g_key_file_get_uint64 (keys, replica, silence, NULL) };

  if (text == NULL || !term_parse_description (text, &e.report))
    e.report = (struct term_report){ .in_use = false };
  return e;
}
