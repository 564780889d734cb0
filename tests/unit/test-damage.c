/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The list of damage (H3) against a model with an entry for each sector; and the two counters that
 * health is judged by (H2).
 */

#include <config.h>

#include <string.h>

#include <glib.h>

#include "base/damage.h"
#include "base/day-count.h"
#include "block-device/request-age.h"

#define MOST_SECTORS 16384

struct pair {
  uint64_t sectors;
  unsigned char model[MOST_SECTORS];
  struct damage_list list;
};

/* No damage is missing or listed as milder; what is listed as exact is. */
static void
assert_covers (const struct pair *p, const struct damage_range *ranges, unsigned int n)
{
  uint64_t at = 0;

  for (unsigned int i = 0; i < n; i++) {
    g_assert_true (damage_is_valid (&ranges[i], p->sectors));
    g_assert_cmpuint (ranges[i].sector, >=, at);
    for (; at < ranges[i].sector; at++)
      g_assert_cmpint (p->model[at], ==, DAMAGE_NONE);
    for (; at < ranges[i].sector + ranges[i].count; at++)
      g_assert_true (ranges[i].exact ? p->model[at] == ranges[i].kind :
                                       p->model[at] <= ranges[i].kind);
  }
  for (; at < p->sectors; at++)
    g_assert_cmpint (p->model[at], ==, DAMAGE_NONE);
}

/* Returns whether the list says that it has changed; *CHANGED: whether the model has. */
static bool
step (struct pair *p, GRand *rand, int32_t longest, unsigned int kinds, bool *changed)
{
  const uint64_t sector = g_rand_int_range (rand, 0, (int32_t)p->sectors);
  const uint64_t wanted = g_rand_int_range (rand, 0, longest + 1);
  const uint64_t count = MIN (wanted, p->sectors - sector);
  const enum damage_kind kind = g_rand_int_range (rand, DAMAGE_NONE, DAMAGE_LOST + 1);

  *changed = false;
  for (uint64_t at = sector; at < sector + count; at++)
    if (kind != DAMAGE_NONE || kinds & 1U << p->model[at]) {
      *changed = *changed || p->model[at] != kind;
      p->model[at] = kind;
    }
  return kind == DAMAGE_NONE ?
           damage_remove (&p->list, sector, count, kinds) :
           damage_add (&p->list, (struct damage_range){ sector, count, kind, true });
}

static void
assert_finds (const struct pair *p, uint64_t sector, uint64_t count)
{
  struct damage_range found;
  uint64_t at = sector;

  while (at < sector + count && !(DAMAGE_FAILS_READS & 1U << p->model[at]))
    at++;
  g_assert_cmpint (damage_find (&p->list, sector, count, DAMAGE_FAILS_READS, &found), ==,
                   at < sector + count);
  if (at < sector + count) {
    g_assert_cmpuint (found.sector, ==, at);
    g_assert_cmpuint (found.sector + found.count, <=, sector + count);
  }
}

static void
test_exact (void)
{
  g_autofree struct pair *p = g_new0 (struct pair, 1);
  g_autoptr (GRand) rand = g_rand_new_with_seed (1);
  struct damage_summary summary;
  bool changed;

  p->sectors = 200;
  for (unsigned int i = 0; i < 5000; i++) {
    const uint64_t digest = damage_digest (&p->list);
    const bool said = step (p, rand, 20, i % 2 ? DAMAGE_ANY : DAMAGE_FAILS_READS, &changed);

    g_assert_cmpint (said, ==, changed);
    g_assert_cmpint (damage_digest (&p->list) != digest, ==, changed);
    for (unsigned int j = 0; j < p->list.n; j++)
      g_assert_true (p->list.ranges[j].exact);
    assert_covers (p, p->list.ranges, p->list.n);
    assert_finds (p, i % 180, i % 21);
    damage_summarize (&p->list, &summary);
    g_assert_cmpuint (summary.n, ==, MIN (p->list.n, DAMAGE_SUMMARY_RANGES));
    assert_covers (p, summary.ranges, summary.n);
  }
}

