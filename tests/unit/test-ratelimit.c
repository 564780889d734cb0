/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Messages that repeat.  test-mirror.c has those about failed requests. */

#include <config.h>

#include "base/ratelimit.h"
#include "test-util.h"

#define MINUTE RATELIMIT_INTERVAL
#define BURST RATELIMIT_STATE_BURST

/* Adds N messages; the last is "line N".  Returns how many pass. */
static unsigned int
add (struct ratelimit *limit, const char *key, unsigned int n, uint64_t now)
{
  unsigned int passed = 0;

  for (unsigned int i = 1; i <= n; i++) {
    g_autofree char *text = g_strdup_printf ("line %u", i);
    const struct ratelimit_message message = { key, .text = text, .level = G_LOG_LEVEL_WARNING };

    passed += ratelimit_pass (limit, &message, now);
  }
  return passed;
}

static void
tick_logs (struct ratelimit *limit, uint64_t now, const char *line)
{
  g_test_expect_message (G_LOG_DOMAIN, G_LOG_LEVEL_WARNING, line);
  ratelimit_tick (limit, now);
  g_test_assert_expected_messages ();
}

static void
test_few (void)
{
  struct ratelimit *limit = ratelimit_new_for_states ();

  g_assert_cmpuint (add (limit, "a", BURST, 0), ==, BURST);
  g_assert_cmpuint (add (limit, "b", BURST, 0), ==, BURST);
  g_assert_cmpuint (ratelimit_due (limit), ==, UINT64_MAX);
  g_assert_cmpuint (add (limit, "a", BURST, MINUTE), ==, BURST);
  ratelimit_free (limit);
}

/* One line a minute, which has the last state, until there is a minute without any. */
static void
test_many (void)
{
  struct ratelimit *limit = ratelimit_new_for_states ();

  g_assert_cmpuint (add (limit, "a", BURST + 5, 0), ==, BURST);
  ratelimit_tick (limit, MINUTE - 1);
  g_assert_cmpuint (ratelimit_due (limit), ==, MINUTE);
  tick_logs (limit, MINUTE, "line 13 (and 4 lines before that, which were left out)");
  g_assert_cmpuint (add (limit, "a", 1, MINUTE), ==, 0);
  tick_logs (limit, 2 * MINUTE, "line 1");
  g_assert_cmpuint (ratelimit_due (limit), ==, UINT64_MAX);
  g_assert_cmpuint (add (limit, "a", BURST + 1, 3 * MINUTE), ==, BURST);
  ratelimit_free (limit);
}

static void
log_count (const struct ratelimit_summary *s)
{
  g_warning ("%s: %u more", s->key, (unsigned int)s->count);
}

/* Each interval begins with a full message, and nothing is left uncounted at the end. */
static void
test_repeats (void)
{
  struct ratelimit *limit = ratelimit_new (log_count);

  g_assert_cmpuint (add (limit, "a", 4, 0), ==, 1);
  g_test_expect_message (G_LOG_DOMAIN, G_LOG_LEVEL_WARNING, "a: 3 more");
  g_assert_cmpuint (add (limit, "a", 3, MINUTE), ==, 1);
  g_test_assert_expected_messages ();
  g_test_expect_message (G_LOG_DOMAIN, G_LOG_LEVEL_WARNING, "a: 2 more");
  ratelimit_free (limit);
  g_test_assert_expected_messages ();
}

int
main (int argc, char *argv[])
{
  test_init (&argc, &argv);
  g_test_add_func ("/ratelimit/few", test_few);
  g_test_add_func ("/ratelimit/many", test_many);
  g_test_add_func ("/ratelimit/repeats", test_repeats);
  return g_test_run ();
}
