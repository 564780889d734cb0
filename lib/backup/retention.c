/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Only periods that have a point are counted, so a pause does not empty the history.  A point gives
 * way to those that were taken after it and also have a later date, so a clock that is behind does
 * not either.  A point from a clock that was ahead goes when more periods with earlier dates have
 * followed it than the rule counts.
 */

#include <config.h>

#include "backup/retention.h"
#include "base/value.h"

#define HOUR 3600
#define DAY 86400
/* 1 January 1970, as GDate counts the days.  Its first day is a Monday. */
#define EPOCH_DAY 719163
/* There, the end of a day in any other zone is not yet the next day. */
#define WESTMOST_OFFSET (-12 * HOUR)

enum unit { POINTS, HOURS, DAYS, WEEKS, MONTHS, YEARS };
static const char *const units[BACKUP_PERIODS] = { "", "h", "d", "w", "m", "y" };

struct period {
  int64_t number; /* grows with the date */
  int64_t last;   /* the latest time of a point in it */
};

struct retention_point
retention_local (int64_t time)
{
  g_autoptr (GDateTime) local = g_date_time_new_from_unix_local (time);

  return (struct retention_point){
    time, .utc_offset = (int32_t)(g_date_time_get_utc_offset (local) / G_USEC_PER_SEC)
  };
}

const char *
retention_parse (const char *text, struct backup_keep *keep)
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

    while (i < BACKUP_PERIODS && !value_is (unit, units[i]))
      i++;
    if (!g_ascii_isdigit (**word) || count == 0 || i == BACKUP_PERIODS)
      return "each part is a positive number, alone or with h, d, w, m or y";
    if (keep->counts[i] != 0)
      return "a unit is there twice";
    if (count > RETENTION_MAX_POINTS || (all += count) > RETENTION_MAX_POINTS)
      return "at most " G_STRINGIFY (RETENTION_MAX_POINTS) " points can be kept";
    keep->counts[i] = count;
  }
  return all == 0 ? "it is empty" : NULL;
}

char *
retention_describe (const struct backup_keep *keep)
{
  GString *text = g_string_new (NULL);

  for (size_t i = 0; i < BACKUP_PERIODS; i++)
    if (keep->counts[i] != 0)
      g_string_append_printf (text, "%s%u%s", text->len > 0 ? "," : "", keep->counts[i], units[i]);
  return g_string_free (g_string_append (text, text->len > 0 ? "" : "none"), FALSE);
}

unsigned int
retention_total (const struct backup_keep *keep)
{
  unsigned int total = 0;

  for (size_t i = 0; i < BACKUP_PERIODS; i++)
    total += keep->counts[i];
  return total;
}

/* An hour is known by its start in UTC, since one is repeated when summer time ends. */
static int64_t
period_number (const struct retention_point *p, enum unit unit)
{
  const int64_t local = p->time + p->utc_offset + (int64_t)EPOCH_DAY * DAY;
  GDate date;

  if (unit == HOURS)
    return p->time - local % HOUR;
  if (unit == DAYS || unit == WEEKS)
    return (local / DAY - 1) / (unit == WEEKS ? 7 : 1);
  g_date_clear (&date, 1);
  g_date_set_julian (&date, local / DAY);
  return g_date_get_year (&date) * 12 + (unit == MONTHS ? g_date_get_month (&date) : 0);
}

/* SEEN has the periods of the points that were taken after this one, and gets its OWN.  The oldest
 * point takes an unused place if it is not the last of its period.
 */
static bool
has_place (GArray *seen, struct period own, unsigned int places, bool is_oldest)
{
  unsigned int later = 0, earlier = 0;
  bool is_last = true;

  for (guint i = 0; i < seen->len; i++) {
    struct period *other = &g_array_index (seen, struct period, i);

    later += other->number > own.number;
    earlier += other->number < own.number;
    if (other->number == own.number) {
      is_last = own.last > other->last;
      other->last = MAX (other->last, own.last);
    }
  }
  if (later + earlier == seen->len)
    g_array_append_val (seen, own);
  return earlier <= places && (is_last ? later < places : is_oldest && later + 1 < places);
}

static void
keep_periods (const GArray *points, const struct backup_keep *keep, bool *is_kept)
{
  for (enum unit unit = HOURS; unit <= YEARS; unit++) {
    g_autoptr (GArray) seen = g_array_new (FALSE, FALSE, sizeof (struct period));

    for (guint i = keep->counts[unit] > 0 ? points->len : 0; i-- > 0;) {
      const struct retention_point *p = &g_array_index (points, struct retention_point, i);

      is_kept[i] |= has_place (seen, (struct period){ period_number (p, unit), p->time },
                               keep->counts[unit], i == 0);
    }
  }
}

bool *
retention_choose (const GArray *points, const struct backup_keep *keep)
{
  g_autoptr (GArray) western = g_array_copy ((GArray *)points);
  bool *is_kept = g_new0 (bool, points->len + 1);

  for (guint i = 0; i < points->len; i++) {
    struct retention_point *p = &g_array_index (western, struct retention_point, i);

    is_kept[i] = points->len - i <= MAX (keep->counts[POINTS], 1U);
    if (p->is_guessed)
      p->utc_offset = WESTMOST_OFFSET;
  }
  keep_periods (points, keep, is_kept);
  keep_periods (western, keep, is_kept);
  return is_kept;
}