static void
test_full (void)
{
  g_autofree struct pair *p = g_new0 (struct pair, 1);
  g_autoptr (GRand) rand = g_rand_new_with_seed (2);
  bool changed, was_full = false;

  p->sectors = MOST_SECTORS;
  for (unsigned int i = 0; i < 4000; i++) {
    step (p, rand, 3, DAMAGE_ANY, &changed);
    g_assert_cmpuint (p->list.n, <=, DAMAGE_MAX_RANGES);
    was_full = was_full || p->list.n == DAMAGE_MAX_RANGES;
    if (i % 50 == 0)
      assert_covers (p, p->list.ranges, p->list.n);
  }
  g_assert_true (was_full);
  for (uint64_t at = 0; at < p->sectors; at += 8) /* as a scrub that finds all right */
    damage_remove (&p->list, at, 8, DAMAGE_ANY);
  g_assert_cmpuint (p->list.n, ==, 0);
  g_assert_cmpuint (damage_digest (&p->list), ==, 0);
}

static void
test_day_count (void)
{
  struct day_count day = { 0 };

  day_count_add (&day, 0, 3);
  day_count_add (&day, 5 * DAY_COUNT_HOUR, 4);
  g_assert_cmpuint (day_count_sum (&day, 24 * DAY_COUNT_HOUR - 1), ==, 7);
  g_assert_cmpuint (day_count_sum (&day, 24 * DAY_COUNT_HOUR), ==, 4);
  day_count_add (&day, 24 * DAY_COUNT_HOUR, 1);
  g_assert_cmpuint (day_count_sum (&day, 25 * DAY_COUNT_HOUR), ==, 5);
  g_assert_cmpuint (day_count_sum (&day, 48 * DAY_COUNT_HOUR), ==, 0);
}

/* A device that is always busy has no old request; one that hangs shows among any others. */
static void
test_request_age (void)
{
  struct request_age age = { 0 };
  unsigned int last = request_age_begin (&age), hanging = 0;

  for (uint64_t now = 1; now <= 100; now++) {
    const unsigned int next = request_age_begin (&age);
    uint64_t seen;

    request_age_end (&age, last);
    last = next;
    if (now == 50)
      hanging = request_age_begin (&age);
    seen = request_age_sample (&age, now);
    if (now < 52)
      g_assert_cmpuint (seen, <=, 1);
    else
      g_assert_true (seen <= now - 49 && seen >= now - 52);
  }
  request_age_end (&age, hanging);
  request_age_end (&age, last);
  g_assert_cmpuint (request_age_sample (&age, 101), ==, 0);
}

/* Skipped blocks fail reads, so no amount of other damage may widen them (S7). */
static void
test_skipped (void)
{
  static struct damage_list list, loaded;
  const uint64_t far = UINT64_C (1) << 53;
  struct damage_summary summary;
  struct damage_range found;

  for (uint64_t i = 0; i < 2200; i++)
    damage_add (
      &list, (struct damage_range){ 16 * i, 8, i % 9 == 7 ? DAMAGE_SKIPPED : DAMAGE_LOST, true });
  damage_add (&list, (struct damage_range){ far, 40003, DAMAGE_SKIPPED, true });
  damage_summarize (&list, &summary);
  damage_add_summary (&loaded, &summary, far + 40003);
  g_assert_true (damage_find (&loaded, far - 1, far, DAMAGE_ANY, &found));
  g_assert_cmpuint (found.sector, ==, far);
  g_assert_cmpuint (found.count, ==, 40003);
  for (uint64_t i = 0; i < 2200; i++) {
    g_assert_true (damage_find (&loaded, 16 * i, 8, DAMAGE_ANY, &found));
    g_assert_cmpint (found.kind, ==, i % 9 == 7 ? DAMAGE_SKIPPED : DAMAGE_LOST);
  }
}

/* After a crash, only the exact list tells a lost block from an unflushed write. */
static void
test_lost (void)
{
  static struct damage_list list, loaded;
  struct damage_summary summary;
  struct damage_range found;

  for (uint64_t i = 0; i < 200; i++)
    damage_add (&list, (struct damage_range){ 16 * i, 8, DAMAGE_LOST, true });
  damage_summarize (&list, &summary);
  damage_add_summary (&loaded, &summary, 4000);
  for (uint64_t i = 0; i < 400; i++)
    g_assert_cmpint (damage_find (&loaded, 8 * i, 8, DAMAGE_ANY, &found) && found.exact, ==,
                     i % 2 == 0);
}

int
main (int argc, char *argv[])
{
  g_test_init (&argc, &argv, NULL);
  g_test_add_func ("/damage/exact", test_exact);
  g_test_add_func ("/damage/full", test_full);
  g_test_add_func ("/damage/skipped", test_skipped);
  g_test_add_func ("/damage/lost", test_lost);
  g_test_add_func ("/damage/day-count", test_day_count);
  g_test_add_func ("/damage/request-age", test_request_age);
  return g_test_run ();
}
