/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* B11: three years of points, with gaps, changes of zone and wrong clocks, are pruned one by one.
 * The oracle remembers all that were ever taken, and names their periods with strftime.
 */

#include <config.h>

#include <string.h>
#include <time.h>

#include "backup/retention.h"

#define HOUR 3600
#define DAY 86400
#define START INT64_C (1798761600)       /* 2027 */
#define FLAT_BATTERY INT64_C (979560000) /* 15 January 2001 */
#define SEEDS 24

enum trouble { NONE, ZONES, BEHIND, ANY_CLOCK, TROUBLES };

struct taken {
  struct retention_point point;
  bool is_wrong, is_there;
};

struct period {
  char name[48];
  GPtrArray *points; /* struct taken */
};

struct world {
  enum trouble trouble;
  struct backup_keep keep;
  GPtrArray *all, *there;         /* struct taken */
  GQueue periods[BACKUP_PERIODS]; /* the one that has got a point last comes first */
};

static int
by_name (const void *period, const void *name)
{
  return strcmp (((const struct period *)period)->name, name);
}

static void
remember (struct world *w, struct taken *t)
{
  const time_t local = t->point.time + t->point.utc_offset;
  char names[BACKUP_PERIODS][48];
  struct tm tm;

  gmtime_r (&local, &tm);
  g_snprintf (names[0], sizeof *names, "%08u", w->all->len);
  g_snprintf (names[1], sizeof *names, "%012" G_GINT64_FORMAT,
              t->point.time - (int64_t)tm.tm_min * 60 - tm.tm_sec);
  strftime (names[2], sizeof *names, "%F", &tm);
  strftime (names[3], sizeof *names, "%G %V", &tm);
  strftime (names[4], sizeof *names, "%Y %m", &tm);
  strftime (names[5], sizeof *names, "%Y", &tm);
  for (size_t unit = 0; unit < BACKUP_PERIODS; unit++) {
    GList *link = g_queue_find_custom (&w->periods[unit], names[unit], by_name);
    struct period *p = link != NULL ? link->data : g_new0 (struct period, 1);

    if (link != NULL)
      g_queue_delete_link (&w->periods[unit], link);
    else
      p->points = g_ptr_array_new ();
    g_strlcpy (p->name, names[unit], sizeof p->name);
    g_ptr_array_add (p->points, t);
    g_queue_push_head (&w->periods[unit], p);
  }
  g_ptr_array_add (w->all, t);
  g_ptr_array_add (w->there, t);
}

/* Returns how many it has removed. */
static unsigned int
prune (const struct world *w)
{
  g_autoptr (GArray) points = g_array_new (FALSE, FALSE, sizeof (struct retention_point));

  for (guint i = 0; i < w->there->len; i++)
    g_array_append_val (points, ((struct taken *)w->there->pdata[i])->point);

  g_autofree bool *is_kept = retention_choose (points, &w->keep);
  for (guint i = points->len; i-- > 0;)
    if (!is_kept[i])
      ((struct taken *)g_ptr_array_remove_index (w->there, i))->is_there = false;
  return points->len - w->there->len;
}

/* A clock that is only ever behind costs no right period its place.  Returns how many are covered.
 */
static unsigned int
check_unit (const struct world *w, size_t unit)
{
  unsigned int covered = 0;

  for (const GList *l = w->periods[unit].head; l != NULL && covered < w->keep.counts[unit];
       l = l->next) {
    const struct period *p = l->data;
    const struct taken *last = p->points->pdata[p->points->len - 1];

    if (unit > 0 && w->trouble == BEHIND && last->is_wrong)
      continue;
    if (!last->is_there)
      g_error ("after point %u, the period %s of unit %zu has lost its last point", w->all->len,
               p->name, unit);
    covered++;
  }
  if (w->periods[unit].length < w->keep.counts[unit])
    g_assert_true (((struct taken *)w->all->pdata[0])->is_there);
  return covered;
}

static void
take (struct world *w, struct taken t)
{
  unsigned int covered = 0;

  remember (w, g_memdup2 (&t, sizeof t));
  prune (w);
  g_assert_cmpuint (prune (w), ==, 0);
  for (size_t unit = 0; unit < BACKUP_PERIODS; unit++)
    covered += check_unit (w, unit);
  g_assert_cmpuint (w->there->len, <=,
                    w->trouble == NONE ? MIN (covered + 1, retention_total (&w->keep)) :
                                         3 * retention_total (&w->keep) + 10);
}

