/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <inttypes.h>
#include <string.h>

#include <glib.h>

#include "dm-io.h"
#include "volume/scrub/scrub-record.h"

#define GROUP "scrub"
#define POSITION "position"

static const char *const state_words[] = {
  [SCRUB_NONE] = "none",
  [SCRUB_RUNNING] = "running",
  [SCRUB_PAUSED] = "paused",
};

static const struct {
  const char *key;
  size_t offset;
} result_members[] = {
  { "began", offsetof (struct scrub_result, began) },
  { "ended", offsetof (struct scrub_result, ended) },
  { "done", offsetof (struct scrub_result, done) },
  { "size", offsetof (struct scrub_result, size) },
  { "differences", offsetof (struct scrub_result, differences) },
  { "different", offsetof (struct scrub_result, different) },
  { "unread", offsetof (struct scrub_result, unread) },
  { "repaired", offsetof (struct scrub_result, repaired) },
};

/*----------------------------------------------------------------------
 * Writing
 */

static void
put_result (GKeyFile *file, const char *group, const struct scrub_result *result)
{
  for (size_t i = 0; i < G_N_ELEMENTS (result_members); i++)
    g_key_file_set_uint64 (file, group, result_members[i].key,
                           G_STRUCT_MEMBER (const uint64_t, result, result_members[i].offset));
}

static void
put_position (GKeyFile *file, const struct scrub_position *at)
{
  if (at->snapshot == 0)
    return;
  g_key_file_set_uint64 (file, POSITION, "snapshot", at->snapshot);
  g_key_file_set_uint64 (file, POSITION, "extent", at->extent);
  g_key_file_set_uint64 (file, POSITION, "lost", at->lost);
}

/* Line I of a list.  Frees VALUE. */
static void
put_line (GKeyFile *file, const char *group, unsigned int i, char *value)
{
  g_autofree char *key = g_strdup_printf ("%u", i);

  g_key_file_set_string (file, group, key, value);
  g_free (value);
}

static void
put_lists (GKeyFile *file, const struct scrub_record *record)
{
  for (unsigned int i = 0; i < record->n; i++) {
    const struct scrub_difference *const d = &record->list[i];

    put_line (file, "differences", i,
              g_strdup_printf ("%" PRIu64 " %" PRIu64 " %" PRIx64 " %" PRIx64 "%s%s", d->offset,
                               d->length, d->legs, d->wrong, d->by_sum ? " checksum" : "",
                               d->repaired ? " repaired" : ""));
  }
  for (unsigned int i = 0; i < record->damage.n; i++) {
    const struct damage_range *const range = &record->damage.ranges[i];

    put_line (file, "damage", i,
              g_strdup_printf ("%" PRIu64 " %" PRIu64 " %s%s", range->sector * DM_IO_SECTOR_SIZE,
                               range->count * DM_IO_SECTOR_SIZE, damage_kind_name (range->kind),
                               range->exact ? "" : " inexact"));
  }
}

char *
scrub_record_compose (const struct scrub_record *record, const char *uuid, size_t *length)
{
  g_autoptr (GKeyFile) file = g_key_file_new ();

  g_key_file_set_comment (file, NULL, NULL, " What 'dmioctl scrub' has found.  See dmioctl(1).",
                          NULL);
  g_key_file_set_string (file, GROUP, "mirror", uuid);
  g_key_file_set_uint64 (file, GROUP, "date", record->date);
  g_key_file_set_string (file, GROUP, "state", state_words[record->state]);
  g_key_file_set_uint64 (file, GROUP, "rate", record->rate);
  g_key_file_set_boolean (file, GROUP, "repair", record->repair);
  if (record->from >= 0)
    g_key_file_set_integer (file, GROUP, "from", record->from);
  put_result (file, "now", &record->now);
  put_result (file, "last", &record->last);
  put_position (file, &record->position);
  put_lists (file, record);
  return g_key_file_to_data (file, length, NULL);
}

/*----------------------------------------------------------------------
 * Reading
 */

static bool
parse_number (const char *word, unsigned int base, uint64_t *number)
{
  return word != NULL && g_ascii_string_to_unsigned (word, base, 0, UINT64_MAX, number, NULL);
}

