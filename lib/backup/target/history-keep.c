/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Which points are kept.  Only periods that have a point are counted, so neither a pause nor a
 * wrong clock empties the history.
 */

#include <config.h>

#include <string.h>

#include "backup/target/history.h"
#include "base/clock.h"
#include "base/value.h"

/* Two times are in the same period if the format shows them alike. */
static const struct {
  const char *unit, *format;
} periods[BACKUP_PERIODS] = {
  { "", NULL },     { "h", "%F %H %z" }, { "d", "%F" },
  { "w", "%G %V" }, { "m", "%Y %m" },    { "y", "%Y" },
};

const char *
history_parse_keep (const char *text, struct backup_keep *keep)
{
  g_auto (GStrv) words = g_strsplit (text, ",", -1);
  uint64_t all = 0;

  *keep = (struct backup_keep){ .counts = { 0 } };
  if (value_is (text, "none"))
    return NULL;
  for (char **word = words; *word != NULL; word++) {
    char *unit;
    const uint64_t count = g_ascii_strtoull (g_strstrip (*word), &unit, 10);
    size_t i = 0;

    while (i < BACKUP_PERIODS && !value_is (unit, periods[i].unit))
      i++;
    if (!g_ascii_isdigit (**word) || count == 0 || i == BACKUP_PERIODS)
      return "each part is a positive number, alone or with h, d, w, m or y";
    if (keep->counts[i] != 0)
      return "a unit is there twice";
    if (count > HISTORY_MAX_POINTS || (all += count) > HISTORY_MAX_POINTS)
      return "at most " G_STRINGIFY (HISTORY_MAX_POINTS) " points can be kept";
    keep->counts[i] = count;
  }
  return all == 0 ? "it is empty" : NULL;
}

char *
history_describe_keep (const struct backup_keep *keep)
{
  GString *text = g_string_new (NULL);

  for (size_t i = 0; i < BACKUP_PERIODS; i++)
    if (keep->counts[i] != 0)
      g_string_append_printf (text, "%s%u%s", text->len > 0 ? "," : "", keep->counts[i],
                              periods[i].unit);
  return g_string_free (g_string_append (text, text->len > 0 ? "" : "none"), FALSE);
}

static char *
period_of (const struct history_entry *entry, const char *format)
{
  g_autoptr (GDateTime) time = g_date_time_new_from_unix_local (entry->instant / NSEC_PER_SEC);

  return format != NULL ? g_date_time_format (time, format) : g_strdup (entry->file);
}

bool *
history_choose (const GArray *entries, const struct backup_keep *keep)
{
  bool *is_kept = g_new0 (bool, entries->len + 1);

  for (size_t p = 0; p < BACKUP_PERIODS; p++) {
    g_autoptr (GHashTable) seen = g_hash_table_new_full (g_str_hash, g_str_equal, g_free, NULL);

    for (guint i = entries->len; i-- > 0 && g_hash_table_size (seen) < keep->counts[p];)
      is_kept[i] |= g_hash_table_add (
        seen, period_of (&g_array_index (entries, struct history_entry, i), periods[p].format));
  }
  return is_kept;
}