static void
free_period (void *data)
{
  g_autofree struct period *p = data;

  g_ptr_array_unref (p->points);
}

static void
test_three_years (const void *seed)
{
  static const int32_t zones[] = {
    0, HOUR, 2 * HOUR, -8 * HOUR, 19800, 20700, 14 * HOUR, -12 * HOUR
  };
  g_autoptr (GRand) r = g_rand_new_with_seed (GPOINTER_TO_UINT (seed));
  g_autoptr (GPtrArray) all = g_ptr_array_new_with_free_func (g_free), there = g_ptr_array_new ();
  struct world w = { GPOINTER_TO_UINT (seed) % TROUBLES, .all = all, .there = there };
  int32_t zone = HOUR, error = 0;

  while (retention_total (&w.keep) == 0)
    for (size_t unit = 0; unit < BACKUP_PERIODS; unit++)
      w.keep.counts[unit] = g_rand_boolean (r) ? g_rand_int_range (r, 2, 25 - 4 * (int)unit) : 0;
  for (int64_t now = START; now < START + (int64_t)3 * 366 * DAY;) {
    const int32_t longest = g_rand_int_range (r, 0, 200) == 0 ? 90 * DAY :
                            g_rand_boolean (r)                ? HOUR :
                                                                3 * DAY;

    now += g_rand_int_range (r, 0, longest);
    if (w.trouble != NONE && g_rand_int_range (r, 0, 20) == 0)
      zone = zones[g_rand_int_range (r, 0, G_N_ELEMENTS (zones))];
    if (w.trouble >= BEHIND && g_rand_int_range (r, 0, error != 0 ? 3 : 50) == 0)
      error = error != 0 ?
                0 :
                g_rand_int_range (r, -900 * DAY, 900 * DAY) / (g_rand_boolean (r) ? 1 : 300);
    if (error != 0 && w.trouble == BEHIND)
      take (&w, (struct taken){ { .time = FLAT_BATTERY + now % 600 }, true, true });
    else
      take (&w, (struct taken){ { now + error, zone, false }, error != 0, true });
  }
  for (size_t unit = 0; unit < BACKUP_PERIODS; unit++)
    g_queue_clear_full (&w.periods[unit], free_period);
}

/* Each word of TIMES begins with '+' if it is to be kept, and with '?' if its zone is guessed, too.
 */
static void
assert_choice (const char *rule, const char *times)
{
  g_autoptr (GArray) points = g_array_new (FALSE, FALSE, sizeof (struct retention_point));
  g_auto (GStrv) words = g_strsplit (times, " ", -1);
  struct backup_keep keep;

  g_assert_null (retention_parse (rule, &keep));
  for (char **word = words; *word != NULL; word++) {
    g_autoptr (GDateTime) time = g_date_time_new_from_iso8601 (*word + 1, NULL);
    const struct retention_point p = {
      g_date_time_to_unix (time), (int32_t)(g_date_time_get_utc_offset (time) / G_USEC_PER_SEC),
      **word == '?'
    };

    g_array_append_val (points, p);
  }

  g_autofree bool *is_kept = retention_choose (points, &keep);
  for (guint i = 0; i < points->len; i++)
    g_assert_cmpint (is_kept[i], ==, *words[i] != '-');
}

static void
test_cases (void)
{
  assert_choice ("none", "-20270101T100000Z +20270102T100000Z");
  assert_choice ("2d", "+20270101T100000Z -20270101T110000Z +20270101T120000Z");
  /* The hour that is repeated in autumn. */
  assert_choice ("2h", "-20271031T021000+02 +20271031T023000+02 +20271031T023000+01");
  /* A clock that has fallen back into last year; and one that was ahead. */
  assert_choice ("2y", "+20271231T235500Z -20280301T100000Z +20270601T100000Z +20280302T100000Z");
  assert_choice ("1d", "-20990101T100000Z -20270101T100000Z +20270102T100000Z");
  /* An earlier release has taken the last point of a year further west. */
  assert_choice ("2y", "+20270601T100000Z ?20280101T005500+01 +20280301T100000+01");
}

int
main (int argc, char *argv[])
{
  g_test_init (&argc, &argv, NULL);
  g_test_add_func ("/retention/cases", test_cases);
  for (unsigned int seed = 0; seed < (g_test_thorough () ? 20 * SEEDS : SEEDS); seed++) {
    g_autofree char *name = g_strdup_printf ("/retention/three-years/%u", seed);

    g_test_add_data_func (name, GUINT_TO_POINTER (seed), test_three_years);
  }
  return g_test_run ();
}