/* What is missing, or is no number up to MOST, is OTHERWISE. */
static uint64_t
get_number (GKeyFile *file, const char *group, const char *key, uint64_t most, uint64_t otherwise)
{
  g_autofree char *value = g_key_file_get_value (file, group, key, NULL);
  uint64_t number;

  return parse_number (value != NULL ? g_strstrip (value) : NULL, 10, &number) && number <= most ?
           number :
           otherwise;
}

static bool
has_value (GKeyFile *file, const char *key, const char *wanted)
{
  g_autofree char *value = g_key_file_get_value (file, GROUP, key, NULL);

  return value != NULL && strcmp (g_strstrip (value), wanted) == 0;
}

static void
get_result (GKeyFile *file, const char *group, struct scrub_result *result)
{
  for (size_t i = 0; i < G_N_ELEMENTS (result_members); i++)
    G_STRUCT_MEMBER (uint64_t, result, result_members[i].offset) =
      get_number (file, group, result_members[i].key, INT64_MAX, 0);
}

/* The words of line I of a list, to be freed with g_strfreev.  NULL if it has fewer than LEAST. */
static char **
get_line (GKeyFile *file, const char *group, unsigned int i, unsigned int least)
{
  g_autofree char *key = g_strdup_printf ("%u", i);
  g_autofree char *value = g_key_file_get_value (file, group, key, NULL);
  g_auto (GStrv) words = value != NULL ? g_strsplit (g_strstrip (value), " ", 8) : NULL;

  return words != NULL && g_strv_length (words) >= least ? g_steal_pointer (&words) : NULL;
}

static bool
get_difference (GKeyFile *file, unsigned int i, struct scrub_difference *d)
{
  g_auto (GStrv) words = get_line (file, "differences", i, 4);

  if (words == NULL)
    return false;
  d->by_sum = g_strv_contains ((const char *const *)words, "checksum");
  d->repaired = g_strv_contains ((const char *const *)words, "repaired");
  return parse_number (words[0], 10, &d->offset) && parse_number (words[1], 10, &d->length) &&
         parse_number (words[2], 16, &d->legs) && parse_number (words[3], 16, &d->wrong);
}

static bool
get_damage (GKeyFile *file, unsigned int i, struct damage_range *range)
{
  g_auto (GStrv) words = get_line (file, "damage", i, 3);

  if (words == NULL || !parse_number (words[0], 10, &range->sector) ||
      !parse_number (words[1], 10, &range->count))
    return false;
  range->sector /= DM_IO_SECTOR_SIZE;
  range->count /= DM_IO_SECTOR_SIZE;
  range->exact = words[3] == NULL;
  range->kind = DAMAGE_KINDS - 1;
  while (range->kind > DAMAGE_NONE && strcmp (words[2], damage_kind_name (range->kind)) != 0)
    range->kind--;
  return true;
}

static void
get_lists (GKeyFile *file, uint64_t sectors, struct scrub_record *record)
{
  struct damage_list *const damage = &record->damage;
  struct scrub_difference difference;
  struct damage_range range;
  uint64_t end = 0;

  while (record->n < SCRUB_KEPT && get_difference (file, record->n, &difference))
    record->list[record->n++] = difference;
  while (damage->n < DAMAGE_MAX_RANGES && get_damage (file, damage->n, &range) &&
         damage_is_valid (&range, sectors) && range.sector >= end) {
    damage->ranges[damage->n++] = range;
    end = range.sector + range.count;
  }
}

static void
make_consistent (struct scrub_record *record)
{
  if (record->last.size == 0)
    record->last.began = 0;
  if (record->now.began == 0)
    record->state = SCRUB_NONE;
  if (record->state == SCRUB_NONE)
    record->now.began = 0;
  if (record->state == SCRUB_NONE || record->position.snapshot == 0)
    record->position = (struct scrub_position){ 0 };
  record->now.ended = 0;
  record->now.done -= record->now.done % DM_IO_PAGE_SIZE;
}

bool
scrub_record_parse (const char *text, size_t length, const char *uuid, uint64_t sectors,
                    struct scrub_record *record)
{
  g_autoptr (GKeyFile) file = g_key_file_new ();

  if (length == 0 || length > SCRUB_RECORD_MAX || !g_utf8_validate_len (text, length, NULL) ||
      !g_key_file_load_from_data (file, text, length, G_KEY_FILE_NONE, NULL) ||
      !has_value (file, "mirror", uuid))
    return false;
  memset (record, 0, sizeof *record);
  record->date = get_number (file, GROUP, "date", INT64_MAX, 0);
  for (enum scrub_state state = SCRUB_NONE; state <= SCRUB_PAUSED; state++)
    if (has_value (file, "state", state_words[state]))
      record->state = state;
  record->rate = get_number (file, GROUP, "rate", INT64_MAX, 0);
  record->repair = has_value (file, "repair", "true");
  record->from = (int)get_number (file, GROUP, "from", DM_IO_MAX_REGIONS - 1, DM_IO_MAX_REGIONS);
  if (record->from == DM_IO_MAX_REGIONS)
    record->from = -1;
  get_result (file, "now", &record->now);
  get_result (file, "last", &record->last);
  record->position = (struct scrub_position){ get_number (file, POSITION, "snapshot", INT64_MAX, 0),
                                              get_number (file, POSITION, "extent", INT64_MAX, 0),
                                              get_number (file, POSITION, "lost", INT64_MAX, 0) };
  get_lists (file, sectors, record);
  make_consistent (record);
  return true;
}

/*----------------------------------------------------------------------
 * The summary
 */

enum {
  SUMMARY_STATE,
  SUMMARY_RATE,
  SUMMARY_REPAIR,
  SUMMARY_FROM,
  SUMMARY_RESULTS,
  SUMMARY_SNAPSHOT = SUMMARY_RESULTS + 2 * G_N_ELEMENTS (result_members), /* the rest is optional */
  SUMMARY_EXTENT,
  SUMMARY_LOST,
  SUMMARY_NUMBERS
};

static void
summarize_result (GString *text, const struct scrub_result *result)
{
  for (size_t i = 0; i < G_N_ELEMENTS (result_members); i++)
    g_string_append_printf (text, " %" PRIu64,
                            G_STRUCT_MEMBER (const uint64_t, result, result_members[i].offset));
}

char *
scrub_record_summarize (const struct scrub_record *record)
{
  GString *text = g_string_new (NULL);

  g_string_printf (text, "%u %" PRIu64 " %d %d", record->state, record->rate, record->repair,
                   record->from + 1);
  summarize_result (text, &record->now);
  summarize_result (text, &record->last);
  if (record->position.snapshot != 0)
    g_string_append_printf (text, " %" PRIu64 " %" PRIu64 " %" PRIu64, record->position.snapshot,
                            record->position.extent, record->position.lost);
  return g_string_free (text, FALSE);
}

static void
fill_result (struct scrub_result *result, const uint64_t *numbers)
{
  for (size_t i = 0; i < G_N_ELEMENTS (result_members); i++)
    G_STRUCT_MEMBER (uint64_t, result, result_members[i].offset) = numbers[i];
}

void
scrub_record_parse_summary (const char *summary, struct scrub_record *record)
{
  g_auto (GStrv) words = g_strsplit (summary ?: "", " ", -1);
  const size_t n = g_strv_length (words) >= SUMMARY_NUMBERS ? SUMMARY_NUMBERS : SUMMARY_SNAPSHOT;
  uint64_t numbers[SUMMARY_NUMBERS] = { 0 };

  for (size_t i = 0; i < n; i++)
    if (!parse_number (words[i], 10, &numbers[i]) || numbers[i] > INT64_MAX)
      return;
  if (numbers[SUMMARY_STATE] > SCRUB_PAUSED || numbers[SUMMARY_FROM] > DM_IO_MAX_REGIONS)
    return;
  record->state = numbers[SUMMARY_STATE];
  record->rate = numbers[SUMMARY_RATE];
  record->repair = numbers[SUMMARY_REPAIR] != 0;
  record->from = (int)numbers[SUMMARY_FROM] - 1;
  fill_result (&record->now, numbers + SUMMARY_RESULTS);
  fill_result (&record->last, numbers + SUMMARY_RESULTS + G_N_ELEMENTS (result_members));
  record->position = (struct scrub_position){ numbers[SUMMARY_SNAPSHOT], numbers[SUMMARY_EXTENT],
                                              numbers[SUMMARY_LOST] };
  make_consistent (record);
}
